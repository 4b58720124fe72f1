//! Makes the executable files that tests start.
//!
//! Linux refuses to execute a file that is open for writing (`ETXTBSY`). When another test starts a process, that process holds all
//! our open files until its `exec`. So the test program never opens an executable file for writing: `install` does.

use std::fs;
use std::path::Path;
use std::process::Command;

/// Makes `to` an executable copy of `from`.
pub(crate) fn copy_program(from: &Path, to: &Path) {
    let status = Command::new("install").args([from, to]).status().expect("`install` starts");
    assert!(status.success(), "{} cannot be written", to.display());
}

/// Makes `file` a shell script with these commands.
pub(crate) fn write_script(file: &Path, commands: &str) {
    let text = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&text, format!("#!/bin/sh\n{commands}\n")).expect("a file");
    copy_program(text.path(), file);
}
