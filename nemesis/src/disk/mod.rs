//! Faults of disks: a file system of our own (FUSE) under the data folder of each node, for unmodified programs.
//!
//! In reading order:
//!
//! | module | what it has |
//! |---|---|
//! | `condition` | what is wrong with a disk, as data |
//! | `fuse` | receives the calls of the kernel |
//! | `effects` | what the condition does to a call: delay, error, lost data |
//! | `crash_points`, `catalog`, `patterns` | name each operation, and end the node at one |
//! | `hangs` | syncs that hang until their fault lets them go |
//! | `files`, `inode`, `attributes` | carry the calls out in a backing folder |
//! | `undo`, `names`, `loss` | unsynced data and names, and what a power loss takes of them |
//! | [`images`], `freeze`, `content` | what a crash would leave, while the nodes run on |
//! | `dropped` | the data of syncs that failed |
//! | `whole_syncs` | `sync` and `syncfs`, which the kernel does not pass on |
//! | `overlay`, `pick` | wrong data for readers, and where it is |
//! | `mount` | mounts the file system |
//! | `proof`, `probe_call` | prove that a fault took effect |
//! | `folders` | copies and moves a whole folder |
//!
//! This file manages the disks of all nodes of a cluster.

mod attributes;
mod catalog;
mod condition;
mod content;
mod crash_points;
mod dropped;
mod effects;
mod files;
mod folders;
mod freeze;
mod fuse;
mod hangs;
pub mod images;
mod inode;
mod loss;
mod mount;
mod names;
mod overlay;
mod patterns;
mod pick;
mod probe_call;
mod proof;
mod undo;
pub(crate) mod whole_syncs;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Instant;

use crate::error::{ClusterError, failed};
use crate::hosts::{Privilege, privilege};
use crate::node_spec::{DATA, DISK};
use catalog::Catalog;
use crash_points::CrashPoints;
pub(crate) use hangs::{Hang, Hangs};
use images::camera::Camera;
use images::{Cut, Image, Obstacle, Power};
pub(crate) use pick::matches;
use proof::Replacement;
pub(crate) use undo::Promise;
use whole_syncs::WholeSyncs;

pub use crate::fixed_path::enter_mount_namespace;
pub use catalog::CrashPoint;
pub use condition::{ALWAYS, DiskCondition, Full};
pub(crate) use crash_points::Trap;
pub use effects::DiskCounts;
pub use mount::Mount;
pub use pick::Bit;
pub use probe_call::{PROBE_SECTORS, ProbeCall};
pub use proof::DiskProbe;
pub use undo::{Loss, LostData};

/// The earlier copy of the data, in the folder `disk`.
const COPY: &str = "copy";
/// The node's own data while other data replaces it, in the folder `disk`.
const ORIGINAL: &str = "original";
/// A file that only an earlier copy has. Listings leave it out.
const COPY_MARKER: &str = ".rafture-earlier";

/// The disks of all nodes, by the numbers of the nodes. Dropping them unmounts the disks and leaves the data at its usual place.
///
/// An error says that a file could not be read, written or moved, or that the kernel refused something.
#[derive(Debug)]
pub struct Disks {
    disks: Vec<Disk>,
    /// The most that a power loss keeps.
    promise: Promise,
    catalog: Arc<Mutex<Catalog>>,
    /// Whether a fault has waited for crash points.
    has_crash_points: bool,
}

#[derive(Debug)]
struct Disk {
    /// Before the folder, which can be restored only when the mount is gone.
    probe: DiskProbe,
    folder: NodeFolder,
    condition: DiskCondition,
    /// The time of the earlier copy, if there is one.
    copied: Option<Instant>,
    assumptions: BTreeSet<&'static str>,
    losses: Vec<(u64, Vec<PathBuf>)>,
}

/// The folder of a node. Dropping it moves the data back to the data folder.
#[derive(Debug)]
struct NodeFolder(PathBuf);

