//! Finds writes that conflict under snapshot isolation, although no read shows which of them came first.
//!
//! Of two transactions that write the same key, one commits before the other takes its snapshot (Berenson et al. 1995). If their order is
//! unknown, the graph has no edge between them. Then a write skew can hide a violation: each of the two orders may close a forbidden cycle.
//!
//! So this module searches for an order of all snapshots and commits. A transaction holds its keys from its snapshot to its commit, like
//! locks. The problem is NP-complete. But the components of the graph can take place one after the other, so each is searched by itself.

use hashbrown::HashSet;

use super::graph::{EdgeKind, Graph};
use crate::isolation::CycleOrder;
use crate::lists::{Lists, sorted};

/// A search stops after this many steps, and this many more for each fact.
const STEPS_MAX: usize = 4_000_000;
const STEPS_PER_FACT: usize = 32;

/// The steps of all searches that make a conflict smaller.
const SHRINKING_STEPS_MAX: usize = 40_000_000;

/// Something that an order must respect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fact {
    Edge { from: u32, to: u32, kind: EdgeKind, key: u32 },
    Write { transaction: u32, key: u32 },
}

/// What a search found.
pub(super) enum Conflict {
    None,
    /// No order respects these few facts.
    Among(Vec<Fact>),
    /// The search stopped at its limit.
    Unclear,
}

/// Searches a component of the graph whose cycles snapshot isolation allows. `writes` are pairs of a transaction and a key. Both lists are
/// sorted. The first `transactions` nodes are transactions.
pub(super) fn find(
    (graph, transactions): (&Graph, u32),
    (order, component): (CycleOrder, &[u32]),
    writes: &[(u32, u32)],
) -> Conflict {
    let of = |&node: &u32| {
        let rest = &writes[writes.partition_point(|write| write.0 < node)..];
        rest.iter().take_while(move |write| write.0 == node).map(|&(transaction, key)| (key, transaction))
    };
    let by_key = sorted(component.iter().flat_map(of));
    let shared = by_key.chunk_by(|one, other| one.0 == other.0).filter(|writers| writers.len() > 1);
    let mut facts: Vec<Fact> =
        shared.flatten().map(|&(key, transaction)| Fact::Write { transaction, key }).collect();
    if facts.is_empty() {
        return Conflict::None;
    }
    for &from in component {
        let edges = graph.get(from).iter().filter(|edge| edge.kind().order() <= order);
        let edges = edges.filter(|edge| component.binary_search(&edge.to()).is_ok());
        facts.extend(edges.map(|edge| Fact::Edge { from, to: edge.to(), kind: edge.kind(), key: edge.key }));
    }
    match Schedule::of(&facts, transactions).complete(STEPS_MAX + STEPS_PER_FACT * facts.len()) {
        Some(true) => Conflict::None,
        Some(false) => Conflict::Among(shrunk(facts, transactions)),
        None => Conflict::Unclear,
    }
}

/// Leaves out facts as long as the rest has no order: first many at once, then one by one.
fn shrunk(mut facts: Vec<Fact>, transactions: u32) -> Vec<Fact> {
    let (mut length, mut steps) = (facts.len().next_power_of_two() / 2, 0);
    while length > 0 {
        let mut start = 0;
        while start < facts.len() && steps < SHRINKING_STEPS_MAX {
            let rest = [&facts[..start], &facts[facts.len().min(start + length)..]].concat();
            let mut schedule = Schedule::of(&rest, transactions);
            let has_order = schedule.complete(STEPS_MAX / 16 + STEPS_PER_FACT * rest.len());
            steps += schedule.steps + rest.len();
            if has_order == Some(false) {
                facts = rest;
            } else {
                start += length;
            }
        }
        length /= 2;
    }
    facts
}

/// A part of an order of events. The event `2n` is the snapshot of node `n`, and `2n + 1` its commit.
struct Schedule {
    /// For each event, those that must come after it.
    later: Lists<u32>,
    /// The keys that each node writes.
    keys: Lists<u32>,
    /// For each event, how many earlier ones have no place yet.
    waiting: Vec<u32>,
    is_held: Vec<bool>,
    /// For each key, how many of its writers have no snapshot yet.
    writers: Vec<u32>,
    order: Vec<u32>,
    /// The snapshots of writers that wait for no other event.
    candidates: Vec<u32>,
    steps: usize,
}

