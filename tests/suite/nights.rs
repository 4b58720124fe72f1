//! Nights that draw their own runs, and the jobs of `docs/ci.md`.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use skipped_tests::skip;

use crate::command::{Load, end, rafture, reserve};
use crate::own_system::has_python;
use crate::programs::write_script;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// Makes a night as a CI job does: only the memory is left of the one before. Returns its exit code and its summary.
fn night_in_ci(folder: &Path, budget: &str) -> (i32, Value) {
    let _ = fs::remove_dir_all(folder.join("runs"));
    let programs = Path::new(env!("CARGO_BIN_EXE_rafture")).parent().expect("a folder").display();
    let mut script = Command::new(format!("{ROOT}/.github/actions/night/night.sh"));
    script.env("PATH", format!("{programs}:{}", std::env::var("PATH").expect("a path")));
    script.env("PRUNE_VALID_RUNS", "true");
    reserve(Load::Alone);
    let ended = end(script.current_dir(folder).envs([("FILE", "night.toml"), ("TIME_BUDGET", budget)]));
    println!("{}{}", ended.err, ended.out);
    let kept =
        Vec::from_iter(fs::read_dir(folder.join(".rafture-memory/n/nights")).expect("a memory").flatten());
    assert_eq!(kept.len(), 1);
    (
        ended.code,
        serde_json::from_slice(&fs::read(kept[0].path().join("summary.json")).expect("a file"))
            .expect("JSON"),
    )
}

fn small_store() -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    for file in ["server.py", "store.toml"] {
        fs::copy(format!("{ROOT}/tests/small-store/{file}"), folder.path().join(file)).expect("a copy");
    }
    folder
}

fn signatures<'s>(summary: &'s Value, status: &str) -> Vec<&'s str> {
    let failures =
        summary["failures"].as_array().expect("a list").iter().filter(|one| one["status"] == status);
    let mut all = Vec::from_iter(failures.filter_map(|one| one["signature"].as_str()));
    all.sort_unstable();
    all
}

#[test]
#[ignore = "second tier: a server in Python"]
fn three_nights_are_red_then_green_then_red_with_one_new_entry() {
    if let Some(reason) = rafture_nemesis::disk::missing_requirement() {
        return skip(&reason);
    }
    if !has_python() {
        return;
    }
    let folder = small_store();
    let folder = folder.path();
    let file = "name = 'n'\nexplore = true\nseed = 1\njobs = 3\n[run]\nsystem = 'store.toml'\nfaults = 'power-loss=100ms'\n\
                time-limit = '3s'\ninterval = '2s'\nrate = 200\n";
    fs::write(folder.join("night.toml"), file).expect("a file");
    let both = ["crash/the-index-is-full-at-value", "history/lost-write"];

    let (code, first) = night_in_ci(folder, "40s");
    assert_eq!((code, signatures(&first, "new")), (1, both.to_vec()));
    assert!(first["failures"].to_string().contains("not synced: `changes.log`"));
    assert_eq!(first["canaries"][0]["is_found"], true);
    let runs = fs::read_dir(folder.join("runs/n")).expect("runs").flatten();
    let runs = runs.filter(|run| !run.path().is_symlink() && run.path().join("description.toml").exists());
    let kept = first["entries"].as_array().expect("a list").iter().filter(|run| run["verdict"] != "valid");
    assert_eq!(runs.count(), kept.count(), "no trial and no valid run is left");

    for signature in both {
        assert_eq!(
            end(rafture(&format!("campaign accept {signature} --reason later")).current_dir(folder)).code,
            0
        );
    }
    let (code, second) = night_in_ci(folder, "30s");
    assert_eq!((code, signatures(&second, "accepted")), (0, both.to_vec()));
    assert_eq!(second["before"]["night"], first["night"]);

    fs::write(folder.join("third-bug"), "").expect("a file");
    let (code, third) = night_in_ci(folder, "8s");
    assert_eq!((code, signatures(&third, "new")), (1, vec!["history/stale-read"]));
}

