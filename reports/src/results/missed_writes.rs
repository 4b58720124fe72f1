//! Names the violations of a history. For a read that has missed a write, evidence decides whether the write is lost or the read is stale.
//!
//! A write is *lost* if no node returns it within `--serve-within` after all faults have ended. A read is *stale* if the newer value was
//! still there. A register is soon overwritten, so its history often shows neither. Then the keys that the run has written once decide.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use rafture_checker::effect::Effect;
use rafture_checker::failure::Failure;
use rafture_checker::history::{Datum, History, Operation, Outcome, Values};

use super::violations::{LOST_OR_STALE, LOST_WRITE, STALE_READ};
use crate::fault::FaultSpan;
use crate::violation::may_have_taken_write;

/// Fewer keys that were written once say nothing about the other writes.
const KEPT_MIN: usize = 10;
/// If reads are only late, other reads see about half of the missed writes. So this many without any such read are no chance.
const UNSEEN_MAX: usize = 8;

/// What a run knows beside its history.
#[derive(Debug, Clone, Copy, Default)]
pub struct Circumstances<'a> {
    pub faults: &'a [FaultSpan],
    pub serve_within: Duration,
    /// Of the keys that were written once: how many a node has returned at the end,
    pub kept: usize,
    /// whether an earlier read had missed one of those,
    pub has_late: bool,
    /// and whether one is lost.
    pub has_lost: bool,
}

/// What the history itself says about a missed write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    /// A later read has returned it.
    Returned,
    /// Nothing can overwrite it, and it has stayed away.
    Gone,
    /// Only earlier or concurrent reads have seen it.
    Seen,
    Unseen,
}

/// The name of each counterexample of a history.
pub fn names<'f>(failures: &'f [Failure], history: &History, run: &Circumstances<'_>) -> Vec<&'f str> {
    let mut by_key: HashMap<Datum, Vec<&Operation>> = HashMap::new();
    history.operations.iter().for_each(|operation| by_key.entry(operation.key).or_default().push(operation));
    let has_missed_read = failures.iter().any(|failure| matches!(own_name(failure), STALE_READ | LOST_WRITE));
    let fates = Vec::from_iter(failures.iter().map(|failure| {
        let has_missed = match own_name(failure) {
            STALE_READ | LOST_WRITE => true,
            "lost element" => culprit(failure, history).is_some_and(|read| is_read_of_set(history, read)),
            // The checker has no name for a missed write that overlaps the next one. Without the other keys, a model of the user may
            // have given this name to something else.
            "non-linearizable" => (has_missed_read || run.kept > 0) && is_read_of_register(failure),
            _ => failure.anomaly.is_stale_cycle(),
        };
        has_missed.then(|| fate(failure, history, &by_key, run))
    }));
    let count = |wanted: Fate| fates.iter().filter(|fate| **fate == Some(wanted)).count();
    let reads_are_late = run.has_late || count(Fate::Returned) > 0;
    // Several reads can miss the same write.
    let unseen = failures.iter().zip(&fates).filter(|(_, fate)| **fate == Some(Fate::Unseen));
    let unseen = BTreeSet::from_iter(unseen.map(|(failure, _)| last_write(failure))).len();
    let may_be_late = count(Fate::Seen) > 0 || unseen < UNSEEN_MAX;
    let name = |(failure, fate): (&'f Failure, &Option<Fate>)| {
        // A fault can take a single write, which the other keys would miss.
        let is_calm = || !may_have_taken_write(failure, run.faults);
        match fate {
            None if own_name(failure) == "lost element" => LOST_WRITE,
            None => own_name(failure),
            Some(Fate::Returned) => STALE_READ,
            Some(Fate::Gone) => LOST_WRITE,
            Some(_) if run.has_lost => LOST_WRITE,
            Some(Fate::Seen) if is_calm() => STALE_READ,
            Some(_) if run.kept >= KEPT_MIN && (reads_are_late || may_be_late && is_calm()) => STALE_READ,
            Some(_) => LOST_OR_STALE,
        }
    };
    failures.iter().zip(&fates).map(name).collect()
}

/// The name that the checker has given, without its details in parentheses.
fn own_name(failure: &Failure) -> &str {
    match failure.anomaly.name() {
        LOST_WRITE if failure.operations.iter().any(|one| one.culprit && one.f == "cas") => "lost update",
        name => name,
    }
}

