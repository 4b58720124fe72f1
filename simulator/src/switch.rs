//! Everything that has a name and can be on or off in a run: faults, features, checks and promises.

use std::ops::{BitAnd, BitOr, Sub};

/// What a switch is. Faults and checks are on unless they are turned off. Features and promises must be declared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Group {
    Fault,
    Feature,
    Check,
    Promise,
}

macro_rules! switches {
    ($($group:ident: $($switch:ident $name:literal $($rule:literal)?),+;)+) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum Switch {
            $($($switch,)+)+
        }

        /// Each switch with its name, its group, and the rule that it checks.
        const TABLE: &[(Switch, &str, Group, &str)] = &[$($((Switch::$switch, $name, Group::$group, concat!($($rule)?)),)+)+];
    };
}

switches! {
    Fault: Kill "kill", PowerLoss "power-loss", Pause "pause", SlowDisk "slow-disk", Clock "clock", Partition "partition", Loss "loss",
        Hold "hold", Delay "delay", Duplicate "duplicate";
    Feature: Read "read", Snapshot "snapshot", Transfer "transfer", Change "change", JointChange "joint-change", Learners "learners",
        Rejoin "rejoin", Retry "retry";
    Check:
        Failure "failure" "The library never panics, and no call fails that must not fail.",
        OneLeader "one-leader" "A term has at most one leader.",
        Term "term" "The term of a node never falls, and a term that has elected a leader is on disk.",
        Vote "vote" "A node keeps its vote for the whole term.",
        Commit "commit" "The commit index and the applied index of a running node never fall.",
        Durable "durable" "A committed entry stays in the logs of a majority, and in the log of every later leader.",
        Log "log" "Logs agree on committed entries, and on all entries before one that they have in common.",
        State "state" "All nodes apply the same commands in the same order.",
        Quorum "quorum" "A leader counts only votes and entries that a quorum has on disk.",
        OwnTerm "own-term" "A leader commits by counting only entries of its own term (Raft paper, 5.4.2).",
        Progress "progress" "What a leader knows of a follower is true, and never goes back.",
        Answer "answer" "An answer belongs to its request: an acknowledged command is in the list, and a refused one is not.",
        Once "once" "A command is applied at most once.",
        FreshRead "fresh-read" "A read sees all that was acknowledged before it began.",
        CatchUp "catch-up" "After the faults, all members reach the same state without any new request.",
        Serves "serves" "After the faults, the cluster carries out requests again.",
        Majority "majority" "A healthy majority carries out requests without the other nodes.",
        Members "members" "After the faults, all members name the same members and the same leader.",
        Calm "calm" "A healthy cluster keeps its leader.",
        Rest "rest" "Nodes without faults and requests come to rest.";
    Promise:
        PreVote "pre-vote" "A node that reaches no quorum does not raise its term.",
        CheckQuorum "check-quorum" "A leader that reaches no quorum steps down, and a node that hears a leader elects no other.",
        Handover "handover" "A healthy cluster transfers its leadership when it is asked to.",
        Replies "replies" "A node that keeps running answers every request in the end.",
        LabLimits "lab-limits" "The cluster sends no more messages than MIT's labs allow.";
}

impl Switch {
    pub(crate) fn name(self) -> &'static str {
        TABLE[self as usize].1
    }

    pub(crate) fn group(self) -> Group {
        TABLE[self as usize].2
    }

    /// The rule of a check or a promise, as one sentence.
    pub(crate) fn rule(self) -> &'static str {
        TABLE[self as usize].3
    }

    pub(crate) fn named(name: &str) -> Option<Switch> {
        TABLE.iter().find(|row| row.1 == name).map(|row| row.0)
    }

    /// Whether a run can go on after this check has failed. The step was wrong, but no client has been harmed yet.
    pub(crate) fn is_passable(self) -> bool {
        use Switch::{Commit, OwnTerm, Progress, Quorum, Term, Vote};
        matches!(self, Term | Vote | Commit | Quorum | OwnTerm | Progress)
    }
}

/// A set of switches.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Switches(u64);

impl Switches {
    pub(crate) fn of(group: Group) -> Switches {
        TABLE.iter().filter(|row| row.2 == group).map(|row| row.0).collect()
    }

    pub(crate) fn has(self, switch: Switch) -> bool {
        self.0 >> switch as u8 & 1 == 1
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = Switch> {
        TABLE.iter().map(|row| row.0).filter(move |&switch| self.has(switch))
    }

    /// Their names, with commas.
    pub(crate) fn names(self) -> String {
        self.iter().map(Switch::name).collect::<Vec<_>>().join(", ")
    }
}

impl FromIterator<Switch> for Switches {
    fn from_iter<I: IntoIterator<Item = Switch>>(switches: I) -> Switches {
        Switches(switches.into_iter().fold(0, |set, switch| set | 1 << switch as u8))
    }
}

impl BitOr for Switches {
    type Output = Switches;

    fn bitor(self, other: Switches) -> Switches {
        Switches(self.0 | other.0)
    }
}

impl BitAnd for Switches {
    type Output = Switches;

    fn bitand(self, other: Switches) -> Switches {
        Switches(self.0 & other.0)
    }
}

impl Sub for Switches {
    type Output = Switches;

    fn sub(self, other: Switches) -> Switches {
        Switches(self.0 & !other.0)
    }
}
