//! Configurations of the breadth-first search, and sets of configurations without dominated members.
//!
//! A configuration describes only open operations, so its size does not depend on the length of the history.
//!
//! A blind write can be *hidden*: placed directly before another blind write, where no operation observes it. So when a
//! blind write is linearized, all other open blind writes are *settled*: they need no place in the order any more, but
//! can still be linearized later if an operation needs their state.

use std::rc::Rc;

use super::slots::Slots;

/// Everything that the future depends on. Sets contain the slots of open operations.
#[derive(Debug, Clone)]
pub(super) struct Configuration<T, const N: usize> {
    pub(super) state: T,
    /// Operations that are linearized and cannot be linearized again. Reads are not included.
    pub(super) linearized: Slots<N>,
    /// Operations that need no place in the order any more. Contains all of `linearized`.
    pub(super) settled: Slots<N>,
    /// How many uncertain calls of each class are linearized.
    pub(super) taken: Taken,
    /// Whether the last call was a blind write that another operation must still observe.
    pub(super) must_be_read: bool,
    /// The last step of the order that led here; see [`Trail`].
    pub(super) trail: u32,
}

impl<T: Eq, const N: usize> Configuration<T, N> {
    /// Configurations with a lower cost are more promising.
    pub(super) fn cost(&self) -> u64 {
        // A set has at most 512 slots, so each count fits into 10 bits.
        let counts = self.linearized.count() << 10 | (1023 - self.settled.count());
        u64::from(self.taken.price) << 20 | u64::from(counts)
    }

    /// Whether everything that is possible from `other` is also possible from here.
    #[inline]
    pub(super) fn dominates(&self, other: &Configuration<T, N>) -> bool {
        self.dominates_apart_from_taken(other) && self.taken.is_subset(&other.taken)
    }

    /// Like [`Configuration::dominates`], but compares only the price of the uncertain calls, and not which ones they
    /// are.
    #[inline]
    pub(super) fn is_cheaper_than(&self, other: &Configuration<T, N>) -> bool {
        self.dominates_apart_from_taken(other) && self.taken.price <= other.taken.price
    }

    #[inline]
    fn dominates_apart_from_taken(&self, other: &Configuration<T, N>) -> bool {
        self.state == other.state
            && other.settled.is_subset(self.settled)
            && self.linearized.is_subset(other.linearized)
            && self.must_be_read <= other.must_be_read
    }
}

/// Adds `new` unless a member dominates it, and removes the members that it dominates. If `is_greedy`, a cheaper
/// configuration also replaces a more expensive one with other uncertain calls. Returns whether that happened, because
/// then a solution may be lost.
pub(super) fn insert<T: Eq, const N: usize>(
    set: &mut Vec<Configuration<T, N>>,
    new: Configuration<T, N>,
    is_greedy: bool,
) -> bool {
    if set.iter().any(|old| old.dominates(&new)) {
        return false;
    }
    if is_greedy && set.iter().any(|old| old.is_cheaper_than(&new)) {
        return true;
    }
    let mut has_dropped = false;
    set.retain(|old| {
        let goes_loosely = is_greedy && new.is_cheaper_than(old);
        let goes = goes_loosely || new.dominates(old);
        has_dropped |= goes_loosely && !new.dominates(old);
        !goes
    });
    set.push(new);
    has_dropped
}

/// The number of linearized calls of each class: pairs of class and number in ascending order, without zeros. Many
/// configurations share one list.
#[derive(Debug, Clone, Default)]
pub(super) struct Taken {
    list: Option<Rc<[(u32, u32)]>>,
    pub(super) price: u32,
}

impl Taken {
    fn list(&self) -> &[(u32, u32)] {
        self.list.as_deref().unwrap_or_default()
    }

    pub(super) fn of(&self, class: u32) -> u32 {
        let list = self.list();
        list.binary_search_by_key(&class, |&(class, _)| class).map_or(0, |at| list[at].1)
    }

    /// Adds one call of `class` at this price.
    pub(super) fn with(&self, class: u32, price: u32) -> Taken {
        let mut list = self.list().to_vec();
        match list.binary_search_by_key(&class, |&(class, _)| class) {
            Ok(at) => list[at].1 += 1,
            Err(at) => list.insert(at, (class, 1)),
        }
        Taken { list: Some(list.into()), price: self.price + price }
    }

    /// Whether `other` has at least as many calls of every class.
    fn is_subset(&self, other: &Taken) -> bool {
        match (&self.list, &other.list) {
            (None, _) => true,
            (Some(one), Some(other)) if Rc::ptr_eq(one, other) => true,
            _ => self.list().iter().all(|&(class, count)| count <= other.of(class)),
        }
    }
}

/// How an operation got its place in the order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TrailStep {
    Linearized,
    /// Linearized as a blind write.
    Overwrote,
    /// Hidden: placed directly before the last blind write.
    Hidden,
}

/// The orders that led to all configurations, stored as a tree. Each step points to the step before it.
#[derive(Debug, Default)]
pub(super) struct Trail {
    steps: Vec<(TrailStep, u32, u32)>,
    /// The number of steps at which unused branches are removed.
    prune_at: usize,
}

/// The start of every order.
pub(super) const START: u32 = u32::MAX;

impl Trail {
    pub(super) fn add(&mut self, from: u32, step: TrailStep, origin: u32) -> u32 {
        self.steps.push((step, origin, from));
        self.steps.len() as u32 - 1
    }

    pub(super) fn bytes(&self) -> usize {
        self.steps.capacity() * size_of::<(TrailStep, u32, u32)>()
    }

    /// Whether there are enough steps that pruning is worth it.
    pub(super) fn needs_pruning(&self) -> bool {
        self.steps.len() >= self.prune_at.max(4096)
    }

    /// Removes the steps that lead to none of these configurations.
    pub(super) fn prune<T, const N: usize>(&mut self, set: &mut [&mut Configuration<T, N>]) {
        let mut number = vec![START; self.steps.len()];
        for configuration in set.iter() {
            let mut at = configuration.trail;
            while at != START && number[at as usize] == START {
                number[at as usize] = 0;
                at = self.steps[at as usize].2;
            }
        }
        let mut kept = 0;
        for at in 0..self.steps.len() {
            if number[at] == START {
                continue;
            }
            let (step, origin, from) = self.steps[at];
            let from = if from == START { START } else { number[from as usize] };
            self.steps[kept] = (step, origin, from);
            number[at] = kept as u32;
            kept += 1;
        }
        self.steps.truncate(kept);
        self.prune_at = 2 * kept;
        for configuration in set.iter_mut().filter(|configuration| configuration.trail != START) {
            configuration.trail = number[configuration.trail as usize];
        }
    }

    /// The valid order of the operations that ends with step `last`.
    pub(super) fn order(&self, last: u32) -> Vec<u32> {
        let mut steps = Vec::new();
        let mut at = last;
        while at != START {
            let (step, origin, from) = self.steps[at as usize];
            steps.push((step, origin));
            at = from;
        }
        let (mut order, mut since_overwrite) = (Vec::with_capacity(steps.len()), Vec::new());
        for (step, origin) in steps.into_iter().rev() {
            match step {
                TrailStep::Hidden => order.push(origin),
                TrailStep::Linearized => since_overwrite.push(origin),
                TrailStep::Overwrote => {
                    order.append(&mut since_overwrite);
                    since_overwrite.push(origin);
                }
            }
        }
        order.append(&mut since_overwrite);
        order
    }
}
