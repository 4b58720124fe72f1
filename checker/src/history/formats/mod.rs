//! File formats of histories: finds the format of a file and reads its operations.
//!
//! Text arrives in pieces, as a disk delivers it, and only the operations are kept. So a file may be larger than memory. Unless the user
//! names a [`Format`], the first text that is neither white space nor a comment decides.

mod awdit;
mod detect;
mod edn;
mod etcd_report;
mod events;
mod excerpt;
mod field_names;
mod fields;
mod independent_keys;
mod jepsen_store;
mod jsonl;
mod lines;
pub(super) mod names;
mod operation_maps;
mod plume;
mod porcupine;
mod rows;
mod table;
mod times;
mod unused;
mod whole_operations;

use std::fmt;
use std::str::FromStr;

use super::operation::History;
use super::order;
use super::recorded_event::RecordedEvent;
use super::values::Datum;
use crate::line_ends::LineDecoder;
use crate::lines::ParseError;
use crate::sorting::SharedSort;
use etcd_report::EtcdReport;
use events::Events;
pub use field_names::FieldMap;
pub use jepsen_store::JepsenStore;
pub use jsonl::parse_jsonl;
use lines::Lines;
use operation_maps::OperationMaps;

/// A file format for histories.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Format {
    /// One JSON event per line: the `history.jsonl` of a run.
    Jsonl,
    /// EDN maps of Jepsen and Knossos.
    Edn,
    /// The same maps in a JSON array, as `elle-cli` reads them, or operations and events of Porcupine in JSON.
    JsonArray,
    /// The log of Jepsen, its `history.txt`, or a table with a header, such as CSV.
    JepsenLog,
    /// EDN maps with a `:key`, as in Porcupine's tests of a key-value store.
    PorcupineKv,
    /// Calls and returns of a concurrent queue or stack.
    CollectionLog,
    /// Transactions without times, session by session, as in AWDIT's tests.
    Awdit,
    /// Transactions without times, one micro-operation in each line, as Plume, PolySI and AWDIT read them.
    Plume,
    /// `operations.json` and `watch.json` of etcd's robustness tests, for one or all clients.
    EtcdReport,
}

const NAMED: [(&str, Format); 9] = [
    ("jsonl", Format::Jsonl),
    ("edn", Format::Edn),
    ("json-array", Format::JsonArray),
    ("jepsen-log", Format::JepsenLog),
    ("porcupine-kv", Format::PorcupineKv),
    ("collection-log", Format::CollectionLog),
    ("awdit", Format::Awdit),
    ("plume", Format::Plume),
    ("etcd-report", Format::EtcdReport),
];

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named = NAMED.iter().find(|(_, format)| format == self);
        f.pad(named.expect("every format has a name").0)
    }
}

impl FromStr for Format {
    type Err = String;

    fn from_str(name: &str) -> Result<Format, String> {
        let names: Vec<&str> = NAMED.iter().map(|(name, _)| *name).collect();
        let name = if matches!(name, "csv" | "tsv" | "table") { "jepsen-log" } else { name };
        let named = NAMED.iter().find(|(known, _)| *known == name).map(|(_, format)| *format);
        named.ok_or_else(|| format!("unknown format `{name}` (hint: one of auto, {})", names.join(", ")))
    }
}

/// A history from a file.
#[derive(Debug, Clone)]
pub struct ParsedHistory {
    /// The operations.
    pub history: History,
    /// All events as they were recorded, if the caller asked for them.
    pub events: Vec<RecordedEvent>,
    /// The format of the file.
    pub format: Format,
    /// What all registers hold at first, if the format says so.
    pub initial: Option<Datum>,
    /// The numbers of last lines that have no line end, one for each such file. The program that wrote it may have stopped within the line.
    pub unended_lines: Vec<usize>,
    /// Notices for the user that are not errors, one line each.
    pub notices: Vec<String>,
}

