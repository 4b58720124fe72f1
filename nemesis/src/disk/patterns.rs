//! The pattern of a file: its path without numbers and random parts. All snapshots of a program have one pattern, such as `snap/*.snap`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// A folder with more patterns than this has random names that were not recognized. Further ones keep only their extension.
const IN_FOLDER_MAX: usize = 24;
/// Beyond this number of folders, all files have one pattern.
const FOLDERS_MAX: usize = 64;

/// The patterns that were given out so far, by folder. Their number is bounded, whatever names a program uses.
#[derive(Debug, Default)]
pub(super) struct Patterns(BTreeMap<String, BTreeSet<String>>);

impl Patterns {
    /// The pattern of a path that is relative to the data folder.
    pub(super) fn of(&mut self, path: &Path) -> String {
        let pattern = without_variables(&path.to_string_lossy());
        if pattern.is_empty() {
            return ".".into();
        }
        let (folder, name) = pattern.split_at(pattern.rfind('/').map_or(0, |slash| slash + 1));
        if self.0.len() >= FOLDERS_MAX && !self.0.contains_key(folder) {
            return "*/*".into();
        }
        let names = self.0.entry(folder.into()).or_default();
        // A short hexadecimal number may have no digit: `log.dcf` follows `log.d9a`.
        let numbered = format!("{}*", name.trim_end_matches(|letter: char| letter.is_ascii_hexdigit()));
        if numbered.ends_with(".*") && names.contains(&numbered) && !names.contains(name) {
            return format!("{folder}{numbered}");
        }
        if names.len() < IN_FOLDER_MAX || names.contains(name) {
            names.insert(name.into());
            return pattern;
        }
        let extension = name.rfind('.').map(|dot| &name[dot..]);
        let is_known = |extension: &&str| names.iter().any(|name| name.ends_with(extension));
        format!("{folder}*{}", extension.filter(is_known).unwrap_or_default())
    }
}

/// The text with `*` in place of each part that varies.
fn without_variables(text: &str) -> String {
    let mut pattern = String::new();
    let mut follows_temporary = false;
    for piece in text.split_inclusive(|letter: char| !letter.is_ascii_alphanumeric()) {
        let word = piece.trim_end_matches(|letter: char| !letter.is_ascii_alphanumeric());
        let separator = &piece[word.len()..];
        // As `mktemp` and the libraries for temporary files name them: `tmp.XyZabc`, `.tmpAbcdef`.
        let is_suffix =
            |suffix: &str| suffix.len() >= 6 && !suffix.bytes().all(|byte| byte.is_ascii_lowercase());
        if word.strip_prefix("tmp").is_some_and(is_suffix) {
            pattern += "tmp*";
        } else if is_number(word) || is_random(word) || (follows_temporary && is_suffix(word)) {
            pattern.push('*');
        } else {
            pattern.extend(word.chars().map(|letter| if letter.is_ascii_digit() { '*' } else { letter }));
        }
        follows_temporary = ["tmp", "temp"].contains(&word) && separator != "/";
        pattern += separator;
    }
    for several in ["**", "*-*"] {
        while pattern.contains(several) {
            pattern = pattern.replace(several, "*");
        }
    }
    pattern
}

/// Whether a word is a decimal or hexadecimal number. A short one needs a digit, because `db` is a name.
fn is_number(word: &str) -> bool {
    word.bytes().all(|byte| byte.is_ascii_hexdigit())
        && (word.len() >= 4 || word.bytes().any(|byte| byte.is_ascii_digit()))
}

/// Whether a word changes between letters and digits, or to capitals, more often than a name does.
fn is_random(word: &str) -> bool {
    let changes = |pair: &&[u8]| {
        pair[0].is_ascii_digit() != pair[1].is_ascii_digit()
            || (pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase())
    };
    word.len() >= 6 && word.as_bytes().windows(2).filter(changes).count() >= (word.len() / 4).max(2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_random_parts_are_taken_out() {
        for (path, expected) in [
            ("", "."),
            ("member/snap/db", "member/snap/db"),
            ("member/snap/0000000000000002-00000000000186a1.snap", "member/snap/*.snap"),
            ("member/snap/tmp123456789", "member/snap/tmp*"),
            ("version-2/log.10000000a", "version-*/log.*"),
            ("journal/WiredTigerLog.0000000001", "journal/WiredTigerLog.*"),
            ("snapshots/2-17-1700000000000.tmp/state.bin", "snapshots/*.tmp/state.bin"),
            ("3f2504e0-abcd-41d3-9a0c-0305e82c3301.json", "*.json"),
            ("segment17", "segment*"),
            (".tmpAbcdef", ".tmp*"),
            ("tmp.XYzabc", "tmp.*"),
            ("state.x7Kp2q", "state.*"),
            ("tmp/MANIFEST", "tmp/MANIFEST"),
            ("größe", "größe"),
        ] {
            assert_eq!(Patterns::default().of(Path::new(path)), expected);
        }
    }

    #[test]
    fn a_hexadecimal_number_without_a_digit_is_known_by_its_neighbours() {
        let mut patterns = Patterns::default();
        let all = ["log.d9a", "log.dcf", "raft.db"].map(|path| patterns.of(Path::new(path)));
        assert_eq!(all, ["log.*", "log.*", "raft.db"]);
    }

    #[test]
    fn random_names_that_look_like_words_have_a_bounded_number_of_patterns() {
        let mut patterns = Patterns::default();
        let words = ('g'..='z').flat_map(|one| ('g'..='z').map(move |two| format!("keys/{one}{two}.value")));
        let all: BTreeSet<String> = words.map(|path| patterns.of(Path::new(&path))).collect();
        assert_eq!(all.len(), IN_FOLDER_MAX + 1);
        assert!(all.contains("keys/*.value"), "{all:?}");
    }
}
