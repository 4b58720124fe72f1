//! The verdict of a finished run: runs every checker and collects the reasons.
//!
//! `linearizability` judges what the clients saw, `raft-invariants` what the nodes traced, and `observer` and `replicas` what each node
//! answered about itself. The others find clusters that crash or do not serve, and runs that were not able to find a bug.

mod downtime;
mod histories;
mod load;
mod misfits;
mod observer;
mod outages;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rafture_checker::assertions::Assertions;
use rafture_checker::consistency::Consistency;
use rafture_checker::history::History;
use rafture_checker::invariants::{self, Circumstances};
use rafture_checker::models::ModelKind;
use rafture_checker::statistics::{self, Counts};
use rafture_checker::verdict::Verdict;
use rafture_nemesis::disk::ASSUMES;
use rafture_nemesis::injector::DECLINED;
use rafture_reports::fault::{FaultSpan, LeaderChange};
use rafture_reports::measure::{RunHistory, fault_counts, operation_counts};
use rafture_reports::results::{CheckerResult, FaultCount, INTERRUPTION};
use rafture_workloads::history_writer::OnlineChecks;
use rafture_workloads::load::{Gaps, Replicas};
use rafture_workloads::operation::{Completion, Unexpected};
use rafture_workloads::systems::maelstrom::MaelstromOptions;
use rafture_workloads::workload::Workload;
use serde_json::{Value, json};

use super::own_checks::{Ended, Finding};
use super::traces::{Traces, final_logs, node_of};
pub(super) use downtime::Downtime;
use histories::linearizability;
pub(super) use observer::Observed;
use outages::{healthy_times, liveness, recovery};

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
    /// What the history of a workload with this model must satisfy.
    pub(super) consistency_of: &'a (dyn Fn(ModelKind) -> Consistency + Sync),
    /// What the clients did not get done.
    pub(super) gaps: &'a Gaps,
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
    /// One sentence for each node that ended by itself.
    pub(super) crashes: &'a [String],
    pub(super) downtime: &'a Downtime,
    /// When all faults were healed; `None` if the run ended earlier.
    pub(super) healed_ns: Option<u64>,
    /// The start of the run, by the monotonic clock that the traces use.
    pub(super) clock_start_ns: u64,
    pub(super) nodes: &'a [String],
    /// How long the cluster may take until an operation succeeds, while a majority of nodes is healthy.
    pub(super) serve_within: Duration,
    /// How long one election and the return of the clients take at most, if that is known. Then shorter outages count, too.
    pub(super) usual_failover: Option<Duration>,
    /// Whether the machine was so busy that the system may not be able to serve in time.
    pub(super) is_overloaded: bool,
    /// Time limit of each checker.
    pub(super) time_limit: Duration,
    /// How far the run came before the user stopped it, if so.
    pub(super) interruption: Option<String>,
    /// Why the suite could not finish the run, if so.
    pub(super) failure: Option<String>,
}

impl Evidence<'_> {
    /// Where clocks were changed, the times in the traces mean nothing.
    fn has_correct_clocks(&self) -> bool {
        !self.fault_kinds.iter().any(|kind| kind == CLOCK)
    }
}

/// The fault that changes clocks.
const CLOCK: &str = "clock";

/// The detail of the checker `faults` that says what its power losses assumed.
const ASSUMPTION: &str = "assumption";

/// The name of the checker of traces.
pub(super) const INVARIANTS: &str = "raft-invariants";
/// The name under which the results show why the suite could not finish a run.
pub(super) const HARNESS: &str = "harness";

/// The result of each checker, by its name.
pub(super) type Checkers = BTreeMap<String, CheckerResult>;