impl Schedule {
    fn of(facts: &[Fact], transactions: u32) -> Schedule {
        let nodes = sorted(facts.iter().flat_map(|fact| match *fact {
            Fact::Edge { from, to, .. } => [from, to],
            Fact::Write { transaction, .. } => [transaction; 2],
        }));
        let all_keys = sorted(facts.iter().filter_map(|fact| match *fact {
            Fact::Edge { .. } => None,
            Fact::Write { key, .. } => Some(key),
        }));
        let place = |all: &[u32], one: u32| all.partition_point(|&other| other < one) as u32;
        let snapshot = |node: u32| 2 * place(&nodes, node);
        let mut pairs: Vec<(u32, u32)> =
            (0..place(&nodes, transactions)).map(|at| (2 * at, 2 * at + 1)).collect();
        let mut writes = Vec::new();
        for &fact in facts {
            match fact {
                Fact::Write { transaction, key } => {
                    writes.push((place(&nodes, transaction), place(&all_keys, key)));
                }
                Fact::Edge { from, to, kind, .. } => {
                    let (from, to) = (snapshot(from), snapshot(to));
                    match kind {
                        // A junction passes on what reached it: a dependency of snapshots, or one of commits.
                        EdgeKind::Junction => pairs.extend([(from, to), (from + 1, to + 1)]),
                        _ if kind.is_rw() => pairs.push((from, to + 1)),
                        _ => pairs.push((from + 1, to)),
                    }
                }
            }
        }
        let (mut waiting, mut writers) = (vec![0; 2 * nodes.len()], vec![0; all_keys.len()]);
        pairs.iter().for_each(|&(_, event)| waiting[event as usize] += 1);
        writes.iter().for_each(|&(_, key)| writers[key as usize] += 1);
        Schedule {
            later: Lists::group(waiting.len(), pairs.iter().copied()),
            keys: Lists::group(nodes.len(), writes.iter().copied()),
            waiting,
            is_held: vec![false; all_keys.len()],
            writers,
            order: Vec::new(),
            candidates: Vec::new(),
            steps: 0,
        }
    }

    /// Whether all events can get a place. `None` if this many steps were not enough.
    fn complete(&mut self, steps_max: usize) -> Option<bool> {
        let events = self.waiting.len();
        self.advance((0..events as u32).filter(|&event| self.waiting[event as usize] == 0).collect());
        // At each open choice: the length of the order, the candidates, and how many of them were tried.
        let mut choices: Vec<(usize, Vec<u32>, usize)> = Vec::new();
        // All events without a place follow a candidate, so the candidates identify the state of the search.
        let mut seen = HashSet::new();
        while self.order.len() < events {
            if self.steps > steps_max {
                return None;
            }
            self.candidates.sort_unstable();
            if seen.insert(self.candidates.clone()) {
                choices.push((self.order.len(), self.candidates.clone(), 0));
            }
            let chosen = loop {
                let Some((length, candidates, tried)) = choices.last_mut() else { return Some(false) };
                self.undo_to(*length);
                if let Some(chosen) = (*tried..candidates.len()).find(|&at| self.is_free(candidates[at])) {
                    *tried = chosen + 1;
                    self.candidates.clone_from(candidates);
                    break self.candidates.swap_remove(chosen);
                }
                choices.pop();
            };
            let mut ready = Vec::new();
            self.place(chosen, &mut ready);
            self.advance(ready);
        }
        Some(true)
    }

    /// Places all events that cannot prevent another one. Those in `ready` wait for no other event.
    fn advance(&mut self, mut ready: Vec<u32>) {
        loop {
            while let Some(event) = ready.pop() {
                if event.is_multiple_of(2) && !self.keys.get(event / 2).is_empty() {
                    self.candidates.push(event);
                } else {
                    self.place(event, &mut ready);
                }
            }
            let safe = self.candidates.iter().rposition(|&snapshot| self.is_safe(snapshot));
            self.steps += self.candidates.len() - safe.unwrap_or(0);
            let Some(safe) = safe else { return };
            let snapshot = self.candidates.swap_remove(safe);
            self.place(snapshot, &mut ready);
        }
    }

    fn is_free(&self, snapshot: u32) -> bool {
        self.keys.get(snapshot / 2).iter().all(|&key| !self.is_held[key as usize])
    }

    /// Whether no other writer has to wait for this one: it can commit at once, or it is the last writer of its keys.
    fn is_safe(&self, snapshot: u32) -> bool {
        let is_last = || self.keys.get(snapshot / 2).iter().all(|&key| self.writers[key as usize] == 1);
        self.is_free(snapshot) && (self.waiting[snapshot as usize + 1] == 1 || is_last())
    }

    fn place(&mut self, event: u32, ready: &mut Vec<u32>) {
        let is_snapshot = event.is_multiple_of(2);
        for &key in self.keys.get(event / 2) {
            self.is_held[key as usize] = is_snapshot;
            self.writers[key as usize] -= u32::from(is_snapshot);
        }
        for &later in self.later.get(event) {
            self.waiting[later as usize] -= 1;
            if self.waiting[later as usize] == 0 {
                ready.push(later);
            }
        }
        self.order.push(event);
        self.steps += 1;
    }

    fn undo_to(&mut self, length: usize) {
        for event in self.order.drain(length..).rev() {
            let is_snapshot = event.is_multiple_of(2);
            for &key in self.keys.get(event / 2) {
                self.is_held[key as usize] = !is_snapshot;
                self.writers[key as usize] += u32::from(is_snapshot);
            }
            self.later.get(event).iter().for_each(|&later| self.waiting[later as usize] += 1);
        }
    }
}
