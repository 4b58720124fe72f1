//! What a response over HTTP or gRPC says about an operation: first by the lists of the description, then by the rules of the protocol.
//!
//! Many programs send errors with the status 200. So a body that looks like an error is never taken for a success. It is not
//! taken for a failure either: the run then asks the user to describe it.

use std::cell::LazyCell;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use http::StatusCode;
use regex::Regex;
use serde_json::{Value, json};

use crate::node_commands;
use crate::operation::{Access, Completion, Operation, Step, Unexpected};
use crate::systems::NodeLayout;
use crate::systems::client::Attempt;
use crate::systems::complaints::{
    Complaint, Reader, is_conditional, says_absent, says_mismatch, says_outage, says_success,
};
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

/// The status codes that servers give if a condition does not hold. They choose among them freely.
const MISMATCHES: [u16; 4] = [404, 409, 412, 423];
const MISMATCHES_IN_GRPC: [u16; 4] = {
    use tonic::Code::{Aborted, AlreadyExists, FailedPrecondition, NotFound};
    [NotFound as u16, AlreadyExists as u16, FailedPrecondition as u16, Aborted as u16]
};

const LIST_IT: &str = "hint: list a part of it under `success`, `fail`, `refused` or `missing`";

/// An operation, and the response of one node.
pub(super) struct Exchange<'a> {
    pub(super) described: &'a Request,
    pub(super) operation: &'a Operation,
    pub(super) response: Response,
    pub(super) node: &'a NodeLayout,
    pub(super) fill: Fill,
    /// Whether the operation is one of an own workload. Then any result is possible, and each write may have a condition.
    pub(super) is_own: bool,
}

/// What the response means.
pub(super) fn interpret(exchange: &Exchange<'_>) -> Attempt {
    let &Exchange { described, operation, ref response, .. } = exchange;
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
    let answer = parse(body);
    let mut objection = None;
    // A field of protobuf that is not set has its default. So a refusal in an `OK` response also says `found: false`.
    if described.missing.iter().any(has)
        && !(response.grpc.is_some() && response.is_success() && described.errors().any(has))
    {
        let is_condition = |sign: &Sign| matches!(sign, Sign::If(_));
        if response.is_success() && described.missing.iter().filter(|sign| has(sign)).all(is_condition) {
            let needs =
                |place: &str| !exchange.holds(described.missing.iter(), &edited(&answer, place, None));
            objection = unexplained(exchange.reader().complaints(&answer), says_absent, needs);
        }
        if objection.is_none() {
            return missing(exchange, &shown);
        }
    }
    if !described.refused.iter().any(has) && described.mismatch.iter().any(has) {
        // With these lists, a description can name the conflicts among the responses with one status.
        let mut others = described.fail.iter().chain(&described.unknown);
        let is_other = others.any(|sign| !matches!(sign, Sign::Status(_)) && has(sign));
        return Attempt::Completed(if is_other { Unexpected.into() } else { exchange.unmet() });
    }
    let listed = NoEffect { refusals: &described.refused, failures: &described.fail };
    if let Some(attempt) = listed.find(has, &shown) {
        return exchange.or_mismatch(attempt, &answer, true);
    }
    if described.unknown.iter().any(has) {
        return outcome::unknown_error(operation, &shown);
    }
    if let Some(complaint) = objection {
        return looks_wrong(&shown, &complaint);
    }
    // Words of success in the body of an error confirm nothing.
    let confirms = |sign| has(sign) && (response.is_success() || matches!(sign, Sign::Status(_)));
    let is_confirmed = described.success.iter().any(confirms);
    // 202 says that the request will be carried out later, or never (RFC 9110, section 15.3.3).
    if !is_confirmed && (!response.is_success() || response.status == StatusCode::ACCEPTED) {
        let no_effect = if response.grpc.is_some() { NO_EFFECT_IN_GRPC } else { NO_EFFECT };
        let attempt = no_effect.interpret(operation, |&listed| listed == code, &shown);
        return exchange.or_mismatch(attempt, &answer, false);
    }
    if !is_confirmed && described.success.iter().any(|sign| !matches!(sign, Sign::Status(_))) {
        return misfit(shown, format!("it has no text of `success` ({LIST_IT})"));
    }
    interpret_success(exchange, &answer, shown, is_confirmed)
}

