//! Programs for Maelstrom get what Maelstrom gives them. The programs are in `tests/run-cases`, where `case.txt` explains each.

use std::fs;

use serde_json::Value;

use crate::command::{Load, at_once, reserve, run_if_possible};
use crate::own_system::has_python;

const CASES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/run-cases");
/// It is correct, unless an argument names a bug.
const NODE: &str = "challenges/node.py";

/// The exit code and the results of a short run, and the log of the last node. `None` if that is not possible here.
fn run(program: &str, flags: &str) -> Option<(i32, Value, String)> {
    let store = tempfile::tempdir().expect("a folder");
    let system = format!("maelstrom:python3 {CASES}/maelstrom-{program}");
    let mut words = vec!["--system", &system];
    words.extend(
        "--time-limit 2s --recovery-time 500ms --seed 1 --rate 60".split(' ').chain(flags.split(' ')),
    );
    if !flags.contains("--faults") {
        words.extend(["--faults", "none"]);
    }
    let (code, results) = has_python().then(|| run_if_possible(store.path(), &words))??;
    let log = store.path().join(format!("latest/nodes/n{}/stderr.log", results["nodes"]));
    Some((code, results, fs::read_to_string(log).expect("a log")))
}

/// Each case is a program, its flags, the exit code, and a part of the reasons.
fn check(cases: &[(&str, &str, i32, &str)]) {
    at_once(cases, |&(program, flags, expected, reason)| {
        let Some((code, results, _)) = run(program, flags) else { return };
        let reasons = results["reasons"].to_string();
        assert!(code == expected && reasons.contains(reason), "{program} {flags}: {code}: {reasons}");
    });
}

#[test]
#[ignore = "second tier: needs Python"]
fn the_last_node_is_n0_and_has_the_neighbours_of_the_topology() {
    let flags = "--workload broadcast --nodes 3 --topology line --faults pause=300ms@n0 --interval 1s";
    let Some((code, results, log)) = run("n0-hub/hub.py", flags) else { return };
    assert_eq!(code, 0, "{results:#}");
    assert!(log.contains(r#""node_id":"n0","node_ids":["n0","n1","n2"]"#), "{log}");
    assert!(log.contains(r#"{"n0":["n1"],"n1":["n0","n2"],"n2":["n1"]}"#), "{log}");
    assert!(results["note"].as_str().is_some_and(|note| note.contains("knows n3 as n0")), "{results:#}");
    assert!(results["checkers"]["messages"]["per_broadcast"].as_f64() > Some(0.0), "{results:#}");
}

#[test]
#[ignore = "second tier: needs Python"]
fn what_maelstrom_does_not_promise_is_not_given() {
    check(&[
        ("one-hop/onehop.py", "--workload broadcast --nodes 3", 1, "did not reach all replicas"),
        ("seq-kv/counter.py", "--workload g-counter --nodes 3", 1, "wrong sum"),
        (NODE, "--workload g-counter --nodes 2", 0, ""),
    ]);
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_program_that_breaks_the_protocol_is_told_how() {
    check(&[
        (
            "no-newline/echo.py",
            "--workload echo --nodes 1",
            4,
            "has not answered `init`: it has written no complete line, only `{",
        ),
        ("txn-short/txn.py", "--workload txn-rw-register --nodes 1", 4, "steps of the request"),
        ("txn-typo/txn.py", "--workload txn-list-append --nodes 1", 4, "does not answer the step"),
        (&format!("{NODE} exits"), "--workload echo --nodes 1 --serve-within 1s", 1, "exit code 7"),
    ]);
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_log_is_read_to_its_end_and_its_offsets_are_committed() {
    check(&[
        (NODE, "--workload kafka --nodes 2 --concurrency 2n", 0, ""),
        (
            &format!("{NODE} hides-last"),
            "--workload log --nodes 1",
            1,
            "missing when the log was read to its end",
        ),
        (&format!("{NODE} commits-ahead"), "--workload kafka --nodes 1", 1, "wrong committed offset"),
    ]);
}

#[test]
#[ignore = "second tier: needs Python"]
fn every_node_is_asked_and_may_have_to_answer_itself() {
    let refuses = format!("{NODE} refuses");
    check(&[
        ("ids-per-node/ids.py", "--workload unique-ids --nodes 3", 1, "duplicated id"),
        (&refuses, "--workload unique-ids --nodes 2", 0, ""),
        (&refuses, "--workload unique-ids --nodes 2 --availability total", 1, "not totally available"),
        (
            NODE,
            "--workload unique-ids --nodes 2 --availability total --faults partition --interval 1s",
            0,
            "",
        ),
    ]);
}

/// The first node passes each request on to `n0`, and so needs two messages between nodes.
#[test]
#[ignore = "second tier: needs Python"]
fn latency_delays_the_messages_between_nodes() {
    let Some((code, results, _)) = run(NODE, "--workload log --nodes 2 --latency 100") else { return };
    assert_eq!(code, 0, "{results:#}");
    assert!(results["latency"]["poll"]["max_ms"].as_f64() >= Some(200.0), "{results:#}");
}

/// The process needs longer for an answer than the clients wait, and notes each of its starts.
const SLOW_CLIENT: &str = r#"
import json, sys, time
print("started", file=sys.stderr, flush=True)
for line in sys.stdin:
    body = json.loads(line)["body"]
    time.sleep(0.3 if body["msg_id"] % 3 == 0 else 0)
    answer = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"], "echo": body.get("echo")}
    print(json.dumps({"body": answer}), flush=True)
"#;

#[test]
#[ignore = "second tier: needs Python"]
fn client_processes_are_few_and_are_kept() {
    // All three clients must start within the run.
    reserve(Load::Heavy);
    let folder = tempfile::tempdir().expect("a folder");
    let description = folder.path().join("slow.toml");
    let server = r#"["python3", "-m", "http.server", "--bind", "{client-host}", "{client-port}"]"#;
    fs::write(folder.path().join("client.py"), SLOW_CLIENT).expect("a file");
    fs::write(
        &description,
        format!("client = \"exec\"\nexec = [\"python3\", \"client.py\"]\n[node]\ncommand = {server}"),
    )
    .expect("a file");
    let flags = "--workload echo --nodes 1 --faults none --rate 500 --concurrency 3 --operation-timeout 100ms --time-limit 3s --keep all";
    let words: Vec<&str> =
        ["--system", description.to_str().expect("a path")].into_iter().chain(flags.split(' ')).collect();
    let store = folder.path().join("runs");
    let Some((code, results)) = has_python().then(|| run_if_possible(&store, &words)).flatten() else {
        return;
    };
    assert_eq!(code, 0, "{results:#}");
    let starts =
        fs::read_to_string(store.join("latest/clients.log")).expect("a log").matches("started").count();
    assert_eq!(starts, 3);
    assert!(results["operations"]["echo"]["info"].as_u64() > Some(3), "{results:#}");
    assert!(results["checkers"]["load"]["left_out"].as_u64() > Some(0), "{results:#}");
}
