//! Systems under test: how a node is started, whether it is ready, and a client.
//!
//! Most systems are descriptions: files of the user, and those that come with rafture. Three are written in Rust.
//!
//! | module | content |
//! |---|---|
//! | `profile`, [`guarantees`] | the properties of a system, and which options and faults go beyond what it guarantees. [`System`] has what it does |
//! | `client`, `outcome` | what all clients have in common: which node is asked, and which responses are definite |
//! | `complaints`, `compression` | finds the parts of a success that look like an error; unpacks the responses of HTTP and gRPC |
//! | `http_client` | the one HTTP client. It never retries, and follows no redirect |
//! | `grpc` | calls any gRPC method with JSON. Its responses have the type of those of HTTP, so descriptions read both with the same code |
//! | `client_process` | the client processes of a description: one for each client and node, or one for all |
//! | `transcript`, `value_sizes` | requests and responses word for word, for `rafture doctor`; values with a padding |
//! | `nats`, `zookeeper`, `redis`; `sql` with `postgres` and `mysql` | the protocols of real servers. `built_in` offers them to descriptions |
//! | [`described`] | the systems that a file describes |
//! | `rafture`, `etcd`, [`maelstrom`] | the systems in Rust |
//! | [`package`] | installs the version that `NAME@VERSION` names |
//! | [`elections`], [`timing`] | for `rafture tune` |

mod built_in;
mod client;
mod client_process;
pub(crate) mod complaints;
mod compression;
pub mod described;
pub mod elections;
mod etcd;
mod grpc;
pub mod guarantees;
mod http_client;
pub mod maelstrom;
mod mysql;
mod nats;
pub(crate) mod outcome;
pub mod package;
mod postgres;
mod profile;
mod rafture;
mod redis;
mod sql;
pub mod timing;
mod transcript;
pub(crate) mod value_sizes;
mod zookeeper;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use rafture_checker::raft::samples::Sample;
use tokio::time::{Instant, timeout};

use crate::bench::BenchConnection;
use crate::operation::{Completion, Operation};
use crate::workload::{self, Workload};
pub use client::{Attempt, Refusal};
use described::Described;
use elections::ElectionEvent;
use maelstrom::MaelstromOptions;
use package::Package;
pub use profile::{Leadership, Profile, SystemOption};
use timing::{Timing, TimingConfig};

/// How long nodes have to answer when an admin command needs to know the leader.
const STATUS_TIMEOUT: Duration = Duration::from_millis(200);

/// A future that can be stored and sent to another thread.
pub type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A system under test. The methods with a default are capabilities, and the default says that the system does not have them.
///
/// A new property of a system is a field of [`Profile`], and usually a key of descriptions.
pub trait System: Send + Sync {
    /// Its properties.
    fn profile(&self) -> &Profile;
    /// What is missing on this machine to run the system: one line with a hint.
    fn missing_requirement(&self) -> Option<String>;
    /// How to start node number `node`. It must run in the foreground.
    fn launch(&self, node: usize, layout: &Layout, settings: &Settings) -> Launch;
    /// Asks a node for its status. `None` if it does not answer within `timeout`.
    fn status<'a>(&'a self, node: &'a NodeLayout, timeout: Duration) -> Boxed<'a, Option<Status>>;
    /// Creates a client.
    fn client(&self, layout: Arc<Layout>, route: Route) -> Box<dyn Client>;
    /// Whether its clients can carry out an operation.
    fn supports(&self, operation: &Operation) -> bool;

