//! One mounted data folder, which shows a backing folder.
//!
//! Mounts are made in a mount namespace of the run, in which its threads and its nodes live. When the last of them has ended, for whatever
//! reason, the kernel removes the namespace and its mounts.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use fuser::{BackgroundSession, Config, INodeNo, Notifier, Session, SessionACL};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::unistd::{getgid, getuid};

use super::condition::DiskCondition;
use super::effects::DiskCounts;
use super::files::Files;
use super::fuse::Server;
use super::overlay::Cause;
use super::pick::{Bit, NEW_FILE, PROBE_FILE, files_below};
use super::probe_call::{self, PROBE_BYTES, ProbeCall};
use super::undo::{BeyondExt4, Loss, LostData, Promise};
use super::whole_syncs::WholeSyncs;
use super::{folders, locked};

/// The device on which the kernel sends the calls of programs.
pub(super) const DEVICE: &str = "/dev/fuse";
/// Threads that serve a mount. Calls that wait for the disk must not block others, but more threads would use their CPU caches worse.
const THREADS: usize = 3;

/// A mounted folder. Dropping it unmounts the folder.
///
/// An error says that a file could not be read, written or moved, or that the kernel refused something.
#[derive(Debug)]
pub struct Mount {
    mount_point: PathBuf,
    pub(super) files: Arc<Files>,
    notifier: Notifier,
    corruption: Mutex<Corruption>,
    _session: BackgroundSession,
}

/// Wrong data that is not in the files themselves.
#[derive(Debug, Default)]
struct Corruption {
    /// Flipped bits, or why none could be flipped.
    flips: Vec<Result<Bit, String>>,
    /// Files from which reads returned wrong data. A page that a program has mapped may still have it.
    cached: BTreeSet<u64>,
}

/// Runs `start` in a thread with the policy SCHED_BATCH, which the threads that it starts inherit. Such threads do not preempt others when
/// they wake up: the program that made the call waits for the answer anyway.
fn with_batch_policy<T: Send>(start: impl FnOnce() -> T + Send) -> T {
    let run = || {
        let parameters = libc::sched_param { sched_priority: 0 };
        // SAFETY: it reads the structure, and changes this thread only. If it fails, the thread keeps its policy.
        unsafe { libc::sched_setscheduler(0, libc::SCHED_BATCH, &raw const parameters) };
        start()
    };
    std::thread::scope(|scope| scope.spawn(run).join()).expect("starting threads does not panic")
}

/// Each thread of `fuser` has a buffer of 16 MiB, and uses little of it. Once such a buffer was freed, glibc would take the next one from its
/// heap and fill it with zeros, which costs more than the start of a small server.
fn map_large_buffers() {
    #[cfg(target_env = "gnu")]
    // SAFETY: the calls take no pointer, and only set limits under the allocator's lock.
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, 16 << 20);
        libc::mallopt(libc::M_TRIM_THRESHOLD, 8 << 20);
    }
}

impl Mount {
    /// Shows the folder `backing` at `mount_point`, and keeps removed files in `removed`. All three must exist, the last two on the same file
    /// system.
    pub fn open(mount_point: &Path, backing: &Path, removed: &Path) -> io::Result<Mount> {
        let mut probe_file = File::create(backing.join(PROBE_FILE))?;
        probe_file.write_all(&[b'a'; PROBE_BYTES])?;
        probe_file.sync_all()?;
        let files = Arc::new(Files::open(backing, removed, probe_file.metadata()?.ino())?);
        let device: OwnedFd = File::options().read(true).write(true).open(DEVICE)?.into();
        let options = format!(
            "fd={},rootmode=40000,user_id={},group_id={},default_permissions,allow_other",
            device.as_raw_fd(),
            getuid(),
            getgid()
        );
        let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
        mount(Some("rafture"), mount_point, Some("fuse.rafture"), flags, Some(options.as_str()))?;
        map_large_buffers();
        let server = Server(Arc::clone(&files));
        let serve = || -> io::Result<_> {
            let mut config = Config::default();
            config.n_threads = Some(THREADS);
            config.clone_fd = true;
            let session = Session::from_fd(server, device, SessionACL::All, config)?;
            Ok((session.notifier(), with_batch_policy(|| session.spawn())?))
        };
        let (notifier, session) = serve().inspect_err(|_| {
            let _ = umount2(mount_point, MntFlags::MNT_DETACH);
        })?;
        let mount_point = mount_point.to_owned();
        Ok(Mount { mount_point, files, notifier, corruption: Mutex::default(), _session: session })
    }

