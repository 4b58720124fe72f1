//! `register`: reads and writes of a few registers. Every written value is unique.
//!
//! What a bug looks like in a history:
//! - stale read: a read returns a value that was overwritten before the read started;
//! - lost write: after an acknowledged write, reads return the value from before it.

use rafture_checker::models::ModelKind;
use rand::RngExt;

use super::Chooser;
use super::definition::{Definition, Ending, stateless};
use crate::operation::Operation;

pub(super) fn new() -> Definition {
    Definition {
        name: "register",
        summary: "reads and writes of a few registers",
        model: ModelKind::Register,
        operations: &["read", "write"],
        generator: stateless(next),
        ending: Ending::for_each_key(Operation::read),
    }
}

fn next(choose: &mut Chooser) -> Operation {
    let key = choose.key();
    if choose.reads_only || choose.random.random_bool(0.5) {
        Operation::read(key)
    } else {
        Operation::write(key, choose.unique_value())
    }
}
