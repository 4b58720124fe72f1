//! The folder of one run: atomic writes, and parsers for its files.

use std::error::Error;
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use super::StoreError;
use crate::fault::{self, FaultSpan};
use crate::migrate::{self, File};
use crate::results::Results;

/// The folder of a run has at least one of these files. The first one is written before the cluster starts.
const MARKS: [&str; 3] = ["plan.json", "history.jsonl", "results.json"];

/// The folder of one run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunFolder {
    path: PathBuf,
}

impl RunFolder {
    /// Opens a stored run. `path` is its folder, or a link such as `runs/latest`.
    pub fn open(path: impl AsRef<Path>) -> Result<RunFolder, StoreError> {
        let given = path.as_ref();
        let not_a_run = |why: String| StoreError::NotARun(given.to_path_buf(), why);
        let path = given.canonicalize().map_err(|error| not_a_run(error.to_string()))?;
        if !path.is_dir() {
            return Err(not_a_run("it is not a folder".to_owned()));
        }
        if !is_run(&path) {
            return Err(not_a_run(format!("it has none of `{}`", MARKS.join("`, `"))));
        }
        Ok(RunFolder { path })
    }

    /// A folder that exists. It may still be empty.
    pub(crate) fn at(path: PathBuf) -> RunFolder {
        RunFolder { path }
    }

    /// The path of the folder.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The name of the folder: `20260724T091502-7`.
    pub fn name(&self) -> String {
        self.path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default()
    }

    /// Writes `file`, a path inside the run's folder. A reader sees either the old or the new content, never a part.
    pub fn write_atomic(&self, file: &str, bytes: &[u8]) -> Result<(), StoreError> {
        let path = self.path.join(file);
        replace(&path, bytes).map_err(|source| StoreError::Write(path, source))
    }

    /// Removes `file` if it exists.
    pub fn remove(&self, file: &str) -> Result<(), StoreError> {
        let path = self.path.join(file);
        match std::fs::remove_file(&path) {
            Err(source) if source.kind() != io::ErrorKind::NotFound => Err(StoreError::Write(path, source)),
            _ => Ok(()),
        }
    }

    /// The text of `file`.
    pub fn read(&self, file: &str) -> Result<String, StoreError> {
        self.parsed(file, |text| Ok::<_, io::Error>(text.to_owned()))
    }

    /// The parsed `results.json`.
    pub fn results(&self) -> Result<Results, StoreError> {
        File::Results.read(&self.path.join("results.json"))
    }

    /// `plan.json`, whose type belongs to the program.
    pub fn plan(&self) -> Result<serde_json::Value, StoreError> {
        File::Plan.read(&self.path.join("plan.json"))
    }

    /// Whether a later rafture has made the run. Nothing is known about such a run, so nothing may change it.
    pub fn is_of_later_format(&self) -> bool {
        ["plan.json", "results.json"].iter().any(|file| migrate::refuse_later(&self.path.join(file)).is_err())
    }

    /// The faults of `faults.jsonl`.
    pub fn faults(&self) -> Result<Vec<FaultSpan>, StoreError> {
        self.parsed("faults.jsonl", fault::parse_ledger)
    }

    fn parsed<T, E: Error + Send + Sync + 'static>(
        &self,
        file: &str,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Result<T, StoreError> {
        let path = self.path.join(file);
        let text = std::fs::read_to_string(&path).map_err(Into::into);
        let parsed = text.and_then(|text| parse(&text).map_err(Into::into));
        parsed.map_err(|source| StoreError::Read(path, source))
    }
}

/// Whether the folder has a file that only runs have.
pub(crate) fn is_run(folder: &Path) -> bool {
    MARKS.iter().any(|mark| folder.join(mark).exists())
}

/// The names of the subfolders, without links and hidden folders. The link `latest` would count a run twice, and other links could lead
/// out of the store.
pub(crate) fn subfolders(folder: &Path) -> io::Result<Vec<String>> {
    let entries = std::fs::read_dir(folder)?.flatten();
    let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    // Names that are not UTF-8 are ignored, because the store never creates them.
    let names = folders.filter_map(|entry| entry.file_name().into_string().ok());
    Ok(names.filter(|name| !name.starts_with('.')).collect())
}

/// Writes a file atomically: a reader sees either the old or the new content, never a part. Creates its folder if needed.
///
/// # Errors
/// If the file cannot be written.
pub fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let parent = path.parent().unwrap_or(Path::new("."));
    std::fs::create_dir_all(parent)?;
    // Temporary files are private by default. A report has the usual permissions, so that colleagues can read it.
    let mut file = tempfile::Builder::new()
        .prefix(".writing-")
        .permissions(std::fs::Permissions::from_mode(0o666))
        .tempfile_in(parent)?;
    file.write_all(bytes)?;
    file.persist(path)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_replaces_the_file_and_leaves_no_temporary_file() {
        let folder = tempfile::tempdir().expect("a temp folder");
        let run = RunFolder::at(folder.path().to_path_buf());
        for text in ["first", "second"] {
            run.write_atomic("plots/latency.svg", text.as_bytes()).expect("a write");
        }
        assert_eq!(run.read("plots/latency.svg").expect("a read"), "second");
        let files = std::fs::read_dir(folder.path().join("plots")).expect("a folder").count();
        assert_eq!(files, 1);
    }

    #[test]
    fn a_folder_without_a_run_is_refused_with_a_reason() {
        let folder = tempfile::tempdir().expect("a temp folder");
        let error = RunFolder::open(folder.path()).expect_err("an empty folder").to_string();
        assert!(error.contains("it has none of `plan.json`"), "{error}");
        let missing = RunFolder::open(folder.path().join("gone")).expect_err("nothing there");
        assert!(matches!(missing, StoreError::NotARun { .. }), "{missing}");
    }
}
