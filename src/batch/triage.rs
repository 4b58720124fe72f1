//! What a violation means for a night or a comparison.
//!
//! [`Triaged::new`] is the only place that decides about a violation, and [`Triaged::verdict`] hands those that stay open to the
//! summary of the run's checks. The search, the limit of failures, the pages and the exit code ask these two.

use rafture_checker::summary::CheckSummary;
use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::failures::Accepted;
use rafture_reports::campaign::{Entry, Features, Remainder, is_conclusive};
use rafture_reports::results::violations::Violation;
use rafture_reports::{capitalized, migrate};

/// What a violation means for its night.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Triage {
    /// The night is `invalid`.
    Failure,
    /// This line of the known failures accepts it.
    Accepted(usize),
    /// A time limit was missed on a starved machine. Without a second try, the night is `harness`.
    NeedsRetry,
    /// The same, but its second try has passed.
    Refuted,
}

/// A run with the meaning of each of its violations.
#[derive(Debug)]
pub struct Triaged<'r> {
    pub(crate) entry: &'r Entry,
    meanings: Vec<Triage>,
}

/// The lines of the user's file as they apply to the violations of one run.
pub(crate) fn lines_for(violations: &[Violation], accepted: &[Accepted]) -> Vec<Accepted> {
    migrate::known_failures(accepted, &Vec::from_iter(violations)).lines
}

/// The position of the line that accepts a violation in a run with these features.
pub(crate) fn accepting_line(found: &Violation, features: &Features, lines: &[Accepted]) -> Option<usize> {
    let find = |signature: String| Accepted::find(lines, &signature, features);
    find(found.most_exact()).or_else(|| find(found.signature()))
}

/// Replaces the violations of a run with what the night knows about them.
pub(crate) fn set_violations(entry: &mut Entry, violations: Vec<Violation>) {
    entry.facts.violations = violations;
    entry.verdict = Triaged::new(entry, &[]).verdict();
}

impl<'r> Triaged<'r> {
    /// A run by itself. `accepted` are the lines of the user's file.
    pub fn alone(entry: &'r Entry, accepted: &[Accepted]) -> Triaged<'r> {
        Triaged::new(entry, &lines_for(&entry.facts.violations, accepted))
    }

    /// `lines` have today's signatures.
    pub(crate) fn new(entry: &'r Entry, lines: &[Accepted]) -> Triaged<'r> {
        let facts = &entry.facts;
        let meaning = |found: &Violation| match accepting_line(found, &facts.example.features, lines) {
            Some(line) => Triage::Accepted(line),
            None if found.excuse.is_none() => Triage::Failure,
            None if facts.is_refuted => Triage::Refuted,
            None => Triage::NeedsRetry,
        };
        Triaged { entry, meanings: facts.violations.iter().map(meaning).collect() }
    }

    /// The verdict of the run without its accepted and refuted violations.
    pub(crate) fn verdict(&self) -> Verdict {
        let open = self.with(Triage::Failure).chain(self.with(Triage::NeedsRetry));
        self.entry.facts.proof.as_ref().map_or(self.entry.verdict, |proof| proof.verdict(open))
    }

    /// Whether the run says something about the system.
    pub fn is_conclusive(&self) -> bool {
        is_conclusive(self.verdict())
    }

    /// The violations that have this meaning.
    pub(crate) fn with(&self, wanted: Triage) -> impl Iterator<Item = &'r Violation> {
        self.all().filter_map(move |(found, meaning)| (meaning == wanted).then_some(found))
    }

    /// The violations that get an entry among the failures, each with the line that accepts it.
    pub fn failures(&self) -> impl Iterator<Item = (&'r Violation, Option<usize>)> {
        self.all().filter_map(|(found, meaning)| match meaning {
            Triage::Failure => Some((found, None)),
            Triage::Accepted(line) => Some((found, Some(line))),
            Triage::NeedsRetry | Triage::Refuted => None,
        })
    }

    /// The failure of this run that leads a violation. An accepted one leads nothing, or it would hide what is still open.
    pub(crate) fn cause_of(&self, found: &Violation) -> Option<&'r Violation> {
        let leader = found.follows.as_ref()?;
        self.with(Triage::Failure).find(|first| first.signature() == *leader)
    }

    /// The time limits that need a second try. One that was missed after a failure needs none, because the run has failed anyway.
    pub(crate) fn open_doubts(&self) -> impl Iterator<Item = &'r Violation> {
        self.with(Triage::NeedsRetry).filter(|doubt| self.cause_of(doubt).is_none())
    }

    /// What the run is without its accepted and refuted violations. `None` if that is its own verdict.
    pub(crate) fn remainder(&self) -> Option<Remainder> {
        let verdict = Some(self.verdict()).filter(|verdict| *verdict != self.entry.verdict)?;
        let obstacle =
            self.entry.facts.proof.as_ref().and_then(CheckSummary::reason).map(|one| &one.sentence);
        let doubt = self.with(Triage::NeedsRetry).next().map(|one| &one.evidence);
        let reason = capitalized(doubt.or(obstacle).map_or("no check has proved anything", String::as_str));
        let sentence = (!is_conclusive(verdict))
            .then(|| format!("Without its accepted or refuted violations, the run is `{verdict}`. {reason}"));
        Some(Remainder { verdict, sentence: sentence.unwrap_or_default() })
    }

    fn all(&self) -> impl Iterator<Item = (&'r Violation, Triage)> {
        self.entry.facts.violations.iter().zip(self.meanings.iter().copied())
    }
}
