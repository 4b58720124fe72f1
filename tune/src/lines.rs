//! The lines that an operator copies. Those for other systems are fitted to the network and to their vendor's guidance, and get their own prediction.

use std::time::Duration;

use rafture_reports::tune::{Configuration, Target, Timing, duration, timing_label};
use rafture_workloads::systems;
use rafture_workloads::systems::timing::{self, TimingConfig};

use crate::limits::Floor;
use crate::simulated::Simulator;
use crate::timing::{reported_timing, system_timing};
use crate::vendor::{SMALL_STEPS, TWO_ROUNDS, Vendor};
use crate::work::Work;

const COCKROACH: &str = "There is no line for CockroachDB. Its leases decide an outage too, and are not simulated. Keep its default, and repair what the diagnosis names.";

/// The configuration of a system that rafture cannot run with a timing.
pub(crate) fn advised(name: &str, timing: &timing::Timing, reply: Duration) -> Result<TimingConfig, String> {
    let found = timing::others(timing, reply).into_iter().find(|(own, _)| *own == name);
    found.map_or_else(
        || Ok(TimingConfig { lines: Vec::new(), note: Some(COCKROACH.into()), effective: *timing }),
        |(_, config)| config,
    )
}

fn configuration(
    system: &str,
    told: Result<TimingConfig, String>,
    more: impl FnOnce(&Timing) -> String,
) -> Configuration {
    let (lines, note) = match told {
        Ok(TimingConfig { lines, note, .. }) if lines.is_empty() => (lines, note),
        Ok(TimingConfig { lines, note, effective }) => {
            let sentences: Vec<String> =
                note.into_iter().chain([more(&reported_timing(&effective))]).collect();
            (lines, Some(sentences.join(" ")))
        }
        Err(why) => (Vec::new(), Some(why)),
    };
    Configuration { system: system.into(), lines, note }
}

impl Work<'_> {
    /// How long a slow append takes: a round trip and two syncs, each at about its p99.
    pub(crate) fn reply(&self) -> Duration {
        let (network, sync) = (&self.plan.network, self.syncs.wanted);
        let model = self.plan.measurements.as_ref().map(|all| &all.models[0]);
        let [sync_ns, round_trip_ns] =
            [model.and_then(|all| all.syncs.as_ref()), model.and_then(|all| all.round_trips.as_ref())]
                .map(|all| all.map(|all| all.exceeded_by(0.01)));
        // The p99 of an exponential delay is 4.6 times its mean, and that of two such delays 6.6 times.
        let sync_ns = sync_ns.unwrap_or(sync.base_ns as f64 + 4.6 * sync.tail_ns as f64);
        let round_trip_ns = round_trip_ns
            .unwrap_or(1e6 * network.round_trip_ms_max() + 6.6 * network.jitter.as_nanos() as f64);
        Duration::from_nanos((round_trip_ns + 2.0 * sync_ns) as u64)
    }

    /// If the adaptor is that of openraft 0.9, which has the library's defaults: their scaled form in this setting.
    pub(crate) fn openraft_timing(&self, timing: &Timing) -> Option<Timing> {
        let vendor = self.plan.vendor.filter(|_| self.library.is_some())?;
        let [low, high] = vendor.default.election_timeout_ms;
        Some(vendor.scaled(timing.election_timeout_ms[1] * low / high))
    }

    /// How to configure the timing: first in the measured system, then in others.
    pub(crate) fn configurations(&self, timing: &Timing) -> Vec<Configuration> {
        let plan = &self.plan;
        let is_described = plan.system.profile().timing_limits.is_some();
        let rolling = |_: &Timing| {
            plan.vendor
                .map_or(if is_described { SMALL_STEPS } else { TWO_ROUNDS }, |vendor| vendor.rolling)
                .to_owned()
        };
        if let Some(library) = &self.library {
            let library = library.borrow();
            let line = |own| {
                configuration(
                    library.name(),
                    advised("openraft", &system_timing(&own), Duration::ZERO),
                    rolling,
                )
            };
            return vec![self.openraft_timing(timing).map_or_else(|| library.configuration(timing), line)];
        }
        let name = plan.stood_for().unwrap_or(plan.system.name());
        let mut all = vec![configuration(name, plan.timing_config(timing), rolling)];
        // Who has a system needs no others.
        if plan.system_name == "rafture" && plan.vendor.is_none() && !self.arguments.names_system() {
            let runnable = systems::all().into_iter().filter(|other| other.name() != name);
            let runnable =
                runnable.map(|other| self.other(other.name(), timing, |wanted| other.timing_config(wanted)));
            let others = timing::others(&system_timing(timing), Duration::ZERO).into_iter();
            let others = others
                .map(|(other, _)| self.other(other, timing, |wanted| advised(other, wanted, self.reply())));
            all.extend(runnable.chain(others).filter(|other| !other.lines.is_empty()));
        }
        all
    }

    fn other(
        &self,
        name: &str,
        timing: &Timing,
        tell: impl Fn(&timing::Timing) -> Result<TimingConfig, String>,
    ) -> Configuration {
        let Some(vendor) = Vendor::of(name) else {
            return configuration(name, tell(&system_timing(timing)), |_| TWO_ROUNDS.into());
        };
        let round_trip_ms = self.plan.network.round_trip_ms_max();
        let floor_ms = Floor::new(Some(vendor), round_trip_ms, None, self.plan.target, None).ms();
        let guided = vendor.scaled(floor_ms.max(timing.election_timeout_ms[0]));
        let misses_target =
            matches!(self.plan.target, Target::OutageMs(ms) if guided.election_timeout_ms[1] > ms);
        let is_named = self.plan.is_named && self.plan.candidates.contains(timing);
        let wanted = if is_named || misses_target { *timing } else { guided };
        configuration(name, tell(&system_timing(&wanted)), |effective| {
            let outage = |timing: &Timing| {
                duration(Simulator::new(self, timing, self.arguments.seed, None).median_outage_ms(vendor))
            };
            let default = match &vendor.default {
                default if default == effective => "This is its default.".into(),
                default => format!("Its default is {}.", timing_label(default)),
            };
            let is_below = effective.election_timeout_ms[0] < floor_ms;
            let warning = if is_below {
                format!(" This is below the {} that are advised for it here.", duration(floor_ms))
            } else {
                String::new()
            };
            format!(
                "It gives {}, and a median outage of about {} after a kill. {default}{warning} {}",
                timing_label(effective),
                outage(effective),
                vendor.rolling
            )
        })
    }
}
