//! Draws a run with few kinds of random faults and extreme settings (swarm testing: Groce and others, ISSTA 2012).

use rafture_nemesis::fault::{FaultSpec, Strength, Target};
use rand::seq::IndexedRandom;

use super::draw::{Draw, length, restarts_nodes, time};
use super::measure::Measured;
use super::settings::Settings;
use super::space::Space;
use super::weights::{self, Load};
use crate::run::{FaultList, ListedFault};

/// From this length on, a run has the sequences of faults in `docs/faults.md`.
const LONG_S: f64 = 50.0;
/// A run is longer only if the system is too slow for a few faults in this time.
const USUAL_MAX_S: f64 = 50.0;
const LONGEST_S: f64 = 120.0;
/// A run has time for this many faults if it can, and for the fewest in any case.
const USUAL_FAULTS: f64 = 5.0;
const FEWEST_FAULTS: f64 = 3.0;
/// The checkers report a stuck node within this time.
const RECOVERY_MAX_S: f64 = 20.0;

/// An entry of `--faults`.
struct Drawn {
    fault: ListedFault,
    /// How long it may keep the cluster from serving, if that is fixed.
    outage_s: Option<f64>,
}

/// The result may be a run that is not possible, or not fair: [`Space::plan`] decides.
pub(super) fn run(space: &Space, measured: &Measured, seed: u64) -> Settings {
    let mut draw = Draw::new(space, measured, seed, &weights::RANDOM, &space.sizes);
    // With slow elections, runs are long. The CPU time for their load is better spent on more clusters.
    let slowness = measured.failover_s.max(1.0);
    let load = match (draw.pick(weights::LOADS), draw.chance(1.0 / slowness)) {
        (Load::Share(share), false) => Load::Share(share / slowness),
        (Load::Saturated, false) => Load::Share(1.0 / slowness),
        (load, _) => load,
    };
    draw.clients(match load {
        Load::Idle(rate) => Some(rate),
        Load::Share(share) => Some(draw.share_of_capacity(share)),
        Load::Saturated => None,
    });
    draw.faults(matches!(load, Load::Idle(_)) && !space.is_given("rate"));
    draw.finish()
}

impl Draw<'_> {
    fn faults(&mut self, is_idle: bool) {
        let Measured { failover_s, restart_s, overhead_s, .. } = *self.measured;
        let is_long = self.chance(weights::LONG_RUN);
        let kinds = self.kinds(is_long);
        let (is_single, restarts) = (self.nodes == 1, restarts_nodes(&kinds));
        let pace_s = if restarts { failover_s.max(restart_s) } else { failover_s };
        // A single node waits for no other, so it serves again as soon as it has started.
        let pace_s = if is_single { pace_s.min(overhead_s.max(1.0) / 2.0) } else { pace_s };
        let interval_s = (pace_s * self.pick(weights::INTERVALS)).min(pace_s.max(USUAL_MAX_S / USUAL_FAULTS));
        // But it serves nobody during a fault and the start after it. So it needs time after both.
        let stops_for_long = is_single && self.measured.starts_slowly() && restarts;
        let interval_s = if stops_for_long { interval_s.max(1.5 * restart_s) } else { interval_s };
        let least_s = self.pick(weights::LENGTHS_S) * if is_idle { weights::IDLE_STRETCH } else { 1.0 };
        let limit_s = (USUAL_FAULTS * interval_s)
            .min(USUAL_MAX_S.max(FEWEST_FAULTS * interval_s))
            .max(2.0 * overhead_s)
            .clamp(if is_long { LONG_S } else { least_s }, LONGEST_S)
            .ceil();
        let (is_open, longest_s) = (is_long || self.chance(weights::OPEN_FAULTS), limit_s / FEWEST_FAULTS);
        let faults = Vec::from_iter(
            kinds.iter().map(|kind| if is_open { as_given(kind) } else { self.aimed(kind, longest_s) }),
        );
        // If each new leader were taken away at once, the cluster would never serve.
        let interval_s =
            faults.iter().filter_map(|fault| Some(fault.outage_s? + pace_s)).fold(interval_s, f64::max);
        if !is_open || stops_for_long || self.space.usual.interval.0.as_secs_f64() > longest_s {
            self.settings.set("interval", time(interval_s));
        }
        let recovery_s = (failover_s * self.pick(weights::RECOVERY_TIMES)).clamp(1.0, RECOVERY_MAX_S);
        self.settings = self
            .settings
            .clone()
            .with("time-limit", time(limit_s))
            .with("recovery-time", time(recovery_s))
            .with_faults(FaultList::sorted(faults.into_iter().map(|drawn| drawn.fault).collect()));
    }

    fn kinds(&mut self, is_long: bool) -> Vec<ListedFault> {
        let (nodes, all) = (self.nodes, &self.space.faults);
        let weight = |fault: &ListedFault| {
            let kind = weights::kind(&fault.spec.kind.to_string());
            if nodes < kind.nodes_min { 0 } else { kind.weight }
        };
        if is_long {
            return all.iter().filter(|fault| weight(fault) > 1).cloned().collect();
        }
        (0..self.pick(weights::KINDS))
            .filter_map(|_| all.choose_weighted(&mut self.random, weight).ok().cloned())
            .collect()
    }

    /// A kind of fault with a shape, a length and a target. Each of these may stay open.
    fn aimed(&mut self, given: &ListedFault, longest_s: f64) -> Drawn {
        let (kind, is_single) = (weights::kind(&given.spec.kind.to_string()), self.nodes == 1);
        if kind.shapes.is_empty() || *given != FaultSpec::of(given.spec.kind).into() {
            return as_given(given);
        }
        // Its targets serve between their crashes.
        let is_crash_point = given.spec.is("crash-point");
        let has_length =
            !kind.lengths.is_empty() && (!is_single || is_crash_point) && !self.chance(weights::OPEN_LENGTH);
        let length_s =
            has_length.then(|| (self.pick(kind.lengths) * self.measured.failover_s).min(longest_s));
        let target = match self.pick(if self.space.knows_leader() {
            weights::TARGETS
        } else {
            weights::TARGETS_WITHOUT_ROLES
        }) {
            _ if is_single => None,
            // With a fixed length, faults follow each other closely. At all nodes, they would leave no time to serve.
            Some(Target::All) if given.spec.is("partition") || has_length && !is_crash_point => None,
            target => target,
        };
        let stops_service = if is_crash_point {
            is_single && self.measured.starts_slowly()
        } else {
            target != Some(Target::Follower)
        };
        let (shape, strength) = (self.pick(kind.shapes).parse().ok(), length_s.map(length));
        let fault = FaultSpec { shape, strength, target, ..given.spec }.into();
        Drawn { fault, outage_s: length_s.filter(|_| stops_service) }
    }
}

