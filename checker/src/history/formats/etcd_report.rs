//! Reports of etcd's robustness tests: the operations of each client (`operations.json`) and the responses to its watches
//! (`watch.json`), as JSON objects one after another.
//!
//! Each client has its own files, so events can be sorted by time only when all files have been read. A response to a watch becomes an
//! operation, too: a read of the changes between two revisions. The model is in `models/etcd`.

mod json;

use hashbrown::HashMap;
use serde_json::{Value, json};

use super::super::operation::History;
use super::super::values::Datum;
use super::super::{EventKind, Process, RecordedEvent};
use super::Position;
use crate::lines::{self, ParseError};
use crate::sorting::SharedSort;
use json::{Entry, WatchResponse};

#[derive(Debug, Default)]
pub(super) struct EtcdReport {
    /// With several files, the line of an operation does not identify it.
    has_several_files: bool,
    operations: Vec<ReportedOperation>,
    watches: usize,
}

/// An operation of a client, or a response to a watch.
#[derive(Debug)]
struct ReportedOperation {
    source: Source,
    invoked: u64,
    /// `None` if the outcome is unknown.
    completed: Option<(u64, EventKind)>,
    f: &'static str,
    argument: Datum,
    result: Datum,
    line: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Source {
    Client(u64),
    Watch(usize),
}

impl EtcdReport {
    /// Ends the current file, because the next piece is from another one.
    pub(super) fn begin_file(&mut self, rest: &[u8], position: Position) -> Result<(), ParseError> {
        self.has_several_files = true;
        check_end(rest, position)
    }

    /// Size of the operations that are not in the history yet.
    pub(super) fn memory_bytes(&self) -> usize {
        self.operations.capacity() * size_of::<ReportedOperation>()
    }

    /// Reads all complete objects. Returns the length of their text, and moves `position` behind it.
    pub(super) fn read(
        &mut self,
        history: &mut History,
        text: &[u8],
        position: &mut Position,
    ) -> Result<usize, ParseError> {
        let mut done = 0;
        loop {
            let start = done + text[done..].iter().take_while(|byte| byte.is_ascii_whitespace()).count();
            *position = position.after(&text[done..start]);
            done = start;
            let mut entries = serde_json::Deserializer::from_slice(&text[start..]).into_iter::<Entry>();
            match entries.next() {
                None => return Ok(done),
                Some(Err(error)) if error.is_eof() => return Ok(done),
                Some(Err(error)) => {
                    // The position of the error is relative to the object.
                    let ParseError { column, message, .. } = lines::located(0, &error);
                    let before = if error.line() <= 1 { position.columns } else { 0 };
                    let line = position.lines + error.line().max(1);
                    return Err(ParseError { line, column: before + column, message });
                }
                Some(Ok(entry)) => {
                    let line = if self.has_several_files { 0 } else { position.line() };
                    self.add(history, entry, line).map_err(|message| position.error(message))?;
                    done += entries.byte_offset();
                    *position = position.after(&text[start..done]);
                }
            }
        }
    }

    fn add(&mut self, history: &mut History, entry: Entry, line: u32) -> Result<(), String> {
        let Some(input) = entry.input else {
            let request =
                entry.request.ok_or("neither an operation nor a watch (hint: `Input` or `Request`)")?;
            return self.add_watch(history, &request, entry.responses.unwrap_or_default(), line);
        };
        let client = entry.client_id.ok_or("an operation without `ClientId`")?;
        let invoked = entry.call.ok_or("an operation without `Call`")?;
        let output = entry.output.ok_or("an operation without `Output`")?;
        let (f, argument) = json::invocation(&input)?;
        let is_set = |name: &str| !output[name].is_null() && output[name] != "";
        let is_compacted = json::is_compacted(&input, &output);
        let kind = match () {
            () if is_set("Error") => None,
            // It had no effect, but it shows that there was a compaction.
            () if is_compacted => Some(EventKind::Ok),
            () if is_set("ClientError") => Some(EventKind::Fail),
            () => Some(EventKind::Ok),
        };
        let result = match kind {
            Some(EventKind::Ok) if is_compacted => json!({"error": "compacted"}),
            Some(EventKind::Ok) => json::result(&input, &output)?,
            _ => Value::Null,
        };
        let completed = match kind {
            Some(kind) => Some((entry.completed.ok_or("an operation without `Return`")?, kind)),
            None => None,
        };
        let (argument, result) = (history.values.intern(&argument), history.values.intern(&result));
        let source = Source::Client(client);
        self.operations.push(ReportedOperation { source, invoked, completed, f, argument, result, line });
        Ok(())
    }

