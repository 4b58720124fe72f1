//! The checker that judges what the clients of each workload saw.

use std::time::{Duration, Instant};

use rafture_checker::check::{self, Limits, Question};
use rafture_checker::counterexamples;
use rafture_checker::history::History;
use rafture_checker::models::ModelKind;
use rafture_checker::verdict::Verdict;
use rafture_reports::results::violations::{FOUND, Violation};
use rafture_reports::results::{CheckerResult, REMARKS};
use rafture_workloads::workload::Workload;
use serde_json::json;

use super::{Evidence, because, result, rounded};
use crate::model_program::RunningModel;
use crate::run::history::check_name;

/// Memory that the check of the history may use.
const MEMORY_BYTES_MAX: usize = 4 << 30;
/// How long the search for further anomalies may take after the first one.
const FURTHER_TIME: Duration = Duration::from_secs(5);

/// Uses the result of the online check if it decided the history. After a violation the whole history is checked again,
/// because only that check explains what is wrong.
pub(super) fn linearizability(evidence: &Evidence<'_>, workload: &dyn Workload) -> (String, CheckerResult) {
    let (name, model) = (workload.name(), workload.model());
    let part = (evidence.workloads.len() > 1).then_some(name);
    (check_name(part), check_workload(evidence, part, name, model))
}

fn check_workload(
    evidence: &Evidence<'_>,
    part: Option<&str>,
    workload: &str,
    model: ModelKind,
) -> CheckerResult {
    let online = evidence.online.iter().find(|(name, _)| *name == workload);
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
            return result(Verdict::Valid, details);
        }
        _ => None,
    };
    let mut checked = match (evidence.read_values)(part) {
        Ok(history) => check_whole(evidence, model, &history),
        Err(error) => {
            let reason = format!("the recorded events are not a history: {error}: this is a bug in rafture");
            return because(Verdict::Unknown, reason);
        }
    };
    let Some(violation_ns) = violation_ns else { return checked };
    checked.details.insert("found_at_s".into(), json!(rounded(violation_ns as f64 / 1e9)));
    if checked.verdict == Verdict::Valid {
        let reason =
            "the online check found a violation, and the full check did not: this is a bug in rafture";
        checked.verdict = Verdict::Unknown;
        checked.details.insert("reason".into(), json!(reason));
    }
    checked
}

fn check_whole(evidence: &Evidence<'_>, model: ModelKind, history: &History) -> CheckerResult {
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
    let program =
        match evidence.model_program.map(|program| RunningModel::start(program, evidence.time_limit)) {
            Some(Err(error)) => return because(Verdict::Harness, error.to_string()),
            started => started.and_then(Result::ok),
        };
    let checked = match &program {
        Some(program) => check::check_program(history, &mut program.model.lock(), &limits)
            .map_err(|error| (Verdict::Harness, error.to_string())),
        None => check(history, &question, &limits).map_err(|error| (Verdict::Unknown, error.to_string())),
    };
    let outcome = match checked {
        Ok(outcome) => outcome,
        Err((verdict, reason)) => return because(verdict, reason),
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
    if let Some(reason) = outcome.reason {
        details["reason"] = json!(reason);
    }
    if let Some(mut failure) = outcome.failure {
        // An index identifies the operation, as in every result of a run.
        failure.operations.iter_mut().for_each(|operation| operation.line = None);
        details["failure"] = json!(failure);
        let (mut all, deadline) = (vec![failure], Instant::now() + FURTHER_TIME.max(2 * start.elapsed()));
        let out_of_time = || Instant::now() > deadline;
        let limits = Limits { out_of_time: &out_of_time, ..limits };
        all.extend(match &program {
            Some(program) => counterexamples::of_program(history, &mut program.model.lock(), &limits),
            None => counterexamples::all(history, &question, &limits),
        });
        if out_of_time() {
            details[REMARKS] =
                json!(["the history has too many violations to explain all, so it may have further kinds"]);
        }
        details[FOUND] = json!(Violation::of_history(&all, evidence.faults));
    }
    result(outcome.verdict, details)
}
