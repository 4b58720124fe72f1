//! Systems under test: how a node is started, whether it is ready, and a client.
//!
//! A system is one file, or one folder. To add one, write the file with a function `new` that returns a [`System`], and add
//! its name to the list below. Only the first group of methods of [`System`] is required. The others are
//! capabilities, and their defaults say that the system does not have them.
//!
//! [`maelstrom`] and [`described`] are not in the list, because their names contain a file: `maelstrom:PROGRAM` and `FILE.toml`.
//!
//! `client` and `outcome` are what the clients of all systems have in common, and `http_client` and `grpc` speak these protocols for them.
//! [`elections`] and [`timing`] are for `rafture tune`. `package` installs the version that `NAME@VERSION` names.

mod client;
mod client_process;
pub(crate) mod complaints;
mod compression;
pub mod described;
pub mod elections;
mod grpc;
pub mod guarantees;
mod http_client;
pub mod maelstrom;
pub(crate) mod outcome;
pub mod package;
mod sql;
pub mod timing;
#[cfg(test)]
mod toy;
mod transcript;
pub(crate) mod value_sizes;

use std::collections::BTreeMap;
use std::env;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use rafture_checker::samples::{Promises, Sample};
use tokio::time::{Instant, timeout};

use crate::bench::BenchConnection;
use crate::operation::{Completion, Operation};
use crate::workload::{self, Workload};
pub use client::{Attempt, Refusal};
use elections::ElectionEvent;
use maelstrom::MaelstromOptions;
use package::{Package, Versioned};
use timing::{Timing, TimingConfig, TimingLimits};

registry!(System, "system": rafture, etcd, redis, nats, zookeeper, postgres, galera);

/// How long nodes have to answer when an admin command needs to know the leader.
const STATUS_TIMEOUT: Duration = Duration::from_millis(200);

/// How long a new cluster may usually take until it serves.
const START_TIMEOUT: Duration = Duration::from_secs(15);

/// A future that can be stored and sent to another thread.
pub type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A system under test.
///
/// This trait is released, and gets no more methods. It is the face of a few small capabilities: launch, health, clients and
/// administration. A new property of a system is a key in a description, and data in its plan: see [`described`].
pub trait System: Send + Sync {
    /// The name that `--system` takes.
    fn name(&self) -> &str;
    /// One line for `rafture systems`.
    fn summary(&self) -> &'static str;
    /// How to start node number `node`. It must run in the foreground.
    fn launch(&self, node: usize, layout: &Layout, settings: &Settings) -> Launch;
    /// Asks a node for its status. `None` if it does not answer within `timeout`.
    fn status<'a>(&'a self, node: &'a NodeLayout, timeout: Duration) -> Boxed<'a, Option<Status>>;
    /// Creates a client.
    fn client(&self, layout: Arc<Layout>, route: Route) -> Box<dyn Client>;

