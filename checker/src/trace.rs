//! Traces: the changes of a node's Raft state, one JSON object per line of `trace.jsonl`.
//!
//! The built-in node writes traces. Any other system that does can be checked against Raft's invariants, too. A node writes a line about
//! its disk only after the sync. The lines of one file are in the order of the changes. Only `time` relates the lines of different
//! files, and no verdict depends on it.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::lines::{self, ParseError};

/// A line of a trace.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TraceEvent {
    /// Nanoseconds of the machine's monotonic clock (`CLOCK_MONOTONIC`).
    pub time: u64,
    /// The change.
    #[serde(flatten)]
    pub body: TraceBody,
}

rafture_types::declare_records! {
    /// The change. The key `event` contains the name of the variant.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    TraceBody, role: Role
}

/// The role of a node. For `PreCandidate` see section 9.6 of Ongaro's dissertation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// Follows the leader, if there is one.
    #[default]
    Follower,
    /// Asks whether it could win an election, without increasing its term.
    PreCandidate,
    /// Requests votes for its term.
    Candidate,
    /// Is the leader of its term.
    Leader,
}

/// The trace of one node. It is read several times, so that it need not be in memory.
pub trait Trace: Sync {
    /// All events, in the order of the file.
    fn events(&self) -> impl Iterator<Item = TraceEvent>;
}

impl Trace for Vec<TraceEvent> {
    fn events(&self) -> impl Iterator<Item = TraceEvent> {
        self.iter().cloned()
    }
}

/// Reads line number `number` of a `trace.jsonl`. `None` if it is empty, or an incomplete last line: a node can be killed while it writes.
///
/// # Errors
/// If it is not JSON, or not an event of a trace.
pub fn parse_line(line: &[u8], number: usize) -> Result<Option<TraceEvent>, ParseError> {
    let read = lines::read_line(line, number);
    // Nearly all lines of a long trace are of these kinds, and name no node.
    if let Ok(
        None
        | Some(TraceEvent {
            body: TraceBody::Append { .. } | TraceBody::Apply { .. } | TraceBody::Commit { .. },
            ..
        }),
    ) = read
    {
        return read;
    }
    let Ok(written) = serde_json::from_slice::<Map<String, Value>>(line) else { return read };
    let usual = usual_spelling(written.clone());
    if usual == written {
        return read;
    }
    serde_json::from_value(Value::Object(usual)).map(Some).map_err(|error| lines::located(number, &error))
}

/// Other names of the field `vote`. The second is that of the paper.
pub(crate) const VOTE_NAMES: [&str; 4] = ["voted_for", "votedFor", "VotedFor", "Vote"];

/// How programs write that there is no node. 0 is not among them, because it can also be a node.
const NO_NODE: [&str; 7] = ["", "-1", "18446744073709551615", "none", "null", "nil", "<nil>"];

/// The same fields as the built-in node writes them: a node is a text, no node is `null`, and an empty list is `[]`.
fn usual_spelling(mut fields: Map<String, Value>) -> Map<String, Value> {
    let as_text = |node: &mut Value| {
        if node.is_number() {
            *node = node.to_string().into();
        }
    };
    if let Some(vote) = VOTE_NAMES.iter().find_map(|&name| fields.get(name)).cloned() {
        fields.entry("vote").or_insert(vote);
    }
    for (name, value) in &mut fields {
        match name.as_str() {
            "vote" | "leader" => {
                as_text(value);
                if value
                    .as_str()
                    .is_some_and(|node| NO_NODE.iter().any(|none| none.eq_ignore_ascii_case(node)))
                {
                    *value = Value::Null;
                }
            }
            "entries" | "voters" | "outgoing" | "learners" if value.is_null() => {
                *value = Value::Array(Vec::new());
            }
            "voters" | "outgoing" | "learners" => {
                value.as_array_mut().into_iter().flatten().for_each(as_text);
            }
            _ => {}
        }
    }
    fields
}

/// Reads a `trace.jsonl`. An incomplete last line is left out, because a node can be killed while it writes.
///
/// # Errors
/// A line that is not JSON, or not an event of a trace.
pub fn parse_trace(text: &[u8]) -> Result<Vec<TraceEvent>, ParseError> {
    let lines = text.split_inclusive(|&byte| byte == b'\n').zip(1..);
    lines.filter_map(|(line, number)| parse_line(line, number).transpose()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_incomplete_last_line_of_a_trace_is_left_out() {
        let text = r#"{"time":1,"event":"save","term":2,"vote":"n1"}
{"time":2,"event":"role","role":"pre-candidate","term":2,"leader":null}
{"time":3,"event":"append","first":1,"entries":[[2,77]]}
{"time":4,"event":"snapshot","index":9,"term":2}
{"time":5,"event":"configuration","voters":["n1","n2"],"outgoing":[],"learners":["n3"]}
{"time":6,"event":"comm"#;
        let events = parse_trace(text.as_bytes()).expect("a trace");
        let entries = vec![(2, 77)];
        assert_eq!(events.len(), 5);
        assert_eq!(events[2].body, TraceBody::Append { first: 1, entries });
        let error = parse_trace(b"{\"time\":1,\"event\":\"sleep\"}\n").expect_err("no such event");
        assert!(error.to_string().starts_with("1:"), "{error}");
        assert!(error.message.contains("unknown variant `sleep`"), "{error}");
    }
}