pub(super) fn judge(evidence: &Evidence<'_>) -> Checkers {
    let failure = evidence.failure.as_ref();
    let failure = failure.map(|reason| (HARNESS.to_owned(), because(Verdict::Harness, reason.clone())));
    // A cluster that did not start has no history to judge. But its traces may show that a bug was the reason.
    if failure.is_some() && evidence.history.is_empty() {
        let invariants =
            evidence.traces.map(|traces| (INVARIANTS.to_owned(), raft_invariants(traces, evidence)));
        let broken = invariants.filter(|(_, result)| result.verdict == Verdict::Invalid);
        return failure.into_iter().chain(broken).collect();
    }
    // The checkers that take long run at the same time.
    let (histories, invariants) = std::thread::scope(|scope| {
        let invariants = evidence.traces.map(|traces| scope.spawn(|| raft_invariants(traces, evidence)));
        let histories: Vec<_> =
            evidence.workloads.iter().map(|workload| linearizability(evidence, &**workload)).collect();
        let crashed = |_| because(Verdict::Unknown, "the checker crashed: this is a bug in rafture");
        (histories, invariants.map(|invariants| invariants.join().unwrap_or_else(crashed)))
    });
    let all = [
        ("operations", operations(evidence)),
        ("faults", faults(evidence)),
        ("crashes", evidence.downtime.judge(evidence.crashes)),
        ("liveness", liveness(evidence)),
        ("recovery", recovery(evidence)),
    ];
    let invariants = invariants.map(|invariants| (INVARIANTS, invariants));
    let own_checks = (!evidence.own_checks.is_empty()).then(|| ("checks", own_checks(evidence.own_checks)));
    let assertions =
        (!evidence.assertions.is_empty()).then(|| ("assertions", assertions(evidence.assertions)));
    // What was not tested can have bugs, so such a run is never valid.
    let interruption = evidence.interruption.as_ref();
    let interruption = interruption.map(|reason| (INTERRUPTION, because(Verdict::Unknown, reason.clone())));
    let named = all
        .into_iter()
        .chain(invariants)
        .chain(observer::judge(evidence).map(|result| ("observer", result)))
        .chain(observer::replicas(evidence).map(|result| ("replicas", result)))
        .chain(load::reach(evidence).map(|result| ("load", result)))
        .chain(
            evidence
                .maelstrom
                .is_some_and(|options| options.is_totally_available)
                .then(|| ("availability", load::availability(evidence))),
        )
        .chain(own_checks)
        .chain(assertions)
        .chain(interruption)
        .map(|(name, result)| (name.to_owned(), result));
    let mut checkers = named.chain(histories).chain(failure).collect();
    misfits::judge(evidence, &mut checkers);
    evidence.downtime.explain(&mut checkers);
    if let Some(faults) = checkers.get_mut("faults") {
        faults
            .details
            .extend(assumption(evidence.faults).map(|sentence| (ASSUMPTION.into(), sentence.into())));
    }
    checkers
}

/// Why the verdict is the worst of all checkers, one sentence each.
pub(super) fn reasons(checkers: &Checkers) -> Vec<String> {
    let worst = Verdict::worst(checkers.values().map(|checker| checker.verdict));
    if worst == Verdict::Valid {
        return Vec::new();
    }
    let decisive = checkers.values().filter(|checker| checker.verdict == worst);
    let assumption = checkers.get("faults").and_then(|faults| faults.details.get(ASSUMPTION)?.as_str());
    decisive
        .flat_map(|checker| {
            let failure =
                checker.failure().map(|failure| format!("{}: {}", failure.anomaly, failure.sentence));
            failure.into_iter().chain(checker.sentences())
        })
        .chain(assumption.filter(|_| worst == Verdict::Invalid).map(str::to_owned))
        .collect()
}

/// What the power losses of a run assumed beyond what ext4 does, in a sentence. A violation may depend on it.
fn assumption(faults: &[FaultSpan]) -> Option<String> {
    let proofs = faults.iter().filter_map(|fault| fault.evidence.as_deref());
    let lists =
        proofs.flat_map(|proof| proof.split(ASSUMES).skip(1)).filter_map(|rest| rest.split(';').next());
    let all = Vec::from_iter(lists.flat_map(|list| list.split(", and that ")).collect::<BTreeSet<&str>>());
    let all = (!all.is_empty()).then(|| all.join(", and that "))?;
    Some(format!("a power loss took more than ext4 would, so the verdict assumes that {all}"))
}

fn result(verdict: Verdict, details: Value) -> CheckerResult {
    let Value::Object(details) = details else { unreachable!("details are an object") };
    CheckerResult { verdict, details }
}

fn because(verdict: Verdict, reason: impl Into<String>) -> CheckerResult {
    result(verdict, json!({ "reason": reason.into() }))
}

fn valid() -> CheckerResult {
    result(Verdict::Valid, json!({}))
}

