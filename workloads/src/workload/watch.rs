//! `watch`: clients write to a few registers, and receive the changes that others made (Jepsen's `watch` for etcd).
//!
//! What a bug looks like in a history: a change that is missing, comes twice, or comes in another order than for other clients.

use std::collections::BTreeMap;
use std::time::Duration;

use rafture_checker::models::ModelKind;
use rand::RngExt;
use serde_json::json;

use super::definition::{Definition, Ending};
use super::{Chooser, Generator};
use crate::operation::{Access, Completion, Operation};

/// The pause of a client that has received nothing new.
const IDLE_PAUSE: Duration = Duration::from_millis(20);

pub(super) fn new() -> Definition {
    Definition {
        name: "watch",
        summary: "every change is reported once, and in order",
        model: ModelKind::Watch,
        operations: &["write", "watch"],
        generator: Box::new(|choose| {
            Box::new(WatchGenerator { choose, revisions: BTreeMap::new(), is_idle: false })
        }),
        ending: Ending::for_each_key(|key| watch(key, 0)),
    }
}

struct WatchGenerator {
    choose: Chooser,
    /// The latest change that the client has received, for each register.
    revisions: BTreeMap<String, u64>,
    /// Whether its last operation returned no change.
    is_idle: bool,
}

impl Generator for WatchGenerator {
    fn next(&mut self) -> Operation {
        let key = self.choose.key();
        match self.choose.reads_only || self.choose.random.random_bool(0.5) {
            true => {
                let after = self.revisions.get(&key).copied().unwrap_or(0);
                watch(key, after)
            }
            false => Operation::write(key, self.choose.unique_value()),
        }
    }

    fn learn(&mut self, operation: &Operation, completion: &Completion) {
        self.is_idle = matches!(completion, Completion::Ok(result) if result["log"] == json!([]));
        let (Completion::Ok(result), Some(key)) = (completion, &operation.key) else { return };
        if let Some(revision) = result["revision"].as_u64() {
            self.revisions.insert(key.clone(), revision);
        }
    }

    fn pause(&self) -> Duration {
        if self.is_idle { IDLE_PAUSE } else { Duration::ZERO }
    }

    /// Each process of a history receives all changes from the first one on.
    fn begin_process(&mut self) {
        self.revisions.clear();
    }
}

fn watch(key: String, after: u64) -> Operation {
    Operation::of("watch", key, json!({ "after": after }), Access::Changes(after))
}
