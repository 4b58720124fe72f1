//! The standard output of a program, line by line. A line that never ends is kept, so that an error can show it.

use std::io;
use std::time::{Duration, Instant};

use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::ChildStdout;

use crate::response_limits::{RESPONSE_BYTES_MAX, is_too_large, too_large};
use crate::systems::outcome::excerpt;

/// A program that has not gone on with a line for this long has forgotten its end.
const LINE_TIME: Duration = Duration::from_secs(1);

/// Why a program that has written nothing may not have answered.
pub(in crate::systems) const SILENT: &str =
    "it has written no answer to standard output (hint: flush the output after each message)";

pub(in crate::systems) struct Output {
    reader: BufReader<ChildStdout>,
    line: Vec<u8>,
    unfinished: Option<Unfinished>,
}

/// The beginning of a line.
#[derive(Debug, Clone)]
pub(in crate::systems) struct Unfinished {
    since: Instant,
    begin: String,
}

impl Output {
    pub(in crate::systems) fn new(output: ChildStdout) -> Output {
        Output { reader: BufReader::new(output), line: Vec::new(), unfinished: None }
    }

    /// Waits until the program writes something. Returns the line if that has completed one. Nothing is lost if this is cancelled.
    ///
    /// # Errors
    /// [`io::ErrorKind::UnexpectedEof`] when the output is closed, and [`io::ErrorKind::FileTooLarge`] for a line beyond the limit.
    pub(in crate::systems) async fn read(&mut self) -> io::Result<Option<String>> {
        let bytes = self.reader.fill_buf().await?;
        if bytes.is_empty() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let end = bytes.iter().position(|&byte| byte == b'\n');
        let count = end.unwrap_or(bytes.len());
        self.line.extend_from_slice(&bytes[..count]);
        self.reader.consume(count + usize::from(end.is_some()));
        if self.line.len() > RESPONSE_BYTES_MAX || end.is_some() && is_too_large(&self.line) {
            let error = format!("the program wrote a line of {}", too_large());
            return Err(io::Error::new(io::ErrorKind::FileTooLarge, error));
        }
        if end.is_some() {
            self.unfinished = None;
            return Ok(Some(String::from_utf8_lossy(&std::mem::take(&mut self.line)).into_owned()));
        }
        let begin = || excerpt(&String::from_utf8_lossy(&self.line));
        self.unfinished.get_or_insert_with(|| Unfinished { since: Instant::now(), begin: begin() });
        Ok(None)
    }

    /// The line that the program has begun.
    pub(in crate::systems) fn unfinished(&self) -> Option<&Unfinished> {
        self.unfinished.as_ref()
    }
}

impl Unfinished {
    /// Why an answer is missing, once the line has been open for long enough.
    pub(in crate::systems) fn complaint(&self) -> Option<String> {
        (self.since.elapsed() > LINE_TIME).then(|| {
            let hint = "hint: end each message with a newline, and flush the output";
            format!("it has written no complete line, only `{}` ({hint})", self.begin)
        })
    }
}
