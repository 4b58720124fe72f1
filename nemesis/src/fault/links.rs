//! Faults of links: partitions, links that delay, lose or change packets, and connections that are reset or held.

use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::effect::{Degradation, Effect, Injection, Release};
use super::grudge::{
    BRIDGE, CLIENTS, FROM, HALVES, ISOLATE, MOVING, ONE_WAY, RING, TO, grudge, grudge_within,
};
use super::info::{Strengths, WITHOUT_MAJORITY, cards, is_duration, is_share};
use super::{
    ELECTION, Fault, FaultInfo, FaultSpec, NamedLink, Requirement, Shape, Simulated, Strength, Target,
};
use crate::hosts::Condition;
use crate::topology::{Link, NodeState};

/// Of a hold: the bytes arrive when the fault ends.
const HEALING: Shape = Shape("healing");
/// Of a hold: the same, but the sender's end is reset first. So what it sends on a new connection overtakes them.
const OVERTAKEN: Shape = Shape("overtaken");

pub(super) const KINDS: &[FaultInfo] = &[
    FaultInfo {
        name: "partition",
        color: "#88ccee",
        shapes: &[ISOLATE, HALVES, RING, BRIDGE, ONE_WAY, MOVING, CLIENTS],
        strengths: FaultInfo::DEFAULT.strengths,
        deck: partitions,
        conflict: |_, _| None,
        needs: |fault| {
            if fault.concerns_clients() { &[Requirement::Namespaces] } else { &[Requirement::Filter] }
        },
        is_remote: true,
        simulated: Some(Simulated::Partition),
        simulated_shapes: &[ISOLATE, HALVES, RING, BRIDGE, ONE_WAY, MOVING],
        undo: "connect all links",
        effect: partition,
        ..LINK
    },
    FaultInfo {
        name: "delay",
        color: "#332288",
        strengths: |_| Strengths::of("a duration up to an hour, as in `delay=50ms`", is_duration),
        simulated: Some(Simulated::Delay),
        effect: |injection, random| degrade(Degradation::Delay, injection, random),
        ..LINK
    },
    FaultInfo {
        name: "loss",
        color: "#117733",
        simulated: Some(Simulated::Loss),
        effect: |injection, random| degrade(Degradation::Loss, injection, random),
        ..LINK
    },
    FaultInfo {
        name: "duplicate",
        color: "#999933",
        simulated: Some(Simulated::Duplicate),
        effect: |injection, random| degrade(Degradation::Duplicate, injection, random),
        ..LINK
    },
    FaultInfo {
        name: "reorder",
        color: "#aa4499",
        simulated: Some(Simulated::Reorder),
        effect: |injection, random| degrade(Degradation::Reorder, injection, random),
        ..LINK
    },
    FaultInfo {
        name: "corrupt",
        color: "#882255",
        effect: |injection, random| degrade(Degradation::Corrupt, injection, random),
        ..LINK
    },
    FaultInfo {
        name: "bandwidth",
        color: "#6699cc",
        strengths: |_| {
            Strengths::of("bytes per second, as in `bandwidth=100kB/s`", |strength| {
                matches!(strength, Strength::Bytes(1..))
            })
        },
        effect: |injection, random| degrade(Degradation::Bandwidth, injection, random),
        ..LINK
    },
    FaultInfo {
        name: "reset",
        color: "#bbbbbb",
        deck: WITHOUT_MAJORITY,
        conflict: |_, _| None,
        needs: |_| &[Requirement::Namespaces],
        undo: "reset no more connections",
        effect: |_, _| Effect::Reset,
        ..FaultInfo::DEFAULT
    },
    FaultInfo {
        name: "hold",
        color: "#ee8866",
        shapes: &[HEALING, ELECTION, OVERTAKEN],
        strengths: FaultInfo::DEFAULT.strengths,
        deck: |spec, _, _| cards(spec.shape, &[Target::Leader, Target::Leader, Target::One]),
        conflict: |_, _| None,
        undo: "deliver the bytes that were held",
        effect: hold,
        ..LINK
    },
];

