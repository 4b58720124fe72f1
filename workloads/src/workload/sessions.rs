//! `sessions`: the transactions of `append`, which clients repeat until they are acknowledged. The system must apply each of them once, and
//! give the same answer again.
//!
//! What a bug looks like in a history: a list has an element twice, or an answer does not fit to the others.

use super::append;
use super::definition::{Definition, stateless};
use crate::operation::Operation;

pub(super) fn new() -> Definition {
    Definition {
        name: "sessions",
        summary: "a transaction that is repeated takes effect once",
        generator: stateless(|choose| Operation { is_repeatable: true, ..append::next(choose) }),
        ..append::new()
    }
}
