//! The checks that need time: what a cluster must do when faults have ended.
//!
//! Each limit is so long that no correct library misses it by bad luck. A healthy cluster ends each check much sooner, so that costs nothing.

use rafture_adaptor::{Answer, Input, Micros, Status};

use crate::case::duration;
use crate::checks::committed;
use crate::members;
use crate::node_set::{NODES_MAX, NodeSet, id};
use crate::record::EventKind;
use crate::switch::Switch;
use crate::violation::{Variant, Violation};
use crate::world::{Effect, Impairment, NEVER, World};

/// The limit of each check, in election timeouts. Each entry of the longest log adds one.
const LIMIT: u64 = 60;
/// A hasty case divides the limit by this.
const HASTE: u64 = 6;
/// A leader is stable if it leads for this many election timeouts.
const STABLE: u64 = 3;
/// Conditions are looked at this many times in an election timeout.
const LOOKS: u64 = 20;
/// A transfer is tried this many times.
const TRANSFERS: usize = 5;

/// Ends all faults. The members must catch up without load, and then carry out a write and a read.
pub(crate) fn heal(world: &mut World<'_>) {
    world.record(None, EventKind::Action, || "end all faults".into());
    world.end_faults(NEVER);
    if world.switches.has(Switch::CatchUp) {
        demand(world, "after the last fault", |world| lag(world, Switch::CatchUp));
    }
    if world.switches.has(Switch::Serves) {
        serve_all(world);
    }
    if world.switches.has(Switch::Members) {
        demand(world, "after the last fault", disagreement);
    }
    if world.switches.has(Switch::Replies) {
        demand(world, "after the last fault", |world| {
            let (request, node) = world.checks.lists.unanswered(members_of(world))?;
            Some(Flaw::new(Switch::Replies, "", node, format!("has not answered request {request}")))
        });
    }
}

/// A new command must reach all members.
///
/// Without the check `catch-up`, a leader may need a command of its own term for that. So each new leader gets one.
fn serve_all(world: &mut World<'_>) {
    let term = |world: &World<'_>| {
        world.leader_among(world.cluster).map(|leader| (leader, world.status(leader).term))
    };
    for round in 1.. {
        let (asked, may_repeat) = (term(world), round < LIMIT && !world.switches.has(Switch::CatchUp));
        let is_new = |world: &World<'_>| may_repeat && term(world).is_some_and(|now| Some(now) != asked);
        serve(world, Switch::Serves, world.cluster);
        let flaw = |world: &World<'_>| lag(world, Switch::Serves).filter(|_| !is_new(world));
        if !demand(world, "after a new command was acknowledged", flaw)
            || lag(world, Switch::Serves).is_none()
        {
            return;
        }
    }
}

/// Whether only partitioned nodes know the members. The healthy ones have not got their first entry, so none of them can campaign.
fn lacks_members(world: &World<'_>) -> bool {
    let knows = |node| !world.status(node).voters.is_empty();
    world.cluster.iter().any(knows)
        && world.core.iter().all(|node| !knows(node) && world.status(node).last == Some(0))
}

/// Keeps a bare majority healthy, and partitions the other nodes. If the library promises to cope with it, they keep some of their links.
pub(crate) fn heal_majority(world: &mut World<'_>) {
    let (mut core, mut order) = (world.cluster, Vec::from_iter(world.cluster.iter()));
    world.random.shuffle(&mut order);

    for node in order.into_iter().map(NodeSet::only) {
        core = if is_quorum(world, core - node) { core - node } else { core };
    }
    let others = world.cluster - core;
    if others.is_empty() {
        return;
    }
    world.core = core;
    let kept = if is_guarded(world) { *world.random.pick(&[0, 30, 60]) } else { 0 };
    let mut is_cut = |from: usize, to: usize| {
        from != to && !(core.has(from) && core.has(to)) && !world.random.percent(kept)
    };
    let links: [NodeSet; NODES_MAX] =
        std::array::from_fn(|from| (0..NODES_MAX).filter(|&to| is_cut(from, to)).collect());
    let how = if kept == 0 { "all" } else { "some" };
    world.record(None, EventKind::Action, || format!("end all faults, but cut {how} links of {others}"));
    let until = NEVER - 1;
    world.impair(Impairment { links, kind: None, effect: Effect::Cut, until, name: "cut" });
    world.end_faults(until - 1);
    if serve(world, Switch::Majority, if kept == 0 { core } else { world.cluster })
        && is_quorum(world, core)
        && (world.switches.has(Switch::PreVote) || world.switches.has(Switch::CheckQuorum))
    {
        check_isolated(world, others, kept == 0);
    }
    world.end_faults(NEVER);
}

