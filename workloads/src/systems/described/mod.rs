//! `FILE.toml`: a program that nobody here knows, described by its owner.
//!
//! | module | content |
//! |---|---|
//! | `description`, `idle_keys` | the file, and what is wrong with it |
//! | `placeholders`, `expression` | `{name}` in texts, and expressions such as `answer.term` |
//! | `start` | the command of a node, with the settings that the seed chooses |
//! | `http`, `answers`, `exec`, `clients` | clients that speak HTTP or have a process of the owner. Those for RESP and etcd exist already |
//! | `question` | all other requests to a node |
//! | `status`, `log_status` | the state of a node, from an answer or from its log |
//! | `admin` | the steps after the start, and commands such as `snapshot` |
//! | `timing` | the number that sets its election timeout |
//! | `shipped` | the descriptions that come with rafture |
//! | [`trial`] | each part by itself, for `rafture doctor` |

mod admin;
mod answers;
mod clients;
mod description;
mod exec;
mod expression;
mod http;
mod idle_keys;
mod log_status;
mod placeholders;
mod question;
mod shipped;
mod start;
mod status;
mod timing;
pub mod trial;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rafture_checker::samples::{Promise, Promises, Sample};
use rafture_checker::trace::Role;
use tokio::net::TcpStream;
use tokio::runtime::{self, Handle};
use tokio::time::{sleep, timeout};

use super::client::Protocol;
use super::maelstrom::bodies;
use super::timing::{Timing, TimingConfig, TimingLimits};
use super::{
    AdminCommand, Boxed, Client, Launch, Layout, Leadership, NodeLayout, Route, Sampler, Settings, Status,
    System, client, etcd, find_program, rafture,
};
use crate::node_commands;
use crate::operation::Operation;
use clients::{Accepting, Watched};
pub use description::EXAMPLE;
use description::{Description, Speaks, Time};
use exec::ExecProtocol;
use http::HttpProtocol;
use question::Asker;
pub use shipped::{SHIPPED, Shipped};
use status::{Latest, StatusSampler};

/// How long a costly question for the status of a node may take.
const COSTLY_TIMEOUT: Duration = Duration::from_secs(2);
/// How often a node is asked whether the next one can start.
const START_INTERVAL: Duration = Duration::from_millis(50);

/// A described program, and what is known about its cluster.
pub(super) struct Described {
    name: String,
    summary: &'static str,
    description: Arc<Description>,
    /// The layout with which nodes were launched.
    layout: Mutex<Option<Arc<Layout>>>,
    /// How many of them began the cluster.
    founders: AtomicUsize,
    steps: tokio::sync::Mutex<admin::Steps>,
    accepting: Arc<Accepting>,
    latest: Mutex<BTreeMap<usize, Latest>>,
    /// The costly samplers of [`System::status`], by node. Each runtime has its own, because it has its own host.
    kept: Mutex<HashMap<(runtime::Id, usize), Kept>>,
}

type Kept = Arc<tokio::sync::Mutex<StatusSampler>>;

/// Whether this value of `--system` names a description: a file, or one that is shipped.
pub fn is_description(system: &str) -> bool {
    let is_toml = system.to_ascii_lowercase().ends_with(".toml");
    is_toml && !system.starts_with("maelstrom:") || Shipped::named(system).is_some()
}

/// Reads a description.
///
/// # Errors
/// What is wrong with the file, and where.
pub(super) fn read(file: &str) -> Result<Described, String> {
    if let Some(shipped) = Shipped::named(file) {
        return Ok(shipped.described());
    }
    let text = std::fs::read_to_string(file).map_err(|error| {
        format!("cannot read `{file}`: {error} (hint: `rafture init {file}` writes an example)")
    })?;
    let folder = Path::new(file).parent().map(Path::to_owned).unwrap_or_default();
    let description = Description::parse(&text, &folder).map_err(|error| format!("{file}:{error}"))?;
    Ok(Described::new(file, description))
}

