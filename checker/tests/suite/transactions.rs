//! Transactions: each anomaly from a small script, databases that provide an isolation level, and a comparison with the obvious
//! algorithm, which tries every serial order.
//!
//! `HISTORIES=1000000 cargo test --release -p rafture-checker transactions::` sets the number of random histories.

use std::borrow::Cow;
use std::collections::BTreeMap;

use rafture_checker::check::{Limits, Outcome, Question, check};
use rafture_checker::consistency::Consistency;
use rafture_checker::history::{Event, EventKind, History, Process, Reader};
use rafture_checker::models::ModelKind;
use rafture_checker::verdict::Verdict;
use rafture_checker::witness;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use crate::database::{GeneratedHistory, Isolation, Shape, Transaction, generated};

/// A history from a script with one transaction per line: `ok append x 1, r y [1 2]`. Each has its own process, unless the line begins
/// with a number: `3 ok …`. All transactions are concurrent, except that those above a line `---` complete before those below it.
pub(crate) fn scripted(script: &str) -> History {
    let mut events: Vec<Event> = Vec::new();
    let (mut open, mut unused): (Vec<(u64, EventKind, Value)>, u64) = (Vec::new(), 100);
    let mut record = |process, kind, value: &Value| {
        let index = events.len() as u64;
        let (f, value) = (Cow::Borrowed("txn"), value.clone());
        let process = Process::Client(process);
        events.push(Event {
            index,
            time: index,
            process,
            kind,
            f,
            key: None,
            value,
            node: None,
            error: None,
            is_final: false,
        });
    };
    for line in script.lines().map(str::trim).chain(["---"]).filter(|line| !line.is_empty()) {
        if line == "---" {
            open.drain(..).for_each(|(process, kind, value)| record(process, kind, &value));
            continue;
        }
        let (first, rest) = line.split_once(' ').expect("an outcome and micro-operations");
        let (process, outcome, micro_ops) = match first.parse() {
            Ok(process) => {
                let (outcome, micro_ops) = rest.split_once(' ').expect("an outcome and micro-operations");
                (process, outcome, micro_ops)
            }
            Err(_) => {
                unused += 1;
                (unused, first, rest)
            }
        };
        let kind = match outcome {
            "ok" => EventKind::Ok,
            "fail" => EventKind::Fail,
            "info" => EventKind::Info,
            other => panic!("`{other}` is not an outcome"),
        };
        let value = Value::Array(micro_ops.split(',').map(micro_op).collect());
        record(process, EventKind::Invoke, &value);
        open.push((process, kind, value));
    }
    History::of(&events).expect("a valid history")
}

fn micro_op(text: &str) -> Value {
    let mut words = text.trim().splitn(3, ' ');
    let [name, key, value] = [(); 3].map(|()| words.next().expect("three words"));
    match value.strip_prefix('[') {
        Some(items) => {
            let items = items.trim_end_matches(']').split_whitespace();
            json!([name, key, items.map(|item| item.parse().expect("a number")).collect::<Vec<u64>>()])
        }
        None => json!([name, key, value.parse::<u64>().ok()]),
    }
}

pub(crate) fn judged(history: &History, consistency: Consistency) -> Outcome {
    let model = ModelKind::of(history).expect("transactions");
    let question = Question { consistency, ..Question::strongest(model) };
    check(history, &question, &Limits::NONE).expect("transactions of this model")
}

