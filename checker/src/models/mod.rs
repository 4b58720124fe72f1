//! Models: what a single correct copy of an object returns if operations run one at a time.
//!
//! [`Model`] is the trait. `interned` and `prefix_tree` store states; every other file is a model. `program` is one that the user
//! wrote in any language.

mod counter;
mod etcd;
mod interned;
mod map;
mod model;
mod number;
mod owned_lock;
mod owners;
mod prefix_tree;
mod program;
mod register;
mod semaphore;
mod sequence;
mod set;

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use hashbrown::HashSet;

use crate::history::{Datum, History, Operation, Outcome};
use crate::sorting::inserted;

pub use counter::Counter;
pub use etcd::Etcd;
pub(crate) use interned::Numbering;
pub(crate) use map::Registers;
pub(crate) use map::{LISTS, MicroOperation, REGISTERS, Syntax, steps_of};
pub use map::{Text, TextCall};
pub use model::{Access, ElementEffect, Model, TextEffect};
pub use number::NumberCall;
pub(crate) use number::NumberRegister;
pub use owned_lock::LockCall;
pub(crate) use owned_lock::{LockKind, OwnedLock};
pub(crate) use owners::{field, named_client};
pub(crate) use program::Partition;
pub use program::{Ask, ProgramModel};
pub use register::Register;
pub use semaphore::Semaphore;
pub use sequence::{Sequence, SequenceKind};
pub use set::Set;

/// Code that works with every model; see [`ModelKind::instantiate`].
pub(crate) trait ModelTask {
    type Output;

    /// `model` creates one instance for each key.
    fn run<M: Model>(self, model: &(dyn Fn() -> M + Sync)) -> Self::Output;
}

/// The built-in models.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ModelKind {
    /// `read`, `write` and `delete`; initially `null`.
    Register,
    /// `read`, `write`, `delete` and `cas [old, new]`; initially `null`. A `cas` that finds another value must be a `fail`; see
    /// [`History::is_mismatch`].
    CasRegister,
    /// `get`, `put`, `append` and `delete` of strings under keys; initially `""`.
    Kv,
    /// `txn`: an atomic list of `["r", key, value]` and `["w", key, value]`; registers are initially `null`.
    MultiRegister,
    /// `acquire` and `release`. The lock has no owner: any process may release it.
    Mutex,
    /// Like `Mutex`, but only the process that acquired the lock may release it.
    OwnerMutex,
    /// Like `OwnerMutex`, but the owner can acquire the lock again, and must release it as often.
    ReentrantMutex,
    /// Like `OwnerMutex`, and `acquire` → a token, which is higher than that of all earlier owners.
    FencedMutex,
    /// `ReentrantMutex` and `FencedMutex` together.
    ReentrantFencedMutex,
    /// Like `Mutex`, but with this many permits.
    Semaphore(u32),
    /// Like `Semaphore`, but a process can release only permits that it has acquired.
    OwnerSemaphore(u32),
    /// `add n` and `read`; initially 0.
    Counter,
    /// A register with `add n` or `incr`, which can answer the new value.
    Number,
    /// `add v`, `remove v` or `delete v`, and `read` → all values.
    Set,
    /// `enqueue v`, `dequeue` → v, or `null` when empty.
    Queue,
    /// `push v`, `pop` → v, or `null` when empty.
    Stack,
    /// `append v`, and `read` → all values in order.
    List,
    /// `txn` of `["append", key, value]` and `["r", key, [value, …]]`; lists are initially empty.
    Append,
    /// `txn` of `["w", key, value]` and `["r", key, value]`, where no value is written to a key twice.
    RwRegister,
    /// `transfer`, and `read` → a map of balances. Their sum must not change, and no balance may be negative.
    Bank,
    /// Like `Bank`, but balances may be negative.
    BankOverdraft,
    /// `write` of one micro-operation `["w", key, value]`, one for each key, and `read` of several `["r", key, value]`.
    LongFork,
    /// `generate` → an id that was never generated before.
    UniqueIds,
    /// `add n`, and `read` → the sum, which is right when all replicas agree: in the final reads.
    EventualCounter,
    /// `echo v` → v.
    Echo,
    /// `add v`, and `read` → all values. An element may appear late, but must not disappear.
    SetFull,
    /// `enqueue v`, `dequeue` → any element, or `null` when empty, and `drain` → all elements that are left.
    TotalQueue,
    /// `send` and `poll` of messages in logs with offsets, as in Jepsen's workload `kafka`.
    Log,
    /// `acquire` a lease with a time to live, `keep-alive` and `release`. It has one holder at a time.
    Lease,
    /// `write v`, and `watch` → the values since the last `watch` of the client, as in Jepsen's workload `watch`.
    Watch,
    /// Ranges, transactions, leases and watches of one etcd; `docs/etcd.md` and the header of `models/etcd/request.rs` list them.
    Etcd,
}

