//! What samples show of the events in a node, for triggers and for the guided search. No verdict depends on it.

use std::collections::BTreeMap;

use super::{Answer, Sample};
use crate::abstract_states::{AbstractStates, Membership, NodeState, Writing};
use crate::trace::{Role, TraceBody};

/// A node counts as down if it has not answered for this long.
const SILENT_NS: u64 = 1_000_000_000;

/// The events between two samples of one process, in the form of a trace. Without `before`, the process is a new one.
pub fn events(before: Option<&Sample>, now: &Sample) -> Vec<TraceBody> {
    let (term, vote) = (now.term.unwrap_or(0), now.vote.clone());
    let Some(before) = before else {
        return vec![TraceBody::Start {
            term,
            vote,
            last_index: now.last.unwrap_or(0),
            last_term: 0,
            last_chain: 0,
        }];
    };
    let is_new_term = now.term > before.term;
    let role = now.role.filter(|_| is_new_term || now.role != before.role);
    let voters = now.members.clone().filter(|_| before.members.is_some() && now.members != before.members);
    let snapshot = now.snapshot.map(|index| match writing(before, now) {
        Writing::ReceivedSnapshot => Some(TraceBody::Install { index, term, chain: 0 }),
        Writing::OwnSnapshot => Some(TraceBody::Snapshot { index, term }),
        Writing::Nothing | Writing::Entries => None,
    });
    let all = [
        is_new_term.then_some(TraceBody::Save { term, vote }),
        role.map(|role| TraceBody::Role { role, term, leader: now.leader.clone() }),
        voters.map(|voters| TraceBody::Configuration { voters, outgoing: Vec::new(), learners: Vec::new() }),
        snapshot.flatten(),
    ];
    all.into_iter().flatten().collect()
}

/// A new snapshot of a follower counts as received if most of what the node has gained since a moment ago is in that snapshot.
fn writing(before: &Sample, now: &Sample) -> Writing {
    let Some(index) = now.snapshot.filter(|_| now.snapshot > before.snapshot) else {
        return Writing::Nothing;
    };
    let last = |sample: &Sample| sample.last.or(sample.progress()).unwrap_or(index);
    let is_leap = index.saturating_sub(last(before)) > last(now).saturating_sub(index);
    if is_leap && now.role != Some(Role::Leader) { Writing::ReceivedSnapshot } else { Writing::OwnSnapshot }
}

/// The situations that these answers show. `nodes` are the names of all nodes.
pub fn situations(answers: &mut dyn Iterator<Item = Answer>, nodes: &[String]) -> AbstractStates {
    let mut situations = AbstractStates::default();
    let mut known: BTreeMap<usize, (Answer, NodeState)> = BTreeMap::new();
    for now in answers {
        let Some(node) = nodes.iter().position(|name| *name == now.node) else { continue };
        for (silent, _) in known.extract_if(.., |_, (last, _)| last.time + SILENT_NS < now.time) {
            situations.update(now.time, silent, None);
        }
        let (before, old) =
            known.remove(&node).map_or_else(Default::default, |(last, state)| (last.sample, state));
        let term = now.sample.term.unwrap_or(0);
        // A status does not have the terms of entries. An entry that is new is most likely of the current term.
        let term_of = |has_changed: bool, old: u64| if has_changed { term } else { old };
        let has_all = now.sample.members.as_ref().is_none_or(|members| members.len() >= nodes.len());
        let state = NodeState {
            role: now.sample.role.unwrap_or_default(),
            term,
            synced_term: term,
            commit_term: term_of(now.sample.progress() != before.progress(), old.commit_term),
            last_term: term_of(now.sample.last != before.last || before.last.is_none(), old.last_term),
            last_index: now.sample.last.or(now.sample.progress()).unwrap_or(0),
            membership: if has_all { Membership::Stable } else { Membership::Learners },
            writing: writing(&before, &now.sample),
        };
        situations.update(now.time, node, Some(state));
        known.insert(node, (now, state));
    }
    situations
}
