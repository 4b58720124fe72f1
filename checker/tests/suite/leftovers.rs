//! Keys that held something before the recording: random histories have the verdict of an obvious algorithm, which tries every
//! initial value.
//!
//! `HISTORIES=1000000 cargo test --release -p rafture-checker leftovers:: -- --include-ignored` sets the number of histories.

use std::collections::BTreeSet;

use rafture_checker::check::check_model;
use rafture_checker::check::{Limits, check_leftovers};
use rafture_checker::history::{Datum, Event, EventKind, History, Process};
use rafture_checker::models::{ModelKind, Register, Text};
use rafture_checker::verdict::Verdict;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

fn number(name: &str, default: u64) -> u64 {
    std::env::var(name).ok().and_then(|text| text.parse().ok()).unwrap_or(default)
}

/// A function, its argument and its result.
type Operation = (&'static str, Value, Value);

/// Up to three clients with up to six operations.
fn events(random: &mut ChaCha8Rng, operation: impl Fn(&mut ChaCha8Rng) -> Operation) -> Vec<Event> {
    let mut clients: Vec<(u64, Option<Operation>)> =
        (0..random.random_range(1..=3)).map(|id| (id, None)).collect();
    let (mut left, mut events) = (random.random_range(1..=6), Vec::new());
    while left > 0 || clients.iter().any(|(_, open)| open.is_some()) {
        let chosen = random.random_range(0..clients.len());
        let (process, open) = &mut clients[chosen];
        let (kind, f, value) = match open.take() {
            None if left == 0 => continue,
            None => {
                left -= 1;
                let new = operation(random);
                let (f, argument, _) = open.insert(new);
                (EventKind::Invoke, *f, argument.clone())
            }
            Some((f, argument, result)) => match random.random_range(0..10) {
                0 => (EventKind::Info, f, argument),
                1 => (EventKind::Fail, f, argument),
                _ => (EventKind::Ok, f, result),
            },
        };
        events.push(Event {
            index: events.len() as u64,
            time: events.len() as u64,
            process: Process::Client(*process),
            kind,
            f: f.into(),
            key: None,
            value,
            node: None,
            error: None,
            is_final: false,
        });
        if kind == EventKind::Info {
            *process += 10;
        }
    }
    events
}

/// Compares the verdicts for random histories.
fn compare(
    model: ModelKind,
    operation: impl Fn(&mut ChaCha8Rng) -> Operation,
    is_valid_from: impl Fn(&History, Option<&Value>) -> bool,
) {
    let (histories, seed) = (number("HISTORIES", 20_000), number("SEED", 20_261_221));
    println!("{model}: seed {seed}, {histories} histories");
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let (mut valid, mut with_leftover) = (0, 0);
    for at in 0..histories {
        let events = events(&mut random, &operation);
        let history = History::of(&events).expect("each client has one operation at a time");
        let is_plain = is_valid_from(&history, None);
        // Any other initial value is never found, so it is like the usual one.
        let expected = is_plain || events.iter().any(|event| is_valid_from(&history, Some(&event.value)));
        let outcome = check_leftovers(&history, model, &Limits::NONE).expect("the shape");
        let what = || format!("{model}, history {at}, seed {seed}: {events:#?}");
        assert_eq!(outcome.verdict == Verdict::Valid, expected, "{}", what());
        assert_eq!(outcome.failure.is_some(), !expected, "{}", what());
        valid += u64::from(expected);
        with_leftover += u64::from(expected && !is_plain);
    }
    println!("{valid} are valid, {with_leftover} of them only with a leftover");
    assert!(valid < histories * 9 / 10 && with_leftover > histories / 50, "{valid}, {with_leftover}");
}

#[test]
fn registers_may_hold_anything_at_first() {
    let operation = |random: &mut ChaCha8Rng| {
        let mut value = || [Value::Null, json!(1), json!(2), json!(3)][random.random_range(0..4)].clone();
        let (one, two) = (value(), value());
        match random.random_range(0..5) {
            0 => ("write", one.clone(), one),
            1 => ("cas", json!([one, two]), json!([one, two])),
            _ => ("read", Value::Null, one),
        }
    };
    let is_valid_from = |history: &History, initial: Option<&Value>| {
        let initials = match initial {
            None => vec![Datum::NULL],
            Some(Value::Array(pair)) => pair.iter().map(datum).collect(),
            Some(value) => vec![datum(value)],
        };
        initials.into_iter().any(|initial| {
            let checked = check_model("register", || Register::new(true, initial), history, &Limits::NONE);
            checked.expect("the shape").verdict == Verdict::Valid
        })
    };
    compare(ModelKind::CasRegister, operation, is_valid_from);
}

fn datum(value: &Value) -> Datum {
    value.as_i64().map_or(Datum::NULL, |number| Datum::integer(number).expect("a small integer"))
}

#[test]
#[ignore = "second tier: a long search"]
fn texts_may_hold_anything_at_first() {
    let operation = |random: &mut ChaCha8Rng| {
        let length = random.random_range(0..4);
        let text: String = (0..length).map(|_| ['a', 'b'][random.random_range(0..2)]).collect();
        let piece = json!(["a", "b", "ab"][random.random_range(0..3)]);
        match random.random_range(0..5) {
            0 => ("put", piece.clone(), piece),
            1 | 2 => ("append", piece.clone(), piece),
            _ => ("get", Value::Null, json!(text)),
        }
    };
    let is_valid_from = |history: &History, initial: Option<&Value>| {
        let text = initial.and_then(Value::as_str).unwrap_or_default();
        let starts: BTreeSet<String> = (0..=text.len()).map(|end| text[..end].to_owned()).collect();
        starts.into_iter().any(|start| {
            let checked = check_model("kv", || Text::new(start.clone()), history, &Limits::NONE);
            checked.expect("the shape").verdict == Verdict::Valid
        })
    };
    compare(ModelKind::Kv, operation, is_valid_from);
}