/// Checks which anomalies a script has, and which levels hold in spite of them. The verdict for these levels must agree.
fn expect(script: &str, anomalies: &str, holds: &str) {
    let history = scripted(script);
    let outcome = judged(&history, Consistency::StrictSerializable);
    let found: Vec<&str> = outcome.anomalies.keys().map(String::as_str).collect();
    assert_eq!(found.join(", "), anomalies, "{script}\n{outcome:#?}");
    assert_eq!(outcome.holds.as_deref(), Some(holds), "{script}\n{outcome:#?}");
    for level in holds.split(" and ").filter(|level| *level != "none") {
        let level = level.parse().expect("a level");
        assert_eq!(judged(&history, level).verdict, Verdict::Valid, "{level}: {script}");
    }
    let is_strict = holds == "strict-serializable";
    assert_eq!(outcome.verdict == Verdict::Valid, is_strict, "{script}");
    assert_eq!(outcome.failure.is_some(), !is_strict);
    for relation in outcome.failure.iter().flat_map(|failure| &failure.relations) {
        assert!(!relation.sentence.is_empty() && relation.from != relation.to);
    }
}

#[test]
fn anomalies_are_explained() {
    let explained = |script: &str| {
        let failure = judged(&scripted(script), Consistency::Serializable).failure.expect("a violation");
        let relations = failure.relations.iter().map(|relation| relation.sentence.as_str());
        let sentences: Vec<&str> = [failure.sentence.as_str()].into_iter().chain(relations).collect();
        let text = format!("{}: {}", failure.anomaly, sentences.join("\n"));
        // The times of these transactions do not matter.
        let mut parts = text.split(", at 0.");
        let first = parts.next().unwrap_or_default().to_owned();
        first + &parts.filter_map(|part| Some(part.split_once(" s")?.1)).collect::<String>()
    };
    let cases: [(&str, &[&str]); 5] = [
        (
            "fail w x 1\nok r x 1",
            &[
                "G1a (aborted read): T2 (client 102) read x = 1, but T1 (client 101), which wrote that value, was aborted (hint: if it is not certain that an operation had no effect, record it as `info`)",
            ],
        ),
        (
            "ok append x 1, append x 2\nok r x [1]\n---\nok r x [1 2]",
            &[
                "G1b (intermediate read): T2 (client 102) read x = [1], an intermediate version: T1 (client 101) appended more after 1",
            ],
        ),
        (
            "ok r x null, w x 1\nok r x null, w x 2",
            &[
                "lost update (two transactions updated the same version): T1 (client 101) and T2 (client 102) both read x = null and updated that version",
            ],
        ),
        (
            "ok r x [], append y 1\nok r y [], append x 1",
            &[
                "G2-item (write skew): T1 (client 101) must come before T2 (client 102), which must come before T1: a cycle",
                "T1 (client 101) read x = [], and T2 (client 102) appended 1, which no transaction read, so T1 must come before T2",
                "T2 (client 102) read y = [], and T1 (client 101) appended 1, which no transaction read, so T2 must come before T1",
            ],
        ),
        (
            "ok w x 1, w y 1\nok r x null, r y 1",
            &[
                "G-single (read skew): T1 (client 101) must come before T2 (client 102), which must come before T1: a cycle",
                "T2 (client 102) read y = 1, which T1 (client 101) wrote, so T1 must come before T2",
                "T2 (client 102) read x = null, and T1 (client 101) replaced the initial value by 1, so T2 must come before T1",
            ],
        ),
    ];
    for (script, expected) in cases {
        assert_eq!(explained(script), expected.join("\n"), "{script}");
    }
}

#[test]
fn serial_histories_have_no_anomaly() {
    expect("ok append x 1\n---\nok r x [1], append x 2\n---\nok r x [1 2]", "", "strict-serializable");
    expect("ok w x 1\n---\nok r x 1, w x 2\n---\nok r x 2", "", "strict-serializable");
    expect("info append x 1\nok r x [1]\n---\nok r x [1]", "", "strict-serializable");
    expect("info append x 1\nok r x []", "", "strict-serializable");
}

#[test]
fn cycles_of_writes_are_g0() {
    let script = "ok append x 1, append y 1\nok append x 2, append y 2\nok r x [1 2]\nok r y [2 1]";
    expect(script, "G0", "none");
    expect(&script.replace("[2 1]", "[1 2]"), "", "strict-serializable");
}

