//! Models that are programs, here as closures: random automata against the obvious algorithm, small counterexamples, and bad answers.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use rafture_checker::check::{Limits, Outcome, check_program};
use rafture_checker::history::{self, History, Reader};
use rafture_checker::models::ProgramModel;
use rafture_checker::verdict::Verdict;
use rafture_checker::witness::verify_program;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

fn program(head: Value, mut answer: impl FnMut(&Value) -> Value + Send + 'static) -> ProgramModel {
    let ask = move |line: &str| {
        let asked: Value = serde_json::from_str(line).expect("a question is JSON");
        Ok(if asked["ask"] == "init" { head.to_string() } else { answer(&asked).to_string() })
    };
    ProgramModel::new("test", Box::new(ask)).expect("a first state")
}

fn history(events: &[Value]) -> History {
    let mut reader = Reader::verbatim(None);
    for event in events {
        reader.feed(format!("{event}\n").as_bytes()).expect("an event");
    }
    reader.finish().expect("a history").history
}

/// One client executes these operations: `f`, key, value and result.
fn serial(operations: impl IntoIterator<Item = (&'static str, &'static str, Value, Value)>) -> History {
    let events = operations.into_iter().flat_map(|(f, key, value, result)| {
        [("invoke", value), ("ok", result)]
            .map(|(kind, value)| json!({"process": 0, "type": kind, "f": f, "key": key, "value": value}))
    });
    history(&events.collect::<Vec<_>>())
}

fn checked(history: &History, model: &mut ProgramModel) -> Outcome {
    check_program(history, model, &Limits { witness: true, ..Limits::NONE }).expect("good answers")
}

/// For each state and operation, the possible results and next states. The operation 0 only reads.
#[derive(Debug, Clone)]
struct Automaton {
    steps: Vec<Vec<Vec<(u64, u64)>>>,
    /// Whether the state also counts the changes, so that there is no end of states.
    counts: bool,
}

const OPERATIONS: [&str; 4] = ["look", "b", "c", "d"];

impl Automaton {
    fn random(random: &mut ChaCha8Rng) -> Automaton {
        let (states, is_register, outcomes_max) =
            (random.random_range(1..5), random.random_bool(0.3), random.random_range(1..3));
        let steps = (0..states).map(|state| {
            let of_operation = (0..OPERATIONS.len() as u64).map(|f| match f {
                0 => vec![(if is_register { state } else { state % 2 }, state)],
                _ if is_register => (f < 3 || state == 0).then_some((0, f % states)).into_iter().collect(),
                _ => (0..random.random_range(1..=outcomes_max))
                    .map(|_| (random.random_range(0..2), random.random_range(0..states)))
                    .collect(),
            });
            of_operation.collect()
        });
        Automaton { steps: steps.collect(), counts: random.random_bool(0.4) }
    }

    fn outcomes(&self, state: u64, f: &str) -> &[(u64, u64)] {
        &self.steps[state as usize % 10][OPERATIONS.iter().position(|&name| name == f).expect("an operation")]
    }

    fn next(&self, state: u64, f: &str, result: Option<u64>) -> Vec<u64> {
        let count = state / 10 * 10 + if self.counts && f != "look" { 10 } else { 0 };
        let fitting =
            self.outcomes(state, f).iter().filter(|outcome| result.is_none_or(|result| result == outcome.0));
        fitting.map(|outcome| count + outcome.1).collect()
    }

    /// Three clients. Each operation takes effect when it completes; a few have a wrong result, or an unknown outcome.
    fn history(&self, random: &mut ChaCha8Rng) -> History {
        let (mut events, mut state, mut open, mut processes) = (Vec::new(), 0, [None; 3], [0, 1, 2]);
        for _ in 0..random.random_range(2..24) {
            let client = random.random_range(0..3);
            let Some(f) = open[client].take() else {
                open[client] = Some(OPERATIONS[random.random_range(0..4)]);
                events.push(json!({"process": processes[client], "type": "invoke", "f": open[client]}));
                continue;
            };
            let outcomes = self.outcomes(state, f);
            let outcome = outcomes.get(random.random_range(0..outcomes.len().max(1)));
            state = outcome.map_or(state, |outcome| outcome.1);
            let kind = if random.random_bool(0.15) { "info" } else { outcome.map_or("fail", |_| "ok") };
            let result = outcome.map(|outcome| outcome.0 ^ u64::from(random.random_bool(0.15)));
            events.push(json!({"process": processes[client], "type": kind, "f": f, "value": result}));
            processes[client] += if kind == "info" { 3 } else { 0 };
        }
        history(&events)
    }

