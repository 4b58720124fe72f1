//! Which kinds of events a system writes. It may leave out any kind, and no rule may take a missing line for a missing action.

use crate::trace::{Role, TraceBody};

/// What the traces of all nodes have shown.
#[derive(Default)]
pub(super) struct Kinds {
    pub(super) has_appends: bool,
    pub(super) has_applies: bool,
    /// Whether a node shows how its state machine is built again after a start. A state machine on disk needs no such step.
    pub(super) has_rebuilds: bool,
    /// Whether a node has noted a vote for 0.
    has_vote_for_zero: bool,
    /// Whether 0 is known to be a node.
    has_node_zero: bool,
    /// Whether an applied entry has a chain or a digest other than 0.
    pub(super) has_checksums: bool,
}

/// The node that some libraries, such as those of etcd and TiKV, write for "nobody". Others number their nodes from it.
pub(super) const ZERO: &str = "0";

impl Kinds {
    /// Notes the name of a node.
    pub(super) fn add_node(&mut self, name: &str) {
        let before = name.trim_end_matches('0');
        self.has_node_zero |=
            before.len() < name.len() && !before.ends_with(|last: char| last.is_ascii_digit());
    }

    /// Whether there are votes for 0, and nothing shows that this is a node.
    pub(super) fn is_zero_no_vote(&self) -> bool {
        self.has_vote_for_zero && !self.has_node_zero
    }

    /// Notes the next event of a node. `applied` is the highest index that the node has applied so far.
    pub(super) fn add(&mut self, event: &TraceBody, applied: u64) {
        match event {
            TraceBody::Append { .. } => self.has_appends = true,
            TraceBody::Apply { first, entries } => {
                self.has_checksums |= entries.iter().any(|&(_, chain, digest)| chain != 0 || digest != 0);
                self.has_applies = true;
                self.has_rebuilds |= *first <= applied;
            }
            TraceBody::Restore { .. } => self.has_rebuilds = true,
            // This system has another way to write "nobody".
            TraceBody::Save { vote: None, .. } => self.has_node_zero = true,
            TraceBody::Save { vote, .. } | TraceBody::Start { vote, .. } => {
                self.has_vote_for_zero |= vote.as_deref() == Some(ZERO);
            }
            TraceBody::Role { role: Role::Leader, leader, .. } => {
                self.has_node_zero |= leader.as_deref() == Some(ZERO);
            }
            TraceBody::Configuration { voters, .. } => {
                self.has_node_zero |= voters.iter().any(|voter| voter == ZERO);
            }
            _ => {}
        }
    }
}
