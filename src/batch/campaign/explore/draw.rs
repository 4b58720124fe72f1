//! Draws one run. Sizes and workloads come in turn, because a bug needs several things at once, and independent choices make each
//! combination rare. Most times are multiples of what the night has measured, so nothing here knows a system.
//!
//! Measure a change with `cargo xtask record regressions --marks --nights`, and confirm it without `--marks`.

use std::time::Duration;

use rafture_nemesis::fault::{FaultSpec, Imaging};
use rafture_workloads::systems;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::measure::Measured;
use super::settings::Settings;
use super::space::Space;
use crate::duration::Span;
use crate::run::{FaultList, ListedFault, STORM, features};

/// What a run is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Aim {
    Storm,
    /// A short storm with crash images.
    Images,
    /// Many bugs need only a high load, and a cluster without faults bears most.
    Calm,
}

/// The runs of one round, with their sizes. `None` takes the further sizes in turn. A single node is cheap, and has no peer that could
/// repair its mistake.
///
/// Bugs lie between two kinds of requests. So a run has the workload with the most kinds in each second round: in the first one if the
/// last column says so. In the other rounds, it takes all workloads in turn.
const TURNS: [(Option<usize>, Aim, bool); 11] = [
    (Some(3), Aim::Images, false),
    (Some(3), Aim::Storm, false),
    (Some(1), Aim::Images, true),
    (Some(3), Aim::Storm, true),
    (None, Aim::Storm, false),
    (Some(3), Aim::Storm, false),
    (Some(1), Aim::Calm, true),
    (Some(3), Aim::Storm, true),
    (Some(3), Aim::Storm, false),
    (Some(1), Aim::Storm, false),
    (Some(3), Aim::Storm, true),
];

/// Each value has its weight.
type Table<T> = &'static [(T, u32)];
/// The chance of each option to differ from its plain value. Most options make rare work frequent, but one can hide the bug of another.
const OPTION_SHARES: Table<f64> = &[(0.8, 4), (0.2, 1)];
/// The chance that a drawn option stays although it gives up durability. Such runs are quick, but can have no power loss.
const WITHOUT_DURABILITY: f64 = 0.2;
/// The chance of the shortest safe election timeout. It gives more elections, but users run the usual one.
const SHORT_ELECTIONS: f64 = 0.7;
/// Servers demand a heartbeat of at most this fraction of the election timeout.
const HEARTBEATS_PER_TIMEOUT: u64 = 5;
/// The timeout of the clients, as a multiple of the usual one. A patient client sees what a node answers after a fault.
const PATIENCE: Table<Option<f64>> = &[(None, 3), (Some(2.0), 1), (Some(4.0), 1)];
const USUAL_TIMEOUT_S: f64 = 0.5;
/// With one client, the last write before a crash is known. Many clients make batches.
const CLIENTS_PER_NODE: Table<usize> = &[(1, 1), (4, 1), (12, 1)];
/// How many workloads share a run. A stale read needs a write and a read of one key within a moment, so the rate limits this too.
const WORKLOADS: Table<usize> = &[(2, 3), (4, 1)];
/// With fewer operations a second, a workload may never succeed with one of its requests in a short run.
const WORKLOAD_RATE_MIN: f64 = 12.0;
/// The chance of a storm with only half of the kinds of faults. A frequent failure needs some kind, and hides less without it.
const FEW_KINDS: f64 = 0.25;
/// The faults that need a cluster which can spare a node.
const NEED_THREE: [&str; 7] =
    ["hold", "transfer", "membership", "wipe", "swap-addresses", "io-error", "partition:clients"];
/// A storm lasts this long in the first minutes of a night, and later up to [`GROWTH_MAX`] times as long. Short runs try more settings,
/// and long ones have a cluster with a past.
const STORM_S: f64 = 20.0;
const GROWTH_MAX: f64 = 4.0;
const GROWTH_TIME: Duration = Duration::from_secs(600);

