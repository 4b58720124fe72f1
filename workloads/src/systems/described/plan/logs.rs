//! What the logs of a node say: its status, and that something fatal has happened.
//!
//! A log outlives its process, and a paused process writes nothing. So each start notes its process and the length of the logs in a file.
//! A line counts as the status only if that process has written it, and runs now.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Seek, SeekFrom};
use std::path::Path;

use regex::{Regex, RegexSetBuilder};
use serde_json::Value;

use crate::systems::described::file::expression::{Pattern, Variables, number_or_text};
use crate::systems::outcome::excerpt;
use crate::systems::{NodeLayout, quoted, transcript};

/// The file with the process id and the lengths of [`LOGS`] at the latest start.
const STARTED: &str = "started";
const LOGS: [&str; 2] = ["stdout.log", "stderr.log"];
/// The nemesis copies the log files of a node to this one.
const FILES: &str = "files.log";
/// The most fatal lines of one node that differ, and the most lines that are read for each.
const MATCHES_MAX: usize = 100;
const LINES_MAX: usize = 100;

/// A script that writes [`STARTED`]. The program of the node replaces its shell, and so gets its process id.
pub(crate) fn start_script(folder: &Path) -> String {
    let [started, out, errors] =
        [STARTED, LOGS[0], LOGS[1]].map(|name| quoted(&folder.join(name).display().to_string()));
    format!("echo $$ $(wc -c <{out}) $(wc -c <{errors}) >{started}\n")
}

/// Follows the logs of one node.
#[derive(Default)]
pub(crate) struct LogReader {
    /// The content of [`STARTED`] for which the other fields hold.
    started: Vec<u64>,
    /// How far each log was read.
    positions: [u64; 2],
    /// The last line that has matched.
    line: Option<String>,
}

impl LogReader {
    /// The last line that matches, as a response.
    pub(crate) fn read(&mut self, pattern: &Regex, node: &NodeLayout) -> Result<Variables, String> {
        let text = fs::read_to_string(node.folder.join(STARTED)).unwrap_or_default();
        let started: Vec<u64> = text.split_whitespace().map_while(|number| number.parse().ok()).collect();
        let (&[process, out, errors], true) = (&started[..], text.ends_with('\n')) else {
            return Err("the node has not started on this machine".into());
        };
        if started != self.started {
            *self = LogReader { started, positions: [out, errors], line: None };
        }
        if !is_running(process) {
            return Err("the node is down or paused".into());
        }
        for (name, position) in LOGS.into_iter().zip(&mut self.positions) {
            let note = |line: &str| {
                if pattern.is_match(line) {
                    self.line = Some(line.to_owned());
                }
            };
            follow(&node.folder.join(name), position, note)
                .map_err(|error| format!("cannot read `{name}`: {error}"))?;
        }
        let line =
            self.line.as_ref().ok_or_else(|| format!("no line since the start matches `{pattern}`"))?;
        transcript::received(|| line.clone());
        let found = pattern.captures(line).expect("it has matched");
        let field =
            |name| (name, found.name(name).map_or(Value::Null, |group| number_or_text(group.as_str())));
        Ok(Variables::of_response(
            &pattern.capture_names().flatten().map(field).collect(),
            line,
            0,
            node,
            Default::default(),
        ))
    }
}

/// The lines in the logs of `folder` that one of the patterns matches, with or without their colors. Each comes with the lines after it,
/// which may have its message. Lines that differ only in numbers count once. The last line of a log needs no line feed.
pub(crate) fn matches(patterns: &[Pattern], folder: &Path) -> Vec<Vec<String>> {
    let colors = Regex::new("\x1b\\[[0-9;]*m").expect("a pattern");
    let set =
        RegexSetBuilder::new(patterns.iter().map(|Pattern(one)| one.as_str())).size_limit(usize::MAX).build();
    let set = set.expect("each pattern was compiled before");
    let (mut found, mut seen, mut bytes) = (Vec::<Vec<String>>::new(), BTreeSet::new(), Vec::new());
    // A node that has never started has no logs.
    for log in LOGS
        .iter()
        .chain([&FILES])
        .filter(|_| !patterns.is_empty())
        .filter_map(|name| File::open(folder.join(name)).ok())
    {
        let (mut log, first) = (BufReader::new(log), found.len());
        while found.len() < MATCHES_MAX && log.read_until(b'\n', &mut bytes).is_ok_and(|read| read > 0) {
            let line = str::from_utf8(&bytes).map_or_else(|_| String::from_utf8_lossy(&bytes), Into::into);
            let line = Some(line.trim_end()).filter(|line| !is_file_name(line)).unwrap_or_default();
            let plain = if line.contains('\x1b') { colors.replace_all(line, "") } else { line.into() };
            let open = found[first..].iter_mut().rev().take_while(|lines| lines.len() < LINES_MAX);
            open.filter(|_| !plain.is_empty()).for_each(|lines| lines.push(plain.to_string()));
            if (set.is_match(line) || plain != line && set.is_match(&plain)) && seen.insert(shape(&plain)) {
                found.push(vec![excerpt(&plain)]);
            }
            bytes.clear();
        }
    }
    found
}

