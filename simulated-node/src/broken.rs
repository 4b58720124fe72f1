//! What a simulated cluster has done wrong: an invariant of Raft, which the checker names, or a check of the simulator itself.

use rafture_checker::raft::rules::Rule;
use rafture_checker::raft::traces::Invariant;
use rafture_simulator::Violation;

/// A check that has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Broken {
    /// Identifies the check. Prefer [`Broken::name`].
    pub number: u8,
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

/// The values of [`Broken::number`], which programs may compare.
const NUMBERS: [(u8, &str); 11] = [
    (1, Invariant::ElectionSafety.name()),
    (2, Invariant::DurableState.name()),
    (3, Invariant::LogMatching.name()),
    (4, Invariant::LeaderCompleteness.name()),
    (5, Invariant::StateMachineSafety.name()),
    (6, Invariant::CommittedImmutable.name()),
    (7, Invariant::FinalLogs.name()),
    (12, SELF_CHECK),
    (13, RECOVERY),
    (14, SESSIONS),
    (15, FRESH_READS),
];

impl Broken {
    pub(crate) fn new(name: &str, sentence: String) -> Broken {
        let (number, _) = *NUMBERS.iter().find(|(_, known)| *known == name).expect("each check is listed");
        Broken { number, sentence }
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

    /// The name of the invariant or check, such as `election-safety`.
    pub fn name(&self) -> &'static str {
        NUMBERS.iter().find(|(number, _)| *number == self.number).map_or("unknown", |(_, name)| name)
    }
}