/// Makes a night on the small store, in which each run fails. The first three runs end at the violation, and the sixth does not.
fn assert_later_runs_keep_going(folder: &Path, more_flags: &str) {
    let file = "name = 'n'\nexplore = true\nseed = 1\njobs = 1\nstop-after = 6\n[run]\nsystem = 'store.toml'\n\
                option = 'index=large'\nfaults = 'none'\ntime-limit = '3s'\nrate = 200\n";
    fs::write(folder.join("night.toml"), format!("{file}{more_flags}")).expect("a file");
    let ended = end(rafture("campaign night.toml --time-budget 5m --json").current_dir(folder));
    let night: Value = serde_json::from_str(&ended.out).expect(&ended.err);
    let runs = night["night"]["entries"].as_array().expect("entries");
    let failed = Vec::from_iter(runs.iter().filter(|run| run["verdict"] == "invalid"));
    let keeps_going = |run: &Value| run["command"].as_str().expect("a command").contains("--keep-going");
    assert!(!keeps_going(failed[2]), "{night}");
    assert!(keeps_going(failed[5]) && failed[5]["driven_s"].as_f64() >= Some(3.0), "{night}");
}

#[test]
#[ignore = "second tier: a server in Python"]
fn runs_continue_past_a_frequent_wrong_answer() {
    if !has_python() {
        return;
    }
    let folder = small_store();
    fs::write(folder.path().join("third-bug"), "").expect("a file");
    assert_later_runs_keep_going(folder.path(), "");
}

#[test]
#[ignore = "second tier: a server in Python"]
fn runs_continue_past_a_check_that_fails_frequently() {
    if !has_python() {
        return;
    }
    let (folder, checks) = (small_store(), tempfile::tempdir().expect("a folder"));
    write_script(&checks.path().join("anytime_sum"), "sleep 1\necho the sum is 7, not 8\nexit 1");
    assert_later_runs_keep_going(folder.path(), &format!("checks = '{}'", checks.path().display()));
}

#[test]
#[ignore = "second tier: a server in Python"]
fn a_stall_in_the_first_run_does_not_set_the_rates_of_the_night() {
    if !has_python() {
        return;
    }
    let folder = small_store();
    let folder = folder.path();
    let file = "name = 'n'\nexplore = true\n[run]\nsystem = 'store.toml'\nfaults = 'none'\nconcurrency = 2\ntime-limit = '2s'\n";
    fs::write(folder.join("night.toml"), file).expect("a file");
    fs::write(folder.join("stall"), "").expect("a file");
    reserve(Load::Alone);
    let ended = end(rafture("campaign night.toml --time-budget 12s --night a").current_dir(folder));
    assert!(!folder.join("stall").exists(), "{}{}", ended.err, ended.out);
    let [measured, summary] = ["measured.json", "summary.json"].map(|file| {
        let text = fs::read(folder.join("runs/n/nights/a").join(file)).expect("a file");
        serde_json::from_slice::<Value>(&text).expect("JSON")
    });
    let stalled = summary["entries"][0]["throughput"].as_f64().expect("a first run");
    // No night takes a capacity below 10.
    assert!(measured["capacity"].as_f64() > Some(stalled.max(10.0)), "{stalled}: {measured}");
}

#[test]
#[ignore = "second tier: a long run"]
fn shards_have_seeds_of_their_own_and_are_merged_with_their_failures() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = "name = 'n'\nexplore = true\nstop-after = 1\n[run]\ndefect = 'mem-log'\nfaults = 'kill'\nrate = 200\n";
    fs::write(folder.path().join("night.toml"), file).expect("a file");
    let campaign = |line: &str| end(rafture(&format!("campaign {line}")).current_dir(folder.path()));
    for shard in [1, 2] {
        let ended = campaign(&format!(
            "night.toml --time-budget 5m --night a --shard {shard}/2 --store s{shard} --json"
        ));
        let night: Value = serde_json::from_str(&ended.out).expect(&ended.err);
        assert!(
            night["failures"][0]["status"] == "new"
                && night["failures"][0]["first_after_s"].as_f64() > Some(0.0),
            "{night}"
        );
        let entries = night["night"]["entries"].as_array().expect("entries");
        assert!(
            entries.iter().all(|run| run["seed"].as_u64().is_some_and(|seed| seed % 2 == shard - 1)),
            "{night}"
        );
    }
    let merged = campaign("merge s1 s2 --store runs");
    assert!(merged.code == 1 && merged.out.contains("To accept it"), "{}{}", merged.out, merged.err);
}

