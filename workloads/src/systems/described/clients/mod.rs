//! All that talks to described nodes: the clients of workloads, and probes. The clients for RESP and etcd are those of the built-in systems.

mod exec;
pub(super) mod http;
pub(super) mod inferred_leader;
pub(super) mod prober;
mod responses;
pub(super) mod sampler;

use std::sync::Arc;

use self::http::HttpProtocol;
use super::file::request::is_transaction;
use super::plan::{Clients, Plan};
use crate::node_commands;
use crate::operation::Operation;
use crate::systems::client::{self, Protocol, only_at};
use crate::systems::maelstrom::extensions;
use crate::systems::rafture::{Dialect, RespProtocol};
use crate::systems::{Client, Layout, Route, System, etcd};
use exec::ExecProtocol;
use inferred_leader::{Accepting, Watched};

impl Clients {
    pub(super) fn supports(&self, operation: &Operation) -> bool {
        match self {
            Clients::Http(requests) => requests.get(operation.f).is_some_and(|request| {
                // Otherwise the program would not learn the keys.
                !is_transaction(operation) || request.mentions("{value}")
            }),
            Clients::Exec { operations, .. } => extensions::supports(operations.as_deref(), operation),
            Clients::Resp(dialect) => {
                node_commands::supports(operation) && (!operation.is_repeatable || dialect.session.is_some())
            }
            Clients::Etcd => etcd::new().supports(operation),
        }
    }

    /// Whether they can read the copy of a single node.
    pub(super) fn has_local_reads(&self) -> bool {
        match self {
            Clients::Http(requests) => requests.values().any(|request| request.local_path.is_some()),
            Clients::Resp(dialect) => !dialect.local_reads.is_empty(),
            Clients::Exec { local_command, .. } => !local_command.is_empty(),
            Clients::Etcd => false,
        }
    }
}

/// A client for a workload. If the leader is inferred, it reports what it sees to `seen`.
pub(super) fn new(plan: &Arc<Plan>, layout: Arc<Layout>, route: Route, seen: &Accepting) -> Box<dyn Client> {
    let nodes = layout.nodes.len();
    let seen = (!plan.reports_leader()).then(|| seen.clone());
    match &plan.clients {
        Clients::Http(requests) => start(HttpProtocol::new(layout, plan, requests), nodes, route, seen),
        Clients::Resp(dialect) => {
            let greeting = if matches!(route, Route::Fixed(_)) { &dialect.follower_reads[..] } else { &[] };
            start(resp(plan, layout, dialect, greeting), nodes, route, seen)
        }
        Clients::Exec { command, .. } => start(ExecProtocol::new(&layout, plan, command), nodes, route, seen),
        Clients::Etcd => etcd::new().client(layout, route),
    }
}

/// A client that reads the copy of one node.
pub(super) fn local_reader(plan: &Arc<Plan>, layout: Arc<Layout>, node: usize) -> Option<Box<dyn Client>> {
    Some(match &plan.clients {
        clients if !clients.has_local_reads() => return None,
        Clients::Http(requests) => only_at(HttpProtocol::new(layout, plan, requests).local(), node),
        Clients::Resp(dialect) => only_at(resp(plan, layout, dialect, &dialect.local_reads), node),
        Clients::Exec { local_command, .. } => only_at(ExecProtocol::new(&layout, plan, local_command), node),
        Clients::Etcd => return None,
    })
}

fn resp(plan: &Arc<Plan>, layout: Arc<Layout>, dialect: &Arc<Dialect>, greeting: &[String]) -> RespProtocol {
    let (mut protocol, plan) = (RespProtocol::new(layout, dialect, greeting), Arc::clone(plan));
    protocol.login = Box::new(move |node| (plan.endpoint(node, "client"), plan.auth(node)));
    protocol
}

fn start(protocol: impl Protocol, nodes: usize, route: Route, seen: Option<Accepting>) -> Box<dyn Client> {
    match seen {
        Some(accepting) => client::new(Watched { protocol, accepting }, nodes, route),
        None => client::new(protocol, nodes, route),
    }
}
