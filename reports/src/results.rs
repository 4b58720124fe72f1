//! `results.json`: what the run was, its verdict, and its figures.
//!
//! A plain record. [`crate::measure`] computes the figures. Scripts rely on the field names: add fields, but do not
//! rename them. The name of a duration ends with its unit.

mod checks;
pub mod figures;
pub mod images;
pub(crate) mod signatures;
pub mod violations;

use std::collections::BTreeMap;

use rafture_checker::consistency::Consistency;
use rafture_checker::counterexample::Counterexample;
use rafture_checker::statistics::Counts;
use rafture_checker::summary::CheckSummary;
use rafture_checker::verdict::Verdict;
use serde::{Deserialize, Serialize};

use crate::migrate::Format;
use crate::node_log::WallClock;
pub use checks::{StoredCheck, StoredChecks, summary};
pub use figures::Figures;

/// The content of `results.json`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Results {
    /// The format of the file.
    #[serde(skip_deserializing)]
    pub format: Format,
    /// The worst verdict of all checkers.
    pub verdict: Verdict,
    /// Why the verdict is not simply `valid`, one sentence each.
    #[serde(default)]
    pub reasons: Vec<String>,
    /// The name under which the run is stored.
    pub name: String,
    /// The name of the run's folder.
    pub run: String,
    /// The system under test.
    pub system: String,
    /// What its program says about its version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The workload of the clients.
    pub workload: String,
    /// How many nodes.
    pub nodes: usize,
    /// How the nodes were connected: `netns: root`, `proxy`, …
    pub network: String,
    /// The number that decides the plan.
    pub seed: u64,
    /// The command that repeats the run.
    pub command: String,
    /// The node that answered the operation that no order explains, and what is known about it at that moment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer: Option<String>,
    /// What the seed repeats: only the plan, or also the interleaving.
    #[serde(default)]
    pub note: String,
    /// Labels from the command line: `commit`, `campaign`, …
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// UTC, as in RFC 3339.
    pub started_at: String,
    /// The machine's monotonic clock at the start of the time axis, in nanoseconds. Traces of nodes use this clock.
    #[serde(default)]
    pub clock_start_ns: u64,
    /// The wall clock at the start of the time axis, in nanoseconds since 1970. Logs of nodes use this clock.
    #[serde(default)]
    pub wall_start_ns: Option<i64>,
    /// How long the clients were to send operations.
    pub time_limit_s: f64,
    /// Duration of the whole run, with the start and the stop of the cluster.
    pub seconds: f64,
    /// How late a sleeping thread woke up during the run. A large value means that the machine was overloaded.
    /// Then the figures of recovery and latency are figures of the machine, not of the system.
    #[serde(default)]
    pub lateness: Option<Lateness>,
    /// Successful operations per second while the clients were active.
    pub throughput: f64,
    /// The result of each checker.
    pub checkers: StoredChecks,
    /// By kind of fault: how many were planned, applied and proven.
    pub faults: BTreeMap<String, FaultCount>,
    /// The outages around the faults.
    pub recovery: Recovery,
    /// By `f`, for operations that succeeded.
    pub latency: BTreeMap<String, LatencyQuantiles>,
    /// By `f`.
    pub operations: BTreeMap<String, Counts>,
}

/// How late a sleeping thread woke up.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
pub struct Lateness {
    /// The 99th percentile.
    pub p99_ms: f64,
    /// The maximum.
    pub max_ms: f64,
}

impl Lateness {
    /// The accuracy that figures of recovery promise.
    pub(crate) const EXACT_MS: f64 = 10.0;

    /// Whether the machine was overloaded, so that figures of recovery and latency are not those of the system.
    pub fn is_overload(self) -> bool {
        self.p99_ms > Lateness::EXACT_MS
    }
}

/// The checker that says how far a run came that was stopped.
pub const INTERRUPTION: &str = "interruption";
/// The checker that shows that the cluster serves at the end.
pub const RECOVERY: &str = "recovery";

/// How many faults of a kind were planned, applied and proven.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct FaultCount {
    /// Faults that were due within the run.
    pub planned: u64,
    /// Faults that became active.
    pub applied: u64,
    /// Faults that took effect, as a probe showed.
    pub proven: u64,
}

