//! The old data of a file since its last sync: blocks and the length. With it, unsynced data can be lost, completely or only in some
//! sectors.
//!
//! Changes go to the file at once, and only the old data is kept. So reads need only the file, and after a sync the old data is dropped.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::time::{Duration, Instant};

use nix::unistd::{Whence, lseek};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::pick::written_ranges;

/// Old data is kept in units of this size.
pub(super) const BLOCK: u64 = 4096;
/// A disk writes a sector completely or not at all.
const SECTOR: usize = 512;

/// A kernel writes changes to the disk by itself when they are so old (`vm.dirty_expire_centisecs`).
pub(super) const WRITTEN_BACK_AFTER: Duration = Duration::from_secs(30);

/// How to restore a file as it was synced, or as the kernel has last written it back.
#[derive(Debug, Clone)]
pub(super) struct Undo {
    /// The time of the first change.
    since: Instant,
    /// How to restore it as it was synced, if the kernel has written back some changes since.
    before: Option<Box<Undo>>,
    /// The synced length.
    length: u64,
    /// The synced data of changed blocks, by the number of the block.
    blocks: BTreeMap<u64, Vec<u8>>,
    /// How to restore it as it was when ext4 wrote its data without a sync, for example because it replaced another file (`auto_da_alloc`).
    flushed: Option<Box<Undo>>,
    /// ext4 has these in its journal, so any later commit saves them.
    resizes: Vec<(Instant, Resize)>,
    /// The first commit after this time saves the data.
    on_its_way: Option<Instant>,
    /// It was truncated to zero. ext4 writes such a file when it is closed. We do not see that call, so each write counts as the last one.
    is_rewritten: bool,
}

/// What `ftruncate` or `fallocate` has done to a file.
#[derive(Debug, Clone)]
pub(super) struct Resize {
    /// These bytes are gone.
    pub(super) hole: Range<u64>,
    /// The new length, if the call sets one.
    pub(super) length: Option<u64>,
}

/// The last commit of the journal.
#[derive(Debug, Clone, Copy)]
pub(super) struct Commit {
    /// The journal is on the disk up to this time.
    pub(super) until: Instant,
    /// ext4 would commit later, and then save the data that was written meanwhile too.
    pub(super) is_early: bool,
}

/// What a disk promises about changes that were not synced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Promise {
    /// What ext4 does with its default options.
    Ext4,
    /// Less: a sync commits no other names and lengths than those that it needs, a rename may overtake the data of its file, and new
    /// blocks tear like old ones.
    Unordered,
}

/// What a power loss has taken that ext4 would have kept.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct BeyondExt4 {
    pub(super) renamed_data: bool,
    pub(super) old_data: bool,
    pub(super) committed_names: bool,
    pub(super) synced_names: bool,
    pub(super) committed_lengths: bool,
    pub(super) torn_appends: bool,
}

impl Loss {
    /// The promise that it keeps, unless a harsher one is asked for.
    pub(crate) fn promise(self) -> Promise {
        match self {
            Loss::Recent | Loss::Torn(_) | Loss::OneFile(_) => Promise::Ext4,
            Loss::Names | Loss::All => Promise::Unordered,
        }
    }
}

impl BeyondExt4 {
    /// The assumptions that are needed for it, as parts of a sentence.
    pub(super) fn assumptions(self) -> Vec<&'static str> {
        let all = [
            (self.renamed_data, "a file that replaces another one may lose its data"),
            (self.old_data, "data may stay unwritten for more than 30 s"),
            (self.committed_names, "a change of a name may be lost until its own folder is synced"),
            (self.synced_names, "a synced file may lose its name"),
            (
                self.committed_lengths,
                "a truncation or a direct write may be lost until its own file is synced",
            ),
            (self.torn_appends, "appended data may reach the disk sector by sector, in any order"),
        ];
        all.into_iter().filter(|(is_needed, _)| *is_needed).map(|(_, text)| text).collect()
    }
}

