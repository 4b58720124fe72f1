//! Which settings may be recommended. The simulation knows only what was measured or assumed, so it alone would advise too short timeouts.

use rafture_measured::Measurements;
use rafture_reports::tune::recommend::{self, Choice};
use rafture_reports::tune::{Elections, Setting, Target, Timing, duration};

use crate::Plan;
use crate::simulated::Figure;
use crate::timing::{milliseconds, system_timing};
use crate::vendor::Vendor;
use crate::work::Work;

/// A longer time than that of the files is assumed to have a sync that is this many times as long as their longest.
const UNSEEN_FACTOR: f64 = 2.0;
/// The shortest retransmission timeout of TCP in Linux.
const RETRANSMISSION_MS: f64 = 200.0;
/// Up to this share of an election timeout passes before a heartbeat is even sent.
const HEARTBEAT_SHARE: f64 = 1.0 / 3.0;
/// A library must have a stable leader in this share of its trials.
const STABLE_SHARE: f64 = 0.9;
/// No default range begins higher, because etcd accepts no longer timeout.
pub(crate) const TIMEOUT_MS_MAX: f64 = 50_000.0;

/// What keeps the shortest election timeout up, unless the user asks for less.
#[derive(Clone, Copy)]
pub(crate) struct Floor {
    pub(crate) vendor: Option<&'static Vendor>,
    round_trip_ms: f64,
    /// The sync that the files may have missed.
    pub(crate) unseen_ms: f64,
    /// Files that show no packet loss do not rule it out. It is too rare for a simulation, so it is a limit.
    assumes_loss: bool,
    /// The highest value that the system accepts.
    highest_ms: f64,
}

impl Floor {
    pub(crate) fn new(
        vendor: Option<&'static Vendor>,
        round_trip_ms: f64,
        measurements: Option<&Measurements>,
        target: Target,
        highest_ms: f64,
    ) -> Floor {
        let unseen_ms = match (measurements, target) {
            (Some(all), Target::FalseElectionsPerHour(per_hour)) => {
                UNSEEN_FACTOR * all.longest_unproven_ms(per_hour)
            }
            _ => 0.0,
        };
        let assumes_loss = measurements.is_some_and(|all| all.loss.is_none_or(|loss| loss == 0.0));
        Floor { vendor, round_trip_ms, unseen_ms, assumes_loss, highest_ms: highest_ms.min(TIMEOUT_MS_MAX) }
    }

    pub(crate) fn guidance_ms(self) -> f64 {
        self.vendor.map_or(0.0, |vendor| vendor.floor_ms(self.round_trip_ms))
    }

    /// The timeout that outlasts the retransmission of a heartbeat. It is 0 if the files have measured losses.
    pub(crate) fn loss_ms(self) -> f64 {
        let late_ms = RETRANSMISSION_MS + 2.0 * self.round_trip_ms;
        if self.assumes_loss { late_ms / (1.0 - HEARTBEAT_SHARE) } else { 0.0 }
    }

    fn network_ms(self) -> f64 {
        self.guidance_ms().max(self.loss_ms())
    }

    pub(crate) fn ms(self) -> f64 {
        self.network_ms().max(self.unseen_ms).min(self.highest_ms)
    }

    /// The figure that sets it. `None` if that is the vendor's shortest timeout.
    pub(crate) fn figure(self) -> Option<Figure> {
        if self.unseen_ms > self.network_ms() {
            return Some(Figure::Syncs);
        }
        (self.network_ms() > self.vendor.map_or(0.0, |vendor| vendor.shortest_ms))
            .then_some(Figure::RoundTrips)
    }

    pub(crate) fn doubled(self, figure: Figure) -> Floor {
        match figure {
            Figure::Stalls => self,
            Figure::Syncs => Floor { unseen_ms: 2.0 * self.unseen_ms, ..self },
            Figure::RoundTrips => Floor { round_trip_ms: 2.0 * self.round_trip_ms, ..self },
        }
    }

