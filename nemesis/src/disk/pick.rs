//! Chooses the bit that a fault flips, and matches the names of files.
//!
//! Large files are chosen more often, as a bad sector would be. Ranges that have only zeros are avoided: programs often allocate them in
//! advance, and never read them.

use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::unistd::{Whence, lseek};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use walkdir::WalkDir;
use wildmatch::WildMatch;

/// Prefix of the controller's own files in the data folder. Listings leave them out.
const OWN: &str = ".rafture-";
/// The file that the controller uses for probes.
pub(super) const PROBE_FILE: &str = ".rafture-probe";
/// A file that the controller creates and removes at once.
pub(super) const NEW_FILE: &str = ".rafture-new";
const SECTOR: u64 = 512;
/// Random choices before the search for data begins at the start of the files.
const CHOICES_MAX: usize = 256;

/// A bit of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bit {
    /// The file, relative to the data folder.
    pub file: PathBuf,
    /// The offset of its byte.
    pub offset: u64,
    /// Its place in the byte, as a mask.
    pub mask: u8,
}

/// All regular files below a folder, sorted by their relative paths. Files of the controller are left out.
pub(super) fn files_below(folder: &Path) -> io::Result<Vec<(PathBuf, fs::Metadata)>> {
    let mut found = Vec::new();
    for entry in WalkDir::new(folder).sort_by_file_name() {
        let entry = match entry {
            Ok(entry) => entry,
            // A program may have removed it meanwhile.
            Err(error) if error.depth() > 0 => continue,
            Err(error) => return Err(error.into()),
        };
        let path = entry.path().strip_prefix(folder).expect("a path below the folder");
        let metadata = fs::symlink_metadata(entry.path()).ok().filter(fs::Metadata::is_file);
        found.extend(metadata.filter(|_| !is_own(path)).map(|metadata| (path.to_owned(), metadata)));
    }
    Ok(found)
}

/// Whether a path relative to the data folder is a file of the controller.
pub(super) fn is_own(path: &Path) -> bool {
    path.as_os_str().as_encoded_bytes().starts_with(OWN.as_bytes())
}

/// Chooses a bit in the files below `folder` that match `pattern`.
pub(super) fn choose_bit(folder: &Path, pattern: &str, random: &mut ChaCha8Rng) -> io::Result<Bit> {
    // Only ranges that were written count, because a disk has no data for the others.
    let mut ranges: Vec<(PathBuf, Range<u64>)> = Vec::new();
    for (path, _) in files_below(folder)?.into_iter().filter(|(path, _)| matches(pattern, path)) {
        let file = File::open(folder.join(&path));
        let written = file.and_then(|file| written_ranges(&file)).unwrap_or_default();
        ranges.extend(written.into_iter().map(|range| (path.clone(), range)));
    }
    let total: u64 = ranges.iter().map(|(_, range)| range.end - range.start).sum();
    if total == 0 {
        return Err(io::Error::new(io::ErrorKind::NotFound, "no such file has any data"));
    }
    let mask = 1 << random.random_range(0..8);
    let bit_near = |path: &Path, at: u64, end: u64| {
        let offset = nonzero_near(&folder.join(path), at, end)?;
        Some(Bit { file: path.to_owned(), offset, mask })
    };
    for _ in 0..CHOICES_MAX {
        let mut at = random.random_range(0..total);
        let chosen = ranges.iter().find(|(_, range)| {
            let length = range.end - range.start;
            let is_here = at < length;
            at = if is_here { range.start + at } else { at - length };
            is_here
        });
        let (path, range) = chosen.expect("`at` is less than the total length");
        if let Some(bit) = bit_near(path, at, range.end) {
            return Ok(bit);
        }
    }
    // Nearly everything is zero. The rest is most likely at the start of a file.
    let first = ranges.iter().find_map(|(path, range)| bit_near(path, range.start, range.end));
    Ok(first.unwrap_or_else(|| Bit { file: ranges[0].0.clone(), offset: ranges[0].1.start, mask }))
}

