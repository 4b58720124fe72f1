//! What `rafture compare` has printed and stored: its answers, its folders, and how often a failure repeats.

use std::fs;

use serde_json::Value;

use super::{FIFTH, assert_keys_stay, lines, stored_by};
use crate::command::{at_once, end, has_disk_faults, has_python, need, rafture};

#[test]
fn stored_comparisons_outlast_the_runs_of_their_store() {
    let stored = stored_by(FIFTH);
    let files = ["n", "times"].map(|name| format!("night/runs/{name}/comparisons/latest/comparison.json"));
    let old = files.each_ref().map(|file| stored.read(file));
    let pruned = stored.end("prune --store night/runs --keep-last 1 --verdict invalid --json").with_code(0);
    let deleted = lines(&pruned.out)[0]["deleted"].to_string();
    assert!(deleted.contains("/n/2027") && !deleted.contains("comparisons"), "{deleted}");
    assert_eq!(files.map(|file| stored.read(&file)), old);
    let example = stored.end("report night/runs/n/comparisons/20270104T113652/old/latest");
    assert_eq!((example.code, example.err.as_str()), (1, ""));
}

/// `night/comparisons/NAME.txt` has a command, its exit code, and what it printed.
#[test]
#[ignore = "second tier: needs Python"]
fn a_comparison_has_the_same_answer_and_keys() {
    need!(has_disk_faults() && has_python());
    at_once(&["fixed", "bisect", "times"], |name| {
        let stored = stored_by(FIFTH);
        let text = stored.read(&format!("night/comparisons/{name}.txt"));
        let [command, code, old] = text.splitn(3, '\n').collect::<Vec<_>>()[..] else { panic!("{text}") };
        let ended = end(rafture(command).current_dir(stored.join("night")));
        assert_eq!(ended.code.to_string(), code, "{command}: {ended}");
        assert_keys_stay(command, old, &ended.out);
        let (printed, today) = (&lines(old)[0], &lines(&ended.out)[0]);
        assert_eq!(today["answer"], printed["answer"], "{command}");
        let folder = stored.join("night").join(today["folder"].as_str().expect("a folder"));
        let file = fs::read(folder.join("comparison.json")).expect("a file");
        assert_keys_stay(command, old, &serde_json::from_slice::<Value>(&file).expect("JSON").to_string());
        if *name == "bisect" {
            assert_eq!(today["old"]["failed"], 7, "the rate in `repeats.json` still counts: {today}");
        }
    });
}
