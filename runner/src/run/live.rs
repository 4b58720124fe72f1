//! What the phases of a run share while its cluster is up, and the tasks that watch the run meanwhile.

use std::cell::{Cell, RefCell};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::{OptionFuture, join_all};
use futures_util::stream::{FuturesUnordered, StreamExt};
use rafture_checker::consistency::Consistency;
use rafture_checker::online::OnlineChecker;
use rafture_nemesis::clock::RunClock;
use rafture_nemesis::cluster::{Cluster, DeadThread, Starts};
use rafture_nemesis::machine::Reserve;
use rafture_nemesis::trigger::{RaftEvent, TriggerWatch};
use rafture_workloads::history_writer::{HistoryWriter, OnlineChecks};
use rafture_workloads::observer::Observer;
use rafture_workloads::recorder::Recorder;
use rafture_workloads::systems::described::groups::Groups;
use rafture_workloads::systems::described::own::OwnWorkload;
use rafture_workloads::systems::{Layout, System};
use rafture_workloads::workload::Workload;
use tokio::sync::watch;
use tokio::time::sleep;

use super::cluster::TestCluster;
use super::cluster_admin::SystemAdmin;
use super::fault_activity::FaultActivity;
use super::images::Start;
use super::own_checks::OwnChecks;
use super::own_rules::await_broken_rule;
use super::patience::Patience;
use super::progress::{self, Progress};
use super::roll_call::RollCall;
use super::seen_leaders::SeenLeaders;
use super::{RunPlan, deaths, observation};
use crate::error::Error;

/// How often the nodes are looked after when the faults are over.
const WATCH_INTERVAL: Duration = Duration::from_millis(20);
/// How often the progress line asks for the leader.
const STATUS_INTERVAL: Duration = Duration::from_millis(500);
/// How often the free space and memory of the machine are checked.
const RESERVES_INTERVAL: Duration = Duration::from_millis(200);
/// How often the traces of the nodes are read with `--fail-fast`.
const SELF_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// A run whose cluster is up. The nodes are not in it, because only one phase at a time may change them.
pub(super) struct Live<'a> {
    pub(super) plan: &'a RunPlan,
    pub(super) system: &'a dyn System,
    pub(super) layout: &'a Arc<Layout>,
    pub(super) workloads: &'a [Box<dyn Workload>],
    pub(super) folder: &'a Path,
    pub(super) clock: RunClock,
    /// What it has started from, if it is a fork.
    pub(super) start: Option<&'a Start>,
    pub(super) recorder: Recorder,
    pub(super) observer: Option<Observer>,
    /// `None` if the cluster is one group of equal nodes.
    pub(super) groups: Option<Groups>,
    pub(super) admin: SystemAdmin,
    pub(super) checks: OwnChecks,
    pub(super) roll_call: RollCall<'a>,
    pub(super) patience: Patience,
    pub(super) progress: Progress,
    pub(super) activity: FaultActivity,
    pub(super) leaders: RefCell<SeenLeaders>,
    pub(super) halt: Halt,
    node_folders: Vec<PathBuf>,
    starts: Starts,
}

/// What ends a run early.
pub(super) struct Halt {
    /// True as soon as a violation is found, the machine has no reserves left, or the user stops the run.
    pub(super) any: watch::Sender<bool>,
    pub(super) halted: watch::Receiver<bool>,
    /// The same sender, unless the run keeps going after a violation.
    on_violation: watch::Sender<bool>,
    pub(super) has_wrong_answer: watch::Receiver<bool>,
    pub(super) by_user: watch::Receiver<bool>,
    pub(super) by_user_at: Cell<Option<Instant>>,
    /// What the machine has run out of.
    pub(super) shortage: RefCell<Option<String>>,
    pub(super) client_failure: RefCell<Option<String>>,
}

impl Halt {
    pub(super) fn is_set(&self) -> bool {
        *self.halted.borrow()
    }
}

