//! A node as a process: files, sockets and clocks.
//!
//! In reading order: [`run`] starts everything. `node` is the task that owns the state, and the events that it receives.
//! `clients` and `peers` are the connections, `disk` the threads that write to disk. `inbox` and `timer` wait for events.
//! `trace` and `report` describe the node's state.

mod clients;
mod disk;
mod inbox;
mod node;
mod peers;
mod report;
mod timer;
mod trace;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rafture_decision::decision;
use thiserror::Error;
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::raft::{Config, Configuration, NodeId, Time};
use crate::replica::{Clock, Replica, ReplicaOptions};
use crate::storage::{Folder, Lock, Pace, Storage, StorageError, StorageOptions, Watched};
use crate::testing::LateMessages;
use crate::wire::Hello;
use inbox::Inbox;
use node::{Node, PendingRequests};
pub(crate) use peers::Gate;
use peers::Peer;
use report::DiskMetrics;
use timer::Timer;
use trace::Trace;

/// Most events that wait for the node. Beyond it, connections wait.
const EVENTS_MAX: usize = 4096;
/// Pause after a connection could not be accepted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(20);
/// Most warnings about invalid connections.
const WARNINGS_MAX: usize = 64;

/// Settings of a node process.
#[derive(Debug, Clone)]
pub struct Options {
    /// This node and the members of its cluster.
    pub membership: Membership,
    /// Whether the node joins an existing cluster. Then it waits to be added.
    pub joins: bool,
    /// The data folder. It is created if it does not exist.
    pub data: PathBuf,
    /// Address to listen on for clients.
    pub client: SocketAddr,
    /// Address to listen on for other nodes.
    pub peer: SocketAddr,
    /// Address to serve metrics on, if any.
    pub metrics: Option<SocketAddr>,
    /// Settings of the Raft core. The server itself sets `configuration` and `life`.
    pub config: Config,
    /// A snapshot is made after this many bytes of entries since the last one.
    pub snapshot_bytes: u64,
    /// A snapshot is also made this often, if there are new entries.
    pub snapshot_interval: Option<Duration>,
    /// Size of a log segment in bytes. Segments are filled with zeros in advance.
    pub segment_bytes: u64,
    /// How long the node polls for events before it sleeps, while they arrive quickly. Zero: sleep at once.
    pub busy_poll: Duration,
    /// How long the node may collect writes that no commit waits for, before it syncs them. Zero: sync at once.
    pub lazy_sync: Duration,
    /// The trace file, if any.
    pub trace: Option<PathBuf>,
    /// Whether the node makes trial crashes. It reports those that fail in its trace.
    pub audits_disk: bool,
    /// Whether some messages of other nodes arrive late or twice.
    pub has_late_messages: bool,
}

/// A node and the members of its cluster.
#[derive(Debug, Clone)]
pub struct Membership {
    /// This node.
    pub id: NodeId,
    /// The id of the cluster. Nodes of other clusters are refused.
    pub cluster: u64,
    /// All members, including this node.
    pub members: BTreeMap<NodeId, Member>,
}

/// The addresses of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Member {
    /// For other nodes.
    pub peer: SocketAddr,
    /// For clients. Redirections contain it.
    pub client: SocketAddr,
}

/// Why a node stopped or did not start.
#[derive(Debug, Error)]
pub enum NodeError {
    /// A problem with the node's data.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// An address cannot be used.
    #[error("cannot listen on `{address}`: {source} (hint: is the port in use?)")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The error of the operating system.
        source: io::Error,
    },
    /// Another operation failed.
    #[error("cannot {action}: {source}")]
    Io {
        /// What the node was doing.
        action: &'static str,
        /// The error of the operating system.
        source: io::Error,
    },
}

/// Runs a node on this thread until the process receives SIGTERM or SIGINT. A node with a trace runs its self-checks.
///
/// # Errors
/// When the node cannot start, or its disk fails.
pub fn run(options: Options) -> Result<(), NodeError> {
    run_with(options, true)
}

/// As [`run`], but a node with a trace runs its self-checks only if `has_self_checks`.
///
/// # Errors
/// As [`run`].
pub fn run_with(options: Options, has_self_checks: bool) -> Result<(), NodeError> {
    // One thread for everything except the disk. A node mostly passes data on, and each switch between threads would
    // cost more than it saves.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(failed("start the node's runtime"))?.block_on(serve(options, has_self_checks))
}

