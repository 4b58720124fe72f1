//! Measured durations, whatever their source: how many lie in each range.

use std::collections::{BTreeMap, BTreeSet};

use rafture_sim::elections::Distribution;

/// The upper end of a range that has none.
const OPEN: u64 = u64::MAX;
/// Single durations are counted in ranges, each this many times as long as the one before.
const STEP: f64 = 1.02;

/// The count for each range of nanoseconds. Within a range, all durations are taken to be equally likely.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Durations(BTreeMap<(u64, u64), f64>);

/// Further quantiles between two that are far apart, one for each doubling. Without them, nearly all durations between 5 ms and 1 s would
/// be stalls.
fn between((first, short): (f64, f64), (last, long): (f64, f64)) -> impl Iterator<Item = (f64, f64)> {
    let doublings =
        if short > 0.0 && long > 10.0 * short { (long / short).log2().min(40.0) as u32 } else { 0 };
    (1..doublings).map(move |step| {
        let part = f64::from(step) / f64::from(doublings);
        (first + part * (last - first), short * (long / short).powf(part))
    })
}

impl Durations {
    /// From the buckets of a histogram: each bound in seconds, with the count of all durations up to it. `None` if the counts fall.
    pub(super) fn of_buckets(mut buckets: Vec<(f64, f64)>) -> Option<Durations> {
        buckets.sort_by(|one, other| one.0.total_cmp(&other.0));
        let (mut durations, mut before) = (Durations::default(), (0, 0.0));
        for (bound, count) in buckets {
            let bound = if bound.is_finite() { ((bound * 1e9) as u64).max(before.0 + 1) } else { OPEN };
            if count < before.1 || before.0 == OPEN {
                return None;
            }
            durations.0.insert((before.0, bound), count - before.1);
            before = (bound.min(OPEN - 1), count);
        }
        Some(durations)
    }

    /// From the quantiles of `count` durations: each share with its duration in seconds.
    pub(super) fn of_quantiles(quantiles: &[(f64, f64)], count: f64) -> Option<Durations> {
        let mut sorted = quantiles.to_vec();
        sorted.sort_by(|one, other| one.0.total_cmp(&other.0));
        let between: Vec<_> = sorted.windows(2).flat_map(|pair| between(pair[0], pair[1])).collect();
        sorted.extend(between);
        sorted.sort_by(|one, other| one.0.total_cmp(&other.0));
        // Equal quantiles would be buckets with one bound, so each is a nanosecond later than the one before.
        let buckets = sorted
            .iter()
            .zip(0..)
            .map(|(&(share, seconds), later)| (seconds + f64::from(later) * 1e-9, share * count));
        Durations::of_buckets(buckets.chain([(f64::INFINITY, count)]).collect())
    }

    /// From single durations in seconds.
    pub(super) fn of_values(values: impl IntoIterator<Item = f64>) -> Durations {
        let mut durations = Durations::default();
        for seconds in values {
            let step = (seconds * 1e9).max(1e3).log(STEP).floor();
            *durations.0.entry((STEP.powf(step) as u64, STEP.powf(step + 1.0) as u64)).or_default() += 1.0;
        }
        durations
    }

    pub(super) fn add(&mut self, other: &Durations) {
        other.0.iter().for_each(|(range, count)| *self.0.entry(*range).or_default() += count);
    }

    /// Those that have come since an earlier state of the same histogram. `None` if it is no earlier state.
    pub(super) fn since(&self, earlier: &Durations) -> Option<Durations> {
        let mut new = self.clone();
        for (range, count) in &earlier.0 {
            *new.0.get_mut(range).filter(|own| **own >= *count)? -= count;
        }
        Some(new)
    }

    /// The same shares with another count.
    pub(super) fn scaled_to(&self, count: f64) -> Durations {
        let factor = count / self.count().max(f64::MIN_POSITIVE);
        Durations(self.0.iter().map(|(range, own)| (*range, own * factor)).collect())
    }

    /// The durations of a summary, changed so that they have this mean in nanoseconds. If they are too long, fewer of them are above the
    /// median. If they are too short, those beyond the last quantile take the missing time.
    pub(super) fn with_mean(&self, mean_ns: f64) -> Durations {
        let middle = |(low, high): (u64, u64)| {
            (low as f64 + if high == OPEN { 2.0 * low as f64 } else { high as f64 }) / 2.0
        };
        let total =
            |part: &Durations| part.0.iter().map(|(range, count)| middle(*range) * count).sum::<f64>();
        let missing = mean_ns * self.count() - total(self);
        let mut changed = self.clone();
        if missing >= 0.0 {
            if let Some(((low, OPEN), count)) = changed.0.pop_last().filter(|(_, count)| *count > 0.0) {
                changed.0.insert((low, (2.0 * (low as f64 + missing / count)).min(1e15) as u64 + 1), count);
                return changed;
            }
            return self.clone();
        }
        let median = self.distribution(2.0).map_or(0.0, |all| all.exceeded_by(0.5));
        let slow = Durations(changed.0.split_off(&((median * 0.999).ceil().max(1.0) as u64, 0)));
        let fast_ns = total(&changed) / changed.count();
        let kept = (1.0 + missing / (total(&slow) - fast_ns * slow.count())).clamp(0.0, 1.0);
        if !kept.is_finite() {
            return self.clone();
        }
        changed = changed.scaled_to(self.count() - kept * slow.count());
        changed.add(&slow.scaled_to(kept * slow.count()));
        changed
    }

