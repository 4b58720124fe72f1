//! Writes in batches, with conditions. The simulator proposes one command a step, so the first one waits for others.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use futures_util::TryStreamExt;
use openraft::AsyncRuntime;
use openraft::raft::WriteOption;
use rafture_adaptor::{Answer, Failure};

use crate::WriteError;
use crate::client::{Client, Waiting};
use crate::executor::pick;
use crate::runtime::Simulated;

const LINGER: Duration = Duration::from_micros(500);

/// The commands that the library does not have yet.
pub type Batch = Rc<RefCell<Vec<(u64, Waiting)>>>;

impl Client {
    pub async fn write_in_batch(self, request: u64, command: u64, batch: Batch) -> Result<(), Failure> {
        batch.borrow_mut().push((command, self.waiting(request)));
        if batch.borrow().len() > 1 {
            return Ok(());
        }
        // The conditions can be out of date after the wait.
        let mut option = WriteOption::default();
        if let Ok(leader) = self.raft.as_leader()
            && pick([false, true])
        {
            option = option.with_leader(leader.to_committed_leader_id());
        }
        if let Some(last) = self.disk.contents().last()
            && pick([false, false, true])
        {
            option = option.with_last_log_id(last);
        }
        Simulated::sleep(LINGER).await;

        let (commands, callers): (Vec<_>, Vec<_>) = batch.take().into_iter().unzip();
        let mut results = self.raft.client_write_many(commands, option).await?;
        for caller in callers {
            caller.answer(match results.try_next().await?.ok_or("a write of a batch has no result")? {
                Ok(written) => Answer::Ok(written.response),
                Err(WriteError::LogEntryDiscarded(_)) => Answer::Unknown,
                Err(_) => Answer::Fail,
            });
        }
        Ok(())
    }
}
