//! Linearizable reads, at the leader or at a follower.

use std::rc::Rc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::raft::linearizable_read::Linearizer;
use openraft::{AsyncRuntime, ReadPolicy};
use rafture_adaptor::{Answer, Failure, NodeId};

use crate::Types;
use crate::client::Client;
use crate::membership::unless_refused;
use crate::network::{Network, Reply, Request};
use crate::runtime::Simulated;

/// A read in two steps fails after this time. The request of a follower can be lost.
const READ_TIME: Duration = Duration::from_millis(300);

impl Client {
    pub async fn read(self, request: u64, network: Rc<Network>) -> Result<(), Failure> {
        let waiting = self.waiting(request);
        let leader = self.raft.metrics().borrow_watched().current_leader;
        let is_fresh = match leader {
            Some(leader) if self.settings.follower_reads && leader != *self.raft.node_id() => {
                let read = self.catch_up_with(leader, &network);
                Simulated::timeout(READ_TIME, read).await.unwrap_or(Ok(false))?
            }
            _ if !self.serves_reads.get() => false,
            #[cfg(not(feature = "alpha-37"))]
            _ if self.settings.read_options => match self.read_index().await? {
                Some(granted) => granted.try_await_ready(&self.raft, Some(READ_TIME)).await?.is_ok(),
                None => false,
            },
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

    /// The leader's part of a read in two steps.
    pub async fn read_index(&self) -> Result<Option<Linearizer<Types>>, Failure> {
        if !self.serves_reads.get() {
            return Ok(None);
        }
        #[cfg(not(feature = "alpha-37"))]
        if self.settings.read_options {
            return unless_refused(self.raft.get_local_read_linearizer(self.read_option()).await);
        }
        unless_refused(self.raft.get_read_linearizer(self.read_policy()).await)
    }

    /// The follower's part. Returns whether its state has all that the leader had committed.
    async fn catch_up_with(&self, leader: NodeId, network: &Network) -> Result<bool, Failure> {
        let Ok(Reply::ReadIndex(Some(granted))) = network.calls.begin(leader, Request::ReadIndex).1.await
        else {
            return Ok(false);
        };
        #[cfg(feature = "alpha-37")]
        let granted = Linearizer::new(*self.raft.node_id(), *granted.read_log_id(), None);
        granted.await_ready(&self.raft).await?;
        Ok(true)
    }

    /// The library ignores the wish for a relaxed read unless its configuration allows one.
    #[cfg(not(feature = "alpha-37"))]
    fn read_option(&self) -> openraft::LinearizerOption {
        use crate::executor::pick;
        // Any age but zero relies on the clocks.
        let age = if self.settings.lease_reads { pick([None, Some(20), Some(60_000)]) } else { Some(0) };
        openraft::LinearizerOption::new(age.map(Duration::from_millis), pick([true, true, false]))
            .with_wait_timeout(Duration::from_millis(pick([300, 300, 1000, 1000, 5, 0])))
            .with_relaxed(pick([true, true, false]))
    }
}
