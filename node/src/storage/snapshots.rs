//! Snapshots on disk. A snapshot is written to a temporary file, synced and renamed, so it is either complete or absent.
//!
//! ```text
//! file    = length: u32 | sum: u32 | head | content
//! head    = version, node: u32 | last: term, index | chain: u32 | size of content: u64 | configuration
//! content = state machine | its crc32c: u32
//! ```

use std::collections::BTreeSet;

use bytes::{Buf, BufMut, Bytes};

use super::disk::Disk;
use super::record::{HEAD, VERSION};
use super::{Damage, StorageError, failed, failed_or_full};
use crate::codec::Codec;
use crate::raft::{Chunk, Configuration, EntryId, NodeId, Snapshot};

/// Temporary file of a snapshot that the leader sends.
const RECEIVING: &str = "receiving";
/// Temporary file of a snapshot that this node makes.
const MAKING: &str = "making";
/// Bytes of the checksum after the state machine.
pub(super) const SUM: usize = 4;
/// Bytes of one write. Short writes let the log use the disk in between.
const WRITE_BYTES: usize = 1 << 20;

/// Whether this file is an incomplete snapshot, which recovery removes.
pub(crate) fn is_temporary(name: &str) -> bool {
    [RECEIVING, MAKING].contains(&name)
}

/// Whether this file is a complete snapshot.
pub(crate) fn is_complete(name: &str) -> bool {
    name.starts_with("snapshot-")
}

fn name(last: EntryId) -> String {
    format!("snapshot-{:016x}-{:016x}", last.index.0, last.term.0)
}

fn head(node: NodeId, snapshot: &Snapshot) -> Vec<u8> {
    let mut buffer = vec![0; HEAD];
    (VERSION, node, snapshot.last, snapshot.chain, snapshot.size).write_to(&mut buffer);
    buffer.put_slice(&snapshot.configuration.encode());
    let (length, sum) = ((buffer.len() - HEAD) as u32, crc32c::crc32c(&buffer[HEAD..]));
    buffer[..4].copy_from_slice(&length.to_le_bytes());
    buffer[4..8].copy_from_slice(&sum.to_le_bytes());
    buffer
}

/// Decodes the head; returns node, snapshot and the offset of the content.
fn parse_head(bytes: &Bytes) -> Option<(NodeId, Snapshot, u64)> {
    let mut rest = bytes.clone();
    let (length, sum): (u32, u32) = Codec::read_from(&mut rest)?;
    let length = length as usize;
    let mut head = (length <= rest.len()).then(|| rest.split_to(length))?;
    if crc32c::crc32c(&head) != sum || u32::read_from(&mut head)? != VERSION {
        return None;
    }
    let (node, last, chain, size) = Codec::read_from(&mut head)?;
    let configuration = Configuration::decode(head)?.into();
    Some((node, Snapshot { last, chain, configuration, size }, (HEAD + length) as u64))
}

/// The state machine in a snapshot's content; `None` if the checksum is wrong.
fn checked_content(content: &Bytes) -> Option<Bytes> {
    let body = content.slice(..content.len().checked_sub(SUM)?);
    (crc32c::crc32c(&body).to_le_bytes() == content[body.len()..]).then_some(body)
}

/// Saves `body`, the state machine at `snapshot`. Returns the snapshot with its size.
///
/// # Errors
/// When the disk fails or is full. Older snapshots are not affected.
pub fn save(
    disk: &mut dyn Disk,
    node: NodeId,
    snapshot: Snapshot,
    body: &[u8],
) -> Result<Snapshot, StorageError> {
    let snapshot = Snapshot { size: (body.len() + SUM) as u64, ..snapshot };
    let result = write(disk, node, &snapshot, body);
    if matches!(result, Err(StorageError::Full { .. })) {
        // Free the room for the log.
        let _ = disk.remove(MAKING);
    }
    result.map(|()| snapshot)
}

fn write(disk: &mut dyn Disk, node: NodeId, snapshot: &Snapshot, body: &[u8]) -> Result<(), StorageError> {
    disk.create(MAKING, 0).map_err(failed_or_full("create", MAKING))?;
    let head = head(node, snapshot);
    let sum = crc32c::crc32c(body).to_le_bytes();
    let mut offset = 0;
    for part in [&head[..]].into_iter().chain(body.chunks(WRITE_BYTES)).chain([&sum[..]]) {
        disk.write_at(MAKING, offset, part).map_err(failed_or_full("write to", MAKING))?;
        offset += part.len() as u64;
    }
    install(disk, MAKING, snapshot.last)
}

