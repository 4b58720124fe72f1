//! Names the violations of a history. For a read that has missed a write, evidence decides whether the write is lost or the read is stale.
//!
//! A write is *lost* if no node returns it within `--serve-within` after all faults have ended. A read is *stale* if the newer value was
//! still there. A register is soon overwritten, so its history often shows neither. Then the keys that the run has written once decide.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use rafture_checker::Anomaly::{
    self, LostElement, LostOrStale, LostUpdate, LostWrite, NonLinearizable, StaleRead,
};
use rafture_checker::counterexample::Counterexample;
use rafture_checker::effect::Effect;
use rafture_checker::history::{Datum, History, Operation, Outcome, Values};

use rafture_reports::fault::FaultSpan;
use rafture_reports::may_have_taken_write;
use rafture_reports::results::violations::Violation;

/// Fewer keys that were written once say nothing about the other writes.
const KEPT_MIN: usize = 10;
/// If reads are only late, other reads see about half of the missed writes. So this many without any such read are no chance.
const UNSEEN_MAX: usize = 8;

/// What a run knows beside its history.
#[derive(Debug, Clone, Copy)]
pub(super) struct Circumstances<'a> {
    pub(super) faults: &'a [FaultSpan],
    pub(super) serve_within: Duration,
    /// Of the keys that were written once: how many a node has returned at the end,
    pub(super) kept: usize,
    /// whether an earlier read had missed one of those,
    pub(super) has_late: bool,
    /// and whether one is lost.
    pub(super) has_lost: bool,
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

/// The violations among the counterexamples of a history, and the first counterexample as the report draws it.
pub(super) fn violations(
    failures: &[Counterexample],
    history: &History,
    run: &Circumstances<'_>,
) -> (Vec<Violation>, Counterexample) {
    let (anomalies, mut drawn) = (anomalies(failures, history, run), failures[0].clone());
    // The checker of histories has less evidence for the choice between these two.
    if matches!((anomalies[0], &drawn.anomaly), (StaleRead | LostWrite, StaleRead | LostWrite)) {
        drawn.anomaly = anomalies[0].clone();
    }
    (Violation::of_failures(failures, &Vec::from_iter(anomalies.into_iter().map(Anomaly::name))), drawn)
}

