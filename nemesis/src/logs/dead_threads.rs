//! Finds the threads that have died in a log. A stack trace alone is none: servers log the exceptions that they have caught.
//!
//! Logs can have hundreds of megabytes. One pass looks for the words with which a runtime announces a death, and only those places are read.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::Path;
use std::sync::LazyLock;

use regex::bytes::Regex;

use super::{Cause, report, without_colors};

/// The size of a piece that is searched at once.
const PIECE_BYTES: u64 = 1 << 20;
/// The message and the place of a death must be within this many bytes.
const REPORT_BYTES: u64 = 32 << 10;
/// The most places of one process that are read. A server that panics at each request has shown its causes by then.
pub(crate) const REPORTS_MAX: usize = 20_000;

const WORDS: &str = concat!(
    r"(?m-u)panicked at |A panic occurred|The application panicked|^panic: |^fatal error: |: panic serving |^WARNING: DATA RACE",
    r"|Exception in thread [^\n]*:\r?$|Exception in thread \x22|Uncaught exception in thread|^Exception ignored in thread",
    r"|Task exception was never retrieved|Exception in callback |^Process [\w-]+:$",
    r"|Sanitizer: |\d: runtime error: |: Assertion [`']|^Assertion failed: |\] Check failed: |^terminate called "
);
static ANNOUNCEMENT: LazyLock<Regex> = LazyLock::new(|| Regex::new(WORDS).expect("a pattern"));
/// It also matches where JSON or another thread has changed such a line.
static CANDIDATE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(&format!(r"{WORDS}|(^|\x22)Exception in thread ")).expect("a pattern"));

/// A death in a log.
#[derive(Debug)]
pub(crate) struct Report {
    /// Of its first line.
    pub(crate) offset: u64,
    pub(crate) line: String,
    pub(crate) cause: Cause,
}

/// What a part of a log has.
#[derive(Debug, Default)]
pub(crate) struct Found {
    pub(crate) reports: Vec<Report>,
    /// How many places were read.
    pub(crate) places: usize,
    /// The offset after the last line of the part.
    pub(crate) end: u64,
}

/// The deaths that begin in this part of a log, in their order. A report may go on until `end`. About `room` places are read at most.
pub(crate) fn find(log: &Path, part: Range<u64>, end: u64, room: usize) -> io::Result<Found> {
    let (mut file, mut reports) = (BufReader::new(File::open(log)?), Vec::new());
    let (offsets, next) = candidates(&mut file, &part, end, room)?;
    for &offset in &offsets {
        let mut bytes = Vec::new();
        file.seek(SeekFrom::Start(offset))?;
        file.by_ref().take(REPORT_BYTES.min(end - offset)).read_to_end(&mut bytes)?;
        let text = String::from_utf8_lossy(&bytes);
        let text = without_colors(&text);
        let lines = Vec::from_iter(text.lines().map(str::trim_end).filter(|line| !line.is_empty()));
        let restored = report::restore(&lines);
        let announces = |line: &str| ANNOUNCEMENT.is_match(line.as_bytes());
        let cause = match restored.first() {
            Some(first) if announces(first) => Cause::of_panic(&lines, &restored),
            _ if lines.first().is_some_and(|first| announces(first)) => Cause::of_panic(&lines, &[]),
            _ => None,
        };
        reports.extend(cause.map(|cause| Report { offset, line: lines[0].to_owned(), cause }));
    }
    Ok(Found { reports, places: offsets.len(), end: next })
}

/// Whether a line of this text may announce a death.
pub(super) fn may_announce(text: &[u8]) -> bool {
    CANDIDATE.is_match(text)
}

/// The offsets of such lines, and the offset after the last line of the part.
fn candidates(
    file: &mut BufReader<File>,
    part: &Range<u64>,
    end: u64,
    room: usize,
) -> io::Result<(Vec<u64>, u64)> {
    let (mut start, mut piece, mut offsets) =
        (file.seek(SeekFrom::Start(part.start))?, Vec::new(), Vec::new());
    let mut rest = file.take(end.saturating_sub(part.start));
    while start < part.end
        && offsets.len() < room
        && rest.by_ref().take(PIECE_BYTES.min(part.end - start)).read_to_end(&mut piece)? > 0
    {
        if !piece.ends_with(b"\n") {
            rest.by_ref().take(REPORT_BYTES).read_until(b'\n', &mut piece)?;
        }
        for found in CANDIDATE.find_iter(&piece) {
            let before = piece[..found.start()].iter().rev().take(REPORT_BYTES as usize / 2);
            offsets.push(start + (found.start() - before.take_while(|&&byte| byte != b'\n').count()) as u64);
        }
        start += piece.len() as u64;
        piece.clear();
    }
    offsets.dedup();
    Ok((offsets, start.max(part.end)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first line of each case crosses the end of a piece.
    #[test]
    fn a_dead_thread_has_its_message_and_its_place_and_a_caught_exception_is_none() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let before = "serving\n".repeat(PIECE_BYTES as usize / 8 - 1);
        for case in include_str!("../../testdata/dead_threads.txt").split("\n>>> ").skip(1) {
            let (expected, log) = case.split_once('\n').expect("a log");
            for log in [log.to_owned(), log.replace('\n', "\r\n").replace("ERROR", "\x1b[31mERROR\x1b[0m")] {
                std::fs::write(&file, format!("{before}{log}\nserving")).expect("a file");
                let found = find(file.path(), 0..u64::MAX, u64::MAX, REPORTS_MAX).expect("a log").reports;
                let shown = found.iter().map(|Report { cause, .. }| format!("{cause} = {}", cause.name));
                assert_eq!(shown.reduce(|all, next| all + &next).as_deref().unwrap_or("none"), expected);
            }
        }
    }
}
