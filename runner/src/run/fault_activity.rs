//! Whether faults are active at this moment, for the tasks that run beside the injector.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard};

use rafture_nemesis::ledger::{LedgerLine, State};

/// Follows the ledger.
#[derive(Default)]
pub(super) struct FaultActivity(Mutex<Activity>);

#[derive(Default)]
struct Activity {
    active: BTreeSet<u64>,
    latest_step_ns: Option<u64>,
}

impl FaultActivity {
    pub(super) fn note(&self, line: &LedgerLine) {
        let mut activity = self.lock();
        match line.state {
            State::Planned | State::Applied => drop(activity.active.insert(line.id)),
            State::Undone | State::Declined | State::Skipped => drop(activity.active.remove(&line.id)),
            // A fault without a proof is still active.
            State::Proven | State::Failed => {}
        }
        activity.latest_step_ns = Some(line.time);
    }

    /// Whether a fault was active at any time since then.
    pub(super) fn was_active_since(&self, time_ns: u64) -> bool {
        let activity = self.lock();
        !activity.active.is_empty() || activity.latest_step_ns >= Some(time_ns)
    }

    /// When a fault has last begun or ended; 0 if none has.
    pub(super) fn latest_step_ns(&self) -> u64 {
        self.lock().latest_step_ns.unwrap_or(0)
    }

    fn lock(&self) -> MutexGuard<'_, Activity> {
        self.0.lock().expect("no panic with the lock")
    }
}
