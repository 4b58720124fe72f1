//! How often each class of images was tried with this build, and which classes have failed with any build.
//!
//! All runs with one name share the file, also while they run. So it is a table of counters that is read and written in place, by the hash
//! of a name. It decides only the order of the tests, so a collision or a lost update does no harm, and the file may be deleted.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

use nix::fcntl::OFlag;

/// Its name, beside the runs.
pub const FILE: &str = "crash-images.counts";
/// The file begins with this text and the build. The table of failures follows, and then that of tries.
const MARK: &[u8] = b"rafture's counts of crash images, for the build ";
const HEAD_BYTES: u64 = 128;
const FAILURES: Table = Table { start: HEAD_BYTES, slots: 1 << 16 };
const TRIES: Table = Table { start: FAILURES.start + 2 * FAILURES.slots, slots: 1 << 19 };
/// A class that has failed comes first until it has passed so often.
const PASSES: u16 = 20;

struct Table {
    start: u64,
    slots: u64,
}

pub(super) struct Memory(File);

impl Memory {
    /// `folder` has the runs with one name.
    pub(super) fn open(folder: &Path, build: &str) -> io::Result<Memory> {
        let mut options = File::options();
        let options = options.read(true).write(true).create(true).custom_flags(OFlag::O_NOFOLLOW.bits());
        let (mut old, mut new) = ([0; HEAD_BYTES as usize], [MARK, build.as_bytes()].concat());
        new.resize(old.len(), b'\n');
        let is_ours =
            |file: &File| file.read_at(&mut old, 0).is_ok_and(|length| length == 0 || old.starts_with(MARK));
        // A file of somebody else must stay as it is.
        let file = options.open(folder.join(FILE)).ok().and_then(|file| Some(file).filter(is_ours));
        let file = file.map_or_else(tempfile::tempfile, Ok)?;
        if old[..] != new {
            file.set_len(TRIES.start)?;
            file.write_all_at(&new, 0)?;
        }
        Ok(Memory(file))
    }

    pub(super) fn tries(&self, name: &str) -> u16 {
        self.get(&TRIES, name)
    }

    pub(super) fn note_try(&self, name: &str) {
        self.set(&TRIES, name, self.tries(name).saturating_add(1));
    }

    pub(super) fn has_failed(&self, name: &str) -> bool {
        self.get(&FAILURES, name) > 0
    }

    pub(super) fn note_result(&self, name: &str, has_passed: bool) {
        if !has_passed || self.has_failed(name) {
            self.set(
                &FAILURES,
                name,
                if has_passed { self.get(&FAILURES, name).saturating_sub(1) } else { PASSES },
            );
        }
    }

    /// What lies beyond the end of the file is 0.
    fn get(&self, table: &Table, name: &str) -> u16 {
        let mut count = [0; 2];
        self.0.read_exact_at(&mut count, table.place(name)).map_or(0, |()| u16::from_le_bytes(count))
    }

    fn set(&self, table: &Table, name: &str, count: u16) {
        // On a full disk, the tests fail too, and say so.
        let _ = self.0.write_all_at(&count.to_le_bytes(), table.place(name));
    }
}

impl Table {
    fn place(&self, name: &str) -> u64 {
        let mut hash = flate2::Crc::new();
        hash.update(name.as_bytes());
        self.start + 2 * (u64::from(hash.sum()) % self.slots)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_build_forgets_the_tries_and_keeps_the_failures() {
        let folder = tempfile::tempdir().expect("a folder");
        let open = |build| Memory::open(folder.path(), build).expect("a file");
        open("a").note_try("sync");
        open("a").note_result("sync", false);
        assert_eq!([open("a").tries("sync"), open("a").tries("write"), open("b").tries("sync")], [1, 0, 0]);
        assert!(open("b").has_failed("sync") && !open("b").has_failed("write"));
        (0..PASSES).for_each(|_| open("b").note_result("sync", true));
        assert!(!open("b").has_failed("sync"));
    }

    #[test]
    fn a_file_of_the_user_stays_as_it_is() {
        let folder = tempfile::tempdir().expect("a folder");
        std::fs::write(folder.path().join(FILE), "notes").expect("a file");
        Memory::open(folder.path(), "a").expect("a memory").note_try("sync");
        assert_eq!(std::fs::read(folder.path().join(FILE)).expect("a file"), b"notes");
    }
}