/// Reads a history piece by piece.
#[derive(Debug)]
pub struct Reader {
    history: History,
    events: Events,
    /// The format that the user named, or that of the first file.
    format: Option<Format>,
    /// `None` until the format of the present file is known.
    source: Option<Source>,
    decoder: LineDecoder,
    notices: Vec<String>,
    unended_lines: Vec<usize>,
    /// Text that has arrived and is not read yet. It ends within an event.
    unread: Vec<u8>,
    /// The position where `unread` begins.
    position: Position,
    /// With less text than this, the reader waits for more. Otherwise it would parse a long event again with every piece.
    unread_min: usize,
}

#[derive(Debug)]
enum Source {
    Lines(Box<Lines>),
    Maps(Box<OperationMaps>),
    EtcdReport(EtcdReport),
}

const WITHOUT_INVOCATIONS: &str =
    "the file has no invocations, so consistency models that refer to real time cannot be checked";

/// This many bytes are enough to find the format.
const HEAD_BYTES: usize = 1 << 16;

/// No event is longer than this. Without a limit, a file of another kind would be read into memory.
const EVENT_BYTES_MAX: usize = 256 << 20;

impl Reader {
    /// A reader for this format. Without one, the content decides.
    pub fn new(format: Option<Format>) -> Reader {
        Reader {
            history: History::default(),
            events: Events::default(),
            format,
            source: None,
            decoder: LineDecoder::default(),
            notices: Vec::new(),
            unended_lines: Vec::new(),
            unread: Vec::new(),
            position: Position::default(),
            unread_min: HEAD_BYTES,
        }
    }

    /// A reader that also keeps all events as they were recorded.
    pub fn keeping_events(format: Option<Format>) -> Reader {
        let mut reader = Reader::new(format);
        reader.history.recorded_events = Some(Vec::new());
        reader
    }

    /// A reader for a model of the user, who alone knows what the operations mean. They keep their names. An operation of Porcupine has
    /// its whole input as argument and its whole output as result, and it is `ok` if it returned.
    pub fn verbatim(format: Option<Format>) -> Reader {
        let mut reader = Reader::new(format);
        reader.history.is_verbatim = true;
        reader
    }

    /// The same reader for a file whose fields have these names.
    #[must_use]
    pub fn with_fields(self, map: FieldMap) -> Reader {
        Reader { events: Events::new(map), ..self }
    }

    /// Reads the next piece of the file.
    ///
    /// # Errors
    /// Text that is not a history of this format, with its position.
    pub fn feed(&mut self, text: &[u8]) -> Result<(), ParseError> {
        self.decoder.decode(text, false, &mut self.unread);
        if self.unread.len() < self.unread_min { Ok(()) } else { self.read() }
    }

    /// Reads all complete events.
    fn read(&mut self) -> Result<(), ParseError> {
        self.history.has_replaced_bytes = self.decoder.has_replaced();
        let source = match &mut self.source {
            Some(source) => source,
            None => self.source.insert(begin(&mut self.format, &self.unread, &self.events.names.map)?),
        };
        let (text, position) = (&self.unread, &mut self.position);
        let done = match source {
            Source::Lines(lines) => lines.read((&mut self.history, &mut self.events), text, position),
            Source::Maps(maps) => maps.read((&mut self.history, &mut self.events), text, position),
            Source::EtcdReport(report) => report.read(&mut self.history, text, position),
        };
        let done = done.map_err(|error| cause(error, &self.history, &self.events))?;
        self.unread.drain(..done);
        if self.unread.len() > EVENT_BYTES_MAX {
            let what = if let Source::Lines(_) = source { "a line" } else { "an operation" };
            return Err(position.error(format!("{what} of more than 256 MiB (hint: is this a history?)")));
        }
        self.unread_min = (2 * self.unread.len()).min(EVENT_BYTES_MAX + 1);
        Ok(())
    }

