//! The answer that follows from the runs of two builds.
//!
//! The question is whether a failure is gone, or whether the times differ. A build passes only if nothing else speaks against it.
//! `runs` says which runs count, and `objections` what else speaks against the new build.

mod objections;
mod runs;
#[cfg(test)]
mod tests;

use std::ops::{Deref, DerefMut};

use rafture_reports::comparison::{Answer, Comparison, Repeats, Role, Side, Sighting, minutes, time_needed};
use rafture_reports::counted;

use runs::Charges;
pub(super) use runs::{Observation, Reference};

/// A [`Comparison`] while its runs are made, with what it needs beside its stored figures.
#[derive(Debug, Default)]
pub(super) struct Evidence {
    pub(super) comparison: Comparison,
    /// The file of the known failures as a word for a shell, unless it is the usual one.
    pub(super) known: Option<String>,
    pub(super) reference: Reference,
    charges: Charges,
}

impl Deref for Evidence {
    type Target = Comparison;

    fn deref(&self) -> &Comparison {
        &self.comparison
    }
}

impl DerefMut for Evidence {
    fn deref_mut(&mut self) -> &mut Comparison {
        &mut self.comparison
    }
}

impl Evidence {
    /// Sets the answer and its sentence.
    pub(super) fn conclude(&mut self) {
        if self.charges.times.answer() == Answer::Worse {
            self.times = self.charges.times.clone();
        }
        self.answer = self.current_answer();
        self.reason = self.explanation();
        let moved = self.violations.iter().find(|one| one.has_moved).map(|Sighting { signature, .. }| {
            format!("; `{signature}` counts as this failure, because only its line number differs")
        });
        self.sentence = format!("{}: {}{}", self.answer.words(), self.reason, moved.unwrap_or_default());
    }

    fn current_answer(&self) -> Answer {
        match self.answer_to_question() {
            Answer::StillThere => Answer::StillThere,
            _ if self.regression().is_some() => Answer::Worse,
            Answer::Fixed if self.was_starved() => Answer::Unknown,
            Answer::Fixed | Answer::Better | Answer::Same if self.doubt().is_some() => Answer::Unknown,
            answer => answer,
        }
    }

    fn answer_to_question(&self) -> Answer {
        match self.new.repeats {
            _ if self.charges.times.answer() == Answer::Worse => Answer::Worse,
            _ if self.signature.is_none() => self.times.answer(),
            Repeats { failed: 1.., .. } => Answer::StillThere,
            Repeats { runs, .. } if self.old.repeats.is_gone_after(runs) => Answer::Fixed,
            _ => Answer::Unknown,
        }
    }

    fn is_question_decided(&self) -> bool {
        if self.signature.is_some() {
            self.answer_to_question() != Answer::Unknown
        } else {
            self.times.is_decided()
        }
    }

    /// Whether the new build had the failure in a run that an overloaded machine may explain.
    fn was_starved(&self) -> bool {
        self.violations.iter().any(|one| one.side == Side::New && one.is_starved && one.role == Role::Failure)
    }

    fn explanation(&self) -> String {
        let broken = || {
            [("new", &self.new), ("old", &self.old)].into_iter().find_map(|(side, build)| {
                let obstacle =
                    build.obstacle.as_ref().filter(|_| build.inconclusive > self.new.repeats.runs)?;
                Some(format!(
                    "{} of the {side} build proved nothing. {obstacle}",
                    counted(build.inconclusive, "run")
                ))
            })
        };
        let objection = match self.answer {
            Answer::Worse => self.regression(),
            Answer::Unknown => self
                .doubtful_violation()
                .or_else(|| self.hindering_violation())
                .or_else(broken)
                .or_else(|| self.doubt()),
            Answer::Fixed | Answer::StillThere | Answer::Better | Answer::Same => None,
        };
        objection.unwrap_or_else(|| {
            let reason =
                if self.signature.is_some() { self.counts() } else { self.times.reason(self.seconds) };
            reason + &self.other_violations()
        })
    }

    fn counts(&self) -> String {
        let (old, new) = (self.old.repeats, self.new.repeats);
        let failed = |one: Repeats| format!("failed {} of {}", one.failed, counted(one.runs, "run"));
        let counts = match old.runs {
            0 => format!("the new build {}", failed(new)),
            _ if self.is_bisecting => {
                format!("builds with the bug {}, this one {} of {}", failed(old), new.failed, new.runs)
            }
            _ => format!("the old build {}, the new one {} of {}", failed(old), new.failed, new.runs),
        };
        let seconds_for = |runs: u64| self.seconds * runs as f64 / new.runs as f64;
        let outlook = match old.passes_needed() {
            _ if self.answer != Answer::Unknown => return counts,
            _ if self.was_starved() => "but the new build had the failure while the machine was overloaded (hint: --jobs 1)".into(),
            _ if new.runs == 0 => return "no run was complete in this time (hint: a longer --time-budget)".into(),
            Some(runs) if self.is_bisecting && old.failed > 1 => time_needed(seconds_for(runs)),
            _ if self.is_bisecting => "it is not known how often the failure repeats (hint: first run this command on a build that has the bug)".into(),
            Some(_) => time_needed(seconds_for(Repeats::ENOUGH_FAILURES * old.runs / old.failed)),
            None => format!(
                "even if the old build can fail, an answer would take more than {} (hint: --old names a build that has the bug)",
                minutes(self.seconds * Repeats::ENOUGH_FAILURES as f64)
            ),
        };
        format!("{counts}; {outlook}")
    }
}
