//! Liveness: did the cluster serve clients while a majority of its nodes was healthy, and again after all faults were healed?
//!
//! Each fault has a time span and the nodes that it affects. The other nodes are healthy. While the same majority stays
//! healthy, a Raft cluster elects a leader and answers, so a long time without a successful operation is a violation.
//! When the majority changes, the time starts anew: the new majority may need an election first.

use crate::raft::learners::Learners;
use crate::sorting::{SharedSort, inserted};
use std::collections::BTreeSet;
use std::fmt;
use std::iter::once;
use std::ops::Range;
use std::time::Duration;

/// Why a cluster of one group must serve.
pub(crate) const MAJORITY: &str = "a majority was healthy";
const SECOND_NS: u64 = 1_000_000_000;
/// A cluster is too slow if it carries out less than this share of the operations of a healthy one.
const SLOW_SHARE: f64 = 0.1;
/// How long a cluster must have served again before its speed is judged.
const RECOVERED_NS_MIN: u64 = 4 * SECOND_NS;
/// Fewer operations before the faults do not show how fast the cluster is.
const HEALTHY_OPERATIONS_MIN: usize = 100;

/// A time span in which a fault affected some nodes. Times are nanoseconds since the start of the history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AffectedSpan {
    /// When the first node could be affected.
    pub from_ns: u64,
    /// When all nodes were healthy again.
    pub to_ns: u64,
    /// Names of the nodes that could not be relied on.
    pub nodes: Vec<String>,
}

/// A time span without a successful operation, although a majority was healthy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stall {
    /// The last success before it, or the time from which the majority was healthy.
    pub from_ns: u64,
    /// The next success, or the time until which the majority was healthy.
    pub to_ns: u64,
    /// Names of the nodes that were healthy all the time.
    pub healthy: Vec<String>,
}

/// A time span in which a cluster must serve, and the nodes that were healthy in all of it.
pub type Window = (Range<u64>, Vec<String>);

/// Returns every stall that is longer than `limit`, up to `end_ns`. `successes` are the times at which operations succeeded,
/// ascending. `nodes` are the names of all nodes.
pub fn stalls(
    successes: &[u64],
    faults: &[AffectedSpan],
    nodes: &[String],
    limit: Duration,
    end_ns: u64,
) -> Vec<Stall> {
    stalls_in(successes, majority_windows(faults, nodes, Learners::NONE, None, end_ns), limit)
}

pub(crate) fn stalls_in(successes: &[u64], windows: Vec<Window>, limit: Duration) -> Vec<Stall> {
    let limit_ns = limit.as_nanos() as u64;
    let mut stalls = Vec::new();
    for (window, healthy) in windows {
        let first = successes.partition_point(|&time| time < window.start);
        let last = successes.partition_point(|&time| time < window.end);
        let times = successes[first..last].iter().copied();
        let gaps = once(window.start).chain(times.clone()).zip(times.chain([window.end]));
        let gaps = gaps.filter(|(from_ns, to_ns)| to_ns - from_ns > limit_ns);
        stalls.extend(gaps.map(|(from_ns, to_ns)| Stall { from_ns, to_ns, healthy: healthy.clone() }));
    }
    stalls
}

/// The times in which `node` was healthy, and the same majority with it. `end_ns` is the end of the run.
pub(crate) fn healthy_times(
    faults: &[AffectedSpan],
    nodes: &[String],
    learners: &Learners,
    node: &str,
    end_ns: u64,
) -> Vec<Range<u64>> {
    majority_windows(faults, nodes, learners, Some(node), end_ns)
        .into_iter()
        .map(|(window, _)| window)
        .collect()
}

/// Returns when the first operation that began at or after `healed_ns` succeeded. `successes` are the invocation and the completion
/// of each successful operation. An earlier operation does not count: it may have succeeded because of the fault that was healed last.
pub(crate) fn first_success_after(
    successes: impl Iterator<Item = (u64, u64)>,
    healed_ns: u64,
) -> Option<u64> {
    successes.filter(|&(invoked_ns, _)| invoked_ns >= healed_ns).map(|(_, completed_ns)| completed_ns).min()
}

/// How long an outage may last in a cluster that was as fast as this one before its first fault, at `fault_ns`. `successes` are the times at
/// which operations succeeded, in any order. One election takes `failover` at most. Returns `None` if too few operations came before the fault.
pub fn outage_limit(
    successes: impl Iterator<Item = u64>,
    fault_ns: u64,
    failover: Duration,
) -> Option<Duration> {
    /// So many elections in a row do not all end with a split vote.
    const ELECTIONS: u32 = 10;
    /// A healed connection needs some time, however short the election timeout is.
    const SHORTEST: Duration = Duration::from_secs(3);
    let mut healthy: Vec<u64> = successes.filter(|&time| time < fault_ns).chain([fault_ns]).collect();
    healthy.order();
    let longest_gap = Duration::from_nanos(healthy.windows(2).map(|two| two[1] - two[0]).max()?);
    (healthy.len() > HEALTHY_OPERATIONS_MIN).then(|| (ELECTIONS * (failover + longest_gap)).max(SHORTEST))
}

