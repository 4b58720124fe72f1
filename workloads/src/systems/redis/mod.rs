//! `redis`: Redis or Valkey with Sentinel, which makes another node the master when the master is silent.
//!
//! Each node is a server and a Sentinel. Replicas copy the master without confirming anything, so a master that is cut off goes on
//! accepting writes, and loses them when it becomes a replica.

mod sampler;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rafture_checker::samples::Promises;
use rafture_types::topology::Topology;
use tokio::time::timeout;

use super::client::{self, Attempt, Protocol, Refusal};
use super::outcome::NoEffect;
use super::{
    Boxed, Client, Launch, Layout, NodeLayout, Route, Sampler, Settings, Status, System, SystemOption,
    missing_program,
};
use crate::node_commands;
use crate::operation::{Access, Completion, Operation};
use crate::resp::{Connection, Reply};

const WAIT: SystemOption = SystemOption {
    name: "wait",
    values: &["off", "on"],
    summary: "whether an operation counts as done only when a replica has the data (`WAIT 1 200`)",
};

/// The name of the master for Sentinel.
const MASTER: &str = "rafture";

/// A Sentinel begins a failover if the master is silent for so long.
const DOWN_AFTER_MS: u64 = 500;
/// How long a failover may take.
const FAILOVER_MS: u64 = 2000;

#[derive(Default)]
pub(super) struct Redis {
    waits: bool,
}

pub(super) fn new() -> Redis {
    Redis::default()
}

impl System for Redis {
    fn name(&self) -> &'static str {
        "redis"
    }

    fn summary(&self) -> &'static str {
        "Redis or Valkey with Sentinel"
    }

    /// Sentinel writes into both configuration files, so they are in the folder of the data.
    fn launch(&self, node: usize, layout: &Layout, _: &Settings) -> Launch {
        let (own, first) = (&layout.nodes[node], &layout.nodes[0]);
        let (address, master) = (own.client.ip(), first.client.ip());
        let mut server = format!(
            "bind {address}\nport {}\nprotected-mode no\nappendonly yes\nappendfsync always\nsave \"\"\n\
             repl-diskless-sync-delay 0\n",
            own.client.port()
        );
        if node > 0 {
            let _ = writeln!(server, "replicaof {master} {}", first.client.port());
        }
        let mut sentinel = format!(
            "bind {address}\nport {}\nprotected-mode no\nsentinel monitor {MASTER} {master} {} {}\n\
             sentinel down-after-milliseconds {MASTER} {DOWN_AFTER_MS}\nsentinel failover-timeout {MASTER} {FAILOVER_MS}\n\
             sentinel parallel-syncs {MASTER} 2\n",
            own.peer.port(),
            first.client.port(),
            Topology::new(layout.nodes.len()).quorum(),
        );
        // Otherwise it asks the master for its replicas only every ten seconds.
        for replica in &layout.nodes[1..] {
            let (address, port) = (replica.client.ip(), replica.client.port());
            let _ = writeln!(sentinel, "sentinel known-replica {MASTER} {address} {port}");
        }
        Launch {
            program: "redis-server".into(),
            arguments: vec!["server.conf".into()],
            files: BTreeMap::from([("server.conf".into(), server), ("sentinel.conf".into(), sentinel)]),
            runs_in_data: true,
            // The signal ends the Sentinel if its server ends.
            setup: "setpriv --pdeathsig KILL \"$0\" sentinel.conf --sentinel &".into(),
            ..Launch::default()
        }
    }

    fn status<'a>(&'a self, node: &'a NodeLayout, limit: Duration) -> Boxed<'a, Option<Status>> {
        Box::pin(async move {
            let asking = async {
                let role = Connection::open(node.client).await?.call(&["ROLE"]).await?;
                Ok::<_, io::Error>((role, sentinel(node).await?))
            };
            let (role, sentinel) = timeout(limit, asking).await.ok()?.ok()?;
            let Reply::Array(role) = role else { return None };
            let leads = role.first()? == &Reply::Bulk("master".into());
            let progress = role.iter().find_map(|part| match part {
                Reply::Integer(offset) if leads => u64::try_from(*offset).ok(),
                _ => None,
            });
            let term = sentinel.get("config-epoch")?.parse().ok()?;
            Some(Status { term, leads, progress: progress.unwrap_or(0) })
        })
    }

    fn client(&self, layout: Arc<Layout>, route: Route) -> Box<dyn Client> {
        let count = layout.nodes.len();
        client::new(RedisProtocol { layout, waits: self.waits, reads_replicas: false }, count, route)
    }

    fn sampler(&self, layout: Arc<Layout>, node: usize) -> Option<Box<dyn Sampler>> {
        Some(Box::new(sampler::RedisSampler::new(&layout.nodes[node])))
    }

    /// It is not Raft; `sampler` says how it differs.
    fn promises(&self) -> Promises {
        Promises::none()
    }

    /// A Sentinel that was not elected tries again after twice the time of a failover, and up to a second more.
    fn election_timeout(&self, _: Duration) -> Option<Duration> {
        Some(Duration::from_millis(2 * FAILOVER_MS + 1000))
    }

    fn local_reader(&self, layout: Arc<Layout>, node: usize) -> Option<Box<dyn Client>> {
        Some(client::only_at(RedisProtocol { layout, waits: false, reads_replicas: true }, node))
    }

    /// Without scripts, it cannot compare a value and change it.
    fn supports(&self, operation: &Operation) -> bool {
        let is_conditional =
            |access| matches!(access, Access::Expect(_) | Access::Acquire(_) | Access::Release(_));
        node_commands::supports(operation)
            && !operation.is_repeatable
            && !operation.steps.iter().any(|step| is_conditional(step.access))
    }

    /// Every Sentinel must know all nodes, or none of them replaces the master.
    fn prepare<'a>(&'a self, layout: &'a Layout) -> Boxed<'a, Result<(), String>> {
        Box::pin(async move {
            let others = (layout.nodes.len() - 1).to_string();
            for node in &layout.nodes {
                let master = sentinel(node)
                    .await
                    .map_err(|error| format!("the Sentinel of {}: {error}", node.name))?;
                for known in ["num-slaves", "num-other-sentinels"] {
                    if master.get(known) != Some(&others) {
                        return Err(format!("the Sentinel of {} does not know all nodes yet", node.name));
                    }
                }
            }
            Ok(())
        })
    }

    fn usual_run(&self) -> &'static str {
        // The old master takes writes until its Sentinel looks at it again, which can take ten seconds after the partition.
        "--nodes 3 --workload set --faults partition:isolate=4s@leader --interval 20s --time-limit 6s --recovery-time 13s"
    }

    fn program(&self) -> Option<PathBuf> {
        Some("redis-server".into())
    }

    fn missing_requirement(&self) -> Option<String> {
        missing_program("redis-server", "redis-server")
    }

    fn options(&self) -> &'static [SystemOption] {
        &[WAIT]
    }

    fn set_option(&mut self, _: &str, value: &str) {
        self.waits = value == "on";
    }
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

struct RedisProtocol {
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
    /// The master that a replica names: `slave`, its address, its port, …
    fn master(&self, role: &[Reply]) -> Option<usize> {
        let [_, Reply::Bulk(address), Reply::Integer(port), ..] = role else { return None };
        let address = format!("{}:{port}", String::from_utf8_lossy(address));
        self.layout.nodes.iter().position(|node| node.client.to_string() == address)
    }
}
