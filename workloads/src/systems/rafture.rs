//! `rafture`: the built-in Raft node, a replicated key-value store that speaks RESP.
//!
//! It is written in Rust, because its flags follow from all [`Settings`] of a run. `examples/rafture.toml` describes it from outside.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rafture_checker::raft::samples::Promises;
use rafture_types::topology::Topology;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde::Deserialize;
use serde_json::Value;
use tokio::time::timeout;

use super::client::{self, Attempt, Protocol, Refusal};
use super::elections::{ElectionEvent, ElectionRole, EventTime};
use super::outcome::NoEffect;
use super::timing::{Timing, TimingConfig, format_duration, format_range};
use super::{
    AdminCommand, Boxed, Client, Launch, Layout, Measurable, NodeLayout, Profile, Route, STATUS_TIMEOUT,
    Settings, Status, System, leader, transcript,
};
use crate::bench::BenchConnection;
use crate::endpoint::Endpoint;
use crate::node_commands;
use crate::operation::{Completion, Operation};
use crate::resp::{Connection, Reply};

/// The name of a node's trace in its folder.
const TRACE: &str = "trace.jsonl";

/// Size of log segments of a node that is started again and again, or emulated. Each start fills a segment with zeros. Segments
/// of the usual size would keep the disk busy, and other nodes would wait for it.
const SMALL_SEGMENT_BYTES: u64 = 1 << 20;
/// A node with this limit makes no snapshot in a short run.
const USUAL_SNAPSHOT_BYTES: u64 = 64 << 20;
/// How fast a log grows under full load on a small machine, roughly.
const BYTES_PER_MS: u64 = 256;
/// Distance between the seeds of two starts of a node. It is odd, so no seed comes again for very long.
const SEED_STEP: u64 = 0x9e37_79b9_7f4a_7c15;

/// A client opens another session after so many operations, as programs do that do not run for long.
const SESSION_OPERATIONS: u64 = 50;
/// An unused session expires after so many milliseconds, so that a short run sees it.
const SESSION_TIMEOUT_MS: &str = "5000";
/// One in so many operations of a session is sent again although it has succeeded. Faults alone cause few repeats.
const REPEAT_EVERY: u64 = 7;

pub(super) struct Rafture(Profile);

pub(super) fn new() -> Rafture {
    use AdminCommand::{Add, Remove, Snapshot, Transfer};
    let ms = Duration::from_millis;
    Rafture(Profile {
        supports_proxies: true,
        promises: Promises::all(),
        writes_traces: true,
        has_planted_bugs: true,
        has_strict_disk: true,
        admin_commands: vec![Remove, Add, Transfer, Snapshot],
        // The leader sends a new member the log before it counts as a voter.
        adds_running_nodes: true,
        default_timing: Some(Timing { election_timeout: (ms(150), ms(300)), heartbeat: ms(50) }),
        ..Profile::new("rafture", "the built-in Raft node, a replicated key-value store")
    })
}

/// Limits that the seed decides. Each node has its own, so that a run shows what several of them do.
fn varied(node: usize, settings: &Settings) -> Vec<(&'static str, String)> {
    let mut random = ChaCha8Rng::seed_from_u64(settings.seed);
    // Leases are safe only if all nodes know of them.
    let has_leases = settings.has_correct_clocks && random.random_bool(0.5);
    // A lease hides the reads that ask a majority. So every second node has none itself.
    let drift = if node.is_multiple_of(2) == random.random_bool(0.5) { "0.05" } else { "1" };
    // Each value comes once among four nodes.
    let mut choose = |mut values: [u64; 4]| {
        values.shuffle(&mut random);
        values[node % values.len()]
    };
    // A slow machine writes few bytes, but its runs need snapshots, too: by size and by time. Runs with simple faults keep their
    // exact latencies.
    let is_harsh = (settings.audits_disks || settings.has_late_messages) && !settings.is_emulated;
    let (snapshot_bytes, interval_ms) = match choose([32 << 10, 128 << 10, 256 << 10, USUAL_SNAPSHOT_BYTES]) {
        bytes if !is_harsh || bytes == USUAL_SNAPSHOT_BYTES => (bytes, None),
        bytes if bytes <= 128 << 10 => (bytes, Some(bytes / BYTES_PER_MS)),
        _ => (16 << 10, None),
    };
    let limits = [
        ("--snapshot-bytes", snapshot_bytes),
        (
            "--uncommitted-bytes",
            choose([if is_harsh { 512 } else { 256 << 10 }, 1 << 20, 16 << 20, 16 << 20]),
        ),
        ("--keep-bytes", choose([0, 0, 0, 128 << 10])),
        ("--message-bytes", choose([4 << 10, 4 << 10, 64 << 10, 256 << 10])),
        ("--in-flight", choose([2, 16, 128, 128])),
        ("--in-flight-bytes", choose([8 << 10, 64 << 10, 4 << 20, 4 << 20])),
        ("--chunk-bytes", choose([256, 4 << 10, 16 << 10, 256 << 10])),
        ("--segment-bytes", choose([16 << 10, 32 << 10, 256 << 10, SMALL_SEGMENT_BYTES])),
    ];
    let mut flags = Vec::from(limits.map(|(flag, value)| (flag, value.to_string())));
    flags.extend(interval_ms.map(|ms| ("--snapshot-interval", format!("{ms}ms"))));
    if has_leases {
        flags.push(("--lease", drift.into()));
    }
    flags
}

