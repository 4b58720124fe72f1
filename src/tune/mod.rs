//! `rafture tune`: measures election timeouts and recommends one.
//!
//! `arguments` makes the plan, with the network from `network`, the disks from `sync`, or both from `measured`. `real` runs trials with real
//! processes, `simulated` in simulation, and `library` through an adaptor, while `progress` tells the user how far they are. `results` combines
//! what they found for each setting, and `advice` leads from there to a recommendation. `rafture_reports::tune` chooses a setting and writes the
//! reports. `remote_site` adds to them. `figure16` and `studies` are experiments without a recommendation.

mod advice;
mod arguments;
mod figure16;
mod library;
mod measured;
mod network;
mod progress;
mod real;
mod remote_site;
mod results;
mod simulated;
mod studies;
mod sync;

use std::cell::RefCell;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use rafture_checker::verdict::Verdict;
use rafture_nemesis::disk;
use rafture_reports::Store;
use rafture_reports::store::UtcTime;
use rafture_reports::tune::{
    Experiment, Section, Timing, Trial, Tuning, json, terminal_with_sections, write_experiment,
    write_with_sections,
};
use rafture_workloads::systems::{System, timing};
use serde_json::Value;
use tokio::sync::watch;

pub(crate) use arguments::TuneArguments;
pub use real::{Measured, TrialPlan, measure};
pub use simulated::{seed, simulate};

use crate::adaptor::Adaptor;
use crate::command_line::quoted;
use crate::error::Error;
use crate::interrupt;
use crate::run::hand_over;
use crate::run::process::prepare_run;
use crate::screen;
use arguments::Plan;
use library::Library;
use measured::OPEN_FACTORS;
use results::record;
use sync::Syncs;

/// What all steps need.
struct Work<'a> {
    arguments: &'a TuneArguments,
    plan: Plan,
    system: Box<dyn System>,
    /// The Raft that is simulated in place of our own.
    library: Option<RefCell<Library>>,
    /// The folder for temporary data of nodes.
    workplace: &'a Path,
    syncs: Syncs,
    stop: watch::Receiver<bool>,
}

