//! What a run does to measure recovery times. [`rafture_reports::recovery_time`] computes them.

use std::time::Duration;

use rafture_checker::write_gaps::WriteGaps;
use rafture_nemesis::cluster::QuorumLoss;
use rafture_workloads::load::Probes;
use rafture_workloads::systems::System;
use rafture_workloads::workload::Workload;
use serde::{Deserialize, Serialize};

use super::{Arguments, RunPlan};

/// Up to this rate, or with a single client, the user wants a cluster that is often idle. Probes would fill each pause, and hide the bugs that need one.
const IDLE_RATE: f64 = 8.0;

/// What is known at the moment when the load ends.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Availability {
    pub(super) writes: WriteGaps,
    pub(super) quorum_loss: QuorumLoss,
    pub(super) probe_interval: Option<Duration>,
    pub(super) end_ns: u64,
}

/// Whether a run may have writes outside of its history. A check of the owner and the count of Maelstrom's messages would see them.
/// On one emulated CPU they would cost too much.
pub(super) fn allows_other_writes(arguments: &Arguments) -> bool {
    !arguments.exact && arguments.checks.is_none() && !arguments.system.is_maelstrom()
}

/// `None` if the run has no probes. In a situation or a storm, the write that gets lost must be one of the history.
pub(super) fn probes<'a>(
    RunPlan { arguments, schedule, .. }: &RunPlan,
    system: &'a dyn System,
    workloads: &[Box<dyn Workload>],
) -> Option<Probes<'a>> {
    let is_idle = arguments.rate.map_or(arguments.concurrency == "1", |rate| rate <= IDLE_RATE);
    let has_situations = schedule.faults.iter().any(|planned| planned.fault.is_situation());
    if is_idle || has_situations || arguments.storm || !allows_other_writes(arguments) {
        return None;
    }
    // A program of the user may know no other requests than those of its workload.
    let fallback = (!system.profile().has_described_responses).then_some("register");
    let names: Vec<&str> = workloads.iter().map(|workload| workload.name()).chain(fallback).collect();
    Probes::new(system, &names, workloads.len())
}