#[test]
fn reads_of_aborted_or_intermediate_versions_are_g1a_and_g1b() {
    expect("fail append x 1\nok r x [1]", "G1a", "read-uncommitted");
    expect("info append x 1\nok r x [1]", "", "strict-serializable");
    expect("fail w x 1\nok r x 1", "G1a", "read-uncommitted");
    expect("fail append x 1\nok append x 2\nok r x [1 2]", "G1a, dirty update", "read-uncommitted");
    expect("ok append x 1, append x 2\nok r x [1]\n---\nok r x [1 2]", "G-single, G1b", "read-uncommitted");
    expect("ok w x 1, w x 2\nok r x 1", "G1b", "read-uncommitted");
    expect("ok append x 1, append x 2\nok r x [1 2]", "", "strict-serializable");
}

#[test]
fn circular_information_flow_is_g1c() {
    let script = "ok append x 1, r y [1]\nok append y 1, r x [1]";
    expect(script, "G1c", "read-uncommitted");
    expect(&script.replace("r y [1]", "r y []"), "", "strict-serializable");
    expect("ok w x 1, r y 1\nok w y 1, r x 1", "G1c", "read-uncommitted");
}

#[test]
fn cycles_with_one_anti_dependency_are_g_single() {
    let script = "ok append x 1, append y 1\nok r x [], r y [1]";
    expect(script, "G-single", "read-committed");
    expect(&script.replace("r x []", "r x [1]"), "", "strict-serializable");
    expect("ok w x 1, w y 1\nok r x null, r y 1", "G-single", "read-committed");
}

#[test]
fn cycles_with_nonadjacent_anti_dependencies_are_g_nonadjacent() {
    // The long fork: each reader sees one of two writes.
    let script = "ok append x 1\nok append y 1\nok r x [1], r y []\nok r x [], r y [1]";
    expect(script, "G-nonadjacent", "read-committed");
    expect(&script.replace("r x [], r y [1]", "r x [1], r y [1]"), "", "strict-serializable");
    expect("ok w x 1\nok w y 1\nok r x 1, r y null\nok r x null, r y 1", "G-nonadjacent", "read-committed");
}

#[test]
fn write_skew_is_g2_item() {
    let script = "ok r x [], append y 1\nok r y [], append x 1";
    expect(script, "G2-item", "strong-snapshot-isolation");
    expect(&script.replace("r y []", "r y [1]"), "", "strict-serializable");
    expect("ok r x null, w y 1\nok r y null, w x 1", "G2-item", "strong-snapshot-isolation");
}

#[test]
fn two_updates_of_the_same_version_are_a_lost_update() {
    let script = "ok r x [], append x 1\nok r x [], append x 2\n---\nok r x [1 2]";
    expect(script, "G-single, lost update", "read-committed");
    expect(&script.replace("r x [], append x 2", "r x [1], append x 2"), "", "strict-serializable");
    let script = "ok r x null, w x 1\nok r x null, w x 2";
    expect(script, "G2-item, lost update", "read-committed");
    expect(&script.replace("r x null, w x 2", "r x 1, w x 2"), "", "strict-serializable");
}

#[test]
fn writes_that_nobody_read_still_conflict() {
    let script = "ok r x [], append y 1\nok r y [], append y 2, append x 1";
    expect(script, "G2-item, no snapshots", "read-committed");
    expect(&script.replace("append y 2, ", ""), "G2-item", "strong-snapshot-isolation");
    // Neither of them read the key that both wrote.
    let script = "ok r x [], append y 1, append z 1\nok r y [], append x 1, append z 2";
    expect(script, "G2-item, no snapshots", "read-committed");
    let failure = judged(&scripted(script), Consistency::SnapshotIsolation).failure.expect("a violation");
    assert!(failure.sentence.contains("appended to z; of two writers of a key"), "{}", failure.sentence);
    assert_eq!((failure.operations.len(), failure.relations.len()), (2, 2));
}

