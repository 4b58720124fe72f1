//! The leaders of a system without traces, as its nodes reported them when they were asked during the run.
//!
//! Their times are late by up to one interval between two questions. So reports show them, but no figure rests on them.

use std::fs;
use std::io;
use std::path::Path;

use rafture_checker::counterexample::Counterexample;
use rafture_reports::fault::{LeaderChange, SEEN_LEADERS, Seen, seen_leaders};
use rafture_workloads::systems::Layout;

/// A leader that is first seen within this time after a moment may have led at that moment already.
const DELAY_NS: i64 = 1_000_000_000;

#[derive(Default)]
pub(super) struct SeenLeaders(Vec<Seen>);

impl SeenLeaders {
    /// Returns whether the leader is another one than before.
    pub(super) fn note(&mut self, time_ns: u64, leader: Option<&str>) -> bool {
        let new = leader.filter(|&node| self.0.last().is_none_or(|last| last.node != node));
        self.0.extend(new.map(|node| Seen { time: time_ns.cast_signed(), node: node.to_owned(), term: 0 }));
        new.is_some()
    }

    /// Those that an observer saw, if any, each with its time, node and term. It asks more often, and knows terms.
    pub(super) fn or_observed(
        self,
        observed: impl Iterator<Item = (u64, usize, u64)>,
        layout: &Layout,
    ) -> SeenLeaders {
        let seen = |(time, node, term): (u64, usize, u64)| Seen {
            time: time.cast_signed(),
            node: layout.nodes[node].name.clone(),
            term,
        };
        let observed: Vec<Seen> = observed.map(seen).collect();
        if observed.is_empty() { self } else { SeenLeaders(observed) }
    }

    pub(super) fn write(&self, run: &Path) -> io::Result<()> {
        let lines = self.0.iter().map(|seen| Ok(serde_json::to_string(seen)? + "\n"));
        fs::write(run.join(SEEN_LEADERS), lines.collect::<io::Result<String>>()?)
    }
}

/// The leaders that the reports of a run show: those of its traces, or else those that were seen.
pub fn shown(run: &Path, traced: Vec<LeaderChange>) -> Vec<LeaderChange> {
    if traced.is_empty() { seen_leaders(run) } else { traced }
}

/// Whether the leaders that were seen tell the leader and its term at the start of the operation that no order explains.
pub(super) fn are_certain(seen: &[LeaderChange], failure: &Counterexample) -> bool {
    let culprits = failure.operations.iter().filter(|operation| operation.culprit);
    culprits.map(|culprit| culprit.invoked_ns.cast_signed()).all(|began_ns| {
        seen.iter().all(|leader| leader.term > 0 && !(1..DELAY_NS).contains(&(leader.time_ns - began_ns)))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn no_leader_is_named_without_a_term_or_just_before_the_next_one_was_seen() {
        let read = json!({"process": 4, "f": "read", "label": "", "invoked_ns": 1000, "culprit": true});
        let failure = json!({"anomaly": "stale read", "sentence": "", "operations": [read]});
        let failure = serde_json::from_value(failure).expect("a failure");
        let found = [(900, 2), (900, 0), (1100, 2), (2 * DELAY_NS, 2)].map(|(time_ns, term)| {
            are_certain(&[LeaderChange { time_ns, node: "n1".into(), term }], &failure)
        });
        assert_eq!(found, [true, false, false, true]);
    }
}
