//! A violation as a value. Each checker stores all kinds that it has found, and signatures and the pages of nights are derived from them.

use rafture_checker::failure::Failure;
use serde::{Deserialize, Serialize};

use super::{CheckerResult, Results};
use crate::fault::FaultSpan;
use crate::violation::{restarts_before, was_cut_off};

/// The detail of a checker with its [`Violation`]s.
pub const FOUND: &str = "found";
/// The name of a write that was acknowledged and is gone.
pub const LOST_WRITE: &str = "lost write";
const STALE_READ: &str = "stale read";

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

/// One thing that is wrong in a run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Violation {
    /// The first part of its signature.
    pub kind: Kind,
    /// The second part, such as `lost update`. It is the same in each run with this bug.
    pub name: String,
    /// The node that shows it.
    pub node: Option<String>,
    /// When it showed, since the start of the run.
    pub time_ns: Option<u64>,
    /// What was seen, for people.
    pub evidence: String,
    /// What the machine did, if that may be the cause. Only a missed time limit can have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub excuse: Option<String>,
    /// What release 0.3.0 called it. Users still have these signatures in their files.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_signatures: Vec<String>,
    /// The signature that release 0.4.0 would have given it, if that rule was wrong.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub corrected: Option<String>,
    /// The name of its checker. Files have the violation below that name.
    #[serde(skip)]
    pub check: String,
}

/// What was violated. A later kind is often the consequence of an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// A process or a thread has died.
    Crash,
    /// A cluster that has started in an earlier night does not start.
    Start,
    /// A client has got a wrong answer.
    History,
    /// A rule of Raft.
    Rule,
    /// An assertion of the Antithesis SDK.
    Assertions,
    /// A program of `--checks`.
    Checks,
    /// A time limit.
    Liveness,
}

impl Violation {
    /// One without a node and a time.
    pub fn new(kind: Kind, name: &str, evidence: impl Into<String>) -> Violation {
        let (node, time_ns, excuse, earlier_signatures, corrected, check) = Default::default();
        Violation {
            kind,
            name: name.into(),
            node,
            time_ns,
            evidence: evidence.into(),
            excuse,
            earlier_signatures,
            corrected,
            check,
        }
    }

    /// One of the rule of Raft with this name.
    pub fn of_rule(rule: &str, evidence: &str) -> Violation {
        let is_timed = ["catch-up", "calm", "check-quorum", "pre-vote", "transfer"].contains(&rule);
        Violation::new(if is_timed { Kind::Liveness } else { Kind::Rule }, rule, evidence)
    }

    /// The same with these.
    #[must_use]
    pub fn at(self, node: Option<&str>, time_ns: Option<u64>) -> Violation {
        Violation { node: node.map(Into::into), time_ns, ..self }
    }

    /// The earliest violation of each name among the counterexamples of one history.
    pub fn of_history(failures: &[Failure], faults: &[FaultSpan]) -> Vec<Violation> {
        let (mut all, drops_writes) = (Vec::<Violation>::new(), drops_writes(failures, faults));
        let has_stale_read = failures.iter().any(|failure| name(failure, faults) == STALE_READ);
        let missed = if drops_writes { LOST_WRITE } else { STALE_READ };
        for failure in failures {
            let name = match name(failure, faults) {
                STALE_READ => missed,
                // The checker has no name for a stale read of a value whose write overlaps the next one. Some of many stale reads are such.
                "non-linearizable" if has_stale_read && is_read_of_register(failure) => missed,
                name => name,
            };
            let culprit = failure.operations.iter().find(|one| one.culprit).or(failure.operations.last());
            let time_ns =
                failure.operations.iter().map(|one| one.completed_ns.unwrap_or(one.invoked_ns)).max();
            let found = Violation::new(Kind::History, name, format!("{name}: {}", failure.sentence))
                .at(culprit.and_then(|one| one.node.as_deref()), time_ns);
            match all.iter_mut().find(|known| known.name == name) {
                // The evidence stays that of the counterexample which the report draws.
                Some(known) => known.time_ns = known.time_ns.min(time_ns),
                None => all.push(found),
            }
        }
        all
    }
}

/// A history cannot tell a lost write from one that is late. A restart between the write and the read decides that.
fn name<'f>(failure: &'f Failure, faults: &[FaultSpan]) -> &'f str {
    let anomaly = failure.anomaly.split(" (").next().unwrap_or_default();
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

