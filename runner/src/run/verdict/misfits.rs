//! Answers that do not fit their requests.
//!
//! Before the first fault, such an answer most likely means that the clients misread the system. Then they may also have misread
//! the answers that seemed to fit. So the run is not `valid`, and what the clients saw accuses nobody. After a fault, the same
//! answer can be damaged data, and the other checkers judge it.

use std::collections::HashSet;

use rafture_checker::history::{Datum, History, Values};
use rafture_checker::models::ModelKind;
use rafture_checker::summary::{CheckResult, Reason, ReasonKind};
use rafture_reports::measure::operation_counts;
use rafture_workloads::operation::{UNKNOWN_ERROR, WRONG_ANSWER};

use super::{Check, Checks, DURABILITY, Evidence, LIVENESS, NODES, OPERATIONS, RECOVERY};
use crate::run::history::check_name;

/// A reason has at most this many characters of a value.
const VALUE_MAX: usize = 200;

/// Changes the results of the other checkers if answers do not fit.
pub(super) fn judge(evidence: &Evidence, checkers: &mut Checks) {
    let first_fault_ns = evidence.first_fault_ns();
    let misfit = wrong_answers(evidence, first_fault_ns)
        .or_else(|| foreign_value(evidence, checkers, first_fault_ns))
        .or_else(|| unknown_errors(evidence).filter(|_| first_fault_ns == u64::MAX));
    let Some(misfit) = misfit else { return };
    // The protocol of the built-in node is ours, so its violations stand.
    if misfit.kind == ReasonKind::Harness && !evidence.is_built_in {
        let rests_on_answers = |name: &str| {
            name.starts_with(&check_name(None)) || [LIVENESS, RECOVERY, NODES, DURABILITY].contains(&name)
        };
        for (_, check) in checkers.iter_mut().filter(|(name, _)| rests_on_answers(name)) {
            let sentence = "not judged, because the clients do not understand all answers";
            let judged = std::mem::replace(check, Check::inconclusive(ReasonKind::GaveUp, sentence));
            // The recovery times accuse nobody.
            check.figures.times = judged.figures.times;
        }
    }
    if let Some(operations) = checkers.get_mut(OPERATIONS) {
        operations.result = CheckResult::Inconclusive(misfit);
    }
}

/// Answers that a client has rejected: any before the first fault, or most of one kind.
fn wrong_answers(evidence: &Evidence, first_fault_ns: u64) -> Option<Reason> {
    operation_counts(&evidence.record.history).into_iter().find_map(|(f, counts)| {
        let wrong = evidence.record.history.labelled_errors(&f, WRONG_ANSWER)?;
        (wrong.first_ns < first_fault_ns || 2 * wrong.count > counts.invoked).then(|| {
            let (count, invoked, first) = (wrong.count, counts.invoked, &wrong.first);
            let reason = format!(
                "the clients do not understand {count} of {invoked} answers to `{f}`, such as {first}"
            );
            Reason::new(ReasonKind::Harness, reason)
        })
    })
}

/// Errors that leave the outcome unknown, if most operations end with one, or two thirds of one kind.
fn unknown_errors(evidence: &Evidence) -> Option<Reason> {
    let counts = operation_counts(&evidence.record.history);
    let unknown = counts.iter().filter_map(|(f, counts)| {
        Some((f, counts.invoked, evidence.record.history.labelled_errors(f, UNKNOWN_ERROR)?))
    });
    let all: u64 = counts.values().map(|counts| counts.invoked).sum();
    let are_most = 2 * unknown.clone().map(|(_, _, errors)| errors.count).sum::<u64>() > all;
    let frequent = unknown.filter(|(_, invoked, errors)| are_most || 3 * errors.count > 2 * invoked);
    let (f, invoked, errors) = frequent.max_by_key(|(_, _, errors)| errors.count)?;
    let reason = format!(
        "{} of {invoked} `{f}` operations have an unknown outcome although there was no fault, with answers such as `{}`",
        errors.count, errors.first
    );
    Some(if evidence.is_described {
        let hint = match evidence.has_client_process {
            true => {
                "hint: if this error is certain to mean that nothing has happened, let the client process say so"
            }
            false => {
                "hint: if the program says what this answer means, list it in the description; see `rafture init`"
            }
        };
        Reason::new(ReasonKind::Harness, format!("{reason} ({hint})"))
    } else {
        Reason::new(ReasonKind::TooLittle, reason)
    })
}

/// A result before the first fault with a value that no client has sent. Only a history that is not valid can have one.
fn foreign_value(evidence: &Evidence, checkers: &Checks, first_fault_ns: u64) -> Option<Reason> {
    evidence.workloads.iter().filter(|_| evidence.is_described).find_map(|workload| {
        let name = check_name(evidence.part(&**workload).as_deref());
        checkers.get(&name).filter(|check| check.result != CheckResult::Passed)?;
        let history = evidence.read_values(&**workload).ok()?;
        let (f, value) = first_foreign_value(&history, workload.model(), first_fault_ns)?;
        let hint = match value.trim_matches('"').parse::<i64>() {
            _ if evidence.has_client_process => "check what the client process returns, above all for a key without a value; if that is right, the server invents values",
            Ok(_) if value.starts_with('"') => "clients write numbers; with HTTP, `decode = \"text\"` reads a number in quotes",
            _ => "check `result`, `decode`, `missing` and `refused`; if they are right, the program invents values",
        };
        let value: String = value.chars().take(VALUE_MAX).collect();
        let reason = format!(
            "the description does not fit the program: before any fault, a `{f}` returned `{value}`, which no client has written (hint: {hint})"
        );
        Some(Reason::new(ReasonKind::Harness, reason))
    })
}

