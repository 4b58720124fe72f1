//! What an operator does to change the members: start the new nodes, ask for the change, and stop the nodes that have left.

use rafture_adaptor::{Change, Input};

use crate::checks::committed;
use crate::node_set::NodeSet;
use crate::record::EventKind;
use crate::switch::Switch;
use crate::world::{NEVER, World};

/// Asks `node` to add up to `count` nodes and to remove `leaving`, as far as that makes sense for the members that it knows.
pub(crate) fn change(world: &mut World<'_>, node: usize, count: usize, as_learners: bool, leaving: NodeSet) {
    let status = world.status(node);
    let (voters, learners) = (NodeSet::of_ids(&status.voters), NodeSet::of_ids(&status.learners));
    let (members, all) = (NodeSet::members(status), NodeSet::first(world.nodes.len()));
    let is_fresh = |&other: &usize| world.cluster.has(other) || world.nodes[other].life == 0;
    let outside: NodeSet = match world.switches.has(Switch::Rejoin) {
        true => all - members,
        false => (all - world.listed).iter().filter(is_fresh).collect(),
    };
    let as_learners = as_learners && world.switches.has(Switch::Learners);
    let candidates = (if as_learners { NodeSet::NONE } else { learners }).iter().chain(outside.iter());
    let limit = if world.switches.has(Switch::JointChange) { usize::MAX } else { 1 };
    let added: NodeSet = candidates.take(count.min(limit)).collect();
    let removed: NodeSet = ((leaving & members) - added).iter().take(limit - added.len()).collect();
    let (add, new_learners) = if as_learners { (NodeSet::NONE, added) } else { (added, NodeSet::NONE) };
    let next_voters = (voters | add) - removed;
    let fewest = if world.switches.has(Switch::SingleVoter) { 1 } else { 2 };
    if voters.is_empty() || (added | removed).is_empty() || next_voters.len() < voters.len().min(fewest) {
        return;
    }
    let parts = [(add, "add", ""), (new_learners, "add", " as learner"), (removed, "remove", "")];
    let parts = parts.iter().filter(|(nodes, ..)| !nodes.is_empty());
    let title = || {
        parts
            .clone()
            .map(|(nodes, verb, how)| format!("{verb} {nodes}{how}"))
            .collect::<Vec<_>>()
            .join(" and ")
    };
    world.record(None, EventKind::Action, || format!("ask {} to {}", NodeSet::only(node), title()));
    world.note_configuration(next_voters);
    for new in (added - world.cluster).iter() {
        world.nodes[new].joins = voters.ids();
        join(world, new);
    }
    let change = Change { add: add.ids(), learners: new_learners.ids(), remove: removed.ids() };
    world.request(node, Input::Change(change), || format!("is asked to {}", title()));
}

fn join(world: &mut World<'_>, node: usize) {
    world.cluster = world.cluster | NodeSet::only(node);
    world.start(node);
}

/// Stops the nodes that have left, unless the library lets them run on. With `all`, it also stops those that never became members.
///
/// A member that does not know of the change yet may need them. So all members must have the whole log of the leader first.
pub(crate) fn stop_removed(world: &mut World<'_>, all: bool) {
    let Some(leader) = world.leader_among(world.cluster).filter(|_| world.nodes.len() > world.case.nodes)
    else {
        return;
    };
    let (led, members) = (world.status(leader), NodeSet::members(world.status(leader)));
    let has_all = |node: usize| {
        let status = world.status(node);
        let index = world.checks.logs.committed();
        let is_complete =
            [status.last, status.commit, status.applied].iter().all(|own| own.is_none_or(|own| own == index));
        is_complete
            && NodeSet::members(status) == members
            && world.nodes[node].is_up
            && world.nodes[node].disk.is_idle()
    };
    let is_settled =
        committed(led) > 0 && led.old_voters.is_empty() && members.has(leader) && members.iter().all(has_all);
    // A late request has added a node that was stopped.
    for node in (members - world.cluster)
        .iter()
        .filter(|&node| world.nodes.get(node).is_some_and(|own| own.life > 0))
        .collect::<Vec<_>>()
    {
        join(world, node);
    }
    if !is_settled || world.switches.has(Switch::Rejoin) {
        return;
    }
    stop(world, if all { world.cluster } else { world.cluster & world.listed } - members);
}

/// A node that has left may be the reason why the members do not get that far. So an operator who has waited for long stops it anyway.
pub(crate) fn stop_outsiders(world: &mut World<'_>) {
    let furthest = world.cluster.iter().map(|node| world.status(node)).max_by_key(|status| committed(status));
    let members = furthest.map(NodeSet::members).filter(|members| !members.is_empty());
    if let Some(members) =
        members.filter(|_| !world.switches.has(Switch::Rejoin) && world.nodes.len() > world.case.nodes)
    {
        stop(world, world.cluster - members);
    }
}

fn stop(world: &mut World<'_>, nodes: NodeSet) {
    for node in nodes.iter() {
        world.remark(|| format!("{} is no member, and is stopped", NodeSet::only(node)));
        world.nodes[node].down_until = NEVER;
        world.crash(node, false);
        world.cluster = world.cluster - NodeSet::only(node);
    }
}
