//! `kubernetes`: the requests of Kubernetes' API server to etcd. Each write is a transaction that depends on the revision of its object.
//! An informer lists objects page by page, and then watches them from the revision of that list.
//!
//! What a bug looks like in a history: an update of an object that has changed meanwhile, or an informer that misses an event.

use rafture_checker::models::ModelKind;
use serde_json::{Value, json};

use super::definition::Definition;
use super::etcd_load::knowledge::MOD_REVISION;
use super::etcd_load::watcher::Turn;
use super::etcd_load::{
    Draw, Share, compact, compare_members, defragment, ending, generators, operation, prefix,
};
use crate::etcd_method::Method;
use crate::operation::Operation;

const PODS: &str = "/registry/pods/";

const MIX: &[Share] = &[
    Share { weights: &[900, 900, 200], writes: true, draw: update },
    Share { weights: &[50, 50, 400], writes: true, draw: delete },
    Share { weights: &[100], writes: false, draw: get },
    Share { weights: &[300], writes: false, draw: inform },
    Share { weights: &[2, 10, 100], writes: true, draw: compact },
    Share { weights: &[0, 0, 3], writes: false, draw: defragment },
    Share { weights: &[2], writes: false, draw: compare_members },
];

pub(super) fn new() -> Definition {
    Definition {
        name: "kubernetes",
        summary: "etcd as Kubernetes uses it: conditional writes, list then watch, compactions",
        model: ModelKind::Etcd,
        operations: &["kv-range", "kv-txn", "watch-stream"],
        generator: generators(MIX, sequel),
        ending: ending(PODS),
    }
}

fn pod(draw: &mut Draw<'_>) -> String {
    format!("{PODS}{}/{}", draw.one_of(&["a", "b"]), draw.one_of(&[1, 2, 3, 4, 5, 6]))
}

fn get(draw: &mut Draw<'_>) -> Operation {
    operation(Method::Range, json!({ "key": pod(draw) }))
}

/// It creates an object that does not exist.
fn update(draw: &mut Draw<'_>) -> Operation {
    let (key, value) = (pod(draw), draw.value());
    if_unchanged(draw, &key, &json!({ "request_put": { "key": key, "value": value } }))
}

fn delete(draw: &mut Draw<'_>) -> Operation {
    let key = pod(draw);
    if_unchanged(draw, &key, &json!({ "request_delete_range": { "key": key } }))
}

/// After a conflict, the transaction reads the object for the next attempt.
fn if_unchanged(draw: &Draw<'_>, key: &str, write: &Value) -> Operation {
    const MOD: i32 = 2;
    let revision = draw.known.field(key, MOD_REVISION).unwrap_or(0.into());
    let compare = json!({ "key": key, "target": MOD, "mod_revision": revision });
    operation(
        Method::Txn,
        json!({ "compare": [compare], "success": [write], "failure": [{ "request_range": { "key": key } }] }),
    )
}

fn inform(draw: &mut Draw<'_>) -> Operation {
    match draw.watch_turn(None) {
        Turn::Send(operation) => operation,
        Turn::Skip => get(draw),
        Turn::Begin => {
            let mut list = prefix(&format!("{PODS}{}", draw.one_of(&["", "", "a/", "b/"])));
            list["limit"] = draw.one_of(&[4, 500]).into();
            // A client of the API server may ask for an exact `resourceVersion`.
            if draw.chance(0.3) {
                list["revision"] = draw.revision().into();
            }
            draw.maybe_set(&mut list, "streamed", 0.3);
            operation(Method::Range, list)
        }
    }
}

/// A page of a list is followed by the next page, or by the watch.
fn sequel(draw: &mut Draw<'_>, done: &Operation, result: &Value) -> Option<Operation> {
    let conflict = &result["responses"][0]["response_range"];
    if conflict.is_object() && conflict["kvs"].is_null() {
        draw.known.forget(done.value["compare"][0]["key"].as_str()?);
    }
    let listed = done.value["range_end"].as_str()?.strip_suffix('0')?;
    let current = result["header"]["revision"].as_i64()?;
    let revision = done.value["revision"].as_i64().unwrap_or(current);
    if result["more"] == true {
        let mut page = done.value.clone();
        page["key"] = format!("{}\0", result["kvs"].as_array()?.last()?[0].as_str()?).into();
        page["revision"] = revision.into();
        return Some(operation(Method::Range, page));
    }
    let mut watch = prefix(&format!("{listed}/"));
    (watch["start_revision"], watch["prev_kv"], watch["progress_notify"]) =
        ((revision + 1).into(), true.into(), true.into());
    Some(draw.open_stream(vec![watch]))
}
