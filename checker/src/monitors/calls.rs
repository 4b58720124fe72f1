//! What monitors take and return: calls with their times, and a decision.
//!
//! A *call* is what an operation did to its object, with its result where that is known. A read without a completion
//! constrains nothing, whatever its result is.

use crate::history::Datum;
use crate::sorting::SharedSort;

/// A call with the positions of its invocation and its completion among the events. All positions are different.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timed<C> {
    /// What was done.
    pub call: C,
    /// The position of the invocation.
    pub invoked: u32,
    /// The position of the completion. `None` if the outcome is unknown: the call may have taken effect at any time
    /// after its invocation, or never.
    pub completed: Option<u32>,
}

impl<C> Timed<C> {
    /// The last position at which the call can take effect.
    pub fn deadline(&self) -> u32 {
        self.completed.unwrap_or(u32::MAX)
    }

    /// Another call at the same positions.
    pub(crate) fn with<D>(&self, call: D) -> Timed<D> {
        Timed { call, invoked: self.invoked, completed: self.completed }
    }
}

/// What a monitor found. Calls are given by their indices in the input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    /// The calls are linearizable in this order. It contains all completed calls, and those with unknown outcome whose
    /// effect was observed.
    Linearizable(Vec<u32>),
    /// These few calls have no valid order, whatever the other calls are.
    Violation(Vec<u32>),
}

/// An operation on a register. Values are numbers; 0 is the initial value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum RegisterCall {
    /// A read that returned this value.
    Read(u32),
    /// A write of this value.
    Write(u32),
    /// A successful compare-and-set from the first value to the second.
    Cas(u32, u32),
    /// A compare-and-set that has found another value than this one.
    Mismatch(u32),
}

/// An operation on a counter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum CounterCall {
    /// This number was added.
    Add(i64),
    /// A read that returned this number.
    Read(i64),
}

/// An operation on a semaphore.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SemaphoreCall {
    /// A permit was acquired.
    Acquire,
    /// A permit was released.
    Release,
}

/// An operation on a queue, a stack, an append-only list or a set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum CollectionCall {
    /// The value was enqueued, pushed, appended or added.
    Put(Datum),
    /// The value was dequeued, popped or removed. For a queue or a stack, `null` means that it was empty.
    Take(Datum),
    /// A dequeue or pop with an unknown result: it may have removed any value, or none.
    TakeUnknown,
    /// A read that returned the state with this number.
    Read(u32),
}

/// Builds an order of calls: each takes effect at the earliest possible position. Calls with the same position stay in the
/// order in which they were added.
pub(super) struct OrderBuilder<'t, C> {
    timed: &'t [Timed<C>],
    positions: Vec<(u32, u32)>,
    latest: u32,
}

impl<'t, C> OrderBuilder<'t, C> {
    pub(super) fn new(timed: &'t [Timed<C>]) -> OrderBuilder<'t, C> {
        OrderBuilder { timed, positions: Vec::with_capacity(timed.len()), latest: 0 }
    }

    /// Adds the call after all calls that were added with `push`.
    pub(super) fn push(&mut self, at: u32) {
        self.latest = self.latest.max(self.timed[at as usize].invoked);
        assert!(self.latest <= self.timed[at as usize].deadline(), "call {at} has to be done by then");
        self.positions.push((self.latest, at));
    }

    /// Adds the call at its invocation or at `position`, whichever is later. It does not constrain other calls.
    pub(super) fn push_after(&mut self, position: u32, at: u32) {
        self.positions.push((position.max(self.timed[at as usize].invoked), at));
    }

    pub(super) fn finish(mut self) -> Vec<u32> {
        self.positions.order_by_number(|&(position, _)| position);
        self.positions.into_iter().map(|(_, at)| at).collect()
    }
}
