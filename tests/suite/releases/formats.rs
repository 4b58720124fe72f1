//! The format numbers of stored files: each earlier file opens, and a later one is refused and left alone.

use std::fs;

use rafture_reports::Results;
use rafture_reports::campaign::{Entry, Night};
use rafture_reports::migrate::{FORMAT, File};
use walkdir::WalkDir;

use super::{FIFTH, RELEASES, SIXTH, stored_by};
use crate::command::Folder;

#[test]
fn each_run_and_each_night_opens_with_the_verdict_of_its_own_release() {
    let mut counts = [0; 3];
    for release in RELEASES.into_iter().chain([SIXTH]) {
        let stored = stored_by(release);
        for path in WalkDir::new(stored.path()).into_iter().map(|entry| entry.expect("a file").into_path()) {
            let is_of_night = path.with_file_name("night.json").exists();
            if path.ends_with("results.json") {
                let results: Results = File::Results.read(&path).expect("results");
                assert_eq!(results.summary().verdict(&results.violations()), results.verdict, "{path:?}");
                counts[0] += 1;
            } else if path.parent().is_some_and(|folder| folder.ends_with("cells")) {
                let entry: Entry = File::Entry.read(&path).expect("an entry");
                let old: serde_json::Value =
                    serde_json::from_slice(&fs::read(&path).expect("a file")).expect("JSON");
                let old =
                    old["facts"]["symptoms"].as_array().into_iter().flatten().map(|one| &one["signature"]);
                let today = entry.facts.violations.iter().map(|one| serde_json::json!(one.signature()));
                assert_eq!(Vec::from_iter(today), Vec::from_iter(old.cloned()), "{path:?}");
                counts[1] += 1;
            } else if path.ends_with("summary.json") && is_of_night {
                let night: Night = File::Night.read(&path).expect("a night");
                // The memory of a CI job has no Markdown.
                let Ok(old) = fs::read_to_string(path.with_file_name("summary.md")) else { continue };
                assert_eq!(night.markdown().lines().next(), old.lines().next(), "{path:?}");
                counts[2] += 1;
            }
        }
    }
    assert!(counts.iter().all(|count| *count >= RELEASES.len()), "{counts:?}");
}

/// Gives a stored file the next format. Returns its new text.
fn from_later_release(stored: &Folder, file: &str) -> String {
    let text = stored.read(file).replacen('\n', &format!("\n{}", later_key()), 1);
    stored.write(file, &text);
    text
}

fn later_key() -> String {
    format!(r#""format": {},"#, FORMAT + 1)
}

fn assert_refused(stored: &Folder, command: &str, file: &str) {
    let ended = stored.end(command).with_code(254);
    let said = format!("{file}` has format {}, and this rafture reads up to", FORMAT + 1);
    assert!(ended.err.contains(&said) && ended.err.lines().count() == 1, "{command}: {ended}");
}

#[test]
fn a_run_of_a_later_format_is_refused_and_not_pruned() {
    let stored = stored_by(FIFTH);
    let (results, plan) = ("runs/invalid/latest/results.json", "runs/valid/latest/plan.json");
    let text = from_later_release(&stored, results);
    for command in ["report", "shrink", "compare --new /bin/true"] {
        assert_refused(&stored, &format!("{command} runs/invalid/latest"), "results.json");
    }
    // This run has not finished, and its plan begins as ours do.
    fs::remove_file(stored.join("runs/valid/latest/results.json")).expect("results");
    stored
        .write(plan, stored.read(plan).replacen(r#""command""#, &format!(r#"{} "command""#, later_key()), 1));
    stored.end("prune --max-size 0").with_code(0);
    assert!(stored.read(results) == text && stored.join(plan).exists());
}

#[test]
fn a_night_of_a_later_format_is_neither_continued_nor_merged_nor_forgotten() {
    let (stored, night) = (stored_by(FIFTH), "runs/nightly/nights/first");
    let summary = format!("{night}/summary.json");
    let text = from_later_release(&stored, &summary);
    assert_refused(&stored, "campaign nightly.toml", "summary.json");
    assert_refused(&stored, "campaign nightly.toml --night second", "summary.json");
    assert_refused(&stored, "campaign merge runs --store merged", "summary.json");
    assert_eq!(stored.read(&summary), text);
}
