//! `log`: messages are sent to a few logs with offsets, and consumers read on from where they were (Jepsen's `kafka`).
//!
//! What a bug looks like in a history:
//! - lost message: it was acknowledged, and consumers pass its offset without seeing it;
//! - conflicting offset: two messages have the same offset, because a log was overwritten;
//! - messages that are reordered or duplicated.

use std::collections::BTreeMap;

use rafture_checker::models::ModelKind;
use rand::RngExt;
use serde_json::{Value, json};

use super::definition::{Definition, Ending};
use super::{Chooser, Generator};
use crate::operation::{Access, Completion, Operation, Step};

pub(super) fn new() -> Definition {
    Definition {
        name: "log",
        summary: "messages keep their offsets, and consumers miss none",
        model: ModelKind::Log,
        operations: &["send", "poll"],
        generator: Box::new(|choose| Box::new(LogGenerator { choose, positions: BTreeMap::new() })),
        ending: Ending::for_each_key(|key| poll(key, 0)),
    }
}

struct LogGenerator {
    choose: Chooser,
    /// The offset that the client reads next, for each log.
    positions: BTreeMap<String, usize>,
}

impl Generator for LogGenerator {
    fn next(&mut self) -> Operation {
        let LogGenerator { choose, positions } = self;
        let key = choose.collection();
        match choose.reads_only || choose.random.random_bool(0.5) {
            true => {
                let position = positions.get(&key).copied().unwrap_or(0);
                poll(key, position)
            }
            false => send(key, choose.unique_value()),
        }
    }

    fn learn(&mut self, operation: &Operation, completion: &Completion) {
        let (Completion::Ok(result), [Step { key, access: Access::Elements(from) }]) =
            (completion, &operation.steps[..])
        else {
            return;
        };
        let last = result[0][1][key].as_array().and_then(|messages| messages.last()?[0].as_u64());
        self.positions.insert(key.clone(), last.map_or(*from, |offset| offset as usize + 1));
    }
}

fn send(key: String, message: u64) -> Operation {
    let value = json!([["send", key, message]]);
    Operation::of_several("send", value, vec![Step { key, access: Access::Push(message) }]).returning(
        |operation, results| {
            let offset = results[0].as_u64().map(|length| length - 1);
            let [_, key, message] = [0, 1, 2].map(|part| &operation.value[0][part]);
            json!([["send", key, [offset, message]]])
        },
    )
}

fn poll(key: String, from: usize) -> Operation {
    let steps = vec![Step { key, access: Access::Elements(from) }];
    Operation::of_several("poll", json!([["poll"]]), steps).returning(|operation, mut results| {
        let [Step { key, access: Access::Elements(from) }] = &operation.steps[..] else {
            unreachable!("a poll is a read of one list");
        };
        let messages = results.pop().and_then(|messages| messages.as_array().cloned()).unwrap_or_default();
        let messages: Vec<Value> =
            (*from..).zip(messages).map(|(offset, message)| json!([offset, message])).collect();
        json!([["poll", { key: messages }]])
    })
}
