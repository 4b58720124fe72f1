//! `rafture hunt`: a search with exact runs, until one fails. The failure repeats, so it can be shrunk and looked at.

mod search;

use std::iter::repeat;
use std::time::Duration;

use clap::Args;
use rafture_checker::verdict::Verdict;
use serde_json::json;

use super::runner::Runner;
use crate::command_line::{as_started, quoted};
use crate::commands::run::print_results;
use crate::commands::shrink;
use crate::duration::{Span, time_limit};
use crate::error::Error;
use crate::run::{Arguments, RunPlan, exact};
use crate::workers;

pub use search::Search;

/// Make runs in a deterministic VM until one fails, so that `rafture replay` can repeat the failure
#[derive(Debug, Args)]
pub(crate) struct HuntArguments {
    /// Time limit of the search
    #[arg(long, default_value = "30m", value_name = "DURATION", value_parser = time_limit)]
    budget: Span,
    /// Runs at the same time [default: one for each CPU]
    #[arg(long, value_name = "COUNT")]
    jobs: Option<usize>,
    #[command(flatten)]
    pub(crate) run: Arguments,
}

/// Makes runs until one fails or the time is over.
pub(crate) fn hunt(arguments: &HuntArguments) -> Result<Verdict, Error> {
    // Only the run that fails is packed.
    let run = Arguments { exact: true, pack: false, ..arguments.run.clone() };
    let plan = RunPlan::new(&run)?;
    run.install()?;
    let rafture = std::env::current_exe()?;
    // All runs begin with the same machine.
    exact::prepare(&plan, &*run.configured_system()?, &rafture)?;
    let (budget, jobs) = (arguments.budget.0, arguments.jobs.unwrap_or_else(workers::processors));
    let runner = Runner { budget: Some(budget), failures_max: Some(1), ..Runner::new(jobs) };
    let search = Search::new(run);
    let ended = runner.run(repeat(()), |()| {
        let (results, _) = search.run_next(Duration::MAX)?;
        let (seed, verdict, seconds) = (results.seed, results.verdict, results.seconds);
        let failure = (verdict == Verdict::Invalid).then_some(results);
        runner.count(failure.is_some());
        Ok(((verdict, failure), format!("seed {seed}: {verdict} in {seconds:.1} s")))
    })?;
    let (verdicts, failures): (Vec<_>, Vec<_>) = ended.into_iter().unzip();
    let (runs, seconds) = (verdicts.len(), runner.spent().as_secs_f64());
    let Some(results) = failures.into_iter().flatten().next() else {
        let valid = verdicts.iter().filter(|&&verdict| verdict == Verdict::Valid).count();
        // Runs that prove nothing are no success.
        let verdict = if valid > 0 { Verdict::Valid } else { Verdict::worst(verdicts) };
        let object = json!({ "verdict": verdict, "runs": runs, "valid_runs": valid, "seconds": seconds });
        let text = format!("no failure in {runs} runs, of which {valid} are valid ({seconds:.0} s)");
        println!("{}", if arguments.run.json { object.to_string() } else { text });
        return Ok(verdict);
    };
    let folder = arguments.run.store.join(&results.name).join(&results.run);
    if arguments.run.pack {
        exact::pack(&folder)?;
    }
    let verdict = print_results(&folder, *results, arguments.run.json);
    if !arguments.run.json {
        println!("found in {runs} runs after {seconds:.0} s");
    }
    let left = budget.saturating_sub(runner.spent());
    // Shrinking makes more runs, and moves the link `latest`. A script with `--json` may replay that link next.
    if arguments.run.json || left.is_zero() {
        let command = as_started(&format!("rafture shrink {}", quoted(&folder.to_string_lossy())));
        let reason = if arguments.run.json { "with `--json`" } else { "after the end of `--budget`" };
        tracing::warn!("warning: the schedule is not shrunk {reason} (hint: {command})");
    } else {
        shrink::shrink_run(folder, Span(left))?;
    }
    Ok(verdict)
}
