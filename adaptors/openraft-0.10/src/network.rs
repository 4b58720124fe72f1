//! Requests and their replies: the calls that a node has open, and the server that hands requests to the library.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use openraft::raft::linearizable_read::Linearizer;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use rafture_adaptor::{Failure, NodeId};
use tokio::sync::oneshot;

use crate::client::Client;
use crate::leader::ballot;
use crate::outbox::{Outbox, Output};
use crate::settings::Settings;
use crate::{Snapshot, Types, Vote};

/// The life of the caller, and a number. A reply to an earlier life must match no call.
pub type Call = (u64, u64);

#[cfg(not(feature = "alpha-24"))]
pub type Transferred = openraft::raft::TransferLeaderResponse<Types>;
#[cfg(feature = "alpha-24")]
pub type Transferred = ();

#[derive(Debug, Clone)]
pub enum Message {
    Request(Call, Request),
    Reply(Call, Reply),
}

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
    Append(AppendEntriesResponse<Types>),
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
    last_call: Cell<Call>,
    /// The target and the caller of each call without a reply.
    open: RefCell<BTreeMap<Call, (NodeId, oneshot::Sender<Reply>)>>,
    /// The appends that have arrived, with their senders.
    arrived: RefCell<BTreeSet<(NodeId, Call)>>,
    outbox: Outbox,
}

impl Network {
    pub fn new(life: u64, settings: Settings, outbox: Outbox) -> Network {
        let last_call = Cell::new((life, 0));
        Network { settings, last_call, open: RefCell::default(), arrived: RefCell::default(), outbox }
    }

    /// Sends a request. The channel closes if the connection breaks.
    pub fn begin(&self, target: NodeId, request: Request) -> (Call, oneshot::Receiver<Reply>) {
        self.last_call.update(|(life, number)| (life, number + 1));
        let (call, (sender, receiver)) = (self.last_call.get(), oneshot::channel());
        let mut open = self.open.borrow_mut();
        open.retain(|_, (_, caller)| !caller.is_closed());
        open.insert(call, (target, sender));
        let send = if self.settings.unreachable { Output::SendWithReceipt } else { Output::Send };
        self.outbox.push(send(target, Message::Request(call, request)));
        (call, receiver)
    }

    pub fn finish(&self, call: Call, reply: Reply) {
        if let Some((_, caller)) = self.open.borrow_mut().remove(&call) {
            drop(caller.send(reply));
        }
    }

    /// Fails all calls to a node, as a broken connection does.
    pub fn break_calls(&self, peer: NodeId) {
        self.open.borrow_mut().retain(|_, (target, _)| *target != peer);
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
                Reply::Append(raft.append_entries(request).await?)
            }
            Request::Snapshot(vote, snapshot) => {
                Reply::Snapshot(raft.install_full_snapshot(vote, snapshot).await?.vote)
            }
            Request::Transfer(request) => Reply::Transfer(raft.handle_transfer_leader(request).await?),
            Request::ReadIndex => Reply::ReadIndex(client.read_index().await?),
        };
        self.outbox.push(Output::Send(from, Message::Reply(call, reply)));
        Ok(())
    }
}
