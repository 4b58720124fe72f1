//! A set of nodes. Inside the simulator a node is its position, from 0; adaptors and people count from 1.

use std::fmt;
use std::ops::{BitAnd, BitOr, Sub};

use rafture_adaptor::{NodeId, Status};

/// The most nodes of a run, with those that are added later.
pub(crate) const NODES_MAX: usize = 9;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct NodeSet(u16);

impl NodeSet {
    pub(crate) const NONE: NodeSet = NodeSet(0);

    pub(crate) fn only(node: usize) -> NodeSet {
        NodeSet(1 << node)
    }

    pub(crate) fn first(count: usize) -> NodeSet {
        NodeSet((1 << count) - 1)
    }

    /// The ids must have been checked.
    pub(crate) fn of_ids(ids: &[NodeId]) -> NodeSet {
        ids.iter().map(|&id| id as usize - 1).collect()
    }

    /// Voters and learners, as a node sees them.
    pub(crate) fn members(status: &Status) -> NodeSet {
        NodeSet::of_ids(&status.voters)
            | NodeSet::of_ids(&status.old_voters)
            | NodeSet::of_ids(&status.learners)
    }

    pub(crate) fn has(self, node: usize) -> bool {
        self.0 >> node & 1 == 1
    }

    pub(crate) fn len(self) -> usize {
        self.0.count_ones() as usize
    }

    pub(crate) fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = usize> + Clone {
        (0..NODES_MAX).filter(move |&node| self.has(node))
    }

    pub(crate) fn ids(self) -> Vec<NodeId> {
        self.iter().map(id).collect()
    }

    /// Whether it has more than half of `voters`. Every set is a majority of no voters.
    pub(crate) fn is_majority_of(self, voters: NodeSet) -> bool {
        voters.is_empty() || (self & voters).len() > voters.len() / 2
    }
}

pub(crate) fn id(node: usize) -> NodeId {
    node as NodeId + 1
}

impl FromIterator<usize> for NodeSet {
    fn from_iter<I: IntoIterator<Item = usize>>(nodes: I) -> NodeSet {
        NodeSet(nodes.into_iter().fold(0, |set, node| set | 1 << node))
    }
}

impl BitOr for NodeSet {
    type Output = NodeSet;

    fn bitor(self, other: NodeSet) -> NodeSet {
        NodeSet(self.0 | other.0)
    }
}

impl BitAnd for NodeSet {
    type Output = NodeSet;

    fn bitand(self, other: NodeSet) -> NodeSet {
        NodeSet(self.0 & other.0)
    }
}

impl Sub for NodeSet {
    type Output = NodeSet;

    fn sub(self, other: NodeSet) -> NodeSet {
        NodeSet(self.0 & !other.0)
    }
}

impl fmt::Display for NodeSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<String> = self.iter().map(|node| format!("n{}", id(node))).collect();
        match names.split_last() {
            None => f.write_str("no node"),
            Some((last, [])) => f.write_str(last),
            Some((last, others)) => write!(f, "{} and {last}", others.join(", ")),
        }
    }
}
