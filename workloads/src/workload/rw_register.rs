//! `rw-register`: transactions that read and write a few registers. Every written value is unique.
//!
//! What a bug looks like in a history:
//! - fractured read: a transaction sees one write of another transaction, and misses another one;
//! - write skew, long fork and other cycles.
//!
//! `append` finds more, because lists show the order of all writes. This workload is for systems without lists.

use rafture_checker::models::ModelKind;
use rand::RngExt;

use super::definition::{Definition, Ending, stateless};
use super::{Chooser, transaction};
use crate::operation::{Access, Operation, Step};

pub(super) fn new() -> Definition {
    Definition {
        name: "rw-register",
        summary: "transactions that read and write registers",
        model: ModelKind::RwRegister,
        operations: &["txn"],
        generator: stateless(next),
        ending: Ending::for_each_key(|key| transaction(vec![Step { key, access: Access::Read }])),
    }
}

fn next(choose: &mut Chooser) -> Operation {
    let step = |choose: &mut Chooser| {
        let access = if choose.reads_only || choose.random.random_bool(0.5) {
            Access::Read
        } else {
            Access::Write(choose.unique_value())
        };
        Step { key: choose.key(), access }
    };
    let count = choose.random.random_range(1..5);
    transaction((0..count).map(|_| step(choose)).collect())
}
