//! The clocks of a node: a monotonic clock, which may run too fast or too slow, and a wall clock, which may be wrong.

use rafture_node::raft::Time;
use rafture_node::replica::Clock;

/// Rates are in parts per million.
const MILLION: u128 = 1_000_000;

/// Converts between simulated time and the times that a node reads. Simulated time is nanoseconds since the start.
#[derive(Debug, Clone, Copy)]
pub struct NodeClock {
    /// The simulated time at which the rate was last changed.
    since: u64,
    /// The monotonic clock at that time.
    local: u64,
    /// The speed of the monotonic clock. A correct clock has 1,000,000.
    rate_ppm: u32,
    /// How far the wall clock is ahead of the monotonic clock, in milliseconds.
    wall_ahead_ms: u64,
}

impl NodeClock {
    /// Clocks whose monotonic time is `local` at the start.
    pub fn new(local: u64, rate_ppm: u32, wall_ahead_ms: u64) -> NodeClock {
        NodeClock { since: 0, local, rate_ppm, wall_ahead_ms }
    }

    /// The times that the node reads at a simulated time.
    pub fn read(&self, now: u64) -> Clock {
        let gone = u128::from(now - self.since) * u128::from(self.rate_ppm) / MILLION;
        let local = self.local + gone as u64;
        Clock { now: Time(local), wall_ms: local / 1_000_000 + self.wall_ahead_ms }
    }

    /// The simulated time at which the monotonic clock reaches `local`.
    pub fn when(&self, local: Time) -> u64 {
        let left = u128::from(local.0.saturating_sub(self.local)) * MILLION;
        self.since + left.div_ceil(u128::from(self.rate_ppm)) as u64
    }

    /// Changes the rate of the monotonic clock and the time of the wall clock from `now` on. The monotonic clock never goes
    /// back.
    pub fn change(&mut self, now: u64, rate_ppm: u32, wall_ahead_ms: u64) {
        self.local = self.read(now).now.0;
        (self.since, self.rate_ppm, self.wall_ahead_ms) = (now, rate_ppm, wall_ahead_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deadline_is_reached_at_the_predicted_time_and_not_before() {
        let mut clock = NodeClock::new(500, 900_000, 7);
        for (now, rate) in [(1_000, 1_100_000), (5_000, 500_000), (9_000, 2_000_000)] {
            for ahead in [1, 17, 1_000_000] {
                let deadline = Time(clock.read(now).now.0 + ahead);
                let when = clock.when(deadline);
                assert!(clock.read(when).now >= deadline && clock.read(when - 1).now < deadline);
            }
            let before = clock.read(now).now;
            clock.change(now, rate, 3);
            assert_eq!(clock.read(now).now, before);
        }
    }
}
