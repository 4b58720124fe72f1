//! Histories for Porcupine, as Go writes them to JSON: operations `{"ClientId", "Input", "Call", "Output", "Return"}`, or events
//! `{"Kind", "Value", "Id"}`, where the kind 0 or `false` is a call.
//!
//! Porcupine's intervals are closed: an operation that returns at a time is concurrent with one that is called at that time. Its
//! operations may be in any order. So they are collected first, and become events at the end of the file.

mod payload;
mod versions;

use hashbrown::HashMap;

use super::super::operation::History;
use super::super::values::{Datum, Values};
use super::super::{EventKind, Process, RecordedEvent, doubts};
use super::events::Events;
use super::field_names::plain;
use super::times;
use crate::lines::ParseError;
use crate::sorting::SharedSort;

/// Programs write this or more as the return of an operation that never returned: `MaxInt64`, perhaps rounded.
const NEVER: u64 = 9_200_000_000_000_000_000;

/// A notice quotes this much of an error.
const ERROR_CHARACTERS_MAX: usize = 80;

const INPUT: &[&str] = &["input"];
const CALL: &[&str] = &["call", "calltime"];
const RETURN: &[&str] = &["return", "returntime"];

/// The operations of a file.
#[derive(Debug, Default)]
pub(super) struct Porcupine {
    calls: Vec<Call>,
    /// In a file of events: the operations that have not returned, by their `Id`, and the number of events so far.
    open: HashMap<Datum, usize>,
    events: u64,
}

#[derive(Debug)]
struct Call {
    /// `null` if the file does not say.
    client: Datum,
    f: Datum,
    /// The number that stands for `f` in the file, if it has no name there.
    number: Option<i64>,
    key: Datum,
    argument: Datum,
    /// The version that a `put` expects, or that a `get` has returned.
    version: Option<i64>,
    called: u64,
    line: u32,
    /// `None` if it never returned.
    returned: Option<u64>,
    outcome: EventKind,
    result: Datum,
    error: Datum,
}

/// The fields of a map, by their plain names.
struct Record(Vec<(String, [Datum; 2])>);

impl Record {
    fn of(values: &Values, map: Datum) -> Record {
        let pairs = values.as_map(map).unwrap_or_default().as_chunks::<2>().0;
        Record(pairs.iter().map(|&pair| (plain(&values.key_name(pair[0])), pair)).collect())
    }

    /// Removes the first field that has one of these names, and returns its value.
    fn take(&mut self, names: &[&str]) -> Option<Datum> {
        let place = names.iter().find_map(|name| self.0.iter().position(|(own, _)| own == name))?;
        Some(self.0.swap_remove(place).1[1])
    }
}

/// Whether this is an operation or an event of Porcupine.
pub(super) fn is_porcupine(values: &Values, map: Datum) -> bool {
    let pairs = values.as_map(map).unwrap_or_default().as_chunks::<2>().0;
    if pairs.iter().any(|pair| values.as_text(pair[0]).is_some_and(|name| name.eq_ignore_ascii_case("type")))
    {
        return false;
    }
    let mut record = Record::of(values, map);
    let is_kind = |kind: Datum| values.as_text(kind).is_none();
    record.take(INPUT).is_some() && record.take(CALL).is_some()
        || record.take(&["kind"]).is_some_and(is_kind) && record.take(&["id"]).is_some()
}

impl Porcupine {
    pub(super) fn memory_bytes(&self) -> usize {
        self.calls.capacity() * size_of::<Call>()
    }

    /// Adds an operation or an event.
    pub(super) fn add(
        &mut self,
        (history, events): (&mut History, &mut Events),
        map: Datum,
        line: u32,
    ) -> Result<(), String> {
        let mut record = Record::of(&history.values, map);
        let client = record.take(&["clientid", "client"]).unwrap_or(Datum::NULL);
        if let Some(input) = record.take(INPUT) {
            let mut time = |value: Datum| {
                let time = history.values.to_json(value);
                let is_never = time.as_f64().is_some_and(|time| time >= NEVER as f64);
                if is_never { Ok(NEVER) } else { times::nanoseconds(history, &time) }
            };
            let called = time(record.take(CALL).unwrap_or(Datum::NULL)).ok().filter(|&time| time < NEVER);
            let called = called.ok_or("`Call` is not a time")?;
            let returned =
                time(record.take(RETURN).unwrap_or(Datum::NULL)).map_err(|_| "`Return` is not a time")?;
            let mut call = payload::call((history, events), input, client, called, line)?;
            // Go writes 0 for a time that was never set.
            if returned < called && returned > 0 {
                return Err("`Return` is before `Call`".into());
            } else if (called..=NEVER).contains(&returned) && (returned < NEVER || history.is_verbatim) {
                call.returned = Some(returned);
                payload::answer(
                    (history, events),
                    record.take(&["output"]).unwrap_or(Datum::NULL),
                    &mut call,
                )?;
            }
            self.calls.push(call);
        } else {
            history.lacks_times = true;
            self.add_event((history, events), &mut record, client, line)?;
        }
        for (_, [name, _]) in record.0 {
            payload::note_unused((history, events), name)?;
        }
        Ok(())
    }

