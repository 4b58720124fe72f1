//! Faults on other people's programs: a fault reaches the program and the target that it names, and takes only what Linux would take.

use std::path::PathBuf;

use serde_json::Value;

use crate::command::{Folder, Run, in_repository};
use crate::programs::write_script;

/// A run of `tests/programs/store.py` with one of its habits.
pub(crate) fn run_store(habit: &str, flags: &str) -> Option<Run> {
    let program = in_repository("tests/programs/store.py");
    let command =
        format!("['python3', '{}', '{{client-host}}', '{{client-port}}', '{habit}']", program.display());
    let text = format!("client = 'resp'\n[node]\ncommand = {command}\nkeeps-data = true\n");
    let line = format!("run --system store.toml --nodes 1 --rate 50 --seed 1 {flags}");
    Run::in_folder(Folder::with(&[("store.toml", &text)]), &line)
}

/// A run of three nodes for Maelstrom, which end when their wall clock jumps.
fn run_echo(flags: &str) -> Option<Run> {
    let line =
        "run --system 'maelstrom:./maelstrom_node.py clock' --workload echo --nodes 3 --rate 100 --seed 1";
    Run::in_folder(in_repository("tests/programs"), &format!("{line} {flags}"))
}

fn case(name: &str) -> PathBuf {
    in_repository("tests/run-cases").join(name)
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_clock_jumps_for_the_program_behind_a_start_script_or_an_adaptor() {
    let jump = "--faults clock:wall-jump=10s@all --time-limit 5s";
    for (run, nodes) in [(Run::of_case("clock-wrapper"), 1), (run_echo(jump), 3)] {
        let Some(run) = run else { return };
        let results = run.assert_ends(1, "");
        let crashes = results["checkers"]["crashes"]["found"].as_array().expect("crashes");
        let is_quoted = |crash: &Value| {
            crash["evidence"]
                .as_str()
                .is_some_and(|text| text.contains("exit code 1: ") && text.ends_with("the wall clock jumped"))
        };
        assert!(crashes.len() == nodes && crashes.iter().all(is_quoted), "{results:#}");
    }
}

#[test]
#[ignore = "second tier: needs Python"]
fn the_proof_of_a_fault_names_the_process_that_serves() {
    for fault in ["clock:wall-jump=500ms", "memory"] {
        let flags =
            format!("run --system store.toml --nodes 1 --faults {fault} --rate 50 --time-limit 2s --seed 1");
        let Some(run) = Run::in_folder(case("clock-wrapper"), &flags) else { continue };
        let ledger = run.file("faults.jsonl");
        let proof = ledger.lines().find(|line| line.contains("\"proven\"")).expect(&ledger);
        assert!(proof.contains("python3 (process ") && proof.contains(", one of 2)"), "{proof}");
    }
}

#[test]
#[ignore = "second tier: needs Python"]
fn no_role_is_invented_for_a_system_that_reports_none() {
    let Some(named) = Run::of_case("leader-unknown") else { return };
    assert_eq!(named.assert_ends(3, "")["verdict"], "vacuous");
    assert!(named.ended.err.contains("add `[leader]` to the description"), "{}", named.ended.err);
    assert!(!named.file("faults.jsonl").contains("\"applied\""), "{}", named.file("faults.jsonl"));
    // A schedule may have been recorded with an inferred leader. The other nodes redirect their clients to n1.
    let schedule = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&schedule, "[[fault]]\nfault = 'kill@leader'\nat = '3s'\nfor = '200ms'").expect("a file");
    let flags = format!(
        "run --system store.toml --nodes 3 --schedule {} --rate 50 --seed 1",
        schedule.path().display()
    );
    let inferred = Run::in_folder(case("leader-unknown"), &flags).expect("it needs nothing else");
    let ledger = inferred.file("faults.jsonl");
    let kills: Vec<&str> = ledger.lines().filter(|line| line.contains("\"applied\"")).collect();
    assert!(!kills.is_empty() && kills.iter().all(|kill| kill.contains("n1")), "{ledger}");
    assert!(inferred.file("results.json").contains("the leader was inferred"));
    let flags = "run --system store.toml --nodes 3 --faults pause --interval 500ms --rate 50 --time-limit 4s --seed 1";
    let run = Run::in_folder(case("leader-unknown"), flags).expect("it needs nothing else");
    let ledger = run.file("faults.jsonl");
    assert!(ledger.contains("\"proven\"") && !ledger.contains("leader"), "{ledger}");
    // All of these nodes answer clients, so none of them is the leader.
    let run = run_echo("--faults pause@leader --time-limit 2s --interval 9s").expect("it needs nothing else");
    run.assert_ends(3, "no leader was found");
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_power_loss_keeps_what_syncfs_has_saved() {
    let Some(run) = run_store("syncfs", "--faults power-loss --time-limit 5s") else { return };
    run.assert_survives("power-loss");
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_verdict_that_needs_more_than_ext4_takes_says_so() {
    let Some(run) = run_store("no-data-sync", "--faults power-loss --time-limit 3s") else { return };
    assert_eq!(run.assert_ends(0, "")["checkers"]["faults"].get("assumption"), None);
    let flags = "--faults power-loss:unordered --interval 1s --time-limit 20s";
    let unordered = run_store("no-data-sync", flags).expect("it ran before");
    unordered.assert_ends(1, "assumes that a file that replaces another one may lose its data");
}

#[test]
#[ignore = "second tier: needs Python"]
fn faults_leave_a_node_that_restarts_slowly_time_to_serve() {
    let Some(run) = run_store("slow-restart", "--faults kill --time-limit 8s") else { return };
    assert!(run.assert_ends(0, "")["checkers"]["liveness"]["longest_restart_s"].as_f64() > Some(3.5));
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_crash_at_a_restart_is_quoted_and_drawn() {
    let Some(run) = run_store("no-restart", "--faults kill --time-limit 1s --serve-within 1s") else {
        return;
    };
    let results = run.assert_ends(1, "");
    let start = "n1 exited unexpectedly at a restart, with exit code 1: KeyError: 'the entry after the snapshot' / File ";
    assert!(results["reasons"][0].as_str().is_some_and(|reason| reason.starts_with(start)), "{results:#}");
    assert!(run.file("report.html").contains(r#""node":0,"label":"down: crashed at a restart""#));
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_program_among_the_checks_that_is_not_run_is_named() {
    let checks = Folder::new();
    for name in ["finally_right", "first_fill", "parallel_driver_write", "helper_library"] {
        write_script(&checks.join(name), "");
    }
    let flags =
        format!("--faults none --time-limit 1s --recovery-time 100ms --checks {}", checks.path().display());
    let Some(run) = run_store("", &flags) else { return };
    let named = ["first_fill", "parallel_driver_write", "helper_library", "finally_right"]
        .map(|name| run.ended.err.contains(&format!("{name}` is not run")));
    assert_eq!(named, [true, true, false, false], "{}", run.ended.err);
}
