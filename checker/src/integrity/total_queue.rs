//! Queues in any order: what was enqueued comes out once, and nothing else does.
//!
//! Elements come out by `dequeue`, or by `drain`, which empties the queue and returns a list. So an element that never
//! came out is lost if a `drain` succeeded that was invoked after the element had been enqueued. Final dequeues
//! are a drain too, if the last one finds the queue empty.
//!
//! If dequeues have the argument `"at-least-once"`, an element may come out again. Such a broker is tested with faults, in which
//! some responses are always lost. So it is no open question there that a `dequeue` with unknown outcome may have taken an element.
//!
//! Equal elements cannot be told apart. So for each value, the operations that put it in are matched with those that
//! took it out: the put must have been invoked before the take completed. In order of time, the first match that is
//! possible is always right. If one matching covers all takes and another covers all puts, then one matching covers both
//! (Mendelsohn & Dulmage 1958). So takes without a put and puts without a take are found separately.

use super::Object;
use super::findings::{Evidence, Findings};
use crate::anomaly::Anomaly;
use crate::describe::Describer;
use crate::history::{Datum, Operation, Outcome};
use crate::models::{ModelKind, delivers_at_least_once};
use crate::question::ShapeError;
use crate::sorting::SharedSort;

/// What an operation did with an element.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Action {
    /// It enqueued the element, or its outcome is unknown.
    Put,
    /// It failed to enqueue the element.
    Refuse,
    /// It returned the element.
    Take,
}

#[derive(Clone, Copy)]
struct Use<'h> {
    element: Datum,
    action: Action,
    operation: &'h Operation,
}

impl Use<'_> {
    fn is_acknowledged(&self) -> bool {
        self.operation.outcome == Outcome::Ok
    }

    fn completed_at(&self) -> u32 {
        self.operation.completed_at().unwrap_or(u32::MAX)
    }
}

struct Queue<'h> {
    /// Ordered by element and action. Puts are in order of invocation, takes in order of completion.
    uses: Vec<Use<'h>>,
    /// The successful `drain` that was invoked last, or the final `dequeue` that found the queue empty.
    drain: Option<&'h Operation>,
    /// How many elements may have been taken by operations with unknown outcome.
    unknown_takes: usize,
    may_redeliver: bool,
}

/// Elements with each anomaly, by the operation that put them in or took them out.
#[derive(Default)]
struct Faults<'h> {
    phantom: Vec<Use<'h>>,
    duplicated: Vec<Use<'h>>,
    /// Acknowledged, and never returned.
    missing: Vec<Use<'h>>,
    /// Those of `missing` that were in the queue before the last drain.
    drained: Vec<Use<'h>>,
}

pub(super) fn judge(object: &Object<'_>, findings: &mut Findings) -> Result<(), ShapeError> {
    let queue = Queue::of(object)?;
    let mut faults = Faults::default();
    for uses in queue.uses.chunk_by(|one, other| one.element == other.element) {
        queue.judge_element(uses, &mut faults);
    }
    let is_enqueued = |used: &&Use<'_>| used.action == Action::Put && used.is_acknowledged();
    findings.count("enqueued", queue.uses.iter().filter(is_enqueued).count());
    findings.count("dequeued", queue.uses.iter().filter(|used| used.action == Action::Take).count());
    if queue.may_redeliver {
        findings.count("redelivered", std::mem::take(&mut faults.duplicated).len());
        let is_drained = faults.missing.len() == faults.drained.len();
        let has_delivered = |operation: &Operation| {
            let is_take = operation.outcome == Outcome::Ok && object.history.f(operation) != "enqueue";
            is_take && !operation.result.is_null()
        };
        // If no queue has ever delivered an element, the history shows nothing.
        if is_drained && !faults.missing.is_empty() && object.history.operations.iter().any(has_delivered) {
            let missing = std::mem::take(&mut faults.missing).len();
            findings.count("perhaps dequeued", missing.min(queue.unknown_takes));
        }
    }
    queue.report(object, &faults, findings);
    Ok(())
}

