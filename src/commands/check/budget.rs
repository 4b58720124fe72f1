//! The time and memory limits for the check of one file. They hold whatever the check is doing.
//!
//! The check runs on a thread of its own, while the calling thread watches the clock and the memory of the process. A search
//! asks [`Budget::is_spent`] and stops by itself with a partial result. Some algorithms have no place to ask; their thread is
//! abandoned a moment later.

use std::fs::File;
use std::io::Read;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel, sync_channel};
use std::thread::{Builder, JoinHandle};
use std::time::{Duration, Instant};

/// How often the clock and the memory are checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// How long a search may take to stop. It asks every few thousand steps.
const GRACE: Duration = Duration::from_millis(700);

/// Memory beyond the limit that the process may use, because the checkers only estimate what they need.
const SLACK_BYTES: usize = 32 << 20;

/// The stack size of a main thread.
const STACK_BYTES: usize = 8 << 20;

/// The time and the memory that a check may use.
#[derive(Debug)]
pub(crate) struct Budget {
    start: Instant,
    time: Duration,
    /// Limit for the memory of the whole process.
    process_bytes_max: usize,
    slack_bytes: usize,
    is_memory_exceeded: AtomicBool,
    operations_read: AtomicUsize,
    is_whole_file_read: AtomicBool,
}

/// A check that did not stop in time.
pub(crate) struct Abandoned {
    /// Which limit was reached, how far the check had come, and a hint.
    pub reason: String,
    /// Operations that were read.
    pub operations: usize,
    /// The thread, which still runs.
    pub thread: JoinHandle<()>,
}

/// A thread that does one check after the other. To start one for each file takes as long as to check a short history.
pub(crate) struct Worker {
    /// The thread ends when this is dropped.
    checks: Sender<Box<dyn FnOnce() + Send>>,
    thread: JoinHandle<()>,
}

impl Worker {
    fn start() -> Worker {
        let (checks, waiting) = channel::<Box<dyn FnOnce() + Send>>();
        let work = move || waiting.into_iter().for_each(|check| check());
        let thread = Builder::new().stack_size(STACK_BYTES).spawn(work);
        Worker { checks, thread: thread.expect("the system can start a thread") }
    }
}

impl Budget {
    /// A budget whose time begins now.
    pub(crate) fn new(time: Duration, memory_bytes: usize) -> Budget {
        Budget::with_slack(time, memory_bytes, SLACK_BYTES.max(memory_bytes / 16))
    }

    fn with_slack(time: Duration, memory_bytes: usize, slack_bytes: usize) -> Budget {
        Budget {
            start: Instant::now(),
            time,
            process_bytes_max: process_bytes().saturating_add(memory_bytes).saturating_add(slack_bytes),
            slack_bytes,
            is_memory_exceeded: AtomicBool::new(false),
            operations_read: AtomicUsize::new(0),
            is_whole_file_read: AtomicBool::new(false),
        }
    }

    /// The time since it began.
    pub(crate) fn elapsed(&self) -> Duration {
        self.start.elapsed()
    }

    /// Whether a limit is exceeded.
    pub(crate) fn is_spent(&self) -> bool {
        self.elapsed() > self.time || self.is_memory_exceeded.load(Ordering::Relaxed)
    }

    /// Notes how many operations have been read so far.
    pub(crate) fn note_reading(&self, operations: usize) {
        self.operations_read.store(operations, Ordering::Relaxed);
    }

    /// Notes that the whole file has been read.
    pub(crate) fn note_read(&self, operations: usize) {
        self.note_reading(operations);
        self.is_whole_file_read.store(true, Ordering::Relaxed);
    }

    /// Names the right limit in the reason of a check that stopped. A search cannot tell which limit was reached and always
    /// names the time limit.
    pub(crate) fn correct_reason(&self, reason: &str) -> String {
        match self.is_memory_exceeded.load(Ordering::Relaxed) {
            true => reason.replace("time limit", "memory limit").replace("--time-limit", "--memory-limit"),
            false => reason.to_owned(),
        }
    }

