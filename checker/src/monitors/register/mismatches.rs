//! Finds places for the mismatches of a register whose other calls are linearizable.
//!
//! A client expects a value that was there. So its mismatch is a deadline: the next write must be invoked before the mismatch completes.
//! For the last value of a cluster, that is the first write of the next cluster. The order of the zones meets nearly all deadlines, and
//! `Schedule` moves another write behind each cluster that would miss its own. It never takes such a move back, so it can miss an order.
//! [`interleaved`] verifies the result.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use hashbrown::HashMap;

use super::{Cluster, NONE, Register};
use crate::monitors::{RegisterCall, Timed};
use crate::sorting::{SharedSort, pair};

/// A cluster, or a write with unknown outcome that no call observed. Times are those of [`Cluster`].
#[derive(Clone, Copy)]
struct Block {
    /// The first value of the cluster.
    root: Option<u32>,
    /// A call with unknown outcome that follows the calls of the cluster.
    extra: Option<u32>,
    /// The value that it leaves.
    value: u32,
    /// The invocation of its first write, its first completion, and its last invocation.
    begun: u32,
    completed: u32,
    invoked: u32,
}

struct Schedule<'r, 't> {
    register: &'r Register<'t>,
    /// The first completion of a mismatch of each value.
    deadlines: Vec<u32>,
    placed: Vec<Block>,
    /// The clusters without a place, in the order of their zones.
    waiting: VecDeque<Block>,
    /// The last invocation in `placed`.
    now: u32,
    /// No block in `placed` that was invoked this long before `now` can move any more.
    window_max: u32,
    /// The calls with unknown outcome that no call observed: writes in order of invocation, and the first compare-and-set of each value.
    spare_writes: VecDeque<u32>,
    spare_swaps: HashMap<u32, u32>,
}

/// A valid order of all calls. `None` proves nothing. `clusters` is sorted by the start of the zones.
pub(super) fn order(register: &Register<'_>, clusters: &[Cluster]) -> Option<Vec<u32>> {
    let mut schedule = Schedule::of(register, clusters);
    while let Some(next) = schedule.waiting.front().copied() {
        let deadline = schedule.placed.last().map_or(NONE, |last| schedule.deadline(last));
        if next.begun < deadline || !schedule.meet(deadline) {
            schedule.waiting.pop_front();
            schedule.place(next);
        }
    }
    while let Some(deadline) = schedule.placed.last().map(|last| schedule.deadline(last))
        && deadline != NONE
        && schedule.meet(deadline)
    {}
    let calls =
        |block: &Block| block.root.into_iter().flat_map(|root| register.calls(root)).chain(block.extra);
    interleaved(register.timed, &Vec::from_iter(schedule.placed.iter().flat_map(calls)))
}

impl<'r, 't> Schedule<'r, 't> {
    fn of(register: &'r Register<'t>, clusters: &[Cluster]) -> Schedule<'r, 't> {
        let mut deadlines = vec![NONE; register.of_value.len()];
        let (mut spare_writes, mut spare_swaps) = (VecDeque::new(), HashMap::new());
        for (timed, at) in register.timed.iter().zip(0..) {
            let is_spare = |made: u32| register.of_value[made as usize].maker != at;
            match (timed.call, timed.completed) {
                (RegisterCall::Mismatch(old), Some(completed)) => {
                    deadlines[old as usize] = deadlines[old as usize].min(completed + 1);
                }
                (RegisterCall::Write(made), None) if is_spare(made) => spare_writes.push_back(at),
                (RegisterCall::Cas(old, made), None) if is_spare(made) => {
                    _ = spare_swaps.entry(old).or_insert(at);
                }
                _ => {}
            }
        }
        let block = |&Cluster { root, completed, invoked }: &Cluster| {
            let maker = register.timed.get(register.of_value[root as usize].maker as usize);
            let (value, begun) =
                (register.values(root).last().unwrap_or(root), maker.map_or(0, |maker| maker.invoked + 1));
            Block { root: Some(root), extra: None, value, begun, completed: completed.0, invoked: invoked.0 }
        };
        let waiting = VecDeque::from_iter(clusters.iter().map(block));
        let window_max =
            waiting.iter().map(|block| block.completed.saturating_sub(block.invoked)).max().unwrap_or(0);
        Schedule {
            register,
            deadlines,
            placed: Vec::new(),
            waiting,
            now: 0,
            window_max,
            spare_writes,
            spare_swaps,
        }
    }

    fn deadline(&self, block: &Block) -> u32 {
        self.deadlines[block.value as usize]
    }

    fn place(&mut self, block: Block) {
        self.now = self.now.max(block.invoked);
        self.placed.push(block);
    }

    /// Places a write that was invoked before the deadline of the last block. Returns whether there is one.
    fn meet(&mut self, deadline: u32) -> bool {
        let block = (self.take_later(deadline))
            .or_else(|| self.take_with_swap(deadline))
            .or_else(|| self.take_earlier(deadline))
            .or_else(|| self.take_spare_write(deadline));
        block.map(|block| self.place(block)).is_some()
    }

