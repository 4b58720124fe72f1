//! The values of a queue or a stack in which every value was inserted only once, with the calls of each value.
//!
//! Positions count only the events of these calls. A call from event `b` to event `d` takes effect in one of the gaps
//! `b..d`. Gap `g` is the time between event `g` and the next event.

use hashbrown::HashMap;
use hashbrown::hash_map::Entry;

use super::{CollectionCall, Timed};
use crate::history::Datum;
use crate::lists::sorted;
use crate::sorting::SharedSort;

/// No call.
pub(super) const NONE: u32 = u32::MAX;

/// The calls of one value.
#[derive(Debug, Clone, Copy)]
pub(super) struct Item {
    pub(super) put: u32,
    /// `NONE` if no call is known to have removed the value. It then counts as removed after the end of the history.
    pub(super) take: u32,
    /// When each call can have taken effect: a take not before its put, and a put not after its take.
    pub(super) put_begun: u32,
    pub(super) put_done: u32,
    pub(super) take_begun: u32,
    pub(super) take_done: u32,
}

impl Item {
    /// Whether the value is certainly in the collection during some gaps: its *zone*.
    pub(super) fn has_zone(&self) -> bool {
        self.put_done < self.take_begun
    }

    /// The put, and the take if there is one.
    pub(super) fn calls(&self) -> impl Iterator<Item = u32> {
        [self.put, self.take].into_iter().filter(|&at| at != NONE)
    }
}

/// All values that were certainly inserted or removed, and all other calls.
#[derive(Debug, Clone)]
pub(super) struct Items {
    pub(super) all: Vec<Item>,
    /// Completed takes that found the collection empty: begin, end, and call; in order of invocation.
    pub(super) empties: Vec<(u32, u32, u32)>,
    /// Takes with unknown outcome: begin and call; in order of invocation.
    pub(super) uncertain_takes: Vec<(u32, u32)>,
    /// The number of events. It is also the position after the last event.
    pub(super) end: u32,
}

impl Items {
    /// Groups the calls by value. `None` if a value was inserted twice, or `null` was inserted. `Err`: calls that
    /// contradict each other by their values alone, or because a value was removed before it was inserted.
    ///
    /// A value is left out if its insertion has an unknown outcome and no take returned it: an order with it is also
    /// valid without it.
    pub(super) fn of(timed: &[Timed<CollectionCall>]) -> Option<Result<Items, Vec<u32>>> {
        // The put and the take of each value, and further takes of the same value.
        let (mut pairs, mut rivals) = (Vec::new(), Vec::new());
        let mut numbers: HashMap<Datum, usize> = HashMap::new();
        for (timed, at) in timed.iter().zip(0..) {
            let (CollectionCall::Take(value), Some(_)) = (timed.call, timed.completed) else { continue };
            match numbers.entry(value) {
                _ if value.is_null() => {}
                Entry::Occupied(entry) => rivals.push((*entry.get(), at)),
                Entry::Vacant(entry) => {
                    entry.insert(pairs.len());
                    pairs.push((NONE, at));
                }
            }
        }
        for (timed, at) in timed.iter().zip(0..) {
            let CollectionCall::Put(value) = timed.call else { continue };
            match numbers.entry(value) {
                _ if value.is_null() => return None,
                Entry::Occupied(entry) if pairs[*entry.get()].0 != NONE => return None,
                Entry::Occupied(entry) => pairs[*entry.get()].0 = at,
                Entry::Vacant(entry) if timed.completed.is_some() => {
                    entry.insert(pairs.len());
                    pairs.push((at, NONE));
                }
                Entry::Vacant(_) => {}
            }
        }
        if let Some(&(_, take)) = pairs.iter().find(|&&(put, _)| put == NONE) {
            return Some(Err(vec![take]));
        }
        if let Some(&(item, rival)) = rivals.first() {
            let (put, take) = pairs[item];
            return Some(Err(sorted([put, take, rival])));
        }
        Some(Items::with_moments(timed, &pairs))
    }

