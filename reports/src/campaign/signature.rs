//! The signatures of a failed run: names that come from its evidence, and stay the same across seeds and nights.
//!
//! Users keep them in their files of known failures. So a change here makes accepted failures new.

use rafture_checker::failure::Failure;
use rafture_checker::verdict::Verdict;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::fault::FaultSpan;
use crate::results::{CheckerResult, Results};
use crate::violation::{restart_before, was_cut_off};
use crate::wording::capitalized;

/// A later checker often sees only the consequence of what an earlier one has found.
const CAUSES_FIRST: [&str; 7] =
    ["raft-invariants", "assertions", "checks", "observer", "replicas", "nodes", "recovery"];
/// The names that the workloads have for an operation that has missed an earlier write.
const MISSED_WRITE: [&str; 8] = [
    "stale read",
    "lost write",
    "lost update",
    "non-linearizable",
    "incompatible order",
    "conflicting offset",
    "duplicated id",
    "-realtime",
];
/// How the message of a crash begins. Without one, a sentence quotes the last lines of the log.
const CRASH_WORDS: [&str; 7] =
    ["panic", "fatal error", "Exception", "Error", "ssertion", "terminate", "Sanitizer"];
const WORDS_MAX: usize = 10;

/// One thing that is wrong in a run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Symptom {
    pub signature: String,
    pub sentence: String,
}

impl Symptom {
    /// The crashes and wrong answers of a run. Without any, the first other violation.
    pub fn all(results: &Results, faults: &[FaultSpan]) -> Vec<Symptom> {
        let mut failed =
            Vec::from_iter(results.checkers.iter().filter(|(_, one)| one.verdict == Verdict::Invalid));
        let mut all = Vec::new();
        for (name, checker) in &failed {
            if let Some(failure) = checker.failure() {
                all.extend(of_history(checker, &failure, results, faults));
            } else if *name == "crashes" {
                all.extend(
                    checker.sentences().iter().map(|text| Symptom::new("crash", &of_crash(text), text)),
                );
            }
        }
        failed.sort_by_key(|(name, _)| CAUSES_FIRST.iter().position(|one| one == name).unwrap_or(usize::MAX));
        if let Some((name, checker)) = failed.first().filter(|_| all.is_empty()) {
            all.push(of_checker(name, checker));
        }
        let mut seen = std::collections::BTreeSet::new();
        all.retain(|symptom| seen.insert(symptom.signature.clone()));
        all
    }

    fn new(group: &str, name: &str, sentence: &str) -> Symptom {
        let words = name.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty());
        let name = Vec::from_iter(words).join("-").to_lowercase();
        let name = if name.is_empty() { "unnamed" } else { &name };
        Symptom { signature: format!("{group}/{name}"), sentence: capitalized(sentence) }
    }

    pub fn is_crash(&self) -> bool {
        self.signature.starts_with("crash/")
    }

    /// Whether a time limit was missed. Only then can a busy machine be the cause.
    pub fn is_of_liveness(&self) -> bool {
        self.signature.starts_with("liveness/")
    }
}

fn of_history(
    checker: &CheckerResult,
    failure: &Failure,
    results: &Results,
    faults: &[FaultSpan],
) -> Vec<Symptom> {
    let anomaly = failure.anomaly.split(" (").next().unwrap_or_default();
    let has_missed = MISSED_WRITE.iter().any(|name| anomaly.ends_with(name));
    let name = match has_missed {
        _ if anomaly == "lost element" && was_cut_off(failure, faults) => "stale read",
        _ if anomaly == "lost element" => "lost write",
        true if restart_before(failure, faults).is_some() => "lost write",
        true => "stale read",
        false => anomaly,
    };
    let answer = results.answer.as_ref().map(|answer| format!(". {answer}")).unwrap_or_default();
    let sentence = format!("{name}: {}{answer}", failure.sentence);
    // The guarantees of watches are independent of each other. Other further anomalies may follow from the first.
    let others = checker.details.get("anomalies").and_then(Value::as_object).into_iter().flatten();
    let others = others.map(|(name, _)| name.as_str()).filter(|name| name.starts_with("watch "));
    // A progress notification that overtakes events also makes them look lost.
    let others =
        others.filter(|name| anomaly != "watch not bookmarkable" || !name.starts_with("watch not reliable"));
    let other = |name: &str| {
        let mut examples = failure.necessity.split("Example of ");
        let example = examples.find_map(|text| text.strip_prefix(&format!("\"{name}\": ")));
        Symptom::new("history", name, &format!("{name}: {}", example.unwrap_or(&failure.sentence).trim()))
    };
    [Symptom::new("history", name, &sentence)].into_iter().chain(others.map(other)).collect()
}

