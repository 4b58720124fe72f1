//! Draws what all runs have: nodes, workloads, options and clients. `tour` and `random_faults` add the faults.
//!
//! Most times are multiples of what the night has measured, so nothing here knows a system.

use std::time::Duration;

use rafture_nemesis::fault::{FaultSpec, Strength, Target};
use rafture_workloads::systems;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::measure::Measured;
use super::settings::Settings;
use super::space::Space;
use super::weights::{self, Profile, Table, WORKLOAD_RATE_MIN};
use crate::duration::Span;
use crate::run::ListedFault;
use crate::run::features;

/// The timeout that clients get on a quick cluster, if no flag sets it.
const USUAL_TIMEOUT_S: f64 = 0.5;
/// An estimate of the most that fewer nodes multiply the throughput by. The work of the leader and of our clients remains.
pub(super) const SPEEDUP_MAX: f64 = 1.5;

pub(super) struct Draw<'a> {
    pub(super) space: &'a Space,
    pub(super) measured: &'a Measured,
    pub(super) random: ChaCha8Rng,
    pub(super) nodes: usize,
    pub(super) settings: Settings,
    profile: &'static Profile,
}

/// A duration for a flag, to a tenth of a second.
pub(super) fn time(seconds: f64) -> Span {
    Span(Duration::from_millis(100 * (seconds * 10.0).round().max(1.0) as u64))
}

/// The strength of a fault that lasts this long.
pub(super) fn length(seconds: f64) -> Strength {
    Strength::Micros(time(seconds).0.as_micros() as u64)
}

/// The fault of this kind, with that length and a target.
pub(super) fn lasting(kind: &str, seconds: f64, target: Target) -> FaultSpec {
    FaultSpec { strength: Some(length(seconds)), target: Some(target), ..FaultSpec::recorded(kind) }
}

pub(super) fn restarts_nodes(faults: &[ListedFault]) -> bool {
    faults.iter().any(|fault| features::of_fault(fault.spec).contains(&"kill".into()))
}

