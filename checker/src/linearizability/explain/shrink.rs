//! Finds a small counterexample: a few operations of a key that are not linearizable by themselves.
//!
//! It starts with a part of the history that fails, and then reduces it by delta debugging (Zeller & Hildebrandt 2002).
//! Not every operation can be left out. A valid order of the whole history must remain valid for the rest. Otherwise
//! the rest could fail for a reason that the history does not have. There are three rules:
//!
//! - *Sources*: if the model has the hints `needs` and `makes`, an operation is left out together with all operations
//!   that may have observed its state (`sources`).
//! - *Values*: if the object is a collection, a value is left out together with all operations that insert or remove
//!   it, and it disappears from the results of reads. A removal with an unknown result stays as long as it may have
//!   removed one of the remaining values.
//! - *Reads*: of all other objects, only reads can be left out.

use hashbrown::HashMap;

use super::super::search::{Bounds, SearchEnd};
use super::any_key::{AnyKey, Part};
use super::sources::Sources;
use crate::history::Datum;
use crate::lists::sorted;
use crate::models::ElementEffect::{Insert, Observe, Opaque, Remove, RemoveUnknown};
use crate::monitors::{Decision, Timed};
use crate::sorting::SharedSort;

/// The maximum number of steps of all searches together, and of operations that were examined. Both are a few seconds
/// of work.
const STEPS_MAX: u64 = 8_000_000;
const EXAMINED_MAX: usize = 24_000_000;

/// The first stretch of the history that is tried has this many completed operations, and each further stretch has this
/// many times more.
const STRETCH: usize = 8;
const STRETCH_GROWTH: usize = 8;

/// Results are cached only for subsets with at most this many operations.
const REMEMBERED_MAX: usize = 256;

/// From this many operations on, a monitor is tried before the search. For fewer operations, the search is faster.
const MONITORED_MIN: usize = 2000;

/// A search that needs more steps than this is given up if a monitor can decide. With many operations of unknown outcome, the
/// number of steps is exponential.
const QUICK_STEPS: u64 = 10_000;

/// A part of a key's history that is not linearizable.
pub(super) struct Shrunk<'k> {
    /// The indices of its operations, in order of invocation.
    pub(super) kept: Vec<usize>,
    /// The same operations as calls, without the values that were left out.
    pub(super) calls: Box<dyn Part + 'k>,
    /// The operation after whose completion there is no valid order.
    pub(super) culprit: usize,
    /// The longest valid order that the search met, as indices into `kept`; empty for a long history.
    pub(super) order: Vec<usize>,
    /// The remaining values of a collection, and whether reads returned other values that are not shown.
    pub(super) values: Vec<Datum>,
    pub(super) has_hidden_values: bool,
    /// Whether each operation is proven to be necessary: without it and the operations that depend on it, the rest is
    /// linearizable.
    pub(super) minimal: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Subset {
    pub(super) kept: Vec<usize>,
    /// The remaining values of a collection, in ascending order; empty for other objects.
    pub(super) values: Vec<Datum>,
    /// Completions after this position are ignored.
    pub(super) end: u32,
}

enum Rule {
    Sources(Sources),
    Values,
    Reads,
}

/// The unit that can be left out.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Item {
    Call(usize),
    Value(Datum),
}

struct Shrink<'k, 'l> {
    key: &'k AnyKey<'k, 'k>,
    timed: &'k [Timed<()>],
    rule: Rule,
    memory_bytes: usize,
    out_of_time: &'l dyn Fn() -> bool,
    steps: u64,
    examined: usize,
    /// A cache of the sources of each operation.
    sources: HashMap<usize, Vec<usize>>,
    /// A cache of the results. Different steps often lead to the same subset.
    tried: HashMap<Subset, bool>,
}

/// Shrinks a key that is not linearizable, but of which `rank` completed operations can be ordered. `core` are a few
/// operations that are not linearizable by themselves, if they are known.
pub(super) fn shrink<'k>(
    key: &'k AnyKey<'k, 'k>,
    (core, rank): (Option<&[u32]>, usize),
    memory_bytes: Option<usize>,
    out_of_time: &dyn Fn() -> bool,
) -> Shrunk<'k> {
    let (timed, rule) = (&key.timed, Rule::of(key));
    let sources = HashMap::new();
    let tried = HashMap::new();
    let memory_bytes = memory_bytes.unwrap_or(usize::MAX);
    let mut shrink =
        Shrink { key, timed, rule, memory_bytes, out_of_time, steps: 0, examined: 0, sources, tried };
    let mut subset = shrink.start(core, rank);
    let mut minimal = shrink.drop_items(&mut subset);
    if matches!(shrink.rule, Rule::Values) && subset.end != u32::MAX {
        // Include all later operations on the remaining values.
        subset = shrink.with_values(subset.values, &subset.kept);
        minimal = shrink.drop_items(&mut subset);
    }
    // If only reads can be left out, it is not known whether the other operations are necessary.
    let minimal = minimal && !matches!(shrink.rule, Rule::Reads) && shrink.each_is_needed(&subset);
    let culprit = shrink.culprit(&subset);
    let calls = shrink.calls(&subset);
    let order = match shrink.search(&*calls, STEPS_MAX) {
        SearchEnd::NoOrder { order, .. } => order.into_iter().map(|place| place as usize).collect(),
        SearchEnd::Linearized(_) | SearchEnd::GaveUp { .. } => Vec::new(),
    };
    let has_hidden_values = subset.kept.iter().enumerate().any(|(place, &at)| calls.differs(place, at));
    Shrunk { calls, kept: subset.kept, culprit, order, values: subset.values, has_hidden_values, minimal }
}

