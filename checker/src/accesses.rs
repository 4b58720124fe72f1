//! What an operation read and wrote, without a model.
//!
//! Explanations need it for operations that no engine checks, such as failed writes.

use hashbrown::HashSet;

use crate::history::{Datum, History, Operation, Outcome};
use crate::models::{MicroOperation, REGISTERS, steps_of};

/// The values that an operation read or wrote, each with its key. A read has a result only if the operation succeeded. A
/// `cas` reads the old value and writes the new one. An element that is added to a collection counts as written.
pub(crate) fn accesses(history: &History, operation: &Operation) -> Vec<MicroOperation> {
    let Operation { key, argument, result, .. } = *operation;
    let access = |value, is_read| MicroOperation { key, value, is_read };
    let is_ok = operation.outcome == Outcome::Ok;
    match history.f(operation) {
        "txn" => {
            let steps = steps_of(history, operation).unwrap_or_default().iter();
            let steps = steps.filter_map(|&step| MicroOperation::of(history, step, REGISTERS).ok());
            steps.filter(|step| is_ok || !step.is_read).collect()
        }
        "read" | "get" if is_ok => vec![access(result, true)],
        "cas" => match history.values.as_list(argument) {
            Some(&[old, new]) if is_ok => vec![access(old, true), access(new, false)],
            Some(&[_, new]) => vec![access(new, false)],
            _ => Vec::new(),
        },
        "write" | "put" | "append" | "add" | "enqueue" | "push" => vec![access(argument, false)],
        "delete" => vec![access(Datum::NULL, false)],
        _ => Vec::new(),
    }
}

/// A failed operation that would have written this value of the key, if it had taken effect. Only operations that were
/// invoked before the event `until` count.
pub(crate) fn failed_writer(
    history: &History,
    (key, value): (Datum, Datum),
    until: u32,
) -> Option<&Operation> {
    let failed = history.operations.iter().filter(|operation| operation.outcome == Outcome::Fail);
    let writes = |operation: &&Operation| {
        let accesses = accesses(history, operation);
        accesses.iter().any(|access| !access.is_read && (access.key, access.value) == (key, value))
    };
    failed.take_while(|operation| operation.invoked_at < until).find(writes)
}

/// A value that an operation wrote to this key, and that differs from `value` only in its type: `3` and `"3"`.
pub(crate) fn written_with_other_type(history: &History, (key, value): (Datum, Datum)) -> Option<Datum> {
    let text = history.values.key_name(value);
    let written = history.operations.iter().flat_map(|operation| accesses(history, operation));
    let mut written =
        written.filter(|access| !access.is_read && access.key == key).map(|access| access.value);
    written.find(|&other| other != value && history.values.key_name(other) == text)
}

/// Which of `candidates` the registers may have held at first, if all held the same value.
///
/// A value that was read, but that no operation wrote to that key, must have been there before. So the first such read
/// leaves only one candidate.
pub fn initial_values(history: &History, candidates: &[Datum]) -> Vec<Datum> {
    let (mut written, mut read) = (HashSet::new(), Vec::new());
    for operation in &history.operations {
        for access in accesses(history, operation) {
            match access {
                MicroOperation { value, .. } if !candidates.contains(&value) => {}
                MicroOperation { key, value, is_read: true } => {
                    read.push((operation.completed_at(), key, value));
                }
                MicroOperation { key, value, is_read: false } => drop(written.insert((key, value))),
            }
        }
    }
    let unwritten = read.into_iter().filter(|&(_, key, value)| !written.contains(&(key, value)));
    match unwritten.min_by_key(|&(completed, ..)| completed) {
        Some((.., value)) => vec![value],
        None => candidates.to_vec(),
    }
}
