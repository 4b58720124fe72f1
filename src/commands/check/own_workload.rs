//! `check` on the history of an own workload. Its description has the checker, so a corrected one needs no new run.

use std::path::Path;

use rafture_checker::check::Limits;
use rafture_checker::consistency::Consistency;
use rafture_checker::history::{Datum, Reader};
use rafture_checker::models::ModelKind;
use rafture_checker::verdict::Verdict;
use rafture_reports::migrate;
use rafture_workloads::systems::described::Described;
use rafture_workloads::systems::described::own::{OwnModel, OwnWorkload};
use rafture_workloads::systems::{self, package};
use rafture_workloads::workload::{self, Workload};

use super::budget::Budget;
use super::{Answer, CheckArguments, doubts, memory_bytes};
use crate::error::{Error, require, shown};
use crate::history_reader::{self, ReadingLimits, Stopped, folder_of_run};
use crate::own_checker::OwnChecker;
use crate::run::history::read_part;

/// The own workloads of one history.
pub(super) struct OwnWorkloads {
    all: Vec<OwnWorkload>,
    /// Whether its run has had several workloads. Then each event names its own.
    is_mixed: bool,
}

impl OwnWorkloads {
    /// Those of the run that has recorded a file, or those of the flags. `None` if a model is to judge the file as a whole.
    pub(super) fn of(file: &Path, arguments: &CheckArguments) -> Result<Option<OwnWorkloads>, Error> {
        let path = folder_of_run(file).map(|folder| folder.join("plan.json"));
        path.as_deref().map(migrate::refuse_later).transpose()?;
        // Another program may have written a file of this name.
        let plan: serde_json::Value =
            path.and_then(|path| migrate::File::Plan.read(&path).ok()).unwrap_or_default();
        let recorded =
            Vec::from_iter(plan["workload"].as_str().into_iter().flat_map(|names| names.split(',')));
        let mut names = arguments.workload.as_deref().map_or_else(|| recorded.clone(), |name| vec![name]);
        names.retain(|name| workload::named(name).is_err() || arguments.workload.is_some());
        let Some(system) = arguments.system.as_deref().or(plan["system"].as_str()) else {
            let message = "`--workload` needs the description that defines it (hint: --system FILE.toml)";
            return require(arguments.workload.is_none(), message).map(|()| None);
        };
        let is_of_rafture = systems::described::is_description(system);
        if arguments.system.is_none() && (names.is_empty() || !is_of_rafture || arguments.model != "auto") {
            return Ok(None);
        }
        let description = package::split(system).0;
        require(
            Path::new(description).exists(),
            &format!(
                "{}: there is no description `{description}` here (hint: --system names that file)",
                shown(file)
            ),
        )?;
        let mut all = systems::named(description)
            .map_err(Error::Argument)?
            .described()
            .map_or_else(Vec::new, Described::workloads);
        let known = Vec::from_iter(all.iter().map(Workload::name)).join(", ");
        all.retain(|one| names.is_empty() || names.contains(&one.name()));
        let hint = if known.is_empty() {
            "it needs `[workloads.NAME]`".into()
        } else {
            format!("--workload with one of {known}")
        };
        require(
            all.len() == names.len().max(1),
            &format!("{}: `{description}` does not say which checker judges it (hint: {hint})", shown(file)),
        )?;
        for (flag, is_given) in [
            ("--consistency", arguments.consistency.is_some()),
            ("--initial", arguments.initial.is_some()),
            ("--witness", arguments.witness.is_some()),
        ] {
            require(
                !is_given,
                &format!("`{flag}` does not work with the checker of a description (hint: add --model)"),
            )?;
        }
        let others =
            Vec::from_iter(recorded.iter().copied().filter(|name| all.iter().all(|one| one.name() != *name)));
        if recorded.len() > 1 && arguments.workload.is_none() && !others.is_empty() {
            tracing::warn!("{}: not checked again: the built-in `{}`", shown(file), others.join("`, `"));
        }
        Ok(Some(OwnWorkloads { all, is_mixed: recorded.len() > 1 }))
    }

    /// The answer for the workload with the worst verdict.
    pub(super) fn check(
        &self,
        file: &Path,
        question: &super::Question,
        arguments: &CheckArguments,
        budget: &Budget,
    ) -> Result<Result<Answer, Stopped>, Error> {
        let (memory_bytes, mut answers) = (memory_bytes(arguments), Vec::new());
        for workload in &self.all {
            let limits = ReadingLimits { memory_bytes, may_continue: &|_| !budget.is_spent() };
            let reader =
                |format| Reader::verbatim(format).with_fields(arguments.map.clone().unwrap_or_default());
            let recorded = match folder_of_run(file).filter(|_| self.is_mixed) {
                Some(folder) => Ok(read_part(&folder.join("history.jsonl"), workload.name(), true)?),
                None => history_reader::read_within(file, question.format, &limits, reader)?,
            };
            let recorded = match recorded {
                Ok(recorded) => recorded,
                Err(stopped) => return Ok(Err(stopped)),
            };
            let history = &recorded.history;
            budget.note_read(history.operations.len());
            if let Some((_, f)) = history.names().find(|(_, f)| !workload.operations().contains(f)) {
                let name = workload.name();
                return Err(Error::Argument(format!(
                    "{}: the workload `{name}` has no operation `{f}` (hint: --workload, or add it to the description)",
                    shown(file)
                )));
            }
            let limits = Limits {
                out_of_time: &|| budget.is_spent(),
                memory_bytes: Some(memory_bytes.saturating_sub(history.memory_bytes())),
                threads: arguments.threads,
                witness: false,
            };
            // A program that hangs must be an error, and not a check that took too long.
            let checker = OwnChecker::start(workload, arguments.time_limit.0 / 2)?;
            let unjudged = |reason| Error::Argument(format!("{}: could not judge: {reason}", shown(file)));
            let mut outcome = checker.check(history, &limits).map_err(unjudged)?;
            let consistency = outcome.consistency.parse().unwrap_or(Consistency::Linearizable);
            doubts::vacuity(&mut outcome, history, built_in_model(workload), consistency);
            doubts::last_line(&mut outcome, &recorded);
            let flags = format!("--workload {}", workload.name());
            let flags =
                arguments.system.iter().fold(flags, |flags, system| format!("--system {system} {flags}"));
            answers.push(Answer {
                recorded,
                model: None,
                consistency,
                initial: Some(Datum::NULL),
                outcome,
                flags: Some(flags),
            });
        }
        let worst = Verdict::worst(answers.iter().map(|answer| answer.outcome.verdict));
        Ok(Ok(answers
            .into_iter()
            .find(|answer| answer.outcome.verdict == worst)
            .expect("there is a workload")))
    }
}

/// The built-in model of a workload, if nothing else judges it.
fn built_in_model(workload: &OwnWorkload) -> Option<ModelKind> {
    match workload.own_model() {
        Some(OwnModel::BuiltIn(model)) if workload.judges() == model.to_string() => Some(model),
        _ => None,
    }
}
