//! The results of the checkers that look at the state of each node from outside. The rules are in [`rafture_checker::samples`].

use std::path::Path;
use std::time::Duration;

use rafture_checker::samples::{self, Circumstances, Disturbance, Harm, Promises, Transfer};
use rafture_checker::verdict::Verdict;
use rafture_nemesis::fault::{FaultKind, Simulated, Target};
use rafture_reports::fault::FaultSpan;
use rafture_reports::results::{CheckerResult, REMARKS};
use rafture_workloads::load::Replicas;
use serde_json::json;

use super::{Evidence, because, forgetful, result, rounded, violations};
use crate::run::observation;

/// A report has so many keys whose copies differ.
const DIFFERENCES_MAX: usize = 5;

/// What is needed to judge the samples of a run.
pub(in crate::run) struct Observed<'a> {
    /// The folder of the run.
    pub(in crate::run) run: &'a Path,
    pub(in crate::run) promises: Promises,
    /// How long the cluster is asked to move its leadership.
    pub(in crate::run) command_time: Duration,
    /// How long a healthy node may stay behind without any progress.
    pub(in crate::run) catch_up: Duration,
    pub(in crate::run) election_timeout: Option<Duration>,
}

/// `None` if the run had no observer.
pub(super) fn judge(evidence: &Evidence<'_>) -> Option<CheckerResult> {
    let observed = evidence.observed?;
    let mut outcome =
        samples::check(&mut observation::answers(observed.run)?, &circumstances(evidence, observed));
    // As in traces, so that reports find the place.
    let times = outcome.violations.iter_mut().flat_map(|violation| &mut violation.times_ns);
    times.for_each(|time| *time += evidence.clock_start_ns);
    let verdict = if outcome.violations.is_empty() { Verdict::Valid } else { Verdict::Invalid };
    let mut judged = result(verdict, json!(outcome));
    judged.details.insert("catch_up_limit_s".into(), json!(rounded(observed.catch_up.as_secs_f64())));
    let silent = outcome.samples.iter().filter(|(_, count)| **count == 0).map(|(node, _)| node.as_str());
    let silent = Vec::from_iter(silent).join(" ");
    if !silent.is_empty() {
        let sentence =
            format!("the observer got no status from {silent} (hint: `rafture doctor` tries a description)");
        // A run that a violation has ended early says nothing about the status.
        if verdict == Verdict::Valid && evidence.healed_ns.is_some() && outcome.checked.is_empty() {
            return Some(because(Verdict::Vacuous, sentence));
        }
        judged.details.insert(REMARKS.into(), json!([sentence]));
    } else if verdict == Verdict::Valid && outcome.checked.is_empty() {
        let sentence = "the observer has checked nothing: the status has too few parts, or the system makes no promise about it";
        judged.details.insert(REMARKS.into(), json!([sentence]));
    }
    Some(judged)
}

fn circumstances(evidence: &Evidence<'_>, observed: &Observed<'_>) -> Circumstances {
    let mut all = Circumstances::default();
    (all.nodes, all.promises) = (evidence.nodes.to_vec(), observed.promises.clone());
    all.has_data_loss = !forgetful(evidence.faults).is_empty();
    all.election_timeout = observed.election_timeout;
    if evidence.has_correct_clocks() && evidence.failure.is_none() {
        all.catch_up = observed.catch_up;
    }
    // A fault that was skipped has no time.
    for fault in evidence.faults.iter().filter(|fault| fault.planned_ns > 0) {
        let Ok(kind) = fault.kind.parse::<FaultKind>() else { continue };
        if kind.simulated == Some(Simulated::Transfer) {
            let end = fault.applied_ns.unwrap_or(fault.planned_ns + observed.command_time.as_nanos() as u64);
            // A busy machine may need longer.
            let is_done = fault.applied_ns.is_some() || evidence.is_overloaded;
            all.transfers.push(Transfer { time: fault.planned_ns..end, is_done });
        } else if !fault.affected.is_empty() && !fault.label.starts_with("partition:clients") {
            let time = fault.planned_ns..fault.undone_ns.unwrap_or(u64::MAX);
            all.disturbances.push(Disturbance {
                time,
                nodes: fault.affected.clone(),
                harm: harm(fault, kind),
            });
        }
    }
    all.disturbances.extend(evidence.downtime.disruptions().map(|down| Disturbance {
        time: down.from_ns..down.undone_ns.unwrap_or(u64::MAX),
        nodes: down.affected.to_vec(),
        harm: Harm::Stop,
    }));
    all
}

fn harm(fault: &FaultSpan, kind: FaultKind) -> Harm {
    /// The ledger has the end of a partition only after the links work again.
    const HEALING_NS: u64 = 100_000_000;
    let is_split = ["isolate", "halves", "one-way"]
        .iter()
        .any(|shape| fault.label.starts_with(&format!("partition:{shape}")));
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
pub(super) fn replicas(evidence: &Evidence<'_>) -> Option<CheckerResult> {
    let Replicas { equal, open, differences, .. } = evidence.replicas?;
    let is_whole =
        evidence.faults.iter().all(|fault| fault.applied_ns.is_none() || fault.undone_ns.is_some());
    let is_judged = is_whole && forgetful(evidence.faults).is_empty() && evidence.crashes.is_empty();
    let mut judged =
        violations(&differences[..if is_judged { differences.len().min(DIFFERENCES_MAX) } else { 0 }]);
    judged.details.insert("equal_keys".into(), json!(equal));
    let left = open + if is_judged { 0 } else { differences.len() };
    if left > 0 {
        judged
            .details
            .insert(REMARKS.into(), json!([format!("the copies of {left} keys could not be compared")]));
    }
    Some(judged)
}
