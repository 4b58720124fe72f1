//! `echo`: a node answers what it was sent (Maelstrom's `echo`). This is the first program that people write for Maelstrom.
//!
//! What a bug looks like in a history: the answer belongs to another request.

use rafture_checker::models::ModelKind;

use super::Chooser;
use super::definition::{Definition, Ending, stateless};
use crate::operation::Operation;

pub(super) fn new() -> Definition {
    Definition {
        name: "echo",
        summary: "a node answers what it was sent",
        model: ModelKind::Echo,
        operations: &["echo"],
        generator: stateless(next),
        ending: Ending::none(),
    }
}

fn next(choose: &mut Chooser) -> Operation {
    let text = format!("Please echo {}", choose.unique_value());
    Operation::of_several("echo", text.into(), Vec::new())
        .returning(|_, mut results| results.pop().unwrap_or_default())
}
