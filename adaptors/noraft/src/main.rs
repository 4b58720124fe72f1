//! Puts the crate `noraft` (sile/noraft, earlier `raftbare`) into the simulator of rafture.
//!
//! | module | content |
//! |---|---|
//! | `settings` | what a run may choose |
//! | `node` | the inputs of a node, and its status |
//! | `actions` | the work that the library asks for |
//! | `message`, `disk` | what is sent and what is saved |
//! | `in_flight` | the entries that need not be sent again |
//! | `machine`, `reads` | the state machine, and the answers to clients |
//! | `version` | what differs between the versions |

mod actions;
mod disk;
mod in_flight;
mod machine;
mod message;
mod node;
mod reads;
mod settings;
mod version;

use std::process::ExitCode;

use rafture_adaptor::{Adaptor, Description, Failure, Input, Start};

use disk::Record;
use message::Message;
use node::Node;

type Step<'a> = rafture_adaptor::Step<'a, Noraft>;

/// The adaptor. All state is in its nodes.
struct Noraft;

impl Adaptor for Noraft {
    type Node = Node;
    type Message = Message;
    type Write = Record;

    fn describe(&self) -> Description {
        settings::describe()
    }

    fn start(&mut self, start: &Start, saved: Vec<Record>, step: &mut Step) -> Result<Node, Failure> {
        Node::start(start, &saved, step)
    }

    fn step(&mut self, node: &mut Node, input: Input<Message>, step: &mut Step) -> Result<(), Failure> {
        node.step(input, step)
    }

    fn label(message: &Message) -> (&'static str, Option<u64>) {
        message.label()
    }
}

fn main() -> ExitCode {
    rafture_adaptor::serve(Noraft)
}
