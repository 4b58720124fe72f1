//! The checkers `checks` and `assertions`: what the owner of a system checks with programs, and what its nodes assert.

use std::collections::{BTreeMap, BTreeSet};

use rafture_checker::assertions::Assertions;
use rafture_checker::summary::ReasonKind;
use rafture_reports::counted;
use rafture_reports::results::violations::{Kind, Violation};
use serde_json::json;

use super::Check;
use crate::run::own_checks::{self, Ended};
use crate::run::plan::Item;

/// A check of the owner that did not work says nothing about the system. Others may go on. `None` if no check has run.
pub(super) fn checks(ended: &[Ended]) -> Option<Check> {
    ended.first()?;
    let mut runs: BTreeMap<&str, u64> = BTreeMap::new();
    ended.iter().for_each(|check| *runs.entry(&check.name).or_default() += 1);
    let violation = |check: &Ended| match &check.finding {
        own_checks::CheckExit::Wrong(reason) => {
            let sentence = format!("`{}` failed at {:.3} s: {reason}", check.name, check.at_ns as f64 / 1e9);
            Some(Violation::new(Kind::Checks, &check.name, sentence).at(None, Some(check.at_ns)))
        }
        _ => None,
    };
    let broken = |check: &Ended| match &check.finding {
        own_checks::CheckExit::Broken(why) => Some(format!("the check `{}` did not work: {why}", check.name)),
        _ => None,
    };
    let (seen, mut names) = (counted(ended.len() as u64, "call"), BTreeSet::new());
    let mut check = match ended.iter().find_map(broken) {
        Some(reason) => Check::inconclusive(ReasonKind::Harness, reason).having_seen(seen),
        None => Check::passed(ended.len() as u64, seen),
    };
    runs.iter().for_each(|(&name, &count)| check.tested(Item::Check(name.into()), count, None));
    let found = ended.iter().filter_map(violation).filter(|one| names.insert(one.name.clone()));
    Some(check.unless(found.collect()).showing(json!({ "runs": runs })))
}

/// `None` if the nodes have no assertions.
pub(super) fn assertions(assertions: &Assertions) -> Option<Check> {
    if assertions.is_empty() {
        return None;
    }
    let seen = counted(assertions.len() as u64, "assertion");
    let check = match &assertions.untested()[..] {
        [] => Check::passed(assertions.len() as u64, seen),
        untested => {
            let reason = format!("the run did not test the assertions: {}", untested.join(", "));
            Check::inconclusive(ReasonKind::TooLittle, reason).having_seen(seen)
        }
    };
    let failed = assertions
        .failed()
        .map(|one| Violation::new(Kind::Assertions, &one.message, &one.sentence).at(Some(&one.node), None));
    Some(check.unless(failed.collect()).showing(json!({ "assertions": assertions.len() })))
}
