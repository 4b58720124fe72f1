//! A set that is read while it grows (Jepsen's `set-full`): an element that was added appears, and stays. The messages that
//! nodes broadcast to each other are such a set, too (Maelstrom's `broadcast`).
//!
//! An element is *known* once its `add` has succeeded or a read has returned it. From then on, a read should contain it.
//!
//! - If a read misses a known element, and a read that completed later contains it, the element was stale. This is counted
//!   but allowed. The model `set` forbids it.
//! - If no read contains it any more, the element is lost. It is also lost if a final read misses it: by then, all replicas
//!   have had time to agree.
//!
//! So only the last read without the element matters, and the last read with it.
//!
//! Without final reads, a stale element may never have reached one of the replicas. So if the last read of a node or a client misses
//! it, the verdict is `unknown`.

use hashbrown::{HashMap, HashSet};

use super::Object;
use super::findings::{Evidence, Findings};
use crate::anomaly::Anomaly;
use crate::describe::Describer;
use crate::history::{Datum, Operation, Outcome};
use crate::models::ModelKind;
use crate::question::ShapeError;
use crate::sorting::SharedSort;

struct Element<'h> {
    value: Datum,
    /// The first `add` that did not fail.
    add: Option<&'h Operation>,
    failed_add: Option<&'h Operation>,
    /// The operation after whose completion the element is known: an `add`, or a read that returned it.
    known: Option<&'h Operation>,
    /// The reads that returned it and completed first and last.
    seen: Option<[&'h Operation; 2]>,
    /// The read without it that was invoked last.
    missed: Option<&'h Operation>,
}

/// What became of an element that is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    Lost,
    Stale,
    Visible,
    /// No read began after its `add` had succeeded.
    Unread,
}

#[derive(Default)]
struct Elements<'h> {
    numbers: HashMap<Datum, u32>,
    all: Vec<Element<'h>>,
}

pub(super) fn judge(object: &Object<'_>, findings: &mut Findings) -> Result<(), ShapeError> {
    let mut elements = Elements::default();
    let mut reads: Vec<(&Operation, Vec<u32>)> = Vec::new();
    for &operation in &object.operations {
        match object.history.f(operation) {
            "add" | "broadcast" => elements.add(operation),
            "read" if operation.outcome != Outcome::Ok => {}
            "read" => {
                let values = object.list_result(operation)?.iter();
                reads.push((operation, values.map(|&value| elements.number(value)).collect()));
            }
            _ => {
                return Err(object.unknown_operation(
                    operation,
                    ModelKind::SetFull,
                    "it has `add` or `broadcast`, and `read`",
                ));
            }
        }
    }
    let duplicated = elements.observe(&reads);
    findings.add(Anomaly::DuplicatedElement, duplicated.len(), object, |describer| {
        let (element, read) = duplicated[0];
        Evidence {
            operations: duplicated.iter().map(|&(_, read)| read).collect(),
            culprit: read,
            sentence: format!(
                "{} was in the set more than once: {}",
                describer.value(elements.all[element as usize].value),
                describer.operation(read)
            ),
        }
    });
    elements.report(object, findings);
    if !reads.iter().any(|(read, _)| read.is_final)
        && let Some((element, read)) = elements.missed_at_the_end(object, &reads)
    {
        findings.leave_open(|| {
            let describer = Describer::of(object.history, object.operations.iter().copied());
            format!(
                "{} may be lost or only late: {}, and never read again (hint: read each replica when all agree, and mark these reads \
                 with `\"final?\": true`; Jepsen's `history.edn` has such marks, and its logs have none)",
                describer.value(element),
                describer.operation(read)
            )
        });
    }
    Ok(())
}

impl<'h> Elements<'h> {
    fn number(&mut self, value: Datum) -> u32 {
        let next = self.all.len() as u32;
        *self.numbers.entry(value).or_insert_with(|| {
            self.all.push(Element {
                value,
                add: None,
                failed_add: None,
                known: None,
                seen: None,
                missed: None,
            });
            next
        })
    }

    fn add(&mut self, operation: &'h Operation) {
        let number = self.number(operation.argument);
        let element = &mut self.all[number as usize];
        match operation.outcome {
            Outcome::Fail => element.failed_add = Some(operation),
            Outcome::Ok | Outcome::Info => {
                element.add.get_or_insert(operation);
            }
        }
        if operation.outcome == Outcome::Ok {
            element.learn(operation);
        }
    }

