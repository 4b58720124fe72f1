//! HTTP/1 with one server, on a connection that stays open. It never repeats a request and follows no redirect: both could apply a
//! write twice.

use std::collections::BTreeMap;
use std::error::Error as _;
use std::fmt;

use bytes::Bytes;
use http::header::{CONNECTION, CONTENT_ENCODING, CONTENT_LENGTH, HOST, TRANSFER_ENCODING};
use http::response::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, Version};
use http_body_util::{BodyExt, Full};
use hyper::body::Body as _;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use serde::de::DeserializeOwned;

use super::compression::unpack;
use super::outcome::excerpt;
use super::transcript;
use crate::endpoint::Endpoint;
use crate::response_limits::RESPONSE_BYTES_MAX;

pub(super) type Request = http::Request<Full<Bytes>>;

pub(super) struct HttpClient {
    endpoint: Endpoint,
    /// The headers of each request that has no other value for them. They may change while the connection is open.
    pub(super) headers: Box<dyn Fn() -> BTreeMap<String, String> + Send + Sync>,
    /// A connection without an open request. One whose request is dropped does not come back here, so a late response is never taken
    /// for that of the next request.
    idle: Option<SendRequest<Full<Bytes>>>,
}

pub(super) struct Response {
    pub(super) status: StatusCode,
    /// The status code of gRPC, if it is the response to such a call. Then the body is its message as JSON, or the text of its error.
    pub(super) grpc: Option<u16>,
    pub(super) headers: HeaderMap,
    pub(super) body: String,
    /// The body is empty, and only the end of the connection says so. A server that dies after its headers gives the same.
    pub(super) may_be_cut: bool,
}

/// Why a request has no response.
pub(super) enum CallError {
    /// No node could get it.
    Invalid(String),
    NotSent(String),
    /// It may have taken effect.
    NoResponse(String),
}

impl From<CallError> for String {
    fn from(
        (CallError::Invalid(why) | CallError::NotSent(why) | CallError::NoResponse(why)): CallError,
    ) -> String {
        why
    }
}

impl Response {
    pub(super) fn code(&self) -> u16 {
        self.grpc.unwrap_or(self.status.as_u16())
    }

    pub(super) fn is_success(&self) -> bool {
        self.grpc.map_or(self.status.is_success(), |code| code == 0)
    }

    /// `404 Not Found`, or `NOT_FOUND`.
    pub(super) fn label(&self) -> String {
        self.grpc.map_or_else(|| self.status.to_string(), |code| super::grpc::CODES[usize::from(code)].into())
    }
}

/// For messages: `404 Not Found`, and the body unless it is a web page.
impl fmt::Display for Response {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let body = if self.body.trim_start().starts_with('<') { "" } else { &self.body };
        write!(out, "`{}`", excerpt(&format!("{} {body}", self.label())))
    }
}

/// A request for [`HttpClient::call`], with its placeholders filled in. It goes into the transcript.
pub(super) fn request(
    method: &str,
    path: &str,
    headers: &BTreeMap<String, String>,
    body: &str,
    fill: &(dyn Fn(&str) -> String + Sync),
) -> Result<Request, String> {
    let (path, body) = (fill(path), fill(body));
    transcript::sent(|| format!("{method} {path} {body}"));
    let request = http::Request::builder().method(method).uri(path);
    let request = headers.iter().fold(request, |request, (name, value)| request.header(name, fill(value)));
    request.body(Full::new(body.into())).map_err(|error| format!("no valid request: {error}"))
}

impl HttpClient {
    /// It connects with its first request.
    pub(super) fn new(endpoint: impl Into<Endpoint>) -> HttpClient {
        HttpClient { endpoint: endpoint.into(), headers: Box::new(BTreeMap::new), idle: None }
    }

    pub(super) fn is_open(&self) -> bool {
        self.idle.as_ref().is_some_and(|sender| !sender.is_closed())
    }

    /// Waits until a request can be sent. A caller needs this only to know that nothing was sent before an error.
    pub(super) async fn connect(&mut self) -> Result<(), String> {
        let failed = |error: &dyn fmt::Display| format!("{}: {error}", self.endpoint.address);
        if !self.is_open() {
            let stream = self.endpoint.connect().await.map_err(|error| failed(&error))?;
            let (sender, driver) =
                http1::handshake(TokioIo::new(stream)).await.map_err(|error| failed(&error))?;
            // It ends with the connection. The sender sees the same error.
            tokio::spawn(async move { drop(driver.await) });
            self.idle = Some(sender);
        }
        self.idle.as_mut().expect("it is connected").ready().await.map_err(|error| error.to_string())
    }

