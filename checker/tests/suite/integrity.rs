//! Compares the checks of elements (queues in any order, ids, growing sets, logs) with their definitions, on small random
//! histories. The definitions try every way to match operations; the checks do not.
//!
//! `HISTORIES=1000000 cargo test --release -p rafture-checker integrity::` tries that many for each model.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use rafture_checker::check::{Limits, Outcome, Question, check};
use rafture_checker::history::{Event, EventKind, History, Process};
use rafture_checker::models::ModelKind;
use rafture_checker::verdict::Verdict;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

/// An operation with the positions of its events.
#[derive(Debug, Clone)]
struct Sample {
    f: &'static str,
    process: u64,
    argument: Value,
    result: Value,
    kind: EventKind,
    invoked: usize,
    /// `usize::MAX` if it never completed.
    completed: usize,
}

/// Invents operations, and results that are mostly right.
trait Object: Default {
    fn invocation(&mut self, random: &mut ChaCha8Rng) -> (&'static str, Value);
    fn result(&mut self, random: &mut ChaCha8Rng, operation: (u64, &str, &Value)) -> Value;
}

/// Up to eight operations of up to four clients.
fn random_history<O: Object>(random: &mut ChaCha8Rng) -> Vec<Sample> {
    let mut object = O::default();
    let (clients, count) = (random.random_range(1..5), random.random_range(1..9));
    let crashes = [0.0, 0.2, 0.5][random.random_range(0..3)];
    let mut samples: Vec<Sample> = Vec::new();
    let mut open: Vec<usize> = Vec::new();
    let mut processes: Vec<u64> = (0..clients).collect();
    for now in 0.. {
        if samples.len() < count && !processes.is_empty() && (open.is_empty() || random.random_bool(0.5)) {
            let (f, argument) = object.invocation(random);
            let process = processes.swap_remove(random.random_range(0..processes.len()));
            open.push(samples.len());
            let (result, kind) = (Value::Null, EventKind::Invoke);
            samples.push(Sample { f, process, argument, result, kind, invoked: now, completed: usize::MAX });
            continue;
        }
        if open.is_empty() {
            break;
        }
        let at = open.swap_remove(random.random_range(0..open.len()));
        let Sample { f, argument, result, kind, completed, process, .. } = &mut samples[at];
        let takes_effect = random.random_bool(0.5);
        *kind = match random.random_bool(crashes) {
            false => EventKind::Ok,
            true if random.random_bool(0.7) => EventKind::Info,
            true => EventKind::Fail,
        };
        if *kind == EventKind::Ok || (*kind == EventKind::Info && takes_effect) {
            *result = object.result(random, (*process, *f, argument));
        }
        *completed = now;
        // After an unknown outcome, the client gets a new number.
        processes.push(if *kind == EventKind::Info { *process + 100 } else { *process });
    }
    samples
}

fn history(samples: &[Sample]) -> History {
    let mut moments: Vec<(usize, &Sample, bool)> = Vec::new();
    for sample in samples {
        moments.push((sample.invoked, sample, false));
        moments.push((sample.completed, sample, true));
    }
    moments.sort_by_key(|&(at, ..)| at);
    let event = |&(at, sample, is_end): &(usize, &Sample, bool)| Event {
        index: at as u64,
        time: at as u64 * 1_000_000,
        process: Process::Client(sample.process),
        kind: if is_end { sample.kind } else { EventKind::Invoke },
        f: Cow::Borrowed(sample.f),
        key: None,
        value: if is_end && sample.kind == EventKind::Ok {
            sample.result.clone()
        } else {
            sample.argument.clone()
        },
        node: None,
        error: None,
        is_final: false,
    };
    History::of(&moments.iter().map(event).collect::<Vec<_>>()).expect("a history")
}

/// What a definition says: the verdict, and how many elements have each anomaly.
type Expected = (Verdict, Vec<(&'static str, usize)>);

fn compare<O: Object>(model: ModelKind, expected: fn(&[Sample]) -> Expected) {
    let histories = std::env::var("HISTORIES").ok().and_then(|text| text.parse().ok()).unwrap_or(10_000);
    let seed = std::env::var("SEED").ok().and_then(|text| text.parse().ok()).unwrap_or(20_261_219);
    println!("seed {seed}, {histories} histories");
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut verdicts = [0; 3];
    for number in 0..histories {
        let samples = random_history::<O>(&mut random);
        let outcome = check(&history(&samples), &Question::strongest(model), &Limits::NONE);
        let outcome = outcome.unwrap_or_else(|error| panic!("history {number}: {error}: {samples:#?}"));
        let what = || format!("history {number}, seed {seed}: {outcome:#?}\nof {samples:#?}");
        let (verdict, anomalies) = expected(&samples);
        assert_eq!(outcome.verdict, verdict, "{}", what());
        let anomalies = anomalies.into_iter().filter(|&(_, count)| count > 0);
        let anomalies: Vec<_> = anomalies.map(|(name, count)| (name.to_owned(), count as u64)).collect();
        assert_eq!(outcome.anomalies, anomalies.into_iter().collect(), "{}", what());
        assert_eq!(outcome.reason.is_some(), verdict == Verdict::Unknown, "{}", what());
        assert_eq!(outcome.failure.is_some(), verdict == Verdict::Invalid, "{}", what());
        if let Some(failure) = &outcome.failure {
            assert_eq!(failure.operations.iter().filter(|bar| bar.culprit).count(), 1, "{}", what());
        }
        verdicts[match verdict {
            Verdict::Valid => 0,
            Verdict::Invalid => 1,
            _ => 2,
        }] += 1;
    }
    println!("{verdicts:?} are valid, invalid, unknown");
    // A test that hardly meets one of the verdicts would prove nothing.
    assert!(verdicts.iter().all(|&count| count >= histories / 50), "{verdicts:?}");
}

fn has_success(samples: &[Sample]) -> bool {
    samples.iter().any(|sample| sample.kind == EventKind::Ok)
}

/// The worst of the anomalies decides. `open` says whether something remains unknown.
fn verdict(anomalies: &[(&'static str, usize)], open: bool) -> Verdict {
    match anomalies.iter().any(|&(_, count)| count > 0) {
        true => Verdict::Invalid,
        false if open => Verdict::Unknown,
        false => Verdict::Valid,
    }
}

#[derive(Default)]
struct Ids {
    last: u64,
}

impl Object for Ids {
    fn invocation(&mut self, _: &mut ChaCha8Rng) -> (&'static str, Value) {
        ("generate", Value::Null)
    }

    fn result(&mut self, random: &mut ChaCha8Rng, _: (u64, &str, &Value)) -> Value {
        self.last += u64::from(random.random_bool(0.8));
        json!(self.last)
    }
}

#[test]
fn ids_are_compared_in_pairs() {
    compare::<Ids>(ModelKind::UniqueIds, |samples| {
        let ids: Vec<&Value> = samples
            .iter()
            .filter(|sample| sample.kind == EventKind::Ok)
            .map(|sample| &sample.result)
            .collect();
        let is_second = |&at: &usize| ids[..at].iter().filter(|id| **id == ids[at]).count() == 1;
        let anomalies = vec![("duplicated id", (0..ids.len()).filter(is_second).count())];
        (verdict(&anomalies, !has_success(samples)), anomalies)
    });
}

#[derive(Default)]
struct Queue {
    items: Vec<Value>,
}

impl Object for Queue {
    fn invocation(&mut self, random: &mut ChaCha8Rng) -> (&'static str, Value) {
        match random.random_range(0..6) {
            0..3 => ("enqueue", json!(random.random_range(0..4))),
            3..5 => ("dequeue", Value::Null),
            _ => ("drain", Value::Null),
        }
    }

    fn result(&mut self, random: &mut ChaCha8Rng, (_, f, argument): (u64, &str, &Value)) -> Value {
        let is_wrong = random.random_bool(0.05);
        match f {
            "enqueue" => {
                self.items.extend((!is_wrong).then(|| argument.clone()));
                argument.clone()
            }
            "dequeue" if is_wrong => json!(random.random_range(0..4)),
            "dequeue" if self.items.is_empty() => Value::Null,
            "dequeue" => self.items.swap_remove(random.random_range(0..self.items.len())),
            _ => json!(std::mem::take(&mut self.items)),
        }
    }
}

/// Every element that came out, with the position at which it did.
fn taken(samples: &[Sample]) -> Vec<(&Value, usize)> {
    let known = samples.iter().filter(|sample| sample.kind == EventKind::Ok);
    let taken = known.flat_map(|sample| {
        match (sample.f, &sample.result) {
            ("drain", result) => result.as_array().expect("a list").iter().collect(),
            ("dequeue", result) if !result.is_null() => vec![result],
            _ => Vec::new(),
        }
        .into_iter()
        .map(|element| (element, sample.completed))
    });
    taken.collect()
}

/// Calls `found` with each way to give every take an `enqueue` of its own that began before. `used` are the operations
/// that are taken already.
fn each_matching(
    samples: &[Sample],
    takes: &[(&Value, usize)],
    used: &mut Vec<usize>,
    found: &mut dyn FnMut(&[usize]),
) {
    let Some(((element, completed), rest)) = takes.split_first() else {
        return found(used);
    };
    for (at, sample) in samples.iter().enumerate() {
        let may_have_put = sample.f == "enqueue" && sample.kind != EventKind::Fail;
        if may_have_put && sample.argument == **element && sample.invoked < *completed && !used.contains(&at)
        {
            used.push(at);
            each_matching(samples, rest, used, found);
            used.pop();
        }
    }
}

#[test]
fn queues_are_judged_as_by_trying_every_matching() {
    compare::<Queue>(ModelKind::TotalQueue, |samples| {
        let takes = taken(samples);
        let last_drain = samples.iter().filter(|sample| sample.f == "drain" && sample.kind == EventKind::Ok);
        let last_drain = last_drain.map(|sample| sample.invoked).max().unwrap_or(0);
        let of_kind =
            |f: &str, kind| samples.iter().filter(|sample| sample.f == f && sample.kind == kind).count();
        // The fewest takes without an `enqueue`: leave out takes until the others can be matched.
        let mut extra = takes.len();
        let (mut missing, mut lost) = (usize::MAX, usize::MAX);
        for kept in 0..1_u32 << takes.len() {
            let kept: Vec<_> =
                (0..takes.len()).filter(|at| kept >> at & 1 == 1).map(|at| takes[at]).collect();
            let left_out = takes.len() - kept.len();
            each_matching(samples, &kept, &mut Vec::new(), &mut |used| {
                extra = extra.min(left_out);
                let unmatched = || {
                    let puts = samples.iter().enumerate().filter(|(at, _)| !used.contains(at));
                    puts.filter(|(_, put)| put.f == "enqueue" && put.kind == EventKind::Ok)
                };
                missing = missing.min(unmatched().count());
                lost = lost.min(unmatched().filter(|(_, put)| put.completed < last_drain).count());
            });
        }
        let unknown = match of_kind("drain", EventKind::Info) {
            0 => of_kind("dequeue", EventKind::Info),
            _ => usize::MAX,
        };
        let lost = lost.saturating_sub(unknown);
        let is_phantom = |&&(element, completed): &&(&Value, usize)| {
            let mut puts = samples.iter().filter(|put| put.f == "enqueue" && put.kind != EventKind::Fail);
            !puts.any(|put| put.argument == *element && put.invoked < completed)
        };
        let phantom = takes.iter().filter(is_phantom).count();
        let anomalies = vec![
            ("lost element", lost),
            ("phantom element", phantom),
            ("duplicated element", extra - phantom),
        ];
        (verdict(&anomalies, missing > 0 || !has_success(samples)), anomalies)
    });
}

#[derive(Default)]
struct GrowingSet {
    items: Vec<Value>,
}

impl Object for GrowingSet {
    fn invocation(&mut self, random: &mut ChaCha8Rng) -> (&'static str, Value) {
        match random.random_bool(0.5) {
            true => ("add", json!(random.random_range(0..6))),
            false => ("read", Value::Null),
        }
    }

    fn result(&mut self, random: &mut ChaCha8Rng, (_, f, argument): (u64, &str, &Value)) -> Value {
        if f == "add" {
            if !self.items.contains(argument) {
                self.items.push(argument.clone());
            }
            return argument.clone();
        }
        let mut read = self.items.clone();
        match random.random_range(0..20) {
            0..3 => drop(read.pop()),
            3 => drop(self.items.pop()),
            4 => read.extend(self.items.first().cloned()),
            5 => read.push(json!(random.random_range(0..6))),
            _ => {}
        }
        json!(read)
    }
}

#[test]
fn growing_sets_are_judged_by_the_definition_of_each_element() {
    compare::<GrowingSet>(ModelKind::SetFull, |samples| {
        let reads = || samples.iter().filter(|sample| sample.f == "read" && sample.kind == EventKind::Ok);
        let (mut lost, mut phantom, mut duplicated, mut visible) = (0, 0, 0, 0);
        let mut is_behind = false;
        let is_last = |read: &Sample| {
            let has_crashed =
                samples.iter().any(|other| other.process == read.process && other.kind == EventKind::Info);
            !has_crashed
                && !reads().any(|other| other.process == read.process && other.invoked > read.invoked)
        };
        for value in (0..6).map(|value| json!(value)) {
            let count = |read: &Sample| {
                read.result.as_array().expect("a list").iter().filter(|item| **item == value).count()
            };
            let with = || reads().filter(|read| count(read) > 0);
            let adds = || {
                let adds = samples.iter().filter(|sample| sample.f == "add" && sample.argument == value);
                adds.filter(|add| add.kind != EventKind::Fail)
            };
            duplicated += usize::from(reads().any(|read| count(read) > 1));
            phantom += usize::from(with().any(|read| !adds().any(|add| add.invoked < read.completed)));
            let known =
                adds().filter(|add| add.kind == EventKind::Ok).chain(with()).map(|sample| sample.completed);
            let Some(known) = known.min() else { continue };
            let without = || reads().filter(|read| count(read) == 0 && read.invoked > known);
            is_behind |= without().any(is_last);
            let is_lost = without().any(|read| !with().any(|other| other.completed > read.invoked));
            lost += usize::from(is_lost);
            visible += usize::from(!is_lost && with().next().is_some());
        }
        let anomalies =
            vec![("lost element", lost), ("phantom element", phantom), ("duplicated element", duplicated)];
        (verdict(&anomalies, visible == 0 || is_behind || !has_success(samples)), anomalies)
    });
}

/// One log. Each process reads on from its own position.
#[derive(Default)]
struct Log {
    messages: Vec<u64>,
    last: u64,
    positions: BTreeMap<u64, usize>,
}

impl Object for Log {
    fn invocation(&mut self, random: &mut ChaCha8Rng) -> (&'static str, Value) {
        self.last += u64::from(random.random_bool(0.9));
        match random.random_range(0..9) {
            0..5 => ("send", json!([["send", 5, self.last]])),
            5..8 => ("poll", json!([["poll"]])),
            _ => ("assign", json!([5])),
        }
    }

    fn result(&mut self, random: &mut ChaCha8Rng, (process, f, argument): (u64, &str, &Value)) -> Value {
        let fault = random.random_range(0..40);
        match f {
            "send" => {
                let message = argument[0][2].as_u64().expect("a message");
                let place = if fault == 0 { 0 } else { self.messages.len() };
                self.messages.insert(place, message);
                if fault == 1 {
                    self.messages.push(message);
                }
                json!([["send", 5, [place, message]]])
            }
            "poll" => {
                let position = self.positions.entry(process).or_default();
                *position = match fault {
                    2 | 3 => *position + 1,
                    4 => position.saturating_sub(1),
                    _ => *position,
                };
                let end = self.messages.len().min(*position + 3);
                let read: Vec<_> = (*position..end).map(|at| json!([at, self.messages[at]])).collect();
                *position = end.max(*position);
                // The keys of a map are texts in JSON.
                json!([["poll", { "5": read }]])
            }
            _ => argument.clone(),
        }
    }
}

#[test]
fn logs_are_judged_by_comparing_all_messages() {
    compare::<Log>(ModelKind::Log, |samples| {
        let ok = || samples.iter().filter(|sample| sample.kind == EventKind::Ok);
        let number = |value: &Value| value.as_u64().expect("a number");
        // The message and the operation of everything that was or may have been sent.
        let sends: Vec<(u64, &Sample)> = (samples.iter())
            .filter(|sample| sample.f == "send" && sample.kind != EventKind::Fail)
            .map(|sample| (number(&sample.argument[0][2]), sample))
            .collect();
        let sent: Vec<(u64, u64, &Sample)> = ok()
            .filter(|sample| sample.f == "send")
            .map(|sample| (number(&sample.result[0][2][0]), number(&sample.result[0][2][1]), sample))
            .collect();
        let (mut read, mut steps) = (Vec::new(), Vec::new());
        let mut last: BTreeMap<u64, u64> = BTreeMap::new();
        for sample in samples {
            if sample.f == "assign" {
                last.remove(&sample.process);
            }
            let is_poll = sample.f == "poll" && sample.kind == EventKind::Ok;
            for item in sample.result[0][1]["5"].as_array().into_iter().flatten().filter(|_| is_poll) {
                let (offset, message) = (number(&item[0]), number(&item[1]));
                read.push((offset, message, sample));
                steps.extend(last.insert(sample.process, offset).map(|from| (from, offset)));
            }
        }
        let count = |all: Vec<(u64, u64)>| all.into_iter().collect::<BTreeSet<_>>().len();
        let is_read = |message: u64| read.iter().any(|&(_, other, _)| other == message);
        let passed = |want_read: bool| {
            let passed = sent.iter().filter(|&&(offset, message, _)| {
                steps.iter().any(|&(from, to)| from < offset && offset < to) && is_read(message) == want_read
            });
            count(passed.map(|&(offset, message, _)| (offset, message)).collect())
        };
        let phantom = read.iter().filter(|&&(_, message, poll)| {
            !sends.iter().any(|&(other, send)| other == message && send.invoked < poll.completed)
        });
        let located = || sent.iter().chain(&read).map(|&(offset, message, _)| (offset, message));
        let duplicated = sends.iter().filter(|&&(message, _)| {
            let offsets = count(located().filter(|&(_, other)| other == message).collect());
            offsets > sends.iter().filter(|&&(other, _)| other == message).count()
        });
        let conflicts = located()
            .filter(|&(offset, message)| located().any(|other| other.0 == offset && other.1 != message));
        let reordered = sent.iter().filter(|(offset, _, send)| {
            sent.iter().any(|(other, _, before)| other > offset && before.completed < send.invoked)
        });
        let anomalies = vec![
            ("lost element", passed(false)),
            ("phantom element", count(phantom.map(|&(_, message, _)| (0, message)).collect())),
            ("duplicated element", count(duplicated.map(|&(message, _)| (0, message)).collect())),
            ("skipped element", passed(true)),
            ("conflicting offset", count(conflicts.map(|(offset, _)| (offset, 0)).collect())),
            ("reordered", reordered.count()),
            ("offset went back", steps.iter().filter(|(from, to)| to <= from).count()),
        ];
        // A message that nobody read may be lost, or every consumer began after it.
        let last_read = read.iter().map(|&(offset, ..)| offset).max();
        let is_open =
            |&(offset, message, _): &(u64, u64, &Sample)| Some(offset) < last_read && !is_read(message);
        let is_open = read.is_empty() || sent.iter().any(is_open);
        (verdict(&anomalies, is_open || !has_success(samples)), anomalies)
    });
}

fn outcome_of(model: ModelKind, events: &[(u64, EventKind, &'static str, Value)]) -> Outcome {
    let event = |(&(process, kind, f, ref value), at): (&(u64, EventKind, &'static str, Value), u64)| Event {
        index: at,
        time: at * 1_000_000,
        process: Process::Client(process),
        kind,
        f: Cow::Borrowed(f),
        key: None,
        value: value.clone(),
        node: None,
        error: None,
        is_final: false,
    };
    let events: Vec<Event> = events.iter().zip(0..).map(event).collect();
    let history = History::of(&events).expect("a history");
    assert_eq!(ModelKind::of(&history), Some(model));
    check(&history, &Question::strongest(model), &Limits::NONE).expect("a history of the model")
}

#[test]
fn a_violation_says_how_many_elements_and_names_the_operations() {
    use EventKind::{Info, Invoke, Ok};
    let none = Value::Null;
    let queue = [
        (1, Invoke, "enqueue", json!(10)),
        (1, Ok, "enqueue", json!(10)),
        (2, Invoke, "enqueue", json!(11)),
        (2, Ok, "enqueue", json!(11)),
        (3, Invoke, "enqueue", json!(12)),
        (3, Info, "enqueue", json!(12)),
        (1, Invoke, "dequeue", none.clone()),
        (1, Ok, "dequeue", json!(10)),
        (1, Invoke, "drain", none.clone()),
        (1, Ok, "drain", json!([12])),
    ];
    let outcome = outcome_of(ModelKind::TotalQueue, &queue);
    let failure = outcome.failure.expect("11 is lost");
    assert_eq!(
        failure.sentence,
        "11 never came out: client 2 enqueued 11 at 0.003 s, and client 1 drained [12] at 0.009 s"
    );
    let labels: Vec<&str> = failure.operations.iter().map(|operation| &*operation.label).collect();
    assert_eq!(labels, ["enqueue 11", "drain → [12]"]);

    let ids = [
        (0, Invoke, "generate", none.clone()),
        (1, Invoke, "generate", none),
        (0, Ok, "generate", json!(7)),
        (1, Ok, "generate", json!(7)),
    ];
    let failure = outcome_of(ModelKind::UniqueIds, &ids).failure.expect("7 was generated twice");
    assert_eq!(
        failure.sentence,
        "7 was generated more than once: client 0 generated 7 at 0.002 s, and client 1 generated 7 at 0.003 s"
    );
}
