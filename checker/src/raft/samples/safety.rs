//! The checks that need no time limit. Each violation follows from the samples for certain, however slow the machine is.
//!
//! Two things make samples weaker than a trace. A node may report a term, a vote or an entry that is not on its disk yet, so it may
//! lose that in a restart. And the parts of one status may be from different moments. So a sample is compared with those of other
//! nodes only if it is *whole*. Each sample is whole if the system promises an atomic status. Otherwise the samples before and after
//! it must have the same term and role.

use std::collections::{BTreeMap, VecDeque};

use hashbrown::HashMap;

use rafture_types::topology::Topology;

use super::majority::{Lacked, Majority, Reached};
use super::{Answer, BrokenPromise, Promise, Promises, Sample, Violations};
use crate::raft::learners::Learners;
use crate::trace::Role;

/// The hashes of this many states are remembered.
const STATES_MAX: usize = 50_000;

/// Checks the answers of all nodes in the order in which they arrive, so that a violation is found at once.
pub struct Monitor {
    promises: Promises,
    size: usize,
    learners: Learners,
    nodes: HashMap<String, Node>,
    /// The first answer that showed the leader of each term.
    leaders: HashMap<u64, Answer>,
    /// The first answer with each state, and these states in the order of their arrival.
    states: HashMap<String, (String, Reached)>,
    state_order: VecDeque<String>,
    terms: Majority,
    entries: Majority,
    /// For each term, the highest commit index that a node had in it.
    commits: BTreeMap<u64, Reached>,
    /// How often two nodes were seen with the same state.
    pub(super) compared_states: u64,
    has_data_loss: bool,
    has_read_disks: bool,
    pub(super) violations: Violations,
}

#[derive(Default)]
struct Node {
    /// Its last two answers of the same process.
    recent: VecDeque<Answer>,
    /// Its last whole answer with a vote.
    voted: Option<Answer>,
    /// Its last whole answer as a leader.
    led: Option<Answer>,
    /// The last term in which it knew a leader.
    decided: Option<u64>,
}

impl Monitor {
    /// A monitor for a cluster of `size` nodes.
    pub fn new(promises: Promises, size: usize) -> Monitor {
        Monitor {
            promises,
            size,
            learners: Learners::default(),
            nodes: HashMap::new(),
            leaders: HashMap::new(),
            states: HashMap::new(),
            state_order: VecDeque::new(),
            terms: Majority::default(),
            entries: Majority::default(),
            commits: BTreeMap::new(),
            compared_states: 0,
            has_data_loss: false,
            has_read_disks: false,
            violations: Violations::default(),
        }
    }

    /// A monitor for a group whose members may change. It leaves out the checks that count a majority.
    pub fn for_any_members(promises: Promises) -> Monitor {
        Monitor::new(promises, usize::MAX)
    }

    /// A fault destroys synced data. Raft promises nothing about the cluster after that, so only each process is still checked.
    pub fn expect_data_loss(&mut self) {
        self.has_data_loss = true;
    }

    /// Every node has read its disk before it answers. So an answer in term 0 counts too.
    pub fn expect_read_disks(&mut self) {
        self.has_read_disks = true;
    }

    /// The first few violations of each promise, in the order in which they were found.
    pub fn violations(&self) -> &[BrokenPromise] {
        &self.violations.0
    }

    /// When which nodes did not vote.
    pub fn learners(&self) -> &Learners {
        &self.learners
    }

    fn voters(&self, now: &Answer) -> Topology {
        Topology::new(self.size.saturating_sub(self.learners.count(now.time)))
    }