    /// Changes the condition of the disk; `seed` decides all random choices.
    pub fn set(&self, condition: DiskCondition, seed: u64) {
        let before = self.files.set_condition(condition, seed);
        let mut changed = Vec::new();
        let mut corruption = locked(&self.corruption);
        while corruption.flips.len() > condition.flips as usize {
            let flip = corruption.flips.remove(0);
            changed.extend(flip.ok().and_then(|bit| self.files.flip_back(&bit)));
        }
        while corruption.flips.len() < condition.flips as usize {
            corruption.flips.push(self.files.flip().map_err(|error| error.to_string()));
        }
        if condition.lost_writes == 0 && before.lost_writes > 0 {
            changed.extend(self.files.repair(Cause::Lost));
        }
        if condition.misdirected_writes == 0 && before.misdirected_writes > 0 {
            changed.extend(self.files.repair(Cause::Misdirected));
        }
        if condition.flips > before.flips {
            changed.extend(self.files.corrupted().iter().map(|inode| inode.id));
        }
        corruption.cached.extend(&changed);
        drop(corruption);
        let reads_begin_to_fail = condition.read_errors > 0 && condition.read_errors != before.read_errors;
        if reads_begin_to_fail || !changed.is_empty() {
            self.drop_caches_of(|number| reads_begin_to_fail || changed.contains(&number));
        }
    }

    /// Selects the files that get wrong data, by their name or their path relative to the data folder. `*` stands for any text, `?` for any
    /// character. Without this call, all files are selected.
    pub fn select_files(&self, pattern: &str) {
        pattern.clone_into(&mut locked(&self.files.faults.effects).pattern);
    }

    /// The flipped bits, oldest first, or why none could be flipped.
    pub fn flips(&self) -> Vec<Result<Bit, String>> {
        locked(&self.corruption).flips.clone()
    }

    /// The correct byte of a file, from the backing folder.
    pub fn correct_byte(&self, file: &Path, offset: u64) -> io::Result<u8> {
        let mut byte = [0];
        File::open(self.files.backing.join(file))?.read_exact_at(&mut byte, offset)?;
        Ok(byte[0])
    }

    /// Drops the kernel's cache of files with these numbers while programs use them. Mapped pages stay, and so do files that cannot be
    /// found now: [`Mount::drop_wrong_caches`] drops them before the node starts again.
    fn drop_caches_of(&self, is_selected: impl Fn(u64) -> bool) {
        let files = files_below(&self.files.backing).unwrap_or_default().into_iter();
        let selected = files.filter(|(_, metadata)| is_selected(metadata.ino())).map(|(path, _)| path);
        let probe_file = is_selected(self.files.faults.probe_file).then(|| PROBE_FILE.into());
        let paths: Vec<PathBuf> =
            selected.chain(probe_file).map(|path| self.mount_point.join(path)).collect();
        let _ = probe_call::drop_caches(&paths);
    }

    /// Drops the kernel's cache of all files that have, or had, wrong data or a failed write. The data of failed syncs is gone with it. No
    /// program may use the folder meanwhile.
    pub fn drop_wrong_caches(&self) -> io::Result<()> {
        let mut numbers = std::mem::take(&mut locked(&self.corruption).cached);
        numbers.extend(self.files.corrupted().iter().map(|inode| inode.id));
        numbers.extend(self.files.forget_dropped()?);
        let mut failed = self.files.inodes();
        failed.retain(|inode| inode.has_failed_write.swap(false, Ordering::Relaxed));
        numbers.extend(failed.iter().map(|inode| inode.id));
        self.invalidate(numbers)
    }

