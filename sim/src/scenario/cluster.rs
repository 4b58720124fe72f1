//! What a scenario can do with its cluster: the labs' `checkOneLeader`, `one`, `disconnect` and so on, in virtual time.

use std::collections::BTreeSet;
use std::time::Duration;

use rafture_nemesis::fault::FaultSpec;
use rafture_nemesis::hosts::Link;
use rafture_node::raft::{EntryId, Index, Limits, Role, Term};
use rafture_node::resp::Reply;
use rafture_node::rules::Rules;
use rand::RngExt;

use crate::client;
use crate::disk::Crash;
use crate::network::Impairment;
use crate::plan::{NetworkQuality, Plan, PlanOptions};
use crate::run::{Finding, Outcome};
use crate::world::World;

/// The time that the labs allow for an election, in milliseconds.
pub(super) const ELECTION: u64 = 1000;
/// How often a scenario checks a condition, in milliseconds.
const CHECK_INTERVAL: u64 = 10;

/// The cluster of a scenario. Nodes have numbers from 0, and names from `n1`.
pub(super) struct TestCluster {
    pub(super) world: World,
    pub(super) nodes: usize,
    /// Messages and bytes before the last `reset_message_count`.
    counted: (u64, u64),
}

/// Small, so that scenarios reach every limit.
pub(super) const LIMITS: Limits = Limits {
    message_bytes_max: 1 << 10,
    in_flight_messages_max: 8,
    in_flight_bytes_max: 4 << 10,
    uncommitted_bytes_max: 32 << 10,
    chunk_bytes: 1 << 10,
    keep_bytes: 2 << 10,
    catch_up_bytes_max: 2 << 10,
};

type Checked = Result<(), String>;

impl TestCluster {
    pub(super) fn new(nodes: usize, seed: u64, rules: Rules, traced: bool) -> TestCluster {
        let options = PlanOptions {
            nodes,
            time_limit: Duration::from_secs(1),
            interval: Duration::from_secs(1),
            faults: Vec::<FaultSpec>::new(),
            workload: "register".into(),
            rules,
            election_timeout: (Duration::from_millis(150), Duration::from_millis(300)),
            heartbeat: Duration::from_millis(50),
        };
        let mut plan = Plan::new(seed, options).expect("a schedule without faults");
        plan.network = NetworkQuality { delay_us: 100, jitter_us: 400, loss: 0.0, duplicates: 0.0 };
        (plan.lease_drift, plan.drift_ppm, plan.clients) = (None, 1000, 0);
        (plan.sync_us, plan.snapshot_bytes) = ((100, 300), u64::MAX);
        (plan.limits, plan.segment_bytes, plan.reuses_addresses) = (LIMITS, 8 << 10, false);
        TestCluster { world: World::new(&plan, traced), nodes, counted: (0, 0) }
    }

    /// Restarts all nodes. From now on they make a snapshot after this many bytes of entries.
    pub(super) fn snapshot_every(&mut self, bytes: u64) {
        self.world.plan.snapshot_bytes = bytes;
        for node in 0..self.nodes {
            self.crash(node);
            self.start(node);
        }
    }

    pub(super) fn finish(mut self, result: Checked) -> Outcome {
        let broken = self.world.broken.take().map(Finding::Invariant);
        let finding = broken.or(result.err().map(Finding::Scenario));
        Outcome::of(self.world, finding)
    }

    /// Adds a line to the trace that says what the scenario does.
    pub(super) fn note(&mut self, text: &str) {
        let now = self.world.now;
        self.world.trace.add(now, "scenario", || text.to_owned());
    }

    pub(super) fn wait(&mut self, milliseconds: u64) {
        let until = self.world.now + milliseconds * 1_000_000;
        self.world.run_until(until);
    }

    /// Waits until a condition holds, at most `limit` milliseconds.
    pub(super) fn wait_for(
        &mut self,
        limit: u64,
        what: &str,
        mut holds: impl FnMut(&TestCluster) -> bool,
    ) -> Checked {
        for _ in 0..=limit / CHECK_INTERVAL {
            if holds(self) {
                return Ok(());
            }
            if self.world.broken.is_some() {
                return Err("an invariant does not hold".into());
            }
            self.wait(CHECK_INTERVAL);
        }
        Err(format!("not within {limit} ms: {what}"))
    }

