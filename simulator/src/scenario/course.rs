//! What a student of the labs needs to know: which scenarios apply, which rules of Figure 2 to read, and what MIT's tester never does.

use std::collections::BTreeSet;

use super::{Scenario, all};
use crate::case::Action;
use crate::node_set::NodeSet;
use crate::switch::Switch;
use crate::target::{Aim, Target, Way};
use crate::{Case, Outcome, Subject, Violation};

/// MIT's tester delays a request by at most 27 ms.
const REQUEST_DELAY_MAX: u64 = 27_000;
/// Its servers all make their snapshots at the same indexes.
const ANY_SNAPSHOT: &str = "a snapshot at any index";

/// Whether a solution is far enough to replicate commands.
pub fn replicates(subject: &Subject) -> bool {
    subject.switches(&subject.usual_settings(), &[]).has(Switch::Serves)
}

/// The scenarios of the Raft lab. Those of the key-value lab demand more speed than that lab does.
pub fn scenarios(subject: &Subject) -> Vec<Scenario> {
    let parts: &[&str] = if replicates(subject) { &["MIT 2", "MIT 3D"] } else { &["MIT 2A"] };
    all().into_iter().filter(|one| parts.iter().any(|part| one.source.starts_with(part))).collect()
}

/// The violation of a scenario, or what it has `expected` in vain in that form.
pub fn failure(scenario: &Scenario, outcome: &Outcome, expected: Option<String>) -> Option<Violation> {
    let missed = |text| {
        let mut violation =
            Violation::new(Switch::Serves, scenario.name, NodeSet::first(scenario.script.0), text);
        violation.time = outcome.time;
        violation
    };
    outcome.violation.clone().or(expected.map(missed))
}

/// The rules of the paper that prevent this violation. A check sees only the effect, so there are several.
pub fn rules(violation: &Violation) -> Option<&'static str> {
    Some(match violation.check {
        Switch::ElectionSafety => {
            "Figure 2: a server grants one vote per term and saves `votedFor` first. A candidate counts only replies from its current term"
        }
        Switch::Term => "Figure 2: `currentTerm` only grows, and is saved before the server answers an RPC",
        Switch::Commit => {
            "Figures 2 and 13: `commitIndex` and `lastApplied` only grow, so an old snapshot must not reach the service"
        }
        Switch::State | Switch::Answer | Switch::Once | Switch::Completeness => {
            "Figure 2: a vote needs an up-to-date log. A follower deletes only conflicting entries, and commits only up to the last new one. \
             A leader counts replicas only for entries of its own term"
        }
        Switch::Serves | Switch::Majority | Switch::Stability | Switch::CatchUp | Switch::Quiescence => {
            "Figure 2: a higher term in any request or reply makes a follower. Only the leader's RPC or a granted vote resets the election timer. \
             After a rejection, the leader lowers `nextIndex` and retries"
        }
        Switch::Failure if violation.signature().contains("applyCh") => {
            "Figure 2: `lastApplied` grows by one, and that entry is applied. After a snapshot, the next entry is the one that follows it"
        }
        _ => return None,
    })
}

/// What a scenario does and the test of that name does not.
pub fn beyond_test(scenario: &Scenario) -> Vec<&'static str> {
    match scenario.name {
        "figure-8-unreliable" => vec!["late requests"],
        name => Vec::from_iter(name.starts_with("snapshot").then_some(ANY_SNAPSHOT)),
    }
}

/// What a case does and MIT's tester does not. Raft must tolerate all of it.
pub fn beyond_tester(case: &Case) -> Vec<&'static str> {
    let is_reply = |kind: &Option<String>| kind.as_ref().is_some_and(|kind| kind.ends_with("reply"));
    let extra = |action: &Action| match action {
        Action::Pause { .. } => Some("a paused server"),
        Action::Clock { .. } => Some("a clock jump"),
        Action::Call { .. } => Some("stalled goroutines"),
        Action::Snapshot { .. } => Some(ANY_SNAPSHOT),
        Action::Delay { up_to, .. } if *up_to <= REQUEST_DELAY_MAX => None,
        Action::Hold { links, .. } | Action::Delay { links, .. } if !is_reply(&links.kind) => {
            Some("late requests")
        }
        Action::Loss { percent: 11.., .. } => Some("heavy message loss"),
        Action::Partition { links, .. } => {
            let isolates =
                links.way == Way::Both && links.of.0.len() == 1 && links.with == Target::of(Aim::All);
            (!isolates && links.way != Way::Any).then_some("a partial partition")
        }
        _ => None,
    };
    let stalls =
        case.settings.get("goroutines").filter(|order| *order == "stalled").map(|_| "stalled goroutines");
    BTreeSet::from_iter(case.steps.iter().filter_map(|step| extra(&step.action)).chain(stalls))
        .into_iter()
        .collect()
}
