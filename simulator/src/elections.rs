//! Trials of elections, for `rafture tune`: how long a library is out of service after its leader fails, and which stalls depose a leader.
//!
//! No check is made here. All times are on the clock of the library.

use rafture_adaptor::host::Nodes;
use rafture_adaptor::{Answer, Micros, Role};
use rafture_checker::raft::rules::STEPS;

use crate::ProtocolError;
use crate::case::Case;
use crate::node_set::{NodeSet, id};
use crate::play::Outcome;
use crate::subject::Subject;
use crate::world::{Effect, Impairment, NEVER, World};

/// A cluster gets this many election timeouts for a write.
const TIMEOUTS_MAX: u64 = 20;
/// The heartbeat is measured for this many election timeouts.
const QUIET_TIMEOUTS: u64 = 10;

/// A cluster of a library with its usual settings.
pub struct Cluster<'a> {
    /// The adaptor.
    pub adaptor: &'a mut dyn Nodes,
    /// Its description.
    pub subject: &'a Subject,
    /// The number of voters.
    pub nodes: usize,
    /// The mean delay of a message.
    pub latency: Micros,
    /// The mean time of a write.
    pub sync: Micros,
}

/// How a leader fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaderFault {
    /// It crashes.
    Kill,
    /// It gets no inputs.
    Pause,
    /// No message passes its links.
    CutOff,
    /// No message arrives for one election timeout. From then on, they take that much longer on average.
    Slow,
}

/// What stands still for a while.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stall {
    /// A random node.
    Process,
    /// The disk of the leader, during a write.
    Disk,
}

/// The times since the failure of a leader. `None` if the event did not happen.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Outage {
    /// Another node stopped being a follower.
    pub detected: Option<Micros>,
    /// A node followed a new leader.
    pub followed: Option<Micros>,
    /// A write was done.
    pub written: Option<Micros>,
    /// How many terms have begun.
    pub terms: u64,
}