/// What this machine is missing for such disks, with a hint. `None` if nothing is missing.
pub fn missing_requirement() -> Option<String> {
    if privilege() == Privilege::None {
        return Some("this process may not mount file systems (hint: run as root)".into());
    }
    let opened = File::options().read(true).write(true).open(mount::DEVICE);
    opened.err().map(|error| {
        format!("cannot open {}: {error} (hint: run as root, and `modprobe fuse`)", mount::DEVICE)
    })
}

/// Locks a mutex.
fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no thread panics while it holds a lock")
}

impl Disks {
    /// Mounts a disk in each of these folders of nodes. Moves the calling thread into a new mount namespace. Only this thread, and threads that
    /// it starts afterwards, can start nodes that see the disks.
    pub fn open(folders: &[PathBuf]) -> Result<Disks, ClusterError> {
        let first = folders.first().map_or(Path::new("."), PathBuf::as_path).display();
        enter_mount_namespace().map_err(failed(format!("create a mount namespace for `{first}`")))?;
        let open = |folder: &PathBuf| {
            let mount =
                mount_in(folder).map_err(failed(format!("mount a disk in `{}`", folder.display())))?;
            Ok(Disk {
                probe: DiskProbe::new(Arc::new(mount)),
                folder: NodeFolder(folder.clone()),
                condition: DiskCondition::default(),
                copied: None,
                assumptions: BTreeSet::new(),
                losses: Vec::new(),
            })
        };
        let disks = folders.iter().map(open).collect::<Result<_, _>>()?;
        Ok(Disks { disks, promise: Promise::Ext4, catalog: Arc::default(), has_crash_points: false })
    }

    /// Makes every power loss at least as harsh as `power-loss:unordered`, for a system that must not rely on ext4.
    pub fn set_unordered(&mut self) {
        self.promise = Promise::Unordered;
    }

    /// What answers `sync` and `syncfs` for a node.
    pub(crate) fn whole_syncs(&self, node: usize) -> WholeSyncs {
        self.disks[node].probe.mount.whole_syncs()
    }

    /// Records that `sync` and `syncfs` of a node save nothing, so that each power loss says so.
    pub(crate) fn set_blind(&mut self, node: usize) {
        self.disks[node].probe.misses_whole_syncs = true;
    }

    /// Proves faults of a node's disk.
    pub fn probe(&self, node: usize) -> &DiskProbe {
        &self.disks[node].probe
    }

    /// Changes the condition of a node's disk; `seed` decides all random choices.
    pub fn set(&mut self, node: usize, condition: DiskCondition, seed: u64) {
        let disk = &mut self.disks[node];
        if disk.condition != condition {
            disk.condition = condition;
            disk.probe.counts_before = disk.probe.mount.counts();
            disk.probe.mount.set(condition, seed);
        }
    }

    /// The syncs of a node that hang.
    pub(crate) fn hangs(&self, node: usize) -> &Hangs {
        &self.disks[node].probe.mount.files.hangs
    }

    /// From now on, each operation of the nodes is named and counted as a crash point.
    pub(crate) fn watch_operations(&self) {
        for node in 0..self.disks.len() {
            self.points(node).catalog.get_or_init(|| Arc::clone(&self.catalog));
        }
    }

    /// The crash points that the nodes have reached. `None` if no fault has waited for one.
    pub fn crash_points(&self) -> Option<Vec<CrashPoint>> {
        self.has_crash_points.then(|| locked(&self.catalog).list())
    }

    /// From now on, operations of the nodes get crash images. The folders of all nodes must be in one folder.
    pub fn begin_images(&self, power: Power, seed: u64) {
        self.watch_operations();
        let disks = Vec::from_iter(self.disks.iter().map(|disk| (&disk.probe.mount.files, &*disk.folder.0)));
        let camera = Arc::new(Camera::new(&disks, Arc::clone(&self.catalog), (power, self.promise), seed));
        for (node, (files, _)) in disks.into_iter().enumerate() {
            files.camera.get_or_init(|| (Arc::clone(&camera), node));
        }
    }

