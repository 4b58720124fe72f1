//! A run inside of the tests of another project.

use std::path::PathBuf;

use rafture_checker::verdict::Verdict;
use rafture_reports::results::Results;
use tokio::sync::watch;

use super::{Arguments, Finished, RunPlan, make};

/// Makes a run inside of `cargo test`. It prints nothing. The run is in the store of `arguments`, as after `rafture run`.
///
/// A user who is not root needs a user namespace for it: `unshare --map-root-user cargo test`.
///
/// # Panics
/// If the verdict is not `valid`, or the run is not possible. The message has the reasons, the report, and the command that repeats
/// the run.
pub fn assert_valid(arguments: &Arguments) -> Results {
    let (_stop, stopped) = watch::channel(false);
    // Only built-in nodes need the program.
    let finished = RunPlan::new(arguments).and_then(|plan| make(&plan, PathBuf::from("rafture"), stopped));
    let Finished { results, folder } = finished.unwrap_or_else(|error| panic!("{error}"));
    let (verdict, reasons) = (results.verdict, results.reasons.join("\n"));
    let report = folder.path().join("report.html");
    assert!(
        verdict == Verdict::Valid,
        "{verdict}: {reasons}\nreport: {}\nrepeat: {}",
        report.display(),
        results.command
    );
    results
}
