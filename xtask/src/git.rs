//! Asks git which commit a measurement belongs to.

use std::process::Command;

/// The last commit before `time` of the repository that contains the current folder. `None` outside of a repository.
pub(crate) fn commit_before(time: &str) -> Option<String> {
    let before = format!("--before={time}");
    let output = Command::new("git").args(["log", "-1", "--format=%h", &before]).output().ok()?;
    let commit = String::from_utf8(output.stdout).ok()?.trim().to_owned();
    (!commit.is_empty()).then_some(commit)
}
