//! Writes the reports of a described run, its results, and its entry in the index.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use rafture_checker::verdict::Verdict;
use rafture_reports::results::Results;
use rafture_reports::store::RunFolder;
use rafture_reports::{Index, RunView, write_reports, write_results};

use super::describe::Described;
use super::verdict::Evidence;
use super::{Keep, process};
use crate::error::Error;

/// A bug in a report must not lose the verdict, so the results are written in any case.
pub(super) fn write(folder: &RunFolder, evidence: &Evidence, described: Described) -> Result<Results, Error> {
    let Described { results, checked, timelines } = described;
    let view = RunView {
        results: &results,
        history: &evidence.record.history,
        checked: checked.as_ref(),
        faults: &evidence.faults,
        leaders: &evidence.leaders,
    };
    let is_read = results.verdict != Verdict::Valid
        || evidence.arguments.keep != Keep::Results && !process::is_disposable();
    let written =
        catch_unwind(AssertUnwindSafe(|| if is_read { write_reports(folder, &view) } else { Ok(()) }));
    // Last, because a run with results counts as complete.
    write_results(folder, &results)?;
    timelines.and(written).unwrap_or_else(|panic| resume_unwind(panic))?;
    Ok(results)
}

/// Adds a run with results to the index of its store.
pub(super) fn list(folder: &RunFolder) {
    if let Err(error) = Index::record(folder.path()) {
        tracing::warn!("{error}");
    }
}
