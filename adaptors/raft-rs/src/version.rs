//! What differs between the versions 0.6 and 0.7 of the library: the trait `Storage`, and some calls.

use raft::eraftpb::{Entry, Snapshot};
use raft::{RaftState, RawNode, Result, Storage};
use rafture_adaptor::NodeId;

use crate::store::Store;
pub use own::{CALLS, Fetches, Priority, call, fetch, request_snapshot, set_check_quorum};

impl Storage for Store {
    fn initial_state(&self) -> Result<RaftState> {
        Ok(self.state())
    }

    fn term(&self, index: u64) -> Result<u64> {
        Ok(self.term_at(index)?)
    }

    fn first_index(&self) -> Result<u64> {
        Ok(self.first())
    }

    fn last_index(&self) -> Result<u64> {
        Ok(self.last())
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        #[cfg(not(feature = "raft-0-6"))] context: raft::GetEntriesContext,
    ) -> Result<Vec<Entry>> {
        #[cfg(not(feature = "raft-0-6"))]
        if context.can_async() && self.is_cold(low) {
            self.fetches.begin(context)?;
        }
        Ok(self.slice(low, high, max_size.into())?)
    }

    fn snapshot(&self, index: u64, #[cfg(not(feature = "raft-0-6"))] _to: u64) -> Result<Snapshot> {
        Ok(self.snapshot_from(index)?)
    }
}

#[cfg(not(feature = "raft-0-6"))]
mod own {
    use std::cell::RefCell;

    use raft::{GetEntriesContext, StorageError};

    use super::{NodeId, RawNode, Result, Store};

    pub const CALLS: &[&str] = &["adjust-inflight", "free-inflight"];

    pub type Priority = i64;

    /// The reads of entries that are under way.
    #[derive(Default)]
    pub struct Fetches {
        contexts: RefCell<Vec<GetEntriesContext>>,
        have_arrived: bool,
    }

    impl Fetches {
        pub fn are_open(&self) -> bool {
            !self.contexts.borrow().is_empty()
        }

        pub(super) fn begin(&self, context: GetEntriesContext) -> Result<()> {
            if self.have_arrived {
                return Ok(());
            }
            self.contexts.borrow_mut().push(context);
            Err(StorageError::LogTemporarilyUnavailable.into())
        }
    }

    /// Ends all reads of entries.
    pub fn fetch(raw: &mut RawNode<Store>) {
        raw.mut_store().fetches.have_arrived = true;
        for context in raw.store().fetches.contexts.take() {
            raw.on_entries_fetched(context);
        }
        raw.mut_store().fetches.have_arrived = false;
    }

    pub fn request_snapshot(raw: &mut RawNode<Store>) -> Result<()> {
        raw.request_snapshot()
    }

    pub fn set_check_quorum(raw: &mut RawNode<Store>, is_on: bool) {
        raw.raft.set_check_quorum(is_on);
    }

    pub fn call(raw: &mut RawNode<Store>, name: &str, peer: NodeId, random: u32) {
        match name {
            // A limit of 0 is left out, because it is meant to stop the follower.
            "adjust-inflight" => raw.raft.adjust_max_inflight_msgs(peer, [1, 2, 3, 256][random as usize % 4]),
            "free-inflight" => raw.raft.maybe_free_inflight_buffers(),
            _ => {}
        }
    }
}

#[cfg(feature = "raft-0-6")]
mod own {
    use super::{NodeId, RawNode, Result, Store};

    pub const CALLS: &[&str] = &[];

    pub type Priority = u64;

    /// This version reads all entries at once.
    #[derive(Default)]
    pub struct Fetches;

    impl Fetches {
        pub fn are_open(&self) -> bool {
            false
        }
    }

    pub fn fetch(_raw: &mut RawNode<Store>) {}

    /// Asks for the index that later versions choose themselves.
    pub fn request_snapshot(raw: &mut RawNode<Store>) -> Result<()> {
        raw.request_snapshot(raw.raft.raft_log.last_index())
    }

    pub fn set_check_quorum(_raw: &mut RawNode<Store>, _is_on: bool) {}

    pub fn call(_raw: &mut RawNode<Store>, _name: &str, _peer: NodeId, _random: u32) {}
}
