//! A number that a majority of the nodes must keep for ever once it was reached, such as the index of a committed entry.
//!
//! The nodes are not asked at the same moment. But a node of that majority has the number at every later time. So a node that lacks
//! it only once is none of them.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;

use rafture_types::topology::Topology;

use super::Answer;

/// This many steps of the number are remembered. An answer that is older than all of them says nothing.
const STEPS_MAX: usize = 4096;
/// This many different gaps of each node are remembered.
const GAPS_MAX: usize = 32;

/// An answer that showed a number for the first time.
#[derive(Debug, Clone)]
pub(super) struct Reached {
    pub(super) number: u64,
    pub(super) node: String,
    pub(super) time: u64,
}

#[derive(Default)]
pub(super) struct Majority {
    /// Ascending in number and in time.
    steps: VecDeque<Reached>,
    nodes: BTreeMap<String, Holder>,
}

#[derive(Default)]
struct Holder {
    /// The disk with which the node once had everything. Before that, it may be a new member that does not count yet.
    complete_disk: Option<u64>,
    /// Numbers that it lacked after they were reached, each with `steady_since` of that moment.
    gaps: VecDeque<(RangeInclusive<u64>, u64)>,
    /// The process and the number of its last answer.
    last: (u64, u64),
    /// Since this time it has not restarted, and its number has not decreased.
    steady_since: u64,
}

/// A number that a quorum has lacked after it was reached.
pub(super) struct Lacked {
    pub(super) reached: Reached,
    pub(super) nodes: Vec<String>,
    /// Whether one of them may have had it: its number has decreased since, or it has restarted.
    pub(super) may_be_lost: bool,
}

impl Majority {
    /// Notes that a majority has `number` from this answer on.
    pub(super) fn reach(&mut self, answer: &Answer, number: u64) {
        let (highest, latest) = self.steps.back().map_or((0, 0), |step| (step.number, step.time));
        if number > highest {
            self.steps.push_back(Reached {
                number,
                node: answer.node.clone(),
                time: answer.time.max(latest),
            });
            self.steps.drain(..self.steps.len().saturating_sub(STEPS_MAX));
        }
    }

    /// A node does not vote, so it no longer matters what it lacks.
    pub(super) fn forget(&mut self, node: &str) {
        self.nodes.remove(node);
    }

    /// Notes that the node of this answer has all numbers up to `own`. Returns a number that now a quorum of the `cluster` has lacked.
    pub(super) fn hold(&mut self, answer: &Answer, own: u64, cluster: Topology) -> Option<Lacked> {
        if answer.sample.learner {
            return None;
        }
        let holder = self.nodes.entry(answer.node.clone()).or_default();
        let (life, before) = std::mem::replace(&mut holder.last, (answer.life, own));
        if life != answer.life || own < before {
            holder.steady_since = answer.time;
        }
        let known = self.steps.partition_point(|step| step.time < answer.asked).checked_sub(1)?;
        let reached = self.steps[known].number;
        if own >= reached {
            holder.complete_disk = Some(answer.disk);
            return None;
        }
        let gap = own + 1..=reached;
        if holder.complete_disk != Some(answer.disk) {
            return None;
        }
        holder.gaps.retain(|(earlier, _)| !(gap.contains(earlier.start()) && gap.contains(earlier.end())));
        holder.gaps.push_back((gap.clone(), holder.steady_since));
        holder.gaps.drain(..holder.gaps.len().saturating_sub(GAPS_MAX));
        let lacking = |number: u64| {
            self.nodes.iter().filter_map(move |(node, holder)| {
                holder.gaps.iter().find(|(gap, _)| gap.contains(&number)).map(|(_, since)| (node, *since))
            })
        };
        // If gaps have a number in common, the end of one of them is such a number.
        let ends = self.nodes.values().flat_map(|holder| &holder.gaps).map(|(gap, _)| *gap.end());
        let lost =
            ends.filter(|end| gap.contains(end)).find(|&end| lacking(end).count() >= cluster.quorum())?;
        let step = self.steps.get(self.steps.partition_point(|step| step.number < lost))?;
        Some(Lacked {
            reached: Reached { number: lost, ..step.clone() },
            nodes: lacking(lost).map(|(node, _)| node.clone()).collect(),
            may_be_lost: lacking(lost).any(|(_, steady_since)| steady_since > step.time),
        })
    }
}
