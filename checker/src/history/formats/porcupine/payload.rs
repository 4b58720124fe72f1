//! The inputs and outputs of Porcupine's operations.
//!
//! Each program has its own. These are the ones of Porcupine's examples and of MIT's labs: maps with an operation, a key, a value, a
//! version and an error. The operation is a name or a number, of which 0 is `get`, 1 `put` and 2 `append`. Any other content is an
//! error, because only the model of that program knows what it means.

use super::super::super::operation::History;
use super::super::super::values::{Datum, Values};
use super::super::super::{EventKind, MISMATCH, doubts};
use super::super::events::Events;
use super::super::field_names::{Meaning, Reason, Role};
use super::super::names;
use super::{Call, Record};

/// The fields of an input or an output. Those that the user has named get their usual names, and harmless ones are left out.
fn fields((history, events): (&History, &mut Events), map: Datum) -> Result<Record, String> {
    let mut fields = Vec::new();
    for (name, pair) in Record::of(&history.values, map).0 {
        match events.names.meaning(&history.values, pair[0])? {
            Meaning::Harmless => {}
            Meaning::Part(role, Reason::User) => fields.insert(0, (role.name().to_owned(), pair)),
            // The client stands in the operation too.
            Meaning::Part(Role::Process, _) => {}
            _ => fields.push((name, pair)),
        }
    }
    Ok(Record(fields))
}

/// Notes a field beside the input and the output. Porcupine does not read it either.
pub(super) fn note_unused((history, events): (&History, &mut Events), name: Datum) -> Result<(), String> {
    let is_output = history.values.as_text(name).is_some_and(|name| name.eq_ignore_ascii_case("output"));
    if events.names.meaning(&history.values, name)? != Meaning::Harmless && !is_output {
        events.unused.note_name(&history.values, name, 1);
    }
    Ok(())
}

