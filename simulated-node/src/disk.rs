//! A disk in memory. It knows which data was synced, and can lose the rest in a crash.
//!
//! It promises only what storage may rely on: a synced file keeps its content, and a synced folder keeps its names. Data that
//! was not synced may survive a crash in whole, in part, or not at all. Changes of names survive in order, as in a journal.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};

use bytes::Bytes;
use rafture_node::storage::Disk;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

/// Bytes that a disk writes either completely or not at all.
const SECTOR: usize = 512;

/// What a disk has no room for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Full {
    /// There is room for everything.
    #[default]
    No,
    /// New files, and writes that make a file longer.
    Growth,
    /// Any write, as on a file system that never writes in place.
    Writes,
}

/// The files of one node.
#[derive(Debug, Default, Clone)]
pub struct SimDisk {
    files: BTreeMap<u64, File>,
    names: BTreeMap<String, u64>,
    /// The names at the last sync of the folder.
    synced_names: BTreeMap<String, u64>,
    /// Changes of names since then, in order.
    changes: Vec<Change>,
    next_file: u64,
    /// The process crashes after this many operations; all later ones fail.
    pub operations_left: Option<u32>,
    /// The next sync of a file fails.
    pub fails: bool,
    /// Which writes find no room.
    pub(crate) full: Full,
}

#[derive(Debug, Default, Clone)]
struct File {
    content: Vec<u8>,
    /// The content at the last sync.
    synced: Vec<u8>,
    /// Writes since the last sync: offset and length.
    unsynced: Vec<(usize, usize)>,
    /// Offset of the last synced write. It proves that everything before it was synced earlier.
    proven: usize,
}

#[derive(Debug, Clone)]
enum Change {
    Created(String, u64),
    Renamed(String, String),
    Removed(String),
}

/// Decides what happens to data that was not synced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Crash {
    /// The process crashes, the machine does not: all writes survive.
    Process,
    /// The machine loses power: each write that was not synced survives, or is lost.
    Power,
    /// The machine loses power, and each sector of a write survives, or is lost.
    Torn,
}

impl SimDisk {
    pub(crate) fn crash(&mut self, crash: Crash, random: &mut ChaCha8Rng) {
        self.operations_left = None;
        if crash == Crash::Process {
            return;
        }
        let kept = random.random_range(0..=self.changes.len());
        let mut names = self.synced_names.clone();
        for change in self.changes.drain(..).take(kept) {
            change.apply(&mut names);
        }
        for file in self.files.values_mut() {
            file.crash(crash, random);
        }
        self.files.retain(|file, _| names.values().any(|named| named == file));
        self.synced_names.clone_from(&names);
        self.names = names;
    }

    /// Flips a random bit of the latest snapshot or log file. The node can know that it was synced. Returns whether there was such a bit.
    pub(crate) fn flip(&mut self, random: &mut ChaCha8Rng) -> bool {
        let latest =
            |prefix| self.names.iter().rfind(|(name, _)| name.starts_with(prefix)).map(|(_, file)| *file);
        let snapshot = latest("snapshot-").filter(|_| random.random_bool(0.3));
        let Some(file) = snapshot.or(latest("log-")).and_then(|file| self.files.get_mut(&file)) else {
            return false;
        };
        let proven = if snapshot.is_some() { file.synced.len() } else { file.proven };
        if proven == 0 {
            return false;
        }
        let (at, bit) = (random.random_range(0..proven), random.random_range(0..8));
        file.content[at] ^= 1 << bit;
        file.synced[at] ^= 1 << bit;
        true
    }

    /// Counts an operation that changes the disk.
    fn count_operation(&mut self) -> io::Result<()> {
        match &mut self.operations_left {
            Some(0) => Err(io::Error::other("the process has crashed")),
            Some(left) => {
                *left -= 1;
                Ok(())
            }
            None => Ok(()),
        }
    }

    fn file(&self, name: &str) -> io::Result<&File> {
        let file = self.names.get(name).and_then(|file| self.files.get(file));
        file.ok_or_else(|| ErrorKind::NotFound.into())
    }

    fn file_mut(&mut self, name: &str) -> io::Result<&mut File> {
        let file = self.names.get(name).and_then(|file| self.files.get_mut(file));
        file.ok_or_else(|| ErrorKind::NotFound.into())
    }

    fn change(&mut self, change: Change) {
        change.clone().apply(&mut self.names);
        self.changes.push(change);
    }
}

impl Change {
    fn apply(self, names: &mut BTreeMap<String, u64>) {
        match self {
            Change::Created(name, file) => {
                names.insert(name, file);
            }
            Change::Renamed(from, to) => {
                if let Some(file) = names.remove(&from) {
                    names.insert(to, file);
                }
            }
            Change::Removed(name) => {
                names.remove(&name);
            }
        }
    }
}

impl File {
    fn crash(&mut self, crash: Crash, random: &mut ChaCha8Rng) {
        for (start, length) in std::mem::take(&mut self.unsynced) {
            let unit = if crash == Crash::Torn { SECTOR } else { usize::MAX };
            let mut at = start;
            while at < start + length {
                let end = (at / unit + 1).saturating_mul(unit).min(start + length);
                if random.random_bool(0.5) {
                    self.keep(at, end);
                }
                at = end;
            }
        }
        self.content.clone_from(&self.synced);
    }

