//! Whether the load was the one that was asked for and reached every node, whether every node answered it, and how many messages it took.

use std::collections::BTreeSet;
use std::time::Duration;

use rafture_checker::summary::ReasonKind;
use rafture_reports::counted;
use rafture_reports::fault::FaultSpan;
use rafture_reports::measure::{Request, operation_counts};
use rafture_workloads::systems::maelstrom::count_messages;
use serde_json::json;

use super::machine::{self, Slowness, blame};
use super::{Check, Evidence, keys};

/// Operations with a condition. Their failure can be the right answer.
const CONDITIONAL: [&str; 3] = ["cas", "acquire", "release"];
/// The faults of links. Between nodes, they are no excuse for a node that must always be available.
const OF_LINKS: [&str; 9] =
    ["partition", "delay", "loss", "duplicate", "reorder", "corrupt", "bandwidth", "reset", "hold"];

/// If a starved run does less than this share of its plan, it has tested the machine.
const STARVED_SHARE_MIN: f64 = 0.1;

const SECOND_NS: u64 = 1_000_000_000;

/// How many operations the load had.
pub(super) fn seen(evidence: &Evidence) -> String {
    let counts = operation_counts(&evidence.record.history);
    let (ok, invoked) = counts.values().fold((0, 0), |sum, one| (sum.0 + one.ok, sum.1 + one.invoked));
    format!("{}, and {} % succeeded", counted(invoked, "operation"), 100 * ok / invoked.max(1))
}

/// The share of the planned operations that the run has carried out. Without a rate, the share of the planned time in which it served.
pub(super) fn work(evidence: &Evidence) -> f64 {
    // A run with situations ends after the last one.
    let end_ns =
        evidence.record.healed_ns.unwrap_or(evidence.began_ns() + evidence.planned.as_nanos() as u64);
    let planned_ns = evidence.busy_ns(end_ns).max(1);
    let share = match evidence.arguments.rate {
        Some(rate) => answered(evidence, end_ns) as f64 / (rate * planned_ns as f64 / 1e9),
        None => {
            // A success stands for the time since the one before it, but not for an outage.
            let began = evidence.record.history.successes().map(|(invoked_ns, _)| invoked_ns.min(end_ns));
            let (_, busy_ns) = began.fold((0, 0), |(last_ns, sum), ns: u64| {
                (ns.max(last_ns), sum + ns.saturating_sub(last_ns).min(SECOND_NS))
            });
            busy_ns as f64 / planned_ns as f64
        }
    };
    share.min(1.0)
}

/// The operations before `end_ns` that got an answer. A condition that does not hold is an answer, too.
fn answered(evidence: &Evidence, end_ns: u64) -> usize {
    let early = evidence.record.history.requests().filter(|one| one.invoked_ns < end_ns);
    early.filter(|one| one.is_ok || one.is_mismatch || one.is_fail && CONDITIONAL.contains(&one.f)).count()
}

/// What the load has left out. `None` if nothing.
pub(super) fn reach(evidence: &Evidence) -> Option<Check> {
    let (gaps, asked) = (&evidence.record.gaps, evidence.record.history.asked_nodes());
    let (mut reasons, mut remarks) = (Vec::new(), Vec::new());
    let serving =
        evidence.nodes.iter().enumerate().filter(|(node, _)| {
            evidence.parts.as_ref().is_none_or(|parts| parts.client_nodes.contains(node))
        });
    let never =
        Vec::from_iter(serving.filter(|(_, name)| !asked.contains(name)).map(|(_, name)| name.as_str()));
    // A run that ended early has a better reason.
    if !never.is_empty() && !asked.is_empty() && evidence.record.healed_ns.is_some() {
        let hint = "hint: --concurrency 2n, or more operations";
        // One node alone shows nothing about a cluster.
        let sentences = if asked.len() == 1 { &mut reasons } else { &mut remarks };
        sentences.push(format!("no operation was sent to {} ({hint})", never.join(", ")));
    }
    for (nodes, sentences, what) in [
        (&gaps.silent_nodes, &mut reasons, "did not answer"),
        (&gaps.refusing_nodes, &mut remarks, "refused"),
    ] {
        if !nodes.is_empty() {
            let nodes = Vec::from_iter(nodes.iter().map(String::as_str)).join(", ");
            sentences
                .push(format!("{nodes} {what} the last read, so it is not known whether all replicas agree"));
        }
    }
    if gaps.late + gaps.left_out > 0 {
        let left_out = (gaps.left_out > 0)
            .then(|| format!(" or in a long outage; the load left out {} of them", gaps.left_out));
        remarks.push(format!(
            "{} could not start on time, because all clients were busy{} (hint: a lower --rate, or a higher --concurrency)",
            counted(gaps.late + gaps.left_out, "operation"),
            left_out.unwrap_or_default()
        ));
    }
    if gaps.unfinished > 0 {
        let sentences = if keys::is_silence_explained(evidence) { &mut remarks } else { &mut reasons };
        sentences.push(format!(
            "{} of the last operations got no answer, so a loss at the end can be hidden",
            gaps.unfinished
        ));
    }
    let shortfall = shortfall(evidence);
    if reasons.is_empty() && remarks.is_empty() && shortfall.is_none() {
        return None;
    }
    let slow = shortfall.map(|(share, sentence)| {
        let time = 0..evidence.record.history.last_event_ns();
        (share, Slowness::new("shortfall", time, Duration::MAX, sentence).judged(evidence))
    });
    let seen = slow.as_ref().map_or_else(|| seen(evidence), |(_, slow)| slow.evidence.clone());
    // If crashes have left too few nodes to serve, the machine is not the cause of the shortfall.
    let could_work = evidence.can_serve_without(|node| evidence.record.downtime.is_down(node));
    let mut judged = match &slow {
        Some((share, slow)) if could_work && slow.excuse.is_some() && *share < STARVED_SHARE_MIN => {
            Check::inconclusive(ReasonKind::Harness, machine::sentence(slow))
        }
        _ if reasons.is_empty() => Check::passed(evidence.record.history.requests().count() as u64, &seen),
        _ => Check::inconclusive(ReasonKind::TooLittle, reasons.join(", and ")),
    };
    judged.figures.shortfall = slow.map(|(_, slow)| slow.evidence);
    let figures = json!({ "never_asked": never, "late": gaps.late, "left_out": gaps.left_out });
    Some(judged.having_seen(seen).showing(figures).remarking(remarks))
}

