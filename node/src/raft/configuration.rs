//! Configurations: members, voters and quorums.
//!
//! A configuration is in force as soon as it is in a node's log, committed or not (paper, 6). `membership.rs` changes
//! configurations; this file only describes one.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Bytes, BytesMut};
use smallvec::SmallVec;

use super::types::NodeId;
use crate::codec::{Codec, encode_fields};

/// The members of a cluster.
///
/// 1. A learner is in neither set of voters.
/// 2. If `outgoing` is not empty, the configuration is joint: a decision needs a majority of `voters` and of `outgoing`
///    (paper, 6; dissertation, 4.3).
/// 3. `addresses` has exactly the members as keys.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Configuration {
    /// The nodes that vote.
    pub voters: BTreeSet<NodeId>,
    /// In a joint configuration, the voters of the previous configuration.
    pub outgoing: BTreeSet<NodeId>,
    /// The nodes that receive the log but do not vote.
    pub learners: BTreeSet<NodeId>,
    /// Addresses of the members. The core does not read them.
    pub addresses: BTreeMap<NodeId, String>,
}

impl Configuration {
    /// A cluster of these voters.
    pub fn of(addresses: BTreeMap<NodeId, String>) -> Configuration {
        let voters = addresses.keys().copied().collect();
        Configuration { voters, addresses, ..Configuration::default() }
    }

    /// All nodes that receive the log.
    pub fn members(&self) -> BTreeSet<NodeId> {
        self.voters.iter().chain(&self.outgoing).chain(&self.learners).copied().collect()
    }

    /// Whether `node` is a voter.
    pub fn is_voter(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.outgoing.contains(&node)
    }

    /// Whether this is a joint configuration.
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Whether the nodes for which `agree` is true are a quorum.
    pub fn is_quorum(&self, agree: impl Fn(NodeId) -> bool) -> bool {
        self.sets().all(|set| set.iter().filter(|&&node| agree(node)).count() >= majority(set.len()))
    }

    /// The greatest value that a quorum has reached; `None` without voters.
    pub(crate) fn reached_by<T: Ord + Copy>(&self, value: impl Fn(NodeId) -> T) -> Option<T> {
        let reached = |set: &BTreeSet<NodeId>| {
            // This runs several times for each message, and nearly every cluster fits on the stack.
            let mut values: SmallVec<[T; 8]> = set.iter().map(|&node| value(node)).collect();
            values.sort_unstable_by(|a, b| b.cmp(a));
            values[majority(set.len()) - 1]
        };
        self.sets().map(reached).min()
    }

    fn sets(&self) -> impl Iterator<Item = &BTreeSet<NodeId>> {
        std::iter::once(&self.voters).chain(Some(&self.outgoing)).filter(|set| !set.is_empty())
    }

    /// The encoding in the log, in messages and in snapshots.
    pub fn encode(&self) -> Bytes {
        let mut buffer = BytesMut::new();
        self.write_to(&mut buffer);
        buffer.freeze()
    }

    /// Decodes the result of `encode`; `None` if it is invalid.
    pub fn decode(mut bytes: Bytes) -> Option<Configuration> {
        Configuration::read_from(&mut bytes).filter(|_| bytes.is_empty())
    }
}

encode_fields! {
    Configuration { voters, outgoing, learners, addresses }
}

/// The size of a majority.
fn majority(members: usize) -> usize {
    members / 2 + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(ids: &[u32]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    fn joint(voters: &[u32], outgoing: &[u32]) -> Configuration {
        Configuration { voters: nodes(voters), outgoing: nodes(outgoing), ..Configuration::default() }
    }

    #[test]
    fn any_two_quorums_overlap_even_across_a_change() {
        let (before, between, after) =
            (joint(&[1, 2, 3], &[]), joint(&[3, 4, 5], &[1, 2, 3]), joint(&[3, 4, 5], &[]));
        for one in 0..32u32 {
            for other in 0..32u32 {
                let has = |members: u32| move |node: NodeId| members >> (node.0 - 1) & 1 == 1;
                for (first, second) in [(&before, &between), (&between, &after), (&between, &between)] {
                    if first.is_quorum(has(one)) && second.is_quorum(has(other)) {
                        assert_ne!(one & other, 0, "{one:05b} and {other:05b}");
                    }
                }
            }
        }
        let all_of = |nodes: &[u32]| joint(nodes, &[]).is_quorum(|node| node.0 <= nodes.len() as u32 / 2);
        assert!(!all_of(&[1, 2]) && !all_of(&[1, 2, 3, 4]));
    }

    /// The simple algorithm: try every value and count.
    #[test]
    fn reached_by_agrees_with_counting() {
        for code in 0..4u32.pow(5) {
            let value = |node: NodeId| code / 4u32.pow(node.0 - 1) % 4;
            for configuration in
                [joint(&[1, 2, 3, 4], &[]), joint(&[1, 2, 3], &[3, 4, 5]), joint(&[1], &[2, 3])]
            {
                let counted = (0..4).rev().find(|&goal| configuration.is_quorum(|node| value(node) >= goal));
                assert_eq!(configuration.reached_by(value), counted, "{code}, {configuration:?}");
            }
        }
        assert_eq!(Configuration::default().reached_by(|node| node.0), None);
    }

    #[test]
    fn a_configuration_is_decoded_as_encoded_and_truncation_is_found() {
        let mut configuration = joint(&[1, 2, 3], &[2, 3, 4]);
        configuration.learners = nodes(&[9]);
        configuration.addresses = BTreeMap::from([(NodeId(9), "10.0.0.9:7001/10.0.0.9:7000".to_owned())]);
        let bytes = configuration.encode();
        assert_eq!(Configuration::decode(bytes.clone()), Some(configuration));
        for cut in 0..bytes.len() {
            assert_eq!(Configuration::decode(bytes.slice(..cut)), None, "cut at {cut}");
        }
    }
}
