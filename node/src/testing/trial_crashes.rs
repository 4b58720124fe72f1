//! Tries crashes on copies of the files of a running node, as crash testers of file systems do (Pillai and others, OSDI 2014).
//!
//! A trial recovers the copy, appends an entry, and recovers it again. The second recovery shows whether the first one has repaired the files.
//! In some trials the append fails, or a bit of the synced data is flipped after it. In others, snapshots arrive.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::findings::Finding;
use super::inspect::{DiskCopy, DiskFault};
use crate::raft::{
    Chunk, Entry, EntryId, HardState, Index, Payload, Recovered, Snapshot, Time, Write, WriteId,
};
use crate::storage::{Disk, Opened, Storage, StorageError, StorageOptions, save};

/// To read a longer log would delay the next write too much.
const ENTRIES_MAX: u64 = 5000;
/// After a trial, the node works this many times as long before the next one at the same point.
const WORK_PER_TRIAL: u32 = 200;
/// A pause of the process can make a trial very long.
const INTERVAL_MAX: Duration = Duration::from_secs(5);
/// Without a clock, one in this many frequent writes has a trial.
const WRITES_PER_TRIAL: u64 = 64;

/// How often a node makes trials.
#[derive(Debug, Clone, Copy)]
pub enum Pace {
    /// They take a small share of the time, by this clock.
    Time(fn() -> Time),
    /// At all rare points, and after a fixed share of the writes. A simulation then repeats exactly.
    Count,
}

/// What may happen to the first write after a recovery, and the words for it.
const FAILURES: [(DiskFault, &str); 3] = [
    (DiskFault::Write(ErrorKind::StorageFull), "a full disk"),
    (DiskFault::Write(ErrorKind::Other), "a failed write"),
    (DiskFault::Sync, "a failed sync"),
];

/// A copy of the files, and what a recovery has found in it.
type Restarted = (Storage<DiskCopy>, Opened);

/// When the node crashes. Each point has its own share of the time, so that rare ones are tried nearly always.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Point {
    TornHeader,
    TornBatch,
    Renamed,
    Removed,
    /// All writes are complete, and the last ones had only entries.
    Appended,
    /// All writes are complete, and the last ones had a vote, a snapshot, or entries that replace others.
    Changed,
}

/// What a node must find in its folder after a crash.
#[derive(Debug)]
pub(super) struct Crashes {
    options: StorageOptions,
    hard_state: HardState,
    last: EntryId,
    /// The end of the latest snapshot.
    covered: Index,
    pace: Pace,
    /// When the next trial at each point may begin: the time, or the number of writes.
    due: BTreeMap<Point, u64>,
    writes: u64,
}

impl Crashes {
    pub(super) fn new(options: StorageOptions, recovered: &Recovered, pace: Pace) -> Crashes {
        let (hard_state, covered) = (recovered.hard_state, recovered.log.base.index);
        Crashes {
            options,
            hard_state,
            last: recovered.log.last().0,
            covered,
            pace,
            due: BTreeMap::new(),
            writes: 0,
        }
    }

    /// Notes a write that is synced. Returns the point after it.
    pub(super) fn note_write(&mut self, write: &Write) -> Point {
        self.writes += 1;
        let appends = write.entries.first().is_some_and(|first| first.id.index > self.last.index);
        self.hard_state = write.hard_state.unwrap_or(self.hard_state);
        self.last = write.entries.last().map_or(self.last, |entry| entry.id);
        if let Some(chunk) = write.chunk.as_ref().filter(|chunk| chunk.is_last()) {
            self.last = chunk.snapshot.last;
            self.note_snapshot(self.last);
        }
        if appends && write.hard_state.is_none() { Point::Appended } else { Point::Changed }
    }

    pub(super) fn note_snapshot(&mut self, last: EntryId) {
        self.covered = self.covered.max(last.index);
    }

