//! Divides the trials of all settings into short tasks, each with its own cluster, and combines their results.

use std::cmp::Reverse;
use std::ops::Range;
use std::time::Duration;

use rafture_reports::results::Lateness;
use rafture_reports::tune::Timing;
use tokio::sync::watch;

use super::{Measured, no_stable_leader};
use crate::error::Error;
use crate::parallel::{self, Halt};
use crate::timing::system_timing;

const TASK_TIME: Duration = Duration::from_secs(40);
/// What a trial takes besides election timeouts.
const TRIAL_TIME: Duration = Duration::from_millis(100);
/// If one of a hundred sleeping threads wakes up later than this share of the shortest timeout, the results are not reliable.
const LATENESS_SHARE_MAX: f64 = 0.1;
/// Slots for each of the user's `--jobs`.
const SLOTS: usize = 2;

#[derive(Debug, Clone)]
pub(super) struct Task {
    pub(super) setting: usize,
    pub(super) timing: Timing,
    /// Number of this task among those of the same setting.
    pub(super) part: usize,
    /// Numbers of its trials.
    pub(super) trials: Range<u64>,
    /// Slow disks must be mounted before the nodes start, so they need a cluster of their own. It has no trials.
    pub(super) has_slow_disks: bool,
}

impl Task {
    /// The tasks for `trials` trials of each of `kinds` kinds of failures.
    pub(super) fn divide(setting: usize, timing: Timing, (trials, kinds): (u64, u64)) -> Vec<Task> {
        let total = trial_time(&timing) * (trials * kinds) as u32;
        let count = (total.as_secs_f64() / TASK_TIME.as_secs_f64()).ceil() as u64;
        let count = count.clamp(1, trials.max(1));
        let part = |part: u64| Task {
            setting,
            timing,
            part: part as usize,
            trials: part * trials / count..(part + 1) * trials / count,
            has_slow_disks: false,
        };
        (0..count).map(part).collect()
    }

    /// With four clusters on two cores, outages at 15..30 ms were 24.4 ms on average, and 21.1 ms with one cluster. So a cluster with a short
    /// timeout gets the whole machine or half of it, and two with long timeouts share a job.
    fn slots(&self, jobs: usize) -> usize {
        match self.timing.election_timeout_ms[0] {
            _ if self.has_slow_disks => 1,
            low if low < 40.0 => jobs * SLOTS,
            low if low < 150.0 => (jobs * SLOTS).div_ceil(2).max(SLOTS),
            low if low < 300.0 => SLOTS,
            _ => 1,
        }
    }
}

/// Runs all tasks, `jobs` at a time, and returns the results of each setting.
pub(super) fn run(
    timings: &[Timing],
    mut tasks: Vec<Task>,
    jobs: usize,
    stop: &watch::Receiver<bool>,
    work: impl Fn(&Task, Halt) -> Result<Partial, Error> + Sync,
) -> Result<Vec<Measured>, Error> {
    sort(&mut tasks, jobs);
    let done = parallel::try_map(&tasks, jobs * SLOTS, |task| task.slots(jobs), stop, work)?;
    let mut results: Vec<Partial> = timings.iter().map(|_| Partial::default()).collect();
    tasks.iter().zip(done).for_each(|(task, partial)| results[task.setting].add(partial));
    Ok(timings.iter().zip(results).map(|(timing, partial)| partial.finish(timing)).collect())
}

/// Tasks that need much of the machine come first, since the others fill gaps well. Then the longest ones come first.
fn sort(tasks: &mut [Task], jobs: usize) {
    let duration = |task: &Task| trial_time(&task.timing) * (task.trials.end - task.trials.start) as u32;
    tasks.sort_by_key(|task| Reverse((task.slots(jobs) > SLOTS, duration(task))));
}

/// The estimated duration of a trial. In a narrow range votes are split more often.
fn trial_time(timing: &Timing) -> Duration {
    let (low, high) = system_timing(timing).election_timeout;
    let splits = high.as_secs_f64() / (high - low).max(Duration::from_micros(1)).as_secs_f64() / 20.0;
    TRIAL_TIME + high.mul_f64(1.25 * (1.0 + splits))
}

/// The results of one task, or of several tasks of the same setting.
#[derive(Debug, Default)]
pub(super) struct Partial {
    pub(super) measured: Measured,
    /// Trials that were repeated.
    pub(super) repeated: u64,
    /// Trials that were not possible.
    pub(super) missed: u64,
    /// How late sleeping threads woke up.
    pub(super) lateness: Option<Lateness>,
}

