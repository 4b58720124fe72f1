//! The log and snapshots after crashes. Synced data are recovered, an incomplete last write is cleared, and earlier
//! damage is refused.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use rafture_node::raft::{
    Chunk, Configuration, Entry, EntryId, HardState, Index, NodeId, Payload, Snapshot, Term, Write, WriteId,
};
use rafture_node::rules::{Defect, Rules};
use rafture_node::storage::{
    Damage, Folder, Lock, Opened, Storage, StorageError, StorageOptions, read_chunk, save,
};

use crate::memory_disk::MemoryDisk;

const ME: NodeId = NodeId(1);
/// Small, so that a few entries fill a segment.
const SEGMENT: u64 = 4096;

fn entry(index: u64, term: u64, previous: u32) -> Entry {
    let id = EntryId { term: Term(term), index: Index(index) };
    Entry::new(id, Payload::Command(format!("{index} in {term}").into()), previous)
}

/// Entries at these indices, all of one term. They follow `log`, which starts at index 1.
fn entries(indices: std::ops::RangeInclusive<u64>, term: u64, log: &[Entry]) -> Vec<Entry> {
    let mut chain = log.get((*indices.start() as usize).wrapping_sub(2)).map_or(0, |entry| entry.chain);
    let follow = |index| {
        let next = entry(index, term, chain);
        chain = next.chain;
        next
    };
    indices.map(follow).collect()
}

fn write(term: u64, entries: Vec<Entry>) -> Write {
    let hard_state = HardState { term: Term(term), vote: Some(ME) };
    Write { id: WriteId(1), hard_state: Some(hard_state), entries, chunk: None }
}

fn options(node: NodeId, rules: Rules) -> StorageOptions {
    StorageOptions { node, segment_bytes: SEGMENT, rules }
}

fn open(folder: &Path) -> Result<(Storage<Folder>, Opened), StorageError> {
    Storage::open(Folder::open(folder), options(ME, Rules::ALL))
}

fn recover(folder: &Path) -> Opened {
    open(folder).expect("a valid log").1
}

fn log_files(folder: &Path) -> Vec<PathBuf> {
    let all = fs::read_dir(folder).expect("a folder").map(|file| file.expect("a file").path());
    let is_log =
        |path: &PathBuf| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("log-"));
    let mut files: Vec<PathBuf> = all.filter(is_log).collect();
    files.sort();
    files
}

/// The offset at which a file's content ends and its zeros start.
fn end(file: &Path) -> usize {
    let content = fs::read(file).expect("a log");
    content.iter().rposition(|&byte| byte != 0).map_or(0, |last| last + 1)
}

/// Writes three batches into one segment. Returns the log after each, and the end of the file's content.
fn three_batches(folder: &Path) -> Vec<(Vec<Entry>, usize)> {
    let (mut storage, opened) = open(folder).expect("a fresh folder");
    assert_eq!(opened.recovered, Default::default());
    let mut log: Vec<Entry> = Vec::new();
    let mut states = Vec::new();
    for (term, range) in [(1, 1..=3), (1, 4..=5), (2, 4..=4)] {
        let new = entries(range, term, &log);
        log.truncate(new[0].id.index.0 as usize - 1);
        log.extend(new.clone());
        storage.write(&[write(term, new)]).expect("a disk that works");
        states.push((log.clone(), end(&log_files(folder)[0])));
    }
    states
}

#[test]
fn synced_data_are_recovered() {
    let folder = tempfile::tempdir().expect("a folder");
    let states = three_batches(folder.path());
    let opened = recover(folder.path());
    assert_eq!(opened.recovered.log.entries, states[2].0, "the last batch has replaced entries 4 and 5");
    assert_eq!(opened.recovered.hard_state, HardState { term: Term(2), vote: Some(ME) });
    assert_eq!(opened.torn_bytes, 0);
}

