//! A night that drew its own runs: its folder, the memory for the next night, and `known-failures.txt` with its signatures.

use std::collections::BTreeSet;
use std::fs;

use serde_json::Value;

use super::{FIFTH, FOURTH, assert_keys_stay, lines, stored_by};
use crate::command::{Ended, Folder, at_once, end, has_disk_faults, has_python, need, rafture};

/// Each release with the name of its night.
const NIGHTS: [(&str, &str); 2] = [(FOURTH, "20270101T170213"), (FIFTH, "20270104T113501")];
const SIGNATURES: [&str; 2] = ["crash/the-index-is-full-at-value", "history/lost-write"];

fn campaign(stored: &Folder, arguments: &str) -> Ended {
    end(rafture(&format!("campaign {arguments} --json")).current_dir(stored.join("night")))
}

fn column<'v>(list: &'v Value, key: &str) -> Vec<&'v Value> {
    list.as_array().expect("a list").iter().map(|item| &item[key]).collect()
}

fn signatures(list: &Value) -> BTreeSet<&str> {
    column(list, "signature").into_iter().filter_map(Value::as_str).collect()
}

/// The night has spent its budget, so it makes no further run.
#[test]
fn a_night_opens_with_all_failures_and_the_old_file_accepts_them() {
    need!(has_disk_faults() && has_python());
    at_once(&NIGHTS, |(release, night)| {
        let stored = stored_by(release);
        let again = || campaign(&stored, &format!("night.toml --night {night} --time-budget 45s"));
        let ended = again();
        assert_eq!(ended.code, 0, "{ended}");
        assert_keys_stay("the night", &stored.read("night/accepted.json"), &ended.out);
        let (old, today) = (stored.json("night/accepted.json"), &lines(&ended.out)[0]);
        assert_eq!(signatures(&today["failures"]), SIGNATURES.into());
        for key in ["signature", "status", "reason", "runs", "first_after_s", "command"] {
            assert_eq!(column(&today["failures"], key), column(&old["failures"], key), "{key}");
        }
        assert_eq!(column(&today["night"]["entries"], "seed"), column(&old["night"]["entries"], "seed"));

        fs::remove_file(stored.join("night/known-failures.txt")).expect("a file");
        assert_eq!(again().code, 1);
    });
}

/// Makes a night with these keys of a campaign file. As in a CI job, only the memory is left of the old one. Returns its summary.
fn next_night(stored: &Folder, keys: &str, code: i32) -> Value {
    let canary =
        "defect = 'mem-log'\nfaults = 'kill@all'\nnodes = 3\ninterval = '1s'\ntime-limit = '5s'\nrate = 50";
    stored.write("night/next.toml", format!("name = 'n'\nseed = 1\n{keys}\n[canary]\n{canary}"));
    let ended = campaign(stored, "next.toml --night next --store .rafture-memory");
    assert_eq!(ended.code, code, "{ended}");
    stored.json("night/.rafture-memory/n/nights/next/summary.json")
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn the_next_night_has_the_whole_memory() {
    at_once(&NIGHTS, |(release, night)| {
        let stored = stored_by(release);
        let old = stored.json(&format!("night/.rafture-memory/n/nights/{night}/summary.json"));
        let keys = "[run]\nnodes = 1\nfaults = 'none'\nrate = 50\ntime-limit = '1s'\nrecovery-time = '200ms'";
        let today = next_night(&stored, keys, 0);
        assert_eq!(signatures(&today["remembered"]), SIGNATURES.into());
        for key in ["signature", "system", "example", "shrunk"] {
            assert_eq!(column(&today["remembered"], key), column(&old["remembered"], key), "{key}");
        }
        assert_keys_stay("the coverage", &old["coverage"].to_string(), &today["coverage"].to_string());
    });
}

#[test]
#[ignore = "second tier: needs Python"]
fn new_runs_with_the_same_bugs_have_the_accepted_signatures() {
    need!(has_disk_faults() && has_python());
    let keys = "[matrix]\noption = ['index=small', 'index=large']\n\
                [run]\nsystem = 'store.toml'\nfaults = 'power-loss=100ms'\ninterval = '2s'\ntime-limit = '20s'\nrate = 200\nfail-fast = true";
    // Both releases have written the same `known-failures.txt`. Its crash ends the first run at once, so the night is `vacuous`.
    let failures = &next_night(&stored_by(FOURTH), keys, 3)["failures"];
    assert_eq!(signatures(failures), SIGNATURES.into());
    assert!(
        failures.as_array().expect("a list").iter().all(|one| one["status"] == "accepted"),
        "{failures:#}"
    );
}
