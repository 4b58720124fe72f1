//! The log and the state machine behind the library's two traits of `storage-v2`.

use std::fmt::Debug;
use std::ops::RangeBounds;

use openraft::storage::{LogFlushed, RaftLogStorage, RaftStateMachine};
use openraft::{EmptyNode, LogState, RaftLogReader, Snapshot, SnapshotMeta, StoredMembership};
use rafture_adaptor::NodeId;

use crate::log::LogStore;
use crate::machine::{Builder, Bytes, Machine};
use crate::{Entry, LogId, Stored, Types, Vote};

pub struct Storage<T>(T);

pub fn of(log: LogStore, machine: Machine) -> (Storage<LogStore>, Storage<Machine>) {
    (Storage(log), Storage(machine))
}

impl RaftLogReader<Types> for Storage<LogStore> {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug>(
        &mut self,
        range: R,
    ) -> Stored<Vec<Entry>> {
        self.0.try_get_log_entries(range).await
    }
}

impl RaftLogStorage<Types> for Storage<LogStore> {
    type LogReader = LogStore;

    async fn get_log_state(&mut self) -> Stored<LogState<Types>> {
        self.0.get_log_state().await
    }

    async fn get_log_reader(&mut self) -> LogStore {
        self.0.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Stored<()> {
        self.0.save_vote(vote).await
    }

    async fn read_vote(&mut self) -> Stored<Option<Vote>> {
        self.0.read_vote().await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Stored<()> {
        self.0.save_committed(committed).await
    }

    async fn read_committed(&mut self) -> Stored<Option<LogId>> {
        self.0.read_committed().await
    }

    async fn append<I: IntoIterator<Item = Entry>>(
        &mut self,
        entries: I,
        callback: LogFlushed<Types>,
    ) -> Stored<()> {
        self.0.append(entries, || callback.log_io_completed(Ok(())));
        Ok(())
    }

    async fn truncate(&mut self, since: LogId) -> Stored<()> {
        self.0.truncate(since).await
    }

    async fn purge(&mut self, upto: LogId) -> Stored<()> {
        self.0.purge(upto).await
    }
}

impl RaftStateMachine<Types> for Storage<Machine> {
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Stored<(Option<LogId>, StoredMembership<NodeId, EmptyNode>)> {
        self.0.applied_state().await
    }

    async fn apply<I: IntoIterator<Item = Entry>>(&mut self, entries: I) -> Stored<Vec<u64>> {
        self.0.apply(entries).await
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        self.0.get_snapshot_builder().await
    }

    async fn begin_receiving_snapshot(&mut self) -> Stored<Bytes> {
        Ok(Bytes::default())
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta<NodeId, EmptyNode>, bytes: Bytes) -> Stored<()> {
        self.0.install_snapshot(meta, bytes).await
    }

    async fn get_current_snapshot(&mut self) -> Stored<Option<Snapshot<Types>>> {
        self.0.get_current_snapshot().await
    }
}