/// Latency of successful operations, from their intended start.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
pub struct LatencyQuantiles {
    /// The median.
    pub p50_ms: f64,
    /// The 99th percentile.
    pub p99_ms: f64,
    /// The 99.9th percentile.
    pub p999_ms: f64,
    /// The slowest operation.
    pub max_ms: f64,
}

/// The outages over all faults, by kind, and one by one. [`mod@crate::measure::recovery`] defines them.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct Recovery {
    /// Over all faults.
    #[serde(flatten)]
    pub all: OutageQuantiles,
    /// By kind of fault.
    pub by_fault: BTreeMap<String, OutageQuantiles>,
    /// Each fault, in the order in which they were applied.
    pub each: Vec<FaultRecovery>,
}

/// Quantiles of outages. They are `null` if no fault was measured.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
pub struct OutageQuantiles {
    /// How many faults were measured.
    pub count: u64,
    /// The median outage.
    pub p50_ms: Option<f64>,
    /// The 99th percentile.
    pub p99_ms: Option<f64>,
    /// The longest outage.
    pub max_ms: Option<f64>,
}

/// The effect of one fault on the clients.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct FaultRecovery {
    /// The number of the fault in the ledger.
    pub id: u64,
    /// The kind of fault.
    pub kind: String,
    /// Kind, shape, strength and target, as on the command line.
    pub label: String,
    /// What the fault did in detail.
    pub detail: String,
    /// When the fault became active, in nanoseconds since the start of the run.
    pub applied_ns: u64,
    /// When the fault was over. Absent if it lasted until the end.
    pub undone_ns: Option<u64>,
    /// Length of the longest time without a success that overlaps the fault.
    pub outage_ms: f64,
    /// When the outage began, in nanoseconds since the start of the run.
    pub outage_began_ns: u64,
    /// When the outage ended: with a success, or with the end of the history.
    pub outage_ended_ns: u64,
    /// Whether a success ended the outage. Otherwise it may have been longer.
    pub recovered: bool,
    /// From the end of the fault to the first success of an operation that was invoked after it. Absent if there was none.
    pub after_heal_ms: Option<f64>,
    /// From the fault to the first new leader within the outage. Absent if there was none.
    pub new_leader_ms: Option<f64>,
    /// The [recovery time](crate::recovery_time) of its longest gap. This and the next three are absent if no write ever succeeded.
    pub recovery_ms: Option<f64>,
    /// The time for which it has forced the writes to fail.
    pub forced_ms: Option<f64>,
    /// Whether the load ended before a write was acknowledged again.
    pub at_least: Option<bool>,
    /// Its kind, or the kinds of a combination. Absent also if no gap is counted for it.
    pub cause: Option<String>,
}

impl Results {
    /// The counterexamples in client histories, each with the name of the checker that found it.
    pub fn failures(&self) -> Vec<(&str, Counterexample)> {
        let all = self.checkers.iter();
        all.filter_map(|(name, checker)| Some((name.as_str(), checker.counterexample.clone()?))).collect()
    }

    /// What gives the lines of its logs their times.
    pub(crate) fn wall_clock(&self) -> WallClock {
        WallClock { start_ns: self.wall_start_ns, length_ns: (self.seconds * 1e9) as u64 }
    }

    /// One figure, from the first checker that has it.
    pub fn figure<'r, T>(&'r self, pick: impl Fn(&'r Figures) -> Option<T>) -> Option<T> {
        self.figures().find_map(pick)
    }

    /// The figures of each checker.
    pub(crate) fn figures(&self) -> impl Iterator<Item = &Figures> {
        self.checkers.values().map(|checker| &checker.figures)
    }

    /// All that decides its verdict, apart from its violations.
    pub fn summary(&self) -> CheckSummary {
        summary(&self.checkers)
    }

    /// What the history had to satisfy: what the run asked for, or the strongest consistency model for the workload.
    pub(crate) fn consistency(&self) -> Consistency {
        let asked = self.figure(|figures| figures.consistency.as_ref()?.parse().ok());
        let model = self.figure(|figures| figures.model.as_ref()?.parse().ok());
        asked.or(model.map(Consistency::strongest)).unwrap_or(Consistency::Linearizable)
    }

