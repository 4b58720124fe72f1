//! A register that holds a number: `read`, `write n`, `delete`, `cas [old, new]`, and `add n` or `incr`, which can answer the new value.
//!
//! `incr` without an argument adds 1. Some programs repeat the argument of an `add` in its completion, as Jepsen does. So a result that
//! equals the argument says nothing.

use super::Model;
use super::model::{deleted, unknown_operation};
use crate::history::{Datum, History, Operation, Outcome};

/// The model of one number.
#[derive(Debug)]
pub(crate) struct NumberRegister {
    initial: Option<i64>,
}

/// One operation. A number that does not exist is `None`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum NumberCall {
    /// The number is this one.
    Read(Option<i64>),
    /// The number becomes this one.
    Write(Option<i64>),
    /// The number was the first one and becomes the second one.
    Cas(Option<i64>, Option<i64>),
    /// A compare-and-set has found another number than this one.
    Mismatch(Option<i64>),
    /// The number grows. The second number is the new value, if the answer contains it.
    Add(i64, Option<i64>),
}

impl NumberRegister {
    /// A register with this initial value. If it is no integer, there is no number at first.
    pub(crate) fn new(initial: Datum) -> NumberRegister {
        NumberRegister { initial: initial.as_integer() }
    }
}

impl Model for NumberRegister {
    type State = Option<i64>;
    type Call = NumberCall;
    const HAS_HINTS: bool = false;

    fn call(&mut self, history: &History, operation: &Operation) -> Result<NumberCall, String> {
        let Operation { argument, result, .. } = *operation;
        let f = history.f(operation);
        let number = |value: Datum| match value.as_integer() {
            None if !value.is_null() => {
                Err(format!("`{f}` of a number has integers, not `{}`", history.values.to_json(value)))
            }
            number => Ok(number),
        };
        match (f, history.values.as_list(argument)) {
            ("read", _) => number(result).map(NumberCall::Read),
            ("write", _) => number(argument).map(NumberCall::Write),
            ("delete", _) => deleted(history, operation).map(|_| NumberCall::Write(None)),
            ("cas", Some(&[old, _])) if history.is_mismatch(operation) => {
                number(old).map(NumberCall::Mismatch)
            }
            ("cas", Some(&[old, new])) => Ok(NumberCall::Cas(number(old)?, number(new)?)),
            ("add" | "incr", _) => {
                let is_answer = operation.outcome == Outcome::Ok && result != argument;
                let answer = result.as_integer().filter(|_| is_answer);
                Ok(NumberCall::Add(number(argument)?.unwrap_or(1), answer))
            }
            _ => Err(unknown_operation(
                f,
                "number",
                "it has `read`, `write`, `delete`, `cas [old, new]`, `add` and `incr`",
            )),
        }
    }

    fn initial(&self) -> Option<i64> {
        self.initial
    }

    fn step(&self, &state: &Option<i64>, call: &NumberCall) -> Option<Option<i64>> {
        match *call {
            // Some systems answer 0 for a number that does not exist.
            NumberCall::Read(Some(0)) if state.is_none() => Some(state),
            NumberCall::Read(number) => (state == number).then_some(state),
            NumberCall::Write(number) => Some(number),
            NumberCall::Cas(old, new) => (state == old).then_some(new),
            NumberCall::Mismatch(old) => (state != old).then_some(state),
            NumberCall::Add(number, answer) => {
                let sum = state.unwrap_or(0).wrapping_add(number);
                answer.is_none_or(|answer| answer == sum).then_some(Some(sum))
            }
        }
    }

    fn is_read(&self, call: &NumberCall) -> bool {
        matches!(call, NumberCall::Read(_) | NumberCall::Mismatch(_))
    }

    fn show(&self, _: &History, state: &Option<i64>) -> String {
        state.map_or_else(|| "null".to_owned(), |number| number.to_string())
    }
}
