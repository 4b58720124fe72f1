//! Which nodes and links a fault affects: pure choices over node numbers from 0. A *grudge* is the set of links that a partition cuts.

use std::collections::BTreeSet;

use rafture_types::topology::Topology;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::{Shape, Target};
pub use crate::admin::Roles;
use crate::topology::{Link, NamedLink, NodeNumber};

/// Of a partition: each target node is cut off from all others.
pub const ISOLATE: Shape = Shape("isolate");
/// Of a partition: the smaller half, with the target in it, is cut off from the larger half.
pub const HALVES: Shape = Shape("halves");
/// Of a partition: every node reaches a majority, and no two nodes reach the same one.
pub(crate) const RING: Shape = Shape("ring");
/// Of a partition: two halves, and one node that reaches both, which is the target.
pub(crate) const BRIDGE: Shape = Shape("bridge");
/// Of a partition: the target and a minority are cut off. When another node is elected, the partition moves to it.
pub const MOVING: Shape = Shape("moving");
/// Of a partition: what the target sends is lost, or what is sent to it.
pub(crate) const ONE_WAY: Shape = Shape("one-way");
/// The links between the target and the clients.
pub(crate) const CLIENTS: Shape = Shape("clients");
/// Only what the target sends.
pub(super) const FROM: Shape = Shape("from");
/// Only what the target receives.
pub(super) const TO: Shape = Shape("to");

/// Chooses the nodes that `target` means from the `available` nodes of a cluster of `count`. If a role is not known or not available,
/// another node takes its place. There are fewer nodes than the target says if not enough are available.
pub fn choose(
    target: Target,
    count: usize,
    available: &[usize],
    roles: Roles,
    random: &mut ChaCha8Rng,
) -> Vec<usize> {
    let topology = Topology::new(count);
    let minority = topology.tolerated_failures().max(1);
    let (wanted, preferred, avoided) = match target {
        Target::Node(NodeNumber(number)) => {
            return available.iter().copied().filter(|node| node + 1 == number).collect();
        }
        Target::Link(NamedLink { from, to }) => {
            let is_end = |node: &usize| [from, to].contains(&Some(NodeNumber(node + 1)));
            return available.iter().copied().filter(is_end).collect();
        }
        Target::One => (1, None, None),
        Target::Minority => (minority, None, None),
        Target::Majority => (topology.quorum(), None, None),
        Target::All => (count, None, None),
        Target::Leader => (1, roles.leader, None),
        Target::LeaderAndMinority => (minority, roles.leader, None),
        Target::Follower => (1, None, roles.leader),
        Target::Behind => (1, roles.behind, roles.leader),
        Target::OldLeader => (1, roles.leader_before, roles.leader),
    };
    let mut chosen = shuffled(available, random);
    chosen.sort_by_key(|&node| (Some(node) != preferred, Some(node) == avoided));
    chosen.truncate(wanted);
    chosen.sort_unstable();
    chosen
}

/// Why the `chosen` nodes are not known to have the role that `target` names; `None` if they have it, or if it names none.
pub(crate) fn missing_role(target: Target, chosen: &[usize], roles: Roles) -> Option<&'static str> {
    let has = |role: Option<usize>| role.is_some_and(|node| chosen.contains(&node));
    let follows = roles.leader.is_some() && !has(roles.leader);
    let (is_right, reason) = match target {
        Target::Leader | Target::LeaderAndMinority => {
            (has(roles.leader), "no leader was found that it could affect")
        }
        Target::Follower => (follows, "no follower of a leader was found that it could affect"),
        Target::Behind => (follows && has(roles.behind), "no follower is known to be behind"),
        Target::OldLeader => {
            (follows && has(roles.leader_before), "no earlier leader was found that it could affect")
        }
        Target::One
        | Target::Minority
        | Target::Majority
        | Target::All
        | Target::Node(_)
        | Target::Link(_) => return None,
    };
    (!is_right).then_some(reason)
}

