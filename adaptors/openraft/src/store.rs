//! What both kinds of storage traits have in common: reads of the log, and snapshots. The bytes of a snapshot are the commands, with
//! eight for each.

use std::fmt::Debug;
use std::io::Cursor;
use std::ops::RangeBounds;
use std::rc::Rc;

use openraft::{EmptyNode, RaftLogReader, RaftSnapshotBuilder, Snapshot, SnapshotMeta};
use rafture_adaptor::NodeId;

use crate::disk::{Disk, State};
use crate::settings::Settings;
use crate::{Entry, Stored, Types};

pub type Bytes = Box<Cursor<Vec<u8>>>;
pub type Meta = SnapshotMeta<NodeId, EmptyNode>;

#[derive(Clone)]
pub struct Store {
    pub disk: Rc<Disk>,
    /// The node and its incarnation. With `built`, it makes the id of each snapshot unique.
    name: String,
    built: u64,
    #[cfg_attr(feature = "whole-reads", expect(dead_code))]
    limits_reads: bool,
}

pub struct Builder {
    disk: Rc<Disk>,
    state: State,
}

impl Store {
    pub fn new(name: String, disk: Rc<Disk>, settings: Settings) -> Store {
        Store { disk, name, built: 0, limits_reads: settings.limited_reads }
    }

    pub fn builder(&mut self) -> Builder {
        self.built += 1;
        let snapshot_id = format!("{}-{}", self.name, self.built);
        let state = State { snapshot_id, ..self.disk.contents().state.clone() };
        Builder { disk: self.disk.clone(), state }
    }

    pub async fn install(&self, meta: &Meta, bytes: Bytes) -> Stored<()> {
        let state = State {
            applied: meta.last_log_id,
            members: meta.last_membership.clone(),
            list: bytes.get_ref().as_chunks().0.iter().copied().map(u64::from_le_bytes).collect(),
            snapshot_id: meta.snapshot_id.clone(),
        };
        self.disk.save_snapshot(&state).await;
        self.disk.restore(state);
        Ok(())
    }
}

impl RaftLogReader<Types> for Store {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug>(
        &mut self,
        range: R,
    ) -> Stored<Vec<Entry>> {
        Ok(self.disk.entries(range).await)
    }

    #[cfg(not(feature = "whole-reads"))]
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Stored<Vec<Entry>> {
        let end = if self.limits_reads { end.min(start + 2) } else { end };
        Ok(self.disk.entries(start..end).await)
    }
}

pub fn encode(state: &State) -> Snapshot<Types> {
    let meta = SnapshotMeta {
        last_log_id: state.applied,
        last_membership: state.members.clone(),
        snapshot_id: state.snapshot_id.clone(),
    };
    let bytes = state.list.iter().flat_map(|command| command.to_le_bytes()).collect();
    Snapshot { meta, snapshot: Box::new(Cursor::new(bytes)) }
}

impl RaftSnapshotBuilder<Types> for Builder {
    async fn build_snapshot(&mut self) -> Stored<Snapshot<Types>> {
        self.disk.save_snapshot(&self.state).await;
        Ok(encode(&self.state))
    }
}
