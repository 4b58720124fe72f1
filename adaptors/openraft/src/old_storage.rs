//! The log and the state machine behind the library's one trait `RaftStorage`. The library puts a lock around it.

use openraft::storage::{Adaptor, RaftStorage};
use openraft::{LogState, Snapshot};
use tokio::sync::oneshot;

use crate::disk::Write;
use crate::store::{Builder, Bytes, Meta, Store, encode};
use crate::{Entry, LogId, Members, Stored, Types, Vote};

/// The log and the state machine.
pub fn of(store: Store) -> (Adaptor<Types, Store>, Adaptor<Types, Store>) {
    Adaptor::new(store)
}

impl RaftStorage<Types> for Store {
    type LogReader = Store;
    type SnapshotBuilder = Builder;

    async fn get_log_state(&mut self) -> Stored<LogState<Types>> {
        Ok(self.disk.log_state())
    }

    async fn get_log_reader(&mut self) -> Store {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Stored<()> {
        self.disk.save(Write::Vote(*vote)).await
    }

    async fn read_vote(&mut self) -> Stored<Option<Vote>> {
        Ok(self.disk.contents().vote)
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Stored<()> {
        self.disk.save_committed(committed).await
    }

    async fn read_committed(&mut self) -> Stored<Option<LogId>> {
        Ok(self.disk.contents().committed)
    }

    async fn append_to_log<I: IntoIterator<Item = Entry>>(&mut self, entries: I) -> Stored<()> {
        let (sender, receiver) = oneshot::channel();
        self.disk.append(entries, || _ = sender.send(()));
        receiver.await.expect("the disk outlives its writes");
        Ok(())
    }

    async fn delete_conflict_logs_since(&mut self, since: LogId) -> Stored<()> {
        self.disk.truncate(since.index).await
    }

    async fn purge_logs_upto(&mut self, upto: LogId) -> Stored<()> {
        self.disk.save(Write::Purge(upto)).await
    }

    async fn last_applied_state(&mut self) -> Stored<(Option<LogId>, Members)> {
        Ok(self.disk.applied_state())
    }

    async fn apply_to_state_machine(&mut self, entries: &[Entry]) -> Stored<Vec<u64>> {
        Ok(self.disk.apply(entries).await)
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        self.builder()
    }

    async fn begin_receiving_snapshot(&mut self) -> Stored<Bytes> {
        Ok(Bytes::default())
    }

    async fn install_snapshot(&mut self, meta: &Meta, bytes: Bytes) -> Stored<()> {
        self.install(meta, bytes).await
    }

    async fn get_current_snapshot(&mut self) -> Stored<Option<Snapshot<Types>>> {
        Ok(self.disk.contents().snapshot.as_ref().map(encode))
    }
}
