//! Judges a finished run: runs every checker on the [`Evidence`], and collects the reasons of the verdict.
//!
//! `linearizability` judges what the clients saw, `raft-invariants` what the nodes traced, and `observer` and `replicas` what each node
//! answered about itself. Each returns a [`Check`]. The others find clusters that crash or do not serve. In the end, `owed` compares what they
//! have tested with what the plan has asked for.

mod check;
mod downtime;
mod durability;
mod evidence;
mod faults;
mod histories;
pub(super) mod images;
mod invariants;
mod keys;
mod load;
mod machine;
mod misfits;
mod missed_writes;
mod nodes;
mod observer;
mod operations;
mod outages;
mod owed;
mod own;
mod parts;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rafture_checker::summary::{CheckResult, ReasonKind};
use rafture_checker::verdict::Verdict;
pub(super) use rafture_reports::results::RECOVERY;
use rafture_reports::results::violations::{Kind, Violation};
use rafture_reports::results::{INTERRUPTION, StoredCheck, StoredChecks, summary};

use super::plan::Owed;
use super::{has_started_before, traces};
use check::Check;
pub(super) use downtime::Downtime;
pub(super) use evidence::Evidence;
pub(super) use faults::stored_point;
use histories::linearizability;
pub use images::IMAGES;
use invariants::raft_invariants;
pub(super) use nodes::excusing_fault;
use outages::{liveness, recovery};
pub(super) use owed::NO_NAMED_LOG;
use parts::Parts;

const OPERATIONS: &str = "operations";
const FAULTS: &str = "faults";
pub(super) const DURABILITY: &str = "durability";
pub(super) const CRASHES: &str = "crashes";
pub(super) const LIVENESS: &str = "liveness";
pub(super) const OBSERVER: &str = "observer";
pub(super) const AVAILABILITY: &str = "availability";
const OWN_CHECKS: &str = "checks";
const LOAD: &str = "load";
const NODES: &str = "nodes";
const GROUPS: &str = "groups";
/// The name of the checker of traces.
pub(super) const INVARIANTS: &str = "raft-invariants";
/// The name under which the results show why the suite could not finish a run.
pub(super) const HARNESS: &str = "harness";
/// The violation of a cluster that does not serve after the faults.
pub(super) const NO_RECOVERY: &str = "no recovery";

/// The result of each check, by its name.
type Checks = BTreeMap<String, Check>;

/// Runs each checker that applies. Those that lack the evidence for an item of `owed` have not passed.
pub(super) fn judge(owed: &Owed, evidence: &Evidence) -> StoredChecks {
    let record = &evidence.record;
    let failure = record.failure.as_ref();
    let failure = failure.map(|error| Check::inconclusive(ReasonKind::Harness, error.to_string()));
    if failure.is_some() && record.history.is_empty() {
        return stored(before_the_start(evidence, failure));
    }
    // The checkers that take long run at the same time.
    let (histories, invariants) = std::thread::scope(|scope| {
        let invariants = scope.spawn(|| raft_invariants(evidence));
        let histories: Vec<_> =
            evidence.workloads.iter().map(|workload| linearizability(evidence, &**workload)).collect();
        let bug = "the checker crashed: this is a bug in rafture";
        (histories, invariants.join().unwrap_or_else(|_| Some(Check::inconclusive(ReasonKind::GaveUp, bug))))
    });
    let (observer, of_observer) = observer::judge(evidence);
    let remarks = of_observer.into_iter().chain(durability::refusal(evidence));
    // A checker without a result does not apply to this run.
    let mut checks = named([
        (OPERATIONS, Some(operations::judge(evidence).remarking(remarks))),
        (FAULTS, faults::judge(evidence, owed)),
        (CRASHES, Some(downtime::crashes(evidence))),
        (LIVENESS, Some(liveness(evidence))),
        (RECOVERY, Some(recovery(evidence))),
        (DURABILITY, durability::judge(evidence)),
        (INVARIANTS, invariants),
        (NODES, nodes::judge(evidence)),
        (GROUPS, parts::judge(evidence)),
        ("machine", machine::figures(&record.machine)),
        (OBSERVER, observer),
        ("replicas", observer::replicas(evidence)),
        (LOAD, load::reach(evidence)),
        ("messages", load::messages(evidence)),
        (AVAILABILITY, load::availability(evidence)),
        (OWN_CHECKS, own::checks(&record.own_checks)),
        ("assertions", own::assertions(&traces::assertions(&evidence.folder, evidence.nodes.len()))),
        (INTERRUPTION, interruption(evidence)),
        (HARNESS, failure),
    ]);
    checks.extend(histories);
    // Only the statuses of the run show which groups there are.
    let of_parts = evidence.parts.iter().filter(|_| record.start.is_none()).flat_map(Parts::owed);
    let owed = owed.iter().cloned().chain(of_parts).collect();
    owed::settle(&owed, &mut checks, record.healed_ns.is_some());
    record.start.iter().for_each(|start| images::only_after(start, &mut checks));
    misfits::judge(evidence, &mut checks);
    record.downtime.explain(&mut checks);
    name_other_causes(evidence, &mut checks);
    stored(checks)
}