/// Which unsynced data is lost. Seeds decide the random choices.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// All that a kernel would not have written back by itself.
    Recent,
    /// The same, and the new names of synced files whose folders were not synced.
    Names,
    /// All of it, however old.
    All,
    /// All but some sectors, and all but the first few changes of names.
    Torn(u64),
    /// That of one file. The other files, and all names, have reached the disk.
    OneFile(u64),
}

/// How much unsynced data was lost.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LostData {
    /// Files that lost data.
    pub files: usize,
    /// Blocks of 4 KiB that were restored, completely or in part.
    pub blocks: usize,
    /// Unsynced sectors of 512 bytes that had reached the disk and were kept.
    pub kept_sectors: usize,
    /// Names that were restored.
    pub names: usize,
}

/// The length of a file. It does not use `fstat`, which also reads the times. After that, the next write needs a new time with a finer
/// resolution, and the next sync must commit it (since Linux 6.13). That cost 60 µs for each sync.
pub(super) fn length(file: &File) -> io::Result<u64> {
    Ok(lseek(file, 0, Whence::SeekEnd)?.cast_unsigned())
}

impl Undo {
    /// For a file that is about to be changed for the first time since its last sync, or since the kernel has written back the
    /// changes `before`.
    pub(super) fn begin(file: &File, before: Option<Undo>) -> io::Result<Undo> {
        let before = before.map(|before| Box::new(before.with_older()));
        Ok(Undo {
            since: Instant::now(),
            before,
            length: length(file)?,
            blocks: BTreeMap::new(),
            flushed: None,
            resizes: Vec::new(),
            on_its_way: None,
            is_rewritten: false,
        })
    }

    /// ext4 has written the data so far.
    pub(super) fn set_flushed(&mut self, file: &File) -> io::Result<()> {
        self.flushed = Some(Box::new(Undo::begin(file, None)?));
        Ok(())
    }

    pub(super) fn blocks(&self) -> &BTreeMap<u64, Vec<u8>> {
        &self.blocks
    }

    /// Whether the file has another length, or data in a block that had none. A sync must commit the journal then.
    pub(super) fn changes_metadata(&self, file: &File) -> bool {
        !self.resizes.is_empty()
            || self.blocks.values().any(|old| is_unwritten(old))
            || length(file).is_ok_and(|length| length != self.length)
    }

    /// Must be called before each change.
    pub(super) fn settle(&mut self, file: &File, commit: Commit) -> io::Result<()> {
        if self.on_its_way.is_none_or(|at| at > commit.until) {
            return Ok(());
        }
        self.on_its_way = commit.is_early.then(Instant::now);
        self.set_flushed(file)
    }

    /// Notes a write that bypasses the cache, or that ext4 does not keep there for long.
    pub(super) fn note_write(&mut self, file: &File, offset: u64, is_direct: bool) -> io::Result<()> {
        // ext4 allocates blocks late, and a commit cannot write data that has no block yet.
        let has_blocks = self.length > 0 || self.flushed.is_some() || !self.resizes.is_empty();
        if is_direct || self.is_rewritten {
            self.on_its_way = Some(Instant::now());
        } else if let Some(end) = Some(length(file)?).filter(|end| has_blocks && *end < offset) {
            self.note_moved_end(end);
        }
        Ok(())
    }

    /// If a file is cut or extended in the middle of a block, ext4 clears the rest of that block, and writes it with the next commit.
    /// The cache may write its neighbours with it, so all data of the file counts as written then.
    fn note_moved_end(&mut self, end: u64) {
        if !end.is_multiple_of(BLOCK) {
            self.on_its_way = Some(Instant::now());
        }
    }

    /// Whether the kernel has written these changes back. It writes a whole file when its first change is old enough.
    pub(super) fn is_written_back(&self) -> bool {
        self.since.elapsed() >= WRITTEN_BACK_AFTER
    }

