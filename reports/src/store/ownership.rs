//! What in a store is ours. Other programs keep their results in `runs` too, so nothing is deleted, replaced or given away without proof.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use walkdir::WalkDir;

use super::{RunFolder, Store, UtcTime};

/// The folders, links and files that this process has created beside its runs.
static CREATED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());
const NO_PANIC: &str = "no panic with the lock";

/// Whether the store could have chosen this name: it begins with a time, such as `20260724T091502`.
pub(super) fn is_own_name(name: &str) -> bool {
    UtcTime::parse_compact(name.split('-').next().unwrap_or(name)).is_some()
}

/// Whether rafture has made this run. It writes `plan.json` first, and its first key is `rafture`.
pub(super) fn is_own_run(run: &RunFolder) -> bool {
    let mut start = Vec::new();
    let plan =
        File::open(run.path().join("plan.json")).and_then(|plan| plan.take(64).read_to_end(&mut start));
    start.retain(|byte| !byte.is_ascii_whitespace());
    is_own_name(&run.name())
        && (plan.is_ok() && start.starts_with(br#"{"rafture":""#) || run.results().is_ok())
}

/// Whether this is a link that the store has made: `TIME` or `NAME/TIME`.
pub(super) fn is_own_link(link: &Path) -> bool {
    fs::read_link(link).is_ok_and(|target| {
        target.is_relative()
            && !target.starts_with("..")
            && target.file_name().is_some_and(|name| is_own_name(&name.to_string_lossy()))
    })
}

/// Creates a folder with its parents, and remembers the new ones for [`Store::hand_over`].
///
/// # Errors
/// If a folder cannot be created.
pub fn create_folders(path: &Path) -> io::Result<()> {
    let missing = path.ancestors().take_while(|folder| !folder.as_os_str().is_empty() && !folder.exists());
    let missing = Vec::from_iter(missing);
    fs::create_dir_all(path)?;
    missing.into_iter().for_each(note_created);
    Ok(())
}

pub(crate) fn note_created(path: &Path) {
    CREATED.lock().expect(NO_PANIC).insert(path.to_owned());
}

impl Store {
    /// After `sudo rafture …`, makes the user who called `sudo` the owner of `folder`, which rafture has made, and of all that this process
    /// has created for this store. Otherwise that user could neither delete runs nor add any.
    ///
    /// # Errors
    /// If the owner cannot be changed.
    pub fn hand_over(&self, folder: &Path) -> io::Result<()> {
        let id = |name: &str| std::env::var(name).ok()?.parse::<u32>().ok();
        let Some((user, group)) = id("SUDO_UID").zip(id("SUDO_GID")) else { return Ok(()) };
        // A file with a second name may be a file of somebody else, to which a node has made a hard link.
        let change = |path: &Path, metadata: &fs::Metadata| match metadata.is_dir() || metadata.nlink() == 1 {
            true => lchown(path, Some(user), Some(group)),
            false => Ok(()),
        };
        for entry in WalkDir::new(folder).follow_root_links(false) {
            let path = entry?.into_path();
            change(&path, &fs::symlink_metadata(&path)?)?;
        }
        let is_here = |path: &PathBuf| path.starts_with(self.path()) || self.path().starts_with(path);
        let created = Vec::from_iter(CREATED.lock().expect(NO_PANIC).extract_if(.., is_here));
        // Some of them were temporary.
        created
            .iter()
            .try_for_each(|path| fs::symlink_metadata(path).map_or(Ok(()), |found| change(path, &found)))
    }
}
