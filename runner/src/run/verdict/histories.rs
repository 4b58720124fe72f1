//! The checker that judges what the clients of each workload saw.

use std::time::{Duration, Instant};

use rafture_checker::check::{self, Limits, Question};
use rafture_checker::counterexamples;
use rafture_checker::history::History;
use rafture_checker::models::ModelKind;
use rafture_checker::summary::{CheckResult, ReasonKind};
use rafture_checker::verdict::Verdict;
use rafture_reports::counted;
use rafture_reports::results::Figures;

use rafture_reports::results::violations::{Kind, Violation};
use rafture_workloads::systems::described::own::{OwnModel, OwnWorkload};
use rafture_workloads::workload::Workload;
use serde_json::json;

use super::missed_writes::{self, Circumstances};
use super::{Check, Evidence, rounded};
use crate::error::Error;
use crate::model_program::RunningModel;
use crate::own_checker::{Named, without_model};
use crate::run::history::check_name;

/// Memory that the check of the history may use.
const MEMORY_BYTES_MAX: usize = 4 << 30;
/// How long the search for further anomalies may take after the first one.
const FURTHER_TIME: Duration = Duration::from_secs(5);

/// Uses the result of the online check if it decided the history. After a violation the whole history is checked again,
/// because only that check explains what is wrong.
pub(super) fn linearizability(evidence: &Evidence, workload: &dyn Workload) -> (String, Check) {
    let mut check = check_workload(evidence, workload);
    check.figures.reads = workload.as_own().map(|own| own.reads().into_iter().map(Into::into).collect());
    (check_name(evidence.part(workload).as_deref()), check)
}

fn check_workload(evidence: &Evidence, workload: &dyn Workload) -> Check {
    let (online, model) =
        (evidence.record.online.iter().find(|(name, _)| *name == workload.name()), workload.model());
    let violation_ns = match online.and_then(|(_, online)| online.as_ref()) {
        Some(online) if online.violation().is_some() => online.violation_ns(),
        Some(online) if online.is_conclusive() => {
            let (operations, keys) = (online.operations(), online.keys() as u64);
            let mut check = Check::passed(operations, seen(operations, keys));
            check.figures = figures(model.to_string(), "online", operations, keys);
            check.figures.seconds = Some(0.0);
            return check;
        }
        _ => None,
    };
    let mut checked = match evidence.read_values(workload) {
        Ok(history) => match (evidence.arguments.model.as_deref(), workload.as_own()) {
            (None, Some(own)) => check_own(evidence, own, &history),
            (program, _) => {
                let program = program
                    .map(|program| RunningModel::start(program, evidence.arguments.check_time_limit.0));
                check_whole(evidence, (model, ReasonKind::GaveUp), program, &history)
            }
        },
        Err(error) => {
            let reason = format!("the recorded events are not a history: {error}: this is a bug in rafture");
            return Check::inconclusive(ReasonKind::GaveUp, reason);
        }
    };
    let Some(violation_ns) = violation_ns else { return checked };
    if checked.result == CheckResult::Passed {
        let reason =
            "the online check found a violation, and the full check did not: this is a bug in rafture";
        checked = Check::inconclusive(ReasonKind::GaveUp, reason);
    }
    checked.figures.found_at_s = Some(rounded(violation_ns as f64 / 1e9));
    checked
}

fn seen(operations: u64, keys: u64) -> String {
    format!("{} on {}", counted(operations, "operation"), counted(keys, "key"))
}

/// The figures that each check of a history has.
fn figures(model: String, engine: &str, operations: u64, keys: u64) -> Figures {
    let shown = [("engine", json!(engine)), ("operations", json!(operations)), ("keys", json!(keys))];
    let shown = shown.into_iter().map(|(name, figure)| (name.into(), figure)).collect();
    Figures { model: Some(model), shown, ..Figures::default() }
}

/// The model of an own workload, and then its rules and its check program.
fn check_own(evidence: &Evidence, workload: &OwnWorkload, history: &History) -> Check {
    let modelled = |program| check_whole(evidence, (workload.model(), ReasonKind::Harness), program, history);
    let mut check = match workload.own_model() {
        Some(OwnModel::BuiltIn(_)) => modelled(None),
        Some(OwnModel::Program(program)) => {
            modelled(Some(RunningModel::of(program, evidence.arguments.check_time_limit.0)))
        }
        None => {
            let check::Outcome { operations, keys, engine, consistency, .. } = without_model(history);
            let (operations, keys) = (operations as u64, keys as u64);
            let seen = format!("{}, judged by {}", seen(operations, keys), workload.judges());
            let mut check = Check::passed(operations, seen);
            check.figures = figures(workload.judges(), &engine, operations, keys);
            check.figures.consistency = Some(consistency);
            check
        }
    };
    let Named { mut failures, reason } = Named::of(workload, history, evidence.arguments.check_time_limit.0);
    failures.iter_mut().flat_map(|failure| &mut failure.operations).for_each(|one| one.line = None);
    if let Some(first) =
        failures.first().filter(|first| check.result.violations().is_empty() && !first.operations.is_empty())
    {
        check.counterexample = Some((first.clone(), None));
    }
    // The user has chosen these names, so no evidence changes them.
    let names = Vec::from_iter(failures.iter().map(|failure| failure.anomaly.name()));
    check.hindered(reason).unless(Violation::of_failures(&failures, &names))
}

