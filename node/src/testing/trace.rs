//! The observer that turns the events of a replica into trace records. The trace reader is in `rafture-checker`.
//!
//! A record about the disk is written after the sync, and every record before its effect is visible to other nodes or
//! clients. So a trace never claims what did not happen. A killed node's trace may miss only events that no node or
//! client could see.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::raft::{Configuration, HardState, NodeId, Recovered, Role, Snapshot, Status, Write};
use crate::replica::{Effect, Event, Observer, State};

rafture_types::declare_records! {
    /// An event inside a replica.
    #[derive(Debug, Clone, PartialEq, Eq, Serialize)]
    TraceRecord, role: &'static str
}

#[derive(Debug)]
pub(super) struct Tracer {
    /// The first record. The core may change what it has recovered, so it is made before the start.
    start: TraceRecord,
    /// The entries of the commit that is being applied, and the index of the last one.
    applied: (Vec<(u64, u32, u64)>, u64),
}

impl Tracer {
    pub(super) fn new(Recovered { hard_state, log, .. }: &Recovered) -> Tracer {
        let (last, last_chain) = log.last();
        let (term, vote) = (hard_state.term.0, name(hard_state.vote));
        let start =
            TraceRecord::Start { term, vote, last_index: last.index.0, last_term: last.term.0, last_chain };
        Tracer { start, applied: Default::default() }
    }
}

impl Observer for Tracer {
    fn observe(&mut self, event: Event<'_>, state: &State<'_>, effects: &mut Vec<Effect>) {
        let mut add = |record| effects.push(Effect::Trace(record));
        let restore = |&Snapshot { last, chain, .. }| TraceRecord::Restore {
            index: last.index.0,
            term: last.term.0,
            chain,
            digest: state.machine.digest(),
        };
        match event {
            Event::Started => {
                add(self.start.clone());
                state.raft.snapshot().map(restore).into_iter().for_each(add);
            }
            Event::Synced(writes) => writes.iter().for_each(|write| synced(write, &mut add)),
            Event::StatusChanged(status) => add(role(status)),
            Event::ConfigurationChanged(members) => add(configuration(members)),
            Event::Applied(entry, _) => {
                self.applied.0.push((entry.id.term.0, entry.chain, state.machine.digest()));
                self.applied.1 = entry.id.index.0;
            }
            Event::Committed => {
                let (entries, index) = std::mem::take(&mut self.applied);
                add(TraceRecord::Commit { term: state.raft.term().0, index });
                add(TraceRecord::Apply { first: index + 1 - entries.len() as u64, entries });
            }
            Event::Restored(snapshot) => add(restore(snapshot)),
            Event::SnapshotBegun(Snapshot { last, .. }) => {
                add(TraceRecord::Snapshot { index: last.index.0, term: last.term.0 });
            }
            _ => {}
        }
    }
}

fn synced(write: &Write, add: &mut impl FnMut(TraceRecord)) {
    if let Some(HardState { term, vote }) = write.hard_state {
        add(TraceRecord::Save { term: term.0, vote: name(vote) });
    }
    if let Some(first) = write.entries.first() {
        let entries = write.entries.iter().map(|entry| (entry.id.term.0, entry.chain)).collect();
        add(TraceRecord::Append { first: first.id.index.0, entries });
    }
    if let Some(chunk) = &write.chunk {
        let Snapshot { last, chain, .. } = chunk.snapshot;
        let (index, term) = (last.index.0, last.term.0);
        match chunk.offset {
            _ if chunk.is_last() => add(TraceRecord::Install { index, term, chain }),
            0 => add(TraceRecord::Receive { index, term }),
            _ => {}
        }
    }
}

fn configuration(Configuration { voters, outgoing, learners, .. }: &Configuration) -> TraceRecord {
    let names = |nodes: &BTreeSet<NodeId>| nodes.iter().map(NodeId::to_string).collect();
    TraceRecord::Configuration { voters: names(voters), outgoing: names(outgoing), learners: names(learners) }
}

fn role(status: Status) -> TraceRecord {
    let role = match status.role {
        Role::Follower => "follower",
        Role::PreCandidate => "pre-candidate",
        Role::Candidate => "candidate",
        Role::Leader => "leader",
    };
    TraceRecord::Role { role, term: status.term.0, leader: name(status.leader) }
}

fn name(node: Option<NodeId>) -> Option<String> {
    node.map(|node| node.to_string())
}
