//! A compare-and-set that has certainly found another value is an observation. Every other failure says nothing.

use rafture_checker::check::{Limits, Outcome, Question, check, check_leftovers};
use rafture_checker::counterexamples;
use rafture_checker::history::{Event, EventKind, History, MISMATCH, Process};
use rafture_checker::models::ModelKind;
use rafture_checker::online::OnlineChecker;
use rafture_checker::verdict::Verdict;
use rafture_checker::witness;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use crate::reading::read;

/// Values are numbers, and 0 is `null`.
#[derive(Debug, Clone, Copy)]
struct Call {
    /// What a read has returned, or what a compare-and-set expects.
    old: Option<u64>,
    new: Option<u64>,
    /// `Fail` is a mismatch.
    kind: EventKind,
    invoked: usize,
    completed: usize,
}

/// Clients of a correct register. With `values`, they use only so many. Otherwise each value is new, and a compare-and-set expects the
/// latest one that was acknowledged.
fn simulated(random: &mut ChaCha8Rng, clients: usize, length: usize, values: u64, crashes: f64) -> Vec<Call> {
    let (mut calls, mut open) = (Vec::<Call>::new(), vec![None::<(usize, bool)>; clients]);
    let (mut stored, mut known, mut time) = (0, 0, 0);
    while calls.len() < length || open.iter().any(Option::is_some) {
        time += 1;
        let client = &mut open[random.random_range(0..clients)];
        match *client {
            None if calls.len() == length => {}
            None => {
                let [old, new] = match values {
                    0 => [known, calls.len() as u64 + 1],
                    _ => [random.random_range(0..=values), random.random_range(1..=values)],
                };
                let (old, new) =
                    [(Some(0), None), (None, Some(new)), (Some(old), Some(new))][random.random_range(0..3)];
                let kind = if new.is_some() && random.random_bool(crashes) {
                    EventKind::Info
                } else {
                    EventKind::Ok
                };
                *client = Some((calls.len(), kind == EventKind::Info && random.random()));
                calls.push(Call { old, new, kind, invoked: time, completed: 0 });
            }
            Some((at, false)) => {
                let call = &mut calls[at];
                match call.new {
                    None => call.old = Some(stored),
                    Some(new) if call.old.is_none_or(|old| old == stored) => stored = new,
                    Some(_) if call.kind == EventKind::Ok => call.kind = EventKind::Fail,
                    Some(_) => {}
                }
                *client = Some((at, true));
            }
            Some((at, true)) => {
                calls[at].completed = time;
                known = calls[at]
                    .new
                    .or(calls[at].old)
                    .filter(|_| calls[at].kind == EventKind::Ok)
                    .unwrap_or(known);
                *client = None;
            }
        }
    }
    calls
}

fn events(calls: &[Call]) -> Vec<Event> {
    let shown = |value: u64| if value == 0 { Value::Null } else { json!(value) };
    let mut events = Vec::new();
    for (call, process) in calls.iter().zip(0..) {
        let (f, value) = match (call.old, call.new) {
            (Some(old), Some(new)) => ("cas", json!([shown(old), new])),
            (Some(old), None) => ("read", shown(old)),
            (None, new) => ("write", json!(new)),
        };
        for (time, kind) in [(call.invoked, EventKind::Invoke), (call.completed, call.kind)] {
            let value = if f == "read" && kind == EventKind::Invoke { Value::Null } else { value.clone() };
            let (process, error) =
                (Process::Client(process), (kind == EventKind::Fail).then(|| MISMATCH.into()));
            let (time, f) = (time as u64, f.into());
            events.push(Event {
                index: 0,
                time,
                process,
                kind,
                f,
                key: None,
                value,
                node: None,
                error,
                is_final: false,
            });
        }
    }
    events.sort_by_key(|event| event.time);
    events
}

