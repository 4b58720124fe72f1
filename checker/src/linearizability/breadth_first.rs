//! The search of Wing & Gong (1993) with just-in-time linearization (Lowe 2017), breadth first.
//!
//! It goes through the events and keeps all configurations that are possible, except those that another one dominates.
//! An operation is linearized when it completes. It is linearized earlier only if another operation needs it. After
//! each event the past is forgotten, so memory depends on the number of concurrent operations, and not on the length of
//! the history.
//!
//! A *blind write* is a call that replaces the state without depending on it. An *uncertain* call has an unknown
//! outcome. An *open* call was invoked and will complete. Five rules keep the number of configurations small:
//!
//! - A read that is possible in the current state is linearized immediately. It changes nothing, so it can be moved to
//!   the front of any later order.
//! - A blind write is linearized before it completes only if an open call needs its state, and then a call must observe
//!   it. In any case, all blind writes that are open at the same time count as settled (see `frontier`).
//! - Of equal open calls, the first to complete is linearized first, and an uncertain call last.
//! - An uncertain call is linearized only if an open call needs the state that it makes.
//! - A state that a later call needs is not left if no remaining call can produce it again.
//!
//! A read that *avoids* a state needs any other one. While it waits, every write may be the one that it observes.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::rc::Rc;

use hashbrown::HashMap;

use super::frontier::{Configuration, START, Taken, Trail, TrailStep, insert};
use super::problem::{Class, Hints, Machine, NONE, Problem};
use super::search::{Bounds, SearchEnd};
use super::slots::Slots;
use crate::monitors::Timed;
use crate::sorting::SharedSort;

const USEFUL_MAX: usize = 1024;

/// A call that was invoked and will complete.
#[derive(Clone)]
struct Open<const N: usize> {
    origin: u32,
    call: u32,
    completed: u32,
    hints: Hints,
    /// Its number in `Slots` sets, and the set of this number.
    slot: usize,
    bit: Slots<N>,
}

/// The progress of a search, with everything that its future depends on.
#[derive(Clone)]
pub(super) struct Checkpoint<T, const N: usize> {
    /// The number of completions that were processed.
    pub(super) rank: usize,
    invocations: usize,
    pub(super) frontier: Vec<Configuration<T, N>>,
    /// Whether a configuration was dropped that no other one dominates.
    pub(super) has_dropped: bool,
    /// In order of completion.
    open: Vec<Open<N>>,
    /// The slots of the blind writes in `open`.
    blind: Slots<N>,
    free: Vec<usize>,
    slots: usize,
    /// How many calls of each class were invoked.
    invoked: Vec<usize>,
    /// For each state, how many calls that were not invoked yet need it and will complete, and how many make it. A state that is
    /// not in a table may always be needed or made.
    needs: Vec<u32>,
    makers: Vec<u32>,
}

/// The search. It takes a [`Checkpoint`] from one completion to the next.
pub(super) struct BreadthFirst<'p, T, const N: usize> {
    model: &'p Machine<'p, T>,
    problem: &'p Problem<'p>,
    keeps_order: bool,
    pub(super) now: Checkpoint<T, N>,
    pub(super) trail: Trail,
    class_of: HashMap<u32, u32>,
    /// The classes that make a state, and the classes for which the model does not say what they make.
    classes_making: HashMap<u32, Vec<u32>>,
    classes_unknown: Vec<u32>,
    /// The classes that are possible only in one state, and all other classes.
    classes_needing: HashMap<u32, Vec<u32>>,
    classes_anywhere: Vec<u32>,
    /// A cache: what is useful, by the states that open calls need, in ascending order.
    useful: HashMap<Vec<u32>, Rc<Useful>>,
    everything: Rc<Useful>,
    /// Empty lists that keep their memory, because every step needs them.
    states_buffer: Vec<u32>,
    classes_buffer: Vec<u32>,
    pub(super) steps: u64,
}