    /// Sends a request. The response goes into the transcript.
    pub(super) async fn call(&mut self, request: Request) -> Result<Response, String> {
        self.connect().await?;
        let response = self.send(request).await?;
        transcript::received(|| format!("{} {}", response.status, response.body));
        Ok(response)
    }

    pub(super) async fn get(&mut self, path: &str) -> Result<Response, String> {
        self.connect().await?;
        let failed = |error: &dyn fmt::Display| format!("`GET {path}` got no answer in HTTP: {error}");
        let request = http::Request::get(path).body(Full::default()).map_err(|error| failed(&error))?;
        self.send(request).await.map_err(|error| failed(&error))
    }

    /// The JSON at `path`; `None` if the server does not have this page.
    pub(super) async fn json<T: DeserializeOwned>(&mut self, path: &str) -> Result<Option<T>, String> {
        let Response { status, body, .. } = self.get(path).await?;
        let failed =
            |reason: &dyn fmt::Display| format!("`GET {path}` at {}: {reason}", self.endpoint.address);
        match status {
            StatusCode::OK => serde_json::from_str(&body).map(Some).map_err(|error| failed(&error)),
            StatusCode::NOT_FOUND => Ok(None),
            _ => Err(failed(&status)),
        }
    }

    async fn send(&mut self, mut request: Request) -> Result<Response, String> {
        for (name, value) in (self.headers)() {
            let parsed = HeaderName::try_from(&name).ok().zip(HeaderValue::try_from(&value).ok());
            let (name, value) = parsed.ok_or_else(|| format!("the header `{name}` cannot be {value:?}"))?;
            request.headers_mut().entry(name).or_insert(value);
        }
        let received = self.exchange(request).await.map_err(|error| match error.source() {
            // Only the cause says that the server has refused our certificate.
            Some(cause) if self.endpoint.tls.is_some() => format!("{error}: {cause}"),
            _ => error.to_string(),
        })?;
        let (Parts { status, headers, .. }, mut body) =
            received.ok_or_else(|| self.endpoint.limits.refuse())?;
        let has_length = headers.contains_key(CONTENT_LENGTH) || headers.contains_key(TRANSFER_ENCODING);
        let may_be_cut = body.is_empty() && !has_length && status != StatusCode::NO_CONTENT;
        // Some servers name a character set here, so other values are no error.
        let encoding = headers.get(CONTENT_ENCODING).and_then(|name| name.to_str().ok());
        if let Some(encoding @ ("gzip" | "deflate")) = encoding.filter(|_| !body.is_empty()) {
            body = unpack(encoding, &body, RESPONSE_BYTES_MAX, &self.endpoint.limits)?;
        }
        let body = self.endpoint.limits.text(&body)?;
        Ok(Response { status, grpc: None, headers, body, may_be_cut })
    }

    /// `None` if the body is too large.
    async fn exchange(&mut self, mut request: Request) -> hyper::Result<Option<(Parts, Bytes)>> {
        let mut sender = self.idle.take().expect("it is connected");
        let host =
            || HeaderValue::try_from(self.endpoint.address.to_string()).expect("an address is plain text");
        request.headers_mut().entry(HOST).or_insert_with(host);
        let ((head, mut rest), mut body) = (sender.send_request(request).await?.into_parts(), Vec::new());
        // A list of the chunks could take far more memory than their bytes.
        loop {
            if rest.size_hint().lower().saturating_add(body.len() as u64) > RESPONSE_BYTES_MAX as u64 {
                return Ok(None);
            }
            let Some(frame) = rest.frame().await else { break };
            body.extend_from_slice(&frame?.into_data().unwrap_or_default());
        }
        let header = |name| head.headers.get(name).and_then(|value| value.to_str().ok());
        // The sender notices the end of the connection only later. A request until then would have an unknown outcome.
        let is_last = header(CONNECTION) == Some("close") || head.version == Version::HTTP_10;
        self.idle = (!is_last).then_some(sender);
        Ok(Some((head, body.into())))
    }
}
