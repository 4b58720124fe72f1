//! The checker that judges what the clients of each workload saw.

use std::time::{Duration, Instant};

use rafture_checker::check::{self, Limits, Question};
use rafture_checker::counterexamples;
use rafture_checker::failure::Failure;
use rafture_checker::history::History;
use rafture_checker::models::ModelKind;
use rafture_checker::verdict::Verdict;
use rafture_reports::counted;
use rafture_reports::results::findings::{Finding, Hindrance};
use rafture_reports::results::missed_writes::{self, Circumstances};
use rafture_reports::results::violations::{Kind, LOST_WRITE, STALE_READ, Violation};
use rafture_workloads::systems::described::own::{OwnModel, OwnWorkload};
use rafture_workloads::workload::Workload;
use serde_json::json;

use super::check::FAILURE;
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
pub(super) fn linearizability(evidence: &Evidence<'_>, workload: &dyn Workload) -> (String, Check) {
    let part = (evidence.workloads.len() > 1).then_some(workload.name());
    let mut check = check_workload(evidence, part, workload);
    workload.as_own().into_iter().for_each(|own| check.set("reads", own.reads()));
    (check_name(part), check)
}

fn check_workload(evidence: &Evidence<'_>, part: Option<&str>, workload: &dyn Workload) -> Check {
    let (online, model) =
        (evidence.online.iter().find(|(name, _)| *name == workload.name()), workload.model());
    let violation_ns = match online.and_then(|(_, online)| online.as_ref()) {
        Some(online) if online.violation().is_some() => online.violation_ns(),
        Some(online) if online.is_conclusive() => {
            let details = json!({
                "model": model.to_string(),
                "engine": "online",
                "operations": online.operations(),
                "keys": online.keys(),
                "seconds": 0.0,
            });
            let seen = seen(online.operations(), online.keys() as u64);
            return Check::proved(online.operations(), seen).with(details);
        }
        _ => None,
    };
    let mut checked = match (evidence.read_values)(part) {
        Ok(history) => match (evidence.model_program, workload.as_own()) {
            (None, Some(own)) => check_own(evidence, own, &history),
            (program, _) => {
                let program = program.map(|program| RunningModel::start(program, evidence.time_limit));
                check_whole(evidence, (model, Hindrance::GaveUp), program, &history)
            }
        },
        Err(error) => {
            let reason = format!("the recorded events are not a history: {error}: this is a bug in rafture");
            return Check::unjudged(Hindrance::GaveUp, reason);
        }
    };
    let Some(violation_ns) = violation_ns else { return checked };
    if let Finding::Proved(_) = checked.finding {
        let reason =
            "the online check found a violation, and the full check did not: this is a bug in rafture";
        checked = Check::unjudged(Hindrance::GaveUp, reason);
    }
    checked.with(json!({ "found_at_s": rounded(violation_ns as f64 / 1e9) }))
}

fn seen(operations: u64, keys: u64) -> String {
    format!("{} on {}", counted(operations, "operation"), counted(keys, "key"))
}

/// The model of an own workload, and then its rules and its check program.
fn check_own(evidence: &Evidence<'_>, workload: &OwnWorkload, history: &History) -> Check {
    let modelled = |program| check_whole(evidence, (workload.model(), Hindrance::Harness), program, history);
    let mut check = match workload.own_model() {
        Some(OwnModel::BuiltIn(_)) => modelled(None),
        Some(OwnModel::Program(program)) => modelled(Some(RunningModel::of(program, evidence.time_limit))),
        None => {
            let check::Outcome { operations, keys, engine, consistency, .. } = without_model(history);
            let details = json!({ "model": workload.judges(), "consistency": consistency, "engine": engine, "operations": operations, "keys": keys });
            let seen = format!("{}, judged by {}", seen(operations as u64, keys as u64), workload.judges());
            Check::proved(operations as u64, seen).with(details)
        }
    };
    let Named { mut failures, obstacle } = Named::of(workload, history, evidence.time_limit);
    failures.iter_mut().flat_map(|failure| &mut failure.operations).for_each(|one| one.line = None);
    if let Some(first) =
        failures.first().filter(|first| check.finding.violations().is_empty() && !first.operations.is_empty())
    {
        check.set(FAILURE, first);
    }
    // The user has chosen these names, so no evidence changes them.
    let names = Vec::from_iter(failures.iter().map(|failure| failure.anomaly.name()));
    check.hindered(obstacle).unless(Violation::of_failures(&failures, &names))
}

