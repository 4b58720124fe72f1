//! The anomalies of transactions, and the isolation levels that forbid them (Adya 1999, Sections 3.2 and 4.2; Kingsbury & Alvaro 2020,
//! Section 5).
//!
//! Each level also forbids all anomalies of the levels above it. If a cycle contains process or real-time edges, only the session and the
//! real-time variants of a level forbid it.

/// An anomaly of transactions, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum IsolationAnomaly {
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

impl IsolationAnomaly {
    /// All that a check can find.
    pub(crate) fn all() -> Vec<IsolationAnomaly> {
        use CycleKind::{G0, G1c, G2Item, GNonadjacent, GSingle};
        use IsolationAnomaly::*;
        let mut all =
            vec![GarbageRead, DuplicateElements, G1a, DirtyUpdate, G1b, IncompatibleOrder, Internal];
        all.extend([
            NonRepeatableRead,
            LostUpdate,
            LongFork,
            WrongTotal,
            WrongBalance,
            NegativeBalance,
            UnexplainedRead,
        ]);
        for order in [CycleOrder::None, CycleOrder::Process, CycleOrder::Realtime] {
            all.extend([G0, G1c, GSingle, GNonadjacent, G2Item].map(|kind| Cycle(order, kind)));
            all.extend(
                [IsolationLevel::SnapshotIsolation, IsolationLevel::Serializable]
                    .map(|level| NoOrder(order, level)),
            );
        }
        all
    }

    /// Its name, the anomaly in a few words, and the weakest level that forbids it.
    pub(crate) fn properties(self) -> (&'static str, &'static str, Option<IsolationLevel>) {
        use IsolationAnomaly::*;
        use IsolationLevel::{ReadCommitted, ReadUncommitted, Serializable, SnapshotIsolation};
        macro_rules! ordered {
            ($name:literal) => {
                [$name, concat!($name, "-process"), concat!($name, "-realtime")][self.order() as usize]
            };
        }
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
                (ordered!("non-serializable"), "no serial order explains the results", Serializable)
            }
            NoOrder(_, level) => {
                (ordered!("no snapshots"), "no order of snapshots and commits explains the results", level)
            }
            Cycle(_, CycleKind::G0) => (ordered!("G0"), "write cycle", ReadUncommitted),
            Cycle(_, CycleKind::G1c) => (ordered!("G1c"), "circular information flow", ReadCommitted),
            Cycle(_, CycleKind::GSingle) => (ordered!("G-single"), "read skew", SnapshotIsolation),
            Cycle(_, CycleKind::GNonadjacent) => {
                (ordered!("G-nonadjacent"), "several read skews in one cycle", SnapshotIsolation)
            }
            Cycle(_, CycleKind::G2Item) => (ordered!("G2-item"), "write skew", Serializable),
        };
        (name, description, Some(level))
    }

    /// Its name, with the order that it needs: `G2-item-realtime`.
    pub fn name(self) -> &'static str {
        self.properties().0
    }

    /// The anomaly in a few words: `write skew`.
    pub fn description(self) -> &'static str {
        self.properties().1
    }

    /// The order edges that it needs. A level that does not respect this order allows the anomaly.
    pub(crate) fn order(self) -> CycleOrder {
        match self {
            IsolationAnomaly::Cycle(order, _) | IsolationAnomaly::NoOrder(order, _) => order,
            IsolationAnomaly::WrongBalance => CycleOrder::Realtime,
            _ => CycleOrder::None,
        }
    }
}

/// What a level promises about concurrent transactions, the weakest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum IsolationLevel {
    /// The isolation of the consistency model `read-uncommitted`.
    ReadUncommitted,
    /// The isolation of the consistency model `read-committed`.
    ReadCommitted,
    /// The isolation of the consistency model `snapshot-isolation`.
    SnapshotIsolation,
    /// The isolation of the consistency model `serializable`.
    Serializable,
}
