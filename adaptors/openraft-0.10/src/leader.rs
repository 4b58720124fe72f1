//! The library's two kinds of leader ids, in the terms of the simulator.

#[cfg(not(any(feature = "single-term-leader", feature = "alpha-25")))]
pub use openraft::impls::leader_id_adv::LeaderId;
#[cfg(feature = "single-term-leader")]
pub use openraft::impls::leader_id_std::LeaderId;
use openraft::vote::RaftLeaderId;
use rafture_adaptor::NodeId;

use crate::{LogId, Vote};

/// The node that a vote is for.
pub fn candidate(vote: &Vote) -> Option<NodeId> {
    Some(*vote.leader_id.node_id()).filter(|_| vote.leader_id.term > 0)
}

/// If several nodes can lead in one term of the library, the higher node wins. Then the simulator gets both as its term.
pub fn ballot(vote: &Vote) -> u64 {
    let term = vote.leader_id.term;
    if cfg!(feature = "single-term-leader") { term } else { 10 * term + candidate(vote).unwrap_or(0) }
}

/// The ballot of the leader that has made an entry.
pub fn ballot_of_entry(entry: &LogId) -> u64 {
    #[cfg(feature = "single-term-leader")]
    return *entry.leader_id;
    #[cfg(not(feature = "single-term-leader"))]
    return 10 * entry.leader_id.term + entry.leader_id.node_id;
}
