//! Is the machine overloaded? A thread that only sleeps measures how late it wakes up.
//!
//! What delays this thread delays clients and nodes too: other programs, or a host that gives its cores to another virtual
//! machine. The smaller its lateness, the more exact are the latencies and outages of the run.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use rafture_reports::results::Lateness;

const SLEEP: Duration = Duration::from_millis(5);

/// The thread that measures.
pub struct LatenessMonitor {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<Option<Lateness>>,
}

impl LatenessMonitor {
    /// Starts the measurement.
    pub fn start() -> io::Result<LatenessMonitor> {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let thread = thread::Builder::new().name("lateness".into()).spawn(move || measure(&stopped))?;
        Ok(LatenessMonitor { stop, thread })
    }

    /// Ends the measurement. Returns nothing if the thread never slept.
    pub fn stop(self) -> Option<Lateness> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sleeping_thread_is_late_and_its_p99_is_at_most_its_maximum() {
        let measure = |_| {
            let monitor = LatenessMonitor::start().expect("a thread");
            thread::sleep(SLEEP * 20);
            monitor.stop()
        };
        // On a busy machine, the thread may not have begun when it is stopped.
        let lateness = (0..100).find_map(measure).expect("it slept");
        assert!(lateness.max_ms > 0.0 && lateness.p99_ms <= lateness.max_ms, "{lateness:?}");
    }
}
