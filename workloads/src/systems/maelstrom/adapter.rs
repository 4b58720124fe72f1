//! Carries the messages of one Maelstrom program over the network: `rafture maelstrom-node`.
//!
//! ```text
//! clients ──► adapter n0 ◄──► program (standard input and output)
//!                 ▲
//!                 └──► adapter n1 ◄──► program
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
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader, Lines};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::time::{sleep, sleep_until, timeout};

use super::MaelstromOptions;
use super::message_log::{MessageLog, is_client};
use super::output::{Output, SILENT, Unfinished};
use crate::systems::Boxed;
use crate::systems::outcome::excerpt;

/// A client sends this line to ask whether the program can answer requests. The answer is `true`, or the reason why not.
pub(super) const IS_READY: &str = "\"ready?\"";
/// A client sends this line to ask whether the node answers requests, as the leader does. The answer is a [`Leading`].
pub(super) const LEADS: &str = "\"leads?\"";
/// The controller sends this line to offer its services. Then it gets the messages for them.
pub(super) const SERVES: &str = "\"serves\"";

/// Messages that wait for one receiver. More are dropped.
const WAITING_MAX: usize = 10_000;
/// A node that does not accept messages for so long loses them.
const SEND_TIMEOUT: Duration = Duration::from_millis(500);
/// For this long after the start, messages wait for a node that does not listen yet. In Maelstrom, all nodes exist before any is asked.
const START_TIME: Duration = Duration::from_secs(3);
const CONNECT_INTERVAL: Duration = Duration::from_millis(10);
/// Messages that are under way because of the latency. More are dropped.
const DELAYED_MAX: usize = 1_000_000;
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
    latency: Duration,
    delayed: Sender<Delayed>,
    state: Mutex<State>,
}

/// A message that is passed on later.
struct Delayed {
    due: Instant,
    receiver: String,
    line: String,
}

#[derive(Default)]
struct State {
    /// The type of the message with which the program is started, until it has answered the last one.
    awaited: Option<&'static str>,
    unfinished: Option<Unfinished>,
    connections: u64,
    has_requests: bool,
    latest_answer: Option<Instant>,
    clients: BTreeMap<String, Sender<String>>,
    services: Option<Sender<String>>,
    /// Requests to services from the time before the controller has offered them.
    early_requests: Vec<String>,
}

/// Runs the program and carries its messages until it ends. Returns how it ended.
///
/// # Errors
/// If the program cannot be started, an address is not free, or the program wrote something that is not a message.
pub async fn run(options: AdapterOptions) -> io::Result<ExitStatus> {
    run_with(options, MaelstromOptions::default()).await
}

/// As [`run`], with the topology and the latency of `network`.
///
/// The future is boxed so that it is compiled in this crate, and not in the one that awaits it, which may not be optimized.
pub fn run_with(
    options: AdapterOptions,
    network: MaelstromOptions,
) -> Boxed<'static, io::Result<ExitStatus>> {
    Box::pin(adapt(options, network))
}

async fn adapt(options: AdapterOptions, network: MaelstromOptions) -> io::Result<ExitStatus> {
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
    tokio::spawn(write_lines(input, messages, Some(Arc::clone(&log))));
    let peer = |(name, address): &(String, SocketAddr)| {
        let (sender, messages) = channel(WAITING_MAX);
        tokio::spawn(send_to_peer(*address, messages));
        (name.clone(), sender)
    };
    let (delayed, under_way) = channel(DELAYED_MAX);
    let router = Arc::new(Router {
        id: options.id.clone(),
        number,
        nodes: names.iter().map(|name| (*name).clone()).collect(),
        log,
        program: to_program,
        peers: options.nodes.iter().filter(|(name, _)| *name != options.id).map(peer).collect(),
        latency: network.latency,
        delayed,
        state: Mutex::new(State { awaited: Some("init"), ..State::default() }),
    });
    tokio::spawn(deliver_when_due(under_way, Arc::clone(&router)));
    tokio::spawn(accept(others, Arc::clone(&router), receive_from_peer));
    tokio::spawn(accept(clients, Arc::clone(&router), serve_client));

    router.to_program(&json!({"type": "init", "msg_id": 1, "node_id": options.id, "node_ids": names}));
    let neighbours = options.sends_topology.then(|| {
        let of =
            |node| network.topology.neighbours(node, names.len()).into_iter().map(|other| &**names[other]);
        names
            .iter()
            .enumerate()
            .map(|(node, name)| ((*name).clone(), of(node).collect::<Value>()))
            .collect::<Value>()
    });
    read_from_program(Output::new(output), &router, neighbours).await?;
    child.wait().await
}