impl<'p, T: Clone + Eq, const N: usize> BreadthFirst<'p, T, N> {
    pub(super) fn new(
        model: &'p Machine<'p, T>,
        problem: &'p Problem<'p>,
        keeps_order: bool,
    ) -> BreadthFirst<'p, T, N> {
        let start = Configuration {
            state: model.initial.clone(),
            linearized: Slots::EMPTY,
            settled: Slots::EMPTY,
            taken: Taken::default(),
            must_be_read: false,
            trail: START,
        };
        let known = |table: &[u32], is_known: bool| if is_known { table.to_vec() } else { Vec::new() };
        let now = Checkpoint {
            rank: 0,
            invocations: 0,
            frontier: vec![start],
            has_dropped: false,
            open: Vec::new(),
            blind: Slots::EMPTY,
            free: Vec::new(),
            slots: 0,
            invoked: Vec::new(),
            needs: known(&problem.needs, problem.knows_needs),
            makers: known(&problem.makers, problem.knows_needs && problem.knows_makers),
        };
        let mut forward = BreadthFirst {
            model,
            problem,
            keeps_order,
            now,
            trail: Trail::default(),
            class_of: HashMap::new(),
            classes_making: HashMap::new(),
            classes_unknown: Vec::new(),
            classes_needing: HashMap::new(),
            classes_anywhere: Vec::new(),
            useful: HashMap::new(),
            everything: Rc::new(Useful {
                anything: true,
                states: Vec::new(),
                classes: vec![true; problem.classes.len()],
            }),
            states_buffer: Vec::new(),
            classes_buffer: Vec::new(),
            steps: 0,
        };
        forward.classify();
        forward
    }

    fn classify(&mut self) {
        for (class, number) in self.problem.classes.iter().zip(0..) {
            match class.hints.makes {
                NONE => self.classes_unknown.push(number),
                makes => self.classes_making.entry(makes).or_default().push(number),
            }
            match class.hints.needs {
                NONE => self.classes_anywhere.push(number),
                needs => self.classes_needing.entry(needs).or_default().push(number),
            }
            self.class_of.extend(class.members.iter().map(|&(_, origin)| (origin, number)));
        }
        self.now.invoked = vec![0; self.problem.classes.len()];
    }

    /// Processes the events up to the next completion. Returns how the search ended, if it did.
    pub(super) fn advance(&mut self, beam: Beam, bounds: &Bounds<'_>) -> Option<SearchEnd> {
        let problem = self.problem;
        let Some(&completing) = problem.completions.get(self.now.rank) else {
            let last = self.now.frontier.first().expect("one is left").trail;
            return Some(SearchEnd::Linearized(self.trail.order(last)));
        };
        let completed = problem.timed[completing as usize].deadline();
        while let Some(timed) = problem.timed.get(self.now.invocations)
            && timed.invoked < completed
        {
            self.invoke(self.now.invocations as u32, timed);
            self.now.invocations += 1;
        }
        self.complete(beam, bounds)
    }

    fn invoke(&mut self, origin: u32, timed: &Timed<u32>) {
        let (call, hints) = (timed.call, self.problem.hints(origin));
        if timed.completed.is_none() {
            if let Some(&class) = self.class_of.get(&origin) {
                self.now.invoked[class as usize] += 1;
                self.now.invoke(hints, false);
            }
            return;
        }
        self.now.invoke(hints, true);
        let slot = self.now.free.pop().unwrap_or_else(|| {
            self.now.slots += 1;
            self.now.slots - 1
        });
        let bit = Slots::of(slot);
        if hints.is_blind_write() {
            self.now.blind = self.now.blind.with(bit);
        }
        let completed = timed.deadline();
        let place = self.now.open.partition_point(|open| open.completed < completed);
        self.now.open.insert(place, Open { origin, call, completed, hints, slot, bit });
        if hints.is_read {
            let mut frontier = std::mem::take(&mut self.now.frontier);
            for at in &mut frontier {
                self.linearize_read(at, place);
            }
            self.now.frontier = frontier;
        }
    }

    /// Processes the completion of the first open call. A configuration survives if the call is linearized, or can be.
    fn complete(&mut self, beam: Beam, bounds: &Bounds<'_>) -> Option<SearchEnd> {
        let completing = self.now.open.first().expect("it was invoked before");
        let (bit, origin, slot, makes) =
            (completing.bit, completing.origin, completing.slot, completing.hints.makes);
        let is_blind_write = completing.hints.is_blind_write();
        let mut next = Vec::with_capacity(self.now.frontier.len());
        let mut waiting = Waiting { all: Vec::new(), queue: BinaryHeap::new() };
        let (mut was_linearized_in_some, mut was_hidden_in_some) = (false, false);
        for mut at in std::mem::take(&mut self.now.frontier) {
            if !at.settled.intersects(bit) {
                waiting.push(at);
                continue;
            }
            let was_linearized = at.linearized.intersects(bit);
            was_linearized_in_some |= was_linearized;
            was_hidden_in_some |= !was_linearized;
            if is_blind_write && !was_linearized {
                if self.is_needed(makes) || self.may_be_avoided(&at.state) {
                    waiting.push(Configuration { settled: at.settled.without(bit), ..at.clone() });
                }
                at.trail = self.step(at.trail, TrailStep::Hidden, origin);
            }
            at.linearized = at.linearized.without(bit);
            at.settled = at.settled.without(bit);
            next.push(at);
        }
        // Some configurations differed only in whether this call was linearized or hidden. They are equal now.
        if was_linearized_in_some && was_hidden_in_some {
            let all = std::mem::take(&mut next);
            all.into_iter().for_each(|at| self.now.has_dropped |= insert(&mut next, at, beam.is_greedy));
        }
        while let Some(at) = waiting.next() {
            // All remaining configurations have at least this price.
            let price = waiting.all[at].taken.price;
            if beam.is_greedy && next.len() >= beam.width {
                let cheaper = next.iter().filter(|other| other.taken.price <= price).count();
                if cheaper >= beam.width {
                    self.now.has_dropped = true;
                    break;
                }
            }
            self.steps += 1;
            let configurations = next.len() + waiting.all.len();
            let bytes = || configurations * size_of::<Configuration<T, N>>() + self.trail.bytes();
            if let Some((reason, hint)) = bounds.exceeded(self.steps, bytes) {
                return Some(SearchEnd::GaveUp { reason, hint, rank: self.now.rank });
            }
            self.expand(at, beam, &mut waiting, &mut next);
        }
        if next.is_empty() {
            let orders = waiting.all.iter().map(|at| self.trail.order(at.trail));
            let order = orders.max_by_key(Vec::len).unwrap_or_default();
            return Some(SearchEnd::NoOrder { rank: self.now.rank, order, core: None });
        }
        if next.len() > beam.width {
            self.now.has_dropped = true;
            next.order_by_number(Configuration::cost);
            next.truncate(beam.width);
        }
        self.now.frontier = next;
        self.now.open.remove(0);
        self.now.free.push(slot);
        self.now.blind = self.now.blind.without(bit);
        self.now.rank += 1;
        None
    }

    /// Linearizes every possible next call from a configuration in which the completing call is not settled. The new
    /// configuration goes to `next` if the completing call is settled now, otherwise to `waiting`.
    fn expand(
        &mut self,
        at: usize,
        beam: Beam,
        waiting: &mut Waiting<T, N>,
        next: &mut Vec<Configuration<T, N>>,
    ) {
        let at = waiting.all[at].clone();
        let (completing, is_blind_write) = (self.now.open[0].bit, self.now.open[0].hints.is_blind_write());
        let useful = self.useful(&at);
        let (is_greedy, mut has_dropped) = (beam.is_greedy, false);
        let mut reach = |mut new: Configuration<T, N>| {
            // The variant in which a blind write is hidden already exists, so here it must be linearized.
            if if is_blind_write {
                new.linearized.intersects(completing)
            } else {
                new.settled.intersects(completing)
            } {
                new.linearized = new.linearized.without(completing);
                new.settled = new.settled.without(completing);
                new.must_be_read = false;
                has_dropped |= insert(next, new, is_greedy);
            } else if is_greedy && waiting.all.iter().any(|old| old.is_cheaper_than(&new)) {
                has_dropped = true;
            } else if !waiting.all.iter().any(|old| old.dominates(&new)) {
                waiting.push(new);
            }
        };
        for place in 0..self.now.open.len() {
            if let Some(new) = self.linearize_open(&at, place, &useful) {
                reach(new);
            }
        }
        let mut classes = std::mem::take(&mut self.classes_buffer);
        self.add_classes_at(&at.state, &mut classes);
        for class in classes.drain(..).filter(|&class| useful.classes[class as usize]) {
            if let Some(new) = self.linearize_uncertain(&at, class, &useful) {
                reach(new);
            }
        }
        self.classes_buffer = classes;
        self.now.has_dropped |= has_dropped;
    }

    /// Adds the classes that may be possible in this state.
    fn add_classes_at(&self, state: &T, classes: &mut Vec<u32>) {
        let Some(number) = (self.model.number)(state) else {
            return classes.extend(0..self.problem.classes.len() as u32);
        };
        if let Some(here) = self.classes_needing.get(&number) {
            classes.extend_from_slice(here);
        }
        classes.extend_from_slice(&self.classes_anywhere);
    }

    /// The configuration after the open call at `place`, if that call may be next.
    fn linearize_open(
        &mut self,
        at: &Configuration<T, N>,
        place: usize,
        useful: &Useful,
    ) -> Option<Configuration<T, N>> {
        let open = &self.now.open[place];
        let is_blind_write = open.hints.is_blind_write();
        let is_pointless = is_blind_write && (at.must_be_read || place > 0 && !useful.has(open.hints.makes));
        if open.hints.is_read || at.linearized.intersects(open.bit) || is_pointless {
            return None;
        }
        let mut before = self.now.open[..place].iter();
        if before.any(|other| other.call == open.call && !at.linearized.intersects(other.bit)) {
            return None;
        }
        let (origin, bit, needs) = (open.origin, open.bit, open.hints.needs);
        let state = self.after(at, open.call, needs)?;
        let mut new = at.clone();
        new.linearized = at.linearized.with(bit);
        new.settled = at.settled.with(bit);
        self.enter(&mut new, state, origin, is_blind_write);
        Some(new)
    }

    /// The configuration after the next call of the class, if that call may be next.
    fn linearize_uncertain(
        &mut self,
        at: &Configuration<T, N>,
        class: u32,
        useful: &Useful,
    ) -> Option<Configuration<T, N>> {
        let Class { call, hints, members } = &self.problem.classes[class as usize];
        let is_pointless = hints.is_blind_write() && (at.must_be_read || !useful.has(hints.makes));
        let (number, invoked) = (at.taken.of(class) as usize, self.now.invoked[class as usize]);
        let is_equivalent = |open: &Open<N>| !at.linearized.intersects(open.bit) && open.call == *call;
        if is_pointless || number == invoked || self.now.open.iter().any(is_equivalent) {
            return None;
        }
        // An uncertain call does not have to take effect, so it does not count as a call that needs this state.
        let (origin, is_blind_write) = (members[number].1, hints.is_blind_write());
        let state = self.after(at, *call, NONE)?;
        let mut new = at.clone();
        new.taken = at.taken.with(class, price(invoked - number));
        self.enter(&mut new, state, origin, is_blind_write);
        Some(new)
    }

    /// Replaces the state after a call was linearized, and linearizes the reads that are possible now.
    fn enter(&mut self, new: &mut Configuration<T, N>, state: T, origin: u32, is_blind_write: bool) {
        new.state = state;
        if is_blind_write {
            new.settled = new.settled.with(self.now.blind);
        }
        new.trail = self.step(
            new.trail,
            if is_blind_write { TrailStep::Overwrote } else { TrailStep::Linearized },
            origin,
        );
        let before = new.settled;
        for place in 0..self.now.open.len() {
            if self.now.open[place].hints.is_read {
                self.linearize_read(new, place);
            }
        }
        new.must_be_read = is_blind_write && new.settled == before;
    }

    /// Linearizes the open read at `place` if it is possible in the current state.
    fn linearize_read(&mut self, at: &mut Configuration<T, N>, place: usize) {
        let Open { origin, call, bit, .. } = self.now.open[place];
        if !at.settled.intersects(bit) && (self.model.step)(&at.state, call).is_some() {
            at.settled = at.settled.with(bit);
            at.trail = self.step(at.trail, TrailStep::Linearized, origin);
        }
    }

    fn step(&mut self, from: u32, step: TrailStep, origin: u32) -> u32 {
        if self.keeps_order { self.trail.add(from, step, origin) } else { START }
    }

    /// The state after `call`. `None` if the model forbids it, or if it would replace a state for good that other calls
    /// still need. `needs` is the state that this call itself needs, unless the call is uncertain.
    fn after(&self, at: &Configuration<T, N>, call: u32, needs: u32) -> Option<T> {
        let next = (self.model.step)(&at.state, call)?;
        let Some(state) = (self.model.number)(&at.state).filter(|_| next != at.state) else {
            return Some(next);
        };
        if self.now.makers.get(state as usize).is_none_or(|&makers| makers > 0) {
            return Some(next);
        }
        let undone = |open: &&Open<N>| !at.settled.intersects(open.bit);
        let of_open = self.now.open.iter().filter(undone).filter(|open| open.hints.needs == state).count();
        let needed = self.now.needs[state as usize] as usize + of_open;
        if needed == usize::from(needs == state) {
            return Some(next);
        }
        let unused = |open: &Open<N>| open.hints.makes == state && !at.linearized.intersects(open.bit);
        let classes = self.classes_making.get(&state).map_or(&[][..], Vec::as_slice);
        let remains = |&class: &u32| (at.taken.of(class) as usize) < self.now.invoked[class as usize];
        (self.now.open.iter().any(unused) || classes.iter().any(remains)).then_some(next)
    }

    /// Whether an open or a later call may need the state.
    fn is_needed(&self, state: u32) -> bool {
        self.now.needs.get(state as usize).is_none_or(|&needs| needs > 0)
            || self.problem.needed_by_uncertain[state as usize]
            || self.now.open.iter().any(|open| open.hints.needs == state)
    }

    /// Whether an open or a later call avoids the state, or one that the open calls can lead to. The completing write may have to
    /// replace that state.
    fn may_be_avoided(&self, state: &T) -> bool {
        let (avoided, open) = (&self.problem.avoided_until, &self.now.open);
        let next = open[1..].iter().flat_map(|other| [other.hints.needs, other.hints.makes]);
        let is_avoided = |state: u32| avoided.get(&state).is_some_and(|&until| until > open[0].completed);
        !avoided.is_empty() && (self.model.number)(state).into_iter().chain(next).any(is_avoided)
    }

    /// What the open calls of this configuration may be waiting for.
    fn useful(&mut self, at: &Configuration<T, N>) -> Rc<Useful> {
        if self.now.open.iter().any(|open| open.hints.avoids != NONE && !at.settled.intersects(open.bit)) {
            return Rc::clone(&self.everything);
        }
        let states = &mut self.states_buffer;
        states.clear();
        for open in &self.now.open {
            if open.hints.needs != NONE && !at.settled.intersects(open.bit) {
                states.push(open.hints.needs);
            }
        }
        states.sort_unstable();
        states.dedup();
        if let Some(useful) = self.useful.get(&*states) {
            return Rc::clone(useful);
        }
        let states = states.clone();
        let mut useful = Useful {
            anything: false,
            states: states.clone(),
            classes: vec![false; self.problem.classes.len()],
        };
        for &class in &self.classes_unknown {
            useful.add(self.problem.classes[class as usize].hints);
            useful.classes[class as usize] = true;
        }
        let mut looked = 0;
        while let Some(making) = useful.states.get(looked).map(|state| self.classes_making.get(state)) {
            looked += 1;
            for &class in making.into_iter().flatten() {
                useful.add(self.problem.classes[class as usize].hints);
                useful.classes[class as usize] = true;
            }
        }
        if useful.anything {
            useful.classes.fill(true);
        }
        if self.useful.len() == USEFUL_MAX {
            self.useful.clear();
        }
        let useful = Rc::new(useful);
        self.useful.insert(states, Rc::clone(&useful));
        useful
    }
}

