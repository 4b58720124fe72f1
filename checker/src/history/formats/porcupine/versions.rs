//! A store with versions, as in the labs of MIT's course 6.5840: a `put` takes effect only at the version that it names, and then the
//! version is one more. A `get` returns value and version.
//!
//! That is a compare-and-set of `[version, value]`. A `put` does not name the value that it replaces, but a key passes each version only
//! once. So a successful `put` or a `get` shows the value of that version. If none does, the value does not matter.

use hashbrown::HashMap;

use super::super::super::EventKind;
use super::super::super::values::{Datum, Values};
use super::Call;
use crate::lines::ParseError;

const NOTICE: &str = "a `put` with a version is read as a compare-and-set of `[version, value]`";

/// Makes reads and compare-and-sets of the operations, if they have versions. Then it returns a notice.
///
/// # Errors
/// Only some operations have a version.
pub(super) fn translate(values: &mut Values, calls: &mut [Call]) -> Result<Option<String>, ParseError> {
    if calls.iter().all(|call| call.version.is_none()) {
        return Ok(None);
    }
    let is_put = |values: &Values, call: &Call| matches!(values.as_text(call.f), Some("put" | "write"));
    let is_get = |values: &Values, call: &Call| matches!(values.as_text(call.f), Some("get" | "read"));
    let fits = |call: &&Call| {
        (is_put(values, call) || is_get(values, call)) && call.version.is_some()
            || is_get(values, call) && call.outcome != EventKind::Ok
    };
    if let Some(other) = calls.iter().find(|call| !fits(call)) {
        let message = "other operations have a `Version`, but this one is no `get` or `put` with one \
                       (hint: `--map ignore=Version`, or `--model PROGRAM`)";
        return Err(ParseError::in_line(other.line as usize, message));
    }
    let mut known: HashMap<(Datum, i64), Datum> = HashMap::new();
    for puts in [true, false] {
        for call in calls.iter().filter(|call| call.outcome == EventKind::Ok && is_put(values, call) == puts)
        {
            let version = call.version.unwrap_or(0);
            let (version, value) = if puts { (version + 1, call.argument) } else { (version, call.result) };
            known.entry((call.key, version)).or_insert(value);
        }
    }
    for call in calls {
        let Some(version) = call.version else { continue };
        let value_at = |version| known.get(&(call.key, version)).copied();
        if is_put(values, call) {
            let old = if version == 0 { Datum::NULL } else { state(values, version, value_at(version)) };
            let new = state(values, version + 1, value_at(version + 1).map(|_| call.argument));
            (call.f, call.argument) = (values.text("cas"), values.list(&[old, new]));
        } else if version == 0 && values.as_text(call.result).is_none_or(str::is_empty) {
            call.result = Datum::NULL;
        } else {
            call.result = state(values, version, Some(call.result));
        }
    }
    Ok(Some(NOTICE.to_owned()))
}

fn state(values: &mut Values, version: i64, value: Option<Datum>) -> Datum {
    let version = values.number(&version.to_string());
    values.list(&[version, value.unwrap_or(Datum::NULL)])
}
