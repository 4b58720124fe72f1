//! The lines that have changed since a git revision, as a pull request shows them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::{Deserialize, Serialize};

use crate::tool::output;

const ENDINGS: [&str; 13] =
    ["go", "rs", "c", "cc", "cpp", "cxx", "h", "hh", "hpp", "java", "kt", "scala", "groovy"];
const HINT: &str =
    "--changed-since needs a git repository with that revision and its history; in CI, fetch with depth 0";

/// The new and the edited lines of the source files, committed or not.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Changes {
    pub(crate) revision: String,
    /// The top folder of the repository.
    pub(crate) top: PathBuf,
    /// The first line and the number of lines of each change, by the path in the repository.
    pub(crate) files: BTreeMap<String, Vec<(u32, u32)>>,
}

impl Changes {
    /// Those of the repository that has `folder`, since its branch has left `revision`.
    ///
    /// # Errors
    /// If git does not know the folder or the revision.
    pub fn since(revision: &str, folder: &Path) -> Result<Changes, String> {
        let top = PathBuf::from(git(folder, &["rev-parse", "--show-toplevel"])?.trim_end_matches('\n'));
        let base = git(&top, &["merge-base", "--end-of-options", revision, "HEAD"])?;
        let mut files = changed_files(&top, Some(base.trim()))?;
        files.retain(|_, hunks| !hunks.is_empty());
        Ok(Changes { revision: revision.to_owned(), top, files })
    }
}

fn git(folder: &Path, words: &[&str]) -> Result<String, String> {
    output(Command::new("git").current_dir(folder).arg("--literal-pathspecs").args(words), HINT)
}

fn is_source(name: &str) -> bool {
    Path::new(name).extension().is_some_and(|own| ENDINGS.iter().any(|ending| own == *ending))
}

/// The changes in one repository and its submodules. Without a `base`, the repository is a new submodule, and all of it is new.
fn changed_files(top: &Path, base: Option<&str>) -> Result<BTreeMap<String, Vec<(u32, u32)>>, String> {
    const SUBMODULE: &str = "160000";
    let new = git(top, &["ls-files", "--others", "--exclude-standard", "-z"])?;
    let new = new.split('\0').filter(|name| is_source(name));
    let mut files = BTreeMap::from_iter(new.map(|name| (name.to_owned(), vec![(1, u32::MAX)])));
    let empty_tree = git(top, &["hash-object", "-t", "tree", "/dev/null"])?;
    let base = base.unwrap_or(empty_tree.trim());
    let list = git(
        top,
        &["diff", "--raw", "--no-abbrev", "-M", "-l0", "--ignore-submodules=none", "-z", base, "--"],
    )?;
    let mut parts = list.split('\0');
    // `:OLD-MODE NEW-MODE OLD-ID NEW-ID STATUS`, then the path. A moved file has its old and its new path.
    while let Some((head, old)) = parts.next().zip(parts.next()) {
        let [old_mode, mode, old_id, _, status] = Vec::from_iter(head.split([':', ' ']).skip(1))[..] else {
            continue;
        };
        let name = if status.starts_with('R') { parts.next().unwrap_or(old) } else { old };
        if mode == SUBMODULE {
            // Without a checkout, the build has none of its files.
            if top.join(name).join(".git").exists() {
                let inner = changed_files(&top.join(name), (old_mode == SUBMODULE).then_some(old_id));
                let inner = inner.map_err(|error| format!("in the submodule `{name}`: {error}"))?;
                files.extend(inner.into_iter().map(|(file, hunks)| (format!("{name}/{file}"), hunks)));
            }
        } else if is_source(name) {
            // One call for each file, so that no quoted name has to be read.
            let flags = [
                "diff",
                "-M",
                "--unified=0",
                "--inter-hunk-context=0",
                "--no-color",
                "--no-ext-diff",
                "--no-textconv",
            ];
            let diff = git(top, &[&flags[..], &[base, "--", old, name]].concat())?;
            files.insert(name.to_owned(), Vec::from_iter(diff.lines().filter_map(hunk)));
        }
    }
    Ok(files)
}

/// The new lines of `@@ -3,2 +4,5 @@`. `None` if lines were only deleted.
fn hunk(line: &str) -> Option<(u32, u32)> {
    let new = line.strip_prefix("@@ ")?.split(' ').nth(1)?.strip_prefix('+')?;
    let (first, count) = new.split_once(',').unwrap_or((new, "1"));
    Some((first.parse().ok()?, count.parse().ok().filter(|&count| count > 0)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moved_file_has_only_its_edits_and_a_submodule_has_its_files() {
        let folder = tempfile::tempdir().expect("a folder");
        let script = r#"
            git() { command git -c user.name=a -c user.email=a@example.org -c protocol.file.allow=always "$@"; }
            for name in library later; do git init $name; seq 20 >$name/raft.c; git -C $name add .; git -C $name commit -m 1; done
            git init server; cd server; seq 100 120 >moved.c; seq 200 220 >edited.c
            git submodule add ../library lib; git add .; git commit -m 1; git branch base
            mkdir new; git mv moved.c edited.c new; sed -i 3s/.*/x/ new/edited.c
            sed -i 5s/.*/x/ lib/raft.c; git -C lib commit -am 2; git submodule add ../later; git commit -am 2
            sed -i 9s/.*/x/ lib/raft.c"#;
        output(Command::new("sh").args(["-ec", script]).current_dir(&folder), "").expect("a repository");
        let files = Changes::since("base", &folder.path().join("server")).expect("changes").files;
        let expected = [
            ("later/raft.c", vec![(1, 20)]),
            ("lib/raft.c", vec![(5, 1), (9, 1)]),
            ("new/edited.c", vec![(3, 1)]),
        ];
        assert_eq!(files, expected.map(|(name, hunks)| (name.to_owned(), hunks)).into());
    }

    #[test]
    fn only_the_header_of_a_hunk_with_new_lines_counts() {
        let lines = ["@@ -3,2 +4,5 @@ func a() {", "@@ -9 +12 @@", "@@ -20,2 +21,0 @@", "+@@ -1 +1 @@"];
        assert_eq!(lines.map(hunk), [Some((4, 5)), Some((12, 1)), None, None]);
    }
}
