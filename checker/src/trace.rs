//! Traces: the changes of a node's Raft state, one JSON object per line of `trace.jsonl`.
//!
//! The built-in node writes traces. Any other system that does can be checked against Raft's invariants, too. A node writes a line about
//! its disk only after the sync. The lines of one file are in the order of the changes. Only `time` relates the lines of different
//! files, and no verdict depends on it.

use serde::{Deserialize, Serialize};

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

rafture_trace::declare_records! {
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
    lines::read_line(line, number)
}

/// Reads a `trace.jsonl`. An incomplete last line is left out, because a node can be killed while it writes.
///
/// # Errors
/// A line that is not JSON, or not an event of a trace.
pub fn parse_trace(text: &[u8]) -> Result<Vec<TraceEvent>, ParseError> {
    lines::read(text)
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
