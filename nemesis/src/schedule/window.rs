//! The earliest and latest times of planned faults, and which faults may be active at the same time. The times differ if a fault waits for
//! an event.
//!
//! ```text
//! at      when comes, within 5s at most       for
//! |~~~~~~~~~~~~~~~~~~~~~~~~~~~~~~~~~~~~~|=========|
//! begins: at … at + within               ends: at + for … at + within + for
//! ```

use super::{Anchor, PlannedFault, Schedule};

/// Earliest and latest times, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Window {
    /// Of its start.
    pub begins_ms: (u64, u64),
    /// Of its end. A fault that is skipped is over at once.
    pub ends_ms: (u64, u64),
}

/// The windows of all faults, in milliseconds since the start of the run.
pub fn windows(faults: &[PlannedFault]) -> Vec<Window> {
    let mut known: Vec<Window> = Vec::new();
    for planned in faults {
        let base = planned.after.map_or((0, 0), |after| known[after as usize].ends_ms);
        known.push(window(planned, base));
    }
    known
}

/// The latest time at which a schedule and all its faults are over.
pub fn latest_ms(schedule: &Schedule) -> u64 {
    let windows = windows(&schedule.faults);
    let base = |after: Option<u64>| after.map_or(0, |after| windows[after as usize].ends_ms.1);
    let end = schedule.end.map_or(0, |Anchor { at_ms, after }| base(after) + at_ms);
    windows.iter().map(|window| window.ends_ms.1).max().unwrap_or(0).max(end)
}

/// The first two faults that exclude each other but may overlap, the later one first, and why. Faults of different kinds never exclude each
/// other, because each undoes only what it has done. Each kind has its own rule in [`crate::fault`].
pub(super) fn conflict(faults: &[PlannedFault]) -> Option<(&PlannedFault, &PlannedFault, &'static str)> {
    let windows = windows(faults);
    for (number, later) in faults.iter().enumerate() {
        for (before, earlier) in faults[..number].iter().enumerate() {
            let are_apart = windows[before].ends_ms.1 <= windows[number].begins_ms.0
                || windows[number].ends_ms.1 <= windows[before].begins_ms.0;
            if are_apart || earlier.fault.kind.anywhere() != later.fault.kind.anywhere() {
                continue;
            }
            let conflict = (later.fault.kind.conflict)(&earlier.fault, &later.fault);
            if let Some(reason) = conflict.filter(|_| may_overlap(faults, earlier, later)) {
                return Some((later, earlier, reason));
            }
        }
    }
    None
}

/// Whether two faults may be active at the same time.
fn may_overlap(faults: &[PlannedFault], one: &PlannedFault, other: &PlannedFault) -> bool {
    let (ones, others) = (chain_of(faults, one), chain_of(faults, other));
    let shared = ones.iter().zip(&others).take_while(|(one, other)| one == other).count();
    // A fault whose time counts from the end of the other comes after it.
    if shared == ones.len() || shared == others.len() {
        return false;
    }
    // Times count from the last fault that both depend on, whenever that ends.
    let since = |chain: &[u64]| {
        let window = chain[shared..].iter().fold(None, |base: Option<Window>, &id| {
            Some(window(&faults[id as usize], base.map_or((0, 0), |base| base.ends_ms)))
        });
        window.expect("each depends on at least one fault that the other does not")
    };
    let (one, other) = (since(&ones), since(&others));
    one.begins_ms.0 < other.ends_ms.1 && other.begins_ms.0 < one.ends_ms.1
}

fn window(planned: &PlannedFault, base: (u64, u64)) -> Window {
    let wait_ms = planned.when.as_ref().map_or(0, |trigger| trigger.within_ms);
    let (earliest, latest) = (base.0 + planned.at_ms, base.1 + planned.at_ms + wait_ms);
    let lasts_ms = match &planned.when {
        Some(trigger) => planned.lasts_ms.min(trigger.within_ms),
        None => planned.lasts_ms,
    };
    Window { begins_ms: (earliest, latest), ends_ms: (earliest + lasts_ms, latest + planned.lasts_ms) }
}

/// The faults that the time of a fault depends on, in order, and itself.
fn chain_of(faults: &[PlannedFault], planned: &PlannedFault) -> Vec<u64> {
    let mut chain = vec![planned.id];
    let mut next = planned.after;
    while let Some(id) = next {
        chain.push(id);
        next = faults[id as usize].after;
    }
    chain.reverse();
    chain
}
