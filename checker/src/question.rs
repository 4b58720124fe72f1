//! The types of a check: the question, the limits, and the outcome.
//!
//! These types import no engine, so every engine can use them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::consistency::Consistency;
use crate::counterexample::Counterexample;
use crate::history::{self, Datum, History, Operation};
use crate::models::ModelKind;
use crate::verdict::Verdict;

/// What to check a history against.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Question {
    /// The kind of object.
    pub model: ModelKind,
    /// The consistency model that the history must satisfy.
    pub consistency: Consistency,
    /// The initial value of registers. Other models ignore it.
    pub initial: Datum,
}

impl Question {
    /// The strongest consistency model for this kind of object. Registers are initially `null`.
    pub fn strongest(model: ModelKind) -> Question {
        Question { model, consistency: Consistency::strongest(model), initial: Datum::NULL }
    }
}

/// What a check may use, and whether it returns a witness.
#[derive(Clone, Copy)]
pub struct Limits<'a> {
    /// Returns true when the time is up; the check then ends with `unknown`. Once true, it must stay true.
    ///
    /// A search calls it every few thousand steps; other engines call it between keys, objects and kinds of cycles. A
    /// monitor does not call it: a monitor needs about a second for a million operations.
    pub out_of_time: &'a (dyn Fn() -> bool + Sync),
    /// Memory that a search may use, in estimated bytes; beyond it the check ends with `unknown`. Monitors and graphs
    /// do not count their memory, which is a small multiple of the size of the history.
    pub memory_bytes: Option<usize>,
    /// How many keys are checked in parallel. 1 starts no further thread.
    pub threads: usize,
    /// Whether a valid outcome must contain a witness.
    pub witness: bool,
}

impl Limits<'_> {
    /// One thread, no bounds, no witness.
    pub const NONE: Limits<'static> =
        Limits { out_of_time: &|| false, memory_bytes: None, threads: 1, witness: false };
}

/// What a check found.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Outcome {
    /// `valid`, `invalid` or `unknown`.
    pub verdict: Verdict,
    /// The name of the model.
    pub model: String,
    /// The name of the consistency model.
    pub consistency: String,
    /// What was checked, if that is less than the consistency model promises: `totals and balances`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<String>,
    /// The names of the algorithms that decided, joined by `+`.
    pub engine: String,
    /// The number of operations that were checked. Failed operations are not counted.
    pub operations: usize,
    /// The number of keys of these operations.
    pub keys: usize,
    /// Why the verdict is `unknown`, how far the check got, and what would help.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// How often each anomaly was found, where anomalies are counted.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub anomalies: BTreeMap<String, u64>,
    /// Numbers that say how much was checked, or how well the system did: `enqueued`, `dequeued`, …
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub figures: BTreeMap<String, u64>,
    /// Only for transactions: the strongest consistency models that were checked and hold, joined by `and`. `none` if
    /// every one is violated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holds: Option<String>,
    /// The counterexample of an `invalid` verdict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Counterexample>,
    /// The witness of a `valid` verdict, if one was requested: for each key an order of its operations, as indices into
    /// the history.
    #[serde(skip)]
    pub witness: Vec<Vec<u32>>,
}

/// An outcome, and a counterexample for each of its anomalies.
pub(crate) type Examined = (Outcome, Vec<Counterexample>);

impl Outcome {
    /// The outcome of a history without violations, to fill in. Only its operations are counted yet.
    pub(crate) fn valid(history: &History, model: String, consistency: Consistency) -> Outcome {
        let is_counted = |operation: &&Operation| operation.outcome != history::Outcome::Fail;
        Outcome::of(history.operations.iter().filter(is_counted).count(), model, consistency)
    }

    /// The same for so many operations that did not fail.
    pub(crate) fn of(operations: usize, model: String, consistency: Consistency) -> Outcome {
        Outcome {
            verdict: Verdict::Valid,
            model,
            consistency: consistency.to_string(),
            scope: None,
            engine: String::new(),
            operations,
            keys: 0,
            reason: None,
            anomalies: BTreeMap::new(),
            figures: BTreeMap::new(),
            holds: None,
            failure: None,
            witness: Vec::new(),
        }
    }
}

/// An operation that does not fit the model, or a question that no engine can answer for this history.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ShapeError {
    /// The line of the operation, if the history came from a file.
    pub line: Option<usize>,
    /// What is wrong, in one line.
    pub message: String,
}
