//! What the folders of runs cost on disk.

use std::path::Path;

use walkdir::WalkDir;
use walkdir::os::unix::MetadataExt;

/// The space that a file or a folder takes on disk, in bytes. Links are not followed, and files that disappear meanwhile do not count.
pub fn disk_bytes(path: &Path) -> u64 {
    let entries = WalkDir::new(path).follow_root_links(false).into_iter().flatten();
    // Databases reserve space that the length does not show, and leave holes that take none. A block has 512 bytes.
    entries.flat_map(|entry| entry.metadata()).map(|metadata| metadata.blocks() * 512).sum()
}
