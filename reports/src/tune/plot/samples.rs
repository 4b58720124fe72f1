//! The sorted times of all trials of one setting, source and failure, and their distribution as a line.

use std::collections::BTreeMap;

use crate::tune::statistics::share_interval;
use crate::tune::{FailureKind, Source, Trial};

/// Samples by setting, source and failure.
pub(super) type Samples = BTreeMap<(usize, Source, FailureKind), Sample>;

/// When an event happened in the trials of one setting, source and failure.
#[derive(Debug, Clone, Default)]
pub(super) struct Sample {
    trials: u64,
    /// Milliseconds in ascending order, without the trials in which it did not happen.
    pub(super) times: Vec<f64>,
}

/// Sorts the trials into samples. `time` is the time of the event.
pub(super) fn of(trials: &[Trial], time: fn(&Trial) -> Option<f64>) -> Samples {
    let mut samples = Samples::new();
    for trial in trials {
        let sample = samples.entry((trial.setting, trial.source, trial.failure)).or_default();
        sample.trials += 1;
        sample.times.extend(time(trial).filter(|ms| ms.is_finite()));
    }
    samples.values_mut().for_each(|sample| sample.times.sort_unstable_by(f64::total_cmp));
    samples
}

impl Sample {
    /// The cumulative distribution in about `points` points, and the 95 % confidence interval of the share at each point. It stays below
    /// 100 % if the event did not happen in all trials.
    pub(super) fn curve(&self, points: usize) -> (Vec<(f64, f64)>, Vec<[f64; 2]>) {
        let share = |count: u64| count as f64 / self.trials.max(1) as f64;
        let corners = corners(&self.times, points).into_iter();
        corners.map(|(ms, count)| ((ms, share(count)), share_interval(count, self.trials))).unzip()
    }
}

/// Times, and how many events had happened by then. Few trials give a step each; of many, `points` are selected, including the first and last.
fn corners(times: &[f64], points: usize) -> Vec<(f64, u64)> {
    if 2 * times.len() <= points {
        let steps = times.iter().zip(0u64..).flat_map(|(&ms, before)| [(ms, before), (ms, before + 1)]);
        return steps.collect();
    }
    let last = times.len() - 1;
    (0..points)
        .map(|point| {
            let rank = point * last / (points - 1);
            (times[rank], rank as u64 + 1)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(count: u64, never: u64) -> Sample {
        let trial = |number: u64| Trial {
            setting: 0,
            source: Source::Real,
            failure: FailureKind::Kill,
            number,
            detected_ms: None,
            heartbeat_ms: (number >= never).then_some((count - number) as f64),
            write_ms: None,
            elections: 1,
            split_votes: 0,
        };
        let trials: Vec<Trial> = (0..count).map(trial).collect();
        of(&trials, |trial| trial.heartbeat_ms)[&(0, Source::Real, FailureKind::Kill)].clone()
    }

    #[test]
    fn few_trials_are_steps_and_unfinished_ones_are_missing_at_the_top() {
        let (line, band) = sample(4, 2).curve(300);
        assert_eq!(line, [(1.0, 0.0), (1.0, 0.25), (2.0, 0.25), (2.0, 0.5)]);
        let holds = |((_, share), [low, high]): (&(f64, f64), &[f64; 2])| low <= share && share <= high;
        assert!(line.iter().zip(&band).all(holds));
        assert_eq!(sample(4, 4).curve(300).0, []);
    }

    #[test]
    fn many_trials_are_a_bounded_line_from_the_first_to_the_last() {
        let line = sample(10_000, 0).curve(300).0;
        assert_eq!((line.len(), line[0], line[299]), (300, (1.0, 0.0001), (10_000.0, 1.0)));
        assert!(line.is_sorted_by(|a, b| a.0 <= b.0 && a.1 <= b.1));
    }
}