    /// What runs beside the cluster while it is up, such as a service that its nodes need.
    fn accompany(&self, _layout: Arc<Layout>) -> Boxed<'static, ()> {
        Box::pin(std::future::ready(()))
    }
    /// Waits until the next node of a new cluster can start after this one.
    fn wait_for_node<'a>(&'a self, _layout: &'a Layout, _node: usize) -> Boxed<'a, ()> {
        Box::pin(std::future::ready(()))
    }
    /// Does what a new cluster needs before clients use it, such as a table. It is repeated until it succeeds. The error says what is
    /// missing.
    fn prepare<'a>(&'a self, _layout: &'a Layout) -> Boxed<'a, Result<(), String>> {
        Box::pin(std::future::ready(Ok(())))
    }
    /// Why a node is not ready, if it says so.
    fn complaint<'a>(&'a self, _: &'a NodeLayout) -> Boxed<'a, Option<String>> {
        Box::pin(std::future::ready(None))
    }
    /// Carries out one of [`Profile::admin_commands`] for a node, and returns what the cluster answered.
    fn administer<'a>(
        &'a self,
        command: AdminCommand,
        node: usize,
        layout: &'a Layout,
    ) -> Boxed<'a, Result<String, String>> {
        let name = &layout.nodes[node].name;
        let error = format!("`{}` does not support {command:?} ({name})", self.profile().name);
        Box::pin(std::future::ready(Err(error)))
    }
    /// What asks a node for its state, again and again. Without it, the observer has only [`System::status`].
    fn sampler(&self, _layout: Arc<Layout>, _node: usize) -> Option<Box<dyn Sampler>> {
        None
    }
    /// A client whose reads come from the copy of this node alone, however old that is.
    fn local_reader(&self, _layout: Arc<Layout>, _node: usize) -> Option<Box<dyn Client>> {
        None
    }
    /// Its longest election timeout in a run that asks for `asked`, if that is known.
    fn election_timeout(&self, _asked: Duration) -> Option<Duration> {
        None
    }
    /// How to configure election timeouts and heartbeats.
    ///
    /// # Errors
    /// A sentence that says why the system cannot have this timing, or anything near it.
    fn timing_config(&self, _: &Timing) -> Result<TimingConfig, String> {
        Err(format!("the election timeouts of `{}` cannot be configured", self.profile().name))
    }
    /// Itself, if its elections and its speed can be measured exactly.
    fn measurable(&self) -> Option<&dyn Measurable> {
        None
    }
    /// Itself, if it is a description.
    fn described(&self) -> Option<&Described> {
        None
    }
}

impl dyn System + '_ {
    /// The name that `--system` takes.
    pub fn name(&self) -> &str {
        &self.profile().name
    }
}

/// What `rafture tune` and `rafture bench` need for exact measurements.
pub trait Measurable: Send + Sync {
    /// The file in which a node reports elections.
    fn election_log(&self, node: &NodeLayout) -> PathBuf;
    /// What a line of that file reports about an election. Most lines report nothing.
    fn election_event(&self, line: &[u8]) -> Option<ElectionEvent>;
    /// A connection to the leader, made as a program would that wants speed.
    fn bench_connection<'a>(
        &'a self,
        node: &'a NodeLayout,
    ) -> Boxed<'a, Result<Arc<dyn BenchConnection>, String>>;
}

/// Asks one node for its state. It may keep a connection between two questions.
pub trait Sampler: Send {
    /// The state of the node now, or why there is no answer. The caller may drop the future at any time, and ask again.
    fn sample(&mut self) -> Boxed<'_, Result<Sample, String>>;
    /// The least time between two questions. It is longer if a question costs much, as one by a command does.
    fn interval(&self) -> Duration {
        Duration::from_millis(20)
    }
}

/// One client of a system. It does one operation at a time.
pub trait Client: Send {
    /// The number of the node that the next operation is sent to first.
    fn node(&self) -> usize;
    /// The same for this operation, which may have nodes of its own.
    fn node_for(&self, _: &Operation) -> usize {
        self.node()
    }
    /// Does an operation, and returns its outcome before `deadline`, with the number of the last node that was tried.
    fn invoke<'a>(
        &'a mut self,
        operation: &'a Operation,
        deadline: Instant,
    ) -> Boxed<'a, (Completion, usize)>;
    /// From now on, the client may retry with exponential backoff, because other clients measure the recovery time.
    fn allow_backoff(&mut self) {}
    /// Sends an operation once, and only to `node`. By default it uses [`Client::invoke`], and takes an answer of another node for a
    /// refusal.
    fn attempt_at<'a>(
        &'a mut self,
        node: usize,
        operation: &'a Operation,
        deadline: Instant,
    ) -> Boxed<'a, Attempt> {
        Box::pin(async move {
            match self.invoke(operation, deadline).await {
                (completion, answering) if answering == node => Attempt::Completed(completion),
                _ => Attempt::Refused(Refusal::new("the client has asked another node")),
            }
        })
    }
}

/// Which node a client tries first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Route {
    /// The latest known leader. At the start this node.
    Leader(usize),
    /// Always this node. Such a client finds out what a leader still answers that has been replaced.
    Fixed(usize),
}

