//! Outages: how long the clients had no success around each fault. An outage includes the time that the fault itself forced, so
//! reports show the recovery time instead. `results.json` has both.
//!
//! ```text
//!              applied                    undone
//!  fault          ├──────────────────────────┤
//!  successes  • • •            • •  •  • •  •   • • •
//!                 └── outage ──┘
//!                 └ new leader ┘
//! ```
//!
//! - A **gap** is the time between one success of any client and the next. The start and the end of the history count as successes.
//! - The **outage** of a fault is the longest gap that overlaps the time in which the fault was active. The whole gap counts,
//!   also the part before or after the fault. A fault without effect on clients has the short gap between two operations.
//! - If faults overlap, one gap may count for several of them: the outage does not say which fault caused it.
//! - **After heal** is the time from the end of the fault to the first success of an operation that was invoked after it.
//! - **New leader** is the time from the fault to the first leader that was elected after it and within the outage.
//!
//! The resolution is the time between two operations.

use std::collections::BTreeMap;

use rafture_checker::sorting::SharedSort;

use super::Operation;
use super::latency::quantile;
use crate::fault::{FaultSpan, LeaderChange};
use crate::results::{FaultRecovery, OutageQuantiles, Recovery};

/// Measures the outage of every applied fault. `end_ns` is the end of the history.
pub(crate) fn recovery(
    operations: &[Operation],
    faults: &[FaultSpan],
    leaders: &[LeaderChange],
    end_ns: u64,
) -> Recovery {
    let successes = Successes::of(operations, end_ns);
    let mut each: Vec<FaultRecovery> =
        faults.iter().filter_map(|fault| fault_recovery(fault, operations, &successes, leaders)).collect();
    each.order_by_key(|fault| (fault.applied_ns, fault.id));
    let mut outages_by_kind = BTreeMap::<String, Vec<f64>>::new();
    for fault in &each {
        outages_by_kind.entry(fault.kind.clone()).or_default().push(fault.outage_ms);
    }
    Recovery {
        all: quantiles(each.iter().map(|fault| fault.outage_ms).collect()),
        by_fault: outages_by_kind
            .into_iter()
            .map(|(kind, outages_ms)| (kind, quantiles(outages_ms)))
            .collect(),
        each,
    }
}

fn fault_recovery(
    fault: &FaultSpan,
    operations: &[Operation],
    successes: &Successes,
    leaders: &[LeaderChange],
) -> Option<FaultRecovery> {
    let (applied_ns, last_ns) = fault.active(successes.end_ns)?;
    if applied_ns > successes.end_ns {
        return None;
    }
    let gap = successes.longest_gap(applied_ns, last_ns);
    Some(FaultRecovery {
        id: fault.id,
        kind: fault.kind.clone(),
        label: fault.label.clone(),
        detail: fault.detail.clone(),
        applied_ns,
        undone_ns: fault.undone_ns,
        outage_ms: ms_between(gap.from_ns, gap.until_ns),
        outage_began_ns: gap.from_ns,
        outage_ended_ns: gap.until_ns,
        recovered: gap.ends_in_success,
        after_heal_ms: fault.undone_ns.and_then(|undone_ns| after_heal_ms(operations, undone_ns)),
        new_leader_ms: new_leader_ms(leaders, applied_ns.max(gap.from_ns), gap.until_ns, applied_ns),
        recovery_ms: None,
        forced_ms: None,
        at_least: None,
        cause: None,
    })
}

/// The time until the first success of an operation that was invoked after the fault.
fn after_heal_ms(operations: &[Operation], undone_ns: u64) -> Option<f64> {
    let later = operations.iter().filter(|operation| operation.invoked_ns >= undone_ns);
    later.filter_map(Operation::succeeded_ns).min().map(|served_ns| ms_between(undone_ns, served_ns))
}

fn new_leader_ms(leaders: &[LeaderChange], from_ns: u64, until_ns: u64, applied_ns: u64) -> Option<f64> {
    leaders
        .iter()
        .filter_map(|leader| u64::try_from(leader.time_ns).ok())
        .filter(|time_ns| (from_ns..=until_ns).contains(time_ns))
        .min()
        .map(|time_ns| ms_between(applied_ns, time_ns))
}

/// The successes of all clients, prepared to find gaps.
struct Successes {
    /// Times of success, ascending.
    completed_ns: Vec<u64>,
    end_ns: u64,
}

struct Gap {
    from_ns: u64,
    until_ns: u64,
    ends_in_success: bool,
}

impl Successes {
    fn of(operations: &[Operation], end_ns: u64) -> Successes {
        let mut completed_ns: Vec<u64> = operations.iter().filter_map(Operation::succeeded_ns).collect();
        completed_ns.sort_unstable();
        Successes { completed_ns, end_ns }
    }

    /// The longest gap that overlaps `from_ns..=until_ns`. The first one among equals.
    fn longest_gap(&self, from_ns: u64, until_ns: u64) -> Gap {
        let times = &self.completed_ns;
        // Gap `i` ends with success `i`, so the first gap that matters ends after `from_ns`.
        let first = times.partition_point(|&time| time <= from_ns);
        let last = times.partition_point(|&time| time < until_ns);
        let mut longest = self.gap_before(first);
        for index in first + 1..=last {
            let gap = self.gap_before(index);
            if gap.length_ns() > longest.length_ns() {
                longest = gap;
            }
        }
        longest
    }

