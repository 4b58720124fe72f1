//! The client that all systems share: it takes an operation from node to node until there is an outcome.
//!
//! A system only says how to reach one node ([`Protocol`]). `outcome` says what an answer means. The rest is decided here:
//! - As long as nothing was sent, or when the node refuses, the operation had no effect. The client tries again: at the
//!   leader if the node named it, else at the next node, until the operation's time is over.
//! - After the operation was sent, a missing reply or an unknown error means that the outcome is unknown. The client does not repeat it, unless the system
//!   promises to apply it only once.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::future::Future;
use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout_at};

use super::{Boxed, Client, Layout, Route};
use crate::operation::{Completion, Operation, UNKNOWN_ERROR};

/// Pause before the next node is tried if no leader is known. Recovery times cannot be measured more finely.
const RETRY_INTERVAL: Duration = Duration::from_millis(5);
/// With backoff, that pause grows up to this length, or to a quarter of the operation's time if that is longer.
const BACKOFF_MAX: Duration = Duration::from_millis(100);

/// An operation that can be repeated gets so many times more time.
const REPEATS: u32 = 10;

/// The result of one attempt at one node.
#[derive(Debug, Clone, PartialEq)]
pub enum Attempt {
    /// The node answered.
    Completed(Completion),
    /// The operation certainly had no effect. Another node may carry it out.
    Refused(Refusal),
    /// The operation was sent, and its outcome is unknown.
    Unknown(Cow<'static, str>),
}

/// Why a node did not carry out an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// The reason, for the history.
    pub reason: Cow<'static, str>,
    /// The number of the node that leads, if the refusal named it.
    pub leader: Option<usize>,
}

impl Refusal {
    /// A refusal that names no leader.
    pub fn new(reason: impl Into<Cow<'static, str>>) -> Refusal {
        Refusal { reason: reason.into(), leader: None }
    }

    /// The node could not be reached, so nothing was sent.
    pub(super) fn no_connection(error: impl std::fmt::Display) -> Refusal {
        Refusal::new(format!("no connection: {error}"))
    }
}

/// How one client speaks with single nodes.
pub(super) trait Protocol: Send + 'static {
    /// A connection to one node.
    type Connection: Send;

    /// Returns a connection on which `node` answers. `previous` is the connection of an earlier operation, if there is
    /// one.
    ///
    /// This must not send anything that changes data: an error or a timeout here counts as a certain `fail`. A node
    /// that is paused accepts connections and reads requests later, so a new connection must be tried with a harmless
    /// request first.
    fn connect(
        &mut self,
        node: usize,
        previous: Option<Self::Connection>,
    ) -> impl Future<Output = Result<Self::Connection, Refusal>> + Send;

    /// A new operation begins. What is sent after that repeats it, until the next one begins.
    fn begin(&mut self) {}

    /// Sends an operation and interprets the reply.
    fn execute(
        &mut self,
        connection: &mut Self::Connection,
        operation: &Operation,
    ) -> impl Future<Output = Attempt> + Send;
}

/// Creates a client for a cluster of `count` nodes.
pub(super) fn new(protocol: impl Protocol, count: usize, route: Route) -> Box<dyn Client> {
    among(protocol, (0..count).collect(), route)
}

/// Creates a client that goes only to these nodes. A route to another node leads to one of them.
pub(super) fn among(protocol: impl Protocol, nodes: Vec<usize>, route: Route) -> Box<dyn Client> {
    let (route, place) = place_of(&nodes, route, |place| nodes[place]);
    Box::new(RetryingClient {
        protocol,
        connections: BTreeMap::new(),
        node: nodes[place],
        nodes,
        route,
        backs_off: false,
        pause: RETRY_INTERVAL,
    })
}

/// The same for a system that knows only a cluster of equal nodes. `make` gets one that has just these nodes.
pub(super) fn of_part(
    layout: &Layout,
    nodes: Vec<usize>,
    route: Route,
    make: impl FnOnce(Layout, Route) -> Box<dyn Client>,
) -> Box<dyn Client> {
    let part = Layout { nodes: nodes.iter().map(|&node| layout.nodes[node].clone()).collect() };
    Box::new(Renumbered { client: make(part, place_of(&nodes, route, |place| place).0), nodes })
}

