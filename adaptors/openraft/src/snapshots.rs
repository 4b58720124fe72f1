//! Snapshots in chunks. The library cuts them, and ends each call that takes too long.

use openraft::error::{InstallSnapshotError, RaftError, RemoteError};
use openraft::raft::{InstallSnapshotRequest, InstallSnapshotResponse};
use rafture_adaptor::{Failure, NodeId};

use crate::network::{self, Called, Connection, Reply};
use crate::{Raft, Types};

pub type Request = InstallSnapshotRequest<Types>;
pub type Sent = Called<InstallSnapshotResponse<NodeId>, InstallSnapshotError>;

pub fn kind(request: &Request) -> &'static str {
    if request.offset == 0 { "snapshot" } else { "snapshot-part" }
}

pub async fn send(connection: &Connection, request: Request) -> Sent {
    let Reply::Snapshot(result) = connection.call(network::Request::Snapshot(request)).await? else {
        unreachable!("a reply has the kind of its request")
    };
    let vote = result.map_err(|error| RemoteError::new(connection.target, RaftError::APIError(error)))?;
    Ok(InstallSnapshotResponse { vote })
}

pub async fn receive(raft: &Raft, request: Request) -> Result<Reply, Failure> {
    Ok(Reply::Snapshot(match raft.install_snapshot(request).await {
        Ok(response) => Ok(response.vote),
        Err(RaftError::APIError(error)) => Err(error),
        Err(RaftError::Fatal(error)) => return Err(error.into()),
    }))
}