    /// The rest of a sentence that begins with `below`.
    pub(crate) fn reason(self) -> String {
        let why = match self.figure() {
            Some(Figure::Syncs) => "twice the longest sync, because the files can miss rare stalls".into(),
            Some(_) if self.loss_ms() > self.guidance_ms() => {
                "the time to retransmit a lost heartbeat".into()
            }
            Some(_) => "ten round trips, as the tuning guide of etcd asks".into(),
            None => format!("the guidance of {}", self.vendor.map_or("", |vendor| vendor.name)),
        };
        format!("{} ({why})", duration(self.ms()))
    }
}

impl Plan {
    pub(crate) fn meets_target(&self, setting: &Setting) -> bool {
        matches!(recommend::recommend(std::slice::from_ref(setting), self.target), Choice::Best(..))
    }

    pub(crate) fn is_above_floor(&self, timing: &Timing) -> bool {
        // Systems round to whole microseconds.
        timing.election_timeout_ms[0] + 1e-3 >= self.floor.ms()
    }
}

impl Work<'_> {
    /// Why the system cannot work with a timing on this network, whatever the simulation says.
    pub(crate) fn obstacle(&self, timing: &Timing) -> Option<&'static str> {
        self.obstacle_with(timing, 1)
    }

    /// The same on a network that is `factor` times as slow.
    pub(crate) fn obstacle_with(&self, timing: &Timing, factor: u32) -> Option<&'static str> {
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

    /// The best of the settings that may be recommended.
    pub(crate) fn choose(&self, settings: &[Setting]) -> Choice {
        let (plan, named) = (&self.plan, self.plan.named);
        let works = |index: &usize| self.obstacle(&settings[*index].timing).is_none();
        let among = |is_allowed: &dyn Fn(&usize) -> bool| {
            let indexes: Vec<usize> = (0..settings.len()).filter(works).filter(is_allowed).collect();
            let allowed: Vec<Setting> = indexes.iter().map(|index| settings[*index].clone()).collect();
            match recommend::recommend(&allowed, plan.target) {
                Choice::Best(place, reason) => Choice::Best(indexes[place], reason),
                unmet => unmet,
            }
        };
        // A library can have limits that only its trials show: those without a leader that writes are missing.
        let is_stable = |setting: &Setting| {
            let has_most =
                |found: &Elections| found.trials as f64 >= STABLE_SHARE * plan.simulated_trials as f64;
            self.library.is_none() || setting.simulated.values().all(has_most)
        };
        let is_safe = |index: &usize| {
            *index < named || plan.is_above_floor(&settings[*index].timing) && is_stable(&settings[*index])
        };
        // The p99 of a few trials has much noise. That must not move an operator to a longer timeout than the vendor's and the target need.
        let low = |index: usize| settings[index].timing.election_timeout_ms[0];
        let wants_shortest = plan.vendor.is_some() && !self.arguments.asks_for_less();
        let enough = (0..settings.len()).filter(|index| {
            wants_shortest && works(index) && is_safe(index) && plan.meets_target(&settings[*index])
        });
        let enough_ms = enough.map(low).fold(f64::INFINITY, f64::min);
        match among(&|index| is_safe(index) && low(*index) <= enough_ms) {
            Choice::Unmet(_) if self.arguments.asks_for_less() => among(&|_| true),
            Choice::Best(index, reason) if !self.arguments.asks_for_less() && plan.floor.ms() > 0.0 => {
                Choice::Best(
                    index,
                    format!(
                        "{reason} Timeouts below {} need `--candidates` or `--target-outage`.",
                        duration(plan.floor.ms())
                    ),
                )
            }
            choice => choice,
        }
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
            Floor::new(None, 30.0, Some(&files), Target::FalseElectionsPerHour(1.0), TIMEOUT_MS_MAX)
        };
        assert_eq!([None, Some(0.0), Some(0.01)].map(|loss| floor(loss).ms().round()), [390.0, 390.0, 0.0]);
        assert!(floor(None).reason().ends_with("(the time to retransmit a lost heartbeat)"));
    }
}
