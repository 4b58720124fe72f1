//! What the flags of `rafture run` mean, checked before anything starts. Stored as `plan.json`.
//!
//! The seed decides the operations and the schedule of the faults. It does not decide the timing of real processes, so the
//! same plan can have different results.
//!
//! `validation` refuses wrong flags, `faults` makes the schedule, `owed` lists what the run must test, `warnings` finds the flags that have no effect, and `summary` is the
//! output of `--dry-run`.

mod faults;
mod owed;
mod summary;
#[cfg(test)]
mod tests;
mod validation;
mod warnings;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rafture_nemesis::clean;
use rafture_nemesis::schedule::window::latest_ms;
use rafture_nemesis::schedule::{PlannedFault, Schedule, record};
use rafture_reports::RunFolder;
use rafture_reports::migrate::{File, Format};
use rafture_workloads::systems::{self, System, package};
use serde::{Deserialize, Serialize};

use super::arguments::{Arguments, TIME_LIMIT, pairs};
use super::flags::command_line;
use super::maelstrom;
use crate::error::Error;
pub(super) use faults::has_inferred_leader;
use faults::{choose_faults, unknown_role};
pub(crate) use owed::Item;
pub(crate) use owed::Owed;
use rafture_types::topology::Topology;

/// Name of the schedule in the folder of its run.
pub const SCHEDULE_FILE: &str = "schedule.toml";
/// Name of the part of it that `rafture shrink` has found.
pub const SHRUNK_FILE: &str = "shrunk.toml";

/// Everything that is needed to repeat a run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RunPlan {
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
    pub arguments: Arguments,
    /// Set if the run collects line coverage. It is not stored: a run that repeats this one may have a program without instruments.
    #[serde(skip)]
    pub coverage: Option<Arc<rafture_coverage::Setup>>,
}

impl RunPlan {
    /// The plan for `arguments`.
    ///
    /// # Errors
    /// When an argument is wrong, with a hint what to use instead.
    pub fn new(arguments: &Arguments) -> Result<RunPlan, Error> {
        let mut arguments = arguments.clone();
        let labels = pairs("label", &arguments.labels)?;
        maelstrom::options(&arguments)?;
        let system = arguments.configured_system()?;
        if let Some(machines) = arguments.machines()? {
            arguments.nodes = machines.len();
        }
        if let Some(found) = arguments.program.as_deref().and_then(systems::find_program) {
            arguments.program = Some(found);
        }
        let paths = arguments.program.iter_mut().chain(&mut arguments.upgrade_to);
        for archive in paths.filter(|path| path.is_dir()) {
            if let Some(found) = package::program_in(archive, arguments.system.without_version()) {
                *archive = found;
            }
        }
        validation::check_flags(&arguments, &*system)?;
        let schedule = faults::schedule(&mut arguments, &*system)?;
        validation::check_targets(&arguments, &*system)?;
        validation::check_schedule(&arguments, &schedule)?;
        Ok(RunPlan {
            rafture: env!("CARGO_PKG_VERSION").into(),
            command: command_line(&arguments),
            controller: clean::controller(),
            labels,
            schedule,
            arguments,
            coverage: None,
        })
    }

    /// The plan of a stored run.
    pub fn read(folder: &RunFolder) -> Result<RunPlan, Error> {
        Ok(File::Plan.read(&folder.path().join("plan.json"))?)
    }

