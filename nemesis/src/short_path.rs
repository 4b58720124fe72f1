//! A short path for a deep folder. The path of a Unix socket has at most 107 bytes, and the workspace of a CI job uses up most of them.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use crate::controller::{controller, is_alive};

/// `TMPDIR` may be deep too.
const FOLDER: &str = "/tmp";
/// This leaves room for `/n1/data/` and a name of 25 bytes.
const LENGTH_MAX: usize = 73;

/// A symbolic link, which is removed when this is dropped.
#[derive(Debug)]
pub struct ShortPath {
    link: PathBuf,
    path: PathBuf,
}

impl ShortPath {
    /// `None` if this absolute path is short enough, or no link can be made.
    pub fn of(folder: &Path) -> Option<ShortPath> {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        // A colon separates paths in many settings.
        let name = format!(
            "{}{}-{}",
            prefix(),
            controller().replace(':', "_"),
            COUNT.fetch_add(1, Ordering::Relaxed)
        );
        let link = Path::new(FOLDER).join(name);
        // The link leads to the folder above. So a command such as `cp -RT` meets a real folder, as it does under a short path.
        let (above, name) =
            folder.parent().zip(folder.file_name()).filter(|_| folder.as_os_str().len() > LENGTH_MAX)?;
        std::os::unix::fs::symlink(above, &link).ok().map(|()| ShortPath { path: link.join(name), link })
    }

    /// The short path of the folder.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for ShortPath {
    fn drop(&mut self) {
        // If this fails, the next start tries again.
        let _ = fs::remove_file(&self.link);
    }
}

/// Removes the links of controllers that were killed.
pub(crate) fn remove_orphans() {
    let prefix = prefix();
    for entry in fs::read_dir(FOLDER).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let owner = name.to_str().and_then(|name| name.strip_prefix(&prefix)?.split_once('-'));
        if owner.is_some_and(|(owner, _)| !is_alive(&owner.replace('_', ":"))) && entry.path().is_symlink() {
            let _ = fs::remove_file(entry.path());
        }
    }
}

/// It has the pid namespace, because a controller in another one cannot be found from here.
fn prefix() -> String {
    let namespace = fs::read_link("/proc/self/ns/pid").unwrap_or_default();
    format!("rafture-{}-", namespace.to_string_lossy().replace(|letter: char| !letter.is_ascii_digit(), ""))
}
