//! The simulated world and its virtual time: one event after the other.
//!
//! `steps` gives inputs to nodes and carries their outputs out. `network` decides the fate of messages. `node` has the clock and the disk
//! of one node. `threads` has the extras for nodes with threads. Nothing here knows a library.

mod network;
mod node;
mod steps;
mod threads;

use rafture_adaptor::host::{Nodes, Opaque, Stop};
use rafture_adaptor::{Input, Micros, Start, Status};

use crate::ProtocolError;
use crate::case::{Action, Case, Until};
use crate::checks::{Checks, leads};
use crate::node_set::{NODES_MAX, NodeSet};
use crate::queue::Queue;
use crate::random::Random;
use crate::record::{Event, EventKind};
use crate::subject::Subject;
use crate::switch::{Switch, Switches};
use crate::target::Cast;
use crate::violation::Violation;
pub(crate) use network::{Effect, Impairment};
use network::{Envelope, Network};
pub(crate) use node::Node;

/// A time that no run reaches.
pub(crate) const NEVER: Micros = 1 << 60;
/// With more steps of each node in one election timeout, there is a message storm.
const STORM_STEPS: u64 = 1000;
/// A storm that lasts this many times longer without a fault is a violation.
const STORMS_MAX: u32 = 20;

/// Everything that is simulated. Times are microseconds since the start.
pub(crate) struct World<'a> {
    adaptor: &'a mut dyn Nodes,
    pub(crate) case: &'a Case,
    pub(crate) switches: Switches,
    /// The longest election timeout.
    pub(crate) timeout: Micros,
    pub(crate) now: Micros,
    /// For the choices of an action. Each node has a stream of its own.
    pub(crate) random: Random,
    pub(crate) nodes: Vec<Node>,
    /// The nodes that were started, and not stopped for good.
    pub(crate) cluster: NodeSet,
    pub(crate) checks: Checks,
    /// Why the run cannot go on.
    pub(crate) end: Option<End>,
    /// The first violation of each signature that the case passes.
    pub(crate) passed: Vec<Violation>,
    /// The first warning of each signature after which the run went on.
    pub(crate) warnings: Vec<Violation>,
    pub(crate) counts: Counts,
    /// `None` if the run is not recorded.
    pub(crate) events: Option<Vec<Event>>,
    /// The kinds of messages that were sent.
    pub(crate) kinds: Vec<String>,
    /// Each set of voters that a node has had, or was asked for.
    pub(crate) configurations: Vec<NodeSet>,
    /// The bare majority that was last kept healthy.
    pub(crate) core: NodeSet,
    /// The nodes that another node has listed as members.
    pub(crate) listed: NodeSet,
    /// The last action, change of a status or end of a fault.
    pub(crate) changed_at: Micros,
    /// No fault lasts longer.
    pub(crate) faulty_until: Micros,
    /// The longest delay of a message without faults: in this run, and that the library allows.
    pub(crate) latency: Micros,
    pub(crate) latency_max: Micros,
    network: Network,
    start: Start,
    queue: Queue<Happening>,
    awaited: Option<&'a Until>,
    /// The node of the last awaited event.
    cause: usize,
    /// The last two nodes that have led, the latest first.
    leaders: [usize; 2],
    storm: Storm,
    /// Room for the violations of one step.
    found: Vec<Violation>,
}

pub(crate) enum End {
    Violation(Violation),
    Error(ProtocolError),
    /// The process of the adaptor has ended. It is the violation if that repeats, and otherwise the error.
    Death(Violation, ProtocolError),
}

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Counts {
    pub(crate) steps: u64,
    pub(crate) messages: u64,
}

#[derive(Default)]
struct Storm {
    steps: u64,
    until: Micros,
    times: u32,
}

