//! The part of a node's status that is the same in openraft 0.9 and 0.10: the log, the membership and the progress of the followers.

use openraft::{EmptyNode, EntryPayload, LogIdOptionExt, Membership};
use rafture_adaptor::{NodeId, Progress, Status};

use crate::Metrics;
use crate::disk::{Contents, Disk};
use crate::leader::ballot_of_entry;
use crate::membership::learners_of;

/// `metrics` must be those of the vote that the disk has.
///
/// The library counts entries from 0, and the simulator from 1. That is why each index is a `next_index`.
pub fn report(node: NodeId, disk: &Disk, metrics: Option<&Metrics>, status: &mut Status) {
    let contents = disk.contents();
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
    status.learners = learners_of(members).collect();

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