/// Tries every order of the calls that are `left`.
fn has_order(left: &[Call], stored: u64) -> bool {
    let Some(deadline) =
        left.iter().filter(|call| call.kind != EventKind::Info).map(|call| call.completed).min()
    else {
        return true;
    };
    left.iter().enumerate().any(|(at, call)| {
        let is_mismatch = call.kind == EventKind::Fail;
        call.invoked < deadline
            && call.old.is_none_or(|old| (old != stored) == is_mismatch)
            && has_order(
                &[&left[..at], &left[at + 1..]].concat(),
                call.new.filter(|_| !is_mismatch).unwrap_or(stored),
            )
    })
}

fn judged(history: &History, model: ModelKind) -> Outcome {
    check(history, &Question::strongest(model), &Limits { witness: true, ..Limits::NONE })
        .expect("a register")
}

#[test]
fn small_histories_are_judged_as_by_trying_every_order() {
    let histories = std::env::var("HISTORIES").ok().and_then(|text| text.parse().ok()).unwrap_or(12_000);
    let (mut random, mut wrong) = (ChaCha8Rng::seed_from_u64(4), 0);
    for number in 0..histories {
        let (clients, length, values) =
            (random.random_range(1..6), random.random_range(2..11), random.random_range(0..3) * 3 / 2);
        let mut calls = simulated(&mut random, clients, length, values, [0.0, 0.3][number % 2]);
        for _ in 0..random.random_range(0..4) {
            let (at, other) = (random.random_range(0..length), calls[random.random_range(0..length)].new);
            calls[at] = Call { old: other.or(Some(0)), new: Some(99), kind: EventKind::Fail, ..calls[at] };
        }
        let (events, expected) = (events(&calls), has_order(&calls, 0));
        let history = History::of(&events).expect("each call has its own process");
        for model in [ModelKind::CasRegister, ModelKind::Number] {
            let outcome = judged(&history, model);
            assert_eq!(outcome.verdict == Verdict::Valid, expected, "history {number}, {model}: {calls:#?}");
            let verified = witness::verify(&history, (model, &Value::Null), &outcome.witness);
            assert_eq!(verified.is_ok(), expected, "history {number}, {model}: {verified:?} of {calls:#?}");
            if let Some(failure) = outcome.failure.filter(|_| model == ModelKind::CasRegister) {
                wrong += usize::from(failure.anomaly.name() == "wrong mismatch");
                assert!(!failure.operations.is_empty(), "history {number}");
            }
        }
        let mut online = OnlineChecker::for_model(ModelKind::CasRegister).expect("a register");
        events.iter().for_each(|event| online.feed(event));
        let is_found = online.check().is_some();
        assert!(is_found != expected || !is_found && !online.is_conclusive(), "history {number}: {calls:#?}");
    }
    assert!(wrong > histories / 10, "{wrong} wrong mismatches");
}

/// Some orders need more operations than the test above can try.
#[test]
fn the_mismatches_of_a_correct_register_are_accepted() {
    let mut random = ChaCha8Rng::seed_from_u64(6);
    for number in 0..1500 {
        let (clients, values) = (random.random_range(2..8), [0, 0, 4][number % 3]);
        let calls = simulated(&mut random, clients, 60, values, [0.0, 0.15][number % 2]);
        let history = History::of(&events(&calls)).expect("each call has its own process");
        let orders = judged(&history, ModelKind::CasRegister).witness;
        let verified = witness::verify(&history, (ModelKind::CasRegister, &Value::Null), &orders);
        assert_eq!(verified, Ok(()), "history {number}: {calls:?}");
    }
}

/// With many clients, the search would take too long.
#[test]
fn long_histories_with_unique_values_need_no_search() {
    for (clients, crashes) in [(2, 0.0), (3, 0.0), (4, 0.05), (6, 0.0), (10, 0.02), (40, 0.02), (200, 0.0)] {
        let calls = simulated(&mut ChaCha8Rng::seed_from_u64(7), clients, 10_000, 0, crashes);
        let history = History::of(&events(&calls)).expect("each call has its own process");
        let outcome = judged(&history, ModelKind::CasRegister);
        assert_eq!(outcome.engine, "unique-values", "{clients} clients");
        assert_eq!(
            witness::verify(&history, (ModelKind::CasRegister, &Value::Null), &outcome.witness),
            Ok(())
        );
    }
}

