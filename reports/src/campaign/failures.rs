//! One entry for each failure of a night, and what the next night must remember of it.

use serde::{Deserialize, Serialize};

use super::circumstances::Circumstances;
use super::{Features, POWER_LOSS};
use crate::comparison::Repeats;
use crate::timeline::Timeline;
use crate::wording::counted;

/// A run that can be made again.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Example {
    /// Names and values.
    pub flags: Vec<(String, String)>,
    pub features: Features,
}

/// The smallest run that was found for a failure.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Shrunk {
    pub example: Example,
    pub command: String,
    /// Its faults and settings that could not be left out.
    pub needs: Vec<String>,
    pub failed: u32,
    pub tries: u32,
    /// Whether several trials with kills in place of its power losses have all passed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_power_loss: bool,
}

/// A line of the user's file of known failures.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Accepted {
    pub signature: String,
    /// It accepts only runs with all these features.
    pub with: Features,
    pub reason: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    New,
    Seen,
    Accepted,
}

/// The runs of a night with one signature.
#[derive(Debug, Serialize, Deserialize)]
pub struct FailureGroup {
    pub signature: String,
    pub status: Status,
    pub runs: usize,
    pub first_after_s: f64,
    pub command: String,
    pub system: String,
    pub sentence: String,
    /// Why it is accepted.
    pub reason: Option<String>,
    /// What to change in the known failures, if a line has another signature for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// The command that asks whether another build has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compare: Option<String>,
    pub shrunk: Option<Shrunk>,
    pub needs_power_loss: bool,
    /// The best example comes first.
    pub cells: Vec<usize>,
    /// The signature below which it is shown. Each of its runs has a failure with an entry of its own from which it can follow, most often this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub follows: Option<String>,
    /// The timeline of the best example.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub story: Option<Timeline>,
    #[serde(default)]
    pub circumstances: Circumstances,
}

/// A failure of this night or of an earlier one.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Remembered {
    pub signature: String,
    pub system: String,
    pub example: Example,
    pub shrunk: Option<Shrunk>,
    /// Zero if this night has it.
    pub nights_without: u32,
    /// The runs of this night that have repeated the example without the failure.
    pub passed: usize,
    /// The same for all nights since its last one.
    #[serde(default)]
    pub passed_since: u64,
    /// How often the example has failed until then.
    pub repeats: Repeats,
}

impl Example {
    /// Whether a run had the same faults and settings.
    pub fn is_repeated_by(&self, run: &Example) -> bool {
        let decides = |(name, _): &&(String, String)| {
            ["faults", "interval", "time-limit", "rate", "files"].contains(&&**name)
        };
        self.features.is_subset(&run.features)
            && self.flags.iter().filter(decides).eq(run.flags.iter().filter(decides))
    }
}

impl Shrunk {
    /// How often it has repeated its failure.
    pub fn repeats(&self) -> Repeats {
        Repeats { failed: self.failed.into(), runs: self.tries.into() }.without_first()
    }
}

impl Accepted {
    /// The position of the line that accepts a failure in a run with these features.
    pub fn find(all: &[Accepted], signature: &str, features: &Features) -> Option<usize> {
        all.iter().position(|line| line.signature == signature && line.with.is_subset(features))
    }

    /// The line without its reason.
    pub fn head(&self) -> String {
        let with = self.with.words().join(" ");
        if with.is_empty() { self.signature.clone() } else { format!("{} with {with}", self.signature) }
    }

    /// The whole line with another signature.
    pub(crate) fn renamed(&self, signature: &str) -> String {
        format!("{}  # {}", Accepted { signature: signature.into(), ..self.clone() }.head(), self.reason)
    }

    /// The warning for a failure that the user may mean by this line, and that it does not accept. `why` is a relative clause.
    pub fn refusal(&self, signature: &str, why: &str) -> String {
        format!(
            "the line `{}` no longer accepts `{signature}`, {why} (hint: if it is the bug that you know, add `{}`)",
            self.head(),
            self.renamed(signature)
        )
    }
}

impl Remembered {
    /// How many more runs of its example must pass until it is no longer seen. `None` if the example has never repeated it.
    pub fn passes_missing(&self) -> Option<u64> {
        Some(self.repeats.passes_needed()?.saturating_sub(self.passed_since))
    }

    /// What it means that a night lacks it. The test is that of `rafture compare`.
    pub(super) fn absence(&self) -> String {
        let (name, Repeats { failed, runs }) =
            (format!("{} ({})", self.signature, self.system), self.repeats);
        let (since, before) = (counted(self.passed_since, "run"), counted(runs, "run"));
        let numbers = format!("It came again in {failed} of {before} before, and in 0 of {since} since.");
        match self.passes_missing() {
            Some(0) => format!("no longer seen: {name}. {numbers}"),
            _ if self.passed == 0 => format!("not tried: {name}"),
            Some(missing) => {
                format!("may still be there: {name}. {numbers} {} must pass.", counted(missing, "more run"))
            }
            None => format!("may still be there: {name}. {since} passed, but no run has ever repeated it."),
        }
    }

    /// The position of the line that accepts it.
    pub fn line(&self, accepted: &[Accepted]) -> Option<usize> {
        Accepted::find(accepted, &self.signature, &self.example.features)
    }
}

impl FailureGroup {
    pub(super) fn stands_below(&self, cause: &FailureGroup) -> bool {
        self.follows.as_ref() == Some(&cause.signature)
            && self.system == cause.system
            && cause.status != Status::Accepted
    }

    /// What it needs, how often it repeats, and why it is accepted.
    pub(super) fn notes(&self) -> Vec<String> {
        let repeats = self.shrunk.as_ref().map(|Shrunk { needs, failed, tries, .. }| match failed {
            0 => format!("It did not happen again in {}.", counted((*tries).into(), "trial")),
            _ => format!(
                "The smallest run found has {}, and failed in {failed} of {}.",
                needs.join(", "),
                counted((*tries).into(), "trial")
            ),
        });
        let about = self.circumstances.notes(self.runs, &self.command).into_iter().chain(repeats);
        let reason = self.reason.as_ref().map(|reason| format!("Accepted: {reason}"));
        // The warning of a failure that is not accepted stands with the other points on the known failures.
        let warning = self.warning.clone().filter(|_| self.status == Status::Accepted);
        about.filter(|_| self.follows.is_none()).chain(reason).chain(warning).collect()
    }

    /// How to test a fix, and how to accept it.
    pub(super) fn steps(&self) -> Vec<String> {
        let compare = self.compare.as_ref().filter(|_| self.follows.is_none());
        // A missing sync is often accepted. The same loss after a mere kill is another bug.
        let with = if self.needs_power_loss { format!(" --with {POWER_LOSS}") } else { String::new() };
        let accept =
            format!("To accept it: `rafture campaign accept {}{with} --reason TEXT`", self.signature);
        let compare = compare.map(|command| format!("To test a fix: `{command}`"));
        compare.into_iter().chain(self.reason.is_none().then_some(accept)).collect()
    }
}
