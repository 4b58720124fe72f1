//! The log and the state machine behind the library's one trait `RaftStorage`. The library puts a lock around it.

use std::fmt::Debug;
use std::ops::RangeBounds;

use openraft::storage::{Adaptor, RaftStorage};
use openraft::{EmptyNode, LogState, RaftLogReader, Snapshot, SnapshotMeta, StoredMembership};
use rafture_adaptor::NodeId;
use tokio::sync::oneshot;

use crate::log::LogStore;
use crate::machine::{Builder, Bytes, Machine};
use crate::{Entry, LogId, Stored, Types, Vote};

pub struct Storage {
    log: LogStore,
    machine: Machine,
}

pub fn of(log: LogStore, machine: Machine) -> (Adaptor<Types, Storage>, Adaptor<Types, Storage>) {
    Adaptor::new(Storage { log, machine })
}

impl RaftLogReader<Types> for Storage {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug>(
        &mut self,
        range: R,
    ) -> Stored<Vec<Entry>> {
        self.log.try_get_log_entries(range).await
    }
}

impl RaftStorage<Types> for Storage {
    type LogReader = LogStore;
    type SnapshotBuilder = Builder;

    async fn get_log_state(&mut self) -> Stored<LogState<Types>> {
        self.log.get_log_state().await
    }

    async fn get_log_reader(&mut self) -> LogStore {
        self.log.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Stored<()> {
        self.log.save_vote(vote).await
    }

    async fn read_vote(&mut self) -> Stored<Option<Vote>> {
        self.log.read_vote().await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Stored<()> {
        self.log.save_committed(committed).await
    }

    async fn read_committed(&mut self) -> Stored<Option<LogId>> {
        self.log.read_committed().await
    }

    async fn append_to_log<I: IntoIterator<Item = Entry>>(&mut self, entries: I) -> Stored<()> {
        let (sender, receiver) = oneshot::channel();
        self.log.append(entries, || _ = sender.send(()));
        receiver.await.expect("the disk outlives its writes");
        Ok(())
    }

    async fn delete_conflict_logs_since(&mut self, since: LogId) -> Stored<()> {
        self.log.truncate(since).await
    }

    async fn purge_logs_upto(&mut self, upto: LogId) -> Stored<()> {
        self.log.purge(upto).await
    }

    async fn last_applied_state(&mut self) -> Stored<(Option<LogId>, StoredMembership<NodeId, EmptyNode>)> {
        self.machine.applied_state().await
    }

    async fn apply_to_state_machine(&mut self, entries: &[Entry]) -> Stored<Vec<u64>> {
        self.machine.apply(entries.to_vec()).await
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        self.machine.get_snapshot_builder().await
    }

    async fn begin_receiving_snapshot(&mut self) -> Stored<Bytes> {
        Ok(Bytes::default())
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta<NodeId, EmptyNode>, bytes: Bytes) -> Stored<()> {
        self.machine.install_snapshot(meta, bytes).await
    }

    async fn get_current_snapshot(&mut self) -> Stored<Option<Snapshot<Types>>> {
        self.machine.get_current_snapshot().await
    }
}
