//! What `list_append` and `rw_register` have in common: the writes to a key, and the result of the inference.

use hashbrown::HashMap;

use super::anomalies::Anomalies;
use super::explain;
use super::graph::Edges;
use super::micro_ops::Transactions;
use crate::history::{Datum, Outcome};
use crate::lists::sorted;

/// What the reads and writes of a history imply.
#[derive(Debug)]
pub(super) struct Dependencies {
    pub(super) edges: Edges,
    /// See [`committed`].
    pub(super) is_committed: Vec<bool>,
    /// Committed writes whose order among each other is unknown, each as a transaction and a key.
    pub(super) unordered: Vec<(u32, u32)>,
    /// The lists in which the appends of some transaction do not stand together, sorted.
    pub(super) interleaved: Vec<u32>,
    /// Anomalies without a cycle.
    pub(super) anomalies: Anomalies,
    /// Why the verdict is unknown if there is no anomaly: a value was written to a key twice.
    pub(super) unclear: Option<String>,
}

impl Dependencies {
    pub(super) fn new(is_committed: Vec<bool>) -> Dependencies {
        let (edges, anomalies) = (Edges::new(is_committed.len()), Anomalies::default());
        Dependencies {
            edges,
            is_committed,
            unordered: Vec::new(),
            interleaved: Vec::new(),
            anomalies,
            unclear: None,
        }
    }

    /// Skips a key to which `value` was written twice, so that its reads have no unique writer.
    pub(super) fn skip_key(&mut self, transactions: &Transactions<'_>, key: u32, value: Datum) {
        self.unclear.get_or_insert_with(|| {
            let (key, value) = (explain::key(transactions, key), explain::value(transactions, value));
            format!(
                "{value} was written to {key} twice, so its reads have no unique writer (hint: write each value only once)"
            )
        });
    }
}

/// Whether each transaction committed: all that are `ok`, and those with unknown outcome whose writes were read. `observed_writers`
/// returns the transactions whose writes to a key were read.
pub(super) fn committed(
    transactions: &Transactions<'_>,
    observed_writers: impl Fn(u32) -> Vec<u32>,
) -> Vec<bool> {
    let all = 0..transactions.len() as u32;
    let mut is_committed: Vec<bool> = all.clone().map(|at| transactions.outcome(at) == Outcome::Ok).collect();
    let is_unknown = |at: &u32| transactions.outcome(*at) == Outcome::Info;
    let micro_ops = all.filter(is_unknown).flat_map(|at| transactions.micro_ops(at));
    let keys = sorted(micro_ops.map(|micro_op| micro_op.key));
    for writer in keys.into_iter().flat_map(observed_writers).filter(is_unknown) {
        is_committed[writer as usize] = true;
    }
    is_committed
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Write {
    pub(super) transaction: u32,
    pub(super) value: Datum,
    /// Whether it is the last write of the transaction to this key.
    pub(super) is_last: bool,
}

/// All writes to one key, in order of invocation.
#[derive(Debug, Default)]
pub(super) struct Writes {
    pub(super) list: Vec<Write>,
    by_value: HashMap<Datum, u32>,
    /// A value that was written twice, or that is also the initial value.
    pub(super) duplicate: Option<Datum>,
}

impl Writes {
    pub(super) fn push(&mut self, transaction: u32, value: Datum) {
        if let Some(last) = self.list.last_mut().filter(|last| last.transaction == transaction) {
            last.is_last = false;
        }
        self.list.push(Write { transaction, value, is_last: true });
    }

    /// Makes the writes available by value.
    pub(super) fn index(&mut self, initial: Option<Datum>) {
        self.by_value.reserve(self.list.len());
        for (write, place) in self.list.iter().zip(0..) {
            if Some(write.value) == initial || self.by_value.insert(write.value, place).is_some() {
                self.duplicate.get_or_insert(write.value);
            }
        }
    }

    /// The position in `list` of the write of a value.
    pub(super) fn position(&self, value: Datum) -> Option<usize> {
        self.by_value.get(&value).map(|&place| place as usize)
    }

    pub(super) fn of(&self, value: Datum) -> Option<Write> {
        self.position(value).map(|place| self.list[place])
    }
}
