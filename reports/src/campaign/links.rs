//! The stored page of a night links to the folders of its runs, and must follow when those are deleted.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::Night;
use crate::migrate::File;
use crate::store::{Store, StoreError, replace, subfolders};

const PAGE: &str = "night.html";

impl Night {
    /// Writes `night.html` into the folder of the night.
    pub fn write_page(&self, folder: &Path) -> Result<(), StoreError> {
        // The store is three folders above the folder of a night.
        let (path, page) = (folder.join(PAGE), self.html(&|run| format!("../../../{run}/")));
        replace(&path, page.as_bytes()).map_err(|source| StoreError::Write(path, source))
    }

    /// Forgets the folders of the runs that this store no longer has, so that no link leads to them. Returns whether there were any.
    pub(crate) fn forget_deleted_runs(&mut self, store: &Path) -> bool {
        let is_deleted = |run: &mut String| !store.join(run).is_dir();
        let deleted =
            self.entries.iter_mut().filter_map(|entry| entry.run.take_if(is_deleted).map(|_| entry.cell));
        let deleted = BTreeSet::from_iter(deleted);
        for failure in &mut self.failures {
            failure.compare.take_if(|_| failure.cells.first().is_some_and(|cell| deleted.contains(cell)));
        }
        !deleted.is_empty()
    }
}

/// Writes the page of each night again that links to a deleted run. Returns the folders of these nights.
pub fn unlink_deleted_runs(store: &Store) -> Result<Vec<PathBuf>, StoreError> {
    let mut changed = Vec::new();
    for nights in store.names()?.iter().map(|name| store.path().join(name).join("nights")) {
        for folder in subfolders(&nights).into_iter().flatten().map(|night| nights.join(night)) {
            // The cache of a CI job has only the summary of an earlier night. A night of a later rafture keeps its page.
            if folder.join(PAGE).is_file()
                && let Ok(mut night) = File::Night.read::<Night>(&folder.join("summary.json"))
                && night.forget_deleted_runs(store.path())
            {
                night.write_page(&folder)?;
                changed.push(folder);
            }
        }
    }
    Ok(changed)
}
