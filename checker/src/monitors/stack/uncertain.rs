//! Assigns pops with unknown outcome to values that must have been removed.
//!
//! Such a pop has no end, so only its begin matters, and an earlier pop is more useful. The earliest pop is
//! assigned to the value with the earliest deadline. These deadlines are only partly known, so the assignment is
//! a guess, which the monitor then checks.

use std::collections::BTreeMap;

use super::super::items::{Item, Items, NONE};
use crate::lists::sorted;
use crate::sorting::SharedSort;

/// Whether there is a value that these pops can have removed.
pub(super) fn can_matter(items: &Items) -> bool {
    !items.uncertain_takes.is_empty() && items.all.iter().any(|item| item.take == NONE)
}

/// Assigns the pops. `Err`: calls that show that there are too few pops.
pub(super) fn assign(items: &Items) -> Result<Items, Vec<u32>> {
    let mut with_assignment = items.clone();
    let mut due = due(items);
    due.order_by_number(|due| due.by);
    for (at, due_here) in due.iter().enumerate() {
        let Some(&(begun, take)) = items.uncertain_takes.get(at).filter(|&&(begun, _)| begun < due_here.by)
        else {
            return Err(too_few(items, &due[..=at], due_here.by));
        };
        let item = &mut with_assignment.all[due_here.item as usize];
        *item = Item { take, take_begun: begun.max(item.put_begun), take_done: items.end, ..*item };
    }
    Ok(with_assignment)
}

/// The pops that began before this position, and one value more that must be gone by then, each with the reason.
fn too_few(items: &Items, due: &[Due], by: u32) -> Vec<u32> {
    let begun = items.uncertain_takes.iter().filter(|&&(begun, _)| begun < by).map(|&(_, at)| at);
    let gone = due.iter().flat_map(|due| {
        let because = items.all.get(due.because as usize);
        let empty = because.is_none().then(|| due.because - items.all.len() as u32);
        let calls = because.into_iter().flat_map(Item::calls);
        calls
            .chain(empty.map(|number| items.empties[number as usize].2))
            .chain([items.all[due.item as usize].put])
    });
    sorted(gone.chain(begun))
}

/// The items as if every value without a known pop could disappear at any time after the first pop with unknown
/// outcome.
pub(super) fn released(items: &Items) -> Items {
    let mut released = items.clone();
    let first = items.uncertain_takes.first().map_or(items.end, |&(begun, _)| begun);
    for item in released.all.iter_mut().filter(|item| item.take == NONE) {
        item.take_begun = first.max(item.put_begun);
    }
    released
}

/// `core`, which has no valid order whatever these pops removed. If they could have removed one of its values, they are
/// added.
pub(super) fn with_uncertain_takes(items: &Items, core: Vec<u32>) -> Vec<u32> {
    let in_core = |at: u32| core.binary_search(&at).is_ok();
    let mut these = items.all.iter().filter(|item| in_core(item.put));
    match these.any(|item| item.take == NONE) {
        true => sorted(core.into_iter().chain(items.uncertain_takes.iter().map(|&(_, at)| at))),
        false => core,
    }
}

/// A value without a known pop that must be gone before a position. The reason is a value that was pushed earlier and
/// popped later, or a pop that found the stack empty; the position is where that pop ends.
struct Due {
    by: u32,
    item: u32,
    /// The item that proves it; from the number of items on, a pop that found the stack empty.
    because: u32,
}

fn due(items: &Items) -> Vec<Due> {
    let none = (u32::MAX, NONE);
    let mut empty_by = vec![none; items.end as usize + 1];
    for (&(begun, done, _), number) in items.empties.iter().zip(items.all.len() as u32..) {
        empty_by[begun as usize] = (done, number);
    }
    for position in (0..items.end as usize).rev() {
        empty_by[position] = empty_by[position].min(empty_by[position + 1]);
    }
    let numbers = || 0..items.all.len() as u32;
    let item = |number: u32| &items.all[number as usize];
    let mut left: Vec<u32> = numbers().filter(|&number| item(number).take == NONE).collect();
    left.order_by_number(|&number| item(number).put_begun);
    let mut below: Vec<u32> = numbers().filter(|&number| item(number).take != NONE).collect();
    below.order_by_number(|&number| item(number).put_done);
    let mut below = below.into_iter().peekable();
    let mut popped = SuffixMin::default();
    let mut due = Vec::new();
    for number in left {
        let Item { put_begun, put_done, .. } = *item(number);
        while let Some(below) = below.next_if(|&below| item(below).put_done < put_begun) {
            popped.insert(item(below).take_begun, (item(below).take_done, below));
        }
        let (by, because) = popped.min_from(put_done).min(empty_by[put_done as usize]);
        due.extend((because != NONE).then_some(Due { by, item: number, because }));
    }
    due
}

/// The minimum of all pairs that were inserted at a position or after it. Only pairs that can be a minimum are kept, so
/// they increase with their position.
#[derive(Default)]
struct SuffixMin(BTreeMap<u32, (u32, u32)>);

impl SuffixMin {
    fn insert(&mut self, position: u32, pair: (u32, u32)) {
        if self.min_from(position) > pair {
            while let Some((&before, _)) =
                self.0.range(..=position).next_back().filter(|(_, other)| **other >= pair)
            {
                self.0.remove(&before);
            }
            self.0.insert(position, pair);
        }
    }

    fn min_from(&self, position: u32) -> (u32, u32) {
        self.0.range(position..).next().map_or((u32::MAX, NONE), |(_, &pair)| pair)
    }
}
