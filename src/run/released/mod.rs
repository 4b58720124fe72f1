//! The forms in which releases have offered a run to other programs, and have stored it. Each is converted at once, so no other code needs them.
//!
//! | module | content |
//! |---|---|
//! | this file | [`Plan`], [`run`] and [`assert_valid`], for programs in Rust |
//! | `arguments` | [`RunArguments`], which has public fields and so cannot get a new one |
//! | `options` | the flags that these forms keep among the options of the system |
//! | `plan_file` | the keys of `plan.json` |
//! | `old_names` | names of the first release |

mod arguments;
pub(super) mod old_names;
pub(super) mod options;
mod plan_file;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use rafture_checker::verdict::Verdict;
use rafture_nemesis::schedule::Schedule;
use rafture_reports::results::Results;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::{Finished, RunPlan};
use crate::error::Error;
pub use arguments::RunArguments;

/// Everything that is needed to repeat a run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Plan {
    /// The version of rafture that made the plan.
    pub rafture: String,
    /// The command that repeats the run.
    pub command: String,
    /// `pid:starttime` of the process that makes the run. If that process is dead, a run without results was aborted.
    pub controller: String,
    /// Labels for reports and lists.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Which fault is injected when, and when the run ends.
    pub schedule: Schedule,
    /// The flags of the run. Faults that depend on the machine are filled in.
    #[serde(flatten)]
    pub arguments: RunArguments,
}

impl Plan {
    /// The plan for `arguments`.
    ///
    /// # Errors
    /// When an argument is wrong, with a hint what to use instead.
    pub fn new(arguments: &RunArguments) -> Result<Plan, Error> {
        let RunPlan { rafture, command, controller, labels, schedule, arguments, .. } =
            RunPlan::new(&arguments.current())?;
        Ok(Plan { rafture, command, controller, labels, schedule, arguments: RunArguments::of(arguments) })
    }

    /// How long faults are injected.
    pub fn time_limit(&self) -> Duration {
        self.current().time_limit()
    }

    fn current(&self) -> RunPlan {
        let Plan { rafture, command, controller, labels, schedule, arguments } = self.clone();
        RunPlan {
            rafture,
            command,
            controller,
            labels,
            schedule,
            arguments: arguments.current(),
            coverage: None,
        }
    }
}

/// Makes the run of `plan`. `rafture` is the program that is started for built-in nodes. When `stop` becomes true, the run
/// heals all faults and ends early; it is checked and reported like any other.
///
/// A cluster that does not start is a result too, with the verdict `harness`.
///
/// # Errors
/// When this machine does not have what the run needs, or the store cannot be written.
pub fn run(plan: &Plan, rafture: PathBuf, stop: watch::Receiver<bool>) -> Result<Finished, Error> {
    super::make(&plan.current(), rafture, stop)
}

/// Makes a run inside of `cargo test`. It prints nothing. The run is in the store of `arguments`, as after `rafture run`.
///
/// A user who is not root needs a user namespace for it: `unshare --map-root-user cargo test`.
///
/// # Panics
/// If the verdict is not `valid`, or the run is not possible. The message has the reasons, the report, and the command that repeats
/// the run.
pub fn assert_valid(arguments: &RunArguments) -> Results {
    let (_stop, stopped) = watch::channel(false);
    // Only built-in nodes need the program.
    let finished = Plan::new(arguments).and_then(|plan| run(&plan, PathBuf::from("rafture"), stopped));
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