    /// Checks the next answer.
    pub fn add(&mut self, answer: &Answer) {
        if answer.sample.role.is_some() {
            self.learners.note(&answer.node, answer.time, answer.sample.learner);
        }
        if answer.sample.learner {
            self.terms.forget(&answer.node);
            self.entries.forget(&answer.node);
        }
        // Some servers answer before they have read their disk.
        if answer.sample.term == Some(0) && !self.has_read_disks {
            return;
        }
        let mut node = self.nodes.remove(&answer.node).unwrap_or_default();
        node.recent.retain(|earlier| earlier.life == answer.life);
        if let Some(before) = node.recent.back() {
            self.check_growth(before, answer);
        }
        let whole = match node.recent.make_contiguous() {
            _ if self.promises.has(Promise::AtomicStatus) => Some((answer.clone(), true)),
            [before, middle] => {
                let all = |is_same: fn(&Sample, &Sample) -> bool| {
                    is_same(&before.sample, &middle.sample) && is_same(&middle.sample, &answer.sample)
                };
                let is_whole = all(|one, other| (one.term, one.role) == (other.term, other.role));
                // A system may leave out a costly hash in most answers. It then says itself which state the hash belongs to.
                let is_at_rest = middle.sample.hash_at.is_some()
                    || all(|one, other| (one.applied, &one.hash) == (other.applied, &other.hash));
                is_whole.then(|| (middle.clone(), is_at_rest))
            }
            _ => None,
        };
        if let Some((whole, has_own_hash)) = whole {
            self.check_vote(&mut node, &whole);
            if !self.has_data_loss {
                self.check_leader(&mut node, &whole);
                self.check_entries(&whole);
                if has_own_hash {
                    self.check_state(&whole);
                }
            }
        }
        node.recent.push_back(answer.clone());
        node.recent.drain(..node.recent.len().saturating_sub(2));
        self.nodes.insert(answer.node.clone(), node);
    }

    fn report(&mut self, promise: Promise, now: &Answer, (other, time): (&str, u64), sentence: String) {
        if self.promises.has(promise) {
            self.violations.add(promise, &[(&now.node, now.time), (other, time)], sentence);
        }
    }

    /// Two answers of one process, one after the other.
    fn check_growth(&mut self, before: &Answer, now: &Answer) {
        let (old, new) = (&before.sample, &now.sample);
        for (promise, what, old, new) in [
            (Promise::Term, "term", old.term, new.term),
            (Promise::Commit, "commit index", old.commit, new.commit),
            (Promise::Commit, "applied index", old.applied, new.applied),
        ] {
            if let Some((old, new)) = old.zip(new).filter(|(old, new)| new < old) {
                let sentence =
                    format!("the {what} of `{}` decreased from {old} to {new} without a restart", now.node);
                self.report(promise, now, (&before.node, before.time), sentence);
            }
        }
    }

    fn check_vote(&mut self, node: &mut Node, now: &Answer) {
        let Sample { term: Some(term), vote, leader, .. } = &now.sample else { return };
        node.decided = leader.as_ref().map(|_| *term).or(node.decided);
        // Once a term has a leader, the other nodes may store that leader in place of their vote, as Kafka's KRaft does.
        let is_spent = node.decided == Some(*term) && (vote.is_none() || vote == leader);
        // The vote of a leader for itself is on its disk. Any other vote may not have been sent yet.
        let led = node.led.as_ref().filter(|led| led.disk == now.disk && !self.has_data_loss);
        let earlier = node.voted.as_ref().filter(|voted| voted.life == now.life).or(led);
        if let Some(earlier) = earlier.filter(|earlier| earlier.sample.term == Some(*term))
            && (!is_spent || earlier.sample.role == Some(Role::Leader))
            && let Some(voted) = earlier.sample.vote.as_ref().filter(|&voted| Some(voted) != vote.as_ref())
        {
            let (name, when) = (&now.node, if earlier.life == now.life { "" } else { " in a restart" });
            let sentence = match vote {
                Some(vote) => format!("`{name}` voted for both `{voted}` and `{vote}` in term {term}"),
                None => format!("`{name}` lost its vote for `{voted}` in term {term}{when}"),
            };
            self.report(Promise::Vote, now, (name, earlier.time), sentence);
        }
        if vote.is_some() {
            node.voted = Some(now.clone());
        }
    }

