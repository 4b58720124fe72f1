//! The nodes of a cluster, and which of them must be healthy for it to serve.
//!
//! The nemesis and the checkers must agree on this, or a fault that leaves no quorum would be blamed on the system. Neither of them
//! imports the other.

use std::collections::BTreeSet;

/// A cluster whose nodes are all voters of one group. Nodes have numbers from 0.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Topology {
    nodes: usize,
}

impl Topology {
    /// A cluster with this number of nodes.
    pub fn new(nodes: usize) -> Topology {
        Topology { nodes }
    }

    /// The number of its nodes.
    pub fn nodes(self) -> usize {
        self.nodes
    }

    /// Whether the healthy nodes are enough to serve clients.
    pub fn can_serve(self, is_healthy: impl Fn(usize) -> bool) -> bool {
        (0..self.nodes).filter(|&node| is_healthy(node)).count() >= self.quorum()
    }

    /// The fewest nodes that can elect a leader and commit an entry.
    pub fn quorum(self) -> usize {
        self.nodes / 2 + 1
    }

    /// The most nodes that can fail while the others still serve.
    pub fn tolerated_failures(self) -> usize {
        self.nodes.saturating_sub(self.quorum())
    }
}

/// Which nodes and links the faults have taken away at one moment. The clients have the number after the last node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Connectivity {
    /// The nodes that cannot take part in a commit.
    pub stopped: BTreeSet<usize>,
    /// Each link that carries nothing, from its sender to its receiver.
    pub cut: BTreeSet<(usize, usize)>,
}

impl Connectivity {
    /// Whether both run, and can exchange messages in both directions.
    pub fn connects(&self, one: usize, other: usize) -> bool {
        let works = |from, to| !self.stopped.contains(&from) && !self.cut.contains(&(from, to));
        works(one, other) && works(other, one)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_serves_until_one_node_more_than_it_tolerates_has_failed() {
        for (nodes, tolerated) in [(1, 0), (2, 0), (3, 1), (4, 1), (5, 2)] {
            let cluster = Topology::new(nodes);
            assert_eq!(cluster.tolerated_failures(), tolerated);
            assert!(
                cluster.can_serve(|node| node >= tolerated) && !cluster.can_serve(|node| node > tolerated)
            );
        }
    }
}
