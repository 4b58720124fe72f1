//! A stuck cluster in a night asks for a quiet machine.
//!
//! The other clusters of a night excuse each missed time limit, and a second run seldom gets stuck in the same way. So the stuck cluster
//! stays up, and holds a lock that keeps the night from starting new runs. If it is still stuck when the machine has been quiet for long
//! enough, the machine is not the cause.

use std::cell::Cell;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rafture_nemesis::clock::RunClock;
use rafture_nemesis::cluster::CpuTimes;
use rafture_reports::Results;
use rafture_reports::results::violations::{Kind, Violation};
use tokio::time::timeout;

use super::machine_monitor::MachineMonitor;
use super::verdict::{NO_RECOVERY, NO_SERVICE};

/// The environment variable with the path of the lock.
pub(super) const VARIABLE: &str = "RAFTURE_QUIET";
/// The machine is judged in steps of this length.
const STEP: Duration = Duration::from_secs(2);
/// A healthy cluster is done in this time, so its machine is not measured.
const USUAL_TIME: Duration = Duration::from_millis(500);
/// Some systems have limits of minutes. The night cannot stand still for so long, so only their last part must be quiet.
const QUIET_MAX: Duration = Duration::from_secs(20);
/// The other runs of a night usually end within this time.
const DRAIN_TIME: Duration = Duration::from_secs(45);

/// Waits for a cluster to recover.
pub(super) struct Quiet<'a> {
    /// `None` outside of a night or a comparison.
    lock: Option<PathBuf>,
    /// `None` in an emulated machine, which nothing can starve.
    nodes: Option<CpuTimes>,
    folder: &'a Path,
    clock: RunClock,
    /// The name of the violation that has lasted on a quiet machine.
    pub(super) confirmed: Cell<Option<&'static str>>,
    /// The name of the first violation for which the run has waited beyond its limit.
    pub(super) extended: Cell<Option<&'static str>>,
}

/// Whether a run asks for a quiet machine.
pub fn is_requested(lock: &Path) -> bool {
    File::open(lock).is_ok_and(|file| matches!(file.try_lock(), Err(std::fs::TryLockError::WouldBlock)))
}

/// `None` unless this run has waited for a quiet machine.
pub fn outcome(results: &Results) -> Option<Option<&str>> {
    results.figure(|figures| figures.stuck_on_quiet_machine.as_ref()).map(Option::as_deref)
}

/// The names of the violations for which the machine is no excuse, if this one has lasted on a quiet machine.
pub(super) fn confirms(awaited: &str) -> Vec<&str> {
    if awaited == NO_RECOVERY { NO_SERVICE.to_vec() } else { vec![awaited] }
}

/// For an overloaded run that had other clusters beside it. It does not excuse nodes that keep the CPUs busy themselves, but they may still have had
/// too little CPU time.
pub fn doubt_time_limits(results: &Results, violations: &mut [Violation]) {
    let confirmed = Vec::from_iter(outcome(results).flatten().into_iter().flat_map(confirms));
    for one in
        violations.iter_mut().filter(|one| one.kind == Kind::Liveness && !confirmed.contains(&&*one.name))
    {
        one.excuse.get_or_insert_with(|| "other clusters had overloaded the machine".into());
    }
}

impl<'a> Quiet<'a> {
    pub(super) fn new(nodes: Option<CpuTimes>, folder: &'a Path, clock: RunClock) -> Quiet<'a> {
        let lock = std::env::var_os(VARIABLE).map(PathBuf::from);
        Quiet { lock, nodes, folder, clock, confirmed: Cell::default(), extended: Cell::default() }
    }

    /// Waits for `recovery` until the `limit`, or longer if a night has starved the cluster. Without it, the checkers report the `violation` with this name.
    pub(super) async fn wait(
        &self,
        violation: &'static str,
        limit: Duration,
        recovery: impl Future<Output = ()>,
    ) {
        let (mut recovery, began) = (std::pin::pin!(recovery), Instant::now());
        let (needed, ask_after) = (limit.min(QUIET_MAX), (limit / 2).max(limit.saturating_sub(QUIET_MAX)));
        if timeout(USUAL_TIME.min(limit), &mut recovery).await.is_ok() {
            return;
        }
        let (mut lock, mut quiet_since, mut is_quiet) = (None, began, false);
        while let Some(monitor) = self.monitor() {
            let waited = began.elapsed();
            if lock.is_none() && waited >= ask_after {
                lock = self
                    .lock
                    .as_ref()
                    .and_then(|path| File::open(path).ok())
                    .filter(|file| file.lock_shared().is_ok());
            }
            if waited >= limit {
                if is_quiet && quiet_since.elapsed() >= needed {
                    return self.confirmed.set(Some(violation));
                } else if lock.is_none() || quiet_since - began >= ask_after + DRAIN_TIME {
                    return;
                }
                self.extended.set(self.extended.get().or(Some(violation)));
            }
            let left = limit.checked_sub(waited).filter(|left| *left < 2 * STEP);
            if timeout(left.unwrap_or(STEP), &mut recovery).await.is_ok() {
                return;
            }
            let machine = monitor.stop();
            is_quiet = !machine.readings.is_empty() && machine.is_quiet();
            if !is_quiet {
                quiet_since = Instant::now();
            }
        }
        let _ = timeout(limit.saturating_sub(began.elapsed()), recovery).await;
    }

    fn monitor(&self) -> Option<MachineMonitor> {
        MachineMonitor::start(self.nodes.clone()?, self.folder, self.clock).ok()
    }
}
