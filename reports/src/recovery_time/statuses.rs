//! What the statuses of the nodes say about a recovery: when its election was, and when a node had caught up.
//!
//! A status comes from a trace, or from the observer. The observer polls, so its times are late by up to one interval.

use std::collections::BTreeMap;
use std::ops::Range;

use rafture_checker::raft::samples::Answer;
use rafture_checker::trace::{Role, TraceBody, TraceEvent};

use crate::measure::quantile;

/// Of the commits in a trace, one in this time is kept. A busy node has thousands in a second.
const COMMIT_INTERVAL_NS: u64 = 5_000_000;
/// A node that gave no status for more intervals than this may have done anything meanwhile.
const SILENT_INTERVALS_MAX: u64 = 3;

/// The statuses of each node, in the order of time.
#[derive(Default)]
pub struct Statuses {
    nodes: BTreeMap<String, Vec<Status>>,
    /// The median time between two statuses of a node. `None` for traces.
    pub(super) interval_ns: Option<u64>,
}

#[derive(Clone, Copy, Default)]
struct Status {
    time_ns: u64,
    term: Option<u64>,
    role: Option<Role>,
    progress: Option<u64>,
}

impl Statuses {
    /// What the observer has seen.
    pub fn polled(answers: &mut dyn Iterator<Item = Answer>) -> Statuses {
        let mut nodes = BTreeMap::<String, Vec<Status>>::new();
        for Answer { time, node, sample, .. } in answers {
            let status =
                Status { time_ns: time, term: sample.term, role: sample.role, progress: sample.progress() };
            nodes.entry(node).or_default().push(status);
        }
        let pairs = nodes.values().flat_map(|statuses| statuses.windows(2));
        let mut intervals: Vec<u64> =
            pairs.map(|pair| pair[1].time_ns.saturating_sub(pair[0].time_ns)).collect();
        intervals.sort_unstable();
        Statuses { nodes, interval_ns: quantile(&intervals, 0.5) }
    }

    /// Adds a trace of a node. A node that was replaced has several. `start_ns` is the start of the run on the clock of the trace.
    pub fn add_trace(&mut self, node: &str, events: &mut dyn Iterator<Item = TraceEvent>, start_ns: u64) {
        let statuses = self.nodes.entry(node.to_owned()).or_default();
        let mut status = Status::default();
        for TraceEvent { time, body } in events {
            let time_ns = time.saturating_sub(start_ns);
            match body {
                TraceBody::Start { term, .. } => status = Status { term: Some(term), ..Status::default() },
                TraceBody::Role { role, term, .. } => (status.role, status.term) = (Some(role), Some(term)),
                TraceBody::Commit { index, .. } => {
                    status.progress = Some(index);
                    if time_ns < status.time_ns + COMMIT_INTERVAL_NS {
                        continue;
                    }
                }
                _ => continue,
            }
            status.time_ns = time_ns;
            statuses.push(status);
        }
        statuses.sort_by_key(|status| status.time_ns);
    }

    /// The election that ended a gap: from the first sign of it at its winner, until that node leads.
    ///
    /// Other nodes do not count, because a partitioned one can be a candidate all the time.
    pub(super) fn election(&self, gap: &Range<u64>) -> Option<Range<u64>> {
        let won_by = |statuses: &Vec<Status>| {
            // With the status before the gap, and the one after it: the first write is often quicker than the next poll.
            let around = &statuses[until(statuses, gap.start).checked_sub(1)?..];
            let around = &around[..around.len().min(until(around, gap.end) + 1)];
            let leads = |status: &Status| status.role == Some(Role::Leader);
            let is_victory =
                |pair: &&[Status]| leads(&pair[1]) && (!leads(&pair[0]) || pair[1].term > pair[0].term);
            let victory = around.windows(2).rfind(is_victory)?;
            let (won_ns, silence_ns) =
                (victory[1].time_ns, victory[1].time_ns.saturating_sub(victory[0].time_ns));
            let is_seen =
                self.interval_ns.is_none_or(|interval| silence_ns <= SILENT_INTERVALS_MAX * interval);
            let is_electing = |status: &&Status| {
                matches!(status.role, Some(Role::PreCandidate | Role::Candidate))
                    || status.term > around[0].term
            };
            let began_ns = around[1..].iter().find(is_electing).map_or(won_ns, |status| status.time_ns);
            Some((began_ns.min(won_ns)..won_ns, is_seen))
        };
        let (last, is_seen) =
            self.nodes.values().filter_map(won_by).max_by_key(|(election, _)| election.end)?;
        is_seen.then_some(last)
    }

    /// When each of these nodes had all that any node had at `since_ns`.
    pub(super) fn caught_up_ns(&self, nodes: &[String], since_ns: u64) -> Option<u64> {
        let progress_then = |statuses: &Vec<Status>| statuses[..until(statuses, since_ns)].last()?.progress;
        let goal = self.nodes.values().filter_map(progress_then).max()?;
        let reached_ns = |node: &String| {
            let statuses = self.nodes.get(node)?;
            let mut later = statuses[until(statuses, since_ns)..].iter();
            later.find(|status| status.progress >= Some(goal)).map(|status| status.time_ns)
        };
        nodes.iter().map(reached_ns).collect::<Option<Vec<u64>>>()?.into_iter().max()
    }
}

/// The number of statuses up to this time.
fn until(statuses: &[Status], time_ns: u64) -> usize {
    statuses.partition_point(|status| status.time_ns <= time_ns)
}
