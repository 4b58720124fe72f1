//! The verdict of a finished run: runs every checker and collects the reasons.
//!
//! `linearizability` judges what the clients saw, `raft-invariants` what the nodes traced, and `observer` and `replicas` what each node
//! answered about itself. Each returns a [`Check`]. The others find clusters that crash or do not serve. In the end, `owed` compares what they
//! have tested with what the plan has asked for.

mod check;
mod downtime;
mod durability;
mod faults;
mod histories;
mod invariants;
mod keys;
mod load;
mod machine;
mod misfits;
mod nodes;
mod observer;
mod operations;
mod outages;
mod owed;
mod parts;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use rafture_checker::assertions::Assertions;
use rafture_checker::consistency::Consistency;
use rafture_checker::history::History;
use rafture_checker::models::ModelKind;
use rafture_checker::raft::learners::Learners;
use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::earlier;
use rafture_reports::campaign::signature::Symptom;
use rafture_reports::counted;
use rafture_reports::fault::{FaultSpan, LeaderChange};
use rafture_reports::measure::RunHistory;
pub(super) use rafture_reports::results::findings::RECOVERY;
use rafture_reports::results::findings::{Finding, Hindrance, Proof, WORK};
use rafture_reports::results::violations::{Kind, Violation};
use rafture_reports::results::{CheckerResult, INTERRUPTION};
use rafture_workloads::history_writer::OnlineChecks;
use rafture_workloads::load::{Durability, Gaps, Replicas, ServiceProof};
use rafture_workloads::service::Streak;
use rafture_workloads::systems::maelstrom::MaelstromOptions;
use rafture_workloads::workload::Workload;
use serde_json::json;

use super::deaths::Deaths;
use super::own_checks::{self, Ended};
use super::plan::{Item, Owed};
use super::roll_call::Absent;
use super::starvation::Machine;
use super::traces::Traces;
pub(super) use check::Check;
pub(super) use downtime::Downtime;
use histories::linearizability;
use invariants::raft_invariants;
pub(super) use keys::{NO_SERVICE, dead_times};
pub(super) use nodes::excusing_fault;
pub(super) use observer::Observed;
use outages::{liveness, recovery};
pub(super) use owed::NO_NAMED_LOG;
pub(super) use parts::Parts;

/// Everything that the checkers judge.
pub(super) struct Evidence<'a> {
    /// What the clients recorded.
    pub(super) history: &'a RunHistory,
    /// Reads the same with all values: those of one workload, or all. That takes much more memory, and is not needed if the online
    /// check decided the history.
    pub(super) read_values: &'a (dyn Fn(Option<&str>) -> Result<History, String> + Sync),
    /// The online checks that followed the history while it grew.
    pub(super) online: &'a OnlineChecks,
    pub(super) workloads: &'a [Box<dyn Workload>],
    /// Whether a file of the user says what the answers of the system mean.
    pub(super) is_described: bool,
    /// Whether a program of the user reads those answers.
    pub(super) has_client_process: bool,
    /// What the history of a workload with this model must satisfy.
    pub(super) consistency_of: &'a (dyn Fn(ModelKind) -> Consistency + Sync),
    /// What the clients did not get done.
    pub(super) gaps: &'a Gaps,
    /// The times in which a key got no service.
    pub(super) streaks: &'a [Streak],
    /// The proof of service at the end. `None` if the run did not get so far.
    pub(super) service: Option<&'a ServiceProof>,
    /// What became of the keys that were written once, if they were read.
    pub(super) durability: Option<&'a Durability>,
    /// How long the clients were to send operations.
    pub(super) planned: Duration,
    /// The options of a program for Maelstrom. `None` for another system.
    pub(super) maelstrom: Option<MaelstromOptions>,
    /// The program that replaces the model of the workload.
    pub(super) model_program: Option<&'a str>,
    pub(super) own_checks: &'a [Ended],
    /// The assertions inside of the nodes.
    pub(super) assertions: &'a Assertions,
    /// What the nodes traced; `None` if nodes of this system write no traces.
    pub(super) traces: Option<&'a Traces>,
    /// Whether the nodes are our own, whose protocol and files are known.
    pub(super) is_built_in: bool,
    /// How to judge the samples of the run, if it has any.
    pub(super) observed: Option<&'a Observed<'a>>,
    /// The copies of the nodes at the end, if they were compared.
    pub(super) replicas: Option<&'a Replicas>,
    /// The elections that were traced or seen.
    pub(super) leaders: &'a [LeaderChange],
    pub(super) faults: &'a [FaultSpan],
    /// Kinds of faults in the schedule.
    pub(super) fault_kinds: &'a [String],
    /// The number of its attempts to reach a situation.
    pub(super) visits: u64,
    /// What the power losses assumed beyond ext4. A violation may depend on it.
    pub(super) assumptions: &'a [String],
    pub(super) deaths: &'a Deaths,
    /// The number of nodes for which an entry of `logs` has matched a file.
    pub(super) named_logs: u64,
    /// Whether an earlier run has shown that the description is right. It takes time to find out.
    pub(super) has_started_before: &'a (dyn Fn() -> bool + Sync),
    pub(super) downtime: &'a Downtime,
    /// The times in which the run has demanded no service: until the first write, and while the load was paused.
    pub(super) idle: &'a [Range<u64>],
    /// The wait for the first write, if it has reached its deadline. Then the schedule has not begun.
    pub(super) waited_in_vain: Option<Duration>,
    /// When all faults were healed; `None` if the run ended earlier.
    pub(super) healed_ns: Option<u64>,
    /// The start of the run, by the monotonic clock that the traces use.
    pub(super) clock_start_ns: u64,
    pub(super) nodes: &'a [String],
    pub(super) learners: &'a Learners,
    /// If the cluster has kinds of nodes or groups, they say which nodes it needs.
    pub(super) parts: Option<&'a Parts<'a>>,
    /// How long the cluster may take until an operation succeeds, while a majority of nodes is healthy.
    pub(super) serve_within: Duration,
    /// How long one election and the return of the clients take at most, if that is known. Then shorter outages count, too.
    pub(super) usual_failover: Option<Duration>,
    /// What the machine did to the run.
    pub(super) machine: &'a Machine,
    /// The nodes that did not answer in the end; `None` if they were not asked.
    pub(super) absent: Option<&'a [Absent]>,
    /// The operations per second that the load was to send, if it has a rate.
    pub(super) rate: Option<f64>,
    /// Time limit of each checker.
    pub(super) time_limit: Duration,
    /// How far the run came before the user stopped it, if so.
    pub(super) interruption: Option<String>,
    /// Why the suite could not finish the run, if so.
    pub(super) failure: Option<String>,
}

