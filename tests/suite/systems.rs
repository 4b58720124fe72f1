//! A real cluster of each shipped system survives a kill and a partition. etcd gets all faults, in `faults.rs`.

use std::fs;

use crate::command::{Load, reserve, run_if_possible, skip};

/// Both faults hit n3, which is no primary at the start. Some of these systems lose data in a failover by design, or have no failover.
/// The first seconds are for the clients, whose processes may need that long to start.
const SCHEDULE: &str = r#"
end = { at = "12s" }
fault = [
    { fault = "partition:isolate@n3", at = "4s", for = "2s" },
    { fault = "kill@n3", at = "9s", for = "1s" },
]"#;

/// Makes a run with [`SCHEDULE`], which must be valid. Returns the status samples, or `None` if this machine cannot make the run.
fn check_survives(system: &str, flags: &str) -> Option<String> {
    reserve(Load::Heavy);
    let store = tempfile::tempdir().expect("a folder");
    let schedule = store.path().join("faults.toml");
    fs::write(&schedule, SCHEDULE).expect("a file");
    let common = "--nodes 3 --rate 20 --concurrency 4 --serve-within 60s --seed 1";
    let line = format!("--system {system} --schedule {} {common} {flags}", schedule.display());
    let (code, results) = run_if_possible(store.path(), &Vec::from_iter(line.split_whitespace()))?;
    assert_eq!(code, 0, "{line}: {} {}", results["verdict"], results["reasons"]);
    for fault in ["kill", "partition"] {
        assert_eq!(results["faults"][fault]["proven"], 1, "{line}: {:#}", results["faults"]);
    }
    assert!(results["version"].is_string() || system.ends_with(".toml"), "{line}: {results:#}");
    Some(fs::read_to_string(store.path().join("latest/samples.jsonl")).unwrap_or_default())
}

/// The status of a shipped description must also find the leader.
fn check_description(system: &str, flags: &str) {
    let Some(samples) = check_survives(system, flags) else { return };
    assert!(samples.contains(r#""role":"leader""#), "{samples}");
}

#[test]
#[ignore = "second tier: another system"]
fn redis() {
    check_survives("redis", "--workload append --option wait=on");
}

#[test]
#[ignore = "second tier: another system"]
fn nats() {
    check_survives("nats", "--workload set");
}

#[test]
#[ignore = "second tier: another system"]
fn nats_has_registers_with_one_node_and_with_several() {
    for nodes in [1, 3] {
        let store = tempfile::tempdir().expect("a folder");
        let line = format!(
            "--system nats --workload register --nodes {nodes} --faults none --time-limit 3s --seed 1"
        );
        let Some((code, results)) = run_if_possible(store.path(), &Vec::from_iter(line.split(' '))) else {
            return;
        };
        assert_eq!(code, 0, "{line}: {}", results["reasons"]);
    }
}

/// Reads can return old values, but each client sees all changes in the same order.
#[test]
#[ignore = "second tier: another system"]
fn zookeeper() {
    check_survives("zookeeper", "--workload register --consistency sequential");
}

/// Reads at a standby return old values, so this workload has none.
#[test]
#[ignore = "second tier: another system"]
fn postgres() {
    check_survives("postgres", "--workload unique-ids");
}

#[test]
#[ignore = "second tier: another system"]
fn galera() {
    check_survives("galera", "--workload unique-ids --option snapshot=on");
}

#[test]
#[ignore = "second tier: another system"]
fn consul() {
    check_description("consul", "--workload cas-register");
}

#[test]
#[ignore = "second tier: another system"]
fn nomad() {
    check_description("nomad", "--workload cas-register");
}

#[test]
#[ignore = "second tier: another system"]
fn dqlite() {
    check_description("dqlite", "--workload register");
}

#[test]
#[ignore = "second tier: another system"]
fn ovsdb() {
    check_description("ovsdb", "--workload cas-register");
}

#[test]
#[ignore = "second tier: another system"]
fn mongodb() {
    check_description("mongodb", "--workload cas-register");
}

#[test]
#[ignore = "second tier: another system"]
fn pysyncobj() {
    let has_library = std::process::Command::new("python3").args(["-c", "import pysyncobj"]).status();
    if !has_library.is_ok_and(|status| status.success()) {
        return skip("python3 has no `pysyncobj` (hint: pip install pysyncobj)");
    }
    check_survives("examples/pysyncobj/store.toml", "--operation-timeout 1s");
}
