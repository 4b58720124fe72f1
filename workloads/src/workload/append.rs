//! `append`: transactions that append to a few lists and read them (Jepsen's `list-append`). Every element is unique.
//!
//! A list shows in which order its elements were appended. So this workload finds the most kinds of bugs:
//! - lost update: an appended element is missing, or two transactions appended to the same list;
//! - dirty read, or a transaction that is seen only in part;
//! - write skew and other cycles, in which no order of the transactions explains what they read.

use rafture_checker::models::ModelKind;
use rand::RngExt;

use super::definition::{Definition, Ending, stateless};
use super::{Chooser, transaction};
use crate::operation::{Access, Operation, Step};

pub(super) fn new() -> Definition {
    Definition {
        name: "append",
        summary: "transactions that append to lists and read them",
        model: ModelKind::Append,
        operations: &["txn"],
        generator: stateless(next),
        ending: Ending::for_each_key(|key| transaction(vec![Step { key, access: Access::Elements(0) }])),
    }
}

pub(super) fn next(choose: &mut Chooser) -> Operation {
    let step = |choose: &mut Chooser| {
        let key = choose.collection();
        let access = if choose.reads_only || choose.random.random_bool(0.5) {
            Access::Elements(0)
        } else {
            Access::Push(choose.unique_value())
        };
        Step { key, access }
    };
    let count = choose.random.random_range(1..5);
    transaction((0..count).map(|_| step(choose)).collect())
}