    /// How to restore what this power loss takes; `None` if it takes nothing. The journal of ext4 would be on the disk up to `committed`.
    pub(super) fn of_loss(
        mut self,
        (loss, promise): (Loss, Promise),
        committed: Instant,
        beyond: &mut BeyondExt4,
    ) -> Option<Undo> {
        let is_old = self.is_written_back();
        if is_old && loss != Loss::All {
            return None;
        }
        let (flushed, has_arrived) = (self.flushed.take(), self.on_its_way.is_some_and(|at| at <= committed));
        if promise == Promise::Ext4 {
            return (!has_arrived).then(|| flushed.map_or(self, |flushed| *flushed).resized(committed));
        }
        beyond.renamed_data |= flushed.is_some();
        beyond.committed_lengths |= has_arrived || self.resizes.iter().any(|(at, _)| *at <= committed);
        if loss == Loss::All {
            beyond.old_data |= is_old || self.before.is_some();
            return Some(self.with_older());
        }
        Some(Undo { before: None, ..self })
    }

    /// Makes the truncations and allocations up to `committed` a part of what is restored.
    fn resized(mut self, committed: Instant) -> Undo {
        for (_, Resize { hole, length }) in self.resizes.drain(..).take_while(|(at, _)| *at <= committed) {
            self.length = length.unwrap_or(self.length);
            for (block, old) in self.blocks.range_mut(hole.start / BLOCK..hole.end.div_ceil(BLOCK)) {
                let [from, to] =
                    [hole.start, hole.end].map(|at| at.saturating_sub(block * BLOCK).min(old.len() as u64));
                old[from as usize..to as usize].fill(0);
            }
        }
        for (block, old) in &mut self.blocks {
            old.resize(self.length.saturating_sub(block * BLOCK).min(BLOCK) as usize, 0);
        }
        Undo { before: None, ..self }
    }

    /// How to restore the file as it was synced.
    fn with_older(mut self) -> Undo {
        match self.before.take() {
            Some(before) => self.append_to(*before),
            None => self,
        }
    }

    /// Keeps the old data of a range that is about to be written.
    pub(super) fn before_write(&mut self, file: &File, offset: u64, length: u64) -> io::Result<()> {
        self.flushed.as_mut().map_or(Ok(()), |flushed| flushed.before_write(file, offset, length))?;
        self.keep(file, offset, length)
    }

    fn keep(&mut self, file: &File, offset: u64, length: u64) -> io::Result<()> {
        if length == 0 {
            return Ok(());
        }
        for block in offset / BLOCK..=(offset + length - 1) / BLOCK {
            if !self.blocks.contains_key(&block) {
                self.blocks.insert(block, self.read(file, block)?);
            }
        }
        Ok(())
    }

    /// Keeps the old data of a range that is about to become a hole. There was none after the old end.
    pub(super) fn before_resize(&mut self, file: &File, resize: &Resize) -> io::Result<()> {
        self.flushed.as_mut().map_or(Ok(()), |flushed| flushed.before_resize(file, resize))?;
        if let Some(new) = resize.length {
            self.note_moved_end(new.min(length(file)?));
        }
        self.is_rewritten |= resize.length == Some(0);
        self.resizes.push((Instant::now(), resize.clone()));
        // A preallocated log has megabytes that were never written, and those come back as zeros by themselves.
        // The first block is kept in any case, so that the file counts as changed.
        let (start, end) = (resize.hole.start, resize.hole.end.min(self.length));
        self.keep(file, start, u64::from(start < end))?;
        for written in if start < end { written_ranges(file)? } else { Vec::new() } {
            let from = written.start.max(start);
            self.keep(file, from, written.end.min(end).saturating_sub(from))?;
        }
        Ok(())
    }

    /// Whether nothing has changed.
    pub(super) fn is_idle(&self, file: &File) -> bool {
        self.blocks.values().all(Vec::is_empty) && length(file).is_ok_and(|length| length == self.length)
    }

    /// Adds older changes.
    pub(super) fn append_to(mut self, older: Undo) -> Undo {
        self.blocks.extend(older.blocks);
        Undo { blocks: self.blocks, flushed: None, ..older }
    }

    fn read(&self, file: &File, block: u64) -> io::Result<Vec<u8>> {
        let start = block * BLOCK;
        let mut old = vec![0; self.length.saturating_sub(start).min(BLOCK) as usize];
        // If the file is shorter now, the rest was kept when it was truncated.
        read_up_to(file, &mut old, start)?;
        Ok(old)
    }

