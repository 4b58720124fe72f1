//! Nights that draw their own runs, and the jobs of `docs/ci.md`.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::command::{Folder, Load, end, has, has_disk_faults, has_python, need, reserve};
use crate::programs::write_script;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// Makes a night as a CI job does: only the memory is left of the one before. Returns its exit code and its summary.
fn night_in_ci(folder: &Folder, budget: &str) -> (i32, Value) {
    let _ = fs::remove_dir_all(folder.join("runs"));
    let programs = Path::new(env!("CARGO_BIN_EXE_rafture")).parent().expect("a folder").display();
    let mut script = Command::new(format!("{ROOT}/.github/actions/night/night.sh"));
    script.env("PATH", format!("{programs}:{}", std::env::var("PATH").expect("a path")));
    script.env("PRUNE_VALID_RUNS", "true");
    reserve(Load::Alone);
    let ended = end(script.current_dir(folder).envs([("FILE", "night.toml"), ("TIME_BUDGET", budget)]));
    println!("{ended}");
    let kept =
        Vec::from_iter(fs::read_dir(folder.join(".rafture-memory/n/nights")).expect("a memory").flatten());
    assert_eq!(kept.len(), 1);
    (ended.code, folder.json(kept[0].path().join("summary.json").to_str().expect("a path")))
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
    need!(has_disk_faults() && has_python());
    let folder = Folder::copy_of(&["small-store"]);
    let file = "name = 'n'\nexplore = true\nseed = 1\njobs = 3\n[run]\nsystem = 'store.toml'\nfaults = 'power-loss=100ms'\n\
                time-limit = '3s'\ninterval = '2s'\nrate = 200\n";
    folder.write("night.toml", file);
    let both = ["crash/the-index-is-full-at-value", "history/lost-write"];

    let (code, first) = night_in_ci(&folder, "40s");
    assert_eq!((code, signatures(&first, "new")), (1, both.to_vec()));
    assert!(first["failures"].to_string().contains("not synced: `changes.log`"));
    assert_eq!(first["canaries"][0]["is_found"], true);
    let runs = fs::read_dir(folder.join("runs/n")).expect("runs").flatten();
    let runs = runs.filter(|run| !run.path().is_symlink() && run.path().join("description.toml").exists());
    let kept = first["entries"].as_array().expect("a list").iter().filter(|run| run["verdict"] != "valid");
    assert_eq!(runs.count(), kept.count(), "no trial and no valid run is left");

    for signature in both {
        folder.end(&format!("campaign accept {signature} --reason later")).with_code(0);
    }
    let (code, second) = night_in_ci(&folder, "30s");
    assert_eq!((code, signatures(&second, "accepted")), (0, both.to_vec()));
    assert_eq!(second["before"]["night"], first["night"]);

    folder.write("third-bug", "");
    let (code, third) = night_in_ci(&folder, "8s");
    assert_eq!((code, signatures(&third, "new")), (1, vec!["history/stale-read"]));
}

/// Makes a night on the small store, in which each run fails. The first three runs end at the violation, and the sixth does not.
fn assert_later_runs_keep_going(folder: &Folder, more_flags: &str) {
    let file = "name = 'n'\nexplore = true\nseed = 1\njobs = 1\nstop-after = 6\n[run]\nsystem = 'store.toml'\n\
                option = 'index=large'\nfaults = 'none'\ntime-limit = '3s'\nrate = 200\n";
    folder.write("night.toml", format!("{file}{more_flags}"));
    let ended = folder.end("campaign night.toml --time-budget 5m --json");
    let night = ended.json();
    let runs = night["night"]["entries"].as_array().expect("entries");
    let failed = Vec::from_iter(runs.iter().filter(|run| run["verdict"] == "invalid"));
    let keeps_going = |run: &Value| run["command"].as_str().expect("a command").contains("--keep-going");
    assert!(!keeps_going(failed[2]), "{night}");
    assert!(keeps_going(failed[5]) && failed[5]["driven_s"].as_f64() >= Some(3.0), "{night}");
}

#[test]
#[ignore = "second tier: a server in Python"]
fn runs_continue_past_a_frequent_wrong_answer() {
    need!(has_python());
    let folder = Folder::copy_of(&["small-store"]);
    folder.write("third-bug", "");
    assert_later_runs_keep_going(&folder, "");
}

#[test]
#[ignore = "second tier: a server in Python"]
fn runs_continue_past_a_check_that_fails_frequently() {
    need!(has_python());
    let (folder, checks) = (Folder::copy_of(&["small-store"]), Folder::new());
    write_script(&checks.join("anytime_sum"), "sleep 1\necho the sum is 7, not 8\nexit 1");
    assert_later_runs_keep_going(&folder, &format!("checks = '{}'", checks.path().display()));
}