/// The nodes in `others` reach no quorum. They must not disturb it, now or when they return.
fn check_isolated(world: &mut World<'_>, others: NodeSet, are_isolated: bool) {
    let reachable = if are_isolated { world.cluster - others } else { world.cluster };
    let Some(leader) = stable_leader(world, reachable, Switch::Majority) else { return };
    // The only voter of its own configuration is a quorum.
    let needs_others = |node: usize| world.checks.quorums.voters(world.status(node)).0.len() > 1;
    let isolated: NodeSet = others.iter().filter(|&node| are_isolated && needs_others(node)).collect();
    if world.switches.has(Switch::PreVote)
        && let Some(node) = new_term(world, isolated)
    {
        let sentence = format!("{node} raised its term, although it reaches no other node");
        world.report(Violation::new(Switch::PreVote, "", node, sentence));
    }
    if let Some(node) = (world.leaders() & isolated).iter().next().map(NodeSet::only) {
        let sentence = format!(
            "{node} still leads, although it has reached no other node for {STABLE} election timeouts"
        );
        world.report(Violation::new(Switch::CheckQuorum, "leads", node, sentence));
    }
    if is_guarded(world) && world.leaders().has(leader) {
        world.end_faults(NEVER);
        check_undisturbed(world, leader);
    }
}

/// Waits for a while, and returns the first of the `nodes` that begins a new term.
fn new_term(world: &mut World<'_>, nodes: NodeSet) -> Option<NodeSet> {
    let highest = world.cluster.iter().map(|node| world.status(node).term).max().flatten();
    let risen = |world: &World<'_>| nodes.iter().find(|&node| world.status(node).term > highest);
    world.wait_for(STABLE * world.timeout, |world| risen(world).is_some());
    risen(world).map(NodeSet::only)
}

/// Whether the library promises that a minority cannot disturb a leader.
fn is_guarded(world: &World<'_>) -> bool {
    world.switches.has(Switch::PreVote) && world.switches.has(Switch::CheckQuorum)
}

/// A node that has a later term from earlier faults may depose the leader. So may a membership change that was still waiting.
fn check_undisturbed(world: &mut World<'_>, leader: usize) {
    let voters = |world: &World<'_>| world.checks.quorums.voters(world.status(leader));
    let before = voters(world);
    if world.cluster.iter().all(|node| world.status(node).term <= world.status(leader).term)
        && let Some(node) = new_term(world, world.cluster)
        && voters(world) == before
    {
        let leader = NodeSet::only(leader);
        let sentence =
            format!("{node} began a new term, although the leader {leader} and its quorum were healthy");
        world.report(Violation::new(Switch::CheckQuorum, "deposed", node | leader, sentence));
    }
}

/// A healed cluster keeps its leader. If the library promises it, it also does so when one follower loses its link to the leader.
pub(crate) fn check_stability(world: &mut World<'_>) {
    world.end_faults(NEVER);
    let is_on = world.switches.has(Switch::Stability);
    let leader = if is_on { stable_leader(world, world.cluster, Switch::Stability) } else { None };
    let Some(leader) = leader.filter(|_| is_guarded(world) && world.switches.has(Switch::Partition)) else {
        return;
    };
    let can_spare = |&node: &usize| node != leader && is_quorum(world, world.cluster - NodeSet::only(node));
    if let Some(follower) = world.cluster.iter().find(can_spare) {
        let mut links = [NodeSet::NONE; NODES_MAX];
        (links[leader], links[follower]) = (NodeSet::only(follower), NodeSet::only(leader));
        world.record(None, EventKind::Action, || {
            format!("cut all messages between n{} and n{}", id(leader), id(follower))
        });
        world.impair(Impairment { links, kind: None, effect: Effect::Cut, until: NEVER, name: "cut" });
        check_undisturbed(world, leader);
        world.end_faults(NEVER);
    }
}

