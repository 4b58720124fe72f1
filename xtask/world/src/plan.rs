//! The plan of a simulated run: the cluster, its network and clients, and the schedule of faults. A seed decides all of it.

use std::time::Duration;

use crate::guide::Variation;
use rafture_nemesis::fault::{self, FaultSpec, Simulated};
use rafture_nemesis::schedule::{Schedule, ScheduleError};
use rafture_node::raft::Limits;
use rafture_node::rules::Rules;
use rafture_simulated_node::node::Settings;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::fault::LONGEST_SYNC_US;
pub use crate::network::NetworkQuality;

/// The part of a plan that the caller chooses.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PlanOptions {
    /// Members at the start.
    pub nodes: usize,
    /// The time in which faults are injected.
    pub time_limit: Duration,
    /// Mean time between faults.
    pub interval: Duration,
    /// The faults that the schedule is made from.
    #[serde(skip)]
    pub faults: Vec<FaultSpec>,
    /// Name of the workload.
    pub workload: String,
    /// The rules that the nodes follow. A planted bug is a missing rule.
    #[serde(skip)]
    pub rules: Rules,
    /// Range of election timeouts.
    pub election_timeout: (Duration, Duration),
    /// Time between heartbeats.
    pub heartbeat: Duration,
}

/// Workloads whose histories show most bugs.
const WORKLOADS: [&str; 6] = ["cas-register", "register", "append", "set", "counter", "queue"];

impl PlanOptions {
    /// Options that the seed decides, so that many seeds try many kinds of runs. Each run has only some kinds of faults: then each
    /// comes often, and others do not hide what it causes (swarm testing, ISSTA 2012).
    pub fn of_seed(seed: u64, rules: Rules) -> PlanOptions {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        random.set_stream(2);
        let kinds: Vec<FaultSpec> = fault::kinds_of_simulation().map(FaultSpec::of).collect();
        let count = [1, 2, 2, 3, 5][random.random_range(0..5)];
        let mut faults: Vec<FaultSpec> = kinds.sample(&mut random, count).copied().collect();
        let partition = kinds.iter().find(|spec| spec.kind.simulated == Some(Simulated::Partition));
        // Most failures of distributed systems that are known need a partition (Alquraan and others, OSDI 2018).
        if let Some(&partition) = partition.filter(|partition| !faults.contains(partition))
            && random.random_bool(0.5)
        {
            faults.push(partition);
        }
        PlanOptions {
            nodes: [3, 5, 5, 5, 4][random.random_range(0..5)],
            time_limit: Duration::from_secs(random.random_range(10..40)),
            interval: Duration::from_millis([300, 700, 1500, 3000, 8000][random.random_range(0..5)]),
            faults,
            workload: WORKLOADS[random.random_range(0..WORKLOADS.len())].into(),
            rules,
            election_timeout: (Duration::from_millis(150), Duration::from_millis(300)),
            heartbeat: Duration::from_millis(50),
        }
    }

    /// Three nodes with the usual timeouts.
    pub(crate) fn without_faults(rules: Rules) -> PlanOptions {
        let second = Duration::from_secs(1);
        PlanOptions {
            nodes: 3,
            time_limit: second,
            interval: second,
            faults: Vec::new(),
            workload: "register".into(),
            ..PlanOptions::of_seed(0, rules)
        }
    }

    /// Its faults, without those that a cluster of `nodes` or a run of `time_limit` is too small for.
    pub fn faults_for(&self, nodes: usize, time_limit: Duration) -> Vec<FaultSpec> {
        let possible = self.faults.iter().filter(|spec| spec.check(nodes).is_ok());
        possible.take(time_limit.as_millis() as usize / 500).copied().collect()
    }
}

