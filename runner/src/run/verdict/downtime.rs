//! When nodes were down although no fault was active: after a crash, or during a slow restart. Other checkers must allow for both.

use std::time::{Duration, Instant};

use rafture_checker::outages::Disruption;
use rafture_checker::summary::{CheckResult, ReasonKind};
use rafture_nemesis::clock::RunClock;
use rafture_nemesis::cluster::{Cluster, SLOW_START};
use rafture_reports::counted;
use rafture_reports::results::figures::Down;
use serde::{Deserialize, Serialize};

use super::{Check, Checks, Evidence, FAULTS, LIVENESS, OPERATIONS};
use crate::run::plan::Item;

/// The crashes and the longest restart of a run.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(in crate::run) struct Downtime {
    pub(super) crashes: Vec<Down>,
    /// The longest restart and its node, if it was slow.
    pub(super) slow_restart: Option<(String, Duration)>,
}

/// The checker `crashes`, which has one sentence for each.
pub(super) fn crashes(Evidence { record, nodes, .. }: &Evidence) -> Check {
    let (deaths, end_ns) = (&record.deaths, record.history.last_event_ns());
    let seen = format!("{} for {:.1} s", counted(nodes.len() as u64, "node"), end_ns as f64 / 1e9);
    let check = Check::passed(end_ns + deaths.found.len() as u64, seen);
    let mut check = check.unless(deaths.found.clone()).remarking(deaths.remarks.clone());
    check.tested(Item::Logs, record.named_logs, None);
    check.figures.down = record.downtime.crashes.clone();
    check
}

impl Downtime {
    pub(in crate::run) fn of(cluster: &Cluster, clock: RunClock) -> Downtime {
        let time = |at: Instant| clock.now().saturating_sub(at.elapsed().as_nanos() as u64);
        let crashes = cluster.crash_times().iter().map(|crash| Down {
            node: cluster.name(crash.node).to_owned(),
            from_ns: time(crash.at),
            until_ns: crash.until.map(time),
            at_restart: crash.is_at_restart,
        });
        let slow = cluster.starts().longest_restart().filter(|restart| restart.took > SLOW_START);
        let slow_restart = slow.map(|restart| (cluster.name(restart.node).to_owned(), restart.took));
        Downtime { crashes: crashes.collect(), slow_restart }
    }

    /// How much longer an outage may last, because a node needs this time before it can serve.
    pub(in crate::run) fn allowance(&self) -> Duration {
        self.slow_restart.as_ref().map_or(Duration::ZERO, |(_, took)| *took)
    }

    /// Whether a node has crashed, and was down until the end.
    pub(super) fn is_down(&self, node: &str) -> bool {
        self.crashes.iter().any(|down| down.node == node && down.until_ns.is_none())
    }

    /// A node that has crashed is not healthy.
    pub(super) fn disruptions(&self) -> impl Iterator<Item = Disruption<'_>> {
        self.crashes.iter().map(|down| Disruption {
            from_ns: down.from_ns,
            undone_ns: down.until_ns,
            affected: std::slice::from_ref(&down.node),
            stops_nodes: true,
            is_declined: false,
        })
    }

    /// Names a slow restart in the results that it may explain.
    pub(super) fn explain(&self, checks: &mut Checks) {
        let Some((node, took)) = &self.slow_restart else {
            return;
        };
        let seconds = took.as_secs_f64().ceil();
        let hint = format!(
            "a restart of {node} took {:.1} s (hint: --interval {}s --time-limit {}s)",
            took.as_secs_f64(),
            2.0 * seconds,
            12.0 * seconds
        );
        for (name, check) in checks {
            match (name.as_str(), &mut check.result) {
                (OPERATIONS | FAULTS, CheckResult::Inconclusive(why))
                    if why.kind == ReasonKind::TooLittle =>
                {
                    why.sentence += &format!("; {hint}");
                }
                (LIVENESS, _) => check.show("longest_restart_s", super::rounded(took.as_secs_f64())),
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_vacuous_run_with_a_slow_restart_says_what_to_try() {
        let mut checkers = Checks::from([(
            "operations".into(),
            Check::inconclusive(ReasonKind::TooLittle, "no `read` succeeded"),
        )]);
        let slow_restart = Some(("n2".into(), Duration::from_millis(9600)));
        Downtime { slow_restart, ..Downtime::default() }.explain(&mut checkers);
        let expected =
            "no `read` succeeded; a restart of n2 took 9.6 s (hint: --interval 20s --time-limit 120s)";
        assert_eq!(super::super::stored(checkers)["operations"].sentences(), [expected]);
    }
}