/// The place in `nodes` of the node that a route means, and the route with the `number` of that place.
fn place_of(nodes: &[usize], route: Route, number: impl Fn(usize) -> usize) -> (Route, usize) {
    let (Route::Leader(node) | Route::Fixed(node)) = route;
    let place = nodes.iter().position(|&one| one == node).unwrap_or(node % nodes.len());
    (
        if let Route::Fixed(_) = route { Route::Fixed(number(place)) } else { Route::Leader(number(place)) },
        place,
    )
}

struct Renumbered {
    client: Box<dyn Client>,
    /// The number in the whole cluster of each node that the client knows.
    nodes: Vec<usize>,
}

impl Client for Renumbered {
    fn node(&self) -> usize {
        self.nodes[self.client.node()]
    }

    fn allow_backoff(&mut self) {
        self.client.allow_backoff();
    }

    fn invoke<'a>(
        &'a mut self,
        operation: &'a Operation,
        deadline: Instant,
    ) -> Boxed<'a, (Completion, usize)> {
        Box::pin(async move {
            let (completion, place) = self.client.invoke(operation, deadline).await;
            (completion, self.nodes[place])
        })
    }

    fn attempt_at<'a>(
        &'a mut self,
        node: usize,
        operation: &'a Operation,
        deadline: Instant,
    ) -> Boxed<'a, Attempt> {
        Box::pin(async move {
            // The client refuses a place that it does not have.
            let place = self.nodes.iter().position(|&one| one == node).unwrap_or(self.nodes.len());
            match self.client.attempt_at(place, operation, deadline).await {
                Attempt::Refused(Refusal { reason, leader }) => Attempt::Refused(Refusal {
                    reason,
                    leader: leader.and_then(|place| self.nodes.get(place).copied()),
                }),
                other => other,
            }
        })
    }
}

/// Creates a client that never tries another node.
pub(super) fn only_at(protocol: impl Protocol, node: usize) -> Box<dyn Client> {
    among(protocol, vec![node], Route::Fixed(node))
}

struct RetryingClient<P: Protocol> {
    protocol: P,
    /// Connections without an open request, by node.
    connections: BTreeMap<usize, P::Connection>,
    /// The nodes that it may try, in ascending order.
    nodes: Vec<usize>,
    route: Route,
    /// The node that is tried next.
    node: usize,
    backs_off: bool,
    /// The pause before its next attempt. An outage outlasts an operation, so only an answer resets it.
    pause: Duration,
}

impl<P: Protocol> RetryingClient<P> {
    async fn attempt(&mut self, operation: &Operation, deadline: Instant) -> Attempt {
        let previous = self.connections.remove(&self.node);
        let connecting = self.protocol.connect(self.node, previous);
        let mut connection = match timeout_at(deadline, connecting).await {
            Ok(Ok(connection)) => connection,
            Ok(Err(refusal)) => return Attempt::Refused(refusal),
            Err(_) => return Attempt::Refused(Refusal::new("no connection in time")),
        };
        let executing = self.protocol.execute(&mut connection, operation);
        let attempt = timeout_at(deadline, executing).await;
        let attempt = attempt.unwrap_or_else(|_| Attempt::Unknown("no reply in time".into()));
        // A reply may still arrive after an unknown outcome, and would be taken for that of the next operation.
        if !matches!(attempt, Attempt::Unknown(_)) {
            self.connections.insert(self.node, connection);
        }
        attempt
    }

