//! Changes of names since their folders were synced, in order, so that they can be undone.
//!
//! Names become durable in the order in which they changed, as in a journal. Syncing a folder makes its changes durable, and all changes
//! before them. Syncing a file does the same for its own name, as ext4 does. POSIX does not promise that, so
//! these changes can still be undone. ext4 also commits all other changes with most syncs, and every 5 s by itself. Removed files are kept in
//! a separate folder until their removal is durable.

use std::collections::VecDeque;
use std::ffi::OsString;
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use nix::NixPath;
use nix::errno::Errno;
use nix::fcntl::{AtFlags, renameat};
use nix::unistd::{UnlinkatFlags, linkat, unlinkat};

use super::inode::Inode;
use super::undo::WRITTEN_BACK_AFTER;

/// ext4 commits its journal this often (the option `commit`).
const COMMITTED_AFTER: Duration = Duration::from_secs(5);

/// All changes that are not durable.
#[derive(Debug)]
pub(super) struct Names {
    changes: VecDeque<Change>,
    /// The folder of removed files.
    removed: OwnedFd,
    count: u64,
    /// The number of changes, from the first one on, that only the sync of a file has made durable.
    journaled: usize,
    /// The number of changes, from the first one on, that ext4 has committed with the sync of something else.
    committed: usize,
    /// When that was. A commit also saves the new lengths of files.
    committed_at: Instant,
    /// A write with `O_DIRECT` is in the cache of the disk, which the next sync of any file flushes.
    pub(super) has_direct_write: bool,
    /// The last commit stands only for such a flush, so that of ext4 is still to come.
    pub(super) is_commit_early: bool,
}

/// A name in a folder.
pub(super) type Entry = (Arc<Inode>, OsString);

#[derive(Debug)]
struct Change {
    /// The file or folder that has the name.
    file: u64,
    at: Instant,
    kind: ChangeKind,
}

#[derive(Debug)]
enum ChangeKind {
    Created { entry: Entry, is_folder: bool },
    Removed { entry: Entry, kept: Kept },
    Renamed { from: Entry, to: Entry, replaced: Option<Kept> },
    Exchanged { one: Entry, other: Entry },
}

/// One step that undoes a change in a copy of the folder. A name has the number of its folder.
pub(super) enum Reversal {
    Remove((u64, OsString)),
    /// The removed file at this path gets its name again.
    Restore(PathBuf, (u64, OsString)),
    /// One of the two names may be free.
    Exchange((u64, OsString), (u64, OsString)),
}

/// A removed file or folder, by its name in the folder of removed files.
#[derive(Debug)]
struct Kept {
    name: String,
    is_folder: bool,
}

impl Names {
    pub(super) fn new(removed: OwnedFd) -> Names {
        Names {
            changes: VecDeque::new(),
            removed,
            count: 0,
            journaled: 0,
            committed: 0,
            committed_at: Instant::now(),
            has_direct_write: false,
            is_commit_early: false,
        }
    }

    fn add(&mut self, file: u64, kind: ChangeKind) {
        self.changes.push_back(Change { file, at: Instant::now(), kind });
    }

    /// Records a new name of `file`.
    pub(super) fn created(&mut self, file: u64, entry: Entry, is_folder: bool) {
        self.add(file, ChangeKind::Created { entry, is_folder });
    }

    /// Removes a file, or a folder that is empty.
    pub(super) fn remove(&mut self, file: u64, entry: Entry, is_folder: bool) -> Result<(), Errno> {
        let kept = self.keep(&entry, is_folder)?;
        if !is_folder && let Err(error) = unlink(&entry.0.at(), &entry.1, false) {
            self.discard(&kept);
            return Err(error);
        }
        self.add(file, ChangeKind::Removed { entry, kept });
        Ok(())
    }

