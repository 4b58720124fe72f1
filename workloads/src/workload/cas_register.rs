//! `cas-register`: reads, writes and compare-and-sets of a few registers. Every written value is unique.
//!
//! What a bug looks like in a history:
//! - stale read and lost write, as in `register`;
//! - lost update: two compare-and-sets from the same old value both succeed.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use rafture_checker::models::ModelKind;
use rand::RngExt;

use super::definition::{Definition, Ending};
use super::{Chooser, Generator};
use crate::operation::{Access, Completion, Operation};

/// The latest value of each key that any client knows. A compare-and-set from a random value would never succeed.
type Latest = Arc<Mutex<HashMap<String, u64>>>;

pub(super) fn new() -> Definition {
    let latest = Latest::default();
    Definition {
        name: "cas-register",
        summary: "reads, writes and compare-and-sets of a few registers",
        model: ModelKind::CasRegister,
        operations: &["read", "write", "cas"],
        generator: Box::new(move |choose| Box::new(CasGenerator { choose, latest: Arc::clone(&latest) })),
        ending: Ending::for_each_key(Operation::read),
    }
}

struct CasGenerator {
    choose: Chooser,
    latest: Latest,
}

impl Generator for CasGenerator {
    fn next(&mut self) -> Operation {
        let CasGenerator { choose, latest } = self;
        let key = choose.key();
        if choose.reads_only {
            return Operation::read(key);
        }
        let known = latest.lock().expect("no client panics with the lock").get(&key).copied();
        match (choose.random.random_range(0..3), known) {
            (0, _) => Operation::read(key),
            (1, Some(old)) => Operation::cas(key, old, choose.unique_value()),
            _ => Operation::write(key, choose.unique_value()),
        }
    }

    fn learn(&mut self, operation: &Operation, completion: &Completion) {
        let Completion::Ok(result) = completion else {
            return;
        };
        // The last step of a write or a compare-and-set is the write.
        let value = match operation.steps.last().map(|step| step.access) {
            Some(Access::Write(value)) => Some(value),
            _ => result.as_u64(),
        };
        if let (Some(key), Some(value)) = (&operation.key, value) {
            self.latest.lock().expect("no client panics with the lock").insert(key.clone(), value);
        }
    }
}