/// Whether these nodes are a majority of all voters that any node may count with.
fn is_quorum(world: &World<'_>, nodes: NodeSet) -> bool {
    world.configurations.iter().all(|&voters| nodes.is_majority_of(voters))
}

/// Waits until one of the `nodes` has led for a while, and returns it.
fn stable_leader(world: &mut World<'_>, nodes: NodeSet, check: Switch) -> Option<usize> {
    world.wait(world.latest_arrival().saturating_sub(world.now));
    world.status(nodes.iter().next()?).role?;
    let (mut current, timeout) = (None, world.timeout);
    let is_stable = demand(world, "after the last fault", |world| {
        let Some(leader) = world.leader_among(nodes) else {
            return Some(Flaw::of_all(check, "no-leader", nodes, "no node leads"));
        };
        let now = (leader, world.status(leader).term);
        let since = current.filter(|&(known, _)| known == now).map_or(world.now, |(_, since)| since);
        current = Some((now, since));
        (world.now - since < STABLE * timeout)
            .then(|| Flaw::of_all(check, "elections", nodes, "the leader still changes again and again"))
    });
    world.leader_among(nodes).filter(|_| is_stable)
}

pub(crate) fn check_transfer(world: &mut World<'_>) {
    world.end_faults(NEVER);
    for _ in 0..TRANSFERS {
        let Some(leader) = stable_leader(world, world.cluster, Switch::Stability) else { return };
        let voters = world.checks.quorums.voters(world.status(leader)).0;
        let others =
            Vec::from_iter(((voters & world.cluster) - NodeSet::only(leader) - witnesses(world)).iter());
        if others.is_empty() {
            return;
        }
        let next = *world.random.pick(&others);
        let (from, to) = (id(leader), id(next));
        world.record(None, EventKind::Action, || format!("ask n{from} to transfer the leadership to n{to}"));
        world.request(leader, Input::Transfer { to }, || format!("is asked to transfer to n{to}"));
        // After a longer time, the node may have won a usual election.
        let time_max = world.timeout / 3 + 8 * (world.latency + world.case.sync);
        if world.wait_for(time_max, |world| world.leaders().has(next)) {
            return;
        }
    }
    let sentence = format!("a healthy cluster did not transfer its leadership in {TRANSFERS} attempts");
    world.report(Violation::new(Switch::TransferWorks, "", world.cluster, sentence));
}

/// What is still wrong with a cluster.
struct Flaw {
    check: Switch,
    detail: &'static str,
    nodes: NodeSet,
    sentence: String,
    /// The legal variant that would explain it.
    variant: Option<Variant>,
}

impl Flaw {
    fn new(check: Switch, detail: &'static str, node: usize, predicate: String) -> Flaw {
        Flaw::of_all(check, detail, NodeSet::only(node), &format!("n{} {predicate}", id(node)))
    }

    fn of_all(check: Switch, detail: &'static str, nodes: NodeSet, sentence: &str) -> Flaw {
        Flaw { check, detail, nodes, sentence: sentence.into(), variant: None }
    }

    /// The messages that a stuck node gets again and again tell the causes apart.
    fn report(self, world: &mut World<'_>, waited: Micros, since: &str) {
        let Flaw { check, detail, nodes, sentence, mut variant } = self;
        // A change that was still waiting can bring in voters of which the healthy nodes are no majority.
        if check == Switch::Majority && (!is_quorum(world, world.core) || lacks_members(world)) {
            return;
        }
        if variant == Some(Variant::Witness) {
            // One warning is enough. The later checks of this run do not wait for that node again.
            world.checks.witnesses = world.checks.witnesses | nodes;
        } else if (check, detail) == (Switch::Majority, "no-leader")
            && let Some(witness) = blocking_witness(world)
        {
            if world.status(witness).witness {
                return;
            }
            variant = Some(Variant::Witness);
        }
        // Without indexes, a command that only a follower has applied looks like a slow leader. The next command tells them apart.
        if let Some(leader) = nodes.iter().next().filter(|_| detail == "leader-behind" && variant.is_none())
            && world.status(leader).applied.and(world.status(leader).last).is_none()
        {
            world.propose(leader, None);
            world.wait(world.timeout);
        }
        let stuck = nodes.iter().next().filter(|_| nodes.len() == 1 && detail == "behind");
        let kinds = stuck
            .map(|node| world.nodes[node].inputs.messages(hastened(world, LIMIT / 4)))
            .unwrap_or_default();
        let gets = if kinds.is_empty() {
            String::new()
        } else {
            format!("; it keeps getting {}", kinds.join(" and "))
        };
        let nodes = nodes | world.leader_among(world.cluster).into_iter().collect();
        let sentence = format!("{} {since}, {sentence}{gets}", duration(waited));
        let violation = Violation::new(check, detail, nodes, sentence).legal_as(variant);
        world.report(kinds.iter().map(String::as_str).fold(violation, Violation::after));
    }
}

