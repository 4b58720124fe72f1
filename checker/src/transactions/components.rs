//! Strongly connected components (Tarjan 1972). The algorithm does not recurse, because histories are long.
//!
//! Components of one node are left out, because they contain no cycle.

use crate::lists::sorted;
use crate::sorting::SharedSort;

const UNSEEN: u32 = u32::MAX;
/// Marks nodes whose component is complete.
const DONE: u32 = u32::MAX - 1;

/// The components with two or more nodes, each sorted, in order of their first nodes. `edge` returns the target of an edge
/// out of a node by its number; `Some(None)` if this edge does not count, and `None` after the last one.
pub(super) fn components(nodes: usize, edge: impl Fn(u32, usize) -> Option<Option<u32>>) -> Vec<Vec<u32>> {
    // For each node on the stack, the number of the earliest node that is known to be reachable from it.
    let mut low = vec![UNSEEN; nodes];
    let mut stack: Vec<u32> = Vec::new();
    let mut path: Vec<(u32, usize, u32)> = Vec::new();
    let (mut found, mut count) = (Vec::new(), 0);
    // Most edges lead to later nodes. If these are done already, the path stays short and the accesses stay in the processor's cache.
    for root in (0..nodes as u32).rev() {
        if low[root as usize] != UNSEEN {
            continue;
        }
        path.push((root, 0, count));
        while let Some((node, cursor, number)) = path.last_mut() {
            let node = *node;
            if *cursor == 0 {
                low[node as usize] = *number;
                count += 1;
                stack.push(node);
            }
            let mut unseen = None;
            while let Some(next) = edge(node, *cursor) {
                *cursor += 1;
                let Some(next) = next else { continue };
                match low[next as usize] {
                    UNSEEN => {
                        unseen = Some(next);
                        break;
                    }
                    DONE => {}
                    other => low[node as usize] = low[node as usize].min(other),
                }
            }
            if let Some(next) = unseen {
                path.push((next, 0, count));
                continue;
            }
            let (number, reached) = (*number, low[node as usize]);
            path.pop();
            if let Some(&(parent, ..)) = path.last() {
                low[parent as usize] = low[parent as usize].min(reached);
            }
            if reached == number {
                let start = stack.iter().rposition(|&other| other == node).expect("the node is on the stack");
                stack[start..].iter().for_each(|&node| low[node as usize] = DONE);
                if stack.len() - start > 1 {
                    found.push(ascending(&stack[start..], nodes));
                }
                stack.truncate(start);
            }
        }
    }
    found.order_by_number(|component| component[0]);
    found
}

/// Sorts different numbers below `nodes`; in linear time if they are many.
fn ascending(component: &[u32], nodes: usize) -> Vec<u32> {
    if component.len() < nodes / 16 {
        return sorted(component.iter().copied());
    }
    let mut is_member = vec![false; nodes];
    component.iter().for_each(|&node| is_member[node as usize] = true);
    (0..nodes as u32).filter(|&node| is_member[node as usize]).collect()
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    /// The obvious algorithm: two nodes are in one component if each is reachable from the other.
    fn by_reachability(graph: &[Vec<u32>]) -> Vec<Vec<u32>> {
        let count = graph.len();
        let mut reach = vec![vec![false; count]; count];
        for (from, list) in graph.iter().enumerate() {
            list.iter().for_each(|&to| reach[from][to as usize] = true);
        }
        for via in 0..count {
            for from in 0..count {
                for to in 0..count {
                    reach[from][to] |= reach[from][via] && reach[via][to];
                }
            }
        }
        let together = |one: usize| -> Vec<u32> {
            (0..count).filter(|&other| reach[one][other] && reach[other][one]).map(|at| at as u32).collect()
        };
        let mut all: Vec<Vec<u32>> = (0..count).map(together).filter(|list| list.len() > 1).collect();
        all.sort_unstable();
        all.dedup();
        all
    }

    #[test]
    fn components_equal_those_by_reachability() {
        let mut random = ChaCha8Rng::seed_from_u64(7);
        for _ in 0..2000 {
            let count = random.random_range(1..9);
            let mut graph = vec![Vec::new(); count as usize];
            for _ in 0..random.random_range(0..2 * count) {
                graph[random.random_range(0..count) as usize].push(random.random_range(0..count));
            }
            let found = components(graph.len(), |node, at| graph[node as usize].get(at).map(|&to| Some(to)));
            assert_eq!(found, by_reachability(&graph), "{graph:?}");
        }
    }
}
