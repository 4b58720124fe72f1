//! Consistency models: what a system can promise about its histories.
//!
//! The names are those of Jepsen's map (<https://jepsen.io/consistency/models>). Some apply to operations on single
//! objects, the others to transactions ([`Consistency::fits`]).

use std::fmt;
use std::str::FromStr;

use crate::models::ModelKind;

/// A consistency model. Within each of the two groups, weaker models come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Consistency {
    /// Elements, changes and leases: none is lost, duplicated or invented, and a lease has one holder. There is no search for a total
    /// order of the operations.
    Integrity,
    /// Single objects: the reads of one process never go back to an older value.
    MonotonicReads,
    /// Single objects: a process observes its own writes.
    ReadYourWrites,
    /// Single objects and transactions: a process that observes an effect also observes everything that caused it.
    Causal,
    /// Single objects: there is one total order that respects the order of each process.
    Sequential,
    /// Single objects: there is one total order that respects real time (Herlihy & Wing 1990).
    Linearizable,
    /// Transactions: the writes have a total order (PL-1, Adya 1999).
    ReadUncommitted,
    /// Transactions: only committed values are read (PL-2).
    ReadCommitted,
    /// Transactions: either all effects of another transaction are visible, or none. A process observes its own earlier transactions.
    ReadAtomic,
    /// Transactions: each reads from one snapshot, and no two concurrent transactions write the same object.
    SnapshotIsolation,
    /// Like snapshot isolation, and a process observes its own earlier transactions (Daudjee & Salem 2006).
    StrongSessionSnapshotIsolation,
    /// Like snapshot isolation, and a transaction observes all transactions that committed before it started.
    StrongSnapshotIsolation,
    /// Transactions: there is one total order (PL-3). Without reads by a predicate, `repeatable-read` (PL-2.99) is the same.
    Serializable,
    /// Transactions: there is one total order, and each key by itself is linearizable. A transaction can miss an earlier one only on
    /// other keys.
    SerializableLinearizableKeys,
    /// Transactions: there is one total order that respects the order of each process.
    StrongSessionSerializable,
    /// Transactions: there is one total order that respects real time.
    StrictSerializable,
}

const ALL: [(&str, Consistency); 16] = [
    ("linearizable", Consistency::Linearizable),
    ("sequential", Consistency::Sequential),
    ("strict-serializable", Consistency::StrictSerializable),
    ("strong-session-serializable", Consistency::StrongSessionSerializable),
    ("serializable-linearizable-keys", Consistency::SerializableLinearizableKeys),
    ("serializable", Consistency::Serializable),
    ("strong-snapshot-isolation", Consistency::StrongSnapshotIsolation),
    ("strong-session-snapshot-isolation", Consistency::StrongSessionSnapshotIsolation),
    ("snapshot-isolation", Consistency::SnapshotIsolation),
    ("causal", Consistency::Causal),
    ("read-your-writes", Consistency::ReadYourWrites),
    ("monotonic-reads", Consistency::MonotonicReads),
    ("read-atomic", Consistency::ReadAtomic),
    ("read-committed", Consistency::ReadCommitted),
    ("read-uncommitted", Consistency::ReadUncommitted),
    ("integrity", Consistency::Integrity),
];

impl Consistency {
    /// The strongest consistency model for a model. It is the default of every check.
    pub fn strongest(model: ModelKind) -> Consistency {
        match model.is_transactional() {
            true => Consistency::StrictSerializable,
            false if model.tracks_elements() => Consistency::Integrity,
            false => Consistency::Linearizable,
        }
    }

    /// Whether this consistency model applies to the operations of the model.
    pub fn fits(self, model: ModelKind) -> bool {
        match self {
            Consistency::Integrity => model.tracks_elements(),
            _ if model.tracks_elements() => false,
            Consistency::Causal => true,
            _ => (self > Consistency::Linearizable) == model.is_transactional(),
        }
    }

    /// Whether every history that satisfies this consistency model also satisfies `weaker`.
    pub fn implies(self, weaker: Consistency) -> bool {
        use Consistency::*;
        let next: &[Consistency] = match self {
            Linearizable => &[Sequential],
            Sequential => &[Causal],
            Causal => &[ReadYourWrites, MonotonicReads, ReadAtomic],
            Integrity | MonotonicReads | ReadYourWrites | ReadUncommitted => &[],
            StrictSerializable => {
                &[StrongSessionSerializable, SerializableLinearizableKeys, StrongSnapshotIsolation]
            }
            SerializableLinearizableKeys => &[Serializable],
            StrongSessionSerializable => &[Serializable, StrongSessionSnapshotIsolation],
            Serializable => &[SnapshotIsolation],
            StrongSnapshotIsolation => &[StrongSessionSnapshotIsolation],
            StrongSessionSnapshotIsolation => &[SnapshotIsolation, Causal],
            SnapshotIsolation | ReadAtomic => &[ReadCommitted],
            ReadCommitted => &[ReadUncommitted],
        };
        self == weaker || next.iter().any(|next| next.implies(weaker))
    }

    /// All consistency models, strongest first within each of the two groups.
    pub fn all() -> impl Iterator<Item = Consistency> {
        ALL.iter().map(|(_, consistency)| *consistency)
    }
}

impl fmt::Display for Consistency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named = ALL.iter().find(|(_, consistency)| consistency == self);
        f.pad(named.expect("the table is complete").0)
    }
}

impl FromStr for Consistency {
    type Err = String;

    fn from_str(name: &str) -> Result<Consistency, String> {
        // Adya's PL-2.99 differs from serializability only in reads by a predicate, and no model has those.
        if name == "repeatable-read" {
            return Ok(Consistency::Serializable);
        }
        let known = ALL.iter().find(|(known, _)| *known == name).map(|(_, consistency)| *consistency);
        let names = || ALL.map(|(name, _)| name).join(", ");
        known.ok_or_else(|| {
            format!("unknown consistency `{name}` (hint: one of {}, repeatable-read)", names())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_parses_to_the_consistency_that_it_was_printed_from() {
        for consistency in Consistency::all() {
            assert_eq!(consistency.to_string().parse(), Ok(consistency));
        }
        let error = "serialisable".parse::<Consistency>().expect_err("no such thing").to_string();
        assert!(
            error.starts_with("unknown consistency `serialisable` (hint: one of linearizable, "),
            "{error}"
        );
    }

    #[test]
    fn the_strongest_fits() {
        for model in [
            ModelKind::Register,
            ModelKind::MultiRegister,
            ModelKind::Queue,
            ModelKind::Append,
            ModelKind::TotalQueue,
        ] {
            let strongest = Consistency::strongest(model);
            assert!(strongest.fits(model));
            assert_eq!(Consistency::all().find(|consistency| consistency.fits(model)), Some(strongest));
        }
    }
}
