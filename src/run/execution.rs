//! The part of a run in which the cluster is up: clients send operations, the nemesis injects faults, and everything is
//! recorded.

use std::cell::{Cell, RefCell};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use futures_util::future::OptionFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use rafture_checker::consistency::Consistency;
use rafture_checker::online::OnlineChecker;
use rafture_checker::samples::Promise;
use rafture_launcher::LatenessMonitor;
use rafture_nemesis::clock::RunClock;
use rafture_nemesis::cluster::{Cluster, NodeState};
use rafture_nemesis::disk::{CrashPoint, Disks};
use rafture_nemesis::injector::{Injector, InjectorError, Visit};
use rafture_nemesis::ledger::{Ledger, LedgerLine, State};
use rafture_nemesis::machine::Reserve;
use rafture_nemesis::trigger::{RaftEvent, TriggerWatch};
use rafture_reports::LostFiles;
use rafture_reports::measure::RunHistory;
use rafture_reports::recovery_time::AFTERMATH_NS;
use rafture_workloads::history_writer::{HistoryWriter, OnlineChecks};
use rafture_workloads::load::{self, Gaps, Load, Probes, WriteOnce};
use rafture_workloads::observer::{Observer, SAMPLES};
use rafture_workloads::recorder::Recorder;
use rafture_workloads::service::Streak;
use rafture_workloads::systems::described::operator;
use rafture_workloads::workload::Workload;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::Plan;
use super::cluster::TestCluster;
use super::cluster_admin::SystemAdmin;
use super::deaths::Deaths;
use super::ending::{self, Ending, LastSteps};
use super::fault_activity::FaultActivity;
use super::history::read_history;
use super::machine_monitor::MachineMonitor;
use super::own_checks::{Ended, OwnChecks};
use super::plan::has_inferred_leader;
use super::progress::{self, Progress};
use super::quiet::Quiet;
use super::recovery::{self, Availability};
use super::roll_call::RollCall;
use super::seen_leaders::SeenLeaders;
use super::starvation::Machine;
use super::verdict::{Downtime, NO_RECOVERY};
use super::{maelstrom, observation};
use crate::error::Error;

/// How often the nodes are looked after when the faults are over.
const WATCH_INTERVAL: Duration = Duration::from_millis(20);
/// How often the progress line asks for the leader.
const STATUS_INTERVAL: Duration = Duration::from_millis(500);
/// How long faults may stay active after the time limit. The cluster is stopped in any case, which ends them all. A member
/// gets three attempts to join again, of 30 s each at most.
const HEAL_TIMEOUT: Duration = Duration::from_secs(180);
/// In a run with situations, the interval is the time of a failover. A restart and its catch-up may take this many of them.
const RESTART_INTERVALS: u32 = 5;
/// How often the free space and memory of the machine are checked.
const RESERVES_INTERVAL: Duration = Duration::from_millis(200);
/// How often the traces of the nodes are read with `--fail-fast`.
const SELF_CHECK_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Serialize, Deserialize)]
pub(crate) struct Record {
    /// It is in its file anyway.
    #[serde(skip)]
    pub(super) history: RunHistory,
    /// The online checks of the history. Without them, the whole history is checked at the end.
    #[serde(skip)]
    pub(super) online: OnlineChecks,
    /// What the clients did not get done.
    #[serde(default)]
    pub(super) gaps: Gaps,
    #[serde(default)]
    pub(super) streaks: Vec<Streak>,
    #[serde(flatten)]
    pub(super) ending: Ending,
    /// The checks of the owner.
    pub(super) own_checks: Vec<Ended>,
    #[serde(default)]
    pub(super) deaths: Deaths,
    #[serde(default)]
    pub(super) downtime: Downtime,
    #[serde(default)]
    pub(super) availability: Availability,
    /// `None` if no fault waited for one.
    pub(super) crash_points: Option<Vec<CrashPoint>>,
    #[serde(default)]
    pub(super) visits: Vec<Visit>,
    /// What the power losses assumed beyond ext4.
    #[serde(default)]
    pub(super) assumptions: Vec<String>,
    #[serde(default)]
    pub(super) losses: Vec<LostFiles>,
    pub(super) clock: RunClock,
    pub(super) wall_start: SystemTime,
    /// When all faults were healed; `None` if the run ended before its recovery time was over.
    pub(super) healed_ns: Option<u64>,
    /// Only an emulated machine passes a record on, and it measures nothing.
    #[serde(skip)]
    pub(super) machine: Machine,
    /// When the user stopped the run, if that was before its end.
    pub(super) stopped_ns: Option<u64>,
    /// Why the run could not be finished, if so.
    #[serde(with = "as_sentence")]
    pub(super) failure: Option<Error>,
}

