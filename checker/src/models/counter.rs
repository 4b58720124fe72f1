//! A counter with `add n`, where `n` may be negative, and `read`. It is initially 0.

use super::Model;
use super::model::unknown_operation;
use crate::history::{Datum, History, Operation, Outcome};
use crate::monitors::{CounterCall, Decision, Timed, decide_counter};

/// The model of one counter.
#[derive(Debug, Default)]
pub struct Counter;

impl Model for Counter {
    type State = i64;
    type Call = CounterCall;
    const HAS_HINTS: bool = false;

    fn call(&mut self, history: &History, operation: &Operation) -> Result<CounterCall, String> {
        let integer = |what: &str, value: Datum| {
            let shown = || format!("{what} an integer, not `{}`", history.values.to_json(value));
            value.as_integer().ok_or_else(shown)
        };
        match history.f(operation) {
            "add" => integer("`add` takes", operation.argument).map(CounterCall::Add),
            // This number is not used, because a read without a result constrains nothing.
            "read" if operation.outcome != Outcome::Ok => Ok(CounterCall::Read(0)),
            // A counter that does not exist yet.
            "read" if operation.result.is_null() => Ok(CounterCall::Read(0)),
            "read" => integer("`read` of a counter returns", operation.result).map(CounterCall::Read),
            f => Err(unknown_operation(f, "counter", "it has `add` and `read`")),
        }
    }

    fn initial(&self) -> i64 {
        0
    }

    fn step(&self, &state: &i64, call: &CounterCall) -> Option<i64> {
        match *call {
            CounterCall::Add(number) => Some(state.wrapping_add(number)),
            CounterCall::Read(result) => (result == state).then_some(state),
        }
    }

    fn is_read(&self, call: &CounterCall) -> bool {
        matches!(call, CounterCall::Read(_))
    }

    fn decide(&self, calls: &[Timed<CounterCall>]) -> Option<(&'static str, Decision)> {
        Some(("equal-adds", decide_counter(calls)?))
    }

    fn counter_call(&self, call: &CounterCall) -> Option<CounterCall> {
        Some(*call)
    }
}
