//! The anomalies of transactions, and the isolation levels that forbid them (Adya 1999, Sections 3.2 and 4.2; Kingsbury & Alvaro 2020,
//! Section 5).
//!
//! Each level also forbids all anomalies of the levels above it. If a cycle contains process or real-time edges, only the session and the
//! real-time variants of a level forbid it.

use std::collections::BTreeMap;
use std::fmt;

use crate::consistency::Consistency;
use crate::failure::Failure;
use crate::sorting::inserted;

/// An anomaly, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Anomaly {
    /// A transaction read a value that no transaction wrote.
    GarbageRead,
    /// A list contained an element twice, but it was appended once.
    DuplicateElements,
    /// A transaction read a value of an aborted transaction.
    G1a,
    /// A committed transaction appended to a list after an aborted one.
    DirtyUpdate,
    /// A transaction read a value that its writer overwrote in the same transaction.
    G1b,
    /// Two transactions read a list, and neither result is a prefix of the other.
    IncompatibleOrder,
    /// A transaction did not read its own earlier write, or read its own later write.
    Internal,
    /// A transaction read two versions of an object that it did not write.
    NonRepeatableRead,
    /// Two transactions read the same version of an object, and both updated it.
    LostUpdate,
    /// Two transactions read two writes in opposite orders.
    LongFork,
    /// The sum of all balances differed from that of other reads.
    WrongTotal,
    /// Two reads of an account do not fit the transfers before them.
    WrongBalance,
    /// A balance was negative.
    NegativeBalance,
    /// A transaction read a value whose write was not recorded. If the history is incomplete, this is not a violation.
    UnexplainedRead,
    /// There is no cycle, but a search found that no order explains all reads at this level.
    NoOrder(CycleOrder, IsolationLevel),
    /// A cycle in the dependency graph.
    Cycle(CycleOrder, CycleKind),
}

/// The kind of a cycle, by its dependency edges.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CycleKind {
    /// Only `ww` edges.
    G0,
    /// `ww` and `wr` edges.
    G1c,
    /// Exactly one `rw` edge.
    GSingle,
    /// Several `rw` edges, of which no two are adjacent.
    GNonadjacent,
    /// Several `rw` edges, of which two are adjacent.
    G2Item,
}

/// The order edges that a cycle needs, besides its dependency edges.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CycleOrder {
    /// None.
    None,
    /// The order of the transactions of each process.
    Process,
    /// Real-time order: one transaction completed before the other was invoked.
    Realtime,
}

impl Anomaly {
    /// Its name, the anomaly in a few words, and the weakest level that forbids it.
    pub(crate) fn properties(self) -> (&'static str, &'static str, Option<IsolationLevel>) {
        use Anomaly::*;
        use IsolationLevel::{ReadCommitted, ReadUncommitted, Serializable, SnapshotIsolation};
        let (name, description, level) = match self {
            GarbageRead => ("garbage read", "a read of a value that was never written", ReadUncommitted),
            DuplicateElements => ("duplicate elements", "an element twice in a list", ReadUncommitted),
            G1a => ("G1a", "aborted read", ReadCommitted),
            DirtyUpdate => ("dirty update", "a committed write on top of an aborted one", ReadCommitted),
            G1b => ("G1b", "intermediate read", ReadCommitted),
            IncompatibleOrder => {
                ("incompatible order", "reads disagree about the order of a list", ReadCommitted)
            }
            Internal => ("internal", "a transaction contradicts itself", ReadCommitted),
            NonRepeatableRead => {
                ("non-repeatable read", "a transaction read two versions", SnapshotIsolation)
            }
            LostUpdate => ("lost update", "two transactions updated the same version", SnapshotIsolation),
            LongFork => ("long fork", "two reads saw two writes in opposite orders", SnapshotIsolation),
            WrongTotal => ("wrong total", "the sum of all balances changed", SnapshotIsolation),
            WrongBalance => ("wrong balance", "a balance does not fit the transfers", SnapshotIsolation),
            NegativeBalance => ("negative balance", "a balance below zero", SnapshotIsolation),
            UnexplainedRead => {
                return ("unexplained read", "a read of a value whose write was not recorded", None);
            }
            NoOrder(_, Serializable) => {
                ("non-serializable", "no serial order explains the results", Serializable)
            }
            NoOrder(_, level) => {
                ("no snapshots", "no order of snapshots and commits explains the results", level)
            }
            Cycle(_, CycleKind::G0) => ("G0", "write cycle", ReadUncommitted),
            Cycle(_, CycleKind::G1c) => ("G1c", "circular information flow", ReadCommitted),
            Cycle(_, CycleKind::GSingle) => ("G-single", "read skew", SnapshotIsolation),
            Cycle(_, CycleKind::GNonadjacent) => {
                ("G-nonadjacent", "several read skews in one cycle", SnapshotIsolation)
            }
            Cycle(_, CycleKind::G2Item) => ("G2-item", "write skew", Serializable),
        };
        (name, description, Some(level))
    }