/// The ranges of a file that have data, without holes and ranges that were only allocated.
pub(super) fn written_ranges(file: &File) -> io::Result<Vec<Range<u64>>> {
    let mut ranges = Vec::new();
    let mut at = 0;
    loop {
        let start = match lseek(file, at, Whence::SeekData) {
            Ok(start) => start,
            Err(Errno::ENXIO) => return Ok(ranges),
            Err(error) => return Err(error.into()),
        };
        at = lseek(file, start, Whence::SeekHole)?;
        ranges.push(start.cast_unsigned()..at.cast_unsigned());
    }
}

/// The offset of a byte in the same sector as `at` that is not zero: at or after `at` if possible, otherwise before it.
fn nonzero_near(path: &Path, at: u64, end: u64) -> Option<u64> {
    let start = at / SECTOR * SECTOR;
    let mut sector = vec![0; SECTOR.min(end - start) as usize];
    File::open(path).and_then(|file| file.read_exact_at(&mut sector, start)).ok()?;
    let is_nonzero = |place: &usize| sector[*place] != 0;
    let from = (at - start) as usize;
    let place = (from..sector.len()).find(is_nonzero).or_else(|| (0..from).find(is_nonzero))?;
    Some(start + place as u64)
}

/// Whether a path, or the name of its file, matches a pattern. `*` stands for any text, `?` for any character.
pub(crate) fn matches(pattern: &str, path: &Path) -> bool {
    let pattern = WildMatch::new(pattern);
    [Some(path.as_os_str()), path.file_name()]
        .iter()
        .flatten()
        .any(|text| pattern.matches(&text.to_string_lossy()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_paths_and_names() {
        let is_match = |pattern, path: &str| matches(pattern, Path::new(path));
        assert!(is_match("*", "a/b.wal") && is_match("*.wal", "a/b.wal") && is_match("a/*", "a/b.wal"));
        assert!(is_match("b.w?l", "a/b.wal") && is_match("*/b*", "a/b.wal"));
        assert!(!is_match("a", "a/b.wal") && !is_match("*.wa", "a/b.wal") && !is_match("?", "ab"));
        assert!(!is_match(&format!("{}b", "*a".repeat(40)), &"a".repeat(80)), "no exponential search");
    }

    /// Sixteen bytes in a megabyte of zeros are found. Between files, the choice depends on their sizes.
    #[test]
    fn bits_are_chosen_where_a_file_has_data() {
        use rand::SeedableRng;
        let folder = tempfile::tempdir().expect("a folder");
        let mut zeros = vec![0; 1 << 20];
        zeros[700_000..700_016].fill(7);
        fs::write(folder.path().join("zeros"), &zeros).expect("a file");
        let mut random = ChaCha8Rng::seed_from_u64(1);
        fs::write(folder.path().join("empty"), b"").expect("a file");
        fs::write(folder.path().join(format!("{OWN}probe")), b"own").expect("a file");
        fs::write(folder.path().join("head"), b"head").expect("a file");
        for _ in 0..20 {
            let bit = choose_bit(folder.path(), "*", &mut random).expect("there is one");
            let has_data = bit.file == Path::new("head") || (700_000..700_016).contains(&bit.offset);
            assert!(has_data && bit.mask.is_power_of_two(), "{bit:?}");
        }
        fs::write(folder.path().join("large"), [1; 40_000]).expect("a file");
        fs::write(folder.path().join("small"), [1; 10_000]).expect("a file");
        let chosen =
            (0..400).map(|_| choose_bit(folder.path(), "*l*", &mut random).expect("there is one").file);
        let large = chosen.filter(|file| file == Path::new("large")).count();
        assert!((270..370).contains(&large), "{large} of 400 in four fifths");
        assert!(choose_bit(folder.path(), "none", &mut random).is_err());
    }
}
