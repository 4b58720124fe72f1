//! The sentences of counterexamples for histories from files: what they call clients and moments, and where a wrong value came
//! from.

use rafture_checker::ModelKind;
use rafture_checker::check::{Limits, Question, check, initial_values};
use rafture_checker::counterexample::Counterexample;
use rafture_checker::history::{Datum, Format, History, Reader};
use rafture_checker::witness;
use serde_json::Value;

fn read(text: &str) -> History {
    read_as(Format::Edn, text)
}

fn read_as(format: Format, text: &str) -> History {
    let mut reader = Reader::new(Some(format));
    reader.feed(text.as_bytes()).expect("a history");
    reader.finish().expect("a history").history
}

/// The failure of a history whose registers held `null` or 0 at first.
fn failure(history: &History) -> Counterexample {
    let model = ModelKind::of(history).expect("a model");
    let zero = Datum::integer(0).expect("a small integer");
    let initial = initial_values(history, &[Datum::NULL, zero])[0];
    let question = Question { initial, ..Question::strongest(model) };
    check(history, &question, &Limits::NONE).expect("the shape").failure.expect("it is wrong")
}

fn explained(text: &str) -> String {
    let Counterexample { anomaly, sentence, .. } = failure(&read(text));
    format!("{anomaly}: {sentence}")
}

#[test]
fn a_value_of_a_failed_write_is_told_from_a_value_that_nobody_wrote() {
    let advice = "(hint: if it is not certain that an operation had no effect, record it as `info`)";
    let history = |f: &str, read: &str, result: &str| {
        format!(
            "{{:process 1 :type :invoke :f :{f} :value 5}}
             {{:process 1 :type :fail :f :{f} :value 5 :error :timeout}}
             {{:process 2 :type :invoke :f :{read}}}
             {{:process 2 :type :ok :f :{read} :value {result}}}"
        )
    };
    let aborted = |found: &str, did: &str| {
        format!(
            "{found}, but the operation that {did} had failed with the error `timeout`: client 1 in line 2 {advice}"
        )
    };
    let cases = [
        (
            history("write", "read", "5"),
            aborted("aborted read: client 2 read 5 in line 4", "wrote this value"),
        ),
        (
            history("write", "read", "6"),
            "phantom read: client 2 read 6 in line 4, but no operation ever wrote this value".to_owned(),
        ),
        (
            history("write", "read", "\"5\""),
            "phantom read: client 2 read \"5\" in line 4, but no operation ever wrote this value (hint: 5 was written; record both with the same type)"
                .to_owned(),
        ),
        (
            history("enqueue", "dequeue", "5"),
            aborted("phantom element: client 2 dequeued 5 in line 4", "wrote this value"),
        ),
        (
            history("enqueue", "drain", "[5]"),
            aborted("phantom element: 5 came out (client 2 drained [5] in line 4)", "enqueued it"),
        ),
        (
            history("append", "get", "\"5\"").replace(":value 5", ":value \"5\""),
            aborted("aborted read: client 2 read \"5\" in line 4", "wrote a part of it"),
        ),
        (
            history("add", "read", "5"),
            aborted(
                "impossible count: client 2 read 5 in line 4, but it must have been at most 0",
                "added more",
            )
            .replacen("0, but the", "0, because the", 1),
        ),
    ];
    for (text, expected) in cases {
        assert_eq!(explained(&text), expected, "{text}");
    }
}

#[test]
fn a_value_of_a_transaction_is_aborted_intermediate_or_never_written() {
    let history = |end: &str, value: u64| {
        // The second write of 3 makes the history one that only a search can check.
        format!(
            "{{:process 1 :type :invoke :f :txn :value [[:w :x 1] [:w :x 2]]}}
             {{:process 1 :type :{end} :f :txn :value [[:w :x 1] [:w :x 2]]}}
             {{:process 2 :type :invoke :f :txn :value [[:r :x nil]]}}
             {{:process 2 :type :ok :f :txn :value [[:r :x {value}]]}}
             {{:process 1 :type :invoke :f :txn :value [[:w :y 3] [:w :y 3]]}}
             {{:process 1 :type :ok :f :txn :value [[:w :y 3] [:w :y 3]]}}"
        )
    };
    for (end, value, expected) in [
        (
            "ok",
            1,
            "intermediate read: client 2 read x = 1 in line 4, but the transaction that wrote this value replaced it itself: client 1 wrote x = 1, wrote x = 2 in line 2",
        ),
        (
            "fail",
            2,
            "aborted read: client 2 read x = 2 in line 4, but the operation that wrote this value had failed: client 1 in line 2",
        ),
        ("ok", 3, "phantom read: client 2 read x = 3 in line 4, but no operation ever wrote this value"),
    ] {
        let found = explained(&history(end, value));
        assert!(found.starts_with(expected), "{found}");
    }
}

