//! The adaptors of other people's libraries in Rust and Python. Those in Go are in `go.rs`.

use std::fs;
use std::path::{Path, PathBuf};

use crate::adaptors::{findings, shipped, with};
use crate::command::{Folder, end, has_python, need};

/// The cases in the folders of all systems below `reproducers`.
fn cases_of_findings() -> Vec<PathBuf> {
    let paths =
        |folder: PathBuf| fs::read_dir(folder).expect("a folder").map(|file| file.expect("a file").path());
    let systems =
        paths(Path::new(env!("CARGO_MANIFEST_DIR")).join("reproducers")).filter(|path| path.is_dir());
    systems.flat_map(paths).filter(|file| file.extension().is_some_and(|end| end == "json")).collect()
}

/// The adaptor builds, a short search finds only what its file `known.txt` has, and the case of each of its findings fails as its page says.
fn assert_has_known_findings(name: &str) {
    let (folder, adaptor) = (Folder::new(), shipped(name).join("run"));
    let mut search = with(folder.path(), "sim --seeds 100 --jobs 1 --keep-going", &adaptor);
    end(search.arg("--known").arg(shipped(name).join("known.txt"))).assert_says(0, "in 100 runs of ");
    let mut replayed = 0;
    for case in cases_of_findings() {
        let link = format!("/{})", case.file_name().expect("a name").display());
        let row = include_str!("../../reproducers/README.md").lines().find(|row| row.contains(&link));
        let page = fs::read_to_string(case.with_extension("md"))
            .ok()
            .or(row.map(Into::into))
            .expect("a page or a row");
        if page.contains(&format!("--adaptor adaptors/{name}/run "))
            || page.starts_with(&format!("| {name} |"))
        {
            let ended = end(with(folder.path(), "sim --json", &adaptor).arg("--case").arg(&case));
            ended.assert_says(1, "\"repeats\":true");
            replayed += 1;
            // The end of an error differs between versions of Python.
            let signature: String =
                findings(&ended)[0]["signature"].as_str().expect("a text").chars().take(30).collect();
            assert!(page.contains(&format!("`{signature}")), "{}: {signature}", case.display());
        }
    }
    // async-raft is no longer maintained, so its findings have no pages.
    assert_eq!(replayed == 0, name == "async-raft", "{replayed} cases");
}

#[test]
#[ignore = "second tier: an adaptor"]
fn raft_rs_has_its_known_findings() {
    assert_has_known_findings("raft-rs");
}

#[test]
#[ignore = "second tier: an adaptor"]
fn omnipaxos_has_its_known_findings() {
    assert_has_known_findings("omnipaxos");
}

#[test]
#[ignore = "second tier: an adaptor"]
fn a_majority_need_not_serve_after_a_late_change_has_made_it_a_minority() {
    let folder = Folder::new();
    let mut replay = with(folder.path(), "sim", shipped("omnipaxos/run"));
    replay.arg("--case").arg(shipped("omnipaxos/cases/late-change-needs-cut-node.json"));
    end(&mut replay).assert_says(0, "the case passes");
}

#[test]
#[ignore = "second tier: an adaptor"]
fn openraft_has_its_known_findings() {
    assert_has_known_findings("openraft");
}

#[test]
#[ignore = "second tier: an adaptor"]
fn openraft_0_10_has_its_known_findings() {
    assert_has_known_findings("openraft-0.10");
    let folder = Folder::new();
    let mut search =
        with(folder.path(), "sim --seeds 100 --jobs 1 --keep-going", shipped("openraft-0.10/run"));
    search.env("VERSION", "0.10.2").arg("--known").arg(shipped("openraft-0.10/known-0.10.2.txt"));
    end(&mut search).assert_says(0, "in 100 runs of openraft 0.10.2");
    // In this case, no node of the healthy majority knows the members.
    let mut case = with(folder.path(), "sim", shipped("openraft-0.10/run"));
    case.env("VERSION", "0.10.2").arg("--case").arg(shipped("openraft-0.10/cases/empty-majority.json"));
    end(&mut case).assert_says(0, "the case passes");
}

#[test]
#[ignore = "second tier: an adaptor"]
fn openraft_runs_with_the_features_that_are_chosen_at_its_build() {
    let folder = Folder::new();
    for (name, features) in [
        ("openraft", "single-term-leader,old-storage,generic-snapshot-data"),
        ("openraft-0.10", "single-term-leader"),
    ] {
        let mut search = with(folder.path(), "sim --scenario snapshot-install", shipped(name).join("run"));
        end(search.env("FEATURES", features)).assert_says(0, " valid: ");
    }
}

#[test]
#[ignore = "second tier: an adaptor"]
fn async_raft_has_its_known_findings() {
    assert_has_known_findings("async-raft");
}

#[test]
#[ignore = "second tier: an adaptor"]
fn noraft_has_its_known_findings() {
    assert_has_known_findings("noraft");
}

#[test]
#[ignore = "second tier: an adaptor"]
fn pysyncobj_has_its_known_findings() {
    if has_python() {
        assert_has_known_findings("pysyncobj");
    }
}

#[test]
#[ignore = "second tier: an adaptor"]
fn a_published_bug_is_found_and_its_case_passes_with_the_fix() {
    need!(has_python());
    let (folder, adaptor) = (Folder::new(), shipped("pysyncobj/run"));
    let search = "sim --seeds 100 --jobs 1 --json --faults kill --look-for ^term/start";
    let found = end(with(folder.path(), search, &adaptor).env("VERSION", "0.3.15"));
    found.assert_says(1, "\"signature\":\"term/start\"");
    let new = findings(&found).into_iter().find(|line| line["known"] == false).expect("a new finding");
    let case = format!("sim --case {}", new["case"].as_str().expect("a path"));
    end(with(folder.path(), &case, &adaptor).env("VERSION", "0.3.16"))
        .assert_says(0, "passes with pysyncobj 0.3.16");
}
