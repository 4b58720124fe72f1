//! The file of accepted findings.
//!
//! Two bugs can have one signature. So a line can be tied to a library, and to the settings and steps without which its bug does not show.

use rafture_adaptor::Value;
use serde::Deserialize;

use crate::case::Case;
use crate::switch::Switch;
use crate::violation::Violation;

/// A line that was copied from a page or from JSON can be between these.
const QUOTES: [char; 2] = ['"', '`'];

/// The findings that a file accepts.
#[derive(Debug, Clone, Default)]
pub struct Known(Vec<Entry>);

/// One line. A line of `rafture sim --json` has the same keys.
#[derive(Debug, Clone, Deserialize)]
struct Entry {
    signature: String,
    /// What a case must have: each is `SETTING=VALUE`, or the name of a fault, a feature or a call.
    #[serde(default)]
    needs: Vec<String>,
    /// The first word of the name of the only library that it is for.
    #[serde(skip)]
    library: Option<String>,
}

/// The signatures of a file that [`Known::parse`] reads, without what ties them.
///
/// # Errors
/// A message that begins with `line:column: `.
pub fn signatures(text: &str) -> Result<Vec<String>, String> {
    Ok(Known::parse(text)?.0.into_iter().map(|entry| entry.signature).collect())
}

/// A line in a file of known findings or of known failures: `SIGNATURE with NEED… # comment`.
#[derive(Debug)]
pub struct KnownLine<'a> {
    /// From 1.
    pub number: usize,
    /// The whole line.
    pub text: &'a str,
    /// The words before `with`. A correct line has only its signature there.
    pub head: Vec<&'a str>,
    /// The words after `with`.
    pub needs: Vec<&'a str>,
    /// What follows `#`.
    pub comment: &'a str,
}

impl KnownLine<'_> {
    /// The lines that have more than a comment, with any kind of line end. Words are separated by spaces and by `separators`.
    pub fn all<'a>(text: &'a str, separators: &[char]) -> impl Iterator<Item = KnownLine<'a>> {
        let lines = text.lines().flat_map(|line| line.split('\r'));
        (1..).zip(lines).filter_map(move |(number, text)| {
            let (words, comment) = text.split_once('#').unwrap_or((text, ""));
            let words = words.trim();
            // A value at the end of the line can have quotes of its own.
            let words =
                if words.starts_with(QUOTES) { words.trim_matches(QUOTES) } else { words }.split(separators);
            let words = Vec::from_iter(words.flat_map(str::split_whitespace));
            let (head, needs) = match &words[..] {
                [] => return None,
                [signature, "with", needs @ ..] if !needs.is_empty() => (vec![*signature], needs.to_vec()),
                _ => (words, Vec::new()),
            };
            Some(KnownLine { number, text, head, needs, comment: comment.trim() })
        })
    }
}

/// A setting as a line names it.
pub(crate) fn need(name: &str, value: &Value) -> String {
    value.as_str().map_or_else(|| format!("{name}={value}"), |text| format!("{name}={text}"))
}

impl Entry {
    fn is_for(&self, library: &str) -> bool {
        self.library.as_deref().is_none_or(|own| library.split_whitespace().next() == Some(own))
    }

    fn covers(&self, signature: &str, library: &str, case: &Case) -> bool {
        let is_met = |wanted: &String| {
            case.settings.iter().any(|(name, value)| need(name, value) == *wanted)
                || case.steps.iter().any(|step| step.action.name() == Some(wanted))
        };
        self.signature == signature && self.is_for(library) && self.needs.iter().all(is_met)
    }
}

