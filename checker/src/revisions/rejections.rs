//! Whether etcd rejects the right requests: those for compacted or future revisions, for missing leases or keys, and without permission.
//!
//! An error has no revision, and compactions, leases and roles make none. So these rules use only real time.

use std::collections::BTreeMap;

use super::call::{Call, Method};
use super::findings::Findings;
use super::real_time::RealTime;
use super::store::{State, Store};
use crate::anomaly::Anomaly;
use crate::history::{Datum, Outcome};
use crate::question::ShapeError;
use crate::sorting::inserted;

/// A lease or a role. It is granted once, and does not expire.
struct Lifetime<'h> {
    grant: &'h Call<'h>,
    /// The start of the first call that may have ended it.
    doubtful_from: u32,
    /// The call that has ended it.
    end: Option<&'h Call<'h>>,
}

impl Lifetime<'_> {
    fn is_certain(&self, during: &Call<'_>) -> bool {
        self.grant.end() < during.start() && during.end() < self.doubtful_from
    }

    fn is_over(&self, before: &Call<'_>) -> bool {
        self.end.is_some_and(|end| end.end() < before.start())
    }
}

/// The lifetimes by the value of the field that names them.
fn lifetimes<'h>(
    calls: &'h [Call<'h>],
    [grant, end]: [Method; 2],
    field: &str,
) -> Result<BTreeMap<Datum, Lifetime<'h>>, ShapeError> {
    let of = |method| calls.iter().filter(move |call| call.step.method == method && call.may_have_effect());
    let mut all = BTreeMap::new();
    for grant in of(grant) {
        if all
            .insert(
                grant.step.request.at(field).datum,
                Lifetime { grant, doubtful_from: u32::MAX, end: None },
            )
            .is_some()
        {
            let message = format!("a second grant has the same `{field}` (hint: use each only once)");
            return Err(ShapeError { line: grant.operation.line(), message });
        }
    }
    for call in of(end) {
        if let Some(lifetime) = all.get_mut(&call.step.request.at(field).datum) {
            lifetime.doubtful_from = lifetime.doubtful_from.min(call.start());
            lifetime.end = lifetime.end.or(call.has_succeeded().then_some(call));
        }
    }
    Ok(all)
}

pub(super) fn check<'h>(
    calls: &'h [Call<'h>],
    store: &Store<'h>,
    real_time: &RealTime<'h>,
    findings: &mut Findings<'h>,
) -> Result<(), ShapeError> {
    let leases = lifetimes(calls, [Method::LeaseGrant, Method::LeaseRevoke], "id")?;
    for (place, call) in calls.iter().enumerate() {
        if call.has_succeeded() {
            check_success(call, &leases, real_time, findings);
        }
        if call.error().is_empty() {
            continue;
        }
        // The error does not say which step of a transaction has caused it.
        let leaves = call.step.all_leaves();
        let mut revisions =
            leaves.iter().map(|leaf| leaf.request.number("revision")).filter(|&revision| revision > 0);
        let seen = real_time.seen.before(call.start()).filter(|_| !call.is_serializable());
        let least = seen.map_or(1, |mark| mark.revision);
        let (is_right, why, witness) = match call.error() {
            "compacted" => {
                // The compacted revision itself can be read, but not compacted again.
                let margin = i64::from(call.step.method != Method::Compact);
                let is_right = revisions.any(|revision| {
                    real_time.maybe_compacted.reached(revision + margin, call.end()).is_some()
                });
                (is_right, "nobody had requested such a compaction", None)
            }
            "future revision" => (
                revisions.any(|revision| revision > least),
                "the revision existed before",
                seen.map(|mark| mark.call),
            ),
            "lease not found" => {
                let named =
                    leaves.iter().flat_map(|leaf| ["lease", "id"].map(|field| leaf.request.at(field)));
                let named: Vec<_> = named.filter(|id| id.exists()).map(|id| leases.get(&id.datum)).collect();
                let is_right = named.iter().any(|lease| lease.is_none_or(|lease| !lease.is_certain(call)));
                (
                    is_right,
                    "the lease was granted and not revoked",
                    named.iter().flatten().next().map(|lease| lease.grant),
                )
            }
            "key not found" => {
                let next_write =
                    calls[place..].iter().find(|later| later.start() > call.end() && later.has_written);
                let most = next_write.map_or(i64::MAX, |later| later.revision - 1);
                let may_be_absent = |key: &str| {
                    let mut versions =
                        store.between(key, least, most).iter().copied().chain([store.at(key, least)]);
                    versions.any(|version| !matches!(version.state, State::Present(_)))
                };
                let mut keeping = leaves
                    .iter()
                    .filter(|leaf| leaf.request.flag("ignore_value") || leaf.request.flag("ignore_lease"));
                (keeping.any(|leaf| may_be_absent(leaf.request.text("key"))), "the key existed", None)
            }
            PERMISSION_DENIED => continue,
            other => {
                let message =
                    format!("unknown error `{}` of etcd (hint: record it as `info`)", other.escape_debug());
                return Err(ShapeError { line: call.operation.line(), message });
            }
        };
        if !is_right {
            findings.add(
                Anomaly::WrongError,
                call,
                format!("got the error `{}`, but {why}", call.error()),
                &[witness],
            );
        }
    }
    check_permissions(calls, findings)
}