fn sentences(script: &str, consistency: Consistency) -> Vec<String> {
    let failure = judged(&scripted(script), consistency).failure.expect("a violation");
    failure.relations.into_iter().map(|relation| relation.sentence).collect()
}

#[test]
fn an_element_before_the_readers_own_is_not_called_the_next_one() {
    let script = "ok append x 4, r x [4]\n---\nok append x 5\n---\nok r x [5 4]";
    let missed = &sentences(script, Consistency::Serializable)[0];
    assert!(missed.contains("lacks 5") && missed.contains("begins [5 4]"), "{missed}");
}

/// Each transaction reads the key of the one before it, so no dependency skips one. The last one misses the very first append.
fn chain(length: usize) -> String {
    let links = (1..length).map(|key| format!("ok r {} [1], append {key} 1\n---\n", key - 1));
    format!("ok append 0 1\n---\n{}ok r {} [1], r 0 []", links.collect::<String>(), length - 1)
}

#[test]
fn the_shortest_cycle_that_the_level_forbids_is_shown() {
    assert_eq!(sentences(&chain(300), Consistency::StrictSerializable).len(), 2);
    let appends: String = (1..40).map(|value| format!("ok append x {value}\n")).collect();
    let all: Vec<String> = (1..=40).map(|value| value.to_string()).collect();
    let script =
        format!("{appends}ok append x 40, append y 1\nok r x [], r y [1]\nok r x [{}]", all.join(" "));
    let shown = sentences(&script, Consistency::Serializable);
    assert!(shown.len() == 2 && shown[1].contains("appended a later element, 40"), "{shown:?}");
}

#[test]
fn of_a_long_cycle_only_both_ends_are_shown() {
    let failure = judged(&scripted(&chain(300)), Consistency::Serializable).failure.expect("a violation");
    assert!(failure.sentence.starts_with("301 transactions form a cycle"), "{}", failure.sentence);
    assert_eq!((failure.operations.len(), failure.relations.len()), (13, 12));
    assert_eq!(failure.relations.last().map(|relation| (&*relation.kind, relation.to)), Some(("rw", 0)));
    assert!(failure.necessity.ends_with("not shown: 289."), "{}", failure.necessity);
}

#[test]
fn lists_have_weak_levels_too() {
    let anomaly = |script: &str, level: &str| {
        let failure = judged(&scripted(script), level.parse().expect("a level")).failure;
        failure.map(|failure| failure.anomaly.to_string()).unwrap_or_default()
    };
    let fractured = "ok append x 1, append y 1\nok r x [], r y [1]";
    assert_eq!(anomaly(fractured, "read-atomic"), "fractured read");
    assert_eq!(anomaly(fractured, "repeatable-read"), "G-single (read skew)");
    assert_eq!(anomaly("1 ok append x 1\n---\n1 ok r x []", "read-atomic"), "lost own write");
    assert_eq!(anomaly(&chain(3), "read-atomic"), "");
    assert_eq!(anomaly(&chain(3), "causal"), "causality violation");
    let fork = "ok append x 1\nok append y 1\nok r x [1], r y []\nok r x [], r y [1]";
    assert_eq!(anomaly(fork, "causal"), "");
}

#[test]
fn a_transaction_must_not_contradict_itself() {
    expect("ok append x 1, r x []", "internal", "read-uncommitted");
    expect("ok append x 1, r x [1]", "", "strict-serializable");
    expect("ok w x 1, r x null", "internal", "read-uncommitted");
    expect("ok w x 1\nok r x null, r x 1", "G-single, non-repeatable read", "read-committed");
    expect("ok append x 1\nok r x [], r x [1]", "G-single, non-repeatable read", "read-committed");
    expect("ok r x [1], append x 1", "internal", "read-uncommitted");
}

