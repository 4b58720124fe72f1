//! Reads `history.jsonl`: one event per line, with errors that name the line. Without times, the order of the lines counts.
//!
//! For speed, a scanner reads plain lines in one pass, without a JSON tree. Serde reads all other lines (with escapes, floats, maps or
//! unknown keys) and reports the errors.

use std::fmt;

use serde::Deserialize;
use serde::de::{self, Deserializer, MapAccess, Visitor};
use serde_json::Value;

use super::super::operation::History;
use super::super::values::{Datum, Values, is_unnamed};
use super::super::{Event, EventKind, Process, RecordedEvent};
use super::edn::Parser;
use super::events::Events;
use super::fields::{Found, Raw};
use super::unused::FIELDS_MAX;
use crate::lines::{self, ParseError};

/// Reads the events of a `history.jsonl` without pairing them. An incomplete last line is left out.
///
/// # Errors
/// A line that is not JSON, or not an event.
pub fn parse_jsonl(text: &[u8]) -> Result<Vec<Event>, ParseError> {
    lines::read(text)
}

impl RecordedEvent {
    /// Reads a line of `history.jsonl`, which has this number in the file. Its values go to `values`.
    ///
    /// # Errors
    /// Text that is not an event.
    pub fn from_jsonl(line: &[u8], number: usize, values: &mut Values) -> Result<RecordedEvent, ParseError> {
        let mut found = Found::EMPTY;
        if (Scanner { text: line, at: 0 }).event(values, &mut found).is_some() {
            return Ok(found.event);
        }
        let event = serde_json::from_slice(line).map_err(|error| lines::located(number, &error))?;
        Ok(RecordedEvent::of(&event, values))
    }
}

/// Adds the event of a line that is not empty. `is_last`: no line feed follows, so the line may be incomplete. Returns whether it is.
pub(super) fn read_line(
    (history, events): (&mut History, &mut Events),
    number: usize,
    line: &[u8],
    is_last: bool,
) -> Result<bool, ParseError> {
    let mut found = Found::EMPTY;
    // The scanner skips what only recorded events need, and knows only the usual names and times in nanoseconds.
    let may_scan =
        history.recorded_events.is_none() && history.time_unit_ns.is_none() && events.names.map.is_empty();
    if !may_scan || (Scanner { text: line, at: 0 }.event(&mut history.values, &mut found)).is_none() {
        found = match serde_json::from_slice::<Line>(line) {
            Ok(parsed) => parsed
                .event((history, events), line)
                .map_err(|message| ParseError::in_line(number, message))?,
            Err(error) if is_last && lines::is_cut(line, &error) => return Ok(true),
            Err(error) => return Err(lines::located(number, &error)),
        }
    }
    let known_time = Some(found.event.time).filter(|&time| time != Event::UNKNOWN);
    found.event.time = known_time.unwrap_or(number as u64);
    let line_number = u32::try_from(number).unwrap_or(u32::MAX);
    let added =
        history.check_time(known_time.is_some()).and_then(|()| events.add(history, found, line_number));
    added.map(|()| false).map_err(|message| ParseError::in_line(number, message))
}

/// The fields of a line. A key that occurs twice is an error.
struct Line(Vec<(String, Value)>);

impl<'de> Deserialize<'de> for Line {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Line, D::Error> {
        deserializer.deserialize_map(Line(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Line {
    type Value = Line;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an event")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut fields: A) -> Result<Line, A::Error> {
        while let Some(name) = fields.next_key::<String>()? {
            if self.0.iter().take(FIELDS_MAX).any(|(earlier, _)| *earlier == name) {
                return Err(de::Error::custom(format!("duplicate field `{name}`")));
            }
            self.0.push((name, fields.next_value()?));
        }
        Ok(self)
    }
}

impl Line {
    fn event(&self, (history, events): (&mut History, &mut Events), line: &[u8]) -> Result<Found, String> {
        let values = &mut history.values;
        // Our own parser keeps all digits, but it keeps each map too.
        let exact = if self.0.iter().any(|(_, value)| may_be_rounded(value)) {
            let map =
                Parser::new(line, 0, true).value(values).map_err(|_| "a long number is nested too deeply")?;
            values.as_map(map).unwrap_or_default().as_chunks::<2>().0.to_vec()
        } else {
            Vec::new()
        };
        let mut fields = Vec::with_capacity(self.0.len());
        for (name, value) in &self.0 {
            let name = values.text(name);
            let exact = exact.iter().find(|pair| pair[0] == name).filter(|_| may_be_rounded(value));
            fields.push((name, exact.map_or(Raw::Json(value), |pair| Raw::Datum(pair[1]))));
        }
        events.understand(history, &fields)
    }
}

/// Whether the value has a number that may be an integer of more than 64 bits. Serde reads those as floats.
fn may_be_rounded(value: &Value) -> bool {
    match value {
        Value::Number(number) => {
            number.is_f64() && number.as_f64().is_some_and(|float| float.abs() >= i64::MAX as f64)
        }
        Value::Array(items) => items.iter().any(may_be_rounded),
        Value::Object(map) => map.values().any(may_be_rounded),
        _ => false,
    }
}

struct Scanner<'t> {
    text: &'t [u8],
    at: usize,
}

impl<'t> Scanner<'t> {
    /// Fills in the event of a plain line. `None` if serde must read the line.
    fn event(mut self, values: &mut Values, found: &mut Found) -> Option<()> {
        // One bit for each key, to find missing and repeated ones. An event needs `process`, `type` and `f`.
        let mut seen = 0u16;
        let event = &mut found.event;
        event.time = Event::UNKNOWN;
        self.expect(b'{')?;
        loop {
            let name = self.text()?;
            self.expect(b':')?;
            let bit = match name {
                b"index" => {
                    found.index = self.unsigned()?;
                    1
                }
                b"time" => {
                    event.time = self.unsigned()?;
                    2
                }
                b"process" => {
                    event.process = match self.unsigned() {
                        Some(number) => is_unnamed(number).then_some(Process::Client(number))?,
                        None => values.process(std::str::from_utf8(self.text()?).ok()?),
                    };
                    4
                }
                b"type" => {
                    event.kind = EventKind::from_name(self.text()?)?;
                    8
                }
                b"f" => {
                    event.f = values.utf8(self.text()?)?;
                    16
                }
                b"value" => {
                    event.value = self.value(values, 0)?;
                    32
                }
                b"key" => {
                    event.key = self.value(values, 0)?;
                    64
                }
                b"node" => {
                    event.node = values.utf8(self.text()?)?;
                    128
                }
                b"error" => {
                    event.error = values.utf8(self.text()?)?;
                    256
                }
                _ => return None,
            };
            if seen & bit != 0 {
                return None;
            }
            seen |= bit;
            match self.next()? {
                b',' => {}
                b'}' => break,
                _ => return None,
            }
        }
        (seen & 28 == 28 && self.at == self.text.len()).then_some(())
    }

