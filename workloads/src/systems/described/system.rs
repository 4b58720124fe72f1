//! A description as a [`System`]. Its methods read the plan, or pass the call on to one capability.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rafture_checker::samples::Promises;
use rafture_checker::trace::Role;
use tokio::time::{Instant, sleep, timeout};

use super::admin::{Admin, Steps};
use super::clients::exec::ExecProtocol;
use super::file::expression::shown;
use super::file::probe::Transport;
use super::file::status::GROUPS_MAX;
use super::file::values::Time;
use super::health::Health;
use super::plan::{Clients, Plan, logs};
use super::{clients, groups};
use crate::operation::Operation;
use crate::systems::timing::{Timing, TimingConfig, TimingLimits};
use crate::systems::{
    AdminCommand, Boxed, Client, Launch, Layout, Leadership, NodeLayout, Route, START_TIMEOUT, Sampler,
    Settings, Status, System, SystemOption,
};

/// How often a node is asked whether the next one can start.
const START_INTERVAL: Duration = Duration::from_millis(50);

/// What a description says. Only this crate can read it.
pub struct Description(pub(super) Arc<Plan>, pub(super) Arc<Health>);

/// The plan of a system, if it is a description.
pub(super) fn plan_of(system: &dyn System) -> Option<Arc<Plan>> {
    system.as_description().map(|description| description.0)
}

/// The trait wants texts that live for ever. Each is kept once, however often its file is read.
pub(super) fn leaked(text: &str) -> &'static str {
    static KEPT: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
    let mut kept = KEPT.lock().expect("no panic with the lock");
    let text = kept.get(text).copied().unwrap_or_else(|| text.to_owned().leak());
    kept.insert(text);
    text
}

/// A described program, and what is known about its cluster.
pub(crate) struct Described {
    name: String,
    pub(super) summary: &'static str,
    pub(super) plan: Arc<Plan>,
    pub(super) health: Arc<Health>,
    initial_members: AtomicUsize,
    steps: tokio::sync::Mutex<Steps>,
    /// What the steps of the start were waiting for, and when.
    pub(super) waiting: Mutex<Option<(String, Instant)>>,
    /// Whether the steps before the first node are done. One of them may build the client.
    pub(super) is_set_up: AtomicBool,
}

impl Described {
    pub(super) fn new(name: &str, plan: Plan) -> Described {
        let plan = Arc::new(plan);
        Described {
            name: name.into(),
            summary: "a program that a file describes",
            health: Arc::new(Health::new(&plan)),
            plan,
            initial_members: AtomicUsize::new(usize::MAX),
            steps: tokio::sync::Mutex::default(),
            waiting: Mutex::default(),
            is_set_up: false.into(),
        }
    }

    fn admin(&self, layout: &Layout) -> Admin<'_> {
        Admin { plan: &self.plan, layout: Arc::new(layout.clone()), system: self, group: None }
    }

    /// `start.ready` comes first, because a node may have no status until the others have started.
    async fn has_started(&self, layout: &Layout, node: usize) -> bool {
        match self.plan.file.setup_at(node, layout.nodes.len()).ready {
            Some(ready) => self.admin(layout).send(ready, node).await.is_ok(),
            None => self.health.ask(&layout.nodes[node]).await.is_ok(),
        }
    }

    /// Does what is left of the start of so many kinds, and of the whole cluster if these are all. The error says what is still missing.
    async fn finish_start(&self, layout: &Layout, kinds: usize) -> Result<(), String> {
        let (file, admin) = (&self.plan.file, self.admin(layout));
        let finishing = async {
            admin
                .after_start(&mut *self.steps.lock().await, self.initial_members.load(Relaxed), kinds)
                .await?;
            for setup in file.setups().take(kinds).filter(|_| file.has_parts()) {
                for node in &layout.nodes[file.nodes_of(setup.number, layout.nodes.len())] {
                    self.health.ask(node).await.map_err(|why| format!("{}: {why}", node.name))?;
                }
            }
            if kinds < file.kinds.0.len() {
                return Ok(());
            }
            for table in 0..file.groups.0.len() {
                self.check_leaders(&admin.layout, table).await?;
            }
            clients::prepare(&self.plan, &admin.layout).await
        };
        let finished = finishing.await;
        *self.waiting.lock().expect("no panic with the lock") =
            finished.clone().err().map(|step| (step, Instant::now()));
        if finished.is_err() {
            // Nodes that start need the CPU more than the next attempt does.
            sleep(START_INTERVAL).await;
        }
        finished
    }

    /// An error unless a table has groups, and each of them has a leader.
    async fn check_leaders(&self, layout: &Arc<Layout>, table: usize) -> Result<(), String> {
        let ((name, status), mut are_led) = (&self.plan.file.groups.0[table], BTreeMap::new());
        for node in self.plan.file.nodes_of(self.plan.file.kind_of_table(table), layout.nodes.len()) {
            let replicas = self.health.replicas(layout, Some(table), node).await;
            for replica in replicas.map_err(|why| format!("{}: {why}", layout.nodes[node].name))?.iter() {
                let leads = status.role.is_none() || replica.sample.role == Some(Role::Leader);
                *are_led.entry(groups::name(name, replica.id.as_deref())).or_default() |= leads;
            }
        }
        match are_led.iter().find(|(_, is_led): &(_, &bool)| !**is_led) {
            _ if are_led.len() > GROUPS_MAX => {
                Err(format!("`groups.{name}` has more than {GROUPS_MAX} groups, which is the limit"))
            }
            Some((group, _)) => Err(format!("no node leads the group `{group}`")),
            None if are_led.is_empty() => Err(format!("no node reports a group of `groups.{name}`")),
            None => Ok(()),
        }
    }
}

