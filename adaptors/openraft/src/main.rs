//! Puts openraft 0.9 into the simulator of rafture. This file turns each input into work for the tasks of a node.
//!
//! The adaptor of 0.10 includes some of these modules by their paths. They take the library's types from the aliases below.

mod amnesia;
mod calls;
mod client;
#[expect(dead_code, reason = "only the adaptor of 0.10 uses some parts")]
mod disk;
mod executor;
mod leader;
mod membership;
mod network;
mod outbox;
mod replication;
mod runtime;
mod settings;
#[cfg_attr(feature = "generic-snapshot-data", path = "whole_snapshots.rs")]
mod snapshots;
mod status;
#[cfg_attr(feature = "old-storage", path = "old_storage.rs")]
mod storage;
mod store;

use std::cell::OnceCell;
use std::io::Cursor;
use std::process::ExitCode;
use std::rc::Rc;
use std::sync::Arc;

use openraft::error::InitializeError;
use openraft::{Config, EmptyNode};
use rafture_adaptor::{Adaptor, Answer, Description, Failure, Input, NodeId, Start, Step};

use amnesia::Amnesia;
use calls::Message;
use client::Client;
use disk::{Contents, Disk, Write};
use executor::Executor;
use network::{Factory, Network};
use outbox::{Outbox, Output};
use settings::Settings;
use store::Store;

openraft::declare_raft_types!(
    /// A command is a number. Its result is the length of the list.
    pub Types:
        D = u64,
        R = u64,
        NodeId = NodeId,
        Node = EmptyNode,
        Entry = openraft::Entry<Types>,
        SnapshotData = Cursor<Vec<u8>>,
        AsyncRuntime = runtime::Simulated
);

type Raft = openraft::Raft<Types>;
type Entry = openraft::Entry<Types>;
type LogId = openraft::LogId<NodeId>;
type Vote = openraft::Vote<NodeId>;
type Members = openraft::StoredMembership<NodeId, EmptyNode>;
type Metrics = openraft::RaftMetrics<NodeId, EmptyNode>;
type RaftError<E> = openraft::error::RaftError<NodeId, E>;
type WriteError = openraft::error::ClientWriteError<NodeId, EmptyNode>;
type Stored<T> = Result<T, openraft::StorageError<NodeId>>;

struct OpenRaft {
    /// Making it takes longer than many steps, because it parses an empty command line.
    defaults: Config,
    amnesia: Amnesia,
}

struct Node {
    executor: Executor,
    outbox: Outbox,
    disk: Rc<Disk>,
    network: Rc<Network>,
    /// Empty until `Raft::new` returns, which may wait for the disk.
    client: Rc<OnceCell<Client>>,
}

impl Adaptor for OpenRaft {
    type Node = Node;
    type Message = Message;
    type Write = Write;

    fn describe(&self) -> Description {
        settings::describe()
    }

    fn reset(&mut self) {
        self.amnesia = Amnesia::default();
    }

    fn start(&mut self, start: &Start, saved: Vec<Write>, step: &mut Step<Self>) -> Result<Node, Failure> {
        let (id, settings, outbox) = (step.node, Settings::of(start), Outbox::default());
        let config = Arc::new(settings::config(start, &self.defaults).validate()?);
        let saved = if settings.amnesia { self.amnesia.empty(saved, step) } else { saved };
        let disk = Rc::new(Disk::new(Contents::recover(saved), start, outbox.clone()));
        let network = Rc::new(Network::new(start.life, settings, outbox.clone()));
        let node = Node { executor: Executor::new(), outbox, disk, network, client: Rc::default() };
        node.executor.enter(step.now, step.random);

        let store = Store::new(format!("{id}-{}", start.life), node.disk.clone(), settings);
        let (log, machine) = storage::of(store);
        let (network, disk, client) = (Factory(node.network.clone()), node.disk.clone(), node.client.clone());
        let voters: std::collections::BTreeSet<NodeId> = start.voters.iter().copied().collect();
        let initializes = membership::initializes(id, start);
        node.spawn(async move {
            let raft = Raft::new(id, config, network, log, machine).await?;
            client.get_or_init(|| Client::new(raft.clone(), disk, settings));
            if !initializes {
                return Ok(());
            }
            // All first voters may do this, also after a restart, as long as they name the same members.
            match raft.initialize(voters).await {
                Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
                Err(error) => Err(error.into()),
            }
        });
        node.finish(step, &mut self.amnesia)?;
        Ok(node)
    }

    fn step(&mut self, node: &mut Node, input: Input<Message>, step: &mut Step<Self>) -> Result<(), Failure> {
        node.executor.enter(step.now, step.random);
        match (input, node.client.get().cloned()) {
            (Input::Tick, _) => node.executor.fire_timers()?,
            (Input::Written { count }, _) => node.disk.written(count),
            (Input::Receipt { peer, delivered: false }, _) => node.network.calls.disconnect(peer),
            (Input::Message { message: Message::Reply(call, reply), .. }, _) => {
                node.network.calls.finish(call, reply)
            }
            (Input::Message { from, message: Message::Request(call, request) }, Some(client)) => {
                node.spawn(node.network.clone().serve(client.raft, from, call, request));
            }
            (Input::Propose { request, command }, Some(client)) => node.spawn(client.write(request, command)),
            (Input::Read { request }, Some(client)) => node.spawn(client.read(request)),
            (Input::Propose { request, .. } | Input::Read { request }, None) => {
                step.answer(request, Answer::Fail)
            }
            (Input::Snapshot, Some(client)) => node.spawn(client.compact()),
            (Input::Change(change), Some(client)) => node.spawn(client.change(change)),
            (Input::Call { name, .. }, Some(client)) => node.spawn(client.call(name)),
            _ => {}
        }
        node.finish(step, &mut self.amnesia)
    }

    fn label(message: &Message) -> (&'static str, Option<u64>) {
        message.label()
    }
}

impl Node {
    /// Starts a task whose error is a finding.
    fn spawn(&self, task: impl Future<Output = Result<(), Failure>> + 'static) {
        let outbox = self.outbox.clone();
        executor::spawn(async move {
            if let Err(error) = task.await {
                outbox.push(Output::Failure(error));
            }
        });
    }

    /// Runs the tasks until all wait, and reports what they have done.
    fn finish(&self, step: &mut Step<OpenRaft>, amnesia: &mut Amnesia) -> Result<(), Failure> {
        self.executor.run()?;
        amnesia.note(step.node, &self.disk);
        let metrics = self.client.get().map(|client| client.raft.metrics());
        let metrics = metrics.as_ref().map(|metrics| metrics.borrow());
        self.outbox.flush(step)?;
        if let Some(metrics) = &metrics {
            metrics.running_state.clone()?;
        }
        if let Some(deadline) = self.executor.deadline() {
            step.deadline(deadline);
        }
        status::report(step.node, &self.disk, metrics.as_deref(), step.status());
        Ok(())
    }
}

fn main() -> ExitCode {
    rafture_adaptor::serve(OpenRaft { defaults: Config::default(), amnesia: Amnesia::default() })
}