#[test]
#[ignore = "second tier: a server in Python"]
fn a_stall_in_the_first_run_does_not_set_the_rates_of_the_night() {
    need!(has_python());
    let folder = Folder::copy_of(&["small-store"]);
    let file = "name = 'n'\nexplore = true\n[run]\nsystem = 'store.toml'\nfaults = 'none'\nconcurrency = 2\ntime-limit = '2s'\n";
    folder.write("night.toml", file);
    folder.write("stall", "");
    reserve(Load::Alone);
    let ended = folder.end("campaign night.toml --time-budget 12s --night a");
    assert!(!folder.join("stall").exists(), "{ended}");
    let [measured, summary] =
        ["measured.json", "summary.json"].map(|file| folder.json(&format!("runs/n/nights/a/{file}")));
    let stalled = summary["entries"][0]["throughput"].as_f64().expect("a first run");
    // No night takes a capacity below 10.
    assert!(measured["capacity"].as_f64() > Some(stalled.max(10.0)), "{stalled}: {measured}");
}

#[test]
#[ignore = "second tier: a long run"]
fn shards_have_seeds_of_their_own_and_are_merged_with_their_failures() {
    let folder = Folder::new();
    let file = "name = 'n'\nexplore = true\nstop-after = 1\n[run]\ndefect = 'mem-log'\nfaults = 'kill'\nrate = 200\n";
    folder.write("night.toml", file);
    let campaign = |line: &str| folder.end(&format!("campaign {line}"));
    for shard in [1, 2] {
        let ended = campaign(&format!(
            "night.toml --time-budget 5m --night a --shard {shard}/2 --store s{shard} --json"
        ));
        let night = ended.json();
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
    assert!(merged.code == 1 && merged.out.contains("To accept it"), "{merged}");
}

#[test]
#[ignore = "second tier: a long run"]
fn a_night_leaves_out_a_fault_that_the_system_lacks() {
    let folder = Folder::new();
    // A system that promises the transfer has failed if it refuses each one.
    let description = include_str!("../../examples/rafture.toml")
        .replace("RAFT.TRANSFER", "RAFT.UNKNOWN")
        .replace("transfer = true", "");
    let file = "name = 'n'\nexplore = true\n[run]\nsystem = 'old.toml'\nnodes = 3\nfaults = 'transfer'\nrate = 100\ntime-limit = '6s'\ninterval = '1s'\n";
    folder.write("old.toml", description);
    folder.write("night.toml", file);
    reserve(Load::Alone);
    // No trial starts after the budget, so the budget must outlast the first run with the fault.
    let ended = folder.end("campaign night.toml --time-budget 45s --night a");
    assert!(ended.says("do not work with this program: `transfer`"), "{ended}");
    assert_ne!(ended.code, 1, "{ended}");
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_night_keeps_the_history_that_its_checker_could_not_decide() {
    let folder = Folder::new();
    let file = "name = 'n'\nexplore = true\n[run]\nnodes = 1\nrate = 200\nworkload = 'append'\ncheck-time-limit = '0s'\n";
    folder.write("night.toml", file);
    let night = folder.end("campaign night.toml --time-budget 1s");
    assert!(night.says("1 run: 1 unknown"), "{night}");
    assert!(night.says("canary gave no answer"), "{}", night.out);
    folder.end("check runs/n/latest/history.jsonl").with_code(0);
}

#[test]
fn a_system_that_does_not_start_ends_the_night_at_once() {
    let folder = Folder::new();
    folder.write("my.toml", "client = 'resp'\nnode.command = ['false', '{client}']");
    let ended = folder.end("campaign --system my.toml --time-budget 8h");
    assert!(ended.code == 4 && ended.err.contains("does not work without faults"), "{ended}");
}

#[test]
#[ignore = "second tier: actionlint"]
fn the_workflows_of_the_manual_pass_actionlint() {
    need!(has("actionlint", &["-version"]));
    let folder = Folder::new();
    let workflows = folder.join(".github/workflows");
    fs::create_dir_all(&workflows).and_then(|()| fs::create_dir(folder.join(".git"))).expect("folders");
    std::os::unix::fs::symlink(ROOT, folder.join("rafture")).expect("a link");
    let manual = concat!(include_str!("../../docs/ci.md"), include_str!("../../docs/campaign-reference.md"));
    let blocks = manual
        .split("```")
        .filter_map(|block| block.strip_prefix("yaml\n"))
        .filter(|text| text.contains("\njobs:"));
    for (number, text) in blocks.chain([include_str!("../../.github/workflows/release.yml")]).enumerate() {
        fs::write(workflows.join(format!("{number}.yml")), text).expect("a file");
    }
    end(Command::new("actionlint").current_dir(folder.path())).with_code(0);
}
