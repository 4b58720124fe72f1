//! Addresses change: two nodes are started with each other's. The others still know the old ones, as when a machine gets the address of
//! another one. Then messages reach the wrong node, which must not handle them.

use rand::seq::IteratorRandom;

use super::effect::Effect;
use super::info::cards;
use super::{FaultInfo, Imaging, Requirement, Target};

pub(super) const KINDS: &[FaultInfo] = &[FaultInfo {
    name: "swap-addresses",
    images: Imaging::Afterwards,
    color: "#44aa99",
    deck: |spec, _, _| cards(spec.shape, &[Target::Leader, Target::One]),
    nodes_min: |_| 2,
    conflict: |_, _| Some("a node can have only one other address"),
    needs: |_| &[Requirement::Namespaces],
    undo: "start the nodes again, with their own addresses",
    effect: |injection, random| {
        let first = injection.nodes.first().copied();
        let others = (0..injection.cluster_size).filter(|&node| Some(node) != first);
        Effect::Swap(first.into_iter().chain(others.choose(random)).collect())
    },
    ..FaultInfo::DEFAULT
}];
