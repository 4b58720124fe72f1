//! The checker `nodes`: after the faults, each node must come back.

use std::time::Duration;

use rafture_reports::fault::FaultSpan;

use super::machine::{Slowness, blame};
use super::{Check, Evidence};
use crate::run::roll_call::Absent;

/// After these faults, a node may rightly stay out of service until its operator restarts it. Its timers may be wrong after `clock`.
const NEED_RESTART: [&str; 4] = ["io-error", "disk-full", "memory", "clock"];
/// These faults are such a restart.
const RESTARTS: [&str; 2] = ["kill", "power-loss"];

/// The fault that allows a node to stay away, if there is one.
pub(in crate::run) fn excusing_fault<'f>(node: &str, faults: &'f [FaultSpan]) -> Option<&'f FaultSpan> {
    let own =
        faults.iter().filter(|fault| fault.applied_ns.is_some() && fault.nodes.iter().any(|one| one == node));
    let restarts = own.clone().filter(|fault| RESTARTS.contains(&&*fault.kind));
    let restarted_ns = restarts.filter_map(|fault| fault.applied_ns).max();
    own.clone().find(|fault| {
        fault.loses_synced_data
            || fault.undone_ns.is_none()
            || NEED_RESTART.contains(&&*fault.kind) && fault.undone_ns > restarted_ns
    })
}

/// `None` if the run ended before the nodes were asked.
pub(super) fn judge(evidence: &Evidence) -> Option<Check> {
    let absent = evidence.record.ending.absent.as_ref().filter(|_| evidence.record.failure.is_none())?;
    let (mut slow, mut remarks) = (Vec::new(), Vec::new());
    for Absent { node, asked, limit, got, is_certain } in absent {
        if evidence.record.downtime.is_down(node) {
            // The checker `crashes` names it.
            continue;
        }
        if let Some(fault) = excusing_fault(node, &evidence.faults) {
            remarks.push(format!("{node} did not answer at the end, which `{}` allows", fault.label));
        } else if *is_certain {
            let length = Duration::from_nanos(asked.end - asked.start);
            let sentence = format!(
                "{node} did not come back: it answered neither clients nor the observer for {:.1} s at the end, without any active fault (last attempt: {got})",
                length.as_secs_f64()
            );
            let mut absence =
                Slowness::new("node does not come back", asked.clone(), limit.unwrap_or(length), sentence);
            absence.violation.node = Some(node.clone());
            slow.push(absence);
        } else {
            remarks.push(format!(
                "it is not known whether {node} is back: it refused a read with `{got}` (hint: describe its status or its redirects)"
            ));
        }
    }
    let (all, missing): (_, Vec<&str>) =
        (evidence.nodes.len(), absent.iter().map(|one| &*one.node).collect());
    let seen = format!("{} of {all} nodes answered at the end", all - missing.len());
    let mut judged = Check::passed(all as u64, seen);
    if !missing.is_empty() {
        judged.show("missing", missing);
    }
    remarks.retain(|_| slow.is_empty());
    Some(judged.unless(blame(evidence, slow)).remarking(remarks))
}

#[cfg(test)]
mod tests {
    use rafture_checker::verdict::Verdict;

    use super::super::tests::{set_faults, verdict};
    use super::*;
    use crate::run::starvation::tests::starving;
    use crate::run::traces::node_names;

    #[test]
    fn only_a_fault_of_the_node_or_the_machine_excuses_its_absence() {
        let fault = |kind: &str, node: &str, at_ns| FaultSpan {
            kind: kind.into(),
            nodes: vec![node.into()],
            planned_ns: at_ns,
            applied_ns: Some(at_ns),
            undone_ns: Some(at_ns + 1),
            ..FaultSpan::default()
        };
        let amnesia = |node| FaultSpan { loses_synced_data: true, ..fault("amnesia", node, 1) };
        for (faults, starved, expected) in [
            (vec![fault("kill", "n3", 1)], 0..0, Verdict::Invalid),
            (vec![fault("kill", "n3", 1)], 5..20, Verdict::Harness),
            (vec![amnesia("n3")], 0..0, Verdict::Valid),
            (vec![amnesia("n2")], 0..0, Verdict::Invalid),
            (vec![fault("kill", "n3", 1), fault("disk-full", "n3", 5)], 0..0, Verdict::Valid),
            (vec![fault("disk-full", "n3", 1), fault("kill", "n3", 5)], 0..0, Verdict::Invalid),
        ] {
            let asked = 5_000_000_000..15_000_000_000;
            let absent =
                vec![Absent { node: "n3".into(), asked, limit: None, got: "503".into(), is_certain: true }];
            let (found, reasons) = verdict(|evidence| {
                evidence.record.ending.absent = Some(absent);
                evidence.record.machine = starving(starved);
                evidence.nodes = node_names(3);
                set_faults(evidence, faults);
            });
            assert_eq!(found, expected, "{reasons:?}");
            assert!(reasons.iter().all(|reason| reason.starts_with("n3 did not come back")), "{reasons:?}");
        }
    }
}
