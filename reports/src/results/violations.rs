//! A violation as a value. Each checker stores all kinds that it has found, and signatures and the pages of nights are derived from them.

use std::ops::Range;

use rafture_checker::counterexample::Counterexample;
use serde::{Deserialize, Serialize};

use super::signatures::distinguished;
use super::{Results, StoredCheck};
use crate::timeline::Timeline;
use crate::wording::capitalized;

/// The name of a write that was acknowledged and is gone.
pub const LOST_WRITE: &str = "lost write";
/// The name of a read that has missed a write which was still there.
pub const STALE_READ: &str = "stale read";
/// The name of a read that has missed a write, if no evidence says which of the two it is.
pub const LOST_OR_STALE: &str = "lost or stale";

/// The rules of Raft that are time limits.
const TIMED_RULES: [&str; 5] = ["catch-up", "calm", "check-quorum", "pre-vote", "transfer"];

/// One thing that is wrong in a run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Violation {
    /// The first part of its signature.
    pub kind: Kind,
    /// The second part, such as `lost update`. It is the same in each run with this bug.
    pub name: String,
    /// What tells it from other causes whose names have the same words: the line of a crash, or a hash of the whole name.
    /// The anomalies that our checkers name need none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub distinction: Option<String>,
    /// Whether its run or its night has another cause with the same words, so that its signature ends with the distinction.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_exact: bool,
    /// The node that shows it.
    pub node: Option<String>,
    /// The node of its first evidence, if that is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_node: Option<String>,
    /// When it showed, since the start of the run.
    pub time_ns: Option<u64>,
    /// From its first evidence to its last, if they differ.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub span_ns: Option<Range<u64>>,
    /// What was seen, for people.
    pub evidence: String,
    /// What the machine did, if that may be the cause. Only a missed time limit can have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub excuse: Option<String>,
    /// Whether it is a dead thread, whose process has lived on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lives_on: bool,
    /// Whether its name ends with the number of a line in the source.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_line: bool,
    /// Only the first violation of each signature has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub story: Option<Timeline>,
    /// The name of its checker. `results.json` has the violation below that name instead.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub check: String,
    /// The signature of the violation that came first in its run, if it can follow from that one. [`Violation::distinct`] sets it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follows: Option<String>,
    /// Whether that one could as well follow from this one, so that only the times have decided.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub could_lead: bool,
}

/// What was violated. A later kind is often the consequence of an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// A process or a thread has died.
    Crash,
    /// A cluster that has started in an earlier night does not start.
    Start,
    /// A client has got a wrong answer.
    History,
    /// A rule of Raft.
    Rule,
    /// An assertion of the Antithesis SDK.
    Assertions,
    /// A program of `--checks`.
    Checks,
    /// A time limit.
    Liveness,
}

impl Violation {
    /// One without a node and a time.
    pub fn new(kind: Kind, name: &str, evidence: impl Into<String>) -> Violation {
        Violation {
            kind,
            name: name.into(),
            distinction: None,
            is_exact: false,
            node: None,
            first_node: None,
            time_ns: None,
            span_ns: None,
            evidence: evidence.into(),
            excuse: None,
            lives_on: false,
            has_line: false,
            story: None,
            check: String::new(),
            follows: None,
            could_lead: false,
        }
    }

    /// One of the rule of Raft with this name.
    pub fn of_rule(rule: &str, evidence: &str) -> Violation {
        Violation::new(if TIMED_RULES.contains(&rule) { Kind::Liveness } else { Kind::Rule }, rule, evidence)
    }

    /// Whether its name is that of a rule of Raft.
    pub(super) fn is_of_rule(&self) -> bool {
        self.kind == Kind::Rule || self.kind == Kind::Liveness && TIMED_RULES.contains(&&*self.name)
    }

    /// The same with these.
    #[must_use]
    pub fn at(self, node: Option<&str>, time_ns: Option<u64>) -> Violation {
        Violation { node: node.map(Into::into), time_ns, ..self }
    }

    /// The same with evidence from the first of these times to the last.
    #[must_use]
    pub fn during(self, times_ns: impl IntoIterator<Item = u64>) -> Violation {
        let spans = times_ns.into_iter().map(|time_ns| time_ns..time_ns);
        let span = spans.reduce(|all, next| all.start.min(next.start)..all.end.max(next.end));
        Violation { span_ns: span.filter(|span| !span.is_empty()), ..self }
    }

    /// Its evidence with a capital letter.
    pub fn sentence(&self) -> String {
        capitalized(&self.evidence)
    }

    /// The earliest violation of each name among the counterexamples of one history. `names` has one for each.
    pub fn of_failures(failures: &[Counterexample], names: &[&str]) -> Vec<Violation> {
        let mut all = Vec::<Violation>::new();
        for (failure, &name) in failures.iter().zip(names) {
            let culprit = failure.operations.iter().find(|one| one.culprit).or(failure.operations.last());
            let time_ns =
                failure.operations.iter().map(|one| one.completed_ns.unwrap_or(one.invoked_ns)).max();
            let found = Violation::new(Kind::History, name, format!("{name}: {}", failure.sentence))
                .at(culprit.and_then(|one| one.node.as_deref()), time_ns)
                .during(failure.operations.iter().map(|one| one.invoked_ns).chain(time_ns));
            match all.iter_mut().find(|known| known.name == name) {
                // The evidence stays that of the counterexample which the report draws.
                Some(known) => known.time_ns = known.time_ns.min(time_ns),
                None => all.push(found),
            }
        }
        all
    }
}

impl StoredCheck {
    /// Adds to its violations.
    pub fn add_found(&mut self, more: Vec<Violation>) {
        self.found.extend(more.into_iter().map(distinguished));
    }
}

impl Results {
    /// What all checkers have found.
    pub fn found(&self) -> Vec<Violation> {
        self.checkers.values().flat_map(|checker| checker.found.clone()).collect()
    }
}
