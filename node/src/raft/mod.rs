//! The Raft core: a state machine without IO.
//!
//! [`Raft::step`] takes one [`Input`] with the current time and returns [`Output`]s: what to write, what to send, which
//! entries are committed. Nothing here uses sockets, files, clocks or threads, or blocks. The driver may carry out
//! outputs in any order, as long as writes stay in order and commits stay in order.
//!
//! Reading order, after Figure 2 of the Raft paper. "Dissertation" is Diego Ongaro's.
//!
//! - `types`, `message`: the data types. `configuration`: members and quorums.
//! - `log`: the entries. `unsynced`: disk writes in progress, and the messages that must wait for them.
//! - `election`: terms, timers, votes. `replication`: AppendEntries and the commit index.
//! - `progress`: a leader's view of a follower. `snapshot`: log compaction and InstallSnapshot.
//! - `read`: linearizable reads without a log entry. `membership`: joint consensus. `transfer`: leadership transfer.
//!
//! All code here is correct. `#[decision]` marks a function that a test can replace by a wrong one (see [`crate::rules`]).

mod configuration;
mod election;
mod log;
mod membership;
mod message;
mod progress;
mod read;
mod replication;
mod snapshot;
mod transfer;
mod types;
mod unsynced;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rafture_decision::decision;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

pub use configuration::Configuration;
pub use log::LogStart;
pub use membership::Change;
pub use message::{AppendResult, Body, Message};
pub use progress::Progress;
pub(crate) use progress::Sendable;
pub(crate) use read::ReadSource;
pub use types::{Entry, EntryId, HardState, Index, NodeId, Payload, Snapshot, Term, Time};

use crate::rules::Rules;
use crate::testing::planted;
use election::Campaign;
use log::Log;
use membership::PendingChange;
use read::{ForwardedReads, Reads};
use transfer::Transfer;
use unsynced::Unsynced;

/// Settings of a node.
#[derive(Debug, Clone)]
pub struct Config {
    /// This node.
    pub id: NodeId,
    /// The members of a new cluster. The log or a snapshot of the node takes precedence. Empty for a node that joins an
    /// existing cluster.
    pub configuration: Configuration,
    /// Each election timeout is chosen at random from this range (paper, 5.2).
    pub election_timeout: (Duration, Duration),
    /// Time between heartbeats.
    pub heartbeat: Duration,
    /// Whether a node asks for pre-votes before it becomes a candidate (dissertation, 9.6). Without PreVote, as in the
    /// paper, a node that returns from a partition has a later term and makes the leader step down.
    pub pre_vote: bool,
    /// Limits for messages, writes and memory.
    pub limits: Limits,
    /// If set, leaders answer reads from a lease (dissertation, 6.4.1). The value is the largest clock drift: with 0.1,
    /// clocks run up to a tenth too fast or too slow. All members need a value. With 1, the node has no lease itself, but
    /// respects those of the others.
    pub lease_drift: Option<f64>,
    /// Seed of the election timeouts.
    pub seed: u64,
    /// A number that is different after every start of this node.
    pub life: u64,
    /// The rules in force.
    pub rules: Rules,
}

/// Limits for messages, writes and memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// Most bytes of entries in one message. A single entry may be longer.
    pub message_bytes_max: usize,
    /// Most messages with entries that a follower has not acknowledged.
    pub in_flight_messages_max: usize,
    /// Most bytes of entries that a follower has not acknowledged. A single message may be longer.
    pub in_flight_bytes_max: usize,
    /// Most bytes of entries that are not committed or not synced by the leader. Beyond it, proposals are refused. A
    /// single entry may be longer.
    pub uncommitted_bytes_max: u64,
    /// Bytes of one snapshot chunk.
    pub chunk_bytes: u64,
    /// Bytes of entries that compaction keeps for slow followers.
    pub keep_bytes: u64,
    /// Most bytes of entries that compaction keeps for a follower that is receiving an earlier snapshot.
    pub catch_up_bytes_max: u64,
}

impl Limits {
    /// Defaults for networks and disks of a data centre.
    pub const DEFAULT: Limits = Limits {
        message_bytes_max: 256 << 10,
        in_flight_messages_max: 128,
        in_flight_bytes_max: 4 << 20,
        uncommitted_bytes_max: 16 << 20,
        chunk_bytes: 256 << 10,
        keep_bytes: 8 << 20,
        catch_up_bytes_max: 256 << 20,
    };
}

