//! Operations: each invocation paired with its completion, compact enough for histories of many millions.
//!
//! The order of operations is the order of their events, not of their times. Two events can have the same nanosecond, but one of
//! them was recorded first. If an operation completed before another was invoked, it precedes the other.

use hashbrown::HashMap;
use rafture_types::text::{NOT_UTF8, REPLACEMENT};
use serde_json::Value;

use super::answers::check_answer;
use super::doubts;
use super::order::{Indices, LineOrder};
use super::values::{Datum, Values};
use super::{Event, EventKind, MISMATCH, Process, ProcessName, RecordedEvent};
use crate::lines::ParseError;
use crate::sorting::SharedSort;

/// The function of an operation (`read`, `write`, …), by its number in the history.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(u32);

/// One operation of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Operation {
    /// The number of the client process. [`History::process_name`] is what people call it.
    pub process: u64,
    /// The object of the operation; `null` if the history has only one.
    pub key: Datum,
    /// The argument.
    pub argument: Datum,
    /// The result; `null` unless the outcome is `Ok`.
    pub result: Datum,
    /// Time of the invocation, in nanoseconds since the start of the run.
    pub invoked_ns: u64,
    /// Nanoseconds since the start of the run, or [`NEVER_NS`].
    completed_ns: u64,
    /// Position of the invocation among the events, from 0.
    pub invoked_at: u32,
    /// Position among the events, or [`NEVER`].
    completed_at: u32,
    /// The function: `read`, `write`, …
    pub f: Name,
    /// Line of the completion, or of the invocation if there is no completion, from 1; 0 if the history is not from a file.
    line: u32,
    /// The number of the node plus one; 0 if it is unknown.
    node: u32,
    /// The number of its error plus one; 0 if it has none, or one that only says that the outcome is unknown. Or
    /// [`MISMATCH_NUMBER`].
    error: u16,
    /// `Ok`, `Fail` or `Info`.
    pub outcome: Outcome,
    /// Whether it belongs to the last phase of the test, after all changes. Then replicas have had time to agree.
    pub is_final: bool,
}

const NEVER_NS: u64 = u64::MAX;
const NEVER: u32 = u32::MAX;
/// The error [`MISMATCH`] has a number of its own, because the list of errors can be full.
const MISMATCH_NUMBER: u16 = u16::MAX;

impl Operation {
    pub(super) fn use_positions_as_times(&mut self) {
        self.invoked_ns = self.invoked_at.into();
        self.completed_ns = self.completed_at().map_or(NEVER_NS, u64::from);
    }

    /// Time of the completion, in nanoseconds since the start of the run. An `Info` may have one, but the operation can take effect
    /// after it.
    pub fn completed_ns(&self) -> Option<u64> {
        (self.completed_ns != NEVER_NS).then_some(self.completed_ns)
    }

    /// Position of the completion among the events, from 0.
    pub fn completed_at(&self) -> Option<u32> {
        (self.completed_at != NEVER).then_some(self.completed_at)
    }

    /// Line of the completion, or of the invocation if there is no completion, from 1. `None` if the history is not from a file.
    pub fn line(&self) -> Option<usize> {
        (self.line != 0).then_some(self.line as usize)
    }
}

/// The outcome of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Outcome {
    /// The operation took effect.
    Ok,
    /// The operation certainly did not take effect.
    Fail,
    /// Unknown outcome: the operation may have taken effect, or may still do so.
    Info,
}

