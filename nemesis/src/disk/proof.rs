//! Proves that the condition of a disk takes effect: by what programs have met, or by calls of the controller.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::condition::{ALWAYS, DiskCondition};
use super::effects::DiskCounts;
use super::mount::Mount;
use super::probe_call::{PROBE_MIDDLE, PROBE_SECTORS, ProbeCall};
use super::undo::{BeyondExt4, LostData};

/// In the evidence of a power loss that took more than ext4 would, the assumptions follow these words, up to the next semicolon.
const ASSUMES: &str = "ext4 would have kept more, so this assumes that ";

/// How long to wait for a program to meet an error that happens once.
const PROGRAM_TIMEOUT: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// A sync that hangs this long is proof enough.
const STALL_SHOWS_AFTER: Duration = Duration::from_millis(200);

/// Proves faults of one disk. That may take long, so it can be sent to another thread. Each proof returns what was seen, as an error if the
/// fault did not take effect.
#[derive(Debug, Clone)]
pub struct DiskProbe {
    pub(super) mount: Arc<Mount>,
    /// Whether [`DiskProbe::mark`] succeeded.
    is_marked: Arc<AtomicBool>,
    /// What was lost last.
    pub(super) lost: LostData,
    pub(super) lost_files: Vec<PathBuf>,
    pub(super) beyond: BeyondExt4,
    /// The kernel does not let us see the calls of `sync` and `syncfs`.
    pub(super) misses_whole_syncs: bool,
    /// What has replaced the node's own data.
    pub(super) replacement: Option<Replacement>,
    /// What programs had met before the current condition.
    pub(super) counts_before: DiskCounts,
    /// What they had met before the latest start of the node.
    pub(super) counts_at_start: DiskCounts,
}

/// Data that has replaced a node's own data.
#[derive(Debug, Clone)]
pub(super) struct Replacement {
    /// A file that only an earlier copy has; `None` for an empty folder.
    pub(super) marker: Option<&'static str>,
    /// The number of its entries.
    pub(super) entries: usize,
    pub(super) description: String,
}

/// The content of the file that marks an earlier copy.
pub(super) const MARKER: u8 = b'e';

impl DiskProbe {
    pub(super) fn new(mount: Arc<Mount>) -> DiskProbe {
        let (lost, counts_before) = (LostData::default(), DiskCounts::default());
        DiskProbe {
            mount,
            is_marked: Arc::default(),
            lost,
            lost_files: Vec::new(),
            beyond: BeyondExt4::default(),
            misses_whole_syncs: false,
            replacement: None,
            counts_before,
            counts_at_start: DiskCounts::default(),
        }
    }

    /// Writes unsynced data to the file for probes, so that its loss can be seen. Another fault may prevent that.
    pub fn mark(&self) {
        let calls = [ProbeCall::Write(b'a'), ProbeCall::Sync, ProbeCall::Write(b'b')];
        let count = || self.mount.probe(ProbeCall::CountSectors(b'b')).map_or(0, |(_, count)| count);
        let is_marked = calls.iter().all(|call| self.mount.probe(*call).is_ok()) && count() == PROBE_SECTORS;
        self.is_marked.store(is_marked, Ordering::Relaxed);
    }

    /// Whether the node has met an error or wrong data since its start, which may end it.
    pub fn has_failed(&self) -> bool {
        let count = |counts: &DiskCounts| counts.failed + counts.refused + counts.corrupted;
        count(&self.mount.counts()) > count(&self.counts_at_start)
    }

    /// How often programs have met it under the current condition.
    fn since(&self, count: impl Fn(&DiskCounts) -> u64) -> u64 {
        count(&self.mount.counts()) - count(&self.counts_before)
    }

    /// Waits for a program to meet it. Returns how often one has.
    fn wait_for(&self, count: impl Fn(&DiskCounts) -> u64) -> u64 {
        let deadline = Instant::now() + PROGRAM_TIMEOUT;
        while self.since(&count) == 0 && Instant::now() < deadline {
            std::thread::sleep(POLL_INTERVAL);
        }
        self.since(count)
    }

