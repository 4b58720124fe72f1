//! Checks every step of the Raft core against the paper, from outside.
//!
//! The audit remembers what a node was asked and told: votes, entries, replies, and when. After each step it decides whether the step was
//! right. A wrong step is found at once, even if it does no harm this time.
//!
//! It shares the data types with the core, and reads the core's state. It makes every decision itself. It does not compare
//! nodes: the simulator and the checker of traces do that.
//!
//! - `elections`: terms, timers and votes.
//! - `replication`: entries, commits, heartbeats and the contact to a majority.
//! - `persistence`: what must be written and synced, and when.
//! - `members`: configurations and majorities.
//! - `clients`: when reads and writes may be answered.
//! - `requests`: membership changes, transfers, and the reasons for refusals.
//! - `sessions`: writes that clients repeat.

mod clients;
mod elections;
mod members;
mod persistence;
mod replication;
mod requests;
mod sessions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};

use crate::machine::Machine;
use crate::raft::{
    Body, Config, Configuration, EntryId, HardState, Index, Input, Message, NodeId, Output, Raft, Recovered,
    RequestId, Role, Snapshot, Status, Term, Time,
};
use crate::resp::Reply;
use crate::wire::{self, Hello};
use clients::Clients;
use elections::Elections;
use members::{Members, is_quorum};
use persistence::Persistence;
use replication::Followers;
use requests::Requests;
use sessions::Sessions;

/// The result of a check: an error is a sentence that says what the node did wrong.
type Check = Result<(), String>;

/// What a node was asked and told, as far as its next steps depend on it.
#[derive(Debug)]
pub(crate) struct Audit {
    settings: Settings,
    elections: Elections,
    followers: Followers,
    persistence: Persistence,
    members: Members,
    clients: Clients,
    requests: Requests,
    sessions: Sessions,
    /// Room for the encoding of a message.
    encoded: BytesMut,
    /// The leaders, also of earlier terms, that wait for a reply.
    unanswered: BTreeSet<NodeId>,
    /// The end of the latest snapshot of which a chunk has arrived.
    offered: Index,
    /// The bytes of its log when it ended its last attempt to save a snapshot; `None` during an attempt.
    log_bytes: Option<u64>,
}

/// The settings of the core that matter here.
#[derive(Debug)]
struct Settings {
    election_timeout: (Duration, Duration),
    heartbeat: Duration,
    pre_vote: bool,
    /// How long a lease lasts by this node's clock, if leaders use leases.
    lease: Option<Duration>,
    uncommitted_bytes_max: u64,
}

/// The state before a step, and what caused the step.
pub(crate) struct Before {
    now: Time,
    status: Status,
    commit: Index,
    /// The end of its log.
    last: EntryId,
    durable: Index,
    hard_state: HardState,
    deadline: Time,
    configuration: Arc<Configuration>,
    cause: Cause,
}

enum Cause {
    Tick,
    Message(Received),
    /// Writes of clients.
    Proposals,
    /// A snapshot up to this entry was saved.
    Saved(Index),
    Other,
}

/// A message that the node handles in this step.
struct Received {
    from: NodeId,
    term: Term,
    kind: Kind,
}

enum Kind {
    /// From a leader, with entries or without.
    Entries(Entries),
    /// From a leader, with a part of a snapshot that ends at `last`. The node may already have that entry.
    Snapshot {
        last: Index,
        is_known: bool,
        is_first_chunk: bool,
    },
    PreVote,
    PreVoteReply,
    /// Whether the leader asked for this election.
    RequestVote(bool),
    TimeoutNow,
    Other,
}

/// The entries of a message, reduced to what the checks need.
struct Entries {
    /// Whether the node has the entry before them.
    is_known: bool,
    /// The index of the last one, or of the entry before if there are none.
    end: Index,
    /// The last one, and its chained checksum.
    last: Option<(EntryId, u32)>,
    /// Whether the node had it already.
    was_stored: bool,
    /// The highest index that may be committed because of the message.
    commit: Index,
}

impl Before {
    fn led(&self, term: Term) -> bool {
        self.status.role == Role::Leader && self.status.term == term
    }

