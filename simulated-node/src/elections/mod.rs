//! Simulates elections: hundreds of thousands of leader failures, each until the next leader commits a write, and time without failures.
//!
//! The Raft core is the one of the node, on virtual time. This file has the inputs and results. `settled` is a cluster with a leader, where every
//! trial starts; `world` delivers messages and runs timers; `link` models packet loss; `stalls` counts false elections;
//! `distribution` has measured durations; `libraries` has the elections of hashicorp/raft and etcd; `closed_form` is a formula to compare with.

pub mod closed_form;
mod distribution;
mod libraries;
mod link;
mod settled;
mod stalls;
mod world;

use rafture_node::raft::NodeId;
use rand_chacha::ChaCha8Rng;

pub use distribution::Distribution;
pub use link::{Delay, LinkSpec};
pub use settled::{Arena, Settled};
pub use stalls::{Silence, Stalls, stalls};

/// A cluster with its network, disks and clocks.
#[derive(Debug, Clone, PartialEq)]
pub struct Setup {
    /// Range of election timeouts of each node, in nanoseconds.
    pub timeouts_ns: Vec<(u64, u64)>,
    /// Time between heartbeats, in nanoseconds.
    pub heartbeat_ns: u64,
    /// Whether nodes use PreVote.
    pub pre_vote: bool,
    /// The link from each node (row) to each other one (column).
    pub links: Vec<Vec<LinkSpec>>,
    /// Whether lost packets are sent again, as TCP does.
    pub retransmits: bool,
    /// Duration of a disk sync.
    pub sync: Delay,
    /// How long a new leader waits before its first message. LogCabin syncs an entry before it sends it; our node sends at once.
    pub before_first: Delay,
    /// Speed of each clock; 1,000,000 is correct.
    pub rates_ppm: Vec<u64>,
    /// The last nodes are down all the time.
    pub down: usize,
    /// The last live nodes miss one or more entries when the leader fails, so they cannot win the next election. This needs correct clocks.
    pub short_logs: usize,
}

/// What a cluster has beyond its [`Setup`].
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Conditions {
    /// Each sync is drawn from this, and not from [`Setup::sync`].
    pub syncs: Option<Distribution>,
    /// Each message takes half of a round trip that is drawn from this, and not the delay of its link.
    pub round_trips: Option<Distribution>,
    /// A leader steps down if no majority has answered it for this many nanoseconds.
    pub lease_ns: Option<u64>,
    /// An outage ends with the write of a client. That follows the first entry of the new leader, so it takes a further round trip.
    pub has_client: bool,
    /// After a failure, the nodes elect as those of this library do.
    pub library: Option<Library>,
}

/// A library whose election has a model of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Library {
    /// hashicorp/raft.
    Hashicorp,
    /// etcd-io/raft.
    Etcd,
}

impl Conditions {
    /// The duration of one sync.
    fn sync_ns(&self, setup: &Setup, random: &mut ChaCha8Rng) -> u64 {
        match &self.syncs {
            Some(syncs) => syncs.draw_above(0.0, random) as u64,
            None => setup.sync.draw(random),
        }
    }

    /// What a link is like for one message.
    fn link(&self, usual: LinkSpec, random: &mut ChaCha8Rng) -> LinkSpec {
        let Some(round_trips) = &self.round_trips else { return usual };
        LinkSpec {
            delay: Delay { base_ns: round_trips.draw_above(0.0, random) as u64 / 2, tail_ns: 0 },
            ..usual
        }
    }
}

/// How a leader fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaderFault {
    /// Its process is killed.
    Kill,
    /// Its process is paused.
    Pause,
    /// It is partitioned from all other nodes.
    CutOff,
    /// Its links get slower by this many nanoseconds, in both directions.
    Slow(u64),
}

/// The election after a leader failure. Times are in nanoseconds since the failure, `None` if the event did not happen before the trial was stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Failover {
    /// The first follower timed out.
    pub detected_ns: Option<u64>,
    /// A follower received a heartbeat of the new leader.
    pub heartbeat_ns: Option<u64>,
    /// The new leader committed an entry.
    pub write_ns: Option<u64>,
    /// Terms with a candidate.
    pub elections: u32,
    /// Those of them that no candidate won.
    pub split_votes: u32,
}

impl Setup {
    /// A cluster of equal nodes and links, with correct clocks and disks that take no time.
    pub fn uniform(nodes: usize, timeout_ns: (u64, u64), heartbeat_ns: u64, link: LinkSpec) -> Setup {
        Setup {
            timeouts_ns: vec![timeout_ns; nodes],
            heartbeat_ns,
            pre_vote: true,
            links: vec![vec![link; nodes]; nodes],
            retransmits: true,
            sync: Delay::default(),
            before_first: Delay::default(),
            rates_ppm: vec![1_000_000; nodes],
            down: 0,
            short_logs: 0,
        }
    }

    /// Number of nodes.
    pub fn nodes(&self) -> usize {
        self.timeouts_ns.len()
    }

    /// An estimate from above for the false elections per hour that jitter and loss cause. A simulation needs seconds to show one a day.
    pub fn network_elections_max(&self) -> f64 {
        let (heartbeat, followers) = (self.heartbeat_ns as f64, (self.nodes() - 1) as f64);
        let shortest = self.timeouts_ns.iter().map(|(low, _)| *low).min().unwrap_or(0) as f64;
        let late = |link: &LinkSpec| link.share_later_than(shortest - heartbeat, heartbeat);
        // The heartbeat or its answer can be late.
        let one = 2.0 * followers * self.links.iter().flatten().map(late).fold(0.0, f64::max);
        // With PreVote, a second follower must miss the leader at the same time.
        let share = if self.pre_vote { one.min(one * one * shortest / heartbeat) } else { one };
        share * 3.6e12 / heartbeat
    }

    /// Mean round trip between two nodes, in nanoseconds.
    fn round_trip(&self, from: usize, to: usize) -> u64 {
        self.links[from][to].delay.mean_ns() + self.links[to][from].delay.mean_ns()
    }

    /// The longest mean delay between two live nodes, in nanoseconds.
    fn longest_delay(&self) -> u64 {
        let live = 0..self.nodes() - self.down;
        let pairs = live.clone().flat_map(|from| live.clone().map(move |to| (from, to)));
        let delays =
            pairs.filter(|(from, to)| from != to).map(|(from, to)| self.links[from][to].delay.mean_ns());
        delays.max().unwrap_or(0)
    }

    /// When a trial is stopped. In narrow ranges votes are split many times.
    fn time_limit_ns(&self) -> u64 {
        let is_narrow = self.timeouts_ns.iter().all(|(low, high)| high - low < low / 10);
        let timeouts = if is_narrow { 4000 } else { 20 };
        timeouts * self.longest_timeout() + 5_000_000_000
    }

    fn longest_timeout(&self) -> u64 {
        self.timeouts_ns.iter().map(|(_, high)| *high).max().unwrap_or(0)
    }

    fn ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.nodes() as u32).map(NodeId)
    }
}
