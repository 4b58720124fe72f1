//! What is wrong with a disk while faults are active.

use std::fmt;
use std::time::Duration;

/// What is wrong with a disk. By default, nothing is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DiskCondition {
    /// Every sync takes this much longer.
    pub slow_sync: Duration,
    /// Every sync takes a random time longer: this much on average, with an exponential distribution.
    pub uneven_sync: Duration,
    /// Some syncs hang for this long. The next one does.
    pub stall: Duration,
    /// One sync in this many hangs, on average.
    pub stall_in: u32,
    /// So many syncs fail (EIO), and then no more. Here and below, [`ALWAYS`] stands for all.
    pub sync_errors: u32,
    /// So many writes fail (EIO).
    pub write_errors: u32,
    /// So many reads fail (EIO) if the data is not in the kernel's cache. The cache is dropped when this begins.
    pub read_errors: u32,
    /// There is no room (ENOSPC).
    pub full: Full,
    /// This many bits of all files read flipped.
    pub flips: u32,
    /// So many writes succeed, but the file keeps its old data. Its length is correct.
    pub lost_writes: u32,
    /// So many writes succeed, but go to another place of the same file, a number of whole sectors away.
    pub misdirected_writes: u32,
}

/// Every call goes wrong.
pub const ALWAYS: u32 = u32::MAX;

/// For [`DiskCondition::stall_in`]: only the next sync hangs.
const ONCE: u32 = u32::MAX;

/// What there is no room for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Full {
    /// There is room for everything.
    #[default]
    No,
    /// New files, and writes that make a file longer.
    Growth,
    /// Any write, as on a file system that never writes in place.
    Writes,
}

/// Selects a number of calls that go wrong.
pub(super) type ErrorField = fn(&mut DiskCondition) -> &mut u32;

pub(super) const SYNC_ERRORS: ErrorField = |condition| &mut condition.sync_errors;
pub(super) const WRITE_ERRORS: ErrorField = |condition| &mut condition.write_errors;
pub(super) const READ_ERRORS: ErrorField = |condition| &mut condition.read_errors;
pub(super) const LOST_WRITES: ErrorField = |condition| &mut condition.lost_writes;
pub(super) const MISDIRECTED_WRITES: ErrorField = |condition| &mut condition.misdirected_writes;

/// A condition, and which of its errors are still to come.
#[derive(Debug, Default)]
pub(super) struct Remaining {
    pub(super) requested: DiskCondition,
    pub(super) left: DiskCondition,
}

impl Remaining {
    /// Changes the condition. An error that has already happened as often as requested does not happen again because something else
    /// changes.
    pub(super) fn request(&mut self, condition: DiskCondition) {
        let (mut before, mut left) = (self.requested, self.left);
        self.left = condition;
        for field in [SYNC_ERRORS, WRITE_ERRORS, READ_ERRORS, LOST_WRITES, MISDIRECTED_WRITES] {
            let (now, before, left) = (field(&mut self.left), *field(&mut before), *field(&mut left));
            if ![*now, before, left].contains(&ALWAYS) {
                *now = (left + now.saturating_sub(before)).min(*now);
            }
        }
        self.requested = condition;
    }

    /// Whether the next call fails in this way. If so, one error less is left.
    pub(super) fn take(&mut self, field: ErrorField) -> bool {
        let errors = field(&mut self.left);
        let happens = *errors > 0;
        if happens && *errors != ALWAYS {
            *errors -= 1;
        }
        happens
    }
}

impl DiskCondition {
    /// Both at once: the worse one in each respect, and all errors of both.
    pub(crate) fn and(self, other: DiskCondition) -> DiskCondition {
        let rarest = |one: u32, other: u32| if one.min(other) == 0 { one.max(other) } else { one.min(other) };
        DiskCondition {
            slow_sync: self.slow_sync.max(other.slow_sync),
            uneven_sync: self.uneven_sync.max(other.uneven_sync),
            stall: self.stall.max(other.stall),
            stall_in: rarest(self.stall_in, other.stall_in),
            sync_errors: self.sync_errors.saturating_add(other.sync_errors),
            write_errors: self.write_errors.saturating_add(other.write_errors),
            read_errors: self.read_errors.saturating_add(other.read_errors),
            full: self.full.max(other.full),
            flips: self.flips + other.flips,
            lost_writes: self.lost_writes.saturating_add(other.lost_writes),
            misdirected_writes: self.misdirected_writes.saturating_add(other.misdirected_writes),
        }
    }

