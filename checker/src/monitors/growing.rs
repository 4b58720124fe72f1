//! The monitor for collections that only grow and are read as a whole: append-only lists, and sets without removals.
//!
//! Each read of a growing collection contains all smaller reads. So reads are ordered by size, and a value is added
//! before the first read that contains it. This gives every call a *layer*: all calls of a layer must come before all
//! calls of the next. One pass with the latest invocation so far shows whether this respects real time.
//!
//! - In a list, the values that were added between two reads have layers of their own, in the order of the list.
//! - In a set, a value may be added again. The call that was invoked first counts; the others only must not come before
//!   its layer.

use super::{CollectionCall, Decision, OrderBuilder, Timed};
use crate::history::Datum;
use crate::lists::sorted;
use crate::sorting::{SharedSort, pair};

const NONE: u32 = u32::MAX;

/// The results of reads, by number. Number 0 is the empty collection.
pub trait Snapshots {
    /// The number of values in the result.
    fn size(&self, read: u32) -> u32;
    /// The values that `after` has and `before` does not; `None` if `after` does not contain all of `before`. For a
    /// list, `before` must be a prefix of `after`.
    fn added_between(&self, before: u32, after: u32) -> Option<Vec<Datum>>;
}

/// Decides an append-only list or a set. `None` if a value may have been removed, or if a value that was read was
/// appended to a list more than once.
pub(crate) fn decide_growing(
    timed: &[Timed<CollectionCall>],
    snapshots: &dyn Snapshots,
    is_list: bool,
) -> Option<Decision> {
    let mut growing = Growing { timed, snapshots, is_list, puts: Vec::new(), reads: Vec::new() };
    for (timed, at) in timed.iter().zip(0..) {
        match (timed.call, timed.completed) {
            (CollectionCall::Put(value), _) => growing.puts.push((value, at)),
            (CollectionCall::Read(number), Some(_)) => {
                growing.reads.push(Read { size: snapshots.size(number), at, number });
            }
            (CollectionCall::Read(_), None) => {}
            (CollectionCall::Take(_) | CollectionCall::TakeUnknown, _) => return None,
        }
    }
    growing.decide()
}

struct Growing<'t> {
    timed: &'t [Timed<CollectionCall>],
    snapshots: &'t dyn Snapshots,
    is_list: bool,
    /// The values that were added, each with its call; ordered by value, then by invocation.
    puts: Vec<(Datum, u32)>,
    /// Completed reads, ordered by size.
    reads: Vec<Read>,
}

#[derive(Clone, Copy)]
struct Read {
    size: u32,
    at: u32,
    /// The number of its result.
    number: u32,
}

/// A call and its layer. Reads have even layers, additions have odd layers.
#[derive(Clone, Copy)]
struct Layered {
    layer: u32,
    at: u32,
    /// Whether it may also come after its layer.
    may_be_late: bool,
}

