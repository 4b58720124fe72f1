//! One event of a history: the invocation or the completion of an operation.
//!
//! This is the line format of `history.jsonl`. `operation.rs` pairs events to operations; `formats/jsonl.rs` reads files.

use std::borrow::Cow;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The `error` of a failed `cas` that has certainly found another value than the expected one. Other text may stand before it.
pub const MISMATCH: &str = "cas-mismatch";

/// A line of `history.jsonl`. Unknown keys are ignored.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// Position in the history, from 0; [`Event::UNKNOWN`] if the file does not have it.
    #[serde(default = "unknown")]
    pub index: u64,
    /// Nanoseconds since the start of the run; [`Event::UNKNOWN`] if the file does not have them.
    #[serde(default = "unknown")]
    pub time: u64,
    /// The client process, or `nemesis`.
    pub process: Process,
    /// `invoke`, `ok`, `fail` or `info`.
    #[serde(rename = "type")]
    pub kind: EventKind,
    /// The function of the operation: `read`, `write`, `cas`, `partition`, …
    pub f: Cow<'static, str>,
    /// The object of the operation, if the workload has several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<Value>,
    /// The argument in an `invoke`, the result in an `ok`; `null` if there is none.
    #[serde(default)]
    pub value: Value,
    /// The node that received the request, or in a completion the node that answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<Cow<'static, str>>,
    /// The reason of a `fail` or an `info`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<Cow<'static, str>>,
    /// Whether it is one of the last operations of a test, when all replicas have had time to agree.
    #[serde(rename = "final?", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_final: bool,
}

impl Event {
    /// Stands for an `index` or a `time` that is missing in a file.
    pub const UNKNOWN: u64 = u64::MAX;

    /// An event of a client, without a key. `time` is in nanoseconds, from any fixed moment.
    pub fn new(time: u64, client: u64, kind: EventKind, f: &'static str, value: impl Into<Value>) -> Event {
        Event {
            index: Event::UNKNOWN,
            time,
            process: Process::Client(client),
            kind,
            f: f.into(),
            key: None,
            value: value.into(),
            node: None,
            error: None,
            is_final: false,
        }
    }
}

fn unknown() -> u64 {
    Event::UNKNOWN
}

/// The process of an event.
///
/// A client process has one operation at a time. After an `info` its number is never used again, because that operation may still
/// take effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "Value", try_from = "Value")]
pub enum Process {
    /// A client process, by its number. If a file names its clients, each name has a number that is unique in the history; see
    /// [`ProcessName`].
    Client(u64),
    /// The nemesis. Its events are faults, not operations, and checkers skip them.
    Nemesis,
}

/// What people call a client: its number, or its name if the file has names.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(untagged)]
pub enum ProcessName {
    /// The number of the process.
    Number(u64),
    /// The name of the process.
    Name(String),
    /// The only client of a file that does not say which client did what.
    Only,
}

impl ProcessName {
    /// The client in a sentence: `client 3`, or `the client` if there is only one.
    pub fn client(&self) -> String {
        match self {
            ProcessName::Only => "the client".to_owned(),
            named => format!("client {named}"),
        }
    }
}

/// The type of an event. Each `invoke` has at most one completion: `ok`, `fail` or `info`. Without one, the outcome is unknown, as
/// after an `info`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EventKind {
    /// The client sent the operation.
    Invoke,
    /// The operation took effect.
    Ok,
    /// The operation certainly did not take effect.
    Fail,
    /// Unknown outcome: the operation may have taken effect, or may still do so.
    Info,
}

impl EventKind {
    /// The name in files: `invoke`, `ok`, `fail` or `info`.
    pub fn name(self) -> &'static str {
        match self {
            EventKind::Invoke => "invoke",
            EventKind::Ok => "ok",
            EventKind::Fail => "fail",
            EventKind::Info => "info",
        }
    }

    /// The type with this name. Some programs write it in capitals, or with a colon.
    pub(super) fn from_name(name: &[u8]) -> Option<EventKind> {
        let name = name.strip_prefix(b":").unwrap_or(name);
        let all = [EventKind::Invoke, EventKind::Ok, EventKind::Fail, EventKind::Info];
        let known = |is_equal: fn(&[u8], &[u8]) -> bool| {
            all.into_iter().find(|kind| is_equal(kind.name().as_bytes(), name))
        };
        known(|one, other| one == other).or_else(|| known(<[u8]>::eq_ignore_ascii_case))
    }
}

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Process::Client(number) => number.fmt(f),
            Process::Nemesis => f.pad("nemesis"),
        }
    }
}

impl fmt::Display for ProcessName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ProcessName::Number(number) => number.fmt(f),
            ProcessName::Name(name) => f.pad(name),
            ProcessName::Only => f.pad("–"),
        }
    }
}

impl From<Process> for Value {
    fn from(process: Process) -> Value {
        match process {
            Process::Client(number) => number.into(),
            Process::Nemesis => "nemesis".into(),
        }
    }
}

impl TryFrom<Value> for Process {
    type Error = &'static str;

    fn try_from(value: Value) -> Result<Process, &'static str> {
        match (value.as_u64(), value.as_str()) {
            (Some(number), _) => Ok(Process::Client(number)),
            (_, Some("nemesis")) => Ok(Process::Nemesis),
            _ => Err("expected a process number or \"nemesis\""),
        }
    }
}