    /// Loses all unsynced data.
    pub(super) fn lose(self, file: &File) -> io::Result<LostData> {
        file.set_len(self.length)?;
        for (block, old) in &self.blocks {
            file.write_all_at(old, block * BLOCK)?;
        }
        Ok(LostData { files: 1, blocks: self.blocks.len(), ..LostData::default() })
    }

    /// Loses some of the unsynced data, as ext4 can. It shows a new block only after all of its data is on the disk. So only blocks that had
    /// data tear at sectors, and of the others the first few survive whole.
    pub(super) fn tear_as_ext4(mut self, file: &File, random: &mut ChaCha8Rng) -> io::Result<LostData> {
        let (synced, now) = (self.length, length(file)?);
        // What was appended to the last block needs a new length, so it comes first among the new data.
        let is_new = |block: u64, old: &[u8]| {
            block * BLOCK < now && (is_unwritten(old) || now > synced && (block + 1) * BLOCK > synced)
        };
        let new_count = self.blocks.iter().filter(|(block, old)| is_new(**block, old)).count();
        let (mut surviving, mut kept_sectors) = (random.random_range(0..=new_count), 0);
        for (&block, old) in &mut self.blocks {
            let mut data = vec![0; BLOCK as usize];
            let present = read_up_to(file, &mut data, block * BLOCK)?;
            data.truncate(present);
            if is_new(block, old) && surviving > 0 {
                surviving -= 1;
                kept_sectors += present.div_ceil(SECTOR);
                self.length = self.length.max(block * BLOCK + present as u64);
                data.extend(old.iter().skip(present));
                *old = data;
            } else if !is_unwritten(old) {
                for (old, new) in old.chunks_mut(SECTOR).zip(data.chunks(SECTOR)) {
                    let common = old.len().min(new.len());
                    if old[..common] != new[..common] && random.random_bool(0.5) {
                        old[..common].copy_from_slice(&new[..common]);
                        kept_sectors += 1;
                    }
                }
            }
        }
        self.lose(file).map(|lost| LostData { kept_sectors, ..lost })
    }

    /// Loses any of the unsynced sectors.
    pub(super) fn tear(self, file: &File, random: &mut ChaCha8Rng) -> io::Result<LostData> {
        let length = length(file)?;
        let mut lost = LostData { files: 1, ..LostData::default() };
        // The new end is the synced one, the current one, or the end of the last kept sector after the synced one.
        let mut end = if length < self.length && random.random_bool(0.5) { length } else { self.length };
        let mut torn = Vec::new();
        for (block, old) in &self.blocks {
            let start = block * BLOCK;
            let mut mixed = vec![0; BLOCK as usize];
            mixed[..old.len()].copy_from_slice(old);
            let mut new = vec![0; BLOCK as usize];
            let present = read_up_to(file, &mut new, start)?;
            lost.blocks += 1;
            for at in (0..present).step_by(SECTOR) {
                let sector = at..(at + SECTOR).min(present);
                if mixed[sector.clone()] != new[sector.clone()] && random.random_bool(0.5) {
                    mixed[sector.clone()].copy_from_slice(&new[sector.clone()]);
                    lost.kept_sectors += 1;
                    if length > self.length {
                        end = end.max(start + sector.end as u64);
                    }
                }
            }
            torn.push((start, mixed));
        }
        file.set_len(end)?;
        for (start, mixed) in torn {
            let room = end.saturating_sub(start).min(BLOCK) as usize;
            file.write_all_at(&mixed[..room], start)?;
        }
        Ok(lost)
    }
}

impl LostData {
    pub(super) fn and(self, other: LostData) -> LostData {
        LostData {
            files: self.files + other.files,
            blocks: self.blocks + other.blocks,
            kept_sectors: self.kept_sectors + other.kept_sectors,
            names: self.names + other.names,
        }
    }
}

