//! Go: `memory` saves the counters of a running process, `exit` those of one that ends, and this file reads all counters with `go tool covdata`.

pub(crate) mod exit;
pub(crate) mod memory;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::profile::FileProfile;
use crate::program::Program;
use crate::setup::Setup;
use crate::tool::output;

/// It names the folder into which a program writes its counters.
pub(crate) const VARIABLE: &str = "GOCOVERDIR";
pub(crate) const BUILD: &str = "go build -cover -coverpkg=./...,LIBRARY/...";
const HINT: &str = "install Go 1.20 or later, and put it into PATH";

fn go() -> Command {
    let mut go = Command::new("go");
    // Otherwise a `go.mod` nearby could make it download another version of Go.
    go.env("GOTOOLCHAIN", "local").env("GOWORK", "off").env_remove("GOFLAGS").current_dir("/");
    go
}

/// The version of Go on this machine.
pub(crate) fn version() -> Result<String, String> {
    output(go().args(["env", "GOVERSION"]), HINT).map(|version| version.trim().to_owned())
}

/// Reads the counters in these `folders` of `place`, which these `programs` have left.
pub(crate) fn read(
    place: &Path,
    folders: &[&str],
    programs: &[&Program],
    setup: &Setup,
) -> Result<Vec<FileProfile>, String> {
    let input = format!("-i={}", folders.join(","));
    output(go().current_dir(place).args(["tool", "covdata", "textfmt", &input, "-o=go.txt"]), HINT)?;
    let text = fs::read_to_string(place.join("go.txt")).map_err(|error| error.to_string())?;
    let mut modules = setup.go_modules.clone();
    for program in programs {
        modules.append(&mut libraries(program, setup)?);
    }
    let locate = |mut file: FileProfile| {
        let fitting = modules.iter().filter_map(|(module, folder)| {
            Some((module, folder, Path::new(&file.name).strip_prefix(module).ok()?.to_owned()))
        });
        match fitting.max_by_key(|(module, ..)| module.len()) {
            Some((module, folder, rest)) => {
                // During an upgrade, two versions of a module run.
                if let Some((_, version)) = folder.file_name()?.to_str()?.split_once('@') {
                    file.name = format!("{module}@{version}/{}", rest.display());
                }
                file.path = folder.join(rest);
            }
            // `go build main.go` names its files by their paths.
            None if file.name.starts_with('/') => {
                (file.name, file.path) = setup.locate(Path::new(&file.name));
            }
            // The standard library has no dot in its first word, and is not the user's code.
            None if is_standard(&file.name) => return None,
            None => {}
        }
        Some(file)
    };
    Ok(parse(&text).into_iter().filter_map(locate).collect())
}

fn is_standard(file: &str) -> bool {
    static ROOT: std::sync::LazyLock<PathBuf> = std::sync::LazyLock::new(|| {
        output(go().args(["env", "GOROOT"]), HINT).unwrap_or_default().trim().into()
    });
    let first = file.split('/').next().unwrap_or_default();
    !first.contains('.') && ROOT.join("src").join(first).is_dir()
}

/// The folders of the released modules in a program. They are in a folder `vendor`, or in Go's cache.
fn libraries(program: &Program, setup: &Setup) -> Result<BTreeMap<String, PathBuf>, String> {
    let cache = PathBuf::from(output(go().args(["env", "GOMODCACHE"]), HINT)?.trim());
    let (mut found, mut module) = (BTreeMap::new(), "");
    let text = output(go().args(["version", "-m"]).arg(&program.path), HINT)?;
    for line in text.lines() {
        let [kind, name, version, ..] = Vec::from_iter(line.trim().split('\t'))[..] else { continue };
        match kind {
            // Go gives the main module a version from git, which says nothing about uncommitted changes.
            "mod" if setup.go_modules.contains_key(name) => continue,
            "mod" | "dep" => module = name,
            // It replaces the module in the line before.
            "=>" => drop(found.remove(module)),
            _ => continue,
        }
        let vendored = setup.go_modules.values().map(|own| own.join("vendor").join(module));
        let cached = cache.join(escaped(&format!("{name}@{version}")));
        let replacements =
            setup.go_modules.values().map(|own| own.join(name)).filter(|_| name.starts_with(['.', '/']));
        let folder = replacements.chain(vendored).chain([cached]).find(|folder| folder.is_dir());
        found.extend(folder.and_then(|folder| Some((module.to_owned(), folder.canonicalize().ok()?))));
    }
    Ok(found)
}

/// The cache writes `!a` for `A`.
fn escaped(name: &str) -> String {
    let escape = |letter: char| match letter.is_ascii_uppercase() {
        true => format!("!{}", letter.to_ascii_lowercase()),
        false => letter.into(),
    };
    name.chars().map(escape).collect()
}

/// Each line is `FILE:LINE.COLUMN,LINE.COLUMN STATEMENTS COUNT` for one basic block. A line ran if one of its blocks did.
fn parse(text: &str) -> Vec<FileProfile> {
    let mut files = BTreeMap::<&str, FileProfile>::new();
    for (name, block) in text.lines().filter_map(|line| line.rsplit_once(':')) {
        let numbers: Result<Vec<u32>, _> = block.split(['.', ',', ' ']).map(str::parse).collect();
        let Ok(&[first, column, last, _, 1..=u32::MAX, count]) = numbers.as_deref() else { continue };
        let file = files.entry(name).or_insert_with(|| FileProfile::new(name.into(), PathBuf::new()));
        file.anchors.push((first, column));
        (first..=last).for_each(|line| *file.lines.entry(line).or_default() |= count > 0);
    }
    files.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_of_a_condition_ran_although_its_branch_did_not() {
        let text = "mode: set\na.b/c.go:3.13,4.9 1 1\na.b/c.go:4.9,6.3 1 0\na.b/c.go:7.2,7.8 0 0\n";
        let [file] = &parse(text)[..] else { panic!("one file") };
        assert_eq!(Vec::from_iter(file.lines.clone()), [(3, true), (4, true), (5, false), (6, false)]);
    }
}
