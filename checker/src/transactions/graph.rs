//! The dependency graph: an edge says that one transaction must come before another, and why.
//!
//! Besides transactions, the graph has *junctions*. A junction connects many transactions with many others: each transaction with an edge
//! to the junction precedes each transaction after it. Real-time order is a chain of junctions, one for each completion. So it needs only
//! a few edges for each transaction, not one for each pair.

use crate::history::{Operation, Outcome};
use crate::isolation::CycleOrder;
use crate::lists::Lists;

/// The reason why one transaction comes before another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum EdgeKind {
    /// Write dependency: the other transaction wrote the next version.
    Ww,
    /// Read dependency: the other transaction read its write.
    Wr,
    /// Anti-dependency: the other transaction overwrote the version that it read.
    Rw,
    /// An edge out of a junction. Its kind is that of the edge into the junction.
    Junction,
    /// The same process invoked it first.
    Process,
    /// It completed before the other was invoked.
    Realtime,
    /// `Ww`, if the order of versions respects real time.
    RealtimeWw,
    /// `Rw`, if the order of versions respects real time.
    RealtimeRw,
}

const KINDS: [EdgeKind; 8] = {
    use EdgeKind::*;
    [Ww, Wr, Rw, Junction, Process, Realtime, RealtimeWw, RealtimeRw]
};

impl EdgeKind {
    pub(super) fn is_rw(self) -> bool {
        matches!(self, EdgeKind::Rw | EdgeKind::RealtimeRw)
    }

    /// The order that a level must respect, so that it has such edges.
    pub(super) fn order(self) -> CycleOrder {
        match self {
            EdgeKind::Ww | EdgeKind::Wr | EdgeKind::Rw | EdgeKind::Junction => CycleOrder::None,
            EdgeKind::Process => CycleOrder::Process,
            EdgeKind::Realtime | EdgeKind::RealtimeWw | EdgeKind::RealtimeRw => CycleOrder::Realtime,
        }
    }

    /// The one edge that this edge and the `next` one of the same key imply, if any. Who misses an element of a list, for example, also
    /// misses all later ones.
    pub(super) fn joined(self, next: EdgeKind) -> Option<EdgeKind> {
        use EdgeKind::{Process, Rw, Wr, Ww};
        match (self, next) {
            (Process, Process) | (Ww | Rw, Ww) => Some(self),
            (Ww, Wr) => Some(Wr),
            _ => None,
        }
    }

    /// A set with only this kind. Sets are bit masks.
    pub(super) fn bit(self) -> u8 {
        1 << self as u8
    }
}

/// The key of edges that do not refer to one.
pub(super) const NO_KEY: u32 = u32::MAX;

/// The upper bits of an edge's target contain its kind.
const TARGET_BITS: u32 = 29;
const TARGET_MASK: u32 = (1 << TARGET_BITS) - 1;

/// An edge, stored with its source.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Edge {
    packed: u32,
    /// The object that both transactions accessed.
    pub(super) key: u32,
}

impl Edge {
    fn new(to: u32, kind: EdgeKind, key: u32) -> Edge {
        assert!(to <= TARGET_MASK, "{to} nodes, but at most 2^29 are possible");
        Edge { packed: (kind as u32) << TARGET_BITS | to, key }
    }

    pub(super) fn to(self) -> u32 {
        self.packed & TARGET_MASK
    }

    pub(super) fn kind(self) -> EdgeKind {
        KINDS[(self.packed >> TARGET_BITS) as usize]
    }
}

/// Edges in the order in which they were inferred.
#[derive(Debug)]
pub(super) struct Edges {
    list: Vec<(u32, Edge)>,
    nodes: u32,
}

impl Edges {
    pub(super) fn new(transactions: usize) -> Edges {
        Edges { list: Vec::new(), nodes: transactions as u32 }
    }

    /// Adds an edge. Edges from a transaction to itself are ignored.
    pub(super) fn add(&mut self, from: u32, to: u32, kind: EdgeKind, key: u32) {
        if from != to {
            self.list.push((from, Edge::new(to, kind, key)));
        }
    }

    fn junction(&mut self) -> u32 {
        self.nodes += 1;
        self.nodes - 1
    }

