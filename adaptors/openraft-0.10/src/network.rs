//! Requests and their replies: their kinds, and the server that hands requests to the library.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use openraft::raft::linearizable_read::Linearizer;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest, VoteResponse};
use rafture_adaptor::{Failure, NodeId};

use crate::calls::{Call, Calls, Message};
use crate::client::Client;
use crate::leader::ballot;
use crate::outbox::Outbox;
use crate::settings::Settings;
use crate::{Raft, Snapshot, Types, Vote};

#[cfg(not(feature = "alpha-37"))]
pub type Appended = openraft::raft::AppendResult<Types>;
#[cfg(feature = "alpha-37")]
pub type Appended = openraft::raft::AppendEntriesResponse<Types>;
#[cfg(not(feature = "alpha-24"))]
pub type Transferred = openraft::raft::TransferLeaderResponse<Types>;
#[cfg(feature = "alpha-24")]
pub type Transferred = ();

#[derive(Debug, Clone)]
pub enum Request {
    #[cfg(not(feature = "alpha-21"))]
    PreVote(VoteRequest<Types>),
    Vote(VoteRequest<Types>),
    /// In a pipeline, it names the call before it. The server drops it if that one has not arrived.
    Append(AppendEntriesRequest<Types>, Option<Call>),
    Snapshot(Vote, Snapshot),
    Transfer(TransferLeaderRequest<Types>),
    /// A follower asks what it must apply before it answers a read.
    ReadIndex,
}

#[derive(Debug, Clone)]
pub enum Reply {
    #[cfg(not(feature = "alpha-21"))]
    PreVote(VoteResponse<Types>),
    Vote(VoteResponse<Types>),
    Append(Appended),
    Snapshot(Vote),
    Transfer(Transferred),
    ReadIndex(Option<Linearizer<Types>>),
}

impl Message {
    pub fn label(&self) -> (&'static str, Option<u64>) {
        let (kind, vote) = match self {
            Message::Request(_, request) => match request {
                #[cfg(not(feature = "alpha-21"))]
                Request::PreVote(_) => ("pre-vote", None),
                Request::Vote(request) => ("vote", Some(&request.vote)),
                Request::Append(request, _) if request.entries.is_empty() => {
                    ("heartbeat", Some(&request.vote))
                }
                Request::Append(request, _) => ("append", Some(&request.vote)),
                Request::Snapshot(vote, _) => ("snapshot", Some(vote)),
                Request::Transfer(request) => ("transfer", Some(request.from_leader())),
                Request::ReadIndex => ("read-index", None),
            },
            Message::Reply(_, reply) => match reply {
                #[cfg(not(feature = "alpha-21"))]
                Reply::PreVote(_) => ("pre-vote-reply", None),
                Reply::Vote(response) => ("vote-reply", Some(&response.vote)),
                Reply::Append(_) => ("append-reply", None),
                Reply::Snapshot(vote) => ("snapshot-reply", Some(vote)),
                Reply::Transfer(_) => ("transfer-reply", None),
                Reply::ReadIndex(_) => ("read-index-reply", None),
            },
        };
        (kind, vote.map(ballot))
    }
}

pub struct Network {
    pub settings: Settings,
    pub calls: Calls,
    /// The appends that have arrived, with their senders.
    arrived: RefCell<BTreeSet<(NodeId, Call)>>,
}

impl Network {
    pub fn new(life: u64, settings: Settings, outbox: Outbox) -> Network {
        Network { settings, calls: Calls::new(life, settings, outbox), arrived: RefCell::default() }
    }

    pub async fn serve(
        self: Rc<Self>,
        client: Client,
        from: NodeId,
        call: Call,
        request: Request,
    ) -> Result<(), Failure> {
        let raft = &client.raft;
        let reply = match request {
            #[cfg(not(feature = "alpha-21"))]
            Request::PreVote(request) => Reply::PreVote(raft.pre_vote(request).await?),
            Request::Vote(request) => Reply::Vote(raft.vote(request).await?),
            Request::Append(_, Some(before)) if !self.arrived.borrow().contains(&(from, before)) => {
                return Ok(());
            }
            Request::Append(request, _) => {
                self.arrived.borrow_mut().insert((from, call));
                Reply::Append(self.append(raft, request).await?)
            }
            Request::Snapshot(vote, snapshot) => {
                Reply::Snapshot(raft.install_full_snapshot(vote, snapshot).await?.vote)
            }
            Request::Transfer(request) => Reply::Transfer(raft.handle_transfer_leader(request).await?),
            Request::ReadIndex => Reply::ReadIndex(client.read_index().await?),
        };
        self.calls.reply(from, call, reply);
        Ok(())
    }

    #[cfg(feature = "alpha-37")]
    async fn append(&self, raft: &Raft, request: AppendEntriesRequest<Types>) -> Result<Appended, Failure> {
        Ok(raft.append_entries(request).await?)
    }

    #[cfg(not(feature = "alpha-37"))]
    async fn append(&self, raft: &Raft, request: AppendEntriesRequest<Types>) -> Result<Appended, Failure> {
        use futures_util::{TryStreamExt, stream};
        let result = if self.settings.appends == crate::settings::Appends::Pipeline {
            let results = raft.stream_append(stream::iter([request]));
            std::pin::pin!(results).try_next().await?.ok_or("an append has no result")?
        } else {
            raft.append_entries(request).await?
        };
        Ok(match self.settings.drop_hints {
            true => result.map_err(|error| openraft::raft::StreamAppendError::from(error).into()),
            false => result,
        })
    }
}
