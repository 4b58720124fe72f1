//! `zookeeper`: Apache ZooKeeper. Every key is a node of its tree. The elements of a set are the children of its key.
//!
//! Any server answers reads with what it has, so they can be old. A `sync` before a read makes that rare. Only a write before it
//! rules it out, because a `sync` asks no majority (ZooKeeper Internals, "Consistency Guarantees").
//!
//! The protocol (Jute) consists of numbers and texts with their lengths.

mod log;
mod sampler;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BufMut};
use rafture_checker::samples::Promises;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::client::{self, Attempt, Protocol, Refusal};
use super::value_sizes::{self, ValueSizes};
use super::{
    Boxed, Client, Launch, Layout, NodeLayout, Route, Sampler, Settings, Status, System, SystemOption,
    missing_program,
};
use crate::node_commands;
use crate::operation::{Access, Operation, Step, UNKNOWN_ERROR, Unexpected};

/// The file by which `--program` names the unpacked archive of Apache.
pub(super) const START_SCRIPT: &str = "zkServer.sh";

const READ: SystemOption = SystemOption {
    name: "read",
    values: &["local", "sync", "write"],
    summary: "what a client sends before a read: nothing, a `sync`, or a write, which makes the read linearizable",
};

const SNAPSHOTS: SystemOption = SystemOption {
    name: "snapshots",
    values: &["rare", "frequent"],
    summary: "a server writes a snapshot and begins a new log after at most 100,000 changes, or 100",
};
const COMMIT_LOG: SystemOption = SystemOption {
    name: "commit-log",
    values: &["short", "long"],
    summary: "a leader keeps 500 changes in memory for followers that are behind, or 50,000",
};
const RESTART: SystemOption = SystemOption {
    name: "restart",
    values: &["plain", "sync"],
    summary: "whether the files of a server are synced before it starts; it does not sync the log that a kill has left",
};
const EXCEPTIONS: SystemOption = SystemOption {
    name: "exceptions",
    values: &["ignored", "fatal"],
    summary: "whether it counts as a crash if elections or replication log a programming error, such as a null pointer",
};

/// The libraries of the Debian package.
const JARS: &str = "/usr/share/java";
/// A follower begins an election if its leader is silent for this many ticks.
const SILENT_TICKS: u64 = 4;
const TICK_MS: u64 = 500;
/// Time without a request after which a server ends a session.
const SESSION_MS: i32 = 10_000;
/// Types of requests.
const CREATE: i32 = 1;
const GET_DATA: i32 = 4;
const SET_DATA: i32 = 5;
const GET_CHILDREN: i32 = 8;
const SYNC: i32 = 9;
/// Errors of requests.
const NO_NODE: i32 = -101;
const BAD_VERSION: i32 = -103;
const NODE_EXISTS: i32 = -110;
/// Matches every version.
const ANY_VERSION: i32 = -1;

/// The key that clients write before they read. No workload uses it.
const BARRIER: &str = "barrier";

/// What a client sends before a read.
#[derive(Clone, Copy, Default)]
enum BeforeRead {
    #[default]
    Nothing,
    Sync,
    Write,
}

#[derive(Default)]
pub(super) struct ZooKeeper {
    before_read: BeforeRead,
    sizes: ValueSizes,
    has_frequent_snapshots: bool,
    has_long_commit_log: bool,
    syncs_before_start: bool,
    has_fatal_exceptions: bool,
}

pub(super) fn new() -> ZooKeeper {
    ZooKeeper::default()
}