    fn invalidate(&self, numbers: impl IntoIterator<Item = u64>) -> io::Result<()> {
        numbers.into_iter().try_for_each(|number| self.notifier.inval_inode(INodeNo(number), 0, 0))
    }

    /// Whether errors that happen a limited number of times are left to programs. Otherwise calls of the controller may fail instead.
    pub(crate) fn spare_probes(&self, are_spared: bool) {
        locked(&self.files.faults.effects).spares_probes = are_spared;
    }

    /// How often programs have met the condition of the disk so far.
    pub fn counts(&self) -> DiskCounts {
        locked(&self.files.faults.effects).counts
    }

    /// From now on, no sync succeeds, not even one that has begun, until [`Mount::lose`] has lost the unsynced data. The programs that use
    /// the folder must be about to end.
    pub(crate) fn power_off(&self) {
        self.files.faults.is_off.store(true, Ordering::Relaxed);
    }

    /// Loses unsynced data. No program may use the folder meanwhile.
    pub fn lose(&self, loss: Loss) -> io::Result<LostData> {
        self.lose_as(loss, loss.promise()).map(|(lost, ..)| lost)
    }

    /// Like [`Mount::lose`], on a disk with this promise. Also returns the files that have lost data.
    pub(super) fn lose_as(
        &self,
        loss: Loss,
        promise: Promise,
    ) -> io::Result<(LostData, BeyondExt4, Vec<PathBuf>)> {
        self.flush()?;
        let (lost, beyond, stale) = self.files.lose(loss, promise)?;
        self.invalidate(stale.inodes)?;
        for (folder, name) in stale.names {
            self.notifier.inval_entry(INodeNo(folder.id), &name)?;
        }
        Ok((lost, beyond, stale.paths))
    }

    /// What answers `sync` and `syncfs` for this folder.
    pub(super) fn whole_syncs(&self) -> WholeSyncs {
        WholeSyncs { files: Arc::clone(&self.files), mount_point: self.mount_point.clone() }
    }

    /// Makes the kernel write back what programs wrote through mapped memory, and drop its caches.
    fn flush(&self) -> io::Result<()> {
        self.invalidate(self.files.inodes().iter().map(|inode| inode.id))
    }

    /// Copies the folder to `to`, which must not exist. Programs may use it, but their writes wait.
    pub fn copy(&self, to: &Path) -> io::Result<()> {
        self.files.copy(to)
    }

    /// Moves the content of the folder to `aside`, and the content of `with` to the folder. No program may use it meanwhile. After an
    /// error, each file is either at its old or at its new place.
    pub fn replace(&self, with: &Path, aside: &Path) -> io::Result<()> {
        self.flush()?;
        for name in self.files.replace(with, aside)? {
            self.notifier.inval_entry(INodeNo::ROOT, &name)?;
        }
        self.invalidate([INodeNo::ROOT.0])
    }

    /// Makes a call on the controller's own file. Returns how long it took, and its result or error.
    pub fn probe(&self, call: ProbeCall) -> io::Result<(Duration, u64)> {
        let name = if call == ProbeCall::Create { NEW_FILE } else { PROBE_FILE };
        self.probe_on(call, Path::new(name))
    }

    /// Makes a call on a file of the program.
    pub(crate) fn probe_on(&self, call: ProbeCall, file: &Path) -> io::Result<(Duration, u64)> {
        probe_call::make(call, &self.mount_point.join(file))
    }

    /// The number of entries in the root, without the controller's own.
    pub(super) fn entries(&self) -> io::Result<usize> {
        folders::count_entries(&self.files.backing)
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        self.files.hangs.spare(true);
        self.files.set_condition(DiskCondition::default(), 0);
        // If this fails, the mount is removed with its namespace.
        let _ = umount2(&self.mount_point, MntFlags::MNT_DETACH);
    }
}
