//! A replica without IO: the Raft core, the state machine, and the clients that wait for replies.
//!
//! Like the core, it receives events together with the time, and returns effects. The server and the simulator carry
//! them out. The replica also decides when to make a snapshot. `request` are the requests of clients. `observer` is the hook
//! for traces and tests.

mod observer;
mod request;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use rafture_decision::decision;

pub use crate::testing::TraceRecord;
pub(crate) use observer::{Event, Observer, State};
pub use request::{ParseOutcome, ReportFormat, Request, Session, parse};

use crate::machine::{Command, Machine, Proposal};
use crate::raft::{
    Config, Configuration, Entry, EntryId, Index, Input, Message, NodeId, Output, Payload, Raft, Refusal,
    RequestId, Role, Snapshot, Status, Time, Write,
};
use crate::resp::Reply;
use crate::storage::Opened;

/// Ids from this one on are requests of the replica itself. Nobody gets their replies.
pub(crate) const OWN_REQUEST: RequestId = RequestId(1 << 63);

/// Settings of a replica, in addition to those of the core.
#[derive(Debug, Clone)]
pub struct ReplicaOptions {
    /// A snapshot is made after this many bytes of committed entries since the last one.
    pub snapshot_bytes: u64,
    /// Addresses of members that differ from those in the configuration.
    pub addresses: BTreeMap<NodeId, String>,
    /// Whether the replica reports trace records.
    pub traced: bool,
    /// Whether the replica runs its self-checks. One that fails is reported as [`TraceRecord::Mistake`].
    pub audited: bool,
}

/// The current time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Clock {
    /// Monotonic time.
    pub now: Time,
    /// Milliseconds since 1970. The leader writes it into the log, where time never goes backwards.
    pub wall_ms: u64,
}

impl Config {
    /// Timers use the monotonic clock, because the wall clock can jump (dissertation, 6.4.1).
    #[decision]
    pub(crate) fn timer_time(&self, clock: Clock) -> Time {
        clock.now
    }
}

/// What the driver of a replica has to do.
#[derive(Debug)]
pub enum Effect {
    /// Send this message, after all earlier effects. The driver fills in the data of a snapshot chunk.
    Send(Message),
    /// Write this to disk in order, then call [`Replica::written`].
    Write(Write),
    /// Make a snapshot of this state in the background, then call [`Replica::saved`].
    SaveSnapshot(Box<(Snapshot, Machine)>),
    /// Remove the log and the snapshots before this entry, except the listed snapshots, which are in use. Earlier writes of
    /// entries up to this one must be complete.
    Compact(EntryId, BTreeSet<EntryId>),
    /// Reply to a client.
    Reply(RequestId, Reply),
    /// The members changed.
    ConfigurationChanged(Arc<Configuration>),
    /// Write this record to the trace.
    Trace(TraceRecord),
}

/// One replica of the state machine.
#[derive(Debug)]
pub struct Replica {
    pub(crate) raft: Raft,
    pub(crate) machine: Machine,
    options: ReplicaOptions,
    pub(crate) clock: Clock,
    /// The leader to which clients are sent.
    pub(crate) leader: Option<NodeId>,
    /// Requests whose entries are in the log, in log order. They are answered when their entry is applied.
    pub(crate) waiting_writes: VecDeque<(EntryId, RequestId)>,
    /// Reads that are not confirmed yet.
    reads: BTreeMap<RequestId, Reading>,
    /// The clients that wait for the snapshot in progress, if there is one.
    saving: Option<Vec<RequestId>>,
    /// Bytes of entries after the last snapshot that start the next one. Larger after a failed attempt.
    snapshot_due: u64,
    /// Content of a snapshot that was installed, until the core reports the snapshot.
    restored: Option<Bytes>,
    /// The disk is full, so writes are refused.
    is_full: bool,
    pub(crate) observers: Vec<Box<dyn Observer>>,
    pub(crate) effects: Vec<Effect>,
}

#[derive(Debug)]
struct Reading {
    commands: Vec<Command>,
    is_transaction: bool,
}

