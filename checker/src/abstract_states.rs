//! Abstract states: the kinds of states that a Raft cluster reached in a run. They measure the coverage of a search; no verdict depends on them.
//!
//! An abstract state describes one node and the cluster around it, without names, indexes or times. For example: a candidate whose log conflicts
//! with the newest one, in a joint configuration, while a node is down. So different runs can reach the same abstract state.

use std::collections::BTreeMap;

use crate::trace::Role;

/// A node that lacks more entries than this is far behind. Fewer can be in flight.
const LAG_ENTRIES: u64 = 20;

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
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Node 0 leads term 1. Then node 1 leads term 2 with `entries` entries, and node 0 becomes a candidate.
    fn last_situation(entries: u64) -> AbstractState {
        let leader = |term, last_index| NodeState {
            role: Role::Leader,
            term,
            last_term: term,
            last_index,
            ..NodeState::default()
        };
        let mut states = AbstractStates::default();
        states.update(1, 0, Some(leader(1, 5)));
        states.update(2, 1, Some(leader(2, entries)));
        states.reached.clear();
        states.update(5, 0, Some(NodeState { role: Role::Candidate, term: 3, ..leader(1, 5) }));
        let reached = Vec::from_iter(states.reached);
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
