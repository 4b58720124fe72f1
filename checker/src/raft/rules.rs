//! The catalogue of Raft's rules: name, source and statement, and the evidence that each engine needs.
//!
//! A rule has one name for people. Each check also has an *id*, which is its spelling in JSON and in
//! signatures. Programs compare ids, so they never change. `docs/raft-rules.md` shows this file as a table.

macro_rules! rules {
    ($($rule:ident $name:literal $source:literal $statement:literal)+) => {
        /// A rule that a correct cluster follows.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Rule {
            $(#[doc = $statement] $rule,)+
        }

        /// All rules, in the order of [`Rule`].
        pub const RULES: &[Entry] = &[$(Entry { name: $name, source: $source, statement: $statement },)+];
    };
}

rules! {
    // Safety.
    ElectionSafety "election-safety" "paper 5.2" "A term has at most one leader."
    LogMatching "log-matching" "paper 5.3"
        "Logs agree on committed entries, and up to any entry with the same index and term."
    LeaderCompleteness "leader-completeness" "paper 5.4"
        "A committed entry stays in the logs of a majority and of every later leader."
    StateMachineSafety "state-machine-safety" "paper 5.4.3"
        "All nodes apply the same entry at each index, and reach the same state."
    PersistentState "persistent-state" "Figure 2"
        "A node votes once per term, its term never decreases, and term, vote and log survive restarts."
    CommittedImmutable "committed-immutable" "paper 5.3" "No node overwrites an entry that it has applied."
    FinalLogs "final-logs" "paper 5.3" "At the end, a majority has each applied entry on disk."
    Commit "commit" "Figure 2" "Commit index and applied index of a running node never decrease."
    Quorum "quorum" "Figure 2" "A leader counts only votes and entries that a quorum has on disk."
    OwnTerm "own-term" "paper 5.4.2" "A leader commits by counting only entries of its own term."
    MatchIndex "match-index" "Figure 2" "A match index is true, never decreases, and is below the next index."
    // What clients see.
    Answer "answer" "paper 8" "An acknowledged command is applied at its place, and a refused one never."
    Once "once" "paper 8" "A command is applied at most once."
    FreshRead "fresh-read" "paper 8" "A read sees all that was acknowledged before it began."
    // Liveness.
    CatchUp "catch-up" "paper 5.3" "Each healthy member gets all entries, also without new requests."
    Serves "serves" "paper 2" "After the faults, reads and writes succeed, and writes reach all members."
    Majority "majority" "paper 2" "A healthy majority serves while the other nodes are partitioned."
    Members "members" "paper 6" "Members that have caught up agree on membership and leader."
    LeaderStability "leader-stability" "paper 5.6" "A healthy cluster keeps its leader."
    Quiescence "quiescence" "" "Without faults and requests, there is no message storm."
    // Extensions, which a system must declare.
    PreVote "pre-vote" "dissertation 9.6" "A partitioned node does not raise its term."
    CheckQuorum "check-quorum" "dissertation 6.2"
        "A partitioned leader steps down, and a node that hears a leader elects no other."
    Transfer "leadership-transfer" "dissertation 3.10" "A healthy cluster transfers leadership on request."
    Replies "replies" "" "A member that keeps running answers every request."
    LabLimits "lab-limits" "MIT 6.5840" "The scenarios `backup` and `speed` keep the limits of the labs."
    // What the code under test reports itself.
    SelfCheck "self-check" "" "No assertion of a node fails."
    Failure "failure" "" "The library never panics, and no call fails that must not fail."
}

/// The checks of traces, in the order of `Invariant`. Each names the events that it needs.
pub const TRACES: Checks<&str> = Checks(&[
    (Rule::ElectionSafety, "election-safety", "`role` of two nodes, and a leader"),
    (Rule::PersistentState, "durable-state", "`save` or `start`, twice on one node"),
    (Rule::LogMatching, "log-matching", "the same entry with a `chain` on two nodes"),
    (Rule::LeaderCompleteness, "leader-completeness", "`role`, `commit` and `append`, and a second leader"),
    (Rule::StateMachineSafety, "state-machine-safety", "`apply` of the same index on two nodes"),
    (Rule::CommittedImmutable, "committed-immutable", "`append` after `apply`"),
    (Rule::SelfCheck, "self-check", "`mistake`"),
    (Rule::CatchUp, "progress", "`apply`, in a run"),
    (Rule::FinalLogs, "final-logs", "`apply`, and the built-in node's files"),
]);

