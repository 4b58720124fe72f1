//! Tests the checker of an own workload. It gets a valid history with one wrong result, and should reject that.
//!
//! A changed history can still be right, for example if nobody promises anything about that result. So each kind of operation gets
//! several changes, and one rejection is enough.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::time::Instant;

use rafture_checker::check::Limits;
use rafture_checker::history::{Event, EventKind, History, Operation, Outcome, Process};
use rafture_checker::verdict::Verdict;
use rafture_workloads::workload::Workload;
use serde_json::{Value, json};

use super::OwnChecker;

/// Only the beginning of a longer history is used, if that is possible.
const OPERATIONS_MAX: usize = 3000;
/// How a result is changed. The second value is the first result of the same kind on the same key.
const CHANGES: [fn(&Value, &Value) -> Value; 6] = [
    |_, first| first.clone(),
    |result, _| each_leaf(result, &|leaf| other(leaf, 1)),
    |result, _| each_leaf(result, &|leaf| other(leaf, -1)),
    |result, _| shorter(result),
    |result, _| each_leaf(result, &|leaf| if leaf.is_number() { json!(0) } else { leaf.clone() }),
    |_, _| Value::Null,
];

/// What a checker has done with changed results.
#[derive(Debug, Default)]
pub struct Sight {
    /// The kinds of operations for which it has rejected one.
    pub rejected: Vec<String>,
    /// Those for which it has rejected none.
    pub accepted: Vec<String>,
}

impl OwnChecker<'_> {
    /// `history` must be valid.
    pub fn sight(&self, history: &History) -> Sight {
        let (mut history, mut sight) = (self.shortened(history), Sight::default());
        for f in self.workload.operations() {
            let is_kind = |one: &Operation| one.outcome == Outcome::Ok && history.f(one) == f;
            let places =
                Vec::from_iter((0..history.operations.len()).filter(|&at| is_kind(&history.operations[at])));
            // A rule may apply only to the last operations, or only to those that others follow.
            let chosen =
                BTreeSet::from_iter(places.get(places.len() / 2).into_iter().chain(places.last()).copied());
            let is_rejected = chosen.iter().rev().any(|&place| {
                let own = history.operations[place];
                let first = places.iter().map(|&at| history.operations[at]).find(|one| one.key == own.key);
                let [result, first] =
                    [own, first.unwrap_or(own)].map(|one| history.values.to_json(one.result));
                let mut changed =
                    CHANGES.iter().map(|change| change(&result, &first)).filter(|new| *new != result);
                let is_rejected = changed.any(|new| {
                    history.operations[place].result = history.values.intern(&new);
                    self.verdict(&history) == Some(Verdict::Invalid)
                });
                history.operations[place] = own;
                is_rejected
            });
            if is_rejected { &mut sight.rejected } else { &mut sight.accepted }
                .extend(places.first().map(|_| f.to_owned()));
        }
        sight
    }

    /// Whether it rejects a server that forgets everything. `history` must be valid.
    ///
    /// Such a server may give the same answers again. Or its final reads return what the first reads have returned.
    pub fn sees_lost_data(&self, history: &History) -> bool {
        let history = self.shortened(history);
        let end_ns = history.operations.iter().map(|one| one.completed_ns().unwrap_or(one.invoked_ns)).max();
        let processes = history.operations.iter().map(|one| one.process).max().unwrap_or(0) + 1;
        let again = events(&history).into_iter().map(|event| Event {
            time: event.time + end_ns.unwrap_or(0) + 1,
            process: match event.process {
                Process::Client(number) => Process::Client(number + processes),
                other => other,
            },
            ..event
        });
        let twice = History::of(&Vec::from_iter(events(&history).into_iter().chain(again)));
        let mut reverted = history.clone();
        let done = || history.operations.iter().filter(|one| one.outcome == Outcome::Ok);
        for last in reverted.operations.iter_mut().filter(|one| one.is_final && one.outcome == Outcome::Ok) {
            let first = done().find(|one| one.key == last.key && history.f(one) == history.f(last));
            last.result = first.map_or(last.result, |first| first.result);
        }
        // Only a clear acceptance excuses the checker.
        [twice.ok(), Some(reverted)]
            .iter()
            .any(|lost| lost.as_ref().and_then(|lost| self.verdict(lost)) != Some(Verdict::Valid))
    }

    /// `None` if the checker could not judge. A change of a type often causes that, and it is no rejection.
    fn verdict(&self, history: &History) -> Option<Verdict> {
        let deadline = Instant::now() + self.time_limit;
        let limits = Limits { out_of_time: &|| Instant::now() > deadline, ..Limits::NONE };
        let restarted = self.program.as_ref().filter(|running| running.model.lock().is_broken());
        let restarted =
            restarted.map(|_| OwnChecker::start(self.workload, self.time_limit)).transpose().ok()?;
        Some(restarted.as_ref().unwrap_or(self).check(history, &limits).ok()?.verdict)
    }

    fn shortened(&self, history: &History) -> History {
        let mut short = history.clone();
        if let Some(cut) = history.operations.get(OPERATIONS_MAX).map(|one| one.invoked_at) {
            short.operations.retain(|one| one.invoked_at < cut);
            for open in short
                .operations
                .iter_mut()
                .filter(|one| one.outcome == Outcome::Ok && one.completed_at() > Some(cut))
            {
                (open.outcome, open.result) = (Outcome::Info, rafture_checker::history::Datum::NULL);
            }
        }
        // A checker of the final reads needs all of it.
        let needs_end = self.workload.check().is_some();
        if needs_end || self.verdict(&short) != Some(Verdict::Valid) { history.clone() } else { short }
    }
}

