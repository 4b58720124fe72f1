//! A cluster with a stable leader and no messages in flight. It is computed once for a setup, and every trial starts from a copy.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use rafture_node::raft::{Config, Configuration, Input, Limits, Output, Raft, Recovered, Role, Time};
use rafture_node::rules::Rules;

use super::world::{Node, World, index};
use super::{Conditions, Failover, LeaderFault, Setup, libraries};

/// Some ranges split votes forever, so a trial has at most this many events.
const EVENTS_MAX: u64 = 5_000_000;

/// The first node leads, and all others follow it.
pub struct Settled<'a> {
    pub(super) setup: &'a Setup,
    pub(super) conditions: &'a Conditions,
    nodes: Vec<Node>,
    /// The time of the leader's last heartbeat, in nanoseconds.
    time: u64,
}

impl<'a> Settled<'a> {
    /// Elects the first node.
    pub fn new(setup: &'a Setup) -> Settled<'a> {
        static NONE: Conditions =
            Conditions { syncs: None, round_trips: None, lease_ns: None, has_client: false, library: None };
        Settled::with(setup, &NONE)
    }

    /// The same with further conditions.
    pub fn with(setup: &'a Setup, conditions: &'a Conditions) -> Settled<'a> {
        let live = setup.nodes() - setup.down;
        let mut nodes: Vec<Node> =
            (0..setup.nodes()).map(|node| Node::new(raft(setup, node), node < live)).collect();
        // Once to be elected, and once so that all nodes know what is committed.
        let mut time = Time(0);
        for _ in 0..2 {
            time = nodes[0].raft.deadline();
            exchange(&mut nodes, Input::Tick, time);
        }
        assert_eq!(nodes[0].raft.status().role, Role::Leader, "there is no other candidate");
        Settled { setup, conditions, nodes, time: time.0 }
    }

    /// A place to run any number of trials, one after the other.
    pub fn arena(&self) -> Arena<'_> {
        Arena { settled: self, world: World::new(self.setup, self.conditions, self.nodes.clone(), self.time) }
    }
}

/// Runs trials.
pub struct Arena<'a> {
    settled: &'a Settled<'a>,
    world: World<'a>,
}

impl Arena<'_> {
    /// The leader fails at a random moment between two heartbeats. `None` if it was replaced before, because the cluster is not stable.
    pub fn fail(&mut self, failure: LeaderFault, seed: u64) -> Option<Failover> {
        if let Some(library) = self.settled.conditions.library {
            let (trial, winner) = libraries::fail(self.settled.setup, self.settled.conditions, library, seed);
            self.world.seen.leader = winner;
            return Some(trial);
        }
        let failed = self.run_healthy(seed)?;
        self.world.fail(0, failure);
        let end = failed + self.settled.setup.time_limit_ns();
        self.world.run(end, EVENTS_MAX, |seen| seen.write.is_none() || seen.heartbeat.is_none());
        let seen = &self.world.seen;
        let since = |at: Option<u64>| at.map(|at| at - failed);
        Some(Failover {
            detected_ns: since(seen.detected),
            heartbeat_ns: since(seen.heartbeat),
            write_ns: since(seen.write),
            elections: seen.elections.len() as u32,
            split_votes: seen.elections.iter().filter(|term| !seen.won.contains(term)).count() as u32,
        })
    }

    /// The node that has won the last election of the last trial.
    pub fn winner(&self) -> Option<usize> {
        self.world.seen.leader
    }

    /// A node of a healthy cluster stalls. Returns whether this causes an election; `None` as in [`Arena::fail`].
    pub fn stall(&mut self, node: usize, duration_ns: u64, seed: u64) -> Option<bool> {
        let began = self.run_healthy(seed)?;
        let Settled { setup, conditions, time, .. } = *self.settled;
        // The lease runs from the answers to the last heartbeat. The core has none, so it is counted here.
        let silent_ns = (began - time) % setup.heartbeat_ns + duration_ns;
        if node == 0 && conditions.lease_ns.is_some_and(|lease_ns| silent_ns > lease_ns) {
            return Some(true);
        }
        self.world.stall(node, began + duration_ns);
        // By then all nodes have timed out that would do so.
        let end = began + duration_ns + 2 * setup.longest_timeout() + 4 * setup.longest_delay();
        self.world.run(end, EVENTS_MAX, |seen| seen.elections.is_empty());
        Some(!self.world.seen.elections.is_empty())
    }

    /// Nothing fails for this long. Returns the number of terms with a candidate.
    pub fn quiet(&mut self, duration_ns: u64, seed: u64) -> u64 {
        self.world.reset(&self.settled.nodes, seed);
        self.world.run(self.settled.time + duration_ns, u64::MAX, |_| true);
        self.world.seen.elections.len() as u64
    }

    /// Runs the cluster for a few heartbeats, and on to a random moment before the next one. Returns that moment.
    fn run_healthy(&mut self, seed: u64) -> Option<u64> {
        let setup = self.settled.setup;
        self.world.reset(&self.settled.nodes, seed);
        let heartbeats = 2 + setup.longest_delay() / setup.heartbeat_ns;
        let moment = (heartbeats as f64 + self.world.random()) * setup.heartbeat_ns as f64;
        let moment = self.settled.time + moment as u64;
        if setup.short_logs > 0 {
            let last_heartbeat = self.settled.time + heartbeats * setup.heartbeat_ns;
            self.world.run(last_heartbeat, EVENTS_MAX, |seen| seen.elections.is_empty());
            self.world.shorten_logs(setup.short_logs);
        }
        self.world.run(moment, EVENTS_MAX, |seen| seen.elections.is_empty());
        (self.world.seen.elections.is_empty() && self.world.leads(0)).then_some(moment)
    }
}

fn raft(setup: &Setup, node: usize) -> Raft {
    let members: BTreeMap<_, _> = setup.ids().map(|id| (id, String::new())).collect();
    let (low, high) = setup.timeouts_ns[node];
    let config = Config {
        id: setup.ids().nth(node).expect("a node"),
        configuration: Configuration::of(members),
        election_timeout: (Duration::from_nanos(low), Duration::from_nanos(high)),
        heartbeat: Duration::from_nanos(setup.heartbeat_ns),
        pre_vote: setup.pre_vote,
        limits: Limits::DEFAULT,
        lease_drift: None,
        seed: 1,
        life: 1,
        rules: Rules::ALL,
    };
    Raft::new(config, Recovered::default(), Time(0))
}

/// The first node receives an input, and all messages and writes that follow take no time. Messages to nodes outside of the slice are lost.
pub(super) fn exchange(nodes: &mut [Node], input: Input, now: Time) {
    let mut pending: VecDeque<(usize, Input)> = VecDeque::from([(0, input)]);
    while let Some((node, input)) = pending.pop_front() {
        for output in nodes[node].raft.step(input, now) {
            match output {
                Output::Write(write) => pending.push_back((node, Input::Written(write.id))),
                Output::Send(message) if index(message.to) < nodes.len() => {
                    pending.push_back((index(message.to), Input::Receive(message)));
                }
                _ => {}
            }
        }
    }
}
