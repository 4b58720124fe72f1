//! Reads the history of a run, and keeps what figures and plots need.
//!
//! Operations have no values here, so ten million of them take 320 MB. Only the slowest ones keep their events. An event at an
//! impossible position is ignored: the checkers report it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, HashMap};
use std::error::Error;
use std::io::BufRead;
use std::num::NonZeroU16;

use rafture_checker::ParseError;
use rafture_checker::history::{Event, EventKind, Process, RecordedEvent, Values};

use super::{Operation, Outcome};

/// So many of the slowest operations keep their events.
pub(crate) const SLOWEST_MAX: usize = 200;

/// No real history has more functions, nodes, or different errors of a function.
const NAMES_MAX: usize = 1000;

/// The reader forgets values that take more than this, since no operation needs them.
const VALUES_BYTES_MAX: usize = 1 << 20;
/// The errors with which a history marks a [`Request::is_mismatch`].
const MISMATCHES: [&str; 2] = ["another value is stored", rafture_checker::history::MISMATCH];
/// The same for an operation of an own workload. The reason follows it.
const DECLINED: &str = "declined: ";

/// The operations of a run.
#[derive(Debug, Clone, Default)]
pub struct RunHistory {
    /// In order of invocation.
    pub(crate) operations: Vec<Operation>,
    /// The operations with the longest time to an outcome, the slowest first.
    pub(crate) slowest: Vec<SlowOperation>,
    /// The time of the last event of a client, in nanoseconds. Nothing is known about the time after it.
    pub(crate) end_ns: u64,
    last_event_ns: u64,
    /// The functions of operations: `read`, `write`, …
    fs: Vec<String>,
    nodes: Vec<String>,
    /// How often each error occurred, by the number of the function.
    errors: BTreeMap<u16, BTreeMap<String, u64>>,
    /// The errors that begin with a label, by the number of the function and the label.
    labelled: BTreeMap<u16, BTreeMap<String, LabelledErrors>>,
}

/// The errors of one function that begin with the same label, such as `no connection: `.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct LabelledErrors {
    /// How many there are.
    pub count: u64,
    /// The time of the first one, in nanoseconds.
    pub first_ns: u64,
    /// The text of the first one, after the label.
    pub first: String,
}

/// An operation without its values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Request<'h> {
    /// Its function.
    pub f: &'h str,
    /// The node that answered. If none did, the node that received it.
    pub node: Option<&'h str>,
    /// Its intended start, in nanoseconds since the start of the run.
    pub invoked_ns: u64,
    /// Its end, or that of the history.
    pub completed_ns: u64,
    /// Whether it took effect.
    pub is_ok: bool,
    /// Whether it certainly did not.
    pub is_fail: bool,
    /// Whether it failed because the stored value did not allow it: a comparison did not match, or a lock was held.
    pub is_mismatch: bool,
}

/// An operation with its events.
#[derive(Debug, Clone)]
pub(crate) struct SlowOperation {
    /// Its index among the operations.
    pub(crate) operation: usize,
    pub(crate) invocation: Event,
    pub(crate) completion: Event,
}

impl RunHistory {
    /// Reads the text of a `history.jsonl`. An incomplete last line is left out.
    ///
    /// # Errors
    /// A [`ParseError`] if a line is not an event, or an error of `text`.
    pub fn read(mut text: impl BufRead) -> Result<RunHistory, Box<dyn Error + Send + Sync>> {
        let (mut reader, mut line) = (Reader::default(), Vec::new());
        for number in 1.. {
            line.clear();
            if text.read_until(b'\n', &mut line)? == 0 {
                break;
            }
            let read = match line.trim_ascii() {
                [] => Ok(()),
                event => reader.read(event, number),
            };
            match read {
                // The controller was killed while it wrote this line.
                Err(_) if !line.ends_with(b"\n") => break,
                read => read?,
            }
        }
        Ok(reader.finish())
    }