/// The numbers of messages of a program for Maelstrom. `None` if its nodes have recorded none.
pub(super) fn messages(evidence: &Evidence) -> Option<Check> {
    evidence.maelstrom.filter(|_| !evidence.record.history.is_empty())?;
    let counts =
        count_messages(evidence.nodes.iter().map(|node| evidence.folder.join("nodes").join(node))).ok()?;
    let operations = operation_counts(&evidence.record.history);
    let invoked = operations.values().map(|of_kind| of_kind.invoked).sum();
    let per = |operations: u64| (100.0 * counts.between_servers as f64 / operations as f64).round() / 100.0;
    let figures = json!({ "all": counts.all, "between_servers": counts.between_servers, "per_operation": per(invoked) });
    let mut check = Check::passed(invoked, counted(counts.all, "message")).showing(figures);
    let mut remark = format!("messages between servers: {} per operation", per(invoked));
    if let Some(broadcasts) = operations.get("broadcast") {
        remark = format!("{remark}, {} per broadcast", per(broadcasts.invoked));
        check.show("per_broadcast", per(broadcasts.invoked));
    }
    Some(check.remarking((counts.between_servers > 0).then_some(remark)))
}

/// Every request must succeed, unless a fault has stopped its node or stands between the node and its clients. `None` unless the
/// system promises that.
pub(super) fn availability(evidence: &Evidence) -> Option<Check> {
    evidence.maelstrom.filter(|options| options.is_totally_available)?;
    let requests = || evidence.record.history.requests();
    // A node needs time to start again. So an excuse lasts until the node has answered a request from after the fault.
    let excuse = |fault: &FaultSpan, node: &str| {
        let undone_ns = fault.undone_ns.unwrap_or(u64::MAX);
        let latest_ns = undone_ns.saturating_add(evidence.serve_within.as_nanos() as u64);
        let served = requests().find(|one| one.is_ok && one.node == Some(node) && one.invoked_ns > undone_ns);
        fault.planned_ns..served.map_or(latest_ns, |served| served.completed_ns.min(latest_ns))
    };
    let is_excuse = |fault: &&FaultSpan| {
        fault.planned_ns > 0 && (!OF_LINKS.contains(&&*fault.kind) || fault.label.contains("clients"))
    };
    let excuses: Vec<_> = (evidence.faults.iter().filter(is_excuse))
        .flat_map(|fault| fault.nodes.iter().chain(&fault.affected).map(move |node| (fault, &**node)))
        .map(|(fault, node)| (node, excuse(fault, node)))
        .collect();
    let is_excused = |request: &Request<'_>| {
        request.is_fail && CONDITIONAL.contains(&request.f)
            || excuses.iter().any(|(node, time)| {
                request.node == Some(node)
                    && request.invoked_ns < time.end
                    && time.start <= request.completed_ns
            })
    };
    let mut missed = requests().filter(|request| !request.is_ok && !is_excused(request));
    let check = Check::passed(requests().count() as u64, seen(evidence));
    let Some(first) = missed.next() else { return Some(check) };
    let others = missed.clone().count();
    let error = evidence.record.history.usual_error(first.f).map(|error| format!(" (usual reason: {error})"));
    let sentence = format!(
        "not totally available: {} of {} operations did not succeed, first `{}` at {} at {:.3} s{}",
        others + 1,
        requests().count(),
        first.f,
        first.node.unwrap_or("a node"),
        first.invoked_ns as f64 / 1e9,
        error.unwrap_or_default()
    );
    let slow = Slowness::new("outage", first.invoked_ns..first.completed_ns + 1, Duration::MAX, sentence);
    // Only a missing answer can be slowness.
    if first.is_fail || missed.any(|request| request.is_fail) {
        return Some(check.unless(vec![slow.violation]));
    }
    Some(check.unless(blame(evidence, vec![slow])))
}