/// The data that a node recovered from its disk.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Recovered {
    /// Term and vote.
    pub hard_state: HardState,
    /// The latest snapshot.
    pub snapshot: Option<Snapshot>,
    /// The log. It overlaps the snapshot or starts right after it.
    pub log: LogStart,
}

/// Identifies a client's request. A replica keeps the ids from 2^63 on for itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// Identifies a [`Write`]. Later writes have greater ids.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct WriteId(pub u64);

/// An event for the core.
#[derive(Debug, Clone)]
pub enum Input {
    /// Handle the timers. Due at [`Raft::deadline`].
    Tick,
    /// A message arrived.
    Receive(Message),
    /// Replicate these commands. Commands in one input share a write and a message.
    Propose(Vec<(RequestId, Bytes)>),
    /// Linearizable reads at the leader.
    Read(Vec<RequestId>),
    /// Linearizable reads at this node, even if it is a follower.
    FollowerRead(Vec<RequestId>),
    /// Change the members.
    Reconfigure(RequestId, Change),
    /// Transfer leadership to this voter, or to the most up-to-date one.
    Transfer(RequestId, Option<NodeId>),
    /// This write and all earlier ones are synced.
    Written(WriteId),
    /// The driver has saved this snapshot, so the core may remove the log before it. It is the result of
    /// [`Raft::snapshot_at_commit`], with its size.
    Compact(Snapshot),
}

/// Something that the driver has to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Send this message. It may be lost, delayed or duplicated.
    Send(Message),
    /// Write this to disk, sync it, and report it with [`Input::Written`].
    Write(Write),
    /// Apply these entries, which are committed. They follow those of the previous `Commit`.
    Commit(Vec<Entry>),
    /// Replace the state machine by this snapshot. Its content was written to disk in chunks before.
    Restore(Snapshot),
    /// The role, term or known leader changed. A node that lost leadership will not report the outcome of its
    /// proposals.
    StatusChanged(Status),
    /// The members changed. If the entry is not committed, the change may be reverted.
    ConfigurationChanged(Arc<Configuration>),
    /// The command is in the log at this position. It succeeds if the entry with exactly this id is committed.
    Proposed(RequestId, EntryId),
    /// The read may be served now. All entries up to this index were put out as `Commit`.
    ReadReady(RequestId, Index),
    /// The request of an operator succeeded.
    Done(RequestId),
    /// The request was refused.
    Refused(RequestId, Refusal),
}

/// Why a request was refused. Except for `LeadershipLost`, it had no effect and will have none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// This node is not the leader.
    NotLeader,
    /// Too many bytes wait to be committed.
    Busy,
    /// A leadership transfer is in progress.
    Transferring,
    /// Another membership change is in progress, or the leader has not committed an entry of its term yet.
    ChangeInProgress,
    /// A new member did not catch up in time. It stays a learner.
    TooSlow,
    /// The target is not a voter.
    NotAVoter,
    /// The cluster would have no voters.
    NoVoters,
    /// The target of a leadership transfer did not become leader in time.
    TransferTimeout,
    /// The node lost leadership. The request may or may not take effect.
    LeadershipLost,
}

/// A write to disk: the hard state first, then entries, then a snapshot chunk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Write {
    /// Its id.
    pub id: WriteId,
    /// The new hard state, if it changed.
    pub hard_state: Option<HardState>,
    /// New entries. They replace what the disk has from the first one's index on.
    pub entries: Vec<Entry>,
    /// A chunk of a snapshot that the leader sends.
    pub chunk: Option<Chunk>,
}

/// A chunk of a snapshot. Chunks arrive in order; offset 0 starts a new snapshot. The last chunk installs the snapshot:
/// it replaces the log, which continues after it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Chunk {
    /// The snapshot.
    pub snapshot: Snapshot,
    /// Offset of the chunk in the snapshot's content.
    pub offset: u64,
    /// The bytes.
    pub data: Bytes,
}

impl Chunk {
    /// Whether this is the last chunk.
    pub fn is_last(&self) -> bool {
        self.offset + self.data.len() as u64 == self.snapshot.size
    }
}

/// A node's role, term and leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Status {
    /// The role.
    pub role: Role,
    /// Its current term.
    pub term: Term,
    /// The known leader of this term.
    pub leader: Option<NodeId>,
}

/// The role of a node (paper, 5.1; `PreCandidate`: dissertation, 9.6).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Follows a leader, or waits for one.
    Follower,
    /// Asks other nodes whether it could win an election.
    PreCandidate,
    /// Asks for votes.
    Candidate,
    /// Replicates the log to the followers.
    Leader,
}

