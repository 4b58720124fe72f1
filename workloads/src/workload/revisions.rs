//! `revisions`: requests from all of etcd's API on a few keys, with arguments at their edges.
//!
//! What a bug looks like in a history: a response that does not fit the revision that it names, a watch that misses an event, or members
//! with different hashes.

use rafture_checker::models::ModelKind;
use rand::seq::SliceRandom;
use serde_json::{Value, json};

use super::definition::Definition;
use super::etcd_load::knowledge::{CREATE_REVISION, LEASE, MOD_REVISION, VALUE, VERSION};
use super::etcd_load::watcher::Turn;
use super::etcd_load::{
    Draw, Share, compact, compare_members, defragment, ending, generators, operation, prefix,
};
use crate::etcd_method::{Method, USERS};
use crate::operation::Operation;

const ROOT: &str = "r/";
const GROUPS: [&str; 3] = ["r/a/", "r/b/", "r/c/"];
/// A key is a group and one of these names. So a key can be the prefix of others.
const NAMES: [&str; 4] = ["", "1", "11", "2"];
/// Only keys with this name get a value twice. The values of the others name their writers, which settles unknown outcomes.
const REPEATING: &str = "2";
/// No lease expires in a run. The workload `lease` tests that.
const TTL_SECONDS: u64 = 10_000_000;
/// There are about so many leases, and so many roles.
const GRANTS: usize = 3;

const MIX: &[Share] = &[
    Share { weights: &[50, 300, 900], writes: true, draw: single_put },
    Share { weights: &[30, 100, 300, 900], writes: true, draw: single_delete },
    Share { weights: &[50, 300], writes: true, draw: transaction },
    Share { weights: &[100, 200], writes: false, draw: read },
    Share { weights: &[20], writes: false, draw: read_transaction },
    Share { weights: &[200], writes: false, draw: watch },
    Share { weights: &[0, 10, 30, 200, 200], writes: true, draw: compact },
    Share { weights: &[0, 0, 0, 2, 10, 40], writes: false, draw: defragment },
    Share { weights: &[2], writes: false, draw: compare_members },
    Share { weights: &[5, 30], writes: true, draw: change_leases },
    Share { weights: &[5, 60], writes: true, draw: change_roles },
];

pub(super) fn new() -> Definition {
    Definition {
        name: "revisions",
        summary: "all of etcd's API: ranges, transactions, watches, leases, roles, compactions",
        model: ModelKind::Etcd,
        operations: &["kv-range", "kv-put", "kv-txn", "watch-stream"],
        generator: generators(MIX, |draw, _, _| due_role_change(draw)),
        ending: ending(ROOT),
    }
}

fn key_in(draw: &mut Draw<'_>, group: &str) -> String {
    format!("{group}{}", draw.one_of(&NAMES))
}

fn key(draw: &mut Draw<'_>) -> String {
    let group = draw.one_of(&GROUPS);
    key_in(draw, group)
}

/// One key, a prefix, or an interval, which may be empty or have no end. Probe writes have keys before all of these.
fn keys(draw: &mut Draw<'_>) -> Value {
    let (first, second, group) = (key(draw), key(draw), draw.one_of(&GROUPS));
    match draw.one_of(&["key", "key", "all", "all", "all", "group", "interval", "from"]) {
        "key" => json!({ "key": first }),
        "all" => prefix(ROOT),
        "group" => prefix(group),
        "interval" => json!({ "key": first, "range_end": second }),
        _ => json!({ "key": first, "range_end": "\0" }),
    }
}

/// Some requests for one key come from an ordinary user.
fn by_anybody(draw: &mut Draw<'_>, method: Method, mut request: Value) -> Operation {
    // A put with a lease would also need the permission for all other keys of that lease.
    if draw.known.has_auth && request["range_end"].is_null() && request["lease"].is_null() && draw.chance(0.4)
    {
        request["user"] = draw.one_of(&USERS).into();
    }
    operation(method, request)
}

