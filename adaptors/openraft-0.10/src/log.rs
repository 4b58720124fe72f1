//! The library's storage of the vote and the log. Only `append` returns before its write is on disk.

use std::fmt::Debug;
use std::ops::RangeBounds;
use std::rc::Rc;

use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogIdOptionExt, LogState, RaftLogReader};

use crate::disk::{Behavior, Disk, Write};
use crate::settings::Settings;
use crate::{Entry, LogId, Stored, Types, Vote};

#[derive(Clone)]
pub struct LogStore {
    pub disk: Rc<Disk>,
    pub settings: Settings,
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug>(
        &mut self,
        range: R,
    ) -> Stored<Vec<Entry>> {
        self.disk.read_errors.read()?;
        Ok(self.disk.entries(range).await)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Stored<Vec<Entry>> {
        let end = if self.settings.limited_reads { end.min(start + 2) } else { end };
        self.try_get_log_entries(start..end).await
    }

    async fn read_vote(&mut self) -> Stored<Option<Vote>> {
        Ok(self.disk.contents().vote)
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = LogStore;

    async fn get_log_state(&mut self) -> Stored<LogState<Types>> {
        Ok(self.disk.log_state())
    }

    async fn get_log_reader(&mut self) -> LogStore {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Stored<()> {
        self.disk.save(Write::Vote(*vote)).await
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
        callback: IOFlushed<Types>,
    ) -> Stored<()> {
        let (sender, written) = tokio::sync::oneshot::channel();
        self.disk.append(entries, || {
            callback.io_completed(Ok(()));
            _ = sender.send(());
        });
        if self.disk.behavior == Behavior::Blocking {
            written.await.expect("the disk outlives its writes");
        }
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Stored<()> {
        self.disk.truncate(last.next_index()).await
    }

    async fn purge(&mut self, upto: LogId) -> Stored<()> {
        self.disk.save(Write::Purge(upto)).await
    }
}
