//! Two models of several objects: a key-value map of strings, and registers that transactions read and write together.
//!
//! The keys of the map are independent, so [`Text`] is the model of one key. The registers are not, because one
//! transaction accesses several of them.

use super::interned::{Interned, Numbering};
use super::model::{deleted, unknown_operation};
use super::{Access, Model, TextEffect};
use crate::history::{Datum, History, Operation, Outcome};

/// One key of a key-value map, with `get`, `put`, `append` and `delete`. Its value is `""` at first and after a `delete`.
#[derive(Debug)]
pub struct Text {
    /// The states, and the strings that were appended.
    texts: Interned<String>,
}

/// An operation on a [`Text`]. States and appended strings are given by number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum TextCall {
    /// A `get` that returned this state.
    Get(u32),
    /// A `put` of this state.
    Put(u32),
    /// An `append` of this string.
    Append(u32),
}

impl Text {
    /// A key with this initial value.
    pub fn new(initial: String) -> Text {
        Text { texts: Interned::new(initial) }
    }
}

impl Default for Text {
    fn default() -> Text {
        Text::new(String::new())
    }
}

impl Model for Text {
    type State = u32;
    type Call = TextCall;

    fn call(&mut self, history: &History, operation: &Operation) -> Result<TextCall, String> {
        let text = |value: Datum| {
            if value.is_null() {
                return Ok(String::new());
            }
            let text = history.values.as_text(value).map(str::to_owned);
            text.ok_or_else(|| {
                format!("a value of `kv` is a string, not `{}`", history.values.to_json(value))
            })
        };
        match history.f(operation) {
            "get" | "read" => Ok(TextCall::Get(self.texts.number(text(operation.result)?))),
            "put" | "write" => Ok(TextCall::Put(self.texts.number(text(operation.argument)?))),
            "append" => Ok(TextCall::Append(self.texts.number(text(operation.argument)?))),
            "delete" => Ok(TextCall::Put(self.texts.number(text(deleted(history, operation)?)?))),
            f => Err(unknown_operation(f, "kv", "it has `get`, `put`, `append` and `delete`")),
        }
    }

    fn initial(&self) -> u32 {
        0
    }

    fn step(&self, &state: &u32, call: &TextCall) -> Option<u32> {
        match *call {
            TextCall::Get(result) => (result == state).then_some(state),
            TextCall::Put(next) => Some(next),
            TextCall::Append(appended) => {
                Some(self.texts.number([&**self.texts.get(state), &**self.texts.get(appended)].concat()))
            }
        }
    }

    fn is_read(&self, call: &TextCall) -> bool {
        matches!(call, TextCall::Get(_))
    }

    fn text_effect(&self, call: &TextCall) -> Option<TextEffect> {
        Some(match *call {
            TextCall::Get(result) => TextEffect::Read(self.texts.get(result)),
            TextCall::Put(next) => TextEffect::Put(self.texts.get(next)),
            TextCall::Append(appended) => TextEffect::Append(self.texts.get(appended)),
        })
    }

    fn show(&self, _: &History, &state: &u32) -> String {
        format!("{:?}", self.texts.get(state))
    }
}

/// Registers that transactions read and write together. All have the same initial value.
#[derive(Debug)]
pub(crate) struct Registers {
    initial: Datum,
    /// The values of all registers, without initial values at the end.
    states: Interned<Vec<Datum>>,
    names: Numbering<Datum>,
    transactions: Numbering<Vec<Step>>,
}

/// A micro-operation and the number of its register.
type Step = (u32, MicroOperation);

impl Registers {
    /// Registers with this initial value.
    pub(crate) fn new(initial: Datum) -> Registers {
        let states = Interned::new(Vec::new());
        Registers { initial, states, names: Numbering::default(), transactions: Numbering::default() }
    }
}

/// One read or write of a transaction, as it was recorded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct MicroOperation {
    pub(crate) key: Datum,
    pub(crate) value: Datum,
    pub(crate) is_read: bool,
}