fn put(draw: &mut Draw<'_>, key: &str) -> Value {
    let mut request = json!({ "key": key });
    match key.ends_with(REPEATING) && draw.chance(0.3) {
        // Otherwise the value is empty.
        true => draw.maybe_set(&mut request, "ignore_value", 0.7),
        false => request["value"] = draw.value().into(),
    }
    match draw.known.leases.clone() {
        leases if !leases.is_empty() && draw.chance(0.2) => request["lease"] = draw.one_of(&leases).into(),
        _ => draw.maybe_set(&mut request, "ignore_lease", 0.05),
    }
    draw.maybe_set(&mut request, "prev_kv", 0.3);
    request
}

fn single_put(draw: &mut Draw<'_>) -> Operation {
    let key = key(draw);
    let request = put(draw, &key);
    by_anybody(draw, Method::Put, request)
}

fn single_delete(draw: &mut Draw<'_>) -> Operation {
    let mut request = if draw.chance(0.8) { json!({ "key": key(draw) }) } else { keys(draw) };
    draw.maybe_set(&mut request, "prev_kv", 0.3);
    by_anybody(draw, Method::Delete, request)
}

fn range(draw: &mut Draw<'_>, may_be_past: bool) -> Value {
    let mut request = keys(draw);
    if may_be_past && draw.chance(0.3) {
        request["revision"] = draw.revision().into();
    }
    if draw.chance(0.3) {
        request["limit"] = draw.one_of(&[1, 2, 5, 12]).into();
    }
    if draw.chance(0.1) {
        (request["sort_order"], request["sort_target"]) =
            (draw.one_of(&[1, 2]).into(), draw.one_of(&[0, 1, 2, 3, 4]).into());
    }
    if draw.chance(0.1) {
        let filter = draw.one_of(&[
            "min_mod_revision",
            "max_mod_revision",
            "min_create_revision",
            "max_create_revision",
        ]);
        request[filter] = draw.revision().into();
    }
    draw.maybe_set(&mut request, "keys_only", 0.1);
    draw.maybe_set(&mut request, "count_only", 0.05);
    request
}

fn read(draw: &mut Draw<'_>) -> Operation {
    let mut request = range(draw, true);
    if draw.chance(0.15) {
        request["serializable"] = true.into();
        return operation(Method::SerializableRange, request);
    }
    draw.maybe_set(&mut request, "streamed", 0.15);
    by_anybody(draw, Method::Range, request)
}

/// Up to two comparisons with what the keys probably have, so that both branches are taken.
fn comparisons(draw: &mut Draw<'_>) -> Vec<Value> {
    /// In the order of `Compare.CompareTarget`.
    const TARGETS: [(&str, usize); 5] = [
        ("version", VERSION),
        ("create_revision", CREATE_REVISION),
        ("mod_revision", MOD_REVISION),
        ("value", VALUE),
        ("lease", LEASE),
    ];
    let count = draw.one_of(&[0, 1, 1, 2]);
    let comparison = |_| {
        let (key, target) = (key(draw), draw.one_of(&[0, 1, 2, 3, 4]));
        let mut compare = if draw.chance(0.85) { json!({ "key": key }) } else { keys(draw) };
        (compare["target"], compare["result"]) = (target.into(), draw.one_of(&[0, 0, 0, 1, 2, 3]).into());
        let (field, place) = TARGETS[target];
        if let Some(known) = draw.known.field(&key, place) {
            compare[field] = known;
        }
        compare
    };
    (0..count).map(comparison).collect()
}

fn range_step(draw: &mut Draw<'_>) -> Value {
    json!({ "request_range": range(draw, draw.known.features.past_in_transactions) })
}

fn write_step(draw: &mut Draw<'_>, group: &str) -> Value {
    let key = key_in(draw, group);
    if draw.known.features.nested_transactions && draw.chance(0.15) {
        let mut branches = [write_step(draw, group), range_step(draw)];
        branches.shuffle(&mut draw.choose.random);
        return json!({ "request_txn": { "compare": comparisons(draw), "success": [branches[0]], "failure": [branches[1]] } });
    }
    if draw.chance(0.65) {
        return json!({ "request_put": put(draw, &key) });
    }
    let mut delete = if draw.chance(0.8) { json!({ "key": key }) } else { prefix(group) };
    draw.maybe_set(&mut delete, "prev_kv", 0.3);
    json!({ "request_delete_range": delete })
}

