//! The requests of clients and of the operator. Each is a task that calls the library's public interface.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::raft::linearizable_read::Linearizer;
use openraft::{AsyncRuntime, LogIdOptionExt, ReadPolicy};
use rafture_adaptor::{Answer, Failure, NodeId};

use crate::disk::{Disk, Persist};
use crate::membership::unless_refused;
use crate::network::{Network, Reply, Request};
use crate::outbox::{Outbox, Output};
use crate::runtime::Simulated;
use crate::settings::Settings;
use crate::{Members, Raft, RaftError, Types};

/// A read at a follower fails after this time, because its request can be lost.
const FOLLOWER_READ_TIME: Duration = Duration::from_millis(300);
/// How long the call `stop-ticks` stops them.
const TICKS_STOPPED: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub struct Client {
    pub raft: Raft,
    disk: Rc<Disk>,
    pub settings: Settings,
    serves_reads: Rc<Cell<bool>>,
}

/// A request that waits. It gets its answer when its task ends, also if that is dropped with a stopped instance.
struct Waiting {
    request: u64,
    answer: Answer,
    outbox: Outbox,
}

impl Waiting {
    fn answer(mut self, answer: Answer) {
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

    fn waiting(&self, request: u64) -> Waiting {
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

    pub async fn read(self, request: u64, network: Rc<Network>) -> Result<(), Failure> {
        let waiting = self.waiting(request);
        let leader = self.raft.metrics().borrow_watched().current_leader;
        let is_fresh = match leader {
            Some(leader) if self.settings.follower_reads && leader != *self.raft.node_id() => {
                let read = self.catch_up_with(leader, &network);
                Simulated::timeout(FOLLOWER_READ_TIME, read).await.unwrap_or(Ok(false))?
            }
            _ if !self.serves_reads.get() => false,
            _ => unless_refused(self.raft.ensure_linearizable(self.read_policy()).await)?.is_some(),
        };
        waiting.answer(if is_fresh {
            Answer::Ok(self.disk.contents().state.list.len() as u64)
        } else {
            Answer::Fail
        });
        Ok(())
    }

    fn read_policy(&self) -> ReadPolicy {
        if self.settings.lease_reads { ReadPolicy::LeaseRead } else { ReadPolicy::ReadIndex }
    }

    /// The leader's part of a read at a follower.
    pub async fn read_index(&self) -> Result<Option<Linearizer<Types>>, Failure> {
        if !self.serves_reads.get() {
            return Ok(None);
        }
        unless_refused(self.raft.get_read_linearizer(self.read_policy()).await)
    }

    /// The follower's part. Returns whether its state has all that the leader had committed.
    async fn catch_up_with(&self, leader: NodeId, network: &Network) -> Result<bool, Failure> {
        let Ok(Reply::ReadIndex(Some(granted))) = network.calls.begin(leader, Request::ReadIndex).1.await
        else {
            return Ok(false);
        };
        Linearizer::new(*self.raft.node_id(), *granted.read_log_id(), None).await_ready(&self.raft).await?;
        Ok(true)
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
            "stop-ticks" => {
                self.raft.runtime_config().tick(false);
                Simulated::sleep(TICKS_STOPPED).await;
                self.raft.runtime_config().tick(true);
            }
            #[cfg(not(feature = "alpha-25"))]
            "write-blank" => drop(unless_refused(self.raft.write_blank().await)?),
            #[cfg(not(feature = "alpha-25"))]
            "reset-backoff" => trigger.reset_backoff([peer]).await?,
            // The random node serves as a small number here.
            "fail-read" => self.disk.read_errors.fail_after(peer - 1),
            _ => unreachable!("the description has no call `{name}`"),
        }
        Ok(())
    }
}