    /// Proves that the requested condition has taken effect.
    pub fn prove_condition(&self, requested: DiskCondition) -> Result<String, String> {
        let DiskCondition { sync_errors, write_errors, read_errors, .. } = requested;
        if requested.flips > 0 {
            self.prove_flip()
        } else if requested.misdirected_writes > 0 {
            self.prove_wrong_write(|counts| counts.misdirected, "went to another place")
        } else if requested.lost_writes > 0 {
            self.prove_wrong_write(|counts| counts.lost, "were lost")
        } else if sync_errors > 0 {
            self.prove_errors(sync_errors, ProbeCall::Sync)
        } else if write_errors > 0 {
            self.prove_errors(write_errors, ProbeCall::Write(b'a'))
        } else if read_errors > 0 {
            self.prove_errors(read_errors, ProbeCall::Read)
        } else if !requested.stall.is_zero() {
            self.prove_stall(requested.stall)
        } else if !requested.slow_sync.is_zero() {
            self.prove_slow(requested.slow_sync)
        } else {
            failed_with(self.mount.probe(ProbeCall::Create), libc::ENOSPC)
        }
    }

    fn prove_slow(&self, at_least: Duration) -> Result<String, String> {
        let start = Instant::now();
        // Another fault may make it fail. It takes as long then.
        let _ = self.mount.probe(ProbeCall::Sync);
        let took = start.elapsed();
        verdict(took >= at_least, format!("a sync took {:.1} ms", 1e3 * took.as_secs_f64()))
    }

    /// A sync of the node must hang. This does not wait for its end, because other faults are due.
    fn prove_stall(&self, stall: Duration) -> Result<String, String> {
        if self.wait_for(|counts| counts.stalled) == 0 {
            // A node that is down or cut off does not use its disk. Then the next sync is that of the controller.
            return self.prove_slow(stall).map(|evidence| format!("the node made no sync; {evidence}"));
        }
        let start = Instant::now();
        let enough = stall.min(STALL_SHOWS_AFTER);
        while self.mount.counts().hanging > 0 && start.elapsed() < enough {
            std::thread::sleep(POLL_INTERVAL);
        }
        let (hung, took) = (self.since(|counts| counts.stalled), start.elapsed());
        // Several short ones may have hung one after another.
        verdict(
            took >= enough / 2 || hung > 1,
            format!("{hung} syncs of the node hung, the last one for at least {took:?}"),
        )
    }

    fn prove_errors(&self, errors: u32, call: ProbeCall) -> Result<String, String> {
        if errors == ALWAYS {
            return failed_with(self.mount.probe(call), libc::EIO);
        }
        let failed = |counts: &DiskCounts| counts.failed;
        if self.wait_for(failed) == 0 {
            // A node that is down or cut off does not use its disk.
            self.mount.spare_probes(false);
            let result = failed_with(self.mount.probe(call), libc::EIO);
            self.mount.spare_probes(true);
            if let Ok(evidence) = result {
                return Ok(format!("the node made no such call; {evidence}"));
            }
        }
        // The node may have made the call just before.
        verdict(self.since(failed) > 0, format!("{} calls of the node failed", self.since(failed)))
    }

