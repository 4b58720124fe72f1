//! The storage of the vote and the log. Only `append` returns before its write is on disk.

use std::fmt::Debug;
use std::ops::RangeBounds;
use std::rc::Rc;

use openraft::{EntryPayload, LogState, RaftLogReader};

use crate::disk::{Disk, Write};
use crate::settings::{Persist, Settings};
use crate::{Entry, LogId, Stored, Types, Vote};

#[derive(Clone)]
pub struct LogStore {
    disk: Rc<Disk>,
    saves_committed: bool,
    #[cfg_attr(feature = "whole-reads", expect(dead_code))]
    limits_reads: bool,
}

impl LogStore {
    pub fn new(disk: Rc<Disk>, settings: Settings) -> LogStore {
        LogStore {
            disk,
            saves_committed: settings.persist == Persist::Committed,
            limits_reads: settings.limited_reads,
        }
    }

    async fn save(&self, write: Write) -> Stored<()> {
        self.disk.contents_mut().change(write.clone());
        self.disk.write(write).await;
        Ok(())
    }

    pub async fn get_log_state(&self) -> Stored<LogState<Types>> {
        let contents = self.disk.contents();
        Ok(LogState { last_purged_log_id: contents.purged, last_log_id: contents.last() })
    }

    pub async fn save_vote(&self, vote: &Vote) -> Stored<()> {
        self.save(Write::Vote(*vote)).await
    }

    pub async fn read_vote(&self) -> Stored<Option<Vote>> {
        Ok(self.disk.contents().vote)
    }

    /// The metrics have no commit index, so the status takes it from here even if it is not saved.
    pub async fn save_committed(&self, committed: Option<LogId>) -> Stored<()> {
        self.disk.contents_mut().committed = committed;
        self.disk.contents_mut().has_committed = true;
        if self.saves_committed {
            self.disk.write(Write::Committed(committed)).await;
        }
        Ok(())
    }

    pub async fn read_committed(&self) -> Stored<Option<LogId>> {
        Ok(self.disk.contents().committed)
    }

    /// Calls `done` when the entries are on disk.
    pub fn append(&self, entries: impl IntoIterator<Item = Entry>, done: impl FnOnce() + 'static) {
        let (entries, mut contents) = (Vec::from_iter(entries), self.disk.contents_mut());
        for entry in &entries {
            if let EntryPayload::Normal(command) = entry.payload {
                contents.appended.insert(command);
            }
        }
        contents.change(Write::Append(entries.clone()));
        self.disk.begin(Write::Append(entries), done);
    }

    pub async fn truncate(&self, since: LogId) -> Stored<()> {
        self.save(Write::Truncate(since)).await
    }

    pub async fn purge(&self, upto: LogId) -> Stored<()> {
        self.save(Write::Purge(upto)).await
    }
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug>(
        &mut self,
        range: R,
    ) -> Stored<Vec<Entry>> {
        Ok(self.disk.contents().log.range(range).map(|(_, entry)| entry.clone()).collect())
    }

    #[cfg(not(feature = "whole-reads"))]
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Stored<Vec<Entry>> {
        self.try_get_log_entries(start..if self.limits_reads { end.min(start + 2) } else { end }).await
    }
}
