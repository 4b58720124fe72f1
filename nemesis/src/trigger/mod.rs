//! Triggers: events that a planned fault waits for, so that it is injected in the short time in which a bug can show.
//!
//! An event is a line in the trace of a node, a change of its status, or a line in the log of any program. This file has the data and its text form; `watch`
//! waits for an event, and `tail` follows the files.

mod tail;
mod watch;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::topology::NodeNumber;

pub use crate::node_spec::OBSERVED;
pub use tail::Tail;
pub use watch::{TriggerMatch, TriggerWatch, pattern};

/// An event that a planned fault waits for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trigger {
    /// The event.
    #[serde(flatten)]
    pub event: TriggerEvent,
    /// The node that must report it; `None` means any node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeNumber>,
    /// How many milliseconds the fault waits for it.
    pub within_ms: u64,
}

/// Where an event is reported.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TriggerEvent {
    /// In the trace of a node.
    Event(RaftEvent),
    /// In a line of `stdout.log` or `stderr.log` of a node that matches this regular expression.
    Log(String),
}

/// An event in the trace of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RaftEvent {
    /// A node becomes leader.
    LeaderElected,
    /// A node becomes candidate.
    ElectionBegun,
    /// A node has persisted a term that no node had before.
    TermBegun,
    /// A node begins to write a snapshot of its own state.
    SnapshotBegun,
    /// A node has received the first of several parts of a snapshot.
    SnapshotArriving,
    /// A node has persisted a snapshot from another node.
    SnapshotInstalled,
    /// A node has appended a configuration of the cluster to its log, committed or not.
    ConfigurationChanged,
    /// A node has started.
    NodeStarted,
    /// A node reports that it has broken a rule of Raft.
    Mistake,
}

const EVENTS: [(RaftEvent, &str); 9] = [
    (RaftEvent::LeaderElected, "leader-elected"),
    (RaftEvent::ElectionBegun, "election-begun"),
    (RaftEvent::TermBegun, "term-begun"),
    (RaftEvent::SnapshotBegun, "snapshot-begun"),
    (RaftEvent::SnapshotArriving, "snapshot-arriving"),
    (RaftEvent::SnapshotInstalled, "snapshot-installed"),
    (RaftEvent::ConfigurationChanged, "configuration-changed"),
    (RaftEvent::NodeStarted, "node-started"),
    (RaftEvent::Mistake, "mistake"),
];

/// Parses `leader-elected` or `leader-elected@n2`.
///
/// # Errors
/// When there is no such event, or no node can have that name.
pub(crate) fn parse_event(text: &str) -> Result<(RaftEvent, Option<NodeNumber>), String> {
    match text.split_once('@') {
        Some((event, node)) => Ok((event.parse()?, Some(parse_node(node)?))),
        None => Ok((text.parse()?, None)),
    }
}

/// Parses `n2`.
///
/// # Errors
/// When no node can have that name.
pub(crate) fn parse_node(text: &str) -> Result<NodeNumber, String> {
    text.parse().map_err(|_| format!("`{text}` is not a node (hint: `n1` is the first)"))
}

impl FromStr for RaftEvent {
    type Err = String;

    fn from_str(text: &str) -> Result<RaftEvent, String> {
        let found = EVENTS.iter().find(|(_, name)| *name == text);
        found.map(|(event, _)| *event).ok_or_else(|| {
            let known = EVENTS.map(|(_, name)| name).join(", ");
            format!("unknown event `{text}` (hint: one of {known}, or {{ log = \"a line that matches\" }})")
        })
    }
}

impl fmt::Display for RaftEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let found = EVENTS.iter().find(|(event, _)| event == self);
        f.pad(found.expect("every event has a name").1)
    }
}

impl fmt::Display for Trigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.event {
            TriggerEvent::Event(event) => write!(f, "{event}")?,
            TriggerEvent::Log(pattern) => write!(f, "log line like {pattern:?}")?,
        }
        match self.node {
            Some(node) => write!(f, "@{node}"),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn triggers_are_parsed_as_they_are_written() {
        for (event, name) in EVENTS {
            assert_eq!((parse_event(name), event.to_string()), (Ok((event, None)), name.to_owned()));
            let text = serde_json::to_string(&event).expect("plain data");
            assert_eq!(text, format!("\"{name}\""), "schedules and plans use the same name");
        }
        assert_eq!(parse_event("term-begun@n2"), Ok((RaftEvent::TermBegun, Some(NodeNumber(2)))));
        assert_eq!(
            parse_event("full-moon").expect_err("no such event").to_string(),
            "unknown event `full-moon` (hint: one of leader-elected, election-begun, term-begun, snapshot-begun, \
             snapshot-arriving, snapshot-installed, configuration-changed, node-started, mistake, or { log = \"a line that matches\" })"
        );
        assert_eq!(
            parse_event("term-begun@n0").expect_err("no such node").to_string(),
            "`n0` is not a node (hint: `n1` is the first)"
        );
    }

    #[test]
    fn a_trigger_in_a_plan_has_its_documented_keys() {
        let trigger =
            Trigger { event: TriggerEvent::Log("became leader".into()), node: None, within_ms: 5000 };
        let text = serde_json::to_string(&trigger).expect("plain data");
        assert_eq!(text, r#"{"log":"became leader","within_ms":5000}"#);
        assert_eq!(serde_json::from_str::<Trigger>(&text).expect("a trigger"), trigger);
        let trigger = Trigger {
            event: TriggerEvent::Event(RaftEvent::LeaderElected),
            node: Some(NodeNumber(2)),
            within_ms: 1,
        };
        let text = serde_json::to_string(&trigger).expect("plain data");
        assert_eq!(text, r#"{"event":"leader-elected","node":"n2","within_ms":1}"#);
        assert_eq!(serde_json::from_str::<Trigger>(&text).expect("a trigger"), trigger);
    }
}