impl Replica {
    /// Starts a replica with the data on its disk.
    ///
    /// # Panics
    /// When the snapshot holds no state machine. Storage has verified its checksum, so that is a bug.
    pub fn new(config: Config, opened: Opened, options: ReplicaOptions, clock: Clock) -> Replica {
        let Opened { recovered, content, .. } = opened;
        let machine = content.map_or_else(Machine::default, |content| {
            Machine::from_image(content).expect("a snapshot with a valid checksum holds a state machine")
        });
        let observers = crate::testing::observers(&config, &recovered, &options, clock.now);
        let (now, snapshot_due) = (config.timer_time(clock), options.snapshot_bytes);
        let mut replica = Replica {
            raft: Raft::new(config, recovered, now),
            machine,
            options,
            clock,
            leader: None,
            waiting_writes: VecDeque::new(),
            reads: BTreeMap::new(),
            saving: None,
            snapshot_due,
            restored: None,
            is_full: false,
            observers,
            effects: Vec::new(),
        };
        replica.observe(Event::Started);
        let configuration = Arc::clone(replica.raft.configuration());
        replica.effects.push(Effect::ConfigurationChanged(configuration));
        replica
    }

    /// The Raft core.
    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    /// The state machine.
    pub fn machine(&self) -> &Machine {
        &self.machine
    }

    /// The leader to which this node sends clients.
    pub fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    /// The number of writes and reads that wait for a reply.
    pub fn waiting(&self) -> (usize, usize) {
        (self.waiting_writes.len(), self.reads.len())
    }

    /// The time at which [`Replica::tick`] must be called.
    #[decision]
    pub fn deadline(&self) -> Time {
        self.raft.deadline()
    }

    /// Returns the effects since the last call, in order.
    pub fn effects(&mut self) -> Vec<Effect> {
        std::mem::take(&mut self.effects)
    }

    /// Handles the timers.
    pub fn tick(&mut self, clock: Clock) {
        self.clock = clock;
        self.step(Input::Tick);
    }

    /// Handles a message from another member.
    pub fn receive(&mut self, message: Message, clock: Clock) {
        self.clock = clock;
        self.observe(Event::Arrived(&message));
        self.deliver(message);
    }

    /// Handles requests of clients. Writes of one call share a disk write and a message.
    pub fn submit(&mut self, requests: Vec<(RequestId, Request)>, clock: Clock) {
        self.clock = clock;
        let (mut proposals, mut reads, mut follower_reads) = (Vec::new(), Vec::new(), Vec::new());
        for (id, request) in requests {
            self.observe(Event::Submitted(id, &request));
            match request {
                Request::Write(_) if self.is_full => {
                    let text = "FULL the disk is full, so writes are refused (hint: make room)";
                    self.answer(id, Reply::Error(text.into()));
                }
                Request::Write(proposal) => self.add_proposal(id, proposal, &mut proposals),
                Request::Read { commands, is_transaction, at_follower } => {
                    self.reads.insert(id, Reading { commands, is_transaction });
                    if at_follower { follower_reads.push(id) } else { reads.push(id) }
                }
                Request::Change(change) => self.step(Input::Reconfigure(id, change)),
                Request::Transfer(target) => self.step(Input::Transfer(id, target)),
                Request::Snapshot => self.save(Some(id)),
            }
        }
        if !proposals.is_empty() {
            self.propose(proposals);
        }
        if !reads.is_empty() {
            self.step(Input::Read(reads));
        }
        if !follower_reads.is_empty() {
            self.step(Input::FollowerRead(follower_reads));
        }
    }

    /// These writes are synced. `restored` is the content of a snapshot that was installed with them.
    pub fn written(&mut self, writes: &[Write], restored: Option<Bytes>, clock: Clock) {
        self.clock = clock;
        self.is_full = false;
        self.observe(Event::Synced(writes));
        self.restored = restored.or(self.restored.take());
        if let Some(last) = writes.last() {
            self.step(Input::Written(last.id));
        }
    }

    /// The disk is full. Earlier writes wait for room, and new ones are refused until then. A leader transfers its leadership, because
    /// the other nodes may have room.
    pub fn disk_is_full(&mut self, clock: Clock) {
        self.clock = clock;
        self.is_full = true;
        self.observe(Event::DiskFull);
        if self.raft.status().role == Role::Leader {
            self.step(Input::Transfer(OWN_REQUEST, None));
        }
    }

