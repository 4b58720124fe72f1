//! Checks that a node would survive a power loss now, without waiting for one.
//!
//! Most storage bugs need a crash at a certain moment. A run has only a few dozen crashes.
//!
//! The disk wrapper [`Watched`] tracks what is not synced. It also starts the trials in `crashes`.

use std::collections::BTreeSet;
use std::io;

use bytes::Bytes;

use super::crashes::{Crashes, Pace, Point};
use super::{Disk, StorageOptions, segments, snapshots};
use crate::raft::{EntryId, NodeId, Recovered, Write};

/// A disk that remembers what is not synced.
#[derive(Debug)]
pub struct Watched<D> {
    disk: D,
    /// Files with writes that are not synced.
    contents: BTreeSet<String>,
    /// New names that are not synced.
    names: BTreeSet<String>,
    crashes: Option<Crashes>,
    /// The first mistake that was not reported yet.
    mistake: Option<String>,
}

impl<D: Disk> Watched<D> {
    /// A disk on which everything is synced.
    pub fn new(disk: D) -> Watched<D> {
        Watched { disk, contents: BTreeSet::new(), names: BTreeSet::new(), crashes: None, mistake: None }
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
    pub fn note_snapshot(&mut self, last: EntryId) {
        if let Some(crashes) = &mut self.crashes {
            crashes.note_snapshot(last);
        }
    }

    /// What `node` did wrong since the last call, if it relies on all its files now.
    pub fn mistake(&mut self, node: NodeId) -> Option<String> {
        let unsynced = self.unsynced().map(|unsynced| format!("continues before {unsynced} is synced"));
        self.mistake.take().or(unsynced).map(|mistake| format!("{node} {mistake}"))
    }

    fn try_crash(&mut self, point: Point, torn: Option<(&str, u64, &[u8])>) {
        if let (Some(crashes), None) = (&mut self.crashes, &self.mistake) {
            self.mistake = crashes.try_at(point, &self.disk, torn);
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
            self.mistake.get_or_insert(format!("renames `{from}` before it is synced"));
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
            self.mistake.get_or_insert(format!("removes `{name}` before {unsynced} is synced"));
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::{Entry, HardState, Index, Payload, Term, WriteId};
    use crate::rules::{Rule, Rules};
    use crate::storage::{Folder, Storage};

    const NODE: NodeId = NodeId(1);

    /// What the checks say after one write of `count` entries by a node with these rules.
    fn mistake(rules: Rules, count: u64, hard_state: Option<HardState>) -> Option<String> {
        let folder = tempfile::tempdir().expect("a folder");
        let options = StorageOptions { node: NODE, segment_bytes: 4096, rules };
        let (mut storage, opened) =
            Storage::open(Watched::at_start(Folder::open(folder.path())), options).expect("a disk");
        storage.disk().try_crashes(options, &opened.recovered, Pace::Count);
        let mut entries: Vec<Entry> = Vec::new();
        for index in (1..=count).map(Index) {
            let chain = entries.last().map_or(0, |last| last.chain);
            entries.push(Entry::new(EntryId { term: Term(2), index }, Payload::Noop, chain));
        }
        let writes = [Write { id: WriteId(1), hard_state, entries, chunk: None }];
        storage.write(&writes).expect("room");
        storage.disk().note_writes(&writes);
        storage.disk().mistake(NODE)
    }

    #[test]
    fn data_that_a_restart_would_lose_is_found_without_a_restart() {
        let vote = Some(HardState { term: Term(2), vote: Some(NODE) });
        assert_eq!(mistake(Rules::ALL, 1, vote), None);
        for (rule, part) in [
            (Rule::SyncFollowsTheWrite, "n1 continues before `log-"),
            (Rule::VoteIsPersistent, "it loses its term or vote"),
            (Rule::LogIsPersistent, "it loses synced data"),
            (Rule::TornWritesAreCleared, "a crash in the middle of a write"),
        ] {
            let found = mistake(Rules::without(rule), 1, vote).unwrap_or_default();
            assert!(found.contains(part), "{rule:?}: {found}");
        }
    }

    /// The index of the last entry decides what a trial does to the disk.
    #[test]
    fn bad_disks_are_tried_and_a_correct_node_survives_them() {
        let found = |rules| (1..=60).find_map(|count| mistake(rules, count, None));
        assert_eq!(found(Rules::ALL), None);
        let found = found(Rules::without(Rule::SyncedDamageIsFatal)).unwrap_or_default();
        assert!(found.contains("would not survive a flipped bit"), "{found}");
    }

    #[test]
    fn a_file_needs_a_sync_before_its_new_name_and_its_folder_after_it() -> io::Result<()> {
        let folder = tempfile::tempdir()?;
        let mut disk = Watched::new(Folder::open(folder.path()));
        disk.create("making", 0)?;
        disk.write_at("making", 0, b"state")?;
        assert_eq!(disk.mistake(NODE), None, "recovery does not need this file");
        disk.rename("making", "snapshot-1")?;
        assert!(disk.mistake(NODE).is_some_and(|found| found.contains("renames `making`")));
        assert!(disk.mistake(NODE).is_some_and(|found| found.contains("the folder of `snapshot-1`")));
        disk.sync_folder()?;
        assert_eq!(disk.mistake(NODE), None);
        Ok(())
    }
}