fn check_success<'h>(
    call: &'h Call<'h>,
    leases: &BTreeMap<Datum, Lifetime<'h>>,
    real_time: &RealTime<'h>,
    findings: &mut Findings<'h>,
) {
    for leaf in call.step.taken_leaves() {
        let (revision, id) = (leaf.request.number("revision"), leaf.request.number("lease"));
        if revision > 0
            && !call.is_serializable()
            && let Some(compacted) = real_time.compacted.reached(revision + 1, call.start())
        {
            let text = format!("succeeded, but revision {revision} was compacted before");
            findings.add(Anomaly::WrongResponse, call, text, &[Some(compacted.call)]);
        }
        let lease = leases.get(&leaf.request.at("lease").datum);
        let end = lease.and_then(|lease| lease.end).filter(|end| end.revision < call.revision);
        if id != 0 && (end.is_some() || lease.is_none_or(|lease| lease.grant.start() > call.end())) {
            findings.add(
                Anomaly::WrongResponse,
                call,
                format!("succeeded, but lease {id} did not exist"),
                &[end],
            );
        }
    }
}

const PERMISSION_DENIED: &str = "permission denied";

/// A request with a `user` is about one key. All others come from `root`.
fn check_permissions<'h>(calls: &'h [Call<'h>], findings: &mut Findings<'h>) -> Result<(), ShapeError> {
    let roles = lifetimes(calls, [Method::UserGrantRole, Method::RoleDelete], "role")?;
    let mut roles: BTreeMap<u32, Lifetime<'h>> =
        inserted(roles.into_values().map(|role| (role.grant.start(), role)));
    let enabled = calls.iter().find(|call| call.step.method == Method::AuthEnable && call.has_succeeded());
    let is_judged =
        |call: &&Call<'_>| call.is_kv() && call.operation.outcome == Outcome::Ok && !call.is_serializable();
    for call in calls.iter().filter(is_judged) {
        let (user, key) = (call.step.request.text("user"), call.step.request.text("key"));
        // Later calls start later, so they need no role that is over.
        roles.extract_if(..call.start(), |_, role| role.is_over(call)).for_each(drop);
        let allows = |role: &&Lifetime<'_>| {
            role.grant.step.request.text("user") == user && role.grant.step.request.keys().has(key)
        };
        let mut possible = roles.range(..call.end()).map(|(_, role)| role).filter(allows);
        if call.error() == PERMISSION_DENIED {
            let certain = possible.find(|role| role.is_certain(call));
            if certain.is_some() || user.is_empty() {
                let text = "was denied, but its user had the permission".into();
                findings.add(Anomaly::WrongPermission, call, text, &[certain.map(|role| role.grant)]);
            }
        } else if !user.is_empty()
            && call.has_succeeded()
            && enabled.is_some_and(|enabled| enabled.end() < call.start())
            && possible.next().is_none()
        {
            findings.add(
                Anomaly::WrongPermission,
                call,
                format!("succeeded, but {user} had no role for the key"),
                &[enabled],
            );
        }
    }
    Ok(())
}