    /// Makes a trial if one is due, and says what the node does wrong. `torn` is the part of a write that reaches the disk.
    pub(super) fn try_at(
        &mut self,
        point: Point,
        disk: &dyn Disk,
        torn: Option<(&str, u64, &[u8])>,
    ) -> Option<Finding> {
        let began = match self.pace {
            Pace::Time(now) => now().0,
            Pace::Count => self.writes,
        };
        if self.last.index.0 > self.covered.0 + ENTRIES_MAX
            || self.due.get(&point).is_some_and(|due| began < *due)
        {
            return None;
        }
        // An error of the disk is not a fault of the node.
        let mut copy = DiskCopy::of(disk).ok()?;
        if let Some((name, offset, bytes)) = torn {
            copy.write_at(name, offset, bytes).ok()?;
        }
        let survived = self.recover(copy, point).and_then(|restarted| match point {
            Point::Appended => self.try_bad_disk(restarted),
            Point::Changed => {
                let (mut storage, opened) = restarted;
                let (copy, (end, _)) = (storage.disk().clone(), opened.recovered.log.last());
                let transferred = self.try_transfers(storage, &opened.recovered);
                transferred.map_err(fatal("snapshot-transfer", "an interrupted snapshot transfer"))?;
                self.try_installation(copy, end)
            }
            _ => Ok(()),
        });
        let due = match (self.pace, point) {
            (Pace::Time(now), _) => (now() + INTERVAL_MAX.min(WORK_PER_TRIAL * (now() - Time(began)))).0,
            (Pace::Count, Point::TornHeader | Point::Renamed | Point::Removed) => began,
            (Pace::Count, Point::Changed) => began + WRITES_PER_TRIAL / 8,
            (Pace::Count, Point::TornBatch | Point::Appended) => began + WRITES_PER_TRIAL,
        };
        self.due.insert(point, due);
        survived.err()
    }

    /// Returns the second recovery.
    fn recover(&self, copy: DiskCopy, point: Point) -> Result<Restarted, Finding> {
        let crash = match point {
            Point::TornHeader => "a crash while it begins a log segment",
            Point::TornBatch => "a crash in the middle of a write",
            Point::Renamed => "a crash while it installs a snapshot",
            Point::Removed => "a crash while it removes old files",
            Point::Appended | Point::Changed => "a crash after a sync",
        };
        // Every second append begins a segment. What the recovery has left in the old one is then in the middle of the log.
        let segment_bytes = if self.writes.is_multiple_of(2) { self.options.segment_bytes } else { 0 };
        let (storage, opened) = open(copy, StorageOptions { segment_bytes, ..self.options })
            .map_err(fatal("crash-recovery", crash))?;
        let (recovered, is_idle) = (opened.recovered, matches!(point, Point::Appended | Point::Changed));
        let (hard_state, (last, _)) = (recovered.hard_state, recovered.log.last());
        if hard_state.term < self.hard_state.term || is_idle && hard_state != self.hard_state {
            let problem = format!("it loses its term or vote of term {}", self.hard_state.term);
            return Err(fatal("crash-keeps-vote", crash)(problem));
        }
        // A snapshot of committed entries can reach the disk before these entries do. Then it replaces the log.
        let is_replaced = recovered.snapshot.as_ref().is_some_and(|snapshot| snapshot.last == last)
            && (last.index > self.last.index || last.term != self.last.term);
        if is_idle && last != self.last && !is_replaced {
            let problem = format!("it has synced its log up to {}, but recovers it up to {last}", self.last);
            return Err(fatal("crash-keeps-log", crash)(problem));
        }
        let appended =
            self.append(storage, &recovered).map_err(|problem| format!("at the second restart, {problem}"));
        appended.map_err(fatal("second-restart", crash))
    }

    /// Appends an entry, and recovers the files. The entry must be there if its write has succeeded.
    fn append(&self, mut storage: Storage<DiskCopy>, before: &Recovered) -> Result<Restarted, String> {
        let (last, chain) = before.log.last();
        let next = EntryId { index: last.index.next(), ..last };
        let entries = vec![Entry::new(next, Payload::Noop, chain)];
        let writes = [Write { id: WriteId(0), hard_state: None, entries, chunk: None }];
        let written = match storage.write(&writes) {
            Err(StorageError::Full { .. }) => storage.write(&writes),
            written => written,
        };
        storage.disk().failure = None;
        let (storage, opened) = open(storage.into_disk(), self.options)?;
        let expected = (before.hard_state, if written.is_ok() { next } else { last });
        if (opened.recovered.hard_state, opened.recovered.log.last().0) != expected {
            return Err("it loses synced data".into());
        }
        Ok((storage, opened))
    }