    /// Whether a correct program may exit because of it: a call fails, or a file has other data than was written. A slow disk is not a
    /// reason.
    pub(crate) fn may_end_programs(self) -> bool {
        self.sync_errors.max(self.write_errors).max(self.read_errors) > 0
            || self.full > Full::No
            || self.corrupts_data()
    }

    /// Whether a log cannot grow for as long as it lasts.
    pub(crate) fn refuses_writes(self) -> bool {
        self.full > Full::No || self.sync_errors.max(self.write_errors) == ALWAYS
    }

    /// Whether reads return other data than was written.
    pub(crate) fn corrupts_data(self) -> bool {
        self.flips > 0 || self.lost_writes.max(self.misdirected_writes) > 0
    }
}

impl fmt::Display for DiskCondition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = |duration: Duration| 1e3 * duration.as_secs_f64();
        let errors = |call: &str, errors: u32, effect: &str| match errors {
            0 => None,
            1 => Some(format!("the next {call} {effect}")),
            ALWAYS => Some(format!("every {call} {effect}")),
            times => Some(format!("each of the next {times} {call}s {effect}")),
        };
        let parts = [
            (!self.slow_sync.is_zero()).then(|| format!("syncs take {:.1} ms longer", ms(self.slow_sync))),
            (!self.uneven_sync.is_zero()).then(|| {
                format!("syncs take a random time longer, {:.1} ms on average", ms(self.uneven_sync))
            }),
            (!self.stall.is_zero()).then(|| {
                let which = match self.stall_in {
                    ONCE => "the next sync".into(),
                    number => format!("one sync in {number}"),
                };
                format!("{which} hangs for {:.2} s", self.stall.as_secs_f64())
            }),
            errors("sync", self.sync_errors, "fails"),
            errors("write", self.write_errors, "fails"),
            errors("read", self.read_errors, "fails"),
            errors("write", self.lost_writes, "is lost"),
            errors("write", self.misdirected_writes, "goes to another place"),
            match self.flips {
                0 => None,
                1 => Some("one bit reads flipped".into()),
                bits => Some(format!("{bits} bits read flipped")),
            },
            match self.full {
                Full::No => None,
                Full::Growth => Some("no room for new or longer files".into()),
                Full::Writes => Some("no room for any write".into()),
            },
        ];
        let parts: Vec<String> = parts.into_iter().flatten().collect();
        f.pad(&parts.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Another fault begins and ends meanwhile: an error that was requested once does not happen again, and new ones happen as well.
    #[test]
    fn an_error_that_is_requested_once_happens_once() {
        let once = DiskCondition { sync_errors: 1, ..DiskCondition::default() };
        let slow = DiskCondition { slow_sync: Duration::from_millis(5), ..DiskCondition::default() };
        let mut remaining = Remaining::default();
        remaining.request(once);
        assert_eq!([remaining.take(SYNC_ERRORS), remaining.take(SYNC_ERRORS)], [true, false]);
        remaining.request(once.and(slow));
        assert!(!remaining.take(SYNC_ERRORS));
        assert_eq!(remaining.left.slow_sync, slow.slow_sync);
        remaining.request(once.and(once));
        assert_eq!([remaining.take(SYNC_ERRORS), remaining.take(SYNC_ERRORS)], [true, false]);
        remaining.request(once);
        assert!(!remaining.take(SYNC_ERRORS));
        remaining.request(DiskCondition::default());
        remaining.request(once);
        assert!(remaining.take(SYNC_ERRORS));
        remaining.request(DiskCondition { sync_errors: ALWAYS, ..slow });
        assert_eq!([remaining.take(SYNC_ERRORS), remaining.take(SYNC_ERRORS)], [true, true]);
        // The one error that is left may be that of the fault that ends.
        remaining.request(once.and(once));
        remaining.request(once);
        assert_eq!([remaining.take(SYNC_ERRORS), remaining.take(SYNC_ERRORS)], [true, false]);
    }
}