impl Growing<'_> {
    fn decide(mut self) -> Option<Decision> {
        self.puts.sort_unstable();
        self.reads.order_by_number(|read| read.size);
        let layered = match self.layered() {
            Ok(layered) => layered,
            Err(core) => return core.map(Decision::Violation),
        };
        Some(match self.order(&layered) {
            Ok(order) => Decision::Linearizable(order),
            Err((early, late)) => Decision::Violation(self.core(&early, &late)),
        })
    }

    /// All calls that must be in the order, with their layers. `Err`: calls that contradict each other, or `None` if it is not
    /// clear which call added a value.
    fn layered(&self) -> Result<Vec<Layered>, Option<Vec<u32>>> {
        let mut layers = vec![NONE; self.timed.len()];
        let mut before: Option<&Read> = None;
        for read in &self.reads {
            let (observed, size) = before.map_or((0, 0), |before| (before.number, before.size));
            let Some(new) = self.snapshots.added_between(observed, read.number) else {
                let calls = before.into_iter().chain([read]).map(|read| read.at);
                return Err(Some(self.with_reasons(calls.collect())));
            };
            for (value, place) in new.into_iter().zip(size + 1..) {
                let layer = &mut layers[self.maker(value, read.at)? as usize];
                if *layer != NONE {
                    // The value occurs twice in a list.
                    return Err(Some(self.with_reasons(vec![read.at])));
                }
                *layer = 2 * if self.is_list { place } else { read.size } - 1;
            }
            before = Some(read);
        }
        let unseen = 2 * before.map_or(0, |before| before.size) + 1;
        Ok(self.placed(&layers, unseen))
    }

    /// The first call that added this value, which `read` observed.
    fn maker(&self, value: Datum, read: u32) -> Result<u32, Option<Vec<u32>>> {
        let start = self.puts.partition_point(|&(other, _)| other < value);
        let mut makers = self.puts[start..].iter().take_while(|&&(other, _)| other == value);
        let Some(&(_, first)) = makers.next() else {
            return Err(Some(self.with_reasons(vec![read])));
        };
        match self.is_list && makers.next().is_some() {
            true => Err(None),
            false => Ok(first),
        }
    }

    /// All reads, the first call that added each observed value, and all other completed calls.
    fn placed(&self, layers: &[u32], unseen: u32) -> Vec<Layered> {
        let reads =
            self.reads.iter().map(|read| Layered { layer: 2 * read.size, at: read.at, may_be_late: false });
        let mut placed: Vec<Layered> = reads.collect();
        for puts in self.puts.chunk_by(|one, other| one.0 == other.0) {
            let observed = layers[puts[0].1 as usize];
            for &(_, at) in puts {
                let (layer, may_be_late) = match observed {
                    NONE => (unseen, false),
                    _ => (observed, at != puts[0].1),
                };
                let has_place =
                    self.timed[at as usize].completed.is_some() || (observed != NONE && !may_be_late);
                placed.extend(has_place.then_some(Layered { layer, at, may_be_late }));
            }
        }
        placed.order_by_number(|call| pair(call.layer, call.at));
        placed
    }

    /// `Err`: a call, and a call of a later layer that had completed before the first was invoked.
    fn order(&self, layered: &[Layered]) -> Result<Vec<u32>, (Layered, Layered)> {
        let mut order = OrderBuilder::new(self.timed);
        let mut latest: Option<Layered> = None;
        let invoked = |call: &Layered| self.timed[call.at as usize].invoked;
        for layer in layered.chunk_by(|one, other| one.layer == other.layer) {
            let before = latest;
            for call in layer {
                if let Some(early) = before
                    && self.timed[call.at as usize].deadline() < invoked(&early)
                {
                    return Err((early, *call));
                }
                if call.may_be_late {
                    order.push_after(before.map_or(0, |early| invoked(&early)), call.at);
                    continue;
                }
                order.push(call.at);
                if latest.is_none_or(|latest| invoked(&latest) < invoked(call)) {
                    latest = Some(*call);
                }
            }
        }
        Ok(order.finish())
    }

    /// Two calls in the wrong order, and the evidence for their order: for additions, the first read that contains the
    /// earlier value.
    fn core(&self, early: &Layered, late: &Layered) -> Vec<u32> {
        let is_read = |call: &Layered| call.layer.is_multiple_of(2);
        let mut core = vec![early.at, late.at];
        if !is_read(early) && !is_read(late) {
            let mut later = self.reads.iter().filter(|read| 2 * read.size > early.layer);
            core.extend(later.next().map(|read| read.at));
        }
        self.with_reasons(core)
    }

    /// These calls, and for each value that one of them read the first call that added it. Without it, the read would
    /// be a phantom read, which is another anomaly.
    fn with_reasons(&self, mut core: Vec<u32>) -> Vec<u32> {
        for at in core.clone() {
            let Some(read) = self.reads.iter().find(|read| read.at == at) else {
                continue;
            };
            for value in self.snapshots.added_between(0, read.number).unwrap_or_default() {
                let start = self.puts.partition_point(|&(other, _)| other < value);
                let maker = self.puts.get(start).filter(|&&(other, _)| other == value);
                core.extend(maker.map(|&(_, at)| at));
            }
        }
        sorted(core)
    }
}
