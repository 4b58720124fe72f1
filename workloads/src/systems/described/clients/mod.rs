//! All that talks to described nodes: the clients of workloads, and probes. The clients for RESP, etcd, ZooKeeper, NATS and SQL are those of the built-in systems.

pub(super) mod exec;
pub(super) mod http;
pub(super) mod inferred_leader;
pub(super) mod prober;
mod responses;
pub(super) mod sampler;

use std::sync::Arc;

use tokio::time::Instant;

use self::http::HttpProtocol;
use super::file::request::{Request, is_transaction};
use super::own::{OwnWorkload, requests};
use super::plan::{Clients, Plan};
use crate::node_commands;
use crate::operation::{Completion, Operation};
use crate::response_limits::ResponseLimits;
use crate::systems::client::{self, Attempt, Protocol, only_at};
use crate::systems::maelstrom::extensions;
use crate::systems::rafture::{Dialect, OwnCommand, RespProtocol};
use crate::systems::sql::{Session, SqlProtocol};
use crate::systems::{Boxed, Client, Layout, Route, System, postgres};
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
            Clients::BuiltIn(built_in) => built_in.system().supports(operation),
            Clients::Sql(_) => postgres::new().supports(operation),
        }
    }

    /// Whether they can read the copy of a single node.
    pub(super) fn has_local_reads(&self) -> bool {
        match self {
            Clients::Http(requests) => requests.values().any(Request::has_local_form),
            Clients::Resp(dialect) => !dialect.local_reads.is_empty(),
            Clients::Exec { local_command, .. } => !local_command.is_empty(),
            Clients::BuiltIn(_) | Clients::Sql(_) => false,
        }
    }
}

/// A client for the built-in workloads, or for an `own` one. If the leader is inferred, it reports what it sees to `seen`.
pub(super) fn new(
    plan: &Arc<Plan>,
    layout: Arc<Layout>,
    route: Route,
    seen: &Accepting,
    own: Option<&OwnWorkload>,
) -> Box<dyn Client> {
    let nodes = plan.file.client_nodes(layout.nodes.len());
    let seen = (!plan.reports_leader()).then(|| seen.clone());
    let client = match &plan.clients {
        Clients::Http(requests) => {
            start(HttpProtocol::new(layout, plan, requests).for_own(own), nodes, route, seen)
        }
        Clients::Resp(dialect) => {
            let greeting = if matches!(route, Route::Fixed(_)) { &dialect.follower_reads[..] } else { &[] };
            let mut protocol = resp(plan, Arc::clone(&layout), dialect, greeting);
            protocol.own = own.cloned().map(|own| {
                let plan = Arc::clone(plan);
                Box::new(move |operation: &Operation| {
                    let fill = |word: &String| {
                        requests::fill(word, operation, |other| plan.fill_values(other, "", &layout.nodes[0]))
                    };
                    let words = own.action(operation).resp.iter().map(fill).collect();
                    OwnCommand { words, is_null_false: own.ignores_result(operation) }
                }) as _
            });
            start(protocol, nodes, route, seen)
        }
        Clients::Exec { command, .. } => {
            start(ExecProtocol::new(&layout, plan, command).for_own(own.is_some()), nodes, route, seen)
        }
        Clients::BuiltIn(built_in) if nodes.len() == layout.nodes.len() => {
            built_in.system().client(layout, route)
        }
        Clients::BuiltIn(built_in) => {
            client::of_part(&layout, nodes, route, |part, route| built_in.system().client(part.into(), route))
        }
        Clients::Sql(dialect) => {
            let arguments = sql_arguments(plan, &layout);
            start(SqlProtocol::new(layout, dialect, arguments), nodes, route, seen)
        }
    };
    Box::new(Limited { client, limits: plan.limits() })
}

/// Keeps results out of the history when it has no room for them.
struct Limited {
    client: Box<dyn Client>,
    limits: Arc<ResponseLimits>,
}

impl Client for Limited {
    fn node(&self) -> usize {
        self.client.node()
    }

    fn allow_backoff(&mut self) {
        self.client.allow_backoff();
    }

