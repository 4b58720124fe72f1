//! The data of a file in memory. Two copies of one file share the chunks that have not changed between them, so a further copy costs
//! little time and memory.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use super::pick::written_ranges;
use super::undo::{self, read_up_to};

const CHUNK: u64 = 16 << 10;
/// After a change of more chunks, the whole file is read again. Such a change is usually a truncation.
const STALE_MAX: u64 = 1024;
/// The most memory that all copies of this process may take.
pub(super) const BYTES_MAX: usize = 512 << 20;

static BYTES: AtomicUsize = AtomicUsize::new(0);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Content {
    length: u64,
    /// By their numbers. Those with only zeros are left out.
    chunks: Arc<BTreeMap<u64, Arc<Chunk>>>,
}

#[derive(Debug, PartialEq, Eq)]
struct Chunk(Vec<u8>);

/// The latest copy of a file that keeps changing.
#[derive(Debug, Default)]
pub(super) struct LatestCopy {
    content: Option<Content>,
    /// The chunks that have changed since.
    stale: BTreeSet<u64>,
}

/// The memory that all copies take now.
pub(super) fn bytes_in_use() -> usize {
    BYTES.load(Relaxed)
}

impl Content {
    /// # Errors
    /// [`io::ErrorKind::OutOfMemory`] beyond [`BYTES_MAX`].
    pub(super) fn of(file: &File) -> io::Result<Content> {
        let ranges = written_ranges(file)?.into_iter();
        let mut content = Content { length: 0, chunks: Arc::default() };
        content
            .read(file, &ranges.flat_map(|range| range.start / CHUNK..range.end.div_ceil(CHUNK)).collect())?;
        Ok(content)
    }

    fn read(&mut self, file: &File, numbers: &BTreeSet<u64>) -> io::Result<()> {
        self.length = undo::length(file)?;
        for &number in numbers {
            if bytes_in_use() > BYTES_MAX {
                return Err(io::ErrorKind::OutOfMemory.into());
            }
            let mut bytes = vec![0; CHUNK as usize];
            read_up_to(file, &mut bytes, number * CHUNK)?;
            let chunks = Arc::make_mut(&mut self.chunks);
            if bytes == [0; CHUNK as usize] {
                chunks.remove(&number);
            } else {
                BYTES.fetch_add(bytes.len(), Relaxed);
                chunks.insert(number, Arc::new(Chunk(bytes)));
            }
        }
        Ok(())
    }

    /// The same data with one page of memory at `offset`. What lies beyond the end of the file is not a part of it.
    pub(super) fn set_page(&mut self, offset: u64, page: &[u8]) {
        for (at, part) in (offset..self.length).step_by(CHUNK as usize).zip(page.chunks(CHUNK as usize)) {
            let (number, start) = (at / CHUNK, (at % CHUNK) as usize);
            let old = self.chunks.get(&number).map_or(&[0; CHUNK as usize][..], |chunk| &chunk.0);
            if old[start..start + part.len()] != *part {
                let mut bytes = old.to_vec();
                bytes[start..start + part.len()].copy_from_slice(part);
                BYTES.fetch_add(bytes.len(), Relaxed);
                Arc::make_mut(&mut self.chunks).insert(number, Arc::new(Chunk(bytes)));
            }
        }
    }

    /// Fills an empty file. Zeros become holes.
    pub(super) fn write(&self, file: &File) -> io::Result<()> {
        for (number, chunk) in self.chunks.iter() {
            file.write_all_at(&chunk.0, number * CHUNK)?;
        }
        file.set_len(self.length)
    }
}

impl Drop for Chunk {
    fn drop(&mut self) {
        BYTES.fetch_sub(self.0.len(), Relaxed);
    }
}

impl LatestCopy {
    /// This range of the file has other data now.
    pub(super) fn note_change(&mut self, offset: u64, length: u64) {
        let chunks = offset / CHUNK..offset.saturating_add(length).div_ceil(CHUNK);
        if self.content.is_none() || chunks.end - chunks.start > STALE_MAX {
            *self = LatestCopy::default();
        } else {
            self.stale.extend(chunks);
        }
    }

    /// The present data of the file, which must not change meanwhile.
    pub(super) fn update(&mut self, file: &File) -> io::Result<Content> {
        let LatestCopy { content, stale } = std::mem::take(self);
        let mut content = content.map_or_else(|| Content::of(file), Ok)?;
        content.read(file, &stale)?;
        Ok(self.content.insert(content).clone())
    }
}
