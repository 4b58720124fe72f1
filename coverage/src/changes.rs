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
        let git = |folder: &Path, words: &[&str]| {
            output(Command::new("git").current_dir(folder).arg("--literal-pathspecs").args(words), HINT)
        };
        let top = PathBuf::from(git(folder, &["rev-parse", "--show-toplevel"])?.trim_end_matches('\n'));
        let base = git(&top, &["merge-base", "--end-of-options", revision, "HEAD"])?;
        let is_source = |name: &&str| {
            Path::new(name).extension().is_some_and(|own| ENDINGS.iter().any(|ending| own == *ending))
        };
        let mut files = BTreeMap::new();
        // One call for each file, so that no quoted name has to be read.
        for name in git(&top, &["diff", "--name-only", "--no-renames", "-z", base.trim()])?
            .split('\0')
            .filter(is_source)
        {
            let flags = [
                "diff",
                "--unified=0",
                "--inter-hunk-context=0",
                "--no-color",
                "--no-ext-diff",
                "--no-textconv",
            ];
            let diff = git(&top, &[&flags[..], &[base.trim(), "--", name]].concat())?;
            files.insert(name.to_owned(), Vec::from_iter(diff.lines().filter_map(hunk)));
        }
        let new = git(&top, &["ls-files", "--others", "--exclude-standard", "-z"])?;
        files.extend(new.split('\0').filter(is_source).map(|name| (name.to_owned(), vec![(1, u32::MAX)])));
        files.retain(|_, hunks| !hunks.is_empty());
        Ok(Changes { revision: revision.to_owned(), top, files })
    }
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
    fn only_the_header_of_a_hunk_with_new_lines_counts() {
        let lines = ["@@ -3,2 +4,5 @@ func a() {", "@@ -9 +12 @@", "@@ -20,2 +21,0 @@", "+@@ -1 +1 @@"];
        assert_eq!(lines.map(hunk), [Some((4, 5)), Some((12, 1)), None, None]);
    }
}