    fn attempt_at<'a>(
        &'a mut self,
        node: usize,
        operation: &'a Operation,
        deadline: Instant,
    ) -> Boxed<'a, Attempt> {
        self.client.attempt_at(node, operation, deadline)
    }

    fn invoke<'a>(
        &'a mut self,
        operation: &'a Operation,
        deadline: Instant,
    ) -> Boxed<'a, (Completion, usize)> {
        Box::pin(async move {
            let (completion, node) = self.client.invoke(operation, deadline).await;
            let refusal = match &completion {
                Completion::Ok(result) => self.limits.admit(operation.f, result).err(),
                _ => None,
            };
            (refusal.map_or(completion, |error| Completion::Info(error.into())), node)
        })
    }
}

/// A client that reads the copy of one node.
pub(super) fn local_reader(plan: &Arc<Plan>, layout: Arc<Layout>, node: usize) -> Option<Box<dyn Client>> {
    let has_all_data = plan.file.groups.0.iter().all(|(_, table)| table.each.is_none())
        && plan.file.nodes_of(plan.file.data_setup().number, layout.nodes.len()).contains(&node);
    Some(match &plan.clients {
        clients if !clients.has_local_reads() || !has_all_data => return None,
        Clients::Http(requests) => only_at(HttpProtocol::new(layout, plan, requests).local(), node),
        Clients::Resp(dialect) => only_at(resp(plan, layout, dialect, &dialect.local_reads), node),
        Clients::Exec { local_command, .. } => only_at(ExecProtocol::new(&layout, plan, local_command), node),
        Clients::BuiltIn(_) | Clients::Sql(_) => return None,
    })
}

/// Does what the clients need in a new cluster. It is repeated until it succeeds.
pub(super) async fn prepare(plan: &Arc<Plan>, layout: &Arc<Layout>) -> Result<(), String> {
    let nodes = plan.file.client_nodes(layout.nodes.len());
    match &plan.clients {
        Clients::BuiltIn(built_in @ super::plan::BuiltIn::Nats) => {
            built_in
                .system()
                .prepare(&Layout { nodes: nodes.iter().map(|&node| layout.nodes[node].clone()).collect() })
                .await
        }
        Clients::Exec { .. } => {
            start_processes(plan, layout);
            plan.processes.check()
        }
        // Reflection may take longer than an operation has.
        Clients::Http(_) if plan.speaks_grpc() => {
            prober::grpc_at(plan, &layout.nodes[nodes[0]], "client").greet().await
        }
        Clients::Sql(dialect) => {
            let mut errors = Vec::new();
            // Only one node may accept writes. The others need time to get the table.
            let arguments = sql_arguments(plan, layout);
            for (node, arguments) in nodes.iter().map(|&node| (&layout.nodes[node], &arguments[node])) {
                let creating = async {
                    let mut session = Session::open_with(dialect, node, arguments).await?;
                    let created = session
                        .call("create table if not exists kv (name varchar(40) primary key, value text)")
                        .await;
                    session.call("select count(*) from kv").await.or(created)
                };
                errors.extend(creating.await.err().map(|error| {
                    format!(
                        "{} has no table `kv`: {} (hint: `sql-arguments` can name the user and the database)",
                        node.name, error.message
                    )
                }));
            }
            errors.into_iter().next().map_or(Ok(()), Err)
        }
        _ => Ok(()),
    }
}

/// Starts the shared client processes, if the description has any.
pub(super) fn start_processes(plan: &Arc<Plan>, layout: &Arc<Layout>) {
    if let Clients::Exec { command, local_command, .. } = &plan.clients {
        for command in [command, local_command] {
            ExecProtocol::new(layout, plan, command).start_shared();
        }
    }
}

fn sql_arguments(plan: &Plan, layout: &Layout) -> Vec<Vec<String>> {
    (0..layout.nodes.len())
        .map(|node| plan.file.sql_arguments.iter().map(|word| plan.fill(word, node, layout)).collect())
        .collect()
}

fn resp(plan: &Arc<Plan>, layout: Arc<Layout>, dialect: &Arc<Dialect>, greeting: &[String]) -> RespProtocol {
    let (mut protocol, plan) = (RespProtocol::new(layout, dialect, greeting), Arc::clone(plan));
    protocol.login = Box::new(move |node| (plan.endpoint(node, "client"), plan.auth(node)));
    protocol
}

fn start(
    protocol: impl Protocol,
    nodes: Vec<usize>,
    route: Route,
    seen: Option<Accepting>,
) -> Box<dyn Client> {
    match seen {
        Some(accepting) => client::among(Watched { protocol, accepting }, nodes, route),
        None => client::among(protocol, nodes, route),
    }
}