#[test]
fn lists_have_one_order_without_duplicates() {
    expect("ok append x 1\nok append x 2\nok r x [1]\nok r x [2]", "incompatible order", "read-uncommitted");
    let reversed = "ok append x 1, append x 2\nok append x 3\nok r x [2 1 3]";
    expect(reversed, "internal", "read-uncommitted");
    expect("ok append x 1\nok r x [1 1]", "duplicate elements", "none");
    expect("ok append x 1\nok r x [1 7]", "garbage read", "none");
    expect("ok w x 1\nok r x 7", "garbage read", "none");
}

#[test]
fn cycles_with_process_or_realtime_edges_have_their_own_names() {
    let sessions = "strong-session-serializable";
    expect("ok append x 1\n---\nok r x []", "G-single-realtime", sessions);
    let stale = "serializable";
    expect("1 ok append x 1\n---\n1 ok r x []", "G-single-process", stale);
    expect("ok append x 1\nok r x []", "", "strict-serializable");
    expect("ok append x 1\n---\nok append x 2\n---\nok r x [2 1]", "G0-realtime", sessions);
    expect("1 ok append x 1\n---\n1 ok append x 2\n---\nok r x [2 1]", "G0-process", stale);
    expect("ok r x [1]\n---\nok append x 1", "G1c-realtime", sessions);
    expect("ok w x 1\n---\nok w x 2\n---\nok r x 1", "G-single-realtime", sessions);
    expect("ok w x 1\n---\nok w x 2\n---\nok r x 2", "", "strict-serializable");
    // Two processes write, then each does not see the write of the other. Real time makes a shorter cycle.
    let skew = "1 ok append x 1\n2 ok append y 1\n---\n1 ok r y []\n2 ok r x []";
    expect(skew, "G-nonadjacent-process, G-single-realtime", stale);
    // Version 1 was read before the write of version 2 was invoked, so it is the earlier one.
    expect("ok w x 1\nok r x 1\n---\nok w x 2\nok r x 2\n---\nok r x 1", "G-single-realtime", sessions);
}

#[test]
fn a_value_that_was_written_twice_makes_the_verdict_unknown() {
    let outcome = judged(&scripted("ok append x 1\nok append x 1\nok r x [1]"), Consistency::Serializable);
    assert_eq!(outcome.verdict, Verdict::Unknown);
    let reason = outcome.reason.expect("an unknown verdict has a reason");
    assert!(reason.starts_with("1 was written to x twice"), "{reason}");
    let history = scripted("ok w x 1\nok w x 1\nok r x 1");
    assert_eq!(ModelKind::of(&history), Some(ModelKind::MultiRegister), "only a search can decide it");
}