    /// Renames `file`. `replaces` says whether the new name belongs to a folder, which must be empty; `None` if it is free.
    pub(super) fn rename(
        &mut self,
        file: u64,
        from: Entry,
        to: Entry,
        replaces: Option<bool>,
    ) -> Result<(), Errno> {
        let replaced = replaces.map(|is_folder| self.keep(&to, is_folder)).transpose()?;
        if let Err(error) = move_entry(&from, &to) {
            match &replaced {
                Some(kept) if kept.is_folder => self.restore(kept, &to)?,
                Some(kept) => self.discard(kept),
                None => {}
            }
            return Err(error);
        }
        self.add(file, ChangeKind::Renamed { from, to, replaced });
        Ok(())
    }

    /// Gives each of two files the name of the other one. `file` has the first name.
    pub(super) fn exchange(&mut self, file: u64, one: Entry, other: Entry) -> Result<(), Errno> {
        exchange(&one, &other)?;
        self.add(file, ChangeKind::Exchanged { one, other });
        Ok(())
    }

    /// ext4 commits its journal, with all changes so far.
    pub(super) fn commit(&mut self) {
        (self.committed, self.committed_at, self.has_direct_write) =
            (self.changes.len(), Instant::now(), false);
        self.is_commit_early = false;
    }

    /// The time up to which the journal is on the disk, if it has at least the first `durable` changes.
    pub(super) fn durable_until(&self, durable: usize) -> Instant {
        let last = durable.checked_sub(1).map(|last| self.changes[last].at);
        last.into_iter()
            .chain(Instant::now().checked_sub(COMMITTED_AFTER))
            .fold(self.committed_at, Instant::max)
    }

    /// The number of changes, from the first one on, that ext4 has committed.
    pub(super) fn committed(&self) -> usize {
        self.committed.max(self.changes.partition_point(|change| change.at.elapsed() >= COMMITTED_AFTER))
    }

    /// The number of changes, from the first one on, that the syncs of files have made durable.
    pub(super) fn journaled(&self) -> usize {
        self.journaled
    }

    /// The changes in `folder`, and all before them, are durable.
    pub(super) fn synced_folder(&mut self, folder: u64) {
        self.forget(self.count_until(|change| change.is_in(folder) || change.file == folder));
        self.commit();
    }

    /// The name of `file`, and all changes before it, are durable.
    pub(super) fn synced_file(&mut self, file: u64) {
        let count = self
            .count_until(|change| change.file == file && !matches!(change.kind, ChangeKind::Removed { .. }));
        if count > self.committed {
            self.commit();
        }
        self.journaled = self.journaled.max(count);
        self.forget(self.journaled.min(self.written_back()));
    }

    pub(super) fn synced_all(&mut self) {
        self.forget(self.changes.len());
    }

    fn count_until(&self, is_last: impl Fn(&Change) -> bool) -> usize {
        self.changes.iter().rposition(is_last).map_or(0, |last| last + 1)
    }

    /// The number of changes, from the first one on, that the kernel has written back by itself.
    pub(super) fn written_back(&self) -> usize {
        self.changes.partition_point(|change| change.at.elapsed() >= WRITTEN_BACK_AFTER)
    }

    /// The number of changes that are not durable.
    pub(super) fn len(&self) -> usize {
        self.changes.len()
    }

    /// The first `count` changes can no longer be undone.
    fn forget(&mut self, count: usize) {
        self.journaled = self.journaled.min(self.changes.len()).saturating_sub(count);
        self.committed = self.committed.min(self.changes.len()).saturating_sub(count);
        for change in self.changes.drain(..count).collect::<Vec<_>>() {
            if let ChangeKind::Removed { kept, .. } | ChangeKind::Renamed { replaced: Some(kept), .. } =
                change.kind
            {
                self.discard(&kept);
            }
        }
    }

    /// Undoes all changes but the first `durable`, beginning with the last one. Returns the names that changed.
    pub(super) fn undo(&mut self, durable: usize) -> io::Result<Vec<Entry>> {
        let mut changed = Vec::new();
        for change in self.changes.split_off(durable).into_iter().rev() {
            match change.kind {
                ChangeKind::Created { entry, is_folder } => {
                    unlink(&entry.0.at(), &entry.1, is_folder)?;
                    changed.push(entry);
                }
                ChangeKind::Removed { entry, kept } => {
                    self.restore(&kept, &entry)?;
                    changed.push(entry);
                }
                ChangeKind::Renamed { from, to, replaced } => {
                    move_entry(&to, &from)?;
                    if let Some(kept) = replaced {
                        self.restore(&kept, &to)?;
                    }
                    changed.extend([from, to]);
                }
                ChangeKind::Exchanged { one, other } => {
                    exchange(&one, &other)?;
                    changed.extend([one, other]);
                }
            }
        }
        self.forget(durable);
        Ok(changed)
    }