    /// The gap that ends with success number `index`, or with the end of the history.
    fn gap_before(&self, index: usize) -> Gap {
        let success_ns = self.completed_ns.get(index);
        Gap {
            from_ns: if index == 0 { 0 } else { self.completed_ns[index - 1] },
            until_ns: success_ns.copied().unwrap_or(self.end_ns),
            ends_in_success: success_ns.is_some(),
        }
    }
}

impl Gap {
    fn length_ns(&self) -> u64 {
        self.until_ns.saturating_sub(self.from_ns)
    }
}

fn ms_between(from_ns: u64, until_ns: u64) -> f64 {
    until_ns.saturating_sub(from_ns) as f64 / 1e6
}

fn quantiles(mut outages_ms: Vec<f64>) -> OutageQuantiles {
    outages_ms.order_by(f64::total_cmp);
    let [p50_ms, p99_ms, max_ms] = [0.5, 0.99, 1.0].map(|part| quantile(&outages_ms, part));
    OutageQuantiles { count: outages_ms.len() as u64, p50_ms, p99_ms, max_ms }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measure::Outcome;

    const MS: u64 = 1_000_000;

    /// Four clients, each with an operation every 4 ms that takes 2 ms. No operation completes within `silent`.
    fn operations_around(silent: std::ops::Range<u64>, end_ms: u64) -> Vec<Operation> {
        (0..4)
            .flat_map(|client| (client..end_ms - 2).step_by(4))
            .map(|invoked_ms| {
                let completed_ms = invoked_ms + 2;
                let stalled = invoked_ms < silent.end && completed_ms > silent.start;
                let completed_ms = if stalled { silent.end } else { completed_ms };
                Operation::completed(invoked_ms * MS, completed_ms * MS, Outcome::Ok)
            })
            .collect()
    }

    fn fault(applied_ms: u64, undone_ms: Option<u64>) -> FaultSpan {
        FaultSpan {
            kind: "kill".into(),
            label: "kill@leader".into(),
            applied_ns: Some(applied_ms * MS),
            undone_ns: undone_ms.map(|ms| ms * MS),
            ..FaultSpan::default()
        }
    }

    #[test]
    fn an_outage_of_known_length_is_measured_within_10_ms() {
        for known_ms in [0, 37, 250, 1500] {
            let operations = operations_around(1_000..1_000 + known_ms, 6_000);
            let measured = recovery(&operations, &[fault(1_000, Some(4_000))], &[], 6_000 * MS);
            let outage_ms = measured.each[0].outage_ms;
            assert!((outage_ms - known_ms as f64).abs() <= 10.0, "{outage_ms} is not {known_ms}");
            assert!(measured.each[0].recovered);
        }
    }

    #[test]
    fn an_outage_at_another_time_does_not_belong_to_the_fault() {
        let operations = operations_around(4_000..5_000, 6_000);
        let measured = recovery(&operations, &[fault(1_000, Some(2_000))], &[], 6_000 * MS);
        assert!(measured.each[0].outage_ms <= 10.0, "{:?}", measured.each[0]);
    }

    #[test]
    fn a_new_leader_within_the_outage_counts_from_the_fault() {
        let operations = operations_around(1_000..1_300, 3_000);
        let leader = |time_ms: i64| LeaderChange { time_ns: time_ms * MS as i64, node: "n2".into(), term: 2 };
        let leaders = [leader(-5), leader(990), leader(1_180), leader(2_500)];
        let measured = recovery(&operations, &[fault(1_000, Some(2_000))], &leaders, 3_000 * MS);
        assert_eq!(measured.each[0].new_leader_ms, Some(180.0));
    }

    /// An operation that was invoked during the fault says nothing about the time after the fault, even if it succeeds later.
    #[test]
    fn after_heal_ignores_operations_invoked_before_the_heal() {
        let operations = operations_around(1_000..2_500, 4_000);
        let measured = recovery(&operations, &[fault(1_000, Some(2_400))], &[], 4_000 * MS);
        assert_eq!(measured.each[0].after_heal_ms, Some(100.0));
    }

    #[test]
    fn a_service_that_never_returns_is_marked_as_not_recovered() {
        let operations = operations_around(4_000..5_000, 900);
        let measured = recovery(&operations, &[fault(1_000, None)], &[], 3_000 * MS);
        assert!(!measured.each[0].recovered);
        assert_eq!(measured.each[0].outage_ended_ns, 3_000 * MS);
        assert_eq!(measured.each[0].after_heal_ms, None);
    }

    #[test]
    fn a_fault_that_was_never_applied_is_not_measured() {
        let planned = FaultSpan::default();
        let measured = recovery(&operations_around(0..0, 100), &[planned], &[], 100 * MS);
        assert_eq!(measured.all, OutageQuantiles::default());
    }

    #[test]
    fn quantiles_are_values_that_were_measured() {
        let quantiles = quantiles(vec![30.0, 10.0, 20.0, 40.0]);
        assert_eq!((quantiles.p50_ms, quantiles.max_ms), (Some(20.0), Some(40.0)));
    }
}