#[test]
fn bank_and_long_fork_workloads() {
    let history = |text: &str| {
        let mut reader = Reader::new(None);
        reader.feed(text.as_bytes()).expect("a history");
        reader.finish().expect("a history").history
    };
    let read = |f: &str, value: &str| {
        format!(
            "{{:process 0, :type :invoke, :f :{f}}}\n{{:process 0, :type :ok, :f :{f}, :value {value}}}\n"
        )
    };
    let bank = |last: &str| {
        let reads = ["{0 10, 1 0}", "{0 7, 1 3}", last].map(|value| read("read", value)).concat();
        // Their outcome is unknown, so a read may see any of them.
        let transfers = [3, 3, 5].iter().zip(1..).map(|(amount, process)| {
            format!(
                "{{:process {process}, :type :invoke, :f :transfer, :value {{:from 0, :to 1, :amount {amount}}}}}\n"
            )
        });
        let history = history(&(transfers.collect::<String>() + &reads));
        assert_eq!(ModelKind::of(&history), Some(ModelKind::Bank));
        judged(&history, Consistency::StrictSerializable).anomalies.into_keys().collect::<Vec<_>>().join(", ")
    };
    assert_eq!(bank("{0 4, 1 6}"), "");
    assert_eq!(bank("{0 4, 1 7}"), "wrong total");
    let transfer = |kind: &str| {
        format!("{{:process 0, :type :{kind}, :f :transfer, :value {{:from 0, :to 1, :amount 3}}}}\n")
    };
    let before = read("read", "{0 10, 1 0}") + &transfer("invoke") + &transfer("ok");
    let after = |balances: &str| {
        let history = history(&(before.clone() + &read("read", balances)));
        judged(&history, Consistency::StrictSerializable).verdict
    };
    assert_eq!(after("{0 7, 1 3}"), Verdict::Valid);
    assert_eq!(after("{0 10, 1 0}"), Verdict::Invalid, "the transfer is missing");
    assert_eq!(bank("{0 -1, 1 11}"), "negative balance");
    let blamed = |before: &str, totals: [&str; 4]| {
        let history = history(
            &(before.to_owned() + &totals.map(|total| read("read", &format!("{{0 {total}}}"))).concat()),
        );
        let failure = judged(&history, Consistency::Serializable).failure.expect("a wrong total");
        failure
            .sentence
            .split(' ')
            .filter(|word| word.len() == 2 && word.parse::<u8>().is_ok())
            .collect::<Vec<_>>()
            .join(" ")
    };
    assert_eq!(blamed("", ["99", "95", "95", "95"]), "95 99", "the money was lost after the first read");
    let open = "{:process 9, :type :invoke, :f :transfer, :value {:from 0, :to 1, :amount 4}}\n";
    assert_eq!(blamed(open, ["95", "99", "99", "99"]), "95 99", "the first read saw half a transfer");
    let fork = |second: &str| {
        let reads = ["[[:r 1 1] [:r 2 nil]]", second].map(|value| {
            let asked = "{:process 0, :type :invoke, :f :read, :value [[:r 1 nil] [:r 2 nil]]}\n";
            format!("{asked}{{:process 0, :type :ok, :f :read, :value {value}}}\n")
        });
        let history = history(&reads.concat());
        let (model, consistency) = (ModelKind::LongFork, Consistency::SnapshotIsolation);
        let question = Question { consistency, ..Question::strongest(model) };
        let outcome = check(&history, &question, &Limits::NONE).expect("reads of registers");
        // The weaker workload is never guessed.
        assert_eq!(ModelKind::of(&history), Some(ModelKind::RwRegister));
        outcome.verdict
    };
    assert_eq!(fork("[[:r 1 nil] [:r 2 1]]"), Verdict::Invalid);
    assert_eq!(fork("[[:r 1 1] [:r 2 1]]"), Verdict::Valid);
}

pub(crate) fn shape(random: &mut ChaCha8Rng) -> Shape {
    let isolations = [Isolation::Serializable, Isolation::Snapshot, Isolation::ReadCommitted];
    Shape {
        lists: random.random(),
        isolation: isolations[random.random_range(0..3)],
        clients: random.random_range(1..6),
        transactions: random.random_range(1..7),
        keys: random.random_range(1..4),
        writes_per_key: 100,
        micro_ops_max: random.random_range(1..5),
        crashes: [0.0, 0.3][random.random_range(0..2)],
    }
}

#[test]
fn databases_satisfy_their_isolation_level_and_no_stronger_one() {
    let mut random = ChaCha8Rng::seed_from_u64(11);
    let (mut below, mut broken) = (0, 0);
    for _ in 0..60 {
        let shape =
            Shape { transactions: 1000, clients: 12, keys: 6, writes_per_key: 20, ..shape(&mut random) };
        let history = generated(&shape, random.random()).history();
        let (level, above) = match shape.isolation {
            Isolation::Serializable => (Consistency::StrictSerializable, None),
            Isolation::Snapshot => (Consistency::StrongSnapshotIsolation, Some(Consistency::Serializable)),
            Isolation::ReadCommitted | Isolation::SnapshotReads => {
                (Consistency::ReadCommitted, Some(Consistency::SnapshotIsolation))
            }
        };
        let outcome = judged(&history, level);
        assert_eq!(outcome.verdict, Verdict::Valid, "{shape:?}: {:#?}", outcome.failure);
        if let Some(above) = above.filter(|_| shape.lists && shape.micro_ops_max > 2) {
            below += 1;
            broken += u64::from(judged(&history, above).verdict == Verdict::Invalid);
        }
    }
    assert!(below > 5 && broken == below, "{broken} of {below} violate the stronger level");
}

