//! Schedule files: written by hand with triggers, recorded by a run and repeated, and shrunk.

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::command::{Folder, Run, end, rafture};
use crate::faults::for_both_systems;
use crate::programs::write_script;

/// Makes a valid run of three nodes with this schedule. `None` if that is not possible on this machine.
fn run_valid(text: &str, flags: &str) -> Option<Run> {
    let run = Run::scheduled(text, &format!("--nodes 3 --recovery-time 1s {flags}"))?;
    run.assert_survives("");
    Some(run)
}

/// The leader is killed, and the node that is then elected is paused. `when` has the keys that say how the election is noticed.
fn pause_of_the_next_leader(when: &str) -> String {
    let kill = "[[phase.fault]]\nfault = 'kill@leader'\nfor = '1s'";
    let pause = format!("[[phase.fault]]\nfault = 'pause@there'\nfor = '500ms'\n{when}");
    format!("[[phase]]\nlasts = '500ms'\n[[phase]]\nlasts = '2500ms'\n{kill}\n{pause}")
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_new_leader_triggers_a_fault_and_the_recorded_schedule_repeats_the_run() {
    let folder = Folder::new();
    let schedule =
        folder.write("by hand.toml", pause_of_the_next_leader("when = 'leader-elected'\nwithin = '1500ms'"));
    let flags =
        format!("--nodes 3 --recovery-time 1s --seed 3 --network proxy --schedule '{}'", schedule.display());
    Run::command(&folder.join("my runs"), &flags).with_code(0);
    let ledger = folder.read("my runs/latest/faults.jsonl");
    let lines = ledger.lines().map(|line| line.parse::<Value>().expect("a line"));
    let planned = Vec::from_iter(lines.filter(|line| line["state"] == "planned"));
    let trigger = &planned[1]["trigger"];
    assert_eq!(planned[1]["nodes"][0], trigger["node"], "{planned:#?}");
    let time = |value: &Value| value["time"].as_u64().expect("a time") as f64 / 1e6;
    let late_ms = time(&planned[1]) - time(trigger);
    // It takes one or two. The rest is for the wait for a CPU, beside other tests.
    assert!((0.0..100.0).contains(&late_ms), "{late_ms} ms after its trigger");

    // The command in the plan works in a shell.
    let first = folder.json("my runs/latest/plan.json");
    let command = first["command"].as_str().expect("a command");
    let recorded = "/schedule.toml' --seed 3";
    assert!(command.contains("--schedule '") || command.contains(recorded), "{command}");
    let mut again = std::process::Command::new("/bin/sh");
    let binary = Path::new(env!("CARGO_BIN_EXE_rafture")).parent().expect("a folder").display().to_string();
    let path = format!("{binary}:{}", std::env::var("PATH").unwrap_or_default());
    let ended = end(again.args(["-c", command]).env("PATH", path).current_dir(folder.path()));
    assert_eq!(ended.code, 0, "{command}: {ended}");
    let second = folder.json("my runs/latest/plan.json");
    assert_eq!(second["schedule"], first["schedule"]);
    assert_ne!(second["command"], first["command"], "each names its own schedule file");
}

#[test]
#[ignore = "second tier: another system"]
fn a_line_in_the_log_of_etcd_triggers_a_fault() {
    let text = pause_of_the_next_leader("when = { log = 'became leader at term \\d+' }\nwithin = '2s'");
    let Some(run) = run_valid(&text, "--system etcd --seed 3") else { return };
    let planned = run.faults("planned");
    let trigger = &planned[1]["trigger"];
    assert_eq!(planned[1]["nodes"][0], trigger["node"], "{planned:#?}");
    assert!(trigger["text"].as_str().is_some_and(|text| text.contains("became leader")), "{trigger}");
}

for_both_systems! {
    a_leader_that_clients_cannot_reach_in_time_is_still_the_target,
}

/// The leader answers clients late, and also the controller if that asks in the same way. It must find the leader all the same.
fn a_leader_that_clients_cannot_reach_in_time_is_still_the_target(system: &str) {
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
    let Some(run) = run_valid(text, &format!("--seed 3 --system {system}")) else { return };
    let planned = run.faults("planned");
    assert_eq!(planned.len(), 2, "{planned:#?}");
    assert_eq!(planned[0]["nodes"], planned[1]["nodes"], "{planned:#?}");
    assert_eq!((&planned[0]["color"], &planned[1]["color"]), (&"#332288".into(), &"#ddcc77".into()));
}

/// A check of our own fails exactly if the run had a partition. A planted bug would not do: it shows by chance, or without any fault.
#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_failed_run_is_shrunk_to_the_faults_that_are_needed() {
    let store = Folder::new();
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
    let schedule = store.write("by hand.toml", text);
    let checks = Folder::new();
    let check = checks.join("finally_no_partition");
    let ledger = store.join("latest/faults.jsonl");
    write_script(&check, &format!("! grep -q partition {}", ledger.display()));
    let (schedule, checks) = (schedule.display(), checks.path().display());
    let flags = format!(
        "--nodes 3 --recovery-time 1s --network proxy --seed 3 --schedule '{schedule}' --checks {checks}"
    );
    Run::command(store.path(), &flags).with_code(1);
    let failed = store.join("latest").canonicalize().expect("a run");
    let ended = end(rafture("shrink --json --runs 5 --tries 1").arg(&failed)).with_code(1);
    let found = ended.json();
    assert_eq!((&found["faults_left"], &found["runs"]), (&1.into(), &5.into()), "{found:#}");
    assert_eq!(found["episodes"][0]["kind"], "partition", "{found:#}");
    let text = fs::read_to_string(failed.join("shrunk.toml")).expect("the shrunk schedule");
    assert!(text.contains("1 of 3 faults are enough"), "{text}");
    assert!(found["command"].as_str().is_some_and(|command| command.contains("shrunk.toml")), "{found:#}");
}

#[test]
fn a_run_that_did_not_fail_cannot_be_shrunk() {
    let run = Run::plain("--nodes 1 --faults none --time-limit 1s --recovery-time 0s --seed 1");
    run.assert_ends(0, "");
    run.store.end("shrink latest").assert_refused(&["is valid, and only invalid runs can be shrunk"]);
    run.store.end("shrink /nowhere").with_code(254);
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_fault_that_found_no_leader_is_injected_when_all_nodes_are_healthy_again() {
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
    let run = run_valid(text, "--seed 1 --network proxy").expect("proxies work everywhere");
    let late = run.faults("planned").pop().expect("a fault");
    assert_eq!((&late["kind"], &late["id"]), (&"partition".into(), &2.into()), "{late:#}");
    assert!(late["time"].as_u64() >= Some(3_000_000_000), "after the schedule: {late:#}");
}

/// The node is paused in the middle of a slow sync. That sync fails, but the node can end only after the disk is repaired.
#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_paused_node_may_end_because_of_an_earlier_io_error() {
    let text = r#"
        fault = [
            { fault = "slow-disk=300ms@n1", at = "500ms", for = "4s" },
            { fault = "pause@n1", at = "2s", for = "3s" },
            { fault = "io-error:sync@n1", at = "2s", for = "1s" },
        ]
    "#;
    let Some(Run { results, .. }) = run_valid(text, "--seed 1") else { return };
    assert_eq!(results["checkers"]["crashes"]["verdict"], "valid", "{results:#}");
}
