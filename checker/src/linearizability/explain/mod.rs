//! Explains why a key is not linearizable: a small counterexample, the name of the anomaly, a sentence, and why no
//! order works.
//!
//! - `shrink` finds a few operations that are not linearizable by themselves. `sources` says which operations it must
//!   keep together.
//! - `registers`, `collections` and `texts` name the anomaly. `numbers` does so for counters and locks.
//! - `orders` finds the longest valid orders, which reports show under "Why no order works".
//!
//! The *culprit* is the first operation after whose completion there is no valid order. The name of the anomaly depends
//! on what the culprit observed:
//!
//! | object | anomaly | condition |
//! |---|---|---|
//! | registers | `phantom read` | the value was never written |
//! | | `aborted read` | only an operation that had failed wrote the value |
//! | | `future read` | the value was written only after the read had completed |
//! | | `lost write` | a later write had succeeded before the read, and no operation ever observed it, or none at the end |
//! | | `stale read` | the value had been replaced before the read |
//! | | `lost update` | two compare-and-sets replaced the same value |
//! | | `wrong mismatch` | a compare-and-set was refused, although the expected value was stored |
//! | several registers | the first five | for one of the registers that were read |
//! | | `intermediate read` | the transaction that wrote the value replaced it itself |
//! | | `fractured read` | only a part of the writes of a transaction was observed |
//! | strings | the first five | for the whole string |
//! | | `lost append` | a successful append is missing, and no operation ever observed it |
//! | | `duplicated append` | an append took effect more than once |
//! | | `reordered` | appends took effect in an order that contradicts real time |
//! | queues, stacks, sets, lists | `phantom element` | the value had never been inserted |
//! | | `duplicated element` | the value was removed or observed more often than it was inserted |
//! | | `lost element` | a value that was inserted and not removed was missing, and no operation ever observed it, or none at the end |
//! | | `wrong empty` | a queue or stack was found empty although it contained a value |
//! | | `stale read` | an insertion or removal that other operations had observed was not visible |
//! | | `causal reversal` | a value was observed without one that had been inserted before it |
//! | | `reordered` | values were removed or observed in an impossible order |
//! | counters | `lost increment` | the counter was lower than the sum of all completed additions |
//! | | `impossible count` | the counter was higher than the sum of all additions |
//! | | `stale read` | the counter was lower than an earlier read, and not enough was subtracted since |
//! | locks | `two holders`, `too many holders` | a lock was acquired while it was held |
//! | | `released while free` | a lock was released while it was not held |
//! | locks with an owner | `released by non-owner` | a client released a lock that it did not hold |
//! | | `acquired twice` | the owner acquired a lock again that is not reentrant |
//! | | `token not higher`, `wrong token` | an owner got a token that an earlier one may have had, or two tokens |
//! | all | `non-linearizable` | none of these anomalies explains why there is no valid order |

mod any_key;
mod collections;
mod numbers;
mod orders;
mod registers;
mod shrink;
mod sources;
mod texts;

use std::ops::Range;

use super::keys::Key;
use crate::accesses::{failed_writer, written_with_other_type};
use crate::anomaly::Anomaly;
use crate::counterexample::{Counterexample, LongestOrder, OrderStep, ShownOperation, Stuck, shortened};
use crate::describe::Describer;
use crate::history::Datum;
use crate::models::{ElementEffect, Model};
use crate::question::Limits;
use crate::sorting::SharedSort;
use any_key::{AnyKey, ShownOrder};
use orders::Longest;
use shrink::Shrunk;

/// Every healthy replica has a change that is older than this.
const LATE_NS: u64 = 1_000_000_000;

/// The maximum number of operations that a drawing can show.
const OPERATIONS_MAX: usize = 24;

/// An anomaly, and a sentence that explains it.
type Explanation = (Anomaly, String);

