//! A register with `read`, `write` and `delete`, which writes `null`, and optionally `cas` (compare-and-set).
//!
//! Values can be any JSON. They are numbered in order of appearance, so that a search can use them as indices; 0 is the
//! initial value.

use super::Model;
use super::interned::Numbering;
use super::model::{deleted, unknown_operation};
use crate::history::{Datum, History, Operation};
use crate::monitors::{Decision, RegisterCall, Timed, decide_register};

/// The model of one register.
#[derive(Debug)]
pub struct Register {
    has_cas: bool,
    values: Numbering<Datum>,
}

impl Register {
    /// A register with this initial value. `has_cas`: whether `cas` is allowed.
    pub fn new(has_cas: bool, initial: Datum) -> Register {
        let mut values = Numbering::default();
        values.number(initial);
        Register { has_cas, values }
    }
}

impl Model for Register {
    type State = u32;
    type Call = RegisterCall;

    fn call(&mut self, history: &History, operation: &Operation) -> Result<RegisterCall, String> {
        match history.f(operation) {
            "read" => Ok(RegisterCall::Read(self.values.number(operation.result))),
            "write" => Ok(RegisterCall::Write(self.values.number(operation.argument))),
            "delete" => Ok(RegisterCall::Write(self.values.number(deleted(history, operation)?))),
            "cas" if self.has_cas => match history.values.as_list(operation.argument) {
                Some(&[old, _]) if history.is_mismatch(operation) => {
                    Ok(RegisterCall::Mismatch(self.values.number(old)))
                }
                Some(&[old, new]) => Ok(RegisterCall::Cas(self.values.number(old), self.values.number(new))),
                _ => {
                    let argument = history.values.to_json(operation.argument);
                    Err(format!("`cas` takes a pair `[old, new]`, not `{argument}`"))
                }
            },
            f if self.has_cas => {
                Err(unknown_operation(f, "cas-register", "it has `read`, `write`, `delete` and `cas`"))
            }
            f => Err(unknown_operation(
                f,
                "register",
                "it has `read`, `write` and `delete`; `cas` is in `cas-register`",
            )),
        }
    }

    fn initial(&self) -> u32 {
        0
    }

    fn step(&self, &state: &u32, call: &RegisterCall) -> Option<u32> {
        match *call {
            RegisterCall::Read(value) => (state == value).then_some(state),
            RegisterCall::Write(value) => Some(value),
            RegisterCall::Cas(old, new) => (state == old).then_some(new),
            RegisterCall::Mismatch(old) => (state != old).then_some(state),
        }
    }

    fn is_read(&self, call: &RegisterCall) -> bool {
        matches!(call, RegisterCall::Read(_) | RegisterCall::Mismatch(_))
    }

    fn show(&self, history: &History, &state: &u32) -> String {
        history.values.to_json(*self.values.get(state)).to_string()
    }

    fn decide(&self, calls: &[Timed<RegisterCall>]) -> Option<(&'static str, Decision)> {
        Some(("unique-values", decide_register(calls, self.values.values().len())?))
    }

    fn number(&self, &state: &u32) -> Option<u32> {
        Some(state)
    }

    fn needs(&self, call: &RegisterCall) -> Option<u32> {
        match *call {
            RegisterCall::Read(value) | RegisterCall::Cas(value, _) => Some(value),
            RegisterCall::Write(_) | RegisterCall::Mismatch(_) => None,
        }
    }

    fn avoids(&self, call: &RegisterCall) -> Option<u32> {
        match *call {
            RegisterCall::Mismatch(old) => Some(old),
            RegisterCall::Read(_) | RegisterCall::Write(_) | RegisterCall::Cas(..) => None,
        }
    }

    fn makes(&self, call: &RegisterCall) -> Option<u32> {
        match *call {
            RegisterCall::Write(value) | RegisterCall::Cas(_, value) => Some(value),
            RegisterCall::Read(_) | RegisterCall::Mismatch(_) => None,
        }
    }
}