/// The price of linearizing an uncertain call when this many equal ones remain. The last ones are expensive, because a
/// later call may have no other explanation.
fn price(remaining: usize) -> u32 {
    1 + (64 >> remaining.min(8))
}

impl<T, const N: usize> Checkpoint<T, N> {
    /// Removes a call from the calls that were not invoked yet.
    fn invoke(&mut self, Hints { needs, makes, .. }: Hints, completes: bool) {
        if let Some(needs) = self.needs.get_mut(needs as usize).filter(|_| completes) {
            *needs -= 1;
        }
        if let Some(makers) = self.makers.get_mut(makes as usize) {
            *makers -= 1;
        }
    }
}

/// Which configurations are kept.
#[derive(Debug, Clone, Copy)]
pub(super) struct Beam {
    pub(super) width: usize,
    /// Whether configurations that differ only in their uncertain calls are reduced to the cheapest one.
    pub(super) is_greedy: bool,
}

/// Configurations in which the completing call is not settled. The cheapest is expanded first.
struct Waiting<T, const N: usize> {
    all: Vec<Configuration<T, N>>,
    /// The price and the index of each configuration that was not expanded yet.
    queue: BinaryHeap<Reverse<(u32, usize)>>,
}

impl<T: Eq, const N: usize> Waiting<T, N> {
    fn push(&mut self, new: Configuration<T, N>) {
        self.queue.push(Reverse((new.taken.price, self.all.len())));
        self.all.push(new);
    }

    fn next(&mut self) -> Option<usize> {
        self.queue.pop().map(|Reverse((_, at))| at)
    }
}

/// The states and calls that are worth producing.
struct Useful {
    /// A call may depend on any state, so everything is useful.
    anything: bool,
    states: Vec<u32>,
    classes: Vec<bool>,
}

impl Useful {
    fn add(&mut self, hints: Hints) {
        self.anything |= hints.is_opaque();
        if hints.needs != NONE && !self.states.contains(&hints.needs) {
            self.states.push(hints.needs);
        }
    }

    fn has(&self, state: u32) -> bool {
        self.anything || self.states.contains(&state)
    }
}