    fn peek(&self) -> Option<u8> {
        self.text.get(self.at).copied()
    }

    /// The next byte that is not a space.
    fn next(&mut self) -> Option<u8> {
        self.skip_spaces();
        let byte = self.peek()?;
        self.at += 1;
        Some(byte)
    }

    fn expect(&mut self, byte: u8) -> Option<()> {
        (self.next()? == byte).then_some(())
    }

    fn skip_spaces(&mut self) {
        while self.peek() == Some(b' ') {
            self.at += 1;
        }
    }

    /// A string without escapes.
    #[inline(always)]
    fn text(&mut self) -> Option<&'t [u8]> {
        self.expect(b'"')?;
        let rest = &self.text[self.at..];
        let end = rest.iter().position(|&byte| matches!(byte, b'"' | b'\\' | 0..0x20))?;
        self.at += end + 1;
        (rest[end] == b'"').then(|| &rest[..end])
    }

    /// An unsigned integer of at most [`DIGITS_MAX`] digits. If there is none, the position stays.
    #[inline(always)]
    fn unsigned(&mut self) -> Option<u64> {
        self.skip_spaces();
        let start = self.at;
        // A local position stays in a register.
        let (mut number, mut end) = (0u64, start);
        while let Some(digit @ b'0'..=b'9') = self.text.get(end).copied() {
            number = number.wrapping_mul(10).wrapping_add(u64::from(digit - b'0'));
            end += 1;
        }
        self.at = end;
        let is_number = match self.at - start {
            0 => false,
            1 => true,
            digits => digits <= DIGITS_MAX && self.text[start] != b'0',
        };
        let is_float = matches!(self.peek(), Some(b'.' | b'e' | b'E'));
        if !is_number || is_float {
            self.at = start;
            return None;
        }
        Some(number)
    }

    /// A value without maps, floats and escapes.
    fn value(&mut self, values: &mut Values, depth: usize) -> Option<Datum> {
        self.skip_spaces();
        match self.peek()? {
            b'0'..=b'9' => Datum::integer(self.unsigned()?.try_into().ok()?),
            b'-' => {
                self.at += 1;
                let number: i64 = self.unsigned()?.try_into().ok()?;
                // Serde reads -0 as a float.
                (number != 0).then(|| Datum::integer(-number))?
            }
            b'n' => self.constant(b"null", Datum::NULL),
            b't' => self.constant(b"true", Datum::boolean(true)),
            b'f' => self.constant(b"false", Datum::boolean(false)),
            b'"' => values.utf8(self.text()?),
            b'[' if depth < DEPTH_MAX => self.list(values, depth + 1),
            _ => None,
        }
    }

    fn list(&mut self, values: &mut Values, depth: usize) -> Option<Datum> {
        self.expect(b'[')?;
        let mut items: Vec<Datum> = Vec::new();
        self.skip_spaces();
        if self.peek() == Some(b']') {
            self.at += 1;
            return Some(values.list(&items));
        }
        loop {
            items.push(self.value(values, depth)?);
            match self.next()? {
                b',' => {}
                b']' => return Some(values.list(&items)),
                _ => return None,
            }
        }
    }

    fn constant(&mut self, name: &[u8], value: Datum) -> Option<Datum> {
        let is_here = self.text[self.at..].starts_with(name);
        self.at += name.len();
        is_here.then_some(value)
    }
}

/// Numbers of so many digits always fit into a `u64`. Serde reads longer ones.
const DIGITS_MAX: usize = 19;

/// Serde reads deeper lists, and has a limit of its own.
const DEPTH_MAX: usize = 8;
