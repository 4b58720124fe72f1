//! What a description does to a running cluster beyond the trait `System`: the steps after a restart, and its own faults.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use rafture_checker::samples::{Promise, Promises};
use tokio::time::{sleep, timeout};

use super::admin::Admin;
pub use super::file::Affects;
use super::file::expression::shown;
pub use super::file::facts::{LogFacts, NodeFact};
use super::file::probe::Probe;
use super::file::values::Time;
use super::groups::Subject;
use super::plan::{Clients, Plan, logs};
use super::system::plan_of;
use crate::systems::guarantees::Guarantees;
use crate::systems::{AdminCommand, Layout, System};

/// How often it looks for restarts, and repeats a step that fails.
const INTERVAL: Duration = Duration::from_millis(100);
/// How long a request of a fault may take by default. It is longer than the usual pauses: a paused node could carry out a request that was
/// given up after its undo.
const FAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// A fault that a description defines.
#[derive(Debug)]
pub struct DescribedFault {
    pub name: String,
    pub target: Option<String>,
    pub affects: Affects,
    /// Its requests, in a few words each.
    pub apply: String,
    pub proof: Option<String>,
    pub undo: Option<String>,
}

/// A request of such a fault.
#[derive(Debug, Clone, Copy)]
pub enum FaultStep {
    Apply,
    Prove,
    Undo,
}

/// The faults in the description of a system. Other systems have none.
pub fn faults(system: &dyn System) -> Vec<DescribedFault> {
    let Some(plan) = plan_of(system) else { return Vec::new() };
    let all = plan.file.faults.iter().map(|(name, fault)| DescribedFault {
        name: name.clone(),
        target: fault.target.clone(),
        affects: fault.affects,
        apply: fault.apply.to_string(),
        proof: fault.proof.as_ref().map(Probe::to_string),
        undo: fault.undo.as_ref().map(Probe::to_string),
    });
    all.collect()
}

/// `None` if the system is no description.
pub(crate) fn guarantees(system: &dyn System) -> Option<Guarantees> {
    let file = &plan_of(system)?.file;
    let options = file.options.iter().flat_map(|(name, option)| {
        option.gives_up.iter().map(move |(value, what)| (format!("{name}={value}"), *what))
    });
    Some(Guarantees {
        options: options.collect(),
        cluster_sizes: match &file.cluster_sizes[..] {
            [] => file.sizes.iter().map(|(size, _)| *size).collect(),
            sizes => sizes.to_vec(),
        },
        ..Guarantees::default()
    })
}

/// Each kind of line in the logs of this folder that a correct node never writes, with the lines after it.
pub fn fatal_lines(system: &dyn System, folder: &Path) -> Vec<Vec<String>> {
    match plan_of(system) {
        Some(plan) => logs::matches(&plan.file.fatal, folder),
        None => Vec::from_iter(system.fatal_line(folder).map(|line| vec![line])),
    }
}

/// The lines in the logs of a system that prove situations.
pub fn log_facts(system: &dyn System) -> LogFacts {
    plan_of(system).map_or_else(|| LogFacts::built_in(system.name()), |plan| plan.file.facts.clone())
}

/// The lists of `[settings]` in the description of a system. `--option` can fix each to one of its values.
pub(crate) fn settings(system: &dyn System) -> Vec<(String, Vec<String>)> {
    let Some(plan) = plan_of(system) else { return Vec::new() };
    plan.file
        .settings
        .lists()
        .map(|(_, name, values)| (name.into(), values.iter().map(shown).collect()))
        .collect()
}

/// Whether one request of a description would have to serve both a counter and a set.
pub fn has_ambiguous_add(system: &dyn System) -> bool {
    plan_of(system)
        .is_some_and(|plan| matches!(&plan.clients, Clients::Http(requests) if requests.contains_key("add")))
}

/// The promises that the description of a system turns on by name, for the system or for a table of groups.
pub fn asked_promises(system: &dyn System) -> Vec<Promise> {
    let Some(plan) = plan_of(system) else { return Vec::new() };
    let of_groups = plan.file.groups.0.iter().filter_map(|(_, table)| table.promises.as_ref());
    of_groups.chain([&plan.file.promises]).flat_map(Promises::asked).collect()
}

/// Whether a description has a kind or a table of groups with this name, and no client goes to its nodes.
pub fn lacks_clients(system: &dyn System, scope: &str) -> bool {
    let Some(plan) = plan_of(system) else { return false };
    let (file, name) = (&plan.file, scope.split('/').next().unwrap_or(scope));
    let of_table = file
        .groups
        .0
        .iter()
        .position(|(table, _)| table == name)
        .map(|table| file.setup(file.kind_of_table(table)));
    of_table.or(file.setups().find(|setup| setup.name == name)).is_some_and(|setup| !setup.has_clients)
}

/// The patterns of `logs` in the description of a system.
pub fn log_files(system: &dyn System) -> Vec<String> {
    plan_of(system).map(|plan| plan.file.logs.clone()).unwrap_or_default()
}

/// Why a dead thread with one of these texts is no violation, if the description says so.
pub fn harmless(system: &dyn System, texts: &[&str]) -> Option<String> {
    let all = &plan_of(system)?.file.harmless;
    all.iter().find(|one| texts.iter().any(|text| one.pattern.0.is_match(text))).map(|one| one.reason.clone())
}