/// A cluster that is much slower after the faults than before.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Slowdown {
    /// Operations that succeeded per second before the first fault.
    pub before: f64,
    /// Operations that succeeded in the best second after all faults were healed.
    pub after: f64,
}

impl fmt::Display for Slowdown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Slowdown { before, after } = self;
        write!(
            f,
            "after all faults were healed, the cluster carried out at most {after:.0} operations per second ({before:.0} before the faults)"
        )
    }
}

/// Compares the speed before the first fault, at `fault_ns`, with that after `served_ns`, when the cluster served again. `successes` are the
/// times at which operations succeeded, ascending. Returns `None` if the cluster is about as fast as before, or there was not enough time to tell.
pub fn slowdown(successes: &[u64], fault_ns: u64, served_ns: u64) -> Option<Slowdown> {
    let (&first_ns, &last_ns) = (successes.first()?, successes.last()?);
    let healthy_ns = fault_ns.saturating_sub(first_ns);
    let count = successes.partition_point(|&time| time < fault_ns);
    let is_known = healthy_ns >= SECOND_NS / 2 && count >= HEALTHY_OPERATIONS_MIN;
    if !is_known || last_ns.saturating_sub(served_ns) < RECOVERED_NS_MIN {
        return None;
    }
    let later = &successes[successes.partition_point(|&time| time < served_ns)..];
    // The operations in the second that begins with each one.
    let in_second = |(number, &from_ns): (usize, &u64)| {
        later.partition_point(|&time| time < from_ns + SECOND_NS) - number
    };
    let best = later.iter().enumerate().map(in_second).max()?;
    let before = count as f64 * SECOND_NS as f64 / healthy_ns as f64;
    let after = best as f64;
    (after < SLOW_SHARE * before).then_some(Slowdown { before, after })
}

/// Counts the elections after all faults were healed at `healed_ns`, if there are so many that the cluster has no stable leader. `elections`
/// are the times at which a node became leader. Returns `None` also if the leader changed before the first fault, at `fault_ns`: then the
/// election timeout is too short for this machine.
pub fn false_elections(elections: &[u64], fault_ns: u64, healed_ns: u64) -> Option<usize> {
    /// Elections so soon after the healing may still be caused by the faults.
    const SETTLE_NS: u64 = 2 * SECOND_NS;
    /// A busy machine can cause fewer.
    const ELECTIONS_MIN: usize = 5;
    let was_stable = fault_ns >= SECOND_NS / 2 && elections.iter().all(|&time| time >= fault_ns);
    let count = elections.iter().filter(|&&time| time > healed_ns + SETTLE_NS).count();
    // At this rate, the time before the faults would have had an election too.
    let calm_ns = elections.iter().max()?.saturating_sub(healed_ns + SETTLE_NS);
    (was_stable && count >= ELECTIONS_MIN && calm_ns / count as u64 <= fault_ns).then_some(count)
}

/// The time spans in which the same majority of the voters was healthy. If a node is given, it was healthy too.
pub(crate) fn majority_windows(
    faults: &[AffectedSpan],
    nodes: &[String],
    learners: &Learners,
    node: Option<&str>,
    end_ns: u64,
) -> Vec<Window> {
    let is_majority = |time_ns, healthy: &[String]| {
        learners.is_majority(nodes, time_ns, &|one| healthy.contains(one))
            && node.is_none_or(|node| healthy.iter().any(|one| one == node))
    };
    windows(faults, nodes, &learners.changes(), end_ns, &is_majority)
}

/// The time spans in which the same healthy nodes were enough to serve. `are_enough` gets a time and such nodes, and its answer for the same
/// nodes may change at each of `changes`. The time is split there and at every start and end of a fault. Neighbours that have enough healthy
/// nodes in common are joined.
pub fn windows(
    faults: &[AffectedSpan],
    nodes: &[String],
    changes: &[u64],
    end_ns: u64,
    are_enough: &dyn Fn(u64, &[String]) -> bool,
) -> Vec<Window> {
    let steps = faults.iter().flat_map(|fault| [fault.from_ns, fault.to_ns]).chain([0, end_ns]);
    let changes: BTreeSet<u64> =
        inserted(steps.chain(changes.iter().copied()).filter(|&time| time <= end_ns));
    let changes: Vec<u64> = changes.into_iter().collect();
    let mut windows: Vec<Window> = Vec::new();
    for part in changes.windows(2) {
        let (from_ns, to_ns) = (part[0], part[1]);
        let is_affected = |node: &String| {
            faults
                .iter()
                .any(|fault| fault.from_ns < to_ns && fault.to_ns > from_ns && fault.nodes.contains(node))
        };
        let healthy: Vec<String> = nodes.iter().filter(|node| !is_affected(node)).cloned().collect();
        if let Some((window, same)) = windows.last_mut().filter(|(window, _)| window.end == from_ns) {
            let common: Vec<String> = same.iter().filter(|node| healthy.contains(node)).cloned().collect();
            if are_enough(from_ns, &common)
                && (common.len() == same.len() || are_enough(window.start, &common))
            {
                (window.end, *same) = (to_ns, common);
                continue;
            }
        }
        if are_enough(from_ns, &healthy) {
            windows.push((from_ns..to_ns, healthy));
        }
    }
    windows
}

