//! Events as rows of text: the log and the console output of Jepsen, its `history.txt`, and tables with a header.
//!
//! Jepsen writes `… INFO … jepsen.util: 3⇥:info⇥:write⇥4⇥:timeout`, or only the columns. Without times, the line number is the time.

use std::borrow::Cow;

use serde_json::Value;

use super::super::operation::History;
use super::super::values::{Datum, Values};
use super::super::{Event, EventKind, Process};
use super::edn::Parser;
use super::events::Events;
use super::field_names::{FieldMap, Meaning, Reason, Role};
use super::fields::Raw;
use super::table::{self, Header};

/// The columns of Jepsen's logs and of `history.txt`.
const JEPSEN_COLUMNS: [Role; 5] = [Role::Process, Role::Type, Role::F, Role::Value, Role::Error];

/// A cell in quotes has at most this many lines. Without a limit, one wrong quote would make the rest of a file one cell.
const CELL_LINES_MAX: usize = 1000;

/// The column of an error, from 1, and what is wrong there.
type Wrong = (usize, String);

#[derive(Debug, Default)]
pub(super) struct Rows {
    /// Whether the events are lines of a log. Then other lines are not events, whatever they look like.
    is_log: bool,
    header: Option<Header>,
    /// The error for a header that is not understood. The rows below it must not be read by position.
    unknown_header: Option<String>,
    /// The lines of a row that has not ended, and the number of the first one.
    open_row: Option<(String, u32)>,
    /// How many lines are no events, and the first of them.
    skipped: Option<(usize, u32)>,
    /// What happened to a last line without a line feed.
    end_notice: Option<String>,
}

/// A cell of a row.
struct Cell<'t> {
    name: &'t str,
    meaning: Meaning,
    text: &'t str,
}

impl Cell<'_> {
    fn is(&self, role: Role) -> bool {
        matches!(self.meaning, Meaning::Part(own, _) if own == role)
    }
}

/// Whether this line belongs to a log of Jepsen, or to a table of events.
pub(super) fn is_row(line: &str, map: &FieldMap) -> bool {
    let is_log = line.contains("INFO") && line.contains("jepsen");
    is_log || Header::of(line, map).is_some() || jepsen_cells(after_log_prefix(line).0).is_some()
}

impl Rows {
    /// Adds the event of a line, if it has one. `is_last`: no line feed follows, so the line may be incomplete.
    pub(super) fn read_line(
        &mut self,
        (history, events): (&mut History, &mut Events),
        line: &str,
        number: u32,
        is_last: bool,
    ) -> Result<(), Wrong> {
        let Some(header) = self.header.take() else {
            return self.read_jepsen_line((history, events), line, number, is_last);
        };
        let (row, number) = match self.open_row.take() {
            Some((_, first)) if (number - first) as usize > CELL_LINES_MAX => return Err(unclosed(first)),
            Some((begun, first)) => (Cow::Owned(format!("{begun}\n{line}")), first),
            None => (Cow::Borrowed(line), number),
        };
        match header.cells(&row) {
            None => self.open_row = Some((row.into_owned(), number)),
            Some(texts) => self.read_row((history, events), (&header, &texts), &row, number, is_last)?,
        }
        self.header = Some(header);
        Ok(())
    }

    fn read_row(
        &mut self,
        (history, events): (&mut History, &mut Events),
        (header, texts): (&Header, &[String]),
        row: &str,
        number: u32,
        is_last: bool,
    ) -> Result<(), Wrong> {
        let names = header.columns.iter().map(|(name, _)| name);
        // Files that were appended to each other repeat their header.
        if texts.iter().all(String::is_empty) || names.eq(texts) {
            return Ok(());
        }
        let kind = header.column(Role::Type).and_then(|column| texts.get(column));
        let is_whole = header.column(Role::Type).is_none() && texts.len() >= header.columns.len();
        if kind.is_none_or(|kind| EventKind::from_name(kind.as_bytes()).is_none())
            && (is_last && !is_whole || row.starts_with('#'))
        {
            self.skip(number);
            return Ok(());
        }
        if texts.iter().skip(header.columns.len()).any(|text| !text.is_empty()) {
            let (cells, columns) = (texts.len(), header.columns.len());
            return Err((
                1,
                format!("{cells} cells, but {columns} columns (hint: put a value with separators in quotes)"),
            ));
        }
        let cells = header.columns.iter().zip(texts);
        let cells: Vec<Cell<'_>> =
            cells.map(|((name, meaning), text)| Cell { name, meaning: *meaning, text }).collect();
        let lacks = |role| header.column(role).is_some_and(|column| column >= cells.len());
        let is_short = [Role::Time, Role::F, Role::Key, Role::Value, Role::Result].into_iter().any(lacks);
        if is_last && self.is_cut(history, &cells, is_short, number) {
            return Ok(());
        }
        add((history, events), &cells, row, number)
    }

