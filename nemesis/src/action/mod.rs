//! Does to a cluster what an [`Effect`] says. This file has the four verbs; the other files have the longer arms, by subject.
//!
//! No action decides what a fault is, or when it comes: [`crate::fault`] and [`crate::injector`] do.

mod clocks;
pub(crate) mod context;
mod crash_points;
mod disks;
mod hangs;
mod holds;
pub(crate) mod links;
mod members;
mod obstacles;
mod own;
mod processes;

use std::time::Duration;

use crate::admin::AdminCommand;
use crate::disk::{DiskProbe, Loss};
use crate::error::ClusterError;
use crate::fault::effect::{Effect, Injection};
use context::{Context, Facts, InjectionError, Proof};
pub(crate) use obstacles::note_obstacles;

/// Injects a fault. If it waits for the cluster, it returns [`InjectionError::Unfinished`] to be called again soon, and other faults
/// are injected meanwhile.
pub(crate) async fn apply(
    effect: &Effect,
    injection: &Injection,
    context: &mut Context<'_>,
) -> Result<Facts, InjectionError> {
    suspend_crash_points(effect, context)?;
    let nodes = &injection.nodes;
    let each = |ids: Vec<u32>, fact: &str| ids.iter().map(|id| format!("process {id} {fact}")).collect();
    let gone = |ids| each(ids, "is gone");
    Ok(match effect {
        Effect::Kill | Effect::KillStorm => gone(context.cluster.kill(nodes)?),
        Effect::Terminate => gone(processes::end_gently(context, nodes).await?),
        Effect::KillRolling => gone(context.cluster.kill(&nodes[..1])?),
        Effect::Pause => each(context.cluster.pause(nodes)?, "is stopped"),
        Effect::Quota(share) => each(context.cluster.set_quota(nodes, Some(*share))?, "has a quota"),
        Effect::Memory => processes::limit_memory(context, nodes).await?,
        Effect::Twin => processes::start_twins(context, nodes)?,
        Effect::Upgrade { .. } => vec![processes::upgrade(context, nodes[0]).await?],
        Effect::Swap(pair) => processes::swap(pair, context)?,
        Effect::Cut(_) | Effect::CutLeader => links::set_cuts(context).map(|()| Facts::new())?,
        Effect::Degrade(..) => links::set_conditions(context, injection.seed).map(|()| Facts::new())?,
        Effect::Reset => match context.cluster.hosts.reset(nodes)? {
            0 => Facts::new(),
            count => vec![format!("{count} connections were reset")],
        },
        Effect::Hold(links, release) => {
            holds::begin(links, *release, injection, context).await.map(|()| Facts::new())?
        }
        Effect::CrashPoints { loss, in_start } => {
            crash_points::begin(*loss, *in_start, injection, context).map(|()| Facts::new())?
        }
        Effect::Hang(hang) => {
            hangs::begin(*hang, injection, context).await;
            Facts::new()
        }
        Effect::PowerOff(loss, promise) => gone(disks::power_off(*loss, *promise, injection, context).await?),
        Effect::Rollback => gone(disks::roll_back(injection, context).await?),
        Effect::Amnesia => gone(disks::empty(nodes, context)?),
        Effect::Disk(condition) => gone(disks::degrade(condition, injection, context)?),
        Effect::Clocks(changes) => context.cluster.change_clocks(changes).map(|_| Facts::new())?,
        Effect::Remove => members::ask(AdminCommand::Remove, injection, context).await?,
        Effect::Wipe => members::wipe(nodes, context)?,
        Effect::Ask(command) => members::ask(*command, injection, context).await?,
        Effect::Own(_) => own::apply(injection, context).await?,
    })
}

/// Checks that a fault took effect. `facts` are what [`apply`] returned. An effect that has a [miss](Effect::miss) is proven
/// by its steps and its undo instead.
pub(crate) async fn prove(
    effect: &Effect,
    nodes: &[usize],
    context: &mut Context<'_>,
    facts: &Facts,
) -> Proof {
    match *effect {
        Effect::Quota(_) => processes::prove_quota(context, nodes).await,
        Effect::Twin => Ok(processes::watch_twins(context, nodes, facts).await),
        Effect::Cut(_) | Effect::CutLeader => links::prove_cuts(context).await,
        Effect::Degrade(kind, asked, ref links) => links::prove_condition(kind, asked, links, context).await,
        Effect::Memory if facts.is_empty() => Err("the node does not serve yet".into()),
        Effect::Reset if facts.is_empty() => Err("no connection was open".into()),
        Effect::PowerOff(Loss::Torn(_), _) => {
            disks::prove_with_load(context, nodes, |disk| disk.prove_lost(true)).await
        }
        Effect::PowerOff(..) => disks::prove_with_load(context, nodes, |disk| disk.prove_lost(false)).await,
        Effect::Rollback | Effect::Amnesia => disks::prove(context, nodes, DiskProbe::prove_replaced).await,
        Effect::Disk(asked) => {
            disks::prove_with_load(context, nodes, move |disk| disk.prove_condition(asked)).await
        }
        Effect::Clocks(ref changes) => clocks::prove(changes, context).await,
        // For all others, `apply` has waited for the result: processes were reaped or stopped, or the cluster answered.
        _ if facts.is_empty() => Err("no process was running".into()),
        _ => Ok(facts.join(", ")),
    }
}

