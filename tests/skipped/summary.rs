//! The last program of `cargo test --workspace`: lists the tests that were skipped, grouped by their reason.
//!
//! Cargo would run the examples in docstrings after it. So all crates have `doctest = false`, and `.ci/run` tests these examples
//! with `cargo test --doc`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;

fn main() {
    // Tools read the answer to this flag as names of tests.
    if std::env::args().any(|argument| argument == "--list") {
        return;
    }
    if !std::env::args().any(|argument| argument.ends_with("-ignored")) {
        println!("\nthe ignored tests are the second tier: cargo test --workspace -- --ignored");
    }
    let path = skipped_tests::list();
    let text = match fs::read_to_string(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return println!("\nno test was skipped"),
        read => read.expect("the list of skipped tests"),
    };
    fs::remove_file(&path).expect("the list can be removed");
    let mut by_reason: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for line in text.lines() {
        let (test, reason) = line.split_once('\t').expect("a test and a reason");
        by_reason.entry(reason).or_default().insert(test);
    }
    for (reason, tests) in &by_reason {
        println!("\nskipped: {reason}");
        tests.iter().for_each(|test| println!("    {test}"));
    }
    let count = by_reason.values().flatten().collect::<BTreeSet<_>>().len();
    println!("\ntests skipped in whole or in part: {count} (hint: with RAFTURE_REQUIRE_ALL=1 they fail)");
}
