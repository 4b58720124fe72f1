//! Whether the machine explains that a cluster was slow. A wrong answer is never excused.
//!
//! `docs/faults.md` explains the idea to users. Times are nanoseconds since the start of the run.

use std::ops::Range;
use std::time::Duration;

use rafture_reports::results::Lateness;

/// Threads are starved if they wait for a CPU for this share of the time, and so many times longer than they run. One pair is enough.
const CPU_WAITS: [(f64, f64); 2] = [(0.3, 2.0), (0.1, 6.0)];
/// Other programs must use this many CPUs to be the cause of such a wait.
const OTHERS_MIN: f64 = 0.5;
/// A node that gets this many CPUs is not starved. If it does not serve, it spins.
const SPINNING: f64 = 0.5;
/// A sync of one byte that takes longer shows a disk that cannot keep up.
const SLOW_SYNC_NS: u64 = 100_000_000;
/// A time counts as starved if this share of it was.
const STARVED: f64 = 0.25;
/// No recovery needs more steps one after the other. So threads that wake up 10 ms late explain 10 s, but not a minute.
const LATE_STEPS: f64 = 1000.0;

/// An election needs about this many steps within its timeout.
const ELECTION_STEPS: f64 = 10.0;
/// The election timeout of a system that does not say it.
const USUAL_ELECTION: Duration = Duration::from_millis(500);
/// During a run, the latest reading is at most this old.
const READING_NS: u64 = 600_000_000;

/// What some threads did in a reading, in CPUs: 1 is one thread all the time.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Usage {
    pub(super) ran: f64,
    pub(super) waited: f64,
}

/// About half a second of a run.
#[derive(Debug, Clone, Default)]
pub(super) struct Reading {
    pub(super) time: Range<u64>,
    pub(super) nodes: Vec<Usage>,
    /// The busiest thread of rafture.
    pub(super) suite: Usage,
    /// The CPUs that other programs used.
    pub(super) others: f64,
    /// The share of the time in which a thread of the machine waited for memory.
    pub(super) memory_wait: f64,
    /// The share of the time by which the reading was late.
    pub(super) stalled: f64,
}

/// All that was measured of the machine. It is empty for an exact run.
#[derive(Debug, Default)]
pub(super) struct Machine {
    /// In the order of time.
    pub(super) readings: Vec<Reading>,
    /// The syncs of a file on the real disk, in the order of time.
    pub(super) syncs: Vec<Range<u64>>,
    pub(super) lateness: Option<Lateness>,
    /// The longest election timeout, if it is known.
    pub(super) election: Option<Duration>,
    /// As in [`super::patience::Patience`].
    pub(super) extended: Option<&'static str>,
}

/// How the machine can starve a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Want {
    NodeCpu,
    SuiteCpu,
    Disk,
    Memory,
    Time,
}

/// The texts name no cause. A run cannot tell the other clusters of its night from the programs of strangers.
const WANTS: [(Want, &str); 5] = [
    (Want::NodeCpu, "the nodes had to wait for a CPU"),
    (Want::Disk, "a sync of the real disk took more than 100 ms"),
    (Want::SuiteCpu, "the clients or the file system had to wait for a CPU"),
    (Want::Memory, "programs waited for memory"),
    (Want::Time, "the whole machine stood still"),
];

impl Usage {
    fn is_starved(self) -> bool {
        let Usage { ran, waited } = self;
        ran < SPINNING && CPU_WAITS.iter().any(|&(share, times)| waited >= share && waited >= times * ran)
    }
}

impl Reading {
    fn length(&self) -> f64 {
        (self.time.end - self.time.start) as f64
    }

    fn nodes_ran(&self) -> f64 {
        self.nodes.iter().map(|node| node.ran).sum()
    }

    /// The share of the time in which these threads have waited for other programs. They also wait for each other, which excuses nothing.
    fn taken_from(&self, threads: Usage) -> f64 {
        let ours = self.nodes_ran() + self.suite.ran;
        if self.others < OTHERS_MIN {
            0.0
        } else {
            threads.waited.min(1.0) * self.others / (self.others + ours)
        }
    }

    /// Whether the nodes themselves keep the CPUs busy.
    fn nodes_spin(&self) -> bool {
        self.nodes_ran() >= SPINNING.max(self.others) || self.nodes.iter().any(|node| node.ran >= SPINNING)
    }
}

impl Machine {
    /// Whether the machine was overloaded for much of the run. Then short time limits do not apply.
    pub(super) fn is_overloaded(&self) -> bool {
        self.lateness.is_some_and(Lateness::is_overload) || self.starved(&(0..u64::MAX)) >= STARVED
    }

