//! What earlier releases have stored, in today's form. No other module knows these releases.
//!
//! A stored JSON file has the key `format`. Releases up to 0.5.0 wrote none, which counts as format 0. Every reader passes the text
//! through [`File::current`] first. No file is rewritten to convert it.
//!
//! To change the form of a released file, raise [`FORMAT`], and add a step to `File::convert`.
//!
//! | module | content |
//! |---|---|
//! | `plan` | `plan.json` and `faults.jsonl` |
//! | `results` | `results.json` |
//! | `night` | `summary.json`, and the runs and attempts of a night |
//! | `tuning` | `tune.json` |
//! | `campaign_file` | the old keys of a campaign file |
//! | `signatures` | the old names of failures, in `known-failures.txt`, in the memory of nights and in stored runs |

pub mod campaign_file;
mod night;
mod plan;
mod results;
mod signatures;
mod tuning;

use std::path::Path;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::{Map, Value};

use crate::store::StoreError;
pub(crate) use plan::ledger_line;
pub use signatures::{KnownFailures, OldName, first_wording, known_failures, was_called};

/// The format of the files that this program writes.
pub const FORMAT: u64 = 1;

/// The field `format` of a stored type. It is written as [`FORMAT`], and only [`File::current`] reads it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Format;

/// The kinds of JSON files that have a format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum File {
    /// `plan.json` of a run.
    Plan,
    /// `results.json` of a run.
    Results,
    /// `summary.json` of a night.
    Night,
    /// A file in `cells/` of a night.
    Entry,
    /// A file in `attempts/` of a night.
    Attempt,
    /// `tune.json`.
    Tuning,
}

type Object = Map<String, Value>;

impl Serialize for Format {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u64(FORMAT)
    }
}

impl File {
    /// The content of the file at `path`.
    ///
    /// # Errors
    /// If the file is missing, damaged, or of a later format.
    pub fn read<T: DeserializeOwned>(self, path: &Path) -> Result<T, StoreError> {
        let text = std::fs::read(path).map_err(|error| StoreError::Read(path.into(), error.into()))?;
        let text = self.current(path, text)?;
        serde_json::from_slice(&text).map_err(|error| StoreError::Read(path.into(), error.into()))
    }

    /// The `text` of the file at `path` in today's format. A text that is no JSON object stays as it is, so that its parser names the place.
    ///
    /// # Errors
    /// If the file is of a later format.
    pub fn current(self, path: &Path, text: Vec<u8>) -> Result<Vec<u8>, StoreError> {
        if format_of(path, &text)? == FORMAT {
            return Ok(text);
        }
        let Ok(Value::Object(mut file)) = serde_json::from_slice(&text) else { return Ok(text) };
        self.convert(&mut file, path);
        file.insert("format".into(), FORMAT.into());
        Ok(format!("{:#}", Value::Object(file)).into_bytes())
    }

    /// The step from format 0 to format 1.
    fn convert(self, file: &mut Object, path: &Path) {
        match self {
            File::Plan => plan::convert(file),
            File::Results => results::convert(file, path),
            File::Night => night::convert_summary(file),
            File::Entry => night::convert_entry(file),
            File::Attempt => objects(file, "runs").for_each(night::convert_entry),
            File::Tuning => tuning::convert(file),
        }
    }
}

/// For code that is about to replace or delete a file without reading it. A missing or damaged file passes.
///
/// # Errors
/// If the file is of a later format.
pub fn refuse_later(path: &Path) -> Result<(), StoreError> {
    format_of(path, &std::fs::read(path).unwrap_or_default()).map(drop)
}

fn format_of(path: &Path, text: &[u8]) -> Result<u64, StoreError> {
    #[derive(Deserialize)]
    struct Head {
        format: u64,
    }
    // serde would also read a list as a struct.
    let is_object = text.trim_ascii_start().starts_with(b"{");
    match serde_json::from_slice(text).ok().filter(|_| is_object).map_or(0, |Head { format }| format) {
        format if format > FORMAT => Err(StoreError::LaterFormat(path.into(), format)),
        format => Ok(format),
    }
}

/// The object at this key, or the objects in its list. A damaged file can have any type there.
fn objects<'o>(parent: &'o mut Object, key: &str) -> impl Iterator<Item = &'o mut Object> + use<'o> {
    let values = match parent.get_mut(key) {
        Some(Value::Array(values)) => values.as_mut_slice(),
        Some(value) => std::slice::from_mut(value),
        None => &mut [],
    };
    values.iter_mut().filter_map(Value::as_object_mut)
}

/// Some releases wrote both keys. Then the new one counts.
fn rename(object: &mut Object, old: &str, new: &str) {
    if let Some(value) = object.remove(old) {
        object.entry(new).or_insert(value);
    }
}

/// The value at this key. It is `null` if the key is missing.
fn at<'o>(object: &'o Object, key: &str) -> &'o Value {
    object.get(key).unwrap_or(&Value::Null)
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const FILES: [File; 6] =
        [File::Plan, File::Results, File::Night, File::Entry, File::Attempt, File::Tuning];

    pub(super) fn converted(file: File, old: &Value) -> Value {
        let text = file.current(Path::new("gone/file.json"), old.to_string().into_bytes()).expect("a format");
        serde_json::from_slice(&text).expect("JSON")
    }

    #[test]
    fn todays_format_is_not_converted_and_a_later_one_is_refused_in_one_line() {
        for file in FILES {
            let today = json!({"format": Format, "quiet": "1s", "cause": {}});
            assert_eq!(converted(file, &today), today);
            let later = json!({"format": FORMAT + 1}).to_string().into_bytes();
            let error = file.current(Path::new("a.json"), later).expect_err("a later format").to_string();
            assert!(error.starts_with("`a.json` has format 2,") && !error.contains('\n'), "{error}");
        }
    }

    #[test]
    fn a_value_of_a_wrong_type_is_left_to_the_parser() {
        let keys = "schedule options time_limit checkers entries facts cause before setup failures remembered runs candidates";
        for wrong in
            [json!(5), json!("text"), json!([[], 5, {}]), json!({"a": 5, "symptoms": [5], "causes": 5})]
        {
            let damaged = Value::from_iter(keys.split(' ').map(|key| (key, wrong.clone())));
            for file in FILES {
                assert_eq!(converted(file, &damaged)["format"], FORMAT);
                assert_eq!(converted(file, &json!([wrong])), json!([wrong]));
            }
        }
    }
}
