//! What the checkers need of a cluster with kinds of nodes or groups, and the checker `groups`, which has the figures of each group.

use std::cmp::Reverse;
use std::ops::Range;

use rafture_checker::liveness::AffectedSpan;
use rafture_reports::counted;
use rafture_reports::groups::{self, DRAWN_MAX, GROUPS, GroupFigures};
use rafture_reports::results::findings::Hindrance;
use rafture_topology::Connectivity;
use rafture_workloads::systems::System;
use rafture_workloads::systems::described::groups::{Faults, Groups, Outage, Outline, Summary};

use super::{Check, Evidence, rounded};
use crate::run::RunPlan;
use crate::run::record::Record;

/// A remark names so many groups.
const NAMED_MAX: usize = 5;

pub(in crate::run) struct Parts<'a> {
    pub(super) groups: &'a Groups,
    pub(in crate::run) summaries: Vec<Summary>,
    pub(super) client_nodes: Vec<usize>,
    /// Whether the user wants the checks of the statuses.
    pub(super) are_checked: bool,
    changes: &'a [(u64, Connectivity)],
    /// When the load ended.
    end_ns: u64,
    unasked_keys: usize,
}

impl<'a> Parts<'a> {
    /// `None` if the cluster is one group of equal nodes.
    pub(in crate::run) fn of(plan: &RunPlan, system: &dyn System, record: &'a Record) -> Option<Parts<'a>> {
        let mut parts = Parts {
            groups: record.groups.as_ref()?,
            summaries: Vec::new(),
            client_nodes: Outline::of(system, plan.arguments.nodes).client_nodes,
            are_checked: plan.arguments.has_observer(),
            changes: &record.availability.quorum_loss.changes,
            end_ns: record.availability.end_ns,
            unasked_keys: record.ending.unasked_keys,
        };
        parts.summaries = parts.groups.summaries(parts.faults(&[], parts.end_ns));
        Some(parts)
    }

    pub(super) fn faults<'f>(&self, affected: &'f [AffectedSpan], end_ns: u64) -> Faults<'f>
    where
        'a: 'f,
    {
        Faults { affected, changes: self.changes, end_ns }
    }

    /// Whether a group whose keys are known has vanished. Those keys can no longer be read.
    pub(super) fn has_lost_group(&self) -> bool {
        self.summaries.iter().any(|group| group.requests.is_some() && group.members.is_empty())
    }

    /// The times in which the faults kept a group with data from serving.
    pub(in crate::run) fn forced_times(&self) -> Vec<Range<u64>> {
        self.groups.forced_times(&self.summaries, self.faults(&[], self.end_ns))
    }
}

/// `None` if the cluster is one group of equal nodes. It must come after `liveness`, which finds out whether `serves` has a value.
pub(super) fn judge(evidence: &Evidence<'_>) -> Option<Check> {
    let parts = evidence.parts?;
    let figures = figures(evidence, parts);
    let kinds = Vec::from_iter(figures.kinds.iter().map(|(kind, nodes)| format!("{} × {kind}", nodes.len())));
    let seen = match figures.without_request() {
        _ if figures.each.is_empty() => kinds.join(", "),
        Some(count) => {
            format!("{}, of which {count} got no request", counted(figures.each.len() as u64, "group"))
        }
        None => counted(figures.each.len() as u64, "group"),
    };
    let mut check = match parts.groups.problem() {
        Some(problem) => Check::unjudged(Hindrance::Harness, problem).having_seen(seen),
        None => Check::proved((figures.each.len() + kinds.len()) as u64, seen),
    };
    check.remarks.extend(figures.each.first().filter(|worst| worst.outages > 0).map(|_| figures.headline()));
    // A run that ended early has a better reason.
    if let Some(healed_ns) = evidence.healed_ns {
        let has_keys = |one: &&Summary| one.requests.is_some() && !one.members.is_empty();
        let unserved = parts.summaries.iter().filter(has_keys).filter(|one| one.served_ns < Some(healed_ns));
        let names = Vec::from_iter(unserved.map(|one| format!("`{}`", one.name)));
        if !names.is_empty() {
            let (count, first) =
                (counted(names.len() as u64, "group"), names[..names.len().min(NAMED_MAX)].join(", "));
            check.remarks.push(format!("{count} served no request after the healing, such as {first}"));
        }
        if parts.unasked_keys > 0 {
            let count = counted(parts.unasked_keys as u64, "key");
            check.remarks.push(format!(
                "the time was over before {count} got their last requests (hint: a higher --serve-within)"
            ));
        }
    }
    check.set(GROUPS, figures);
    Some(check)
}

fn figures(evidence: &Evidence<'_>, parts: &Parts<'_>) -> GroupFigures {
    let ms = |ns: u64| rounded(ns as f64 / 1e6);
    let outage = |outage: &Outage| {
        // A status shows the last moment before a fault.
        let begun = evidence
            .faults
            .iter()
            .filter(|fault| fault.applied_ns.is_some() && fault.planned_ns < outage.time.end);
        let nearest = begun.min_by_key(|fault| {
            [Some(fault.planned_ns), fault.undone_ns]
                .into_iter()
                .flatten()
                .map(|ns| ns.abs_diff(outage.time.start))
                .min()
        });
        groups::Outage {
            from_ms: ms(outage.time.start),
            recovery_ms: ms(outage.recovery_ns()),
            forced_ms: ms(outage.forced_ns),
            at_least: outage.time.end >= parts.end_ns,
            fault: nearest.map(|fault| fault.label.clone()),
        }
    };
    let worst = |group: &Summary| group.outages.iter().max_by_key(|one| one.recovery_ns()).cloned();
    let mut all = Vec::from_iter(&parts.summaries);
    all.sort_by_cached_key(|group| Reverse(worst(group).map(|one| one.recovery_ns())));
    let each = all.into_iter().enumerate().map(|(place, group)| {
        let reigns = group.reigns.iter().filter(|reign| place < DRAWN_MAX && reign.time.start < parts.end_ns);
        groups::Group {
            name: group.name.clone(),
            members: group.members.iter().map(|&node| evidence.nodes[node].clone()).collect(),
            requests: group.requests,
            outages: group.outages.len(),
            worst: worst(group).as_ref().map(outage),
            leaders: reigns
                .map(|one| {
                    (evidence.nodes[one.node].clone(), one.time.start / 1_000_000, one.time.end / 1_000_000)
                })
                .collect(),
        }
    });
    GroupFigures { kinds: parts.groups.kinds(), each: each.collect(), end_ms: ms(parts.end_ns) }
}
