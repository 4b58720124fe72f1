//! The library's storage of the vote and the log. Only `append` returns before its write is on disk.

use std::fmt::Debug;
use std::ops::RangeBounds;
use std::rc::Rc;

use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{EntryPayload, LogState, RaftLogReader};

use crate::disk::{Disk, Write};
use crate::settings::{Persist, Settings};
use crate::{Entry, LogId, Stored, Types, Vote};

#[derive(Clone)]
pub struct LogStore {
    disk: Rc<Disk>,
    saves_committed: bool,
}

impl LogStore {
    pub fn new(disk: Rc<Disk>, settings: Settings) -> LogStore {
        LogStore { disk, saves_committed: settings.persist == Persist::Committed }
    }

    async fn save(&self, write: Write) -> Stored<()> {
        self.disk.contents_mut().change(write.clone());
        self.disk.write(write).await;
        Ok(())
    }
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug>(
        &mut self,
        range: R,
    ) -> Stored<Vec<Entry>> {
        Ok(self.disk.contents().log.range(range).map(|(_, entry)| entry.clone()).collect())
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = LogStore;

    async fn get_log_state(&mut self) -> Stored<LogState<Types>> {
        let contents = self.disk.contents();
        Ok(LogState { last_purged_log_id: contents.purged, last_log_id: contents.last() })
    }

    async fn get_log_reader(&mut self) -> LogStore {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Stored<()> {
        self.save(Write::Vote(*vote)).await
    }

    async fn read_vote(&mut self) -> Stored<Option<Vote>> {
        Ok(self.disk.contents().vote)
    }

    /// The metrics have no commit index, so the status takes it from here even if it is not saved.
    async fn save_committed(&mut self, committed: Option<LogId>) -> Stored<()> {
        self.disk.contents_mut().committed = committed;
        self.disk.contents_mut().has_committed = true;
        if self.saves_committed {
            self.disk.write(Write::Committed(committed)).await;
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> Stored<Option<LogId>> {
        Ok(self.disk.contents().committed)
    }

    async fn append<I: IntoIterator<Item = Entry>>(
        &mut self,
        entries: I,
        callback: LogFlushed<Types>,
    ) -> Stored<()> {
        let (entries, mut contents) = (Vec::from_iter(entries), self.disk.contents_mut());
        for entry in &entries {
            if let EntryPayload::Normal(command) = entry.payload {
                contents.appended.insert(command);
            }
        }
        contents.change(Write::Append(entries.clone()));
        self.disk.begin(Write::Append(entries), || callback.log_io_completed(Ok(())));
        Ok(())
    }

    async fn truncate(&mut self, since: LogId) -> Stored<()> {
        self.save(Write::Truncate(since)).await
    }

    async fn purge(&mut self, upto: LogId) -> Stored<()> {
        self.save(Write::Purge(upto)).await
    }
}
