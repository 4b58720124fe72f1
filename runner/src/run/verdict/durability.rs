//! The checker `durability`: the keys that the run has written once must be there at its end.

use rafture_checker::models::ModelKind;
use rafture_checker::summary::ReasonKind;
use rafture_reports::counted;
use rafture_reports::results::violations::{Kind, LOST_WRITE, STALE_READ, Violation};
use rafture_workloads::load::{Durability, Written};
use serde_json::json;

use super::check::Check;
use super::{Evidence, keys};

/// What the report says instead of this checker, if the system has taken none of these keys.
pub(super) fn refusal(evidence: &Evidence) -> Option<String> {
    let remark = "no write to `k1000` or a later key was acknowledged, so the run cannot tell a lost write from a stale read";
    evidence
        .record
        .ending
        .durability
        .as_ref()
        .filter(|keys| **keys == Durability::default())
        .map(|_| remark.into())
}

/// `None` if the run has no such keys, or has not read them.
pub(super) fn judge(evidence: &Evidence) -> Option<Check> {
    let Durability { kept, late, lost, missing, open } =
        evidence.record.ending.durability.as_ref().filter(|_| refusal(evidence).is_none())?;
    let all = counted((kept + lost.len() + missing + open) as u64, "key");
    let seen = format!("{kept} of {all} that were written once");
    let unread = format!("{} of {all} that were written once could not be read at the end", open + missing);
    let is_explained = keys::is_silence_explained(evidence);
    let check = match (lost.is_empty() && open + missing > 0, is_explained) {
        (false, _) => Check::passed((kept + lost.len()) as u64, seen),
        // Other checks judge why a key has no service.
        (true, true) if *kept == 0 => Check::inconclusive(ReasonKind::Violation, unread).having_seen(seen),
        (true, true) => Check::passed(*kept as u64, seen).remarking([unread]),
        (true, false) => Check::inconclusive(ReasonKind::TooLittle, unread).having_seen(seen),
    };
    let loss = lost.first().map(|write| {
        let (seconds, gone) = (evidence.serve_within.as_secs_f64(), lost.len() + missing);
        let fate = format!(
            "no node returned it within {seconds:.1} s without faults: reads got {}. In all, {gone} of {all} were missing",
            json!(write.instead)
        );
        violation(LOST_WRITE, write, &fate)
    });
    let wrong_reads =
        [(STALE_READ, false), ("phantom read", true)].into_iter().filter_map(|(name, is_phantom)| {
            let write = late.iter().find(|write| write.has_phantom() == is_phantom)?;
            let fate =
                format!("a later read got {}, although the value was still there", json!(write.instead));
            Some(violation(name, write, &fate))
        });
    // Another workload may allow late reads, and then the registers of its system need not be linearizable.
    let has_registers = evidence.workloads.iter().any(|one| {
        one.as_own().is_none() && matches!(one.model(), ModelKind::Register | ModelKind::CasRegister)
    });
    let (found, noted): (Vec<_>, Vec<_>) = wrong_reads.partition(|_| has_registers);
    let remarks = noted.into_iter().map(|one| one.evidence);
    let figures =
        json!({ "kept": kept, "late": late.len(), "missing": lost.len() + missing, "unread": open });
    Some(check.unless(loss.into_iter().chain(found).collect()).remarking(remarks).showing(figures))
}

fn violation(name: &str, Written { key, value, time_ns, node, .. }: &Written, fate: &str) -> Violation {
    let sentence = format!(
        "{name}: {node} acknowledged the write of {key} = {value} at {:.3} s, and nothing has replaced it. But {fate}",
        *time_ns as f64 / 1e9
    );
    // Only the end of the run has decided it, so it has no time.
    Violation::new(Kind::History, name, sentence).at(Some(node), None)
}
