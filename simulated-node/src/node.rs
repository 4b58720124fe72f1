//! One simulated node: the real replica and storage on a simulated disk and clock, and how it crashes and restarts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rafture_checker::raft::traces::FinalLog;
use rafture_node::machine::Machine;
use rafture_node::raft::{
    Body, Config, Configuration, EntryId, Index, Limits, Message, NodeId, RequestId, Snapshot, Term, Write,
};
use rafture_node::replica::{Replica, ReplicaOptions};
use rafture_node::rules::Rules;
use rafture_node::storage::{Opened, Pace, Storage, StorageError, StorageOptions, Watched};
use rand_chacha::ChaCha8Rng;

use crate::clock::NodeClock;
use crate::disk::{Crash, Full, SimDisk};

/// What all nodes of a run are started with.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// Decides the random numbers of each node.
    pub seed: u64,
    /// Members at the start.
    pub nodes: usize,
    /// The rules that the nodes follow. A planted bug is a missing rule.
    pub rules: Rules,
    /// Range of election timeouts.
    pub election_timeout: (Duration, Duration),
    /// Time between heartbeats.
    pub heartbeat: Duration,
    /// The sizes of messages and logs.
    pub limits: Limits,
    /// If set, leaders answer reads by their lease, and clocks drift at most by this share.
    pub lease_drift: Option<f64>,
    /// A node makes a snapshot after this many bytes of entries.
    pub snapshot_bytes: u64,
    /// Size of a log segment.
    pub segment_bytes: u64,
    /// Whether nodes try crashes on copies of their files, as with `rafture run --trial-crashes`.
    pub audits_disks: bool,
}

/// A node, whether it runs or not.
pub struct Node {
    /// The name that other nodes know it by.
    pub id: NodeId,
    /// Its process, unless it is down.
    pub running: Option<Running>,
    /// The disk of a node that is down. Otherwise its storage has it.
    disk: Option<SimDisk>,
    /// The disk as it was before a bit was flipped.
    original: Option<SimDisk>,
    /// It has lost its disk, and does not know the first members any more.
    was_wiped: bool,
    /// How often the node was started. An event that was scheduled before a crash does not reach the restarted node.
    pub incarnation: u64,
    /// Its clocks, which go on while it is down.
    pub clock: NodeClock,
    /// Whether a fault has stopped its process.
    pub is_paused: bool,
    /// The process crashes as soon as it writes, after so many operations on its disk.
    pub crashes_in_write: Option<(Crash, u32)>,
    /// The same when it removes old files.
    pub crashes_in_removal: Option<(Crash, u32)>,
    /// The fault that makes its next sync fail.
    pub failing: Option<u64>,
    /// What each sync takes longer because of a fault, in microseconds.
    pub disk_delay_us: u64,
    /// No sync ends before this time.
    pub disk_hangs_until: u64,
    /// The ids of faults that keep the node down.
    pub downed_by: BTreeSet<u64>,
    /// The faults that keep its disk full, by their ids.
    pub filled_by: BTreeMap<u64, Full>,
    /// What its disk certainly has.
    pub synced: Synced,
    /// Its number in the monitor of the invariants. It gets a new one with a new disk.
    pub monitored: Option<usize>,
    /// Whether it leads, according to its trace.
    pub leads: bool,
    /// What watches its replica from the next start on.
    pub observers: Observers,
}

/// Whether a node reports its trace, and whether it runs its self-checks.
#[derive(Clone, Copy)]
pub struct Observers {
    /// Whether it reports its trace.
    pub traced: bool,
    /// Whether it runs its self-checks.
    pub audited: bool,
}

/// The process of a node.
pub struct Running {
    /// The Raft core and the state machine.
    pub replica: Replica,
    /// The log and the snapshots, with the disk.
    pub storage: Storage<Watched<SimDisk>>,
    /// Writes that have not been started.
    pub queue: Vec<Write>,
    /// Writes that the disk is working on.
    pub writing: Vec<Write>,
    /// The snapshot that is being written.
    pub saving: Option<Box<(Snapshot, Machine)>>,
    /// Up to which entry log files can be removed, and which snapshots are still in use.
    pub obsolete: Option<(EntryId, BTreeSet<EntryId>)>,
    /// Where replies go.
    pub requesters: BTreeMap<RequestId, Requester>,
    /// For each open read, the number of entries that were committed when it arrived.
    pub reads: BTreeMap<RequestId, u64>,
    /// The number of the latest request that the replica got.
    pub latest_request: u64,
    /// The time of the next scheduled tick.
    pub tick_at: u64,
}

