//! `etcd`: the key-value store in which Kubernetes keeps its state, over its v3 interface (gRPC).
//!
//! Every node serves clients, and forwards to the leader what only the leader can do. Few errors prove that an operation
//! had no effect: nothing was sent, or the node refused before it proposed anything. After any other error the proposal
//! may be on its way.

mod elections;
mod future_watch;
mod messages;
mod sampler;

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use http::uri::PathAndQuery;
use rafture_checker::samples::Promises;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use tonic::Streaming;
use tonic::client::Grpc;
use tonic::metadata::MetadataValue;
use tonic::transport::{Channel, Endpoint};
use tonic_prost::ProstCodec;

use super::client::{self, Attempt, Protocol, Refusal};
use super::elections::ElectionEvent;
use super::http_client::HttpClient;
use super::outcome::NoEffect;
use super::timing::{Timing, TimingConfig};
use super::{
    AdminCommand, Boxed, Client, Launch, Layout, NodeLayout, Route, STATUS_TIMEOUT, Sampler, Settings,
    Status, System, SystemOption, leader, missing_program,
};
use crate::bench::BenchConnection;
use crate::node_commands;
use crate::operation::{Access, Completion, Operation, Step, Unexpected};
use future_watch::FutureWatch;
use messages::{
    Compare, CompareTarget, KeyValue, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse,
    LeaseRevokeRequest, MemberAddRequest, MemberListRequest, MemberRemoveRequest, MoveLeaderRequest,
    PutRequest, RangeRequest, Request, RequestOp, ResponseHeader, StatusRequest, TxnRequest,
    WatchCreateRequest, WatchRequest, WatchResponse,
};

const READ: SystemOption = SystemOption {
    name: "read",
    values: &["linearizable", "serializable"],
    summary: "whether a node asks the leader before it answers a read",
};

const FSYNC: SystemOption = SystemOption {
    name: "fsync",
    values: &["on", "off"],
    summary: "whether a node syncs its writes to disk (`off` is `--unsafe-no-fsync`)",
};

const SNAPSHOTS: SystemOption = SystemOption {
    name: "snapshots",
    values: &["rare", "frequent"],
    summary: "whether a node makes a snapshot after 100,000 entries (10,000 since version 3.6) or after 50",
};

const WATCHES: SystemOption = SystemOption {
    name: "watches",
    values: &["past", "future"],
    summary: "whether a client that watches also has a watch from a revision far in the future, as etcd's gRPC proxy has",
};

/// Errors of a node that has not proposed anything. `request timed out`, `server stopped` and `leader changed` are not
/// among them: the proposal may be on its way. `database space exceeded` can come after the write was applied (`quotaApplierV3` in
/// `server/etcdserver/apply/quota.go`).
const NO_EFFECT: NoEffect<'static, &str> = NoEffect {
    refusals: &[
        // Before the request is handled (`server/etcdserver/api/v3rpc/interceptor.go`).
        "etcdserver: no leader",
        "etcdserver: not capable",
        // Before it is proposed (`processInternalRaftRequestOnce` in `server/etcdserver/v3_server.go`).
        "etcdserver: too many requests",
    ],
    failures: &[],
};

/// How long a client waits for the next change of a watch.
const WATCH_PATIENCE: Duration = Duration::from_millis(50);

/// After so many commits that other clients prevented, a transaction fails.
const COMMITS_MAX: usize = 20;

#[derive(Default)]
pub(super) struct Etcd {
    serializable: bool,
    is_unsynced: bool,
    has_frequent_snapshots: bool,
    watches_future: bool,
}

pub(super) fn new() -> Etcd {
    Etcd::default()
}

