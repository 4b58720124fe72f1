//! Groups the operations of a history by key.

use hashbrown::HashMap;

use crate::history::{Datum, History, Operation, Outcome};
use crate::lists::Lists;
use crate::models::Model;
use crate::monitors::Timed;
use crate::question::ShapeError;

/// Keys in order of appearance, with the operations of each key in order of invocation.
pub(super) struct Keys<'h> {
    pub(super) history: &'h History,
    names: Vec<Datum>,
    /// For each key, the indices of its operations.
    places: Lists<u32>,
    /// The number of operations that did not fail.
    pub(super) operations: usize,
}

impl<'h> Keys<'h> {
    pub(super) fn of(history: &'h History) -> Keys<'h> {
        let mut numbers: HashMap<Datum, u32> = HashMap::new();
        let mut names = Vec::new();
        // A long history does not fit into the cache of the processor, so each pass over it counts.
        let (mut operations, mut latest) = (0, None);
        let number = |operation: &Operation| {
            operations += usize::from(operation.outcome != Outcome::Fail);
            if let Some((key, number)) = latest
                && key == operation.key
            {
                return number;
            }
            let number = *numbers.entry(operation.key).or_insert_with(|| {
                names.push(operation.key);
                names.len() as u32 - 1
            });
            latest = Some((operation.key, number));
            number
        };
        let numbers: Vec<u32> = history.operations.iter().map(number).collect();
        let places = match names.len() {
            1 => Lists::only((0..numbers.len() as u32).collect()),
            len => Lists::group(len, numbers.iter().copied().zip(0..)),
        };
        Keys { history, names, places, operations }
    }

    /// Objects without names. `numbers` has the object of each operation.
    pub(super) fn unnamed(history: &'h History, numbers: &[u32]) -> Keys<'h> {
        let len = numbers.iter().max().map_or(0, |&last| last as usize + 1);
        let operations =
            history.operations.iter().filter(|operation| operation.outcome != Outcome::Fail).count();
        Keys {
            history,
            names: vec![Datum::NULL; len],
            places: Lists::group(len, numbers.iter().copied().zip(0..)),
            operations,
        }
    }

    /// The indices of the operations of a key, in order of invocation.
    pub(super) fn places(&self, number: usize) -> &[u32] {
        self.places.get(number as u32)
    }

    pub(super) fn len(&self) -> usize {
        self.names.len()
    }

    /// The operations of a key, in order of invocation.
    pub(super) fn operations(&self, number: usize) -> impl Iterator<Item = &'h Operation> {
        let history = self.history;
        self.places.get(number as u32).iter().map(|&place| &history.operations[place as usize])
    }

    /// How far a search got on a key, as text. `rank` is the number of completed operations that were ordered.
    pub(super) fn progress(&self, number: usize, rank: usize) -> String {
        let (history, name) = (self.history, self.names[number]);
        let is_completed = |one: &&Operation| one.outcome == Outcome::Ok || history.is_mismatch(one);
        let of = self.operations(number).filter(is_completed).count();
        let on_key = match name.is_null() {
            true => String::new(),
            false => format!(" on key {}", history.values.to_json(name)),
        };
        format!("{rank} of {of} completed operations{on_key} had been ordered")
    }
}

/// The operations of one key, converted by its model. Operations that had no effect and returned nothing are left out.
pub(super) struct Key<'h, M: Model> {
    pub(super) history: &'h History,
    pub(super) name: Datum,
    pub(super) model: M,
    /// Indices into the history, in order of invocation.
    pub(super) places: Vec<u32>,
    /// The same operations as calls.
    pub(super) timed: Vec<Timed<M::Call>>,
}

impl<'h, M: Model> Key<'h, M> {
    pub(super) fn of(keys: &Keys<'h>, number: usize, mut model: M) -> Result<Key<'h, M>, ShapeError> {
        let (history, all) = (keys.history, keys.places.get(number as u32));
        let mut places = Vec::with_capacity(all.len());
        let mut timed = Vec::with_capacity(all.len());
        for &place in all {
            let operation = &history.operations[place as usize];
            let shaped = model.call(history, operation);
            let call = shaped.map_err(|message| ShapeError { line: operation.line(), message })?;
            let completed = match operation.outcome {
                Outcome::Ok => operation.completed_at(),
                Outcome::Fail if history.is_mismatch(operation) && model.is_read(&call) => {
                    operation.completed_at()
                }
                // A read without a result constrains nothing.
                Outcome::Info if !model.is_read(&call) => None,
                Outcome::Info | Outcome::Fail => continue,
            };
            places.push(place);
            timed.push(Timed { call, invoked: operation.invoked_at, completed });
        }
        Ok(Key { history, name: keys.names[number], model, places, timed })
    }
}
