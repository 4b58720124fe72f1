//! The counterexample of an `invalid` verdict: a few operations that cannot be explained, and a sentence that says why.
//!
//! It is plain data. It is stored in `results.json`, and it contains everything that a report needs to draw it.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::anomaly::Anomaly;
use crate::history::{History, Operation, Outcome, ProcessName};
use crate::sorting::SharedSort;

/// A violation in a history of clients, reduced to what a reader needs.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Counterexample {
    /// The key with the violation, if the history has keys.
    pub key: Option<Value>,
    /// What kind of violation it is.
    pub anomaly: Anomaly,
    /// What happened, with times and processes.
    pub sentence: String,
    /// The operations of the counterexample, in order of invocation.
    pub operations: Vec<ShownOperation>,
    /// Whether each operation is proven to be necessary. Without any one of them, and the operations that depend on it,
    /// the rest has a valid order.
    #[serde(default)]
    pub minimal: bool,
    /// A sentence that says how far the counterexample was reduced.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub necessity: String,
    /// A sentence about what happened before these operations, if that matters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
    /// The state before the first operation, as a short text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub initial: Option<String>,
    /// The longest valid orders of some of the operations. There are up to three, which leave out different operations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub orders: Vec<LongestOrder>,
    /// If the violation is a cycle of operations that must precede each other: the edges of the cycle.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub relations: Vec<Relation>,
}

/// A valid order of some of the operations that cannot be continued.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct LongestOrder {
    /// The operations in this order.
    pub steps: Vec<OrderStep>,
    /// The operations that would have to be next in real time, and why none of them is possible.
    pub stuck: Vec<Stuck>,
}

/// One operation takes effect.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct OrderStep {
    /// Its index in [`Counterexample::operations`].
    pub operation: usize,
    /// The state after it, as a short text.
    pub state: String,
}

/// An operation that cannot be next.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Stuck {
    /// Its index in [`Counterexample::operations`].
    pub operation: usize,
    /// A sentence that says why.
    pub reason: String,
}

/// One operation must precede another.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Relation {
    /// The index of the earlier one in [`Counterexample::operations`].
    pub from: usize,
    /// The index of the later one.
    pub to: usize,
    /// The kind of dependency: `ww`, `wr`, `rw`, `process` or `realtime`.
    pub kind: String,
    /// A sentence that says why.
    pub sentence: String,
}

/// One operation of a counterexample, drawn as a bar.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ShownOperation {
    /// The process that invoked it.
    pub process: ProcessName,
    /// The kind of operation, such as `write`.
    pub f: String,
    /// A short label: `write 3`, `read → 2`, `cas 1 → 2`.
    pub label: String,
    /// The time of the invocation, in nanoseconds since the start of the run.
    pub invoked_ns: u64,
    /// The time of the completion; `None` if the outcome is unknown. The bar then has no end.
    pub completed_ns: Option<u64>,
    /// Whether the history has no times. Then the positions of the events, from 1, stand for their times.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_untimed: bool,
    /// Whether this is the operation that has no place in any valid order.
    pub culprit: bool,
    /// Its position in the longest valid order, if it is part of it.
    pub order: Option<usize>,
    /// The index of its invocation among the events of the history. It identifies the operation.
    #[serde(default)]
    pub index: Option<u32>,
    /// The line of its completion in the history file, or of its invocation if it never completed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<usize>,
    /// The node that answered, or that received the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
}

impl Counterexample {
    /// A violation that a rule or a program of the user has named. The last of its operations is the culprit.
    pub fn named(
        anomaly: &str,
        sentence: String,
        history: &History,
        operations: &[&Operation],
    ) -> Counterexample {
        let key = operations.first().filter(|first| operations.iter().all(|one| one.key == first.key));
        let mut shown = Vec::from_iter(operations.iter().map(|one| ShownOperation::of(history, one)));
        shown.iter_mut().last().into_iter().for_each(|last| last.culprit = true);
        shown.order_by_key(|one| one.index);
        let key = key.and_then(|first| history.key(first));
        Counterexample {
            key,
            anomaly: anomaly.into(),
            sentence,
            operations: shown,
            ..Counterexample::default()
        }
    }

