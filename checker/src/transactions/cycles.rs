//! Finds the kinds of cycles in the dependency graph, and a short cycle of each kind.
//!
//! Strongly connected components of a subgraph decide in linear time whether a kind of cycle exists. Only then a breadth-first search
//! looks for a short one. `G-nonadjacent` is a cycle without two adjacent `rw` edges, which snapshot isolation forbids (Cerone & Gotsman
//! 2018). It is found in a doubled graph, which has each node twice: reached by an `rw` edge, or by another one.

use std::collections::{BTreeMap, VecDeque};

use hashbrown::HashMap;

use super::components::components;
use super::graph::{Edge, EdgeKind, Graph, subgraph};
use crate::isolation::{CycleKind, CycleOrder, IsolationAnomaly};
use crate::lists::sorted;

/// Each edge leads to the source of the next one, the last to the first.
pub(super) type Cycle = Vec<CycleEdge>;

/// An edge of a cycle, by its source.
#[derive(Debug, Clone, Copy)]
pub(super) struct CycleEdge {
    pub(super) from: u32,
    pub(super) kind: EdgeKind,
    pub(super) key: u32,
}

/// What the search for cycles found.
#[derive(Default)]
pub(super) struct Cycles {
    /// For each anomaly, the number of components that have it, and its shortest cycle.
    pub(super) shortest: BTreeMap<IsolationAnomaly, (u64, Cycle)>,
    /// The components that have only write skews with the edges of an order, each sorted.
    pub(super) write_skews: Vec<(CycleOrder, Vec<u32>)>,
    /// The transactions in cycles that strong session snapshot isolation forbids.
    pub(super) read_skewed: Vec<u32>,
    /// False if time ran out.
    pub(super) is_complete: bool,
}

impl Cycles {
    fn add(&mut self, cycle: Cycle) {
        let order = cycle.iter().map(|edge| edge.kind.order()).max().unwrap_or(CycleOrder::None);
        let (count, shortest) =
            self.shortest.entry(IsolationAnomaly::Cycle(order, kind(&cycle))).or_default();
        if *count == 0 || cycle.len() < shortest.len() {
            *shortest = cycle;
        }
        *count += 1;
    }
}

fn kind(edges: &[CycleEdge]) -> CycleKind {
    match edges.iter().filter(|edge| edge.kind.is_rw()).count() {
        0 if edges.iter().any(|edge| edge.kind == EdgeKind::Wr) => CycleKind::G1c,
        0 => CycleKind::G0,
        1 => CycleKind::GSingle,
        _ if is_nonadjacent(edges) => CycleKind::GNonadjacent,
        _ => CycleKind::G2Item,
    }
}

fn is_nonadjacent(edges: &[CycleEdge]) -> bool {
    let next = edges.iter().cycle().skip(1);
    !edges.iter().zip(next).any(|(one, other)| one.kind.is_rw() && other.kind.is_rw())
}

/// Finds each kind of cycle once for each component that has it, and again if more order edges make it shorter. The first `transactions`
/// nodes are transactions, all others junctions. Edges of the `interleaved` keys, which are sorted, are never joined.
pub(super) fn find(
    graph: &Graph,
    transactions: usize,
    interleaved: &[u32],
    out_of_time: &dyn Fn() -> bool,
) -> Cycles {
    let all = View { graph, kinds: u8::MAX, doubled: false };
    let (mut cycles, mut places) = (Cycles::default(), vec![0; graph.len()]);
    for nodes in all.components() {
        let graph = &subgraph(graph, &nodes, &mut places);
        let transactions = nodes.partition_point(|&node| (node as usize) < transactions) as u32;
        let mut component =
            Component { graph, nodes: &nodes, transactions, interleaved, shortest: [usize::MAX; 4] };
        for order in [CycleOrder::None, CycleOrder::Process, CycleOrder::Realtime] {
            if out_of_time() {
                return cycles;
            }
            component.find(order, &mut cycles);
        }
    }
    Cycles { is_complete: true, ..cycles }
}

/// A strongly connected component of the whole graph.
struct Component<'g> {
    graph: &'g Graph,
    /// The numbers of its nodes in the whole graph.
    nodes: &'g [u32],
    /// How many of its nodes are transactions. They come first.
    transactions: u32,
    interleaved: &'g [u32],
    /// The length of its shortest known cycle of `ww` edges; of `ww` and `wr` edges; without two adjacent `rw` edges; of any edges.
    shortest: [usize; 4],
}

