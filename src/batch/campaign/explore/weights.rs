//! The random choices of a night, each with its reason. In a table, each value has its weight.
//!
//! Measure a change with `cargo xtask record regressions --marks --nights`, and confirm it without `--marks`.

use rafture_nemesis::fault::Target;

pub(super) type Table<T> = &'static [(T, u32)];

/// The share of the drawn runs that visit situations. The others have random faults, which find what nobody has thought of.
/// Those are shorter and often have a single node, so each of them costs less than a tour.
pub(super) const TOUR_SHARE: f64 = 0.45;
/// The same until each sequence has had a visit. A system with slow elections needs several minutes for that.
pub(super) const FIRST_TOUR_SHARE: f64 = 0.9;

/// What differs between runs that visit situations and runs with random faults.
pub(super) struct Profile {
    /// The number of nodes. Each other size has the weight 1.
    pub(super) nodes: Table<usize>,
    /// A workload has the weight of its number of different requests, to this power.
    pub(super) variety_power: u32,
    /// How many workloads share the run.
    pub(super) workloads: Table<usize>,
    /// Each workload needs this many operations a second. Otherwise one of its requests may never succeed in a short run.
    pub(super) workload_rate: f64,
    /// The chance of each option to differ from its plain value.
    pub(super) option_share: Table<f64>,
    /// The chance that a drawn option stays although it gives up durability.
    pub(super) without_durability: f64,
}

pub(super) const TOUR: Profile = Profile {
    // Three nodes are cheapest. The situations that need five bring further tours of that size.
    nodes: &[(3, 330), (5, 50), (1, 12)],
    // A situation tests Raft more than the kinds of requests.
    variety_power: 1,
    // A stale read needs a write and a read of the same key within a moment, so the rate must not be spread too thin.
    workloads: &[(2, 4), (4, 1)],
    // Bursts add to it.
    workload_rate: WORKLOAD_RATE_MIN / 2.0,
    // Small thresholds cost CPU time, and an early commit can repair what a situation has left. Those for snapshots are set apart from this.
    option_share: &[(0.3, 3), (0.9, 1)],
    // Without syncs, a power loss is unfair, and a slow disk delays nothing.
    without_durability: 0.0,
};

pub(super) const RANDOM: Profile = Profile {
    // A single node is cheap, and often has code of its own.
    nodes: &[(3, 45), (1, 35), (5, 16)],
    // Bugs lie between two kinds of requests, so a workload counts by its pairs.
    variety_power: 2,
    // Few runs reach a rare state, so each should ask much of it.
    workloads: &[(1, 1), (4, 1), (6, 2)],
    workload_rate: WORKLOAD_RATE_MIN,
    // One option can hide the bug of another, so runs have few or many of them.
    option_share: &[(0.2, 1), (0.6, 1), (0.9, 1)],
    // Such runs are quick, but can have no power loss.
    without_durability: 0.25,
};

pub(super) const RESTARTS: Profile = Profile {
    nodes: &[],
    // Requests such as a compaction bring files and steps of their own.
    variety_power: 4,
    // Small thresholds and batches give more states on the disk.
    option_share: &[(0.5, 1), (0.9, 2)],
    without_durability: 0.0,
    ..RANDOM
};
/// The sizes of the runs of `restarts`, in turn. A single node has no peer that could repair its mistake.
pub(super) const RESTARTS_NODES: [usize; 3] = [3, 1, 3];
/// One drawn run in so many is of that kind, beginning with the first.
pub(super) const RESTARTS_TURN: usize = 4;
/// One in so many has crash images. While many points are untried, their tests take longer than the run, and the situations need time too.
pub(super) const IMAGES_TURN: usize = 2;
/// Few operations keep the run cheap. Many make batches, and overlap with the work in the background.
pub(super) const RESTARTS_RATE: Table<f64> = &[(100.0, 2), (400.0, 1)];

/// The chance that a tour changes the options for snapshots although none of its situations needs one. Any crash may then meet a snapshot.
pub(super) const FREQUENT_SNAPSHOTS: f64 = 0.5;

/// The chance of the shortest safe election timeout. It gives more elections, but users run the usual one.
pub(super) const SHORT_ELECTIONS: f64 = 0.7;
/// Servers demand a heartbeat of at most this fraction of the election timeout.
pub(super) const HEARTBEATS_PER_TIMEOUT: u64 = 5;
/// The timeout of the clients, as a multiple of the usual one. A patient client sees what a node answers after a fault.
pub(super) const PATIENCE: Table<Option<f64>> = &[(None, 3), (Some(2.0), 1), (Some(4.0), 1)];
/// With one client, the last write before a crash is known. Many clients make batches.
pub(super) const CLIENTS_PER_NODE: Table<usize> = &[(1, 1), (4, 1), (12, 1)];

/// The operations of a tour in the time of one failover. Bursts meet the short states, so more only take CPU time from other clusters.
pub(super) const OPERATIONS_PER_FAILOVER: Table<f64> = &[(7.0, 6), (14.0, 3), (40.0, 1)];
/// A tour needs this rate, so that each node gets reads and writes in each step.
pub(super) const TOUR_RATE_MIN: f64 = 20.0;
/// With slow elections, half of it is enough. The steps are long, and each operation in an outage costs a connection.
pub(super) const SLOW_FAILOVER_S: f64 = 2.0;
/// A saturated system works in batches, so this share of its capacity can already take most of its CPU time.
pub(super) const TOUR_LOAD_MAX: f64 = 0.3;
/// A tour takes about this long, so that its start and its checks are a small part. Much longer ones are slow to shrink.
pub(super) const TOUR_S: f64 = 20.0;
/// A tour usually takes this share of its time limit, because its waits end early.
pub(super) const TOUR_USUAL_SHARE: f64 = 0.25;

