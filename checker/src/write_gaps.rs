//! The times in which no write was acknowledged. Clients record them, and reports compute recovery times from them.

use std::ops::Range;

use serde::{Deserialize, Serialize};

/// Shorter gaps are only counted, so that a fast system needs almost no memory.
const KEPT_NS: u64 = 5_000_000;

/// The gaps between the acknowledged writes of a run. Times are nanoseconds since its start.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct WriteGaps {
    long: Vec<Range<u64>>,
    writes: usize,
    latest_ns: u64,
}

impl WriteGaps {
    /// Records an acknowledgement. Times must not decrease.
    pub fn acknowledge(&mut self, time_ns: u64) {
        if time_ns >= self.latest_ns + KEPT_NS {
            self.long.push(self.latest_ns..time_ns);
        }
        self.writes += 1;
        self.latest_ns = time_ns;
    }

    /// The gaps of at least 5 ms that have ended, in order.
    pub fn long(&self) -> &[Range<u64>] {
        &self.long
    }

    /// The time of the latest acknowledgement.
    pub fn latest_ns(&self) -> Option<u64> {
        (self.writes > 0).then_some(self.latest_ns)
    }

    /// The median of all gaps, or 0 if that is below 5 ms.
    pub fn median_ns(&self) -> u64 {
        let mut lengths: Vec<u64> = self.long.iter().map(|gap| gap.end - gap.start).collect();
        lengths.sort_unstable();
        lengths.into_iter().nth_back(self.writes / 2).unwrap_or(0)
    }
}
