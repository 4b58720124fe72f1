//! Go in the simulator: the package, the adaptors of two libraries, and `sim --lab`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::adaptors::{findings, shipped, with};
use crate::command::{Ended, Folder, end, has, need, rafture};

const LAB_FILES: [&str; 5] = ["go.mod", "go.sum", "labrpc/labrpc.go", "raft/persister.go", "raft/raft.go"];

#[test]
#[ignore = "second tier: an adaptor"]
fn the_tests_in_go_pass() {
    for module in ["go", "mit-lab"].into_iter().filter(|_| has("go", &["version"])) {
        let mut test = Command::new("go");
        test.args(["test", "-count=1", "-timeout=30m", "./..."])
            .env("RAFTURE", env!("CARGO_BIN_EXE_rafture"))
            .env("CGO_ENABLED", "0");
        end(test.current_dir(shipped(module))).assert_says(0, "ok ");
    }
}

#[test]
#[ignore = "second tier: an adaptor"]
fn an_adaptor_by_its_name_and_an_old_lab_work_with_the_newest_go() {
    let folder = lab("", "");
    let manifest = folder.join("my lab/src/go.mod");
    fs::write(&manifest, fs::read_to_string(&manifest).expect("a file").replace("go 1.23", "go 1.22"))
        .expect("a file");
    if has("go", &["version"]) {
        let ended = end(with(folder.path(), "doctor", "hashicorp-raft").env("GOTOOLCHAIN", "go1.27.3"));
        ended.assert_says(0, "all parts work");
        let mut old = rafture("sim --scenario persist-1 --lab");
        end(old.arg(folder.join("my lab")).env("GOTOOLCHAIN", "go1.27.3")).assert_says(0, "valid");
    }
}

/// Each version works and repeats its runs, and each stored case fails with the signature that `known.txt` gives for it.
fn assert_works(name: &str, versions: &[&str]) {
    need!(has("go", &["version"]));
    let (folder, adaptor) = (Folder::new(), shipped(name).join("run"));
    for version in versions {
        end(with(folder.path(), "doctor", &adaptor).env("VERSION", version)).assert_says(0, "all parts work");
    }
    let known = fs::read_to_string(shipped(name).join("known.txt")).expect("a file");
    for file in fs::read_dir(shipped(name).join("cases")).expect("a folder").flatten() {
        let case: serde_json::Value =
            serde_json::from_slice(&fs::read(file.path()).expect("a file")).expect("a case");
        let (_, version) =
            case["library"].as_str().and_then(|library| library.split_once(' ')).expect("a version");
        let ended = end(with(folder.path(), "sim --json", &adaptor)
            .env("VERSION", version)
            .arg("--case")
            .arg(file.path()));
        let paragraph = known
            .split("\n\n")
            .find(|text| text.contains(&*file.file_name().to_string_lossy()))
            .expect("its cause");
        ended.assert_says(1, "\"repeats\":true");
        assert!(paragraph.contains(findings(&ended)[0]["signature"].as_str().expect("a text")), "{ended}");
    }
}

#[test]
#[ignore = "second tier: an adaptor"]
fn etcd_raft_has_its_known_findings() {
    assert_works("etcd-raft", &["3.5", "3.6", "3.7"]);
}

#[test]
#[ignore = "second tier: an adaptor"]
fn hashicorp_raft_has_its_known_findings() {
    assert_works("hashicorp-raft", &["1.6.0", "1.7.3"]);
}

/// A folder with `my lab/src`, in which one text is replaced.
fn lab(old: &str, new: &str) -> Folder {
    let folder = Folder::new();
    for name in LAB_FILES {
        let text = fs::read_to_string(shipped("../tests/lab-solution").join(name)).expect("a file");
        let copy = folder.join("my lab/src").join(name);
        assert!(name != "raft/raft.go" || text.contains(old), "{old}");
        fs::create_dir_all(copy.parent().expect("a folder"))
            .and_then(|()| fs::write(copy, text.replace(old, new)))
            .expect("a file");
    }
    folder
}

fn simulate(folder: &Folder, flags: &str) -> Ended {
    end(rafture(&format!("sim {flags}")).args(["--lab", "my lab"]).current_dir(folder))
}

fn contents(path: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().flat_map(|entry| contents(&entry.path())).collect(),
        Err(_) => vec![(path.to_owned(), fs::read(path).expect("a file"))],
    }
}

#[test]
#[ignore = "second tier: an adaptor"]
fn a_correct_solution_is_valid_and_stays_unchanged() {
    need!(has("go", &["version"]));
    let folder = lab("", "");
    let (before, ended) = (contents(folder.path()), simulate(&folder, "--seeds 60 --jobs 1"));
    ended.assert_says(0, "no new finding in 60 runs of mit-lab 2023 or 2024, parts A to D");
    assert_eq!(ended.out.matches(" valid\n").count(), 24, "{ended}");
    assert_eq!(contents(folder.path()), before);
    let unfinished = simulate(
        &lab("rf.persister.Save(state, snapshot.Data[length:])", "_, _ = state, length"),
        "--scenario persist-1",
    );
    unfinished.assert_says(3, "skipped: it needs `kill`");
}

#[test]
#[ignore = "second tier: an adaptor"]
fn a_bug_of_a_solution_is_told_in_its_own_words_and_repeats_with_its_prints() {
    need!(has("go", &["version"]));
    let folder = lab("Term: saved.Term, Vote: saved.Vote, ", "");
    let ended = simulate(&folder, "--seeds 60 --jobs 1 --without loss,snapshot");
    for text in [
        "Deliver from n",
        "{Topic:Msg",
        "check against Figure 2: `currentTerm`",
        "MIT's tester",
        "picture: ",
        "page: ",
    ] {
        ended.assert_says(1, text);
    }
    // One command repeats the scenario, and one the finding.
    let commands =
        Vec::from_iter(ended.out.lines().filter_map(|line| Some(line.split_once("sim --lab 'my lab'")?.1)));
    assert_eq!(commands.len(), 2, "{ended}");
    for flags in commands {
        simulate(&folder, &format!("{} --trace", flags.trim_end_matches(" --trace")))
            .assert_says(1, "server 2 wakes up");
    }
}

#[test]
#[ignore = "second tier: an adaptor"]
fn a_deadlock_and_a_compile_error_have_their_lines() {
    need!(has("go", &["version"]));
    let holds_lock = lab("\t\t\tapplyCh <- message", "\t\t\trf.step(func() { applyCh <- message })");
    let ended = simulate(&holds_lock, "--scenario unreliable-agree --option snapshot_interval=3 --trace");
    ended.assert_says(1, "for the lock at raft.go:");
    ended.assert_says(1, "chan send for ");
    simulate(&lab("rf.count++", "rf.cuont++"), "--seeds 1").assert_says(4, ":8: rf.cuont undefined");
}

#[test]
fn a_missing_lab_is_refused() {
    simulate(&Folder::new(), "--seeds 1").assert_says(254, "`my lab` is no folder");
}