    /// A bit must read flipped, and be correct in the backing folder.
    fn prove_flip(&self) -> Result<String, String> {
        let bit = self.mount.flips().pop().ok_or("no bit was chosen")??;
        let place = format!("byte {} of `{}`", bit.offset, bit.file.display());
        let cannot_read = |error: io::Error| format!("{place} cannot be read: {error}");
        let deadline = Instant::now() + PROGRAM_TIMEOUT;
        loop {
            let read =
                self.mount.probe_on(ProbeCall::ReadByte(bit.offset), &bit.file).map_err(cannot_read)?;
            let (read, correct) =
                (read.1 as u8, self.mount.correct_byte(&bit.file, bit.offset).map_err(cannot_read)?);
            // The kernel does not drop a page from its cache while the page is being written.
            if read ^ correct == bit.mask || Instant::now() > deadline {
                return verdict(
                    read ^ correct == bit.mask,
                    format!("{place} reads {read:#04x} instead of {correct:#04x}"),
                );
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// A write of the node must be lost or misdirected, or else one of the controller.
    fn prove_wrong_write(
        &self,
        count: impl Fn(&DiskCounts) -> u64 + Copy,
        effect: &str,
    ) -> Result<String, String> {
        if self.wait_for(count) > 0 {
            return Ok(format!("{} writes of the node {effect}", self.since(count)));
        }
        let read = || {
            let byte = self.mount.probe(ProbeCall::ReadByte(PROBE_MIDDLE));
            byte.map(|(_, byte)| byte as u8).map_err(|error| format!("a read failed: {error}"))
        };
        let old = read()?;
        let new = if old == b'w' { b'v' } else { b'w' };
        self.mount.spare_probes(false);
        let written = self.mount.probe(ProbeCall::WriteSector(new));
        self.mount.spare_probes(true);
        written.map_err(|error| format!("a write failed: {error}"))?;
        let found = read()?;
        let wrong = self.since(count);
        match found == old {
            true if wrong > 0 => {
                Ok(format!("the node made no write; {wrong} writes of the controller {effect}"))
            }
            _ => verdict(wrong > 0, format!("{wrong} writes {effect}")),
        }
    }

    /// Proves that a folder was emptied or set back.
    pub fn prove_replaced(&self) -> Result<String, String> {
        let Replacement { marker, entries, description } =
            self.replacement.as_ref().ok_or("the node has its own data")?;
        let found = self.mount.entries().map_err(|error| format!("the folder cannot be read: {error}"))?;
        if let Some(marker) = marker {
            let read = self.mount.probe_on(ProbeCall::ReadByte(0), Path::new(marker));
            let byte = read.map_err(|error| format!("the mark of the earlier copy is missing: {error}"))?.1;
            verdict(byte == u64::from(MARKER), "the mark of the earlier copy is wrong".into())?;
        }
        verdict(found == *entries, format!("{description}; the folder has {found} entries"))
    }

    /// Proves that the unsynced data in the file for probes is lost: all of it, or some sectors if the write was torn.
    pub(crate) fn prove_lost(&self, is_torn: bool) -> Result<String, String> {
        let LostData { files, blocks, kept_sectors, names } = self.lost;
        let kept = if is_torn { format!(" ({kept_sectors} sectors kept)") } else { String::new() };
        let paths = self.lost_paths();
        let lost = format!(
            "restored as last synced: {} in {}{kept}, {}{paths}{}",
            plural(blocks, "unsynced block"),
            plural(files, "file"),
            plural(names, "name"),
            self.assumptions()
        );
        if !self.is_marked.load(Ordering::Relaxed) {
            return Ok(lost);
        }
        let count = |byte| {
            let sectors = self.mount.probe(ProbeCall::CountSectors(byte));
            sectors.map(|(_, count)| count).map_err(|error| error.to_string())
        };
        let (old, new) = (count(b'a')?, count(b'b')?);
        let is_lost = match is_torn {
            true => new < PROBE_SECTORS && old + new == PROBE_SECTORS,
            false => old == PROBE_SECTORS,
        };
        verdict(is_lost, format!("{lost}; {old} of {PROBE_SECTORS} unsynced sectors of a probe were lost"))
    }

    /// What the last power loss took, briefly, to follow a sentence.
    pub(super) fn describe_lost(&self) -> String {
        let LostData { blocks, names, .. } = self.lost;
        if blocks + names == 0 {
            return self.assumptions();
        }
        format!(
            ", with {} and {} unsynced{}{}",
            plural(blocks, "block"),
            plural(names, "name"),
            self.lost_paths(),
            self.assumptions()
        )
    }

    /// The first files that have lost data, after a comma.
    fn lost_paths(&self) -> String {
        let paths =
            Vec::from_iter(self.lost_files.iter().take(3).map(|path| format!("`{}`", path.display())));
        if paths.is_empty() { String::new() } else { format!(", not synced: {}", paths.join(" ")) }
    }

    /// What the last power loss assumed beyond ext4.
    pub(super) fn assumed(&self) -> Vec<&'static str> {
        let mut assumptions = self.beyond.assumptions();
        if self.misses_whole_syncs && self.lost.files + self.lost.names > 0 {
            assumptions
                .push("the program does not use `sync` or `syncfs`, which cannot be seen on this machine");
        }
        assumptions
    }

    /// The same after a semicolon. Empty if nothing.
    fn assumptions(&self) -> String {
        let assumptions = self.assumed();
        if assumptions.is_empty() {
            return String::new();
        }
        format!("; {ASSUMES}{}", assumptions.join(", and that "))
    }
}

fn plural(count: usize, unit: &str) -> String {
    format!("{count} {unit}{}", if count == 1 { "" } else { "s" })
}

fn verdict(took_effect: bool, evidence: String) -> Result<String, String> {
    if took_effect { Ok(evidence) } else { Err(evidence) }
}

fn failed_with(result: io::Result<(Duration, u64)>, expected: i32) -> Result<String, String> {
    match result {
        Ok(_) => Err("a call succeeded that should have failed".into()),
        Err(error) => verdict(error.raw_os_error() == Some(expected), format!("a call failed: {error}")),
    }
}
