//! The general checks of safety. They see only what any adaptor reports, and run after every step.
//!
//! | module | rules |
//! |---|---|
//! | `samples` | those of the observer of real systems |
//! | `logs` | what follows from the terms of the entries |
//! | `quorums` | what a leader may count, by what is on each disk |
//! | `lists` | the state machines, and the history of the clients |
//!
//! The checks that need time are in [`crate::recovery`].

mod lists;
mod logs;
mod quorums;
mod samples;

use rafture_adaptor::{Role, Status};

use crate::node_set::{NODES_MAX, NodeSet};
use crate::switch::{Switch, Switches};
use crate::violation::Violation;
pub(crate) use lists::Lists;
pub(crate) use logs::Logs;
pub(crate) use quorums::{Quorums, Wrote};
use samples::Samples;

/// All checks of one run.
pub(crate) struct Checks {
    /// The status of each node after its last step. It stays while the node is down.
    pub(crate) statuses: [Status; NODES_MAX],
    pub(crate) lists: Lists,
    pub(crate) logs: Logs,
    pub(crate) quorums: Quorums,
    samples: Samples,
    /// For each node, the voters that it has named with all of its log committed, in their order. They stay after a crash.
    settled_voters: [Vec<NodeSet>; NODES_MAX],
    /// The nodes that have had another role than that of a follower, or none.
    active: NodeSet,
    /// The nodes that call themselves witnesses, and those that a warning has taken for one.
    pub(crate) witnesses: NodeSet,
}

/// A step of a node that has changed its status.
pub(crate) struct Transition<'a> {
    pub(crate) node: usize,
    /// Empty if the step is a start.
    pub(crate) before: &'a Status,
    pub(crate) after: &'a Status,
    /// The kind of its input.
    pub(crate) input: &'a str,
}

impl Transition<'_> {
    fn name(&self) -> NodeSet {
        NodeSet::only(self.node)
    }

    fn stays_leader(&self) -> bool {
        leads(self.before) && leads(self.after) && self.before.term == self.after.term
    }

    pub(crate) fn becomes_leader(&self) -> bool {
        leads(self.after) && !self.stays_leader()
    }

    /// Whether the last entry is gone, or has another term now.
    pub(crate) fn truncates(&self) -> bool {
        let (before, after) = (self.before, self.after);
        let now = before.last.and_then(|last| term_at(after.last, &after.terms, last));
        after.last < before.last || now.zip(before.terms.last()).is_some_and(|(now, &then)| now != then)
    }

    pub(crate) fn changes_members(&self) -> bool {
        let (before, after) = (self.before, self.after);
        !(same(&before.voters, &after.voters)
            && same(&before.old_voters, &after.old_voters)
            && same(&before.learners, &after.learners))
    }
}

pub(crate) fn leads(status: &Status) -> bool {
    status.role == Some(Role::Leader)
}

/// The index up to which a node knows its log to be committed.
pub(crate) fn committed(status: &Status) -> u64 {
    status.commit.max(status.applied).unwrap_or(0)
}

/// The term of an entry in a log that ends at `last` with `terms`. `None` if the log does not have it any more, or not yet.
pub(crate) fn term_at(last: Option<u64>, terms: &[u64], index: u64) -> Option<u64> {
    terms.iter().rev().nth(last?.checked_sub(index)? as usize).copied()
}

impl Checks {
    pub(crate) fn new(initial: NodeSet, switches: Switches, changes_members: bool) -> Checks {
        Checks {
            statuses: Default::default(),
            lists: Lists::default(),
            logs: Logs::default(),
            quorums: Quorums::new(initial, switches.has(Switch::Threads)),
            samples: Samples::new(initial.len(), switches, changes_members),
            settled_voters: Default::default(),
            active: NodeSet::NONE,
            witnesses: NodeSet::NONE,
        }
    }

    /// A node crashes. Its last status counts now: later, it may be older than what the node has sent in an interrupted step.
    pub(crate) fn crash(&mut self, node: usize) {
        self.samples.end_incarnation(node, &self.statuses[node]);
    }