/// The operations of all clients, and the table of their values.
#[derive(Debug, Clone, Default)]
pub struct History {
    /// All operations, in order of invocation.
    pub operations: Vec<Operation>,
    /// The values of the operations.
    pub values: Values,
    /// Whether operations are missing before the first one: its `index` is not 0. Then a value of unknown origin is not a violation.
    pub is_excerpt: bool,
    /// Whether operations had begun before this excerpt.
    pub(super) begins_with_completions: bool,
    /// The functions of all operations, as texts.
    names: Vec<Datum>,
    nodes: Vec<Datum>,
    /// The errors of operations, as texts.
    errors: Vec<Datum>,
    clients: HashMap<u64, Client>,
    events: u32,
    /// Whether only the order within each process was recorded.
    pub(super) is_untimed: bool,
    /// The `index` fields of the file.
    pub(super) indices: Indices,
    /// The greatest time so far.
    pub(super) latest_time: u64,
    /// Whether an event has an earlier time than one before it.
    pub(super) times_go_back: bool,
    /// The line of the first such event.
    pub(super) line_that_goes_back: u32,
    /// The order of the lines, if the times have replaced it although it may be the true one.
    pub(super) line_order: Option<LineOrder>,
    /// Whether the events have no times. Then their positions stand for them.
    pub(super) lacks_times: bool,
    /// The unit of the times in the file, if they are not integers.
    pub(super) time_unit_ns: Option<f64>,
    /// Whether the events in the file name their processes. Unknown before the first one.
    pub(super) has_processes: Option<bool>,
    /// What all registers hold at first, if the format says so.
    pub(super) initial: Option<Datum>,
    /// Whether the file has only the completions of operations.
    pub(super) lacks_invocations: bool,
    /// Whether the format has no `ok`, `fail` and `info`, so that the reader had to tell them from the errors.
    pub(super) lacks_outcomes: bool,
    /// Whether the format has no place for [`Operation::is_final`].
    pub(super) lacks_final_marks: bool,
    /// Whether a model of the user interprets the operations; see `Reader::verbatim`.
    pub(super) is_verbatim: bool,
    /// Whether the file has bytes that are not UTF-8.
    pub(super) has_replaced_bytes: bool,
    /// The first event, and its line, of each function that clients only logged.
    log_entries: Vec<(RecordedEvent, u32)>,
    /// All events as they were recorded, if the caller asked for them.
    pub(super) recorded_events: Option<Vec<RecordedEvent>>,
}

/// The latest operation of a client process.
#[derive(Debug, Clone)]
struct Client {
    /// Time of its last event.
    time: u64,
    operation: u32,
    state: State,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum State {
    Open,
    Done,
    /// The operation may still take effect, so the process must not continue.
    Uncertain,
}

/// No real history has more functions or nodes. Without a limit, searching for them would be slow. Of the errors, only this many are
/// kept.
const NAMES_MAX: usize = 1000;

impl History {
    /// Pairs `events` to operations. Events of the nemesis are skipped. An invocation without a completion counts as `info`.
    ///
    /// # Errors
    /// A completion without an invocation, a second completion, or one with another `f` than its invocation; a process that invokes
    /// an operation before its previous one completed, or after an `info`; a process whose times go back. The text names the event by its
    /// position, from 0.
    pub fn of(events: &[Event]) -> Result<History, String> {
        let mut history = History::default();
        for (at, event) in events.iter().enumerate() {
            history.push(event).map_err(|message| format!("event {at}: {message}"))?;
        }
        Ok(history)
    }

    /// Adds an event.
    ///
    /// # Errors
    /// See [`History::of`].
    pub fn push(&mut self, event: &Event) -> Result<(), String> {
        let recorded = RecordedEvent::of(event, &mut self.values);
        self.push_recorded(&recorded, 0)?;
        if event.is_final {
            self.mark_final(event.process);
        }
        Ok(())
    }

    /// Sets [`Operation::is_final`] of the latest operation of a client.
    pub(super) fn mark_final(&mut self, process: Process) {
        if let Process::Client(process) = process
            && let Some(operation) = self.latest_operation(process)
        {
            self.operations[operation as usize].is_final = true;
        }
    }

    /// Whether its format can say which operations are final. The logs of Jepsen and Maelstrom cannot.
    pub fn can_mark_final(&self) -> bool {
        !self.lacks_final_marks
    }

    /// Whether the file does not say which client an event belongs to.
    fn lacks_processes(&self) -> bool {
        self.has_processes == Some(false)
    }

    /// Checks that either all events have a time or none.
    pub(super) fn check_time(&mut self, has_time: bool) -> Result<(), String> {
        if self.events == 0 {
            self.lacks_times = !has_time;
        }
        match self.lacks_times == has_time {
            true => Err("only some of the events have a `time` (hint: leave it out everywhere)".into()),
            false => Ok(()),
        }
    }

    /// From now on, the times of the file have this unit. Those so far had it too.
    pub(super) fn set_time_unit(&mut self, unit_ns: f64) {
        self.time_unit_ns = Some(unit_ns);
        if self.lacks_times {
            return;
        }
        let operations =
            self.operations.iter_mut().flat_map(|one| [&mut one.invoked_ns, &mut one.completed_ns]);
        let clients = self.clients.values_mut().map(|client| &mut client.time);
        let events = self.recorded_events.iter_mut().flatten().map(|event| &mut event.time);
        for time in operations.chain(clients).chain(events).chain([&mut self.latest_time]) {
            if *time != NEVER_NS {
                *time = (*time as f64 * unit_ns) as u64;
            }
        }
    }

