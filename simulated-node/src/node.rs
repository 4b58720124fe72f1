//! One simulated node: the real replica and storage on a simulated disk and clock, and how it crashes and restarts.

use std::collections::{BTreeMap, BTreeSet};

use rafture_checker::raft::traces::FinalLog;
use rafture_checker::situations::{Membership, NodeState, Writing};
use rafture_checker::trace;
use rafture_nemesis::disk::Full;
use rafture_node::machine::Machine;
use rafture_node::raft::{
    Body, Config, Configuration, EntryId, Index, Message, NodeId, RequestId, Role, Snapshot, Term, Write,
};
use rafture_node::replica::{Replica, ReplicaOptions};
use rafture_node::storage::{Opened, Pace, Storage, StorageError, StorageOptions, Watched};
use rand_chacha::ChaCha8Rng;

use crate::clock::NodeClock;
use crate::disk::{Crash, SimDisk};
use crate::plan::Plan;

/// A node, whether it runs or not.
pub(crate) struct Node {
    pub(crate) id: NodeId,
    pub(crate) running: Option<Running>,
    /// The disk of a node that is down. Otherwise its storage has it.
    disk: Option<SimDisk>,
    /// The disk as it was before a bit was flipped.
    original: Option<SimDisk>,
    /// It has lost its disk, and does not know the first members any more.
    was_wiped: bool,
    /// How often the node was started. An event that was scheduled before a crash does not reach the restarted node.
    pub(crate) incarnation: u64,
    pub(crate) clock: NodeClock,
    pub(crate) is_paused: bool,
    /// The process crashes as soon as it writes, after so many operations on its disk.
    pub(crate) crashes_in_write: Option<(Crash, u32)>,
    /// The same when it removes old files.
    pub(crate) crashes_in_removal: Option<(Crash, u32)>,
    /// The fault that makes its next sync fail.
    pub(crate) failing: Option<u64>,
    /// What each sync takes longer because of a fault, in microseconds.
    pub(crate) disk_delay_us: u64,
    /// No sync ends before this time.
    pub(crate) disk_hangs_until: u64,
    /// The ids of faults that keep the node down.
    pub(crate) downed_by: BTreeSet<u64>,
    /// The faults that keep its disk full, by their ids.
    pub(crate) filled_by: BTreeMap<u64, Full>,
    /// What its disk certainly has.
    pub(crate) synced: Synced,
    /// Its number in the monitor of the invariants. It gets a new one with a new disk.
    pub(crate) monitored: Option<usize>,
    /// Whether it leads, according to its trace.
    pub(crate) leads: bool,
    pub(crate) observers: Observers,
}

/// Whether a node reports its trace, and whether it runs its self-checks.
#[derive(Clone, Copy)]
pub(crate) struct Observers {
    pub(crate) traced: bool,
    pub(crate) audited: bool,
}

/// The process of a node.
pub(crate) struct Running {
    pub(crate) replica: Replica,
    pub(crate) storage: Storage<Watched<SimDisk>>,
    /// Writes that have not been started.
    pub(crate) queue: Vec<Write>,
    /// Writes that the disk is working on.
    pub(crate) writing: Vec<Write>,
    /// The snapshot that is being written.
    pub(crate) saving: Option<Box<(Snapshot, Machine)>>,
    /// Up to which entry log files can be removed, and which snapshots are still in use.
    pub(crate) obsolete: Option<(EntryId, BTreeSet<EntryId>)>,
    /// Where replies go.
    pub(crate) requesters: BTreeMap<RequestId, Requester>,
    /// For each open read, the number of entries that were committed when it arrived.
    pub(crate) reads: BTreeMap<RequestId, u64>,
    pub(crate) latest_request: u64,
    /// The time of the next scheduled tick.
    pub(crate) tick_at: u64,
}