impl System for ZooKeeper {
    fn name(&self) -> &'static str {
        "zookeeper"
    }

    fn summary(&self) -> &'static str {
        "Apache ZooKeeper, a replicated tree of values"
    }

    fn launch(&self, node: usize, layout: &Layout, _: &Settings) -> Launch {
        let own = &layout.nodes[node];
        let mut text = format!(
            "tickTime={TICK_MS}\ninitLimit=10\nsyncLimit={SILENT_TICKS}\ndataDir=data\nclientPort={}\nclientPortAddress={}\n\
             admin.enableServer=false\n4lw.commands.whitelist=*\nmaxClientCnxns=0\n",
            own.client.port(),
            own.client.ip()
        );
        for (number, other) in layout.nodes.iter().enumerate() {
            let (ip, port) = (other.peer.ip(), other.peer.port());
            let _ = writeln!(text, "server.{}={ip}:{port}:{}", number + 1, port + 1);
        }
        if self.has_frequent_snapshots {
            // Each snapshot begins a new log, for which a server would reserve 64 MB.
            text += "snapCount=100\npreAllocSize=64\n";
        }
        if self.has_long_commit_log {
            text += "commitLogCount=50000\n";
        }
        let sync = if self.syncs_before_start { "find data -exec sync {} +\n" } else { "" };
        let words = [
            "-Xmx256m",
            "-XX:+UseSerialGC",
            // A killed process would leave this data in `/tmp`.
            "-XX:-UsePerfData",
            // The optimizing compiler takes more CPU time than it saves in a short run.
            "-XX:TieredStopAtLevel=1",
            "-Dlogback.configurationFile=logback.xml",
            "org.apache.zookeeper.server.quorum.QuorumPeerMain",
            "zoo.cfg",
        ];
        Launch {
            program: "java".into(),
            arguments: words.map(str::to_owned).into(),
            files: BTreeMap::from([("zoo.cfg".into(), text), ("logback.xml".into(), log::LOGBACK.into())]),
            setup: format!("{sync}{}", setup(node + 1)),
            ..Launch::default()
        }
    }

    fn status<'a>(&'a self, node: &'a NodeLayout, limit: Duration) -> Boxed<'a, Option<Status>> {
        Box::pin(async move {
            sampler::status(&timeout(limit, sampler::command(node.client, "srvr")).await.ok()?.ok()?)
        })
    }

    fn client(&self, layout: Arc<Layout>, route: Route) -> Box<dyn Client> {
        let count = layout.nodes.len();
        client::new(
            ZooKeeperProtocol { layout, before_read: self.before_read, sizes: self.sizes, latest: 0 },
            count,
            route,
        )
    }

    fn sampler(&self, layout: Arc<Layout>, node: usize) -> Option<Box<dyn Sampler>> {
        Some(Box::new(sampler::ZooKeeperSampler::new(layout.nodes[node].client)))
    }

    fn promises(&self) -> Promises {
        sampler::promises()
    }

    fn election_timeout(&self, _: Duration) -> Option<Duration> {
        Some(Duration::from_millis(SILENT_TICKS * TICK_MS))
    }

    fn local_reader(&self, layout: Arc<Layout>, node: usize) -> Option<Box<dyn Client>> {
        Some(client::only_at(
            ZooKeeperProtocol { layout, before_read: BeforeRead::Nothing, sizes: self.sizes, latest: 0 },
            node,
        ))
    }

    fn supports(&self, operation: &Operation) -> bool {
        let accesses: Vec<Access> = operation.steps.iter().map(|step| step.access).collect();
        matches!(
            accesses[..],
            [Access::Read | Access::Write(_) | Access::Insert(_) | Access::Members]
                | [Access::Expect(_), Access::Write(_)]
        ) && !operation.is_repeatable
    }

    fn start_timeout(&self) -> Duration {
        Duration::from_secs(60)
    }

    fn usual_run(&self) -> &'static str {
        "--nodes 3 --faults pause --time-limit 10s --serve-within 20s"
    }

    /// It stands in the name of a file.
    fn version(&self) -> Option<String> {
        let files = fs::read_dir(JARS).ok()?.flatten().map(|entry| entry.file_name());
        let version = |file: std::ffi::OsString| {
            let version = file.to_str()?.strip_prefix("zookeeper-")?.strip_suffix(".jar")?;
            version.starts_with(|first: char| first.is_ascii_digit()).then(|| format!("ZooKeeper {version}"))
        };
        files.into_iter().find_map(version)
    }

    fn missing_requirement(&self) -> Option<String> {
        let has_jar = fs::exists(format!("{JARS}/zookeeper.jar")).unwrap_or(false);
        let missing =
            "there is no ZooKeeper (hint: apt-get install zookeeper, or --system zookeeper@VERSION)";
        missing_program("java", "zookeeper").or_else(|| (!has_jar).then(|| missing.into()))
    }

    fn takes_program(&self) -> bool {
        true
    }

    fn fatal_line(&self, folder: &Path) -> Option<String> {
        self.has_fatal_exceptions.then(|| log::programming_errors(folder))?
    }

    fn options(&self) -> &'static [SystemOption] {
        &[READ, SNAPSHOTS, COMMIT_LOG, RESTART, EXCEPTIONS, value_sizes::OPTION]
    }

    fn set_option(&mut self, name: &str, value: &str) {
        match (name, value) {
            ("snapshots", _) => self.has_frequent_snapshots = value == "frequent",
            ("commit-log", _) => self.has_long_commit_log = value == "long",
            ("restart", _) => self.syncs_before_start = value == "sync",
            ("exceptions", _) => self.has_fatal_exceptions = value == "fatal",
            ("value-sizes", _) => self.sizes = ValueSizes::named(value),
            (_, "sync") => self.before_read = BeforeRead::Sync,
            (_, "write") => self.before_read = BeforeRead::Write,
            _ => self.before_read = BeforeRead::Nothing,
        }
    }
}

