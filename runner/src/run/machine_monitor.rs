//! Measures what the machine does to a run: the wait of the nodes for a CPU, the pressure on memory, and the real disk.
//!
//! `starvation` says what the readings excuse.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use procfs::{Current, CurrentSI, KernelStats, MemoryPressure};
use rafture_nemesis::clock::RunClock;
use rafture_nemesis::cluster::{CpuTime, CpuTimes};

use super::starvation::{Machine, Reading, Usage};
use crate::workers::NO_PANIC;

const INTERVAL: Duration = Duration::from_millis(500);

/// Two threads, because a sync can hang for seconds. Each ends when its sender is dropped.
pub(super) struct MachineMonitor {
    stop: [Sender<()>; 2],
    threads: [JoinHandle<()>; 2],
    pub(super) readings: Readings,
}

/// What was measured so far. All clones share one state.
#[derive(Clone, Default)]
pub(super) struct Readings(Arc<Mutex<Machine>>);

impl Readings {
    pub(super) fn lock(&self) -> MutexGuard<'_, Machine> {
        self.0.lock().expect(NO_PANIC)
    }
}

impl MachineMonitor {
    /// Begins to measure. The disk is the one with `folder`.
    pub(super) fn start(nodes: CpuTimes, folder: &Path, clock: RunClock) -> io::Result<MachineMonitor> {
        let file = tempfile::tempfile_in(folder)?;
        let ((stop_reads, reads), (stop_syncs, syncs)) = (mpsc::channel(), mpsc::channel());
        let (named, readings) = (|name: &str| thread::Builder::new().name(name.into()), Readings::default());
        let (of_cpus, of_disk) = (readings.clone(), readings.clone());
        let threads = [
            named("machine").spawn(move || read(&nodes, clock, &reads, &of_cpus))?,
            named("syncs").spawn(move || sync(&file, clock, &syncs, &of_disk))?,
        ];
        Ok(MachineMonitor { stop: [stop_reads, stop_syncs], threads, readings })
    }

    /// Ends the measurement.
    pub(super) fn stop(self) -> Machine {
        drop(self.stop);
        self.threads.into_iter().for_each(|thread| drop(thread.join()));
        std::mem::take(&mut self.readings.lock())
    }
}

fn waits(stop: &Receiver<()>) -> bool {
    stop.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout)
}

/// Syncs a file again and again, until that fails.
fn sync(file: &File, clock: RunClock, stop: &Receiver<()>, readings: &Readings) {
    while waits(stop) {
        let start = clock.now();
        if file.write_all_at(&[1], 0).and_then(|()| file.sync_all()).is_err() {
            return;
        }
        readings.lock().syncs.push(start..clock.now());
    }
}

fn read(nodes: &CpuTimes, clock: RunClock, stop: &Receiver<()>, readings: &Readings) {
    let (mut before, mut goes_on) = (Counters::now(nodes, clock), true);
    while goes_on {
        goes_on = waits(stop);
        let now = Counters::now(nodes, clock);
        readings.lock().readings.push(now.since(&before));
        before = now;
    }
}

type Threads = BTreeMap<u32, CpuTime>;

/// What the kernel has counted so far. A counter that this kernel lacks is zero.
struct Counters {
    time_ns: u64,
    nodes: Vec<Threads>,
    suite: Threads,
    /// The CPU time of all programs, and what the host has taken from this virtual machine.
    busy: Duration,
    /// The time in which a thread waited for memory.
    memory: Duration,
}

impl Counters {
    fn now(nodes: &CpuTimes, clock: RunClock) -> Counters {
        let busy_ms = KernelStats::current().map_or(0, |KernelStats { total, .. }| {
            total.user_ms() + total.nice_ms() + total.system_ms() + total.steal_ms().unwrap_or(0)
        });
        Counters {
            time_ns: clock.now(),
            nodes: nodes.of_nodes(),
            suite: CpuTimes::of_process(std::process::id()),
            busy: Duration::from_millis(busy_ms),
            memory: Duration::from_micros(
                MemoryPressure::current().map_or(0, |pressure| pressure.some.total),
            ),
        }
    }

    fn since(&self, before: &Counters) -> Reading {
        let length = Duration::from_nanos((self.time_ns - before.time_ns).max(1));
        let share = |now: Duration, before: Duration| now.saturating_sub(before).div_duration_f64(length);
        let threads = |now: &Threads, before: &Threads| -> Vec<Usage> {
            let usage = |(id, now): (&u32, &CpuTime)| {
                let before = before.get(id).copied().unwrap_or_default();
                Usage { ran: share(now.ran, before.ran), waited: share(now.waited, before.waited) }
            };
            now.iter().map(usage).collect()
        };
        let sum = |threads: &[Usage]| Usage {
            ran: threads.iter().map(|thread| thread.ran).sum(),
            waited: threads.iter().map(|thread| thread.waited).sum::<f64>().min(1.0),
        };
        let nodes = self.nodes.iter().zip(&before.nodes).map(|(now, before)| sum(&threads(now, before)));
        let (nodes, suite): (Vec<Usage>, _) = (nodes.collect(), threads(&self.suite, &before.suite));
        let ours = sum(&nodes).ran + sum(&suite).ran;
        Reading {
            time: before.time_ns..self.time_ns,
            nodes,
            // Its threads have separate jobs, so their waits do not add up. The busiest one has the clients or the file system.
            suite: suite.into_iter().max_by(|one, other| one.ran.total_cmp(&other.ran)).unwrap_or_default(),
            others: (share(self.busy, before.busy) - ours).max(0.0),
            memory_wait: share(self.memory, before.memory),
            stalled: share(length, INTERVAL),
        }
    }
}
