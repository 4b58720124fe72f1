//! The monitor for semaphores and mutexes. All acquires are interchangeable, and so are all releases.
//!
//! Each call is linearized as late as possible: when it completes. If it is not possible then, because no permit is
//! free or none is held, a pending call of the other kind must come first. The monitor chooses the one with the
//! earliest deadline. This is optimal: a call that is linearized earlier in some valid order can as well wait until
//! then, and two calls of the same kind can be swapped so that the earlier deadline comes first.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::{Decision, OrderBuilder, SemaphoreCall, Timed};

/// Decides a semaphore with this many permits. It always succeeds.
pub(crate) fn decide_semaphore(timed: &[Timed<SemaphoreCall>], permits: u32) -> Decision {
    let completed = |at: &u32| Some((timed[*at as usize].completed?, *at));
    let mut ends: Vec<(u32, u32)> = (0..timed.len() as u32).filter_map(|at| completed(&at)).collect();
    ends.sort_unstable();
    let mut semaphore = Semaphore { timed, permits, held: 0, pending: Default::default(), next: 0 };
    let mut is_placed = vec![false; timed.len()];
    let mut order = OrderBuilder::new(timed);
    for (end, at) in ends {
        if is_placed[at as usize] {
            continue;
        }
        semaphore.invoke_before(end);
        if !semaphore.is_possible(timed[at as usize].call) {
            let Some(other) = semaphore.earliest_deadline(opposite(timed[at as usize].call), &is_placed)
            else {
                return Decision::Violation((0..semaphore.next).collect());
            };
            semaphore.place(other, &mut is_placed);
            order.push(other);
        }
        semaphore.place(at, &mut is_placed);
        order.push(at);
    }
    Decision::Linearizable(order.finish())
}

fn opposite(call: SemaphoreCall) -> SemaphoreCall {
    match call {
        SemaphoreCall::Acquire => SemaphoreCall::Release,
        SemaphoreCall::Release => SemaphoreCall::Acquire,
    }
}

struct Semaphore<'t> {
    timed: &'t [Timed<SemaphoreCall>],
    permits: u32,
    held: u32,
    /// The pending acquires and the pending releases, by deadline. Calls that were already linearized may still be
    /// there.
    pending: [BinaryHeap<Reverse<(u32, u32)>>; 2],
    /// The first call that was not invoked yet.
    next: u32,
}

impl Semaphore<'_> {
    fn invoke_before(&mut self, end: u32) {
        while let Some(timed) = self.timed.get(self.next as usize).filter(|timed| timed.invoked < end) {
            self.pending[timed.call as usize].push(Reverse((timed.deadline(), self.next)));
            self.next += 1;
        }
    }

    fn is_possible(&self, call: SemaphoreCall) -> bool {
        match call {
            SemaphoreCall::Acquire => self.held < self.permits,
            SemaphoreCall::Release => self.held > 0,
        }
    }

    fn earliest_deadline(&mut self, call: SemaphoreCall, is_placed: &[bool]) -> Option<u32> {
        let waiting = std::iter::from_fn(|| self.pending[call as usize].pop());
        waiting.map(|Reverse((_, at))| at).find(|&at| !is_placed[at as usize])
    }

    fn place(&mut self, at: u32, is_placed: &mut [bool]) {
        is_placed[at as usize] = true;
        match self.timed[at as usize].call {
            SemaphoreCall::Acquire => self.held += 1,
            SemaphoreCall::Release => self.held -= 1,
        }
    }
}