impl Component<'_> {
    fn find(&mut self, order: CycleOrder, cycles: &mut Cycles) {
        let from = |kind: EdgeKind| if order >= kind.order() { kind.bit() } else { 0 };
        let ordered = EdgeKind::Junction.bit() | from(EdgeKind::Process) | from(EdgeKind::Realtime);
        let writes = ordered | EdgeKind::Ww.bit() | from(EdgeKind::RealtimeWw);
        let information_flow = writes | EdgeKind::Wr.bit();
        let any = information_flow | EdgeKind::Rw.bit() | from(EdgeKind::RealtimeRw);
        let graph = self.graph;
        let [writes, information_flow, any] =
            [writes, information_flow, any].map(|kinds| View { graph, kinds, doubled: false });

        let mut all = match order {
            CycleOrder::Realtime => vec![(0..self.nodes.len() as u32).collect()],
            CycleOrder::None | CycleOrder::Process => any.components(),
        };
        if all.is_empty() {
            return;
        }
        let circular = information_flow.components();
        if !circular.is_empty() {
            let is_ww = |kind: EdgeKind| matches!(kind, EdgeKind::Ww | EdgeKind::RealtimeWw);
            self.report(0, cycles, |this| this.cycles(&writes, &writes.components(), is_ww));
            self.report(1, cycles, |this| {
                this.cycles(&information_flow, &circular, |kind| kind == EdgeKind::Wr)
            });
        }
        let doubled = View { doubled: true, ..any };
        let skewed = doubled.components();
        self.report(2, cycles, |this| this.skews(&doubled, &information_flow, &skewed));

        // Components with such a cycle already have a worse anomaly.
        let mut is_worse = vec![false; self.nodes.len()];
        skewed.iter().flatten().for_each(|&node| is_worse[node as usize / 2] = true);
        all.retain(|component| !component.iter().any(|&node| is_worse[node as usize]));
        self.report(3, cycles, |this| this.cycles(&any, &all, EdgeKind::is_rw));

        let in_graph = |node: u32| self.nodes[node as usize];
        cycles
            .write_skews
            .extend(all.into_iter().map(|component| (order, component.into_iter().map(in_graph).collect())));
        if order == CycleOrder::Process {
            cycles
                .read_skewed
                .extend((0..self.transactions).filter(|&node| is_worse[node as usize]).map(in_graph));
        }
    }

    /// Adds the cycles that `search` finds, unless there is one of the same kind with fewer order edges that is as short.
    fn report(&mut self, kind: usize, cycles: &mut Cycles, search: impl FnOnce(&Self) -> Vec<Cycle>) {
        let before = self.shortest[kind];
        if before == 2 {
            return;
        }
        for cycle in search(self).into_iter().filter(|cycle| cycle.len() < before) {
            self.shortest[kind] = self.shortest[kind].min(cycle.len());
            cycles.add(cycle);
        }
    }

    /// For each of these components of the view, a short cycle through a `needed` edge.
    fn cycles(&self, view: &View<'_>, components: &[Vec<u32>], needed: fn(EdgeKind) -> bool) -> Vec<Cycle> {
        let mut search = Search::of(view);
        let walks = components
            .iter()
            .filter_map(|component| search.best(component, &self.seeds(view, component, needed)));
        walks.map(|walk| self.edges(&walk)).collect()
    }

    /// For each component of the doubled graph, a short cycle, with only one `rw` edge if there is such a cycle.
    fn skews(&self, doubled: &View<'_>, information_flow: &View<'_>, skewed: &[Vec<u32>]) -> Vec<Cycle> {
        // The path back of a single skew must not contain an `rw` edge.
        let (mut single, mut several) = (Search::of(information_flow), Search::of(doubled));
        let mut found = Vec::new();
        for component in skewed {
            let mut plain: Vec<u32> = component.iter().map(|node| node / 2).collect();
            plain.dedup();
            let seeds = self.seeds(&View { doubled: false, ..*doubled }, &plain, EdgeKind::is_rw);
            let any = || several.best(component, &self.seeds(doubled, component, EdgeKind::is_rw));
            found.extend(single.best(&plain, &seeds).or_else(any).map(|walk| self.edges(&walk)));
        }
        found
    }

    /// The `needed` edges of a component. Those that lead farthest back in the history come first: there is only time to try a few in a
    /// huge component, and such an edge is usually its cause.
    fn seeds(&self, view: &View<'_>, component: &[u32], needed: fn(EdgeKind) -> bool) -> Vec<Seed> {
        let mut seeds = Vec::new();
        for &from in component {
            let edges = view.graph.get(view.plain(from)).iter().filter(|edge| needed(edge.kind()));
            seeds.extend(edges.filter_map(|&edge| Some(Seed { from, to: view.target(from, edge)?, edge })));
        }
        let forward = |seed: &Seed| {
            let to = seed.edge.to();
            let to = if to < self.transactions { to } else { view.graph.get(to)[0].to() };
            to + self.transactions - view.plain(seed.from)
        };
        sorted(seeds.iter().map(forward).zip(0u32..)).into_iter().map(|(_, at)| seeds[at as usize]).collect()
    }

    /// The edges between transactions of a closed walk.
    fn edges(&self, walk: &[CycleEdge]) -> Cycle {
        let of_transactions = walk.iter().filter(|edge| edge.from < self.transactions);
        let mut edges: Cycle =
            of_transactions.map(|edge| CycleEdge { from: self.nodes[edge.from as usize], ..*edge }).collect();
        // A closed walk in the doubled graph can visit a transaction twice. Then one of its two parts is a cycle of the same kind.
        while let Some((first, second)) = repeated(&edges) {
            let inner: Cycle = edges.drain(first..second).collect();
            let has_rw = |edges: &[CycleEdge]| edges.iter().any(|edge| edge.kind.is_rw());
            if !(has_rw(&edges) && is_nonadjacent(&edges)) {
                edges = inner;
            }
        }
        let mut edges = self.joined(&edges);
        let earliest = (0..edges.len()).min_by_key(|&at| edges[at].from).unwrap_or(0);
        edges.rotate_left(earliest);
        edges
    }

    /// The same kind of cycle without the transactions between two edges that imply a direct one.
    fn joined(&self, edges: &[CycleEdge]) -> Cycle {
        let mut joined: Cycle = Vec::new();
        for (at, &edge) in edges.iter().enumerate() {
            // Two edges must remain, and an edge between two `rw` edges decides the kind of the cycle.
            let is_needed =
                |last: &CycleEdge| last.kind.is_rw() && edges[(at + 1) % edges.len()].kind.is_rw();
            let may_join =
                joined.len() + edges.len() - at > 2 && self.interleaved.binary_search(&edge.key).is_err();
            let last = joined.last_mut().filter(|last| may_join && last.key == edge.key && !is_needed(last));
            match last.and_then(|last| Some((last.kind.joined(edge.kind)?, last))) {
                Some((kind, last)) => last.kind = kind,
                None => joined.push(edge),
            }
        }
        joined
    }
}

