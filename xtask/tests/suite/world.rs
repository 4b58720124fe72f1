//! `cargo xtask world`: its output and exit codes.

use std::fs;
use std::process::{Child, Stdio};

use crate::command::{end, wait_for};
use crate::xtask;

/// A process that ends with its test.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

#[test]
fn a_simulation_has_as_many_threads_as_it_is_told() {
    let mut sim = xtask("world --seeds 100000 --time-limit 10m --jobs 7");
    let sim = Running(sim.stdout(Stdio::null()).spawn().expect("a start"));
    let threads = || fs::read_dir(format!("/proc/{}/task", sim.0.id())).expect("threads").count();
    // The main thread waits for the others.
    wait_for("seven threads", || (threads() == 8).then_some(()));
}

#[test]
fn the_simulation_is_valid_without_a_planted_bug_and_invalid_with_one() {
    let ended = end(&mut xtask("world --seeds 4 --time-limit 10s --json"));
    let result = ended.json();
    assert_eq!(
        (ended.code, &result["verdict"], &result["seeds"]),
        (0, &"valid".into(), &4.into()),
        "{result}"
    );
    assert!(result["acknowledged"].as_u64().is_some_and(|count| count > 100), "{result}");

    let ended = end(&mut xtask("world --seeds 4 --time-limit 20s --defect mem-vote --json"));
    let result = ended.json();
    assert_eq!((ended.code, &result["verdict"]), (1, &"invalid".into()), "{result}");
    let text = |name: &str| result[name].as_str().unwrap_or_default().to_owned();
    assert!(!text("finding").is_empty() && text("command").contains("--defect mem-vote"), "{result}");
    assert!(result["trace"].as_array().is_some_and(|lines| !lines.is_empty()), "{result}");
    // The printed command repeats the failure.
    let command = text("command");
    let again = end(&mut xtask(command.strip_prefix("cargo xtask ").expect("a command")));
    assert_eq!(again.code, 1, "{command}: {again}");
    assert!(again.out.contains(&text("finding")), "{command}: {again}");
}

#[test]
fn a_scenario_fails_only_with_its_planted_bug() {
    assert_eq!(end(&mut xtask("world --scenario async-aba")).code, 0);
    assert_eq!(end(&mut xtask("world --scenario async-aba --defect async-aba")).code, 1);
}

#[test]
fn scenarios_are_listed_and_run_as_json_with_the_size_of_their_messages() {
    let world = |name: &str| end(&mut xtask(&format!("world --json --scenario {name}"))).json();
    let listed = &world("list")["scenarios"][0];
    assert!(listed["source"].is_string() && listed["summary"].is_string(), "{listed}");
    let played = &world(listed["scenario"].as_str().expect("a name"))["scenarios"][0];
    assert!(played["verdict"] == "valid" && played["bytes"].is_u64(), "{played}");
}

#[test]
fn bad_arguments_are_refused_in_one_line() {
    for (arguments, hint) in [
        ("--heartbeat 5s", "must be shorter than the election timeout"),
        ("--faults meteor", "unknown fault `meteor`"),
        ("--faults hold", "`rafture sim --faults hold`"),
        ("--scenario atlantis", "atlantis"),
        ("--nodes 0", "hint"),
        ("--seed 7 --seeds 2", "hint: `--first`"),
        ("--seed 1 --vary 400/kill@n9/1", "`kill@n9` is not possible"),
        ("--seed 1 --vary 400/cpu/1", "`cpu` cannot be simulated"),
    ] {
        end(&mut xtask(&format!("world {arguments}"))).assert_refused(&[hint]);
    }
    end(&mut xtask("world --scenario all --nodes 3")).assert_says(254, "cannot be used with");
}
