//! What a description does to a running cluster: the steps after a restart, and its own faults.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{sleep, timeout};

use super::admin::Admin;
pub use super::file::Affects;
pub use super::file::facts::{LogFacts, NodeFact};
use super::file::probe::Probe;
use super::file::values::Time;
use super::groups::Subject;
use super::plan::Plan;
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
        let (plan, steps) = (Arc::clone(&system.described()?.plan), Mutex::new(done.collect()));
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
            while let Err(error) = self.send(step, node, None, self.system.profile().start_timeout).await {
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
