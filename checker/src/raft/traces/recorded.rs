//! Traces that somebody recorded without a run: reads them strictly, checks them, and says what they were good for.
//!
//! Nothing is known about faults here, so `catch-up` and `final-logs` are not checked.

use std::collections::{BTreeMap, BTreeSet};

use rafture_types::text::{self, NOT_UTF8, REPLACEMENT};
use serde_json::{Map, Value};

use super::{Circumstances, Invariant, TRACES, examine};
use crate::line_ends::LineDecoder;
use crate::lines::ParseError;
use crate::sorting::inserted;
use crate::trace::{TraceBody, TraceEvent, VOTE_NAMES, parse_line};
use crate::verdict::Verdict;

/// Indexes are signed in many programs. The limit also keeps sums from overflowing.
const INDEX_MAX: u64 = i64::MAX as u64;

/// The invariants that traces alone can show.
const WITHOUT_RUN: [Invariant; 6] = [
    Invariant::ElectionSafety,
    Invariant::DurableState,
    Invariant::LogMatching,
    Invariant::LeaderCompleteness,
    Invariant::StateMachineSafety,
    Invariant::CommittedImmutable,
];

/// Traces say nothing about consensus unless one of these has compared two nodes.
const BETWEEN_NODES: [Invariant; 3] =
    [Invariant::ElectionSafety, Invariant::LogMatching, Invariant::StateMachineSafety];

/// The fields of all events.
const FIELDS: &str = "time event term vote last_index last_term last_chain first entries role leader index chain digest voters \
    outgoing learners sentence";

/// Fields in which a logger names the node that writes.
const WRITER_FIELDS: [&str; 10] =
    ["node", "node_id", "nodeId", "server", "server_id", "member", "member_id", "replica", "me", "self"];

/// A notice names at most this many other fields.
const UNUSED_MAX: usize = 8;

const ZERO_IS_NO_VOTE: &str = "a vote for 0 is read as no vote, because nothing shows a node 0 (hint: if there is one, name its trace `n0.jsonl`)";

const NO_CHECKSUMS: &str =
    "every `chain` and `digest` is 0, so only the terms of applied entries were compared";

/// Reads the trace of one node, piece by piece.
#[derive(Debug, Default)]
pub struct RecordedTrace {
    /// Each has the number of its line as its time. Without circumstances, no rule reads a time.
    events: Vec<TraceEvent>,
    decoder: LineDecoder,
    lines: usize,
    /// The beginning of a line whose end has not arrived.
    unread: Vec<u8>,
    /// Fields that no event has. One of them may be an optional field with another name.
    unused: BTreeSet<String>,
    /// The node that the lines name as their writer, if they name one.
    writer: Option<Value>,
}

/// The result of a check.
#[derive(Debug, Clone, PartialEq)]
pub struct Report {
    /// `invalid`, `valid`, or `vacuous` if no two nodes could be compared.
    pub verdict: Verdict,
    /// The number of events in all traces.
    pub events: usize,
    /// The first few violations of each invariant.
    pub violations: Vec<LocatedViolation>,
    /// The invariants that the traces could have violated, each with the number of its comparisons.
    pub tested: Vec<(Invariant, u64)>,
    /// The other invariants, each with what it needs.
    pub untested: Vec<(Invariant, &'static str)>,
    /// What was left out or assumed, one line each.
    pub notices: Vec<String>,
}

/// A violation, and the lines that show it.
#[derive(Debug, Clone, PartialEq)]
pub struct LocatedViolation {
    /// The invariant.
    pub invariant: Invariant,
    /// What happened.
    pub sentence: String,
    /// Names of nodes, and lines of their traces, from 1. The first node violated the invariant.
    pub lines: Vec<(String, u64)>,
}

/// Whether a file that begins with this text is meant as a trace, and not as a history. `None` if it has no line yet.
pub fn is_trace(head: &[u8]) -> Option<bool> {
    let text = text::decode(head);
    let line = text.trim_ascii_start().split(['\n', '\r']).next().filter(|line| !line.is_empty())?;
    let Ok(Value::Object(fields)) = serde_json::from_str(line) else { return Some(false) };
    let has = |names: &[&str]| names.iter().any(|&name| fields.contains_key(name));
    Some(has(&["event"]) && has(&["term", "entries", "voters", "sentence"]) && !has(&["f", "value"]))
}

impl RecordedTrace {
    /// Reads the next piece of the file.
    ///
    /// # Errors
    /// A line that is not an event of a trace.
    pub fn feed(&mut self, bytes: &[u8]) -> Result<(), ParseError> {
        let mut text = Vec::with_capacity(bytes.len());
        self.decoder.decode(bytes, false, &mut text);
        for piece in text.split_inclusive(|&byte| byte == b'\n') {
            self.unread.extend_from_slice(piece);
            if piece.ends_with(b"\n") {
                self.read_line()?;
            }
        }
        Ok(())
    }

    /// Reads the last line. Returns its number if it is cut off, and so left out.
    ///
    /// # Errors
    /// As for [`RecordedTrace::feed`].
    pub fn finish(&mut self) -> Result<Option<usize>, ParseError> {
        self.decoder.decode(&[], true, &mut self.unread);
        let (has_text, events) = (!self.unread.trim_ascii().is_empty(), self.events.len());
        self.read_line()?;
        Ok((has_text && self.events.len() == events).then_some(self.lines))
    }

