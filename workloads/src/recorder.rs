//! The history while it grows: lines of `history.jsonl`, in the order in which the events happened.
//!
//! A lock decides the order. An invocation is recorded before anything is sent, and a completion after the reply has
//! arrived. So the history never claims that an operation was shorter than it really was.
//!
//! Lines stay in memory only until [`Recorder::take`] moves them on, so memory does not grow with the history.

use std::io::Write;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use rafture_checker::effect::Effect;
use rafture_checker::history::{Event, EventKind, Process};
use rafture_checker::write_gaps::WriteGaps;
use serde_json::Value;
use tokio::sync::Semaphore;
use tokio::time::sleep;

use crate::footprint::{Footprint, Kind};
use crate::load::{Gaps, Position};
use crate::operation::{Completion, DECLINED, Operation};
use crate::service::{Account, Streak};
use crate::systems::described::groups::Groups;

/// If more bytes than this wait to be taken, clients pause. They can record nearly 100 MB per second, so the file is less than
/// one second behind. At the speed of real systems, a disk can stall for some seconds before clients notice.
const WAITING_BYTES_MAX: usize = 32 << 20;

/// Returns nanoseconds since the start of the run.
pub type Clock = Arc<dyn Fn() -> u64 + Send + Sync>;

/// Records the history of a run. All clients share it.
#[derive(Clone)]
pub struct Recorder {
    clock: Clock,
    /// The workload whose operations are recorded, if there are several.
    workload: Option<Arc<str>>,
    inner: Arc<Mutex<Inner>>,
    /// One permit for each operation that an open loop should begin beyond its rate.
    pub(crate) extra: Arc<Semaphore>,
    /// The same for operations that should write.
    pub(crate) extra_writes: Arc<Semaphore>,
    /// They learn of each operation, and give the clients further keys.
    pub(crate) groups: Option<Groups>,
}

#[derive(Default)]
struct Inner {
    /// The lines that nobody has taken yet.
    lines: Vec<u8>,
    /// The number of events so far.
    events: u64,
    counts: Counts,
    gaps: Gaps,
    /// The number of changes that succeeded.
    changes: u64,
    /// When the latest of them was acknowledged.
    latest_change_ns: u64,
    /// Probe writes count here, too.
    write_gaps: WriteGaps,
    /// The latest start of an operation that succeeded.
    latest_success_started_ns: Option<u64>,
    service: Account,
    is_load_paused: bool,
    /// The number of the next new process.
    next_process: u64,
}

/// How many operations have ended in each way.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// They took effect.
    pub ok: u64,
    /// They certainly did not take effect.
    pub fail: u64,
    /// Their outcome is unknown.
    pub info: u64,
}

/// An operation whose invocation is recorded. [`Recorder::complete`] records its end.
#[must_use]
#[derive(Debug)]
pub struct Invocation<'o> {
    process: u64,
    operation: &'o Operation,
    time_ns: u64,
}

impl Recorder {
    /// A recorder with an empty history.
    pub fn new(clock: Clock) -> Recorder {
        let [extra, extra_writes] = [0, 0].map(|permits| Arc::new(Semaphore::new(permits)));
        Recorder { clock, workload: None, inner: Arc::default(), extra, extra_writes, groups: None }
    }

    /// The same for a cluster that may have kinds or groups.
    #[must_use]
    pub fn with_groups(self, groups: Option<Groups>) -> Recorder {
        Recorder { groups, ..self }
    }

    /// The same for a history that has begun earlier.
    #[must_use]
    pub fn continuing(self, Position { events, process }: Position) -> Recorder {
        let mut inner = self.lock();
        (inner.events, inner.next_process) = (events, process);
        drop(inner);
        self
    }

    /// The proof of service demands these kinds of operations, although this recorder has not seen them succeed.
    pub(crate) fn expect_service(&self, kinds: impl Iterator<Item = Kind>) {
        self.lock().service.add_kinds(self.workload(), kinds);
    }

