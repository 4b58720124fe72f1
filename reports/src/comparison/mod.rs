//! The result of `rafture compare`: what the runs of two builds have shown, and the answer that follows from it.
//!
//! The question is whether a failure is gone, or whether the times differ. A build passes only if nothing else speaks against it.
//!
//! `runs` says which runs count, and `statistics` has the tests. `times` has the recovery times and latencies, `shares` the operations
//! that succeed, and `objections` what else speaks against the new build. `page` has all formats for people.

mod objections;
mod page;
mod runs;
mod shares;
mod statistics;
#[cfg(test)]
mod tests;
mod times;

use rafture_checker::verdict::Verdict;
use serde::Serialize;

use crate::wording::counted;
use runs::Charges;
pub use runs::{Observation, Reference};
pub use shares::Service;
use shares::Shares;
pub use statistics::Repeats;
pub use times::{Samples, Times};

/// The answer of a comparison.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Answer {
    Fixed,
    StillThere,
    Worse,
    Better,
    Same,
    #[default]
    Unknown,
}

/// One of the two builds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Side {
    Old,
    New,
}

/// What a violation is to a comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// The failure that is looked for, even if it is accepted.
    Failure,
    /// A line of the known failures accepts it.
    Accepted,
    /// Any other one.
    Open,
}

/// The content of `comparison.json`.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Comparison {
    pub answer: Answer,
    /// The answer with its numbers.
    pub sentence: String,
    /// The failure that is looked for. Without one, the `times` are compared.
    pub signature: Option<String>,
    pub old: Build,
    pub new: Build,
    /// Whether it is a step of a bisection. With a failure, only the new build runs, and `old` has the earlier runs with that failure.
    pub is_bisecting: bool,
    #[serde(flatten)]
    pub times: Times,
    #[serde(flatten)]
    shares: Shares,
    /// All violations that any run had.
    pub violations: Vec<Sighting>,
    pub seconds: f64,
    pub folder: String,
    /// The file of the known failures as a word for a shell, unless it is the usual one.
    #[serde(skip)]
    pub known: Option<String>,
    #[serde(skip)]
    pub reference: Reference,
    #[serde(skip)]
    charges: Charges,
}

/// One side of a comparison.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Build {
    pub name: String,
    /// The command for one of its runs.
    pub command: String,
    /// The runs that count.
    #[serde(flatten)]
    pub repeats: Repeats,
    /// The runs that prove nothing,
    pub inconclusive: u64,
    /// and why the first of them does not.
    pub obstacle: Option<String>,
}

/// The runs of one build with one signature.
#[derive(Debug, Clone, Serialize)]
pub struct Sighting {
    pub side: Side,
    pub signature: String,
    pub sentence: String,
    /// Whether it is a missed time limit that an overloaded machine may explain.
    pub is_starved: bool,
    pub role: Role,
    /// Whether it counts as the failure although its signature has another line number.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_moved: bool,
    pub runs: u64,
    /// The folder of the first one, inside of the folder of the comparison.
    pub example: String,
}

impl Answer {
    /// The verdict with the same exit code.
    pub fn verdict(self) -> Verdict {
        match self {
            Answer::Fixed | Answer::Better | Answer::Same => Verdict::Valid,
            Answer::StillThere | Answer::Worse => Verdict::Invalid,
            Answer::Unknown => Verdict::Unknown,
        }
    }

    fn words(self) -> &'static str {
        match self {
            Answer::Fixed => "fixed",
            Answer::StillThere => "still there",
            Answer::Worse => "worse",
            Answer::Better => "better",
            Answer::Same => "no difference",
            Answer::Unknown => "cannot tell",
        }
    }
}

impl Side {
    /// `old` or `new`.
    pub fn name(self) -> &'static str {
        if self == Side::Old { "old" } else { "new" }
    }
}

impl Comparison {
    /// The build on that side.
    pub fn build(&mut self, side: Side) -> &mut Build {
        if side == Side::Old { &mut self.old } else { &mut self.new }
    }

    /// Whether only the new build runs.
    pub fn is_alone(&self) -> bool {
        self.is_bisecting && self.signature.is_some()
    }

    /// Sets the answer and its sentence.
    pub fn conclude(&mut self) {
        if self.charges.times.answer() == Answer::Worse {
            self.times = self.charges.times.clone();
        }
        self.answer = self.current_answer();
        let moved = self.violations.iter().find(|one| one.has_moved).map(|Sighting { signature, .. }| {
            format!("; `{signature}` counts as this failure, because only its line number differs")
        });
        self.sentence = format!("{}: {}{}", self.answer.words(), self.reason(), moved.unwrap_or_default());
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

    fn reason(&self) -> String {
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

fn minutes(seconds: f64) -> String {
    counted((seconds / 60.0).ceil() as u64, "minute")
}

fn time_needed(seconds: f64) -> String {
    format!("an answer would take about {} (hint: --time-budget)", minutes(seconds))
}