impl Running {
    /// Whether there are old files to remove now. As in the server, the writes of the entries in a snapshot come first.
    pub fn may_compact(&self) -> bool {
        let mut unwritten = self.writing.iter().chain(&self.queue).filter_map(|write| write.entries.first());
        self.obsolete.as_ref().is_some_and(|(last, _)| unwritten.all(|entry| entry.id.index > last.index))
    }

    /// Removes the old files, if it may.
    pub fn compact(&mut self) -> Result<(), StorageError> {
        let may_compact = self.may_compact();
        self.obsolete
            .take_if(|_| may_compact)
            .map_or(Ok(()), |(last, in_use)| self.storage.compact(last, &in_use))
    }

    /// Reads the data of a snapshot chunk into its message.
    pub fn fill_chunk(&mut self, message: &mut Message, bytes: u64) -> Result<(), String> {
        if let Body::InstallSnapshot { snapshot, offset, data, .. } = &mut message.body {
            *data = rafture_node::storage::read_chunk(self.storage.disk(), snapshot, *offset, bytes)
                .map_err(|error| error.to_string())?;
        }
        Ok(())
    }
}

/// Who waits for the reply to a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Requester {
    /// A client of the workload.
    Client {
        /// The number of the client.
        client: usize,
        /// The number of its attempt.
        attempt: u64,
    },
    /// A scenario, which finds the reply under this number.
    Scenario(u64),
    /// An admin command. Its reply is only traced.
    Admin,
}

/// The part of a log that is certainly on disk: term and chain hash of each entry.
#[derive(Debug, Clone, Default)]
pub struct Synced {
    /// The latest term on the disk.
    pub term: Term,
    base: Index,
    base_chain: (Term, u32),
    entries: Vec<(Term, u32)>,
}

impl Synced {
    fn of(opened: &Opened) -> Synced {
        let (hard_state, log) = (opened.recovered.hard_state, &opened.recovered.log);
        Synced {
            term: hard_state.term,
            base: log.base.index,
            base_chain: (log.base.term, log.chain),
            entries: log.entries.iter().map(|entry| (entry.id.term, entry.chain)).collect(),
        }
    }

    /// A write is on disk.
    pub fn written(&mut self, write: &Write) {
        if let Some(hard_state) = write.hard_state {
            self.term = hard_state.term;
        }
        // A snapshot may cover entries that were still being written.
        let beyond = write.entries.iter().filter(|entry| entry.id.index > self.base);
        if let Some(first) = beyond.clone().next() {
            self.entries.truncate((first.id.index.0 - self.base.0 - 1) as usize);
            self.entries.extend(beyond.map(|entry| (entry.id.term, entry.chain)));
        }
        if let Some(chunk) = write.chunk.as_ref().filter(|chunk| chunk.is_last()) {
            let Snapshot { last, chain, .. } = chunk.snapshot;
            (self.base, self.base_chain, self.entries) = (last.index, (last.term, chain), Vec::new());
        }
    }

    /// A snapshot is on disk. It replaces a log that is shorter.
    pub fn saved(&mut self, snapshot: &Snapshot) {
        if self.last() < snapshot.last.index {
            self.base = snapshot.last.index;
            self.base_chain = (snapshot.last.term, snapshot.chain);
            self.entries.clear();
        }
    }

    /// The log, for the comparison of all logs at the end of a run.
    pub fn final_log(&self) -> FinalLog {
        let entries =
            [&self.base_chain].into_iter().chain(&self.entries).map(|&(term, chain)| (term.0, chain));
        FinalLog { first: self.base.0, entries: entries.collect() }
    }

    fn last(&self) -> Index {
        Index(self.base.0 + self.entries.len() as u64)
    }

    /// Whether the disk has this entry at `index`, or a snapshot that covers it.
    pub fn holds(&self, index: Index, entry: (Term, u32)) -> bool {
        match index.0.checked_sub(self.base.0 + 1) {
            Some(place) => self.entries.get(place as usize) == Some(&entry),
            None => index < self.base || self.base_chain == entry,
        }
    }
}

impl Node {
    /// A node that is down, with an empty disk.
    pub fn new(id: NodeId, clock: NodeClock) -> Node {
        Node {
            id,
            running: None,
            disk: Some(SimDisk::default()),
            original: None,
            was_wiped: false,
            incarnation: 0,
            clock,
            is_paused: false,
            crashes_in_write: None,
            crashes_in_removal: None,
            failing: None,
            disk_delay_us: 0,
            disk_hangs_until: 0,
            downed_by: BTreeSet::new(),
            filled_by: BTreeMap::new(),
            synced: Synced::default(),
            monitored: None,
            leads: false,
            observers: Observers { traced: true, audited: true },
        }
    }