/// The rate of a run with random faults.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Load {
    /// Later writes repair many mistakes, so some runs have only this many operations a second.
    Idle(f64),
    /// A share of the capacity. Low rates leave room for more clusters, and so for more faults.
    Share(f64),
    /// Queues fill up only under a closed loop.
    Saturated,
}

pub(super) const LOADS: Table<Load> = &[
    (Load::Idle(4.0), 1),
    (Load::Idle(8.0), 1),
    (Load::Share(0.03), 7),
    (Load::Share(0.06), 7),
    (Load::Share(0.12), 4),
    (Load::Share(0.3), 2),
    (Load::Saturated, 2),
];
/// With fewer operations a second, a workload may never succeed with one of its requests in a short run.
pub(super) const WORKLOAD_RATE_MIN: f64 = 20.0;

/// The number of kinds of faults in a run. With few kinds, each of them comes often.
pub(super) const KINDS: Table<usize> = &[(0, 1), (1, 4), (2, 5), (3, 3), (4, 1)];
/// The chance of a long run with all frequent kinds. Some bugs need a cluster with a past.
pub(super) const LONG_RUN: f64 = 0.04;
/// The chance that targets and pace are left to the run. Only then does it add faults at critical moments.
pub(super) const OPEN_FAULTS: f64 = 0.3;
/// The chance that the length of a fault is left to the run, which varies it.
pub(super) const OPEN_LENGTH: f64 = 0.3;
/// The time between two faults, in recovery times. With 1, the next fault often meets the recovery.
pub(super) const INTERVALS: Table<f64> = &[(1.0, 1), (2.0, 1), (3.0, 1)];
/// The least length of a run in seconds. Short runs try more settings, and long ones collect more data.
pub(super) const LENGTHS_S: Table<f64> = &[(6.0, 1), (10.0, 1), (16.0, 1)];
/// An idle run is this many times as long, so that each kind of operation succeeds.
pub(super) const IDLE_STRETCH: f64 = 2.5;
/// The time after the last fault, in failovers. A node that is stuck shows only in a long time without faults.
pub(super) const RECOVERY_TIMES: Table<f64> = &[(1.0, 3), (6.0, 1)];

/// How a kind of fault is drawn.
pub(super) struct Kind {
    pub(super) weight: u32,
    /// A smaller cluster does not get it.
    pub(super) nodes_min: usize,
    /// `""` leaves the shape to the run. A kind without shapes here also gets no length and no target.
    pub(super) shapes: Table<&'static str>,
    /// In failovers: some end before an election, and some after several.
    pub(super) lengths: Table<f64>,
}

pub(super) fn kind(name: &str) -> Kind {
    const PLAIN: Kind = Kind { weight: 2, nodes_min: 1, shapes: &[], lengths: &[] };
    const AIMED: Kind = Kind { shapes: &[("", 1)], ..PLAIN };
    match name {
        // Each crash tries another point, and a server has hundreds.
        "crash-point" => {
            Kind { weight: 5, shapes: &[("", 1), ("kill", 1)], lengths: &[(3.0, 1), (6.0, 1)], ..PLAIN }
        }
        // Restarts and elections run most of the code for recovery.
        "kill" => Kind {
            weight: 4,
            shapes: &[("", 3), ("gentle", 1)],
            lengths: &[(0.2, 2), (2.0, 1), (6.0, 1)],
            ..PLAIN
        },
        "power-loss" => Kind { weight: 4, lengths: &[(0.2, 1), (2.0, 1)], ..AIMED },
        "pause" => Kind { weight: 3, lengths: &[(0.5, 1), (1.5, 1), (4.0, 1)], ..AIMED },
        "partition" => Kind {
            weight: 4,
            nodes_min: 2,
            shapes: &[("", 1), ("isolate", 2)],
            lengths: &[(0.5, 1), (2.0, 1), (4.0, 1), (10.0, 1)],
        },
        "slow-disk" => Kind { shapes: &[("", 2), ("hang", 1), ("stall", 1)], ..PLAIN },
        "torn-write" => AIMED,
        // TCP hides most of these from the server.
        "delay" | "loss" => Kind { weight: 1, nodes_min: 2, ..AIMED },
        "reorder" | "duplicate" | "reset" => Kind { weight: 1, nodes_min: 2, ..PLAIN },
        "hold" | "transfer" | "membership" | "wipe" | "swap-addresses" => Kind { nodes_min: 3, ..PLAIN },
        _ => PLAIN,
    }
}

/// Leader and follower run different code. `None` leaves the target to the run.
pub(super) const TARGETS: Table<Option<Target>> =
    &[(None, 1), (Some(Target::Leader), 2), (Some(Target::Follower), 2), (Some(Target::All), 1)];
pub(super) const TARGETS_WITHOUT_ROLES: Table<Option<Target>> =
    &[(None, 1), (Some(Target::One), 1), (Some(Target::All), 1)];