/// Gives a complete temporary file its final name.
fn install(disk: &mut dyn Disk, from: &str, last: EntryId) -> Result<(), StorageError> {
    disk.sync(from).map_err(failed("sync", from))?;
    disk.rename(from, &name(last)).map_err(failed_or_full("rename", from))?;
    disk.sync_folder().map_err(failed("sync the folder of", from))
}

/// Reads `length` bytes of the content of `snapshot`, for a follower.
///
/// # Errors
/// When the snapshot was removed meanwhile, or the disk fails.
pub fn read_chunk(disk: &dyn Disk, snapshot: &Snapshot, offset: u64, length: u64) -> std::io::Result<Bytes> {
    let file = name(snapshot.last);
    let start = disk.read_at(&file, 0, 4)?;
    let head = start.get(..4).map_or(0, |mut length| u64::from(length.get_u32_le())) + HEAD as u64;
    let length = length.min(snapshot.size.saturating_sub(offset));
    disk.read_at(&file, head + offset, length)
}

/// Writes a chunk from the leader. After the last one, installs the snapshot and returns the state machine.
///
/// If the disk is full, the same call may be repeated.
pub(super) fn receive(
    disk: &mut dyn Disk,
    node: NodeId,
    chunk: &Chunk,
) -> Result<Option<Bytes>, StorageError> {
    let head = head(node, &chunk.snapshot);
    if chunk.offset == 0 {
        disk.create(RECEIVING, 0).map_err(failed_or_full("create", RECEIVING))?;
        disk.write_at(RECEIVING, 0, &head).map_err(failed_or_full("write to", RECEIVING))?;
    }
    let offset = head.len() as u64 + chunk.offset;
    disk.write_at(RECEIVING, offset, &chunk.data).map_err(failed_or_full("write to", RECEIVING))?;
    if !chunk.is_last() {
        return Ok(None);
    }
    let content = disk.read_at(RECEIVING, head.len() as u64, chunk.snapshot.size);
    let content = content.map_err(failed("read", RECEIVING))?;
    let damaged = || StorageError::Damaged { file: RECEIVING.into(), damage: Damage::Snapshot };
    let body = checked_content(&content).ok_or_else(damaged)?;
    install(disk, RECEIVING, chunk.snapshot.last)?;
    Ok(Some(body))
}

/// Returns the latest snapshot with its content. Removes older snapshots, and temporary files that a crash left.
pub(super) fn open(disk: &mut dyn Disk, node: NodeId) -> Result<Option<(Snapshot, Bytes)>, StorageError> {
    let names = disk.list().map_err(failed("list", "snapshots"))?;
    for file in [RECEIVING, MAKING].into_iter().filter(|file| names.iter().any(|name| name == file)) {
        disk.remove(file).map_err(failed("remove", file))?;
    }
    let mut snapshots: Vec<&String> = names.iter().filter(|name| is_complete(name)).collect();
    let Some(latest) = snapshots.pop() else {
        return Ok(None);
    };
    let damaged = |damage| StorageError::Damaged { file: latest.clone(), damage };
    let bytes = disk.read(latest).map_err(failed("read", latest))?;
    let (owner, snapshot, start) = parse_head(&bytes).ok_or_else(|| damaged(Damage::Snapshot))?;
    if owner != node {
        return Err(damaged(Damage::Foreign { owner }));
    }
    let content = bytes.slice(start as usize..);
    let body = checked_content(&content).filter(|_| content.len() as u64 == snapshot.size);
    let body = body.ok_or_else(|| damaged(Damage::Snapshot))?;
    for old in snapshots {
        disk.remove(old).map_err(failed("remove", old))?;
    }
    Ok(Some((snapshot, body)))
}

/// Removes the snapshots before `last`, except those in use.
pub(super) fn drop_before(
    disk: &mut dyn Disk,
    last: EntryId,
    in_use: &BTreeSet<EntryId>,
) -> Result<(), StorageError> {
    let keep: Vec<String> = in_use.iter().copied().map(name).collect();
    let last = name(last);
    let names = disk.list().map_err(failed("list", "snapshots"))?;
    let is_old = |name: &&String| is_complete(name) && **name < last && !keep.contains(name);
    for old in names.iter().filter(is_old) {
        disk.remove(old).map_err(failed("remove", old))?;
    }
    Ok(())
}
