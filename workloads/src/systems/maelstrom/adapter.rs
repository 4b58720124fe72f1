//! Carries the messages of one Maelstrom program over the network: `rafture maelstrom-node`.
//!
//! ```text
//! clients ──► adapter n1 ◄──► program (standard input and output)
//!                 ▲
//!                 └──► adapter n2 ◄──► program
//! ```
//!
//! As in Maelstrom, messages can be lost: those to a node that cannot be reached are dropped. A connection carries lines of JSON:
//! whole messages between nodes, and bodies between a client and its node. A client can also send a question or an offer; see
//! `IS_READY`, `LEADS` and `SERVES`.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::process::{ExitStatus, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::Signal;
use nix::sys::socket::setsockopt;
use nix::sys::socket::sockopt::TcpUserTimeout;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWriteExt, BufReader, Lines};
use tokio::net::tcp::OwnedWriteHalf;
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{ChildStdin, ChildStdout, Command};
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::time::timeout;

use super::message_log::MessageLog;
use crate::systems::Boxed;

/// A client sends this line to ask whether the program has started. The answer is `true` or `false`.
pub(super) const IS_READY: &str = "\"ready?\"";
/// A client sends this line to ask whether the node answers requests, as the leader does. The answer is a [`Leading`].
pub(super) const LEADS: &str = "\"leads?\"";
/// The controller sends this line to offer its services. Then it gets the messages for them.
pub(super) const SERVES: &str = "\"serves\"";

/// Messages that wait for one receiver. More are dropped.
const WAITING_MAX: usize = 10_000;
/// A node that does not accept messages for so long loses them.
const SEND_TIMEOUT: Duration = Duration::from_millis(500);
/// A leader answers a client within this time.
const ANSWER_TIME: Duration = Duration::from_secs(3);
/// The client that sends the first messages to the program.
const STARTER: &str = "c0";

/// A node, as its adapter must know it.
#[derive(Debug, Clone)]
pub struct AdapterOptions {
    /// Its name.
    pub id: String,
    /// The address for clients.
    pub client: SocketAddr,
    /// The address for other nodes.
    pub peer: SocketAddr,
    /// The addresses of all nodes by name, this one included.
    pub nodes: Vec<(String, SocketAddr)>,
    /// Whether the program is told who its neighbours are.
    pub sends_topology: bool,
    /// The program and its arguments.
    pub command: Vec<String>,
}

/// The receivers of messages. Each gets lines without their end.
struct Router {
    id: String,
    /// The number of this node, from 0.
    number: u64,
    /// The names of all nodes.
    nodes: Vec<String>,
    log: Arc<MessageLog>,
    program: Sender<String>,
    peers: BTreeMap<String, Sender<String>>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    is_ready: bool,
    connections: u64,
    has_requests: bool,
    latest_answer: Option<Instant>,
    clients: BTreeMap<String, Sender<String>>,
    services: Option<Sender<String>>,
}

/// Runs the program and carries its messages until it ends. Returns how it ended.
///
/// # Errors
/// If the program cannot be started, an address is not free, or the program wrote something that is not a message.
pub async fn run(options: AdapterOptions) -> io::Result<ExitStatus> {
    boxed(options).await
}

/// So the adapter is compiled in this crate, and not in the one that awaits it, which may not be optimized.
fn boxed(options: AdapterOptions) -> Boxed<'static, io::Result<ExitStatus>> {
    Box::pin(adapt(options))
}

