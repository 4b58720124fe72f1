//! The result of `rafture compare`: what the runs of two builds have shown, and the answer. The program `rafture` decides that answer.
//!
//! `statistics` has the tests, `times` the recovery times and latencies, and `shares` the operations that succeed. `page` has all formats
//! for people.

mod page;
mod shares;
mod statistics;
mod times;

use rafture_checker::verdict::Verdict;
use serde::Serialize;

use crate::wording::counted;
pub use shares::{Served, Service, Share, Shares};
pub use statistics::{Batches, Duel, Repeats, VIOLATIONS_ERROR_RATE};
pub use times::{Measure, Samples, Times};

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
#[derive(Debug, Default, Serialize)]
pub struct Comparison {
    pub answer: Answer,
    /// The answer with its numbers.
    pub sentence: String,
    /// The part of that sentence which says why.
    #[serde(skip)]
    pub reason: String,
    /// The failure that is looked for. Without one, the `times` are compared.
    pub signature: Option<String>,
    pub old: Build,
    pub new: Build,
    /// Whether it is a step of a bisection. With a failure, only the new build runs, and `old` has the earlier runs with that failure.
    pub is_bisecting: bool,
    #[serde(flatten)]
    pub times: Times,
    #[serde(flatten)]
    pub shares: Shares,
    /// All violations that any run had.
    pub violations: Vec<Sighting>,
    pub seconds: f64,
    pub folder: String,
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

    /// The answer for people.
    pub fn words(self) -> &'static str {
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
}

/// A duration in whole minutes, rounded up.
pub fn minutes(seconds: f64) -> String {
    counted((seconds / 60.0).ceil() as u64, "minute")
}

/// The end of a sentence about runs that have not sufficed.
pub fn time_needed(seconds: f64) -> String {
    format!("an answer would take about {} (hint: --time-budget)", minutes(seconds))
}