    /// Gives the events other positions.
    pub(super) fn move_events(&mut self, to: &dyn Fn(u32) -> u32) {
        for operation in &mut self.operations {
            operation.invoked_at = to(operation.invoked_at);
            operation.completed_at = operation.completed_at().map_or(NEVER, to);
        }
        self.operations.order_by_number(|operation| operation.invoked_at);
        if let Some(events) = &mut self.recorded_events {
            for (event, at) in events.clone().into_iter().zip(0..) {
                events[to(at) as usize] = event;
            }
        }
    }

    /// The place of the latest operation of a process, while events are added.
    pub(super) fn latest_operation(&self, process: u64) -> Option<u32> {
        self.clients.get(&process).map(|client| client.operation)
    }

    /// Whether this is an excerpt in which operations complete that had begun before it.
    pub fn begins_with_completions(&self) -> bool {
        self.begins_with_completions
    }

    /// Whether a client only logged this `info`. Otherwise it would complete an operation.
    pub(super) fn is_log_entry(&self, event: &RecordedEvent) -> bool {
        self.values.as_text(event.f) != Some("txn") && !self.names.contains(&event.f)
    }

    /// Adds an event that is not part of an operation.
    pub(super) fn push_log_entry(&mut self, event: &RecordedEvent, line: u32) -> Result<(), String> {
        if self.log_entries.iter().all(|(known, _)| known.f != event.f) {
            if self.log_entries.len() == NAMES_MAX {
                return Err(too_many_names());
            }
            self.log_entries.push((*event, line));
        }
        self.count(event).map(drop)
    }

    /// An error if what seemed to be a log entry has the function of a later operation: then an invocation is missing.
    pub(super) fn check_log_entries(&self) -> Result<(), ParseError> {
        let operation = self.log_entries.iter().find(|(event, _)| self.names.contains(&event.f));
        operation.map_or(Ok(()), |(event, line)| {
            Err(ParseError::in_line(*line as usize, self.never_invoked(event.process)))
        })
    }

    pub(super) fn never_invoked(&self, process: Process) -> String {
        let name = match process {
            Process::Client(process) => shown_process(&self.values, process, self.lacks_processes()),
            // A log entry without a process.
            Process::Nemesis => "a client".to_owned(),
        };
        format!("{name} completes an operation that it never invoked")
    }

    /// Counts an event, and keeps all of it if the caller asked for all events. Returns its position.
    fn count(&mut self, event: &RecordedEvent) -> Result<u32, String> {
        if let Some(events) = &mut self.recorded_events {
            events.push(*event);
        }
        let at = self.events;
        self.events = at.checked_add(1).filter(|&next| next != NEVER).ok_or("more than 2^32 events")?;
        Ok(at)
    }

    /// Different bytes get the same replacement. In these parts of an event, that could change the verdict.
    #[cold]
    fn refuse_replaced_bytes(&self, event: &RecordedEvent, process: u64) -> Result<(), String> {
        let json = |value| self.values.to_json(value).to_string();
        let process = self.values.process_name(process).to_string();
        let parts = [
            ("value", json(event.value)),
            ("key", json(event.key)),
            ("function", json(event.f)),
            ("process", process),
        ];
        match parts.iter().find(|(_, text)| text.contains(REPLACEMENT)) {
            Some((part, _)) => Err(format!("the {part} {NOT_UTF8}")),
            None => Ok(()),
        }
    }

