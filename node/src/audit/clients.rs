//! Open requests of clients.

use std::collections::{BTreeMap, BTreeSet};

use super::replication::Followers;
use super::{Before, Cause, Check, Entries, Kind, Received, Settings, ensure, has_committed, limit};
use crate::raft::{Body, Index, Message, NodeId, Raft, RequestId, Role, Time};

#[derive(Debug, Default)]
pub(super) struct Clients {
    /// Writes that are not in the log yet, and reads that the core has not allowed yet.
    pub(super) unconfirmed: BTreeSet<RequestId>,
    /// Writes that are in the log and have no answer.
    pub(super) writes: BTreeMap<RequestId, Index>,
    /// The open reads of its own clients.
    pub(super) reads: BTreeMap<RequestId, Read>,
    /// The reads of other nodes, as they arrived first.
    pub(super) forwarded: BTreeMap<(NodeId, u128), Read>,
    /// The reads that belong to each open request to the leader.
    requests: BTreeMap<u128, Vec<RequestId>>,
    /// One of the reads that wait at the leader. They all wait for the same replies.
    sample: Option<Sample>,
}

#[derive(Debug, Clone, Copy)]
struct Sample {
    reader: Reader,
    /// When it arrived, and later when a majority had replied for the first time.
    since: Time,
    is_confirmed: bool,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Reader {
    Client(RequestId),
    Follower(NodeId, u128),
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Read {
    pub(super) arrived: Time,
    /// The commit index at that time.
    pub(super) commit: Index,
    /// When the node last asked its leader about it.
    asked: Option<Time>,
    /// The lowest read index in the replies.
    index: Option<Index>,
    /// The read index in the first reply of the current leader.
    due: Option<Index>,
}

impl Read {
    fn new(raft: &Raft, now: Time) -> Read {
        Read { arrived: now, commit: raft.commit(), asked: None, index: None, due: None }
    }

    /// A follower asks the leader for a read index, and waits until it has applied that entry (dissertation, 6.4).
    pub(super) fn check_at_follower(&self, raft: &Raft) -> Check {
        let (me, commit) = (raft.id(), raft.commit());
        let index = self.index.ok_or_else(|| format!("{me} answers a read without asking a leader"))?;
        ensure(index <= commit, || {
            format!("{me} answers a read at entry {commit}, but its read index is {index}")
        })
    }
}

impl Clients {
    pub(super) fn asked(&mut self, requests: &[RequestId], raft: &Raft, now: Time) {
        self.reads.extend(requests.iter().map(|&request| (request, Read::new(raft, now))));
        limit(&mut self.reads);
        requests.first().into_iter().for_each(|&request| self.watch(Reader::Client(request), raft, now));
    }

    fn watch(&mut self, reader: Reader, raft: &Raft, since: Time) {
        if raft.status().role == Role::Leader {
            self.sample.get_or_insert(Sample { reader, since, is_confirmed: false });
        }
    }

    /// Notes the reply to a follower that has asked for a read index.
    pub(super) fn answers(&mut self, follower: NodeId, read_id: u128) {
        self.sample.take_if(|sample| sample.reader == Reader::Follower(follower, read_id));
    }

    /// A leader answers a read when a majority has replied. It may first wait for the replies to earlier reads, so a majority must
    /// have replied twice.
    pub(super) fn check_leader(
        &mut self,
        before: &Before,
        raft: &Raft,
        followers: &Followers,
        settings: &Settings,
    ) -> Check {
        let is_answered =
            |reader| matches!(reader, Reader::Client(request) if !self.reads.contains_key(&request));
        let has_changed = *raft.configuration() != before.configuration || !before.led(raft.status().term);
        self.sample.take_if(|sample| has_changed || is_answered(sample.reader));
        let Some(sample) = &mut self.sample else { return Ok(()) };
        if !has_committed(raft) || !followers.is_confirmed(sample.since + settings.heartbeat, raft) {
            return Ok(());
        }
        sample.since = before.now;
        ensure(!std::mem::replace(&mut sample.is_confirmed, true), || {
            format!(
                "{} does not answer a read, although a majority has confirmed that it still leads",
                raft.id()
            )
        })
    }

    /// Notes a request to the leader. If it is a repeated one, its reply may be too old for the reads that arrived in between.
    pub(super) fn asks_leader(&mut self, read_id: u128, now: Time) {
        let new = self.reads.iter().filter(|(_, read)| read.asked.is_none()).map(|(id, _)| *id);
        for &mut request in self.requests.entry(read_id).or_insert_with(|| new.collect()) {
            self.reads.entry(request).and_modify(|read| read.asked = Some(now));
        }
        self.requests.retain(|_, reads| reads.iter().any(|read| self.reads.contains_key(read)));
    }

    /// A follower that is in contact with its leader repeats a request that has no reply (paper, 5.1).
    pub(super) fn check_repeats(&self, before: &Before, raft: &Raft, settings: &Settings) -> Check {
        let Cause::Message(Received { from, term, kind: Kind::Entries(Entries { is_known: true, .. }) }) =
            before.cause
        else {
            return Ok(());
        };
        let is_old = term != raft.status().term;
        let mut asked = self.reads.values().filter(|read| read.index.is_none()).filter_map(|read| read.asked);
        ensure(is_old || asked.all(|asked| before.now <= asked + settings.election_timeout.0), || {
            format!("{} gets no read index from {from}, but does not ask again", raft.id())
        })
    }

    /// A follower answers a read as soon as it has committed the read index. It refuses the read if it loses its leader.
    pub(super) fn check_waiting(&self, raft: &Raft) -> Check {
        ensure(raft.status().leader.is_some() || self.reads.is_empty(), || {
            format!("{} knows no leader, but clients still wait for their reads", raft.id())
        })?;
        let overdue = self.reads.values().filter_map(|read| read.due).find(|&due| due <= raft.commit());
        overdue.map_or(Ok(()), |due| {
            Err(format!(
                "{} has committed entry {due}, but does not answer a read that waits for it",
                raft.id()
            ))
        })
    }

    /// Whether a read waits, although no leader was asked for it.
    pub(super) fn has_own_reads(&self) -> bool {
        self.reads.values().any(|read| read.asked.is_none())
    }

    pub(super) fn before_receipt(&mut self, raft: &Raft, message: &Message, now: Time) {
        match message.body {
            // It may come several times, and each answer may belong to any of them.
            Body::ReadIndex { read_id } => {
                self.forwarded.entry((message.from, read_id)).or_insert(Read::new(raft, now));
                limit(&mut self.forwarded);
                self.watch(Reader::Follower(message.from, read_id), raft, now);
            }
            Body::ReadIndexReply { read_id, index: Some(index) } => {
                for request in self.requests.get(&read_id).into_iter().flatten() {
                    if let Some(read) = self.reads.get_mut(request) {
                        read.index = Some(read.index.map_or(index, |known| known.min(index)));
                        read.due = read.due.or((message.term == raft.status().term).then_some(index));
                    }
                }
            }
            _ => {}
        }
    }
}
