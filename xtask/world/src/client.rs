//! The clients of a simulated cluster: what they want, and what they know about the cluster.
//!
//! Workers run a workload and leave a history. One more client uses a session, which promises that each write takes effect
//! exactly once. How time passes for them is in `world/clients.rs`.

use bytes::BytesMut;
use rafture_node::replica::Request;
use rafture_node::resp::{Reply, encode_reply};
use rafture_simulated_node::messages::request;
use rafture_workloads::node_commands;
use rafture_workloads::operation::Operation;
use rafture_workloads::resp;
use rafture_workloads::systems::{Attempt, Route};
use rafture_workloads::workload::{Chooser, Generator, Workload};

/// One in so many requests of a session changes nothing. The session must remember its reply, too.
const NO_CHANGE_EVERY: u64 = 5;
/// A session with late requests is closed after so many writes.
const CLOSED_AFTER: u64 = 12;

/// A client, with at most one open request.
pub(crate) struct Client {
    pub(crate) kind: ClientKind,
    /// The node that it tries next.
    pub(crate) node: usize,
    /// The number of the latest attempt. Replies to earlier attempts are ignored.
    pub(crate) attempt: u64,
    /// The number of the first attempt of the latest request.
    pub(crate) first_attempt: u64,
    pub(crate) open: Option<OpenRequest>,
}

pub(crate) enum ClientKind {
    Worker(Worker),
    Session(SessionClient),
}

/// A client of the workload.
pub(crate) struct Worker {
    /// Its number in the history. It gets a new one after every unknown outcome.
    pub(crate) process: u64,
    /// The node that it always tries first, if it does not follow the leader. Such a client only reads.
    pub(crate) fixed_node: Option<usize>,
    pub(crate) generator: Box<dyn Generator>,
}

/// Appends numbers to a list of its own, and repeats each append in its session until it is acknowledged. Then the length of
/// the list shows whether each append took effect once. Every second one is a transaction.
pub(crate) struct SessionClient {
    /// How long a session lasts without use, if not as long as usual.
    timeout_ms: Option<u64>,
    /// The number of its session, once it has one.
    pub(crate) session: Option<u64>,
    /// The number of the latest request in the session.
    pub(crate) serial: u64,
    /// The number of the list. A session that expires may leave an append open, so the next session uses another list.
    pub(crate) list: u64,
    /// All sessions that it has had.
    pub(crate) opened: Vec<i64>,
}

/// What a client waits for.
#[derive(Clone)]
pub(crate) struct OpenRequest {
    /// The operation, if the client leaves a history.
    pub(crate) operation: Option<Operation>,
    pub(crate) request: Request,
}

impl Client {
    pub(crate) fn worker(number: usize, nodes: usize, workload: &dyn Workload, seed: u64) -> Client {
        let (node, fixed_node) = match Route::of_client(number, nodes) {
            Route::Leader(node) => (node, None),
            Route::Fixed(node) => (node, Some(node)),
        };
        let generator = workload.generator(Chooser::new(number, fixed_node.is_some(), seed));
        Client::new(ClientKind::Worker(Worker { process: number as u64, fixed_node, generator }), node)
    }

    pub(crate) fn with_session(timeout_ms: Option<u64>) -> Client {
        Client::new(
            ClientKind::Session(SessionClient {
                timeout_ms,
                session: None,
                serial: 0,
                list: 1,
                opened: Vec::new(),
            }),
            0,
        )
    }

    fn new(kind: ClientKind, node: usize) -> Client {
        Client { kind, node, attempt: 0, first_attempt: 0, open: None }
    }

    /// Sends `last`, or what the client chooses.
    pub(crate) fn next(&mut self, last: Option<Operation>) -> OpenRequest {
        let next = match &mut self.kind {
            ClientKind::Worker(worker) => {
                let operation = last.unwrap_or_else(|| worker.generator.next());
                self.node = worker.fixed_node.unwrap_or(self.node);
                let request = request(&node_commands::commands(&operation), worker.fixed_node.is_some());
                OpenRequest { operation: Some(operation), request }
            }
            ClientKind::Session(client) => OpenRequest { operation: None, request: client.next() },
        };
        self.open = Some(next.clone());
        self.first_attempt = self.attempt + 1;
        next
    }
}

impl SessionClient {
    fn next(&mut self) -> Request {
        let Some(session) = self.session else { return self.open() };
        self.serial += 1;
        self.write(session, self.serial)
    }

    fn open(&self) -> Request {
        let timeout_ms = self.timeout_ms.map(|timeout_ms| timeout_ms.to_string());
        let words = ["RAFT.SESSION", "OPEN"].into_iter().chain(timeout_ms.as_deref());
        request(&[words.collect::<Vec<&str>>()], false)
    }

    /// Requests for whose replies nobody waits: a late copy of an earlier write. Sometimes the session is closed before that, and two
    /// others are opened at the same moment.
    pub(crate) fn extra_requests(&self, session: u64) -> Vec<Request> {
        let late = self.write(session, self.serial - 1);
        match self.serial.is_multiple_of(CLOSED_AFTER) {
            true => vec![
                request(&[["RAFT.SESSION", "CLOSE", &session.to_string()]], false),
                self.open(),
                self.open(),
                late,
            ],
            false => vec![late],
        }
    }

    /// The only correct result of the latest request in the session.
    pub(crate) fn expected(&self) -> Reply {
        match self.serial.is_multiple_of(NO_CHANGE_EVERY) {
            true => Reply::Null,
            false => Reply::Integer((self.serial - self.serial / NO_CHANGE_EVERY).cast_signed()),
        }
    }

    /// The request with this number in its session.
    fn write(&self, session: u64, number: u64) -> Request {
        // A client may leave out serial numbers.
        let (session, serial) = (session.to_string(), (number + number / 4).to_string());
        let list = format!("log{}", self.list);
        let prefix = ["RAFT.SESSION", "DO", &session, &serial];
        let write: &[&str] = if number.is_multiple_of(NO_CHANGE_EVERY) {
            &["LPOP", "empty"]
        } else {
            &["RPUSH", &list, &serial]
        };
        match number.is_multiple_of(2) {
            true => request(&[&["MULTI"][..], write, &[&prefix[..], &["EXEC"]].concat()], false),
            false => request(&[[&prefix[..], write].concat()], false),
        }
    }
}

pub(crate) fn interpret(operation: &Operation, reply: &Reply, nodes: usize) -> Attempt {
    let mut bytes = BytesMut::new();
    encode_reply(reply, &mut bytes);
    let (reply, _) = resp::decode(&bytes).expect("a node speaks RESP").expect("the whole reply is there");
    node_commands::interpret(operation, reply, |address| node_at(address, nodes))
}

/// What an error means, whatever the request was.
pub(crate) fn interpret_error(text: &str, nodes: usize) -> Attempt {
    node_commands::interpret_error(text, |address| node_at(address, nodes))
}

/// The number of the node with an address. Here `n3:2` is the client address of node 2, the third.
fn node_at(address: &str, nodes: usize) -> Option<usize> {
    let (id, _) = address.strip_prefix('n')?.split_once(':')?;
    id.parse::<usize>().ok()?.checked_sub(1).filter(|&node| node < nodes)
}