impl System for Etcd {
    fn name(&self) -> &'static str {
        "etcd"
    }

    fn summary(&self) -> &'static str {
        "etcd 3.2 or later, a replicated key-value store"
    }

    fn launch(&self, node: usize, layout: &Layout, settings: &Settings) -> Launch {
        let own = &layout.nodes[node];
        let members = layout.nodes.iter().map(|other| format!("{}={}", other.name, url(other.peer)));
        let members: Vec<String> = members.collect();
        let timing = Timing { election_timeout: settings.election_timeout, heartbeat: settings.heartbeat };
        let (timeout_ms, heartbeat_ms) = elections::milliseconds(&timing);
        let arguments = [
            ("--name", own.name.clone()),
            ("--data-dir", own.data().display().to_string()),
            ("--listen-client-urls", url(own.client)),
            ("--advertise-client-urls", url(own.client)),
            ("--listen-peer-urls", url(own.peer)),
            ("--initial-advertise-peer-urls", url(own.peer)),
            ("--initial-cluster", members.join(",")),
            ("--initial-cluster-token", format!("rafture-{}", settings.seed)),
            ("--initial-cluster-state", if settings.joins { "existing" } else { "new" }.into()),
            ("--election-timeout", timeout_ms.to_string()),
            ("--heartbeat-interval", heartbeat_ms.to_string()),
        ];
        let mut arguments: Vec<String> =
            arguments.into_iter().flat_map(|(flag, value)| [flag.to_owned(), value]).collect();
        arguments.extend(settings.pre_vote.map(|pre_vote| format!("--pre-vote={pre_vote}")));
        arguments.extend(self.is_unsynced.then(|| "--unsafe-no-fsync".into()));
        arguments.extend(self.has_frequent_snapshots.then(|| "--snapshot-count=50".into()));
        // Otherwise it refuses changes for five seconds after any member was down.
        arguments.extend(settings.changes_members.then(|| "--strict-reconfig-check=false".into()));
        let environment = [
            // Nodes must reach each other directly, not through a proxy that the environment names.
            ("NO_PROXY", "*"),
            ("no_proxy", "*"),
            // Versions before 3.4 refuse these settings as flags, and ignore them here.
            ("ETCD_LOGGER", "zap"),
            ("ETCD_LOG_OUTPUTS", "stderr"),
        ];
        let environment = environment.map(|(name, value)| (name.to_owned(), value.to_owned()));
        Launch { program: "etcd".into(), arguments, environment: environment.into(), ..Launch::default() }
    }

    fn status<'a>(&'a self, node: &'a NodeLayout, limit: Duration) -> Boxed<'a, Option<Status>> {
        Box::pin(async move { timeout(limit, status(node)).await.ok()?.ok() })
    }

    fn complaint<'a>(&'a self, node: &'a NodeLayout) -> Boxed<'a, Option<String>> {
        Box::pin(async move { status(node).await.err() })
    }

    fn client(&self, layout: Arc<Layout>, route: Route) -> Box<dyn Client> {
        let count = layout.nodes.len();
        let seeks_leader = matches!(route, Route::Leader(_));
        let protocol = GrpcProtocol::new(layout, self.serializable, seeks_leader);
        client::new(GrpcProtocol { watches_future: self.watches_future, ..protocol }, count, route)
    }

    fn sampler(&self, layout: Arc<Layout>, node: usize) -> Option<Box<dyn Sampler>> {
        Some(Box::new(sampler::EtcdSampler::new(layout.nodes[node].client)))
    }

    fn promises(&self) -> Promises {
        sampler::promises()
    }

    /// It waits up to twice the timeout that is configured.
    fn election_timeout(&self, asked: Duration) -> Option<Duration> {
        Some(2 * asked)
    }

    fn local_reader(&self, layout: Arc<Layout>, node: usize) -> Option<Box<dyn Client>> {
        Some(client::only_at(GrpcProtocol::new(layout, true, false), node))
    }

    /// A new member first asks the others, one after the other, whether it is new. It waits a second for each that listens but
    /// does not answer yet, so a cluster whose members all start at once can lose a second for each member.
    fn wait_for_node<'a>(&'a self, layout: &'a Layout, node: usize) -> Boxed<'a, ()> {
        Box::pin(async move {
            while node == 0 && HttpClient::new(layout.nodes[0].peer).get("/version").await.is_err() {
                sleep(Duration::from_millis(5)).await;
            }
        })
    }

    /// A member that loses its first request in an election repeats it only after five seconds, and does not serve clients before
    /// that.
    fn restarts_silent_nodes_after(&self) -> Option<Duration> {
        Some(Duration::from_secs(1))
    }

    /// It has leases and watches.
    fn supports(&self, operation: &Operation) -> bool {
        !operation.steps.is_empty() && !operation.is_repeatable
    }

    fn program(&self) -> Option<PathBuf> {
        Some("etcd".into())
    }

    fn missing_requirement(&self) -> Option<String> {
        missing_program("etcd", "etcd-server")
    }

    fn options(&self) -> &'static [SystemOption] {
        &[READ, FSYNC, SNAPSHOTS, WATCHES]
    }

    fn set_option(&mut self, name: &str, value: &str) {
        match name {
            name if name == READ.name => self.serializable = value == "serializable",
            name if name == FSYNC.name => self.is_unsynced = value == "off",
            name if name == SNAPSHOTS.name => self.has_frequent_snapshots = value == "frequent",
            name if name == WATCHES.name => self.watches_future = value == "future",
            _ => unreachable!("`{name}` is not in the list of options"),
        }
    }

    fn admin_commands(&self) -> &'static [AdminCommand] {
        &[AdminCommand::Remove, AdminCommand::Add, AdminCommand::Transfer]
    }

    fn administer<'a>(
        &'a self,
        command: AdminCommand,
        node: usize,
        layout: &'a Layout,
    ) -> Boxed<'a, Result<String, String>> {
        Box::pin(async move {
            let NodeLayout { name, peer, .. } = &layout.nodes[node];
            let (asked, _) = leader(self, layout, STATUS_TIMEOUT).await.ok_or("no node leads")?;
            let NodeLayout { name: asked, client, .. } = &layout.nodes[asked];
            let channel = connect(*client).await.map_err(|error| innermost(&error))?;
            let members = ask(&channel, MemberListRequest {}).await?.members;
            // A member that was added and has never been started has no name yet.
            let is_target =
                |member: &&messages::Member| member.name == *name || member.peer_urls.contains(&url(*peer));
            let member = members.iter().find(is_target).map(|member| member.id);
            match (command, member) {
                (AdminCommand::Remove, Some(id)) => {
                    ask(&channel, MemberRemoveRequest { id }).await?;
                }
                (AdminCommand::Add, None) => {
                    ask(&channel, MemberAddRequest { peer_urls: vec![url(*peer)] }).await?;
                }
                (AdminCommand::Transfer, Some(target)) => {
                    ask(&channel, MoveLeaderRequest { target }).await?;
                }
                // An earlier command may have done it, although its answer was lost.
                (AdminCommand::Remove, None) => return Ok(format!("{name} is not a member")),
                (AdminCommand::Add, Some(id)) => return Ok(format!("{name} is a member already: {id:x}")),
                (AdminCommand::Transfer, None) => return Err(format!("{name} is not a member")),
                (other, _) => return Err(format!("`etcd` does not support {other:?}")),
            }
            Ok(format!("{asked} carried out {command:?} for {name}"))
        })
    }

    fn default_timing(&self) -> Option<Timing> {
        let second = Duration::from_secs(1);
        Some(Timing { election_timeout: (second, 2 * second), heartbeat: second / 10 })
    }

    fn timing_config(&self, timing: &Timing) -> Result<TimingConfig, String> {
        elections::timing_config(timing)
    }

    fn election_event(&self, line: &[u8]) -> Option<ElectionEvent> {
        elections::event(line)
    }

    fn bench_connection<'a>(
        &'a self,
        node: &'a NodeLayout,
    ) -> Boxed<'a, Result<Arc<dyn BenchConnection>, String>> {
        Box::pin(async move {
            let channel = connect(node.client).await.map_err(|error| innermost(&error))?;
            let connection = GrpcBenchConnection { channel, serializable: self.serializable };
            Ok(Arc::new(connection) as Arc<dyn BenchConnection>)
        })
    }
}

