//! The file system: carries out each call in the backing folder at once, and can undo what was not synced.
//!
//! `fuse` receives the calls, and `effects` decides what faults do to them. File data goes through the kernel's page cache as usual, so
//! programs can map and lock files. Opening a file is not a call here: all programs share one descriptor for each file.

use std::collections::HashMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Metadata};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::{DirEntryExt, FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use fuser::{Errno, FileAttr, FileType, INodeNo, OpenFlags};
use nix::fcntl::{AtFlags, FallocateFlags, OFlag, fallocate, openat};
use nix::sys::stat::Mode;
use nix::unistd::{Gid, Uid, fchownat};

use super::condition::DiskCondition;
use super::crash_points::CrashPoints;
use super::effects::{Faults, Reply, WriteOutcome};
use super::freeze::Change;
use super::hangs::Hangs;
use super::images::camera::Camera;
use super::inode::Inode;
use super::names::Names;
use super::overlay::Cause;
use super::pick::{self, Bit};
use super::undo::{self, Resize};
use super::{folders, locked};

/// How long the kernel may cache names and attributes. Nothing changes them behind its back, except for faults, which drop them.
pub(super) const CACHE_TIME: Duration = Duration::from_secs(24 * 3600);

/// The state that the file system shares with the controller.
#[derive(Debug)]
pub(super) struct Files {
    pub(super) backing: PathBuf,
    root_number: u64,
    table: Mutex<Table>,
    pub(super) names: Mutex<Names>,
    pub(super) faults: Faults,
    pub(super) points: CrashPoints,
    pub(super) hangs: Hangs,
    /// Takes crash images, if the run has them. The number is that of this disk.
    pub(super) camera: OnceLock<(Arc<Camera>, usize)>,
    /// How often the data or the names were changed, how often synced, and how often a program has read from its files.
    pub(super) changes: AtomicU64,
    pub(super) syncs: AtomicU64,
    pub(super) reads: AtomicU64,
    /// Whether a program has set an extended attribute.
    pub(super) has_attributes: AtomicBool,
    /// Calls hold it for reading. It is held for writing while data is lost or replaced.
    gate: RwLock<()>,
}

#[derive(Debug, Default)]
pub(super) struct Table {
    /// With the number of times that the kernel has looked up each.
    inodes: HashMap<u64, (Arc<Inode>, u64)>,
    /// Open folders with their entries.
    pub(super) listings: HashMap<u64, Vec<(u64, FileType, OsString)>>,
    listings_opened: u64,
}

/// The user and the group of a caller.
pub(super) type Owner = (Uid, Gid);

pub(super) fn system(error: nix::errno::Errno) -> Errno {
    Errno::from_i32(error as i32)
}

fn open_path(folder: &Inode, path: &(impl nix::NixPath + ?Sized)) -> io::Result<File> {
    let flags = OFlag::O_PATH | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
    Ok(openat(folder.at(), path, flags, Mode::empty())?.into())
}

impl Files {
    /// Shows the folder `backing`, and keeps removed files in `removed`.
    pub(super) fn open(backing: &Path, removed: &Path, probe_file: u64) -> io::Result<Files> {
        let open = |path: &Path| {
            nix::fcntl::open(path, OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC, Mode::empty())
        };
        let root = Arc::new(Inode::new(INodeNo::ROOT.0, open(backing)?.into()));
        Ok(Files {
            backing: backing.canonicalize()?,
            root_number: root.metadata()?.ino(),
            table: Mutex::new(Table {
                inodes: HashMap::from([(INodeNo::ROOT.0, (root, 1))]),
                ..Table::default()
            }),
            names: Mutex::new(Names::new(open(removed)?)),
            faults: Faults::new(probe_file),
            points: CrashPoints::default(),
            hangs: Hangs::default(),
            camera: OnceLock::new(),
            changes: 0.into(),
            syncs: 0.into(),
            reads: 0.into(),
            has_attributes: false.into(),
            gate: RwLock::new(()),
        })
    }

    /// Changes the condition of the disk; `seed` decides all random choices. Returns the condition before.
    pub(super) fn set_condition(&self, condition: DiskCondition, seed: u64) -> DiskCondition {
        // Writes whose outcome is decided end first. Otherwise they could add wrong data after the fault is over.
        let _closed = self.close_gate();
        self.faults.set(condition, seed)
    }

    /// Flips a random bit of the selected files for readers.
    pub(super) fn flip(&self) -> io::Result<Bit> {
        let (pattern, mut random) = {
            let mut effects = locked(&self.faults.effects);
            (effects.pattern.clone(), effects.fork_random())
        };
        let bit = pick::choose_bit(&self.backing, &pattern, &mut random)?;
        let _closed = self.close_gate();
        let inode = self.inode_at(&bit.file)?;
        let mut byte = [0];
        inode.file()?.read_exact_at(&mut byte, bit.offset)?;
        inode.overlay(|overlay| overlay.insert(bit.offset, vec![byte[0] ^ bit.mask], Cause::Flip));
        Ok(bit)
    }

    /// Flips a bit back. Returns the number of its file, unless the bit was correct already.
    pub(super) fn flip_back(&self, bit: &Bit) -> Option<u64> {
        let inode = self.inode_at(&bit.file).ok().filter(|inode| inode.has_overlay())?;
        inode.clear_overlay(bit.offset, 1);
        Some(inode.id)
    }

    /// Removes all wrong data with this cause. Returns the numbers of the files that had any.
    pub(super) fn repair(&self, cause: Cause) -> Vec<u64> {
        let had_any = |inode: &Arc<Inode>| inode.overlay(|overlay| overlay.remove(cause));
        self.corrupted().into_iter().filter(had_any).map(|inode| inode.id).collect()
    }

    /// Files from which reads return wrong data.
    pub(super) fn corrupted(&self) -> Vec<Arc<Inode>> {
        self.inodes().into_iter().filter(|inode| inode.has_overlay()).collect()
    }

    /// All files and folders that the kernel knows.
    pub(super) fn inodes(&self) -> Vec<Arc<Inode>> {
        locked(&self.table).inodes.values().map(|(inode, _)| Arc::clone(inode)).collect()
    }

    /// Takes the data of failed syncs out of all files. Returns the numbers of those that had any.
    pub(super) fn forget_dropped(&self) -> io::Result<Vec<u64>> {
        let _closed = self.close_gate();
        let changed = |inode: Arc<Inode>| inode.forget_dropped().map(|had_any| had_any.then_some(inode.id));
        self.inodes().into_iter().filter_map(|inode| changed(inode).transpose()).collect()
    }

    /// Copies the whole folder to `to`. Writes wait meanwhile.
    pub(super) fn copy(&self, to: &Path) -> io::Result<()> {
        let _closed = self.close_gate();
        folders::copy(&self.backing, to)
    }

    /// Moves everything in the folder to `aside`, and everything in `with` to the folder. All data counts as synced. Returns the names in the
    /// root that have changed.
    pub(super) fn replace(&self, with: &Path, aside: &Path) -> io::Result<Vec<OsString>> {
        let _change = self.begin_change();
        let _closed = self.close_gate();
        locked(&self.names).synced_all();
        for inode in self.inodes() {
            *locked(&inode.unsynced) = None;
            inode.rewritten(0, u64::MAX);
        }
        let mut names = folders::move_all(&self.backing, aside)?;
        names.extend(folders::move_all(with, &self.backing)?);
        Ok(names)
    }

    pub(super) fn table(&self) -> std::sync::MutexGuard<'_, Table> {
        locked(&self.table)
    }

    /// Must be held while the data or the names change, so that a crash image is of one instant.
    pub(super) fn begin_change(&self) -> Option<Change<'_>> {
        self.begin(&self.changes, false)
    }

    /// The same for a change that `counter` counts. See [`super::freeze::Freeze::begin_change`] for `is_urgent`.
    pub(super) fn begin(&self, counter: &AtomicU64, is_urgent: bool) -> Option<Change<'_>> {
        let change = self.camera.get().map(|(camera, _)| camera.freeze.begin_change(is_urgent));
        counter.fetch_add(1, Ordering::Relaxed);
        change
    }

    pub(super) fn close_gate(&self) -> RwLockWriteGuard<'_, ()> {
        self.gate.write().expect("no thread panics while it holds the gate")
    }

    pub(super) fn pass(&self) -> RwLockReadGuard<'_, ()> {
        self.gate.read().expect("no thread panics while it holds the gate")
    }

    pub(super) fn inode(&self, number: INodeNo) -> Reply<Arc<Inode>> {
        locked(&self.table).inodes.get(&number.0).map(|(inode, _)| Arc::clone(inode)).ok_or(Errno::ESTALE)
    }

    /// The inode at a path that is absolute or relative to the root, whether or not the kernel knows it.
    fn inode_at(&self, path: &Path) -> io::Result<Arc<Inode>> {
        let root = Arc::clone(&locked(&self.table).inodes[&INodeNo::ROOT.0].0);
        let at = open_path(&root, path)?;
        let number = at.metadata()?.ino();
        let mut table = locked(&self.table);
        let (inode, _) = table.inodes.entry(number).or_insert_with(|| (Arc::new(Inode::new(number, at)), 0));
        Ok(Arc::clone(inode))
    }

    /// The inode of a file in the backing folder, or among the removed files.
    pub(super) fn inode_of(&self, path: &Path, about: &Metadata) -> io::Result<Arc<Inode>> {
        self.inode(INodeNo(about.ino())).or_else(|_| self.inode_at(path))
    }

    /// Looks a name up for the kernel.
    pub(super) fn look_up(&self, folder: &Inode, name: &OsStr) -> Reply<(Arc<Inode>, FileAttr)> {
        self.make_known(open_path(folder, name)?)
    }

    /// Counts one more lookup of a file.
    fn make_known(&self, at: File) -> Reply<(Arc<Inode>, FileAttr)> {
        let attributes = self.attributes(&at.metadata()?)?;
        let mut table = locked(&self.table);
        let number = attributes.ino.0;
        let (inode, lookups) =
            table.inodes.entry(number).or_insert_with(|| (Arc::new(Inode::new(number, at)), 0));
        *lookups += 1;
        Ok((Arc::clone(inode), attributes))
    }

    fn attributes(&self, metadata: &Metadata) -> Reply<FileAttr> {
        let is_root = metadata.ino() == self.root_number;
        Ok(FileAttr {
            ino: if is_root { INodeNo::ROOT } else { INodeNo(metadata.ino()) },
            size: metadata.len(),
            blocks: metadata.blocks(),
            atime: time(metadata.atime(), metadata.atime_nsec()),
            mtime: time(metadata.mtime(), metadata.mtime_nsec()),
            ctime: time(metadata.ctime(), metadata.ctime_nsec()),
            crtime: UNIX_EPOCH,
            kind: FileType::from_std(metadata.file_type()).ok_or(Errno::EIO)?,
            perm: (metadata.mode() & 0o7777) as u16,
            nlink: metadata.nlink() as u32,
            uid: metadata.uid(),
            gid: metadata.gid(),
            rdev: metadata.rdev() as u32,
            blksize: 4096,
            flags: 0,
        })
    }

    pub(super) fn stat(&self, inode: &Inode) -> Reply<FileAttr> {
        self.attributes(&inode.metadata()?)
    }

    /// The kernel has forgotten `count` of its lookups.
    pub(super) fn forget(&self, number: u64, count: u64) {
        let mut table = locked(&self.table);
        let Some((inode, lookups)) = table.inodes.get_mut(&number) else {
            return;
        };
        *lookups = lookups.saturating_sub(count);
        let is_synced = locked(&inode.unsynced).is_none() && locked(&inode.dropped).is_empty();
        if *lookups == 0 && number != INodeNo::ROOT.0 && (is_synced && !inode.has_overlay() || is_gone(inode))
        {
            table.inodes.remove(&number);
        }
    }

    pub(super) fn sync(&self, number: INodeNo, is_data_only: bool) -> Reply<()> {
        let inode = self.inode(number)?;
        self.faults.before_sync(number.0).inspect_err(|_| self.fail_sync(&inode))?;
        let _pass = self.pass();
        let commits = inode.sync(is_data_only)?;
        let mut names = locked(&self.names);
        names.synced_file(inode.id);
        if (commits || names.has_direct_write) && inode.id != self.faults.probe_file {
            names.commit();
            names.is_commit_early = !commits;
        }
        Ok(())
    }

    /// Syncs all files and names. Errors are injected only if it `may_fail`.
    pub(super) fn sync_all(&self, may_fail: bool) -> Reply<()> {
        // The unsynced data in the file for probes is the proof of a power loss.
        let _change = self.begin(&self.syncs, false);
        let mut inodes = self.inodes();
        inodes.retain(|inode| inode.id != self.faults.probe_file);
        if may_fail || self.faults.is_off.load(Ordering::Relaxed) {
            let failed = |_: &Errno| inodes.iter().for_each(|inode| self.fail_sync(inode));
            self.faults.before_sync(INodeNo::ROOT.0).inspect_err(failed)?;
        }
        let _pass = self.pass();
        for inode in inodes {
            inode.sync(false)?;
        }
        locked(&self.names).synced_all();
        Ok(())
    }

    /// After a power loss, the loss decides what is left.
    fn fail_sync(&self, inode: &Inode) {
        if inode.id != self.faults.probe_file && !self.faults.is_off.load(Ordering::Relaxed) {
            inode.fail_sync();
        }
    }

    pub(super) fn sync_folder(&self, number: INodeNo) -> Reply<()> {
        self.faults.before_sync(number.0)?;
        let _pass = self.pass();
        locked(&self.names).synced_folder(self.inode(number)?.id);
        locked(&self.table).inodes.retain(|_, (inode, lookups)| *lookups > 0 || !is_gone(inode));
        Ok(())
    }

    pub(super) fn write_at(&self, number: INodeNo, offset: u64, data: &[u8], flags: OpenFlags) -> Reply<()> {
        let length = data.len() as u64;
        {
            let inode = self.inode(number)?;
            self.faults
                .before_write(&inode, offset + length)
                .inspect_err(|_| inode.has_failed_write.store(true, Ordering::Relaxed))?;
            let _pass = self.pass();
            let outcome = self.faults.write_outcome(&self.backing, &inode, offset, length);
            let is_direct = flags.0 & libc::O_DIRECT != 0 && inode.id != self.faults.probe_file;
            locked(&self.names).has_direct_write |= is_direct;
            inode.change(
                self.committed(),
                |undo, file| {
                    undo.note_write(file, offset, is_direct)?;
                    undo.before_write(file, offset, length)
                },
                |file| {
                    let (cause, place) = match outcome {
                        WriteOutcome::Written => {
                            file.write_all_at(data, offset)?;
                            inode.rewritten(offset, length);
                            return Ok(());
                        }
                        WriteOutcome::Lost => (Cause::Lost, None),
                        WriteOutcome::Misdirected(place) => (Cause::Misdirected, Some(place)),
                    };
                    let mut old = inode.read(offset, data.len())?.0;
                    // A file that gets longer has zeros there.
                    old.resize(data.len(), 0);
                    file.write_all_at(data, offset)?;
                    inode.overlay(|overlay| {
                        overlay.insert(offset, old, cause);
                        place.into_iter().for_each(|place| overlay.insert(place, data.to_vec(), cause));
                    });
                    Ok(())
                },
            )?;
        }
        match flags.0 & libc::O_DSYNC {
            0 => Ok(()),
            _ => self.sync(number, flags.0 & libc::O_SYNC != libc::O_SYNC),
        }
    }

    /// The time up to which ext4 would have committed its journal.
    fn committed(&self) -> undo::Commit {
        let names = locked(&self.names);
        undo::Commit { until: names.durable_until(0), is_early: names.is_commit_early }
    }

    pub(super) fn set_length(&self, inode: &Inode, length: u64) -> Reply<()> {
        let old = undo::length(inode.file()?)?;
        if length > old {
            self.faults.before_write(inode, length)?;
        }
        let resize = Resize { hole: length..old.max(length), length: Some(length) };
        inode.change(
            self.committed(),
            |undo, file| undo.before_resize(file, &resize),
            |file| file.set_len(length),
        )?;
        inode.rewritten(length, u64::MAX);
        Ok(())
    }

    pub(super) fn allocate(&self, number: INodeNo, offset: u64, length: u64, mode: i32) -> Reply<()> {
        let inode = self.inode(number)?;
        let mode = FallocateFlags::from_bits_truncate(mode);
        let keeps_length = mode.contains(FallocateFlags::FALLOC_FL_KEEP_SIZE);
        if !mode.contains(FallocateFlags::FALLOC_FL_PUNCH_HOLE) {
            self.faults.before_write(&inode, if keeps_length { u64::MAX } else { offset + length })?;
        }
        let _pass = self.pass();
        let moves_data = FallocateFlags::FALLOC_FL_COLLAPSE_RANGE | FallocateFlags::FALLOC_FL_INSERT_RANGE;
        if mode.intersects(moves_data) {
            return Err(Errno::EOPNOTSUPP);
        }
        let changes_data = !(mode - FallocateFlags::FALLOC_FL_KEEP_SIZE).is_empty();
        let end = offset.saturating_add(length);
        let grows = !keeps_length && end > undo::length(inode.file()?)?;
        let resize =
            Resize { hole: if changes_data { offset..end } else { 0..0 }, length: grows.then_some(end) };
        inode.change(
            self.committed(),
            |undo, file| undo.before_resize(file, &resize),
            |file| Ok(fallocate(file, mode, offset.cast_signed(), length.cast_signed())?),
        )?;
        if changes_data {
            inode.rewritten(offset, length);
        }
        Ok(())
    }

    /// Creates an entry in a folder with `make`. A new file belongs to `owner`.
    pub(super) fn create(
        &self,
        (parent, name): (INodeNo, &OsStr),
        owner: Option<Owner>,
        is_folder: bool,
        make: impl FnOnce(&Inode) -> nix::Result<()>,
    ) -> Reply<FileAttr> {
        self.faults.before_create()?;
        let _pass = self.pass();
        let folder = self.inode(parent)?;
        let mut names = locked(&self.names);
        make(&folder).map_err(system)?;
        if let Some(owner) = owner {
            hand_over(&folder, (folder.at(), name), owner)?;
        }
        let (inode, attributes) = self.look_up(&folder, name)?;
        names.created(inode.id, (folder, name.to_owned()), is_folder);
        Ok(attributes)
    }

    pub(super) fn create_file(
        &self,
        (parent, name): (INodeNo, &OsStr),
        owner: Owner,
        mode: u32,
        flags: i32,
    ) -> Reply<FileAttr> {
        let folder = self.inode(parent)?;
        if flags & libc::O_EXCL == 0 && folder.path().join(name).symlink_metadata().is_ok() {
            let _pass = self.pass();
            return Ok(self.look_up(&folder, name)?.1);
        }
        let flags = OFlag::O_RDWR | OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_CLOEXEC | OFlag::O_NOFOLLOW;
        let mode = Mode::from_bits_truncate(mode);
        self.create((parent, name), Some(owner), false, |folder| {
            openat(folder.at(), name, flags, mode).map(drop)
        })
    }

    /// Creates a file without a name (`O_TMPFILE`). A link can give it one later.
    pub(super) fn create_unnamed(&self, parent: INodeNo, owner: Owner, mode: u32) -> Reply<FileAttr> {
        self.faults.before_create()?;
        let _pass = self.pass();
        let folder = self.inode(parent)?;
        let flags = OFlag::O_TMPFILE | OFlag::O_RDWR | OFlag::O_CLOEXEC;
        let file = openat(folder.at(), ".", flags, Mode::from_bits_truncate(mode)).map_err(system)?;
        hand_over(&folder, (file.as_fd(), OsStr::new("")), owner)?;
        Ok(self.make_known(file.into())?.1)
    }

    pub(super) fn remove(&self, parent: INodeNo, name: &OsStr, is_folder: bool) -> Reply<()> {
        let _pass = self.pass();
        let folder = self.inode(parent)?;
        let mut names = locked(&self.names);
        let path = folder.path().join(name);
        let number = path.symlink_metadata()?.ino();
        if is_folder && !is_empty(&path)? {
            return Err(Errno::ENOTEMPTY);
        }
        names.remove(number, (folder, name.to_owned()), is_folder).map_err(system)
    }

    pub(super) fn rename(&self, from: (INodeNo, &OsStr), to: (INodeNo, &OsStr), flags: u32) -> Reply<()> {
        let _pass = self.pass();
        let (old, new) = (self.inode(from.0)?, self.inode(to.0)?);
        let mut names = locked(&self.names);
        let new_path = new.path().join(to.1);
        let (file, target) = (old.path().join(from.1).symlink_metadata()?, new_path.symlink_metadata().ok());
        match flags {
            0 => {}
            libc::RENAME_NOREPLACE if target.is_none() => {}
            libc::RENAME_NOREPLACE => return Err(Errno::EEXIST),
            libc::RENAME_EXCHANGE => {
                return names
                    .exchange(file.ino(), (old, from.1.to_owned()), (new, to.1.to_owned()))
                    .map_err(system);
            }
            // As on file systems that do not support other flags.
            _ => return Err(Errno::EINVAL),
        }
        if target.as_ref().is_some_and(|target| target.ino() == file.ino()) {
            // POSIX: if both are names of the same file, nothing happens.
            return Ok(());
        }
        // A folder can replace only an empty folder, and a file only a file. The kernel refuses the rest itself.
        let replaces = target.map(|target| target.is_dir()).filter(|is_folder| *is_folder == file.is_dir());
        if replaces == Some(true) && !is_empty(&new_path)? {
            return Err(Errno::ENOTEMPTY);
        }
        let (from, to) = ((old, from.1.to_owned()), (new, to.1.to_owned()));
        names.rename(file.ino(), from, to, replaces).map_err(system)?;
        if let Some(inode) = self.inode(INodeNo(file.ino())).ok().filter(|_| replaces == Some(false))
            && let Some(undo) = locked(&inode.unsynced).as_mut()
        {
            undo.set_flushed(inode.file()?)?;
        }
        Ok(())
    }

    /// Reads all entries of a folder. Returns a handle for them.
    pub(super) fn list(&self, number: INodeNo) -> Reply<u64> {
        let _pass = self.pass();
        let mut entries = Vec::new();
        for entry in fs::read_dir(self.inode(number)?.path())? {
            let entry = entry?;
            let name = entry.file_name();
            if number != INodeNo::ROOT || !pick::is_own(name.as_ref()) {
                let kind = entry.file_type().ok().and_then(FileType::from_std);
                entries.push((entry.ino(), kind.unwrap_or(FileType::RegularFile), name));
            }
        }
        let mut table = locked(&self.table);
        table.listings_opened += 1;
        let handle = table.listings_opened;
        table.listings.insert(handle, entries);
        Ok(handle)
    }
}

/// Whether no power loss can bring a file back: it never had a name, or its removal is durable.
fn is_gone(inode: &Inode) -> bool {
    inode.metadata().is_ok_and(|metadata| metadata.nlink() == 0)
}

/// Gives a new file in `folder` to its owner. The file is `name` relative to `at`, or `at` itself if the name is empty.
fn hand_over(folder: &Inode, (at, name): (BorrowedFd<'_>, &OsStr), (user, group): Owner) -> Reply<()> {
    if (user, group) == (Uid::effective(), Gid::effective()) {
        return Ok(());
    }
    let inherits_group = folder.metadata()?.mode() & libc::S_ISGID != 0;
    let flags = AtFlags::AT_SYMLINK_NOFOLLOW | AtFlags::AT_EMPTY_PATH;
    fchownat(at, name, Some(user), (!inherits_group).then_some(group), flags).map_err(system)
}

fn is_empty(folder: &Path) -> io::Result<bool> {
    Ok(fs::read_dir(folder)?.next().is_none())
}

fn time(seconds: i64, nanoseconds: i64) -> SystemTime {
    u64::try_from(seconds)
        .map_or(UNIX_EPOCH, |seconds| UNIX_EPOCH + Duration::new(seconds, nanoseconds as u32))
}
