//! The searches that a release has stored are not made again. `tests/releases/README.md` says how that data was made.

use std::fs::File;

use flate2::read::GzDecoder;
use serde_json::json;

use crate::command::{Folder, in_repository};

fn stored_by(release: &str) -> Folder {
    let archive = File::open(in_repository(&format!("tests/releases/{release}.tar.gz"))).expect("an archive");
    let stored = Folder::new();
    tar::Archive::new(GzDecoder::new(archive)).unpack(&stored).expect("it can be unpacked");
    stored
}

#[test]
fn all_scenarios_are_still_known() {
    let stored = stored_by("08d8ff00");
    let (names, list) = (stored.read("names.txt"), stored.end("world --scenario list").out);
    let mut names = Vec::from_iter(names.lines().filter_map(|line| line.strip_prefix("scenario ")));
    assert!(names.len() > 20, "{names:?}");
    names.retain(|name| !list.split_whitespace().any(|word| word == *name));
    assert_eq!(names, [""; 0]);
}

#[test]
fn the_searches_of_both_benchmarks_still_count() {
    let stored = stored_by("d5153fe");
    let page = stored.end("record --bugs bugs.toml --budget 8s --searches 0 --store benchmark");
    let row = page.out.lines().find(|line| line.starts_with("| `votes-twice`")).expect(&page.err);
    assert!(page.code == 0 && row.contains("1 of 1") && row.contains("1.2 s"), "{}", page.out);

    let old = stored.read("benchmark/defects.jsonl");
    let ended = stored.end("defects measure mem-log --method sim --seeds 1 --store benchmark --json");
    assert_eq!((ended.code, &ended.json()["found"]), (0, &json!(1)), "{ended}");
    assert_eq!(stored.read("benchmark/defects.jsonl"), old, "no search is made again");
}
