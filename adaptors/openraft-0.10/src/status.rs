//! The status of a node, in the terms of the simulator.
//!
//! The library publishes no metrics while it waits for the disk. So the vote, the log and the indexes are those that it has given to the storage.
//! The other parts come from the metrics where these are up to date.

use std::time::Duration;

use openraft::ServerState;
use rafture_adaptor::{NodeId, Role, Status};

use crate::disk::{Contents, Disk};
use crate::leader::{ballot, candidate};
use crate::{Metrics, executor, replication};

/// The library's default.
const LEASE: Duration = Duration::from_millis(300);

/// There are no `metrics` while the library does not run.
pub fn report(node: NodeId, disk: &Disk, metrics: Option<&Metrics>, status: &mut Status) {
    let contents = disk.contents();
    let vote = contents.vote.filter(|vote| vote.leader_id.term > 0);
    let chosen = vote.as_ref().and_then(candidate);
    status.term = Some(vote.as_ref().map_or(0, ballot));
    status.vote = contents.first_vote.as_ref().and_then(candidate);
    status.leader = chosen.filter(|_| vote.is_some_and(|vote| vote.committed));
    let has_won = status.leader == Some(node);
    status.role = Some(match metrics.filter(|_| chosen == Some(node)) {
        Some(metrics)
            if metrics.state == ServerState::Leader && has_won && !is_resting(metrics, &contents) =>
        {
            Role::Leader
        }
        Some(metrics) if metrics.state == ServerState::Candidate => Role::Candidate,
        _ => Role::Follower,
    });

    let metrics = metrics.filter(|metrics| Some(metrics.vote) == vote);
    replication::report(node, disk, metrics, status);
}

/// From alpha.37 on, a leader without a quorum refuses requests instead of stepping down. That is its form of `check-quorum`.
fn is_resting(metrics: &Metrics, contents: &Contents) -> bool {
    let has_others = metrics
        .membership_config
        .membership()
        .get_joint_config()
        .iter()
        .flatten()
        .any(|&voter| voter != metrics.id);
    let heard = metrics.last_quorum_acked.map_or(contents.voted_at, |acked| contents.voted_at.max(*acked));
    cfg!(not(feature = "alpha-25")) && has_others && heard + LEASE <= executor::now()
}
