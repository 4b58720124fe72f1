//! What the checkers need of a cluster with kinds of nodes or groups, and the checker `groups`, which has the figures of each group.

use std::cmp::Reverse;
use std::ops::Range;

use rafture_checker::liveness::AffectedSpan;
use rafture_checker::summary::{Reason, ReasonKind};
use rafture_reports::counted;
use rafture_reports::groups::{self, DRAWN_MAX, GroupFigures};
use rafture_types::topology::Connectivity;
use rafture_workloads::systems::System;
use rafture_workloads::systems::described::groups::{Faults, Groups, Outage, Outline, Reach, Summary};

use super::{Check, Evidence, keys, rounded};
use crate::run::Arguments;
use crate::run::plan::Item;
use crate::run::record::Record;

pub(in crate::run) struct Parts {
    pub(in crate::run) groups: Groups,
    pub(super) summaries: Vec<Summary>,
    pub(super) client_nodes: Vec<usize>,
    /// Whether the user wants the checks of the statuses.
    pub(super) are_checked: bool,
    changes: Vec<(u64, Connectivity)>,
    /// When the load ended.
    end_ns: u64,
    /// The groups that the load had to reach. A run that has ended early has none, because it has a better reason.
    reach: Vec<Reach>,
    unasked_keys: usize,
}

impl Parts {
    pub(super) fn of(arguments: &Arguments, system: &dyn System, groups: Groups, record: &Record) -> Parts {
        let mut parts = Parts {
            summaries: Vec::new(),
            client_nodes: Outline::of(system, arguments.nodes).client_nodes,
            are_checked: arguments.has_observer(),
            changes: record.availability.quorum_loss.changes.clone(),
            end_ns: record.availability.end_ns,
            reach: record.healed_ns.map(|healed_ns| groups.reach(healed_ns)).unwrap_or_default(),
            unasked_keys: record.ending.unasked_keys,
            groups,
        };
        parts.summaries = parts.groups.summaries(parts.faults(&[], parts.end_ns));
        parts
    }

    pub(super) fn faults<'f>(&'f self, affected: &'f [AffectedSpan], end_ns: u64) -> Faults<'f> {
        Faults { affected, changes: &self.changes, end_ns }
    }

    /// The groups that this run owes.
    pub(super) fn owed(&self) -> impl Iterator<Item = Item> {
        self.reach.iter().map(|one| Item::Group(one.group.clone()))
    }

    /// The times in which the faults kept a group with data from serving.
    pub(super) fn forced_times(&self) -> Vec<Range<u64>> {
        self.groups.forced_times(&self.summaries, self.faults(&[], self.end_ns))
    }
}

/// `None` if the cluster is one group of equal nodes. It must come after `liveness`, which finds out whether `serves` has a value.
pub(super) fn judge(evidence: &Evidence) -> Option<Check> {
    let parts = evidence.parts.as_ref()?;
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
        Some(problem) => Check::inconclusive(ReasonKind::Harness, problem).having_seen(seen),
        None => Check::passed((figures.each.len() + kinds.len()) as u64, seen),
    };
    // The recovery times of the run are those of its only group.
    check.remarks.extend((figures.each.len() > 1 && figures.disturbed() > 0).then(|| figures.headline()));
    for one in &parts.reach {
        let successes = if one.is_listed { one.successes } else { 0 };
        check.tested(Item::Group(one.group.clone()), successes, Some(why_untested(one)));
    }
    check.figures.groups = Some(figures);
    let gap = unproved(evidence, parts).filter(|_| !keys::is_silence_explained(evidence));
    Some(check.hindered(gap.map(|reason| Reason::new(ReasonKind::TooLittle, reason))))
}

fn why_untested(Reach { group, is_listed, requests, .. }: &Reach) -> String {
    match (is_listed, requests) {
        (false, _) => format!(
            "`of-key` puts keys into `{group}`, which no node reports (hint: it must give an id of `each`)"
        ),
        (true, 0) => format!(
            "no key that `of-key` puts into `{group}` got a request (hint: a group without keys belongs in another table)"
        ),
        (true, _) => format!("no operation succeeded in `{group}`"),
    }
}

/// What the proof of service has not reached, although it has worked before.
fn unproved(evidence: &Evidence, parts: &Parts) -> Option<String> {
    if parts.reach.is_empty() {
        let count = counted(parts.unasked_keys as u64, "further key");
        return (parts.unasked_keys > 0).then(|| format!("{count} got no service after the healing"));
    }
    let silent =
        parts.reach.iter().filter(|one| one.successes > 0 && one.served_ns < evidence.record.healed_ns);
    let names = keys::listed(silent.map(|one| &*one.group))?;
    Some(format!("{names} served no request after the healing"))
}

fn figures(evidence: &Evidence, parts: &Parts) -> GroupFigures {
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