/// The status of a node, or why it gave none.
pub(super) async fn status(node: &NodeLayout) -> Result<Status, String> {
    let asking = async { call(&connect(node.client).await?, StatusRequest {}).await };
    let failed =
        |reason: &str| format!("`{}` at {} gave no status: {reason}", StatusRequest::PATH, node.client);
    let status = asking.await.map_err(|error| failed(&innermost(&error)))?;
    let header = status.header.ok_or_else(|| failed("the response has no header"))?;
    Ok(Status {
        term: header.raft_term,
        leads: status.leader == header.member_id,
        progress: status.raft_index,
    })
}

struct GrpcBenchConnection {
    channel: Channel,
    serializable: bool,
}

impl BenchConnection for GrpcBenchConnection {
    fn put<'a>(&'a self, key: &'a str, value: &'a Bytes) -> Boxed<'a, Result<(), String>> {
        let request = PutRequest { key: key.into(), value: value.to_vec(), lease: 0 };
        Box::pin(async move { ask(&self.channel, request).await.map(drop) })
    }

    fn get<'a>(&'a self, key: &'a str) -> Boxed<'a, Result<(), String>> {
        let request = RangeRequest { key: key.into(), serializable: self.serializable };
        Box::pin(async move {
            match ask(&self.channel, request).await?.kvs.is_empty() {
                true => Err("the key has no value".into()),
                false => Ok(()),
            }
        })
    }
}

