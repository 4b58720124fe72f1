//! `plan.json` and `faults.jsonl`. The commit 4b444a4 had other names and types, and releases up to 0.5.0 wrote some keys under both names.

use std::borrow::Cow;

use rafture_types::duration;
use serde_json::{Value, json};

use super::{Object, at, objects, rename, text};

/// These flags stood among the options of the system, as in `observer=off`.
const FLAGS_AMONG_OPTIONS: [&str; 4] = ["model", "observer", "self-checks", "keep-going"];

pub(super) fn convert(plan: &mut Object) {
    rename(plan, "quiet", "recovery_time");
    rename(plan, "patience", "operation_timeout");
    plan.entry("store").or_insert(json!("runs"));
    plan.entry("keep").or_insert(json!("all"));
    if let Some(clients) = plan.get_mut("concurrency").filter(|clients| clients.is_number()) {
        *clients = clients.to_string().into();
    }
    if at(plan, "faults") == "" {
        plan.remove("faults");
    }
    let mut options = match at(plan, "options") {
        Value::Object(map) => map.iter().map(|(name, value)| format!("{name}={}", text(value))).collect(),
        list => Vec::from_iter(super::items(list).iter().map(|option| text(option).to_owned())),
    };
    options.retain(|option| match option.split_once('=') {
        Some((flag, value)) if FLAGS_AMONG_OPTIONS.contains(&flag) => {
            plan.insert(flag.replace('-', "_"), value.into());
            false
        }
        _ => true,
    });
    plan.insert("options".into(), options.into());
    let limit = duration::parse(text(at(plan, "time_limit")));
    for schedule in objects(plan, "schedule") {
        rename(schedule, "episodes", "faults");
        // A random schedule had no end.
        if let Some(limit) = limit.filter(|_| at(schedule, "end").is_null()) {
            schedule.insert("end".into(), json!({ "at_ms": limit.as_millis() as u64 }));
        }
    }
}

/// A line of `faults.jsonl` with today's keys. That file has no format.
pub(crate) fn ledger_line(line: &str) -> Cow<'_, str> {
    /// Up to 0.5.0, only these words at the start of an error marked a refusal.
    const DECLINED: &str = "the cluster did not do it: ";
    let old = (line.contains(r#""harmed":"#) || line.contains(DECLINED)).then(|| serde_json::from_str(line));
    let Some(Ok(Value::Object(mut fault))) = old else { return line.into() };
    rename(&mut fault, "harmed", "affected");
    if let Some(refusal) =
        fault.get("error").and_then(|error| error.as_str()?.strip_prefix(DECLINED)).map(Value::from)
    {
        fault.entry("refusal").or_insert(refusal);
    }
    Value::Object(fault).to_string().into()
}

#[cfg(test)]
mod tests {
    use super::super::File;
    use super::super::tests::converted;
    use super::*;

    #[test]
    fn the_error_of_a_declined_fault_is_its_refusal() {
        for (error, refusal) in
            [("the cluster did not do it: no leader", Some("no leader")), ("no process", None)]
        {
            let line = json!({"time": 1, "id": 0, "state": "failed", "kind": "wipe", "error": error});
            let faults = crate::fault::parse_ledger(&format!("{line}\n")).expect("a ledger");
            assert_eq!(faults[0].refusal.as_deref(), refusal);
        }
    }

    #[test]
    fn the_first_form_gets_todays_names_and_types() {
        let first = json!({
            "options": {"fsync": "off"}, "faults": "", "quiet": "2s", "patience": "200ms", "concurrency": 10, "time_limit": "6s",
            "schedule": {"episodes": [{"seed": u64::MAX}]},
        });
        let today = json!({
            "format": 1, "options": ["fsync=off"], "recovery_time": "2s", "operation_timeout": "200ms", "concurrency": "10",
            "time_limit": "6s", "store": "runs", "keep": "all", "schedule": {"faults": [{"seed": u64::MAX}], "end": {"at_ms": 6000}},
        });
        assert_eq!(converted(File::Plan, &first), today);
    }

    #[test]
    fn flags_leave_the_options() {
        let plan = converted(File::Plan, &json!({"options": ["a=1", "model=./m --x=1", "self-checks=off"]}));
        assert_eq!(
            json!([plan["options"], plan["model"], plan["self_checks"]]),
            json!([["a=1"], "./m --x=1", "off"])
        );
    }

    #[test]
    fn a_line_of_the_ledger_has_its_nodes_once() {
        for old in [r#"{"harmed":["n1"]}"#, r#"{"affected":["n1"],"harmed":["n1"]}"#] {
            assert_eq!(ledger_line(old), r#"{"affected":["n1"]}"#);
        }
    }
}