/// Invalid if there are any violations.
fn violations(sentences: &[String]) -> CheckerResult {
    match sentences {
        [] => valid(),
        sentences => result(Verdict::Invalid, json!({ "violations": sentences })),
    }
}

/// A check of the owner that did not work says nothing about the system. Others may go on.
fn own_checks(ended: &[Ended]) -> CheckerResult {
    let mut runs: BTreeMap<&str, u64> = BTreeMap::new();
    ended.iter().for_each(|check| *runs.entry(&check.name).or_default() += 1);
    let violation = |check: &Ended| match &check.finding {
        Finding::Wrong(reason) => {
            Some(format!("`{}` failed at {:.3} s: {reason}", check.name, check.at_ns as f64 / 1e9))
        }
        _ => None,
    };
    let broken = |check: &Ended| match &check.finding {
        Finding::Broken(reason) => Some(format!("the check `{}` did not work: {reason}", check.name)),
        _ => None,
    };
    let mut judged = violations(&ended.iter().filter_map(violation).collect::<Vec<_>>());
    if judged.verdict == Verdict::Valid
        && let Some(reason) = ended.iter().find_map(broken)
    {
        judged = because(Verdict::Harness, reason);
    }
    judged.details.insert("runs".into(), json!(runs));
    judged
}

fn assertions(assertions: &Assertions) -> CheckerResult {
    let untested = assertions.untested();
    let mut judged = violations(&assertions.failures());
    if judged.verdict == Verdict::Valid && !untested.is_empty() {
        judged = because(
            Verdict::Vacuous,
            format!("the run did not test the assertions: {}", untested.join(", ")),
        );
    }
    judged.details.insert("assertions".into(), json!(assertions.len()));
    judged
}

/// Rounds to three decimal places, for readers of the report.
fn rounded(number: f64) -> f64 {
    (number * 1e3).round() / 1e3
}

fn raft_invariants(traces: &Traces, evidence: &Evidence<'_>) -> CheckerResult {
    let forgetful = forgetful(evidence.faults);
    // On an overloaded machine, a node may need more time to catch up.
    let is_judged = evidence.has_correct_clocks() && !evidence.is_overloaded && evidence.failure.is_none();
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
            && evidence.healed_ns.is_some()
            && evidence.failure.is_none()
            && forgetful.is_empty()
        {
            true => final_logs(traces, evidence.nodes),
            false => BTreeMap::new(),
        },
    };
    let outcome = invariants::check(traces, &circumstances);
    // What follows a bad line is missing, and that can look like a violation. Our own node writes such a line only on a full disk.
    if let Some(error) = traces.values().find_map(|trace| trace.error.get()).filter(|_| !evidence.is_built_in)
    {
        return because(Verdict::Harness, format!("{error} (hint: see docs/trace-format.md)"));
    }
    let final_logs = circumstances.final_logs.values().flatten().count();
    let mut details = json!({ "events": outcome.events, "nodes": traces.len(), "final_logs": final_logs });
    if !forgetful.is_empty() {
        details["forgetful"] = json!(forgetful);
    }
    if !outcome.violations.is_empty() {
        details["violations"] = json!(outcome.violations);
    }
    result(outcome.verdict, details)
}

/// Nodes that lost synced data to a fault. That such data is missing is not a violation of the node.
fn forgetful(faults: &[FaultSpan]) -> BTreeSet<String> {
    faults.iter().filter(|fault| fault.loses_synced_data).flat_map(|fault| fault.nodes.clone()).collect()
}

/// A kind of operation that hardly ever succeeded was not tested.
fn operations(evidence: &Evidence<'_>) -> CheckerResult {
    let mut counts = operation_counts(evidence.history);
    // To refuse a lock that another client holds is right, however often that happens.
    if let (Some(acquires), Completion::Fail(held)) = (counts.get_mut("acquire"), Unexpected.into()) {
        acquires.invoked = acquires.invoked.saturating_sub(evidence.history.error_count("acquire", &held));
    }
    let asked = evidence.workloads.iter().flat_map(|workload| workload.operations()).copied();
    let asked: BTreeSet<&str> = asked.collect();
    let untested = statistics::untested(&counts, &Vec::from_iter(asked));
    let sentences = untested.iter().map(|(f, Counts { ok, invoked, .. })| {
        let reason = evidence.history.usual_error(f).map(|error| format!(" (usual reason: {error})"));
        let reason = reason.unwrap_or_default();
        match ok {
            0 => format!("no `{f}` operation succeeded{reason}"),
            _ => format!("only {ok} of {invoked} `{f}` operations succeeded{reason}"),
        }
    });
    match untested.is_empty() {
        true => valid(),
        false => because(Verdict::Vacuous, sentences.collect::<Vec<_>>().join(", and ")),
    }
}