    fn has_order(
        &self,
        history: &History,
        (state, placed): (u64, u32),
        seen: &mut BTreeSet<(u64, u32)>,
    ) -> bool {
        let left = || {
            history.operations.iter().zip(0..).filter(|(operation, at)| {
                placed & 1 << at == 0 && operation.outcome != history::Outcome::Fail
            })
        };
        let completed = left().filter(|(operation, _)| operation.outcome == history::Outcome::Ok);
        let Some(first) = completed.filter_map(|(operation, _)| operation.completed_at()).min() else {
            return true;
        };
        seen.insert((state, placed))
            && left().filter(|(operation, _)| operation.invoked_at < first).any(|(operation, at)| {
                let next = self.next(
                    state,
                    history.f(operation),
                    operation.result.as_integer().map(i64::cast_unsigned),
                );
                next.into_iter().any(|next| self.has_order(history, (next, placed | 1 << at), seen))
            })
    }
}

#[test]
fn random_models_have_the_verdict_of_the_obvious_algorithm() {
    let histories = std::env::var("HISTORIES").ok().and_then(|text| text.parse().ok()).unwrap_or(3000);
    let (mut random, mut invalid) = (ChaCha8Rng::seed_from_u64(41), 0);
    for number in 0..histories {
        let automaton = Automaton::random(&mut random);
        let (history, copy) = (automaton.history(&mut random), automaton.clone());
        let head = json!({"state": 0, "reads": if random.random() { json!(["look"]) } else { json!([]) }});
        let mut model = program(head, move |asked| {
            let (state, f) =
                (asked["state"].as_u64().expect("a number"), asked["f"].as_str().expect("a name"));
            json!({"states": copy.next(state, f, asked["result"].as_u64())})
        });
        let outcome = checked(&history, &mut model);
        let what = || format!("history {number}: {automaton:?}\n{history:#?}\n{outcome:#?}");
        if automaton.has_order(&history, (0, 0), &mut BTreeSet::new()) {
            assert_eq!(outcome.verdict, Verdict::Valid, "{}", what());
            assert_eq!(verify_program(&history, &mut model, &outcome.witness), Ok(None), "{}", what());
        } else {
            let culprits = outcome
                .failure
                .iter()
                .flat_map(|failure| &failure.operations)
                .filter(|operation| operation.culprit);
            assert_eq!((outcome.verdict, culprits.count()), (Verdict::Invalid, 1), "{}", what());
            invalid += 1;
        }
    }
    assert!(invalid > histories / 10 && invalid < histories * 9 / 10, "{invalid} invalid");
}

fn counter(asked: &Value) -> Value {
    let state = asked["state"].as_i64().expect("a number");
    let next =
        if asked["f"] == "add" { Some(state + 1) } else { (asked["result"] == state).then_some(state) };
    json!({"states": Vec::from_iter(next)})
}

