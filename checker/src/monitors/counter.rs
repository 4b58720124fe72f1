//! The monitor for counters to which every `add` adds the same number, so that adds are interchangeable.
//!
//! A read that saw `k` adds comes after the `k`-th add and before the next one. So the reads give the `k`-th add a time
//! window. It starts at the latest invocation of a read that saw fewer adds, and ends at the first completion of a read
//! that saw `k` or more. Windows move forward with `k`. Each window gets the pending add with the earliest deadline
//! (Glover 1967).

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::{CounterCall, Decision, OrderBuilder, Timed};
use crate::lists::sorted;

/// Decides a counter. `None` if the numbers added are not all equal; zeros are ignored.
pub(crate) fn decide_counter(timed: &[Timed<CounterCall>]) -> Option<Decision> {
    let violation = |impossible| Decision::Violation(vec![impossible]);
    Some(Counter::of(timed)?.map_or_else(violation, |counter| counter.decide()))
}

struct Counter<'t> {
    timed: &'t [Timed<CounterCall>],
    /// In order of invocation.
    adds: Vec<u32>,
    /// Completed reads: how many adds each saw, and the read. In ascending order.
    reads: Vec<(u32, u32)>,
    /// The window of the `k`-th add, at index `k - 1`. The last window is for the adds that no read saw.
    windows: Vec<Window>,
}

#[derive(Clone, Copy)]
struct Window {
    start: u32,
    end: u32,
}

