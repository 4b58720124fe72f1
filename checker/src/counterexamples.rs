//! More counterexamples of a history that is not valid. A check explains only one, but a user who accepts stale reads must still learn
//! of a lost update in the same history.
//!
//! A valid history stays valid if the outcome of an operation becomes unknown. So a violation that remains without the results of the wrong
//! reads is a real one, and it is another one.

use hashbrown::HashMap;

use crate::consistency::Consistency;
use crate::counterexample::Counterexample;
use crate::history::{Datum, History, Operation, Outcome};
use crate::models::{ModelKind, Partition, ProgramModel};
use crate::question::{Limits, Question};
use crate::{integrity, linearizability, revisions, sessions, transactions};

/// At most this many wrong operations of one key are explained.
const ROUNDS_MAX: usize = 30;

/// At least one counterexample for each anomaly that is found within the limits. The one that `check` returns may be missing.
pub fn all(history: &History, question: &Question, limits: &Limits<'_>) -> Vec<Counterexample> {
    let Question { model, consistency, initial } = *question;
    let found = if model.tracks_elements() && consistency == Consistency::Integrity {
        integrity::examine(history, model, limits).map(|(_, all)| all)
    } else if sessions::decides(model, consistency) {
        Ok(of_sessions(history, question, limits))
    } else if transactions::decides(model, consistency) {
        transactions::examine(history, (model, consistency), initial, limits).map(|(_, all)| all)
    } else if model == ModelKind::Etcd && revisions::decides(history) {
        revisions::examine(history, limits).map(|(_, all)| all)
    } else {
        Ok(of_objects(history, true, &mut |part| {
            linearizability::check(part, model, initial, limits).ok()?.failure
        }))
    };
    // `check` reports a history of the wrong shape.
    found.unwrap_or_default()
}

/// Like [`all`], for a model that is a program.
pub fn of_program(history: &History, model: &mut ProgramModel, limits: &Limits<'_>) -> Vec<Counterexample> {
    let has_independent_keys = matches!(model.partition(), Some(Partition::Key));
    of_objects(history, has_independent_keys, &mut |part| {
        if (limits.out_of_time)() {
            return None;
        }
        linearizability::check_program(part, model, limits).ok()?.failure
    })
}

/// A session connects its keys, so each round checks the whole history.
fn of_sessions(history: &History, question: &Question, limits: &Limits<'_>) -> Vec<Counterexample> {
    let (mut rest, mut all) = (history.clone(), Vec::<Counterexample>::new());
    while !(limits.out_of_time)()
        && let Some(failure) = sessions::check(&rest, question, limits).ok().and_then(|found| found.failure)
    {
        let index = culprit(&failure);
        if all.iter().all(|known| known.anomaly != failure.anomaly) {
            all.push(failure);
        }
        match rest.operations.iter_mut().find(|one| Some(one.invoked_at) == index) {
            Some(wrong) if wrong.outcome == Outcome::Ok => forget_outcome(wrong),
            // A later read has seen this change, so it stays wrong.
            Some(&mut Operation { key, .. }) => rest.operations.retain(|one| one.key != key),
            None => break,
        }
    }
    all
}

fn of_objects(
    history: &History,
    has_independent_keys: bool,
    check: &mut dyn FnMut(&History) -> Option<Counterexample>,
) -> Vec<Counterexample> {
    let (mut keys, mut numbers) = (Vec::<Vec<Operation>>::new(), HashMap::new());
    for operation in &history.operations {
        let number = *numbers.entry(has_independent_keys.then_some(operation.key)).or_insert(keys.len());
        keys.resize_with(numbers.len(), Vec::new);
        keys[number].push(*operation);
    }
    let mut part = history.clone();
    let mut check = |operations: Vec<Operation>| {
        part.operations = operations;
        check(&part)
    };
    let is_read = |operation: &Operation| {
        operation.outcome == Outcome::Ok && matches!(history.f(operation), "read" | "get")
    };
    let mut all = Vec::new();
    // The keys take turns, so that the time limit does not end the search at the first one.
    for round in 0..ROUNDS_MAX {
        keys.retain_mut(|operations| {
            let Some(failure) = check(operations.clone()) else { return false };
            let culprit = culprit(&failure);
            let read = operations.iter().position(|one| Some(one.invoked_at) == culprit && is_read(one));
            let is_mismatch = |one: &Operation| Some(one.invoked_at) == culprit && history.is_mismatch(one);
            all.push(failure);
            // Wrong mismatches are all of one kind.
            if operations.iter().any(is_mismatch) {
                operations.retain(|one| !history.is_mismatch(one));
                return true;
            }
            if round == 0 && read.is_some() {
                let mut changes = operations.clone();
                changes.iter_mut().filter(|one| is_read(one)).for_each(forget_outcome);
                all.extend(check(changes));
            }
            match read {
                Some(place) => forget_outcome(&mut operations[place]),
                None => keep_before(history, culprit.unwrap_or(0), operations),
            }
            true
        });
    }
    all
}

