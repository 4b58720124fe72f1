//! Entries of a schedule that steer the faults around them, and do nothing to the cluster: `situation:NAME` and `wait:FACT`.
//!
//! They are written like faults, so commands, schedule files and shrinking need nothing else for them. They always have a shape. That
//! tells them from a fault of a description with the name `wait` or `situation`.

use serde::{Deserialize, Serialize};

use super::{Fault, FaultKind, FaultSpec, Shape, Strength, Target};

const SITUATION: FaultKind = FaultKind("situation");
const WAIT: FaultKind = FaultKind("wait");
const NEW_LEADER: Shape = Shape("new-leader");
pub(super) const WRITES: Shape = Shape("writes");
pub(super) const BURST: Shape = Shape("burst");
const RECOVERY: Shape = Shape("recovery");
/// The operations of a burst without a number. With them, each of five nodes gets a few reads and writes.
const USUAL_BURST: u64 = 30;

/// A state of a cluster in which a mistake in one of Raft's rules does harm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Situation {
    pub name: &'static str,
    /// In the words of a maintainer.
    pub what: &'static str,
    /// The names of the rules that it tests, as in `docs/raft-rules.md`.
    pub rules: &'static [&'static str],
}

/// What the nodes report only if the cluster really is in a situation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Proof {
    /// A node has got a snapshot from another one.
    InstalledSnapshot,
    /// A node has removed entries that conflict with those of its leader.
    TruncatedLog,
    /// Two nodes have asked for votes in the same term.
    TwoCandidates,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Steering {
    Situation(Situation),
    Wait(Fact),
}

/// What a schedule can wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fact {
    NewLeader,
    /// This many writes are acknowledged from now on.
    Writes(u64),
    /// The clients have begun this many operations beyond their rate.
    Burst(u64),
    /// All nodes that no fault affects follow one leader, and have a new entry of it.
    Recovery,
}

macro_rules! situations {
    ($($constant:ident $name:literal $what:literal $rules:expr;)*) => {
        $(pub(crate) const $constant: Situation = Situation { name: $name, what: $what, rules: &$rules };)*
        /// All situations. A night begins with them in this order, so those that lose data come first.
        pub const SITUATIONS: &[Situation] = &[$($constant),*];
    };
}

situations! {
    OLD_LOG "old-log" "A candidate has a long log of an old term" ["leader-completeness"];
    UNSYNCED "unsynced" "A node of the smallest majority crashes just after a commit" ["quorum", "persistent-state"];
    OLD_LEADER "old-leader" "A deposed leader still gets requests" ["fresh-read", "check-quorum", "answer"];
    FAR_BEHIND "far-behind" "A follower is so far behind that it may need a snapshot" ["state-machine-safety", "catch-up"];
    FRESH_VOTE "fresh-vote" "A node crashes just after its vote" ["persistent-state", "election-safety"];
    NEW_LEADER_WAITS "new-leader" "A new leader has not committed an entry yet" ["fresh-read", "own-term"];
    CONFLICT "conflict" "An old leader must replace the end of its log" ["log-matching", "committed-immutable", "once"];
    RESTART "restart" "All nodes restart from their disks" ["persistent-state", "once", "commit"];
    MINORITY "minority" "A leader and one follower are partitioned from the majority" ["quorum"];
    SHORT_LOG "short-log" "A candidate lacks committed entries" ["leader-completeness"];
    FIGURE_8 "figure-8" "Several leaders in a row fail before they commit, as in Figure 8 of the paper" ["own-term", "log-matching"];
    SPLIT_VOTE "split-vote" "Two candidates ask each other for votes in the same term" ["election-safety"];
    MEMBERS_RESTART "members-restart" "Nodes restart after a membership change" ["members", "persistent-state"];
    BROKEN_CATCH_UP "broken-catch-up" "A follower or its leader fails during a catch-up" ["catch-up", "persistent-state"];
    SECOND_TERM "second-term" "A former leader leads again" ["match-index", "quorum", "fresh-read"];
    RIVALS "rivals" "Several candidates compete for the same votes" ["election-safety"];
    MEMBERS_MISSED "members-missed" "A follower learns a new membership late, perhaps from a snapshot" ["members"];
    LATE_MESSAGES "late-messages" "Old messages arrive after newer ones" ["match-index", "fresh-read", "commit"];
    TRANSFER "transfer" "A leadership transfer goes to a node that is behind or absent" ["leadership-transfer", "serves"];
    MEMBERS_CHANGE "members-change" "A node fails during a membership change" ["members", "election-safety", "quorum"];
    PARTIAL "partial-network" "A follower does not hear its leader, while the others do" ["pre-vote", "leader-stability", "majority"];
    DISK_FAILS "disk-fails" "A write to the disk fails or is cut short" ["persistent-state", "serves"];
}

