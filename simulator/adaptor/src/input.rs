//! What happens to a node: its start, its inputs, and its crash.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::NodeId;

/// What a node knows when it starts.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Start {
    /// 1 at its first start, 2 after its first crash, and so on.
    pub life: u64,
    /// The first voters of the cluster.
    pub voters: Vec<NodeId>,
    /// Empty for the first voters. For a node that is added later: the voters at that time.
    pub joins: Vec<NodeId>,
    /// The value of each setting in this run.
    pub settings: BTreeMap<String, Value>,
    /// Whether the run is made for a report. Only then is the text of a message used.
    pub verbose: bool,
}

impl Start {
    /// The value of a setting that is a whole number.
    ///
    /// # Panics
    /// If the description has no such setting.
    pub fn number(&self, name: &str) -> u64 {
        self.setting(name, "a whole number", Value::as_u64)
    }

    /// The value of a setting that is `true` or `false`.
    ///
    /// # Panics
    /// If the description has no such setting.
    pub fn flag(&self, name: &str) -> bool {
        self.setting(name, "true or false", Value::as_bool)
    }

    /// The value of a setting that is a string.
    ///
    /// # Panics
    /// If the description has no such setting.
    pub fn text(&self, name: &str) -> &str {
        self.setting(name, "a string", Value::as_str)
    }

    fn setting<'a, T>(&'a self, name: &str, kind: &str, read: fn(&'a Value) -> Option<T>) -> T {
        let value = self.settings.get(name).and_then(read);
        value.unwrap_or_else(|| panic!("the description has no setting `{name}` that is {kind}"))
    }
}

/// One event at a running node. An optional one comes only if the description asks for it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
#[non_exhaustive]
pub enum Input<M> {
    /// The deadline has come. The node has no deadline now, until it sets the next one.
    Tick,
    /// A message arrives.
    Message {
        /// Its sender.
        from: NodeId,
        /// What was sent.
        message: M,
    },
    /// Writes have reached the disk. They do so in order.
    Written {
        /// How many of the oldest unfinished writes are done.
        count: usize,
    },
    /// A client wants to append a command to the list. The answer is the length of the list just after that.
    Propose {
        /// The number for the answer.
        request: u64,
        /// The command. It is the number of the request, unless the request is a `retry`.
        command: u64,
    },
    /// With the feature `read`: a client asks for the length of the list. The answer must be linearizable.
    Read {
        /// The number for the answer.
        request: u64,
    },
    /// With the feature `snapshot`: make a snapshot, and remove the entries that it covers.
    Snapshot,
    /// With the feature `change`: change the members. The node may refuse.
    Change(Change),
    /// With the feature `transfer`: hand the leadership over. The node may refuse.
    Transfer {
        /// The next leader.
        to: NodeId,
    },
    /// With [`Network::Connections`](crate::Network::Connections): messages to and from a node can travel from now on.
    Connected {
        /// That node.
        peer: NodeId,
    },
    /// With [`Network::Connections`](crate::Network::Connections): the connection broke. Its last messages may be lost.
    Disconnected {
        /// The node at its other end.
        peer: NodeId,
    },
    /// The fate of a message that was sent with [`Step::send_with_receipt`](crate::Step::send_with_receipt).
    Receipt {
        /// The node to which the message was sent.
        peer: NodeId,
        /// Whether the message has arrived.
        delivered: bool,
    },
    /// One of the `calls` of the description. It has no answer.
    Call {
        /// Its name.
        name: String,
        /// Another node, for a call that needs one.
        peer: NodeId,
    },
}

/// A change of the members. Without the feature `joint-change`, it names exactly one node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// These become voters. They may be learners now.
    pub add: Vec<NodeId>,
    /// With the feature `learners`: these become learners.
    pub learners: Vec<NodeId>,
    /// These leave the cluster.
    pub remove: Vec<NodeId>,
}

/// How a node crashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Crash {
    /// The node.
    pub node: NodeId,
    /// Whether its machine loses what was not synced. Otherwise only the process ends.
    pub power_loss: bool,
    /// Decides what is lost.
    pub random: u32,
}

impl<M> Input<M> {
    /// The same input with another form of its message.
    pub fn map<N>(self, convert: impl FnOnce(M) -> N) -> Input<N> {
        match self {
            Input::Tick => Input::Tick,
            Input::Message { from, message } => Input::Message { from, message: convert(message) },
            Input::Written { count } => Input::Written { count },
            Input::Propose { request, command } => Input::Propose { request, command },
            Input::Read { request } => Input::Read { request },
            Input::Snapshot => Input::Snapshot,
            Input::Change(change) => Input::Change(change),
            Input::Transfer { to } => Input::Transfer { to },
            Input::Connected { peer } => Input::Connected { peer },
            Input::Disconnected { peer } => Input::Disconnected { peer },
            Input::Receipt { peer, delivered } => Input::Receipt { peer, delivered },
            Input::Call { name, peer } => Input::Call { name, peer },
        }
    }

    /// Its `type` in the protocol.
    pub fn name(&self) -> &'static str {
        match self {
            Input::Tick => "tick",
            Input::Message { .. } => "message",
            Input::Written { .. } => "written",
            Input::Propose { .. } => "propose",
            Input::Read { .. } => "read",
            Input::Snapshot => "snapshot",
            Input::Change(_) => "change",
            Input::Transfer { .. } => "transfer",
            Input::Connected { .. } => "connected",
            Input::Disconnected { .. } => "disconnected",
            Input::Receipt { .. } => "receipt",
            Input::Call { .. } => "call",
        }
    }
}
