//! Many clients at once, until they are stopped.
//!
//! - *Closed loop*: a fixed number of clients. Each sends its next operation when the last one has ended, so a system that
//!   stalls gets fewer operations.
//! - *Open loop*: operations start on schedule, whether or not earlier ones have ended. Their latency counts from the
//!   scheduled start, so that a stall shows in full (coordinated omission). See `open_loop`.
//!
//! `probes` finds the end of an outage, and `write_once` has the keys that show a lost write. `filler` fills a file of the log.
//! At the end of a run, `proof` asks for service on each key, `last_operations` reads them, and `replicas` compares the copies of the nodes.
//! `past` lets new clients continue a history.

mod filler;
mod last_operations;
mod open_loop;
mod past;
mod probes;
mod proof;
mod replicas;
mod write_once;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use rafture_checker::models::ModelKind;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, sleep};

use crate::operation::{Completion, Operation};
use crate::operation_timeout::OperationTimeout;
use crate::recorder::Recorder;
use crate::systems::described::groups::Outline;
use crate::systems::described::own::OwnWorkload;
use crate::systems::{Boxed, Client, Layout, Route, System, client_for};
use crate::workload::{Age, Chooser, Generator, Pin, Workload};
pub use filler::fill_log;
pub use last_operations::{finish, read_again};
use open_loop::Schedule;
pub use past::{Past, Position, cut_history};
pub use probes::Probes;
pub use proof::ServiceProof;
pub use replicas::{Replicas, compare_replicas};
pub use write_once::{Durability, WriteOnce, Written};

/// The most operations that an open loop has open at once. Later ones wait, and their waiting counts as latency.
pub const CLIENTS_MAX: usize = 1000;
/// A client that should write leaves out at most so many reads. Some clients only read.
const READS_SKIPPED_MAX: usize = 12;

/// From this rate on, new operations and probes show the end of an outage, so no client needs to retry eagerly.
const FREQUENT_RATE: f64 = 20.0;

/// How much load the clients make.
#[derive(Debug, Clone)]
pub struct Load {
    /// Clients of a closed loop. An open loop has no more if the system needs few clients, or if they compete for leases.
    pub concurrency: usize,
    /// Operations per second. If set, the loop is open.
    pub rate: Option<f64>,
    /// After this time without a reply, the outcome of an operation is unknown. `None`: see `OperationTimeout`.
    pub operation_timeout: Option<Duration>,
    /// Decides which operations are sent, and when.
    pub seed: u64,
    /// Whether outages are so frequent that the clients must be sparing in them, although that hides when exactly an outage ends.
    pub is_sparing: bool,
}

/// What the clients were meant to do, and did not do in time or at all.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gaps {
    /// Operations of an open loop that started late, because all clients were busy.
    pub late: u64,
    /// Operations that never started, for the same reason.
    pub left_out: u64,
    /// Last operations that were not done in the end.
    pub unfinished: u64,
    /// Nodes whose replica had to be read in the end, and that did not answer.
    pub silent_nodes: BTreeSet<String>,
    /// Nodes that refused that read, so that another node answered it.
    pub refusing_nodes: BTreeSet<String>,
}

/// The clients of a load that has ended.
pub struct Clients {
    workers: Vec<Worker>,
    /// One for each workload.
    recorders: Vec<Recorder>,
    /// The keys of the clients before them, for each workload.
    earlier_keys: Vec<BTreeSet<String>>,
}

impl Clients {
    /// Ends the clients, and returns the keys that each workload has used.
    pub fn into_keys(self) -> Vec<BTreeSet<String>> {
        let mut keys = self.earlier_keys;
        self.workers.into_iter().for_each(|worker| keys[worker.workload].extend(worker.keys.into_keys()));
        keys
    }
}

/// Sends the operations of one or more workloads to `system` until `stop` is true and every open operation has ended. Returns the
/// keys that each workload used.
pub async fn drive(
    load: &Load,
    system: &dyn System,
    layout: &Arc<Layout>,
    workloads: &[Box<dyn Workload>],
    recorder: &Recorder,
    stop: watch::Receiver<bool>,
) -> Vec<BTreeSet<String>> {
    drive_clients((load, &Past::default()), system, layout, workloads, recorder, stop).await.into_keys()
}