async fn serve(options: Options, has_self_checks: bool) -> Result<(), NodeError> {
    let Membership { id, cluster, .. } = options.membership;
    let _lock = Lock::take(&options.data)?;
    let mut folder = Folder::open(&options.data);
    folder.prepare(options.segment_bytes, options.uses_direct_io()).map_err(failed("start a thread"))?;
    let storage_options =
        StorageOptions { node: id, segment_bytes: options.segment_bytes, rules: options.config.rules };
    let (mut storage, opened) = Storage::open(Watched::at_start(folder), storage_options)?;
    if options.audits_disk {
        storage.disk().try_crashes(storage_options, &opened.recovered, Pace::Time(now));
    }
    if opened.torn_bytes > 0 {
        tracing::warn!("{id}: cleared {} bytes of a write that a crash interrupted", opened.torn_bytes);
    }
    let trace = Trace::open(options.trace.as_deref()).map_err(failed("open the trace file"))?;
    let replica = Replica::new(
        config(&options),
        opened,
        ReplicaOptions {
            snapshot_bytes: options.snapshot_bytes,
            addresses: options.membership.addresses(),
            traced: options.trace.is_some(),
            audited: has_self_checks && options.trace.is_some(),
        },
        clock(),
    );
    let clients = listen(options.client).await?;
    let members = listen(options.peer).await?;
    tracing::info!("{id}: listens for clients at {}", options.client);

    let (event_sender, events) = mpsc::channel(EVENTS_MAX);
    let (done_sender, done) = mpsc::unbounded_channel();
    let jobs =
        disk::spawn(storage, options.audits_disk.then_some(id), options.lazy_sync, done_sender.clone())
            .map_err(failed("start a thread"))?;
    let others = options.membership.members.iter().filter(|&(&member, _)| member != id);
    let peers =
        others.map(|(&to, member)| (to, Peer::open(Hello { cluster, from: id, to }, member.peer))).collect();
    if let Some(address) = options.metrics {
        tokio::spawn(report::serve(listen(address).await?, event_sender.clone()));
    }
    let (events_of_peers, gate) =
        (event_sender.clone(), Gate { cluster, me: id, rules: options.config.rules });
    tokio::spawn(accept(members, move |stream| {
        let received = peers::receive(stream, gate, events_of_peers.clone());
        async { received.await.err() }
    }));
    tokio::spawn(accept(clients, move |stream| clients::serve(stream, event_sender.clone())));

    // A node should not make the same choices after each restart.
    let seed = options.config.seed ^ (replica.raft().hard_state().term.0 << 32);
    let node = Node {
        replica,
        membership: options.membership,
        data: options.data,
        chunk_bytes: options.config.limits.chunk_bytes,
        snapshot_timer: options.snapshot_interval.map(|interval| (interval, now() + interval)),
        has_trial_crashes: options.audits_disk,
        late: options.has_late_messages.then(|| LateMessages::new(seed)),
        trace,
        jobs,
        done: done_sender,
        peers,
        pending: PendingRequests::default(),
        disk_metrics: DiskMetrics::new(),
        messages: Vec::new(),
        next_jobs: Vec::new(),
        can_wait: false,
    };
    let timer = Timer::new().map_err(failed("set a timer"))?;
    let shutdown_signal = tokio::spawn(shutdown_signal()?);
    // The node has priority, because signals are rare.
    tokio::select! {
        biased;
        result = node.run(Inbox::new(events, done, timer, options.busy_poll)) => Ok(result?),
        _ = shutdown_signal => Ok(()),
    }
}

/// Waits for SIGTERM or SIGINT.
fn shutdown_signal() -> Result<impl Future<Output = ()>, NodeError> {
    let mut terminate = signal(SignalKind::terminate()).map_err(failed("watch for SIGTERM"))?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(failed("watch for SIGINT"))?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}

fn config(options: &Options) -> Config {
    let configuration = if options.joins {
        Configuration::default()
    } else {
        Configuration::of(options.membership.addresses())
    };
    let clock = clock();
    // After a restart of the machine or a change of the wall clock, at least one of the two numbers is new.
    let life = clock.now.0 ^ clock.wall_ms.rotate_left(44);
    Config { configuration, life, ..options.config.clone() }
}

/// The machine's monotonic clock.
fn now() -> Time {
    let time = nix::time::clock_gettime(nix::time::ClockId::CLOCK_MONOTONIC);
    Time(Duration::from(time.expect("every Linux has a monotonic clock")).as_nanos() as u64)
}

/// The monotonic clock and the wall clock.
fn clock() -> Clock {
    let wall = SystemTime::now().duration_since(UNIX_EPOCH);
    // A wall clock before 1970 counts as 1970.
    Clock { now: now(), wall_ms: wall.map_or(0, |wall| wall.as_millis() as u64) }
}

impl Options {
    /// The log is written with direct IO, which syncs each write in the same system call.
    #[decision]
    fn uses_direct_io(&self) -> bool {
        true
    }
}

impl Membership {
    fn addresses(&self) -> BTreeMap<NodeId, String> {
        let address = |member: &Member| format!("{}/{}", member.peer, member.client);
        self.members.iter().map(|(&node, member)| (node, address(member))).collect()
    }
}

fn failed(action: &'static str) -> impl FnOnce(io::Error) -> NodeError {
    move |source| NodeError::Io { action, source }
}

async fn listen(address: SocketAddr) -> Result<TcpListener, NodeError> {
    TcpListener::bind(address).await.map_err(|source| NodeError::Listen { address, source })
}

/// Accepts connections until the process ends. `serve` returns what is wrong with a connection, if anything. Each problem
/// is logged once, so that a port scanner cannot fill the disk.
async fn accept<S>(listener: TcpListener, serve: impl Fn(TcpStream) -> S)
where
    S: Future<Output = Option<String>> + Send + 'static,
{
    let logged = Arc::new(Mutex::new(BTreeSet::new()));
    loop {
        let Ok((stream, from)) = listener.accept().await else {
            // Probably too many open files. Connections that end will free some.
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let (logged, served) = (Arc::clone(&logged), serve(stream));
        tokio::spawn(async move {
            let Some(problem) = served.await else { return };
            let mut logged = logged.lock().expect("logging does not panic");
            if logged.len() < WARNINGS_MAX && logged.insert((from.ip(), problem.clone())) {
                tracing::warn!("connection from {from}: {problem} (reported once)");
            }
        });
    }
}
