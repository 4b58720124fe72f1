//! Reads the history of a run back from its file. While the run goes on, nothing keeps it in memory.

use std::fs::File;
use std::io::{BufReader, ErrorKind, Read};
use std::path::Path;

use rafture_checker::ParseError;
use rafture_checker::history::{Format, History, ParsedHistory, Reader};
use rafture_reports::Results;
use rafture_reports::measure::RunHistory;
use rafture_workloads::recorder::lines_of;

use crate::error::Error;
use crate::history_reader;

const LINEARIZABILITY: &str = "linearizability";
/// The size of a piece that is read at once.
const PIECE_BYTES: usize = 1 << 18;

/// Reads what figures and reports need.
pub fn read_history(path: &Path) -> Result<RunHistory, Error> {
    let file = File::open(path).map_err(|source| {
        let hint = match source.kind() {
            ErrorKind::NotFound => {
                " (hint: valid runs lose their history after a while; `--keep all` keeps it)"
            }
            _ => "",
        };
        Error::UnreadableFile(path.to_owned(), source, hint)
    })?;
    let read = RunHistory::read(BufReader::with_capacity(PIECE_BYTES, file));
    read.map_err(|error| Error::InvalidFile(path.to_owned(), error))
}

/// Reads all operations with their values: those of one workload, or all. Those of an own workload keep their names.
pub fn read_values(path: &Path, workload: Option<&str>, is_own: bool) -> Result<History, Error> {
    let parsed = match workload {
        Some(workload) => read_part(path, workload, is_own),
        None => history_reader::read(path, None, if is_own { Reader::verbatim } else { Reader::new }),
    };
    parsed.map(|parsed| parsed.history)
}

/// Reads one of several workloads.
pub fn read_part(path: &Path, workload: &str, is_own: bool) -> Result<ParsedHistory, Error> {
    let invalid = |error: ParseError| Error::InvalidFile(path.to_owned(), error.into());
    let unreadable = |source| Error::UnreadableFile(path.to_owned(), source, "");
    let mut file = File::open(path).map_err(unreadable)?;
    let mut reader = if is_own { Reader::verbatim } else { Reader::new }(Some(Format::Jsonl));
    let mut lines = Vec::new();
    loop {
        let read = file.by_ref().take(PIECE_BYTES as u64).read_to_end(&mut lines).map_err(unreadable)?;
        // The last line may have only begun.
        let complete = lines.iter().rposition(|&byte| byte == b'\n').map_or(0, |last| last + 1);
        reader.feed(&lines_of(workload, &lines[..complete])).map_err(invalid)?;
        lines.drain(..complete);
        if read == 0 {
            return reader.finish().map_err(invalid);
        }
    }
}

/// The name of the check of what the clients saw. If there are several workloads, each has its own.
pub fn check_name(workload: Option<&str>) -> String {
    workload.map_or_else(|| LINEARIZABILITY.to_owned(), |workload| format!("{LINEARIZABILITY}: {workload}"))
}

/// Reads the operations with their values if a page must show a violation of them.
pub fn read_checked(path: &Path, results: &Results) -> Option<History> {
    // A history of another version may be unreadable. The rest of the report is still useful.
    let failures = results.failures();
    let (checker, _) = failures.first()?;
    let is_own = results.is_own(checker);
    read_values(path, checker.strip_prefix(&check_name(Some(""))), is_own).ok()
}
