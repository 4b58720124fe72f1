//! What a scenario can do with its cluster: the labs' `checkOneLeader`, `one`, `disconnect` and so on, in virtual time.
//!
//! Times are the labs' milliseconds, in which the longest election timeout is 300. They are scaled to the timeout of the library.

use rafture_adaptor::{Answer, Input, Micros};

use crate::node_set::{NODES_MAX, NodeSet};
use crate::switch::Switch;
use crate::world::{Effect, Impairment, NEVER, World};

/// The time that the labs allow for an election.
pub(super) const ELECTION: u64 = 1000;
/// With regular snapshots, each node makes one after this many commands.
const SNAPSHOT_COMMANDS: usize = 10;

/// The cluster of a scenario. Nodes have numbers from 0, and names from `n1`.
pub(super) struct Lab<'a> {
    pub(super) world: World<'a>,
    pub(super) nodes: usize,
    disconnected: NodeSet,
    /// One side of a partition.
    side: NodeSet,
    /// With regular snapshots: the length of each list at its last one.
    snapshots: Option<[usize; NODES_MAX]>,
    /// Messages before the last `reset_message_count`.
    counted: u64,
}

type Checked = Result<(), String>;

impl<'a> Lab<'a> {
    pub(super) fn new(world: World<'a>) -> Lab<'a> {
        Lab {
            nodes: world.case.nodes,
            world,
            disconnected: NodeSet::NONE,
            side: NodeSet::NONE,
            snapshots: None,
            counted: 0,
        }
    }

    /// An adaptor may report its first status at its first tick.
    pub(super) fn has_roles(&mut self) -> bool {
        self.world.wait_for(self.time(ELECTION), |world| world.status(0).role.is_some())
            || self.world.end.is_some()
    }

    pub(super) fn promises(&self, promise: Switch) -> bool {
        self.world.switches.has(promise)
    }

    pub(super) fn time(&self, milliseconds: u64) -> Micros {
        milliseconds * self.world.timeout / 300
    }

    pub(super) fn note(&mut self, text: &str) {
        self.world.remark(|| text.to_owned());
    }

    pub(super) fn wait(&mut self, milliseconds: u64) {
        self.world.wait(self.time(milliseconds));
    }

    /// Waits until a condition holds, at most `limit` milliseconds.
    pub(super) fn wait_for(
        &mut self,
        limit: u64,
        what: &str,
        holds: impl FnMut(&World<'a>) -> bool,
    ) -> Checked {
        let limit = self.time(limit);
        ensure(self.world.wait_for(limit, holds), || {
            format!("not within {}: {what}", crate::case::duration(limit))
        })
    }

    /// A random number less than `below`.
    pub(super) fn random(&mut self, below: u64) -> u64 {
        self.world.random.below(below)
    }

    pub(super) fn chance(&mut self, percent: u64) -> bool {
        self.world.random.percent(percent)
    }

    // ---- network and processes ----

    pub(super) fn disconnect(&mut self, node: usize) {
        self.note(&format!("n{} is partitioned", node + 1));
        self.cut(self.disconnected | NodeSet::only(node), self.side);
    }

    pub(super) fn connect(&mut self, node: usize) {
        self.note(&format!("n{} is connected again", node + 1));
        self.cut(self.disconnected - NodeSet::only(node), self.side);
    }

    /// Splits the cluster: these nodes on one side, the others on the other.
    pub(super) fn partition(&mut self, side: &[usize]) {
        let side: NodeSet = side.iter().copied().collect();
        self.note(&format!("{side} cannot communicate with the others"));
        self.cut(self.disconnected, side);
    }

    pub(super) fn heal(&mut self) {
        self.note("all links work again");
        self.cut(NodeSet::NONE, NodeSet::NONE);
    }

    fn cut(&mut self, disconnected: NodeSet, side: NodeSet) {
        (self.disconnected, self.side) = (disconnected, side);
        self.world.repair(|fault| fault.effect == Effect::Cut);
        let is_cut = |from: usize, to: usize| {
            from != to && (disconnected.has(from) || disconnected.has(to) || side.has(from) != side.has(to))
        };
        self.impair(
            Effect::Cut,
            std::array::from_fn(|from| (0..NODES_MAX).filter(|&to| is_cut(from, to)).collect()),
        );
    }

    fn impair(&mut self, effect: Effect, links: [NodeSet; NODES_MAX]) {
        self.world.impair(Impairment { links, kind: None, effect, until: NEVER, name: "" });
    }

    /// The labs' unreliable network: up to 26 ms of delay, and every tenth message is lost. With `reordering`, the delays are longer
    /// than a heartbeat.
    pub(super) fn unreliable(&mut self, reordering: bool) {
        self.slow(if reordering { 100 } else { 26 });
        self.impair(Effect::Loss(10), [self.world.cluster; NODES_MAX]);
    }

    pub(super) fn reliable(&mut self) {
        self.world.repair(|fault| fault.effect != Effect::Cut);
    }

    /// Delays messages by up to this many milliseconds.
    pub(super) fn slow(&mut self, milliseconds: u64) {
        self.reliable();
        self.impair(Effect::Delay(self.time(milliseconds)), [self.world.cluster; NODES_MAX]);
    }

    pub(super) fn crash(&mut self, node: usize) {
        self.world.crash(node, false);
    }

    pub(super) fn start(&mut self, node: usize) {
        self.world.start(node);
    }

    /// From now on, each node is asked for a snapshot after a few commands.
    pub(super) fn snapshot_regularly(&mut self) {
        self.snapshots = Some([0; NODES_MAX]);
    }

    fn ask_for_snapshots(&mut self) {
        let Some(lengths) = &mut self.snapshots else { return };
        for node in self.world.running().iter() {
            let length = self.world.checks.lists.lengths[node];
            if length >= lengths[node] + SNAPSHOT_COMMANDS {
                lengths[node] = length;
                self.world.request(node, Input::Snapshot, || "is asked for a snapshot".into());
            }
        }
    }

    // ---- state of the nodes ----

    pub(super) fn term(&self, node: usize) -> Option<u64> {
        self.world.status(node).term
    }

    /// The length of the longest list.
    pub(super) fn length(&self) -> usize {
        self.world.checks.lists.length()
    }

    /// The nodes that believe that they lead.
    pub(super) fn leaders(&self) -> Vec<usize> {
        self.world.leaders().iter().collect()
    }

    /// Waits for a leader among the connected nodes, as long as the labs allow.
    pub(super) fn one_leader(&mut self) -> Result<usize, String> {
        self.leader_among(self.world.cluster - self.disconnected)
    }

    pub(super) fn leader_among(&mut self, nodes: NodeSet) -> Result<usize, String> {
        self.wait_for(5 * ELECTION, &format!("a leader among {nodes}"), |world| {
            world.leader_among(nodes).is_some()
        })?;
        Ok(self.world.leader_among(nodes).expect("it was just there"))
    }

    /// Checks that no connected node leads.
    pub(super) fn no_leader(&mut self) -> Checked {
        let leaders = self.world.leaders() - self.disconnected;
        ensure(leaders.is_empty(), || format!("{leaders} leads without a quorum"))
    }

    // ---- commands ----

    /// Proposes a new command at a node, and returns its number.
    pub(super) fn submit(&mut self, node: usize) -> u64 {
        self.world.propose(node, None)
    }

    pub(super) fn succeeded(&self, request: u64) -> bool {
        matches!(self.world.checks.lists.answer_of(request), Some(Answer::Ok(_)))
    }

    /// Waits until these requests are done.
    pub(super) fn wait_for_success(&mut self, requests: &[u64]) -> Checked {
        let are_answered = |world: &World<'_>| {
            requests.iter().all(|&request| world.checks.lists.answer_of(request).is_some())
        };
        self.wait_for(2000, "an answer to each request", are_answered)?;
        ensure(requests.iter().all(|&request| self.succeeded(request)), || {
            "a healthy leader refused a request".into()
        })
    }

    /// Waits, and checks that no command is applied meanwhile.
    pub(super) fn nothing_is_committed(&mut self) -> Checked {
        let before = self.length();
        self.wait(2 * ELECTION);
        ensure(self.length() == before, || "a command was committed without a quorum".into())
    }

    /// The labs' `one`: a leader accepts a new command, and `expected` nodes apply it within 10 s.
    pub(super) fn one(&mut self, expected: usize) -> Checked {
        let end = self.world.now + self.time(10 * ELECTION);
        while self.world.now < end && self.world.end.is_none() {
            self.ask_for_snapshots();
            if let Some(leader) = self.world.leader_among(self.world.cluster - self.disconnected) {
                let request = self.submit(leader);
                let answer = |world: &World<'_>| world.checks.lists.answer_of(request);
                let _ = self.wait_for(2000, "an answer", |world| {
                    answer(world).is_some() || !world.leaders().has(leader)
                });
                if let Some(Answer::Ok(length)) = answer(&self.world) {
                    let has_it =
                        |world: &World<'_>, node: usize| world.checks.lists.lengths[node] >= length as usize;
                    let have = |world: &World<'_>| {
                        world.running().iter().filter(|&node| has_it(world, node)).count() >= expected
                    };
                    if self.wait_for(2000, "the commit", have).is_ok() {
                        return Ok(());
                    }
                }
            }
            self.wait(10);
        }
        Err(format!(
            "{expected} nodes did not apply a new command within {}",
            crate::case::duration(self.time(10 * ELECTION))
        ))
    }

    /// Several times [`Lab::one`].
    pub(super) fn many(&mut self, count: usize, expected: usize) -> Checked {
        (0..count).try_for_each(|_| self.one(expected))
    }

    // ---- messages ----

    pub(super) fn reset_message_count(&mut self) {
        self.counted = self.world.counts.messages;
    }

    /// RPCs between nodes since the last reset. A request and its reply are one RPC, as in the labs.
    pub(super) fn calls(&self) -> u64 {
        (self.world.counts.messages - self.counted).div_ceil(2)
    }
}

pub(super) fn ensure(holds: bool, error: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err(error()) }
}
