//! Consistency models of sessions: pairs of histories that differ by one operation, planted violations in long histories, and evidence.

use rafture_checker::check::{Limits, Outcome, Question, check};
use rafture_checker::consistency::Consistency;
use rafture_checker::history::{Datum, History, Reader};
use rafture_checker::models::ModelKind;
use rafture_checker::verdict::Verdict;

use crate::generator::{GeneratedOperation, Shape, generated};

/// A history from a script: `|` separates sessions, `;` separates operations such as `w x 1` and `r x 1`. No two operations are concurrent.
fn history(sessions: &str) -> History {
    let (mut lines, mut index) = (String::new(), 0_u64);
    for (process, session) in sessions.split('|').enumerate() {
        for operation in session.split(';').map(str::trim) {
            let words: Vec<&str> = operation.split(' ').collect();
            let f = if words[0] == "w" { "write" } else { "read" };
            for kind in ["invoke", "ok"] {
                let value = if kind == "invoke" && f == "read" { "null" } else { words[2] };
                let time = index * 1_000_000;
                lines += &format!(
                    r#"{{"index":{index},"time":{time},"process":{process},"type":"{kind}","f":"{f}","key":"{}","value":{value}}}"#,
                    words[1]
                );
                lines += "\n";
                index += 1;
            }
        }
    }
    let mut reader = Reader::new(None);
    let read = reader.feed(lines.as_bytes()).and_then(|()| reader.finish());
    read.expect("a history").history
}

fn checked(history: &History, model: ModelKind, consistency: Consistency) -> Outcome {
    let question = Question { model, consistency, initial: Datum::NULL };
    check(history, &question, &Limits::NONE).expect("operations of the model")
}

/// The consistency models that hold, the weakest first.
fn models_that_hold(sessions: &str) -> Vec<&'static str> {
    let models = [
        (Consistency::MonotonicReads, "monotonic"),
        (Consistency::ReadYourWrites, "own"),
        (Consistency::Causal, "causal"),
        (Consistency::Sequential, "sequential"),
        (Consistency::Linearizable, "linearizable"),
    ];
    let history = history(sessions);
    let holds = |consistency| checked(&history, ModelKind::Register, consistency).verdict == Verdict::Valid;
    models.into_iter().filter(|model| holds(model.0)).map(|model| model.1).collect()
}

#[test]
fn pairs_that_differ_by_one_operation() {
    let all = ["monotonic", "own", "causal", "sequential", "linearizable"];
    let sequential = &all[..4];
    let causal = &all[..3];
    let cases: [(&str, &[&str]); 14] = [
        ("w x 1; w x 2 | r x 2; r x 2", &all),
        // Another process may read old versions, but it must not go back.
        ("w x 1; w x 2 | r x 1; r x 1", sequential),
        ("w x 1; w x 2 | r x 1; r x 2", sequential),
        ("w x 1; w x 2 | r x 2; r x 1", &["own"]),
        ("w x 1; w x 2 | r x 2; r x null", &["own"]),
        // The writer must read its own writes.
        ("w x 1; w x 2; r x 1", &["monotonic"]),
        ("w x 1; w x 2; r x 2", &all),
        // Two concurrent writes: each process may see them in another order, but always in the same one.
        ("w x 1 | w x 2 | r x 2; r x 1 | r x 2; r x 1", sequential),
        ("w x 1 | w x 2 | r x 1; r x 2 | r x 2; r x 1", causal),
        ("w x 1 | w x 2 | r x 1; r x 2; r x 1", &["own"]),
        // A write to another key precedes the read.
        ("w x 1; w y 1 | r y 1; r x 1", &all),
        ("w x 1; w y 1 | r y 1; r x null", &["monotonic", "own"]),
        // Store buffering: both write, then neither sees the write of the other.
        ("w x 1; r y null | w y 1; r x null", causal),
        ("w x 1; r y null | w y 1; r x 1", &all),
    ];
    for (sessions, expected) in cases {
        assert_eq!(models_that_hold(sessions), expected, "{sessions}");
    }
}