/// The Raft core of one node.
#[derive(Debug, Clone)]
pub struct Raft {
    pub(crate) config: Config,
    random: ChaCha8Rng,
    pub(crate) now: Time,
    pub(crate) hard_state: HardState,
    pub(crate) log: Log,
    /// All other members of the configuration in force.
    peers: Arc<[NodeId]>,
    /// The latest snapshot.
    pub(crate) snapshot: Option<Snapshot>,
    /// The snapshot that the leader is sending, and how many bytes of it were passed to the disk.
    receiving: Option<(Snapshot, u64)>,
    /// The term in which its first chunk arrived.
    receiving_since: Term,
    pub(crate) commit: Index,
    pub(crate) state: State,
    pub(crate) leader: Option<NodeId>,
    /// When the leader of this term last sent a message.
    leader_heard: Time,
    /// With leases, the node votes for no candidate until then. It has confirmed the lease of a leader, or may have
    /// done so before a restart.
    no_votes_until: Time,
    /// When a node that is not the leader begins the next election.
    pub(crate) election_deadline: Time,
    /// Reads that this node forwarded to the leader.
    forwarded_reads: ForwardedReads,
    /// The results of the current step. `flush` turns them into outputs.
    pub(crate) ready: Ready,
    pub(crate) unsynced: Unsynced,
    /// Only the variants of decisions use it.
    pub(crate) planted: planted::Memory,
}

/// The role with its own data.
#[derive(Debug, Clone)]
pub(crate) enum State {
    Follower,
    PreCandidate(Campaign),
    Candidate(Campaign),
    Leader(Box<Leader>),
}

#[derive(Debug, Clone)]
pub(crate) struct Leader {
    pub(crate) followers: BTreeMap<NodeId, Progress>,
    /// The nodes that were removed in this term, each with the last round that was sent to it.
    removed: BTreeMap<NodeId, u64>,
    pub(crate) heartbeat_due: Time,
    pub(crate) reads: Reads,
    pending_change: Option<PendingChange>,
    transfer: Option<Transfer>,
    /// There was a leadership transfer in this term. Even if it was aborted, its target may still start an election
    /// that ignores leases.
    lease_disabled: bool,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Ready {
    pub(crate) outputs: Vec<Output>,
    pub(crate) hard_state_changed: bool,
    chunk: Option<Chunk>,
    configuration_changed: bool,
    /// Messages that depend on the hard state or on stored entries. They wait for the disk.
    after_sync: Vec<Message>,
}

impl Raft {
    /// Starts a node with the data from its disk. The driver has already restored the state machine from the snapshot.
    ///
    /// # Panics
    /// When the range of election timeouts is empty, or there is a gap between snapshot and log.
    pub fn new(config: Config, recovered: Recovered, now: Time) -> Raft {
        assert!(
            config.election_timeout.0 <= config.election_timeout.1,
            "the range of election timeouts is empty"
        );
        let Recovered { hard_state, snapshot, log } = recovered;
        let (since, initial) = match &snapshot {
            Some(snapshot) => (snapshot.last.index, Arc::clone(&snapshot.configuration)),
            None => (log.base.index, Arc::new(config.configuration.clone())),
        };
        let mut log = Log::recovered(log, (since, initial));
        let commit = snapshot.as_ref().map_or(Index(0), |snapshot| snapshot.last.index);
        assert!(log.base().index <= commit, "the log starts after {commit}, the end of the snapshot");
        assert!(log.last().index >= commit, "the log ends before {commit}, the end of the snapshot");
        // A snapshot can reach the disk before the term of its last entry does: a majority had committed the entry. No vote of that
        // term was sent then.
        let (mut ready, mut hard_state) = (Ready::default(), hard_state);
        if log.last().term > hard_state.term {
            hard_state = HardState { term: log.last().term, vote: None };
            ready.hard_state_changed = true;
        }
        let quiet = config.lease_drift.map_or(Duration::ZERO, |_| config.election_timeout.0);
        if let Some(snapshot) = &snapshot {
            log.compact(snapshot.last.index, config.limits.keep_bytes);
        }
        let mut raft = Raft {
            random: ChaCha8Rng::seed_from_u64(config.seed),
            forwarded_reads: ForwardedReads::new(config.life),
            config,
            now,
            hard_state,
            log,
            peers: Arc::default(),
            snapshot,
            receiving: None,
            receiving_since: Term(0),
            commit,
            state: State::Follower,
            leader: None,
            leader_heard: Time(0),
            no_votes_until: now + quiet,
            election_deadline: now,
            ready,
            unsynced: Unsynced::default(),
            planted: planted::Memory::default(),
        };
        raft.update_peers();
        raft.reset_election_timer();
        raft
    }

