//! What a system promises about its status. Each promise is one check.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Deserializer, Serialize};

/// A promise. Raft itself makes those up to [`Promise::Calm`], so they hold unless a system turns them off.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Promise {
    /// A term has at most one leader.
    OneLeader,
    /// The term of a running node never falls, and a majority never forgets a term that had a leader.
    Term,
    /// A running node keeps its vote until its term has a leader, and a leader keeps its own also in a restart.
    Vote,
    /// The commit index and the applied index of a running node never fall.
    Commit,
    /// A committed entry is in the log of a majority, and of every later leader.
    Durable,
    /// Nodes that have applied the same entries have the same state.
    State,
    /// Nodes that have applied the same entries name the same members.
    Members,
    /// A healthy node in a healthy majority gets all entries, also if nobody writes.
    CatchUp,
    /// A healthy cluster keeps its leader.
    Calm,
    /// A node that cannot win an election does not begin a term, and does not end that of a healthy leader (dissertation, 9.6 and 4.2.3).
    PreVote,
    /// A leader that hears no majority steps down (dissertation, 6.2).
    CheckQuorum,
    /// A healthy cluster moves the leadership when it is asked to (dissertation, 3.10).
    Transfer,
    /// A node starts at once, and a healthy majority serves after a few election timeouts.
    QuickRecovery,
    /// The nodes survive errors of their disks, full disks and exchanged addresses.
    HarshFaults,
    /// All parts of a status are from the same moment.
    AtomicStatus,
}

/// The promises of a system. In a file they are a table, such as `{ pre-vote = true, catch-up = false }`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Promises(BTreeSet<Promise>);

impl Promise {
    /// All promises, each with its name in a file.
    pub const ALL: &[(Promise, &str)] = &[
        (Promise::OneLeader, "one-leader"),
        (Promise::Term, "term"),
        (Promise::Vote, "vote"),
        (Promise::Commit, "commit"),
        (Promise::Durable, "durable"),
        (Promise::State, "state"),
        (Promise::Members, "members"),
        (Promise::CatchUp, "catch-up"),
        (Promise::Calm, "calm"),
        (Promise::PreVote, "pre-vote"),
        (Promise::CheckQuorum, "check-quorum"),
        (Promise::Transfer, "transfer"),
        (Promise::QuickRecovery, "quick-recovery"),
        (Promise::HarshFaults, "harsh-faults"),
        (Promise::AtomicStatus, "atomic-status"),
    ];

    /// Its name in a file.
    pub fn name(self) -> &'static str {
        Promise::ALL[self as usize].1
    }

    /// The parts of a sample that its check needs: one name of each group. It is empty if the promise needs no samples.
    pub fn needs(self) -> &'static [&'static [&'static str]] {
        const INDEX: &[&str] = &["applied", "commit"];
        match self {
            Promise::OneLeader | Promise::Calm | Promise::PreVote => &[&["term"], &["role"]],
            Promise::Term => &[&["term"]],
            Promise::Vote => &[&["term"], &["vote"]],
            Promise::Commit | Promise::CatchUp => &[INDEX],
            Promise::Durable => &[INDEX, &["last"]],
            Promise::State => &[&["applied", "hash-at"], &["hash"]],
            Promise::Members => &[INDEX, &["members"]],
            Promise::CheckQuorum | Promise::Transfer => &[&["role"]],
            Promise::QuickRecovery | Promise::HarshFaults | Promise::AtomicStatus => &[],
        }
    }
}

impl Promises {
    /// No promise at all.
    pub fn none() -> Promises {
        Promises(BTreeSet::new())
    }

    /// Every promise.
    pub fn all() -> Promises {
        Promises(Promise::ALL.iter().map(|&(promise, _)| promise).collect())
    }

    /// The same with these promises.
    #[must_use]
    pub fn with(mut self, promises: &[Promise]) -> Promises {
        self.0.extend(promises);
        self
    }

    /// The same without these promises.
    #[must_use]
    pub fn without(mut self, promises: &[Promise]) -> Promises {
        self.0.retain(|promise| !promises.contains(promise));
        self
    }

    /// Whether the system makes this promise.
    pub fn has(&self, promise: Promise) -> bool {
        self.0.contains(&promise)
    }
}

/// What Raft itself promises.
impl Default for Promises {
    fn default() -> Promises {
        Promises(Promises::all().0.into_iter().filter(|&promise| promise <= Promise::Calm).collect())
    }
}

impl<'de> Deserialize<'de> for Promises {
    fn deserialize<D: Deserializer<'de>>(table: D) -> Result<Promises, D::Error> {
        let set = |all: Promises, (promise, is_made)| {
            if is_made { all.with(&[promise]) } else { all.without(&[promise]) }
        };
        Ok(BTreeMap::<Promise, bool>::deserialize(table)?.into_iter().fold(Promises::default(), set))
    }
}