impl Stall {
    /// Describes it in a sentence. `what` did not succeed: an operation, or a kind of operation.
    pub fn describe(&self, what: &str) -> String {
        self.describe_although(what, MAJORITY)
    }

    /// The same with another reason why the cluster had to serve.
    pub(crate) fn describe_although(&self, what: &str, reason: &str) -> String {
        let seconds = |ns: u64| ns as f64 / 1e9;
        format!(
            "no {what} succeeded for {:.1} s, from {:.1} s on, although {reason}: {}",
            seconds(self.to_ns - self.from_ns),
            seconds(self.from_ns),
            self.healthy.join(" ")
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: u64 = 1_000_000_000;

    fn fault(from_s: u64, to_s: u64, nodes: &[&str]) -> AffectedSpan {
        AffectedSpan {
            from_ns: from_s * S,
            to_ns: to_s * S,
            nodes: nodes.iter().map(ToString::to_string).collect(),
        }
    }

    fn found(times_s: &[u64], faults: &[AffectedSpan], end_s: u64) -> Vec<String> {
        let nodes = ["n1", "n2", "n3"].map(str::to_owned);
        let successes: Vec<u64> = times_s.iter().map(|time_s| time_s * S).collect();
        let stalls = stalls(&successes, faults, &nodes, Duration::from_secs(10), end_s * S);
        stalls.iter().map(|stall| stall.describe("operation")).collect()
    }

    #[test]
    fn a_leader_must_be_as_stable_after_the_faults_as_before() {
        let count = |times_s: &[u64]| {
            false_elections(&times_s.iter().map(|time| time * S).collect::<Vec<_>>(), S, 10 * S)
        };
        assert_eq!(count(&[3, 13, 14, 15, 16, 17]), Some(5));
        assert_eq!(count(&[3, 11, 14, 15, 16, 17]), None, "the faults have caused one");
        assert_eq!(count(&[0, 13, 14, 15, 16, 17]), None, "it was never stable");
        assert_eq!(count(&[3, 13, 14, 15, 16, 99]), None, "they are too rare to compare");
    }

    #[test]
    fn a_cluster_must_be_about_as_fast_after_the_faults_as_before() {
        // 200 operations in the healthy second, and then one every `interval_ms`.
        let slowdown = |interval_ms: usize, end_ms: u64| {
            let times = (0..1000).step_by(5).chain((3000..end_ms).step_by(interval_ms));
            let times: Vec<u64> = times.map(|time_ms| time_ms * S / 1000).collect();
            slowdown(&times, S, 3 * S).map(|slowdown| slowdown.to_string())
        };
        assert_eq!(slowdown(40, 9000), None, "an eighth is enough");
        assert_eq!(slowdown(100, 6000), None, "it may still recover");
        assert_eq!(
            slowdown(100, 9000).as_deref(),
            Some(
                "after all faults were healed, the cluster carried out at most 10 operations per second (200 before the faults)"
            )
        );
    }

    #[test]
    fn a_healthy_majority_must_serve() {
        let one_down = [fault(1, 30, &["n1"])];
        assert_eq!(found(&[5, 14, 23, 30], &one_down, 31), [""; 0]);
        assert_eq!(
            found(&[5, 20], &one_down, 25),
            ["no operation succeeded for 15.0 s, from 5.0 s on, although a majority was healthy: n2 n3"]
        );
        assert_eq!(found(&[], &[], 9), [""; 0], "it may take that long");
        assert_eq!(found(&[], &[], 11).len(), 1);
    }

    #[test]
    fn without_the_same_healthy_majority_no_success_is_required() {
        let two_down = [fault(1, 30, &["n1"]), fault(2, 25, &["n2"])];
        assert_eq!(found(&[1, 34], &two_down, 36), [""; 0]);
        // One node after the other is down. At any time two are healthy, but no two of them for long.
        let rolling: Vec<AffectedSpan> = (0..9)
            .map(|turn| fault(1 + 4 * turn, 5 + 4 * turn, &[["n1", "n2", "n3"][turn as usize % 3]]))
            .collect();
        assert_eq!(found(&[1, 38], &rolling, 40), [""; 0]);
    }
}
