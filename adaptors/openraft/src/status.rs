//! The status of a node, in the terms of the simulator.
//!
//! The library publishes no metrics while it waits for the disk. So the vote, the log and the indexes are those that it has given to the storage.
//! The other parts come from the metrics where these are up to date.

use openraft::ServerState;
use rafture_adaptor::{NodeId, Role, Status};

use crate::disk::Disk;
use crate::leader::{ballot, candidate};
use crate::{Metrics, replication};

pub fn report(node: NodeId, disk: &Disk, metrics: Option<&Metrics>, status: &mut Status) {
    let contents = disk.contents();
    let vote = contents.vote.unwrap_or_default();
    let metrics = metrics.filter(|metrics| metrics.vote == vote);
    status.term = Some(ballot(&vote));
    status.vote = contents.first_vote.as_ref().and_then(candidate);
    status.leader = candidate(&vote).filter(|_| vote.is_committed());
    status.role = Some(match metrics.map(|metrics| metrics.state) {
        Some(ServerState::Leader) => Role::Leader,
        Some(ServerState::Candidate) => Role::Candidate,
        None if status.leader == Some(node) => Role::Leader,
        None if candidate(&vote) == Some(node) => Role::Candidate,
        _ => Role::Follower,
    });
    replication::report(node, disk, metrics, status);
}
