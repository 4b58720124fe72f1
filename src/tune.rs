//! The measurement of election timeouts: the functions for programs, and the command `rafture tune`.
//!
//! The crate `rafture-tune` does the work. The types here are released, so they are apart from its types, which may change.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

use rafture_checker::verdict::Verdict;
use rafture_nemesis::disk::DiskCondition;
use rafture_nemesis::hosts::{Condition, Link, NetworkChoice};
use rafture_reports::store::{Store, UtcTime};
use rafture_reports::tune::{self as reports, Failure, Steady, Timing, Trial};
use rafture_simulated_node::elections::{self, Setup};
use rafture_tune::Library;
pub(crate) use rafture_tune::TuneArguments;
use tokio::sync::watch;

use crate::adaptor::Adaptor;
use crate::command_line::quoted;
use crate::error::Error;
use crate::{interrupt, run, screen};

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
    pub failures: Vec<Failure>,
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
    let plan = plan.clone();
    let plan = rafture_tune::TrialPlan {
        system: plan.system,
        nodes: plan.nodes,
        timings: plan.timings,
        failures: plan.failures,
        trials: plan.trials,
        steady: plan.steady,
        seed: plan.seed,
        disks: plan.disks,
        links: plan.links,
        jobs: plan.jobs,
        folder: plan.folder,
        program: plan.program,
        pre_vote: plan.pre_vote,
        short_logs: plan.short_logs,
        options: BTreeMap::new(),
        network: NetworkChoice::Auto,
        group: None,
    };
    let released =
        |rafture_tune::Measured { trials, steady, warnings }| Measured { trials, steady, warnings };
    Ok(rafture_tune::measure(&plan, stop, report)?.into_iter().map(released).collect())
}

/// Simulates `count` leader failures on all CPUs, with the seeds `first_seed`, `first_seed` + 1, and so on. A trial is `None` if the leader was
/// replaced before it failed.
pub fn simulate(
    setup: &Setup,
    failure: elections::Failure,
    first_seed: u64,
    count: u64,
) -> Vec<Option<elections::Trial>> {
    rafture_tune::simulate(setup, failure, first_seed, count)
}

/// The first seed for one purpose and setting, far away from those of others.
pub fn seed(seed: u64, setting: usize, purpose: u64) -> u64 {
    rafture_tune::seed(seed, setting, purpose)
}

/// Runs the command.
pub(crate) fn tune(arguments: &TuneArguments) -> Result<Verdict, Error> {
    let (began, started) = (Instant::now(), SystemTime::now());
    let plan = arguments.plan(run::pairs("option", &arguments.option)?)?;
    run::warn(plan.system.warnings());
    if !plan.is_simulated_only && arguments.study.is_empty() {
        run::packages::install_system(&plan.system_name)?;
        run::process::prepare_run(arguments.network);
    }
    let store = Store::open(&arguments.store)?;
    let workplace = store.tunings()?;
    let (mut tuning, found) = if let Some(command) = &arguments.adaptor {
        // Its program ends with this block. That must come before any output, because a closed output ends this process at once.
        let adaptor = Adaptor::new(command, None, false)?;
        let mut instance = adaptor.start(true)?;
        let library = Library::new(instance.subject()?, instance.nodes, &plan)?;
        rafture_tune::tune(arguments, plan, Some(library), &workplace, adaptor.stop)?
    } else {
        let stop = interrupt::watch("all clusters are stopped and removed")?;
        rafture_tune::tune(arguments, plan, None, &workplace, stop)?
    };
    let words: Vec<String> = std::env::args().skip(1).map(|argument| quoted(&argument)).collect();
    tuning.command = format!("rafture {}", words.join(" "));
    tuning.started = UtcTime::from(started).to_string();
    tuning.seconds = began.elapsed().as_secs_f64();
    let mut record = reports::json::record(&tuning, &found.trials);
    found.record.into_iter().for_each(|(key, value)| record[key] = value);
    let folder = store.create_tuning(tuning.seed, started)?;
    let text = if let Some(experiment) = found.experiment {
        record["target"] = serde_json::Value::Null;
        reports::write_experiment(&folder, &tuning, &record, &found.trials, &experiment)?;
        experiment.text
    } else {
        reports::write_with_sections(&folder, &tuning, &record, &found.trials, &found.sections)?;
        reports::terminal_with_sections(&tuning, &found.sections, screen::screen())
    };
    run::hand_over(&store, &folder);
    if arguments.json {
        println!("{record}");
    } else {
        print!("report: {}\n{text}", folder.join("report.html").display());
    }
    tuning.unmet.map_or(Ok(Verdict::Valid), |unmet| Err(Error::Argument(unmet)))
}
