//! The run store: one folder for each run, and links to the latest run.
//!
//! ```text
//! runs/latest                        → register/20260724T091502-7
//! runs/register/latest               → 20260724T091502-7
//! runs/register/20260724T091502-7/   one run
//! ```
//!
//! This module knows names and atomic writes, but not the content of the files.

mod disk;
mod ownership;
mod run_folder;
mod timestamp;

use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::migrate::FORMAT;
pub use disk::disk_bytes;
pub use ownership::create_folders;
pub(crate) use ownership::note_created;
use ownership::{is_own_link, is_own_name, is_own_run};
pub use run_folder::{RunFolder, replace};
pub(crate) use run_folder::{is_run, subfolders};
pub use timestamp::UtcTime;

/// A folder that holds runs.
#[derive(Debug, Clone)]
pub struct Store {
    path: PathBuf,
}

/// An error with stored runs. Every message is one line.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The store cannot be created or written.
    #[error("cannot write the store `{path}`: {1} (hint: choose another folder with `--store`)", path = .0.display())]
    NotWritable(PathBuf, #[source] io::Error),
    /// The name of one of the store's links is taken.
    #[error("`{path}` is not a link that rafture has made (hint: rename it, or choose another folder with `--store`)", path = .0.display())]
    ForeignLink(PathBuf),
    /// A run cannot have this name.
    #[error("`{0}` cannot name a run (hint: use letters, digits, `-`, `_` and `.`, and not `latest`)")]
    BadName(String),
    /// A path does not lead to a stored run, for this reason.
    #[error("`{path}` is not a stored run: {1} (hint: use a folder such as `runs/latest`)", path = .0.display())]
    NotARun(PathBuf, String),
    /// A file of a run is missing or cannot be parsed.
    #[error("cannot read `{path}`: {1} (hint: was the run interrupted, or is it from another version?)", path = .0.display())]
    Read(PathBuf, #[source] Box<dyn std::error::Error + Send + Sync>),
    /// A later rafture has written a file, in the format with this number.
    #[error("`{path}` has format {1}, and this rafture reads up to format {FORMAT} (hint: install a later rafture)", path = .0.display())]
    LaterFormat(PathBuf, u64),
    /// A file of a run cannot be written.
    #[error("cannot write `{path}`: {1} (hint: is the disk full?)", path = .0.display())]
    Write(PathBuf, #[source] io::Error),
}

impl Store {
    /// Opens the store at `path`. Creates the folder if it does not exist, and tests that it is writable: otherwise a run would
    /// fail only at its end.
    pub fn open(path: impl AsRef<Path>) -> Result<Store, StoreError> {
        let path = path.as_ref().to_path_buf();
        create_folders(&path)
            .and_then(|()| tempfile::tempfile_in(&path))
            .map_err(|source| StoreError::NotWritable(path.clone(), source))?;
        Ok(Store { path })
    }

    /// The folder of the store.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Creates the folder of a new run and points both `latest` links at it.
    ///
    /// If two runs have the same name, second and seed, the folder of the later one ends in `-2`, `-3`, …
    pub fn create_run(&self, name: &str, seed: u64, started: SystemTime) -> Result<RunFolder, StoreError> {
        check_name(name)?;
        let link = own_link(&self.path)?;
        let folder = self.create_folder(name, seed, started)?;
        point(&link, &Path::new(name).join(folder.name()))?;
        Ok(folder)
    }

    /// All runs with this name that rafture has provably made, the oldest first. None if there is no such name.
    pub fn runs_of(&self, name: &str) -> Vec<RunFolder> {
        let folder = self.path.join(name);
        let mut runs = subfolders(&folder).unwrap_or_default();
        // Their names begin with the time.
        runs.sort();
        runs.iter().map(|run| RunFolder::at(folder.join(run))).filter(is_own_run).collect()
    }

    /// The names under which runs are stored, in alphabetical order.
    ///
    /// # Errors
    /// If the store cannot be read.
    pub fn names(&self) -> Result<Vec<String>, StoreError> {
        let names = subfolders(&self.path);
        let mut names = names.map_err(|source| StoreError::Read(self.path.clone(), source.into()))?;
        names.sort();
        Ok(names)
    }

    /// Deletes these runs. A link `latest` that led to one of them leads to the latest remaining run afterwards, or is deleted.
    ///
    /// # Errors
    /// If a folder or a link cannot be changed.
    pub fn delete_runs(&self, runs: &[RunFolder]) -> Result<(), StoreError> {
        for run in runs {
            // Hidden first: if this process is killed, the rest of the run must not look like a run.
            let hidden = run.path().with_file_name(format!("{DELETED}{}", run.name()));
            std::fs::rename(run.path(), hidden)
                .map_err(|source| StoreError::Write(run.path().to_path_buf(), source))?;
        }
        let mut latest: Option<RunFolder> = None;
        for name in self.names()? {
            let folder = self.path.join(&name);
            for entry in std::fs::read_dir(&folder).into_iter().flatten().flatten() {
                if entry.file_name().to_string_lossy().strip_prefix(DELETED).is_some_and(is_own_name) {
                    std::fs::remove_dir_all(entry.path())
                        .map_err(|source| StoreError::Write(entry.path(), source))?;
                }
            }
            let last = self.runs_of(&name).pop();
            mend(&folder.join("latest"), last.as_ref().map(|run| PathBuf::from(run.name())))?;
            latest = last.into_iter().chain(latest).max_by_key(RunFolder::name);
        }
        let target = latest.and_then(|run| run.path().strip_prefix(&self.path).map(Path::to_path_buf).ok());
        mend(&self.path.join("latest"), target)
    }

    /// The folder of all tunings. Creates it if it does not exist.
    ///
    /// # Errors
    /// If the folder cannot be created.
    pub fn tunings(&self) -> Result<PathBuf, StoreError> {
        let path = self.path.join(TUNINGS);
        match create_folders(&path) {
            Ok(()) => Ok(path),
            Err(source) => Err(StoreError::NotWritable(path, source)),
        }
    }

    /// Creates the folder of a new tuning.
    ///
    /// # Errors
    /// If the store cannot be written.
    pub fn create_tuning(&self, seed: u64, started: SystemTime) -> Result<PathBuf, StoreError> {
        Ok(self.create_folder(TUNINGS, seed, started)?.path().to_path_buf())
    }

    /// Creates the folder of a new comparison, beside the runs with this name.
    ///
    /// # Errors
    /// If the name is wrong, or the store cannot be written.
    pub fn create_comparison(&self, name: &str, started: SystemTime) -> Result<PathBuf, StoreError> {
        check_name(name)?;
        let parent = self.path.join(name).join("comparisons");
        let link = own_link(&parent)?;
        let folder = create_unique(&parent, &UtcTime::from(started).compact())
            .map_err(|source| StoreError::NotWritable(parent.clone(), source))?;
        point(&link, Path::new(&folder))?;
        Ok(parent.join(folder))
    }

    fn create_folder(&self, name: &str, seed: u64, started: SystemTime) -> Result<RunFolder, StoreError> {
        let parent = self.path.join(name);
        let link = own_link(&parent)?;
        let stamp = UtcTime::from(started).compact();
        let folder = create_unique(&parent, &format!("{stamp}-{seed}"))
            .map_err(|source| StoreError::NotWritable(parent.clone(), source))?;
        point(&link, Path::new(&folder))?;
        Ok(RunFolder::at(parent.join(folder)))
    }
}

/// Prefix of the folder of a run while it is deleted.
const DELETED: &str = ".deleted-";

/// The folder of all tunings. No run can have this name.
pub(crate) const TUNINGS: &str = "tunings";

/// Checks that a run can have this name.
///
/// # Errors
/// If the name is not a plain folder name, or is reserved.
pub fn check_name(name: &str) -> Result<(), StoreError> {
    let plain = |c: char| c.is_alphanumeric() || matches!(c, '-' | '_' | '.');
    let bad = name.is_empty()
        || name.starts_with('.')
        || name == "latest"
        || name == TUNINGS
        || !name.chars().all(plain);
    if bad {
        return Err(StoreError::BadName(name.to_owned()));
    }
    Ok(())
}

/// Creates `parent/wanted`. If it exists, creates `parent/wanted-2`, and so on. Returns the name.
fn create_unique(parent: &Path, wanted: &str) -> io::Result<String> {
    create_folders(parent)?;
    let mut folder = wanted.to_owned();
    for number in 2.. {
        match std::fs::create_dir(parent.join(&folder)) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                folder = format!("{wanted}-{number}");
            }
            done => return done.map(|()| folder),
        }
    }
    unreachable!("an endless range ended");
}

