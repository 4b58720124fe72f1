//! The online checker: finds violations of linearizability while a run is still going on.
//!
//! Its memory does not grow with the history. From time to time it drops the operations that no later operation can
//! observe. What remains is a short history with the same verdict ([`OnlineChecker::check`]).
//!
//! It does not replace the full check. A violation that it finds is certain, but the full check explains it. It
//! supports only registers, and only keys where no value is written twice; it reports what it could not check. That
//! includes a compare-and-set that has found another value: any write can explain it, also one that was dropped.

use std::collections::BTreeMap;

use hashbrown::HashMap;

use crate::history::{Datum, Event, EventKind, MISMATCH, Process, RecordedEvent, Values};
use crate::models::{ModelKind, Numbering};
use crate::monitors::{Decision, RegisterCall, Timed, compact_register, decide_register};

/// Checks a growing history.
#[derive(Debug)]
pub struct OnlineChecker {
    has_cas: bool,
    values: Values,
    keys: BTreeMap<Datum, Register>,
    /// The pending operation of each process: its key and its number.
    pending: HashMap<u64, (Datum, u64)>,
    /// The position of the next event. Position 0 is reserved for the initial value.
    next_event: u32,
    operations: u64,
    /// How many of the operations failed.
    failed: u64,
    violation: Option<u32>,
    /// The time of the event after which the violation was found.
    violation_ns: u64,
    /// The time of the latest event.
    latest_ns: u64,
    /// Whether an event did not belong to an operation of a register, or was a mismatch.
    has_unsupported: bool,
    /// When `values` takes more bytes than this, values that are no longer used are removed.
    values_bytes_max: usize,
}

/// The operations of one key that still matter.
#[derive(Debug, Default)]
struct Register {
    /// In order of invocation.
    operations: Vec<Retained>,
    /// The values of these operations by number; 0 is the initial value.
    values: Numbering<Datum>,
    /// The key is checked again when it has more operations than this.
    operations_max: usize,
    /// A value was written twice, so this key cannot be checked online.
    is_ambiguous: bool,
}

#[derive(Debug, Clone, Copy)]
struct Retained {
    number: u64,
    timed: Timed<RegisterCall>,
    /// Whether it may still complete. Otherwise an operation without a completion has an unknown outcome.
    is_pending: bool,
}

/// A key with fewer operations than this is checked only on request.
const OPERATIONS_MIN: usize = 256;

/// Values are not cleaned up before they take this many bytes.
const VALUES_BYTES_MIN: usize = 1 << 20;

impl OnlineChecker {
    /// A checker for histories of this model; `None` if the model is not supported.
    pub fn for_model(model: ModelKind) -> Option<OnlineChecker> {
        matches!(model, ModelKind::Register | ModelKind::CasRegister).then(|| OnlineChecker {
            has_cas: model == ModelKind::CasRegister,
            values: Values::default(),
            keys: BTreeMap::new(),
            pending: HashMap::new(),
            next_event: 1,
            operations: 0,
            failed: 0,
            violation: None,
            violation_ns: 0,
            latest_ns: 0,
            has_unsupported: false,
            values_bytes_max: VALUES_BYTES_MIN,
        })
    }

    /// Adds the next event of the history.
    pub fn feed(&mut self, event: &Event) {
        let event = RecordedEvent::of(event, &mut self.values);
        self.feed_recorded(&event);
    }

    /// Adds the next lines of a `history.jsonl`.
    pub fn feed_lines(&mut self, lines: &[u8]) {
        let lines = lines.split(|&byte| byte == b'\n').filter(|line| !line.is_empty());
        for (line, number) in lines.zip(1..) {
            match RecordedEvent::from_jsonl(line, number, &mut self.values) {
                Ok(event) => self.feed_recorded(&event),
                // The full check reports it.
                Err(_) => self.has_unsupported = true,
            }
        }
    }

    fn feed_recorded(&mut self, event: &RecordedEvent) {
        let at = self.next_event;
        self.next_event += 1;
        self.latest_ns = event.time;
        let Process::Client(process) = event.process else {
            return;
        };
        if event.kind == EventKind::Invoke {
            self.invoke(process, at, event);
        } else if let Some((key, number)) = self.pending.remove(&process) {
            self.failed += u64::from(event.kind == EventKind::Fail);
            self.has_unsupported |=
                self.values.as_text(event.error).is_some_and(|error| error.ends_with(MISMATCH));
            let register = self.keys.get_mut(&key).expect("the invocation created the key");
            register.complete(number, at, event.kind, event.value);
            if register.operations.len() > register.operations_max {
                self.check_key(key);
            }
        } else {
            self.has_unsupported = true;
        }
    }

    fn invoke(&mut self, process: u64, at: u32, event: &RecordedEvent) {
        let register = self.keys.entry(event.key).or_default();
        register.values.number(Datum::NULL);
        let mut number = |value| register.values.number(value);
        let call = match (self.values.as_text(event.f), self.values.as_list(event.value)) {
            // The value of a pending read does not matter.
            (Some("read"), _) => RegisterCall::Read(0),
            (Some("write"), _) => RegisterCall::Write(number(event.value)),
            (Some("cas"), Some(&[old, new])) if self.has_cas => RegisterCall::Cas(number(old), number(new)),
            _ => {
                self.has_unsupported = true;
                return;
            }
        };
        let (number, timed) = (self.operations, Timed { call, invoked: at, completed: None });
        register.operations.push(Retained { number, timed, is_pending: true });
        self.operations += 1;
        // A process has one operation at a time. The full check reports a history in which it has more.
        self.has_unsupported |= self.pending.insert(process, (event.key, number)).is_some();
    }

