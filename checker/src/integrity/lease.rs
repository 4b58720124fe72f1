//! Leases: a lock that expires unless its holder keeps it alive. It never has two holders, and it is not lost while it is kept alive.
//!
//! | operation | argument | result |
//! |---|---|---|
//! | `acquire` | the time to live in milliseconds, or `{"ttl": 5000, "client": "c1"}` | – |
//! | `keep-alive` | –, or `{"client": "c1"}` | `false` if the lease no longer exists |
//! | `release` | –, or `{"client": "c1"}` | – |
//!
//! Nobody sees when a lease is granted, extended or expires. So each lease is granted as early as possible: when its `acquire` was invoked
//! or when the lease of the previous client ended, whichever is later. It ends when the time to live has passed since the last
//! `keep-alive` was invoked. If a lease could then only be granted after its `acquire` had completed, there were two holders.
//!
//! This needs the order of the leases. It is clear if each `acquire` was answered before its lease could expire:
//!
//! ```text
//! client 1  acquire ├──┤       keep-alive ├──┤
//!                      ╞═══ certainly its holder ═══╡
//! client 2                                 acquire ├────┤  the lease was granted at the end of it, at the earliest
//! ```

use hashbrown::HashMap;

use super::Object;
use super::findings::{Evidence, Findings};
use crate::anomaly::Anomaly;
use crate::history::{Datum, Operation, Outcome};
use crate::models::{ModelKind, field, named_client};
use crate::question::ShapeError;
use crate::sorting::SharedSort;

/// A lease that a client acquired. Times are in nanoseconds.
struct Lease<'h> {
    client: Datum,
    acquire: &'h Operation,
    acquired_ns: u64,
    ttl_ns: u64,
    /// The last operation that extended it.
    extended: &'h Operation,
    released_ns: Option<u64>,
    /// A `keep-alive` that did not find it any more, and when it completed.
    lost: Option<(&'h Operation, u64)>,
}

impl Lease<'_> {
    /// When it ended at the earliest, if it was granted at this time.
    fn end_ns(&self, granted_ns: u64) -> u64 {
        let expired_ns = self.extended.invoked_ns.max(granted_ns).saturating_add(self.ttl_ns);
        self.released_ns.map_or(expired_ns, |released_ns| expired_ns.min(released_ns.max(granted_ns)))
    }

    /// Whether its client certainly held it at some time.
    fn is_certain(&self) -> bool {
        self.acquired_ns < self.end_ns(self.acquire.invoked_ns)
    }
}

pub(super) fn judge(object: &Object<'_>, findings: &mut Findings) -> Result<(), ShapeError> {
    if !object.history.has_times() {
        let message = "leases expire, so their history needs times".to_owned();
        return Err(ShapeError { line: None, message });
    }
    let leases = leases(object)?;
    findings.count("acquired", leases.len());
    let uncertain = leases.iter().filter(|lease| !lease.is_certain()).count();
    if uncertain > 0 {
        findings.leave_open(|| {
            format!("{uncertain} leases were over before their client knew that it had them (hint: a longer time to live)")
        });
    }
    let granted = granted(&leases);
    let is_shared = |granted: &&Granted<'_, '_>| granted.at_ns > granted.lease.acquired_ns;
    let shared: Vec<&Granted<'_, '_>> = granted.iter().filter(is_shared).collect();
    findings.add(Anomaly::TwoHolders, shared.len(), object, |describer| {
        let Granted { lease, at_ns, before } = shared[0];
        let before = before.expect("another lease delayed it");
        let kept = match std::ptr::eq(before.acquire, before.extended) {
            true => String::new(),
            false => format!(", and {}", describer.operation(before.extended)),
        };
        Evidence {
            operations: vec![before.acquire, before.extended, lease.acquire],
            culprit: lease.acquire,
            sentence: format!(
                "{}, but another client held it at least until {}: {}{kept}",
                describer.operation(lease.acquire),
                describer.time(*at_ns),
                describer.operation(before.acquire)
            ),
        }
    });
    let is_lost = |granted: &&Granted<'_, '_>| {
        granted.lease.lost.is_some_and(|(_, lost_ns)| lost_ns < granted.lease.end_ns(granted.at_ns))
    };
    let lost: Vec<&Granted<'_, '_>> = granted.iter().filter(is_lost).collect();
    findings.add(Anomaly::LostLease, lost.len(), object, |describer| {
        let Granted { lease, at_ns, .. } = lost[0];
        let (refused, _) = lease.lost.expect("it was lost");
        Evidence {
            operations: vec![lease.acquire, lease.extended, refused],
            culprit: refused,
            sentence: format!(
                "{} had lost its lease{}, but it could not expire before {}: {}",
                describer.client(refused),
                describer.when(refused),
                describer.time(lease.end_ns(*at_ns)),
                describer.operation(lease.extended)
            ),
        }
    });
    Ok(())
}

