//! The client of etcd. A watch stream and a comparison of members must not move from node to node as other operations do.

use std::sync::Arc;

use serde_json::Value;
use tokio::time::Instant;

use super::grpc::innermost;
use super::hashes;
use super::watch_stream::WatchStream;
use crate::etcd_method::Method;
use crate::operation::{Completion, Operation};
use crate::systems::{Attempt, Boxed, Client, Layout};

pub(super) struct EtcdClient {
    /// It takes all other operations.
    routed: Box<dyn Client>,
    layout: Arc<Layout>,
    stream: Option<WatchStream>,
    /// The member that has the stream. After a failure, the next stream is at the next member.
    watched: usize,
    /// Otherwise it is here, so that each member has watches.
    home: usize,
}

impl EtcdClient {
    pub(super) fn new(routed: Box<dyn Client>, layout: Arc<Layout>) -> EtcdClient {
        EtcdClient { watched: routed.node(), home: routed.node(), routed, layout, stream: None }
    }

    async fn watch(&mut self, operation: &Value, deadline: Instant) -> (Completion, usize) {
        let stream = match self.stream.take() {
            Some(stream) if stream.id == operation["stream"] => stream.send(operation),
            previous => {
                self.watched = previous.map_or(self.watched, |_| self.home);
                WatchStream::open(&self.layout.nodes[self.watched], operation, deadline).await
            }
        };
        let node = self.watched;
        match stream {
            Ok(stream) => (Completion::Ok(self.stream.insert(stream).receive(operation).await), node),
            Err(status) => {
                self.watched = (node + 1) % self.layout.nodes.len();
                (Completion::Fail(innermost(&status).into()), node)
            }
        }
    }
}

impl Client for EtcdClient {
    fn node(&self) -> usize {
        self.routed.node()
    }

    fn allow_backoff(&mut self) {
        self.routed.allow_backoff();
    }

    fn invoke<'a>(
        &'a mut self,
        operation: &'a Operation,
        deadline: Instant,
    ) -> Boxed<'a, (Completion, usize)> {
        match Method::named(&operation.f) {
            Some(Method::WatchStream) => Box::pin(self.watch(&operation.value, deadline)),
            Some(Method::Hashes) => {
                Box::pin(
                    async move { (hashes::of_members(&self.layout, deadline).await, self.routed.node()) },
                )
            }
            _ => self.routed.invoke(operation, deadline),
        }
    }

    fn attempt_at<'a>(
        &'a mut self,
        node: usize,
        operation: &'a Operation,
        deadline: Instant,
    ) -> Boxed<'a, Attempt> {
        self.routed.attempt_at(node, operation, deadline)
    }
}