/// etcd refuses a branch that writes a key twice, so each write has a group of its own.
fn branch(draw: &mut Draw<'_>, writes: &[usize]) -> Vec<Value> {
    let mut groups = GROUPS;
    groups.shuffle(&mut draw.choose.random);
    let mut steps: Vec<Value> =
        groups[..draw.one_of(writes)].iter().map(|group| write_step(draw, group)).collect();
    steps.extend((0..draw.one_of(&[0, 1, 2])).map(|_| range_step(draw)));
    steps.shuffle(&mut draw.choose.random);
    steps
}

fn transaction(draw: &mut Draw<'_>) -> Operation {
    let request = json!({ "compare": comparisons(draw), "success": branch(draw, &[1, 2, 3]), "failure": branch(draw, &[0, 0, 1, 2]) });
    operation(Method::Txn, request)
}

fn read_transaction(draw: &mut Draw<'_>) -> Operation {
    let request = json!({ "compare": comparisons(draw), "success": [range_step(draw), range_step(draw)], "failure": branch(draw, &[0]) });
    operation(Method::ReadTxn, request)
}

fn watch(draw: &mut Draw<'_>) -> Operation {
    let extra = draw.chance(0.1).then(|| new_watch(draw));
    match draw.watch_turn(extra) {
        Turn::Send(operation) => operation,
        Turn::Skip => read(draw),
        Turn::Begin => {
            let watches = (0..draw.one_of(&[1, 2, 3, 6])).map(|_| new_watch(draw)).collect();
            draw.open_stream(watches)
        }
    }
}

fn new_watch(draw: &mut Draw<'_>) -> Value {
    let mut request = keys(draw);
    let (stored, future) = (draw.revision(), draw.known.revision + draw.one_of(&[2, 100, 1000, 1 << 40]));
    request["start_revision"] = draw.one_of(&[0, stored, stored, stored, future]).into();
    if draw.chance(0.15) {
        request["filters"] = draw.one_of::<&[i32]>(&[&[0], &[1], &[0, 1]]).into();
    }
    draw.maybe_set(&mut request, "prev_kv", 0.4);
    draw.maybe_set(&mut request, "progress_notify", 0.5);
    request
}

fn change_leases(draw: &mut Draw<'_>) -> Operation {
    if !draw.known.features.leases {
        return single_put(draw);
    }
    if draw.known.leases.len() < GRANTS {
        return operation(
            Method::LeaseGrant,
            json!({ "id": draw.choose.unique_value(), "ttl": TTL_SECONDS }),
        );
    }
    // Some leases stay in use after their end.
    let id = if draw.chance(0.7) { draw.known.leases.remove(0) } else { draw.known.leases[0] };
    operation(Method::LeaseRevoke, json!({ "id": id }))
}

/// Any client makes a change due. Otherwise changes would be rare in a run with many clients.
fn change_roles(draw: &mut Draw<'_>) -> Operation {
    draw.known.is_role_change_due = draw.known.features.users;
    due_role_change(draw).unwrap_or_else(|| single_put(draw))
}

/// Only one client changes roles, so a role is never deleted between the requests that grant it.
fn due_role_change(draw: &mut Draw<'_>) -> Option<Operation> {
    (draw.choose.client() == 0 && std::mem::take(&mut draw.known.is_role_change_due))
        .then(|| role_change(draw))
}

fn role_change(draw: &mut Draw<'_>) -> Operation {
    if !draw.known.has_auth {
        return operation(Method::AuthEnable, json!({}));
    }
    if draw.known.roles.len() >= GRANTS {
        return operation(Method::RoleDelete, json!({ "role": draw.known.roles[0] }));
    }
    let (mut request, role) = (prefix(draw.one_of(&GROUPS)), format!("role-{}", draw.choose.unique_value()));
    (request["user"], request["role"]) = (draw.one_of(&USERS).into(), role.as_str().into());
    draw.known.roles.push(role);
    operation(Method::RoleGrant, request)
}