#[test]
fn one_garbage_read_among_many_is_found() {
    for seed in 0..10 {
        let shape = Shape {
            lists: true,
            isolation: Isolation::Serializable,
            clients: 10,
            transactions: 2000,
            keys: 5,
            writes_per_key: 50,
            micro_ops_max: 4,
            crashes: 0.02,
        };
        let mut made = generated(&shape, seed);
        assert_eq!(judged(&made.history(), Consistency::StrictSerializable).anomalies, BTreeMap::new());
        assert!(made.make_garbage(0.9));
        let outcome = judged(&made.history(), Consistency::ReadUncommitted);
        assert!(outcome.anomalies.contains_key("garbage read"), "{:?}", outcome.anomalies);
    }
}

/// Each violation that the checker reports must be real, and it must find all of them.
#[test]
fn small_histories_have_the_verdict_of_the_obvious_algorithm() {
    let histories = std::env::var("HISTORIES").ok().and_then(|text| text.parse().ok()).unwrap_or(80_000u64);
    let seed = std::env::var("SEED").ok().and_then(|text| text.parse().ok()).unwrap_or(20_261_125);
    println!("seed {seed}, {histories} histories");
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let (mut invalid, mut unknown, mut explained) = (0, 0, 0);
    for number in 0..histories {
        let mut made = generated(&shape(&mut random), random.random());
        for _ in 0..random.random_range(0..3) {
            mutate(&mut random, &mut made.transactions);
        }
        if made.transactions.iter().all(|transaction| transaction.micro_ops.is_empty()) {
            continue;
        }
        let history = made.history();
        let model = if made.lists { ModelKind::Append } else { ModelKind::RwRegister };
        for (consistency, in_time) in
            [(Consistency::Serializable, false), (Consistency::StrictSerializable, true)]
        {
            let question = Question { consistency, ..Question::strongest(model) };
            let limits = Limits { witness: true, ..Limits::NONE };
            let outcome = check(&history, &question, &limits).expect("transactions of this model");
            let case = Case { made: &made, in_time };
            let expected = case.has_order(&mut BTreeMap::new(), &mut vec![false; made.transactions.len()]);
            let what = || format!("history {number}, seed {seed}, {consistency}: {made:#?}\n{outcome:#?}");
            match outcome.verdict {
                Verdict::Invalid => assert!(!expected, "there is a serial order: {}", what()),
                Verdict::Unknown => unknown += 1,
                _ => assert!(expected, "there is no serial order: {}", what()),
            }
            invalid += u64::from(!expected);
            let is_explained = !outcome.witness.is_empty();
            explained += u64::from(is_explained);
            if is_explained {
                let verified = witness::verify(&history, (model, &Value::Null), &outcome.witness);
                assert_eq!(verified, Ok(()), "{:?} of {}", outcome.witness, what());
            } else {
                let is_plain = made.lists && outcome.verdict == Verdict::Valid && in_time;
                assert!(!is_plain || outcome.holds.as_deref() != Some("strict-serializable"), "{}", what());
            }
        }
    }
    println!("{invalid} invalid, {unknown} unknown");
    assert!(invalid > histories / 10 && unknown < histories / 10, "{invalid} invalid, {unknown} unknown");
    println!("{explained} with a serial order as witness");
    assert!(explained > histories / 2, "{explained} explained");
}