    /// The first number that no process has had.
    pub(crate) fn next_process(&self) -> u64 {
        self.lock().next_process
    }

    /// Asks an open loop to begin this many operations now, beyond its rate. A closed loop is always busy, and ignores it.
    pub fn add_operations(&self, count: usize) {
        self.extra.add_permits(count);
    }

    /// The same with operations that write, as far as the workloads have those.
    pub fn add_writes(&self, count: usize) {
        self.extra_writes.add_permits(count);
    }

    /// A recorder of the same history that names the workload in each event.
    #[must_use]
    pub(crate) fn of_workload(&self, workload: &str) -> Recorder {
        Recorder { workload: Some(workload.into()), ..self.clone() }
    }

    /// Nanoseconds since the start of the run.
    pub fn now(&self) -> u64 {
        (self.clock)()
    }

    /// While the load is paused, the clients begin no operation.
    pub fn pause_load(&self, is_paused: bool) {
        self.lock().is_load_paused = is_paused;
    }

    pub(crate) fn is_load_paused(&self) -> bool {
        self.lock().is_load_paused
    }

    /// Waits while the load is paused, or too many lines have not been taken. To be called before an operation is invoked.
    pub(crate) async fn wait_for_room(&self) {
        let must_wait =
            |inner: MutexGuard<'_, Inner>| inner.is_load_paused || inner.lines.len() > WAITING_BYTES_MAX;
        while must_wait(self.lock()) {
            sleep(Duration::from_millis(1)).await;
        }
    }

