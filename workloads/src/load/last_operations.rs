//! The last operations of a run, when all faults are healed. Every node is asked.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use rafture_checker::models::ModelKind;
use rafture_checker::sorting::SharedSort;
use tokio::time::{Instant, sleep, sleep_until};

use super::proof::may_overwrite;
use super::{Past, recorders};
use crate::operation::{Completion, Operation};
use crate::recorder::Recorder;
use crate::systems::described::groups::Outline;
use crate::systems::{Client, Layout, Route, System, client_for};
use crate::workload::{Workload, last_operations};

/// How long an operation may take before it is sent again. Later attempts may take twice as long each.
const PATIENCE: Duration = Duration::from_millis(500);
/// A client process must first start and connect, so the first deadline is this much later, and each attempt gets half of it. A client that
/// gave up early would start another process for the next node, and all would be slower still.
const PROCESS_START: Duration = Duration::from_secs(5);
/// The pause after an operation that failed, and that of a client that waits for work.
const PAUSE: Duration = Duration::from_millis(10);
/// All operations together may take this many times the limit.
const LIMITS_MAX: u32 = 12;
/// So many of the latest keys of a workload are read again before new clients begin.
const READ_AGAIN_MAX: usize = 50;

/// Carries out the last operations of the workloads (see [`Workload::last`]), one client for each node. If none gets done for `limit`,
/// the rest is left out. [`Recorder::gaps`] says what is missing then.
///
/// If replicas may differ, each node gets all operations. Otherwise the nodes share them, and reads are repeated until each node has one.
/// Each operation has a process of its own: it does not continue what another client did.
pub async fn finish(
    system: &dyn System,
    layout: &Arc<Layout>,
    workloads: &[Box<dyn Workload>],
    recorder: &Recorder,
    keys: Vec<BTreeSet<String>>,
    limit: Duration,
) {
    sleep(workloads.iter().map(|workload| workload.quiet_time()).max().unwrap_or_default()).await;
    let (nodes, start) = (Outline::of(system, layout.nodes.len()).client_nodes, Instant::now());
    let (mut for_each_node, mut shared, mut repeatable) = (Vec::new(), VecDeque::new(), Vec::new());
    for (workload, keys) in keys.into_iter().enumerate() {
        let operations = last_operations(&*workloads[workload], keys).into_iter();
        let tasks = Vec::from_iter(operations.map(|operation| Task {
            workload,
            operation,
            due: start,
            is_needed: true,
        }));
        if workloads[workload].quiet_time().is_zero() {
            // A read that is repeated after a final write would see what that write has done.
            if !tasks.iter().any(|task| task.is_single(workloads)) {
                repeatable.extend(
                    tasks.iter().take(nodes.len()).map(|task| Task { is_needed: false, ..task.clone() }),
                );
            }
            shared.extend(tasks);
        } else {
            for_each_node.extend(tasks);
        }
    }
    for_each_node.dedup_by(|one, other| one.operation.steps == other.operation.steps);
    shared.extend(repeatable.into_iter().cycle().take(nodes.len().saturating_sub(shared.len())));
    let ending =
        Ending { shared: RefCell::new(shared), ..Ending::new(system, layout, workloads, recorder, limit) };
    let of_node = async |node: usize| {
        for task in &for_each_node {
            let mut client = system.client(Arc::clone(layout), Route::Fixed(node));
            let name = layout.nodes[node].name.clone();
            match ending.insist(&mut *client, task).await {
                Some(answering) if answering == node => {}
                Some(_) => recorder.note_gap(|gaps| gaps.refusing_nodes.extend([name])),
                None => recorder.note_gap(|gaps| gaps.silent_nodes.extend([name])),
            }
        }
        // A write that has only one attempt goes to a node that is known to take writes.
        let taking = [node]
            .into_iter()
            .chain(nodes.iter().copied())
            .find(|&one| system.described().is_some_and(|system| system.accepts_writes(one)));
        let route = |is_single| Route::Leader(taking.filter(|_| is_single).unwrap_or(node));
        ending.share(|workload, is_single| client_for(system, workload, layout, route(is_single))).await;
    };
    join_all(nodes.iter().copied().map(of_node)).await;
    let left = ending.shared.borrow().iter().filter(|task| task.is_needed).count();
    recorder.note_gap(|gaps| gaps.unfinished = left as u64 + ending.unknown.get());
}

/// Reads the keys of earlier clients at one node, before new clients change them. If no read gets done for `limit`, the rest is left out.
pub async fn read_again(
    (past, node): (&Past, usize),
    system: &dyn System,
    layout: &Arc<Layout>,
    workloads: &[Box<dyn Workload>],
    recorder: &Recorder,
    limit: Duration,
) {
    let ending = Ending::new(system, layout, workloads, recorder, limit);
    let serving = Outline::of(system, layout.nodes.len()).client_nodes;
    let route = Route::Fixed(if serving.contains(&node) { node } else { serving[0] });
    for (number, workload) in workloads.iter().enumerate() {
        if !may_overwrite(&**workload) && workload.model() != ModelKind::Etcd {
            continue;
        }
        let mut keys = Vec::from_iter(past.keys(number));
        keys.order_by_key(|(_, used_ns)| std::cmp::Reverse(*used_ns));
        let keys = keys.into_iter().take(READ_AGAIN_MAX).map(|(key, _)| key.clone()).collect();
        let mut client = client_for(system, &**workload, layout, route);
        for operation in workload.last(keys).into_iter().filter(Operation::is_read) {
            let task = Task { workload: number, operation, due: Instant::now(), is_needed: true };
            ending.insist(&mut *client, &task).await;
        }
    }
}