/// All models except semaphores, whose name contains the number of permits.
const NAMED: [(&str, ModelKind); 29] = [
    ("register", ModelKind::Register),
    ("cas-register", ModelKind::CasRegister),
    ("kv", ModelKind::Kv),
    ("multi-register", ModelKind::MultiRegister),
    ("mutex", ModelKind::Mutex),
    ("owner-mutex", ModelKind::OwnerMutex),
    ("reentrant-mutex", ModelKind::ReentrantMutex),
    ("fenced-mutex", ModelKind::FencedMutex),
    ("reentrant-fenced-mutex", ModelKind::ReentrantFencedMutex),
    ("counter", ModelKind::Counter),
    ("number", ModelKind::Number),
    ("set", ModelKind::Set),
    ("queue", ModelKind::Queue),
    ("stack", ModelKind::Stack),
    ("list", ModelKind::List),
    ("append", ModelKind::Append),
    ("rw-register", ModelKind::RwRegister),
    ("bank", ModelKind::Bank),
    ("bank-overdraft", ModelKind::BankOverdraft),
    ("long-fork", ModelKind::LongFork),
    ("unique-ids", ModelKind::UniqueIds),
    ("total-queue", ModelKind::TotalQueue),
    ("set-full", ModelKind::SetFull),
    ("eventual-counter", ModelKind::EventualCounter),
    ("echo", ModelKind::Echo),
    ("log", ModelKind::Log),
    ("lease", ModelKind::Lease),
    ("watch", ModelKind::Watch),
    ("etcd", ModelKind::Etcd),
];

impl fmt::Display for ModelKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self, NAMED.iter().find(|(_, kind)| kind == self)) {
            (_, Some((name, _))) => f.pad(name),
            (ModelKind::Semaphore(permits), None) => write!(f, "semaphore:{permits}"),
            (ModelKind::OwnerSemaphore(permits), None) => write!(f, "owner-semaphore:{permits}"),
            (_, None) => unreachable!("every other model has a name"),
        }
    }
}

const ETCD: &[&str] =
    &["range", "transaction", "grant-lease", "revoke-lease", "watch", "compact", "defragment"];

const LOG: &[&str] = &[
    "send",
    "poll",
    "txn",
    "assign",
    "subscribe",
    "crash",
    "seek-to-beginning",
    "debug-topic-partitions",
    "commit_offsets",
    "list_committed_offsets",
];

impl ModelKind {
    /// Guesses the model of a history from the names and results of its operations.
    pub fn of(history: &History) -> Option<ModelKind> {
        let used: HashSet<_> = history.operations.iter().map(|operation| operation.f).collect();
        let names: BTreeSet<&str> =
            inserted(history.names().filter(|(name, _)| used.contains(name)).map(|(_, text)| text));
        let only = |all: &[&str]| names.iter().all(|name| all.contains(name));
        let has = |name: &str| names.contains(name);
        let first_read = || {
            let read = |operation: &&Operation| {
                history.f(operation) == "read"
                    && operation.outcome == Outcome::Ok
                    && !operation.result.is_null()
            };
            history.operations.iter().find(read).map(|operation| operation.result)
        };
        let reads_lists = || first_read().is_some_and(|read| history.values.as_list(read).is_some());
        let reads_maps = || first_read().is_some_and(|read| history.values.as_map(read).is_some());
        match () {
            () if only(&["txn"]) && has_steps_of_logs(history) => Some(ModelKind::Log),
            () if only(&["read", "write", "txn"]) && micro_operations(history).next().is_some() => {
                Some(of_transactions(history))
            }
            () if only(&["read", "transfer"]) && (has("transfer") || reads_maps()) => Some(ModelKind::Bank),
            () if only(&["read", "write"]) && reads_lists() && writes_elements(history) => {
                Some(ModelKind::Set)
            }
            () if only(&["read", "write", "delete"]) => Some(ModelKind::Register),
            () if only(&["read", "write", "delete", "cas"]) => Some(ModelKind::CasRegister),
            () if only(&["get", "put", "append", "delete"]) => Some(ModelKind::Kv),
            () if only(&["acquire", "keep-alive", "release"]) && has("keep-alive") => Some(ModelKind::Lease),
            () if only(&["write", "watch", "final-watch"]) && has("write") => Some(ModelKind::Watch),
            () if only(&["acquire", "release"]) => Some(owned_lock::guessed(history)),
            () if has("dequeue")
                && history.operations.iter().any(|one| delivers_at_least_once(history, one)) =>
            {
                Some(ModelKind::TotalQueue)
            }
            () if only(&["enqueue", "dequeue"]) => Some(ModelKind::Queue),
            // Only a drain can show that an element is lost, and only then does the order not matter.
            () if only(&["enqueue", "dequeue", "drain"]) => Some(ModelKind::TotalQueue),
            () if only(&["generate"]) => Some(ModelKind::UniqueIds),
            () if only(&["echo"]) => Some(ModelKind::Echo),
            () if only(&["broadcast", "read"]) => Some(ModelKind::SetFull),
            // Who waits before the last reads does not expect more than that.
            () if only(&["add", "read"]) && has_final_reads(history) => match reads_lists() {
                true => Some(ModelKind::SetFull),
                false => Some(ModelKind::EventualCounter),
            },
            () if only(LOG) && (has("send") || has("poll")) => Some(ModelKind::Log),
            () if only(&["push", "pop"]) => Some(ModelKind::Stack),
            () if only(&["append", "read"]) => Some(ModelKind::List),
            () if only(&["add", "remove", "delete", "read"])
                && (has("remove") || reads_lists() || deletes_elements(history)) =>
            {
                Some(ModelKind::Set)
            }
            () if only(&["add", "read"]) && !answers_additions(history) => Some(ModelKind::Counter),
            () if only(&["read", "write", "delete", "cas", "add", "incr"]) => Some(ModelKind::Number),
            () if only(ETCD) || has("kv-range") || has("kv-txn") || has("watch-stream") => {
                Some(ModelKind::Etcd)
            }
            () if only(&["txn"]) => Some(ModelKind::MultiRegister),
            () => None,
        }
    }

