//! One operation as a client sees it: what it asks for, and what it knows at the end.
//!
//! An operation has two sides. A history shows `f`, `key` and `value`. A server gets [`Step`]s: reads and changes of stored
//! values that take effect together, or not at all. So a new workload needs no change in any system, as long as these
//! steps can express what it asks for.

use std::borrow::Cow;
use std::time::Duration;

use rafture_checker::effect::Effect;
use rafture_checker::history::{Event, EventKind, MISMATCH, Process};
use serde_json::{Value, json};

use crate::footprint::Footprint;

/// What a client asks a system to do.
#[derive(Debug, Clone)]
pub struct Operation {
    /// The function, as a history names it: `read`, `write`, `txn`, …
    pub f: Cow<'static, str>,
    /// The object, if the history has several.
    pub key: Option<String>,
    /// The argument; `null` if there is none.
    pub value: Value,
    /// What it consists of.
    pub steps: Vec<Step>,
    /// Whether it is one of the last operations of a run, when all replicas have had time to agree.
    pub is_final: bool,
    /// Whether the system must apply it only once, however often the client repeats it.
    pub is_repeatable: bool,
    /// Makes the result in the history. By default it is that of the last step, if that is a read, and otherwise the argument.
    pub result: ResultOf,
}

/// Makes the result in the history from the results of the steps.
pub type ResultOf = fn(&Operation, Vec<Value>) -> Value;

/// One access to a stored value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    /// The name of the stored value.
    pub key: String,
    /// What happens to it.
    pub access: Access,
}

/// What a [`Step`] does. Registers, counters, sets and lists do not exist at first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// Returns the value of a register or a counter, or `null`.
    Read,
    /// Sets a register.
    Write(u64),
    /// Requires that a register has this value. Otherwise the whole operation fails.
    Expect(u64),
    /// Adds a number to a counter, and returns the sum.
    Add(i64),
    /// Adds an element to a set.
    Insert(u64),
    /// Returns the elements of a set.
    Members,
    /// Appends an element to a list, and returns the new length.
    Push(u64),
    /// Returns the elements of a list from this position on.
    Elements(usize),
    /// Removes the first element of a list and returns it, or `null` if there is none.
    Pop,
    /// Takes a lock for this client, and returns a token that is higher than those of all earlier holders. Fails while the
    /// lock is held.
    Acquire(u64),
    /// Releases a lock. Fails unless this client holds it.
    Release(u64),
    /// Takes a lock with a new lease. The lock is free again when the lease has not been kept alive for this time.
    Lease(u64, Duration),
    /// Keeps a lease alive. Returns whether it still exists.
    KeepAlive(u64),
    /// Ends a lease.
    EndLease(u64),
    /// Returns all values that a register got after this revision, in order, and the revision of the last one:
    /// `{"revision": 7, "log": [5, 6]}`. The first revision is greater than 0.
    Changes(u64),
}

/// The stored value is not the one that an operation needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Unexpected;

impl From<Unexpected> for Completion {
    fn from(_: Unexpected) -> Completion {
        Completion::Fail("another value is stored".into())
    }
}

/// A `cas` has certainly found another value than the expected one. The checker takes that for an observation, so a wrong one accuses a
/// correct server. A refusal that may have another cause, such as a conflict or an old version, is only [`Unexpected`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Mismatch;

impl From<Mismatch> for Completion {
    fn from(_: Mismatch) -> Completion {
        Completion::Fail(MISMATCH.into())
    }
}

impl Completion {
    /// Whether the condition of the operation did not hold: [`Unexpected`] or [`Mismatch`].
    pub(crate) fn is_unexpected(&self) -> bool {
        *self == Unexpected.into() || *self == Mismatch.into()
    }
}

/// What the reason of a [`Completion`] begins with if the client did not understand the answer. Then the description of the system is
/// wrong, and a run says nothing about the system.
pub const WRONG_ANSWER: &str = "wrong answer: ";

/// What the reason of a [`Completion`] begins with if the answer was an error, and no list says that this error has no effect.
pub const UNKNOWN_ERROR: &str = "unknown error: ";

/// What the reason of a failure begins with if the server has decided against an operation of an own workload.
pub const DECLINED: &str = "declined: ";

