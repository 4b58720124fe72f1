//! Keeps all disks of a cluster from changing for a moment. To the nodes, that is only a slow disk.
//!
//! Whoever has frozen the disks may need something that a waiting call holds, such as the memory map of its process. So no call waits
//! for long. If it goes on, the freeze is broken, and what was copied meanwhile is of no use.

use std::sync::{Condvar, Mutex, MutexGuard};
use std::time::Duration;

use super::locked;

/// The longest wait of a call, and of a freeze that is about to begin.
const WAIT_MAX: Duration = Duration::from_millis(250);

#[derive(Debug, Default)]
pub(super) struct Freeze {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    is_frozen: bool,
    is_broken: bool,
    /// The changes that have begun, and not ended.
    changes: usize,
}

/// A change of a disk. It ends when this is dropped.
#[must_use]
pub(super) struct Change<'a>(&'a Freeze);

/// The disks are frozen until this is dropped.
#[must_use]
pub(super) struct Frozen<'a>(&'a Freeze);

impl Freeze {
    /// Waits until a disk may change. With `is_urgent`, it breaks a freeze at once.
    pub(super) fn begin_change(&self, is_urgent: bool) -> Change<'_> {
        let mut state = self.wait_while(|state| state.is_frozen && !state.is_broken && !is_urgent);
        state.is_broken |= state.is_frozen;
        state.changes += 1;
        Change(self)
    }

    /// `None` if another freeze or a change takes too long.
    pub(super) fn begin(&self) -> Option<Frozen<'_>> {
        let mut state = self.wait_while(|state| state.is_frozen);
        if state.is_frozen {
            return None;
        }
        (state.is_frozen, state.is_broken) = (true, false);
        drop(state);
        let frozen = Frozen(self);
        let is_still = self.wait_while(|state| state.changes > 0).changes == 0;
        is_still.then_some(frozen)
    }

    fn wait_while(&self, condition: impl FnMut(&mut State) -> bool) -> MutexGuard<'_, State> {
        let waited = self.changed.wait_timeout_while(locked(&self.state), WAIT_MAX, condition);
        waited.expect("no thread panics while it holds a lock").0
    }
}

impl Frozen<'_> {
    /// Whether no disk has changed since the freeze began.
    pub(super) fn has_held(&self) -> bool {
        !locked(&self.0.state).is_broken
    }
}

impl Drop for Change<'_> {
    fn drop(&mut self) {
        let mut state = locked(&self.0.state);
        state.changes -= 1;
        if state.is_frozen {
            self.0.changed.notify_all();
        }
    }
}

impl Drop for Frozen<'_> {
    fn drop(&mut self) {
        locked(&self.0.state).is_frozen = false;
        self.0.changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_during_a_freeze_breaks_it_and_an_open_one_prevents_it() {
        let freeze = Freeze::default();
        for is_urgent in [true, false] {
            let frozen = freeze.begin().expect("nothing changes");
            assert!(frozen.has_held());
            drop(freeze.begin_change(is_urgent));
            assert!(!frozen.has_held());
        }
        let _open = freeze.begin_change(false);
        assert!(freeze.begin().is_none());
    }
}
