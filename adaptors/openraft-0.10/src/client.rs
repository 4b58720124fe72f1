//! The requests of clients and of the operator. Each is a task that calls the library's public interface.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::{AsyncRuntime, LogIdOptionExt};
use rafture_adaptor::{Answer, Failure, NodeId};

use crate::disk::{Disk, Persist};
#[cfg(not(feature = "alpha-25"))]
use crate::membership::unless_refused;
use crate::outbox::{Outbox, Output};
use crate::runtime::Simulated;
use crate::settings::Settings;
use crate::{Members, Raft, RaftError, executor};

/// How long a call stops the ticks, the heartbeats or the elections.
const STOPPED: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub struct Client {
    pub raft: Raft,
    pub disk: Rc<Disk>,
    pub settings: Settings,
    pub serves_reads: Rc<Cell<bool>>,
}

/// A request that waits. It gets its answer when its task ends, also if that is dropped with a stopped instance.
pub struct Waiting {
    request: u64,
    answer: Answer,
    outbox: Outbox,
}

impl Waiting {
    pub fn answer(mut self, answer: Answer) {
        self.answer = answer;
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.outbox.push(Output::Answer(self.request, self.answer));
    }
}

impl Client {
    pub fn new(raft: Raft, disk: Rc<Disk>, settings: Settings) -> Client {
        let serves_reads = Rc::new(Cell::new(disk.persist != Persist::Snapshot));
        Client { raft, disk, settings, serves_reads }
    }

    /// `save_committed` documents this duty: a state machine that a restart sets back serves no read until it has recovered.
    /// Versions without a call for that serve none at all.
    pub async fn recover(self) -> Result<(), Failure> {
        #[cfg(not(feature = "alpha-21"))]
        if !self.serves_reads.get() {
            self.raft.wait_for_recovery(None).await?;
            self.serves_reads.set(true);
        }
        Ok(())
    }

    pub fn waiting(&self, request: u64) -> Waiting {
        Waiting { request, answer: Answer::Unknown, outbox: self.disk.outbox.clone() }
    }

    pub async fn write(self, request: u64, command: u64) -> Result<(), Failure> {
        let waiting = self.waiting(request);
        waiting.answer(match self.raft.client_write(command).await {
            Ok(response) => Answer::Ok(response.data),
            Err(RaftError::Fatal(error)) => return Err(error.into()),
            #[cfg(not(feature = "alpha-25"))]
            Err(RaftError::APIError(crate::WriteError::ForwardToLeader(_))) => Answer::Fail,
            // Another node may still commit an entry that this one has removed.
            Err(_) if self.disk.contents().appended.contains(&command) => Answer::Unknown,
            Err(_) => Answer::Fail,
        });
        Ok(())
    }

    /// Builds a snapshot, and purges all that it covers.
    pub async fn compact(self) -> Result<(), Failure> {
        let applied = self.disk.contents().state.applied;
        self.raft.trigger().snapshot().await?;
        let metrics = self.raft.metrics().wait_until(|metrics| metrics.snapshot >= applied).await?;
        Ok(self.raft.trigger().purge_log(metrics.snapshot.index().unwrap_or(0)).await?)
    }

    pub async fn transfer(self, to: NodeId) -> Result<(), Failure> {
        Ok(self.raft.trigger().transfer_leader(to).await?)
    }

    pub fn members(&self) -> Arc<Members> {
        self.raft.metrics().borrow_watched().membership_config.clone()
    }

    pub async fn call(self, name: String, peer: NodeId) -> Result<(), Failure> {
        let trigger = self.raft.trigger();
        match name.as_str() {
            #[cfg(not(feature = "alpha-21"))]
            "elect" => trigger.elect(self.raft.config().enable_pre_vote == Some(true)).await?,
            #[cfg(feature = "alpha-21")]
            "elect" => trigger.elect().await?,
            "heartbeat" => trigger.heartbeat().await?,
            "build-snapshot" => trigger.snapshot().await?,
            "purge-log" => {
                let last = self.disk.contents().last();
                trigger.purge_log(last.index().unwrap_or(0)).await?;
            }
            "purge-part" => {
                let last = self.disk.contents().last().map_or(0, |last| last.index);
                trigger.purge_log(executor::random() % (last + 1)).await?;
            }
            "get-snapshot" => drop(self.raft.get_snapshot().await?),
            "stop-ticks" => stop(|on| self.raft.runtime_config().tick(on)).await,
            "stop-heartbeats" => stop(|on| self.raft.runtime_config().heartbeat(on)).await,
            "stop-elections" => stop(|on| self.raft.runtime_config().elect(on)).await,
            #[cfg(not(feature = "alpha-25"))]
            "write-blank" => drop(unless_refused(self.raft.write_blank().await)?),
            #[cfg(not(feature = "alpha-25"))]
            "reset-backoff" => trigger.reset_backoff([peer]).await?,
            #[cfg(not(feature = "alpha-37"))]
            "reset-all-backoffs" => trigger.reset_backoff([]).await?,
            // The call may choose differently from the configuration.
            #[cfg(not(feature = "alpha-37"))]
            "elect-otherwise" => trigger.elect(self.raft.config().enable_pre_vote != Some(true)).await?,
            #[cfg(not(feature = "alpha-37"))]
            "tick" => trigger.tick().await?,
            #[cfg(not(feature = "alpha-37"))]
            "refresh" => self.refresh().await?,
            // The random node serves as a small number here.
            "fail-read" => self.disk.read_errors.fail_after(peer - 1),
            _ => unreachable!("the description has no call `{name}`"),
        }
        Ok(())
    }
}

async fn stop(switch: impl Fn(bool)) {
    switch(false);
    Simulated::sleep(STOPPED).await;
    switch(true);
}