/// The links that a partition of `count` nodes cuts, with `chosen` as its target.
///
/// # Panics
/// When `shape` is not that of a partition.
pub fn grudge(shape: Shape, count: usize, chosen: &[usize], random: &mut ChaCha8Rng) -> BTreeSet<Link> {
    let cut = |is_cut: &dyn Fn(Link) -> bool| Link::all(count).filter(|link| is_cut(*link)).collect();
    // All nodes in random order, the chosen ones first.
    let mut order = || {
        let mut order = shuffled(&(0..count).collect::<Vec<_>>(), random);
        order.sort_by_key(|node| !chosen.contains(node));
        order
    };
    match shape {
        CLIENTS => {
            let clients = Link::clients(count);
            let both = |&node: &usize| [Link { from: node, to: clients }, Link { from: clients, to: node }];
            chosen.iter().flat_map(both).collect()
        }
        ISOLATE => cut(&|link| chosen.contains(&link.from) || chosen.contains(&link.to)),
        ONE_WAY => {
            let outgoing = random.random_bool(0.5);
            cut(&|link| chosen.contains(if outgoing { &link.from } else { &link.to }))
        }
        HALVES | MOVING => {
            let order = order();
            let size = if shape == HALVES { count / 2 } else { Topology::new(count).tolerated_failures() };
            let minority = &order[..size.max(1)];
            cut(&|link| minority.contains(&link.from) != minority.contains(&link.to))
        }
        BRIDGE => {
            let order = order();
            let (bridge, rest) = (order[0], &order[1..]);
            let half = &rest[..rest.len() / 2];
            cut(&|link| {
                let touches_bridge = link.from == bridge || link.to == bridge;
                !touches_bridge && half.contains(&link.from) != half.contains(&link.to)
            })
        }
        RING => {
            let order = shuffled(&(0..count).collect::<Vec<_>>(), random);
            let place = |node: usize| order.iter().position(|&other| other == node).expect("all are in it");
            // With so many neighbours on either side, a node reaches a majority.
            let reach = (count / 2).div_ceil(2);
            cut(&|link| {
                let distance = place(link.from).abs_diff(place(link.to));
                distance.min(count - distance) > reach
            })
        }
        other => panic!("a partition cannot have the shape `{other}`"),
    }
}

/// The same for a fault whose scope has only these `members`. They are split as if they were the cluster. The other nodes reach the larger
/// half, and both sides of a bridge.
pub(crate) fn grudge_within(
    members: &[usize],
    shape: Shape,
    count: usize,
    chosen: &[usize],
    random: &mut ChaCha8Rng,
) -> BTreeSet<Link> {
    let places = Vec::from_iter((0..members.len()).filter(|&place| chosen.contains(&members[place])));
    if members.len() == count || places.is_empty() || ![HALVES, MOVING, BRIDGE].contains(&shape) {
        return grudge(shape, count, chosen, random);
    }
    let inner = grudge(shape, members.len(), &places, random).into_iter();
    let inner =
        BTreeSet::from_iter(inner.map(|link| Link { from: members[link.from], to: members[link.to] }));
    if shape == BRIDGE && !inner.is_empty() {
        return inner;
    }
    let first = members[places[0]];
    let is_inside = |node: usize| {
        node == first
            || shape != BRIDGE && members.contains(&node) && !inner.contains(&Link { from: first, to: node })
    };
    Link::all(count).filter(|link| is_inside(link.from) != is_inside(link.to)).collect()
}

/// The largest set of nodes that all reach each other while `links` are cut; the first one if there are several.
pub fn largest_whole(count: usize, links: &BTreeSet<Link>) -> Vec<usize> {
    let reach = |one: usize, other: usize| {
        let link = Link { from: one, to: other };
        one != other && !links.contains(&link) && !links.contains(&link.reversed())
    };
    let mut largest = Vec::new();
    grow(&mut Vec::new(), (0..count).collect(), Vec::new(), &reach, &mut largest);
    largest.sort_unstable();
    largest
}

/// Finds all maximal cliques by the algorithm of Bron and Kerbosch (1973) with Tomita's pivot: a maximal clique contains the pivot, or a
/// node that the pivot does not reach.
fn grow(
    chosen: &mut Vec<usize>,
    mut possible: Vec<usize>,
    mut done: Vec<usize>,
    reach: &impl Fn(usize, usize) -> bool,
    largest: &mut Vec<usize>,
) {
    if possible.is_empty() && done.is_empty() && chosen.len() > largest.len() {
        largest.clone_from(chosen);
    }
    let reached = |&node: &usize| possible.iter().filter(|&&other| reach(node, other)).count();
    // The first of the nodes that reach the most others.
    let Some(&pivot) = possible.iter().chain(&done).rev().max_by_key(|node| reached(node)) else {
        return;
    };
    for node in possible.clone().into_iter().filter(|&node| !reach(pivot, node)) {
        let of = |nodes: &[usize]| nodes.iter().copied().filter(|&other| reach(node, other)).collect();
        chosen.push(node);
        grow(chosen, of(&possible), of(&done), reach, largest);
        chosen.pop();
        possible.retain(|&other| other != node);
        done.push(node);
    }
}

/// The nodes in a random order. The order of two nodes does not depend on which others there are.
fn shuffled(nodes: &[usize], random: &mut ChaCha8Rng) -> Vec<usize> {
    let seed: u64 = random.random();
    let mut nodes = nodes.to_vec();
    nodes.sort_by_cached_key(|&node| ChaCha8Rng::seed_from_u64(seed ^ node as u64).random::<u64>());
    nodes
}