/// Everything that decides a run. Two runs of one plan are identical to the byte.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Plan {
    /// Decides the rest of the plan, and every random number of the run.
    pub seed: u64,
    /// What the caller chose.
    pub options: PlanOptions,
    /// Which fault is injected when.
    pub schedule: Schedule,
    /// What a search has changed in the schedule of the seed, in order.
    #[serde(skip)]
    pub variations: Vec<Variation>,
    /// The network without faults.
    pub network: NetworkQuality,
    /// If set, leaders answer reads by their lease, and clocks drift at most by this share.
    pub lease_drift: Option<f64>,
    /// The largest error of a clock's rate, in parts per million. Only leases depend on clocks.
    pub drift_ppm: u32,
    /// Number of clients.
    pub clients: usize,
    /// Mean pause of a client between two operations.
    pub client_pause: Duration,
    /// After so many milliseconds without a write, the state machine forgets the session of a client; if not set, after the usual time.
    pub session_timeout_ms: Option<u64>,
    /// How long clients are busy after a fault: at least a little longer than an election.
    pub busy_time: Duration,
    /// Shortest and longest time that the disk needs to sync, in microseconds.
    pub sync_us: (u64, u64),
    /// A node makes a snapshot after this many bytes of entries.
    pub snapshot_bytes: u64,
    /// Size of a log segment. Small, so that a log has several segments and removes some.
    pub segment_bytes: u64,
    /// Limits of the nodes. Small, so that runs reach every one.
    pub limits: Limits,
    /// Whether another node gets the messages to a node that is down, as if it had taken over its address.
    pub reuses_addresses: bool,
    /// Whether the faults prefer the same nodes, as if these ran on bad machines.
    pub has_weak_nodes: bool,
    /// What each sync of the weakest node takes longer until the faults are over, in microseconds.
    pub weak_disk_us: u64,
    /// Whether a partition that cuts the leader off moves to each new leader.
    pub moves_partitions: bool,
    /// Whether some messages that a partition stops arrive after its end.
    pub holds_messages: bool,
    /// Whether old requests of sessions arrive again, and reordered messages can be later than an election timeout.
    #[serde(default)]
    pub has_late_messages: bool,
    /// Whether a node is cut off at the end, and must catch up when nobody writes any more.
    pub leaves_behind: bool,
    /// Whether nodes try crashes on copies of their files, as with `rafture run --trial-crashes`.
    #[serde(default)]
    pub audits_disks: bool,
    /// Whether the healed cluster must add a member and remove it again.
    #[serde(default)]
    pub ends_with_change: bool,
}

/// Random limits. Each is often so small that it matters.
fn limits(random: &mut ChaCha8Rng) -> Limits {
    let mut choose = |values: [u64; 3]| values[random.random_range(0..3)];
    Limits {
        message_bytes_max: choose([1, 1, 2 << 10]) as usize,
        in_flight_messages_max: choose([1, 3, 8]) as usize,
        in_flight_bytes_max: choose([512, 4 << 10, 16 << 10]) as usize,
        uncommitted_bytes_max: choose([256, 32 << 10, 32 << 10]),
        chunk_bytes: choose([64, 256, 2 << 10]),
        keep_bytes: choose([0, 1 << 10, 8 << 10]),
        catch_up_bytes_max: choose([0, 2 << 10, 1 << 20]),
    }
}

/// A variation injects faults for so many milliseconds.
const VARIATION_MS: u64 = 2500;
/// Nodes that are not members at the start, and can be added.
pub(crate) const SPARES: usize = 2;