impl Cluster<'_> {
    /// The longest election timeout of the library.
    pub fn timeout(&self) -> Micros {
        self.subject.timeout()
    }

    /// The mean time between two messages to a follower of an idle cluster. `None` if no leader is stable.
    ///
    /// # Errors
    /// If the adaptor does not follow the protocol.
    pub fn heartbeat(&mut self, seed: u32) -> Result<Option<Micros>, ProtocolError> {
        self.trial(seed, |world, leader| {
            let (follower, time) = ((leader + 1) % world.case.nodes, QUIET_TIMEOUTS * world.timeout);
            world.nodes[follower].inputs.clear();
            world.wait(time);
            time / world.nodes[follower].inputs.most_frequent_message().max(1)
        })
    }

    /// The leader fails at a random moment. `None` if no leader is stable.
    ///
    /// # Errors
    /// If the adaptor does not follow the protocol.
    pub fn fail(&mut self, failure: LeaderFault, seed: u32) -> Result<Option<Outage>, ProtocolError> {
        self.trial(seed, |world, leader| {
            let (began, term) = (world.now, world.status(leader).term);
            let others = world.cluster - NodeSet::only(leader);
            let links =
                std::array::from_fn(|from| if from == leader { others } else { NodeSet::only(leader) });
            let impairment = |effect| Impairment { links, kind: None, effect, until: NEVER, name: "" };
            match failure {
                LeaderFault::Kill => {
                    world.nodes[leader].down_until = NEVER;
                    world.crash(leader, false);
                }
                LeaderFault::Pause => world.nodes[leader].paused_until = Some(NEVER),
                LeaderFault::CutOff => world.impair(impairment(Effect::Cut)),
                LeaderFault::Slow => {
                    // Random delays alone can let enough heartbeats through, so that the leader never fails.
                    let until = world.expiry(world.timeout);
                    world.impair(Impairment { until, ..impairment(Effect::Hold) });
                    world.impair(impairment(Effect::Delay(2 * world.timeout)));
                }
            }
            let mut outage = Outage::default();
            let mut watch = |world: &World<'_>| {
                let statuses = || others.iter().map(|node| world.status(node));
                if statuses().any(|status| status.role != Some(Role::Follower)) {
                    outage.detected.get_or_insert(world.now - began);
                }
                let follows = |node: usize| {
                    world.status(node).leader.is_some_and(|own| own != id(leader) && own != id(node))
                };
                if others.iter().any(follows) {
                    outage.followed.get_or_insert(world.now - began);
                }
            };
            let written = write(world, others, &mut watch).map(|_| world.now - began);
            let last = others.iter().filter_map(|node| world.status(node).term).max();
            let terms = last.zip(term).map_or(0, |(last, term)| last.saturating_sub(term));
            // Not every adaptor names the leader. A write needs a follower.
            Outage { written, followed: outage.followed.or(written), terms, ..outage }
        })
    }

    /// Whether a stall of this length causes an election. `None` if no leader is stable.
    ///
    /// # Errors
    /// If the adaptor does not follow the protocol.
    pub fn stall(&mut self, stall: Stall, lasts: Micros, seed: u32) -> Result<Option<bool>, ProtocolError> {
        self.trial(seed, |world, leader| {
            // A much longer stall does nothing more, and would take long to simulate.
            let (lasts, term) = (lasts.min(TIMEOUTS_MAX * world.timeout), world.status(leader).term);
            let until = world.expiry(lasts);
            match stall {
                Stall::Process => {
                    let node = world.random.below(world.case.nodes as u64) as usize;
                    world.nodes[node].paused_until = Some(until);
                }
                Stall::Disk => {
                    world.nodes[leader].disk.hangs_until = until;
                    world.propose(leader, None);
                }
            }
            world.wait_for(lasts + 2 * world.timeout, |world| {
                world.leaders() != NodeSet::only(leader) || world.status(leader).term != term
            })
        })
    }

    /// Waits for a leader that has done a write, and then for a random moment. `act` gets that leader.
    fn trial<T>(
        &mut self,
        seed: u32,
        act: impl FnOnce(&mut World<'_>, usize) -> T,
    ) -> Result<Option<T>, ProtocolError> {
        let mut case = Case::plain(self.subject, self.nodes, seed);
        // The world draws each time between a quarter of its longest value and all of it.
        [case.latency, case.sync] = [self.latency, self.sync].map(|mean| (mean * 8 / 5).max(2));
        case.without.extend(STEPS.0.iter().map(|&(_, check, _)| check.to_owned()));
        let mut world = World::new(self.adaptor, self.subject, &case, false);
        let all = world.cluster;
        let leader = write(&mut world, all, &mut |_| {});
        let moment = world.random.between(world.timeout / 2, world.timeout * 3 / 2);
        world.wait(moment);
        let is_stable = |leader: &usize| world.end.is_none() && world.leaders() == NodeSet::only(*leader);
        let result = leader.filter(is_stable).map(|leader| act(&mut world, leader));
        match Outcome::of(world)?.violation {
            None => Ok(result),
            Some(failure) => Err(ProtocolError::new(format!(
                "{} (hint: `rafture sim --adaptor` shows why)",
                failure.sentence()
            ))),
        }
    }
}

/// Proposes at each leader among these nodes until a write is done. Returns the leader that did it. `watch` sees each step.
fn write(world: &mut World<'_>, nodes: NodeSet, watch: &mut dyn FnMut(&World<'_>)) -> Option<usize> {
    let end = world.now + TIMEOUTS_MAX * world.timeout;
    let mut wait = |world: &mut World<'_>, time: Micros, holds: &dyn Fn(&World<'_>) -> bool| {
        world.wait_for(time.min(end.saturating_sub(world.now)), |world| {
            watch(world);
            holds(world)
        })
    };
    while world.now < end && wait(world, NEVER, &|world| world.leader_among(nodes).is_some()) {
        let leader = world.leader_among(nodes)?;
        let request = world.propose(leader, None);
        let answer = |world: &World<'_>| world.checks.lists.answer_of(request);
        wait(world, world.timeout, &|world| {
            answer(world).is_some() || world.leader_among(nodes) != Some(leader)
        });
        if matches!(answer(world), Some(Answer::Ok(_))) {
            return Some(leader);
        }
        wait(world, world.timeout / 100 + 1, &|_| false);
    }
    None
}
