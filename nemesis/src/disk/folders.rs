//! Copies, moves and removes the whole content of a data folder.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::pick::{PROBE_FILE, is_own, written_ranges};
use super::undo::read_up_to;

/// Bytes that are copied at a time.
const CHUNK: usize = 256 << 10;

/// Copies the folder `from` to `to`, which must not exist. Zeros become holes.
pub(super) fn copy(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir(to)?;
    fs::set_permissions(to, fs::metadata(from)?.permissions())?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (source, target) = (entry.path(), to.join(entry.file_name()));
        let kind = entry.file_type()?;
        if entry.file_name() == PROBE_FILE {
            continue;
        }
        if kind.is_dir() {
            copy(&source, &target)?;
        } else if kind.is_symlink() {
            std::os::unix::fs::symlink(fs::read_link(&source)?, &target)?;
        } else if kind.is_file() {
            copy_file(&source, &target)?;
        }
    }
    Ok(())
}

fn copy_file(from: &Path, to: &Path) -> io::Result<()> {
    let (source, target) = (File::open(from)?, File::create_new(to)?);
    let metadata = source.metadata()?;
    target.set_permissions(metadata.permissions())?;
    target.set_len(metadata.len())?;
    let mut buffer = vec![0; CHUNK];
    for at in written_ranges(&source)?.into_iter().flat_map(|range| range.step_by(CHUNK)) {
        let count = read_up_to(&source, &mut buffer, at)?;
        if buffer[..count].iter().any(|byte| *byte != 0) {
            target.write_all_at(&buffer[..count], at)?;
        }
    }
    Ok(())
}

/// Moves everything in `from` into `to`, except for the file for probes. Returns the names.
pub(super) fn move_all(from: &Path, to: &Path) -> io::Result<Vec<OsString>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        if name != PROBE_FILE {
            fs::rename(from.join(&name), to.join(&name))?;
            names.push(name);
        }
    }
    Ok(names)
}

/// Removes a folder and its content, if it exists.
pub(super) fn clear(folder: &Path) -> io::Result<()> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// The number of entries in a folder, without the controller's own.
pub(super) fn count_entries(folder: &Path) -> io::Result<usize> {
    let names = fs::read_dir(folder)?.map(|entry| entry.map(|entry| entry.file_name()));
    let names: Vec<OsString> = names.collect::<io::Result<_>>()?;
    Ok(names.iter().filter(|name| !is_own(name.as_ref())).count())
}

/// Creates an empty folder, in place of one that may exist.
pub(super) fn recreate(folder: &Path) -> io::Result<()> {
    clear(folder)?;
    fs::create_dir(folder)
}
