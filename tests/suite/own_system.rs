//! Programs that are not in the code: those that a file describes, and those for Maelstrom. The examples are in `examples/`.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::command::{Ended, Folder, Run, at_once, end, has_python, need, rafture, skip};
use crate::programs::write_script;

/// A program of the examples, and where it is.
fn example(path: &str) -> String {
    format!("{}/examples/{path}", env!("CARGO_MANIFEST_DIR"))
}

/// Runs a system with these flags. `None` if that is not possible here.
fn run(system: &str, flags: &str) -> Option<(i32, Value)> {
    let Run { ended, results, .. } = Run::of(&format!("--system '{system}' {flags}"))?;
    Some((ended.code, results))
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_described_store_is_tested_over_http_and_with_a_client_of_its_own() {
    need!(has_python());
    // One of the clients is a program that is started for each operation.
    let flags = "--nodes 3 --faults pause,partition --interval 1s --time-limit 4s --recovery-time 1s --concurrency 4 --seed 3";
    for (name, is_right) in [("store", true), ("own-client", true), ("stale-store", false)] {
        let Some((code, results)) = run(&example(&format!("http-store/{name}.toml")), flags) else { return };
        assert_eq!(code, i32::from(!is_right), "{name}: {results:#}");
        let failure = &results["checkers"]["linearizability"]["failure"];
        let anomaly = failure["anomaly"].as_str();
        // A write that no read has seen yet when the run ends looks lost.
        let is_expected = anomaly.is_some_and(|anomaly| ["stale read", "lost write"].contains(&anomaly));
        assert_eq!(is_expected, !is_right, "{name}: {results:#}");
    }
}

/// The message for a system that cannot be tested, without the path of its description. The server of one test takes one connection after
/// the other, so there are few clients.
fn complaint(description: &str) -> String {
    let (folder, line) =
        (Folder::new(), "run --nodes 1 --faults none --concurrency 2 --time-limit 1s --recovery-time 1s");
    let file = folder.write("my.toml", description).display().to_string();
    let Ended { out, err, .. } = folder.end(&format!("{line} --system {file}"));
    (out + &err).replace(&file, "FILE")
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_wrong_description_is_explained_in_one_line() {
    need!(has_python());
    let unknown = "client = \"http\"\n[nodes]\n";
    let exits = "client = \"resp\"\n[node]\ncommand = [\"python3\", \"-c\", \"import sys; sys.exit('no space for the log')\"]";
    let other = "client = \"http\"\n[node]\ncommand = [\"python3\", \"-m\", \"http.server\", \"--bind\", \"{client-host}\", \"{client-port}\"]\n[http.read]\npath = \"/{key}\"\nmissing = [404]\n[http.write]\nmethod = \"PUT\"\npath = \"/{key}\"\nfail = [501]";
    let missing = "client = \"resp\"\n[node]\ncommand = [\"/no/such/program\"]";
    let store = fs::read_to_string(example("http-store/store.toml")).expect("an example");
    let store = store.replace("server.py", &example("http-store/server.py"));
    let wrong_result = store.replace("[http.read]", "[http.read]\nresult = \"/val\"");
    let cases = [
        (unknown, "FILE:2:2: unknown field `nodes`"),
        (exits, "no space for the log"),
        (other, "`write` operation succeeded (usual reason: 501 Not Implemented)"),
        (missing, "there is no program `/no/such/program`"),
        (&wrong_result, "there is no `/val` in "),
        (
            &store.replace("/health", "/ready"),
            "n1: `GET /ready` got `404 Not Found`, and `ready` expects a status of 2xx",
        ),
    ];
    at_once(&cases, |(description, expected)| {
        let found = complaint(description);
        if found.contains("cannot run here: it needs network namespaces") {
            return skip(&found);
        }
        assert!(found.lines().any(|line| line.contains(expected)), "{expected}: {found}");
    });
}

#[test]
fn nodes_that_do_not_know_each_other_are_refused() {
    let folder = Folder::with(&[("my.toml", "client = 'resp'\n[node]\ncommand = ['cat']")]);
    folder.end("run --nodes 3 --system my.toml").assert_says(254, "do not know each other (hint: --nodes 1");
}

/// The store writes, but does not sync: a power loss takes what it has acknowledged.
#[test]
#[ignore = "second tier: needs Python"]
fn a_power_loss_reaches_everything_that_a_program_writes() {
    let folder = Folder::copy_of(&["../examples/http-store"]);
    folder.edit("server.py", "os.fsync(log.fileno())", "pass");
    let flags =
        "--nodes 1 --faults power-loss --interval 1s --time-limit 4s --recovery-time 1s --rate 200 --seed 3";
    let Some(run) = Run::in_folder(&folder, &format!("run --system store.toml {flags}")) else { return };
    run.assert_ends(1, "");
}

#[test]
fn a_new_description_has_all_keys_and_replaces_no_file() {
    let folder = Folder::new();
    folder.end("init my-store").with_code(0);
    assert!(folder.read("my-store.toml").contains("[http.read]"));
    folder.end("init my-store").with_code(254);
}

const CUT: &str =
    "[[fault]]\nfault = \"partition:isolate@n1\"\nat = \"1s\"\nfor = \"3s\"\n[end]\nat = \"5s\"\n";

/// During the partition, messages are lost. Only the program that repeats them delivers them later.
#[test]
#[ignore = "second tier: needs Python"]
fn programs_for_maelstrom_run_unchanged() {
    need!(has_python());
    let folder = Folder::new();
    let schedule = folder.write("cut.toml", CUT);
    let flags = format!("--nodes 3 --workload broadcast --seed 3 --schedule {}", schedule.display());
    let program = example("maelstrom/broadcast.py");
    at_once(&[("", None), (" --once", Some("lost element"))], |&(arguments, expected)| {
        let Some((code, results)) = run(&format!("maelstrom:python3 {program}{arguments}"), &flags) else {
            return;
        };
        if expected.is_some() && results["network"].as_str().expect("a network").starts_with("proxy") {
            return skip("proxies deliver messages after a partition, so a loss needs network namespaces");
        }
        let failure = &results["checkers"]["linearizability"]["failure"];
        assert_eq!(failure["anomaly"].as_str(), expected, "{results:#}");
        assert_eq!(code, i32::from(expected.is_some()));
    });
}

/// Only the first node serves requests. The others pass them on to it, as followers do, and it answers clients that are connected to them.
const FORWARDER: &str = r#"
import json, sys
own, values = None, {}
def send(message):
    print(json.dumps(message), flush=True)
def answer(request, body):
    send({"src": own, "dest": request["src"], "body": {"in_reply_to": request["body"]["msg_id"], **body}})
for line in sys.stdin:
    request = json.loads(line)
    body = request["body"]
    if body["type"] == "init":
        own = body["node_id"]
        answer(request, {"type": "init_ok"})
    elif own != "n1":
        send({**request, "dest": "n1"})
    elif body["type"] == "write":
        values[body["key"]] = body["value"]
        answer(request, {"type": "write_ok"})
    elif body["key"] in values:
        answer(request, {"type": "read_ok", "value": values[body["key"]]})
    else:
        answer(request, {"type": "error", "code": 20, "text": "not found"})
"#;

#[test]
#[ignore = "second tier: needs Python"]
fn the_node_that_answers_the_clients_of_all_nodes_leads() {
    let flags = "--nodes 3 --workload register --faults pause=500ms@leader --interval 1s --time-limit 4s --recovery-time 1s";
    let line = format!("run --system 'maelstrom:python3 ./forwarder.py' --rate 200 --seed 3 {flags}");
    let Some(run) = Run::in_folder(Folder::with(&[("forwarder.py", FORWARDER)]), &line) else { return };
    run.assert_ends(0, "");
    let faults = run.file("faults.jsonl");
    let applied: Vec<&str> = faults.lines().filter(|line| line.contains(r#""state":"applied""#)).collect();
    // Before the first request, every node may lead. So the first fault can hit another one.
    let later = applied.get(1..).unwrap_or_default();
    assert!(!later.is_empty() && later.iter().all(|line| line.contains(r#""nodes":["n1"]"#)), "{faults}");
}

/// After their last writes, replicas get ten seconds to agree. What they have lost is seen only after that.
#[test]
#[ignore = "second tier: needs Python"]
fn a_run_that_is_stopped_before_its_last_reads_is_not_valid() {
    need!(has_python());
    let store = Folder::new();
    let system = format!("maelstrom:python3 {}", example("maelstrom/broadcast.py"));
    let flags =
        "run --json --workload broadcast --nodes 1 --faults none --time-limit 1s --recovery-time 1s --store";
    let mut command = rafture(flags);
    command.arg(store.path()).args(["--system", &system]).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("a run");
    let mut lines = BufReader::new(child.stderr.take().expect("a pipe")).lines().map_while(Result::ok);
    let reached = lines.find(|line| line.contains("last reads"));
    kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGINT).expect("it runs");
    let log: Vec<String> = lines.collect();
    let ended = child.wait_with_output().expect("it ends");
    assert!(reached.is_some(), "{log:#?}");
    let results: Value = serde_json::from_slice(&ended.stdout).expect("results");
    assert_eq!((ended.status.code(), &results["verdict"]), (Some(2), &"unknown".into()), "{results:#}");
    let reason = results["reasons"][0].as_str().expect("a reason");
    assert!(reason.ends_with("before the last reads were done"), "{reason}");
}

/// `cargo test` builds the examples, too.
#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_server_in_rust_is_tested_without_output_unless_it_fails() {
    let tests = std::env::current_exe().expect("a path");
    let server = tests.ancestors().nth(2).expect("the folder of the build").join("examples/own_server");
    let folder = Folder::new();
    let right = end(Command::new(&server).env("TMPDIR", folder.path()));
    if right.err.contains("cannot run here") {
        return skip(&right.err);
    }
    assert_eq!((right.code, &*right.out, &*right.err), (0, "", ""));
    let forgetful =
        end(Command::new(&server).env("TMPDIR", folder.path()).env("FORGETFUL", "1")).with_code(101);
    assert!(
        forgetful.err.contains("invalid: ") && forgetful.err.contains("repeat: rafture run"),
        "{forgetful}"
    );
}

/// The second check finds a value that nobody may store.
#[test]
#[ignore = "second tier: needs Python"]
fn checks_of_the_owner_run_during_and_after_the_faults() {
    need!(has_python());
    let folder = Folder::new();
    let write = |name: &str, commands: &str| write_script(&folder.join(name), commands);
    write("anytime_nodes", "case $RAFTURE_NODES in n1=*,n2=*) exit 0;; esac\nexit 1");
    write("finally_sum", "echo the sum is 7, not 8\nexit 1");
    write("notes", "this is not a check");
    let system = example("http-store/store.toml");
    let flags = format!(
        "--nodes 2 --faults none --time-limit 2s --recovery-time 1s --seed 3 --checks {}",
        folder.path().display()
    );
    let Some((code, results)) = run(&system, &flags) else { return };
    assert_eq!(code, 1, "{results:#}");
    let checks = &results["checkers"]["checks"];
    assert!(checks["runs"]["anytime_nodes"].as_u64().is_some_and(|runs| runs > 1), "{checks:#}");
    let violation = checks["found"][0]["evidence"].as_str().expect("a sentence");
    assert!(
        violation.starts_with("`finally_sum` failed at") && violation.ends_with("the sum is 7, not 8"),
        "{violation}"
    );
}

/// Writes what the SDK of Antithesis writes, and runs the store.
#[test]
#[ignore = "second tier: needs Python"]
fn assertions_inside_of_the_nodes_are_judged() {
    need!(has_python());
    let folder = Folder::new();
    let assertion = r#"{"antithesis_assert":{"hit":true,"must_hit":true,"assert_type":"always","display_type":"Always","condition":false,"id":"one primary","message":"one primary","location":{"file":"server.py","begin_line":7},"details":{}}}"#;
    let program = folder.join("store");
    let script = format!(
        "echo '{assertion}' >$ANTITHESIS_SDK_LOCAL_OUTPUT\nshift\nexec python3 {} \"$@\"",
        example("http-store/server.py")
    );
    write_script(&program, &script);
    let flags = format!(
        "--nodes 2 --faults none --time-limit 1s --recovery-time 1s --seed 3 --program {}",
        program.display()
    );
    let Some((code, results)) = run(&example("http-store/store.toml"), &flags) else { return };
    assert_eq!(code, 1, "{results:#}");
    let violation = results["checkers"]["assertions"]["found"][0]["evidence"].as_str();
    assert_eq!(violation, Some("\"one primary\" does not hold on n1 (server.py:7)"));
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn several_workloads_use_one_cluster_and_are_checked_apart() {
    let flags = "--nodes 3 --workload bank,register,queue --faults pause --interval 1s --time-limit 3s --recovery-time 1s --seed 3";
    let Some((code, results)) = run("rafture", flags) else { return };
    assert_eq!(code, 0, "{results:#}");
    let operations =
        |name: &str| results["checkers"][format!("linearizability: {name}")]["operations"].as_u64();
    for name in ["bank", "register", "queue"] {
        assert!(operations(name).is_some_and(|operations| operations > 100), "{results:#}");
    }
}