impl Evidence<'_> {
    /// When the first fault began; the largest number if there was none.
    fn first_fault_ns(&self) -> u64 {
        // A fault that was skipped has no time.
        self.faults.iter().map(|fault| fault.planned_ns).filter(|&ns| ns > 0).min().unwrap_or(u64::MAX)
    }

    /// For how long the clients were to be served before `end_ns`.
    fn busy_ns(&self, end_ns: u64) -> u64 {
        end_ns - self.idle.iter().map(|time| time.end.min(end_ns).saturating_sub(time.start)).sum::<u64>()
    }

    /// Whether the cluster must serve although these nodes do not.
    fn can_serve_without(&self, is_away: impl Fn(&String) -> bool) -> bool {
        let healthy = Vec::from_iter((0..self.nodes.len()).filter(|&node| !is_away(&self.nodes[node])));
        match self.parts {
            // After the healing, a whole cluster must serve, whatever its last status says.
            Some(parts) => {
                healthy.len() == self.nodes.len() || parts.groups.can_serve(None, &healthy) == Ok(true)
            }
            None => {
                self.learners.is_majority(self.nodes, self.history.last_event_ns(), &|node| !is_away(node))
            }
        }
    }

    /// Where clocks were changed, the times in the traces mean nothing.
    fn has_correct_clocks(&self) -> bool {
        !self.fault_kinds.iter().any(|kind| kind == CLOCK)
    }
}

/// The fault that changes clocks.
pub(super) const CLOCK: &str = "clock";

const OPERATIONS: &str = "operations";
pub(super) const FAULTS: &str = "faults";
pub(super) const DURABILITY: &str = "durability";
pub(super) const CRASHES: &str = "crashes";
pub(super) const LIVENESS: &str = "liveness";
pub(super) const OBSERVER: &str = "observer";
pub(super) const AVAILABILITY: &str = "availability";
const OWN_CHECKS: &str = "checks";
/// The name of the checker of traces.
pub(super) const INVARIANTS: &str = "raft-invariants";
/// The name under which the results show why the suite could not finish a run.
pub(super) const HARNESS: &str = "harness";
/// The violation of a cluster that does not serve after the faults.
pub(super) const NO_RECOVERY: &str = "no recovery";

/// The result of each check, by its name.
pub(super) type Checks = BTreeMap<String, Check>;
/// The same as `results.json` has them.
pub(super) type Checkers = BTreeMap<String, CheckerResult>;