struct GrpcProtocol {
    layout: Arc<Layout>,
    serializable: bool,
    seeks_leader: bool,
    watches_future: bool,
    /// Node numbers by member ids; empty until a node has listed its members.
    members: BTreeMap<u64, usize>,
    /// The latest term in any response.
    term: u64,
}

struct Connection {
    channel: Channel,
    /// The latest term that the client knew when the node last reported its status; `None` if the node must report it
    /// again.
    status_term: Option<u64>,
    /// The open watches, by key.
    watches: BTreeMap<String, OpenWatch>,
    future_watch: FutureWatch,
}

/// A watch that stays open from one operation to the next, as in real programs.
struct OpenWatch {
    responses: Streaming<WatchResponse>,
    /// The revision of the latest change that it has reported.
    revision: i64,
}

impl Protocol for GrpcProtocol {
    type Connection = Connection;

    /// Asks for the status of the node before the first operation, and again whenever the term has changed, since another
    /// node leads then.
    async fn connect(&mut self, node: usize, previous: Option<Connection>) -> Result<Connection, Refusal> {
        let failed = |error: tonic::Status| Refusal::no_connection(innermost(&error));
        let (channel, watches, future_watch) = match previous {
            Some(previous) if previous.status_term == Some(self.term) => return Ok(previous),
            Some(previous) => (previous.channel, previous.watches, previous.future_watch),
            None => {
                let channel = connect(self.layout.nodes[node].client).await.map_err(failed)?;
                (channel, BTreeMap::new(), FutureWatch::default())
            }
        };
        let status = call(&channel, StatusRequest {}).await.map_err(failed)?;
        if self.seeks_leader && self.members.is_empty() {
            let list = call(&channel, MemberListRequest {}).await.map_err(failed)?;
            let number = |name: &str| self.layout.nodes.iter().position(|node| node.name == name);
            let members = list.members.iter();
            self.members = members.filter_map(|member| Some((member.id, number(&member.name)?))).collect();
        }
        self.note_term(status.header.as_ref());
        let leader = self.members.get(&status.leader).copied();
        if self.seeks_leader && leader.is_some_and(|leader| leader != node) {
            return Err(Refusal { reason: "another node leads".into(), leader });
        }
        Ok(Connection { channel, status_term: Some(self.term), watches, future_watch })
    }

