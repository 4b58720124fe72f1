//! Draws one run from a seed. Each run has few kinds of faults and extreme settings (swarm testing: Groce and others, ISSTA 2012).
//!
//! All times are multiples of what the night has measured, so nothing here knows a system.

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::measure::Measured;
use super::space::{Settings, Space};
use crate::batch::campaign::features;

/// From this length on, a run has the sequences of faults in `docs/faults.md`.
const LONG_S: f64 = 50.0;
const LONGEST_S: f64 = 120.0;

struct Draw<'a> {
    space: &'a Space,
    measured: &'a Measured,
    random: ChaCha8Rng,
    settings: Settings,
}

/// The result may be a run that is not possible, or not fair: [`Space::plan`] decides.
pub(super) fn run(space: &Space, measured: &Measured, seed: u64) -> Settings {
    let settings = space.plain().with("seed", seed);
    let mut draw = Draw { space, measured, random: ChaCha8Rng::seed_from_u64(seed), settings };
    draw.cluster();
    draw.axes();
    let is_idle = draw.load();
    draw.faults(is_idle);
    draw.axes();
    draw.settings
}

/// A duration as a flag has it, with two digits.
pub(super) fn time(seconds: f64) -> String {
    match seconds {
        ..3.0 => format!("{}ms", (seconds * 10.0).ceil().max(1.0) * 100.0),
        _ => format!("{}s", seconds.ceil()),
    }
}

