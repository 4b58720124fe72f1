//! A file or folder in the backing folder: a descriptor that stays valid when its name changes, and its changes since the last sync.

use std::fs::{File, Metadata};
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock};

use nix::errno::Errno;

use super::content::{Content, LatestCopy};
use super::dropped::Dropped;
use super::locked;
use super::overlay::Overlay;
use super::undo::{Undo, read_up_to};

/// One file or folder that the kernel knows.
#[derive(Debug)]
pub(super) struct Inode {
    /// Its number, the same in the mount and in the backing folder, except for the root.
    pub(super) id: u64,
    /// Opened with `O_PATH`, unless the file was made without a name.
    at: File,
    content: OnceLock<File>,
    /// How to undo all changes since the last sync; `None` if there are none.
    pub(super) unsynced: Mutex<Option<Undo>>,
    pub(super) dropped: Mutex<Dropped>,
    /// For crash images.
    copy: Mutex<LatestCopy>,
    overlay: Mutex<Overlay>,
    /// Whether the overlay has any bytes. If not, reads need no lock.
    has_overlay: AtomicBool,
    /// Whether the page cache may have the data of a write that failed. Some kernels keep it for FUSE, but not for a local file system.
    pub(super) has_failed_write: AtomicBool,
}

impl Inode {
    /// `at` is only used to find the file.
    pub(super) fn new(id: u64, at: File) -> Inode {
        Inode {
            id,
            at,
            content: OnceLock::new(),
            unsynced: Mutex::default(),
            dropped: Mutex::default(),
            copy: Mutex::default(),
            overlay: Mutex::default(),
            has_overlay: AtomicBool::new(false),
            has_failed_write: AtomicBool::new(false),
        }
    }

    pub(super) fn at(&self) -> BorrowedFd<'_> {
        self.at.as_fd()
    }

    pub(super) fn metadata(&self) -> io::Result<Metadata> {
        self.at.metadata()
    }

    /// A path that does not depend on its name.
    pub(super) fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.at.as_raw_fd()).into()
    }

    /// Its path in the backing folder. A removed file keeps its last name, because a power loss may have undone the removal.
    pub(super) fn name(&self) -> io::Result<PathBuf> {
        let path = std::fs::read_link(self.path())?;
        let before_removal =
            path.to_str().and_then(|path| path.strip_suffix(" (deleted)")).map(PathBuf::from);
        Ok(before_removal.unwrap_or(path))
    }

    /// Its content. All programs share one descriptor.
    pub(super) fn file(&self) -> io::Result<&File> {
        if let Some(file) = self.content.get() {
            return Ok(file);
        }
        let writable = File::options().read(true).write(true).open(self.path());
        let file = writable.or_else(|_| File::open(self.path()))?;
        Ok(self.content.get_or_init(|| file))
    }

    /// Reads up to `length` bytes at `offset`. Returns them, and whether any of them is wrong because of a fault.
    pub(super) fn read(&self, offset: u64, length: usize) -> io::Result<(Vec<u8>, bool)> {
        let mut buffer = vec![0; length];
        let filled = read_up_to(self.file()?, &mut buffer, offset)?;
        buffer.truncate(filled);
        let is_wrong = self.has_overlay() && self.overlay(|overlay| overlay.apply(offset, &mut buffer));
        Ok((buffer, is_wrong))
    }

    /// Whether reads return any wrong byte.
    pub(super) fn has_overlay(&self) -> bool {
        self.has_overlay.load(Ordering::Acquire)
    }

    /// Reads or changes the overlay.
    pub(super) fn overlay<T>(&self, change: impl FnOnce(&mut Overlay) -> T) -> T {
        let mut overlay = locked(&self.overlay);
        let result = change(&mut overlay);
        self.has_overlay.store(!overlay.is_empty(), Ordering::Release);
        result
    }

    /// This range is correct from now on.
    pub(super) fn clear_overlay(&self, offset: u64, length: u64) {
        if self.has_overlay() {
            self.overlay(|overlay| overlay.clear(offset, length));
        }
    }

    /// This range has new data, which is correct and will reach the disk.
    pub(super) fn rewritten(&self, offset: u64, length: u64) {
        self.clear_overlay(offset, length);
        locked(&self.dropped).rewritten(offset, length);
        locked(&self.copy).note_change(offset, length);
    }

    /// Its data, which must not change meanwhile.
    pub(super) fn copy(&self) -> io::Result<Content> {
        locked(&self.copy).update(self.file()?)
    }

    /// Any part of it may have other data now.
    pub(super) fn forget_copy(&self) {
        *locked(&self.copy) = LatestCopy::default();
    }

    /// A sync has failed, so the kernel drops the changes.
    pub(super) fn fail_sync(&self) {
        if let Some(undo) = locked(&self.unsynced).as_ref().filter(|undo| !undo.is_written_back()) {
            locked(&self.dropped).add(undo);
        }
    }

    /// Takes the data of failed syncs out of the file. Returns whether there was any.
    pub(super) fn forget_dropped(&self) -> io::Result<bool> {
        let dropped = std::mem::take(&mut *locked(&self.dropped));
        if dropped.is_empty() {
            return Ok(false);
        }
        if let Some(undo) = locked(&self.unsynced).take_if(|undo| dropped.is_last && !undo.is_written_back())
        {
            undo.lose(self.file()?)?;
        }
        self.forget_copy();
        dropped.apply(self.file()?).map(|()| true)
    }

    /// Changes the content with `change`, after `keep` has saved the old data. The journal is on the disk up to `committed`.
    pub(super) fn change(
        &self,
        committed: super::undo::Commit,
        keep: impl FnOnce(&mut Undo, &File) -> io::Result<()>,
        change: impl FnOnce(&File) -> io::Result<()>,
    ) -> io::Result<()> {
        let file = self.file()?;
        let mut unsynced = locked(&self.unsynced);
        if unsynced.as_ref().is_none_or(Undo::is_written_back) {
            *unsynced = Some(Undo::begin(file, unsynced.take())?);
        }
        let undo = unsynced.as_mut().expect("it was just set");
        undo.settle(file, committed)?;
        keep(undo, file)?;
        change(file)
    }

    /// Syncs the content if it has changed. Changes that are made meanwhile stay unsynced. Returns whether ext4 would commit its journal
    /// for it: for a new length or a new block, or for a new time unless only the data is asked for.
    pub(super) fn sync(&self, is_data_only: bool) -> io::Result<bool> {
        let Some(older) = locked(&self.unsynced).take() else {
            return Ok(!is_data_only);
        };
        locked(&self.dropped).is_last = false;
        let commits = !is_data_only || older.changes_metadata(self.file()?);
        let synced = self.file().and_then(wait_for_writeback);
        if synced.is_err() {
            let mut unsynced = locked(&self.unsynced);
            *unsynced = Some(match unsynced.take() {
                Some(newer) => newer.append_to(older),
                None => older,
            });
        }
        synced.map(|()| commits)
    }
}

/// Waits until the disk has the data. It does not flush the cache of the disk, and does not write lengths and names: only a crash of this
/// machine could show the difference, which ends the run anyway, and that would double the cost.
fn wait_for_writeback(file: &File) -> io::Result<()> {
    let all =
        libc::SYNC_FILE_RANGE_WAIT_BEFORE | libc::SYNC_FILE_RANGE_WRITE | libc::SYNC_FILE_RANGE_WAIT_AFTER;
    // SAFETY: it takes numbers only, and the descriptor is open as long as `file` is borrowed.
    Errno::result(unsafe { libc::sync_file_range(file.as_raw_fd(), 0, 0, all) })?;
    Ok(())
}