    /// A waiting cluster that can pass those before it.
    fn take_later(&mut self, deadline: u32) -> Option<Block> {
        let mut first_completion = NONE;
        for (at, block) in self.waiting.iter().enumerate() {
            if block.completed.min(block.invoked) > first_completion {
                break;
            }
            if block.begun < deadline && block.invoked < first_completion {
                return self.waiting.remove(at);
            }
            first_completion = first_completion.min(block.completed);
        }
        None
    }

    /// The last block, continued by a spare compare-and-set of its value.
    fn take_with_swap(&mut self, deadline: u32) -> Option<Block> {
        let last = *self.placed.last().filter(|last| last.extra.is_none())?;
        let spare = self.spare(*self.spare_swaps.get(&last.value)?, deadline)?;
        self.placed.pop();
        Some(Block {
            extra: spare.extra,
            value: spare.value,
            invoked: last.invoked.max(spare.invoked),
            ..last
        })
    }

    /// A placed block that can come last, that its predecessor does not need, and whose own deadline is later. Of those that need no
    /// further write, it is the first to complete.
    fn take_earlier(&mut self, deadline: u32) -> Option<Block> {
        let (placed, next) = (&self.placed, self.waiting.front().map_or(NONE, |next| next.begun));
        let recent = (1..placed.len() - 1).rev().take_while(|&at| {
            placed[at].root.is_none() || placed[at].invoked.saturating_add(self.window_max) >= self.now
        });
        let movable = recent.filter(|&at| {
            placed[at].completed > self.now
                && self.deadline(&placed[at]) > deadline
                && placed[at + 1].begun < self.deadline(&placed[at - 1])
        });
        let at = movable
            .min_by_key(|&at| (Reverse(self.deadline(&placed[at]).min(next)), placed[at].completed))?;
        Some(self.placed.remove(at))
    }

    fn take_spare_write(&mut self, deadline: u32) -> Option<Block> {
        let block = self.spare(*self.spare_writes.front()?, deadline)?;
        self.spare_writes.pop_front();
        Some(block)
    }

    /// The block of a spare call, if that was invoked before the deadline.
    fn spare(&self, at: u32, deadline: u32) -> Option<Block> {
        let Timed { call, invoked, .. } = self.register.timed[at as usize];
        let (value, invoked) = (made(call)?, invoked + 1);
        (invoked < deadline).then_some(Block {
            root: None,
            extra: Some(at),
            value,
            begun: invoked,
            completed: NONE,
            invoked,
        })
    }
}

fn made(call: RegisterCall) -> Option<u32> {
    match call {
        RegisterCall::Write(value) | RegisterCall::Cas(_, value) => Some(value),
        RegisterCall::Read(_) | RegisterCall::Mismatch(_) => None,
    }
}

/// `order` with each mismatch at its first possible place. `None` if one has no place, or if `order` does not respect real time.
fn interleaved(timed: &[Timed<RegisterCall>], order: &[u32]) -> Option<Vec<u32>> {
    // For each place between the calls: the value there, and the last invocation before it.
    let mut before = vec![(0, 0)];
    for call in order.iter().map(|&at| &timed[at as usize]) {
        let (value, invoked) = before[before.len() - 1];
        (call.deadline() >= invoked).then_some(())?;
        before.push((made(call.call).unwrap_or(value), invoked.max(call.invoked)));
    }
    // For each place: the first completion after it, and the next place with another value.
    let mut after = vec![(NONE, before.len()); before.len()];
    for (place, &at) in order.iter().enumerate().rev() {
        let (completed, change) = after[place + 1];
        let change = if before[place].0 == before[place + 1].0 { change } else { place + 1 };
        after[place] = (completed.min(timed[at as usize].deadline()), change);
    }
    let mut places = Vec::from_iter(order.iter().enumerate().map(|(place, &at)| (2 * place + 1, at)));
    let (mut open, mut first) = (BinaryHeap::new(), 0);
    for (call, at) in timed.iter().zip(0..) {
        let (RegisterCall::Mismatch(old), Some(completed)) = (call.call, call.completed) else { continue };
        while let Some(&Reverse((_, place))) = open.peek().filter(|Reverse((end, _))| *end < call.invoked) {
            first = usize::max(first, place);
            open.pop();
        }
        first += after[first..].iter().take_while(|after| after.0 < call.invoked).count();
        let place = if before[first].0 == old { after[first].1 } else { first };
        before.get(place).filter(|before| before.1 < completed)?;
        open.push(Reverse((completed, place)));
        places.push((2 * place, at));
    }
    places.order_by_number(|&(place, at)| pair(place as u32, at));
    Some(places.into_iter().map(|(_, at)| at).collect())
}