    pub(crate) fn count(&self) -> f64 {
        self.0.values().sum()
    }

    /// The lowest bound in nanoseconds above which lengths are not known, and the count of such durations.
    pub(crate) fn open(&self) -> Option<(f64, f64)> {
        let open = || self.0.iter().filter(|((_, high), count)| *high == OPEN && **count > 0.0);
        Some((open().next()?.0.0 as f64, open().map(|(_, count)| count).sum()))
    }

    /// A range without an upper end is taken to end at `open_factor` times its lower end. `None` without any duration.
    pub(crate) fn distribution(&self, open_factor: f64) -> Option<Distribution> {
        let closed = |(&(low, high), &count): (&(u64, u64), &f64)| {
            let high = if high == OPEN { (low.max(1) as f64 * open_factor) as u64 } else { high };
            (count > 0.0).then_some((low, high, count))
        };
        let ranges: Vec<(u64, u64, f64)> = self.0.iter().filter_map(closed).collect();
        let above = |ns: u64| -> f64 {
            let part = |&(low, high, count): &(u64, u64, f64)| {
                count * ((high - ns.clamp(low, high)) as f64 / (high - low) as f64)
            };
            ranges.iter().map(part).sum()
        };
        let bounds: BTreeSet<u64> = ranges.iter().flat_map(|&(low, high, _)| [low, high]).collect();
        let all = above(0);
        Distribution::new(bounds.into_iter().map(|ns| (ns as f64, above(ns) / all)).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn histogram(counts: [f64; 3]) -> Option<Durations> {
        Durations::of_buckets([0.001, 0.002, f64::INFINITY].into_iter().zip(counts).collect())
    }

    #[test]
    fn the_open_bucket_has_an_assumed_end() {
        let durations = histogram([50.0, 90.0, 100.0]).expect("a histogram");
        assert_eq!((durations.count(), durations.open()), (100.0, Some((2e6, 10.0))));
        let points = |factor| durations.distribution(factor).expect("it has durations").points().to_vec();
        assert_eq!(points(2.0), [(0.0, 1.0), (1e6, 0.5), (2e6, 0.1), (4e6, 0.0)]);
        assert_eq!(points(10.0)[3], (2e7, 0.0));
        assert_eq!(histogram([50.0, 40.0, 100.0]), None);
        assert_eq!(histogram([0.0; 3]).expect("a histogram").distribution(2.0), None);
    }

    #[test]
    fn two_states_of_a_histogram_give_what_is_between_them() {
        let [earlier, later] =
            [[5.0, 6.0, 6.0], [8.0, 9.0, 10.0]].map(|counts| histogram(counts).expect("a histogram"));
        assert_eq!((later.since(&earlier), earlier.since(&later)), (histogram([3.0, 3.0, 4.0]), None));
    }

    /// By its quantiles, the mean of this summary is 0.5 × 1 + 0.4 × 6 + 0.09 × 15 + 0.01 × 30 = 4.55 ms.
    #[test]
    fn the_sum_of_a_summary_corrects_its_quantiles() {
        let summary =
            Durations::of_quantiles(&[(0.5, 0.002), (0.9, 0.01), (0.99, 0.02)], 1000.0).expect("quantiles");
        let with_mean = |ms: f64| summary.with_mean(ms * 1e6).distribution(2.0).expect("durations");
        let (stalling, calm) = (with_mean(14.55), with_mean(2.775));
        assert_eq!([0.01, 0.005].map(|share| (stalling.exceeded_by(share) / 1e6).round()), [20.0, 1030.0]);
        assert_eq!([2e6, 1e7].map(|ns| (1000.0 * calm.share_above(ns)).round()), [250.0, 50.0]);
    }

    #[test]
    fn quantiles_and_single_values_come_back() {
        let summary =
            Durations::of_quantiles(&[(0.99, 0.008), (0.5, 0.002), (0.9, 0.002)], 1000.0).expect("quantiles");
        assert_eq!(summary.open().map(|(_, count)| count.round()), Some(10.0));
        assert!((summary.distribution(2.0).expect("durations").exceeded_by(0.1) - 2e6).abs() < 5.0);
        let wide = Durations::of_quantiles(&[(0.5, 0.004), (0.9, 1.024)], 1000.0).expect("quantiles");
        assert_eq!((wide.distribution(2.0).expect("durations").exceeded_by(0.3) / 1e6).round(), 64.0);
        let values = Durations::of_values((1..=100).map(|ms| f64::from(ms) / 1e3))
            .distribution(2.0)
            .expect("durations");
        assert!((values.exceeded_by(0.5) / 50e6 - 1.0).abs() < 0.02);
    }
}
