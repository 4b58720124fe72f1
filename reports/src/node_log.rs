//! Lines from the logs and traces of the nodes, around one moment of the run, and the terms that the nodes reached.
//!
//! Log lines are shown unchanged. Only their time is parsed, so that the lines of several nodes can be compared. If a log has
//! no times, its last lines are shown. Of traces, only elections, leaders, restarts and configurations are shown.
//! Checking the traces is the job of the checker.

mod clock;

use std::collections::VecDeque;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use rafture_checker::sorting::SharedSort;
use rafture_checker::trace::{Role, TraceBody, TraceEvent};

use crate::results::Results;
use crate::wording::shortened;
pub use clock::WallClock;

/// The logs in the folder of a node, each with the name under which its lines are shown. The last is a copy of its own log files.
pub(crate) const LOGS: [(&str, &str); 3] =
    [("stderr", "stderr.log"), ("stdout", "stdout.log"), ("file", "files.log")];

/// At most this many lines of a node are shown.
const LINES_MAX: usize = 40;

/// At most this many characters of a line are shown.
const CHARACTERS_MAX: usize = 200;

/// Lines up to this long before and after the moment are shown.
const AROUND_NS: i64 = 3_000_000_000;

/// Only this much is read from the end of a log.
const LOG_BYTES_MAX: u64 = 32 << 20;

/// At most this many nodes are shown.
const NODES_MAX: usize = 32;

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct NodeLog {
    pub(crate) node: String,
    /// In order of time. Lines without a time come last, in the order of their file.
    pub(crate) lines: Vec<Line>,
    /// Whether further lines were left out.
    pub(crate) is_cut: bool,
}

/// A line of a log, or an event of a trace.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Line {
    /// Nanoseconds since the start of the run, if the line has a time.
    pub(crate) time_ns: Option<i64>,
    /// `trace`, or one of [`LOGS`].
    pub(crate) source: &'static str,
    pub(crate) text: String,
}

/// The first node reached a new term.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TermChange {
    /// Nanoseconds since the start of the run.
    pub(crate) time_ns: i64,
    pub(crate) term: u64,
}

/// The lines of all nodes around `moment_ns`.
pub(crate) fn around(folder: &Path, results: &Results, moment_ns: i64) -> Vec<NodeLog> {
    let logs = nodes(folder).into_iter().map(|(node, folder)| {
        let is_near = |time_ns: i64| (time_ns - moment_ns).abs() <= AROUND_NS;
        let mut timed: Vec<Line> =
            traced(&folder, results).filter(|line| line.time_ns.is_some_and(is_near)).collect();
        let mut untimed = Vec::new();
        for (source, file) in LOGS {
            let keep_if_near = |line: Line| timed.extend(line.time_ns.is_some_and(is_near).then_some(line));
            untimed.extend(log_lines(&folder.join(file), source, Some(results.wall_clock()), keep_if_near));
        }
        nearest(node, timed, untimed, moment_ns)
    });
    logs.filter(|log| !log.lines.is_empty()).collect()
}

/// The last lines of each log, for a node that crashed or did not start. `wanted` selects the nodes.
pub(crate) fn last_lines(folder: &Path, wanted: impl Fn(&String) -> bool) -> Vec<NodeLog> {
    let logs = nodes(folder).into_iter().filter(|(node, _)| wanted(node)).map(|(node, folder)| {
        let mut lines = Vec::new();
        for (source, file) in LOGS.into_iter().rev() {
            lines.extend(log_lines(&folder.join(file), source, None, drop));
        }
        nearest(node, Vec::new(), lines, 0)
    });
    logs.filter(|log| !log.lines.is_empty()).collect()
}

/// Gives `take` each line of the logs in the folder of a run, after the name of its node.
pub fn each_line(folder: &Path, mut take: impl FnMut(&str, &str)) {
    for (node, logs) in nodes(folder) {
        whole_lines(&logs, |line| take(&node, line));
    }
}

/// Gives `take` each line of the logs in the folder of one node, without shortening it.
pub(crate) fn whole_lines(node: &Path, mut take: impl FnMut(&str)) {
    let mut line = Vec::new();
    for mut log in LOGS.iter().filter_map(|(_, file)| open_end(&node.join(file), LOG_BYTES_MAX)) {
        while log.read_until(b'\n', &mut line).is_ok_and(|count| count > 0) {
            take(String::from_utf8_lossy(&line).trim_end());
            line.clear();
        }
    }
}

