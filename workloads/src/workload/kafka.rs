//! `kafka`: the workload `log`, whose consumers also commit their offsets and ask for them (Maelstrom's `kafka`).
//!
//! What a bug looks like in a history: as in `log`, or a committed offset that is ahead of what any consumer has committed. A consumer that
//! starts there misses messages.

use serde_json::{Value, json};

use super::Generator;
use super::definition::Definition;
use super::log::{LogGenerator, logs, next_offset};
use crate::operation::{Access, Completion, Operation, Step};

/// Its argument is `{log: offset}`: the last message that the consumer has read.
pub(crate) const COMMIT: &str = "commit_offsets";
/// Its argument is `[log]`, and its result `{log: offset}`. A log without a committed offset may be missing.
pub(crate) const LIST: &str = "list_committed_offsets";

pub(super) fn new() -> Definition {
    Definition {
        name: "kafka",
        summary: "as `log`, and consumers commit their offsets",
        operations: &["send", "poll", COMMIT, LIST],
        ..logs(|log| Box::new(KafkaGenerator { log, commit: None }))
    }
}

struct KafkaGenerator {
    log: LogGenerator,
    /// The argument of the commit that follows a poll.
    commit: Option<Value>,
}

impl Generator for KafkaGenerator {
    fn next(&mut self) -> Operation {
        if let Some(offsets) = self.commit.take() {
            return Operation::of_several(COMMIT, offsets, Vec::new());
        }
        let operation = self.log.next();
        match &operation.steps[0] {
            Step { key, access: Access::Elements(_) } if !self.log.positions.contains_key(key) => {
                Operation::of_several(LIST, json!([key]), Vec::new())
                    .returning(|_, mut results| results.pop().unwrap_or_default())
            }
            _ => operation,
        }
    }

    fn learn(&mut self, operation: &Operation, completion: &Completion) {
        self.log.learn(operation, completion);
        if let (LIST, Some(key)) = (&*operation.f, operation.value[0].as_str()) {
            // Without an answer, the consumer starts at the beginning.
            let committed =
                if let Completion::Ok(offsets) = completion { offsets[key].as_u64() } else { None };
            self.log.positions.insert(key.to_owned(), committed.unwrap_or(0) as usize);
        }
        self.commit = next_offset(operation, completion).map(|(key, next)| json!({ key: next - 1 }));
    }
}
