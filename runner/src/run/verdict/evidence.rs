//! Everything that the checkers judge: the record of a run, its files, and the limits that follow from its plan.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use rafture_checker::history::History;
use rafture_checker::raft::samples::Promise;
use rafture_reports::fault::{FaultSpan, LeaderChange};
use rafture_reports::store::RunFolder;
use rafture_workloads::systems::System;
use rafture_workloads::systems::maelstrom::MaelstromOptions;
use rafture_workloads::workload::Workload;

use super::observer::Observed;
use super::parts::Parts;
use crate::error::Error;
use crate::run::record::Record;
use crate::run::traces::{self, Traces};
use crate::run::{Arguments, RunPlan, cluster_admin, history, maelstrom, observation, proofs, seen_leaders};

/// The fault that changes clocks.
const CLOCK: &str = "clock";

/// A run whose cluster has stopped. It owns its data, so a test can change any part of it.
pub(in crate::run) struct Evidence {
    pub(in crate::run) arguments: Arguments,
    /// The folder of the run. The values of the history, the samples and the assertions are read from there.
    pub(in crate::run) folder: PathBuf,
    /// Its groups have moved to `parts`.
    pub(in crate::run) record: Record,
    pub(in crate::run) faults: Vec<FaultSpan>,
    /// Kinds of faults in the schedule.
    pub(super) fault_kinds: Vec<String>,
    pub(super) nodes: Vec<String>,
    /// If the cluster has kinds of nodes or groups, they say which nodes it needs.
    pub(in crate::run) parts: Option<Parts>,
    pub(super) workloads: Vec<Box<dyn Workload>>,
    /// How long the clients were to send operations.
    pub(super) planned: Duration,
    /// Whether the nodes are our own, whose protocol and files are known.
    pub(super) is_built_in: bool,
    pub(super) has_self_checks: bool,
    /// Whether a description says what the answers of the system mean.
    pub(super) is_described: bool,
    /// Whether a program of the user reads the answers of the system.
    pub(super) has_client_process: bool,
    /// The options of a program for Maelstrom. `None` for another system.
    pub(super) maelstrom: Option<MaelstromOptions>,
    /// What the nodes traced.
    pub(in crate::run) traces: Traces,
    /// Whether the traces are judged.
    pub(super) reads_traces: bool,
    /// The elections in the traces.
    pub(in crate::run) traced_leaders: Vec<LeaderChange>,
    /// The elections that were traced or seen.
    pub(in crate::run) leaders: Vec<LeaderChange>,
    /// How to judge the samples of the run, if it has any.
    pub(super) observed: Observed,
    /// How long the cluster may take until an operation succeeds, while a majority of nodes is healthy.
    pub(super) serve_within: Duration,
    /// How long one election and the return of the clients take at most, if that is known. Then shorter outages count, too.
    pub(super) usual_failover: Option<Duration>,
}

impl Evidence {
    /// The evidence of the run of `plan`, which has left `record` and the files in `folder`.
    pub(in crate::run) fn gather(
        plan: &RunPlan,
        system: &dyn System,
        folder: &RunFolder,
        mut record: Record,
    ) -> Result<Evidence, Error> {
        let arguments = &plan.arguments;
        let fault_kinds = BTreeSet::from_iter(plan.schedule.injected().map(|fault| fault.kind.to_string()));
        let traces = traces::of_run(folder.path(), arguments.nodes);
        let traced_leaders = traces::leader_changes(&traces, record.clock.start_ns());
        let timed_traces = Some(&traces).filter(|_| !fault_kinds.contains(CLOCK));
        record.visits = proofs::of_visits(&record, system, folder.path(), timed_traces);
        let restart = restart_allowance(arguments, system, &record);
        let observed = Observed {
            promises: system.profile().promises.clone(),
            command_time: cluster_admin::command_time(arguments, system),
            catch_up: observation::catch_up_limit(arguments, system)
                + 2 * longest_delay(&record)
                + overload_time(&record)
                + restart,
            election_timeout: arguments.election_timeout_of(system),
        };
        let usual_failover = usual_failover(plan, system, &record);
        let parts = record.groups.take().map(|groups| Parts::of(arguments, system, groups, &record));
        Ok(Evidence {
            arguments: arguments.clone(),
            folder: folder.path().to_owned(),
            record,
            faults: folder.faults()?,
            fault_kinds: Vec::from_iter(fault_kinds),
            nodes: traces::node_names(arguments.nodes),
            parts,
            workloads: arguments.workloads()?,
            planned: plan.time_limit(),
            is_built_in: system.profile().has_planted_bugs,
            has_self_checks: plan.has_self_checks(),
            is_described: system.profile().has_described_responses,
            has_client_process: !system.profile().client_command.is_empty(),
            maelstrom: maelstrom::options(arguments)?,
            traces,
            reads_traces: arguments.reads_traces(system),
            leaders: seen_leaders::shown(folder.path(), traced_leaders.clone()),
            traced_leaders,
            observed,
            serve_within: arguments.longest_outage() + restart,
            usual_failover,
        })
    }