/// Takes the next step of a fault that has steps. Returns the time until the one after it, if there is one. If the step chooses other
/// target nodes, the fault must be applied again.
pub(crate) async fn step(
    effect: &Effect,
    injection: &mut Injection,
    context: &mut Context<'_>,
) -> Result<Option<Duration>, InjectionError> {
    suspend_crash_points(effect, context)?;
    Ok(match effect {
        Effect::KillStorm => Some(processes::storm(injection, context)?),
        Effect::KillRolling => Some(processes::roll(injection, context)?),
        Effect::Upgrade { .. } => processes::upgrade_next(injection, context).await?,
        Effect::Hold(_, release) => holds::step(*release, injection, context).await?,
        Effect::CrashPoints { in_start, .. } => Some(crash_points::step(*in_start, injection, context)?),
        Effect::Hang(hang) => hangs::step(*hang, injection, context).await,
        Effect::Own(_) => own::prove(injection, context).await,
        Effect::CutLeader => Some(links::follow_leader(injection, context).await),
        Effect::Reset => {
            context.cluster.hosts.reset(&injection.nodes)?;
            Some(injection.random_delay(100..1000))
        }
        // A process reads its files when it starts.
        Effect::Disk(_) => {
            let nodes = context.not_kept_down(&injection.nodes);
            context.cluster.kill(&nodes)?;
            context.start(&nodes)?;
            None
        }
        _ => None,
    })
}

/// Undoes a fault, which is not among the active ones any more. If this takes long, it returns [`InjectionError::Unfinished`] to be
/// called again soon, or [`InjectionError::Declined`] to be called again later, except at the end of the run
/// ([`Context::is_healing`]).
pub(crate) async fn undo(
    effect: &Effect,
    injection: &mut Injection,
    context: &mut Context<'_>,
) -> Result<(), InjectionError> {
    suspend_crash_points(effect, context)?;
    let nodes = &injection.nodes;
    match effect {
        Effect::Kill | Effect::Terminate | Effect::KillStorm | Effect::KillRolling => context.start(nodes)?,
        Effect::Pause => context.cluster.resume(nodes)?,
        Effect::Quota(_) => drop(context.cluster.set_quota(nodes, None)?),
        Effect::Memory => processes::free_memory(context, nodes).await?,
        Effect::Twin => context.cluster.kill_twins(nodes)?,
        Effect::Swap(pair) => processes::restart_on(pair, pair, context)?,
        Effect::Cut(_) | Effect::CutLeader => links::set_cuts(context)?,
        Effect::Degrade(..) => links::set_conditions(context, injection.seed)?,
        Effect::PowerOff(..) => {
            disks::set_conditions(context, injection.seed);
            context.start(nodes)?;
        }
        Effect::Rollback | Effect::Amnesia => disks::live_with_data(injection, context).await?,
        Effect::Disk(_) => disks::repair(injection, context, effect.may_end_nodes()).await?,
        Effect::Clocks(_) => context.cluster.restore_clocks(nodes)?,
        Effect::Remove | Effect::Wipe => members::add_again(injection, context).await?,
        Effect::Hold(..) => holds::end("", injection, context).await?,
        Effect::CrashPoints { .. } => crash_points::end(injection, context)?,
        Effect::Hang(hang) => hangs::end(*hang, injection, context).await?,
        Effect::Own(fault) => own::undo(fault, injection, context).await?,
        Effect::Upgrade { rolls_back: true } => processes::roll_back(injection, context).await?,
        Effect::Upgrade { rolls_back: false } | Effect::Reset | Effect::Ask(_) => {}
    }
    Ok(())
}

fn suspend_crash_points(effect: &Effect, context: &mut Context<'_>) -> Result<(), ClusterError> {
    if effect.needs_processes() { context.cluster.suspend_crash_points() } else { Ok(()) }
}
