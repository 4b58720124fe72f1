//! The time axis of a run: nanoseconds since its start, by the machine's monotonic clock. Nodes use the same clock in their traces, so
//! reports can show faults and events of nodes together.

use std::time::Duration;

use nix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

/// The clock of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunClock {
    start_ns: u64,
}

impl RunClock {
    /// The clock of a run that starts now.
    pub fn start() -> RunClock {
        RunClock { start_ns: monotonic_ns() }
    }

    /// The clock of a run that has started at this time of the machine's monotonic clock.
    pub fn started_at(start_ns: u64) -> RunClock {
        RunClock { start_ns }
    }

    /// Nanoseconds since the start of the run.
    pub fn now(&self) -> u64 {
        monotonic_ns().saturating_sub(self.start_ns)
    }

    /// The start of the run, by the machine's monotonic clock.
    pub fn start_ns(&self) -> u64 {
        self.start_ns
    }
}

/// The machine's monotonic clock, in nanoseconds.
pub fn monotonic_ns() -> u64 {
    let now = clock_gettime(ClockId::CLOCK_MONOTONIC).expect("every Linux has a monotonic clock");
    Duration::from(now).as_nanos() as u64
}