/// What a client knows when it stops waiting.
#[derive(Debug, Clone, PartialEq)]
pub enum Completion {
    /// The operation took effect and returned this. See also [`Operation::succeed`].
    Ok(Value),
    /// The operation certainly did not take effect, and never will.
    Fail(Cow<'static, str>),
    /// Unknown outcome: the operation may have taken effect, or may still do so.
    Info(Cow<'static, str>),
}

impl Access {
    /// Whether it can change the stored value.
    pub fn is_change(self) -> bool {
        match self {
            Access::Read
            | Access::Expect(_)
            | Access::Members
            | Access::Elements(_)
            | Access::KeepAlive(_)
            | Access::Changes(_) => false,
            Access::Write(_)
            | Access::Add(_)
            | Access::Insert(_)
            | Access::Push(_)
            | Access::Pop
            | Access::Acquire(_)
            | Access::Release(_)
            | Access::Lease(..)
            | Access::EndLease(_) => true,
        }
    }

    /// Whether the stored value is all that it needs. Leases also need a clock, and watches the past.
    pub(crate) fn is_simple(self) -> bool {
        !matches!(self, Access::Lease(..) | Access::KeepAlive(_) | Access::EndLease(_) | Access::Changes(_))
    }

    /// Carries it out on a stored value, for systems that store only texts. `null` means that nothing is stored.
    ///
    /// # Errors
    /// If the stored value is not the one that it needs.
    ///
    /// # Panics
    /// If it is not simple.
    pub fn apply(self, stored: &mut Value) -> Result<Value, Unexpected> {
        let mut list = stored.as_array().cloned().unwrap_or_default();
        Ok(match self {
            Access::Read => stored.clone(),
            Access::Write(value) => {
                *stored = value.into();
                Value::Null
            }
            Access::Expect(value) if *stored == value => Value::Null,
            Access::Expect(_) => return Err(Unexpected),
            Access::Add(number) => {
                *stored = (stored.as_i64().unwrap_or(0) + number).into();
                stored.clone()
            }
            Access::Members => list.into(),
            Access::Insert(element) if list.contains(&element.into()) => Value::Null,
            Access::Insert(element) | Access::Push(element) => {
                list.push(element.into());
                let length = list.len();
                *stored = list.into();
                length.into()
            }
            Access::Elements(from) => list.split_off(from.min(list.len())).into(),
            Access::Pop if list.is_empty() => Value::Null,
            Access::Pop => {
                let first = list.remove(0);
                *stored = list.into();
                first
            }
            // A lock is stored as its holder and the latest token.
            Access::Acquire(client) if stored[0].is_null() => {
                let token = stored[1].as_u64().unwrap_or(0) + 1;
                *stored = json!([client, token]);
                token.into()
            }
            Access::Release(client) if stored[0] == client => {
                stored[0] = Value::Null;
                Value::Null
            }
            Access::Acquire(_) | Access::Release(_) => return Err(Unexpected),
            Access::Lease(..) | Access::KeepAlive(_) | Access::EndLease(_) | Access::Changes(_) => {
                unreachable!("{self:?} needs more than the stored value")
            }
        })
    }
}

impl Operation {
    /// An operation about one object.
    pub fn of(
        f: impl Into<Cow<'static, str>>,
        key: impl Into<String>,
        value: Value,
        access: Access,
    ) -> Operation {
        let key = key.into();
        let steps = vec![Step { key: key.clone(), access }];
        Operation { key: Some(key), ..Operation::of_several(f, value, steps) }
    }

    /// An operation about several objects, which the history does not keep apart.
    pub(crate) fn of_several(f: impl Into<Cow<'static, str>>, value: Value, steps: Vec<Step>) -> Operation {
        Operation {
            f: f.into(),
            key: None,
            value,
            steps,
            is_final: false,
            is_repeatable: false,
            result: last_result,
        }
    }

    /// Returns the value of a register.
    pub fn read(key: impl Into<String>) -> Operation {
        Operation::of("read", key, Value::Null, Access::Read)
    }

    /// Sets a register.
    pub fn write(key: impl Into<String>, value: u64) -> Operation {
        Operation::of("write", key, value.into(), Access::Write(value))
    }

    /// Sets a register if it has the value `old` (compare-and-set). Otherwise the operation fails.
    pub fn cas(key: impl Into<String>, old: u64, new: u64) -> Operation {
        let mut operation = Operation::of("cas", key, json!([old, new]), Access::Expect(old));
        let key = operation.steps[0].key.clone();
        operation.steps.push(Step { key, access: Access::Write(new) });
        operation
    }

    /// The same operation, with another [`Operation::result`].
    #[must_use]
    pub(crate) fn returning(self, result: ResultOf) -> Operation {
        Operation { result, ..self }
    }

    /// Success, with what the steps returned: one result each.
    pub fn succeed(&self, results: Vec<Value>) -> Completion {
        Completion::Ok((self.result)(self, results))
    }

    /// Success, if no step returned anything.
    pub fn done(&self) -> Completion {
        self.succeed(vec![Value::Null; self.steps.len()])
    }

    /// The failure of an operation whose condition is certainly false for the stored value.
    pub fn unmet(&self) -> Completion {
        if self.f == "cas" { Mismatch.into() } else { Unexpected.into() }
    }

    /// Whether the operation changes nothing.
    pub fn is_read(&self) -> bool {
        !Footprint::of(self).kind.effect.writes()
    }

    /// The event for the start of the operation, or for its end if there is a `completion`.
    /// The index is 0 and the node is missing: the caller knows them.
    pub fn event(&self, time_ns: u64, process: u64, completion: Option<&Completion>) -> Event {
        let (kind, value, error) = match completion {
            None => (EventKind::Invoke, self.value.clone(), None),
            Some(Completion::Ok(result)) => (EventKind::Ok, result.clone(), None),
            Some(Completion::Fail(reason)) => (EventKind::Fail, self.value.clone(), Some(reason.clone())),
            Some(Completion::Info(reason)) => (EventKind::Info, self.value.clone(), Some(reason.clone())),
        };
        Event {
            index: 0,
            time: time_ns,
            process: Process::Client(process),
            kind,
            f: self.f.clone(),
            key: self.key.as_deref().map(Value::from),
            value,
            node: None,
            error,
            is_final: self.is_final,
        }
    }
}

/// Whether a success of this kind of operation shows that the cluster serves. It does not if a node answers without a quorum.
pub fn shows_service(f: &str) -> bool {
    Effect::named(f) != Effect::Local
}

fn last_result(operation: &Operation, mut results: Vec<Value>) -> Value {
    match operation.steps.last().map(|step| step.access) {
        Some(
            Access::Read
            | Access::Members
            | Access::Elements(_)
            | Access::Pop
            | Access::KeepAlive(_)
            | Access::Changes(_),
        ) => results.pop().unwrap_or_default(),
        _ => operation.value.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_have_the_documented_form() {
        let (read, cas) = (Operation::read("x"), Operation::cas("x", 1, 2));
        let check = |event: Event, expected: Value| {
            assert_eq!(serde_json::to_value(&event).expect("an event is valid JSON"), expected);
        };
        check(
            cas.event(5, 3, None),
            json!({"index":0,"time":5,"process":3,"type":"invoke","f":"cas","key":"x","value":[1,2]}),
        );
        check(
            cas.event(6, 3, Some(&cas.done())),
            json!({"index":0,"time":6,"process":3,"type":"ok","f":"cas","key":"x","value":[1,2]}),
        );
        check(
            read.event(7, 4, Some(&read.succeed(vec![2.into()]))),
            json!({"index":0,"time":7,"process":4,"type":"ok","f":"read","key":"x","value":2}),
        );
        check(
            read.event(8, 4, Some(&Completion::Info("timeout".into()))),
            json!({
                "index":0,"time":8,"process":4,"type":"info","f":"read","key":"x","value":null,"error":"timeout"
            }),
        );
        check(
            Operation { is_final: true, ..read }.event(9, 4, None),
            json!({"index":0,"time":9,"process":4,"type":"invoke","f":"read","key":"x","value":null,"final?":true}),
        );
    }

    #[test]
    fn steps_can_be_carried_out_on_stored_json() {
        let mut stored = Value::Null;
        let mut check = |access: Access, expected: Value| {
            assert_eq!(access.apply(&mut stored), Ok(expected), "{access:?}");
        };
        check(Access::Pop, Value::Null);
        check(Access::Push(7), 1.into());
        check(Access::Push(8), 2.into());
        check(Access::Elements(1), json!([8]));
        check(Access::Elements(5), json!([]));
        check(Access::Pop, 7.into());
        check(Access::Insert(8), Value::Null);
        check(Access::Members, json!([8]));
        check(Access::Write(5), Value::Null);
        check(Access::Add(-6), json!(-1));
        check(Access::Write(5), Value::Null);
        check(Access::Expect(5), Value::Null);
        assert_eq!(Access::Expect(6).apply(&mut stored), Err(Unexpected));
        assert_eq!(stored, 5);
        let mut lock = Value::Null;
        let mut check = |access: Access, expected: Result<Value, Unexpected>| {
            assert_eq!(access.apply(&mut lock), expected, "{access:?}");
        };
        check(Access::Release(3), Err(Unexpected));
        check(Access::Acquire(3), Ok(1.into()));
        check(Access::Acquire(4), Err(Unexpected));
        check(Access::Release(4), Err(Unexpected));
        check(Access::Release(3), Ok(Value::Null));
        check(Access::Acquire(4), Ok(2.into()));
    }
}
