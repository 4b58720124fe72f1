//! The longest valid orders of a few calls that are not linearizable, and why each of them ends.
//!
//! This does not use the search, which skips whatever cannot change the verdict. A reader wants to see all possible
//! orders, so this tries every order of a few calls.

use std::collections::HashSet;
use std::hash::Hash;

use crate::models::Model;
use crate::monitors::Timed;

/// One bit for each call in a `u64`. A larger counterexample is too long to read anyway.
const CALLS_MAX: usize = 64;

/// The maximum number of configurations to visit. Beyond it, the longest orders so far are returned.
const CONFIGURATIONS_MAX: usize = 100_000;

const ORDERS_MAX: usize = 3;

/// A valid order that cannot be continued.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Longest<T> {
    /// The indices of calls, each with the state after it.
    pub(super) steps: Vec<(usize, T)>,
    /// The calls that would have to be next, and that the state does not allow.
    pub(super) stuck: Vec<usize>,
}

impl<T> Longest<T> {
    /// The state after all steps.
    pub(super) fn end<'a>(&'a self, initial: &'a T) -> &'a T {
        self.steps.last().map_or(initial, |(_, state)| state)
    }

    pub(super) fn shown(self, show: &dyn Fn(&T) -> String) -> Longest<String> {
        Longest {
            steps: self.steps.iter().map(|(at, state)| (*at, show(state))).collect(),
            stuck: self.stuck,
        }
    }
}

/// It depends only on the type of the state, which most models share.
struct Walk<'a, T> {
    /// [`Model::step`] of the call at an index.
    step: &'a dyn Fn(&T, usize) -> Option<T>,
    timed: &'a [Timed<()>],
    visited: HashSet<(u64, T)>,
    steps: Vec<(usize, T)>,
    /// The orders that were found, each with the set of its calls.
    found: Vec<(u64, Longest<T>)>,
}

/// The longest valid orders of `timed`. Each contains different calls. Empty if there are too many calls.
pub(super) fn longest<M: Model>(model: &M, timed: &[Timed<M::Call>]) -> Vec<Longest<M::State>> {
    if timed.len() > CALLS_MAX {
        return Vec::new();
    }
    let step = &|state: &M::State, at: usize| model.step(state, &timed[at].call);
    let timed = &Vec::from_iter(timed.iter().map(|timed| timed.with(())));
    Walk { step, timed, visited: HashSet::new(), steps: Vec::new(), found: Vec::new() }.run(&model.initial())
}

impl<T: Clone + Eq + Hash> Walk<'_, T> {
    fn run(mut self, initial: &T) -> Vec<Longest<T>> {
        self.go_on(0, initial);
        self.found.into_iter().map(|(_, longest)| longest).collect()
    }

    fn go_on(&mut self, placed: u64, state: &T) {
        if self.visited.len() >= CONFIGURATIONS_MAX || !self.visited.insert((placed, state.clone())) {
            return;
        }
        let unplaced = (0..self.timed.len()).filter(|at| placed & 1 << at == 0);
        let deadline = unplaced.clone().map(|at| self.timed[at].deadline()).min().unwrap_or(0);
        let (mut stuck, mut is_longest) = (Vec::new(), true);
        for at in unplaced.filter(|&at| self.timed[at].invoked <= deadline) {
            let Some(next) = (self.step)(state, at) else {
                stuck.push(at);
                continue;
            };
            is_longest = false;
            self.steps.push((at, next.clone()));
            self.go_on(placed | 1 << at, &next);
            self.steps.pop();
        }
        if is_longest {
            self.keep(placed, stuck);
        }
    }

    /// Keeps the order if it contains as many completed calls as the longest order so far.
    fn keep(&mut self, placed: u64, stuck: Vec<usize>) {
        let completed = |placed: u64| {
            let happened = |at: &usize| placed & 1 << at != 0 && self.timed[*at].completed.is_some();
            (0..self.timed.len()).filter(happened).count()
        };
        let length = completed(placed);
        let longest = self.found.first().map_or(0, |&(placed, _)| completed(placed));
        if length > longest {
            self.found.clear();
        }
        let is_new = self.found.iter().all(|&(other, _)| other != placed);
        if length >= longest && is_new && self.found.len() < ORDERS_MAX {
            self.found.push((placed, Longest { steps: self.steps.clone(), stuck }));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Datum;
    use crate::models::Register;
    use crate::monitors::RegisterCall;

    fn timed(call: RegisterCall, invoked: u32, completed: u32) -> Timed<RegisterCall> {
        Timed { call, invoked, completed: Some(completed) }
    }

    #[test]
    fn a_stale_read_is_stuck_behind_both_writes() {
        let model = Register::new(false, Datum::NULL);
        let calls = [
            timed(RegisterCall::Write(1), 0, 1),
            timed(RegisterCall::Write(2), 2, 3),
            timed(RegisterCall::Read(1), 4, 5),
        ];
        let orders = longest(&model, &calls);
        assert_eq!(orders, [Longest { steps: vec![(0, 1), (1, 2)], stuck: vec![2] }]);
    }

    #[test]
    fn two_orders_that_leave_out_different_calls_are_both_told() {
        let model = Register::new(true, Datum::NULL);
        let calls = [
            timed(RegisterCall::Write(1), 0, 1),
            timed(RegisterCall::Cas(1, 2), 2, 9),
            timed(RegisterCall::Cas(1, 3), 3, 8),
        ];
        let orders = longest(&model, &calls);
        let stuck: Vec<_> = orders.iter().map(|order| order.stuck.clone()).collect();
        assert_eq!(stuck, [[2], [1]]);
    }
}
