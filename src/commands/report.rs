//! `rafture report`: builds the reports of a stored run again. The verdict does not change.

use std::path::PathBuf;

use clap::Args;
use rafture_checker::verdict::Verdict;
use rafture_reports::{RunFolder, RunView, write_reports};

use super::run::print_results;
use crate::error::Error;
use crate::run::history::{read_checked, read_history};
use crate::run::{seen_leaders, traces};

/// Build the reports of a stored run again
#[derive(Debug, Args)]
pub(crate) struct ReportArguments {
    /// Folder of the run, or a link to it
    #[arg(default_value = "runs/latest")]
    run: PathBuf,
}

/// Builds the reports again and prints the summary.
pub(crate) fn report(arguments: &ReportArguments) -> Result<Verdict, Error> {
    let folder = RunFolder::open(&arguments.run)?;
    let path = folder.path();
    let history_file = path.join("history.jsonl");
    if !path.join("results.json").exists() {
        let (run, history) = (path.display(), history_file.display());
        let message = format!("the run `{run}` did not finish (hint: rafture check {history})");
        return Err(Error::Argument(message));
    }
    let (results, faults) = (folder.results()?, folder.faults()?);
    let leaders = traces::leader_changes(&traces::of_run(path, results.nodes), results.clock_start_ns);
    let leaders = seen_leaders::shown(path, leaders);
    let (history, checked) = (read_history(&history_file)?, read_checked(&history_file, &results));
    let (history, checked) = (&history, checked.as_ref());
    write_reports(
        &folder,
        &RunView { results: &results, history, checked, faults: &faults, leaders: &leaders },
    )?;
    if let Some(summary) = rafture_coverage::stored_summary(path) {
        crate::coverage::add_to_summary(&folder, &summary);
    }
    Ok(print_results(path, results, false))
}