impl<'a> Live<'a> {
    /// Starts the observer, and the thread that writes and checks the history. `system` and `layout` are those of `cluster`.
    pub(super) fn new(
        plan: &'a RunPlan,
        cluster: &TestCluster,
        (system, layout): (&'a dyn System, &'a Arc<Layout>),
        workloads: &'a [Box<dyn Workload>],
        folder: &'a Path,
        (clock, patience, start): (RunClock, Patience, Option<&'a Start>),
        stop: watch::Receiver<bool>,
    ) -> Result<(Live<'a>, HistoryWriter), Error> {
        let ((any, halted), (wrong_answer, has_wrong_answer)) =
            (watch::channel(false), watch::channel(false));
        let on_violation = if plan.arguments.keeps_going() { watch::Sender::new(false) } else { any.clone() };
        let groups = Groups::of(system, layout, Arc::new(move || clock.now()));
        let recorder = Recorder::new(Arc::new(move || clock.now())).with_groups(groups.clone());
        let recorder = recorder.continuing(start.map(|start| start.position).unwrap_or_default());
        // A fork is short, and its whole history is checked at its end. The checks of the owner have their own past, which no image holds.
        let online = if start.is_some() { Vec::new() } else { online_checks(plan, workloads) };
        let writer =
            HistoryWriter::start(&folder.join("history.jsonl"), recorder.clone(), online, wrong_answer)?;
        let checks = OwnChecks::new(
            plan.arguments.checks.as_deref().filter(|_| start.is_none()),
            folder,
            layout,
            clock,
        )?;
        let observer = observation::start(plan, cluster, groups.clone(), folder, clock, &on_violation)?;
        let (by_user_at, shortage, client_failure) = Default::default();
        let live = Live {
            plan,
            system,
            layout,
            workloads,
            folder,
            clock,
            start,
            admin: SystemAdmin::new(plan, cluster, observer.clone(), groups.clone(), recorder.clone()),
            groups,
            recorder,
            observer,
            checks,
            roll_call: RollCall::new(&plan.arguments, system, layout, workloads),
            patience,
            progress: Progress::default(),
            activity: FaultActivity::default(),
            leaders: RefCell::default(),
            halt: Halt {
                any,
                halted,
                on_violation,
                has_wrong_answer,
                by_user: stop,
                by_user_at,
                shortage,
                client_failure,
            },
            node_folders: cluster.cluster.folders(),
            starts: cluster.cluster.starts().clone(),
        };
        start.inspect(|start| live.roll_call.set_refusals(start.known.refusals.clone()));
        Ok((live, writer))
    }

    /// Carries out `phases` beside the tasks that watch the run.
    pub(super) async fn watching<T>(&self, phases: impl Future<Output = T>) -> T {
        // The set gives these tasks a waker of their own. Otherwise each of the injector's many short waits would poll them all.
        let background = async { FuturesUnordered::from_iter([self.watch()]).next().await };
        tokio::select! {
            result = phases => result,
            _ = background => unreachable!("the background tasks never end"),
        }
    }

    /// Waits a moment, and does what the injector did before: a crash needs its time, and a monotonic clock may still be ahead.
    pub(super) async fn look_after(&self, cluster: &mut Cluster) {
        sleep(WATCH_INTERVAL).await;
        cluster.notice_crashes();
        cluster.settle_clocks();
        if self.start.is_some() && cluster.unexpected_end().is_some()
            || self.plan.arguments.fails_fast()
                && cluster.dead_threads_so_far().iter().any(|dead| self.is_fatal(dead))
        {
            self.halt.any.send_replace(true);
        }
    }

    /// Looks after the nodes until `task` is done.
    pub(super) async fn looking_after<T>(&self, cluster: &mut Cluster, task: impl Future<Output = T>) -> T {
        let mut task = std::pin::pin!(task);
        loop {
            tokio::select! {
                result = &mut task => return result,
                () = self.look_after(cluster) => {}
            }
        }
    }

    /// Whether a dead thread is a violation.
    pub(super) fn is_fatal(&self, dead: &DeadThread) -> bool {
        deaths::harmless(self.system, dead).is_none()
    }

    async fn watch(&self) {
        let Live { plan, system, recorder, progress, admin, halt, .. } = self;
        let leader = async {
            loop {
                let leader = admin.leader_name().await;
                let is_new = self.leaders.borrow_mut().note(self.clock.now(), leader.as_deref());
                if is_new && !system.profile().has_planted_bugs {
                    // This is only for the live page. The end of the run writes the file again, and reports an error.
                    let _ = self.leaders.borrow().write(self.folder);
                }
                progress.leader.replace(leader.or_else(|| admin.led_groups()));
                sleep(STATUS_INTERVAL).await;
            }
        };
        let reserves = async {
            halt.shortage.replace(Some(await_shortage(self.folder).await));
            halt.any.send_replace(true);
        };
        let client = async {
            let Some(described) = system.described() else { return std::future::pending().await };
            halt.client_failure.replace(Some(described.await_client_failure().await));
            halt.any.send_replace(true);
        };
        let answers = async {
            if halt.has_wrong_answer.clone().wait_for(|is_wrong| *is_wrong).await.is_ok() {
                halt.on_violation.send_replace(true);
            }
        };
        let ruled = self.workloads.iter().filter_map(|one| one.as_own()).filter(|own| own.has_rules());
        let rules = ruled
            .filter(|_| {
                plan.arguments.model.is_none()
                    && !plan.arguments.keeps_going()
                    && !plan.arguments.exact
                    && self.start.is_none()
            })
            .map(async |own| {
                let part = (self.workloads.len() > 1).then(|| own.name());
                await_broken_rule(own, &self.folder.join("history.jsonl"), part).await;
                halt.on_violation.send_replace(true);
            });
        let self_checks = async {
            if plan.arguments.fails_fast() && system.profile().writes_traces {
                await_failed_self_check(&self.node_folders).await;
                halt.any.send_replace(true);
            }
        };
        let user = async {
            if halt.by_user.clone().wait_for(|stop| *stop).await.is_ok() {
                halt.by_user_at.set(Some(Instant::now()));
                halt.any.send_replace(true);
            }
        };
        let length = plan.time_limit() + plan.arguments.recovery_time.0;
        tokio::join!(
            leader,
            OptionFuture::from(self.start.is_none().then(|| progress::show(progress, recorder, length))),
            reserves,
            client,
            answers,
            join_all(rules),
            self_checks,
            admin.watch_starts(&self.starts),
            self.roll_call.learn_refusals(recorder, || !self.activity.was_active_since(0)),
            user,
            self.checks.run_at_any_time(Some(&halt.any).filter(|_| !plan.arguments.keeps_going()))
        );
    }
}

fn online_checks(plan: &RunPlan, workloads: &[Box<dyn Workload>]) -> OnlineChecks {
    let checks = workloads.iter().map(|workload| {
        let model = workload.model();
        // Weaker consistency and a model of the user are checked at the end.
        let is_strongest = plan.arguments.consistency_of(model) == Consistency::strongest(model);
        let is_online = is_strongest
            && plan.arguments.model.is_none()
            && workload.as_own().is_none_or(OwnWorkload::has_only_built_in_model);
        (workload.name().to_owned(), OnlineChecker::for_model(model).filter(|_| is_online))
    });
    checks.collect()
}

/// Carries out `task` unless `halted` becomes true first.
pub(super) async fn unless<T>(mut halted: watch::Receiver<bool>, task: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        Ok(_) = halted.wait_for(|halted| *halted) => None,
        result = task => Some(result),
    }
}

/// Waits until a node writes into its trace that it has broken a rule of Raft.
async fn await_failed_self_check(folders: &[PathBuf]) {
    let mut watch = TriggerWatch::since_start(RaftEvent::Mistake, folders);
    while watch.poll().is_none() {
        sleep(SELF_CHECK_INTERVAL).await;
    }
}

/// Waits until the machine has too little space or memory for the run, and says which.
async fn await_shortage(folder: &Path) -> String {
    loop {
        sleep(RESERVES_INTERVAL).await;
        if let Some(shortage) = Reserve::TO_CONTINUE.shortage(folder) {
            return shortage;
        }
    }
}