/// The events of all operations, in order.
fn events(history: &History) -> Vec<Event> {
    let mut all = Vec::new();
    for one in &history.operations {
        let event = |kind, time, value| Event {
            index: 0,
            time,
            process: Process::Client(one.process),
            kind,
            f: Cow::Owned(history.f(one).to_owned()),
            key: history.key(one),
            value: history.values.to_json(value),
            node: None,
            error: None,
            is_final: one.is_final,
        };
        all.push((one.invoked_at, event(EventKind::Invoke, one.invoked_ns, one.argument)));
        let (kind, value) = match one.outcome {
            Outcome::Ok => (EventKind::Ok, one.result),
            Outcome::Fail => (EventKind::Fail, one.argument),
            Outcome::Info => (EventKind::Info, one.argument),
        };
        all.extend(one.completed_at().zip(one.completed_ns()).map(|(at, ns)| (at, event(kind, ns, value))));
    }
    all.sort_by_key(|(at, _)| *at);
    all.into_iter().map(|(_, event)| event).collect()
}

fn each_leaf(value: &Value, change: &dyn Fn(&Value) -> Value) -> Value {
    match value {
        Value::Array(items) => items.iter().map(|item| each_leaf(item, change)).collect(),
        Value::Object(fields) => {
            fields.iter().map(|(name, field)| (name.clone(), each_leaf(field, change))).collect()
        }
        leaf => change(leaf),
    }
}

/// Another value of the same type.
fn other(leaf: &Value, step: i64) -> Value {
    match leaf {
        Value::Bool(is_true) => json!(!is_true),
        Value::Number(number) => match number.as_i64() {
            Some(integer) => json!(integer.wrapping_add(step)),
            None => json!(number.as_f64().unwrap_or_default() * 2.0 + step as f64),
        },
        Value::String(text) => text
            .parse::<i64>()
            .map_or_else(|_| format!("{text}x"), |number| number.wrapping_add(step).to_string())
            .into(),
        _ => json!(step),
    }
}

/// Each list has lost its first half.
fn shorter(value: &Value) -> Value {
    match value {
        Value::Array(items) => items[items.len().div_ceil(2)..].into(),
        Value::Object(fields) => fields.iter().map(|(name, field)| (name.clone(), shorter(field))).collect(),
        leaf => leaf.clone(),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rafture_checker::history::Reader;
    use rafture_workloads::systems::{self, described::Described};

    use super::*;

    /// A client reads a list, adds to it, and reads it at the end.
    const HISTORY: &str = r#"
{"process":0,"type":"invoke","f":"members","key":"k0","value":null,"time":1}
{"process":0,"type":"ok","f":"members","key":"k0","value":[],"time":2}
{"process":0,"type":"invoke","f":"add","key":"k0","value":5,"time":3}
{"process":0,"type":"ok","f":"add","key":"k0","value":1,"time":4}
{"process":0,"type":"invoke","f":"members","key":"k0","value":null,"time":5,"final?":true}
{"process":0,"type":"ok","f":"members","key":"k0","value":[5],"time":6,"final?":true}
"#;

    #[test]
    fn a_checker_sees_lost_data_also_if_it_judges_only_the_final_reads() {
        let mut reader = Reader::verbatim(None);
        let history =
            reader.feed(HISTORY.as_bytes()).and_then(|()| reader.finish()).expect("a history").history;
        let check = |pattern| {
            let lost = r#"{"name": "lost", "text": ""}"#;
            format!(
                r#"check = ["sh", "-c", """tail -n 1 | grep -q '{pattern}' || lost='{lost}'; echo '{{"violations": [' $lost ']}}' """]"#
            )
        };
        for (judge, sees) in [
            (check("result.:.5"), true),
            (check("result"), false),
            ("rules.size = { of = 'members', never-falls = 'result | length' }".into(), true),
            ("rules.small = { of = 'members', always = 'result | length < 9' }".into(), false),
        ] {
            let folder = tempfile::tempdir().expect("a folder");
            let file = folder.path().join("own.toml");
            let text = include_str!("../../../tests/programs/own_workloads.toml");
            std::fs::write(&file, text.replace(r#"check = ["python3", "check.py"]"#, &judge))
                .expect("a file");
            let workloads = systems::named(&file.to_string_lossy())
                .expect("a description")
                .described()
                .map_or_else(Vec::new, Described::workloads);
            let workload = workloads.iter().find(|one| one.name() == "checked").expect("a workload");
            let checker = OwnChecker::start(workload, Duration::from_secs(60)).expect("a checker");
            assert_eq!(checker.sees_lost_data(&history), sees, "{judge}");
        }
    }
}
