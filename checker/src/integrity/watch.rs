//! Watches: a client that watches an object receives every change once, and all clients receive them in the same order.
//!
//! The operations are those of Jepsen's workload `watch` for etcd: `write v`, and `watch` or `final-watch` → `{revision, log}`. The `log`
//! has the values that the client received since its previous `watch`. The first `watch` of a client begins with the first change.
//!
//! A watch may be late, so a client may have received only the first changes. But all that it received must be the beginning of the
//! longest such list. And that list must fit the writes: if one write had succeeded before another was invoked, it comes first.

use std::collections::BTreeMap;

use hashbrown::{HashMap, HashSet};

use super::Object;
use super::findings::{Evidence, Findings};
use crate::anomaly::Anomaly;
use crate::describe::Describer;
use crate::history::{Datum, Operation, Outcome};
use crate::models::ModelKind;
use crate::question::ShapeError;

/// A value that a client received, and the `watch` that returned it.
type Received<'h> = (Datum, &'h Operation);

struct Watches<'h> {
    /// The writes that did not fail, in order of invocation, and their places by value.
    writes: Vec<&'h Operation>,
    by_value: HashMap<Datum, usize>,
    failed: HashMap<Datum, &'h Operation>,
    /// What each client received.
    clients: BTreeMap<u64, Vec<Received<'h>>>,
}

pub(super) fn judge(object: &Object<'_>, findings: &mut Findings) -> Result<(), ShapeError> {
    let watches = Watches::of(object)?;
    if watches.by_value.len() < watches.writes.len() {
        findings.leave_open(|| {
            "a value was written twice, so its changes cannot be told apart (hint: write each value only once)"
                .to_owned()
        });
        return Ok(());
    }
    findings.count("changes", watches.writes.len());
    findings.count("received", watches.clients.values().map(Vec::len).sum());
    watches.report_phantoms(object, findings);
    // Of several lists with this length, the first client's.
    let longest = watches.clients.values().rev().max_by_key(|received| received.len());
    let longest = longest.map_or(&[][..], Vec::as_slice);
    for received in watches.clients.values() {
        report_difference(received, longest, object, findings);
    }
    watches.report_order(longest, object, findings);
    Ok(())
}

impl<'h> Watches<'h> {
    fn of(object: &Object<'h>) -> Result<Watches<'h>, ShapeError> {
        let mut watches = Watches {
            writes: Vec::new(),
            by_value: HashMap::new(),
            failed: HashMap::new(),
            clients: BTreeMap::new(),
        };
        for &operation in &object.operations {
            match (object.history.f(operation), operation.outcome) {
                ("write", Outcome::Fail) => drop(watches.failed.insert(operation.argument, operation)),
                ("write", _) => {
                    watches.by_value.entry(operation.argument).or_insert(watches.writes.len());
                    watches.writes.push(operation);
                }
                ("watch" | "final-watch", Outcome::Ok) => {
                    let received = watches.clients.entry(operation.process).or_default();
                    received.extend(object.log(operation)?.iter().map(|&value| (value, operation)));
                }
                ("watch" | "final-watch", _) => {}
                _ => {
                    let hint = "it has `write`, `watch` and `final-watch`";
                    return Err(object.unknown_operation(operation, ModelKind::Watch, hint));
                }
            }
        }
        Ok(watches)
    }

    fn write(&self, value: Datum) -> Option<&'h Operation> {
        self.by_value.get(&value).map(|&place| self.writes[place])
    }

