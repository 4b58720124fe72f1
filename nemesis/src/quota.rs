//! A limit on the processor time of a process and its children, without cgroups or privileges.
//!
//! Time is divided into periods. When the process has used its share of a period, it is stopped for the rest of it, as the kernel's CPU
//! bandwidth control does. A process that needs less is never stopped.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use nix::time::{ClockId, clock_gettime};
use nix::unistd::Pid;

use crate::family::Family;

/// The process gets its share in each period.
pub(crate) const PERIOD: Duration = Duration::from_millis(50);
/// How often the used time is checked.
const CHECK_INTERVAL: Duration = Duration::from_micros(500);

/// An active limit. Dropping it removes the limit.
#[derive(Debug)]
pub(crate) struct Quota {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug)]
struct Shared {
    is_over: AtomicBool,
    /// Locked while a signal is sent.
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    family: Family,
    counts: QuotaCounts,
    /// While this is true, another fault stops and continues the process.
    is_suspended: bool,
}

/// How often a quota has taken effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct QuotaCounts {
    /// Periods that have passed.
    pub periods: u64,
    /// Periods in which the process used its share and was stopped.
    pub stopped: u64,
}

impl Quota {
    /// Limits all processes of a family together, also those that start later, to `share` of one processor. `is_suspended` says
    /// whether another fault has stopped them.
    pub(crate) fn of(family: Family, share: f64, is_suspended: bool) -> io::Result<Quota> {
        let shared = Arc::new(Shared {
            is_over: AtomicBool::new(false),
            state: Mutex::new(State { family, counts: QuotaCounts::default(), is_suspended }),
        });
        let of_thread = Arc::clone(&shared);
        let thread = thread::Builder::new()
            .name("quota".into())
            .spawn(move || of_thread.enforce(PERIOD.mul_f64(share)))?;
        Ok(Quota { shared, thread: Some(thread) })
    }

    /// How often it has taken effect.
    pub(crate) fn counts(&self) -> QuotaCounts {
        self.shared.state().counts
    }

    /// Suspends the limit and continues the process, so that another fault can stop it; or enforces the limit again.
    pub(crate) fn suspend(&self, is_suspended: bool) {
        let mut state = self.shared.state();
        if is_suspended && !state.is_suspended {
            // The process may be gone.
            let _ = state.family.signal(Signal::SIGCONT);
        }
        state.is_suspended = is_suspended;
    }
}

impl Drop for Quota {
    fn drop(&mut self) {
        self.shared.is_over.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            // It ends within a period, and does not panic.
            let _ = thread.join();
        }
    }
}

impl Shared {
    fn enforce(&self, share: Duration) {
        // Time that was used beyond the share counts in the next period.
        let mut debt = Duration::ZERO;
        // The processor time of each process: at the start of the period, and when it was last seen. All time of a new one counts.
        let first = self.members().into_iter().filter_map(|member| Some((member, time_of(member)?)));
        let (mut counted, mut times): (BTreeMap<u32, Duration>, _) = (first.collect(), BTreeMap::new());
        while !self.is_over.load(Ordering::Relaxed) {
            let start = Instant::now();
            let members = self.members();
            let mut used = || {
                times.extend(members.iter().filter_map(|&member| Some((member, time_of(member)?))));
                let since_counted = |(member, time): (&u32, &Duration)| {
                    time.saturating_sub(counted.get(member).copied().unwrap_or_default())
                };
                times.iter().map(since_counted).sum::<Duration>()
            };
            let mut is_stopped = false;
            while start.elapsed() < PERIOD && !self.is_over.load(Ordering::Relaxed) {
                if !is_stopped && used() + debt > share {
                    is_stopped = self.signal(Signal::SIGSTOP);
                    self.state().counts.stopped += u64::from(is_stopped);
                }
                thread::sleep(CHECK_INTERVAL);
            }
            debt = (used() + debt).saturating_sub(share);
            counted = std::mem::take(&mut times);
            self.state().counts.periods += 1;
            if is_stopped && debt < share {
                self.signal(Signal::SIGCONT);
            }
        }
        self.state().family.refresh();
        self.signal(Signal::SIGCONT);
    }

    fn members(&self) -> Vec<u32> {
        let family = &mut self.state().family;
        family.refresh();
        family.members()
    }

    /// Sends a signal unless the quota is suspended. Returns whether it was sent.
    fn signal(&self, signal: Signal) -> bool {
        let state = self.state();
        !state.is_suspended && state.family.signal(signal).is_ok()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no thread panics while it holds the lock")
    }
}

/// Processor time that a process has used; `None` if it is gone.
fn time_of(process: u32) -> Option<Duration> {
    let clock = ClockId::pid_cpu_clock_id(Pid::from_raw(process.cast_signed())).ok()?;
    clock_gettime(clock).ok().map(Duration::from)
}
