//! The checker `faults`: whether each kind of fault took effect, and was undone.

use rafture_reports::counted;
use rafture_reports::fault::FaultSpan;
use rafture_reports::measure::fault_counts;
use rafture_reports::results::findings::Hindrance;

use super::outages::declined;
use super::{Check, Evidence, forgetful};
use crate::run::plan::{Item, Owed};

/// A fault that could not be injected or undone is a failure of the suite. `None` if the run has no faults.
pub(super) fn judge(evidence: &Evidence<'_>, owed: &Owed) -> Option<Check> {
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
        let forgetful = Vec::from_iter(forgetful(evidence.faults)).join(" ");
        if declined(fault).is_some() && !forgetful.is_empty() {
            reason +=
                &format!("; faults took synced data from {forgetful}, so the cluster may lack a quorum");
        }
        return Some(Check::unjudged(Hindrance::Harness, reason).having_seen(seen));
    }
    if evidence.fault_kinds.is_empty() {
        // A situation can consist of waits alone.
        return (evidence.visits > 0).then(|| Check::proved(evidence.visits, seen));
    }
    let (counts, mut check) = (fault_counts(evidence.faults), Check::proved(proven as u64, seen));
    let (mut left_out, mut refused) = (Vec::new(), None);
    for kind in evidence.fault_kinds {
        let (item, count) = (Item::Fault(kind.clone()), counts.get(kind).copied().unwrap_or_default());
        let why_not = (count.proven == 0).then(|| without_effect(evidence, kind, count.applied > 0));
        match &why_not {
            Some(_) if owed.contains(&item) => {
                refused = refused.or(is_refused(evidence, kind).then_some(kind));
            }
            Some(why) => {
                check.remarks.push(format!("a default fault was left out: {why}"));
                left_out.push(kind);
            }
            None => {}
        }
        check.tested(item, count.proven, why_not);
    }
    refused.into_iter().for_each(|kind| check.set("refused", kind));
    if !left_out.is_empty() {
        check.set("left_out", left_out);
    }
    Some(check)
}

/// Whether the system has refused a kind of fault each time, also when it was healthy. Then its version may lack the command. The built-in
/// node has all commands.
fn is_refused(evidence: &Evidence<'_>, kind: &str) -> bool {
    let mut of_kind = evidence.faults.iter().filter(|fault| fault.kind == kind && fault.planned_ns > 0);
    let last = of_kind.clone().max_by_key(|fault| fault.planned_ns);
    last.and_then(declined).is_some() && of_kind.all(|fault| fault.is_declined) && !evidence.is_built_in
}

/// Why a kind of fault never took effect.
fn without_effect(evidence: &Evidence<'_>, kind: &str, was_applied: bool) -> String {
    let was_cut_short =
        evidence.online.iter().flat_map(|(_, online)| online).any(|online| online.violation().is_some());
    if was_cut_short && !was_applied {
        return format!("a violation ended the run before the first `{kind}`");
    }
    let of_kind = evidence.faults.iter().rev().filter(|fault| fault.kind == kind);
    let error = of_kind.filter_map(|fault| fault.error.as_ref()).next();
    format!("`{kind}` never took effect{}", error.map(|error| format!(": {error}")).unwrap_or_default())
}
