//! The library's RPCs as a request and a reply. The library itself ends each call that takes too long.

use std::io;
use std::rc::Rc;

use openraft::EmptyNode;
use openraft::error::{Infallible, InstallSnapshotError, PayloadTooLarge, RPCError, RaftError, Unreachable};
use openraft::network::{RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, VoteRequest, VoteResponse};
use rafture_adaptor::{Failure, NodeId};

use crate::calls::{Call, Calls, Message};
use crate::leader::ballot;
use crate::outbox::Outbox;
use crate::settings::{LongAppends, Settings};
use crate::{Raft, Types, snapshots};

/// An append with more entries is long.
const SHORT_APPEND: usize = 2;

pub type Called<T, E = Infallible> = Result<T, RPCError<NodeId, EmptyNode, RaftError<NodeId, E>>>;

#[derive(Debug, Clone)]
pub enum Request {
    Vote(VoteRequest<NodeId>),
    Append {
        request: AppendEntriesRequest<Types>,
        /// Whether the last reply on this connection was a conflict. Only the label uses this.
        after_conflict: bool,
    },
    Snapshot(snapshots::Request),
}

/// The library's responses cannot all be cloned.
#[derive(Debug, Clone)]
pub enum Reply {
    Vote(Rc<VoteResponse<NodeId>>),
    Append(Rc<AppendEntriesResponse<NodeId>>),
    Snapshot(Result<crate::Vote, InstallSnapshotError>),
}

impl Message {
    pub fn label(&self) -> (&'static str, Option<u64>) {
        let (kind, vote) = match self {
            Message::Request(_, Request::Vote(request)) => ("vote", Some(&request.vote)),
            Message::Request(_, Request::Append { request, after_conflict }) => {
                let heartbeat = if *after_conflict { "heartbeat-after-conflict" } else { "heartbeat" };
                (if request.entries.is_empty() { heartbeat } else { "append" }, Some(&request.vote))
            }
            Message::Request(_, Request::Snapshot(request)) => {
                (snapshots::kind(request), Some(&request.vote))
            }
            Message::Reply(_, Reply::Vote(response)) => ("vote-reply", Some(&response.vote)),
            Message::Reply(_, Reply::Append(_)) => ("append-reply", None),
            Message::Reply(_, Reply::Snapshot(result)) => ("snapshot-reply", result.as_ref().ok()),
        };
        (kind, vote.map(ballot))
    }
}

pub struct Network {
    pub calls: Calls,
    settings: Settings,
}

pub struct Factory(pub Rc<Network>);

pub struct Connection {
    network: Rc<Network>,
    pub target: NodeId,
    after_conflict: bool,
}

impl Network {
    pub fn new(life: u64, settings: Settings, outbox: Outbox) -> Network {
        Network { calls: Calls::new(life, settings, outbox), settings }
    }

    pub async fn serve(
        self: Rc<Self>,
        raft: Raft,
        from: NodeId,
        call: Call,
        request: Request,
    ) -> Result<(), Failure> {
        let reply = match request {
            Request::Vote(request) => Reply::Vote(raft.vote(request).await?.into()),
            Request::Append { request, .. } => Reply::Append(raft.append_entries(request).await?.into()),
            Request::Snapshot(request) => snapshots::receive(&raft, request).await?,
        };
        self.calls.reply(from, call, reply);
        Ok(())
    }
}

impl Connection {
    pub async fn call(&self, request: Request) -> Result<Reply, Unreachable> {
        let (_, receiver) = self.network.calls.begin(self.target, request);
        receiver.await.map_err(|_| Unreachable::new(&io::Error::from(io::ErrorKind::ConnectionReset)))
    }
}

impl RaftNetworkFactory<Types> for Factory {
    type Network = Connection;

    async fn new_client(&mut self, target: NodeId, _: &EmptyNode) -> Connection {
        Connection { network: self.0.clone(), target, after_conflict: false }
    }
}

impl RaftNetwork<Types> for Connection {
    async fn vote(&mut self, request: VoteRequest<NodeId>, _: RPCOption) -> Called<VoteResponse<NodeId>> {
        let Reply::Vote(response) = self.call(Request::Vote(request)).await? else {
            unreachable!("a reply has the kind of its request")
        };
        Ok(VoteResponse { ..*response })
    }

    async fn append_entries(
        &mut self,
        mut request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Called<AppendEntriesResponse<NodeId>> {
        use AppendEntriesResponse::{Conflict, HigherVote, PartialSuccess, Success};
        let success = match self.network.settings.long_appends {
            _ if request.entries.len() <= SHORT_APPEND => Success,
            LongAppends::Whole => Success,
            LongAppends::TooLarge => {
                return Err(PayloadTooLarge::new_entries_hint(SHORT_APPEND as u64).into());
            }
            LongAppends::Partial => {
                request.entries.truncate(SHORT_APPEND);
                PartialSuccess(request.entries.last().map(|entry| entry.log_id))
            }
        };
        let request = Request::Append { request, after_conflict: self.after_conflict };
        let Reply::Append(response) = self.call(request).await? else {
            unreachable!("a reply has the kind of its request")
        };
        self.after_conflict = matches!(*response, Conflict);
        Ok(match *response {
            Success => success,
            PartialSuccess(matching) => PartialSuccess(matching),
            Conflict => Conflict,
            HigherVote(vote) => HigherVote(vote),
        })
    }

    #[cfg(not(feature = "generic-snapshot-data"))]
    async fn install_snapshot(&mut self, request: snapshots::Request, _: RPCOption) -> snapshots::Sent {
        snapshots::send(self, request).await
    }

    #[cfg(feature = "generic-snapshot-data")]
    async fn full_snapshot(
        &mut self,
        vote: crate::Vote,
        snapshot: openraft::Snapshot<Types>,
        cancel: impl Future<Output = openraft::error::ReplicationClosed> + 'static,
        option: RPCOption,
    ) -> snapshots::Sent {
        tokio::select! {
            biased;
            closed = cancel => Err(closed.into()),
            sent = snapshots::send(self, snapshots::Request { vote, snapshot }, option.hard_ttl()) => sent,
        }
    }
}
