//! `maelstrom:PROGRAM`: any program that was written for Maelstrom, unchanged.
//!
//! Such a program reads and writes messages as lines of JSON. Beside each one runs an [`adapter`], which carries its messages over
//! real connections. So every fault works as for other systems. `message_log` records them for the report. `bodies` has the messages of
//! clients, `services` and `stores` what Maelstrom offers to programs, and `options` the flags that only these programs have.
//! `extensions` adds the messages that only the client processes of descriptions get.
//!
//! Maelstrom counts nodes from `n0`, and rafture from `n1`. So a program knows the last node as `n0`, and all others by their own names.

pub mod adapter;
pub(in crate::systems) mod bodies;
pub(in crate::systems) mod extensions;
mod message_log;
mod options;
pub(in crate::systems) mod output;
mod services;
mod stores;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufStream};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use self::adapter::Leading;
use super::client::{self, Attempt, Protocol, Refusal};
use super::{
    Boxed, Client, Launch, Layout, Leadership, NodeLayout, Profile, Route, Settings, Status, System,
    missing_program,
};
use crate::operation::{Completion, Operation};
pub use message_log::{MessageCounts, count_messages};
pub use options::{MaelstromOptions, OPTIONS, Topology};

/// The pause before programs that are starting are asked again.
const START_INTERVAL: Duration = Duration::from_millis(200);

/// The command of the program, if this value of `--system` names one for Maelstrom.
pub fn command_of(system: &str) -> Option<&str> {
    system.strip_prefix("maelstrom:")
}

/// Whether nodes are told their neighbours with this value of `--workload`.
pub fn has_topology(workloads: &str) -> bool {
    workloads.split(',').any(|workload| workload.trim() == "broadcast")
}

/// The name by which programs know node number `node` of `count`.
fn program_name(node: usize, count: usize) -> String {
    format!("n{}", (node + 1) % count)
}

/// A program for Maelstrom.
pub(super) struct Maelstrom {
    profile: Profile,
    program: String,
    arguments: Vec<String>,
    options: MaelstromOptions,
}

/// The system for a command line. Files in it can be relative to the working directory.
pub(super) fn new(name: &str, command: &str, options: MaelstromOptions) -> Maelstrom {
    // A node has another working directory.
    let absolute = |word: &str| match super::absolute(Path::new(word)) {
        Ok(path) if path.is_file() => path.display().to_string(),
        _ => word.to_owned(),
    };
    let mut words = command.split_whitespace().map(absolute);
    let program = words.next().unwrap_or_default();
    let profile = Profile {
        // Maelstrom has a fixed number of clients. With more, a program that retries after conflicts can collapse.
        needs_few_clients: true,
        // Its state is in the memory of the process.
        forgets_when_killed: true,
        leadership: Leadership::Inferred,
        supports_proxies: true,
        ..Profile::new(name, "a program for Maelstrom, which reads and writes messages as JSON")
    };
    Maelstrom { profile, program, arguments: words.collect(), options }
}

impl System for Maelstrom {
    fn profile(&self) -> &Profile {
        &self.profile
    }

    fn launch(&self, node: usize, layout: &Layout, settings: &Settings) -> Launch {
        let (own, count) = (&layout.nodes[node], layout.nodes.len());
        let mut arguments: Vec<String> =
            ["maelstrom-node", "--id", &program_name(node, count)].map(str::to_owned).into();
        arguments.extend(["--client".to_owned(), own.client.to_string()]);
        arguments.extend(["--peer".to_owned(), own.peer.to_string()]);
        // The list begins with `n0`.
        for other in (0..count).map(|place| (place + count - 1) % count) {
            arguments.extend([
                "--node".to_owned(),
                format!("{}={}", program_name(other, count), own.peers[other]),
            ]);
        }
        let MaelstromOptions { topology, latency, .. } = self.options;
        arguments.extend(has_topology(&settings.workload).then(|| format!("--topology={topology}")));
        arguments.extend((!latency.is_zero()).then(|| format!("--latency={}us", latency.as_micros())));
        arguments.extend(["--".to_owned(), self.program.clone()]);
        arguments.extend(self.arguments.iter().cloned());
        Launch { program: settings.rafture.clone(), arguments, ..Launch::default() }
    }

    fn status<'a>(&'a self, node: &'a NodeLayout, limit: Duration) -> Boxed<'a, Option<Status>> {
        Box::pin(async move {
            let asking = async {
                let mut connection = Connection::open(node.client).await.ok()?;
                connection.send(adapter::LEADS).await.ok()?;
                connection.receive().await.ok()
            };
            let leads: Leading = serde_json::from_value(timeout(limit, asking).await.ok()??).ok()?;
            // With the greater term, a node that answers clients comes before those that nobody has asked.
            Some(Status { term: leads as u64, leads: leads != Leading::No, progress: 0 })
        })
    }

    fn client(&self, layout: Arc<Layout>, route: Route) -> Box<dyn Client> {
        let (Route::Leader(node) | Route::Fixed(node)) = route;
        let addresses: Vec<SocketAddr> = layout.nodes.iter().map(|node| node.client).collect();
        if self.options.is_totally_available {
            let protocol = BodyProtocol { addresses: vec![addresses[node]], repeats_refused: false };
            return Box::new(LocalClient { node, inner: client::new(protocol, 1, Route::Fixed(0)) });
        }
        client::new(BodyProtocol { addresses, repeats_refused: true }, layout.nodes.len(), route)
    }