/// The kind with this name and its shapes, if it steers.
pub(super) fn named(name: &str) -> Option<(FaultKind, Vec<Shape>)> {
    kinds().into_iter().find(|(kind, _)| kind.0 == name)
}

pub(super) fn kinds() -> [(FaultKind, Vec<Shape>); 2] {
    let situations = SITUATIONS.iter().map(|situation| Shape(situation.name));
    [(SITUATION, situations.collect()), (WAIT, vec![NEW_LEADER, WRITES, BURST, RECOVERY])]
}

impl Situation {
    /// `None` if no fact of the nodes shows it.
    pub(crate) fn proof(self) -> Option<Proof> {
        let all = [
            (FAR_BEHIND, Proof::InstalledSnapshot),
            (CONFLICT, Proof::TruncatedLog),
            (SPLIT_VOTE, Proof::TwoCandidates),
            (RIVALS, Proof::TwoCandidates),
        ];
        all.into_iter().find(|(situation, _)| *situation == self).map(|(_, proof)| proof)
    }

    /// Its entry in `--faults`.
    pub fn spec(self) -> FaultSpec {
        FaultSpec { shape: Some(Shape(self.name)), ..FaultSpec::of(SITUATION) }
    }
}

impl FaultSpec {
    pub(crate) fn steering(&self) -> Option<Steering> {
        Some(match (self.kind, self.shape?, self.strength) {
            (SITUATION, Shape(name), _) => {
                Steering::Situation(*SITUATIONS.iter().find(|one| one.name == name)?)
            }
            (WAIT, NEW_LEADER, _) => Steering::Wait(Fact::NewLeader),
            (WAIT, RECOVERY, _) => Steering::Wait(Fact::Recovery),
            (WAIT, WRITES, Some(Strength::Operations(count))) => Steering::Wait(Fact::Writes(count)),
            (WAIT, WRITES, _) => Steering::Wait(Fact::Writes(1)),
            (WAIT, BURST, Some(Strength::Operations(count))) => Steering::Wait(Fact::Burst(count)),
            (WAIT, BURST, _) => Steering::Wait(Fact::Burst(USUAL_BURST)),
            _ => return None,
        })
    }

    /// Whether it is a situation or a wait.
    #[doc(hidden)]
    pub fn steers(&self) -> bool {
        self.steering().is_some()
    }

    /// A situation or a wait leaves nothing to the seed.
    pub(crate) fn as_steering(&self) -> Fault {
        Fault { kind: self.kind, shape: self.shape, strength: self.strength, target: Target::All }
    }
}

impl Fault {
    /// Whether it is a situation or a wait.
    #[doc(hidden)]
    pub fn steers(&self) -> bool {
        self.steering().is_some()
    }

    /// Whether it is a situation.
    #[doc(hidden)]
    pub fn is_situation(&self) -> bool {
        matches!(self.steering(), Some(Steering::Situation(_)))
    }

    pub(crate) fn steering(&self) -> Option<Steering> {
        FaultSpec { kind: self.kind, shape: self.shape, strength: self.strength, target: None }.steering()
    }
}
