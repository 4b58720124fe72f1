//! The sequential tests of a comparison. All may be asked after each run, and the tests of `rafture compare` measure their error rates.
//!
//! The chance that one command reports a difference between two equal builds is at most 1 %. Its three parts are the constants below.

use serde::{Deserialize, Serialize};

/// The part for the question itself: the failure, or the times.
pub(super) const QUESTION_ERROR_RATE: f64 = 0.006;
/// The part for all other violations together.
pub const VIOLATIONS_ERROR_RATE: f64 = 0.002;
/// The part for the shares of all kinds of operations together.
pub(super) const SHARES_ERROR_RATE: f64 = 0.002;
/// Fisher's test is made for a fixed number of runs. Stopping at a failure adds to its error rate, so it gets less than its part.
const CHANCE_MAX: f64 = 0.005;
/// A difference of this many standard errors proves nothing, but it keeps a build from passing.
pub(super) const SUSPECT_ERRORS: f64 = 2.0;
/// Rates of the old and the new build that a [`Duel`] bets on. It needs the fewest runs if one of them is near the truth.
const BETS: [[f64; 2]; 8] =
    [[0.0, 1.0], [0.0, 0.6], [0.0, 0.2], [0.1, 0.9], [0.05, 0.3], [0.2, 0.6], [0.45, 0.75], [0.6, 1.0]];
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
    #[must_use]
    pub fn without_first(self) -> Repeats {
        Repeats { failed: self.failed.saturating_sub(1), runs: self.runs.saturating_sub(1) }
    }

    /// Whether that many passed runs of another build show that the failure is gone.
    ///
    /// This is Fisher's exact test. If both builds are equal, each placing of the failures among all runs is equally likely. The chance
    /// that none of them falls on the other build must be at most `CHANCE_MAX`.
    pub fn is_gone_after(self, passes: u64) -> bool {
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

/// Tests whether pairs of runs show something more often in the new build than in the old one.
#[derive(Debug, Clone, Copy, Default)]
pub struct Duel {
    /// The runs of the old build.
    pub old: Repeats,
    /// The runs of the new build.
    pub new: Repeats,
    /// With zero, it never proves anything.
    error_rate: f64,
}

impl Duel {
    /// One after this many `pairs` in which neither build has shown it.
    pub fn new(error_rate: f64, pairs: u64) -> Duel {
        let none = Repeats { failed: 0, runs: pairs };
        Duel { old: none, new: none, error_rate }
    }

    /// Counts one pair: whether the old and the new build have shown it.
    pub fn count(&mut self, [old, new]: [bool; 2]) {
        self.old.count(old);
        self.new.count(new);
    }

    /// Each bet is the likelihood of its two rates, divided by that of their mean `m` for both builds.
    ///
    /// A pair multiplies it by `(1 - k (old - m)) (1 + k (new - m))`, where `k` is a constant. If both builds have the rate `r`, the mean
    /// of that factor is `1 - k² (r - m)²`, which is at most 1. So the chance that the mean of the bets ever reaches `1 / error_rate` is
    /// at most `error_rate` (Ville's inequality). `r` may change from pair to pair.
    pub fn is_proved(&self) -> bool {
        let power = |ratio: f64, count: u64| if count == 0 { 0.0 } else { count as f64 * ratio.ln() };
        let bets = BETS.map(|[old, new]| {
            let middle = f64::midpoint(old, new);
            let logarithm = |rate: f64, Repeats { failed, runs }: Repeats| {
                power(rate / middle, failed) + power((1.0 - rate) / (1.0 - middle), runs - failed)
            };
            (logarithm(old, self.old) + logarithm(new, self.new)).exp()
        });
        mean(&bets) * self.error_rate >= 1.0
    }

    /// Whether more runs may well prove it.
    pub fn is_suspect(&self) -> bool {
        let (old, new, runs) = (self.old.failed as f64, self.new.failed as f64, self.new.runs as f64);
        new > old && new - old > SUSPECT_ERRORS * ((old + new) * (1.0 - (old + new) / (2.0 * runs))).sqrt()
    }
}

/// Divides an error rate among tests whose number is not known at the start.
#[derive(Debug, Clone, Default)]
pub struct Batches(u32);

impl Batches {
    /// The error rate for each of that many new `tests`. The batches get 1/2, 1/6, 1/12, … of the `whole`, which adds up to 1.
    pub fn part(&mut self, whole: f64, tests: usize) -> f64 {
        if tests == 0 {
            return 0.0;
        }
        self.0 += 1;
        whole / (f64::from(self.0) * f64::from(self.0 + 1) * tests as f64)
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