    /// The history that consists of these events.
    pub fn of(events: &[Event]) -> RunHistory {
        let lines = events.iter().map(|event| serde_json::to_vec(event).expect("an event is valid JSON"));
        let text: Vec<u8> = lines.flat_map(|line| [line, vec![b'\n']]).flatten().collect();
        RunHistory::read(&text[..]).expect("events can be read")
    }

    /// Whether no client did anything.
    pub fn is_empty(&self) -> bool {
        self.operations.is_empty()
    }

    /// The time of the last event, in nanoseconds since the start of the run.
    pub fn last_event_ns(&self) -> u64 {
        self.last_event_ns
    }

    /// When each successful operation was invoked, and when it completed. In order of invocation.
    pub fn successes(&self) -> impl Iterator<Item = (u64, u64)> {
        self.operations.iter().filter_map(|operation| Some((operation.invoked_ns, operation.succeeded_ns()?)))
    }

    /// When each operation with this function was invoked, and when it succeeded, if it did. In order of invocation.
    pub fn attempts(&self, f: &str) -> impl Iterator<Item = (u64, Option<u64>)> {
        let number = self.fs().get(f).copied();
        let own = self.operations.iter().filter(move |operation| Some(operation.f) == number);
        own.map(|operation| (operation.invoked_ns, operation.succeeded_ns()))
    }

    /// All operations, in order of invocation.
    pub fn requests(&self) -> impl Iterator<Item = Request<'_>> + Clone {
        self.operations.iter().map(|operation| Request {
            f: self.f(operation),
            node: self.node(operation),
            invoked_ns: operation.invoked_ns,
            completed_ns: operation.completed_ns().unwrap_or(self.end_ns),
            is_ok: operation.outcome == Outcome::Ok,
            is_fail: operation.outcome == Outcome::Fail,
            is_mismatch: operation.is_mismatch,
        })
    }

    /// The nodes to which an operation was sent first or last.
    pub fn asked_nodes(&self) -> &[String] {
        &self.nodes
    }

    /// How many operations with this function had this error.
    pub fn error_count(&self, f: &str, error: &str) -> u64 {
        self.fs().get(f).and_then(|f| self.errors.get(f)?.get(error)).copied().unwrap_or(0)
    }

    /// The error that operations with this function had most often.
    pub fn usual_error(&self, f: &str) -> Option<&str> {
        let errors = self.errors.get(self.fs().get(f)?)?;
        let usual = errors.iter().max_by_key(|&(_, count)| count);
        usual.map(|(error, _)| error.as_str())
    }

    /// The errors of a function that begin with `label`. A label has no digits, and ends with the first `: `.
    pub fn labelled_errors(&self, f: &str, label: &str) -> Option<&LabelledErrors> {
        self.labelled.get(self.fs().get(f)?)?.get(label)
    }

    /// The function of an operation.
    pub(crate) fn f(&self, operation: &Operation) -> &str {
        &self.fs[usize::from(operation.f)]
    }

    /// All functions in alphabetical order, each with its number in [`Operation::f`].
    pub(crate) fn fs(&self) -> BTreeMap<&str, u16> {
        self.fs.iter().map(String::as_str).zip(0..).collect()
    }

    /// The same with names instead of numbers.
    pub(crate) fn named<T>(&self, by_f: BTreeMap<u16, T>) -> BTreeMap<String, T> {
        by_f.into_iter().map(|(f, value)| (self.fs[usize::from(f)].clone(), value)).collect()
    }

    /// The node that answered. If none did, the node that received the request.
    pub(crate) fn node(&self, operation: &Operation) -> Option<&str> {
        Some(&self.nodes[usize::from(operation.node?.get()) - 1])
    }
}

#[derive(Default)]
struct Reader {
    history: RunHistory,
    /// The open operation of each process: its index, and the line of its invocation.
    open: HashMap<u64, (usize, Vec<u8>)>,
    /// The fastest of them is on top.
    slowest: BinaryHeap<Reverse<Slow>>,
    values: Values,
}