    /// Checks all events so far, and then drops the operations that no later operation can observe. Returns
    /// [`OnlineChecker::violation`].
    pub fn check(&mut self) -> Option<u32> {
        let keys: Vec<Datum> = self.keys.keys().copied().collect();
        for key in keys {
            self.check_key(key);
        }
        if self.values.memory_bytes() > self.values_bytes_max {
            self.drop_unused_values();
        }
        self.violation
    }

    /// Whether every operation was checked. Otherwise only the full check can call the history valid.
    pub fn is_conclusive(&self) -> bool {
        !self.has_unsupported && !self.keys.values().any(|register| register.is_ambiguous)
    }

    /// The number of operations so far, without those that failed.
    pub fn operations(&self) -> u64 {
        self.operations - self.failed
    }

    /// The number of keys so far.
    pub fn keys(&self) -> usize {
        self.keys.len()
    }

    /// The index of the event after which the first violation was found, from 0.
    pub fn violation(&self) -> Option<u32> {
        self.violation
    }

    /// The time of that event, in nanoseconds since the start of the run.
    pub fn violation_ns(&self) -> Option<u64> {
        self.violation.map(|_| self.violation_ns)
    }

    /// The memory in use, in estimated bytes.
    pub fn memory_bytes(&self) -> usize {
        self.values.memory_bytes() + self.retained() * size_of::<Retained>()
    }

    /// The number of operations that are still in memory.
    pub fn retained(&self) -> usize {
        self.keys.values().map(|register| register.operations.len()).sum()
    }

    /// Rebuilds the table of values from the values that are still used.
    fn drop_unused_values(&mut self) {
        let old = std::mem::take(&mut self.values);
        let values = &mut self.values;
        let mut copy = |value: Datum| values.intern(&old.to_json(value));
        self.pending.values_mut().for_each(|(key, _)| *key = copy(*key));
        let keys = std::mem::take(&mut self.keys);
        for (key, mut register) in keys {
            register.renumber(&mut copy);
            self.keys.insert(copy(key), register);
        }
        self.values_bytes_max = VALUES_BYTES_MIN.max(2 * self.values.memory_bytes());
    }

    fn check_key(&mut self, key: Datum) {
        let now = self.next_event;
        let register = self.keys.get_mut(&key).expect("the key exists");
        if !register.check(now) && self.violation.is_none() {
            self.violation = Some(now - 2);
            self.violation_ns = self.latest_ns;
        }
    }
}

impl Register {
    fn complete(&mut self, number: u64, at: u32, kind: EventKind, result: Datum) {
        let Ok(place) = self.operations.binary_search_by_key(&number, |operation| operation.number) else {
            return;
        };
        let Retained { timed, is_pending, .. } = &mut self.operations[place];
        let is_read = matches!(timed.call, RegisterCall::Read(_));
        match kind {
            EventKind::Ok => {
                (timed.completed, *is_pending) = (Some(at), false);
                if is_read {
                    timed.call = RegisterCall::Read(self.values.number(result));
                }
            }
            EventKind::Info if !is_read => *is_pending = false,
            // A failed operation had no effect, and a read without a result constrains nothing.
            _ => drop(self.operations.remove(place)),
        }
    }

    /// Returns whether the retained operations are linearizable, and drops those that no longer matter.
    fn check(&mut self, now: u32) -> bool {
        if self.is_ambiguous {
            self.operations.clear();
            return true;
        }
        let timed: Vec<_> = self.operations.iter().map(|operation| operation.timed).collect();
        let pending = self.operations.iter().filter(|operation| operation.is_pending);
        let horizon = pending.map(|operation| operation.timed.invoked).min().unwrap_or(now);
        let values = self.values.values().len();
        let decision = decide_register(&timed, values);
        self.is_ambiguous = decision.is_none();
        let is_linearizable = !matches!(decision, Some(Decision::Violation(_)));
        if let Some(compacted) = compact_register(&timed, values, horizon).filter(|_| is_linearizable) {
            let mut compacted = compacted.into_iter();
            self.operations.retain_mut(|operation| {
                let compacted = compacted.next().expect("there is one for each operation");
                operation.timed = compacted.filter(|_| !operation.is_pending).unwrap_or(operation.timed);
                compacted.is_some() || operation.is_pending
            });
            self.renumber(|value| value);
        }
        self.operations_max = OPERATIONS_MIN.max(2 * self.operations.len());
        is_linearizable
    }

    /// Replaces all values, and forgets those that no operation has any more.
    fn renumber(&mut self, mut replace: impl FnMut(Datum) -> Datum) {
        let old = std::mem::take(&mut self.values);
        self.values.number(Datum::NULL);
        let mut new = |number: u32| self.values.number(replace(*old.get(number)));
        for Retained { timed, .. } in &mut self.operations {
            timed.call = match timed.call {
                RegisterCall::Read(value) => RegisterCall::Read(new(value)),
                RegisterCall::Write(value) => RegisterCall::Write(new(value)),
                RegisterCall::Cas(old, value) => RegisterCall::Cas(new(old), new(value)),
                RegisterCall::Mismatch(old) => RegisterCall::Mismatch(new(old)),
            };
        }
    }
}
