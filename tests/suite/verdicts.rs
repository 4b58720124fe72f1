//! A verdict says only what was seen: each node must come back, a blind check has not passed, and a run says how little it did.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::command::{Folder, Run};

const REQUESTS: &str = "[http.read]\npath = '/kv/{key}'\nmissing = [404]\n[http.write]\nmethod = 'PUT'\npath = '/kv/{key}'\nbody = '{value}'\n";
const STATUS: &str =
    "[status]\nask.path = '/status'\nrole = 'answer.role'\nterm = 'answer.term'\ncommit = 'answer.commit'\n";
const COMMANDS: &str = "[commands]\nremove.path = '/admin/remove'\nadd.path = '/admin/add'\n";

/// A folder with `store.toml`, which describes `tests/server/primary.py` with one of its habits and more `tables`.
pub(crate) fn describe_primary(habit: &str, tables: &str) -> Folder {
    let folder = Folder::new();
    let program = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/server/primary.py");
    let command = format!("['python3', '{}', '{{client}}', '{{members}}', '{habit}']", program.display());
    let description =
        format!("client = 'http'\n[node]\ncommand = {command}\nmember = '{{client}}'\n{REQUESTS}{tables}");
    folder.write("store.toml", description);
    folder
}

/// A run of that program with one fault from second 3 to 3.5.
fn run_primary(habit: &str, tables: &str, fault: &str) -> Option<Value> {
    let folder = describe_primary(habit, tables);
    let schedule = format!("[[fault]]\nfault = '{fault}'\nat = '3s'\nfor = '500ms'\n[end]\nat = '5s'\n");
    fs::write(folder.join("faults.toml"), schedule).expect("a file");
    let line =
        "run --system store.toml --nodes 3 --schedule faults.toml --serve-within 4s --rate 50 --seed 1";
    Some(Run::in_folder(folder, line)?.results)
}

/// The run has failed for this reason. Other tests may starve it, and then the reason must say so.
#[track_caller]
fn assert_too_slow(results: &Value, reason: &str) {
    let reasons = results["reasons"].as_array().expect("reasons").iter().filter_map(Value::as_str);
    let found = reasons.into_iter().find(|one| one.contains(reason)).unwrap_or_else(|| panic!("{results:#}"));
    let expected = if found.contains("but the machine was overloaded: ") { "harness" } else { "invalid" };
    assert_eq!(results["verdict"], expected, "{results:#}");
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_node_that_never_comes_back_is_named() {
    let Some(Run { results, .. }) = Run::of_case("node-never-back") else { return };
    assert_too_slow(&results, "n3 did not come back");
    assert_eq!(results["checkers"]["nodes"]["missing"], json!(["n3"]));
    assert_eq!(results["checkers"]["observer"]["blind"], json!(["catch-up"]), "{results:#}");
}

#[test]
#[ignore = "second tier: needs Python"]
fn without_a_status_only_a_new_refusal_shows_that_a_node_is_gone() {
    let Some(locked) = run_primary("locks", "", "kill@n3") else { return };
    assert_too_slow(&locked, "n3 did not come back");
    let Some(correct) = run_primary("none", "", "kill@n3") else { return };
    assert_eq!(correct["verdict"], "valid", "{correct:#}");
    assert_eq!(correct["checkers"]["nodes"]["seen"], "3 of 3 nodes answered at the end");
    let checkers = correct["checkers"].as_object().expect("checkers");
    assert!(checkers.values().all(|checker| checker["seen"].is_string()), "{correct:#}");
}

#[test]
#[ignore = "second tier: needs Python"]
fn an_observer_that_is_blind_for_most_of_the_run_has_checked_nothing() {
    let Some(Run { results, .. }) = Run::of_case("status-dies") else { return };
    assert_eq!(results["verdict"], "vacuous", "{results:#}");
    assert_eq!(results["checkers"]["observer"]["checked"], json!([]));
    assert_eq!(results["checkers"]["nodes"]["verdict"], "valid");
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_member_gets_several_attempts_to_join() {
    let Some(results) = run_primary("adds-late", &format!("{STATUS}{COMMANDS}"), "membership@n3") else {
        return;
    };
    assert_eq!(results["verdict"], "valid", "{results:#}");
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_member_joins_although_the_status_has_no_index() {
    let status = STATUS.replace("commit = 'answer.commit'\n", "");
    let Some(results) = run_primary("adds-late", &format!("{status}{COMMANDS}"), "membership@n3") else {
        return;
    };
    assert_eq!(results["verdict"], "valid", "{results:#}");
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_cluster_that_never_takes_a_member_back_has_failed() {
    let Some(results) = run_primary("none", &format!("{STATUS}{COMMANDS}"), "membership@n3") else { return };
    assert_too_slow(&results, "n3 could not join the cluster again");
}

#[test]
fn the_verdict_of_a_run_that_did_little_says_so() {
    let schedule = "[[fault]]\nfault = 'kill@all'\nat = '1s'\nfor = '5s'\n[end]\nat = '6s'\n";
    let folder = Folder::with(&[("faults.toml", schedule)]);
    let ended = folder.end("run --nodes 3 --workload register --rate 50 --seed 1 --schedule faults.toml");
    let verdict = ended.out.lines().rev().nth(1).expect("a verdict");
    assert!(verdict.contains("The run did far less than it planned: only "), "{ended}");
}