impl System for Described {
    fn name(&self) -> &str {
        &self.name
    }

    fn summary(&self) -> &'static str {
        self.summary
    }

    fn as_description(&self) -> Option<Description> {
        Some(Description(Arc::clone(&self.plan), Arc::clone(&self.health)))
    }

    fn launch(&self, node: usize, layout: &Layout, settings: &Settings) -> Launch {
        *self.health.layout.lock().expect("no panic with the lock") = Some(Arc::new(layout.clone()));
        self.initial_members.store(self.plan.initial_members(layout.nodes.len(), settings), Relaxed);
        self.plan.launch(node, layout, settings)
    }

    fn status<'a>(&'a self, node: &'a NodeLayout, limit: Duration) -> Boxed<'a, Option<Status>> {
        Box::pin(async move { Some(timeout(limit, self.health.ask(node)).await.ok()?.ok()?.0) })
    }

    fn accepts_writes(&self, node: usize) -> bool {
        self.health.accepting.accepts(node) == Some(true)
    }

    fn client(&self, layout: Arc<Layout>, route: Route) -> Box<dyn Client> {
        clients::new(&self.plan, layout, route, &self.health.accepting, None)
    }

    fn supports(&self, operation: &Operation) -> bool {
        self.plan.clients.supports(operation)
    }

    fn complaint<'a>(&'a self, node: &'a NodeLayout) -> Boxed<'a, Option<String>> {
        Box::pin(async move { self.health.ask(node).await.map_or_else(Some, |(_, why)| why) })
    }

    fn missing_connection(&self, nodes: usize) -> Option<String> {
        let Some(mut sizes) =
            Some(self.plan.file.sizes.iter().map(|(size, _)| *size)).filter(|all| all.len() > 0)
        else {
            let hint = "--nodes 1, or tell them with `{others}` or `{members}`";
            return (nodes > 1 && !self.plan.connects_nodes()).then(|| {
                format!("the {nodes} nodes of `{}` do not know each other (hint: {hint})", self.name)
            });
        };
        let all = Vec::from_iter(sizes.clone().map(|size| size.to_string())).join(" or ");
        sizes.all(|size| size != nodes).then(|| {
            format!("the kinds of `{}` have {all} nodes, and not {nodes} (hint: leave out --nodes, or change a `count`)", self.name)
        })
    }

    fn takes_program(&self) -> bool {
        true
    }

    fn client_command(&self) -> &[String] {
        self.plan.client_command()
    }

    fn needs_few_clients(&self) -> bool {
        // After an outage, the handshakes of hundreds of new clients would all time out, again and again.
        let has_tls = self.plan.file.tls.iter().flat_map(|tls| &tls.ports).any(|port| port == "client");
        self.plan.file.few_clients
            || has_tls
            || matches!(self.plan.clients, Clients::Exec { .. } | Clients::Sql(_))
    }

    fn leadership(&self) -> Leadership {
        if self.plan.reports_leader() { Leadership::Reported } else { Leadership::Inferred }
    }

    fn forgets_when_killed(&self) -> bool {
        self.plan.file.node.keeps_data == Some(false)
    }

    fn missing_requirement(&self) -> Option<String> {
        self.plan.missing_program().or_else(|| self.plan.check_calls().err())
    }

    /// The controller's own client process starts beside that of the clients, so the first fault does not wait for it.
    fn accompany(&self, layout: Arc<Layout>) -> Boxed<'static, ()> {
        let plan = Arc::clone(&self.plan);
        Box::pin(async move {
            let during_run = plan
                .file
                .probes()
                .filter(|(place, _)| place.key[0] != "start" || place.key[1] == "after-each-start")
                .map(|(_, probe)| probe);
            let has_messages = during_run
                .chain(plan.file.status_probe())
                .any(|probe| matches!(probe.transport, Transport::Message(_)));
            if plan.file.one_process && has_messages {
                // A step may build the program first.
                while plan.processes.is_empty() {
                    sleep(START_INTERVAL / 10).await;
                }
                ExecProtocol::new(&layout, &plan, plan.client_command()).start_shared();
            }
        })
    }

    fn before_start<'a>(&'a self, layout: &'a Layout) -> Boxed<'a, Result<(), String>> {
        Box::pin(async move {
            self.admin(layout).before_start(&mut *self.steps.lock().await).await?;
            self.is_set_up.store(true, Relaxed);
            Ok(())
        })
    }

    fn wait_for_node<'a>(&'a self, layout: &'a Layout, node: usize) -> Boxed<'a, ()> {
        Box::pin(async move {
            let (file, size) = (&self.plan.file, layout.nodes.len());
            let setup = file.setup_at(node, size);
            while setup.one_by_one && !self.has_started(layout, node).await {
                sleep(START_INTERVAL).await;
            }
            let ends_kind = node + 1 < size && file.nodes_of(setup.number, size).end == node + 1;
            while ends_kind && self.finish_start(layout, setup.number + 1).await.is_err() {}
        })
    }

    fn start_timeout(&self) -> Duration {
        self.plan.file.start.timeout.map_or(START_TIMEOUT, |Time(limit)| limit)
    }

    fn prepare<'a>(&'a self, layout: &'a Layout) -> Boxed<'a, Result<(), String>> {
        Box::pin(self.finish_start(layout, usize::MAX))
    }

    fn usual_run(&self) -> &'static str {
        leaked(&self.plan.file.flags)
    }

    fn options(&self) -> &'static [SystemOption] {
        static KEPT: Mutex<BTreeMap<String, &[SystemOption]>> = Mutex::new(BTreeMap::new());
        let (mut kept, options) = (KEPT.lock().expect("no panic with the lock"), &self.plan.file.options);
        let all = options.iter().map(|(name, option)| SystemOption {
            name: leaked(name),
            values: Vec::from_iter(option.values.iter().map(|value| leaked(&shown(value)))).leak(),
            summary: leaked(&option.summary),
        });
        kept.entry(format!("{options:?}")).or_insert_with(|| Vec::from_iter(all).leak())
    }

    fn set_option(&mut self, name: &str, value: &str) {
        self.plan.set_option(name, value);
    }

    fn version(&self) -> Option<String> {
        let (program, arguments) = self.plan.file.version.split_first()?;
        let output = Command::new(program).args(arguments).stdin(Stdio::null()).output().ok()?;
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        text.lines().find(|line| output.status.success() && !line.is_empty()).map(str::to_owned)
    }

    fn supports_proxies(&self) -> bool {
        self.plan.file.node.proxies
    }

    fn avoided_faults(&self) -> &[String] {
        &self.plan.file.avoid_faults
    }

    fn has_strict_disk(&self) -> bool {
        self.plan.file.node.strict_disk
    }

    fn fatal_line(&self, folder: &Path) -> Option<String> {
        logs::matches(&self.plan.file.fatal, folder).into_iter().flatten().next()
    }

    fn admin_commands(&self) -> &'static [AdminCommand] {
        self.plan.file.commands.described()
    }

    fn administer<'a>(
        &'a self,
        command: AdminCommand,
        node: usize,
        layout: &'a Layout,
    ) -> Boxed<'a, Result<String, String>> {
        Box::pin(async move {
            let probe = self.plan.file.commands.get(command).ok_or("the description has no such command")?;
            self.admin(layout).send(probe, node).await
        })
    }

    fn adds_running_nodes(&self) -> bool {
        self.plan.file.commands.add_needs_running_node
    }

    fn sampler(&self, layout: Arc<Layout>, node: usize) -> Option<Box<dyn Sampler>> {
        let file = &self.plan.file;
        let table = file.tables_of(file.setup_at(node, layout.nodes.len()).number).last();
        file.status_of(table)?;
        Some(Box::new(self.health.sampler(&layout, table, node)))
    }

    fn promises(&self) -> Promises {
        self.plan.promises(None)
    }

    fn election_timeout(&self, asked: Duration) -> Option<Duration> {
        let is_passed_on = self.plan.passes_on("{election-max-ms}");
        let stated = self.plan.file.election_timeout.map(|Time(longest)| longest);
        // The shortest timeout of the run is not known here. It is usually half of the longest.
        let described =
            self.plan.file.timing.as_ref().map(|timing| timing.nearest(asked / 2).election_timeout.1);
        stated.max(described).or(is_passed_on.then_some(asked))
    }

    fn timing_config(&self, timing: &Timing) -> Result<TimingConfig, String> {
        let missing =
            || format!("`{}` has no `[timing]`, which says how to set its election timeout", self.name);
        self.plan.file.timing.as_ref().ok_or_else(missing)?.config(&self.name, timing)
    }

    fn default_timing(&self) -> Option<Timing> {
        self.plan.file.timing.as_ref()?.default()
    }

    fn timing_limits(&self) -> Option<TimingLimits> {
        Some(self.plan.file.timing.as_ref()?.limits())
    }

    fn local_reader(&self, layout: Arc<Layout>, node: usize) -> Option<Box<dyn Client>> {
        clients::local_reader(&self.plan, layout, node)
    }

    fn writes_traces(&self) -> bool {
        self.plan.passes_on("{trace-file}")
    }
}
