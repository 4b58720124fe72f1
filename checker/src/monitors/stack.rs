//! The monitor for stacks in which no value was pushed twice.
//!
//! If the push and the pop of a value overlap in time, they can take effect directly after one another and disturb no
//! other call. Every other value has a *zone*, from the end of its push to the begin of its pop, in which it is
//! certainly on the stack.
//!
//! In a gap that no zone contains, the stack can be empty: a value that some order keeps there can as well be pushed
//! later or popped earlier. These gaps split the history into *parts*. Within a part the stack is never empty, so one
//! value is at the bottom all the time. Its push began before the part, and its pop ends after the part. Any value with
//! this property can be the bottom. Without it, the part splits into smaller parts. A part without such a value has no
//! valid order.
//!
//! Pops with unknown outcome are assigned to values that must have been removed; see `uncertain`. If this fails,
//! the history is invalid only if there are too few such pops, or if no assignment could help. Otherwise the search
//! decides.

mod parts;
mod uncertain;

use super::items::{Item, Items, NONE, gaps};
use super::{CollectionCall, Decision, Timed};
use crate::lists::sorted;
use crate::sorting::SharedSort;
use parts::{Part, Parts};

/// Decides a stack. `None` if a value was pushed twice, or `null` was pushed, or if the result depends on which values
/// were removed by pops with unknown outcome.
pub(crate) fn decide_stack(timed: &[Timed<CollectionCall>]) -> Option<Decision> {
    let decided = match Items::of(timed)? {
        Err(core) => Err(core),
        Ok(items) if uncertain::can_matter(&items) => decide_with_uncertain_pops(&items)?,
        Ok(items) => order(&items),
    };
    Some(decided.map_or_else(Decision::Violation, Decision::Linearizable))
}

fn decide_with_uncertain_pops(items: &Items) -> Option<Result<Vec<u32>, Vec<u32>>> {
    let with_assignment = match uncertain::assign(items) {
        Ok(with_assignment) => with_assignment,
        Err(core) => return Some(Err(core)),
    };
    if let Ok(order) = order(&with_assignment) {
        return Some(Ok(order));
    }
    let core = order(&uncertain::released(items)).err()?;
    Some(Err(uncertain::with_uncertain_takes(items, core)))
}

/// The kind of a call. Within one gap, calls take effect in the order of their kinds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Pop,
    Empty,
    Push,
    /// A push directly followed by its pop.
    Both,
}

/// The calls with their gaps. Calls with the same gap and kind are already in order.
type Places = Vec<(u32, Kind, u32)>;

/// `Err`: a few calls that have no valid order.
fn order(items: &Items) -> Result<Vec<u32>, Vec<u32>> {
    let empties = gaps(items, |_| true, &[])?;
    let mut places: Places = Vec::with_capacity(2 * items.all.len() + empties.len());
    place_parts(items, &mut places)?;
    places.extend(empties.into_iter().map(|(gap, at)| (gap, Kind::Empty, at)));
    for item in items.all.iter().filter(|item| !item.has_zone()) {
        let gap = item.put_begun.max(item.take_begun);
        places.extend(item.calls().map(|at| (gap, Kind::Both, at)));
    }
    places.order_by_number(|&(gap, kind, _)| u64::from(gap) << 2 | kind as u64);
    Ok(places.into_iter().map(|(_, _, at)| at).collect())
}

enum Task {
    Split(Part),
    /// The pop of this item, in this gap.
    Pop(u32, u32),
}

fn place_parts(items: &Items, places: &mut Places) -> Result<(), Vec<u32>> {
    let mut parts = Parts::new(items);
    let mut tasks: Vec<Task> = parts.first().into_iter().rev().map(Task::Split).collect();
    while let Some(task) = tasks.pop() {
        let part = match task {
            Task::Split(part) => part,
            Task::Pop(item, gap) => {
                let take = items.all[item as usize].take;
                places.extend((take != NONE).then_some((gap, Kind::Pop, take)));
                continue;
            }
        };
        let Some(bottom) = parts.remove_bottom(&part) else {
            return Err(sorted(parts.chain(&part).into_iter().flat_map(Item::calls)));
        };
        for item in bottom {
            places.push((part.start - 1, Kind::Push, items.all[item as usize].put));
            tasks.push(Task::Pop(item, part.end));
        }
        let start = tasks.len();
        parts.cut(&part, |part| tasks.push(Task::Split(part)));
        tasks[start..].reverse();
    }
    Ok(())
}