/// What faults of links have in common.
const LINK: FaultInfo = FaultInfo {
    shapes: &[CLIENTS, FROM, TO],
    strengths: |_| Strengths::of("a share, as in `loss=30%`", is_share),
    nodes_min: |shape| match shape {
        Some(CLIENTS) => 1,
        Some(BRIDGE | MOVING) => 3,
        Some(RING) => 4,
        _ => 2,
    },
    conflict: |first, second| {
        let are_other_links =
            matches!((first.target, second.target), (Target::Link(one), Target::Link(two)) if one != two);
        let are_other_nodes =
            first.shape.is_some() && first.shape == second.shape && !first.may_share_node(second);
        (!are_other_links && !are_other_nodes).then_some("a probe could not tell which of them it measures")
    },
    needs: |_| &[Requirement::Namespaces],
    // The network does this to nodes in any state.
    candidates: &[NodeState::Up, NodeState::Paused, NodeState::Down],
    undo: "restore the links",
    ..FaultInfo::DEFAULT
};

impl Fault {
    /// Whether the fault affects links between nodes and clients.
    pub fn concerns_clients(&self) -> bool {
        self.shape == Some(CLIENTS)
            || matches!(self.target, Target::Link(NamedLink { from, to }) if from.is_none() || to.is_none())
    }
}

/// Whether the fault can have a single link as its target.
pub(super) fn accepts_links(spec: &FaultSpec) -> bool {
    let is_between_nodes =
        matches!(spec.target, Some(Target::Link(NamedLink { from: Some(_), to: Some(_) })));
    (spec.kind.shapes.contains(&CLIENTS) && spec.shape.is_none())
        || (spec.kind.shapes.contains(&HEALING) && is_between_nodes)
}

/// The usual partitions twice each, and with them two of the rare ones.
fn partitions(spec: &FaultSpec, nodes: usize, random: &mut ChaCha8Rng) -> Vec<(Option<Shape>, Target)> {
    use Target::{All, Leader, Minority, One};
    match spec.shape {
        None if matches!(spec.target, Some(Target::Link(_))) => return cards(Some(ONE_WAY), &[One]),
        Some(CLIENTS) => return cards(spec.shape, &[Leader, Minority, One]),
        Some(kind) if !spec.kind.shapes.contains(&kind) => return cards(spec.shape, &[Leader]),
        _ => {}
    }
    let usual = [(HALVES, Leader), (ISOLATE, Leader), (HALVES, Leader), (ISOLATE, Leader)];
    let rare = [
        (ONE_WAY, Leader),
        (ONE_WAY, Minority),
        (BRIDGE, Leader),
        (MOVING, Leader),
        (RING, All),
        (ISOLATE, Minority),
        (ISOLATE, All),
    ];
    let is_possible = |(shape, _): &(Shape, Target)| {
        spec.shape.is_none_or(|asked| asked == *shape) && (LINK.nodes_min)(Some(*shape)) <= nodes
    };
    let mut rare: Vec<(Shape, Target)> = rare.into_iter().filter(is_possible).collect();
    while spec.shape.is_none() && rare.len() > 2 {
        rare.swap_remove(random.random_range(0..rare.len()));
    }
    let usual = usual.into_iter().filter(is_possible);
    usual.chain(rare).map(|(shape, target)| (Some(shape), target)).collect()
}

fn partition(injection: &Injection, random: &mut ChaCha8Rng) -> Effect {
    let Injection { fault, nodes, members, lost, cluster_size, .. } = injection;
    if fault.shape == Some(MOVING) {
        return Effect::CutLeader;
    }
    Effect::Cut(match fault.target {
        Target::Link(name) => [Link::named(name, *cluster_size)].into(),
        _ if fault.cuts_off_from().is_some() => {
            let is_cut = |link: &Link| nodes.contains(&link.from) && lost.contains(&link.to);
            Link::all(*cluster_size).filter(|link| is_cut(link) || is_cut(&link.reversed())).collect()
        }
        _ => grudge_within(
            members,
            fault.shape.expect("a partition has a shape"),
            *cluster_size,
            nodes,
            random,
        ),
    })
}

