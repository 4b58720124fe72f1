//! The checkers that judge time: a cluster must serve while a majority is healthy, and recover after the faults.

use std::ops::Range;
use std::time::Duration;

use rafture_checker::liveness::{self, AffectedSpan, Stall};
use rafture_checker::verdict::Verdict;
use rafture_nemesis::fault::FaultKind;
use rafture_nemesis::injector::DECLINED;
use rafture_reports::fault::FaultSpan;
use rafture_reports::measure::operation_counts;
use rafture_reports::results::CheckerResult;
use serde_json::json;

use super::{Evidence, because, forgetful, result, rounded, violations};

/// A node may need so long until it has all entries: TCP waits for some seconds before it uses a healed link.
const CATCH_UP: Duration = Duration::from_secs(6);
/// If this share of operations of one kind succeeded so far, the next ones must succeed, too.
const USUALLY: f64 = 0.8;
/// Fewer operations of a kind say nothing about it.
const ATTEMPTS_MIN: usize = 20;

impl Evidence<'_> {
    /// The start of the first fault. One that was skipped has no time.
    fn first_fault_ns(&self) -> u64 {
        self.faults.iter().map(|fault| fault.planned_ns).filter(|&time| time > 0).min().unwrap_or(0)
    }

    /// How long the cluster may need to recover from stopped nodes, compared with its speed before the faults. `None` if that is not known.
    fn outage_limit(&self) -> Option<Duration> {
        let is_judged = !self.is_overloaded && self.has_correct_clocks() && forgetful(self.faults).is_empty();
        let successes = self.history.successes().map(|(_, completed_ns)| completed_ns);
        liveness::outage_limit(successes, self.first_fault_ns(), self.usual_failover.filter(|_| is_judged)?)
    }
}

/// While a majority of nodes is healthy, the cluster must serve. After the last fault was healed, `recovery` judges.
pub(super) fn liveness(evidence: &Evidence<'_>) -> CheckerResult {
    let end_ns = evidence.healed_ns.unwrap_or(evidence.history.last_event_ns());
    let faults = affected(evidence, end_ns);
    let mut successes: Vec<u64> =
        evidence.history.successes().map(|(_, completed_ns)| completed_ns).collect();
    successes.sort_unstable();
    let all = liveness::stalls(&successes, &faults, evidence.nodes, evidence.serve_within, end_ns);
    let mut sentences: Vec<String> = all.iter().map(|stall| stall.describe("operation")).collect();
    if sentences.is_empty() {
        sentences = stalls_of_kinds(evidence, &faults, evidence.serve_within, end_ns);
    }
    let Some(limit) = evidence.outage_limit().filter(|_| sentences.is_empty()) else {
        return not_served(evidence, &sentences);
    };
    let end_ns = evidence.history.last_event_ns();
    let mut judged = violations(&stalls_of_kinds(evidence, &slowed(evidence, end_ns), limit, end_ns));
    judged.details.insert("outage_limit_s".into(), json!(rounded(limit.as_secs_f64())));
    judged
}

/// The outages of each kind of operation. A system that answers reads may still refuse all writes. If there are none, the outages of all
/// kinds together: clients that wait for their timeouts try each kind only a few times.
fn stalls_of_kinds(
    evidence: &Evidence<'_>,
    faults: &[AffectedSpan],
    limit: Duration,
    end_ns: u64,
) -> Vec<String> {
    let unusual = |what: &str, attempts: Vec<(u64, Option<u64>)>| {
        let mut successes: Vec<u64> = attempts.iter().filter_map(|(_, completed_ns)| *completed_ns).collect();
        successes.sort_unstable();
        let end_ns = attempts.last().map_or(0, |&(invoked_ns, _)| invoked_ns).min(end_ns);
        let stalls = liveness::stalls(&successes, faults, evidence.nodes, limit, end_ns);
        let unusual = stalls.iter().filter(|stall| is_unusual(stall, &attempts));
        unusual.map(|stall| stall.describe(what)).collect::<Vec<String>>()
    };
    let kinds = operation_counts(evidence.history);
    let of_kind = |f: &String| unusual(&format!("`{f}`"), evidence.history.attempts(f).collect());
    let sentences: Vec<String> = kinds.keys().flat_map(of_kind).collect();
    if !sentences.is_empty() {
        return sentences;
    }
    let mut all: Vec<_> = kinds.keys().flat_map(|f| evidence.history.attempts(f)).collect();
    all.sort_unstable();
    unusual("operation", all)
}

/// Whether operations usually succeeded before a stall, and were tried during it. A compare-and-set may fail all the time, and an unlock
/// is rare.
fn is_unusual(stall: &Stall, attempts: &[(u64, Option<u64>)]) -> bool {
    let (before, later) = attempts.split_at(attempts.partition_point(|(at, _)| *at < stall.from_ns));
    let tried = later.partition_point(|(at, _)| *at < stall.to_ns);
    let succeeded = before.iter().filter(|(_, completed_ns)| completed_ns.is_some()).count();
    before.len().min(tried) >= ATTEMPTS_MIN && succeeded as f64 >= USUALLY * before.len() as f64
}

