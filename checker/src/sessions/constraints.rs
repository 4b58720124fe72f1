//! Constraints on the order of transactions: session order, writes before their reads, and what a consistency model requires.
//!
//! A consistency model holds if its constraints have no cycle. Then a topological order is the proof.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use hashbrown::HashMap;

use super::session_history::SessionHistory;
use crate::lists::Lists;

/// One transaction must come before another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Constraint {
    pub(super) from: u32,
    pub(super) to: u32,
    pub(super) reason: Reason,
}

/// Why one transaction must come before another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reason {
    /// Session order: one process executed both.
    Session,
    /// `to` read a write of `from`.
    WriteRead,
    /// The write of `from` to a key was visible to `reader`, which read the write of `to`.
    Overwritten { reader: u32 },
    /// `from` read the write of `writer` (`None`: the initial value), and `to` wrote the key after that write.
    Unread { writer: Option<u32> },
}

/// A violation of a consistency model. Transactions are numbers of the [`SessionHistory`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Contradiction {
    /// `reader` read the initial value, although the write of `overwriter` to the key was visible to it.
    InitialValue { overwriter: u32, reader: u32 },
    /// `reader` read an older version than its session had read in `earlier`, or written if `is_own_write`.
    OlderVersion { reader: u32, earlier: u32, is_own_write: bool },
    /// Each transaction must come before the next, and the last before the first.
    Cycle(Vec<Constraint>),
}

/// For each transaction, those that read its writes, and those that must come after it.
fn successors(sessions: &SessionHistory<'_>, constraints: &[Constraint]) -> Lists<u32> {
    let read = sessions.reads_from().map(|(reader, writer)| (writer, reader));
    let constrained = constraints.iter().map(|constraint| (constraint.from, constraint.to));
    Lists::group(sessions.len(), read.chain(constrained))
}

/// All transactions in an order that satisfies the constraints, as close as possible to that of the history.
/// `Err`: a cycle.
pub(super) fn topological_order(
    sessions: &SessionHistory<'_>,
    constraints: &[Constraint],
) -> Result<Vec<u32>, Contradiction> {
    let len = sessions.len() as u32;
    let successors = successors(sessions, constraints);
    let mut predecessors: Vec<u32> = (0..len).map(|at| u32::from(sessions.before(at).is_some())).collect();
    successors.all().iter().for_each(|&at| predecessors[at as usize] += 1);
    let entry = |at: u32| Reverse((sessions.positions[at as usize], at));
    let mut ready: BinaryHeap<_> = (0..len).filter(|&at| predecessors[at as usize] == 0).map(entry).collect();
    let mut order = Vec::with_capacity(sessions.len());
    while let Some(Reverse((_, at))) = ready.pop() {
        order.push(at);
        for next in successors.get(at).iter().copied().chain(sessions.after(at)) {
            predecessors[next as usize] -= 1;
            if predecessors[next as usize] == 0 {
                ready.push(entry(next));
            }
        }
    }
    if order.len() == sessions.len() {
        return Ok(order);
    }
    let mut is_ordered = vec![false; sessions.len()];
    order.into_iter().for_each(|at| is_ordered[at as usize] = true);
    Err(Contradiction::Cycle(find_cycle(sessions, constraints, &successors, &is_ordered)))
}

/// The search for a shorter cycle stops after this many visits of transactions.
const VISITS_MAX: usize = 20_000_000;

/// A short cycle. All transactions of cycles are among those that are not ordered, and there is at least one cycle.
fn find_cycle(
    sessions: &SessionHistory<'_>,
    constraints: &[Constraint],
    successors: &Lists<u32>,
    is_ordered: &[bool],
) -> Vec<Constraint> {
    let is_included = |at: u32| !is_ordered[at as usize];
    let mut search = PathSearch { sessions, successors, is_included: &is_included, visits: 0 };
    let constrained = constraints.iter().map(|constraint| (constraint.from, constraint.to));
    let read = sessions.reads_from().map(|(reader, writer)| (writer, reader));
    let mut shortest: Option<Vec<u32>> = None;
    for (from, to) in constrained.chain(read).filter(|&(from, to)| is_included(from) && is_included(to)) {
        let bound = shortest.as_ref().map_or(usize::MAX, Vec::len);
        if search.visits > VISITS_MAX && shortest.is_some() || bound <= 2 {
            break;
        }
        if let Some(path) = search.path(to, &|at| at == from)
            && path.len() < bound
        {
            shortest = Some(path);
        }
    }
    let path = shortest.expect("transactions without a place in the order form a cycle or follow one");
    let pairs = path.iter().zip(path.iter().skip(1).chain(path.first()));
    let constraint = |(&from, &to): (&u32, &u32)| {
        let is_it = |constraint: &&Constraint| (constraint.from, constraint.to) == (from, to);
        implied(sessions, from, to).or_else(|| constraints.iter().find(is_it).copied())
    };
    pairs.map(constraint).collect::<Option<_>>().expect("a path consists of constraints")
}

/// The shortest path by session order and reads from one transaction to an end. It includes both.
pub(super) fn path(
    sessions: &SessionHistory<'_>,
    from: u32,
    is_end: &dyn Fn(u32) -> bool,
) -> Option<Vec<u32>> {
    let successors = successors(sessions, &[]);
    PathSearch { sessions, successors: &successors, is_included: &|_| true, visits: 0 }.path(from, is_end)
}

/// The constraint between two transactions, if one reads from the other or both are in one session.
pub(super) fn implied(sessions: &SessionHistory<'_>, from: u32, to: u32) -> Option<Constraint> {
    if sessions.writers(to).any(|writer| writer == from) {
        return Some(Constraint { from, to, reason: Reason::WriteRead });
    }
    let is_same = sessions.session_of[from as usize] == sessions.session_of[to as usize] && from < to;
    is_same.then_some(Constraint { from, to, reason: Reason::Session })
}

struct PathSearch<'s, 'h> {
    sessions: &'s SessionHistory<'h>,
    successors: &'s Lists<u32>,
    is_included: &'s dyn Fn(u32) -> bool,
    visits: usize,
}

impl PathSearch<'_, '_> {
    /// Breadth-first search. A part of the path within one session counts as one step, however long it is.
    fn path(&mut self, from: u32, is_end: &dyn Fn(u32) -> bool) -> Option<Vec<u32>> {
        // From where each transaction was reached. All later transactions of its session are reached in one more step.
        let mut reached_from: HashMap<u32, u32> = HashMap::from([(from, from)]);
        let mut waiting = VecDeque::from([from]);
        while let Some(at) = waiting.pop_front() {
            self.visits += 1;
            if is_end(at) {
                let previous = |at: &u32| Some(reached_from[at]).filter(|_| *at != from);
                let mut path: Vec<u32> = std::iter::successors(Some(at), previous).collect();
                path.reverse();
                return Some(path);
            }
            for &next in self.successors.get(at) {
                if (self.is_included)(next) && !reached_from.contains_key(&next) {
                    reached_from.insert(next, at);
                    waiting.push_back(next);
                }
            }
            let mut next = self.sessions.after(at);
            while let Some(later) = next.filter(|later| !reached_from.contains_key(later)) {
                self.visits += 1;
                if !(self.is_included)(later) {
                    break;
                }
                reached_from.insert(later, at);
                waiting.push_back(later);
                next = self.sessions.after(later);
            }
        }
        None
    }
}
