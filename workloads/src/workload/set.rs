//! `set`: elements are added to a few sets, which are read while they grow.
//!
//! What a bug looks like in a history:
//! - lost element: it was added, and is missing in a later read;
//! - stale read: a read misses elements that an earlier read had.

use rafture_checker::models::ModelKind;
use rand::RngExt;
use serde_json::Value;

use super::Chooser;
use super::definition::{Definition, Ending, stateless};
use crate::operation::{Access, Operation};

pub(super) fn new() -> Definition {
    Definition {
        name: "set",
        summary: "elements that are added to sets must stay there",
        model: ModelKind::Set,
        operations: &["add", "read"],
        generator: stateless(next),
        ending: Ending::for_each_key(members),
    }
}

fn next(choose: &mut Chooser) -> Operation {
    let key = choose.collection();
    if choose.reads_only || choose.random.random_bool(0.2) {
        return members(key);
    }
    let element = choose.unique_value();
    Operation::of("add", key, element.into(), Access::Insert(element))
}

fn members(key: String) -> Operation {
    Operation::of("read", key, Value::Null, Access::Members)
}