impl<'a> Draw<'a> {
    /// Draws one of these `sizes`, a workload, and options.
    pub(super) fn new(
        space: &'a Space,
        measured: &'a Measured,
        seed: u64,
        profile: &'static Profile,
        sizes: &[usize],
    ) -> Draw<'a> {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let weight = |nodes: &usize| {
            profile.nodes.iter().find(|(size, _)| size == nodes).map_or(1, |(_, weight)| *weight)
        };
        let nodes = *sizes.choose_weighted(&mut random, weight).expect("there is a size");
        // A transaction both reads and writes, so each workload has at least two kinds of requests.
        let workload = space
            .workloads
            .choose_weighted(&mut random, |(_, variety)| variety.max(&2).pow(profile.variety_power));
        let settings = space
            .plain()
            .with_seed(seed)
            .with_nodes(nodes)
            .with("workload", &workload.expect("there is a workload").0);
        let mut draw = Draw { space, measured, random, nodes, settings, profile };
        draw.axes();
        draw.options();
        draw
    }

    pub(super) fn finish(mut self) -> Settings {
        self.axes();
        self.settings
    }

    pub(super) fn pick<T: Copy>(&mut self, table: Table<T>) -> T {
        table.choose_weighted(&mut self.random, |(_, weight)| *weight).expect("there is a choice").0
    }

    pub(super) fn chance(&mut self, probability: f64) -> bool {
        self.random.random_bool(probability)
    }

    /// The values of `[matrix]`. Each call takes the same ones: first for the choices that depend on them, and last to overrule others.
    fn axes(&mut self) {
        let mut random = ChaCha8Rng::from_seed(self.random.get_seed());
        random.set_stream(1);
        for flag in self.space.axes.iter().filter_map(|axis| axis.choose(&mut random)) {
            self.settings.set(&flag.name, &flag.value);
        }
        self.nodes = self.settings.nodes.unwrap_or(self.nodes);
    }

    fn options(&mut self) {
        let share = self.pick(self.profile.option_share);
        for name in self.space.options.keys() {
            if self.chance(share) {
                self.change_option(name);
            }
        }
        if let Some(low) = self.measured.election_ms.filter(|_| self.chance(weights::SHORT_ELECTIONS)) {
            self.settings.set("election-timeout", format!("{low}ms..{}ms", 2 * low));
            self.settings.set("heartbeat", format!("{}ms", low / weights::HEARTBEATS_PER_TIMEOUT));
        }
    }

    /// Gives an option any value but its plain one.
    fn change_option(&mut self, name: &str) {
        let others = self.space.options[name][1..].iter().map(|value| format!("{name}={value}"));
        let others = Vec::from_iter(others.filter(|option| !self.measured.refused.contains_key(option)));
        if let Some(option) = others.choose(&mut self.random)
            && (!self.space.gives_up_durability(option) || self.chance(self.profile.without_durability))
        {
            self.settings.set("option", option);
        }
    }

    /// Changes each option whose name or summary speaks of snapshots.
    pub(super) fn change_snapshot_options(&mut self) {
        for option in self
            .space
            .system
            .profile()
            .options
            .iter()
            .filter(|one| self.space.options.contains_key(&one.name))
        {
            if [&option.name, &option.summary].iter().any(|text| text.to_lowercase().contains("snap")) {
                self.change_option(&option.name);
            }
        }
    }

    /// A rate for a cluster of this size.
    pub(super) fn share_of_capacity(&self, share: f64) -> f64 {
        let capacity =
            self.measured.capacity * (self.space.plain_size() as f64 / self.nodes as f64).min(SPEEDUP_MAX);
        (share * capacity).max(capacity.min(WORKLOAD_RATE_MIN)).ceil()
    }

    /// Sets the rate, and draws clients for it. `None` is a closed loop.
    pub(super) fn clients(&mut self, rate: Option<f64>) {
        let (usual, expected) = (&self.space.usual, rate.unwrap_or_else(|| self.share_of_capacity(1.0)));
        // A rate in the usual flags cannot be taken back, so it is raised to the capacity.
        if rate.or(usual.rate).is_some() {
            self.settings.rate = Some(expected);
        }
        if self.space.system.profile().client_command.is_empty() {
            // Each workload needs both routes to each node.
            let pairs = self.nodes * self.mix_workloads(expected);
            let clients = self.nodes * self.pick(weights::CLIENTS_PER_NODE);
            self.settings.set("concurrency", if pairs > 1 { clients.max(2 * pairs) } else { clients });
        }
        if let Some(patience) = self.pick(weights::PATIENCE) {
            let usual_s = usual.operation_timeout.map_or(USUAL_TIMEOUT_S, |timeout| timeout.0.as_secs_f64());
            // The cluster must serve again within its limit, so clients may not all wait that long.
            let longest_s = usual_s.max(usual.longest_outage().as_secs_f64() / 2.0);
            self.settings.set("operation-timeout", time((usual_s * patience).min(longest_s)));
        }
    }

    /// Adds workloads as far as the rate allows, and returns their number.
    fn mix_workloads(&mut self, rate: f64) -> usize {
        // A system with slow elections gets longer runs.
        let least = self.profile.workload_rate / (self.measured.failover_s / 2.0).clamp(1.0, 4.0);
        let count = self.pick(self.profile.workloads).min((rate / least) as usize);
        let mut names = vec![self.settings.get("workload").unwrap_or_default().to_owned()];
        while names.len() < count {
            let fits = |name: &&String| {
                !names.contains(name)
                    && systems::workloads(&*self.space.system, &format!("{},{name}", names[0])).is_ok()
            };
            let others = Vec::from_iter(self.space.workloads.iter().map(|(name, _)| name).filter(fits));
            // A lock or a queue alone would miss a stale read, so each mix has the usual workload.
            let usual = others.first().filter(|name| ***name == self.space.workloads[0].0);
            let Some(&other) = usual.or_else(|| others.choose(&mut self.random)) else { break };
            names.push(other.clone());
        }
        self.settings.set("workload", names.join(","));
        names.len()
    }
}
