//! The checks of samples in a cluster with several groups. Each group is checked by itself, and the outcomes are added up.
//!
//! Most checks count a majority of the members. So they begin anew whenever the members change. The others follow a group through all changes.

use std::collections::BTreeMap;
use std::ops::Range;

use super::{
    Answer, BrokenPromise, Checker, Circumstances, Disturbance, Harm, Monitor, Outcome, Promise, Promises,
    SEEN_MIN, VIOLATIONS_MAX,
};
use crate::sorting::{SharedSort, inserted};

/// The members may have changed this long before a status showed it.
const NOTICE_NS: u64 = 3_000_000_000;

/// One group of a cluster.
#[derive(Debug, Clone)]
pub struct Group {
    /// As in [`Answer::group`].
    pub name: String,
    /// What it promises.
    pub promises: Promises,
    /// Its members over time, in order.
    pub periods: Vec<Period>,
}

/// A time in which a group had the same members. It lasts until the next one begins.
#[derive(Debug, Clone)]
pub struct Period {
    /// When a status first showed them.
    pub from_ns: u64,
    /// The names of the nodes. Without any, the group has vanished, and a later one of the same name is another group.
    pub members: Vec<String>,
}

/// The checks of one group while the answers come in.
struct Checks<'c> {
    group: &'c Group,
    /// The periods that have not begun yet.
    later: &'c [Period],
    monitor: Monitor,
    periods: Vec<(Range<u64>, Checker<'c>)>,
    violations: Vec<BrokenPromise>,
}

/// Checks the answers about these groups. The nodes and the promises of `circumstances` are replaced by those of each group.
pub fn check_groups(
    answers: &mut dyn Iterator<Item = Answer>,
    groups: &[Group],
    circumstances: &Circumstances,
) -> Outcome {
    let monitor = |group: &Group| {
        let mut monitor = Monitor::for_any_members(group.promises.clone());
        if circumstances.has_data_loss {
            monitor.expect_data_loss();
        }
        monitor
    };
    let periods = Vec::from_iter(groups.iter().map(|group| steady_periods(group, circumstances)));
    let mut all: BTreeMap<&str, Checks<'_>> = inserted(groups.iter().zip(&periods).map(|(group, own)| {
        let periods = own.iter().map(|(time, one)| (time.clone(), Checker::new(one))).collect();
        let (later, monitor) = (&group.periods[..], monitor(group));
        (&*group.name, Checks { group, later, monitor, periods, violations: Vec::new() })
    }));
    let mut total = Outcome::default();
    for answer in answers {
        let Some(checks) = answer.group.as_deref().and_then(|name| all.get_mut(name)) else { continue };
        while let Some((next, rest)) = checks.later.split_first().filter(|(one, _)| one.from_ns < answer.time)
        {
            if next.members.is_empty() {
                let ended = std::mem::replace(&mut checks.monitor, monitor(checks.group));
                checks.violations.extend(ended.violations.0);
            }
            checks.later = rest;
        }
        checks.monitor.add(&answer);
        let period = checks.periods.iter_mut().find(|(time, _)| time.contains(&answer.asked));
        if let Some((_, checker)) = period.filter(|(_, one)| one.circumstances.nodes.contains(&answer.node)) {
            checker.add(&answer);
        }
        *total.samples.entry(answer.node).or_default() += 1;
    }
    // For each promise: the time that its checks have seen, and the time that they should have seen.
    let mut seen: BTreeMap<Promise, (f64, f64)> = BTreeMap::new();
    for Checks { group, monitor, periods, mut violations, .. } in all.into_values() {
        violations.extend(monitor.violations.0);
        for (time, checker) in periods {
            let length = (time.end.min(circumstances.end_ns).saturating_sub(time.start) as f64).max(1.0);
            let outcome = checker.finish();
            for (promise, share) in outcome.seen_shares {
                let sums = seen.entry(promise).or_default();
                *sums = (sums.0 + share * length, sums.1 + length);
            }
            total.compared_states += outcome.compared_states;
            total.deposed_leaders += outcome.deposed_leaders;
            violations.extend(outcome.violations);
        }
        total.violations.extend(violations.into_iter().map(|one| one.in_group(&group.name)));
    }
    total.seen_shares =
        inserted(seen.into_iter().map(|(one, (seen, due))| (one, (100.0 * seen / due).round() / 100.0)));
    (total.checked, total.blind) =
        total.seen_shares.keys().partition(|one| total.seen_shares[one] >= SEEN_MIN);
    total.violations = earliest(total.violations);
    total
}