impl Partial {
    fn add(&mut self, other: Partial) {
        self.measured.trials.extend(other.measured.trials);
        self.measured.steady.extend(other.measured.steady);
        self.measured.warnings.extend(other.measured.warnings);
        self.repeated += other.repeated;
        self.missed += other.missed;
        let both = self.lateness.into_iter().chain(other.lateness);
        self.lateness = both.max_by(|one, other| one.p99_ms.total_cmp(&other.p99_ms));
    }

    /// The results, with a warning for everything that makes them less reliable.
    fn finish(self, timing: &Timing) -> Measured {
        let Partial { mut measured, repeated, missed, lateness } = self;
        let warnings = &mut measured.warnings;
        if missed > 0 {
            warnings.push(no_stable_leader(&format!("{missed} trials")));
        }
        if repeated > 0 {
            warnings.push(format!(
                "{repeated} trials were repeated: an election started before the leader failed, or the failure did not take effect"
            ));
        }
        let bound_ms = LATENESS_SHARE_MAX * timing.election_timeout_ms[0];
        if let Some(lateness) = lateness.filter(|lateness| lateness.p99_ms > bound_ms) {
            warnings.push(format!(
                "the machine was busy: 1 of 100 threads woke up over {:.1} ms late; these timeouts need less than {bound_ms:.1} ms (hint: --jobs 1)",
                lateness.p99_ms
            ));
        }
        measured
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timing(low: f64, high: f64) -> Timing {
        Timing { heartbeat_ms: low / 5.0, election_timeout_ms: [low, high] }
    }

    #[test]
    fn every_trial_belongs_to_exactly_one_task() {
        let tasks = |timing, trials| -> Vec<(u64, u64)> {
            let tasks = Task::divide(3, timing, (trials, 4)).into_iter();
            tasks.map(|task| (task.trials.start, task.trials.end)).collect()
        };
        assert_eq!(tasks(timing(100.0, 200.0), 10), [(0, 10)], "it is short");
        let long = tasks(timing(1000.0, 2000.0), 50);
        assert!(long.len() > 4 && long.len() <= 50, "{long:?}");
        let all: Vec<u64> = long.iter().flat_map(|&(begin, end)| begin..end).collect();
        assert_eq!(all, (0..50).collect::<Vec<u64>>());
        assert_eq!(tasks(timing(60_000.0, 90_000.0), 2), [(0, 1), (1, 2)], "a trial is not divided");
        assert_eq!(tasks(timing(1000.0, 2000.0), 0), [(0, 0)]);
        let narrow = Task::divide(0, timing(150.0, 151.0), (200, 1)).len();
        let wide = Task::divide(0, timing(150.0, 300.0), (200, 1)).len();
        assert!(narrow > wide, "{narrow} and {wide}");
    }

    #[test]
    fn tasks_with_short_timeouts_come_first_and_take_more_slots() {
        let timings = [(15.0, 30.0), (1000.0, 2000.0), (50.0, 100.0), (400.0, 800.0)];
        let task = |(setting, (low, high)): (usize, (f64, f64))| Task {
            trials: 0..10,
            ..Task::divide(setting, timing(low, high), (1, 1)).remove(0)
        };
        let mut tasks: Vec<Task> = timings.into_iter().enumerate().map(task).collect();
        sort(&mut tasks, 4);
        assert_eq!(tasks.iter().map(|task| task.setting).collect::<Vec<_>>(), [2, 0, 1, 3]);
        let slots = |jobs| {
            [10.0, 100.0, 200.0, 1000.0]
                .map(|low| Task::divide(0, timing(low, 2.0 * low), (1, 1))[0].slots(jobs))
        };
        assert_eq!((slots(4), slots(1)), ([8, 4, 2, 1], [2, 2, 2, 1]));
    }

    #[test]
    fn the_warnings_of_several_clusters_are_combined() {
        let one = |repeated, missed, p99_ms| Partial {
            repeated,
            missed,
            lateness: Some(Lateness { p99_ms, max_ms: 50.0 }),
            ..Partial::default()
        };
        let mut all = Partial::default();
        [one(1, 0, 2.0), one(2, 3, 20.0), one(0, 4, 1.0)].into_iter().for_each(|other| all.add(other));
        let warnings = all.finish(&timing(150.0, 300.0)).warnings;
        assert_eq!(warnings.len(), 3, "{warnings:?}");
        for (warning, text) in warnings.iter().zip(["7 trials", "3 trials were repeated", "20.0 ms late"]) {
            assert!(warning.contains(text), "{warning}");
        }
        assert_eq!(one(0, 0, 1.0).finish(&timing(150.0, 300.0)).warnings, Vec::<String>::new());
    }
}