    /// What the machine did to the cluster in `time`, if that explains why the cluster needed more than `limit`. It explains nothing if
    /// the cluster has had its `limit` apart from the time that the machine has taken.
    pub(super) fn excuse(&self, time: &Range<u64>, limit: Duration) -> Option<String> {
        let length = Duration::from_nanos(
            time.end.min(self.readings.last()?.time.end + READING_NS).saturating_sub(time.start),
        );
        if length.mul_f64(1.0 - self.mean(time, |reading| self.taken(reading))) >= limit {
            return self.lateness_excuse(time, limit).filter(|_| self.disturbs_elections());
        } else if self.starved(time) >= STARVED {
            let share = |want| self.mean(time, |reading| f64::from(self.lacks(want, reading)));
            let shares = WANTS.into_iter().rev().map(|(want, text)| (share(want), text));
            let (share, text) = shares.max_by(|one, other| one.0.total_cmp(&other.0))?;
            return Some(format!("in {:.0} % of that time, {text}", 100.0 * share));
        }
        self.lateness_excuse(time, limit)
    }

    /// The share of a reading in which the cluster could not work.
    fn taken(&self, reading: &Reading) -> f64 {
        let has_stalled =
            [Want::Disk, Want::Memory, Want::Time].into_iter().any(|want| self.lacks(want, reading));
        if has_stalled {
            1.0
        } else {
            reading
                .nodes
                .iter()
                .chain([&reading.suite])
                .map(|one| reading.taken_from(*one))
                .fold(0.0, f64::max)
        }
    }

    /// Whether threads wake up so late that elections can fail again and again, although the nodes get their work done.
    fn disturbs_elections(&self) -> bool {
        let election_ms = self.election.unwrap_or(USUAL_ELECTION).as_secs_f64() * 1e3;
        self.lateness.is_some_and(|lateness| ELECTION_STEPS * lateness.p99_ms >= election_ms)
    }

    fn lateness_excuse(&self, time: &Range<u64>, limit: Duration) -> Option<String> {
        // Nodes that spin make other threads late, too.
        let do_nodes_spin = self.mean(time, |reading| f64::from(reading.nodes_spin())) >= 0.5;
        let lateness = self.lateness.filter(|lateness| lateness.is_overload() && !do_nodes_spin)?;
        if limit != Duration::MAX && LATE_STEPS * lateness.p99_ms / 1e3 < limit.as_secs_f64() {
            return None;
        }
        Some(format!("a sleeping thread woke up {:.0} ms late in 1 % of the cases", lateness.p99_ms))
    }

    /// Says what the cluster lacked, if it was starved for a large share of the whole measurement.
    pub(super) fn overload(&self) -> Option<String> {
        self.excuse(&(self.readings.first()?.time.start..u64::MAX), Duration::MAX)
    }

    /// The share of `time` in which the cluster was starved in any way.
    pub(super) fn starved(&self, time: &Range<u64>) -> f64 {
        self.mean(time, |reading| f64::from(WANTS.iter().any(|&(want, _)| self.lacks(want, reading))))
    }

    /// The mean of a figure over the readings in `time`; 0 if there is none.
    pub(super) fn mean(&self, time: &Range<u64>, figure: impl Fn(&Reading) -> f64) -> f64 {
        let readings = self.during(time);
        let sum: f64 = readings.iter().map(|reading| figure(reading) * reading.length()).sum();
        sum / readings.iter().map(Reading::length).sum::<f64>().max(1.0)
    }

    /// The readings in which the machine or its disk stood still.
    pub(super) fn stalls(&self) -> Vec<Range<u64>> {
        let is_stall =
            |reading: &&Reading| self.lacks(Want::Disk, reading) || self.lacks(Want::Time, reading);
        self.readings.iter().filter(is_stall).map(|reading| reading.time.clone()).collect()
    }

    pub(super) fn longest_sync(&self) -> Option<Duration> {
        self.syncs.iter().map(|sync| Duration::from_nanos(sync.end - sync.start)).max()
    }

    fn during(&self, time: &Range<u64>) -> &[Reading] {
        let later = &self.readings[self.readings.partition_point(|reading| reading.time.end <= time.start)..];
        &later[..later.partition_point(|reading| reading.time.start < time.end)]
    }