/// Whether a block with this content had no data. Written zeros look the same, so they get the milder treatment too.
fn is_unwritten(old: &[u8]) -> bool {
    *old == [0; BLOCK as usize][..old.len()]
}

/// Reads until the buffer is full or the file ends. Returns the number of bytes.
pub(super) fn read_up_to(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
    let mut filled = 0;
    while filled < buffer.len() {
        match file.read_at(&mut buffer[filled..], offset + filled as u64)? {
            0 => break,
            count => filled += count,
        }
    }
    Ok(filled)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A file with two changes: the kernel has written back the first one.
    fn changed() -> (File, Undo) {
        let file = tempfile::tempfile().expect("a file");
        let mut undo = Undo::begin(&file, None).expect("a file");
        undo.before_write(&file, 0, 3).expect("a file");
        file.write_all_at(b"old", 0).expect("a file");
        undo.since = Instant::now().checked_sub(WRITTEN_BACK_AFTER).expect("the machine runs for longer");
        assert!(undo.is_written_back());
        let mut undo = Undo::begin(&file, Some(undo)).expect("a file");
        undo.before_write(&file, 0, 6).expect("a file");
        file.write_all_at(b"recent", 0).expect("a file");
        (file, undo)
    }

    #[test]
    fn a_truncation_keeps_no_copy_of_what_was_never_written() {
        let (file, far, mut left) = (tempfile::tempfile().expect("a file"), 60 << 20, [1; 4]);
        file.write_all_at(b"end", far).expect("a write");
        let mut undo = Undo::begin(&file, None).expect("a file");
        undo.before_resize(&file, &Resize { hole: 10..u64::MAX, length: Some(10) })
            .and_then(|()| file.set_len(10))
            .expect("a cut");
        assert!(undo.blocks.len() < 1000, "{}", undo.blocks.len());
        undo.before_write(&file, far - 1, 2)
            .and_then(|()| file.write_all_at(b"xx", far - 1))
            .expect("a write");
        undo.lose(&file).and_then(|_| file.read_exact_at(&mut left, far - 1)).expect("a file");
        assert_eq!(&left, b"\0end");
    }

    #[test]
    fn only_a_harsher_disk_than_ext4_leaves_zeros_in_an_append() {
        for (tear, has_zeros) in [(Undo::tear as fn(_, &_, &mut _) -> _, true), (Undo::tear_as_ext4, false)] {
            let mut lengths_and_zeros = (0..20).map(|seed| {
                let (file, mut data) = (tempfile::tempfile().expect("a file"), [1; 10_000]);
                let mut undo = Undo::begin(&file, None).expect("a file");
                undo.before_write(&file, 0, 10_000)
                    .and_then(|()| file.write_all_at(&data, 0))
                    .expect("a write");
                tear(undo, &file, &mut rand::SeedableRng::seed_from_u64(seed)).expect("a file");
                (read_up_to(&file, &mut data, 0).expect("a file"), data.contains(&0))
            });
            assert!(lengths_and_zeros.clone().any(|(length, _)| (1..10_000).contains(&length)));
            assert_eq!(lengths_and_zeros.any(|(_, zeros)| zeros), has_zeros);
        }
    }

    #[test]
    fn a_power_loss_takes_what_the_kernel_has_not_written_back() {
        for (loss, expected) in [(Loss::Recent, &b"old"[..]), (Loss::All, b"")] {
            let (file, undo) = changed();
            undo.of_loss((loss, loss.promise()), Instant::now(), &mut BeyondExt4::default())
                .expect("recent changes")
                .lose(&file)
                .expect("a file");
            let mut left = vec![0; 10];
            let length = read_up_to(&file, &mut left, 0).expect("a file");
            assert_eq!(&left[..length], expected, "{loss:?}");
        }
        let (_, mut undo) = changed();
        undo.since = Instant::now().checked_sub(WRITTEN_BACK_AFTER).expect("the machine runs for longer");
        assert!(
            undo.of_loss((Loss::Recent, Promise::Ext4), Instant::now(), &mut BeyondExt4::default()).is_none()
        );
    }
}