/// Another process needs only the message of an error.
mod as_sentence {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use crate::error::Error;

    pub(super) fn serialize<S: Serializer>(error: &Option<Error>, out: S) -> Result<S::Ok, S::Error> {
        error.as_ref().map(Error::to_string).serialize(out)
    }

    pub(super) fn deserialize<'d, D: Deserializer<'d>>(text: D) -> Result<Option<Error>, D::Error> {
        Ok(Option::<String>::deserialize(text)?.map(Error::Cluster))
    }
}

impl Record {
    pub(super) fn new() -> Record {
        Record {
            history: RunHistory::default(),
            online: Vec::new(),
            gaps: Gaps::default(),
            streaks: Vec::new(),
            ending: Ending::default(),
            own_checks: Vec::new(),
            deaths: Deaths::default(),
            downtime: Downtime::default(),
            availability: Availability::default(),
            crash_points: None,
            visits: Vec::new(),
            assumptions: Vec::new(),
            losses: Vec::new(),
            clock: RunClock::start(),
            wall_start: SystemTime::now(),
            healed_ns: None,
            machine: Machine::default(),
            stopped_ns: None,
            failure: None,
        }
    }
}

/// Starts the cluster, runs the load and the faults of `plan`, and stops the cluster. Files go to `folder`. When `stop`
/// becomes true, all faults are healed and the run ends early.
pub(super) async fn execute(
    mut cluster: TestCluster,
    workloads: &[Box<dyn Workload>],
    plan: &Plan,
    folder: &Path,
    stop: watch::Receiver<bool>,
) -> Record {
    if let Err(error) = cluster.start().await {
        // The failed start is the better reason, if the logs cannot be read either.
        let deaths = Deaths::of(&mut cluster, RunClock::start(), None).unwrap_or_default();
        return Record { failure: Some(error), deaths, ..Record::new() };
    }
    let mut record = Record::new();
    record.failure = execute_load(&mut cluster, workloads, plan, folder, stop, &mut record).await.err();
    record
}

