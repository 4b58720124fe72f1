//! What the condition of a disk does to each call: the call waits, fails, finds no room, or succeeds although its data is lost.

use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use fuser::{Errno, OpenFlags};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::condition::{
    ALWAYS, DiskCondition, ErrorField, Full, LOST_WRITES, MISDIRECTED_WRITES, READ_ERRORS, Remaining,
    SYNC_ERRORS, WRITE_ERRORS,
};
use super::inode::Inode;
use super::{locked, pick, undo};
use crate::duration::exponential;

/// A misdirected write is off by a multiple of this.
const SECTOR: u64 = 512;

/// How often programs have met the condition of a disk. Probes of the controller count, too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DiskCounts {
    /// Syncs that hung, or still hang.
    pub stalled: u64,
    /// Syncs that hang at the moment.
    pub hanging: u64,
    /// Calls that failed (EIO).
    pub failed: u64,
    /// Calls for which there was no room (ENOSPC).
    pub refused: u64,
    /// Writes that were lost.
    pub lost: u64,
    /// Writes that went to another place.
    pub misdirected: u64,
    /// Reads that returned other data than the file has.
    pub corrupted: u64,
}

pub(super) type Reply<T> = Result<T, Errno>;

/// Decides the fate of each call. It carries out none.
#[derive(Debug)]
pub(super) struct Faults {
    /// Whether anything is wrong with the disk. If not, calls need not lock `effects`.
    has_condition: AtomicBool,
    /// The power has failed: no sync succeeds until the unsynced data is lost.
    pub(super) is_off: AtomicBool,
    pub(super) effects: Mutex<Effects>,
    /// Number of the file that the controller uses for probes.
    pub(super) probe_file: u64,
}

/// The condition of a disk, and what is needed to apply it.
#[derive(Debug)]
pub(super) struct Effects {
    condition: Remaining,
    random: ChaCha8Rng,
    /// The next sync hangs in any case.
    stalls_next: bool,
    /// The last read that failed, if the kernel was reading ahead.
    failed_read: Option<(u64, Range<u64>)>,
    /// Only files that match this pattern get wrong data.
    pub(super) pattern: String,
    /// Whether errors that happen a limited number of times are left to programs. Otherwise probes may take them.
    pub(super) spares_probes: bool,
    pub(super) counts: DiskCounts,
}

/// What happens to the data of a write that succeeds.
#[derive(Debug, Clone, Copy)]
pub(super) enum WriteOutcome {
    Written,
    Lost,
    /// It goes to this offset.
    Misdirected(u64),
}

/// How long a sync waits before it is carried out.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Delay {
    /// Every sync waits.
    extra: Duration,
    /// This sync hangs.
    hang: Duration,
}

impl Effects {
    /// A generator for choices that take too long to make with these effects locked.
    pub(super) fn fork_random(&mut self) -> ChaCha8Rng {
        ChaCha8Rng::seed_from_u64(self.random.random())
    }

    fn happens(&mut self, field: ErrorField, is_probe: bool) -> bool {
        let is_limited = *field(&mut self.condition.left) != ALWAYS;
        !(is_probe && is_limited && self.spares_probes) && self.condition.take(field)
    }

    fn maybe_fail(&mut self, field: ErrorField, is_probe: bool) -> Reply<()> {
        if self.happens(field, is_probe) {
            self.counts.failed += 1;
            return Err(Errno::EIO);
        }
        Ok(())
    }

    fn refuse(&mut self) -> Reply<()> {
        self.counts.refused += 1;
        Err(Errno::ENOSPC)
    }
}

impl Faults {
    pub(super) fn new(probe_file: u64) -> Faults {
        let effects = Mutex::new(Effects {
            condition: Remaining::default(),
            random: ChaCha8Rng::seed_from_u64(0),
            stalls_next: false,
            failed_read: None,
            pattern: "*".into(),
            spares_probes: true,
            counts: DiskCounts::default(),
        });
        Faults { has_condition: false.into(), is_off: false.into(), effects, probe_file }
    }

    /// Changes the condition; `seed` decides all random choices. Returns the condition before.
    pub(super) fn set(&self, condition: DiskCondition, seed: u64) -> DiskCondition {
        let mut effects = locked(&self.effects);
        let before = effects.condition.requested;
        effects.random = ChaCha8Rng::seed_from_u64(seed);
        effects.condition.request(condition);
        if before.stall != condition.stall {
            effects.stalls_next = !condition.stall.is_zero();
        }
        if condition.read_errors == 0 {
            effects.failed_read = None;
        }
        self.has_condition.store(condition != DiskCondition::default(), Ordering::Relaxed);
        before
    }