/// A single client needs no process, and the order of the lines is enough.
#[test]
fn no_client_and_no_time_is_invented() {
    let history = read(
        "{:type :invoke :f :write :value 5}\n{:type :ok :f :write :value 5}\n{:type :invoke :f :read}\n{:type :ok :f :read :value 4}",
    );
    let failure = failure(&history);
    assert_eq!(failure.sentence, "the client read 4 in line 4, but no operation ever wrote this value");
    let bar = &failure.operations[0];
    assert_eq!((bar.is_untimed, bar.invoked_ns, bar.completed_ns), (true, 3, Some(4)), "{failure:#?}");
    let transactions = "{:process 1 :type :invoke :f :txn :value [[:r :x nil] [:w :y 1]]}
        {:process 2 :type :invoke :f :txn :value [[:r :y nil] [:w :x 1]]}
        {:process 1 :type :ok :f :txn :value [[:r :x 1] [:w :y 1]]}
        {:process 2 :type :ok :f :txn :value [[:r :y 1] [:w :x 1]]}";
    let found = explained(transactions);
    assert!(found.contains("T1 (client 1, in line 3)") && !found.contains(" s)"), "{found}");
}

/// The first read is right if the register held 0. Then the stale read at the end is the violation.
#[test]
fn the_explanation_assumes_the_initial_value_that_was_read() {
    let history = |first: &str| {
        format!(
            "{{:process 1 :type :invoke :f :read}}
             {{:process 1 :type :ok :f :read :value {first}}}
             {{:process 1 :type :invoke :f :write :value 1}}
             {{:process 1 :type :ok :f :write :value 1}}
             {{:process 2 :type :invoke :f :read}}
             {{:process 2 :type :ok :f :read :value {first}}}"
        )
    };
    for first in ["0", "nil"] {
        let found = explained(&history(first));
        assert!(found.starts_with("lost write") && found.contains("in line 6"), "{first}: {found}");
    }
}

