//! Draws the operations of one client: first a key, and then one of the operations whose condition holds there.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use rafture_checker::effect::Effect;
use rand::RngExt;
use rand::seq::IndexedRandom;
use serde_json::Value;

use super::OwnWorkload;
use crate::footprint::Kind;
use crate::operation::{Access, Completion, Operation};
use crate::systems::described::file::expression::Variables;
use crate::systems::described::file::workload::{Action, Keys, WorkloadDescription};
use crate::systems::maelstrom::bodies;
use crate::workload::{Chooser, Generator};

/// The variables of `if` and `value`, beside what the client remembers. A final operation has only the first two.
pub(in crate::systems::described) const OF_DRAW: [&str; 6] =
    ["key", "key_number", "client", "unique", "random", "choice"];
/// Those of `keep`, beside what the client remembers. `declined` has only the first four.
pub(in crate::systems::described) const OF_RESULT: [&str; 5] =
    ["key", "key_number", "value", "result", "client"];
/// A client remembers something about this many keys at most. A workload can replace its keys without end.
const KEYS_MAX: usize = 4096;
/// So many keys are tried to find one on which an operation is possible.
const TRIES: usize = 8;

/// What a client remembers about one key.
type Memory = BTreeMap<String, Value>;

pub(super) struct OwnGenerator {
    workload: OwnWorkload,
    choose: Chooser,
    /// Each with the number of the operation that has last changed it.
    memories: BTreeMap<String, (u64, Memory)>,
    operations: u64,
}

/// The variables `key` and `key_number`.
pub(super) fn of_key(key: &str) -> [(String, Value); 2] {
    [("key".into(), key.into()), ("key_number".into(), bodies::number(key))]
}

/// Whether a new client can draw any operation.
pub(in crate::systems::described) fn is_drawn_first(workload: &WorkloadDescription) -> bool {
    (0..100).any(|seed| {
        let numbers = [("client".into(), (seed / 10).into()), ("unique".into(), 1000.into())];
        let variables =
            Variables::with_chance(of_key(&format!("k{}", seed % 10)).into_iter().chain(numbers), seed);
        workload.operations.0.iter().any(|(_, action)| is_possible(action, || &variables))
    })
}

fn is_possible<'v>(action: &Action, variables: impl FnOnce() -> &'v Variables) -> bool {
    action.weight > 0 && action.condition.as_ref().is_none_or(|condition| condition.holds(variables()))
}

/// A final operation. No client has drawn it, so only its key is known.
pub(super) fn last_operation(workload: &OwnWorkload, f: &str, action: &Action, key: &str) -> Operation {
    let variables = Variables::new(of_key(key));
    operation(workload, (f, action), key, || &variables)
}

fn operation<'v>(
    workload: &OwnWorkload,
    (f, action): (&str, &Action),
    key: &str,
    variables: impl FnOnce() -> &'v Variables,
) -> Operation {
    let value = action.value.as_ref().map_or(Ok(Value::Null), |value| value.value(variables()));
    let value = value.inspect_err(|error| workload.note_mistake(f, "value", error)).unwrap_or_default();
    Operation::of(f.to_owned(), key, value, if action.writes { Access::Write(0) } else { Access::Read })
}

/// The variables that a client has for a key.
fn known(memory: Option<&(u64, Memory)>, key: &str, client: Value) -> impl Iterator<Item = (String, Value)> {
    let memory = memory.into_iter().flat_map(|(_, memory)| memory.clone());
    memory.chain(of_key(key)).chain([("client".into(), client)])
}

impl OwnWorkload {
    /// Whether `keys` is a number. The server may then know no other keys.
    pub(crate) fn has_counted_keys(&self) -> bool {
        matches!(self.described().keys, Some(Keys::Count(_)))
    }

    /// The kinds of operations that are sent only if a client draws them.
    pub(crate) fn drawn_kinds(&self) -> impl Iterator<Item = Kind> {
        let drawn = self.actions().filter(|(_, action)| !action.is_final);
        drawn.map(|(f, action)| Kind {
            f: f.to_owned().into(),
            effect: if action.writes { Effect::Write } else { Effect::Read },
        })
    }
}