/// `misfit` says whose fault it is if an operation does not fit the built-in model. A `program` replaces that model.
fn check_whole(
    evidence: &Evidence<'_>,
    (model, misfit): (ModelKind, Hindrance),
    program: Option<Result<RunningModel, Error>>,
    history: &History,
) -> Check {
    let start = Instant::now();
    let out_of_time = || start.elapsed() > evidence.time_limit;
    let limits = Limits {
        out_of_time: &out_of_time,
        memory_bytes: Some(MEMORY_BYTES_MAX),
        threads: 2,
        witness: false,
    };
    let question = Question { consistency: (evidence.consistency_of)(model), ..Question::strongest(model) };
    let check = if evidence.maelstrom.is_some() { check::check_as_elle } else { check::check };
    let program = match program.transpose() {
        Ok(program) => program,
        Err(error) => return Check::unjudged(Hindrance::Harness, error.to_string()),
    };
    let checked = match &program {
        Some(program) => check::check_program(history, &mut program.model.lock(), &limits)
            .map_err(|error| (Hindrance::Harness, error.to_string())),
        None => check(history, &question, &limits).map_err(|error| (misfit, error.to_string())),
    };
    let outcome = match checked {
        Ok(outcome) => outcome,
        Err((kind, reason)) => return Check::unjudged(kind, reason),
    };
    let mut details = json!({
        "model": outcome.model,
        "engine": outcome.engine,
        "operations": outcome.operations,
        "keys": outcome.keys,
        "seconds": rounded(start.elapsed().as_secs_f64()),
    });
    if question != Question::strongest(model) {
        details["consistency"] = json!(outcome.consistency);
    }
    if !outcome.figures.is_empty() {
        details["figures"] = json!(outcome.figures);
    }
    if !outcome.anomalies.is_empty() {
        details["anomalies"] = json!(outcome.anomalies);
    }
    let operations = outcome.operations as u64;
    let seen = seen(operations, outcome.keys as u64);
    let Some(mut failure) = outcome.failure else {
        let reason = outcome.reason.unwrap_or_else(|| "the checker has given no reason".into());
        let check = match outcome.verdict {
            Verdict::Valid => Check::proved(operations, &seen),
            Verdict::Vacuous => Check::unjudged(Hindrance::TooLittle, reason),
            Verdict::Unknown => Check::unjudged(Hindrance::GaveUp, reason),
            Verdict::Harness => Check::unjudged(Hindrance::Harness, reason),
            Verdict::Invalid => Check::proved(operations, &seen).unless(vec![Violation::new(
                Kind::History,
                "non-linearizable",
                reason,
            )]),
        };
        return check.having_seen(seen).with(details);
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
    let check = if out_of_time() {
        let reason = "the history has too many violations to explain all, so it may have further kinds";
        Check::unjudged(Hindrance::GaveUp, reason).having_seen(seen).remarking([reason.into()])
    } else {
        Check::proved(operations, seen)
    };
    if let Some(reason) = outcome.reason {
        details["reason"] = json!(reason);
    }
    with_failures(check.with(details), &all, history, evidence)
}

/// Adds the violations, and the first failure as the counterexample that the report draws.
fn with_failures(check: Check, all: &[Failure], history: &History, evidence: &Evidence<'_>) -> Check {
    let run = Circumstances {
        faults: evidence.faults,
        serve_within: evidence.serve_within,
        kept: evidence.durability.map_or(0, |keys| keys.kept),
        has_late: evidence.durability.is_some_and(|keys| keys.late.iter().any(|write| !write.has_phantom())),
        has_lost: evidence.durability.is_some_and(|keys| !keys.lost.is_empty()),
    };
    let (names, mut shown) = (missed_writes::names(all, history, &run), all[0].clone());
    // The checker of histories has less evidence for the choice between these two.
    if [names[0], shown.anomaly.name()].iter().all(|name| [STALE_READ, LOST_WRITE].contains(name)) {
        shown.anomaly = names[0].into();
    }
    check.unless(missed_writes::violations(all, &names, evidence.faults)).with(json!({ FAILURE: shown }))
}
