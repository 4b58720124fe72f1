//! Workloads: which operations the clients choose, and the model that their history is checked against.
//!
//! A workload is one file. It opens with what it asks for and what a bug would look like in a history. To add one, write the
//! file with a function `new` that returns a `Definition`, and add its name to the list below.

mod definition;
mod etcd_load;

use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rafture_checker::models::ModelKind;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use crate::operation::{Access, Completion, Operation, Step};
use crate::systems::described::groups::Groups;
use crate::systems::described::own::OwnWorkload;
pub(crate) use kafka::{COMMIT, LIST};

/// Declares one module for each name, and a function `all` that lists what their functions `new` return. So a new workload takes one file
/// and its name in one list.
///
/// `cargo fmt` does not see modules that a macro declares: format such a file with `rustfmt FILE`.
macro_rules! registry {
    ($($module:ident),+ $(,)?) => {
        $(mod $module;)+

        /// All built-in workloads, in the order in which they are listed.
        pub fn all() -> Vec<Box<dyn Workload>> {
            vec![$(Box::new($module::new())),+]
        }
    };
}

registry!(
    register,
    cas_register,
    append,
    rw_register,
    bank,
    long_fork,
    set,
    queue,
    log,
    counter,
    sessions,
    unique_ids,
    lock,
    lease,
    watch,
    revisions,
    kubernetes,
    g_set,
    broadcast,
    g_counter,
    pn_counter,
    echo,
    kafka,
    at_least_once,
);

/// What Maelstrom calls some workloads, and their names here. The others have the same name.
pub const OTHER_NAMES: [(&str, &str); 3] =
    [("lin-kv", "cas-register"), ("txn-list-append", "append"), ("txn-rw-register", "rw-register")];

/// Keys that a workload spreads its operations over: so few that every key is busy.
const KEYS: usize = 5;
/// A client does at least this many operations before a collection is replaced, and at most [`LIFE_MAX`].
const LIFE_MIN: f64 = 8.0;
const LIFE_MAX: f64 = 256.0;

/// A kind of load.
pub trait Workload: Send + Sync {
    /// The name that `--workload` takes.
    fn name(&self) -> &str;
    /// One line for `rafture systems`.
    fn summary(&self) -> &'static str;
    /// The model that must explain the history.
    fn model(&self) -> ModelKind;
    /// Every kind of operation that the workload asks for, by the name that histories use (`f`).
    /// A run in which one of them never succeeds proves nothing.
    fn operations(&self) -> Vec<&str>;
    /// Creates the generator of one client.
    fn generator(&self, chooser: Chooser) -> Box<dyn Generator>;

    /// The last operations of a run, when all faults are healed and the other clients have stopped. `keys` are all that were
    /// used. They show what was lost at the end. By default, every register is read once more.
    fn last(&self, keys: Vec<String>) -> Vec<Operation> {
        keys.into_iter().map(Operation::read).collect()
    }
    /// How long replicas have to agree before these operations. By default they agree at any time.
    fn quiet_time(&self) -> Duration {
        Duration::ZERO
    }
    /// Whether one of these operations is done after this completion. Otherwise it is sent again. By default it must succeed.
    fn is_done(&self, completion: &Completion) -> bool {
        matches!(completion, Completion::Ok(_))
    }
    /// The operation that follows one of these when it is done, and the pause before it. By default there is none.
    fn follow_up(&self, operation: &Operation, completion: &Completion) -> Option<(Operation, Duration)> {
        let _ = (operation, completion);
        None
    }
    /// Itself, if a description defines it. Then it has its own clients and its own checker.
    fn as_own(&self) -> Option<&OwnWorkload> {
        None
    }
}

/// The built-in workload with this name.
///
/// # Errors
/// A message that lists all of them.
pub fn find(name: &str) -> Result<Box<dyn Workload>, String> {
    all().into_iter().find(|known| known.name() == name).ok_or_else(|| unknown(name, &[]))
}

fn unknown(name: &str, own: &[OwnWorkload]) -> String {
    let built_in = all();
    let names = Vec::from_iter(own.iter().map(Workload::name).chain(built_in.iter().map(|one| one.name())));
    format!("unknown workload `{name}` (hint: one of {})", names.join(", "))
}

/// The workloads that a user names, separated by commas. They use one cluster at the same time, with different keys.
///
/// # Errors
/// A message that lists all names.
pub fn named(names: &str) -> Result<Vec<Box<dyn Workload>>, String> {
    named_beside(names, &[])
}

/// The same for a system that has these workloads of its own.
pub(crate) fn named_beside(names: &str, own: &[OwnWorkload]) -> Result<Vec<Box<dyn Workload>>, String> {
    let find = |name: &str| {
        if let Some(found) = own.iter().find(|one| one.name() == name) {
            return Ok(Box::new(found.clone()) as Box<dyn Workload>);
        }
        let built_in = OTHER_NAMES.iter().find(|(other, _)| *other == name).map_or(name, |(_, usual)| usual);
        find(built_in).map_err(|_| unknown(built_in, own))
    };
    let workloads: Vec<_> = names.split(',').map(|name| find(name.trim())).collect::<Result<_, _>>()?;
    let known: BTreeSet<&str> = workloads.iter().map(|workload| workload.name()).collect();
    if workloads.len() > 1 && workloads.iter().any(|workload| workload.model() == ModelKind::Etcd) {
        return Err(format!(
            "`{names}` has a workload that compacts the keys of all others (hint: run `revisions` and `kubernetes` alone)"
        ));
    }
    match known.len() == workloads.len() {
        true => Ok(workloads),
        false => Err(format!("`{names}` has a workload twice (hint: leave one out)")),
    }
}

