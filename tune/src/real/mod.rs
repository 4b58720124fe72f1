//! Trials with real processes: a cluster has a stable leader, the leader fails, and the election of the next one is measured.
//!
//! This file is the plan and the results. `tasks` divides the trials among clusters, and runs a few clusters at a time. `cluster` is
//! one of them, with its files in `scratch`. `trial` runs one trial: `failure` makes the leader fail, `elections` follows the nodes' logs,
//! and `write_probe` finds out when writes succeed. `steady` observes a cluster without failures. `outside` and `writers` do the same for
//! a system without election logs, `groups` follows the groups of a description, and `restarts` measures planned restarts.

mod cluster;
mod elections;
mod failure;
mod groups;
mod outside;
mod restarts;
mod scratch;
mod steady;
mod tasks;
mod trial;
mod write_probe;
mod writers;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rafture_nemesis::disk::{self, DiskCondition};
use rafture_nemesis::hosts::{Condition, Link, NetworkChoice};
use rafture_reports::tune::{FailureKind, Source, Steady, Timing, Trial};
use rafture_runner::launcher::LatenessMonitor;
use rafture_workloads::systems::{self, Options, System};
use tokio::sync::watch;

use crate::error::{Error, require};
use crate::parallel::{self, Halt};
use crate::results::record;
use crate::timing::system_timing;
use cluster::with_cluster;
use restarts::Restarts;
use steady::Disturbance;
use tasks::{Partial, Task};
use trial::{Attempt, Trials};

/// After this many trials in a row without a stable leader, a setting is given up.
const FAILURES_MAX: u64 = 3;

/// What to measure.
#[derive(Debug, Clone)]
pub struct TrialPlan {
    /// Name of the system.
    pub system: String,
    /// Nodes of each cluster.
    pub nodes: usize,
    /// The settings. Each has clusters of its own.
    pub timings: Vec<Timing>,
    /// How leaders fail.
    pub failures: Vec<FailureKind>,
    /// Trials for each setting and each kind of failure.
    pub trials: u64,
    /// How long each setting is observed without failures, for each kind of disturbance. Zero: not at all.
    pub steady: Duration,
    /// Seed of all random choices: when leaders fail, and what our own nodes choose.
    pub seed: u64,
    /// The usual behaviour of disks. `None`: the disk of this machine. Otherwise FUSE is needed.
    pub disks: Option<DiskCondition>,
    /// The usual behaviour of the network. Missing links are those of this machine.
    pub links: BTreeMap<Link, Condition>,
    /// Clusters at a time. With short timeouts there are fewer, with long ones more.
    pub jobs: usize,
    /// A folder for the temporary data of nodes.
    pub folder: PathBuf,
    /// A program that runs a Raft node if its first argument is `node`.
    pub program: PathBuf,
    /// Whether nodes use PreVote. `None`: the default of the system.
    pub pre_vote: Option<bool>,
    /// This many followers miss the last entry when the leader fails, so they cannot win the next election.
    pub short_logs: usize,
    /// Options of the system.
    pub options: Options,
    /// The kind of hosts.
    pub network: NetworkChoice,
    /// The table of `[groups]` whose leaders fail.
    pub group: Option<String>,
}

impl TrialPlan {
    /// A new instance for each cluster, because a system may keep state about its nodes.
    fn configured_system(&self) -> Result<Box<dyn System>, Error> {
        systems::configured(&self.system, &self.options).map_err(Error::Argument)
    }
}

/// The results of one setting.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Measured {
    /// All trials.
    pub trials: Vec<Trial>,
    /// Time without failures.
    pub steady: Vec<Steady>,
    /// What makes the results less reliable, one sentence each.
    pub warnings: Vec<String>,
}

/// Runs all trials and returns the results of each setting. If `stop` becomes true, it ends soon and leaves nothing behind. `report` gets
/// the number of finished steps and of all steps.
///
/// # Errors
/// When the plan is impossible, a cluster does not start, or `stop` became true.
pub fn measure(
    plan: &TrialPlan,
    stop: &watch::Receiver<bool>,
    report: &(dyn Fn(u64, u64) + Sync),
) -> Result<Vec<Measured>, Error> {
    let system = check(plan)?;
    let scratch = scratch::within(&plan.folder)?;
    let has_slow_disks = !plan.steady.is_zero() && disk::missing_requirement().is_none();
    let kinds = plan.failures.len() as u64;
    let mut all = Vec::new();
    for (setting, &timing) in plan.timings.iter().enumerate() {
        let tasks = Task::divide(setting, timing, (plan.trials, kinds));
        let slow = Task { trials: 0..0, part: 0, has_slow_disks: true, ..tasks[0].clone() };
        all.extend(tasks.into_iter().chain(has_slow_disks.then_some(slow)));
    }
    let observations = match plan.steady.is_zero() {
        true => 0,
        false => Disturbance::WITHOUT_DISKS.len() as u64 + u64::from(has_slow_disks),
    };
    let total = (plan.trials * kinds + observations) * plan.timings.len() as u64;
    let done = AtomicU64::new(0);
    let count_steps = |steps| report(done.fetch_add(steps, Ordering::Relaxed) + steps, total);
    // The servers that descriptions name are large, and need much of the machine when they start.
    let jobs = if system.profile().timing_limits.is_some() { plan.jobs.div_ceil(4) } else { plan.jobs };
    tasks::run(&plan.timings, all, jobs, stop, |task, halt| {
        work(plan, task, scratch.path(), halt, &count_steps)
    })
}