    /// Reads what is left of the present file, without the bytes with which a crash or an old editor fills its end.
    fn read_end(&mut self) -> Result<(), ParseError> {
        self.decoder.decode(&[], true, &mut self.unread);
        let length =
            self.unread.iter().rposition(|byte| !matches!(byte, 0 | 0x1a)).map_or(0, |last| last + 1);
        if length < self.unread.len() && (length > 0 || self.source.is_some()) {
            self.unread.truncate(length);
            self.notices.push("the file ends with bytes that are no text; they were left out".into());
        }
        self.read()
    }

    /// Ends the present file.
    fn end_file(&mut self) -> Result<(), ParseError> {
        self.read_end()?;
        let (unread, position) = (std::mem::take(&mut self.unread), std::mem::take(&mut self.position));
        let end = position.after(&unread);
        // These two formats have brackets that show their end.
        if end.columns > 0 && !matches!(self.format, Some(Format::JsonArray | Format::EtcdReport)) {
            self.unended_lines.push(end.line() as usize);
        }
        let (history, events) = (&mut self.history, &mut self.events);
        let notices = match self.source.take().expect("the format was found") {
            Source::Lines(lines) => lines.finish((history, events), &unread, position),
            Source::Maps(maps) => maps.finish((history, events), unread, position),
            Source::EtcdReport(report) => report.finish(history, &unread, position).map(Vec::from_iter),
        };
        self.notices.extend(notices.map_err(|error| cause(error, history, events))?);
        self.unread_min = HEAD_BYTES;
        Ok(())
    }

    /// Declares that the next piece is from another file of the same etcd report.
    ///
    /// # Errors
    /// As for [`Reader::feed`], about the previous file.
    pub fn begin_file(&mut self) -> Result<(), ParseError> {
        self.read_end()?;
        if let Some(Source::EtcdReport(report)) = &mut self.source {
            report.begin_file(&self.unread, self.position)?;
            self.unread.clear();
            self.position = Position::default();
        }
        Ok(())
    }

    /// Declares that the next piece begins one of several files, which are merged by time. Events without a process belong to `client`.
    ///
    /// # Errors
    /// As for [`Reader::feed`], about the previous file; or that file has no times.
    pub fn begin_client(&mut self, client: &str) -> Result<(), ParseError> {
        if self.events.file_client.is_some() {
            self.end_client()?;
        }
        self.events.file_client = Some(self.history.values.process(client));
        Ok(())
    }

    fn end_client(&mut self) -> Result<(), ParseError> {
        self.end_file()?;
        // Even if the files happen to be in order, events at the same time in two of them are concurrent.
        self.history.times_go_back = true;
        let untimed =
            "the events have no `time`, so the files cannot be merged (hint: check each file alone)";
        let error = || self.events.explain(&self.history, ParseError::in_line(1, untimed));
        if self.history.has_times() { Ok(()) } else { Err(error()) }
    }

    /// The number of operations so far.
    pub fn operations(&self) -> usize {
        self.history.operations.len()
    }

    /// Approximate size in memory of everything read so far, in bytes.
    pub fn memory_bytes(&self) -> usize {
        let waiting = match &self.source {
            Some(Source::EtcdReport(report)) => report.memory_bytes(),
            Some(Source::Maps(maps)) => maps.memory_bytes(),
            _ => 0,
        };
        self.history.memory_bytes() + self.events.unused.memory_bytes() + self.unread.capacity() + waiting
    }

