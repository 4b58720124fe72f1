//! Term, vote, log and snapshots on disk.
//!
//! In reading order: `disk` is what storage needs of a disk. `record` is the format of the log's records, `segments` the
//! log. `snapshots` are files that replace the start of the log. This file combines them.
//!
//! A failed write or sync is final for the process. Nobody knows what the disk holds after it, and a second sync may
//! report success although data are lost ("fsyncgate", 2018). A full disk is the exception: storage continues where it
//! stopped as soon as there is room.

mod disk;
pub(crate) mod record;
pub(crate) mod segments;
pub(crate) mod snapshots;

use std::collections::BTreeSet;
use std::fs::OpenOptions;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};
use thiserror::Error;

pub use crate::testing::{Pace, Watched, inspect};
pub use disk::{Disk, Folder};
pub use snapshots::{read_chunk, save};

use crate::raft::{Chunk, Entry, EntryId, Index, LogStart, NodeId, Recovered, Snapshot, Write};
use crate::rules::Rules;
use segments::{Reader, Segments};

/// Default size of a log segment, in bytes.
pub const SEGMENT_BYTES: u64 = 16 << 20;

/// Why a node's data could not be opened or written.
#[derive(Debug, Error)]
pub enum StorageError {
    /// An operation on a file failed.
    #[error("cannot {action} `{file}`: {source}")]
    Io {
        /// What the node was doing.
        action: &'static str,
        /// The file or folder.
        file: String,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The disk is full. The caller may try the same call again.
    #[error("cannot {action} `{file}`: the disk is full (hint: make room; acknowledged writes are safe)")]
    Full {
        /// What the node was doing.
        action: &'static str,
        /// The file or folder.
        file: String,
    },
    /// Another process has locked the folder.
    #[error("`{path}` is in use by another node (hint: is this node already running?)")]
    InUse {
        /// The folder.
        path: PathBuf,
    },
    /// A file is damaged or belongs elsewhere.
    #[error("cannot recover from `{file}`: {damage}")]
    Damaged {
        /// The file.
        file: String,
        /// What is wrong with it.
        damage: Damage,
    },
}

/// Why a file cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Damage {
    /// Synced records are unreadable.
    #[error(
        "byte {at} is damaged, but later records prove that it was synced (hint: the disk lost data; replace this node by a new one with another name)"
    )]
    Middle {
        /// Offset of the first unreadable record.
        at: usize,
    },
    /// The records are readable, but one does not follow from the previous one.
    #[error("the record at byte {at} does not continue the log (hint: a record was lost or misplaced)")]
    Gap {
        /// Offset of the record.
        at: usize,
    },
    /// An entry comes before the start of the log.
    #[error("the entry at byte {at} is from before the start of the log (hint: a file of the log was lost)")]
    Early {
        /// Offset of the record.
        at: usize,
    },
    /// The file belongs to another node.
    #[error("the folder belongs to `{owner}` (hint: every node needs a folder of its own)")]
    Foreign {
        /// The node that wrote it.
        owner: NodeId,
    },
    /// The file has another version, is not a log, or is damaged at its start.
    #[error("the file does not start like a log of version {}", record::VERSION)]
    Header,
    /// The checksum of a snapshot is wrong.
    #[error("the snapshot is damaged (hint: replace this node by a new one with another name)")]
    Snapshot,
    /// Entries between the snapshot and the log are missing.
    #[error("the log starts after entry {base}, and no snapshot covers the entries before")]
    Uncovered {
        /// The entry before the first one in the log.
        base: EntryId,
    },
}

/// Turns an error of the operating system into one that says what the node was doing.
pub(crate) fn failed(action: &'static str, file: &str) -> impl FnOnce(io::Error) -> StorageError {
    move |source| StorageError::Io { action, file: file.to_owned(), source }
}

/// As `failed`, for operations that need room and change nothing if there is none. A sync is not one of them: after a failed
/// sync, written data may be lost.
pub(crate) fn failed_or_full(action: &'static str, file: &str) -> impl FnOnce(io::Error) -> StorageError {
    move |source| match source.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
            StorageError::Full { action, file: file.to_owned() }
        }
        _ => failed(action, file)(source),
    }
}

/// An exclusive lock on a node's folder, released on drop. Two nodes that share a folder would destroy it.
#[derive(Debug)]
pub struct Lock {
    _file: Flock<std::fs::File>,
}

impl Lock {
    /// Creates the folder if it does not exist, and locks it.
    ///
    /// # Errors
    /// When the folder cannot be used, or another process has locked it.
    pub fn take(folder: &Path) -> Result<Lock, StorageError> {
        let path = folder.display().to_string();
        std::fs::create_dir_all(folder).map_err(failed("create", &path))?;
        let options = OpenOptions::new().write(true).create(true).truncate(false).open(folder.join("lock"));
        let file = options.map_err(failed("open the lock in", &path))?;
        let locked = Flock::lock(file, FlockArg::LockExclusiveNonblock);
        let file = locked.map_err(|(_, errno)| match errno {
            Errno::EWOULDBLOCK => StorageError::InUse { path: folder.to_owned() },
            errno => failed("lock", &path)(errno.into()),
        })?;
        Ok(Lock { _file: file })
    }
}

/// A node's data.
pub struct Storage<D: Disk> {
    disk: D,
    node: NodeId,
    segments: Segments,
    batch: BatchProgress,
}

