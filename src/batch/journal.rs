//! The results of finished tasks, each under the key of its task. A batch resumes from them.
//!
//! Each result names the build of rafture that made it. A result of another build still counts, with a warning: it may have
//! taken hours, and shards can come from machines with different builds.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, Mutex, Once};

use rafture_reports::migrate::{self, Format};
use rafture_reports::store::replace;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::workers::NO_PANIC;
use rafture_runner::run::build::checksum;

/// The checksum of this program. A version or a commit would miss a patch that someone tries out.
// Unlike the path of the program, this link is still right after a rebuild.
pub static BUILD: LazyLock<Option<String>> = LazyLock::new(|| checksum(Path::new("/proc/self/exe")));

/// The results of one batch.
pub struct Journal<R> {
    path: PathBuf,
    layout: Layout<R>,
    /// The results of `Layout::Lines`. The others stay on disk, so that a long night does not grow in memory.
    lines: Mutex<BTreeMap<String, Stamped<R>>>,
}

/// How the results lie on disk. Scripts may read all three forms.
pub enum Layout<R> {
    /// The runs of a night, as `KEY.json` in a folder. A damaged file is an error, because it could hide a failed run.
    Cells,
    /// `KEY/attempt.json` in a folder. A task that is not finished has only its log there.
    Attempts,
    /// One file with a line for each result. The function gives the key of a result.
    Lines(fn(&R) -> String),
}

#[derive(Clone, Serialize, Deserialize)]
struct Stamped<R> {
    #[serde(skip_deserializing)]
    format: Format,
    #[serde(flatten)]
    result: R,
    /// `None` if it is not known.
    #[serde(skip_serializing_if = "Option::is_none")]
    build: Option<String>,
}

impl<R: Clone + Serialize + DeserializeOwned> Journal<R> {
    /// Opens the results at `path`, which need not exist yet.
    pub fn open(path: PathBuf, layout: Layout<R>) -> Result<Journal<R>, Error> {
        let mut lines = BTreeMap::new();
        if let Layout::Lines(key) = layout {
            let text = fs::read(&path).unwrap_or_default();
            // A full disk can truncate the last line. Its task is made again, and needs a line of its own.
            let is_truncated = text.last().is_some_and(|&last| last != b'\n');
            // An empty write shows, before the first long task, whether results can be stored.
            append(&path, if is_truncated { "\n" } else { "" })?;
            let parse = |line| serde_json::from_slice::<Stamped<R>>(line).ok();
            let results = text.split(|&byte| byte == b'\n').filter_map(parse);
            lines.extend(results.map(|stamped| (key(&stamped.result), stamped)));
        }
        let journal = Journal { path, layout, lines: Mutex::new(lines) };
        // A damaged file must show before the first task, too.
        journal.keys().iter().try_for_each(|key| journal.read(key).map(drop))?;
        Ok(journal)
    }

    /// The result of a task if it is readable, with a warning if another build made it.
    pub fn get(&self, key: &str) -> Option<R> {
        let Stamped { result, build, .. } = self.read(key).ok()??;
        check_build(build.as_ref(), &self.path);
        Some(result)
    }

    /// All results, in the order of their keys.
    pub fn all(&self) -> Result<Vec<R>, Error> {
        let found = self.keys().into_iter().filter_map(|key| self.read(&key).transpose());
        found.map(|stamped| Ok(stamped?.result)).collect()
    }

    /// Stores the result of a task.
    pub fn put(&self, key: String, result: R) -> Result<(), Error> {
        self.store(key, Stamped { format: Format, result, build: BUILD.clone() })
    }

    /// The same for a result that another build may have made.
    pub(super) fn put_copy(&self, key: String, result: R) -> Result<(), Error> {
        self.store(key, Stamped { format: Format, result, build: None })
    }

    fn keys(&self) -> Vec<String> {
        match self.layout {
            Layout::Cells => names(&self.path)
                .iter()
                .filter_map(|name| name.strip_suffix(".json"))
                .map(Into::into)
                .collect(),
            Layout::Attempts => names(&self.path),
            Layout::Lines(_) => self.lines.lock().expect(NO_PANIC).keys().cloned().collect(),
        }
    }

    fn file(&self, key: &str) -> PathBuf {
        match self.layout {
            Layout::Cells => self.path.join(format!("{key}.json")),
            Layout::Attempts => self.path.join(key).join("attempt.json"),
            Layout::Lines(_) => self.path.clone(),
        }
    }

