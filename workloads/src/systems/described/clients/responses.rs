//! What a response over HTTP or gRPC says about an operation: first by the lists of the description, then by the rules of the protocol.
//!
//! Many programs send errors with the status 200. So a body that looks like an error is never taken for a success. It is not
//! taken for a failure either: the run then asks the user to describe it.

use std::cell::LazyCell;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use http::StatusCode;
use serde_json::{Value, json};

use crate::node_commands;
use crate::operation::{Access, Completion, Operation, Step, Unexpected};
use crate::systems::NodeLayout;
use crate::systems::client::Attempt;
use crate::systems::described::file::expression::{Context, Fill, Variables, content};
use crate::systems::described::file::request::{Decode, Request, Sign, has_result, is_transaction};
use crate::systems::http_client::Response;
use crate::systems::outcome::{self, NoEffect, misfit};

/// Status codes without effect. 301, 302 and 303 are not among them: they also follow requests that were carried out.
const NO_EFFECT: NoEffect<'static, u16> = NoEffect {
    // The request must be sent to another server (RFC 9110, sections 15.4.8, 15.4.9 and 15.5.20).
    refusals: &[307, 308, 421],
    // The server has rejected the request (RFC 9110, section 15.5; the last three RFC 6585).
    failures: &[400, 401, 403, 404, 405, 406, 409, 410, 411, 412, 413, 414, 415, 422, 428, 429, 431],
};

/// The same for gRPC. Only the application gives the first three, and the others come before it runs (`doc/statuscodes.md` of gRPC).
/// Servers also answer `UNAVAILABLE`, `FAILED_PRECONDITION` or `ABORTED` when a leader steps down with the entry in its log.
const NO_EFFECT_IN_GRPC: NoEffect<'static, u16> = {
    use tonic::Code::{
        AlreadyExists, InvalidArgument, NotFound, PermissionDenied, Unauthenticated, Unimplemented,
    };
    NoEffect {
        refusals: &[],
        failures: &[
            InvalidArgument as u16,
            NotFound as u16,
            AlreadyExists as u16,
            PermissionDenied as u16,
            Unimplemented as u16,
            Unauthenticated as u16,
        ],
    }
};

/// Words of texts that report a success, and of those that report anything else.
const YES: &str = "ok true ack done success successful successfully succeeded stored saved written set created updated added applied committed swapped";
const NO: &str = "no not false err error exception fail failed failure cannot unable unavailable unknown invalid timeout timed busy full \
    refused rejected denied aborted conflict mismatch retry redirect moved pending queued";
/// Fields of JSON objects that are empty or missing after a success, and those that are `true` then.
const ERROR_FIELDS: &str = "err error errors errno exception";
const SUCCESS_FIELDS: &str = "ok success successful succeeded result status stored applied committed";

const LIST_IT: &str = "hint: list a part of it under `success`, `fail`, `refused` or `missing`";

/// An operation, and the response of one node.
pub(super) struct Exchange<'a> {
    pub(super) described: &'a Request,
    pub(super) operation: &'a Operation,
    pub(super) response: Response,
    pub(super) node: &'a NodeLayout,
    pub(super) fill: Fill,
}

