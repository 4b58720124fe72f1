//! Verifies a witness: whether an order of operations really explains a history.
//!
//! This is the definition in its simplest form, and it shares no code with the engines. Successful operations occur
//! exactly once, operations with unknown outcome at most once, and failed operations never. A compare-and-set that has
//! found another value counts as a successful read. No operation comes after one that was invoked later than it completed.
//! And a single copy of the object returns the same results in this order.

mod etcd;
mod locks;
mod program;

use std::collections::BTreeSet;

use hashbrown::HashSet;
use serde_json::{Value, json};

use crate::history::{History, Operation, Outcome};
use crate::models::ModelKind;
use crate::sorting::inserted;
pub use program::verify_program;

/// Verifies `orders`, one for each key, as indices into the history. `of` is the model and the initial value of
/// registers.
///
/// # Errors
/// The rule that is violated, in one line.
pub fn verify(history: &History, of: (ModelKind, &Value), orders: &[Vec<u32>]) -> Result<(), String> {
    verify_positions(history, orders, &|operation| {
        operation.outcome == Outcome::Ok || history.is_mismatch(operation)
    })?;
    let mut keys = HashSet::new();
    for order in orders {
        let (mut state, mut key) = (initial_state(of), None);
        for &place in order {
            let operation = &history.operations[place as usize];
            let (f, is_known) = (history.f(operation), operation.outcome == Outcome::Ok);
            let wrong = |why: &str| Err(format!("operation {place} ({f}) {why}"));
            if key.is_none() && !keys.insert(operation.key)
                || *key.get_or_insert(operation.key) != operation.key
            {
                return wrong("belongs to the key of another order");
            }
            let [argument, result] =
                [operation.argument, operation.result].map(|value| history.values.to_json(value));
            let next = match locks::lock(of.0) {
                Some(lock) => locks::step(lock, &mut state, (history, operation)),
                None if history.is_mismatch(operation) => (state != argument[0]).then_some(()),
                None => step(of, &mut state, (f, &argument, is_known.then_some(&result))),
            };
            if next.is_none() {
                return wrong("cannot have its result at this position");
            }
        }
    }
    Ok(())
}

/// Verifies what holds for every model: which operations occur, and that they respect real time. Operations
/// for which `has_result` is true must occur.
fn verify_positions(
    history: &History,
    orders: &[Vec<u32>],
    has_result: &dyn Fn(&Operation) -> bool,
) -> Result<(), String> {
    let mut missing: BTreeSet<usize> = inserted(0..history.operations.len());
    for order in orders {
        let mut latest = 0;
        for place in order.iter().map(|&place| place as usize) {
            let operation = history.operations.get(place).ok_or(format!("no operation {place}"))?;
            let wrong = |why: &str| Err(format!("operation {place} ({}) {why}", history.f(operation)));
            if !missing.remove(&place) {
                return wrong("occurs twice");
            }
            if operation.outcome == Outcome::Fail && !has_result(operation) {
                return wrong("failed");
            }
            if has_result(operation) && operation.completed_at() < Some(latest) {
                return wrong("completed before the invocation of an operation that precedes it");
            }
            latest = latest.max(operation.invoked_at);
        }
    }
    let missed = missing.into_iter().find(|&place| has_result(&history.operations[place]));
    missed.map_or(Ok(()), |place| Err(format!("operation {place} succeeded but is missing")))
}

/// The initial state. Transactions access several objects by name.
fn initial_state((model, initial): (ModelKind, &Value)) -> Value {
    if locks::lock(model).is_some() {
        return locks::initial_state();
    }
    match model {
        ModelKind::Mutex | ModelKind::Semaphore(_) | ModelKind::Counter => json!(0),
        ModelKind::Kv => json!(""),
        ModelKind::Queue | ModelKind::Stack | ModelKind::List => json!([]),
        ModelKind::Set | ModelKind::MultiRegister | ModelKind::RwRegister | ModelKind::Append => json!({}),
        ModelKind::Etcd => etcd::initial_state(),
        _ => initial.clone(),
    }
}

/// Applies one operation to `state`. `None` if the operation cannot have its result there; an unknown result is always
/// possible.
fn step(of: (ModelKind, &Value), state: &mut Value, operation: (&str, &Value, Option<&Value>)) -> Option<()> {
    let (f, argument, result) = operation;
    let permits = if let ModelKind::Semaphore(permits) = of.0 { permits.into() } else { 1 };
    let returns = |returned: &Value| result.is_none_or(|result| result == returned).then_some(());
    let number = state.as_i64();
    match (f, state) {
        (_, state) if of.0 == ModelKind::Etcd => etcd::step(state, operation)?,
        ("read", Value::Object(set)) if of.0 == ModelKind::Set && result.is_some() => {
            let values = result?.as_array().map_or(&[][..], Vec::as_slice);
            let each_once: serde_json::Map<_, _> =
                values.iter().map(|item| (item.to_string(), Value::Null)).collect();
            (*set == each_once && set.len() == values.len()).then_some(())?;
        }
        // A read that returned `null` observed an empty string or list.
        ("r" | "read" | "get", state)
            if result == Some(&Value::Null) && *state == initial_state((of.0, &Value::Null)) => {}
        ("read", Value::Null) if of.0 == ModelKind::Number && result.is_some_and(|result| *result == 0) => {}
        ("r" | "read" | "get", state) => returns(state)?,
        ("add" | "write", Value::Object(set)) if of.0 == ModelKind::Set => {
            set.insert(argument.to_string(), Value::Null);
        }
        ("remove" | "delete", Value::Object(set)) if of.0 == ModelKind::Set => {
            set.remove(&argument.to_string());
        }
        ("delete", state) => *state = initial_state((of.0, &Value::Null)),
        ("w" | "write" | "put", state) => *state = argument.clone(),
        ("cas", state) if *state == argument[0] => *state = argument[1].clone(),
        ("acquire", state) => *state = json!(number.filter(|&held| held < permits)? + 1),
        ("release", state) => *state = json!(number.filter(|&held| held > 0)? - 1),
        ("add" | "incr", state) if of.0 == ModelKind::Number => {
            let sum = json!(number.unwrap_or(0) + argument.as_i64().unwrap_or(1));
            // A completion that repeats the argument says nothing.
            let is_possible = |result: &Value| !result.is_i64() || result == argument || *result == sum;
            result.is_none_or(is_possible).then_some(())?;
            *state = sum;
        }
        ("add", state) => *state = json!(number? + argument.as_i64()?),
        ("append", Value::String(text)) => *text += argument.as_str()?,
        ("append" | "enqueue" | "push", Value::Array(items)) => items.push(argument.clone()),
        ("pop", Value::Array(items)) => returns(&items.pop().unwrap_or_default())?,
        ("dequeue", Value::Array(items)) if items.is_empty() => returns(&Value::Null)?,
        ("dequeue", Value::Array(items)) => returns(&items.remove(0))?,
        ("txn", Value::Object(objects)) => {
            let one = (if of.0 == ModelKind::Append { ModelKind::List } else { ModelKind::Register }, of.1);
            for part in result.unwrap_or(argument).as_array()? {
                let object = objects.entry(part[1].to_string()).or_insert_with(|| initial_state(one));
                step(one, object, (part[0].as_str()?, &part[2], result.map(|_| &part[2])))?;
            }
        }
        _ => return None,
    }
    Some(())
}