/// The rate of a run.
#[derive(Clone, Copy)]
enum Load {
    /// So many operations in the time of one failover. The waits of a storm add more where they are needed.
    Light(f64),
    /// A share of the capacity.
    Share(f64),
    /// Queues fill up only under a closed loop.
    Saturated,
}

/// Low rates leave room for more clusters, and so for more faults.
const LOADS: Table<Load> =
    &[(Load::Light(7.0), 12), (Load::Light(14.0), 2), (Load::Share(0.12), 1), (Load::Saturated, 1)];
const LOADS_OF_ONE_NODE: Table<Load> =
    &[(Load::Light(30.0), 1), (Load::Share(0.12), 1), (Load::Saturated, 1)];
/// Each image is a copy of the data.
const LOADS_WITH_IMAGES: Table<Load> = &[(Load::Light(14.0), 2), (Load::Light(30.0), 1)];

struct Draw<'a> {
    space: &'a Space,
    measured: &'a Measured,
    random: ChaCha8Rng,
    aim: Aim,
    nodes: usize,
    settings: Settings,
}

/// A duration for a flag, to a tenth of a second.
pub(super) fn time(seconds: f64) -> Span {
    Span(Duration::from_millis(100 * (seconds * 10.0).round().max(1.0) as u64))
}

pub(super) fn aim(turn: usize) -> Aim {
    TURNS[turn % TURNS.len()].1
}

/// How long the run with this aim lasts, when the night has `spent` this time. A slow system needs longer, so that its start is a small part.
pub(super) fn length_s(aim: Aim, measured: &Measured, spent: Duration) -> f64 {
    let growth = (1.0 + spent.div_duration_f64(GROWTH_TIME)).min(GROWTH_MAX);
    match aim {
        Aim::Storm => (STORM_S * growth).max(3.0 * measured.overhead_s).max(12.0 * measured.pace_s()),
        Aim::Images => (0.6 * STORM_S).max(2.0 * measured.overhead_s).max(8.0 * measured.pace_s()),
        Aim::Calm => (0.25 * STORM_S).max(measured.overhead_s),
    }
}

/// The run number `turn`, without its length, situations and images. It may be impossible or unfair: [`Space::plan`] decides.
pub(super) fn run(space: &Space, measured: &Measured, seed: u64, turn: usize) -> Settings {
    let (round, (size, aim, _)) = (turn / TURNS.len(), TURNS[turn % TURNS.len()]);
    let further = Vec::from_iter(space.sizes.iter().copied().filter(|size| ![1, 3, 5].contains(size)));
    let size = match (size, aim) {
        (_, Aim::Calm) if round % 3 == 2 => 3,
        (None, _) if round % 3 == 2 && !further.is_empty() => further[round / 3 % further.len()],
        _ => size.unwrap_or(5),
    };
    let nodes = *space.sizes.iter().min_by_key(|other| other.abs_diff(size)).expect("there is a size");
    let is_richest = |turn: usize| TURNS[turn % TURNS.len()].2 == (turn / TURNS.len()).is_multiple_of(2);
    let richest =
        space.workloads.iter().rev().max_by_key(|(_, variety)| *variety).filter(|_| is_richest(turn));
    let others = (0..turn).filter(|before| !is_richest(*before)).count();
    let (workload, _) = richest.unwrap_or(&space.workloads[others % space.workloads.len()]);
    let settings = space.plain().with_seed(seed).with_nodes(nodes).with("workload", workload);
    let mut draw = Draw { space, measured, random: ChaCha8Rng::seed_from_u64(seed), aim, nodes, settings };
    draw.axes();
    draw.options();
    draw.clients();
    draw.faults();
    draw.axes();
    draw.settings
}