    /// Ends that. Returns the images, and all crash points that the nodes have reached.
    pub fn end_images(&self) -> (Vec<Image>, Vec<CrashPoint>) {
        (self.camera().map(Camera::finish).unwrap_or_default(), locked(&self.catalog).list())
    }

    /// The files of a cluster that has nothing to do, after [`Disks::begin_images`]. Its nodes may also write into the folder `allowed`.
    ///
    /// # Errors
    /// If the nodes have state that no image can hold. Then the other images are incomplete too.
    pub fn quiet_image(&self, allowed: &Path) -> Result<Cut, Obstacle> {
        self.camera().expect("images have begun").quiet(allowed)
    }

    fn camera(&self) -> Option<&Camera> {
        self.disks.first()?.probe.mount.files.camera.get().map(|(camera, _)| &**camera)
    }

    /// How often a node has read from its data folder so far, and how often it has changed or synced something there.
    pub fn activity(&self, node: usize) -> (u64, u64) {
        let files = &self.disks[node].probe.mount.files;
        (files.reads.load(Relaxed), files.changes.load(Relaxed) + files.syncs.load(Relaxed))
    }

    /// From now on, a node is killed at crash points.
    pub(crate) fn arm_crash_points(&mut self, node: usize, trap: Trap) {
        self.watch_operations();
        self.has_crash_points = true;
        self.points(node).arm(trap);
    }

    pub(crate) fn disarm_crash_points(&self, node: usize) {
        self.points(node).disarm();
    }

    pub(crate) fn suspend_crash_points(&self, node: usize, is_suspended: bool) {
        self.points(node).suspend(is_suspended);
    }

    /// Whether a node was killed at a crash point, and [`Disks::after_end`] was not called since.
    pub(crate) fn is_at_crash_point(&self, node: usize) -> bool {
        self.points(node).is_hit()
    }

    /// The processes that a crash point of a node kills. Whoever starts the node sets them.
    pub(crate) fn family(&self, node: usize) -> Arc<Mutex<Option<crash_points::Victim>>> {
        Arc::clone(&self.points(node).family)
    }

    /// Must be called when all processes of a node have ended. If that was at a crash point, it loses the data that the fault asks for.
    /// Then it returns two parts of a sentence: what has happened to the node, and what it has lost.
    pub(crate) fn after_end(&mut self, node: usize) -> Result<Option<(String, String)>, ClusterError> {
        let Some(hit) = self.points(node).end() else {
            return Ok(None);
        };
        let Some(loss) = hit.loss else {
            return Ok(Some((format!("was killed {}", hit.moment), String::new())));
        };
        self.lose(&[node], loss)?;
        Ok(Some((format!("lost its power {}", hit.moment), self.probe(node).describe_lost())))
    }

    fn points(&self, node: usize) -> &CrashPoints {
        &self.disks[node].probe.mount.files.points
    }

    /// Selects the files of a node that get wrong data or have crash points; see [`Mount::select_files`].
    pub fn select_files(&self, node: usize, pattern: &str) {
        self.disks[node].probe.mount.select_files(pattern);
    }

    /// Makes sure that a node that is about to start reads wrong data from the disk, not correct data from the kernel's cache, or the other
    /// way round.
    pub fn before_start(&mut self, node: usize) -> Result<(), ClusterError> {
        self.hangs(node).spare(false);
        let probe = &mut self.disks[node].probe;
        probe.counts_at_start = probe.mount.counts();
        self.disks[node].run("drop the cached data of", |mount, _| mount.drop_wrong_caches())
    }

    /// Writes everything to the disks that nodes have not synced, as a kernel does by itself after some seconds.
    pub fn write_back(&self) -> Result<(), ClusterError> {
        let sync = |_: &Mount, folder: &Path| without_descriptors(|| sync_all(&folder.with_file_name(DATA)));
        self.disks.iter().try_for_each(|disk| disk.run("write back the data of", sync))
    }

