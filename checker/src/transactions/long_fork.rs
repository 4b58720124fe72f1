//! Jepsen's `long-fork` workload: two reads of the same registers, each of which sees a write that the other does not.
//!
//! Each register is written once, so a read is the set of registers that were written before it. Of two reads, the later one must see
//! everything that the earlier one saw. So, sorted by size, each set must contain the previous one.

use std::collections::BTreeMap;

use hashbrown::HashMap;

use super::Found;
use super::anomalies::Anomalies;
use super::explain;
use super::micro_ops::Transactions;
use crate::describe::Describer;
use crate::history::{Datum, History, Outcome};
use crate::isolation::IsolationAnomaly;
use crate::models::REGISTERS;
use crate::question::ShapeError;
use crate::sorting::SharedSort;

/// Finds long forks among the reads of each group of registers.
pub(super) fn find(history: &History) -> Result<Found, ShapeError> {
    let transactions = Transactions::of(history, REGISTERS)?;
    let mut groups: BTreeMap<Vec<u32>, Vec<(Vec<u32>, u32)>> = BTreeMap::new();
    let mut values: HashMap<u32, Datum> = HashMap::new();
    let mut unclear = None;
    for reader in 0..transactions.len() as u32 {
        let (mut read, mut written) = (Vec::new(), Vec::new());
        for micro_op in transactions.micro_ops(reader).iter().filter(|micro_op| micro_op.is_read) {
            read.push(micro_op.key);
            if !micro_op.value.is_null() {
                written.push(micro_op.key);
                if *values.entry(micro_op.key).or_insert(micro_op.value) != micro_op.value {
                    unclear.get_or_insert_with(|| {
                        let key = explain::key(&transactions, micro_op.key);
                        let hint = "the workload writes each register once; try `--model rw-register`";
                        format!("{key} had two values (hint: {hint})")
                    });
                }
            }
        }
        if transactions.outcome(reader) == Outcome::Ok && !read.is_empty() {
            read.order();
            written.order();
            groups.entry(read).or_default().push((written, reader));
        }
    }
    let mut anomalies = Anomalies::default();
    for reads in groups.values_mut() {
        reads.order_by_key(|(written, _)| written.len());
        for pair in reads.windows(2) {
            let [(fewer, one), (more, other)] = pair else { continue };
            if let Some(&missing) = fewer.iter().find(|key| more.binary_search(key).is_err()) {
                let extra = more.iter().find(|key| fewer.binary_search(key).is_err());
                let extra = *extra.expect("the other set is not smaller, so it has another key");
                anomalies.add(IsolationAnomaly::LongFork, || {
                    let sentence = sentence(&transactions, (*one, missing), (*other, extra));
                    let mut readers = [*one, *other];
                    readers.order();
                    let operations = readers.iter().map(|&reader| transactions.operation(reader));
                    explain::failure(history, IsolationAnomaly::LongFork, operations, sentence)
                });
            }
        }
    }
    Ok(Found::of(anomalies, "forks", transactions.keys.len(), unclear))
}

/// Each reader has the register that only this reader saw as written.
fn sentence(transactions: &Transactions<'_>, one: (u32, u32), other: (u32, u32)) -> String {
    let readers = [one.0, other.0].map(|reader| transactions.operation(reader));
    let describer = Describer::of(transactions.history, readers.into_iter());
    let read = |reader: u32, written: u32, unwritten: u32| {
        let operation = transactions.operation(reader);
        let [written, unwritten] = [written, unwritten].map(|key| explain::key(transactions, key));
        format!(
            "{} read the write to {written} but not that to {unwritten}{}",
            describer.client(operation),
            describer.when(operation)
        )
    };
    format!("{}; {}", read(one.0, one.1, other.1), read(other.0, other.1, one.1))
}
