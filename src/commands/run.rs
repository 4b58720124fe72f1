//! `rafture run` as a command: the arguments, the run in [`crate::run`], and its summary.

use std::path::Path;

use rafture_checker::verdict::Verdict;
use rafture_reports::{Results, terminal};

use crate::command_line::as_started;
use crate::error::Error;
use crate::interrupt;
use crate::run::flags::Flag;
use crate::run::{self, Arguments, Finished, RunPlan};
use crate::screen::screen;

/// Makes the plan, and warns about the `typed` flags that it ignores.
pub(crate) fn plan(arguments: &Arguments, typed: &[Flag]) -> Result<RunPlan, Error> {
    let plan = RunPlan::new(arguments)?;
    run::warn(plan.warnings_for(typed, &*arguments.configured_system()?));
    Ok(plan)
}

/// Makes one run and prints its results. A dry run only prints its plan.
pub(crate) fn run(arguments: &Arguments, typed: &[Flag], is_dry: bool) -> Result<Verdict, Error> {
    let plan = plan(arguments, typed)?;
    if is_dry {
        print!("{}", plan.summary(&*arguments.configured_system()?)?);
        return Ok(Verdict::Valid);
    }
    plan.arguments.install()?;
    run::process::prepare_run(plan.arguments.local_network()?);
    let stop = interrupt::watch(match arguments.exact {
        true => "the VM is switched off, and the run has no result",
        false => "all faults are healed, then the run is checked and reported",
    })?;
    let Finished { results, folder } = run::make(&plan, std::env::current_exe()?, stop)?;
    Ok(print_results(folder.path(), results, arguments.json))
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