fn is_read_of_register(failure: &Failure) -> bool {
    failure.operations.iter().all(|one| one.f == "read" || !one.culprit && matches!(&*one.f, "write" | "cas"))
}

fn is_read_of_set(history: &History, operation: &Operation) -> bool {
    history.f(operation) == "read" && !operation.key.is_null()
}

/// The index of the last write of a counterexample.
fn last_write(failure: &Failure) -> Option<u32> {
    failure.operations.iter().rfind(|one| !one.culprit && Effect::named(&one.f).writes())?.index
}

fn operation(history: &History, index: Option<u32>) -> Option<&Operation> {
    let place = history.operations.binary_search_by_key(&index?, |operation| operation.invoked_at);
    history.operations.get(place.ok()?)
}

fn culprit<'h>(failure: &Failure, history: &'h History) -> Option<&'h Operation> {
    operation(history, failure.operations.iter().find(|one| one.culprit)?.index)
}

fn fate(
    failure: &Failure,
    history: &History,
    by_key: &HashMap<Datum, Vec<&Operation>>,
    run: &Circumstances<'_>,
) -> Fate {
    let by_checker = if own_name(failure) == STALE_READ { Fate::Seen } else { Fate::Unseen };
    let Some(read) = culprit(failure, history).filter(|read| history.f(read) == "read") else {
        return by_checker;
    };
    let has =
        |operation: &Operation, value: Datum| items(&history.values, &operation.result).contains(&value);
    let is_done = |one: &&Operation| one.outcome == Outcome::Ok && one.completed_ns() < Some(read.invoked_ns);
    let earlier = failure.operations.iter().filter_map(|one| operation(history, one.index)).filter(is_done);
    // Each value is written once, so it names its write. That does not hold for a counter, whose `add` has no value of its own.
    let missed = earlier.filter(|one| one.key == read.key).filter_map(|one| match history.f(one) {
        "read" if history.values.as_list(one.result).is_none() => Some((one, one.result)),
        "write" | "cas" | "add" => Some((one, *items(&history.values, &one.argument).last()?)),
        _ => None,
    });
    let missed = Vec::from_iter(missed.filter(|&(_, value)| !value.is_null() && !has(read, value)));
    let own = &by_key[&read.key];
    let is_later_read = |one: &&&Operation| {
        one.outcome == Outcome::Ok && Some(one.invoked_ns) > read.completed_ns() && history.f(one) == "read"
    };
    let later = Vec::from_iter(own.iter().filter(is_later_read).copied());
    if missed.iter().any(|&(_, value)| later.iter().any(|one| has(one, value))) {
        return Fate::Returned;
    }
    let Some((added, _)) = missed.iter().find(|(one, _)| history.f(one) == "add") else { return by_checker };
    let last = later.last().unwrap_or(&read);
    let calm_ns = run.faults.iter().filter_map(|fault| fault.undone_ns).chain(added.completed_ns()).max();
    let is_overdue = calm_ns.is_some_and(|ns| ns + run.serve_within.as_nanos() as u64 <= last.invoked_ns);
    // A copy that is only late has no element that was added after one that it lacks.
    let is_passed = own.iter().any(|one| {
        Some(one.invoked_ns) > added.completed_ns() && history.f(one) == "add" && has(last, one.argument)
    });
    if is_overdue || is_passed { Fate::Gone } else { by_checker }
}

/// The items of a list, or the value itself.
fn items<'v>(values: &'v Values, value: &'v Datum) -> &'v [Datum] {
    values.as_list(*value).unwrap_or(std::slice::from_ref(value))
}

#[cfg(test)]
mod tests {
    use rafture_checker::check::{Limits, Question};
    use rafture_checker::counterexamples;
    use rafture_checker::history::Reader;
    use rafture_checker::models::ModelKind;

    use super::*;
    use crate::results::violations::Violation;

