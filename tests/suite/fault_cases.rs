//! Faults on other people's programs: a fault reaches the program and the target that it names, and takes only what Linux would take.

use std::fs;
use std::path::{Path, PathBuf};

use rafture_workloads::systems::find_program;
use serde_json::Value;
use tempfile::TempDir;

use crate::command::{Ended, end, rafture, skip};
use crate::programs::write_script;

/// A run that has ended, with its store.
struct Run {
    ended: Ended,
    store: TempDir,
}

impl Run {
    /// Makes a run in `folder`. `None` if this machine does not have what it needs.
    fn of(folder: &Path, arguments: &str) -> Option<Run> {
        if find_program(Path::new("python3")).is_none() {
            skip("there is no python3");
            return None;
        }
        let store = tempfile::tempdir().expect("a folder");
        let ended = end(rafture(arguments).args(["--json", "--store"]).arg(store.path()).current_dir(folder));
        if ended.code == 4 && ended.err.contains("cannot run here") {
            skip(ended.err.trim_end());
            return None;
        }
        Some(Run { ended, store })
    }

    /// The run that the first line of `case.txt` names.
    fn of_case(name: &str) -> Option<Run> {
        let text = fs::read_to_string(case(name).join("case.txt")).expect("a case");
        Run::of(&case(name), text.lines().next().expect("arguments"))
    }

    /// A run of `tests/programs/store.py` with one of its habits.
    fn of_store(habit: &str, flags: &str) -> Option<Run> {
        let folder = tempfile::tempdir().expect("a folder");
        let program = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/programs/store.py");
        let command =
            format!("['python3', '{}', '{{client-host}}', '{{client-port}}', '{habit}']", program.display());
        let text = format!("client = 'resp'\n[node]\ncommand = {command}\nkeeps-data = true\n");
        fs::write(folder.path().join("store.toml"), text).expect("a file");
        Run::of(folder.path(), &format!("run --system store.toml --nodes 1 --rate 50 --seed 1 {flags}"))
    }

    #[track_caller]
    fn results(&self, code: i32) -> Value {
        assert_eq!(self.ended.code, code, "{}{}", self.ended.out, self.ended.err);
        serde_json::from_str(&self.ended.out).expect("results")
    }

    fn file(&self, name: &str) -> String {
        fs::read_to_string(self.store.path().join("latest").join(name)).expect(name)
    }
}

fn case(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/run-cases").join(name)
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_clock_jumps_for_the_program_behind_a_start_script_or_an_adaptor() {
    for (name, nodes) in [("clock-wrapper", 1), ("clock-maelstrom", 3)] {
        let Some(run) = Run::of_case(name) else { return };
        let results = run.results(1);
        let crashes = results["checkers"]["crashes"]["violations"].as_array().expect("crashes");
        let is_quoted = |crash: &Value| {
            crash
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
        let Some(run) = Run::of(&case("clock-wrapper"), &flags) else { continue };
        let ledger = run.file("faults.jsonl");
        let proof = ledger.lines().find(|line| line.contains("\"proven\"")).expect(&ledger);
        assert!(proof.contains("python3 (process ") && proof.contains(", one of 2)"), "{proof}");
    }
}

#[test]
#[ignore = "second tier: needs Python"]
fn no_role_is_invented_for_a_system_that_reports_none() {
    let Some(named) = Run::of_case("leader-unknown") else { return };
    assert_eq!(named.results(3)["verdict"], "vacuous");
    assert!(named.ended.err.contains("add `[leader]` to the description"), "{}", named.ended.err);
    assert!(!named.file("faults.jsonl").contains("\"applied\""), "{}", named.file("faults.jsonl"));
    // A schedule may have been recorded with an inferred leader. The other nodes redirect their clients to n1.
    let schedule = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&schedule, "[[fault]]\nfault = 'kill@leader'\nat = '3s'\nfor = '200ms'").expect("a file");
    let flags = format!(
        "run --system store.toml --nodes 3 --schedule {} --rate 50 --seed 1",
        schedule.path().display()
    );
    let inferred = Run::of(&case("leader-unknown"), &flags).expect("it needs nothing else");
    let ledger = inferred.file("faults.jsonl");
    let kills: Vec<&str> = ledger.lines().filter(|line| line.contains("\"applied\"")).collect();
    assert!(!kills.is_empty() && kills.iter().all(|kill| kill.contains("n1")), "{ledger}");
    assert!(inferred.file("results.json").contains("the leader was inferred"));
    let flags = "run --system store.toml --nodes 3 --faults pause --interval 500ms --rate 50 --time-limit 4s --seed 1";
    let run = Run::of(&case("leader-unknown"), flags).expect("it needs nothing else");
    let ledger = run.file("faults.jsonl");
    assert!(ledger.contains("\"proven\"") && !ledger.contains("leader"), "{ledger}");
    // All of these nodes answer clients, so none of them is the leader.
    let flags = "run --system maelstrom:./echo.py --workload echo --nodes 3 --faults pause@leader --rate 100 --time-limit 2s --interval 9s --seed 1";
    let run = Run::of(&case("clock-maelstrom"), flags).expect("it needs nothing else");
    assert!(run.results(3)["reasons"].to_string().contains("no leader was found"), "{}", run.ended.out);
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_power_loss_keeps_what_syncfs_has_saved() {
    let Some(run) = Run::of_case("disk-syncfs") else { return };
    assert!(run.results(0)["faults"]["power-loss"]["proven"].as_u64() > Some(0));
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_verdict_that_needs_more_than_ext4_takes_says_so() {
    let Some(run) = Run::of_store("no-data-sync", "--faults power-loss --time-limit 3s") else { return };
    assert_eq!(run.results(0)["checkers"]["faults"].get("assumption"), None);
    let flags = "--faults power-loss:unordered --interval 1s --time-limit 20s";
    let reasons =
        Run::of_store("no-data-sync", flags).expect("it ran before").results(1)["reasons"].to_string();
    assert!(reasons.contains("assumes that a file that replaces another one may lose its data"), "{reasons}");
}

#[test]
#[ignore = "second tier: needs Python"]
fn faults_leave_a_node_that_restarts_slowly_time_to_serve() {
    let Some(run) = Run::of_store("slow-restart", "--faults kill --time-limit 8s") else { return };
    assert!(run.results(0)["checkers"]["liveness"]["longest_restart_s"].as_f64() > Some(3.5));
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_crash_at_a_restart_is_quoted_and_drawn() {
    let Some(run) = Run::of_store("no-restart", "--faults kill --time-limit 1s --serve-within 1s") else {
        return;
    };
    let results = run.results(1);
    let start = "n1 exited unexpectedly at a restart, with exit code 1: KeyError: 'the entry after the snapshot' / File ";
    assert!(results["reasons"][0].as_str().is_some_and(|reason| reason.starts_with(start)), "{results:#}");
    assert!(run.file("report.html").contains(r#""node":0,"label":"down: crashed at a restart""#));
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_program_among_the_checks_that_is_not_run_is_named() {
    let checks = tempfile::tempdir().expect("a folder");
    for name in ["finally_right", "first_fill", "parallel_driver_write", "helper_library"] {
        write_script(&checks.path().join(name), "");
    }
    let flags =
        format!("--faults none --time-limit 1s --recovery-time 100ms --checks {}", checks.path().display());
    let Some(run) = Run::of_store("", &flags) else { return };
    let named = ["first_fill", "parallel_driver_write", "helper_library", "finally_right"]
        .map(|name| run.ended.err.contains(&format!("{name}` is not run")));
    assert_eq!(named, [true, true, false, false], "{}", run.ended.err);
}
