//! `g-set`: elements are added to one set whose replicas agree in the end (Maelstrom's `g-set`).
//!
//! What a bug looks like in a history: an element was added, and the last reads do not have it.

use rafture_checker::models::ModelKind;
use rand::RngExt;
use serde_json::Value;

use super::Chooser;
use super::definition::{Definition, Ending, stateless};
use crate::operation::{Access, Operation, Step};

/// Every read returns all elements, so a client adds fewer and fewer: after this many elements, a quarter as often as at first.
const ELEMENTS: f64 = 50.0;

pub(super) fn new() -> Definition {
    growing_set("g-set", "a set whose replicas agree in the end", &["add", "read"])
}

/// A set that grows. Its key is the name of the workload. The two operations add an element and return all. `broadcast` is one, too.
pub(super) fn growing_set(
    name: &'static str,
    summary: &'static str,
    operations: &'static [&'static str; 2],
) -> Definition {
    Definition {
        name,
        summary,
        model: ModelKind::SetFull,
        operations,
        generator: stateless(move |choose| next(choose, name, operations[0])),
        ending: Ending::converged(read(name)),
    }
}

fn next(choose: &mut Chooser, name: &str, add: &'static str) -> Operation {
    let growth = 1.0 + choose.written() as f64 / ELEMENTS;
    if choose.reads_only || !choose.random.random_bool(0.5 / (growth * growth)) {
        return read(name);
    }
    let element = choose.unique_value();
    let step = Step { key: name.into(), access: Access::Insert(element) };
    Operation::of_several(add, element.into(), vec![step])
}

fn read(name: &str) -> Operation {
    Operation::of_several("read", Value::Null, vec![Step { key: name.into(), access: Access::Members }])
}
