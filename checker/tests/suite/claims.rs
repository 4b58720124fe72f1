//! The checker claims only what it has checked: a level that it names holds, and further operations hide no violation.

use rafture_checker::check::{Limits, Outcome, Question, check};
use rafture_checker::consistency::Consistency;
use rafture_checker::history::{Event, EventKind, History, Process, Reader};
use rafture_checker::models::ModelKind;
use rafture_checker::vacuity::missing_answer;
use rafture_checker::verdict::Verdict;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use crate::database::{GeneratedHistory, Isolation, Shape, generated};
use crate::transactions::{judged, mutate, scripted, shape};

/// No level above `read-committed` explains these transactions, and their dependency graph has no cycle.
const HIDDEN: &str = "ok w x 1\nok w y 2, w x 3\nok w x 4\nok w y 5\nok r y 5, r x 3\nok r y 2, r x 4\n";

fn asked(history: &History, model: ModelKind, consistency: Consistency) -> Outcome {
    let question = Question { consistency, ..Question::strongest(model) };
    check(history, &question, &Limits::NONE).expect("transactions of this model")
}

/// A short history that is often invalid, and its model. In some of them, values are written twice.
fn suspect(random: &mut ChaCha8Rng) -> (GeneratedHistory, ModelKind) {
    let shape =
        Shape { lists: random.random_bool(0.2), transactions: random.random_range(4..12), ..shape(random) };
    let mut made = generated(&shape, random.random());
    (0..random.random_range(0..3)).for_each(|_| mutate(random, &mut made.transactions));
    if random.random_bool(0.1) {
        repeat_values(&mut made);
    }
    (made, if shape.lists { ModelKind::Append } else { ModelKind::RwRegister })
}

pub(crate) fn repeat_values(made: &mut GeneratedHistory) {
    for micro_op in made.transactions.iter_mut().flat_map(|transaction| &mut transaction.micro_ops) {
        micro_op.written.iter_mut().chain(&mut micro_op.seen).for_each(|value| *value = *value % 2 + 1);
    }
}

#[test]
fn each_level_that_is_said_to_hold_passes_when_it_is_asked_for() {
    let (mut random, mut named) = (ChaCha8Rng::seed_from_u64(1), 0);
    for number in 0..1500 {
        let (made, model) = suspect(&mut random);
        let history = made.history();
        let levels = Vec::from_iter(Consistency::all().filter(|level| level.fits(model)));
        let outcome = asked(&history, model, levels[random.random_range(0..levels.len())]);
        let names =
            outcome.holds.iter().flat_map(|holds| holds.split(" and ")).filter(|name| *name != "none");
        for strongest in names.map(|name| name.parse::<Consistency>().expect("a level")) {
            named += usize::from(outcome.verdict == Verdict::Invalid);
            let verdict = asked(&history, model, strongest).verdict;
            assert_eq!(verdict, Verdict::Valid, "history {number}, {strongest}: {made:#?}");
            for &level in levels.iter().filter(|&&level| strongest.implies(level)) {
                let verdict = asked(&history, model, level).verdict;
                assert_ne!(verdict, Verdict::Invalid, "history {number}, {level}: {made:#?}");
            }
        }
    }
    assert!(named > 100, "{named} levels of invalid histories");
    let outcome = judged(&scripted(HIDDEN), Consistency::StrictSerializable);
    assert_eq!((outcome.verdict, outcome.holds.as_deref()), (Verdict::Invalid, Some("read-committed")));
}

/// The same events with other processes and other keys.
fn apart(mut events: Vec<Event>) -> Vec<Event> {
    for event in &mut events {
        let Process::Client(process) = event.process else { unreachable!("there is no nemesis") };
        event.process = Process::Client(process + 1_000_000);
        match event.f == "txn" && event.key.is_none() {
            true => (event.value.as_array_mut().into_iter().flatten())
                .for_each(|step| step[1] = json!(format!("other {}", step[1]))),
            false => event.key = Some(json!(format!("other {:?}", event.key))),
        }
    }
    events
}

/// Both histories in one. The short one begins at a random event of the long one.
fn merged(random: &mut ChaCha8Rng, short: Vec<Event>, long: &[Event]) -> History {
    let (before, after) = long.split_at(random.random_range(0..long.len()));
    let (mut events, mut after) = (before.to_vec(), after.iter().cloned());
    for event in short {
        events.push(event);
        events.extend(after.by_ref().take(random.random_range(0..4)));
    }
    events.extend(after);
    events.iter_mut().zip(0..).for_each(|(event, time)| event.time = time);
    History::of(&events).expect("the processes differ")
}

#[test]
fn operations_on_other_keys_never_make_an_invalid_history_valid() {
    let (mut random, mut searched) = (ChaCha8Rng::seed_from_u64(2), 0);
    let long = [false, true].map(|lists| {
        let isolation = Isolation::Serializable;
        let shape = Shape { lists, isolation, transactions: 1050, writes_per_key: 20, ..shape(&mut random) };
        apart(generated(&shape, random.random()).events().collect())
    });
    for number in 0..4000 {
        let (made, model) = suspect(&mut random);
        let levels = Vec::from_iter(Consistency::all().filter(|level| level.fits(model)));
        let level = levels[random.random_range(0..levels.len())];
        let alone = asked(&made.history(), model, level);
        // Most violations are cycles of the graph, so a few of those are enough.
        let needs_search = alone.engine == "graph+search";
        if alone.verdict == Verdict::Invalid && (needs_search || number % 40 == 0) {
            searched += usize::from(needs_search);
            let history = merged(&mut random, made.events().collect(), &long[usize::from(made.lists)]);
            assert_eq!(asked(&history, model, level).verdict, Verdict::Invalid, "{level}: {made:#?}");
        }
    }
    assert!(searched > 10, "{searched} violations without a cycle");
    for model in [ModelKind::Register, ModelKind::CasRegister, ModelKind::Kv] {
        use crate::generator::{Shape, generated};
        let shape = Shape { model, clients: 4, operations: 40, values: 0, crashes: 0.05, keys: 1 };
        let long = apart(generated(&Shape { operations: 1050, keys: 3, ..shape }, 1).events());
        for seed in 0..10 {
            let mut made = generated(&shape, seed);
            if made.make_stale(0.5)
                && asked(&made.history(), model, Consistency::Linearizable).failure.is_some()
            {
                let history = merged(&mut random, made.events(), &long);
                assert_eq!(asked(&history, model, Consistency::Linearizable).verdict, Verdict::Invalid);
            }
        }
    }
}