    /// What reports say about its culprit, with `it` as the words for that operation. For a rule of the user, no order was searched for.
    pub fn accusation(&self, it: &str) -> String {
        match self.is_of_rule() {
            true => format!("{it} breaks the rule"),
            false => format!("no order explains {it}"),
        }
    }

    /// Whether a rule or a check program of the user has found it.
    pub fn is_of_rule(&self) -> bool {
        matches!(self.anomaly, Anomaly::Custom(_)) && self.orders.is_empty()
    }
}

impl ShownOperation {
    /// Converts an operation. It is not marked as the culprit and has no position in an order.
    pub fn of(history: &History, operation: &Operation) -> ShownOperation {
        let is_known = operation.outcome != Outcome::Info;
        let is_untimed = !history.has_times();
        let (invoked, completed) = match is_untimed {
            true => (
                u64::from(operation.invoked_at) + 1,
                operation.completed_at().map(|completed| u64::from(completed) + 1),
            ),
            false => (operation.invoked_ns, operation.completed_ns()),
        };
        ShownOperation {
            process: history.process_name(operation),
            f: history.f(operation).to_owned(),
            label: label(history, operation),
            invoked_ns: invoked,
            completed_ns: completed.filter(|_| is_known),
            is_untimed,
            culprit: false,
            order: None,
            index: Some(operation.invoked_at),
            line: operation.line(),
            node: history.node(operation).map(str::to_owned),
        }
    }
}

/// A short label for an operation: `write 3`, `read → 2`, `cas 1 → 2`, `write 4 (failed)`.
pub fn label(history: &History, operation: &Operation) -> String {
    let (f, Operation { argument, result, outcome, .. }) = (history.f(operation), *operation);
    let shown = |value| shortened(history.values.to_json(value).to_string());
    let label = match (history.values.as_list(argument), outcome) {
        (Some(&[old, new]), _) if f == "cas" => format!("cas {} → {}", shown(old), shown(new)),
        // These results contain the arguments.
        (_, Outcome::Ok) if matches!(f, "txn" | "send" | "poll") => format!("{f} {}", shown(result)),
        (_, Outcome::Ok) if matches!(f, "read" | "get") => format!("{f} → {}", shown(result)),
        (_, Outcome::Ok) if argument.is_null() && !((is_command(f) || f == "delete") && result.is_null()) => {
            format!("{f} → {}", shown(result))
        }
        // Many completions repeat the argument.
        (_, Outcome::Ok) if !result.is_null() && result != argument => {
            format!("{f} {} → {}", shown(argument), shown(result))
        }
        _ if is_command(f) || (f == "delete" && argument.is_null()) => f.to_owned(),
        _ if argument.is_null() => format!("{f} → ?"),
        _ => format!("{f} {}", shown(argument)),
    };
    match outcome {
        Outcome::Fail if history.is_mismatch(operation) => label + " (mismatch)",
        Outcome::Fail => label + " (failed)",
        Outcome::Ok | Outcome::Info => label,
    }
}

/// Whether the operation has neither an argument nor a result.
fn is_command(f: &str) -> bool {
    matches!(f, "acquire" | "release")
}

/// Shortens a text for display: a long one loses its middle.
pub fn shortened(text: String) -> String {
    let count = text.chars().count();
    if count <= SHOWN_MAX {
        return text;
    }
    let head: String = text.chars().take(SHOWN_MAX / 2).collect();
    let tail: String = text.chars().skip(count - SHOWN_MAX / 4).collect();
    format!("{head} … {tail}")
}

const SHOWN_MAX: usize = 80;
