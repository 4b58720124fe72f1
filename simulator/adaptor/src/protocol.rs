//! The lines of JSON between the simulator and an adaptor that is a program. Each request gets exactly one reply.
//!
//! `P` is the form of messages and writes. The simulator keeps their JSON as it is, and [`serve`](crate::serve()) sends numbers for them.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use crate::{Micros, NodeId, Start, Status};

/// The version of the protocol. Later versions of the simulator keep speaking it.
pub const VERSION: u32 = 1;

/// A request that is no [`Input`](crate::Input).
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
pub enum Control<P> {
    /// The first request. Its reply is a [`Description`](crate::Description).
    Describe {
        /// The latest version that the simulator speaks.
        protocol: u32,
    },
    /// A new run begins.
    Reset,
    /// A node starts.
    Start {
        /// What it knows.
        #[serde(flatten)]
        start: Start,
        /// Its writes that are on disk.
        saved: Vec<P>,
    },
    /// A node crashes.
    Crash {
        /// Whether what was not synced is lost.
        power_loss: bool,
    },
}

/// A request for one node.
#[derive(Debug, Serialize)]
pub struct AtNode<B> {
    /// An [`Input`](crate::Input) or a [`Control`].
    #[serde(flatten)]
    pub body: B,
    /// The node.
    pub node: NodeId,
    /// Its clock.
    pub now: Micros,
    /// A random number.
    pub random: u32,
}

/// The reply to each request but the first.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, bound(deserialize = "P: Deserialize<'de>, 'de: 'a"))]
pub struct Reply<'a, P> {
    /// What the node did, in order.
    #[serde(default = "Vec::new", skip_serializing_if = "Vec::is_empty")]
    pub outputs: Vec<Item<'a, P>>,
    /// The status, if it may have changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<Cow<'a, Status>>,
    /// The deadline, if it may have changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline: Option<Micros>,
    /// An exception of the library, or a call that has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Lines for the report of this step, such as the log of the library.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

/// One output. Its type decides which fields it has. It is no enum, because a tagged enum cannot keep JSON as it is.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, bound(deserialize = "P: Deserialize<'de>, 'de: 'a"))]
pub struct Item<'a, P> {
    /// What the node does.
    #[serde(rename = "type")]
    pub what: What,
    /// `send`: the receiver.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<NodeId>,
    /// `send`: the content.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<P>,
    /// `send`: the kind of the message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<Cow<'a, str>>,
    /// `send`: its term.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
    /// `send`: its text for reports. By default, its JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<Cow<'a, str>>,
    /// `send`: whether the sender gets a `receipt`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub receipt: bool,
    /// `write`: the content.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data: Option<P>,
    /// `write`: whether it is on disk at once.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sync: bool,
    /// `write`: whether it replaces all earlier writes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replace: bool,
    /// `apply`: the command.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<u64>,
    /// `restore`: the list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commands: Option<Vec<u64>>,
    /// `ok`, `fail` and `unknown`: the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<u64>,
    /// `ok`: the length of the list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub length: Option<u64>,
}

/// The type of an output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum What {
    /// A message.
    Send,
    /// A write.
    Write,
    /// A command was appended to the list.
    Apply,
    /// The list was replaced.
    Restore,
    /// A request is done.
    Ok,
    /// A request is refused.
    Fail,
    /// A request may still take effect.
    Unknown,
}

impl<P> Item<'_, P> {
    pub(crate) fn of(what: What) -> Self {
        Item {
            what,
            to: None,
            message: None,
            kind: None,
            term: None,
            text: None,
            receipt: false,
            data: None,
            sync: false,
            replace: false,
            command: None,
            commands: None,
            request: None,
            length: None,
        }
    }
}