    fn read(&self, key: &str) -> Result<Option<Stamped<R>>, Error> {
        let file = self.file(key);
        match self.layout {
            Layout::Cells if matches!(file.try_exists(), Ok(false)) => Ok(None),
            Layout::Cells => Ok(Some(migrate::File::Entry.read(&file)?)),
            Layout::Attempts => Ok(read_json(&file).ok()),
            Layout::Lines(_) => Ok(self.lines.lock().expect(NO_PANIC).get(key).cloned()),
        }
    }

    fn store(&self, key: String, stamped: Stamped<R>) -> Result<(), Error> {
        let Layout::Lines(_) = self.layout else { return write_json(&self.file(&key), &stamped) };
        append(&self.path, &format!("{}\n", serde_json::json!(stamped)))?;
        self.lines.lock().expect(NO_PANIC).insert(key, stamped);
        Ok(())
    }
}

/// Warns if a result in `place` is from another build. One warning is enough for a whole command.
pub fn check_build(build: Option<&String>, place: &Path) {
    static WARNING: Once = Once::new();
    if build != BUILD.as_ref() {
        let problem = format!("results in `{}` are from another build of rafture", place.display());
        let hint = "(hint: to measure only this build, use another `--store`)";
        WARNING.call_once(|| tracing::warn!("warning: {problem}, and still count {hint}"));
    }
}

/// Sorted names of the files in a folder, without the link `latest`. Empty if the folder does not exist.
pub(super) fn names(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    let mut names: Vec<String> = names.filter(|name| name != "latest").collect();
    names.sort();
    names
}

pub(super) fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T, Error> {
    let text = fs::read(path).map_err(|source| Error::UnreadableFile(path.to_owned(), source, ""))?;
    serde_json::from_slice(&text).map_err(|error| Error::invalid_json(path.to_owned(), &error))
}

pub(super) fn write_json(path: &Path, value: &impl Serialize) -> Result<(), Error> {
    write(path, &(serde_json::to_string_pretty(value).expect("plain data") + "\n"))
}

/// Replaces a file atomically, so that neither a kill nor a reader sees half of it. Makes its folder if needed.
pub fn write(path: &Path, text: &str) -> Result<(), Error> {
    replace(path, text.as_bytes()).map_err(unwritable(path))
}

/// The error of a failed write to `path`, for `map_err`.
pub fn unwritable(path: &Path) -> impl Fn(io::Error) -> Error {
    move |source| Error::UnwritableFile(path.to_owned(), source)
}

/// It is a single write, so the lines of several jobs do not mix.
fn append(path: &Path, text: &str) -> Result<(), Error> {
    let file = File::options().append(true).create(true).open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes())).map_err(unwritable(path))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn each_layout_keeps_results_without_a_build_beside_new_ones() {
        for (number, file) in ["in/1.json", "in/1/attempt.json", "in"].into_iter().enumerate() {
            let folder = tempfile::tempdir().expect("a folder");
            let open = |name: &str| {
                let lines = Layout::Lines(|result: &Value| result["seed"].to_string());
                let layout = [Layout::Cells, Layout::Attempts, lines].into_iter().nth(number);
                Journal::open(folder.path().join(name), layout.expect("a layout")).expect(file)
            };
            write(&folder.path().join(file), r#"{"seed":1}"#).expect("a file");
            open("in").put("2".into(), json!({ "seed": 2 })).expect("a file");

            let both = open("in");
            let seeds = both.all().expect(file).into_iter().map(|mut result| result["seed"].take());
            assert_eq!(Vec::from_iter(seeds), [1, 2], "{file}");
            let build = |key| both.read(key).expect(file).expect("a result").build;
            assert!(build("1").is_none() && build("2").is_some(), "{file}");
        }
    }

    #[test]
    fn a_damaged_cell_is_an_error() {
        let folder = tempfile::tempdir().expect("a folder");
        let running = Journal::open(folder.path().to_owned(), Layout::Cells).expect("a journal");
        running.put("7".into(), json!({ "seed": 7 })).expect("a file");
        write(&folder.path().join("7.json"), "{").expect("a file");
        assert!(running.all().is_err(), "the journal has kept the result in memory");
        let opened = Journal::<Value>::open(folder.path().to_owned(), Layout::Cells);
        assert!(opened.is_err_and(|error| {
            error.to_string().contains("7.json`: EOF while parsing an object at line 1 column 1")
        }));
    }
}
