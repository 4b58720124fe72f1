//! How many tests of images run at once. Most of a fork is a wait for an election, and the start of a JVM takes all cores. So no fixed
//! number is right, and a further test begins whenever a core is idle.

use std::panic::resume_unwind;
use std::sync::mpsc::channel;
use std::time::Duration;

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;
use procfs::{Current, LoadAverage};

use crate::workers;

/// At most one test begins in this time, because its load shows only after a while.
const INTERVAL: Duration = Duration::from_millis(25);
/// The most tests on one core, and on any machine.
const PER_CORE: usize = 4;
const AT_ONCE_MAX: usize = 32;

/// The CPU time of this process, and of all its nodes that have ended.
pub(super) fn cpu_time() -> Duration {
    let usages =
        [UsageWho::RUSAGE_SELF, UsageWho::RUSAGE_CHILDREN].into_iter().filter_map(|who| getrusage(who).ok());
    let micros: i64 = usages.map(|usage| (usage.user_time() + usage.system_time()).num_microseconds()).sum();
    Duration::from_micros(micros.cast_unsigned())
}

/// Does `work` for each task, until `next` has none while no work is under way.
pub(super) fn each<T: Send>(mut next: impl FnMut() -> Option<T>, work: impl Fn(T) + Sync) {
    let (cores, (done, ended)) = (workers::processors(), channel());
    // This thread is among those that run.
    let has_idle_core = || LoadAverage::current().is_ok_and(|load| load.cur as usize <= cores);
    std::thread::scope(|scope| {
        let mut running = Vec::new();
        loop {
            let has_room = running.len() < AT_ONCE_MAX.min(PER_CORE * cores) && has_idle_core();
            if let Some(task) = (running.is_empty() || has_room).then(&mut next).flatten() {
                let (work, done) = (&work, done.clone());
                running.push(scope.spawn(move || {
                    work(task);
                    // The loop outlives the threads.
                    let _ = done.send(std::thread::current().id());
                }));
            } else if running.is_empty() {
                return;
            }
            let last = ended.recv_timeout(INTERVAL).ok();
            for thread in running.extract_if(.., |one| one.is_finished() || Some(one.thread().id()) == last) {
                thread.join().unwrap_or_else(|panic| resume_unwind(panic));
            }
        }
    });
}
