//! Changes that the cluster makes to itself: members leave and come back empty, another node leads, a snapshot is written.

use super::effect::Effect;
use super::info::{NO_STRENGTH, cards};
use super::{FaultInfo, Imaging, Requirement, Simulated, Target};
use crate::admin::AdminCommand;
use crate::topology::NodeState;

pub(super) const KINDS: &[FaultInfo] = &[
    FaultInfo {
        name: "membership",
        color: "#6699cc",
        simulated: Some(Simulated::Membership),
        undo: "add the nodes again, with no data",
        effect: |_, _| Effect::Remove,
        ..REMOVAL
    },
    FaultInfo {
        name: "wipe",
        color: "#994455",
        undo: "remove the nodes from the members, and add them again with no data",
        simulated: Some(Simulated::Wipe),
        effect: |_, _| Effect::Wipe,
        ..REMOVAL
    },
    FaultInfo {
        name: "transfer",
        color: "#997700",
        strengths: NO_STRENGTH,
        deck: |spec, _, _| cards(spec.shape, &[Target::Follower, Target::One]),
        needs: |_| &[Requirement::Commands(&[AdminCommand::Transfer])],
        is_remote: true,
        // A leader must give up if its successor does not answer.
        candidates: &[NodeState::Up, NodeState::Paused],
        simulated: Some(Simulated::Transfer),
        effect: |_, _| Effect::Ask(AdminCommand::Transfer),
        ..MEMBERS
    },
    FaultInfo {
        name: "snapshot",
        color: "#bbbbbb",
        strengths: NO_STRENGTH,
        deck: |spec, _, _| cards(spec.shape, &[Target::All, Target::Leader, Target::One]),
        needs: |_| &[Requirement::Commands(&[AdminCommand::Snapshot])],
        is_remote: true,
        effect: |_, _| Effect::Ask(AdminCommand::Snapshot),
        ..MEMBERS
    },
];

/// What all changes have in common.
const MEMBERS: FaultInfo =
    FaultInfo { nodes_min: |_| 2, conflict: |_, _| None, undo: "none", ..FaultInfo::DEFAULT };

/// What faults have in common that remove a member.
const REMOVAL: FaultInfo = FaultInfo {
    images: Imaging::WithoutTargets,
    deck: |spec, _, _| cards(spec.shape, &[Target::One, Target::Leader, Target::Follower]),
    conflict: |_, _| Some("only one member can be missing at a time"),
    needs: |_| &[Requirement::Commands(&[AdminCommand::Remove, AdminCommand::Add])],
    candidates: &[NodeState::Up, NodeState::Paused],
    ..MEMBERS
};