impl Known {
    /// Reads lines of the form `SIGNATURE`, `SIGNATURE with NEED…` or `library NAME`. `#` begins a comment.
    /// A line may also be one that `rafture sim --json` has printed.
    ///
    /// # Errors
    /// A message that begins with `line:column: `.
    pub fn parse(text: &str) -> Result<Known, String> {
        let (mut all, mut library) = (Vec::new(), None);
        for KnownLine { number, text, head, needs, .. } in KnownLine::all(text, &[',']) {
            if let ["library", name] = head[..] {
                library = Some(name.to_owned());
                continue;
            }
            let entry = serde_json::from_str(text).unwrap_or_else(|_| Entry {
                signature: head.join(" "),
                needs: needs.into_iter().map(str::to_owned).collect(),
                library: None,
            });
            let check = entry.signature.split('/').next().and_then(Switch::named);
            if check.and_then(Switch::rule).is_none() || entry.signature.contains(char::is_whitespace) {
                let shown: String = entry.signature.chars().take(60).flat_map(char::escape_debug).collect();
                return Err(format!(
                    "{number}:1: `{shown}` is no signature (hint: one on each line, such as `own-term` or \
                     `fresh-read with lease=true`; `#` begins a comment)"
                ));
            }
            all.push(Entry { library: library.clone(), ..entry });
        }
        Ok(Known(all))
    }

    /// Whether a line accepts this signature in this case, when it runs with the library of this name.
    pub fn accepts(&self, signature: &str, library: &str, case: &Case) -> bool {
        self.0.iter().any(|entry| entry.covers(signature, library, case))
    }

    /// A warning if some lines are tied to another library than this one.
    pub fn warning_of_library(&self, library: &str) -> Option<String> {
        let other = self.0.iter().find(|entry| !entry.is_for(library))?.library.as_ref()?;
        Some(format!("the known findings of `{other}` are not accepted for `{library}`"))
    }

    /// A warning if a line accepts this violation in any case. The text of a `failure` tells its bugs apart, so that needs no tie.
    pub fn warning_of_breadth(&self, violation: &Violation, library: &str, case: &Case) -> Option<String> {
        let signature = violation.signature();
        let is_broad = |entry: &Entry| entry.needs.is_empty() && entry.covers(signature, library, case);
        (violation.check != Switch::Failure && self.0.iter().any(is_broad)).then(|| {
            format!(
                "the known line `{signature}` hides every bug with this signature, here: {} \
                 (hint: tie it to what its bug needs: `{signature} with SETTING=VALUE FAULT`)",
                violation.sentence()
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signatures_are_read_as_people_save_them() {
        let text = "# accepted\r\nown-term  # see the tracker\r\n\r\n  \"commit/append\"\r{\"signature\":\"once\",\"steps\":3}";
        assert_eq!(signatures(text), Ok(["own-term", "commit/append", "once"].map(String::from).to_vec()));
        for wrong in ["own term", "once with", "library", "onse with kill"] {
            assert!(signatures(&format!("once\n{wrong}")).is_err_and(|error| error.starts_with("2:1: `")));
        }
    }

    #[test]
    fn a_line_accepts_only_the_cases_that_have_all_its_needs() {
        let case = r#"{"case":1,"library":"old 0.1","seed":1,"nodes":3,"settings":{"lease":true,"reads":"local"},"latency":9,
            "sync":9,"without":[],"passes":[],"steps":[{"after":0,"do":"heal-majority","seed":1}]}"#;
        let case = Case::parse(case).expect("a case");
        for (text, is_accepted) in [
            ("once", true),
            ("durable", false),
            ("once with lease=true, reads=local partition", true),
            ("once with lease=false", false),
            ("once with lease=true kill", false),
            ("once with kill\nonce with partition", true),
            (r#"{"signature":"once","needs":["reads=safe"]}"#, false),
            (r#"{"signature":"once","needs":["reads=local"],"library":"other 1"}"#, true),
            ("library raft\nonce", true),
            ("library raft-rs\nonce", false),
            ("once\nlibrary raft-rs", true),
        ] {
            let known = Known::parse(text).expect("a file");
            assert_eq!(known.accepts("once", "raft 0.7", &case), is_accepted, "{text}");
        }
    }
}
