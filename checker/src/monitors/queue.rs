//! The monitor for queues in which no value was enqueued twice.
//!
//! Values leave a queue in the order in which they entered it. So value `a` comes before value `b` if `a` was enqueued
//! before `b` in real time, or dequeued before `b`. If no two values each come before the other, there is an order:
//! repeatedly take a value that no other value must precede. A dequeue that found the queue empty needs a gap that no
//! zone contains. Such gaps split the history into independent pieces. (The patterns are those of Bouajjani, Emmi, Enea
//! & Hamza 2015.)
//!
//! Dequeues with unknown outcome are assigned to values that must have been removed, although no dequeue is known to have
//! returned them. Such a dequeue has no end, so only its begin matters. A value must be removed before the first dequeue of
//! a value that was enqueued later ends, and before the queue can be empty. An assignment exists iff at every position at
//! least as many of these dequeues have begun as values must be gone (Hall's theorem). The earliest dequeue is assigned to
//! the value with the earliest deadline.

use super::items::{Item, Items, NONE, gaps};
use super::segment_tree::SegmentTree;
use super::{CollectionCall, Decision, Timed};
use crate::lists::sorted;
use crate::sorting::SharedSort;

/// Decides a queue. `None` if a value was enqueued twice, or `null` was enqueued.
pub(crate) fn decide_queue(timed: &[Timed<CollectionCall>]) -> Option<Decision> {
    let decided = Items::of(timed)?.and_then(|mut items| {
        let gaps = match items.uncertain_takes.is_empty() || items.all.iter().all(|item| item.take != NONE) {
            true => gaps(&items, |_| true, &[])?,
            false => assign_uncertain_takes(&mut items)?,
        };
        order(&items, &gaps)
    });
    Some(decided.map_or_else(Decision::Violation, Decision::Linearizable))
}

/// A valid order in which each call of `gaps` takes effect in its gap. `Err`: the calls of two values that each come
/// before the other.
fn order(items: &Items, gaps: &[(u32, u32)]) -> Result<Vec<u32>, Vec<u32>> {
    let piece = |item: &Item| gaps.partition_point(|&(gap, _)| gap < item.put_done) as u32;
    let mut pieces: Vec<(u32, u32)> =
        (items.all.iter().zip(0..)).map(|(item, number)| (piece(item), number)).collect();
    pieces.sort_unstable();
    let mut order = Vec::with_capacity(2 * pieces.len() + gaps.len());
    let mut cut = 0;
    for piece in pieces.chunk_by(|one, other| one.0 == other.0) {
        let start = piece[0].0 as usize;
        order.extend(gaps[cut..start].iter().map(|&(_, at)| at));
        cut = start;
        let these: Vec<&Item> = piece.iter().map(|&(_, number)| &items.all[number as usize]).collect();
        let from = start.checked_sub(1).map_or(0, |last| gaps[last].0);
        push_calls(&mut order, &in_turn(&these)?, from);
    }
    order.extend(gaps[cut..].iter().map(|&(_, at)| at));
    Ok(order)
}

/// Adds the calls of these values, each as early as possible, but not before the gap `from`.
fn push_calls(order: &mut Vec<u32>, queued: &[&Item], from: u32) {
    let mut calls = Vec::with_capacity(2 * queued.len());
    let (mut put, mut taken) = (from, from);
    for item in queued {
        put = put.max(item.put_begun);
        taken = taken.max(put).max(item.take_begun);
        calls.push((put, false, item.put));
        if item.take != NONE {
            calls.push((taken, true, item.take));
        }
    }
    calls.order_by_number(|&(gap, is_take, _)| u64::from(gap) << 1 | u64::from(is_take));
    order.extend(calls.into_iter().map(|(_, _, at)| at));
}

/// The values in the order in which they pass through the queue. `Err`: the calls of two values that each come before
/// the other.
///
/// A value can be next if its put began before the first of the other puts ended, and its take before the first of the
/// other takes ended.
fn in_turn<'i>(items: &[&'i Item]) -> Result<Vec<&'i Item>, Vec<u32>> {
    let by = |key: fn(&Item) -> u32| {
        let mut numbers: Vec<(u32, u32)> = items.iter().zip(0..).map(|(item, at)| (key(item), at)).collect();
        numbers.sort_unstable();
        numbers
    };
    let mut begins =
        [by(|item| item.put_begun), by(|item| item.take_begun)].map(|all| all.into_iter().peekable());
    let mut ends =
        [by(|item| item.put_done), by(|item| item.take_done)].map(|all| all.into_iter().peekable());
    // For each value, how many of these two conditions hold.
    let mut ready = vec![0_u8; items.len()];
    let mut is_placed = vec![false; items.len()];
    let mut waiting = Vec::new();
    let mut turn = Vec::with_capacity(items.len());
    while turn.len() < items.len() {
        for (begins, ends) in begins.iter_mut().zip(&mut ends) {
            while ends.next_if(|&(_, at)| is_placed[at as usize]).is_some() {}
            let &(first, _) = ends.peek().expect("one has no place yet");
            while let Some((_, at)) = begins.next_if(|&(begun, _)| begun <= first) {
                ready[at as usize] += 1;
                if ready[at as usize] == 2 {
                    waiting.push(at);
                }
            }
        }
        let Some(at) = waiting.pop() else {
            let blocking = ends.iter_mut().filter_map(|ends| ends.peek()).map(|&(_, at)| items[at as usize]);
            return Err(sorted(blocking.flat_map(Item::calls)));
        };
        is_placed[at as usize] = true;
        turn.push(items[at as usize]);
    }
    Ok(turn)
}