/// A campaign file can give a fault with its length.
fn as_given(fault: &ListedFault) -> Drawn {
    let outage_s = match (fault.spec.strength, &fault.time_ms) {
        (Some(Strength::Micros(micros)), None) => Some(micros as f64 / 1e6),
        _ => None,
    };
    Drawn { fault: fault.clone(), outage_s }
}

#[cfg(test)]
mod tests {
    use rafture_reports::campaign::Features;

    use super::*;
    use crate::batch::campaign::campaign_file;
    use crate::duration::Span;
    use crate::run::features;

    /// The features of each possible run among the first seeds.
    fn drawn(keys: &str) -> Vec<Features> {
        let campaign =
            campaign_file::parse(&format!("name = 'n'\nexplore = true\n{keys}")).expect("a campaign");
        let space = Space::new(&campaign).expect("a space");
        let measured = Measured { capacity: 1000.0, failover_s: 0.5, restart_s: 1.0, ..Measured::default() };
        assert_eq!(run(&space, &measured, 7), run(&space, &measured, 7));
        let plans = (1..100).filter_map(|seed| space.plan(&run(&space, &measured, seed)).ok());
        plans.map(|(plan, _)| features::of_plan(&plan)).collect()
    }

    #[test]
    fn runs_stay_within_the_guarantees_of_the_system() {
        let all = drawn("run = { system = 'etcd', faults = 'pause,torn-write' }");
        let has = |features: &[&str]| all.iter().any(|run| features.iter().all(|one| run.has(one)));
        assert!(has(&["fsync=off"]) && has(&["power-loss"]) && has(&["nodes=1"]) && has(&["nodes=5"]));
        let is_mixed = |run: &&Features| run.workloads().count() > 1;
        let mixed = Vec::from_iter(all.iter().filter(is_mixed));
        assert!(!mixed.is_empty() && mixed.iter().all(|run| !run.has("workload=revisions")));
        assert!(!has(&["fsync=off", "power-loss"]) && !has(&["read=serializable"]) && !has(&["partition"]));
    }

    #[test]
    fn options_without_durability_leave_most_runs_open_to_disk_faults() {
        let all = drawn("run = { system = 'etcd', faults = 'kill,slow-disk' }");
        let percent = |option: &str| 100 * all.iter().filter(|run| run.has(option)).count() / all.len();
        assert!((1..30).contains(&percent("fsync=off")) && percent("snapshots=frequent") > 40);
    }

    #[test]
    fn a_single_node_that_starts_slowly_gets_time_to_serve_between_its_restarts() {
        let file = "name = 'n'\nexplore = true\nrun = { nodes = 1, faults = 'kill,crash-point' }";
        let space = Space::new(&campaign_file::parse(file).expect("a campaign")).expect("a space");
        let measured = Measured {
            capacity: 700.0,
            failover_s: 2.5,
            restart_s: 8.0,
            overhead_s: 3.5,
            has_busy_restarts: true,
            ..Measured::default()
        };
        let runs = (1..60).map(|seed| run(&space, &measured, seed));
        let runs = runs.filter(|run| restarts_nodes(run.faults()));
        let intervals =
            runs.map(|run| run.get("interval")?.parse::<Span>().ok().map(|span| span.0.as_secs()));
        assert!(intervals.min().flatten() > Some(8));
    }

    #[test]
    fn a_file_narrows_the_runs() {
        let all = drawn("run = { nodes = 4, faults = 'kill' }\nmatrix.workload = ['set', 'bank']");
        let seen = Features::from_iter(all.iter().flat_map(|run| run.iter().cloned())).words();
        assert_eq!(seen, ["kill", "nodes=4", "system=rafture", "workload=bank", "workload=set"]);
    }
}
