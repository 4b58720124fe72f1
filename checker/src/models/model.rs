//! The trait of a model. Implement it to check histories of your own kind of object.
//!
//! Only the first four methods are required: they say what one operation does to one state. The other methods are
//! hints. Without them, a search is correct but slower, and a counterexample is larger.
//!
//! The [documentation of the crate](crate#your-own-model) has an example.

use std::fmt::Debug;
use std::hash::Hash;
use std::rc::Rc;

use crate::anomaly::Anomaly;
use crate::history::{Datum, History, Operation};
use crate::monitors::{CounterCall, Decision, Timed};

/// A deterministic object. Each key has its own instance, which can therefore number the values of its key.
pub trait Model {
    /// The state of the object. Equal states must behave the same for all later operations.
    type State: Clone + Eq + Hash + Debug;
    /// An operation with its argument, and with its result if that is known. Equal calls must behave the same.
    type Call: Clone + Eq + Hash + Debug;
    /// False if [`Model::needs`], [`Model::avoids`] and [`Model::makes`] are always `None`. Then the search that uses them is not compiled.
    const HAS_HINTS: bool = true;

    /// Converts an operation of the history. It is called in order of invocation. If the result of a read is unknown,
    /// the call is not used, because it constrains nothing.
    ///
    /// # Errors
    /// One line that says why the operation does not belong to this model.
    fn call(&mut self, history: &History, operation: &Operation) -> Result<Self::Call, String>;

    /// The state before the first operation.
    fn initial(&self) -> Self::State;

    /// The state after `call`; `None` if `call` cannot have its result in `state`.
    fn step(&self, state: &Self::State, call: &Self::Call) -> Option<Self::State>;

    /// Whether `call` never changes any state.
    fn is_read(&self, call: &Self::Call) -> bool;

    /// The anomaly if `call` has its result in `state`, although that is not possible. `None`: the explanation
    /// finds one by the other hints.
    fn refusal(&self, _state: &Self::State, _call: &Self::Call) -> Option<Anomaly> {
        None
    }

    /// A short text that shows the state to people.
    fn show(&self, _history: &History, state: &Self::State) -> String {
        format!("{state:?}")
    }

    /// Decides the history with a monitor, and returns the name of the monitor; `None` if no monitor fits. Calls are in
    /// order of invocation.
    fn decide(&self, _calls: &[Timed<Self::Call>]) -> Option<(&'static str, Decision)> {
        None
    }

    /// A number that identifies `state`. Numbers are indices into tables, so they should be small.
    fn number(&self, _state: &Self::State) -> Option<u32> {
        None
    }

    /// The number of the only state in which `call` is possible, if there is only one.
    fn needs(&self, _call: &Self::Call) -> Option<u32> {
        None
    }

    /// The number of the only state in which the read `call` is impossible, if there is only one.
    fn avoids(&self, _call: &Self::Call) -> Option<u32> {
        None
    }

    /// The number of the state after `call`, if it is the same wherever `call` is possible. A call that has `makes` but
    /// not `needs` must be possible in every state.
    fn makes(&self, _call: &Self::Call) -> Option<u32> {
        None
    }

    /// The effect of `call` on a collection of values; see [`ElementEffect`].
    fn element_effect(&self, _call: &Self::Call) -> ElementEffect {
        ElementEffect::Opaque
    }

    /// `call` as it would be if the values for which `is_gone` is true had never existed.
    fn without_elements(&self, call: &Self::Call, _is_gone: &dyn Fn(Datum) -> bool) -> Self::Call {
        call.clone()
    }

    /// The effect of `call` on an object that is a number, initially 0.
    fn counter_call(&self, _call: &Self::Call) -> Option<CounterCall> {
        None
    }

    /// The smallest and the largest possible value of an object that is a number.
    fn number_range(&self) -> (i64, i64) {
        (i64::MIN, i64::MAX)
    }

    /// The effect of `call` on an object that is a string; see [`TextEffect`].
    fn text_effect(&self, _call: &Self::Call) -> Option<TextEffect> {
        None
    }

    /// The registers that `call` reads and writes; see [`Access`].
    fn accesses(&self, _call: &Self::Call) -> Option<Vec<Access>> {
        None
    }
}

/// The effect of a call on a collection of values, such as a queue or a set.
///
/// Counterexamples are shrunk by leaving out values. This requires that calls about other values behave the same
/// without them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ElementEffect {
    /// The call inserts this value.
    Insert(Datum),
    /// The call removes this value.
    Remove(Datum),
    /// The call removes an unknown value, or none.
    RemoveUnknown,
    /// The call observes that the object contains exactly these values, in this order.
    Observe(Vec<Datum>),
    /// Something else, so no value can be left out.
    Opaque,
}

/// The effect of a call on an object that is a string, initially empty.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum TextEffect {
    /// The call replaces the string.
    Put(Rc<String>),
    /// The call appends to the string.
    Append(Rc<String>),
    /// The call reads the string.
    Read(Rc<String>),
}

/// One register that a transaction reads or writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Access {
    /// The name of the register.
    pub register: Datum,
    /// The value that was read before the transaction itself wrote the register, or the last value that it wrote.
    pub value: Datum,
    /// Whether it is a read.
    pub is_read: bool,
    /// Whether `value` is the initial value.
    pub is_initial: bool,
}

/// The error for an operation that a model does not have.
pub(super) fn unknown_operation(f: &str, model: &str, hint: &str) -> String {
    format!("the model `{model}` has no operation `{f}` (hint: {hint})")
}

/// The value that a `delete` leaves in a register: `null`. It has no argument, but Go writes a missing one as `""` or 0.
pub(super) fn deleted(history: &History, operation: &Operation) -> Result<Datum, String> {
    let argument = operation.argument;
    if argument.is_null() || argument.as_integer() == Some(0) || history.values.as_text(argument) == Some("")
    {
        return Ok(Datum::NULL);
    }
    let hint = "(hint: the key belongs into `key`; record a conditional delete as `cas [old, null]`)";
    Err(format!("`delete` of a key has no value, not `{}` {hint}", history.values.to_json(argument)))
}

/// The values that a `read` of a whole collection returned; `null` means none.
pub(super) fn list_result<'h>(
    history: &'h History,
    operation: &Operation,
    object: &str,
) -> Result<&'h [Datum], String> {
    if operation.result.is_null() {
        return Ok(&[]);
    }
    let result = || history.values.to_json(operation.result);
    let list = history.values.as_list(operation.result);
    list.ok_or_else(|| format!("`read` of a {object} returns a list, not `{}`", result()))
}

/// The values as JSON, separated by commas.
pub(super) fn shown_values(history: &History, values: &[Datum]) -> String {
    values.iter().map(|&value| history.values.to_json(value).to_string()).collect::<Vec<_>>().join(", ")
}
