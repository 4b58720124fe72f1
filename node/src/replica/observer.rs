//! The one hook through which traces and tests see a replica. An observer is told what happens, and changes nothing.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::panic::{RefUnwindSafe, UnwindSafe};

use super::{Effect, Request};
use crate::machine::Machine;
use crate::raft::{
    Configuration, Entry, EntryId, Input, Message, NodeId, Output, Raft, RequestId, Snapshot, Status, Time,
    Write,
};
use crate::resp::Reply;

/// Follows one replica from its start.
pub(crate) trait Observer: Debug + Send + Sync + UnwindSafe + RefUnwindSafe {
    /// Notes an event. It may add [`Effect::Trace`] to the effects of the replica.
    fn observe(&mut self, event: Event<'_>, state: &State<'_>, effects: &mut Vec<Effect>);
}

/// A replica at the time of an event.
#[derive(Clone, Copy)]
pub(crate) struct State<'a> {
    pub(crate) raft: &'a Raft,
    pub(crate) machine: &'a Machine,
    /// The node to which it sends clients.
    pub(crate) leader: Option<NodeId>,
    /// Monotonic time.
    pub(crate) now: Time,
}

/// What happens in a replica.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Event<'a> {
    /// It has recovered its data.
    Started,
    /// A message has arrived, perhaps for another node.
    Arrived(&'a Message),
    /// A request of a client has arrived.
    Submitted(RequestId, &'a Request),
    /// These writes are synced.
    Synced(&'a [Write]),
    /// The disk is full until the next write is synced.
    DiskFull,
    /// The core is about to handle this input.
    StepBegins(&'a Input),
    /// The core has returned these outputs.
    Stepped(&'a [Output]),
    /// The replica has carried out all outputs of the step.
    StepEnded,
    /// The role, term or known leader has changed.
    StatusChanged(Status),
    /// The members have changed.
    ConfigurationChanged(&'a Configuration),
    /// An entry was applied, with this reply.
    Applied(&'a Entry, &'a Reply),
    /// All entries of one commit were applied.
    Committed,
    /// The state machine was replaced by this snapshot.
    Restored(&'a Snapshot),
    /// The replica begins to save this snapshot.
    SnapshotBegun(&'a Snapshot),
    /// The snapshot was saved, or that has failed.
    SnapshotEnded,
    /// The snapshots before this entry are removed, except those in the set.
    Compacted(EntryId, &'a BTreeSet<EntryId>),
    /// A request gets this reply.
    Answered(RequestId, &'a Reply),
}
