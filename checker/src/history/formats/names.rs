//! The names of operations: other spellings, other names such as `get` for `read`, and what a name says about the values.

use super::super::operation::History;
use super::super::values::{Datum, Values};

/// The names that a history of registers, counters and numbers can have, and the name that the models know.
const NAMES: [(&str, &str); 12] = [
    ("read", "read"),
    ("get", "read"),
    ("write", "write"),
    ("set", "write"),
    ("put", "write"),
    ("cas", "cas"),
    ("delete", "delete"),
    ("del", "delete"),
    ("add", "add"),
    ("incr", "incr"),
    ("inc", "incr"),
    ("increment", "incr"),
];

/// Gives the operations the names that the models know, if all of them are operations on registers.
///
/// `get` and `put` can also belong to a map of strings, in which a missing key is `""` and not `null`.
pub(super) fn unify(history: &mut History) {
    let known = |name: &str| NAMES.iter().find(|(other, _)| *other == name).map(|&(_, known)| known);
    let names: Option<Vec<&str>> = history.names().map(|(_, name)| known(name)).collect();
    let is_unchanged = |names: &Vec<&str>| history.names().map(|(_, name)| name).eq(names.iter().copied());
    let Some(names) = names.filter(|names| !is_unchanged(names)) else {
        return;
    };
    let empty = history.values.text("");
    if history.operations.iter().any(|operation| operation.result == empty) {
        return;
    }
    history.rename(&names);
}

/// The name without a colon, and in small letters if it is `WRITE` or `Write`.
pub(super) fn usual_spelling(values: &mut Values, name: Datum) -> Datum {
    let is_other = |text: &&str| text.starts_with(|first: char| first == ':' || first.is_ascii_uppercase());
    let Some(text) = values.as_text(name).filter(is_other) else { return name };
    let mut text = text.trim_start_matches(':').to_owned();
    let rest = || text.bytes().skip(1);
    if !rest().any(|byte| byte.is_ascii_lowercase()) || !rest().any(|byte| byte.is_ascii_uppercase()) {
        text.make_ascii_lowercase();
    }
    values.text(&text)
}

/// Gives the steps of transactions their usual spelling.
pub(super) fn unify_steps(history: &mut History) {
    const STEPS: [&str; 7] = ["r", "read", "w", "write", "append", "send", "poll"];
    let is_other = |text: &str| {
        !STEPS.contains(&text)
            && STEPS.iter().any(|step| step.eq_ignore_ascii_case(text.trim_start_matches(':')))
    };
    if !history.values.texts().any(is_other) {
        return;
    }
    let has_steps: Vec<_> = history
        .names()
        .filter(|(_, name)| matches!(*name, "txn" | "send" | "poll"))
        .map(|(f, _)| f)
        .collect();
    let values = &mut history.values;
    for operation in history.operations.iter_mut().filter(|operation| has_steps.contains(&operation.f)) {
        for value in [&mut operation.argument, &mut operation.result] {
            let Some(mut steps) = values.as_list(*value).map(<[Datum]>::to_vec) else { continue };
            for step in &mut steps {
                if let Some(mut items) =
                    values.as_list(*step).filter(|items| !items.is_empty()).map(<[Datum]>::to_vec)
                {
                    items[0] = usual_spelling(values, items[0]);
                    *step = values.list(&items);
                }
            }
            *value = values.list(&steps);
        }
    }
}

/// Whether an operation of this name changes nothing.
pub(super) fn only_reads(name: &str) -> bool {
    matches!(name, "read" | "get")
}

/// Whether an operation of this name says nothing without its result.
pub(in super::super) fn has_result(name: &str) -> bool {
    only_reads(name) || matches!(name, "dequeue" | "pop" | "drain" | "generate" | "poll")
}

/// Whether an operation of this name says nothing without its argument.
pub(super) fn needs_argument(name: &str) -> bool {
    matches!(
        name,
        "write" | "put" | "set" | "cas" | "append" | "add" | "enqueue" | "push" | "broadcast" | "txn"
    )
}

/// Whether an operation of this name has the names of its objects in its value.
pub(super) fn names_its_objects(name: &str) -> bool {
    matches!(name, "txn" | "transfer" | "send" | "poll" | "generate" | "echo")
}

/// Whether a value is one of the usual ways to say that an operation has worked.
pub(super) fn is_success(values: &Values, value: Datum) -> bool {
    let words = ["", "ok", "success", "succeeded", "done", "true", "applied", "committed"];
    value == Datum::boolean(true)
        || matches!(value.as_integer(), Some(0 | 200..=299))
        || values.as_text(value).is_some_and(|text| words.iter().any(|word| word.eq_ignore_ascii_case(text)))
}