/// The elections, restarts and configurations in the trace of one node.
pub(crate) fn traced(node: &Path, results: &Results) -> impl Iterator<Item = Line> + use<> {
    let start_ns = results.clock_start_ns;
    trace_events(node).filter_map(move |event| trace_line(&event, start_ns))
}

/// Each new term, in order of time.
pub(crate) fn terms(folder: &Path, results: &Results) -> Vec<TermChange> {
    let mut seen: Vec<TermChange> = Vec::new();
    for (_, folder) in nodes(folder) {
        let mut highest = 0;
        for event in trace_events(&folder) {
            let TraceBody::Role { term, .. } = event.body else { continue };
            if term > highest {
                highest = term;
                seen.push(TermChange { time_ns: since(event.time, results.clock_start_ns), term });
            }
        }
    }
    seen.order_by_key(|change| (change.time_ns, change.term));
    let mut highest = 0;
    seen.retain(|change| {
        let is_new = change.term > highest;
        highest = highest.max(change.term);
        is_new
    });
    seen
}

/// The folders of the nodes, sorted by name, with `n2` before `n10`.
pub(crate) fn nodes(folder: &Path) -> Vec<(String, PathBuf)> {
    let entries = std::fs::read_dir(folder.join("nodes")).into_iter().flatten().flatten();
    // A link could lead out of the run's folder.
    let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let mut nodes: Vec<(String, PathBuf)> =
        folders.map(|entry| (entry.file_name().to_string_lossy().into_owned(), entry.path())).collect();
    // Steps of a description may leave other folders there.
    nodes.retain(|(name, _)| name.strip_prefix('n').is_some_and(|number| number.parse::<u32>().is_ok()));
    nodes.order_by_key(|(name, _)| (name.len(), name.clone()));
    nodes.truncate(NODES_MAX);
    nodes
}

/// The events of a node's trace, without those that occur for every operation.
fn trace_events(node: &Path) -> impl Iterator<Item = TraceEvent> + use<> {
    let mut file = open(&node.join("trace.jsonl")).map(BufReader::new);
    let mut line = Vec::new();
    std::iter::from_fn(move || {
        let file = file.as_mut()?;
        loop {
            line.clear();
            if file.read_until(b'\n', &mut line).ok()? == 0 {
                return None;
            }
            let is_frequent = ["append", "apply", "commit"].iter().any(|name| names(&line, name));
            if let Some(event) = (!is_frequent).then(|| serde_json::from_slice(&line).ok()).flatten() {
                return Some(event);
            }
        }
    })
}

/// Whether a trace's line has this event. The name follows the time, so this needs no JSON parser.
fn names(line: &[u8], event: &str) -> bool {
    let key = br#""event":""#;
    let head = &line[..line.len().min(64)];
    let rest = head.windows(key.len()).position(|window| window == key).map(|at| &head[at + key.len()..]);
    rest.is_some_and(|rest| rest.starts_with(event.as_bytes()))
}

fn trace_line(event: &TraceEvent, start_ns: u64) -> Option<Line> {
    let text = match &event.body {
        TraceBody::Start { term, last_index, .. } => {
            format!("started in term {term}, last log index {last_index}")
        }
        TraceBody::Save { term, vote: Some(vote) } => format!("voted for {vote} in term {term}"),
        TraceBody::Role { role: Role::Leader, term, .. } => format!("became leader of term {term}"),
        TraceBody::Role { role: Role::Candidate, term, .. } => format!("started an election in term {term}"),
        TraceBody::Role { role: Role::PreCandidate, term, .. } => {
            format!("started a pre-vote in term {term}")
        }
        TraceBody::Role { role: Role::Follower, term, leader: Some(leader) } => {
            format!("follows {leader} in term {term}")
        }
        TraceBody::Role { role: Role::Follower, term, leader: None } => {
            format!("knows no leader in term {term}")
        }
        TraceBody::Mistake { sentence } => format!("failed a self-check: {sentence}"),
        TraceBody::Install { index, .. } => format!("installed a snapshot up to index {index}"),
        TraceBody::Configuration { voters, .. } => {
            format!("has a new configuration with the voters {}", voters.join(" "))
        }
        TraceBody::Save { vote: None, .. }
        | TraceBody::Append { .. }
        | TraceBody::Commit { .. }
        | TraceBody::Apply { .. }
        | TraceBody::Restore { .. }
        | TraceBody::Snapshot { .. }
        | TraceBody::Receive { .. } => return None,
    };
    Some(Line {
        time_ns: Some(since(event.time, start_ns)),
        source: "trace",
        text: shortened(&text, CHARACTERS_MAX).into_owned(),
    })
}

