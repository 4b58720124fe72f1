//! Assertions inside of the tested program, made with the SDK of Antithesis.
//!
//! The SDK writes a JSON line for each assertion when the program starts (`"hit": false`), and another one when the program reaches it:
//!
//! ```json
//! {"antithesis_assert":{"hit":true,"must_hit":true,"assert_type":"always","condition":false,"id":"…","message":"…","location":{"file":"…","begin_line":20},"details":{}}}
//! ```
//!
//! | `assert_type` | wrong if |
//! |---|---|
//! | `always`, `reachability` | it was reached with a false condition |
//! | `sometimes` | – |
//!
//! If an assertion must be reached (`must_hit`) and was not, or a `sometimes` never held, the run did not test it.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

/// The assertions of all nodes.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Assertions(BTreeMap<String, State>);

#[derive(Debug, Clone, Default, PartialEq)]
struct State {
    message: String,
    must_hit: bool,
    is_satisfied: bool,
    failure: Option<Failed>,
}

/// The first time that an assertion has failed.
#[derive(Debug, Clone, PartialEq)]
pub struct Failed {
    /// The text that the program gives it.
    pub message: String,
    /// Where it has failed.
    pub node: String,
    /// All that is known, for the report.
    pub sentence: String,
}

#[derive(Deserialize)]
struct Line {
    antithesis_assert: Option<Reached>,
}

#[derive(Deserialize)]
struct Reached {
    hit: bool,
    must_hit: bool,
    assert_type: String,
    condition: bool,
    id: String,
    message: String,
    #[serde(default)]
    location: Location,
    #[serde(default)]
    details: Value,
}

#[derive(Default, Deserialize)]
struct Location {
    #[serde(default)]
    file: String,
    #[serde(default)]
    begin_line: i64,
}

impl Assertions {
    /// Adds the lines that a node has written. Lines that are not assertions are ignored.
    pub fn add(&mut self, node: &str, lines: &str) {
        let parsed =
            lines.lines().filter_map(|line| serde_json::from_str::<Line>(line).ok()?.antithesis_assert);
        for Reached { hit, must_hit, assert_type, condition, id, message, location, details } in parsed {
            let state = self.0.entry(id).or_default();
            state.must_hit |= must_hit;
            let is_sometimes = assert_type == "sometimes";
            state.is_satisfied |= hit && (condition || !is_sometimes);
            if hit && !condition && !is_sometimes && state.failure.is_none() {
                let Location { file, begin_line } = location;
                let details = match details {
                    Value::Null => String::new(),
                    Value::Object(map) if map.is_empty() => String::new(),
                    details => format!(": {details}"),
                };
                let sentence =
                    format!("\"{message}\" does not hold on {node} ({file}:{begin_line}){details}");
                state.failure = Some(Failed { message: message.clone(), node: node.into(), sentence });
            }
            state.message = message;
        }
    }

    /// The number of assertions.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The assertions that failed, one sentence each.
    pub fn failures(&self) -> Vec<String> {
        self.failed().map(|failed| failed.sentence.clone()).collect()
    }

    /// The same as values.
    pub fn failed(&self) -> impl Iterator<Item = &Failed> {
        self.0.values().filter_map(|state| state.failure.as_ref())
    }

    /// The messages of the assertions that the run did not test.
    pub fn untested(&self) -> Vec<&str> {
        let untested = self.0.values().filter(|state| state.must_hit && !state.is_satisfied);
        untested.map(|state| &*state.message).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(kind: &str, must_hit: bool, hit: bool, condition: bool) -> String {
        format!(
            r#"{{"antithesis_assert":{{"hit":{hit},"must_hit":{must_hit},"assert_type":"{kind}","display_type":"","condition":{condition},"id":"a","message":"a","location":{{"class":"c","function":"f","file":"x.rs","begin_line":7,"begin_column":1}},"details":{{"votes":3}}}}}}"#
        )
    }

    #[test]
    fn an_assertion_fails_holds_or_was_not_tested() {
        let check = |lines: &[&str], failures: &[&str], untested: &[&str]| {
            let mut assertions = Assertions::default();
            assertions.add("n2", &format!("{{\"antithesis_sdk\":{{}}}}\nnoise\n{}", lines.join("\n")));
            assert_eq!(
                (assertions.failures(), assertions.untested()),
                (failures.iter().map(|&text| text.to_owned()).collect(), untested.to_vec()),
                "{lines:#?}"
            );
        };
        let failure = "\"a\" does not hold on n2 (x.rs:7): {\"votes\":3}";
        let always = line("always", true, false, false);
        check(&[&always], &[], &["a"]);
        check(&[&always, &line("always", true, true, true)], &[], &[]);
        check(&[&always, &line("always", true, true, false)], &[failure], &[]);
        let sometimes = line("sometimes", true, false, false);
        check(&[&sometimes, &line("sometimes", true, true, false)], &[], &["a"]);
        check(&[&sometimes, &line("sometimes", true, true, true)], &[], &[]);
        check(&[&line("reachability", false, false, false)], &[], &[]);
        check(&[&line("reachability", false, true, false)], &[failure], &[]);
        check(&[&line("reachability", true, true, true)], &[], &[]);
    }
}