#[test]
fn a_violation_is_found_among_many_transactions_on_the_same_keys() {
    let rest = |from: u32| {
        String::from_iter((from..from + 300).map(|at| format!("ok w x {at}, w y {at}\nok r x {at}\n---\n")))
    };
    let history = scripted(&format!("{}{HIDDEN}---\n{}", rest(100), rest(1000)));
    for level in [Consistency::StrictSerializable, Consistency::Serializable, Consistency::SnapshotIsolation]
    {
        let outcome = judged(&history, level);
        let shown = outcome.failure.map(|failure| failure.operations.len());
        assert!(shown.is_some_and(|shown| shown <= 6), "{level}: {shown:?}");
    }
}

#[test]
fn long_histories_of_correct_databases_have_an_order() {
    for (clients, keys) in [(5, 1), (10, 5), (30, 5), (50, 50)] {
        for (isolation, level) in [
            (Isolation::Serializable, Consistency::StrictSerializable),
            (Isolation::Snapshot, Consistency::SnapshotIsolation),
        ] {
            let (transactions, writes_per_key) = (3000, u64::MAX);
            let shape = Shape {
                lists: false,
                isolation,
                clients,
                transactions,
                keys,
                writes_per_key,
                micro_ops_max: 4,
                crashes: 0.02,
            };
            let outcome = asked(&generated(&shape, 3).history(), ModelKind::RwRegister, level);
            assert_eq!((outcome.verdict, &*outcome.engine), (Verdict::Valid, "graph+search"), "{shape:?}");
        }
    }
}

#[test]
fn a_search_that_runs_out_of_time_proves_nothing() {
    let history = scripted("ok w x 1\nok r x 1");
    let calls = std::sync::atomic::AtomicUsize::new(0);
    for allowed in 0.. {
        calls.store(0, std::sync::atomic::Ordering::Relaxed);
        let out_of_time = || calls.fetch_add(1, std::sync::atomic::Ordering::Relaxed) >= allowed;
        let limits = Limits { out_of_time: &out_of_time, ..Limits::NONE };
        let outcome =
            check(&history, &Question::strongest(ModelKind::RwRegister), &limits).expect("transactions");
        if outcome.verdict == Verdict::Valid {
            assert!(allowed > 0 && outcome.engine == "graph+search", "{outcome:?}");
            return;
        }
        assert_eq!(outcome.verdict, Verdict::Unknown);
        assert!(outcome.holds.is_none_or(|holds| holds == "read-committed"));
    }
}

/// Each operation is `F ARGUMENT RESULT`, and ends before the next begins.
fn sequential(operations: &[&str]) -> History {
    let mut reader = Reader::new(None);
    for words in operations.iter().map(|operation| Vec::from_iter(operation.split(' '))) {
        for (kind, value) in [(EventKind::Invoke, words[1]), (EventKind::Ok, words[2])] {
            let value: Value = serde_json::from_str(value).expect("JSON");
            let line = json!({ "process": 0, "type": kind, "f": words[0], "value": value });
            reader.feed(format!("{line}\n").as_bytes()).expect("an event");
        }
    }
    reader.finish().expect("a history").history
}

#[test]
fn one_more_answer_ends_the_vacuity_of_each_kind_of_model() {
    for (model, blind, answer) in [
        ("register", "write 1 1", "read null 1"),
        ("cas-register", "write 1 1", "cas [1,2] [1,2]"),
        ("number", "add 1 1", "add 1 2"),
        ("kv", r#"append "a" "a""#, r#"get null "a""#),
        ("set", "add 1 1", "read null [1]"),
        ("queue", "enqueue 1 1", "dequeue null 1"),
        ("total-queue", "enqueue 1 1", "drain null [1]"),
        ("mutex", "acquire null null", "release null null"),
        ("semaphore:1", "acquire null null", "acquire null null"),
        ("unique-ids", "generate null 1", "generate null 2"),
        ("append", r#"txn [["append",1,1]] [["append",1,1]]"#, r#"txn [["r",1,null]] [["r",1,[1]]]"#),
        ("rw-register", r#"txn [["w",1,1]] [["w",1,1]]"#, r#"txn [["r",1,null]] [["r",1,1]]"#),
        ("bank", "transfer null null", r#"read null {"0":5}"#),
        ("watch", "write 1 1", r#"watch null {"log":[1]}"#),
        ("program", "append 1 1", "append 2 1000"),
    ] {
        let model = model.parse().ok();
        let consistency = model.map_or(Consistency::Linearizable, Consistency::strongest);
        assert!(missing_answer(&sequential(&[blind]), model, consistency).is_some(), "{model:?}");
        assert_eq!(missing_answer(&sequential(&[blind, answer]), model, consistency), None, "{model:?}");
    }
    let bank = sequential(&[r#"read null {"0":5}"#]);
    assert!(missing_answer(&bank, Some(ModelKind::Bank), Consistency::ReadCommitted).is_some());
}