/// The script before each start. An upgrade changes only the program, so the jars must follow from that.
///
/// The `java` of a package brings its own jars. Debian has many loggers, and the first one counts. Apache's script is not run, because it
/// writes into the archive and takes its settings from there.
fn setup(id: usize) -> String {
    format!(
        r#"mkdir -p data
[ -e data/myid ] || echo {id} >data/myid
case $0 in
java) export CLASSPATH='{JARS}/slf4j-simple.jar:/etc/zookeeper/conf:{JARS}/*' ;;
*/{START_SCRIPT}) top=${{0%/*}}/..; exec java -cp "$top/conf:$top/*:$top/lib/*" "$@" ;;
esac"#
    )
}

struct ZooKeeperProtocol {
    layout: Arc<Layout>,
    before_read: BeforeRead,
    sizes: ValueSizes,
    /// The latest change that the client has seen. A server that does not have it refuses the client.
    latest: i64,
}

/// A session with one server.
struct Session {
    stream: TcpStream,
    requests: i32,
}

/// The answer to a request.
struct Answer {
    /// The latest change that the server has.
    latest: i64,
    /// 0 if the request succeeded.
    error: i32,
    content: Vec<u8>,
}

impl Session {
    async fn open(node: &NodeLayout, latest: i64) -> io::Result<Session> {
        let stream = TcpStream::connect(node.client).await?;
        stream.set_nodelay(true)?;
        let mut session = Session { stream, requests: 0 };
        let mut request = Vec::new();
        request.put_i32(0);
        request.put_i64(latest);
        request.put_i32(SESSION_MS);
        request.put_i64(0);
        put_bytes(&mut request, &[0; 16]);
        request.put_u8(0);
        session.send(&request).await?;
        session.receive().await?;
        Ok(session)
    }

    async fn send(&mut self, request: &[u8]) -> io::Result<()> {
        let mut framed = Vec::with_capacity(request.len() + 4);
        put_bytes(&mut framed, request);
        self.stream.write_all(&framed).await
    }

    async fn receive(&mut self) -> io::Result<Vec<u8>> {
        let mut content = vec![0; self.stream.read_u32().await? as usize];
        self.stream.read_exact(&mut content).await?;
        Ok(content)
    }

    async fn call(&mut self, kind: i32, content: &[u8]) -> io::Result<Answer> {
        self.requests += 1;
        let mut request = Vec::with_capacity(content.len() + 8);
        request.put_i32(self.requests);
        request.put_i32(kind);
        request.extend_from_slice(content);
        self.send(&request).await?;
        let answer = self.receive().await?;
        let mut header = &answer[..];
        if header.len() < 16 {
            return Err(io::Error::other("the answer is too short"));
        }
        let (request, latest, error) = (header.get_i32(), header.get_i64(), header.get_i32());
        if request != self.requests {
            return Err(io::Error::other("the answer belongs to another request"));
        }
        Ok(Answer { latest, error, content: header.to_vec() })
    }
}

/// It leaves the outcome unknown, as a lost connection does.
fn unknown_error(code: i32) -> io::Error {
    io::Error::other(format!("{UNKNOWN_ERROR}code {code}"))
}

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    out.put_i32(bytes.len() as i32);
    out.extend_from_slice(bytes);
}

impl Protocol for ZooKeeperProtocol {
    type Connection = Session;

    async fn connect(&mut self, node: usize, previous: Option<Session>) -> Result<Session, Refusal> {
        match previous {
            Some(session) => Ok(session),
            None => {
                Session::open(&self.layout.nodes[node], self.latest).await.map_err(Refusal::no_connection)
            }
        }
    }

    async fn execute(&mut self, session: &mut Session, operation: &Operation) -> Attempt {
        let done = match &operation.steps[..] {
            [Step { key, access: Access::Write(value) }] => self
                .write(session, key, &self.sizes.padded(*value, operation))
                .await
                .map(|()| Some(Value::Null)),
            [Step { key, access: Access::Expect(old) }, Step { access: Access::Write(new), .. }] => {
                match self.read(session, key).await {
                    Ok((stored, _)) if stored != *old => return Attempt::Completed(operation.unmet()),
                    Ok((_, version)) => {
                        let error =
                            self.set(session, key, &self.sizes.padded(*new, operation), version).await;
                        error.map(|error| (error == 0).then_some(Value::Null))
                    }
                    Err(error) => Err(error),
                }
            }
            [Step { key, access: Access::Insert(element) }] => {
                self.insert(session, key, *element).await.map(|()| Some(Value::Null))
            }
            [Step { key, access: Access::Members }] => self.members(session, key).await.map(Some),
            [Step { key, .. }, ..] => self.read(session, key).await.map(|(value, _)| Some(value)),
            [] => unreachable!("an operation has steps"),
        };
        match done {
            Ok(Some(result)) => Attempt::Completed(operation.succeed(vec![result; operation.steps.len()])),
            Ok(None) => Attempt::Completed(Unexpected.into()),
            Err(error) => Attempt::Unknown(error.to_string().into()),
        }
    }
}

impl ZooKeeperProtocol {
    async fn call(
        &mut self,
        session: &mut Session,
        kind: i32,
        key: &str,
        rest: impl FnOnce(&mut Vec<u8>),
    ) -> io::Result<Answer> {
        let mut content = Vec::new();
        put_bytes(&mut content, format!("/{key}").as_bytes());
        rest(&mut content);
        let answer = session.call(kind, &content).await?;
        self.latest = self.latest.max(answer.latest);
        match (kind, answer.error) {
            // The requests for which `ZooKeeper.java` documents these errors. Nothing is changed then.
            (_, 0)
            | (CREATE | GET_CHILDREN | GET_DATA | SET_DATA, NO_NODE)
            | (SET_DATA, BAD_VERSION)
            | (CREATE, NODE_EXISTS) => Ok(answer),
            (_, error) => Err(unknown_error(error)),
        }
    }

    /// Sends a request that reads, without a watch.
    async fn get(&mut self, session: &mut Session, kind: i32, key: &str) -> io::Result<Answer> {
        match self.before_read {
            BeforeRead::Nothing => {}
            BeforeRead::Sync => drop(self.call(session, SYNC, "", |_| {}).await?),
            BeforeRead::Write => self.write(session, BARRIER, "0").await?,
        }
        self.call(session, kind, key, |content| content.put_u8(0)).await
    }

    async fn members(&mut self, session: &mut Session, key: &str) -> io::Result<Value> {
        let answer = self.get(session, GET_CHILDREN, key).await?;
        let mut content = &answer.content[..];
        let count = if answer.error == NO_NODE { 0 } else { content.try_get_i32()? };
        let mut next = || {
            let length = content.try_get_u32()? as usize;
            let name =
                content.split_off(..length).ok_or_else(|| io::Error::other("the answer is too short"))?;
            Ok(node_commands::value(name))
        };
        (0..count).map(|_| next()).collect()
    }

    async fn insert(&mut self, session: &mut Session, key: &str, element: u64) -> io::Result<()> {
        let child = format!("{key}/{element}");
        let mut error = self.create(session, &child, "").await?;
        if error == NO_NODE {
            self.create(session, key, "").await?;
            error = self.create(session, &child, "").await?;
        }
        if error == NO_NODE { Err(unknown_error(error)) } else { Ok(()) }
    }

    async fn create(&mut self, session: &mut Session, key: &str, value: &str) -> io::Result<i32> {
        let answer = self.call(session, CREATE, key, |content| {
            put_bytes(content, value.as_bytes());
            // Everyone may do everything.
            content.put_i32(1);
            content.put_i32(31);
            put_bytes(content, b"world");
            put_bytes(content, b"anyone");
            content.put_i32(0);
        });
        Ok(answer.await?.error)
    }

    /// The value of a key, and its version.
    async fn read(&mut self, session: &mut Session, key: &str) -> io::Result<(Value, i32)> {
        let answer = self.get(session, GET_DATA, key).await?;
        let mut content = &answer.content[..];
        if answer.error != 0 {
            return Ok((Value::Null, ANY_VERSION));
        }
        let length = content.try_get_i32().map_err(io::Error::other)?.max(0) as usize;
        // After the value come the numbers of two changes, two times, and the version.
        if content.len() < length + 36 {
            return Err(io::Error::other("the answer is too short"));
        }
        let value = node_commands::value(&content[..length]);
        content.advance(length + 32);
        Ok((value, content.get_i32()))
    }

    async fn write(&mut self, session: &mut Session, key: &str, value: &str) -> io::Result<()> {
        let mut error = self.set(session, key, value, ANY_VERSION).await?;
        if error == NO_NODE {
            error = self.create(session, key, value).await?;
        }
        if error == NODE_EXISTS {
            error = self.set(session, key, value, ANY_VERSION).await?;
        }
        if error == 0 { Ok(()) } else { Err(unknown_error(error)) }
    }

    async fn set(&mut self, session: &mut Session, key: &str, value: &str, version: i32) -> io::Result<i32> {
        let answer = self.call(session, SET_DATA, key, |content| {
            put_bytes(content, value.as_bytes());
            content.put_i32(version);
        });
        Ok(answer.await?.error)
    }
}
