//! Abstract states: the kinds of states that a Raft cluster reached in a run. They measure the coverage of a search; no verdict depends on them.
//!
//! An abstract state describes one node and the cluster around it, without names, indexes or times. For example: a candidate whose log conflicts
//! with the newest one, in a joint configuration, while a node is down. So different runs can reach the same abstract state.

use std::collections::BTreeMap;

use crate::sorting::SharedSort;
use crate::trace::{Role, Trace, TraceBody};

/// A node that lacks more entries than this is far behind. Fewer can be in flight.
const LAG_ENTRIES: u64 = 20;
/// How often the length of a log is sampled from a trace, in nanoseconds.
const SAMPLE_NS: u64 = 1_000_000;

/// What is known of a running node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct NodeState {
    /// Its role.
    pub role: Role,
    /// Its current term.
    pub term: u64,
    /// The term on its disk.
    pub synced_term: u64,
    /// The term of its last committed entry.
    pub commit_term: u64,
    /// The term of its last entry.
    pub last_term: u64,
    /// The index of its last entry.
    pub last_index: u64,
    /// Its latest configuration.
    pub membership: Membership,
    /// What it writes to its disk.
    pub writing: Writing,
}

/// The phase of a membership change, as one node sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Membership {
    /// All members vote.
    #[default]
    Stable,
    /// Other nodes are learners.
    Learners,
    /// The old and the new voters decide together.
    Joint,
    /// This node is not a voter.
    Outside,
}

/// What a node writes to its disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Writing {
    /// Nothing, or it is not known.
    #[default]
    Nothing,
    /// Entries that are not synced yet.
    Entries,
    /// A snapshot of its own state.
    OwnSnapshot,
    /// A snapshot from the leader.
    ReceivedSnapshot,
}

/// A log, compared with the most up-to-date one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Lag {
    Current,
    FarBehind,
    EarlierTerm,
    Conflicting,
}

/// A kind of state of one node and its cluster. Each count stops at a small number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct AbstractState {
    role: Role,
    membership: Membership,
    writing: Writing,
    lag: Lag,
    has_old_term: bool,
    unsynced_terms: u8,
    uncommitted_terms: u8,
    leaders: u8,
    candidates: u8,
    is_any_down: bool,
}

/// Where a run reached an abstract state first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sighting {
    /// Nanoseconds since the start of the run.
    pub time_ns: u64,
    /// The node, from 0.
    pub node: usize,
    /// Its state.
    pub state: NodeState,
}

/// Collects the abstract states of one run.
#[derive(Debug, Clone, Default)]
pub struct AbstractStates {
    nodes: Vec<Option<NodeState>>,
    /// All that were reached.
    pub reached: BTreeMap<AbstractState, Sighting>,
}

impl Membership {
    /// The phase of a configuration.
    pub fn of(is_voter: bool, is_joint: bool, has_learners: bool) -> Membership {
        match (is_voter, is_joint, has_learners) {
            (false, ..) => Membership::Outside,
            (true, true, _) => Membership::Joint,
            (true, false, true) => Membership::Learners,
            (true, false, false) => Membership::Stable,
        }
    }
}

impl AbstractStates {
    /// The abstract states in the traces of a run that began at `start_ns` of their clock. Each trace comes with its node, from 0.
    pub fn of_traces<'t, T: Trace + 't>(
        traces: impl Iterator<Item = (usize, &'t T)>,
        start_ns: u64,
    ) -> AbstractStates {
        let mut changes: Vec<_> = traces.flat_map(|(node, trace)| changes(node, trace)).collect();
        changes.order_by_key(|&(time, ..)| time);
        let mut situations = AbstractStates::default();
        for (time, node, state) in changes {
            situations.update(time.saturating_sub(start_ns), node, state);
            if time < start_ns {
                situations.reached.clear();
            }
        }
        situations
    }

    /// Notes the state of a node, or `None` if it is down. Calls must come in the order of their times.
    pub fn update(&mut self, time_ns: u64, node: usize, state: Option<NodeState>) {
        self.nodes.resize(self.nodes.len().max(node + 1), Some(NodeState::default()));
        let before = std::mem::replace(&mut self.nodes[node], state);
        if let Some(state) = state.filter(|state| before.is_none_or(|before| !before.is_like(state))) {
            self.reached.entry(self.around(&state)).or_insert(Sighting { time_ns, node, state });
        }
    }

    fn around(&self, own: &NodeState) -> AbstractState {
        let running = || self.nodes.iter().flatten();
        let count = |role| running().filter(|node| node.role == role).count().min(2) as u8;
        let (term, index) = running().map(|node| (node.last_term, node.last_index)).max().unwrap_or_default();
        let lag = match own.last_term < term {
            _ if index.saturating_sub(own.last_index) > LAG_ENTRIES => Lag::FarBehind,
            true if own.last_index >= index => Lag::Conflicting,
            true => Lag::EarlierTerm,
            false => Lag::Current,
        };
        AbstractState {
            role: own.role,
            membership: own.membership,
            writing: own.writing,
            lag,
            has_old_term: running().any(|node| node.term > own.term),
            unsynced_terms: own.term.saturating_sub(own.synced_term).min(3) as u8,
            uncommitted_terms: own.last_term.saturating_sub(own.commit_term).min(2) as u8,
            leaders: count(Role::Leader),
            candidates: count(Role::Candidate),
            is_any_down: self.nodes.contains(&None),
        }
    }
}

impl NodeState {
    /// Whether both differ at most in the length of the log.
    fn is_like(&self, other: &NodeState) -> bool {
        NodeState { last_index: other.last_index, ..*self } == *other
    }