#[test]
fn violations_are_explained() {
    let explained = |sessions: &str, consistency| {
        let failure =
            checked(&history(sessions), ModelKind::Register, consistency).failure.expect("a violation");
        let relations: Vec<String> = (failure.relations.iter())
            .map(|relation| {
                let label = |at: usize| failure.operations[at].label.clone();
                format!("{} {} {}", label(relation.from), relation.kind, label(relation.to))
            })
            .collect();
        (format!("{}: {}", failure.anomaly, failure.sentence), relations.join(", "))
    };
    let cases = [
        (
            "w x 1; w x 2 | r x 2; r x 1",
            Consistency::MonotonicReads,
            "non-monotonic read: client 1 read x = 1 at 0.007 s, but it had already read x = 2 at 0.005 s, which is a newer version",
            "write 1 wr read → 1, write 1 process write 2, write 2 wr read → 2, read → 2 process read → 1",
        ),
        (
            "w x 1; r x null",
            Consistency::ReadYourWrites,
            "lost own write: client 0 read x = null at 0.003 s, but it had already written x = 1 at 0.001 s",
            "write 1 process read → null",
        ),
        (
            "w x 1; w y 1 | r y 1; r x null",
            Consistency::Causal,
            "causality violation: client 1 read x = null at 0.007 s, but a write that precedes it had replaced the initial value: client 0 wrote x = 1 at 0.001 s",
            "write 1 process write 1, write 1 wr read → 1, read → 1 process read → null",
        ),
        (
            "w x 1 | w x 2 | r x 1; r x 2; r x 1",
            Consistency::MonotonicReads,
            "non-monotonic read: client 2 read x = 1 at 0.009 s, but it had already read x = 2 at 0.007 s, which had replaced that value for this client",
            "write 1 wr read → 1, write 2 wr read → 2, read → 2 process read → 1",
        ),
        (
            "r x 1 | w x 2",
            Consistency::Causal,
            "phantom read: client 0 read x = 1 at 0.001 s, but no operation wrote that value",
            "",
        ),
    ];
    let (own, _) = explained("w x 1; w x 2; r x 1", Consistency::ReadYourWrites);
    assert!(own.contains("but it had already written x = 2 at 0.003 s"), "{own}");
    for (sessions, consistency, sentence, relations) in cases {
        assert_eq!(explained(sessions, consistency), (sentence.to_owned(), relations.to_owned()));
    }
}

#[test]
fn undecidable_models_are_errors_and_values_written_twice_are_unknown() {
    let question = |model, consistency| Question { model, consistency, initial: Datum::NULL };
    let error = check(&history("w x 1"), &question(ModelKind::Queue, Consistency::Causal), &Limits::NONE);
    let error = error.expect_err("it is not decided").to_string();
    assert_eq!(error, "cannot check `causal` for the model `queue` (hint: one of linearizable, sequential)");
    let twice = history("w x 1; w x 2; w x 1 | r x 1; r x 2");
    let outcome = checked(&twice, ModelKind::Register, Consistency::Causal);
    assert_eq!(outcome.verdict, Verdict::Unknown);
    assert_eq!(
        outcome.reason.as_deref(),
        Some(
            "several operations may have written the value 1 to key \"x\", so its reads have no unique writer \
             (hint: write each value only once)"
        )
    );
    // A phantom read is certain nevertheless. And a linearizable history satisfies all consistency models.
    let phantom = history("w x 1; w x 2; w x 1 | r x 1; r x 3");
    let outcome = checked(&phantom, ModelKind::Register, Consistency::MonotonicReads);
    assert_eq!(outcome.failure.map(|failure| failure.anomaly.to_string()), Some("phantom read".to_owned()));
    let in_order = history("w x 1; w x 2; w x 1 | r x 1; r x 1");
    assert_eq!(checked(&in_order, ModelKind::Register, Consistency::Causal).verdict, Verdict::Valid);
}

/// A transaction can write a value, overwrite it and write it again. Then the value is not an intermediate version.
#[test]
fn the_last_write_of_a_transaction_is_not_intermediate() {
    let verdict = |value: u32| {
        let write = "[[:w x 1] [:w x 2] [:w x 1]]";
        let text = format!(
            "{{:type :invoke :f :txn :process 0 :value {write}}} {{:type :ok :f :txn :process 0 :value {write}}}
             {{:type :invoke :f :txn :process 1 :value [[:r x nil]]}} {{:type :ok :f :txn :process 1 :value [[:r x {value}]]}}"
        );
        let mut reader = Reader::new(None);
        let read = reader.feed(text.as_bytes()).and_then(|()| reader.finish());
        let history = read.expect("a history").history;
        checked(&history, ModelKind::RwRegister, Consistency::ReadCommitted).verdict
    };
    assert_eq!(verdict(1), Verdict::Valid);
    assert_eq!(verdict(2), Verdict::Invalid);
}