    /// Chooses further election timeouts with another seed. Lets a simulation continue one state in many ways.
    pub fn reseed(&mut self, seed: u64) {
        self.random = ChaCha8Rng::seed_from_u64(seed);
    }

    /// Handles an event that happened at `now`.
    pub fn step(&mut self, input: Input, now: Time) -> Vec<Output> {
        self.now = self.now.max(now);
        match input {
            Input::Tick => self.tick(),
            Input::Receive(message) => self.receive(message),
            Input::Propose(proposals) => self.propose(proposals),
            Input::Read(requests) => self.read(requests),
            Input::FollowerRead(requests) => self.follower_read(requests),
            Input::Reconfigure(request, change) => self.reconfigure(request, &change),
            Input::Transfer(request, target) => self.transfer(request, target),
            Input::Written(id) => self.written(id),
            Input::Compact(snapshot) => self.compact(snapshot),
        }
        self.flush();
        std::mem::take(&mut self.ready.outputs)
    }

    /// The time at which the next [`Input::Tick`] is due.
    pub fn deadline(&self) -> Time {
        match &self.state {
            State::Leader(leader) => {
                let transfer = leader.transfer.as_ref().map(|transfer| transfer.deadline);
                let others = [self.quorum_deadline(leader), transfer];
                others.into_iter().flatten().fold(leader.heartbeat_due, Time::min)
            }
            State::PreCandidate(campaign) | State::Candidate(campaign) => {
                self.election_deadline.min(campaign.repeat_due)
            }
            State::Follower => self.election_deadline,
        }
    }

    /// Role, term and leader.
    pub fn status(&self) -> Status {
        let role = match self.state {
            State::Follower => Role::Follower,
            State::PreCandidate(_) => Role::PreCandidate,
            State::Candidate(_) => Role::Candidate,
            State::Leader(_) => Role::Leader,
        };
        Status { role, term: self.term(), leader: self.leader }
    }

    /// This node.
    pub fn id(&self) -> NodeId {
        self.config.id
    }

    /// The commit index.
    pub fn commit(&self) -> Index {
        self.commit
    }

    /// The last entry of the log.
    pub fn last(&self) -> EntryId {
        self.log.last()
    }

    /// The last index that is synced on this node's disk.
    pub fn durable(&self) -> Index {
        self.log.durable()
    }

    /// The hard state. It may not be synced yet.
    pub fn hard_state(&self) -> HardState {
        self.hard_state
    }

    /// The entry before the first one in the log. Everything up to it was compacted.
    pub fn base(&self) -> EntryId {
        self.log.base()
    }

    /// Term and chained checksum of the entry at `index`, which may be the base.
    pub fn term_and_chain_at(&self, index: Index) -> Option<(Term, u32)> {
        self.log.term_and_chain_at(index)
    }

    /// The configuration in force.
    pub fn configuration(&self) -> &Arc<Configuration> {
        self.log.configuration()
    }

    /// The number of configurations in the log after `index`.
    pub(crate) fn configurations_after(&self, index: Index) -> usize {
        self.log.configurations_after(index)
    }

    /// The latest snapshot.
    pub fn snapshot(&self) -> Option<&Snapshot> {
        self.snapshot.as_ref()
    }

    /// Snapshots that followers may still need.
    pub(crate) fn snapshots_in_use(&self) -> BTreeSet<EntryId> {
        let sent = self.followers().into_iter().flat_map(BTreeMap::values).filter_map(Progress::snapshot);
        sent.chain(&self.snapshot).map(|snapshot| snapshot.last).collect()
    }

    /// Describes a snapshot at the commit index. Its size is not known yet.
    pub fn snapshot_at_commit(&self) -> Snapshot {
        let index = self.commit;
        let (term, chain) = self.term_and_chain_at(index).expect("the commit index is not before the base");
        let configuration = Arc::clone(self.log.configuration_at(index));
        Snapshot { last: EntryId { term, index }, chain, configuration, size: 0 }
    }