/// The micro-operations of a model, as they appear in histories.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Syntax {
    /// Names of writes.
    write: [&'static str; 2],
    /// Examples for error messages.
    examples: &'static str,
}

pub(crate) const LISTS: Syntax = Syntax {
    write: ["append", "append"],
    examples: "`[\"append\", key, value]` or `[\"r\", key, [value, …]]`",
};
pub(crate) const REGISTERS: Syntax =
    Syntax { write: ["w", "write"], examples: "`[\"w\", key, value]` or `[\"r\", key, value]`" };

impl MicroOperation {
    pub(crate) fn of(history: &History, step: Datum, syntax: Syntax) -> Result<MicroOperation, String> {
        if let Some(&[name, key, value]) = history.values.as_list(step) {
            match history.values.as_text(name) {
                Some("r" | "read") => return Ok(MicroOperation { key, value, is_read: true }),
                Some(name) if syntax.write.contains(&name) => {
                    return Ok(MicroOperation { key, value, is_read: false });
                }
                _ => {}
            }
        }
        Err(format!("a micro-operation is {}, not `{}`", syntax.examples, history.values.to_json(step)))
    }
}

/// The micro-operations of a transaction, with results if the transaction succeeded.
pub(crate) fn steps_of<'h>(history: &'h History, operation: &Operation) -> Result<&'h [Datum], String> {
    let f = history.f(operation);
    if f != "txn" {
        return Err(unknown_operation(f, "multi-register", "it has `txn`"));
    }
    let is_known = operation.outcome == Outcome::Ok;
    let value = if is_known { operation.result } else { operation.argument };
    history.values.as_list(value).ok_or_else(|| {
        format!("`txn` takes a list of micro-operations, not `{}`", history.values.to_json(value))
    })
}

impl Model for Registers {
    type State = u32;
    /// The number of a transaction.
    type Call = u32;

    fn call(&mut self, history: &History, operation: &Operation) -> Result<u32, String> {
        let items = steps_of(history, operation)?;
        let mut steps = Vec::with_capacity(items.len());
        for &item in items {
            let step = MicroOperation::of(history, item, REGISTERS)?;
            let register = self.names.number(step.key);
            // A read without a result constrains nothing.
            if operation.outcome == Outcome::Ok || !step.is_read {
                steps.push((register, step));
            }
        }
        Ok(self.transactions.number(steps))
    }

    fn initial(&self) -> u32 {
        0
    }

    fn step(&self, &state: &u32, &call: &u32) -> Option<u32> {
        let before = self.states.get(state);
        let mut after = Vec::clone(&before);
        after.resize(self.names.values().len(), self.initial);
        for &(register, step) in self.transactions.get(call) {
            match &mut after[register as usize] {
                current if step.is_read && *current != step.value => return None,
                _ if step.is_read => {}
                current => *current = step.value,
            }
        }
        while after.last() == Some(&self.initial) {
            after.pop();
        }
        Some(if after == *before { state } else { self.states.number(after) })
    }

    fn is_read(&self, &call: &u32) -> bool {
        self.transactions.get(call).iter().all(|(_, step)| step.is_read)
    }

    fn accesses(&self, &call: &u32) -> Option<Vec<Access>> {
        let mut accesses: Vec<Access> = Vec::new();
        for &(_, MicroOperation { key: register, value, is_read }) in self.transactions.get(call) {
            let written = accesses.iter_mut().find(|access| access.register == register && !access.is_read);
            match written {
                Some(_) if is_read => {}
                Some(written) => written.value = value,
                None => accesses.push(Access { register, value, is_read, is_initial: false }),
            }
        }
        for access in &mut accesses {
            access.is_initial = access.value == self.initial;
        }
        Some(accesses)
    }

    fn show(&self, history: &History, &state: &u32) -> String {
        let values = self.states.get(state);
        let values = values.iter().copied().chain(std::iter::repeat(self.initial));
        let register = |(&name, value): (&Datum, Datum)| {
            format!("{} = {}", history.values.to_json(name), history.values.to_json(value))
        };
        self.names.values().iter().zip(values).map(register).collect::<Vec<_>>().join(", ")
    }
}
