//! The threads that write to disk, so that the node does not wait: one for the log, and one for each new snapshot,
//! which takes long and must not delay the log.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::mpsc::{Receiver, Sender, TryRecvError, channel};
use std::thread::Thread;
use std::time::{Duration, Instant};

use tokio::sync::mpsc::UnboundedSender;

use super::node::DiskEvent;
use crate::machine::Machine;
use crate::raft::{EntryId, NodeId, Snapshot, Write};
use crate::storage::{self, Folder, Storage, StorageError, Watched};

/// Pause before another attempt to write to a full disk.
const FULL_PAUSE: Duration = Duration::from_millis(200);

type NodeStorage = Storage<Watched<Folder>>;

/// A job for the log thread.
pub(super) enum Job {
    /// Write and sync this.
    Write(Write),
    /// Remove the log and the snapshots before this entry, except the listed snapshots, which are in use.
    Compact(EntryId, BTreeSet<EntryId>),
}

/// The queue of the log thread. The thread ends when this is dropped.
pub(super) struct Jobs {
    sender: Sender<(Job, bool)>,
    thread: Thread,
}

impl Jobs {
    /// Adds a job. If it `can_wait`, the thread may collect more jobs first.
    pub(super) fn send(&self, job: Job, can_wait: bool) {
        // If the thread has ended, it has already reported why.
        let _ = self.sender.send((job, can_wait));
        if !can_wait {
            self.thread.unpark();
        }
    }
}

/// Starts the log thread. It writes all jobs that arrived during one sync together (group commit). Jobs that can wait
/// are collected for up to `lazy_sync`. `done` receives an event for each batch, in order. After an error, the thread
/// ends. For a `checked` node, it reports what a power loss would destroy.
pub(super) fn spawn(
    mut storage: NodeStorage,
    checked: Option<NodeId>,
    lazy_sync: Duration,
    done: UnboundedSender<DiskEvent>,
) -> io::Result<Jobs> {
    let (sender, jobs) = channel();
    let thread = std::thread::Builder::new().name("storage".into()).spawn(move || {
        // If there is no receiver, the node is stopping.
        if let Err(error) = work(&mut storage, checked, &jobs, lazy_sync, &done) {
            let _ = done.send(DiskEvent::Failed(error));
        }
    })?;
    Ok(Jobs { sender, thread: thread.thread().clone() })
}

fn work(
    storage: &mut NodeStorage,
    mut checked: Option<NodeId>,
    jobs: &Receiver<(Job, bool)>,
    lazy_sync: Duration,
    done: &UnboundedSender<DiskEvent>,
) -> Result<(), StorageError> {
    let mut next = None;
    loop {
        if let Some(sentence) = checked.and_then(|node| storage.disk().mistake(node)) {
            let _ = done.send(DiskEvent::Finding(sentence));
            // The same finding would follow after every write.
            checked = None;
        }
        let Some((job, can_wait)) = next.take().or_else(|| jobs.recv().ok()) else { return Ok(()) };
        match job {
            Job::Compact(last, in_use) => {
                storage.disk().note_snapshot(last);
                storage.compact(last, &in_use)?;
            }
            Job::Write(first) => {
                let mut batch = vec![first];
                next = gather(jobs, &mut batch, can_wait.then(|| Instant::now() + lazy_sync));
                write(storage, batch, done)?;
            }
        }
    }
}

/// Adds all waiting writes to the batch, and further ones until `end` as long as all of them can wait. Returns the
/// first job that is not a write.
fn gather(
    jobs: &Receiver<(Job, bool)>,
    batch: &mut Vec<Write>,
    mut end: Option<Instant>,
) -> Option<(Job, bool)> {
    loop {
        match jobs.try_recv() {
            Ok((Job::Write(write), can_wait)) => {
                batch.push(write);
                end = end.filter(|_| can_wait);
            }
            Ok(other) => return Some(other),
            Err(TryRecvError::Disconnected) => return None,
            Err(TryRecvError::Empty) => match end.map(|end| end.saturating_duration_since(Instant::now())) {
                None | Some(Duration::ZERO) => return None,
                // Only a job that cannot wait ends this early.
                Some(rest) => std::thread::park_timeout(rest),
            },
        }
    }
}

/// Writes a batch. If the disk is full, tries again until there is room.
fn write(
    storage: &mut NodeStorage,
    batch: Vec<Write>,
    done: &UnboundedSender<DiskEvent>,
) -> Result<(), StorageError> {
    loop {
        let began = Instant::now();
        let result = match storage.write(&batch) {
            Ok(restored) => {
                storage.disk().note_writes(&batch);
                let _ = done.send(DiskEvent::Written(batch, restored, began.elapsed()));
                return Ok(());
            }
            Err(full @ StorageError::Full { .. }) => done.send(DiskEvent::Full(full)),
            Err(error) => return Err(error),
        };
        if result.is_err() {
            return Ok(());
        }
        std::thread::sleep(FULL_PAUSE);
    }
}

/// Saves a snapshot in a thread of its own.
pub(super) fn save(
    folder: &Path,
    node: NodeId,
    snapshot: Snapshot,
    machine: Machine,
    is_checked: bool,
    done: UnboundedSender<DiskEvent>,
) {
    let mut folder = Watched::new(Folder::open(folder));
    let failed = done.clone();
    let make = move || {
        let image = machine.image();
        drop(machine);
        let saved = storage::save(&mut folder, node, snapshot, &image);
        if let Some(sentence) = folder.mistake(node).filter(|_| is_checked && saved.is_ok()) {
            let _ = done.send(DiskEvent::Finding(sentence));
        }
        let _ = done.send(DiskEvent::SnapshotSaved(saved));
    };
    if let Err(source) = std::thread::Builder::new().name("snapshot".into()).spawn(make) {
        let error = StorageError::Io { action: "start a thread for", file: "a snapshot".into(), source };
        let _ = failed.send(DiskEvent::SnapshotSaved(Err(error)));
    }
}
