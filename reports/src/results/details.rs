//! The details of a checker's result as types. Each function has the name of the key that it reads.
//!
//! Any release may have written the file. So a detail of another form counts as absent, and does not hide the others.

use std::collections::BTreeMap;

use rafture_checker::failure::Failure;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::findings::Obstacle;
use super::violations::Violation;
use super::{CheckerResult, Results};

/// The details of one checker.
#[derive(Debug, Clone, Copy)]
pub struct Details<'c>(&'c Map<String, Value>);

macro_rules! details {
    ($($(#[doc = $doc:literal])+ $visibility:vis $key:ident: $type:ty,)+) => {
        impl<'c> Details<'c> {$(
            $(#[doc = $doc])+
            $visibility fn $key(self) -> Option<$type> {
                Deserialize::deserialize(self.0.get(stringify!($key))?).ok()
            }
        )+}
    };
}

details! {
    /// All that it has found. Release 0.3.0 and earlier ones have only `failure` and `violations`.
    pub found: Vec<Violation>,
    /// The counterexample in a history.
    pub failure: Failure,
    /// Its violations as reports show them.
    pub violations: Vec<Listed>,
    /// When it has found a violation during the run, in seconds since the start.
    pub found_at_s: f64,
    /// Why it could not judge.
    pub obstacle: Obstacle,
    /// The same as a sentence. All releases have that.
    pub reason: &'c str,
    /// How much it has seen, in a few words.
    pub seen: &'c str,
    /// Sentences that every report shows, whatever the verdict is.
    pub remarks: Vec<&'c str>,
    /// How long it took.
    pub seconds: f64,
    /// Of a history: the name of its model.
    pub model: &'c str,
    /// Of a history: the consistency model that the run has asked for.
    pub consistency: &'c str,
    /// Of the history of an own workload: the operations that change nothing. Other workloads do not have this key.
    pub reads: Vec<&'c str>,
    /// Of a history: the number of its operations.
    pub operations: u64,
    /// Of a history: the number of its keys.
    pub keys: u64,
    /// Of traces: the number of their events.
    pub events: u64,
    /// Of traces: their number.
    pub nodes: u64,
    /// Of traces: whether the nodes have checked themselves.
    pub self_checks: bool,
    /// Of `crashes`: when nodes were down.
    pub(crate) down: Vec<crate::violation::Down>,
    /// Of `recovery`: the recovery times.
    pub(crate) times: crate::recovery_time::RecoveryTimes,
    /// Of `groups`: the figures of each group.
    pub groups: crate::groups::GroupFigures,
    /// Of `assertions`: their number.
    pub assertions: u64,
    /// Of `checks`: how often each program was called.
    pub runs: BTreeMap<&'c str, u64>,
    /// Of `operations`: the share of its planned work that the run has done.
    pub work: f64,
    /// Of `operations`: when the schedule began, in milliseconds since the start of the run.
    pub began_ms: u64,
    /// Of `load`: the sentence which says that the run did far less than it had planned.
    pub shortfall: &'c str,
    /// Of `faults`: what its power losses have assumed.
    pub assumption: &'c str,
    /// Of `faults`: the kind that the system has refused each time.
    pub refused: &'c str,
    /// Of `faults`: the operations on files that the nodes have made.
    pub crash_points: Vec<CrashPoint>,
    /// Of `faults`: the attempts to reach a situation.
    pub situations: Vec<Visit>,
    /// Of `machine`: whether it was too busy for exact figures.
    pub overloaded: bool,
    /// Of `machine`: the largest share of the run for which a node has waited for a CPU.
    pub node_cpu_wait: f64,
    /// Of `machine`, in a run that has waited for a quiet machine: the violation that has lasted there, if any.
    pub stuck_on_quiet_machine: Option<&'c str>,
}

/// An item of [`Details::violations`].
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(untagged)]
pub enum Listed {
    Sentence(String),
    Rule(BrokenRule),
    /// Reports show it as JSON, so that nothing gets lost.
    Other(Value),
}

/// A violation of a rule of Raft.
#[derive(Debug, Clone, PartialEq, Deserialize)]
pub struct BrokenRule {
    pub sentence: String,
    /// The name of the rule for people.
    pub name: Option<String>,
    /// The id of its check.
    pub invariant: Option<String>,
    /// The times of its events, by the monotonic clock of the machine.
    #[serde(default)]
    pub times_ns: Vec<u64>,
}

/// An operation on a file at which a fault can end a node.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct CrashPoint {
    pub operation: String,
    /// The operation before it on the same file.
    pub follows: Option<String>,
    pub seen: u64,
    pub rare: bool,
    pub hit_before: u64,
    pub hit_after: u64,
}

/// One attempt to steer the cluster into a situation.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct Visit {
    pub name: String,
    pub reached: bool,
    pub proved: Option<bool>,
}

impl CheckerResult {
    /// Its details as types.
    pub fn typed(&self) -> Details<'_> {
        Details(&self.details)
    }
}

impl Results {
    /// The details of the checker with this name, if the run has it.
    pub fn details_of(&self, checker: &str) -> Option<Details<'_>> {
        self.checkers.get(checker).map(CheckerResult::typed)
    }

    /// The details of each checker.
    pub fn all_details(&self) -> impl Iterator<Item = Details<'_>> {
        self.checkers.values().map(CheckerResult::typed)
    }
}

impl Details<'_> {
    /// The rules among its [`Details::violations`].
    pub fn broken_rules(self) -> impl Iterator<Item = BrokenRule> {
        self.violations().into_iter().flatten().filter_map(|listed| match listed {
            Listed::Rule(rule) => Some(rule),
            Listed::Sentence(_) | Listed::Other(_) => None,
        })
    }
}

impl Listed {
    /// The violation for people.
    pub fn sentence(self) -> String {
        match self {
            Listed::Rule(BrokenRule { name: Some(name), sentence, .. }) => format!("{name}: {sentence}"),
            Listed::Rule(BrokenRule { sentence, .. }) | Listed::Sentence(sentence) => sentence,
            Listed::Other(other) => other.to_string(),
        }
    }
}

impl CrashPoint {
    /// How often a fault has ended a node there.
    pub fn hits(&self) -> u64 {
        self.hit_before + self.hit_after
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_detail_of_another_form_is_absent_and_hides_no_other() {
        let stored = json!({ "verdict": "valid", "seconds": "long", "seen": "a \"b\"", "stuck_on_quiet_machine": null });
        let checker: CheckerResult = serde_json::from_value(stored).expect("a checker's result");
        let details = checker.typed();
        assert_eq!((details.seconds(), details.seen(), details.work()), (None, Some("a \"b\""), None));
        assert_eq!(details.stuck_on_quiet_machine(), Some(None));
    }
}