/// What a response means that no list and no status code calls an error. It `is_confirmed` if `success` lists it.
fn interpret_success(exchange: &Exchange<'_>, answer: &Value, shown: String, is_confirmed: bool) -> Attempt {
    let &Exchange { described, operation, .. } = exchange;
    let pointer = exchange.pointer();
    let found = match exchange.result(answer, || exchange.variables()) {
        Ok(found) => found,
        Err(error) => return misfit(shown, format!("{error} ({LIST_IT})")),
    };
    let found = found.as_ref();
    let complaints = exchange.reader().complaints(answer);
    let needs = |place: &str| {
        let rest = edited(answer, place, None);
        exchange.result(&rest, || exchange.variables_of(&rest.to_string())).ok().flatten().as_ref() != found
    };
    let is_selected = described.result.is_some() || described.value.is_some();
    let is_keep_alive = matches!(&operation.steps[..], [Step { access: Access::KeepAlive(_), .. }]);
    // As in the key-value API of Consul, `false` says that the condition did not hold. Beside an error, it may say anything.
    let objection =
        if found == Some(&json!(false)) && (is_conditional(operation) || is_keep_alive && !is_confirmed) {
            match unexplained(complaints, |text| says_mismatch(text) || says_absent(text), needs) {
                None if !is_keep_alive => return Attempt::Completed(Unexpected.into()),
                objection => objection,
            }
        } else if is_confirmed {
            None
        } else {
            let is_single = found.is_some_and(|found| !found.is_object() && !found.is_array());
            // The description has judged a value if it is the result, or if a condition calls every other value an error.
            let is_described = |Complaint { place, value, .. }: &Complaint<'_>| {
                let odd = if value.is_number() { json!(i32::MAX) } else { json!("?") };
                is_single && needs(place)
                    || !value.is_boolean()
                        && exchange.holds(described.errors(), &edited(answer, place, Some(odd)))
            };
            // For an own operation, a `false` that the description selects is a result like any other.
            let is_own_truth = exchange.is_own && is_selected && found.is_some_and(Value::is_boolean);
            let of_result = found.filter(|_| !is_own_truth).into_iter();
            let of_result = of_result.flat_map(|found| exchange.reader().complaints(found));
            let is_result = |one: &Complaint<'_>| {
                is_own_truth && one.value.is_boolean() && (one.place.is_empty() || needs(&one.place))
            };
            let of_answer =
                complaints.into_iter().filter(|one| (one.is_clear || !is_described(one)) && !is_result(one));
            of_answer.chain(of_result.filter(|one| one.is_clear)).next()
        };
    if let Some(complaint) = objection {
        return looks_wrong(&shown, &complaint);
    }
    let result = match found {
        Some(result) => decoded(result, described.decode),
        // Protobuf leaves out a `false` too, which may have another cause than the value.
        None if described.missing_without_result && operation.f == "cas" => {
            return Attempt::Completed(Unexpected.into());
        }
        None if described.missing_without_result => return missing(exchange, &shown),
        None => {
            let hint = "hint: correct `result`; if this says that the key does not exist, set `missing-without-result = true`";
            return misfit(shown, format!("there is no `{pointer}` in it ({hint})"));
        }
    };
    let has_result = if exchange.is_own { operation.is_read() || is_selected } else { has_result(operation) };
    if !is_confirmed && !has_result && !says_yes(described, operation, &result) {
        return misfit(
            shown,
            format!("it does not say clearly that the operation took effect ({LIST_IT}, or set `result`)"),
        );
    }
    if exchange.is_own {
        return Attempt::Completed(Completion::Ok(result));
    }
    match results(described, operation, result) {
        Ok(results) => outcome::success(operation, results, shown),
        Err(problem) => misfit(shown, problem),
    }
}