#[test]
fn one_wrong_mismatch_among_many_right_ones_is_found() {
    for (clients, crashes) in [(3, 0.0), (10, 0.02), (30, 0.05)] {
        let mut calls = simulated(&mut ChaCha8Rng::seed_from_u64(5), clients, 5000, 0, crashes);
        let history = |calls: &[Call]| History::of(&events(calls)).expect("each call has its own process");
        assert_eq!(
            judged(&history(&calls), ModelKind::CasRegister).verdict,
            Verdict::Valid,
            "{clients} clients"
        );
        let end = calls.iter().map(|call| call.completed).max().expect("there are calls");
        let (ok, value) = (EventKind::Ok, Some(9000));
        for (at, (old, new, kind)) in
            [(None, value, ok), (value, Some(9001), EventKind::Fail), (value, None, ok)]
                .into_iter()
                .enumerate()
        {
            calls.push(Call { old, new, kind, invoked: end + 2 * at + 1, completed: end + 2 * at + 2 });
        }
        let (history, question) = (history(&calls), Question::strongest(ModelKind::CasRegister));
        let failure = judged(&history, question.model).failure.expect("a violation");
        assert_eq!(
            (failure.anomaly.name(), failure.operations.len() <= 3),
            ("wrong mismatch", true),
            "{failure:#?}"
        );
        assert_eq!(counterexamples::all(&history, &question, &Limits::NONE), [failure]);
    }
}

#[test]
fn only_a_refusal_with_a_defined_meaning_is_an_observation() {
    let verdict = |text: &str| {
        let history = read(None, text.as_bytes(), |left| left).expect("a history").history;
        judged(&history, ModelKind::CasRegister).verdict
    };
    let refused = |error: &str| {
        let cas = json!({ "process": 0, "type": "invoke", "f": "cas", "value": [null, 1] });
        format!("{cas}\n{}\n", json!({ "process": 0, "type": "fail", "error": error }))
    };
    assert_eq!(verdict(&refused(MISMATCH)), Verdict::Invalid);
    for error in ["another value is stored", "mismatch", "precondition-failed"] {
        assert_eq!(verdict(&refused(error)), Verdict::Valid, "{error}");
    }
    let history = read(None, refused(MISMATCH).as_bytes(), |left| left).expect("a history").history;
    let unknown_start = check_leftovers(&history, ModelKind::CasRegister, &Limits::NONE).expect("a register");
    assert_eq!(unknown_start.verdict, Verdict::Valid);

    let porcupine = |calls: [(Value, Value); 2]| {
        let call = |((input, output), at): ((Value, Value), u64)| json!({ "ClientId": 0, "Input": input, "Call": 10 * at, "Output": output, "Return": 10 * at + 5 });
        verdict(&Value::from_iter(calls.into_iter().zip(1..).map(call)).to_string())
    };
    let put = |version: u64, error: &str| {
        (json!({ "Op": 1, "Key": "k", "Value": "a", "Version": version }), json!({ "Err": error }))
    };
    assert_eq!(porcupine([put(0, "OK"), put(1, "ErrVersion")]), Verdict::Invalid);
    assert_eq!(porcupine([put(0, "OK"), put(0, "ErrVersion")]), Verdict::Valid);
    assert_eq!(porcupine([put(0, "OK"), put(1, "ErrMaybe")]), Verdict::Valid);
    let write = || (json!({ "op": "put", "key": "k", "value": 1 }), json!({}));
    let cas = |old: u64| (json!({ "op": "cas", "key": "k", "value": [old, 3] }), json!({ "swapped": false }));
    assert_eq!(porcupine([write(), cas(1)]), Verdict::Invalid);
    assert_eq!(porcupine([write(), cas(2)]), Verdict::Valid);
}
