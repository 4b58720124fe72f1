//! What the folders of runs cost on disk.

use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The space that a file or a folder takes on disk, in bytes. Files that disappear meanwhile do not count.
pub fn disk_bytes(path: &Path) -> u64 {
    let mut bytes = 0;
    // Nothing stops at a file that cannot be visited.
    let _ = visit(path, &mut |_, metadata| {
        // Databases reserve space that the length does not show, and leave holes that take none. A block has 512 bytes.
        bytes += metadata.blocks() * 512;
        Ok(())
    });
    bytes
}

/// Calls `found` with a file, or with a folder and everything in it. Does not follow links.
pub(super) fn visit(
    path: &Path,
    found: &mut impl FnMut(&Path, &Metadata) -> io::Result<()>,
) -> io::Result<()> {
    let metadata = fs::symlink_metadata(path)?;
    found(path, &metadata)?;
    if metadata.is_dir() {
        for entry in fs::read_dir(path)?.flatten() {
            visit(&entry.path(), found)?;
        }
    }
    Ok(())
}
