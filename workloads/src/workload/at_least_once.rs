//! `at-least-once`: the operations of `queue`, for a broker that may deliver an element again, late, and in any order (Jepsen's `total-queue`).
//!
//! What a bug looks like in a history:
//! - lost element: it was enqueued, and is still missing when its queue has been drained;
//! - an element comes out that nobody has enqueued, or whose `enqueue` has failed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rafture_checker::models::{AT_LEAST_ONCE, ModelKind};

use super::definition::{Definition, Ending};
use super::{Chooser, Generator, queue};
use crate::operation::{Access, Completion, Operation};

/// A broker hides an element until the time for its acknowledgement is over, often for 30 s. So an empty queue that still owes an
/// element is asked again this often, with this pause.
const WAITS: u32 = 70;
const WAIT: Duration = Duration::from_millis(500);

pub(super) fn new() -> Definition {
    let backlogs = Backlogs::default();
    let at_end = backlogs.clone();
    Definition {
        name: "at-least-once",
        summary: "what is enqueued comes out, perhaps twice and in any order",
        model: ModelKind::TotalQueue,
        generator: Box::new(move |choose| Box::new(QueueGenerator { choose, backlogs: backlogs.clone() })),
        ending: Ending {
            follow_up: Box::new(move |operation, completion| at_end.drain_on(operation, completion)),
            ..Ending::for_each_key(dequeue)
        },
        ..queue::new()
    }
}

struct QueueGenerator {
    choose: Chooser,
    backlogs: Backlogs,
}

impl Generator for QueueGenerator {
    fn next(&mut self) -> Operation {
        queue::next(&mut self.choose, dequeue)
    }

    fn learn(&mut self, operation: &Operation, completion: &Completion) {
        self.backlogs.with(operation, |backlog| backlog.learn(operation, completion));
    }
}

/// What each queue must still deliver. All clients share it. It only decides how long the drain waits, and no verdict.
#[derive(Clone, Default)]
struct Backlogs(Arc<Mutex<BTreeMap<String, Backlog>>>);

#[derive(Default)]
struct Backlog {
    /// Acknowledged, and not delivered.
    missing: BTreeSet<u64>,
    /// Delivered, although not missing: the acknowledgement may still be on its way.
    early: BTreeSet<u64>,
    /// Each `dequeue` with unknown outcome may have taken one of the missing elements.
    unknown_takes: usize,
    waits: u32,
}

impl Backlogs {
    fn with<T>(&self, operation: &Operation, task: impl FnOnce(&mut Backlog) -> T) -> T {
        task(self.0.lock().expect("no client panics").entry(operation.steps[0].key.clone()).or_default())
    }

    /// The `dequeue` after one of the last ones, unless the queue is drained.
    fn drain_on(&self, operation: &Operation, completion: &Completion) -> Option<(Operation, Duration)> {
        self.with(operation, |backlog| {
            backlog.learn(operation, completion);
            if !queue::is_empty(completion) {
                return Some((operation.clone(), Duration::ZERO));
            }
            backlog.waits += 1;
            let owes_element = backlog.missing.len() > backlog.unknown_takes;
            (owes_element && backlog.waits <= WAITS).then(|| (operation.clone(), WAIT))
        })
    }
}

impl Backlog {
    fn learn(&mut self, operation: &Operation, completion: &Completion) {
        match (operation.steps[0].access, completion) {
            (Access::Push(element), Completion::Ok(_)) => {
                let is_delivered = self.early.remove(&element);
                self.missing.extend((!is_delivered).then_some(element));
            }
            (Access::Pop, Completion::Ok(element)) => {
                self.early.extend(element.as_u64().filter(|element| !self.missing.remove(element)));
            }
            (Access::Pop, Completion::Info(_)) => self.unknown_takes += 1,
            _ => {}
        }
    }
}

/// Its argument tells the checker that redelivery is allowed, also when the history is checked again from its file.
fn dequeue(key: String) -> Operation {
    Operation::of("dequeue", key, AT_LEAST_ONCE.into(), Access::Pop)
}

#[cfg(test)]
mod tests {
    use rafture_checker::check::{Limits, Question, check};
    use rafture_checker::history::{Event, History};
    use rafture_checker::verdict::Verdict;
    use serde_json::Value;

    use super::*;

    /// The verdict if 1 and 2 are enqueued, and the dequeues return this. `-` is an empty queue, `?` an unknown outcome, and the drain
    /// begins at `|`.
    fn verdict(dequeued: &str) -> Verdict {
        let mut events = Vec::new();
        let mut add = |operation: &Operation, completion: Completion| {
            let process = events.len() as u64;
            for (index, completion) in (process..).zip([None, Some(&completion)]) {
                events.push(Event { index, ..operation.event(index, process, completion) });
            }
        };
        for element in [1, 2] {
            let enqueue = Operation::of("enqueue", "q", element.into(), Access::Push(element));
            add(&enqueue, enqueue.done());
        }
        let mut operation = dequeue("q".into());
        for result in dequeued.chars() {
            match result {
                '|' => operation.is_final = true,
                '?' => add(&operation, Completion::Info("timeout".into())),
                digit => add(&operation, Completion::Ok(Value::from(digit.to_digit(10)))),
            }
        }
        let history = History::of(&events).expect("a history");
        let model = ModelKind::of(&history).expect("a model");
        check(&history, &Question::strongest(model), &Limits::NONE).expect("the shape").verdict
    }

    #[test]
    fn elements_may_come_again_and_late_but_none_is_lost_or_invented() {
        for (expected, cases) in [
            (Verdict::Valid, &["2-121|-", "1|--2-", "1?|-"][..]),
            (Verdict::Invalid, &["11|-", "?|-", "123|-"]),
            // The drain has not ended, or nothing has ever come out.
            (Verdict::Unknown, &["1-", "|-1", "1|-?", "??|-"]),
        ] {
            for case in cases {
                assert_eq!(verdict(case), expected, "{case}");
            }
        }
    }
}
