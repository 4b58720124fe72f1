//! What follows the load, when all faults are healed: the proof of service, the roll call, the last reads, and the comparison of the copies.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use futures_util::future::maybe_done;
use rafture_checker::consistency::Consistency;
use rafture_checker::models::ModelKind;
use rafture_checker::raft::samples::Promise;
use rafture_nemesis::cluster::{Cluster, NodeState};
use rafture_reports::fault::parse_ledger;
use rafture_workloads::load::{self, Clients, Durability, Replicas, ServiceProof, WriteOnce};
use rafture_workloads::systems::System;
use rafture_workloads::workload::Workload;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::execution::Healing;
use super::live::{Live, unless};
use super::record::Record;
use super::roll_call::{Absent, return_time};
use super::verdict::{NO_RECOVERY, excusing_fault};
use super::{Arguments, RunPlan, observation, recovery};

/// The last reads are given up if none gets done for this long, or for `--serve-within` if that is longer.
const FINISH_TIMEOUT: Duration = Duration::from_secs(5);
/// The same if a key has used up that limit already.
const SHORT_TIMEOUT: Duration = Duration::from_secs(1);
/// The sweep over the keys of all groups ends if none gets service for this long, or for `--serve-within` if that is longer.
const SWEEP_TIMEOUT: Duration = Duration::from_secs(15);

/// What the last steps have shown. A part is missing if the run ended before its step.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Ending {
    pub(super) service: Option<ServiceProof>,
    /// The further keys of a cluster with groups that still lacked service after the last sweep.
    pub(super) unasked_keys: usize,
    /// The nodes that did not answer.
    pub(super) absent: Option<Vec<Absent>>,
    /// A sentence for each node that had not caught up.
    pub(super) behind: Vec<String>,
    pub(super) replicas: Option<Replicas>,
    pub(super) durability: Option<Durability>,
}

/// Whether a run writes keys once. It does not if it may have no such writes, or if their loss may be no violation.
pub(super) fn writes_once(
    arguments: &Arguments,
    system: &dyn System,
    workloads: &[Box<dyn Workload>],
) -> bool {
    // The keys of an own workload are numbered in the same range.
    if workloads.iter().any(|one| one.as_own().is_some()) {
        return false;
    }
    let models = || workloads.iter().map(|one| one.model());
    // The workloads of etcd's API must know each revision, and they turn on authentication.
    let is_strict =
        |model| model != ModelKind::Etcd && arguments.consistency_of(model) == Consistency::strongest(model);
    // A program of the user may know no other requests than those of its workload.
    let has_registers = !system.profile().has_described_responses
        || models().any(|model| matches!(model, ModelKind::Register | ModelKind::CasRegister));
    let is_allowed = recovery::allows_other_writes(arguments) && arguments.model.is_none();
    is_allowed && has_registers && models().all(is_strict) && WriteOnce::is_possible(system)
}

impl RunPlan {
    /// Whether `wait:log-file` is possible. It writes a key of its own too, and looks into the data folders on this machine.
    pub fn may_fill_log(&self, system: &dyn System) -> bool {
        let has_keys = |workloads: Vec<_>| writes_once(&self.arguments, system, &workloads);
        self.arguments.hosts.is_none() && self.arguments.workloads().is_ok_and(has_keys)
    }
}