/// A kind of fault that never took effect tested nothing. A fault that could not be injected or undone is a failure of the
/// suite.
fn faults(evidence: &Evidence<'_>) -> CheckerResult {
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
        if error.starts_with(DECLINED) && !forgetful.is_empty() {
            reason +=
                &format!("; faults took synced data from {forgetful}, so the cluster may lack a quorum");
        }
        return because(Verdict::Harness, reason);
    }
    let counts = fault_counts(evidence.faults);
    let count = |kind: &String| counts.get(kind).copied().unwrap_or_else(FaultCount::default);
    let Some(kind) = evidence.fault_kinds.iter().find(|kind| count(kind).proven == 0) else {
        return valid();
    };
    let was_cut_short =
        evidence.online.iter().flat_map(|(_, online)| online).any(|online| online.violation().is_some());
    if was_cut_short && count(kind).applied == 0 {
        let note = format!("a violation ended the run before the first `{kind}`");
        return result(Verdict::Valid, json!({ "note": note }));
    }
    let of_kind = evidence.faults.iter().rev().filter(|fault| fault.kind == *kind);
    let error = of_kind.filter_map(|fault| fault.error.as_ref()).next();
    let error = error.map(|error| format!(": {error}")).unwrap_or_default();
    because(Verdict::Vacuous, format!("`{kind}` never took effect{error}"))
}

#[cfg(test)]
mod tests {
    use rafture_checker::history::{Event, EventKind, Process};
    use rafture_workloads::workload;

    use super::*;