    /// Its description, if it has one. All further properties of a system are read from there.
    fn as_description(&self) -> Option<described::Description> {
        None
    }
    /// Whether its clients can carry out an operation. By default they can do everything that needs only stored values, but
    /// not repeat it.
    fn supports(&self, operation: &Operation) -> bool {
        let is_simple = operation.steps.iter().all(|step| step.access.is_simple());
        !operation.steps.is_empty() && is_simple && !operation.is_repeatable
    }
    /// Whether a node that is killed loses its data, so that the default faults must not kill any.
    fn forgets_when_killed(&self) -> bool {
        false
    }
    /// What [`Status::leads`] says. By default it is what the node reports.
    fn leadership(&self) -> Leadership {
        Leadership::Reported
    }
    /// Whether clients have seen that this node carries out writes. It decides among nodes that may all lead.
    fn accepts_writes(&self, _node: usize) -> bool {
        false
    }
    /// What runs beside the cluster while it is up, such as a service that its nodes need. By default nothing.
    fn accompany(&self, _layout: Arc<Layout>) -> Boxed<'static, ()> {
        Box::pin(std::future::ready(()))
    }
    /// Does what a new cluster needs before its first node starts, such as a key that all nodes share. By default nothing.
    fn before_start<'a>(&'a self, _layout: &'a Layout) -> Boxed<'a, Result<(), String>> {
        Box::pin(std::future::ready(Ok(())))
    }
    /// Waits until the next node of a new cluster can start after this one. By default it does not wait, so all nodes start at once.
    fn wait_for_node<'a>(&'a self, _layout: &'a Layout, _node: usize) -> Boxed<'a, ()> {
        Box::pin(std::future::ready(()))
    }
    /// How long a new cluster may take until it serves.
    fn start_timeout(&self) -> Duration {
        START_TIMEOUT
    }
    /// Does what a new cluster needs before clients use it, such as a table. It is repeated until it succeeds. The error says what is
    /// missing.
    fn prepare<'a>(&'a self, _layout: &'a Layout) -> Boxed<'a, Result<(), String>> {
        Box::pin(std::future::ready(Ok(())))
    }
    /// Flags of `rafture run` that suit the system, such as `--nodes 3 --workload set`. Those on the command line replace them.
    fn usual_run(&self) -> &'static str {
        ""
    }
    /// The program that its nodes run, if it prints its version with `--version`.
    fn program(&self) -> Option<PathBuf> {
        None
    }
    /// Its version, if [`System::program`] does not print it.
    fn version(&self) -> Option<String> {
        None
    }
    /// The command of the process that each client starts. By default clients need none.
    fn client_command(&self) -> &[String] {
        &[]
    }
    /// Whether a rate must do with a fixed number of clients, for example because each is a process. By default it must if there is a
    /// [`System::client_command`].
    fn needs_few_clients(&self) -> bool {
        !self.client_command().is_empty()
    }
    /// Why a node is not ready, if it says so. By default that is not known.
    fn complaint<'a>(&'a self, _: &'a NodeLayout) -> Boxed<'a, Option<String>> {
        Box::pin(std::future::ready(None))
    }
    /// Why the nodes of a cluster of this size would not work together, with a hint. By default they do.
    fn missing_connection(&self, _nodes: usize) -> Option<String> {
        None
    }
    /// Whether `--program` can replace the program of its nodes.
    fn takes_program(&self) -> bool {
        self.program().is_some()
    }
    /// If the leader of a new cluster is silent for so long although other nodes answer, the silent nodes are started again. By
    /// default they are not: a node may take long to start.
    fn restarts_silent_nodes_after(&self) -> Option<Duration> {
        None
    }
    /// What is missing on this machine to run the system: one line with a hint. By default nothing.
    fn missing_requirement(&self) -> Option<String> {
        None
    }
    /// What `--option NAME=VALUE` can change. By default nothing.
    fn options(&self) -> &'static [SystemOption] {
        &[]
    }
    /// Sets one of [`System::options`] to one of its values.
    fn set_option(&mut self, name: &str, value: &str) {
        unreachable!("`{}` has no option `{name}` that could be `{value}`", self.name());
    }
    /// Whether a node can have another address for each of its peers. Then proxies can stand between nodes, and
    /// `--network proxy` works.
    fn supports_proxies(&self) -> bool {
        false
    }
    /// The names of faults that a run has only if they are asked for. By default none.
    fn avoided_faults(&self) -> &[String] {
        &[]
    }
    /// Whether a power loss may keep unsynced changes in any order. By default it keeps the order that ext4 does.
    fn has_strict_disk(&self) -> bool {
        self.has_planted_bugs()
    }
    /// The first line in the logs of this folder that a correct node never writes. By default there is none.
    fn fatal_line(&self, _folder: &Path) -> Option<String> {
        None
    }

    // ---- Changes of the cluster, for the faults `membership`, `wipe`, `transfer` and `snapshot` ----

    /// What [`System::administer`] can do.
    fn admin_commands(&self) -> &'static [AdminCommand] {
        &[]
    }
    /// Carries out one of [`System::admin_commands`] for a node, and returns what the cluster answered.
    fn administer<'a>(
        &'a self,
        command: AdminCommand,
        node: usize,
        layout: &'a Layout,
    ) -> Boxed<'a, Result<String, String>> {
        let name = &layout.nodes[node].name;
        let error = format!("`{}` does not support {command:?} ({name})", self.name());
        Box::pin(std::future::ready(Err(error)))
    }
    /// Whether a node must run before it is added to the cluster. By default it must not.
    fn adds_running_nodes(&self) -> bool {
        false
    }

    // ---- The state of the nodes, for the observer ----

    /// What asks a node for its state, again and again. By default the observer has only [`System::status`].
    fn sampler(&self, _layout: Arc<Layout>, _node: usize) -> Option<Box<dyn Sampler>> {
        None
    }
    /// What it promises. By default what Raft itself does.
    fn promises(&self) -> Promises {
        Promises::default()
    }
    /// Its longest election timeout in a run that asks for `asked`. By default that is not known.
    fn election_timeout(&self, _asked: Duration) -> Option<Duration> {
        None
    }
    /// A client whose reads come from the copy of this node alone, however old that is. By default there are no such reads.
    fn local_reader(&self, _layout: Arc<Layout>, _node: usize) -> Option<Box<dyn Client>> {
        None
    }
    /// Whether nodes write `trace.jsonl` into their folders, which is checked against the invariants of Raft.
    fn writes_traces(&self) -> bool {
        false
    }

    // ---- The inside of our own node ----

    /// Whether nodes have the bugs that `--defect` plants.
    fn has_planted_bugs(&self) -> bool {
        false
    }

    // ---- Elections, for `rafture tune` ----

    /// How to configure election timeouts and heartbeats.
    ///
    /// # Errors
    /// A sentence that says why the system cannot have this timing, or anything near it.
    fn timing_config(&self, _: &Timing) -> Result<TimingConfig, String> {
        Err(format!("the election timeouts of `{}` cannot be configured", self.name()))
    }
    /// The timing that it has if nobody configures one; `None` if that is not known.
    fn default_timing(&self) -> Option<Timing> {
        None
    }
    /// Its timings, if its operator sets them with one number. Such a system is measured through [`System::status`] and [`System::client`]
    /// alone, and needs no election log. By default `None`.
    fn timing_limits(&self) -> Option<TimingLimits> {
        None
    }
    /// The file in which a node reports elections.
    fn election_log(&self, node: &NodeLayout) -> PathBuf {
        node.folder.join("stderr.log")
    }
    /// What a line of that file reports about an election. Most lines report nothing.
    fn election_event(&self, _line: &[u8]) -> Option<ElectionEvent> {
        None
    }

    // ---- Speed, for `rafture bench` and `rafture tune` ----

    /// A connection to the leader, made as a program would that wants speed.
    fn bench_connection<'a>(
        &'a self,
        _: &'a NodeLayout,
    ) -> Boxed<'a, Result<Arc<dyn BenchConnection>, String>> {
        Box::pin(std::future::ready(Err(format!("`{}` has no client for benchmarks", self.name()))))
    }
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
}