    /// Runs `work` on another thread and returns its result. That is the `idle` one, if there is one. The thread is left there, unless
    /// it is abandoned.
    pub(crate) fn run<T: Send + 'static>(
        self: &Arc<Budget>,
        idle: &mut Option<Worker>,
        work: impl FnOnce(&Budget) -> T + Send + 'static,
    ) -> Result<T, Abandoned> {
        let (sender, done) = sync_channel(1);
        let budget = Arc::clone(self);
        let Worker { checks, thread } = idle.take().unwrap_or_else(Worker::start);
        let sent = checks.send(Box::new(move || {
            // Without a receiver, the work has been abandoned.
            let _ = sender.send(work(&budget));
        }));
        assert!(sent.is_ok(), "an idle thread waits for work");
        let mut exceeded_since = None;
        loop {
            match done.recv_timeout(CHECK_INTERVAL) {
                Ok(result) => {
                    *idle = Some(Worker { checks, thread });
                    return Ok(result);
                }
                Err(RecvTimeoutError::Disconnected) => match thread.join() {
                    Err(panic) => std::panic::resume_unwind(panic),
                    Ok(()) => unreachable!("the thread sends before it ends"),
                },
                Err(RecvTimeoutError::Timeout) => {}
            }
            if self.elapsed() > self.time + GRACE {
                return Err(self.abandon("time", thread));
            }
            let used = process_bytes();
            if used > self.process_bytes_max {
                self.is_memory_exceeded.store(true, Ordering::Relaxed);
                let since = *exceeded_since.get_or_insert_with(Instant::now);
                let is_far_above = used > self.process_bytes_max.saturating_add(self.slack_bytes / 2);
                if since.elapsed() > GRACE || is_far_above {
                    return Err(self.abandon("memory", thread));
                }
            }
        }
    }

    fn abandon(&self, limit: &str, thread: JoinHandle<()>) -> Abandoned {
        let hint = format!("(hint: a higher `--{limit}-limit`, or check a part: `rafture history cut`)");
        let operations = self.operations_read.load(Ordering::Relaxed);
        let progress = match self.is_whole_file_read.load(Ordering::Relaxed) {
            true => format!(" during the check of {operations} operations"),
            false => format!(" while reading; {operations} operations had been read"),
        };
        Abandoned { reason: format!("the {limit} limit was reached{progress} {hint}"), operations, thread }
    }
}

/// Resident memory of this process; 0 if it is unknown.
fn process_bytes() -> usize {
    // To parse all lines of this file would take as long as to check a short history.
    let mut status = String::with_capacity(4096);
    let read = File::open("/proc/self/status").and_then(|mut file| file.read_to_string(&mut status));
    let rest = read.ok().and_then(|_| status.split_once("\nVmRSS:"));
    let kilobytes = rest.and_then(|(_, rest)| rest.split_ascii_whitespace().next()?.parse::<usize>().ok());
    kilobytes.unwrap_or(0) << 10
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(
        time_ms: u64,
        memory_bytes: usize,
        work: impl FnOnce(&Budget) -> u8 + Send + 'static,
    ) -> String {
        let budget = Arc::new(Budget::new(Duration::from_millis(time_ms), memory_bytes));
        budget.run(&mut None, work).map_or_else(|abandoned| abandoned.reason, |result| result.to_string())
    }

    #[test]
    fn work_within_the_limits_returns_its_result() {
        assert_eq!(outcome(60_000, 1 << 30, |_| 7), "7");
    }

    #[test]
    fn one_thread_does_the_work_of_several_budgets() {
        let mut idle = None;
        let mut thread = || {
            let budget = Arc::new(Budget::new(Duration::from_secs(60), 1 << 40));
            budget.run(&mut idle, |_| std::thread::current().id()).ok().expect("a result")
        };
        assert_eq!(thread(), thread());
        assert_ne!(thread(), std::thread::current().id());
    }

    #[test]
    fn work_that_asks_for_the_limit_stops_by_itself() {
        let work = |budget: &Budget| {
            while !budget.is_spent() {
                std::thread::sleep(Duration::from_millis(1));
            }
            8
        };
        assert_eq!(outcome(30, 1 << 30, work), "8");
    }

    #[test]
    fn work_that_never_asks_is_abandoned() {
        let (keep, kept) = sync_channel::<()>(0);
        let work = move |budget: &Budget| {
            budget.note_read(3);
            kept.recv().map_or(9, |()| 8)
        };
        let reason = outcome(30, 1 << 30, work);
        let expected = "the time limit was reached during the check of 3 operations";
        assert!(reason.starts_with(expected), "{reason}");
        drop(keep);
    }

    /// One test for both cases, because the memory is that of the whole process. There is room for what other tests use.
    #[test]
    fn work_that_uses_too_much_memory_stops_or_is_abandoned() {
        // The time limit must not come first on a busy machine. The capacity of the vector ends the work in any case.
        let budget = || Arc::new(Budget::with_slack(Duration::from_secs(3600), 200 << 20, 128 << 20));
        let asks = |budget: &Budget| {
            let mut memory = Vec::with_capacity(1 << 30);
            while !budget.is_spent() && memory.len() < memory.capacity() {
                memory.resize(memory.len() + (256 << 10), 1u8);
                std::thread::sleep(Duration::from_millis(1));
            }
            // The caller frees it. On a busy machine, that can take longer than a search has to stop.
            memory
        };
        let stopped = budget();
        assert_eq!(stopped.run(&mut None, asks).ok().map(|memory| memory[5]), Some(1));
        let reason = stopped.correct_reason("the time limit was reached (hint: a higher `--time-limit`)");
        assert_eq!(reason, "the memory limit was reached (hint: a higher `--memory-limit`)");

        let (keep, kept) = sync_channel::<()>(0);
        let never_asks = move |budget: &Budget| {
            budget.note_reading(4);
            let memory = vec![1u8; 500 << 20];
            kept.recv().map_or(memory[5], |()| 8)
        };
        let result = budget().run(&mut None, never_asks);
        let reason = result.map_or_else(|abandoned| abandoned.reason, |result| result.to_string());
        let expected = "the memory limit was reached while reading; 4 operations had been read";
        assert!(reason.starts_with(expected), "{reason}");
        drop(keep);
    }
}
