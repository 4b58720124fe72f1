//! The simplest model of etcd: a list of all changes, which is scanned for every request.

use crate::sorting::SharedSort;
use serde_json::{Map, Value, json};

/// The initial state: a list of changes `[revision, "put" or "delete", key, value, lease]`, a list of leases, and the revision
/// of the latest compaction.
pub(super) fn initial_state() -> Value {
    json!({"revision": 1, "changes": [], "leases": [], "compacted": 0})
}

/// Applies one operation to `state`. `None` if the operation cannot have its result there; an unknown result is always
/// possible.
pub(super) fn step(state: &mut Value, (f, argument, result): (&str, &Value, Option<&Value>)) -> Option<()> {
    let mut expected = Map::new();
    let compacted = state["compacted"].as_u64()?;
    let is_refused = result.is_some_and(|result| result["error"] == "compacted");
    match f {
        "range" if is_refused => return (compacted > argument["revision"].as_u64()?).then_some(()),
        "compact" if is_refused => return (compacted >= argument.as_u64()?).then_some(()),
        "compact" => {
            state["compacted"] = json!(compacted.max(argument.as_u64().unwrap_or(0)));
            return Some(());
        }
        "range" => drop(expected.insert("found".to_owned(), found(state, argument, u64::MAX)?)),
        "transaction" => {
            let revision = state["revision"].as_u64()?;
            let holds = argument["if"].as_array()?.iter().all(|condition| holds(state, condition));
            let steps = if holds { &argument["then"] } else { &argument["else"] };
            let changes = state["changes"].as_array()?.len();
            let mut results = Vec::new();
            for step in steps.as_array()? {
                results.push(apply_step(state, step, revision + 1)?);
            }
            if state["changes"].as_array()?.len() > changes {
                state["revision"] = json!(revision + 1);
            }
            expected.insert("then".to_owned(), json!(holds));
            expected.insert("results".to_owned(), json!(results));
        }
        "grant-lease" => state["leases"].as_array_mut()?.push(argument.clone()),
        "revoke-lease" => {
            let revision = state["revision"].as_u64()? + 1;
            let keys = keys_at(state, u64::MAX)?;
            for (key, _) in keys.iter().filter(|(_, held)| held[4] == *argument) {
                state["changes"].as_array_mut()?.push(json!([revision, "delete", key, null, 0]));
                state["revision"] = json!(revision);
            }
            state["leases"].as_array_mut()?.retain(|lease| lease != argument);
        }
        "watch" => {
            return result.map_or(Some(()), |result| matches_watch(state, argument, result)?.then_some(()));
        }
        _ => return Some(()),
    }
    expected.insert("revision".to_owned(), state["revision"].clone());
    let nothing = Map::new();
    let result = result.map_or(Some(&nothing), Value::as_object)?;
    result.iter().all(|(name, value)| expected.get(name) == Some(value)).then_some(())
}

/// The latest change of each existing key, up to this revision.
fn keys_at(state: &Value, revision: u64) -> Option<Map<String, Value>> {
    let mut keys = Map::new();
    for change in state["changes"].as_array()? {
        if change[0].as_u64()? <= revision {
            keys.insert(change[2].as_str()?.to_owned(), change.clone());
        }
    }
    keys.retain(|_, change| change[1] == "put");
    Some(keys)
}

fn holds(state: &Value, condition: &Value) -> bool {
    let keys = keys_at(state, u64::MAX).unwrap_or_default();
    let held = condition[0].as_str().and_then(|key| keys.get(key));
    if condition[2] == 0 {
        return held.map_or(&json!(0), |change| &change[0]) == &condition[1];
    }
    let changes = state["changes"].as_array().into_iter().flatten().rev();
    let of_key = changes.filter(|change| change[2] == condition[0]);
    let version = of_key.take_while(|change| change[1] == "put").count();
    json!(version) == condition[2]
}

fn apply_step(state: &mut Value, step: &Value, revision: u64) -> Option<Value> {
    let key = step[1].clone();
    match step[0].as_str()? {
        "put" => {
            let has_valid_lease = step[3] == 0 || state["leases"].as_array()?.contains(&step[3]);
            let put = json!([revision, "put", key, step[2], step[3]]);
            state["changes"].as_array_mut()?.push(put);
            has_valid_lease.then_some(Value::Null)
        }
        "delete" => {
            let was_there = keys_at(state, u64::MAX)?.contains_key(key.as_str()?);
            if was_there {
                state["changes"].as_array_mut()?.push(json!([revision, "delete", key, null, 0]));
            }
            Some(json!(u64::from(was_there)))
        }
        _ => found(state, &key, revision),
    }
}

/// The result of a range over all changes up to `revision`.
fn found(state: &Value, range: &Value, revision: u64) -> Option<Value> {
    let (start, end) = (range["start"].as_str()?, range["end"].as_str()?);
    let requested = range["revision"].as_u64()?;
    if requested > state["revision"].as_u64()? {
        return None;
    }
    let is_included = |key: &str| match end {
        "" => key == start,
        "\0" => key >= start,
        _ => key >= start && key < end,
    };
    let keys = keys_at(state, if requested == 0 { revision } else { requested })?;
    let mut items: Vec<(&String, &Value)> = keys.iter().filter(|(key, _)| is_included(key)).collect();
    items.order_by_key(|&(key, _)| key);
    let count = items.len();
    let limit = range["limit"].as_u64()?;
    let shown = if limit == 0 { count } else { count.min(limit as usize) };
    let items: Vec<Value> =
        items[..shown].iter().map(|(key, change)| json!([key, change[3], change[0]])).collect();
    Some(json!({"count": count, "items": items}))
}

/// Whether a watch received exactly the changes that it should have received.
fn matches_watch(state: &Value, argument: &Value, result: &Value) -> Option<bool> {
    let (after, until) = (argument["after"].as_u64()?, result["until"].as_u64()?);
    let key = argument["key"].as_str()?;
    let is_prefix = argument["prefix"] == true;
    let is_included = |name: &str| if is_prefix { name.starts_with(key) } else { name == key };
    let mut changes = Vec::new();
    for change in state["changes"].as_array()? {
        let revision = change[0].as_u64()?;
        if revision > after && revision <= until && is_included(change[2].as_str()?) {
            let length = if change[1] == "put" { 4 } else { 3 };
            changes.push(json!(change.as_array()?[..length]));
        }
    }
    // A watch may receive the changes of one revision in any order.
    let by_revision = |changes: &mut Vec<Value>| {
        changes.order_by_key(|change| (change[0].as_u64(), change[2].to_string()));
    };
    let mut result = result["changes"].as_array()?.clone();
    let is_ordered = result.is_sorted_by_key(|change| change[0].as_u64());
    by_revision(&mut result);
    by_revision(&mut changes);
    let has_happened = until <= state["revision"].as_u64()? && until >= after;
    Some(is_ordered && has_happened && result == changes)
}