/// Gives `take_timed` each line that has a time, and returns the last lines without one.
///
/// It reads line by line. Each thread of a night would otherwise keep the memory of the largest log that it has read.
fn log_lines(
    file: &Path,
    source: &'static str,
    clock: Option<WallClock>,
    mut take_timed: impl FnMut(Line),
) -> VecDeque<Line> {
    let mut last = VecDeque::new();
    for bytes in
        open_end(file, LOG_BYTES_MAX).into_iter().flat_map(|end| end.split(b'\n')).map_while(Result::ok)
    {
        let text = shortened(String::from_utf8_lossy(&bytes).trim_end(), CHARACTERS_MAX).into_owned();
        let line = Line { time_ns: clock.and_then(|clock| clock.time_ns(&text)), source, text };
        if line.time_ns.is_some() {
            take_timed(line);
        } else if !line.text.is_empty() {
            last.push_back(line);
            // One more than is shown, to know whether there are more.
            if last.len() > LINES_MAX + 1 {
                last.pop_front();
            }
        }
    }
    last
}

/// The lines to show: those nearest to the moment, then the last lines without a time if there is room.
fn nearest(node: String, mut timed: Vec<Line>, mut untimed: Vec<Line>, moment_ns: i64) -> NodeLog {
    let distance = |line: &Line| line.time_ns.map_or(i64::MAX, |time_ns| (time_ns - moment_ns).abs());
    let is_cut = timed.len() + untimed.len() > LINES_MAX;
    timed.order_by_key(distance);
    timed.truncate(LINES_MAX);
    timed.order_by_key(|line| line.time_ns);
    let room = LINES_MAX - timed.len();
    let lines = timed.into_iter().chain(untimed.drain(untimed.len().saturating_sub(room)..)).collect();
    NodeLog { node, lines, is_cut }
}

/// Opens a regular file only. Reading a pipe would never end, and a link could lead out of the run's folder.
fn open(file: &Path) -> Option<File> {
    let is_file = std::fs::symlink_metadata(file).is_ok_and(|about| about.is_file());
    is_file.then(|| File::open(file).ok()).flatten()
}

/// A reader for the end of a file, from the start of a line. Only a last line that is too long is cut.
fn open_end(file: &Path, bytes_max: u64) -> Option<impl BufRead + use<>> {
    let file = open(file)?;
    let length = file.metadata().ok()?.len();
    let (mut reader, mut start) = (BufReader::new(file), length.saturating_sub(bytes_max));
    if start > 0 {
        reader.seek(SeekFrom::Start(start)).ok()?;
        let next = start + reader.skip_until(b'\n').ok()? as u64;
        start = reader.seek(SeekFrom::Start(if next < length { next } else { start })).ok()?;
    }
    Some(reader.take(length - start))
}

/// The end of a file, from the start of a line.
pub(crate) fn end_of(file: &Path, bytes_max: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    let read = open_end(file, bytes_max).and_then(|mut end| end.read_to_end(&mut bytes).ok());
    read.map_or_else(Vec::new, |_| bytes)
}

