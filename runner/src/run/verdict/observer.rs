//! The results of the checkers that look at the state of each node from outside. The rules are in [`rafture_checker::raft::samples`].

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rafture_checker::raft::samples::{
    self, Circumstances, Disturbance, Harm, Outcome, Promise, Promises, Transfer,
};
use rafture_checker::summary::ReasonKind;
use rafture_nemesis::fault::{FaultKind, Simulated, Target};
use rafture_reports::counted;
use rafture_reports::fault::FaultSpan;
use rafture_reports::results::violations::{Kind, Violation};
use rafture_workloads::load::Replicas;
use serde_json::json;

use super::machine::{Slowness, blame};
use super::outages::crashed;
use super::{Check, Evidence, rounded};
use crate::run::observation;
use crate::run::plan::Item;

/// A report has so many keys whose copies differ.
const DIFFERENCES_MAX: usize = 5;

/// What is needed to judge the samples of a run.
#[derive(Default)]
pub(super) struct Observed {
    pub(super) promises: Promises,
    /// How long the cluster is asked to move its leadership.
    pub(super) command_time: Duration,
    /// How long a healthy node may stay behind without any progress.
    pub(super) catch_up: Duration,
    pub(super) election_timeout: Option<Duration>,
}

/// The result, or a remark if the statuses allow no check. Neither if the run had no observer.
pub(super) fn judge(evidence: &Evidence) -> (Option<Check>, Option<String>) {
    let is_wanted = evidence.parts.as_ref().is_none_or(|parts| parts.are_checked);
    let checked = is_wanted.then(|| check(evidence, &circumstances(evidence))).flatten();
    let Some(mut outcome) = checked else { return (None, None) };
    let found = Vec::from_iter(outcome.violations.iter().map(|broken| judged(broken, evidence)));
    // The results have them under `found`.
    outcome.violations.clear();
    let gap = gap(&outcome);
    let rest = (!outcome.blind.is_empty() || is_blind(&outcome)).then(|| without_restarts(evidence));
    let rest = rest.flatten();
    let is_blind = is_blind(&outcome) && rest.as_ref().is_none_or(is_blind);
    let checked = BTreeSet::from_iter(rest.iter().chain([&outcome]).flat_map(|one| &one.checked));
    let mut check = match gap {
        // A run that a violation has ended early says nothing about the status.
        Some(gap) if is_blind && evidence.record.healed_ns.is_none() => {
            Check::inconclusive(ReasonKind::Violation, gap)
        }
        Some(gap) if is_blind => Check::inconclusive(ReasonKind::TooLittle, gap),
        gap if checked.is_empty() && found.is_empty() => return (None, gap),
        gap => {
            // A busy machine extends the limit for catching up beyond the end of the run. These sentences show such a node anyway.
            let remarks = gap
                .into_iter()
                .chain(evidence.record.ending.behind.iter().cloned())
                .filter(|_| found.is_empty());
            Check::passed((checked.len() + found.len()) as u64, seen(&outcome)).remarking(remarks)
        }
    };
    for &promise in outcome.blind.iter().filter(|_| evidence.record.healed_ns.is_some()) {
        let why =
            format!("`{}` was not checked: the status was missing for most of the run", promise.title());
        check.tested(Item::Promise(promise), 0, Some(why));
    }
    checked.into_iter().for_each(|&promise| check.tested(Item::Promise(promise), 1, None));
    let limit = json!({ "catch_up_limit_s": rounded(evidence.observed.catch_up.as_secs_f64()) });
    (Some(check.having_seen(seen(&outcome)).unless(found).showing(json!(outcome)).showing(limit)), None)
}

fn check(evidence: &Evidence, circumstances: &Circumstances) -> Option<Outcome> {
    let answers = &mut observation::answers(&evidence.folder)?;
    let Some(parts) = &evidence.parts else { return Some(samples::check(answers, circumstances)) };
    let mut outcome = samples::check_groups(answers, &parts.groups.for_checks(), circumstances);
    outcome.samples.extend(parts.groups.silent_nodes().into_iter().map(|node| (node, 0)));
    Some(outcome)
}

fn is_blind(outcome: &Outcome) -> bool {
    outcome.checked.is_empty() && (!outcome.blind.is_empty() || !silent_nodes(outcome).is_empty())
}

/// The outcome if a slow restart counts as part of its fault, because a node has no status while it starts. `None` if no restart was slow.
fn without_restarts(evidence: &Evidence) -> Option<Outcome> {
    let restart_ns = Some(evidence.record.downtime.allowance().as_nanos() as u64).filter(|ns| *ns > 0)?;
    let mut circumstances = circumstances(evidence);
    for stop in circumstances.disturbances.iter_mut().filter(|one| matches!(one.harm, Harm::Stop)) {
        stop.time.end = stop.time.end.saturating_add(restart_ns);
    }
    check(evidence, &circumstances)
}

