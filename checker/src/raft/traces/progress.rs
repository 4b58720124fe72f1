//! Whether nodes catch up: a healthy node in a healthy majority gets all entries.

use std::collections::BTreeMap;
use std::ops::Range;

use super::cluster::Source;
use super::kinds::Kinds;
use super::{Circumstances, Invariant, Violations};
use crate::trace::TraceBody;

/// A node that is behind must apply entries at least this often, or it will never catch up.
const STUCK_NS: u64 = 3_000_000_000;

/// What each node had applied at the end of the times in which it had to catch up.
pub(super) struct Progress<'t> {
    /// For the start of each of these times, the last entry that was applied anywhere until then.
    reached: BTreeMap<u64, u64>,
    /// The times that have ended, and how far the node was then.
    ended: Vec<(&'t Range<u64>, NodeProgress<'t>)>,
}

/// The progress of one node while its trace is read.
#[derive(Clone, Copy)]
pub(super) struct NodeProgress<'t> {
    healthy: &'t [Range<u64>],
    last: u64,
    /// The line that says so.
    source: Source,
    /// The highest entry that it has applied, also before a start.
    highest: u64,
}

impl NodeProgress<'_> {
    pub(super) fn highest(&self) -> u64 {
        self.highest
    }
}

impl<'t> Progress<'t> {
    pub(super) fn new(circumstances: &Circumstances) -> Progress<'t> {
        let starts = circumstances.healthy.values().flatten().map(|healthy| (healthy.start, 0));
        Progress { reached: starts.collect(), ended: Vec::new() }
    }

    pub(super) fn of_node(node: usize, name: &str, circumstances: &'t Circumstances) -> NodeProgress<'t> {
        let healthy = circumstances.healthy.get(name).map_or(&[][..], |healthy| healthy);
        NodeProgress { healthy, last: 0, source: Source { node, time: 0 }, highest: 0 }
    }

    pub(super) fn add(&mut self, node: &mut NodeProgress<'t>, time: u64, event: &TraceBody) {
        let last = match event {
            // Its state machine begins again, and the log contains what it has applied before.
            TraceBody::Start { .. } => 0,
            TraceBody::Apply { first, entries } => {
                first.saturating_add(entries.len() as u64).saturating_sub(1)
            }
            TraceBody::Restore { index, .. } => *index,
            _ => return,
        };
        if node.source.time == 0 {
            // Before that, there was an earlier node with its name.
            node.healthy = &node.healthy[node.healthy.partition_point(|healthy| healthy.start < time)..];
        }
        self.end_before(node, time);
        (node.last, node.source.time) = (last, time);
        node.highest = node.highest.max(last);
        if let Some((_, reached)) = self.reached.range_mut(time..).next() {
            *reached = last.max(*reached);
        }
    }

    /// Notes how far the node was at the end of each healthy time before `time`.
    pub(super) fn end_before(&mut self, node: &mut NodeProgress<'t>, time: u64) {
        while let Some((first, later)) = node.healthy.split_first()
            && first.end < time
        {
            self.ended.push((first, *node));
            node.healthy = later;
        }
    }

    pub(super) fn check(mut self, kinds: &Kinds, violations: &mut Violations) {
        if !kinds.has_applies {
            return;
        }
        let mut highest = 0;
        for reached in self.reached.values_mut() {
            highest = highest.max(*reached);
            *reached = highest;
        }
        for (healthy, NodeProgress { last, highest, source, .. }) in self.ended {
            let last = if kinds.has_rebuilds { last } else { highest };
            let all = self.reached[&healthy.start];
            if source.time + STUCK_NS < healthy.end && last < all {
                let (node, seconds) = (violations.name(source), (healthy.end - healthy.start) as f64 / 1e9);
                let sentence = format!(
                    "`{node}` has only {last} of {all} entries, although it and a majority were healthy for {seconds:.1} s"
                );
                violations.add(Invariant::Progress, &[source], sentence);
            }
        }
    }
}