    /// Receives a part of one snapshot, and then the whole of another, as after a change of the leader. Recovery must find the second.
    fn try_transfers(&self, mut storage: Storage<DiskCopy>, before: &Recovered) -> Result<(), String> {
        let (hard_state, (end, _)) = (before.hard_state, before.log.last());
        let snapshot = |ahead, size| {
            let last = EntryId { index: Index(end.index.0 + ahead), ..end };
            Snapshot { last, chain: 0, configuration: Arc::default(), size }
        };
        let (state, sum) = (&b"data"[..], crc32c::crc32c(b"data").to_le_bytes());
        let (old, new) = (snapshot(1, 100), snapshot(2, 8));
        for (snapshot, offset, data) in [(&old, 0, &[1; 50][..]), (&new, 0, state), (&new, 4, &sum)] {
            let chunk = Some(Chunk { snapshot: snapshot.clone(), offset, data: data.to_vec().into() });
            let write = Write { id: WriteId(0), hard_state: None, entries: Vec::new(), chunk };
            storage.write(&[write]).map_err(|error| error.to_string())?;
        }
        let (_, Opened { recovered, content, .. }) = open(storage.into_disk(), self.options)?;
        if (recovered.hard_state, recovered.snapshot, content) != (hard_state, Some(new), Some(state.into()))
        {
            return Err("it loses its vote, or the snapshot that it installs next".into());
        }
        Ok(())
    }

    /// Crashes after a snapshot is complete, and before it has replaced the log. The snapshot ends after the `end` of the log, or
    /// with another entry at the same index.
    pub(super) fn try_installation(&self, mut copy: DiskCopy, end: EntryId) -> Result<(), Finding> {
        let install = || {
            let last = EntryId { term: end.term.next(), index: Index(end.index.0 + self.writes % 2) };
            let snapshot = Snapshot { last, chain: 0, configuration: Arc::default(), size: 0 };
            save(&mut copy, self.options.node, snapshot, &[]).map_err(|error| error.to_string())?;
            let (storage, opened) = open(copy, self.options)?;
            self.append(storage, &opened.recovered).map(drop)
        };
        install().map_err(fatal("snapshot-installation", "an interrupted installation of a snapshot"))
    }

    /// Lets one write fail, or flips one bit. The node may stop, but it must not continue with other data.
    fn try_bad_disk(&self, (mut storage, opened): Restarted) -> Result<(), Finding> {
        let mut random = ChaCha8Rng::seed_from_u64(self.last.index.0);
        let flip = flipped_byte(storage.disk(), &mut random);
        let (failure, words) = FAILURES.get(random.random_range(0..=FAILURES.len())).copied().unzip();
        storage.disk().failure = failure;
        let appended = self.append(storage, &opened.recovered);
        let (storage, intact) = appended.map_err(fatal("failed-write", words.unwrap_or("a restart")))?;
        // Without a later write, the damage could be that of a torn write.
        let Some((name, offset, byte)) = flip.filter(|_| failure.is_none()) else { return Ok(()) };
        let mut copy = storage.into_disk();
        copy.write_at(&name, offset, &[byte]).expect("an append removes no file");
        match Storage::open(copy, self.options) {
            Ok((_, damaged)) if damaged != intact => {
                let problem =
                    format!("it starts with other data than it has synced in byte {offset} of `{name}`");
                Err(fatal("flipped-bit", "a flipped bit")(problem))
            }
            _ => Ok(()),
        }
    }
}

/// The finding of the check `name`: the node would not survive `event`, because of a problem.
fn fatal(name: &'static str, event: &'static str) -> impl FnOnce(String) -> Finding {
    move |problem| Finding::new(name, format!("would not survive {event}: {problem}"))
}

/// Recovers a copy. Its log must continue its snapshot.
fn open(copy: DiskCopy, options: StorageOptions) -> Result<Restarted, String> {
    let (storage, opened) = Storage::open(copy, options).map_err(|error| error.to_string())?;
    let Recovered { snapshot, log, .. } = &opened.recovered;
    let last = snapshot.as_ref().map_or(EntryId::default(), |snapshot| snapshot.last);
    if log.base != last && log.entries.iter().all(|entry| entry.id != last) {
        return Err(format!("its snapshot ends with {last}, but its log does not have that entry"));
    }
    Ok((storage, opened))
}

/// A byte that is in use, with one bit flipped: its file, its offset and its new value.
fn flipped_byte(copy: &DiskCopy, random: &mut ChaCha8Rng) -> Option<(String, u64, u8)> {
    let name = copy.list().ok()?.choose(random)?.clone();
    let content = copy.read(&name).ok()?;
    let offset = random.random_range(0..=content.iter().rposition(|&byte| byte != 0)?);
    Some((name, offset as u64, content[offset] ^ (1 << random.random_range(0..8))))
}
