//! The search of Wing & Gong (1993) with the cache of Lowe (2017), depth first.
//!
//! It tries the possible orders one after another and never visits the same configuration twice. It needs no hints, so
//! it works for every model. The next call must have been invoked before the first remaining call completed. The cache
//! of visited configurations grows with the history. Three rules keep it small:
//!
//! - A read that is possible in the current state is linearized immediately. It changes nothing, so it can be moved to
//!   the front of any later order.
//! - Calls with unknown outcome are tried last, and the model sees them only then. They stay open for ever, so a step of each in each
//!   state would take quadratic time. Of equal ones, the first to be invoked is linearized first.
//! - A configuration is skipped if it was also reached without its latest calls with unknown outcome. Such calls need not
//!   take effect, so the configuration with fewer of them dominates.
//!
//! Completed calls are ranked by completion. Let `base` be the first rank that is not linearized. Of the later ranks, only
//! those that were open when `base` completed can be linearized. Each has a *slot* while it is open, so a bit mask
//! identifies them, and the size of a configuration does not depend on the length of the history.

use std::hash::Hash;

use hashbrown::HashSet;

use super::problem::{Class, Machine, Problem};
use super::search::{Bounds, SearchEnd};
use super::slots::Slots;
use crate::lists::Lists;

/// The longest order is recorded only for histories with at most this many calls, because these are drawn. For a long
/// history, the copies would take time quadratic in its length.
const ORDER_CALLS_MAX: usize = 1000;

/// How many of the latest calls with unknown outcome may have been needless: a call, and the call that undoes it.
const DETOUR_MAX: usize = 2;

/// The choice that stands for all calls with unknown outcome.
const UNCERTAIN: u32 = u32::MAX;

/// Everything that the future depends on.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Configuration<T, const N: usize> {
    /// The first rank that is not linearized.
    base: u32,
    /// The slots of the later ranks that are linearized.
    placed: Slots<N>,
    state: T,
    /// The sum of the weights of the linearized calls with unknown outcome; see [`weight`].
    taken: u128,
}

struct Frame<T, const N: usize> {
    at: Configuration<T, N>,
    /// The length of the order when the search entered this configuration.
    order: usize,
    /// The index of its first choice. Its choices end where those of the next frame start.
    choices: usize,
}

struct Search<'p, T, const N: usize> {
    model: &'p Machine<'p, T>,
    layout: &'p Layout<N>,
    classes: &'p [Class],
    memo: HashSet<Configuration<T, N>>,
    frames: Vec<Frame<T, N>>,
    /// Ranks. Numbers from the number of ranks on are classes.
    choices: Vec<u32>,
    /// What was linearized, in the same encoding.
    order: Vec<u32>,
    class_taken: Vec<u32>,
    /// The weights of the calls with unknown outcome in `order`.
    weights: Vec<u128>,
    deepest: usize,
    longest: Vec<u32>,
}

pub(super) fn search<T: Clone + Eq + Hash>(
    model: &Machine<'_, T>,
    problem: &Problem<'_>,
    bounds: &Bounds<'_>,
) -> (SearchEnd, u64) {
    // With smaller sets, more configurations fit into memory.
    match problem.width {
        0..=64 => search_with::<T, 1>(model, problem, bounds),
        65..=128 => search_with::<T, 2>(model, problem, bounds),
        _ => search_with::<T, 8>(model, problem, bounds),
    }
}

fn search_with<T: Clone + Eq + Hash, const N: usize>(
    model: &Machine<'_, T>,
    problem: &Problem<'_>,
    bounds: &Bounds<'_>,
) -> (SearchEnd, u64) {
    let layout = Layout::<N>::new(problem);
    let mut search = Search {
        model,
        memo: HashSet::new(),
        frames: Vec::new(),
        choices: Vec::new(),
        order: Vec::new(),
        class_taken: vec![0; problem.classes.len()],
        weights: Vec::new(),
        deepest: 0,
        longest: Vec::new(),
        layout: &layout,
        classes: &problem.classes,
    };
    let root = Configuration { base: 0, placed: Slots::EMPTY, state: search.model.initial.clone(), taken: 0 };
    if search.enter(root) {
        return (SearchEnd::Linearized(search.origins(&search.order)), 0);
    }
    let mut steps = 0;
    while let Some(frame) = search.frames.last() {
        let (order, choices) = (frame.order, frame.choices);
        if search.choices.len() == choices {
            search.leave();
            continue;
        }
        let base = frame.at.base;
        search.undo_to(order);
        let choice = search.choices.pop().expect("it is longer");
        if choice == UNCERTAIN {
            search.push_uncertain(base);
            continue;
        }
        let Some(next) = search.chosen(choice) else { continue };
        steps += 1;
        if let Some((reason, hint)) = bounds.exceeded(steps, || search.bytes()) {
            let rank = search.deepest;
            return (SearchEnd::GaveUp { reason, hint, rank }, steps);
        }
        if search.enter(next) {
            return (SearchEnd::Linearized(search.origins(&search.order)), steps);
        }
    }
    let order = search.origins(&search.longest);
    let rank = search.deepest;
    (SearchEnd::NoOrder { rank, order, core: None }, steps)
}

