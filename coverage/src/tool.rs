//! Calls the programs of a toolchain.

use std::path::PathBuf;
use std::process::{Command, Stdio};

/// This many characters of a program's error are shown.
const ERROR_LETTERS: usize = 300;

/// The standard output of a command, or the first line of its errors. `hint` says how to get its program.
pub(crate) fn output(command: &mut Command, hint: &str) -> Result<String, String> {
    let name = PathBuf::from(command.get_program()).display().to_string();
    // A group of its own, so that Ctrl-C does not cost the counts of the last run.
    let ended = std::os::unix::process::CommandExt::process_group(command, 0).stdin(Stdio::null()).output();
    let ended = ended.map_err(|error| format!("cannot start `{name}`: {error} (hint: {hint})"))?;
    if ended.status.success() {
        return Ok(String::from_utf8_lossy(&ended.stdout).into_owned());
    }
    let errors = String::from_utf8_lossy(&ended.stderr);
    let first =
        errors.lines().find(|line| !line.trim().is_empty()).map_or(ended.status.to_string(), Into::into);
    Err(format!(
        "`{name}` has failed: {} (hint: {hint})",
        String::from_iter(first.chars().take(ERROR_LETTERS))
    ))
}

/// The entries of a folder, in the order of their names. None if it cannot be read.
pub(crate) fn entries(folder: &std::path::Path) -> Vec<(String, PathBuf)> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let mut all =
        Vec::from_iter(entries.map(|entry| (entry.file_name().to_string_lossy().into_owned(), entry.path())));
    all.sort();
    all
}