    async fn execute(&mut self, connection: &mut Connection, operation: &Operation) -> Attempt {
        let attempt = match self.carry_out(connection, operation).await {
            Ok(completion) => return Attempt::Completed(completion),
            Err(Interrupted::BeforeCommit(status)) => Attempt::Refused(Refusal::new(innermost(&status))),
            Err(Interrupted::Commit(status)) => interpret_error(operation, &status),
        };
        // The channel connects again by itself, perhaps to a node that is still starting.
        connection.status_term = None;
        attempt
    }
}

/// The end of an operation, which may take several requests.
type Ended = Result<Completion, Interrupted>;

/// A request of a transaction failed.
enum Interrupted {
    /// It only read, so the transaction has no effect.
    BeforeCommit(tonic::Status),
    /// It was the request that decides the outcome.
    Commit(tonic::Status),
}

impl GrpcProtocol {
    fn new(layout: Arc<Layout>, serializable: bool, seeks_leader: bool) -> GrpcProtocol {
        GrpcProtocol {
            layout,
            serializable,
            seeks_leader,
            watches_future: false,
            members: BTreeMap::new(),
            term: 0,
        }
    }

    async fn carry_out(&mut self, connection: &mut Connection, operation: &Operation) -> Ended {
        let Connection { channel, watches, future_watch, .. } = connection;
        match &operation.steps[..] {
            [Step { key, access: Access::Read }] => {
                let found = self.found(channel, key, self.serializable).await.map_err(Interrupted::Commit)?;
                let value = found.map(|found| node_commands::value(&found.value));
                Ok(operation.succeed(vec![value.unwrap_or_default()]))
            }
            [Step { key, access: Access::Write(value) }] => {
                let response = call_with_leader(channel, put(key, value)).await;
                self.note_term(response.map_err(Interrupted::Commit)?.header.as_ref());
                Ok(operation.done())
            }
            [Step { key, access: Access::Expect(old) }, Step { key: same, access: Access::Write(new) }]
                if key == same =>
            {
                let is_committed =
                    self.commit(channel, vec![has_value(key, *old)], vec![put(key, new)]).await?;
                Ok(if is_committed { operation.done() } else { Unexpected.into() })
            }
            [Step { key, access: Access::Changes(after) }] => {
                // Its changes are reported as any others, so the checker sees that they come twice.
                let early = match self.watches_future {
                    true => future_watch.changes(channel, key).await,
                    false => Vec::new(),
                };
                let open = watches.remove(key).filter(|open| open.revision == after.cast_signed());
                let (open, completion) = self.changes(channel, open, operation, *after, early).await?;
                watches.insert(key.clone(), open);
                Ok(completion)
            }
            [Step { key, access: Access::Lease(lease, ttl) }] => {
                self.lock(channel, operation, key, lease.cast_signed(), *ttl).await
            }
            [Step { access: Access::KeepAlive(lease), .. }] => keep_alive(channel, operation, *lease).await,
            [Step { access: Access::EndLease(lease), .. }] => end_lease(channel, operation, *lease).await,
            _ => self.transact(channel, operation).await,
        }
    }

    /// Writes if all conditions hold, and returns whether they did.
    async fn commit(
        &mut self,
        channel: &Channel,
        compare: Vec<Compare>,
        puts: Vec<PutRequest>,
    ) -> Result<bool, Interrupted> {
        let put = |put| RequestOp { request_put: Some(put), request_range: None };
        let request = TxnRequest { compare, success: puts.into_iter().map(put).collect() };
        let response = call_with_leader(channel, request).await.map_err(Interrupted::Commit)?;
        self.note_term(response.header.as_ref());
        Ok(response.succeeded)
    }

