//! The end of `rafture doctor`: each own workload gets a short run without faults, and its checker gets that history with wrong results.

use std::path::Path;
use std::time::Duration;

use rafture_checker::verdict::Verdict;
use rafture_workloads::systems::described::own::OwnWorkload;
use rafture_workloads::systems::described::smoke_test::PartResult;
use rafture_workloads::workload::Workload;
use tokio::sync::watch;

use super::{Examination, plan};
use crate::command_line::{as_started, quoted};
use crate::error::Error;
use crate::own_checker::OwnChecker;
use crate::own_checker::changes::Sight;
use crate::run::flags::Flag;
use crate::run::history::read_values;

impl Examination<'_> {
    /// The run has a new cluster, because a checker expects an empty one.
    pub(super) fn try_workload(
        &mut self,
        workload: &OwnWorkload,
        store: &Path,
        stop: &watch::Receiver<bool>,
    ) -> Result<(), Error> {
        let (system, name) = (self.trial.system(), workload.name());
        // A client process spends its first seconds on its connections.
        let time = if system.profile().client_command.is_empty() { "3s" } else { "6s" };
        let flags =
            [Flag::new("time-limit", time), Flag::new("recovery-time", "100ms"), Flag::new("keep", "all")];
        let plan = plan(&*system, Some(name), store, &flags)?;
        let finished = match crate::run::make(&plan, std::env::current_exe()?, stop.clone()) {
            _ if *stop.borrow() => return Err(Error::Interrupted),
            Ok(finished) => finished,
            Err(error) => {
                self.show(PartResult::new(name, Err(error.to_string())));
                return Ok(());
            }
        };
        let (results, folder) = (&finished.results, finished.folder.path());
        if results.verdict != Verdict::Valid {
            let mut failed = PartResult::new(
                name,
                Err(format!("a run without faults is {}: {}", results.verdict, results.reasons.join("; "))),
            );
            let again = as_started(&format!("rafture check {}", quoted(&folder.to_string_lossy())));
            failed
                .transcript
                .push(format!("after a change of the checker, this judges the same history: {again}"));
            self.show(failed);
            return Ok(());
        }
        let began_ms = results.figure(|figures| figures.began_ms).unwrap_or(0);
        self.trial.late_write(Duration::from_millis(began_ms)).into_iter().for_each(|late| self.show(late));
        let history = read_values(&folder.join("history.jsonl"), None, true)?;
        let passed =
            format!("{} operations without faults pass {}", history.operations.len(), workload.judges());
        self.show(PartResult::new(name, Ok(passed)));
        let checker = OwnChecker::start(workload, plan.arguments.check_time_limit.0)?;
        let Sight { rejected, accepted } = checker.sight(&history);
        if rejected.is_empty() {
            crate::run::warn([format!(
                "the checker of `{name}` has accepted every changed result, so it may never find a bug (hint: let it compare the results of `{}`)",
                accepted.join("`, `")
            )]);
            return Ok(());
        }
        let others = if accepted.is_empty() {
            String::new()
        } else {
            format!(", but none of `{}`", accepted.join("`, `"))
        };
        self.show(PartResult::new(
            "its checker",
            Ok(format!("it rejects a changed result of `{}`{others}", rejected.join("`, `"))),
        ));
        Ok(())
    }
}
