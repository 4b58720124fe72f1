//! Takes data from the disks of nodes, makes them slow or failing, and repairs them. Disks are set to the sum of all active faults.

use std::ops::Range;
use std::thread;
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::context::{Context, InjectionError, Proof, RETRY_INTERVAL};
use crate::disk::{DiskCondition, DiskProbe, Disks, Loss, Promise};
use crate::error::ClusterError;
use crate::fault::effect::{Effect, Injection};

/// How long a repair waits for a node to end because of an error of its disk. No other fault begins meanwhile.
const EXIT_TIMEOUT: Duration = Duration::from_millis(300);
/// How often a node is checked that has to live with foreign data, [`RETRY_INTERVAL`] apart.
const CHECKS: u64 = 7;
/// How much longer a sync takes before a torn write. Meanwhile, the next write becomes large.
const BUSY_SYNC: Duration = Duration::from_millis(60);
/// How long the disk is busy before the power fails.
const BUSY_TIME: Duration = Duration::from_millis(150);
/// How far a folder is set back, in milliseconds: the time between the copy and the end of the process.
const BACK_MS: Range<u64> = 100..1500;

/// The processes that were killed.
type Killed = Result<Vec<u32>, ClusterError>;

pub(super) async fn power_off(
    loss: Loss,
    promise: Promise,
    injection: &Injection,
    context: &mut Context<'_>,
) -> Killed {
    let nodes = &injection.nodes;
    if matches!(loss, Loss::Torn(_)) {
        // An idle disk has nothing to tear.
        set_conditions(context, injection.seed);
        sleep(BUSY_TIME).await;
    }
    on_disks(context, nodes, DiskProbe::mark).await;
    // A killed process ends only when its sync does. That sync must not save anything.
    let processes = context.cluster.begin_kill(nodes)?;
    disks(context).power_off(nodes);
    context.cluster.kill(nodes)?;
    disks(context).lose_as(nodes, loss, promise)?;
    Ok(processes)
}

pub(super) async fn roll_back(
    Injection { nodes, seed, .. }: &Injection,
    context: &mut Context<'_>,
) -> Killed {
    context.allow_exits();
    nodes.iter().try_for_each(|&node| disks(context).save_copy(node))?;
    sleep(Duration::from_millis(ChaCha8Rng::seed_from_u64(*seed).random_range(BACK_MS))).await;
    let processes = context.cluster.kill(nodes)?;
    nodes.iter().try_for_each(|&node| disks(context).roll_back(node))?;
    Ok(processes)
}

pub(super) fn empty(nodes: &[usize], context: &mut Context<'_>) -> Killed {
    context.allow_exits();
    let processes = context.cluster.kill(nodes)?;
    nodes.iter().try_for_each(|&node| disks(context).wipe(node))?;
    Ok(processes)
}

pub(super) fn degrade(condition: &DiskCondition, injection: &Injection, context: &mut Context<'_>) -> Killed {
    context.allow_exits();
    // A node whose bit is flipped would go on with the good copy that it holds in memory or has mapped.
    let flipped = if condition.flips > 0 { &injection.nodes[..] } else { &[] };
    let processes = context.cluster.kill(flipped)?;
    set_conditions(context, injection.seed);
    flipped.iter().try_for_each(|&node| disks(context).before_start(node))?;
    Ok(processes)
}

/// The same as [`prove`], but only on the disks that the load has written to. On any other disk, the fault tests nothing.
pub(super) async fn prove_with_load(
    context: &mut Context<'_>,
    nodes: &[usize],
    probe: impl Fn(&DiskProbe) -> Proof + Send + Sync + 'static,
) -> Proof {
    let loaded = Vec::from_iter(nodes.iter().copied().filter(|&node| context.cluster.has_stored_load(node)));
    if loaded.is_empty() {
        return Err(without_load(context, nodes));
    }
    prove(context, &loaded, probe).await
}

/// Why a fault of these disks does not count.
pub(super) fn without_load(context: &Context<'_>, nodes: &[usize]) -> String {
    let names = Vec::from_iter(nodes.iter().map(|&node| context.cluster.name(node))).join(" ");
    format!(
        "the load has written nothing to the disk of {names} (hint: the server must keep its data in `{{folder}}`)"
    )
}