/// A sentence, if the run did less than a third of what it planned, and the share that it did.
fn shortfall(evidence: &Evidence) -> Option<(f64, String)> {
    /// A smaller plan says too little.
    const PLANNED_MIN: u64 = 6;
    let end_ns = evidence.record.healed_ns?;
    let successes = || evidence.record.history.successes().filter(|&(invoked_ns, _)| invoked_ns < end_ns);
    let seconds: BTreeSet<u64> = successes().map(|(_, completed_ns)| completed_ns / SECOND_NS).collect();
    let operations =
        evidence.arguments.rate.map_or(0.0, |rate| rate * evidence.busy_ns(end_ns) as f64 / 1e9) as u64;
    // A rate may leave seconds without any operation.
    let busy_seconds =
        if evidence.arguments.rate.is_some() { 0 } else { evidence.busy_ns(end_ns) / SECOND_NS };
    let proven = evidence.faults.iter().filter(|fault| fault.proven()).count();
    let refusal = evidence.faults.iter().find_map(|fault| {
        Some(format!(" (the cluster refused `{}`: {})", fault.kind, fault.refusal.as_ref()?))
    });
    let of_faults = format!("planned faults took effect{}", refusal.unwrap_or_default());
    let parts = [
        (answered(evidence, end_ns), operations, "planned operations were carried out"),
        (seconds.len(), busy_seconds, "seconds had a successful operation"),
        (proven, evidence.faults.len() as u64, &of_faults),
    ];
    let mut short =
        parts.into_iter().filter(|&(done, planned, _)| planned >= PLANNED_MIN && 3 * (done as u64) < planned);
    let (done, planned, what) = short.next()?;
    Some((
        done as f64 / planned as f64,
        format!("the run did far less than it planned: only {done} of {planned} {what}"),
    ))
}

#[cfg(test)]
mod tests {
    use rafture_checker::history::EventKind;
    use rafture_checker::verdict::Verdict;
    use rafture_reports::measure::RunHistory;
    use rafture_workloads::load::Gaps;
    use rafture_workloads::systems::maelstrom::MaelstromOptions;

    use super::super::tests::{history, set_faults, verdict};
    use super::*;
    use crate::run::traces::node_names;

    /// Operations in the seconds 1, 3 and 5 at these nodes. The second write fails.
    fn asked(nodes: [&'static str; 3]) -> RunHistory {
        let mut events = history(&[1000, 3000, 5000]);
        events.iter_mut().enumerate().for_each(|(at, event)| event.node = Some(nodes[at / 4].into()));
        events[5].kind = EventKind::Fail;
        RunHistory::of(&events)
    }

    #[test]
    fn a_run_that_did_not_reach_the_cluster_is_vacuous() {
        let judged = |history, gaps: Gaps| {
            verdict(|evidence| {
                (evidence.record.history, evidence.record.gaps) = (history, gaps);
                evidence.nodes = node_names(3);
            })
        };
        assert_eq!(judged(asked(["n1", "n2", "n1"]), Gaps::default()).0, Verdict::Valid);
        let (found, reasons) = judged(asked(["n1"; 3]), Gaps::default());
        assert!(
            found == Verdict::Vacuous && reasons[0].starts_with("no operation was sent to n2, n3"),
            "{reasons:?}"
        );
        let mut gaps = Gaps::default();
        gaps.silent_nodes.insert("n3".into());
        let (found, reasons) = judged(asked(["n1", "n2", "n3"]), gaps);
        assert!(
            found == Verdict::Vacuous && reasons[0].starts_with("n3 did not answer the last"),
            "{reasons:?}"
        );
    }

    #[test]
    fn a_run_whose_last_operations_got_no_answer_is_vacuous() {
        let gaps = Gaps { unfinished: 4, ..Gaps::default() };
        let (found, reasons) = verdict(|evidence| evidence.record.gaps = gaps);
        assert!(
            found == Verdict::Vacuous && reasons[0].starts_with("4 of the last operations"),
            "{reasons:?}"
        );
    }

    #[test]
    fn only_a_fault_of_the_node_itself_excuses_a_failure() {
        for (label, node, expected) in [
            ("kill", "n2", Verdict::Valid),
            ("partition:clients", "n2", Verdict::Valid),
            ("kill", "n1", Verdict::Invalid),
            ("partition:isolate", "n2", Verdict::Invalid),
        ] {
            let fault = FaultSpan {
                kind: label.split(':').next().expect("a kind").into(),
                label: label.into(),
                nodes: vec![node.into()],
                planned_ns: 2_000_000_000,
                applied_ns: Some(2_000_000_000),
                proven_ns: Some(2_000_000_000),
                undone_ns: Some(4_000_000_000),
                ..FaultSpan::default()
            };
            let (found, reasons) = verdict(|evidence| {
                evidence.record.history = asked(["n1", "n2", "n2"]);
                evidence.maelstrom =
                    MaelstromOptions::read(&[("availability".into(), "total".into())].into()).ok();
                set_faults(evidence, [fault]);
            });
            assert_eq!(found, expected, "{label}@{node}: {reasons:?}");
        }
    }
}