fn hold(Injection { fault, nodes, cluster_size, .. }: &Injection, random: &mut ChaCha8Rng) -> Effect {
    let around =
        |node: &usize| Link::all(*cluster_size).filter(|link| [link.from, link.to].contains(node)).collect();
    let links = match fault.target {
        Target::Link(name) => vec![[Link::named(name, *cluster_size)].into()],
        _ => nodes.iter().map(around).collect(),
    };
    let chosen = [HEALING, ELECTION, OVERTAKEN][random.random_range(0..3)];
    let release = match fault.shape.unwrap_or(chosen) {
        ELECTION => Release::Election,
        OVERTAKEN => Release::Overtaken,
        _ => Release::Healing,
    };
    Effect::Hold(links, release)
}

fn degrade(degradation: Degradation, injection: &Injection, random: &mut ChaCha8Rng) -> Effect {
    let Injection { fault, nodes, cluster_size, .. } = injection;
    let from = |link: &Link| nodes.contains(&link.from);
    let to = |link: &Link| nodes.contains(&link.to);
    let all = Link::all(*cluster_size);
    let links = match fault.shape {
        _ if let Target::Link(name) = fault.target => [Link::named(name, *cluster_size)].into(),
        Some(CLIENTS) => grudge(CLIENTS, *cluster_size, nodes, random),
        Some(FROM) => all.filter(from).collect(),
        Some(TO) => all.filter(to).collect(),
        _ => all.filter(|link| from(link) || to(link)).collect(),
    };
    Effect::Degrade(degradation, condition(degradation, fault.strength, random), links)
}

/// The condition that a strength means; without one, it is chosen at random.
fn condition(degradation: Degradation, strength: Option<Strength>, random: &mut ChaCha8Rng) -> Condition {
    let none = Condition::default();
    let milliseconds = Duration::from_millis;
    let asked = match strength {
        Some(Strength::Millionths(share)) => Some(f64::from(share) / 1e6),
        _ => None,
    };
    let mut share = |range| {
        let chosen = random.random_range(range);
        asked.unwrap_or(chosen)
    };
    match degradation {
        Degradation::Loss => Condition { loss: share(0.05..0.6), ..none },
        Degradation::Duplicate => Condition { duplicates: share(0.1..0.6), ..none },
        Degradation::Corrupt => Condition { corrupted: share(0.05..0.2), ..none },
        Degradation::Reorder => {
            let held_back = milliseconds(random.random_range(5..50));
            let chosen = random.random_range(0.1..0.5);
            Condition { reordered: asked.unwrap_or(chosen), held_back, ..none }
        }
        Degradation::Delay => {
            let delay = milliseconds(random.random_range(10..150));
            // Half of them vary, as on the way through a busy network.
            let jitter = delay.mul_f64(if random.random_bool(0.5) { 0.3 } else { 0.0 });
            match strength {
                // A delay that was asked for does not vary.
                Some(Strength::Micros(micros)) => Condition { delay: Duration::from_micros(micros), ..none },
                _ => Condition { delay, jitter, ..none },
            }
        }
        Degradation::Bandwidth => {
            // Evenly on a logarithmic scale: 30 kB/s to 3 MB/s.
            let chosen = (30_000.0 * 10f64.powf(random.random_range(0.0..2.0))) as u64;
            let bandwidth = match strength {
                Some(Strength::Bytes(bytes)) => bytes,
                _ => chosen,
            };
            Condition { bandwidth: Some(bandwidth), ..none }
        }
    }
}
