//! The operations of a history as compact JSON for the script of `counterexample.html`.
//!
//! Repeated texts (names, keys, values, nodes) are stored once, and times are differences from the previous one. So ten thousand
//! operations need only a few hundred kilobytes.

use std::collections::HashMap;

use rafture_checker::counterexample::{Counterexample, ShownOperation};
use rafture_checker::history::{Datum, History, Operation, Outcome};
use serde::Serialize;

use crate::fault::FaultSpan;
use crate::plot;
use crate::wording::shortened;

/// The page draws at most this many operations smoothly. With more, it has those around the violation.
const OPERATIONS_MAX: usize = 100_000;

const VALUE_CHARACTERS_MAX: usize = 400;

/// The data for the script. Lists have one entry for each operation, in order of invocation. -1 means none.
#[derive(Debug, Default, Serialize)]
pub(super) struct DrawnHistory {
    /// The first invocation, nanoseconds since the start of the run.
    base: u64,
    /// Time since the previous invocation.
    invoked: Vec<u64>,
    /// Time from invocation to completion. -1 if the outcome is unknown.
    lasted: Vec<i64>,
    /// Time from invocation until the client gave up. -1 if it did not.
    ended: Vec<i64>,
    /// 0 ok, 1 fail, 2 info.
    outcome: Vec<u8>,
    process: Vec<i64>,
    f: Vec<i64>,
    key: Vec<i64>,
    argument: Vec<i64>,
    result: Vec<i64>,
    node: Vec<i64>,
    line: Vec<i64>,
    /// The index of the invocation among the events.
    index: Vec<u32>,
    processes: Texts,
    names: Texts,
    pub(super) keys: Texts,
    values: Texts,
    nodes: Texts,
    /// The indexes of the operations in the counterexample, and of the one that no order explains.
    pub(super) shrunk: Vec<usize>,
    culprit: i64,
    bands: Vec<Band>,
    /// The number of operations in the whole history.
    #[serde(skip)]
    pub(super) of: usize,
}

/// An active fault.
#[derive(Debug, Serialize)]
struct Band {
    from: i64,
    until: i64,
    label: String,
    color: String,
}

impl DrawnHistory {
    pub(super) fn of(
        history: &History,
        failure: Option<&Counterexample>,
        faults: &[FaultSpan],
    ) -> DrawnHistory {
        let operations = around(history, failure);
        let base = operations.first().map_or(0, |operation| operation.invoked_ns);
        let mut timeline =
            DrawnHistory { base, culprit: -1, of: history.operations.len(), ..DrawnHistory::default() };
        let mut before = base;
        for operation in operations {
            timeline.push(history, operation, before);
            before = operation.invoked_ns;
        }
        let end = operations.iter().map(|operation| operation.completed_ns().unwrap_or(operation.invoked_ns));
        timeline.bands = bands(faults, base, end.max().unwrap_or(0));
        timeline.mark(history, operations, failure);
        timeline
    }

    pub(super) fn len(&self) -> usize {
        self.invoked.len()
    }

    /// The index of an operation of the counterexample.
    pub(super) fn index_of(&self, history: &History, bar: &ShownOperation) -> Option<usize> {
        let operation = history.operations.iter().find(|operation| is_same(history, operation, bar))?;
        self.index.iter().position(|&index| index == operation.invoked_at)
    }

    fn push(&mut self, history: &History, operation: &Operation, before: u64) {
        let lasted = |end: u64| i64::try_from(end - operation.invoked_ns).unwrap_or(i64::MAX);
        let ended = operation.completed_ns().map_or(-1, lasted);
        let is_open = operation.outcome == Outcome::Info;
        self.invoked.push(operation.invoked_ns.saturating_sub(before));
        self.lasted.push(if is_open { -1 } else { ended });
        self.ended.push(if is_open { ended } else { -1 });
        self.outcome.push(operation.outcome as u8);
        let shown = |value: Datum| {
            let text = history.values.as_text(value).map(str::to_owned);
            let text = text.unwrap_or_else(|| history.values.to_json(value).to_string());
            (!value.is_null()).then(|| shortened(&text, VALUE_CHARACTERS_MAX).into_owned())
        };
        self.process.push(self.processes.number(Some(history.process_name(operation).to_string())));
        self.f.push(self.names.number(Some(history.f(operation).to_owned())));
        self.key.push(self.keys.number(shown(operation.key)));
        self.argument.push(self.values.number(shown(operation.argument)));
        self.result.push(self.values.number(shown(operation.result)));
        self.node.push(self.nodes.number(history.node(operation).map(str::to_owned)));
        self.line.push(operation.line().map_or(-1, |line| line as i64));
        self.index.push(operation.invoked_at);
    }

    fn mark(&mut self, history: &History, operations: &[Operation], failure: Option<&Counterexample>) {
        for bar in failure.iter().flat_map(|failure| &failure.operations) {
            if let Some(index) = operations.iter().position(|operation| is_same(history, operation, bar)) {
                self.shrunk.push(index);
                if bar.culprit {
                    self.culprit = index as i64;
                }
            }
        }
    }
}

fn is_same(history: &History, operation: &Operation, bar: &ShownOperation) -> bool {
    match bar.index {
        Some(index) => operation.invoked_at == index,
        None => history.process_name(operation) == bar.process && operation.invoked_ns == bar.invoked_ns,
    }
}

/// The operations around the violation, at most as many as the page can draw.
fn around<'h>(history: &'h History, failure: Option<&Counterexample>) -> &'h [Operation] {
    let all = &history.operations[..];
    let bars = failure.map_or(&[][..], |failure| &failure.operations);
    let culprit = bars.iter().find(|bar| bar.culprit).or(bars.last());
    let middle = culprit.and_then(|bar| all.iter().position(|operation| is_same(history, operation, bar)));
    let start = middle.unwrap_or(0).saturating_sub(OPERATIONS_MAX * 3 / 4);
    let start = start.min(all.len().saturating_sub(OPERATIONS_MAX));
    &all[start..all.len().min(start + OPERATIONS_MAX)]
}

fn bands(faults: &[FaultSpan], base: u64, end: u64) -> Vec<Band> {
    let colors: HashMap<String, _> = plot::fault_colors(faults).into_iter().collect();
    let since = |time: u64| time as i64 - base as i64;
    let band = |fault: &FaultSpan| {
        let (from, until) = fault.active(end)?;
        let color = colors.get(&fault.kind)?.to_string();
        Some(Band { from: since(from), until: since(until), label: fault.label.clone(), color })
    };
    faults.iter().filter_map(band).collect()
}

/// Distinct texts, each with its position.
#[derive(Debug, Default, Serialize)]
#[serde(transparent)]
pub(super) struct Texts {
    pub(super) all: Vec<String>,
    #[serde(skip)]
    numbers: HashMap<String, i64>,
}

impl Texts {
    /// The position of a text, or -1 for none.
    fn number(&mut self, text: Option<String>) -> i64 {
        text.map_or(-1, |text| {
            *self.numbers.entry(text).or_insert_with_key(|text| {
                self.all.push(text.clone());
                self.all.len() as i64 - 1
            })
        })
    }
}
