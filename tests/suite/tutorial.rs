//! The commands of the tutorial work as they stand there. One that must fail ends with a comment such as `# exit code 1`.

use std::path::Path;
use std::process::Command;

use crate::command::{Folder, Load, end, has_python, rafture, reserve};

/// Runs the commands of a chapter in a new folder. Returns their output, or `None` if this machine lacks what they need.
fn follow(chapter: &str) -> Option<String> {
    let (root, folder) = (Path::new(env!("CARGO_MANIFEST_DIR")), Folder::new());
    let page = std::fs::read_to_string(root.join("docs/tutorial").join(chapter)).expect("a chapter");
    // The first chapter writes the files for all.
    if !chapter.starts_with('1') {
        assert_eq!(end(rafture("init --examples").current_dir(&folder)).code, 0);
    }
    let blocks = page.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
    let mut output = String::new();
    for line in blocks.flat_map(str::lines) {
        let (command, code) = line.split_once("# exit code ").unwrap_or((line, "0"));
        let ended = match command.strip_prefix("rafture ") {
            Some(arguments) => folder.end(arguments).if_possible()?,
            None => end(Command::new("sh").args(["-c", command]).current_dir(&folder)),
        };
        assert_eq!(ended.code.to_string(), code, "{line}\n{ended}");
        output += &ended.out;
    }
    Some(output)
}

#[track_caller]
fn assert_shows(chapter: &str, text: &str) {
    let Some(output) = follow(chapter) else { return };
    assert!(output.contains(text), "{output}");
}

#[test]
#[ignore = "second tier: a long search"]
fn a_bug_is_found_and_shrunk() {
    assert_shows("1-find-a-bug.md", "shrunk.toml");
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_server_is_described_and_tested() {
    if has_python() {
        assert_shows("2-your-own-server.md", "Recovery time: ");
    }
}

#[test]
#[ignore = "second tier: a long run"]
fn a_night_finds_its_canary() {
    // The chapter compares recovery times, which other clusters would disturb.
    reserve(Load::Alone);
    let Some(output) = follow("3-a-night-in-ci.md") else { return };
    assert!(
        output.contains("`read-local` was found") && output.contains("worse: the recovery time"),
        "{output}"
    );
}

#[test]
fn a_timeout_is_recommended() {
    assert_shows("4-election-timeout.md", "recommended: election timeout");
}

#[test]
#[ignore = "second tier: a night and a comparison"]
fn a_red_night_leads_to_a_fix() {
    let Some(output) = has_python().then(|| follow("5-fix-a-bug.md")).flatten() else { return };
    for text in ["which no order explains", "other answers for that key", "fixed: the old build failed"] {
        assert!(output.contains(text), "{text}\n{output}");
    }
}
