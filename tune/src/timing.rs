//! Systems have their timing as durations, and reports as milliseconds. This file converts between them.

use std::time::Duration;

use rafture_reports::tune::Timing;
use rafture_workloads::systems::timing;

/// The timing in the type that systems use.
pub(crate) fn system_timing(timing: &Timing) -> timing::Timing {
    let time = |ms: f64| Duration::from_secs_f64(ms / 1e3);
    let [low, high] = timing.election_timeout_ms;
    timing::Timing { election_timeout: (time(low), time(high)), heartbeat: time(timing.heartbeat_ms) }
}

/// The timing of a system in the type that reports use.
pub(crate) fn reported_timing(timing: &timing::Timing) -> Timing {
    let (low, high) = timing.election_timeout;
    Timing {
        heartbeat_ms: milliseconds(timing.heartbeat),
        election_timeout_ms: [low, high].map(milliseconds),
    }
}

pub(crate) fn milliseconds(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}
