//! The folder for the data of nodes. It is removed at the end; that of a killed process is removed by the next one.

use std::fs;
use std::io;
use std::path::Path;

use rafture_nemesis::clean;
use tempfile::TempDir;

use crate::error::Error;

const PREFIX: &str = ".rafture-tune-";

/// Creates a folder for this process in another folder. Removes what killed processes have left, including their nodes.
pub(super) fn within(folder: &Path) -> Result<TempDir, Error> {
    let unusable = |error: io::Error| Error::Argument(format!("cannot use `{}`: {error}", folder.display()));
    let folder = &folder.canonicalize().map_err(unusable)?;
    let prefix = prefix(&clean::controller());
    let scratch = tempfile::Builder::new().prefix(&prefix).tempdir_in(folder).map_err(unusable)?;
    // This kills nodes that a killed process has left.
    clean::clean(scratch.path())
        .map_err(|error| Error::Cluster(format!("cannot clean up after an earlier run: {error}")))?;
    for entry in fs::read_dir(folder).map_err(unusable)?.flatten() {
        if is_left(&entry.file_name().to_string_lossy()) {
            // A folder that stays does no harm.
            let _ = fs::remove_dir_all(entry.path());
        }
    }
    Ok(scratch)
}

/// How the names of a process's folders begin.
fn prefix(process: &str) -> String {
    format!("{PREFIX}{}-", process.replace(':', "-"))
}

/// Whether a folder of this name belongs to a process that is gone.
fn is_left(name: &str) -> bool {
    let mut parts = name.strip_prefix(PREFIX).into_iter().flat_map(|rest| rest.split('-'));
    let controller = parts.next().zip(parts.next());
    controller.is_some_and(|(process, start)| !clean::is_alive(&format!("{process}:{start}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folders_are_removed_at_the_end_and_abandoned_ones_at_the_start() {
        let folder = tempfile::tempdir().expect("a folder");
        let abandoned = folder.path().join(prefix("1:0"));
        let unrelated = folder.path().join("data");
        for path in [&abandoned, &unrelated] {
            fs::create_dir(path).expect("room");
        }
        let scratch = within(folder.path()).expect("a folder");
        let own = scratch.path().to_owned();
        assert!(own.is_dir() && unrelated.is_dir() && !abandoned.exists());
        assert!(!is_left(&own.file_name().expect("it has one").to_string_lossy()));
        drop(scratch);
        assert!(!own.exists());
    }
}
