//! Several threads that take tasks from one queue.

use std::sync::Mutex;
use std::thread;

use crate::error::Error;

/// Why a lock that workers share is never poisoned.
pub const NO_PANIC: &str = "no worker panics";

/// The number of processors that this process may use.
pub fn processors() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// Makes the threads that start later share the malloc arenas that exist. This suits workers that mostly wait.
/// With an arena for each thread, glibc can keep the peak memory of each thread.
pub fn share_malloc_arenas() {
    #[cfg(target_env = "gnu")]
    // SAFETY: the call takes no pointer, and only sets a limit under the allocator's lock.
    unsafe {
        nix::libc::mallopt(nix::libc::M_ARENA_MAX, 1);
    }
}

/// Does `work` for each task, on `jobs` threads. A thread ends at its first error, and the others go on.
pub fn for_each<T>(
    tasks: impl Iterator<Item = T> + Send,
    jobs: usize,
    work: impl Fn(T) -> Result<(), Error> + Sync,
) -> Result<(), Error> {
    let tasks = Mutex::new(tasks);
    let worker = || std::iter::from_fn(|| tasks.lock().expect(NO_PANIC).next()).try_for_each(&work);
    thread::scope(|scope| {
        let workers: Vec<_> = (0..jobs.max(1)).map(|_| scope.spawn(worker)).collect();
        workers.into_iter().try_for_each(|worker| worker.join().expect(NO_PANIC))
    })
}
