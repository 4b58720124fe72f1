//! All that talks to described nodes: the clients of workloads, and probes. The client for RESP is that of the built-in node, and `built_in` lists those of real servers.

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
use crate::systems::built_in::BuiltIn;
use crate::systems::client::{self, Attempt, Protocol, only_at};
use crate::systems::maelstrom::extensions;
use crate::systems::rafture::{Dialect, OwnCommand, RespProtocol};
use crate::systems::sql::{Session, SqlProtocol};
use crate::systems::{Boxed, Client, Layout, Route, etcd, nats, redis, zookeeper};
use exec::ExecProtocol;
use inferred_leader::{Accepting, Watched};

impl Clients {
    pub(super) fn supports(&self, operation: &Operation) -> bool {
        match self {
            Clients::Http(requests) => requests.get(&*operation.f).is_some_and(|request| {
                // Otherwise the program would not learn the keys.
                !is_transaction(operation) || request.mentions("{value}")
            }),
            Clients::Exec { operations, .. } => extensions::supports(operations.as_deref(), operation),
            Clients::Resp(dialect) => {
                node_commands::supports(operation) && (!operation.is_repeatable || dialect.session.is_some())
            }
            Clients::BuiltIn(built_in) => built_in.supports(operation),
        }
    }

    /// Whether they can read the copy of a single node.
    pub(super) fn has_local_reads(&self) -> bool {
        match self {
            Clients::Http(requests) => requests.values().any(Request::has_local_form),
            Clients::Resp(dialect) => !dialect.local_reads.is_empty(),
            Clients::Exec { local_command, .. } => !local_command.is_empty(),
            Clients::BuiltIn(_) => false,
        }
    }
}

/// A client that goes to `nodes`, for the built-in workloads or for an `own` one. If the leader is inferred, it reports what it sees to `seen`.
pub(super) fn new(
    plan: &Arc<Plan>,
    layout: Arc<Layout>,
    (nodes, route): (Vec<usize>, Route),
    seen: &Accepting,
    own: Option<&OwnWorkload>,
) -> Box<dyn Client> {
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
        Clients::BuiltIn(BuiltIn::Etcd) => client::of_part(&layout, nodes, route, |part, route| {
            etcd::client(part.into(), route, &<_>::default())
        }),
        Clients::BuiltIn(BuiltIn::Zookeeper) => {
            client::among(zookeeper::ZooKeeperProtocol::new(layout, &plan.options_by_name()), nodes, route)
        }
        Clients::BuiltIn(BuiltIn::Nats) => {
            client::among(nats::NatsProtocol::new(layout, &plan.options_by_name()), nodes, route)
        }
        Clients::BuiltIn(BuiltIn::Sentinel) => {
            client::among(redis::RedisProtocol::new(layout, &plan.options_by_name()), nodes, route)
        }
        Clients::BuiltIn(sql @ (BuiltIn::Postgres | BuiltIn::Mysql | BuiltIn::Galera)) => {
            let arguments = sql_arguments(plan, &layout);
            start(SqlProtocol::new(layout, sql.dialect().expect("it is SQL"), arguments), nodes, route, seen)
        }
    };
    // The limit guards against a wrong description. A known server returns only what clients have written.
    if plan.file.built_in_status {
        return client;
    }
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
                Completion::Ok(result) => self.limits.admit(&operation.f, result).err(),
                _ => None,
            };
            (refusal.map_or(completion, |error| Completion::Info(error.into())), node)
        })
    }
}

/// A client that reads the copy of one node.
pub(super) fn local_reader(plan: &Arc<Plan>, layout: Arc<Layout>, node: usize) -> Option<Box<dyn Client>> {
    if let Some(built_in) = plan.file.status_client() {
        return built_in.local_reader(layout, node);
    }
    let has_all_data = plan.file.groups.0.iter().all(|(_, table)| table.each.is_none())
        && plan.file.nodes_of(plan.file.data_setup().number, layout.nodes.len()).contains(&node);
    Some(match &plan.clients {
        clients if !clients.has_local_reads() || !has_all_data => return None,
        Clients::Http(requests) => only_at(HttpProtocol::new(layout, plan, requests).local(), node),
        Clients::Resp(dialect) => only_at(resp(plan, layout, dialect, &dialect.local_reads), node),
        Clients::Exec { local_command, .. } => only_at(ExecProtocol::new(&layout, plan, local_command), node),
        Clients::BuiltIn(_) => return None,
    })
}

/// Does what the clients need in a new cluster. It is repeated until it succeeds.
pub(super) async fn prepare(plan: &Arc<Plan>, layout: &Arc<Layout>) -> Result<(), String> {
    let nodes = plan.file.client_nodes(layout.nodes.len());
    let serving = Vec::from_iter(nodes.iter().map(|&node| &layout.nodes[node]));
    match &plan.clients {
        Clients::BuiltIn(BuiltIn::Nats) => nats::prepare(&serving, &plan.options_by_name()).await,
        Clients::BuiltIn(BuiltIn::Sentinel) => redis::check_sentinels(&serving).await,
        Clients::Exec { .. } => {
            start_processes(plan, layout);
            plan.processes.check()
        }
        // Reflection may take longer than an operation has.
        Clients::Http(_) if plan.speaks_grpc() => prober::grpc_at(plan, serving[0], "client").greet().await,
        Clients::BuiltIn(built_in) if let Some(dialect) = built_in.dialect() => {
            let mut errors = Vec::new();
            // Only one node may accept writes. The others need time to get the table.
            let arguments = sql_arguments(plan, layout);
            for (node, arguments) in nodes.iter().map(|&node| (&layout.nodes[node], &arguments[node])) {
                let creating = async {
                    let mut session = Session::open(dialect, node, arguments).await?;
                    let created = session.call(dialect.create).await;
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
