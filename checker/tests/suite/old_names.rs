//! Code that was written for this crate at 4b444a4. It compiles and passes with that commit, too, so it must not be modernized.
#![allow(deprecated, reason = "these are the old names")]

use std::collections::BTreeSet;

use rafture_checker::check::{Limits, Question, check};
use rafture_checker::consistency::{Consistency, UnknownConsistency};
use rafture_checker::history::{PairingError, Reader, Recorded, Taped, Values};
use rafture_checker::invariants::{Invariant, Traces, check_but};
use rafture_checker::linearizability::{
    Contents, Decision, Timed, decide_counter, decide_list, decide_queue, decide_register, decide_semaphore,
    decide_set, decide_stack,
};
use rafture_checker::models::{
    Call, CounterCall, Edit, Part, SemaphoreCall, SequenceCall, SetCall, Tally, UnknownModel,
};
use rafture_checker::online::Watch;
use rafture_checker::statistics::{counts, never_succeeded};
use rafture_checker::trace::parse_trace;
use rafture_checker::transactions::{Anomaly, Class, Order};
use rafture_checker::{Event, History, ModelKind, Verdict};

/// A write, and then a read that does not see it.
const STALE_READ: &str = r#"{"index":0,"time":0,"process":0,"type":"invoke","f":"write","value":1}
{"index":1,"time":1,"process":0,"type":"ok","f":"write","value":1}
{"index":2,"time":2,"process":1,"type":"invoke","f":"read","value":null}
{"index":3,"time":3,"process":1,"type":"ok","f":"read","value":null}
"#;

fn events() -> Vec<Event> {
    STALE_READ.lines().map(|line| serde_json::from_str(line).expect("an event")).collect()
}

/// The calls one after the other.
fn in_turn<C>(calls: [C; 3]) -> Vec<Timed<C>> {
    (0..)
        .zip(calls)
        .map(|(at, call)| Timed { call, invoked: 2 * at + 1, completed: Some(2 * at + 2) })
        .collect()
}

fn is_violation(decision: Option<Decision>) -> bool {
    matches!(decision.expect("the monitor decides"), Decision::Violation(_))
}

#[test]
fn a_history_is_read_counted_and_checked() {
    let mut reader = Reader::with_tape(None);
    reader.feed(STALE_READ.as_bytes()).expect("lines");
    let Recorded { history, .. } = reader.finish().expect("a history");
    assert_eq!(history.events(), 4);
    assert_eq!(never_succeeded(&counts(&history), &["read", "write", "cas"]), ["cas"]);
    let outcome =
        check(&history, &Question::strongest(ModelKind::Register), &Limits::NONE).expect("a register");
    assert_eq!(outcome.verdict, Verdict::Invalid);
    let unpaired: Result<History, PairingError> = History::of(&[events()[0].clone(), events()[0].clone()]);
    assert!(unpaired.is_err());
    let _: fn(&Taped, &Values, usize) -> String = Taped::to_jsonl;
}

#[test]
fn a_watch_finds_the_violation_when_it_happens() {
    let mut watch = Watch::over(ModelKind::Register).expect("registers can be watched");
    let found: Vec<bool> = (events().iter())
        .map(|event| {
            watch.feed(event);
            watch.settle().is_some()
        })
        .collect();
    assert_eq!(found, [false, false, false, true]);
    assert!(watch.remembered() > 0);
}

#[test]
fn monitors_decide() {
    let mut values = Values::default();
    let [a, b] = ["a", "b"].map(|text| values.take(&text.into()));
    assert_eq!(values.as_text(b), Some("b"));
    assert!(is_violation(decide_register(&in_turn([Call::Write(1), Call::Write(2), Call::Read(1)]), 3)));
    assert!(!is_violation(decide_register(&in_turn([Call::Write(1), Call::Cas(1, 2), Call::Read(2)]), 3)));
    assert!(!is_violation(decide_counter(&in_turn([CounterCall::Add(1); 3]))));
    let twice = in_turn([SemaphoreCall::Acquire, SemaphoreCall::Acquire, SemaphoreCall::Release]);
    assert!(is_violation(Some(decide_semaphore(&twice, 1))));
    let last_out = in_turn([SequenceCall::Put(a), SequenceCall::Put(b), SequenceCall::Take(b)]);
    assert!(is_violation(decide_queue(&last_out)) && !is_violation(decide_stack(&last_out)));
    // These only have to compile.
    let _: fn(&[Timed<SequenceCall>], &dyn Contents) -> Option<Decision> = decide_list;
    let _: fn(&[Timed<SetCall>], &dyn Contents) -> Option<Decision> = decide_set;
    let _: (Tally, Edit, Option<Part>) = (Tally::Add(1), Edit::Put(String::new().into()), None);
}

#[test]
fn a_node_that_lost_data_may_forget_its_term() {
    let trace =
        br#"{"time":1,"event":"start","term":0,"vote":null,"last_index":0,"last_term":0,"last_chain":0}
{"time":2,"event":"save","term":3,"vote":"n1"}
{"time":3,"event":"start","term":1,"vote":null,"last_index":0,"last_term":0,"last_chain":0}
"#;
    let traces: Traces = [("n1".to_owned(), parse_trace(trace).expect("a trace"))].into();
    assert_eq!(check_but(&traces, &BTreeSet::new()).violations[0].invariant, Invariant::DurableState);
    assert_eq!(check_but(&traces, &["n1".to_owned()].into()).verdict, Verdict::Valid);
}

#[test]
fn names_and_anomalies_are_described() {
    assert!(Consistency::names(ModelKind::Register).contains("sequential"));
    assert!(!Consistency::names(ModelKind::Register).contains("snapshot-isolation"));
    let (model, consistency): (UnknownModel, UnknownConsistency) = (
        "tree".parse::<ModelKind>().expect_err("a model"),
        "fast".parse::<Consistency>().expect_err("a level"),
    );
    assert!(model.to_string().contains("tree") && consistency.to_string().contains("fast"));
    let skew = Anomaly::Cycle(Order::Free, Class::G2Item);
    assert!(matches!(skew, Anomaly::Cycle(Order::Free, _)));
    assert_eq!(skew.plain(), "write skew");
}
