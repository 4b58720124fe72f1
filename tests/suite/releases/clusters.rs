//! What 0.5.0 has added to the store: groups, an own workload, and line coverage. It has also stored a comparison and a tuning.

use std::fs;

use rafture_reports::migrate::File;
use rafture_reports::tune::Tuning;

use super::{SIXTH, assert_keys_stay, stored_by};
use crate::command::{Folder, end, has_python, need, rafture};

/// `FOLDER/NAME.txt` has a command, its exit code, and what it printed. Repeats that command in its folder.
fn repeat(stored: &Folder, folder: &str, name: &str) {
    let text = stored.read(&format!("{folder}/{name}.txt"));
    let [command, code, old] = text.splitn(3, '\n').collect::<Vec<_>>()[..] else { panic!("{text}") };
    let ended = end(rafture(command).current_dir(stored.join(folder)));
    assert_eq!(ended.code.to_string(), code, "{command}: {ended}");
    assert_keys_stay(command, old, &ended.out);
}

#[test]
fn a_run_with_groups_and_an_own_workload_opens() {
    let (stored, run) = (stored_by(SIXTH), "groups/runs/groups/latest");
    let old = ["results.json", "summary.md"].map(|file| stored.read(&format!("{run}/{file}")));
    let ended = stored.end(&format!("report {run}"));
    assert_eq!((ended.code, ended.err.as_str()), (0, ""));
    assert_eq!(stored.read(&format!("{run}/results.json")), old[0]);
    assert!(stored.read(&format!("{run}/report.html")).contains("shard"));
    repeat(&stored, "groups", "check");
}

#[test]
#[ignore = "second tier: needs Python"]
fn its_description_and_its_comparison_have_the_same_answers_and_keys() {
    need!(has_python());
    let stored = stored_by(SIXTH);
    ["run", "compare"].iter().for_each(|name| repeat(&stored, "groups", name));
}

#[test]
fn the_counts_of_a_night_give_the_same_coverage() {
    let (stored, night) = (stored_by(SIXTH), "covered/nights/first/coverage");
    stored.end("campaign merge coverage/runs --store merged").with_code(0);
    let [old, today] =
        ["coverage/runs", "merged"].map(|store| stored.read(&format!("{store}/{night}/lcov.info")));
    assert!(old.contains("\nDA:") && old == today, "{today}");
    let [old, today] =
        ["coverage/runs", "merged"].map(|store| stored.read(&format!("{store}/{night}/summary.json")));
    assert_keys_stay("the coverage", &old, &today);
}

#[test]
fn a_report_keeps_the_coverage_of_its_run() {
    let (stored, run) = (stored_by(SIXTH), "coverage/runs/covered/latest");
    // A single run has the same file as a night.
    let summary = stored.read("coverage/runs/covered/nights/first/coverage/summary.json");
    stored.write(&format!("{run}/coverage/summary.json"), summary);
    for _ in 0..2 {
        stored.end(&format!("report {run}")).with_code(0);
        assert_eq!(stored.read(&format!("{run}/summary.md")).matches("### Line coverage").count(), 1);
    }
}

#[test]
fn a_comparison_and_a_tuning_outlast_the_runs_and_open() {
    let stored = stored_by(SIXTH);
    stored.end("prune --store groups/runs --max-size 0").with_code(0);
    assert!(fs::read_dir(stored.join("groups/runs/groups")).expect("a folder").next().is_none());
    assert_eq!(stored.json("groups/runs/times/comparisons/latest/comparison.json")["answer"], "worse");
    let old = stored.json("runs/tunings/latest/tune.json");
    let tuning: Tuning = File::Tuning.read(&stored.join("runs/tunings/latest/tune.json")).expect("a record");
    assert_eq!(Some(tuning.settings.len()), old["candidates"].as_array().map(Vec::len));
}

#[test]
#[ignore = "second tier: a simulation"]
fn a_tuning_keeps_its_keys() {
    repeat(&stored_by(SIXTH), "outputs", "tune");
}
