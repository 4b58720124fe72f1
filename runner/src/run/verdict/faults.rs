//! The checker `faults`: whether each kind of fault took effect and was undone, and which crash points and situations the run has reached.

use rafture_checker::summary::ReasonKind;
use rafture_nemesis::{disk, injector};
use rafture_reports::counted;
use rafture_reports::fault::FaultSpan;
use rafture_reports::measure::fault_counts;
use rafture_reports::results::figures::{CrashPoint, Visit};
use serde_json::json;

use super::{Check, Evidence};
use crate::run::plan::{Item, Owed};

/// `None` if the run has no faults.
pub(super) fn judge(evidence: &Evidence, owed: &Owed) -> Option<Check> {
    let (record, mut check) = (&evidence.record, effects(evidence, owed)?);
    record.crash_points.iter().for_each(|points| add_crash_points(points, &mut check));
    add_situations(&record.visits, &mut check);
    check.figures.assumption = (!record.assumptions.is_empty()).then(|| {
        let all = record.assumptions.join(", and that ");
        format!("a power loss took more than ext4 would, so the verdict assumes that {all}")
    });
    Some(check)
}

/// A fault that could not be injected or undone is a failure of the suite.
fn effects(evidence: &Evidence, owed: &Owed) -> Option<Check> {
    let (all, proven) =
        (evidence.faults.len(), evidence.faults.iter().filter(|fault| fault.proven()).count());
    let rest = if proven < all { "; `faults.jsonl` says why the rest did not" } else { "" };
    let seen = format!("{proven} of {} took effect{rest}", counted(all as u64, "fault"));
    // A fault without a planned time was skipped, because none of its target nodes was running.
    let failed = |fault: &&FaultSpan| {
        let was_not_applied = fault.planned_ns > 0 && fault.applied_ns.is_none() && !fault.is_declined;
        let was_not_undone = fault.applied_ns.is_some() && fault.undone_ns.is_none();
        fault.error.is_some() && (was_not_applied || was_not_undone)
    };
    if let Some(fault) = evidence.faults.iter().find(failed) {
        let step = if fault.applied_ns.is_none() { "applied" } else { "undone" };
        let error = fault.error.as_deref().unwrap_or_default();
        let mut reason = format!("the fault `{}` could not be {step}: {error}", fault.label);
        let forgetful = Vec::from_iter(evidence.forgetful()).join(" ");
        if fault.refusal.is_some() && !forgetful.is_empty() {
            reason +=
                &format!("; faults took synced data from {forgetful}, so the cluster may lack a quorum");
        }
        return Some(Check::inconclusive(ReasonKind::Harness, reason).having_seen(seen));
    }
    if evidence.fault_kinds.is_empty() {
        // A situation can consist of waits alone.
        let visits = evidence.record.visits.len() as u64;
        return (visits > 0).then(|| Check::passed(visits, seen));
    }
    let (counts, mut check) = (fault_counts(&evidence.faults), Check::passed(proven as u64, seen));
    let (mut left_out, mut refused) = (Vec::new(), None);
    for kind in &evidence.fault_kinds {
        let (item, count) = (Item::Fault(kind.clone()), counts.get(kind).copied().unwrap_or_default());
        let why_not = (count.proven == 0).then(|| without_effect(evidence, kind, count.applied > 0));
        refused = refused.or(is_refused(evidence, kind).then_some(kind));
        if let Some(why) = why_not.as_ref().filter(|_| !owed.contains(&item)) {
            check
                .remarks
                .extend((!evidence.arguments.storm).then(|| format!("a default fault was left out: {why}")));
            left_out.push(kind);
        }
        check.tested(item, count.proven, why_not);
    }
    check.figures.refused = refused.cloned();
    if !left_out.is_empty() {
        let all =
            left_out.iter().map(|kind| format!("`{kind}`")).reduce(|all, next| format!("{all}, {next}"));
        check.remarks.extend(
            all.filter(|_| evidence.arguments.storm).map(|all| format!("the storm has not tested {all}")),
        );
        check.show("left_out", left_out);
    }
    Some(check)
}

/// Whether the system has refused a kind of fault each time, also when it was healthy. Then its version may lack the command. The built-in
/// node has all commands.
fn is_refused(evidence: &Evidence, kind: &str) -> bool {
    let mut of_kind = evidence.faults.iter().filter(|fault| fault.kind == kind && fault.planned_ns > 0);
    let last = of_kind.clone().max_by_key(|fault| fault.planned_ns);
    last.is_some_and(|fault| fault.refusal.is_some())
        && of_kind.all(|fault| fault.is_declined)
        && !evidence.is_built_in
}

/// Why a kind of fault never took effect.
fn without_effect(evidence: &Evidence, kind: &str, was_applied: bool) -> String {
    let was_cut_short = evidence
        .record
        .online
        .iter()
        .flat_map(|(_, online)| online)
        .any(|online| online.violation().is_some());
    if was_cut_short && !was_applied {
        return format!("a violation ended the run before the first `{kind}`");
    }
    let of_kind = evidence.faults.iter().rev().filter(|fault| fault.kind == kind);
    let error = of_kind.filter_map(|fault| fault.error.as_ref()).next();
    format!("`{kind}` never took effect{}", error.map(|error| format!(": {error}")).unwrap_or_default())
}

/// A crash point as the results have it.
pub(in crate::run) fn stored_point(point: disk::CrashPoint) -> CrashPoint {
    let disk::CrashPoint { operation, follows, seen, rare, hit_before, hit_after, .. } = point;
    CrashPoint { operation, follows, seen, rare, hit_before, hit_after, ..CrashPoint::default() }
}

/// Adds the list to the check, with a sentence for the summary.
fn add_crash_points(points: &[disk::CrashPoint], check: &mut Check) {
    let points = Vec::from_iter(points.iter().cloned().map(stored_point));
    check.remarks.push(format!(
        "{} of {} were hit, with {} in all",
        points.iter().filter(|point| point.hits() > 0).count(),
        counted(points.len() as u64, "crash point"),
        counted(points.iter().map(CrashPoint::hits).sum(), "kill")
    ));
    check.figures.crash_points = Some(points);
}

/// The same for the attempts to reach a situation.
fn add_situations(visits: &[injector::Visit], check: &mut Check) {
    let Some(last) = visits.last() else { return };
    check.remarks.push(format!(
        "the run reached its situation in {} of {}; the last one was `{}`, from {:.1} s on",
        visits.iter().filter(|visit| visit.proved.unwrap_or(visit.reached)).count(),
        counted(visits.len() as u64, "attempt"),
        last.name,
        last.time_ns as f64 / 1e9
    ));
    let stored = |injector::Visit { name, group, time_ns, reached, obstacle, proof, proved, .. }| {
        let proof = json!(proof).as_str().map(str::to_owned);
        Visit { name, group, time_ns, reached, obstacle, proof, proved }
    };
    check.figures.situations = visits.iter().cloned().map(stored).collect();
}