impl Route {
    /// The route of client number `client`. Half of the clients follow the leader, and half stay at a node of their own.
    /// When a leader is cut off, those that follow it soon all wait for their writes. The others still see what it answers.
    pub fn of_client(client: usize, nodes: usize) -> Route {
        let node = client / 2 % nodes;
        if client.is_multiple_of(2) { Route::Leader(node) } else { Route::Fixed(node) }
    }
}

/// The nodes of a cluster.
#[derive(Debug, Clone)]
pub struct Layout {
    /// One entry for each node, in order.
    pub nodes: Vec<NodeLayout>,
}

/// The addresses and the folder of a node.
#[derive(Debug, Clone)]
pub struct NodeLayout {
    /// Its name: `n1`, `n2`, …
    pub name: String,
    /// The address on which it listens for clients.
    pub client: SocketAddr,
    /// The address on which it listens for other nodes.
    pub peer: SocketAddr,
    /// The address at which it reaches each node, itself included.
    pub peers: Vec<SocketAddr>,
    /// Its folder. It outlives the process.
    pub folder: PathBuf,
    /// What it has given to clients that have logged in.
    pub tokens: Tokens,
}

/// The token of each user at one node. Forks have the addresses of their run, and must not have its tokens.
pub type Tokens =
    Arc<std::sync::Mutex<std::collections::BTreeMap<String, tonic::metadata::AsciiMetadataValue>>>;

impl NodeLayout {
    /// The folder for its data. Disk faults affect only what is there.
    pub fn data(&self) -> PathBuf {
        self.folder.join("data")
    }
}

/// How the nodes of a cluster are configured.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    /// The program `rafture`, which contains the built-in node.
    pub rafture: PathBuf,
    /// Range of election timeouts.
    pub election_timeout: (Duration, Duration),
    /// Time between heartbeats.
    pub heartbeat: Duration,
    /// Whether nodes use PreVote. `None` leaves it to the system.
    pub pre_vote: Option<bool>,
    /// Identifies the cluster, and seeds the random numbers of its nodes.
    pub seed: u64,
    /// The planted bug, if any.
    pub defect: Option<String>,
    /// The name of the workload.
    pub workload: String,
    /// Whether nodes write traces, if they can.
    pub traced: bool,
    /// Whether members will be removed and added while other nodes are down.
    pub changes_members: bool,
    /// The node joins a running cluster. It is not a member yet, or not any more.
    pub joins: bool,
    /// How often the node was started before, if a measurement starts it again and again. It then uses other random
    /// numbers each time, and a start costs little.
    pub restarts: Option<u64>,
    /// All nodes share one slow processor, so they should not use it while they wait.
    pub is_emulated: bool,
    /// The seed decides limits for which many values are right, such as the size of a log that starts a snapshot. Small ones show more
    /// bugs in a short run.
    pub varies: bool,
    /// No fault changes clocks, so nodes may rely on them.
    pub has_correct_clocks: bool,
    /// The built-in node checks that its data would survive a power loss.
    pub audits_disks: bool,
    /// The built-in node handles some messages late or twice.
    pub has_late_messages: bool,
}

/// How to start a node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Launch {
    /// The program.
    pub program: PathBuf,
    /// Its arguments.
    pub arguments: Vec<String>,
    /// Additional environment variables.
    pub environment: BTreeMap<String, String>,
    /// Texts of files that it needs where it runs, by name.
    pub files: BTreeMap<String, String>,
    /// Whether it runs in the folder [`NodeLayout::data`], and not in the one above it.
    pub runs_in_data: bool,
    /// A shell script that runs before the program, at every start. `$0` is the program, and `$@` are its arguments. It can make a
    /// database, or start a second process of the node.
    pub setup: String,
}

/// What a node reports about itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Status {
    /// Its term, or another number that grows with each leader.
    pub term: u64,
    /// Whether it believes that it leads.
    pub leads: bool,
    /// The index of the last entry in its log.
    pub progress: u64,
}

/// A command of an administrator to the cluster, about one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AdminCommand {
    /// Remove the node from the members.
    Remove,
    /// Add the node, which has no data, to the members.
    Add,
    /// Make the node the leader.
    Transfer,
    /// Make a snapshot on the node.
    Snapshot,
}

/// The chosen values of options, by name.
pub type Options = BTreeMap<String, String>;