    /// Makes all syncs of these nodes fail until [`Disks::lose`], also those that have begun. The nodes must be about to end.
    pub(crate) fn power_off(&self, nodes: &[usize]) {
        nodes.iter().for_each(|&node| self.disks[node].probe.mount.power_off());
    }

    /// Loses unsynced data of these nodes, which must be down.
    pub fn lose(&mut self, nodes: &[usize], loss: Loss) -> Result<(), ClusterError> {
        self.lose_as(nodes, loss, loss.promise())
    }

    /// Like [`Disks::lose`], on disks with this promise.
    pub(crate) fn lose_as(
        &mut self,
        nodes: &[usize],
        loss: Loss,
        promise: Promise,
    ) -> Result<(), ClusterError> {
        let promise = if promise == Promise::Ext4 { self.promise } else { promise };
        for &node in nodes {
            let loss = match loss {
                Loss::All | Loss::Recent | Loss::Names => loss,
                Loss::Torn(seed) => Loss::Torn(seed ^ node as u64),
                Loss::OneFile(seed) => Loss::OneFile(seed ^ node as u64),
            };
            let disk = &mut self.disks[node];
            (disk.probe.lost, disk.probe.beyond, disk.probe.lost_files) =
                disk.run("lose unsynced data in", |mount, _| mount.lose_as(loss, promise))?;
            disk.assumptions.extend(disk.probe.assumed());
            if !disk.probe.lost_files.is_empty() {
                disk.losses.push((crate::clock::monotonic_ns(), disk.probe.lost_files.clone()));
            }
        }
        Ok(())
    }

    /// When a node has lost unsynced data, by the machine's monotonic clock, and in which files.
    pub fn losses(&self, node: usize) -> &[(u64, Vec<PathBuf>)] {
        &self.disks[node].losses
    }

    /// What all power losses so far have assumed beyond ext4, each as a clause.
    pub fn assumptions(&self) -> BTreeSet<String> {
        self.disks.iter().flat_map(|disk| &disk.assumptions).map(ToString::to_string).collect()
    }

    /// Copies a node's data, in place of the earlier copy. The node may run.
    pub fn save_copy(&mut self, node: usize) -> Result<(), ClusterError> {
        let disk = &mut self.disks[node];
        disk.run("copy the data of", |mount, folder| {
            let (copy, new) = (folder.join(COPY), folder.join("new"));
            folders::clear(&new)?;
            mount.copy(&new)?;
            fs::write(new.join(COPY_MARKER), [proof::MARKER])?;
            folders::clear(&copy)?;
            fs::rename(&new, &copy)
        })?;
        disk.copied = Some(Instant::now());
        Ok(())
    }

    /// Replaces a node's data with the last copy, which is gone afterwards. The node's own data is kept. It must be down. It is an
    /// error if there is no copy.
    pub fn roll_back(&mut self, node: usize) -> Result<(), ClusterError> {
        let disk = &mut self.disks[node];
        let copied = disk.copied.take();
        let replacement = disk.run("restore an earlier copy in", |mount, folder| {
            let missing = || io::Error::new(io::ErrorKind::NotFound, "there is no copy");
            let age_s = copied.ok_or_else(missing)?.elapsed().as_secs_f64();
            let copy = folder.join(COPY);
            let entries = folders::count_entries(&copy)?;
            replace(mount, folder, &copy)?;
            let description = format!("the folder is as it was {age_s:.2} s earlier");
            Ok(Replacement { marker: Some(COPY_MARKER), entries, description })
        })?;
        disk.probe.replacement = Some(replacement);
        Ok(())
    }

    /// Empties a node's data folder. The node's own data is kept. It must be down.
    pub fn wipe(&mut self, node: usize) -> Result<(), ClusterError> {
        let disk = &mut self.disks[node];
        disk.run("empty the data folder in", |mount, folder| {
            let empty = folder.join("empty");
            folders::recreate(&empty)?;
            replace(mount, folder, &empty)
        })?;
        let description = "the folder was emptied".into();
        disk.probe.replacement = Some(Replacement { marker: None, entries: 0, description });
        Ok(())
    }

