//! Which signatures can exist. The names of crashes, starts, assertions and checks come from the user's system, so those can be any words.

use rafture_checker::raft::rules::{SAMPLES, TRACES};
use rafture_checker::transactions::{Anomaly, CycleKind, CycleOrder, IsolationLevel};

use super::signature::signature;
use crate::results::violations::{Kind, Violation};

const KINDS: [Kind; 7] =
    [Kind::Crash, Kind::Start, Kind::History, Kind::Rule, Kind::Assertions, Kind::Checks, Kind::Liveness];

/// The anomalies that the checkers name where they find them. A test compares this list with their source.
const ANOMALIES: &str = "stale read, lost write, lost or stale, lost update, non-linearizable, phantom read, aborted read, future read, \
    intermediate read, fractured read, lost append, duplicated append, reordered, phantom element, duplicated element, lost element, \
    wrong empty, causal reversal, lost increment, impossible count, two holders, too many holders, released while free, \
    released by non-owner, acquired twice, token not higher, wrong token, unexplained compaction, internal inconsistency, \
    non-monotonic read, lost own write, causality violation, non-sequential, skipped element, conflicting offset, offset went back, \
    wrong committed offset, duplicated id, lost lease, wrong sum, wrong answer, wrong permission, rejected write took effect, \
    revision went back, write at a lower revision, write at a higher revision, phantom change, wrong response, wrong error, \
    hash mismatch, watch not ordered, watch not unique, watch event before the start revision, watch not bookmarkable, \
    watch not reliable, watch not reliable below a compaction, watch not reliable at a compaction, watch not atomic, \
    watch event not requested, watch event with wrong prev_kv, watch progress before the start revision, garbage read, \
    duplicate elements, G1a, dirty update, G1b, incompatible order, internal, non-repeatable read, long fork, wrong total, \
    wrong balance, wrong mismatch, negative balance, unexplained read";

/// The time limits of a run, apart from those among the rules of Raft.
const LIMITS: &str = "outage, no recovery, write outage, read outage, key outage, member does not join, node does not come back, shortfall";

/// All signatures of the kinds whose names are ours.
pub fn fixed() -> Vec<String> {
    let anomalies = ANOMALIES.split(", ").map(str::to_owned).chain(of_orders());
    let ids = TRACES.0.iter().map(|check| check.1).chain(SAMPLES.0.iter().map(|check| check.1));
    let rules = ids.map(|id| Violation::of_rule(id, "")).map(|rule| signature(rule.kind, &rule.name));
    let limits = LIMITS.split(", ").map(|name| signature(Kind::Liveness, name));
    anomalies.map(|name| signature(Kind::History, &name)).chain(rules).chain(limits).collect()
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

/// The anomalies of transactions whose names say which order they need.
fn of_orders() -> impl Iterator<Item = String> {
    use CycleKind::{G0, G1c, G2Item, GNonadjacent, GSingle};
    [CycleOrder::None, CycleOrder::Process, CycleOrder::Realtime].into_iter().flat_map(|order| {
        let cycles = [G0, G1c, GSingle, GNonadjacent, G2Item].map(|kind| Anomaly::Cycle(order, kind));
        let levels = [IsolationLevel::SnapshotIsolation, IsolationLevel::Serializable];
        cycles
            .into_iter()
            .chain(levels.map(|level| Anomaly::NoOrder(order, level)))
            .map(|one| one.to_string())
    })
}
