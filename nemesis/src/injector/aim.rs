//! Chooses the scope of a fault in a cluster with several kinds of nodes or groups.

use super::Injector;
use crate::admin::{Parts, Wish};
use crate::fault::grudge::BRIDGE;
use crate::fault::{Fault, HALVES, NodeNumber, OTHER, Requirement, Target};

impl Injector<'_> {
    /// Whether a fault is a request to the system.
    pub(super) fn is_request(&self, fault: &Fault) -> bool {
        (fault.kind.needs)(fault).iter().any(|need| matches!(need, Requirement::Commands(_)))
            || self.context.admin.own_fault(&fault.kind.to_string()).is_some()
    }

    /// Gives a fault its scope, if it needs one, and returns the nodes among which its target is chosen. `reporter` is the node whose event
    /// it has waited for. `None` if the cluster has no such scope at the moment.
    pub(super) fn aim(&self, fault: &mut Fault, seed: u64, reporter: Option<usize>) -> Option<Vec<usize>> {
        let all = Some(Vec::from_iter(0..self.context.cluster.len()));
        let Some(parts) = self.context.admin.parts() else { return all };
        let (named, stage) = (fault.kind.scope(), self.stage.group());
        let needs = (fault.kind.needs)(fault);
        let is_command = self.is_request(fault);
        // A node without a group may have no data.
        let needs_disk = needs.contains(&Requirement::Fuse) && fault.target == Target::One;
        let needs_group = is_command || needs_disk || fault.needs_leader();
        let is_share = matches!(fault.target, Target::Minority | Target::Majority)
            || matches!(fault.shape, Some(HALVES | BRIDGE));
        let upgraded = needs.contains(&Requirement::OtherProgram).then(|| parts.under_test()).flatten();
        let scope = match (named, stage) {
            (Some(OTHER), _) => None,
            // A fault of a description may name the table of the group that the situation has chosen.
            (Some(table), Some(group)) if group.split('/').next() == Some(table) => stage,
            _ => named.or(stage).or(upgraded.as_deref()),
        };
        if scope.is_none() && named.is_none() && !needs_group && !is_share {
            return all;
        }
        let node =
            if let Target::Node(NodeNumber(number)) = fault.target { Some(number - 1) } else { reporter };
        let other_than = stage.filter(|_| named == Some(OTHER));
        match parts.choose(Wish {
            scope,
            needs_group,
            needs_data: is_command,
            node,
            size: 1,
            other_than,
            seed,
        }) {
            // Clients may go to another kind of nodes than the one that has the group.
            Some((_, members))
                if fault.concerns_clients()
                    && named.is_none()
                    && !fault.target.is_role()
                    && !members.iter().any(|node| parts.client_nodes().contains(node)) =>
            {
                Some(parts.client_nodes().to_vec())
            }
            Some((chosen, members)) => {
                fault.kind = fault.kind.within(Some(&chosen));
                Some(members)
            }
            None => all.filter(|_| named.is_none()),
        }
    }
}

/// The nodes from which a partition cuts these targets off, if it names a kind.
pub(super) fn lost_nodes(
    parts: Option<&dyn Parts>,
    fault: &Fault,
    targets: &[usize],
    count: usize,
) -> Vec<usize> {
    let Some((parts, kind)) = parts.zip(fault.cuts_off_from()) else { return Vec::new() };
    let is_lost = |&node: &usize| match kind {
        OTHER => targets.iter().all(|&target| parts.kind_of(target) != parts.kind_of(node)),
        _ => parts.kind_of(node) == kind,
    };
    (0..count).filter(is_lost).collect()
}
