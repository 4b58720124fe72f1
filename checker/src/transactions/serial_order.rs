//! Constructs a serial order that explains all transactions on lists. Each topological order of their dependency graph is one.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::graph::Graph;
use super::micro_ops::Transactions;
use crate::sorting::inserted;

/// The committed transactions in an order that respects all edges of `graph`. `None` if it has a cycle.
pub(super) fn find(
    graph: &Graph,
    transactions: &Transactions<'_>,
    is_committed: &[bool],
) -> Option<Vec<u32>> {
    let nodes = graph.len() as u32;
    let mut predecessors = vec![0u32; graph.len()];
    graph.all().iter().for_each(|edge| predecessors[edge.to() as usize] += 1);
    let deadline = |node: u32| match (node as usize) < transactions.len() {
        true => transactions.operation(node).completed_at().unwrap_or(u32::MAX),
        // Junctions are not transactions, so they come as early as possible.
        false => 0,
    };
    let free = (0..nodes).filter(|&node| predecessors[node as usize] == 0);
    let mut ready: BTreeSet<(u32, Reverse<u32>)> = inserted(free.map(|node| (deadline(node), Reverse(node))));
    let mut order = Vec::new();
    for _ in 0..nodes {
        let (_, Reverse(node)) = ready.pop_first()?;
        order.extend((is_committed.get(node as usize) == Some(&true)).then_some(node));
        for edge in graph.get(node) {
            predecessors[edge.to() as usize] -= 1;
            if predecessors[edge.to() as usize] == 0 {
                ready.insert((deadline(edge.to()), Reverse(edge.to())));
            }
        }
    }
    Some(order)
}
