//! The observer of a run: when there is one, what it is told about the nodes, and its file.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rafture_checker::raft::samples::{Answer, Promise};
use rafture_nemesis::clock::RunClock;
use rafture_nemesis::trigger::OBSERVED;
use rafture_workloads::observer::{Observer, SAMPLES, Surroundings};
use rafture_workloads::systems::System;
use rafture_workloads::systems::described::groups::{Groups, Outline};
use tokio::sync::watch;
use tokio::time::sleep;

use super::cluster::TestCluster;
use super::patience::Patience;
use super::{Arguments, RunPlan, preview_layout};
use crate::error::Error;

/// All nodes of an emulated machine share one slow processor, so they are asked so many times less often.
const EMULATED_SLOWNESS: u32 = 10;
/// A node that promises a quick recovery may make no progress for so many election timeouts,
const QUICK_ELECTIONS: u32 = 10;
/// and for this long in any case: a healed connection needs some time.
const QUICK_MIN: Duration = Duration::from_secs(3);

/// Whether the nodes of a run with these arguments are asked for their state.
pub(super) fn is_observed(arguments: &Arguments, system: &dyn System) -> bool {
    // A sampler connects only when it is asked.
    let has_groups = !Outline::of(system, arguments.nodes).tables.is_empty();
    arguments.has_observer() && (has_groups || system.sampler(preview_layout(1), 0).is_some())
}

/// Whether the data of the nodes can be compared at the end. `--observer off` turns that off, too.
pub(super) fn can_compare_replicas(system: &dyn System, nodes: usize) -> bool {
    let layout = preview_layout(nodes);
    system.profile().promises.has(Promise::State)
        && (0..nodes).any(|node| system.local_reader(Arc::clone(&layout), node).is_some())
}

/// Starts the observer on the host of the controller, if the run has one. It sets `halt` at the first violation.
pub(super) fn start(
    plan: &RunPlan,
    cluster: &TestCluster,
    groups: Option<Groups>,
    folder: &Path,
    clock: RunClock,
    halt: &watch::Sender<bool>,
) -> Result<Option<Observer>, Error> {
    // Without their statuses, the run would not know who must serve. `--observer off` turns only their checks off.
    if !plan.arguments.has_observer() && groups.is_none() {
        return Ok(None);
    }
    let (starts, folders) = (cluster.cluster.starts().clone(), cluster.cluster.folders());
    // A trace has the same events sooner.
    let is_traced = plan.arguments.reads_traces(&*cluster.system);
    let surroundings = Surroundings {
        clock: Arc::new(move || clock.now()),
        start_ns: clock.start_ns(),
        lives: Arc::new(move |node| starts.life(node)),
        event_files: folders.iter().filter(|_| !is_traced).map(|folder| folder.join(OBSERVED)).collect(),
        slowness: if plan.arguments.exact { EMULATED_SLOWNESS } else { 1 },
        halt: if plan.arguments.has_observer() { halt.clone() } else { watch::Sender::new(false) },
    };
    let made = Observer::with_groups(&*cluster.system, &cluster.layout, groups, folder, surroundings);
    let made = made.map_err(|source| Error::UnwritableFile(folder.join(SAMPLES), source))?;
    Ok(made.map(|(observer, asking)| {
        // It ends with the runtime.
        cluster.control.spawn(asking);
        observer
    }))
}

/// How long a healthy node may stay behind without any progress, apart from the delays of this machine.
pub(super) fn catch_up_limit(arguments: &Arguments, system: &dyn System) -> Duration {
    let is_quick = system.profile().promises.has(Promise::QuickRecovery) && arguments.serve_within.is_none();
    match arguments.election_timeout_of(system).filter(|_| is_quick) {
        Some(election) => QUICK_MIN.max(QUICK_ELECTIONS * election),
        // A leader may wait for a node that was away for about as long as that lasted.
        None => 2 * arguments.longest_outage(),
    }
}

/// Waits until each of these nodes has all entries, or until the checker has seen for long enough that one has not. Nobody writes meanwhile.
/// Returns a sentence for each node that is still behind.
pub(super) async fn await_catching_up(
    observer: &Observer,
    nodes: &[usize],
    plan: &RunPlan,
    system: &dyn System,
    patience: &Patience,
) -> Vec<String> {
    let Some(goal) = observer.progress().filter(|_| system.profile().promises.has(Promise::CatchUp)) else {
        return Vec::new();
    };
    let waiting = async {
        while !nodes.is_empty() && observer.common_progress(nodes) < Some(goal) {
            sleep(Duration::from_millis(20)).await;
        }
    };
    patience.wait(Promise::CatchUp.name(), catch_up_limit(&plan.arguments, system) * 3 / 2, waiting).await;
    let behind = |&node: &usize| {
        let own = observer.common_progress(&[node]).filter(|&own| own < goal)?;
        Some(format!("n{} was still at entry {own} of {goal} when the run ended", node + 1))
    };
    nodes.iter().filter_map(behind).collect()
}

/// The same for all groups.
pub(super) async fn await_groups(
    groups: &Groups,
    nodes: &[usize],
    plan: &RunPlan,
    system: &dyn System,
    patience: &Patience,
) {
    if !groups.for_checks().iter().any(|group| group.promises.has(Promise::CatchUp)) {
        return;
    }
    let waiting = async {
        while !groups.have_recovered(nodes) {
            sleep(Duration::from_millis(50)).await;
        }
    };
    patience.wait(Promise::CatchUp.name(), catch_up_limit(&plan.arguments, system) * 3 / 2, waiting).await;
}

/// The answers about one group, or those of a cluster without groups.
pub(super) fn answers_in(run: &Path, group: Option<String>) -> Option<impl Iterator<Item = Answer> + use<>> {
    Some(answers(run)?.filter(move |answer| answer.group == group))
}

/// The answers in the folder of a run, until the first line that cannot be read. `None` if the run had no observer.
pub(super) fn answers(run: &Path) -> Option<impl Iterator<Item = Answer> + use<>> {
    let file = run.join(SAMPLES);
    let mut source = BufReader::new(File::open(&file).ok()?);
    let (mut line, mut number) = (Vec::new(), 0);
    Some(std::iter::from_fn(move || {
        line.clear();
        number += 1;
        let read = source.read_until(b'\n', &mut line).map_err(|error| error.to_string());
        let answer = read.and_then(|_| Answer::parse_line(&line, number).map_err(|error| error.to_string()));
        answer.inspect_err(|error| tracing::warn!("cannot read `{}`: {error}", file.display())).ok()?
    }))
}
