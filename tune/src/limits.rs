//! Which settings may be recommended. The simulation knows only what was measured or assumed, so it alone would advise too short timeouts.

use rafture_measured::Measurements;
use rafture_reports::tune::{Target, Timing, duration};

use crate::timing::{milliseconds, system_timing};
use crate::variations::Variation;
use crate::vendor::Vendor;
use crate::work::Work;

/// The tuning guide of etcd asks for a timeout of at least so many round trips. The other vendors name no rule, so they get the same.
const ROUND_TRIPS_MIN: f64 = 10.0;
/// A longer time than that of the files is assumed to have a sync that is this many times as long as their longest.
const UNSEEN_FACTOR: f64 = 2.0;
/// The shortest retransmission timeout of TCP in Linux.
const RETRANSMISSION_MS: f64 = 200.0;
/// Up to this share of an election timeout passes before a heartbeat is even sent.
const HEARTBEAT_SHARE: f64 = 1.0 / 3.0;
/// No default range begins higher for a known system, because etcd accepts no longer timeout.
const TIMEOUT_MS_MAX: f64 = 50_000.0;
/// The same for other systems.
const OTHER_TIMEOUT_MS_MAX: f64 = 300_000.0;

/// What keeps the shortest election timeout up, unless the user asks for less.
#[derive(Clone, Copy)]
pub(crate) struct Floor {
    pub(crate) vendor: Option<&'static Vendor>,
    pub(crate) round_trip_ms: f64,
    /// The sync that the files may have missed.
    pub(crate) unseen_ms: f64,
    /// Files that show no packet loss do not rule it out. It is too rare for a simulation, so it is a limit.
    assumes_loss: bool,
    /// The highest value that the system accepts.
    pub(crate) highest_ms: f64,
}

impl Floor {
    pub(crate) fn new(
        vendor: Option<&'static Vendor>,
        round_trip_ms: f64,
        measurements: Option<&Measurements>,
        target: Target,
        highest_ms: Option<f64>,
    ) -> Floor {
        let unseen_ms = match (measurements, target) {
            (Some(all), Target::FalseElectionsPerHour(per_hour)) => {
                UNSEEN_FACTOR * all.longest_unproven_ms(per_hour)
            }
            _ => 0.0,
        };
        let assumes_loss = measurements.is_some_and(|all| all.loss.is_none_or(|loss| loss == 0.0));
        let highest_ms = highest_ms.unwrap_or(vendor.map_or(OTHER_TIMEOUT_MS_MAX, |_| TIMEOUT_MS_MAX));
        Floor { vendor, round_trip_ms, unseen_ms, assumes_loss, highest_ms }
    }

    fn guidance_ms(self) -> f64 {
        self.vendor.map_or(0.0, |vendor| vendor.shortest_ms)
    }

    /// The timeout that outlasts the retransmission of a heartbeat. It is 0 if the files have measured losses.
    pub(crate) fn loss_ms(self) -> f64 {
        let late_ms = RETRANSMISSION_MS + 2.0 * self.round_trip_ms;
        if self.assumes_loss { late_ms / (1.0 - HEARTBEAT_SHARE) } else { 0.0 }
    }

    /// The highest of its limits, with the reason.
    fn highest(self) -> (f64, String) {
        let limits = [
            (
                ROUND_TRIPS_MIN * self.round_trip_ms,
                "ten round trips, as the tuning guide of etcd asks".into(),
            ),
            (self.loss_ms(), "the time to retransmit a lost heartbeat".into()),
            (self.unseen_ms, "twice the longest sync, because the files can miss rare stalls".into()),
            (self.guidance_ms(), format!("the guidance of {}", self.vendor.map_or("", |vendor| vendor.name))),
        ];
        limits.into_iter().max_by(|one, other| one.0.total_cmp(&other.0)).expect("there are limits")
    }

    pub(crate) fn ms(self) -> f64 {
        two_digits(self.highest().0.max(1.0), f64::ceil).min(self.highest_ms)
    }

    /// Whether a timing is too short.
    pub(crate) fn is_above(self, timing: &Timing) -> bool {
        // Systems round to whole microseconds.
        self.ms() > timing.election_timeout_ms[0] + 1e-3
    }

    fn varied(self, variation: Option<Variation>) -> Floor {
        match variation {
            Some(Variation::Syncs) => Floor { unseen_ms: 2.0 * self.unseen_ms, ..self },
            Some(Variation::RoundTrips) => Floor { round_trip_ms: 2.0 * self.round_trip_ms, ..self },
            _ => self,
        }
    }

    /// The rest of a sentence that begins with `below`.
    pub(crate) fn reason(self) -> String {
        format!("{} ({})", duration(self.ms()), self.highest().1)
    }
}

/// Two digits are easier to remember.
pub(crate) fn two_digits(exact: f64, round: fn(f64) -> f64) -> f64 {
    let unit = 10_f64.powf(exact.log10().floor() - 1.0);
    // The division can miss a whole number by its last bit.
    round(f64::from((exact / unit) as f32)) * unit
}

impl Work<'_> {
    /// Whether a timing may be recommended. Who names it, or gives a target for outages, asks for less than the floor.
    pub(crate) fn is_allowed(&self, timing: &Timing, variation: Option<Variation>) -> bool {
        let plan = &self.plan;
        let is_asked_for =
            matches!(plan.target, Target::OutageMs(_)) || plan.is_named && plan.candidates.contains(timing);
        self.obstacle(timing, variation).is_none()
            && (is_asked_for || !plan.floor.varied(variation).is_above(timing))
    }

    /// Why the system cannot work with a timing on this network, whatever the simulation says.
    pub(crate) fn obstacle(&self, timing: &Timing, variation: Option<Variation>) -> Option<&'static str> {
        let factor = if variation == Some(Variation::RoundTrips) { 2 } else { 1 };
        if let Some(wanted) = self.openraft_timing(timing) {
            let possible = crate::lines::advised("openraft", &system_timing(&wanted), factor * self.reply())
                .ok()?
                .effective;
            return (milliseconds(possible.heartbeat) > wanted.heartbeat_ms + 1.0)
                .then_some("appends can time out, because a heartbeat is less than twice their time");
        }
        let lease_ms = self.plan.system.profile().timing_limits?.lease_share? * timing.election_timeout_ms[0];
        (lease_ms <= timing.heartbeat_ms + f64::from(factor) * self.plan.network.round_trip_ms_max())
            .then_some("the lease is shorter than a heartbeat and a round trip, so each leader steps down")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_floor_outlasts_a_retransmission_unless_losses_were_measured() {
        let floor = |loss| {
            let mut files = Measurements::default();
            files.loss = loss;
            Floor::new(None, 30.0, Some(&files), Target::FalseElectionsPerHour(1.0), None)
        };
        assert_eq!([None, Some(0.0), Some(0.01)].map(|loss| floor(loss).ms().round()), [390.0, 390.0, 300.0]);
        assert!(floor(None).reason().ends_with("(the time to retransmit a lost heartbeat)"));
    }
}
