//! Schedule files: written by hand with triggers, recorded by a run and repeated, and shrunk.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::command::{self, end, rafture, run_if_possible};
use crate::faults::for_both_systems;
use crate::programs::write_script;

/// Makes a run with this schedule, or returns `None` if that is not possible on this machine.
fn run(store: &Path, schedule: &Path, arguments: &str) -> Option<(i32, Value)> {
    let schedule = schedule.to_str().expect("a path");
    let mut all = vec!["--nodes", "3", "--recovery-time", "1s", "--schedule", schedule];
    all.extend(arguments.split_whitespace());
    run_if_possible(store, &all)
}

fn write_schedule(folder: &Path, text: &str) -> PathBuf {
    let path = folder.join("by hand.toml");
    fs::write(&path, text).expect("a file");
    path
}

/// The lines of the ledger with the state `planned`.
fn planned(store: &Path) -> Vec<Value> {
    let text = fs::read_to_string(store.join("latest/faults.jsonl")).expect("a ledger");
    let lines = text.lines().map(|line| serde_json::from_str::<Value>(line).expect("a line"));
    lines.filter(|line| line["state"] == "planned").collect()
}

fn plan(store: &Path) -> Value {
    let text = fs::read_to_string(store.join("latest/plan.json")).expect("a plan");
    serde_json::from_str(&text).expect("a plan")
}

#[test]
fn a_new_leader_triggers_a_fault_and_the_recorded_schedule_repeats_the_run() {
    let folder = tempfile::tempdir().expect("a folder");
    let store = folder.path().join("my runs");
    let text = r#"
        [[phase]]
        lasts = "500ms"

        [[phase]]
        lasts = "2500ms"
        [[phase.fault]]
        fault = "kill@leader"
        for = "1s"
        [[phase.fault]]
        fault = "pause@there"
        when = "leader-elected"
        within = "1500ms"
        for = "500ms"
    "#;
    let schedule = write_schedule(folder.path(), text);
    let (code, results) =
        run(&store, &schedule, "--seed 3 --network proxy").expect("proxies work everywhere");
    assert_eq!((code, &results["verdict"]), (0, &"valid".into()), "{results:#}");
    let planned = planned(&store);
    let trigger = &planned[1]["trigger"];
    assert_eq!(planned[1]["nodes"][0], trigger["node"], "{planned:#?}");
    let time = |value: &Value| value["time"].as_u64().expect("a time") as f64 / 1e6;
    let late_ms = time(&planned[1]) - time(trigger);
    // It takes one or two. The rest is for the wait for a CPU, beside other tests.
    assert!((0.0..100.0).contains(&late_ms), "{late_ms} ms after its trigger");

    // The command in the plan works in a shell.
    let first = plan(&store);
    let command = first["command"].as_str().expect("a command");
    let recorded = "/schedule.toml' --seed 3";
    assert!(command.contains("--schedule '") || command.contains(recorded), "{command}");
    let mut again = std::process::Command::new("/bin/sh");
    let binary = Path::new(env!("CARGO_BIN_EXE_rafture")).parent().expect("a folder").display().to_string();
    let path = format!("{binary}:{}", std::env::var("PATH").unwrap_or_default());
    let ended = end(again.args(["-c", command]).env("PATH", path).current_dir(folder.path()));
    assert_eq!(ended.code, 0, "{command}: {}", ended.err);
    let second = plan(&store);
    assert_eq!(second["schedule"], first["schedule"]);
    assert_ne!(second["command"], first["command"], "each names its own schedule file");
}

#[test]
#[ignore = "second tier: another system"]
fn a_line_in_the_log_of_etcd_triggers_a_fault() {
    let folder = tempfile::tempdir().expect("a folder");
    let text = r#"
        [[phase]]
        lasts = "500ms"

        [[phase]]
        lasts = "2500ms"
        [[phase.fault]]
        fault = "kill@leader"
        for = "1s"
        [[phase.fault]]
        fault = "pause@there"
        when = { log = "became leader at term \\d+" }
        within = "2s"
        for = "500ms"
    "#;
    let schedule = write_schedule(folder.path(), text);
    let Some((code, results)) = run(folder.path(), &schedule, "--system etcd --seed 3") else {
        return;
    };
    assert_eq!((code, &results["verdict"]), (0, &"valid".into()), "{results:#}");
    let planned = planned(folder.path());
    let trigger = &planned[1]["trigger"];
    assert_eq!(planned[1]["nodes"][0], trigger["node"], "{planned:#?}");
    assert!(trigger["text"].as_str().is_some_and(|text| text.contains("became leader")), "{trigger}");
}

for_both_systems! {
    a_leader_that_clients_cannot_reach_in_time_is_still_the_target,
}

