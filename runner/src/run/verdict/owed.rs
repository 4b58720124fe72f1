//! Compares what a run owes with the evidence of its checks. An item without evidence keeps the run from being `valid`.
//!
//! A check only says what it has tested, with [`Check::tested`]. The list comes from the plan, so no check can leave an item out or excuse it.

use std::collections::BTreeMap;

use rafture_checker::summary::{Reason, ReasonKind};

use super::{CRASHES, Check, Checks, FAULTS, GROUPS, OBSERVER, OPERATIONS, OWN_CHECKS};
use crate::run::plan::{Item, Owed};

/// A reason names at most this many items.
const NAMED_MAX: usize = 5;
const PROMISE_HINT: &str =
    " (hint: `rafture doctor` tries the status, and lists the parts that each check needs)";
pub(in crate::run) const NO_NAMED_LOG: &str =
    "no entry of `logs` has matched a file of any node (hint: a relative path begins in `{folder}`)";

/// Hinders the checker of each item that has no evidence. `is_complete` says whether the run has reached its last steps.
pub(super) fn settle(owed: &Owed, checks: &mut Checks, is_complete: bool) {
    let mut missing: BTreeMap<&str, (ReasonKind, Vec<String>, Option<&str>)> = BTreeMap::new();
    for item in owed {
        let mut reports = checks.values().filter_map(|check| check.evidence_of(item));
        let has_run = matches!(item, Item::Checker(name) if checks.contains_key(name));
        if has_run || reports.clone().any(Result::is_ok) {
            continue;
        }
        let (kind, reason) = match reports.find_map(|report| report.as_ref().err()) {
            Some(reason) => (ReasonKind::TooLittle, reason.clone()),
            None if is_complete => (ReasonKind::TooLittle, lack(item)),
            // Whatever has ended the run early is the better reason.
            None => (ReasonKind::Violation, lack(item)),
        };
        let (worst, reasons, hint) = missing.entry(checker(item)).or_insert((kind, Vec::new(), None));
        *hint = matches!(item, Item::Promise(_)).then_some(PROMISE_HINT);
        *worst = kind.max(*worst);
        reasons.push(reason);
    }
    for (name, (kind, mut reasons, hint)) in missing {
        let more = reasons.len().saturating_sub(NAMED_MAX);
        reasons.truncate(NAMED_MAX);
        reasons.extend((more > 0).then(|| format!("so on for {more} more")));
        let reason = reasons.join(", and ") + hint.unwrap_or_default();
        let check = checks.remove(name).unwrap_or_else(|| Check::passed(0, "nothing"));
        checks.insert(name.into(), check.hindered(Some(Reason::new(kind, reason))));
    }
}

/// The checker under which the results show that an item is missing.
fn checker(item: &Item) -> &str {
    match item {
        Item::Checker(name) => name,
        Item::Check(_) => OWN_CHECKS,
        Item::Promise(_) => OBSERVER,
        Item::Logs => CRASHES,
        Item::Fault(_) => FAULTS,
        Item::Operation(_) => OPERATIONS,
        Item::Group(_) => GROUPS,
    }
}

/// What is missing, if no check has said why.
fn lack(item: &Item) -> String {
    match item {
        Item::Checker(name) => format!("the checker `{name}` had nothing to judge"),
        Item::Check(name) => format!("the check `{name}` never ran"),
        Item::Promise(promise) => format!("the promise `{}` was not checked", promise.title()),
        Item::Logs => NO_NAMED_LOG.into(),
        Item::Fault(kind) => format!("`{kind}` never took effect"),
        Item::Operation(f) => format!("no `{f}` operation succeeded"),
        Item::Group(name) => format!("no operation succeeded in `{name}`"),
    }
}

#[cfg(test)]
mod tests {
    use rafture_checker::raft::samples::Promise;
    use rafture_checker::verdict::Verdict;

    use super::super::{of, stored};
    use super::*;

    fn verdict(item: &Item, check: Check) -> Verdict {
        let mut checks = Checks::from([("other".into(), check)]);
        settle(&Owed::from([item.clone()]), &mut checks, true);
        of(&stored(checks))
    }

    #[test]
    fn each_item_needs_an_observation_and_a_remark_is_none() {
        let name = || "a".to_owned();
        let items = [Item::Check(name()), Item::Fault(name()), Item::Operation(name())];
        for item in items.into_iter().chain([Item::Promise(Promise::Term), Item::Logs]) {
            let with = |count| {
                let mut check = Check::passed(1, "something").remarking(["it was left out".into()]);
                check.tested(item.clone(), count, None);
                check
            };
            assert_eq!(verdict(&item, with(1)), Verdict::Valid, "{item:?}");
            assert_eq!(verdict(&item, with(0)), Verdict::Vacuous, "{item:?}");
            assert_eq!(verdict(&item, Check::passed(1, "something else")), Verdict::Vacuous, "{item:?}");
        }
    }

    #[test]
    fn a_checker_must_have_run_and_must_have_seen_something() {
        let checker = |name: &str| Item::Checker(name.into());
        assert_eq!(verdict(&checker("other"), Check::passed(1, "1 key")), Verdict::Valid);
        assert_eq!(verdict(&checker("other"), Check::passed(0, "0 keys")), Verdict::Vacuous);
        assert_eq!(verdict(&checker("skipped"), Check::passed(1, "1 key")), Verdict::Vacuous);
    }
}
