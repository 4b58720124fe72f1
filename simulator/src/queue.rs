//! The future events of a simulated world. The worlds of the built-in node use this queue too.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

/// Events in the order of their times. At equal times, the event that was pushed first comes first.
/// So a run does not depend on how the heap breaks ties.
pub struct Queue<Event> {
    heap: BinaryHeap<Queued<Event>>,
    pushed: u64,
}

struct Queued<Event> {
    at: u64,
    number: u64,
    event: Event,
}

impl<Event> Queue<Event> {
    /// A queue without events.
    pub const EMPTY: Self = Queue { heap: BinaryHeap::new(), pushed: 0 };

    /// Adds an event that happens at this time.
    pub fn push(&mut self, at: u64, event: Event) {
        self.pushed += 1;
        self.heap.push(Queued { at, number: self.pushed, event });
    }

    /// Takes the next event and its time, if that time is before `end`.
    pub fn pop_before(&mut self, end: u64) -> Option<(u64, Event)> {
        self.heap.peek().filter(|next| next.at < end)?;
        self.heap.pop().map(|next| (next.at, next.event))
    }

    /// Removes the events for which `is_kept` is false.
    pub fn retain(&mut self, is_kept: impl Fn(&Event) -> bool) {
        self.heap.retain(|queued| is_kept(&queued.event));
    }
}

impl<Event> Ord for Queued<Event> {
    /// The order is reversed, because the heap returns its greatest element first.
    fn cmp(&self, other: &Self) -> Ordering {
        (other.at, other.number).cmp(&(self.at, self.number))
    }
}

impl<Event> PartialOrd for Queued<Event> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<Event> PartialEq for Queued<Event> {
    fn eq(&self, other: &Self) -> bool {
        self.number == other.number
    }
}

impl<Event> Eq for Queued<Event> {}
