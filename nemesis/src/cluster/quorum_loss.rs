//! When the faults left no majority running and connected. No consensus system can serve then, so that time is not its recovery time.
//!
//! The ledger cannot say this, because a fault may restart nodes or move a partition many times between two of its lines.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use rafture_types::topology::{Connectivity, Topology};
use serde::{Deserialize, Serialize};

use crate::clock::{RunClock, monotonic_ns};
use crate::topology::Link;

/// What the faults of a run did to its majority. Times are nanoseconds since the start of the run.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct QuorumLoss {
    /// The times without a majority, in order.
    pub times: Vec<Range<u64>>,
    /// The faults that took nodes or links away, by their numbers, and when each gave them back.
    pub returns: BTreeMap<u64, u64>,
    /// What the faults had taken away from each of these times on, in order. A cluster with groups derives the times of each from it.
    #[serde(skip)]
    pub changes: Vec<(u64, Connectivity)>,
}

/// What the active faults take away, apart from processes.
#[derive(Debug, Default)]
pub(crate) struct Obstacles {
    /// Nodes that cannot take part in a commit, even if they run.
    pub(crate) disabled: BTreeSet<usize>,
    pub(crate) cut: BTreeSet<Link>,
    /// The faults that do this, and those that stop processes.
    pub(crate) faults: BTreeSet<u64>,
}

/// Follows a cluster. Times are those of the monotonic clock, and `u64::MAX` is an end that has not come yet.
#[derive(Debug, Default)]
pub(crate) struct QuorumLog {
    nodes: usize,
    /// The nodes that do not vote at the moment.
    learners: Vec<usize>,
    /// Killed or paused by a fault. A node that crashes by itself is not here: its downtime is the system's.
    stopped: BTreeSet<usize>,
    obstacles: Obstacles,
    loss: QuorumLoss,
}

impl QuorumLog {
    pub(super) fn new(nodes: usize) -> QuorumLog {
        QuorumLog { nodes, ..QuorumLog::default() }
    }

    pub(super) fn stop(&mut self, nodes: &[usize]) {
        self.stopped.extend(nodes);
        self.record();
    }

    /// To be called before the nodes run again, so that all of their start counts as recovery.
    pub(super) fn release(&mut self, nodes: &[usize]) {
        self.stopped.retain(|node| !nodes.contains(node));
        self.record();
    }

    pub(crate) fn set_obstacles(&mut self, obstacles: Obstacles) {
        let now = monotonic_ns();
        self.loss.returns.extend(self.obstacles.faults.iter().map(|&id| (id, now)));
        self.loss.returns.extend(obstacles.faults.iter().map(|&id| (id, u64::MAX)));
        self.obstacles = obstacles;
        self.record();
    }

    pub(crate) fn set_learners(&mut self, learners: Vec<usize>) {
        if learners != self.learners {
            self.learners = learners;
            self.record();
        }
    }

    /// Whether these nodes are a majority of the voters.
    pub(crate) fn is_majority(&self, counts: impl Fn(usize) -> bool) -> bool {
        let voters = Vec::from_iter((0..self.nodes).filter(|node| !self.learners.contains(node)));
        Topology::new(voters.len()).can_serve(|place| counts(voters[place]))
    }

    pub(super) fn on_clock(&self, clock: RunClock) -> QuorumLoss {
        let time = |monotonic: u64| monotonic.saturating_sub(clock.start_ns());
        QuorumLoss {
            times: self.loss.times.iter().map(|lost| time(lost.start)..time(lost.end)).collect(),
            returns: self.loss.returns.iter().map(|(&id, &at)| (id, time(at))).collect(),
            changes: self.loss.changes.iter().map(|(at, now)| (time(*at), now.clone())).collect(),
        }
    }

    fn record(&mut self) {
        let Obstacles { disabled, cut, .. } = &self.obstacles;
        let cut = cut.iter().map(|link| (link.from, link.to)).collect();
        let now = Connectivity { stopped: &self.stopped | disabled, cut };
        let has_majority = self.has_majority(&now);
        if self.loss.changes.last().is_none_or(|(_, before)| *before != now) {
            self.loss.changes.push((monotonic_ns(), now));
        }
        match self.loss.times.last_mut().filter(|last| last.end == u64::MAX) {
            Some(open) if has_majority => open.end = monotonic_ns(),
            None if !has_majority => self.loss.times.push(monotonic_ns()..u64::MAX),
            _ => {}
        }
    }

    /// Whether some node could lead and serve. Its followers need not reach each other, and any of them may forward requests.
    fn has_majority(&self, now: &Connectivity) -> bool {
        let count = self.nodes;
        (0..count).any(|leader| {
            let follows = |node| now.connects(leader, node);
            self.is_majority(follows)
                && (0..count).any(|node| follows(node) && now.connects(node, Link::clients(count)))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn has_majority(nodes: usize, stopped: &[usize], cut: &[(usize, usize)]) -> bool {
        let mut log = QuorumLog::new(nodes);
        let cut = cut.iter().map(|&(from, to)| Link { from, to }).collect();
        log.set_obstacles(Obstacles { cut, ..Obstacles::default() });
        log.stop(stopped);
        log.loss.times.is_empty()
    }

    #[test]
    fn a_majority_needs_one_node_that_reaches_enough_others_in_both_directions() {
        assert!(has_majority(3, &[0], &[]));
        assert!(!has_majority(4, &[0, 1], &[]));
        assert!(!has_majority(3, &[0], &[(1, 2)]));
        let ring = [(0, 2), (0, 3), (1, 3), (1, 4), (2, 4)];
        assert!(has_majority(5, &[], &ring));
        assert!(!has_majority(5, &[0, 2], &ring));
    }

    #[test]
    fn only_voters_make_a_majority() {
        for (stopped, has_majority) in [(&[0][..], false), (&[1, 2], true)] {
            let mut log = QuorumLog::new(3);
            log.set_learners(vec![1, 2]);
            log.stop(stopped);
            assert_eq!(log.loss.times.is_empty(), has_majority);
        }
    }

    #[test]
    fn the_clients_must_reach_a_node_of_the_majority() {
        assert!(has_majority(3, &[], &[(3, 0), (3, 1)]));
        assert!(!has_majority(3, &[2], &[(3, 0), (3, 1)]));
    }
}
