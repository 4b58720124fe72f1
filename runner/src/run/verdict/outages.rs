//! The results of the checkers that judge time. Their rules are in [`rafture_checker::outages`].

use std::ops::Range;
use std::time::Duration;

use rafture_checker::outages::{Disruption, Duty, Outage, Service};
use rafture_checker::raft::samples::Promise;
use rafture_checker::summary::ReasonKind;
use rafture_nemesis::fault::FaultKind;
use rafture_reports::measure::operation_counts;
use rafture_reports::recovery_time::{Observations, RecoveryTimes};
use rafture_workloads::operation::shows_service;

use super::machine::{Slowness, blame};
use super::{Check, Evidence, NO_RECOVERY, Parts, keys, rounded};
use crate::run::record::Record;
use crate::run::traces;

/// The limit for a member to join, in each of its attempts.
const JOIN_TIME: Duration = Duration::from_secs(10);

/// The checker `operations` says so, with the reason. This may as well be a mistake in the description of the system.
const NEVER_SERVED: &str = "no operation ever succeeded";

/// While a majority of nodes is healthy, the cluster must serve. After the last fault was healed, `recovery` judges.
pub(super) fn liveness(evidence: &Evidence) -> Check {
    let service = service(evidence);
    let end_ns = evidence.record.healed_ns.unwrap_or(service.end_ns);
    let blame_outages = |outages: Vec<Outage>, limit| {
        let slow = outages
            .into_iter()
            .map(|Outage { time, sentence, .. }| Slowness::new("outage", time, limit, sentence));
        blame(evidence, slow.collect())
    };
    let affected = service.affected(end_ns);
    let windows = evidence.parts.as_ref().map(|parts| parts.groups.windows(parts.faults(&affected, end_ns)));
    let (what, healthy_ns) = match &windows {
        Some(windows) => {
            ("all the nodes that it needs", windows.iter().map(|(time, _)| time.end - time.start).sum())
        }
        None => ("a healthy majority", service.majority_ns(end_ns)),
    };
    let seen = format!("{what} for {:.1} s of {:.1} s", healthy_ns as f64 / 1e9, end_ns as f64 / 1e9);
    let mut check = match evidence.record.history.successes().next() {
        // A condition for service that hardly ever holds would turn this check off.
        Some(_) if healthy_ns < service.calm_ns(end_ns) / 10 => {
            let hint = "hint: `serves` must be true while all nodes are healthy";
            let reason = format!("outages were not checked, because the cluster had {seen} ({hint})");
            Check::inconclusive(ReasonKind::TooLittle, reason).having_seen(seen)
        }
        // A violation can end a run before its schedule begins.
        Some(_) if healthy_ns == 0 && evidence.record.healed_ns.is_none() => {
            Check::inconclusive(ReasonKind::Violation, seen)
        }
        Some(_) => Check::passed(healthy_ns, seen),
        None => Check::inconclusive(ReasonKind::Violation, NEVER_SERVED).having_seen(seen),
    };
    if let Some((parts, all)) = evidence.parts.as_ref().zip(windows.as_ref()) {
        let windows = &|end_ns: u64| {
            let begun = all.iter().filter(|(time, _)| time.start < end_ns);
            begun.map(|(time, healthy)| (time.start..time.end.min(end_ns), healthy.clone())).collect()
        };
        let duty = Duty { windows, reason: "the nodes that the cluster needs were healthy" };
        let found = blame_outages(
            service.outages_despite(&duty, evidence.serve_within, end_ns),
            evidence.serve_within,
        );
        // The outage of all keys says more.
        let of_keys = keys::in_groups(evidence, parts, parts.faults(&affected, end_ns), all)
            .filter(|_| found.is_empty());
        return check.unless(found).unless(blame(evidence, Vec::from_iter(of_keys)));
    }
    let mut found = blame_outages(service.outages(evidence.serve_within, end_ns), evidence.serve_within);
    if let Some(limit) = service.outage_limit().filter(|_| found.is_empty()) {
        found = blame_outages(service.failovers(limit), limit);
        check.show("outage_limit_s", rounded(limit.as_secs_f64()));
    }
    check.unless(found).unless(blame(evidence, Vec::from_iter(keys::during_run(evidence))))
}

