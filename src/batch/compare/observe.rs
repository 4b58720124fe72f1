//! Reads what one run has shown. [`CheckSummary::verdict`] says whether it proves anything, and the known failures mean the same as in a night.

use rafture_checker::summary::{CheckState, CheckSummary};
use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::failures::Accepted;
use rafture_reports::comparison::{Role, Samples, Service, Side, Sighting};
use rafture_reports::fault::FaultSpan;
use rafture_reports::measure::RunHistory;
use rafture_reports::results::violations::Violation;
use rafture_reports::{Results, RunFolder};
use rafture_workloads::workload;

use super::answer::Observation;
use super::recipe::StoredFailure;
use crate::batch::triage::{accepting_line, lines_for};
use crate::error::Error;
use crate::run::Arguments;
use crate::run::features;
use crate::run::history::read_history;

/// A read has missed a write, and the run has no evidence for one of the [`MISSED_WRITES`].
const LOST_OR_STALE: &str = "history/lost-or-stale";
const MISSED_WRITES: [&str; 2] = ["history/lost-write", "history/stale-read"];

/// What a comparison looks for.
pub(super) struct Question<'a> {
    /// Without one, the times are compared.
    pub(super) failure: Option<&'a StoredFailure>,
    pub(super) accepted: &'a [Accepted],
}

/// A run that has ended.
pub(super) struct Run<'a> {
    pub(super) side: Side,
    pub(super) arguments: &'a Arguments,
    pub(super) results: &'a Results,
    pub(super) faults: &'a [FaultSpan],
    /// Its verdict for people.
    pub(super) sentence: &'a str,
    /// Whether the comparison has told it to stop.
    pub(super) is_stopped: bool,
}

/// How the operations of a run have ended, without those that one of the `faults` may have hit.
pub(super) fn service(results: &Results, history: &RunHistory, faults: &[FaultSpan]) -> Service {
    let is_own = workload::named(&results.workload).is_err();
    let mut service = Service::of(history, faults, is_own);
    results
        .failures()
        .iter()
        .for_each(|(_, failure)| service.blame(failure.operations.iter().map(|one| &*one.f)));
    service
}

impl Question<'_> {
    pub(super) fn observe(&self, run: &Run<'_>, folder: &RunFolder) -> Result<Observation, Error> {
        let (results, path) = (run.results, folder.path().join("history.jsonl"));
        let history = if path.exists() { read_history(&path)? } else { RunHistory::default() };
        let has_started = history.requests().next().is_some();
        let violations = self.violations(run);
        // That a commit does not start says nothing about its behaviour.
        let is_listed = |(_, role): &&(Violation, Role)| has_started || *role == Role::Failure;
        let sighting = |(found, role): &(Violation, Role)| Sighting {
            side: run.side,
            signature: found.signature(),
            sentence: found.sentence(),
            is_starved: found.excuse.is_some(),
            role: *role,
            has_moved: *role == Role::Failure
                && self.failure.is_some_and(|one| found.has_moved_from(&one.signature)),
            runs: 1,
            example: format!("{}/{}", results.name, results.run),
        };
        Ok(Observation {
            has_started,
            violations: violations.iter().filter(is_listed).map(sighting).collect(),
            obstacle: if has_started {
                self.obstacle(&results.summary(), &violations)
            } else {
                Some(run.sentence.into())
            },
            samples: if self.failure.is_none() { Samples::of(results, &history) } else { Samples::default() },
            // A fix may have to refuse what the old build has answered wrongly under a fault.
            service: service(results, &history, if self.failure.is_some() { run.faults } else { &[] }),
        })
    }

    fn violations(&self, run: &Run<'_>) -> Vec<(Violation, Role)> {
        let features = features::of_run(run.arguments, features::effective(run.faults, run.results));
        let mut all = run.results.violations();
        let lines = lines_for(&all, self.accepted);
        // A stopped run had no time to tell a lost write from a stale read, and one of them may be accepted.
        all.retain(|one| !run.is_stopped || one.signature() != LOST_OR_STALE);
        let with_role = |found: Violation| {
            let is_accepted = accepting_line(&found, &features, &lines).is_some();
            let role = self.role(&found, is_accepted);
            (found, role)
        };
        all.into_iter().map(with_role).collect()
    }

    fn role(&self, found: &Violation, is_accepted: bool) -> Role {
        let is_renamed = |StoredFailure { signature, old_name, .. }: &StoredFailure| {
            old_name.as_ref().is_some_and(|name| name.fits(found))
                || signature == LOST_OR_STALE && MISSED_WRITES.contains(&&*found.signature())
        };
        // A line at which the failed run has panicked too is another place.
        let has_moved = |StoredFailure { signature, reference, .. }: &StoredFailure| {
            let is_other = reference.signatures.iter().any(|one| found.has_signature(one));
            (found.has_moved_from(signature) || found.words() == *signature) && !is_other
        };
        match self.failure {
            Some(failure) if found.has_signature(&failure.signature) => Role::Failure,
            _ if is_accepted => Role::Accepted,
            Some(failure) if is_renamed(failure) || has_moved(failure) => Role::Failure,
            _ => Role::Open,
        }
    }

    /// Why the run is not `valid` even without the violations that are certain, or why it cannot have seen the failure.
    fn obstacle(&self, proof: &CheckSummary, violations: &[(Violation, Role)]) -> Option<String> {
        let open = violations.iter().filter(|(_, role)| *role != Role::Accepted);
        let mut starved = open.map(|(found, _)| found).filter(|found| found.excuse.is_some());
        if proof.verdict(starved.clone()) != Verdict::Valid {
            let reason =
                starved.next().map(Violation::sentence).or(proof.reason().map(|one| one.sentence.clone()));
            return Some(reason.unwrap_or_else(|| "no check has proved anything".into()));
        }
        let StoredFailure { signature, check, .. } = self.failure?;
        let is_hidden = proof.checks.get(check) == Some(&CheckState::Inconclusive)
            || MISSED_WRITES.contains(&&**signature)
                && violations.iter().any(|(one, _)| one.signature() == LOST_OR_STALE);
        is_hidden.then(|| format!("another violation may have hidden `{signature}`"))
    }
}