    fn read_line(&mut self) -> Result<(), ParseError> {
        self.lines += 1;
        let line = &self.unread[..];
        let parsed = parse_line(line, self.lines);
        let event = parsed.or_else(|error| without_time(line, self.lines).unwrap_or(Err(error))).map_err(
            |mut error| {
                error.message += " (hint: docs/trace-format.md lists the events and their fields)";
                error
            },
        )?;
        // The other events have no optional fields.
        if let Some(TraceBody::Start { .. } | TraceBody::Save { .. } | TraceBody::Role { .. }) =
            event.as_ref().map(|event| &event.body)
        {
            let fields = serde_json::from_slice::<Map<String, Value>>(line).unwrap_or_default();
            if let Some((name, node)) = WRITER_FIELDS.iter().find_map(|&name| fields.get_key_value(name))
                && self.writer.get_or_insert_with(|| node.clone()) != node
            {
                let message = format!(
                    "`{name}` changes, so this file has the events of several nodes (hint: one file for each node)"
                );
                return Err(ParseError::in_line(self.lines, message));
            }
            let is_unused = |name: &String| FIELDS.split(' ').chain(VOTE_NAMES).all(|known| known != name);
            let room = UNUSED_MAX - self.unused.len();
            let new: Vec<String> = fields
                .keys()
                .filter(|name| is_unused(name) && !self.unused.contains(*name))
                .cloned()
                .collect();
            self.unused.extend(new.into_iter().take(room));
        }
        self.unread.clear();
        let Some(TraceEvent { body, .. }) = event else { return Ok(()) };
        if self.decoder.has_replaced() && format!("{body:?}").contains(REPLACEMENT) {
            return Err(ParseError::in_line(self.lines, format!("a value {NOT_UTF8}")));
        }
        if let Some(message) = wrong_index(&body) {
            return Err(ParseError::in_line(self.lines, message));
        }
        self.events.push(TraceEvent { time: self.lines as u64, body });
        Ok(())
    }
}

/// Reads a line whose time is a date or a fraction, or is missing. No rule needs it here. `None` if the time is not the trouble.
fn without_time(line: &[u8], number: usize) -> Option<Result<Option<TraceEvent>, ParseError>> {
    let mut fields: Map<String, Value> = serde_json::from_slice(line).ok()?;
    let is_usual = fields.insert("time".into(), 0.into()).is_some_and(|time| time.is_u64());
    (!is_usual).then(|| parse_line(format!("{}\n", Value::Object(fields)).as_bytes(), number))
}

fn wrong_index(event: &TraceBody) -> Option<String> {
    match *event {
        TraceBody::Append { first: 0, .. } | TraceBody::Apply { first: 0, .. } => Some(
            "`first` is 0, but the first entry of a log has the index 1 (hint: add 1 to all indexes)".into(),
        ),
        TraceBody::Append { first: index, .. }
        | TraceBody::Apply { first: index, .. }
        | TraceBody::Start { last_index: index, .. }
        | TraceBody::Commit { index, .. }
        | TraceBody::Install { index, .. }
        | TraceBody::Restore { index, .. }
            if index > INDEX_MAX =>
        {
            Some(format!("the index {index} is too large (hint: write 0 for no entry, not -1)"))
        }
        _ => None,
    }
}

/// Checks the traces of all nodes of one cluster, by their names.
pub fn check(traces: BTreeMap<String, RecordedTrace>) -> Report {
    let unused: BTreeSet<String> =
        inserted(traces.values().flat_map(|trace| &trace.unused).map(|name| format!("`{name:.40}`")));
    let unused = Vec::from_iter(unused.into_iter().take(UNUSED_MAX)).join(", ");
    let traces: BTreeMap<_, _> = inserted(traces.into_iter().map(|(name, trace)| (name, trace.events)));
    let (outcome, comparisons, kinds) = examine(&traces, &Circumstances::default());
    let count = |invariant: Invariant| comparisons[invariant as usize];
    let violations = Vec::from_iter(outcome.violations.into_iter().map(|violation| LocatedViolation {
        invariant: violation.invariant,
        sentence: violation.sentence,
        lines: violation.nodes.into_iter().zip(violation.times_ns).collect(),
    }));
    let is_tested = |invariant: Invariant| {
        count(invariant) > 0 || violations.iter().any(|violation| violation.invariant == invariant)
    };
    let needs = WITHOUT_RUN.map(|invariant| (invariant, TRACES.0[invariant as usize].2));
    let (tested, untested): (Vec<_>, _) = needs.into_iter().partition(|&(invariant, _)| is_tested(invariant));
    let verdict = if !violations.is_empty() {
        Verdict::Invalid
    } else if BETWEEN_NODES.into_iter().any(is_tested) {
        Verdict::Valid
    } else {
        Verdict::Vacuous
    };
    let tested = tested.into_iter().map(|(invariant, _)| (invariant, count(invariant).max(1))).collect();
    let notices = [
        (!unused.is_empty())
            .then(|| format!("not used: {unused} (hint: docs/trace-format.md lists the fields)")),
        kinds.is_zero_no_vote().then(|| ZERO_IS_NO_VOTE.to_owned()),
        (kinds.has_applies && !kinds.has_checksums).then(|| NO_CHECKSUMS.to_owned()),
    ];
    let notices = notices.into_iter().flatten().collect();
    Report { verdict, events: outcome.events, violations, tested, untested, notices }
}
