//! The messages of client processes: those of `bodies`, and more for the workloads that programs for Maelstrom do not have.
//!
//! `docs/client-protocol.md` has the table of all of them.

use serde_json::{Value, json};

use super::bodies::{self, number};
use crate::operation::{Access, Completion, Operation};
use crate::systems::client::Attempt;
use crate::systems::complaints::Reader;
use crate::systems::outcome;
use crate::workload::{COMMIT, LIST};

/// The type of a transaction that must take effect once, however often it is sent. A client that knows only `txn` must not accept it.
pub(in crate::systems) const TXN_ONCE: &str = "txn-once";

/// The type of every operation of an own workload.
const OWN: &str = "operation";

/// The fields of an answer that have its result. Only a checker judges them.
const RESULTS: [&str; 8] = ["value", "txn", "msgs", "messages", "offsets", "log", "id", "echo"];

/// Whether a client process can carry out an operation. `types` are the messages that it knows, if its description lists them.
pub(in crate::systems) fn supports(types: Option<&[String]>, operation: &Operation) -> bool {
    request(operation).is_some_and(|body| match types {
        Some(types) => types.iter().any(|known| body["type"] == *known),
        None => !is_generic(operation),
    })
}

/// The body of the request for an operation, without its ids.
pub(in crate::systems) fn request(operation: &Operation) -> Option<Value> {
    let Operation { f, key, value, steps, .. } = operation;
    let key = key.as_deref().map(number);
    Some(match &**f {
        _ if is_generic(operation) => json!({ "type": f, "value": value }),
        _ if is_transaction(operation) => {
            let kind = if operation.is_repeatable { TXN_ONCE } else { "txn" };
            json!({ "type": kind, "txn": bodies::micro_operations(steps) })
        }
        "enqueue" => json!({ "type": f, "key": key, "value": value }),
        "dequeue" => json!({ "type": f, "key": key }),
        "transfer" => {
            json!({ "type": f, "from": value["from"], "to": value["to"], "amount": value["amount"] })
        }
        "read" if steps.len() > 1 => {
            json!({ "type": f, "accounts": Vec::from_iter(steps.iter().map(|step| &step.key)) })
        }
        _ => return bodies::request(operation),
    })
}

/// The same for an operation of an own workload.
pub(in crate::systems) fn own_request(Operation { f, key, value, .. }: &Operation) -> Value {
    json!({ "type": OWN, "f": f, "key": key.as_deref().map(number), "value": value })
}

/// The user's function has chosen the result, so only the user's checker judges it.
fn interpret_own(operation: &Operation, request: &Value, answer: &Value) -> Attempt {
    let result =
        || Ok(Attempt::Completed(Completion::Ok(answer.get("value").ok_or("there is no `value`")?.clone())));
    match bodies::interpret_with(operation, request, answer, result) {
        Attempt::Completed(Completion::Fail(reason)) if bodies::is_decision(answer) => {
            Attempt::Completed(outcome::declined(&reason))
        }
        other => other,
    }
}

/// What the body of an answer to `request` means.
pub(in crate::systems) fn interpret(operation: &Operation, request: &Value, answer: &Value) -> Attempt {
    if request["type"] == OWN {
        return interpret_own(operation, request, answer);
    }
    bodies::interpret_with(operation, request, answer, || {
        // A process may pass on the reply of its driver without a look at it.
        let complaints = Reader { operation, is_protobuf: false }.complaints(answer);
        let mut fields =
            complaints.iter().filter(|one| one.is_clear).filter_map(|one| one.place.split('/').nth(1));
        if let Some(field) = fields.find(|field| *field != "type" && !RESULTS.contains(field)) {
            return Err(format!(
                "`{field}` looks like an error (hint: answer with the type `error`, or leave it out)"
            ));
        }
        let value = || answer.get("value").ok_or("there is no `value`");
        let results = match &operation.steps[..] {
            _ if is_generic(operation) => return Ok(Attempt::Completed(Completion::Ok(value()?.clone()))),
            [step] if step.access == Access::Pop => vec![value()?.clone()],
            accounts if request["accounts"].is_array() => {
                let balances = value()?;
                // An account that is left out by mistake would look like money that was lost.
                let balance = |account: &str| {
                    let found = balances.get(account).filter(|balance| balance.is_i64() || balance.is_null());
                    found
                        .cloned()
                        .ok_or_else(|| format!("expected the balance of `{account}` in the `value`"))
                };
                accounts.iter().map(|step| balance(&step.key)).collect::<Result<_, _>>()?
            }
            _ => return bodies::interpret_success(operation, request, answer),
        };
        Ok(outcome::success(operation, results, answer))
    })
}

/// Whether only its `f` and its `value` say what an operation does.
fn is_generic(operation: &Operation) -> bool {
    operation.steps.is_empty() && ![COMMIT, LIST, "echo"].contains(&&*operation.f)
}

/// The `read` and the `write` of `long-fork` are transactions too.
fn is_transaction(operation: &Operation) -> bool {
    ["txn", "read", "write"].contains(&&*operation.f) && operation.value[0].is_array()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload;

    #[test]
    fn every_workload_has_messages_and_those_of_maelstrom_are_unchanged() {
        for workload in workload::all() {
            let sample = workload::sample(&*workload);
            let is_of_maelstrom = sample.iter().all(|operation| bodies::request(operation).is_some());
            for operation in &sample {
                let body = request(operation);
                assert!(
                    body.is_some() && (!is_of_maelstrom || body == bodies::request(operation)),
                    "{operation:?}"
                );
            }
        }
    }

    #[test]
    fn a_client_gets_only_the_types_that_it_lists() {
        let supported = |types: &[&str], name| {
            let types = Vec::from_iter(types.iter().map(ToString::to_string));
            let sample = workload::sample(&*workload::find(name).expect("a workload"));
            sample.iter().all(|operation| supports(Some(&types), operation))
        };
        assert!(supported(&["txn"], "long-fork") && !supported(&["read", "write"], "long-fork"));
        assert!(supported(&[TXN_ONCE], "sessions") && !supported(&["txn"], "sessions"));
    }

    #[test]
    fn an_error_beside_the_type_of_a_success_is_no_success() {
        let write = Operation::write("k1", 5);
        let body = request(&write).expect("a message");
        let attempt =
            |error| interpret(&write, &body, &json!({"type": "write_ok", "reply": {"error": error}}));
        assert_eq!(attempt(""), Attempt::Completed(write.done()));
        assert!(matches!(attempt("x"), Attempt::Completed(Completion::Info(_))));
    }

    #[test]
    fn an_operation_without_steps_is_passed_on_and_never_repeated() {
        let compact = Operation::of_several("compact", json!({"revision": 7}), Vec::new());
        assert!(supports(Some(&["compact".into()]), &compact) && !supports(None, &compact));
        let body = request(&compact).expect("a message");
        assert_eq!(body, json!({"type": "compact", "value": {"revision": 7}}));
        let attempt = |answer| interpret(&compact, &body, &answer);
        assert_eq!(
            attempt(json!({"type": "compact_ok", "value": 9})),
            Attempt::Completed(Completion::Ok(9.into()))
        );
        assert!(matches!(attempt(json!({"type": "error", "code": 13})), Attempt::Unknown(_)));
    }
}
