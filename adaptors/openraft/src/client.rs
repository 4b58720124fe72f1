//! The requests of clients and of the operator. Each is a task that calls the library's public interface.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use openraft::AsyncRuntime;
use rafture_adaptor::{Answer, Failure};

use crate::disk::{Disk, Persist};
use crate::membership::unless_refused;
use crate::outbox::Output;
use crate::runtime::Simulated;
use crate::settings::Settings;
use crate::{Members, Raft, executor};

/// How long a call stops the ticks, the heartbeats or the elections.
const STOPPED: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub struct Client {
    pub raft: Raft,
    disk: Rc<Disk>,
    pub settings: Settings,
}

impl Client {
    pub fn new(raft: Raft, disk: Rc<Disk>, settings: Settings) -> Client {
        Client { raft, disk, settings }
    }

    pub async fn write(self, request: u64, command: u64) -> Result<(), Failure> {
        let answer = match unless_refused(self.raft.client_write(command).await)? {
            Some(response) => Answer::Ok(response.data),
            // The library gives the same error if it has removed the entry. Another node may still commit that.
            None if self.disk.contents().appended.contains(&command) => Answer::Unknown,
            None => Answer::Fail,
        };
        self.disk.outbox.push(Output::Answer(request, answer));
        Ok(())
    }

    pub async fn read(self, request: u64) -> Result<(), Failure> {
        // `save_committed` documents this duty: a state machine that a restart sets back serves no read until the next commit.
        let may_serve = self.disk.persist != Persist::Snapshot || self.disk.contents().has_committed;
        let answer = match may_serve && unless_refused(self.raft.ensure_linearizable().await)?.is_some() {
            true => Answer::Ok(self.disk.contents().state.list.len() as u64),
            false => Answer::Fail,
        };
        self.disk.outbox.push(Output::Answer(request, answer));
        Ok(())
    }

    /// Builds a snapshot if the state is newer than the last one, and purges all that it covers.
    pub async fn compact(self) -> Result<(), Failure> {
        let applied = self.disk.contents().state.applied;
        if self.raft.metrics().borrow().snapshot < applied {
            self.raft.trigger().snapshot().await?;
        }
        let index = {
            let mut metrics = self.raft.metrics();
            metrics.wait_for(|metrics| metrics.snapshot >= applied).await?.snapshot.map(|last| last.index)
        };
        Ok(self.raft.trigger().purge_log(index.unwrap_or(0)).await?)
    }

    pub fn members(&self) -> Arc<Members> {
        self.raft.metrics().borrow().membership_config.clone()
    }

    pub async fn call(self, name: String) -> Result<(), Failure> {
        let trigger = self.raft.trigger();
        match name.as_str() {
            "elect" => trigger.elect().await?,
            "heartbeat" => trigger.heartbeat().await?,
            "build-snapshot" => trigger.snapshot().await?,
            "purge-log" => {
                let last = self.raft.metrics().borrow().last_log_index;
                trigger.purge_log(last.unwrap_or(0)).await?;
            }
            "purge-part" => {
                let last = self.disk.contents().last().map_or(0, |last| last.index);
                trigger.purge_log(executor::random() % (last + 1)).await?;
            }
            "get-snapshot" => drop(self.raft.get_snapshot().await?),
            "stop-ticks" => stop(|on| self.raft.runtime_config().tick(on)).await,
            "stop-heartbeats" => stop(|on| self.raft.runtime_config().heartbeat(on)).await,
            "stop-elections" => stop(|on| self.raft.runtime_config().elect(on)).await,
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
