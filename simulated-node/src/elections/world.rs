//! Raft cores with links and disks on virtual time. It has only what elections need, so that hundreds of thousands can be simulated. `crate::world`
//! also has clients, state machines and storage.

use bytes::Bytes;
use rafture_node::raft::{Input, Message, NodeId, Output, Raft, RequestId, Role, Term, Time, WriteId};
use rafture_simulator::Queue;
use rand::{Rng, RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::link::{Fate, LinkState};
use super::settled::exchange;
use super::{Conditions, Delay, LeaderFault, LinkSpec, Setup};

/// The rate of a correct clock, in millionths.
const MILLION: u64 = 1_000_000;

/// A simulated cluster, reused for many trials.
pub(super) struct World<'a> {
    setup: &'a Setup,
    conditions: &'a Conditions,
    /// The start of every trial, when all clocks agree.
    start: u64,
    now: u64,
    nodes: Vec<Node>,
    pub(super) seen: Observations,
    links: Vec<LinkState>,
    random: ChaCha8Rng,
    events: Queue<Event>,
    /// Messages in flight; free slots are reused.
    slots: Vec<Option<Message>>,
    free: Vec<u32>,
    /// This node is partitioned.
    cut: Option<usize>,
    /// The links of this node are slower by this many nanoseconds.
    slow: Option<(usize, u64)>,
    /// A new leader sends nothing before this time.
    silent_until: Vec<u64>,
}

#[derive(Debug, Clone)]
pub(super) struct Node {
    pub(super) raft: Raft,
    is_up: bool,
    /// Until then it stalls, and its events wait.
    stalled_until: u64,
    /// The earliest scheduled tick.
    tick_at: u64,
    /// The write that the disk is syncing, and the next one.
    writing: Option<WriteId>,
    waiting: Option<WriteId>,
}

/// Events of an election.
#[derive(Debug, Clone, Default)]
pub(super) struct Observations {
    /// The leader that failed.
    failed: Option<usize>,
    /// Its term.
    term: Term,
    /// When the first follower timed out.
    pub(super) detected: Option<u64>,
    /// When a follower first received a heartbeat of the new leader.
    pub(super) heartbeat: Option<u64>,
    /// When the new leader first committed an entry.
    pub(super) write: Option<u64>,
    /// Whether a client has sent its write to the new leader.
    has_proposed: bool,
    /// Terms with a candidate, in ascending order.
    pub(super) elections: Vec<Term>,
    /// Terms with a leader.
    pub(super) won: Vec<Term>,
    pub(super) leader: Option<usize>,
}

#[derive(Debug, Clone, Copy)]
enum Event {
    Arrive(u32),
    Tick(u16),
    Written(u16, WriteId),
    Retry(u32),
}

impl Node {
    pub(super) fn new(raft: Raft, is_up: bool) -> Node {
        Node { raft, is_up, stalled_until: 0, tick_at: u64::MAX, writing: None, waiting: None }
    }
}