impl Running {
    /// Whether there are old files to remove now. As in the server, the writes of the entries in a snapshot come first.
    pub(crate) fn may_compact(&self) -> bool {
        let mut unwritten = self.writing.iter().chain(&self.queue).filter_map(|write| write.entries.first());
        self.obsolete.as_ref().is_some_and(|(last, _)| unwritten.all(|entry| entry.id.index > last.index))
    }

    /// Removes the old files, if it may.
    pub(crate) fn compact(&mut self) -> Result<(), StorageError> {
        let may_compact = self.may_compact();
        self.obsolete
            .take_if(|_| may_compact)
            .map_or(Ok(()), |(last, in_use)| self.storage.compact(last, &in_use))
    }

    /// Reads the data of a snapshot chunk into its message.
    pub(crate) fn fill_chunk(&mut self, message: &mut Message, bytes: u64) -> Result<(), String> {
        if let Body::InstallSnapshot { snapshot, offset, data, .. } = &mut message.body {
            *data = rafture_node::storage::read_chunk(self.storage.disk(), snapshot, *offset, bytes)
                .map_err(|error| error.to_string())?;
        }
        Ok(())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Requester {
    Client {
        client: usize,
        attempt: u64,
    },
    /// A scenario, which finds the reply under this number.
    Scenario(u64),
    /// An admin command. Its reply is only traced.
    Admin,
}

/// The part of a log that is certainly on disk: term and chain hash of each entry.
#[derive(Debug, Clone, Default)]
pub(crate) struct Synced {
    pub(crate) term: Term,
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

    pub(crate) fn written(&mut self, write: &Write) {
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
    pub(crate) fn saved(&mut self, snapshot: &Snapshot) {
        if self.last() < snapshot.last.index {
            self.base = snapshot.last.index;
            self.base_chain = (snapshot.last.term, snapshot.chain);
            self.entries.clear();
        }
    }

    pub(crate) fn final_log(&self) -> FinalLog {
        let entries =
            [&self.base_chain].into_iter().chain(&self.entries).map(|&(term, chain)| (term.0, chain));
        FinalLog { first: self.base.0, entries: entries.collect() }
    }

    fn last(&self) -> Index {
        Index(self.base.0 + self.entries.len() as u64)
    }

    /// Whether the disk has this entry at `index`, or a snapshot that covers it.
    pub(crate) fn holds(&self, index: Index, entry: (Term, u32)) -> bool {
        match index.0.checked_sub(self.base.0 + 1) {
            Some(place) => self.entries.get(place as usize) == Some(&entry),
            None => index < self.base || self.base_chain == entry,
        }
    }
}

impl Node {
    pub(crate) fn new(id: NodeId, clock: NodeClock) -> Node {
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
    pub(crate) fn start(&mut self, plan: &Plan, now: u64) -> Result<(), StorageError> {
        let Some(mut disk) = self.disk.take() else {
            return Ok(());
        };
        self.incarnation += 1;
        (disk.full, disk.fails) = (Full::No, false);
        self.failing = None;
        let rules = plan.options.rules;
        let options = StorageOptions { node: self.id, segment_bytes: plan.segment_bytes, rules };
        let (mut storage, opened) = Storage::open(Watched::at_start(disk), options)?;
        if plan.audits_disks {
            storage.disk().try_crashes(options, &opened.recovered, Pace::Count);
        }
        storage.disk().inner().full = self.full();
        self.synced = Synced::of(&opened);
        let initial = 1..=plan.options.nodes as u32;
        let configuration = match initial.contains(&self.id.0) && !self.was_wiped {
            true => Configuration::of(initial.map(|id| (NodeId(id), address(NodeId(id)))).collect()),
            false => Configuration::default(),
        };
        let seed = plan
            .seed
            .wrapping_mul(1 << 20)
            .wrapping_add(self.incarnation << 8)
            .wrapping_add(self.id.0.into());
        let config = Config {
            id: self.id,
            configuration,
            election_timeout: plan.options.election_timeout,
            heartbeat: plan.options.heartbeat,
            pre_vote: true,
            limits: plan.limits,
            lease_drift: plan.lease_drift,
            seed,
            life: self.incarnation,
            rules,
        };
        let options = ReplicaOptions {
            snapshot_bytes: plan.snapshot_bytes,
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
    pub(crate) fn crash(&mut self, crash: Crash, operations: u32, random: &mut ChaCha8Rng) {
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
    pub(crate) fn running_as(&mut self, incarnation: u64) -> Option<&mut Running> {
        self.running.as_mut().filter(|_| self.incarnation == incarnation)
    }

    fn full(&self) -> Full {
        self.filled_by.values().copied().max().unwrap_or(Full::No)
    }

    /// Makes the disk full, or gives it room again, as the active faults say.
    pub(crate) fn update_disk_space(&mut self) {
        let full = self.full();
        if let Some(running) = &mut self.running {
            running.storage.disk().inner().full = full;
        }
    }

    /// The number of requests that it has not answered.
    pub(crate) fn open_requests(&self) -> usize {
        self.running.as_ref().map_or(0, |running| running.requesters.len())
    }

    /// Flips a bit on the disk of a node that is down. Returns whether there was a bit that was certainly synced. If
    /// the node does not start with it, [`Node::repair`] takes it back.
    pub(crate) fn damage(&mut self, random: &mut ChaCha8Rng) -> bool {
        let Some(disk) = &mut self.disk else { return false };
        let original = disk.clone();
        let is_damaged = disk.flip(random);
        self.original = is_damaged.then_some(original);
        is_damaged
    }

    /// Restores the disk after the node has refused to start with a damaged one.
    pub(crate) fn repair(&mut self) {
        self.disk = self.original.take();
    }

    /// Gives an empty disk to a node that is down.
    pub(crate) fn wipe(&mut self) {
        (self.disk, self.synced, self.was_wiped) = (Some(SimDisk::default()), Synced::default(), true);
        self.monitored = None;
    }

    /// What decides its situation; `None` if it is down.
    pub(crate) fn state(&self) -> Option<NodeState> {
        let running = self.running.as_ref()?;
        let raft = running.replica.raft();
        let (status, last, members) = (raft.status(), raft.last(), raft.configuration());
        Some(NodeState {
            role: match status.role {
                Role::Follower => trace::Role::Follower,
                Role::PreCandidate => trace::Role::PreCandidate,
                Role::Candidate => trace::Role::Candidate,
                Role::Leader => trace::Role::Leader,
            },
            term: status.term.0,
            synced_term: self.synced.term.0,
            commit_term: raft.term_and_chain_at(raft.commit()).map_or(0, |(term, _)| term.0),
            last_term: last.term.0,
            last_index: last.index.0,
            membership: Membership::of(
                members.is_voter(self.id),
                members.is_joint(),
                !members.learners.is_empty(),
            ),
            writing: match running.writing.last() {
                Some(write) if write.chunk.is_some() => Writing::ReceivedSnapshot,
                _ if running.saving.is_some() => Writing::OwnSnapshot,
                _ if raft.durable() < last.index => Writing::Entries,
                _ => Writing::Nothing,
            },
        })
    }

    pub(crate) fn replica(&self) -> Option<&Replica> {
        self.running.as_ref().map(|running| &running.replica)
    }
}

/// The addresses of a node, for peers and for clients. They only have to be different.
pub(crate) fn address(id: NodeId) -> String {
    format!("{id}:1/{id}:2")
}

/// The approximate size of a message on the network, in bytes.
pub(crate) fn size(message: &Message) -> u64 {
    let body = match &message.body {
        Body::AppendEntries { entries, .. } => entries.iter().map(rafture_node::raft::Entry::size).sum(),
        Body::InstallSnapshot { data, .. } => data.len(),
        _ => 0,
    };
    48 + body as u64
}
