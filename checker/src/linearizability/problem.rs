//! The input of both searches: the calls of one key, with facts about all of them together.
//!
//! A call with unknown outcome does not have to take effect. So such calls are left out here if no other call can have
//! observed them.

use hashbrown::{HashMap, HashSet};

use crate::models::Model;
use crate::monitors::Timed;
use crate::sorting::SharedSort;

/// A model whose calls are numbers; equal calls have the same number. The searches depend only on the type of the state. So
/// they are compiled once for each type of state instead of once for each model.
pub(super) struct Machine<'m, T> {
    pub(super) initial: T,
    /// See [`Model::step`] and [`Model::number`].
    pub(super) step: &'m dyn Fn(&T, u32) -> Option<T>,
    pub(super) number: &'m dyn Fn(&T) -> Option<u32>,
}

/// No state.
pub(super) const NONE: u32 = u32::MAX;

/// What is known about a call in every state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Hints {
    /// The state that the call needs, and the state that it makes, by number; see [`Model::needs`] and [`Model::makes`].
    pub(super) needs: u32,
    pub(super) makes: u32,
    /// See [`Model::avoids`].
    pub(super) avoids: u32,
    pub(super) is_read: bool,
}

impl Hints {
    pub(super) fn of<M: Model>(model: &M, call: &M::Call) -> Hints {
        let (needs, makes) = (model.needs(call).unwrap_or(NONE), model.makes(call).unwrap_or(NONE));
        Hints { needs, makes, avoids: model.avoids(call).unwrap_or(NONE), is_read: model.is_read(call) }
    }

    /// Whether the call replaces the state without depending on it.
    pub(super) fn is_blind_write(self) -> bool {
        self.needs == NONE && self.makes != NONE
    }

    /// Whether the model does not say how the call depends on the state.
    pub(super) fn is_opaque(self) -> bool {
        self.needs == NONE && self.makes == NONE && self.avoids == NONE
    }
}

/// Equal uncertain calls. They are always linearized in order of invocation, so a count says which ones are left.
#[derive(Debug)]
pub(super) struct Class {
    pub(super) call: u32,
    pub(super) hints: Hints,
    /// The invocation and the origin of each call, in order of invocation.
    pub(super) members: Vec<(u32, u32)>,
}

/// The input of a search. An *origin* is the index of a call. Tables of states are indexed by the number of the state.
#[derive(Debug)]
pub(super) struct Problem<'k> {
    /// All calls by number, in order of invocation.
    pub(super) timed: &'k [Timed<u32>],
    /// By the number of the call.
    hints: &'k [Hints],
    /// The origins of completed calls, in order of completion.
    pub(super) completions: Vec<u32>,
    /// The calls with unknown outcome that may have been observed. They are called *uncertain*.
    pub(super) classes: Vec<Class>,
    /// How many completed calls need each state.
    pub(super) needs: Vec<u32>,
    /// How many calls, completed or uncertain, make each state.
    pub(super) makers: Vec<u32>,
    /// Whether an uncertain call needs each state.
    pub(super) needed_by_uncertain: Vec<bool>,
    /// The states that completed calls avoid, each with the last completion of such a call.
    pub(super) avoided_until: HashMap<u32, u32>,
    /// Whether there is a completed call for which the model has no hints.
    pub(super) has_opaque: bool,
    /// Whether the model says for all calls what they need, and for all calls except reads what they make. Only then
    /// does an empty entry in a table prove that a state is no longer needed, or can no longer be made.
    pub(super) knows_needs: bool,
    pub(super) knows_makers: bool,
    /// The maximum number of completed calls that were open at the same time.
    pub(super) width: usize,
    initial: Option<u32>,
}