    /// Begins a snapshot, unless one is in progress or the latest one has all applied entries.
    pub(crate) fn make_snapshot(&mut self) {
        self.save(None);
    }

    /// The snapshot was saved, or saving it failed.
    ///
    /// # Panics
    /// When no snapshot was in progress.
    pub fn saved(&mut self, result: Result<Snapshot, String>, clock: Clock) {
        self.clock = clock;
        let waiting = self.saving.take().expect("a snapshot was in progress");
        self.observe(Event::SnapshotEnded);
        let reply = match result {
            Ok(snapshot) => {
                let last = snapshot.last;
                self.snapshot_due = self.options.snapshot_bytes;
                self.step(Input::Compact(snapshot));
                let in_use = self.raft.snapshots_in_use();
                self.observe(Event::Compacted(last, &in_use));
                self.effects.push(Effect::Compact(last, in_use));
                Reply::Simple("OK")
            }
            Err(why) => {
                // Do not try again at once.
                self.snapshot_due = self.raft.bytes_after_snapshot() + self.options.snapshot_bytes;
                Reply::Error(format!("ERR cannot make a snapshot: {why}"))
            }
        };
        for request in waiting {
            self.answer(request, reply.clone());
        }
    }

    /// A node ignores a message for another one: its address may have had another owner.
    #[decision]
    fn deliver(&mut self, message: Message) {
        if message.to == self.raft.id() {
            self.step(Input::Receive(message));
        }
    }

    /// A write becomes one entry at once. The entry names the session, so that a repeat is applied once (dissertation, 6.3).
    #[decision]
    fn add_proposal(&mut self, id: RequestId, proposal: Proposal, proposals: &mut Vec<(RequestId, Bytes)>) {
        proposals.push((id, proposal.encode(self.clock.wall_ms)));
    }

    /// The clients get no reply until their entries are committed and applied (paper, 5.3).
    #[decision]
    fn propose(&mut self, proposals: Vec<(RequestId, Bytes)>) {
        self.step(Input::Propose(proposals));
    }

    fn step(&mut self, input: Input) {
        self.observe(Event::StepBegins(&input));
        let outputs = self.raft.step(input, self.raft.config.timer_time(self.clock));
        self.observe(Event::Stepped(&outputs));
        for output in outputs {
            match output {
                Output::Send(message) => self.effects.push(Effect::Send(message)),
                Output::Write(write) => self.effects.push(Effect::Write(write)),
                Output::Commit(entries) => self.apply(&entries),
                Output::Restore(snapshot) => self.restore(&snapshot),
                Output::StatusChanged(status) => self.status_changed(status),
                Output::ConfigurationChanged(configuration) => {
                    self.observe(Event::ConfigurationChanged(&configuration));
                    self.effects.push(Effect::ConfigurationChanged(configuration));
                }
                Output::Proposed(request, at) => self.waiting_writes.push_back((at, request)),
                Output::ReadReady(request, _) => self.answer_read(request),
                Output::Done(request) => self.answer(request, Reply::Simple("OK")),
                Output::Refused(request, why) => self.refuse(request, why),
            }
        }
        if self.raft.bytes_after_snapshot() >= self.snapshot_due && self.saving.is_none() {
            self.save(None);
        }
        self.observe(Event::StepEnded);
    }

    fn apply(&mut self, entries: &[Entry]) {
        for entry in entries {
            let reply = match &entry.payload {
                Payload::Noop | Payload::Configuration(_) => Reply::Null,
                Payload::Command(command) => self.apply_command(entry.id.index, command),
            };
            self.observe(Event::Applied(entry, &reply));
            while let Some(&(id, request)) = self.waiting_writes.front()
                && id.index <= entry.id.index
            {
                self.waiting_writes.pop_front();
                assert_eq!(id, entry.id, "a client waits for an entry that another leader replaced");
                self.answer(request, reply.clone());
            }
        }
        self.observe(Event::Committed);
    }

    /// The state depends on the log alone, not on the clock of a node (dissertation, 6.3).
    #[decision]
    fn apply_command(&mut self, index: Index, command: &Bytes) -> Reply {
        self.machine.apply_entry(index.0, command)
    }