    fn add_event(
        &mut self,
        (history, events): (&mut History, &mut Events),
        record: &mut Record,
        client: Datum,
        line: u32,
    ) -> Result<(), String> {
        let [kind, id, value] =
            ["kind", "id", "value"].map(|name| record.take(&[name]).unwrap_or(Datum::NULL));
        let is_return = kind
            .as_boolean()
            .or(kind.as_integer().map(|kind| kind != 0))
            .ok_or("`Kind` is neither 0 nor 1")?;
        self.events += 1;
        if is_return {
            let never_called =
                || format!("the operation {} returns, but was not called", history.values.shown(id));
            let call = &mut self.calls[self.open.remove(&id).ok_or_else(never_called)?];
            (call.returned, call.line) = (Some(self.events), line);
            return payload::answer((history, events), value, call);
        }
        if self.open.insert(id, self.calls.len()).is_some() {
            return Err(format!("the operation {} is called twice", history.values.shown(id)));
        }
        self.calls.push(payload::call((history, events), value, client, self.events, line)?);
        Ok(())
    }

    /// Adds all operations to the history. Returns the notices for the user.
    pub(super) fn finish(&mut self, history: &mut History) -> Result<Vec<String>, ParseError> {
        let mut calls = std::mem::take(&mut self.calls);
        refuse_other_numbering(&history.values, &calls)?;
        history.lacks_outcomes |= !calls.is_empty();
        // A key without a version does not exist.
        history.initial =
            calls.iter().any(|call| call.version.is_some()).then_some(Datum::NULL).or(history.initial);
        let notices =
            [unknown_errors(&history.values, &calls), versions::translate(&mut history.values, &mut calls)?];
        let mut events: Vec<(u64, bool, usize)> = Vec::new();
        for (number, call) in calls.iter().enumerate() {
            events.push((call.called, false, number));
            events.extend(call.returned.map(|returned| (returned, true, number)));
        }
        events.order();
        let (mut clients, mut processes) = (Clients::default(), vec![0; calls.len()]);
        for (time, is_return, number) in events {
            let call = &calls[number];
            let (kind, value, error) = if is_return {
                clients.end(call, processes[number]);
                (call.outcome, call.result, call.error)
            } else {
                processes[number] = clients.begin(&mut history.values, call, number);
                (EventKind::Invoke, call.argument, Datum::NULL)
            };
            let process = Process::Client(processes[number]);
            let event = RecordedEvent {
                time,
                process,
                kind,
                f: call.f,
                key: call.key,
                value,
                error,
                ..RecordedEvent::EMPTY
            };
            history
                .push_recorded(&event, call.line)
                .map_err(|message| ParseError::in_line(call.line as usize, message))?;
        }
        Ok(notices.into_iter().flatten().collect())
    }
}

/// Each program numbers its operations as it likes. A `put` or an `append` that never has a value is something else, such as a delete.
fn refuse_other_numbering(values: &Values, calls: &[Call]) -> Result<(), ParseError> {
    for number in [1, 2] {
        let mut numbered = calls.iter().filter(|call| call.number == Some(number));
        let is_empty = |call: &Call| call.argument.is_null() || values.as_text(call.argument) == Some("");
        if let Some(first) = numbered.clone().next().filter(|_| numbered.all(is_empty)) {
            let f = values.shown_name(first.f);
            let message = format!(
                r#"the operation {number} never has a value, so it is not `{f}` (hint: write names, such as `"Op": "delete"`)"#
            );
            return Err(ParseError::in_line(first.line as usize, message));
        }
    }
    Ok(())
}

/// The notice for errors whose meaning is not known.
fn unknown_errors(values: &Values, calls: &[Call]) -> Option<String> {
    let errors = calls
        .iter()
        .filter(|call| call.outcome == EventKind::Info)
        .filter_map(|call| values.as_text(call.error));
    let mut errors = errors.filter(|error| doubts::may_be_answer(error, true));
    let first: String = errors.next()?.chars().take(ERROR_CHARACTERS_MAX).collect();
    let count = 1 + errors.count();
    Some(format!(
        "errors that are not understood are read as unknown outcomes: {count}, the first is `{first}`"
    ))
}

/// The processes of the clients. Porcupine lets the operations of one client overlap. Then the client gets further processes, such as
/// `7+1` beside `7`.
#[derive(Default)]
struct Clients {
    /// For each client: how many processes it has, and those without an open operation.
    known: HashMap<Datum, (usize, Vec<u64>)>,
}

impl Clients {
    fn begin(&mut self, values: &mut Values, call: &Call, number: usize) -> u64 {
        let (count, idle) = self.known.entry(call.client).or_default();
        let first_idle = idle.iter().enumerate().min_by_key(|(_, process)| **process).map(|(place, _)| place);
        if let Some(place) = first_idle {
            return idle.swap_remove(place);
        }
        let name = match (call.client.is_null(), *count) {
            (true, _) => format!("#{number}"),
            (false, 0) => values.key_name(call.client),
            (false, count) => format!("{}+{count}", values.key_name(call.client)),
        };
        *count += 1;
        match values.process(&name) {
            Process::Client(process) => process,
            Process::Nemesis => self.begin(values, call, number),
        }
    }

    fn end(&mut self, call: &Call, process: u64) {
        // Without a client, nothing says that two operations belong to one session.
        if call.outcome != EventKind::Info && !call.client.is_null() {
            self.known.entry(call.client).or_default().1.push(process);
        }
    }
}