async fn execute_load(
    cluster: &mut TestCluster,
    workloads: &[Box<dyn Workload>],
    plan: &Plan,
    folder: &Path,
    stop: watch::Receiver<bool>,
    record: &mut Record,
) -> Result<(), Error> {
    let clock = record.clock;
    // An emulated machine has its own time, and nobody else uses its processor.
    let lateness = (!plan.arguments.exact).then(LatenessMonitor::start).transpose()?;
    let monitor = || MachineMonitor::start(cluster.cluster.cpu_times().clone(), folder, clock);
    let machine = (!plan.arguments.exact).then(monitor).transpose()?;
    let quiet =
        Quiet::new((!plan.arguments.exact).then(|| cluster.cluster.cpu_times().clone()), folder, clock);
    // True as soon as a violation is found, the machine has no reserves left, or the user stops the run.
    let (halt, halted) = watch::channel(false);
    let keeps_going = plan.arguments.oracles().keep_going == Some(true);
    let on_violation = if keeps_going { watch::Sender::new(false) } else { halt.clone() };
    let fails_fast = plan.arguments.fail_fast && !keeps_going;
    let checks = workloads.iter().map(|workload| {
        let model = workload.model();
        // Weaker consistency and a model of the user are checked at the end.
        let is_strongest = plan.arguments.consistency_of(model) == Consistency::strongest(model);
        let is_online = is_strongest && plan.arguments.oracles().model.is_none();
        (workload.name(), OnlineChecker::for_model(model).filter(|_| is_online))
    });
    let online = checks.collect();
    let recorder = Recorder::new(Arc::new(move || clock.now()));
    let path = folder.join("history.jsonl");
    let (wrong_answer, has_wrong_answer) = watch::channel(false);
    let writer = HistoryWriter::start(&path, recorder.clone(), online, wrong_answer)?;
    let ledger = Ledger::create(&folder.join("faults.jsonl"))?;
    let checks = OwnChecks::new(plan.arguments.checks.as_deref(), folder, &cluster.layout, clock)?;
    let progress = Progress::default();
    let has_faults = !plan.schedule.faults.is_empty();
    progress.phase.set(if has_faults { "injecting faults" } else { "sending operations" });

    let given_timeout = plan.arguments.operation_timeout.map(|timeout| timeout.0);
    let load = Load {
        concurrency: plan.arguments.clients()?,
        rate: plan.arguments.rate,
        operation_timeout: given_timeout.or(maelstrom::operation_timeout(&plan.arguments, workloads)?),
        seed: plan.arguments.seed,
    };
    let observer = observation::start(plan, cluster, folder, clock, &on_violation)?;
    let admin = SystemAdmin::new(plan, cluster, observer.clone(), recorder.clone());
    let (folders, starts) = (cluster.cluster.folders(), cluster.cluster.starts().clone());
    let may_start_slowly = !cluster.system.promises().has(Promise::QuickRecovery);
    // Only the seed has chosen these roles.
    let may_drop_roles = plan.arguments.faults.is_some()
        && has_inferred_leader(&plan.arguments, &*cluster.system)
        && plan.unknown_role(&*cluster.system).is_none();
    let (end, ended) = watch::channel(false);
    let (system, layout, activity) = (&*cluster.system, &cluster.layout, FaultActivity::default());
    let roll_call = RollCall::new(&plan.arguments, system, layout, workloads);
    let probes = recovery::probes(plan, system, workloads);
    let probe_interval = probes.as_ref().map(Probes::interval);
    let may_be_by_fault = |gap_ns: u64| activity.was_active_since(gap_ns.saturating_sub(AFTERMATH_NS));
    let probes = OptionFuture::from(
        probes.map(|probes| probes.run(layout, &recorder, &may_be_by_fault, ended.clone())),
    );
    let mut write_once = ending::writes_once(&plan.arguments, system, workloads)
        .then(|| WriteOnce::new(system, layout, &recorder, load.operation_timeout));
    let clients = load::drive_clients(&load, system, layout, workloads, &recorder, ended.clone());
    let (healed_ns, stopped_ns, stopped_at) = (Cell::new(None), Cell::new(None), Cell::new(None));
    let (shortage, client_failure, calm_ns) = (RefCell::new(None), RefCell::new(None), Cell::new(0));
    let nodes = &mut cluster.cluster;
    let nemesis = async {
        let on_line = |line: &LedgerLine| {
            observer.iter().filter(|_| line.loses_synced_data).for_each(Observer::expect_data_loss);
            activity.note(line);
            note_fault(line, &progress, &recorder);
        };
        let mut injector = Injector::new(nodes, &admin, ledger, clock, on_line);
        if fails_fast {
            injector.on_crash = Some(halt.clone());
        }
        injector.patience = plan.arguments.longest_outage() + RESTART_INTERVALS * plan.arguments.interval.0;
        injector.may_drop_roles = may_drop_roles;
        injector.waits_for_starts = may_start_slowly && plan.has_open_pace();
        let injecting = injector.run(&plan.schedule, plan.time_limit(), halted.clone());
        let injected = timeout(plan.time_limit() + HEAL_TIMEOUT, injecting).await.unwrap_or_else(|_| {
            let late = format!("some faults were still active {HEAL_TIMEOUT:?} after the time limit");
            Err(InjectorError::Heal(late))
        });
        record.visits = injector.visits().to_vec();
        drop(injector);
        if injected.is_ok() {
            let now = clock.now();
            if has_faults {
                progress.phase.set("recovering");
            }
            calm_ns.set(activity.latest_step_ns());
            while may_start_slowly && nodes.is_starting() && !*halted.borrow() {
                look_after(nodes).await;
                calm_ns.set(clock.now());
            }
            let recovery = wait_for_recovery(plan, &quiet, &recorder, now, halted.clone());
            if looking_after(nodes, recovery).await {
                healed_ns.set(Some(now));
            }
        }
        record.availability = Availability {
            writes: recorder.write_gaps(),
            quorum_loss: nodes.quorum_loss(clock),
            probe_interval,
            end_ns: clock.now(),
        };
        // Without a receiver, the clients have ended already.
        let _ = end.send(true);
        (injected, nodes)
    };
    let mut leaders = SeenLeaders::default();
    let background = async {
        let duration = plan.time_limit() + plan.arguments.recovery_time.0;
        let leader = async {
            loop {
                let leader = admin.leader_name().await;
                leaders.note(clock.now(), leader.as_deref());
                progress.leader.replace(leader);
                sleep(STATUS_INTERVAL).await;
            }
        };
        let reserves = async {
            shortage.replace(Some(await_shortage(folder).await));
            halt.send_replace(true);
        };
        let client = async {
            client_failure.replace(Some(operator::await_client_failure(system).await));
            halt.send_replace(true);
        };
        let answers = async {
            if has_wrong_answer.clone().wait_for(|is_wrong| *is_wrong).await.is_ok() {
                on_violation.send_replace(true);
            }
        };
        let self_checks = async {
            if fails_fast && system.writes_traces() {
                await_failed_self_check(&folders).await;
                halt.send_replace(true);
            }
        };
        let shown = progress::show(&progress, &recorder, duration);
        tokio::join!(
            leader,
            shown,
            reserves,
            client,
            answers,
            self_checks,
            admin.watch_starts(&starts),
            roll_call.learn_refusals(&recorder, || !activity.was_active_since(0)),
            forward_stop(stop.clone(), &halt, &stopped_at),
            checks.run_at_any_time(Some(&halt).filter(|_| !keeps_going))
        )
    };
    let load = async {
        let writes = OptionFuture::from(write_once.as_mut().map(|keys| keys.write(plan.time_limit(), ended)));
        let (clients, _, _, (injected, nodes)) = tokio::join!(clients, probes, writes, nemesis);
        let (recorder, quiet, progress, roll_call) = (&recorder, &quiet, &progress, &roll_call);
        let observer = observer.as_ref();
        let last = LastSteps {
            plan,
            system,
            layout,
            workloads,
            recorder,
            quiet,
            progress,
            roll_call,
            observer,
            folder,
            clock,
        };
        if let Some(healed_ns) = healed_ns.get().filter(|_| !*halted.borrow()) {
            let down = (0..nodes.len()).filter(|&node| nodes.state(node) == NodeState::Down);
            let down: Vec<String> = down.map(|node| nodes.name(node).to_owned()).collect();
            let steps = async {
                last.take(clients, healed_ns, &down, &mut record.ending).await;
                checks.run_last().await;
            };
            looking_after(nodes, unless(halted.clone(), steps)).await;
        }
        // A run that ends at a wrong answer still needs these keys, to tell whether a write is lost.
        let is_wrong = *has_wrong_answer.borrow();
        let is_serving = healed_ns.get().is_none_or(|healed_ns| recorder.has_served(healed_ns));
        let is_disturbed =
            injected.is_err() || shortage.borrow().is_some() || client_failure.borrow().is_some();
        if let Some(keys) =
            write_once.take().filter(|_| is_serving && !is_disturbed && (is_wrong || !*halted.borrow()))
        {
            let reading = last.read_keys(keys, is_wrong, calm_ns.get(), &record.ending);
            record.ending.durability = looking_after(nodes, unless(stop.clone(), reading)).await.flatten();
        }
        stopped_ns.set(stop.borrow().then(|| clock.now()));
        injected
    };
    // The set gives these tasks a waker of their own. Otherwise each of the injector's many short waits would poll them all.
    let background = async { FuturesUnordered::from_iter([background]).next().await };
    let injected = tokio::select! {
        ended = load => ended,
        _ = background => unreachable!("the background tasks never end"),
    };
    if *halted.borrow() {
        tracing::info!(
            "{}: stopped early; all faults are healed, checking the history",
            plan.arguments.run_name()
        );
    }
    // Before the nodes are stopped: a node that shuts down promises nothing.
    let observed = observer.as_ref().map_or(Ok(()), Observer::finish);
    (record.gaps, record.streaks) = (recorder.gaps(), recorder.streaks());
    for (node, place) in layout.nodes.iter().enumerate().filter(|_| healed_ns.get().is_some()) {
        let Some(steps) = admin.unfinished_steps(node) else { continue };
        match record.ending.absent.iter_mut().flatten().find(|absent| absent.node == place.name) {
            Some(absent) => absent.got += &format!("; {steps}"),
            None => tracing::warn!("{steps}"),
        }
    }
    record.own_checks = checks.ended(*halted.borrow());
    (record.healed_ns, record.stopped_ns) = (healed_ns.get(), stopped_ns.get());
    record.machine = machine.map(MachineMonitor::stop).unwrap_or_default();
    record.machine.lateness = lateness.and_then(LatenessMonitor::stop);
    (record.machine.confirmed, record.machine.extended) = (quiet.confirmed.get(), quiet.extended.get());
    let deaths = Deaths::of(cluster, clock, stopped_at.get());
    record.downtime = Downtime::of(&cluster.cluster, clock);
    record.crash_points = cluster.cluster.disks.as_ref().and_then(Disks::crash_points);
    record.assumptions = cluster.cluster.disks.iter().flat_map(Disks::assumptions).collect();
    for node in 0..cluster.cluster.len() {
        let losses = cluster.cluster.disks.iter().flat_map(|disks| disks.losses(node));
        record.losses.extend(losses.map(|(time_ns, files)| LostFiles {
            node: cluster.cluster.name(node).into(),
            time_ns: time_ns.saturating_sub(clock.start_ns()),
            files: files.iter().map(|file| file.display().to_string()).collect(),
        }));
    }
    let disturbance = cluster.cluster.disturbance().map(str::to_owned).or(shortage.take());
    let stopped = cluster.cluster.stop();
    let written = writer.finish();
    record.history = read_history(&path)?;
    record.deaths = deaths?;
    record.online = written.map_err(|source| Error::UnwritableFile(path, source))?;
    observed.map_err(|source| Error::UnwritableFile(folder.join(SAMPLES), source))?;
    if !cluster.system.has_planted_bugs() || plan.arguments.hosts.is_some() {
        leaders.or_observed(observer.as_ref(), &cluster.layout).write(folder)?;
    }
    // A cancelled job signals the client too.
    client_failure.take().filter(|_| record.stopped_ns.is_none()).map(Error::Cluster).map_or(Ok(()), Err)?;
    injected?;
    stopped?;
    disturbance.map_or(Ok(()), |disturbance| Err(InjectorError::Disturbed(disturbance).into()))
}

