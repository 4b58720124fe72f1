//! Reads the counters of a Go process from its memory, and writes them as the file that Go would write at an orderly exit.
//!
//! It needs no symbols, so it works with stripped programs. The layouts are those of `runtime.moduledata` and of `internal/coverage`.

use std::fs::{self, File};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Mutex;

use crate::locked;
use crate::program::{Program, mapped_files};
use crate::tool::entries;

/// The names of Go's files begin with these. The first one describes a program, and Go writes it when the program starts.
pub(crate) const META: &str = "covmeta.";
pub(crate) const COUNTERS: &str = "covcounters.";
const MAGIC: &[u8] = b"\0cwm";
/// A record begins with the number of its counters, of its package, and of its function.
const HEADER_WORDS: usize = 3;
/// A function can begin to write its header in the middle of a reading.
const READINGS_MAX: usize = 5;
/// Variables are searched in parts of this size. The small ones come first, and the others can have more than 30 MB.
const PART_BYTES: usize = 16 << 10;

#[derive(Debug)]
pub(crate) struct GoProcess {
    pub(super) id: u32,
    /// An open file stays with its process, also if a later one gets the same id.
    memory: Mutex<File>,
    counters: Range<u64>,
    /// It names the file that describes the program.
    hash: u128,
}

impl GoProcess {
    /// `None` unless the process has counters, and has written its description into `folder`.
    pub(crate) fn find(id: u32, program: &Program, folder: &Path) -> Option<GoProcess> {
        let hash_of = |name: &str| u128::from_str_radix(name.strip_prefix(META)?, 16).ok();
        let hashes = Vec::from_iter(entries(folder).iter().filter_map(|(name, _)| hash_of(name)));
        let variables = program.go_variables.clone().filter(|_| !hashes.is_empty())?;
        let (loaded_at, _) = mapped_files(id).into_iter().find(|(_, file)| *file == program.path)?;
        let base = loaded_at.checked_sub(program.start)?;
        let moved = |range: &Range<u64>| base + range.start..base + range.end;
        let (memory, variables) = (File::open(format!("/proc/{id}/mem")).ok()?, moved(&variables));
        let counters = program.initialized.iter().find_map(|part| {
            counters_in(&read(&memory, &moved(&(part.start.next_multiple_of(8)..part.end)))?, &variables)
        })?;
        // Several programs can share the folder. Each has its own hash in a variable, which comes before the counters.
        let starts = (variables.start..counters.start).step_by(PART_BYTES);
        let parts =
            starts.map(|start| start..counters.start.min(start + (PART_BYTES + size_of::<u128>()) as u64));
        let hash = parts.map_while(|part| read(&memory, &part)).find_map(|bytes| {
            bytes.array_windows().map(|bytes| u128::from_be_bytes(*bytes)).find(|hash| hashes.contains(hash))
        })?;
        Some(GoProcess { id, memory: memory.into(), counters, hash })
    }

    /// Replaces its earlier file in `folder`. `None` if the process has ended, or the disk is full.
    pub(crate) fn save(&self, folder: &Path) -> Option<()> {
        // The lock keeps an older reading from replacing a newer one.
        let memory = locked(&self.memory);
        let reading = || {
            let bytes = read(&memory, &self.counters)?;
            Some(Vec::from_iter(bytes.as_chunks().0.iter().copied().map(u32::from_ne_bytes)))
        };
        let mut earlier = reading()?;
        for _ in 0..READINGS_MAX {
            let later = reading()?;
            if let Some(records) = settled(&earlier, &later) {
                let part = folder.join(format!("part-{}", self.id));
                fs::write(&part, file(self.hash, &records)).ok()?;
                return fs::rename(part, folder.join(self.file_name())).ok();
            }
            earlier = later;
        }
        None
    }

    /// Go has the time in place of the 0.
    fn file_name(&self) -> String {
        format!("{COUNTERS}{:032x}.{}.0", self.hash, self.id)
    }

    /// Whether Go itself has written its counters, at an orderly exit.
    pub(crate) fn has_exited(&self, folder: &Path) -> bool {
        let own = self.file_name();
        entries(folder).iter().any(|(name, _)| *name != own && name.starts_with(&own[..own.len() - 1]))
    }
}

fn read(memory: &File, range: &Range<u64>) -> Option<Vec<u8>> {
    let mut bytes = vec![0; usize::try_from(range.end.checked_sub(range.start)?).ok()?];
    memory.read_exact_at(&mut bytes, range.start).ok().map(|()| bytes)
}

/// The runtime has a table in which the range of the counters follows that of the `variables`.
fn counters_in(data: &[u8], variables: &Range<u64>) -> Option<Range<u64>> {
    let words = Vec::from_iter(data.as_chunks().0.iter().copied().map(u64::from_ne_bytes));
    let fits = |&[start, end, first, last]: &[u64; 4]| {
        start == variables.start && start <= first && first < last && last <= end && end <= variables.end
    };
    words.array_windows().find(|words| fits(words)).map(|&[.., first, last]| first..last)
}

/// The records of the `earlier` reading, if the later one has the same headers. A header is written once, and never changes.
fn settled<'a>(earlier: &'a [u32], later: &[u32]) -> Option<Vec<&'a [u32]>> {
    let (mut records, mut at) = (Vec::new(), 0);
    while let Some(zeros) = earlier[at..].iter().position(|&word| word != 0) {
        let start = at + zeros;
        at = start + HEADER_WORDS + earlier[start] as usize;
        let record = earlier.get(start..at)?;
        // If the reading has missed the first words of a header, they are there now.
        let before = start - zeros.min(HEADER_WORDS)..start + HEADER_WORDS;
        if earlier[before.clone()] != later[before] {
            return None;
        }
        // The packages of Go's runtime have negative numbers.
        if record[1].cast_signed() > 0 && record[HEADER_WORDS..].iter().any(|&count| count > 0) {
            records.push(record);
        }
    }
    Some(records)
}

/// Version 1 of the format: a header, one segment with plain counters, and a footer.
fn file(hash: u128, records: &[&[u32]]) -> Vec<u8> {
    let mut bytes = [MAGIC, &1u32.to_le_bytes(), &hash.to_be_bytes(), &[1, 0, 0, 0, 0, 0, 0, 0]].concat();
    // The segment has a table with one empty string in 2 bytes, and no arguments in 2 bytes.
    bytes.extend((records.len() as u64).to_le_bytes());
    bytes.extend([2u32.to_le_bytes(), 2u32.to_le_bytes(), [1, 0, 0, 0]].as_flattened());
    for record in records {
        // In memory, the first package has the number 1.
        let words = [record[0], record[1] - 1].into_iter().chain(record[2..].iter().copied());
        bytes.extend(words.flat_map(u32::to_le_bytes));
    }
    bytes.extend([MAGIC, &[0; 4], &1u32.to_le_bytes(), &[0; 4]].concat());
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reading_that_has_missed_the_start_of_a_header_is_not_used() {
        let whole = [0, 0, 2, 1, 7, 1, 0, 0, 0, 0, 0, 0];
        assert_eq!(settled(&whole, &whole), Some(vec![&whole[2..7]]));
        let torn = [0, 0, 0, 1, 7, 1, 1, 0, 0, 0, 0, 0];
        assert_eq!(settled(&torn, &whole), None);
        let more = [0, 0, 2, 1, 7, 1, 1, 0, 1, 1, 8, 1];
        assert_eq!(settled(&whole, &more), Some(vec![&whole[2..7]]));
    }
}
