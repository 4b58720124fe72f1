//! The messages of Maelstrom's workloads, and what the answers mean.
//!
//! | workload | requests |
//! |---|---|
//! | `lin-kv` | `read`, `write`, `cas` |
//! | `txn-list-append`, `txn-rw-register` | `txn` |
//! | `g-set`, `g-counter`, `pn-counter` | `add`, `read` |
//! | `broadcast` | `broadcast`, `read` |
//! | `kafka` | `send`, `poll`, `commit_offsets`, `list_committed_offsets` |
//! | `unique-ids`, `echo` | `generate`, `echo` |
//!
//! Maelstrom has no locks, leases and watches. Their requests have the fields of the operation in the history, and the same type.
//!
//! The type of an answer is that of its request with `_ok`, or `error`. Maelstrom's `doc/workloads.md` has the other fields.

use serde_json::{Value, json};

use super::super::client::Attempt;
use super::super::complaints::is_conditional;
use super::super::outcome::{self, NoEffect};
use crate::operation::{Access, Completion, Operation, Step, UNKNOWN_ERROR, Unexpected};
use crate::workload::{COMMIT, LIST};

/// The key does not exist. Then a read returns nothing.
const NO_KEY: u64 = 20;
/// The key exists, but must not.
const KEY_EXISTS: u64 = 21;
/// A condition of the operation does not hold.
const PRECONDITION_FAILED: u64 = 22;
/// The codes that Maelstrom's `resources/errors.edn` marks as definite.
const ERRORS: NoEffect<'_, u64> = NoEffect {
    // There is no such node, or the node does not serve now.
    refusals: &[1, 11],
    failures: &[10, 12, 14, NO_KEY, KEY_EXISTS, PRECONDITION_FAILED, 30],
};

/// The body of the request for an operation, without its id. `None` if no workload of Maelstrom has it.
pub(in crate::systems) fn request(operation: &Operation) -> Option<Value> {
    let Operation { f, value, steps, .. } = operation;
    if operation.is_repeatable {
        return None;
    }
    let mut body = match (&**f, &steps[..]) {
        (COMMIT, []) => {
            let offsets = value.as_object()?.iter().map(|(key, offset)| (log(key), offset.clone()));
            json!({ "type": COMMIT, "offsets": offsets.collect::<Value>() })
        }
        (LIST, []) => json!({ "type": LIST, "keys": [log(value[0].as_str()?)] }),
        ("echo", []) => json!({ "type": "echo", "echo": value }),
        ("generate", _) => json!({ "type": "generate" }),
        ("broadcast", [Step { access: Access::Insert(message), .. }]) => {
            json!({ "type": "broadcast", "message": message })
        }
        ("send", [Step { key, access: Access::Push(message) }]) => {
            json!({ "type": "send", "key": log(key), "msg": message })
        }
        ("poll", [Step { key, access: Access::Elements(from) }]) => {
            json!({ "type": "poll", "offsets": { log(key): from } })
        }
        ("txn", steps) => json!({ "type": "txn", "txn": micro_operations(steps) }),
        (
            f,
            [
                Step {
                    key: _,
                    access:
                        Access::Acquire(_)
                        | Access::Release(_)
                        | Access::Lease(..)
                        | Access::KeepAlive(_)
                        | Access::EndLease(_)
                        | Access::Changes(_),
                },
            ],
        ) => {
            let mut body = value.clone();
            body["type"] = f.into();
            body
        }
        (_, [Step { access: Access::Members | Access::Read, .. }]) => json!({ "type": "read" }),
        (_, [Step { access: Access::Insert(element), .. }]) => json!({ "type": "add", "element": element }),
        (_, [Step { access: Access::Add(delta), .. }]) => json!({ "type": "add", "delta": delta }),
        (_, [Step { access: Access::Write(value), .. }]) => json!({ "type": "write", "value": value }),
        (_, [Step { access: Access::Expect(from), .. }, Step { access: Access::Write(to), .. }]) => {
            json!({ "type": "cas", "from": from, "to": to })
        }
        _ => return None,
    };
    // Maelstrom's sets and counters are single objects without a key. Some libraries refuse fields that they do not know.
    if let Some(key) = &operation.key {
        body["key"] = number(key);
    }
    Some(body)
}

pub(super) fn micro_operations(steps: &[Step]) -> Value {
    let micro_operation = |Step { key, access }: &Step| match access {
        Access::Push(element) => json!(["append", number(key), element]),
        Access::Write(value) => json!(["w", number(key), value]),
        _ => json!(["r", number(key), null]),
    };
    steps.iter().map(micro_operation).collect()
}

