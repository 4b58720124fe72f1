//! Which nodes and links the active faults take away from a majority. A fault that only makes them slow or unreliable takes none.

use super::context::{Active, Context};
use super::members;
use crate::cluster::Obstacles;
use crate::fault::effect::Effect;

/// Tells the cluster what the active faults take away at this moment. The cluster itself knows which processes are stopped.
pub(crate) fn note_obstacles(context: &mut Context<'_>) {
    let mut obstacles = Obstacles::default();
    for (&id, active) in &context.active {
        let Active { effect, injection, .. } = active;
        let disabled = disabled_nodes(active, context);
        let cut = match effect {
            Effect::Degrade(_, condition, links) if condition.loss >= 1.0 => links.clone(),
            _ => effect.cut_links(injection),
        };
        let stops_processes = matches!(effect, Effect::Pause | Effect::CrashPoints { .. })
            || effect.may_end_nodes()
            || (effect.keeps_nodes_down() && !effect.removes_members());
        if stops_processes || !disabled.is_empty() || !cut.is_empty() {
            obstacles.faults.insert(id);
        }
        obstacles.disabled.extend(disabled);
        obstacles.cut.extend(cut);
    }
    context.cluster.quorum.set_obstacles(obstacles);
}

fn disabled_nodes(
    Active { effect, injection, is_applied, .. }: &Active,
    context: &Context<'_>,
) -> Vec<usize> {
    let is_hanging = |node: &usize| {
        context.cluster.disks.as_ref().is_some_and(|disks| disks.hangs(*node).is_hanging(injection.id))
    };
    match effect {
        Effect::Swap(pair) => pair.clone(),
        Effect::Disk(condition) if condition.refuses_writes() => injection.nodes.clone(),
        Effect::Hang(_) => injection.nodes.iter().copied().filter(is_hanging).collect(),
        Effect::Remove | Effect::Wipe if *is_applied => members::not_added(injection),
        Effect::Own(fault) if fault.undo.is_some() => effect.affected(injection),
        _ => Vec::new(),
    }
}
