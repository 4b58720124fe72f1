//! Calls and streams to one member, and the tokens that they need while authentication is enabled.

use std::marker::PhantomData;
use std::net::SocketAddr;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use http::uri::PathAndQuery;
use prost::Message;
use tonic::metadata::MetadataValue;
use tonic::transport::Endpoint;
use tonic::{Status, Streaming};

use super::messages::{AuthenticateRequest, AuthenticateResponse, Request};
use crate::systems::grpc::raw;
pub(super) use crate::systems::grpc::raw::{causes, innermost};
use crate::systems::{NodeLayout, Tokens};

pub(super) const ROOT: &str = "root";
/// That of each user that a run creates.
pub(super) const PASSWORD: &str = "rafture";

/// The errors of a request without a valid token. A member forgets its tokens when it restarts.
pub(super) const NO_TOKEN: [&str; 2] = ["etcdserver: user name is empty", "etcdserver: invalid auth token"];

/// A connection to one member. If it ends, the next request makes a new one, and fails with `ConnectError` if the member is gone.
#[derive(Clone)]
pub(super) struct Channel {
    transport: tonic::transport::Channel,
    user: String,
    /// Connections to one member share them, because a new token needs a quorum, and a status must not.
    tokens: Tokens,
}

/// The responses of a stream.
pub(super) struct Responses<R>(Streaming<Bytes>, PhantomData<R>);

pub(super) fn url(address: SocketAddr) -> String {
    format!("http://{address}")
}

pub(super) async fn connect(node: &NodeLayout) -> tonic::Result<Channel> {
    connect_with_window(node, None).await
}

/// A member can send `window` bytes of a stream before the client must read.
pub(super) async fn connect_with_window(node: &NodeLayout, window: Option<u32>) -> tonic::Result<Channel> {
    let endpoint = Endpoint::from_shared(url(node.client)).expect("an address makes a valid URL");
    let connected = endpoint.initial_stream_window_size(window).connect().await;
    let transport = connected.map_err(|error| Status::from_error(error.into()))?;
    Ok(Channel { transport, user: ROOT.into(), tokens: node.tokens.clone() })
}

pub(super) async fn call<Q: Request>(channel: &Channel, message: Q) -> tonic::Result<Q::Response> {
    read(channel, message, true).await
}

/// As `call`, with the error as text.
pub(super) async fn ask<Q: Request>(channel: &Channel, message: Q) -> Result<Q::Response, String> {
    call(channel, message).await.map_err(|error| innermost(&error))
}

/// Sends a request that a node must refuse if it knows no leader. Otherwise the node would keep it until there is a leader,
/// or until the client is gone.
pub(super) async fn call_with_leader<Q: Request>(
    channel: &Channel,
    message: Q,
) -> tonic::Result<Q::Response> {
    read(channel, message, false).await
}

/// Any node may answer a serializable read, even one without a leader.
pub(super) async fn read<Q: Request>(
    channel: &Channel,
    message: Q,
    serializable: bool,
) -> tonic::Result<Q::Response> {
    decode(&channel.exchange(Q::PATH, message.encode_to_vec(), !serializable).await?[0])
}

/// Sends the only request of a stream that stays open.
pub(super) async fn stream<Q: Request>(
    channel: &Channel,
    first: Q,
    needs_leader: bool,
) -> tonic::Result<Responses<Q::Response>> {
    // An end of the requests would end the stream.
    let requests = stream::iter([first.encode_to_vec()]).chain(stream::pending());
    channel.open(Q::PATH, requests.boxed(), needs_leader).await.map(Responses::of)
}

impl Channel {
    pub(super) fn of_user(&self, user: &str) -> Channel {
        Channel { user: user.into(), ..self.clone() }
    }

    /// Sends one request, and returns its responses: at least one. It gets a token if the member asks for one.
    pub(super) async fn exchange(
        &self,
        path: &'static str,
        request: Vec<u8>,
        needs_leader: bool,
    ) -> tonic::Result<Vec<Bytes>> {
        let refusal = match self.exchange_once(path, request.clone(), needs_leader).await {
            Err(status) if NO_TOKEN.contains(&status.message()) => status,
            other => return other,
        };
        let login = AuthenticateRequest { name: self.user.clone(), password: PASSWORD.into() };
        let answer = self.exchange_once(AuthenticateRequest::PATH, login.encode_to_vec(), true).await;
        let token = answer
            .ok()
            .and_then(|answer| decode::<AuthenticateResponse>(&answer[0]).ok()?.token.parse().ok());
        self.tokens.lock().expect("no holder panics").insert(self.user.clone(), token.ok_or(refusal)?);
        self.exchange_once(path, request, needs_leader).await
    }

    async fn exchange_once(
        &self,
        path: &'static str,
        request: Vec<u8>,
        needs_leader: bool,
    ) -> tonic::Result<Vec<Bytes>> {
        let mut responses = self.open(path, stream::iter([request]).boxed(), needs_leader).await?;
        let mut all = Vec::new();
        while let Some(response) = responses.message().await? {
            all.push(response);
        }
        if all.is_empty() { Err(Status::internal("the response has no message")) } else { Ok(all) }
    }

    /// Opens a stream. With `needs_leader`, a member refuses or ends the stream if it knows no leader.
    pub(super) async fn open(
        &self,
        path: &'static str,
        requests: BoxStream<'static, Vec<u8>>,
        needs_leader: bool,
    ) -> tonic::Result<Streaming<Bytes>> {
        let mut request = tonic::Request::new(requests);
        if needs_leader {
            request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
        }
        let token = self.tokens.lock().expect("no holder panics").get(&self.user).cloned();
        if let Some(token) = token.filter(|_| path != AuthenticateRequest::PATH) {
            request.metadata_mut().insert("token", token);
        }
        raw::open(&self.transport, PathAndQuery::from_static(path), request)
            .await
            .map(tonic::Response::into_inner)
    }
}

impl<R: Message + Default> Responses<R> {
    pub(super) fn of(stream: Streaming<Bytes>) -> Responses<R> {
        Responses(stream, PhantomData)
    }

    /// `None` at the end of the stream. If the future is dropped, no response is lost.
    pub(super) async fn message(&mut self) -> tonic::Result<Option<R>> {
        self.0.message().await?.map(|bytes| decode(&bytes)).transpose()
    }
}

pub(super) fn decode<R: Message + Default>(bytes: &[u8]) -> tonic::Result<R> {
    R::decode(bytes).map_err(|error| Status::internal(error.to_string()))
}
