//! Cuts a file into functions and places, and decides which places a maintainer sees first.
//!
//! The order comes from names alone. It is a guess, so it never hides a place.

use crate::counts::{File, Line};
use crate::source::Code;

/// A path with one of these words belongs to the consensus layer,
const CONSENSUS: [&str; 3] = ["raft", "paxos", "consensus"];
/// or to the storage below it.
const STORAGE: [&str; 5] = ["wal", "snap", "storage", "filestore", "member"];
/// The steps that go wrong after faults. A word of a name counts if it begins with one of them.
const RECOVERY: [&str; 21] = [
    "snap", "restore", "recover", "repair", "replay", "truncat", "compact", "purge", "catchup", "conflict",
    "vote", "elect", "campaign", "term", "commit", "leader", "quorum", "append", "fsync", "corrupt", "cut",
];
/// A condition with one of these tests for an error.
const ERROR_TESTS: [&str; 7] =
    ["err != nil", "Err != nil", "Err(", "catch (", "catch(", ".is_err()", "errno"];
const ENDS: [&str; 8] =
    ["panic", "Panic", "Fatal", "unreachable!", "abort(", "assert", "throw new Illegal", "exit("];
const LOGS: [&str; 12] =
    ["log.", "Log.", "LOG.", "lg.", "logger.", "zap.", "debug", "Debug", "warn", "Warn", "info!", "error!"];
/// An error path has at most this many statements, apart from those that log.
const ERROR_PATH_LINES: usize = 2;

/// Some lines of one function, with their numbers. It is never empty.
#[derive(Clone)]
pub(crate) struct Part<'a> {
    /// That of the function. Empty before the first function of a file.
    pub(crate) name: &'a str,
    pub(crate) lines: Vec<(u32, &'a Line)>,
}

impl File<Line> {
    pub(crate) fn by_function(&self) -> impl Iterator<Item = Part<'_>> {
        let mut parts: Vec<(u32, Part<'_>)> = Vec::new();
        for (&number, line) in &self.lines {
            let (first, name) =
                self.functions.range(..=number).next_back().map_or((0, ""), |(first, name)| (*first, name));
            match parts.last_mut().filter(|(known, _)| *known == first) {
                Some((_, part)) => part.lines.push((number, line)),
                None => parts.push((first, Part { name, lines: vec![(number, line)] })),
            }
        }
        parts.into_iter().map(|(_, part)| part)
    }
}

impl<'a> Part<'a> {
    pub(crate) fn has_run(&self) -> bool {
        self.lines.iter().any(|(_, line)| line.has_run())
    }

    pub(crate) fn needs_faults(&self) -> bool {
        self.lines.iter().filter(|(_, line)| line.has_run()).all(|(_, line)| line.needs_faults())
    }

    /// Whether the name of its function speaks of recovery.
    pub(crate) fn is_recovery(&self) -> bool {
        names_recovery(self.name)
    }

    /// The stretches of lines that have the same key. Lines without a key are left out.
    pub(crate) fn stretches<K: PartialEq>(
        &self,
        key: impl Fn(u32, &'a Line) -> Option<K>,
    ) -> Vec<(K, Part<'a>)> {
        let chunks = self.lines.chunk_by(|one, next| key(one.0, one.1) == key(next.0, next.1));
        chunks
            .filter_map(|lines| {
                Some((key(lines[0].0, lines[0].1)?, Part { name: self.name, lines: lines.to_vec() }))
            })
            .collect()
    }

    /// Its statements, and the line before them, which usually has their condition.
    fn texts<'c>(&self, code: &Code<'c>) -> (Vec<&'c str>, &'c str) {
        let before = (1..self.lines[0].0)
            .rev()
            .find(|&line| code.has_statement(line))
            .and_then(|line| code.line(line));
        (self.lines.iter().filter_map(|(number, _)| code.line(*number)).collect(), before.unwrap_or_default())
    }

    /// Whether it only logs, passes an error on, or ends the program. A server has thousands of such branches.
    pub(crate) fn is_error_path(&self, code: &Code<'_>) -> bool {
        let (texts, before) = self.texts(code);
        let has = |text: &str, marks: &[&str]| marks.iter().any(|mark| text.contains(mark));
        // The further lines of a call begin with a string, or end with a comma.
        let is_argument =
            |text: &str| text.trim_start().starts_with(['"', '+']) || text.trim_end().ends_with(',');
        let others = texts
            .iter()
            .filter(|text| !has(text, &LOGS) && !is_argument(text) && !has(text, &ERROR_TESTS))
            .count();
        let follows_error = has(before, &ERROR_TESTS) || has(texts.first().unwrap_or(&""), &ERROR_TESTS);
        others == 0
            || others <= ERROR_PATH_LINES && (follows_error || texts.iter().any(|text| has(text, &ENDS)))
    }

    /// A higher weight comes first. `function` is the whole function.
    pub(crate) fn weight(&self, file: &str, function: &Part<'_>, code: &Code<'_>) -> (u32, usize) {
        let (texts, before) = self.texts(code);
        let reasons = [
            (layer(file), true),
            (2, self.is_recovery()),
            (1, texts.into_iter().chain([before]).any(names_recovery)),
            (1, function.needs_faults()),
            (1, self.lines.len() > 1),
        ];
        (reasons.iter().map(|(weight, holds)| weight * u32::from(*holds)).sum(), self.lines.len())
    }
}

pub(crate) fn names_consensus(path: &str) -> bool {
    let path = path.to_lowercase();
    CONSENSUS.iter().any(|word| path.contains(word))
}

/// 3 for a file of the consensus layer, 2 for one of its storage, and 0 for any other.
pub(crate) fn layer(file: &str) -> u32 {
    let is_storage = || words(file).any(|word| STORAGE.iter().any(|start| word.starts_with(start)));
    if names_consensus(file) { 3 } else { 2 * u32::from(is_storage()) }
}

fn names_recovery(text: &str) -> bool {
    words(text)
        .any(|word| RECOVERY.iter().any(|start| word.starts_with(start)) && !word.starts_with("termin"))
}

/// The words of `snake_case` and `camelCase`, in lower case.
fn words(text: &str) -> impl Iterator<Item = String> {
    let mut spaced = String::new();
    for (before, letter) in " ".chars().chain(text.chars()).zip(text.chars()) {
        spaced.extend((before.is_lowercase() && letter.is_uppercase()).then_some(' '));
        spaced.push(if letter.is_alphabetic() { letter.to_ascii_lowercase() } else { ' ' });
    }
    Vec::from_iter(spaced.split_whitespace().map(str::to_owned)).into_iter()
}
