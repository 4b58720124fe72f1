//! Programs for Maelstrom get what Maelstrom gives them. The program is `tests/programs/maelstrom_node.py`.

use crate::command::{Folder, Load, Run, at_once, has_python, in_repository, reserve};

/// A short run of the program with this bug. `None` if that is not possible here.
fn run(bug: &str, flags: &str) -> Option<Run> {
    let program = has_python().then(|| in_repository("tests/programs/maelstrom_node.py"))?;
    let faults = if flags.contains("--faults") { "" } else { "--faults none" };
    let short = "--time-limit 2s --recovery-time 500ms --seed 1 --rate 60";
    Run::of(&format!("--system 'maelstrom:python3 {} {bug}' {short} {faults} {flags}", program.display()))
}

/// Each case is a bug, its flags, the exit code, and a part of the reasons.
fn check(cases: &[(&str, &str, i32, &str)]) {
    at_once(cases, |&(bug, flags, code, reason)| {
        let Some(run) = run(bug, flags) else { return };
        run.assert_ends(code, reason);
    });
}

#[test]
#[ignore = "second tier: needs Python"]
fn the_last_node_is_n0_and_has_the_neighbours_of_the_topology() {
    let flags = "--workload broadcast --nodes 3 --topology line --faults pause=300ms@n0 --interval 1s";
    let Some(run) = run("hub", flags) else { return };
    let (results, log) = (run.assert_ends(0, ""), run.file("nodes/n3/stderr.log"));
    assert!(log.contains(r#""node_id":"n0","node_ids":["n0","n1","n2"]"#), "{log}");
    assert!(log.contains(r#"{"n0":["n1"],"n1":["n0","n2"],"n2":["n1"]}"#), "{log}");
    assert!(results["note"].as_str().is_some_and(|note| note.contains("knows n3 as n0")), "{results:#}");
    assert!(results["checkers"]["messages"]["per_broadcast"].as_f64() > Some(0.0), "{results:#}");
}

#[test]
#[ignore = "second tier: needs Python"]
fn what_maelstrom_does_not_promise_is_not_given() {
    check(&[
        ("one-hop", "--workload broadcast --nodes 3", 1, "did not reach all replicas"),
        ("trusts-one-read", "--workload g-counter --nodes 3", 1, "wrong sum"),
        ("", "--workload g-counter --nodes 2", 0, ""),
    ]);
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_program_that_breaks_the_protocol_is_told_how() {
    check(&[
        (
            "no-newline",
            "--workload echo --nodes 1",
            4,
            "has not answered `init`: it has written no complete line, only `{",
        ),
        ("answers-one-step", "--workload txn-rw-register --nodes 1", 4, "steps of the request"),
        ("calls-reads-appends", "--workload txn-list-append --nodes 1", 4, "does not answer the step"),
        ("exits", "--workload echo --nodes 1 --serve-within 1s", 1, "exit code 7"),
    ]);
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_log_is_read_to_its_end_and_its_offsets_are_committed() {
    check(&[
        ("", "--workload kafka --nodes 2 --concurrency 2n", 0, ""),
        ("hides-last", "--workload log --nodes 1", 1, "missing when the log was read to its end"),
        ("commits-ahead", "--workload kafka --nodes 1", 1, "wrong committed offset"),
    ]);
}

#[test]
#[ignore = "second tier: needs Python"]
fn every_node_is_asked_and_may_have_to_answer_itself() {
    check(&[
        ("ids-per-node", "--workload unique-ids --nodes 3", 1, "duplicated id"),
        ("refuses", "--workload unique-ids --nodes 2", 0, ""),
        ("refuses", "--workload unique-ids --nodes 2 --availability total", 1, "not totally available"),
        ("", "--workload unique-ids --nodes 2 --availability total --faults partition --interval 1s", 0, ""),
    ]);
}

/// The first node passes each request on to `n0`, and so needs two messages between nodes.
#[test]
#[ignore = "second tier: needs Python"]
fn latency_delays_the_messages_between_nodes() {
    let Some(run) = run("", "--workload log --nodes 2 --latency 100") else { return };
    let results = run.assert_ends(0, "");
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
    let server = r#"["python3", "-m", "http.server", "--bind", "{client-host}", "{client-port}"]"#;
    let description = format!("client = 'exec'\nexec = ['python3', 'client.py']\n[node]\ncommand = {server}");
    let folder = Folder::with(&[("client.py", SLOW_CLIENT), ("slow.toml", &description)]);
    // The clients manage a fifth of this rate. Below a tenth, a busy machine would make the run `harness`.
    let line = "run --system slow.toml --workload echo --nodes 1 --faults none --rate 80 --concurrency 3 --operation-timeout 100ms --time-limit 3s --keep all";
    let Some(run) = Run::in_folder(&folder, line) else { return };
    let results = run.assert_ends(0, "");
    assert_eq!(run.file("clients.log").matches("started").count(), 3);
    assert!(results["operations"]["echo"]["info"].as_u64() > Some(3), "{results:#}");
    assert!(results["checkers"]["load"]["left_out"].as_u64() > Some(0), "{results:#}");
}