    /// Whether the members for which `agree` is true decide, before the step or after it: the step may have changed the members.
    fn is_quorum(&self, raft: &Raft, agree: impl Fn(NodeId) -> bool) -> bool {
        is_quorum(&self.configuration, &agree) || is_quorum(raft.configuration(), &agree)
    }
}

impl Audit {
    /// Begins with a node that has just started.
    pub(crate) fn new(config: &Config, recovered: &Recovered, now: Time) -> Audit {
        let lease =
            config.lease_drift.map(|drift| config.election_timeout.0.mul_f64((1.0 - drift) / (1.0 + drift)));
        Audit {
            settings: Settings {
                election_timeout: config.election_timeout,
                heartbeat: config.heartbeat,
                pre_vote: config.pre_vote,
                lease,
                uncommitted_bytes_max: config.limits.uncommitted_bytes_max,
            },
            elections: Elections::new(now),
            followers: Followers::default(),
            persistence: Persistence::new(recovered),
            members: Members::new(&config.configuration, recovered),
            clients: Clients::default(),
            requests: Requests::new(recovered),
            sessions: Sessions::default(),
            encoded: BytesMut::new(),
            unanswered: BTreeSet::new(),
            offered: Index(0),
            log_bytes: Some(0),
        }
    }

    /// Checks that a message which the node handles was sent to it.
    ///
    /// # Errors
    /// If it was sent to another node.
    pub(crate) fn handles(message: &Message, raft: &Raft) -> Check {
        let (me, Message { from, to, .. }) = (raft.id(), message);
        ensure(*to == me, || format!("{me} handles a message from {from} to {to}"))
    }

    /// Notes what a step is about to do.
    pub(crate) fn before(&mut self, raft: &Raft, input: &Input, now: Time) -> Before {
        self.requests.asked(input, raft, now);
        let cause = match input {
            Input::Tick => Cause::Tick,
            Input::Receive(message) => {
                self.elections.before_receipt(raft, message, now, &self.settings);
                self.followers.before_receipt(raft, message, now);
                self.clients.before_receipt(raft, message, now);
                let received = Received::of(message, raft);
                if let Kind::Entries(Entries { is_known: true, end, .. }) = received.kind {
                    // What is before the base is committed.
                    self.persistence.note_match(message.term, end.max(raft.base().index));
                }
                if matches!(received.kind, Kind::Entries(_) | Kind::Snapshot { .. }) {
                    self.unanswered.insert(message.from);
                }
                Cause::Message(received)
            }
            Input::Read(requests) | Input::FollowerRead(requests) => {
                self.clients.asked(requests, raft, now);
                Cause::Other
            }
            Input::Written(id) => {
                self.persistence.note_sync(*id);
                Cause::Other
            }
            Input::Propose(_) => Cause::Proposals,
            Input::Compact(snapshot) => Cause::Saved(snapshot.last.index),
            Input::Reconfigure(..) | Input::Transfer(..) => Cause::Other,
        };
        Before {
            now,
            status: raft.status(),
            commit: raft.commit(),
            last: raft.last(),
            durable: raft.durable(),
            hard_state: raft.hard_state(),
            deadline: raft.election_deadline(),
            configuration: Arc::clone(raft.configuration()),
            cause,
        }
    }

