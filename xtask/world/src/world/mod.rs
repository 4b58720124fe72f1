//! The simulated world and its virtual time: events happen one after the other, in the order of their times.
//!
//! An event happens to one node (`nodes.rs`) or to one client (`clients.rs`), and causes more events. The trace
//! records of each event are checked against the invariants of Raft (`records.rs`).

mod clients;
mod nodes;
mod records;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use rafture_checker::abstract_states::AbstractStates;
use rafture_checker::history::Event;
use rafture_checker::liveness::AffectedSpan;
use rafture_node::raft::{Message, NodeId};
use rafture_node::replica::Request;
use rafture_node::resp::Reply;
use rafture_simulator::Queue;
use rafture_workloads::operation::Operation;
use rafture_workloads::workload::{self, Workload};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::broken::{Broken, RECOVERY};
use crate::client::Client;
use crate::fault::MovingPartition;
use crate::network::Network;
use crate::plan::{Plan, SPARES};
use crate::trace::Trace;
use rafture_simulated_node::clock::NodeClock;
use rafture_simulated_node::node::{Node, Requester};
use records::Records;

/// Nanoseconds of a millisecond.
pub(crate) const MS: u64 = 1_000_000;
/// Most events of a node in a second, on average. Busy nodes have a tenth of them.
const EVENTS_PER_SECOND: u64 = 5_000;
/// Events beyond that average.
const BURST_MAX: u64 = 200_000;
/// Events that are kept for paused nodes. Later ones are lost.
const DELAYED_MAX: usize = 10_000;

/// Everything that is simulated. Times are nanoseconds since the start.
pub(crate) struct World {
    pub(crate) plan: Plan,
    pub(crate) now: u64,
    pub(crate) random: ChaCha8Rng,
    pub(crate) nodes: Vec<Node>,
    pub(crate) network: Network,
    pub(crate) moving: Option<MovingPartition>,
    pub(crate) clients: Vec<Client>,
    pub(crate) trace: Trace,
    pub(crate) history: Vec<Event>,
    pub(crate) records: Records,
    pub(crate) situations: AbstractStates,
    /// Which nodes could not be relied on, and when.
    pub(crate) affected: Vec<AffectedSpan>,
    /// Since when the cluster may have other voters than at the start.
    pub(crate) has_other_voters_since: Option<u64>,
    /// The first invariant that did not hold. Then the simulation stops.
    pub(crate) broken: Option<Broken>,
    pub(crate) workload: Box<dyn Workload>,
    /// All keys that clients have used.
    keys: BTreeSet<String>,
    /// The last operations that are still to be done, after all others.
    last: Option<VecDeque<Operation>>,
    /// Clients start no more operations.
    pub(crate) is_closed: bool,
    pub(crate) events: u64,
    pub(crate) acknowledged: u64,
    pub(crate) messages: u64,
    pub(crate) message_bytes: u64,
    /// Replies to the requests of a scenario, by the number of the request.
    pub(crate) replies: BTreeMap<u64, Reply>,
    latest_submission: u64,
    /// Until then clients send operations more often, because of a fault.
    busy_until: u64,
    queue: Queue<SimEvent>,
    /// Room for the messages of one event.
    outgoing: Vec<Message>,
    /// Events of paused nodes, which happen when the node is resumed.
    delayed: Vec<(usize, SimEvent)>,
}

/// Something that happens to a node or a client.
#[derive(Debug)]
enum SimEvent {
    /// A message arrives.
    Message(Box<Message>),
    /// A timer of a node may have expired.
    Tick { node: usize, incarnation: u64, at: u64 },
    /// The disk has finished a write.
    Written { node: usize, incarnation: u64 },
    /// A snapshot is complete.
    Saved { node: usize, incarnation: u64 },
    /// A request arrives.
    Request { node: usize, requester: Requester, request: Box<Request> },
    /// A reply arrives.
    Reply { client: usize, attempt: u64, reply: Reply },
    /// A client continues: with a new operation, or with another attempt.
    Continue { client: usize, attempt: u64 },
    /// A client stops waiting for a reply.
    Timeout { client: usize, attempt: u64 },
}

