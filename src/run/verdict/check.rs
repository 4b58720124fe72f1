//! The result of one check while the run is judged, and its form in `results.json`.

use rafture_reports::results::findings::{Finding, Hindrance, OBSTACLE, Obstacle};
use rafture_reports::results::violations::Violation;
use rafture_reports::results::{CheckerResult, REMARKS, SEEN};
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::machine;

/// The detail with one sentence or object for each violation.
pub(super) const VIOLATIONS: &str = "violations";
/// The detail with a counterexample. It stands in for those sentences.
pub(super) const FAILURE: &str = "failure";

pub(in crate::run) struct Check {
    pub(super) finding: Finding,
    /// How much it has seen, if it has not proved its property.
    seen: Option<String>,
    /// Sentences that every report shows, whatever the verdict is.
    pub(in crate::run) remarks: Vec<String>,
    /// Figures for reports and scripts. No verdict depends on them.
    details: Map<String, Value>,
}

impl Check {
    /// `seen` says what the proof rests on.
    pub(super) fn proved(seen: impl Into<String>) -> Check {
        Check::of(Finding::Proved(seen.into()))
    }

    pub(super) fn unjudged(kind: Hindrance, reason: impl Into<String>) -> Check {
        Check::of(Finding::Unjudged(Obstacle::new(kind, reason)))
    }

    fn of(finding: Finding) -> Check {
        Check { finding, seen: None, remarks: Vec::new(), details: Map::new() }
    }

    /// The same with these violations, if there are any. An obstacle stays behind them, and shows if they are accepted.
    pub(super) fn unless(mut self, mut found: Vec<Violation>) -> Check {
        if !found.is_empty() {
            self.finding = match self.finding {
                Finding::Proved(seen) => {
                    self.seen = Some(seen);
                    Finding::Violated { violations: found, rest: None }
                }
                Finding::Unjudged(obstacle) => Finding::Violated { violations: found, rest: Some(obstacle) },
                Finding::Violated { mut violations, rest } => {
                    violations.append(&mut found);
                    Finding::Violated { violations, rest }
                }
            };
        }
        self
    }

    /// The same with an obstacle, unless it has one already.
    pub(super) fn hindered(mut self, obstacle: Option<Obstacle>) -> Check {
        match (&mut self.finding, obstacle) {
            (Finding::Proved(seen), Some(obstacle)) => {
                self.seen = Some(std::mem::take(seen));
                self.finding = Finding::Unjudged(obstacle);
            }
            (Finding::Violated { rest: rest @ None, .. }, obstacle) => *rest = obstacle,
            _ => {}
        }
        self
    }

    pub(super) fn having_seen(self, seen: impl Into<String>) -> Check {
        Check { seen: Some(seen.into()), ..self }
    }

    pub(super) fn remarking(mut self, remarks: impl IntoIterator<Item = String>) -> Check {
        self.remarks.extend(remarks);
        self
    }

    /// The same with the keys of this object among its details.
    pub(super) fn with(mut self, details: Value) -> Check {
        let Value::Object(details) = details else { unreachable!("details are an object") };
        self.details.extend(details);
        self
    }

    pub(in crate::run) fn set(&mut self, name: &str, detail: impl Serialize) {
        self.details.insert(name.into(), json!(detail));
    }

    pub(in crate::run) fn stored(mut self) -> CheckerResult {
        let found = self.finding.violations().to_vec();
        let certain =
            Vec::from_iter(found.iter().filter(|one| one.excuse.is_none()).map(|one| &one.evidence));
        let (seen, reason) = match &self.finding {
            Finding::Proved(seen) => (Some(seen.clone()), None),
            Finding::Unjudged(obstacle) => (self.seen.take(), Some(obstacle.reason.clone())),
            Finding::Violated { .. } => {
                (self.seen.take(), certain.is_empty().then(|| machine::sentence(&found[0])))
            }
        };
        if !certain.is_empty() && !self.details.contains_key(FAILURE) {
            self.details.entry(VIOLATIONS).or_insert(json!(certain));
        }
        let remarks = (!self.remarks.is_empty()).then(|| json!(self.remarks));
        let obstacle = self.finding.obstacle().map(|obstacle| json!(obstacle));
        let known = [
            (SEEN, seen.map(Value::from)),
            ("reason", reason.map(Value::from)),
            (REMARKS, remarks),
            (OBSTACLE, obstacle),
        ];
        self.details.extend(known.into_iter().filter_map(|(name, detail)| Some((name.to_owned(), detail?))));
        let mut stored = CheckerResult { verdict: self.finding.verdict(), details: self.details };
        stored.add_found(found);
        stored
    }
}