/// The machine can excuse a violation only if its check has a time limit.
fn judged(broken: &samples::BrokenPromise, evidence: &Evidence) -> Violation {
    use Promise::{Calm, CatchUp, CheckQuorum, Members, PreVote, Transfer};
    /// A violation with a single time was caused in about this time around it.
    const AROUND_NS: u64 = 1_000_000_000;
    let times = broken.times_ns.iter().copied();
    let [first_ns, last_ns] = [times.clone().min(), times.max()].map(Option::unwrap_or_default);
    let time = if first_ns < last_ns {
        first_ns..last_ns
    } else {
        first_ns.saturating_sub(AROUND_NS)..last_ns + AROUND_NS
    };
    let violation = Violation::of_rule(broken.invariant.name(), &broken.sentence)
        .at(broken.nodes.first().map(|node| &**node), Some(last_ns))
        .during([first_ns, last_ns]);
    let first = broken.times_ns.iter().zip(&broken.nodes).min().map(|(_, node)| node.clone());
    let violation =
        Violation { first_node: first.filter(|first| violation.node.as_ref() != Some(first)), ..violation };
    let is_timed = matches!(broken.invariant, Calm | CatchUp | CheckQuorum | Members | PreVote | Transfer);
    if is_timed {
        // More time makes up for a busy machine only where a node has work to finish.
        let limit = if matches!(broken.invariant, CatchUp | Members | CheckQuorum) {
            evidence.observed.catch_up
        } else {
            Duration::MAX
        };
        Slowness { time, limit, violation }.judged(evidence)
    } else {
        violation
    }
}

/// The nodes that never gave a status.
fn silent_nodes(outcome: &Outcome) -> Vec<&str> {
    outcome.samples.iter().filter(|(_, count)| **count == 0).map(|(node, _)| node.as_str()).collect()
}

/// What the observer was not able to check, if anything.
fn gap(outcome: &Outcome) -> Option<String> {
    let (silent, hint) = (silent_nodes(outcome).join(" "), "hint: `rafture doctor` tries a description");
    if !silent.is_empty() {
        return Some(format!("the observer got no status from {silent} ({hint})"));
    }
    if !outcome.blind.is_empty() {
        let blind =
            Vec::from_iter(outcome.blind.iter().map(|promise| format!("`{}`", promise.title()))).join(", ");
        return Some(format!(
            "the observer has not checked {blind}: the status was missing for more than half of the run"
        ));
    }
    let nothing = "the observer has checked no rule (hint: `rafture doctor` lists what each further part of the status and each promise would check)";
    outcome.checked.is_empty().then(|| nothing.into())
}

/// The samples, and the checks by the share of the run that they have seen.
fn seen(outcome: &Outcome) -> String {
    let mut by_share: BTreeMap<u64, Vec<&str>> = BTreeMap::new();
    for (promise, share) in &outcome.seen_shares {
        by_share.entry((100.0 * share).round() as u64).or_default().push(promise.title());
    }
    let shares = by_share
        .iter()
        .rev()
        .map(|(percent, names)| format!("; {percent} % of the run for {}", names.join(", ")));
    let nothing = if outcome.checked.is_empty() { "; no rule was checked" } else { "" };
    shares.fold(counted(outcome.samples.values().sum(), "sample") + nothing, |text, share| text + &share)
}

fn circumstances(evidence: &Evidence) -> Circumstances {
    let mut all = Circumstances::default();
    (all.nodes, all.promises) = (evidence.nodes.clone(), evidence.observed.promises.clone());
    all.learners = evidence.record.learners.clone();
    all.has_data_loss = !evidence.forgetful().is_empty();
    (all.election_timeout, all.end_ns) =
        (evidence.observed.election_timeout, evidence.record.history.last_event_ns());
    if evidence.has_correct_clocks() && evidence.record.failure.is_none() {
        all.catch_up = evidence.observed.catch_up;
    }
    // A fault that was skipped has no time.
    for fault in evidence.faults.iter().filter(|fault| fault.planned_ns > 0) {
        let kind = FaultKind::recorded(&fault.kind);
        if kind.simulated == Some(Simulated::Transfer) {
            let end = fault
                .applied_ns
                .unwrap_or(fault.planned_ns + evidence.observed.command_time.as_nanos() as u64);
            // A busy machine may need longer.
            let is_done = fault.applied_ns.is_some() || evidence.record.machine.is_overloaded();
            all.transfers.push(Transfer { time: fault.planned_ns..end, is_done });
        } else if !fault.affected.is_empty() && !fault.label.starts_with("partition:clients") {
            let time = fault.planned_ns..fault.undone_ns.unwrap_or(u64::MAX);
            all.disturbances.push(Disturbance {
                time,
                nodes: fault.affected.clone(),
                harm: harm(fault, kind, evidence.parts.is_some()),
            });
        }
    }
    all.disturbances.extend(evidence.record.downtime.disruptions().map(|down| Disturbance {
        time: down.from_ns..down.undone_ns.unwrap_or(u64::MAX),
        nodes: down.affected.to_vec(),
        harm: Harm::Stop,
    }));
    all
}