/// What the response means.
pub(super) fn interpret(exchange: &Exchange<'_>) -> Attempt {
    let &Exchange { described, operation, ref response, ref fill, .. } = exchange;
    let (status, code, body) = (response.label(), response.code(), response.body.trim());
    let variables = LazyCell::new(|| exchange.variables());
    // Web pages say less than the status.
    let shown = if body.is_empty() || body.starts_with('<') && !response.is_success() {
        status.clone()
    } else {
        format!("{status} {body}")
    };
    let has = |sign: &Sign| match sign {
        Sign::Status(listed) => *listed == code,
        Sign::Text(text) if response.grpc.is_some() && !response.is_success() && *text == status => true,
        Sign::Text(text) => has_words(body, text),
        Sign::If(condition) => condition.holds(&variables),
    };
    // A field of protobuf that is not set has its default. So a refusal in an `OK` response also says `found: false`.
    let mut errors = described.refused.iter().chain(&described.fail).chain(&described.unknown);
    if described.missing.iter().any(has)
        && !(response.grpc.is_some() && response.is_success() && errors.any(has))
    {
        return missing(operation, &shown);
    }
    let listed = NoEffect { refusals: &described.refused, failures: &described.fail };
    if let Some(attempt) = listed.find(has, &shown) {
        return attempt;
    }
    if described.unknown.iter().any(has) {
        return outcome::unknown_error(operation, &shown);
    }
    // Words of success in the body of an error confirm nothing.
    let confirms = |sign| has(sign) && (response.is_success() || matches!(sign, Sign::Status(_)));
    let is_confirmed = described.success.iter().any(confirms);
    // 202 says that the request will be carried out later, or never (RFC 9110, section 15.3.3).
    if !is_confirmed && (!response.is_success() || response.status == StatusCode::ACCEPTED) {
        let no_effect = if response.grpc.is_some() { NO_EFFECT_IN_GRPC } else { NO_EFFECT };
        return no_effect.interpret(operation, |&listed| listed == code, &shown);
    }
    if !is_confirmed && described.success.iter().any(|sign| !matches!(sign, Sign::Status(_))) {
        return misfit(shown, format!("it has no text of `success` ({LIST_IT})"));
    }
    let whole = match described.value.as_ref().map(|value| value.value(&variables)) {
        // A body that looks like an error is no result, whatever the expression makes of it.
        Some(Ok(_)) if !is_confirmed && !is_conditional(operation) && says_no(&parse(body)) => parse(body),
        Some(Ok(value)) => value,
        Some(Err(error)) => return misfit(shown, format!("{error} ({LIST_IT})")),
        None => parse(body),
    };
    let pointer = &*described.result.as_deref().map(&**fill).unwrap_or_default();
    let found = whole.pointer(pointer);
    // As in the key-value API of Consul, `false` says that the condition did not hold. Beside an error, it may say anything.
    if is_conditional(operation) && found == Some(&json!(false)) {
        let mut rest = whole.clone();
        rest.pointer_mut(pointer).map(Value::take);
        if says_no(&rest) {
            return misfit(shown, format!("it looks like an error ({LIST_IT})"));
        }
        return Attempt::Completed(Unexpected.into());
    }
    let is_alive = matches!(&operation.steps[..], [Step { access: Access::KeepAlive(_), .. }])
        && found.is_some_and(Value::is_boolean);
    if !is_confirmed && !is_alive && (says_no(&whole) || found.is_some_and(says_no)) {
        return misfit(shown, format!("it looks like an error ({LIST_IT})"));
    }
    let result = match found {
        Some(result) => decoded(result, described.decode),
        None if described.missing_without_result => return missing(operation, &shown),
        None => {
            let hint = "hint: correct `result`; if this says that the key does not exist, set `missing-without-result = true`";
            return misfit(shown, format!("there is no `{pointer}` in it ({hint})"));
        }
    };
    if !is_confirmed && !has_result(operation) && !says_yes(described, operation, &result) {
        return misfit(
            shown,
            format!("it does not say clearly that the operation took effect ({LIST_IT}, or set `result`)"),
        );
    }
    match results(described, operation, result) {
        Ok(results) => outcome::success(operation, results, shown),
        Err(problem) => misfit(shown, problem),
    }
}

impl Exchange<'_> {
    /// What expressions can say about it.
    pub(super) fn variables(&self) -> Variables {
        let (headers, body) = (Some(&self.response.headers), self.response.body.trim());
        let context = Context { headers, key: Some(key(self.operation)), fill: Some(self.fill.clone()) };
        Variables::of_response(&content(body), body, self.response.code().into(), self.node, context)
    }
}