/// Assigns the dequeues, and returns the gaps of the dequeues that found the queue empty. `Err`: calls for which no
/// assignment exists.
fn assign_uncertain_takes(items: &mut Items) -> Result<Vec<(u32, u32)>, Vec<u32>> {
    let mut due = due(items);
    let mut spare = vec![0; items.end as usize];
    for &(begun, _) in &items.uncertain_takes {
        spare[begun as usize] += 1;
    }
    for due in due.iter().filter(|due| due.gap < items.end) {
        spare[due.gap as usize] -= 1;
    }
    let mut sum = 0;
    for (count, gap) in spare.iter_mut().zip(0..) {
        sum += *count;
        *count = sum;
        if sum < 0 {
            return Err(too_few(items, &due, gap));
        }
    }
    let may_be_empty = may_be_empty(items, &due, &spare);
    let all = sorted(all_calls(items));
    let gaps = gaps(items, |gap| may_be_empty[gap as usize], &all)?;
    for due in &mut due {
        let item = &items.all[due.item as usize];
        let empty = gaps.get(gaps.partition_point(|&(gap, _)| gap < item.put_done));
        due.gap = empty.map_or(due.gap, |&(gap, _)| due.gap.min(gap));
    }
    due.retain(|due| due.gap < items.end);
    due.order_by_number(|due| due.gap);
    for (due, &(begun, at)) in due.iter().zip(&items.uncertain_takes) {
        let item = &mut items.all[due.item as usize];
        *item = Item { take: at, take_begun: begun.max(item.put_begun), take_done: items.end, ..*item };
    }
    Ok(gaps)
}

/// The last gap in which an item without a take can still be in the queue, and the item that proves it.
struct Due {
    gap: u32,
    item: u32,
    because: u32,
}

fn due(items: &Items) -> Vec<Due> {
    // For each position, the first end of a take among the items whose put began there or later.
    let mut first: Vec<(u32, u32)> = vec![(items.end + 1, NONE); items.end as usize + 1];
    for (item, number) in items.all.iter().zip(0..).filter(|(item, _)| item.take != NONE) {
        let slot = &mut first[item.put_begun as usize];
        *slot = (*slot).min((item.take_done, number));
    }
    for position in (0..items.end as usize).rev() {
        first[position] = first[position].min(first[position + 1]);
    }
    let left = items.all.iter().zip(0..).filter(|(item, _)| item.take == NONE);
    let due = left.map(|(item, number)| {
        let (done, because) = first[item.put_done as usize];
        Due { gap: done - 1, item: number, because }
    });
    due.collect()
}

/// One more item than dequeues: the dequeues with unknown outcome up to a gap, and the items that must be gone by then.
fn too_few(items: &Items, due: &[Due], gap: u32) -> Vec<u32> {
    let begun = items.uncertain_takes.iter().filter(|&&(begun, _)| begun <= gap).map(|&(_, at)| at);
    let begun: Vec<u32> = begun.collect();
    let due = due.iter().filter(|due| due.gap <= gap).take(begun.len() + 1);
    let both = due.flat_map(|due| [due.item, due.because]);
    sorted(both.flat_map(|number| items.all[number as usize].calls()).chain(begun))
}

/// For each gap, whether the queue can be empty there: all items that were inserted before can be gone, and enough
/// dequeues remain for the items that are due later. `spare` is the number of dequeues with unknown outcome up to each
/// gap, minus the number of items that are due.
fn may_be_empty(items: &Items, due: &[Due], spare: &[i32]) -> Vec<bool> {
    let mut put_in: Vec<(u32, u32)> =
        due.iter().map(|due| (items.all[due.item as usize].put_done, due.gap.min(items.end))).collect();
    put_in.sort_unstable();
    let mut put_in = put_in.into_iter().peekable();
    let mut counts = SegmentTree::new(spare);
    let may_be = |gap: u32| {
        while let Some((put_done, due)) = put_in.next_if(|&(put_done, _)| put_done <= gap) {
            counts.add(put_done, due, -1);
        }
        counts.first_below(gap, 0).is_none()
    };
    (0..items.end).map(may_be).collect()
}

fn all_calls(items: &Items) -> impl Iterator<Item = u32> {
    let known = items.all.iter().flat_map(Item::calls);
    let open = items.uncertain_takes.iter().map(|&(_, at)| at);
    known.chain(open).chain(items.empties.iter().map(|&(_, _, at)| at))
}
