//! Which signatures can exist. The names of crashes, starts, assertions and checks come from the user's system, so those can be any words.

use rafture_checker::Anomaly;
use rafture_checker::raft::rules::{SAMPLES, TRACES};

use crate::results::signatures::signature;
use crate::results::violations::{Kind, Violation};

const KINDS: [Kind; 7] =
    [Kind::Crash, Kind::Start, Kind::History, Kind::Rule, Kind::Assertions, Kind::Checks, Kind::Liveness];

/// The time limits of a run, apart from those among the rules of Raft.
const LIMITS: &str = "outage, no recovery, write outage, read outage, key outage, member does not join, node does not come back, shortfall";

/// All signatures of the kinds whose names are ours.
pub fn fixed() -> Vec<String> {
    let anomalies = Anomaly::all().map(|anomaly| signature(Kind::History, anomaly.name()));
    let ids = TRACES.0.iter().map(|check| check.1).chain(SAMPLES.0.iter().map(|check| check.1));
    let rules = ids.map(|id| Violation::of_rule(id, "")).map(|rule| signature(rule.kind, &rule.name));
    let limits = LIMITS.split(", ").map(|name| signature(Kind::Liveness, name));
    anomalies.chain(rules).chain(limits).collect()
}

/// The signatures that someone may mean by this text. It can exist if it is among them.
pub fn candidates(text: &str) -> Vec<String> {
    let name = text.split_once('/').map_or(text, |(_, name)| name);
    let open = KINDS.into_iter().filter(|kind| match kind {
        Kind::Crash | Kind::Start | Kind::Assertions | Kind::Checks => true,
        Kind::History | Kind::Rule | Kind::Liveness => false,
    });
    fixed().into_iter().chain(open.map(|kind| signature(kind, name))).collect()
}
