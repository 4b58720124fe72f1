//! `rafture run` as a command: the arguments, the run in [`crate::run`], and its summary.

use rafture_checker::verdict::Verdict;
use rafture_reports::terminal;

use crate::command_line::as_started;
use crate::error::Error;
use crate::run::{Plan, RunArguments};
use crate::screen::screen;
use crate::{interrupt, run};

/// Makes one run and prints its results.
pub(crate) fn run(arguments: &RunArguments) -> Result<Verdict, Error> {
    let plan = Plan::new(arguments)?;
    run::process::prepare_run(plan.arguments.network.parse().map_err(Error::Argument)?);
    let stop = interrupt::watch(match arguments.exact {
        true => "the machine is switched off, and the run has no result",
        false => "all faults are healed, then the run is checked and reported",
    })?;
    let mut finished = run::run(&plan, std::env::current_exe()?, stop)?;
    if arguments.json {
        println!("{}", serde_json::to_string(&finished.results).expect("results are plain data"));
    } else {
        finished.results.command = as_started(&finished.results.command);
        println!("report: {}", finished.folder.path().join("report.html").display());
        print!("{}", terminal::summary(&finished.results, screen()));
    }
    Ok(finished.results.verdict)
}
