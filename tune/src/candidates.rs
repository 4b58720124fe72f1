//! The timings that a tuning may try: those that the user names, or else a ladder of timeouts.

use std::time::Duration;

use rafture_nemesis::duration::{Range, Span};
use rafture_reports::tune::Timing;
use rafture_workloads::systems::{self, System};

use crate::error::{Error, require};
use crate::limits::{Floor, two_digits};
use crate::timing::{milliseconds, reported_timing};

/// Each timeout of the ladder is this many times the one before.
const STEP: f64 = 1.5;
/// The ladder begins at this timeout, or at this many round trips. Below them, hardly any leader is stable.
const LOWEST_MS: f64 = 12.0;
const LOWEST_ROUND_TRIPS: f64 = 2.5;

/// Timings in ascending order. One of them is the shortest that may be recommended.
pub(super) fn ladder(
    system: &dyn System,
    heartbeat: Option<Span>,
    floor: Floor,
) -> Result<Vec<Timing>, Error> {
    let limits = system.profile().timing_limits.map(|limits| limits.shortest);
    let [lowest, highest] = [limits.map_or(0.0, |limits| milliseconds(limits.0)), floor.highest_ms];
    let first = LOWEST_MS.max(LOWEST_ROUND_TRIPS * floor.round_trip_ms).min(floor.ms());
    let lows = (-25..30).map(|step| two_digits(floor.ms().max(LOWEST_MS) * STEP.powi(step), f64::round));
    let rung = |low_ms: f64| {
        let low = Duration::from_millis(low_ms.clamp(lowest, highest) as u64);
        match floor.vendor.filter(|_| limits.is_none() && heartbeat.is_none()) {
            Some(vendor) => Ok(vendor.scaled(milliseconds(low))),
            None => timing(system, heartbeat, Range { low, high: 2 * low }),
        }
    };
    let lows = lows.filter(|low| *low >= first.max(LOWEST_MS));
    let lows = lows.filter(|low| heartbeat.is_none_or(|heartbeat| *low > milliseconds(heartbeat.0)));
    let mut all: Vec<Timing> = lows.map(rung).collect::<Result<_, _>>()?;
    all.dedup();
    require(!all.is_empty(), "--heartbeat is longer than each timeout (hint: --heartbeat 100ms)")?;
    Ok(all)
}

/// For a described system it is the nearest one that the system has.
pub(super) fn timing(system: &dyn System, heartbeat: Option<Span>, range: Range) -> Result<Timing, Error> {
    let Range { low, high } = range;
    let with_heartbeat = |heartbeat| systems::timing::Timing { election_timeout: (low, high), heartbeat };
    if system.profile().timing_limits.is_some() {
        require(
            heartbeat.is_none(),
            "the heartbeat of this system follows from its timeout (hint: omit --heartbeat)",
        )?;
        let config = system
            .timing_config(&with_heartbeat(low))
            .map_err(|why| Error::Argument(format!("{why} (hint: other --candidates)")))?;
        return Ok(reported_timing(&config.effective));
    }
    let (heartbeat, wider) = (heartbeat.unwrap_or(Span(low / 5)), Range { low, high: 2 * low });
    require(
        low != high,
        &format!(
            "the range `{range}` is empty, so all nodes would time out together again and again (hint: {wider})"
        ),
    )?;
    require(
        low >= Duration::from_millis(1) && high <= Duration::from_secs(600),
        &format!("the range `{range}` is not between 1ms and 10m (hint: 150ms..300ms)"),
    )?;
    let hint = format!("(hint: --heartbeat {})", Span(low / 5));
    require(
        !heartbeat.0.is_zero() && heartbeat.0 < low,
        &format!("a heartbeat of {heartbeat} is not shorter than the election timeout of {range} {hint}"),
    )?;
    Ok(reported_timing(&with_heartbeat(heartbeat.0)))
}