/// The checks of the observer. Each needs one part of the status from each of its groups.
pub const SAMPLES: Checks<&[&[&str]]> = Checks(&[
    (Rule::ElectionSafety, "one-leader", &[&["term"], &["role"]]),
    (Rule::PersistentState, "term", &[&["term"]]),
    (Rule::PersistentState, "vote", &[&["term"], &["vote"]]),
    (Rule::Commit, "commit", &[&["applied", "commit"]]),
    (Rule::LeaderCompleteness, "durable", &[&["applied", "commit"], &["last"]]),
    (Rule::StateMachineSafety, "state", &[&["applied", "hash-at"], &["hash"]]),
    (Rule::Members, "members", &[&["applied", "commit"], &["members"]]),
    (Rule::CatchUp, "catch-up", &[&["applied", "commit"]]),
    (Rule::LeaderStability, "calm", &[&["term"], &["role"]]),
    (Rule::PreVote, "pre-vote", &[&["term"], &["role"]]),
    (Rule::CheckQuorum, "check-quorum", &[&["role"]]),
    (Rule::Transfer, "transfer", &[&["role"]]),
]);

/// The checks of the simulator. Each names the parts of the status that it needs to be complete.
pub const STEPS: Checks<&[&str]> = Checks(&[
    (Rule::Failure, "failure", &[]),
    (Rule::ElectionSafety, "one-leader", &["term", "role"]),
    (Rule::PersistentState, "term", &["term"]),
    (Rule::PersistentState, "vote", &["term", "vote"]),
    (Rule::Commit, "commit", &["commit"]),
    (Rule::LeaderCompleteness, "durable", &["commit", "last"]),
    (Rule::LogMatching, "log", &["terms"]),
    (Rule::StateMachineSafety, "state", &["applied"]),
    (Rule::Quorum, "quorum", &["role", "vote", "commit", "last"]),
    (Rule::OwnTerm, "own-term", &["role", "commit", "terms"]),
    (Rule::MatchIndex, "progress", &["role", "followers"]),
    (Rule::Answer, "answer", &[]),
    (Rule::Once, "once", &[]),
    (Rule::FreshRead, "fresh-read", &[]),
    (Rule::CatchUp, "catch-up", &[]),
    (Rule::Serves, "serves", &[]),
    (Rule::Majority, "majority", &[]),
    (Rule::Members, "members", &["role", "voters"]),
    (Rule::LeaderStability, "calm", &["role"]),
    (Rule::Quiescence, "rest", &[]),
    (Rule::PreVote, "pre-vote", &["term", "role"]),
    (Rule::CheckQuorum, "check-quorum", &["role"]),
    (Rule::Transfer, "handover", &["role"]),
    (Rule::Replies, "replies", &[]),
    (Rule::LabLimits, "lab-limits", &["role"]),
]);

/// What the catalogue says about a rule.
pub struct Entry {
    /// The name for people. It is that of the paper, if the paper has one.
    pub name: &'static str,
    /// The place in the extended Raft paper or in Ongaro's dissertation. It is empty if there is none.
    pub source: &'static str,
    /// What must hold, as one sentence.
    pub statement: &'static str,
}

/// The checks of one engine: the rule, the id, and the evidence that the check needs.
pub struct Checks<Evidence: 'static>(pub &'static [(Rule, &'static str, Evidence)]);

impl Rule {
    /// Its entry in the catalogue.
    pub fn entry(self) -> &'static Entry {
        &RULES[self as usize]
    }
}

impl<Evidence: Copy> Checks<Evidence> {
    /// The rule and the evidence of the check with this id.
    pub fn find(&self, id: &str) -> Option<(Rule, Evidence)> {
        self.0.iter().find(|(_, own, _)| *own == id).map(|&(rule, _, evidence)| (rule, evidence))
    }

    /// The id of the check for the rule with this name. `None` unless the rule has exactly one check here.
    pub fn id_of(&self, name: &str) -> Option<&'static str> {
        let mut ids = self.0.iter().filter(|(rule, ..)| rule.entry().name == name).map(|(_, id, _)| *id);
        ids.next().filter(|_| ids.next().is_none())
    }

    /// The name of a check in messages, flags and keys: that of its rule. If that is ambiguous, it is the id.
    pub fn title<'a>(&self, id: &'a str) -> &'a str {
        let name = self.find(id).map(|(rule, _)| rule.entry().name);
        name.filter(|name| self.id_of(name).is_some()).unwrap_or(id)
    }
}