/// The leader answers clients late, and also the controller if that asks in the same way. It must find the leader all the same.
fn a_leader_that_clients_cannot_reach_in_time_is_still_the_target(system: &str) {
    let folder = tempfile::tempdir().expect("a folder");
    let text = r#"
        [[fault]]
        fault = "delay:clients=400ms@leader"
        at = "500ms"
        for = "3s"
        [[fault]]
        fault = "pause@leader"
        at = "1500ms"
        for = "500ms"
        [end]
        at = "4s"
    "#;
    let schedule = write_schedule(folder.path(), text);
    let Some((code, results)) = run(folder.path(), &schedule, &format!("--seed 3 --system {system}")) else {
        return;
    };
    assert_eq!((code, &results["verdict"]), (0, &"valid".into()), "{results:#}");
    let planned = planned(folder.path());
    assert_eq!(planned.len(), 2, "{planned:#?}");
    assert_eq!(planned[0]["nodes"], planned[1]["nodes"], "{planned:#?}");
    assert_eq!((&planned[0]["color"], &planned[1]["color"]), (&"#332288".into(), &"#ddcc77".into()));
}

/// A check of our own fails exactly if the run had a partition. A planted bug would not do: it shows by chance, or without any fault.
#[test]
fn a_failed_run_is_shrunk_to_the_faults_that_are_needed() {
    let store = tempfile::tempdir().expect("a folder");
    let text = r#"
        [[phase]]
        sequence = [
            { wait = "500ms" },
            { fault = "pause@n1", for = "200ms" },
            { wait = "300ms" },
            { fault = "partition:isolate@n3", for = "300ms" },
            { fault = "kill@n2", for = "200ms" },
        ]
    "#;
    let schedule = write_schedule(store.path(), text);
    let checks = tempfile::tempdir().expect("a folder");
    let check = checks.path().join("finally_no_partition");
    let ledger = store.path().join("latest/faults.jsonl");
    write_script(&check, &format!("! grep -q partition {}", ledger.display()));
    let arguments = format!("--network proxy --seed 3 --checks {}", checks.path().display());
    let (code, results) = run(store.path(), &schedule, &arguments).expect("proxies need nothing");
    assert_eq!(code, 1, "{results:#}");
    let failed = store.path().join("latest").canonicalize().expect("a run");
    let ended = end(rafture("shrink --json --runs 5 --tries 1").arg(&failed));
    assert_eq!(ended.code, 1, "{}", ended.err);
    let found: Value = serde_json::from_str(&ended.out).expect("one line");
    assert_eq!((&found["faults_left"], &found["runs"]), (&1.into(), &5.into()), "{found:#}");
    assert_eq!(found["episodes"][0]["kind"], "partition", "{found:#}");
    let text = fs::read_to_string(failed.join("shrunk.toml")).expect("the shrunk schedule");
    assert!(text.contains("1 of 3 faults are enough"), "{text}");
    assert!(found["command"].as_str().is_some_and(|command| command.contains("shrunk.toml")), "{found:#}");
}

#[test]
fn a_run_that_did_not_fail_cannot_be_shrunk() {
    let store = tempfile::tempdir().expect("a folder");
    let (code, _) =
        command::run(store.path(), "--nodes 1 --faults none --time-limit 1s --recovery-time 0s --seed 1");
    assert_eq!(code, 0);
    let ended = end(rafture("shrink").arg(store.path().join("latest")));
    assert_eq!((ended.code, &*ended.out), (254, ""), "{}", ended.err);
    assert!(ended.err.contains("is valid, and only invalid runs can be shrunk"), "{}", ended.err);
    assert_eq!(end(&mut rafture("shrink /nowhere")).code, 254);
}

#[test]
fn a_fault_that_found_no_leader_is_injected_when_all_nodes_are_healthy_again() {
    let folder = tempfile::tempdir().expect("a folder");
    let text = r#"
        [end]
        at = "3s"
        [[fault]]
        fault = "kill@all"
        at = "500ms"
        for = "2s"
        [[fault]]
        fault = "partition:isolate@leader"
        at = "1s"
        for = "300ms"
    "#;
    let schedule = write_schedule(folder.path(), text);
    let (code, results) =
        run(folder.path(), &schedule, "--seed 1 --network proxy").expect("proxies work everywhere");
    assert_eq!((code, &results["verdict"]), (0, &"valid".into()), "{results:#}");
    let late = planned(folder.path()).pop().expect("a fault");
    assert_eq!((&late["kind"], &late["id"]), (&"partition".into(), &2.into()), "{late:#}");
    assert!(late["time"].as_u64() >= Some(3_000_000_000), "after the schedule: {late:#}");
}

/// The node is paused in the middle of a slow sync. That sync fails, but the node can end only after the disk is repaired.
#[test]
fn a_paused_node_may_end_because_of_an_earlier_io_error() {
    let folder = tempfile::tempdir().expect("a folder");
    let text = r#"
        fault = [
            { fault = "slow-disk=300ms@n1", at = "500ms", for = "4s" },
            { fault = "pause@n1", at = "2s", for = "3s" },
            { fault = "io-error:sync@n1", at = "2s", for = "1s" },
        ]
    "#;
    let schedule = write_schedule(folder.path(), text);
    if let Some((code, results)) = run(&folder.path().join("runs"), &schedule, "--seed 1") {
        assert_eq!(code, 0, "{results:#}");
        assert_eq!(results["checkers"]["crashes"]["verdict"], "valid", "{results:#}");
    }
}