/// How far a batch has come. If the disk is full in between, the next attempt continues here. It must not repeat a step:
/// after a snapshot was installed, the log no longer accepts the entries before it, and the received file has a new name.
#[derive(Debug, Default)]
struct BatchProgress {
    /// Completed steps; each part of a batch has three.
    steps: usize,
    /// Content of a snapshot that was installed.
    restored: Option<Bytes>,
}

/// What the disk held when the node started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Opened {
    /// The state for the Raft core.
    pub recovered: Recovered,
    /// The content of the latest snapshot.
    pub content: Option<Bytes>,
    /// Bytes of an incomplete last write that were cleared.
    pub torn_bytes: u64,
}

/// Settings of a node's storage.
#[derive(Debug, Clone, Copy)]
pub struct StorageOptions {
    /// The node that owns the data.
    pub node: NodeId,
    /// Size of a log segment in bytes. A longer batch makes its segment longer.
    pub segment_bytes: u64,
    /// The rules in force.
    pub rules: Rules,
}

impl<D: Disk> Storage<D> {
    /// Recovers the data on `disk`.
    ///
    /// # Errors
    /// When the disk fails, or synced data are damaged.
    pub fn open(mut disk: D, options: StorageOptions) -> Result<(Storage<D>, Opened), StorageError> {
        let node = options.node;
        let saved = snapshots::open(&mut disk, node)?;
        let Reader { mut segments, mut log, torn_bytes, .. } = Segments::open(&mut disk, options)?;
        let covered = saved.as_ref().map_or(Index(0), |(snapshot, _)| snapshot.last.index);
        if log.base.index > covered {
            let damage = Damage::Uncovered { base: log.base };
            return Err(StorageError::Damaged { file: "log".into(), damage });
        }
        if let Some((snapshot, _)) = &saved
            && !reaches(&log, snapshot)
        {
            // The node died between installing a received snapshot and restarting its log. Or it applied and saved entries
            // that a majority had committed, and died before they were synced here.
            log = LogStart { base: snapshot.last, chain: snapshot.chain, entries: Vec::new() };
            segments.restart(&mut disk, snapshot.last, snapshot.chain)?;
        }
        if segments.is_empty() {
            segments.begin_segment(&mut disk)?;
        }
        let (snapshot, content) = saved.unzip();
        let recovered = Recovered { hard_state: segments.hard_state, snapshot, log };
        let batch = BatchProgress::default();
        Ok((Storage { disk, node, segments, batch }, Opened { recovered, content, torn_bytes }))
    }

    /// Writes a batch and syncs it. Returns the content of a snapshot that was installed with it.
    ///
    /// # Errors
    /// [`StorageError::Full`] when there is no room: the caller must then call this again with the same batch. After any
    /// other error the storage must not be used any more.
    pub fn write(&mut self, writes: &[Write]) -> Result<Option<Bytes>, StorageError> {
        // A snapshot replaces the log. So writes before it go to the old log, and writes after it to the new one.
        let parts = writes.split_inclusive(|write| write.chunk.is_some());
        for (part, first_step) in parts.zip((0..).step_by(3)) {
            let chunk = part.last().and_then(|write| write.chunk.as_ref());
            if self.batch.steps == first_step {
                self.segments.write(&mut self.disk, part)?;
                self.batch.steps += 1;
            }
            if self.batch.steps == first_step + 1 {
                if let Some(chunk) = chunk
                    && let Some(content) = snapshots::receive(&mut self.disk, self.node, chunk)?
                {
                    self.batch.restored = Some(content);
                }
                self.batch.steps += 1;
            }
            if self.batch.steps == first_step + 2 {
                if let Some(Chunk { snapshot, .. }) = chunk.filter(|chunk| chunk.is_last()) {
                    self.segments.restart(&mut self.disk, snapshot.last, snapshot.chain)?;
                    snapshots::drop_before(&mut self.disk, snapshot.last, &BTreeSet::new())?;
                }
                self.batch.steps += 1;
            }
        }
        Ok(std::mem::take(&mut self.batch).restored)
    }

    /// Removes the log segments that the saved snapshot up to `last` covers, and older snapshots that are not `in_use`.
    ///
    /// # Errors
    /// When the disk fails.
    pub fn compact(&mut self, last: EntryId, in_use: &BTreeSet<EntryId>) -> Result<(), StorageError> {
        self.segments.drop_covered(&mut self.disk, last.index)?;
        snapshots::drop_before(&mut self.disk, last, in_use)
    }

    /// Returns the disk.
    pub fn into_disk(self) -> D {
        self.disk
    }

    /// The disk itself.
    pub fn disk(&mut self) -> &mut D {
        &mut self.disk
    }
}

/// Whether the log contains the last entry of the snapshot, so that it continues the snapshot.
fn reaches(log: &LogStart, snapshot: &Snapshot) -> bool {
    let is_last = |id: EntryId, chain: u32| id == snapshot.last && chain == snapshot.chain;
    let entry = snapshot.last.index.0.checked_sub(log.base.index.0 + 1);
    let entry = entry.and_then(|offset| log.entries.get(offset as usize));
    is_last(log.base, log.chain) || entry.is_some_and(|entry: &Entry| is_last(entry.id, entry.chain))
}
