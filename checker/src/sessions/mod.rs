//! Checks consistency models that do not refer to real time.
//!
//! The transactions of one process are a session. If no value is written twice, each read has a unique writer, and only session order and
//! these pairs matter (`reads_from`, `session_history`). A consistency model implies `constraints` on the order of transactions. It is
//! violated if they have a cycle.
//!
//! | consistency model | holds if | module |
//! |---|---|---|
//! | `monotonic-reads` | no session reads an older version of a key than before | `guarantees` |
//! | `read-your-writes` | no session reads an older version of a key than its own last write | `guarantees` |
//! | `causal` for objects | each session has an order of all writes that precede it, which explains its reads | `causal_memory` |
//! | `sequential` | there is one order of all operations that respects session order | `saturation`, `search` |
//! | `read-committed`, `read-atomic`, `causal` for transactions | there is a commit order that fits the writes visible to each read | `isolation` |
//!
//! Sequential consistency implies causal consistency, which implies both session guarantees. For objects, `causal` is causal memory: two
//! processes may see concurrent writes in different orders. For transactions, there must be one commit order, as databases that converge
//! promise (Biswas & Enea 2019).

mod causal_memory;
mod constraints;
mod explain;
mod guarantees;
mod isolation;
mod reads_from;
mod saturation;
mod search;
mod session_history;
mod vector_clocks;

use std::sync::atomic::{AtomicU64, Ordering};

use crate::consistency::Consistency;
use crate::counterexample::Counterexample;
use crate::history::History;
use crate::linearizability;
use crate::lists::sorted;
use crate::models::ModelKind;
use crate::question::{Limits, Outcome, Question, ShapeError};
use crate::verdict::Verdict;
use constraints::{Contradiction, topological_order};
use search::OrderSearch;
use session_history::{SessionHistory, Unresolved};

/// Whether this module decides `consistency` for `model`.
pub(crate) fn decides(model: ModelKind, consistency: Consistency) -> bool {
    match consistency {
        Consistency::Sequential => !model.is_transactional() && !model.tracks_elements(),
        Consistency::Causal | Consistency::MonotonicReads | Consistency::ReadYourWrites
            if has_registers(model) =>
        {
            consistency.fits(model)
        }
        Consistency::ReadCommitted | Consistency::ReadAtomic => model == ModelKind::RwRegister,
        _ => false,
    }
}

fn has_registers(model: ModelKind) -> bool {
    matches!(
        model,
        ModelKind::Register | ModelKind::CasRegister | ModelKind::MultiRegister | ModelKind::RwRegister
    )
}

