//! Connections to and from other nodes.
//!
//! Raft tolerates lost messages, so a message that cannot be sent soon is dropped. But a connection that a partition
//! interrupted must be replaced soon after the network heals. The node writes messages directly to the socket. Only if
//! the socket is full, a task writes the rest.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::{Buf, BytesMut};
use nix::sys::socket::{setsockopt, sockopt};
use rafture_decision::decision;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::node::Event;
use crate::raft::{Message, NodeId};
use crate::rules::Rules;
use crate::wire::{self, HELLO_BYTES, Hello};

/// Most bytes that wait for one node. Beyond it, messages are dropped. The core will notice and send the entries again.
const BACKLOG_MAX: usize = 8 << 20;
/// Timeout to connect.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(200);
/// Pause before another attempt to connect.
const RECONNECT_PAUSE: Duration = Duration::from_millis(20);
/// A connection is closed if sent bytes are not acknowledged for this time. TCP alone would double its timeout again
/// and again, and stay silent for seconds after a partition has healed.
const UNACKNOWLEDGED_MAX_MS: u32 = 500;
/// Timeout for the hello of a new connection.
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);

/// The connection to another node. It is closed on drop.
#[derive(Debug)]
pub(super) struct Peer {
    pub(super) link: Arc<Link>,
    task: JoinHandle<()>,
}

#[derive(Debug, Default)]
pub(super) struct Link {
    state: Mutex<State>,
    /// Wakes the task when the socket is full or broken.
    wake: Notify,
}

#[derive(Debug, Default)]
struct State {
    stream: Option<Arc<TcpStream>>,
    backlog: BytesMut,
}

impl Peer {
    /// Connects to the node at `address`, again and again if need be.
    pub(super) fn open(hello: Hello, address: SocketAddr) -> Peer {
        let link = Arc::new(Link::default());
        let task = tokio::spawn(keep_connected(hello, address, Arc::clone(&link)));
        Peer { link, task }
    }

    /// Adds a message to the buffer. Drops it without a connection or without room.
    pub(super) fn send(&self, message: &Message, can_wait: bool) {
        let mut state = self.link.lock();
        if state.stream.is_some() && state.backlog.len() < BACKLOG_MAX {
            wire::encode(message, can_wait, &mut state.backlog);
        }
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Link {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("sending does not panic")
    }

    /// Writes the buffer to the socket, as far as possible.
    pub(super) fn flush(&self) {
        let mut state = self.lock();
        let Some(stream) = state.stream.clone() else {
            return;
        };
        while !state.backlog.is_empty() {
            match stream.try_write(&state.backlog) {
                Ok(count) => state.backlog.advance(count),
                Err(error) => {
                    if error.kind() != ErrorKind::WouldBlock {
                        state.stream = None;
                    }
                    return self.wake.notify_one();
                }
            }
        }
    }
}

async fn keep_connected(hello: Hello, address: SocketAddr, link: Arc<Link>) {
    loop {
        if let Ok(Ok(stream)) = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
            // The reason for the end does not matter: the task connects again.
            let _ = serve(stream, hello, &link).await;
            let mut state = link.lock();
            state.stream = None;
            state.backlog.clear();
        }
        sleep(RECONNECT_PAUSE).await;
    }
}

/// Makes the connection available to `Peer`, and writes what did not fit into the socket, until the connection breaks.
async fn serve(mut stream: TcpStream, hello: Hello, link: &Link) -> std::io::Result<()> {
    stream.set_nodelay(true)?;
    setsockopt(&stream, sockopt::TcpUserTimeout, &UNACKNOWLEDGED_MAX_MS)?;
    stream.write_all(&hello.encode()).await?;
    let stream = Arc::new(stream);
    link.lock().stream = Some(Arc::clone(&stream));
    let mut unheard = [0; 64];
    loop {
        tokio::select! {
            () = link.wake.notified() => {
                if link.lock().stream.is_none() {
                    return Ok(());
                }
                stream.writable().await?;
                link.flush();
            }
            // The other side never sends anything. Readable means that it closed the connection.
            readable = stream.readable() => {
                readable?;
                match stream.try_read(&mut unheard) {
                    Ok(0) => return Ok(()),
                    Err(error) if error.kind() != ErrorKind::WouldBlock => return Err(error),
                    Ok(_) | Err(_) => {}
                }
            }
        }
    }
}

/// Decides which connections a node accepts.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Gate {
    pub(super) cluster: u64,
    pub(super) me: NodeId,
    pub(crate) rules: Rules,
}

impl Gate {
    /// A connection must be meant for this node: its address may have had another owner.
    #[decision]
    fn is_receiver(&self, hello: Hello) -> bool {
        hello.to == self.me && hello.from != self.me
    }
}

/// Receives messages until the connection ends or is invalid. The sender may be a member that this node does not know
/// yet: its first message may contain that configuration.
pub(super) async fn receive(
    mut stream: TcpStream,
    gate: Gate,
    events: mpsc::Sender<Event>,
) -> Result<(), String> {
    stream.set_nodelay(true).map_err(|error| error.to_string())?;
    let mut head = [0; HELLO_BYTES];
    match timeout(HELLO_TIMEOUT, stream.read_exact(&mut head)).await {
        Err(_) => return Err("closed: no hello in time".into()),
        Ok(Err(_)) => return Ok(()),
        Ok(Ok(_)) => {}
    }
    let hello = Hello::decode(&head).map_err(|error| error.to_string())?;
    if hello.cluster != gate.cluster {
        return Err(format!("refused: {} belongs to another cluster ({})", hello.from, hello.cluster));
    }
    if !gate.is_receiver(hello) {
        return Err(format!("refused: {} expects {} here, but this is {}", hello.from, hello.to, gate.me));
    }
    let mut buffer = BytesMut::with_capacity(64 << 10);
    let mut reads_without_frame = 0_u64;
    loop {
        while let Some(frame) =
            wire::decode(&mut buffer, hello).map_err(|error| format!("closed: {error}"))?
        {
            reads_without_frame = 0;
            if events.send(Event::Message(frame)).await.is_err() {
                return Ok(());
            }
        }
        // A length that is too large would swallow megabytes of later messages. The check copies the buffer, so it is made ever more rarely.
        if reads_without_frame > 2
            && reads_without_frame.is_power_of_two()
            && wire::has_wrong_length(&buffer, hello)
        {
            return Err("closed: a frame has a wrong length".into());
        }
        reads_without_frame += 1;
        match stream.read_buf(&mut buffer).await {
            Ok(0) | Err(_) => return Ok(()),
            Ok(_) => {}
        }
    }
}