    fn read_jepsen_line(
        &mut self,
        (history, events): (&mut History, &mut Events),
        line: &str,
        number: u32,
        is_last: bool,
    ) -> Result<(), Wrong> {
        let line = &*without_colors(line);
        let (event, has_prefix) = after_log_prefix(line);
        let cells = jepsen_cells(event).filter(|_| has_prefix || !self.is_log);
        let Some(cells) = cells else {
            self.header = Header::of(line, &events.names.map).filter(|_| !self.is_log);
            if self.header.is_none() && !line.starts_with("sep=") {
                self.skip(number);
                if history.event_count() == 0 && self.unknown_header.is_none() {
                    self.unknown_header = table::unknown_header(line);
                }
            }
            return Ok(());
        };
        if let Some(error) = self.unknown_header.take().filter(|_| !has_prefix) {
            return Err((1, error));
        }
        self.is_log |= has_prefix;
        history.lacks_final_marks = true;
        let is_short = cells.iter().all(|cell| !cell.is(Role::Value));
        if is_last && self.is_cut(history, &cells, is_short, number) {
            return Ok(());
        }
        add((history, events), &cells, line, number)
    }

    fn skip(&mut self, number: u32) {
        self.skipped.get_or_insert((0, number)).0 += 1;
    }

    /// Whether a last line without a line feed is incomplete. People leave that line feed out too, so the line must show it: cells are
    /// missing, or its last cell is the beginning of a value that the history has.
    fn is_cut(&mut self, history: &mut History, cells: &[Cell<'_>], is_short: bool, number: u32) -> bool {
        let last = cells
            .last()
            .filter(|cell| [Role::Key, Role::Value, Role::Result].into_iter().any(|role| cell.is(role)));
        let is_cut = match last.map(|cell| (cell.text, table::value(&mut history.values, cell.text))) {
            _ if history.operations.is_empty() => return false,
            _ if is_short => true,
            None => return false,
            Some((_, Err(_))) => true,
            Some((text, Ok(value))) => {
                let begun = text.trim_start_matches([':', '"']);
                let mut known = history.operations.iter().flat_map(|one| [one.key, one.argument, one.result]);
                let continues =
                    |other: Datum| other != value && history.values.key_name(other).starts_with(begun);
                let may_continue = known.clone().any(continues)
                    || ["nil", "null"].iter().any(|word| word.starts_with(begun) && *word != begun);
                // A logger ends each line. In a table, a value that was written is more likely complete.
                let is_likely_whole = !self.is_log && (value.is_null() || known.any(|other| other == value));
                if may_continue && is_likely_whole {
                    self.end_notice =
                        Some(format!("line {number} has no line feed, so it may be truncated; it was read"));
                }
                may_continue && !is_likely_whole
            }
        };
        if is_cut {
            self.end_notice = Some(format!(
                "line {number} has no line feed and may be truncated, so it was left out (hint: if it is complete, end it with a line feed)"
            ));
        }
        is_cut
    }

    /// Returns the notices for the user.
    pub(super) fn finish(self) -> Result<Vec<String>, Wrong> {
        if let Some((_, first)) = self.open_row {
            return Err(unclosed(first));
        }
        let skipped = self.skipped.filter(|_| !self.is_log).map(|(count, first)| match count {
            1 => format!("line {first} is not an event, and was left out"),
            _ => format!("{count} lines are not events, and were left out; the first one is line {first}"),
        });
        Ok(skipped.into_iter().chain(self.end_notice).collect())
    }
}

fn unclosed(line: u32) -> Wrong {
    (1, format!("a quote in line {line} is never closed (hint: a quote inside a cell is written twice)"))
}

/// Adds the event that has these cells.
fn add(
    (history, events): (&mut History, &mut Events),
    cells: &[Cell<'_>],
    line: &str,
    number: u32,
) -> Result<(), Wrong> {
    let time = cells
        .iter()
        .find(|cell| cell.meaning == Meaning::Part(Role::Time, Reason::Name) && !cell.text.is_empty());
    let time = time.map(|cell| Value::from(cell.text));
    let mut unreadable = None;
    let field = |cell: &Cell<'_>| {
        let values = &mut history.values;
        let value = match &time {
            Some(time) if cell.meaning == Meaning::Part(Role::Time, Reason::Name) => Raw::Json(time),
            _ => Raw::Datum(cell_value(values, cell).unwrap_or_else(|message| {
                unreadable.get_or_insert((line.find(cell.text).unwrap_or(0) + 1, message));
                values.text(cell.text)
            })),
        };
        (values.text(cell.name), value)
    };
    let fields: Vec<_> = cells.iter().map(field).collect();
    let mut found = events.understand(history, &fields).map_err(|message| (1, message))?;
    // The nemesis may log anything, and so may operations without a result.
    let is_free = found.event.process == Process::Nemesis
        || matches!(found.event.kind, EventKind::Fail | EventKind::Info);
    if let Some(wrong) = unreadable.filter(|_| !is_free) {
        return Err(wrong);
    }
    // In a table, the largest number is a time: that of an event that comes last.
    let has_time = found.event.time != Event::UNKNOWN
        || time.is_some_and(|time| time.as_str().is_some_and(|time| time.parse() == Ok(Event::UNKNOWN)));
    if !has_time {
        found.event.time = u64::from(number);
    }
    history
        .check_time(has_time)
        .and_then(|()| events.add(history, found, number))
        .map_err(|message| (1, message))
}

fn cell_value(values: &mut Values, cell: &Cell<'_>) -> Result<Datum, String> {
    let value = table::value(values, cell.text);
    match cell.meaning {
        Meaning::Part(Role::Key | Role::Value | Role::Result, _) => value,
        Meaning::Part(Role::Node | Role::Error, _) if !cell.text.is_empty() => {
            Ok(values.text(cell.text.strip_prefix(':').unwrap_or(cell.text)))
        }
        _ => Ok(value.unwrap_or_else(|_| values.text(cell.text))),
    }
}

/// A line of a terminal without its codes for colors.
fn without_colors(line: &str) -> Cow<'_, str> {
    if memchr::memchr(0x1b, line.as_bytes()).is_none() {
        return Cow::Borrowed(line);
    }
    let mut pieces = line.split("\u{1b}[");
    let first = Cow::Borrowed(pieces.next().unwrap_or_default());
    pieces
        .fold(first, |line, piece| line + piece.split_once(char::is_alphabetic).map_or("", |(_, text)| text))
}