impl Exchange<'_> {
    /// What expressions can say about it.
    pub(super) fn variables(&self) -> Variables {
        self.variables_of(self.response.body.trim())
    }

    /// The same if it had this body.
    fn variables_of(&self, body: &str) -> Variables {
        let headers = Some(&self.response.headers);
        let context = Context { headers, key: Some(key(self.operation)), fill: Some(self.fill.clone()) };
        Variables::of_response(&content(body), body, self.response.code().into(), self.node, context)
    }

    /// Whether one of the conditions among `signs` would hold for this answer.
    fn holds<'s>(&self, mut signs: impl Iterator<Item = &'s Sign>, answer: &Value) -> bool {
        let variables = self.variables_of(&answer.to_string());
        signs.any(|sign| matches!(sign, Sign::If(condition) if condition.holds(&variables)))
    }

    fn reader(&self) -> Reader<'_> {
        Reader { operation: self.operation, is_protobuf: self.response.grpc.is_some() }
    }

    fn may_mismatch(&self) -> bool {
        self.is_own || is_conditional(self.operation)
    }

    /// The failure if the description says that the condition did not hold. The version may have changed although the value has not.
    fn unmet(&self) -> Completion {
        if self.described.mentions("{version}") { Unexpected.into() } else { self.operation.unmet() }
    }

    fn pointer(&self) -> String {
        self.described.result.as_deref().map(&*self.fill).unwrap_or_default()
    }

    /// What `value` and `result` select in an answer.
    fn result(&self, answer: &Value, variables: impl FnOnce() -> Variables) -> Result<Option<Value>, String> {
        let computed = self.described.value.as_ref().map(|value| value.value(&variables())).transpose()?;
        Ok(computed.as_ref().unwrap_or(answer).pointer(&self.pointer()).cloned())
    }

    /// Tells a condition that does not hold from other failures, unless `mismatch` does that. Only the first shows that a node serves.
    /// The operation has failed in both cases.
    fn or_mismatch(&self, attempt: Attempt, answer: &Value, is_listed: bool) -> Attempt {
        let Exchange { described, response, .. } = self;
        let has_failed = matches!(attempt, Attempt::Completed(Completion::Fail(_)));
        if !has_failed || !self.may_mismatch() || !described.mismatch.is_empty() {
            return attempt;
        }
        // The names of fields that are not set say nothing.
        let text = match answer {
            Value::Object(_) => self.reader().complaints(answer).iter().map(Complaint::text).collect(),
            _ => response.body.clone(),
        };
        let codes = if response.grpc.is_some() { MISMATCHES_IN_GRPC } else { MISMATCHES };
        let is_usual = codes.contains(&response.code())
            || is_listed && (response.is_success() || [400, 422].contains(&response.code()));
        if says_mismatch(&text) || is_usual && !says_outage(&text) {
            return Attempt::Completed(Unexpected.into());
        }
        attempt
    }
}

/// The complaint that keeps an answer from meaning "no such key" or "the condition does not hold".
///
/// `is_meant` knows the words for that. `needs` says whether the description comes to this meaning only with the field at a place.
/// A code or a text of these kinds explains the whole answer. A mere `false` does not, because each error has it.
fn unexplained<'a>(
    mut complaints: Vec<Complaint<'a>>,
    is_meant: impl Fn(&str) -> bool,
    needs: impl Fn(&str) -> bool,
) -> Option<Complaint<'a>> {
    if let Some(outage) = complaints.iter().position(|one| says_outage(&one.text())) {
        return Some(complaints.swap_remove(outage));
    }
    let is_needed = |one: &Complaint<'_>| one.place.is_empty() || needs(&one.place);
    if complaints.iter().any(|one| is_meant(&one.text()) || !one.value.is_boolean() && is_needed(one)) {
        return None;
    }
    complaints.into_iter().find(|one| !is_needed(one))
}

/// An answer with another value in the field at `place`, or without that field.
fn edited(answer: &Value, place: &str, value: Option<Value>) -> Value {
    let mut answer = answer.clone();
    let (parent, name) = place.rsplit_once('/').unwrap_or_default();
    if let Some(Value::Object(fields)) = answer.pointer_mut(parent) {
        let name = name.replace("~1", "/").replace("~0", "~");
        fields.remove(&name);
        fields.extend(value.map(|value| (name, value)));
    }
    answer
}