#[cfg(test)]
mod tests {
    use rafture_reports::comparison::Repeats;
    use rafture_reports::results::violations::{self, Kind};
    use rafture_workloads::operation::{Completion, Operation, Unexpected};

    use super::super::answer::{Evidence, Reference};
    use super::*;

    fn failure(signature: &str) -> StoredFailure {
        StoredFailure {
            signature: signature.into(),
            check: "history".into(),
            old_name: None,
            reference: Reference::default(),
            recipe: Arguments::default(),
            known: Repeats::default(),
            file: "x".into(),
        }
    }

    fn found(name: &str) -> Violation {
        Violation::new(Kind::History, name, "")
    }

    #[test]
    fn the_failure_counts_under_each_of_its_names() {
        let [lost, stale] = MISSED_WRITES;
        let seen = found(violations::LOST_WRITE);
        for (wanted, is_accepted, role) in [
            (lost, true, Role::Failure),
            (stale, false, Role::Open),
            (LOST_OR_STALE, false, Role::Failure),
            (LOST_OR_STALE, true, Role::Accepted),
        ] {
            let question = Question { failure: Some(&failure(wanted)), accepted: &[] };
            assert_eq!(question.role(&seen, is_accepted), role, "{wanted} {is_accepted}");
        }
    }

    #[test]
    fn an_accepted_violation_must_not_hide_the_failure() {
        let question = Question { failure: Some(&failure(MISSED_WRITES[0])), accepted: &[] };
        for (state, name, is_hidden) in [
            (CheckState::Failed, violations::STALE_READ, false),
            (CheckState::Failed, violations::LOST_OR_STALE, true),
            (CheckState::Inconclusive, violations::STALE_READ, true),
        ] {
            let checks = [("history".into(), state), ("other".into(), CheckState::Passed)].into();
            let proof = CheckSummary { checks, reasons: Vec::new(), work: Some(1.0) };
            assert_eq!(
                question.obstacle(&proof, &[(found(name), Role::Accepted)]).is_some(),
                is_hidden,
                "{name}"
            );
        }
    }

    #[test]
    fn a_mismatch_is_service_and_a_refusal_is_not() {
        let run = |end: Completion| {
            let events = [None, Some(&end)].map(|end| Operation::cas("x", 1, 2).event(5, 0, end));
            let lines = events.map(|event| serde_json::json!(event).to_string() + "\n").concat();
            let history = RunHistory::read(lines.as_bytes()).expect("a history");
            Observation { service: Service::of(&history, &[], false), ..Observation::default() }
        };
        let mut both = Evidence::default();
        both.add_pair(Some(run(Unexpected.into())), run(Completion::Fail("503".into())));
        assert_eq!(
            serde_json::json!(both.comparison)["shares"]["cas"],
            serde_json::json!({"old": 1.0, "new": 0.0, "pairs": 1})
        );
    }
}
