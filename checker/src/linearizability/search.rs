//! The general search for a valid order. It chooses the algorithm.
//!
//! - `beam` (with `breadth_first`) searches forward through the events. It needs hints: the model must say which state
//!   each call requires or produces.
//! - `depth_first` works for every model. Without hints, a breadth-first search would have to keep too many
//!   configurations.

use hashbrown::HashSet;

use super::problem::{Hints, Machine, NONE, Problem};
use super::slots::Slots;
use super::{beam, depth_first};
use crate::models::{Model, Numbering};
use crate::monitors::Timed;

/// How a search ended. Calls are given by their indices in its input.
#[derive(Debug)]
pub(super) enum SearchEnd {
    /// A valid order; empty if the caller did not ask for it.
    Linearized(Vec<u32>),
    NoOrder {
        /// How many completed calls could be ordered.
        rank: usize,
        /// The longest valid order that the search met.
        order: Vec<u32>,
        /// A few calls that have no valid order by themselves, if they are known.
        core: Option<Vec<u32>>,
    },
    /// The search reached a limit before it found an order or excluded all. `hint` says what would help.
    GaveUp { reason: String, hint: &'static str, rank: usize },
}

/// What a search may use.
pub(super) struct Bounds<'a> {
    pub(super) out_of_time: &'a dyn Fn() -> bool,
    pub(super) memory_bytes: usize,
    pub(super) steps: u64,
}

impl Bounds<'_> {
    /// The clock and the memory are checked once in this many steps.
    const STEPS_PER_CHECK: u64 = 4096;

    /// The limit that the search has reached after this many steps, if any, and a hint. `used` returns the bytes in
    /// use.
    pub(super) fn exceeded(
        &self,
        steps: u64,
        used: impl FnOnce() -> usize,
    ) -> Option<(String, &'static str)> {
        if steps > self.steps {
            return Some((format!("gave up after {steps} steps"), "more steps"));
        }
        if !steps.is_multiple_of(Bounds::STEPS_PER_CHECK) {
            return None;
        }
        if (self.out_of_time)() {
            let hint = "a higher `--time-limit`, values that are written only once, or more keys";
            return Some(("the time limit was reached".to_owned(), hint));
        }
        let hint = "a higher `--memory-limit`, values that are written only once, or more keys";
        (used() > self.memory_bytes).then(|| ("the memory limit was reached".to_owned(), hint))
    }
}

/// Up to this many calls, [`search`] always keeps the order, because such histories are drawn.
const ORDER_CALLS_MAX: usize = 1000;

/// Searches for a valid order of `timed`, and counts the steps. The order of a long history is not kept.
pub(super) fn search<M: Model>(model: &M, timed: &[Timed<M::Call>], bounds: &Bounds<'_>) -> (SearchEnd, u64) {
    search_keeping(model, timed, timed.len() <= ORDER_CALLS_MAX, bounds)
}

/// Like [`search`], but the caller decides whether the order is kept.
pub(super) fn search_keeping<M: Model>(
    model: &M,
    timed: &[Timed<M::Call>],
    keeps_order: bool,
    bounds: &Bounds<'_>,
) -> (SearchEnd, u64) {
    let mut calls = Numbering::default();
    let mut timed: Vec<_> = timed.iter().map(|timed| timed.with(calls.number(timed.call.clone()))).collect();
    let hints: Vec<Hints> = calls.values().iter().map(|call| Hints::of(model, call)).collect();
    unify_unobserved(&mut timed, &hints);
    let problem = Problem::new(&timed, &hints, model.number(&model.initial()));
    let (width, most) = (problem.width, Slots::<8>::COUNT);
    if width > most {
        let reason = format!("{width} concurrent operations on one key, more than {most}");
        return (SearchEnd::GaveUp { reason, hint: "fewer clients, or more keys", rank: 0 }, 0);
    }
    if let Some(origin) = problem.phantom() {
        return (SearchEnd::NoOrder { rank: 0, order: Vec::new(), core: Some(vec![origin]) }, 0);
    }
    let machine = Machine {
        initial: model.initial(),
        step: &|state, call| model.step(state, calls.get(call)),
        number: &|state| model.number(state),
    };
    match M::HAS_HINTS {
        true if !problem.has_opaque => beam::search(&machine, &problem, keeps_order, bounds),
        _ => depth_first::search(&machine, &problem, bounds),
    }
}

/// Every write can explain a call that avoids a state. Writes whose own states no call needs or avoids are all alike in that, so they get
/// one number. Otherwise the search would try them in every combination.
fn unify_unobserved(timed: &mut [Timed<u32>], hints: &[Hints]) {
    if hints.iter().all(|call| call.avoids == NONE) || hints.iter().any(|call| call.is_opaque()) {
        return;
    }
    let observed: HashSet<u32> = hints.iter().flat_map(|call| [call.needs, call.avoids]).collect();
    let mut first = None;
    for Timed { call, .. } in timed {
        let hints = hints[*call as usize];
        if hints.is_blind_write() && !observed.contains(&hints.makes) {
            *call = *first.get_or_insert(*call);
        }
    }
}