    /// `None` while nothing is wrong with the disk. Then calls need no lock.
    fn effects(&self) -> Option<MutexGuard<'_, Effects>> {
        self.has_condition.load(Ordering::Relaxed).then(|| locked(&self.effects))
    }

    pub(super) fn sync_delay(&self) -> Delay {
        let Some(mut guard) = self.effects() else {
            return Delay::default();
        };
        let Effects { condition, random, stalls_next, .. } = &mut *guard;
        let DiskCondition { slow_sync, uneven_sync, stall, stall_in, .. } = condition.left;
        let extra = slow_sync + exponential(uneven_sync, random);
        let hangs = !stall.is_zero()
            && (std::mem::take(stalls_next) || random.random_bool(1.0 / f64::from(stall_in.max(1))));
        Delay { extra, hang: if hangs { stall } else { Duration::ZERO } }
    }

    pub(super) fn wait(&self, delay: Delay) {
        std::thread::sleep(delay.extra);
        if !delay.hang.is_zero() {
            let mut effects = locked(&self.effects);
            effects.counts.stalled += 1;
            effects.counts.hanging += 1;
            drop(effects);
            std::thread::sleep(delay.hang);
            locked(&self.effects).counts.hanging -= 1;
        }
    }

    pub(super) fn before_sync(&self, inode: u64) -> Reply<()> {
        if self.is_off.load(Ordering::Relaxed) {
            return Err(Errno::EIO);
        }
        self.effects().map_or(Ok(()), |mut effects| effects.maybe_fail(SYNC_ERRORS, inode == self.probe_file))
    }

    /// Fails reads. Most are the kernel's own, ahead of the program: if one of them fails, the program does not see it, but the kernel reads
    /// the same place again. So an error that happens once must fail both reads.
    pub(super) fn before_read(&self, inode: u64, range: Range<u64>, flags: OpenFlags) -> Reply<()> {
        let Some(mut effects) = self.effects() else {
            return Ok(());
        };
        let is_repeated = effects.failed_read.as_ref().is_some_and(|(file, before)| {
            *file == inode && before.start < range.end && range.start < before.end
        });
        if is_repeated {
            effects.failed_read = None;
            return Err(Errno::EIO);
        }
        let is_limited = effects.condition.left.read_errors != ALWAYS;
        let result = effects.maybe_fail(READ_ERRORS, inode == self.probe_file);
        if result.is_err() && is_limited && flags.0 & libc::O_DIRECT == 0 {
            effects.failed_read = Some((inode, range));
        }
        result
    }

    /// Fails writes up to the offset `end`.
    pub(super) fn before_write(&self, inode: &Inode, end: u64) -> Reply<()> {
        let Some(mut effects) = self.effects() else {
            return Ok(());
        };
        effects.maybe_fail(WRITE_ERRORS, inode.id == self.probe_file)?;
        let grows = || inode.file().and_then(undo::length).is_ok_and(|length| length < end);
        match effects.condition.left.full {
            Full::No => Ok(()),
            Full::Growth if !grows() => Ok(()),
            Full::Growth | Full::Writes => effects.refuse(),
        }
    }

    /// A new name needs room, too.
    pub(super) fn before_create(&self) -> Reply<()> {
        let full = self.effects().filter(|effects| effects.condition.left.full > Full::No);
        full.map_or(Ok(()), |mut effects| effects.refuse())
    }

    pub(super) fn is_full(&self) -> bool {
        self.effects().is_some_and(|effects| effects.condition.left.full > Full::No)
    }

    /// Decides what happens to the data of a write.
    pub(super) fn write_outcome(
        &self,
        backing: &Path,
        inode: &Inode,
        offset: u64,
        length: u64,
    ) -> WriteOutcome {
        let Some(mut effects) = self.effects() else {
            return WriteOutcome::Written;
        };
        let DiskCondition { lost_writes, misdirected_writes, .. } = effects.condition.left;
        let may_happen = lost_writes.max(misdirected_writes) > 0;
        if !may_happen || !is_selected(backing, inode, &effects.pattern) {
            return WriteOutcome::Written;
        }
        let is_probe = inode.id == self.probe_file;
        if let Some(place) = other_place(inode, offset, length, &mut effects.random)
            && effects.happens(MISDIRECTED_WRITES, is_probe)
        {
            effects.counts.misdirected += 1;
            return WriteOutcome::Misdirected(place);
        }
        if effects.happens(LOST_WRITES, is_probe) {
            effects.counts.lost += 1;
            return WriteOutcome::Lost;
        }
        WriteOutcome::Written
    }
}

/// Whether a file below the folder `backing` may get wrong data.
fn is_selected(backing: &Path, inode: &Inode, pattern: &str) -> bool {
    inode.name().is_ok_and(|path| {
        let path = path.strip_prefix(backing).unwrap_or(&path);
        pick::is_own(path) || pick::matches(pattern, path)
    })
}

/// A random other offset in the file for a misdirected write, whole sectors away. `None` if the file is too short.
fn other_place(inode: &Inode, offset: u64, length: u64, random: &mut ChaCha8Rng) -> Option<u64> {
    let end = inode.file().and_then(undo::length).ok()?.max(offset + length);
    let (own, shift) = (offset / SECTOR, offset % SECTOR);
    let others = (end - length - shift) / SECTOR;
    let chosen = (others > 0).then(|| random.random_range(0..others))?;
    Some((if chosen < own { chosen } else { chosen + 1 }) * SECTOR + shift)
}