    /// The name with a description: `G2-item (write skew)`.
    pub(super) fn described(self) -> String {
        format!("{self} ({})", self.properties().1)
    }

    /// The order edges that it needs. A level that does not respect this order allows the anomaly.
    fn order(self) -> CycleOrder {
        match self {
            Anomaly::Cycle(order, _) | Anomaly::NoOrder(order, _) => order,
            Anomaly::WrongBalance => CycleOrder::Realtime,
            _ => CycleOrder::None,
        }
    }

    /// Whether `consistency` always forbids it.
    pub fn is_forbidden_by(self, consistency: Consistency) -> bool {
        // They forbid some read skews too, but only the cycle itself shows which.
        if matches!(consistency, Consistency::ReadAtomic | Consistency::Causal) {
            let breaks_read_committed =
                self.properties().2.is_some_and(|weakest| weakest <= IsolationLevel::ReadCommitted);
            return self == Anomaly::NonRepeatableRead
                || (breaks_read_committed && self.order() <= CycleOrder::Process);
        }
        let (Some(weakest), Some((isolation, order))) = (self.properties().2, level(consistency)) else {
            return false;
        };
        weakest <= isolation && self.order() <= order
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let order = match self {
            Anomaly::Cycle(CycleOrder::Process, _) | Anomaly::NoOrder(CycleOrder::Process, _) => "-process",
            Anomaly::Cycle(CycleOrder::Realtime, _) | Anomaly::NoOrder(CycleOrder::Realtime, _) => {
                "-realtime"
            }
            _ => "",
        };
        write!(f, "{}{order}", self.properties().0)
    }
}

/// What a level promises about concurrent transactions, the weakest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum IsolationLevel {
    /// See [`Consistency::ReadUncommitted`].
    ReadUncommitted,
    /// See [`Consistency::ReadCommitted`].
    ReadCommitted,
    /// See [`Consistency::SnapshotIsolation`].
    SnapshotIsolation,
    /// See [`Consistency::Serializable`].
    Serializable,
}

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

/// All anomalies of a history: how often each occurred, and the evidence for the first of each.
#[derive(Debug, Default)]
pub(super) struct Anomalies(BTreeMap<Anomaly, (u64, Failure)>);

impl Anomalies {
    /// Counts an anomaly. `evidence` is called only for the first of each.
    pub(super) fn add(&mut self, anomaly: Anomaly, evidence: impl FnOnce() -> Failure) {
        self.0.entry(anomaly).or_insert_with(|| (0, evidence())).0 += 1;
    }

    /// Adds an anomaly that was counted elsewhere.
    pub(super) fn insert(&mut self, anomaly: Anomaly, count: u64, evidence: Failure) {
        self.0.insert(anomaly, (count, evidence));
    }

    /// Whether one of them rules out snapshot isolation with this order.
    pub(super) fn refute_snapshots(&self, order: CycleOrder) -> bool {
        let is_forbidden = |anomaly: &Anomaly| {
            anomaly.properties().2.is_some_and(|weakest| weakest <= IsolationLevel::SnapshotIsolation)
        };
        self.0.keys().any(|anomaly| is_forbidden(anomaly) && anomaly.order() <= order)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// How often each anomaly occurred, by name.
    pub(super) fn counts(&self) -> BTreeMap<String, u64> {
        inserted(self.0.iter().map(|(anomaly, &(count, _))| (anomaly.to_string(), count)))
    }

    /// The evidence for the worst anomaly that `consistency` forbids. Of those that are about an order, the shortest cycle is the easiest to
    /// follow.
    pub(super) fn violation(&self, consistency: Consistency) -> Option<Failure> {
        let forbidden = self.0.iter().filter(|(anomaly, _)| anomaly.is_forbidden_by(consistency));
        let rank = |(anomaly, (_, evidence)): &(&Anomaly, &(u64, Failure))| match anomaly {
            Anomaly::Cycle(..) => evidence.operations.len(),
            Anomaly::NoOrder(..) => usize::MAX,
            _ => 0,
        };
        Some(forbidden.min_by_key(rank)?.1.1.clone())
    }

    /// The evidence for each anomaly that `consistency` forbids.
    pub(super) fn violations(&self, consistency: Consistency) -> Vec<Failure> {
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