impl NodeLayout {
    /// The folder for its data. Disk faults affect only what is there.
    pub fn data(&self) -> PathBuf {
        self.folder.join("data")
    }
}

/// How the nodes of a cluster are configured.
#[derive(Debug, Clone)]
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

/// How the leader of a system is known. Faults that are aimed at a role depend on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Leadership {
    /// Each node says whether it leads.
    Reported,
    /// A node leads if it is the only one that answers clients. In many systems no node is.
    Inferred,
    /// There is no leader, or no way to ask for it. The text is a hint for a user who aims a fault at a role.
    Unknown(&'static str),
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

/// Something that `--option NAME=VALUE` changes about a system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SystemOption {
    /// Its name.
    pub name: &'static str,
    /// The possible values. The first is the default.
    pub values: &'static [&'static str],
    /// One line for `rafture systems`.
    pub summary: &'static str,
}

/// The chosen values of options, by name.
pub type Options = BTreeMap<String, String>;

/// The system that a user names: one of [`all`], `maelstrom:PROGRAM`, or a description. With `@VERSION`, its nodes run the program in
/// the user's cache. This function installs nothing.
///
/// # Errors
/// A message that lists all names.
pub fn named(name: &str) -> Result<Box<dyn System>, String> {
    if let Some(command) = maelstrom::command_of(name) {
        return Ok(Box::new(maelstrom::new(name, command, MaelstromOptions::default())));
    }
    if described::is_description(name) {
        return Ok(Box::new(described::read(name)?));
    }
    if let Some(package) = Package::named(name)? {
        return Ok(Box::new(Versioned { system: find(package::split(name).0)?, package }));
    }
    if find(name).is_err() && std::path::Path::new(name).is_file() {
        return Err(format!(
            "the file `{name}` is not read as a description (hint: the name of one ends with `.toml`; `maelstrom:{name}` runs a program for Maelstrom)"
        ));
    }
    let shipped = described::SHIPPED.iter().map(|shipped| shipped.name).collect::<Vec<_>>().join(", ");
    find(name)
        .map_err(|error| format!("{}, {shipped}, maelstrom:PROGRAM, FILE.toml)", error.trim_end_matches(')')))
}

