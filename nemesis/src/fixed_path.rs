//! One path at which several clusters find their folders, each in its own mount namespace.
//!
//! Servers write the paths of their folders into their settings and their data. A cluster that starts from the files of another one must
//! find them at the same path, also on another machine, and must not reach those of the other.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::unistd::geteuid;

/// `TMPDIR` differs between machines.
const FOLDER: &str = "/tmp";
const PREFIX: &str = "rafture-nodes-";

/// An empty folder of the machine. The last process that uses it removes it.
#[derive(Debug)]
pub struct FixedPath {
    number: u64,
    path: PathBuf,
    /// Each user has a shared lock. To remove the folder would end its mounts in all namespaces.
    lock: File,
}

impl FixedPath {
    /// The path with this number. Nothing is mounted there yet.
    ///
    /// # Errors
    /// If the folder cannot be created, or belongs to another user.
    pub fn open(number: u64) -> io::Result<FixedPath> {
        let path = Path::new(FOLDER).join(format!("{PREFIX}{number:x}"));
        let context = |error: io::Error| {
            io::Error::new(error.kind(), format!("cannot use the folder `{}`: {error}", path.display()))
        };
        loop {
            match lock(&path) {
                Ok(lock) => return Ok(FixedPath { number, path, lock }),
                // Its last user has just removed it.
                Err(error) if error.kind() == io::ErrorKind::NotFound && Path::new(FOLDER).is_dir() => {}
                Err(error) => return Err(context(error)),
            }
        }
    }

    /// The number with which it was opened.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// The path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Moves the calling thread into a new mount namespace, in which the path leads to `folder`.
    ///
    /// # Errors
    /// If this process may not mount.
    pub fn show(&self, folder: &Path) -> io::Result<()> {
        enter_mount_namespace()?;
        Ok(mount(Some(folder), &self.path, None::<&str>, MsFlags::MS_BIND, None::<&str>)?)
    }
}

/// Moves the calling thread into a new mount namespace, and with it the threads that it starts from now on.
///
/// # Errors
/// When this process has no permission.
pub fn enter_mount_namespace() -> io::Result<()> {
    unshare(CloneFlags::CLONE_NEWNS)?;
    // Mounts in here are visible only in here.
    mount(None::<&str>, "/", None::<&str>, MsFlags::MS_REC | MsFlags::MS_PRIVATE, None::<&str>)?;
    Ok(())
}

/// Whether a path is below such a folder. It leads nowhere after the run.
pub(crate) fn has(path: &Path) -> bool {
    path.to_string_lossy().starts_with(&format!("{FOLDER}/{PREFIX}"))
}

fn lock(path: &Path) -> io::Result<File> {
    if let Err(error) = DirBuilder::new().mode(0o755).create(path)
        && error.kind() != io::ErrorKind::AlreadyExists
    {
        return Err(error);
    }
    let lock = File::open(path)?;
    lock.lock_shared()?;
    let (locked, named) = (lock.metadata()?, fs::symlink_metadata(path)?);
    if !named.is_dir() || named.uid() != geteuid().as_raw() {
        return Err(io::Error::other("it belongs to another user (hint: remove it)"));
    }
    if locked.ino() == named.ino() { Ok(lock) } else { Err(io::ErrorKind::NotFound.into()) }
}

impl Drop for FixedPath {
    fn drop(&mut self) {
        // A folder cannot be removed while it is a mount point in the namespace of this thread.
        while umount2(&self.path, MntFlags::MNT_DETACH).is_ok() {}
        let _ = self.lock.unlock();
        remove_if_unused(&self.path, &self.lock);
    }
}

/// If this fails, the next start tries again.
fn remove_if_unused(path: &Path, folder: &File) {
    if folder.try_lock().is_ok() {
        let _ = fs::remove_dir(path);
    }
}

/// Removes the folders of controllers that were killed.
pub(crate) fn remove_orphans() {
    for entry in fs::read_dir(FOLDER).into_iter().flatten().flatten() {
        if entry.file_name().to_string_lossy().starts_with(PREFIX)
            && entry.file_type().is_ok_and(|kind| kind.is_dir())
            && let Ok(folder) = File::open(entry.path())
        {
            remove_if_unused(&entry.path(), &folder);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_user_removes_the_folder() {
        let number = crate::clock::monotonic_ns();
        let [first, second] = [(); 2].map(|()| FixedPath::open(number).expect("a folder"));
        let path = first.path().to_owned();
        drop(first);
        remove_orphans();
        assert!(path.is_dir());
        drop(second);
        assert!(!path.exists());
    }
}
