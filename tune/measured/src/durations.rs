//! Measured durations, whatever their source: how many lie in each range.

use std::collections::BTreeMap;

use rafture_simulated_node::elections::Distribution;

/// The upper end of a range that has none.
const OPEN: u64 = u64::MAX;
/// Single durations are counted in ranges, each this many times as long as the one before.
const STEP: f64 = 1.02;
/// Shares that differ by less are equal.
const ROUNDING: f64 = 1e-12;

/// The count for each range of nanoseconds. Within a range, all durations are taken to be equally likely.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Durations(BTreeMap<(u64, u64), f64>);

/// The durations of one series, as its file has them.
#[derive(Debug, Clone, Default)]
pub(super) struct Timer {
    pub(super) durations: Durations,
    /// It has only quantiles, which cannot be subtracted. In metrics they are those of a recent window.
    pub(super) is_summary: bool,
    /// The sum of all its durations in seconds, also of those before that window.
    pub(super) sum: Option<f64>,
}

impl Timer {
    /// The durations for the simulation. Those of a summary are an estimate: its window can have far more stalls than the whole time, or none.
    pub(super) fn modelled(&self) -> Durations {
        let count = self.durations.count();
        if !self.is_summary {
            return self.durations.clone();
        }
        let mut known = self.durations.spread();
        let unknown = known.0.remove(&(0, OPEN));
        let Some(mean) = self.sum.filter(|sum| *sum > 0.0 && count > 0.0).map(|sum| sum / count) else {
            return known;
        };
        if unknown.is_some() && known.count() == 0.0 {
            // An idle node has only its mean. These are the quantiles of an exponential distribution.
            let quantiles = [0.5_f64, 0.9, 0.99].map(|share| (share, -mean * (1.0 - share).ln()));
            return Durations::of_quantiles(&quantiles, count).unwrap_or_default();
        }
        known.scaled_to(count).with_mean(1e9 * mean)
    }

    /// What has come since an earlier state. `None` if it is no earlier state.
    pub(super) fn since(&self, earlier: &Timer) -> Option<Timer> {
        let count = self.durations.count() - earlier.durations.count();
        let sum = self.sum.zip(earlier.sum).map(|(later, earlier)| later - earlier);
        let durations = if self.is_summary {
            self.durations.scaled_to(count.round())
        } else {
            self.durations.since(&earlier.durations)?
        };
        (count > -0.5 && sum.is_none_or(|sum| sum >= 0.0)).then_some(Timer {
            durations,
            is_summary: self.is_summary,
            sum,
        })
    }

    pub(super) fn add(&mut self, other: &Timer) {
        self.durations.add(&other.durations);
        self.sum = self.sum.zip(other.sum).map(|(own, other)| own + other);
    }
}

/// For each duration, the highest share that any of these distributions has above it.
pub(super) fn slowest(all: impl Iterator<Item = Distribution>) -> Option<Distribution> {
    let mut points: Vec<(f64, f64)> = all.flat_map(|one| one.points().to_vec()).collect();
    points.sort_by(|one, other| other.0.total_cmp(&one.0).then(other.1.total_cmp(&one.1)));
    points.dedup_by(|(ns, share), (kept_ns, kept)| {
        ns == kept_ns || share < kept || *share == 0.0 || *kept == 1.0
    });
    points.reverse();
    Distribution::new(points)
}

/// The same distribution, with the part of each duration beyond `from_ns` this many times as long.
pub fn stretched(all: &Distribution, from_ns: f64, factor: f64) -> Option<Distribution> {
    let longer = |&(ns, share): &(f64, f64)| (ns + (factor - 1.0) * (ns - from_ns).max(0.0), share);
    Distribution::new(all.points().iter().map(longer).collect())
}

impl Durations {
    /// From the buckets of a histogram: each bound in seconds, with the count of all durations up to it. `None` if the counts fall.
    pub(super) fn of_buckets(mut buckets: Vec<(f64, f64)>) -> Option<Durations> {
        buckets.sort_by(|one, other| one.0.total_cmp(&other.0));
        let (mut durations, mut before) = (Durations::default(), (0, 0.0));
        for (bound, count) in buckets {
            let bound = if bound.is_finite() { ((bound * 1e9) as u64).max(before.0 + 1) } else { OPEN };
            if !(before.1..1e18).contains(&count) {
                return None;
            }
            durations.0.extend((count > before.1).then_some(((before.0, bound), count - before.1)));
            before = (bound.min(OPEN - 1), count);
        }
        Some(durations)
    }

    /// From the quantiles of `count` durations: each share with its duration in seconds.
    pub(super) fn of_quantiles(quantiles: &[(f64, f64)], count: f64) -> Option<Durations> {
        let mut sorted = quantiles.to_vec();
        sorted.sort_by(|one, other| one.0.total_cmp(&other.0));
        if sorted.iter().any(|(_, seconds)| !(0.0..1e9).contains(seconds)) {
            return None;
        }
        let mut buckets = Vec::new();
        for (share, seconds) in sorted {
            // A tiny bucket at each quantile keeps its exact value. `of_buckets` puts equal bounds a nanosecond apart.
            let before = buckets.last().map_or(0.0, |(_, count)| *count);
            buckets.extend([
                (seconds, f64::max(before, (share - 10.0 * ROUNDING) * count)),
                (seconds, share * count),
            ]);
        }
        buckets.push((f64::INFINITY, count));
        Durations::of_buckets(buckets)
    }