impl<'p, T: Clone + Eq + Hash, const N: usize> Search<'p, T, N> {
    /// Continues from `at`. Returns whether all completed calls are linearized.
    fn enter(&mut self, mut at: Configuration<T, N>) -> bool {
        self.settle(&mut at);
        let base = at.base as usize;
        if base == self.layout.calls.len() {
            return true;
        }
        self.deepest = self.deepest.max(base);
        if self.is_dominated(&mut at) || !self.memo.insert(at.clone()) {
            return false;
        }
        let choices = self.choices.len();
        self.push_choices(&at);
        let order = self.order.len();
        self.frames.push(Frame { at, order, choices });
        false
    }

    /// `at` is unchanged afterwards. It is mutable only to save a copy of its state.
    fn is_dominated(&self, at: &mut Configuration<T, N>) -> bool {
        let taken = at.taken;
        let is_dominated = self.weights.iter().rev().take(DETOUR_MAX).any(|&weight| {
            at.taken = at.taken.wrapping_sub(weight);
            self.memo.contains(at)
        });
        at.taken = taken;
        is_dominated
    }

    fn leave(&mut self) {
        let frame = self.frames.pop().expect("there is one to leave");
        self.undo_to(frame.order);
        if self.order.len() > self.longest.len() && self.layout.calls.len() <= ORDER_CALLS_MAX {
            self.longest.clone_from(&self.order);
        }
    }

    /// Linearizes the reads that are possible in the current state, and moves `base` to the first remaining call.
    fn settle(&mut self, at: &mut Configuration<T, N>) {
        let layout = self.layout;
        loop {
            while let Some(call) = layout.calls.get(at.base as usize)
                && at.placed.intersects(call.bit)
            {
                at.placed = at.placed.without(call.bit);
                at.base += 1;
            }
            if at.base as usize == layout.calls.len() {
                return;
            }
            let before = self.order.len();
            for rank in open(layout, at.base, at.placed) {
                let call = self.call(rank);
                if call.is_read && (self.model.step)(&at.state, call.call).is_some() {
                    at.placed = at.placed.with(call.bit);
                    self.place(rank);
                }
            }
            if self.order.len() == before {
                return;
            }
        }
    }

    fn call(&self, rank: u32) -> &'p Ranked<N> {
        &self.layout.calls[rank as usize]
    }

    /// Pushes the possible next calls. The one with the earliest deadline is on top.
    fn push_choices(&mut self, at: &Configuration<T, N>) {
        let layout = self.layout;
        self.choices.extend((!self.classes.is_empty()).then_some(UNCERTAIN));
        let start = self.choices.len();
        for rank in open(layout, at.base, at.placed) {
            let call = self.call(rank);
            if !call.is_read && (self.model.step)(&at.state, call.call).is_some() {
                self.choices.push(rank);
            }
        }
        self.choices[start..].reverse();
    }

    /// Pushes the classes whose next call was invoked before the call `base` completed.
    fn push_uncertain(&mut self, base: u32) {
        let completed = self.call(base).completed;
        for (class, number) in self.classes.iter().zip(0..) {
            let next = class.members.get(self.class_taken[number as usize] as usize);
            if next.is_some_and(|&(invoked, _)| invoked < completed) {
                self.choices.push(self.layout.calls.len() as u32 + number);
            }
        }
    }

    /// `None` if the model does not allow the choice.
    fn chosen(&mut self, choice: u32) -> Option<Configuration<T, N>> {
        let at = &self.frames.last().expect("a frame made the choice").at;
        let (mut placed, mut taken) = (at.placed, at.taken);
        let call = match self.layout.calls.get(choice as usize) {
            Some(ranked) => {
                placed = placed.with(ranked.bit);
                ranked.call
            }
            None => {
                let class = choice as usize - self.layout.calls.len();
                taken = taken.wrapping_add(weight(class as u64));
                self.classes[class].call
            }
        };
        let next = Configuration { base: at.base, placed, state: (self.model.step)(&at.state, call)?, taken };
        self.place(choice);
        Some(next)
    }

    fn place(&mut self, choice: u32) {
        if let Some(class) = self.class(choice) {
            self.class_taken[class] += 1;
            self.weights.push(weight(class as u64));
        }
        self.order.push(choice);
    }

    fn undo_to(&mut self, length: usize) {
        while self.order.len() > length {
            let choice = self.order.pop().expect("it is longer");
            if let Some(class) = self.class(choice) {
                self.class_taken[class] -= 1;
                self.weights.pop();
            }
        }
    }

    /// The class of the choice; `None` if the choice is a rank.
    fn class(&self, choice: u32) -> Option<usize> {
        (choice as usize).checked_sub(self.layout.calls.len())
    }

    /// Translates `order` to indices of calls. The calls of a class are taken in order of invocation.
    fn origins(&self, order: &[u32]) -> Vec<u32> {
        let mut taken = vec![0; self.classes.len()];
        let origin = |&choice: &u32| {
            let Some(class) = self.class(choice) else {
                return self.call(choice).origin;
            };
            taken[class] += 1;
            self.classes[class].members[taken[class] - 1].1
        };
        order.iter().map(origin).collect()
    }

    fn bytes(&self) -> usize {
        // A hash table has some free slots, and one control byte for each slot.
        let entry = size_of::<Configuration<T, N>>() + 1;
        self.memo.capacity() * entry * 8 / 7 + self.frames.capacity() * size_of::<Frame<T, N>>()
    }
}