/// How the shared client process of a system has failed, or an expression of an own workload, or which response was too large.
pub fn client_failure(system: &dyn System) -> Option<String> {
    let plan = plan_of(system)?;
    plan.processes
        .failure()
        .or_else(|| plan.mistake.get().cloned())
        .or_else(|| plan.limits().exceeded().cloned())
}

/// Waits for such a failure.
pub async fn await_client_failure(system: &dyn System) -> String {
    if plan_of(system).is_none() {
        return std::future::pending().await;
    }
    loop {
        match client_failure(system) {
            Some(failure) => return failure,
            None => sleep(INTERVAL).await,
        }
    }
}

/// Whether a run makes certificates for a system. They are files on this machine.
pub fn has_certificates(system: &dyn System) -> bool {
    plan_of(system).is_some_and(|plan| plan.file.tls.is_some())
}

/// The operator of one described cluster.
pub struct Operator {
    plan: Arc<Plan>,
    system: Arc<dyn System>,
    layout: Arc<Layout>,
    life: Box<dyn Fn(usize) -> Option<u64> + Send + Sync>,
    /// By node: the latest life for which steps were sent, and what they have got unless they are done.
    steps: Mutex<BTreeMap<usize, (u64, Option<String>)>>,
}

impl Operator {
    /// For a cluster that has just finished its first start. `None` if the system is no description.
    ///
    /// `life` gives another number after each start of a node, and `None` while the node is down.
    pub fn new(
        system: &Arc<dyn System>,
        layout: &Arc<Layout>,
        life: impl Fn(usize) -> Option<u64> + Send + Sync + 'static,
    ) -> Option<Arc<Operator>> {
        let done = (0..layout.nodes.len()).filter_map(|node| Some((node, (life(node)?, None))));
        let (plan, steps) = (plan_of(&**system)?, Mutex::new(done.collect()));
        let (system, layout) = (Arc::clone(system), Arc::clone(layout));
        Some(Arc::new(Operator { plan, system, layout, life: Box::new(life), steps }))
    }

    /// Takes the steps of `start.after-each-start` whenever a node has started again. If there are any, it never ends.
    pub async fn follow_restarts(self: Arc<Self>) {
        let nodes = (0..self.layout.nodes.len()).filter(|&node| !self.steps_of(node).is_empty());
        join_all(nodes.map(|node| self.follow(node))).await;
    }

    fn steps_of(&self, node: usize) -> &[Probe] {
        self.plan.file.setup_at(node, self.layout.nodes.len()).after_each_start
    }

    /// A sentence if a node runs, and has not finished these steps.
    pub fn unfinished(&self, node: usize) -> Option<String> {
        let life = (self.life)(node).filter(|_| !self.steps_of(node).is_empty())?;
        let got = match self.steps.lock().expect("no panic with the lock").get(&node) {
            Some((latest, got)) if *latest == life => got.clone()?,
            _ => format!("{} has not answered", self.layout.nodes[node].name),
        };
        Some(format!("`start.after-each-start` has not succeeded since the restart: {got}"))
    }

    /// Sends a request of a fault once.
    ///
    /// # Errors
    /// What the request has got.
    pub async fn execute(
        &self,
        name: &str,
        step: FaultStep,
        node: usize,
        group: Option<&Subject>,
    ) -> Result<String, String> {
        let probe = self.plan.file.faults.get(name).and_then(|fault| match step {
            FaultStep::Apply => Some(&fault.apply),
            FaultStep::Prove => fault.proof.as_ref(),
            FaultStep::Undo => fault.undo.as_ref(),
        });
        let probe = probe.ok_or_else(|| format!("the description has no `faults.{name}`"))?;
        self.send(probe, node, group, FAULT_TIMEOUT).await
    }

    /// Sends one of `[commands]` about a node in a group.
    ///
    /// # Errors
    /// What the request has got.
    pub async fn command(
        &self,
        command: AdminCommand,
        node: usize,
        group: &Subject,
    ) -> Result<String, String> {
        let probe = self.plan.file.commands.get(command).ok_or("the description has no such command")?;
        self.send(probe, node, Some(group), FAULT_TIMEOUT).await
    }

    async fn follow(&self, node: usize) {
        loop {
            sleep(INTERVAL).await;
            let Some(life) = (self.life)(node).filter(|_| self.unfinished(node).is_some()) else { continue };
            // The next process needs all steps again.
            let ended = async {
                while (self.life)(node) == Some(life) {
                    sleep(INTERVAL).await;
                }
            };
            tokio::select! {
                () = self.take_steps(node, life) => {}
                () = ended => {}
            }
        }
    }

    async fn take_steps(&self, node: usize, life: u64) {
        let note = |got| self.steps.lock().expect("no panic with the lock").insert(node, (life, got));
        for step in self.steps_of(node).iter().filter(|step| self.plan.is_due(step, node, &self.layout)) {
            while let Err(error) = self.send(step, node, None, self.system.start_timeout()).await {
                note(Some(error));
                sleep(INTERVAL).await;
            }
        }
        note(None);
    }

    /// `limit` counts if the probe has no `timeout`.
    async fn send(
        &self,
        probe: &Probe,
        node: usize,
        group: Option<&Subject>,
        limit: Duration,
    ) -> Result<String, String> {
        let admin =
            Admin { plan: &self.plan, layout: Arc::clone(&self.layout), system: &*self.system, group };
        let limit = probe.timeout.map_or(limit, |Time(own)| own);
        let late =
            |_| Err(format!("{}: `{probe}` got no answer within {limit:?}", self.layout.nodes[node].name));
        timeout(limit, admin.send(probe, node)).await.unwrap_or_else(late)
    }
}
