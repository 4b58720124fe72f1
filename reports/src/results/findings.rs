//! What each check of a run has found, and the one function that makes a verdict of it: [`Proof::verdict`].
//!
//! A run is `valid` only if its checks have proved that. To accept a violation means to leave it out and to call that function again. So
//! whatever the violation had outranked shows then.

use std::collections::BTreeMap;

use rafture_checker::verdict::Verdict;
use serde::{Deserialize, Serialize};

use super::violations::Violation;
use super::{CheckerResult, Results};
use crate::campaign::earlier;
use crate::campaign::signature::Symptom;
use crate::fault::FaultSpan;

/// The detail of a checker with its [`Obstacle`].
pub const OBSTACLE: &str = "obstacle";
/// The detail of the checker `operations` with [`Proof::work`].
pub const WORK: &str = "work";
/// The checker that proves that the cluster serves at the end.
pub const RECOVERY: &str = "recovery";
/// Below this share of its planned work, a run that a violation has cut short has tested nothing. The same holds for a whole night.
pub const WORK_MIN: f64 = 0.1;

/// The result of one check.
#[derive(Debug, Clone, PartialEq)]
pub enum Finding {
    /// Its property holds. The words say how much the check has seen.
    Proved(String),
    /// Its property does not hold, or the machine has starved the cluster.
    Violated {
        /// At least one.
        violations: Vec<Violation>,
        /// Why the check may have missed further violations.
        rest: Option<Obstacle>,
    },
    /// It could not judge.
    Unjudged(Obstacle),
}

/// Why a check could not judge.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Obstacle {
    pub kind: Hindrance,
    /// One sentence for people.
    pub reason: String,
}

/// The kinds of obstacles, from the mildest to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Hindrance {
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

/// A [`Finding`] without its content.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Proved,
    Violated,
    Unjudged,
}

/// All that decides the verdict of a run, apart from its violations. A night keeps it when the folder of the run is deleted.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Proof {
    /// By the name of the checker.
    pub checks: BTreeMap<String, State>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub obstacles: Vec<Obstacle>,
    /// The share of its planned operations and seconds that the run has carried out. Release 0.4.0 and earlier ones did not measure it.
    pub work: Option<f64>,
}

impl Obstacle {
    pub fn new(kind: Hindrance, reason: impl Into<String>) -> Obstacle {
        Obstacle { kind, reason: reason.into() }
    }
}

impl Hindrance {
    /// The verdict of a check that it has hindered.
    pub fn verdict(self) -> Verdict {
        match self {
            Hindrance::Violation | Hindrance::TooLittle => Verdict::Vacuous,
            Hindrance::GaveUp => Verdict::Unknown,
            Hindrance::Harness => Verdict::Harness,
        }
    }
}

impl Finding {
    /// The stored result of the checker with this name.
    pub fn of(name: &str, checker: &CheckerResult, faults: &[FaultSpan]) -> Finding {
        let violations = earlier::found(name, checker, faults);
        let rest = checker.typed().obstacle();
        if !violations.is_empty() {
            return Finding::Violated { violations, rest };
        }
        match rest.or_else(|| earlier::obstacle(checker)) {
            Some(obstacle) => Finding::Unjudged(obstacle),
            None => Finding::Proved(checker.typed().seen().unwrap_or_default().to_owned()),
        }
    }

    pub fn violations(&self) -> &[Violation] {
        match self {
            Finding::Violated { violations, .. } => violations,
            Finding::Proved(_) | Finding::Unjudged(_) => &[],
        }
    }

    pub fn obstacle(&self) -> Option<&Obstacle> {
        match self {
            Finding::Proved(_) => None,
            Finding::Violated { rest, .. } => rest.as_ref(),
            Finding::Unjudged(obstacle) => Some(obstacle),
        }
    }

    /// The verdict of a run with only this check.
    pub fn verdict(&self) -> Verdict {
        Proof::new([("", self)], None).verdict(&Symptom::each(self.violations().to_vec()))
    }
}

impl Proof {
    /// That of these checks, each with its name.
    pub fn new<'f>(findings: impl IntoIterator<Item = (&'f str, &'f Finding)>, work: Option<f64>) -> Proof {
        let mut proof = Proof { checks: BTreeMap::new(), obstacles: Vec::new(), work };
        for (name, finding) in findings {
            let state = match finding {
                Finding::Proved(_) => State::Proved,
                Finding::Violated { .. } => State::Violated,
                Finding::Unjudged(_) => State::Unjudged,
            };
            proof.checks.insert(name.to_owned(), state);
            proof.obstacles.extend(finding.obstacle().cloned());
        }
        proof
    }

    /// That of a stored run. [`Symptom::all`] has its violations.
    pub fn of(results: &Results) -> Proof {
        Proof::of_checkers(&results.checkers)
    }

    /// The same before the results are complete.
    pub fn of_checkers(checkers: &BTreeMap<String, CheckerResult>) -> Proof {
        let findings =
            Vec::from_iter(checkers.iter().map(|(name, one)| (&**name, Finding::of(name, one, &[]))));
        let work = checkers.values().find_map(|checker| checker.typed().work());
        Proof::new(findings.iter().map(|(name, finding)| (*name, finding)), work)
    }

    /// The verdict of the run. `open` are those of its violations that are neither accepted nor refuted.
    pub fn verdict<'s>(&self, open: impl IntoIterator<Item = &'s Symptom>) -> Verdict {
        let of_violation = |one: &Symptom| if one.is_starved { Verdict::Harness } else { Verdict::Invalid };
        let of_obstacle = self.obstacle().map(|obstacle| obstacle.kind.verdict());
        let has_evidence = self.checks.values().any(|state| *state == State::Proved);
        let best = if has_evidence { Verdict::Valid } else { Verdict::Vacuous };
        open.into_iter().map(of_violation).chain(of_obstacle).fold(best, Verdict::max)
    }

    /// The worst reason why the run is not `valid` even without its violations.
    pub fn obstacle(&self) -> Option<&Obstacle> {
        let is_explained =
            self.checks.values().any(|state| *state == State::Violated) && self.work >= Some(WORK_MIN);
        let counts = |obstacle: &&Obstacle| obstacle.kind != Hindrance::Violation || !is_explained;
        self.obstacles.iter().rev().filter(counts).max_by_key(|obstacle| obstacle.kind)
    }

    /// Whether this run has proved the property that another run has violated.
    pub fn refutes(&self, symptom: &Symptom) -> bool {
        self.checks.get(&symptom.check) == Some(&State::Proved) && self.obstacle().is_none()
    }
}