    /// Divides each wide range into its doublings. Otherwise nearly all durations between quantiles of 5 ms and 1 s would be stalls.
    fn spread(&self) -> Durations {
        let mut all = Durations::default();
        for (&(low, high), count) in &self.0 {
            let ratio = high as f64 / low as f64;
            let parts = if low > 0 && high != OPEN && ratio > 10.0 { ratio.log2().round() as u32 } else { 1 };
            let bound = |part: u32| {
                if part == parts {
                    high
                } else {
                    (low as f64 * ratio.powf(f64::from(part) / f64::from(parts))) as u64
                }
            };
            (0..parts).for_each(|part| {
                *all.0.entry((bound(part), bound(part + 1))).or_default() += count / f64::from(parts);
            });
        }
        all
    }

    /// From single durations in seconds.
    pub(super) fn of_values(values: impl IntoIterator<Item = f64>) -> Durations {
        let mut steps = BTreeMap::<i32, f64>::new();
        for seconds in values {
            *steps.entry((seconds * 1e9).max(1e3).log(STEP) as i32).or_default() += 1.0;
        }
        let bound = |step: i32| STEP.powf(step.into()) as u64;
        Durations(steps.into_iter().map(|(step, count)| ((bound(step), bound(step + 1)), count)).collect())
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
        new.0.retain(|_, count| *count > 0.0);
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

    /// The number of durations. It need not be whole, because rates are scaled.
    pub fn count(&self) -> f64 {
        self.0.values().fold(0.0, |sum, count| sum + count)
    }

    /// All durations together took at least this long.
    pub(super) fn least_seconds(&self) -> f64 {
        self.0.iter().map(|((low, _), count)| *low as f64 / 1e9 * count).sum()
    }

    /// The duration that this share exceed is known to lie between these two. The second one may be infinite.
    pub(super) fn bounds_ms(&self, share: f64) -> [f64; 2] {
        [0, 1].map(|side| {
            let mut ends: Vec<_> =
                self.0.iter().map(|(&(low, high), count)| ([low, high][side], *count)).collect();
            ends.sort_by_key(|(ns, _)| *ns);
            let mut left = (share + ROUNDING) * self.count();
            let found = ends.into_iter().rfind(|(_, count)| {
                left -= count;
                left < 0.0
            });
            found.map_or(0.0, |(ns, _)| if ns == OPEN { f64::INFINITY } else { ns as f64 / 1e6 })
        })
    }

    /// The lowest bound in nanoseconds above which lengths are not known, and the count of such durations.
    pub fn open(&self) -> Option<(f64, f64)> {
        let open = || self.0.iter().filter(|((_, high), count)| *high == OPEN && **count > 0.0);
        Some((open().next()?.0.0 as f64, open().map(|(_, count)| count).sum()))
    }

    /// A range without an upper end is taken to end at `open_factor` times its lower end. `None` without any duration.
    pub(crate) fn distribution(&self, open_factor: f64) -> Option<Distribution> {
        let closed = |(&(low, high), &count): (&(u64, u64), &f64)| {
            let high = if high == OPEN { (low.max(1) as f64 * open_factor) as u64 } else { high };
            (count > 0.0).then_some((low, high, count))
        };
        // From the longest duration downwards: how the density and the number of ranges change at each bound.
        let mut changes = BTreeMap::<u64, (f64, i64)>::new();
        for (low, high, count) in self.0.iter().filter_map(closed) {
            for (ns, sign) in [(high, 1), (low, -1)] {
                let change = changes.entry(ns).or_default();
                *change = (change.0 + sign as f64 * count / (high - low) as f64, change.1 + sign);
            }
        }
        let (mut points, mut above, mut density, mut ranges, mut before) = (Vec::new(), 0.0, 0.0, 0, OPEN);
        for (ns, change) in changes.into_iter().rev() {
            above += density * (before - ns) as f64;
            points.push((ns as f64, above));
            (ranges, before) = (ranges + change.1, ns);
            // A rounding error must not fill a gap.
            density = if ranges == 0 { 0.0 } else { f64::max(density + change.0, 0.0) };
        }
        Distribution::new(points.into_iter().rev().map(|(ns, count)| (ns, count / above)).collect())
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
        assert_eq!(
            (wide.spread().distribution(2.0).expect("durations").exceeded_by(0.3) / 1e6).round(),
            64.0
        );
        let values = Durations::of_values((1..=100).map(|ms| f64::from(ms) / 1e3))
            .distribution(2.0)
            .expect("durations");
        assert!((values.exceeded_by(0.5) / 50e6 - 1.0).abs() < 0.02);
    }
}
