//! What a check found: anomalies with their evidence, figures, and what remains open.

use std::collections::BTreeMap;
use std::fmt;

use super::Object;
use crate::describe::Describer;
use crate::failure::{Failure, FailureOperation};
use crate::history::Operation;
use crate::sorting::SharedSort;

/// An anomaly, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Anomaly {
    /// The element was acknowledged, but it is gone.
    Lost,
    /// The element was never added, or came out before it was added.
    Phantom,
    /// The element came out more often than it was added.
    Duplicated,
    /// A message did not reach a consumer that read on.
    Skipped,
    /// An offset of a log has several messages.
    OffsetConflict,
    /// A message was sent after another one had been acknowledged, and comes before it.
    Reordered,
    /// A consumer read an offset after a higher one.
    StepBack,
    /// A committed offset is ahead of what consumers have committed.
    WrongCommit,
    /// The same id was generated twice.
    DuplicatedId,
    /// A client acquired a lease that another one must still have had.
    TwoHolders,
    /// A lease was gone before it could expire.
    LostLease,
    /// A counter is not the sum of what was added.
    WrongSum,
    /// A server sent something else than it had received.
    WrongAnswer,
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Anomaly::Lost => "lost element",
            Anomaly::Phantom => "phantom element",
            Anomaly::Duplicated => "duplicated element",
            Anomaly::Skipped => "skipped element",
            Anomaly::OffsetConflict => "conflicting offset",
            Anomaly::Reordered => "reordered",
            Anomaly::StepBack => "offset went back",
            Anomaly::WrongCommit => "wrong committed offset",
            Anomaly::DuplicatedId => "duplicated id",
            Anomaly::TwoHolders => "two holders",
            Anomaly::LostLease => "lost lease",
            Anomaly::WrongSum => "wrong sum",
            Anomaly::WrongAnswer => "wrong answer",
        })
    }
}

/// The findings of all objects together.
#[derive(Default)]
pub(super) struct Findings {
    /// How many elements have each anomaly, and the evidence from the first object with it.
    pub(super) anomalies: BTreeMap<Anomaly, (u64, Failure)>,
    /// See [`crate::check::Outcome::figures`].
    pub(super) figures: BTreeMap<String, u64>,
    /// Why the verdict is unknown if there is no anomaly.
    pub(super) open: Option<String>,
}

/// The operations that show an anomaly, and a sentence that explains it.
pub(super) struct Evidence<'h> {
    pub(super) operations: Vec<&'h Operation>,
    /// One of `operations`: the first that cannot be explained.
    pub(super) culprit: &'h Operation,
    pub(super) sentence: String,
}

/// A trait object, so that the code which uses it is not compiled again for each caller.
type Explain<'e, 'h> = Box<dyn FnOnce(&Describer<'h>) -> Evidence<'h> + 'e>;

/// The maximum number of operations that a drawing can show.
const OPERATIONS_MAX: usize = 24;

impl Findings {
    /// Counts `count` elements with an anomaly. `evidence` is called only for the first object with this anomaly.
    pub(super) fn add<'h>(
        &mut self,
        anomaly: Anomaly,
        count: usize,
        object: &Object<'h>,
        evidence: impl FnOnce(&Describer<'h>) -> Evidence<'h>,
    ) {
        if count > 0 {
            self.add_some(anomaly, count, object, Box::new(evidence));
        }
    }

    fn add_some<'h>(
        &mut self,
        anomaly: Anomaly,
        count: usize,
        object: &Object<'h>,
        evidence: Explain<'_, 'h>,
    ) {
        let first = || (0, failure(anomaly, object, evidence));
        self.anomalies.entry(anomaly).or_insert_with(first).0 += count as u64;
    }

    /// Adds to a figure.
    pub(super) fn count(&mut self, name: &str, number: usize) {
        *self.figures.entry(name.to_owned()).or_default() += number as u64;
    }

    /// Raises a figure to this number.
    pub(super) fn raise(&mut self, name: &str, number: u64) {
        let figure = self.figures.entry(name.to_owned()).or_default();
        *figure = number.max(*figure);
    }

    /// Notes why the history may have a violation that it does not show. Only the first reason is kept.
    pub(super) fn leave_open(&mut self, reason: impl FnOnce() -> String) {
        self.open.get_or_insert_with(reason);
    }
}

fn failure<'h>(anomaly: Anomaly, object: &Object<'h>, evidence: Explain<'_, 'h>) -> Failure {
    let history = object.history;
    let describer = Describer::of(history, object.operations.iter().copied());
    let Evidence { mut operations, culprit, sentence } = evidence(&describer);
    operations.order_by_key(|operation| operation.invoked_at);
    operations.dedup_by_key(|operation| operation.invoked_at);
    let all = operations.len();
    let is_culprit = |operation: &Operation| operation.invoked_at == culprit.invoked_at;
    let mut others = 0;
    operations.retain(|operation| {
        others += usize::from(!is_culprit(operation));
        is_culprit(operation) || others < OPERATIONS_MAX
    });
    let necessity = match all - operations.len() {
        0 => String::new(),
        _ => format!("Only {} of {all} operations are shown.", operations.len()),
    };
    let shown = |operation: &&Operation| FailureOperation {
        culprit: is_culprit(operation),
        ..FailureOperation::of(history, operation)
    };
    Failure {
        key: history.key(culprit),
        anomaly: anomaly.to_string(),
        sentence,
        operations: operations.iter().map(shown).collect(),
        necessity,
        ..Failure::default()
    }
}