    /// Checks a step.
    ///
    /// # Errors
    /// What the node did wrong.
    pub(crate) fn after(&mut self, before: &Before, raft: &Raft, outputs: &[Output]) -> Check {
        // Each part must see the whole step, also after a mistake. Otherwise it would report correct steps later.
        let elections = self.elections.after_step(before, raft, &self.settings);
        let elections = elections.and(elections::check_round(before, raft, outputs));
        let persistence = self.persistence.after_step(before, raft, outputs);
        let mut checked = elections.and(persistence).and(self.members.after_step(before, raft, outputs));
        checked = checked.and(self.elections.check_victory(before, raft, self.persistence.is_idle()));
        let status = raft.status();
        let leads = status.role == Role::Leader;
        if leads && !before.led(status.term) {
            self.followers = Followers::since(before.now);
        }
        if leads && self.settings.lease.is_some() {
            self.followers.note_lease(raft.id(), before.now, [&before.configuration, raft.configuration()]);
        }
        for output in outputs {
            checked = checked.and(self.check_output(output, before, raft));
            checked = checked.and(self.requests.check_output(
                output,
                before,
                raft,
                (&self.members, &self.followers),
                &self.settings,
            ));
        }
        if !leads && before.led(status.term) {
            checked = checked.and(self.followers.check_step_down(before, raft, &self.settings));
        }
        if !leads && !self.persistence.is_installing() {
            checked = checked.and(self.clients.check_repeats(before, raft, &self.settings));
            checked = checked.and(self.clients.check_waiting(raft));
        }
        if !leads && before.status.role == Role::Leader && self.clients.has_own_reads() {
            checked = checked
                .and(Err(format!("{} no longer leads, but clients still wait for their reads", raft.id())));
        }
        checked = checked.and(self.check_chunk(before, raft, outputs));
        // A reply may wait for the disk.
        if self.persistence.is_idle()
            && let Some(leader) = self.unanswered.pop_first()
        {
            checked = checked.and(Err(format!("{} does not answer a message from {leader}", raft.id())));
        }
        if !leads {
            checked = checked.and(self.requests.check_follower(before, raft));
            return checked.and(replication::check_follower(
                before,
                raft,
                self.persistence.is_installing(),
                outputs,
            ));
        }
        checked = checked.and(self.followers.after_step(before, raft, &self.settings));
        checked = checked.and(self.clients.check_leader(before, raft, &self.followers, &self.settings));
        match before.led(status.term) {
            true => checked.and(self.requests.check_leader(before, raft, &self.followers, &self.settings)),
            false => checked,
        }
    }

    /// A follower begins to receive each newer snapshot that it needs. The sender of an older one may be gone (paper, Figure 13, step 2).
    fn check_chunk(&mut self, before: &Before, raft: &Raft, outputs: &[Output]) -> Check {
        let Cause::Message(Received { from, term, kind: Kind::Snapshot { last, is_known, is_first_chunk } }) =
            before.cause
        else {
            return Ok(());
        };
        let is_needed = last > self.offered && !is_known && term == raft.status().term;
        self.offered = self.offered.max(last);
        let is_written =
            outputs.iter().any(|output| matches!(output, Output::Write(write) if write.chunk.is_some()));
        ensure(!(is_needed && is_first_chunk) || is_written || self.persistence.is_installing(), || {
            format!("{} needs the snapshot of {from} at entry {last}, but refuses its first chunk", raft.id())
        })
    }

    fn check_output(&mut self, output: &Output, before: &Before, raft: &Raft) -> Check {
        if let Output::Proposed(request, _) | Output::ReadReady(request, _) = output {
            self.clients.unconfirmed.remove(request);
        }
        match output {
            Output::Send(message) => self.check_message(message, before, raft)?,
            Output::ConfigurationChanged(configuration) => {
                self.followers.members_changed(configuration, before.now);
            }
            Output::Proposed(request, id) => drop(self.clients.writes.insert(*request, id.index)),
            Output::ReadReady(request, _) => match self.clients.reads.remove(request) {
                // A leader that has removed itself steps down in the step in which it commits that.
                Some(read) if raft.status().role == Role::Leader || before.led(raft.status().term) => {
                    self.followers.check_read(read.arrived, before, raft, &self.settings)?;
                }
                Some(read) => read.check_at_follower(raft)?,
                None => {}
            },
            Output::Refused(request, _) => drop(self.clients.reads.remove(request)),
            _ => {}
        }
        Ok(())
    }

