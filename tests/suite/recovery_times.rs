//! Recovery times of real processes are the system's: without the time that a fault forced, and without the timeouts of our clients.

use serde_json::Value;

use crate::command::{Run, has_python};
use crate::verdicts::describe_primary;

/// A run with these faults, each with its start and its length in milliseconds.
fn run(arguments: &str, faults: &[(&str, u64, u64)]) -> Option<Run> {
    let table = |(fault, at, lasts): &(&str, u64, u64)| {
        format!("[[fault]]\nfault = '{fault}'\nat = '{at}ms'\nfor = '{lasts}ms'\n")
    };
    let end = faults.iter().map(|(_, at, lasts)| at + lasts).max().expect("a fault") + 1000;
    let schedule = faults.iter().map(table).collect::<String>() + &format!("[end]\nat = '{end}ms'\n");
    Run::scheduled(&schedule, &format!("{arguments} --workload register --seed 1"))
}

/// Kills the only node of the Python server for 1.5 s. Returns the results, and when the server was ready by its own clock.
fn restart_server(habit: &str, arguments: &str) -> Option<(Value, f64)> {
    let folder = has_python().then(|| describe_primary(habit, ""))?;
    let arguments = format!("--system {}/store.toml --nodes 1 {arguments}", folder.path().display());
    let Run { results, store, .. } = run(&arguments, &[("kill@all", 1000, 1500)])?;
    let log = store.read("latest/nodes/n1/stdout.log");
    let ready_s: f64 = log.lines().last().expect("a line").parse().expect("a time");
    let ready_ms = ready_s * 1e3 - number(&results, "clock_start_ns") / 1e6;
    Some((results, ready_ms))
}

fn number(object: &Value, key: &str) -> f64 {
    object[key].as_f64().unwrap_or_else(|| panic!("no number `{key}` in {object:#}"))
}

/// Five probes, and the delays that the machine had in this run.
#[track_caller]
fn assert_near(results: &Value, measured_ms: f64, known_ms: f64) {
    let tolerance_ms = 100.0 + 4.0 * number(&results["lateness"], "max_ms");
    assert!(
        (measured_ms - known_ms).abs() < tolerance_ms,
        "{measured_ms} ms is not {known_ms} ms: {results:#}"
    );
}

/// The server loses all writes in the first 0.7 s after its start, so the clients wait for their timeouts.
#[test]
#[ignore = "second tier: needs Python"]
fn a_recovery_of_known_length_is_measured_while_all_clients_wait() {
    let Some((results, ready_ms)) = restart_server("recovers", "--concurrency 2 --operation-timeout 3s")
    else {
        return;
    };
    let kill = &results["recovery"]["each"][0];
    let [applied_ms, undone_ms] = ["applied_ns", "undone_ns"].map(|key| number(kill, key) / 1e6);
    assert!(number(kill, "recovery_ms") >= 700.0 && kill["at_least"] == false, "{kill:#}");
    assert_near(&results, number(kill, "recovery_ms"), ready_ms - undone_ms);
    assert_near(&results, number(kill, "forced_ms"), undone_ms - applied_ms);
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_server_that_never_recovers_has_a_lower_bound() {
    let Some((results, _)) = restart_server("locks", "--rate 50 --serve-within 1s") else { return };
    let kill = &results["recovery"]["each"][0];
    assert!(number(kill, "recovery_ms") >= 2000.0 && kill["at_least"] == true, "{kill:#}");
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn two_faults_that_take_the_majority_together_force_their_overlap() {
    let faults = [("partition:isolate@n1", 500, 4500), ("pause@n2", 2500, 1500)];
    let Some(Run { results, .. }) = run("--nodes 3", &faults) else { return };
    let each = results["recovery"]["each"].as_array().expect("faults");
    let paused_ms = (number(&each[1], "undone_ns") - number(&each[1], "applied_ns")) / 1e6;
    assert_near(&results, each.iter().map(|fault| number(fault, "forced_ms")).sum(), paused_ms);
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn traces_split_the_recovery_after_a_kill_of_the_leader() {
    let arguments = "--nodes 3 --election-timeout 1s..1500ms";
    let Some(Run { results, .. }) = run(arguments, &[("kill@leader", 500, 3000)]) else { return };
    let kill = &results["checkers"]["recovery"]["times"]["each"][0];
    let parts = ["detection_ms", "election_ms", "first_commit_ms"].map(|key| number(&kill["phases"], key));
    assert!(parts[0] > 500.0 && parts[1] > 0.0 && parts[2] > 0.0, "{kill:#}");
    assert!(number(kill, "catch_up_ms") > 0.0 && kill["forced_ms"] == 0.0, "{kill:#}");
}