    /// Starts the node with what is on its disk.
    ///
    /// # Errors
    /// If the storage cannot be opened. No simulated fault may cause that.
    pub fn start(&mut self, settings: &Settings, now: u64) -> Result<(), StorageError> {
        let Some(mut disk) = self.disk.take() else {
            return Ok(());
        };
        self.incarnation += 1;
        (disk.full, disk.fails) = (Full::No, false);
        self.failing = None;
        let rules = settings.rules;
        let options = StorageOptions { node: self.id, segment_bytes: settings.segment_bytes, rules };
        let (mut storage, opened) = Storage::open(Watched::at_start(disk), options)?;
        if settings.audits_disks {
            storage.disk().try_crashes(options, &opened.recovered, Pace::Count);
        }
        storage.disk().inner().full = self.full();
        self.synced = Synced::of(&opened);
        let initial = 1..=settings.nodes as u32;
        let configuration = match initial.contains(&self.id.0) && !self.was_wiped {
            true => Configuration::of(initial.map(|id| (NodeId(id), address(NodeId(id)))).collect()),
            false => Configuration::default(),
        };
        let seed = settings
            .seed
            .wrapping_mul(1 << 20)
            .wrapping_add(self.incarnation << 8)
            .wrapping_add(self.id.0.into());
        let config = Config {
            id: self.id,
            configuration,
            election_timeout: settings.election_timeout,
            heartbeat: settings.heartbeat,
            pre_vote: true,
            limits: settings.limits,
            lease_drift: settings.lease_drift,
            seed,
            life: self.incarnation,
            rules,
        };
        let options = ReplicaOptions {
            snapshot_bytes: settings.snapshot_bytes,
            addresses: BTreeMap::new(),
            traced: self.observers.traced,
            audited: self.observers.audited,
        };
        self.running = Some(Running {
            replica: Replica::new(config, opened, options, self.clock.read(now)),
            storage,
            queue: Vec::new(),
            writing: Vec::new(),
            saving: None,
            obsolete: None,
            requesters: BTreeMap::new(),
            reads: BTreeMap::new(),
            latest_request: 0,
            tick_at: u64::MAX,
        });
        Ok(())
    }

    /// Crashes the node. Of the write or snapshot that its disk is working on, `operations` disk operations are still
    /// carried out.
    pub fn crash(&mut self, crash: Crash, operations: u32, random: &mut ChaCha8Rng) {
        let Some(mut running) = self.running.take() else {
            return;
        };
        running.storage.disk().inner().operations_left = Some(operations);
        // Complete or not: the node has not acknowledged this write to any other.
        let _ = running.storage.write(&running.writing);
        if let Some(save) = running.saving.take() {
            let (snapshot, machine) = *save;
            let _ = rafture_node::storage::save(running.storage.disk(), self.id, snapshot, &machine.image());
        }
        let _ = running.compact();
        let mut disk = running.storage.into_disk().into_inner();
        disk.crash(crash, random);
        self.disk = Some(disk);
        self.is_paused = false;
    }

    /// The process, if it is still the same one. `None` if the node has crashed since.
    pub fn running_as(&mut self, incarnation: u64) -> Option<&mut Running> {
        self.running.as_mut().filter(|_| self.incarnation == incarnation)
    }

    fn full(&self) -> Full {
        self.filled_by.values().copied().max().unwrap_or(Full::No)
    }

    /// Makes the disk full, or gives it room again, as the active faults say.
    pub fn update_disk_space(&mut self) {
        let full = self.full();
        if let Some(running) = &mut self.running {
            running.storage.disk().inner().full = full;
        }
    }

    /// The number of requests that it has not answered.
    pub fn open_requests(&self) -> usize {
        self.running.as_ref().map_or(0, |running| running.requesters.len())
    }

    /// Flips a bit on the disk of a node that is down. Returns whether there was a bit that was certainly synced. If
    /// the node does not start with it, [`Node::repair`] takes it back.
    pub fn damage(&mut self, random: &mut ChaCha8Rng) -> bool {
        let Some(disk) = &mut self.disk else { return false };
        let original = disk.clone();
        let is_damaged = disk.flip(random);
        self.original = is_damaged.then_some(original);
        is_damaged
    }

    /// Restores the disk after the node has refused to start with a damaged one.
    pub fn repair(&mut self) {
        self.disk = self.original.take();
    }

    /// Gives an empty disk to a node that is down.
    pub fn wipe(&mut self) {
        (self.disk, self.synced, self.was_wiped) = (Some(SimDisk::default()), Synced::default(), true);
        self.monitored = None;
    }

    /// Its replica; `None` if it is down.
    pub fn replica(&self) -> Option<&Replica> {
        self.running.as_ref().map(|running| &running.replica)
    }
}

/// The addresses of a node, for peers and for clients. They only have to be different.
pub fn address(id: NodeId) -> String {
    format!("{id}:1/{id}:2")
}