    fn keep(&mut self, start: usize, end: usize) {
        if self.synced.len() < end {
            self.synced.resize(end, 0);
        }
        let end = end.min(self.content.len());
        if start < end {
            self.synced[start..end].copy_from_slice(&self.content[start..end]);
        }
    }
}

impl Disk for SimDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.names.keys().cloned().collect())
    }

    fn read(&self, name: &str) -> io::Result<Bytes> {
        Ok(Bytes::copy_from_slice(&self.file(name)?.content))
    }

    fn read_at(&self, name: &str, offset: u64, length: u64) -> io::Result<Bytes> {
        let content = &self.file(name)?.content;
        let start = (offset as usize).min(content.len());
        let end = (start + length as usize).min(content.len());
        Ok(Bytes::copy_from_slice(&content[start..end]))
    }

    fn create(&mut self, name: &str, size: u64) -> io::Result<()> {
        self.count_operation()?;
        if self.full != Full::No {
            return Err(ErrorKind::StorageFull.into());
        }
        self.next_file += 1;
        // Real nodes prepare files in advance, so the zeros are synced already.
        let zeros = vec![0; size as usize];
        let file = File { content: zeros.clone(), synced: zeros, ..File::default() };
        self.files.insert(self.next_file, file);
        self.change(Change::Created(name.to_owned(), self.next_file));
        Ok(())
    }

    fn write_at(&mut self, name: &str, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.count_operation()?;
        let full = self.full;
        let file = self.file_mut(name)?;
        let start = offset as usize;
        let end = start + bytes.len();
        let grows = file.content.len() < end;
        if full == Full::Writes || full == Full::Growth && grows {
            return Err(ErrorKind::StorageFull.into());
        }
        if grows {
            file.content.resize(end, 0);
        }
        file.content[start..end].copy_from_slice(bytes);
        file.unsynced.push((start, bytes.len()));
        Ok(())
    }

    fn sync(&mut self, name: &str) -> io::Result<()> {
        self.count_operation()?;
        let fails = std::mem::take(&mut self.fails);
        let file = self.file_mut(name)?;
        if fails {
            // As on Linux: the written data can still be read, but no later sync saves it.
            file.unsynced.clear();
            return Err(io::Error::other("the disk has failed"));
        }
        for (start, length) in std::mem::take(&mut file.unsynced) {
            file.keep(start, start + length);
            // Zeros only clear an interrupted write.
            if file.content[start] != 0 {
                file.proven = start;
            }
        }
        Ok(())
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        self.count_operation()?;
        self.file(from)?;
        self.change(Change::Renamed(from.to_owned(), to.to_owned()));
        Ok(())
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        self.count_operation()?;
        self.file(name)?;
        self.change(Change::Removed(name.to_owned()));
        Ok(())
    }

    fn sync_folder(&mut self) -> io::Result<()> {
        self.count_operation()?;
        self.changes.clear();
        self.synced_names.clone_from(&self.names);
        self.files.retain(|file, _| self.synced_names.values().any(|named| named == file));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn synced_data_survives_and_other_data_may_be_lost() {
        let (mut kept, mut lost) = (0, 0);
        for seed in 0..50 {
            let mut disk = SimDisk::default();
            disk.create("a", 0).expect("room");
            disk.write_at("a", 0, b"safe").expect("room");
            disk.sync("a").expect("a disk");
            disk.sync_folder().expect("a disk");
            disk.write_at("a", 4, b"maybe").expect("room");
            disk.create("b", 0).expect("room");
            let mut process = ChaCha8Rng::seed_from_u64(seed);
            disk.crash(Crash::Process, &mut process);
            assert_eq!(&disk.read("a").expect("a file")[..], b"safemaybe");
            disk.crash(Crash::Power, &mut process);
            let content = disk.read("a").expect("its name was synced");
            assert!(content.starts_with(b"safe"));
            if content.len() > 4 { kept += 1 } else { lost += 1 }
        }
        assert!(kept > 5 && lost > 5, "{kept} kept, {lost} lost");
    }

    #[test]
    fn after_a_failed_sync_only_data_that_is_written_again_is_safe() {
        let mut disk = SimDisk::default();
        disk.create("a", 0).expect("room");
        disk.sync_folder().expect("a disk");
        disk.write_at("a", 0, b"once").expect("room");
        disk.fails = true;
        disk.sync("a").expect_err("it fails");
        disk.write_at("a", 4, b"more").expect("room");
        disk.sync("a").expect("it works again");
        assert_eq!(&disk.read("a").expect("a file")[..], b"oncemore");
        disk.crash(Crash::Power, &mut ChaCha8Rng::seed_from_u64(1));
        assert_eq!(&disk.read("a").expect("a file")[..], b"\0\0\0\0more");
    }

    #[test]
    fn changes_of_names_survive_in_order() {
        for seed in 0..50 {
            let mut disk = SimDisk::default();
            disk.create("old", 0).expect("room");
            disk.sync_folder().expect("a disk");
            disk.create("new", 0).expect("room");
            disk.rename("new", "old").expect("a file");
            disk.create("next", 0).expect("room");
            disk.crash(Crash::Power, &mut ChaCha8Rng::seed_from_u64(seed));
            let names = disk.list().expect("names");
            assert!(names.contains(&"old".to_owned()), "{names:?}");
            assert!(!(names.contains(&"new".to_owned()) && names.contains(&"next".to_owned())), "{names:?}");
        }
    }
}