    /// The content of `plan.json`.
    fn stored<'p>(&'p self, owes: &'p Owed) -> impl Serialize {
        #[derive(Serialize)]
        struct Stored<'p> {
            #[serde(flatten)]
            plan: &'p RunPlan,
            format: Format,
            owes: &'p Owed,
        }
        Stored { plan: self, format: Format, owes }
    }

    /// Stores the plan in the folder of its run.
    pub(super) fn write(&self, folder: &RunFolder, owed: &Owed) -> Result<(), Error> {
        let text = serde_json::to_vec_pretty(&self.stored(owed)).expect("a plan is plain data");
        Ok(folder.write_atomic("plan.json", &text)?)
    }

    /// The schedule of the stored run in `folder`, with the times that its faults had after all waits for the recovery.
    pub fn postponed_schedule(&self, folder: &RunFolder) -> Result<Schedule, Error> {
        let faults = folder.faults()?;
        let injected = |id| faults.iter().find(|fault| fault.id == id && fault.planned_ns > 0);
        let mut schedule = self.schedule.clone();
        for planned in &mut schedule.faults {
            // The leader was not known then, so the fault took a random node.
            let plain = planned.fault.without_role();
            if injected(planned.id).is_some_and(|fault| fault.label == plain.to_string()) {
                planned.fault = plain;
            }
        }
        if self.arguments.storm {
            // The run has left the schedule at its time limit.
            let last = faults.iter().filter_map(|fault| self.schedule.faults.get(fault.id as usize));
            let end_ms = last.map(PlannedFault::latest_end).max().unwrap_or(0);
            schedule = schedule.without(|planned| planned.at_ms >= end_ms);
            let end_ms = schedule.faults.iter().map(PlannedFault::latest_end).max().unwrap_or(1);
            return Ok(Schedule { end: Some(faults::end_at(Duration::from_millis(end_ms))), ..schedule });
        }
        let results = folder.results().ok();
        let began_ms = results.and_then(|results| results.figure(|figures| figures.began_ms)).unwrap_or(0);
        Ok(schedule.as_postponed(|id| Some((injected(id)?.planned_ns / 1_000_000).saturating_sub(began_ms))))
    }

    /// The nodes, and which of them must be healthy for the cluster to serve.
    pub fn topology(&self) -> Topology {
        Topology::new(self.arguments.nodes)
    }

    /// Whether the nodes run their self-checks. A run with `--rate` measures latency, so by default it has none unless another flag
    /// needs them.
    pub fn has_self_checks(&self) -> bool {
        let Arguments { system, hosts, rate, defect, fail_fast, audit_disks, .. } = &self.arguments;
        let is_needed = defect.is_some() || *fail_fast || *audit_disks == Some(true);
        let is_wanted = self.arguments.wants_self_checks().unwrap_or(rate.is_none() || is_needed);
        &**system == "rafture" && hosts.is_none() && is_wanted
    }

    /// A sentence if a fault names a role that no node reports. Such a fault is declined, so that no other node is taken for the role.
    pub(super) fn unknown_role(&self, system: &dyn System) -> Option<String> {
        unknown_role(&self.schedule, self.arguments.faults.as_ref(), &self.arguments, system)
    }

    /// Whether the user has left the pace of the faults to the suite. Then they follow the time that a restart takes.
    pub(super) fn has_open_pace(&self) -> bool {
        !self.is_steered()
            && self.arguments.faults.as_ref().is_some_and(|list| list.length_ms().is_none())
            && self.arguments.has_default_interval()
    }

    /// Whether it has situations or waits. Then it usually ends long before its time limit.
    pub fn is_steered(&self) -> bool {
        self.schedule.injected().count() < self.schedule.faults.len()
    }

    /// Whether its faults are those of a run without `--faults`. They are chosen again, so that the command of a run, which names them,
    /// repeats the verdict.
    fn has_default_faults(&self, system: &dyn System) -> bool {
        let chosen = || choose_faults(&self.arguments, system);
        self.arguments.faults.as_ref().is_some_and(|faults| chosen().is_ok_and(|chosen| chosen == *faults))
    }

    /// How long faults are injected.
    pub fn time_limit(&self) -> Duration {
        match self.arguments.storm {
            true => self.arguments.time_limit.unwrap_or(TIME_LIMIT).0,
            false => Duration::from_millis(latest_ms(&self.schedule)),
        }
    }

    /// About how long that takes on a healthy cluster, whose waits end early.
    pub fn usual_length(&self) -> Duration {
        let waits = self.schedule.faults.iter().filter(|one| one.fault.steers() && !one.fault.is_situation());
        let saved_ms =
            waits.filter(|_| !self.arguments.storm).map(|wait| wait.lasts_ms - (wait.lasts_ms / 4).min(2000));
        self.time_limit().saturating_sub(Duration::from_millis(saved_ms.sum()))
    }

    /// The plan for a run in `folder`. If the schedule came from a file, the command names the copy in `folder`, because the
    /// file can change.
    pub(super) fn in_folder(&self, folder: &Path) -> RunPlan {
        let arguments = match self.arguments.schedule_file {
            Some(_) => self.arguments.with_schedule(&folder.join(SCHEDULE_FILE)),
            None => self.arguments.clone(),
        };
        let (command, controller) = (command_line(&arguments), clean::controller());
        RunPlan { command, controller, arguments, ..self.clone() }
    }

    /// The text of the schedule file for a run in `folder`.
    pub(super) fn recorded(&self, folder: &Path) -> String {
        let command = command_line(&self.arguments.with_schedule(&folder.join(SCHEDULE_FILE)));
        record::write(&self.schedule, &format!("The faults of this run. To repeat it:\n{command}"))
    }
}