/// The nodes that need not apply anything. A node that was only taken for a witness may have shown since that it is none.
fn witnesses(world: &World<'_>) -> NodeSet {
    let is_one = |&node: &usize| world.status(node).witness || world.checks.passive().has(node);
    world.checks.witnesses.iter().filter(is_one).collect()
}

/// A possible witness whose log is ahead of all others in the healthy majority. It votes for none of them, and cannot lead itself.
fn blocking_witness(world: &World<'_>) -> Option<usize> {
    let log = |node: usize| (world.status(node).terms.last(), world.status(node).last);
    let possible = world.core & (world.checks.passive() | witnesses(world));
    let best = (world.core - possible).iter().map(log).max()?;
    possible.iter().find(|&node| log(node) > best)
}

fn limit(world: &World<'_>) -> Micros {
    let longest = world.cluster.iter().map(|node| world.status(node).last.unwrap_or(0)).max().unwrap_or(0);
    hastened(world, LIMIT + longest.max(world.checks.lists.length() as u64)) * world.timeout
}

fn hastened(world: &World<'_>, count: u64) -> u64 {
    if world.case.is_hasty { count.div_ceil(HASTE) } else { count }
}

/// What the operator does about nodes that are no members, after waiting for this time.
fn operate(world: &mut World<'_>, waited: Micros, limit: Micros) {
    // Stuck nodes often exchange messages as fast as they can. On the slowest network, that takes the fewest steps.
    if world.case.skips_idle && waited > STABLE * world.timeout {
        world.latency = world.latency_max;
    }
    if waited > limit / 2 {
        members::stop_outsiders(world);
    }
    members::stop_removed(world, waited > world.timeout);
}

/// Waits until there is no flaw, or reports it at the limit. Returns whether there is none.
fn demand(world: &mut World<'_>, since: &str, mut flaw: impl FnMut(&World<'_>) -> Option<Flaw>) -> bool {
    let (began, limit) = (world.now, limit(world));
    world.nodes.iter_mut().for_each(|node| node.inputs.clear());
    while world.end.is_none() {
        operate(world, world.now - began, limit);
        match flaw(world) {
            None => return true,
            Some(_) if world.now - began < limit => world.wait(world.timeout / LOOKS),
            Some(flaw) => {
                flaw.report(world, limit, since);
                break;
            }
        }
    }
    false
}

/// The members as the leader knows them.
fn members_of(world: &World<'_>) -> NodeSet {
    let known = world.leader_among(world.cluster).map(|leader| NodeSet::members(world.status(leader)));
    known.filter(|members| !members.is_empty()).unwrap_or(world.cluster) & world.cluster
}