    const SECOND: u64 = 1_000_000_000;
    const NO_KEYS: Circumstances<'_> = Circumstances {
        faults: &[],
        serve_within: Duration::from_secs(10),
        kept: 0,
        has_late: false,
        has_lost: false,
    };
    const KEPT: Circumstances<'_> = Circumstances { kept: 500, ..NO_KEYS };

    /// Each operation is `F VALUE`, and has a second of its own. The result is each name.
    fn named(operations: &str, run: Circumstances<'_>) -> String {
        let mut reader = Reader::new(None);
        for (second, words) in (1..).zip(operations.split("; ")) {
            let (f, value) = words.split_once(' ').expect("two words");
            for (offset, kind, value) in
                [(0, "invoke", if f == "read" { "null" } else { value }), (9, "ok", value)]
            {
                let time = second * SECOND + offset;
                let line = format!(
                    r#"{{"time":{time},"process":0,"type":"{kind}","f":"{f}","key":"k","value":{value}}}"#
                );
                reader.feed((line + "\n").as_bytes()).expect("an event");
            }
        }
        let history = reader.finish().expect("a history").history;
        let model = if operations.starts_with("add") { ModelKind::Set } else { ModelKind::CasRegister };
        let failures = counterexamples::all(&history, &Question::strongest(model), &Limits::NONE);
        let found = Violation::of_failures(&failures, &names(&failures, &history, &run));
        Vec::from_iter(found.into_iter().map(|one| one.name)).join(", ")
    }

    /// A kill after the second operation.
    fn kill() -> [FaultSpan; 1] {
        let (planned_ns, time) = (2 * SECOND + 100, Some(2 * SECOND + 200));
        let (kind, nodes) = ("kill".into(), vec!["n1".into()]);
        [FaultSpan {
            kind,
            nodes,
            planned_ns,
            applied_ns: time,
            proven_ns: time,
            undone_ns: time,
            ..FaultSpan::default()
        }]
    }

    #[test]
    fn a_write_that_a_later_read_returns_is_not_lost_even_after_a_restart() {
        let (late, faults) = ("write 1; write 2; read 1; read 2", &kill());
        assert_eq!(named(late, Circumstances { has_lost: true, ..KEPT }), STALE_READ);
        assert_eq!(named(late, Circumstances { faults, ..NO_KEYS }), "stale read");
    }

    #[test]
    fn the_other_keys_decide_about_a_write_that_was_overwritten() {
        let (unseen, faults) = ("write 1; write 2; read 1; write 3; read 3", &kill());
        for (run, expected) in [
            (KEPT, STALE_READ),
            (Circumstances { has_lost: true, ..KEPT }, "lost write"),
            (NO_KEYS, "lost or stale"),
            (Circumstances { faults, ..KEPT }, "lost or stale"),
            (Circumstances { faults, has_late: true, ..KEPT }, "stale read"),
        ] {
            assert_eq!(named(unseen, run), expected, "{run:?}");
        }
    }

    #[test]
    fn many_writes_that_nobody_sees_are_not_called_late() {
        let skipping = |count| {
            let pairs = (1..=count).map(|value| format!("write {value}; write {value}00; read {value}"));
            Vec::from_iter(pairs).join("; ")
        };
        assert!(named(&skipping(UNSEEN_MAX - 1), KEPT).starts_with(STALE_READ));
        assert!(named(&skipping(UNSEEN_MAX), KEPT).starts_with(LOST_OR_STALE));
    }

    #[test]
    fn an_element_is_lost_if_a_later_one_has_passed_it_or_its_time_is_over() {
        assert_eq!(named("add 1; add 2; add 3; read [1,3]", KEPT), LOST_WRITE);
        assert_eq!(named("add 1; add 2; read [1]", KEPT), "stale read");
        assert_eq!(named(&format!("add 1; add 2{}", "; read [1]".repeat(11)), KEPT), LOST_WRITE);
    }

    #[test]
    fn a_read_that_misses_one_of_two_concurrent_writes_is_stale_too() {
        let mut failure = crate::sample::invalid_results().failures().remove(0).1;
        failure.anomaly = "non-linearizable".into();
        let failures = [failure];
        let named = [KEPT, NO_KEYS].map(|run| names(&failures, &History::default(), &run)[0]);
        assert_eq!(named, [STALE_READ, "non-linearizable"]);
    }

    #[test]
    fn another_anomaly_keeps_its_name_after_a_restart() {
        let run = Circumstances { faults: &kill(), has_lost: true, ..KEPT };
        assert_eq!(named("write 1; cas [1,2]; cas [1,3]", run), "lost update");
    }
}
