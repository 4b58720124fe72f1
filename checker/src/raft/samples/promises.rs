//! The guarantees that a system declares in `[promises]`.
//!
//! Most of them turn on the check of one rule in the catalogue. The last three only describe the system.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Deserializer, Serialize, de};

use crate::raft::rules::SAMPLES;

/// A promise. Raft itself makes those up to [`Promise::Calm`], so they hold unless a system turns them off.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Promise {
    /// A term has at most one leader.
    OneLeader,
    /// The term of a running node never decreases, and a majority never forgets a term that had a leader.
    Term,
    /// A running node keeps its vote until its term has a leader, and a leader keeps its own also in a restart.
    Vote,
    /// The commit index and the applied index of a running node never decrease.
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
    /// A healthy cluster transfers its leadership when it is asked to (dissertation, 3.10).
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
pub struct Promises {
    made: BTreeSet<Promise>,
    /// The promises that a file has turned on by name.
    asked: BTreeSet<Promise>,
}

impl Promise {
    /// All promises, each with its id.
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

    /// Its id, as in JSON.
    pub fn name(self) -> &'static str {
        Promise::ALL[self as usize].1
    }

    /// Its name for people, from the catalogue of rules. A file may have this name or the id.
    pub fn title(self) -> &'static str {
        SAMPLES.title(self.name())
    }

    /// The parts of a sample that its check needs: one name of each group. It is empty if the promise needs no samples.
    pub fn needs(self) -> &'static [&'static [&'static str]] {
        SAMPLES.find(self.name()).map_or(&[], |(_, needs)| needs)
    }
}

impl Promises {
    /// No promise at all.
    pub fn none() -> Promises {
        Promises { made: BTreeSet::new(), asked: BTreeSet::new() }
    }

    /// Every promise.
    pub fn all() -> Promises {
        Promises { made: Promise::ALL.iter().map(|&(promise, _)| promise).collect(), ..Promises::none() }
    }

    /// The same with these promises.
    #[must_use]
    pub fn with(mut self, promises: &[Promise]) -> Promises {
        self.made.extend(promises);
        self
    }

    /// The same without these promises.
    #[must_use]
    pub fn without(mut self, promises: &[Promise]) -> Promises {
        self.made.retain(|promise| !promises.contains(promise));
        self
    }

    /// Whether the system makes this promise.
    pub fn has(&self, promise: Promise) -> bool {
        self.made.contains(&promise)
    }

    /// The promises that a file has turned on by name. Its author expects each of them to be checked.
    pub fn asked(&self) -> impl Iterator<Item = Promise> {
        self.asked.iter().copied()
    }
}

/// What Raft itself promises.
impl Default for Promises {
    fn default() -> Promises {
        Promises { made: Promises::all().made.range(..=Promise::Calm).copied().collect(), ..Promises::none() }
    }
}

/// A key of the table, with its spelling. It is a type of its own, so that an error has the line of the key.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Key(Promise, String);

impl<'de> Deserialize<'de> for Key {
    fn deserialize<D: Deserializer<'de>>(key: D) -> Result<Key, D::Error> {
        let (name, all) = (String::deserialize(key)?, Promises::all().made);
        let Some(&promise) = all.iter().find(|one| name == one.title() || name == one.name()) else {
            let titles = Vec::from_iter(all.iter().map(|one| one.title())).join("`, `");
            return Err(de::Error::custom(format!("unknown variant `{name}`, expected one of `{titles}`")));
        };
        Ok(Key(promise, name))
    }
}

impl<'de> Deserialize<'de> for Promises {
    fn deserialize<D: Deserializer<'de>>(table: D) -> Result<Promises, D::Error> {
        let (mut all, mut spellings) = (Promises::default(), BTreeMap::new());
        for (Key(promise, name), is_made) in BTreeMap::<Key, bool>::deserialize(table)? {
            if let Some(other) = spellings.insert(promise, name.clone()) {
                return Err(de::Error::custom(format!("`{other}` and `{name}` are two names of one rule")));
            }
            all = if is_made { all.with(&[promise]) } else { all.without(&[promise]) };
            all.asked.extend(is_made.then_some(promise));
        }
        Ok(all)
    }
}