/// How many of the nodes the cluster begins with. If members will change, the others join it at the start, and the first ones later restart
/// with options that are out of date.
fn first_members(nodes: usize, settings: &Settings) -> usize {
    if settings.varies && settings.changes_members { Topology::new(nodes).quorum() } else { nodes }
}

impl System for Rafture {
    fn profile(&self) -> &Profile {
        &self.0
    }

    fn missing_requirement(&self) -> Option<String> {
        None
    }

    fn launch(&self, node: usize, layout: &Layout, settings: &Settings) -> Launch {
        let own = &layout.nodes[node];
        let path = |name: &str| own.folder.join(name).display().to_string();
        let first_members = first_members(layout.nodes.len(), settings);
        let joins = settings.joins || node >= first_members;
        // A node that joins must be able to answer every leader.
        let is_known = |(number, _): &(usize, _)| joins || *number < first_members;
        let members = layout.nodes.iter().zip(&own.peers).enumerate().filter(is_known);
        let members: Vec<String> =
            members.map(|(_, (other, peer))| format!("{}={peer}/{}", other.name, other.client)).collect();
        let (low, high) = settings.election_timeout;
        let seed = settings.seed.wrapping_add(settings.restarts.unwrap_or(0).wrapping_mul(SEED_STEP));
        let mut flags = vec![
            ("--id", own.name.clone()),
            ("--client", own.client.to_string()),
            ("--peer", own.peer.to_string()),
            ("--members", members.join(",")),
            ("--data", path("data")),
            ("--election-timeout", format!("{}us..{}us", low.as_micros(), high.as_micros())),
            ("--heartbeat", format!("{}us", settings.heartbeat.as_micros())),
            ("--cluster", settings.seed.to_string()),
            ("--seed", seed.to_string()),
        ];
        if settings.varies {
            flags.extend(varied(node, settings));
        } else if settings.restarts.is_some() || settings.is_emulated {
            flags.push(("--segment-bytes", SMALL_SEGMENT_BYTES.to_string()));
        }
        if settings.is_emulated {
            flags.push(("--busy-poll", "0ms".into()));
        }
        if settings.traced {
            flags.push(("--trace", path(TRACE)));
        }
        if settings.traced && !settings.varies {
            // The nodes are measured, and self-checks would slow them down.
            flags.push(("--self-checks", "off".into()));
        }
        if let Some(pre_vote) = settings.pre_vote {
            flags.push(("--pre-vote", if pre_vote { "on" } else { "off" }.into()));
        }
        if let Some(defect) = &settings.defect {
            flags.push(("--defect", defect.clone()));
        }
        let mut arguments = vec!["node".to_owned()];
        arguments.extend(flags.into_iter().flat_map(|(flag, value)| [flag.to_owned(), value]));
        let switches = [
            ("--join", joins),
            ("--trial-crashes", settings.audits_disks),
            ("--late-messages", settings.has_late_messages),
        ];
        arguments
            .extend(switches.into_iter().filter(|(_, is_on)| *is_on).map(|(switch, _)| switch.to_owned()));
        // Reports quote the last lines of a node that panicked: they should be the message, not a backtrace.
        let environment = BTreeMap::from([("RUST_BACKTRACE".to_owned(), "0".to_owned())]);
        Launch { program: settings.rafture.clone(), arguments, environment, ..Launch::default() }
    }