impl Rule {
    fn of(key: &AnyKey<'_, '_>) -> Rule {
        if let Some(sources) = Sources::of(key) {
            return Rule::Sources(sources);
        }
        let is_whole = |at| key.calls.element_effect(at) == Opaque;
        if (0..key.timed.len()).any(is_whole) { Rule::Reads } else { Rule::Values }
    }
}

impl<'k> Shrink<'k, '_> {
    /// A first subset that fails. A smaller one saves work.
    fn start(&mut self, core: Option<&[u32]>, rank: usize) -> Subset {
        if let Some(core) = core {
            let core: Vec<usize> = core.iter().map(|&at| at as usize).collect();
            let subset = self.closure(&core);
            if self.fails(&subset) == Some(true) {
                return subset;
            }
        }
        let completions = self.completions(0..self.timed.len());
        if matches!(self.rule, Rule::Sources(_))
            && let Some(subset) = self.stretch(&completions, rank)
        {
            return subset;
        }
        let prefix = |shrink: &Self, place: usize| shrink.prefix(completions[place]);
        let end = self.first_failing(completions.len(), rank, prefix);
        self.prefix(completions[end])
    }

    /// These calls, with all calls that must be kept together with them.
    fn closure(&mut self, calls: &[usize]) -> Subset {
        match self.rule {
            Rule::Sources(_) => {
                let mut is_kept = vec![false; self.timed.len()];
                let mut waiting = calls.to_vec();
                while let Some(at) = waiting.pop() {
                    if !std::mem::replace(&mut is_kept[at], true) {
                        waiting.extend_from_slice(self.sources(at));
                    }
                }
                let kept = (0..is_kept.len()).filter(|&at| is_kept[at]).collect();
                Subset { kept, values: Vec::new(), end: u32::MAX }
            }
            Rule::Values => {
                let values = sorted(calls.iter().flat_map(|&at| self.values_of(at)));
                self.with_values(values, calls)
            }
            Rule::Reads => Subset { kept: calls.to_vec(), values: Vec::new(), end: u32::MAX },
        }
    }

    /// All operations that insert or remove these values, and the reads among `calls`.
    fn with_values(&self, values: Vec<Datum>, calls: &[usize]) -> Subset {
        let reads = sorted(calls.iter().copied());
        let mut subset = Subset { kept: Vec::new(), values, end: u32::MAX };
        subset.kept = (0..self.timed.len())
            .filter(|&at| match self.key.calls.element_effect(at) {
                Insert(value) | Remove(value) => subset.values.binary_search(&value).is_ok(),
                Observe(_) => reads.binary_search(&at).is_ok(),
                RemoveUnknown | Opaque => true,
            })
            .collect();
        self.drop_unknown_takes(&mut subset);
        subset
    }

    fn sources(&mut self, at: usize) -> &[usize] {
        let Rule::Sources(sources) = &self.rule else {
            return &[];
        };
        self.sources.entry(at).or_insert_with(|| sources.of_call(self.key, at))
    }

    fn values_of(&self, at: usize) -> Vec<Datum> {
        match self.key.calls.element_effect(at) {
            Insert(value) | Remove(value) => vec![value],
            Observe(values) => values,
            RemoveUnknown | Opaque => Vec::new(),
        }
    }

    /// A stretch of the history that fails, around the position where the search stopped. Each attempt is longer;
    /// `None` if the whole history was tried.
    fn stretch(&mut self, completions: &[usize], rank: usize) -> Option<Subset> {
        let (mut before, mut ahead) = (STRETCH, 1);
        while !self.is_spent() {
            let end = (rank + ahead).min(completions.len());
            let start = rank.saturating_sub(before);
            let from = completions.get(start).map_or(0, |&first| self.timed[first].invoked);
            let last = self.timed[completions[end - 1]].deadline();
            let is_near = |timed: &Timed<()>| {
                timed.invoked < last && timed.completed.is_some_and(|completed| completed >= from)
            };
            let calls: Vec<usize> = (0..self.timed.len()).filter(|&at| is_near(&self.timed[at])).collect();
            let subset = self.closure(&calls);
            if self.fails(&subset) == Some(true) {
                return Some(subset);
            }
            if start == 0 && end == completions.len() {
                return None;
            }
            before *= STRETCH_GROWTH;
            ahead *= STRETCH_GROWTH;
        }
        None
    }

    /// The first of `count` parts that fails. Each contains the parts before it. The last one fails, and the first `ordered`
    /// do not. The search takes doubling steps, followed by bisection.
    fn first_failing(
        &mut self,
        count: usize,
        mut ordered: usize,
        part: impl Fn(&Self, usize) -> Subset,
    ) -> usize {
        let mut stride = 1;
        let mut failing = loop {
            let end = (ordered + stride).min(count);
            if end == count || self.fails(&part(self, end - 1)) == Some(true) {
                break end;
            }
            ordered = end;
            stride *= 2;
        };
        while ordered + 1 < failing {
            let middle = ordered.midpoint(failing);
            match self.fails(&part(self, middle - 1)) {
                Some(true) => failing = middle,
                Some(false) | None => ordered = middle,
            }
        }
        failing - 1
    }

    /// The completed operations among these, in order of completion.
    fn completions(&self, calls: impl Iterator<Item = usize>) -> Vec<usize> {
        let mut completions: Vec<_> = calls.filter_map(|at| Some((self.timed[at].completed?, at))).collect();
        completions.order();
        completions.into_iter().map(|(_, at)| at).collect()
    }

    /// The part of the history up to the completion of `last`.
    fn prefix(&self, last: usize) -> Subset {
        let end = self.timed[last].deadline();
        let began = |&at: &usize| {
            let timed = &self.timed[at];
            // A pending read has no result yet.
            timed.invoked < end && (timed.deadline() <= end || !self.key.calls.is_read(at))
        };
        let kept: Vec<usize> = (0..self.timed.len()).filter(began).collect();
        let has_values = matches!(self.rule, Rule::Values);
        let values = sorted(kept.iter().filter(|_| has_values).flat_map(|&at| self.values_of(at)));
        Subset { kept, values, end }
    }

    fn calls(&self, subset: &Subset) -> Box<dyn Part + 'k> {
        self.key.calls.part(subset, matches!(self.rule, Rule::Values))
    }

    /// Whether the subset is not linearizable; `None` if a limit was reached.
    fn fails(&mut self, subset: &Subset) -> Option<bool> {
        if let Some(&fails) = self.tried.get(subset) {
            return Some(fails);
        }
        let fails = self.has_no_order(subset)?;
        if subset.kept.len() <= REMEMBERED_MAX {
            self.tried.insert(subset.clone(), fails);
        }
        Some(fails)
    }

    fn has_no_order(&mut self, subset: &Subset) -> Option<bool> {
        self.examined += subset.kept.len();
        let calls = self.calls(subset);
        if subset.kept.len() >= MONITORED_MIN
            && let Some(decision) = calls.decide()
        {
            return Some(matches!(decision, Decision::Violation(_)));
        }
        let has_no_order = |end| match end {
            SearchEnd::NoOrder { .. } => Some(true),
            SearchEnd::Linearized(_) => Some(false),
            SearchEnd::GaveUp { .. } => None,
        };
        has_no_order(self.search(&*calls, QUICK_STEPS)).or_else(|| match calls.decide() {
            Some(decision) => Some(matches!(decision, Decision::Violation(_))),
            None => has_no_order(self.search(&*calls, STEPS_MAX)),
        })
    }

    fn search(&mut self, calls: &dyn Part, steps: u64) -> SearchEnd {
        let bounds = Bounds {
            out_of_time: self.out_of_time,
            memory_bytes: self.memory_bytes,
            steps: steps.min(STEPS_MAX.saturating_sub(self.steps)),
        };
        let (found, steps) = calls.search(&bounds);
        self.steps += steps;
        found
    }

    fn is_spent(&self) -> bool {
        self.steps >= STEPS_MAX || self.examined >= EXAMINED_MAX || (self.out_of_time)()
    }

    /// Leaves out chunks of items, halving their size, until no single item can be left out. Returns false if a limit
    /// was reached before.
    fn drop_items(&mut self, subset: &mut Subset) -> bool {
        let mut size = self.items(subset).len().div_ceil(2);
        while size > 0 {
            let (mut items, mut start, mut has_dropped) = (self.items(subset), 0, false);
            while start < items.len() {
                if self.is_spent() {
                    return false;
                }
                let rest = self.without(subset, &items[start..items.len().min(start + size)]);
                if !rest.kept.is_empty() && self.fails(&rest) == Some(true) {
                    *subset = rest;
                    items = self.items(subset);
                    has_dropped = true;
                } else {
                    start += size;
                }
            }
            if size > 1 || !has_dropped {
                size /= 2;
            }
        }
        true
    }

    /// Whether the rest is linearizable without any single item. Operations that no rule can leave out are tried one by
    /// one.
    fn each_is_needed(&mut self, subset: &Subset) -> bool {
        let items = self.items(subset);
        let is_optional = |&at: &usize| {
            let timed = &self.timed[at];
            // An operation with unknown outcome is included only because it might have explained the results.
            timed.completed.is_none() || timed.completed > Some(subset.end)
        };
        let is_covered = |at: &usize| {
            items.contains(&Item::Call(*at))
                || self.values_of(*at).iter().any(|value| items.contains(&Item::Value(*value)))
        };
        let others: Vec<usize> =
            subset.kept.iter().copied().filter(|at| !is_optional(at) && !is_covered(at)).collect();
        let mut rests: Vec<Subset> = items.iter().map(|item| self.without(subset, &[*item])).collect();
        rests.extend(others.into_iter().map(|other| {
            let kept = subset.kept.iter().copied().filter(|&at| at != other).collect();
            Subset { kept, ..subset.clone() }
        }));
        rests.iter().all(|rest| self.fails(rest) == Some(false)) && self.fails(subset) == Some(true)
    }

    /// The items that can be left out.
    fn items(&self, subset: &Subset) -> Vec<Item> {
        let calls = subset.kept.iter().copied().filter(|&at| match self.rule {
            Rule::Sources(_) => true,
            Rule::Values => {
                matches!(self.key.calls.element_effect(at), Observe(_))
            }
            Rule::Reads => self.key.calls.is_read(at),
        });
        subset.values.iter().map(|&value| Item::Value(value)).chain(calls.map(Item::Call)).collect()
    }

    /// The subset without these items, and without all operations that depend on them.
    fn without(&mut self, subset: &Subset, items: &[Item]) -> Subset {
        self.examined += subset.kept.len();
        let mut calls: Vec<usize> = Vec::new();
        let mut values: Vec<Datum> = Vec::new();
        for item in items {
            match *item {
                Item::Call(at) => calls.push(at),
                Item::Value(value) => values.push(value),
            }
        }
        calls.sort_unstable();
        values.sort_unstable();
        let mut rest = subset.clone();
        rest.values.retain(|value| values.binary_search(value).is_err());
        rest.kept.retain(|&at| match self.key.calls.element_effect(at) {
            Insert(value) | Remove(value) => values.binary_search(&value).is_err(),
            Observe(_) | RemoveUnknown | Opaque => calls.binary_search(&at).is_err(),
        });
        match self.rule {
            Rule::Sources(_) => self.drop_orphans(&mut rest),
            Rule::Values => self.drop_unknown_takes(&mut rest),
            Rule::Reads => {}
        }
        rest
    }

    /// Removes all operations that may have observed the state of a removed operation, repeatedly.
    fn drop_orphans(&mut self, subset: &mut Subset) {
        loop {
            let kept = subset.kept.clone();
            subset.kept.retain(|&at| {
                let sources = self.sources(at);
                sources.iter().all(|source| kept.binary_search(source).is_ok())
            });
            if subset.kept.len() == kept.len() {
                return;
            }
        }
    }

    /// Removes takes with an unknown result if they cannot have removed any remaining value.
    fn drop_unknown_takes(&self, subset: &mut Subset) {
        let mut put_more_often: HashMap<Datum, i64> = HashMap::new();
        for &at in &subset.kept {
            match self.key.calls.element_effect(at) {
                Insert(value) => *put_more_often.entry(value).or_default() += 1,
                Remove(value) => *put_more_often.entry(value).or_default() -= 1,
                Observe(_) | RemoveUnknown | Opaque => {}
            }
        }
        if put_more_often.values().all(|&more| more <= 0) {
            subset.kept.retain(|&at| self.key.calls.element_effect(at) != RemoveUnknown);
        }
    }

    /// The first completion after which the subset has no valid order.
    fn culprit(&mut self, subset: &Subset) -> usize {
        let kept = subset.kept.iter().copied().filter(|&at| self.timed[at].deadline() <= subset.end);
        let completions = self.completions(kept);
        let part = |shrink: &Self, place: usize| {
            let end = shrink.timed[completions[place]].deadline();
            Subset { end, ..subset.clone() }
        };
        let place = self.first_failing(completions.len(), 0, part);
        completions[place]
    }
}
