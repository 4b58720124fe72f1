//! Locks that know their owner: only a client that acquired the lock may release it.
//!
//! - A reentrant mutex can be acquired again by its owner. It is free after as many releases.
//! - A fenced mutex returns a token with each `acquire`: `5`, or `{"fence": 5}`. A later owner has a higher token, so that
//!   a storage can refuse the requests of an earlier owner (Kleppmann 2016). 0 means that there was no token.
//! - A semaphore has several permits, for different clients or for the same one.
//!
//! `owners` says who the owner is. If the client of a `release` is not known, it is not clear whose permit is free again. So
//! the state has an upper limit for the permits of each client, and the exact number of all permits together.

use super::interned::Interned;
use super::model::unknown_operation;
use super::owners::{Owners, Pair, field, named_client};
use super::{ElementEffect, Model, ModelKind};
use crate::anomaly::Anomaly;
use crate::history::{Datum, History, Operation, Outcome};

/// The kind of lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LockKind {
    /// One owner, who may acquire it again if it is reentrant.
    Mutex {
        /// Whether its owner may acquire it again.
        is_reentrant: bool,
        /// Whether `acquire` returns a token.
        is_fenced: bool,
    },
    /// This many permits.
    Semaphore(u32),
}

/// The model of one lock.
#[derive(Debug)]
pub(crate) struct OwnedLock {
    kind: LockKind,
    owners: Owners,
    /// Numbers as states, as for other objects: the searches are compiled once for each type of state.
    states: Interned<Held>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
struct Held {
    /// How often the lock is held.
    times: u32,
    /// The clients that may hold it, in ascending order, each as often as it may. `None`: any client.
    owners: Vec<Option<Datum>>,
    /// The token of the owner; 0 if it is not known.
    fence: i64,
    /// The highest token so far.
    highest_fence: i64,
}

/// An operation on a lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct LockCall {
    /// `None` if it is not known. Then it may be any client.
    client: Option<Datum>,
    pair: Option<Pair>,
    action: Action,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Action {
    /// With this token. 0 means that the token is not known.
    Acquire(i64),
    Release,
    /// An `acquire` with unknown outcome of a client that did nothing afterwards. If it took effect, the lock was held for
    /// ever, which explains nothing. So it is left out.
    Abandoned,
}

impl OwnedLock {
    /// A free lock.
    pub(crate) fn new(kind: LockKind) -> OwnedLock {
        OwnedLock { kind, owners: Owners::default(), states: Interned::new(Held::default()) }
    }

    fn fence(&self, history: &History, operation: &Operation) -> Result<i64, String> {
        let is_fenced = matches!(self.kind, LockKind::Mutex { is_fenced: true, .. });
        if !is_fenced || operation.outcome != Outcome::Ok {
            return Ok(0);
        }
        let fence = field(history, operation.result, "fence").unwrap_or(operation.result);
        match fence.as_integer() {
            Some(fence) => Ok(fence.max(0)),
            None => Err(format!(
                "`acquire` returns a token such as `5` or `{{\"fence\": 5}}`, not `{}` (hint: --model owner-mutex)",
                history.values.to_json(operation.result)
            )),
        }
    }

