//! The record of one run of a night. It remains when the folder of the run is deleted.

use std::collections::BTreeMap;
use std::path::Path;

use rafture_checker::summary::CheckSummary;
use rafture_checker::verdict::Verdict;
use serde::{Deserialize, Serialize};

use super::coverage::Coverage;
use super::failures::{Example, Shrunk};
use crate::recovery_time::{FaultTime, RecoveryTimes, Time};
use crate::results::violations::Violation;
use crate::results::{OutageQuantiles, Results};
use crate::timeline::logs::{self, LoggedError};
use crate::wording;

/// A passed run keeps so many of its errors as lines.
const QUOTED_MAX: usize = 3;
/// The length of the label of a run that did not work.
const LABEL_CHARACTERS: usize = 80;

/// A file in `cells/`, and an item of `entries` in `summary.json`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Entry {
    /// The index of its combination in the whole matrix, from 0.
    pub cell: usize,
    /// The combination in one line. It is the same every night.
    pub title: String,
    /// The seed, if it is known.
    pub seed: Option<u64>,
    /// The system under test.
    pub system: String,
    /// The folder of the run below the store. `None` if there is no folder.
    pub run: Option<String>,
    /// The verdict.
    pub verdict: Verdict,
    /// What groups it with other runs if it has no violation: the checker that could not judge, the words of an error, or the finding of a search.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub label: String,
    /// One sentence that explains the verdict.
    pub sentence: String,
    /// The command that repeats the run.
    pub command: String,
    /// Duration of the whole run, in seconds.
    pub seconds: f64,
    /// The part of it in which clients sent operations. The rest is start, stop, check and report.
    pub driven_s: f64,
    /// Successful operations per second.
    pub throughput: f64,
    /// The outages around all faults.
    pub recovery: OutageQuantiles,
    /// The machine was overloaded, so figures of recovery are not those of the system.
    pub is_overloaded: bool,
    /// They are large, so a summary leaves them out.
    #[serde(default, skip_serializing_if = "Facts::is_empty")]
    pub facts: Facts,
}

/// What a night needs of a run to sum up its failures and its coverage. A search has none of this.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Facts {
    /// One for each signature.
    pub violations: Vec<Violation>,
    /// What else decides its verdict. `None` if it has no results.
    pub proof: Option<CheckSummary>,
    /// Its time limit.
    pub planned_s: f64,
    pub example: Example,
    /// The part of the budget that was spent when it ended.
    pub after_s: f64,
    /// Whether other nights have no such run, so that its figures cannot be compared.
    pub is_drawn: bool,
    /// Whether it has taken crash images, which disturb its times.
    pub has_images: bool,
    /// Whether it was starved, and its second try has proved what it had violated.
    #[serde(rename = "has_passed_alone")]
    pub is_refuted: bool,
    pub reached: Coverage,
    /// The errors and warnings in its logs. `None` if those were not read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub errors: Option<Vec<LoggedError>>,
    /// By signature.
    pub shrunk: BTreeMap<String, Shrunk>,
    /// `None` if it has only outages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) recovery_times: Option<Vec<Time>>,
}

impl Entry {
    /// The record of a run with results.
    pub fn of(cell: usize, title: String, results: &Results) -> Entry {
        let sentence = wording::verdict_sentence(results);
        let label = match results.verdict {
            Verdict::Valid | Verdict::Invalid => None,
            Verdict::Harness => Some(error_label(&sentence)),
            // The sentence has numbers that differ from run to run.
            verdict => {
                results.checkers.iter().find(|(_, one)| one.verdict == verdict).map(|(name, _)| name.clone())
            }
        };
        Entry {
            cell,
            title,
            seed: Some(results.seed),
            system: results.system.clone(),
            run: Some(format!("{}/{}", results.name, results.run)),
            verdict: results.verdict,
            label: label.unwrap_or_default(),
            sentence,
            command: results.command.clone(),
            seconds: results.seconds,
            driven_s: results.driven_s(),
            throughput: results.throughput,
            recovery: results.recovery.all,
            is_overloaded: results.is_overloaded(),
            facts: Facts {
                violations: results.violations(),
                proof: Some(results.summary()),
                planned_s: results.time_limit_s,
                has_images: results.has_images(),
                recovery_times: RecoveryTimes::of(results)
                    .map(|times| times.counted().map(FaultTime::time).collect()),
                ..Facts::default()
            },
        }
    }

    /// The record of a run without results, because the test suite failed.
    pub fn broken(
        cell: usize,
        title: String,
        system: &str,
        message: String,
        command: String,
        seconds: f64,
    ) -> Entry {
        Entry {
            cell,
            title,
            seed: None,
            system: system.into(),
            run: None,
            verdict: Verdict::Harness,
            label: error_label(&message),
            sentence: message,
            command,
            seconds,
            driven_s: 0.0,
            throughput: 0.0,
            recovery: OutageQuantiles::default(),
            is_overloaded: false,
            facts: Facts::default(),
        }
    }

    /// Reads the errors in the logs of its run. A night has thousands of passed runs, so those keep only the shapes of most.
    pub fn read_errors(&mut self, run: &Path) {
        self.facts.errors = logs::errors(run, |_, _| true);
        if self.verdict == Verdict::Valid {
            self.facts.errors.iter_mut().flatten().skip(QUOTED_MAX).for_each(|error| error.line.clear());
        }
    }

    /// Its label with its system. Nights compare their runs without a signature by this text.
    pub fn cause(&self) -> String {
        let label = if self.label.is_empty() { &self.verdict.to_string() } else { &self.label };
        format!("{label} ({})", self.system)
    }

    pub(super) fn counts_for_figures(&self) -> bool {
        self.verdict == Verdict::Valid && !self.is_overloaded && !self.facts.has_images && self.driven_s > 0.0
    }

    /// Whether the run counts as a failure.
    pub(crate) fn is_failure(&self) -> bool {
        matches!(self.verdict, Verdict::Invalid | Verdict::Harness)
    }
}

impl Facts {
    fn is_empty(&self) -> bool {
        *self == Facts::default()
    }
}

fn error_label(message: &str) -> String {
    message.chars().filter(|letter| !letter.is_ascii_digit()).take(LABEL_CHARACTERS).collect()
}
