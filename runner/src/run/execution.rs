//! The part of a run in which the cluster is up: clients send operations, the nemesis injects faults, and everything is
//! recorded. [`phases`] has the order of its steps.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::launcher::LatenessMonitor;
use futures_util::future::OptionFuture;
use rafture_checker::effect::Effect;
use rafture_checker::raft::samples::Promise;
use rafture_nemesis::admin::ClusterAdmin;
use rafture_nemesis::clock::RunClock;
use rafture_nemesis::cluster::{Cluster, DeadThread, SLOW_START};
use rafture_nemesis::disk::Disks;
use rafture_nemesis::fixed_path::FixedPath;
use rafture_nemesis::injector::{Injector, InjectorError};
use rafture_nemesis::ledger::{Ledger, LedgerLine, State};
use rafture_reports::LostFiles;
use rafture_reports::recovery_time::AFTERMATH_NS;
use rafture_workloads::history_writer::HistoryWriter;
use rafture_workloads::load::{self, Clients, Load, Past, Probes, WriteOnce};
use rafture_workloads::observer::{Observer, SAMPLES};
use rafture_workloads::systems::described::Described;
use rafture_workloads::workload::Workload;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::cluster::TestCluster;
use super::deaths::Deaths;
use super::history::read_history;
use super::images::{Known, Start, Taken, fairness};
use super::live::{Live, unless};
use super::machine_monitor::MachineMonitor;
use super::patience::{EXTENSION_MAX, Patience};
use super::plan::has_inferred_leader;
use super::record::Record;
use super::recovery::{self, Availability};
use super::verdict::{Downtime, NO_RECOVERY};
use super::{RunPlan, ending, maelstrom};
use crate::error::Error;

/// How long faults may stay active after the time limit. The cluster is stopped in any case, which ends them all. A member
/// gets three attempts to join again, of 30 s each at most.
const HEAL_TIMEOUT: Duration = Duration::from_secs(180);
/// How long the load waits for the first status of each node.
const FIRST_STATUS_TIMEOUT: Duration = Duration::from_secs(3);
/// `wait:service` lasts this much beyond the limit for outages, because late answers can shorten the outage that the checker sees.
const OUTAGE_MARGIN: Duration = Duration::from_secs(1);
/// In a run with situations, the interval is the time of a failover. A restart and its catch-up may take this many of them.
const RESTART_INTERVALS: u32 = 5;

/// How the faults of a run have ended.
pub(super) struct Healing {
    pub(super) result: Result<(), InjectorError>,
    /// The end of the last fault, or of the last start after it.
    pub(super) calm_ns: u64,
}

/// What a run has to do with crash images.
#[derive(Clone, Copy)]
pub(super) struct Imaging<'a> {
    /// The path at which its nodes have their folders.
    pub(super) fixed: &'a FixedPath,
    /// What it starts from, if it is a fork.
    pub(super) start: Option<&'a Start>,
    pub(super) takes_images: bool,
}

