//! Lets nodes end at crash points, and starts them again and again while the fault lasts. So the next point is often one of the recovery.

use std::time::{Duration, Instant};

use super::context::{Context, POLL_INTERVAL};
use super::disks::{disks, set_conditions, without_load};
use crate::disk::{Loss, Trap};
use crate::error::ClusterError;
use crate::fault::effect::Injection;
use crate::topology::NodeState;

pub(super) fn begin(
    loss: Option<Loss>,
    in_start: bool,
    Injection { nodes, lasts, is_steered, seed, .. }: &Injection,
    context: &mut Context<'_>,
) -> Result<(), ClusterError> {
    if in_start {
        context.cluster.kill(nodes)?;
    }
    // Before torn writes, the disk is busy. An idle one has nothing to tear.
    set_conditions(context, *seed);
    for &node in nodes {
        disks(context).arm_crash_points(node, Trap::new(loss, *lasts, *is_steered, seed ^ node as u64));
    }
    if in_start { context.start(&context.not_kept_down(nodes)) } else { Ok(()) }
}

/// Starts the nodes whose time has come. Returns the time until the next step.
pub(super) fn step(
    in_start: bool,
    injection: &mut Injection,
    context: &mut Context<'_>,
) -> Result<Duration, ClusterError> {
    injection.nodes.iter().for_each(|&node| disks(context).suspend_crash_points(node, false));
    // A node that answers is past its start, and needs another one.
    let starting = context.cluster.starts().pending();
    let is_past =
        |node: &usize| in_start && context.cluster.state(*node) == NodeState::Up && !starting.contains(node);
    let mut due: Vec<usize> = context.not_kept_down(&injection.nodes).into_iter().filter(is_past).collect();
    if !due.is_empty() {
        context.cluster.kill(&due)?;
    }
    note_ends(injection, context);
    let now = Instant::now();
    due.extend(injection.progress.restarts.extract_if(.., |(_, at)| *at <= now).map(|(node, _)| node));
    context.start(&context.not_kept_down(&due))?;
    Ok(POLL_INTERVAL / 2)
}

/// Starts the nodes that have ended at a point. One that has crashed by itself stays down.
pub(super) fn end(injection: &mut Injection, context: &mut Context<'_>) -> Result<(), ClusterError> {
    injection.nodes.iter().for_each(|&node| disks(context).disarm_crash_points(node));
    set_conditions(context, injection.seed);
    context.cluster.await_crash_points(&injection.nodes)?;
    note_ends(injection, context);
    let down: Vec<usize> = injection.progress.restarts.iter().map(|(node, _)| *node).collect();
    context.start(&context.not_kept_down(&down))
}

fn note_ends(injection: &mut Injection, context: &mut Context<'_>) {
    for node in injection.nodes.clone() {
        for fact in context.cluster.take_crash_points(node) {
            // Most pauses are short, to try many points. After a long one, the node has much to catch up with.
            let is_long = injection.steps.is_multiple_of(4);
            let pause = injection.random_delay(if is_long { 100..800 } else { 0..60 });
            injection.progress.restarts.push((node, Instant::now() + pause));
            match context.cluster.has_stored_load(node) {
                true => injection.progress.facts.push(fact),
                false => injection.progress.miss = Some(without_load(context, &[node])),
            }
        }
    }
}