/// The names of nodes: `n1 n3`.
pub fn names<'a>(nodes: impl IntoIterator<Item = &'a usize>) -> String {
    nodes.into_iter().map(|node| format!("n{}", node + 1)).collect::<Vec<_>>().join(" ")
}

/// A partition as text: `n1 n2 | n3 n4 n5`, or for each node which others it reaches.
pub fn describe(count: usize, links: &BTreeSet<Link>) -> String {
    let clients = Link::clients(count);
    let from_clients = links.iter().filter(|link| link.from == clients || link.to == clients);
    let hidden: BTreeSet<usize> = from_clients.map(|link| link.from.min(link.to)).collect();
    if !hidden.is_empty() {
        let others: BTreeSet<Link> =
            links.iter().copied().filter(|link| link.from < count && link.to < count).collect();
        let clients = format!("no client reaches {}", names(&hidden));
        return if others.is_empty() { clients } else { format!("{clients}; {}", describe(count, &others)) };
    }
    let reaches = |from: usize, to: usize| from == to || !links.contains(&Link { from, to });
    let sees = |from: usize| (0..count).filter(|&to| reaches(from, to)).collect::<Vec<_>>();
    let groups: BTreeSet<Vec<usize>> = (0..count).map(sees).collect();
    let is_split = groups.iter().map(Vec::len).sum::<usize>() == count;
    if is_split {
        return groups.iter().map(names).collect::<Vec<_>>().join(" | ");
    }
    let lines = (0..count).map(|node| {
        let mut others = sees(node);
        others.retain(|&other| other != node);
        let others = if others.is_empty() { "no node".into() } else { names(&others) };
        format!("n{} to {others}", node + 1)
    });
    lines.collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_partition_of_a_group_splits_its_members_and_leaves_the_others_with_the_larger_half() {
        let split = |members: &[usize], shape| {
            describe(6, &grudge_within(members, shape, 6, &[4], &mut ChaCha8Rng::seed_from_u64(1)))
        };
        assert_eq!(split(&[3, 4, 5], HALVES), "n1 n2 n3 n4 n6 | n5");
        assert_eq!(split(&[4, 5], BRIDGE), "n1 n2 n3 n4 n6 | n5", "two members have no bridge");
        let bridge = grudge_within(&[3, 4, 5], BRIDGE, 6, &[4], &mut ChaCha8Rng::seed_from_u64(1));
        assert_eq!(Vec::from_iter(bridge), [Link { from: 3, to: 5 }, Link { from: 5, to: 3 }]);
    }

    use super::*;

    fn random() -> ChaCha8Rng {
        ChaCha8Rng::seed_from_u64(1)
    }

    fn reached_from(count: usize, links: &BTreeSet<Link>, node: usize) -> usize {
        (0..count).filter(|&other| !links.contains(&Link { from: node, to: other })).count()
    }

    #[test]
    fn partitions_cut_the_links_of_their_shape() {
        for count in 2..8 {
            let random = &mut random();
            let isolated = grudge(ISOLATE, count, &[0], random);
            assert_eq!(isolated.len(), 2 * (count - 1));
            let one_way = grudge(ONE_WAY, count, &[0], random);
            assert_eq!(one_way.len(), count - 1);
            let halves = grudge(HALVES, count, &[0], random);
            let minority = reached_from(count, &halves, 0);
            assert_eq!(minority, (count / 2).max(1), "the target is in the smaller half");
            assert_eq!(halves.len(), 2 * minority * (count - minority));
        }
    }

    #[test]
    fn a_moving_partition_leaves_each_leader_with_the_same_node() {
        for seed in 0..20 {
            let companion = |leader: usize| {
                let links = grudge(MOVING, 5, &[leader], &mut ChaCha8Rng::seed_from_u64(seed));
                let is_reached =
                    |&other: &usize| other != leader && !links.contains(&Link { from: leader, to: other });
                let reached: Vec<usize> = (0..5).filter(is_reached).collect();
                assert_eq!(reached.len(), 1, "seed {seed}");
                reached[0]
            };
            let companions: Vec<usize> = (0..5).map(companion).collect();
            // Only when that node leads itself, another one takes its place.
            let usual = companions
                .iter()
                .filter(|&&node| companions.iter().filter(|&&other| other == node).count() == 4);
            assert_eq!(usual.count(), 4, "seed {seed}: {companions:?}");
        }
    }

    #[test]
    fn in_a_ring_every_node_reaches_a_different_majority() {
        for count in 4..12 {
            let links = grudge(RING, count, &[], &mut random());
            let mut views = BTreeSet::new();
            for node in 0..count {
                assert!(reached_from(count, &links, node) > count / 2, "{count} nodes");
                assert!(links.iter().all(|link| links.contains(&link.reversed())));
                let view: Vec<usize> =
                    (0..count).filter(|&other| !links.contains(&Link { from: node, to: other })).collect();
                views.insert(view);
            }
            assert!(views.len() == count && !links.is_empty(), "{count} nodes");
        }
    }

    #[test]
    fn only_the_bridge_reaches_all_nodes() {
        for count in 3..8 {
            let links = grudge(BRIDGE, count, &[1], &mut random());
            let reach_all: Vec<usize> =
                (0..count).filter(|&node| reached_from(count, &links, node) == count).collect();
            assert_eq!(reach_all, [1], "{count} nodes");
        }
    }

    #[test]
    fn a_target_has_its_role_and_its_size() {
        let all_nodes: Vec<usize> = (0..5).collect();
        let choose = |target, available: &[usize]| {
            let roles = Roles { leader: Some(3), leader_before: Some(1), behind: Some(4) };
            choose(target, 5, available, roles, &mut random())
        };
        assert_eq!(choose(Target::Leader, &all_nodes), [3]);
        assert_eq!(choose(Target::Leader, &[1]), [1], "another node, if the leader is not available");
        assert_eq!(choose(Target::OldLeader, &all_nodes), [1]);
        assert_eq!(choose(Target::Behind, &all_nodes), [4]);
        assert_ne!(choose(Target::Follower, &all_nodes), [3]);
        assert_ne!(choose(Target::OldLeader, &[0, 2, 3]), [3], "not the current leader");
        let many = choose(Target::LeaderAndMinority, &all_nodes);
        assert!(many.len() == 2 && many.contains(&3), "{many:?}");
        assert_eq!(choose(Target::Node(NodeNumber(2)), &all_nodes), [1]);
        assert!(choose(Target::Node(NodeNumber(2)), &[0]).is_empty());
        let sizes = [Target::One, Target::Minority, Target::Majority, Target::All]
            .map(|target| choose(target, &all_nodes).len());
        assert_eq!(sizes, [1, 2, 3, 5]);
    }

    #[test]
    fn a_role_that_is_not_known_is_missing() {
        use Target::{Behind, Follower, Leader, LeaderAndMinority, OldLeader, One};
        let all = Roles { leader: Some(0), leader_before: Some(1), behind: Some(2) };
        let leader = Roles { leader: Some(0), ..Roles::default() };
        for (target, right, wrong) in
            [(Leader, 0, 1), (LeaderAndMinority, 0, 1), (Follower, 1, 0), (OldLeader, 1, 2), (Behind, 2, 1)]
        {
            assert_eq!(missing_role(target, &[right], all), None, "{target}");
            assert!(missing_role(target, &[wrong], all).is_some(), "{target}");
            assert!(missing_role(target, &[right], Roles::default()).is_some(), "{target}");
            assert_eq!(
                missing_role(target, &[right], leader).is_some(),
                matches!(target, OldLeader | Behind)
            );
        }
        assert_eq!(missing_role(One, &[0], Roles::default()), None);
    }

    #[test]
    fn the_largest_connected_set_is_the_larger_side_of_a_partition() {
        for count in [2, 3, 5, 50] {
            let random = &mut random();
            assert_eq!(largest_whole(count, &BTreeSet::new()).len(), count);
            let halves = grudge(HALVES, count, &[0], random);
            assert_eq!(largest_whole(count, &halves).len(), count - (count / 2).max(1));
            let isolated = grudge(ISOLATE, count, &[0], random);
            assert_eq!(largest_whole(count, &isolated).len(), count - 1, "{count} nodes");
            assert!(count == 2 || !largest_whole(count, &isolated).contains(&0), "{count} nodes");
            let all_nodes: Vec<usize> = (0..count).collect();
            assert_eq!(largest_whole(count, &grudge(ISOLATE, count, &all_nodes, random)).len(), 1);
            let from_clients = grudge(CLIENTS, count, &[0], random);
            assert_eq!(largest_whole(count, &from_clients).len(), count);
        }
        assert_eq!(largest_whole(5, &grudge(BRIDGE, 5, &[1], &mut random())).len(), 3);
        assert_eq!(largest_whole(4, &grudge(RING, 4, &[], &mut random())).len(), 2);
    }

    #[test]
    fn partitions_are_described_as_text() {
        let random = &mut random();
        assert_eq!(describe(3, &grudge(CLIENTS, 3, &[1], random)), "no client reaches n2");
        assert_eq!(describe(3, &grudge(ISOLATE, 3, &[0], random)), "n1 | n2 n3");
        assert_eq!(
            describe(3, &BTreeSet::from([Link { from: 0, to: 1 }])),
            "n1 to n3; n2 to n1 n3; n3 to n1 n2"
        );
    }
}
