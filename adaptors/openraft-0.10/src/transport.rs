//! The library's connections to other nodes. As it demands, each call ends after its `soft_ttl`.

use std::io;
use std::pin::pin;
use std::rc::Rc;

use futures_util::future::{Either, select};
use futures_util::{Stream, StreamExt, stream};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use openraft::{AsyncRuntime, EmptyNode};
use rafture_adaptor::NodeId;
use tokio::sync::mpsc;

use crate::calls::Call;
use crate::network::{Appended, Network, Reply, Request, Transferred};
use crate::runtime::Simulated;
use crate::settings::Appends;
use crate::{Snapshot, Types, Vote};

/// With partial appends, a message has at most so many entries.
const SHORT_APPEND: usize = 2;
/// So many appends of a pipeline may wait behind the one whose reply comes next.
const PIPELINE: usize = 4;
const SAME_KIND: &str = "a reply has the kind of its request";

type Called<T> = Result<T, RPCError<Types>>;
#[cfg(not(feature = "alpha-37"))]
type Responses<'a> = BoxStream<'a, Called<Appended>>;
#[cfg(feature = "alpha-37")]
type Responses<'a> = BoxStream<'a, Called<openraft::raft::StreamAppendResult<Types>>>;

pub struct Factory(pub Rc<Network>);

#[derive(Clone)]
pub struct Connection {
    network: Rc<Network>,
    target: NodeId,
}

impl RaftNetworkFactory<Types> for Factory {
    type Network = Connection;

    async fn new_client(&mut self, target: NodeId, _: &EmptyNode) -> Connection {
        Connection { network: self.0.clone(), target }
    }
}

impl Connection {
    /// Sends the request at once.
    fn begin(
        &self,
        request: Request,
        option: &RPCOption,
    ) -> (Call, impl Future<Output = Called<Reply>> + use<>) {
        let (call, reply) = self.network.calls.begin(self.target, request);
        let reply = Simulated::timeout(option.soft_ttl(), reply);
        (call, async {
            let reply =
                reply.await.map_err(|_| NetworkError::new(&io::Error::from(io::ErrorKind::TimedOut)))?;
            Ok(reply.map_err(|_| Unreachable::new(&io::Error::from(io::ErrorKind::ConnectionReset)))?)
        })
    }

    async fn call(&self, request: Request, option: RPCOption) -> Called<Reply> {
        self.begin(request, &option).1.await
    }

    /// A task sends the requests without waiting for their replies. The responses keep their order, and end at the first error.
    fn pipeline(
        self,
        requests: BoxStream<'static, AppendEntriesRequest<Types>>,
        option: RPCOption,
    ) -> Responses<'static> {
        let (sender, receiver) = mpsc::channel(PIPELINE);
        Simulated::spawn(async move {
            let (mut requests, mut before) = (pin!(requests.take_until(sender.closed())), None);
            while let Some(request) = requests.next().await {
                let previous = request.prev_log_id;
                let last = request.entries.last().map(|entry| entry.log_id).or(previous);
                let (call, reply) = self.begin(Request::Append(request, before), &option);
                before = Some(call);
                drop(sender.send((reply, previous, last)).await);
            }
        });
        Box::pin(stream::unfold(Some(receiver), async |receiver| {
            let mut receiver = receiver?;
            #[cfg_attr(not(feature = "alpha-37"), expect(unused_variables, reason = "the reply has both"))]
            let (reply, previous, last) = receiver.recv().await?;
            let result = reply.await.map(|reply| {
                let Reply::Append(response) = reply else { unreachable!("{SAME_KIND}") };
                #[cfg(feature = "alpha-37")]
                let response = response.into_stream_result(previous, last);
                response
            });
            let receiver = matches!(result, Ok(Ok(_))).then_some(receiver);
            Some((result, receiver))
        }))
    }
}

impl RaftNetworkV2<Types> for Connection {
    #[cfg(not(feature = "alpha-25"))]
    type SnapshotData = Vec<u64>;

    #[cfg(not(feature = "alpha-21"))]
    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Called<VoteResponse<Types>> {
        let Reply::PreVote(response) = self.call(Request::PreVote(request), option).await? else {
            unreachable!("{SAME_KIND}")
        };
        Ok(response)
    }

    async fn vote(&mut self, request: VoteRequest<Types>, option: RPCOption) -> Called<VoteResponse<Types>> {
        let Reply::Vote(response) = self.call(Request::Vote(request), option).await? else {
            unreachable!("{SAME_KIND}")
        };
        Ok(response)
    }

    async fn append_entries(
        &mut self,
        mut request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Called<Appended> {
        #[cfg(feature = "alpha-37")]
        let mut success = Appended::Success;
        if self.network.settings.appends == Appends::Partial && request.entries.len() > SHORT_APPEND {
            request.entries.truncate(SHORT_APPEND);
            #[cfg(feature = "alpha-37")]
            {
                success = Appended::PartialSuccess(request.entries.last().map(|entry| entry.log_id));
            }
        }
        let Reply::Append(response) = self.call(Request::Append(request, None), option).await? else {
            unreachable!("{SAME_KIND}")
        };
        #[cfg(feature = "alpha-37")]
        let response = if response.is_success() { success } else { response };
        Ok(response)
    }

    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Called<Responses<'s>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + Unpin + 'static,
    {
        let requests: BoxStream<'static, _> = Box::pin(requests);
        match self.network.settings.appends {
            Appends::Pipeline => Box::pin(async { Ok(self.clone().pipeline(requests, option)) }),
            Appends::Whole | Appends::Partial => stream_append_sequential(self, requests, option),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        match select(pin!(self.call(Request::Snapshot(vote, snapshot), option)), pin!(cancel)).await {
            Either::Left((reply, _)) => {
                let Reply::Snapshot(vote) = reply? else { unreachable!("{SAME_KIND}") };
                Ok(SnapshotResponse::new(vote))
            }
            Either::Right((closed, _)) => Err(closed.into()),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Called<Transferred> {
        let Reply::Transfer(response) = self.call(Request::Transfer(request), option).await? else {
            unreachable!("{SAME_KIND}")
        };
        Ok(response)
    }
}