/// Changes the result of one read.
pub(crate) fn mutate(random: &mut ChaCha8Rng, transactions: &mut [Transaction]) {
    let at = random.random_range(0..transactions.len());
    let micro_ops = &mut transactions[at].micro_ops;
    let at = random.random_range(0..micro_ops.len());
    let micro_op = &mut micro_ops[at];
    if micro_op.written.is_none() {
        match random.random_range(0..4) {
            0 => drop(micro_op.seen.pop()),
            3 => micro_op.seen.iter_mut().take(2).for_each(|value| *value = if *value == 1 { 2 } else { 1 }),
            1 => micro_op.seen.push(random.random_range(1..4)),
            _ => micro_op.seen.truncate(1),
        }
    }
}

struct Case<'m> {
    made: &'m GeneratedHistory,
    in_time: bool,
}

impl Case<'_> {
    fn has_order(&self, state: &mut BTreeMap<u64, Vec<u64>>, placed: &mut [bool]) -> bool {
        let transactions = &self.made.transactions;
        let is_needed = |at: usize| transactions[at].kind == EventKind::Ok && !placed[at];
        if !(0..transactions.len()).any(is_needed) {
            return true;
        }
        let first_end =
            (0..transactions.len()).filter(|&at| is_needed(at)).map(|at| transactions[at].completed).min();
        for at in 0..transactions.len() {
            // Of events at the same time, invocations are recorded first.
            let is_late = self.in_time && Some(transactions[at].invoked) > first_end;
            if placed[at] || is_late || transactions[at].kind == EventKind::Fail {
                continue;
            }
            let Some(mut after) = self.after(state, &transactions[at]) else {
                continue;
            };
            placed[at] = true;
            if self.has_order(&mut after, placed) {
                return true;
            }
            placed[at] = false;
        }
        false
    }

    /// The state after a transaction, or `None` if its reads do not match the state.
    fn after(
        &self,
        state: &BTreeMap<u64, Vec<u64>>,
        transaction: &Transaction,
    ) -> Option<BTreeMap<u64, Vec<u64>>> {
        let mut state = state.clone();
        for micro_op in &transaction.micro_ops {
            let object = state.entry(micro_op.key).or_default();
            match (micro_op.written, self.made.lists) {
                (Some(value), _) => object.push(value),
                (None, true) if transaction.kind == EventKind::Ok && *object != micro_op.seen => return None,
                (None, false)
                    if transaction.kind == EventKind::Ok && object.last() != micro_op.seen.last() =>
                {
                    return None;
                }
                (None, _) => {}
            }
        }
        Some(state)
    }
}

/// A reader overlaps two appends, one after the other, and sees only the second. No order in real time explains that, but each key is
/// linearizable. If the first append had completed before the reader began, its key would have a stale read.
#[test]
fn keys_can_be_linearizable_without_an_order_in_real_time() {
    let first = "{:process 1 :type :invoke :f :txn :value [[:append :x 1]]}
        {:process 1 :type :ok :f :txn :value [[:append :x 1]]}\n";
    let read = "{:process 0 :type :invoke :f :txn :value [[:r :x nil] [:r :y nil]]}\n";
    let rest = "{:process 2 :type :invoke :f :txn :value [[:append :y 2]]}
        {:process 2 :type :ok :f :txn :value [[:append :y 2]]}
        {:process 0 :type :ok :f :txn :value [[:r :x []] [:r :y [2]]]}";
    for (before, is_linearizable) in [([read, first], true), ([first, read], false)] {
        let mut reader = Reader::new(None);
        reader.feed([&before.concat(), rest].concat().as_bytes()).expect("a history");
        let history = reader.finish().expect("a history").history;
        let verdict = |consistency| judged(&history, consistency).verdict;
        assert_eq!(verdict(Consistency::StrictSerializable), Verdict::Invalid);
        assert_eq!(verdict(Consistency::Serializable), Verdict::Valid);
        let keys = judged(&history, Consistency::SerializableLinearizableKeys);
        assert_eq!(keys.verdict == Verdict::Valid, is_linearizable, "{keys:#?}");
        assert_eq!(keys.failure.is_none(), is_linearizable, "{keys:#?}");
    }
}