    fn check_message(&mut self, message: &Message, before: &Before, raft: &Raft) -> Check {
        let &Message { from: me, to, term, .. } = message;
        if matches!(message.body, Body::AppendEntriesReply { .. } | Body::InstallSnapshotReply { .. }) {
            self.unanswered.remove(&to);
        }
        if let Body::ReadIndexReply { read_id, .. } = message.body {
            self.clients.answers(to, read_id);
        }
        self.followers.before_send(message, before, raft)?;
        self.check_encoding(message)?;
        self.elections.before_send(message)?;
        self.persistence.before_send(message, raft)?;
        match message.body {
            Body::ReadIndex { read_id } => self.clients.asks_leader(read_id, before.now),
            Body::ReadIndexReply { read_id, index: Some(index) } => {
                let Some(read) = self.clients.forwarded.get(&(to, read_id)) else { return Ok(()) };
                self.followers.check_read(read.arrived, before, raft, &self.settings)?;
                ensure(index >= read.commit && has_entry(raft, EntryId { term, index }), || {
                    format!(
                        "{me} gives {to} the read index {index}, although later entries may be acknowledged"
                    )
                })?;
            }
            _ => {}
        }
        Ok(())
    }

    /// The receiver must get the message that the node sends.
    fn check_encoding(&mut self, message: &Message) -> Check {
        let &Message { from, to, .. } = message;
        wire::encode(message, false, &mut self.encoded);
        let decoded = wire::decode(&mut self.encoded, Hello { cluster: 0, from, to });
        self.encoded.clear();
        ensure(matches!(decoded, Ok(Some(frame)) if frame.message == *message), || {
            format!("{from} sends {to} a message that is different after it was encoded and decoded")
        })
    }

    /// Checks an entry that `me` has just applied to `machine`. `keys` is the digest of the keys before that.
    ///
    /// # Errors
    /// If a session has not kept its promise.
    pub(crate) fn applied(
        &mut self,
        me: NodeId,
        entry: &Bytes,
        reply: &Reply,
        machine: &Machine,
        keys: u64,
    ) -> Check {
        self.sessions.applied(me, entry, reply, machine, machine.keys_digest() != keys)
    }

    /// Notes that a snapshot replaces the state machine.
    pub(crate) fn restores(&mut self) {
        self.sessions = Sessions::default();
    }

    /// Notes a read or a write of a client.
    pub(crate) fn submitted(&mut self, request: RequestId) {
        self.clients.unconfirmed.insert(request);
    }

    /// Notes that the disk is full until the next write is synced.
    pub(crate) fn disk_is_full(&mut self) {
        self.persistence.is_full = true;
    }

    /// Notes that the snapshots before `last` are removed, except those `in_use`.
    pub(crate) fn compacts(&mut self, last: EntryId, in_use: &BTreeSet<EntryId>) {
        self.persistence.note_compaction(last, in_use);
    }

    /// Checks a snapshot that the node begins to make.
    ///
    /// # Errors
    /// If it does not describe the state machine as it is now.
    pub(crate) fn snapshot(&mut self, snapshot: &Snapshot, raft: &Raft) -> Check {
        self.log_bytes = None;
        let (me, last, commit) = (raft.id(), snapshot.last, raft.commit());
        ensure(
            last.index == commit && raft.term_and_chain_at(commit) == Some((last.term, snapshot.chain)),
            || format!("{me} makes a snapshot at {last}, which is not its last applied entry"),
        )?;
        self.members.check_snapshot(me, snapshot)
    }

    /// Notes that a snapshot was saved, or that this failed.
    pub(crate) fn snapshot_ended(&mut self, raft: &Raft) {
        self.log_bytes = Some(raft.bytes_after_snapshot());
    }

    /// Checks the size of the log of a node that should make a snapshot every `snapshot_bytes`.
    ///
    /// # Errors
    /// If the log has grown by more, and no snapshot is in progress.
    pub(crate) fn log_size(&self, snapshot_bytes: u64, raft: &Raft) -> Check {
        let grown = self.log_bytes.map_or(0, |earlier| raft.bytes_after_snapshot().saturating_sub(earlier));
        ensure(grown <= snapshot_bytes, || {
            format!(
                "{} makes no snapshot, although its log has grown by more than {snapshot_bytes} bytes",
                raft.id()
            )
        })
    }