/// A crash may leave any prefix of the last batch. Earlier batches must be recovered, and later writes must not be
/// mixed up with the rest.
#[test]
fn an_incomplete_last_write_is_cleared_at_every_length() {
    let folder = tempfile::tempdir().expect("a folder");
    let states = three_batches(folder.path());
    let file = log_files(folder.path()).remove(0);
    let whole = fs::read(&file).expect("a log");
    for length in states[1].1..states[2].1 {
        let mut torn = whole.clone();
        torn[length..].fill(0);
        fs::write(&file, &torn).expect("a write");
        let (mut storage, opened) = open(folder.path()).expect("an incomplete last write is not damage");
        let log = opened.recovered.log.entries;
        assert!(log == states[1].0 || log == states[2].0, "cut at {length}");
        let next = entries(6..=6, 3, &states[1].0);
        if log == states[1].0 {
            storage.write(&[write(3, next.clone())]).expect("a disk that works");
            let again = recover(folder.path());
            assert_eq!(again.recovered.log.entries[5..], next, "cut at {length}");
            assert_eq!(again.torn_bytes, 0, "the incomplete write was cleared before");
        }
    }
}

/// Sectors of the last batch may also reach the disk out of order. Then it is damaged in the middle, not short.
#[test]
fn a_damaged_last_batch_is_cleared_and_earlier_damage_is_refused() {
    let folder = tempfile::tempdir().expect("a folder");
    let states = three_batches(folder.path());
    let file = log_files(folder.path()).remove(0);
    let whole = fs::read(&file).expect("a log");
    for at in 0..states[2].1 {
        let mut damaged = whole.clone();
        damaged[at] ^= 0x20;
        fs::write(&file, &damaged).expect("a write");
        match open(folder.path()) {
            Ok((_, opened)) => {
                assert!(at >= states[1].1, "damage at {at} was not found");
                assert!(opened.recovered.log.entries == states[1].0);
            }
            Err(StorageError::Damaged { damage: Damage::Middle { at: found }, .. }) => {
                assert!(found <= at && at < states[1].1, "damage at {at}, found at {found}");
            }
            Err(StorageError::Damaged { damage: Damage::Header, .. }) => assert!(at < 80),
            Err(other) => panic!("damage at {at}: {other}"),
        }
        assert!(fs::metadata(&file).is_ok(), "the file is kept");
    }
}

/// Writes until there are several segments. Returns the log.
fn several_segments(folder: &Path) -> Vec<Entry> {
    let (mut storage, _) = open(folder).expect("a fresh folder");
    let mut log = Vec::new();
    for batch in 0..40_u64 {
        let new = entries(batch * 5 + 1..=batch * 5 + 5, 1 + batch / 7, &log);
        log.extend(new.clone());
        storage.write(&[write(1 + batch / 7, new)]).expect("a disk that works");
    }
    log
}

#[test]
fn a_log_of_several_segments_is_recovered_and_none_may_be_missing() {
    let folder = tempfile::tempdir().expect("a folder");
    let log = several_segments(folder.path());
    let files = log_files(folder.path());
    assert!(files.len() >= 3, "{files:?}");
    assert_eq!(recover(folder.path()).recovered.log.entries, log);

    let (one, other) = (fs::read(&files[1]).expect("a log"), fs::read(&files[2]).expect("a log"));
    fs::write(&files[1], &other).expect("a write");
    assert!(open(folder.path()).is_err(), "a segment instead of another");
    fs::write(&files[1], &one).expect("a write");
    // The last batch of an earlier segment was synced, so it cannot be incomplete.
    let mut short = one.clone();
    short[end(&files[1]) - 40..].fill(0);
    fs::write(&files[1], &short).expect("a write");
    assert!(open(folder.path()).is_err(), "a lost batch at the end of a segment");
    fs::remove_file(&files[1]).expect("a file");
    assert!(open(folder.path()).is_err(), "a lost segment");
    fs::write(&files[1], &one).expect("a write");
    assert_eq!(recover(folder.path()).recovered.log.entries, log);
    fs::remove_file(&files[0]).expect("a file");
    let error = open(folder.path()).map(|_| ()).expect_err("no snapshot covers the lost segment").to_string();
    assert!(error.contains("no snapshot covers"), "{error}");
}