    fn status<'a>(&'a self, node: &'a NodeLayout, limit: Duration) -> Boxed<'a, Option<Status>> {
        Box::pin(async move {
            let info = timeout(limit, info(node)).await.ok()??;
            Some(Status {
                term: field(&info, "term")?.parse().ok()?,
                leads: field(&info, "role")? == "Leader",
                progress: field(&info, "last")?.parse().ok()?,
            })
        })
    }

    /// Adds the nodes that are not members yet.
    fn prepare<'a>(&'a self, layout: &'a Layout) -> Boxed<'a, Result<(), String>> {
        Box::pin(async move {
            let (leader, _) = leader(self, layout, STATUS_TIMEOUT).await.ok_or_else(String::new)?;
            let info = info(&layout.nodes[leader]).await.ok_or("the leader does not answer")?;
            let voters = field(&info, "voters").unwrap_or_default();
            let is_member = |name: &str| voters.split(',').any(|voter| voter == name);
            let missing = (0..layout.nodes.len()).filter(|&node| !is_member(&layout.nodes[node].name));
            let missing: Vec<usize> = missing.collect();
            if !missing.is_empty() {
                // A leader changes members only after the first entry of its term, and a planted bug leaves that to clients.
                call(&layout.nodes[leader], &["DEL", "none"]).await.map_err(|error| error.to_string())?;
            }
            for node in missing {
                self.administer(AdminCommand::Add, node, layout).await?;
            }
            Ok(())
        })
    }

    fn client(&self, layout: Arc<Layout>, route: Route) -> Box<dyn Client> {
        let dialect = Arc::new(Dialect { session: Some(Session::of_node()), ..Dialect::default() });
        let greeting = if matches!(route, Route::Fixed(_)) { &["READONLY".to_owned()][..] } else { &[] };
        let count = layout.nodes.len();
        client::new(RespProtocol::new(layout, &dialect, greeting), count, route)
    }

    fn administer<'a>(
        &'a self,
        command: AdminCommand,
        node: usize,
        layout: &'a Layout,
    ) -> Boxed<'a, Result<String, String>> {
        Box::pin(async move {
            let target = &layout.nodes[node];
            let name = target.name.clone();
            let words = match command {
                AdminCommand::Remove => vec!["RAFT.REMOVE".into(), name],
                AdminCommand::Add => {
                    vec!["RAFT.ADD".into(), name, format!("{}/{}", target.peer, target.client)]
                }
                AdminCommand::Transfer => vec!["RAFT.TRANSFER".into(), name],
                AdminCommand::Snapshot => vec!["RAFT.SNAPSHOT".to_owned()],
            };
            // A node makes its own snapshots. Everything else is up to the leader.
            let asked = match command {
                AdminCommand::Snapshot => node,
                _ => leader(self, layout, STATUS_TIMEOUT).await.ok_or("no node leads")?.0,
            };
            let asked = &layout.nodes[asked];
            let answer = match call(asked, &words).await.map_err(|error| error.to_string())? {
                Reply::Error(text) => return Err(text),
                Reply::Simple(text) => text,
                other => format!("{other:?}"),
            };
            Ok(format!("{} answered `{}` with {answer}", asked.name, words.join(" ")))
        })
    }

    fn supports(&self, operation: &Operation) -> bool {
        node_commands::supports(operation)
    }

    fn election_timeout(&self, asked: Duration) -> Option<Duration> {
        Some(asked)
    }

    fn timing_config(&self, timing: &Timing) -> Result<TimingConfig, String> {
        let (low, high) = timing.election_timeout;
        let (range, heartbeat) = (format_range(low, high), format_duration(timing.heartbeat));
        if timing.heartbeat.is_zero() || timing.heartbeat >= low || low > high {
            return Err(format!(
                "rafture does not support the election timeout {range} with a heartbeat of {heartbeat}: the heartbeat must be shorter than the shortest timeout"
            ));
        }
        let line = format!("--election-timeout {range} --heartbeat {heartbeat}");
        Ok(TimingConfig { lines: vec![line], note: None, effective: *timing })
    }

    fn measurable(&self) -> Option<&dyn Measurable> {
        Some(self)
    }
}