impl World {
    /// A cluster whose nodes and clients have just been started.
    pub(crate) fn new(plan: &Plan, traced: bool) -> World {
        let mut random = ChaCha8Rng::seed_from_u64(plan.seed);
        random.set_stream(1);
        let count = plan.options.nodes + SPARES;
        let drift = plan.drift_ppm.min(90_000);
        let mut node = |id: usize| {
            let rate = random.random_range(1_000_000 - drift..=1_000_000 + drift);
            // The clocks of two machines do not start at the same time.
            let clock =
                NodeClock::new(random.random_range(MS..1000 * MS), rate, random.random_range(0..5000));
            Node::new(NodeId(id as u32), clock)
        };
        let nodes = (1..=count).map(&mut node).collect();
        let mut world = World {
            plan: plan.clone(),
            now: 0,
            random,
            nodes,
            network: Network::new(plan.network, plan.has_late_messages),
            moving: None,
            clients: Vec::new(),
            trace: Trace::new(traced),
            history: Vec::new(),
            affected: Vec::new(),
            has_other_voters_since: None,
            broken: None,
            workload: workload::find(&plan.options.workload).expect("the plan was checked"),
            keys: BTreeSet::new(),
            last: None,
            is_closed: false,
            events: 0,
            acknowledged: 0,
            messages: 0,
            message_bytes: 0,
            replies: BTreeMap::new(),
            latest_submission: 0,
            busy_until: 0,
            records: Records::default(),
            situations: AbstractStates::default(),
            queue: Queue::EMPTY,
            outgoing: Vec::new(),
            delayed: Vec::new(),
        };
        (0..count).for_each(|node| world.start(node));
        if plan.clients > 0 {
            world.start_clients();
        }
        world
    }

    /// Lets all events happen that are due before `end`. Stops earlier if an invariant breaks.
    pub(crate) fn run_until(&mut self, end: u64) {
        while self.broken.is_none()
            && let Some((at, event)) = self.queue.pop_before(end)
        {
            self.now = at;
            let seconds = at / (1000 * MS);
            if self.events > BURST_MAX + seconds * EVENTS_PER_SECOND * self.nodes.len() as u64 {
                let sentence = format!("a message storm does not end: {} events in {seconds} s", self.events);
                return self.fail_check(RECOVERY, sentence);
            }
            self.handle(event);
        }
        self.now = self.now.max(end);
    }

    /// Runs for `time`, or until `is_done`. It is tested before each `interval`.
    pub(crate) fn wait_for(&mut self, time: u64, interval: u64, is_done: impl Fn(&World) -> bool) {
        let end = self.now + time;
        while self.broken.is_none() && self.now < end && !is_done(self) {
            self.run_until(self.now + interval);
        }
    }

    /// Ends the run because the check `name` has failed, unless another one has failed before.
    pub(crate) fn fail_check(&mut self, name: &'static str, sentence: String) {
        self.broken.get_or_insert(Broken::new(name, sentence));
    }

    fn handle(&mut self, event: SimEvent) {
        self.events += 1;
        let node = match &event {
            SimEvent::Message(message) => Some(message.to.0 as usize - 1),
            SimEvent::Tick { node, .. }
            | SimEvent::Written { node, .. }
            | SimEvent::Saved { node, .. }
            | SimEvent::Request { node, .. } => Some(*node),
            SimEvent::Reply { .. } | SimEvent::Continue { .. } | SimEvent::Timeout { .. } => None,
        };
        if let Some(node) = node.filter(|&node| self.nodes[node].is_paused) {
            if self.delayed.len() < DELAYED_MAX {
                self.delayed.push((node, event));
            }
            return;
        }
        match event {
            SimEvent::Message(message) => self.receive(*message),
            SimEvent::Tick { node, incarnation, at } => self.tick(node, incarnation, at),
            SimEvent::Written { node, incarnation } => self.written(node, incarnation),
            SimEvent::Saved { node, incarnation } => self.saved(node, incarnation),
            SimEvent::Request { node, requester, request } => self.request(node, requester, *request),
            SimEvent::Reply { client, attempt, reply } => self.replied(client, attempt, &reply),
            SimEvent::Continue { client, attempt } => self.continue_client(client, attempt),
            SimEvent::Timeout { client, attempt } => self.time_out(client, attempt),
        }
    }
}
