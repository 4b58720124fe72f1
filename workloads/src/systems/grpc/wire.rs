//! One call as HTTP/2 carries it (`doc/PROTOCOL-HTTP2.md` of gRPC).
//!
//! tonic only keeps the connection here. Its own client invents a status code for each problem, such as `UNIMPLEMENTED` for an
//! unknown compression, and that cannot be told from a code of the server. Here a status is only what stands in `grpc-status`.

use std::error::Error;

use bytes::{Buf, Bytes};
use http::header::{CONTENT_TYPE, TE};
use http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, Version};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use tonic::Code;
use tonic::body::Body;
use tonic::transport::Channel;
use tower::ServiceExt;

use crate::response_limits::{RESPONSE_BYTES_MAX, ResponseLimits};
use crate::systems::compression::unpack;

/// A response of HTTP/2 that has ended. It need not be one of gRPC.
pub(super) struct Received {
    pub(super) http_status: StatusCode,
    /// With the trailers.
    pub(super) headers: HeaderMap,
    body: Bytes,
}

/// Sends one message, and waits for the end of the response.
pub(super) async fn exchange(
    channel: &Channel,
    path: Uri,
    mut headers: HeaderMap,
    message: &[u8],
    limits: &ResponseLimits,
) -> Result<Received, Box<dyn Error + Send + Sync>> {
    headers.insert(TE, HeaderValue::from_static("trailers"));
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    headers.entry("grpc-accept-encoding").or_insert(HeaderValue::from_static("identity,gzip,deflate"));
    let framed = [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat();
    let mut request = http::Request::new(Body::new(Full::new(Bytes::from(framed))));
    (*request.method_mut(), *request.version_mut()) = (Method::POST, Version::HTTP_2);
    (*request.uri_mut(), *request.headers_mut()) = (path, headers);
    let (mut head, body) = channel.clone().oneshot(request).await?.into_parts();
    let body = match Limited::new(body, RESPONSE_BYTES_MAX).collect().await {
        Err(error) if error.is::<LengthLimitError>() => return Err(limits.refuse().into()),
        body => body?,
    };
    head.headers.extend(body.trailers().cloned().unwrap_or_default());
    Ok(Received { http_status: head.status, headers: head.headers, body: body.to_bytes() })
}

impl Received {
    /// The status code that the server has sent, and its message.
    pub(super) fn status(&self) -> Result<(Code, String), String> {
        // A server of gRPC sends its errors with 200 too. Any other status is that of a proxy or a web server.
        if self.http_status != StatusCode::OK {
            return Err(format!("the response is no gRPC, but has the HTTP status {}", self.http_status));
        }
        let code = self.headers.get("grpc-status").ok_or("the response has ended without a status")?;
        let message = self.headers.get("grpc-message").map_or(&[][..], HeaderValue::as_bytes);
        Ok((Code::from_bytes(code.as_bytes()), percent_decoded(message)))
    }

    /// The messages, unpacked.
    pub(super) fn messages(&self, limits: &ResponseLimits) -> Result<Vec<Bytes>, String> {
        let encoding = self.headers.get("grpc-encoding").and_then(|name| name.to_str().ok());
        let (mut rest, mut messages, mut room) = (self.body.clone(), Vec::new(), RESPONSE_BYTES_MAX);
        while let Ok(flag) = rest.try_get_u8() {
            let length = rest.try_get_u32().ok().map(|length| length as usize);
            let length =
                length.filter(|&length| length <= rest.len()).ok_or("the response ends inside a message")?;
            let message = match (flag, encoding, rest.split_to(length)) {
                (0, _, plain) => plain,
                (1, Some(encoding), packed) => unpack(encoding, &packed, room, limits)?,
                _ => return Err(format!("a message has the flag {flag}, which names no compression")),
            };
            room = room.checked_sub(message.len() + size_of::<Bytes>()).ok_or_else(|| limits.refuse())?;
            messages.push(message);
        }
        Ok(messages)
    }
}

/// What cannot be decoded stays as it is, as the protocol demands.
fn percent_decoded(mut rest: &[u8]) -> String {
    let mut text = Vec::new();
    while let [first, after @ ..] = rest {
        let digit = |at: usize| char::from(*after.get(at)?).to_digit(16);
        match (first, digit(0), digit(1)) {
            (b'%', Some(high), Some(low)) => {
                text.push((high * 16 + low) as u8);
                rest = &after[2..];
            }
            _ => {
                text.push(*first);
                rest = after;
            }
        }
    }
    String::from_utf8_lossy(&text).into_owned()
}