    /// A node is about to start.
    pub(crate) fn start(&mut self, node: usize) {
        self.statuses[node] = Status::default();
        self.lists.start(node);
        self.quorums.synced(node, 0);
    }

    /// Checks the new status of a node, and keeps it. The first violations come first in `found`.
    pub(crate) fn step(&mut self, node: usize, input: &str, after: &Status, found: &mut Vec<Violation>) {
        if after.role != Some(Role::Follower) || after.leads.is_some() {
            self.active = self.active | NodeSet::only(node);
        }
        if after.witness {
            self.witnesses = self.witnesses | NodeSet::only(node);
        }
        let step = Transition { node, before: &self.statuses[node], after, input };
        let leader =
            after.term.and_then(|term| self.quorums.leader_of(term)).filter(|&leader| leader != node);
        let is_alone = self.quorums.voters(after).0.len() == 1;
        // The only voter leads before its term is on disk, and nobody else can know of that.
        self.samples.step(&step, is_alone && self.quorums.has_unsynced(node), leader, found);
        self.quorums.step(&step, &self.statuses, self.logs.committed(), found);
        self.logs.step(&step, is_alone, found);
        if !after.witness {
            self.lists.step(&step, self.passive(), found);
        }
        if after.last == Some(committed(after)) {
            let (voters, settled) = (NodeSet::of_ids(&after.voters), &mut self.settled_voters[node]);
            settled.extend((settled.last() != Some(&voters)).then_some(voters));
        }
        copy(after, &mut self.statuses[node]);
    }

    /// The nodes that have behaved like witnesses so far: they have only followed, and have applied no command.
    pub(crate) fn passive(&self) -> NodeSet {
        NodeSet::first(NODES_MAX) - self.active - self.lists.appliers
    }

    /// Whether a node has gone back to voters that it had replaced with these committed ones.
    pub(crate) fn has_forgotten(&self, node: usize, voters: NodeSet) -> bool {
        let own = NodeSet::of_ids(&self.statuses[node].voters);
        own != voters
            && self.settled_voters[node].iter().skip_while(|&&set| set != own).any(|&set| set == voters)
    }
}

/// As `==`. These lists are short and often empty, and `memcmp` is slow for those.
fn same<T: PartialEq>(one: &[T], other: &[T]) -> bool {
    one.len() == other.len() && one.iter().zip(other).all(|(one, other)| one == other)
}

/// As `==`, but faster.
pub(crate) fn is_same(one: &Status, other: &Status) -> bool {
    (one.term, one.role, one.vote, one.leader) == (other.term, other.role, other.vote, other.leader)
        && (one.last, one.commit, one.applied, one.hash)
            == (other.last, other.commit, other.applied, other.hash)
        && one.witness == other.witness
        && same(&one.followers, &other.followers)
        && same(&one.voters, &other.voters)
        && same(&one.old_voters, &other.old_voters)
        && same(&one.learners, &other.learners)
        && (one.terms.is_empty() && other.terms.is_empty() || one.terms == other.terms)
}

/// As `clone_from`, but without new allocations.
fn copy(from: &Status, to: &mut Status) {
    fn copy_list<T: Copy>(from: &[T], to: &mut Vec<T>) {
        to.clear();
        if !from.is_empty() {
            to.extend_from_slice(from);
        }
    }
    (to.term, to.role, to.vote, to.leader) = (from.term, from.role, from.vote, from.leader);
    (to.last, to.commit, to.applied, to.hash) = (from.last, from.commit, from.applied, from.hash);
    (to.witness, to.leads) = (from.witness, from.leads);
    copy_list(&from.terms, &mut to.terms);
    copy_list(&from.voters, &mut to.voters);
    copy_list(&from.old_voters, &mut to.old_voters);
    copy_list(&from.learners, &mut to.learners);
    copy_list(&from.followers, &mut to.followers);
}