/// The operations of a small counterexample, while its anomaly gets a name. They are given by their indices in the key.
struct Suspects<'k, 'h> {
    key: &'k AnyKey<'k, 'h>,
    /// These two are those of [`Shrunk`].
    kept: &'k [usize],
    values: &'k [Datum],
    describer: Describer<'h>,
    culprit: usize,
    /// The initial state as text.
    initial: String,
    /// What the culprit does without the values that were left out.
    culprit_effect: Option<ElementEffect>,
}

impl Suspects<'_, '_> {
    fn all(&self) -> Range<usize> {
        0..self.key.timed.len()
    }

    fn kept(&self) -> impl DoubleEndedIterator<Item = usize> {
        self.kept.iter().copied()
    }

    fn operation(&self, at: usize) -> String {
        self.describer.operation(self.key.operation(at))
    }

    /// Why the culprit cannot have observed this value: a failed operation wrote it. `None` if there is no such operation.
    fn aborted(&self, register: Datum, value: Datum) -> Option<String> {
        let until = self.key.timed[self.culprit].deadline();
        let writer = failed_writer(self.key.history, (register, value), until)?;
        Some(self.describer.aborted(writer, "wrote this value"))
    }

    /// The finding for a value that no other operation can have written. `read` is its key and the value.
    fn phantom_read(&self, culprit: &str, read: Option<(Datum, Datum)>) -> Explanation {
        let other = read.and_then(|read| written_with_other_type(self.key.history, read));
        let hint = other.map(|other| {
            let other = self.describer.value(other);
            format!(" (hint: {other} was written; record both with the same type)")
        });
        let hint = hint.unwrap_or_default();
        (Anomaly::PhantomRead, format!("{culprit}, but no operation ever wrote this value{hint}"))
    }

    /// Whether `one` completed before `other` was invoked.
    fn precedes(&self, one: usize, other: usize) -> bool {
        self.key.timed[one].completed.is_some_and(|completed| completed < self.key.timed[other].invoked)
    }

    /// Whether operation `change` was lost although others may have observed it. That is certain only if the culprit is one of the last
    /// operations of the run: earlier in a run, its replica may just be late.
    fn is_gone(&self, change: usize, observes: impl Fn(usize) -> bool) -> bool {
        let last = self.key.operation(self.culprit);
        let completed_ns = self.key.operation(change).completed_ns();
        last.is_final
            && completed_ns.is_some_and(|completed_ns| completed_ns + LATE_NS < last.invoked_ns)
            && !self.all().any(|at| observes(at) && !self.precedes(at, self.culprit))
    }

    fn anomaly(&self) -> Explanation {
        self.register_anomaly()
            .or_else(|| self.collection_anomaly())
            .or_else(|| self.text_anomaly())
            .or_else(|| self.transaction_anomaly())
            .or_else(|| self.wrong_mismatch())
            .unwrap_or_else(|| self.no_order())
    }

    /// What the model itself says about the state at the end of one of the longest orders.
    fn refusal(&self, orders: &[ShownOrder]) -> Option<Explanation> {
        let is_culprit = |&at: &usize| self.kept[at] == self.culprit;
        let (order, name) = orders.iter().find(|(order, _)| order.stuck.iter().any(is_culprit))?;
        let (key, name) = (self.key, name.clone()?);
        let culprit = self.operation(self.culprit);
        let object = self.describer.object(key.operation(self.culprit));
        // Who held the lock at that time does not matter, and may not be part of the counterexample.
        if key.history.f(key.operation(self.culprit)) == "release" {
            return Some((name, format!("{culprit}, but this client did not hold it")));
        }
        let state = shortened(order.end(&self.initial).clone());
        Some((name, format!("{culprit}, but {object} was {state}")))
    }

    fn no_order(&self) -> Explanation {
        let culprit = self.operation(self.culprit);
        let sentence = match self.kept.len() - 1 {
            0 => format!("{culprit}, but this is never possible"),
            1 => format!("{culprit}, but no order of this and 1 other operation is valid"),
            others => format!("{culprit}, but no order of this and {others} other operations is valid"),
        };
        (Anomaly::NonLinearizable, sentence)
    }