impl Measurable for Rafture {
    fn election_log(&self, node: &NodeLayout) -> PathBuf {
        node.folder.join(TRACE)
    }

    /// Changes of a node's role are few among the lines of a trace, so only their JSON is parsed.
    fn election_event(&self, line: &[u8]) -> Option<ElectionEvent> {
        const ROLE_CHANGE: &[u8] = b"\"event\":\"role\"";
        let first_comma = line.iter().position(|&byte| byte == b',')?;
        if !line[first_comma + 1..].starts_with(ROLE_CHANGE) {
            return None;
        }
        let line: Value = serde_json::from_slice(line).ok()?;
        let role = match line["role"].as_str()? {
            "pre-candidate" => ElectionRole::PreCandidate,
            "candidate" => ElectionRole::Candidate,
            "leader" => ElectionRole::Leader,
            "follower" if line["leader"].is_null() => ElectionRole::Leaderless,
            "follower" => ElectionRole::Follower,
            _ => return None,
        };
        let time = EventTime::Monotonic(line["time"].as_u64()?);
        Some(ElectionEvent { time, term: line["term"].as_u64()?, role })
    }

    fn bench_connection<'a>(
        &'a self,
        node: &'a NodeLayout,
    ) -> Boxed<'a, Result<Arc<dyn BenchConnection>, String>> {
        Box::pin(async move {
            let connection = Connection::open(node.client).await.map_err(|error| error.to_string())?;
            Ok(Arc::new(connection) as Arc<dyn BenchConnection>)
        })
    }
}

async fn call(node: &NodeLayout, words: &[impl AsRef<[u8]>]) -> io::Result<Reply> {
    Connection::open(node.client).await?.call(words).await
}

/// What a node reports about itself, in lines of `name:value`.
async fn info(node: &NodeLayout) -> Option<String> {
    match call(node, &["RAFT.INFO"]).await {
        Ok(Reply::Bulk(text)) => String::from_utf8(text.into()).ok(),
        _ => None,
    }
}

fn field<'i>(info: &'i str, name: &str) -> Option<&'i str> {
    info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
}

/// What a server that speaks RESP has besides the commands and errors of Redis: `[resp]` in a description.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Dialect {
    /// How further errors without effect begin. After these, another node may carry the operation out.
    pub(super) refused: Vec<String>,
    pub(super) fail: Vec<String>,
    /// How errors begin that have no effect in Redis, but may have one in this server.
    unknown: Vec<String>,
    /// After this command, a node gives current answers to reads also if it does not lead.
    pub(super) follower_reads: Vec<String>,
    /// After this one, it answers them from its own copy.
    pub(super) local_reads: Vec<String>,
    pub(super) session: Option<Session>,
    /// The command that authenticates a connection.
    pub(super) auth: Vec<String>,
}

/// The commands for a session, in which a server applies each operation once. They can have `{session}` and `{serial}`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Session {
    /// Its reply is the number of the session.
    open: Vec<String>,
    /// The words before the last command of an operation.
    prefix: Vec<String>,
    close: Vec<String>,
    /// How the error for a session that does not exist begins.
    expired: String,
}

impl Dialect {
    fn is_unknown(&self, error: &str) -> bool {
        !error.is_empty() && self.unknown.iter().any(|start| error.starts_with(start))
    }
}

impl Session {
    fn of_node() -> Session {
        let words = |line: &str| line.split(' ').map(str::to_owned).collect();
        Session {
            open: words(&format!("RAFT.SESSION OPEN {SESSION_TIMEOUT_MS}")),
            prefix: words("RAFT.SESSION DO {session} {serial}"),
            close: words("RAFT.SESSION CLOSE {session}"),
            expired: "NOSESSION".into(),
        }
    }
}

/// Where a node listens, and the command that authenticates a connection to it.
type Login = Box<dyn Fn(&NodeLayout) -> (Endpoint, Vec<String>) + Send + Sync>;

/// The command for an operation of an own workload.
pub(super) struct OwnCommand {
    pub(super) words: Vec<String>,
    /// Whether a null reply says that nothing was set, as that of `SET … NX` does.
    pub(super) is_null_false: bool,
}

type OwnCommands = Box<dyn Fn(&Operation) -> OwnCommand + Send + Sync>;

