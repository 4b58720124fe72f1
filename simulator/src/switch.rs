//! Everything that has a name and can be on or off in a run: faults, features, checks and promises.
//!
//! The name of a check is its id in the catalogue of rules, which says what the check demands.

use rafture_checker::raft::rules::{Rule, STEPS};

/// What a switch is. Faults and checks are on unless they are turned off. Features and promises must be declared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Group {
    Fault,
    Feature,
    Check,
    Promise,
}

macro_rules! switches {
    ($($group:ident: $($switch:ident $name:literal),+;)+) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum Switch {
            $($($switch,)+)+
        }

        /// Each switch with its name and its group.
        const TABLE: &[(Switch, &str, Group)] = &[$($((Switch::$switch, $name, Group::$group),)+)+];
    };
}

switches! {
    Fault: Kill "kill", PowerLoss "power-loss", Pause "pause", SlowDisk "slow-disk", Clock "clock",
        Partition "partition", Loss "loss", Hold "hold", Delay "delay", Duplicate "duplicate";
    Feature: Read "read", Snapshot "snapshot", Transfer "transfer", Change "change",
        JointChange "joint-change", Learners "learners", Rejoin "rejoin", Retry "retry",
        SingleVoter "single-voter", Threads "threads";
    Check: Failure "failure", ElectionSafety "one-leader", Term "term", Vote "vote", Commit "commit",
        Completeness "durable", Log "log", State "state", Quorum "quorum", OwnTerm "own-term",
        Progress "progress", Answer "answer", Once "once", FreshRead "fresh-read", CatchUp "catch-up",
        Serves "serves", Majority "majority", Members "members", Stability "calm", Quiescence "rest";
    Promise: PreVote "pre-vote", CheckQuorum "check-quorum", TransferWorks "handover", Replies "replies",
        LabLimits "lab-limits";
}

impl Switch {
    pub(crate) fn name(self) -> &'static str {
        TABLE[self as usize].1
    }

    pub(crate) fn group(self) -> Group {
        TABLE[self as usize].2
    }

    /// The rule of a check or a promise.
    pub(crate) fn rule(self) -> Option<Rule> {
        STEPS.find(self.name()).map(|(rule, _)| rule)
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
    pub(crate) const ALL: Switches = Switches((1 << TABLE.len()) - 1);

    pub(crate) fn of(group: Group) -> Switches {
        TABLE.iter().filter(|row| row.2 == group).map(|row| row.0).collect()
    }

    pub(crate) fn has(self, switch: Switch) -> bool {
        self.0 >> switch as u8 & 1 == 1
    }

    pub(crate) fn has_named(self, name: &str) -> bool {
        Switch::named(name).is_some_and(|switch| self.has(switch))
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = Switch> {
        TABLE.iter().map(|row| row.0).filter(move |&switch| self.has(switch))
    }

    pub(crate) fn filter(self, is_kept: impl Fn(Switch) -> bool) -> Switches {
        self.iter().filter(|&switch| is_kept(switch)).collect()
    }

    /// Their names for people, with commas.
    pub(crate) fn names(self) -> String {
        self.iter().map(|switch| STEPS.title(switch.name())).collect::<Vec<_>>().join(", ")
    }
}

impl FromIterator<Switch> for Switches {
    fn from_iter<I: IntoIterator<Item = Switch>>(switches: I) -> Switches {
        Switches(switches.into_iter().fold(0, |set, switch| set | 1 << switch as u8))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_catalogue_has_exactly_the_checks_and_promises() {
        let checks = TABLE.iter().filter(|row| matches!(row.2, Group::Check | Group::Promise));
        assert_eq!(Vec::from_iter(checks.map(|row| row.1)), Vec::from_iter(STEPS.0.iter().map(|row| row.1)));
    }
}