    /// Why the call at `at` is not possible in `state`. `effect` is that of the call, possibly without some values.
    fn obstacle(&self, state: String, at: usize, effect: ElementEffect) -> String {
        let (history, operation) = (self.key.history, self.key.operation(at));
        let state = format!("{} was {}", self.describer.object(operation), shortened(state));
        let f = history.f(operation);
        match (effect, f) {
            (ElementEffect::Observe(_), "dequeue" | "pop") => format!("{state}, but this {f} found it empty"),
            (ElementEffect::Observe(values), _) => {
                let values: Vec<String> = values.iter().map(|&value| self.describer.value(value)).collect();
                format!("{state}, but this {f} returned {}", shortened(format!("[{}]", values.join(", "))))
            }
            (_, "read" | "get" | "dequeue" | "pop") => {
                format!("{state}, but this {f} returned {}", self.describer.value(operation.result))
            }
            _ if history.is_mismatch(operation) => format!("{state}, so this compare-and-set had to succeed"),
            (_, "cas") => match history.values.as_list(operation.argument) {
                Some(&[old, _]) => {
                    format!("{state}, but this compare-and-set expected {}", self.describer.value(old))
                }
                _ => state,
            },
            (_, "acquire" | "release") => format!("{state}, so it cannot be {f}d"),
            _ => format!("{state}, so this {f} cannot have its result"),
        }
    }

    /// Converts an order for the report; `None` if it contains operations that are not shown.
    fn shown_order(
        &self,
        shrunk: &Shrunk<'_>,
        shown: &[usize],
        longest: &Longest<String>,
    ) -> Option<LongestOrder> {
        let place = |at: usize| shown.binary_search(&at).ok();
        let step =
            |(at, state): &(usize, String)| Some(OrderStep { operation: place(*at)?, state: state.clone() });
        let stuck = |&at: &usize| {
            let effect = shrunk.calls.element_effect(at);
            let reason = self.obstacle(longest.end(&self.initial).clone(), shrunk.kept[at], effect);
            Some(Stuck { operation: place(at)?, reason })
        };
        Some(LongestOrder {
            steps: longest.steps.iter().map(step).collect::<Option<_>>()?,
            stuck: longest.stuck.iter().map(stuck).collect::<Option<_>>()?,
        })
    }
}

/// The counterexample for a key that is not linearizable. `core` are a few operations that are not linearizable by
/// themselves, if they are known. `rank` is the number of completed operations that can be ordered.
/// The counterexample gets no smaller once `is_spent` is true.
pub(super) fn failure<M: Model>(
    key: &Key<'_, M>,
    (core, rank): (Option<&[u32]>, usize),
    limits: &Limits<'_>,
    is_spent: &dyn Fn() -> bool,
) -> Counterexample {
    failure_of_any(&AnyKey::of(key), (core, rank), limits, is_spent)
}

