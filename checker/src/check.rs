//! The entry point: checks a history against a model and a consistency model.
//!
//! No algorithm is here. [`check`] only selects the engine that can answer the [`Question`].

pub use crate::accesses::initial_values;
use crate::consistency::Consistency;
use crate::history::History;
use crate::models::{Model, ModelKind, ProgramModel};
pub use crate::question::{Limits, Outcome, Question, ShapeError};
use crate::verdict::Verdict;
use crate::{integrity, linearizability, revisions, sessions, transactions};

/// Checks a history.
///
/// # Errors
/// - An operation does not belong to the model, or has a value of the wrong shape.
/// - No engine can check this consistency model for this model.
/// - The consistency model depends on real time, and the history has no times.
pub fn check(history: &History, question: &Question, limits: &Limits<'_>) -> Result<Outcome, ShapeError> {
    let Question { model, consistency, initial } = *question;
    require_times(history, consistency)?;
    if model.tracks_elements() && consistency == Consistency::Integrity {
        return Ok(integrity::examine(history, model, limits)?.0);
    }
    if sessions::decides(model, consistency) {
        return sessions::check(history, question, limits);
    }
    if transactions::decides(model, consistency) {
        let (mut outcome, _) = transactions::examine(history, (model, consistency), initial, limits)?;
        confirm_read_committed(history, question, limits, &mut outcome)?;
        return refuted_by_weaker(history, question, limits, outcome);
    }
    if consistency == Consistency::Linearizable {
        if model == ModelKind::Etcd && revisions::decides(history) {
            return Ok(revisions::examine(history, limits)?.0);
        }
        return linearizability::check(history, model, initial, limits);
    }
    let supported = supported(model);
    let message = format!("cannot check `{consistency}` for the model `{model}` (hint: one of {supported})");
    Err(ShapeError { line: None, message })
}

/// As [`check`], but `read-committed` always means only what Adya (PL-2) and Elle forbid. For registers, [`check`] also demands one
/// commit order that fits all reads of a transaction.
///
/// # Errors
/// As for [`check`].
pub fn check_as_elle(
    history: &History,
    question: &Question,
    limits: &Limits<'_>,
) -> Result<Outcome, ShapeError> {
    let Question { model, consistency, initial } = *question;
    if consistency == Consistency::ReadCommitted && transactions::decides(model, consistency) {
        return Ok(transactions::examine(history, (model, consistency), initial, limits)?.0);
    }
    check(history, question, limits)
}

/// Checks whether a history of registers or strings is linearizable if each key may have held anything at first.
///
/// # Errors
/// - The model is another one.
/// - An operation does not belong to the model, or has a value of the wrong shape.
/// - The history has no times.
pub fn check_leftovers(
    history: &History,
    model: ModelKind,
    limits: &Limits<'_>,
) -> Result<Outcome, ShapeError> {
    require_times(history, Consistency::Linearizable)?;
    linearizability::check_leftovers(history, model, limits)
}

/// Checks whether a history is linearizable against your own [`Model`]. `model` creates one instance for each key, and `name` is for
/// [`Outcome::model`].
///
/// # Errors
/// - The model refuses to convert an operation.
/// - The history has no times.
pub fn check_model<M: Model>(
    name: &str,
    model: impl Fn() -> M + Sync,
    history: &History,
    limits: &Limits<'_>,
) -> Result<Outcome, ShapeError> {
    require_times(history, Consistency::Linearizable)?;
    linearizability::check_model(name, model, history, limits)
}

/// Checks whether a history is linearizable against a model that is a program.
///
/// # Errors
/// - The program ended, hung, refused an operation, or answered something that makes no sense. The message quotes it.
/// - The history has no times.
pub fn check_program(
    history: &History,
    model: &mut ProgramModel,
    limits: &Limits<'_>,
) -> Result<Outcome, ShapeError> {
    require_times(history, Consistency::Linearizable)?;
    linearizability::check_program(history, model, limits)
}

fn require_times(history: &History, consistency: Consistency) -> Result<(), ShapeError> {
    let needs_times = matches!(
        consistency,
        Consistency::Linearizable
            | Consistency::StrictSerializable
            | Consistency::SerializableLinearizableKeys
            | Consistency::StrongSnapshotIsolation
    );
    if !needs_times || history.is_timed() {
        return Ok(());
    }
    let message = format!(
        "`{consistency}` depends on real time, but the history has no times (hint: `--consistency causal`)"
    );
    Err(ShapeError { line: None, message })
}

/// For registers, `read-committed` demands more than the dependency graph shows. An outcome names that level only if it holds.
fn confirm_read_committed(
    history: &History,
    question: &Question,
    limits: &Limits<'_>,
    outcome: &mut Outcome,
) -> Result<(), ShapeError> {
    let consistency = Consistency::ReadCommitted;
    if outcome.holds == Some(consistency.to_string())
        && sessions::decides(question.model, consistency)
        && sessions::check(history, &Question { consistency, ..*question }, limits)?.verdict != Verdict::Valid
    {
        outcome.holds = Some(Consistency::ReadUncommitted.to_string());
    }
    Ok(())
}

/// The same outcome, unless it is unknown and the history violates a weaker consistency model.
///
/// The search for an order of transactions on registers can take too long, but the weak models have fast and exact algorithms.
fn refuted_by_weaker(
    history: &History,
    question: &Question,
    limits: &Limits<'_>,
    outcome: Outcome,
) -> Result<Outcome, ShapeError> {
    if outcome.verdict != Verdict::Unknown
        || question.model != ModelKind::RwRegister
        || (limits.out_of_time)()
    {
        return Ok(outcome);
    }
    let is_exact = |weaker: &Consistency| {
        question.consistency.implies(*weaker) && sessions::decides(question.model, *weaker)
    };
    for consistency in Consistency::all().filter(is_exact) {
        let weaker = sessions::check(history, &Question { consistency, ..*question }, limits)?;
        match weaker.verdict {
            Verdict::Invalid => {
                let consistency = question.consistency.to_string();
                return Ok(Outcome { consistency, anomalies: outcome.anomalies, ..weaker });
            }
            // It implies the others.
            Verdict::Valid => break,
            _ => {}
        }
    }
    Ok(outcome)
}

/// The names of the consistency models that can be checked for a model, strongest first, as one line.
fn supported(model: ModelKind) -> String {
    let is_supported = |&consistency: &Consistency| {
        matches!(consistency, Consistency::Linearizable | Consistency::Integrity)
            || sessions::decides(model, consistency)
            || transactions::decides(model, consistency)
    };
    let fitting = Consistency::all().filter(|consistency| consistency.fits(model));
    fitting.filter(is_supported).map(|consistency| consistency.to_string()).collect::<Vec<_>>().join(", ")
}
