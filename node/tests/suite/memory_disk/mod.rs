//! A disk in memory that can be full for some writes and have room for others.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};

use bytes::Bytes;
use rafture_node::storage::Disk;

/// The files of a node.
#[derive(Debug, Clone, Default)]
pub(crate) struct MemoryDisk {
    pub(crate) files: BTreeMap<String, Vec<u8>>,
    /// Number of operations so far that need room: creating, writing and renaming files.
    pub(crate) operations: usize,
    /// These of them fail because the disk is full, counted from 0.
    pub(crate) full_at: BTreeSet<usize>,
}

impl MemoryDisk {
    fn need_room(&mut self) -> io::Result<()> {
        self.operations += 1;
        match self.full_at.contains(&(self.operations - 1)) {
            true => Err(ErrorKind::StorageFull.into()),
            false => Ok(()),
        }
    }

    fn file(&mut self, name: &str) -> io::Result<&mut Vec<u8>> {
        self.files.get_mut(name).ok_or_else(|| ErrorKind::NotFound.into())
    }
}

impl Disk for MemoryDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.files.keys().cloned().collect())
    }

    fn read(&self, name: &str) -> io::Result<Bytes> {
        self.read_at(name, 0, u64::MAX)
    }

    fn read_at(&self, name: &str, offset: u64, length: u64) -> io::Result<Bytes> {
        let content = self.files.get(name).ok_or(ErrorKind::NotFound)?;
        let rest = &content[content.len().min(offset as usize)..];
        Ok(Bytes::copy_from_slice(&rest[..rest.len().min(length as usize)]))
    }

    fn create(&mut self, name: &str, size: u64) -> io::Result<()> {
        self.need_room()?;
        self.files.insert(name.to_owned(), vec![0; size as usize]);
        Ok(())
    }

    fn write_at(&mut self, name: &str, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.need_room()?;
        let (start, end) = (offset as usize, offset as usize + bytes.len());
        let content = self.file(name)?;
        content.resize(content.len().max(end), 0);
        content[start..end].copy_from_slice(bytes);
        Ok(())
    }

    fn sync(&mut self, name: &str) -> io::Result<()> {
        self.file(name).map(drop)
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        self.need_room()?;
        let content = self.files.remove(from).ok_or(ErrorKind::NotFound)?;
        self.files.insert(to.to_owned(), content);
        Ok(())
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        self.files.remove(name).map(drop).ok_or_else(|| ErrorKind::NotFound.into())
    }

    fn sync_folder(&mut self) -> io::Result<()> {
        Ok(())
    }
}
