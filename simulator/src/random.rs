//! Random numbers (splitmix64: Steele, Lea, Flood, OOPSLA 2014). They are not from a library, because a saved case must get the same numbers
//! in every later version.

/// A stream of random numbers. Any seed is as good as any other.
#[derive(Debug, Clone, Default)]
pub(crate) struct Random(u64);

impl Random {
    /// One of the streams of a seed.
    pub(crate) fn new(seed: u64, stream: u64) -> Random {
        Random(Random(seed).next() ^ Random(!stream).next())
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// A number less than `limit`, or 0.
    pub(crate) fn below(&mut self, limit: u64) -> u64 {
        ((u128::from(self.next()) * u128::from(limit)) >> 64) as u64
    }

    pub(crate) fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high.saturating_sub(low) + 1)
    }

    pub(crate) fn percent(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    /// A number from `low` to `high`. Each order of magnitude is as likely as any other.
    pub(crate) fn magnitude(&mut self, low: u64, high: u64) -> u64 {
        let (low, high) = (low.max(1), high.max(1));
        let from = low << self.between(0, u64::from((high / low).max(1).ilog2()));
        self.between(from, (2 * from - 1).min(high))
    }

    /// One of the values, which must not be empty.
    pub(crate) fn pick<'a, T>(&mut self, values: &'a [T]) -> &'a T {
        &values[self.below(values.len() as u64) as usize]
    }

    /// One of the values. Each is as likely as its share of the sum of the weights.
    pub(crate) fn weighted<T, const N: usize>(&mut self, values: [(u64, T); N]) -> T {
        let mut left = self.below(values.iter().map(|(weight, _)| weight).sum());
        for (weight, value) in values {
            let Some(rest) = left.checked_sub(weight) else { return value };
            left = rest;
        }
        unreachable!("the number is less than the sum of the weights")
    }

    pub(crate) fn shuffle<T>(&mut self, values: &mut [T]) {
        for last in 1..values.len() {
            values.swap(last, self.between(0, last as u64) as usize);
        }
    }
}