    /// Records that an operation is about to be sent to `node`. `intended_ns` is the time at which it should have
    /// been sent, if the load prescribes one.
    pub fn invoke<'o>(
        &self,
        process: u64,
        operation: &'o Operation,
        node: &str,
        intended_ns: Option<u64>,
    ) -> Invocation<'o> {
        let line = self.line(operation.event(0, process, None), Some(node));
        let mut inner = self.lock();
        // A start that is recorded too late would make a correct answer look stale.
        let time_ns = self.now().min(intended_ns.unwrap_or(u64::MAX));
        inner.next_process = inner.next_process.max(process + 1);
        inner.push(time_ns, &line);
        Invocation { process, operation, time_ns }
    }

    /// Records the end of an operation, and returns the time of it.
    pub fn complete(&self, invocation: Invocation<'_>, completion: &Completion, node: &str) -> u64 {
        let Invocation { process, operation, time_ns: started_ns } = invocation;
        let line = self.line(operation.event(0, process, Some(completion)), Some(node));
        let mut inner = self.lock();
        let time_ns = self.now();
        match completion {
            Completion::Ok(_) => {
                inner.counts.ok += 1;
                let effect = Footprint::of(operation).kind.effect;
                if effect.writes() {
                    (inner.changes, inner.latest_change_ns) = (inner.changes + 1, time_ns);
                    inner.write_gaps.acknowledge(time_ns);
                }
                if effect != Effect::Local {
                    inner.latest_success_started_ns = inner.latest_success_started_ns.max(Some(started_ns));
                }
            }
            Completion::Fail(reason) => {
                inner.counts.fail += 1;
                // An own workload may have nothing but locks, and all of them may be held.
                let started_ns = reason.starts_with(DECLINED).then_some(started_ns);
                inner.latest_success_started_ns = inner.latest_success_started_ns.max(started_ns);
            }
            Completion::Info(_) => inner.counts.info += 1,
        }
        inner.service.note(self.workload(), operation, completion, started_ns..time_ns);
        self.groups
            .iter()
            .for_each(|groups| groups.note_operation(operation, completion, started_ns..time_ns));
        inner.push(time_ns, &line);
        time_ns
    }

    /// Records what the nemesis did.
    pub fn nemesis(&self, f: String, value: Value) {
        let event = Event {
            index: 0,
            time: 0,
            process: Process::Nemesis,
            kind: EventKind::Info,
            f: f.into(),
            key: None,
            value,
            node: None,
            error: None,
            is_final: false,
        };
        let line = self.line(event, None);
        let mut inner = self.lock();
        let time_ns = self.now();
        inner.push(time_ns, &line);
    }

    /// How many operations have ended in each way so far.
    pub fn counts(&self) -> Counts {
        self.lock().counts
    }

    /// How many operations have succeeded so far that change something.
    pub fn changes(&self) -> u64 {
        self.lock().changes
    }

    /// When the latest change was acknowledged; 0 before the first.
    pub(crate) fn latest_change_ns(&self) -> u64 {
        self.lock().latest_change_ns
    }

    /// Records that a probe write was acknowledged, and returns the time of that. The history does not have it.
    pub(crate) fn acknowledge_probe(&self) -> u64 {
        let mut inner = self.lock();
        let time_ns = self.now();
        inner.write_gaps.acknowledge(time_ns);
        time_ns
    }

    /// The times without an acknowledged write so far.
    pub fn write_gaps(&self) -> WriteGaps {
        self.lock().write_gaps.clone()
    }

    /// The times in which a key got no service, so far.
    pub fn streaks(&self) -> Vec<Streak> {
        self.service(Account::streaks)
    }

    pub(crate) fn service<T>(&self, ask: impl FnOnce(&Account) -> T) -> T {
        ask(&self.lock().service)
    }

    /// The name that it records with each event, if any.
    /// It is empty if the run has only one.
    pub(crate) fn workload(&self) -> &str {
        self.workload.as_deref().unwrap_or_default()
    }

    /// What the clients have not done so far, although they were meant to.
    pub fn gaps(&self) -> Gaps {
        self.lock().gaps.clone()
    }

    pub(crate) fn note_gap(&self, note: impl FnOnce(&mut Gaps)) {
        note(&mut self.lock().gaps);
    }

    /// Whether an operation succeeded that started at `since_ns` or later.
    pub fn has_served(&self, since_ns: u64) -> bool {
        self.lock().latest_success_started_ns.is_some_and(|started_ns| started_ns >= since_ns)
    }

    /// The number of a process that has done nothing yet.
    pub(crate) fn new_process(&self) -> u64 {
        let mut inner = self.lock();
        inner.next_process += 1;
        inner.next_process - 1
    }

    /// Takes out the lines of all events since the last call.
    pub fn take(&self) -> Vec<u8> {
        let lines = &mut self.lock().lines;
        // The next lines need about as much space. So no client has to wait while it grows.
        let next = Vec::with_capacity(lines.len());
        std::mem::replace(lines, next)
    }

    /// `event` has the index 0 and the time 0.
    fn line(&self, mut event: Event, node: Option<&str>) -> Line {
        event.node = node.map(|node| node.to_owned().into());
        let mut line = serde_json::to_vec(&event).expect("an event is valid JSON");
        assert!(line.starts_with(Line::BEGIN.as_bytes()), "index and time come first");
        if let Some(workload) = &self.workload {
            line.pop();
            line.extend_from_slice(end_of_line(workload).as_bytes());
        }
        Line(line)
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().expect("no client panics while it records")
    }
}