/// What happens later. Ticks and the ends of writes are not queued: each node has the time of its next one.
enum Happening {
    Arrival(Envelope),
    /// An input for a node, unless it has crashed since this start.
    Input {
        node: usize,
        life: u64,
        input: Input<Opaque>,
    },
    /// A node learns that a connection has broken.
    Break {
        node: usize,
        peer: usize,
        connection: u64,
    },
    /// Broken connections are made again where that is possible.
    Reconnect,
    /// Some fault may be over.
    Expiry,
}

impl<'a> World<'a> {
    /// A cluster whose nodes have just started.
    pub(crate) fn new(
        adaptor: &'a mut dyn Nodes,
        subject: &Subject,
        case: &'a Case,
        is_recorded: bool,
    ) -> World<'a> {
        let (initial, switches) =
            (NodeSet::first(case.nodes), subject.switches(&case.settings, &case.without));
        let changes_members = case.steps.iter().any(|step| matches!(step.action, Action::Change { .. }));
        let mut random = Random::new(case.seed.into(), u64::MAX);
        let mut start = Start::default();
        (start.voters, start.settings, start.verbose) = (initial.ids(), case.settings.clone(), is_recorded);
        let drift = if switches.has(Switch::Clock) { subject.description.drift } else { 0.0 };
        let node = |_| Node::new(drift, subject.timeout(), &mut random);
        let mut world = World {
            adaptor,
            case,
            switches,
            timeout: subject.timeout(),
            now: 0,
            nodes: (0..if changes_members { case.nodes + 2 } else { case.nodes }).map(node).collect(),
            random,
            cluster: initial,
            checks: Checks::new(initial, switches, changes_members),
            end: None,
            passed: Vec::new(),
            warnings: Vec::new(),
            counts: Counts::default(),
            events: is_recorded.then(Vec::new),
            kinds: Vec::new(),
            configurations: vec![initial],
            core: initial,
            listed: initial,
            changed_at: 0,
            faulty_until: 0,
            latency: case.latency,
            latency_max: subject.latency().max(case.latency),
            network: Network::new(subject.description.network),
            start,
            queue: Queue::EMPTY,
            awaited: None,
            cause: 0,
            leaders: [0, 0],
            storm: Storm::default(),
            found: Vec::new(),
        };
        world.reseed(case.seed);
        let reset = world.adaptor.reset();
        world.accept(0, "reset", reset);
        initial.iter().for_each(|node| world.start(node));
        world
    }

    /// Makes all random numbers from now on depend on this seed alone.
    pub(crate) fn reseed(&mut self, seed: u32) {
        self.random = Random::new(seed.into(), NODES_MAX as u64);
        (0..).zip(&mut self.nodes).for_each(|(stream, node)| node.random = Random::new(seed.into(), stream));
    }

    /// Lets this time pass, or less if the run ends.
    pub(crate) fn wait(&mut self, time: Micros) {
        self.wait_for(time, |_| false);
    }

    /// Waits for an event, but not longer than `time`.
    pub(crate) fn wait_until(&mut self, until: &'a Until, time: Micros) {
        self.awaited = Some(until);
        self.wait_for(time, |world| world.awaited.is_none() || world.skips_wait());
        self.awaited = None;
    }

    /// Whether the case skips idle time, and nothing has changed for so long that nothing will.
    pub(crate) fn skips_wait(&self) -> bool {
        // A fault may show only when a timer expires.
        let patience = if self.now < self.faulty_until { self.timeout * 5 / 4 } else { self.timeout / 6 };
        self.case.skips_idle && self.now - self.changed_at > patience && !self.leaders().is_empty()
    }

    /// Waits until a condition holds, but not longer than `time`. Returns whether it holds.
    pub(crate) fn wait_for(&mut self, time: Micros, mut holds: impl FnMut(&World<'a>) -> bool) -> bool {
        let end = self.now + time;
        while self.end.is_none() && !holds(self) {
            if !self.advance(end) {
                self.now = end;
                return false;
            }
        }
        self.end.is_none()
    }

    /// Lets the next event happen, if it is due before `end`.
    fn advance(&mut self, end: Micros) -> bool {
        let (local, node) =
            self.nodes.iter().map(Node::next_event).zip(0..).min().expect("a cluster has nodes");
        // At equal times, a queued event comes before a local one.
        if let Some((at, happening)) = self.queue.pop_before(end.min(local + 1)) {
            self.now = self.now.max(at);
            match happening {
                Happening::Arrival(envelope) => self.arrive(envelope),
                Happening::Input { node, life, input } if self.nodes[node].life == life => {
                    self.give(node, input);
                }
                Happening::Input { .. } => {}
                Happening::Break { node, peer, connection } => self.notice_break(node, peer, connection),
                Happening::Reconnect => self.reconnect(),
                Happening::Expiry => self.end_faults(self.now),
            }
        } else if local < end {
            self.now = self.now.max(local);
            self.run_local(node);
        } else {
            return false;
        }
        self.watch_storm();
        true
    }

    /// The end of a fault that begins now.
    pub(crate) fn expiry(&mut self, lasts: Micros) -> Micros {
        let at = (self.now + lasts).min(NEVER);
        self.faulty_until = self.faulty_until.max(at);
        self.queue.push(at, Happening::Expiry);
        at
    }

    /// Ends the faults that last until `time` at most.
    pub(crate) fn end_faults(&mut self, time: Micros) {
        self.changed_at = self.now;
        // Only a check or a storm ends faults before their time.
        if time > self.now {
            self.set_healed(true);
        }
        for node in self.cluster.iter() {
            let (now, own) = (self.now, &mut self.nodes[node]);
            own.crash_in_step.take_if(|_| own.down_until <= time);
            if own.disk.hangs_until <= time {
                own.disk.end_hang(now);
            }
            if own.paused_until.take_if(|until| *until <= time).is_some() && own.is_up {
                self.remark(|| format!("{} goes on", NodeSet::only(node)));
                self.resume(node);
            }
            if !self.nodes[node].is_up && self.nodes[node].down_until <= time {
                self.start(node);
            }
        }
        self.repair(|fault| fault.until <= time);
    }

    /// Faults may rightly cause a message storm, so a storm first ends them. It is a violation only if it goes on after that.
    fn watch_storm(&mut self) {
        let next = Storm { steps: self.counts.steps, until: self.now + self.timeout, times: 0 };
        if self.now >= self.storm.until {
            self.storm = next;
        } else if self.counts.steps - self.storm.steps > STORM_STEPS * self.nodes.len() as u64 {
            self.storm = Storm { times: self.storm.times + 1, ..next };
            self.remark(|| "there is a message storm, so all faults end".into());
            self.end_faults(NEVER);
            if self.storm.times > STORMS_MAX {
                self.report_storm();
            }
        }
    }

    fn report_storm(&mut self) {
        let node = (0..self.nodes.len()).max_by_key(|&node| self.nodes[node].inputs.total()).unwrap_or(0);
        let (name, input) = (NodeSet::only(node), self.nodes[node].inputs.most_frequent().to_owned());
        let sentence = format!(
            "without faults, {name} gets thousands of inputs in an election timeout, mostly `{input}`"
        );
        self.report(Violation::new(Switch::Quiescence, &input, name, sentence));
        // With the check off, the run would not end.
        let endless = ProtocolError::new(format!("{name} is never quiescent: it gets `{input}` without end"));
        self.end.get_or_insert(End::Error(endless));
    }

    /// Ends the run with a violation, unless its check is off, the case passes it, or it is only a warning.
    pub(crate) fn report(&mut self, mut violation: Violation) {
        violation.time = self.now;
        if self.end.is_some() {
            return;
        }
        if !self.switches.has(violation.check) && violation.check != Switch::Failure {
            // A case can turn a check off to show the harm that follows. A check that the adaptor turns off does not apply.
            if self.case.without.iter().any(|name| name == violation.check.name()) {
                self.mark(&violation);
            }
            return;
        }
        let signature = violation.signature();
        if let Some(last) = self.case.warnings.as_ref().filter(|_| violation.variant.is_some()) {
            if last.iter().any(|last| last == signature) {
                self.end = Some(End::Violation(violation));
            } else if self.warnings.iter().all(|warning| warning.signature() != signature) {
                self.remark(|| format!("a warning: {}", violation.sentence()));
                self.warnings.push(violation);
            }
        } else if !violation.check.is_passable() || self.case.passes.iter().all(|passed| passed != signature)
        {
            self.end = Some(End::Violation(violation));
        } else if self.passed.iter().all(|passed| passed.signature() != signature) {
            self.mark(&violation);
            self.remark(|| format!("a known violation: {}", violation.sentence()));
            self.passed.push(violation);
        }
    }

    /// Notes in the record that the last step has broken a rule of safety.
    fn mark(&mut self, violation: &Violation) {
        let step = self
            .events
            .iter_mut()
            .flatten()
            .rfind(|event| event.node.is_some() && event.kind != EventKind::Lost);
        if let Some(step) =
            step.filter(|_| violation.variant.is_none() && !crate::excerpt::is_stuck(violation))
        {
            step.broken.get_or_insert_with(|| Box::new(violation.clone()));
        }
    }

    /// Ends the run if a call of the adaptor has failed. Returns whether the call has worked.
    fn accept(&mut self, node: usize, input: &str, result: Result<(), Stop>) -> bool {
        match result {
            Ok(()) => return true,
            Err(Stop::Failed(error)) => self.report(Violation::failure(node, &error).after(input)),
            Err(Stop::Broken(text))
                if input != "reset" && self.adaptor.program().is_some_and(|program| program.has_died()) =>
            {
                let (name, error) = (NodeSet::only(node), ProtocolError::new(text));
                let mut violation =
                    Violation::new(Switch::Failure, "died", name, format!("{name} failed: {error}"));
                violation.time = self.now;
                self.end.get_or_insert(End::Death(violation.after(input), error));
            }
            Err(Stop::Broken(text)) => drop(self.end.get_or_insert(End::Error(ProtocolError::new(text)))),
        }
        false
    }

    pub(crate) fn status(&self, node: usize) -> &Status {
        &self.checks.statuses[node]
    }

    pub(crate) fn running(&self) -> NodeSet {
        self.cluster.iter().filter(|&node| self.nodes[node].is_up).collect()
    }

    /// The running nodes that believe that they lead.
    pub(crate) fn leaders(&self) -> NodeSet {
        self.running().iter().filter(|&node| leads(self.status(node))).collect()
    }

    /// Of these nodes, the one that leads in the latest term.
    pub(crate) fn leader_among(&self, nodes: NodeSet) -> Option<usize> {
        (self.leaders() & nodes).iter().max_by_key(|&node| self.status(node).term)
    }

    /// Who has which role for the targets of a step.
    pub(crate) fn cast(&self) -> Cast {
        let leader = self.leader_among(self.cluster).unwrap_or(self.leaders[0]);
        let others = self.leaders() - NodeSet::only(leader);
        let old_leaders = if others.is_empty() { NodeSet::only(self.leaders[1]) } else { others };
        Cast { all: self.cluster, leader, old_leaders, cause: self.cause }
    }

    /// Adds an event to the record, if there is one.
    pub(crate) fn record(
        &mut self,
        node: Option<usize>,
        kind: EventKind,
        title: impl FnOnce() -> String,
    ) -> Option<&mut Event> {
        let events = self.events.as_mut().filter(|_| self.end.is_none())?;
        Some(events.push_mut(Event::new(self.now, node, kind, title())))
    }

    pub(crate) fn remark(&mut self, title: impl FnOnce() -> String) {
        self.record(None, EventKind::Remark, title);
    }
}
