//! What runs leave on disk, and how it is deleted.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::command::{Folder, Run, end, rafture};

/// Makes a valid run that is as short as possible.
fn make_run(store: &Path, more: &str) -> PathBuf {
    let quick = "--nodes 1 --faults none --time-limit 300ms --recovery-time 0s --name short";
    let results = Run::command(store, &format!("{quick} {more}")).with_code(0).json();
    store.join("short").join(results["run"].as_str().expect("a run"))
}

/// The paths of these runs that have the file.
fn with<'r>(runs: &'r [PathBuf], file: &str) -> Vec<&'r PathBuf> {
    runs.iter().filter(|run| run.join(file).exists()).collect()
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn valid_runs_lose_what_nobody_needs() {
    let store = Folder::new();
    let all = make_run(store.path(), "--seed 1 --keep all");
    let results = make_run(store.path(), "--seed 2 --keep results");
    assert!(results.join("results.json").exists() && !results.join("report.html").exists());
    let runs: Vec<PathBuf> = (3..8).map(|seed| make_run(store.path(), &format!("--seed {seed}"))).collect();
    assert_eq!(with(&runs, "report.html").len(), 5);
    assert_eq!(
        with(&runs, "history.jsonl"),
        runs[2..].iter().collect::<Vec<_>>(),
        "those of the last three are kept"
    );
    assert_eq!(with(&runs, "nodes/n1/trace.jsonl"), runs[2..].iter().collect::<Vec<_>>());
    assert!(with(&runs, "nodes/n1/data").is_empty());
    assert!(
        all.join("history.jsonl").exists() && all.join("nodes/n1/data").exists(),
        "`--keep all` keeps them"
    );
}

#[test]
fn an_invalid_run_keeps_all_files() {
    let store = Folder::new();
    let arguments = "--nodes 3 --defect mem-log --faults kill@all --interval 500ms --time-limit 4s --keep results --seed 5";
    Run::command(store.path(), arguments).with_code(1);
    for file in ["history.jsonl", "report.html", "nodes/n1/data", "nodes/n1/trace.jsonl"] {
        assert!(store.join("latest").join(file).exists(), "{file}");
    }
}

#[test]
fn old_runs_are_pruned() {
    let store = Folder::new();
    let runs: Vec<PathBuf> = (1..4).map(|seed| make_run(store.path(), &format!("--seed {seed}"))).collect();
    // A run that was killed, and one that is active: this process is its controller.
    let [killed, active] =
        [("0:0", "0"), (&*rafture_nemesis::clean::controller(), "1")].map(|(controller, name)| {
            let run = store.join("other").join(format!("20200101T00000{name}-1"));
            fs::create_dir_all(&run).expect("a folder");
            fs::write(
                run.join("plan.json"),
                format!("{{\"rafture\":\"0.1.0\",\"controller\":\"{controller}\"}}"),
            )
            .expect("a plan");
            run
        });
    let prune = |flags: &str| store.end(&format!("prune --json --store . {flags}")).with_code(0).json();
    let count = |pruned: &Value| pruned["deleted"].as_array().map_or(0, Vec::len);
    assert_eq!(count(&prune("--keep-last 1 --dry-run")), 3);
    assert_eq!(with(&runs, "results.json").len(), 3, "a dry run deletes nothing");
    assert_eq!(count(&prune("--older-than 1h --verdict valid")), 0);
    assert_eq!(count(&prune("--older-than 1h")), 1);
    assert!(!killed.exists() && active.exists());
    let pruned = prune("--keep-last 1");
    assert_eq!((count(&pruned), with(&runs, "results.json")), (2, vec![&runs[2]]));
    assert!(pruned["freed_bytes"].as_u64() > Some(100_000), "{pruned}");
    assert_eq!(count(&prune("--max-size 0")), 1);
    assert!(!store.join("short/latest").is_symlink(), "no run is left");
    let ended = end(rafture("prune --store").arg(store.path()));
    assert_eq!(ended.code, 254, "without a limit, nothing is old: {ended}");
}
