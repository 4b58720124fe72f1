//! Reads the data of a node that does not run, and changes no file.

use std::io;
use std::path::Path;

use bytes::Bytes;

use super::{Disk, Folder, SEGMENT_BYTES, Storage, StorageError, StorageOptions};
use crate::raft::{NodeId, Recovered};
use crate::rules::Rules;

/// What `node` would recover from `folder` at its next start.
///
/// # Errors
/// When the folder cannot be read, or synced data are damaged.
pub fn inspect(folder: &Path, node: NodeId) -> Result<Recovered, StorageError> {
    let options = StorageOptions { node, segment_bytes: SEGMENT_BYTES, rules: Rules::ALL };
    Storage::open(ReadOnly(Folder::open(folder)), options).map(|(_, opened)| opened.recovered)
}

/// A folder that ignores the repairs of a recovery.
struct ReadOnly(Folder);

impl Disk for ReadOnly {
    fn list(&self) -> io::Result<Vec<String>> {
        self.0.list()
    }

    fn read(&self, name: &str) -> io::Result<Bytes> {
        self.0.read(name)
    }

    fn read_at(&self, name: &str, offset: u64, length: u64) -> io::Result<Bytes> {
        self.0.read_at(name, offset, length)
    }

    fn create(&mut self, _: &str, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn write_at(&mut self, _: &str, _: u64, _: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn sync(&mut self, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn rename(&mut self, _: &str, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn remove(&mut self, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn sync_folder(&mut self) -> io::Result<()> {
        Ok(())
    }
}