/// Starts the cluster, runs the load and the faults of `plan`, and stops the cluster. Files go to `folder`. When `stop`
/// becomes true, all faults are healed and the run ends early.
pub(super) async fn execute(
    mut cluster: TestCluster,
    workloads: &[Box<dyn Workload>],
    plan: &RunPlan,
    (folder, imaging): (&Path, Option<Imaging<'_>>),
    stop: watch::Receiver<bool>,
) -> Record {
    let start = imaging.and_then(|imaging| imaging.start);
    let started = match start {
        Some(start) => cluster.resume(start.known.kept.clone()),
        None => cluster.start().await,
    };
    if let Err(error) = started {
        // The failed start is the better reason, if the logs cannot be read either.
        let deaths = Deaths::of(&mut cluster, RunClock::start(), None).unwrap_or_default();
        return Record { failure: Some(error), deaths, ..Record::new() };
    }
    let mut record = Record::new();
    if let Some(start) = start {
        (record.clock, record.wall_start, record.start) =
            (start.clock, start.wall_start, Some(start.clone()));
    }
    record.failure = phases(&mut cluster, workloads, plan, (folder, imaging), stop, &mut record).await.err();
    record
}

async fn phases(
    cluster: &mut TestCluster,
    workloads: &[Box<dyn Workload>],
    plan: &RunPlan,
    (folder, imaging): (&Path, Option<Imaging<'_>>),
    stop: watch::Receiver<bool>,
    record: &mut Record,
) -> Result<(), Error> {
    let (start, takes_images) =
        imaging.map_or((None, false), |imaging| (imaging.start, imaging.takes_images));
    // An emulated machine has its own time, and nobody else uses its processor.
    let lateness = (!plan.arguments.exact).then(LatenessMonitor::start).transpose()?;
    let monitor = || MachineMonitor::start(cluster.cluster.cpu_times().clone(), folder, record.clock);
    let machine = (!plan.arguments.exact).then(monitor).transpose()?;
    let (system, layout) = (Arc::clone(&cluster.system), Arc::clone(&cluster.layout));
    let patience = Patience::new(
        machine.as_ref().map(|monitor| monitor.readings.clone()).unwrap_or_default(),
        record.clock,
    );
    let (run, writer) = Live::new(
        plan,
        cluster,
        (&*system, &layout),
        workloads,
        folder,
        (record.clock, patience, start),
        stop,
    )?;
    let (load, ledger) = (run.load()?, Ledger::create(&folder.join("faults.jsonl"))?);
    let mut keys = ending::writes_once(&plan.arguments, run.system, workloads)
        .then(|| WriteOnce::new(run.system, run.layout, &run.recorder, load.operation_timeout))
        .map(|keys| keys.having(start.map(|start| start.known.past.written.clone()).unwrap_or_default()));
    if let Some(disks) = cluster.cluster.disks.as_ref().filter(|_| takes_images) {
        let power = fairness::power(&plan.arguments, run.system).expect("the plan was checked");
        disks.begin_images(power, plan.arguments.seed);
    }

    record.groups.clone_from(&run.groups);
    let nodes = &mut cluster.cluster;
    let phases = async {
        if start.is_none() {
            run.await_statuses().await;
        }
        let (clients, healing) = match start {
            Some(start) => run.restart(start, &load, ledger, nodes, record).await,
            None => run.load_under_faults(&load, keys.as_mut(), ledger, nodes, record).await,
        };
        // A history must not go on after its last reads, so no later image is of use.
        record.taken = takes_images.then(|| run.end_images(&clients, keys.as_ref(), nodes)).flatten();
        run.last_steps(clients, nodes, record).await;
        run.read_keys(keys.take(), &healing, nodes, record).await;
        record.stopped_ns = run.halt.by_user.borrow().then(|| run.clock.now());
        healing
    };
    let healing = run.watching(phases).await;
    drop(keys);
    if let Some((taken, disks)) =
        record.taken.as_mut().zip(cluster.cluster.disks.as_ref()).filter(|_| start.is_none())
    {
        taken.quiet =
            Some(disks.quiet_image(&folder.canonicalize()?).map_err(|obstacle| obstacle.to_string()));
    }

    // Before the nodes are stopped: a node that shuts down promises nothing.
    let observed = run.observer.as_ref().map_or(Ok(()), Observer::finish);
    record.machine = machine.map(MachineMonitor::stop).unwrap_or_default();
    record.machine.lateness = lateness.and_then(LatenessMonitor::stop);
    record.machine.election = plan.arguments.election_timeout_of(&*system);
    run.stop(cluster, writer, observed, healing, record)
}

impl Live<'_> {
    fn load(&self) -> Result<Load, Error> {
        let arguments = &self.plan.arguments;
        let given_timeout = arguments.operation_timeout.map(|timeout| timeout.0);
        Ok(Load {
            concurrency: arguments.clients()?,
            rate: arguments.rate,
            operation_timeout: given_timeout.or(maelstrom::operation_timeout(arguments, self.workloads)?),
            seed: arguments.seed,
            is_sparing: arguments.storm,
        })
    }

    /// The first keys and the first faults depend on the groups that the nodes report.
    async fn await_statuses(&self) {
        let Some(groups) = &self.groups else { return };
        let hearing = async {
            while !groups.silent_nodes().is_empty() {
                sleep(Duration::from_millis(2)).await;
            }
        };
        // The checker `observer` names a node that stays silent.
        let _ = timeout(FIRST_STATUS_TIMEOUT, hearing).await;
    }

    /// The clients and the probes send operations until the faults are over and the cluster has had its time to recover.
    async fn load_under_faults(
        &self,
        load: &Load,
        keys: Option<&mut WriteOnce<'_>>,
        ledger: Ledger,
        nodes: &mut Cluster,
        record: &mut Record,
    ) -> (Clients, Healing) {
        let Live { plan, system, layout, workloads, ref recorder, .. } = *self;
        let has_faults = !plan.schedule.faults.is_empty();
        let ((begin, mut begun), (end, ended)) = (watch::channel(false), watch::channel(false));
        let probes = recovery::probes(plan, system, workloads);
        let probe_interval = probes.as_ref().map(Probes::interval);
        let (activity, no_past) = (&self.activity, Past::default());
        let may_be_by_fault = |gap_ns: u64| activity.was_active_since(gap_ns.saturating_sub(AFTERMATH_NS));
        let probes = probes.map(|probes| probes.run(layout, recorder, &may_be_by_fault, ended.clone()));
        let clients =
            load::drive_clients((load, &no_past), system, layout, workloads, recorder, ended.clone());
        let writes = keys.map(async |keys| {
            begun.wait_for(|&has_begun| has_begun).await.expect("the nemesis begins before it ends");
            keys.write(plan.time_limit(), ended).await;
        });
        let nemesis = async {
            self.await_first_write(nodes, record).await;
            begin.send_replace(true);
            self.progress.phase.set(if has_faults { "injecting faults" } else { "sending operations" });
            let result = match record.waited_in_vain {
                None => self.inject(ledger, nodes, record).await,
                Some(_) => Ok(()),
            };
            let calm_ns = if result.is_ok() { self.recover(nodes, record).await } else { 0 };
            record.availability = Availability {
                writes: recorder.write_gaps(),
                quorum_loss: nodes.quorum_loss(self.clock),
                probe_interval,
                end_ns: self.clock.now(),
            };
            // Without a receiver, the clients have ended already.
            let _ = end.send(true);
            Healing { result, calm_ns }
        };
        let (clients, _, _, healing) =
            tokio::join!(clients, OptionFuture::from(probes), OptionFuture::from(writes), nemesis);
        (clients, healing)
    }

    /// The time of the schedule begins with the first successful write. Before that, a fault has no data to lose and no service to stop.
    async fn await_first_write(&self, nodes: &mut Cluster, record: &mut Record) {
        let Live { recorder, workloads, .. } = self;
        let writes = |workload: &dyn Workload| match workload.as_own() {
            Some(own) => own.has_writes(),
            None => workload.operations().iter().any(|f| Effect::named(f).writes()),
        };
        let has_writes = workloads.iter().any(|workload| writes(&**workload));
        let has_begun = || if has_writes { recorder.changes() > 0 } else { recorder.has_served(0) };
        let limit = self.system.profile().start_timeout;
        self.progress.phase.set("waiting for the first write");
        let waiting = async {
            for turn in 1.. {
                // After a crash, the run has its verdict, and no write may ever come.
                if has_begun() || self.halt.is_set() || !nodes.crashes().is_empty() {
                    break;
                }
                // At a low rate, the first write could come after the deadline.
                recorder.add_writes(usize::from(turn % 25 == 0));
                self.look_after(nodes).await;
            }
        };
        record.waited_in_vain = timeout(limit, waiting).await.is_err().then_some(limit);
        record.idle.push(0..self.clock.now());
    }

    /// Injects all faults of the schedule, and heals them.
    async fn inject(
        &self,
        ledger: Ledger,
        nodes: &mut Cluster,
        record: &mut Record,
    ) -> Result<(), InjectorError> {
        let (plan, arguments) = (self.plan, &self.plan.arguments);
        let is_fatal = |dead: &DeadThread| self.is_fatal(dead);
        let starts = nodes.starts().clone();
        // The checker allows for a slow restart too.
        let restart = || {
            starts.longest_restart().map(|one| one.took).filter(|took| *took > SLOW_START).unwrap_or_default()
        };
        let is_outage = |since_ns| {
            self.patience.is_over(since_ns, arguments.longest_outage() + restart() + OUTAGE_MARGIN)
        };
        let mut injector =
            Injector::new(nodes, &self.admin, ledger, self.clock, |line: &LedgerLine| self.note_fault(line));
        injector.on_crash = arguments.fails_fast().then(|| self.halt.any.clone());
        injector.is_fatal = Some(&is_fatal);
        (injector.is_outage, injector.is_storm) = (&is_outage, arguments.storm);
        injector.patience = arguments.longest_outage() + RESTART_INTERVALS * arguments.interval.0;
        // Only the seed has chosen these roles.
        injector.may_drop_roles = arguments.faults.is_some()
            && has_inferred_leader(arguments, self.system)
            && plan.unknown_role(self.system).is_none();
        injector.waits_for_starts = self.may_start_slowly() && plan.has_open_pace();
        let injecting = injector.run(&plan.schedule, plan.time_limit(), self.halt.halted.clone());
        let longest = plan.time_limit() + HEAL_TIMEOUT + EXTENSION_MAX * arguments.longest_outage();
        let result = timeout(longest, injecting).await.unwrap_or_else(|_| {
            let late = format!("some faults were still active {HEAL_TIMEOUT:?} after the time limit");
            Err(InjectorError::Heal(late))
        });
        // The time limit may have ended the injector while the load was paused.
        self.admin.set_load(true);
        record.visits = injector.visits().to_vec();
        result
    }

    pub(super) fn may_start_slowly(&self) -> bool {
        !self.system.profile().promises.has(Promise::QuickRecovery)
    }

    /// Passes a step of a fault on to the observer, the progress line and the history.
    pub(super) fn note_fault(&self, line: &LedgerLine) {
        self.observer.iter().filter(|_| line.loses_synced_data).for_each(Observer::expect_data_loss);
        self.activity.note(line);
        let mut faults = self.progress.faults.borrow_mut();
        match line.state {
            State::Applied => drop(faults.insert(line.id, format!("{} ({})", line.fault, line.detail))),
            State::Undone | State::Failed | State::Declined | State::Skipped => drop(faults.remove(&line.id)),
            State::Planned | State::Proven => {}
        }
        if matches!(line.state, State::Applied | State::Undone) {
            let value = json!({ "id": line.id, "state": line.state, "target": line.fault.target, "detail": line.detail });
            self.recorder.nemesis(line.fault.kind.to_string(), value);
        }
    }

    /// Lets the clients continue without faults for the recovery time. If the cluster does not serve by then, it gets more time.
    /// Only operations that began after the healing count, as in the checker `recovery`. Returns [`Healing::calm_ns`].
    async fn recover(&self, nodes: &mut Cluster, record: &mut Record) -> u64 {
        let (recorder, healed_ns, mut calm_ns) =
            (&self.recorder, self.clock.now(), self.activity.latest_step_ns());
        if !self.plan.schedule.faults.is_empty() {
            self.progress.phase.set("recovering");
        }
        while self.may_start_slowly() && nodes.is_starting() && !self.halt.is_set() {
            self.look_after(nodes).await;
            calm_ns = self.clock.now();
        }
        let recovery = async {
            sleep(self.plan.arguments.recovery_time.0).await;
            let served = async {
                for turn in (1..).take_while(|_| !recorder.has_served(healed_ns)) {
                    // A low rate may have no operation within the limit.
                    recorder.add_operations(usize::from(turn % 100 == 0));
                    sleep(Duration::from_millis(10)).await;
                }
            };
            // The checkers report a cluster that never serves.
            self.patience.wait(NO_RECOVERY, self.plan.arguments.longest_outage(), served).await;
        };
        // A run that is halted meanwhile has given its cluster no time to recover.
        record.healed_ns =
            self.looking_after(nodes, unless(self.halt.halted.clone(), recovery)).await.map(|()| healed_ns);
        calm_ns
    }

    /// Takes no more crash images, and adds what their forks must know.
    fn end_images(&self, clients: &Clients, keys: Option<&WriteOnce<'_>>, nodes: &Cluster) -> Option<Taken> {
        let (images, points) = nodes.disks.as_ref()?.end_images();
        let mut past = self.start.map(|start| start.known.past.clone()).unwrap_or_default().and(clients);
        past.written = keys.map(|keys| keys.written().to_vec()).unwrap_or_default();
        let kept = self.system.described().map(Described::kept).unwrap_or_default();
        let known = Known { past, kept, daemons: nodes.daemons(), refusals: self.roll_call.refusals() };
        Some(Taken { images, points, quiet: None, known })
    }

    /// Completes the record, and stops the cluster. Of several errors, it returns the one that is most likely the cause.
    fn stop(
        self,
        cluster: &mut TestCluster,
        writer: HistoryWriter,
        observed: std::io::Result<()>,
        healing: Healing,
        record: &mut Record,
    ) -> Result<(), Error> {
        let Live { plan, folder, clock, halt, .. } = self;
        if halt.is_set() {
            tracing::info!(
                "{}: stopped early; all faults are healed, checking the history",
                plan.arguments.run_name()
            );
        }
        (record.gaps, record.streaks) = (self.recorder.gaps(), self.recorder.streaks());
        for (node, place) in self.layout.nodes.iter().enumerate().filter(|_| record.healed_ns.is_some()) {
            let Some(steps) = self.admin.unfinished_steps(node) else { continue };
            match record.ending.absent.iter_mut().flatten().find(|absent| absent.node == place.name) {
                Some(absent) => absent.got += &format!("; {steps}"),
                None => tracing::warn!("{steps}"),
            }
        }
        record.learners = self.observer.as_ref().map(Observer::learners).unwrap_or_default();
        record.idle.extend(self.admin.load_pauses.take());
        record.own_checks = self.checks.ended(halt.is_set());
        record.machine.extended = self.patience.extended.get();
        let deaths = Deaths::of(cluster, clock, halt.by_user_at.get());
        note_nodes(&cluster.cluster, record);
        let disturbance = cluster.cluster.disturbance().map(str::to_owned).or(halt.shortage.take());
        let stopped = match self.start {
            // An orderly end takes up to a second. Only the files of the built-in node are read after it.
            Some(_) if !self.system.profile().has_planted_bugs => {
                cluster.cluster.kill(&Vec::from_iter(0..plan.arguments.nodes)).map(drop)
            }
            _ => cluster.cluster.stop(),
        };
        let (written, path) = (writer.finish(), folder.join("history.jsonl"));
        record.history = read_history(&path)?;
        record.deaths = deaths?;
        record.online = written.map_err(|source| Error::UnwritableFile(path, source))?;
        observed.map_err(|source| Error::UnwritableFile(folder.join(SAMPLES), source))?;
        if !self.system.profile().has_planted_bugs || plan.arguments.hosts.is_some() {
            let reigns = self
                .groups
                .iter()
                .flat_map(|groups| groups.main().map(|main| groups.reigns(&main)))
                .flatten();
            let observed = reigns.map(|reign| (reign.time.start, reign.node, reign.term));
            let observed = observed.chain(self.observer.iter().flat_map(Observer::leaders));
            self.leaders.take().or_observed(observed, self.layout).write(folder)?;
        }
        // A cancelled job signals the client too.
        halt.client_failure
            .take()
            .filter(|_| record.stopped_ns.is_none())
            .map(Error::Cluster)
            .map_or(Ok(()), Err)?;
        healing.result?;
        stopped?;
        disturbance.map_or(Ok(()), |disturbance| Err(InjectorError::Disturbed(disturbance).into()))
    }
}

/// Adds what the faults have done to the nodes and their disks.
fn note_nodes(nodes: &Cluster, record: &mut Record) {
    record.downtime = Downtime::of(nodes, record.clock);
    record.named_logs = nodes.named_logs();
    record.crash_points = nodes.disks.as_ref().and_then(Disks::crash_points);
    record.assumptions = nodes.disks.iter().flat_map(Disks::assumptions).collect();
    for node in 0..nodes.len() {
        let losses = nodes.disks.iter().flat_map(|disks| disks.losses(node));
        record.losses.extend(losses.map(|(time_ns, files)| LostFiles {
            node: nodes.name(node).into(),
            time_ns: time_ns.saturating_sub(record.clock.start_ns()),
            files: files.iter().map(|file| file.display().to_string()).collect(),
        }));
    }
}