/// The message and its place. `results.json` has a crash only as a sentence.
fn of_crash(sentence: &str) -> String {
    let (end, quoted) = sentence.split_once(": ").unwrap_or((sentence, ""));
    let quoted = quoted.split("; before that restart").next().unwrap_or_default();
    // In Java, one exception wraps many different root causes.
    let quoted = quoted.split_once(" / Caused by: ").map_or(quoted, |(_, cause)| cause);
    let lines = Vec::from_iter(quoted.split(" / "));
    if CRASH_WORDS.iter().any(|word| lines[0].contains(word)) {
        // Any thread can meet the same bug.
        let words =
            |line: &&str| with_error(line.split_once(" panicked at ").map_or(line, |(_, place)| place));
        return Vec::from_iter(lines.iter().filter(|line| !line.starts_with("[signal")).take(2).map(words))
            .join(" ");
    }
    match end.rsplit_once(" with ") {
        // The last lines before a signal are whatever the node was doing.
        Some((_, how)) if how.starts_with("signal") => how.to_owned(),
        _ => with_error(lines[lines.len() - 1]),
    }
}

/// In a JSON log, one message wraps many different errors.
fn with_error(line: &str) -> String {
    let error = field(line, "msg").and(field(line, "error"));
    Vec::from_iter([line].into_iter().chain(error).map(stable_words)).join(" ")
}

/// A text field of a JSON log line. The line may be truncated, so a parser would refuse it.
fn field<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    line.split_once(&format!(r#""{name}":""#))?.1.split('"').next()
}

fn of_checker(name: &str, checker: &CheckerResult) -> Symptom {
    let sentence = checker.sentences().into_iter().next().unwrap_or_default();
    let rule = checker.details.get("violations").and_then(|all| all.get(0)?.get("invariant")?.as_str());
    let (group, name) = match (name, rule) {
        (_, Some(rule @ ("catch-up" | "calm" | "check-quorum" | "pre-vote" | "transfer"))) => {
            ("liveness", rule.into())
        }
        (_, Some(rule)) => ("rule", rule.into()),
        ("replicas", _) => ("rule", "state".into()),
        ("nodes", _) => ("liveness", "node does not come back".into()),
        ("liveness" | "availability", _) => ("liveness", "outage".into()),
        ("recovery", _) => ("liveness", "no recovery".into()),
        _ => (name, stable_words(sentence.split(": ").next().unwrap_or_default())),
    };
    Symptom::new(group, &name, &sentence)
}

/// The first words of a line of a log, without times, numbers, ids and folders.
pub(super) fn stable_words(line: &str) -> String {
    let message = field(line, "msg").unwrap_or(line);
    let names = message.split_whitespace().filter_map(|part| part.rsplit('/').next());
    let words = names.flat_map(|name| name.split(|letter: char| !letter.is_alphanumeric()));
    let words = words.filter(|word| word.len() > 1 && word.chars().all(char::is_alphabetic));
    Vec::from_iter(words.take(WORDS_MAX)).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;

    #[test]
    fn a_crash_is_named_by_its_message_and_its_place() {
        for (end, expected) in [
            (
                "exit code 2: panic: tocommit(71) is out of range / /go/raft@v3/log.go:7",
                "panic tocommit is out of range log go",
            ),
            ("exit code 101: thread 'a' (7) panicked at src/log.rs:9:5: / no entry 7", "log rs no entry"),
            (
                "exit code 1: KeyError: 7 / File \"/ci/9/db.py\", line 4, in load",
                "KeyError File db py line in load",
            ),
            (
                r#"exit code 1: serving / {"ts":"2026","msg":"no WAL","id":"a"}; before that restart, it was killed"#,
                "no WAL",
            ),
            (
                "exit code 1: RuntimeException: no start / Caused by: EOFException / at Log.open(Log.java:7)",
                "EOFException at Log open Log java",
            ),
            (r#"exit code 1: {"msg":"no start","error":"torn record 7","stack":"ma"#, "no start torn record"),
            (r#"exit code 1: {"msg":"no start","error":"IO Error"}"#, "no start IO Error"),
            ("signal 11: sent a vote / got a vote", "signal 11"),
        ] {
            assert_eq!(of_crash(&format!("n2 exited unexpectedly at a restart, with {end}")), expected);
        }
    }

    #[test]
    fn only_a_restart_between_the_write_and_the_read_makes_a_lost_write() {
        let results = sample::invalid_results();
        let read_ns = results.failures()[0].1.operations[2].invoked_ns;
        let signature = |kind: &str, at_ns: u64| {
            let time = Some(at_ns);
            let fault = FaultSpan {
                kind: kind.into(),
                planned_ns: at_ns,
                applied_ns: time,
                proven_ns: time,
                ..FaultSpan::default()
            };
            Symptom::all(&results, &[fault]).remove(0).signature
        };
        assert_eq!(signature("power-loss", read_ns - 1), "history/lost-write");
        assert_eq!(signature("power-loss", 1), "history/stale-read");
        assert_eq!(signature("partition", read_ns - 1), "history/stale-read");
    }
}