/// Runs each checker that applies. Those that lack the evidence for an item of `owed` have not proved their property.
pub(super) fn judge(owed: &Owed, evidence: &Evidence<'_>) -> Checks {
    let failure = evidence.failure.as_ref();
    let failure = failure.map(|reason| (HARNESS.to_owned(), Check::unjudged(Hindrance::Harness, reason)));
    // A cluster that did not start has no history to judge. But its traces may show that a bug was the reason.
    if failure.is_some() && evidence.history.is_empty() {
        let invariants =
            evidence.traces.map(|traces| (INVARIANTS.to_owned(), raft_invariants(traces, evidence)));
        let broken = invariants.filter(|(_, check)| !check.finding.violations().is_empty());
        // Before its first start, a panic may as well come from a wrong flag in the description.
        let is_bug = evidence.deaths.has_panic && (evidence.has_started_before)();
        let panics = is_bug.then(|| (CRASHES.to_owned(), evidence.downtime.judge(evidence)));
        return failure.into_iter().chain(broken).chain(panics).collect();
    }
    // The checkers that take long run at the same time.
    let (histories, invariants) = std::thread::scope(|scope| {
        let invariants = evidence.traces.map(|traces| scope.spawn(|| raft_invariants(traces, evidence)));
        let histories: Vec<_> =
            evidence.workloads.iter().map(|workload| linearizability(evidence, &**workload)).collect();
        let crashed = |_| Check::unjudged(Hindrance::GaveUp, "the checker crashed: this is a bug in rafture");
        (histories, invariants.map(|invariants| invariants.join().unwrap_or_else(crashed)))
    });
    let is_totally_available = evidence.maelstrom.is_some_and(|options| options.is_totally_available);
    let (observer, of_observer) = observer::judge(evidence);
    // A checker without a result does not apply to this run.
    let all = [
        (OPERATIONS, Some(operations::judge(evidence))),
        (FAULTS, faults::judge(evidence, owed)),
        (CRASHES, Some(evidence.downtime.judge(evidence))),
        (LIVENESS, Some(liveness(evidence))),
        (RECOVERY, Some(recovery(evidence))),
        (DURABILITY, durability::judge(evidence)),
        (INVARIANTS, invariants),
        ("nodes", nodes::judge(evidence)),
        (rafture_reports::groups::GROUPS, parts::judge(evidence)),
        ("machine", machine::figures(evidence)),
        (OBSERVER, observer),
        ("replicas", observer::replicas(evidence)),
        ("load", load::reach(evidence)),
        (AVAILABILITY, is_totally_available.then(|| load::availability(evidence))),
        (OWN_CHECKS, (!evidence.own_checks.is_empty()).then(|| own_checks(evidence.own_checks))),
        ("assertions", (!evidence.assertions.is_empty()).then(|| assertions(evidence.assertions))),
        // What was not tested can have bugs, so such a run is never valid.
        (INTERRUPTION, evidence.interruption.as_ref().map(|why| Check::unjudged(Hindrance::GaveUp, why))),
    ];
    let named = all.into_iter().filter_map(|(name, check)| Some((name.to_owned(), check?)));
    let mut checks = named.chain(histories).chain(failure).collect();
    // Only the statuses of the run show which groups there are.
    let owed = owed.iter().cloned().chain(evidence.parts.into_iter().flat_map(Parts::owed)).collect();
    owed::settle(&owed, &mut checks, evidence.healed_ns.is_some());
    misfits::judge(evidence, &mut checks);
    evidence.downtime.explain(&mut checks);
    name_other_causes(evidence, &mut checks);
    if let Some(operations) = checks.get_mut(OPERATIONS) {
        operations.set(WORK, rounded(load::work(evidence)));
        operations.set("began_ms", evidence.idle.first().map_or(0, |wait| wait.end / 1_000_000));
        operations.remarks.extend(of_observer);
        operations.remarks.extend(durability::refusal(evidence));
    }
    if let Some(faults) = checks.get_mut(FAULTS).filter(|_| !evidence.assumptions.is_empty()) {
        let all = evidence.assumptions.join(", and that ");
        faults.set(
            "assumption",
            format!("a power loss took more than ext4 would, so the verdict assumes that {all}"),
        );
    }
    checks
}

pub(super) fn stored(checks: Checks) -> Checkers {
    checks.into_iter().map(|(name, check)| (name, check.stored())).collect()
}

/// The verdict of a run that accepts no violation.
pub(super) fn of(checkers: &Checkers) -> Verdict {
    let found = checkers.iter().flat_map(|(name, one)| Finding::of(name, one, &[]).violations().to_vec());
    Proof::of_checkers(checkers).verdict(&Symptom::each(found.collect()))
}

