//! gRPC with any server, without generated code. Requests and responses are JSON, so all that reads a response of HTTP reads these too.
//!
//! The types of the messages come from `.proto` files (`proto_files`) or from the server (`reflection`), and end as a [`Schema`].

mod any;
mod proto_files;
pub(super) mod raw;
mod reflection;
mod schema;
mod wire;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use hyper_util::rt::TokioIo;
use tonic::transport::Channel;
use tonic::{Code, ConnectError};

use super::http_client::{CallError, Response};
use super::transcript;
use crate::endpoint::Endpoint;
use raw::{causes, innermost};
pub(super) use schema::Schema;
use wire::Received;

/// The names of the status codes, by their numbers.
pub(super) const CODES: [&str; 17] = [
    "OK",
    "CANCELLED",
    "UNKNOWN",
    "INVALID_ARGUMENT",
    "DEADLINE_EXCEEDED",
    "NOT_FOUND",
    "ALREADY_EXISTS",
    "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED",
    "FAILED_PRECONDITION",
    "ABORTED",
    "OUT_OF_RANGE",
    "UNIMPLEMENTED",
    "INTERNAL",
    "UNAVAILABLE",
    "DATA_LOSS",
    "UNAUTHENTICATED",
];

/// It changes nothing. A server without it answers `UNIMPLEMENTED`, which is a sign of life too.
const HEALTH: &str = "/grpc.health.v1.Health/Check";

type Headers = BTreeMap<String, String>;

/// Calls one server. It never repeats a call.
pub(super) struct GrpcClient {
    endpoint: Arc<Endpoint>,
    /// All clients of a port share it. If it is empty, the first one asks the server.
    schema: Arc<OnceLock<Schema>>,
    /// The metadata of each call that has no other value for it.
    headers: Box<dyn Fn() -> Headers + Send + Sync>,
    /// After a call without a response, the connection does not come back here: a partition may have left it in a long backoff.
    idle: Option<Channel>,
}

impl GrpcClient {
    /// It connects with its first call.
    pub(super) fn new(
        mut endpoint: Endpoint,
        schema: Arc<OnceLock<Schema>>,
        headers: Box<dyn Fn() -> Headers + Send + Sync>,
    ) -> GrpcClient {
        if let Some(tls) = &mut endpoint.tls {
            Arc::make_mut(tls).alpn_protocols = vec![b"h2".to_vec()];
        }
        GrpcClient { endpoint: Arc::new(endpoint), schema, headers, idle: None }
    }

    pub(super) fn is_open(&self) -> bool {
        self.idle.is_some()
    }

    /// Waits until the server has answered a call that changes nothing.
    pub(super) async fn greet(&mut self) -> Result<(), String> {
        self.schema().await?;
        self.exchange(HEALTH, Vec::new(), Headers::new()).await.map(drop).map_err(String::from)
    }

    /// Calls a method, such as `package.Service/Method`. The request and the response go into the transcript.
    pub(super) async fn call(
        &mut self,
        method: &str,
        headers: &Headers,
        body: &str,
        fill: &(dyn Fn(&str) -> String + Sync),
    ) -> Result<Response, CallError> {
        let (method, body) = (fill(method), fill(body));
        transcript::sent(|| format!("{method} {body}"));
        let method =
            self.schema().await.map_err(CallError::NotSent)?.method(&method).map_err(CallError::Invalid)?;
        let request = method.encode(&body).map_err(CallError::Invalid)?;
        let headers = headers.iter().map(|(name, value)| (name.clone(), fill(value))).collect();
        let received = self.exchange(&method.path(), request, headers).await?;
        let (code, message) = received.status().map_err(CallError::NoResponse)?;
        let body = match code {
            Code::Ok => received
                .messages(&self.endpoint.limits)
                .and_then(|all| method.decode(&all))
                .map_err(CallError::NoResponse)?,
            _ => message,
        };
        let body = self.endpoint.limits.text(body.as_bytes()).map_err(CallError::NoResponse)?;
        let (grpc, mut headers) = (Some(code as u16), received.headers);
        // The body stays the message alone, because the lists of a description match its words.
        let details =
            headers.get("grpc-status-details-bin").and_then(|header| method.details(header.to_str().ok()?));
        if let Some(header) = details.as_ref().and_then(|json| HeaderValue::try_from(json).ok()) {
            headers.insert("grpc-status-details", header);
        }
        let response = Response { status: StatusCode::OK, grpc, headers, body, may_be_cut: false };
        transcript::received(|| {
            let details = details.map(|json| format!(" (grpc-status-details: {json})")).unwrap_or_default();
            format!("{} {}{details}", response.label(), response.body)
        });
        Ok(response)
    }

    async fn schema(&mut self) -> Result<&Schema, String> {
        if self.schema.get().is_none() {
            let schema = Box::pin(self.reflect()).await?;
            self.schema.get_or_init(|| schema);
        }
        Ok(self.schema.get().expect("it was just set"))
    }

    async fn exchange(&mut self, path: &str, message: Vec<u8>, own: Headers) -> Result<Received, CallError> {
        let mut metadata = HeaderMap::new();
        for (name, value) in (self.headers)().into_iter().chain(own) {
            let parsed = HeaderName::try_from(&name).ok().zip(HeaderValue::try_from(&value).ok());
            let (name, value) = parsed
                .ok_or_else(|| CallError::Invalid(format!("the header `{name}` cannot be {value:?}")))?;
            metadata.insert(name, value);
        }
        let path = path.parse().map_err(|_| CallError::Invalid(format!("`{path}` is no method")))?;
        let channel = self.channel();
        let received = wire::exchange(&channel, path, metadata, &message, &self.endpoint.limits)
            .await
            .map_err(|error| {
                let reason = format!("{}: {}", self.endpoint.address, innermost(&*error));
                let is_unsent = causes(&*error).any(<dyn std::error::Error>::is::<ConnectError>);
                if is_unsent { CallError::NotSent(reason) } else { CallError::NoResponse(reason) }
            })?;
        self.idle = Some(channel);
        Ok(received)
    }

    fn channel(&mut self) -> Channel {
        self.idle.take().unwrap_or_else(|| {
            let (url, endpoint) = (format!("http://{}", self.endpoint.address), Arc::clone(&self.endpoint));
            let connector = tower::service_fn(move |_| {
                let endpoint = Arc::clone(&endpoint);
                async move { endpoint.connect().await.map(TokioIo::new) }
            });
            // The connector has made the TLS, so only the requests name it. A server of .NET resets a stream with another scheme.
            let scheme = if self.endpoint.tls.is_some() { "https" } else { "http" };
            let origin = format!("{scheme}://{}", self.endpoint.address)
                .parse()
                .expect("an address makes a valid URL");
            Channel::from_shared(url)
                .expect("an address makes a valid URL")
                .origin(origin)
                .connect_with_connector_lazy(connector)
        })
    }
}
