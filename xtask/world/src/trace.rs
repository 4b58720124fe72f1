//! The trace of a simulated run: one line for each event, in order.

use rafture_checker::trace::{Role, TraceBody};
use rafture_node::machine::{Proposal, Requests};
use rafture_node::raft::{Configuration, Message};
use rafture_node::replica::Request;
use rafture_simulated_node::messages;

/// The lines, if the run is traced.
#[derive(Debug, Default)]
pub(crate) struct Trace {
    lines: Option<Vec<String>>,
}

impl Trace {
    pub(crate) fn new(wanted: bool) -> Trace {
        Trace { lines: wanted.then(Vec::new) }
    }

    /// Adds a line: the time in milliseconds, the subject, and what happened to it.
    pub(crate) fn add(&mut self, now: u64, subject: impl ToString, what: impl FnOnce() -> String) {
        if let Some(lines) = &mut self.lines {
            let (milliseconds, microseconds) = (now / 1_000_000, now / 1000 % 1000);
            let (subject, what) = (subject.to_string(), what());
            lines.push(format!("{milliseconds:>10}.{microseconds:03} ms  {subject:<8}  {what}"));
        }
    }

    pub(crate) fn into_lines(self) -> Vec<String> {
        self.lines.unwrap_or_default()
    }
}

/// A message, in the terms of the Raft paper.
pub(crate) fn message(message: &Message) -> String {
    let Message { from, to, term, body } = message;
    format!("{from} to {to}, term {term}: {}", messages::body(body))
}

/// A request, cut off if it is long.
pub(crate) fn request(request: &Request) -> String {
    let words = |request: &Vec<bytes::Bytes>| {
        request.iter().map(|word| String::from_utf8_lossy(word).into_owned()).collect::<Vec<_>>().join(" ")
    };
    match request {
        Request::Write(Proposal::Plain(Requests::One(one))) => {
            let text = words(one);
            text.chars().take(80).collect()
        }
        other => format!("{other:?}").chars().take(120).collect(),
    }
}

pub(crate) fn configuration(configuration: &Configuration) -> String {
    let names = |nodes: &std::collections::BTreeSet<_>| {
        nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
    };
    let mut text = format!("voters {}", names(&configuration.voters));
    if configuration.is_joint() {
        text = format!("{text}, old voters {}", names(&configuration.outgoing));
    }
    if !configuration.learners.is_empty() {
        text = format!("{text}, learners {}", names(&configuration.learners));
    }
    text
}

/// A record of a node's own trace.
pub(crate) fn record(record: &TraceBody) -> String {
    match record {
        TraceBody::Start { term, vote, last_index, .. } => {
            let vote = vote.as_ref().map(|vote| format!(", vote for {vote}")).unwrap_or_default();
            format!("recovers term {term}{vote}, log up to {last_index}")
        }
        TraceBody::Save { term, vote: Some(vote) } => {
            format!("has synced its vote for {vote} in term {term}")
        }
        TraceBody::Save { term, vote: None } => format!("has synced term {term}"),
        TraceBody::Append { first, entries } => {
            format!("has synced entries {first} to {}", first + entries.len() as u64 - 1)
        }
        TraceBody::Role { role, term, leader } => {
            let leader = leader.as_ref().filter(|_| *role != Role::Leader);
            let leader = leader.map(|leader| format!(" of {leader}")).unwrap_or_default();
            let role = serde_json::to_value(role).expect("a name");
            let role = role.as_str().unwrap_or_default();
            format!("is {role}{leader} in term {term}")
        }
        TraceBody::Commit { index, .. } => format!("has committed up to {index}"),
        TraceBody::Apply { first, entries } => {
            format!("has applied {first} to {}", first + entries.len() as u64 - 1)
        }
        TraceBody::Receive { index, .. } => format!("begins to receive a snapshot at {index}"),
        TraceBody::Install { index, .. } => format!("has installed a snapshot at {index}"),
        TraceBody::Restore { index, .. } => format!("has restored the state of a snapshot at {index}"),
        TraceBody::Mistake { sentence } => format!("fails a self-check: {sentence}"),
        TraceBody::Snapshot { index, .. } => format!("starts to write a snapshot at {index}"),
        TraceBody::Configuration { voters, outgoing, learners } => {
            let also = |what: &str, nodes: &[String]| match nodes {
                [] => String::new(),
                nodes => format!(", {what} {}", nodes.join(" ")),
            };
            let voters = voters.join(" ");
            format!(
                "uses a configuration with the voters {voters}{}{}",
                also("the old voters", outgoing),
                also("the learners", learners)
            )
        }
    }
}