/// The operation with this input.
pub(super) fn call(
    (history, events): (&mut History, &mut Events),
    input: Datum,
    client: Datum,
    called: u64,
    line: u32,
) -> Result<Call, String> {
    let mut fields = fields((history, events), input)?;
    let values = &mut history.values;
    let op = fields.take(&["f", "op", "operation", "type", "kind", "method"]).unwrap_or(Datum::NULL);
    let mut call = Call {
        client,
        f: op,
        number: op.as_integer().filter(|_| !history.is_verbatim),
        key: fields.take(&["key", "k"]).unwrap_or(Datum::NULL),
        argument: input,
        version: None,
        called,
        line,
        returned: None,
        outcome: EventKind::Info,
        result: Datum::NULL,
        error: Datum::NULL,
    };
    if history.is_verbatim {
        call.f = if values.as_text(op).is_some() { op } else { values.text("call") };
        return Ok(call);
    }
    let name = match (values.as_text(op), op.as_integer()) {
        (Some(name), _) => name.to_lowercase(),
        (_, Some(number @ 0..=2)) => ["get", "put", "append"][number as usize].to_owned(),
        _ => {
            return Err(r#"an input needs an operation (hint: `{"op": "put", "key": "x", "value": "1"}`, or `--model PROGRAM`)"#.into());
        }
    };
    call.f = values.text(&name);
    let (value, version) = (fields.take(&["value", "v", "val"]), fields.take(&["version"]));
    // Go writes the value and the version of a read as `""` or 0.
    call.argument = value.filter(|_| !names::has_result(&name)).unwrap_or(Datum::NULL);
    call.version =
        version.filter(|_| !names::has_result(&name)).map(|version| integer(values, version)).transpose()?;
    refuse_rest(values, &fields, "input").map(|()| call)
}

/// Gives an operation the outcome and the result of its output.
pub(super) fn answer(
    (history, events): (&mut History, &mut Events),
    output: Datum,
    call: &mut Call,
) -> Result<(), String> {
    (call.outcome, call.result) = (EventKind::Ok, output);
    if history.is_verbatim {
        return Ok(());
    }
    let mut fields = fields((history, events), output)?;
    let values = &mut history.values;
    let is_map = values.as_map(output).is_some();
    let value =
        if is_map { fields.take(&["value", "result", "v", "val"]).unwrap_or(Datum::NULL) } else { output };
    let has_result = values.as_text(call.f).is_some_and(names::has_result);
    let is_cas = values.as_text(call.f) == Some("cas");
    let error = fields
        .take(&["error", "err"])
        .filter(|&error| !is_empty(values, error) && !names::is_success(values, error));
    let is_unknown = fields.take(&["unknown"]) == Some(Datum::boolean(true));
    // Go also writes the fields of a compare-and-set for other operations.
    let successes: &[&str] =
        if is_cas { &["swapped", "succeeded", "applied", "ok", "success"] } else { &["ok", "success"] };
    let is_refused = fields.take(successes).or((!has_result).then_some(value)) == Some(Datum::boolean(false));
    let is_missing = fields.take(&["exists", "found"]) == Some(Datum::boolean(false));
    call.error = error.map_or(Datum::NULL, |error| values.text(&values.key_name(error)));
    // The errors are those of the labs of MIT's course 6.5840. Any other one may come after the operation took effect.
    call.outcome = match values.as_text(call.error) {
        _ if is_unknown => EventKind::Info,
        Some("ErrNoKey") if has_result => EventKind::Ok,
        Some("ErrVersion" | "ErrNoKey") => EventKind::Fail,
        Some(_) => EventKind::Info,
        None if is_refused && is_cas => EventKind::Fail,
        None if is_refused => EventKind::Info,
        None => EventKind::Ok,
    };
    let may_be_answer = values.as_text(call.error).is_some_and(|error| doubts::may_be_answer(error, true));
    if call.outcome == EventKind::Ok || is_unknown && may_be_answer {
        // The output itself says what this error means.
        call.error = Datum::NULL;
    } else if has_result && is_refused && !is_unknown && call.error.is_null() && is_empty(values, value) {
        // Lookups in Go say so that a key is missing.
        call.error = values.text("ok: false");
    }
    // Porcupine's model of etcd and the model of the labs allow these refusals only if another value or version is stored.
    if call.outcome == EventKind::Fail && (is_cas && error.is_none() || call.version.is_some()) {
        call.error = values.text(MISMATCH);
    }
    let version = fields.take(&["version"]);
    call.result = Datum::NULL;
    if call.outcome != EventKind::Ok {
        return Ok(());
    }
    if has_result {
        call.result = if is_missing && values.as_text(value) != Some("") { Datum::NULL } else { value };
        call.version = version.map(|version| integer(values, version)).transpose()?;
    } else if !is_empty(values, value) && value != call.argument && !names::is_success(values, value) {
        let (f, value) = (values.shown_name(call.f), values.shown(value));
        return Err(format!(
            "`{f}` returns `{value}`, which no built-in model checks (hint: a model of your own with `--model PROGRAM`)"
        ));
    }
    refuse_rest(values, &fields, "output")
}

fn integer(values: &Values, version: Datum) -> Result<i64, String> {
    version.as_integer().ok_or_else(|| format!("the version `{}` is not an integer", values.shown(version)))
}

/// Whether this is what Go writes for a field that was not set.
fn is_empty(values: &Values, value: Datum) -> bool {
    [Datum::NULL, Datum::boolean(false)].contains(&value)
        || value.as_integer() == Some(0)
        || values.as_text(value) == Some("")
}

fn refuse_rest(values: &Values, fields: &Record, part: &str) -> Result<(), String> {
    let Some((_, [name, _])) = fields.0.iter().find(|(_, [_, value])| !is_empty(values, *value)) else {
        return Ok(());
    };
    let name = values.shown_name(*name);
    Err(format!(
        "the field `{name}` of the {part} is not understood (hint: `--map value={name}`, `--map ignore={name}`, or `--model PROGRAM`)"
    ))
}
