//! Tests our file system with ordinary programs: without faults, and with each fault. This file has what the tests share.

mod calls;
mod damage;
mod errors;
mod ext4;
mod power_loss;
mod proofs;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::Path;

use rafture_nemesis::disk::{Mount, enter_mount_namespace, missing_requirement};
use skipped_tests::skip;

/// Whether this machine cannot mount our file system, so that a test must be skipped.
fn is_skipped() -> bool {
    missing_requirement().inspect(|missing| skip(missing)).is_some()
}

/// Runs a test with a mount point, its backing folder, and the mount, in a mount namespace of its own.
fn with_mount(test: impl FnOnce(&Path, &Path, &Mount)) {
    if is_skipped() {
        return;
    }
    enter_mount_namespace().expect("a mount namespace");
    let folder = tempfile::tempdir().expect("a folder");
    let [mounted, backing, removed] = ["mounted", "backing", "removed"].map(|name| folder.path().join(name));
    for folder in [&mounted, &backing, &removed] {
        fs::create_dir(folder).expect("a folder");
    }
    let mount = Mount::open(&mounted, &backing, &removed).expect("a mount");
    test(&mounted, &backing, &mount);
}

fn sync_folder(path: &Path) {
    File::open(path).and_then(|folder| folder.sync_all()).expect("a sync");
}

/// All files and folders below a path, with their content.
pub(crate) fn tree(path: &Path) -> BTreeMap<String, Option<Vec<u8>>> {
    let mut found = BTreeMap::new();
    let mut left = vec![path.to_owned()];
    while let Some(folder) = left.pop() {
        for entry in fs::read_dir(folder).expect("a folder") {
            let entry = entry.expect("an entry").path();
            let name = entry.strip_prefix(path).expect("below").display().to_string();
            if entry.is_dir() {
                left.push(entry);
                found.insert(name, None);
            } else if !name.starts_with(".rafture-") {
                found.insert(name, Some(fs::read(entry).expect("a file")));
            }
        }
    }
    found
}

/// Reads a file from the disk, not from the kernel's cache.
fn read_uncached(path: &Path) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    // SAFETY: a plain call on an open descriptor.
    let dropped = unsafe {
        libc::posix_fadvise(std::os::fd::AsRawFd::as_raw_fd(&file), 0, 0, libc::POSIX_FADV_DONTNEED)
    };
    assert_eq!(dropped, 0);
    let mut bytes = Vec::new();
    io::Read::read_to_end(&mut &file, &mut bytes)?;
    Ok(bytes)
}
