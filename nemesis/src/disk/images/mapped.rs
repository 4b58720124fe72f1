//! The state of a node that our disk does not see: pages that it changes through mapped memory, and files in other places.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use procfs::FromBufRead;
use procfs::process::{FDPermissions, FDTarget, MMPermissions, MemoryMaps, Process};

/// In an entry of `/proc/PID/pagemap`: the process has the page in memory.
const PRESENT: u64 = 1 << 63;
/// A process that maps more than this for writing gets no images, because each would read all of it twice.
const PAGES_MAX: usize = 16 << 10;

/// One page of a file, as a process sees it.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Page {
    /// The inode number.
    pub(super) file: u64,
    pub(super) offset: u64,
    pub(super) bytes: Vec<u8>,
}

/// The pages below `folder` that these processes may have changed. The kernel writes a page to our disk when its mapping ends, so all
/// other pages are there. To read a page that is not in memory would need our disk, which is frozen.
///
/// # Errors
/// If a process is ending, because its last pages may be on their way.
pub(super) fn pages(processes: &[u32], folder: &Path) -> io::Result<Vec<Page>> {
    let (mut pages, size) = (Vec::new(), procfs::page_size());
    for process in processes {
        let text = fs::read(format!("/proc/{process}/maps"))?;
        if text.is_empty() {
            return Err(io::ErrorKind::Interrupted.into());
        }
        // A JVM has a thousand lines, and parsing all of them would take longer than the rest of an image.
        let (text, folder) = (String::from_utf8_lossy(&text), folder.to_string_lossy());
        let lines = String::from_iter(text.split_inclusive('\n').filter(|line| line.contains(&*folder)));
        let maps = MemoryMaps::from_buf_read(lines.as_bytes()).map_err(io::Error::other)?;
        for map in
            maps.into_iter().filter(|map| map.perms.contains(MMPermissions::SHARED | MMPermissions::WRITE))
        {
            let ((start, end), open) = (map.address, |name| File::open(format!("/proc/{process}/{name}")));
            let (memory, mut entries) = (open("mem")?, vec![0; 8 * ((end - start) / size) as usize]);
            open("pagemap")?.read_exact_at(&mut entries, 8 * (start / size))?;
            for (entry, distance) in entries.as_chunks().0.iter().zip((0..).step_by(size as usize)) {
                if u64::from_ne_bytes(*entry) & PRESENT != 0 {
                    let mut bytes = vec![0; size as usize];
                    memory.read_exact_at(&mut bytes, start + distance)?;
                    pages.push(Page { file: map.inode, offset: map.offset + distance, bytes });
                }
                if pages.len() > PAGES_MAX {
                    return Err(io::ErrorKind::OutOfMemory.into());
                }
            }
        }
    }
    Ok(pages)
}

/// A regular file that one of these processes has open for writing, and that is in none of the `folders`.
pub(super) fn foreign_file(processes: &[u32], folders: &[&Path]) -> Option<PathBuf> {
    let open =
        processes.iter().filter_map(|id| Process::new(id.cast_signed()).ok()?.fd().ok()).flatten().flatten();
    let mut written =
        open.filter(|file| file.mode().contains(FDPermissions::WRITE)).filter_map(|file| match file.target {
            FDTarget::Path(path) => Some(path),
            _ => None,
        });
    // Each JVM has a file of counters for its monitoring tools.
    let is_of_jvm = |path: &Path| path.to_string_lossy().contains("/hsperfdata_");
    written.find(|path| {
        !folders.iter().any(|folder| path.starts_with(folder))
            && !path.starts_with("/proc")
            && !path.starts_with("/sys")
            && !is_of_jvm(path)
            && path.is_file()
    })
}