    fn with_moments(timed: &[Timed<CollectionCall>], pairs: &[(u32, u32)]) -> Result<Items, Vec<u32>> {
        let (spans, end) = spans(timed);
        let mut items = Items {
            all: Vec::with_capacity(pairs.len()),
            empties: Vec::new(),
            uncertain_takes: Vec::new(),
            end,
        };
        for &(put, take) in pairs {
            let (put_begun, put_done) = spans[put as usize];
            let (take_begun, take_done) = spans.get(take as usize).copied().unwrap_or((end, end + 1));
            if take_done < put_begun {
                return Err(sorted([put, take]));
            }
            items.all.push(Item {
                put,
                take,
                put_begun,
                put_done: put_done.min(take_done),
                take_begun: take_begun.max(put_begun),
                take_done,
            });
        }
        for ((timed, &(begun, done)), at) in timed.iter().zip(&spans).zip(0..) {
            match (timed.call, timed.completed) {
                (CollectionCall::Take(value), Some(_)) if value.is_null() => {
                    items.empties.push((begun, done, at));
                }
                (CollectionCall::TakeUnknown, _) => items.uncertain_takes.push((begun, at)),
                _ => {}
            }
        }
        Ok(items)
    }

    /// For each gap, the number of `these` whose zone contains it.
    pub(super) fn coverage<'i>(&self, these: impl IntoIterator<Item = &'i Item>) -> Vec<i32> {
        let mut coverage = vec![0; self.end as usize + 1];
        for item in these {
            if item.has_zone() {
                coverage[item.put_done as usize] += 1;
                coverage[item.take_begun as usize] -= 1;
            }
        }
        let mut sum = 0;
        for count in &mut coverage {
            sum += *count;
            *count = sum;
        }
        coverage
    }
}

/// As few of `these` as possible whose zones together cover all gaps `from..to`; `None` if the zones do not cover them.
pub(super) fn cover<'i>(these: impl Iterator<Item = &'i Item>, from: u32, to: u32) -> Option<Vec<&'i Item>> {
    let touches =
        |item: &&Item| item.put_done < to && from < item.take_begun && item.put_done < item.take_begun;
    let mut sorted: Vec<&Item> = these.filter(touches).collect();
    sorted.order_by_number(|item| item.put_done);
    let mut waiting = sorted.into_iter().peekable();
    let (mut cover, mut reached) = (Vec::new(), from);
    while reached < to {
        let mut best: Option<&Item> = None;
        while let Some(item) = waiting.next_if(|item| item.put_done <= reached) {
            if best.is_none_or(|best| best.take_begun < item.take_begun) {
                best = Some(item);
            }
        }
        let best = best.filter(|best| best.take_begun > reached)?;
        reached = best.take_begun;
        cover.push(best);
    }
    Some(cover)
}

/// For each take that found the collection empty, the first gap in which this is possible: no zone contains it, and
/// `may_be` is true. Ordered by gap. `Err`: a take without such a gap, with the values that make it impossible; or with
/// `others`, the calls on which `may_be` depends.
pub(super) fn gaps(
    items: &Items,
    may_be: impl Fn(u32) -> bool,
    others: &[u32],
) -> Result<Vec<(u32, u32)>, Vec<u32>> {
    let taken = || items.all.iter().filter(|item| others.is_empty() || item.take != NONE);
    let mut next = items.coverage(taken());
    let mut allowed = items.end;
    for gap in (0..items.end).rev() {
        if next[gap as usize] == 0 && may_be(gap) {
            allowed = gap;
        }
        next[gap as usize] = allowed.cast_signed();
    }
    let mut gaps = Vec::with_capacity(items.empties.len());
    for &(begun, done, at) in &items.empties {
        let gap = next[begun as usize].cast_unsigned();
        if gap >= done {
            let covering = cover(taken(), begun, done);
            let core = covering.map(|items| items.into_iter().flat_map(Item::calls).collect());
            return Err(sorted(core.unwrap_or_else(|| others.to_vec()).into_iter().chain([at])));
        }
        gaps.push((gap, at));
    }
    gaps.sort_unstable();
    Ok(gaps)
}

/// The begin and the end of each call, counted in events of these calls, and the number of events. A call with unknown
/// outcome ends after all events.
fn spans(timed: &[Timed<CollectionCall>]) -> (Vec<(u32, u32)>, u32) {
    let mut events: Vec<(u32, u32, bool)> = Vec::with_capacity(2 * timed.len());
    for (timed, at) in timed.iter().zip(0..) {
        events.push((timed.invoked, at, false));
        events.extend(timed.completed.map(|completed| (completed, at, true)));
    }
    events.order_by_number(|&(position, ..)| position);
    let end = events.len() as u32;
    let mut spans = vec![(0, end); timed.len()];
    for ((_, at, is_end), position) in events.into_iter().zip(0..) {
        let span = &mut spans[at as usize];
        *if is_end { &mut span.1 } else { &mut span.0 } = position;
    }
    (spans, end)
}