impl Draw<'_> {
    fn pick<T: Copy>(&mut self, table: Table<T>) -> T {
        table.choose_weighted(&mut self.random, |(_, weight)| *weight).expect("there is a choice").0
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
        let share = self.pick(OPTION_SHARES);
        for option in &self.space.system.profile().options {
            let values = self.space.options.get(&option.name).into_iter().flatten().skip(1);
            let values = values.map(|value| format!("{}={value}", option.name));
            let values = Vec::from_iter(values.filter(|value| !self.measured.refused.contains_key(value)));
            // Most of the rare operations on a disk belong to snapshots.
            let is_needed = self.aim == Aim::Images
                && [&option.name, &option.summary].iter().any(|text| text.to_lowercase().contains("snap"));
            let may_lose = self.aim != Aim::Images && self.random.random_bool(WITHOUT_DURABILITY);
            if let Some(value) = values.choose(&mut self.random)
                && (is_needed || self.random.random_bool(share))
                && (may_lose || !self.space.gives_up_durability(value))
            {
                self.settings.set("option", value);
            }
        }
        if let Some(low) = self.measured.election_ms.filter(|_| self.random.random_bool(SHORT_ELECTIONS)) {
            self.settings.set("election-timeout", format!("{low}ms..{}ms", 2 * low));
            self.settings.set("heartbeat", format!("{}ms", low / HEARTBEATS_PER_TIMEOUT));
        }
    }

    fn clients(&mut self) {
        let (usual, capacity, slowness) =
            (&self.space.usual, self.measured.capacity, self.measured.failover_s().max(1.0));
        let load = match (self.aim, self.nodes) {
            (Aim::Calm, _) => Load::Saturated,
            (Aim::Images, _) => self.pick(LOADS_WITH_IMAGES),
            (Aim::Storm, 1) => self.pick(LOADS_OF_ONE_NODE),
            (Aim::Storm, _) => self.pick(LOADS),
        };
        // With slow elections, runs are long. The CPU time for their load is better spent on more clusters.
        let rate = match load {
            Load::Light(operations) => Some((operations / self.measured.failover_s()).min(0.3 * capacity)),
            Load::Share(share) => Some(share * capacity / slowness),
            Load::Saturated => (slowness > 1.0 && self.aim != Aim::Calm).then(|| capacity / slowness),
        };
        let expected =
            rate.unwrap_or(capacity).max(capacity.min(2.0 * WORKLOAD_RATE_MIN / slowness.min(2.0))).ceil();
        // A rate in the usual flags cannot be taken back, so it is raised to the capacity.
        self.settings.rate = rate.or(usual.rate).map(|_| expected);
        if self.space.system.profile().client_command.is_empty() {
            // Each workload needs both routes to each node.
            let workloads = self.mix_workloads(expected * slowness.min(4.0));
            let clients = self.nodes * self.pick(CLIENTS_PER_NODE);
            self.settings.set(
                "concurrency",
                if self.nodes * workloads > 1 { clients.max(2 * self.nodes * workloads) } else { clients },
            );
        }
        if let Some(patience) = self.pick(PATIENCE) {
            let usual_s = usual.operation_timeout.map_or(USUAL_TIMEOUT_S, |timeout| timeout.0.as_secs_f64());
            // The cluster must serve again within its limit, so clients may not all wait that long.
            let longest_s = usual_s.max(usual.longest_outage().as_secs_f64() / 2.0);
            self.settings.set("operation-timeout", time((usual_s * patience).min(longest_s)));
        }
    }

    /// Adds workloads as far as the rate allows, and returns their number.
    fn mix_workloads(&mut self, rate: f64) -> usize {
        let count = self.pick(WORKLOADS).min((rate / WORKLOAD_RATE_MIN) as usize);
        let mut names = vec![self.settings.get("workload").unwrap_or_default().to_owned()];
        while names.len() < count {
            let fits = |name: &&String| {
                !names.contains(name)
                    && !self.measured.refused.contains_key(&format!("workload={name}"))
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

    fn faults(&mut self) {
        let space = self.space;
        // A sequence in the campaign file has its own times.
        if space.faults.length_ms().is_some() {
            self.settings.faults =
                Some(space.faults.clone()).filter(|_| self.aim != Aim::Calm).or(Some(FaultList::none()));
            return;
        }
        let may_lose =
            space.changed_options(&self.settings).iter().any(|(option, _)| space.gives_up_durability(option));
        let is_possible = |spec: &FaultSpec| {
            spec.check(self.nodes).is_ok()
                && (self.nodes >= 3 || !NEED_THREE.iter().any(|name| FaultSpec::recorded(name).covers(spec)))
                && !self.measured.refused.contains_key(spec.kind.name)
                && !(may_lose && features::needs_durability(*spec))
                && (self.aim != Aim::Images || !space.has_images || spec.kind.images != Imaging::Never)
        };
        let mut kinds =
            Vec::from_iter(space.storm_faults().into_iter().filter(is_possible).map(ListedFault::from));
        if self.aim == Aim::Storm && self.random.random_bool(FEW_KINDS) {
            kinds = kinds.sample(&mut self.random, kinds.len().div_ceil(2)).cloned().collect();
        }
        if self.aim != Aim::Calm && !kinds.is_empty() {
            self.settings.faults = Some(FaultList::sorted(kinds));
        }
        if self.aim != Aim::Calm && (!self.settings.faults().is_empty() || space.is_given("faults")) {
            self.settings.set(STORM, true);
            self.settings.set("interval", space.pace(self.measured));
        }
        self.settings.set("recovery-time", time(self.measured.failover_s().clamp(1.0, 5.0)));
    }
}

#[cfg(test)]
mod tests {
    use rafture_reports::campaign::Features;

    use super::*;
    use crate::batch::campaign::campaign_file;

    /// The features of the first runs. Each of them must be possible.
    fn drawn(keys: &str) -> Vec<Features> {
        let campaign =
            campaign_file::parse(&format!("name = 'n'\nexplore = true\n{keys}")).expect("a campaign");
        let space = Space::new(&campaign).expect("a space");
        let measured =
            Measured { capacity: 1000.0, failover_s: Some(0.5), restart_s: Some(1.0), ..Measured::default() };
        assert_eq!(run(&space, &measured, 7, 1), run(&space, &measured, 7, 1));
        let plan = |turn| {
            space.plan(&run(&space, &measured, turn as u64, turn).with("time-limit", "5s")).expect("a plan").0
        };
        (0..80).map(|turn| features::of_plan(&plan(turn))).collect()
    }

    #[test]
    fn runs_stay_within_the_guarantees_of_the_system() {
        let all = drawn("run = { system = 'etcd', faults = 'pause,torn-write,io-error' }");
        let has = |features: &[&str]| all.iter().any(|run| features.iter().all(|one| run.has(one)));
        assert!(has(&["fsync=off"]) && has(&["power-loss"]) && has(&["io-error"]) && has(&["nodes=5"]));
        let mixed = Vec::from_iter(all.iter().filter(|run| run.workloads().count() > 1));
        assert!(!mixed.is_empty() && mixed.iter().all(|run| !run.has("workload=revisions")));
        assert!(
            !has(&["fsync=off", "power-loss"])
                && !has(&["fsync=off", "io-error"])
                && !has(&["nodes=1", "io-error"])
        );
        assert!(!has(&["read=serializable"]) && !has(&["partition"]));
    }

    #[test]
    fn the_ingredients_of_a_typical_bug_come_together_often() {
        let all = drawn("run = { system = 'etcd', faults = 'kill,slow-disk' }");
        let percent = |features: &[&str]| {
            100 * all.iter().filter(|run| features.iter().all(|one| run.has(one))).count() / all.len()
        };
        assert!((1..30).contains(&percent(&["fsync=off"])) && percent(&["snapshots=frequent"]) > 60);
        assert!(percent(&["nodes=1", "workload=revisions", "kill"]) >= 6);
        assert!(percent(&["nodes=3", "workload=revisions", "snapshots=frequent", "kill"]) >= 12);
        assert!((10..20).contains(&(100 - percent(&["kill"]).max(percent(&["slow-disk"])))));
    }

    #[test]
    fn a_file_narrows_the_runs() {
        let all = drawn("run = { nodes = 4, faults = 'kill' }\nmatrix.workload = ['set', 'bank']");
        let seen = Features::from_iter(all.iter().flat_map(|run| run.iter().cloned())).words();
        assert_eq!(seen, ["kill", "nodes=4", "system=rafture", "workload=bank", "workload=set"]);
    }
}