fn failure_of_any(
    key: &AnyKey<'_, '_>,
    (core, rank): (Option<&[u32]>, usize),
    limits: &Limits<'_>,
    is_spent: &dyn Fn() -> bool,
) -> Counterexample {
    if let Some(failure) = numbers::failure(key) {
        return failure;
    }
    let shrunk = shrink::shrink(key, (core, rank), limits.memory_bytes, is_spent);
    let culprit = shrunk.culprit;
    let place = shrunk.kept.iter().position(|&at| at == culprit);
    let found = Suspects {
        key,
        kept: &shrunk.kept,
        values: &shrunk.values,
        describer: key.describer(&shrunk.kept),
        culprit,
        initial: key.calls.shown_initial(),
        culprit_effect: place.map(|place| shrunk.calls.element_effect(place)),
    };
    let shown = shown(&found);
    let orders = shrunk.calls.longest_orders(culprit);
    let (anomaly, sentence) = found.refusal(&orders).unwrap_or_else(|| found.anomaly());
    let mut operations: Vec<ShownOperation> = shown
        .iter()
        .map(|&place| ShownOperation::of(key.history, key.operation(shrunk.kept[place])))
        .collect();
    if let Some(place) = shown.iter().position(|&place| shrunk.kept[place] == shrunk.culprit) {
        operations[place].culprit = true;
    }
    let orders: Vec<LongestOrder> =
        orders.iter().filter_map(|(longest, _)| found.shown_order(&shrunk, &shown, longest)).collect();
    if orders.is_empty() {
        for (number, place) in shrunk.order.iter().enumerate() {
            if let Ok(place) = shown.binary_search(place) {
                operations[place].order = Some(number);
            }
        }
    }
    for (number, step) in orders.first().iter().flat_map(|order| &order.steps).enumerate() {
        operations[step.operation].order = Some(number);
    }
    Counterexample {
        key: key.history.key(key.operation(shrunk.culprit)),
        anomaly,
        sentence,
        minimal: shrunk.minimal,
        necessity: necessity(&found, shrunk.minimal, shown.len()),
        before: shrunk
            .has_hidden_values
            .then(|| "Reads are shown without the values that do not matter.".to_owned()),
        initial: Some(found.initial),
        operations,
        orders,
        relations: Vec::new(),
    }
}

/// Indices into `kept` of the operations that are drawn: the culprit, and those that completed last.
fn shown(found: &Suspects<'_, '_>) -> Vec<usize> {
    let mut shown: Vec<usize> = (0..found.kept.len()).collect();
    shown.order_by_key(|&place| {
        let at = found.kept[place];
        (at != found.culprit, std::cmp::Reverse(found.key.timed[at].completed))
    });
    shown.truncate(OPERATIONS_MAX);
    shown.order();
    shown
}

fn necessity(found: &Suspects<'_, '_>, minimal: bool, shown: usize) -> String {
    let is_unknown_remove =
        |at: &&usize| found.key.calls.element_effect(**at) == ElementEffect::RemoveUnknown;
    let unknown = found.kept.iter().filter(is_unknown_remove).count();
    let mut text = match (minimal, found.kept.len() - unknown) {
        (true, 1) => "This operation alone is not linearizable.".to_owned(),
        (true, count) => format!(
            "Each of these {count} operations is needed: without it and the results that depend on it, the rest is linearizable."
        ),
        (false, count) => {
            format!("These {count} operations are not linearizable. Some of them may be unnecessary.")
        }
    };
    if unknown > 0 {
        text +=
            &format!(" {unknown} more with unknown outcome are included, but cannot explain the results.");
    }
    if shown < found.kept.len() {
        text += &format!(" Only the last {shown} operations are shown.");
    }
    text
}

/// The culprit, whose value came from a failed operation, as `why` says.
fn aborted_read(culprit: &str, why: &str) -> Explanation {
    (Anomaly::AbortedRead, format!("{culprit}, but {why}"))
}

fn future_read(culprit: &str, writer: &str) -> Explanation {
    (Anomaly::FutureRead, format!("{culprit}, but the value was written only later: {writer}"))
}

fn overwritten(culprit: &str, other: &str) -> String {
    format!("{culprit}, but the value had already been overwritten: {other}")
}

/// The finding for a successful operation that no other operation observed, as the culprit shows.
fn lost_write(anomaly: Anomaly, culprit: &str, lost: &str) -> Explanation {
    (anomaly, format!("{lost}, but no operation ever observed this: {culprit}"))
}

/// The finding for a successful operation whose effect was there and then disappeared, as the culprit shows.
fn gone(anomaly: Anomaly, culprit: &str, lost: &str) -> Explanation {
    (anomaly, format!("{lost}, but at the end it was gone: {culprit}"))
}

fn times(count: usize) -> String {
    match count {
        1 => "once".to_owned(),
        2 => "twice".to_owned(),
        _ => format!("{count} times"),
    }
}
