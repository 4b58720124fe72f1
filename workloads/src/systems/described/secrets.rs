//! `{env-NAME}`: a value that a description takes from the environment, such as a password.
//!
//! The values are put into the strings of the file before its keys are read, so every key can have one. This process remembers them, so
//! that all text that it prints or stores can be masked.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{LazyLock, Mutex};

use regex::Regex;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// A shorter value would also be found in unrelated data, and masking would damage that.
const LENGTH_MIN: usize = 6;
/// Quoting makes at most about this many bytes of one.
const GROWTH_MAX: usize = 16;
/// What ends a text that rafture has cut off.
const CUT: &str = "…";
const NO_PANIC: &str = "no panic with the lock";

static PLACEHOLDER: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"\{env-([A-Za-z_][A-Za-z0-9_]*)\}").expect("a pattern"));
/// All values that this process has read.
static KNOWN: Mutex<Secrets> = Mutex::new(Secrets(BTreeMap::new()));

/// The values that must not be shown, each with a pattern for its spellings.
#[derive(Debug, Default, Clone)]
pub struct Secrets(BTreeMap<String, regex::bytes::Regex>);

impl Secrets {
    /// The values of all descriptions that this process has read.
    pub fn known() -> Secrets {
        KNOWN.lock().expect(NO_PANIC).clone()
    }

    /// The values of one description.
    ///
    /// # Errors
    /// If a variable is missing, or its value cannot be masked.
    pub fn of(description: &str) -> Result<Secrets, String> {
        parse(description).map(|(_, secrets)| secrets).map_err(|(_, message)| message)
    }

    /// Whether there is nothing to mask.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The length of the longest spelling, in bytes.
    pub fn longest(&self) -> usize {
        GROWTH_MAX * self.0.keys().map(String::len).max().unwrap_or(0)
    }

    /// Whether a value has this word, in any case of its letters.
    pub fn have_word(&self, word: &str) -> bool {
        self.0.keys().any(|secret| secret.to_lowercase().contains(word))
    }

    /// The places of the values in these bytes.
    pub fn find(&self, bytes: &[u8]) -> Vec<Range<usize>> {
        self.0.values().flat_map(|pattern| pattern.find_iter(bytes).map(|found| found.range())).collect()
    }

    /// The text with a `*` for each byte of a value, and of its start where the text was cut off.
    pub fn mask<'t>(&self, text: &'t str) -> Cow<'t, str> {
        let mut places = self.find(text.as_bytes());
        for secret in self.0.keys() {
            for (end, _) in text.match_indices(CUT) {
                let mut starts = (3..secret.len()).rev().filter_map(|length| secret.get(..length));
                places.extend(
                    starts.find(|start| text[..end].ends_with(start)).map(|start| end - start.len()..end),
                );
            }
        }
        if places.is_empty() {
            return text.into();
        }
        let mut bytes = text.as_bytes().to_vec();
        for place in places {
            bytes[place].fill(b'*');
        }
        String::from_utf8(bytes).expect("whole characters were replaced").into()
    }

    /// Logs and our own files quote a value for JSON, a shell or a URL, also several times over.
    fn add(&mut self, value: &str) -> Result<(), regex::Error> {
        let spellings = |letter: char| {
            if letter.is_ascii_alphanumeric() {
                return letter.to_string();
            }
            let (plain, code) = (letter.to_string(), u32::from(letter));
            let in_url = String::from_iter(plain.bytes().map(|byte| format!("%(?:{byte:02X}|{byte:02x})")));
            format!(r"(?:\\*{}|{in_url}|\\+u(?:{code:04x}|{code:04X}))", regex::escape(&plain))
        };
        let pattern = Vec::from_iter(value.chars().map(spellings)).join(r#"['"\\]*"#);
        self.0.insert(value.to_owned(), regex::bytes::Regex::new(&pattern)?);
        Ok(())
    }
}

/// The tables of a description, with the values of the environment in its strings. An error has its offset in `text`.
pub(super) fn parse(text: &str) -> Result<(Spanned<DeTable<'_>>, Secrets), (usize, String)> {
    let mut table = DeTable::parse(text).map_err(|error| problem(&error))?;
    let mut secrets = Secrets::default();
    table.get_mut().iter_mut().try_for_each(|(_, value)| fill(value, text, &mut secrets))?;
    KNOWN.lock().expect(NO_PANIC).0.extend(secrets.0.clone());
    Ok((table, secrets))
}

/// The offset of an error, and its message in one line.
pub(super) fn problem(error: &toml::de::Error) -> (usize, String) {
    (error.span().map_or(0, |span| span.start), Vec::from_iter(error.message().lines()).join(", "))
}

fn fill(value: &mut Spanned<DeValue<'_>>, file: &str, secrets: &mut Secrets) -> Result<(), (usize, String)> {
    let offset = value.span().start;
    match value.get_mut() {
        DeValue::Table(table) => table.iter_mut().try_for_each(|(_, value)| fill(value, file, secrets)),
        DeValue::Array(values) => values.iter_mut().try_for_each(|value| fill(value, file, secrets)),
        DeValue::String(text) => {
            let written = text.to_string();
            for (placeholder, [name]) in PLACEHOLDER.captures_iter(&written).map(|found| found.extract()) {
                let secret = checked(name, std::env::var(name).ok(), file).map_err(|why| (offset, why))?;
                *text = text.replace(placeholder, &secret).into();
                secrets
                    .add(&secret)
                    .map_err(|_| (offset, format!("`{name}` is too long (hint: put it into a file)")))?;
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

fn checked(name: &str, value: Option<String>, file: &str) -> Result<String, String> {
    let value = value.filter(|value| !value.is_empty());
    let value = value.ok_or_else(|| format!("the environment has no `{name}` (hint: export {name}=…)"))?;
    let why = if value.len() < LENGTH_MIN || !value.contains(char::is_alphabetic) {
        format!("it needs {LENGTH_MIN} characters, with a letter")
    } else if value.contains(char::is_control) {
        "it has a line break or another control character".to_owned()
    } else if file.contains(&value) {
        "it is in the description too".to_owned()
    } else {
        return Ok(value);
    };
    Err(format!("`{name}` cannot be kept out of stored files: {why} (hint: use a random password)"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_masked_in_each_spelling() {
        let mut secrets = Secrets::default();
        secrets.add(r#"pa"s'/wd"#).expect("a pattern");
        for text in [
            r#"pa"s'/wd"#,
            r#"pa\"s'/wd"#,
            r#"pa\\\"s'/wd"#,
            r#"pa"s'\''/wd"#,
            "pa%22s%27%2Fwd",
            r"pa\u0022s'\/wd",
        ] {
            assert_eq!(secrets.mask(&format!("é {text}.")), format!("é {}.", "*".repeat(text.len())));
        }
        assert_eq!(secrets.mask("pa s wd… pa\"s…"), "pa s wd… ****…");
    }

    #[test]
    fn a_value_that_cannot_be_masked_is_refused_without_showing_it() {
        let check = |value: &str| checked("KEY", Some(value.into()), "user = 'postgres'");
        for value in ["", "ab1", "12345678", "two\nlines", "postgres"] {
            let error = check(value).expect_err(value);
            assert!(error.contains("`KEY`") && (value.is_empty() || !error.contains(value)), "{error}");
        }
        assert_eq!(check("hunter2").as_deref(), Ok("hunter2"));
    }
}
