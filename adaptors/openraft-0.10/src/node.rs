//! The application around one instance of the library. If the library stops after `shutdown` or an error of the disk, the application makes a new one.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::errors::{InitializeError, RaftError};
use openraft::{AsyncRuntime, Config};
use rafture_adaptor::{Failure, NodeId, Start, Step};

use crate::client::Client;
use crate::disk::{Contents, Disk, Persist, State, Write};
use crate::executor::Executor;
use crate::log::LogStore;
use crate::machine::Machine;
use crate::network::Network;
use crate::outbox::{Outbox, Output};
use crate::permits::Permits;
use crate::runtime::Simulated;
use crate::settings::{self, Reverts, Settings};
use crate::transport::Factory;
use crate::{OpenRaft, Raft, membership, status};

/// How long the application waits before it makes a new instance.
const REOPEN_DELAY: Duration = Duration::from_millis(50);

pub struct Node {
    pub executor: Executor,
    pub disk: Rc<Disk>,
    pub network: Rc<Network>,
    #[cfg(not(feature = "alpha-37"))]
    pub batch: crate::writes::Batch,
    id: NodeId,
    initializes: bool,
    is_shut_down: Rc<Cell<bool>>,
    first_voters: BTreeSet<NodeId>,
    config: Arc<Config>,
    settings: Settings,
    permits: Permits,
    /// Empty until `Raft::new` returns, which may wait for the disk.
    client: Rc<RefCell<Option<Client>>>,
}

impl Node {
    pub fn start(
        start: &Start,
        saved: Vec<Write>,
        permits: Permits,
        step: &Step<OpenRaft>,
    ) -> Result<Node, Failure> {
        let (settings, outbox, executor) = (Settings::of(start), Outbox::default(), Executor::new());
        executor.enter(step.now, step.random);
        let (mut contents, persist) = (Contents::recover(saved), Persist::of(start));
        // With a saved commit index, this version restores the state machine itself.
        if persist == Persist::Committed {
            contents.state = State::default();
        }
        let node = Node {
            executor,
            disk: Rc::new(Disk::new(contents, start, outbox.clone())),
            network: Rc::new(Network::new(start.life, settings, outbox)),
            #[cfg(not(feature = "alpha-37"))]
            batch: Rc::default(),
            id: step.node,
            initializes: membership::initializes(step.node, start),
            is_shut_down: Rc::default(),
            first_voters: start.voters.iter().copied().collect(),
            config: Arc::new(settings::config(start).validate()?),
            settings,
            permits,
            client: Rc::default(),
        };
        node.spawn(node.open());
        Ok(node)
    }

    pub fn client(&self) -> Option<Client> {
        self.client.borrow().clone()
    }

    /// Makes an instance of the library.
    fn open(&self) -> impl Future<Output = Result<(), Failure>> + 'static {
        let Node { id, settings, initializes, .. } = *self;
        let (disk, slot, voters) = (self.disk.clone(), self.client.clone(), self.first_voters.clone());
        let (log, machine) =
            (LogStore { disk: disk.clone(), settings }, Machine { disk: disk.clone(), settings });
        let raft = Raft::new(id, self.config.clone(), Factory(self.network.clone()), log, machine);
        let permits = self.permits.clone();
        permits.forget(id);
        async move {
            let client = Client::new(raft.await?, disk, settings);
            slot.replace(Some(client.clone()));
            // All first voters may do this, also after a restart, as long as they name the same members.
            if initializes {
                match client.raft.initialize(voters).await {
                    Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {}
                    Err(error) => return Err(error.into()),
                }
            }
            if settings.reverts == Reverts::WithPermit {
                let collect = permits.collect(client.raft.clone());
                return futures_util::future::try_join(collect, client.recover()).await.map(drop);
            }
            client.recover().await
        }
    }

    pub fn shut_down(&self, client: Client) {
        self.is_shut_down.set(true);
        self.spawn(async move { Ok(client.raft.shutdown().await?) });
    }

    /// Starts a task. Its error is a finding, unless the library has a reason to stop.
    pub fn spawn(&self, task: impl Future<Output = Result<(), Failure>> + 'static) {
        let (disk, is_shut_down) = (self.disk.clone(), self.is_shut_down.clone());
        Simulated::spawn(async move {
            if let Err(error) = task.await
                && !disk.read_errors.has_failed()
                && !is_shut_down.get()
            {
                disk.outbox.push(Output::Failure(error));
            }
        });
    }

    /// Runs the tasks until all wait, and reports what they have done.
    pub fn finish(&self, step: &mut Step<OpenRaft>) -> Result<(), Failure> {
        self.executor.run()?;
        let metrics = self.client().map(|client| client.raft.metrics());
        let metrics = metrics.as_ref().map(WatchReceiver::borrow_watched);
        let stop = metrics.as_ref().and_then(|metrics| metrics.running_state.clone().err());
        status::report(self.id, &self.disk, metrics.as_deref().filter(|_| stop.is_none()), step.status());
        drop(metrics);
        match stop {
            Some(error) if !self.disk.read_errors.has_failed() && !self.is_shut_down.get() => {
                self.disk.outbox.push(Output::Failure(error.into()));
            }
            Some(_) if self.disk.is_idle() => self.reopen()?,
            _ => {}
        }
        if let Some(deadline) = self.executor.deadline() {
            step.deadline(deadline);
        }
        self.disk.outbox.flush(step)
    }

    /// The new instance gets the same log and the same state machine.
    fn reopen(&self) -> Result<(), Failure> {
        self.client.take();
        self.executor.clear();
        self.disk.read_errors.reset();
        self.is_shut_down.set(false);
        #[cfg(not(feature = "alpha-37"))]
        self.batch.take();
        let open = self.open();
        self.spawn(async {
            Simulated::sleep(REOPEN_DELAY).await;
            open.await
        });
        self.executor.run()
    }
}
