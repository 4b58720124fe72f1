//! What a check found: anomalies with their evidence, figures, and what remains open.

use std::collections::BTreeMap;

use super::Object;
use crate::anomaly::Anomaly;
use crate::counterexample::{Counterexample, ShownOperation};
use crate::describe::Describer;
use crate::history::Operation;
use crate::sorting::SharedSort;

/// The findings of all objects together.
#[derive(Default)]
pub(super) struct Findings {
    /// How many elements have each anomaly, and the evidence from the first object with it.
    pub(super) anomalies: BTreeMap<Anomaly, (u64, Counterexample)>,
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
        let first = |anomaly: &Anomaly| (0, failure(anomaly.clone(), object, evidence));
        self.anomalies.entry(anomaly).or_insert_with_key(first).0 += count as u64;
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

fn failure<'h>(anomaly: Anomaly, object: &Object<'h>, evidence: Explain<'_, 'h>) -> Counterexample {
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
    let shown = |operation: &&Operation| ShownOperation {
        culprit: is_culprit(operation),
        ..ShownOperation::of(history, operation)
    };
    Counterexample {
        key: history.key(culprit),
        anomaly,
        sentence,
        operations: operations.iter().map(shown).collect(),
        necessity,
        ..Counterexample::default()
    }
}
