//! `etcd`: the key-value store in which Kubernetes keeps its state, over its v3 interface (gRPC).
//!
//! It is written in Rust, because a description would be worse: `tune` reads its elections from its log, `bench` needs its own connection,
//! a change of members must find a member by its address, and a version chooses between two packages.

mod api;
mod client;
mod elections;
mod future_watch;
mod grpc;
mod hashes;
mod messages;
mod options;
mod protocol;
pub(super) mod sampler;
mod watch_stream;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{sleep, timeout};

use super::built_in::has;
use super::described::operator::LogFacts;
use super::elections::ElectionEvent;
use super::guarantees::{GivesUp, Guarantees};
use super::http_client::HttpClient;
use super::package::Package;
use super::timing::{Timing, TimingConfig};
use super::{
    AdminCommand, Boxed, Client, Launch, Layout, Measurable, NodeLayout, Options, Profile, Route,
    STATUS_TIMEOUT, Sampler, Settings, Status, System, leader_of, missing_program, statuses,
};
use crate::bench::BenchConnection;
use crate::etcd_method::Method;
use crate::operation::Operation;
use client::EtcdClient;
use grpc::{Channel, ask, call, connect, innermost, url};
use messages::{
    MemberAddRequest, MemberListRequest, MemberRemoveRequest, MoveLeaderRequest, PutRequest, RangeRequest,
    Request, StatusRequest,
};
use protocol::GrpcProtocol;

/// The lines of its log that prove situations.
const LOG_FACTS: &str = r"installed-snapshot = '\] restored snapshot \[index'
    started-from-snapshot = 'recovered (v2 )?store from snapshot|snapshot from WAL record.*snapshot-index.:[1-9]'
    truncated-log = 'found conflict at index'
    candidate = 'became candidate at term (?<term>\d+)'";

pub(super) struct Etcd {
    profile: Profile,
    /// Without one, nodes run the `etcd` in `PATH`.
    package: Option<Package>,
    options: Options,
}

pub(super) fn new(package: Option<Package>, options: &Options) -> Etcd {
    let second = Duration::from_secs(1);
    let given_up = [("read=serializable", GivesUp::Consistency), ("fsync=off", GivesUp::Durability)];
    let profile = Profile {
        options: options::all(),
        program: Some(program(package.as_ref())),
        takes_program: true,
        // A member that loses its first request in an election repeats it only after five seconds, and does not serve clients before that.
        restarts_silent_nodes_after: Some(second),
        promises: sampler::promises(),
        guarantees: Guarantees {
            options: given_up.map(|(value, what)| (value.into(), what)).into(),
            ..Guarantees::default()
        },
        log_facts: toml::from_str::<LogFacts>(LOG_FACTS).expect("a test reads them"),
        admin_commands: vec![AdminCommand::Remove, AdminCommand::Add, AdminCommand::Transfer],
        default_timing: Some(Timing { election_timeout: (second, 2 * second), heartbeat: second / 10 }),
        ..Profile::new("etcd", "etcd 3.2 or later, a replicated key-value store")
    };
    Etcd { profile, package, options: options.clone() }
}

impl System for Etcd {
    fn profile(&self) -> &Profile {
        &self.profile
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
        arguments.extend(has(&self.options, "fsync", "off").then(|| "--unsafe-no-fsync".into()));
        arguments.extend(has(&self.options, "snapshots", "frequent").then(|| "--snapshot-count=50".into()));
        // Otherwise it refuses changes for five seconds after any member was down.
        arguments.extend(settings.changes_members.then(|| "--strict-reconfig-check=false".into()));
        let environment = [
            // Nodes must reach each other directly, not through a proxy that the environment names.
            ("NO_PROXY", "*"),
            ("no_proxy", "*"),
            // Versions before 3.4 refuse these settings as flags, and ignore them here.
            ("ETCD_LOGGER", "zap"),
            ("ETCD_LOG_OUTPUTS", "stderr"),
            // With the default cost, each login of `revisions` takes a tenth of a second of CPU time.
            ("ETCD_BCRYPT_COST", "4"),
        ];
        let verify = has(&self.options, "verify", "on").then_some(("ETCD_VERIFY", "all"));
        let environment =
            environment.into_iter().chain(verify).map(|(name, value)| (name.to_owned(), value.to_owned()));
        let setup = options::script(&self.options);
        Launch {
            program: program(self.package.as_ref()),
            arguments,
            environment: environment.collect(),
            setup,
            ..Launch::default()
        }
    }

    fn status<'a>(&'a self, node: &'a NodeLayout, limit: Duration) -> Boxed<'a, Option<Status>> {
        Box::pin(async move { timeout(limit, status(node)).await.ok()?.ok() })
    }

    fn complaint<'a>(&'a self, node: &'a NodeLayout) -> Boxed<'a, Option<String>> {
        Box::pin(async move { status(node).await.err() })
    }

