//! `log`: messages are sent to a few logs with offsets, and consumers read on from where they were (Jepsen's `kafka`).
//!
//! What a bug looks like in a history:
//! - lost message: it was acknowledged, and consumers pass its offset without seeing it, or reach the end of the log;
//! - conflicting offset: two messages have the same offset, because a log was overwritten;
//! - messages that are reordered or duplicated.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use rafture_checker::models::ModelKind;
use rand::RngExt;
use serde_json::{Value, json};

use super::definition::{Definition, Ending};
use super::{Chooser, Generator};
use crate::operation::{Access, Completion, Operation, Step};

/// A message may appear late. So the last poll of a log that is too short is repeated this often, with this pause: for ten seconds, as in
/// Maelstrom.
const WAITS: u32 = 40;
const WAIT: Duration = Duration::from_millis(250);

pub(super) fn new() -> Definition {
    logs(|log| Box::new(log))
}

/// The workload with the generators that `generator` makes.
pub(super) fn logs(generator: fn(LogGenerator) -> Box<dyn Generator>) -> Definition {
    let ends = Ends::default();
    let follow_up = Box::new({
        let ends = ends.clone();
        move |operation: &Operation, completion: &Completion| ends.read_on(operation, completion)
    });
    Definition {
        name: "log",
        summary: "messages keep their offsets, and consumers miss none",
        model: ModelKind::Log,
        operations: &["send", "poll"],
        generator: Box::new(move |choose| {
            generator(LogGenerator { choose, positions: BTreeMap::new(), ends: ends.clone() })
        }),
        ending: Ending { follow_up, ..Ending::for_each_key(|key| poll(key, 0)) },
    }
}

pub(super) struct LogGenerator {
    choose: Chooser,
    /// The offset that the client reads next, for each log.
    pub(super) positions: BTreeMap<String, usize>,
    ends: Ends,
}

/// How far each log must reach. All clients share it.
#[derive(Clone, Default)]
struct Ends(Arc<Mutex<BTreeMap<String, End>>>);

#[derive(Default)]
struct End {
    /// The highest offset that was acknowledged.
    offset: u64,
    /// How often the last polls have waited for it.
    waits: u32,
}

impl Ends {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, End>> {
        self.0.lock().expect("no client panics")
    }

    /// The poll after one of the last polls. A server may return only a few messages at a time, so only an empty poll is the end.
    fn read_on(&self, operation: &Operation, completion: &Completion) -> Option<(Operation, Duration)> {
        let [Step { key, access: Access::Elements(from) }] = &operation.steps[..] else { return None };
        if let Some((_, next)) = next_offset(operation, completion) {
            let following = Operation { is_final: true, ..poll(key.clone(), next) };
            return (next > *from).then_some((following, Duration::ZERO));
        }
        let mut ends = self.lock();
        let end = ends.get_mut(key).filter(|end| end.offset >= *from as u64 && end.waits < WAITS)?;
        end.waits += 1;
        Some((operation.clone(), WAIT))
    }
}

impl Generator for LogGenerator {
    fn next(&mut self) -> Operation {
        let LogGenerator { choose, positions, .. } = self;
        let key = choose.collection();
        match choose.reads_only || choose.random.random_bool(0.5) {
            true => {
                let position = positions.get(&key).copied().unwrap_or(0);
                poll(key, position)
            }
            false => send(key, choose.unique_value()),
        }
    }

    fn learn(&mut self, operation: &Operation, completion: &Completion) {
        if let Some((key, next)) = next_offset(operation, completion) {
            self.positions.insert(key.to_owned(), next);
        }
        if let ("send", Completion::Ok(result)) = (&*operation.f, completion)
            && let Some(offset) = result[0][2][0].as_u64()
        {
            let mut ends = self.ends.lock();
            let end = ends.entry(operation.steps[0].key.clone()).or_default();
            end.offset = end.offset.max(offset);
        }
    }
}

/// The log of a poll, and the offset after its last message. `None` if it returned none, or is no poll.
pub(super) fn next_offset<'o>(operation: &'o Operation, completion: &Completion) -> Option<(&'o str, usize)> {
    let (Completion::Ok(result), [Step { key, access: Access::Elements(_) }]) =
        (completion, &operation.steps[..])
    else {
        return None;
    };
    let last = result[0][1][key].as_array()?.last()?[0].as_u64()?;
    Some((key, (last as usize).saturating_add(1)))
}

fn send(key: String, message: u64) -> Operation {
    let value = json!([["send", key, message]]);
    Operation::of_several("send", value, vec![Step { key, access: Access::Push(message) }]).returning(
        |operation, results| {
            let offset = results[0].as_u64().map(|length| length - 1);
            let [_, key, message] = [0, 1, 2].map(|part| &operation.value[0][part]);
            json!([["send", key, [offset, message]]])
        },
    )
}

fn poll(key: String, from: usize) -> Operation {
    let steps = vec![Step { key, access: Access::Elements(from) }];
    Operation::of_several("poll", json!([["poll"]]), steps).returning(|operation, mut results| {
        let [Step { key, access: Access::Elements(from) }] = &operation.steps[..] else {
            unreachable!("a poll is a read of one list");
        };
        let messages = results.pop().and_then(|messages| messages.as_array().cloned()).unwrap_or_default();
        let messages: Vec<Value> =
            (*from..).zip(messages).map(|(offset, message)| json!([offset, message])).collect();
        json!([["poll", { key: messages }]])
    })
}
