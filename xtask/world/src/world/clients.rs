//! What happens to clients: they send requests, wait, try other nodes, and record the history.

use std::collections::VecDeque;

use rafture_checker::history::{Event, EventKind};
use rafture_node::resp::Reply;
use rafture_workloads::operation::{Completion, Operation};
use rafture_workloads::systems::{Attempt, Refusal};
use rafture_workloads::workload::last_operations;
use rand::RngExt;

use super::{MS, SimEvent, World};
use crate::broken::{Broken, SESSIONS};
use crate::client::{self, Client, ClientKind};
use rafture_simulated_node::node::Requester;

/// A client waits this long for the outcome of an operation.
const OPERATION_TIMEOUT: u64 = 1000 * MS;
/// A client that was refused tries again after this time.
const RETRY_INTERVAL: u64 = 20 * MS;
/// The mean pause between two operations of a client while a fault takes effect.
const BUSY_PAUSE: u64 = 20 * MS;

impl World {
    pub(super) fn start_clients(&mut self) {
        let (workers, nodes, seed) = (self.plan.clients, self.plan.options.nodes, self.plan.seed);
        self.clients =
            (0..workers).map(|number| Client::worker(number, nodes, &*self.workload, seed)).collect();
        self.clients.push(Client::with_session(self.plan.session_timeout_ms));
        for client in 0..self.clients.len() {
            self.pause_client(client);
        }
    }

    fn pause_client(&mut self, client: usize) {
        let mean = match self.now < self.busy_until {
            true => BUSY_PAUSE,
            false => self.plan.client_pause.as_nanos() as u64,
        };
        let own = match &self.clients[client].kind {
            ClientKind::Worker(worker) => worker.generator.pause().as_nanos() as u64,
            ClientKind::Session(_) => 0,
        };
        let at = self.now + own + self.random.random_range(mean / 4..mean * 7 / 4);
        let attempt = self.clients[client].attempt;
        self.queue.push(at, SimEvent::Continue { client, attempt });
    }

    /// Makes clients busy, because a fault was injected. Its effects may last only a moment, and a client must see them. The
    /// best place to look is the present leader: it may lose its leadership without noticing.
    pub(crate) fn wake_clients(&mut self, leader: Option<usize>) {
        self.busy_until = self.now + self.plan.busy_time.as_nanos() as u64;
        let mut fixed_nodes = self.clients.iter_mut().filter_map(|client| match &mut client.kind {
            ClientKind::Worker(worker) => worker.fixed_node.as_mut(),
            ClientKind::Session(_) => None,
        });
        if let Some((node, leader)) = fixed_nodes.next().zip(leader) {
            *node = leader;
        }
        for client in 0..self.clients.len() {
            if self.clients[client].open.is_none() {
                self.pause_client(client);
            }
        }
    }

    pub(super) fn continue_client(&mut self, client: usize, attempt: u64) {
        if self.clients[client].attempt != attempt || self.is_closed {
            return;
        }
        if self.clients[client].open.is_none() {
            let last = match &mut self.last {
                Some(last) if matches!(self.clients[client].kind, ClientKind::Worker(_)) => {
                    let Some(operation) = last.pop_front() else {
                        return;
                    };
                    // It does not continue what another client did.
                    self.use_new_process(client);
                    Some(operation)
                }
                _ => None,
            };
            if let Some(operation) = self.clients[client].next(last).operation {
                self.keys.extend(operation.steps.iter().map(|step| step.key.clone()));
                self.record(client, &operation, None);
                // The timeout is for the whole operation, however many attempts it takes.
                let at = self.now + OPERATION_TIMEOUT;
                self.queue.push(at, SimEvent::Timeout { client, attempt: attempt + 1 });
            }
        }
        self.attempt(client);
    }

    fn attempt(&mut self, client: usize) {
        let at = self.now + self.random.random_range(50_000..400_000);
        let own = &mut self.clients[client];
        let Some(open) = &own.open else {
            return;
        };
        own.attempt += 1;
        let (node, attempt, request) = (own.node, own.attempt, Box::new(open.request.clone()));
        if matches!(own.kind, ClientKind::Session(_)) {
            self.queue.push(at + OPERATION_TIMEOUT, SimEvent::Timeout { client, attempt });
        }
        let requester = Requester::Client { client, attempt };
        self.queue.push(at, SimEvent::Request { node, requester, request });
    }

    pub(super) fn reply(&mut self, client: usize, attempt: u64, reply: Reply) {
        let at = self.now + self.random.random_range(50_000..400_000);
        self.queue.push(at, SimEvent::Reply { client, attempt, reply });
    }

    pub(super) fn replied(&mut self, client: usize, attempt: u64, reply: &Reply) {
        if self.clients[client].attempt != attempt {
            return;
        }
        let Some(open) = self.clients[client].open.clone() else {
            return;
        };
        let Some(operation) = open.operation else {
            return self.session_replied(client, reply);
        };
        match client::interpret(&operation, reply, self.nodes.len()) {
            Attempt::Completed(completion) => self.complete(client, &operation, &completion),
            Attempt::Refused(Refusal { leader, .. }) => self.try_elsewhere(client, leader),
            Attempt::Unknown(reason) => self.complete(client, &operation, &Completion::Info(reason)),
        }
    }

