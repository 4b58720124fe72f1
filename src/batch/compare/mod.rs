//! `rafture compare`: is a failure fixed, and did recovery get worse?
//!
//! `recipe` says which run both builds make, and `builds` how they differ. `pairs` makes the runs, and `observe` reads one.
//! `answer` decides, and [`rafture_reports::comparison`] has the figures and the pages.

mod answer;
mod builds;
mod observe;
mod pairs;
mod recipe;

use std::path::PathBuf;
use std::time::SystemTime;

use clap::Args;
use rafture_checker::verdict::Verdict;
use rafture_reports::Store;
use rafture_reports::campaign::failures::Accepted;
use rafture_reports::comparison::Build;

use super::campaign::known;
use super::journal::write;
use super::runner::Runner;
use crate::command_line::quoted;
use crate::duration::{Span, time_limit};
use crate::error::{Error, require};
use crate::run::flags::{self, Flag};
use crate::run::{Arguments, KEEP_GOING, hand_over, warn};
use crate::{interrupt, workers};
use recipe::StoredFailure;

/// The most clusters on one core. They start only while the CPUs have room.
const JOBS_PER_CORE: usize = 2;
/// An answer seldom needs more pairs of runs than this.
const USUAL_JOBS_MAX: usize = 16;

/// Compare two builds: is a failure fixed, or did recovery get worse?
#[derive(Debug, Args)]
pub(crate) struct CompareArguments {
    /// Failed run to repeat [default: compare recovery times and latency]
    #[arg(value_name = "RUN")]
    failed: Option<PathBuf>,
    /// A program, NAME@VERSION, FILE.toml, or NAME=VALUE of an option or flag
    #[arg(long, value_name = "BUILD")]
    new: String,
    /// The same for the old side [default: that of RUN, or of --system]
    #[arg(long, value_name = "BUILD")]
    old: Option<String>,
    /// The failure of RUN that counts [default: its first]
    #[arg(long, requires = "failed")]
    signature: Option<String>,
    /// For `git bisect run`, with RUN or --old: exit with 0 (good), 1 (bad) or 125 (skip)
    #[arg(long)]
    pub(crate) bisect: bool,
    /// File of the accepted failures [default: known-failures.txt, if it exists]
    #[arg(long, value_name = "FILE")]
    known: Option<PathBuf>,
    /// Start no run after this time
    #[arg(long, default_value = "30m", value_name = "DURATION", value_parser = time_limit)]
    time_budget: Span,
    /// Clusters at the same time [default: up to two for each core, while the CPUs have room]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u8).range(1..=64))]
    jobs: Option<u8>,
    #[command(flatten, next_help_heading = "Flags for the runs of both builds")]
    pub(crate) run: Arguments,
}

/// Makes the comparison and prints it. `typed` are the flags of `run` on the command line.
pub(crate) fn compare(arguments: &CompareArguments, typed: &[Flag]) -> Result<Verdict, Error> {
    require(
        !arguments.bisect || arguments.failed.is_some() != arguments.old.is_some(),
        "`--bisect` needs either a failed run or `--old` (hint: RUN to look for its failure, --old to compare times)",
    )?;
    let accepted = accepted(arguments)?;
    let failure = arguments
        .failed
        .as_deref()
        .map(|run| StoredFailure::read(run, arguments.signature.as_deref(), typed))
        .transpose()?;
    let mut sides = builds::of(arguments, failure.as_ref().map(|failure| &failure.recipe), typed)?;
    let schedule = failure.is_none().then(|| recipe::failovers(&sides, typed)).transpose()?.flatten();
    let store = Store::open(&sides[1].store)?;
    let folder = store.create_comparison(&sides[1].run_name(), SystemTime::now())?;
    if let Some(text) = schedule {
        let file = folder.join("failovers.toml");
        write(&file, &text)?;
        sides = sides.map(|side| side.with_schedule(&file));
    }
    let is_alone = arguments.bisect && failure.is_some();
    // No violation may end a run before the wanted one can show. And two runs of different lengths cannot be compared.
    if !is_alone || !accepted.is_empty() {
        for side in &mut sides {
            *side = builds::changed(side, &[Flag::new(KEEP_GOING, "on")])?;
        }
    }
    let build = |name: Option<&String>, run: &Arguments| Build {
        name: name
            .cloned()
            .or_else(|| Some(run.program.as_ref()?.display().to_string()))
            .unwrap_or_else(|| run.system.to_string()),
        command: flags::command_line(run),
        ..Build::default()
    };
    let mut start = answer::Evidence::default();
    (start.old, start.new) =
        (build(arguments.old.as_ref(), &sides[0]), build(Some(&arguments.new), &sides[1]));
    (start.is_bisecting, start.folder) = (arguments.bisect, folder.display().to_string());
    start.known = arguments.known.as_ref().map(|file| quoted(&file.to_string_lossy()));
    if let Some(failure) = &failure {
        start.signature = Some(failure.signature.clone());
        // With `--old`, another build has made the failed run.
        if arguments.old.is_none() {
            start.reference = failure.reference.clone();
        }
        if is_alone {
            start.old.repeats = failure.known;
        }
    }
    // The load of other machines is not known here.
    let jobs = if sides[1].hosts.is_some() {
        1
    } else {
        (JOBS_PER_CORE * workers::processors()).min(USUAL_JOBS_MAX)
    };
    let runner = Runner {
        interrupt: Some(interrupt::watch("the runs so far give the answer")?),
        budget: Some(arguments.time_budget.0),
        ..Runner::new(arguments.jobs.map_or(jobs, usize::from))
    };
    let subject = start.signature.as_deref().unwrap_or("recovery time and latency");
    tracing::info!(
        "comparing {subject} for at most {}, with runs such as: {}",
        arguments.time_budget,
        start.new.command
    );
    let keeps_runs = typed.iter().any(|flag| flag.name == "keep");
    let comparison = pairs::make(
        start,
        &pairs::Setup {
            sides,
            question: observe::Question { failure: failure.as_ref(), accepted: &accepted },
            folder: &folder,
            runner,
            has_fixed_jobs: arguments.jobs.is_some(),
            keeps_runs,
        },
    )?;
    comparison.files().iter().try_for_each(|(name, text)| write(&folder.join(name), text))?;
    hand_over(&store, &folder);
    if let Some(failure) = failure {
        failure.remember(if arguments.bisect { comparison.new.repeats } else { comparison.old.repeats });
    }
    if arguments.run.json {
        println!("{}", serde_json::to_string(&comparison).expect("plain data"));
    } else {
        print!("page: {}\n{}", folder.join("comparison.html").display(), comparison.terminal());
    }
    Ok(comparison.answer.verdict())
}

fn accepted(arguments: &CompareArguments) -> Result<Vec<Accepted>, Error> {
    match known::read(arguments.known.as_deref()) {
        // The user has not named the file, so it may have another purpose.
        Err(error) if arguments.known.is_none() => {
            warn([format!("no failure is accepted: {error}")]);
            Ok(Vec::new())
        }
        read => read,
    }
}