    /// Reads all values at once, computes the new ones, and writes them if nobody has changed any of them meanwhile. This is
    /// how programs use etcd for everything that it has no command for.
    async fn transact(&mut self, channel: &Channel, operation: &Operation) -> Ended {
        for _ in 0..COMMITS_MAX {
            let mut stored = self.stored(channel, operation).await.map_err(Interrupted::BeforeCommit)?;
            let (mut results, mut changed) = (Vec::new(), BTreeSet::new());
            for Step { key, access } in &operation.steps {
                let (value, _) = stored.get_mut(key.as_str()).expect("all keys were read");
                match access.apply(value) {
                    Ok(result) => results.push(result),
                    Err(unexpected) => return Ok(unexpected.into()),
                }
                changed.extend(access.is_change().then_some(key.as_str()));
            }
            if changed.is_empty() {
                return Ok(operation.succeed(results));
            }
            let unchanged = stored.iter().map(|(key, (_, revision))| has_revision(key, *revision)).collect();
            let puts = changed.into_iter().map(|key| put(key, &stored[key].0)).collect();
            if self.commit(channel, unchanged, puts).await? {
                return Ok(operation.succeed(results));
            }
        }
        Ok(Completion::Fail("other clients changed the same keys".into()))
    }

    /// Takes a lock as programs do with etcd: whoever creates the key has the lock, and a lease deletes the key.
    async fn lock(
        &mut self,
        channel: &Channel,
        operation: &Operation,
        key: &str,
        lease: i64,
        ttl: Duration,
    ) -> Ended {
        let found = self.found(channel, key, false).await.map_err(Interrupted::BeforeCommit)?;
        if found.is_some() {
            return Ok(Unexpected.into());
        }
        // A lease lasts at least 1.5 election timeouts (`MinLeaseTTL`). A longer lease than was asked for is no violation.
        let grant = LeaseGrantRequest { ttl: ttl.as_secs().cast_signed(), id: lease };
        match call_with_leader(channel, grant).await {
            // An earlier attempt may have granted it.
            Err(status) if status.message() != "etcdserver: lease already exists" => {
                return Err(Interrupted::BeforeCommit(status));
            }
            _ => {}
        }
        let is_free = has_revision(key, 0);
        if self.commit(channel, vec![is_free], vec![PutRequest { lease, ..put(key, &lease) }]).await? {
            return Ok(operation.done());
        }
        // Otherwise it would expire by itself, later.
        let _ = call(channel, LeaseRevokeRequest { id: lease }).await;
        Ok(Unexpected.into())
    }

    /// The key and its latest change, if it exists.
    async fn found(
        &mut self,
        channel: &Channel,
        key: &str,
        serializable: bool,
    ) -> tonic::Result<Option<KeyValue>> {
        let response = read(channel, RangeRequest { key: key.into(), serializable }, serializable).await?;
        self.note_term(response.header.as_ref());
        Ok(response.kvs.into_iter().next())
    }

