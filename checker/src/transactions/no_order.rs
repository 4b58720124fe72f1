//! The evidence that transactions on registers have no order: a few of them that have none by themselves.
//!
//! An order of the whole history also explains each part that has all writers of its reads. So such a part is a proof.

use super::anomalies::Level;
use super::explain;
use super::micro_ops::Transactions;
use super::order_search::{self, Effort, Member, SearchResult};
use crate::counterexample::Counterexample;
use crate::history::{Datum, Outcome};
use crate::isolation::{CycleOrder, IsolationAnomaly};
use crate::sorting::ordered;

/// Leaves out members as long as the rest has no order: first many at once, then one by one. More remain if the time runs out.
pub(super) fn explain(
    (transactions, initial): (&Transactions<'_>, Datum),
    mut kept: Vec<Member>,
    level: Level,
    out_of_time: &dyn Fn() -> bool,
) -> Counterexample {
    let writes = ordered(kept.iter().flat_map(|&Member { transaction, .. }| {
        let writes = transactions.micro_ops(transaction).iter().filter(|micro_op| !micro_op.is_read);
        writes.map(move |write| ((write.key, write.value), transaction))
    }));
    let with_writers = |members: &[Member]| {
        let readers = members.iter().filter(|member| !member.only_writes);
        let reads = readers.flat_map(|member| transactions.micro_ops(member.transaction));
        let read = ordered(reads.filter(|micro_op| micro_op.is_read).map(|read| (read.key, read.value)));
        let writers = read.into_iter().flat_map(|version| {
            let from = writes.partition_point(|write| write.0 < version);
            writes[from..].iter().take_while(move |write| write.0 == version)
        });
        let writers = writers.map(|&(_, transaction)| Member { transaction, only_writes: true });
        let mut all = ordered(members.iter().copied().chain(writers));
        all.dedup_by_key(|member| member.transaction);
        all
    };
    let has_no_order = |members: &[Member]| {
        let (part, how) = (with_writers(members), (level, Effort::Brief));
        order_search::find((transactions, initial), &part, how, out_of_time) == SearchResult::NoOrder
    };
    let mut length = kept.len().next_power_of_two() / 2;
    while length > 0 {
        let mut start = 0;
        while start < kept.len() && !out_of_time() {
            let rest = [&kept[..start], &kept[kept.len().min(start + length)..]].concat();
            if has_no_order(&rest) {
                kept = rest;
            } else {
                start += length;
            }
        }
        length /= 2;
    }
    for at in (0..kept.len()).take_while(|_| !out_of_time()) {
        kept[at].only_writes = true;
        kept[at].only_writes = has_no_order(&kept);
    }
    let involved = with_writers(&kept).into_iter().map(|member| transactions.operation(member.transaction));
    let operations = Vec::from_iter(involved.filter(|operation| operation.outcome != Outcome::Fail));
    let order = match level.1 {
        CycleOrder::None => "no order",
        CycleOrder::Process => "no order that respects the order of each client",
        CycleOrder::Realtime => "no order that respects real time",
    };
    let these = match operations.len() {
        1 => "this transaction".to_owned(),
        count => format!("these {count} transactions"),
    };
    let (anomaly, sentence) =
        (IsolationAnomaly::NoOrder(level.1, level.0), format!("{order} explains what {these} read"));
    explain::failure(transactions.history, anomaly, operations.into_iter(), sentence)
}