/// Whether the operation needs one of several sets or counters. A program for Maelstrom has only one, and would mix them up.
pub(super) fn needs_named_object(operation: &Operation) -> bool {
    let is_of_object =
        |step: &Step| matches!(step.access, Access::Insert(_) | Access::Members | Access::Add(_));
    operation.key.is_some() && operation.steps.iter().any(is_of_object)
}

/// Maelstrom's keys are integers, and many programs expect that: `k3` is 3, and `k3-1` is 1003.
pub(in crate::systems) fn number(key: &str) -> Value {
    let mut digits = key.trim_start_matches(|first: char| !first.is_ascii_digit()).split('-');
    let mut next = || digits.next().and_then(|digits| digits.parse::<u64>().ok());
    match (next(), next()) {
        (Some(slot), Some(generation)) => (generation * 1000 + slot).into(),
        // The registers of `long-fork` get a slot that no other workload of the run has.
        (Some(register), None) if key.starts_with('r') => (register * 1000 + 999).into(),
        (Some(number), None) => number.into(),
        _ => 0.into(),
    }
}

/// The name of a log is such a number as a string.
fn log(key: &str) -> String {
    number(key).to_string()
}

/// What the body of an answer means.
pub(super) fn interpret(operation: &Operation, answer: &Value) -> Attempt {
    let request = request(operation).expect("it was sent");
    interpret_with(operation, &request, answer, || interpret_success(operation, &request, answer))
}

/// The same for any request. `success` interprets an answer of the right type.
pub(super) fn interpret_with(
    operation: &Operation,
    request: &Value,
    answer: &Value,
    success: impl FnOnce() -> Result<Attempt, String>,
) -> Attempt {
    if answer["type"] == "error" {
        return interpret_error(operation, answer);
    }
    let expected = format!("{}_ok", request["type"].as_str().unwrap_or_default());
    if answer["type"] != expected {
        return outcome::misfit(answer, format!("expected the type `{expected}`"));
    }
    success().unwrap_or_else(|problem| outcome::misfit(answer, problem))
}

/// The error says what is wrong with the answer.
pub(super) fn interpret_success(
    operation: &Operation,
    request: &Value,
    answer: &Value,
) -> Result<Attempt, String> {
    let field = |name: &str| answer.get(name).cloned().ok_or_else(|| format!("there is no `{name}`"));
    let results = match (&*operation.f, operation.steps.last().map(|step| (&step.key, step.access))) {
        ("echo", _) => vec![field("echo")?],
        // An id can be any value.
        ("generate", _) => return Ok(Attempt::Completed(operation.succeed(vec![field("id")?]))),
        _ if request["txn"].is_array() => transaction(&request["txn"], &field("txn")?)?,
        ("send", _) => {
            let length = field("offset")?.as_u64().and_then(|offset| offset.checked_add(1));
            vec![length.ok_or("expected a number from 0 as the `offset`")?.into()]
        }
        ("poll", Some((key, _))) => return polled(key, &field("msgs")?),
        (LIST, _) => vec![listed(operation.value[0].as_str().unwrap_or_default(), &field("offsets")?)?],
        (_, Some((_, Access::Acquire(_)))) => vec![answer["fence"].clone()],
        (_, Some((_, Access::KeepAlive(_)))) => vec![field("alive")?],
        (_, Some((_, Access::Changes(_)))) => {
            vec![json!({ "revision": answer["revision"], "log": answer["log"] })]
        }
        (_, Some((key, Access::Members))) => {
            let [usual, other] =
                if key == "broadcast" { ["messages", "value"] } else { ["value", "messages"] };
            vec![field(usual).or_else(|missing| field(other).map_err(|_| missing))?]
        }
        (_, Some((_, Access::Read))) if operation.key.is_none() => {
            vec![Some(field("value")?).filter(Value::is_i64).ok_or("expected an integer as the `value`")?]
        }
        (_, Some((_, Access::Read))) => vec![field("value")?],
        _ => vec![Value::Null; operation.steps.len().max(1)],
    };
    Ok(outcome::success(operation, results, answer))
}

/// The value of each step of a transaction. The answer must repeat the request, with the values of the reads filled in.
fn transaction(asked: &Value, answered: &Value) -> Result<Vec<Value>, String> {
    let asked = asked.as_array().map_or(&[][..], Vec::as_slice);
    let answered = answered.as_array().filter(|steps| steps.len() == asked.len());
    let answered = answered
        .ok_or_else(|| format!("expected the {} steps of the request {}", asked.len(), json!(asked)))?;
    let result = |(asked, answered): (&Value, &Value)| match answered.as_array().map(Vec::as_slice) {
        Some([f, key, value]) if *f == asked[0] && *key == asked[1] && (f == "r" || *value == asked[2]) => {
            Ok(value.clone())
        }
        _ => Err(format!(
            "the step {} does not answer the step {asked} of the request",
            outcome::excerpt(&answered.to_string())
        )),
    };
    asked.iter().zip(answered).map(result).collect()
}

