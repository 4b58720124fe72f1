//! `unique-ids`: clients ask for ids, and no two of them get the same.
//!
//! What a bug looks like in a history: an id is returned twice, because a node gave out ids that it had not replicated.

use rafture_checker::models::ModelKind;
use serde_json::Value;

use super::Chooser;
use super::definition::{Definition, Ending, stateless};
use crate::operation::{Access, Operation, Step};

pub(super) fn new() -> Definition {
    Definition {
        name: "unique-ids",
        summary: "no id is given out twice",
        model: ModelKind::UniqueIds,
        operations: &["generate"],
        generator: stateless(next),
        ending: Ending::none(),
    }
}

fn next(_: &mut Chooser) -> Operation {
    let step = Step { key: "ids".into(), access: Access::Add(1) };
    Operation::of_several("generate", Value::Null, vec![step])
        .returning(|_, mut results| results.pop().unwrap_or_default())
}
