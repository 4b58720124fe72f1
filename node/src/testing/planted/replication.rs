//! Planted bugs in the replication of entries and snapshots, and in the commit rule.

use std::mem::take;

use super::Variants;
use crate::raft::{
    Body, Entry, EntryId, HardState, Index, Leader, Limits, NodeId, Output, Progress, Raft, Sendable,
    Snapshot, Term, Write, WriteId,
};
use crate::rules::Rule::*;

pub(crate) const waiting_bytes: Variants<fn(&Raft) -> u64> =
    &[(WaitingBytesAreExact, |raft| raft.correct_waiting_bytes() + 64 * raft.last().index.0)];

pub(crate) const sendable: Variants<fn(&Raft, &Progress) -> Sendable> = &[
    (EmptyLogsNeedSnapshots, |raft, follower| match raft.correct_sendable(follower) {
        Sendable::Entries if raft.last() == raft.base() => Sendable::Nothing,
        other => other,
    }),
    (LostMessagesLeaveTheWindow, |raft, follower| {
        let mut followers = raft.followers().into_iter().flatten();
        let lost =
            followers.find(|(_, one)| std::ptr::eq(*one, follower)).map_or(0, |(&id, _)| refused(raft, id));
        let in_flight_messages_max = raft.config.limits.in_flight_messages_max.saturating_sub(lost);
        follower.sendable(&Limits { in_flight_messages_max, ..raft.config.limits })
    }),
];

pub(crate) const needs_snapshot: Variants<fn(&Raft, &Progress) -> bool> =
    &[(SnapshotsCoverTheirEnd, |raft, follower| follower.next < raft.base().index)];

pub(crate) const previous_entry: Variants<fn(&Raft, &Progress) -> EntryId> =
    &[(RemovedEntriesDoNotMatch, term_0_if_removed), (SnapshotsCoverTheirEnd, term_0_if_removed)];

fn term_0_if_removed(raft: &Raft, follower: &Progress) -> EntryId {
    if follower.next > raft.base().index {
        return raft.correct_previous_entry(follower);
    }
    EntryId { term: Term(0), index: follower.next.previous() }
}

pub(crate) const next_entries: Variants<fn(&Raft, &Progress, usize) -> Vec<Entry>> = &[
    (MessagesHaveNoGaps, |raft, follower, bytes| {
        let mut entries = raft.correct_next_entries(follower, bytes);
        if entries.len() > 2 && entries.last().is_some_and(|last| last.id != raft.last()) {
            entries.remove(entries.len() / 2);
        }
        entries
    }),
    // Each entry after the snapshot takes the place of the one before it.
    (SnapshotsCoverTheirEnd, |raft, follower, bytes| {
        if follower.next > raft.base().index {
            return raft.correct_next_entries(follower, bytes);
        }
        let shift = |Entry { id, payload, chain }| {
            Entry::new(EntryId { index: id.index.previous(), ..id }, payload, chain)
        };
        raft.log.slice(raft.base().index.next(), bytes).into_iter().map(shift).collect()
    }),
];

pub(crate) const send_entries: Variants<fn(&mut Raft, NodeId, Body)> =
    &[(HeartbeatsSkipTheDisk, Raft::send_after_sync)];

pub(crate) const matches_leader: Variants<fn(&Raft, EntryId) -> bool> = &[
    (PreviousEntryMustMatch, |raft, previous| raft.log.term_at(previous.index).is_some()),
    (RemovedEntriesDoNotMatch, |raft, previous| {
        raft.log.term_at(previous.index).unwrap_or(Term(0)) == previous.term
    }),
    (SnapshotsCoverTheirEnd, |raft, previous| raft.log.contains(previous) || previous.term == Term(0)),
];

pub(crate) const follow_commit: Variants<fn(&mut Raft, Index, Index)> =
    &[(FollowersCommitWhatMatches, |raft, commit, _| raft.commit_to(commit.min(raft.last().index)))];

/// A legal change: the log on disk gets shorter one entry at a time. To write an entry again removes those after it.
pub(crate) const store: Variants<fn(&mut Raft, Vec<Entry>)> = &[(LogsAreCutAtOnce, |raft, entries| {
    if let Some(first) = entries.iter().find(|entry| !raft.log.contains(entry.id)) {
        // The term of the leader must reach the disk first.
        raft.flush();
        for index in (first.id.index.0..raft.last().index.0).rev().map(Index) {
            let (id, entries) = (raft.unsynced.begin(false, None, None), raft.log.range(index, index));
            raft.ready.outputs.push(Output::Write(Write { id, hard_state: None, entries, chunk: None }));
        }
    }
    raft.correct_store(entries);
})];

pub(crate) const keeps_entry: Variants<fn(&Raft, EntryId) -> bool> =
    &[(MatchingEntriesStay, |_, _| false), (ConflictsAreReplaced, |raft, id| id.index <= raft.last().index)];

pub(crate) const forget_writes: Variants<fn(&mut Raft, Index)> = &[(ReplacedEntriesAreNotDurable, |_, _| {})];

pub(crate) const reject: Variants<fn(&mut Raft, NodeId, Body)> = &[(EachWriteCountsForItself, Raft::send)];

