//! Message brokers, and all workloads through a client process. `case.txt` explains each case of `tests/run-cases`.

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::command::{Folder, Load, Run, end, has_python, rafture, reserve};

/// The exit code and the results of a case, whose server has this quirk. `flags` replace those from `--workload` on.
fn run_case(name: &str, quirk: &str, flags: Option<&str>) -> Option<(i32, Value)> {
    has_python().then_some(())?;
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/run-cases").join(name);
    let case = fs::read_to_string(folder.join("case.txt")).expect("a case");
    let (start, own) = case.lines().next().and_then(|line| line.split_once("--workload")).expect("a command");
    let store = Folder::new();
    let mut command =
        rafture(&format!("{start} --json --recovery-time 500ms --workload {}", flags.unwrap_or(own)));
    let ended = end(command.arg("--store").arg(store.path()).env("QUIRK", quirk).current_dir(folder));
    Some((ended.code, ended.json()))
}

/// The same for one workload. Returns the result of the checker of its history.
fn run_with_quirk(workload: &str, quirk: &str, expected_code: i32) -> Option<Value> {
    let flags =
        format!("{workload} --faults none --time-limit 3s --rate 100 --operation-timeout 3s --seed 1");
    let (code, mut results) = run_case("exec-workloads", quirk, Some(&flags))?;
    assert_eq!(code, expected_code, "{}", results["reasons"]);
    Some(results["checkers"]["linearizability"].take())
}

#[test]
#[ignore = "second tier: a server in Python"]
fn a_client_process_runs_every_kind_of_workload() {
    reserve(Load::Alone);
    for name in ["exec-queue", "exec-workloads"] {
        let Some((code, results)) = run_case(name, "", None) else { return };
        assert_eq!(code, 0, "{name}: {}", results["reasons"]);
    }
}

#[test]
#[ignore = "second tier: a server in Python"]
fn an_element_may_be_delivered_twice_and_late() {
    let Some(checked) = run_with_quirk("at-least-once", "redeliver", 0) else { return };
    assert!(checked["figures"]["redelivered"].as_u64() > Some(0), "{checked}");
}

#[test]
#[ignore = "second tier: a server in Python"]
fn the_drain_finds_a_lost_element() {
    let Some(checked) = run_with_quirk("at-least-once", "lose", 1) else { return };
    assert_eq!(checked["failure"]["anomaly"], "lost element", "{checked}");
}

#[test]
#[ignore = "second tier: a server in Python"]
fn a_server_that_ignores_sessions_is_found_without_faults() {
    run_with_quirk("sessions", "repeat", 1);
}

/// The power loss comes last and takes all nodes, so the final polls find only what was synced.
const SCHEDULE: &str = r#"
end = { at = "30s" }
fault = [
    { fault = "pause@n2", at = "8s", for = "1s" },
    { fault = "partition:isolate@leader", at = "10s", for = "8s" },
    { fault = "power-loss@all", at = "28s", for = "1s" },
]"#;

#[test]
#[ignore = "second tier: another system"]
fn kafka_keeps_what_it_has_acknowledged() {
    reserve(Load::Alone);
    // With rolled segments, Kafka does lose records: reproducers/kafka/kafka-retention-after-power-loss.md.
    let flags = "--system kafka@4.4.0 --option roll-ms=604800000 --rate 30 --serve-within 90s --seed 1";
    let Some(run) = Run::scheduled(SCHEDULE, flags) else { return };
    let results = run.assert_ends(0, "");
    for fault in ["pause", "partition", "power-loss"] {
        assert_eq!(results["faults"][fault]["proven"], 1, "{:#}", results["faults"]);
    }
}
