//! One attempt of an operation at one member.
//!
//! Every node serves clients, and forwards to the leader what only the leader can do. Few errors prove that an operation
//! had no effect: nothing was sent, or the node refused before it proposed anything. After any other error the proposal
//! may be on its way.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::timeout;

use super::api;
use super::future_watch::FutureWatch;
use super::grpc::{
    Channel, NO_TOKEN, Responses, call, call_with_leader, causes, connect, innermost, read, stream,
};
use super::messages::{
    Compare, KeyValue, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseRevokeRequest,
    MemberListRequest, PutRequest, RangeRequest, RequestOp, ResponseHeader, StatusRequest, TxnRequest,
    WatchRequest, WatchResponse,
};
use crate::etcd_method::Method;
use crate::node_commands;
use crate::operation::{Access, Completion, Operation, Step, Unexpected};
use crate::systems::Layout;
use crate::systems::client::{Attempt, Protocol, Refusal};
use crate::systems::outcome::NoEffect;
use crate::systems::value_sizes::ValueSizes;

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
        // Before it is proposed, or each member skips it (`server/etcdserver/apply/auth.go`).
        NO_TOKEN[0],
        NO_TOKEN[1],
        "etcdserver: revision of auth store is old",
    ],
    failures: &[],
};

/// How long a client waits for the next change of a watch.
const WATCH_PATIENCE: Duration = Duration::from_millis(50);

/// After so many commits that other clients prevented, a transaction fails.
const COMMITS_MAX: usize = 20;

pub(super) struct GrpcProtocol {
    layout: Arc<Layout>,
    serializable: bool,
    seeks_leader: bool,
    pub(super) watches_future: bool,
    /// Node numbers by member ids; empty until a node has listed its members.
    members: BTreeMap<u64, usize>,
    /// The channels of nodes that have named another leader. During an election, a client asks them again and again.
    followers: BTreeMap<usize, Channel>,
    /// The latest term in any response.
    term: u64,
}

pub(super) struct Connection {
    channel: Channel,
    /// The latest term that the client knew when the node last reported its status; `None` if the node must report it
    /// again.
    status_term: Option<u64>,
    /// The open watches, by key.
    watches: BTreeMap<String, OpenWatch>,
    /// By key too, so that a wrong change is reported under its own key.
    future_watches: BTreeMap<String, FutureWatch>,
}

/// A watch that stays open from one operation to the next, as in real programs.
struct OpenWatch {
    responses: Responses<WatchResponse>,
    /// The revision of the latest change that it has reported.
    revision: i64,
}

impl Protocol for GrpcProtocol {
    type Connection = Connection;

    /// Asks for the status of the node before the first operation, and again whenever the term has changed, since another
    /// node leads then.
    async fn connect(&mut self, node: usize, previous: Option<Connection>) -> Result<Connection, Refusal> {
        let failed = |error: tonic::Status| Refusal::no_connection(innermost(&error));
        let (channel, watches, future_watches) = match previous {
            Some(previous) if previous.status_term == Some(self.term) => return Ok(previous),
            Some(previous) => (previous.channel, previous.watches, previous.future_watches),
            None => {
                let channel = match self.followers.remove(&node) {
                    Some(channel) => channel,
                    None => connect(&self.layout.nodes[node]).await.map_err(failed)?,
                };
                (channel, BTreeMap::new(), BTreeMap::new())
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
            self.followers.insert(node, channel);
            return Err(Refusal { reason: "another node leads".into(), leader });
        }
        Ok(Connection { channel, status_term: Some(self.term), watches, future_watches })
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
    pub(super) fn new(layout: Arc<Layout>, serializable: bool, seeks_leader: bool) -> GrpcProtocol {
        GrpcProtocol {
            layout,
            serializable,
            seeks_leader,
            watches_future: false,
            members: BTreeMap::new(),
            followers: BTreeMap::new(),
            term: 0,
        }
    }

    async fn carry_out(&mut self, connection: &mut Connection, operation: &Operation) -> Ended {
        let Connection { channel, watches, future_watches, .. } = connection;
        if let Some(method) = Method::named(&operation.f) {
            // The term is not noted, so the client stays at a former leader. Then followers get writes, too.
            return api::carry_out(channel, method, &operation.value)
                .await
                .map(Completion::Ok)
                .map_err(Interrupted::Commit);
        }
        match &operation.steps[..] {
            [Step { key, access: Access::Read }] => {
                let found = self.found(channel, key, self.serializable).await.map_err(Interrupted::Commit)?;
                let value = found.map(|found| node_commands::value(&found.value));
                Ok(operation.succeed(vec![value.unwrap_or_default()]))
            }
            [Step { key, access: Access::Write(value) }] => {
                let response =
                    call_with_leader(channel, put(key, &ValueSizes::default().padded(*value, operation)))
                        .await;
                self.note_term(response.map_err(Interrupted::Commit)?.header.as_ref());
                Ok(operation.done())
            }
            [Step { key, access: Access::Expect(old) }, Step { key: same, access: Access::Write(new) }]
                if key == same =>
            {
                let is_committed =
                    self.commit(channel, vec![has_value(key, *old)], vec![put(key, new)]).await?;
                Ok(if is_committed { operation.done() } else { operation.unmet() })
            }
            [Step { key, access: Access::Changes(after) }] => {
                // Its changes are reported as any others, so the checker sees that they come twice.
                let early = match self.watches_future {
                    true => future_watches.entry(key.clone()).or_default().changes(channel, key).await,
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
        let put = |put| RequestOp { request_put: Some(put), ..RequestOp::default() };
        let request =
            TxnRequest { compare, success: puts.into_iter().map(put).collect(), failure: Vec::new() };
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
        let response = read(
            channel,
            RangeRequest { key: key.into(), serializable, ..RangeRequest::default() },
            serializable,
        )
        .await?;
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
                    OpenWatch {
                        responses: stream(channel, WatchRequest::create(key, revision + 1), false).await?,
                        revision,
                    }
                }
            };
            let latest = match operation.is_final {
                true => self.found(channel, key, false).await?,
                false => {
                    let range =
                        RangeRequest { key: key.into(), serializable: true, ..RangeRequest::default() };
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
            let range = RangeRequest {
                key: (*key).into(),
                serializable: self.serializable,
                ..RangeRequest::default()
            };
            RequestOp { request_range: Some(range), ..RequestOp::default() }
        };
        let request = TxnRequest { success: keys.iter().map(range).collect(), ..TxnRequest::default() };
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
        let mut responses = stream(channel, request, true).await?;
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
    PutRequest { key: key.into(), value: value.to_string().into(), ..PutRequest::default() }
}

fn has_value(key: &str, value: u64) -> Compare {
    Compare { target: Compare::VALUE, key: key.into(), value: value.to_string().into(), ..Compare::default() }
}

/// A key that does not exist has the revision 0.
fn has_revision(key: &str, revision: i64) -> Compare {
    Compare {
        target: Compare::MOD_REVISION,
        key: key.into(),
        mod_revision: Some(revision),
        ..Compare::default()
    }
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
