//! Is the machine overloaded? A thread that only sleeps measures how late it wakes up.
//!
//! What delays this thread delays clients and nodes too: other programs, or a host that gives its cores to another virtual
//! machine. The smaller its lateness, the more exact are the latencies and outages of the run. Another thread measures how long the
//! disk takes to sync.

use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use rafture_reports::results::Lateness;

const SLEEP: Duration = Duration::from_millis(5);
const SYNC_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) struct LatenessMonitor {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<Option<Lateness>>,
}

impl LatenessMonitor {
    pub(crate) fn start() -> io::Result<LatenessMonitor> {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let thread = thread::Builder::new().name("lateness".into()).spawn(move || measure(&stopped))?;
        Ok(LatenessMonitor { stop, thread })
    }

    /// Ends the measurement. Returns nothing if the thread never slept.
    pub(crate) fn stop(self) -> Option<Lateness> {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().ok().flatten()
    }
}

fn measure(stop: &AtomicBool) -> Option<Lateness> {
    let mut late_us = Histogram::<u64>::new(3).expect("three digits are possible");
    while !stop.load(Ordering::Relaxed) {
        let start = Instant::now();
        thread::sleep(SLEEP);
        let late = start.elapsed().saturating_sub(SLEEP);
        late_us.record(late.as_micros() as u64).expect("the histogram grows as needed");
    }
    let milliseconds = |us: u64| us as f64 / 1e3;
    let (p99_ms, max_ms) = (milliseconds(late_us.value_at_quantile(0.99)), milliseconds(late_us.max()));
    (!late_us.is_empty()).then_some(Lateness { p99_ms, max_ms })
}

/// Syncs a file again and again. While the machine's disk hangs, no node can commit.
pub(super) struct SyncMonitor {
    /// The thread ends when this is dropped.
    stop: mpsc::Sender<()>,
    thread: JoinHandle<io::Result<Duration>>,
}

impl SyncMonitor {
    pub(super) fn start(folder: &Path) -> io::Result<SyncMonitor> {
        let (file, (stop, stopped)) = (tempfile::tempfile_in(folder)?, mpsc::channel());
        let thread = thread::Builder::new().name("syncs".into()).spawn(move || {
            let mut longest = Duration::ZERO;
            while stopped.recv_timeout(SYNC_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let start = Instant::now();
                file.write_all_at(&[1], 0)?;
                file.sync_all()?;
                longest = longest.max(start.elapsed());
            }
            Ok(longest)
        })?;
        Ok(SyncMonitor { stop, thread })
    }

    /// Returns the longest sync, or nothing if one failed.
    pub(super) fn stop(self) -> Option<Duration> {
        drop(self.stop);
        self.thread.join().ok()?.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sleeping_thread_is_late_and_its_p99_is_at_most_its_maximum() {
        let monitor = LatenessMonitor::start().expect("a thread");
        thread::sleep(SLEEP * 20);
        let lateness = monitor.stop().expect("it slept");
        assert!(lateness.max_ms > 0.0 && lateness.p99_ms <= lateness.max_ms, "{lateness:?}");
    }
}
