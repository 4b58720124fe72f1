//! Entries of a schedule that steer the faults around them, and do nothing to the cluster: `situation:NAME`, `retry:NAME` and `wait:FACT`.
//!
//! They are written like faults, so commands, schedule files and shrinking need nothing else for them. They always have a shape. That
//! tells them from a fault of a description with one of these names.

use serde::{Deserialize, Serialize};

use super::{Fault, FaultKind, FaultSpec, Shape, Strength, Target};

const SITUATION: FaultKind = FaultKind("situation", None);
const RETRY: FaultKind = FaultKind("retry", None);
const WAIT: FaultKind = FaultKind("wait", None);
const NEW_LEADER: Shape = Shape("new-leader");
const WRITES: Shape = Shape("writes");
const BURST: Shape = Shape("burst");
const WRITE_BURST: Shape = Shape("write-burst");
const SNAPSHOT: Shape = Shape("snapshot");
const TRUNCATION: Shape = Shape("truncation");
const LOG_FILE: Shape = Shape("log-file");
const RECOVERY: Shape = Shape("recovery");
const SERVICE: Shape = Shape("service");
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
    /// A node has restarted from a snapshot.
    StartedFromSnapshot,
    /// A node has begun a further file of its log.
    NewLogFile,
    /// The group has got another leader.
    NewLeader,
    /// The same, and so has a second group.
    TwoNewLeaders,
    /// The group has got other members.
    ChangedMembers,
    /// Its leader was the only member that ran, and then it failed too.
    LastReplicaFailed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Steering {
    Situation(Situation),
    /// A second attempt. It is left out with all its entries, unless the fact of the attempt before is missing.
    Retry(Situation),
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
    /// The same with writes only.
    WriteBurst(u64),
    /// A node has reported this while it catches up, or all have caught up without such a report.
    Report(Proof),
    /// Large writes have filled a file of the log.
    LogFile,
    /// All nodes that no fault affects follow one leader, and have a new entry of it.
    Recovery,
    /// Writes succeed without the nodes that faults affect. The wait ends when the outage is a violation.
    Service,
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
    FROM_SNAPSHOT "from-snapshot" "A node restarts from a snapshot and the entries after it" ["persistent-state", "state-machine-safety"];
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
    NEW_LOG_FILE "new-log-file" "Nodes crash when their log continues in a new file" ["persistent-state"];
    TWO_GROUPS "two-groups" "Two groups lose their leaders together" ["serves", "leader-completeness"];
    NO_CONTROLLERS "no-controllers" "A leader loses only the nodes of other kinds" ["fresh-read", "serves"];
    MOVE "move" "A node fails while a replica moves" ["members", "serves"];
    LAST_REPLICA "last-replica" "The last running replica of a group crashes" ["persistent-state", "leader-completeness"];
}

/// The kind with this name and its shapes, if it steers.
pub(super) fn named(name: &str) -> Option<(FaultKind, Vec<Shape>)> {
    kinds().into_iter().find(|(kind, _)| kind.0 == name)
}

pub(super) fn kinds() -> [(FaultKind, Vec<Shape>); 3] {
    let shape = |situation: &Situation| Shape(situation.name);
    [
        (SITUATION, SITUATIONS.iter().map(shape).collect()),
        (RETRY, SITUATIONS.iter().filter(|one| one.needs_snapshot()).map(shape).collect()),
        (
            WAIT,
            vec![NEW_LEADER, WRITES, BURST, WRITE_BURST, RECOVERY, SERVICE, SNAPSHOT, TRUNCATION, LOG_FILE],
        ),
    ]
}

/// Whether this entry can have a number of operations.
pub(super) fn has_count(kind: FaultKind, shape: Shape) -> bool {
    match (FaultSpec { shape: Some(shape), ..FaultSpec::of(kind) }).steering() {
        Some(Steering::Situation(situation)) => situation.needs_snapshot(),
        _ => kind == WAIT && [WRITES, BURST, WRITE_BURST].contains(&shape),
    }
}

