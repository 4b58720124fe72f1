//! Formats with one event per line. `jsonl`, `rows`, `awdit` and `plume` read their own lines; the logs of concurrent collections are
//! read here: `[3] call enq(4)` and `[3] return 4`. Without times, the line number is the time.

use super::super::operation::History;
use super::super::values::Datum;
use super::super::{EventKind, Process, RecordedEvent};
use super::events::Events;
use super::rows::Rows;
use super::{Format, Position, awdit, jsonl, plume};
use crate::lines::ParseError;

#[derive(Debug)]
pub(super) struct Lines {
    format: Format,
    /// Whether the log of a collection says that it is a stack.
    is_stack: bool,
    /// The state of a log of Jepsen, or of a table.
    rows: Rows,
    /// The transaction of an AWDIT file that is being read.
    transaction: awdit::Transaction,
    /// The sessions of a Plume file.
    sessions: plume::Sessions,
}

impl Lines {
    pub(super) fn new(format: Format) -> Lines {
        Lines {
            format,
            is_stack: false,
            rows: Rows::default(),
            transaction: awdit::Transaction::default(),
            sessions: plume::Sessions::default(),
        }
    }

    /// Reads all complete lines. Returns the length of their text, and moves `position` behind it.
    pub(super) fn read(
        &mut self,
        (history, events): (&mut History, &mut Events),
        text: &[u8],
        position: &mut Position,
    ) -> Result<usize, ParseError> {
        let mut done = 0;
        for end in memchr::memchr_iter(b'\n', text) {
            position.lines += 1;
            self.read_line((history, events), &text[done..end], position.lines, false)?;
            done = end + 1;
        }
        Ok(done)
    }

    /// Reads the last line. Returns the notices for the user.
    pub(super) fn finish(
        mut self,
        (history, events): (&mut History, &mut Events),
        line: &[u8],
        position: Position,
    ) -> Result<Vec<String>, ParseError> {
        let number = position.lines + 1;
        let is_cut = self.read_line((history, events), line, number, true)?;
        if matches!(self.format, Format::Awdit | Format::Plume) {
            let ended = match self.format {
                Format::Plume => self.sessions.finish(history),
                _ => self.transaction.end(history, EventKind::Ok),
            };
            ended.map_err(|message| ParseError::in_line(number, message))?;
            return Ok(vec![awdit::NOTICE.to_owned()]);
        }
        let mut notices =
            self.rows.finish().map_err(|(column, message)| ParseError { line: number, column, message })?;
        notices.extend(is_cut.then(|| format!("line {number} is truncated and was left out")));
        Ok(notices)
    }

    /// Returns whether the line is incomplete, which only the last one can be.
    fn read_line(
        &mut self,
        (history, events): (&mut History, &mut Events),
        line: &[u8],
        number: usize,
        is_last: bool,
    ) -> Result<bool, ParseError> {
        // The last cell of a table may be empty.
        let line = if self.format == Format::JepsenLog { line } else { line.trim_ascii_end() };
        if line.trim_ascii_start().is_empty() {
            return Ok(false);
        }
        if self.format == Format::Jsonl {
            return jsonl::read_line((history, events), number, line, is_last);
        }
        history.lacks_times |= self.format != Format::JepsenLog;
        let text = std::str::from_utf8(line).expect("the text was decoded");
        let line = u32::try_from(number).unwrap_or(u32::MAX);
        let read = match self.format {
            Format::JepsenLog => self.rows.read_line((history, events), text, line, is_last),
            Format::Awdit => self.transaction.read_line(history, text, line).map_err(|message| (1, message)),
            Format::Plume => self.sessions.read_line(history, text, line).map_err(|message| (1, message)),
            _ => self.read_collection_line(history, text, line).map_err(|message| (1, message)),
        };
        read.map(|()| false).map_err(|(column, message)| ParseError { line: number, column, message })
    }

    /// Adds the event of a line in the log of a collection. Some logs use `add` and `remove` for stacks and queues.
    fn read_collection_line(&mut self, history: &mut History, line: &str, number: u32) -> Result<(), String> {
        if let Some((_, object)) = line.split_once("@object") {
            self.is_stack = object.contains("stack");
        }
        let line = line.split('#').next().expect("the first piece").trim();
        if line.is_empty() {
            return Ok(());
        }
        let wrong = || format!("`{line}` is not an event (hint: `[3] call enq(4)` or `[3] return 4`)");
        let event = line.strip_prefix('[').and_then(|line| line.split_once(']'));
        let (process, event) = event.ok_or_else(wrong)?;
        let Process::Client(process) = history.values.process(process.trim()) else {
            return Err(wrong());
        };
        let event = event.trim();
        let (kind, f, value) = if let Some(call) = event.strip_prefix("call") {
            let call = call.trim_start();
            let (name, argument) = call.split_at(call.find(['(', ' ']).unwrap_or(call.len()));
            let f = match name {
                "add" if self.is_stack => "push",
                "remove" if self.is_stack => "pop",
                "enq" | "enqueue" | "add" => "enqueue",
                "deq" | "dequeue" | "remove" => "dequeue",
                "push" => "push",
                "pop" => "pop",
                _ => return Err(wrong()),
            };
            let argument = argument.trim().trim_start_matches('(').trim_end_matches(')').trim();
            (EventKind::Invoke, history.values.text(f), argument)
        } else {
            let result = event.strip_prefix("return").ok_or_else(wrong)?;
            let f = history.open_f(process);
            let f = f.ok_or_else(|| {
                let process = history.values.process_name(process);
                format!("process {process} returns from an operation that it never called")
            })?;
            (EventKind::Ok, f, result.trim().trim_start_matches('[').trim_end_matches(']'))
        };
        let value = match value {
            "" => Datum::NULL,
            "empty" | "EMPTY" if kind == EventKind::Ok => Datum::NULL,
            value => history.values.unquoted(value),
        };
        let (time, process) = (u64::from(number), Process::Client(process));
        history
            .push_recorded(&RecordedEvent { time, process, kind, f, value, ..RecordedEvent::EMPTY }, number)
    }
}