    /// A random number less than `below`.
    pub(super) fn random(&mut self, below: u64) -> u64 {
        self.world.random.random_range(0..below.max(1))
    }

    pub(super) fn chance(&mut self, probability: f64) -> bool {
        self.world.random.random_bool(probability)
    }

    // ---- network and processes ----

    pub(super) fn disconnect(&mut self, node: usize) {
        let all = self.world.nodes.len();
        let links = Link::all(all).filter(|link| link.from == node || link.to == node).collect();
        self.note(&format!("n{} is cut off", node + 1));
        self.world.network.cuts.insert(node as u64, links);
    }

    pub(super) fn connect(&mut self, node: usize) {
        self.note(&format!("n{} is connected again", node + 1));
        self.world.network.cuts.remove(&(node as u64));
    }

    pub(super) fn is_connected(&self, node: usize) -> bool {
        !self.world.network.cuts.contains_key(&(node as u64))
    }

    /// Splits the cluster: these nodes on one side, the others on the other.
    pub(super) fn partition(&mut self, side: &[usize]) {
        let all = self.world.nodes.len();
        let apart = |link: &Link| side.contains(&link.from) != side.contains(&link.to);
        let names: Vec<String> = side.iter().map(|node| format!("n{}", node + 1)).collect();
        self.note(&format!("{} cannot communicate with the others", names.join(" ")));
        self.world.network.cuts.insert(u64::MAX, Link::all(all).filter(apart).collect());
    }

    pub(super) fn heal(&mut self) {
        self.note("all links work again");
        self.world.network.cuts.clear();
    }

    /// The labs' unreliable network: up to 26 ms of delay, and every tenth message is lost. With `reordering`, two of three
    /// messages arrive late and out of order.
    pub(super) fn unreliable(&mut self, reordering: bool) {
        let all: BTreeSet<usize> = (0..self.world.nodes.len()).collect();
        let reordered = if reordering { 0.66 } else { 0.0 };
        let impairment = Impairment { delay_us: 26_000, loss: 0.1, duplicates: 0.0, reordered };
        self.world.network.impairments.insert(0, (all, impairment));
    }

    pub(super) fn reliable(&mut self) {
        self.world.network.impairments.clear();
    }

    /// Delays messages by up to this many milliseconds.
    pub(super) fn slow(&mut self, milliseconds: u64) {
        let all: BTreeSet<usize> = (0..self.world.nodes.len()).collect();
        let impairment = Impairment { delay_us: milliseconds * 1000, ..Impairment::default() };
        self.world.network.impairments.insert(0, (all, impairment));
    }

    pub(super) fn crash(&mut self, node: usize) {
        self.world.crash(node, Crash::Process, 0);
    }

    pub(super) fn start(&mut self, node: usize) {
        self.world.start(node);
    }

    pub(super) fn is_up(&self, node: usize) -> bool {
        self.world.nodes[node].running.is_some()
    }

    // ---- state of the nodes ----

    pub(super) fn term(&self, node: usize) -> Term {
        self.world.nodes[node].replica().map_or(Term(0), |replica| replica.raft().status().term)
    }

    pub(super) fn commit(&self, node: usize) -> Index {
        self.world.nodes[node].replica().map_or(Index(0), |replica| replica.raft().commit())
    }

    pub(super) fn last(&self, node: usize) -> EntryId {
        self.world.nodes[node].replica().map_or(EntryId::default(), |replica| replica.raft().last())
    }

    pub(super) fn log_bytes(&self, node: usize) -> u64 {
        self.world.nodes[node].replica().map_or(0, |replica| replica.raft().log_bytes())
    }

    /// The nodes that believe that they lead.
    pub(super) fn leaders(&self) -> Vec<usize> {
        let leads = |node: &usize| {
            let replica = self.world.nodes[*node].replica();
            replica.is_some_and(|replica| replica.raft().status().role == Role::Leader)
        };
        (0..self.nodes).filter(leads).collect()
    }

