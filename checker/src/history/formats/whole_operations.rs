//! Records that have a whole operation, with its start and its end. Each becomes an invocation and a completion.

use super::super::values::{Datum, Values};
use super::field_names::{FieldMap, Meaning, Role, plain};
use super::fields::Raw;

/// The fields of one event.
pub(super) type Fields<'a> = Vec<(Datum, Raw<'a>)>;

#[derive(Clone, Copy, PartialEq)]
enum Part {
    Start,
    End,
    Outcome,
}

fn part(name: &str) -> Option<Part> {
    let name = plain(name);
    let suffixes = ["time", "at", "ts", "ns", "us", "ms"];
    match suffixes
        .iter()
        .find_map(|suffix| name.strip_suffix(suffix))
        .filter(|_| name != "status")
        .unwrap_or(&name)
    {
        "start" | "started" | "begin" | "call" | "invoke" | "invoked" => Some(Part::Start),
        "end" | "ended" | "finish" | "finished" | "return" | "complete" | "completed" => Some(Part::End),
        "ok" | "success" | "status" | "outcome" => Some(Part::Outcome),
        _ => None,
    }
}

/// Whether the fields or columns with these names are those of such a record.
pub(super) fn has_both_times<'n>(names: impl Iterator<Item = &'n str>) -> bool {
    let parts = Vec::from_iter(names.filter_map(part));
    parts.contains(&Part::Start) && parts.contains(&Part::End)
}

/// The fields of the invocation and of the completion. `None` if this is a single event, which has a `type`.
///
/// Only `fail` says that an operation had no effect. Programs write `"ok": false` for a timeout too, so its outcome is unknown.
pub(super) fn split<'a>(
    values: &mut Values,
    map: &FieldMap,
    fields: &[(Datum, Raw<'a>)],
) -> Option<[Fields<'a>; 2]> {
    let (mut invocation, mut completion, mut parts, mut has_error) =
        (Vec::new(), Vec::new(), [None; 3], false);
    for &(name, value) in fields {
        let text = values.key_name(name);
        match (map.meaning(&text), part(&text)) {
            (Meaning::Part(Role::Type, _), _) => return None,
            (Meaning::Unknown, Some(part)) => parts[part as usize] = Some(value),
            (Meaning::Part(Role::Time | Role::Index, _), _) => {}
            (Meaning::Part(role @ (Role::Result | Role::Error), _), _) => {
                let value_text = value.json(values);
                has_error |= role == Role::Error && !value_text.is_null() && value_text != "";
                completion.push((name, value));
            }
            _ => [&mut invocation, &mut completion].into_iter().for_each(|event| event.push((name, value))),
        }
    }
    let [start, end, outcome] = parts;
    let start = start.filter(|_| end.is_some() || outcome.is_some() || has_error)?;
    let end = end.filter(|end| !end.is_null());
    let word = outcome.map(|outcome| outcome.json(values).to_string().trim_matches('"').to_lowercase());
    let kind = match word.as_deref() {
        Some("fail") => "fail",
        None | Some("true" | "ok" | "success") if end.is_some() && !has_error => "ok",
        _ => "info",
    };
    for (event, kind, time) in
        [(&mut invocation, "invoke", start), (&mut completion, kind, end.unwrap_or(start))]
    {
        event.extend([(values.text("type"), Raw::Datum(values.text(kind))), (values.text("time"), time)]);
    }
    Some([invocation, completion])
}

#[cfg(test)]
mod tests {
    use super::super::Reader;
    use crate::history::Outcome::{self, Fail, Info, Ok};

    fn read(text: &str) -> Result<Vec<(u64, Outcome)>, String> {
        let mut reader = Reader::new(None);
        let parsed =
            reader.feed(text.as_bytes()).and_then(|()| reader.finish()).map_err(|error| error.to_string())?;
        Result::Ok(parsed.history.operations.iter().map(|one| (one.invoked_ns, one.outcome)).collect())
    }

    #[test]
    fn a_record_gives_one_operation_and_only_a_definite_failure_fails() {
        let table =
            "op,value,start_time,end_time,ok\nput,1,7,8,ok\nput,2,0,,timeout\nput,3,2,3,fail\nget,1,4,9,";
        assert_eq!(read(table), Result::Ok(vec![(0, Info), (2, Fail), (4, Info), (7, Ok)]));
        let list = r#"[{"client":1,"f":"write","value":1,"call":0,"return":2,"error":"timeout"}, {"client":1,"f":"read","call":3,"return":4}]"#;
        assert_eq!(read(list), Result::Ok(vec![(0, Info), (3, Ok)]));
        assert!(
            read(r#"{"op":"put","start":2,"end":1}"#)
                .is_err_and(|error| error.contains("ends before its start"))
        );
    }
}
