//! Large writes that fill a file of the log. The workloads would need hours for that. These writes have a key of their own, and are not in the history.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;

use crate::operation::Operation;
use crate::systems::value_sizes::FILLER_KEY;
use crate::systems::{Boxed, Layout, NodeLayout, Route, System};

/// They write at once, so that the system can sync several writes together.
const CLIENTS: usize = 8;
/// The data folders are listed after each client has written this often.
const WRITES_PER_LOOK: u64 = 2;
/// With the largest values, that makes 80 MB. A file of etcd's log has 64 MB.
const LOOKS_MAX: u64 = 85;
const TIMEOUT: Duration = Duration::from_secs(2);
/// Files that come in series too, but are no log: snapshots, temporary files, and the tables of an LSM tree.
const OTHER_FILES: [&str; 4] = ["snap", "tmp", ".sst", ".ldb"];
/// A listing ends at this many files and folders.
const LISTED_MAX: usize = 10_000;

/// Writes until a node has a further file of its log. Returns whether one came.
pub fn fill_log<'a>(system: &'a dyn System, layout: &'a Arc<Layout>) -> Boxed<'a, bool> {
    Box::pin(async move {
        let listing = || BTreeSet::from_iter(layout.nodes.iter().map(NodeLayout::data).flat_map(files));
        let (before, write) = (listing(), &Operation::write(FILLER_KEY, 1));
        let mut clients =
            Vec::from_iter((0..CLIENTS).map(|_| system.client(Arc::clone(layout), Route::Leader(0))));
        for _ in 0..LOOKS_MAX {
            let writing = clients.iter_mut().map(|client| async move {
                for _ in 0..WRITES_PER_LOOK {
                    client.invoke(write, Instant::now() + TIMEOUT).await;
                }
            });
            join_all(writing).await;
            if has_further_file(&before, &listing()) {
                return true;
            }
        }
        false
    })
}

/// The files below a data folder that may belong to a log. A node changes them meanwhile, so one that cannot be read is left out.
fn files(data: PathBuf) -> Vec<PathBuf> {
    let (mut folders, mut files, mut listed) = (vec![data], Vec::new(), 0);
    while let Some(folder) = folders.pop() {
        for entry in folder.read_dir().into_iter().flatten().flatten().take(LISTED_MAX - listed) {
            listed += 1;
            let name = entry.file_name().to_string_lossy().to_lowercase();
            if !OTHER_FILES.iter().any(|word| name.contains(word)) {
                let is_folder = entry.file_type().is_ok_and(|kind| kind.is_dir());
                if is_folder { &mut folders } else { &mut files }.push(entry.path());
            }
        }
    }
    files
}

/// Whether a new file has the folder and the name of an earlier one, except for its numbers.
fn has_further_file(before: &BTreeSet<PathBuf>, now: &BTreeSet<PathBuf>) -> bool {
    let series = |file: &Path| {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        let is_numbered = name.contains(|letter: char| letter.is_ascii_digit());
        is_numbered
            .then(|| file.with_file_name(name.replace(|letter: char| letter.is_ascii_hexdigit(), "") + "#"))
    };
    let earlier = BTreeSet::from_iter(before.iter().filter_map(|file| series(file)));
    now.difference(before).filter_map(|file| series(file)).any(|series| earlier.contains(&series))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn only_the_next_file_of_a_series_continues_a_log() {
        for (first, new, is_further) in [
            ("wal/0000-0000.wal", "wal/0001-04a2.wal", true),
            ("log_inprogress_0", "log_inprogress_1234", true),
            ("msgs/1.blk", "msgs/2.blk", true),
            ("17", "18", true),
            ("a/1.blk", "b/1.blk", false),
            ("1.blk", "1.idx", false),
            ("wal/0.tmp", "wal/1.tmp", false),
            ("Snapshots/1", "Snapshots/2", false),
            ("db", "cfg", false),
        ] {
            let data = tempfile::tempdir().expect("a folder");
            let [before, now] = [first, new].map(|name| {
                let file = data.path().join(name);
                fs::create_dir_all(file.with_file_name("")).and_then(|()| fs::write(file, "")).expect(name);
                BTreeSet::from_iter(files(data.path().into()))
            });
            assert_eq!(has_further_file(&before, &now), is_further, "{new}");
        }
    }
}
