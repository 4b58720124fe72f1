//! The two sequential tests of a comparison. Both may be asked after each run, and the tests below measure their error rates.

use serde::{Deserialize, Serialize};

/// The highest chance that one command reports a difference between two equal builds.
pub(crate) const ERROR_RATE: f64 = 0.01;
/// Fisher's test is made for a fixed number of runs. Stopping at a failure adds to its error rate, so it gets only half of it.
const CHANCE_MAX: f64 = ERROR_RATE / 2.0;
/// No comparison makes more runs than this, so no more are searched for.
const RUNS_MAX: u64 = 100_000;
/// The precision of the prior in [`interval`]. This one is best for differences of about the size of the noise between two runs.
const PRECISION: f64 = 0.5;

/// How often a build has shown one failure.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repeats {
    pub failed: u64,
    pub runs: u64,
}

impl Repeats {
    /// With this many failures, as many passed runs of another build always decide.
    pub const ENOUGH_FAILURES: u64 = 8;

    /// Counts one run.
    pub fn count(&mut self, has_failed: bool) {
        *self = self.plus(Repeats { failed: has_failed.into(), runs: 1 });
    }

    /// The runs of both.
    #[must_use]
    pub fn plus(self, other: Repeats) -> Repeats {
        Repeats { failed: self.failed + other.failed, runs: self.runs + other.runs }
    }

    /// A run that was chosen because it failed says nothing about the rate.
    pub(crate) fn without_first(self) -> Repeats {
        Repeats { failed: self.failed.saturating_sub(1), runs: self.runs.saturating_sub(1) }
    }

    /// Whether that many passed runs of another build show that the failure is gone.
    ///
    /// This is Fisher's exact test. If both builds are equal, each placing of the failures among all runs is equally likely. The chance
    /// that none of them falls on the other build must be at most [`CHANCE_MAX`].
    pub(crate) fn is_gone_after(self, passes: u64) -> bool {
        let (runs, passes) = (self.runs as f64, passes as f64);
        let chances = (0..self.failed.min(RUNS_MAX))
            .map(|placed| (runs - placed as f64) / (runs + passes - placed as f64));
        chances.product::<f64>() <= CHANCE_MAX
    }

    /// The least number of such runs. `None` if no number is enough.
    pub fn passes_needed(self) -> Option<u64> {
        (1..RUNS_MAX).find(|&passes| self.is_gone_after(passes))
    }
}

pub(super) fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

/// An interval for the mean of `values`. The chance that it ever misses the true mean, while the values grow, is at most `error_rate`.
/// `None` if the values are too few.
///
/// It is the confidence sequence of the sequential t-test with a normal prior on the effect size. The test rejects a mean at the
/// distance `d` if its Bayes factor `sqrt(c / (n + c)) * (1 - n / (n + c) * d² / (d² + variance)) ^ (-n / 2)` reaches `1 / error_rate`.
pub(super) fn interval(values: &[f64], error_rate: f64) -> Option<[f64; 2]> {
    let (count, centre) = (values.len() as f64, mean(values));
    let variance = values.iter().map(|value| (value - centre).powi(2)).sum::<f64>() / count;
    let bound = (error_rate.powi(2) * PRECISION / (count + PRECISION)).powf(count.recip());
    let share = (1.0 - bound) * (count + PRECISION) / count;
    let radius = (variance * share / (1.0 - share)).sqrt();
    (share < 1.0).then_some([centre - radius, centre + radius])
}