impl Inner {
    fn push(&mut self, time_ns: u64, Line(line): &Line) {
        let index = self.events;
        self.events += 1;
        write!(self.lines, r#"{{"index":{index},"time":{time_ns}"#).expect("memory can be written");
        self.lines.extend_from_slice(&line[Line::BEGIN.len()..]);
        self.lines.push(b'\n');
    }
}

/// An event that is encoded before its index and time are known. So clients do not wait for each other while they encode.
struct Line(Vec<u8>);

impl Line {
    /// The part that is replaced.
    const BEGIN: &str = r#"{"index":0,"time":0"#;
}

/// How the lines of a workload end if there are several.
fn end_of_line(workload: &str) -> String {
    format!(",\"workload\":\"{workload}\"}}")
}

/// Those of these lines of a history that belong to a workload.
pub fn lines_of(workload: &str, lines: &[u8]) -> Vec<u8> {
    let end = end_of_line(workload) + "\n";
    lines
        .split_inclusive(|&byte| byte == b'\n')
        .filter(|line| line.ends_with(end.as_bytes()))
        .flatten()
        .copied()
        .collect()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use rafture_checker::history::parse_jsonl;
    use tokio::time::timeout;

    use super::*;

    /// A recorder, and its time to change.
    fn recorder() -> (Recorder, Arc<AtomicU64>) {
        let time = Arc::new(AtomicU64::new(0));
        let clock = Arc::clone(&time);
        (Recorder::new(Arc::new(move || clock.load(Ordering::Relaxed))), time)
    }

    #[test]
    fn an_operation_that_started_earlier_does_not_prove_service() {
        let (recorder, time) = recorder();
        let read = Operation::read("x");
        let early = recorder.invoke(1, &read, "n1", None);
        time.store(10, Ordering::Relaxed);
        let late = recorder.invoke(2, &read, "n1", None);
        recorder.complete(early, &Completion::Ok(Value::Null), "n1");
        assert!(recorder.has_served(0) && !recorder.has_served(10), "it started at 0");
        recorder.complete(late, &Completion::Fail("busy".into()), "n1");
        assert!(!recorder.has_served(10), "it failed");
        let late = recorder.invoke(1, &read, "n1", None);
        recorder.complete(late, &Completion::Ok(Value::Null), "n1");
        assert!(recorder.has_served(10) && !recorder.has_served(11));
    }

    #[test]
    fn no_start_is_recorded_later_than_it_was() {
        let ((recorder, time), read) = (recorder(), Operation::read("x"));
        time.store(10, Ordering::Relaxed);
        assert_eq!([7, 12].map(|intended| recorder.invoke(1, &read, "n1", Some(intended)).time_ns), [7, 10]);
    }

    #[tokio::test]
    async fn clients_wait_while_too_many_lines_are_not_taken() {
        let (recorder, _) = recorder();
        let is_ready = async || timeout(Duration::ZERO, recorder.wait_for_room()).await.is_ok();
        assert!(is_ready().await);
        let long = Value::from("x".repeat(WAITING_BYTES_MAX));
        recorder.nemesis("kill".into(), long);
        assert!(!is_ready().await);
        recorder.take();
        assert!(is_ready().await);
    }

    #[test]
    fn the_lines_of_two_workloads_can_be_told_apart() {
        let (recorder, _) = recorder();
        let (one, other) = (recorder.of_workload("set"), recorder.of_workload("register"));
        let (read, write) = (Operation::read("x"), Operation::write("y", 7));
        let _open = one.invoke(1, &read, "n1", None);
        recorder.nemesis("kill".into(), Value::Null);
        let _open = other.invoke(2, &write, "n1", None);
        let lines = recorder.take();
        for (workload, f) in [("set", "read"), ("register", "write")] {
            let events = parse_jsonl(&lines_of(workload, &lines)).expect("lines of a history");
            assert_eq!(events.iter().map(|event| &*event.f).collect::<Vec<_>>(), [f]);
        }
    }

    #[test]
    fn lines_are_numbered_and_taken_once() {
        let (recorder, time) = recorder();
        let write = Operation::write("x", 7);
        time.store(3, Ordering::Relaxed);
        let open = recorder.invoke(1, &write, "n1", Some(2));
        recorder.nemesis("kill".into(), Value::Null);
        let first = recorder.take();
        recorder.complete(open, &write.done(), "n2");
        let second = recorder.take();
        assert_eq!(recorder.take(), b"");
        let of = |lines: &[u8]| parse_jsonl(lines).expect("lines of a history");
        let event = |index, node: &'static str, event| Event { index, node: Some(node.into()), ..event };
        let (first, second) = (of(&first), of(&second));
        assert_eq!(first[0], event(0, "n1", write.event(2, 1, None)));
        assert_eq!((first[1].index, first[1].time, first[1].process), (1, 3, Process::Nemesis));
        assert_eq!(second, [event(2, "n2", write.event(3, 1, Some(&write.done())))]);
    }
}