    /// The steps that [`Names::undo`] would take.
    pub(super) fn reversals(&self, durable: usize) -> Vec<Reversal> {
        let name = |(folder, name): &Entry| (folder.id, name.clone());
        let restore = |kept: &Kept, entry| {
            Reversal::Restore(
                format!("/proc/self/fd/{}/{}", self.removed.as_raw_fd(), kept.name).into(),
                name(entry),
            )
        };
        let mut steps = Vec::new();
        for change in self.changes.range(durable..).rev() {
            match &change.kind {
                ChangeKind::Created { entry, .. } => steps.push(Reversal::Remove(name(entry))),
                ChangeKind::Removed { entry, kept } => steps.push(restore(kept, entry)),
                ChangeKind::Renamed { from, to, replaced } => {
                    steps.push(Reversal::Exchange(name(to), name(from)));
                    steps.extend(replaced.as_ref().map(|kept| restore(kept, to)));
                }
                ChangeKind::Exchanged { one, other } => {
                    steps.push(Reversal::Exchange(name(one), name(other)));
                }
            }
        }
        steps
    }

    /// Keeps a file that is about to be removed, by a second name; or moves a folder away, which cannot have one.
    fn keep(&mut self, (folder, name): &Entry, is_folder: bool) -> Result<Kept, Errno> {
        self.count += 1;
        let kept = Kept { name: self.count.to_string(), is_folder };
        let new_name = kept.name.as_str();
        match is_folder {
            true => renameat(folder.at(), name.as_os_str(), &self.removed, new_name)?,
            false => linkat(folder.at(), name.as_os_str(), &self.removed, new_name, AtFlags::empty())?,
        }
        Ok(kept)
    }

    fn restore(&self, kept: &Kept, (folder, name): &Entry) -> Result<(), Errno> {
        let old_name = kept.name.as_str();
        renameat(&self.removed, old_name, folder.at(), name.as_os_str())
    }

    fn discard(&self, kept: &Kept) {
        // If this fails, the file is removed with the folder of the run.
        let _ = unlink(&self.removed, kept.name.as_ref(), kept.is_folder);
    }
}

impl Change {
    fn is_in(&self, folder: u64) -> bool {
        match &self.kind {
            ChangeKind::Created { entry, .. } | ChangeKind::Removed { entry, .. } => entry.0.id == folder,
            ChangeKind::Renamed { from, to, .. } | ChangeKind::Exchanged { one: from, other: to } => {
                from.0.id == folder || to.0.id == folder
            }
        }
    }
}

fn move_entry(from: &Entry, to: &Entry) -> Result<(), Errno> {
    renameat(from.0.at(), from.1.as_os_str(), to.0.at(), to.1.as_os_str())
}

fn exchange(one: &Entry, other: &Entry) -> Result<(), Errno> {
    let [first, second] = [one, other].map(|(folder, _)| folder.at().as_raw_fd());
    let call = one.1.as_os_str().with_nix_path(|one| {
        // SAFETY: the descriptors and the strings outlive the call. Not every C library has a function for it.
        other.1.as_os_str().with_nix_path(|other| unsafe {
            libc::syscall(
                libc::SYS_renameat2,
                first,
                one.as_ptr(),
                second,
                other.as_ptr(),
                libc::RENAME_EXCHANGE,
            )
        })
    });
    Errno::result(call??).map(drop)
}

fn unlink(folder: &impl AsFd, name: &std::ffi::OsStr, is_folder: bool) -> Result<(), Errno> {
    let flag = if is_folder { UnlinkatFlags::RemoveDir } else { UnlinkatFlags::NoRemoveDir };
    unlinkat(folder, name, flag)
}
