//! One checker in `results.json`: its verdict, what it has found, and what it has measured.

use std::collections::BTreeMap;

use rafture_checker::counterexample::Counterexample;
use rafture_checker::summary::{CheckResult, CheckSummary, Excusable, Reason};
use rafture_checker::verdict::Verdict;
use serde::{Deserialize, Serialize};

use super::figures::Figures;
use super::violations::Violation;

/// The checkers of a run, by their names.
pub type StoredChecks = BTreeMap<String, StoredCheck>;

/// What one checker says about a run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct StoredCheck {
    /// The verdict of a run with only this checker.
    pub verdict: Verdict,
    /// How much it has seen, in a few words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seen: Option<String>,
    /// The sentence for a verdict that no certain violation explains.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Why it could not judge, or may have missed further violations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<Reason>,
    /// Sentences that every report shows, whatever the verdict is.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remarks: Vec<String>,
    /// Its violations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub found: Vec<Violation>,
    /// The operations that show the first of them, if it has judged a history. Reports draw them.
    #[serde(rename = "failure", default, skip_serializing_if = "Option::is_none")]
    pub counterexample: Option<Counterexample>,
    /// What it has measured.
    #[serde(flatten)]
    pub figures: Figures,
}

impl StoredCheck {
    /// What decides its verdict.
    pub fn result(&self) -> CheckResult<Violation> {
        CheckResult::new(self.found.clone(), self.obstacle.clone())
    }

    /// One sentence for each certain violation unless there is a counterexample, then the reason of a checker that could not decide.
    pub fn sentences(&self) -> Vec<String> {
        let certain = self.certain().filter(|_| self.counterexample.is_none());
        let mut all = Vec::from_iter(certain.map(|one| one.evidence.clone()));
        all.extend(self.reason.clone().filter(|reason| !all.contains(reason)));
        all
    }

    /// The rules of Raft among its certain violations.
    pub fn broken_rules(&self) -> impl Iterator<Item = &Violation> {
        self.certain().filter(|one| one.is_of_rule())
    }

    /// The violations that the machine cannot have caused.
    fn certain(&self) -> impl Iterator<Item = &Violation> {
        self.found.iter().filter(|one| one.excuse.is_none())
    }
}

impl Excusable for Violation {
    fn has_excuse(&self) -> bool {
        self.excuse.is_some()
    }
}

/// All that decides the verdict of a run with these checkers, apart from their violations.
pub fn summary(checkers: &StoredChecks) -> CheckSummary {
    let results = Vec::from_iter(checkers.iter().map(|(name, checker)| (&**name, checker.result())));
    let work = checkers.values().find_map(|checker| checker.figures.work);
    CheckSummary::new(results.iter().map(|(name, result)| (*name, result)), work)
}
