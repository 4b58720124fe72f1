//! Recovers a copy of a node's data in memory, and changes no file.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::Path;

use bytes::{Bytes, BytesMut};

use crate::raft::{NodeId, Recovered};
use crate::rules::Rules;
use crate::storage::{
    Disk, Folder, SEGMENT_BYTES, Storage, StorageError, StorageOptions, failed, segments, snapshots,
};

/// What `node`, which does not run, would recover from `folder` at its next start.
///
/// # Errors
/// When the folder cannot be read, or synced data are damaged.
pub fn inspect(folder: &Path, node: NodeId) -> Result<Recovered, StorageError> {
    let options = StorageOptions { node, segment_bytes: SEGMENT_BYTES, rules: Rules::ALL };
    let copy = DiskCopy::of(&Folder::open(folder)).map_err(failed("read", &folder.display().to_string()))?;
    Storage::open(copy, options).map(|(_, opened)| opened.recovered)
}

/// The log and the snapshots of a node, in memory.
#[derive(Clone, Default)]
pub(super) struct DiskCopy {
    files: BTreeMap<String, Bytes>,
    /// What happens to the next write.
    pub(super) failure: Option<DiskFault>,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum DiskFault {
    /// It fails with this error.
    Write(ErrorKind),
    /// It seems to succeed. Then its sync fails, and its data is lost.
    Sync,
}

impl DiskCopy {
    pub(super) fn of(disk: &dyn Disk) -> io::Result<DiskCopy> {
        let names = disk.list()?.into_iter();
        let names = names.filter(|name| segments::sequence(name).is_some() || snapshots::is_complete(name));
        names
            .map(|name| disk.read(&name).map(|content| (name, content)))
            .collect::<io::Result<_>>()
            .map(|files| DiskCopy { files, failure: None })
    }

    fn take(&mut self, name: &str) -> io::Result<Bytes> {
        self.files.remove(name).ok_or_else(|| ErrorKind::NotFound.into())
    }
}

impl Disk for DiskCopy {
    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.files.keys().cloned().collect())
    }

    fn read(&self, name: &str) -> io::Result<Bytes> {
        self.files.get(name).cloned().ok_or_else(|| ErrorKind::NotFound.into())
    }

    fn read_at(&self, name: &str, offset: u64, length: u64) -> io::Result<Bytes> {
        let content = self.read(name)?;
        Ok(content.slice(content.len().min(offset as usize)..content.len().min((offset + length) as usize)))
    }

    fn create(&mut self, name: &str, size: u64) -> io::Result<()> {
        self.files.insert(name.to_owned(), vec![0; size as usize].into());
        Ok(())
    }

    fn write_at(&mut self, name: &str, offset: u64, bytes: &[u8]) -> io::Result<()> {
        match self.failure {
            Some(DiskFault::Write(error)) => {
                self.failure = None;
                return Err(error.into());
            }
            Some(DiskFault::Sync) => return Ok(()),
            None => {}
        }
        let (mut content, end) = (BytesMut::from(self.take(name)?), offset as usize + bytes.len());
        content.resize(content.len().max(end), 0);
        content[offset as usize..end].copy_from_slice(bytes);
        self.files.insert(name.to_owned(), content.freeze());
        Ok(())
    }

    fn sync(&mut self, _: &str) -> io::Result<()> {
        let failure = self.failure.take_if(|failure| matches!(failure, DiskFault::Sync));
        failure.map_or(Ok(()), |_| Err(ErrorKind::Other.into()))
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        let content = self.take(from)?;
        self.files.insert(to.to_owned(), content);
        Ok(())
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        self.take(name).map(drop)
    }

    fn sync_folder(&mut self) -> io::Result<()> {
        Ok(())
    }
}