fn since(time_ns: u64, start_ns: u64) -> i64 {
    time_ns.cast_signed().wrapping_sub(start_ns.cast_signed())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;

    const START_NS: u64 = 5_000_000_000;

    fn folder(files: &[(&str, &str)]) -> tempfile::TempDir {
        let folder = tempfile::tempdir().expect("a temp folder");
        for (file, text) in files {
            let path = folder.path().join(file);
            std::fs::create_dir_all(path.parent().expect("a folder in it")).expect("a folder");
            std::fs::write(path, text).expect("a file");
        }
        folder
    }

    fn results() -> Results {
        Results { clock_start_ns: START_NS, ..sample::results() }
    }

    fn shown(logs: &[NodeLog]) -> Vec<(&str, Option<i64>, &str)> {
        let lines = logs.iter().flat_map(|log| log.lines.iter().map(move |line| (log, line)));
        let ms = |line: &Line| line.time_ns.map(|time_ns| time_ns / 1_000_000);
        lines.map(|(log, line)| (log.node.as_str(), ms(line), line.text.as_str())).collect()
    }

    #[test]
    fn the_end_of_a_log_begins_with_a_whole_line_if_it_can() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, "one\ntwo\nthree\n").expect("a file");
        for (bytes_max, end) in [(99, "one\ntwo\nthree\n"), (8, "three\n"), (4, "ree\n")] {
            assert_eq!(end_of(file.path(), bytes_max), end.as_bytes(), "{bytes_max}");
        }
    }

    #[test]
    fn elections_near_the_moment_come_before_lines_without_a_time() {
        let trace = concat!(
            r#"{"time":5100000000,"event":"start","term":1,"vote":null,"last_index":9,"last_term":1,"last_chain":0}"#,
            "\n",
            r#"{"time":14000000000,"event":"append","first":1,"entries":[]}"#,
            "\n",
            r#"{"time":14000000000,"event":"role","role":"candidate","term":2,"leader":null}"#,
            "\n",
            r#"{"time":14100000000,"event":"role","role":"leader","term":2,"leader":"n2"}"#,
            "\n",
            "half a li",
        );
        let folder = folder(&[
            ("nodes/n2/trace.jsonl", trace),
            ("nodes/n2/stderr.log", "a\n\nb"),
            ("nodes/n10/stdout.log", "c"),
        ]);
        let logs = around(folder.path(), &results(), 9_000_000_000);
        let expected = [
            ("n2", Some(9_000), "started an election in term 2"),
            ("n2", Some(9_100), "became leader of term 2"),
            ("n2", None, "a"),
            ("n2", None, "b"),
            ("n10", None, "c"),
        ];
        assert_eq!(shown(&logs), expected);
    }

    #[test]
    fn a_new_term_counts_from_the_first_node_that_reaches_it() {
        let role = |time: u64, term: u64| {
            format!(r#"{{"time":{time},"event":"role","role":"candidate","term":{term},"leader":null}}"#)
        };
        let (one, other) =
            ([role(6_000, 1), role(9_000, 3)].join("\n"), [role(7_000, 1), role(8_000, 2)].join("\n"));
        let folder = folder(&[("nodes/n1/trace.jsonl", &one), ("nodes/n2/trace.jsonl", &other)]);
        let results = Results { clock_start_ns: 5_000, ..sample::results() };
        let terms: Vec<_> =
            terms(folder.path(), &results).iter().map(|change| (change.time_ns, change.term)).collect();
        assert_eq!(terms, [(1_000, 1), (3_000, 2), (4_000, 3)]);
    }

    #[test]
    fn the_last_lines_of_a_long_log_are_shown() {
        let long = "x".repeat(10_000);
        let text: String = (0..1_000).map(|line| format!("{line} {long}\n")).collect();
        let folder = folder(&[("nodes/n1/stderr.log", &text), ("nodes/n2/stderr.log", "other")]);
        let logs = last_lines(folder.path(), |node| node == "n1");
        assert_eq!((logs.len(), logs[0].lines.len(), logs[0].is_cut), (1, LINES_MAX, true));
        let last = &logs[0].lines[LINES_MAX - 1].text;
        assert!(last.starts_with("999 x") && last.chars().count() == CHARACTERS_MAX + 1, "{last}");
    }

    #[test]
    fn a_link_in_place_of_a_log_is_not_followed() {
        let folder = folder(&[("secret", "do not show"), ("nodes/n1/stdout.log", "fine")]);
        std::os::unix::fs::symlink(folder.path().join("secret"), folder.path().join("nodes/n1/stderr.log"))
            .expect("a link");
        assert_eq!(shown(&around(folder.path(), &results(), 0)), [("n1", None, "fine")]);
    }
}