    /// Checks a reply to a client.
    ///
    /// # Errors
    /// If it has a certain result for a write that is not committed, or for a read that the core has not allowed.
    /// Or if it refuses a write without a reason.
    pub(crate) fn answered(&mut self, request: RequestId, reply: &Reply, raft: &Raft) -> Check {
        let (me, written) = (raft.id(), self.clients.writes.remove(&request));
        let is_unconfirmed = self.clients.unconfirmed.remove(&request);
        let is_uncommitted = written.is_some_and(|index| index > raft.commit());
        match reply {
            Reply::Error(text) if is_uncommitted => ensure(text.starts_with("UNKNOWN"), || {
                format!("{me} refuses a write that may still be committed")
            }),
            Reply::Error(text) => ensure(self.persistence.is_full || !text.starts_with("FULL"), || {
                format!("{me} refuses a write because its disk is full, but the disk has room again")
            }),
            _ if is_uncommitted => Err(format!("{me} acknowledges a write before it is committed")),
            _ => ensure(!is_unconfirmed, || {
                format!("{me} answers a client from its own state, without asking other nodes")
            }),
        }
    }

    /// Checks what the node tells its clients, after all effects of a step. `leader` is the node to which it sends them.
    ///
    /// # Errors
    /// If clients wait without end, or are sent to a wrong node.
    pub(crate) fn clients(&self, leader: Option<NodeId>, raft: &Raft) -> Check {
        let status = raft.status();
        ensure(status.role == Role::Leader || self.clients.writes.is_empty(), || {
            format!("{} no longer leads, but clients still wait for the result of their writes", raft.id())
        })?;
        let told = self.elections.leader_of(status.term).filter(|_| status.role == Role::Follower);
        match (leader, told) {
            (Some(leader), Some(told)) if leader != told => Err(format!(
                "{} sends clients to {leader}, although {told} leads term {}",
                raft.id(),
                status.term
            )),
            _ => Ok(()),
        }
    }
}

impl Received {
    fn of(message: &Message, raft: &Raft) -> Received {
        let kind = match &message.body {
            Body::AppendEntries { previous, entries, commit, .. } => {
                let has = |id: EntryId, chain: Option<u32>| {
                    let known = raft.term_and_chain_at(id.index);
                    known.is_some_and(|(term, own)| term == id.term && chain.is_none_or(|chain| chain == own))
                };
                let last = entries.last().map(|entry| (entry.id, entry.chain));
                Kind::Entries(Entries {
                    is_known: previous.index < raft.base().index || has(*previous, None),
                    end: Index(previous.index.0 + entries.len() as u64),
                    last,
                    was_stored: last.is_some_and(|(id, chain)| has(id, Some(chain))),
                    commit: (*commit).min(Index(previous.index.0 + entries.len() as u64)),
                })
            }
            Body::InstallSnapshot { snapshot, offset, data, .. } => Kind::Snapshot {
                last: snapshot.last.index,
                is_known: has_entry(raft, snapshot.last),
                is_first_chunk: *offset == 0 && !data.is_empty(),
            },
            Body::PreVoteReply { .. } => Kind::PreVoteReply,
            Body::PreVote { .. } => Kind::PreVote,
            Body::RequestVote { transfer, .. } => Kind::RequestVote(*transfer),
            Body::TimeoutNow => Kind::TimeoutNow,
            _ => Kind::Other,
        };
        Received { from: message.from, term: message.term, kind }
    }
}

/// Whether the node has this entry in its log or in its snapshot.
fn has_entry(raft: &Raft, entry: EntryId) -> bool {
    entry.index < raft.base().index
        || raft.term_and_chain_at(entry.index).is_some_and(|(term, _)| term == entry.term)
}

/// Whether the node has committed an entry of its term.
fn has_committed(raft: &Raft) -> bool {
    has_entry(raft, EntryId { term: raft.status().term, index: raft.commit() })
}

fn ensure(holds: bool, sentence: impl FnOnce() -> String) -> Check {
    if holds { Ok(()) } else { Err(sentence()) }
}

