//! The checker `faults`: whether each kind of fault took effect, and was undone.

use rafture_reports::counted;
use rafture_reports::fault::FaultSpan;
use rafture_reports::measure::fault_counts;
use rafture_reports::results::FaultCount;
use rafture_reports::results::findings::Hindrance;

use super::outages::declined;
use super::{Check, Evidence, forgetful};

/// A kind of fault that never took effect tested nothing. A fault that could not be injected or undone is a failure of the
/// suite.
pub(super) fn judge(evidence: &Evidence<'_>) -> Check {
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
        return Check::unjudged(Hindrance::Harness, reason).having_seen(seen);
    }
    let counts = fault_counts(evidence.faults);
    let count = |kind: &String| counts.get(kind).copied().unwrap_or_else(FaultCount::default);
    let missing = evidence.fault_kinds.iter().filter(|kind| count(kind).proven == 0);
    let (mut left_out, mut missing): (Vec<&String>, Vec<&String>) =
        missing.partition(|kind| refusal(evidence, kind).is_some());
    if !left_out.is_empty() && !(evidence.has_default_faults)() {
        missing.append(&mut left_out);
    }
    let mut judged = match missing.first() {
        Some(kind) => without_effect(evidence, kind, count(kind)).having_seen(seen),
        None => Check::proved(seen),
    };
    if !left_out.is_empty() {
        let remark = |kind: &&String| {
            let refusal = refusal(evidence, kind).unwrap_or_default();
            format!(
                "the default fault `{kind}` was left out, because the system refused it each time: {refusal}"
            )
        };
        judged.remarks.extend(left_out.iter().map(remark));
        judged.set("left_out", left_out);
    }
    judged
}

/// What the system answered, if it has refused a kind of fault each time, also when it was healthy. Then its version may lack the
/// command. The built-in node has all commands.
fn refusal<'e>(evidence: &Evidence<'e>, kind: &str) -> Option<&'e str> {
    let of_kind = evidence.faults.iter().filter(|fault| fault.kind == kind && fault.planned_ns > 0);
    let last = of_kind.clone().max_by_key(|fault| fault.planned_ns)?;
    let is_lacking = of_kind.clone().all(|fault| fault.is_declined) && !evidence.is_built_in;
    declined(last).filter(|_| is_lacking)
}

/// The result for a kind of fault that never took effect.
fn without_effect(evidence: &Evidence<'_>, kind: &str, count: FaultCount) -> Check {
    let was_cut_short =
        evidence.online.iter().flat_map(|(_, online)| online).any(|online| online.violation().is_some());
    if was_cut_short && count.applied == 0 {
        let note = format!("a violation ended the run before the first `{kind}`");
        return Check::unjudged(Hindrance::TooLittle, &note).with(serde_json::json!({ "note": note }));
    }
    let of_kind = evidence.faults.iter().rev().filter(|fault| fault.kind == kind);
    let error = of_kind.filter_map(|fault| fault.error.as_ref()).next();
    let error = error.map(|error| format!(": {error}")).unwrap_or_default();
    let mut judged = Check::unjudged(Hindrance::TooLittle, format!("`{kind}` never took effect{error}"));
    if refusal(evidence, kind).is_some() {
        judged.set("refused", kind);
    }
    judged
}