/// The times in which the members of a group are certain, each with the circumstances for its checks.
fn steady_periods(group: &Group, all: &Circumstances) -> Vec<(Range<u64>, Circumstances)> {
    let ends = group.periods.iter().skip(1).map(|next| next.from_ns.saturating_sub(NOTICE_NS));
    let periods = group.periods.iter().zip(ends.chain([u64::MAX]));
    let steady = periods.filter(|(period, end_ns)| period.from_ns < *end_ns && !period.members.is_empty());
    let circumstances = |(Period { from_ns, members }, end_ns): (&Period, u64)| {
        let mut own =
            Circumstances { nodes: members.clone(), promises: group.promises.clone(), ..all.clone() };
        if members.len() == 1 {
            // A single member is its own majority.
            let cuts = own.disturbances.iter_mut().filter(|one| matches!(one.harm, Harm::Cut(_)));
            cuts.for_each(|one| one.harm = Harm::Slow);
        }
        // Outside of the period, its members need neither answer nor make progress.
        let outside = [0..*from_ns, end_ns..u64::MAX].into_iter().filter(|time| !time.is_empty());
        own.disturbances.extend(outside.map(|time| Disturbance {
            time,
            nodes: members.clone(),
            harm: Harm::Stop,
        }));
        (*from_ns..end_ns, own)
    };
    steady.map(circumstances).collect()
}

/// The first few violations of each promise, each once.
fn earliest(mut all: Vec<BrokenPromise>) -> Vec<BrokenPromise> {
    all.order_by_key(|one| one.times_ns.iter().copied().max().unwrap_or(0));
    let mut kept: Vec<BrokenPromise> = Vec::new();
    for violation in all {
        let mut same = kept.iter().filter(|one| one.invariant == violation.invariant);
        if same.clone().count() < VIOLATIONS_MAX && same.all(|one| one.sentence != violation.sentence) {
            kept.push(violation);
        }
    }
    kept
}

impl BrokenPromise {
    /// Failed transfers are counted for the whole cluster.
    fn in_group(self, group: &str) -> BrokenPromise {
        if self.invariant == Promise::Transfer {
            return self;
        }
        let sentence = format!("in the group `{group}`, {}", self.sentence);
        BrokenPromise { sentence, group: Some(group.into()), ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::samples::Sample;
    use crate::trace::Role;

    const SECOND: u64 = 1_000_000_000;

    /// A second, a group, a node, its term, whether it leads, and its last and committed entry.
    type Line<'a> = (u64, &'a str, &'a str, u64, bool, [u64; 2]);

    fn sentences(periods: &[(u64, &str)], lines: &[Line<'_>]) -> Vec<String> {
        let period = |&(second, members): &(u64, &str)| Period {
            from_ns: second * SECOND,
            members: members.split_whitespace().map(Into::into).collect(),
        };
        let promises = Promises::default().with(&[Promise::AtomicStatus]);
        let groups = ["a", "b"].map(|name| Group {
            name: name.into(),
            promises: promises.clone(),
            periods: periods.iter().map(period).collect(),
        });
        let mut answers = lines.iter().map(|&(second, group, node, term, leads, [last, commit])| Answer {
            time: second * SECOND,
            asked: second * SECOND,
            node: node.into(),
            // Each answer is from another process, so that only the checks across nodes and restarts apply.
            life: second,
            group: Some(group.into()),
            sample: Sample {
                term: Some(term),
                role: Some(if leads { Role::Leader } else { Role::Follower }),
                last: Some(last),
                commit: Some(commit),
                ..Sample::default()
            },
            ..Answer::default()
        });
        let outcome = check_groups(&mut answers, &groups, &Circumstances::default());
        outcome.violations.into_iter().map(|one| one.sentence).collect()
    }

    #[test]
    fn two_leaders_of_a_term_are_a_violation_only_within_one_group() {
        let (first, all) = ((1, "a", "n1", 1, true, [0, 0]), [(0, "n1 n2 n3")]);
        assert_eq!(sentences(&all, &[first, (2, "b", "n2", 1, true, [0, 0])]), [""; 0]);
        let lines = [first, (9, "a", "n2", 1, true, [0, 0])];
        let expected = ["in the group `a`, `n2` and `n1` were both leader of term 1"];
        assert_eq!(sentences(&all, &lines), expected);
        assert_eq!(sentences(&[(0, "n1 n2 n3"), (5, "n1 n2 n4")], &lines), expected, "across a change");
        assert_eq!(sentences(&[(0, "n1 n2 n3"), (5, ""), (6, "n2 n3 n4")], &lines), [""; 0], "a new group");
    }

    #[test]
    fn a_majority_is_one_of_the_present_members() {
        let lines = [
            (1, "a", "n1", 1, true, [5, 5]),
            (2, "a", "n2", 1, false, [5, 5]),
            (3, "a", "n3", 1, false, [5, 5]),
            (11, "a", "n1", 1, true, [9, 9]),
            (12, "a", "n2", 1, false, [5, 5]),
            (13, "a", "n3", 1, false, [5, 5]),
        ];
        let found = sentences(&[(0, "n1 n2 n3")], &lines);
        assert!(found.len() == 1 && found[0].contains("the logs of a majority ended before it"), "{found:?}");
        assert_eq!(sentences(&[(0, "n1 n2 n3"), (10, "n1 n2 n4")], &lines), [""; 0], "n3 has left");
        assert_eq!(sentences(&[(0, "n1 n2 n3"), (14, "n1 n2 n4")], &lines), [""; 0], "that was seen late");
    }
}
