//! Puts the crate `raft` (tikv/raft-rs) into the simulator of rafture.
//!
//! | module | content |
//! |---|---|
//! | `settings` | what a run may choose, and what the library promises |
//! | `node` | the inputs of a node, and its status |
//! | `ready` | the duties that come with each `Ready` |
//! | `store`, `machine` | the log and the state machine |
//! | `clock` | the ticks |
//! | `members` | changes of the members |
//! | `options` | changes of the options of a running node |
//! | `version` | what differs between 0.6 and 0.7 |

mod clock;
mod machine;
mod members;
mod node;
mod options;
mod ready;
mod settings;
mod store;
#[cfg(test)]
mod tests;
mod version;

use raft::eraftpb::{Message, MessageType};
use rafture_adaptor::{Adaptor, Description, Failure, Input, Start};

use node::Node;
use store::Record;

type Step<'a> = rafture_adaptor::Step<'a, RaftRs>;

/// The adaptor. All state is in its nodes.
pub struct RaftRs;

impl Adaptor for RaftRs {
    type Node = Node;
    type Message = Message;
    type Write = Record;

    fn describe(&self) -> Description {
        settings::describe()
    }

    fn start(&mut self, start: &Start, saved: Vec<Record>, step: &mut Step) -> Result<Node, Failure> {
        Node::start(start, saved, step)
    }

    fn step(&mut self, node: &mut Node, input: Input<Message>, step: &mut Step) -> Result<(), Failure> {
        node.step(input, step)
    }

    fn label(message: &Message) -> (&'static str, Option<u64>) {
        let kind = match message.get_msg_type() {
            MessageType::MsgAppend => "append",
            MessageType::MsgAppendResponse if message.request_snapshot != 0 => "snapshot-request",
            MessageType::MsgAppendResponse => "append-reply",
            MessageType::MsgHeartbeat => "heartbeat",
            MessageType::MsgHeartbeatResponse => "heartbeat-reply",
            MessageType::MsgRequestVote => "vote",
            MessageType::MsgRequestVoteResponse => "vote-reply",
            MessageType::MsgRequestPreVote => "pre-vote",
            MessageType::MsgRequestPreVoteResponse => "pre-vote-reply",
            MessageType::MsgSnapshot => "install-snapshot",
            MessageType::MsgPropose => "proposal",
            MessageType::MsgReadIndex => "read-index",
            MessageType::MsgReadIndexResp => "read-index-reply",
            MessageType::MsgTransferLeader => "transfer-request",
            MessageType::MsgTimeoutNow => "timeout-now",
            _ => "local",
        };
        (kind, Some(message.term).filter(|&term| term > 0))
    }
}