impl Described {
    fn new(name: &str, description: Description) -> Described {
        Described {
            name: name.to_owned(),
            summary: "a program that a file describes",
            description: Arc::new(description),
            layout: Mutex::default(),
            founders: AtomicUsize::new(usize::MAX),
            steps: tokio::sync::Mutex::default(),
            accepting: Arc::default(),
            latest: Mutex::default(),
            kept: Mutex::default(),
        }
    }

    /// The cluster of a node, and its number there.
    fn place(&self, node: &NodeLayout) -> (Arc<Layout>, usize) {
        let layout = self.layout.lock().expect("no panic with the lock").clone();
        let found = layout
            .and_then(|all| all.nodes.iter().position(|one| one.client == node.client).map(|at| (all, at)));
        found.unwrap_or_else(|| (Arc::new(Layout { nodes: vec![node.clone()] }), 0))
    }

    fn new_sampler(&self, layout: &Arc<Layout>, node: usize) -> StatusSampler {
        let latest = Arc::clone(self.latest.lock().expect("no panic with the lock").entry(node).or_default());
        StatusSampler::new(Asker::new(&self.description, layout, node), latest)
    }

    /// One sample. Callers wait less long than a costly question may take. So it goes on without them, and its answer serves the next.
    async fn sample(&self, layout: &Arc<Layout>, node: usize) -> Result<Sample, String> {
        let mut sampler = self.new_sampler(layout, node);
        if !sampler.is_costly() {
            return sampler.sample().await;
        }
        let kept = {
            let mut all = self.kept.lock().expect("no panic with the lock");
            Arc::clone(all.entry((Handle::current().id(), node)).or_insert_with(|| Arc::new(sampler.into())))
        };
        let asking = tokio::spawn(async move {
            let mut sampler = kept.lock().await;
            if let Some(answer) = sampler.recent() {
                return answer;
            }
            let answer = timeout(COSTLY_TIMEOUT, sampler.sample()).await;
            let answer = answer.unwrap_or_else(|_| Err(format!("no answer within {COSTLY_TIMEOUT:?}")));
            sampler.remember(&answer);
            answer
        });
        asking.await.map_err(|error| error.to_string())?
    }

    /// The status of a node that is ready, and why the node does not count as the leader, if that is known.
    async fn ask(&self, node: &NodeLayout) -> io::Result<(Status, Option<String>)> {
        let (description, (layout, number)) = (&*self.description, self.place(node));
        let has_question = description.status_question().is_some();
        let sample = if has_question {
            self.sample(&layout, number).await.map_err(io::Error::other)?
        } else if description.status.is_some() {
            // A node may be ready before its log has a status.
            self.sample(&layout, number).await.unwrap_or_default()
        } else {
            Sample::default()
        };
        let needs_client = !has_question && !self.accepting.was_heard(number)
            || description.leader.is_some()
            || description.client == Speaks::Etcd;
        let (mut status, why) = if needs_client { self.ask_as_client(node).await? } else { (READY, None) };
        if description.status.as_ref().is_some_and(status::StatusDescription::has_role) {
            status.leads = sample.role == Some(Role::Leader);
        } else if self.leadership() == Leadership::Inferred && layout.nodes.len() > 1 {
            status = self.accepting.status(number);
        }
        status.term = sample.term.unwrap_or(status.term);
        status.progress = sample.last.or(sample.commit).or(sample.applied).unwrap_or(status.progress);
        Ok((status, why))
    }

    /// What `ready`, `[leader]` and the protocol of the clients say about a node.
    async fn ask_as_client(&self, node: &NodeLayout) -> io::Result<(Status, Option<String>)> {
        let Description { client, ready, leader, .. } = &*self.description;
        if *client == Speaks::Http || ready.is_some() || leader.is_some() {
            let answered = http::status(node, &self.description).await?;
            if *client != Speaks::Etcd || leader.is_some() {
                return Ok(answered);
            }
        }
        if *client == Speaks::Etcd {
            return etcd::status(node).await.map(|status| (status, None)).map_err(io::Error::other);
        }
        let connecting = TcpStream::connect(node.client).await;
        connecting.map_err(|error| io::Error::other(format!("no connection to {}: {error}", node.client)))?;
        Ok((READY, None))
    }