    /// Continues a watch, or begins one, until the latest change has arrived that the node knows now. The last operations want the
    /// latest change of all. `log` has the changes that arrived in another way.
    async fn changes(
        &mut self,
        channel: &Channel,
        open: Option<OpenWatch>,
        operation: &Operation,
        after: u64,
        mut log: Vec<Value>,
    ) -> Result<(OpenWatch, Completion), Interrupted> {
        let key = operation.steps[0].key.as_str();
        let watching = async {
            let mut watch = match open {
                Some(open) => open,
                None => {
                    let revision = after.cast_signed();
                    // The request does not ask for fragments, so each response has all changes of its revisions.
                    let create = WatchCreateRequest { key: key.into(), start_revision: revision + 1 };
                    let request = WatchRequest { create_request: Some(create) };
                    OpenWatch { responses: stream(channel, tonic::Request::new(request)).await?, revision }
                }
            };
            let latest = match operation.is_final {
                true => self.found(channel, key, false).await?,
                false => {
                    let range = RangeRequest { key: key.into(), serializable: true };
                    call(channel, range).await?.kvs.into_iter().next()
                }
            };
            let latest = latest.map_or(0, |found| found.mod_revision);
            while watch.revision < latest {
                let next = timeout(WATCH_PATIENCE, watch.responses.message()).await;
                let response = match next {
                    Ok(response) => response?,
                    Err(_) if operation.is_final => continue,
                    // The rest comes with the next operation. A node that is behind must not cost the client its watch.
                    Err(_) => break,
                };
                let response = response.ok_or_else(|| tonic::Status::aborted("the watch ended"))?;
                if response.canceled {
                    return Err(tonic::Status::aborted(format!(
                        "watch canceled: {}",
                        response.cancel_reason
                    )));
                }
                for change in response.events.into_iter().filter_map(|event| event.kv) {
                    watch.revision = change.mod_revision;
                    log.push(node_commands::value(&change.value));
                }
            }
            let result = json!({ "revision": watch.revision, "log": log });
            Ok((watch, operation.succeed(vec![result])))
        };
        watching.await.map_err(Interrupted::BeforeCommit)
    }

    /// The values that an operation needs, by key, each with the revision of its latest change.
    async fn stored<'o>(
        &mut self,
        channel: &Channel,
        operation: &'o Operation,
    ) -> tonic::Result<BTreeMap<&'o str, (Value, i64)>> {
        let keys: BTreeSet<&str> = operation.steps.iter().map(|step| step.key.as_str()).collect();
        let range = |key: &&str| {
            let range = RangeRequest { key: (*key).into(), serializable: self.serializable };
            RequestOp { request_range: Some(range), request_put: None }
        };
        let request = TxnRequest { compare: Vec::new(), success: keys.iter().map(range).collect() };
        let response = read(channel, request, self.serializable && operation.is_read()).await?;
        self.note_term(response.header.as_ref());
        if response.responses.len() != keys.len() {
            return Err(tonic::Status::internal("the response is incomplete"));
        }
        let found = response.responses.into_iter().map(|response| {
            let found = response.response_range.and_then(|range| range.kvs.into_iter().next());
            found.map_or((Value::Null, 0), |found| (node_commands::value(&found.value), found.mod_revision))
        });
        Ok(keys.into_iter().zip(found).collect())
    }

    fn note_term(&mut self, header: Option<&ResponseHeader>) {
        self.term = self.term.max(header.map_or(0, |header| header.raft_term));
    }
}

/// Returns whether the lease still exists.
async fn keep_alive(channel: &Channel, operation: &Operation, lease: u64) -> Ended {
    let asking = async {
        let request = LeaseKeepAliveRequest { id: lease.cast_signed() };
        let mut responses = stream(channel, with_leader(request)).await?;
        let response = responses.message().await?;
        response.ok_or_else(|| tonic::Status::aborted("no response to a keep-alive"))
    };
    let response: LeaseKeepAliveResponse = asking.await.map_err(Interrupted::BeforeCommit)?;
    Ok(operation.succeed(vec![(response.ttl > 0).into()]))
}

async fn end_lease(channel: &Channel, operation: &Operation, lease: u64) -> Ended {
    match call_with_leader(channel, LeaseRevokeRequest { id: lease.cast_signed() }).await {
        Ok(_) => Ok(operation.done()),
        Err(status) if status.message() == "etcdserver: requested lease not found" => Ok(Unexpected.into()),
        Err(status) => Err(Interrupted::Commit(status)),
    }
}

fn put(key: &str, value: &impl ToString) -> PutRequest {
    PutRequest { key: key.into(), value: value.to_string().into(), lease: 0 }
}

fn has_value(key: &str, value: u64) -> Compare {
    let target = CompareTarget::Value.into();
    Compare { target, key: key.into(), mod_revision: None, value: Some(value.to_string().into()) }
}

