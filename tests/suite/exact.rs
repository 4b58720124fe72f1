//! Runs in emulated machines repeat exactly.

use std::io::Write;
use std::process::Stdio;

use rafture_exact::{kernel, machine};
use serde_json::json;

use crate::command::{Folder, Run, end, rafture, skip};

/// Every node answers reads from its own copy, also when it is cut off. Nearly every seed shows it.
const RUN: &str = "--exact --nodes 3 --defect read-any --faults partition@follower --time-limit 2s --interval 500ms --recovery-time 500ms --rate 200";
const SEEDS: u64 = 4;

#[test]
#[ignore = "second tier: a VM"]
fn a_failure_of_real_processes_repeats_and_can_be_looked_at() {
    let store = Folder::new();
    // The runs find the kernel in this folder. It may have to be downloaded, which can fail although the check passes.
    let machines = store.join(".machines");
    if let Err(error) = machine::check(&machines).and_then(|_| kernel::find(None, &machines)) {
        return skip(&error.to_string());
    }
    let found = (1..=SEEDS).find_map(|seed| {
        // The traces of the nodes show the bug in every run.
        let results = Run::command(store.path(), &format!("{RUN} --seed {seed}")).with_code(1).json();
        results["checkers"]["linearizability"]["failure"].is_object().then_some(results)
    });
    let results = found.unwrap_or_else(|| panic!("none of {SEEDS} runs has found the planted bug"));
    let latest = store.join("latest");

    let again = end(rafture("replay --json").arg(&latest));
    let result = again.json();
    assert_eq!((again.code, result), (0, json!({ "identical": true, "difference": null })), "{again}");

    // The shell is in the past: the node that gave the stale answer does not lead. If it is cut off for long enough, it asks for pre-votes.
    let operations = &results["checkers"]["linearizability"]["failure"]["operations"];
    let mut operations = operations.as_array().expect("a counterexample").iter();
    let culprit = operations.find(|operation| operation["culprit"] == true).expect("a culprit");
    let node = culprit["node"].as_str().expect("a node");
    let mut shell = rafture("replay --until violation --shell");
    let mut shell =
        shell.arg(&latest).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
    let commands = format!("grep '\"event\":\"role\"' nodes/{node}/trace.jsonl\nexit\n");
    shell.stdin.take().expect("a pipe").write_all(commands.as_bytes()).expect("it reads");
    let printed = shell.wait_with_output().expect("it ends").stdout;
    let printed = String::from_utf8_lossy(&printed);
    let last = printed.lines().rfind(|line| line.starts_with('{'));
    let follows =
        last.is_some_and(|line| line.contains("\"follower\"") || line.contains("\"pre-candidate\""));
    assert!(follows, "{node} is neither a follower nor a pre-candidate: {printed}");
}

/// The store is gone before the replay, and the run keeps only its results: the file alone must be enough.
#[test]
#[ignore = "second tier: a VM"]
fn a_packed_run_repeats_in_another_folder() {
    let (store, other) = (Folder::new(), Folder::new());
    if let Err(error) = machine::check(store.path()) {
        return skip(&error.to_string());
    }
    let flags = "--exact --pack --keep results --nodes 1 --faults none --time-limit 1s --recovery-time 100ms --rate 100";
    let results = Run::command(store.path(), flags).with_code(0).json();
    let text = |key: &str| results[key].as_str().expect("a text");
    let packed = store.join(text("name")).join(format!("{}.tar.gz", text("run")));
    std::fs::rename(packed, other.join("run.tar.gz")).expect("a packed run");
    drop(store);

    let again = end(rafture("replay --json run.tar.gz").current_dir(&other)).with_code(0);
    let result = again.json();
    assert_eq!(result, json!({ "identical": true, "difference": null }));
}

#[test]
fn bad_arguments_of_exact_runs_are_explained() {
    for (arguments, expected) in [
        ("run --with /etc", "`--disturb`, `--kernel` and `--with` are for exact runs (hint: --exact)"),
        ("run --exact --with /nowhere", "cannot read `/nowhere`: "),
        ("replay /nowhere", "`/nowhere` is not a stored run: "),
    ] {
        end(&mut rafture(arguments)).assert_refused(&[expected]);
    }
}