/// How a client speaks RESP.
pub(super) struct RespProtocol {
    layout: Arc<Layout>,
    dialect: Arc<Dialect>,
    pub(super) login: Login,
    /// The commands, if the operations are those of an own workload.
    pub(super) own: Option<OwnCommands>,
    /// The first command after that.
    greeting: Vec<String>,
    /// The session of this client, once an operation has needed one.
    session: Option<i64>,
    /// The number of the latest operation. A session applies each number once.
    serial: u64,
    /// The commands of an earlier operation that succeeded in a session.
    earlier: Option<Vec<Vec<String>>>,
}

impl RespProtocol {
    /// Without a `greeting`, connections begin with `PING`.
    pub(super) fn new(layout: Arc<Layout>, dialect: &Arc<Dialect>, greeting: &[String]) -> RespProtocol {
        let greeting = if greeting.is_empty() { vec!["PING".into()] } else { greeting.to_vec() };
        RespProtocol {
            layout,
            dialect: Arc::clone(dialect),
            login: Box::new(|node| (node.client.into(), Vec::new())),
            own: None,
            greeting,
            session: None,
            serial: 0,
            earlier: None,
        }
    }

    /// The reply to an operation in a session. The session is opened if there is none.
    async fn call_in_session(&mut self, connection: &Connection, operation: &Operation) -> io::Result<Reply> {
        let dialect = Arc::clone(&self.dialect);
        let session = dialect.session.as_ref().expect("the workload was checked");
        let id = match self.session {
            Some(id) => id,
            None => match connection.call(&session.open).await? {
                Reply::Integer(id) => *self.session.insert(id),
                // It names the leader, or the outcome is unknown. Then another session is opened.
                Reply::Error(text) => return Ok(Reply::Error(text.replace("UNKNOWN", "TRYAGAIN"))),
                // The operation was not sent, so this must not pass for its reply.
                other => {
                    return Ok(Reply::Error(format!("TRYAGAIN `{other}` is not the number of a session")));
                }
            },
        };
        let mut commands = node_commands::commands(operation);
        let (id, serial) = (id.to_string(), self.serial.to_string());
        let fill = |words: &[String]| -> Vec<String> {
            words.iter().map(|word| word.replace("{session}", &id).replace("{serial}", &serial)).collect()
        };
        let last = commands.pop().expect("an operation has commands");
        commands.push(fill(&session.prefix).into_iter().chain(last).collect());
        transcript::sent(|| lines(&commands));
        let reply = connection.call_together(&commands).await?;
        if matches!(reply, Reply::Error(_)) || !self.serial.is_multiple_of(REPEAT_EVERY) {
            return Ok(reply);
        }
        // Neither repeat may change anything, and the second must get the same reply.
        if let Some(earlier) = self.earlier.replace(commands.clone()) {
            connection.call_together(&earlier).await?;
        }
        let again = connection.call_together(&commands).await?;
        if self.serial.is_multiple_of(REPEAT_EVERY * REPEAT_EVERY) {
            // The next repeat then belongs to a session that does not exist. Until the reply, this operation may be repeated in it.
            connection.call(&fill(&session.close)).await?;
            self.session = None;
        }
        Ok(if matches!(again, Reply::Error(_)) { reply } else { again })
    }
}

impl Protocol for RespProtocol {
    type Connection = Connection;

    async fn connect(&mut self, node: usize, previous: Option<Connection>) -> Result<Connection, Refusal> {
        if let Some(connection) = previous.filter(|connection| !connection.is_closed()) {
            return Ok(connection);
        }
        let (endpoint, auth) = (self.login)(&self.layout.nodes[node]);
        let connection = Connection::to(&endpoint).await.map_err(Refusal::no_connection)?;
        if let Some(refusal) = connection.authenticate(&auth).await.map_err(Refusal::no_connection)? {
            return Err(Refusal::new(refusal));
        }
        connection.call(&self.greeting).await.map_err(Refusal::no_connection)?;
        Ok(connection)
    }

    fn begin(&mut self) {
        self.serial += 1;
        if self.serial.is_multiple_of(SESSION_OPERATIONS) {
            self.session = None;
        }
    }