    /// Whether its operations are transactions on several objects. These have consistency models of their own.
    pub fn is_transactional(self) -> bool {
        matches!(
            self,
            ModelKind::Append
                | ModelKind::RwRegister
                | ModelKind::Bank
                | ModelKind::BankOverdraft
                | ModelKind::LongFork
        )
    }

    /// Whether it says what becomes of each element, and not in which order operations take effect. Its consistency model
    /// is `integrity`.
    pub(crate) fn tracks_elements(self) -> bool {
        matches!(
            self,
            ModelKind::UniqueIds
                | ModelKind::EventualCounter
                | ModelKind::Echo
                | ModelKind::TotalQueue
                | ModelKind::SetFull
                | ModelKind::Log
                | ModelKind::Lease
                | ModelKind::Watch
        )
    }

    /// Calls `task` with the constructor of this model. Registers hold `initial` at first. `None` if there
    /// is no single object (transactions), or if the order of operations does not matter.
    pub(crate) fn instantiate<T: ModelTask>(self, initial: Datum, task: T) -> Option<T::Output> {
        let sequence = |kind| move || Sequence::new(kind);
        let lock = |kind| move || OwnedLock::new(kind);
        let mutex = |is_reentrant, is_fenced| lock(LockKind::Mutex { is_reentrant, is_fenced });
        Some(match self {
            ModelKind::Register => task.run(&|| Register::new(false, initial)),
            ModelKind::CasRegister => task.run(&|| Register::new(true, initial)),
            ModelKind::Kv => task.run(&Text::default),
            ModelKind::MultiRegister => task.run(&|| Registers::new(initial)),
            ModelKind::Mutex => task.run(&|| Semaphore::new(1)),
            ModelKind::OwnerMutex => task.run(&mutex(false, false)),
            ModelKind::ReentrantMutex => task.run(&mutex(true, false)),
            ModelKind::FencedMutex => task.run(&mutex(false, true)),
            ModelKind::ReentrantFencedMutex => task.run(&mutex(true, true)),
            ModelKind::Semaphore(permits) => task.run(&|| Semaphore::new(permits)),
            ModelKind::OwnerSemaphore(permits) => task.run(&lock(LockKind::Semaphore(permits))),
            ModelKind::Counter => task.run(&|| Counter),
            ModelKind::Number => task.run(&|| NumberRegister::new(initial)),
            ModelKind::Set => task.run(&Set::default),
            ModelKind::Queue => task.run(&sequence(SequenceKind::Queue)),
            ModelKind::Stack => task.run(&sequence(SequenceKind::Stack)),
            ModelKind::List => task.run(&sequence(SequenceKind::List)),
            ModelKind::Etcd => task.run(&Etcd::default),
            ModelKind::Append
            | ModelKind::RwRegister
            | ModelKind::Bank
            | ModelKind::BankOverdraft
            | ModelKind::LongFork
            | ModelKind::UniqueIds
            | ModelKind::EventualCounter
            | ModelKind::Echo
            | ModelKind::TotalQueue
            | ModelKind::SetFull
            | ModelKind::Log
            | ModelKind::Lease
            | ModelKind::Watch => return None,
        })
    }

