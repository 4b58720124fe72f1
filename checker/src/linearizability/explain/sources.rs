//! Finds the calls that may have produced the state that a call observed.
//!
//! If a write completed before another write was invoked, a call that was invoked after both had completed cannot have
//! observed the first one. So even for a value that is written again and again, each read has only a few possible
//! sources. All other writes can be left out without turning the read into a phantom read.

use hashbrown::HashMap;

use super::any_key::AnyKey;
use crate::monitors::Timed;
use crate::sorting::SharedSort;

/// All calls that make a state, by state.
pub(super) struct Sources {
    makers: HashMap<u32, Makers>,
    /// The makers of all states together.
    any: Makers,
    /// The completed calls that need each state, in order of invocation.
    observers: HashMap<u32, Vec<usize>>,
    /// The completion of each of these calls in ascending order, with the latest invocation up to there.
    over: Vec<(u32, u32)>,
    initial: Option<u32>,
}

/// The calls that make one state, in order of invocation.
#[derive(Default)]
struct Makers {
    completed: Vec<usize>,
    /// The latest completion up to each completed call.
    latest: Vec<u32>,
    /// The calls with unknown outcome.
    open: Vec<usize>,
}

impl Makers {
    fn add(&mut self, at: usize, completed: Option<u32>) {
        let Some(completed) = completed else { return self.open.push(at) };
        self.latest.push(self.latest.last().map_or(completed, |&latest| latest.max(completed)));
        self.completed.push(at);
    }

    /// The makers whose state the call `at` may have seen. Those that completed before `overwritten_before` were overwritten.
    fn visible(&self, timed: &[Timed<()>], at: usize, overwritten_before: u32) -> Vec<usize> {
        let places = (0..began(timed, &self.completed, at)).rev();
        let completed = places.take_while(|&place| self.latest[place] >= overwritten_before);
        let completed = completed.map(|place| self.completed[place]);
        let completed = completed.filter(|&maker| timed[maker].deadline() >= overwritten_before);
        let open = self.open[..began(timed, &self.open, at)].iter().copied();
        completed.chain(open).filter(|&maker| maker != at).collect()
    }
}

/// How many of these calls were invoked before the call `at` completed.
fn began(timed: &[Timed<()>], calls: &[usize], at: usize) -> usize {
    calls.partition_point(|&other| timed[other].invoked < timed[at].deadline())
}

impl Sources {
    /// `None` if the model does not say what some call makes, or what some read observed.
    pub(super) fn of(key: &AnyKey<'_, '_>) -> Option<Sources> {
        let mut sources = Sources {
            makers: HashMap::new(),
            any: Makers::default(),
            observers: HashMap::new(),
            over: Vec::new(),
            initial: Some(key.initial?),
        };
        for (at, timed) in key.timed.iter().enumerate() {
            if let Some(needed) = key.calls.needs(at).filter(|_| timed.completed.is_some()) {
                sources.observers.entry(needed).or_default().push(at);
            }
            let Some(made) = key.calls.makes(at) else {
                let says_what =
                    timed.completed.is_none() || key.calls.needs(at).or(key.calls.avoids(at)).is_some();
                if key.calls.is_read(at) && says_what {
                    continue;
                }
                return None;
            };
            sources.makers.entry(made).or_default().add(at, timed.completed);
            sources.any.add(at, timed.completed);
            sources.over.extend(timed.completed.map(|completed| (completed, timed.invoked)));
        }
        sources.over.order();
        let mut latest = 0;
        for (_, invoked) in &mut sources.over {
            latest = latest.max(*invoked);
            *invoked = latest;
        }
        Some(sources)
    }

    /// All calls whose state the call at `at` may have observed. If there is none, the closest one: the last that was
    /// invoked before the call completed, or else the first of all. Without it the call would look like a phantom read,
    /// which is another anomaly.
    pub(super) fn of_call(&self, key: &AnyKey<'_, '_>, at: usize) -> Vec<usize> {
        let (timed, own) = (&key.timed, &key.timed[at]);
        let before = self.over.partition_point(|&(completed, _)| completed < own.invoked);
        let last_over = before.checked_sub(1).map(|last| self.over[last].1);
        if let Some(avoided) = key.calls.avoids(at) {
            return self.enclosing(timed, at, avoided).unwrap_or_else(|| {
                let mut visible = self.any.visible(timed, at, last_over.unwrap_or(0));
                visible.retain(|&maker| key.calls.makes(maker) != Some(avoided));
                visible
            });
        }
        let Some((needed, makers)) =
            key.calls.needs(at).and_then(|needed| self.makers.get_key_value(&needed))
        else {
            return Vec::new();
        };
        let is_first = self.initial == Some(*needed) && last_over.is_none();
        let mut sources = makers.visible(timed, at, last_over.unwrap_or(0));
        if sources.is_empty() && !is_first {
            let closest =
                began(timed, &makers.completed, at).checked_sub(1).map(|last| makers.completed[last]);
            let first = makers.completed.first().or(makers.open.first()).copied();
            sources.extend(closest.or(first).filter(|&maker| maker != at));
        }
        sources
    }

    /// The only write of a state before the call `at`, and a read of that state after it. These two prove that no other write can explain
    /// a call that avoids the state.
    fn enclosing(&self, timed: &[Timed<()>], at: usize, state: u32) -> Option<Vec<usize>> {
        let makers =
            self.makers.get(&state).filter(|makers| makers.open.is_empty() && self.initial != Some(state))?;
        let &[maker] = &makers.completed[..] else { return None };
        let observers = self.observers.get(&state)?;
        let &later = observers.get(began(timed, observers, at))?;
        (timed[maker].deadline() < timed[at].invoked).then(|| vec![maker, later])
    }
}