    fn lacks(&self, want: Want, reading: &Reading) -> bool {
        let is_by_others = reading.others >= OTHERS_MIN && !reading.nodes_spin();
        match want {
            Want::NodeCpu => reading
                .nodes
                .iter()
                .any(|node| is_by_others && node.is_starved() || reading.taken_from(*node) >= STARVED),
            Want::SuiteCpu => is_by_others && reading.suite.is_starved(),
            Want::Disk => {
                let later = &self.syncs[self.syncs.partition_point(|sync| sync.end <= reading.time.start)..];
                let mut own = later.iter().take_while(|sync| sync.start < reading.time.end);
                own.any(|sync| sync.end - sync.start > SLOW_SYNC_NS)
            }
            Want::Memory => reading.memory_wait >= STARVED,
            Want::Time => reading.stalled >= STARVED && !reading.nodes_spin(),
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;
    const IDLE: Usage = Usage { ran: 0.01, waited: 0.01 };
    const WAITING: Usage = Usage { ran: 0.02, waited: 0.95 };

    /// A minute with three nodes. In `seconds`, each has this usage, and other programs use this many CPUs.
    fn machine(seconds: Range<u64>, node: Usage, others: f64) -> Machine {
        let reading = |second| {
            let (node, others) = if seconds.contains(&second) { (node, others) } else { (IDLE, 0.0) };
            Reading {
                time: second * SECOND..(second + 1) * SECOND,
                nodes: vec![node; 3],
                others,
                ..Reading::default()
            }
        };
        Machine { readings: (0..60).map(reading).collect(), ..Machine::default() }
    }

    /// A machine on which other programs starve the nodes in these seconds.
    pub(in crate::run) fn starving(seconds: Range<u64>) -> Machine {
        machine(seconds, WAITING, 1.8)
    }

    fn excuse(machine: &Machine) -> Option<String> {
        machine.excuse(&(10 * SECOND..40 * SECOND), Duration::from_secs(10))
    }

    #[test]
    fn starvation_excuses_an_outage_until_the_cluster_has_had_its_limit_in_spite_of_it() {
        let expected = "in 100 % of that time, the nodes had to wait for a CPU";
        assert_eq!(excuse(&starving(10..40)).as_deref(), Some(expected));
        assert!(excuse(&starving(10..35)).is_some());
        assert_eq!(excuse(&starving(10..25)), None);
        assert_eq!(excuse(&starving(40..60)), None);
        // These nodes wait for each step, but are idle for most of the time.
        assert_eq!(excuse(&machine(0..60, Usage { ran: 0.05, waited: 0.4 }, 1.8)), None);
    }

    #[test]
    fn nodes_that_keep_their_share_of_the_cpus_busy_are_excused_by_the_share_of_the_others() {
        let beside_others = machine(0..60, Usage { ran: 0.3, waited: 1.0 }, 1.1);
        let is_excused =
            |seconds| beside_others.excuse(&(0..seconds * SECOND), Duration::from_secs(10)).is_some();
        assert_eq!([15, 30].map(is_excused), [true, false]);
    }

    #[test]
    fn other_programs_that_do_not_delay_the_nodes_excuse_nothing() {
        assert_eq!(excuse(&machine(0..60, IDLE, 1.9)), None);
    }

    #[test]
    fn nodes_that_spin_are_not_excused_by_the_delays_that_they_cause() {
        let lateness = Some(Lateness { p99_ms: 60.0, max_ms: 90.0 });
        assert_eq!(
            excuse(&Machine { lateness, ..machine(0..60, Usage { ran: 0.3, waited: 0.7 }, 0.05) }),
            None
        );
        assert!(excuse(&Machine { lateness, ..machine(0..60, IDLE, 1.9) }).is_some());
    }

    #[test]
    fn late_threads_explain_an_outage_only_if_they_disturb_elections_and_not_for_any_limit() {
        let is_excused = |(election_ms, limit_s)| {
            let (lateness, election) =
                (Some(Lateness { p99_ms: 15.0, max_ms: 90.0 }), Some(Duration::from_millis(election_ms)));
            let late = Machine { lateness, election, ..machine(0..0, IDLE, 0.0) };
            late.excuse(&(0..60 * SECOND), Duration::from_secs(limit_s)).is_some()
        };
        assert_eq!([(100, 10), (100, 50), (1000, 10)].map(is_excused), [true, false, false]);
    }

    #[test]
    fn a_slow_disk_excuses_an_outage() {
        let syncs = |took| (0..60).map(|second| second * SECOND..second * SECOND + took).collect();
        let with = |took| excuse(&Machine { syncs: syncs(took), ..machine(0..0, IDLE, 0.0) });
        assert!(with(SECOND / 2).is_some_and(|excuse| excuse.contains("disk")));
        assert_eq!(with(SECOND / 100), None);
    }
}