fn snapshot(log: &[Entry], index: usize) -> Snapshot {
    let members = BTreeMap::from([(ME, String::new())]);
    let Entry { id, chain, .. } = log[index - 1];
    Snapshot { last: id, chain, configuration: Configuration::of(members).into(), size: 0 }
}

#[test]
fn a_snapshot_replaces_segments_and_is_recovered_with_the_rest() {
    let folder = tempfile::tempdir().expect("a folder");
    let log = several_segments(folder.path());
    let (mut storage, _) = open(folder.path()).expect("a log");
    let before = log_files(folder.path()).len();
    let saved = save(storage.disk(), ME, snapshot(&log, 100), b"state").expect("room");
    storage.compact(saved.last, &BTreeSet::new()).expect("a disk that works");
    assert!(log_files(folder.path()).len() < before);
    let later = save(storage.disk(), ME, snapshot(&log, 150), b"later").expect("room");
    storage.compact(later.last, &BTreeSet::from([saved.last])).expect("a disk that works");
    let piece = read_chunk(storage.disk(), &saved, 1, 3).expect("it is in use");
    assert_eq!(&piece[..], b"tat");
    let opened = recover(folder.path());
    assert_eq!(opened.content, Some(Bytes::from("later")));
    assert_eq!(opened.recovered.snapshot, Some(later));
    assert_eq!(opened.recovered.log.entries.last(), log.last());
    assert!(opened.recovered.log.base.index <= Index(150));
}

#[test]
fn a_node_starts_after_a_crash_in_the_middle_of_the_removal_of_old_segments() {
    let folder = tempfile::tempdir().expect("a folder");
    let log = several_segments(folder.path());
    let (mut storage, _) = open(folder.path()).expect("a log");
    // A new leader replaces entries of several segments.
    let mut log = log[..99].to_vec();
    for indices in [100..=200, 201..=260] {
        let new = entries(indices, 9, &log);
        log.extend(new.clone());
        storage.write(&[write(9, new)]).expect("a disk that works");
    }
    save(storage.disk(), ME, snapshot(&log, 250), b"state").expect("room");
    drop(storage);
    let files = log_files(folder.path());
    assert!(files.len() > 4, "{files:?}");
    let (last, others) = files.split_last().expect("some files");
    for removed in &others[..others.len() - 1] {
        fs::remove_file(removed).expect("a file");
        let opened = open(folder.path()).unwrap_or_else(|error| panic!("without {removed:?}: {error}")).1;
        assert_eq!(opened.recovered.log.entries.last(), log.last());
    }
    // The next removal ends this one.
    let (mut storage, _) = open(folder.path()).expect("a log");
    storage.compact(log[249].id, &BTreeSet::new()).expect("a disk that works");
    assert_eq!(log_files(folder.path()), std::slice::from_ref(last));
}

/// Receives a snapshot in chunks. The last one installs it.
fn receive(storage: &mut Storage<Folder>, snapshot: &Snapshot, content: &[u8]) -> Option<Bytes> {
    let mut restored = None;
    for (number, piece) in content.chunks(3).enumerate() {
        let (offset, data) = (number as u64 * 3, Bytes::copy_from_slice(piece));
        let chunk = Some(Chunk { snapshot: snapshot.clone(), offset, data });
        let write = Write { id: WriteId(1), hard_state: None, entries: Vec::new(), chunk };
        restored = storage.write(&[write]).expect("a disk that works");
    }
    restored
}

