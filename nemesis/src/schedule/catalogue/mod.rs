//! The sequences of faults that lead to each situation, as data. Storms and tours take the ordered ones, and long runs those with fixed times.
//!
//! A good sequence has two parts. The first reaches the situation. The second lets a client or the observer see the harm, for example by
//! making the damaged node the leader. No sequence is written for one system or one known bug.
//!
//! - `n1` is the leader at the start. `follower` is the same node in each step, unless that node is down or leads.
//! - In a cluster with groups, the parts and `all` are the members of one group. `leader:other` is the leader of another one.
//! - The load is light. A `burst` adds the requests that a short state needs: writes in flight at a crash, or reads at a new leader.
//! - No step may wait for more than the Raft paper guarantees. For example, a leader that can only send may lead for ever.
//! - `a|b@n2` are alternatives, of which the seed takes one. `none` leaves the step out, and `away` stands for [`AWAY`].
//!   `else` leaves it out only if the run allows no other alternative.
//! - After a short partition or pause, TCP delivers all that a node has missed. Only a kill or a `reset` makes it need a snapshot.

mod fixed;
mod ordered;
mod script;

use std::sync::LazyLock;

use super::PlannedFault;
use crate::fault::steering::{FROM_SNAPSHOT, NEW_LOG_FILE, RESTART, Situation};
use crate::fault::{Fault, FaultSpec, NodeNumber, OTHER, Target};
use crate::trigger::{RaftEvent, Trigger, TriggerEvent};
pub(super) use fixed::FIXED;

/// The times of the sequences are for this longest election timeout, in milliseconds. They grow with a longer one.
pub(super) const ELECTION_MS: u64 = 300;
/// How long a fault waits for its event.
const EVENT_MS: u64 = 200;
/// The ways to take a node away. A partition comes most often, because the node keeps its memory and its clients.
const AWAY: &str = "partition:isolate|partition:isolate|pause|kill";

pub(super) static SEQUENCES: LazyLock<Vec<Sequence>> = LazyLock::new(|| {
    ordered::ORDERED.iter().map(|&(situation, lines)| Sequence(situation, script::steps(lines))).collect()
});

/// Steps in the order of their starts.
pub(super) struct Sequence(pub(super) Situation, pub(super) Vec<Step>);

/// Its start and its end in milliseconds, its fault, and what it waits for.
#[derive(Clone, Copy)]
pub(super) struct Step(pub(super) u64, pub(super) u64, pub(super) &'static str, pub(super) Wait);

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Wait {
    No,
    Recovery,
    /// The node that reports the event is the target.
    Event(RaftEvent),
    /// The step has a fact instead of a fault.
    Fact,
    /// The same for the writes that a follower misses. The run may know that it must miss more.
    MissedWrites,
    /// No wait. The step is left out unless the attempt uses one of these ways.
    Only(&'static [Compaction]),
}

/// What makes a leader drop the entries that a follower lacks, beside the writes and the fault `snapshot`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Compaction {
    /// The leader stays, with all that it knows of the follower.
    ByItself,
    /// A leader may keep its entries for a while after it has sent a snapshot. Another node has sent none, or takes one when it leads.
    Transfer,
    /// Many servers take a snapshot at an orderly stop, and most drop the entries behind their snapshot at a start.
    Restart,
}

/// How the times of a sequence fit one cluster.
pub(super) struct Pace<'a> {
    /// All times are so many times longer.
    pub(super) stretch: f64,
    /// The time limit of a wait for the recovery.
    pub(super) recovery_ms: u64,
    /// The time limit of a wait for a fact, and 0 for a fault.
    pub(super) wait_ms: &'a dyn Fn(&Fault) -> u64,
}

/// The entries for these steps, with times from 0. `chosen` has the fault of each step that is not left out. Each wait for a fact moves all
/// later times by its limit.
pub(super) fn play(steps: &[Step], chosen: &[Option<Fault>], pace: &Pace<'_>) -> Vec<PlannedFault> {
    let time = |ms: u64, steps_before: usize| {
        (ms as f64 * pace.stretch) as u64
            + chosen[..steps_before].iter().flatten().map(pace.wait_ms).sum::<u64>()
    };
    let entry = |(number, &Step(from_ms, to_ms, _, wait))| {
        let at_ms = time(from_ms, number);
        let end_ms = time(to_ms, steps.partition_point(|step| step.0 < to_ms).max(number + 1));
        let trigger =
            |event| Trigger { event: TriggerEvent::Event(event), node: None, within_ms: time(EVENT_MS, 0) };
        let when = if let Wait::Event(event) = wait { Some(trigger(event)) } else { None };
        Some(PlannedFault {
            there: when.is_some(),
            when,
            recovery_ms: (wait == Wait::Recovery).then_some(pace.recovery_ms),
            ..PlannedFault::at(0, at_ms, end_ms - at_ms, chosen[number]?, 0)
        })
    };
    steps.iter().enumerate().filter_map(entry).collect()
}

pub(super) const fn step(from_ms: u64, to_ms: u64, fault: &'static str) -> Step {
    Step(from_ms, to_ms, fault, Wait::No)
}

impl Step {
    fn is_wait(&self) -> bool {
        matches!(self.3, Wait::Fact | Wait::MissedWrites)
    }

    /// Whether it is left out if no alternative is possible.
    pub(super) fn is_optional(&self) -> bool {
        self.2.contains("|else")
    }

    /// `None` leaves the step out.
    pub(super) fn alternatives(&self) -> impl Iterator<Item = Option<FaultSpec>> + use<> {
        let (names, target) = self.2.split_at(self.2.find('@').unwrap_or(self.2.len()));
        let (names, kind) =
            (if names == "away" { AWAY } else { names }, if self.is_wait() { "wait:" } else { "" });
        names
            .split('|')
            .filter(|name| *name != "else")
            .map(move |name| (name != "none").then(|| parsed(&[kind, name, target].concat())))
    }
}

/// `move` and `other` are words that only some descriptions declare.
fn parsed(fault: &str) -> FaultSpec {
    let is_described = fault.starts_with("move") || fault.contains(OTHER);
    if is_described { FaultSpec::recorded(fault) } else { fault.parse().expect(fault) }
}

impl Sequence {
    pub(super) fn nodes_min(&self) -> usize {
        let nodes = self.1.iter().flat_map(Step::alternatives).flatten().map(|spec| match spec.target {
            None | Some(Target::All) if [RESTART, FROM_SNAPSHOT, NEW_LOG_FILE].contains(&self.0) => 1,
            Some(Target::Node(NodeNumber(number))) => number.max(3),
            _ => 3,
        });
        nodes.max().unwrap_or(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_are_in_order_and_each_fault_has_a_length() {
        for Sequence(situation, steps) in &*SEQUENCES {
            assert!(steps.is_sorted_by_key(|step| step.0), "{}", situation.name);
            assert!(steps.iter().all(|step| (step.0 < step.1) != step.is_wait()), "{}", situation.name);
        }
    }
}
