//! The searches that a release has stored are not made again. `tests/releases/README.md` says how that data was made.

use std::fs::File;

use flate2::read::GzDecoder;
use serde_json::json;

use crate::command::{Folder, in_repository};

#[test]
fn the_searches_of_both_benchmarks_still_count() {
    let archive = File::open(in_repository("tests/releases/d5153fe.tar.gz")).expect("an archive");
    let stored = Folder::new();
    tar::Archive::new(GzDecoder::new(archive)).unpack(&stored).expect("it can be unpacked");
    let page = stored.end("record --bugs bugs.toml --budget 8s --searches 0 --store benchmark");
    let row = page.out.lines().find(|line| line.starts_with("| `votes-twice`")).expect(&page.err);
    assert!(page.code == 0 && row.contains("1 of 1") && row.contains("1.2 s"), "{}", page.out);

    let old = stored.read("benchmark/defects.jsonl");
    let ended = stored.end("defects measure mem-log --method sim --seeds 1 --store benchmark --json");
    assert_eq!((ended.code, &ended.json()["found"]), (0, &json!(1)), "{ended}");
    assert_eq!(stored.read("benchmark/defects.jsonl"), old, "no search is made again");
}