/// `misfit` says whose fault it is if an operation does not fit the built-in model. A `program` replaces that model.
fn check_whole(
    evidence: &Evidence,
    (model, misfit): (ModelKind, ReasonKind),
    program: Option<Result<RunningModel, Error>>,
    history: &History,
) -> Check {
    let start = Instant::now();
    let out_of_time = || start.elapsed() > evidence.arguments.check_time_limit.0;
    let limits = Limits {
        out_of_time: &out_of_time,
        memory_bytes: Some(MEMORY_BYTES_MAX),
        threads: 2,
        witness: false,
    };
    let question =
        Question { consistency: evidence.arguments.consistency_of(model), ..Question::strongest(model) };
    let check = if evidence.maelstrom.is_some() { check::check_as_elle } else { check::check };
    let program = match program.transpose() {
        Ok(program) => program,
        Err(error) => return Check::inconclusive(ReasonKind::Harness, error.to_string()),
    };
    let checked = match &program {
        Some(program) => check::check_program(history, &mut program.model.lock(), &limits)
            .map_err(|error| (ReasonKind::Harness, error.to_string())),
        None => check(history, &question, &limits).map_err(|error| (misfit, error.to_string())),
    };
    let outcome = match checked {
        Ok(outcome) => outcome,
        Err((kind, reason)) => return Check::inconclusive(kind, reason),
    };
    let (operations, keys) = (outcome.operations as u64, outcome.keys as u64);
    let mut figures = figures(outcome.model, &outcome.engine, operations, keys);
    figures.seconds = Some(rounded(start.elapsed().as_secs_f64()));
    figures.consistency = Some(outcome.consistency).filter(|_| question != Question::strongest(model));
    if !outcome.figures.is_empty() {
        figures.shown.insert("figures".into(), json!(outcome.figures));
    }
    if !outcome.anomalies.is_empty() {
        figures.shown.insert("anomalies".into(), json!(outcome.anomalies));
    }
    let seen = seen(operations, keys);
    let Some(mut failure) = outcome.failure else {
        let reason = outcome.reason.unwrap_or_else(|| "the checker has given no reason".into());
        let mut check = match outcome.verdict {
            Verdict::Valid => Check::passed(operations, &seen),
            Verdict::Vacuous => Check::inconclusive(ReasonKind::TooLittle, reason),
            Verdict::Unknown => Check::inconclusive(ReasonKind::GaveUp, reason),
            Verdict::Harness => Check::inconclusive(ReasonKind::Harness, reason),
            Verdict::Invalid => Check::passed(operations, &seen).unless(vec![Violation::new(
                Kind::History,
                "non-linearizable",
                reason,
            )]),
        };
        check.figures = figures;
        return check.having_seen(seen);
    };
    // An index identifies the operation, as in every result of a run.
    failure.operations.iter_mut().for_each(|operation| operation.line = None);
    let (mut all, deadline) = (vec![failure], Instant::now() + FURTHER_TIME.max(2 * start.elapsed()));
    let out_of_time = || Instant::now() > deadline;
    let limits = Limits { out_of_time: &out_of_time, ..limits };
    all.extend(match &program {
        Some(program) => counterexamples::of_program(history, &mut program.model.lock(), &limits),
        None => counterexamples::all(history, &question, &limits),
    });
    let mut check = if out_of_time() {
        let reason = "the history has too many violations to explain all, so it may have further kinds";
        Check::inconclusive(ReasonKind::GaveUp, reason).having_seen(seen).remarking([reason.into()])
    } else {
        Check::passed(operations, seen)
    };
    let keys = evidence.record.ending.durability.as_ref();
    let run = Circumstances {
        faults: &evidence.faults,
        serve_within: evidence.serve_within,
        kept: keys.map_or(0, |keys| keys.kept),
        has_late: keys.is_some_and(|keys| keys.late.iter().any(|write| !write.has_phantom())),
        has_lost: keys.is_some_and(|keys| !keys.lost.is_empty()),
    };
    let (found, drawn) = missed_writes::violations(&all, history, &run);
    (check.figures, check.counterexample) = (figures, Some((drawn, outcome.reason)));
    check.unless(found)
}
