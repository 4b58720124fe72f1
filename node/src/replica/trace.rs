//! Trace records: what a replica reports about its inner state. The trace reader is in `rafture-checker`.
//!
//! A record about the disk is written after the sync, and every record before its effect is visible to other nodes or
//! clients. So a trace never claims what did not happen. A killed node's trace may miss only events that no node or
//! client could see.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::raft::{Configuration, HardState, NodeId, Recovered, Role, Snapshot, Status, Write};

/// An event inside a replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the trace reader documents the fields")]
pub enum TraceRecord {
    /// The replica started with this data on its disk.
    Start { term: u64, vote: Option<String>, last_index: u64, last_term: u64, last_chain: u32 },
    /// Term and vote are synced.
    Save { term: u64, vote: Option<String> },
    /// Entries are synced: term and chained checksum of each.
    Append { first: u64, entries: Vec<(u64, u32)> },
    /// The role, term or known leader changed.
    Role { role: &'static str, term: u64, leader: Option<String> },
    /// The commit index advanced.
    Commit { term: u64, index: u64 },
    /// Entries were applied: term, chained checksum, and digest of the state machine after each.
    Apply { first: u64, entries: Vec<(u64, u32, u64)> },
    /// The first of several chunks of a snapshot from the leader is written.
    Receive { index: u64, term: u64 },
    /// A snapshot from the leader is installed on disk, and the log continues after it.
    Install { index: u64, term: u64, chain: u32 },
    /// The state machine was replaced by a snapshot.
    Restore { index: u64, term: u64, chain: u32, digest: u64 },
    /// The replica starts to save a snapshot.
    Snapshot { index: u64, term: u64 },
    /// The latest configuration in the log changed.
    Configuration { voters: Vec<String>, outgoing: Vec<String>, learners: Vec<String> },
    /// The last step of the replica was wrong.
    Mistake { sentence: String },
}

impl TraceRecord {
    pub(super) fn start(recovered: &Recovered) -> TraceRecord {
        let HardState { term, vote } = recovered.hard_state;
        let log = &recovered.log;
        let last = log.entries.last().map_or((log.base, log.chain), |entry| (entry.id, entry.chain));
        TraceRecord::Start {
            term: term.0,
            vote: name(vote),
            last_index: last.0.index.0,
            last_term: last.0.term.0,
            last_chain: last.1,
        }
    }

    /// The records for a synced write.
    pub(super) fn written(write: &Write) -> Vec<TraceRecord> {
        let mut records = Vec::new();
        if let Some(HardState { term, vote }) = write.hard_state {
            records.push(TraceRecord::Save { term: term.0, vote: name(vote) });
        }
        if let Some(first) = write.entries.first() {
            let entries = write.entries.iter().map(|entry| (entry.id.term.0, entry.chain)).collect();
            records.push(TraceRecord::Append { first: first.id.index.0, entries });
        }
        if let Some(chunk) = &write.chunk {
            let Snapshot { last, chain, .. } = chunk.snapshot;
            let (index, term) = (last.index.0, last.term.0);
            match chunk.offset {
                _ if chunk.is_last() => records.push(TraceRecord::Install { index, term, chain }),
                0 => records.push(TraceRecord::Receive { index, term }),
                _ => {}
            }
        }
        records
    }

    pub(super) fn restore(snapshot: &Snapshot, digest: u64) -> TraceRecord {
        let Snapshot { last, chain, .. } = *snapshot;
        TraceRecord::Restore { index: last.index.0, term: last.term.0, chain, digest }
    }

    pub(super) fn snapshot(snapshot: &Snapshot) -> TraceRecord {
        TraceRecord::Snapshot { index: snapshot.last.index.0, term: snapshot.last.term.0 }
    }

    pub(super) fn configuration(configuration: &Configuration) -> TraceRecord {
        let names = |nodes: &BTreeSet<NodeId>| nodes.iter().map(NodeId::to_string).collect();
        let Configuration { voters, outgoing, learners, .. } = configuration;
        TraceRecord::Configuration {
            voters: names(voters),
            outgoing: names(outgoing),
            learners: names(learners),
        }
    }

    pub(super) fn role(status: Status) -> TraceRecord {
        let role = match status.role {
            Role::Follower => "follower",
            Role::PreCandidate => "pre-candidate",
            Role::Candidate => "candidate",
            Role::Leader => "leader",
        };
        TraceRecord::Role { role, term: status.term.0, leader: name(status.leader) }
    }
}

fn name(node: Option<NodeId>) -> Option<String> {
    node.map(|node| node.to_string())
}