/// Decides the next operation of one client.
pub trait Generator: Send {
    /// The next operation.
    fn next(&mut self) -> Operation;
    /// Receives the outcome of the last operation. By default it is ignored.
    fn learn(&mut self, operation: &Operation, completion: &Completion) {
        let _ = (operation, completion);
    }
    /// The client continues as another process of the history, for example after an unknown outcome. By default this changes
    /// nothing.
    fn begin_process(&mut self) {}
    /// How long the client waits before its next operation, if the load has no rate. By default it does not wait.
    fn pause(&self) -> Duration {
        Duration::ZERO
    }
    /// Whether the client holds something that expires. Then it keeps to its pause under a rate, too. By default it does not.
    fn is_holding(&self) -> bool {
        false
    }
}

/// The random choices of one client. The seed and the client's number decide them. In an open loop, the operations of
/// all clients can decide when a collection is replaced.
#[derive(Debug)]
pub struct Chooser {
    /// Whether the client may only read. Such a client is never held up by a write without an answer, so it sees
    /// what the others miss.
    pub reads_only: bool,
    /// For every other choice.
    pub random: ChaCha8Rng,
    client: usize,
    /// The number of the first key.
    first_key: usize,
    written: u64,
    age: Age,
    collections: Vec<Collection>,
    pin: Pin,
    /// They give further keys, so that the load reaches each of them.
    pub(crate) groups: Option<Groups>,
}

/// The key that a client must use, and the operation that it should prefer. The generator owns the [`Chooser`], so the client keeps a
/// clone of this.
#[derive(Debug, Clone, Default)]
pub(crate) struct Pin(Arc<Mutex<(Option<String>, Option<String>)>>);

impl Pin {
    pub(crate) fn set(&self, key: &str, wanted: Option<&str>) {
        // Operations without steps have the empty key.
        *self.0.lock().expect("no panic with the lock") =
            ((!key.is_empty()).then(|| key.to_owned()), wanted.map(str::to_owned));
    }

    fn get(&self) -> Option<String> {
        self.0.lock().expect("no panic with the lock").0.clone()
    }
}

/// The clock by which collections are replaced: the operations on them, per client. Clones share the count.
#[derive(Debug, Clone)]
pub(crate) struct Age {
    operations: Arc<AtomicU64>,
    clients: usize,
}

impl Age {
    /// Collections become as large as with this number of clients, however many share the clock.
    pub(crate) fn for_clients(clients: usize) -> Age {
        Age { operations: Arc::default(), clients }
    }

    fn advance(&self) -> f64 {
        (self.operations.fetch_add(1, Ordering::Relaxed) + 1) as f64 / self.clients as f64
    }
}

/// One of the collections that are in use. All clients replace it after about the same number of operations, because its
/// random numbers come from the seed alone.
#[derive(Debug)]
struct Collection {
    number: u64,
    /// The number of operations after which a client uses the next one.
    ends: f64,
    random: ChaCha8Rng,
}

impl Chooser {
    /// The choices of client number `client`.
    ///
    /// # Panics
    /// If the number is 1000 or more: values would not be unique.
    pub fn new(client: usize, reads_only: bool, seed: u64) -> Chooser {
        assert!(client < 1000, "client {client} would write the same values as another client");
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        random.set_stream(client as u64 + 1);
        let collection = |slot| {
            let mut random = ChaCha8Rng::seed_from_u64(seed);
            random.set_stream(u64::MAX - slot as u64);
            Collection { number: 0, ends: 0.0, random }
        };
        let collections = (0..KEYS).map(collection).collect();
        Chooser {
            reads_only,
            random,
            client,
            first_key: 0,
            written: 0,
            age: Age::for_clients(1),
            collections,
            pin: Pin::default(),
            groups: None,
        }
    }

    pub(crate) fn pin(&self) -> Pin {
        self.pin.clone()
    }

    /// The operation that the proof of service needs. A generator with very small weights should choose it whenever it can.
    pub(crate) fn wanted(&self) -> Option<String> {
        self.pin.0.lock().expect("no panic with the lock").1.clone()
    }

    /// The client uses the same collections as all other clients with this `age`.
    pub(crate) fn share_collections(&mut self, age: &Age) {
        self.age = age.clone();
    }

    /// The same choices for workload number `workload` of several on one cluster, which has keys of its own.
    #[must_use]
    pub(crate) fn of_workload(self, workload: usize) -> Chooser {
        Chooser { first_key: KEYS * workload, ..self }
    }

    /// One of a few keys.
    pub fn key(&mut self) -> String {
        self.given_key(false)
            .unwrap_or_else(|| format!("k{}", self.first_key + self.random.random_range(0..KEYS)))
    }

