//! Puts openraft 0.10 into the simulator of rafture. This file turns each input into work for the tasks of a node.

#[path = "../../openraft/src/amnesia.rs"]
mod amnesia;
#[path = "../../openraft/src/calls.rs"]
mod calls;
#[cfg(not(feature = "alpha-37"))]
mod changes;
mod client;
#[expect(dead_code, reason = "only the adaptor of 0.9 uses some parts")]
#[path = "../../openraft/src/disk.rs"]
mod disk;
#[path = "../../openraft/src/executor.rs"]
mod executor;
mod leader;
mod log;
mod machine;
#[path = "../../openraft/src/membership.rs"]
mod membership;
mod network;
mod node;
#[path = "../../openraft/src/outbox.rs"]
mod outbox;
mod permits;
mod reads;
#[path = "../../openraft/src/replication.rs"]
mod replication;
mod runtime;
mod settings;
mod status;
mod transport;
#[cfg(feature = "alpha-25")]
mod turns;
#[cfg(not(feature = "alpha-37"))]
mod writes;

use std::process::ExitCode;

use openraft::type_config::alias;
use rafture_adaptor::{Adaptor, Answer, Description, Failure, Input, NodeId, Start, Step};

use amnesia::Amnesia;
use calls::Message;
use disk::Write;
use node::Node;
use permits::Permits;
use settings::{Reverts, Settings};

#[cfg(not(feature = "alpha-25"))]
openraft::declare_raft_types!(
    /// A command is a number. Its result is the length of the list.
    pub Types: D = u64, R = u64, NodeId = NodeId, Node = openraft::EmptyNode, AsyncRuntime = runtime::Simulated,
        LeaderId = leader::LeaderId<u64, NodeId>
);
#[cfg(feature = "alpha-25")]
openraft::declare_raft_types!(
    /// A command is a number. Its result is the length of the list.
    pub Types: D = u64, R = u64, NodeId = NodeId, Node = openraft::EmptyNode, AsyncRuntime = runtime::Simulated,
        SnapshotData = Vec<u64>
);

type Raft = openraft::Raft<Types, machine::Machine>;
type Entry = alias::EntryOf<Types>;
type LogId = alias::LogIdOf<Types>;
type Vote = alias::VoteOf<Types>;
type Members = alias::StoredMembershipOf<Types>;
type Metrics = openraft::RaftMetrics<Types>;
type RaftError<E> = openraft::errors::RaftError<Types, E>;
type WriteError = openraft::errors::ClientWriteError<Types>;
type Stored<T> = std::io::Result<T>;
/// Its data is the list of commands.
#[cfg(not(feature = "alpha-25"))]
type Snapshot = alias::SnapshotOf<Types, Vec<u64>>;
#[cfg(feature = "alpha-25")]
type Snapshot = openraft::Snapshot<alias::CommittedLeaderIdOf<Types>, NodeId, openraft::EmptyNode, Vec<u64>>;

#[derive(Default)]
struct OpenRaft {
    amnesia: Amnesia,
    permits: Permits,
}

impl OpenRaft {
    fn finish(&mut self, node: &Node, step: &mut Step<Self>) -> Result<(), Failure> {
        node.finish(step)?;
        self.amnesia.note(step.node, &node.disk);
        self.permits.note(step.node, node.disk.contents().vote);
        Ok(())
    }
}

impl Adaptor for OpenRaft {
    type Node = Node;
    type Message = Message;
    type Write = Write;

    fn describe(&self) -> Description {
        settings::describe()
    }

    fn reset(&mut self) {
        *self = OpenRaft::default();
    }

    fn start(&mut self, start: &Start, saved: Vec<Write>, step: &mut Step<Self>) -> Result<Node, Failure> {
        let may_forget = match Settings::of(start).reverts {
            Reverts::Never => false,
            Reverts::Always => true,
            Reverts::WithPermit => self.permits.take(step.node),
        };
        let saved = if may_forget { self.amnesia.empty(saved, step) } else { saved };
        let node = Node::start(start, saved, self.permits.clone(), step)?;
        self.finish(&node, step)?;
        Ok(node)
    }

    fn step(&mut self, node: &mut Node, input: Input<Message>, step: &mut Step<Self>) -> Result<(), Failure> {
        node.executor.enter(step.now, step.random);
        match (input, node.client()) {
            (Input::Tick, _) => node.executor.fire_timers()?,
            (Input::Written { count }, _) => node.disk.written(count),
            (Input::Receipt { peer, delivered: false }, _) => node.network.calls.disconnect(peer),
            (Input::Message { message: Message::Reply(call, reply), .. }, _) => {
                node.network.calls.finish(call, reply)
            }
            (Input::Message { from, message: Message::Request(call, request) }, Some(client)) => {
                node.spawn(node.network.clone().serve(client, from, call, request));
            }
            #[cfg(not(feature = "alpha-37"))]
            (Input::Propose { request, command }, Some(client)) if client.settings.batch_writes => {
                node.spawn(client.write_in_batch(request, command, node.batch.clone()))
            }
            (Input::Propose { request, command }, Some(client)) => node.spawn(client.write(request, command)),
            (Input::Read { request }, Some(client)) => node.spawn(client.read(request, node.network.clone())),
            (Input::Propose { request, .. } | Input::Read { request }, None) => {
                step.answer(request, Answer::Fail)
            }
            (Input::Snapshot, Some(client)) => node.spawn(client.compact()),
            #[cfg(not(feature = "alpha-37"))]
            (Input::Change(change), Some(client)) if client.settings.conditional_changes => {
                node.spawn(client.change_conditionally(change))
            }
            (Input::Change(change), Some(client)) => node.spawn(client.change(change)),
            (Input::Transfer { to }, Some(client)) => node.spawn(client.transfer(to)),
            (Input::Call { name, .. }, Some(client)) if name == "shutdown" => node.shut_down(client),
            (Input::Call { name, peer }, Some(client)) => node.spawn(client.call(name, peer)),
            _ => {}
        }
        self.finish(node, step)
    }

    fn label(message: &Message) -> (&'static str, Option<u64>) {
        message.label()
    }
}

fn main() -> ExitCode {
    rafture_adaptor::serve(OpenRaft::default())
}