/// A completed call.
#[derive(Debug)]
struct Ranked<const N: usize> {
    call: u32,
    origin: u32,
    is_read: bool,
    completed: u32,
    /// The set that contains only its slot.
    bit: Slots<N>,
}

struct Layout<const N: usize> {
    calls: Vec<Ranked<N>>,
    /// For each rank, the later ranks that were open when it completed.
    windows: Lists<u32>,
}

impl<const N: usize> Layout<N> {
    fn new(problem: &Problem<'_>) -> Layout<N> {
        let timed = |rank: usize| &problem.timed[problem.completions[rank] as usize];
        let ranks = problem.completions.len();
        let mut invocations: Vec<(u32, u32)> =
            (0..ranks).map(|rank| (timed(rank).invoked, rank as u32)).collect();
        invocations.sort_unstable();
        let mut invocations = invocations.into_iter().peekable();
        let (mut windows, mut open) = (Lists::default(), Vec::new());
        let (mut slots, mut free, mut width) = (vec![0; ranks], Vec::new(), 0);
        for rank in 0..ranks {
            let completed = timed(rank).deadline();
            while let Some((_, next)) = invocations.next_if(|&(invoked, _)| invoked < completed) {
                slots[next as usize] = free.pop().unwrap_or_else(|| {
                    width += 1;
                    width - 1
                });
                let at = open.partition_point(|&other| other < next);
                open.insert(at, next);
            }
            let first = open.remove(0) as usize;
            assert_eq!(first, rank, "the first to complete has the least rank");
            free.push(slots[rank]);
            windows.push_all(&open);
            windows.end();
        }
        let ranked = |(&origin, slot): (&u32, usize)| {
            let timed = &problem.timed[origin as usize];
            let (call, completed) = (timed.call, timed.deadline());
            Ranked { call, origin, is_read: problem.hints(origin).is_read, completed, bit: Slots::of(slot) }
        };
        Layout { calls: problem.completions.iter().zip(slots).map(ranked).collect(), windows }
    }
}

/// The remaining ranks that were invoked before `base` completed, starting with `base`.
fn open<const N: usize>(
    layout: &Layout<N>,
    base: u32,
    placed: Slots<N>,
) -> impl Iterator<Item = u32> + use<'_, N> {
    let calls = &layout.calls;
    let later = layout.windows.get(base).iter().copied();
    std::iter::once(base).chain(later).filter(move |&rank| !calls[rank as usize].bit.intersects(placed))
}

/// The set of linearized calls with unknown outcome is stored as a sum of 128-bit weights, because a list would grow
/// with the history. Two different sets have the same sum with a probability of 2^-128.
fn weight(class: u64) -> u128 {
    u128::from(mixed(2 * class)) << 64 | u128::from(mixed(2 * class + 1))
}

/// The finalizer of splitmix64 (Steele, Lea & Flood 2014).
fn mixed(seed: u64) -> u64 {
    let mut word = seed.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    word ^ (word >> 31)
}