    fn client_of(&self, protocol: impl Protocol + 'static, count: usize, route: Route) -> Box<dyn Client> {
        if self.leadership() == Leadership::Reported {
            return client::new(protocol, count, route);
        }
        client::new(Watched { protocol, accepting: Arc::clone(&self.accepting) }, count, route)
    }
}

impl System for Described {
    fn name(&self) -> &str {
        &self.name
    }

    fn summary(&self) -> &'static str {
        self.summary
    }

    fn launch(&self, node: usize, layout: &Layout, settings: &Settings) -> Launch {
        *self.layout.lock().expect("no panic with the lock") = Some(Arc::new(layout.clone()));
        self.founders.store(self.description.founders(layout.nodes.len(), settings), Relaxed);
        self.description.launch(node, layout, settings)
    }

    fn status<'a>(&'a self, node: &'a NodeLayout, limit: Duration) -> Boxed<'a, Option<Status>> {
        Box::pin(async move { timeout(limit, self.ask(node)).await.ok()?.ok().map(|(status, _)| status) })
    }

    fn client(&self, layout: Arc<Layout>, route: Route) -> Box<dyn Client> {
        let (count, description) = (layout.nodes.len(), &self.description);
        match description.client {
            Speaks::Http => self.client_of(HttpProtocol::new(layout, description, false), count, route),
            Speaks::Resp => {
                let dialect = &description.resp;
                let greeting =
                    if matches!(route, Route::Fixed(_)) { &dialect.follower_reads[..] } else { &[] };
                self.client_of(rafture::RespProtocol::new(layout, dialect, greeting), count, route)
            }
            Speaks::Exec => {
                self.client_of(ExecProtocol::new(&layout, description, &description.exec), count, route)
            }
            Speaks::Etcd => etcd::new().client(layout, route),
        }
    }

    fn supports(&self, operation: &Operation) -> bool {
        match self.description.client {
            Speaks::Http => self.description.http.get(operation.f).is_some_and(|request| {
                // Otherwise the program would not learn the keys.
                !answers::is_transaction(operation) || request.mentions("{value}")
            }),
            Speaks::Exec => {
                let known = self.description.operations.as_ref();
                // Sets and counters have a `read`, too, but also other operations.
                bodies::request(operation).is_some()
                    && known.is_none_or(|known| known.iter().any(|f| f == operation.f))
            }
            Speaks::Resp => {
                node_commands::supports(operation)
                    && (!operation.is_repeatable || self.description.resp.session.is_some())
            }
            Speaks::Etcd => etcd::new().supports(operation),
        }
    }

    fn complaint<'a>(&'a self, node: &'a NodeLayout) -> Boxed<'a, Option<String>> {
        Box::pin(
            async move { self.ask(node).await.map_or_else(|error| Some(error.to_string()), |(_, why)| why) },
        )
    }

    fn missing_connection(&self, nodes: usize) -> Option<String> {
        let start = &self.description.start;
        let steps = start.before_cluster.iter().chain(&start.after_cluster).chain(&start.after_node);
        let mut texts = self.description.texts().cloned().chain(steps.flat_map(question::Question::texts));
        let knows_others = texts.any(|text| Description::names_others(&text) || text.contains("{first-"))
            || start.founders.is_some()
            || !start.after_node.is_empty();
        (nodes > 1 && !knows_others).then(|| {
            format!(
                "the {nodes} nodes of `{}` do not know each other (hint: --nodes 1, or tell them with `{{others}}` or `{{members}}`)",
                self.name
            )
        })
    }

    fn takes_program(&self) -> bool {
        true
    }

    fn client_command(&self) -> &[String] {
        &self.description.exec
    }

    fn needs_few_clients(&self) -> bool {
        self.description.few_clients || !self.description.exec.is_empty()
    }

    fn leadership(&self) -> Leadership {
        if self.description.reports_leader() { Leadership::Reported } else { Leadership::Inferred }
    }

    fn forgets_when_killed(&self) -> bool {
        !self.description.node.keeps_data
    }

    fn missing_requirement(&self) -> Option<String> {
        let description = &self.description;
        let asked = description.questions().into_iter().filter_map(|(_, question)| question.command.first());
        let is_missing = |program: &&String| {
            let path = Path::new(program);
            !program.contains('{')
                && if program.contains('/') { !path.is_file() } else { find_program(path).is_none() }
        };
        let program = description
            .program()
            .into_iter()
            .chain(description.exec.first())
            .chain(asked)
            .find(is_missing)?;
        Some(match &description.install {
            Some(hint) => format!("there is no program `{program}` (hint: {hint})"),
            None if program.contains('/') => format!("there is no program `{program}`"),
            None => format!("there is no program `{program}` (hint: apt-get install {program})"),
        })
    }

    fn before_start<'a>(&'a self, layout: &'a Layout) -> Boxed<'a, Result<(), String>> {
        Box::pin(self.run_steps_before(layout))
    }

    fn wait_for_node<'a>(&'a self, layout: &'a Layout, node: usize) -> Boxed<'a, ()> {
        Box::pin(async move {
            if !self.description.start.one_by_one {
                return;
            }
            loop {
                let is_ready = match &self.description.start.ready {
                    Some(ready) => self.carry_out(ready, question::At::Node, node, layout).await.is_ok(),
                    None => self.ask(&layout.nodes[node]).await.is_ok(),
                };
                if is_ready {
                    return;
                }
                sleep(START_INTERVAL).await;
            }
        })
    }

    fn start_timeout(&self) -> Duration {
        self.description.start.timeout.map_or(super::START_TIMEOUT, |Time(limit)| limit)
    }

    fn prepare<'a>(&'a self, layout: &'a Layout) -> Boxed<'a, Result<(), String>> {
        Box::pin(async move {
            let prepared = self.run_steps_after(layout).await;
            if prepared.is_err() {
                // Nodes that start need the processor more than the next attempt does.
                sleep(START_INTERVAL).await;
            }
            prepared
        })
    }

    fn usual_run(&self) -> &'static str {
        /// Each text is kept once, however often its file is read.
        static KEPT: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
        let (mut kept, flags) =
            (KEPT.lock().expect("no panic with the lock"), self.description.flags.as_str());
        let flags = kept.get(flags).copied().unwrap_or_else(|| flags.to_owned().leak());
        kept.insert(flags);
        flags
    }

    fn version(&self) -> Option<String> {
        let (program, arguments) = self.description.version.split_first()?;
        let output = Command::new(program).args(arguments).stdin(Stdio::null()).output().ok()?;
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        text.lines().find(|line| output.status.success() && !line.is_empty()).map(str::to_owned)
    }

    fn supports_proxies(&self) -> bool {
        self.description.node.proxies
    }

    fn warnings(&self) -> Vec<String> {
        self.description.warnings.iter().map(|warning| format!("{}:{warning}", self.name)).collect()
    }

    fn avoided_faults(&self) -> &[String] {
        &self.description.avoid_faults
    }

    fn has_strict_disk(&self) -> bool {
        self.description.node.strict_disk
    }

    fn fatal_line(&self, folder: &Path) -> Option<String> {
        log_status::first_match(&self.description.fatal, folder)
    }

    fn admin_commands(&self) -> &'static [AdminCommand] {
        self.description.commands.described()
    }

    fn administer<'a>(
        &'a self,
        command: AdminCommand,
        node: usize,
        layout: &'a Layout,
    ) -> Boxed<'a, Result<String, String>> {
        Box::pin(async move {
            let question =
                self.description.commands.get(command).ok_or("the description has no such command")?;
            self.carry_out(question, admin::usual_receiver(command), node, layout).await
        })
    }

    fn adds_running_nodes(&self) -> bool {
        self.description.commands.add_needs_running_node
    }

    fn sampler(&self, layout: Arc<Layout>, node: usize) -> Option<Box<dyn Sampler>> {
        self.description.status.as_ref()?;
        Some(Box::new(self.new_sampler(&layout, node)))
    }

    fn promises(&self) -> Promises {
        let promises = self.description.promises.clone();
        if self.description.status.as_ref().is_none_or(|status| status.log.is_none()) {
            return promises;
        }
        // A line is from one moment, but that moment may be long ago. These checks need to know how a node is now.
        let need_the_present =
            [Promise::Durable, Promise::Members, Promise::CatchUp, Promise::PreVote, Promise::CheckQuorum];
        promises.without(&need_the_present).with(&[Promise::AtomicStatus])
    }

    fn election_timeout(&self, asked: Duration) -> Option<Duration> {
        let is_passed_on = self.description.texts().any(|text| text.contains("{election-max-ms}"));
        let stated = self.description.election_timeout.map(|Time(longest)| longest);
        // The shortest timeout of the run is not known here. It is usually half of the longest.
        let described =
            self.description.timing.as_ref().map(|timing| timing.nearest(asked / 2).election_timeout.1);
        stated.max(described).or(is_passed_on.then_some(asked))
    }

    fn timing_config(&self, timing: &Timing) -> Result<TimingConfig, String> {
        let missing =
            || format!("`{}` has no `[timing]`, which says how to set its election timeout", self.name);
        self.description.timing.as_ref().ok_or_else(missing)?.config(&self.name, timing)
    }

    fn default_timing(&self) -> Option<Timing> {
        self.description.timing.as_ref()?.default()
    }

    fn timing_limits(&self) -> Option<TimingLimits> {
        Some(self.description.timing.as_ref()?.limits())
    }

    fn local_reader(&self, layout: Arc<Layout>, node: usize) -> Option<Box<dyn Client>> {
        let description = &self.description;
        match description.client {
            _ if !description.has_local_reads() => None,
            Speaks::Http => Some(client::only_at(HttpProtocol::new(layout, description, true), node)),
            Speaks::Resp => {
                let dialect = &description.resp;
                Some(client::only_at(rafture::RespProtocol::new(layout, dialect, &dialect.local_reads), node))
            }
            Speaks::Exec => {
                Some(client::only_at(ExecProtocol::new(&layout, description, &description.local_exec), node))
            }
            Speaks::Etcd => None,
        }
    }

    fn writes_traces(&self) -> bool {
        self.description.texts().any(|text| text.contains(placeholders::TRACE))
    }
}