    /// Adds an edge from each of `earlier` to each of `later`. Both are sorted.
    pub(super) fn add_all(&mut self, earlier: &[u32], later: &[u32], kind: EdgeKind, key: u32) {
        if earlier.len().saturating_mul(later.len()) <= 2 * (earlier.len() + later.len()) {
            for &from in earlier {
                later.iter().for_each(|&to| self.add(from, to, kind, key));
            }
            return;
        }
        // With one junction, transactions in both lists would come before themselves. They form a cycle anyway, so they are
        // connected as a ring.
        let is_in = |list: &[u32], item: &u32| list.binary_search(item).is_ok();
        let (both, first): (Vec<u32>, Vec<u32>) = earlier.iter().partition(|item| is_in(later, item));
        let last: Vec<u32> = later.iter().copied().filter(|item| !is_in(earlier, item)).collect();
        self.add_through_junction(&first, later, kind, key);
        self.add_through_junction(&both, &last, kind, key);
        if let (Some(&first), Some(&last)) = (both.first(), both.last()) {
            both.windows(2).for_each(|pair| self.add(pair[0], pair[1], kind, key));
            self.add(last, first, kind, key);
        }
    }

    fn add_through_junction(&mut self, earlier: &[u32], later: &[u32], kind: EdgeKind, key: u32) {
        if earlier.is_empty() || later.is_empty() {
            return;
        }
        let junction = self.junction();
        earlier.iter().for_each(|&from| self.add(from, junction, kind, key));
        later.iter().for_each(|&to| self.add(junction, to, EdgeKind::Junction, key));
    }

    /// Adds process order and real-time order. `operations` are sorted by invocation. Failed ones are ignored, and those with
    /// unknown outcome never complete. Without `is_timed`, the order of their events is not that of real time.
    pub(super) fn add_orders<'o>(
        &mut self,
        operations: impl Iterator<Item = &'o Operation> + Clone,
        is_timed: bool,
    ) {
        let mut latest = hashbrown::HashMap::new();
        let mut completed: Vec<(u32, u32)> = Vec::new();
        for (operation, at) in operations.clone().zip(0..) {
            if operation.outcome == Outcome::Fail {
                continue;
            }
            // The parts of a split transaction are concurrent.
            if let Some((before, end)) = latest.insert(operation.process, (at, operation.completed_at()))
                && end.is_some_and(|end| end < operation.invoked_at)
            {
                self.add(before, at, EdgeKind::Process, NO_KEY);
            }
            if is_timed && operation.outcome == Outcome::Ok {
                completed.push((operation.completed_at().expect("an `ok` is a completion"), at));
            }
        }
        completed.sort_unstable();
        let first = self.nodes;
        self.nodes += completed.len() as u32;
        let mut done = 0;
        for (&(_, at), junction) in completed.iter().zip(first..) {
            self.add(at, junction, EdgeKind::Realtime, NO_KEY);
            if junction > first {
                self.add(junction - 1, junction, EdgeKind::Junction, NO_KEY);
            }
        }
        for (operation, at) in operations.zip(0..) {
            while done < completed.len() && completed[done].0 < operation.invoked_at {
                done += 1;
            }
            if done > 0 && operation.outcome != Outcome::Fail {
                self.add(first + done as u32 - 1, at, EdgeKind::Junction, NO_KEY);
            }
        }
    }

    pub(super) fn grouped(self) -> Graph {
        Lists::group(self.nodes as usize, self.list.iter().copied())
    }
}

/// Edges grouped by source. Nodes are transactions and junctions.
pub(super) type Graph = Lists<Edge>;

/// The subgraph of these nodes, which are sorted. Their positions become their new numbers. `places` is a buffer with an item for each
/// node of the graph.
pub(super) fn subgraph(graph: &Graph, nodes: &[u32], places: &mut [u32]) -> Graph {
    nodes.iter().zip(0..).for_each(|(&node, place)| places[node as usize] = place);
    let mut edges = Lists::default();
    for &node in nodes {
        for edge in graph.get(node) {
            let place = places[edge.to() as usize];
            if nodes.get(place as usize) == Some(&edge.to()) {
                edges.push(Edge::new(place, edge.kind(), edge.key));
            }
        }
        edges.end();
    }
    edges
}
