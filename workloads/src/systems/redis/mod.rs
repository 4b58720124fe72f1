//! `client = "sentinel"`: Redis or Valkey with Sentinel. Each node is a server, and has a Sentinel at the port for other nodes.

pub(super) mod sampler;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use super::built_in::has;
use super::client::{Attempt, Protocol, Refusal};
use super::outcome::NoEffect;
use super::{Layout, NodeLayout, Options, Status};
use crate::node_commands;
use crate::operation::{Access, Completion, Operation};
use crate::resp::{Connection, Reply};

/// The name of the master for Sentinel.
const MASTER: &str = "rafture";

pub(super) async fn status(node: &NodeLayout) -> Option<Status> {
    let role = Connection::open(node.client).await.ok()?.call(&["ROLE"]).await.ok()?;
    let Reply::Array(role) = role else { return None };
    let leads = role.first()? == &Reply::Bulk("master".into());
    let progress = role.iter().find_map(|part| match part {
        Reply::Integer(offset) if leads => u64::try_from(*offset).ok(),
        _ => None,
    });
    let term = sentinel(node).await.ok()?.get("config-epoch")?.parse().ok()?;
    Some(Status { term, leads, progress: progress.unwrap_or(0) })
}

/// Without scripts, it cannot compare a value and change it.
pub(super) fn supports(operation: &Operation) -> bool {
    let is_conditional =
        |access| matches!(access, Access::Expect(_) | Access::Acquire(_) | Access::Release(_));
    node_commands::supports(operation)
        && !operation.is_repeatable
        && !operation.steps.iter().any(|step| is_conditional(step.access))
}

/// An error unless every Sentinel knows all nodes. Until then, none of them replaces the master.
pub(super) async fn check_sentinels(nodes: &[&NodeLayout]) -> Result<(), String> {
    let others = (nodes.len() - 1).to_string();
    for node in nodes {
        let master =
            sentinel(node).await.map_err(|error| format!("the Sentinel of {}: {error}", node.name))?;
        if ["num-slaves", "num-other-sentinels"].iter().any(|known| master.get(*known) != Some(&others)) {
            return Err(format!("the Sentinel of {} does not know all nodes yet", node.name));
        }
    }
    Ok(())
}

/// What the Sentinel of a node knows about the master.
async fn sentinel(node: &NodeLayout) -> io::Result<BTreeMap<String, String>> {
    known_master(&Connection::open(sentinel_address(node)).await?).await
}

fn sentinel_address(node: &NodeLayout) -> SocketAddr {
    SocketAddr::new(node.client.ip(), node.peer.port())
}

async fn known_master(sentinel: &Connection) -> io::Result<BTreeMap<String, String>> {
    let reply = sentinel.call(&["SENTINEL", "MASTER", MASTER]).await?;
    let Reply::Array(words) = reply else { return Err(io::Error::other("it knows no master")) };
    let text = |word: &Reply| match word {
        Reply::Bulk(text) => String::from_utf8_lossy(text).into_owned(),
        _ => String::new(),
    };
    Ok(words.chunks_exact(2).map(|pair| (text(&pair[0]), text(&pair[1]))).collect())
}

pub(super) struct RedisProtocol {
    layout: Arc<Layout>,
    waits: bool,
    reads_replicas: bool,
}

impl Protocol for RedisProtocol {
    type Connection = Connection;

    /// Asks for the role before each operation, because replicas answer reads with old values.
    async fn connect(&mut self, node: usize, previous: Option<Connection>) -> Result<Connection, Refusal> {
        let address = self.layout.nodes[node].client;
        let connection = Connection::reuse(previous, address).await.map_err(Refusal::no_connection)?;
        match connection.call(&["ROLE"]).await.map_err(Refusal::no_connection)? {
            Reply::Array(role) if role.first() == Some(&Reply::Bulk("master".into())) => Ok(connection),
            Reply::Array(_) if self.reads_replicas => Ok(connection),
            Reply::Array(role) => {
                Err(Refusal { reason: "another node is the master".into(), leader: self.master(&role) })
            }
            other => Err(Refusal::new(format!("unexpected role: {other:?}"))),
        }
    }

    async fn execute(&mut self, connection: &mut Connection, operation: &Operation) -> Attempt {
        let replies = connection.call_all(&node_commands::commands(operation)).await;
        let attempt = node_commands::interpret_all(
            operation,
            replies,
            &NoEffect { refusals: &[], failures: &[] },
            |_| None,
        );
        if !self.waits || !matches!(attempt, Attempt::Completed(Completion::Ok(_))) {
            return attempt;
        }
        // `WAIT` is about the latest write of this connection. What a read has returned is older than the one that follows it.
        let after_read = operation.is_read().then(|| vec!["INCR".to_owned(), "reads".into()]);
        let wait = ["WAIT", "1", "200"].map(str::to_owned).into();
        let waited =
            connection.call_together(&after_read.into_iter().chain([wait]).collect::<Vec<_>>()).await;
        match waited {
            Ok(Reply::Integer(1..)) => attempt,
            _ if operation.is_read() => Attempt::Refused(Refusal::new("no replica has what was read")),
            Ok(_) => Attempt::Unknown("no replica has the write".into()),
            Err(error) => Attempt::Unknown(error.to_string().into()),
        }
    }
}

impl RedisProtocol {
    pub(super) fn new(layout: Arc<Layout>, options: &Options) -> RedisProtocol {
        RedisProtocol { layout, waits: has(options, "wait", "on"), reads_replicas: false }
    }

    /// For reads from the copy of one server.
    pub(super) fn local(layout: Arc<Layout>) -> RedisProtocol {
        RedisProtocol { layout, waits: false, reads_replicas: true }
    }

    /// The master that a replica names: `slave`, its address, its port, …
    fn master(&self, role: &[Reply]) -> Option<usize> {
        let [_, Reply::Bulk(address), Reply::Integer(port), ..] = role else { return None };
        let address = format!("{}:{port}", String::from_utf8_lossy(address));
        self.layout.nodes.iter().position(|node| node.client.to_string() == address)
    }
}