/// Reads what the program writes, until it closes its output.
async fn read_from_program(
    mut output: Output,
    router: &Router,
    mut neighbours: Option<Value>,
) -> io::Result<()> {
    loop {
        let read = output.read().await;
        router.state().unfinished = output.unfinished().cloned();
        let line = match read {
            Ok(Some(line)) => line,
            Ok(None) => continue,
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
            Err(error) => return Err(error),
        };
        let message: Value = serde_json::from_str(&line).unwrap_or_default();
        let body = &message["body"];
        if !body.is_object() {
            let hint = if line.contains("}{") {
                "end each message with a newline"
            } else {
                "write logs to standard error"
            };
            let wrote = format!("the program wrote a line that is not a message: {}", excerpt(&line));
            return Err(io::Error::other(format!("{wrote} (hint: {hint})")));
        }
        match message["dest"].as_str() {
            Some(STARTER) if body["type"] == "error" => {
                return Err(io::Error::other(format!("the program refused to start: {body}")));
            }
            Some(STARTER) => match neighbours.take() {
                Some(topology) => {
                    router.state().awaited = Some("topology");
                    router.to_program(&json!({"type": "topology", "msg_id": 2, "topology": topology}));
                }
                None => router.state().awaited = None,
            },
            Some(receiver) => router.route(receiver, router.log.send(&line, &message), &message),
            // Some programs send messages before they know their own name.
            None => {}
        }
    }
}

/// The latency is constant, so the messages are in the order of their times.
async fn deliver_when_due(mut messages: Receiver<Delayed>, router: Arc<Router>) {
    while let Some(Delayed { due, receiver, line }) = messages.recv().await {
        if due > Instant::now() {
            sleep_until(due.into()).await;
        }
        router.deliver(&receiver, line);
    }
}

/// Writes messages to the program or to a client until it is gone. Those that reach the program go into its `log`.
async fn write_lines(
    mut output: impl AsyncWrite + Unpin,
    mut messages: Receiver<String>,
    log: Option<Arc<MessageLog>>,
) -> io::Result<()> {
    while let Some(line) = messages.recv().await {
        log.iter().for_each(|log| log.receive(&line));
        output.write_all((line + "\n").as_bytes()).await?;
    }
    Ok(())
}

async fn send_to_peer(address: SocketAddr, mut messages: Receiver<String>) {
    let mut connection: Option<TcpStream> = None;
    let mut start = Some(Instant::now());
    while let Some(mut line) = messages.recv().await {
        line.push('\n');
        if let Some(start) = start.take() {
            let is_refused = |error: io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
            let listening = async {
                while TcpStream::connect(address).await.is_err_and(is_refused) {
                    sleep(CONNECT_INTERVAL).await;
                }
            };
            let _ = timeout(START_TIME.saturating_sub(start.elapsed()), listening).await;
        }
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
    tokio::spawn(write_lines(output, messages, None));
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
            let _ = sender.try_send(router.state().complaint().map_or(json!(true), Value::from).to_string());
            continue;
        }
        if line == LEADS {
            let _ = sender.try_send(json!(router.state().leads()).to_string());
            continue;
        }
        if line == SERVES {
            let mut state = router.state();
            state.early_requests.drain(..).for_each(|request| drop(sender.try_send(request)));
            state.services = Some(sender.clone());
            continue;
        }
        let message = match serde_json::from_str::<Value>(&line)? {
            // An answer of a service is a whole message.
            answer if answer.get("body").is_some() => {
                router.pass_on(&router.id, router.log.send(&line, &answer), router.latency);
                continue;
            }
            body => {
                router.state().has_requests = true;
                json!({ "src": id, "dest": router.id, "body": body })
            }
        };
        let _ = router.program.send(router.log.send(&message.to_string(), &message)).await;
    }
    Ok(())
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
    /// Why the program cannot answer a request.
    fn complaint(&self) -> Option<String> {
        let unfinished = self.unfinished.as_ref().and_then(Unfinished::complaint);
        match self.awaited {
            Some(kind) => Some(format!(
                "the program has not answered `{kind}`: {}",
                unfinished.as_deref().unwrap_or(SILENT)
            )),
            None => unfinished.map(|why| format!("the program has not answered a request: {why}")),
        }
    }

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

    /// Sends a message of the program on its way. `line` is its text.
    fn route(&self, receiver: &str, line: String, message: &Value) {
        // A program can pass a request on, so that another node answers the client.
        let Some(node) = self.node_of_client(receiver) else {
            // As in Maelstrom, the messages of clients have no latency.
            let is_of_client = message["src"].as_str().is_some_and(is_client);
            return self.pass_on(receiver, line, if is_of_client { Duration::ZERO } else { self.latency });
        };
        if message["body"]["type"] != "error" {
            self.state().latest_answer = Some(Instant::now());
        }
        if node == self.id {
            self.answer_client(receiver, &message["body"]);
        } else {
            self.deliver(node, line);
        }
    }

    fn pass_on(&self, receiver: &str, line: String, latency: Duration) {
        if latency.is_zero() {
            return self.deliver(receiver, line);
        }
        let _ = self.delayed.try_send(Delayed {
            due: Instant::now() + latency,
            receiver: receiver.to_owned(),
            line,
        });
    }

    /// Hands a message to a node or a service, or drops it if too many are waiting there.
    fn deliver(&self, receiver: &str, line: String) {
        if let Some(node) = self.peers.get(receiver).or((receiver == self.id).then_some(&self.program)) {
            let _ = node.try_send(line);
            return;
        }
        let mut state = self.state();
        if let Some(services) = &state.services {
            let _ = services.try_send(line);
        } else if state.early_requests.len() < WAITING_MAX {
            state.early_requests.push(line);
        }
    }
}