/// The value of `{key}`.
pub(super) fn key(operation: &Operation) -> &str {
    match &operation.steps[..] {
        [step] => &step.key,
        _ => operation.key.as_deref().unwrap_or_default(),
    }
}

/// The value in a body: JSON, or any other text. An empty body is `null`.
pub(crate) fn parse(body: &str) -> Value {
    if body.is_empty() { Value::Null } else { node_commands::value(body.as_bytes()) }
}

fn is_conditional(operation: &Operation) -> bool {
    use Access::{Acquire, EndLease, Expect, Lease, Release};
    let first = operation.steps.first().map(|step| step.access);
    matches!(first, Some(Expect(_) | Acquire(_) | Release(_) | Lease(..) | EndLease(_)))
}

/// The key does not exist. So a read finds nothing, and nothing was changed.
fn missing(operation: &Operation, shown: &str) -> Attempt {
    let nothing = |step: &Step| match step.access {
        Access::Read | Access::Pop => Some(Value::Null),
        Access::Members | Access::Elements(_) => Some(json!([])),
        Access::KeepAlive(_) => Some(json!(false)),
        Access::Changes(after) => Some(json!({ "revision": after, "log": [] })),
        _ => None,
    };
    match operation.steps.iter().map(nothing).collect() {
        Some(results) => outcome::success(operation, results, shown),
        None if is_conditional(operation) => Attempt::Completed(Unexpected.into()),
        None => Attempt::Completed(Completion::Fail(outcome::excerpt(shown).into())),
    }
}

/// The result of each step, or what is wrong.
fn results(described: &Request, operation: &Operation, result: Value) -> Result<Vec<Value>, &'static str> {
    if is_transaction(operation) {
        let asked = operation.value.as_array().into_iter().flatten();
        let answered = result.as_array().filter(|answered| answered.len() == operation.steps.len());
        let step = |(asked, answered): (&Value, &Value)| {
            let is_same = asked[0] == answered[0]
                && asked[1] == answered[1]
                && (asked[0] == "r" || asked[2] == answered[2]);
            answered.get(2).filter(|_| is_same).cloned()
        };
        let steps = answered.and_then(|answered| asked.zip(answered).map(step).collect());
        return steps.ok_or("expected the steps of the request, with the values that were read");
    }
    if !has_result(operation) {
        return Ok(vec![Value::Null; operation.steps.len()]);
    }
    let accesses: Vec<Access> = operation.steps.iter().map(|step| step.access).collect();
    Ok(vec![match (&accesses[..], result) {
        ([_, _, ..], Value::Object(by_key))
            if by_key.is_empty() || operation.steps.iter().any(|step| by_key.contains_key(&step.key)) =>
        {
            let value = |step: &Step| by_key.get(&step.key).cloned().unwrap_or_default();
            return Ok(operation.steps.iter().map(value).collect());
        }
        ([_, _, ..], _) => return Err("expected an object with the value of each key"),
        ([Access::Read | Access::Pop], Value::Object(_) | Value::Array(_)) => {
            return Err("expected one value (hint: `result` says where the value is)");
        }
        ([Access::Add(_)], Value::Null) => return Err("expected an id"),
        ([Access::Push(_)], length) if length.as_u64().is_none_or(|length| length == 0) => {
            return Err("expected the new length of the log");
        }
        ([Access::Elements(from)], Value::Array(all)) if !described.mentions("{from}") => {
            all.into_iter().skip(*from).collect()
        }
        ([Access::Acquire(_)], Value::Bool(true)) => Value::Null,
        ([Access::KeepAlive(_)], Value::Null) => json!(true),
        (_, result) => result,
    }])
}

