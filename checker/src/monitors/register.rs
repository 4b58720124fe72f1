//! The monitor for registers in which every value that was read was written only once, so that each read identifies its
//! write (Gibbons & Korach 1997). Compare-and-set is supported.
//!
//! A *cluster* is a write with the reads of its value. A compare-and-set adds its new value, with the reads of that, to
//! the cluster of the old value. The calls of a cluster must be consecutive in every valid order. The *zone* of a
//! cluster lies between its first completion and its last invocation.
//!
//! The history is linearizable iff the calls within each cluster can be ordered, and no two clusters must each precede
//! the other. To find such a pair, it is enough to sort the clusters by the start of their zones.

mod mismatches;

use super::{Decision, RegisterCall, Timed};
use crate::sorting::SharedSort;

const NONE: u32 = u32::MAX;

/// The calls that change one value.
#[derive(Clone, Copy)]
struct ValueCalls {
    /// The call that writes the value.
    maker: u32,
    /// The compare-and-set that replaces the value.
    taker: u32,
    /// The first read of the value. [`Register::next_read`] links it to the others.
    first_read: u32,
}

/// A cluster. `root` is the value that it starts with.
struct Cluster {
    root: u32,
    /// The first completion and the last invocation, each plus one and with its call. 0 is before all events.
    completed: (u32, u32),
    invoked: (u32, u32),
}

impl Cluster {
    #[inline]
    fn is_forward(&self) -> bool {
        self.completed.0 < self.invoked.0
    }

    #[inline]
    fn start(&self) -> u32 {
        self.completed.0.min(self.invoked.0)
    }
}

/// Decides a register whose values are numbers below `values`; 0 is the initial value. `None` if a value was written
/// twice, or the initial value was written again. Writes with unknown outcome count only if their value was observed.
///
/// A mismatch does not identify a write. So with mismatches, the result is also `None` if the monitor finds no order and no violation.
pub(crate) fn decide_register(timed: &[Timed<RegisterCall>], values: usize) -> Option<Decision> {
    Register::of(timed, values)?.map_or_else(|core| Some(Decision::Violation(core)), Register::decide)
}

/// Compacts the history of a linearizable register while the history still grows. Whatever calls follow, the compacted
/// history is linearizable iff the full history is. Returns what each call becomes, or `None` if it is dropped. The outer
/// `None`: [`decide_register`] returns `None`.
///
/// All calls that are still pending, and all later calls, must be invoked at `horizon` or after it. Position 0 is
/// reserved for the initial value.
///
/// - A cluster is *overwritten* if another cluster must come between it and all calls after the horizon. A later read
///   of its value is a violation, whether the write is still there or not. The cluster is dropped, unless it constrains
///   a cluster that is not overwritten.
/// - Of the reads of one value, only the first to complete and the last to be invoked matter.
/// - In a cluster that is kept, a value that was observed before the horizon has replaced all values before it. They
///   can be neither read nor replaced any more, so one write with their zone replaces their calls. Its completion may come
///   before its invocation.
pub(crate) fn compact_register(
    timed: &[Timed<RegisterCall>],
    values: usize,
    horizon: u32,
) -> Option<Vec<Option<Timed<RegisterCall>>>> {
    let mut compacted: Vec<_> = timed.iter().copied().map(Some).collect();
    let Ok(register) = Register::of(timed, values)? else {
        return Some(compacted);
    };
    let after_horizon = horizon.saturating_add(1);
    let clusters: Vec<Cluster> =
        register.roots().filter_map(|root| Some(register.cluster(root).ok()?.0)).collect();
    // A cluster with a call that completed before the horizon comes before all calls after the horizon.
    let began = clusters.iter().filter(|cluster| cluster.completed.0 < after_horizon);
    let mut latest: Vec<(u32, u32)> = began.map(|cluster| (cluster.invoked.0, cluster.root)).collect();
    latest.sort_unstable();
    latest.reverse();
    let is_overwritten = |cluster: &Cluster| {
        let other = latest.iter().take(2).find(|&&(_, root)| root != cluster.root);
        cluster.invoked.0 < after_horizon && other.is_some_and(|&(invoked, _)| cluster.completed.0 < invoked)
    };
    let first_kept =
        clusters.iter().filter(|cluster| !is_overwritten(cluster)).map(|cluster| cluster.completed.0).min();
    for cluster in &clusters {
        if is_overwritten(cluster) && first_kept.is_none_or(|first| cluster.invoked.0 <= first) {
            register.calls(cluster.root).for_each(|at| compacted[at as usize] = None);
        } else {
            register.compact_cluster(cluster.root, horizon, &mut compacted);
        }
    }
    Some(compacted)
}

