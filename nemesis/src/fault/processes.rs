//! Faults of processes: they are killed, paused, run out of processor time or memory, get a twin, or are upgraded.

use std::ops::Range;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::effect::Effect;
use super::info::{NO_STRENGTH, Strengths, WITHOUT_MAJORITY, cards, is_share, needs_another_node};
use super::{FaultInfo, FaultSpec, Imaging, Requirement, Shape, Simulated, Strength, Target};
use crate::topology::NodeState;

const GENTLE: Shape = Shape("gentle");
const STORM: Shape = Shape("storm");
const ROLLING: Shape = Shape("rolling");
/// Of an upgrade: only the targets get the other program, and only while the fault lasts.
const MIXED: Shape = Shape("mixed");

/// Shares of one processor that are far less than a busy node needs.
const SHARES: Range<f64> = 0.005..0.05;

pub(super) const KINDS: &[FaultInfo] = &[
    FaultInfo {
        name: "kill",
        color: "#cc6677",
        shapes: &[GENTLE, STORM, ROLLING],
        deck: kill_deck,
        conflict: needs_another_node,
        is_remote: true,
        simulated: Some(Simulated::Kill),
        stops_nodes: true,
        candidates: &[NodeState::Up, NodeState::Paused],
        undo: "start the nodes again",
        effect: |injection, _| match injection.fault.shape {
            Some(GENTLE) => Effect::Terminate,
            Some(STORM) => Effect::KillStorm,
            Some(ROLLING) => Effect::KillRolling,
            _ => Effect::Kill,
        },
        ..FaultInfo::DEFAULT
    },
    FaultInfo {
        name: "pause",
        color: "#ddcc77",
        conflict: needs_another_node,
        is_remote: true,
        simulated: Some(Simulated::Pause),
        stops_nodes: true,
        undo: "kill -CONT",
        effect: |_, _| Effect::Pause,
        ..FaultInfo::DEFAULT
    },
    FaultInfo {
        name: "cpu",
        color: "#999933",
        strengths: |_| Strengths::of("a share of one CPU, as in `cpu=10%`", is_share),
        deck: WITHOUT_MAJORITY,
        undo: "remove the limit of processor time",
        effect: |injection, random| {
            Effect::Quota(match injection.fault.strength {
                Some(Strength::Millionths(share)) => f64::from(share) / 1e6,
                _ => random.random_range(SHARES),
            })
        },
        ..FaultInfo::DEFAULT
    },
    FaultInfo {
        name: "memory",
        images: Imaging::Afterwards,
        color: "#aa4499",
        deck: WITHOUT_MAJORITY,
        undo: "remove the limit of memory, and start the nodes that ended because of it",
        effect: |_, _| Effect::Memory,
        ..FaultInfo::DEFAULT
    },
    FaultInfo {
        name: "twin",
        images: Imaging::Afterwards,
        color: "#882255",
        deck: |spec, _, _| cards(spec.shape, &[Target::Leader, Target::Follower]),
        undo: "kill the second processes",
        effect: |_, _| Effect::Twin,
        ..FaultInfo::DEFAULT
    },
    FaultInfo {
        name: "upgrade",
        images: Imaging::Never,
        color: "#bbbbbb",
        shapes: &[MIXED],
        strengths: |shape| {
            if shape.is_some() { (FaultInfo::DEFAULT.strengths)(shape) } else { NO_STRENGTH(shape) }
        },
        deck: |spec, _, _| match spec.shape {
            Some(_) => cards(spec.shape, &[Target::Leader, Target::Minority, Target::Majority]),
            None => cards(None, &[Target::All]),
        },
        nodes_min: |shape| if shape.is_some() { 2 } else { 1 },
        conflict: |_, _| Some("only one upgrade can be under way at a time"),
        needs: |_| &[Requirement::OtherProgram],
        undo: "none, except that after `upgrade:mixed` the nodes get their first program again",
        effect: |injection, _| Effect::Upgrade { rolls_back: injection.fault.shape.is_some() },
        ..FaultInfo::DEFAULT
    },
];

fn kill_deck(spec: &FaultSpec, nodes: usize, random: &mut ChaCha8Rng) -> Vec<(Option<Shape>, Target)> {
    match spec.shape {
        Some(ROLLING) => cards(spec.shape, &[Target::All]),
        Some(STORM) => cards(spec.shape, &[Target::Leader, Target::Minority, Target::One]),
        _ => (FaultInfo::DEFAULT.deck)(spec, nodes, random),
    }
}