/// The status of a node that is ready, if nobody knows who leads.
const READY: Status = Status { term: 1, leads: true, progress: 0 };

/// Values by name.
type Texts = BTreeMap<String, String>;

#[cfg(test)]
mod tests {
    //! What the tests of the other modules share.

    use std::net::SocketAddr;

    use super::*;

    #[track_caller]
    pub(super) fn described(text: &str) -> Arc<Description> {
        Arc::new(Description::parse(text, Path::new("")).expect("a description"))
    }

    /// Nodes that do not run.
    pub(super) fn layout(nodes: u16) -> Layout {
        let address = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let node = |number| NodeLayout {
            name: format!("n{number}"),
            client: address(7000 + number),
            peer: address(8000 + number),
            peers: (8001..=8000 + nodes).map(address).collect(),
            folder: format!("/nodes/n{number}").into(),
        };
        Layout { nodes: (1..=nodes).map(node).collect() }
    }

    pub(super) fn settings(seed: u64) -> Settings {
        Settings {
            rafture: "rafture".into(),
            election_timeout: (Duration::from_millis(150), Duration::from_millis(300)),
            heartbeat: Duration::from_millis(50),
            pre_vote: None,
            seed,
            defect: None,
            workload: "register".into(),
            traced: true,
            changes_members: false,
            joins: false,
            restarts: None,
            is_emulated: false,
            varies: true,
            has_correct_clocks: true,
            audits_disks: false,
            has_late_messages: false,
        }
    }
}
