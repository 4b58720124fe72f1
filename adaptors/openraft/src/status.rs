//! The status of a node, in the terms of the simulator.
//!
//! The library publishes no metrics while it waits for the disk. So the vote, the log and the indexes are those that it has given to the storage.
//! The other parts come from the metrics where these are up to date.

use openraft::{EmptyNode, EntryPayload, LogIdOptionExt, Membership, RaftMetrics, ServerState};
use rafture_adaptor::{NodeId, Progress, Role, Status};

use crate::disk::{Contents, Disk};
use crate::leader::{ballot, ballot_of_entry, candidate};

type Metrics = RaftMetrics<NodeId, EmptyNode>;

/// The library counts entries from 0, and the simulator from 1. That is why each index is a `next_index`.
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

    let (applied, last) = (contents.state.applied.next_index(), contents.last().next_index());
    // A snapshot can be ahead of the log until the library has purged that.
    let first = if applied > last { applied } else { contents.purged.next_index() } + 1;
    status.set_log(first, last.max(applied), |index| ballot_of_entry(&contents.log[&(index - 1)].log_id));
    status.applied = Some(applied);
    status.commit = Some(contents.committed.next_index().max(applied));

    let published = metrics.map(|metrics| metrics.membership_config.membership());
    let members = published.filter(|_| disk.is_idle()).unwrap_or_else(|| stored_members(&contents));
    let mut groups = members.get_joint_config().iter().rev().map(|group| group.iter().copied().collect());
    (status.voters, status.old_voters) =
        (groups.next().unwrap_or_default(), groups.next().unwrap_or_default());
    status.learners = members.learner_ids().collect();

    let matches =
        metrics.filter(|_| published == Some(members)).and_then(|metrics| metrics.replication.as_ref());
    let others = matches.into_iter().flatten().filter(|&(&other, _)| other != node);
    status.followers =
        others.map(|(&node, last)| Progress { node, matched: last.next_index(), next: None }).collect();
}

fn stored_members(contents: &Contents) -> &Membership<NodeId, EmptyNode> {
    let unapplied = contents.log.range(contents.state.applied.next_index()..);
    let latest = unapplied.rev().find_map(|(_, entry)| match &entry.payload {
        EntryPayload::Membership(members) => Some(members),
        _ => None,
    });
    latest.unwrap_or(contents.state.members.membership())
}