async fn adapt(options: AdapterOptions) -> io::Result<ExitStatus> {
    let (clients, others) =
        (TcpListener::bind(options.client).await?, TcpListener::bind(options.peer).await?);
    let (program, arguments) = options.command.split_first().expect("a program is given");
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
    // SAFETY: this is one system call, which is allowed between `fork` and `exec`.
    unsafe { command.pre_exec(|| Ok(set_pdeathsig(Signal::SIGKILL)?)) };
    let mut child =
        command.spawn().map_err(|error| io::Error::other(format!("cannot start `{program}`: {error}")))?;
    let (input, output) = (child.stdin.take().expect("a pipe"), child.stdout.take().expect("a pipe"));

    let names: Vec<&String> = options.nodes.iter().map(|(name, _)| name).collect();
    let number = names.iter().position(|name| **name == options.id).unwrap_or_default() as u64;
    let log = Arc::new(MessageLog::open((number, names.len() as u64))?);
    let (to_program, messages) = channel(WAITING_MAX);
    tokio::spawn(write_to_program(input, messages, Arc::clone(&log)));
    let peer = |(name, address): &(String, SocketAddr)| {
        let (sender, messages) = channel(WAITING_MAX);
        tokio::spawn(send_to_peer(*address, messages));
        (name.clone(), sender)
    };
    let router = Arc::new(Router {
        id: options.id.clone(),
        number,
        nodes: names.iter().map(|name| (*name).clone()).collect(),
        log,
        program: to_program,
        peers: options.nodes.iter().filter(|(name, _)| *name != options.id).map(peer).collect(),
        state: Mutex::default(),
    });
    tokio::spawn(accept(others, Arc::clone(&router), receive_from_peer));
    tokio::spawn(accept(clients, Arc::clone(&router), serve_client));

    router.to_program(&json!({"type": "init", "msg_id": 1, "node_id": options.id, "node_ids": names}));
    let neighbours = options.sends_topology.then(|| {
        let others = |own: &String| names.iter().filter(|name| **name != own).collect::<Vec<_>>();
        names.iter().map(|name| ((*name).clone(), json!(others(name)))).collect::<Value>()
    });
    read_from_program(BufReader::new(output).lines(), &router, neighbours).await?;
    child.wait().await
}

/// Reads what the program writes, until it closes its output.
async fn read_from_program(
    mut lines: Lines<BufReader<ChildStdout>>,
    router: &Router,
    mut neighbours: Option<Value>,
) -> io::Result<()> {
    while let Some(line) = lines.next_line().await? {
        let message: Value = serde_json::from_str(&line).unwrap_or_default();
        let body = &message["body"];
        if !body.is_object() {
            let wrote = format!("the program wrote a line that is not a message: {line}");
            return Err(io::Error::other(format!("{wrote} (hint: write logs to standard error)")));
        }
        match message["dest"].as_str() {
            Some(STARTER) if body["type"] == "error" => {
                return Err(io::Error::other(format!("the program refused to start: {body}")));
            }
            Some(STARTER) => match neighbours.take() {
                Some(topology) => {
                    router.to_program(&json!({"type": "topology", "msg_id": 2, "topology": topology}));
                }
                None => router.state().is_ready = true,
            },
            Some(receiver) => router.route(receiver, &router.log.send(&line, &message), body),
            // Some programs send messages before they know their own name.
            None => {}
        }
    }
    Ok(())
}

async fn write_to_program(mut input: ChildStdin, mut messages: Receiver<String>, log: Arc<MessageLog>) {
    while let Some(mut line) = messages.recv().await {
        log.receive(&line);
        line.push('\n');
        // If the program has ended, its output ends too.
        if input.write_all(line.as_bytes()).await.is_err() {
            return;
        }
    }
}

async fn send_to_peer(address: SocketAddr, mut messages: Receiver<String>) {
    let mut connection: Option<TcpStream> = None;
    while let Some(mut line) = messages.recv().await {
        line.push('\n');
        let sending = async {
            let mut stream = match connection.take() {
                Some(stream) => stream,
                None => {
                    let stream = TcpStream::connect(address).await?;
                    stream.set_nodelay(true)?;
                    // Otherwise the kernel would deliver all messages after a partition.
                    setsockopt(&stream, TcpUserTimeout, &(SEND_TIMEOUT.as_millis() as u32))?;
                    stream
                }
            };
            stream.write_all(line.as_bytes()).await?;
            Ok::<_, io::Error>(stream)
        };
        connection = timeout(SEND_TIMEOUT, sending).await.ok().and_then(Result::ok);
        if connection.is_none() {
            // The message is lost, and so are those that came meanwhile.
            while messages.try_recv().is_ok() {}
        }
    }
}

async fn accept<F: Future<Output = io::Result<()>> + Send + 'static>(
    listener: TcpListener,
    router: Arc<Router>,
    serve: fn(TcpStream, Arc<Router>) -> F,
) {
    loop {
        // Errors concern single connections.
        if let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, Arc::clone(&router)));
        }
    }
}

async fn receive_from_peer(stream: TcpStream, router: Arc<Router>) -> io::Result<()> {
    let mut lines = BufReader::new(stream).lines();
    while let Some(line) = lines.next_line().await? {
        let Address { dest } = serde_json::from_str(&line)?;
        // The program may be paused or too slow.
        if dest == router.id {
            let _ = router.program.try_send(line);
        } else {
            router.answer_client(&dest, &serde_json::from_str::<Value>(&line)?["body"]);
        }
    }
    Ok(())
}