/// The same, but the clients stay, for the proof of service. They come after those of a [`Past`], which may be empty.
pub async fn drive_clients(
    (load, past): (&Load, &Past),
    system: &dyn System,
    layout: &Arc<Layout>,
    workloads: &[Box<dyn Workload>],
    recorder: &Recorder,
    stop: watch::Receiver<bool>,
) -> Clients {
    let recorders = recorders(workloads, recorder);
    for (workload, recorder) in recorders.iter().enumerate() {
        recorder.expect_service(past.kinds(workload));
    }
    let first_process = recorder.next_process();
    let timeout = Arc::new(OperationTimeout::new(load.operation_timeout));
    // Each workload has both routes to each node.
    let serving = Outline::of(system, layout.nodes.len()).client_nodes;
    let clients_min = CLIENTS_MAX.min(2 * serving.len() * workloads.len());
    // Many clients would only overload the system with attempts to get the same few leases, or with their watches.
    let needs_few = |one: &dyn Workload| {
        matches!(one.model(), ModelKind::Lease | ModelKind::Etcd)
            || one.as_own().is_some_and(OwnWorkload::has_sequences)
    };
    let are_few = system.profile().needs_few_clients || workloads.iter().any(|one| needs_few(&**one));
    let clients_max = if are_few { load.concurrency.max(clients_min) } else { CLIENTS_MAX };
    let usual_clients = load.concurrency.max(clients_min).div_ceil(workloads.len());
    let ages = Vec::from_iter(workloads.iter().map(|_| Age::for_clients(usual_clients)));
    let worker = |number: usize| {
        let (route, workload) = match place(number, serving.len(), workloads.len()) {
            (Route::Leader(place), workload) => (Route::Leader(serving[place]), workload),
            (Route::Fixed(place), workload) => (Route::Fixed(serving[place]), workload),
        };
        let mut choose =
            Chooser::new(past.next_client() + number, matches!(route, Route::Fixed(_)), load.seed)
                .of_workload(workload);
        choose.groups.clone_from(&recorder.groups);
        if load.rate.is_some() && !are_few {
            // An outage adds hundreds of clients. If each began with the first collections, reads would grow with the number
            // of clients. That load alone can keep a correct system from recovering.
            choose.share_collections(&ages[workload]);
        }
        let mut client = client_for(system, &*workloads[workload], layout, route);
        // One writer and one reader see the end of an outage at once. The retries of hundreds would starve the nodes that recover.
        if number >= 2 || load.is_sparing || load.rate >= Some(FREQUENT_RATE) {
            client.allow_backoff();
        }
        Worker {
            process: first_process + number as u64,
            stride: load.rate.map_or(load.concurrency, |_| CLIENTS_MAX) as u64,
            made_ns: recorder.now(),
            free_since_ns: 0,
            timeout: Arc::clone(&timeout),
            layout: Arc::clone(layout),
            client,
            workload,
            reads_only: choose.reads_only,
            pin: choose.pin(),
            generator: workloads[workload].generator(choose),
            recorder: recorders[workload].clone(),
            keys: BTreeMap::new(),
        }
    };
    let schedule = load.rate.map(|rate| Schedule {
        rate,
        seed: load.seed,
        clients_min,
        clients_max,
        is_sparing: load.is_sparing,
    });
    let workers = run(load, schedule, recorder, &worker, stop).await;
    let keys_of = |workload| past.keys(workload).map(|(key, _)| key.clone()).collect();
    Clients { workers, recorders, earlier_keys: (0..workloads.len()).map(keys_of).collect() }
}

/// The route of client number `client`, and the number of its workload. Two neighbours have different routes, and each workload needs both.
fn place(client: usize, nodes: usize, workloads: usize) -> (Route, usize) {
    let pair = client / 2;
    // After this many pairs, the same workloads would meet the same nodes again. So the nodes move on by one.
    let period = (1..=workloads).map(|times| times * nodes).find(|pairs| pairs % workloads == 0).unwrap_or(1);
    let shift = pair % (nodes * workloads) / period;
    (Route::of_client(client + 2 * shift, nodes), pair % workloads)
}

/// One recorder for each workload. If there are several, their events have the name of the workload.
fn recorders(workloads: &[Box<dyn Workload>], recorder: &Recorder) -> Vec<Recorder> {
    match workloads {
        [_] => vec![recorder.clone()],
        _ => workloads.iter().map(|workload| recorder.of_workload(workload.name())).collect(),
    }
}