impl Plan {
    /// The plan of a seed.
    ///
    /// # Errors
    /// If the faults cannot be scheduled.
    pub fn new(seed: u64, options: PlanOptions) -> Result<Plan, ScheduleError> {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let PlanOptions { nodes, time_limit, interval, ref faults, .. } = options;
        let schedule = Schedule::random(random.random(), faults, interval, time_limit, nodes)?;
        let changes_clocks = faults.iter().any(|spec| spec.kind.simulated == Some(Simulated::Clock));
        // A third of the clusters read by lease, and their clocks stay within its bound.
        let lease_drift = random.random_bool(0.33).then_some(0.1);
        let drift_ppm = match (lease_drift, changes_clocks) {
            (Some(_), _) => 90_000,
            (None, true) => 500_000,
            (None, false) => 1000,
        };
        let is_lossless = random.random_bool(0.5);
        let network = NetworkQuality {
            delay_us: random.random_range(50..500),
            jitter_us: [100, 500, 3000][random.random_range(0..3)],
            loss: if is_lossless { 0.0 } else { random.random_range(0.0..0.03) },
            duplicates: if is_lossless { 0.0 } else { random.random_range(0.0..0.03) },
        };
        let sync_us = random.random_range(50..500);
        let has_weak_nodes = random.random_bool(0.5);
        let has_weak_disk = has_weak_nodes && nodes > 2 && random.random_bool(0.3);
        Ok(Plan {
            seed,
            options,
            network,
            lease_drift,
            drift_ppm,
            clients: random.random_range(4..=6),
            client_pause: Duration::from_millis(match random.random_bool(0.15) {
                true => random.random_range(2000..5000),
                false => random.random_range(200..700),
            }),
            session_timeout_ms: random.random_bool(0.3).then(|| random.random_range(1500..6000)),
            busy_time: Duration::from_millis(if random.random_bool(0.2) { 2000 } else { 300 }),
            sync_us: (sync_us, sync_us * 4),
            snapshot_bytes: random.random_range(1 << 10..3 << 10) << random.random_range(0..4),
            segment_bytes: [4 << 10, 8 << 10, 64 << 10][random.random_range(0..3)],
            limits: limits(&mut random),
            reuses_addresses: random.random_bool(0.25),
            leaves_behind: random.random_bool(0.3),
            has_weak_nodes,
            weak_disk_us: if has_weak_disk { random.random_range(50_000..LONGEST_SYNC_US) } else { 0 },
            moves_partitions: random.random_bool(0.5),
            schedule: match random.random_bool(0.5) {
                true => schedule.in_pairs(random.random()),
                false => schedule,
            },
            variations: Vec::new(),
            holds_messages: random.random_bool(0.3),
            has_late_messages: random.random_bool(0.3),
            audits_disks: random.random_bool(0.2),
            ends_with_change: random.random_bool(0.15),
        })
    }

    /// The plan in which the seed also decides the options.
    pub fn of_seed(seed: u64, rules: Rules) -> Plan {
        Plan::new(seed, PlanOptions::of_seed(seed, rules)).expect("all that a seed chooses is possible")
    }

    /// The same run until the time of the variation, with other faults from then on. Its fault must be possible in simulation.
    #[must_use]
    pub fn varied(&self, variation: Variation) -> Plan {
        let mut plan = self.clone();
        plan.variations.push(variation);
        let mut random = ChaCha8Rng::seed_from_u64(variation.seed.into());
        random.set_stream(1);
        let possible = self.possible_faults();
        let mut specs = vec![FaultSpec::of(variation.fault.kind)];
        specs.extend(&self.options.faults);
        specs.extend(possible.sample(&mut random, 2));
        specs.extend(possible.iter().find(|spec| spec.kind.simulated == Some(Simulated::Partition)));
        plan.schedule = variation.apply(&self.schedule, &specs, self.options.nodes, VARIATION_MS);
        plan
    }

    /// What its nodes are started with.
    pub(crate) fn settings(&self) -> Settings {
        let PlanOptions { nodes, rules, election_timeout, heartbeat, .. } = self.options;
        let Plan { seed, limits, lease_drift, snapshot_bytes, segment_bytes, audits_disks, .. } = *self;
        Settings {
            seed,
            nodes,
            rules,
            election_timeout,
            heartbeat,
            limits,
            lease_drift,
            snapshot_bytes,
            segment_bytes,
            audits_disks,
        }
    }

    /// Every kind of fault that can be simulated in a cluster of this size.
    pub(crate) fn possible_faults(&self) -> Vec<FaultSpec> {
        let all = fault::kinds_of_simulation().map(FaultSpec::of);
        all.filter(|spec| spec.check(self.options.nodes).is_ok()).collect()
    }

    /// The time at which all faults are over.
    pub(crate) fn faults_end(&self) -> Duration {
        // A shortened schedule has an end of its own.
        self.schedule.end.map_or(self.options.time_limit, |end| Duration::from_millis(end.at_ms))
    }
}