/// Says what else may be behind a violation: the description, or a thread that had died before.
fn name_other_causes(evidence: &Evidence<'_>, checks: &mut Checks) {
    let mut said = BTreeSet::new();
    let remark = |found: &Violation| {
        match found.kind {
        Kind::History | Kind::Rule if evidence.is_described && found.time_ns? < evidence.first_fault_ns() => Some(
            "this happened before any fault, so the description may be the cause (hint: `rafture doctor` tests whether the nodes form one cluster)".to_owned(),
        ),
        Kind::Liveness => {
            let node = evidence.deaths.found.first()?.node.as_ref()?;
            Some(format!("the missed time limit may be a consequence of what died at {node}"))
        }
        _ => None,
    }
    };
    for check in checks.values_mut() {
        let remark = check.finding.violations().iter().find_map(remark);
        check.remarks.extend(remark.filter(|remark| said.insert(remark.clone())));
    }
}

/// Why the run has its verdict, one sentence each.
pub(super) fn reasons(checkers: &Checkers) -> Vec<String> {
    let verdict = of(checkers);
    let decisive =
        checkers.iter().filter(|(_, checker)| checker.verdict == verdict && verdict != Verdict::Valid);
    let (consequences, mut causes): (Vec<_>, Vec<_>) = decisive.partition(|(name, checker)| {
        matches!(Finding::of(name, checker, &[]), Finding::Unjudged(why) if why.kind == Hindrance::Violation)
    });
    // A counterexample says more than a single key.
    causes.sort_by_key(|(name, _)| *name == DURABILITY);
    let of_checker = |(_, checker): (_, &CheckerResult)| {
        let failure = checker.failure().map(|failure| format!("{}: {}", failure.anomaly, failure.sentence));
        // The first one is that failure.
        let further = checker.found().into_iter().skip(1).filter(|_| failure.is_some());
        Vec::from_iter(
            failure.clone().into_iter().chain(further.map(|one| one.evidence)).chain(checker.sentences()),
        )
    };
    let faults = checkers.get(FAULTS).filter(|_| verdict == Verdict::Invalid);
    let assumption = faults.and_then(|faults| faults.typed().assumption());
    let named = if causes.is_empty() { consequences } else { causes };
    named.into_iter().flat_map(of_checker).chain(assumption.map(str::to_owned)).collect()
}

/// A check of the owner that did not work says nothing about the system. Others may go on.
fn own_checks(ended: &[Ended]) -> Check {
    let mut runs: BTreeMap<&str, u64> = BTreeMap::new();
    ended.iter().for_each(|check| *runs.entry(&check.name).or_default() += 1);
    let violation = |check: &Ended| match &check.finding {
        own_checks::Finding::Wrong(reason) => {
            let sentence = format!("`{}` failed at {:.3} s: {reason}", check.name, check.at_ns as f64 / 1e9);
            Some(earlier::with_signature(
                Violation::new(Kind::Checks, &check.name, sentence).at(None, Some(check.at_ns)),
            ))
        }
        _ => None,
    };
    let broken = |check: &Ended| match &check.finding {
        own_checks::Finding::Broken(why) => Some(format!("the check `{}` did not work: {why}", check.name)),
        _ => None,
    };
    let (seen, mut names) = (counted(ended.len() as u64, "call"), BTreeSet::new());
    let mut check = match ended.iter().find_map(broken) {
        Some(reason) => Check::unjudged(Hindrance::Harness, reason).having_seen(seen),
        None => Check::proved(ended.len() as u64, seen),
    };
    runs.iter().for_each(|(&name, &count)| check.tested(Item::Check(name.into()), count, None));
    let found = ended.iter().filter_map(violation).filter(|one| names.insert(one.name.clone()));
    check.unless(found.collect()).with(json!({ "runs": runs }))
}

fn assertions(assertions: &Assertions) -> Check {
    let seen = counted(assertions.len() as u64, "assertion");
    let check = match &assertions.untested()[..] {
        [] => Check::proved(assertions.len() as u64, seen),
        untested => {
            let reason = format!("the run did not test the assertions: {}", untested.join(", "));
            Check::unjudged(Hindrance::TooLittle, reason).having_seen(seen)
        }
    };
    let failed = assertions
        .failed()
        .map(|one| Violation::new(Kind::Assertions, &one.message, &one.sentence).at(Some(&one.node), None));
    check
        .unless(failed.map(earlier::with_signature).collect())
        .with(json!({ "assertions": assertions.len() }))
}

/// Rounds to three decimal places, for readers of the report.
fn rounded(number: f64) -> f64 {
    (number * 1e3).round() / 1e3
}

/// Nodes that lost synced data to a fault. That such data is missing is not a violation of the node.
fn forgetful(faults: &[FaultSpan]) -> BTreeSet<String> {
    faults.iter().filter(|fault| fault.loses_synced_data).flat_map(|fault| fault.nodes.clone()).collect()
}
