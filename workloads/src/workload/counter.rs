//! `counter`: additions to a few counters, and reads.
//!
//! What a bug looks like in a history:
//! - lost addition: a read is too small;
//! - repeated addition: a read is too large, because a request was carried out twice.

use rafture_checker::models::ModelKind;
use rand::RngExt;

use super::Chooser;
use super::definition::{Definition, Ending, stateless};
use crate::operation::{Access, Operation};

pub(super) fn new() -> Definition {
    Definition {
        name: "counter",
        summary: "a counter is the sum of all additions",
        model: ModelKind::Counter,
        operations: &["add", "read"],
        generator: stateless(next),
        ending: Ending::for_each_key(Operation::read),
    }
}

fn next(choose: &mut Chooser) -> Operation {
    let key = choose.key();
    if choose.reads_only || choose.random.random_bool(0.5) {
        Operation::read(key)
    } else {
        Operation::of("add", key, 1.into(), Access::Add(1))
    }
}