/// The positions of two edges with the same source.
fn repeated(edges: &[CycleEdge]) -> Option<(usize, usize)> {
    let mut positions = HashMap::new();
    edges.iter().enumerate().find_map(|(second, edge)| Some((positions.insert(edge.from, second)?, second)))
}

/// A subset of the edges of a graph. In a doubled view, node `n` becomes `2n`, and `2n + 1` if it was reached by an `rw` edge.
#[derive(Clone, Copy)]
struct View<'g> {
    graph: &'g Graph,
    kinds: u8,
    doubled: bool,
}

impl View<'_> {
    fn len(&self) -> usize {
        self.graph.len() * if self.doubled { 2 } else { 1 }
    }

    fn components(&self) -> Vec<Vec<u32>> {
        let edges = |node: u32| self.graph.get(self.plain(node));
        components(self.len(), |node, at| Some(self.target(node, *edges(node).get(at)?)))
    }

    fn plain(&self, node: u32) -> u32 {
        if self.doubled { node / 2 } else { node }
    }

    /// The target of an edge out of `node`, if the view contains it.
    fn target(&self, node: u32, edge: Edge) -> Option<u32> {
        let kind = edge.kind();
        if self.kinds & kind.bit() == 0 {
            return None;
        }
        if !self.doubled {
            return Some(edge.to());
        }
        match (kind.is_rw(), node % 2) {
            (true, 1) => None,
            (true, _) => Some(2 * edge.to() + 1),
            (false, after) if kind == EdgeKind::Junction => Some(2 * edge.to() + after),
            (false, _) => Some(2 * edge.to()),
        }
    }
}