impl<'t> Counter<'t> {
    /// `Err`: a read whose result is not possible with any number of adds.
    fn of(timed: &'t [Timed<CounterCall>]) -> Option<Result<Counter<'t>, u32>> {
        let number = |timed: &Timed<CounterCall>| match timed.call {
            CounterCall::Add(number) if number != 0 => Some(number),
            CounterCall::Add(_) | CounterCall::Read(_) => None,
        };
        let one = timed.iter().find_map(number).unwrap_or(1);
        if timed.iter().filter_map(number).any(|other| other != one) {
            return None;
        }
        let places = 0..timed.len() as u32;
        let adds: Vec<u32> = places.clone().filter(|&at| number(&timed[at as usize]).is_some()).collect();
        // With more adds the counter could overflow.
        one.checked_mul(i64::try_from(adds.len()).ok()?)?;
        let mut reads = Vec::new();
        for at in places {
            let Timed { call: CounterCall::Read(observed), completed: Some(_), .. } = timed[at as usize]
            else {
                continue;
            };
            let is_possible =
                observed.checked_rem(one) == Some(0) && (0..=adds.len() as i64).contains(&(observed / one));
            if !is_possible {
                return Some(Err(at));
            }
            reads.push(((observed / one) as u32, at));
        }
        reads.sort_unstable();
        let mut counter = Counter { timed, adds, reads, windows: Vec::new() };
        counter.windows = counter.windows();
        Some(Ok(counter))
    }

    fn windows(&self) -> Vec<Window> {
        let most = self.reads.last().map_or(0, |&(seen, _)| seen);
        let mut windows = vec![Window { start: 0, end: u32::MAX }; most as usize + 1];
        for &(seen, at) in &self.reads {
            let Timed { invoked, .. } = self.timed[at as usize];
            let start = &mut windows[seen as usize].start;
            *start = invoked.max(*start);
            if let Some(last) = seen.checked_sub(1) {
                let end = &mut windows[last as usize].end;
                *end = self.timed[at as usize].deadline().min(*end);
            }
        }
        for at in 1..windows.len() {
            windows[at].start = windows[at].start.max(windows[at - 1].start);
        }
        for at in (1..windows.len()).rev() {
            windows[at - 1].end = windows[at - 1].end.min(windows[at].end);
        }
        windows
    }

    fn decide(&self) -> Decision {
        let mut chosen: Vec<u32> = Vec::with_capacity(self.windows.len());
        let mut waiting: BinaryHeap<Reverse<(u32, u32)>> = BinaryHeap::new();
        let mut arriving = self.adds.iter().copied().peekable();
        for (window, seen) in self.windows.iter().zip(0..) {
            if window.start > window.end {
                return Decision::Violation(self.backwards(seen, seen + 1, &[]));
            }
            while let Some(at) = arriving.next_if(|&at| self.timed[at as usize].invoked < window.end) {
                waiting.push(Reverse((self.timed[at as usize].deadline(), at)));
            }
            if let Some(&Reverse((deadline, late))) = waiting.peek()
                && deadline < window.start
            {
                return Decision::Violation(self.missed(&chosen, late));
            }
            // The last window takes all remaining adds.
            if seen as usize + 1 == self.windows.len() {
                break;
            }
            match waiting.pop() {
                Some(Reverse((_, at))) => chosen.push(at),
                None => return Decision::Violation(self.too_many(seen + 1)),
            }
        }
        let rest = waiting.into_iter().map(|Reverse((_, at))| at);
        let rest: Vec<u32> = rest.filter(|&at| self.timed[at as usize].completed.is_some()).collect();
        Decision::Linearizable(self.order(&chosen, &sorted(rest)))
    }

    /// A read that saw more adds than had been invoked, and these adds.
    fn too_many(&self, seen: u32) -> Vec<u32> {
        let read = self.read_of_at_least(seen);
        let end = self.timed[read as usize].deadline();
        let adds = self.adds.iter().copied().filter(|&at| self.timed[at as usize].invoked < end);
        sorted(adds.chain([read]))
    }

    /// The first completed read that saw this many adds or more.
    fn read_of_at_least(&self, seen: u32) -> u32 {
        let first = self.reads.partition_point(|&(other, _)| other < seen);
        let reads = self.reads[first..].iter().map(|&(_, at)| at);
        reads.min_by_key(|&at| self.timed[at as usize].deadline()).expect("a window ends with a read")
    }

    /// An add that was not chosen, although it completed before the invocation of a read that saw only the chosen adds.
    fn missed(&self, chosen: &[u32], late: u32) -> Vec<u32> {
        let deadline = |at: u32| self.timed[at as usize].deadline();
        // All chosen adds from there on lie between the same two reads. Otherwise `late` would have been chosen before
        // them.
        let before = chosen.iter().rposition(|&at| deadline(at) > deadline(late)).map_or(0, |last| last + 1);
        let between = [&chosen[before..], &[late]].concat();
        self.backwards(chosen.len() as u32, before as u32, &between)
    }

    /// Two reads that contradict each other: the first saw at least `more` adds, and the second, which was invoked
    /// later, saw at most `seen`, although all adds of `between` completed in between. The adds that the first read saw
    /// are included; without them, it would be a phantom read.
    fn backwards(&self, seen: u32, more: u32, between: &[u32]) -> Vec<u32> {
        let later = self.reads.partition_point(|&(other, _)| other <= seen);
        let reads = self.reads[..later].iter().map(|&(_, at)| at);
        let second =
            reads.max_by_key(|&at| self.timed[at as usize].invoked).expect("a window starts with a read");
        let mut core = [between, &[second]].concat();
        if more > 0 {
            let first = self.read_of_at_least(more);
            let seen = self.reads.iter().find(|&&(_, at)| at == first).map_or(0, |&(seen, _)| seen);
            core.push(first);
            core.extend_from_slice(&self.adds[..seen as usize]);
        }
        sorted(core)
    }

    fn order(&self, chosen: &[u32], rest: &[u32]) -> Vec<u32> {
        let mut order = OrderBuilder::new(self.timed);
        let mut reads = self.reads.iter().peekable();
        for (&add, seen) in chosen.iter().zip(0..) {
            let until = reads.clone().take_while(|&&(other, _)| other == seen).count();
            reads.by_ref().take(until).for_each(|&(_, at)| order.push(at));
            order.push(add);
        }
        reads.for_each(|&(_, at)| order.push(at));
        rest.iter().for_each(|&at| order.push(at));
        let is_nothing = |&at: &u32| {
            self.timed[at as usize].call == CounterCall::Add(0) && self.timed[at as usize].completed.is_some()
        };
        (0..self.timed.len() as u32).filter(is_nothing).for_each(|at| order.push_after(0, at));
        order.finish()
    }
}