/// The results that are not part of a [`Tuning`].
struct Found {
    trials: Vec<Trial>,
    /// The key of the record that lists `values`.
    key: &'static str,
    values: Vec<Value>,
    /// What the reports show instead of a recommendation.
    experiment: Option<Experiment>,
    /// Further results, each with its key and its value in the record.
    sections: Vec<(&'static str, Section, Value)>,
}

/// Runs the command.
pub(crate) fn tune(arguments: &TuneArguments) -> Result<Verdict, Error> {
    let (began, started) = (Instant::now(), SystemTime::now());
    let mut plan = arguments.plan()?;
    let system = plan.deployment.system(&plan.system)?;
    for timing in &plan.timings {
        let impossible =
            |why| Error::Argument(format!("{why} (hint: other --candidates, or another --heartbeat)"));
        system.timing_config(&system_timing(timing)).map_err(impossible)?;
    }
    if !arguments.is_simulated_only() && arguments.study.is_empty() {
        prepare_run(arguments.network);
    }
    let store = Store::open(&arguments.store).map_err(Error::from)?;
    let workplace = store.tunings().map_err(Error::from)?;
    let syncs = Syncs::measure(&workplace, [arguments.sync, arguments.sync_jitter])?;
    let measured = plan.measurements.as_ref();
    let measured =
        measured.and_then(|all| Some((all.syncs.distribution(OPEN_FACTORS[0])?, all.syncs_each())));
    let syncs = measured.map_or(syncs, |(measured, each)| syncs.like(&measured, each));
    if let Some(missing) = disk::missing_requirement()
        .filter(|_| !arguments.is_simulated_only() && syncs.disk_condition().is_some())
    {
        return Err(Error::Cluster(format!(
            "other disks are not possible here: {missing} (hint: --sim, or omit --sync)"
        )));
    }
    let adaptor =
        arguments.adaptor.as_deref().map(|command| Adaptor::new(command, None, false)).transpose()?;
    let library = adaptor
        .as_ref()
        .map(|adaptor| Library::new(adaptor.start(true)?, plan.network.nodes()))
        .transpose()?;
    if let Some(library) = &library {
        plan.timings =
            plan.timings.iter().map(|timing| library.scaled(timing)).chain([library.timing()]).collect();
        (plan.system, plan.default) = (library.name().to_owned(), Some(plan.timings.len() - 1));
        plan.current = plan.current.or(plan.default);
    }
    let stop = adaptor.map_or_else(
        || interrupt::watch("all clusters are stopped and removed"),
        |adaptor| Ok(adaptor.stop),
    )?;
    let work = Work {
        arguments,
        plan,
        system,
        library: library.map(RefCell::new),
        workplace: &workplace,
        syncs,
        stop,
    };
    let mut tuning = work.without_results(started);
    let found = if arguments.figure16 {
        figure16::run(&work, &mut tuning)?
    } else if arguments.study.is_empty() {
        work.recommend(&mut tuning)?
    } else {
        studies::run(&work, &mut tuning)?
    };
    tuning.seconds = began.elapsed().as_secs_f64();
    let mut record = json::record(&tuning, &found.trials);
    record[found.key] = found.values.into();
    let mut sections = Vec::new();
    for (key, section, value) in found.sections {
        record[key] = value;
        sections.push(section);
    }
    // A closed output ends this process at once, so the program of an adaptor must be gone before that.
    drop(work);
    let folder = store.create_tuning(arguments.seed, started).map_err(Error::from)?;
    let text = match found.experiment {
        Some(experiment) => {
            record["target"] = Value::Null;
            write_experiment(&folder, &tuning, &record, &found.trials, &experiment)?;
            experiment.text
        }
        None => {
            write_with_sections(&folder, &tuning, &record, &found.trials, &sections)?;
            terminal_with_sections(&tuning, &sections, screen::screen())
        }
    };
    hand_over(&store, &folder);
    if arguments.json {
        println!("{record}");
    } else {
        print!("report: {}\n{text}", folder.join("report.html").display());
    }
    match tuning.unmet {
        Some(unmet) => Err(Error::Argument(unmet)),
        None => Ok(Verdict::Valid),
    }
}

impl Work<'_> {
    fn without_results(&self, started: SystemTime) -> Tuning {
        let mut network = self.plan.network.facts();
        network.description += &format!(", {}", sync::description(self.syncs.wanted));
        Tuning {
            command: command(),
            seed: self.arguments.seed,
            started: UtcTime::from(started).to_string(),
            seconds: 0.0,
            system: self.plan.system.clone(),
            nodes: self.plan.network.nodes(),
            network,
            target: self.plan.target,
            recommendation: None,
            unmet: None,
            warnings: self
                .syncs
                .warning()
                .filter(|_| !self.arguments.is_simulated_only())
                .into_iter()
                .collect(),
            settings: Vec::new(),
            default: None,
            checks: Vec::new(),
        }
    }

    /// An error if the user has interrupted the command.
    fn check_stop(&self) -> Result<(), Error> {
        if *self.stop.borrow() {
            Err(Error::Cluster("stopped before it was finished".into()))
        } else {
            Ok(())
        }
    }

    /// Trials as the arguments describe them, without time in which nothing fails.
    fn trial_plan(&self, timings: &[Timing]) -> Result<TrialPlan, Error> {
        Ok(TrialPlan {
            system: self.plan.system.clone(),
            nodes: self.plan.network.nodes(),
            timings: timings.to_vec(),
            failures: self.plan.failures.clone(),
            trials: self.plan.trials,
            steady: Duration::ZERO,
            seed: self.arguments.seed,
            disks: self.syncs.disk_condition(),
            links: self.plan.network.conditions(),
            jobs: self.arguments.jobs,
            folder: self.workplace.to_path_buf(),
            program: std::env::current_exe()?,
            pre_vote: self.arguments.pre_vote,
            short_logs: 0,
        })
    }
}

/// The timing in the type that systems use.
fn system_timing(timing: &Timing) -> timing::Timing {
    let time = |ms: f64| Duration::from_secs_f64(ms / 1e3);
    let [low, high] = timing.election_timeout_ms;
    timing::Timing { election_timeout: (time(low), time(high)), heartbeat: time(timing.heartbeat_ms) }
}

/// The timing of a system in the type that reports use.
fn reported_timing(timing: &timing::Timing) -> Timing {
    let ms = |time: Duration| time.as_secs_f64() * 1e3;
    let (low, high) = timing.election_timeout;
    Timing { heartbeat_ms: ms(timing.heartbeat), election_timeout_ms: [ms(low), ms(high)] }
}

/// The command line that repeats this.
fn command() -> String {
    let arguments = std::env::args().skip(1).map(|argument| quoted(&argument));
    std::iter::once("rafture".to_owned()).chain(arguments).collect::<Vec<_>>().join(" ")
}
