//! The result of one check while the run is judged, and its form in `results.json`.

use std::collections::BTreeMap;

use rafture_checker::counterexample::Counterexample;
use rafture_checker::summary::{CheckResult, Reason, ReasonKind};
use rafture_reports::results::violations::Violation;
use rafture_reports::results::{Figures, StoredCheck};
use serde::Serialize;
use serde_json::{Value, json};

use super::machine;
use crate::run::plan::Item;

pub(super) struct Check {
    pub(super) result: CheckResult<Violation>,
    /// How much it has seen, in a few words.
    pub(super) seen: Option<String>,
    /// Whether it had no observation. Any other reason says more than that.
    is_empty: bool,
    /// The items that it has tested, and for some others why it could not.
    evidence: BTreeMap<Item, Result<(), String>>,
    /// Sentences that every report shows, whatever the verdict is.
    pub(super) remarks: Vec<String>,
    /// The operations that show its first violation, and what the checker of histories has said beside them.
    pub(super) counterexample: Option<(Counterexample, Option<String>)>,
    pub(super) figures: Figures,
}

impl Check {
    /// A check that has found no violation in so many observations. Without any, it has not passed. `seen` says what they were.
    pub(super) fn passed(observations: u64, seen: impl Into<String>) -> Check {
        let seen = seen.into();
        if observations > 0 {
            return Check::of(CheckResult::Passed).having_seen(seen);
        }
        let empty = Check::inconclusive(ReasonKind::TooLittle, format!("there was nothing to check: {seen}"));
        Check { is_empty: true, ..empty.having_seen(seen) }
    }

    pub(super) fn inconclusive(kind: ReasonKind, sentence: impl Into<String>) -> Check {
        Check::of(CheckResult::Inconclusive(Reason::new(kind, sentence)))
    }

    fn of(result: CheckResult<Violation>) -> Check {
        let (evidence, remarks, figures) = Default::default();
        Check { result, seen: None, is_empty: false, evidence, remarks, counterexample: None, figures }
    }

    /// Notes how many observations have tested an item that the run may owe. If there are none, `why_not` explains that.
    pub(super) fn tested(&mut self, item: Item, observations: u64, why_not: Option<String>) {
        let report = if observations > 0 { Some(Ok(())) } else { why_not.map(Err) };
        self.evidence.extend(report.map(|report| (item, report)));
    }

    pub(super) fn evidence_of(&self, item: &Item) -> Option<&Result<(), String>> {
        self.evidence.get(item)
    }

    /// The same with these violations, if there are any. A reason stays behind them, and shows if they are accepted.
    pub(super) fn unless(self, found: Vec<Violation>) -> Check {
        let all = [self.result.violations(), &found].concat();
        Check { result: CheckResult::new(all, self.result.reason().cloned()), ..self }
    }

    /// The same with a reason why it could not judge, unless it has one that is at least as bad.
    pub(super) fn hindered(self, reason: Option<Reason>) -> Check {
        let own = self.result.reason().filter(|_| !self.is_empty).map(|own| own.kind);
        let Some(reason) = reason.filter(|new| Some(new.kind) > own) else { return self };
        let result = CheckResult::new(self.result.violations().to_vec(), Some(reason));
        Check { result, is_empty: false, ..self }
    }

    pub(super) fn having_seen(self, seen: impl Into<String>) -> Check {
        Check { seen: Some(seen.into()), ..self }
    }

    pub(super) fn remarking(mut self, remarks: impl IntoIterator<Item = String>) -> Check {
        self.remarks.extend(remarks);
        self
    }

    /// Adds a figure that is only shown. One that code reads needs a field in [`Figures`].
    pub(super) fn show(&mut self, name: &str, figure: impl Serialize) {
        self.figures.shown.insert(name.into(), json!(figure));
    }

    /// The same with each key of this object as such a figure.
    pub(super) fn showing(mut self, figures: Value) -> Check {
        let Value::Object(figures) = figures else { unreachable!("figures are an object") };
        self.figures.shown.extend(figures);
        self
    }

    pub(super) fn stored(self) -> StoredCheck {
        let Check { result, seen, remarks, counterexample, figures, .. } = self;
        let (counterexample, caveat) = counterexample.unzip();
        let reason = match &result {
            CheckResult::Passed => None,
            CheckResult::Inconclusive(reason) => Some(reason.sentence.clone()),
            CheckResult::Failed { violations, .. } if violations.iter().all(|one| one.excuse.is_some()) => {
                Some(machine::sentence(&violations[0]))
            }
            CheckResult::Failed { .. } => caveat.flatten(),
        };
        let mut stored = StoredCheck {
            verdict: result.verdict(),
            seen,
            reason,
            obstacle: result.reason().cloned(),
            remarks,
            found: Vec::new(),
            counterexample,
            figures,
        };
        stored.add_found(result.violations().to_vec());
        stored
    }
}