/// The anomaly of each counterexample.
fn anomalies<'f>(
    failures: &'f [Counterexample],
    history: &History,
    run: &Circumstances<'_>,
) -> Vec<&'f Anomaly> {
    let mut by_key: HashMap<Datum, Vec<&Operation>> = HashMap::new();
    history.operations.iter().for_each(|operation| by_key.entry(operation.key).or_default().push(operation));
    let has_missed_read =
        failures.iter().any(|failure| matches!(own_anomaly(failure), StaleRead | LostWrite));
    let fates = Vec::from_iter(failures.iter().map(|failure| {
        let has_missed = match own_anomaly(failure) {
            StaleRead | LostWrite => true,
            LostElement => culprit(failure, history).is_some_and(|read| is_read_of_set(history, read)),
            // The checker has no name for a missed write that overlaps the next one. Without the other keys, a model of the user may
            // have given this name to something else.
            NonLinearizable => (has_missed_read || run.kept > 0) && is_read_of_register(failure),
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
    let name = |(failure, fate): (&'f Counterexample, &Option<Fate>)| {
        // A fault can take a single write, which the other keys would miss.
        let is_calm = || !may_have_taken_write(failure, run.faults);
        match fate {
            None if failure.anomaly == LostElement => &LostWrite,
            None => own_anomaly(failure),
            Some(Fate::Returned) => &StaleRead,
            Some(Fate::Gone) => &LostWrite,
            Some(_) if run.has_lost => &LostWrite,
            Some(Fate::Seen) if is_calm() => &StaleRead,
            Some(_) if run.kept >= KEPT_MIN && (reads_are_late || may_be_late && is_calm()) => &StaleRead,
            Some(_) => &LostOrStale,
        }
    };
    failures.iter().zip(&fates).map(name).collect()
}

/// The anomaly that the checker has found. If a `cas` has missed the write, an update is lost.
fn own_anomaly(failure: &Counterexample) -> &Anomaly {
    match &failure.anomaly {
        LostWrite if failure.operations.iter().any(|one| one.culprit && one.f == "cas") => &LostUpdate,
        anomaly => anomaly,
    }
}

fn is_read_of_register(failure: &Counterexample) -> bool {
    failure.operations.iter().all(|one| one.f == "read" || !one.culprit && matches!(&*one.f, "write" | "cas"))
}

fn is_read_of_set(history: &History, operation: &Operation) -> bool {
    history.f(operation) == "read" && !operation.key.is_null()
}

/// The index of the last write of a counterexample.
fn last_write(failure: &Counterexample) -> Option<u32> {
    failure.operations.iter().rfind(|one| !one.culprit && Effect::named(&one.f).writes())?.index
}

fn operation(history: &History, index: Option<u32>) -> Option<&Operation> {
    let place = history.operations.binary_search_by_key(&index?, |operation| operation.invoked_at);
    history.operations.get(place.ok()?)
}

fn culprit<'h>(failure: &Counterexample, history: &'h History) -> Option<&'h Operation> {
    operation(history, failure.operations.iter().find(|one| one.culprit)?.index)
}

fn fate(
    failure: &Counterexample,
    history: &History,
    by_key: &HashMap<Datum, Vec<&Operation>>,
    run: &Circumstances<'_>,
) -> Fate {
    let by_checker = if failure.anomaly == StaleRead { Fate::Seen } else { Fate::Unseen };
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
        let (found, _) = violations(&failures, &history, &run);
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
        assert_eq!(named(late, Circumstances { has_lost: true, ..KEPT }), "stale read");
        assert_eq!(named(late, Circumstances { faults, ..NO_KEYS }), "stale read");
    }

    #[test]
    fn the_other_keys_decide_about_a_write_that_was_overwritten() {
        let (unseen, faults) = ("write 1; write 2; read 1; write 3; read 3", &kill());
        for (run, expected) in [
            (KEPT, "stale read"),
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
        assert!(named(&skipping(UNSEEN_MAX - 1), KEPT).starts_with("stale read"));
        assert!(named(&skipping(UNSEEN_MAX), KEPT).starts_with("lost or stale"));
    }

    #[test]
    fn an_element_is_lost_if_a_later_one_has_passed_it_or_its_time_is_over() {
        assert_eq!(named("add 1; add 2; add 3; read [1,3]", KEPT), "lost write");
        assert_eq!(named("add 1; add 2; read [1]", KEPT), "stale read");
        assert_eq!(named(&format!("add 1; add 2{}", "; read [1]".repeat(11)), KEPT), "lost write");
    }

    #[test]
    fn a_read_that_misses_one_of_two_concurrent_writes_is_stale_too() {
        let operation = |f: &str, culprit: bool| serde_json::json!({ "process": 0, "f": f, "label": "", "invoked_ns": 0, "completed_ns": 1, "culprit": culprit });
        let operations = serde_json::json!([
            operation("write", false),
            operation("write", false),
            operation("read", true)
        ]);
        let operations = serde_json::from_value(operations).expect("operations");
        let failures = [Counterexample { anomaly: NonLinearizable, operations, ..Counterexample::default() }];
        let named = [KEPT, NO_KEYS].map(|run| anomalies(&failures, &History::default(), &run)[0]);
        assert_eq!(named, [&StaleRead, &NonLinearizable]);
    }

    #[test]
    fn another_anomaly_keeps_its_name_after_a_restart() {
        let run = Circumstances { faults: &kill(), has_lost: true, ..KEPT };
        assert_eq!(named("write 1; cas [1,2]; cas [1,3]", run), "lost update");
    }
}
