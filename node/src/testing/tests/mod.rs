//! Makes every self-check fail, by its name. A check without such a case fails the test of this file.

mod cluster;
mod disks;
mod sessions;
mod steps;

use std::collections::BTreeSet;
use std::path::Path;

#[test]
fn every_self_check_has_a_case_that_makes_it_fail() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/testing");
    let files =
        [folder.clone(), folder.join("self_checks")].map(|folder| folder.read_dir().expect("a folder"));
    let texts =
        files.into_iter().flatten().filter_map(|file| std::fs::read_to_string(file.ok()?.path()).ok());
    let code: String = texts.collect::<String>().split_whitespace().collect();
    let calls = [".check(\"", "Finding::new(\"", "fatal(\""].map(|call| code.split(call).skip(1));
    let checks: BTreeSet<&str> =
        calls.into_iter().flatten().filter_map(|rest| rest.split('"').next()).collect();
    let steps = steps::cases().into_iter().map(|(name, _)| name);
    let cases = steps.chain(sessions::CASES.map(|case| case.0)).chain(disks::CASES.map(|case| case.0));
    assert_eq!(checks, cases.collect());
}