    /// Reports values that were received, but not written before.
    fn report_phantoms(&self, object: &Object<'h>, findings: &mut Findings) {
        let is_phantom = |&&(value, watch): &&Received<'h>| {
            self.write(value).is_none_or(|write| Some(write.invoked_at) > watch.completed_at())
        };
        let phantoms: Vec<&Received<'h>> = self.clients.values().flatten().filter(is_phantom).collect();
        findings.add(Anomaly::PhantomElement, phantoms.len(), object, |describer| {
            let &(value, watch) = phantoms[0];
            let why = match (self.write(value), self.failed.get(&value)) {
                (Some(write), _) => format!("it was written only later: {}", describer.operation(write)),
                (None, Some(failed)) => describer.aborted(failed, "wrote it"),
                (None, None) => "no operation ever wrote it".to_owned(),
            };
            let sentence = format!("{}, but {why}", received(describer, &describer.value(value), watch));
            Evidence { operations: vec![watch], culprit: watch, sentence }
        });
    }

    /// Compares the order of the changes with the writes.
    fn report_order(&self, longest: &[Received<'h>], object: &Object<'h>, findings: &mut Findings) {
        let succeeded = |write: &Operation| write.completed_at().filter(|_| write.outcome == Outcome::Ok);
        let changes: Vec<(&'h Operation, &'h Operation)> =
            longest.iter().filter_map(|&(value, watch)| Some((self.write(value)?, watch))).collect();
        // The write that succeeded first, among all later changes.
        let mut first: Option<&'h Operation> = None;
        let mut reordered = Vec::new();
        for &(write, watch) in changes.iter().rev() {
            if let Some(later) = first.filter(|later| succeeded(later) < Some(write.invoked_at)) {
                reordered.push((later, write, watch));
            }
            if let Some(completed) = succeeded(write)
                && first.is_none_or(|first| Some(completed) < succeeded(first))
            {
                first = Some(write);
            }
        }
        findings.add(Anomaly::Reordered, reordered.len(), object, |describer| {
            let (earlier, later, watch) = reordered[0];
            let [one, other] = [earlier, later].map(|write| describer.value(write.argument));
            let [first, second] = [earlier, later].map(|write| describer.operation(write));
            let sentence = format!(
                "{}, but the writes had the opposite order: {first}, then {second}",
                received(describer, &format!("{other} before {one}"), watch)
            );
            Evidence { operations: vec![earlier, later, watch], culprit: watch, sentence }
        });
        let known: HashSet<Datum> = longest.iter().map(|&(value, _)| value).collect();
        let missing = self.writes.iter().filter(|write| !known.contains(&write.argument));
        let missing: Vec<&'h Operation> =
            missing.copied().filter(|write| succeeded(write).is_some()).collect();
        let last = changes.iter().max_by_key(|(write, _)| write.invoked_at).copied();
        let is_passed =
            |write: &&Operation| last.is_some_and(|last| succeeded(write) < Some(last.0.invoked_at));
        let passed: Vec<&'h Operation> = missing.iter().copied().filter(is_passed).collect();
        findings.add(Anomaly::SkippedElement, passed.len(), object, |describer| {
            let (later, watch) = last.expect("it passed the others");
            let values: Vec<Datum> = passed.iter().map(|write| write.argument).collect();
            let sentence = format!(
                "no client received {}, but a later change: {}, and {}",
                object.listed(&values),
                describer.operation(passed[0]),
                received(describer, &describer.value(later.argument), watch)
            );
            Evidence { operations: vec![passed[0], later, watch], culprit: watch, sentence }
        });
        if passed.len() < missing.len() {
            findings.leave_open(|| {
                let values: Vec<Datum> = missing.iter().map(|write| write.argument).collect();
                format!(
                    "no client received {}, which may still be on the way (hint: watch until the last change arrives)",
                    object.listed(&values)
                )
            });
        }
    }
}

/// Reports the first change that a client received twice, missed, or received in another order than the client with the longest list.
fn report_difference<'h>(
    own: &[Received<'h>],
    longest: &[Received<'h>],
    object: &Object<'h>,
    findings: &mut Findings,
) {
    let mut known = HashMap::new();
    let repeated = own.iter().find_map(|&(value, watch)| Some((value, known.insert(value, watch)?, watch)));
    if let Some((value, first, second)) = repeated {
        findings.add(Anomaly::DuplicatedElement, 1, object, |describer| {
            let twice = format!("{} twice", describer.value(value));
            let sentence = format!("{}, but it was written once", received(describer, &twice, second));
            Evidence { operations: vec![first, second], culprit: second, sentence }
        });
        return;
    }
    let Some((&(value, watch), &(expected, other))) =
        own.iter().zip(longest).find(|(own, other)| own.0 != other.0)
    else {
        return;
    };
    let is_late = known.contains_key(&expected);
    let anomaly = if is_late { Anomaly::Reordered } else { Anomaly::SkippedElement };
    findings.add(anomaly, 1, object, |describer| {
        let [value, expected] = [value, expected].map(|value| describer.value(value));
        let what = match is_late {
            true => format!("{value} before {expected}"),
            false => format!("{value} without {expected}"),
        };
        let other_client = describer.client(other);
        let sentence =
            format!("{}, but {other_client} received {expected} first", received(describer, &what, watch));
        Evidence { operations: vec![other, watch], culprit: watch, sentence }
    });
}

/// `client 3 received 7 at 1.204 s`.
fn received(describer: &Describer<'_>, what: &str, watch: &Operation) -> String {
    format!("{} received {what}{}", describer.client(watch), describer.when(watch))
}

impl Object<'_> {
    /// The values that a `watch` returned: a list, or a map with the list `log`.
    fn log(&self, operation: &Operation) -> Result<&[Datum], ShapeError> {
        let (values, result) = (&self.history.values, operation.result);
        let log = values.as_map(result).and_then(|pairs| {
            let pair = pairs.as_chunks::<2>().0.iter().find(|pair| values.as_text(pair[0]) == Some("log"))?;
            Some(pair[1])
        });
        values.as_list(log.unwrap_or(result)).ok_or_else(|| {
            let result = values.to_json(result);
            self.error(operation, format!("`watch` returns `{{\"log\": [value, …]}}`, not `{result}`"))
        })
    }
}
