//! The log and the state machine behind the library's two traits of `storage-v2`.

use openraft::storage::{LogFlushed, RaftLogStorage, RaftStateMachine};
use openraft::{LogState, Snapshot};

use crate::disk::Write;
use crate::store::{Builder, Bytes, Meta, Store, encode};
use crate::{Entry, LogId, Members, Stored, Types, Vote};

/// The log and the state machine.
pub fn of(store: Store) -> (Store, Store) {
    (store.clone(), store)
}

impl RaftLogStorage<Types> for Store {
    type LogReader = Store;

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

    async fn append<I: IntoIterator<Item = Entry>>(
        &mut self,
        entries: I,
        callback: LogFlushed<Types>,
    ) -> Stored<()> {
        self.disk.append(entries, || callback.log_io_completed(Ok(())));
        Ok(())
    }

    async fn truncate(&mut self, since: LogId) -> Stored<()> {
        self.disk.truncate(since.index).await
    }

    async fn purge(&mut self, upto: LogId) -> Stored<()> {
        self.disk.save(Write::Purge(upto)).await
    }
}

impl RaftStateMachine<Types> for Store {
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Stored<(Option<LogId>, Members)> {
        Ok(self.disk.applied_state())
    }

    async fn apply<I: IntoIterator<Item = Entry>>(&mut self, entries: I) -> Stored<Vec<u64>> {
        let (entries, mut lengths) = (Vec::from_iter(entries), Vec::new());
        for entries in self.disk.transactions(&entries) {
            lengths.extend(self.disk.apply(entries).await);
        }
        Ok(lengths)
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
        Ok(self.disk.read(|contents| contents.snapshot.as_ref().map(encode)).await)
    }
}