/// The systems that are written in Rust and need no file of the user. [`described::SHIPPED`] has the other ones that come with rafture.
pub fn all() -> Vec<Box<dyn System>> {
    vec![Box::new(rafture::new()), Box::new(etcd::new(None, &Options::new()))]
}

/// The system that a user names: one of [`all`], `maelstrom:PROGRAM`, or a description. With `@VERSION`, its nodes run the program in
/// the user's cache. This function installs nothing.
///
/// # Errors
/// A message that lists all names.
pub fn named(name: &str) -> Result<Box<dyn System>, String> {
    configured(name, &Options::new())
}

/// The same with these options.
///
/// # Errors
/// A message that lists the possible names, options or values.
pub fn configured(name: &str, options: &Options) -> Result<Box<dyn System>, String> {
    if let Some(command) = maelstrom::command_of(name) {
        return Ok(Box::new(maelstrom::new(name, command, MaelstromOptions::read(options)?)));
    }
    let system: Box<dyn System> = if described::is_description(name) {
        Box::new(described::read(name, options)?)
    } else {
        match (Package::named(name)?, package::split(name).0) {
            (package, "etcd") => Box::new(etcd::new(package, options)),
            (None, "rafture") => Box::new(rafture::new()),
            _ => return Err(unknown(name)),
        }
    };
    let known = Vec::from_iter(system.profile().options.iter().chain(&system.profile().settings));
    for (option, value) in options {
        let Some(SystemOption { values, .. }) = known.iter().find(|known| known.name == *option) else {
            let names: Vec<String> = known.iter().map(|known| format!("`{}`", known.name)).collect();
            let hint =
                if names.is_empty() { "it has none".into() } else { format!("it has {}", names.join(", ")) };
            return Err(format!("`{name}` has no option `{option}` (hint: {hint})"));
        };
        if !values.contains(value) {
            let values = values.join(", ");
            return Err(format!(
                "the option `{option}` of `{name}` cannot be `{value}` (hint: one of {values})"
            ));
        }
    }
    Ok(system)
}

/// The message for a name that no system has.
fn unknown(name: &str) -> String {
    if Path::new(name).is_file() {
        return format!(
            "the file `{name}` is not read as a description (hint: the name of one ends with `.toml`; `maelstrom:{name}` runs a program for Maelstrom)"
        );
    }
    let own = all().into_iter().map(|system| system.name().to_owned());
    let names = Vec::from_iter(own.chain(described::SHIPPED.iter().map(|shipped| shipped.name.into())));
    format!("unknown system `{name}` (hint: one of {}, maelstrom:PROGRAM, FILE.toml)", names.join(", "))
}

/// Checks that a system supports every operation of a workload.
///
/// # Errors
/// A message that names the missing operation and the workloads that the system supports.
pub fn check_support(system: &dyn System, workload: &dyn Workload) -> Result<(), String> {
    let Some(operation) = unsupported(system, workload) else {
        return Ok(());
    };
    let names = supported_workloads(system);
    let hint =
        if names.is_empty() { "it supports none".into() } else { format!("one of {}", names.join(", ")) };
    let (system, workload) = (system.name(), workload.name());
    Err(format!("`{system}` does not support `{operation}` of the workload `{workload}` (hint: {hint})"))
}

/// The names of all workloads that a system supports. Those that its description defines come first.
pub fn supported_workloads(system: &dyn System) -> Vec<String> {
    let is_offered = |workload: &dyn Workload| system.described().is_none_or(|one| one.offers(workload));
    let mut built_in = workload::all();
    built_in.retain(|workload| is_offered(&**workload) && unsupported(system, &**workload).is_none());
    let own = system
        .described()
        .into_iter()
        .flat_map(Described::workloads)
        .map(|workload| workload.name().to_owned());
    own.chain(built_in.iter().map(|workload| workload.name().to_owned())).collect()
}

/// The workloads that a user names for a system, separated by commas.
///
/// # Errors
/// A message that lists all names.
pub fn workloads(system: &dyn System, names: &str) -> Result<Vec<Box<dyn Workload>>, String> {
    workload::named_beside(names, &system.described().map_or_else(Vec::new, Described::workloads))
}

