//! The results of finished tasks, each under the key of its task. A batch resumes from them.
//!
//! Each result names the build of rafture that made it. A result of another build still counts, with a warning: it may have
//! taken hours, and shards can come from machines with different builds.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, Mutex, Once};

use rafture_reports::store::replace;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::workers::NO_PANIC;

/// The checksum of this program. A version or a commit would miss a patch that someone tries out.
pub(super) static BUILD: LazyLock<Option<String>> = LazyLock::new(|| {
    // Unlike the path of the program, this link is still right after a rebuild.
    let mut program = flate2::CrcReader::new(File::open("/proc/self/exe").ok()?);
    io::copy(&mut program, &mut io::sink()).ok()?;
    Some(format!("{:08x}", program.crc().sum()))
});

pub(super) struct Journal<R> {
    path: PathBuf,
    layout: Layout<R>,
    results: Mutex<BTreeMap<String, Stamped<R>>>,
}

/// How the results lie on disk. All three forms are released, and scripts may read them.
pub(super) enum Layout<R> {
    /// `KEY.json` in a folder. A damaged file is an error, because it could hide a failed run.
    Cells,
    /// `KEY/attempt.json` in a folder. A task that is not finished has only its log there.
    Attempts,
    /// One file with a line for each result. The function gives the key of a result.
    Lines(fn(&R) -> String),
}

#[derive(Serialize, Deserialize)]
struct Stamped<R> {
    #[serde(flatten)]
    result: R,
    /// Releases up to 0.2.0 did not write it.
    #[serde(skip_serializing_if = "Option::is_none")]
    build: Option<String>,
}

impl<R: Clone + Serialize + DeserializeOwned> Journal<R> {
    /// Reads the results at `path`, which need not exist yet.
    pub(super) fn open(path: PathBuf, layout: Layout<R>) -> Result<Journal<R>, Error> {
        let results = match layout {
            Layout::Cells => {
                let read = |key: &str| Ok((key.to_owned(), read_json(&path.join(format!("{key}.json")))?));
                let files = names(&path);
                let keys = files.iter().filter_map(|name| name.strip_suffix(".json"));
                keys.map(read).collect::<Result<_, Error>>()?
            }
            Layout::Attempts => {
                let read = |key: &str| read_json(&path.join(key).join("attempt.json")).ok();
                names(&path).iter().filter_map(|key| Some((key.clone(), read(key)?))).collect()
            }
            Layout::Lines(key) => {
                let text = fs::read(&path).unwrap_or_default();
                // A full disk can truncate the last line. Its task is made again, and needs a line of its own.
                let is_truncated = text.last().is_some_and(|&last| last != b'\n');
                // An empty write shows, before the first long task, whether results can be stored.
                append(&path, if is_truncated { "\n" } else { "" })?;
                let lines = text.split(|&byte| byte == b'\n');
                let results = lines.filter_map(|line| serde_json::from_slice::<Stamped<R>>(line).ok());
                results.map(|stamped| (key(&stamped.result), stamped)).collect()
            }
        };
        Ok(Journal { path, layout, results: Mutex::new(results) })
    }

    /// The result of a task, with a warning if another build made it.
    pub(super) fn get(&self, key: &str) -> Option<R> {
        let results = self.results.lock().expect(NO_PANIC);
        let Stamped { result, build } = results.get(key)?;
        check_build(build.as_ref(), &self.path);
        Some(result.clone())
    }

    pub(super) fn all(&self) -> Vec<R> {
        self.results.lock().expect(NO_PANIC).values().map(|stamped| stamped.result.clone()).collect()
    }

    pub(super) fn put(&self, key: String, result: R) -> Result<(), Error> {
        self.store(key, Stamped { result, build: BUILD.clone() })
    }

    /// Copies the results that only `other` has. They keep their build.
    pub(super) fn merge(&self, other: Journal<R>) -> Result<(), Error> {
        let mut missing = other.results.into_inner().expect(NO_PANIC);
        missing.retain(|key, _| !self.results.lock().expect(NO_PANIC).contains_key(key));
        missing.into_iter().try_for_each(|(key, stamped)| self.store(key, stamped))
    }

    fn store(&self, key: String, stamped: Stamped<R>) -> Result<(), Error> {
        match self.layout {
            Layout::Cells => write_json(&self.path.join(format!("{key}.json")), &stamped)?,
            Layout::Attempts => write_json(&self.path.join(&key).join("attempt.json"), &stamped)?,
            Layout::Lines(_) => append(&self.path, &format!("{}\n", serde_json::json!(stamped)))?,
        }
        self.results.lock().expect(NO_PANIC).insert(key, stamped);
        Ok(())
    }
}

/// Warns if a result in `place` is from another build. One warning is enough for a whole command.
pub(super) fn check_build(build: Option<&String>, place: &Path) {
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
pub(super) fn write(path: &Path, text: &str) -> Result<(), Error> {
    replace(path, text.as_bytes()).map_err(unwritable(path))
}

/// The error of a failed write to `path`, for `map_err`.
pub(super) fn unwritable(path: &Path) -> impl Fn(io::Error) -> Error {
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
    fn each_released_layout_opens_and_keeps_its_old_results_beside_new_ones() {
        for (number, file) in ["in/1.json", "in/1/attempt.json", "in"].into_iter().enumerate() {
            let folder = tempfile::tempdir().expect("a folder");
            let open = |name: &str| {
                let lines = Layout::Lines(|result: &Value| result["seed"].to_string());
                let layout = [Layout::Cells, Layout::Attempts, lines].into_iter().nth(number);
                Journal::open(folder.path().join(name), layout.expect("a layout")).expect(file)
            };
            write(&folder.path().join(file), r#"{"seed":1}"#).expect("a file");
            open("in").put("2".into(), json!({ "seed": 2 })).expect("a file");
            open("out").merge(open("in")).expect("a copy");

            let merged = open("out");
            assert_eq!(merged.all(), [json!({ "seed": 1 }), json!({ "seed": 2 })], "{file}");
            let results = merged.results.into_inner().expect(NO_PANIC);
            assert!(results["1"].build.is_none() && results["2"].build.is_some(), "{file}");
        }
    }

    #[test]
    fn a_damaged_cell_is_an_error() {
        let folder = tempfile::tempdir().expect("a folder");
        write(&folder.path().join("7.json"), "{").expect("a file");
        let opened = Journal::<Value>::open(folder.path().to_owned(), Layout::Cells);
        assert!(opened.is_err_and(|error| error.to_string().contains("7.json:1:1")));
    }
}