    async fn execute(&mut self, connection: &mut Connection, operation: &Operation) -> Attempt {
        let own = self.own.as_ref().map(|command| command(operation));
        let replies = if let Some(OwnCommand { words, .. }) = &own {
            transcript::sent(|| words.join(" "));
            connection.call(words).await.map(|reply| vec![reply])
        } else if operation.is_repeatable {
            self.call_in_session(connection, operation).await.map(|reply| vec![reply])
        } else {
            let commands = node_commands::commands(operation);
            transcript::sent(|| lines(&commands));
            connection.call_all(&commands).await
        };
        let last = replies.as_ref().ok().and_then(|replies| replies.last());
        transcript::received(|| last.map(Reply::to_string).unwrap_or_default());
        let error = if let Some(Reply::Error(text)) = last { text.clone() } else { String::new() };
        match own.as_ref().zip(last) {
            None | Some((_, Reply::Error(_))) => {}
            Some((own, Reply::Null)) if own.is_null_false => {
                return Attempt::Completed(Completion::Ok(false.into()));
            }
            Some((_, reply)) => return node_commands::own_result(reply),
        }
        let session = self.dialect.session.as_ref().filter(|_| operation.is_repeatable && !error.is_empty());
        if session.is_some_and(|session| error.starts_with(&session.expired)) {
            // In another session, the operation could be applied again.
            self.session = None;
            return Attempt::Completed(Completion::Info("the session has expired".into()));
        }
        // If the server has refused `MULTI`, each command has an outcome of its own.
        let open = replies.iter().flatten().find_map(|reply| match reply {
            Reply::Error(text) if !operation.is_read() && self.dialect.is_unknown(text) => Some(text),
            _ => None,
        });
        if let Some(text) = open {
            return super::outcome::unknown_error(operation, text);
        }
        let node_at =
            |address: &str| self.layout.nodes.iter().position(|node| node.client.to_string() == address);
        let listed = NoEffect { refusals: &self.dialect.refused, failures: &self.dialect.fail };
        match node_commands::interpret_all(operation, replies, &listed, node_at) {
            // Other servers have other words than `MOVED` for a redirect.
            Attempt::Refused(refusal) if listed.refusals.iter().any(|start| error.starts_with(start)) => {
                let mut words =
                    error.split(|letter: char| !letter.is_ascii_digit() && !".:".contains(letter));
                Attempt::Refused(Refusal {
                    leader: words.find_map(|word| node_at(word.trim_matches(['.', ':']))),
                    ..refusal
                })
            }
            Attempt::Completed(Completion::Fail(_))
                if own.is_some() && listed.failures.iter().any(|start| error.starts_with(start)) =>
            {
                Attempt::Completed(super::outcome::declined(&error))
            }
            attempt => attempt,
        }
    }
}

/// Commands as one would type them.
fn lines(commands: &[Vec<String>]) -> String {
    commands.iter().map(|words| words.join(" ")).collect::<Vec<_>>().join("; ")
}

impl BenchConnection for Connection {
    fn put<'a>(&'a self, key: &'a str, value: &'a Bytes) -> Boxed<'a, Result<(), String>> {
        Box::pin(async move { succeeded(self.call(&[b"SET", key.as_bytes(), value]).await) })
    }

    fn get<'a>(&'a self, key: &'a str) -> Boxed<'a, Result<(), String>> {
        Box::pin(async move { succeeded(self.call(&["GET", key]).await) })
    }
}

fn succeeded(reply: io::Result<Reply>) -> Result<(), String> {
    match reply {
        Ok(Reply::Error(text)) => Err(text),
        Ok(Reply::Null) => Err("the key has no value".into()),
        Ok(_) => Ok(()),
        Err(error) => Err(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn election_events_are_read_from_traces() {
        for (role, leader, expected) in [
            ("pre-candidate", "null", ElectionRole::PreCandidate),
            ("candidate", "null", ElectionRole::Candidate),
            ("leader", "\"n2\"", ElectionRole::Leader),
            ("follower", "\"n1\"", ElectionRole::Follower),
            ("follower", "null", ElectionRole::Leaderless),
        ] {
            let line = format!(r#"{{"time":7,"event":"role","role":"{role}","term":3,"leader":{leader}}}"#);
            let expected = ElectionEvent { time: EventTime::Monotonic(7), term: 3, role: expected };
            assert_eq!(new().election_event(line.as_bytes()), Some(expected), "{line}");
        }
        for line in
            [r#"{"time":7,"event":"save","term":3,"vote":"n2"}"#, r#"{"time":7,"event":"role","ro"#, ""]
        {
            assert_eq!(new().election_event(line.as_bytes()), None, "{line}");
        }
    }
}
