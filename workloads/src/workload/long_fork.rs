//! `long-fork`: every register is written once, and transactions read groups of registers (Jepsen's `long-fork`).
//!
//! What a bug looks like in a history: one read sees the first of two writes and not the second, and another read sees the
//! second and not the first. Parallel snapshot isolation allows this, and so do reads at replicas that are late.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rafture_checker::models::ModelKind;
use rand::RngExt;

use super::definition::{Definition, Ending, stateless};
use super::{Chooser, transaction};
use crate::operation::{Access, Operation, Step};

/// Registers that are read together.
const GROUP: u64 = 4;

pub(super) fn new() -> Definition {
    // How many registers were written. All clients share it.
    let written = Arc::<AtomicU64>::default();
    let written_at_end = Arc::clone(&written);
    Definition {
        name: "long-fork",
        summary: "all clients see writes in the same order",
        model: ModelKind::LongFork,
        operations: &["write", "read"],
        generator: stateless(move |choose| next(choose, &written)),
        ending: Ending::with(move |_| last(&written_at_end)),
    }
}

fn next(choose: &mut Chooser, written: &AtomicU64) -> Operation {
    if choose.reads_only || choose.random.random_bool(0.7) {
        return read_group(written.load(Ordering::Relaxed).saturating_sub(1) / GROUP);
    }
    let register = written.fetch_add(1, Ordering::Relaxed);
    Operation {
        f: "write".into(),
        ..transaction(vec![Step { key: name(register), access: Access::Write(1) }])
    }
}

fn last(written: &AtomicU64) -> Vec<Operation> {
    let groups = written.load(Ordering::Relaxed).div_ceil(GROUP);
    // Earlier groups were read many times.
    (groups.saturating_sub(10)..groups).map(read_group).collect()
}

fn name(register: u64) -> String {
    format!("r{register}")
}

fn read_group(group: u64) -> Operation {
    let read = |register| Step { key: name(register), access: Access::Read };
    Operation { f: "read".into(), ..transaction((group * GROUP..(group + 1) * GROUP).map(read).collect()) }
}

#[cfg(test)]
mod tests {
    use rafture_checker::check::{Limits, Question, check};
    use rafture_checker::history::{Event, History};
    use rafture_checker::verdict::Verdict;
    use serde_json::{Value, json};

    use super::*;

    /// The verdict on two reads of the first group, given which of its registers each of them found written.
    fn verdict(reads: [[u64; 4]; 2]) -> Verdict {
        let mut events = Vec::new();
        let mut add = |process: u64, operation: Operation, results: Vec<Value>| {
            let completion = operation.succeed(results);
            for completion in [None, Some(&completion)] {
                let index = events.len() as u64;
                events.push(Event { index, ..operation.event(index, process, completion) });
            }
        };
        for register in 0..2 {
            let write = transaction(vec![Step { key: name(register), access: Access::Write(1) }]);
            add(register, Operation { f: "write".into(), ..write }, vec![Value::Null]);
        }
        for (process, read) in (2..).zip(reads) {
            let found = |written| if written == 1 { json!(1) } else { Value::Null };
            add(process, read_group(0), read.into_iter().map(found).collect());
        }
        let question = Question::strongest(new().model);
        let history = History::of(&events).expect("a history");
        check(&history, &question, &Limits::NONE).expect("the shape").verdict
    }

    #[test]
    fn two_reads_that_see_writes_in_another_order_are_found() {
        assert_eq!(verdict([[1, 0, 0, 0], [1, 1, 0, 0]]), Verdict::Valid);
        assert_eq!(verdict([[1, 0, 0, 0], [0, 1, 0, 0]]), Verdict::Invalid);
    }
}
