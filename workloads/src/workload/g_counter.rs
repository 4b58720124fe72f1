//! `g-counter`: additions to one counter whose replicas agree in the end (Maelstrom's `g-counter`).
//!
//! What a bug looks like in a history: the last reads are not the sum of all additions.

use std::ops::Range;

use rafture_checker::models::ModelKind;
use rand::RngExt;
use serde_json::Value;

use super::Chooser;
use super::definition::{Definition, Ending, stateless};
use crate::operation::{Access, Operation, Step};

pub(super) fn new() -> Definition {
    eventual_counter("g-counter", "a counter whose replicas agree in the end", 1..6)
}

/// A counter to which `numbers` are added. Its key is the name of the workload. `pn-counter` is one, too.
pub(super) fn eventual_counter(name: &'static str, summary: &'static str, numbers: Range<i64>) -> Definition {
    Definition {
        name,
        summary,
        model: ModelKind::EventualCounter,
        operations: &["add", "read"],
        generator: stateless(move |choose| next(choose, name, numbers.clone())),
        ending: Ending::converged(read(name)),
    }
}

fn next(choose: &mut Chooser, name: &str, numbers: Range<i64>) -> Operation {
    if choose.reads_only || choose.random.random_bool(0.5) {
        return read(name);
    }
    let number = choose.random.random_range(numbers);
    let step = Step { key: name.into(), access: Access::Add(number) };
    Operation::of_several("add", number.into(), vec![step])
}

fn read(name: &str) -> Operation {
    Operation::of_several("read", Value::Null, vec![Step { key: name.into(), access: Access::Read }])
}