    /// One of so many keys, or one in a group that they miss. The names are those that a client process makes of the keys of collections.
    pub(crate) fn key_among(&mut self, count: u64) -> String {
        let (first_key, number) = (self.first_key, self.random.random_range(0..count) as usize);
        let name = |number: usize| format!("k{}", first_key + number % KEYS + 1000 * (number / KEYS));
        let all = || (0..count as usize).map(name).collect();
        let has_further =
            self.groups.as_ref().is_some_and(|groups| groups.note_counted(first_key / KEYS, all));
        let given = if has_further { self.given_key(false) } else { self.pin.get() };
        given.unwrap_or_else(|| name(number))
    }

    fn given_key(&mut self, is_collection: bool) -> Option<String> {
        let (groups, workload) = (self.groups.as_ref(), self.first_key / KEYS);
        self.pin.get().or_else(|| groups?.further_key(workload, is_collection, self.random.random()))
    }

    /// The key of one of a few collections. They are replaced from time to time, because every read returns a whole
    /// collection. Most are short-lived and some live long (a Zipf distribution): a constant number of operations can hide bugs.
    pub fn collection(&mut self) -> String {
        if let Some(key) = self.given_key(true) {
            return key;
        }
        let age = self.age.advance();
        let slot = self.random.random_range(0..KEYS).min(self.random.random_range(0..KEYS));
        let collection = &mut self.collections[slot];
        while collection.ends <= age {
            collection.number += 1;
            let share = collection.random.random_range(LIFE_MIN / LIFE_MAX..1.0);
            collection.ends += LIFE_MIN / share;
        }
        format!("k{}-{}", self.first_key + slot, collection.number)
    }

    /// The number of the client.
    pub fn client(&self) -> u64 {
        self.client as u64
    }

    /// How many unique values the client has chosen.
    pub fn written(&self) -> usize {
        self.written as usize
    }

    /// A value that is used only once in a run, so that a read shows which write it saw. `17003` is the 17th value of
    /// client 3.
    pub(crate) fn unique_value(&mut self) -> u64 {
        self.written += 1;
        self.written * 1000 + self.client as u64
    }
}

/// A key of workload number `workload` that its load has not used. It has the number of a collection that no run reaches.
pub(crate) fn spare_key(workload: usize, number: usize) -> String {
    format!("k{}", (99_999 - number) * 1000 + KEYS * workload)
}

/// The last operations of a run (see [`Workload::last`]), marked as such.
pub fn last_operations(workload: &dyn Workload, keys: BTreeSet<String>) -> VecDeque<Operation> {
    let last = workload.last(keys.into_iter().collect()).into_iter();
    last.map(|operation| Operation { is_final: true, ..operation }).collect()
}

/// A transaction of reads, writes and appends, as in Jepsen's histories: `[["append", "x", 1], ["r", "y", null]]`. The result has
/// the values of the reads.
fn transaction(steps: Vec<Step>) -> Operation {
    let value = steps.iter().map(|step| micro_operation(step, Value::Null)).collect();
    Operation::of_several("txn", value, steps).returning(|operation, results| {
        operation.steps.iter().zip(results).map(|(step, result)| micro_operation(step, result)).collect()
    })
}

fn micro_operation(Step { key, access }: &Step, result: Value) -> Value {
    match access {
        Access::Push(element) => json!(["append", key, element]),
        Access::Write(value) => json!(["w", key, value]),
        _ => json!(["r", key, result]),
    }
}

/// An operation of the workload `name` that only reads stored values, if it has one.
pub fn plain_read(name: &str) -> Option<Operation> {
    let is_plain =
        |one: &Operation| !one.steps.is_empty() && one.steps.iter().all(|step| step.access.is_simple());
    sample(&*find(name).ok()?).into_iter().find(|operation| operation.is_read() && is_plain(operation))
}

/// Operations of one client of a workload, as many as it takes to see all kinds.
pub(crate) fn sample(workload: &dyn Workload) -> Vec<Operation> {
    let mut generator = workload.generator(Chooser::new(0, false, 1));
    let mut next = || {
        let operation = generator.next();
        // Only a poll that returns a message is followed by a commit.
        let completion = match &*operation.f {
            "poll" => operation.succeed(vec![json!([1])]),
            // Only a list with a revision is followed by a watch.
            "kv-range" => Completion::Ok(json!({ "header": { "revision": 1 } })),
            _ => Completion::Ok(operation.value.clone()),
        };
        generator.learn(&operation, &completion);
        operation
    };
    (0..100).map(|_| next()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_workload_asks_for_exactly_the_operations_that_it_names() {
        for workload in all() {
            let sample = sample(&*workload);
            let asked: BTreeSet<&str> = sample.iter().map(|operation| &*operation.f).collect();
            let named: BTreeSet<&str> = workload.operations().into_iter().collect();
            // The seed decides which further requests etcd gets.
            let has_more = workload.model() == ModelKind::Etcd && asked.is_superset(&named);
            assert!(asked == named || has_more, "{}: {asked:?}", workload.name());
        }
    }
}