struct Register<'t> {
    timed: &'t [Timed<RegisterCall>],
    of_value: Vec<ValueCalls>,
    /// For each completed read the next one of the same value, in order of invocation. Linked lists need only one pass
    /// over the calls, which matters once they do not fit into the cache.
    next_read: Vec<u32>,
    /// Further compare-and-sets that replace a value that already has a `taker`.
    other_takers: Vec<u32>,
    /// The completed mismatches, each as its expected value and its call.
    mismatches: Vec<(u32, u32)>,
}

impl<'t> Register<'t> {
    /// Groups the calls by value. `Err`: a few calls that contradict each other by their values alone.
    fn of(timed: &'t [Timed<RegisterCall>], values: usize) -> Option<Result<Register<'t>, Vec<u32>>> {
        let none = ValueCalls { maker: NONE, taker: NONE, first_read: NONE };
        let mut register = Register {
            timed,
            of_value: vec![none; values],
            next_read: vec![NONE; timed.len()],
            other_takers: Vec::new(),
            mismatches: Vec::new(),
        };
        let mut uncertain = Vec::new();
        // Backwards, so that each list of reads is in order of invocation.
        for (timed, at) in timed.iter().zip(0..timed.len() as u32).rev() {
            match (timed.call, timed.completed) {
                (RegisterCall::Read(value), Some(_)) => {
                    let first = &mut register.of_value[value as usize].first_read;
                    register.next_read[at as usize] = std::mem::replace(first, at);
                }
                (RegisterCall::Write(_) | RegisterCall::Cas(..), None) => uncertain.push(at),
                (RegisterCall::Write(_) | RegisterCall::Cas(..), Some(_)) => register.link(at)?,
                (RegisterCall::Mismatch(old), Some(_)) => register.mismatches.push((old, at)),
                (RegisterCall::Read(_) | RegisterCall::Mismatch(_), None) => {}
            }
        }
        for at in register.observed(&uncertain) {
            register.link(at)?;
        }
        let mut unwritten =
            (1..values as u32).filter(|&value| register.of_value[value as usize].maker == NONE);
        if let Some(phantom) = unwritten.find_map(|value| register.observer(value)) {
            return Some(Err(register.with_reasons([phantom])));
        }
        if let Some(&other_taker) = register.other_takers.first() {
            let old = register.taken(other_taker).expect("a other_taker takes a value");
            let core = register.with_reasons([other_taker, register.of_value[old as usize].taker]);
            return Some(Err(core));
        }
        Some(Ok(register))
    }

    fn taken(&self, at: u32) -> Option<u32> {
        match self.timed[at as usize].call {
            RegisterCall::Cas(old, _) => Some(old),
            RegisterCall::Write(_) | RegisterCall::Read(_) | RegisterCall::Mismatch(_) => None,
        }
    }

    /// Registers a call that took effect as the writer of its new value, and as the taker of its old one. `None` if the
    /// new value already has a writer. Two takers of a value that was written once contradict each other.
    fn link(&mut self, at: u32) -> Option<()> {
        let taken = self.taken(at);
        let made = match self.timed[at as usize].call {
            RegisterCall::Write(value) | RegisterCall::Cas(_, value) => value,
            RegisterCall::Read(_) | RegisterCall::Mismatch(_) => unreachable!("reads make nothing"),
        };
        if made == 0 || self.of_value[made as usize].maker != NONE || taken == Some(made) {
            return None;
        }
        self.of_value[made as usize].maker = at;
        if let Some(taken) = taken {
            match &mut self.of_value[taken as usize].taker {
                taker if *taker == NONE => *taker = at,
                _ => self.other_takers.push(at),
            }
        }
        Some(())
    }

    /// The calls with unknown outcome that must have taken effect: a completed call observed their value, or another
    /// such call needed it.
    fn observed(&self, uncertain: &[u32]) -> Vec<u32> {
        if uncertain.is_empty() {
            return Vec::new();
        }
        let mut maker_of: Vec<(u32, u32)> = (uncertain.iter())
            .filter_map(|&at| match self.timed[at as usize].call {
                RegisterCall::Write(value) | RegisterCall::Cas(_, value) => Some((value, at)),
                RegisterCall::Read(_) | RegisterCall::Mismatch(_) => None,
            })
            .collect();
        maker_of.sort_unstable();
        let of = |value: u32| {
            let start = maker_of.partition_point(|&(other, _)| other < value);
            maker_of[start..].iter().take_while(move |&&(other, _)| other == value).map(|&(_, at)| at)
        };
        let is_seen = |&value: &u32| self.observer(value).is_some();
        let mut waiting: Vec<u32> = (0..self.of_value.len() as u32).filter(is_seen).collect();
        let mut taken = vec![false; self.timed.len()];
        let mut observed = Vec::new();
        while let Some(value) = waiting.pop() {
            for at in of(value) {
                if !std::mem::replace(&mut taken[at as usize], true) {
                    observed.push(at);
                    waiting.extend(self.taken(at));
                }
            }
        }
        observed.sort_unstable();
        observed
    }

    fn decide(self) -> Option<Decision> {
        let mut clusters = Vec::new();
        let mut reached = 0;
        for value in self.roots() {
            match self.cluster(value) {
                Ok((cluster, length)) => {
                    reached += length;
                    clusters.push(cluster);
                }
                Err(core) => return Some(Decision::Violation(core)),
            }
        }
        let made = self.of_value.iter().filter(|of_value| of_value.maker != NONE).count();
        if reached < made + 1 {
            return Some(Decision::Violation(self.cycle(&clusters)));
        }
        clusters.order_by_number(Cluster::start);
        match self.conflict(&clusters) {
            Some(core) => Some(Decision::Violation(core)),
            None if self.mismatches.is_empty() => Some(Decision::Linearizable(self.order(&clusters))),
            None => match mismatches::order(&self, &clusters) {
                Some(order) => Some(Decision::Linearizable(order)),
                None => self.enclosed_mismatch().map(Decision::Violation),
            },
        }
    }

    /// The first mismatch whose expected value was there both before and after it, with the calls that show this.
    fn enclosed_mismatch(mut self) -> Option<Vec<u32>> {
        self.mismatches.sort_unstable();
        let timed = |at: u32| &self.timed[at as usize];
        let enclosed = self.mismatches.chunk_by(|one, other| one.0 == other.0).filter_map(|mismatches| {
            let value = mismatches[0].0;
            let ValueCalls { maker, taker, .. } = self.of_value[value as usize];
            let before = self.calls_of(value).min_by_key(|&at| timed(at).deadline());
            let observers = self.reads(value).chain((taker != NONE).then_some(taker));
            let last = observers.max_by_key(|&at| timed(at).invoked)?;
            let is_enclosed = |&&(_, at): &&(u32, u32)| {
                (maker == NONE || before.is_some_and(|before| timed(before).deadline() < timed(at).invoked))
                    && timed(at).deadline() < timed(last).invoked
            };
            let &(_, mismatch) = mismatches.iter().find(is_enclosed)?;
            Some([mismatch, before.unwrap_or(NONE), last])
        });
        Some(self.with_reasons(enclosed.min()?))
    }

    /// The first values of all clusters: the initial value, and all values of plain writes.
    fn roots(&self) -> impl Iterator<Item = u32> {
        let is_root = |(of_value, value): &(&ValueCalls, u32)| match of_value.maker {
            NONE => *value == 0,
            maker => matches!(self.timed[maker as usize].call, RegisterCall::Write(_)),
        };
        self.of_value.iter().zip(0..).filter(is_root).map(|(_, value)| value)
    }

    /// The values of a cluster in order, starting with `root`.
    fn values(&self, root: u32) -> impl Iterator<Item = u32> {
        let next = |&value: &u32| match self.of_value[value as usize].taker {
            NONE => None,
            taker => match self.timed[taker as usize].call {
                RegisterCall::Cas(_, new) => Some(new),
                _ => unreachable!("only a compare-and-set takes a value on"),
            },
        };
        std::iter::successors(Some(root), next)
    }

    /// All calls of a cluster.
    fn calls(&self, root: u32) -> impl Iterator<Item = u32> {
        self.values(root).flat_map(|value| self.calls_of(value))
    }

    /// The call that writes the value, and its reads.
    fn calls_of(&self, value: u32) -> impl Iterator<Item = u32> {
        let maker = self.of_value[value as usize].maker;
        (maker != NONE).then_some(maker).into_iter().chain(self.reads(value))
    }

    fn compact_cluster(&self, root: u32, horizon: u32, compacted: &mut [Option<Timed<RegisterCall>>]) {
        let completed = |at: u32| self.timed[at as usize].deadline();
        let was_observed = |&value: &u32| self.calls_of(value).any(|at| completed(at) < horizon);
        let values: Vec<u32> = self.values(root).collect();
        let cut = values.iter().rposition(was_observed).unwrap_or(0);
        let mut zone = (u32::MAX, 0);
        let mut extend_zone = |at: u32| {
            zone = (zone.0.min(completed(at)), zone.1.max(self.timed[at as usize].invoked));
        };
        for &value in &values[..cut] {
            for at in self.calls_of(value) {
                extend_zone(at);
                compacted[at as usize] = None;
            }
        }
        if cut > 0 {
            let maker = self.of_value[values[cut] as usize].maker;
            extend_zone(maker);
            let first = if root == 0 { 0 } else { zone.0 };
            let completed = (first != u32::MAX).then_some(first);
            let call = RegisterCall::Write(values[cut]);
            compacted[maker as usize] = Some(Timed { call, invoked: zone.1, completed });
        }
        for &value in &values[cut..] {
            let first = self.reads(value).min_by_key(|&at| completed(at));
            let last = self.reads(value).max_by_key(|&at| self.timed[at as usize].invoked);
            let redundant = self.reads(value).filter(|&at| Some(at) != first && Some(at) != last);
            redundant.for_each(|at| compacted[at as usize] = None);
        }
    }

    fn reads(&self, value: u32) -> impl Iterator<Item = u32> {
        let or_end = |read: u32| (read != NONE).then_some(read);
        let first = or_end(self.of_value[value as usize].first_read);
        std::iter::successors(first, move |&read| or_end(self.next_read[read as usize]))
    }

    /// A call that proves that the value was there.
    fn observer(&self, value: u32) -> Option<u32> {
        let taker = self.of_value[value as usize].taker;
        self.reads(value).next().or((taker != NONE).then_some(taker))
    }

    /// The cluster of `root` and the number of its values. `Err`: two calls of the cluster, where the one that must
    /// come later had completed before the other was invoked.
    fn cluster(&self, root: u32) -> Result<(Cluster, usize), Vec<u32>> {
        let mut cluster = Cluster { root, completed: (u32::MAX, NONE), invoked: (0, NONE) };
        if root == 0 {
            cluster.completed = (0, NONE);
        }
        let mut length = 0;
        for value in self.values(root) {
            length += 1;
            let maker = self.of_value[value as usize].maker;
            if maker != NONE {
                self.add_call(&mut cluster, maker)?;
            }
            // The reads of one value can have any order among themselves.
            let before = cluster.invoked;
            for read in self.reads(value) {
                let mut own = Cluster { invoked: before, ..cluster };
                self.add_call(&mut own, read)?;
                cluster.completed = own.completed;
                cluster.invoked = cluster.invoked.max(own.invoked);
            }
        }
        Ok((cluster, length))
    }

    fn add_call(&self, cluster: &mut Cluster, at: u32) -> Result<(), Vec<u32>> {
        let timed = &self.timed[at as usize];
        let completed = timed.deadline().saturating_add(1);
        if completed < cluster.invoked.0 {
            return Err(self.with_reasons([at, cluster.invoked.1]));
        }
        cluster.completed = cluster.completed.min((completed, at));
        cluster.invoked = cluster.invoked.max((timed.invoked + 1, at));
        Ok(())
    }

    /// Compare-and-sets that depend on each other in a cycle, so that no cluster contains them.
    fn cycle(&self, clusters: &[Cluster]) -> Vec<u32> {
        let mut is_reached = vec![false; self.of_value.len()];
        for cluster in clusters {
            self.values(cluster.root).for_each(|value| is_reached[value as usize] = true);
        }
        let is_lost =
            |value: &u32| !is_reached[*value as usize] && self.of_value[*value as usize].maker != NONE;
        let start = (0..self.of_value.len() as u32).find(is_lost).expect("one is not reached");
        let mut cycle = Vec::new();
        for value in self.values(start) {
            cycle.push(self.of_value[value as usize].maker);
            // If none of them completed, a read proves that they took effect.
            cycle.extend(self.reads(value).next());
            if self.of_value[value as usize].taker == self.of_value[start as usize].maker {
                break;
            }
        }
        cycle.sort_unstable();
        cycle
    }

    /// Two clusters that must each precede the other. `clusters` is sorted by the start of the zones.
    fn conflict(&self, clusters: &[Cluster]) -> Option<Vec<u32>> {
        let mut last: Option<&Cluster> = None;
        for cluster in clusters {
            if let Some(last) = last
                && last.completed.0 < cluster.invoked.0
                && cluster.completed.0 < last.invoked.0
            {
                let calls = [last.completed.1, last.invoked.1, cluster.completed.1, cluster.invoked.1];
                return Some(self.with_reasons(calls));
            }
            if cluster.is_forward() && last.is_none_or(|last| last.invoked.0 < cluster.invoked.0) {
                last = Some(cluster);
            }
        }
        None
    }

    /// These calls, with all calls that are needed to understand them: the writer of each value that one of them
    /// observed, and for a call with unknown outcome a call that observed it. Without its write, a read would be a
    /// phantom read, which is another anomaly.
    fn with_reasons(&self, calls: impl IntoIterator<Item = u32>) -> Vec<u32> {
        let mut core: Vec<u32> = Vec::new();
        let mut waiting: Vec<u32> = calls.into_iter().filter(|&at| at != NONE).collect();
        while let Some(at) = waiting.pop() {
            if core.contains(&at) {
                continue;
            }
            core.push(at);
            let Timed { call, completed, .. } = self.timed[at as usize];
            if let RegisterCall::Read(value) | RegisterCall::Cas(value, _) = call {
                let maker = self.of_value[value as usize].maker;
                waiting.extend((maker != NONE).then_some(maker));
            }
            if let (RegisterCall::Write(value) | RegisterCall::Cas(_, value), None) = (call, completed) {
                waiting.extend(self.observer(value));
            }
        }
        core.sort_unstable();
        core
    }

    fn order(&self, clusters: &[Cluster]) -> Vec<u32> {
        let mut order = Vec::with_capacity(self.timed.len());
        clusters.iter().for_each(|cluster| order.extend(self.calls(cluster.root)));
        order
    }
}