    /// The names of all models, as one line.
    pub fn names() -> String {
        let names: Vec<&str> = NAMED.iter().map(|(name, _)| *name).collect();
        format!("{}, semaphore:N, owner-semaphore:N", names.join(", "))
    }
}

/// The argument of a `dequeue` that may return an element again.
pub const AT_LEAST_ONCE: &str = "at-least-once";

pub(crate) fn delivers_at_least_once(history: &History, operation: &Operation) -> bool {
    history.values.as_text(operation.argument) == Some(AT_LEAST_ONCE) && history.f(operation) == "dequeue"
}

fn has_final_reads(history: &History) -> bool {
    history.operations.iter().any(|operation| operation.is_final && history.f(operation) == "read")
}

/// Whether single values are written and only lists are read, as in Jepsen's workload `causal-reverse`. No register does that.
fn writes_elements(history: &History) -> bool {
    let is_list = |value: Datum| history.values.as_list(value).is_some();
    let is_write = |operation: &Operation| history.f(operation) == "write";
    let fits = |operation: &Operation| {
        if is_write(operation) {
            !is_list(operation.argument)
        } else {
            operation.result.is_null() || is_list(operation.result)
        }
    };
    history.operations.iter().any(is_write) && history.operations.iter().all(fits)
}

/// Whether a `delete` says what it removes. That of a number has no argument.
fn deletes_elements(history: &History) -> bool {
    history
        .operations
        .iter()
        .any(|operation| history.f(operation) == "delete" && !operation.argument.is_null())
}

/// Whether the first transaction sends or polls.
fn has_steps_of_logs(history: &History) -> bool {
    let values = &history.values;
    let name = |operation: &Operation| {
        let step = values.as_list(operation.argument)?.first()?;
        values.as_text(*values.as_list(*step)?.first()?)
    };
    matches!(history.operations.iter().find_map(name), Some("send" | "poll"))
}

/// Whether an `add` answered something else than its argument: the new value.
fn answers_additions(history: &History) -> bool {
    history.operations.iter().any(|operation| {
        operation.result != operation.argument
            && operation.result.as_integer().is_some()
            && history.f(operation) == "add"
    })
}

/// The name, key and value of all micro-operations that were invoked.
fn micro_operations(history: &History) -> impl Iterator<Item = [Datum; 3]> {
    let values = &history.values;
    let items = |operation: &Operation| values.as_list(operation.argument).unwrap_or(&[]).iter();
    let named = |item: &Datum| match values.as_list(*item) {
        Some(&[name, key, value]) if values.as_text(name).is_some() => Some([name, key, value]),
        _ => None,
    };
    history.operations.iter().flat_map(items).filter_map(named)
}

/// The model of a history of transactions.
///
/// Transactions on registers are checked by their dependencies if no value is written to a key twice. Otherwise only a
/// search for an order remains, whose time is exponential in the concurrency. Histories of Knossos, with `read` and
/// `write` instead of `r` and `w`, are searched too. `long-fork` is never guessed: it accepts more than `rw-register`.
fn of_transactions(history: &History) -> ModelKind {
    let mut written = HashSet::new();
    for [name, key, value] in micro_operations(history) {
        match history.values.as_text(name) {
            Some("append") => return ModelKind::Append,
            Some("r") => {}
            Some("w") if value.is_null() || !written.insert((key, value)) => return ModelKind::MultiRegister,
            Some("w") => {}
            _ => return ModelKind::MultiRegister,
        }
    }
    ModelKind::RwRegister
}

impl FromStr for ModelKind {
    type Err = String;

    fn from_str(name: &str) -> Result<ModelKind, String> {
        let permits =
            |prefix: &str| name.strip_prefix(prefix)?.parse().ok().filter(|&permits: &u32| permits > 0);
        let named = NAMED.iter().find(|(known, _)| *known == name).map(|(_, kind)| *kind);
        named
            .or_else(|| permits("semaphore:").map(ModelKind::Semaphore))
            .or_else(|| permits("owner-semaphore:").map(ModelKind::OwnerSemaphore))
            .ok_or_else(|| format!("unknown model `{name}` (hint: one of {})", ModelKind::names()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_parses_to_the_model_that_it_was_printed_from() {
        for kind in
            NAMED.iter().map(|(_, kind)| *kind).chain([ModelKind::Semaphore(3), ModelKind::OwnerSemaphore(2)])
        {
            assert_eq!(kind.to_string().parse(), Ok(kind));
        }
        for wrong in ["cas", "semaphore:0", "semaphore:"] {
            let error = wrong.parse::<ModelKind>().expect_err("no such model").to_string();
            assert!(
                error.starts_with(&format!("unknown model `{wrong}` (hint: one of register, ")),
                "{error}"
            );
        }
    }
}