#[test]
fn a_received_snapshot_replaces_the_log() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut content = b"the state".to_vec();
    content.extend(crc32c::crc32c(&content).to_le_bytes());
    let other: Vec<Entry> = entries(1..=300, 9, &[]);
    let snapshot = Snapshot { size: content.len() as u64, ..snapshot(&other, 300) };
    several_segments(folder.path());
    let (mut storage, _) = open(folder.path()).expect("a log");
    assert_eq!(receive(&mut storage, &snapshot, &content), Some(Bytes::from("the state")));
    let next = vec![entry(301, 9, snapshot.chain)];
    storage.write(&[write(9, next.clone())]).expect("a disk that works");
    drop(storage);
    let opened = recover(folder.path());
    assert_eq!(opened.recovered.snapshot, Some(snapshot.clone()));
    assert_eq!((opened.recovered.log.base, opened.recovered.log.entries), (snapshot.last, next));
    assert_eq!(opened.content, Some(Bytes::from("the state")));
    assert_eq!(log_files(folder.path()).len(), 1);
}

/// The batches of a follower that receives a snapshot: entries, chunks, and the entries after the snapshot.
fn batches_with_a_snapshot() -> Vec<Vec<Write>> {
    let mut content = b"the state".to_vec();
    content.extend(crc32c::crc32c(&content).to_le_bytes());
    let old = entries(1..=150, 1, &[]);
    let snapshot = Snapshot { size: content.len() as u64, ..snapshot(&entries(1..=100, 2, &[]), 100) };
    let chunk = |range: std::ops::Range<usize>| {
        let data = Bytes::copy_from_slice(&content[range.clone()]);
        let chunk = Some(Chunk { snapshot: snapshot.clone(), offset: range.start as u64, data });
        Write { id: WriteId(1), hard_state: None, entries: Vec::new(), chunk }
    };
    let mut chain = snapshot.chain;
    let mut next = |index| {
        let next = entry(index, 2, chain);
        chain = next.chain;
        next
    };
    let new: Vec<Entry> = (101..=200).map(&mut next).collect();
    vec![
        vec![write(1, old[..40].to_vec())],
        vec![write(1, old[40..80].to_vec()), chunk(0..5), write(1, old[80..110].to_vec())],
        // The snapshot replaces entries that are in the same batch, and the next entries need another segment.
        vec![write(2, old[110..].to_vec()), chunk(5..13), write(2, new[..60].to_vec())],
        vec![write(2, new[60..].to_vec())],
    ]
}

/// Writes the batches to a disk that is full at some operations, and repeats a batch that failed. Returns the data
/// after a restart, the installed snapshot, and how many operations needed room.
fn write_to_full_disk(batches: &[Vec<Write>], full_at: &[usize]) -> (Opened, Option<Bytes>, usize) {
    let (mut storage, _) = Storage::open(MemoryDisk::default(), options(ME, Rules::ALL)).expect("room");
    let disk = storage.disk();
    (disk.operations, disk.full_at) = (0, full_at.iter().copied().collect());
    let mut restored = None;
    for batch in batches {
        let content = loop {
            match storage.write(batch) {
                Ok(content) => break content,
                Err(StorageError::Full { .. }) => {
                    // The node may also crash before the next attempt.
                    let disk = MemoryDisk { full_at: BTreeSet::new(), ..storage.disk().clone() };
                    Storage::open(disk, options(ME, Rules::ALL)).expect("a restart recovers");
                }
                Err(error) => panic!("full at {full_at:?}: {error}"),
            }
        };
        restored = content.or(restored);
    }
    let disk = storage.into_disk();
    let operations = disk.operations;
    let (_, opened) = Storage::open(disk, options(ME, Rules::ALL)).expect("a restart recovers");
    (opened, restored, operations)
}

/// The disk is full at every possible operation, once or twice. The result must be the same as without a full disk.
#[test]
fn a_batch_that_found_the_disk_full_can_be_tried_again() {
    let batches = batches_with_a_snapshot();
    let (opened, restored, operations) = write_to_full_disk(&batches, &[]);
    assert_eq!(restored.as_deref(), Some(&b"the state"[..]));
    assert_eq!(opened.recovered.log.entries.last().map(|entry| entry.id.index), Some(Index(200)));
    for first in 0..operations {
        for second in first..operations + 1 {
            let again = write_to_full_disk(&batches, &[first, second]);
            assert_eq!((&again.0, &again.1), (&opened, &restored), "full at {first} and {second}");
        }
    }
}

