//! Log compaction, and InstallSnapshot on both sides (paper, 7).
//!
//! The core only knows the description of a snapshot. The driver keeps the content: it fills in the chunks that are
//! sent, and writes those that arrive.

use bytes::Bytes;
use rafture_decision::decision;

use super::message::Body;
use super::types::{EntryId, Index, NodeId, Snapshot};
use super::{Chunk, Output, Raft, State};

impl Raft {
    /// The driver has saved a snapshot of its state machine.
    pub(super) fn compact(&mut self, snapshot: Snapshot) {
        assert!(snapshot.last.index <= self.commit, "a snapshot of entries that are not committed");
        let is_newer = |known: &Snapshot| snapshot.last.index > known.last.index;
        if self.snapshot.as_ref().is_none_or(is_newer) {
            let index = self.oldest_transfer().unwrap_or(snapshot.last.index);
            self.log.compact(index, self.config.limits.keep_bytes);
            self.snapshot = Some(snapshot);
        }
    }

    /// The end of the oldest snapshot that a follower is receiving. The entries after it must stay, as in etcd. Otherwise a follower
    /// that is slower than compaction needs one snapshot after the other. Followers that are silent or too far behind do not count.
    fn oldest_transfer(&self) -> Option<Index> {
        let (timeout, bytes_max) = (self.config.election_timeout.1, self.config.limits.catch_up_bytes_max);
        let active = self.followers()?.values().filter(|follower| self.now < follower.last_reply + timeout);
        let ends = active.filter_map(|follower| Some(follower.snapshot()?.last.index));
        ends.filter(|&end| end >= self.log.base().index && self.log.bytes_after(end) <= bytes_max).min()
    }

    pub(super) fn send_chunk(&mut self, peer: NodeId, snapshot: Snapshot, offset: u64) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(follower) = leader.followers.get_mut(&peer) else {
            return;
        };
        follower.sent_chunk();
        let round = leader.reads.round;
        self.send(peer, Body::InstallSnapshot { snapshot, offset, data: Bytes::new(), round });
    }

    /// The follower's side (paper, Figure 13, "InstallSnapshot RPC").
    pub(super) fn handle_install_snapshot(
        &mut self,
        from: NodeId,
        snapshot: Snapshot,
        offset: u64,
        data: Bytes,
        round: u64,
    ) {
        self.heard_leader(from);
        let last = snapshot.last;
        if self.has_snapshot(last) {
            self.commit_to(last.index);
            let body = Body::InstallSnapshotReply { last, received: snapshot.size, installed: true, round };
            return self.send_after_sync(from, body);
        }
        let size = snapshot.size;
        let received = self.take_chunk(snapshot, offset, data);
        // The reply waits for the disk. After the last chunk is synced, the snapshot is installed.
        let installed = received == size;
        self.send_after_sync(from, Body::InstallSnapshotReply { last, received, installed, round });
    }

    /// A snapshot never replaces a log that contains it. Its entries are committed (paper, Figure 13, step 6).
    #[decision]
    fn has_snapshot(&self, last: EntryId) -> bool {
        last.index <= self.commit || self.log.contains(last)
    }

    /// Accepts a chunk if it is the next one. Returns how many bytes of the snapshot are here.
    fn take_chunk(&mut self, snapshot: Snapshot, offset: u64, data: Bytes) -> u64 {
        if self.unsynced.has_snapshot() {
            // A snapshot is being installed. The log must not change until that is done.
            let (current, received) = self.receiving.as_ref().expect("its last chunk was received");
            return if current.last == snapshot.last { *received } else { 0 };
        }
        if self.begins_snapshot(&snapshot, offset) {
            self.receiving = Some((snapshot.clone(), offset));
            self.receiving_since = self.term();
        }
        let Some((_, received)) = self.receiving.as_mut().filter(|(current, _)| *current == snapshot) else {
            return 0;
        };
        let fits = offset == *received && *received + data.len() as u64 <= snapshot.size;
        if fits && !data.is_empty() {
            *received += data.len() as u64;
            self.ready.chunk = Some(Chunk { snapshot, offset, data });
        }
        *received
    }

    /// Only a first chunk begins a snapshot (paper, Figure 13, step 2). A late one must not interrupt a newer snapshot: a leader never
    /// goes back to an older one, only the next leader may.
    #[decision]
    fn begins_snapshot(&self, snapshot: &Snapshot, offset: u64) -> bool {
        let is_known_or_late = |(current, _): &(Snapshot, u64)| {
            current == snapshot || self.receiving_since == self.term() && snapshot.last < current.last
        };
        offset == 0 && !self.receiving.as_ref().is_some_and(is_known_or_late)
    }

    /// A snapshot replaces the log and moves the commit index forward. Term and vote stay (paper, Figure 13, step 7).
    #[decision]
    fn replace_log(&mut self, snapshot: &Snapshot) {
        let (commit, last) = (self.commit, snapshot.last.index);
        assert!(last > commit, "{commit} was committed while a snapshot at {last} was installed");
        self.log.reset(snapshot);
        self.commit = last;
    }

    /// A received snapshot is installed on disk. It replaces the log and the state machine.
    pub(super) fn installed(&mut self, snapshot: Snapshot) {
        self.receiving = None;
        self.replace_log(&snapshot);
        self.snapshot = Some(snapshot.clone());
        self.configuration_changed();
        self.ready.outputs.push(Output::Restore(snapshot));
        self.release_forwarded_reads();
        // The node may have begun an election meanwhile, and the snapshot may say that it is not a voter.
        if matches!(self.state, State::PreCandidate(_) | State::Candidate(_)) && !self.may_campaign() {
            self.become_follower(self.term(), None);
        }
    }

    /// The leader's side of a reply.
    pub(super) fn handle_install_reply(
        &mut self,
        from: NodeId,
        last: EntryId,
        received: u64,
        installed: bool,
        round: u64,
    ) {
        if installed {
            self.record_match(from, last.index);
        }
        let latest = self.snapshot.clone();
        let Some(follower) = self.record_reply(from, round) else {
            return;
        };
        if !installed {
            follower.received(last, received);
        }
        // With a newer snapshot, the follower needs fewer entries afterwards. But a transfer that has started is
        // completed first.
        if let (Some(current), Some(latest)) = (follower.snapshot(), latest)
            && received == 0
            && last == current.last
            && current.last.index < latest.last.index
        {
            follower.become_snapshot(latest);
        }
        self.after_reply(from);
    }
}