/// A client for the operations of a workload.
pub(crate) fn client_for(
    system: &dyn System,
    workload: &dyn Workload,
    layout: &Arc<Layout>,
    route: Route,
) -> Box<dyn Client> {
    match workload.as_own() {
        Some(own) => own.client(Arc::clone(layout), route),
        None => system.client(Arc::clone(layout), route),
    }
}

/// An operation of a workload that a system does not support.
fn unsupported(system: &dyn System, workload: &dyn Workload) -> Option<String> {
    let sample = workload.as_own().is_none().then(|| workload::sample(workload))?;
    sample.into_iter().find(|operation| !system.supports(operation)).map(|operation| operation.f.into())
}

/// An error message if a program is not in the search path, with the Debian package that contains it.
fn missing_program(program: &str, package: &str) -> Option<String> {
    let is_missing = find_program(Path::new(program)).is_none();
    is_missing.then(|| format!("there is no program `{program}` (hint: apt-get install {package})"))
}

/// The path of an existing file for a process with another working directory. A link at its end stays, because the Python of a virtual
/// environment finds its packages by the path under which it was started.
pub fn absolute(file: &Path) -> std::io::Result<PathBuf> {
    let (real, folder) = (file.canonicalize()?, file.parent().filter(|folder| *folder != Path::new("")));
    match file.file_name() {
        Some(name) => Ok(folder.unwrap_or(Path::new(".")).canonicalize()?.join(name)),
        None => Ok(real),
    }
}

/// The file of a program that is named without a folder, as a shell finds it.
pub fn find_program(name: &Path) -> Option<PathBuf> {
    let is_name = name.components().count() == 1 && !name.is_absolute();
    is_name.then(|| which::which(name).ok())?
}

fn is_program(file: &Path) -> bool {
    file.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
}

/// A word for a shell. A NUL byte stays, so that the start of the process fails with a message.
fn quoted(word: &str) -> String {
    shlex::Quoter::new().allow_nul(true).quote(word).expect("only NUL is an error").into_owned()
}

/// Starts all nodes of a new cluster with `start`.
///
/// # Errors
/// The first error of `start`. The nodes after it are not started.
pub async fn start_cluster<E>(
    system: &dyn System,
    layout: &Layout,
    mut start: impl FnMut(usize) -> Result<(), E>,
) -> Result<(), E> {
    for node in 0..layout.nodes.len() {
        start(node)?;
        if node + 1 < layout.nodes.len() {
            // If the node does not answer, the cluster starts all the same, only more slowly.
            let _ = timeout(system.profile().start_timeout / 3, system.wait_for_node(layout, node)).await;
        }
    }
    Ok(())
}

/// The status of every node. All are asked at once; `None` for those that do not answer within `timeout`.
pub async fn statuses(system: &dyn System, layout: &Layout, timeout: Duration) -> Vec<Option<Status>> {
    join_all(layout.nodes.iter().map(|node| system.status(node, timeout))).await
}

/// The node that leads, and its status. If several nodes believe that they lead, the one with the latest term.
pub fn leader_of(statuses: &[Option<Status>]) -> Option<(usize, Status)> {
    leading(statuses).max_by_key(|(_, status)| status.term)
}

/// Like [`leader_of`]. Within one term, or without terms, a node that accepts writes comes first.
pub fn likeliest_leader(system: &dyn System, statuses: &[Option<Status>]) -> Option<(usize, Status)> {
    let accepts_writes = |node| system.described().is_some_and(|one| one.accepts_writes(node));
    leading(statuses).max_by_key(|&(node, status)| (status.term, accepts_writes(node)))
}

fn leading(statuses: &[Option<Status>]) -> impl Iterator<Item = (usize, Status)> {
    statuses
        .iter()
        .enumerate()
        .filter_map(|(node, status)| Some((node, status.filter(|status| status.leads)?)))
}

/// Asks all nodes which of them leads.
pub async fn leader(system: &dyn System, layout: &Layout, timeout: Duration) -> Option<(usize, Status)> {
    likeliest_leader(system, &statuses(system, layout, timeout).await)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_workload_that_a_system_does_not_support_is_refused() {
        let nats = named("nats").expect("a system");
        let check = |name| check_support(&*nats, &*workload::find(name).expect("a workload"));
        assert_eq!(check("register"), Ok(()));
        let expected = "`nats` does not support `cas` of the workload `cas-register` (hint: one of register, set, g-set, broadcast)";
        assert_eq!(check("cas-register"), Err(expected.into()));
    }
}
