//! The checker of the traces that the nodes write.

use std::collections::BTreeMap;

use rafture_checker::raft::samples::Promise;
use rafture_checker::raft::traces::{self, Circumstances};
use rafture_checker::summary::ReasonKind;
use rafture_checker::verdict::Verdict;
use rafture_reports::counted;
use rafture_reports::results::violations::Violation;
use serde_json::json;

use super::outages::healthy_times;
use super::{Check, Evidence};
use crate::run::plan::Item;
use crate::run::traces::{Traces, final_logs, last_apply, node_of};

/// The promises that the checks of traces cover.
const OF_TRACES: [Promise; 7] = {
    use Promise::{CatchUp, Commit, Durable, OneLeader, State, Term, Vote};
    [OneLeader, Term, Vote, Commit, Durable, State, CatchUp]
};

/// `None` if the traces of this run are not judged.
pub(super) fn raft_invariants(evidence: &Evidence) -> Option<Check> {
    let mut check = evidence.reads_traces.then(|| check_traces(&evidence.traces, evidence))?;
    check.figures.self_checks = Some(evidence.has_self_checks);
    Some(check)
}

fn check_traces(traces: &Traces, evidence: &Evidence) -> Check {
    let forgetful = evidence.forgetful();
    // On an overloaded machine, a node may need more time to catch up.
    let is_judged = evidence.has_correct_clocks()
        && !evidence.record.machine.is_overloaded()
        && evidence.record.failure.is_none();
    // The leader of a node that has lost data does not expect that. So the node may never catch up.
    let judged = evidence.nodes.iter().filter(|node| is_judged && !forgetful.contains(*node));
    let circumstances = Circumstances {
        nodes_with_data_loss: traces
            .keys()
            .filter(|name| forgetful.contains(node_of(name)))
            .cloned()
            .collect(),
        healthy: judged.map(|node| (node.clone(), healthy_times(evidence, node))).collect(),
        // Before the healing, a member may still wait for a new disk.
        final_logs: match evidence.is_built_in
            && evidence.record.healed_ns.is_some()
            && evidence.record.failure.is_none()
            && forgetful.is_empty()
        {
            true => final_logs(traces, &evidence.nodes),
            false => BTreeMap::new(),
        },
    };
    let outcome = traces::check(traces, &circumstances);
    // What follows a bad line is missing, and that can look like a violation. Our own node writes such a line only on a full disk.
    if let Some(error) = traces.values().find_map(|trace| trace.error.get()).filter(|_| !evidence.is_built_in)
    {
        return Check::inconclusive(ReasonKind::Harness, format!("{error} (hint: see docs/trace-format.md)"));
    }
    let final_logs = circumstances.final_logs.values().flatten().count();
    let seen =
        format!("{} in {}", counted(outcome.events as u64, "event"), counted(traces.len() as u64, "trace"));
    let mut check = match (blindness(traces, evidence), outcome.verdict) {
        (Some(reason), _) => Check::inconclusive(ReasonKind::TooLittle, reason),
        (None, Verdict::Valid | Verdict::Invalid) => Check::passed(outcome.events as u64, &seen),
        (None, Verdict::Vacuous) => Check::inconclusive(ReasonKind::TooLittle, "the traces show too little"),
        (None, Verdict::Unknown | Verdict::Harness) => {
            Check::inconclusive(ReasonKind::GaveUp, "the nodes have written no traces")
        }
    };
    if !forgetful.is_empty() {
        check.show("forgetful", &forgetful);
    }
    for promise in OF_TRACES {
        check.tested(Item::Promise(promise), outcome.events as u64, None);
    }
    let found = outcome.violations.iter().map(|broken| {
        let time_ns =
            broken.times_ns.iter().max().and_then(|time| time.checked_sub(evidence.record.clock.start_ns()));
        Violation::of_rule(broken.invariant.name(), &broken.sentence)
            .at(broken.nodes.first().map(|name| node_of(name)), time_ns)
            .during(
                broken.times_ns.iter().filter_map(|time| time.checked_sub(evidence.record.clock.start_ns())),
            )
    });
    let figures = json!({ "events": outcome.events, "nodes": traces.len(), "final_logs": final_logs });
    check.having_seen(seen).unless(found.collect()).showing(figures)
}

/// A sentence, if all traces stop in the first half of the time in which the cluster served.
fn blindness(traces: &Traces, evidence: &Evidence) -> Option<String> {
    /// A buffer can hold the last events of a trace.
    const LOST_NS: u64 = 2_000_000_000;
    let healed_ns =
        evidence.record.healed_ns.filter(|_| !evidence.is_built_in && evidence.has_correct_clocks())?;
    let served_ns =
        evidence.record.history.successes().map(|(_, completed_ns)| completed_ns).max()?.min(healed_ns);
    // An earlier time is from another clock.
    let traced_ns = last_apply(traces)?.checked_sub(evidence.record.clock.start_ns())?;
    (2 * traced_ns + LOST_NS < served_ns).then(|| {
        let (traced, served) = (traced_ns as f64 / 1e9, served_ns as f64 / 1e9);
        format!("the traces have no `apply` after {traced:.1} s, but the cluster served until {served:.1} s (hint: flush each line)")
    })
}