/// The future is boxed so that it is compiled in this crate. An `async fn` is compiled in the crate that awaits it, which may not be
/// optimized.
fn run<'a>(
    load: &Load,
    schedule: Option<Schedule>,
    recorder: &'a Recorder,
    worker: &'a (dyn Fn(usize) -> Worker + Sync),
    stop: watch::Receiver<bool>,
) -> Boxed<'a, Vec<Worker>> {
    match schedule {
        None => Box::pin(closed((0..load.concurrency).map(worker).collect(), stop)),
        Some(schedule) => Box::pin(open_loop::run(schedule, recorder, worker, stop)),
    }
}

async fn closed(workers: Vec<Worker>, stop: watch::Receiver<bool>) -> Vec<Worker> {
    let mut tasks = JoinSet::new();
    for mut worker in workers {
        let stop = stop.clone();
        tasks.spawn(async move {
            while !*stop.borrow() {
                worker.operate(None, false).await;
                // If every answer is there at once, the other clients still get their turn.
                consume_budget().await;
            }
            worker
        });
    }
    tasks.join_all().await
}

/// One client and its generator.
struct Worker {
    /// Its number in the history.
    process: u64,
    /// What is added to the number when the worker needs a new one. No other worker gets the same.
    stride: u64,
    made_ns: u64,
    free_since_ns: u64,
    timeout: Arc<OperationTimeout>,
    layout: Arc<Layout>,
    client: Box<dyn Client>,
    /// The number of its workload.
    workload: usize,
    reads_only: bool,
    pin: Pin,
    generator: Box<dyn Generator>,
    recorder: Recorder,
    /// All keys that it has used, each with the time of its first use.
    keys: BTreeMap<String, u64>,
}

impl Worker {
    async fn operate(&mut self, intended_ns: Option<u64>, should_write: bool) {
        let pause = self.generator.pause();
        // An open loop has its own schedule.
        if intended_ns.is_none() && !pause.is_zero() {
            sleep(pause).await;
        }
        self.recorder.wait_for_room().await;
        let mut operation = self.generator.next();
        for _ in (0..READS_SKIPPED_MAX).filter(|_| should_write) {
            if !operation.is_read() {
                break;
            }
            // For a generator with a state, a read that was never sent is one that has failed.
            self.generator.learn(&operation, &Completion::Fail("not sent".into()));
            operation = self.generator.next();
        }
        self.send(&operation, intended_ns, Duration::ZERO).await;
    }

    fn timeout(&self) -> Duration {
        self.timeout.at(self.recorder.now())
    }

    /// Waits for the answer for the usual time, but at least for `patience`.
    async fn send(
        &mut self,
        operation: &Operation,
        intended_ns: Option<u64>,
        patience: Duration,
    ) -> Completion {
        for step in &operation.steps {
            if !self.keys.contains_key(&step.key) {
                self.keys.insert(step.key.clone(), self.recorder.now());
            }
        }
        let node = &self.layout.nodes[self.client.node_for(operation)].name;
        let open = self.recorder.invoke(self.process, operation, node, intended_ns);
        let started = Instant::now();
        let deadline = started + self.timeout().max(patience);
        let (completion, node) = self.client.invoke(operation, deadline).await;
        let node = &self.layout.nodes[node].name;
        self.free_since_ns = self.recorder.complete(open, &completion, node);
        self.generator.learn(operation, &completion);
        match completion {
            Completion::Ok(_) => self.timeout.learn(started.elapsed(), self.free_since_ns),
            Completion::Fail(_) => {}
            // The operation may still take effect, so its process does nothing else.
            Completion::Info(_) => self.use_new_process(),
        }
        completion
    }

    fn use_new_process(&mut self) {
        self.process += self.stride;
        self.generator.begin_process();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_workload_gets_a_client_at_every_node() {
        for (nodes, workloads) in [(1, 1), (5, 1), (3, 3), (4, 2), (2, 4), (6, 4), (5, 3)] {
            let fixed = |client| match place(client, nodes, workloads) {
                (Route::Fixed(node), workload) => Some((node, workload)),
                (Route::Leader(_), _) => None,
            };
            let places: BTreeSet<_> = (0..2 * nodes * workloads).filter_map(fixed).collect();
            assert_eq!(places.len(), nodes * workloads, "{nodes} nodes, {workloads} workloads");
        }
    }
}