    fn session_replied(&mut self, client: usize, reply: &Reply) {
        let ClientKind::Session(own) = &mut self.clients[client].kind else {
            return;
        };
        match (own.session, reply) {
            (_, Reply::Array(replies)) if replies.len() == 1 => {
                return self.session_replied(client, &replies[0]);
            }
            (None, Reply::Integer(session)) => {
                if own.opened.contains(session) {
                    let sentence = format!("a new session has the id {session} of an earlier one");
                    self.broken = Some(Broken::new(SESSIONS, sentence));
                }
                own.opened.push(*session);
                own.session = Some(session.cast_unsigned());
            }
            (Some(session), Reply::Integer(_) | Reply::Null) => {
                let (serial, expected) = (own.serial, own.expected());
                if *reply != expected {
                    let [found, expected] = [reply, &expected].map(|reply| match reply {
                        Reply::Integer(length) => format!("a list of {length} values"),
                        _ => "no change".to_owned(),
                    });
                    let sentence =
                        format!("write {serial} of session {session} reports {found} instead of {expected}");
                    self.broken = Some(Broken::new(SESSIONS, sentence));
                }
                if self.plan.has_late_messages && serial.is_multiple_of(3) {
                    let requests = own.extra_requests(session);
                    // No attempt has the number 0, so the client ignores the replies.
                    let (node, requester) =
                        (self.clients[client].node, Requester::Client { client, attempt: 0 });
                    for request in requests.into_iter().map(Box::new) {
                        self.queue.push(self.now, SimEvent::Request { node, requester, request });
                    }
                }
            }
            (Some(_), Reply::Error(text)) if text.starts_with("NOSESSION") => {
                // The session was closed, or it has expired because the clock of a leader has jumped.
                (own.session, own.serial) = (None, 0);
                own.list += 1;
            }
            (_, Reply::Error(text)) => {
                // Even after an unknown outcome the client tries again: that is what sessions are for. If a session may or
                // may not have been opened, it opens another one.
                let leader = match client::interpret_error(text, self.nodes.len()) {
                    Attempt::Refused(Refusal { leader, .. }) => leader,
                    Attempt::Unknown(_) | Attempt::Completed(_) => None,
                };
                return self.try_elsewhere(client, leader);
            }
            (_, reply) => {
                let sentence = format!("unexpected reply in a session: {reply:?}");
                self.broken = Some(Broken::new(SESSIONS, sentence));
            }
        }
        self.acknowledged += 1;
        self.clients[client].open = None;
        self.pause_client(client);
    }

    fn try_elsewhere(&mut self, client: usize, leader: Option<usize>) {
        let nodes = self.nodes.len();
        let own = &mut self.clients[client];
        own.node = leader.unwrap_or((own.node + 1) % nodes);
        own.attempt += 1;
        let attempt = own.attempt;
        self.queue.push(self.now + RETRY_INTERVAL, SimEvent::Continue { client, attempt });
    }

    pub(super) fn time_out(&mut self, client: usize, attempt: u64) {
        let nodes = self.nodes.len();
        let own = &mut self.clients[client];
        let Some(open) = own.open.clone() else {
            return;
        };
        match &open.operation {
            // The timeout may belong to an earlier operation, which has ended.
            Some(operation) if own.first_attempt == attempt => {
                let completion = match operation {
                    // A read changes nothing, so it certainly has no effect later.
                    read if read.is_read() => Completion::Fail("no reply in time".into()),
                    _ => Completion::Info("no reply in time".into()),
                };
                // The node may be paused.
                own.node = (own.node + 1) % nodes;
                self.complete(client, operation, &completion);
            }
            None if own.attempt == attempt => self.try_elsewhere(client, None),
            Some(_) | None => {}
        }
    }

    fn complete(&mut self, client: usize, operation: &Operation, completion: &Completion) {
        self.record(client, operation, Some(completion));
        let own = &mut self.clients[client];
        own.open = None;
        own.attempt += 1;
        if let ClientKind::Worker(worker) = &mut own.kind {
            worker.generator.learn(operation, completion);
        }
        if matches!(completion, Completion::Info(_)) {
            self.use_new_process(client);
        }
        if let Some(last) = &mut self.last
            && operation.is_final
        {
            if self.workload.is_done(completion) {
                last.extend(self.workload.follow_up(operation, completion).map(|(next, _)| next));
            } else {
                last.push_front(operation.clone());
            }
        }
        self.pause_client(client);
    }

    fn use_new_process(&mut self, client: usize) {
        let clients = self.clients.len() as u64;
        if let ClientKind::Worker(worker) = &mut self.clients[client].kind {
            worker.process += clients;
            worker.generator.begin_process();
        }
    }

    /// Clients start no more operations of their own, and carry out the last ones of the workload.
    pub(crate) fn begin_last_operations(&mut self) {
        self.last = Some(last_operations(&*self.workload, std::mem::take(&mut self.keys)));
    }

    /// Whether the last operations are done.
    pub(crate) fn has_ended(&self) -> bool {
        let is_busy = |client: &Client| client.open.as_ref().is_some_and(|open| open.operation.is_some());
        self.last.as_ref().is_none_or(VecDeque::is_empty) && !self.clients.iter().any(is_busy)
    }

    /// Adds the start of an operation to the history, or its end if there is a `completion`.
    fn record(&mut self, client: usize, operation: &Operation, completion: Option<&Completion>) {
        let ClientKind::Worker(worker) = &self.clients[client].kind else {
            return;
        };
        let event = operation.event(self.now, worker.process, completion);
        self.acknowledged += u64::from(event.kind == EventKind::Ok);
        self.trace.add(self.now, format_args!("client {}", worker.process), || {
            let key = operation.key.as_deref().unwrap_or("");
            format!("{:?} {} {key} {}", event.kind, event.f, event.value)
        });
        self.history.push(Event { index: self.history.len() as u64, ..event });
    }
}
