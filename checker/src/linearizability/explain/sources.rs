//! Finds the calls that may have produced the state that a call observed.
//!
//! If a write completed before another write was invoked, a call that was invoked after both had completed cannot have
//! observed the first one. So even for a value that is written again and again, each read has only a few possible
//! sources. All other writes can be left out without turning the read into a phantom read.

use hashbrown::HashMap;

use super::any_key::AnyKey;
use crate::sorting::SharedSort;

/// All calls that make a state, by state.
pub(super) struct Sources {
    makers: HashMap<u32, Makers>,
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

impl Sources {
    /// `None` if the model does not say what some call makes, or what some read observed.
    pub(super) fn of(key: &AnyKey<'_, '_>) -> Option<Sources> {
        let mut sources = Sources { makers: HashMap::new(), over: Vec::new(), initial: Some(key.initial?) };
        for (at, timed) in key.timed.iter().enumerate() {
            let Some(made) = key.calls.makes(at) else {
                let says_what = timed.completed.is_none() || key.calls.needs(at).is_some();
                if key.calls.is_read(at) && says_what {
                    continue;
                }
                return None;
            };
            let makers = sources.makers.entry(made).or_default();
            match timed.completed {
                Some(completed) => {
                    let latest = makers.latest.last().map_or(completed, |&latest| latest.max(completed));
                    makers.completed.push(at);
                    makers.latest.push(latest);
                    sources.over.push((completed, timed.invoked));
                }
                None => makers.open.push(at),
            }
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
        let Some(needed) = key.calls.needs(at) else {
            return Vec::new();
        };
        let before = self.over.partition_point(|&(completed, _)| completed < own.invoked);
        let last_over = before.checked_sub(1).map(|last| self.over[last].1);
        let is_first = self.initial == Some(needed) && last_over.is_none();
        let Some(makers) = self.makers.get(&needed) else {
            return Vec::new();
        };
        let began = |of: &[usize]| of.partition_point(|&other| timed[other].invoked < own.deadline());
        let overwritten_before = last_over.unwrap_or(0);
        let count = began(&makers.completed);
        let mut sources: Vec<usize> = Vec::new();
        for place in (0..count).rev() {
            if makers.latest[place] < overwritten_before {
                break;
            }
            let maker = makers.completed[place];
            if maker != at && timed[maker].deadline() >= overwritten_before {
                sources.push(maker);
            }
        }
        sources.extend(makers.open[..began(&makers.open)].iter().filter(|&&maker| maker != at));
        if sources.is_empty() && !is_first {
            let closest = count.checked_sub(1).map(|last| makers.completed[last]);
            let first = makers.completed.first().or(makers.open.first()).copied();
            sources.extend(closest.or(first).filter(|&maker| maker != at));
        }
        sources
    }
}