/// After all faults were healed, the cluster must serve again: at all, as fast as before, and on each key.
pub(super) fn recovery(evidence: &Evidence) -> Check {
    let mut check = service_after_healing(evidence);
    check.figures.times = recovery_times(evidence);
    check
}

fn service_after_healing(evidence: &Evidence) -> Check {
    let hindered = |sentence: &str| Check::inconclusive(ReasonKind::Violation, sentence);
    let Some(healed_ns) = evidence.record.healed_ns.filter(|_| evidence.record.failure.is_none()) else {
        return hindered("the run ended before the cluster had time to recover");
    };
    if !evidence.can_serve_without(|node| evidence.record.downtime.is_down(node)) {
        return hindered("after its crashes, the cluster has no majority");
    }
    let service = service(evidence);
    // A leader that was only inferred may be none.
    let is_calm = evidence.observed.promises.has(Promise::Calm)
        && evidence.leaders.iter().all(|leader| leader.term > 0);
    let leaders = evidence.leaders.iter().filter(|_| is_calm && evidence.has_correct_clocks());
    let elections: Vec<u64> = leaders.filter_map(|change| change.time_ns.try_into().ok()).collect();
    let late = |time, sentence| Some(Slowness::new(NO_RECOVERY, time, evidence.serve_within, sentence));
    let recovered = service.recovery(healed_ns, &elections);
    let slow = match &recovered {
        Ok(None) => return hindered(NEVER_SERVED),
        // Without the wait for a quiet machine, the run would have ended before this success.
        &Ok(Some(after_ns))
            if evidence.record.machine.extended == Some(NO_RECOVERY)
                && Duration::from_nanos(after_ns) > evidence.serve_within =>
        {
            let seconds = after_ns as f64 / 1e9;
            let sentence =
                format!("no operation succeeded in the {seconds:.1} s after all faults were healed");
            late(healed_ns..healed_ns + after_ns, sentence)
        }
        Ok(Some(_)) => None,
        // A cluster that serves, but slowly or under changing leaders, has missed no limit. More time does not make up for a busy machine then.
        Err(sentence)
            if evidence.record.history.successes().any(|(invoked_ns, _)| invoked_ns > healed_ns) =>
        {
            Some(Slowness::new(NO_RECOVERY, healed_ns..service.end_ns, Duration::MAX, sentence.clone()))
        }
        Err(sentence) => late(healed_ns..service.end_ns.max(healed_ns + 1), sentence.clone()),
    };
    let mut check = match &evidence.record.ending.service {
        Some(proof) => keys::at_end(evidence, proof, healed_ns),
        None => Check::inconclusive(ReasonKind::Violation, "the run ended before the proof of service"),
    };
    if let Ok(Some(after_ns)) = recovered {
        check.show("served_after_ms", rounded(after_ns as f64 / 1e6));
    }
    check.unless(blame(evidence, Vec::from_iter(missing_member(evidence, healed_ns).or(slow))))
}

/// `None` if no write was ever acknowledged.
fn recovery_times(evidence: &Evidence) -> Option<RecoveryTimes> {
    let (Record { availability, history, streaks, machine, clock, .. }, parts) =
        (&evidence.record, evidence.parts.as_ref());
    // The recovery time of a cluster with groups is that of its worst group with data.
    let of_data = parts.iter().flat_map(|parts| &parts.summaries).filter(|group| group.has_data);
    let mut dead_keys = keys::dead_times(streaks, availability.end_ns);
    dead_keys.extend(of_data.flat_map(|group| &group.outages).map(|outage| outage.time.clone()));
    let forced = parts.map(Parts::forced_times);
    let observations = Observations {
        history,
        faults: &evidence.faults,
        writes: &availability.writes,
        dead_keys: &dead_keys,
        end_ns: availability.end_ns,
        forced: forced.as_ref().unwrap_or(&availability.quorum_loss.times),
        returns: &availability.quorum_loss.returns,
        stalls: &machine.stalls(),
        probe_interval: availability.probe_interval,
    };
    let group = parts.and_then(|parts| parts.groups.main());
    let timed_traces = Some(&evidence.traces).filter(|_| evidence.has_correct_clocks());
    observations.measure(&traces::statuses(&evidence.folder, group, timed_traces, clock.start_ns()))
}

