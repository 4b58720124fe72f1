//! `rafture run` as a command: the arguments, the run in [`crate::run`], and its summary.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use rafture_checker::verdict::Verdict;
use rafture_reports::line_coverage::PAGE;
use rafture_reports::{Results, Store, terminal};

use crate::command_line::as_started;
use crate::coverage::{self, CoverageFlags};
use crate::error::Error;
use crate::interrupt;
use crate::run::flags::{self, Flag};
use crate::run::{self, Arguments, Finished, RunPlan};
use crate::screen::screen;

/// Makes the plan, and warns about the `typed` flags that it ignores.
pub(crate) fn plan(arguments: &Arguments, typed: &[Flag]) -> Result<RunPlan, Error> {
    let plan = RunPlan::new(arguments)?;
    run::warn(plan.warnings_for(typed, &*arguments.configured_system()?));
    Ok(plan)
}

// The flags of the command that are no part of a plan. clap would show a doc comment as the description of the command.
#[derive(Debug, Args)]
pub(crate) struct CommandFlags {
    /// Print the plan; start nothing and write nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    coverage: CoverageFlags,
    /// Collect the counts for the process that has written this file
    #[arg(long, hide = true)]
    coverage_setup: Option<PathBuf>,
}

/// Makes one run and prints its results. A dry run only prints its plan.
pub(crate) fn run(arguments: &Arguments, typed: &[Flag], command: &CommandFlags) -> Result<Verdict, Error> {
    let mut plan = plan(arguments, typed)?;
    if command.dry_run {
        print!("{}", plan.summary(&*arguments.configured_system()?)?);
        return Ok(Verdict::Valid);
    }
    plan.arguments.install()?;
    let prepare = || command.coverage.prepare(&flags::of(&plan.arguments), &[], &arguments.store);
    let prepared = command.coverage.is_on().then(prepare).transpose()?;
    // A night has its results even without its counts.
    let of_parent = command.coverage_setup.as_deref().and_then(|file| {
        coverage::only_warning(coverage::read_setup(file).map_err(|error| error.to_string()))
    });
    plan.coverage = prepared.as_ref().map(|prepared| prepared.setup.clone()).or(of_parent).map(Arc::new);
    run::process::prepare_run(plan.arguments.local_network()?);
    let stop = interrupt::watch(match arguments.exact {
        true => "the VM is switched off, and the run has no result",
        false => "all faults are healed, then the run is checked and reported",
    })?;
    let Finished { results, folder } = run::make(&plan, std::env::current_exe()?, stop)?;
    let Some(lines) = prepared.and_then(|prepared| prepared.report(&folder)) else {
        return Ok(print_results(folder.path(), results, arguments.json));
    };
    run::hand_over(&Store::open(&arguments.store)?, folder.path());
    if arguments.json {
        let mut all = serde_json::to_value(&results).expect("results are plain data");
        all["line_coverage"] = serde_json::json!(lines);
        println!("{all}");
        return Ok(results.verdict);
    }
    println!("coverage: {}", folder.path().join(PAGE).display());
    let verdict = print_results(folder.path(), results, false);
    print!("{}", lines.terminal());
    Ok(verdict)
}

/// Prints the results of the run in `folder`, and returns its verdict.
pub(crate) fn print_results(folder: &Path, mut results: Results, is_json: bool) -> Verdict {
    if is_json {
        println!("{}", serde_json::to_string(&results).expect("results are plain data"));
    } else {
        results.command = as_started(&results.command);
        println!("report: {}", folder.join("report.html").display());
        print!("{}", terminal::summary(&results, screen()));
    }
    results.verdict
}
