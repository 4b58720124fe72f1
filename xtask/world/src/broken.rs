//! What a simulated cluster has done wrong: an invariant of Raft, which the checker names, or a check of the simulator itself.

use rafture_checker::raft::rules::Rule;
use rafture_checker::raft::traces::Invariant;
use rafture_simulator::Violation;

/// A check that has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Broken {
    /// The name of the invariant or check, such as `election-safety`.
    pub name: &'static str,
    /// What is wrong.
    pub sentence: String,
}

/// A node starts again, catches up, and serves when it is healthy.
pub(crate) const RECOVERY: &str = "recovery";
/// A client gets the replies that its session promises.
pub(crate) const SESSIONS: &str = "sessions";
/// A read sees all entries that were committed when it arrived.
pub(crate) const FRESH_READS: &str = "fresh-reads";
pub(crate) const SELF_CHECK: &str = Invariant::CorrectSteps.name();

impl Broken {
    pub(crate) fn new(name: &'static str, sentence: String) -> Broken {
        Broken { name, sentence }
    }

    /// The check of this list that is nearest to a check for any library.
    pub(crate) fn general(violation: &Violation) -> Broken {
        let name = match violation.broken_rule() {
            Rule::ElectionSafety => Invariant::ElectionSafety.name(),
            Rule::PersistentState => Invariant::DurableState.name(),
            Rule::LogMatching => Invariant::LogMatching.name(),
            Rule::LeaderCompleteness => Invariant::LeaderCompleteness.name(),
            Rule::StateMachineSafety | Rule::Answer | Rule::Once => Invariant::StateMachineSafety.name(),
            Rule::FreshRead => FRESH_READS,
            Rule::Quiescence => RECOVERY,
            _ => SELF_CHECK,
        };
        Broken::new(name, violation.sentence().to_owned())
    }
}