/// With `has_parts`, the smaller side of a partition may have the majority of a group.
fn harm(fault: &FaultSpan, kind: FaultKind, has_parts: bool) -> Harm {
    /// The ledger has the end of a partition only after the links work again.
    const HEALING_NS: u64 = 100_000_000;
    let shapes = if has_parts { &["isolate"][..] } else { &["isolate", "halves", "one-way"] };
    let is_split = shapes.iter().any(|shape| fault.label.starts_with(&format!("partition:{shape}")));
    let is_member_missing = matches!(kind.simulated, Some(Simulated::Membership | Simulated::Wipe));
    // A single link has this shape too, and cuts nobody off.
    let is_link =
        fault.label.split_once('@').is_some_and(|(_, target)| matches!(target.parse(), Ok(Target::Link(_))));
    match fault.proven_ns.zip(fault.undone_ns).filter(|_| is_split && !is_link) {
        Some((from, until)) => Harm::Cut(from..until.saturating_sub(HEALING_NS)),
        None if kind.stops_nodes || is_member_missing => Harm::Stop,
        None => Harm::Slow,
    }
}

/// The comparison of the copies at the end. A node that has lost synced data, crashed or is no member may stay behind for ever.
pub(super) fn replicas(evidence: &Evidence) -> Option<Check> {
    let Replicas { equal, open, differences, odd_node, .. } = evidence.record.ending.replicas.as_ref()?;
    let is_whole =
        evidence.faults.iter().all(|fault| fault.applied_ns.is_none() || fault.undone_ns.is_some());
    let is_judged = is_whole && evidence.forgetful().is_empty() && crashed(evidence) == 0;
    // A starved node may still be catching up. The comparison is the end of the run.
    let time = evidence.record.history.last_event_ns()..u64::MAX;
    let slow = differences.iter().take(if is_judged { DIFFERENCES_MAX } else { 0 });
    let slow = slow.map(|sentence| Slowness {
        time: time.clone(),
        limit: evidence.serve_within,
        violation: Violation::new(Kind::Rule, "state", sentence).at(odd_node.as_deref(), Some(time.start)),
    });
    let (all, left) =
        (equal + open + differences.len(), open + if is_judged { 0 } else { differences.len() });
    let seen = format!("{} of {} at all nodes", all - left, counted(all as u64, "key"));
    let sentence = format!("the copies of {left} of {all} keys could not be compared");
    let mut check = match 2 * left > all {
        true if is_judged => Check::inconclusive(ReasonKind::TooLittle, sentence),
        true if crashed(evidence) > 0 => Check::inconclusive(ReasonKind::Violation, sentence),
        _ if left == all => return None,
        _ => Check::passed((all - left) as u64, &seen).remarking((left > 0).then_some(sentence)),
    };
    check.tested(Item::Promise(Promise::State), (all - left) as u64, None);
    Some(
        check
            .having_seen(seen)
            .unless(blame(evidence, slow.collect()))
            .showing(json!({ "equal_keys": equal })),
    )
}

#[cfg(test)]
mod tests {
    use rafture_checker::verdict::Verdict;
    use rafture_reports::measure::RunHistory;
    use rafture_workloads::observer::SAMPLES;

    use super::super::tests::{history, set_faults, verdict};
    use super::*;
    use crate::run::traces::node_names;

    #[test]
    fn a_status_that_is_missing_only_during_a_restart_leaves_the_run_valid() {
        // The only node gives its status in the first and the last second of 20.
        let line = |tenth: u64| {
            let time = tenth * 100_000_000;
            json!({ "time": time, "asked": time, "node": "n1", "life": 1, "disk": 0, "sample": { "term": 1 } }).to_string() + "\n"
        };
        let samples = String::from_iter((0..10).chain(190..200).map(line));
        for (kind, restart_s, is_blind) in
            [("kill", 17, false), ("power-loss", 17, false), ("kill", 4, true), ("delay", 17, true)]
        {
            let fault = FaultSpan {
                kind: kind.into(),
                affected: node_names(1),
                planned_ns: 1_000_000_000,
                undone_ns: Some(2_000_000_000),
                ..FaultSpan::default()
            };
            let (found, reasons) = verdict(|evidence| {
                std::fs::write(evidence.folder.join(SAMPLES), &samples).expect("a file");
                evidence.record.history = RunHistory::of(&history(&[1, 5000, 12_000, 20_000]));
                evidence.record.downtime.slow_restart = Some(("n1".into(), Duration::from_secs(restart_s)));
                evidence.observed.catch_up = Duration::from_secs(20);
                set_faults(evidence, [fault]);
            });
            assert_eq!(
                found,
                if is_blind { Verdict::Vacuous } else { Verdict::Valid },
                "{kind}, {restart_s} s: {reasons:?}"
            );
        }
    }
}
