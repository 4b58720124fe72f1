//! The anomalies that were found in one history of transactions, and the levels that they rule out.

use std::collections::BTreeMap;

use crate::consistency::Consistency;
use crate::counterexample::Counterexample;
use crate::isolation::{CycleOrder, IsolationAnomaly, IsolationLevel};
use crate::sorting::inserted;

/// A consistency model of transactions: its isolation, and the order that it respects.
pub(super) type Level = (IsolationLevel, CycleOrder);

/// The levels that a dependency graph decides, strongest first.
const LEVELS: [(Consistency, IsolationLevel, CycleOrder); 8] = [
    (Consistency::StrictSerializable, IsolationLevel::Serializable, CycleOrder::Realtime),
    (Consistency::StrongSessionSerializable, IsolationLevel::Serializable, CycleOrder::Process),
    (Consistency::Serializable, IsolationLevel::Serializable, CycleOrder::None),
    (Consistency::StrongSnapshotIsolation, IsolationLevel::SnapshotIsolation, CycleOrder::Realtime),
    (Consistency::StrongSessionSnapshotIsolation, IsolationLevel::SnapshotIsolation, CycleOrder::Process),
    (Consistency::SnapshotIsolation, IsolationLevel::SnapshotIsolation, CycleOrder::None),
    (Consistency::ReadCommitted, IsolationLevel::ReadCommitted, CycleOrder::None),
    (Consistency::ReadUncommitted, IsolationLevel::ReadUncommitted, CycleOrder::None),
];

/// `None` if a dependency graph does not decide this consistency model.
pub(super) fn level(consistency: Consistency) -> Option<Level> {
    let found = LEVELS.iter().find(|(level, ..)| *level == consistency);
    found.map(|&(_, isolation, order)| (isolation, order))
}

impl IsolationAnomaly {
    /// Whether `consistency` always forbids it.
    pub(crate) fn is_forbidden_by(self, consistency: Consistency) -> bool {
        // They forbid some read skews too, but only the cycle itself shows which.
        if matches!(consistency, Consistency::ReadAtomic | Consistency::Causal) {
            let breaks_read_committed =
                self.properties().2.is_some_and(|weakest| weakest <= IsolationLevel::ReadCommitted);
            return self == IsolationAnomaly::NonRepeatableRead
                || (breaks_read_committed && self.order() <= CycleOrder::Process);
        }
        let (Some(weakest), Some((isolation, order))) = (self.properties().2, level(consistency)) else {
            return false;
        };
        weakest <= isolation && self.order() <= order
    }
}

/// All anomalies of a history: how often each occurred, and the evidence for the first of each.
#[derive(Debug, Default)]
pub(super) struct Anomalies(BTreeMap<IsolationAnomaly, (u64, Counterexample)>);

impl Anomalies {
    /// Counts an anomaly. `evidence` is called only for the first of each.
    pub(super) fn add(&mut self, anomaly: IsolationAnomaly, evidence: impl FnOnce() -> Counterexample) {
        self.0.entry(anomaly).or_insert_with(|| (0, evidence())).0 += 1;
    }

    /// Adds an anomaly that was counted elsewhere.
    pub(super) fn insert(&mut self, anomaly: IsolationAnomaly, count: u64, evidence: Counterexample) {
        self.0.insert(anomaly, (count, evidence));
    }

    /// Whether one of them rules out snapshot isolation with this order.
    pub(super) fn refute_snapshots(&self, order: CycleOrder) -> bool {
        let is_forbidden = |anomaly: &IsolationAnomaly| {
            anomaly.properties().2.is_some_and(|weakest| weakest <= IsolationLevel::SnapshotIsolation)
        };
        self.0.keys().any(|anomaly| is_forbidden(anomaly) && anomaly.order() <= order)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// How often each anomaly occurred, by name.
    pub(super) fn counts(&self) -> BTreeMap<String, u64> {
        inserted(self.0.iter().map(|(anomaly, &(count, _))| (anomaly.name().to_owned(), count)))
    }

    /// The evidence for the worst anomaly that `consistency` forbids. Of those that are about an order, the shortest cycle is the easiest to
    /// follow.
    pub(super) fn violation(&self, consistency: Consistency) -> Option<Counterexample> {
        let forbidden = self.0.iter().filter(|(anomaly, _)| anomaly.is_forbidden_by(consistency));
        let rank = |(anomaly, (_, evidence)): &(&IsolationAnomaly, &(u64, Counterexample))| match anomaly {
            IsolationAnomaly::Cycle(..) => evidence.operations.len(),
            IsolationAnomaly::NoOrder(..) => usize::MAX,
            _ => 0,
        };
        Some(forbidden.min_by_key(rank)?.1.1.clone())
    }

    /// The evidence for each anomaly that `consistency` forbids.
    pub(super) fn violations(&self, consistency: Consistency) -> Vec<Counterexample> {
        let forbidden = self.0.iter().filter(|(anomaly, _)| anomaly.is_forbidden_by(consistency));
        forbidden.map(|(_, (_, evidence))| evidence.clone()).collect()
    }

    /// The levels that forbid none of the anomalies, strongest first. Without `is_timed`, those with real time cannot be checked.
    pub(super) fn unrefuted(&self, is_timed: bool) -> Vec<(Consistency, Level)> {
        let levels = LEVELS.into_iter().filter(|&(.., order)| is_timed || order != CycleOrder::Realtime);
        let allowed = levels.filter(|level| !self.0.keys().any(|anomaly| anomaly.is_forbidden_by(level.0)));
        allowed.map(|(consistency, isolation, order)| (consistency, (isolation, order))).collect()
    }
}