#[test]
#[ignore = "second tier: a long run"]
fn a_night_leaves_out_a_fault_that_the_system_lacks() {
    let folder = tempfile::tempdir().expect("a folder");
    // A system that promises the transfer has failed if it refuses each one.
    let description = include_str!("../../examples/rafture.toml")
        .replace("RAFT.TRANSFER", "RAFT.UNKNOWN")
        .replace("transfer = true", "");
    let file = "name = 'n'\nexplore = true\n[run]\nsystem = 'old.toml'\nnodes = 3\nfaults = 'transfer'\nrate = 100\ntime-limit = '6s'\ninterval = '1s'\n";
    fs::write(folder.path().join("old.toml"), description).expect("a file");
    fs::write(folder.path().join("night.toml"), file).expect("a file");
    reserve(Load::Alone);
    // No trial starts after the budget, so the budget must outlast the first run with the fault.
    let ended = end(rafture("campaign night.toml --time-budget 45s --night a").current_dir(folder.path()));
    assert!(ended.out.contains("do not work with this program: `transfer`"), "{}{}", ended.err, ended.out);
    assert_ne!(ended.code, 1, "{}", ended.out);
}

#[test]
fn a_night_keeps_the_history_that_its_checker_could_not_decide() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = "name = 'n'\nexplore = true\n[run]\nnodes = 1\nrate = 200\nworkload = 'append'\ncheck-time-limit = '0s'\n";
    fs::write(folder.path().join("night.toml"), file).expect("a file");
    let night = end(rafture("campaign night.toml --time-budget 1s").current_dir(folder.path()));
    assert!(night.out.contains("1 run: 1 unknown"), "{}{}", night.err, night.out);
    assert!(night.out.contains("canary gave no answer"), "{}", night.out);
    let again = end(rafture("check runs/n/latest/history.jsonl").current_dir(folder.path()));
    assert_eq!(again.code, 0, "{}{}", again.err, again.out);
}

#[test]
fn a_system_that_does_not_start_ends_the_night_at_once() {
    let folder = tempfile::tempdir().expect("a folder");
    fs::write(folder.path().join("my.toml"), "client = 'resp'\nnode.command = ['false', '{client}']")
        .expect("a file");
    let ended = end(rafture("campaign --system my.toml --time-budget 8h").current_dir(folder.path()));
    assert!(ended.code == 4 && ended.err.contains("does not work without faults"), "{}", ended.err);
}

#[test]
#[ignore = "second tier: actionlint"]
fn the_workflows_of_the_manual_pass_actionlint() {
    if Command::new("actionlint").arg("-version").output().is_err() {
        return skip("there is no program `actionlint`");
    }
    let folder = tempfile::tempdir().expect("a folder");
    let workflows = folder.path().join(".github/workflows");
    fs::create_dir_all(&workflows)
        .and_then(|()| fs::create_dir(folder.path().join(".git")))
        .expect("folders");
    std::os::unix::fs::symlink(ROOT, folder.path().join("rafture")).expect("a link");
    let manual = concat!(include_str!("../../docs/ci.md"), include_str!("../../docs/campaign-reference.md"));
    let blocks = manual
        .split("```")
        .filter_map(|block| block.strip_prefix("yaml\n"))
        .filter(|text| text.contains("\njobs:"));
    for (number, text) in blocks.chain([include_str!("../../.github/workflows/release.yml")]).enumerate() {
        fs::write(workflows.join(format!("{number}.yml")), text).expect("a file");
    }
    let ended = end(Command::new("actionlint").current_dir(folder.path()));
    assert_eq!(ended.code, 0, "{}{}", ended.out, ended.err);
}
