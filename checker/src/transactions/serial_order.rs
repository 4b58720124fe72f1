//! Constructs a serial order that explains all transactions, if their dependencies have no cycle.
//!
//! For lists, each topological order of the dependency graph is one. For registers, a part of the version order is unknown. So a
//! transaction is next only if its reads match the current values and it overwrites no version that another transaction must still
//! read. If several are possible, the one that completed first is next. This greedy choice can miss an order, so `None` proves nothing.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use hashbrown::HashMap;

use super::Initial;
use super::graph::Graph;
use super::micro_ops::Transactions;
use crate::history::{Datum, Outcome};
use crate::sorting::inserted;

/// The committed transactions in an order that respects all edges of `graph`.
pub(super) fn find(
    graph: &Graph,
    transactions: &Transactions<'_>,
    is_committed: &[bool],
    initial: Initial,
) -> Option<Vec<u32>> {
    let nodes = graph.len() as u32;
    let mut predecessors = vec![0u32; graph.len()];
    graph.all().iter().for_each(|edge| predecessors[edge.to() as usize] += 1);
    let deadline = |node: u32| match (node as usize) < transactions.len() {
        true => transactions.operation(node).completed_at().unwrap_or(u32::MAX),
        // Junctions are not transactions, so they come as early as possible.
        false => 0,
    };
    let mut registers = initial.map(|initial| Registers::of(transactions, initial));
    let free = (0..nodes).filter(|&node| predecessors[node as usize] == 0);
    let mut ready: BTreeSet<(u32, Reverse<u32>)> = inserted(free.map(|node| (deadline(node), Reverse(node))));
    let (mut order, mut left) = (Vec::new(), nodes);
    while left > 0 {
        let is_transaction = |node: u32| is_committed.get(node as usize).copied().unwrap_or(false);
        let fits = |&&(_, Reverse(node)): &&(u32, Reverse<u32>)| {
            !is_transaction(node)
                || registers.as_ref().is_none_or(|registers| registers.allow(transactions, node))
        };
        let next = *ready.iter().find(fits)?;
        ready.remove(&next);
        left -= 1;
        let Reverse(node) = next.1;
        if is_transaction(node) {
            order.push(node);
            registers.iter_mut().for_each(|registers| registers.apply(transactions, node));
        }
        for edge in graph.get(node) {
            predecessors[edge.to() as usize] -= 1;
            if predecessors[edge.to() as usize] == 0 {
                ready.insert((deadline(edge.to()), Reverse(edge.to())));
            }
        }
    }
    Some(order)
}

/// The current values, and how many transactions must still read each version.
struct Registers {
    values: Vec<Datum>,
    unread: HashMap<(u32, Datum), u32>,
}

impl Registers {
    fn of(transactions: &Transactions<'_>, initial: Datum) -> Registers {
        let mut unread = HashMap::new();
        for transaction in 0..transactions.len() as u32 {
            for read in external_reads(transactions, transaction) {
                *unread.entry(read).or_default() += 1;
            }
        }
        Registers { values: vec![initial; transactions.keys.len()], unread }
    }

    fn allow(&self, transactions: &Transactions<'_>, transaction: u32) -> bool {
        let reads = external_reads(transactions, transaction);
        let mut micro_ops = transactions.micro_ops(transaction).iter();
        reads.iter().all(|&(key, value)| self.values[key as usize] == value)
            && micro_ops.all(|micro_op| {
                let version = (micro_op.key, self.values[micro_op.key as usize]);
                let own = u32::from(reads.contains(&version));
                micro_op.is_read || self.unread.get(&version).copied().unwrap_or(0) == own
            })
    }

    fn apply(&mut self, transactions: &Transactions<'_>, transaction: u32) {
        for read in external_reads(transactions, transaction) {
            *self.unread.get_mut(&read).expect("the read was counted") -= 1;
        }
        for write in transactions.micro_ops(transaction).iter().filter(|micro_op| !micro_op.is_read) {
            self.values[write.key as usize] = write.value;
        }
    }
}

/// The reads of a transaction before its own writes to the same key, each once.
fn external_reads(transactions: &Transactions<'_>, transaction: u32) -> Vec<(u32, Datum)> {
    let micro_ops = transactions.micro_ops(transaction);
    if transactions.outcome(transaction) != Outcome::Ok {
        return Vec::new();
    }
    let mut reads: Vec<(u32, Datum)> = Vec::new();
    for (at, read) in micro_ops.iter().enumerate().filter(|(_, micro_op)| micro_op.is_read) {
        let is_own = micro_ops[..at].iter().any(|before| !before.is_read && before.key == read.key);
        if !is_own && !reads.contains(&(read.key, read.value)) {
            reads.push((read.key, read.value));
        }
    }
    reads
}