/// The values in the texts of a result. What cannot be decoded stays as it is.
fn decoded(result: &Value, decode: Option<Decode>) -> Value {
    match (result, decode) {
        (Value::String(text), Some(Decode::Text)) => parse(text),
        (Value::String(text), Some(Decode::Base64)) => BASE64_STANDARD
            .decode(text)
            .map_or_else(|_| result.clone(), |bytes| parse(&String::from_utf8_lossy(&bytes))),
        (Value::Array(items), Some(_)) => items.iter().map(|item| decoded(item, decode)).collect(),
        (Value::Object(fields), Some(_)) => {
            fields.iter().map(|(name, field)| (name.clone(), decoded(field, decode))).collect()
        }
        _ => result.clone(),
    }
}

/// Whether a body looks like an error.
fn says_no(body: &Value) -> bool {
    let field_says_no = |(name, value): (&String, &Value)| match value {
        Value::String(text) if is_one_of(ERROR_FIELDS, name) => {
            !text.is_empty() && !is_one_of("none ok success", text)
        }
        _ if is_one_of(ERROR_FIELDS, name) => {
            ![json!(null), json!(false), json!(0), json!([]), json!({})].contains(value)
        }
        Value::Bool(is_true) => !is_true && is_one_of(SUCCESS_FIELDS, name),
        Value::Number(code) => {
            is_one_of("code status", name) && code.as_u64().is_some_and(|code| (300..600).contains(&code))
        }
        other => says_no(other),
    };
    match body {
        Value::Bool(is_true) => !is_true,
        Value::String(text) => words(text).any(|word| is_one_of(NO, word)),
        Value::Object(fields) => fields.iter().any(field_says_no),
        Value::Null | Value::Number(_) | Value::Array(_) => false,
    }
}

/// Whether the result of a change, which does not look like an error, can only mean success.
fn says_yes(described: &Request, operation: &Operation, result: &Value) -> bool {
    let written = operation.steps.iter().find_map(|step| match step.access {
        Access::Write(value) | Access::Insert(value) | Access::Push(value) => Some(value),
        _ => None,
    });
    // If a description does not say how a condition fails, the body may say it.
    let may_have_failed = is_conditional(operation)
        && (described.fail.is_empty() || described.result.is_some() || described.value.is_some());
    match result {
        Value::String(text) => {
            words(text).any(|word| is_one_of(YES, word) || written.is_some() && word.parse().ok() == written)
        }
        Value::Number(_) if may_have_failed => {
            *result == 1 || written.is_some_and(|written| *result == written)
        }
        Value::Object(fields) if may_have_failed => fields.values().all(|value| *value != false),
        Value::Array(items) if may_have_failed => items.iter().all(|value| *value != false),
        _ => true,
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric())
}

fn is_one_of(list: &str, word: &str) -> bool {
    list.split(' ').any(|listed| listed.eq_ignore_ascii_case(word))
}