/// After a wrong change, the state of a key is not known. So this keeps the history as it was before the event `end`.
fn keep_before(history: &History, end: u32, operations: &mut Vec<Operation>) {
    // A later write may explain a mismatch that completed after the end.
    operations
        .retain(|one| one.invoked_at < end && !(history.is_mismatch(one) && one.completed_at() > Some(end)));
    let open =
        operations.iter_mut().filter(|one| one.outcome == Outcome::Ok && one.completed_at() > Some(end));
    open.for_each(forget_outcome);
}

/// A read is not taken out, because in a user's model it may change the state.
fn forget_outcome(operation: &mut Operation) {
    (operation.outcome, operation.result) = (Outcome::Info, Datum::NULL);
}

fn culprit(failure: &Counterexample) -> Option<u32> {
    failure.operations.iter().find(|one| one.culprit)?.index
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Reader;

    /// Each operation is `KEY F VALUE`, and ends before the next begins.
    fn anomalies(consistency: Consistency, operations: &str) -> Vec<String> {
        let mut reader = Reader::new(None);
        for words in operations.split("; ").map(|operation| Vec::from_iter(operation.split(' '))) {
            let (key, f, value) = (words[0], words[1], words[2]);
            for (kind, value) in [("invoke", if f == "read" { "null" } else { value }), ("ok", value)] {
                let line =
                    format!(r#"{{"process":0,"type":"{kind}","f":"{f}","key":"{key}","value":{value}}}"#);
                reader.feed((line + "\n").as_bytes()).expect("an event");
            }
        }
        let history = reader.finish().expect("a history").history;
        let found = all(
            &history,
            &Question { consistency, ..Question::strongest(ModelKind::CasRegister) },
            &Limits::NONE,
        );
        let mut names = Vec::from_iter(found.into_iter().map(|failure| failure.anomaly.to_string()));
        names.sort_unstable_by(|one, other| other.cmp(one));
        names.dedup();
        names
    }

    #[test]
    fn one_anomaly_of_a_session_hides_no_other() {
        for (consistency, late) in [
            (Consistency::ReadYourWrites, "lost own write"),
            (Consistency::Causal, "causality violation"),
            (Consistency::Sequential, "non-sequential"),
        ] {
            let beside =
                |more: &str| anomalies(consistency, &format!("x write 1; x write 2; x read 1; {more}"));
            assert_eq!(beside("x read 1; y write 3; y read 3"), [late]);
            assert_eq!(beside("x read 9"), ["phantom read", late]);
            assert_eq!(beside("y cas [8,9]; y read 9"), ["phantom read", late]);
        }
    }

    #[test]
    fn a_stale_read_hides_no_other_anomaly() {
        let stale = "x write 1; x write 2; x read 2; x read 1";
        let beside = |more: &str| anomalies(Consistency::Linearizable, &format!("{stale}; {more}"));
        assert_eq!(beside("x read 2"), ["stale read"]);
        assert_eq!(beside("x read 9"), ["stale read", "phantom read"]);
        assert_eq!(beside("y read 9"), ["stale read", "phantom read"]);
        let many = "x read 1; ".repeat(2 * ROUNDS_MAX);
        assert_eq!(
            beside(&format!("{many}x cas [2,3]; x cas [3,4]; x cas [2,5]; x cas [4,6]"))[1],
            "lost update"
        );
    }
}