/// A violation if there are any sentences, unless the machine was overloaded: its trouble is not that of the system.
fn not_served(evidence: &Evidence<'_>, sentences: &[String]) -> CheckerResult {
    match sentences {
        [first, ..] if evidence.is_overloaded => {
            let hint = "hint: fewer runs at the same time";
            because(Verdict::Harness, format!("{first}, but the machine was overloaded ({hint})"))
        }
        sentences => violations(sentences),
    }
}

/// After all faults were healed, the cluster must serve again.
pub(super) fn recovery(evidence: &Evidence<'_>) -> CheckerResult {
    let Some(healed_ns) = evidence.healed_ns.filter(|_| evidence.failure.is_none()) else {
        return result(
            Verdict::Valid,
            json!({ "note": "the run ended before the cluster had time to recover" }),
        );
    };
    if let Some(sentence) = missing_member(evidence) {
        return violations(&[sentence]);
    }
    if let Some(served_ns) = liveness::first_success_after(evidence.history.successes(), healed_ns) {
        let mut successes: Vec<u64> =
            evidence.history.successes().map(|(_, completed_ns)| completed_ns).collect();
        successes.sort_unstable();
        let fault_ns = evidence.first_fault_ns();
        if let Some(slowdown) = liveness::slowdown(&successes, fault_ns, served_ns) {
            return not_served(evidence, &[slowdown.to_string()]);
        }
        let elections: Vec<u64> =
            evidence.leaders.iter().filter_map(|change| change.time_ns.try_into().ok()).collect();
        if let Some(count) = liveness::false_elections(&elections, fault_ns, healed_ns)
            .filter(|_| evidence.has_correct_clocks())
        {
            let sentence = format!(
                "the leader changed {count} times after all faults were healed, but never before the faults"
            );
            return not_served(evidence, &[sentence]);
        }
        let after_ms = rounded((served_ns - healed_ns) as f64 / 1e6);
        return result(Verdict::Valid, json!({ "served_after_ms": after_ms }));
    }
    // The checker `operations` says so, with the reason. This may as well be a mistake in the description of the system.
    if evidence.history.successes().next().is_none() {
        return result(Verdict::Valid, json!({ "note": "no operation ever succeeded" }));
    }
    let waited_ns = evidence.history.last_event_ns().saturating_sub(healed_ns);
    let seconds = waited_ns as f64 / 1e9;
    let sentence = format!("no operation succeeded in the {seconds:.1} s after all faults were healed");
    not_served(evidence, &[sentence])
}

/// A healed cluster must add a member again. Only the built-in node is judged: another system may need longer, or other commands.
fn missing_member(evidence: &Evidence<'_>) -> Option<String> {
    evidence.outage_limit()?;
    let mut active =
        evidence.faults.iter().filter(|fault| fault.applied_ns.is_some() && fault.undone_ns.is_none());
    active.find_map(|fault| {
        let (nodes, reason) = (fault.nodes.join(" "), fault.error.as_ref()?.strip_prefix(DECLINED)?);
        Some(format!(
            "after all other faults were healed, {nodes} could not join the cluster again: {reason}"
        ))
    })
}

/// When a node was healthy for long enough to catch up, in nanoseconds of the monotonic clock.
pub(super) fn healthy_times(evidence: &Evidence<'_>, node: &str) -> Vec<Range<u64>> {
    let end_ns = evidence.history.last_event_ns();
    let long = |faults: Vec<AffectedSpan>, least: Duration| {
        let mut all = liveness::healthy_times(&faults, evidence.nodes, node, end_ns);
        all.retain(|time| time.end - time.start >= least.as_nanos() as u64);
        all
    };
    let mut times = long(affected(evidence, end_ns), CATCH_UP);
    for short in evidence.outage_limit().into_iter().flat_map(|limit| long(slowed(evidence, end_ns), limit)) {
        if times.iter().all(|time| time.end <= short.start || short.end <= time.start) {
            times.push(short);
        }
    }
    times.sort_by_key(|time| time.start);
    times
        .into_iter()
        .map(|time| evidence.clock_start_ns + time.start..evidence.clock_start_ns + time.end)
        .collect()
}

/// The faults and their nodes. Those that were not undone last until `end_ns`.
fn affected(evidence: &Evidence<'_>, end_ns: u64) -> Vec<AffectedSpan> {
    let faults = evidence.faults.iter().filter(|fault| fault.planned_ns > 0 && !fault.affected.is_empty());
    let span = |fault: &FaultSpan| AffectedSpan {
        from_ns: fault.planned_ns,
        to_ns: fault.undone_ns.unwrap_or(end_ns),
        nodes: fault.affected.clone(),
    };
    faults.map(span).collect()
}

/// As [`affected`], but a fault that does not stop its nodes affects all. A leader with a bad link or disk slows the whole cluster down.
fn slowed(evidence: &Evidence<'_>, end_ns: u64) -> Vec<AffectedSpan> {
    let stops_nodes = |fault: &FaultSpan| fault.kind.parse().is_ok_and(|kind: FaultKind| kind.stops_nodes);
    let others = evidence.faults.iter().filter(|fault| fault.planned_ns > 0 && !stops_nodes(fault));
    let span = |fault: &FaultSpan| AffectedSpan {
        from_ns: fault.planned_ns,
        to_ns: fault.undone_ns.unwrap_or(if fault.is_declined { fault.planned_ns } else { end_ns }),
        nodes: evidence.nodes.to_vec(),
    };
    others.map(span).chain(affected(evidence, end_ns)).collect()
}