/// The system with this name and these options.
///
/// # Errors
/// A message that lists the possible options or values.
pub fn configured(name: &str, options: &Options) -> Result<Box<dyn System>, String> {
    if let Some(command) = maelstrom::command_of(name) {
        return Ok(Box::new(maelstrom::new(name, command, MaelstromOptions::read(options)?)));
    }
    let mut system = named(name)?;
    for (option, value) in options {
        let own = system
            .options()
            .iter()
            .map(|one| (one.name.to_owned(), one.values.iter().map(ToString::to_string).collect()));
        let known: Vec<(String, Vec<String>)> = own.chain(described::operator::settings(&*system)).collect();
        let Some((_, values)) = known.iter().find(|(known, _)| known == option) else {
            let names: Vec<String> = known.iter().map(|(known, _)| format!("`{known}`")).collect();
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
        system.set_option(option, value);
    }
    Ok(system)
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
pub fn supported_workloads(system: &dyn System) -> Vec<&'static str> {
    let offered = workload::all().into_iter().filter(|workload| described::own::offers(system, &**workload));
    let built_in = offered.filter(|workload| unsupported(system, &**workload).is_none());
    let own = described::own::all(system).into_iter().map(|workload| workload.name());
    own.chain(built_in.map(|workload| workload.name())).collect()
}

/// The workloads that a user names for a system, separated by commas.
///
/// # Errors
/// A message that lists all names.
pub fn workloads(system: &dyn System, names: &str) -> Result<Vec<Box<dyn Workload>>, String> {
    workload::named_beside(names, &described::own::all(system))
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
fn unsupported(system: &dyn System, workload: &dyn Workload) -> Option<&'static str> {
    let sample = workload.as_own().is_none().then(|| workload::sample(workload))?;
    sample.into_iter().find(|operation| !system.supports(operation)).map(|operation| operation.f)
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
    let path = env::var_os("PATH").unwrap_or_default();
    let is_name = name.components().count() == 1 && !name.is_absolute();
    env::split_paths(&path).map(|folder| folder.join(name)).find(|file| is_name && is_program(file))
}

fn is_program(file: &Path) -> bool {
    file.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
}

/// A script for [`Launch::setup`] that does not run as root, because the program refuses that. It keeps the files of root: only
/// its user number is another one.
fn as_ordinary_user(script: &str) -> String {
    // Without this check, `initdb` would go on in the folder of its own program.
    let check = r#"cd "$(pwd -P)" || { echo "this server gives up root, and then cannot enter the private folder of another user (hint: --store /tmp/runs)" >&2; exit 1; }"#;
    let with_program = quoted(&format!("{check}\n{script}\nexec \"$0\" \"$@\""));
    let as_user = format!(r#"unshare --map-user=1000 --map-group=1000 -- sh -c {with_program} "$0" "$@""#);
    format!("[ \"$(id -u)\" != 0 ] || exec {as_user}\n{script}")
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
            let _ = timeout(system.start_timeout() / 3, system.wait_for_node(layout, node)).await;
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
    leading(statuses).max_by_key(|&(node, status)| (status.term, system.accepts_writes(node)))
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
        let check = |name| check_support(&toy::new(), &*workload::find(name).expect("a workload"));
        assert_eq!(check("register"), Ok(()));
        let expected = "`toy` does not support `cas` of the workload `cas-register` (hint: one of register)";
        assert_eq!(check("cas-register"), Err(expected.into()));
    }
}