/// Each member must have all that any node has ever applied or committed.
fn lag(world: &World<'_>, check: Switch) -> Option<Flaw> {
    let (lists, index, members) = (&world.checks.lists, world.checks.logs.committed(), members_of(world));
    let is_behind =
        |&node: &usize| lists.lengths[node] < lists.length() || committed(world.status(node)) < index;
    // A log that does not say where it ends counts as long enough only if the node is known as a witness.
    let witnesses = witnesses(world);
    let has_log = |&node: &usize| world.status(node).last.map_or(witnesses.has(node), |last| last >= index);
    let stored: NodeSet = members.iter().filter(has_log).collect();
    let behind = members.iter().filter(is_behind).collect::<NodeSet>() - (witnesses & stored);
    // Witnesses are a minority. If more nodes apply nothing, that is a bug.
    let passive = behind & stored & world.checks.passive();
    let passive =
        if (members - passive - witnesses).is_majority_of(members) { passive } else { NodeSet::NONE };
    let leader = world.leader_among(world.cluster);
    if leader.is_none() && members.iter().any(|node| world.status(node).role.is_some()) {
        return Some(Flaw::of_all(check, "no-leader", members, "no node leads"));
    }
    let node = leader
        .filter(|&leader| behind.has(leader))
        .or((behind - passive).iter().chain(passive.iter()).next())?;
    let predicate = match (lists.lengths[node], lists.length()) {
        (own, all) if own < all => format!("has applied {own} of {all} commands"),
        _ => format!("has committed {} of {index} entries", committed(world.status(node))),
    };
    if Some(node) != leader {
        let variant = passive.has(node).then_some(Variant::Witness);
        return Some(Flaw { variant, ..Flaw::new(check, "behind", node, predicate) });
    }
    let led = world.status(node);
    let awaits_entry = check == Switch::CatchUp
        && stored.has(node)
        && committed(led) < index
        && led.terms.last().is_some_and(|&term| Some(term) < led.term);
    let flaw = Flaw::new(check, "leader-behind", node, format!("leads, but {predicate}"));
    Some(Flaw { variant: awaits_entry.then_some(Variant::WithoutNoOp), ..flaw })
}

fn disagreement(world: &World<'_>) -> Option<Flaw> {
    let leader = world.leader_among(world.cluster)?;
    let (led, name) = (world.status(leader), NodeSet::only(leader));
    let groups = |of: &Status| [&of.voters, &of.old_voters, &of.learners].map(|ids| NodeSet::of_ids(ids));
    members_of(world).iter().find_map(|node| {
        let status = world.status(node);
        if groups(status) != groups(led) {
            let (own, other) = (groups(status)[0], groups(led)[0]);
            let predicate = format!(
                "names other members than its leader {name}: the voters are {own}, and there {other}"
            );
            let is_forgotten =
                world.checks.has_forgotten(node, other) || world.checks.has_forgotten(leader, own);
            let detail = if is_forgotten { "forgotten" } else { "differ" };
            return Some(Flaw::new(Switch::Members, detail, node, predicate));
        }
        let named = status.leader.filter(|&named| named != id(leader))?;
        let predicate = format!("takes n{named} for the leader, but {name} leads");
        Some(Flaw::new(Switch::Members, "leader", node, predicate))
    })
}

/// One of the `nodes` must carry out a write, and then a read. Returns `false` if that was tried in vain.
fn serve(world: &mut World<'_>, check: Switch, nodes: NodeSet) -> bool {
    if !world.switches.has(check) {
        return true;
    }
    let kinds = [("write", true), ("read", world.switches.has(Switch::Read))];
    for (kind, _) in kinds.into_iter().filter(|&(_, is_on)| is_on) {
        let (began, limit, mut attempts) = (world.now, limit(world), nodes.iter().cycle());
        let mut requests = Vec::new();
        loop {
            let has_roles = nodes.iter().any(|node| world.status(node).role.is_some());
            let node = if has_roles { world.leader_among(nodes) } else { attempts.next() };
            let request =
                node.map(|node| if kind == "write" { world.propose(node, None) } else { world.read(node) });
            let answer =
                |world: &World<'_>| request.and_then(|request| world.checks.lists.answer_of(request));
            let is_over = |world: &World<'_>| {
                if node.is_some() { answer(world).is_some() } else { world.leader_among(nodes).is_some() }
            };
            world.wait_for(world.timeout, is_over);
            requests.extend(request);
            let is_done =
                |&request: &u64| matches!(world.checks.lists.answer_of(request), Some(Answer::Ok(_)));
            if world.end.is_some() || requests.iter().any(is_done) {
                break;
            }
            if world.now - began > limit {
                let flaw = match node.filter(|_| has_roles) {
                    Some(node) => Flaw::new(check, kind, node, format!("leads, but carries out no {kind}")),
                    None if has_roles => {
                        Flaw::of_all(check, "no-leader", nodes, &format!("none of {nodes} leads"))
                    }
                    None => Flaw::of_all(check, kind, nodes, &format!("no node carries out a {kind}")),
                };
                flaw.report(world, limit, "after the last fault");
                return false;
            }
            world.wait(if answer(world).is_some() { world.timeout / 4 } else { 0 });
            operate(world, world.now - began, limit);
        }
    }
    true
}
