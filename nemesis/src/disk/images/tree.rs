//! A folder with all that is in it, in memory: names, data, owners, permissions and times.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, Read};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use fuser::INodeNo;
use nix::fcntl::AT_FDCWD;
use nix::sys::stat::{Mode, SFlag, UtimensatFlags, mknod, utimensat};
use nix::sys::time::TimeSpec;
use nix::unistd::{getegid, geteuid};

use super::super::content::Content;

/// The number of the outermost folder, as on our disk.
pub(super) const ROOT: u64 = INodeNo::ROOT.0;

/// Files and folders are known by their inode numbers, because a file may have several names, and a power loss changes names.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Tree {
    pub(super) names: BTreeMap<Name, u64>,
    pub(super) files: BTreeMap<u64, Item>,
}

/// A folder, and a name in it.
pub(super) type Name = (u64, OsString);

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Item {
    pub(super) data: Data,
    mode: u32,
    owner: (u32, u32),
    modified: TimeSpec,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Data {
    Folder,
    File(Content),
    Log(Log),
    Link(PathBuf),
    /// A socket or a pipe. A server may refuse to start because one is left.
    Special,
}

/// The beginning of a file that only grows. It is read when it is needed.
#[derive(Debug, Clone)]
pub(super) struct Log {
    pub(super) file: Arc<File>,
    pub(super) length: u64,
}

/// What to read of a folder.
pub(super) trait Source {
    /// Whether the entry with this path is left out. That is asked before anything else touches it.
    fn skips(&self, path: &Path) -> bool;
    /// The data of a regular file.
    fn data(&mut self, path: &Path, about: &Metadata) -> io::Result<Data>;
}

impl PartialEq for Log {
    fn eq(&self, other: &Log) -> bool {
        Arc::ptr_eq(&self.file, &other.file) && self.length == other.length
    }
}

impl Tree {
    pub(super) fn read(folder: &Path, source: &mut dyn Source) -> io::Result<Tree> {
        let mut tree = Tree::default();
        tree.add(folder, Some(ROOT), source)?;
        Ok(tree)
    }

    /// Reads a file or a folder, and gives it no name. Returns its number, which is that of its inode unless one is given.
    pub(super) fn add(&mut self, path: &Path, id: Option<u64>, source: &mut dyn Source) -> io::Result<u64> {
        let about = fs::symlink_metadata(path)?;
        let (id, kind) = (id.unwrap_or(about.ino()), about.file_type());
        let data = if kind.is_dir() {
            for entry in fs::read_dir(path)? {
                let entry = entry?;
                if !source.skips(&entry.path()) {
                    let child = self.add(&entry.path(), None, source)?;
                    self.names.insert((id, entry.file_name()), child);
                }
            }
            Data::Folder
        } else if kind.is_file() {
            source.data(path, &about)?
        } else if kind.is_symlink() {
            Data::Link(fs::read_link(path)?)
        } else {
            Data::Special
        };
        let modified = TimeSpec::new(about.mtime(), about.mtime_nsec());
        self.files.insert(id, Item { data, mode: about.mode(), owner: (about.uid(), about.gid()), modified });
        Ok(id)
    }

    /// Gives all files to this process. A stored image has lost its owners if it was handed over or packed.
    pub(super) fn adopt(&mut self) {
        self.files.values_mut().for_each(|item| item.owner = (geteuid().as_raw(), getegid().as_raw()));
    }

    /// Creates the folder `to`. Without `has_logs`, those are left out.
    pub(super) fn write(&self, to: &Path, has_logs: bool) -> io::Result<()> {
        self.write_item(ROOT, to, has_logs, &mut BTreeMap::new())
    }

    /// `written` has the first name of each file so far.
    fn write_item(
        &self,
        id: u64,
        to: &Path,
        has_logs: bool,
        written: &mut BTreeMap<u64, PathBuf>,
    ) -> io::Result<()> {
        if let Some(first) = written.get(&id) {
            return fs::hard_link(first, to);
        }
        let Item { data, mode, owner, modified } = &self.files[&id];
        match data {
            Data::Folder => {
                fs::create_dir(to)?;
                for ((_, name), &child) in self.names.range((id, OsString::new())..(id + 1, OsString::new()))
                {
                    self.write_item(child, &to.join(name), has_logs, written)?;
                }
            }
            Data::File(content) => content.write(&File::create_new(to)?)?,
            Data::Log(log) if has_logs => log.write(to)?,
            Data::Log(_) => return Ok(()),
            Data::Link(target) => symlink(target, to)?,
            Data::Special => mknod(to, SFlag::from_bits_truncate(*mode), Mode::empty(), 0)?,
        }
        written.insert(id, to.to_owned());
        lchown(to, Some(owner.0), Some(owner.1))?;
        if !matches!(data, Data::Link(_)) {
            fs::set_permissions(to, Permissions::from_mode(*mode))?;
        }
        Ok(utimensat(AT_FDCWD, to, modified, modified, UtimensatFlags::NoFollowSymlink)?)
    }
}

impl Log {
    fn write(&self, to: &Path) -> io::Result<()> {
        // Other threads read the same log, and each needs its own position.
        let own = File::open(format!("/proc/self/fd/{}", self.file.as_raw_fd()))?;
        io::copy(&mut own.take(self.length), &mut File::create_new(to)?).map(drop)
    }
}