/// Each of 500 additions is followed by a read of the same key. The last read returns `last`.
fn additions(keys: [&'static str; 2], last: i64) -> History {
    serial((1..=500).flat_map(|sum| {
        keys.map(|key| {
            [
                ("add", key, json!(1), json!(1)),
                ("read", key, Value::Null, json!(if sum == 500 { last } else { sum })),
            ]
        })
        .concat()
    }))
}

#[test]
fn a_long_beginning_is_replaced_by_its_state() {
    let mut model = program(json!({"state": 0, "partition": "key"}), counter);
    let failure = checked(&additions(["x", "y"], 499), &mut model).failure.expect("the last read is stale");
    let labels: Vec<&str> = failure.operations.iter().map(|operation| &*operation.label).collect();
    assert_eq!((labels, failure.initial.as_deref()), (vec!["add 1", "read → 499"], Some("499")));
    assert_eq!(
        failure.before.as_deref(),
        Some("Earlier operations that are not shown: 998. After them, the state is 499.")
    );
}

#[test]
fn no_step_is_asked_twice_for_any_key_or_history() {
    let asked = Arc::new(Mutex::new(BTreeSet::new()));
    let steps = Arc::clone(&asked);
    let mut model = program(json!({"state": 0, "partition": "key", "reads": ["read"]}), move |question| {
        assert!(steps.lock().expect("no panic").insert(question.to_string()), "{question} again");
        counter(question)
    });
    let counts = [(); 2].map(|()| {
        assert_eq!(checked(&additions(["x", "y"], 500), &mut model).verdict, Verdict::Valid);
        asked.lock().expect("no panic").len()
    });
    assert!(counts[0] == counts[1] && counts[0] < 1100, "{counts:?}");
}

#[test]
fn the_program_says_which_operations_are_independent() {
    let history = additions(["x1", "y1"], 500);
    let by = |letter: usize| {
        let mut model =
            program(json!({"state": 0, "partition": "ask"}), move |asked| match asked["ask"].as_str() {
                Some("partition") => {
                    json!({"partition": asked["key"].as_str().and_then(|key| key.chars().nth(letter))})
                }
                _ => counter(asked),
            });
        let outcome = checked(&history, &mut model);
        (outcome.verdict, outcome.keys)
    };
    assert_eq!((by(0), by(1)), ((Verdict::Valid, 2), (Verdict::Invalid, 1)));
    assert_eq!(checked(&history, &mut program(json!({"state": 0}), counter)).verdict, Verdict::Invalid);
}

#[test]
fn a_witness_must_not_split_an_object_or_skip_a_step() {
    let history = serial([("add", "x", json!(1), json!(1)), ("read", "x", Value::Null, json!(0))]);
    let mut model = program(json!({"state": 0, "partition": "key"}), counter);
    for orders in [vec![vec![0], vec![1]], vec![vec![0, 1]], vec![vec![1, 0]], vec![vec![1]]] {
        assert!(verify_program(&history, &mut model, &orders).is_ok_and(|rule| rule.is_some()), "{orders:?}");
    }
}

#[test]
fn a_bad_answer_is_an_error_that_quotes_it() {
    let history = serial([("read", "x", Value::Null, json!(0))]);
    for (answer, quoted) in [
        (json!([0]), "answered `[0]` when it was asked `{\"ask\":\"step\",\"state\":0,\"f\":\"read\""),
        (json!({"states": 0}), "answered `{\"states\":0}`"),
        (json!({"states": [0], "ok": false}), "`states` must be its only field"),
        (json!({"states": [1]}), "changed the state"),
        (json!({"states": [1e30]}), "a number of more than 64 bits"),
        (json!({"error": "what is a read?"}), "`: what is a read?"),
    ] {
        let mut model = program(json!({"state": 0, "reads": ["read"]}), move |_| answer.clone());
        let error = check_program(&history, &mut model, &Limits::NONE).expect_err(quoted);
        assert!(error.message.contains(quoted) && error.line == Some(2), "{error:?}");
    }
    for head in ["{}", "[0, null]", r#"{"state": 0, "partitions": "key"}"#] {
        let error = ProgramModel::new("test", Box::new(move |_| Ok(head.to_owned()))).expect_err(head);
        assert!(error.contains(head), "{error}");
    }
}

#[test]
fn the_program_has_its_own_words_for_states_and_operations() {
    let head = json!({"state": 0, "describe": ["state", "operation"]});
    let mut model = program(head, |asked| match asked["ask"].as_str() {
        Some("describe-state") => json!({"text": format!("{} sheep", asked["state"])}),
        Some("describe-operation") => {
            json!({"text": format!("count {} in {}", asked["result"], asked["key"])})
        }
        _ => counter(asked),
    });
    let history = serial([("read", "x", Value::Null, json!(7))]);
    let failure = checked(&history, &mut model).failure.expect("nothing was added");
    assert_eq!(
        (&*failure.operations[0].label, failure.initial.as_deref()),
        ("count 7 in \"x\"", Some("0 sheep"))
    );
    assert!(failure.sentence.contains("`count 7 in \"x\"`"), "{}", failure.sentence);
}

#[test]
fn a_step_that_was_not_asked_in_time_proves_nothing() {
    let (history, questions) = (additions(["x", "y"], 500), Arc::new(Mutex::new(0)));
    let counted = Arc::clone(&questions);
    let mut model = program(json!({"state": 0, "partition": "key"}), move |asked| {
        *counted.lock().expect("no panic") += 1;
        counter(asked)
    });
    let limits = Limits { out_of_time: &|| *questions.lock().expect("no panic") > 100, ..Limits::NONE };
    assert_eq!(
        check_program(&history, &mut model, &limits).map(|outcome| outcome.verdict),
        Ok(Verdict::Unknown)
    );
    let limits = Limits { memory_bytes: Some(1000), ..Limits::NONE };
    let reason = check_program(&history, &mut model, &limits).expect("good answers").reason.expect("a limit");
    assert!(
        reason.starts_with("the memory limit was reached") && reason.contains("--memory-limit"),
        "{reason}"
    );
}

#[test]
fn a_stale_read_hides_no_later_violation() {
    let register = |asked: &Value| match asked["f"].as_str() {
        Some("write") => json!({"states": [asked["value"]]}),
        _ if asked["outcome"] == "info" || asked["result"] == asked["state"] => {
            json!({"states": [asked["state"]]})
        }
        _ => json!({"states": []}),
    };
    let write = |value| ("write", "x", json!(value), json!(value));
    let read = |key, value| ("read", key, Value::Null, json!(value));
    for (partition, last, expected) in [
        (json!("key"), read("x", 9), 2),
        (json!("key"), read("y", 2), 2),
        (Value::Null, read("y", 9), 2),
        // Without a partition, both keys name one register.
        (Value::Null, read("y", 2), 1),
    ] {
        let history = serial([write(1), write(2), read("x", 2), read("x", 1), last]);
        let mut model = program(json!({"state": 0, "partition": partition}), register);
        let found = rafture_checker::counterexamples::of_program(&history, &mut model, &Limits::NONE);
        assert_eq!(BTreeSet::from_iter(found.iter().map(|one| &one.anomaly)).len(), expected, "{found:?}");
    }
}