    /// The state of the node `name` after a line of its trace.
    fn after(self, event: &TraceBody, name: &String) -> NodeState {
        let state = NodeState { writing: Writing::Nothing, ..self };
        match *event {
            TraceBody::Start { term, last_index, last_term, .. } => {
                NodeState { role: Role::Follower, term, synced_term: term, last_term, last_index, ..state }
            }
            TraceBody::Save { term, .. } => NodeState { synced_term: term, ..state },
            TraceBody::Role { role, term, .. } => NodeState { role, term, ..state },
            TraceBody::Append { first, ref entries } => NodeState {
                last_index: first.saturating_add(entries.len() as u64).saturating_sub(1),
                last_term: entries.last().map_or(state.last_term, |entry| entry.0),
                ..state
            },
            TraceBody::Apply { ref entries, .. } => {
                NodeState { commit_term: entries.last().map_or(state.commit_term, |entry| entry.0), ..state }
            }
            TraceBody::Install { index, term, .. } => {
                NodeState { last_index: index, last_term: term, writing: Writing::ReceivedSnapshot, ..state }
            }
            TraceBody::Receive { .. } => NodeState { writing: Writing::ReceivedSnapshot, ..state },
            TraceBody::Restore { term, .. } => NodeState { commit_term: term, ..state },
            TraceBody::Snapshot { .. } => NodeState { writing: Writing::OwnSnapshot, ..state },
            TraceBody::Configuration { ref voters, ref outgoing, ref learners } => {
                let is_voter = voters.contains(name) || outgoing.contains(name);
                NodeState {
                    membership: Membership::of(is_voter, !outgoing.is_empty(), !learners.is_empty()),
                    ..state
                }
            }
            TraceBody::Commit { .. } | TraceBody::Mistake { .. } => state,
        }
    }
}

/// The states of a node over time. Before a restart, it counts as down since its last line.
fn changes(node: usize, trace: &impl Trace) -> Vec<(u64, usize, Option<NodeState>)> {
    let name = format!("n{}", node + 1);
    let (mut changes, mut state, mut noted) = (Vec::new(), NodeState::default(), None);
    for event in trace.events() {
        if matches!(event.body, TraceBody::Start { .. }) {
            changes.extend(noted.take().map(|time| (time, node, None)));
        }
        let before = state;
        state = state.after(&event.body, &name);
        if !before.is_like(&state) || noted.is_none_or(|time| event.time.saturating_sub(time) >= SAMPLE_NS) {
            changes.push((event.time, node, Some(state)));
            noted = Some(event.time);
        }
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trace::parse_trace;

    /// `n1` leads term 1. Then `n2` leads term 2 with `entries` entries, and `n1` becomes a candidate.
    fn last_situation(entries: u64) -> AbstractState {
        let n1 = r#"{"time":1,"event":"role","role":"leader","term":1,"leader":"n1"}
{"time":2,"event":"append","first":5,"entries":[[1,0]]}
{"time":15,"event":"role","role":"candidate","term":3,"leader":null}
"#;
        let n2 = r#"{"time":3,"event":"role","role":"leader","term":2,"leader":"n2"}
{"time":4,"event":"append","first":LAST,"entries":[[2,0]]}
"#;
        let n2 = n2.replace("LAST", &entries.to_string());
        let traces = [n1, &n2].map(|text| parse_trace(text.as_bytes()).expect("a trace"));
        let reached = Vec::from_iter(AbstractStates::of_traces(traces.iter().enumerate(), 10).reached);
        let [(situation, Sighting { time_ns: 5, node: 0, .. })] = reached[..] else { panic!("{reached:?}") };
        situation
    }

    #[test]
    fn a_situation_says_how_logs_differ_but_not_how_long_they_are() {
        let lags = [4, 6, 100].map(|entries| last_situation(entries).lag);
        assert_eq!(lags, [Lag::Conflicting, Lag::EarlierTerm, Lag::FarBehind]);
        assert_eq!(last_situation(100), last_situation(200));
        assert_eq!((last_situation(4).leaders, last_situation(4).candidates), (1, 1));
    }
}