/// An operation with the lines of its events. Among operations with the same latency, the first one counts as slower, so that the
/// selection is deterministic.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Slow {
    rank: (u64, Reverse<usize>),
    lines: [Vec<u8>; 2],
}

impl Reader {
    fn read(&mut self, line: &[u8], number: usize) -> Result<(), ParseError> {
        if self.values.memory_bytes() > VALUES_BYTES_MAX {
            self.values = Values::default();
        }
        let event = RecordedEvent::from_jsonl(line, number, &mut self.values)?;
        let history = &mut self.history;
        history.last_event_ns = event.time;
        let Process::Client(process) = event.process else {
            return Ok(());
        };
        history.end_ns = history.end_ns.max(event.time);
        let f =
            self.values.as_text(event.f).and_then(|f| number_of(f, &mut history.fs)).ok_or_else(|| {
                let message =
                    format!("more than {NAMES_MAX} different values of `f` (hint: is this a history?)");
                ParseError { line: number, column: 1, message }
            })?;
        let node = self.values.as_text(event.node).and_then(|node| number_of(node, &mut history.nodes));
        let node = node.and_then(|node| NonZeroU16::new(node + 1));
        let outcome = match event.kind {
            EventKind::Invoke => {
                self.open.insert(process, (history.operations.len(), line.to_vec()));
                history.operations.push(Operation { process, f, node, ..Operation::open(event.time) });
                return Ok(());
            }
            EventKind::Ok => Outcome::Ok,
            EventKind::Fail => Outcome::Fail,
            EventKind::Info => Outcome::Info,
        };
        if let Some(error) = self.values.as_text(event.error) {
            history.count_error(f, error);
            history.count_label(f, error, event.time);
        }
        if let Some((at, invocation)) = self.open.remove(&process) {
            let operation = &mut history.operations[at];
            operation.complete(event.time, outcome);
            operation.is_mismatch = outcome == Outcome::Fail
                && self
                    .values
                    .as_text(event.error)
                    .is_some_and(|error| MISMATCHES.contains(&error) || error.starts_with(DECLINED));
            operation.node = node.or(operation.node);
            let rank = (operation.latency_ns().unwrap_or(0), Reverse(at));
            self.note_slow(rank, invocation, line);
        }
        Ok(())
    }

    fn note_slow(&mut self, rank: (u64, Reverse<usize>), invocation: Vec<u8>, completion: &[u8]) {
        if self.slowest.len() == SLOWEST_MAX {
            if self.slowest.peek().is_some_and(|Reverse(fastest)| fastest.rank > rank) {
                return;
            }
            self.slowest.pop();
        }
        self.slowest.push(Reverse(Slow { rank, lines: [invocation, completion.to_vec()] }));
    }

    fn finish(self) -> RunHistory {
        let event = |line: &[u8]| serde_json::from_slice(line).ok();
        let slow = |Reverse(Slow { rank: (_, Reverse(operation)), lines })| {
            let [invocation, completion] = &lines;
            Some(SlowOperation { operation, invocation: event(invocation)?, completion: event(completion)? })
        };
        let slowest = self.slowest.into_sorted_vec().into_iter().filter_map(slow).collect();
        RunHistory { slowest, ..self.history }
    }
}

impl RunHistory {
    fn count_error(&mut self, f: u16, error: &str) {
        let errors = self.errors.entry(f).or_default();
        if let Some(count) = errors.get_mut(error) {
            *count += 1;
        } else if errors.len() < NAMES_MAX {
            errors.insert(error.to_owned(), 1);
        }
    }