fn looks_wrong(shown: &str, Complaint { place, .. }: &Complaint<'_>) -> Attempt {
    let part = if place.is_empty() { "it".into() } else { format!("`{}`", &place[1..]) };
    misfit(shown, format!("{part} looks like an error ({LIST_IT})"))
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

/// The key does not exist. So a read finds nothing, and nothing was changed.
fn missing(exchange: &Exchange<'_>, shown: &str) -> Attempt {
    let operation = exchange.operation;
    let nothing = |step: &Step| match step.access {
        Access::Read | Access::Pop => Some(Value::Null),
        Access::Members | Access::Elements(_) => Some(json!([])),
        Access::KeepAlive(_) => Some(json!(false)),
        Access::Changes(after) => Some(json!({ "revision": after, "log": [] })),
        _ => None,
    };
    match operation.steps.iter().map(nothing).collect() {
        Some(results) => outcome::success(operation, results, shown),
        // An own `cas` may expect that the key is missing.
        None if exchange.is_own => Attempt::Completed(Unexpected.into()),
        None if exchange.may_mismatch() => Attempt::Completed(exchange.unmet()),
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

/// Whether the result of a change, which does not look like an error, can only mean success.
fn says_yes(described: &Request, operation: &Operation, result: &Value) -> bool {
    let written = operation.steps.iter().find_map(|step| match step.access {
        Access::Write(value) | Access::Insert(value) | Access::Push(value) => Some(value),
        _ => None,
    });
    // If a description does not say how a condition fails, the body may say it.
    let may_have_failed = is_conditional(operation)
        && (described.fail.is_empty() && described.mismatch.is_empty()
            || described.result.is_some()
            || described.value.is_some());
    match result {
        Value::String(text) => says_success(text, written),
        Value::Number(_) if may_have_failed => {
            *result == 1 || written.is_some_and(|written| *result == written)
        }
        Value::Object(fields) if may_have_failed => fields.values().all(|value| *value != false),
        Value::Array(items) if may_have_failed => items.iter().all(|value| *value != false),
        _ => true,
    }
}

/// Whether `text` stands in `body`, and not only as a part of a longer word or number, or in the name of a field that is not set.
fn has_words(body: &str, text: &str) -> bool {
    static UNSET: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#"^[\w-]*"\s*:\s*(false|null|0|""|\[\]|\{\})\s*[,}]"#).expect("a pattern")
    });
    let is_letter = char::is_alphanumeric;
    body.match_indices(text).any(|(at, _)| {
        let begins_inside = text.starts_with(is_letter) && body[..at].ends_with(is_letter);
        let ends_inside = text.ends_with(is_letter) && body[at + text.len()..].starts_with(is_letter);
        !begins_inside && !ends_inside && !UNSET.is_match(&body[at + text.len()..])
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::systems::described::plan::Clients;
    use crate::systems::described::tests::layout;
    use crate::workload;

    /// The name of an operation of an own workload.
    const OWN: &str = "own";

    #[test]
    fn an_own_operation_can_have_the_result_false() {
        let own = Operation::of(OWN, "k", Value::Null, Access::Write(0));
        check(&own, "value = 'answer.won is defined'", &[("200 {}", "false"), ("200 {\"won\": 1}", "true")]);
        check(&own, "value = 'answer'", &[("200 false", "false"), ("200 true", "true")]);
        let beside_an_error = ("200 {\"ok\": false, \"error\": \"timeout\"}", "misfit");
        check(&own, "result = '/ok'", &[("200 {\"ok\": false}", "false"), beside_an_error]);
        check(&own, "", &[("200 false", "misfit")]);
    }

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
            let response =
                Response { status, grpc, headers: Default::default(), body: body.into(), may_be_cut: false };
            let fill: Fill = std::sync::Arc::new(|text| text.replace("{key}", "k"));
            let found = match interpret(&Exchange {
                described,
                operation,
                response,
                node: &layout(1).nodes[0],
                fill,
                is_own: operation.f == OWN,
            }) {
                Attempt::Completed(Completion::Ok(value)) if operation.is_read() || operation.f == OWN => {
                    value.to_string()
                }
                Attempt::Completed(Completion::Ok(_)) => "ok".into(),
                Attempt::Completed(end) if end == Unexpected.into() => "mismatch".into(),
                Attempt::Completed(end) if end.is_unexpected() => "observed".into(),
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
            ("200 false", "mismatch"),
            ("404", "observed"),
            ("200 0", "misfit"),
            (r#"200 {"swapped":false}"#, "misfit"),
        ];
        check(&cas, "missing = [404]", &answers);
        let answers = [
            (r#"200 {"ok":true}"#, "ok"),
            (r#"200 {"ok":false}"#, "mismatch"),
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
        let answers = [(r#"200 {"n":1}"#, "ok"), (r#"200 {"n":0}"#, "mismatch"), ("200 {}", "misfit")];
        check(&Operation::cas("k", 5, 6), "value = 'answer.n > 0'", &answers);
    }

    #[test]
    fn the_defaults_beside_an_error_are_no_result() {
        let (read, cas) = (Operation::read("k"), Operation::cas("k", 5, 6));
        let keys = "value = 'answer.v'\nmissing = [{ if = 'not answer.found' }]\nrefused = ['no leader']";
        for ok in ["000", "200"] {
            let check = |operation, keys, answers: &[(&str, &str)]| {
                for (body, expected) in answers {
                    check(operation, keys, &[(&format!("{ok} {body}"), expected)]);
                }
            };
            let answers = [
                (r#"{"found":false,"v":0,"error_code":0}"#, "null"),
                (r#"{"found":false,"v":0,"error_code":12}"#, "misfit"),
                (r#"{"found":false,"v":0,"success":false}"#, "misfit"),
                (r#"{"found":false,"v":0,"status":"LEADER_NOT_FOUND"}"#, "misfit"),
                (r#"{"found":false,"v":0,"status":"NOT_FOUND","ok":false}"#, "null"),
                (r#"{"found":false,"v":0,"error":"no leader"}"#, "refused"),
                (r#"{"found":true,"v":0,"header":{"code":3}}"#, "misfit"),
            ];
            check(&read, keys, &answers);
            let answers = [(r#"{"code":2,"error":"x"}"#, "null"), (r#"{"code":3,"v":0}"#, "misfit")];
            check(&read, "value = 'answer.v'\nmissing = [{ if = 'answer.code == 2' }]", &answers);
            let answers = [
                (r#"{"swapped":true,"err":""}"#, "ok"),
                (r#"{"swapped":false,"err":""}"#, "mismatch"),
                (r#"{"swapped":false,"err":"value mismatch"}"#, "mismatch"),
                (r#"{"swapped":false,"err":"x"}"#, "misfit"),
                (r#"{"swapped":false,"wrong_leader":true}"#, "misfit"),
                (r#"{"swapped":true,"errorCode":4}"#, "misfit"),
            ];
            check(&cas, "value = 'answer.swapped'", &answers);
            check(&cas, "result = '/swapped'", &answers);
            let answers = [
                (r#"{"status":"SWAPPED"}"#, "ok"),
                (r#"{"status":"FAILED"}"#, "mismatch"),
                (r#"{"status":"TIMEOUT"}"#, "misfit"),
            ];
            check(&cas, "value = \"answer.status == 'SWAPPED'\"", &answers);
            let keep_alive = Operation::of("keep-alive", "k", Value::Null, Access::KeepAlive(1));
            let answers = [(r#"{"ok":false}"#, "false"), (r#"{"ok":false,"error":"x"}"#, "misfit")];
            check(&keep_alive, "result = '/ok'", &answers);
        }
    }

    #[test]
    fn a_description_can_explain_a_doubtful_code() {
        let (write, one, two) = (Operation::write("k", 5), r#"200 {"status":1}"#, r#"200 {"status":2}"#);
        check(&write, "", &[(one, "misfit")]);
        check(&write, "fail = [{ if = 'answer.status != 1' }]", &[(one, "ok"), (two, "fail")]);
        check(&write, "fail = [{ if = 'answer.status == 2' }]", &[(one, "misfit"), (two, "fail")]);
        check(&write, "success = [{ if = 'answer.status == 1' }]", &[(one, "ok"), (two, "misfit")]);
    }

    #[test]
    fn the_name_of_a_field_that_is_not_set_matches_no_list() {
        let write = Operation::write("k", 5);
        let answers = [(r#"000 {"wrong_leader":false}"#, "ok"), (r#"000 {"wrong_leader":true}"#, "refused")];
        check(&write, "refused = ['wrong_leader']", &answers);
        let answers = [(r#"200 {"error_code": 0}"#, "ok"), (r#"200 {"error_code": 7}"#, "fail")];
        check(&write, "fail = ['error']", &answers);
        let answers = [(r#"200 {"stored":true}"#, "ok"), (r#"200 {"stored":false}"#, "misfit")];
        check(&write, "success = ['stored']", &answers);
    }

    #[test]
    fn a_mismatch_is_told_from_other_failures() {
        let cas = Operation::cas("k", 5, 6);
        let answers = [
            ("409", "mismatch"),
            ("412", "mismatch"),
            ("006", "mismatch"),
            ("409 no leader", "fail"),
            ("429", "fail"),
        ];
        check(&cas, "", &answers);
        let answers = [
            ("200 nope", "mismatch"),
            ("009", "mismatch"),
            (r#"500 {"errors":["did not match"]}"#, "mismatch"),
            ("507", "fail"),
            ("200 nope, disk full", "fail"),
        ];
        check(&cas, "fail = ['nope', 9, 507, 'did not match']", &answers);
        check(&cas, "mismatch = [500]", &[("500", "observed"), ("409", "fail")]);
        check(
            &cas,
            "mismatch = [409]\nfail = ['aborted']",
            &[("409", "observed"), ("409 aborted", "mismatch")],
        );
        check(&Operation::write("k", 5), "", &[("409", "fail")]);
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