/// The path of the link `latest` in a folder, unless somebody else has put something there.
fn own_link(folder: &Path) -> Result<PathBuf, StoreError> {
    let link = folder.join("latest");
    let is_free = link.symlink_metadata().is_err() || is_own_link(&link);
    if is_free { Ok(link) } else { Err(StoreError::ForeignLink(link)) }
}

/// If `link` is ours and leads nowhere, makes it point at `target`, or deletes it if there is no target.
fn mend(link: &Path, target: Option<PathBuf>) -> Result<(), StoreError> {
    match target {
        _ if link.exists() || !is_own_link(link) => Ok(()),
        Some(target) => point(link, &target),
        None => std::fs::remove_file(link).map_err(|source| StoreError::Write(link.to_path_buf(), source)),
    }
}

/// Makes `link` point at `target`. The new link replaces the old one atomically, so a reader always finds a link.
fn point(link: &Path, target: &Path) -> Result<(), StoreError> {
    let parent = link.parent().expect("a link inside the store");
    tempfile::Builder::new()
        .prefix(".latest-")
        .make_in(parent, |path| std::os::unix::fs::symlink(target, path))
        .and_then(|new| new.into_temp_path().persist(link).map_err(io::Error::from))
        .map(|()| note_created(link))
        .map_err(|source| StoreError::Write(link.to_path_buf(), source))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn noon() -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_secs(1_784_894_400)
    }

    #[test]
    fn two_runs_with_one_second_and_one_seed_get_two_folders() {
        let folder = tempfile::tempdir().expect("a temp folder");
        let store = Store::open(folder.path().join("runs")).expect("a store");
        let first = store.create_run("register", 7, noon()).expect("a run");
        let second = store.create_run("register", 7, noon()).expect("a run");
        assert_eq!(first.name(), "20260724T120000-7");
        assert_eq!(second.name(), "20260724T120000-7-2");
    }

    #[test]
    fn both_links_lead_to_the_latest_run_even_after_the_store_was_moved() {
        let folder = tempfile::tempdir().expect("a temp folder");
        let store = Store::open(folder.path().join("runs")).expect("a store");
        for seed in [1, 2] {
            let run = store.create_run("register", seed, noon()).expect("a run");
            run.write_atomic("plan.json", b"{}").expect("a plan");
        }
        let moved = folder.path().join("moved");
        std::fs::rename(store.path(), &moved).expect("a move");
        for link in ["latest", "register/latest"] {
            let run = RunFolder::open(moved.join(link)).expect("the run of the link");
            assert_eq!(run.name(), "20260724T120000-2");
        }
    }

    #[test]
    fn links_to_a_deleted_run_lead_to_the_latest_remaining_run() {
        let folder = tempfile::tempdir().expect("a temp folder");
        let store = Store::open(folder.path()).expect("a store");
        let run = |name: &str, seed: u64| {
            let started = noon() + Duration::from_secs(seed);
            let run = store.create_run(name, seed, started).expect("a run");
            run.write_atomic("plan.json", br#"{"rafture": "0.1.0"}"#).expect("a plan");
            run
        };
        let [first, second, other] = [run("a", 1), run("a", 2), run("b", 3)];
        // A process was killed while it deleted a run.
        std::fs::create_dir(folder.path().join("a/.deleted-20260724T110000-1")).expect("a folder");
        store.delete_runs(&[second, other]).expect("a deletion");
        for link in ["latest", "a/latest"] {
            let run = RunFolder::open(folder.path().join(link)).expect("the run of the link");
            assert_eq!(run.name(), first.name());
        }
        assert_eq!(std::fs::read_dir(folder.path().join("a")).expect("a folder").count(), 2);
        assert_eq!(std::fs::read_dir(folder.path().join("b")).expect("a folder").count(), 0);
        store.delete_runs(&[first]).expect("a deletion");
        assert!(!folder.path().join("latest").is_symlink(), "there is no run left");
    }

    #[test]
    fn a_store_that_is_not_writable_gives_an_error_of_one_line() {
        let folder = tempfile::tempdir().expect("a temp folder");
        let file = folder.path().join("file");
        std::fs::write(&file, "").expect("a file");
        let error = Store::open(file.join("runs")).expect_err("a file is not a folder").to_string();
        assert!(error.starts_with("cannot write the store `"), "{error}");
        assert!(!error.contains('\n'), "{error}");
    }

    #[test]
    fn names_that_lead_out_of_the_store_are_refused() {
        let folder = tempfile::tempdir().expect("a temp folder");
        let store = Store::open(folder.path()).expect("a store");
        for name in ["", "..", "a/b", "latest", ".hidden", "two words"] {
            let error = store.create_run(name, 1, noon()).expect_err(name);
            assert!(matches!(error, StoreError::BadName { .. }), "{name}: {error}");
        }
    }
}
