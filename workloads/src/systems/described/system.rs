//! A description as a [`System`]. Its methods read the plan, or pass the call on to one capability. `profile` has its properties.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rafture_checker::trace::Role;
use tokio::time::{Instant, sleep, timeout};

use super::admin::{Admin, Steps};
use super::clients::exec::ExecProtocol;
use super::file::probe::Transport;
use super::file::status::GROUPS_MAX;
use super::file::values::Time;
use super::health::Health;
use super::plan::{Kept, Plan, logs};
use super::{clients, groups, profile};
use crate::operation::Operation;
use crate::systems::timing::{Timing, TimingConfig};
use crate::systems::{
    AdminCommand, Boxed, Client, Launch, Layout, NodeLayout, Options, Profile, Route, STATUS_TIMEOUT,
    Sampler, Settings, Status, System, leader, nats,
};

/// How often a node is asked whether the next one can start.
const START_INTERVAL: Duration = Duration::from_millis(50);

/// How often [`Described::await_client_failure`] looks.
const FAILURE_INTERVAL: Duration = Duration::from_millis(100);

/// A described program, and what is known about its cluster.
pub struct Described {
    profile: Profile,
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
    pub(super) fn new(name: &str, summary: &'static str, plan: Plan, options: &Options) -> Described {
        options.iter().for_each(|(option, value)| plan.set_option(option, value));
        let plan = Arc::new(plan);
        Described {
            profile: profile::of(name, summary, &plan),
            health: Arc::new(Health::new(&plan)),
            plan,
            initial_members: AtomicUsize::new(usize::MAX),
            steps: tokio::sync::Mutex::default(),
            waiting: Mutex::default(),
            is_set_up: false.into(),
        }
    }

    /// The first line that `version` prints.
    pub fn version(&self) -> Option<String> {
        let (program, arguments) = self.plan.file.version.split_first()?;
        let output = Command::new(program).args(arguments).stdin(Stdio::null()).output().ok()?;
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        text.lines().find(|line| output.status.success() && !line.is_empty()).map(str::to_owned)
    }

    /// Why the nodes of a cluster of this size would not work together, with a hint.
    pub fn missing_connection(&self, nodes: usize) -> Option<String> {
        let Some(mut sizes) =
            Some(self.plan.file.sizes.iter().map(|(size, _)| *size)).filter(|all| all.len() > 0)
        else {
            let hint = "--nodes 1, or tell them with `{others}` or `{members}`";
            return (nodes > 1 && !self.plan.connects_nodes()).then(|| {
                format!("the {nodes} nodes of `{}` do not know each other (hint: {hint})", self.profile.name)
            });
        };
        let all = Vec::from_iter(sizes.clone().map(|size| size.to_string())).join(" or ");
        sizes.all(|size| size != nodes).then(|| {
            format!("the kinds of `{}` have {all} nodes, and not {nodes} (hint: leave out --nodes, or change a `count`)", self.profile.name)
        })
    }

    /// Whether clients have seen that this node carries out writes. It decides among nodes that may all lead.
    pub(crate) fn accepts_writes(&self, node: usize) -> bool {
        self.health.accepting.accepts(node) == Some(true)
    }

    /// Does what a new cluster needs before its first node starts, such as a key that all nodes share.
    ///
    /// # Errors
    /// What a step has got.
    pub async fn before_start(&self, layout: &Layout) -> Result<(), String> {
        self.admin(layout).before_start(&mut *self.steps.lock().await).await?;
        self.is_set_up.store(true, Relaxed);
        Ok(())
    }

    /// What its steps have kept so far.
    pub fn kept(&self) -> Kept {
        self.plan.all_kept()
    }

    /// Takes the place of [`Described::before_start`] for a cluster that has the files of an earlier one.
    ///
    /// # Errors
    /// If the certificates are not among them.
    pub fn resume(&self, layout: &Arc<Layout>, kept: Kept) -> Result<(), String> {
        self.plan.continue_cluster(layout, kept)?;
        clients::start_processes(&self.plan, layout);
        self.is_set_up.store(true, Relaxed);
        Ok(())
    }

    /// Each kind of line in the logs of this folder that a correct node never writes, with the lines after it.
    pub fn fatal_lines(&self, folder: &Path) -> Vec<Vec<String>> {
        let Plan { file, .. } = &*self.plan;
        let known = file.built_in().and_then(|one| one.fatal_line(&self.plan.options_by_name(), folder));
        logs::matches(&file.fatal, folder).into_iter().chain(known.map(|line| vec![line])).collect()
    }

