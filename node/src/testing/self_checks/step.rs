//! One step of the core as the checks see it: the state before it, its cause, and the state after it.

use std::sync::Arc;
use std::time::Duration;

use super::members::is_quorum;
use crate::raft::{
    Body, Config, Configuration, EntryId, HardState, Index, Input, Message, NodeId, Output, Raft, Role,
    Status, Term, Time,
};
use crate::testing::findings::Findings;

/// A step that has just been made.
pub(super) struct Step<'a> {
    pub(super) before: &'a Before,
    /// The core after the step.
    pub(super) raft: &'a Raft,
    pub(super) status: Status,
    pub(super) now: Time,
    pub(super) outputs: &'a [Output],
    pub(super) settings: &'a Settings,
    pub(super) found: &'a Findings,
}

/// The settings of the core that matter here.
#[derive(Debug)]
pub(super) struct Settings {
    /// The shortest election timeout.
    pub(super) shortest: Duration,
    pub(super) longest: Duration,
    pub(super) heartbeat: Duration,
    pub(super) pre_vote: bool,
    /// How long a lease lasts by this node's clock, if leaders use leases.
    pub(super) lease: Option<Duration>,
    pub(super) uncommitted_bytes_max: u64,
}

/// The state before a step, and what caused the step.
#[derive(Debug)]
pub(super) struct Before {
    pub(super) status: Status,
    pub(super) commit: Index,
    /// The end of its log.
    pub(super) last: EntryId,
    pub(super) durable: Index,
    pub(super) hard_state: HardState,
    pub(super) deadline: Time,
    pub(super) configuration: Arc<Configuration>,
    pub(super) cause: Cause,
}

#[derive(Debug)]
pub(super) enum Cause {
    Tick,
    Message(Received),
    /// Writes of clients.
    Proposals,
    /// A snapshot up to this entry was saved.
    Saved(Index),
    Other,
}

/// A message that the node handles in this step.
#[derive(Debug)]
pub(super) struct Received {
    pub(super) from: NodeId,
    pub(super) term: Term,
    pub(super) kind: Kind,
}

#[derive(Debug)]
pub(super) enum Kind {
    /// From a leader, with entries or without.
    Entries(Entries),
    /// From a leader, with a part of a snapshot that ends at `last`. The node may already have that entry.
    Snapshot {
        last: Index,
        is_known: bool,
        is_first_chunk: bool,
    },
    PreVote,
    PreVoteReply,
    /// Whether the leader asked for this election.
    RequestVote(bool),
    TimeoutNow,
    Other,
}

/// The entries of a message, reduced to what the checks need.
#[derive(Debug)]
pub(super) struct Entries {
    /// Whether the node has the entry before them.
    pub(super) is_known: bool,
    /// The index of the last one, or of the entry before if there are none.
    pub(super) end: Index,
    /// The last one, and its chained checksum.
    pub(super) last: Option<(EntryId, u32)>,
    /// Whether the node had it already.
    pub(super) was_stored: bool,
    /// The highest index that may be committed because of the message.
    pub(super) commit: Index,
}

impl Step<'_> {
    /// The check `name` fails unless it `holds`. `deed` says what the node does wrong.
    #[inline]
    pub(super) fn check<T: Into<String>>(&self, name: &'static str, holds: bool, deed: impl FnOnce() -> T) {
        self.found.check(name, holds, deed);
    }

    pub(super) fn leads(&self) -> bool {
        self.status.role == Role::Leader
    }

    /// Whether the node led its present term before the step.
    pub(super) fn led(&self) -> bool {
        self.before.status.role == Role::Leader && self.before.status.term == self.status.term
    }

    pub(super) fn is_tick(&self) -> bool {
        matches!(self.before.cause, Cause::Tick)
    }

    /// Whether the step handles an election timeout.
    pub(super) fn is_timeout(&self) -> bool {
        self.is_tick() && self.now >= self.before.deadline && self.before.status.role != Role::Leader
    }

    pub(super) fn received(&self) -> Option<&Received> {
        if let Cause::Message(message) = &self.before.cause { Some(message) } else { None }
    }

    pub(super) fn has_new_members(&self) -> bool {
        *self.raft.configuration() != self.before.configuration
    }

    /// Whether the members for which `agree` is true decide, before the step or after it: the step may have changed the members.
    pub(super) fn is_quorum(&self, agree: impl Fn(NodeId) -> bool) -> bool {
        is_quorum(&self.before.configuration, &agree) || is_quorum(self.raft.configuration(), &agree)
    }

    /// Whether the node has committed an entry of its term.
    pub(super) fn has_committed(&self) -> bool {
        has_entry(self.raft, EntryId { term: self.status.term, index: self.raft.commit() })
    }
}

impl Settings {
    pub(super) fn of(config: &Config) -> Settings {
        let (shortest, longest) = config.election_timeout;
        Settings {
            shortest,
            longest,
            heartbeat: config.heartbeat,
            pre_vote: config.pre_vote,
            lease: config.lease_drift.map(|drift| shortest.mul_f64((1.0 - drift) / (1.0 + drift))),
            uncommitted_bytes_max: config.limits.uncommitted_bytes_max,
        }
    }
}

impl Before {
    pub(super) fn of(raft: &Raft, input: &Input) -> Before {
        Before {
            status: raft.status(),
            commit: raft.commit(),
            last: raft.last(),
            durable: raft.durable(),
            hard_state: raft.hard_state(),
            deadline: raft.election_deadline,
            configuration: Arc::clone(raft.configuration()),
            cause: match input {
                Input::Tick => Cause::Tick,
                Input::Receive(message) => Cause::Message(Received::of(message, raft)),
                Input::Propose(_) => Cause::Proposals,
                Input::Compact(snapshot) => Cause::Saved(snapshot.last.index),
                _ => Cause::Other,
            },
        }
    }
}

impl Received {
    fn of(message: &Message, raft: &Raft) -> Received {
        let kind = match &message.body {
            Body::AppendEntries { previous, entries, commit, .. } => {
                let last = entries.last().map(|entry| (entry.id, entry.chain));
                let end = Index(previous.index.0 + entries.len() as u64);
                Kind::Entries(Entries {
                    is_known: has_entry(raft, *previous),
                    end,
                    last,
                    was_stored: last.is_some_and(|(id, chain)| {
                        raft.term_and_chain_at(id.index) == Some((id.term, chain))
                    }),
                    commit: end.min(*commit),
                })
            }
            Body::InstallSnapshot { snapshot, offset, data, .. } => Kind::Snapshot {
                last: snapshot.last.index,
                is_known: has_entry(raft, snapshot.last),
                is_first_chunk: *offset == 0 && !data.is_empty(),
            },
            Body::PreVoteReply { .. } => Kind::PreVoteReply,
            Body::PreVote { .. } => Kind::PreVote,
            Body::RequestVote { transfer, .. } => Kind::RequestVote(*transfer),
            Body::TimeoutNow => Kind::TimeoutNow,
            _ => Kind::Other,
        };
        Received { from: message.from, term: message.term, kind }
    }

    pub(super) fn is_from_leader(&self) -> bool {
        matches!(self.kind, Kind::Entries(_) | Kind::Snapshot { .. })
    }
}

/// Whether the node has this entry in its log or in its snapshot.
pub(super) fn has_entry(raft: &Raft, entry: EntryId) -> bool {
    entry.index < raft.base().index
        || raft.term_and_chain_at(entry.index).is_some_and(|(term, _)| term == entry.term)
}