/// Whether `text` stands in `body`, and not only as a part of a longer word or number.
fn has_words(body: &str, text: &str) -> bool {
    let is_letter = char::is_alphanumeric;
    body.match_indices(text).any(|(at, _)| {
        let begins_inside = text.starts_with(is_letter) && body[..at].ends_with(is_letter);
        let ends_inside = text.ends_with(is_letter) && body[at + text.len()..].starts_with(is_letter);
        !begins_inside && !ends_inside
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::systems::described::plan::Clients;
    use crate::systems::described::tests::layout;
    use crate::workload;

    /// Checks what answers mean, if the request has these keys. A response is its status code and its body.
    #[track_caller]
    fn check(operation: &Operation, keys: &str, answers: &[(&str, &str)]) {
        let described: Request = toml::from_str(&format!("path = \"/\"\n{keys}")).expect("a request");
        check_request(operation, &described, answers);
    }

    #[track_caller]
    fn check_request(operation: &Operation, described: &Request, answers: &[(&str, &str)]) {
        for (answer, expected) in answers {
            let (code, body) = answer.split_at(3);
            let grpc = code.parse().ok().filter(|code| *code < 100);
            let status = if grpc.is_some() { StatusCode::OK } else { code.parse().expect("a status code") };
            let response = Response { status, grpc, headers: Default::default(), body: body.into() };
            let fill: Fill = std::sync::Arc::new(|text| text.replace("{key}", "k"));
            let found = match interpret(&Exchange {
                described,
                operation,
                response,
                node: &layout(1).nodes[0],
                fill,
            }) {
                Attempt::Completed(Completion::Ok(value)) if operation.is_read() => value.to_string(),
                Attempt::Completed(Completion::Ok(_)) => "ok".into(),
                Attempt::Completed(Completion::Fail(_)) => "fail".into(),
                Attempt::Completed(Completion::Info(_)) => "misfit".into(),
                Attempt::Refused(_) => "refused".into(),
                Attempt::Unknown(_) => "unknown".into(),
            };
            assert_eq!(found, *expected, "{answer}");
        }
    }

    #[test]
    fn the_answers_of_old_and_new_versions_of_dqlite_are_understood() {
        let dqlite = crate::systems::described::Shipped::named("dqlite").expect("it is shipped").described();
        let missing = ["200 Error: sql: no rows in result set", "500 sql: no rows in result set"];
        let locked = ["200 Error: database is locked", "500 database is locked"];
        let Clients::Http(requests) = &dqlite.plan.clients else { panic!("it speaks HTTP") };
        let (read, write) = (&requests["read"], &requests["write"]);
        check_request(&Operation::read("k"), read, &missing.map(|answer| (answer, "null")));
        check_request(&Operation::read("k"), read, &locked.map(|answer| (answer, "refused")));
        check_request(&Operation::write("k", 5), write, &locked.map(|answer| (answer, "unknown")));
    }

    #[test]
    fn only_listed_status_codes_are_definite() {
        let write = Operation::write("k", 5);
        let unknown = ["202", "301", "302", "303", "408", "499", "500", "503"].map(|code| (code, "unknown"));
        check(&write, "", &unknown);
        check(&write, "", &[("204", "ok"), ("307", "refused"), ("308", "refused"), ("400", "fail")]);
        let keys = "success = [303]\nrefused = [301, 'no leader']\nfail = [507]\nmissing = [404]";
        let listed = [
            ("303", "ok"),
            ("200", "ok"),
            ("301", "refused"),
            ("500 no leader", "refused"),
            ("507", "fail"),
            ("404", "fail"),
        ];
        check(&write, keys, &listed);
    }

    #[test]
    fn a_body_that_looks_like_an_error_is_no_success() {
        let write = Operation::write("k", 5);
        let good =
            ["200 OK", "200 true", "200 17", "200 k=5", r#"200 {"index":3,"error":null,"created":false}"#];
        check(&write, "", &good.map(|answer| (answer, "ok")));
        let bad = [
            "200 false",
            "200 Error: not stored",
            "200 ask n2",
            r#"200 {"error":"x"}"#,
            r#"200 {"ok":false}"#,
            r#"200 {"status":"busy"}"#,
        ];
        check(&write, "", &bad.map(|answer| (answer, "misfit")));
        check(
            &write,
            "success = ['fine']\nfail = ['0']",
            &[("200 fine 10", "ok"), ("200 OK", "misfit"), ("200 0", "fail"), ("500 fine", "unknown")],
        );
        check(&write, "unknown = ['Error']", &[("200 Error: timeout", "unknown")]);
        check(&write, "success = [200]", &[("200 false", "ok")]);
    }

    #[test]
    fn few_codes_of_grpc_are_definite_unless_they_are_listed() {
        let write = Operation::write("k", 5);
        check(
            &write,
            "",
            &[
                ("000 {}", "ok"),
                (r#"000 {"success":false}"#, "misfit"),
                ("003", "fail"),
                ("009 not leader", "unknown"),
                ("014", "unknown"),
            ],
        );
        check(
            &write,
            "refused = ['FAILED_PRECONDITION', 'no leader']\nfail = [8]",
            &[("009", "refused"), ("014 no leader", "refused"), ("014 timeout", "unknown"), ("008", "fail")],
        );
        check(
            &Operation::read("k"),
            "result = '/{key}'\nmissing = ['NOT_FOUND']",
            &[(r#"000 {"k":7}"#, "7"), ("005", "null")],
        );
    }

    #[test]
    fn a_swap_has_succeeded_only_if_the_answer_says_so() {
        let cas = Operation::cas("k", 5, 6);
        let answers = [
            ("200 true", "ok"),
            ("200", "ok"),
            ("200 false", "fail"),
            ("404", "fail"),
            ("200 0", "misfit"),
            (r#"200 {"swapped":false}"#, "misfit"),
        ];
        check(&cas, "missing = [404]", &answers);
        let answers = [
            (r#"200 {"ok":true}"#, "ok"),
            (r#"200 {"ok":false}"#, "fail"),
            (r#"200 {"ok":4}"#, "misfit"),
            ("200 {}", "misfit"),
        ];
        check(&cas, "result = '/ok'", &answers);
    }

    #[test]
    fn a_read_finds_nothing_only_if_the_description_says_so() {
        let read = Operation::read("k");
        let answers = [
            (r#"200 {"value":7}"#, "7"),
            (r#"200 {"value":null}"#, "null"),
            ("404", "null"),
            ("200 {}", "misfit"),
            (r#"200 {"value":{"a":7}}"#, "misfit"),
            (r#"200 {"value":0,"error":"no quorum"}"#, "misfit"),
            ("500", "refused"),
        ];
        check(&read, "result = '/value'\nmissing = [404]", &answers);
        let keys = "result = '/kvs/0'\nmissing-without-result = true\ndecode = 'base64'";
        check(
            &read,
            keys,
            &[
                (r#"200 {"kvs":["MTAwNg=="]}"#, "1006"),
                ("200 {}", "null"),
                (r#"200 {"error":"x"}"#, "misfit"),
            ],
        );
        let answers = [
            (r#"200 "1006""#, "1006"),
            ("200 Error: no such key", "null"),
            ("200 Error: no leader", "misfit"),
        ];
        check(&read, "decode = 'text'\nmissing = ['no such key']", &answers);
    }

    #[test]
    fn expressions_find_errors_and_values_inside_a_success() {
        let keys = "value = 'answer.rows[0].v | int'\nmissing = [{ if = 'answer.rows == []' }]\nrefused = [{ if = 'answer.code == 7' }]";
        let answers = [
            (r#"200 {"rows":[{"v":"12"}]}"#, "12"),
            (r#"200 {"rows":[]}"#, "null"),
            (r#"200 {"code":7}"#, "refused"),
            (r#"200 {"code":8}"#, "misfit"),
            (r#"200 {"rows":[{"v":"0"}],"error":"x"}"#, "misfit"),
        ];
        check(&Operation::read("k"), keys, &answers);
        let answers = [(r#"200 {"n":1}"#, "ok"), (r#"200 {"n":0}"#, "fail"), ("200 {}", "misfit")];
        check(&Operation::cas("k", 5, 6), "value = 'answer.n > 0'", &answers);
    }

    #[test]
    fn the_answer_to_a_transaction_has_its_steps() {
        let sample = workload::sample(&*workload::find("append").expect("a workload"));
        let is_mixed =
            |operation: &&Operation| operation.value[0][0] == "append" && operation.value[1][0] == "r";
        let transaction = sample.iter().find(is_mixed).expect("a transaction");
        let right = format!("200 {}", transaction.value);
        let (typo, short) = (right.replace("\"r\"", "\"append\""), format!("200 [{}]", transaction.value[0]));
        check(transaction, "", &[(&right, "ok"), (&typo, "misfit"), (&short, "misfit"), ("200", "misfit")]);
    }
}