/// An edge that the cycle must contain. `from` and `to` are nodes of the view.
#[derive(Debug, Clone, Copy)]
struct Seed {
    from: u32,
    to: u32,
    edge: Edge,
}

/// The search for a shorter cycle stops after this many edges. Short cycles are only easier to read, and the shortest cycle of a huge
/// component takes quadratic time.
const EDGES_MAX: usize = 4_000_000;

/// Breadth-first search within one component at a time. Edges that can be joined count as one.
struct Search<'v, 'g> {
    view: &'v View<'g>,
    is_member: Vec<bool>,
    reached: Vec<Reached>,
    rounds: u32,
    edges: usize,
}

/// The last round of the search that reached a node, and how.
#[derive(Debug, Clone, Copy, Default)]
struct Reached {
    round: u32,
    distance: u32,
    from: u32,
    edge: Edge,
    /// The kind of that edge, after it was joined with those before it.
    joined: Option<EdgeKind>,
}

impl<'v, 'g> Search<'v, 'g> {
    /// Most searches are never needed, so the tables stay empty until then.
    fn of(view: &'v View<'g>) -> Search<'v, 'g> {
        Search { view, is_member: Vec::new(), reached: Vec::new(), rounds: 0, edges: 0 }
    }

    /// The shortest closed walk in `component` through one of `seeds`, or the shortest one within [`EDGES_MAX`].
    fn best(&mut self, component: &[u32], seeds: &[Seed]) -> Option<Vec<CycleEdge>> {
        self.is_member.resize(self.view.len(), false);
        self.reached.resize(self.view.len(), Reached::default());
        component.iter().for_each(|&node| self.is_member[node as usize] = true);
        self.edges = 0;
        let (mut best, mut shortest) = (None, u32::MAX);
        for seed in seeds {
            if self.edges > EDGES_MAX || shortest <= 2 {
                break;
            }
            if self.is_member[seed.to as usize]
                && let Some(distance) = self.distance(seed, shortest - 2)
            {
                shortest = distance + 1;
                best = Some(self.walk(seed));
            }
        }
        component.iter().for_each(|&node| self.is_member[node as usize] = false);
        best
    }

    /// The length of the shortest path back to the source of the seed, if it is at most `limit`.
    fn distance(&mut self, seed: &Seed, limit: u32) -> Option<u32> {
        self.rounds += 1;
        let (round, joined) = (self.rounds, Some(seed.edge.kind()));
        self.reached[seed.to as usize] =
            Reached { round, distance: 0, from: seed.from, edge: seed.edge, joined };
        let mut queue = VecDeque::from([(seed.to, 0)]);
        while let Some((node, distance)) = queue.pop_front() {
            let here = self.reached[node as usize];
            if distance > here.distance {
                continue;
            }
            if node == seed.from {
                return Some(distance);
            }
            for &edge in self.view.graph.get(self.view.plain(node)) {
                self.edges += 1;
                let Some(next) = self.view.target(node, edge).filter(|&next| self.is_member[next as usize])
                else {
                    continue;
                };
                let joined = here
                    .joined
                    .filter(|_| here.edge.key == edge.key)
                    .and_then(|kind| kind.joined(edge.kind()));
                let is_free = edge.kind() == EdgeKind::Junction || joined.is_some();
                let distance = distance + u32::from(!is_free);
                let before = &mut self.reached[next as usize];
                if distance > limit || (before.round == round && before.distance <= distance) {
                    continue;
                }
                *before = Reached { round, distance, from: node, edge, joined: joined.or(Some(edge.kind())) };
                if is_free {
                    queue.push_front((next, distance));
                } else {
                    queue.push_back((next, distance));
                }
            }
        }
        None
    }

    /// The path that the last search found, closed by its seed.
    fn walk(&self, seed: &Seed) -> Vec<CycleEdge> {
        let edge = |from: u32, edge: Edge| CycleEdge {
            from: self.view.plain(from),
            kind: edge.kind(),
            key: edge.key,
        };
        let (mut walk, mut at) = (Vec::new(), seed.from);
        while at != seed.to {
            let step = self.reached[at as usize];
            walk.push(edge(step.from, step.edge));
            at = step.from;
        }
        walk.push(edge(seed.from, seed.edge));
        walk.reverse();
        walk
    }
}
