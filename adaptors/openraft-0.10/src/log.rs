//! The library's storage of the vote and the log. Only `append` returns before its write is on disk.

use std::fmt::Debug;
use std::ops::RangeBounds;
use std::rc::Rc;

use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogIdOptionExt, LogState, RaftLogReader};

use crate::disk::{Disk, Write};
use crate::{Entry, LogId, Stored, Types, Vote};

#[derive(Clone)]
pub struct LogStore(pub Rc<Disk>);

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug>(
        &mut self,
        range: R,
    ) -> Stored<Vec<Entry>> {
        self.0.read_errors.read()?;
        Ok(self.0.entries(range))
    }

    async fn read_vote(&mut self) -> Stored<Option<Vote>> {
        Ok(self.0.contents().vote)
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = LogStore;

    async fn get_log_state(&mut self) -> Stored<LogState<Types>> {
        Ok(self.0.log_state())
    }

    async fn get_log_reader(&mut self) -> LogStore {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Stored<()> {
        self.0.save(Write::Vote(*vote)).await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Stored<()> {
        self.0.save_committed(committed).await
    }

    async fn read_committed(&mut self) -> Stored<Option<LogId>> {
        Ok(self.0.contents().committed)
    }

    async fn append<I: IntoIterator<Item = Entry>>(
        &mut self,
        entries: I,
        callback: IOFlushed<Types>,
    ) -> Stored<()> {
        self.0.append(entries, || callback.io_completed(Ok(())));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Stored<()> {
        self.0.save(Write::Truncate(last.next_index())).await
    }

    async fn purge(&mut self, upto: LogId) -> Stored<()> {
        self.0.save(Write::Purge(upto)).await
    }
}
