//! How long a run waits for a cluster that is stuck.
//!
//! A busy machine excuses a missed time limit, and a second run seldom gets stuck in the same way. So the run waits longer, until the
//! cluster has had its whole limit apart from the time that the machine has taken from it.

use std::cell::Cell;
use std::time::Duration;

use rafture_nemesis::clock::RunClock;
use tokio::time::timeout;

use super::machine_monitor::Readings;

/// The wait is at most this many times as long as the limit. After that, the excuse stands.
pub(super) const EXTENSION_MAX: u32 = 4;
/// The checkers measure a slightly different time, and must come to the same result.
const MARGIN: f64 = 1.1;
const INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct Patience {
    /// They are empty in an emulated machine, which nothing can starve.
    readings: Readings,
    clock: RunClock,
    /// The name of the first violation for which the run has waited beyond its limit.
    pub(super) extended: Cell<Option<&'static str>>,
}

impl Patience {
    pub(super) fn new(readings: Readings, clock: RunClock) -> Patience {
        Patience { readings, clock, extended: Cell::default() }
    }

    /// Whether the cluster has had `limit` since this time of the run.
    pub(super) fn is_over(&self, since_ns: u64, limit: Duration) -> bool {
        let time = since_ns..self.clock.now();
        let waited = Duration::from_nanos(time.end - time.start);
        waited >= limit.saturating_mul(EXTENSION_MAX)
            || waited >= limit && self.readings.lock().excuse(&time, limit.mul_f64(MARGIN)).is_none()
    }

    /// Waits for `recovery` until the cluster has had its `limit`. Without it, the checkers report the `violation` with this name.
    pub(super) async fn wait(
        &self,
        violation: &'static str,
        limit: Duration,
        recovery: impl Future<Output = ()>,
    ) {
        let (mut recovery, since_ns, mut step) = (std::pin::pin!(recovery), self.clock.now(), limit);
        while timeout(step, &mut recovery).await.is_err() && !self.is_over(since_ns, limit) {
            self.extended.set(self.extended.get().or(Some(violation)));
            step = INTERVAL;
        }
    }
}
