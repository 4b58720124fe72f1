//! The parts of a stack's history in which the stack is never empty. They shrink while values are removed from the
//! bottom.

use super::super::items::{Item, Items, cover};
use super::super::segment_tree::SegmentTree;
use crate::sorting::SharedSort;

/// The gaps `start..end`. Each is in the zone of a value that was not removed yet. A zone starts at `start`, and a zone
/// ends at `end`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Part {
    pub(super) start: u32,
    pub(super) end: u32,
}

/// Larger than any number of zones and any position.
const GONE: i32 = i32::MAX / 4;

/// Chains up to this length are searched for a shorter chain.
const CHAIN_MAX: usize = 200;

pub(super) struct Parts<'i> {
    items: &'i Items,
    /// The items with a zone, ordered by the begin of their push.
    zoned: Vec<u32>,
    is_removed: Vec<bool>,
    /// The ends of the pushes of `zoned`, negated so that late ends can be found. `GONE` is added for removed items.
    pushed: SegmentTree,
    /// The number of zones that contain each gap; `GONE` if there is none.
    zones: SegmentTree,
    coverage: Vec<i32>,
}

impl<'i> Parts<'i> {
    pub(super) fn new(items: &'i Items) -> Parts<'i> {
        let has_zone = |&number: &u32| items.all[number as usize].has_zone();
        let mut zoned: Vec<u32> = (0..items.all.len() as u32).filter(has_zone).collect();
        zoned.order_by_number(|&number| items.all[number as usize].put_begun);
        let ends: Vec<i32> =
            zoned.iter().map(|&number| -items.all[number as usize].put_done.cast_signed()).collect();
        let coverage = items.coverage(&items.all);
        let counts: Vec<i32> = coverage.iter().map(|&count| if count == 0 { GONE } else { count }).collect();
        Parts {
            items,
            is_removed: vec![false; zoned.len()],
            pushed: SegmentTree::new(&ends),
            zones: SegmentTree::new(&counts),
            zoned,
            coverage,
        }
    }

    /// The parts before any value is removed.
    pub(super) fn first(&self) -> Vec<Part> {
        let mut parts = Vec::new();
        let mut start = 0;
        for covered in self.coverage.chunk_by(|&one, &other| (one == 0) == (other == 0)) {
            let end = start + covered.len() as u32;
            if covered[0] != 0 {
                parts.push(Part { start, end });
            }
            start = end;
        }
        parts
    }

    /// Removes all values that can be at the bottom during the whole part; `None` if there is none.
    pub(super) fn remove_bottom(&mut self, part: &Part) -> Option<Vec<u32>> {
        let items = self.items;
        let item = |at: u32| &items.all[at as usize];
        let begun = self.zoned.partition_point(|&number| item(number).put_begun < part.start) as u32;
        let (mut bottom, mut from) = (Vec::new(), 0);
        // Only few pushes began before the part and end in it: they are all pending at the same time.
        while from < begun
            && let Some(at) = self.pushed.first_below(from, 1 - part.start.cast_signed())
            && at < begun
        {
            let number = self.zoned[at as usize];
            let Item { put_done, take_begun, take_done, .. } = *item(number);
            if put_done < part.end && take_done > part.end {
                self.pushed.add(at, at + 1, GONE);
                self.zones.add(put_done, take_begun, -1);
                self.is_removed[at as usize] = true;
                bottom.push(number);
            }
            from = at + 1;
        }
        (!bottom.is_empty()).then_some(bottom)
    }

    /// Splits the part at the gaps that no zone contains any more. Calls `piece` for each new part, from left to right.
    pub(super) fn cut(&mut self, part: &Part, mut piece: impl FnMut(Part)) {
        let mut start = part.start;
        while start < part.end {
            let end = self.zones.first_below(start, 1).map_or(part.end, |gap| gap.min(part.end));
            if start < end {
                piece(Part { start, end });
            }
            if end < part.end {
                self.zones.add(end, end + 1, GONE);
            }
            start = end + 1;
        }
    }

    /// Values whose zones cover the part without a gap, none of which can be at the bottom all the time.
    pub(super) fn chain(&self, part: &Part) -> Vec<&'i Item> {
        let there = self.zoned.iter().zip(&self.is_removed).filter(|&(_, &is_removed)| !is_removed);
        let there = there.map(|(&number, _)| &self.items.all[number as usize]);
        let chain = cover(there, part.start, part.end).expect("zones are over all of the part");
        let has_bottom = |chain: &[&Item]| {
            let (start, end) = (chain[0].put_done, chain[chain.len() - 1].take_begun);
            chain.iter().any(|item| item.put_begun < start && end < item.take_done)
        };
        let lengths = 2..chain.len().min(CHAIN_MAX);
        let mut shorter = lengths.flat_map(|length| chain.windows(length)).filter(|chain| !has_bottom(chain));
        shorter.next().map_or_else(|| chain.clone(), <[&Item]>::to_vec)
    }
}
