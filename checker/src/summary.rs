//! What each check of a run has found, and the one function that makes a verdict of it: [`CheckSummary::verdict`].
//!
//! A run is `valid` only if its checks have shown that. To accept a violation means to leave it out and to call that function again. So
//! whatever the violation had outranked shows then.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::verdict::Verdict;

/// Below this share of its planned work, a run that a violation has cut short has tested nothing. The same holds for a whole night.
pub const WORK_MIN: f64 = 0.1;

/// All that a verdict needs to know of a violation.
pub trait Excusable {
    /// Whether the machine may be its cause. Only a missed time limit can have such an excuse.
    fn has_excuse(&self) -> bool;
}

/// The result of one check. `V` is a violation.
#[derive(Debug, Clone, PartialEq)]
pub enum CheckResult<V> {
    /// Its property holds.
    Passed,
    /// Its property does not hold, or the machine has starved the cluster.
    Failed {
        /// At least one.
        violations: Vec<V>,
        /// Why the check may have missed further violations.
        rest: Option<Reason>,
    },
    /// It could not judge.
    Inconclusive(Reason),
}

/// Why a check could not judge.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Reason {
    /// What decides the verdict.
    pub kind: ReasonKind,
    /// One sentence for people.
    #[serde(rename = "reason")]
    pub sentence: String,
}

/// The kinds of reasons, from the mildest to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReasonKind {
    /// What another check reports has left nothing to judge, as a crash of the only node does. If that is a violation, this is accepted
    /// with it, unless the run did less than [`WORK_MIN`].
    Violation,
    /// The check has seen too little.
    TooLittle,
    /// The check or the run was stopped before its end.
    GaveUp,
    /// The suite or the machine has failed.
    Harness,
}

/// A [`CheckResult`] without its content.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum CheckState {
    /// See [`CheckResult::Passed`].
    #[serde(rename = "proved")]
    Passed,
    /// See [`CheckResult::Failed`].
    #[serde(rename = "violated")]
    Failed,
    /// See [`CheckResult::Inconclusive`].
    #[serde(rename = "unjudged")]
    Inconclusive,
}

/// All that decides the verdict of a run, apart from its violations. A night keeps it when the folder of the run is deleted.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct CheckSummary {
    /// By the name of the checker.
    pub checks: BTreeMap<String, CheckState>,
    /// Why checks could not judge, or may have missed violations.
    #[serde(rename = "obstacles", default, skip_serializing_if = "Vec::is_empty")]
    pub reasons: Vec<Reason>,
    /// The share of its planned operations and seconds that the run has carried out, if that was measured.
    pub work: Option<f64>,
}

impl Reason {
    /// A reason of this kind.
    pub fn new(kind: ReasonKind, sentence: impl Into<String>) -> Reason {
        Reason { kind, sentence: sentence.into() }
    }
}

impl ReasonKind {
    /// The verdict of a check that could not judge for such a reason.
    pub fn verdict(self) -> Verdict {
        match self {
            ReasonKind::Violation | ReasonKind::TooLittle => Verdict::Vacuous,
            ReasonKind::GaveUp => Verdict::Unknown,
            ReasonKind::Harness => Verdict::Harness,
        }
    }
}

impl<V: Excusable> CheckResult<V> {
    /// The result of a check that has found these violations, and has this reason to doubt that there are no others.
    pub fn new(violations: Vec<V>, rest: Option<Reason>) -> CheckResult<V> {
        match violations.is_empty() {
            true => rest.map_or(CheckResult::Passed, CheckResult::Inconclusive),
            false => CheckResult::Failed { violations, rest },
        }
    }

    /// Empty unless the check has failed.
    pub fn violations(&self) -> &[V] {
        match self {
            CheckResult::Failed { violations, .. } => violations,
            CheckResult::Passed | CheckResult::Inconclusive(_) => &[],
        }
    }

    /// Why the check could not judge, or may have missed violations.
    pub fn reason(&self) -> Option<&Reason> {
        match self {
            CheckResult::Passed => None,
            CheckResult::Failed { rest, .. } => rest.as_ref(),
            CheckResult::Inconclusive(reason) => Some(reason),
        }
    }

    /// The verdict of a run with only this check.
    pub fn verdict(&self) -> Verdict {
        CheckSummary::new([("", self)], None).verdict(self.violations())
    }
}

impl CheckSummary {
    /// The summary of these checks, each with its name.
    pub fn new<'r, V: Excusable + 'r>(
        results: impl IntoIterator<Item = (&'r str, &'r CheckResult<V>)>,
        work: Option<f64>,
    ) -> CheckSummary {
        let mut summary = CheckSummary { checks: BTreeMap::new(), reasons: Vec::new(), work };
        for (name, result) in results {
            let state = match result {
                CheckResult::Passed => CheckState::Passed,
                CheckResult::Failed { .. } => CheckState::Failed,
                CheckResult::Inconclusive(_) => CheckState::Inconclusive,
            };
            summary.checks.insert(name.to_owned(), state);
            summary.reasons.extend(result.reason().cloned());
        }
        summary
    }

    /// The verdict of the run. `open` are those of its violations that are neither accepted nor refuted.
    pub fn verdict<'v, V: Excusable + 'v>(&self, open: impl IntoIterator<Item = &'v V>) -> Verdict {
        let of_violation = |one: &V| if one.has_excuse() { Verdict::Harness } else { Verdict::Invalid };
        let of_reason = self.reason().map(|reason| reason.kind.verdict());
        let has_evidence = self.checks.values().any(|state| *state == CheckState::Passed);
        let best = if has_evidence { Verdict::Valid } else { Verdict::Vacuous };
        open.into_iter().map(of_violation).chain(of_reason).fold(best, Verdict::max)
    }

    /// The worst reason why the run is not `valid` even without its violations.
    pub fn reason(&self) -> Option<&Reason> {
        let is_explained =
            self.checks.values().any(|state| *state == CheckState::Failed) && self.work >= Some(WORK_MIN);
        let counts = |reason: &&Reason| reason.kind != ReasonKind::Violation || !is_explained;
        self.reasons.iter().rev().filter(counts).max_by_key(|reason| reason.kind)
    }

    /// Whether this run refutes a violation that the checker with this name has found in another run.
    pub fn refutes(&self, checker: &str) -> bool {
        self.checks.get(checker) == Some(&CheckState::Passed) && self.reason().is_none()
    }
}
