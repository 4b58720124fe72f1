//! A watch from a revision that the store never reaches. It must report nothing, whatever happens to its node.

use futures_util::FutureExt;
use serde_json::Value;

use super::grpc::{Channel, Responses, stream};
use super::messages::{WatchRequest, WatchResponse};
use crate::node_commands;

/// No run makes so many changes.
const FAR_REVISION: i64 = 1 << 40;

/// Such a watch of one key, once it is open.
#[derive(Default)]
pub(super) struct FutureWatch(Option<Responses<WatchResponse>>);

impl FutureWatch {
    /// The values of the changes that have arrived, without waiting for any. If no watch is open, it opens one for `key`.
    pub(super) async fn changes(&mut self, channel: &Channel, key: &str) -> Vec<Value> {
        if self.0.is_none() {
            // The operation that follows meets the same error, and reports it.
            self.0 = stream(channel, WatchRequest::create(key, FAR_REVISION), false).await.ok();
        }
        let mut values = Vec::new();
        while let Some(arrived) = self.0.as_mut().and_then(|open| open.message().now_or_never()) {
            match arrived {
                Ok(Some(response)) if !response.canceled => {
                    let changes = response.events.into_iter().filter_map(|event| event.kv);
                    values.extend(changes.map(|change| node_commands::value(&change.value)));
                }
                _ => self.0 = None,
            }
        }
        values
    }
}
