//! When which nodes did not vote, as their own statuses say. Only voters count for a majority.

use std::collections::BTreeMap;
use std::ops::Range;

use rafture_types::topology::Topology;
use serde::{Deserialize, Serialize};

/// The times in which nodes were learners, in nanoseconds since the start of the run. A node that has reported no role is a voter.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Learners(BTreeMap<String, Vec<Range<u64>>>);

impl Learners {
    /// For a cluster in which each node votes.
    pub const NONE: &Learners = &Learners(BTreeMap::new());

    /// Notes the role that a node has reported. Its first report also holds for the time before.
    pub(crate) fn note(&mut self, node: &str, time_ns: u64, is_learner: bool) {
        let Some(times) = self.0.get_mut(node) else {
            self.0.insert(node.into(), Vec::from_iter(is_learner.then_some(0..u64::MAX)));
            return;
        };
        match times.last_mut().filter(|time| time.end == u64::MAX) {
            Some(open) if !is_learner => open.end = time_ns,
            None if is_learner => times.push(time_ns..u64::MAX),
            _ => {}
        }
    }

    /// The number of nodes that are learners at a time.
    pub(crate) fn count(&self, time_ns: u64) -> usize {
        self.0.keys().filter(|node| self.has(node, time_ns)).count()
    }

    fn has(&self, node: &str, time_ns: u64) -> bool {
        self.0.get(node).is_some_and(|times| times.iter().any(|time| time.contains(&time_ns)))
    }

    /// The times at which the voters have changed.
    pub(crate) fn changes(&self) -> Vec<u64> {
        self.0.values().flatten().flat_map(|time| [time.start, time.end]).collect()
    }

    /// Whether the healthy ones of these nodes are a majority of the voters at a time.
    pub fn is_majority(&self, nodes: &[String], time_ns: u64, is_healthy: &dyn Fn(&String) -> bool) -> bool {
        let voters = nodes.iter().filter(|node| !self.has(node, time_ns));
        voters.clone().filter(|node| is_healthy(node)).count() >= Topology::new(voters.count()).quorum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_learner_neither_makes_a_majority_nor_is_needed_for_one() {
        let (nodes, mut learners) = (["n1", "n2", "n3"].map(String::from), Learners::default());
        for (node, time_ns, is_learner) in [("n1", 1, false), ("n2", 1, true), ("n3", 1, true)] {
            learners.note(node, time_ns, is_learner);
        }
        learners.note("n2", 10, false);
        learners.note("n3", 20, false);
        learners.note("n1", 30, true);
        let serve = |is_healthy: fn(&String) -> bool| {
            [0, 15, 25, 35].map(|ns| learners.is_majority(&nodes, ns, &is_healthy))
        };
        assert_eq!(serve(|node| node == "n1"), [true, false, false, false]);
        assert_eq!(serve(|node| node != "n1"), [false, false, true, true]);
        assert_eq!(serve(|node| node != "n3"), [true, true, true, false]);
    }
}
