//! `queue`: elements pass through a few queues, first in, first out. In the end, the queues are emptied.
//!
//! What a bug looks like in a history:
//! - lost element: it was enqueued, and never comes out;
//! - duplicated element: two clients dequeued it;
//! - wrong order.

use rafture_checker::models::ModelKind;
use rand::RngExt;
use serde_json::Value;

use super::Chooser;
use super::definition::{Definition, Ending, stateless};
use crate::operation::{Access, Completion, Operation};

pub(super) fn new() -> Definition {
    Definition {
        name: "queue",
        summary: "what is enqueued comes out once, first in, first out",
        model: ModelKind::Queue,
        operations: &["enqueue", "dequeue"],
        generator: stateless(|choose| next(choose, dequeue)),
        ending: Ending { is_done: is_empty, ..Ending::for_each_key(dequeue) },
    }
}

pub(super) fn next(choose: &mut Chooser, dequeue: fn(String) -> Operation) -> Operation {
    let key = choose.collection();
    if choose.random.random_bool(0.5) {
        return dequeue(key);
    }
    let element = choose.unique_value();
    Operation::of("enqueue", key, element.into(), Access::Push(element))
}

pub(super) fn is_empty(dequeued: &Completion) -> bool {
    *dequeued == Completion::Ok(Value::Null)
}

fn dequeue(key: String) -> Operation {
    Operation::of("dequeue", key, Value::Null, Access::Pop)
}