/// What others have seen and the last read misses is lost. Before the end, or soon after the change, the read may only be late.
#[test]
fn a_change_that_is_gone_at_the_end_is_lost() {
    // Each operation is two events.
    let operation = |number: u64, second: u64, f: &str, [argument, result]: [&str; 2], is_final: bool| {
        [("invoke", argument), ("ok", result)].map(|(kind, value)| {
            let time = second * 1_000_000_000 + number;
            format!(r#"{{"time":{time},"process":{number},"type":"{kind}","f":"{f}","value":{value},"final?":{is_final}}}"#)
        })
    };
    for (model, change, seen, missed, lost) in [
        (ModelKind::Register, "write", "5", "null", "lost write"),
        (ModelKind::Set, "add", "[5]", "[]", "lost element"),
    ] {
        for (second, is_final, expected) in
            [(3, true, lost), (3, false, "stale read"), (1, true, "stale read")]
        {
            let events = [
                operation(1, 1, change, ["5", "5"], false),
                operation(2, 1, "read", ["null", seen], false),
                operation(3, second, "read", ["null", missed], is_final),
            ];
            let history = read_as(Format::Jsonl, &events.concat().join("\n"));
            let outcome = check(&history, &Question::strongest(model), &Limits::NONE).expect("the shape");
            let Counterexample { anomaly, sentence, .. } = outcome.failure.expect("it is wrong");
            assert_eq!(anomaly.name(), expected, "{model}, second {second}, {is_final}: {sentence}");
        }
    }
    // The first read that misses an element is not the last one.
    for (second, last, is_final, expected) in [
        (3, "[]", true, "lost element"),
        (4, "[]", false, "lost element"),
        (2, "[]", false, "stale read"),
        (4, "[5]", true, "stale read"),
    ] {
        let events = [
            operation(1, 1, "add", ["5", "5"], false),
            operation(2, 1, "read", ["null", "[5]"], false),
            operation(3, 2, "read", ["null", "[]"], false),
            operation(4, second, "read", ["null", last], is_final),
        ];
        let history = read_as(Format::Jsonl, &events.concat().join("\n"));
        let outcome =
            check(&history, &Question::strongest(ModelKind::Set), &Limits::NONE).expect("the shape");
        let Counterexample { anomaly, sentence, .. } = outcome.failure.expect("it is wrong");
        assert_eq!(anomaly.name(), expected, "{last} in second {second}, {is_final}: {sentence}");
    }
}

/// Etcd refuses a range before the latest compaction, and a compaction that is not later than it.
#[test]
fn a_refused_request_of_etcd_needs_a_compaction() {
    let operation = |input: &str, output: &str, time: u64| {
        let end = time + 5;
        format!(
            r#"{{"ClientId":1,"Input":{input},"Call":{time},"Output":{{{output}"Revision":2}},"Return":{end}}}"#
        )
    };
    let put = r#"{"Type":"txn","Txn":{"OperationsOnSuccess":[{"Type":"put","Put":{"Key":"a","Value":{"Value":"1"}}}]}}"#;
    let compact = |revision: u64| format!(r#"{{"Type":"compact","Compact":{{"Revision":{revision}}}}}"#);
    let range =
        |revision: u64| format!(r#"{{"Type":"range","Range":{{"Start":"a","Revision":{revision}}}}}"#);
    let error = r#""ClientError":"mvcc: required revision has been compacted","#;
    let cases = [
        (None, compact(1), false),
        (Some(compact(1)), compact(1), true),
        (Some(compact(1)), compact(2), false),
        (Some(compact(2)), compact(1), true),
        (Some(compact(1)), range(1), false),
        (Some(compact(2)), range(1), true),
    ];
    for (before, refused, is_valid) in cases {
        let mut lines = vec![operation(put, r#""Txn":{"Results":[{}]},"#, 10)];
        lines.extend(before.as_ref().map(|compact| operation(compact, "", 20)));
        lines.push(operation(&refused, error, 30));
        let history = read_as(Format::EtcdReport, &lines.join("\n"));
        let question = Question::strongest(ModelKind::Etcd);
        let outcome =
            check(&history, &question, &Limits { witness: true, ..Limits::NONE }).expect("the shape");
        let what = format!("{refused} after {before:?}: {outcome:#?}");
        let Some(failure) = outcome.failure else {
            assert!(is_valid, "{what}");
            let verified = witness::verify(&history, (ModelKind::Etcd, &Value::Null), &outcome.witness);
            assert_eq!(verified, Ok(()), "{what}");
            continue;
        };
        assert!(!is_valid && failure.anomaly.name() == "unexplained compaction", "{what}");
    }
}

/// A history from lines such as `1 invoke write 5`.
fn scripted(script: &str) -> String {
    let event = |line: &str| {
        let words: Vec<&str> = line.trim().splitn(4, ' ').chain(["nil"]).collect();
        format!("{{:process {} :type :{} :f :{} :value {}}}\n", words[0], words[1], words[2], words[3])
    };
    script.split(';').map(event).collect()
}

fn assert_valid(script: &str, model: ModelKind) {
    let history = read(&scripted(script));
    assert_eq!(ModelKind::of(&history), Some(model), "{script}");
    let outcome = check(&history, &Question::strongest(model), &Limits { witness: true, ..Limits::NONE })
        .expect("the shape");
    assert_eq!(outcome.failure, None, "{script}");
    assert_eq!(witness::verify(&history, (model, &Value::Null), &outcome.witness), Ok(()), "{script}");
}

#[test]
fn what_was_deleted_is_gone() {
    for (model, write, delete, read, there, gone) in [
        (ModelKind::Register, "write 1", "delete", "read", "1", "nil"),
        (ModelKind::Register, "put 1", "delete", "get", "1", "nil"),
        (ModelKind::Kv, "append \"a\"", "delete", "get", "\"a\"", "\"\""),
        (ModelKind::Number, "incr", "delete", "read", "1", "nil"),
        (ModelKind::Set, "add 1", "delete 1", "read", "[1]", "[]"),
    ] {
        let script = |result| {
            format!(
                "0 invoke {write}; 0 ok {write}; 0 invoke {delete}; 0 ok {delete}; 1 invoke {read}; 1 ok {read} {result}"
            )
        };
        assert_valid(&script(gone), model);
        let failure = failure(&self::read(&scripted(&script(there))));
        assert!(failure.operations.iter().any(|operation| operation.label == delete), "{failure:#?}");
    }
}

#[test]
fn a_later_write_must_not_be_visible_without_an_earlier_one() {
    let script = |seen| {
        format!(
            "0 invoke read; 1 invoke write 1; 1 ok write 1; 1 invoke write 2; 1 ok write 2; 0 ok read {seen}"
        )
    };
    for seen in ["#{}", "#{1}", "#{1 2}"] {
        assert_valid(&script(seen), ModelKind::Set);
    }
    assert_eq!(
        explained(&scripted(&script("#{2}"))),
        "causal reversal: client 0 read 2 without 1 in line 6, but client 1 wrote 1 in line 3, and only after that client 1 wrote 2 in line 5"
    );
}