    /// A read and a write that succeed at once, at these milliseconds.
    pub(super) fn history(times_ms: &[u64]) -> Vec<Event> {
        let event = |time_ms: u64, offset: u64, kind, f: &'static str| Event {
            index: 0,
            time: time_ms * 1_000_000 + offset,
            process: Process::Client(1),
            kind,
            f: f.into(),
            key: None,
            value: json!(1),
            node: None,
            error: None,
            is_final: false,
        };
        let both = |&time: &u64| {
            [
                event(time, 0, EventKind::Invoke, "write"),
                event(time, 1, EventKind::Ok, "write"),
                event(time, 2, EventKind::Invoke, "read"),
                event(time, 3, EventKind::Ok, "read"),
            ]
        };
        times_ms.iter().flat_map(both).collect()
    }

    fn workloads(names: &str) -> Vec<Box<dyn Workload>> {
        workload::named(names).expect("workloads")
    }

    /// The verdict and the reasons after a change of valid evidence.
    pub(super) fn verdict(
        change: impl for<'a> FnOnce(Evidence<'a>) -> Evidence<'a>,
    ) -> (Verdict, Vec<String>) {
        let events = history(&[1, 5000]);
        let kinds = ["kill".to_owned()];
        let proven = FaultSpan {
            kind: "kill".into(),
            label: "kill@one".into(),
            planned_ns: 1,
            applied_ns: Some(2),
            proven_ns: Some(3),
            ..FaultSpan::default()
        };
        let evidence = Evidence {
            history: &RunHistory::of(&events),
            read_values: &|_| History::of(&events),
            online: &Vec::new(),
            workloads: &workloads("register"),
            is_described: false,
            consistency_of: &Consistency::strongest,
            model_program: None,
            gaps: &Gaps::default(),
            maelstrom: None,
            own_checks: &[],
            assertions: &Assertions::default(),
            traces: None,
            is_built_in: false,
            observed: None,
            replicas: None,
            leaders: &[],
            faults: &[proven],
            fault_kinds: &kinds,
            crashes: &[],
            downtime: &Downtime::default(),
            healed_ns: Some(4_000_000_000),
            clock_start_ns: 0,
            nodes: &[],
            serve_within: Duration::from_secs(10),
            usual_failover: None,
            is_overloaded: false,
            time_limit: Duration::from_secs(10),
            interruption: None,
            failure: None,
        };
        let checkers = judge(&change(evidence));
        (Verdict::worst(checkers.values().map(|checker| checker.verdict)), reasons(&checkers))
    }

    fn check(change: impl for<'a> FnOnce(Evidence<'a>) -> Evidence<'a>, expected: Verdict, reason: &str) {
        let (found, reasons) = verdict(change);
        assert_eq!((found, reasons.join("; ")), (expected, reason.to_owned()));
    }

    #[test]
    fn a_run_without_findings_is_valid() {
        check(|evidence| evidence, Verdict::Valid, "");
    }

    #[test]
    fn a_bad_line_in_a_trace_is_named_and_accuses_nobody() {
        let run = tempfile::tempdir().expect("a folder");
        let folder = run.path().join("nodes/n1");
        std::fs::create_dir_all(&folder).expect("a folder");
        let lines = "{\"time\": 1, \"event\": \"save\", \"term\": 1}\n{\"time\": 2}\n";
        std::fs::write(folder.join("trace.jsonl"), lines).expect("a trace");
        let traces: &'static Traces = Box::leak(Box::new(crate::run::traces::of_run(run.path(), 1)));
        let (found, reasons) = verdict(|evidence| Evidence { traces: Some(traces), ..evidence });
        assert!(found == Verdict::Harness && reasons[0].contains("trace.jsonl`: 2:"), "{found}: {reasons:?}");
    }

    #[test]
    fn a_cluster_that_did_not_start_is_invalid_if_its_traces_show_a_bug() {
        let run = tempfile::tempdir().expect("a folder");
        for (node, expected) in [("n1", Verdict::Harness), ("n2", Verdict::Invalid)] {
            let folder = run.path().join("nodes").join(node);
            let line = json!({ "time": 1, "event": "role", "role": "leader", "term": 1, "leader": node });
            std::fs::create_dir_all(&folder).expect("a folder");
            std::fs::write(folder.join("trace.jsonl"), format!("{line}\n")).expect("a trace");
            let traces: &'static Traces = Box::leak(Box::new(crate::run::traces::of_run(run.path(), 2)));
            let history: &'static RunHistory = Box::leak(Box::default());
            let failure = Some("the cluster did not start".to_owned());
            let (found, reasons) =
                verdict(|evidence| Evidence { history, traces: Some(traces), failure, ..evidence });
            assert_eq!(found, expected, "{reasons:?}");
        }
    }

    #[test]
    fn events_that_are_not_a_history_are_unknown() {
        let mut events = history(&[1, 5000]);
        // A process invokes an operation before its last one is complete.
        events.remove(1);
        let read_values: &'static (dyn Fn(Option<&str>) -> _ + Sync) =
            Box::leak(Box::new(move |_: Option<&str>| History::of(&events)));
        let (found, reasons) = verdict(move |evidence| Evidence { read_values, ..evidence });
        assert_eq!((found, reasons.len()), (Verdict::Unknown, 1), "{reasons:?}");
        assert!(reasons[0].starts_with("the recorded events are not a history: "), "{reasons:?}");
    }

    #[test]
    fn missing_traces_are_unknown_only_if_the_system_writes_them() {
        let none: &'static BTreeMap<_, _> = Box::leak(Box::default());
        let (found, _) = verdict(move |evidence| Evidence { traces: Some(none), ..evidence });
        assert_eq!(found, Verdict::Unknown);
        check(|evidence| Evidence { traces: None, ..evidence }, Verdict::Valid, "");
    }

    #[test]
    fn a_cluster_that_refuses_all_writes_does_not_serve() {
        let mut events = history(&(0..300).map(|number| 100 * number).collect::<Vec<u64>>());
        let refused = |event: &&mut Event| {
            event.f == "write" && event.kind == EventKind::Ok && event.time > 5_000_000_000
        };
        events.iter_mut().filter(refused).for_each(|event| event.kind = EventKind::Fail);
        let run: &'static RunHistory = Box::leak(Box::new(RunHistory::of(&events)));
        let nodes: &'static [String] = Box::leak(Box::new(["n1".to_owned()]));
        check(
            |evidence| Evidence { history: run, nodes, healed_ns: Some(29_000_000_000), ..evidence },
            Verdict::Invalid,
            "no `write` succeeded for 24.1 s, from 4.9 s on, although a majority was healthy: n1",
        );
    }

    #[test]
    fn an_outage_is_compared_with_the_time_before_the_faults() {
        let cases = [
            ("kill", 10, 300, Verdict::Invalid),
            // The cluster was slow before, or the machine was, or a slow leader explains the outage.
            ("kill", 300, 300, Verdict::Valid),
            ("kill", 10, 600, Verdict::Valid),
            ("slow-disk", 10, 300, Verdict::Valid),
        ];
        for (kind, gap_ms, failover_ms, expected) in cases {
            let mut events = history(
                &(0..20_000).step_by(gap_ms).chain((20_000..30_000).step_by(100)).collect::<Vec<u64>>(),
            );
            let outage = 20_000_000_000..25_000_000_000;
            let refused = |event: &&mut Event| event.kind == EventKind::Ok && outage.contains(&event.time);
            events.iter_mut().filter(refused).for_each(|event| event.kind = EventKind::Fail);
            let fault = FaultSpan {
                kind: kind.into(),
                planned_ns: outage.start,
                undone_ns: Some(outage.end),
                affected: vec!["n1".into()],
                ..FaultSpan::default()
            };
            let (found, reasons) = verdict(|evidence| Evidence {
                history: Box::leak(Box::new(RunHistory::of(&events))),
                nodes: crate::run::traces::node_names(3).leak(),
                faults: vec![fault].leak(),
                fault_kinds: &[],
                healed_ns: None,
                usual_failover: Some(Duration::from_millis(failover_ms)),
                ..evidence
            });
            assert_eq!(found, expected, "{kind}, {gap_ms} ms, {failover_ms} ms: {reasons:?}");
        }
    }

    /// In the outage, the clients try 15 reads and 15 writes.
    #[test]
    fn an_outage_counts_if_the_clients_have_tried_enough_operations_of_any_kind() {
        let outage = 20_000_000_000..25_000_000_000;
        let times = (0..20_000).step_by(10).chain((20_000..30_000).step_by(350));
        let mut events = history(&times.collect::<Vec<u64>>());
        let refused = |event: &&mut Event| event.kind == EventKind::Ok && outage.contains(&event.time);
        events.iter_mut().filter(refused).for_each(|event| event.kind = EventKind::Fail);
        let kill = FaultSpan { kind: "kill".into(), planned_ns: outage.start, ..FaultSpan::default() };
        let (_, reasons) = verdict(|evidence| Evidence {
            history: Box::leak(Box::new(RunHistory::of(&events))),
            nodes: crate::run::traces::node_names(3).leak(),
            faults: vec![kill].leak(),
            fault_kinds: &[],
            usual_failover: Some(Duration::from_millis(300)),
            ..evidence
        });
        assert!(reasons.join("").starts_with("no operation succeeded for 5.3 s"), "{reasons:?}");
    }

    #[test]
    fn a_member_that_cannot_join_a_healed_cluster_is_a_bug_of_the_built_in_node_only() {
        let events = history(&(0..9000).step_by(10).collect::<Vec<u64>>());
        let (declined, usual) = ("the cluster did not do it: too slow", Some(Duration::from_millis(300)));
        for (error, usual_failover, is_overloaded, expected) in [
            (declined, usual, false, Verdict::Invalid),
            (declined, usual, true, Verdict::Harness),
            (declined, None, false, Verdict::Harness),
            ("cannot start n1", usual, false, Verdict::Harness),
        ] {
            let (planned_ns, error) = (2_000_000_000, Some(error.to_owned()));
            let fault = FaultSpan { planned_ns, applied_ns: Some(planned_ns), error, ..FaultSpan::default() };
            let (found, reasons) = verdict(|evidence| Evidence {
                history: Box::leak(Box::new(RunHistory::of(&events))),
                faults: vec![fault].leak(),
                usual_failover,
                is_overloaded,
                ..evidence
            });
            assert_eq!(found, expected, "{reasons:?}");
        }
    }

    #[test]
    fn a_member_that_cannot_join_is_explained_by_a_loss_of_synced_data() {
        let (label, error) = ("wipe@n1".to_owned(), Some(format!("{DECLINED}no node leads")));
        let wipe = FaultSpan { label, planned_ns: 1, applied_ns: Some(2), error, ..FaultSpan::default() };
        let amnesia = FaultSpan { nodes: vec!["n2".into()], loses_synced_data: true, ..FaultSpan::default() };
        check(
            |evidence| Evidence { faults: vec![amnesia, wipe].leak(), ..evidence },
            Verdict::Harness,
            "the fault `wipe@n1` could not be undone: the cluster did not do it: no node leads; \
             faults took synced data from n2, so the cluster may lack a quorum",
        );
    }

    #[test]
    fn a_run_that_proves_nothing_is_vacuous() {
        check(
            |evidence| Evidence { workloads: Box::leak(Box::new(workloads("cas-register"))), ..evidence },
            Verdict::Vacuous,
            "no `cas` operation succeeded",
        );
        check(|evidence| Evidence { faults: &[], ..evidence }, Verdict::Vacuous, "`kill` never took effect");
    }

    #[test]
    fn a_fault_that_cannot_be_applied_is_a_harness_failure() {
        let failed = FaultSpan {
            kind: "kill".into(),
            label: "kill@one".into(),
            planned_ns: 1,
            error: Some("not permitted".into()),
            ..FaultSpan::default()
        };
        let failed = [failed];
        let (found, reasons) = {
            let faults: &'static [FaultSpan] = Box::leak(Box::new(failed));
            verdict(move |evidence| Evidence { faults, ..evidence })
        };
        assert_eq!(found, Verdict::Harness);
        assert_eq!(reasons, ["the fault `kill@one` could not be applied: not permitted"]);
    }

    #[test]
    fn a_run_that_did_not_finish_is_a_harness_failure() {
        let failure = || Some("n1 ended".to_owned());
        let none: &'static RunHistory = Box::leak(Box::default());
        check(
            |evidence| Evidence { history: none, failure: failure(), ..evidence },
            Verdict::Harness,
            "n1 ended",
        );
        check(|evidence| Evidence { failure: failure(), ..evidence }, Verdict::Harness, "n1 ended");
    }

    #[test]
    fn checks_of_the_owner_can_fail_or_not_work() {
        let ended = |finding| {
            let ended = Ended { name: "finally_sums".into(), at_ns: 5_000_000_000, finding };
            Box::leak(Box::new([ended]))
        };
        let cases = [
            (Finding::Right, Verdict::Valid, ""),
            (
                Finding::Wrong("7 is not 8".into()),
                Verdict::Invalid,
                "`finally_sums` failed at 5.000 s: 7 is not 8",
            ),
            (
                Finding::Broken("no node".into()),
                Verdict::Harness,
                "the check `finally_sums` did not work: no node",
            ),
        ];
        for (finding, expected, reason) in cases {
            check(|evidence| Evidence { own_checks: ended(finding), ..evidence }, expected, reason);
        }
    }

    #[test]
    fn an_interrupted_run_is_never_valid() {
        let stopped = || Some("stopped after 8.0 s of 60.0 s".to_owned());
        let reason = "stopped after 8.0 s of 60.0 s";
        check(|evidence| Evidence { interruption: stopped(), ..evidence }, Verdict::Unknown, reason);
    }

    #[test]
    fn a_cluster_that_does_not_recover_is_invalid() {
        check(
            |evidence| Evidence { healed_ns: Some(5_500_000_000), ..evidence },
            Verdict::Invalid,
            "no operation succeeded in the 0.0 s after all faults were healed",
        );
        check(
            |evidence| Evidence { healed_ns: Some(5_500_000_000), is_overloaded: true, ..evidence },
            Verdict::Harness,
            "no operation succeeded in the 0.0 s after all faults were healed, but the machine was overloaded \
             (hint: fewer runs at the same time)",
        );
        check(|evidence| Evidence { healed_ns: None, ..evidence }, Verdict::Valid, "");
        let disturbed = "n1 was ended by another program";
        check(
            |evidence| Evidence {
                healed_ns: Some(5_500_000_000),
                failure: Some(disturbed.into()),
                ..evidence
            },
            Verdict::Harness,
            disturbed,
        );
    }
}