impl Situation {
    /// `None` if no fact of the nodes shows it.
    pub fn proof(self) -> Option<Proof> {
        let all = [
            (FAR_BEHIND, Proof::InstalledSnapshot),
            (BROKEN_CATCH_UP, Proof::InstalledSnapshot),
            (MEMBERS_MISSED, Proof::InstalledSnapshot),
            (FROM_SNAPSHOT, Proof::StartedFromSnapshot),
            (NEW_LOG_FILE, Proof::NewLogFile),
            (CONFLICT, Proof::TruncatedLog),
            (SPLIT_VOTE, Proof::TwoCandidates),
            (RIVALS, Proof::TwoCandidates),
            (TWO_GROUPS, Proof::TwoNewLeaders),
            (NO_CONTROLLERS, Proof::NewLeader),
            (MOVE, Proof::ChangedMembers),
            (LAST_REPLICA, Proof::LastReplicaFailed),
        ];
        all.into_iter().find(|(situation, _)| *situation == self).map(|(_, proof)| proof)
    }

    /// What a cluster lacks for it, as the end of a sentence. `kinds` is their number, and `groups` is 0, 1, or more for several groups.
    pub fn lack(self, kinds: usize, groups: usize) -> Option<&'static str> {
        match self {
            TWO_GROUPS if groups < 2 => Some("several groups"),
            NO_CONTROLLERS if kinds < 2 || groups == 0 => Some("`[groups]` and several `[kinds]`"),
            MOVE | LAST_REPLICA if groups == 0 => Some("`[groups]`"),
            _ => None,
        }
    }

    /// Whether a follower must get a snapshot in it.
    pub fn needs_snapshot(self) -> bool {
        self.proof() == Some(Proof::InstalledSnapshot)
    }

    pub(crate) fn retry(self) -> FaultSpec {
        FaultSpec { kind: RETRY, ..self.spec() }
    }

    /// Its entry in `--faults`.
    pub fn spec(self) -> FaultSpec {
        FaultSpec { shape: Some(Shape(self.name)), ..FaultSpec::of(SITUATION) }
    }
}

impl FaultSpec {
    pub(crate) fn steering(&self) -> Option<Steering> {
        let named = |name| SITUATIONS.iter().copied().find(|one| one.name == name);
        let count = self.count();
        Some(match (self.kind.anywhere(), self.shape?) {
            (SITUATION, Shape(name)) => Steering::Situation(named(name)?),
            (RETRY, Shape(name)) => Steering::Retry(named(name)?),
            (WAIT, NEW_LEADER) => Steering::Wait(Fact::NewLeader),
            (WAIT, RECOVERY) => Steering::Wait(Fact::Recovery),
            (WAIT, SERVICE) => Steering::Wait(Fact::Service),
            (WAIT, SNAPSHOT) => Steering::Wait(Fact::Report(Proof::InstalledSnapshot)),
            (WAIT, TRUNCATION) => Steering::Wait(Fact::Report(Proof::TruncatedLog)),
            (WAIT, LOG_FILE) => Steering::Wait(Fact::LogFile),
            (WAIT, WRITES) => Steering::Wait(Fact::Writes(count.unwrap_or(1))),
            (WAIT, BURST) => Steering::Wait(Fact::Burst(count.unwrap_or(USUAL_BURST))),
            (WAIT, WRITE_BURST) => Steering::Wait(Fact::WriteBurst(count.unwrap_or(USUAL_BURST))),
            _ => return None,
        })
    }

    /// The situation that it begins, if any.
    pub fn situation(&self) -> Option<Situation> {
        if let Steering::Situation(situation) = self.steering()? { Some(situation) } else { None }
    }

    /// The number of operations of a wait, or the writes that a follower misses in a situation.
    pub fn count(&self) -> Option<u64> {
        if let Some(Strength::Operations(count)) = self.strength { Some(count) } else { None }
    }

    /// Whether it is a situation or a wait.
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
    pub fn steers(&self) -> bool {
        self.steering().is_some()
    }

    /// Whether it is a situation, or its second attempt.
    pub fn is_situation(&self) -> bool {
        matches!(self.steering(), Some(Steering::Situation(_) | Steering::Retry(_)))
    }

    pub(crate) fn steering(&self) -> Option<Steering> {
        FaultSpec { kind: self.kind, shape: self.shape, strength: self.strength, target: None }.steering()
    }
}