    /// The anomaly if `call` took effect in this state.
    fn anomaly(&self, held: &Held, call: &LockCall) -> Option<Anomaly> {
        let may_hold =
            call.client.is_none() || held.owners.iter().any(|owner| owner.is_none() || *owner == call.client);
        match (call.action, self.kind) {
            (Action::Abandoned, _) => None,
            (Action::Release, _) => (held.times == 0 || !may_hold).then_some(Anomaly::ReleasedByNonOwner),
            (Action::Acquire(_), LockKind::Semaphore(permits)) => {
                (held.times == permits).then_some(Anomaly::TooManyHolders)
            }
            (Action::Acquire(_), _) if held.times > 0 && !may_hold => Some(Anomaly::TwoHolders),
            (Action::Acquire(_), LockKind::Mutex { is_reentrant: false, .. }) if held.times > 0 => {
                Some(Anomaly::AcquiredTwice)
            }
            (Action::Acquire(0), _) => None,
            (Action::Acquire(fence), _) if held.fence > 0 => {
                (fence != held.fence).then_some(Anomaly::WrongToken)
            }
            (Action::Acquire(fence), _) => (fence <= held.highest_fence).then_some(Anomaly::TokenNotHigher),
        }
    }
}

/// The model of a history of locks: it depends on what an `acquire` returned. Nothing shows that a lock is reentrant.
pub(super) fn guessed(history: &History) -> ModelKind {
    let acquired =
        |operation: &&Operation| operation.outcome == Outcome::Ok && history.f(operation) == "acquire";
    let Some(first) = history.operations.iter().find(acquired) else {
        return ModelKind::Mutex;
    };
    let fence = field(history, first.result, "fence").and_then(Datum::as_integer).filter(|&fence| fence > 0);
    match (fence, named_client(history, first)) {
        (Some(_), _) => ModelKind::FencedMutex,
        (None, Some(_)) => ModelKind::OwnerMutex,
        (None, None) => ModelKind::Mutex,
    }
}

impl Model for OwnedLock {
    type State = u32;
    type Call = LockCall;

    fn call(&mut self, history: &History, operation: &Operation) -> Result<LockCall, String> {
        let client = self.owners.client(history, operation)?;
        let action = match history.f(operation) {
            "acquire" if operation.outcome == Outcome::Info && self.owners.are_processes() => {
                Action::Abandoned
            }
            "acquire" => Action::Acquire(self.fence(history, operation)?),
            "release" => Action::Release,
            f => return Err(unknown_operation(f, "mutex", "it has `acquire` and `release`")),
        };
        Ok(LockCall { client, pair: self.owners.pair(operation, action != Action::Release), action })
    }

    fn initial(&self) -> u32 {
        0
    }

    fn step(&self, &state: &u32, call: &LockCall) -> Option<u32> {
        let held = self.states.get(state);
        if self.anomaly(&held, call).is_some() {
            return None;
        }
        let mut next = Held::clone(&held);
        drop(held);
        match call.action {
            Action::Abandoned => {}
            Action::Acquire(fence) => {
                next.times += 1;
                next.owners.insert(next.owners.partition_point(|other| *other < call.client), call.client);
                next.fence = next.fence.max(fence);
                next.highest_fence = next.highest_fence.max(fence);
            }
            Action::Release if next.times == 1 => {
                next = Held { highest_fence: next.highest_fence, ..Held::default() };
            }
            Action::Release => {
                next.times -= 1;
                let place = |client| next.owners.iter().position(|&owner| owner == client);
                if let Some(place) = call.client.and_then(|_| place(call.client).or_else(|| place(None))) {
                    next.owners.remove(place);
                }
            }
        }
        Some(self.states.number(next))
    }

    fn is_read(&self, call: &LockCall) -> bool {
        call.action == Action::Abandoned
    }

    fn refusal(&self, &state: &u32, call: &LockCall) -> Option<Anomaly> {
        self.anomaly(&self.states.get(state), call)
    }

    /// Without an `acquire` and its `release`, a valid order of the other operations stays valid.
    fn element_effect(&self, call: &LockCall) -> ElementEffect {
        match call.pair {
            Some(Pair { number, is_acquire: true }) => ElementEffect::Insert(number),
            Some(Pair { number, is_acquire: false }) => ElementEffect::Remove(number),
            None => ElementEffect::Opaque,
        }
    }

    fn show(&self, history: &History, &state: &u32) -> String {
        let held = self.states.get(state);
        let name = |owner: &Datum| format!("client {}", history.values.to_json(*owner));
        let mut owners: Vec<String> = held.owners.iter().flatten().map(name).collect();
        owners.dedup();
        let by = if owners.is_empty() { String::new() } else { format!(" by {}", owners.join(", ")) };
        let fence = match held.highest_fence {
            0 => String::new(),
            highest => format!(", highest token {highest}"),
        };
        match (self.kind, held.times) {
            (LockKind::Semaphore(permits), times) => format!("held {times} of {permits} times{by}"),
            (_, 0) => format!("free{fence}"),
            (_, 1) => format!("held{by}{fence}"),
            (_, times) => format!("held {times} times{by}{fence}"),
        }
    }
}