/// The event in a line of a log, and whether text of the log stands before it. New versions of Jepsen log events in `jepsen.print`,
/// older ones in `jepsen.util`.
fn after_log_prefix(line: &str) -> (&str, bool) {
    // A search for the whole word takes longer to prepare than to run.
    let event = memchr::memchr_iter(b'j', line.as_bytes()).find_map(|at| {
        let text = line[at..].strip_prefix("jepsen.")?;
        let event = text.strip_prefix("util").or(text.strip_prefix("print"))?;
        [" - ", ": ", " "].into_iter().find_map(|separator| event.strip_prefix(separator))
    });
    (event.unwrap_or(line), event.is_some())
}

/// The cells of an event as Jepsen prints it. `None` if the text is not an event.
fn jepsen_cells(event: &str) -> Option<Vec<Cell<'_>>> {
    // Tabs separate the columns, in edited files also spaces.
    let (mut texts, mut rest) = ([""; JEPSEN_COLUMNS.len()], event.trim_start());
    for text in &mut texts[..3] {
        let behind;
        (*text, behind) = rest.split_at(rest.find(char::is_whitespace).unwrap_or(rest.len()));
        rest = behind.strip_prefix('\t').unwrap_or_else(|| behind.trim_start());
    }
    let is_table = event.bytes().any(|byte| byte == b'\t');
    EventKind::from_name(texts[1].as_bytes()).filter(|_| is_table || texts[1].starts_with(':'))?;
    let (value, error) = match rest.bytes().position(|byte| byte == b'\t') {
        Some(tab) => rest.split_at(tab),
        None if is_table => (rest, ""),
        None => rest.split_at(first_value_length(rest)),
    };
    (texts[3], texts[4]) = (value.trim(), error.trim());
    let mut cells = Vec::with_capacity(texts.len());
    for (role, text) in JEPSEN_COLUMNS.into_iter().zip(texts).filter(|(_, text)| !text.is_empty()) {
        cells.push(Cell { name: role.name(), meaning: Meaning::Part(role, Reason::Name), text });
    }
    Some(cells)
}

/// The length of the EDN value with which a text begins; that of the whole text if there is none.
fn first_value_length(text: &str) -> usize {
    let ended = [text, " "].concat();
    let mut parser = Parser::new(ended.as_bytes(), 0, false);
    parser.value(&mut Values::default()).map_or(text.len(), |_| parser.at.min(text.len()))
}