/// All leases, in the order in which their clients knew that they had them.
fn leases<'h>(object: &Object<'h>) -> Result<Vec<Lease<'h>>, ShapeError> {
    let history = object.history;
    let mut leases: Vec<Lease<'h>> = Vec::new();
    let mut current: HashMap<Datum, usize> = HashMap::new();
    for &operation in &object.operations {
        let process = Datum::integer(operation.process.cast_signed());
        let client = named_client(history, operation).or(process).unwrap_or(Datum::NULL);
        let completed_ns = operation.completed_ns().filter(|_| operation.outcome == Outcome::Ok);
        match history.f(operation) {
            "acquire" => {
                let ttl_ns = ttl_ns(object, operation)?;
                if let Some(acquired_ns) = completed_ns {
                    current.insert(client, leases.len());
                    let (acquire, extended) = (operation, operation);
                    let (released_ns, lost) = (None, None);
                    leases.push(Lease { client, acquire, acquired_ns, ttl_ns, extended, released_ns, lost });
                }
            }
            "keep-alive" => {
                let lease = current.get(&client).map(|&at| &mut leases[at]);
                if let (Some(lease), Some(completed_ns)) = (lease, completed_ns) {
                    match operation.result.as_boolean() {
                        Some(false) => {
                            lease.lost = Some((operation, completed_ns));
                            current.remove(&client);
                        }
                        _ => lease.extended = operation,
                    }
                }
            }
            "release" if operation.outcome == Outcome::Fail => {}
            "release" => {
                if let Some(at) = current.remove(&client) {
                    leases[at].released_ns = Some(operation.invoked_ns);
                }
            }
            _ => {
                let hint = "it has `acquire`, `keep-alive` and `release`";
                return Err(object.unknown_operation(operation, ModelKind::Lease, hint));
            }
        }
    }
    leases.order_by_key(|lease| lease.acquired_ns);
    Ok(leases)
}

/// The time to live of an `acquire`.
fn ttl_ns(object: &Object<'_>, operation: &Operation) -> Result<u64, ShapeError> {
    let argument = operation.argument;
    let ttl_ms = field(object.history, argument, "ttl").unwrap_or(argument).as_integer();
    let ttl_ms = ttl_ms.and_then(|ttl_ms| u64::try_from(ttl_ms).ok()).filter(|&ttl_ms| ttl_ms > 0);
    ttl_ms.map(|ttl_ms| ttl_ms.saturating_mul(1_000_000)).ok_or_else(|| {
        let argument = object.history.values.to_json(argument);
        let message = format!("`acquire` takes the time to live in milliseconds, not `{argument}`");
        object.error(operation, message)
    })
}

/// A lease, and when it was granted at the earliest.
struct Granted<'l, 'h> {
    lease: &'l Lease<'h>,
    at_ns: u64,
    /// The lease of another client that had to end before.
    before: Option<&'l Lease<'h>>,
}

/// Grants each lease as early as possible.
fn granted<'l, 'h>(leases: &'l [Lease<'h>]) -> Vec<Granted<'l, 'h>> {
    // The lease that ended last, and the one that ended last among those of other clients.
    let mut latest: [Option<(u64, &Lease<'h>)>; 2] = [None; 2];
    let mut all = Vec::with_capacity(leases.len());
    for lease in leases {
        let is_own =
            |other: Option<(u64, &Lease<'h>)>| other.is_some_and(|other| other.1.client == lease.client);
        let invoked_ns = lease.acquire.invoked_ns;
        if !lease.is_certain() {
            // It may have been granted before or after the others, so it delays none of them.
            all.push(Granted { lease, at_ns: invoked_ns, before: None });
            continue;
        }
        let before = latest.into_iter().find(|&other| !is_own(other)).flatten();
        let before = before.filter(|&(end_ns, _)| end_ns > invoked_ns);
        let at_ns = before.map_or(invoked_ns, |(end_ns, _)| end_ns);
        all.push(Granted { lease, at_ns, before: before.map(|(_, lease)| lease) });
        // After a violation, the lease was granted when its client knew about it.
        let end_ns = lease.end_ns(at_ns.min(lease.acquired_ns));
        let ends_later = |other: Option<(u64, &Lease<'h>)>| other.is_none_or(|other| end_ns > other.0);
        let [first, second] = latest;
        latest = match (ends_later(first), is_own(first)) {
            (true, true) => [Some((end_ns, lease)), second],
            (true, false) => [Some((end_ns, lease)), first],
            (false, false) if ends_later(second) => [first, Some((end_ns, lease))],
            (false, _) => latest,
        };
    }
    all
}
