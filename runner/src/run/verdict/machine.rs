//! Who is to blame for slowness: the system or the machine. The checker `machine` has the figures of the whole run.

use std::ops::Range;
use std::time::Duration;

use rafture_reports::results::violations::{Kind, Violation};
use serde_json::json;

use super::{Check, Evidence, rounded};
use crate::run::starvation::{Machine, Reading};

/// Something that took too long.
pub(super) struct Slowness {
    /// In nanoseconds since the start of the run.
    pub(super) time: Range<u64>,
    /// How long it may take.
    pub(super) limit: Duration,
    pub(super) violation: Violation,
}

impl Slowness {
    /// A violation of liveness with this name.
    pub(super) fn new(name: &str, time: Range<u64>, limit: Duration, sentence: String) -> Slowness {
        Slowness {
            violation: Violation::new(Kind::Liveness, name, sentence)
                .at(None, Some(time.start))
                .during([time.start, time.end]),
            time,
            limit,
        }
    }

    /// Its violation, with an excuse if the machine explains it.
    pub(super) fn judged(self, evidence: &Evidence) -> Violation {
        Violation { excuse: evidence.record.machine.excuse(&self.time, self.limit), ..self.violation }
    }
}

/// The reason for `harness`, from a violation with an excuse.
pub(super) fn sentence(Violation { evidence, excuse, .. }: &Violation) -> String {
    let excuse = excuse.as_deref().unwrap_or_default();
    format!(
        "{evidence}, but the machine was overloaded: {excuse} (hint: fewer clusters or programs at the same time)"
    )
}

/// The violations, each with an excuse if the machine explains it.
pub(super) fn blame(evidence: &Evidence, slow: Vec<Slowness>) -> Vec<Violation> {
    slow.into_iter().map(|one| one.judged(evidence)).collect()
}

/// `None` if nothing was measured. A busy machine alone does not spoil a run, so the result is always `valid`.
pub(super) fn figures(machine: &Machine) -> Option<Check> {
    let run = 0..u64::MAX;
    machine.readings.first()?;
    let mean = |figure: fn(&Reading) -> f64| rounded(machine.mean(&run, figure));
    let starved = machine.starved(&run);
    let seen = format!(
        "the machine slowed the cluster down for {:.0} % of the run, which is no violation",
        100.0 * starved
    );
    let mut check = Check::passed(machine.readings.len() as u64, seen).showing(json!({
        "starved": rounded(starved),
        "suite_cpu_wait": mean(|reading| reading.suite.waited),
        "other_programs_cpus": mean(|reading| reading.others),
        "memory_wait": mean(|reading| reading.memory_wait),
        "longest_sync_ms": machine.longest_sync().map(|sync| rounded(sync.as_secs_f64() * 1e3)),
    }));
    check.figures.overloaded = Some(machine.is_overloaded());
    check.figures.node_cpu_wait =
        Some(mean(|reading| reading.nodes.iter().map(|node| node.waited).fold(0.0, f64::max)));
    let remark = "the machine was overloaded, so recovery times and latencies are too long";
    Some(check.remarking(machine.is_overloaded().then(|| remark.into())))
}
