//! When the reads and writes of clients may be answered, and when they must be (dissertation, 6.2 and 6.4).

use std::collections::{BTreeMap, BTreeSet};

use super::leader::Followers;
use super::limit;
use super::step::{Entries, Kind, Received, Step, has_entry};
use crate::raft::{Body, EntryId, Index, Message, NodeId, Output, Raft, RequestId, Role, Time};
use crate::replica::State;
use crate::resp::Reply;
use crate::testing::findings::Findings;

#[derive(Debug, Default)]
pub(super) struct Clients {
    /// Writes that are not in the log yet, and reads that the core has not allowed yet.
    unconfirmed: BTreeSet<RequestId>,
    /// Writes that are in the log and have no answer.
    writes: BTreeMap<RequestId, Index>,
    /// The open reads of its own clients.
    reads: BTreeMap<RequestId, Read>,
    /// The reads of other nodes, as they arrived first.
    forwarded: BTreeMap<(NodeId, u128), Read>,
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
    arrived: Time,
    /// The commit index at that time.
    commit: Index,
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
}

impl Clients {
    pub(super) fn submitted(&mut self, request: RequestId) {
        self.unconfirmed.insert(request);
    }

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

    /// Checks an output that accepts or answers a request.
    pub(super) fn check_output(&mut self, output: &Output, step: &Step<'_>, followers: &Followers) {
        match *output {
            Output::Proposed(request, id) => {
                self.unconfirmed.remove(&request);
                self.writes.insert(request, id.index);
            }
            Output::ReadReady(request, _) => {
                self.unconfirmed.remove(&request);
                let Some(read) = self.reads.remove(&request) else { return };
                // A leader that has removed itself steps down in the step in which it commits that.
                if step.leads() || step.led() {
                    return followers.check_read(read.arrived, step);
                }
                let commit = step.raft.commit();
                step.check("follower-read", read.index.is_some_and(|index| index <= commit), || {
                    match read.index {
                        Some(index) => {
                            format!("answers a read at entry {commit}, but its read index is {index}")
                        }
                        None => "answers a read without asking a leader".into(),
                    }
                });
            }
            Output::Refused(request, _) => drop(self.reads.remove(&request)),
            Output::Send(Message { body: Body::ReadIndex { read_id }, .. }) => {
                self.asks_leader(read_id, step.now);
            }
            Output::Send(Message { to, term, body: Body::ReadIndexReply { read_id, index }, .. }) => {
                self.sample.take_if(|sample| sample.reader == Reader::Follower(to, read_id));
                let Some((index, read)) = index.zip(self.forwarded.get(&(to, read_id))) else { return };
                followers.check_read(read.arrived, step);
                step.check(
                    "read-index",
                    index >= read.commit && has_entry(step.raft, EntryId { term, index }),
                    || {
                        format!(
                            "gives {to} the read index {index}, although later entries may be acknowledged"
                        )
                    },
                );
            }
            _ => {}
        }
    }

    /// A reply has a certain result only for a write that is committed, or for a read that the core has allowed.
    pub(super) fn check_answer(
        &mut self,
        request: RequestId,
        reply: &Reply,
        raft: &Raft,
        is_full: bool,
        found: &Findings,
    ) {
        let is_uncommitted = self.writes.remove(&request).is_some_and(|index| index > raft.commit());
        let is_unconfirmed = self.unconfirmed.remove(&request);
        if let Reply::Error(text) = reply {
            found.check(
                "unknown-outcome",
                !is_uncommitted || text.starts_with("UNKNOWN"),
                || "refuses a write that may still be committed",
            );
            return found.check(
                "refusal-disk-full",
                is_full || !text.starts_with("FULL"),
                || "refuses a write because its disk is full, but the disk has room again",
            );
        }
        found.check("answer-after-commit", !is_uncommitted, || "acknowledges a write before it is committed");
        found.check(
            "answer-by-core",
            !is_unconfirmed,
            || "answers a client from its own state, without asking other nodes",
        );
    }

    /// After all effects of a step, no client waits in vain or is sent to a wrong node. The node has heard that `told` leads its term.
    pub(super) fn check_hints(&self, state: &State<'_>, told: Option<NodeId>, found: &Findings) {
        let status = state.raft.status();
        found.check(
            "writes-end-with-leadership",
            status.role == Role::Leader || self.writes.is_empty(),
            || "no longer leads, but clients still wait for the result of their writes",
        );
        if let (Role::Follower, Some(leader), Some(told)) = (status.role, state.leader, told) {
            found.check("leader-hint", leader == told, || {
                format!("sends clients to {leader}, although {told} leads term {}", status.term)
            });
        }
    }

    /// A leader answers a read when a majority has replied. It may first wait for the replies to earlier reads, so a majority must
    /// have replied twice.
    pub(super) fn check_leader(&mut self, step: &Step<'_>, followers: &Followers) {
        let is_answered =
            |reader| matches!(reader, Reader::Client(request) if !self.reads.contains_key(&request));
        self.sample.take_if(|sample| step.has_new_members() || !step.led() || is_answered(sample.reader));
        let Some(sample) = &mut self.sample else { return };
        if !step.has_committed() || !followers.is_confirmed(sample.since + step.settings.heartbeat, step.raft)
        {
            return;
        }
        sample.since = step.now;
        step.check(
            "read-due",
            !std::mem::replace(&mut sample.is_confirmed, true),
            || "does not answer a read, although a majority has confirmed that it still leads",
        );
    }

    /// Notes a request to the leader. If it is a repeated one, its reply may be too old for the reads that arrived in between.
    fn asks_leader(&mut self, read_id: u128, now: Time) {
        let new = self.reads.iter().filter(|(_, read)| read.asked.is_none()).map(|(id, _)| *id);
        for &mut request in self.requests.entry(read_id).or_insert_with(|| new.collect()) {
            self.reads.entry(request).and_modify(|read| read.asked = Some(now));
        }
        self.requests.retain(|_, reads| reads.iter().any(|read| self.reads.contains_key(read)));
    }

    /// A follower answers a read as soon as it has committed the read index. It refuses the read if it loses its leader.
    pub(super) fn check_follower(&self, step: &Step<'_>, is_installing: bool) {
        for read in self.reads.values() {
            step.check(
                "reads-end-with-leadership",
                read.asked.is_some() || step.before.status.role != Role::Leader,
                || "no longer leads, but clients still wait for their reads",
            );
            if is_installing {
                continue;
            }
            step.check(
                "reads-end-without-leader",
                step.status.leader.is_some(),
                || "knows no leader, but clients still wait for their reads",
            );
            let commit = step.raft.commit();
            step.check("follower-read-due", read.due.is_none_or(|due| due > commit), || {
                format!("has committed entry {commit}, but does not answer a read that waits for it")
            });
            // A follower that is in contact with its leader repeats a request that has no reply (paper, 5.1).
            if let Some(&Received { from, term, kind: Kind::Entries(Entries { is_known: true, .. }) }) =
                step.received()
                && let (Some(asked), None) = (read.asked, read.index)
            {
                step.check(
                    "repeat-read",
                    term != step.status.term || step.now <= asked + step.settings.shortest,
                    || format!("gets no read index from {from}, but does not ask again"),
                );
            }
        }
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
