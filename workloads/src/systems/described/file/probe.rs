//! A probe: a request to a node that is no operation of a workload. It asks for the status, changes the membership, or is a step of the
//! start.

use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize;
use serde_json::Value;

use super::expression::{Expression, OfResponse};
use super::values::{Texts, Time};
use crate::systems::outcome::excerpt;

#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "Keys")]
pub(crate) struct Probe {
    pub(crate) transport: Transport,
    /// Whether the response is a success. By default the protocol says so.
    pub(crate) ok: Option<OfResponse>,
    /// By default the node that the probe is about.
    pub(crate) at: Option<At>,
    /// A probe before this one, and the part of its response that replaces `{looked-up}`.
    pub(crate) look_up: Option<(Box<Probe>, OfResponse)>,
    pub(crate) timeout: Option<Time>,
    /// A step is left out if this does not hold.
    pub(crate) condition: Option<Expression>,
    /// The parts of its response that become placeholders, by name.
    pub(crate) keep: BTreeMap<String, OfResponse>,
    /// They hold for all nodes, and not only for the one that the probe is about.
    pub(crate) keeps_for_all: bool,
}

/// What is sent. A `port` is a name: `client`, `peer`, or one of `node.ports`. The default is `client`.
#[derive(Debug, Clone)]
pub(crate) enum Transport {
    Http { port: Option<String>, method: String, path: String, headers: Texts, body: String },
    Grpc { port: Option<String>, call: String, headers: Texts, body: String },
    Resp { port: Option<String>, words: Vec<String> },
    Command(Vec<String>),
    Message(Value),
}

/// Which node is asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum At {
    Node,
    Leader,
}

/// A probe as the file has it.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case", expecting = "a table")]
struct Keys {
    path: Option<String>,
    call: Option<String>,
    method: Option<String>,
    body: String,
    headers: Texts,
    resp: Vec<String>,
    port: Option<String>,
    command: Vec<String>,
    message: Option<Value>,
    ok: Option<OfResponse>,
    at: Option<At>,
    look_up: Option<Box<Keys>>,
    value: Option<OfResponse>,
    timeout: Option<Time>,
    keep: BTreeMap<String, OfResponse>,
    #[serde(rename = "if")]
    condition: Option<Expression>,
}

impl TryFrom<Keys> for Probe {
    type Error = &'static str;

    fn try_from(keys: Keys) -> Result<Probe, &'static str> {
        let Keys { path, method, body, headers, resp, port, command, message, .. } = keys;
        if keys.value.is_some() {
            return Err("`value` is only for `look-up` (hint: remove it)");
        }
        if path.is_none()
            && (method.is_some() || keys.call.is_none() && (!body.is_empty() || !headers.is_empty()))
        {
            return Err(
                "`method`, `body` and `headers` need `path` (hint: add it; for gRPC, `call` names the method)",
            );
        }
        let method = method.unwrap_or_else(|| "GET".into());
        let transport = match (path, keys.call, &resp[..], &command[..], message) {
            (Some(path), None, [], [], None) => Transport::Http { port, method, path, headers, body },
            (None, Some(call), [], [], None) => Transport::Grpc { port, call, headers, body },
            (None, None, [_, ..], [], None) => Transport::Resp { port, words: resp },
            (None, None, [], ..) if port.is_some() => {
                return Err("`port` needs `path`, `call` or `resp` (hint: remove it)");
            }
            (None, None, [], [_, ..], None) => Transport::Command(command),
            (None, None, [], [], Some(body)) => Transport::Message(body),
            _ => return Err("a probe needs exactly one of `path`, `call`, `resp`, `command` and `message`"),
        };
        let Keys { ok, at, timeout, keep, condition, .. } = keys;
        let mut probe =
            Probe { transport, ok, at, look_up: None, timeout, condition, keep, keeps_for_all: false };
        if let Some(mut earlier) = keys.look_up {
            if !earlier.keep.is_empty() || earlier.condition.is_some() {
                return Err("a `look-up` cannot have `keep` or `if` (hint: a step of its own)");
            }
            let value = earlier.value.take().filter(|_| earlier.look_up.is_none() && earlier.at.is_none());
            let value = value.ok_or("a `look-up` needs `value`, and cannot have `at` or `look-up`")?;
            probe.look_up = Some((Box::new(Probe::try_from(*earlier)?), value));
            if !probe.texts().iter().any(|text| text.contains("{looked-up}")) {
                return Err("the probe does not use its `look-up` (hint: `{looked-up}`)");
            }
        }
        Ok(probe)
    }
}

/// For messages, with its placeholders.
impl fmt::Display for Probe {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&excerpt(&match &self.transport {
            Transport::Http { method, path, .. } => format!("{method} {path}"),
            Transport::Grpc { call, .. } => call.clone(),
            Transport::Resp { words, .. } | Transport::Command(words) => words.join(" "),
            Transport::Message(body) => body.to_string(),
        }))
    }
}

impl Probe {
    /// The program that it runs, if it is a command.
    pub(crate) fn program(&self) -> Option<&String> {
        if let Transport::Command(words) = &self.transport { words.first() } else { None }
    }

    /// The methods of gRPC that it calls.
    pub(crate) fn calls(&self) -> Vec<&String> {
        let own = if let Transport::Grpc { call, .. } = &self.transport { Some(call) } else { None };
        self.look_up.iter().flat_map(|(earlier, _)| earlier.calls()).chain(own).collect()
    }

    /// The strings that can have placeholders.
    pub(crate) fn texts(&self) -> Vec<String> {
        let mut texts = match &self.transport {
            Transport::Http { path, body, headers, .. }
            | Transport::Grpc { call: path, body, headers, .. } => {
                [path, body].into_iter().chain(headers.values()).cloned().collect()
            }
            Transport::Resp { words, .. } | Transport::Command(words) => words.clone(),
            Transport::Message(body) => vec![body.to_string()],
        };
        texts.extend(self.look_up.iter().flat_map(|(earlier, _)| earlier.texts()));
        texts
    }

    /// The words of its commands.
    pub(super) fn commands_mut(&mut self) -> Vec<&mut Vec<String>> {
        let mut all: Vec<_> =
            self.look_up.iter_mut().flat_map(|(earlier, _)| earlier.commands_mut()).collect();
        if let Transport::Command(words) = &mut self.transport {
            all.push(words);
        }
        all
    }
}