async fn serve_client(stream: TcpStream, router: Arc<Router>) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let (input, output) = stream.into_split();
    let mut lines = BufReader::new(input).lines();
    let (sender, messages) = channel(WAITING_MAX);
    tokio::spawn(write_to_client(output, messages));
    let id = router.add_client(sender.clone());
    let ended = serve_lines(&mut lines, &router, &id, &sender).await;
    router.state().clients.remove(&id);
    ended
}

async fn serve_lines<R: AsyncRead + Unpin>(
    lines: &mut Lines<BufReader<R>>,
    router: &Router,
    id: &str,
    sender: &Sender<String>,
) -> io::Result<()> {
    while let Some(line) = lines.next_line().await? {
        if line == IS_READY {
            let _ = sender.try_send(router.state().is_ready.to_string());
            continue;
        }
        if line == LEADS {
            let _ = sender.try_send(json!(router.state().leads()).to_string());
            continue;
        }
        if line == SERVES {
            router.state().services = Some(sender.clone());
            continue;
        }
        let message = match serde_json::from_str::<Value>(&line)? {
            // An answer of a service is a whole message.
            answer if answer.get("body").is_some() => answer,
            body => {
                router.state().has_requests = true;
                json!({ "src": id, "dest": router.id, "body": body })
            }
        };
        let _ = router.program.send(router.log.send(&message.to_string(), &message)).await;
    }
    Ok(())
}

async fn write_to_client(mut output: OwnedWriteHalf, mut messages: Receiver<String>) {
    while let Some(mut line) = messages.recv().await {
        line.push('\n');
        if output.write_all(line.as_bytes()).await.is_err() {
            return;
        }
    }
}

/// The receiver of a message.
#[derive(Deserialize)]
struct Address<'a> {
    #[serde(borrow)]
    dest: Cow<'a, str>,
}

/// Whether a node leads. Maelstrom has no message that asks for it, but the leader is the node whose answers are not errors.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Leading {
    /// It had requests, and did not answer them.
    No,
    /// No client has asked it yet. If another node answers, that one leads.
    Perhaps,
    /// It has answered a client.
    Yes,
}

impl State {
    fn leads(&self) -> Leading {
        match self.latest_answer {
            Some(time) if time.elapsed() < ANSWER_TIME => Leading::Yes,
            None if !self.has_requests => Leading::Perhaps,
            _ => Leading::No,
        }
    }
}

impl Router {
    fn state(&self) -> std::sync::MutexGuard<'_, State> {
        self.state.lock().expect("no panic")
    }

    fn to_program(&self, body: &Value) {
        let message = json!({ "src": STARTER, "dest": self.id, "body": body });
        let _ = self.program.try_send(message.to_string());
    }

    /// Gives a client a name that no other client of the cluster has.
    fn add_client(&self, sender: Sender<String>) -> String {
        let (number, count) = (self.number, self.nodes.len() as u64);
        let mut state = self.state();
        let id = format!("c{}", state.connections * count + number + 1);
        state.connections += 1;
        state.clients.insert(id.clone(), sender);
        id
    }

    /// The node to which a client of this name is connected. `None` if it is not the name of a client.
    fn node_of_client(&self, name: &str) -> Option<&str> {
        let number: u64 = name.strip_prefix('c')?.parse().ok()?;
        let node = number.checked_sub(1)? % self.nodes.len() as u64;
        Some(&self.nodes[node as usize])
    }

    /// Sends a body to a client of this node. The client may have stopped waiting for it.
    fn answer_client(&self, name: &str, body: &Value) {
        if let Some(client) = self.state().clients.get(name) {
            let _ = client.try_send(body.to_string());
        }
    }

    /// Passes a message on, or drops it if its receiver cannot be reached.
    fn route(&self, receiver: &str, line: &str, body: &Value) {
        // A program can pass a request on, so that another node answers the client.
        let client_node = self.node_of_client(receiver);
        if client_node.is_some() && body["type"] != "error" {
            self.state().latest_answer = Some(Instant::now());
        }
        let node = client_node.unwrap_or(receiver);
        if let Some(peer) = self.peers.get(node) {
            let _ = peer.try_send(line.to_owned());
        } else if receiver == self.id {
            let _ = self.program.try_send(line.to_owned());
        } else if node == self.id {
            self.answer_client(receiver, body);
        } else if let Some(services) = &self.state().services {
            let _ = services.try_send(line.to_owned());
        }
    }
}
