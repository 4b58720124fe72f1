//! AppendEntries on both sides, and the commit index (paper, 5.3 and 5.4.2).

use std::sync::Arc;

use bytes::Bytes;

use super::message::{AppendResult, Body};
use super::planted::shifted;
use super::progress::{Progress, Sendable};
use super::types::{Entry, EntryId, Index, NodeId, Payload, Term};
use super::{Leader, Output, Raft, Refusal, RequestId, State};
use crate::rules::Rule;

impl Raft {
    pub(super) fn propose(&mut self, proposals: Vec<(RequestId, Bytes)>) {
        let requests = proposals.iter().map(|(request, _)| *request);
        let leader = match &self.state {
            State::Leader(leader) if self.accepts_requests(leader) => leader,
            _ => return self.refuse_all(requests, Refusal::NotLeader),
        };
        if leader.transfer.is_some() && self.follows(Rule::TransfersStopWrites) {
            // The target must catch up, which it never does while the log grows (dissertation, 3.10).
            return self.refuse_all(requests, Refusal::Transferring);
        }
        for (request, command) in proposals {
            if self.is_overloaded(command.len()) {
                self.refuse(request, Refusal::Busy);
                continue;
            }
            let id = self.log.push(self.term(), Payload::Command(command));
            self.ready.outputs.push(Output::Proposed(request, id));
        }
        self.replicate();
    }

    pub(super) fn refuse_all(&mut self, requests: impl IntoIterator<Item = RequestId>, why: Refusal) {
        self.ready.outputs.extend(requests.into_iter().map(|request| Output::Refused(request, why)));
    }

    /// Whether another `bytes` are too much to keep until they are committed and synced. A single entry always fits,
    /// however long.
    fn is_overloaded(&self, bytes: usize) -> bool {
        let mut waiting = self.log.bytes_after(self.commit.min(self.log.durable()));
        if !self.follows(Rule::WaitingBytesAreExact) {
            waiting += 64 * self.log.last().index.0;
        }
        waiting > 0 && waiting + bytes as u64 > self.config.limits.uncommitted_bytes_max
    }

    /// Sends missing entries to all followers.
    pub(super) fn replicate(&mut self) {
        for peer in self.peers() {
            self.maybe_replicate(peer);
        }
    }

    pub(super) fn maybe_heartbeat(&mut self) {
        let now = self.now;
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        if now < leader.heartbeat_due {
            return;
        }
        leader.heartbeat_due = now + self.config.heartbeat;
        leader.followers.values_mut().for_each(Progress::allow_retry);
        leader.reads.begin_round(now);
        self.broadcast();
    }

    /// Sends every follower its missing entries, or an empty message. Both are a heartbeat and start a read round.
    pub(super) fn broadcast(&mut self) {
        for peer in self.peers() {
            if !self.maybe_replicate(peer) {
                self.send_append(peer, 0);
            }
        }
    }

    /// Sends `peer` its missing entries, as far as the limits allow. Returns whether anything was sent.
    pub(super) fn maybe_replicate(&mut self, peer: NodeId) -> bool {
        let rules = self.config.rules;
        // A follower that needs this entry, or an earlier one, gets the snapshot.
        let mut covered = self.log.base().index;
        if !rules.has(Rule::SnapshotsCoverTheirEnd) {
            covered = covered.previous();
        }
        let mut any = false;
        while let State::Leader(leader) = &mut self.state {
            let Some(follower) = leader.followers.get_mut(&peer) else {
                break;
            };
            match follower.sendable(&self.config.limits) {
                Sendable::Nothing => break,
                Sendable::Chunk(snapshot, offset) => self.send_chunk(peer, snapshot, offset),
                Sendable::Entries
                    if self.log.last() == self.log.base() && !rules.has(Rule::EmptyLogsNeedSnapshots) =>
                {
                    break;
                }
                Sendable::Entries if follower.next <= covered => {
                    let snapshot = self.snapshot.clone().expect("the log is compacted only after a snapshot");
                    follower.become_snapshot(snapshot);
                    continue;
                }
                Sendable::Entries if follower.next > self.log.last().index => break,
                Sendable::Entries => self.send_append(peer, self.config.limits.message_bytes_max),
            }
            any = true;
        }
        any
    }