/// Removes the oldest half if there are too many. Requests without an answer would fill the memory.
fn limit<K: Ord + Clone, V>(map: &mut BTreeMap<K, V>) {
    const ENTRIES_MAX: usize = 10_000;
    if map.len() > ENTRIES_MAX
        && let Some(middle) = map.keys().nth(ENTRIES_MAX / 2).cloned()
    {
        *map = map.split_off(&middle);
    }
}

/// Planted bugs test most checks. These tests make other mistakes from outside of a correct core.
#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::{AppendResult, Change, Entry, Limits, Payload, Refusal, WriteId};
    use crate::rules::Rules;

    const MS: u64 = 1_000_000;
    /// The id of the first request for a read index in the first life of a node.
    const FIRST_READ_ID: u128 = 1 << 64 | 1;

    /// Whether a node leaves out an output at this millisecond.
    type Omits = fn(&Output, u64) -> bool;

    /// `n2` of three nodes.
    fn config(timeout_ms: u64) -> Config {
        let ms = Duration::from_millis;
        Config {
            id: NodeId(2),
            configuration: Configuration::of([1, 2, 3].map(|id| (NodeId(id), String::new())).into()),
            election_timeout: (ms(timeout_ms), ms(2 * timeout_ms)),
            heartbeat: ms(50),
            pre_vote: true,
            limits: Limits::DEFAULT,
            lease_drift: None,
            seed: 1,
            life: 1,
            rules: Rules::ALL,
        }
    }

    /// The node follows `n1`, and gets a late reply for a read. Then it is elected, loses contact, and needs a snapshot.
    fn script() -> Vec<(u64, Input)> {
        let receive =
            |term, body| Input::Receive(Message { from: NodeId(1), to: NodeId(2), term: Term(term), body });
        let append = |previous, entries| {
            receive(1, Body::AppendEntries { previous, entries, commit: Index(1), round: 1 })
        };
        let first = EntryId { term: Term(1), index: Index(1) };
        let result = AppendResult::Accepted { matched: Index(2) };
        let last = EntryId { term: Term(3), index: Index(9) };
        let snapshot = Snapshot { last, chain: 0, configuration: Arc::default(), size: 2 };
        vec![
            (10, append(EntryId::default(), vec![Entry::new(first, Payload::Noop, 0)])),
            (20, Input::FollowerRead(vec![RequestId(1)])),
            (100, append(first, Vec::new())),
            (200, append(first, Vec::new())),
            (210, receive(1, Body::ReadIndexReply { read_id: FIRST_READ_ID, index: Some(Index(1)) })),
            (600, Input::Tick),
            (601, receive(1, Body::PreVoteReply { next: Term(2), granted: true })),
            (602, receive(2, Body::RequestVoteReply { granted: true })),
            (660, Input::Tick),
            (661, receive(2, Body::AppendEntriesReply { round: 660 * MS, result })),
            (1000, Input::Tick),
            (1010, receive(3, Body::ReadIndexReply { read_id: 0, index: None })),
            (1020, receive(3, Body::InstallSnapshot { snapshot, offset: 0, data: vec![0].into(), round: 1 })),
        ]
    }

    /// What an audit finds that expects this election timeout. The node has one of 150 ms.
    fn findings(timeout_ms: u64, omits: Omits) -> String {
        let mut audit = Audit::new(&config(timeout_ms), &Recovered::default(), Time(0));
        let mut raft = Raft::new(config(150), Recovered::default(), Time(0));
        let (mut inputs, mut found) = (Vec::from_iter(script().into_iter().rev()), Vec::new());
        while let Some((at_ms, input)) = inputs.pop() {
            let before = audit.before(&raft, &input, Time(at_ms * MS));
            let mut outputs = raft.step(input, Time(at_ms * MS));
            inputs.extend(outputs.iter().rev().find_map(|output| match output {
                Output::Write(write) => Some((at_ms, Input::Written(write.id))),
                _ => None,
            }));
            outputs.retain(|output| !omits(output, at_ms));
            found.extend(audit.after(&before, &raft, &outputs).err());
        }
        found.join("\n")
    }

    #[test]
    fn each_missing_output_is_found() {
        fn sent(output: &Output) -> Option<&Body> {
            if let Output::Send(message) = output { Some(&message.body) } else { None }
        }
        assert_eq!(findings(150, |_, _| false), "");
        let cases: [(Omits, &str); 8] = [
            (|output, _| matches!(output, Output::ReadReady(..)), "does not answer a read"),
            (|output, _| matches!(output, Output::Write(_)), "does not write its term"),
            (|output, _| matches!(output, Output::Commit(_)), "has applied the entries up to 0"),
            (|output, _| matches!(sent(output), Some(Body::AppendEntriesReply { .. })), "does not answer"),
            (
                |output, at_ms| at_ms > 20 && matches!(sent(output), Some(Body::ReadIndex { .. })),
                "does not ask again",
            ),
            (|output, _| matches!(sent(output), Some(Body::PreVote { .. })), "request for its pre-vote"),
            (|output, _| matches!(sent(output), Some(Body::AppendEntries { .. })), "sends no heartbeat"),
            (|output, at_ms| at_ms > 1010 && matches!(output, Output::Write(_)), "refuses its first chunk"),
        ];
        for (omits, expected) in cases {
            let found = findings(150, omits);
            assert!(found.contains(expected), "`{expected}` is not in: {found}");
        }
    }

    /// What the audit says if the only voter of a cluster gives this answer to a request.
    fn wrong_answer(input: Input, answer: Output) -> String {
        let config =
            Config { configuration: Configuration::of([(NodeId(2), String::new())].into()), ..config(150) };
        let mut audit = Audit::new(&config, &Recovered::default(), Time(0));
        let (mut raft, now) = (Raft::new(config, Recovered::default(), Time(0)), Time(400 * MS));
        for input in [Input::Tick, Input::Written(WriteId(1)), Input::Written(WriteId(2))] {
            let before = audit.before(&raft, &input, now);
            let outputs = raft.step(input, now);
            assert_eq!(audit.after(&before, &raft, &outputs), Ok(()));
        }
        let before = audit.before(&raft, &input, now);
        audit.after(&before, &raft, &[answer]).err().unwrap_or_default()
    }

    #[test]
    fn each_wrong_answer_to_a_request_is_found() {
        let request = RequestId(1);
        let add = || {
            Input::Reconfigure(
                request,
                Change { voters: [(NodeId(3), String::new())].into(), ..Change::default() },
            )
        };
        let transfer = |target| Input::Transfer(request, Some(NodeId(target)));
        let write = || Input::Propose(vec![(request, Bytes::new())]);
        for (input, why) in [
            (write(), Refusal::Busy),
            (write(), Refusal::Transferring),
            (add(), Refusal::ChangeInProgress),
            (add(), Refusal::NoVoters),
            (transfer(2), Refusal::NotAVoter),
            (transfer(3), Refusal::TransferTimeout),
        ] {
            let found = wrong_answer(input, Output::Refused(request, why));
            assert!(found.ends_with("but that is not true"), "{why:?}: {found}");
        }
        assert_eq!(wrong_answer(transfer(3), Output::Refused(request, Refusal::NotAVoter)), "");
        assert!(wrong_answer(add(), Output::Done(request)).ends_with("that it has not made"));
        let accepted = Output::Proposed(request, EntryId::default());
        assert!(wrong_answer(transfer(3), accepted).contains("accepts a write while it transfers"));
    }

    #[test]
    fn a_request_that_the_core_has_not_seen_can_only_be_refused() {
        let raft = Raft::new(config(150), Recovered::default(), Time(0));
        let mut audit = Audit::new(&config(150), &Recovered::default(), Time(0));
        for (reply, is_correct) in [(Reply::Error("BUSY".into()), true), (Reply::Null, false)] {
            audit.submitted(RequestId(1));
            assert_eq!(audit.answered(RequestId(1), &reply, &raft).is_ok(), is_correct, "{reply:?}");
        }
    }

    #[test]
    fn a_leader_that_steps_down_too_early_is_found() {
        let found = findings(500, |_, _| false);
        assert!(found.contains("n2 steps down in term 2, although a majority answers"), "{found}");
    }
}
