//! The one way to skip a test that needs something that this machine does not have.
//!
//! Rust's test harness counts such a test as passed, and hides what it prints. So each skip is added to a file in `target/`, and
//! `summary.rs` prints that file at the end of `cargo test --workspace`.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::process::parent_id;
use std::panic::Location;
use std::path::{Path, PathBuf};

const REQUIRE_ALL: &str = "RAFTURE_REQUIRE_ALL";

/// Records that the calling test, or a part of it, is skipped. The caller then returns. A thread that a test starts needs the name
/// of the test's thread, because that is the name in the list.
///
/// # Panics
/// If `RAFTURE_REQUIRE_ALL` is set, as in CI.
#[track_caller]
pub fn skip(reason: &str) {
    skip_if_allowed(reason, std::env::var_os(REQUIRE_ALL).is_none());
}

/// The path of a file or folder of the public data, which is beside the repository. If it is missing, the calling test is skipped.
///
/// # Panics
/// If it is missing, and `RAFTURE_REQUIRE_ALL` is set to another value than `except-data`.
#[track_caller]
pub fn public_data(name: &str) -> Option<PathBuf> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../shared/data").join(name);
    if path.exists() {
        return Some(path);
    }
    let is_allowed = std::env::var_os(REQUIRE_ALL).is_none_or(|value| value == "except-data");
    skip_if_allowed(&format!("`../shared/data/{name}` is missing (hint: see tests/README.md)"), is_allowed);
    None
}

#[track_caller]
fn skip_if_allowed(reason: &str, is_allowed: bool) {
    let reason = reason.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(is_allowed, "`{REQUIRE_ALL}` is set, and this test cannot run: {reason}");
    let thread = std::thread::current();
    let test = thread.name().map_or_else(|| Location::caller().to_string(), str::to_owned);
    // The harness captures only the printing macros. A run of one package has no summary, and shows only this line.
    io::stderr().write_all(format!("skipped: {test}: {reason}\n").as_bytes()).expect("standard error");
    let path = list();
    let record = || {
        fs::create_dir_all(path.parent().expect("it is in a folder"))?;
        // One write for the whole line, because tests run at the same time.
        File::options()
            .create(true)
            .append(true)
            .open(&path)?
            .write_all(format!("{test}\t{reason}\n").as_bytes())
    };
    record().unwrap_or_else(|error| panic!("cannot write `{}`: {error}", path.display()));
}

/// The file with the skips of this run of cargo: on each line a test, a tab and a reason.
///
/// Cargo is the parent of all test programs. Its process id and start time name the file, so that no other run adds to it.
pub fn list() -> PathBuf {
    let cargo = parent_id();
    let stat = fs::read_to_string(format!("/proc/{cargo}/stat")).unwrap_or_default();
    let start = stat.rsplit_once(") ").and_then(|(_, fields)| fields.split(' ').nth(19)).unwrap_or_default();
    let program = std::env::current_exe().expect("a test is a program");
    let profile =
        program.ancestors().nth(2).expect("test programs are two levels below the folder of their profile");
    profile.join(format!("skipped/{cargo}-{start}"))
}
