//! Judges the history of a workload that a description defines: by its model, by its rules, and by its check program.
//!
//! `program` runs a check program, and `changes` tests the user's checker with histories that it has changed.

pub mod changes;
mod program;

use std::time::Duration;

use rafture_checker::check::{self, Limits, Outcome, Question};
use rafture_checker::consistency::Consistency;
use rafture_checker::counterexample::Counterexample;
use rafture_checker::history::{self, History};
use rafture_checker::summary::{Reason, ReasonKind};
use rafture_checker::verdict::Verdict;
use rafture_workloads::systems::described::own::{OwnModel, OwnWorkload, Ruling};

use crate::error::Error;
use crate::model_program::RunningModel;

/// What the rules and the check program say about a history.
#[derive(Default)]
pub struct Named {
    /// The first violation of each name.
    pub failures: Vec<Counterexample>,
    /// Why one of them could not judge.
    pub reason: Option<Reason>,
}

impl Named {
    pub fn of(workload: &OwnWorkload, history: &History, time_limit: Duration) -> Named {
        let (mut failures, mut wrong, mut unused) = (Vec::new(), None, None);
        for ruling in workload.rulings(history) {
            match ruling {
                Ruling::Kept => {}
                Ruling::Broken(failure) => failures.push(*failure),
                Ruling::Wrong(reason) => wrong = wrong.or(Some(reason)),
                Ruling::Unused(reason) => unused = unused.or(Some(reason)),
            }
        }
        match workload.check().map(|check| program::violations(check, history, time_limit)) {
            Some(Ok(found)) => failures.extend(found),
            Some(Err(reason)) => wrong = wrong.or(Some(reason)),
            None => {}
        }
        let wrong = wrong.map(|reason| Reason::new(ReasonKind::Harness, reason));
        Named { failures, reason: wrong.or(unused.map(|reason| Reason::new(ReasonKind::TooLittle, reason))) }
    }
}

/// All that judges one workload. Its model runs until this is dropped.
pub struct OwnChecker<'w> {
    workload: &'w OwnWorkload,
    program: Option<RunningModel>,
    time_limit: Duration,
}

impl<'w> OwnChecker<'w> {
    /// # Errors
    /// If one of its programs cannot start.
    pub fn start(workload: &'w OwnWorkload, time_limit: Duration) -> Result<OwnChecker<'w>, Error> {
        workload.check().map(program::require).transpose()?;
        let program = match workload.own_model() {
            Some(OwnModel::Program(program)) => Some(RunningModel::of(program, time_limit)?),
            _ => None,
        };
        Ok(OwnChecker { workload, program, time_limit })
    }

    /// The outcome has the first violation. An error says why a part could not judge, and then no other part has found a violation.
    pub fn check(&self, history: &History, limits: &Limits<'_>) -> Result<Outcome, String> {
        let modelled = match (&self.program, self.workload.own_model()) {
            (Some(program), _) => check::check_program(history, &mut program.model.lock(), limits),
            (None, Some(OwnModel::BuiltIn(model))) => {
                check::check(history, &Question::strongest(model), limits)
            }
            (None, _) => Ok(without_model(history)),
        };
        let Named { failures, reason } = Named::of(self.workload, history, self.time_limit);
        let mut outcome = match modelled {
            Ok(outcome) => Outcome { model: self.workload.judges(), ..outcome },
            Err(error) if failures.is_empty() => return Err(error.to_string()),
            Err(error) => Outcome { reason: Some(error.to_string()), ..without_model(history) },
        };
        outcome.anomalies.extend(failures.iter().map(|failure| (failure.anomaly.to_string(), 1)));
        outcome.failure = outcome.failure.or(failures.into_iter().next());
        match reason {
            _ if outcome.failure.is_some() => {
                outcome.verdict = Verdict::Invalid;
                outcome.reason = outcome.reason.or(reason.map(|reason| reason.sentence));
            }
            Some(Reason { kind: ReasonKind::Harness, sentence }) => return Err(sentence),
            Some(Reason { sentence, .. }) if outcome.verdict == Verdict::Valid => {
                (outcome.verdict, outcome.reason) = (Verdict::Vacuous, Some(sentence));
            }
            _ => {}
        }
        Ok(outcome)
    }
}

/// The outcome of a history in which no model has looked for violations.
pub(crate) fn without_model(history: &History) -> Outcome {
    let counted = || history.operations.iter().filter(|one| one.outcome != history::Outcome::Fail);
    Outcome {
        verdict: Verdict::Valid,
        model: String::new(),
        consistency: Consistency::Integrity.to_string(),
        scope: None,
        engine: "own checker".into(),
        operations: counted().count(),
        keys: counted().map(|one| one.key).collect::<std::collections::HashSet<_>>().len(),
        reason: None,
        anomalies: Default::default(),
        figures: Default::default(),
        holds: None,
        failure: None,
        witness: Vec::new(),
    }
}