    fn client(&self, layout: Arc<Layout>, route: Route) -> Box<dyn Client> {
        client(layout, route, &self.options)
    }

    fn supports(&self, operation: &Operation) -> bool {
        supports(operation)
    }

    fn missing_requirement(&self) -> Option<String> {
        let Some(package) = &self.package else { return missing_program("etcd", "etcd-server") };
        let missing = || format!("{} is not installed (hint: `rafture run` installs it)", package.title());
        (!package.program().is_file()).then(missing)
    }

    fn local_reader(&self, layout: Arc<Layout>, node: usize) -> Option<Box<dyn Client>> {
        Some(local_reader(layout, node))
    }

    fn sampler(&self, layout: Arc<Layout>, node: usize) -> Option<Box<dyn Sampler>> {
        Some(Box::new(sampler::EtcdSampler::new(&layout.nodes[node])))
    }

    /// It waits up to twice the timeout that is configured.
    fn election_timeout(&self, asked: Duration) -> Option<Duration> {
        Some(2 * asked)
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

    fn administer<'a>(
        &'a self,
        command: AdminCommand,
        node: usize,
        layout: &'a Layout,
    ) -> Boxed<'a, Result<String, String>> {
        Box::pin(async move {
            let NodeLayout { name, peer, .. } = &layout.nodes[node];
            // Only a transfer needs the leader. Any other member passes a change on, or says why it cannot.
            let all = statuses(self, layout, STATUS_TIMEOUT).await;
            let other = (0..all.len()).find(|&other| other != node && all[other].is_some());
            let other = other.filter(|_| command != AdminCommand::Transfer);
            let asked = leader_of(&all).map(|(leader, _)| leader).or(other);
            let asked = asked.ok_or_else(|| format!("no leader has answered within {STATUS_TIMEOUT:?}"))?;
            let (node_asked, asked) = (&layout.nodes[asked], &layout.nodes[asked].name);
            let channel = connect(node_asked).await.map_err(|error| innermost(&error))?;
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

    fn timing_config(&self, timing: &Timing) -> Result<TimingConfig, String> {
        elections::timing_config(timing)
    }

    fn measurable(&self) -> Option<&dyn Measurable> {
        Some(self)
    }
}

impl Measurable for Etcd {
    fn election_log(&self, node: &NodeLayout) -> PathBuf {
        node.folder.join("stderr.log")
    }

    fn election_event(&self, line: &[u8]) -> Option<ElectionEvent> {
        elections::event(line)
    }

    fn bench_connection<'a>(
        &'a self,
        node: &'a NodeLayout,
    ) -> Boxed<'a, Result<Arc<dyn BenchConnection>, String>> {
        Box::pin(async move {
            let channel = connect(node).await.map_err(|error| innermost(&error))?;
            let connection = GrpcBenchConnection { channel, serializable: is_serializable(&self.options) };
            Ok(Arc::new(connection) as Arc<dyn BenchConnection>)
        })
    }
}

fn program(package: Option<&Package>) -> PathBuf {
    package.map_or_else(|| "etcd".into(), Package::program)
}

fn is_serializable(options: &Options) -> bool {
    has(options, "read", "serializable")
}

pub(super) fn client(layout: Arc<Layout>, route: Route, options: &Options) -> Box<dyn Client> {
    let count = layout.nodes.len();
    let seeks_leader = matches!(route, Route::Leader(_));
    let mut protocol = GrpcProtocol::new(Arc::clone(&layout), is_serializable(options), seeks_leader);
    protocol.watches_future = has(options, "watches", "future");
    Box::new(EtcdClient::new(super::client::new(protocol, count, route), layout))
}

pub(super) fn local_reader(layout: Arc<Layout>, node: usize) -> Box<dyn Client> {
    super::client::only_at(GrpcProtocol::new(layout, true, false), node)
}

/// It has leases and watches.
pub(super) fn supports(operation: &Operation) -> bool {
    (!operation.steps.is_empty() && !operation.is_repeatable) || Method::named(&operation.f).is_some()
}

/// The status of a node, or why it gave none.
pub(super) async fn status(node: &NodeLayout) -> Result<Status, String> {
    let asking = async { call(&connect(node).await?, StatusRequest {}).await };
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
        let request = PutRequest { key: key.into(), value: value.to_vec(), ..PutRequest::default() };
        Box::pin(async move { ask(&self.channel, request).await.map(drop) })
    }

    fn get<'a>(&'a self, key: &'a str) -> Boxed<'a, Result<(), String>> {
        let request =
            RangeRequest { key: key.into(), serializable: self.serializable, ..RangeRequest::default() };
        Box::pin(async move {
            match ask(&self.channel, request).await?.kvs.is_empty() {
                true => Err("the key has no value".into()),
                false => Ok(()),
            }
        })
    }
}