/// Whether a line of [`FILES`] only says where the next ones are from.
fn is_file_name(line: &str) -> bool {
    line.starts_with("==> ") && line.ends_with(" <==")
}

/// The words of a line that have no digit.
fn shape(line: &str) -> String {
    line.split(|letter: char| !letter.is_alphanumeric())
        .filter(|word| !word.contains(char::is_numeric))
        .collect()
}

/// Calls `note` with each complete line after `position`, which moves on.
fn follow(log: &Path, position: &mut u64, mut note: impl FnMut(&str)) -> io::Result<()> {
    let mut file = File::open(log)?;
    file.seek(SeekFrom::Start(*position))?;
    let (mut file, mut line) = (BufReader::new(file), Vec::new());
    while file.read_until(b'\n', &mut line)? > 0 && line.ends_with(b"\n") {
        *position += line.len() as u64;
        note(String::from_utf8_lossy(&line).trim_end());
        line.clear();
    }
    Ok(())
}

fn is_running(process: u64) -> bool {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    // The state follows the name, which may have any character.
    stat.rsplit_once(") ").is_some_and(|(_, rest)| rest.starts_with(['R', 'S', 'D']))
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::process::{Command, Stdio};

    use super::*;
    use crate::systems::described::file::expression::OfResponse;
    use crate::systems::described::tests::layout;

    #[test]
    fn a_fatal_line_needs_no_line_feed_and_may_have_colors() {
        let folder = tempfile::tempdir().expect("a folder");
        let patterns = [Pattern::try_from("^FATAL: .*7$".to_owned()).expect("a pattern")];
        for (log, is_found) in
            [("a\nFATAL: 7", true), ("\x1b[31mFATAL\x1b[0m: 7\r\nb\n", true), ("no FATAL: 7", false)]
        {
            fs::write(folder.path().join(LOGS[1]), log).expect("a log");
            assert_eq!(
                matches(&patterns, folder.path()).first().map(|lines| &*lines[0]),
                is_found.then_some("FATAL: 7"),
                "{log}"
            );
        }
    }

    #[test]
    fn only_lines_of_the_running_process_are_a_status() {
        let (folder, mut node) = (tempfile::tempdir().expect("a folder"), layout(1).nodes.remove(0));
        node.folder = folder.path().into();
        let [_, mut log] = LOGS.map(|name| File::create(folder.path().join(name)).expect("a log"));
        writeln!(log, "term 1").expect("a line");
        let script = format!("{}echo; read line", start_script(folder.path()));
        let mut shell = Command::new("sh");
        let mut process = shell
            .args(["-c", &script])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("a shell");
        BufReader::new(process.stdout.take().expect("a pipe")).read_line(&mut String::new()).expect("a line");
        let (pattern, mut reader) =
            (Regex::new(r"term (?<term>\d+)").expect("a pattern"), LogReader::default());
        let expression = OfResponse::try_from("answer.term".to_owned()).expect("an expression");
        let mut term = || expression.value(&reader.read(&pattern, &node)?);
        assert!(term().is_err_and(|error| error.starts_with("no line since the start")));
        write!(log, "term 2\nterm 3\nother\nterm 4").expect("lines");
        assert_eq!(term(), Ok(3.into()));
        process.kill().and_then(|()| process.wait()).expect("it ends");
        assert_eq!(term(), Err("the node is down or paused".into()));
    }
}