/// A key that does not exist has the revision 0.
fn has_revision(key: &str, revision: i64) -> Compare {
    let target = CompareTarget::ModRevision.into();
    Compare { target, key: key.into(), mod_revision: Some(revision), value: None }
}

fn url(address: SocketAddr) -> String {
    format!("http://{address}")
}

/// Connects at once. If the connection ends later, the channel makes a new one for the next request. That request fails with
/// `ConnectError` if the node is gone.
async fn connect(address: SocketAddr) -> tonic::Result<Channel> {
    let endpoint = Endpoint::from_shared(url(address)).expect("an address makes a valid URL");
    endpoint.connect().await.map_err(|error| tonic::Status::from_error(error.into()))
}

async fn call<Q: Request>(channel: &Channel, message: Q) -> tonic::Result<Q::Response> {
    unary(channel, tonic::Request::new(message)).await
}

/// As `call`, with the error as text.
async fn ask<Q: Request>(channel: &Channel, message: Q) -> Result<Q::Response, String> {
    call(channel, message).await.map_err(|error| innermost(&error))
}

/// Sends a request that a node must refuse if it knows no leader. Otherwise the node would keep it until there is a leader,
/// or until the client is gone.
async fn call_with_leader<Q: Request>(channel: &Channel, message: Q) -> tonic::Result<Q::Response> {
    unary(channel, with_leader(message)).await
}

/// Any node may answer a serializable read, even one without a leader.
async fn read<Q: Request>(channel: &Channel, message: Q, serializable: bool) -> tonic::Result<Q::Response> {
    if serializable { call(channel, message).await } else { call_with_leader(channel, message).await }
}

/// A request that a node refuses, or a stream that it ends, if it knows no leader.
fn with_leader<Q>(message: Q) -> tonic::Request<Q> {
    let mut request = tonic::Request::new(message);
    request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    request
}

/// Sends the first request of a stream, and returns the responses.
async fn stream<Q: Request>(
    channel: &Channel,
    first: tonic::Request<Q>,
) -> tonic::Result<Streaming<Q::Response>> {
    // An end of the requests would end the stream.
    let endless = |message| {
        futures_util::stream::once(std::future::ready(message)).chain(futures_util::stream::pending())
    };
    let mut grpc = ready(channel).await?;
    let path = PathAndQuery::from_static(Q::PATH);
    grpc.streaming(first.map(endless), path, ProstCodec::default()).await.map(tonic::Response::into_inner)
}

async fn ready(channel: &Channel) -> tonic::Result<Grpc<Channel>> {
    let mut grpc = Grpc::new(channel.clone());
    grpc.ready().await.map_err(|error| tonic::Status::from_error(error.into()))?;
    Ok(grpc)
}

async fn unary<Q: Request>(channel: &Channel, request: tonic::Request<Q>) -> tonic::Result<Q::Response> {
    let mut grpc = ready(channel).await?;
    let path = PathAndQuery::from_static(Q::PATH);
    grpc.unary(request, path, ProstCodec::default()).await.map(tonic::Response::into_inner)
}

/// What an error says about the operation. An error with a source did not come from the node.
fn interpret_error(operation: &Operation, status: &tonic::Status) -> Attempt {
    let reason = innermost(status);
    if causes(status).any(<dyn Error>::is::<tonic::ConnectError>) {
        return Attempt::Refused(Refusal::new(reason));
    }
    if status.source().is_some() {
        return Attempt::Unknown(reason.into());
    }
    NO_EFFECT.interpret(operation, |&listed| listed == status.message(), &reason)
}

fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&error| error.source())
}

/// The first cause of an error. The errors around it only say `transport error`.
fn innermost(error: &(dyn Error + 'static)) -> String {
    let innermost = causes(error).last().expect("the error itself");
    match innermost.downcast_ref::<tonic::Status>() {
        Some(status) => status.message().to_owned(),
        None => innermost.to_string(),
    }
}