    /// Adds an event. `line` is its line in the file, from 1, or 0.
    pub(super) fn push_recorded(&mut self, event: &RecordedEvent, line: u32) -> Result<(), String> {
        let at = self.count(event)?;
        let Process::Client(process) = event.process else {
            return Ok(());
        };
        if self.has_replaced_bytes {
            self.refuse_replaced_bytes(event, process)?;
        }
        if event.time < self.latest_time && !self.times_go_back {
            (self.times_go_back, self.line_that_goes_back) = (true, line);
        }
        self.latest_time = self.latest_time.max(event.time);
        let f = self.name(event.f)?;
        let (values, is_only) = (&self.values, self.lacks_processes());
        let shown = || shown_process(values, process, is_only);
        let known = self.clients.get_mut(&process);
        if let Some(client) = &known
            && event.time < client.time
        {
            let hint = match is_only {
                true => "several clients need a `process`; if the clock was set back, leave out the times",
                false => "if the clock was set back, `--map ignore=time` uses the order of the lines",
            };
            return Err(format!(
                "the time of {} goes back from {} to {} (hint: {hint})",
                shown(),
                client.time,
                event.time
            ));
        }
        if event.kind == EventKind::Invoke {
            let state = known.as_ref().map(|client| client.state);
            may_invoke(state).map_err(|why| format!("{} {why}", shown()))?;
            let operation = self.operations.len() as u32;
            let client = Client { time: event.time, operation, state: State::Open };
            match known {
                Some(known) => *known = client,
                None => drop(self.clients.insert(process, client)),
            }
            let node = number_of(event.node, &mut self.nodes);
            self.operations.push(Operation {
                process,
                key: event.key,
                argument: event.value,
                result: Datum::NULL,
                invoked_ns: event.time,
                completed_ns: NEVER_NS,
                invoked_at: at,
                completed_at: NEVER,
                f,
                line,
                node,
                error: 0,
                outcome: Outcome::Info,
                is_final: false,
            });
            return Ok(());
        }
        let Some(client) = known else {
            return Err(self.never_invoked(event.process));
        };
        if client.state != State::Open {
            return Err(format!("{} completes its operation twice", shown()));
        }
        client.time = event.time;
        client.state = if event.kind == EventKind::Info { State::Uncertain } else { State::Done };
        let number = client.operation as usize;
        self.check_completion(&self.operations[number], event, f)?;
        let node = number_of(event.node, &mut self.nodes);
        let is_kept = self.values.as_text(event.error).is_some_and(|error| match event.kind {
            EventKind::Fail => true,
            EventKind::Ok => !doubts::is_no_error(error),
            EventKind::Info | EventKind::Invoke => doubts::may_be_answer(error, self.lacks_outcomes),
        });
        let error = match self.values.as_text(event.error) {
            Some(error) if event.kind == EventKind::Fail && error.ends_with(MISMATCH) => MISMATCH_NUMBER,
            _ if is_kept => number_of(event.error, &mut self.errors) as u16,
            _ => 0,
        };
        let operation = &mut self.operations[number];
        operation.completed_ns = event.time;
        operation.completed_at = at;
        operation.line = line;
        operation.error = error;
        if node != 0 {
            operation.node = node;
        }
        operation.outcome = match event.kind {
            EventKind::Ok => Outcome::Ok,
            EventKind::Fail => Outcome::Fail,
            EventKind::Info | EventKind::Invoke => Outcome::Info,
        };
        if operation.outcome == Outcome::Ok {
            operation.result = event.value;
        }
        Ok(())
    }

    fn check_completion(&self, invoked: &Operation, event: &RecordedEvent, f: Name) -> Result<(), String> {
        let name = self.f(invoked);
        let process = || shown_process(&self.values, invoked.process, self.lacks_processes());
        if invoked.f != f {
            let process = process();
            let other = self.text_of(f);
            return Err(format!("{process} completes `{other}`, but it invoked `{name}`"));
        }
        let differs = |what: &str| {
            Err(format!("{} completes `{name}` with another {what} than that of its invocation", process()))
        };
        if !event.key.is_null() && event.key != invoked.key {
            return differs("key");
        }
        let says_nothing = event.value == invoked.argument || event.value.is_null();
        if event.kind != EventKind::Ok || says_nothing || self.is_verbatim {
            return Ok(());
        }
        check_answer(&self.values, invoked.argument, event.value).map_err(|what| {
            let hint = "(hint: an answer repeats its request, with the values that were read)";
            format!("{} completes {what} {hint}", process())
        })?;
        // The completion of a write repeats its argument.
        match name {
            "write" | "cas" | "put" | "enqueue" | "push" => differs("value"),
            _ => Ok(()),
        }
    }

    /// The number of a function, which is a text.
    fn name(&mut self, f: Datum) -> Result<Name, String> {
        if let Some(number) = self.names.iter().position(|&known| known == f) {
            return Ok(Name(number as u32));
        }
        let name = self.values.as_text(f).expect("`f` is a text");
        if name.contains(char::is_control) {
            return Err(format!("`f` contains control characters: {name:?}"));
        }
        if self.names.len() == NAMES_MAX {
            return Err(too_many_names());
        }
        self.names.push(f);
        Ok(Name(self.names.len() as u32 - 1))
    }

    /// Whether the file contains the order of events of different processes. Without it, only consistency models that do not refer
    /// to real time can be checked.
    pub fn is_timed(&self) -> bool {
        !self.is_untimed
    }

    /// Whether the file says when its events happened, and not only in which order.
    pub fn has_times(&self) -> bool {
        !self.is_untimed && !self.lacks_times
    }