/// The last batch may be only in the page cache. Later batches would then follow a hole.
#[test]
fn a_node_does_not_start_until_it_has_written_its_last_batch_again() {
    let (mut storage, _) = Storage::open(MemoryDisk::default(), options(ME, Rules::ALL)).expect("room");
    storage.write(&[write(1, entries(1..=2, 1, &[]))]).expect("room");
    let disk = storage.into_disk();
    let full = MemoryDisk { operations: 0, full_at: [0].into(), ..disk.clone() };
    assert!(matches!(Storage::open(full, options(ME, Rules::ALL)), Err(StorageError::Full { .. })));
    let (_, opened) = Storage::open(disk, options(ME, Rules::ALL)).expect("room");
    assert_eq!(opened.recovered.log.entries.len(), 2);
}

#[test]
fn an_incomplete_snapshot_is_removed_and_a_damaged_one_is_refused() {
    let folder = tempfile::tempdir().expect("a folder");
    let log = several_segments(folder.path());
    let (mut storage, _) = open(folder.path()).expect("a log");
    let half = Snapshot { size: 100, ..snapshot(&log, 200) };
    assert_eq!(receive(&mut storage, &half, b"only so much"), None);
    assert_eq!(recover(folder.path()).recovered.snapshot, None);
    let saved = save(storage.disk(), ME, snapshot(&log, 100), b"state").expect("room");
    assert_eq!(recover(folder.path()).recovered.snapshot, Some(saved));
    let is_snapshot = |path: &PathBuf| path.to_string_lossy().contains("snapshot-");
    let files = fs::read_dir(folder.path()).expect("a folder").map(|file| file.expect("a file").path());
    let file = files.into_iter().find(is_snapshot).expect("a snapshot");
    let whole = fs::read(&file).expect("a snapshot");
    for at in 0..whole.len() {
        let mut damaged = whole.clone();
        damaged[at] ^= 1;
        fs::write(&file, &damaged).expect("a write");
        assert!(open(folder.path()).is_err(), "damage at {at}");
    }
}

#[test]
fn a_folder_belongs_to_one_node_and_one_process() {
    let folder = tempfile::tempdir().expect("a folder");
    let lock = Lock::take(folder.path()).expect("a fresh folder");
    let second = Lock::take(folder.path()).expect_err("it is in use");
    assert!(second.to_string().contains("in use by another node"), "{second}");
    drop(lock);
    Lock::take(folder.path()).expect("the lock is free");
    open(folder.path()).expect("a fresh folder");
    let other = Storage::open(Folder::open(folder.path()), options(NodeId(2), Rules::ALL)).map(|_| ());
    let other = other.expect_err("the folder belongs to another node");
    assert!(other.to_string().contains("belongs to `n1`"), "{other}");
}

#[test]
fn an_unreadable_log_is_refused() {
    let folder = tempfile::tempdir().expect("a folder");
    fs::create_dir(folder.path().join("log-0000000000000001")).expect("a folder in the way");
    let error = open(folder.path()).map(|_| ()).expect_err("a folder is not a file");
    assert!(error.to_string().starts_with("cannot read `log-"), "{error}");
}

#[test]
fn planted_bugs_lose_the_data_that_they_should_lose() {
    for (id, log_survives, vote_survives) in [("mem-log", false, true), ("mem-vote", true, false)] {
        let defect: Defect = id.parse().expect("a planted bug");
        let folder = tempfile::tempdir().expect("a folder");
        let rules = options(ME, defect.rules);
        let (mut storage, _) = Storage::open(Folder::open(folder.path()), rules).expect("a fresh folder");
        storage.write(&[write(3, entries(1..=2, 3, &[]))]).expect("a disk that works");
        drop(storage);
        let recovered = recover(folder.path()).recovered;
        assert_eq!(!recovered.log.entries.is_empty(), log_survives, "{defect}");
        assert_eq!(recovered.hard_state != HardState::default(), vote_survives, "{defect}");
    }
}