impl<'k> Problem<'k> {
    /// `timed` must be in order of invocation; `initial` is the number of the initial state.
    pub(super) fn new(timed: &'k [Timed<u32>], hints: &'k [Hints], initial: Option<u32>) -> Problem<'k> {
        assert!(timed.is_sorted_by_key(|timed| timed.invoked), "calls come in order of invocation");
        let mut completions: Vec<u32> =
            (0..timed.len() as u32).filter(|&at| timed[at as usize].completed.is_some()).collect();
        completions.order_by_number(|&at| timed[at as usize].deadline());
        let avoided = completions.iter().map(|&at| &timed[at as usize]);
        let avoided = avoided.map(|timed| (hints[timed.call as usize].avoids, timed.deadline()));
        let mut problem = Problem {
            avoided_until: avoided.filter(|&(state, _)| state != NONE).collect(),
            timed,
            hints,
            width: width(timed, &completions),
            completions,
            classes: Vec::new(),
            needs: Vec::new(),
            makers: Vec::new(),
            needed_by_uncertain: Vec::new(),
            has_opaque: false,
            knows_needs: false,
            knows_makers: initial.is_some() && hints.iter().all(|call| call.is_read || call.makes != NONE),
            initial,
        };
        problem.has_opaque = problem.completions.iter().any(|&at| problem.hints(at).is_opaque());
        // A read with unknown outcome constrains nothing.
        let has_hints = |call: &Hints| call.is_read || !call.is_opaque();
        problem.knows_needs = !problem.has_opaque && hints.iter().all(has_hints);
        problem.classify();
        problem.count();
        problem
    }

    pub(super) fn hints(&self, at: u32) -> Hints {
        self.hints[self.timed[at as usize].call as usize]
    }

    /// A completed call that observed a state which no call makes. Then there is no valid order.
    pub(super) fn phantom(&self) -> Option<u32> {
        let is_phantom =
            |needs: u32| needs != NONE && self.makers[needs as usize] == 0 && Some(needs) != self.initial;
        let mut completions = self.completions.iter().copied().filter(|_| self.knows_makers);
        completions.find(|&at| is_phantom(self.hints(at).needs))
    }

    /// The origins of the calls with unknown outcome that may have been observed, in order of invocation. Any other one
    /// can be removed from every valid order: no call needs the state that it makes or avoids the state that it replaces, and the
    /// next call that changes the state overwrites it. Reads without a result constrain nothing.
    fn uncertain(&self) -> Vec<u32> {
        let is_open = |&at: &u32| self.timed[at as usize].completed.is_none() && !self.hints(at).is_read;
        let mut open: Vec<u32> = (0..self.timed.len() as u32).filter(is_open).collect();
        if self.knows_needs && !open.is_empty() {
            let needed = self.completions.iter().map(|&at| self.hints(at).needs);
            let observed = observed_states(needed, open.iter().map(|&at| self.hints(at)));
            open.retain(|&at| {
                let Hints { needs, makes, .. } = self.hints(at);
                let may_replace_avoided = match needs {
                    NONE => !self.avoided_until.is_empty(),
                    needs => self.avoided_until.contains_key(&needs),
                };
                makes == NONE || observed.contains(&makes) || may_replace_avoided
            });
        }
        open
    }

    fn classify(&mut self) {
        let mut class_of = HashMap::new();
        for origin in self.uncertain() {
            let Timed { call, invoked, .. } = self.timed[origin as usize];
            let class = *class_of.entry(call).or_insert_with(|| {
                self.classes.push(Class { call, hints: self.hints[call as usize], members: Vec::new() });
                self.classes.len() - 1
            });
            self.classes[class].members.push((invoked, origin));
        }
    }

    fn count(&mut self) {
        let numbers = self.hints.iter().flat_map(|hints| [hints.needs, hints.makes]);
        let last = numbers.filter(|&state| state != NONE).fold(self.initial.unwrap_or(0), u32::max);
        let states = last as usize + 1;
        (self.needs, self.makers, self.needed_by_uncertain) =
            (vec![0; states], vec![0; states], vec![false; states]);
        // `NONE` is in no table.
        let add = |table: &mut [u32], state: u32, calls: u32| {
            table.get_mut(state as usize).into_iter().for_each(|count| *count += calls);
        };
        for &at in &self.completions {
            let Hints { needs, makes, .. } = self.hints(at);
            add(&mut self.needs, needs, 1);
            add(&mut self.makers, makes, 1);
        }
        for Class { hints, members, .. } in &self.classes {
            add(&mut self.makers, hints.makes, members.len() as u32);
            if hints.needs != NONE {
                self.needed_by_uncertain[hints.needs as usize] = true;
            }
        }
    }
}

fn width(timed: &[Timed<u32>], completions: &[u32]) -> usize {
    let mut completions = completions.iter().map(|&at| timed[at as usize].deadline()).peekable();
    let (mut open, mut most) = (0, 0);
    for timed in timed.iter().filter(|timed| timed.completed.is_some()) {
        while completions.next_if(|&completed| completed < timed.invoked).is_some() {
            open -= 1;
        }
        open += 1;
        most = most.max(open);
    }
    most
}

/// The states that completed calls need, and the states that uncertain calls need to make one of these, and so on.
fn observed_states(needed: impl Iterator<Item = u32>, open: impl Iterator<Item = Hints>) -> HashSet<u32> {
    let mut needs_of_makers: HashMap<u32, Vec<u32>> = HashMap::new();
    let mut waiting: Vec<u32> = needed.collect();
    for Hints { needs, makes, .. } in open {
        if makes == NONE {
            waiting.push(needs);
        } else if needs != NONE {
            needs_of_makers.entry(makes).or_default().push(needs);
        }
    }
    let mut observed = HashSet::new();
    while let Some(state) = waiting.pop() {
        if state != NONE && observed.insert(state) {
            waiting.extend(needs_of_makers.get(&state).into_iter().flatten());
        }
    }
    observed
}