    /// The name of a workload in the history. `None` if it is the only one.
    pub(super) fn part(&self, workload: &dyn Workload) -> Option<String> {
        (self.workloads.len() > 1).then(|| workload.name().to_owned())
    }

    /// Reads the history of a workload with all values. That takes much more memory than the record, and is not needed if the online
    /// check decided the history.
    pub(super) fn read_values(&self, workload: &dyn Workload) -> Result<History, Error> {
        let (file, part) = (self.folder.join("history.jsonl"), self.part(workload));
        history::read_values(&file, part.as_deref(), workload.as_own().is_some())
    }

    /// When the first fault began; the largest number if there was none.
    pub(super) fn first_fault_ns(&self) -> u64 {
        // A fault that was skipped has no time.
        self.faults.iter().map(|fault| fault.planned_ns).filter(|&ns| ns > 0).min().unwrap_or(u64::MAX)
    }

    /// For how long the clients were to be served before `end_ns`.
    pub(super) fn busy_ns(&self, end_ns: u64) -> u64 {
        let idle = self.record.idle.iter().map(|time| time.end.min(end_ns).saturating_sub(time.start));
        end_ns - idle.sum::<u64>()
    }

    /// When the schedule began: after the wait for the first write.
    pub(super) fn began_ns(&self) -> u64 {
        self.record.idle.first().map_or(0, |wait| wait.end)
    }

    /// Whether the cluster must serve although these nodes do not.
    pub(super) fn can_serve_without(&self, is_away: impl Fn(&String) -> bool) -> bool {
        let healthy = Vec::from_iter((0..self.nodes.len()).filter(|&node| !is_away(&self.nodes[node])));
        let Record { learners, history, .. } = &self.record;
        match &self.parts {
            // After the healing, a whole cluster must serve, whatever its last status says.
            Some(parts) => {
                healthy.len() == self.nodes.len() || parts.groups.can_serve(None, &healthy) == Ok(true)
            }
            None => learners.is_majority(&self.nodes, history.last_event_ns(), &|node| !is_away(node)),
        }
    }

    /// Where clocks were changed, the times in the traces and logs mean nothing.
    pub(super) fn has_correct_clocks(&self) -> bool {
        !self.fault_kinds.iter().any(|kind| kind == CLOCK)
    }

    /// Nodes that lost synced data to a fault. That such data is missing is not a violation of the node.
    pub(super) fn forgetful(&self) -> BTreeSet<String> {
        let losses = self.faults.iter().filter(|fault| fault.loses_synced_data);
        losses.flat_map(|fault| fault.nodes.clone()).collect()
    }
}

/// A majority is not healthy while it is still starting. A limit that the user has set includes that time, and a
/// system that promises a quick recovery gets none.
fn restart_allowance(arguments: &Arguments, system: &dyn System, record: &Record) -> Duration {
    let has_limit = arguments.serve_within.is_some() || system.profile().promises.has(Promise::QuickRecovery);
    if has_limit { Duration::ZERO } else { record.downtime.allowance() }
}

/// How long one election and the return of the clients take at most, with the longest delays that this machine had.
fn usual_failover(plan: &RunPlan, system: &dyn System, record: &Record) -> Option<Duration> {
    let clients = plan.arguments.operation_timeout.map_or(Duration::ZERO, |timeout| timeout.0);
    let Arguments { hosts, serve_within, .. } = &plan.arguments;
    let is_quick =
        system.profile().promises.has(Promise::QuickRecovery) && hosts.is_none() && serve_within.is_none();
    record
        .machine
        .longest_sync()
        .and(record.machine.lateness)
        .filter(|_| is_quick && record.groups.is_none() && !plan.schedule.faults.is_empty())?;
    Some(plan.arguments.election_timeout_of(system)? + longest_delay(record) + clients)
}

/// The longest time for which this machine or its disk stood still, as far as that was measured.
fn longest_delay(record: &Record) -> Duration {
    let lateness = record.machine.lateness.map(|lateness| Duration::from_secs_f64(lateness.max_ms / 1e3));
    record.machine.longest_sync().max(lateness).unwrap_or_default()
}

/// An election or a snapshot is hundreds of steps. On an overloaded machine, each of them may be late.
fn overload_time(record: &Record) -> Duration {
    const STEPS: f64 = 200.0;
    let lateness = record.machine.lateness.filter(|lateness| lateness.is_overload());
    lateness.map(|lateness| Duration::from_secs_f64(STEPS * lateness.p99_ms / 1e3)).unwrap_or_default()
}
