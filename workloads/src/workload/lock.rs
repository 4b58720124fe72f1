//! `lock`: clients take a few locks and release them. Each lock returns a token, which is higher than those of its earlier holders.
//!
//! What a bug looks like in a history:
//! - two holders: a lock is taken while another client has it;
//! - a token that is not higher than an earlier one. A storage cannot tell the present holder from a former one then.

use rafture_checker::models::ModelKind;
use serde_json::{Value, json};

use super::definition::{Definition, Ending};
use super::{Chooser, Generator};
use crate::operation::{Access, Completion, Operation, Unexpected};

/// So often a client tries to release a lock. Some systems only say that it failed, also if another client has the lock.
const RELEASES_MAX: u32 = 100;

pub(super) fn new() -> Definition {
    Definition {
        name: "lock",
        summary: "a lock has one holder, and its tokens only grow",
        model: ModelKind::FencedMutex,
        operations: &["acquire", "release"],
        generator: Box::new(|choose| Box::new(LockGenerator { choose, held: None })),
        ending: Ending::none(),
    }
}

struct LockGenerator {
    choose: Chooser,
    /// The lock that the client may have, and how often it tried to release it.
    held: Option<(String, u32)>,
}

impl Generator for LockGenerator {
    fn next(&mut self) -> Operation {
        let client = self.choose.client();
        let value = json!({ "client": client });
        match &self.held {
            Some((key, _)) => Operation::of("release", key, value, Access::Release(client)),
            None => {
                let key = self.choose.collection();
                Operation::of("acquire", key, value, Access::Acquire(client)).returning(acquired)
            }
        }
    }

    fn learn(&mut self, operation: &Operation, completion: &Completion) {
        let releases = self.held.take().map(|(_, releases)| releases + 1);
        let is_not_its_holder = *completion == Unexpected.into();
        let may_have_it = !is_not_its_holder
            && match (releases, completion) {
                (None, Completion::Ok(_) | Completion::Info(_)) => true,
                (None, Completion::Fail(_)) | (Some(_), Completion::Ok(_)) => false,
                (Some(releases), Completion::Fail(_) | Completion::Info(_)) => releases < RELEASES_MAX,
            };
        if may_have_it {
            self.held = operation.key.clone().map(|key| (key, releases.unwrap_or(0)));
        }
    }
}

/// The client is named, because it continues as another process after an unknown outcome. Without a token, the `fence` is 0.
fn acquired(operation: &Operation, mut results: Vec<Value>) -> Value {
    let fence = results.pop().filter(|token| !token.is_null()).unwrap_or(0.into());
    json!({ "client": operation.value["client"], "fence": fence })
}
