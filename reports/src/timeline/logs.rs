//! The lines of the nodes that a timeline quotes: errors and warnings with their counts, and the lines before a violation.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::LazyLock;

use rafture_checker::sorting::SharedSort;
use regex::Regex;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::node_log;
use crate::wording::{shortened, without_colors};

/// A quoted line has at most this many characters.
const CHARACTERS_MAX: usize = 220;
/// A run has at most this many kinds of errors.
const KINDS_MAX: usize = 500;
const SHAPE_WORDS_MAX: usize = 30;

static ERROR: LazyLock<Regex> = LazyLock::new(|| {
    let words = r#"(?-u)\b(ERROR|ERR|SEVERE|FATAL|FTL|CRITICAL)\b|(level"?[=:] ?"?|\[)(error|fatal|panic|crit)|^[EF]\d{4} |^[\w.$]+(Exception|Error)(:|$)"#;
    Regex::new(words).expect("a pattern")
});
static WARNING: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"(?-u)\b(WARN|WARNING|WRN)\b|(level"?[=:] ?"?|\[)warn|^W\d{4} "#).expect("a pattern")
});
/// The steps of Raft that change the data of a node in another way than by appending.
static RARE_STEP: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?i-u)snapshot|truncat|conflict|compact|recover|restor|repair|corrupt").expect("a pattern")
});

/// How much a line says. The most telling one comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    Error,
    Warning,
    /// Another line about a snapshot, a truncation or a recovery.
    Info,
}

/// The lines of one run that differ only in their numbers.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct LoggedError {
    /// A checksum of their words. It is the same in each run.
    pub shape: u32,
    pub level: Level,
    pub count: u64,
    /// The first of them, and its node.
    pub line: String,
    pub node: String,
}

/// A line with its time since the start of the run.
pub(super) struct TimedLine {
    pub(super) time_ns: i64,
    pub(super) level: Level,
    pub(super) text: String,
}

/// The errors and warnings in the logs of a run, the most frequent errors first. `is_wanted` gets the node and the line of each.
/// `None` if the run has no logs any more.
pub fn errors(run: &Path, is_wanted: impl Fn(&str, &str) -> bool) -> Option<Vec<LoggedError>> {
    let (nodes, mut all) = (node_log::nodes(run), BTreeMap::<u32, LoggedError>::new());
    for (node, folder) in &nodes {
        node_log::whole_lines(folder, |line| {
            let Some(level) = trouble(line).filter(|_| is_wanted(node, line)) else { return };
            let (shape, has_room) = (shape(line), all.len() < KINDS_MAX);
            match all.get_mut(&shape) {
                Some(known) => known.count += 1,
                None if has_room => {
                    all.insert(
                        shape,
                        LoggedError { shape, level, count: 1, line: gist(line), node: node.clone() },
                    );
                }
                None => {}
            }
        });
    }
    let mut all = Vec::from_iter(all.into_values());
    all.order_by_key(|error| (error.level, std::cmp::Reverse(error.count)));
    (!nodes.is_empty()).then_some(all)
}

/// The last telling line of each shape that a node has logged in this time.
pub(super) fn telling(
    node: &Path,
    clock: node_log::WallClock,
    time_ns: &std::ops::RangeInclusive<i64>,
) -> Vec<TimedLine> {
    let mut all = BTreeMap::new();
    node_log::whole_lines(node, |line| {
        let level = || trouble(line).or_else(|| RARE_STEP.is_match(line).then_some(Level::Info));
        let time = clock.time_ns(line).filter(|at| time_ns.contains(at) && all.len() < KINDS_MAX);
        if let Some((time_ns, level)) = time.and_then(|time_ns| Some((time_ns, level()?))) {
            all.insert(shape(line), TimedLine { time_ns, level, text: gist(line) });
        }
    });
    all.into_values().collect()
}