    /// Why a dead thread with one of these texts is no violation, if the description says so.
    pub fn harmless(&self, texts: &[&str]) -> Option<String> {
        let mut all = self.plan.file.harmless.iter();
        all.find(|one| texts.iter().any(|text| one.pattern.0.is_match(text))).map(|one| one.reason.clone())
    }

    /// Whether it has a kind or a table of groups with this name, and no client goes to its nodes.
    pub fn lacks_clients(&self, scope: &str) -> bool {
        let (file, name) = (&self.plan.file, scope.split('/').next().unwrap_or(scope));
        let table = file.groups.0.iter().position(|(table, _)| table == name);
        let of_table = table.map(|table| file.setup(file.kind_of_table(table)));
        of_table.or(file.setups().find(|setup| setup.name == name)).is_some_and(|setup| !setup.has_clients)
    }

    /// How its shared client process has failed, or an expression of an own workload, or which response was too large.
    pub fn client_failure(&self) -> Option<String> {
        let plan = &self.plan;
        plan.processes
            .failure()
            .or_else(|| plan.mistake.get().cloned())
            .or_else(|| plan.limits().exceeded().cloned())
    }

    /// Waits for such a failure.
    pub async fn await_client_failure(&self) -> String {
        loop {
            match self.client_failure() {
                Some(failure) => return failure,
                None => sleep(FAILURE_INTERVAL).await,
            }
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
    fn profile(&self) -> &Profile {
        &self.profile
    }

    fn described(&self) -> Option<&Described> {
        Some(self)
    }

    fn launch(&self, node: usize, layout: &Layout, settings: &Settings) -> Launch {
        *self.health.layout.lock().expect("no panic with the lock") = Some(Arc::new(layout.clone()));
        self.initial_members.store(self.plan.initial_members(layout.nodes.len(), settings), Relaxed);
        self.plan.launch(node, layout, settings)
    }

    fn status<'a>(&'a self, node: &'a NodeLayout, limit: Duration) -> Boxed<'a, Option<Status>> {
        Box::pin(async move { Some(timeout(limit, self.health.ask(node)).await.ok()?.ok()?.0) })
    }

    fn client(&self, layout: Arc<Layout>, route: Route) -> Box<dyn Client> {
        let nodes = self.plan.file.client_nodes(layout.nodes.len());
        clients::new(&self.plan, layout, (nodes, route), &self.health.accepting, None)
    }

    fn supports(&self, operation: &Operation) -> bool {
        self.plan.clients.supports(operation)
    }

    fn complaint<'a>(&'a self, node: &'a NodeLayout) -> Boxed<'a, Option<String>> {
        Box::pin(async move { self.health.ask(node).await.map_or_else(Some, |(_, why)| why) })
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

    fn prepare<'a>(&'a self, layout: &'a Layout) -> Boxed<'a, Result<(), String>> {
        Box::pin(self.finish_start(layout, usize::MAX))
    }

    fn administer<'a>(
        &'a self,
        command: AdminCommand,
        node: usize,
        layout: &'a Layout,
    ) -> Boxed<'a, Result<String, String>> {
        Box::pin(async move {
            if let Some(probe) = self.plan.file.commands.get(command) {
                return self.admin(layout).send(probe, node).await;
            }
            if !self.profile.admin_commands.contains(&command) {
                return Err("the description has no such command".into());
            }
            // The transfer of NATS is the only command that a built-in client has.
            let (asked, _) = leader(self, layout, STATUS_TIMEOUT).await.ok_or("no node leads")?;
            nats::transfer::transfer(&layout.nodes[asked], &layout.nodes[node].name).await
        })
    }

    fn sampler(&self, layout: Arc<Layout>, node: usize) -> Option<Box<dyn Sampler>> {
        let file = &self.plan.file;
        if let Some(built_in) = file.status_client() {
            return built_in.sampler(&layout.nodes[node]);
        }
        let table = file.tables_of(file.setup_at(node, layout.nodes.len()).number).last();
        file.status_of(table)?;
        Some(Box::new(self.health.sampler(&layout, table, node)))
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
        let missing = || {
            format!("`{}` has no `[timing]`, which says how to set its election timeout", self.profile.name)
        };
        self.plan.file.timing.as_ref().ok_or_else(missing)?.config(&self.profile.name, timing)
    }

    fn local_reader(&self, layout: Arc<Layout>, node: usize) -> Option<Box<dyn Client>> {
        clients::local_reader(&self.plan, layout, node)
    }
}
