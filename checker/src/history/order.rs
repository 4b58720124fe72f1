//! In which order the events of a file happened.
//!
//! The order of the lines counts, unless the lines are not in the order of their times. Then the times count: some programs write the
//! events of each client one after the other. An `index` that ascends through the whole file confirms the order of the lines.
//!
//! If the clients take turns in the file, the lines may be right and the clock was set back. So the history keeps that order as its other reading.

use hashbrown::{HashMap, HashSet};

use super::operation::{History, Operation};
use crate::lines::ParseError;

/// The `index` fields of a file.
#[derive(Debug, Clone, Default)]
pub(super) struct Indices {
    count: u64,
    /// How many more events the history has than the file.
    added: i64,
    last: u64,
    least: u64,
    greatest: u64,
    /// The first event whose `index` is not greater than that before it.
    goes_back: Option<GoesBack>,
}

#[derive(Debug, Clone, Copy)]
struct GoesBack {
    line: u32,
    from: u64,
    to: u64,
}

/// The order that the events had in the file.
#[derive(Debug, Clone)]
pub(super) struct LineOrder {
    /// The position of each event in the file, by its position in the order of the times.
    positions: HashMap<u32, u32>,
    /// See [`ClockSteps::count`].
    steps: usize,
}

/// A history in the order of its lines, whose times go back.
#[derive(Debug)]
pub struct ClockSteps {
    /// It has no times.
    pub history: History,
    /// Where the time goes back first.
    pub line: usize,
    /// How often a whole operation seems to come too early.
    pub count: usize,
}

impl History {
    /// The history as it was if the clock of its recorder was set back. `None` if nothing suggests that.
    pub fn with_clock_steps(&self) -> Option<ClockSteps> {
        let LineOrder { positions, steps } = self.line_order.as_ref()?;
        let mut history = self.clone();
        (history.recorded_events, history.lacks_times) = (None, true);
        history.move_events(&|at| positions.get(&at).copied().unwrap_or(at));
        history.operations.iter_mut().for_each(Operation::use_positions_as_times);
        Some(ClockSteps { history, line: self.line_that_goes_back as usize, count: *steps })
    }
}

/// How often an operation begins and ends before the one that precedes it in the file. A recorder that writes whole operations
/// at their start or at their end has no such pair. `None` if the file has one client after the other.
fn clock_steps(operations: &[Operation]) -> Option<usize> {
    let mut seen = HashSet::new();
    let mut turns = operations.chunk_by(|one, next| one.process == next.process);
    let take_turns = turns.any(|turn| !seen.insert(turn[0].process))
        || operations.windows(2).any(|pair| pair[0].completed_at() > Some(pair[1].invoked_at));
    let steps = operations.windows(2).filter(|pair| {
        pair[1].invoked_ns < pair[0].invoked_ns
            && pair[1].completed_ns().is_some_and(|end_ns| Some(end_ns) < pair[0].completed_ns())
    });
    take_turns.then(|| steps.count())
}

impl Indices {
    pub(super) fn note(&mut self, index: u64, line: u32) {
        if self.count == 0 {
            self.least = index;
        } else if index <= self.last && self.goes_back.is_none() {
            self.goes_back = Some(GoesBack { line, from: self.last, to: index });
        }
        self.count += 1;
        self.last = index;
        self.least = self.least.min(index);
        self.greatest = self.greatest.max(index);
    }

    /// An error if each index may belong to one event only, but they do not ascend.
    /// Some programs count the events of each client. Then the range of the indices is too small for the number of events.
    pub(super) fn disorder(&self) -> Option<ParseError> {
        let GoesBack { line, from, to } = self.goes_back?;
        let may_be_unique = self.greatest - self.least >= self.count - 1;
        let message = format!("the index goes back from {from} to {to} (hint: sort the events by `index`)");
        may_be_unique.then(|| ParseError::in_line(line as usize, message))
    }

    /// Whether events are missing before the first one. Many programs count from 1.
    pub(super) fn begin_late(&self) -> bool {
        self.count > 0 && self.least > 1
    }

    /// Whether no event is missing before the first one.
    pub(super) fn begin_at_start(&self) -> bool {
        self.count > 0 && !self.begin_late()
    }

    /// Notes an event of the history that the file does not have.
    pub(super) fn note_added(&mut self) {
        self.added += 1;
    }

    /// Notes an event of the file that the history does not have.
    pub(super) fn note_skipped(&mut self) {
        self.added -= 1;
    }

    /// Whether the indices show that `events` events are in the right order.
    fn confirm(&self, events: usize) -> bool {
        self.goes_back.is_none()
            && self.count > 0
            && self.count.checked_add_signed(self.added) == Some(events as u64)
    }
}

/// Puts the events into the order of their times, if the order of the lines is another one. Returns a notice if it does.
///
/// The events of the nemesis stay where they are. Events of different processes at the same time are concurrent.
pub(super) fn sort_by_time(history: &mut History) -> Option<String> {
    if !history.has_times() || !history.times_go_back || history.indices.confirm(history.event_count()) {
        return None;
    }
    let mut events: Vec<(u64, u32, u32)> = Vec::with_capacity(2 * history.operations.len());
    // The time of the last event of each process, and how many of its events were at that time.
    let mut latest: HashMap<u64, (u64, u32)> = HashMap::new();
    for operation in &history.operations {
        let latest = latest.entry(operation.process).or_default();
        // At one time, the first invocations of all processes come first, then their completions, and so on.
        let rank = if latest.0 == operation.invoked_ns { latest.1.next_multiple_of(2) } else { 0 };
        *latest = (operation.invoked_ns, rank + 1);
        events.push((operation.invoked_ns, rank, operation.invoked_at));
        if let Some(at) = operation.completed_at() {
            let time = operation.completed_ns().unwrap_or(u64::MAX);
            let rank = if time == latest.0 { latest.1 } else { 1 };
            *latest = (time, rank + 1);
            events.push((time, rank, at));
        }
    }
    let mut places: Vec<u32> = events.iter().map(|&(_, _, at)| at).collect();
    places.sort_unstable();
    events.sort_unstable();
    let moved: HashMap<u32, u32> = events.iter().zip(&places).map(|(&(_, _, at), &to)| (at, to)).collect();
    let positions = || moved.iter().map(|(&at, &to)| (to, at)).collect();
    history.line_order =
        clock_steps(&history.operations).map(|steps| LineOrder { positions: positions(), steps });
    history.move_events(&|at| moved.get(&at).copied().unwrap_or(at));
    Some("the lines are not in the order of their times, so the times count".to_owned())
}
