//! Durations as they were measured, for simulations that draw from them.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

/// A distribution of durations. Between two of its points, all durations are equally likely.
#[derive(Debug, Clone, PartialEq)]
pub struct Distribution {
    points: Vec<(f64, f64)>,
}

impl Distribution {
    /// Each point is a duration in nanoseconds, and the share of all durations that are longer. The durations must rise, and the shares must
    /// fall from 1 to 0. Otherwise it is `None`.
    pub fn new(points: Vec<(f64, f64)>) -> Option<Distribution> {
        let is_sorted = points.is_sorted_by(|one, next| one.0 < next.0 && one.1 >= next.1);
        (is_sorted && points.first()?.1 == 1.0 && points.last()?.1 == 0.0).then_some(Distribution { points })
    }

    /// As for [`Distribution::new`].
    pub fn points(&self) -> &[(f64, f64)] {
        &self.points
    }

    /// The share of all durations that are longer than this one.
    pub fn share_above(&self, ns: f64) -> f64 {
        let next = self.points.partition_point(|point| point.0 <= ns);
        match (next.checked_sub(1).map(|before| self.points[before]), self.points.get(next)) {
            (None, _) => 1.0,
            (Some(_), None) => 0.0,
            (Some(before), Some(next)) => {
                before.1 + (next.1 - before.1) * (ns - before.0) / (next.0 - before.0)
            }
        }
    }

    /// The duration that this share of all durations exceed: 0.5 gives the median, and 0 the longest one.
    pub fn exceeded_by(&self, share: f64) -> f64 {
        let next = self.points.partition_point(|point| point.1 > share.max(0.0));
        let (Some(before), next) = (next.checked_sub(1).map(|before| self.points[before]), self.points[next])
        else {
            return self.points[0].0;
        };
        before.0 + (next.0 - before.0) * (before.1 - share) / (before.1 - next.1)
    }

    /// A random duration among those that are longer than `ns`.
    pub(super) fn draw_above(&self, ns: f64, random: &mut ChaCha8Rng) -> f64 {
        self.exceeded_by(random.random::<f64>() * self.share_above(ns))
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    /// Nine of ten durations are between 10 and 20, and the others between 100 and 200.
    #[test]
    fn draws_follow_the_shares_and_leave_gaps_out() {
        let points = vec![(10.0, 1.0), (20.0, 0.1), (100.0, 0.1), (200.0, 0.0)];
        let durations = Distribution::new(points).expect("a distribution");
        assert_eq!(
            [0.0, 15.0, 50.0, 150.0, 300.0].map(|ns| durations.share_above(ns)),
            [1.0, 0.55, 0.1, 0.05, 0.0]
        );
        assert_eq!([1.0, 0.05, 0.0].map(|share| durations.exceeded_by(share)), [10.0, 150.0, 200.0]);
        let mut random = ChaCha8Rng::seed_from_u64(1);
        let drawn: Vec<f64> = (0..10_000).map(|_| durations.draw_above(0.0, &mut random)).collect();
        assert!(drawn.iter().all(|ns| (10.0..=20.0).contains(ns) || (100.0..=200.0).contains(ns)));
        assert!((900..1100).contains(&drawn.iter().filter(|&&ns| ns > 50.0).count()));
        assert!((0..100).all(|_| durations.draw_above(150.0, &mut random) >= 150.0));
        assert_eq!(Distribution::new(vec![(10.0, 1.0), (5.0, 0.0)]), None);
    }
}
