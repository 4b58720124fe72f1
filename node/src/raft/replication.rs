//! AppendEntries on both sides, and the commit index (paper, 5.3 and 5.4.2).

use std::sync::Arc;

use bytes::Bytes;
use rafture_decision::decision;

use super::message::{AppendResult, Body};
use super::progress::{Progress, Sendable};
use super::types::{Entry, EntryId, Index, NodeId, Payload};
use super::{Leader, Output, Raft, Refusal, RequestId, State};

impl Raft {
    pub(super) fn propose(&mut self, proposals: Vec<(RequestId, Bytes)>) {
        let requests = proposals.iter().map(|(request, _)| *request);
        if !self.accepts_requests() {
            return self.refuse_all(requests, Refusal::NotLeader);
        }
        if self.stops_writes() {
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
        let waiting = self.waiting_bytes();
        waiting > 0 && waiting + bytes as u64 > self.config.limits.uncommitted_bytes_max
    }

    /// Bytes of the entries that are not committed, or not synced by the leader.
    #[decision]
    fn waiting_bytes(&self) -> u64 {
        self.log.bytes_after(self.commit.min(self.log.durable()))
    }

    /// Sends missing entries to all followers.
    pub(super) fn replicate(&mut self) {
        for &peer in &*self.peers() {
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
        for &peer in &*self.peers() {
            if !self.maybe_replicate(peer) {
                self.send_append(peer, 0);
            }
        }
    }

    /// Sends `peer` its missing entries, as far as the limits allow. Returns whether anything was sent.
    pub(super) fn maybe_replicate(&mut self, peer: NodeId) -> bool {
        let mut any = false;
        while let Some(follower) = self.followers().and_then(|followers| followers.get(&peer)) {
            match self.sendable(follower) {
                Sendable::Nothing => break,
                Sendable::Chunk(snapshot, offset) => self.send_chunk(peer, snapshot, offset),
                Sendable::Entries if self.needs_snapshot(follower) => {
                    let snapshot = self.snapshot.clone().expect("the log is compacted only after a snapshot");
                    self.follower_mut(peer).expect("it was just there").become_snapshot(snapshot);
                    continue;
                }
                Sendable::Entries if follower.next > self.log.last().index => break,
                Sendable::Entries => self.send_append(peer, self.config.limits.message_bytes_max),
            }
            any = true;
        }
        any
    }

    /// Flow control: only the messages that are in flight to a follower limit what it gets next.
    #[decision]
    fn sendable(&self, follower: &Progress) -> Sendable {
        follower.sendable(&self.config.limits)
    }

    /// A follower gets the snapshot if the leader has removed the next entry that it needs (paper, 7).
    #[decision]
    fn needs_snapshot(&self, follower: &Progress) -> bool {
        follower.next <= self.log.base().index
    }

    /// Sends one AppendEntries with at most `bytes` of entries; with 0, none.
    fn send_append(&mut self, peer: NodeId, bytes: usize) {
        let State::Leader(leader) = &self.state else {
            return;
        };
        let Some(follower) = leader.followers.get(&peer) else {
            return;
        };
        let (previous, round) = (self.previous_entry(follower), leader.reads.round);
        let entries = if bytes == 0 { Vec::new() } else { self.next_entries(follower, bytes) };
        // Otherwise it would be sent again and again.
        assert!(bytes == 0 || !entries.is_empty(), "{peer} needs entries that the log does not have");
        if let Some(last) = entries.last()
            && let Some(follower) = self.follower_mut(peer)
        {
            follower.sent(last.id.index, entries.iter().map(Entry::size).sum());
        }
        self.send_entries(peer, Body::AppendEntries { previous, entries, commit: self.commit, round });
    }

    /// The entry that a follower must have to accept the next message (paper, Figure 2, `prevLogIndex` and `prevLogTerm`).
    #[decision]
    fn previous_entry(&self, follower: &Progress) -> EntryId {
        let index = follower.next.previous();
        match follower.snapshot() {
            // The follower accepts this as soon as the snapshot is installed.
            Some(snapshot) => snapshot.last,
            // A follower that needs entries before the base will get a snapshot. Until then, any entry will do for a
            // heartbeat.
            None => self.log.term_at(index).map_or(self.log.base(), |term| EntryId { term, index }),
        }
    }

    /// A message has the entries from `next` on, without a gap (paper, Figure 2, "Leaders").
    #[decision]
    fn next_entries(&self, follower: &Progress, bytes: usize) -> Vec<Entry> {
        self.log.slice(follower.next, bytes)
    }

    /// Entries and heartbeats do not wait for the leader's disk (dissertation, 10.2.1).
    #[decision]
    fn send_entries(&mut self, to: NodeId, body: Body) {
        self.send(to, body);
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
        if !self.matches_leader(previous) || self.unsynced.has_snapshot() {
            let hint = self.log.last_at_most(previous.index, previous.term);
            let result = AppendResult::Rejected { previous: previous.index, hint };
            return self.reject(from, Body::AppendEntriesReply { round, result });
        }
        let is_heartbeat = entries.is_empty();
        let matched = Index(previous.index.0 + entries.len() as u64);
        self.store(entries);
        self.follow_commit(commit, matched);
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

    /// A follower accepts entries only after one that it has (paper, Figure 2, "AppendEntries RPC", step 2).
    #[decision]
    fn matches_leader(&self, previous: EntryId) -> bool {
        self.log.contains(previous)
    }

    /// A rejection waits for the disk. Then no entry can be written again before its first write has ended.
    #[decision]
    fn reject(&mut self, to: NodeId, reply: Body) {
        self.send_after_sync(to, reply);
    }

    /// A follower commits what its leader has committed. But its entries after `matched` may still differ from the leader's
    /// (step 5).
    #[decision]
    fn follow_commit(&mut self, commit: Index, matched: Index) {
        self.commit_to(commit.min(matched));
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

    /// Stores the entries that are new. The first conflicting entry is removed with all that follow it (steps 3 and 4).
    #[decision]
    fn store(&mut self, entries: Vec<Entry>) {
        // Not its index: another configuration may replace it at the same one.
        let before = Arc::clone(self.configuration());
        let mut entries = entries;
        entries.drain(..entries.iter().take_while(|entry| self.keeps_entry(entry.id)).count());
        if let Some(cut) = self.log.replace(entries) {
            assert!(cut > self.commit, "the leader replaces committed entry {cut}");
            self.forget_writes(cut);
        }
        if !Arc::ptr_eq(self.configuration(), &before) {
            self.configuration_changed();
        }
    }

    /// An entry stays if the leader has the same one, because the message may be old (step 3).
    #[decision]
    fn keeps_entry(&self, id: EntryId) -> bool {
        self.log.contains(id)
    }

    /// The entries from `cut` on were replaced. A write of the old ones that ends later does not make the new ones durable.
    #[decision]
    fn forget_writes(&mut self, cut: Index) {
        self.unsynced.cut(cut);
    }

    /// The leader's side of a reply.
    pub(super) fn handle_append_reply(&mut self, from: NodeId, round: u64, result: AppendResult) {
        if self.record_reply(from, round).is_none() {
            return;
        }
        match result {
            AppendResult::Accepted { matched } => {
                self.record_match(from, matched);
                assert!(
                    matched <= self.log.last().index,
                    "{from} acknowledged entries that the leader does not have"
                );
                self.maybe_commit();
            }
            AppendResult::Rejected { previous, hint } => drop(self.record_rejection(from, previous, hint)),
        }
        self.after_reply(from);
    }

    /// A success moves `matched` and `next` forward, and never back: replies may arrive late (paper, Figure 2, "Leaders").
    #[decision]
    pub(super) fn record_match(&mut self, from: NodeId, matched: Index) {
        let base = self.log.base().index;
        if let Some(follower) = self.follower_mut(from) {
            follower.accepted(matched, base);
        }
    }

    /// A rejection moves `next` back, and says nothing about what matches (paper, 5.3). Returns whether it was news.
    #[decision]
    fn record_rejection(&mut self, from: NodeId, previous: Index, hint: EntryId) -> bool {
        // Before the base, the common entry is not known. Then `hint` decides, and the follower will get a snapshot.
        let common = self.log.last_at_most(hint.index, hint.term).index.min(hint.index);
        self.follower_mut(from).is_some_and(|follower| follower.maybe_rejected(previous, common))
    }

    /// Notes that a follower has replied.
    pub(super) fn record_reply(&mut self, from: NodeId, round: u64) -> Option<&mut Progress> {
        let now = self.now;
        let follower = self.follower_mut(from)?;
        follower.last_reply = now;
        follower.round = follower.round.max(round);
        Some(follower)
    }

    pub(super) fn after_reply(&mut self, from: NodeId) {
        self.maybe_replicate(from);
        self.confirm_reads();
        self.maybe_send_timeout_now();
        self.maybe_promote();
    }

    /// The leader's commit rule (paper, Figure 2, the last rule for leaders).
    pub(crate) fn maybe_commit(&mut self) {
        if let State::Leader(leader) = &self.state
            && let Some(index) = self.stored_by_quorum(leader)
            && self.may_commit(index)
        {
            self.commit_to(index);
            self.confirm_reads();
            self.configuration_committed();
        }
    }

    /// The last entry that a majority of the voters has stored (paper, 5.3).
    #[decision]
    fn stored_by_quorum(&self, leader: &Leader) -> Option<Index> {
        self.electorate().reached_by(|node| self.match_index(leader, node))
    }

    /// How much of the leader's log a node has stored. The leader's own copy counts when it is synced (dissertation, 10.2.1).
    #[decision]
    pub(crate) fn match_index(&self, leader: &Leader, node: NodeId) -> Index {
        if node == self.config.id {
            return self.log.durable();
        }
        leader.followers.get(&node).map_or(Index(0), |follower| follower.matched)
    }

    /// A leader counts copies only for an entry of its own term, which commits all before it. An entry of an earlier term may be
    /// replaced even if a majority stores it (paper, 5.4.2 and Figure 8).
    #[decision]
    fn may_commit(&self, index: Index) -> bool {
        self.log.term_at(index) == Some(self.term())
    }

    pub(crate) fn commit_to(&mut self, index: Index) {
        if index <= self.commit {
            return;
        }
        let entries = self.log.range(self.commit.next(), index);
        self.commit = index;
        self.ready.outputs.push(Output::Commit(entries));
        self.release_forwarded_reads();
    }
}
