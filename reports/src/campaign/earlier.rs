//! Violations and signatures as earlier releases had them. Only this file reads sentences: older runs have nothing else.

use rafture_checker::failure::Failure;
use rafture_checker::verdict::Verdict;

use super::signature::{field, signature, stable_words};
use crate::fault::FaultSpan;
use crate::results::StoredCheck;
use crate::results::missed_writes::is_read_of_register;
use crate::results::violations::{Kind, LOST_WRITE, STALE_READ, Violation};
use crate::violation::{restarts_before, was_cut_off};

/// How the message of a crash begins. Without one, a sentence quotes the last lines of the log.
const CRASH_WORDS: [&str; 7] =
    ["panic", "fatal error", "Exception", "Error", "ssertion", "terminate", "Sanitizer"];

/// The names that the checkers have for an operation that has missed an earlier write.
const MISSED_WRITE: [&str; 8] = [
    STALE_READ,
    LOST_WRITE,
    "lost update",
    "non-linearizable",
    "incompatible order",
    "conflicting offset",
    "duplicated id",
    "-realtime",
];
/// The cycles of transactions in which a read is older than a write that had ended before it.
const STALE_CYCLES: [&str; 3] = ["G-single", "G-nonadjacent", "G2"];
/// Writes count as dropped if reads skip this many of them, apart from the first one of each key.
const SKIPPED_MIN: usize = 5;

/// What the checker with this name has found, also if its run is of an older release. An `invalid` checker has found something.
pub(crate) fn found(name: &str, checker: &StoredCheck, faults: &[FaultSpan]) -> Vec<Violation> {
    let mut all = checker.found.clone();
    if !all.is_empty() || checker.verdict != Verdict::Invalid {
        return all;
    }
    let failures = Vec::from_iter(checker.counterexample.clone());
    all.extend(Violation::of_failures(&failures, &names_in_history(&failures, faults)));
    for (number, sentence) in checker.sentences().iter().enumerate() {
        let rule = checker.violations.get(number).and_then(|one| one.get("invariant")?.as_str());
        all.push(rule.map_or_else(|| of_sentence(name, sentence), |rule| Violation::of_rule(rule, sentence)));
    }
    if all.is_empty() { vec![of_sentence(name, "")] } else { all }
}

/// The name of each counterexample of a history until release 0.4.0. A restart between the write and the read made a write lost.
pub(crate) fn names_in_history<'f>(failures: &'f [Failure], faults: &[FaultSpan]) -> Vec<&'f str> {
    let has_stale_read = failures.iter().any(|failure| name(failure, faults) == STALE_READ);
    let missed = if drops_writes(failures, faults) { LOST_WRITE } else { STALE_READ };
    let named = |failure| match name(failure, faults) {
        STALE_READ => missed,
        "non-linearizable" if has_stale_read && is_read_of_register(failure) => missed,
        name => name,
    };
    failures.iter().map(named).collect()
}

fn name<'f>(failure: &'f Failure, faults: &[FaultSpan]) -> &'f str {
    let anomaly = failure.anomaly.name().split(" (").next().unwrap_or_default();
    let has_missed = MISSED_WRITE.iter().any(|name| anomaly.ends_with(name));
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

/// If reads are only late, other reads see some of the missed writes, or a node stays at one old value. Neither holds if writes are dropped.
fn drops_writes(failures: &[Failure], faults: &[FaultSpan]) -> bool {
    let missed = Vec::from_iter(failures.iter().filter(|failure| name(failure, faults) == STALE_READ));
    let mut reads = Vec::from_iter(missed.iter().filter_map(|failure| {
        Some((
            failure.key.as_ref().map(ToString::to_string),
            &failure.operations.iter().find(|one| one.culprit)?.label,
        ))
    }));
    reads.sort();
    reads.dedup();
    missed.iter().all(|failure| failure.anomaly.name() == LOST_WRITE && !was_cut_off(failure, faults))
        && reads.windows(2).filter(|two| two[0].0 == two[1].0).count() >= SKIPPED_MIN
}

fn of_sentence(checker: &str, sentence: &str) -> Violation {
    let (start, quoted) = sentence.split_once(": ").unwrap_or((sentence, ""));
    let (kind, name) = match checker {
        "crashes" => (Kind::Crash, crash_name(start.rsplit(" with ").next().unwrap_or_default(), quoted)),
        "replicas" => (Kind::Rule, "state".into()),
        "nodes" => (Kind::Liveness, "node does not come back".into()),
        "liveness" | "availability" => (Kind::Liveness, "outage".into()),
        "recovery" => (Kind::Liveness, "no recovery".into()),
        "assertions" => (Kind::Assertions, stable_words(start)),
        _ => (Kind::Checks, stable_words(start)),
    };
    Violation::new(kind, &name, sentence).at(start.split(' ').next().filter(|_| kind == Kind::Crash), None)
}

/// Adds the earlier signature of a failed check or assertion.
pub fn with_signature(mut found: Violation) -> Violation {
    found.earlier_signatures.push(signature(found.kind, &of_sentence("", &found.evidence).name));
    found
}

/// The earlier signature of a node that has ended with this status and these last lines.
pub fn of_crash(status: &str, quoted: &str) -> String {
    signature(Kind::Crash, &crash_name(status, quoted))
}

fn crash_name(status: &str, quoted: &str) -> String {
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
    match status.starts_with("signal") {
        // The last lines before a signal are whatever the node was doing.
        true => status.to_owned(),
        false => with_error(lines[lines.len() - 1]),
    }
}

/// In a JSON log, one message wraps many different errors.
fn with_error(line: &str) -> String {
    let error = field(line, "msg").and(field(line, "error"));
    Vec::from_iter([line].into_iter().chain(error).map(stable_words)).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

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
            assert_eq!(
                of_sentence("crashes", &format!("n2 exited unexpectedly at a restart, with {end}")).name,
                expected
            );
        }
    }
}
