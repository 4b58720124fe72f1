//! RPCs over the simulator's one-way messages: matches each reply with the task that waits for it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use rafture_adaptor::NodeId;
use tokio::sync::oneshot;

use crate::network::{Reply, Request};
use crate::outbox::{Outbox, Output};
use crate::settings::Settings;

/// The incarnation of the caller, and a number. A reply to an earlier incarnation must match no call.
pub type Call = (u64, u64);

#[derive(Debug, Clone)]
pub enum Message {
    Request(Call, Request),
    Reply(Call, Reply),
}

pub struct Calls {
    last_call: Cell<Call>,
    /// The target and the caller of each call without a reply.
    open: RefCell<BTreeMap<Call, (NodeId, oneshot::Sender<Reply>)>>,
    settings: Settings,
    outbox: Outbox,
}

impl Calls {
    pub fn new(incarnation: u64, settings: Settings, outbox: Outbox) -> Calls {
        Calls { last_call: Cell::new((incarnation, 0)), open: RefCell::default(), settings, outbox }
    }

    /// Sends a request. The channel closes if the connection breaks.
    pub fn begin(&self, target: NodeId, request: Request) -> (Call, oneshot::Receiver<Reply>) {
        self.last_call.update(|(incarnation, number)| (incarnation, number + 1));
        let (call, (sender, receiver)) = (self.last_call.get(), oneshot::channel());
        let mut open = self.open.borrow_mut();
        open.retain(|_, (_, caller)| !caller.is_closed());
        open.insert(call, (target, sender));
        let send = if self.settings.unreachable { Output::SendWithReceipt } else { Output::Send };
        self.outbox.push(send(target, Message::Request(call, request)));
        (call, receiver)
    }

    pub fn finish(&self, call: Call, reply: Reply) {
        if let Some((_, caller)) = self.open.borrow_mut().remove(&call) {
            drop(caller.send(reply));
        }
    }

    /// Fails all calls to a node, as a broken connection does.
    pub fn disconnect(&self, peer: NodeId) {
        self.open.borrow_mut().retain(|_, (target, _)| *target != peer);
    }

    pub fn reply(&self, caller: NodeId, call: Call, reply: Reply) {
        self.outbox.push(Output::Send(caller, Message::Reply(call, reply)));
    }
}
