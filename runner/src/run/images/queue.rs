//! Which image is tested next: one of a class that has failed before, or else of the class that was tried least.
//!
//! A class that is scarce, such as a step of a snapshot, has few tries, because few runs have it. So it comes first whenever a run has it.
//! A known point can fail in a new state, so the frequent ones get their turns too.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;

use rafture_nemesis::disk::images::Form;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;

use super::memory::Memory;
use super::source::Candidate;

/// One fork in so many is of a frequent point. For quick tests, it is half as many.
const FREQUENT_TURN: u64 = 3;
/// An operation is scarce if a run has seen it at most so often.
const SCARCE: u64 = 4;

/// The two tests of an image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Test {
    Quick,
    Fork,
}

/// An image in one of its forms.
#[derive(Clone)]
pub(super) struct Item {
    pub(super) candidate: Arc<Candidate>,
    pub(super) form: Form,
}

/// The smallest comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    has_never_failed: bool,
    /// Its point was tried. Soon after a scarce operation, a point counts as a new one.
    is_point_tried: bool,
    /// Of the class, in any form.
    tries: u16,
    /// How often the run has seen it.
    seen: u64,
    tries_of_form: u16,
    /// Only a fork shows what a power loss has taken.
    is_mild_fork: bool,
    place: usize,
}

pub(super) struct Queue<'a> {
    test: Test,
    memory: &'a Memory,
    /// Each with its name in the memory, and the items that are left.
    classes: Vec<(String, Vec<Item>)>,
    /// Of the rare classes, and of the frequent ones. Other runs try classes too, so a rank may be too good.
    ranks: [BinaryHeap<Reverse<Rank>>; 2],
    turns: u64,
    random: ChaCha8Rng,
}

impl Item {
    /// The name of its class in the memory.
    pub(super) fn name(&self, test: Test) -> String {
        format!("{test:?} {} {}", self.form, self.candidate.image.class)
    }

    /// The names under which its tries are counted: its point, its class in any form, and its class.
    fn names(&self, test: Test) -> [String; 3] {
        let image = &self.candidate.image;
        [format!("{test:?} at {}", image.moment), format!("{test:?} {}", image.class), self.name(test)]
    }
}

impl<'a> Queue<'a> {
    pub(super) fn new(test: Test, memory: &'a Memory, random: ChaCha8Rng) -> Queue<'a> {
        Queue { test, memory, classes: Vec::new(), ranks: Default::default(), turns: 0, random }
    }

    pub(super) fn add(&mut self, candidates: &[Arc<Candidate>]) {
        let mut classes = BTreeMap::<String, Vec<Item>>::new();
        for candidate in candidates {
            for form in candidate.image.forms(self.test == Test::Fork) {
                let item = Item { candidate: Arc::clone(candidate), form };
                classes.entry(item.name(self.test)).or_default().push(item);
            }
        }
        let mut classes = Vec::from_iter(classes);
        classes.shuffle(&mut self.random);
        for (name, mut items) in classes {
            items.shuffle(&mut self.random);
            self.classes.push((name, items));
            self.push(self.classes.len() - 1);
        }
    }

    fn push(&mut self, place: usize) {
        if let Some(item) = self.classes[place].1.last() {
            let rank = self.rank(place, item);
            self.ranks[usize::from(!item.candidate.image.is_rare && rank.has_never_failed)]
                .push(Reverse(rank));
        }
    }

    fn rank(&self, place: usize, item: &Item) -> Rank {
        let [of_point, tries, tries_of_form] = item.names(self.test).map(|name| self.memory.tries(&name));
        let (has_never_failed, seen) =
            (!self.memory.has_failed(&self.classes[place].0), item.candidate.image.seen);
        let is_mild_fork = self.test == Test::Fork && item.form != Form::PowerLoss;
        Rank {
            has_never_failed,
            is_point_tried: if seen <= SCARCE { tries > 0 } else { of_point > 0 },
            tries,
            seen,
            tries_of_form,
            is_mild_fork,
            place,
        }
    }

    /// The best rank in one of the two heaps, by what the memory says now.
    fn best(&mut self, heap: usize) -> Option<Rank> {
        loop {
            let Reverse(old @ Rank { place, .. }) = *self.ranks[heap].peek()?;
            if self.classes[place].1.last().is_some_and(|item| self.rank(place, item) == old) {
                return Some(old);
            }
            self.ranks[heap].pop();
            self.push(place);
        }
    }

    /// Whether a rare class has failed before, or was never tried.
    pub(super) fn has_urgent(&mut self) -> bool {
        self.best(0).is_some_and(|rank| !rank.has_never_failed || rank.tries == 0)
    }

    /// Counts the item as tried at once, so that other runs take another one.
    pub(super) fn next(&mut self) -> Option<Item> {
        self.turns += 1;
        let first = usize::from(
            self.turns.is_multiple_of(FREQUENT_TURN * if self.test == Test::Quick { 2 } else { 1 }),
        );
        let place = self.best(first).or_else(|| self.best(1 - first))?.place;
        let item = self.classes[place].1.pop()?;
        item.names(self.test).iter().for_each(|name| self.memory.note_try(name));
        Some(item)
    }

    /// Leaves out the other images of a class that has failed.
    pub(super) fn drop_class(&mut self, item: &Item) {
        let name = item.name(self.test);
        self.classes.iter_mut().filter(|(other, _)| *other == name).for_each(|(_, items)| items.clear());
    }
}
