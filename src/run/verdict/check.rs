//! The result of one check while the run is judged, and its form in `results.json`.

use std::collections::BTreeMap;

use rafture_reports::results::findings::{Finding, Hindrance, OBSTACLE, Obstacle};
use rafture_reports::results::violations::Violation;
use rafture_reports::results::{CheckerResult, REMARKS, SEEN};
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::machine;
use crate::run::plan::Item;

/// The detail with one sentence or object for each violation.
pub(super) const VIOLATIONS: &str = "violations";
/// The detail with a counterexample. It stands in for those sentences.
pub(super) const FAILURE: &str = "failure";

pub(in crate::run) struct Check {
    pub(super) finding: Finding,
    /// How much it has seen, if it has not proved its property.
    seen: Option<String>,
    /// Whether it had no observation. Any other obstacle says more than that.
    is_empty: bool,
    /// The items that it has tested, and for some others why it could not.
    evidence: BTreeMap<Item, Result<(), String>>,
    /// Sentences that every report shows, whatever the verdict is.
    pub(in crate::run) remarks: Vec<String>,
    /// Figures for reports and scripts. No verdict depends on them.
    details: Map<String, Value>,
}

impl Check {
    /// A check that has found no violation in so many observations. Without any, it has proved nothing. `seen` says what they were.
    pub(super) fn proved(observations: u64, seen: impl Into<String>) -> Check {
        let seen = seen.into();
        if observations > 0 {
            return Check::of(Finding::Proved(seen));
        }
        let empty = Check::unjudged(Hindrance::TooLittle, format!("there was nothing to check: {seen}"));
        Check { is_empty: true, ..empty.having_seen(seen) }
    }

    pub(super) fn unjudged(kind: Hindrance, reason: impl Into<String>) -> Check {
        Check::of(Finding::Unjudged(Obstacle::new(kind, reason)))
    }

    fn of(finding: Finding) -> Check {
        let (evidence, remarks, details) = Default::default();
        Check { finding, seen: None, is_empty: false, evidence, remarks, details }
    }

    /// Notes how many observations have tested an item that the run may owe. If there are none, `why_not` explains that.
    pub(super) fn tested(&mut self, item: Item, observations: u64, why_not: Option<String>) {
        let report = if observations > 0 { Some(Ok(())) } else { why_not.map(Err) };
        self.evidence.extend(report.map(|report| (item, report)));
    }

    pub(super) fn evidence_of(&self, item: &Item) -> Option<&Result<(), String>> {
        self.evidence.get(item)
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

    /// The same with an obstacle, unless it has one that is at least as bad.
    pub(super) fn hindered(mut self, obstacle: Option<Obstacle>) -> Check {
        let own = self.finding.obstacle().filter(|_| !self.is_empty).map(|own| own.kind);
        let Some(obstacle) = obstacle.filter(|new| Some(new.kind) > own) else { return self };
        match &mut self.finding {
            Finding::Proved(seen) => {
                self.seen = Some(std::mem::take(seen));
                self.finding = Finding::Unjudged(obstacle);
            }
            Finding::Unjudged(own) => *own = obstacle,
            Finding::Violated { rest, .. } => *rest = Some(obstacle),
        }
        Check { is_empty: false, ..self }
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