    fn count_label(&mut self, f: u16, error: &str, time_ns: u64) {
        let Some(at) = error.find(": ") else { return };
        let (label, text) = error.split_at(at + ": ".len());
        let labels = self.labelled.entry(f).or_default();
        if let Some(errors) = labels.get_mut(label) {
            errors.count += 1;
        } else if labels.len() < NAMES_MAX && !label.contains(|letter: char| letter.is_ascii_digit()) {
            labels.insert(
                label.to_owned(),
                LabelledErrors { count: 1, first_ns: time_ns, first: text.to_owned() },
            );
        }
    }
}

/// The place of `name` in a short list. `None` if the list is full.
fn number_of(name: &str, known: &mut Vec<String>) -> Option<u16> {
    let number = known.iter().position(|other| other == name).unwrap_or(known.len());
    if number == NAMES_MAX {
        return None;
    }
    if number == known.len() {
        known.push(name.to_owned());
    }
    Some(number as u16)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{event, nemesis_event};

    #[test]
    fn events_pair_by_process_and_an_operation_without_completion_is_info() {
        let history = RunHistory::of(&[
            event(0, 1, EventKind::Invoke, "read"),
            event(5, 2, EventKind::Invoke, "write"),
            nemesis_event(6),
            event(9, 1, EventKind::Ok, "read"),
            event(11, 1, EventKind::Invoke, "cas"),
            event(12, 1, EventKind::Fail, "cas"),
            nemesis_event(15),
        ]);
        let paired: Vec<_> = (history.operations.iter())
            .map(|operation| (history.f(operation), operation.latency_ns(), operation.outcome))
            .collect();
        assert_eq!(
            paired,
            [("read", Some(9), Outcome::Ok), ("write", None, Outcome::Info), ("cas", Some(1), Outcome::Fail),]
        );
        assert_eq!((history.end_ns, history.last_event_ns()), (12, 15));
        assert_eq!(history.successes().collect::<Vec<_>>(), [(0, 9)]);
    }

    /// Compares with the simple way: sort all operations.
    #[test]
    fn the_slowest_operations_keep_their_events() {
        let latency = |process: u64| process * 7_919 % 500;
        let mut events = Vec::new();
        for process in 0..1_000 {
            events.push(event(0, process, EventKind::Invoke, "read"));
            events.push(event(latency(process), process, EventKind::Ok, "read"));
        }
        let mut sorted: Vec<u64> = (0..1_000).collect();
        sorted.sort_by_key(|&process| (Reverse(latency(process)), process));
        let history = RunHistory::of(&events);
        let slowest: Vec<u64> = history.slowest.iter().map(|slow| slow.operation as u64).collect();
        assert_eq!(slowest, sorted[..SLOWEST_MAX]);
        let of = |event: &Event| event.process;
        let is_own = |slow: &SlowOperation| {
            let process = Process::Client(slow.operation as u64);
            (of(&slow.invocation), of(&slow.completion)) == (process, process)
        };
        assert!(history.slowest.iter().all(is_own));
    }

    #[test]
    fn the_usual_error_is_that_of_most_operations() {
        let failed = |process, error: &'static str| {
            let failed = event(1, process, EventKind::Fail, "cas");
            [event(0, process, EventKind::Invoke, "cas"), Event { error: Some(error.into()), ..failed }]
        };
        let events = [failed(1, "busy"), failed(2, "no leader"), failed(3, "busy")].concat();
        let history = RunHistory::of(&events);
        assert_eq!((history.usual_error("cas"), history.usual_error("read")), (Some("busy"), None));
    }

    #[test]
    fn an_incomplete_last_line_is_left_out_and_another_is_an_error() {
        let line = r#"{"index":0,"time":7,"process":3,"type":"invoke","f":"read"}"#;
        let cut = format!("{line}\n\n{}", &line[..20]);
        assert_eq!(RunHistory::read(cut.as_bytes()).expect("a history").operations.len(), 1);
        let error =
            RunHistory::read(format!("{cut}\n{line}\n").as_bytes()).expect_err("the third line is cut");
        assert!(error.to_string().starts_with("3:"), "{error}");
    }
}
