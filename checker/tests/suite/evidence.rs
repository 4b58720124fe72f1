//! Counterexamples: the remaining operations are still not linearizable, each of them is necessary, and the anomaly has
//! a name and a sentence.
//!
//! The histories have planted bugs and are small enough to try every order. `HISTORIES=100000 cargo test --release -p
//! rafture-checker evidence::` tries that many, for all models together.

use rafture_checker::check::{Limits, Question, check};
use rafture_checker::counterexample::Counterexample;
use rafture_checker::history::{Event, EventKind, History, Process, Reader};
use rafture_checker::models::ModelKind;
use rafture_checker::verdict::Verdict;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use crate::generator::{GeneratedHistory, Shape, generated};

const MODELS: [ModelKind; 9] = [
    ModelKind::Register,
    ModelKind::CasRegister,
    ModelKind::Kv,
    ModelKind::Mutex,
    ModelKind::Counter,
    ModelKind::Set,
    ModelKind::Queue,
    ModelKind::Stack,
    ModelKind::List,
];

#[test]
fn evidence_still_fails_and_each_operation_of_it_is_needed() {
    let histories = std::env::var("HISTORIES").ok().and_then(|text| text.parse().ok()).unwrap_or(270);
    let seed = std::env::var("SEED").ok().and_then(|text| text.parse().ok()).unwrap_or(20_261_125);
    println!("seed {seed}, {histories} histories");
    for (model, number) in MODELS.into_iter().zip(0..) {
        try_model(model, histories / MODELS.len(), seed + number);
    }
}

fn try_model(model: ModelKind, histories: usize, seed: u64) {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let (mut invalid, mut minimal) = (0, 0);
    for number in 0..histories {
        let shape = Shape {
            model,
            clients: random.random_range(2..5),
            operations: random.random_range(8..18),
            values: [0, 0, 3][random.random_range(0..3)],
            crashes: [0.0, 0.1][random.random_range(0..2)],
            keys: 1,
        };
        let mut sample = generated(&shape, random.random());
        plant(&mut random, &mut sample);
        let history = sample.history();
        let outcome = check(&history, &Question::strongest(model), &Limits::NONE).expect("the shape");
        let Some(failure) = outcome.failure else {
            continue;
        };
        let what = || format!("history {number} of {model}, seed {seed}: {failure:#?}\nof {sample:#?}");
        invalid += 1;
        minimal += usize::from(failure.minimal);
        assert!(!failure.sentence.is_empty() && !failure.necessity.is_empty(), "{}", what());
        assert_eq!(failure.operations.iter().filter(|bar| bar.culprit).count(), 1, "{}", what());
        if adds_up(model) {
            // The counterexample contains only the sum of the other operations.
            continue;
        }
        let places = places(&history, &failure);
        let part = Part { model, sample: &sample };
        assert_eq!(part.verdict(&places), Verdict::Invalid, "{}", what());
        if failure.minimal {
            // A take with unknown outcome is included because it might have explained the results.
            let might_help = |place: usize| {
                sample.operations[place].kind == EventKind::Info
                    && matches!(sample.operations[place].f, "dequeue" | "pop")
            };
            for &left_out in places.iter().filter(|&&place| !might_help(place)) {
                let rest = part.without(&places, left_out);
                assert_eq!(part.verdict(&rest), Verdict::Valid, "without {left_out}: {}", what());
            }
        }
        for order in &failure.orders {
            assert!(!order.stuck.is_empty() && order.steps.len() < places.len(), "{}", what());
        }
    }
    assert!(invalid * 10 > histories, "{model}: {invalid} of {histories} invalid");
    assert!(minimal * 2 > invalid || model == ModelKind::Kv, "{model}: {minimal} of {invalid} minimal");
}

fn adds_up(model: ModelKind) -> bool {
    matches!(model, ModelKind::Counter | ModelKind::Mutex | ModelKind::Semaphore(_))
}

