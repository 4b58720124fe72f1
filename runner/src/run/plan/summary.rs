//! What `rafture run --dry-run` prints. It has no verdict, because nothing was tested.

use rafture_nemesis::schedule::PlannedFault;
use rafture_workloads::systems::System;
use serde_json::json;

use super::{RunPlan, owed};
use crate::command_line::as_started;
use crate::duration::Span;
use crate::error::Error;
use crate::run::{Arguments, ending, maelstrom, observation, verdict};

impl RunPlan {
    /// The plan for a reader. With `--json`, it is the content of `plan.json` and the key `checkers`.
    pub fn summary(&self, system: &dyn System) -> Result<String, Error> {
        let (checkers, owed) = (self.checkers(system)?, self.owed(system)?);
        if self.arguments.json {
            let mut object = json!(self.stored(&owed));
            object["checkers"] = json!(checkers);
            return Ok(format!("{object}\n"));
        }
        let Arguments { system, nodes, workload, seed, recovery_time, .. } = &self.arguments;
        let faults: Vec<String> = self.schedule.faults.iter().map(PlannedFault::describe).collect();
        let rows = [
            ("system", system.to_string()),
            ("nodes", nodes.to_string()),
            ("workload", workload.clone()),
            ("checks", checkers.join(", ")),
            ("owes", owed::describe(&owed)),
            ("seed", seed.to_string()),
            ("time", format!("{}, then {recovery_time} to recover", Span(self.time_limit()))),
            ("faults", if faults.is_empty() { "none".into() } else { faults.join("\n          ") }),
            ("command", as_started(&self.command)),
        ];
        let missing = self.arguments.packages()?.into_iter().filter(|package| !package.is_installed());
        let rows = missing.map(|package| ("installs", package.describe())).chain(rows);
        Ok(rows.map(|(name, value)| format!("{name:<10}{value}\n")).collect())
    }

    /// What will judge the system. The checkers that judge the run itself, such as `faults`, are left out.
    fn checkers(&self, system: &dyn System) -> Result<Vec<String>, Error> {
        let (arguments, mut checkers) = (&self.arguments, Vec::new());
        for workload in arguments.workloads()? {
            checkers.push(match arguments.model.as_deref() {
                Some(program) => format!("linearizable ({program})"),
                None if let Some(own) = workload.as_own() => {
                    format!("{} ({})", own.judges(), workload.name())
                }
                None => format!("{} ({})", arguments.consistency_of(workload.model()), workload.name()),
            });
        }
        checkers.extend(["crashes", "liveness", "recovery", "nodes"].map(String::from));
        let optional = [
            (verdict::DURABILITY, ending::writes_once(arguments, system, &arguments.workloads()?)),
            (verdict::INVARIANTS, arguments.reads_traces(system)),
            ("self-checks", self.has_self_checks()),
            ("observer", observation::is_observed(arguments, system)),
            (
                "replicas",
                arguments.has_observer() && observation::can_compare_replicas(system, arguments.nodes),
            ),
            ("availability", maelstrom::options(arguments)?.is_some_and(|all| all.is_totally_available)),
            ("checks", arguments.checks.is_some()),
            (verdict::IMAGES, arguments.crash_images.is_some()),
        ];
        checkers.extend(optional.into_iter().filter(|(_, is_on)| *is_on).map(|(name, _)| name.into()));
        Ok(checkers)
    }
}