/// The number of nodes that have crashed, and were down until the end. The checker `crashes` names them.
pub(super) fn crashed(evidence: &Evidence) -> usize {
    evidence.nodes.iter().filter(|node| evidence.record.downtime.is_down(node)).count()
}

/// When a node was healthy and not starved for long enough to catch up, in nanoseconds of the monotonic clock.
pub(super) fn healthy_times(evidence: &Evidence, node: &str) -> Vec<Range<u64>> {
    let times = service(evidence).healthy_times(node).into_iter();
    let times = times.filter(|time| evidence.record.machine.excuse(time, Duration::MAX).is_none());
    let start_ns = evidence.record.clock.start_ns();
    times.map(|time| start_ns + time.start..start_ns + time.end).collect()
}

fn service(evidence: &Evidence) -> Service<'_> {
    let Evidence { record: Record { history, learners, idle, .. }, faults, nodes, .. } = evidence;
    let is_comparable = !evidence.record.machine.is_overloaded()
        && evidence.has_correct_clocks()
        && evidence.forgetful().is_empty();
    // A fault that was skipped has no time.
    let begun = faults.iter().filter(|fault| fault.planned_ns > 0).map(|fault| Disruption {
        from_ns: fault.planned_ns,
        undone_ns: fault.undone_ns,
        affected: &fault.affected,
        stops_nodes: fault.kind.parse().is_ok_and(|kind: FaultKind| kind.stops_nodes),
        is_declined: fault.is_declined,
    });
    let kinds = operation_counts(history).into_keys().filter(|f| shows_service(f));
    // After the load, clients ask only for what is still missing. That says nothing about the pace of the cluster.
    let end_ns = evidence.record.ending.service.as_ref().map_or(u64::MAX, |proof| proof.time.start);
    let of_load = |f: &str| {
        if !evidence.workloads.iter().any(|one| one.as_own().is_some() && one.operations().contains(&f)) {
            return history.attempts(f).filter(|&(invoked_ns, _)| invoked_ns < end_ns).collect();
        }
        // An own workload may have nothing but locks, and all of them may be held.
        let own = history.requests().filter(|one| one.f == f && one.invoked_ns < end_ns);
        own.map(|one| (one.invoked_ns, (one.is_ok || one.is_mismatch).then_some(one.completed_ns))).collect()
    };
    Service {
        attempts: kinds.map(|f| (f.clone(), of_load(&f))).collect(),
        end_ns: history.last_event_ns(),
        nodes,
        learners,
        idle,
        faults: begun.chain(evidence.record.downtime.disruptions()).collect(),
        usual_failover: evidence.usual_failover.filter(|_| is_comparable),
    }
}

/// A healed cluster must add a member again, unless it may lack a quorum because it has lost synced data.
fn missing_member(evidence: &Evidence, healed_ns: u64) -> Option<Slowness> {
    let mut active =
        evidence.faults.iter().filter(|fault| fault.applied_ns.is_some() && fault.undone_ns.is_none());
    let (nodes, reason) = active.find_map(|fault| Some((fault.nodes.join(" "), fault.refusal.as_ref()?)))?;
    let sentence =
        format!("after all other faults were healed, {nodes} could not join the cluster again: {reason}");
    // The healing has ended with the last attempt.
    let time = healed_ns.saturating_sub(JOIN_TIME.as_nanos() as u64)..healed_ns;
    let missing = Slowness::new("member does not join", time, JOIN_TIME, sentence);
    (evidence.forgetful().is_empty() && crashed(evidence) == 0).then_some(missing)
}