/// Carries out `task` unless `halted` becomes true first.
async fn unless<T>(mut halted: watch::Receiver<bool>, task: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        Ok(_) = halted.wait_for(|halted| *halted) => None,
        result = task => Some(result),
    }
}

/// Waits a moment, and does what the injector did before: a crash needs its time, and a monotonic clock may still be ahead.
async fn look_after(cluster: &mut Cluster) {
    sleep(WATCH_INTERVAL).await;
    cluster.notice_crashes();
    cluster.settle_clocks();
}

/// Looks after the nodes until `task` is done.
async fn looking_after<T>(cluster: &mut Cluster, task: impl Future<Output = T>) -> T {
    let mut task = std::pin::pin!(task);
    loop {
        tokio::select! {
            result = &mut task => return result,
            () = look_after(cluster) => {}
        }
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

/// Shows a step of a fault in the progress line, and records it in the history.
fn note_fault(line: &LedgerLine, progress: &Progress, recorder: &Recorder) {
    let mut faults = progress.faults.borrow_mut();
    match line.state {
        State::Applied => drop(faults.insert(line.id, format!("{} ({})", line.fault, line.detail))),
        State::Undone | State::Failed | State::Declined | State::Skipped => drop(faults.remove(&line.id)),
        State::Planned | State::Proven => {}
    }
    if matches!(line.state, State::Applied | State::Undone) {
        let value =
            json!({ "id": line.id, "state": line.state, "target": line.fault.target, "detail": line.detail });
        recorder.nemesis(line.fault.kind.to_string(), value);
    }
}

/// Halts the run when the user stops it, and notes the time. Never ends.
async fn forward_stop(
    mut stop: watch::Receiver<bool>,
    halt: &watch::Sender<bool>,
    at: &Cell<Option<Instant>>,
) {
    if stop.wait_for(|stop| *stop).await.is_ok() {
        at.set(Some(Instant::now()));
        halt.send_replace(true);
    }
    std::future::pending::<()>().await;
}

/// Lets the clients continue without faults for the recovery time. If the cluster does not serve by then, it gets more time.
/// Only operations that began after `healed_ns` count, as in the checker `recovery`.
///
/// Returns false if the run was stopped meanwhile: then the cluster had no time to recover.
async fn wait_for_recovery(
    plan: &Plan,
    quiet: &Quiet<'_>,
    recorder: &Recorder,
    healed_ns: u64,
    mut stop: watch::Receiver<bool>,
) -> bool {
    let recovery = async {
        sleep(plan.arguments.recovery_time.0).await;
        let served = async {
            for turn in (1..).take_while(|_| !recorder.has_served(healed_ns)) {
                // A low rate may have no operation within the limit.
                recorder.add_operations(usize::from(turn % 100 == 0));
                sleep(Duration::from_millis(10)).await;
            }
        };
        // The checkers report a cluster that never serves.
        quiet.wait(NO_RECOVERY, plan.arguments.longest_outage(), served).await;
    };
    tokio::select! {
        () = recovery => true,
        Ok(_) = stop.wait_for(|stop| *stop) => false,
    }
}