    /// Bytes of committed entries after the latest snapshot.
    pub(crate) fn bytes_after_snapshot(&self) -> u64 {
        let since = self.snapshot.as_ref().map_or(Index(0), |snapshot| snapshot.last.index);
        self.log.bytes_after(since) - self.log.bytes_after(self.commit)
    }

    /// Bytes of entries in memory.
    pub(crate) fn log_bytes(&self) -> u64 {
        self.log.bytes_after(self.log.base().index)
    }

    /// The leader's view of its followers; `None` if this node is not the leader.
    pub fn followers(&self) -> Option<&BTreeMap<NodeId, Progress>> {
        match &self.state {
            State::Leader(leader) => Some(&leader.followers),
            State::Follower | State::PreCandidate(_) | State::Candidate(_) => None,
        }
    }

    pub(crate) fn term(&self) -> Term {
        self.hard_state.term
    }

    /// What the leader knows of a follower; `None` if this node does not lead it.
    pub(crate) fn follower_mut(&mut self, node: NodeId) -> Option<&mut Progress> {
        let State::Leader(leader) = &mut self.state else { return None };
        leader.followers.get_mut(&node)
    }

    /// The configuration whose majorities decide: the latest one in the log. In a joint one, the old and the new majority must
    /// both agree (paper, 6).
    #[decision]
    pub(crate) fn electorate(&self) -> &Configuration {
        self.configuration()
    }

    pub(crate) fn is_voter(&self) -> bool {
        self.configuration().is_voter(self.config.id)
    }

    fn peers(&self) -> Arc<[NodeId]> {
        Arc::clone(&self.peers)
    }

    /// Finds the other members of the configuration in force.
    #[decision]
    fn update_peers(&mut self) {
        let mut members = self.configuration().members();
        members.remove(&self.config.id);
        self.peers = members.into_iter().collect();
    }

    /// Another configuration is in force.
    fn configuration_changed(&mut self) {
        self.ready.configuration_changed = true;
        self.update_peers();
    }

    fn refuse(&mut self, request: RequestId, why: Refusal) {
        self.ready.outputs.push(Output::Refused(request, why));
    }

    /// Writes are synced, so the messages that waited for them can go out. Only now the node's vote for itself and its
    /// own copies of entries count.
    #[decision]
    fn written(&mut self, id: WriteId) {
        let synced = self.unsynced.finish(id);
        if let Some(last) = synced.last {
            self.log.became_durable(last);
        }
        if let Some(snapshot) = synced.snapshot {
            self.installed(snapshot);
        }
        for message in synced.messages {
            self.deliver(message);
        }
        self.maybe_commit();
    }

    fn message(&self, to: NodeId, body: Body) -> Message {
        Message { from: self.config.id, to, term: self.term(), body }
    }

    /// Sends a message that does not depend on the disk.
    pub(crate) fn send(&mut self, to: NodeId, body: Body) {
        let message = self.message(to, body);
        self.deliver(message);
    }

    /// Sends a message after everything that it depends on is synced.
    pub(crate) fn send_after_sync(&mut self, to: NodeId, body: Body) {
        let message = self.message(to, body);
        self.ready.after_sync.push(message);
    }

    fn deliver(&mut self, message: Message) {
        if message.to == self.config.id {
            self.receive(message);
        } else {
            self.ready.outputs.push(Output::Send(message));
        }
    }

    /// Combines all changes of a step into one write, with the messages that depend on it.
    pub(crate) fn flush(&mut self) {
        if std::mem::take(&mut self.ready.configuration_changed) {
            self.ready.outputs.push(Output::ConfigurationChanged(Arc::clone(self.log.configuration())));
        }
        let hard_state = std::mem::take(&mut self.ready.hard_state_changed).then_some(self.hard_state);
        let entries = self.log.take_unwritten();
        let chunk = self.ready.chunk.take();
        if hard_state.is_some() || !entries.is_empty() || chunk.is_some() {
            let last = entries.last().map(|entry| entry.id);
            let whole = chunk.as_ref().filter(|chunk| chunk.is_last()).map(|chunk| chunk.snapshot.clone());
            let id = self.unsynced.begin(hard_state.is_some(), last, whole);
            self.ready.outputs.push(Output::Write(Write { id, hard_state, entries, chunk }));
        }
        for message in std::mem::take(&mut self.ready.after_sync) {
            if let Some(message) = self.unsynced.defer(message) {
                self.deliver(message);
            }
        }
    }

    fn report_status(&mut self) {
        let status = self.status();
        self.ready.outputs.push(Output::StatusChanged(status));
    }
}