/// The end of a write also counts for later writes that end with the same entry.
pub(crate) const written: Variants<fn(&mut Raft, WriteId)> = &[(EachWriteCountsForItself, |raft, id| {
    let writes = raft.unsynced.writes.make_contiguous();
    let (ended, later) = writes.split_at_mut(writes.partition_point(|write| write.id <= id));
    let last = ended.iter().rev().find_map(|write| write.last).filter(|&last| raft.log.contains(last));
    if let Some((last, write)) = last.zip(ended.last_mut()) {
        raft.log.became_durable(last.index);
        let same = later.iter_mut().filter(|write| write.last == Some(last));
        write.messages.extend(same.flat_map(|write| take(&mut write.messages)));
    }
    raft.correct_written(id);
})];

pub(crate) const record_match: Variants<fn(&mut Raft, NodeId, Index)> = &[
    (MatchesNeverDecrease, |raft, from, matched| {
        raft.follower_mut(from).into_iter().for_each(|follower| follower.matched = matched);
        raft.correct_record_match(from, matched);
    }),
    (SuccessEndsTheBackoff, |raft, from, matched| {
        let has_refused = refused(raft, from) > 0;
        match raft.follower_mut(from) {
            Some(follower) if has_refused && follower.state_name() == "probe" => {
                raise_match(follower, matched);
            }
            _ => raft.correct_record_match(from, matched),
        }
    }),
];

pub(crate) const record_rejection: Variants<fn(&mut Raft, NodeId, Index, EntryId) -> bool> = &[
    (LostMessagesLeaveTheWindow, count_refused),
    (SuccessEndsTheBackoff, count_refused),
    (RejectionsProveNoMatch, |raft, from, previous, hint| {
        let is_news = raft.correct_record_rejection(from, previous, hint);
        raft.follower_mut(from).into_iter().for_each(|follower| raise_match(follower, hint.index));
        raft.maybe_commit();
        is_news
    }),
];

fn raise_match(follower: &mut Progress, index: Index) {
    follower.matched = follower.matched.max(index);
    follower.next = follower.next.max(index.next());
}

fn count_refused(raft: &mut Raft, from: NodeId, previous: Index, hint: EntryId) -> bool {
    let in_flight = raft.follower_mut(from).map_or(0, |follower| follower.in_flight().0);
    let is_news = raft.correct_record_rejection(from, previous, hint);
    *raft.planted.refused.entry((raft.term(), from)).or_default() += if is_news { in_flight } else { 0 };
    is_news
}

fn refused(raft: &Raft, follower: NodeId) -> usize {
    raft.planted.refused.get(&(raft.term(), follower)).copied().unwrap_or(0)
}

pub(crate) const stored_by_quorum: Variants<fn(&Raft, &Leader) -> Option<Index>> = &[
    (CommitNeedsMajority, |raft, leader| {
        let stored = descending(stored_by(raft, leader, &raft.configuration().voters));
        stored.get((stored.len() / 2).saturating_sub(1)).copied()
    }),
    (LearnersDoNotCount, |raft, leader| {
        let members = raft.configuration();
        let stored = descending(stored_by(raft, leader, members.voters.iter().chain(&members.learners)));
        stored.get(stored.len() / 2).copied()
    }),
    (MatchesAreSorted, |raft, leader| {
        let stored = stored_by(raft, leader, &raft.configuration().voters);
        stored.get(stored.len() / 2).copied()
    }),
];

fn stored_by<'a>(raft: &Raft, leader: &Leader, nodes: impl IntoIterator<Item = &'a NodeId>) -> Vec<Index> {
    nodes.into_iter().map(|&node| raft.match_index(leader, node)).collect()
}

fn descending(mut indexes: Vec<Index>) -> Vec<Index> {
    indexes.sort_unstable_by(|a, b| b.cmp(a));
    indexes
}

pub(crate) const match_index: Variants<fn(&Raft, &Leader, NodeId) -> Index> =
    &[(LeadersSyncTheirCopy, |raft, leader, node| {
        if node == raft.id() { raft.last().index } else { raft.correct_match_index(leader, node) }
    })];

pub(crate) const may_commit: Variants<fn(&Raft, Index) -> bool> = &[
    (OldEntriesNeedANewOne, |_, _| true),
    (CommitCoversEarlierTerms, |raft, index| {
        raft.correct_may_commit(index) && raft.correct_may_commit(raft.commit.next())
    }),
];

pub(crate) const has_snapshot: Variants<fn(&Raft, EntryId) -> bool> =
    &[(OldSnapshotsAreIgnored, |_, _| false)];

pub(crate) const begins_snapshot: Variants<fn(&Raft, &Snapshot, u64) -> bool> =
    &[(FirstChunksBeginSnapshots, |_, _, _| true)];

pub(crate) const replace_log: Variants<fn(&mut Raft, &Snapshot)> = &[
    (OldSnapshotsAreIgnored, |raft, snapshot| {
        raft.commit = Index(0);
        raft.correct_replace_log(snapshot);
    }),
    (SnapshotsKeepTheTerm, |raft, snapshot| {
        raft.correct_replace_log(snapshot);
        raft.hard_state = HardState { term: snapshot.last.term, vote: None };
        raft.ready.hard_state_changed = true;
    }),
];