/// Replaces a late result by an earlier one, or removes a value from it.
fn plant(random: &mut ChaCha8Rng, sample: &mut GeneratedHistory) {
    let late: Vec<usize> = (sample.operations.len() / 2..sample.operations.len())
        .filter(|&at| sample.operations[at].kind == EventKind::Ok && sample.operations[at].argument.is_null())
        .collect();
    if late.is_empty() {
        return;
    }
    let at = late[random.random_range(0..late.len())];
    let f = sample.operations[at].f;
    if matches!(f, "acquire" | "release") {
        // Lets an operation succeed that was refused.
        if let Some(refused) =
            sample.operations.iter_mut().find(|operation| operation.kind == EventKind::Fail)
        {
            refused.kind = EventKind::Ok;
        }
        return;
    }
    let others: Vec<Value> = sample.operations[..at]
        .iter()
        .filter(|operation| operation.f == f)
        .map(|operation| operation.result.clone())
        .collect();
    let operation = &mut sample.operations[at];
    let was_list = operation.result.is_array();
    match operation.result.as_array_mut() {
        Some(items) if !items.is_empty() && random.random_bool(0.7) => {
            items.remove(random.random_range(0..items.len()));
        }
        _ if !others.is_empty() => operation.result = others[random.random_range(0..others.len())].clone(),
        _ => operation.result = Value::Null,
    }
    // Neither a counter nor a set returns `null`.
    if operation.result.is_null()
        && f == "read"
        && sample.operations.iter().any(|operation| operation.f == "add")
    {
        sample.operations[at].result = if was_list { json!([]) } else { json!(1) };
    }
}

/// The indices of the operations of the counterexample.
fn places(history: &History, failure: &Counterexample) -> Vec<usize> {
    let place = |index: u32| history.operations.iter().position(|operation| operation.invoked_at == index);
    failure
        .operations
        .iter()
        .map(|bar| place(bar.index.expect("it is from a history")).expect("it is there"))
        .collect()
}

/// A history in which only some operations are left.
struct Part<'a> {
    model: ModelKind,
    sample: &'a GeneratedHistory,
}

impl Part<'_> {
    /// The verdict for these operations. Reads of collections keep only the values that these operations insert.
    fn verdict(&self, places: &[usize]) -> Verdict {
        let kept_values: Vec<&Value> =
            places.iter().map(|&place| &self.sample.operations[place].argument).collect();
        let mut events: Vec<Event> = Vec::new();
        for &(time, at, is_end) in &self.sample.timeline {
            if !places.contains(&at) {
                continue;
            }
            let operation = &self.sample.operations[at];
            let mut result = operation.result.clone();
            if operation.argument.is_null()
                && let Some(items) = result.as_array_mut()
            {
                items.retain(|item| kept_values.contains(&item) || !self.is_put_in(item));
            }
            events.push(Event {
                index: 0,
                time,
                process: Process::Client(operation.process),
                kind: if is_end { operation.kind } else { EventKind::Invoke },
                f: operation.f.into(),
                key: None,
                value: if is_end && operation.kind == EventKind::Ok {
                    result
                } else {
                    operation.argument.clone()
                },
                node: None,
                error: None,
                is_final: false,
            });
        }
        let history = History::of(&events).expect("a part of a history");
        check(&history, &Question::strongest(self.model), &Limits::NONE).expect("the shape").verdict
    }

    fn is_put_in(&self, item: &Value) -> bool {
        self.sample.operations.iter().any(|operation| operation.argument == *item)
    }

    /// Removes an operation, with all that observed or removed its value.
    fn without(&self, places: &[usize], left_out: usize) -> Vec<usize> {
        let value_of = |place: usize| match &self.sample.operations[place] {
            operation if operation.f == "cas" => operation.argument[1].clone(),
            operation if operation.argument.is_null() && !operation.result.is_array() => {
                operation.result.clone()
            }
            operation => operation.argument.clone(),
        };
        let is_observer = |place: usize| {
            let operation = &self.sample.operations[place];
            operation.f == "read"
                || operation.f == "get"
                || (operation.argument.is_null() && operation.result.is_null())
        };
        let mut gone = vec![left_out];
        let mut looked = 0;
        while let Some(&place) = gone.get(looked) {
            looked += 1;
            if is_observer(place) {
                continue;
            }
            let value = value_of(place);
            for &other in places {
                let operation = &self.sample.operations[other];
                let needs = match operation.f {
                    "read" | "dequeue" | "pop" => operation.result == value,
                    "cas" => operation.argument[0] == value,
                    // A value is removed together with all operations on it.
                    "enqueue" | "push" | "add" | "remove" | "append" if self.model != ModelKind::Kv => {
                        operation.argument == value
                    }
                    _ => false,
                };
                if needs && !gone.contains(&other) {
                    gone.push(other);
                }
            }
        }
        places.iter().copied().filter(|place| !gone.contains(place)).collect()
    }
}