fn is_read_of_register(failure: &Failure) -> bool {
    failure.operations.iter().all(|one| one.f == "read" || !one.culprit && matches!(&*one.f, "write" | "cas"))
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
    missed.iter().all(|failure| failure.anomaly == LOST_WRITE && !was_cut_off(failure, faults))
        && reads.windows(2).filter(|two| two[0].0 == two[1].0).count() >= SKIPPED_MIN
}

impl CheckerResult {
    /// What this checker has found. It is empty in the runs of release 0.3.0 and before.
    #[doc(hidden)]
    pub fn found(&self) -> Vec<Violation> {
        self.details.get(FOUND).and_then(|found| Vec::deserialize(found).ok()).unwrap_or_default()
    }

    /// Adds to these.
    #[doc(hidden)]
    pub fn add_found(&mut self, more: Vec<Violation>) {
        if !more.is_empty() {
            self.details.insert(FOUND.into(), serde_json::json!([self.found(), more].concat()));
        }
    }
}

impl Results {
    /// What all checkers have found.
    #[doc(hidden)]
    pub fn found(&self) -> Vec<Violation> {
        self.checkers.values().flat_map(CheckerResult::found).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;

    fn failure(anomaly: &str, f: &str, label: usize) -> Failure {
        let mut failure =
            Failure { anomaly: anomaly.into(), ..sample::invalid_results().failures().remove(0).1 };
        (failure.operations[2].f, failure.operations[2].label) = (f.into(), label.to_string());
        failure
    }

    fn names(failures: &[Failure]) -> Vec<String> {
        Violation::of_history(failures, &[]).into_iter().map(|found| found.name).collect()
    }

    #[test]
    fn only_a_late_read_is_a_stale_read() {
        for (anomaly, f, expected) in [
            ("stale read", "read", STALE_READ),
            ("lost write", "read", STALE_READ),
            ("G-single-realtime", "txn", STALE_READ),
            ("lost write", "cas", "lost update"),
            ("lost update", "cas", "lost update"),
            ("duplicated id", "generate", "duplicated id"),
            ("non-linearizable", "read", "non-linearizable"),
            ("G0-realtime", "txn", "G0-realtime"),
        ] {
            assert_eq!(names(&[failure(anomaly, f, 0)]), [expected]);
        }
    }

    #[test]
    fn a_node_that_has_just_returned_has_not_lost_the_write() {
        let mut read = failure("lost element", "read", 0);
        (read.operations[2].node, read.operations[2].invoked_ns) = (Some("n9".into()), 100_000_000_000);
        for (kind, label, ended_ms, expected) in [
            ("partition", "partition:isolate@n9", 20, STALE_READ),
            ("pause", "pause@n9", 20, STALE_READ),
            ("pause", "pause@n9", 5000, LOST_WRITE),
            ("kill", "kill@n9", 20, LOST_WRITE),
        ] {
            let fault = FaultSpan {
                kind: kind.into(),
                label: label.into(),
                nodes: vec!["n9".into()],
                applied_ns: Some(1),
                proven_ns: Some(1),
                undone_ns: Some(read.operations[2].invoked_ns - ended_ms * 1_000_000),
                ..FaultSpan::default()
            };
            assert_eq!(name(&read, &[fault]), expected, "{label}");
        }
    }

    #[test]
    fn beside_a_stale_read_only_the_read_of_a_register_needs_no_name_of_its_own() {
        let beside = |other| names(&[other, failure(STALE_READ, "read", 0)]);
        let mut read = failure("non-linearizable", "read", 1);
        assert_eq!(beside(read.clone()), [STALE_READ]);
        read.operations[0].f = "append".into();
        for other in [read, failure("non-linearizable", "cas", 1)] {
            assert_eq!(beside(other), ["non-linearizable", STALE_READ]);
        }
    }

    #[test]
    fn many_writes_that_nobody_sees_are_lost_unless_other_reads_are_late() {
        let mut skipped = Vec::from_iter((0..=SKIPPED_MIN).map(|value| failure(LOST_WRITE, "read", value)));
        assert_eq!(names(&skipped), [LOST_WRITE]);
        assert_eq!(names(&vec![skipped[0].clone(); 9]), [STALE_READ]);
        skipped.push(failure(STALE_READ, "read", 0));
        assert_eq!(names(&skipped), [STALE_READ]);
    }
}