/// A result for this read that violates all models: a value that its process had read before it wrote the key and read another value.
fn stale_result(deeds: &[GeneratedOperation], at: usize) -> Option<serde_json::Value> {
    let of = &deeds[at];
    let is_same = |deed: &&GeneratedOperation| {
        deed.process == of.process && deed.key == of.key && deed.completed.is_some()
    };
    let own: Vec<&GeneratedOperation> = deeds[..at].iter().filter(is_same).collect();
    let read = own.iter().position(|deed| deed.f == "read")?;
    let written = read + own[read..].iter().position(|deed| deed.f == "write")?;
    let old = &own[read].result;
    let has_moved_on = own[written..].iter().any(|deed| deed.f == "read" && deed.result != *old);
    (of.f == "read" && of.completed.is_some() && has_moved_on).then(|| old.clone())
}

/// A read of a value that its own process had replaced violates all models, also in a long history with crashed clients.
#[test]
fn a_stale_read_in_a_long_history_violates_every_model() {
    for (keys, crashes) in [(1, 0.0), (1, 0.02), (5, 0.02)] {
        let shape =
            Shape { model: ModelKind::Register, clients: 5, operations: 5_000, values: 0, crashes, keys };
        let seed = 7;
        println!("{shape:?}, seed {seed}");
        let mut made = generated(&shape, seed);
        let models = [
            Consistency::MonotonicReads,
            Consistency::ReadYourWrites,
            Consistency::Causal,
            Consistency::Sequential,
        ];
        for consistency in models {
            let outcome = checked(&made.history(), shape.model, consistency);
            assert_eq!(outcome.verdict, Verdict::Valid, "{outcome:#?}");
        }
        let (stale, old) = (0..made.operations.len())
            .rev()
            .find_map(|at| Some((at, stale_result(&made.operations, at)?)))
            .expect("one");
        made.operations[stale].result = old;
        for consistency in models {
            let outcome = checked(&made.history(), shape.model, consistency);
            let failure = outcome.failure.unwrap_or_else(|| panic!("{consistency} holds"));
            assert!((2..=8).contains(&failure.operations.len()), "{failure:#?}");
            assert!(!failure.relations.is_empty(), "{failure:#?}");
        }
    }
}

/// If all reads of a process are old in the same way, the history is sequentially consistent but not linearizable.
#[test]
fn a_process_with_constant_delay_is_sequential() {
    let mut sessions = String::from("w x 0");
    let mut late = String::from("r x null");
    for value in 1..2_000 {
        sessions += &format!("; w x {value}");
        late += &format!("; r x {}", value / 2);
    }
    let both = history(&format!("{sessions} | {late}"));
    assert_eq!(checked(&both, ModelKind::Register, Consistency::Sequential).verdict, Verdict::Valid);
    assert_eq!(checked(&both, ModelKind::Register, Consistency::Linearizable).verdict, Verdict::Invalid);
    let back = history(&format!("{sessions} | {late}; r x 3"));
    assert_eq!(checked(&back, ModelKind::Register, Consistency::Sequential).verdict, Verdict::Invalid);
}

/// A queue has no versions, but sequential consistency is defined for it, too.
#[test]
fn sequential_consistency_of_a_queue() {
    let events = |results: [u32; 2]| {
        let mut lines = String::new();
        let steps = [
            (0, "enqueue", 1, 1),
            (0, "enqueue", 2, 2),
            (1, "dequeue", 0, results[0]),
            (1, "dequeue", 0, results[1]),
        ];
        for (at, (process, f, argument, result)) in steps.into_iter().enumerate() {
            for (kind, value) in [("invoke", argument), ("ok", result)] {
                let index = 2 * at + usize::from(kind == "ok");
                let value = if value == 0 { "null".to_owned() } else { value.to_string() };
                lines += &format!(
                    r#"{{"index":{index},"time":{index},"process":{process},"type":"{kind}","f":"{f}","value":{value}}}"#
                );
                lines += "\n";
            }
        }
        let mut reader = Reader::new(None);
        let read = reader.feed(lines.as_bytes()).and_then(|()| reader.finish());
        read.expect("a history").history
    };
    let verdict = |results, consistency| checked(&events(results), ModelKind::Queue, consistency).verdict;
    assert_eq!(verdict([1, 2], Consistency::Linearizable), Verdict::Valid);
    assert_eq!(verdict([0, 1], Consistency::Linearizable), Verdict::Invalid);
    assert_eq!(verdict([0, 1], Consistency::Sequential), Verdict::Valid);
    assert_eq!(verdict([2, 1], Consistency::Sequential), Verdict::Invalid);
}