/// The function of the operation, and the value as JSON.
fn first_foreign_value(history: &History, model: ModelKind, before_ns: u64) -> Option<(String, String)> {
    use ModelKind::{
        Append, CasRegister, Echo, LongFork, Queue, Register, RwRegister, Set, SetFull, UniqueIds,
    };
    if matches!(model, UniqueIds | Echo) {
        return None;
    }
    // Other results also have sums, offsets, tokens, or whether a lease exists.
    let only_stores =
        matches!(model, Register | CasRegister | Set | SetFull | Queue | Append | RwRegister | LongFork);
    let History { operations, values, .. } = history;
    let sent: HashSet<Datum> =
        operations.iter().flat_map(|operation| leaves(values, operation.argument)).collect();
    let is_computed =
        |leaf: Datum| leaf.as_integer().is_some() || model == ModelKind::Lease && leaf.as_boolean().is_some();
    let fits = |leaf: Datum| leaf.is_null() || sent.contains(&leaf) || !only_stores && is_computed(leaf);
    let mut early =
        operations.iter().filter(|operation| operation.completed_ns().is_some_and(|ns| ns < before_ns));
    early.find_map(|operation| {
        let foreign = leaves(values, operation.result).into_iter().find(|&leaf| !fits(leaf))?;
        Some((history.f(operation).to_owned(), values.to_json(foreign).to_string()))
    })
}

/// The single values in a value, without the keys of maps.
fn leaves(values: &Values, value: Datum) -> Vec<Datum> {
    match (values.as_list(value), values.as_map(value)) {
        (Some(items), _) => items.iter().flat_map(|&item| leaves(values, item)).collect(),
        (_, Some(pairs)) => pairs.iter().skip(1).step_by(2).flat_map(|&item| leaves(values, item)).collect(),
        (None, None) => vec![value],
    }
}

#[cfg(test)]
mod tests {
    use rafture_checker::history::{Event, EventKind};
    use rafture_checker::verdict::Verdict;
    use rafture_reports::fault::FaultSpan;
    use rafture_reports::measure::RunHistory;
    use serde_json::{Value, json};

    use super::super::tests::{history, set_faults, verdict, write_history};

    /// The verdict on five writes and reads of a described program, at 1 s to 5 s, with a fault at this second.
    fn judged(fault_s: Option<u64>, change: impl FnOnce(&mut [Event])) -> (Verdict, String) {
        let mut events = history(&[1000, 2000, 3000, 4000, 5000]);
        change(&mut events);
        let fault =
            fault_s.map(|second| FaultSpan { planned_ns: second * 1_000_000_000, ..FaultSpan::default() });
        let (found, reasons) = verdict(|evidence| {
            evidence.record.history = RunHistory::of(&events);
            write_history(evidence, &events);
            set_faults(evidence, fault);
            evidence.is_described = true;
        });
        (found, reasons.join("; "))
    }

    /// Makes the outcome of the write at this second unknown.
    fn lose(events: &mut [Event], second: usize, error: &'static str) {
        let write = &mut events[4 * (second - 1)..][..2];
        write
            .iter_mut()
            .for_each(|event| event.process = rafture_checker::history::Process::Client(10 + second as u64));
        (write[1].kind, write[1].error) = (EventKind::Info, Some(error.into()));
    }

    #[test]
    fn a_value_that_nobody_wrote_is_a_violation_only_after_a_fault() {
        for value in [json!("1"), json!("error: no leader"), json!(0), json!(false)] {
            let read = |events: &mut [Event]| events[11].value = Value::clone(&value);
            for fault_s in [None, Some(4)] {
                let (found, reason) = judged(fault_s, read);
                assert!(
                    found == Verdict::Harness && reason.contains(&format!("returned `{value}`")),
                    "{found}: {reason}"
                );
            }
            assert_eq!(judged(Some(2), read).0, Verdict::Invalid, "{value}");
        }
        assert_eq!(judged(None, |events| events[11].value = Value::Null).0, Verdict::Invalid, "a lost write");
    }

    #[test]
    fn one_wrong_answer_before_the_first_fault_is_enough() {
        let wrong = |events: &mut [Event]| lose(events, 3, "wrong answer: `[]`: expected one value");
        let reason =
            "the clients do not understand 1 of 5 answers to `write`, such as `[]`: expected one value";
        assert_eq!(judged(None, wrong), (Verdict::Harness, reason.into()));
        assert_eq!(judged(Some(2), wrong).0, Verdict::Valid);
        let and_stale = |events: &mut [Event]| {
            wrong(events);
            events[19].value = Value::Null;
        };
        assert_eq!(judged(None, and_stale), (Verdict::Harness, reason.into()));
    }

    #[test]
    fn unknown_errors_count_if_they_are_the_rule_without_faults() {
        let judged = |fault_s, last| {
            judged(fault_s, |events| {
                (2..=last).for_each(|second| lose(events, second, "unknown error: ERR no"));
            })
        };
        assert_eq!(judged(None, 4).0, Verdict::Valid);
        assert_eq!(judged(Some(1), 5).0, Verdict::Valid);
        let (found, reason) = judged(None, 5);
        assert!(
            found == Verdict::Harness && reason.starts_with("4 of 5 `write`") && reason.contains("`ERR no`"),
            "{reason}"
        );
    }
}