impl<'a> World<'a> {
    /// A cluster without messages in flight.
    pub(super) fn new(
        setup: &'a Setup,
        conditions: &'a Conditions,
        nodes: Vec<Node>,
        start: u64,
    ) -> World<'a> {
        World {
            setup,
            conditions,
            start,
            now: start,
            links: vec![LinkState::default(); nodes.len() * nodes.len()],
            silent_until: vec![0; nodes.len()],
            nodes,
            seen: Observations::default(),
            random: ChaCha8Rng::seed_from_u64(0),
            events: Queue::EMPTY,
            slots: Vec::new(),
            free: Vec::new(),
            cut: None,
            slow: None,
        }
    }

    /// Starts a new trial from these nodes.
    pub(super) fn reset(&mut self, nodes: &[Node], seed: u64) {
        self.random = ChaCha8Rng::seed_from_u64(seed);
        self.nodes.clone_from_slice(nodes);
        self.links.iter_mut().for_each(LinkState::clear);
        self.events.retain(|_| false);
        self.slots.clear();
        self.free.clear();
        (self.now, self.cut, self.slow) = (self.start, None, None);
        self.silent_until.fill(0);
        self.seen = Observations::default();
        for node in 0..self.nodes.len() {
            let seed = self.random.next_u64();
            self.nodes[node].raft.reseed(seed);
            self.set_timer(node);
        }
    }

    pub(super) fn random(&mut self) -> f64 {
        self.random.random()
    }

    pub(super) fn leads(&self, node: usize) -> bool {
        self.nodes[node].raft.status().role == Role::Leader
    }

    /// Processes events before `end`, at most `count` of them, while `goes_on` is true.
    pub(super) fn run(&mut self, end: u64, count: u64, goes_on: impl Fn(&Observations) -> bool) {
        for _ in 0..count {
            if !goes_on(&self.seen) {
                return;
            }
            let Some((at, event)) = self.events.pop_before(end) else { break };
            self.now = at;
            self.process(event);
        }
        self.now = self.now.max(end);
    }

    pub(super) fn fail(&mut self, leader: usize, failure: LeaderFault) {
        let term = self.nodes[leader].raft.status().term;
        self.seen = Observations { failed: Some(leader), term, ..Observations::default() };
        match failure {
            // Other nodes cannot distinguish them.
            LeaderFault::Kill | LeaderFault::Pause => self.nodes[leader].is_up = false,
            LeaderFault::CutOff => self.cut = Some(leader),
            LeaderFault::Slow(by) => self.slow = Some((leader, by)),
        }
    }

    /// A node stalls, and its messages wait. When it continues, it checks its timer first.
    pub(super) fn stall(&mut self, node: usize, until: u64) {
        self.nodes[node].stalled_until = until;
        self.nodes[node].tick_at = until;
        self.events.push(until, Event::Tick(node as u16));
    }

    /// The last `count` live nodes do not receive the latest entries, and all nodes receive the heartbeat that is due now. Then the leader is
    /// partitioned, or it would send the entries again. Call this after the last heartbeat before the failure is due.
    pub(super) fn shorten_logs(&mut self, count: usize) {
        let live = self.nodes.len() - self.setup.down;
        for missing in 1..=count {
            let entry = (RequestId(0), Bytes::from_static(b"x"));
            exchange(&mut self.nodes[..live - missing], Input::Propose(vec![entry]), Time(self.now));
        }
        self.run(self.now + 1, u64::MAX, |_| true);
        self.cut = Some(0);
    }

    fn process(&mut self, event: Event) {
        if let Some(node) = self.node_of(event)
            && self.nodes[node].stalled_until > self.now
        {
            let until = self.nodes[node].stalled_until;
            return self.events.push(until, event);
        }
        match event {
            Event::Arrive(slot) => {
                let message = self.slots[slot as usize].take().expect("the message is in flight");
                self.free.push(slot);
                let node = index(message.to);
                self.step(node, Input::Receive(message));
            }
            Event::Tick(node) => self.tick(usize::from(node)),
            Event::Written(node, id) => self.written(usize::from(node), id),
            Event::Retry(link) => self.retry(link as usize),
        }
    }

    /// The node that processes the event.
    fn node_of(&self, event: Event) -> Option<usize> {
        match event {
            Event::Arrive(slot) => self.slots[slot as usize].as_ref().map(|message| index(message.to)),
            Event::Tick(node) | Event::Written(node, _) => Some(usize::from(node)),
            Event::Retry(_) => None,
        }
    }

    fn step(&mut self, node: usize, input: Input) {
        if !self.nodes[node].is_up {
            return;
        }
        let local = self.local(node, self.now);
        let outputs = self.nodes[node].raft.step(input, local);
        for output in outputs {
            self.handle(node, output);
        }
        self.set_timer(node);
    }

    fn tick(&mut self, node: usize) {
        // Only the earliest scheduled tick counts.
        if self.nodes[node].tick_at == self.now {
            self.nodes[node].tick_at = u64::MAX;
            match self.nodes[node].raft.deadline() <= self.local(node, self.now) {
                true => self.step(node, Input::Tick),
                false => self.set_timer(node),
            }
        }
    }

    fn set_timer(&mut self, node: usize) {
        let at = self.true_time(node, self.nodes[node].raft.deadline()).max(self.now);
        if self.nodes[node].is_up && at < self.nodes[node].tick_at {
            self.nodes[node].tick_at = at;
            self.events.push(at, Event::Tick(node as u16));
        }
    }

    fn handle(&mut self, node: usize, output: Output) {
        match output {
            Output::Send(message) => self.send(message),
            Output::Write(write) => self.write(node, write.id),
            Output::StatusChanged(standing) => {
                let (role, term, leader) = (standing.role, standing.term, standing.leader.map(index));
                if role == Role::Leader {
                    self.silent_until[node] = self.now + self.setup.before_first.draw(&mut self.random);
                }
                self.seen.became(node, (role, term, leader), self.now);
            }
            Output::Commit(_)
                if self.conditions.has_client
                    && self.seen.leader == Some(node)
                    && !self.seen.has_proposed =>
            {
                self.seen.has_proposed = true;
                self.step(node, Input::Propose(vec![(RequestId(0), Bytes::from_static(b"x"))]));
            }
            Output::Commit(_) => self.seen.committed(node, self.now),
            Output::Restore(_)
            | Output::ConfigurationChanged(_)
            | Output::Proposed(..)
            | Output::ReadReady(..)
            | Output::Done(_)
            | Output::Refused(..) => {}
        }
    }

    fn write(&mut self, node: usize, id: WriteId) {
        if self.setup.sync == Delay::default() && self.conditions.syncs.is_none() {
            return self.step(node, Input::Written(id));
        }
        match self.nodes[node].writing {
            // One sync covers all writes that wait.
            Some(_) => self.nodes[node].waiting = Some(id),
            None => self.begin_write(node, id),
        }
    }

    fn begin_write(&mut self, node: usize, id: WriteId) {
        self.nodes[node].writing = Some(id);
        let at = self.now + self.conditions.sync_ns(self.setup, &mut self.random);
        self.events.push(at, Event::Written(node as u16, id));
    }

    fn written(&mut self, node: usize, id: WriteId) {
        self.nodes[node].writing = None;
        if let Some(next) = self.nodes[node].waiting.take() {
            self.begin_write(node, next);
        }
        self.step(node, Input::Written(id));
    }

    fn send(&mut self, message: Message) {
        let (from, to) = (index(message.from), index(message.to));
        if self.cut.is_some_and(|node| node == from || node == to) {
            return;
        }
        let link = from * self.nodes.len() + to;
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() as u32 - 1
        });
        let spec = self.spec(link);
        let round_trip = self.setup.round_trip(from, to);
        let leaves = self.now.max(self.silent_until[from]);
        let how = (leaves, round_trip, self.setup.retransmits);
        match self.links[link].send(slot, spec, how, &mut self.random) {
            Fate::Arrives(at) => self.events.push(at, Event::Arrive(slot)),
            Fate::Waits(again) => self.events.push(again, Event::Retry(link as u32)),
            Fate::Gone => return self.free.push(slot),
        }
        self.slots[slot as usize] = Some(message);
    }

    fn retry(&mut self, link: usize) {
        let spec = self.spec(link);
        match self.links[link].retry(spec, self.now, &mut self.random) {
            Some(Ok((held, at))) => {
                held.into_iter().for_each(|slot| self.events.push(at, Event::Arrive(slot)));
            }
            Some(Err(again)) => self.events.push(again, Event::Retry(link as u32)),
            // It was sent again earlier, after an acknowledgement had shown that it was missing.
            None => {}
        }
    }

    fn spec(&mut self, link: usize) -> LinkSpec {
        let count = self.nodes.len();
        let (from, to) = (link / count, link % count);
        let mut spec = self.conditions.link(self.setup.links[from][to], &mut self.random);
        if let Some((node, by)) = self.slow
            && (node == from || node == to)
        {
            spec.delay.base_ns += by;
        }
        spec
    }

    /// The time on the node's clock.
    fn local(&self, node: usize, now: u64) -> Time {
        let elapsed = u128::from(now - self.start);
        Time(match self.setup.rates_ppm[node] {
            MILLION => now,
            rate => self.start + (elapsed * u128::from(rate) / u128::from(MILLION)) as u64,
        })
    }

    /// When the node's clock shows this time.
    fn true_time(&self, node: usize, local: Time) -> u64 {
        let left = u128::from(local.0.saturating_sub(self.start)) * u128::from(MILLION);
        match self.setup.rates_ppm[node] {
            MILLION => local.0,
            rate => self.start + left.div_ceil(u128::from(rate)) as u64,
        }
    }
}

impl Observations {
    fn became(&mut self, node: usize, (role, term, leader): (Role, Term, Option<usize>), now: u64) {
        if self.failed == Some(node) {
            return;
        }
        match role {
            Role::PreCandidate => _ = self.detected.get_or_insert(now),
            Role::Candidate => {
                self.detected.get_or_insert(now);
                insert(&mut self.elections, term);
            }
            Role::Leader => {
                insert(&mut self.won, term);
                self.leader = Some(node);
            }
            Role::Follower if leader.is_some() && term > self.term => _ = self.heartbeat.get_or_insert(now),
            Role::Follower => {}
        }
    }

    fn committed(&mut self, node: usize, now: u64) {
        if self.leader == Some(node) {
            self.write.get_or_insert(now);
        }
    }
}

fn insert(terms: &mut Vec<Term>, term: Term) {
    if let Err(position) = terms.binary_search(&term) {
        terms.insert(position, term);
    }
}

pub(super) fn index(node: NodeId) -> usize {
    node.0 as usize - 1
}