    /// Compares all elements with all reads, which are in order of invocation. Returns the elements that a read contained
    /// more than once, each with the first such read.
    fn observe(&mut self, reads: &[(&'h Operation, Vec<u32>)]) -> Vec<(u32, &'h Operation)> {
        let mut duplicated: HashMap<u32, &Operation> = HashMap::new();
        // The last read that contained each element, by its place in `reads`.
        let mut contained_in = vec![usize::MAX; self.all.len()];
        // The elements that all later reads contain.
        let mut present: Vec<u32> = (0..self.all.len() as u32).collect();
        for (place, &(read, ref contained)) in reads.iter().enumerate().rev() {
            for &number in contained {
                if std::mem::replace(&mut contained_in[number as usize], place) == place {
                    duplicated.insert(number, read);
                    continue;
                }
                let element = &mut self.all[number as usize];
                element.learn(read);
                let [first, last] = element.seen.get_or_insert([read, read]);
                if read.completed_at() < first.completed_at() {
                    *first = read;
                }
                if read.completed_at() > last.completed_at() {
                    *last = read;
                }
            }
            present.retain(|&number| {
                let is_present = contained_in[number as usize] == place;
                if !is_present {
                    self.all[number as usize].missed = Some(read);
                }
                is_present
            });
        }
        let mut duplicated: Vec<(u32, &Operation)> = duplicated.into_iter().collect();
        duplicated.order_by_key(|&(number, read)| (read.invoked_at, number));
        duplicated
    }

    /// A stale element that the last read of a node misses, and this read. Without nodes, each client may have a replica of its own. A
    /// client with an unknown outcome goes on as another process, so its reads are not its last ones.
    fn missed_at_the_end(
        &self,
        object: &Object<'h>,
        reads: &[(&'h Operation, Vec<u32>)],
    ) -> Option<(Datum, &'h Operation)> {
        let stale = (0..).zip(&self.all).filter(|(_, element)| element.fate() == Some(Fate::Stale));
        let stale: Vec<(u32, &Element<'h>)> = stale.collect();
        if stale.is_empty() {
            return None;
        }
        let unknown = object.operations.iter().filter(|operation| operation.outcome == Outcome::Info);
        let mut processes: HashSet<u64> = unknown.map(|operation| operation.process).collect();
        let mut nodes = HashSet::new();
        let is_last = |(read, _): &&(&Operation, Vec<u32>)| match object.history.node(read) {
            Some(node) => nodes.insert(node),
            None => processes.insert(read.process),
        };
        reads.iter().rev().filter(is_last).find_map(|(read, contained)| {
            let contained: HashSet<u32> = contained.iter().copied().collect();
            let is_due = |element: &Element<'h>| {
                element.known.is_some_and(|known| known.completed_at() < Some(read.invoked_at))
            };
            let (_, element) =
                stale.iter().find(|(number, element)| is_due(element) && !contained.contains(number))?;
            Some((element.value, *read))
        })
    }

    fn report(&self, object: &Object<'h>, findings: &mut Findings) {
        let of = |fate| self.all.iter().filter(move |element| element.fate() == Some(fate));
        let lost: Vec<&Element<'_>> = of(Fate::Lost).collect();
        findings.add(Anomaly::LostElement, lost.len(), object, |describer| {
            lost_elements(object, &lost, describer)
        });
        let phantom: Vec<(&Element<'_>, &Operation)> =
            self.all.iter().filter_map(|element| Some((element, element.phantom()?))).collect();
        findings.add(Anomaly::PhantomElement, phantom.len(), object, |describer| {
            let (element, read) = phantom[0];
            let why = match (element.add, element.failed_add) {
                (Some(_), _) => "it was added only later".to_owned(),
                (None, Some(failed)) => describer.aborted(failed, "added it"),
                (None, None) => "no operation ever added it".to_owned(),
            };
            Evidence {
                operations: phantom.iter().map(|&(_, read)| read).collect(),
                culprit: read,
                sentence: format!(
                    "{} was in the set ({}), but {why}",
                    describer.value(element.value),
                    describer.operation(read)
                ),
            }
        });
        let (visible, stale, unread) =
            (of(Fate::Visible).count(), of(Fate::Stale).count(), of(Fate::Unread).count());
        findings.count("visible", visible + stale);
        findings.count("stale", stale);
        findings.count("never read", unread);
        if object.history.has_times() && stale > 0 {
            let longest = of(Fate::Stale).filter_map(Element::hidden_ns).max().unwrap_or(0);
            findings.raise("longest until visible, in ms", longest.div_ceil(1_000_000));
        }
        if visible + stale == 0 {
            findings.leave_open(|| {
                "no read began after an element had been added (hint: read the set at the end)".to_owned()
            });
        }
    }
}

impl<'h> Element<'h> {
    fn learn(&mut self, operation: &'h Operation) {
        if self.known.is_none_or(|known| operation.completed_at() < known.completed_at()) {
            self.known = Some(operation);
        }
    }

    /// `None` if the element may never have been added.
    fn fate(&self) -> Option<Fate> {
        let known = self.known?;
        let missed = self.missed.filter(|missed| known.completed_at() < Some(missed.invoked_at));
        Some(match (missed, self.seen) {
            (None, None) => Fate::Unread,
            (None, Some(_)) => Fate::Visible,
            (Some(missed), _) if missed.is_final => Fate::Lost,
            (Some(missed), Some([_, last])) if last.completed_at() > Some(missed.invoked_at) => Fate::Stale,
            (Some(_), _) => Fate::Lost,
        })
    }

    /// A read that returned the element although it had not been added.
    fn phantom(&self) -> Option<&'h Operation> {
        let [first, _] = self.seen?;
        self.add.is_none_or(|add| first.completed_at() < Some(add.invoked_at)).then_some(first)
    }

    /// How long after it was known a read still began without it.
    fn hidden_ns(&self) -> Option<u64> {
        Some(self.missed?.invoked_ns.saturating_sub(self.known?.completed_ns()?))
    }
}

fn lost_elements<'h>(object: &Object<'h>, lost: &[&Element<'h>], describer: &Describer<'h>) -> Evidence<'h> {
    let values: Vec<Datum> = lost.iter().map(|element| element.value).collect();
    let missed = |element: &Element<'h>| element.missed.expect("a lost element was missed");
    let known = |element: &Element<'h>| element.known.expect("a lost element was known");
    let first = lost[0];
    Evidence {
        operations: lost.iter().flat_map(|element| [known(element), missed(element)]).collect(),
        culprit: missed(first),
        sentence: format!(
            "{} {}: {}, but {} was missing when {}",
            object.listed(&values),
            if missed(first).is_final { "did not reach all replicas" } else { "disappeared" },
            describer.operation(known(first)),
            describer.value(first.value),
            describer.operation(missed(first))
        ),
    }
}
