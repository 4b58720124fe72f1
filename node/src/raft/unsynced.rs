//! Disk writes in progress, and the messages that wait for them.
//!
//! The paper demands that a node updates its persistent state before it responds (Figure 2). So a message that depends
//! on the hard state or on stored entries waits until all earlier writes are synced.

use std::collections::VecDeque;

use super::WriteId;
use super::message::Message;
use super::types::{EntryId, Index, Snapshot};

/// Writes that are not synced yet, oldest first.
#[derive(Debug, Clone, Default)]
pub(crate) struct Unsynced {
    pub(crate) writes: VecDeque<PendingWrite>,
    latest: WriteId,
}

/// A write that is not synced yet.
#[derive(Debug, Clone)]
pub(crate) struct PendingWrite {
    pub(crate) id: WriteId,
    hard_state: bool,
    /// The last entry that it writes.
    pub(crate) last: Option<EntryId>,
    /// The log was cut after this index while the write was in progress.
    cut_after: Index,
    /// The snapshot that it installs.
    snapshot: Option<Snapshot>,
    /// The messages that wait for it.
    pub(crate) messages: Vec<Message>,
}

/// The result of one write, or of several that were synced together.
#[derive(Debug, Default)]
pub(super) struct Synced {
    /// The last entry that is durable now.
    pub(super) last: Option<Index>,
    /// The snapshot that is installed now.
    pub(super) snapshot: Option<Snapshot>,
    /// The messages that may be sent now.
    pub(super) messages: Vec<Message>,
}

impl Unsynced {
    pub(crate) fn begin(
        &mut self,
        hard_state: bool,
        last: Option<EntryId>,
        snapshot: Option<Snapshot>,
    ) -> WriteId {
        self.latest = WriteId(self.latest.0 + 1);
        let (id, cut_after, messages) = (self.latest, Index(u64::MAX), Vec::new());
        self.writes.push_back(PendingWrite { id, hard_state, last, cut_after, snapshot, messages });
        id
    }

    /// Keeps `message` until all current writes are synced. Returns it if there are none.
    pub(super) fn defer(&mut self, message: Message) -> Option<Message> {
        match self.writes.back_mut() {
            Some(write) => {
                write.messages.push(message);
                None
            }
            None => Some(message),
        }
    }

    /// Whether a write of the hard state is in progress.
    pub(super) fn has_hard_state(&self) -> bool {
        self.writes.iter().any(|write| write.hard_state)
    }

    /// Whether a snapshot is being installed.
    pub(super) fn has_snapshot(&self) -> bool {
        self.writes.iter().any(|write| write.snapshot.is_some())
    }

    /// The log was cut at `index`: entries written before from there on will not become durable.
    pub(super) fn cut(&mut self, index: Index) {
        for write in &mut self.writes {
            write.cut_after = write.cut_after.min(index.previous());
        }
    }

    /// Write `id` and all earlier ones are synced. Returns them as one.
    pub(super) fn finish(&mut self, id: WriteId) -> Synced {
        assert!(id <= self.latest, "write {id:?} does not exist");
        let mut synced = Synced::default();
        while let Some(write) = self.writes.pop_front_if(|write| write.id <= id) {
            synced.last = synced.last.max(write.last.map(|last| last.index.min(write.cut_after)));
            synced.snapshot = write.snapshot.or(synced.snapshot);
            synced.messages.extend(write.messages);
        }
        synced
    }
}
