//! Checks that a node would survive a power loss now, without waiting for one.
//!
//! Most storage bugs need a crash at a certain moment. A run has only a few dozen crashes.
//!
//! The disk wrapper [`Watched`] tracks what is not synced. It also starts the trial crashes.

use std::collections::BTreeSet;
use std::io;

use bytes::Bytes;

use super::findings::Finding;
use super::trial_crashes::{Crashes, Pace, Point};
use crate::raft::{EntryId, NodeId, Recovered, Write};
use crate::storage::{Disk, StorageOptions, segments, snapshots};

/// A disk that remembers what is not synced.
#[derive(Debug)]
pub struct Watched<D> {
    disk: D,
    /// Files with writes that are not synced.
    contents: BTreeSet<String>,
    /// New names that are not synced.
    names: BTreeSet<String>,
    crashes: Option<Crashes>,
    /// The first finding that was not reported yet.
    finding: Option<Finding>,
}

impl<D: Disk> Watched<D> {
    /// A disk on which everything is synced.
    pub fn new(disk: D) -> Watched<D> {
        Watched { disk, contents: BTreeSet::new(), names: BTreeSet::new(), crashes: None, finding: None }
    }

    /// The disk of a node that starts. The process before it may not have synced its last write to the log.
    pub fn at_start(disk: D) -> Watched<D> {
        let last = disk
            .list()
            .unwrap_or_default()
            .into_iter()
            .filter(|name| segments::sequence(name).is_some())
            .max();
        Watched { contents: last.into_iter().collect(), ..Watched::new(disk) }
    }

    /// From now on, tries crashes. The node has just recovered this state.
    pub fn try_crashes(&mut self, options: StorageOptions, recovered: &Recovered, pace: Pace) {
        self.crashes = Some(Crashes::new(options, recovered, pace));
    }

    /// The disk itself.
    pub fn inner(&mut self) -> &mut D {
        &mut self.disk
    }

    /// Returns the disk.
    pub fn into_inner(self) -> D {
        self.disk
    }

    /// Notes that the node counts these writes as synced.
    pub fn note_writes(&mut self, writes: &[Write]) {
        if let Some(crashes) = &mut self.crashes
            && let Some(point) = writes.iter().map(|write| crashes.note_write(write)).max()
        {
            self.try_crash(point, None);
        }
    }

    /// Notes that the node has saved a snapshot up to this entry.
    pub(crate) fn note_snapshot(&mut self, last: EntryId) {
        if let Some(crashes) = &mut self.crashes {
            crashes.note_snapshot(last);
        }
    }

    /// What `node` did wrong since the last call, if it relies on all its files now.
    pub fn mistake(&mut self, node: NodeId) -> Option<String> {
        let unsynced = self
            .unsynced()
            .map(|what| Finding::new("sync-before-use", format!("continues before {what} is synced")));
        self.finding.take().or(unsynced).map(|finding| finding.sentence(node))
    }

    fn try_crash(&mut self, point: Point, torn: Option<(&str, u64, &[u8])>) {
        if let (Some(crashes), None) = (&mut self.crashes, &self.finding) {
            self.finding = crashes.try_at(point, &self.disk, torn);
        }
    }

    /// Something that recovery needs, and that is not synced.
    fn unsynced(&self) -> Option<String> {
        let is_needed = |name: &&String| !snapshots::is_temporary(name);
        let content = self.contents.iter().find(is_needed).map(|name| format!("`{name}`"));
        content.or_else(|| self.names.iter().find(is_needed).map(|name| format!("the folder of `{name}`")))
    }
}

impl<D: Disk> Disk for Watched<D> {
    fn list(&self) -> io::Result<Vec<String>> {
        self.disk.list()
    }

    fn read(&self, name: &str) -> io::Result<Bytes> {
        self.disk.read(name)
    }

    fn read_at(&self, name: &str, offset: u64, length: u64) -> io::Result<Bytes> {
        self.disk.read_at(name, offset, length)
    }

    fn create(&mut self, name: &str, size: u64) -> io::Result<()> {
        self.disk.create(name, size)?;
        self.names.insert(name.to_owned());
        Ok(())
    }

    fn write_at(&mut self, name: &str, offset: u64, bytes: &[u8]) -> io::Result<()> {
        if !snapshots::is_temporary(name) {
            let point = if offset == 0 { Point::TornHeader } else { Point::TornBatch };
            self.try_crash(point, Some((name, offset, &bytes[..bytes.len() * 3 / 4])));
        }
        self.contents.insert(name.to_owned());
        self.disk.write_at(name, offset, bytes)
    }

    fn sync(&mut self, name: &str) -> io::Result<()> {
        self.disk.sync(name)?;
        self.contents.remove(name);
        Ok(())
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        self.disk.rename(from, to)?;
        if self.contents.remove(from) {
            self.finding.get_or_insert(Finding::new(
                "sync-before-rename",
                format!("renames `{from}` before it is synced"),
            ));
        }
        self.names.remove(from);
        self.names.insert(to.to_owned());
        self.try_crash(Point::Renamed, None);
        Ok(())
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        self.contents.remove(name);
        self.names.remove(name);
        if let Some(unsynced) = self.unsynced().filter(|_| segments::sequence(name).is_some()) {
            let deed = format!("removes `{name}` before {unsynced} is synced");
            self.finding.get_or_insert(Finding::new("sync-before-remove", deed));
        }
        self.disk.remove(name)?;
        self.try_crash(Point::Removed, None);
        Ok(())
    }

    fn sync_folder(&mut self) -> io::Result<()> {
        self.disk.sync_folder()?;
        self.names.clear();
        Ok(())
    }
}