    /// The function, as a text, of the open operation of a process.
    pub(super) fn open_f(&self, process: u64) -> Option<Datum> {
        let client = self.clients.get(&process).filter(|client| client.state == State::Open)?;
        let Name(f) = self.operations[client.operation as usize].f;
        Some(self.names[f as usize])
    }

    /// What people call the client of `operation`: the number or the name of its process.
    pub fn process_name(&self, operation: &Operation) -> ProcessName {
        if self.lacks_processes() { ProcessName::Only } else { self.values.process_name(operation.process) }
    }

    /// The function of `operation`: `read`, `write`, …
    pub fn f(&self, operation: &Operation) -> &str {
        self.text_of(operation.f)
    }

    fn text_of(&self, Name(number): Name) -> &str {
        self.values.as_text(self.names[number as usize]).expect("`f` is a text")
    }

    /// All functions, by number.
    pub fn names(&self) -> impl Iterator<Item = (Name, &str)> {
        (0..self.names.len() as u32).map(Name).map(|name| (name, self.text_of(name)))
    }

    /// Gives the functions other names, in the order of [`History::names`]. Functions with the same name become one.
    pub(super) fn rename(&mut self, names: &[&str]) {
        self.names = names.iter().map(|name| self.values.text(name)).collect();
        let first =
            |name: &Datum| self.names.iter().position(|other| other == name).unwrap_or_default() as u32;
        let numbers: Vec<u32> = self.names.iter().map(first).collect();
        for operation in &mut self.operations {
            operation.f = Name(numbers[operation.f.0 as usize]);
        }
    }

    /// The node that answered, or that received the request.
    pub fn node(&self, operation: &Operation) -> Option<&str> {
        let number = operation.node.checked_sub(1)?;
        self.values.as_text(self.nodes[number as usize])
    }

    /// Why a failed operation failed, if the file says so.
    pub fn error(&self, operation: &Operation) -> Option<&str> {
        self.kept_error(operation).filter(|_| operation.outcome == Outcome::Fail)
    }

    /// Whether this is a `cas` that has certainly found another value than the expected one. That is an observation, like a read. In an
    /// excerpt it proves nothing, because the write of that other value may be missing.
    pub fn is_mismatch(&self, operation: &Operation) -> bool {
        (operation.error, operation.outcome) == (MISMATCH_NUMBER, Outcome::Fail)
            && self.f(operation) == "cas"
            && !self.is_excerpt
    }

    /// The error of a failed operation, or one that casts doubt on another outcome.
    pub(super) fn kept_error(&self, operation: &Operation) -> Option<&str> {
        if operation.error == MISMATCH_NUMBER {
            return Some(MISMATCH);
        }
        let number = operation.error.checked_sub(1)?;
        self.values.as_text(self.errors[number as usize])
    }

    /// The key as JSON, if the history has keys.
    pub fn key(&self, operation: &Operation) -> Option<Value> {
        (!operation.key.is_null()).then(|| self.values.to_json(operation.key))
    }

    /// The number of events, including those of the nemesis.
    pub fn event_count(&self) -> usize {
        self.events as usize
    }

    /// Approximate size in memory, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.operations.len() * size_of::<Operation>()
            + self.recorded_events.as_ref().map_or(0, |events| events.len() * size_of::<RecordedEvent>())
            + self.values.memory_bytes()
            + self.clients.capacity() * size_of::<(u64, Client)>()
    }
}

/// `process 3`, for error messages.
fn shown_process(values: &Values, number: u64, is_only: bool) -> String {
    if is_only { "the client".to_owned() } else { format!("process {}", values.process_name(number)) }
}

/// The place of a text in a short list, plus one; 0 if it is `null`, or if the list is full.
fn number_of(text: Datum, known: &mut Vec<Datum>) -> u32 {
    if text.is_null() {
        return 0;
    }
    let number = known.iter().position(|&other| other == text);
    if number.is_none() && known.len() == NAMES_MAX {
        return 0;
    }
    number.unwrap_or_else(|| {
        known.push(text);
        known.len() - 1
    }) as u32
        + 1
}

fn too_many_names() -> String {
    format!("more than {NAMES_MAX} different values of `f` (hint: is this a history?)")
}

fn may_invoke(state: Option<State>) -> Result<(), &'static str> {
    match state {
        None | Some(State::Done) => Ok(()),
        Some(State::Open) => Err("invokes an operation before its previous one completed"),
        Some(State::Uncertain) => {
            Err("invokes an operation after an `info` (hint: give the client a new process number)")
        }
    }
}
