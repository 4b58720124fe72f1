//! The kinds of violations that a history can have, and their names.
//!
//! Stored runs and the signatures in users' files contain these names, so a name never changes.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub use crate::isolation::IsolationAnomaly;

macro_rules! anomalies {
    ($($(#[$attribute:meta])? $anomaly:ident $name:literal $meaning:literal)+) => {
        /// What is wrong with a history. If an engine finds several anomalies, it shows the one that is first here.
        ///
        /// As text, an anomaly is its [name](Anomaly::name). One of transactions also has a description: `G2-item (write skew)`.
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        pub enum Anomaly {
            $(#[doc = $meaning] $(#[$attribute])? $anomaly,)+
            /// An anomaly that an isolation level forbids.
            Isolation(IsolationAnomaly),
            /// Any other name, such as one that a rule, a program or a model of the user has chosen. [`Anomaly::from`] makes it.
            Custom(String),
        }

        /// The anomalies that have no fields.
        static PLAIN: &[Anomaly] = &[$(Anomaly::$anomaly),+];

        impl Anomaly {
            /// The name in counts and signatures: `stale read`, `G2-item`.
            pub fn name(&self) -> &str {
                match self {
                    $(Anomaly::$anomaly => $name,)+
                    Anomaly::Isolation(anomaly) => anomaly.name(),
                    Anomaly::Custom(name) => name,
                }
            }
        }
    };
}

anomalies! {
    // Elements that are lost, duplicated or invented, and leases. The worst is first.
    LostElement "lost element" "An element was acknowledged, but it is gone."
    PhantomElement "phantom element" "An element was never added, or came out before it was added."
    DuplicatedElement "duplicated element" "An element came out more often than it was added."
    SkippedElement "skipped element" "A message did not reach a consumer that read on."
    ConflictingOffset "conflicting offset" "An offset of a log has several messages."
    Reordered "reordered" "Elements or appends came in an order that contradicts real time."
    OffsetWentBack "offset went back" "A consumer read an offset after a higher one."
    WrongCommittedOffset "wrong committed offset" "A committed offset is ahead of what consumers have committed."
    DuplicatedId "duplicated id" "The same id was generated twice."
    TwoHolders "two holders" "A client acquired a lock or a lease that another one must still have had."
    LostLease "lost lease" "A lease was gone before it could expire."
    WrongSum "wrong sum" "A counter is not the sum of what was added."
    WrongAnswer "wrong answer" "A server sent something else than it had received."
    // Calls of etcd's API. A cause comes before the anomalies that follow from it.
    WrongPermission "wrong permission" "A call was allowed or denied against the roles of its user."
    RejectedWrite "rejected write took effect" "A write was answered with a definite error, but it took effect."
    RevisionWentBack "revision went back" "A call got a lower revision than one that had completed before it."
    LowerRevision "write at a lower revision" "A write was seen at a lower revision than its response had named."
    HigherRevision "write at a higher revision" "A write was seen at a higher revision than its response had named."
    StaleRead "stale read" "A read of any kind of object missed a write that was still there."
    PhantomChange "phantom change" "A change was seen that no call can have made."
    WrongResponse "wrong response" "A response does not fit the store at its revision."
    WrongError "wrong error" "An error, or its absence, does not fit the store."
    HashMismatch "hash mismatch" "Two nodes have different hashes of the same revisions."
    // Watches of etcd. A name begins with that of the guarantee in etcd's manual, if there is one.
    WatchNotOrdered "watch not ordered" "A watch got an event after one with a higher revision."
    WatchNotUnique "watch not unique" "A watch got an event twice."
    WatchEventBeforeStart "watch event before the start revision" "A watch got an event from before its start."
    WatchNotBookmarkable "watch not bookmarkable" "A progress notification overtook an event."
    WatchNotReliable "watch not reliable" "A watch missed an event."
    WatchNotReliableBelowCompaction "watch not reliable below a compaction" "A watch missed an event that was compacted."
    WatchNotReliableAtCompaction "watch not reliable at a compaction" "A watch missed an event at the revision of a compaction."
    WatchNotAtomic "watch not atomic" "The events of one revision came in several responses."
    WatchEventNotRequested "watch event not requested" "A watch got an event that its range or its filters exclude."
    WatchWrongPrevious "watch event with wrong prev_kv" "An event has a wrong previous value."
    WatchProgressBeforeStart "watch progress before the start revision" "A watch got a progress notification from before its start."
    // Linearizability.
    #[default]
    NonLinearizable "non-linearizable" "There is no valid order, and no other anomaly explains why."
    PhantomRead "phantom read" "A read returned a value that was never written."
    AbortedRead "aborted read" "A read returned a value that only a failed operation wrote."
    FutureRead "future read" "A read returned a value that was written only later."
    IntermediateRead "intermediate read" "A read returned a value that its transaction replaced itself."
    FracturedRead "fractured read" "Only a part of the writes of a transaction was observed."
    LostWrite "lost write" "A write was acknowledged, but it is gone."
    LostOrStale "lost or stale" "A read missed a write, and no evidence of the run says whether the write is lost or the read is stale."
    LostUpdate "lost update" "Two compare-and-sets replaced the same value."
    WrongMismatch "wrong mismatch" "A compare-and-set was refused, although the expected value was stored."
    LostAppend "lost append" "A successful append is missing, and no operation ever observed it."
    DuplicatedAppend "duplicated append" "An append took effect more than once."
    WrongEmpty "wrong empty" "A queue or stack was found empty although it contained a value."
    CausalReversal "causal reversal" "A value was observed without one that had been inserted before it."
    LostIncrement "lost increment" "A counter was lower than the sum of all completed additions."
    ImpossibleCount "impossible count" "A counter was higher than the sum of all additions."
    TooManyHolders "too many holders" "A semaphore was acquired while all its permits were held."
    ReleasedWhileFree "released while free" "A lock was released while it was not held."
    ReleasedByNonOwner "released by non-owner" "A client released a lock that it did not hold."
    AcquiredTwice "acquired twice" "The owner acquired a lock again that is not reentrant."
    TokenNotHigher "token not higher" "An owner got a fencing token that an earlier one may have had."
    WrongToken "wrong token" "An owner got two fencing tokens."
    UnexplainedCompaction "unexplained compaction" "etcd refused a revision as compacted, but no compaction explains that."
    // Consistency models without real time.
    InternalInconsistency "internal inconsistency" "A transaction did not read its own write."
    NonMonotonicRead "non-monotonic read" "A process or a transaction read an older version than before."
    LostOwnWrite "lost own write" "A process did not read its own write."
    CausalityViolation "causality violation" "An operation did not see a write that precedes it."
    NonSequential "non-sequential" "No order that respects the order of each client explains the results."
}

impl Anomaly {
    /// All anomalies that are not [`Anomaly::Custom`].
    pub fn all() -> impl Iterator<Item = Anomaly> {
        PLAIN.iter().cloned().chain(IsolationAnomaly::all().into_iter().map(Anomaly::Isolation))
    }

    /// Whether it is a cycle of transactions in which a read is older than a write that had ended before it.
    pub fn is_stale_cycle(&self) -> bool {
        use crate::isolation::CycleKind::{G2Item, GNonadjacent, GSingle};
        use crate::isolation::CycleOrder::Realtime;
        matches!(self, Anomaly::Isolation(IsolationAnomaly::Cycle(Realtime, GSingle | GNonadjacent | G2Item)))
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Anomaly::Isolation(anomaly) => write!(f, "{} ({})", anomaly.name(), anomaly.description()),
            _ => f.write_str(self.name()),
        }
    }
}

/// The anomaly that is displayed as this text.
impl From<&str> for Anomaly {
    fn from(text: &str) -> Anomaly {
        let is_it = |known: &Anomaly| text.starts_with(known.name()) && known.to_string() == text;
        Anomaly::all().find(is_it).unwrap_or_else(|| Anomaly::Custom(text.to_owned()))
    }
}

impl Serialize for Anomaly {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Anomaly {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Anomaly, D::Error> {
        Ok(Anomaly::from(String::deserialize(deserializer)?.as_str()))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    fn of_name(name: &str) -> Anomaly {
        Anomaly::all().find(|known| known.name() == name).expect(name)
    }

    #[test]
    fn each_anomaly_is_read_as_it_was_stored() {
        for anomaly in Anomaly::all() {
            assert_eq!(of_name(anomaly.name()).name(), anomaly.name());
            assert_eq!(from_value::<Anomaly>(json!(anomaly)).expect("an anomaly"), anomaly);
        }
        let skew = of_name("G-single-realtime");
        assert_eq!(json!(skew), "G-single-realtime (read skew)");
        assert!(skew.is_stale_cycle() && !of_name("G-single").is_stale_cycle());
    }

    #[test]
    fn any_other_text_stays_as_it_is() {
        for text in ["lost consumer", "G1a", "G1a (in other words)", "Stale read", ""] {
            let anomaly: Anomaly = from_value(json!(text)).expect("an anomaly");
            assert_eq!((&anomaly, json!(anomaly)), (&Anomaly::Custom(text.into()), json!(text)));
        }
    }
}