    fn restore(&mut self, snapshot: &Snapshot) {
        let content = self.restored.take().expect("storage returned the snapshot's content");
        self.machine =
            Machine::from_image(content).expect("a snapshot with a valid checksum holds a state machine");
        self.observe(Event::Restored(snapshot));
    }

    fn status_changed(&mut self, status: Status) {
        self.observe(Event::StatusChanged(status));
        self.update_leader(status.leader);
        if status.role != Role::Leader {
            self.fail_waiting_writes();
        }
    }

    /// Clients are sent to the leader of the latest term (dissertation, 6.2).
    #[decision]
    fn update_leader(&mut self, leader: Option<NodeId>) {
        self.leader = leader;
    }

    /// A node that loses leadership says so to the clients that wait. The next leader may still commit their entries.
    #[decision]
    fn fail_waiting_writes(&mut self) {
        for (_, request) in std::mem::take(&mut self.waiting_writes) {
            self.refuse(request, Refusal::LeadershipLost);
        }
    }

    fn answer_read(&mut self, request: RequestId) {
        let Some(Reading { commands, is_transaction }) = self.reads.remove(&request) else {
            return;
        };
        let mut replies: Vec<Reply> = commands.iter().map(|command| self.machine.read(command)).collect();
        let reply = match (is_transaction, replies.len()) {
            (false, 1) => replies.remove(0),
            _ => Reply::Array(replies),
        };
        self.answer(request, reply);
    }

    fn refuse(&mut self, request: RequestId, why: Refusal) {
        self.reads.remove(&request);
        let text = match why {
            Refusal::NotLeader => return self.answer(request, self.redirection()),
            Refusal::Busy => "BUSY too many writes wait to be committed (hint: try again soon)",
            Refusal::Transferring => "BUSY a leadership transfer is in progress (hint: try again soon)",
            Refusal::ChangeInProgress => {
                "BUSY another membership change is in progress (hint: try again soon)"
            }
            Refusal::TooSlow => {
                "ERR the new member did not catch up and stays a learner (hint: is it running?)"
            }
            Refusal::NotAVoter => "ERR the node is not a voter of this cluster (hint: see RAFT.INFO)",
            Refusal::NoVoters => "ERR the cluster would have no voters",
            Refusal::TransferTimeout => "ERR the target did not become leader in time; this node still leads",
            Refusal::LeadershipLost => {
                "UNKNOWN this node lost leadership: the command may or may not take effect"
            }
        };
        self.answer(request, Reply::Error(text.into()));
    }

    fn redirection(&self) -> Reply {
        let me = self.raft.id();
        let leader = self.leader.filter(|&leader| leader != me);
        let address = leader.and_then(|leader| {
            let known = self.options.addresses.get(&leader);
            known.or_else(|| self.raft.configuration().addresses.get(&leader))
        });
        Reply::Error(match address.and_then(|address| address.split_once('/')) {
            Some((_, client)) => format!("MOVED 0 {client}"),
            None => "NOLEADER this node knows no leader".into(),
        })
    }

    /// Starts a snapshot of the current state. If one is in progress, the client waits for it.
    fn save(&mut self, request: Option<RequestId>) {
        if let Some(waiting) = &mut self.saving {
            return waiting.extend(request);
        }
        let snapshot = self.raft.snapshot_at_commit();
        let is_known = self.raft.snapshot().is_some_and(|known| known.last == snapshot.last);
        if is_known || snapshot.last.index == Index(0) {
            // A new snapshot would be the same as the last one.
            return request.into_iter().for_each(|request| self.answer(request, Reply::Simple("OK")));
        }
        self.saving = Some(request.into_iter().collect());
        self.observe(Event::SnapshotBegun(&snapshot));
        self.effects.push(Effect::SaveSnapshot(Box::new((snapshot, self.machine.clone()))));
    }

    pub(crate) fn answer(&mut self, request: RequestId, reply: Reply) {
        self.observe(Event::Answered(request, &reply));
        if request < OWN_REQUEST {
            self.effects.push(Effect::Reply(request, reply));
        }
    }

    fn observe(&mut self, event: Event<'_>) {
        let state =
            State { raft: &self.raft, machine: &self.machine, leader: self.leader, now: self.clock.now };
        for observer in &mut self.observers {
            observer.observe(event, &state, &mut self.effects);
        }
    }
}
