//! What the simulator keeps of one node: its clock, its disk, and the faults that hold it.

use std::collections::VecDeque;

use rafture_adaptor::host::{Opaque, Report};
use rafture_adaptor::{Input, Micros, NodeId};

use super::NEVER;
use super::network::Envelope;
use crate::random::Random;

/// Rates of clocks are in parts of this.
const RATE_ONE: u64 = 1 << 10;
/// Later deadlines never come. This keeps the arithmetic of clocks within 64 bits.
const CLOCK_MAX: Micros = 1 << 52;

/// A node, whether it runs or not.
#[derive(Default)]
pub(crate) struct Node {
    pub(crate) is_up: bool,
    /// How often it was started.
    pub(crate) life: u64,
    /// For a node that was added later: the voters at that time.
    pub(crate) joins: Vec<NodeId>,
    /// A node that is down starts at this time.
    pub(crate) down_until: Micros,
    /// It crashes in its next step that writes; with `true`, by a power loss.
    pub(crate) crash_in_step: Option<bool>,
    pub(crate) paused_until: Option<Micros>,
    /// The kinds of its inputs since a check has cleared them.
    pub(crate) inputs: Tally,
    pub(crate) disk: Disk,
    pub(super) random: Random,
    pub(super) report: Report,
    /// What has come for it during a pause.
    pub(super) backlog: Vec<Waiting>,
    /// The virtual time of its deadline.
    pub(super) tick_at: Micros,
    clock_start: Micros,
    clock_rate: u64,
}

pub(super) enum Waiting {
    Message(Envelope),
    Input(Input<Opaque>),
}

/// Writes reach a disk in order. All writes of a step end together.
#[derive(Default)]
pub(crate) struct Disk {
    /// No write ends before this time.
    pub(crate) hangs_until: Micros,
    /// All writes, each with whether it replaces the earlier ones. The first `durable` of them are on disk.
    writes: Vec<(Opaque, bool)>,
    durable: usize,
    /// For each step whose writes are not reported yet: the end of its writes, and how many of them get a report.
    steps: VecDeque<(usize, usize)>,
    /// When the next of these steps are done, and how many.
    next: Option<(Micros, usize)>,
}

/// How often each kind has come.
#[derive(Default)]
pub(crate) struct Tally(Vec<(String, u64)>);

impl Node {
    pub(super) fn new(drift: f64, timeout: Micros, random: &mut Random) -> Node {
        let drift = (drift * RATE_ONE as f64) as u64;
        Node {
            tick_at: NEVER,
            clock_start: random.between(timeout, 100 * timeout),
            // The extremes show the most.
            clock_rate: *random.pick(&[RATE_ONE - drift, RATE_ONE, RATE_ONE + drift]),
            ..Node::default()
        }
    }

    /// What its clock shows at a virtual time.
    pub(super) fn clock(&self, now: Micros) -> Micros {
        self.clock_start + now * self.clock_rate / RATE_ONE
    }

    pub(crate) fn jump_clock(&mut self, jump: Micros, now: Micros) {
        self.clock_start += jump;
        self.set_tick(now);
    }

    /// A deadline that has passed comes a moment later, so that time goes on.
    pub(super) fn set_tick(&mut self, now: Micros) {
        let virtual_time = |deadline: Micros| {
            (deadline.saturating_sub(self.clock_start) * RATE_ONE).div_ceil(self.clock_rate)
        };
        let deadline = self.report.deadline.filter(|&deadline| deadline < CLOCK_MAX);
        self.tick_at = deadline.map_or(NEVER, |deadline| virtual_time(deadline).max(now + 1));
    }

    /// The time of its next tick or end of a write.
    pub(super) fn next_event(&self) -> Micros {
        if self.is_up && self.paused_until.is_none() { self.tick_at.min(self.disk.done_at()) } else { NEVER }
    }
}

impl Disk {
    pub(crate) fn is_idle(&self) -> bool {
        self.steps.is_empty()
    }

    pub(super) fn done_at(&self) -> Micros {
        self.next.map_or(NEVER, |(at, _)| at.max(self.hangs_until))
    }

    pub(super) fn end_hang(&mut self, now: Micros) {
        self.hangs_until = self.hangs_until.min(now);
    }

    pub(super) fn write(&mut self, data: Opaque, is_sync: bool, replaces: bool) {
        self.writes.push((data, replaces));
        if is_sync {
            self.durable = self.writes.len();
        }
    }

    /// A step has begun `count` writes that are not done yet.
    pub(super) fn begun(&mut self, count: usize) {
        self.steps.push_back((self.writes.len(), count));
    }

    /// Lets an idle disk work on the next step, or on all of them.
    pub(super) fn work(&mut self, now: Micros, sync: Micros, random: &mut Random) {
        if self.next.is_none() && !self.steps.is_empty() {
            let steps = if random.percent(50) { 1 } else { self.steps.len() };
            self.next = Some((now + random.between(sync / 4 + 1, sync), steps));
        }
    }

    /// Ends its work. Returns the number of writes to report, and the number of steps that are left.
    pub(super) fn finish(&mut self) -> (usize, usize) {
        let (steps, mut count) = (self.next.take().map_or(0, |(_, steps)| steps), 0);
        for (end, writes) in self.steps.drain(..steps) {
            self.durable = self.durable.max(end);
            count += writes;
        }
        (count, self.steps.len())
    }

    /// Keeps the first of the unfinished writes. Returns how many are lost.
    pub(super) fn crash(&mut self, random: &mut Random) -> usize {
        let open = self.writes.len() - self.durable;
        let lost = if random.percent(50) { open } else { random.between(0, open as u64) as usize };
        self.writes.truncate(self.writes.len() - lost);
        self.writes.drain(..self.writes.iter().rposition(|(_, replaces)| *replaces).unwrap_or(0));
        (self.durable, self.next) = (self.writes.len(), None);
        self.steps.clear();
        lost
    }

    pub(super) fn saved(&self) -> Vec<Opaque> {
        self.writes.iter().map(|(data, _)| data.clone()).collect()
    }
}

impl Tally {
    pub(super) fn add(&mut self, kind: &str) {
        match self.0.iter_mut().find(|(known, _)| known == kind) {
            Some((_, count)) => *count += 1,
            None => self.0.push((kind.to_owned(), 1)),
        }
    }

    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    pub(super) fn total(&self) -> u64 {
        self.0.iter().map(|(_, count)| count).sum()
    }

    pub(super) fn most_frequent(&self) -> &str {
        self.0.iter().max_by_key(|(kind, count)| (count, kind)).map_or("nothing", |(kind, _)| kind)
    }

    /// The kinds of messages that have come at least this often, in the order of the alphabet.
    pub(crate) fn messages(&self, count_min: u64) -> Vec<String> {
        let frequent = self.of_messages().filter(|&&(_, count)| count >= count_min);
        let kinds: std::collections::BTreeSet<String> = frequent.map(|(kind, _)| kind.clone()).collect();
        kinds.into_iter().collect()
    }

    /// How often the most frequent kind of message has come.
    pub(crate) fn most_frequent_message(&self) -> u64 {
        self.of_messages().map(|(_, count)| *count).max().unwrap_or(0)
    }

    fn of_messages(&self) -> impl Iterator<Item = &(String, u64)> {
        self.0
            .iter()
            .filter(|(kind, _)| !["tick", "written", "propose", "read", "receipt"].contains(&kind.as_str()))
    }
}
