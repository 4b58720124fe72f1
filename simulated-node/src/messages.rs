//! What simulated nodes receive: the requests of clients, and the messages of other nodes with their text and size.

use bytes::Bytes;
use rafture_node::raft::{AppendResult, Body, Message};
use rafture_node::replica::{ParseOutcome, Request, Session, parse};

/// The request of some commands, which are given word by word: one, or a transaction. With `is_readonly`, any node may answer a
/// read.
pub fn request<W: AsRef<str>>(commands: &[impl AsRef<[W]>], is_readonly: bool) -> Request {
    let mut session = Session::default();
    if is_readonly {
        parse(&mut session, vec![Bytes::from("READONLY")]);
    }
    let words =
        |command: &[W]| command.iter().map(|word| Bytes::copy_from_slice(word.as_ref().as_bytes())).collect();
    let parsed = commands.iter().map(|command| parse(&mut session, words(command.as_ref())));
    match parsed.last() {
        Some(ParseOutcome::Submit(request)) => request,
        other => panic!("a client sent a command that no node knows: {other:?}"),
    }
}

/// The approximate size of a message on the network, in bytes.
pub fn size(message: &Message) -> u64 {
    let body = match &message.body {
        Body::AppendEntries { entries, .. } => entries.iter().map(rafture_node::raft::Entry::size).sum(),
        Body::InstallSnapshot { data, .. } => data.len(),
        _ => 0,
    };
    48 + body as u64
}

/// The content of a message, in the terms of the Raft paper.
pub fn body(body: &Body) -> String {
    match body {
        Body::PreVote { next, last } => format!("PreVote for term {next}, last entry {last}"),
        Body::PreVoteReply { next, granted } => format!("PreVote for term {next} {}", vote(*granted)),
        Body::RequestVote { last, transfer } => {
            let reason = if *transfer { ", for a leadership transfer" } else { "" };
            format!("RequestVote, last entry {last}{reason}")
        }
        Body::RequestVoteReply { granted } => format!("vote {}", vote(*granted)),
        Body::AppendEntries { previous, entries, commit, .. } => match &entries[..] {
            [] => format!("heartbeat after {previous}, commit {commit}"),
            [one] => format!("append {} after {previous}, commit {commit}", one.id),
            [first, .., last] => {
                format!("append {} to {} after {previous}, commit {commit}", first.id, last.id)
            }
        },
        Body::AppendEntriesReply { result: AppendResult::Accepted { matched }, .. } => {
            format!("accepted up to {matched}")
        }
        Body::AppendEntriesReply { result: AppendResult::Rejected { previous, hint }, .. } => {
            format!("rejected after {previous}; at most {hint} can match")
        }
        Body::InstallSnapshot { snapshot, offset, data, .. } => {
            let end = offset + data.len() as u64;
            format!("snapshot at {}, bytes {offset} to {end} of {}", snapshot.last, snapshot.size)
        }
        Body::InstallSnapshotReply { last, received, installed, .. } => {
            let state = if *installed { ", installed" } else { "" };
            format!("received {received} bytes of the snapshot at {last}{state}")
        }
        Body::TimeoutNow => "start an election now".into(),
        Body::ReadIndex { .. } => "request for a read index".into(),
        Body::ReadIndexReply { index: Some(index), .. } => format!("read index {index}"),
        Body::ReadIndexReply { index: None, .. } => "no read index: not the leader".into(),
    }
}

fn vote(granted: bool) -> &'static str {
    if granted { "granted" } else { "denied" }
}
