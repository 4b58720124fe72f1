//! Reads what one run has shown. [`Proof::verdict`] says whether it proves anything, and the known failures mean the same as in a night.

use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::Facts;
use rafture_reports::campaign::failures::{Accepted, Example};
use rafture_reports::campaign::signature::Symptom;
use rafture_reports::campaign::verdict::Meaning;
use rafture_reports::comparison::{Observation, Role, Samples, Service, Side, Sighting};
use rafture_reports::fault::FaultSpan;
use rafture_reports::measure::RunHistory;
use rafture_reports::results::findings::{Proof, State};
use rafture_reports::{Results, RunFolder};

use super::recipe::Failure;
use crate::batch::campaign::features;
use crate::error::Error;
use crate::run::history::read_history;
use crate::run::{RunArguments, quiet};

/// A read has missed a write, and the run has no evidence for one of the [`MISSED_WRITES`].
const LOST_OR_STALE: &str = "history/lost-or-stale";
const MISSED_WRITES: [&str; 2] = ["history/lost-write", "history/stale-read"];

/// What a comparison looks for.
pub(super) struct Question<'a> {
    /// Without one, the times are compared.
    pub(super) failure: Option<&'a Failure>,
    pub(super) accepted: &'a [Accepted],
}

/// A run that has ended.
pub(super) struct Run<'a> {
    pub(super) side: Side,
    pub(super) arguments: &'a RunArguments,
    pub(super) results: &'a Results,
    pub(super) faults: &'a [FaultSpan],
    /// Its verdict for people.
    pub(super) sentence: &'a str,
    /// Whether it ran beside other clusters on an overloaded machine.
    pub(super) was_crowded: bool,
    /// Whether the comparison has told it to stop.
    pub(super) is_stopped: bool,
}

impl Question<'_> {
    pub(super) fn observe(&self, run: &Run<'_>, folder: &RunFolder) -> Result<Observation, Error> {
        let (results, path) = (run.results, folder.path().join("history.jsonl"));
        let history = if path.exists() { read_history(&path)? } else { RunHistory::default() };
        let has_started = history.requests().next().is_some();
        let symptoms = self.symptoms(run);
        // That a commit does not start says nothing about its behaviour.
        let is_listed = |(_, role): &&(Symptom, Role)| has_started || *role == Role::Failure;
        let sighting = |(symptom, role): &(Symptom, Role)| Sighting {
            side: run.side,
            signature: symptom.signature.clone(),
            sentence: symptom.sentence.clone(),
            is_starved: symptom.is_starved,
            role: *role,
            runs: 1,
            example: format!("{}/{}", results.name, results.run),
        };
        Ok(Observation {
            has_started,
            violations: symptoms.iter().filter(is_listed).map(sighting).collect(),
            obstacle: if has_started {
                self.obstacle(&Proof::of(results), &symptoms)
            } else {
                Some(run.sentence.into())
            },
            samples: if self.failure.is_none() { Samples::of(results, &history) } else { Samples::default() },
            // A fix may have to refuse what the old build has answered wrongly under a fault.
            service: Service::of(&history, if self.failure.is_some() { run.faults } else { &[] }),
        })
    }

    fn symptoms(&self, run: &Run<'_>) -> Vec<(Symptom, Role)> {
        let features = features::of_run(run.arguments, features::effective(run.faults, run.results.verdict));
        let facts = Facts { example: Example { features, ..Example::default() }, ..Facts::default() };
        let mut all = Symptom::all(run.results, run.faults);
        // A stopped run had no time to tell a lost write from a stale read, and one of them may be accepted.
        all.retain(|one| !run.is_stopped || one.signature != LOST_OR_STALE);
        let with_role = |mut symptom: Symptom| {
            let is_accepted = matches!(Meaning::of(&symptom, &facts, self.accepted), Meaning::Accepted(_));
            let role = self.role(&symptom, is_accepted);
            // The old build is known to have the failure.
            let is_expected = run.side == Side::Old && role == Role::Failure;
            if !is_expected && run.was_crowded {
                quiet::doubt_time_limits(run.results, std::slice::from_mut(&mut symptom));
            }
            (symptom, role)
        };
        all.into_iter().map(with_role).collect()
    }

    fn role(&self, symptom: &Symptom, is_accepted: bool) -> Role {
        let is_renamed = |Failure { signature, has_earlier_name, .. }: &Failure| {
            *has_earlier_name && symptom.earlier.iter().chain(&symptom.corrected).any(|one| one == signature)
                || signature == LOST_OR_STALE && MISSED_WRITES.contains(&&*symptom.signature)
        };
        match self.failure {
            Some(failure) if failure.signature == symptom.signature => Role::Failure,
            _ if is_accepted => Role::Accepted,
            Some(failure) if is_renamed(failure) => Role::Failure,
            _ => Role::Open,
        }
    }

    /// Why the run is not `valid` even without the violations that are certain, or why it cannot have seen the failure.
    fn obstacle(&self, proof: &Proof, symptoms: &[(Symptom, Role)]) -> Option<String> {
        let open = symptoms.iter().filter(|(_, role)| *role != Role::Accepted);
        let mut starved = open.map(|(symptom, _)| symptom).filter(|symptom| symptom.is_starved);
        if proof.verdict(starved.clone()) != Verdict::Valid {
            let reason = starved.next().map(|one| &one.sentence).or(proof.obstacle().map(|one| &one.reason));
            return Some(reason.cloned().unwrap_or_else(|| "no check has proved anything".into()));
        }
        let Failure { signature, check, .. } = self.failure?;
        let is_hidden = proof.checks.get(check) == Some(&State::Unjudged)
            || MISSED_WRITES.contains(&&**signature)
                && symptoms.iter().any(|(one, _)| one.signature == LOST_OR_STALE);
        is_hidden.then(|| format!("another violation may have hidden `{signature}`"))
    }
}