    /// Restores a node's own data if other data has replaced it. It must be down.
    pub fn restore_original(&mut self, node: usize) -> Result<(), ClusterError> {
        let disk = &mut self.disks[node];
        if disk.probe.replacement.take().is_none() {
            return Ok(());
        }
        disk.run("restore the data in", |mount, folder| {
            let discarded = folder.join("discarded");
            folders::recreate(&discarded)?;
            mount.replace(&folder.join(ORIGINAL), &discarded)?;
            folders::clear(&discarded)
        })
    }

    /// Removes a node's own data after other data has replaced it for good.
    pub fn discard_original(&mut self, node: usize) -> Result<(), ClusterError> {
        let disk = &mut self.disks[node];
        disk.probe.replacement = None;
        disk.run("remove the original data in", |_, folder| folders::clear(&folder.join(ORIGINAL)))
    }
}

impl Disk {
    /// Does something with the mount and the folder `disk`.
    fn run<T>(
        &self,
        task: &'static str,
        action: impl FnOnce(&Mount, &Path) -> io::Result<T>,
    ) -> Result<T, ClusterError> {
        let NodeFolder(folder) = &self.folder;
        action(&self.probe.mount, &folder.join(DISK))
            .map_err(failed(format!("{task} `{}`", folder.display())))
    }
}

/// Works on one of our mounts in a thread that does not keep `/dev/fuse` open. Otherwise, if the process is killed meanwhile, the thread
/// would wait for its answer for ever, and the process could never end.
fn without_descriptors(work: impl FnOnce() -> io::Result<()> + Send) -> io::Result<()> {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, || {
            // SAFETY: this thread gets a table of its own first, and uses only the files that it opens later.
            let code =
                unsafe { libc::syscall(libc::SYS_close_range, 3, u32::MAX, libc::CLOSE_RANGE_UNSHARE) };
            if code == 0 { work() } else { Err(io::Error::last_os_error()) }
        })?;
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Syncs all files and folders in `folder`, and `folder` itself. A node may remove some meanwhile.
fn sync_all(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        let synced = match kind.is_dir() {
            true => sync_all(&entry.path()),
            false if kind.is_file() => File::open(entry.path()).and_then(|file| file.sync_all()),
            false => Ok(()),
        };
        match synced {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    File::open(folder)?.sync_all()
}

/// Replaces a node's data with that in `with`, and keeps its own.
fn replace(mount: &Mount, folder: &Path, with: &Path) -> io::Result<()> {
    let original = folder.join(ORIGINAL);
    folders::recreate(&original)?;
    mount.replace(with, &original)?;
    folders::clear(with)
}

impl Drop for NodeFolder {
    fn drop(&mut self) {
        let (data, disk) = (self.0.join(DATA), self.0.join(DISK));
        let backing = disk.join(DATA);
        for own in [pick::PROBE_FILE, COPY_MARKER] {
            let _ = fs::remove_file(backing.join(own));
        }
        // If this fails, the data stays in the backing folder.
        if fs::remove_dir(&data).and_then(|()| fs::rename(backing, data)).is_ok() {
            let _ = fs::remove_dir_all(disk);
        }
    }
}

fn mount_in(folder: &Path) -> io::Result<Mount> {
    let (data, disk) = (folder.join(DATA), folder.join(DISK));
    let (backing, removed) = (disk.join(DATA), disk.join("removed"));
    for folder in [&data, &removed] {
        fs::create_dir_all(folder)?;
    }
    // The node may have data already.
    fs::rename(&data, &backing).and_then(|()| fs::create_dir(&data))?;
    let mount = Mount::open(&data, &backing, &removed)?;
    // The kernel caches the name. Otherwise the first probe would wait for a sync of the folder that hangs.
    mount.probe(ProbeCall::Read)?;
    Ok(mount)
}