/// One of the last operations.
#[derive(Clone)]
struct Task {
    /// The number of its workload.
    workload: usize,
    operation: Operation,
    /// It does not start earlier.
    due: Instant,
    /// `false` if it only repeats another task, so that one more node is asked.
    is_needed: bool,
}

impl Task {
    /// Whether it may take effect only once. The checkers of the built-in workloads expect that a queue is emptied step by step.
    fn is_single(&self, workloads: &[Box<dyn Workload>]) -> bool {
        workloads[self.workload].as_own().is_some() && !self.operation.is_read()
    }
}

/// What the clients of all nodes have in common.
struct Ending<'a> {
    layout: &'a Layout,
    workloads: &'a [Box<dyn Workload>],
    recorders: Vec<Recorder>,
    limit: Duration,
    /// How long a new client may need before it can send.
    start_time: Duration,
    /// It moves on whenever an operation is done.
    deadline: Cell<Instant>,
    latest_deadline: Instant,
    /// The operations that any node may answer.
    shared: RefCell<VecDeque<Task>>,
    /// How many of them are under way. Others may follow from these.
    open: Cell<usize>,
    /// The writes with an unknown outcome. They are not sent again.
    unknown: Cell<u64>,
}

impl<'a> Ending<'a> {
    fn new(
        system: &dyn System,
        layout: &'a Layout,
        workloads: &'a [Box<dyn Workload>],
        recorder: &Recorder,
        limit: Duration,
    ) -> Ending<'a> {
        let start_time =
            if system.profile().client_command.is_empty() { Duration::ZERO } else { PROCESS_START };
        let start = Instant::now();
        Ending {
            layout,
            workloads,
            recorders: recorders(workloads, recorder),
            limit,
            start_time,
            deadline: Cell::new(start + start_time + limit),
            latest_deadline: start + LIMITS_MAX * limit,
            shared: RefCell::default(),
            open: Cell::new(0),
            unknown: Cell::new(0),
        }
    }

    /// Repeats an operation until it is done. Returns the node that answered it.
    async fn insist(&self, client: &mut dyn Client, task: &Task) -> Option<usize> {
        let mut patience = PATIENCE + self.start_time / 2;
        while self.has_time() {
            let (completion, node) = self.attempt(client, task, &mut patience).await;
            if self.workloads[task.workload].is_done(&completion) {
                return Some(node);
            }
        }
        None
    }

    /// Takes shared operations until all are done.
    async fn share(&self, new_client: impl Fn(&dyn Workload, bool) -> Box<dyn Client>) {
        // The built-in workloads share one, because a client may have to start a process.
        let mut clients = BTreeMap::new();
        let mut patience = PATIENCE + self.start_time / 2;
        while self.has_time() {
            let Some(task) = self.shared.borrow_mut().pop_front() else {
                if self.open.get() == 0 {
                    return;
                }
                sleep(PAUSE).await;
                continue;
            };
            self.open.update(|open| open + 1);
            if task.due > Instant::now() {
                sleep_until(task.due).await;
            }
            let (workload, is_single) = (&*self.workloads[task.workload], task.is_single(self.workloads));
            let client = clients
                .entry(workload.as_own().map(|_| (task.workload, is_single)))
                .or_insert_with(|| new_client(workload, is_single));
            let (completion, _) = self.attempt(&mut **client, &task, &mut patience).await;
            self.open.update(|open| open - 1);
            if is_single && matches!(completion, Completion::Info(_)) {
                self.unknown.update(|count| count + 1);
            } else if !workload.is_done(&completion) {
                // A key without service must not keep the others from being read.
                self.shared.borrow_mut().push_back(task);
            } else if let Some((operation, pause)) = workload.follow_up(&task.operation, &completion) {
                self.shared.borrow_mut().push_back(Task { operation, due: Instant::now() + pause, ..task });
            }
        }
    }

    /// Sends an operation once. Returns its completion and the node that answered.
    async fn attempt(
        &self,
        client: &mut dyn Client,
        task @ Task { workload, operation, .. }: &Task,
        patience: &mut Duration,
    ) -> (Completion, usize) {
        let (recorder, nodes) = (&self.recorders[*workload], &self.layout.nodes);
        let open =
            recorder.invoke(recorder.new_process(), operation, &nodes[client.node_for(operation)].name, None);
        let deadline = match task.is_single(self.workloads) {
            true => Instant::now() + self.start_time + self.limit,
            // The node may be silent, and another one answers.
            false => self.deadline.get().min(Instant::now() + *patience),
        };
        let (completion, node) = client.invoke(operation, deadline).await;
        recorder.complete(open, &completion, &nodes[node].name);
        if self.workloads[*workload].is_done(&completion) {
            self.deadline.set(self.latest_deadline.min(Instant::now() + self.limit));
        } else if !matches!(completion, Completion::Ok(_)) {
            *patience = self.limit.min(2 * *patience);
            sleep(PAUSE).await;
        }
        (completion, node)
    }

    fn has_time(&self) -> bool {
        Instant::now() < self.deadline.get()
    }
}