    /// A response contains all changes since the previous response, up to its last change. A progress notification confirms that there
    /// are no other changes up to its revision.
    fn add_watch(
        &mut self,
        history: &mut History,
        request: &Value,
        responses: Vec<WatchResponse>,
        line: u32,
    ) -> Result<(), String> {
        let source = Source::Watch(self.watches);
        self.watches += 1;
        let mut reported = request["Revision"].as_u64().unwrap_or(0).checked_sub(1);
        let is_prefix = request["WithPrefix"] == true;
        for response in responses {
            let events = response.events.unwrap_or_default();
            let first = events.first().map(|event| event.revision);
            let last = events.iter().map(|event| event.revision).max();
            let until = if response.is_progress_notify { Some(response.revision).max(last) } else { last };
            let Some(until) = until else {
                continue;
            };
            let changes: Vec<Value> = events.iter().map(json::change).collect::<Result<_, _>>()?;
            // A watch without a revision begins at its first change.
            let after = reported.or(first.map(|first| first.saturating_sub(1))).unwrap_or(until);
            let argument = json!({"key": request["Key"], "prefix": is_prefix, "after": after});
            let result = json!({"until": until, "changes": changes});
            self.operations.push(ReportedOperation {
                source,
                invoked: response.time,
                completed: Some((response.time, EventKind::Ok)),
                f: "watch",
                argument: history.values.intern(&argument),
                result: history.values.intern(&result),
                line,
            });
            reported = Some(until);
        }
        Ok(())
    }

    /// Adds all operations to the history, in order of time.
    pub(super) fn finish(
        self,
        history: &mut History,
        rest: &[u8],
        position: Position,
    ) -> Result<Option<String>, ParseError> {
        check_end(rest, position)?;
        let processes = self.process_numbers();
        let mut events: Vec<(u64, usize, bool)> = Vec::with_capacity(2 * self.operations.len());
        for (at, operation) in self.operations.iter().enumerate() {
            events.push((operation.invoked, at, false));
            events.extend(operation.completed.map(|(time, _)| (time, at, true)));
        }
        // Operations with events at the same time are concurrent, so invocations come first. A response to a watch begins and ends
        // at one time: its two events stay together.
        let is_watch = |at: usize| matches!(self.operations[at].source, Source::Watch(_));
        events.order_by_key(|&(time, at, is_end)| match is_watch(at) {
            true => (time, 1, at, is_end),
            false => (time, 2 * u8::from(is_end), at, is_end),
        });
        for (time, at, is_end) in events {
            let operation = &self.operations[at];
            let completion = operation.completed.filter(|_| is_end).map(|(_, kind)| kind);
            let event = RecordedEvent {
                time,
                process: Process::Client(processes[at]),
                kind: completion.unwrap_or(EventKind::Invoke),
                f: history.values.text(operation.f),
                value: if is_end { operation.result } else { operation.argument },
                ..RecordedEvent::EMPTY
            };
            let line = operation.line.max(1) as usize;
            let added = history.push_recorded(&event, operation.line);
            added.map_err(|message| ParseError::in_line(line, message))?;
        }
        Ok(None)
    }

    /// The process number of each operation. After an unknown outcome, a client continues under a new number.
    fn process_numbers(&self) -> Vec<u64> {
        let mut order: Vec<usize> = (0..self.operations.len()).collect();
        order.order_by_key(|&at| self.operations[at].invoked);
        let clients = self.operations.iter().map(|operation| match operation.source {
            Source::Client(number) => number,
            Source::Watch(_) => 0,
        });
        let mut next = clients.max().map_or(0, |last| last.saturating_add(1));
        let mut current: HashMap<Source, u64> = HashMap::new();
        let mut numbers = vec![0; self.operations.len()];
        for at in order {
            let source = self.operations[at].source;
            let mut unused = || {
                next = next.wrapping_add(1);
                next - 1
            };
            numbers[at] = *current.entry(source).or_insert_with(|| match source {
                Source::Client(number) => number,
                Source::Watch(_) => unused(),
            });
            if self.operations[at].completed.is_none() {
                current.insert(source, unused());
            }
        }
        numbers
    }
}

/// Checks that the file does not end within an object.
fn check_end(rest: &[u8], position: Position) -> Result<(), ParseError> {
    match rest.trim_ascii().is_empty() {
        true => Ok(()),
        false => Err(position.error("the file ends within an object (hint: was it truncated?)".to_owned())),
    }
}