    /// Sends one AppendEntries with at most `bytes` of entries; with 0, none.
    fn send_append(&mut self, peer: NodeId, bytes: usize) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(follower) = leader.followers.get_mut(&peer) else {
            return;
        };
        let known = |index: Index| Some(EntryId { term: self.log.term_at(index)?, index });
        let rules = self.config.rules;
        let is_removed = follower.next <= self.log.base().index;
        let previous = match follower.snapshot() {
            _ if is_removed
                && !(rules.has(Rule::RemovedEntriesDoNotMatch)
                    && rules.has(Rule::SnapshotsCoverTheirEnd)) =>
            {
                EntryId { term: Term(0), index: follower.next.previous() }
            }
            // The follower accepts this as soon as the snapshot is installed.
            Some(snapshot) => snapshot.last,
            // A follower that needs entries before the base will get a snapshot. Until then, any entry will do for a
            // heartbeat.
            None => known(follower.next.previous()).unwrap_or(self.log.base()),
        };
        let mut entries = match bytes {
            0 => Vec::new(),
            _ if is_removed => shifted(&self.log, bytes),
            _ => self.log.slice(follower.next, bytes),
        };
        if !rules.has(Rule::MessagesHaveNoGaps)
            && entries.len() > 2
            && entries.last().is_some_and(|last| last.id != self.log.last())
        {
            entries.remove(entries.len() / 2);
        }
        // Otherwise it would be sent again and again.
        assert!(bytes == 0 || !entries.is_empty(), "{peer} needs entries that the log does not have");
        if let Some(last) = entries.last() {
            follower.sent(last.id.index, entries.iter().map(Entry::size).sum());
        }
        let body = Body::AppendEntries { previous, entries, commit: self.commit, round: leader.reads.round };
        match rules.has(Rule::HeartbeatsSkipTheDisk) {
            true => self.send(peer, body),
            false => self.send_after_sync(peer, body),
        }
    }

    /// The follower's side (paper, Figure 2, "AppendEntries RPC").
    pub(super) fn handle_append_entries(
        &mut self,
        from: NodeId,
        previous: EntryId,
        entries: Vec<Entry>,
        commit: Index,
        round: u64,
    ) {
        self.heard_leader(from);
        // Entries before the base are committed, so they match.
        let (previous, entries) = self.skip_compacted(previous, entries);
        let is_known = self.log.contains(previous) || self.mistakes(previous);
        if !is_known || self.unsynced.has_snapshot() {
            let hint = self.log.last_at_most(previous.index, previous.term);
            let result = AppendResult::Rejected { previous: previous.index, hint };
            let reply = Body::AppendEntriesReply { round, result };
            // If a rejection waits, no entry can be written again before its first write has ended.
            return match self.follows(Rule::EachWriteCountsForItself) {
                true => self.send_after_sync(from, reply),
                false => self.send(from, reply),
            };
        }
        let is_heartbeat = entries.is_empty();
        let matched = Index(previous.index.0 + entries.len() as u64);
        self.store(entries);
        // Entries after `matched` may still differ from the leader's.
        let safe =
            if self.follows(Rule::FollowersCommitWhatMatches) { matched } else { self.log.last().index };
        self.commit_to(commit.min(safe));
        if is_heartbeat && !self.ready.hard_state_changed && !self.unsynced.has_hard_state() {
            // A heartbeat does not wait for the disk. Otherwise a slow disk would make a healthy follower look dead.
            let result = AppendResult::Accepted { matched: matched.min(self.log.durable()) };
            self.send(from, Body::AppendEntriesReply { round, result });
        } else {
            let result = AppendResult::Accepted { matched };
            self.send_after_sync(from, Body::AppendEntriesReply { round, result });
        }
        self.resend_forwarded_reads();
    }

    /// Handles a sign of life of this term's leader.
    pub(super) fn heard_leader(&mut self, from: NodeId) {
        assert!(
            !matches!(self.state, State::Leader(_)),
            "{from} and this node both lead term {}",
            self.term()
        );
        if !matches!(self.state, State::Follower) || self.leader != Some(from) {
            self.become_follower(self.term(), Some(from));
        }
        self.leader_heard = self.now;
        if self.config.lease_drift.is_some() {
            self.no_votes_until = self.now + self.config.election_timeout.0;
        }
        self.reset_election_timer();
    }

    fn skip_compacted(&self, previous: EntryId, mut entries: Vec<Entry>) -> (EntryId, Vec<Entry>) {
        let base = self.log.base();
        if previous.index >= base.index {
            return (previous, entries);
        }
        let covered = (base.index.0 - previous.index.0) as usize;
        if entries.len() < covered {
            // All entries are before the base, so they match and none is new.
            return (base, Vec::new());
        }
        let rest = entries.split_off(covered);
        (base, rest)
    }

    fn store(&mut self, entries: Vec<Entry>) {
        self.maybe_cut_from_the_end(&entries);
        // Not its index: another configuration may replace it at the same one.
        let before = Arc::clone(self.configuration());
        if let Some(cut) = self.log.merge(entries, self.config.rules) {
            assert!(cut > self.commit, "the leader replaces committed entry {cut}");
            if self.follows(Rule::ReplacedEntriesAreNotDurable) {
                self.unsynced.cut(cut);
            }
        }
        if !Arc::ptr_eq(self.configuration(), &before) {
            self.configuration_changed();
        }
    }

    /// The leader's side of a reply.
    pub(super) fn handle_append_reply(&mut self, from: NodeId, round: u64, result: AppendResult) {
        let base = self.log.base().index;
        let Some(follower) = self.record_reply(from, round) else {
            return;
        };
        match result {
            AppendResult::Accepted { matched } => {
                follower.accepted(matched, base);
                assert!(
                    matched <= self.log.last().index,
                    "{from} acknowledged entries that the leader does not have"
                );
                self.maybe_commit();
            }
            AppendResult::Rejected { previous, hint } => {
                let common = self.log.last_at_most(hint.index, hint.term).index;
                // Before the base, the common entry is not known. Then `hint` decides, and the follower will get a
                // snapshot.
                let common = if hint.index < self.log.base().index { hint.index } else { common };
                if let State::Leader(leader) = &mut self.state
                    && let Some(follower) = leader.followers.get_mut(&from)
                {
                    follower.maybe_rejected(previous, common);
                    if !self.config.rules.has(Rule::RejectionsProveNoMatch) {
                        follower.matched = follower.matched.max(hint.index);
                        follower.next = follower.next.max(hint.index.next());
                        self.maybe_commit();
                    }
                }
            }
        }
        self.after_reply(from);
    }

    /// Notes that a follower has replied.
    pub(super) fn record_reply(&mut self, from: NodeId, round: u64) -> Option<&mut Progress> {
        let State::Leader(leader) = &mut self.state else {
            return None;
        };
        let follower = leader.followers.get_mut(&from)?;
        follower.last_reply = self.now;
        follower.round = follower.round.max(round);
        Some(follower)
    }

    pub(super) fn after_reply(&mut self, from: NodeId) {
        self.maybe_replicate(from);
        self.confirm_reads();
        self.maybe_send_timeout_now();
        self.maybe_promote();
    }

    /// Commits the entries that a quorum has stored, if the last of them is of the leader's own term. An entry of an
    /// earlier term may be replaced even if a majority stores it (paper, 5.4.2 and Figure 8). The leader's copy counts
    /// when it is synced.
    pub(super) fn maybe_commit(&mut self) {
        let State::Leader(leader) = &self.state else {
            return;
        };
        let stored = |node| self.match_index(leader, node);
        let Some(index) = self.miscounted(stored).or_else(|| self.electorate().reached_by(stored)) else {
            return;
        };
        let is_own = |index| self.log.term_at(index) == Some(self.term());
        let is_safe = is_own(index) || !self.follows(Rule::OldEntriesNeedANewOne);
        if is_safe && (self.follows(Rule::CommitCoversEarlierTerms) || is_own(self.commit.next())) {
            self.commit_to(index);
            self.confirm_reads();
            self.configuration_committed();
        }
    }

    fn match_index(&self, leader: &Leader, node: NodeId) -> Index {
        match node == self.config.id {
            true if self.follows(Rule::LeadersSyncTheirCopy) => self.log.durable(),
            true => self.log.last().index,
            false => leader.followers.get(&node).map_or(Index(0), |follower| follower.matched),
        }
    }

    pub(super) fn commit_to(&mut self, index: Index) {
        if index <= self.commit {
            return;
        }
        let entries = self.log.range(self.commit.next(), index);
        self.commit = index;
        self.ready.outputs.push(Output::Commit(entries));
        self.release_forwarded_reads();
    }
}