    /// The connected node that leads in the latest term.
    fn leader(&self) -> Option<usize> {
        let connected = self.leaders().into_iter().filter(|&node| self.is_connected(node));
        connected.max_by_key(|&node| self.term(node))
    }

    /// Waits for a leader among the connected nodes, as long as the labs allow.
    pub(super) fn one_leader(&mut self) -> Result<usize, String> {
        self.wait_for(5 * ELECTION, "a leader", |cluster| cluster.leader().is_some())?;
        Ok(self.leader().expect("it was just there"))
    }

    /// Checks that no connected node leads.
    pub(super) fn no_leader(&mut self) -> Checked {
        match self.leaders().into_iter().find(|&node| self.is_connected(node)) {
            Some(node) => Err(format!("n{} leads without a quorum", node + 1)),
            None => Ok(()),
        }
    }

    // ---- commands ----

    /// Sends a command to a node, and returns the number under which the reply will be found.
    pub(super) fn submit(&mut self, node: usize, words: &[&str]) -> u64 {
        self.world.submit(node, client::request(&[words], false))
    }

    pub(super) fn reply(&self, number: u64) -> Option<&Reply> {
        self.world.replies.get(&number)
    }

    pub(super) fn succeeded(&self, number: u64) -> bool {
        self.reply(number).is_some_and(|reply| !matches!(reply, Reply::Error(_)))
    }

    pub(super) fn wait_for_reply(&mut self, number: u64) -> Checked {
        // Checked more often than other conditions, since the next command waits for this reply.
        let end = self.world.now + 5_000_000_000;
        while self.reply(number).is_none() && self.world.now < end && self.world.broken.is_none() {
            let next = self.world.now + 100_000;
            self.world.run_until(next);
        }
        ensure(self.reply(number).is_some(), || "no reply within 5 s".into())
    }

    /// The labs' `one`: a leader accepts the command, and `expected` nodes commit it within 10 s. Returns the commit index.
    pub(super) fn one(&mut self, command: &str, expected: usize) -> Result<Index, String> {
        let end = self.world.now + 10_000_000_000;
        while self.world.now < end && self.world.broken.is_none() {
            let Some(leader) = self.leader() else {
                self.wait(CHECK_INTERVAL);
                continue;
            };
            let number = self.submit(leader, &["RPUSH", "log", command]);
            let _ = self.wait_for(2000, "a reply", |cluster| cluster.reply(number).is_some());
            if !self.succeeded(number) {
                self.wait(CHECK_INTERVAL);
                continue;
            }
            let index = self.commit(leader);
            let have = |cluster: &TestCluster| {
                (0..cluster.nodes).filter(|&node| cluster.commit(node) >= index).count() >= expected
            };
            if self.wait_for(2000, "the commit", have).is_ok() {
                return Ok(index);
            }
        }
        Err(format!("{expected} nodes did not commit `{command}` within 10 s"))
    }

    /// The committed commands in the state of a node.
    pub(super) fn agreed(&self, node: usize) -> Vec<String> {
        let Some(replica) = self.world.nodes[node].replica() else {
            return Vec::new();
        };
        let command = rafture_node::machine::Command::LRange("log".into(), 0, -1);
        match replica.machine().read(&command) {
            Reply::Array(values) => {
                let text = |value: Reply| match value {
                    Reply::Bulk(text) => String::from_utf8_lossy(&text).into_owned(),
                    other => format!("{other:?}"),
                };
                values.into_iter().map(text).collect()
            }
            _ => Vec::new(),
        }
    }

    // ---- messages ----

    pub(super) fn reset_message_count(&mut self) {
        self.counted = (self.world.messages, self.world.message_bytes);
    }

    /// RPCs between nodes since the last reset, and their bytes. A request and its reply are one RPC, as in the labs.
    pub(super) fn calls(&self) -> (u64, u64) {
        ((self.world.messages - self.counted.0).div_ceil(2), self.world.message_bytes - self.counted.1)
    }
}

pub(super) fn ensure(holds: bool, error: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err(error()) }
}