    /// Whether this checker has judged a workload that a description defines.
    pub fn is_own(&self, checker: &str) -> bool {
        self.checkers.get(checker).is_some_and(|checker| checker.figures.reads.is_some())
    }

    /// What has found the violation of this checker, for a reader.
    pub(crate) fn finder<'a>(&self, checker: &'a str) -> &'a str {
        if self.is_own(checker) { "the workload's own checker" } else { checker }
    }

    /// Whether an operation may change a stored value. An own workload says so itself.
    pub(crate) fn writes(&self, f: &str) -> bool {
        let mut reads = self.figures().filter_map(|figures| figures.reads.as_ref()).flatten();
        rafture_checker::effect::Effect::named(f).writes() && !reads.any(|read| read == f)
    }

    /// Whether the machine was overloaded, so that recovery times and latencies are not those of the system.
    pub(crate) fn is_overloaded(&self) -> bool {
        let is_starved = self.figure(|figures| figures.overloaded);
        is_starved.unwrap_or_else(|| self.lateness.is_some_and(Lateness::is_overload))
    }

    /// Whether crash images have held up the disks, so that its times are not those of the system either.
    pub(crate) fn has_images(&self) -> bool {
        self.figures().any(|figures| figures.images.is_some() || figures.image.is_some())
    }

    /// The operations on files that its nodes have made, if the run has watched them.
    pub(crate) fn crash_points(&self) -> Option<&Vec<figures::CrashPoint>> {
        let of_images = self.figure(|figures| Some(&figures.images.as_ref()?.points));
        of_images.or_else(|| self.figure(|figures| figures.crash_points.as_ref()))
    }

    /// The seconds of the time limit in which clients sent operations. A run can end early: at a violation, or after its last situation.
    pub(crate) fn driven_s(&self) -> f64 {
        let successes: f64 = self.operations.values().map(|counts| counts.ok as f64).sum();
        // Without a success, the results have only the duration of the whole run.
        let active_s = if successes > 0.0 { successes / self.throughput } else { self.seconds };
        active_s.min(self.time_limit_s)
    }

    /// How far the run came, if it was stopped: `stopped after 8.0 s of 60.0 s`.
    pub(crate) fn interruption(&self) -> Option<&str> {
        self.checkers.get(INTERRUPTION)?.reason.as_deref()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_run_that_ends_early_was_not_driven_for_its_whole_time_limit() {
        // The clients of the sample are active for about 4 s, and the whole run takes 5.5 s.
        let run = |time_limit_s| Results { time_limit_s, ..crate::sample::results() };
        assert_eq!([3.0, 60.0].map(|limit_s| run(limit_s).driven_s().round()), [3.0, 4.0]);
        assert_eq!(Results { operations: BTreeMap::new(), throughput: 0.0, ..run(60.0) }.driven_s(), 5.5);
    }

    #[test]
    fn sentences_of_a_checker_come_from_its_violations_and_its_reason() {
        let found = json!([
            {"kind": "rule", "name": "one-leader", "evidence": "two in term 3"},
            {"kind": "liveness", "name": "calm", "evidence": "n1 was deposed", "excuse": "no CPU"},
        ]);
        let checker = json!({"verdict": "invalid", "found": found, "reason": "out of time"});
        let mut checker: StoredCheck = serde_json::from_value(checker).expect("a checker's result");
        assert_eq!(checker.sentences(), ["two in term 3", "out of time"]);
        checker.counterexample = Some(Counterexample::default());
        assert_eq!(checker.sentences(), ["out of time"], "reports show the counterexample instead");
    }

    #[test]
    fn a_checker_is_written_as_it_was_read() {
        let stored = json!({ "verdict": "valid", "seen": "1 s", "work": 0.5, "stuck_on_quiet_machine": null, "late": 3 });
        let checker: StoredCheck = serde_json::from_value(stored.clone()).expect("a checker's result");
        assert_eq!(checker.figures.work, Some(0.5));
        assert_eq!(json!(checker), stored);
    }

    #[test]
    fn recovery_has_its_overall_quantiles_at_the_top_level() {
        let json = serde_json::to_value(Recovery::default()).expect("plain data");
        assert_eq!(
            json,
            json!({"count": 0, "p50_ms": null, "p99_ms": null, "max_ms": null, "by_fault": {}, "each": []})
        );
    }
}