    /// As in Maelstrom, requests begin when all programs have started.
    fn prepare<'a>(&'a self, layout: &'a Layout) -> Boxed<'a, Result<(), String>> {
        Box::pin(async move {
            for node in &layout.nodes {
                if self.complaint(node).await.is_some() {
                    // Many programs that start at once need the CPU more than the next probe does.
                    sleep(START_INTERVAL).await;
                    return Err(format!("the program of {} has not started", node.name));
                }
            }
            Ok(())
        })
    }

    fn complaint<'a>(&'a self, node: &'a NodeLayout) -> Boxed<'a, Option<String>> {
        Box::pin(async move { Connection::open(node.client).await.err() })
    }

    fn supports(&self, operation: &Operation) -> bool {
        bodies::request(operation).is_some() && !bodies::needs_named_object(operation)
    }

    fn accompany(&self, layout: Arc<Layout>) -> Boxed<'static, ()> {
        Box::pin(services::serve(layout))
    }

    fn missing_requirement(&self) -> Option<String> {
        if self.program.is_empty() {
            return Some("no program is given (hint: --system \"maelstrom:python3 node.py\")".into());
        }
        match self.program.contains('/') {
            true if Path::new(&self.program).is_file() => None,
            true => Some(format!("there is no program `{}`", self.program)),
            false => missing_program(&self.program, &self.program),
        }
    }
}

/// A connection of a client to the adapter of a node.
struct Connection {
    stream: BufStream<TcpStream>,
    latest_id: u64,
}

impl Connection {
    /// Connects to a node that is ready.
    async fn open(address: SocketAddr) -> Result<Connection, String> {
        let connecting = async {
            let mut connection = Connection::greet(address, adapter::IS_READY).await?;
            Ok((connection.receive().await?, connection))
        };
        let (answer, connection) = connecting.await.map_err(|error: std::io::Error| error.to_string())?;
        answer.as_str().map_or(Ok(connection), |reason| Err(reason.to_owned()))
    }

    /// Connects, and sends the first line, which tells the adapter what the connection is for.
    async fn greet(address: SocketAddr, line: &str) -> std::io::Result<Connection> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let mut connection = Connection { stream: BufStream::new(stream), latest_id: 0 };
        connection.send(line).await.map(|()| connection)
    }

    async fn send(&mut self, line: &str) -> std::io::Result<()> {
        self.stream.write_all(line.as_bytes()).await?;
        self.stream.write_all(b"\n").await?;
        self.stream.flush().await
    }

    async fn receive(&mut self) -> std::io::Result<Value> {
        let mut line = String::new();
        match self.stream.read_line(&mut line).await? {
            0 => Err(std::io::Error::other("the node closed the connection")),
            _ => Ok(serde_json::from_str(&line)?),
        }
    }

    /// Sends a body and waits for its answer.
    async fn call(&mut self, mut body: Value) -> std::io::Result<Value> {
        self.latest_id += 1;
        body["msg_id"] = json!(self.latest_id);
        self.send(&body.to_string()).await?;
        loop {
            let answer = self.receive().await?;
            if answer["in_reply_to"] == self.latest_id {
                return Ok(answer);
            }
        }
    }
}

/// A client that never asks another node, because that would hide a node that is not available.
struct LocalClient {
    node: usize,
    /// It knows only that node.
    inner: Box<dyn Client>,
}

impl Client for LocalClient {
    fn node(&self) -> usize {
        self.node
    }

    fn allow_backoff(&mut self) {
        self.inner.allow_backoff();
    }

    fn invoke<'a>(
        &'a mut self,
        operation: &'a Operation,
        deadline: Instant,
    ) -> Boxed<'a, (Completion, usize)> {
        // The last reads give up early to try another node, which this client may not do.
        let deadline = if operation.is_final { Instant::now() + options::TIMEOUT } else { deadline };
        Box::pin(async move { (self.inner.invoke(operation, deadline).await.0, self.node) })
    }
}

struct BodyProtocol {
    addresses: Vec<SocketAddr>,
    /// Whether a request that a program refuses is sent again.
    repeats_refused: bool,
}

impl Protocol for BodyProtocol {
    type Connection = Connection;

    async fn connect(&mut self, node: usize, previous: Option<Connection>) -> Result<Connection, Refusal> {
        match previous {
            Some(connection) => Ok(connection),
            None => Connection::open(self.addresses[node]).await.map_err(Refusal::new),
        }
    }

    async fn execute(&mut self, connection: &mut Connection, operation: &Operation) -> Attempt {
        let body = bodies::request(operation).expect("the workload was checked");
        match connection.call(body).await {
            Ok(answer) => match bodies::interpret(operation, &answer) {
                Attempt::Refused(Refusal { reason, .. }) if !self.repeats_refused => {
                    Attempt::Completed(Completion::Fail(reason))
                }
                attempt => attempt,
            },
            Err(error) => Attempt::Unknown(error.to_string().into()),
        }
    }
}
