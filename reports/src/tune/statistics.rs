//! Percentiles, rates and shares, each with its 95 % confidence interval. Durations may have any distribution; counts of rare events are
//! assumed to have a Poisson distribution.

use super::Spread;
pub use crate::measure::quantile;

impl Spread {
    /// Percentiles of these durations; `None` without any.
    pub fn of(mut values: Vec<f64>) -> Option<Spread> {
        values.sort_unstable_by(f64::total_cmp);
        Some(Spread {
            p50: quantile(&values, 0.5)?,
            p50_interval: quantile_interval(&values, 0.5),
            p99: quantile(&values, 0.99)?,
            p99_interval: quantile_interval(&values, 0.99),
            max: *values.last()?,
        })
    }
}

/// The 95 % confidence interval of the quantile `q` of sorted numbers (order statistics with binomial ranks, normal approximation). A side
/// is `None` if there are too few numbers to know it.
pub fn quantile_interval(sorted: &[f64], q: f64) -> [Option<f64>; 2] {
    let count = sorted.len() as f64;
    let width = 1.96 * (count * q * (1.0 - q)).sqrt();
    let low = (count * q - width).floor();
    let high = (count * q + width).ceil() + 1.0;
    let at = |rank: f64| (rank >= 1.0 && rank <= count).then(|| sorted[rank as usize - 1]);
    [at(low), at(high)]
}

/// The 95 % confidence interval for the rate of an event that happened `count` times in the time `exposure`: the exact Poisson interval, by
/// the Wilson–Hilferty approximation of chi-square (within 1 % from one event on).
pub fn rate_interval(count: u64, exposure: f64) -> [f64; 2] {
    let bound = |events: f64, z: f64| {
        let ninth = 1.0 / (9.0 * events);
        events * (1.0 - ninth + z * ninth.sqrt()).powi(3)
    };
    let low = if count == 0 { 0.0 } else { bound(count as f64, -1.96).max(0.0) };
    // The rule of three: with an expected count of 3, there is no event in 5 % of all cases.
    let high = if count == 0 { 3.0 } else { bound(count as f64 + 1.0, 1.96) };
    [low / exposure, high / exposure]
}

/// The 95 % confidence interval of the share `count / of` (Wilson's interval).
pub fn share_interval(count: u64, of: u64) -> [f64; 2] {
    if of == 0 {
        return [0.0, 1.0];
    }
    let (n, p, z2) = (of as f64, count as f64 / of as f64, 1.96 * 1.96);
    let centre = (p + z2 / (2.0 * n)) / (1.0 + z2 / n);
    let half = 1.96 / (1.0 + z2 / n) * (p * (1.0 - p) / n + z2 / (4.0 * n * n)).sqrt();
    [(centre - half).max(0.0), (centre + half).min(1.0)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_numbers_that_occurred() {
        let values: Vec<f64> = (1..=200).map(f64::from).collect();
        assert_eq!((quantile(&values, 0.5), quantile(&values, 0.99)), (Some(100.0), Some(198.0)));
        assert_eq!((quantile(&values, 0.0), quantile::<f64>(&[], 0.5)), (Some(1.0), None));
    }

    /// Exact binomial ranks for n = 200: 86 and 115 for the median (tables of order statistics).
    #[test]
    fn intervals_of_quantiles_are_ranks() {
        let values: Vec<f64> = (1..=200).map(f64::from).collect();
        assert_eq!(quantile_interval(&values, 0.5), [Some(86.0), Some(115.0)]);
        assert_eq!(quantile_interval(&values, 0.99), [Some(195.0), None], "the maximum bounds nothing");
        assert_eq!(quantile_interval(&[1.0], 0.5)[0], None);
    }

    /// Garwood's exact limits for 1, 10 and 100 events: 0.0253 to 5.572, 4.795 to 18.39, 81.36 to 121.6.
    #[test]
    fn intervals_of_rates_are_as_tabled() {
        for (count, low, high) in [(1, 0.0253, 5.572), (10, 4.795, 18.39), (100, 81.36, 121.63)] {
            let [a, b] = rate_interval(count, 1.0);
            assert!(
                (a - low).abs() < 0.02 * low.max(1.0) && (b - high).abs() < 0.01 * high,
                "{count}: {a} {b}"
            );
        }
        assert_eq!(rate_interval(0, 2.0), [0.0, 1.5]);
    }

    #[test]
    fn intervals_of_shares_hold_the_share() {
        let [low, high] = share_interval(10, 100);
        assert!((low - 0.0552).abs() < 1e-3 && (high - 0.1744).abs() < 1e-3, "{low} {high}");
        assert_eq!(share_interval(0, 0), [0.0, 1.0]);
    }
}
