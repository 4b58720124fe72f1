//! The watch stream of one client. Each operation sends some requests, and takes the responses that have arrived.
//!
//! The stream has a connection of its own, and does not require a leader. So it stays open while its member is partitioned, and while
//! that member installs a snapshot. Nothing is read between two operations, so a client that pauses is a slow reader.

use std::time::Duration;

use futures_util::{StreamExt, stream};
use prost::Message;
use serde_json::{Value, json};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::{Instant, timeout, timeout_at};
use tonic::Status;

use super::api::parse;
use super::grpc::{Responses, call, connect_with_window, innermost};
use super::messages::{RangeRequest, Request, WatchRequest, WatchResponse};
use crate::systems::NodeLayout;

/// A small flow-control window lets a slow reader soon fill the buffers of the member.
const WINDOW_BYTES: u32 = 8 << 10;
/// An operation ends when no response has come for this time.
const SILENCE: Duration = Duration::from_millis(1);
/// Under load there is no such silence.
const READING_MAX: Duration = Duration::from_millis(30);

pub(super) struct WatchStream {
    /// The field `stream` of its operations.
    pub(super) id: Value,
    requests: UnboundedSender<Vec<u8>>,
    responses: Responses<WatchResponse>,
}

impl WatchStream {
    /// The operation must create a watch, because a member sends its headers only with the first response.
    pub(super) async fn open(
        node: &NodeLayout,
        operation: &Value,
        deadline: Instant,
    ) -> tonic::Result<WatchStream> {
        let (requests, mut receiver) = unbounded_channel();
        send(&requests, operation)?;
        let opening = async {
            let channel = connect_with_window(node, Some(WINDOW_BYTES)).await?;
            // This read renews the token, if one is needed.
            call(&channel, RangeRequest { key: "\0".into(), serializable: true, ..RangeRequest::default() })
                .await?;
            channel
                .open(
                    WatchRequest::PATH,
                    stream::poll_fn(move |context| receiver.poll_recv(context)).boxed(),
                    false,
                )
                .await
        };
        let responses =
            timeout_at(deadline, opening).await.map_err(|_| Status::aborted("no watch stream in time"))??;
        Ok(WatchStream { id: operation["stream"].clone(), requests, responses: Responses::of(responses) })
    }

    pub(super) fn send(self, operation: &Value) -> tonic::Result<WatchStream> {
        send(&self.requests, operation).map(|()| self)
    }

    /// The result of an operation. `closed` says why the stream has ended.
    pub(super) async fn receive(&mut self, operation: &Value) -> Value {
        let limit = operation["limit"].as_u64().unwrap_or(u64::MAX);
        let (mut responses, start) = (Vec::new(), Instant::now());
        while start.elapsed() < READING_MAX
            && (responses.len() as u64) < limit
            && let Ok(next) = timeout(SILENCE, self.responses.message()).await
        {
            match next.and_then(|next| next.ok_or_else(|| Status::aborted("the member ended the stream"))) {
                Ok(response) => responses.push(response),
                Err(status) => return json!({ "responses": responses, "closed": innermost(&status) }),
            }
        }
        json!({ "responses": responses })
    }
}

fn send(requests: &UnboundedSender<Vec<u8>>, operation: &Value) -> tonic::Result<()> {
    for request in operation["requests"].as_array().into_iter().flatten() {
        // If the stream has ended, the responses say why.
        let _ = requests.send(parse::<WatchRequest>(request)?.encode_to_vec());
    }
    Ok(())
}
