//! How many clusters this machine can serve, from the CPU time that the present ones take.
//!
//! More clusters would finish no more runs. Each would only wait for a CPU, and miss the moments that its faults are aimed at.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use procfs::{Current, CurrentSI, KernelStats, Meminfo};

use crate::workers;

/// The clusters may keep the CPUs busy for this share of the time. The rest is for bursts, such as restarts.
const BUSY_MAX: f64 = 0.85;
/// They may take this share even if other programs want all CPUs. Clusters that mostly wait would otherwise hardly test anything.
const SHARE_MIN: f64 = 0.35;
const OBSERVATION: Duration = Duration::from_secs(1);
/// The weight of the latest observation. The load of a run comes in bursts.
const LATEST_WEIGHT: f64 = 0.25;
/// A cluster shows its load only after some time. So each observation adds at most one for so many cores.
const CORES_PER_NEW_CLUSTER: usize = 2;

#[derive(Default)]
pub(super) struct Capacity {
    /// The start of the present observation, and the counters then.
    began: Option<(Instant, Usage)>,
    /// The CPUs that one cluster takes, and those that other programs take.
    cluster: Option<f64>,
    others: f64,
    /// The most clusters until the next observation.
    growth_max: usize,
}

/// CPU time in seconds, or CPUs.
#[derive(Clone, Copy)]
struct Usage {
    machine: f64,
    /// This process, and all that descend from it.
    own: f64,
}

impl Capacity {
    /// Ends the present observation if its time is over. Returns the time until the next end.
    pub(super) fn observe(&mut self, clusters: usize) -> Duration {
        if let Some(left) = self.began.and_then(|(began, _)| OBSERVATION.checked_sub(began.elapsed())) {
            return left;
        }
        let now = usage_s();
        if let Some(((began, before), now)) = self.began.zip(now).filter(|_| clusters > 0) {
            let cpus = |now: f64, before: f64| (now - before).max(0.0) / began.elapsed().as_secs_f64();
            self.note(
                Usage { machine: cpus(now.machine, before.machine), own: cpus(now.own, before.own) },
                clusters,
            );
        }
        let has_memory =
            Meminfo::current().is_ok_and(|memory| memory.mem_available > Some(memory.mem_total / 2));
        self.growth_max =
            if has_memory { clusters + workers::processors().div_ceil(CORES_PER_NEW_CLUSTER) } else { 0 };
        self.began = now.map(|now| (Instant::now(), now));
        OBSERVATION
    }

    fn note(&mut self, cpus: Usage, clusters: usize) {
        let smooth = |old: f64, new: f64| old + LATEST_WEIGHT * (new - old);
        let each = cpus.own / clusters as f64;
        self.cluster = Some(smooth(self.cluster.unwrap_or(each), each));
        self.others = smooth(self.others, (cpus.machine - cpus.own).max(0.0));
    }

    /// The clusters that fit beside the other programs.
    pub(super) fn of_free_cpus(&self) -> usize {
        self.fitting(workers::processors(), self.others).unwrap_or(0).min(self.growth_max)
    }

    /// The clusters that would fit without other programs: at least one for each core.
    pub(super) fn of_all_cpus(&self) -> usize {
        let cores = workers::processors();
        self.fitting(cores, 0.0).unwrap_or(usize::MAX).max(cores)
    }

    /// `None` before the first observation.
    fn fitting(&self, cores: usize, others: f64) -> Option<usize> {
        Some(((BUSY_MAX * cores as f64 - others).max(SHARE_MIN * cores as f64) / self.cluster?) as usize)
    }
}

/// The machine counts as busy while it waits for a disk. Programs of low priority count too, because they give way only within their
/// own scheduling group.
fn usage_s() -> Option<Usage> {
    let time = KernelStats::current().ok()?.total;
    let rest: u64 = [time.iowait, time.irq, time.softirq, time.steal].into_iter().flatten().sum();
    let mut children = BTreeMap::<i32, Vec<_>>::new();
    for stat in procfs::process::all_processes().ok()?.filter_map(|process| process.ok()?.stat().ok()) {
        children.entry(stat.ppid).or_default().push(stat);
    }
    let (mut open, mut own) = (vec![procfs::process::Process::myself().ok()?.stat().ok()?], 0.0);
    while let Some(stat) = open.pop() {
        // The last two are those of its children that have ended.
        own += (stat.utime + stat.stime) as f64 + (stat.cutime + stat.cstime) as f64;
        open.extend(children.remove(&stat.pid).into_iter().flatten());
    }
    let ticks = procfs::ticks_per_second() as f64;
    Some(Usage { machine: (time.user + time.system + time.nice + rest) as f64 / ticks, own: own / ticks })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clusters_that_wait_fit_many_times_and_other_programs_take_their_room() {
        let fitting = |machine, own, clusters| {
            let mut capacity = Capacity::default();
            (0..50).for_each(|_| capacity.note(Usage { machine, own }, clusters));
            capacity.fitting(2, capacity.others)
        };
        assert_eq!(fitting(0.6, 0.6, 4), Some(11));
        assert_eq!(fitting(1.4, 1.4, 2), Some(2));
        assert_eq!(fitting(2.0, 2.0, 4), Some(3), "a full machine gets fewer");
        assert_eq!(fitting(2.0, 0.3, 2), Some(4));
        assert_eq!(Capacity::default().fitting(2, 0.0), None);
    }
}