impl Live<'_> {
    /// Takes all steps, unless the run is halted.
    pub(super) async fn last_steps(&self, clients: Clients, nodes: &mut Cluster, record: &mut Record) {
        let Some(healed_ns) = record.healed_ns else { return };
        let down = (0..nodes.len()).filter(|&node| nodes.state(node) == NodeState::Down);
        let down: Vec<String> = down.map(|node| nodes.name(node).to_owned()).collect();
        let steps = async {
            self.examine_cluster(clients, healed_ns, &down, &mut record.ending).await;
            self.checks.run_last().await;
        };
        self.looking_after(nodes, unless(self.halt.halted.clone(), steps)).await;
    }

    /// `down` are the nodes that have crashed.
    async fn examine_cluster(
        &self,
        mut clients: Clients,
        healed_ns: u64,
        down: &[String],
        ending: &mut Ending,
    ) {
        let Live { plan, system, layout, workloads, ref recorder, ref patience, ref progress, .. } = *self;
        // A cluster that has never served again has failed already. Its nodes would use up each further limit.
        if !recorder.has_served(healed_ns) {
            return;
        }
        progress.phase.set("asking for service on each key");
        ending.unasked_keys = self.sweep(&mut clients, healed_ns).await;
        let proof = ending.service.insert(self.prove_service(&mut clients, healed_ns).await);
        // The proof waits for only a few keys. If those have returned, the other keys that the sweep has missed get their turn.
        while ending.unasked_keys > 0 && proof.unserved.is_empty() {
            let before =
                std::mem::replace(&mut ending.unasked_keys, self.sweep(&mut clients, healed_ns).await);
            if !(1..before).contains(&ending.unasked_keys) {
                break;
            }
            *proof = self.prove_service(&mut clients, healed_ns).await;
        }
        clients.read_other_groups(system, layout, healed_ns, plan.arguments.longest_outage()).await;
        let keys = clients.into_keys();
        progress.phase.set("waiting for all nodes");
        if !self.roll_call.is_blind(proof) {
            ending.absent = Some(self.call_roll(healed_ns, down).await);
        }
        let is_present =
            |node: &usize| ending.absent.iter().flatten().all(|one| one.node != layout.nodes[*node].name);
        let present = Vec::from_iter((0..layout.nodes.len()).filter(is_present));
        progress.phase.set("last reads");
        load::finish(system, layout, workloads, recorder, keys.clone(), self.read_timeout(ending)).await;
        if let Some(observer) = &self.observer {
            ending.behind = observation::await_catching_up(observer, &present, plan, system, patience).await;
        }
        if let Some(groups) = self.groups.as_ref().filter(|_| plan.arguments.has_observer()) {
            observation::await_groups(groups, &present, plan, system, patience).await;
        }
        let is_whole = self.start.is_none_or(|start| start.absent.is_empty());
        if plan.arguments.has_observer() && system.profile().promises.has(Promise::State) && is_whole {
            let limit = 2 * plan.arguments.longest_outage();
            ending.replicas = load::compare_replicas(system, layout, workloads, keys, limit).await;
        }
    }

    /// Reads the keys that were written once. A run that ends at a wrong answer still needs them, to tell whether a write is lost.
    pub(super) async fn read_keys(
        &self,
        keys: Option<WriteOnce<'_>>,
        healing: &Healing,
        nodes: &mut Cluster,
        record: &mut Record,
    ) {
        let (halt, is_wrong) = (&self.halt, *self.halt.has_wrong_answer.borrow());
        let is_serving = record.healed_ns.is_none_or(|healed_ns| self.recorder.has_served(healed_ns));
        let is_disturbed = healing.result.is_err()
            || halt.shortage.borrow().is_some()
            || halt.client_failure.borrow().is_some();
        let Some(mut keys) = keys.filter(|_| is_serving && !is_disturbed && (is_wrong || !halt.is_set()))
        else {
            return;
        };
        self.progress.phase.set("looking for lost writes");
        let reading = async {
            if is_wrong {
                keys.add_keys().await;
            }
            keys.read(
                healing.calm_ns,
                self.plan.arguments.longest_outage(),
                self.read_timeout(&record.ending),
            )
            .await
        };
        record.ending.durability =
            self.looking_after(nodes, unless(halt.by_user.clone(), reading)).await.flatten();
    }

    /// Returns the number of keys that still lack service.
    async fn sweep(&self, clients: &mut Clients, healed_ns: u64) -> usize {
        let is_over = AtomicBool::new(false);
        let mut sweeping = clients.sweep(self.workloads, healed_ns, &is_over);
        loop {
            let since_ns = self.clock.now();
            match timeout(SWEEP_TIMEOUT.max(self.plan.arguments.longest_outage()), &mut sweeping).await {
                Ok(left) => return left,
                Err(_) => is_over.store(!self.recorder.has_served(since_ns), Relaxed),
            }
        }
    }

    async fn prove_service(&self, clients: &mut Clients, healed_ns: u64) -> ServiceProof {
        let is_over = AtomicBool::new(false);
        let mut proving =
            std::pin::pin!(maybe_done(clients.prove_service(self.workloads, healed_ns, &is_over)));
        self.patience.wait(NO_RECOVERY, self.plan.arguments.longest_outage(), proving.as_mut()).await;
        // The open operations still get their outcomes.
        is_over.store(true, Relaxed);
        proving.as_mut().await;
        proving.take_output().expect("it has ended")
    }

    /// It does not wait for the nodes that are `down`, or that a fault allows to stay away.
    async fn call_roll(&self, healed_ns: u64, down: &[String]) -> Vec<Absent> {
        let since_healing = Duration::from_nanos(self.clock.now() - healed_ns);
        let time = return_time(&self.plan.arguments, self.system, since_healing);
        // The verdict reads the ledger again, and reports it if that fails.
        let ledger = std::fs::read_to_string(self.folder.join("faults.jsonl")).unwrap_or_default();
        let faults = parse_ledger(&ledger).unwrap_or_default();
        let is_due =
            |node: &str| !down.iter().any(|one| one == node) && excusing_fault(node, &faults).is_none();
        self.roll_call
            .call(|node| if is_due(node) { time } else { Duration::ZERO }, self.clock, &self.patience)
            .await
    }

    /// How long reads may go without an answer.
    fn read_timeout(&self, ending: &Ending) -> Duration {
        match &ending.service {
            Some(proof) if !proof.unserved.is_empty() => SHORT_TIMEOUT,
            // A key that is silent for longer than the limit is a violation.
            _ => FINISH_TIMEOUT.max(self.plan.arguments.longest_outage() + SHORT_TIMEOUT),
        }
    }
}
