//! Keys that held something before the recording. Each key has its own initial value, which only reads can show.
//!
//! A key is linearizable if it is so with some initial value. Only a few values can make a difference: those that a
//! read or a compare-and-set may have found before the first write. Each is tried.

use std::collections::BTreeSet;

use hashbrown::HashSet;

use super::keys::Keys;
use super::{Starts, check_from};
use crate::accesses::accesses;
use crate::history::{Datum, History, Operation, Outcome as OperationOutcome};
use crate::models::{ModelKind, Register, Text};
use crate::question::{Limits, Outcome, ShapeError};
use crate::sorting::{SharedSort, inserted};

/// Checks a history whose keys may have held anything at first.
///
/// # Errors
/// The model is neither a register nor `kv`; an operation does not belong to the model, or has a value of the wrong shape.
pub fn check_leftovers(
    history: &History,
    model: ModelKind,
    limits: &Limits<'_>,
) -> Result<Outcome, ShapeError> {
    let name = model.to_string();
    match model {
        ModelKind::Register | ModelKind::CasRegister => {
            let register = |&initial: &Datum| Register::new(model == ModelKind::CasRegister, initial);
            check_from(&name, &Starts { model: register, initials: &register_values }, history, limits)
        }
        ModelKind::Kv => {
            let text = |initial: &String| Text::new(initial.clone());
            check_from(&name, &Starts { model: text, initials: &texts }, history, limits)
        }
        _ => {
            let message = format!(
                "the initial values of the model `{model}` cannot be unknown (hint: this is possible for `register`, `cas-register` and `kv`)"
            );
            Err(ShapeError { line: None, message })
        }
    }
}

/// The operations of a key that did not fail.
fn operations<'k>(keys: &'k Keys<'_>, number: usize) -> impl Iterator<Item = &'k Operation> {
    keys.operations(number).filter(|operation| operation.outcome != OperationOutcome::Fail)
}

/// The initial values of a register that can make a difference. `null` stands for all that no operation found.
fn register_values(keys: &Keys<'_>, number: usize) -> Vec<Datum> {
    let (mut found, mut written, mut first_write) = (Vec::new(), HashSet::new(), u32::MAX);
    for operation in operations(keys, number) {
        let completed = operation.completed_at().filter(|_| operation.outcome == OperationOutcome::Ok);
        let completed = completed.unwrap_or(u32::MAX);
        for access in accesses(keys.history, operation) {
            if access.is_read {
                found.push((completed, operation.invoked_at, access.value));
            } else {
                written.insert(access.value);
                first_write = first_write.min(completed);
            }
        }
    }
    found.order();
    if let Some(&(.., value)) = found.iter().find(|(.., value)| !written.contains(value)) {
        return vec![value];
    }
    // A compare-and-set of unknown outcome may have found the initial value, too.
    let unknown = operations(keys, number).filter(|operation| operation.outcome == OperationOutcome::Info);
    let unknown = unknown.filter_map(|operation| match keys.history.values.as_list(operation.argument) {
        Some(&[old, _]) if keys.history.f(operation) == "cas" => Some((u32::MAX, operation.invoked_at, old)),
        _ => None,
    });
    let early = found.into_iter().chain(unknown).filter(|&(_, invoked, _)| invoked < first_write);
    // A compare-and-set from `null` can show that something else was there. Its own pair stands for that value.
    let mismatches = keys.operations(number).filter(|operation| keys.history.is_mismatch(operation));
    let is_from_null =
        |pair: &Datum| matches!(keys.history.values.as_list(*pair), Some([old, _]) if old.is_null());
    let other = mismatches.map(|operation| operation.argument).find(is_from_null);
    distinct([Datum::NULL].into_iter().chain(other).chain(early.map(|(.., value)| value)))
}

/// The initial strings that can make a difference: what a `get` returned before the first `put`, without any appends at
/// its end.
fn texts(keys: &Keys<'_>, number: usize) -> Vec<String> {
    let history = keys.history;
    let text = |value: Datum| history.values.as_text(value).unwrap_or_default();
    let (mut gets, mut appends, mut first_put) = (Vec::new(), BTreeSet::new(), u32::MAX);
    for operation in operations(keys, number) {
        let completed = operation.completed_at().filter(|_| operation.outcome == OperationOutcome::Ok);
        match (history.f(operation), completed) {
            ("get" | "read", Some(completed)) => {
                gets.push((completed, operation.invoked_at, text(operation.result)));
            }
            ("get" | "read", None) => {}
            ("append", _) => drop(appends.insert(text(operation.argument))),
            (_, completed) => first_put = first_put.min(completed.unwrap_or(u32::MAX)),
        }
    }
    gets.order();
    appends.remove("");
    let early = gets.into_iter().filter(|&(_, invoked, _)| invoked < first_put);
    let mut texts: Vec<&str> = distinct([""].into_iter().chain(early.map(|(.., found)| found)));
    let (mut known, mut next): (BTreeSet<&str>, usize) = (inserted(texts.iter().copied()), 0);
    while let Some(&text) = texts.get(next) {
        let shorter = appends.iter().filter_map(|append| text.strip_suffix(append));
        texts.extend(shorter.filter(|shorter| known.insert(shorter)));
        next += 1;
    }
    texts.into_iter().map(str::to_owned).collect()
}

fn distinct<T: Ord + Copy>(all: impl Iterator<Item = T>) -> Vec<T> {
    let mut known = BTreeSet::new();
    all.filter(|&value| known.insert(value)).collect()
}