    /// Returns the history. An incomplete end is left out with a notice.
    ///
    /// # Errors
    /// As for [`Reader::feed`].
    pub fn finish(mut self) -> Result<ParsedHistory, ParseError> {
        let is_merged = self.events.file_client.is_some();
        if is_merged { self.end_client() } else { self.end_file() }?;
        let Reader { mut history, mut events, format, mut notices, unended_lines, .. } = self;
        let format = format.expect("the format was found");
        history.is_excerpt = history.indices.begin_late();
        if let Some(disorder) = history.indices.disorder() {
            return Err(disorder);
        }
        if let Some(field) = events.names.missing(&history.values) {
            return Err(ParseError::in_line(
                1,
                format!("no event has the field `{field}` that `--map` names"),
            ));
        }
        history.check_log_entries()?;
        events.unused.check(&history)?;
        let possible_key = events.unused.possible_key(&history);
        notices.extend(history.lacks_invocations.then(|| WITHOUT_INVOCATIONS.to_owned()));
        let excerpt = std::mem::take(&mut events.excerpt).finish(&mut history);
        notices.extend(excerpt.map_err(|error| events.explain(&history, error))?);
        // The order of such lines says nothing about the order of the events.
        let is_unordered = is_merged || events.whole_operations > 0;
        history.times_go_back |= is_unordered;
        notices.extend(order::sort_by_time(&mut history).filter(|_| !is_unordered));
        history.line_order.take_if(|_| is_unordered);
        notices.extend(independent_keys::split_keys(&mut history)?);
        if let Some(error) = possible_key.filter(|_| history.operations.iter().all(|one| one.key.is_null())) {
            return Err(error);
        }
        if !history.is_verbatim {
            names::unify(&mut history);
            names::unify_steps(&mut history);
        }
        if history.event_count() == 0 {
            return Err(no_event());
        }
        if !events.names.guesses.is_empty() {
            events.names.guesses.order();
            notices.push(format!("reading {}", events.names.guesses.join(", ")));
        }
        let unused = events.unused.listed(&history.values);
        notices.extend(
            unused.map(|names| format!("not used: {names} (hint: `--map` names fields, or ignores them)")),
        );
        let events = history.recorded_events.take().unwrap_or_default();
        Ok(ParsedHistory { initial: history.initial, history, events, format, unended_lines, notices })
    }
}

/// The error, or its cause: if the events are in a wrong order, their invocations and completions do not fit together.
fn cause(error: ParseError, history: &History, events: &Events) -> ParseError {
    history.indices.disorder().unwrap_or_else(|| events.explain(history, error))
}

fn no_event() -> ParseError {
    ParseError::in_line(1, "no events (hint: is this a history?)")
}

/// Finds the format, if it is unknown, from the beginning of the file.
fn begin(format: &mut Option<Format>, head: &[u8], map: &FieldMap) -> Result<Source, ParseError> {
    if head.trim_ascii().is_empty() && format.is_none() {
        return Err(no_event());
    }
    if matches!(head, [0, 1..=255, ..] | [1..=255, 0, ..]) {
        let message = "not a history, or UTF-16 without a byte order mark (hint: save the file as UTF-8)";
        return Err(ParseError::in_line(1, message));
    }
    let found = match *format {
        Some(format) => format,
        None => *format.insert(detect::format(head, map).map_err(|message| ParseError::in_line(1, message))?),
    };
    Ok(match found {
        Format::Jsonl | Format::JepsenLog | Format::CollectionLog | Format::Awdit | Format::Plume => {
            Source::Lines(Box::new(Lines::new(found)))
        }
        Format::Edn | Format::PorcupineKv | Format::JsonArray => {
            Source::Maps(Box::new(OperationMaps::new(found == Format::JsonArray)))
        }
        Format::EtcdReport => Source::EtcdReport(EtcdReport::default()),
    })
}

/// The position of a byte in a file.
#[derive(Debug, Default, Clone, Copy)]
struct Position {
    /// Line feeds before it.
    lines: usize,
    /// Bytes before it in its line.
    columns: usize,
}

impl Position {
    /// The position after `text`, which begins here.
    fn after(self, text: &[u8]) -> Position {
        match memchr::memrchr(b'\n', text) {
            Some(last) => {
                let lines = self.lines + memchr::memchr_iter(b'\n', text).count();
                Position { lines, columns: text.len() - last - 1 }
            }
            None => Position { columns: self.columns + text.len(), ..self },
        }
    }

    /// The line, from 1.
    fn line(self) -> u32 {
        u32::try_from(self.lines + 1).unwrap_or(u32::MAX)
    }

    fn error(self, message: String) -> ParseError {
        ParseError { line: self.lines + 1, column: self.columns + 1, message }
    }
}