fn trouble(line: &str) -> Option<Level> {
    // The level stands near the start. A later word belongs to the message.
    let start = &line[..line.floor_char_boundary(120)];
    if WARNING.is_match(start) { Some(Level::Warning) } else { ERROR.is_match(start).then_some(Level::Error) }
}

/// The fields of a line of JSON.
fn fields(line: &str) -> Option<serde_json::Map<String, Value>> {
    line.starts_with('{').then(|| serde_json::from_str(line).ok()).flatten()
}

/// A text field of a JSON log line. The line may be truncated, so a parser would refuse it.
pub(crate) fn field<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    line.split_once(&format!(r#""{name}":""#))?.1.split('"').next()
}

/// The words of a line that are the same each time. In JSON, the other fields come and go.
pub(crate) fn words(line: &str) -> String {
    let text = field(line, "msg").or_else(|| field(line, "message")).unwrap_or(line);
    // A word with a digit is an id, and one with a slash or a colon inside is a path or an address.
    let parts = text.split(|letter: char| letter.is_whitespace() || "[]()=,\"'".contains(letter));
    let parts = parts.map(|part| part.trim_matches([':', '.', ';'])).filter(|part| {
        part.len() > 1 && part.chars().all(|letter| letter.is_alphabetic() || "._$-".contains(letter))
    });
    Vec::from_iter(parts.take(SHAPE_WORDS_MAX)).join(" ")
}

/// FNV-1a, because nights compare it across processes and releases.
fn shape(line: &str) -> u32 {
    words(line).bytes().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

/// A line without its time. One of JSON becomes its level, its message and its other short fields.
pub(crate) fn gist(line: &str) -> String {
    static TIME: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"^(\[[0-9]+\] )?(\[[0-9TZ:/., +-]{8,}\]|[0-9][0-9TZ:/., +-]{7,}[ |])[ |]*")
            .expect("a pattern")
    });
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let gist = match fields(line) {
        Some(mut all) => {
            let first = ["level", "msg", "message"].iter().filter_map(|name| Some(text(&all.remove(*name)?)));
            let (first, error) = (Vec::from_iter(first), all.remove_entry("error"));
            all.retain(|name, _| {
                !["ts", "time", "timestamp", "@timestamp", "caller", "logger"].contains(&&**name)
            });
            let others = error.into_iter().chain(all).map(|(name, value)| format!("{name}={}", text(&value)));
            Vec::from_iter(first.into_iter().chain(others.filter(|field| !field.contains('\n')))).join(" ")
        }
        None => TIME.replace(&without_colors(line), "").into_owned(),
    };
    shortened(&gist, CHARACTERS_MAX).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_counted_by_their_words_and_quoted_without_their_times() {
        let run = tempfile::tempdir().expect("a folder");
        assert_eq!(errors(run.path(), |_, _| true), None);
        let log = [
            "2027-01-04 08:00:00,1 INFO no ERRORS so far",
            r#"{"level":"warn","ts":"2027-01-04T08:00:01Z","msg":"slow disk","took":"2s","error":"none"}"#,
            "08:00:02.5 [raft-3] SEVERE cannot delete entry 17 of 10.0.0.1:7",
            "08:00:03.5 [raft-4] SEVERE cannot delete entry 18 of 10.0.0.2:7",
            "java.lang.IllegalStateException: answered twice",
        ];
        std::fs::create_dir_all(run.path().join("nodes/n3")).expect("a folder");
        std::fs::write(run.path().join("nodes/n3/files.log"), log.join("\n")).expect("a file");
        let found = errors(run.path(), |_, _| true).expect("logs");
        assert_eq!(
            Vec::from_iter(found.iter().map(|one| (one.count, &*one.line))),
            [
                (2, "[raft-3] SEVERE cannot delete entry 17 of 10.0.0.1:7"),
                (1, "java.lang.IllegalStateException: answered twice"),
                (1, "warn slow disk error=none took=2s")
            ]
        );
    }
}