impl Draw<'_> {
    fn one_of<T: Clone>(&mut self, all: &[T]) -> T {
        all.choose(&mut self.random).expect("there is a choice").clone()
    }

    fn chance(&mut self, probability: f64) -> bool {
        self.random.random_bool(probability)
    }

    fn nodes(&self) -> usize {
        self.settings.get("nodes").and_then(|nodes| nodes.parse().ok()).unwrap_or(1)
    }

    /// The values of `[matrix]`. Each call takes the same ones: first for the choices that depend on them, and last to overrule others.
    fn axes(&mut self) {
        let mut random = ChaCha8Rng::from_seed(self.random.get_seed());
        random.set_stream(1);
        for flag in self.space.axes.iter().filter_map(|axis| axis.choose(&mut random)) {
            self.settings.set(&flag.name, &flag.value);
        }
    }

    fn cluster(&mut self) {
        // Three nodes show most bugs. A single node is cheap, and often has code of its own.
        let weight = |nodes: &usize| match nodes {
            1 => 12,
            3 => 32,
            5 => 5,
            _ => 1,
        };
        let nodes = self.space.sizes.choose_weighted(&mut self.random, weight).expect("there is a size");
        self.settings.set("nodes", nodes);
        // Bugs lie between two kinds of requests, so a workload counts by its pairs. A transaction both reads and writes.
        let workload =
            self.space.workloads.choose_weighted(&mut self.random, |(_, variety)| variety.max(&2).pow(2));
        self.settings.set("workload", &workload.expect("there is a workload").0);
        let share = self.one_of(&[0.2, 0.6, 0.9]);
        for (name, values) in &self.space.options {
            let others = values[1..].iter().map(|value| format!("{name}={value}"));
            let others = Vec::from_iter(others.filter(|option| !self.measured.refused.contains_key(option)));
            if !others.is_empty() && self.chance(share) {
                let option = self.one_of(&others);
                self.settings.set("option", option);
            }
        }
        if let Some(low) = self.measured.election_ms.filter(|_| self.random.random_bool(0.7)) {
            self.settings.set("election-timeout", format!("{low}ms..{}ms", 2 * low));
            self.settings.set("heartbeat", format!("{}ms", low / 5));
        }
    }

    /// Returns whether the cluster is idle most of the time.
    fn load(&mut self) -> bool {
        let (usual, capacity, nodes) = (&self.space.usual, self.measured.capacity, self.nodes());
        let share = self.one_of(&[0.0, 0.03, 0.1, 0.1, 0.1, 0.25, 0.25, 1.0]);
        let is_idle = share == 0.0 && !self.space.is_given("rate");
        // A rate in the usual flags cannot be taken back, so it is raised to the capacity.
        if share < 1.0 || usual.rate.is_some() {
            let rate = if is_idle {
                self.one_of(&[4.0, 8.0])
            } else {
                (share * capacity).max(capacity.min(20.0)).ceil()
            };
            self.settings.set("rate", rate);
        }
        if self.space.system.client_command().is_empty() {
            let clients = self.one_of(&[
                if nodes == 1 { 1 } else { 2 * nodes },
                2 * nodes + 4,
                if share < 1.0 { 4 * nodes } else { 48 },
            ]);
            self.settings.set("concurrency", clients);
        }
        // A patient client sees what a node answers after a fault.
        if usual.operation_timeout.is_none() && self.chance(0.4) {
            let timeout = self.one_of(&["1s", "2s"]);
            self.settings.set("operation-timeout", timeout);
        }
        is_idle
    }

    fn faults(&mut self, is_idle: bool) {
        let Measured { failover_s, restart_s, overhead_s, .. } = *self.measured;
        let (is_long, nodes) = (self.chance(0.04), self.nodes());
        let count = if is_long { 8 } else { self.one_of(&[0, 1, 1, 1, 1, 2, 2, 2, 2, 2, 3, 3, 3, 4]) };
        let weight = |fault: &String| match features::kind(fault) {
            "crash-point" => 5,
            "kill" | "power-loss" => 4,
            "partition" | "pause" if nodes > 1 => 4,
            "slow-disk" | "torn-write" => 2,
            "delay" | "loss" | "reorder" | "duplicate" | "reset" => i32::from(nodes > 1),
            "partition" | "hold" | "transfer" | "membership" | "wipe" | "swap-addresses" => {
                2 * i32::from(nodes > 2)
            }
            _ => 2,
        };
        let mut faults: Vec<String> = (0..count)
            .filter_map(|_| self.space.faults.choose_weighted(&mut self.random, weight).ok().cloned())
            .collect();
        let restarts = faults.iter().any(|fault| features::of_fault(fault).contains(&"kill".into()));
        let pace_s = if restarts { failover_s.max(restart_s) } else { failover_s };
        let interval_s = pace_s * self.one_of(&[1.0, 2.0, 3.0]);
        let least_s =
            if is_long { LONG_S } else { self.one_of(&[6.0, 10.0, 16.0]) * if is_idle { 2.5 } else { 1.0 } };
        let limit_s = (interval_s * 5.0).max(2.0 * overhead_s).clamp(least_s, LONGEST_S);
        // A run adds faults at critical moments only if their targets and their pace are left to it.
        let is_open = is_long || self.chance(0.3);
        if !is_open {
            faults = faults.iter().map(|fault| self.aimed(fault, limit_s)).collect();
        }
        faults.sort();
        faults.dedup();
        if !is_open || self.space.usual.interval.0.as_secs_f64() > limit_s / 3.0 {
            self.settings.set("interval", time(interval_s));
        }
        self.settings.set("time-limit", time(limit_s));
        // A node that is stuck shows only in a long time without faults.
        let recovery_s = (failover_s * self.one_of(&[1.0, 1.0, 1.0, 6.0])).clamp(1.0, 20.0);
        self.settings.set("recovery-time", time(recovery_s));
        self.settings = self.settings.clone().with_faults(&Vec::from_iter(faults.iter().map(String::as_str)));
    }

    /// A kind of fault with a shape, a length and a target. Each of these may stay open.
    fn aimed(&mut self, fault: &str, limit_s: f64) -> String {
        let (shapes, lengths): (&[&str], &[f64]) = match fault {
            "partition" => (&["", ":isolate", ":isolate"], &[0.5, 2.0, 4.0, 10.0]),
            "pause" => (&[""], &[0.5, 1.5, 4.0]),
            "kill" => (&["", "", "", ":gentle"], &[0.2, 0.2, 2.0, 6.0]),
            "power-loss" => (&[""], &[0.2, 2.0]),
            "crash-point" => (&["", ":kill"], &[3.0, 6.0]),
            "slow-disk" => (&["", "", ":hang", ":stall"], &[]),
            "delay" | "loss" | "torn-write" => (&[""], &[]),
            "transfer" => return format!("{fault}{}", self.one_of(&["", "@behind"])),
            _ => return fault.to_owned(),
        };
        let length =
            match lengths.is_empty() || self.nodes() == 1 && fault != "crash-point" || self.chance(0.3) {
                true => String::new(),
                false => {
                    format!("={}", time((self.one_of(lengths) * self.measured.failover_s).min(limit_s / 3.0)))
                }
            };
        // With a fixed length, faults follow each other closely. At all nodes, they would leave no time to serve.
        let all =
            if fault != "partition" && (length.is_empty() || fault == "crash-point") { "@all" } else { "" };
        let target = match self.nodes() {
            1 => "",
            _ if self.space.knows_leader() => {
                self.one_of(&["", "@leader", "@leader", "@follower", "@follower", all])
            }
            _ => self.one_of(&["", "@one", all]),
        };
        format!("{fault}{}{length}{target}", self.one_of(shapes))
    }
}

#[cfg(test)]
mod tests {
    use rafture_reports::campaign::failures::Features;

    use super::*;
    use crate::batch::campaign::campaign_file;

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
        let has = |features: &[&str]| all.iter().any(|run| features.iter().all(|one| run.contains(*one)));
        assert!(has(&["fsync=off"]) && has(&["power-loss"]) && has(&["nodes=1"]) && has(&["nodes=5"]));
        assert!(!has(&["fsync=off", "power-loss"]) && !has(&["read=serializable"]) && !has(&["partition"]));
    }

    #[test]
    fn a_file_narrows_the_runs() {
        let all = drawn("run = { nodes = 4, faults = 'kill' }\nmatrix.workload = ['set', 'bank']");
        let seen = Vec::from_iter(Features::from_iter(all.into_iter().flatten()));
        assert_eq!(seen, ["kill", "nodes=4", "system=rafture", "workload=bank", "workload=set"]);
    }
}