impl<'h> Queue<'h> {
    fn of(object: &Object<'h>) -> Result<Queue<'h>, ShapeError> {
        let history = object.history;
        let may_redeliver =
            object.operations.iter().any(|operation| delivers_at_least_once(history, operation));
        let mut queue = Queue { uses: Vec::new(), drain: None, unknown_takes: 0, may_redeliver };
        for &operation in &object.operations {
            // If the final dequeues go on, an earlier one that found nothing has not ended the drain.
            queue.drain.take_if(|drain| history.f(drain) == "dequeue");
            let mut add = |element, action| queue.uses.push(Use { element, action, operation });
            match (history.f(operation), operation.outcome) {
                ("enqueue", _) if operation.argument.is_null() => {
                    let message =
                        "`null` cannot be enqueued, because a `dequeue` of an empty queue returns it";
                    return Err(object.error(operation, message.to_owned()));
                }
                ("enqueue", Outcome::Fail) => add(operation.argument, Action::Refuse),
                ("enqueue", _) => add(operation.argument, Action::Put),
                ("dequeue", Outcome::Ok) if operation.result.is_null() => {
                    queue.drain = queue.drain.or(operation.is_final.then_some(operation));
                }
                ("dequeue", Outcome::Ok) => add(operation.result, Action::Take),
                ("drain", Outcome::Ok) => {
                    let elements = object.list_result(operation)?;
                    elements.iter().for_each(|&element| add(element, Action::Take));
                    queue.drain = Some(operation);
                }
                ("dequeue" | "drain", Outcome::Fail) => {}
                ("dequeue", Outcome::Info) => queue.unknown_takes = queue.unknown_takes.saturating_add(1),
                ("drain", Outcome::Info) => queue.unknown_takes = usize::MAX,
                _ => {
                    let hint = "it has `enqueue`, `dequeue` and `drain`";
                    return Err(object.unknown_operation(operation, ModelKind::TotalQueue, hint));
                }
            }
        }
        queue.uses.order_by_key(|used| {
            let time = match used.action {
                Action::Put | Action::Refuse => used.operation.invoked_at,
                Action::Take => used.completed_at(),
            };
            (used.element, used.action, time)
        });
        Ok(queue)
    }

    /// `uses` are all uses of one element.
    fn judge_element(&self, uses: &[Use<'h>], faults: &mut Faults<'h>) {
        let of = |action| uses.iter().copied().filter(move |used| used.action == action);
        let (puts, takes) = (|| of(Action::Put), || of(Action::Take));
        let acknowledged = || puts().filter(Use::is_acknowledged);
        let first_put = puts().next().map_or(u32::MAX, |put| put.operation.invoked_at);
        let (duplicated, phantom): (Vec<_>, Vec<_>) =
            takes_without_put(puts(), takes()).partition(|take| first_put < take.completed_at());
        faults.duplicated.extend(duplicated);
        faults.phantom.extend(phantom);
        faults.missing.extend(puts_without_take(acknowledged(), takes()));
        let drained_at = self.drain.map_or(0, |drain| drain.invoked_at);
        let is_drained = |put: &Use<'_>| put.completed_at() < drained_at;
        faults.drained.extend(puts_without_take(acknowledged().filter(is_drained), takes()));
    }

    fn report(&self, object: &Object<'h>, faults: &Faults<'h>, findings: &mut Findings) {
        let Faults { phantom, duplicated, missing, drained } = faults;
        let lost = drained.len().saturating_sub(self.unknown_takes);
        findings.add(Anomaly::LostElement, lost, object, |describer| self.lost(object, drained, describer));
        findings.add(Anomaly::PhantomElement, phantom.len(), object, |describer| {
            let first = phantom[0];
            Evidence {
                operations: phantom.iter().map(|take| take.operation).collect(),
                culprit: first.operation,
                sentence: format!(
                    "{} came out ({}), but {}",
                    describer.value(first.element),
                    describer.operation(first.operation),
                    self.why_phantom(first.element, describer)
                ),
            }
        });
        findings.add(Anomaly::DuplicatedElement, duplicated.len(), object, |describer| {
            let first = duplicated[0];
            let uses = self.uses.iter().filter(|used| used.element == first.element);
            let shown = uses.filter(|used| used.action != Action::Refuse).map(|used| used.operation);
            let elements: Vec<Datum> = duplicated.iter().map(|take| take.element).collect();
            Evidence {
                operations: shown.chain(duplicated.iter().map(|take| take.operation)).collect(),
                culprit: first.operation,
                sentence: format!(
                    "{} came out more often than enqueued, the first of them when {}",
                    object.listed(&elements),
                    describer.operation(first.operation)
                ),
            }
        });
        if lost == 0 && !missing.is_empty() {
            findings.leave_open(|| {
                let elements: Vec<Datum> = missing.iter().map(|put| put.element).collect();
                let elements = object.listed(&elements);
                match missing.len() > drained.len() {
                    true => format!(
                        "{elements} never came out, and no `drain` succeeded that began later (hint: drain the queue at the end)"
                    ),
                    false => format!(
                        "{elements} never came out, but operations with unknown outcome may have taken them"
                    ),
                }
            });
        }
    }

    fn lost(&self, object: &Object<'h>, drained: &[Use<'h>], describer: &Describer<'h>) -> Evidence<'h> {
        let drain = self.drain.expect("only a drain shows that an element is lost");
        let elements: Vec<Datum> = drained.iter().map(|put| put.element).collect();
        let and = match self.unknown_takes {
            0 => String::new(),
            taken => format!(", and operations with unknown outcome can have taken only {taken} of them"),
        };
        Evidence {
            operations: drained.iter().map(|put| put.operation).chain([drain]).collect(),
            culprit: drain,
            sentence: format!(
                "{} never came out{and}: {}, and {}",
                object.listed(&elements),
                describer.operation(drained[0].operation),
                describer.operation(drain)
            ),
        }
    }

    fn why_phantom(&self, element: Datum, describer: &Describer<'_>) -> String {
        let find = |action| self.uses.iter().find(|used| used.element == element && used.action == action);
        match (find(Action::Put), find(Action::Refuse)) {
            (Some(_), _) => "it was enqueued only later".to_owned(),
            (None, Some(refused)) => describer.aborted(refused.operation, "enqueued it"),
            (None, None) => "no operation ever enqueued it".to_owned(),
        }
    }
}

/// The takes for which no put is left. Puts are in order of invocation, takes in order of completion.
fn takes_without_put<'h>(
    puts: impl Iterator<Item = Use<'h>>,
    takes: impl Iterator<Item = Use<'h>>,
) -> impl Iterator<Item = Use<'h>> {
    let mut puts = puts.peekable();
    takes.filter(move |take| puts.next_if(|put| put.operation.invoked_at < take.completed_at()).is_none())
}

/// The puts for which no take is left. It begins with the last put, because any later take fits an earlier put.
fn puts_without_take<'h>(
    puts: impl DoubleEndedIterator<Item = Use<'h>>,
    takes: impl DoubleEndedIterator<Item = Use<'h>>,
) -> impl Iterator<Item = Use<'h>> {
    let mut takes = takes.rev().peekable();
    let is_missing =
        move |put: &Use<'h>| takes.next_if(|take| put.operation.invoked_at < take.completed_at()).is_none();
    puts.rev().filter(is_missing)
}
