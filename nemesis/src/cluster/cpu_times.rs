//! How long the threads of each node have run, and how long they have waited for a CPU.
//!
//! Another thread reads these figures while the injector has the cluster, so the state is shared.

use std::collections::BTreeMap;
use std::fs;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use crate::family::Family;

/// What the scheduler has counted for some threads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CpuTime {
    /// The time on a CPU.
    pub ran: Duration,
    /// The time in a run queue: the thread had work, and got no CPU.
    pub waited: Duration,
}

/// Reads the CPU times of the nodes of one cluster. All clones share one state.
#[derive(Debug, Clone)]
pub struct CpuTimes(Arc<Mutex<Vec<Option<Shared>>>>);

/// A family remembers the processes that are not its own. Without that, each reading would examine all other clusters of a night.
type Shared = Arc<Mutex<Family>>;

impl CpuTimes {
    pub(super) fn new(nodes: usize) -> CpuTimes {
        CpuTimes(Arc::new(Mutex::new(vec![None; nodes])))
    }

    /// A node has a new process.
    pub(super) fn follow(&self, node: usize, family: Family) {
        self.families()[node] = Some(Arc::new(Mutex::new(family)));
    }

    /// For each node, the times of its living threads since their start, by thread id. A kernel without scheduler statistics shows no
    /// threads.
    pub fn of_nodes(&self) -> Vec<BTreeMap<u32, CpuTime>> {
        // A start must not wait for the lock while `/proc` is read.
        let families = self.families().clone();
        let threads = |family: Option<Shared>| {
            let members = family.into_iter().flat_map(|family| {
                let mut family = family.lock().expect("no thread panics while it holds the lock");
                family.refresh();
                family.members()
            });
            members.flat_map(CpuTimes::of_process).collect()
        };
        families.into_iter().map(threads).collect()
    }

    /// The same for one process.
    pub fn of_process(id: u32) -> BTreeMap<u32, CpuTime> {
        let thread = |entry: fs::DirEntry| {
            let text = fs::read_to_string(entry.path().join("schedstat")).ok()?;
            let mut times =
                text.split(' ').map(|nanoseconds| nanoseconds.parse().ok().map(Duration::from_nanos));
            Some((
                entry.file_name().to_str()?.parse().ok()?,
                CpuTime { ran: times.next()??, waited: times.next()?? },
            ))
        };
        fs::read_dir(format!("/proc/{id}/task")).into_iter().flatten().flatten().filter_map(thread).collect()
    }

    fn families(&self) -> MutexGuard<'_, Vec<Option<Shared>>> {
        self.0.lock().expect("no thread panics while it holds the lock")
    }
}