/// The result of a check, with the algorithm that found it.
type Found = (&'static str, Decision);

enum Decision {
    Valid,
    Invalid(Box<Counterexample>),
    /// The reason.
    Unknown(String),
}

/// Checks a history against one of these consistency models.
pub(crate) fn check(
    history: &History,
    question: &Question,
    limits: &Limits<'_>,
) -> Result<Outcome, ShapeError> {
    let Question { model, consistency, .. } = *question;
    let (engine, decision) = decide(history, question, limits)?;
    let valid = Outcome {
        engine: engine.to_owned(),
        keys: sorted(history.operations.iter().map(|operation| operation.key)).len(),
        ..Outcome::valid(history, model.to_string(), consistency)
    };
    Ok(match decision {
        Decision::Valid => valid,
        Decision::Invalid(failure) => Outcome { verdict: Verdict::Invalid, failure: Some(*failure), ..valid },
        Decision::Unknown(reason) => Outcome { verdict: Verdict::Unknown, reason: Some(reason), ..valid },
    })
}

fn decide(history: &History, question: &Question, limits: &Limits<'_>) -> Result<Found, ShapeError> {
    let Question { model, consistency, initial } = *question;
    if !has_registers(model) {
        return sequential(history, question, None, limits);
    }
    let has_sessions = consistency != Consistency::ReadCommitted;
    let sessions = match SessionHistory::of(history, model, initial, has_sessions) {
        Ok(sessions) => sessions,
        Err(Unresolved::Shape(error)) => return Err(error),
        Err(Unresolved::Invalid(read)) => {
            let failure = explain::invalid_read(history, &read);
            return Ok(("reads-from", Decision::Invalid(Box::new(failure))));
        }
        Err(Unresolved::Ambiguous(_)) if consistency == Consistency::Sequential => {
            return sequential(history, question, None, limits);
        }
        Err(Unresolved::Ambiguous(read)) => {
            if is_linearizable(history, question, limits)? {
                return Ok(("linearizable", Decision::Valid));
            }
            let (value, key) = (history.values.to_json(read.value), history.values.to_json(read.key));
            let key = if read.key.is_null() { String::new() } else { format!(" to key {key}") };
            let reason = format!(
                "several operations may have written the value {value}{key}, so its reads have no unique writer (hint: write each value only once)"
            );
            return Ok(("reads-from", Decision::Unknown(reason)));
        }
    };
    let decision = |result: Result<(), Contradiction>| match result {
        Ok(()) => Decision::Valid,
        Err(violation) => Decision::Invalid(Box::new(explain::failure(&sessions, &violation, consistency))),
    };
    match consistency {
        Consistency::Sequential => return sequential(history, question, Some(&sessions), limits),
        Consistency::MonotonicReads | Consistency::ReadYourWrites => {}
        _ if model.is_transactional() => {
            return Ok(("commit-order", decision(has_commit_order(&sessions, consistency))));
        }
        _ if is_expensive(&sessions) && is_linearizable(history, question, limits)? => {
            return Ok(("linearizable", Decision::Valid));
        }
        _ => {
            let result = match topological_order(&sessions, &[]) {
                Ok(_) => causal_memory::check(&sessions, limits.out_of_time),
                Err(violation) => Some(Err(violation)),
            };
            return Ok(("causal-memory", result.map_or_else(out_of_time, decision)));
        }
    }
    let engine = "session-guarantees";
    for sessions in sessions.by_key() {
        if (limits.out_of_time)() {
            return Ok((engine, out_of_time()));
        }
        if let Err(violation) = guarantees::check(&sessions, consistency == Consistency::ReadYourWrites) {
            let failure = explain::failure(&sessions, &violation, consistency);
            return Ok((engine, Decision::Invalid(Box::new(failure))));
        }
    }
    Ok((engine, Decision::Valid))
}

fn out_of_time() -> Decision {
    Decision::Unknown("the time limit was reached (hint: a higher `--time-limit`)".to_owned())
}

/// Whether the check of causal memory may take long. It searches once for each session, and each crash of a client begins a new session. Then
/// it is worth checking linearizability first, which implies causal memory.
fn is_expensive(sessions: &SessionHistory<'_>) -> bool {
    const STEPS: usize = 10_000_000;
    sessions.len().saturating_mul(sessions.session_count()) > STEPS
}

/// The check of linearizability stops after this many checks of the time limit: some tens of millions of steps.
const TIME_CHECKS_MAX: u64 = 5_000;

/// Whether the history is linearizable, which implies all consistency models of this module. `false` can also mean that it is unknown.
fn is_linearizable(history: &History, question: &Question, limits: &Limits<'_>) -> Result<bool, ShapeError> {
    if !history.is_timed() {
        return Ok(false);
    }
    let checks = AtomicU64::new(0);
    let out_of_time = || checks.fetch_add(1, Ordering::Relaxed) > TIME_CHECKS_MAX || (limits.out_of_time)();
    let limits = Limits { out_of_time: &out_of_time, witness: false, ..*limits };
    let model = match question.model {
        ModelKind::RwRegister => ModelKind::MultiRegister,
        model => model,
    };
    let outcome = linearizability::check(history, model, question.initial, &limits)?;
    Ok(outcome.verdict == Verdict::Valid)
}

/// Whether the transactions have a commit order for this isolation level.
fn has_commit_order(sessions: &SessionHistory<'_>, consistency: Consistency) -> Result<(), Contradiction> {
    let constraints = match consistency {
        Consistency::ReadCommitted => isolation::direct_constraints(sessions, false)?,
        Consistency::ReadAtomic => isolation::direct_constraints(sessions, true)?,
        _ => isolation::causal_constraints(sessions, &topological_order(sessions, &[])?)?,
    };
    topological_order(sessions, &constraints).map(|_| ())
}

/// Checks linearizability first, which implies sequential consistency, then searches for a sequentially consistent order.
fn sequential(
    history: &History,
    question: &Question,
    sessions: Option<&SessionHistory<'_>>,
    limits: &Limits<'_>,
) -> Result<Found, ShapeError> {
    if is_linearizable(history, question, limits)? {
        return Ok(("linearizable", Decision::Valid));
    }
    let mut pairs = Vec::new();
    if let Some(sessions) = sessions {
        match saturation::saturate(sessions, limits.out_of_time) {
            Err(violation) => {
                let failure = explain::failure(sessions, &violation, Consistency::Sequential);
                return Ok(("saturation", Decision::Invalid(Box::new(failure))));
            }
            Ok(constraints) => {
                let position = |at: u32| sessions.positions[at as usize];
                pairs.extend(constraints.iter().map(|edge| (position(edge.from), position(edge.to))));
            }
        }
    }
    let search = OrderSearch { history, constraints: &pairs, limits };
    let decision = question.model.instantiate(question.initial, search);
    Ok(("session-search", decision.expect("sequential consistency is not defined for transactions")?))
}