    async fn run(&mut self, operation: &Operation, deadline: Instant) -> (Completion, usize) {
        let patience = deadline - Instant::now();
        let deadline = if operation.is_repeatable { deadline + REPEATS * patience } else { deadline };
        // An attempt that starts just before the deadline has no time for a reply, so it would only turn a certain
        // failure into an unknown outcome.
        let last_start = deadline - (deadline - Instant::now()) / 8;
        let (mut is_unknown, mut is_redirected) = (false, false);
        self.protocol.begin();
        loop {
            let node = self.node;
            let next = self.nodes.iter().copied().find(|&other| other > node).unwrap_or(self.nodes[0]);
            let Refusal { reason, leader } =
                match self.attempt(operation, deadline.min(Instant::now() + patience)).await {
                    // An earlier attempt may have taken effect.
                    Attempt::Completed(Completion::Fail(reason)) if is_unknown => {
                        return (Completion::Info(reason), node);
                    }
                    Attempt::Completed(completion) => {
                        self.pause = RETRY_INTERVAL;
                        return (completion, node);
                    }
                    Attempt::Unknown(reason) if operation.is_repeatable => {
                        is_unknown = true;
                        Refusal { reason, leader: None }
                    }
                    Attempt::Unknown(reason) => {
                        self.node = next;
                        if reason.starts_with(UNKNOWN_ERROR) {
                            // Each such error costs a connection, and a node can answer with thousands in a second.
                            sleep_until(deadline.min(Instant::now() + RETRY_INTERVAL)).await;
                        }
                        return (Completion::Info(reason), node);
                    }
                    Attempt::Refused(refusal) => refusal,
                };
            let leader = leader.filter(|leader| self.nodes.contains(leader));
            self.node = leader.filter(|&leader| leader != node).unwrap_or(next);
            if Instant::now() + RETRY_INTERVAL >= last_start {
                let end = if is_unknown { Completion::Info(reason) } else { Completion::Fail(reason) };
                return (end, node);
            }
            // Only one redirect in a row is followed at once, because two nodes may name each other.
            is_redirected = leader.is_some() && !is_redirected;
            if !is_redirected {
                // Each operation has time to try all nodes.
                let pause = self.pause.min(patience / (self.nodes.len() as u32 + 1)).max(RETRY_INTERVAL);
                sleep_until(last_start.min(Instant::now() + pause)).await;
                if self.backs_off {
                    self.pause = BACKOFF_MAX.max(patience / 4).min(pause * 3);
                }
            }
        }
    }
}

impl<P: Protocol> Client for RetryingClient<P> {
    fn node(&self) -> usize {
        self.node
    }

    fn allow_backoff(&mut self) {
        self.backs_off = true;
    }

    fn invoke<'a>(
        &'a mut self,
        operation: &'a Operation,
        deadline: Instant,
    ) -> Boxed<'a, (Completion, usize)> {
        Box::pin(async move {
            let end = self.run(operation, deadline).await;
            if let Route::Fixed(node) = self.route {
                self.node = node;
            }
            end
        })
    }

    fn attempt_at<'a>(
        &'a mut self,
        node: usize,
        operation: &'a Operation,
        deadline: Instant,
    ) -> Boxed<'a, Attempt> {
        Box::pin(async move {
            if !self.nodes.contains(&node) {
                return Attempt::Refused(Refusal::new("the client does not know this node"));
            }
            let next = std::mem::replace(&mut self.node, node);
            self.protocol.begin();
            let attempt = self.attempt(operation, deadline).await;
            self.node = next;
            attempt
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Its refusals have the number of the attempt, and may name a leader.
    struct Down(u32, Option<usize>);

    impl Protocol for Down {
        type Connection = std::convert::Infallible;

        async fn connect(
            &mut self,
            _: usize,
            _: Option<Self::Connection>,
        ) -> Result<Self::Connection, Refusal> {
            self.0 += 1;
            Err(Refusal { reason: self.0.to_string().into(), leader: self.1 })
        }

        async fn execute(&mut self, connection: &mut Self::Connection, _: &Operation) -> Attempt {
            match *connection {}
        }
    }

    #[tokio::test]
    async fn backoff_limits_the_attempts_in_an_outage() {
        for (leader, most) in [(None, 16), (Some(1), 32)] {
            let mut client = new(Down(0, leader), 3, Route::Leader(0));
            client.allow_backoff();
            let (end, _) =
                client.invoke(&Operation::read("k"), Instant::now() + Duration::from_secs(1)).await;
            let Completion::Fail(attempts) = end else { panic!("nothing was sent: {end:?}") };
            // A slow machine makes only fewer attempts.
            assert!(attempts.parse::<u32>().expect("a number") <= most, "{attempts}");
        }
    }
}