impl OwnGenerator {
    pub(super) fn new(workload: OwnWorkload, choose: Chooser) -> OwnGenerator {
        OwnGenerator { workload, choose, memories: BTreeMap::new(), operations: 0 }
    }

    /// A kit gets the number of a key and puts `k` before it. So the history has the same name for it as the server.
    fn key(&mut self) -> String {
        let key = match self.workload.described().keys {
            None => return self.choose.key(),
            Some(Keys::Count(count)) => self.choose.key_among(count),
            Some(Keys::Changing) => self.choose.collection(),
        };
        format!("k{}", bodies::number(&key))
    }

    /// `None` if no condition holds on this key.
    fn draw(&mut self, key: &str, unique: u64) -> Option<Operation> {
        let (seed, client, memory) =
            (self.choose.random.random(), self.choose.client(), self.memories.get(key));
        // Most operations have no expression.
        let variables = LazyCell::new(|| {
            Variables::with_chance(
                known(memory, key, client.into()).chain([("unique".into(), unique.into())]),
                seed,
            )
        });
        let mut possible =
            Vec::from_iter(self.workload.actions().filter(|(_, action)| is_possible(action, || &variables)));
        // A read that leads to a write is a part of a sequence. Such a client would never get further.
        let is_plain_read = |(_, action): &(_, &Action)| !action.writes && action.condition.is_none();
        if self.choose.reads_only && possible.iter().any(is_plain_read) {
            possible.retain(|(_, action)| !action.writes);
        }
        if let Some(wanted) = self.choose.wanted().filter(|f| possible.iter().any(|(name, _)| name == f)) {
            possible.retain(|(name, _)| *name == wanted);
        }
        let chosen =
            possible.choose_weighted(&mut self.choose.random, |(_, action)| u64::from(action.weight));
        Some(operation(&self.workload, *chosen.ok()?, key, || &variables))
    }
}

impl Generator for OwnGenerator {
    fn next(&mut self) -> Operation {
        let unique = self.choose.unique_value();
        for tries in 0..8 * TRIES {
            let key = self.key();
            // The client is at a dead end, and begins anew.
            if tries >= TRIES {
                self.memories.remove(&key);
            }
            if let Some(operation) = self.draw(&key, unique) {
                return operation;
            }
        }
        let (f, _) = self.workload.actions().next().expect("the plan has an operation");
        let error = format!("client {} can draw no operation, because no `if` holds", self.choose.client());
        self.workload.note_mistake(f, "if", &error);
        Operation::of(f.to_owned(), self.key(), Value::Null, Access::Read)
    }

    fn learn(&mut self, operation: &Operation, completion: &Completion) {
        let (action, key) = (self.workload.action(operation), &operation.steps[0].key);
        if action.keep.is_empty() && action.forget.0.is_empty() {
            return;
        }
        let mut changes = Vec::from_iter(action.forget.0.iter().map(|name| (name, Value::Null)));
        if let Completion::Ok(result) = completion {
            let own = [("value".into(), operation.value.clone()), ("result".into(), result.clone())];
            let variables =
                Variables::new(known(self.memories.get(key), key, self.choose.client().into()).chain(own));
            for (name, kept) in &action.keep {
                let note = |error: &String| {
                    let error = format!("{error}; the result was {}", super::rules::shown(result));
                    self.workload.note_mistake(&operation.f, &format!("keep.{name}"), &error);
                };
                changes.push((name, kept.value(&variables).inspect_err(note).unwrap_or_default()));
            }
        }
        self.operations += 1;
        let (changed, memory) = self.memories.entry(key.clone()).or_default();
        *changed = self.operations;
        memory.extend(changes.into_iter().map(|(name, value)| (name.clone(), value)));
        memory.retain(|_, value| !value.is_null());
        if self.memories.len() > KEYS_MAX {
            let since = self.operations - KEYS_MAX as u64 / 2;
            self.memories.retain(|_, (changed, _)| *changed > since);
        }
    }
}