/// The verdict of a run that accepts no violation.
pub(super) fn of(checkers: &StoredChecks) -> Verdict {
    summary(checkers).verdict(checkers.values().flat_map(|checker| &checker.found))
}

/// Why the run has its verdict, one sentence each.
pub(super) fn reasons(checkers: &StoredChecks) -> Vec<String> {
    let verdict = of(checkers);
    let decisive =
        checkers.iter().filter(|(_, checker)| checker.verdict == verdict && verdict != Verdict::Valid);
    let (consequences, mut causes): (Vec<_>, Vec<_>) = decisive.partition(
        |(_, checker)| matches!(checker.result(), CheckResult::Inconclusive(why) if why.kind == ReasonKind::Violation),
    );
    // A counterexample says more than a single key.
    causes.sort_by_key(|(name, _)| *name == DURABILITY);
    let of_checker = |(_, checker): (_, &StoredCheck)| {
        let drawn = checker.counterexample.as_ref().map(|one| format!("{}: {}", one.anomaly, one.sentence));
        // The first violation is that counterexample.
        let further = checker.found.iter().skip(1).filter(|_| checker.counterexample.is_some());
        let further = further.map(|one| one.evidence.clone());
        Vec::from_iter(drawn.into_iter().chain(further).chain(checker.sentences()))
    };
    let assumption = checkers.values().find_map(|checker| checker.figures.assumption.clone());
    let named = if causes.is_empty() { consequences } else { causes };
    named.into_iter().flat_map(of_checker).chain(assumption.filter(|_| verdict == Verdict::Invalid)).collect()
}

/// A cluster that did not start has no history to judge. But its traces or a panic may show that a bug was the reason.
fn before_the_start(evidence: &Evidence, failure: Option<Check>) -> Checks {
    // Before its first start, a panic may as well come from a wrong flag in the description.
    let is_bug = evidence.record.deaths.has_panic && has_started_before(&evidence.arguments);
    named([
        (HARNESS, failure),
        (INVARIANTS, raft_invariants(evidence).filter(|check| !check.result.violations().is_empty())),
        (CRASHES, is_bug.then(|| downtime::crashes(evidence))),
    ])
}

/// Says how far the run came, if the user has stopped it. What was not tested can have bugs, so such a run is never valid.
fn interruption(evidence: &Evidence) -> Option<Check> {
    let stopped_ns = evidence.record.stopped_ns?.saturating_sub(evidence.began_ns());
    let (stopped, limit) = (Duration::from_nanos(stopped_ns).as_secs_f64(), evidence.planned.as_secs_f64());
    let sentence = match stopped < limit {
        true => format!("stopped after {stopped:.1} s of {limit:.1} s"),
        false => format!("stopped after {stopped:.1} s, before the last reads were done"),
    };
    Some(Check::inconclusive(ReasonKind::GaveUp, sentence))
}

/// Says what else may be behind a violation: the description, or a thread that had died before.
fn name_other_causes(evidence: &Evidence, checks: &mut Checks) {
    let mut said = BTreeSet::new();
    let remark = |found: &Violation| {
        match found.kind {
        Kind::History | Kind::Rule if evidence.is_described && found.time_ns? < evidence.first_fault_ns() => Some(
            "this happened before any fault, so the description may be the cause (hint: `rafture doctor` tests whether the nodes form one cluster)".to_owned(),
        ),
        Kind::Liveness => {
            let node = evidence.record.deaths.found.first()?.node.as_ref()?;
            Some(format!("the missed time limit may be a consequence of what died at {node}"))
        }
        _ => None,
    }
    };
    for check in checks.values_mut() {
        let remark = check.result.violations().iter().find_map(remark);
        check.remarks.extend(remark.filter(|remark| said.insert(remark.clone())));
    }
}

fn named(checks: impl IntoIterator<Item = (&'static str, Option<Check>)>) -> Checks {
    checks.into_iter().filter_map(|(name, check)| Some((name.to_owned(), check?))).collect()
}

fn stored(checks: Checks) -> StoredChecks {
    checks.into_iter().map(|(name, check)| (name, check.stored())).collect()
}

/// Rounds to three decimal places, for readers of the report.
fn rounded(number: f64) -> f64 {
    (number * 1e3).round() / 1e3
}