/// Restarts all nodes of a cluster with the first setting of the plan, in this many rounds.
pub(super) fn measure_restarts(
    plan: &TrialPlan,
    rounds: u64,
    stop: &watch::Receiver<bool>,
) -> Result<Restarts, Error> {
    let (scratch, tasks) = (scratch::within(&plan.folder)?, Task::divide(0, plan.timings[0], (0, 0)));
    let mut done = parallel::try_map(
        &tasks,
        1,
        |_| 1,
        stop,
        |task, halt| {
            with_cluster(plan, task, scratch.path(), halt, async |cluster| {
                restarts::measure(cluster, rounds).await
            })
        },
    )?;
    Ok(done.remove(0))
}

/// The system of the plan, if the plan is possible here.
fn check(plan: &TrialPlan) -> Result<Box<dyn System>, Error> {
    require(plan.nodes >= 3, "with fewer than 3 nodes no leader can be replaced (hint: --nodes 3)")?;
    require(plan.jobs > 0, "there must be at least one cluster at a time (hint: --jobs 4)")?;
    let system = plan.configured_system()?;
    for timing in &plan.timings {
        system.timing_config(&system_timing(timing)).map_err(Error::Argument)?;
    }
    if let Some(missing) = system.missing_requirement() {
        return Err(Error::Cluster(format!("`{}` cannot run here: {missing}", plan.system)));
    }
    match disk::missing_requirement().filter(|_| plan.disks.is_some()) {
        Some(missing) => Err(Error::Cluster(format!("slower disks are not possible here: {missing}"))),
        None => Ok(system),
    }
}

fn work(
    plan: &TrialPlan,
    task: &Task,
    folder: &Path,
    halt: Halt,
    count_steps: &dyn Fn(u64),
) -> Result<Partial, Error> {
    let lateness = LatenessMonitor::start()?;
    let mut partial = with_cluster(plan, task, folder, halt, async |cluster| {
        let mut partial = Partial::default();
        let disturbances: &[Disturbance] = match (task.has_slow_disks, task.part) {
            (true, _) => &[Disturbance::SlowDisks],
            (false, 0) if !plan.steady.is_zero() => &Disturbance::WITHOUT_DISKS,
            (false, _) => &[],
        };
        if !task.has_slow_disks {
            run_trials(plan, task, cluster, &mut partial, count_steps).await?;
        }
        for &disturbance in disturbances {
            match steady::observe(cluster, disturbance, plan.steady).await? {
                Some(steady) => partial.measured.steady.push(steady),
                None => {
                    let missed = format!("the observation with {}", disturbance.name());
                    partial.measured.warnings.push(no_stable_leader(&missed));
                }
            }
            count_steps(1);
        }
        Ok(partial)
    })?;
    // Slow disks disturb the machine, but then only elections are counted.
    partial.lateness = lateness.stop().filter(|_| !task.has_slow_disks);
    let system = plan.configured_system()?;
    if plan.group.is_some() && task.part == 0 && !task.has_slow_disks {
        let note =
            "the outage of a group ends when a status shows its new leader, so clients may wait longer";
        partial.measured.warnings.push(note.into());
    }
    // The timing of a described system is always one that it has, and its note is about its lines.
    if task.part == 0 && !task.has_slow_disks && system.profile().timing_limits.is_none() {
        let note = system.timing_config(&system_timing(&task.timing)).map_err(Error::Argument)?.note;
        partial.measured.warnings.extend(note.map(|note| format!("{} differs: {note}", plan.system)));
    }
    Ok(partial)
}

/// Runs the trials of a task. The kinds of failures take turns, so that changes of the machine affect all of them.
async fn run_trials(
    plan: &TrialPlan,
    task: &Task,
    cluster: &mut cluster::TestCluster,
    partial: &mut Partial,
    count_steps: &dyn Fn(u64),
) -> Result<(), Error> {
    let mut trials = Trials::new(cluster, plan.short_logs);
    let mut failed = 0;
    let mut left = (task.trials.end - task.trials.start) * plan.failures.len() as u64;
    for number in task.trials.clone() {
        for &failure in &plan.failures {
            match trials.run(failure).await? {
                Attempt::Finished { outcome, repeated } => {
                    let trial = record(outcome, Source::Real, task.setting, failure, number);
                    partial.measured.trials.push(trial);
                    partial.repeated += repeated;
                    failed = 0;
                }
                Attempt::NoStableLeader => {
                    partial.missed += 1;
                    failed += 1;
                }
            }
            count_steps(1);
            left -= 1;
            if failed == FAILURES_MAX {
                partial.missed += left;
                count_steps(left);
                return Ok(());
            }
        }
    }
    Ok(())
}

fn no_stable_leader(missed: &str) -> String {
    format!("no leader was stable for long enough; missing: {missed}")
}
