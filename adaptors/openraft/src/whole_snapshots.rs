//! Snapshots with the feature `generic-snapshot-data`. The caller sends each in one message, and must end a call that takes too long.

use std::time::Duration;

use openraft::error::{Fatal, StreamingError, Timeout};
use openraft::raft::SnapshotResponse;
use openraft::{AsyncRuntime, RPCTypes, Snapshot};
use rafture_adaptor::{Failure, NodeId};

use crate::leader::candidate;
use crate::network::{self, Connection, Reply};
use crate::runtime::Simulated;
use crate::{Raft, Types, Vote};

#[derive(Debug, Clone)]
pub struct Request {
    pub vote: Vote,
    pub snapshot: Snapshot<Types>,
}

pub type Sent = Result<SnapshotResponse<NodeId>, StreamingError<Types, Fatal<NodeId>>>;

pub fn kind(_: &Request) -> &'static str {
    "snapshot"
}

pub async fn send(connection: &Connection, request: Request, timeout: Duration) -> Sent {
    let (id, target) = (candidate(&request.vote).expect("only a leader sends a snapshot"), connection.target);
    let reply = Simulated::timeout(timeout, connection.call(network::Request::Snapshot(request))).await;
    match reply.map_err(|_| Timeout { action: RPCTypes::InstallSnapshot, id, target, timeout })?? {
        Reply::Snapshot(Ok(vote)) => Ok(SnapshotResponse::new(vote)),
        _ => unreachable!("a reply has the kind of its request, and only a chunk can be refused"),
    }
}

pub async fn receive(raft: &Raft, Request { vote, snapshot }: Request) -> Result<Reply, Failure> {
    Ok(Reply::Snapshot(Ok(raft.install_full_snapshot(vote, snapshot).await?.vote)))
}