/// The result of a `poll` has its own offsets, because a server may leave some out.
fn polled(key: &str, logs: &Value) -> Result<Attempt, String> {
    let is_message =
        |pair: &Value| matches!(pair.as_array().map(Vec::as_slice), Some([offset, _]) if offset.is_u64());
    let messages = match of_log(key, logs) {
        Some(Value::Null) => &[][..],
        Some(Value::Array(messages)) if messages.iter().all(is_message) => messages,
        _ => return Err(format!(r#"expected `msgs` such as {{"{}":[[offset,message],…]}}"#, log(key))),
    };
    Ok(Attempt::Completed(Completion::Ok(json!([["poll", { key: messages }]]))))
}

/// The result of `list_committed_offsets`.
fn listed(key: &str, offsets: &Value) -> Result<Value, String> {
    match of_log(key, offsets) {
        Some(Value::Null) => Ok(json!({})),
        Some(offset) if offset.is_i64() => Ok(json!({ key: offset })),
        _ => Err(format!(r#"expected `offsets` such as {{"{}":offset}}"#, log(key))),
    }
}

/// What a map has for a log, or `null`. `None` if it is no map. Go writes `null` for a map or a list that was never filled.
fn of_log<'v>(key: &str, map: &'v Value) -> Option<&'v Value> {
    (map.is_object() || map.is_null()).then(|| &map[log(key)])
}

/// Whether the code of an error says that its request had no effect.
pub(in crate::systems) fn is_definite(error: &Value) -> bool {
    ERRORS.find(|&listed| error["code"] == listed, "").is_some()
}

/// Whether a definite error is a decision of the server. The other two say that the request is not supported, or malformed.
pub(super) fn is_decision(error: &Value) -> bool {
    error["code"] != 10 && error["code"] != 12
}

fn interpret_error(operation: &Operation, answer: &Value) -> Attempt {
    let Some(code) = answer["code"].as_u64() else {
        return outcome::misfit(answer, "expected a number as the `code` of an error");
    };
    let reason = format!("{code} {}", answer["text"].as_str().unwrap_or_default());
    match (code, &operation.steps[..]) {
        (NO_KEY, [Step { access: Access::Read | Access::Members | Access::Pop, .. }])
            if operation.key.is_some() =>
        {
            Attempt::Completed(operation.done())
        }
        (NO_KEY | KEY_EXISTS | PRECONDITION_FAILED, _) if is_conditional(operation) => {
            Attempt::Completed(Unexpected.into())
        }
        // An operation without steps, such as a commit, may still change something.
        (_, []) if ![LIST, "echo"].contains(&&*operation.f) => {
            ERRORS.find(|&listed| listed == code, &reason).unwrap_or_else(|| {
                Attempt::Unknown(format!("{UNKNOWN_ERROR}{}", outcome::excerpt(&reason)).into())
            })
        }
        _ => ERRORS.interpret(operation, |&listed| listed == code, &reason),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operation::WRONG_ANSWER;
    use crate::workload;

    fn sample(name: &str, f: &str) -> Operation {
        let workload = workload::find(name).expect("a workload");
        workload::sample(&*workload).into_iter().find(|operation| operation.f == f).expect("an operation")
    }

    #[test]
    fn requests_are_those_of_maelstrom() {
        for (operation, expected) in [
            (Operation::read("k3"), json!({"type":"read","key":3})),
            (Operation::write("k3", 5), json!({"type":"write","key":3,"value":5})),
            (Operation::cas("k3-1", 5, 6), json!({"type":"cas","key":1003,"from":5,"to":6})),
            (sample("g-counter", "read"), json!({"type":"read"})),
            (Operation::of("add", "k2", 1.into(), Access::Add(1)), json!({"type":"add","key":2,"delta":1})),
            (
                Operation::of_several(COMMIT, json!({"k3-1":4}), Vec::new()),
                json!({"type":COMMIT,"offsets":{"1003":4}}),
            ),
        ] {
            assert_eq!(request(&operation), Some(expected));
        }
    }

    /// A correct server that answers each request as the documentation of Maelstrom says.
    #[test]
    fn all_workloads_of_maelstrom_are_possible() {
        let names = [
            "cas-register",
            "append",
            "rw-register",
            "g-set",
            "g-counter",
            "broadcast",
            "kafka",
            "unique-ids",
            "echo",
        ];
        for name in names {
            let workload = workload::find(name).expect("a workload");
            for operation in workload::sample(&*workload) {
                assert!(request(&operation).is_some(), "{name}: {operation:?}");
            }
        }
        let bank = workload::sample(&*workload::find("bank").expect("a workload"));
        assert!(bank.iter().any(|operation| request(operation).is_none()));
    }

    #[test]
    fn only_definite_errors_are_failures() {
        let outcome = |operation: &Operation, code: u64| {
            interpret(operation, &json!({"type":"error","code":code,"text":"no"}))
        };
        let write = Operation::write("k1", 5);
        for code in [0, 13, 1000] {
            assert_eq!(outcome(&write, code), Attempt::Unknown(format!("{UNKNOWN_ERROR}{code} no").into()));
        }
        for code in [10, 12, 14, 20, 21, 22, 30] {
            assert_eq!(
                outcome(&write, code),
                Attempt::Completed(Completion::Fail(format!("{code} no").into()))
            );
        }
        let conditional = [Access::Expect(5), Access::Acquire(1), Access::Release(1), Access::EndLease(1)];
        for operation in conditional.map(|access| Operation::of("cas", "k1", Value::Null, access)) {
            let answer = |code| interpret_error(&operation, &json!({ "code": code }));
            let is_mismatch = |code: u64| answer(code) == Attempt::Completed(Unexpected.into());
            assert_eq!([14, 20, 21, 22].map(is_mismatch), [false, true, true, true], "{operation:?}");
        }
        assert!(matches!(outcome(&write, 11), Attempt::Refused(_)));
        assert_eq!(outcome(&Operation::read("k1"), NO_KEY), Attempt::Completed(Completion::Ok(Value::Null)));
    }

    #[test]
    fn answers_become_results_of_the_history() {
        let ok = |operation: Operation, answer: Value, expected: Value| {
            assert_eq!(interpret(&operation, &answer), Attempt::Completed(Completion::Ok(expected)));
        };
        ok(Operation::read("k1"), json!({"type":"read_ok","value":7}), 7.into());
        ok(Operation::write("k1", 7), json!({"type":"write_ok"}), 7.into());
        ok(Operation::cas("k1", 7, 8), json!({"type":"cas_ok"}), json!([7, 8]));
        let poll = sample("log", "poll");
        let key = &poll.steps[0].key;
        let messages = json!([[0, 7], [3, 8]]);
        ok(
            poll.clone(),
            json!({"type":"poll_ok","msgs":{log(key): messages}}),
            json!([["poll", {key: messages}]]),
        );
        for empty in [json!({}), json!({ log(key): null }), Value::Null] {
            ok(poll.clone(), json!({"type":"poll_ok","msgs":empty}), json!([["poll", {key: []}]]));
        }
        ok(sample("unique-ids", "generate"), json!({"type":"generate_ok","id":["n0", 1]}), json!(["n0", 1]));
    }

    #[test]
    fn an_answer_that_does_not_fit_its_request_is_no_success() {
        let step = |access| Step { key: "k1".into(), access };
        let txn = || {
            Operation::of_several("txn", Value::Null, vec![step(Access::Push(5)), step(Access::Elements(0))])
        };
        let steps = |steps: Value| json!({"type":"txn_ok","txn":steps});
        let right = interpret(&txn(), &steps(json!([["append", 1, 5], ["r", 1, [5]]])));
        assert!(matches!(right, Attempt::Completed(Completion::Ok(_))), "{right:?}");
        let poll = sample("log", "poll");
        let name = log(&poll.steps[0].key);
        for (operation, answer) in [
            (txn(), steps(json!([["append", 1, 5]]))),
            (txn(), steps(json!([["append", 1, 5], ["append", 1, [5]]]))),
            (txn(), steps(json!([["append", 1, 6], ["r", 1, [5]]]))),
            (txn(), steps(json!([["append", 1, 5], ["r", 2, [5]]]))),
            (txn(), steps(json!([["append", 1, 5], ["r", 1]]))),
            (txn(), steps(json!([["append", 1, 5], ["r", 1, 5]]))),
            (Operation::write("k1", 5), json!({"type":"read_ok"})),
            (Operation::write("k1", 5), json!({"type":"error","code":"11"})),
            (Operation::read("k1"), json!({"type":"read_ok"})),
            (sample("g-counter", "read"), json!({"type":"read_ok","value":"7"})),
            (sample("broadcast", "read"), json!({"type":"read_ok","messages":7})),
            (sample("log", "send"), json!({"type":"send_ok"})),
            (poll.clone(), json!({"type":"poll_ok"})),
            (poll, json!({"type":"poll_ok","msgs":{name: [7]}})),
            (sample("kafka", LIST), json!({"type":"list_committed_offsets_ok","offsets":[]})),
        ] {
            let attempt = interpret(&operation, &answer);
            let is_misfit = matches!(&attempt, Attempt::Completed(Completion::Info(reason)) if reason.starts_with(WRONG_ANSWER));
            assert!(is_misfit, "{answer}: {attempt:?}");
        }
    }
}