/// The anomaly and the sentence for operations `(process, f, argument, result)` that run one after another.
fn named(model: ModelKind, operations: &[(u64, &'static str, Value, Value)]) -> String {
    let mut events = Vec::new();
    for (number, (process, f, argument, result)) in (0..).zip(operations) {
        for (kind, value) in [(EventKind::Invoke, argument), (EventKind::Ok, result)] {
            let time = (number * 2 + u64::from(kind == EventKind::Ok)) * 1_000_000;
            let process = Process::Client(*process);
            events.push(Event {
                index: 0,
                time,
                process,
                kind,
                f: (*f).into(),
                key: None,
                value: value.clone(),
                node: None,
                error: None,
                is_final: false,
            });
        }
    }
    let history = History::of(&events).expect("one after another");
    let outcome = check(&history, &Question::strongest(model), &Limits::NONE).expect("the shape");
    let failure = outcome.failure.expect("it is wrong");
    // For these models only reads can be left out, so it is not known whether the other operations are necessary.
    let is_shown_whole = matches!(model, ModelKind::Kv | ModelKind::MultiRegister);
    assert!(failure.minimal || is_shown_whole, "{failure:#?}");
    format!("{}: {}", failure.anomaly, failure.sentence)
}

#[test]
fn what_goes_wrong_with_other_objects_has_a_name_too() {
    let null = || Value::Null;
    let put = |process, f, value: u64| (process, f, json!(value), json!(value));
    let take = |process, f, value: u64| (process, f, Value::Null, json!(value));
    let cases = [
        (
            ModelKind::Queue,
            vec![put(0, "enqueue", 1), take(1, "dequeue", 2)],
            "phantom element: client 1 dequeued 2 at 0.003 s, but no operation ever inserted this value",
        ),
        (
            ModelKind::Queue,
            vec![put(0, "enqueue", 1), take(1, "dequeue", 1), take(2, "dequeue", 1)],
            "duplicated element: client 2 dequeued 1 at 0.005 s, but the value was removed more often than inserted: client 1 dequeued 1 at 0.003 s",
        ),
        (
            ModelKind::Queue,
            vec![put(0, "enqueue", 1), (1, "dequeue", null(), null())],
            "lost element: client 1 found the queue empty at 0.003 s, but a value was never removed: client 0 enqueued 1 at 0.001 s",
        ),
        (
            ModelKind::Stack,
            vec![put(0, "push", 1), (1, "pop", null(), null()), take(1, "pop", 1)],
            "wrong empty: client 1 found the stack empty at 0.003 s, but a value was removed only later: client 0 pushed 1 at 0.001 s, and client 1 popped 1 at 0.005 s",
        ),
        (
            ModelKind::Queue,
            vec![put(0, "enqueue", 1), put(0, "enqueue", 2), take(1, "dequeue", 2), take(1, "dequeue", 1)],
            "reordered: client 1 dequeued 2 at 0.005 s, but the values were removed in the wrong order: client 0 enqueued 1 at 0.001 s, and client 1 dequeued 1 at 0.007 s",
        ),
        (
            ModelKind::Set,
            vec![put(0, "add", 1), put(0, "add", 2), (1, "read", null(), json!([2]))],
            "lost element: client 0 added 1 at 0.001 s, but no operation ever observed this: client 1 read the collection without 1 at 0.005 s",
        ),
        (
            ModelKind::Set,
            vec![put(0, "add", 1), (1, "read", null(), json!([1])), (2, "read", null(), json!([]))],
            "stale read: client 2 read the collection without 1 at 0.005 s, but it was already there: client 0 added 1 at 0.001 s",
        ),
        (
            ModelKind::List,
            vec![put(0, "append", 1), put(0, "append", 2), (1, "read", null(), json!([1, 1, 2]))],
            "duplicated element: client 1 read 1 twice at 0.005 s, but it was inserted less often",
        ),
        (
            ModelKind::Counter,
            vec![put(0, "add", 1), put(1, "add", 1), take(2, "read", 1)],
            "lost increment: client 2 read 1 at 0.005 s, but it must have been at least 2",
        ),
        (
            ModelKind::Counter,
            vec![put(0, "add", 1), take(2, "read", 3)],
            "impossible count: client 2 read 3 at 0.003 s, but it must have been at most 1",
        ),
        (
            ModelKind::Mutex,
            vec![(0, "acquire", null(), null()), (1, "acquire", null(), null())],
            "two holders: client 1 acquired the lock at 0.003 s, but it was still held: client 0 acquired the lock at 0.001 s",
        ),
        (
            ModelKind::Mutex,
            vec![(0, "release", null(), null())],
            "released while free: client 0 released the lock at 0.001 s, but it was not held",
        ),
        (
            ModelKind::Set,
            vec![put(0, "add", 1), put(0, "add", 1), (1, "read", null(), json!([1, 1]))],
            "duplicated element: client 1 read 1 twice at 0.005 s, but a set contains each element once",
        ),
        (
            ModelKind::OwnerMutex,
            vec![
                // A whole section that is not part of the evidence.
                (0, "acquire", null(), null()),
                (0, "release", null(), null()),
                (1, "acquire", null(), null()),
                (0, "release", null(), null()),
            ],
            "released by non-owner: client 0 released the lock at 0.007 s, but this client did not hold it",
        ),
        (
            ModelKind::ReentrantMutex,
            vec![
                (0, "acquire", null(), null()),
                (0, "acquire", null(), null()),
                (0, "release", null(), null()),
                (1, "acquire", null(), null()),
            ],
            "two holders: client 1 acquired the lock at 0.007 s, but the lock was held by client 0",
        ),
        (
            ModelKind::FencedMutex,
            vec![take(0, "acquire", 5), (0, "release", null(), null()), take(1, "acquire", 5)],
            "token not higher: client 1 acquired the lock with 5 at 0.005 s, but the lock was free, highest token 5",
        ),
        (
            ModelKind::OwnerSemaphore(2),
            vec![(0, "acquire", null(), null()), (1, "release", null(), null())],
            "released by non-owner: client 1 released the lock at 0.003 s, but this client did not hold it",
        ),
    ];
    for (model, operations, expected) in cases {
        assert_eq!(named(model, &operations), expected, "{model}");
    }
}

#[test]
fn what_goes_wrong_with_texts_has_a_name() {
    let put = |process, text: &str| (process, "put", json!(text), json!(text));
    let append = |process, text: &str| (process, "append", json!(text), json!(text));
    let get = |process, text: &str| (process, "get", Value::Null, json!(text));
    let cases = [
        (
            vec![put(0, "a"), get(1, "b")],
            "phantom read: client 1 read \"b\" at 0.003 s, but no `put` and `append` operations produce this string",
        ),
        (
            vec![put(0, "a"), get(1, "ab"), append(0, "b")],
            "future read: client 1 read \"ab\" at 0.003 s, but a part of it was written only later: client 0 appended \"b\" at 0.005 s",
        ),
        (
            vec![put(0, "a"), append(0, "b"), get(1, "abb")],
            "duplicated append: client 1 read \"abb\" at 0.005 s, but an operation that was invoked once took effect twice: client 0 appended \"b\" at 0.003 s",
        ),
        (
            vec![put(0, "a"), append(0, "b"), append(2, "c"), get(1, "ac")],
            "lost append: client 0 appended \"b\" at 0.003 s, but no operation ever observed this: client 1 read \"ac\" at 0.007 s",
        ),
        (
            vec![put(0, "a"), append(0, "b"), get(2, "ab"), get(1, "a")],
            "stale read: client 1 read \"a\" at 0.007 s, but an earlier append is missing: client 0 appended \"b\" at 0.003 s",
        ),
        (
            vec![append(0, "b"), append(2, "c"), get(1, "cb")],
            "reordered: client 1 read \"cb\" at 0.005 s, but the operations had the opposite order: client 0 appended \"b\" at 0.001 s, then client 2 appended \"c\" at 0.003 s",
        ),
        (
            vec![put(0, "a"), put(2, "b"), get(1, "b"), get(1, "a")],
            "stale read: client 1 read \"a\" at 0.007 s, but the value had already been overwritten: client 2 wrote \"b\" at 0.003 s",
        ),
        (
            vec![put(0, "a"), put(2, "b"), get(1, "a")],
            "lost write: client 2 wrote \"b\" at 0.003 s, but no operation ever observed this: client 1 read \"a\" at 0.005 s",
        ),
    ];
    for (operations, expected) in cases {
        assert_eq!(named(ModelKind::Kv, &operations), expected);
    }
}

#[test]
fn what_goes_wrong_with_several_registers_has_a_name() {
    let txn = |process, steps: Value| (process, "txn", steps.clone(), steps);
    let cases = [
        (
            vec![txn(0, json!([["w", "x", 1], ["w", "y", 1]])), txn(1, json!([["r", "x", 2]]))],
            "phantom read: client 1 read x = 2 at 0.003 s, but no operation ever wrote this value",
        ),
        (
            vec![txn(1, json!([["r", "y", 2]])), txn(0, json!([["w", "y", 2]]))],
            "future read: client 1 read y = 2 at 0.001 s, but the value was written only later: client 0 wrote y = 2 at 0.003 s",
        ),
        (
            vec![
                txn(0, json!([["w", "x", 1], ["w", "y", 1]])),
                txn(1, json!([["r", "x", 1], ["r", "y", null]])),
            ],
            "fractured read: client 1 read x = 1 at 0.003 s together with y = null, but one transaction wrote both: client 0 wrote x = 1, wrote y = 1 at 0.001 s",
        ),
        (
            vec![
                txn(0, json!([["w", "x", 1]])),
                txn(2, json!([["r", "x", 1], ["w", "x", 2]])),
                txn(1, json!([["r", "x", 1], ["r", "y", null]])),
            ],
            "lost write: client 2 read x = 1, wrote x = 2 at 0.003 s, but no operation ever observed this: client 1 read x = 1 at 0.005 s",
        ),
        (
            vec![
                txn(0, json!([["w", "x", 1]])),
                txn(2, json!([["w", "x", 2]])),
                txn(2, json!([["r", "x", 2]])),
                txn(1, json!([["r", "x", null]])),
            ],
            "stale read: client 1 read x = null at 0.007 s, but the value had already been overwritten: client 2 wrote x = 2 at 0.003 s",
        ),
    ];
    for (operations, expected) in cases {
        assert_eq!(named(ModelKind::MultiRegister, &operations), expected);
    }
}

/// A search would try every subset of the adds with an unknown outcome.
#[test]
fn a_lost_element_is_explained_among_many_adds_of_unknown_outcome() {
    const UNKNOWN: u64 = 60;
    let mut lines = String::new();
    let mut record = |process: u64, kind: &str, f: &str, value: Value| {
        lines += &json!({ "process": process, "type": kind, "f": f, "value": value }).to_string();
        lines += "\n";
    };
    for value in 0..UNKNOWN {
        record(value, "invoke", "add", json!(value));
        record(value, "info", "add", json!(value));
    }
    for value in [1000, 1001] {
        record(100, "invoke", "add", json!(value));
        record(100, "ok", "add", json!(value));
    }
    record(100, "invoke", "read", Value::Null);
    record(100, "ok", "read", (0..UNKNOWN).chain([1001]).collect());
    let mut reader = Reader::new(None);
    reader.feed(lines.as_bytes()).expect("a history");
    let history = reader.finish().expect("a history").history;
    let outcome = check(&history, &Question::strongest(ModelKind::Set), &Limits::NONE).expect("the shape");
    let failure = outcome.failure.expect("1000 is lost");
    assert_eq!(
        (failure.anomaly.name(), failure.minimal, failure.operations.len()),
        ("lost element", true, 2)
    );
}
