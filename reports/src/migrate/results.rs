//! `results.json`. Up to 0.3.0, a checker stored a counterexample or sentences, but no typed violation. Up to 0.4.0, it stored no obstacle.
//! Up to 0.5.0, it also listed its violations under `violations`.
//!
//! A stored run keeps its signatures. So its violations get the names that its own release gave them.

use std::path::Path;

use rafture_checker::counterexample::Counterexample;
use serde_json::{Value, json};

use super::signatures::{has_missed_write, of_sentence};
use super::{Object, at, items, objects, text};
use crate::fault::{FaultSpan, parse_ledger};
use crate::results::violations::{LOST_WRITE, STALE_READ, Violation};
use crate::violation::{restarts_before, was_cut_off};

/// The cycles of transactions in which a read is older than a write that had ended before it.
const STALE_CYCLES: [&str; 3] = ["G-single", "G-nonadjacent", "G2"];

/// `path` is that of the file. The ledger beside it decides between a lost write and a stale read.
pub(super) fn convert(results: &mut Object, path: &Path) {
    let faults = || {
        let ledger = std::fs::read_to_string(path.with_file_name("faults.jsonl"));
        parse_ledger(&ledger.unwrap_or_default()).unwrap_or_default()
    };
    let start_ns = at(results, "clock_start_ns").as_u64().unwrap_or(0);
    for (name, checker) in objects(results, "checkers").flatten() {
        let Value::Object(checker) = checker else { continue };
        if items(at(checker, "found")).is_empty() {
            if at(checker, "verdict") == "invalid" {
                checker.insert("found".into(), json!(found(name, checker, &faults())));
            } else if let Some(obstacle) = obstacle(at(checker, "verdict"), &sentences(checker).join("; ")) {
                checker.entry("obstacle").or_insert(obstacle);
            }
        }
        if let (Some(listed), Some(Value::Array(found))) =
            (checker.remove("violations"), checker.get_mut("found"))
        {
            let certain = found.iter_mut().filter(|one| one["excuse"].is_null());
            certain.zip(items(&listed)).for_each(|(one, rule)| add_span(one, rule, start_ns));
        }
    }
}

/// A listed rule has the times of its events, by the monotonic clock.
fn add_span(found: &mut Value, rule: &Value, start_ns: u64) {
    let times =
        items(&rule["times_ns"]).iter().filter_map(|time| Some(time.as_u64()?.saturating_sub(start_ns)));
    if let (Some(start), Some(end), Value::Object(found)) = (times.clone().min(), times.max(), found) {
        found.entry("span_ns").or_insert(json!(start..end));
    }
}

/// Why a check with this verdict could not judge, if so.
fn obstacle(verdict: &Value, reason: &str) -> Option<Value> {
    let kind = match text(verdict) {
        "vacuous" => "too-little",
        "unknown" => "gave-up",
        "harness" => "harness",
        _ => return None,
    };
    Some(json!({ "kind": kind, "reason": reason }))
}

/// What the `invalid` checker with this name has found: at least one violation.
fn found(name: &str, checker: &Object, faults: &[FaultSpan]) -> Vec<Violation> {
    let failures = Vec::from_iter(serde_json::from_value::<Counterexample>(at(checker, "failure").clone()));
    let names = Vec::from_iter(failures.iter().map(|failure| name_in_history(failure, faults)));
    let mut all = Violation::of_failures(&failures, &names);
    for (number, sentence) in sentences(checker).iter().enumerate() {
        let rule = at(checker, "violations")[number]["invariant"].as_str();
        all.push(rule.map_or_else(|| of_sentence(name, sentence), |rule| Violation::of_rule(rule, sentence)));
    }
    if all.is_empty() { vec![of_sentence(name, "")] } else { all }
}

/// One sentence for each listed violation, then the reason of a checker that could not decide.
fn sentences(checker: &Object) -> Vec<String> {
    let sentence = |listed: &Value| match (listed["name"].as_str(), listed["sentence"].as_str()) {
        (Some(name), Some(sentence)) => format!("{name}: {sentence}"),
        (_, sentence) => sentence.or(listed.as_str()).map_or_else(|| listed.to_string(), Into::into),
    };
    let reason = at(checker, "reason").as_str().map(Into::into);
    items(at(checker, "violations")).iter().map(sentence).chain(reason).collect()
}

/// A restart between the write and the read made a write lost.
fn name_in_history<'f>(failure: &'f Counterexample, faults: &[FaultSpan]) -> &'f str {
    let anomaly = failure.anomaly.name().split(" (").next().unwrap_or_default();
    let has_missed = has_missed_write(anomaly);
    let is_update = failure.operations.iter().any(|one| one.culprit && one.f == "cas");
    match anomaly {
        "lost element" if was_cut_off(failure, faults) => STALE_READ,
        "lost element" => LOST_WRITE,
        _ if has_missed && !restarts_before(failure, faults).is_empty() => LOST_WRITE,
        LOST_WRITE if is_update => "lost update",
        LOST_WRITE => STALE_READ,
        _ if has_missed && STALE_CYCLES.iter().any(|cycle| anomaly.starts_with(cycle)) => STALE_READ,
        _ => anomaly,
    }
}

#[cfg(test)]
mod tests {
    use super::super::File;
    use super::super::tests::converted;
    use super::*;
    use crate::sample;

    #[test]
    fn a_restart_between_the_write_and_the_read_makes_a_lost_write() {
        let failure = sample::invalid_results().failures().remove(0).1;
        let read_ns = failure.operations[2].invoked_ns;
        let name = |kind: &str, at_ns: u64| {
            let time = Some(at_ns);
            let fault = FaultSpan {
                kind: kind.into(),
                planned_ns: at_ns,
                applied_ns: time,
                proven_ns: time,
                ..FaultSpan::default()
            };
            name_in_history(&failure, &[fault]).to_owned()
        };
        assert_eq!(name("power-loss", read_ns - 1), LOST_WRITE);
        assert_eq!(name("power-loss", 1), STALE_READ);
        assert_eq!(name("partition", read_ns - 1), STALE_READ);
    }

    #[test]
    fn each_checker_that_is_not_valid_gets_a_violation_or_an_obstacle() {
        let old = json!({"clock_start_ns": 500, "checkers": {
            "crashes": {"verdict": "invalid", "violations": ["n2 exited unexpectedly with signal 11: a vote"]},
            "invariants": {"verdict": "invalid", "violations": [{"invariant": "one-leader", "name": "One", "sentence": "two", "times_ns": [900, 800]}]},
            "liveness": {"verdict": "invalid"},
            "faults": {"verdict": "vacuous", "reason": "no fault"},
        }});
        let checkers = &converted(File::Results, &old)["checkers"];
        let found = ["crashes", "invariants", "liveness"]
            .map(|name| serde_json::from_value::<Violation>(checkers[name]["found"][0].clone()).expect(name));
        let signatures = found.each_ref().map(Violation::signature);
        assert_eq!(signatures, ["crash/signal-11", "rule/one-leader", "liveness/outage"]);
        assert_eq!((found[0].node.as_deref(), &*found[1].evidence), (Some("n2"), "One: two"));
        assert!(found[1].span_ns == Some(300..400) && checkers["invariants"]["violations"].is_null());
        assert_eq!(checkers["faults"]["obstacle"], json!({"kind": "too-little", "reason": "no fault"}));
    }
}