    fn check_leader(&mut self, node: &mut Node, now: &Answer) {
        let (Some(term), name) = (now.sample.term, &now.node) else { return };
        if let Some(led) = node.led.as_ref().filter(|led| led.disk == now.disk && led.life != now.life)
            && let Some(high) = led.sample.term.filter(|&high| term < high)
        {
            let sentence =
                format!("`{name}` was the leader of term {high}, but is in term {term} after a restart");
            self.report(Promise::Term, now, (name, led.time), sentence);
        }
        if let Some(Lacked { reached: Reached { number, node: leader, time }, nodes, .. }) =
            self.terms.hold(now, term, self.voters(now))
        {
            let sentence = format!(
                "`{leader}` was the leader of term {number}, but later a majority was in an earlier term: {}",
                quoted(&nodes)
            );
            self.report(Promise::Term, now, (&leader, time), sentence);
        }
        if now.sample.role != Some(Role::Leader) {
            return;
        }
        node.led = Some(now.clone());
        if self.promises.has(Promise::Durable) && self.has_all_voters(now) {
            self.terms.reach(now, term);
        }
        let first = self.leaders.entry(term).or_insert_with(|| now.clone());
        if first.node != *name {
            let (other, time) = (first.node.clone(), first.time);
            let sentence = format!("`{name}` and `{other}` were both leader of term {term}");
            self.report(Promise::OneLeader, now, (&other, time), sentence);
        }
    }

    /// One member may be missing, because a fault removes one at a time. With fewer voters, their majority is none of all nodes.
    fn has_all_voters(&self, now: &Answer) -> bool {
        now.sample.members.as_ref().is_none_or(|voters| voters.len() + 1 >= self.voters(now).nodes())
    }

    fn check_entries(&mut self, now: &Answer) {
        let Sample { term, role, last, commit, applied, snapshot, .. } = now.sample;
        let committed = commit.max(applied);
        // After a snapshot was installed, some logs are empty, and their last index is an old one.
        if let Some(own) = last.and(last.max(committed).max(snapshot)) {
            if let Some(Lacked { reached: Reached { number, node, time }, nodes, may_be_lost }) =
                self.entries.hold(now, own, self.voters(now))
            {
                let hint = match may_be_lost {
                    true => "",
                    false => {
                        ". None of them was seen to restart or to shorten its log since then, so the entry may have been committed without a majority"
                    }
                };
                let sentence = format!(
                    "`{node}` had committed entry {number}, but later the logs of a majority ended before it: {}{hint}",
                    quoted(&nodes)
                );
                self.report(Promise::Durable, now, (&node, time), sentence);
            }
            let term = term.filter(|_| role == Some(Role::Leader));
            let earlier = term.and_then(|term| self.commits.range(..term).max_by_key(|(_, one)| one.number));
            if let Some((term, (&earlier, reached))) =
                term.zip(earlier).filter(|(_, (_, one))| own < one.number)
            {
                let Reached { number, node, time } = reached.clone();
                let sentence = format!(
                    "`{}` is the leader of term {term} with a log that ends at {own}, but `{node}` had committed entry {number} in term {earlier}",
                    now.node
                );
                self.report(Promise::Durable, now, (&node, time), sentence);
            }
        }
        let Some(number) = committed else { return };
        if self.has_all_voters(now) {
            self.entries.reach(now, number);
        }
        if let Some(term) =
            term.filter(|term| self.commits.get(term).is_none_or(|known| known.number < number))
        {
            self.commits.insert(term, Reached { number, node: now.node.clone(), time: now.time });
        }
    }

    fn check_state(&mut self, now: &Answer) {
        let Sample { hash: Some(hash), hash_at, applied, .. } = &now.sample else { return };
        let at_index = applied.filter(|&index| index > 0).map(|index| format!("index {index}"));
        let Some(at) = hash_at.clone().or(at_index) else { return };
        let name = &now.node;
        let Some((known, Reached { node, time, .. })) = self.states.get(&at).cloned() else {
            let first = Reached { number: 0, node: name.clone(), time: now.time };
            self.states.insert(at.clone(), (hash.clone(), first));
            self.state_order.push_back(at);
            for old in self.state_order.drain(..self.state_order.len().saturating_sub(STATES_MAX)) {
                self.states.remove(&old);
            }
            return;
        };
        self.compared_states += u64::from(node != *name);
        if known != *hash {
            let other = if node == *name { "earlier".into() } else { format!("on `{node}`") };
            let sentence =
                format!("the state at {at} has the hash {hash} on `{name}`, but had {known} {other}");
            self.report(Promise::State, now, (&node, time), sentence);
        }
    }
}

fn quoted(nodes: &[String]) -> String {
    nodes.iter().map(|node| format!("`{node}`")).collect::<Vec<_>>().join(", ")
}