/// Runs a probe on the disk of each node. The fault is proven if all of them show it.
pub(super) async fn prove(
    context: &mut Context<'_>,
    nodes: &[usize],
    probe: impl Fn(&DiskProbe) -> Proof + Send + Sync + 'static,
) -> Proof {
    let results = on_disks(context, nodes, probe).await.ok_or("a probe crashed")?;
    let lines = results
        .into_iter()
        .zip(nodes)
        .map(|(result, &node)| result.map(|evidence| format!("{}: {evidence}", context.cluster.name(node))));
    Ok(lines.collect::<Result<Vec<_>, _>>()?.join("; "))
}

pub(super) fn disks<'a>(context: &'a mut Context<'_>) -> &'a mut Disks {
    context.cluster.disks.as_mut().expect("a plan with such faults mounts our file system for each node")
}

/// Sets each disk to the sum of all active conditions.
pub(super) fn set_conditions(context: &mut Context<'_>, seed: u64) {
    for node in 0..context.cluster.len() {
        let of_node = context.active.values().filter(|active| active.injection.nodes.contains(&node));
        let sum = of_node.fold(DiskCondition::default(), |sum, active| match active.effect {
            Effect::Disk(condition) => sum.and(condition),
            Effect::PowerOff(Loss::Torn(_), _) | Effect::CrashPoints { loss: Some(Loss::Torn(_)), .. } => {
                sum.and(DiskCondition { slow_sync: BUSY_SYNC, ..DiskCondition::default() })
            }
            _ => sum,
        });
        disks(context).set(node, sum, seed ^ node as u64);
    }
}

/// Tries something on the disks of these nodes, on all at once, because each may have to wait. `None` if a trial panicked.
async fn on_disks<T: Send + 'static>(
    context: &mut Context<'_>,
    nodes: &[usize],
    attempt: impl Fn(&DiskProbe) -> T + Send + Sync + 'static,
) -> Option<Vec<T>> {
    let probes: Vec<DiskProbe> = nodes.iter().map(|&node| disks(context).probe(node).clone()).collect();
    let all = spawn_blocking(move || {
        thread::scope(|scope| {
            let attempts: Vec<_> = probes.iter().map(|probe| scope.spawn(|| attempt(probe))).collect();
            attempts.into_iter().map(|attempt| attempt.join().ok()).collect()
        })
    });
    all.await.ok()?
}

/// Repairs the disks, and starts the nodes that ended because of them.
pub(super) async fn repair(
    injection: &Injection,
    context: &mut Context<'_>,
    may_end_nodes: bool,
) -> Result<(), InjectionError> {
    set_conditions(context, injection.seed);
    let is_hit = |node: &&usize| may_end_nodes && disks(context).probe(**node).has_failed();
    let hit: Vec<usize> = injection.nodes.iter().filter(is_hit).copied().collect();
    // A node that has seen an error may be about to end. While the cluster still expects that, it is no crash.
    context.await_ends(&hit, EXIT_TIMEOUT).await;
    // These would end later, and that would look like a crash.
    context.cluster.end_blocked(&hit)?;
    hit.iter().for_each(|&node| context.cluster.grant_grace(node));
    Ok(context.restart_ended()?)
}

/// Starts nodes with the data that they find. Nodes that end because of it within a while get their own data back.
pub(super) async fn live_with_data(
    injection: &mut Injection,
    context: &mut Context<'_>,
) -> Result<(), InjectionError> {
    let ended = |context: &mut Context<'_>| -> Vec<usize> {
        context.cluster.notice_crashes();
        context.cluster.ended_by_fault().into_iter().filter(|node| injection.nodes.contains(node)).collect()
    };
    if injection.steps == 0 {
        context.start(&injection.nodes)?;
    }
    while injection.steps < CHECKS && ended(context).len() < injection.nodes.len() {
        injection.steps += 1;
        if !context.is_healing {
            // Other faults are due meanwhile.
            return Err(InjectionError::Declined("a node may still notice what is missing".into()));
        }
        sleep(RETRY_INTERVAL).await;
    }
    let ended = ended(context);
    for &node in &injection.nodes {
        match ended.contains(&node) {
            true => disks(context).restore_original(node)?,
            false => disks(context).discard_original(node)?,
        }
    }
    Ok(context.restart_ended()?)
}
