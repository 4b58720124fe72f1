//! Outages of single keys, and of single kinds of operations. [`rafture_workloads::service`] says what counts as service.

use std::collections::BTreeMap;
use std::ops::Range;

use rafture_checker::liveness::Window;
use rafture_checker::summary::ReasonKind;
use rafture_reports::counted;
use rafture_reports::fault::FaultSpan;
use rafture_workloads::load::ServiceProof;
use rafture_workloads::service::{MISSES_MIN, Miss, Streak};
use rafture_workloads::systems::described::groups::Faults;

use super::check::Check;
use super::machine::{Slowness, blame};
use super::nodes::excusing_fault;
use super::outages::crashed;
use super::{Evidence, NO_RECOVERY, Parts};

const KEY_OUTAGE: &str = "key outage";
const READ_OUTAGE: &str = "read outage";
const WRITE_OUTAGE: &str = "write outage";
/// A sentence names at most this many keys.
const NAMED_MAX: usize = 5;

/// The result of the proof of service at the end of a run.
pub(super) fn at_end(evidence: &Evidence, proof: &ServiceProof, healed_ns: u64) -> Check {
    let mut by_name: BTreeMap<&str, Vec<&Streak>> = BTreeMap::new();
    let (doubtful, certain): (Vec<_>, Vec<_>) =
        proof.unserved.iter().partition(|one| may_be_absent(evidence, &one.key));
    for streak in certain.into_iter().filter(|streak| has_lasted(streak, proof, healed_ns)) {
        let works_elsewhere =
            proof.served.iter().any(|(f, is_read, _)| (f, is_read) == (&streak.f, &streak.is_read));
        let name = match streak.is_read {
            _ if works_elsewhere => KEY_OUTAGE,
            _ if proof.served.is_empty() => NO_RECOVERY,
            true => READ_OUTAGE,
            false => WRITE_OUTAGE,
        };
        by_name.entry(name).or_default().push(streak);
    }
    let (mut slow, mut remarks) = (Vec::new(), Vec::new());
    for (&name, streaks) in &by_name {
        let from_ns = streaks.iter().map(|streak| streak.time().start).min().unwrap_or(proof.time.start);
        let circumstance = format!("until the end of the run{}", their_groups(evidence, streaks));
        let sentence = sentence(streaks, &(from_ns..proof.time.end), &circumstance);
        let away = excuses(evidence, u64::MAX, streaks.iter().filter_map(|streak| streak.served_ns).max());
        // A store may keep a key on only some nodes. An outage of all keys needs a majority, as any other.
        match away.first().filter(|_| {
            name == KEY_OUTAGE || !evidence.can_serve_without(|node| away.iter().any(|(one, _)| one == node))
        }) {
            Some((_, why)) => remarks.push(format!("{sentence}, which is no violation: {why}")),
            None => slow.push(Slowness::new(name, proof.time.clone(), evidence.serve_within, sentence)),
        }
    }
    let seen = format!(
        "{} on {} after the healing",
        counted(proof.served.len() as u64, "kind") + " of operations",
        counted(proof.keys as u64, "key")
    );
    let check = match proof.unserved.first() {
        Some(_) if !doubtful.is_empty() && excuses(evidence, u64::MAX, None).is_empty() => {
            let circumstance = format!("until the end of the run{}", their_groups(evidence, &doubtful));
            let sentence = sentence(&doubtful, &(doubtful[0].time().start..proof.time.end), &circumstance);
            let hint = "hint: if such a key may be absent, list that answer under `missing` or `mismatch`";
            Check::inconclusive(ReasonKind::TooLittle, format!("{sentence} ({hint})")).having_seen(seen)
        }
        // The machine is slow, or the system refuses many requests.
        Some(streak) if by_name.is_empty() && excuses(evidence, u64::MAX, None).is_empty() => {
            let sentence = sentence(&[streak], &streak.time(), "when the run had to end");
            Check::inconclusive(ReasonKind::TooLittle, sentence).having_seen(seen)
        }
        // The crash may hide another reason for that outage.
        Some(_) if !remarks.is_empty() && crashed(evidence) > 0 => {
            Check::inconclusive(ReasonKind::Violation, "a key got no service after a node had crashed")
                .having_seen(seen)
        }
        None if proof.served.is_empty() => Check::inconclusive(
            ReasonKind::TooLittle,
            "the run ended before it could ask for service on a key",
        ),
        _ if by_name.is_empty() && !proof.failing.is_empty() => {
            let lack = |(f, reason): &(String, String)| {
                format!("no `{f}` got service at the end, and the last one had failed ({reason})")
            };
            let reasons = Vec::from_iter(proof.failing.iter().map(lack));
            Check::inconclusive(ReasonKind::TooLittle, reasons.join(", and ")).having_seen(seen)
        }
        _ => Check::passed((proof.served.len() + proof.unserved.len()) as u64, seen),
    };
    check.unless(blame(evidence, slow)).remarking(remarks)
}

/// Whether a correct server may lack the group of a key. Only the user knows if an own operation or an own fault removes groups, or
/// if an own workload works on other keys than its usual ones.
fn may_be_absent(evidence: &Evidence, key: &str) -> bool {
    evidence.parts.as_ref().is_some_and(|Parts { groups, .. }| {
        let is_own = |fault: &FaultSpan| fault.applied_ns.is_some() && groups.is_own_fault(&fault.kind);
        let has_own =
            evidence.workloads.iter().any(|one| one.as_own().is_some()) || evidence.faults.iter().any(is_own);
        has_own && groups.may_lack(key)
    })
}

/// Whether another check judges why some keys got no answer at the end, or a fault allows it.
pub(super) fn is_silence_explained(evidence: &Evidence) -> bool {
    evidence.record.ending.service.as_ref().is_none_or(|proof| !proof.unserved.is_empty())
        || !excuses(evidence, u64::MAX, None).is_empty()
}

/// Whether the proof has asked again and again, for most of its time.
fn has_lasted(streak: &Streak, proof: &ServiceProof, healed_ns: u64) -> bool {
    let late = Vec::from_iter(streak.misses.iter().filter(|miss| miss.time.start >= healed_ns));
    late.len() > 1 && late[0].time.start <= proof.time.start.midpoint(proof.time.end)
}

/// The keys whose requests have kept failing for the limit while no fault was active, and while other keys got service.
pub(super) fn during_run(evidence: &Evidence) -> Option<Slowness> {
    let long = Vec::from_iter(
        of_the_load(evidence).filter_map(|streak| Some((streak, calm_part(evidence, streak)?))),
    );
    first_outage(evidence, &long, |_| "while no fault was active".into())
}

/// The same for a cluster with groups, whatever faults were active. A key is judged while its group has what it needs. If its group is not
/// known, that is in the `common` times of all groups.
pub(super) fn in_groups(
    evidence: &Evidence,
    parts: &Parts,
    faults: Faults<'_>,
    common: &[Window],
) -> Option<Slowness> {
    let limit_ns = evidence.serve_within.as_nanos() as u64;
    let is_long = |time: &Range<u64>| time.end - time.start > limit_ns;
    let streaks = Vec::from_iter(of_the_load(evidence).filter(|streak| is_long(&streak.time())));
    let own = parts.groups.windows_of_keys(streaks.iter().map(|streak| &*streak.key), faults);
    let judged = |streak: &Streak| {
        let mut windows = own.get(&*streak.key).map_or(common, |(_, windows)| windows).iter();
        windows.find_map(|(window, _)| {
            let inside = streak
                .misses
                .iter()
                .filter(|miss| window.start <= miss.time.start && miss.time.end <= window.end);
            let inside = Vec::from_iter(inside);
            let mut chunks = inside.chunk_by(|one, next| next.time.start <= one.time.end + limit_ns / 3);
            chunks.find_map(|misses| {
                let time = misses[0].time.start..misses[misses.len() - 1].time.end;
                let is_excused = !excuses(evidence, time.start, streak.served_ns)
                    .iter()
                    .all(|(node, _)| is_affected(faults, node, &time));
                (misses.len() >= MISSES_MIN && is_long(&time) && !is_excused).then_some(time)
            })
        })
    };
    let long = Vec::from_iter(streaks.into_iter().filter_map(|streak| Some((streak, judged(streak)?))));
    first_outage(evidence, &long, |streaks| {
        let who = if streaks.iter().all(|streak| own.contains_key(&*streak.key)) {
            "its group"
        } else {
            "each group"
        };
        format!("although {who} had the healthy nodes that it needs{}", their_groups(evidence, streaks))
    })
}

/// Whether a node did not count as healthy in all of this time.
fn is_affected(faults: Faults<'_>, node: &String, time: &Range<u64>) -> bool {
    faults
        .affected
        .iter()
        .any(|span| span.nodes.contains(node) && span.from_ns <= time.start && time.end <= span.to_ns)
}

/// The part of a sentence that names the groups of these keys, if they are known.
fn their_groups(evidence: &Evidence, streaks: &[&Streak]) -> String {
    let parts = evidence.parts.iter().filter(|parts| parts.groups.main().is_none());
    let groups = Vec::from_iter(
        parts.flat_map(|parts| streaks.iter().filter_map(|streak| parts.groups.of_key(&streak.key))),
    );
    listed(groups.iter().map(String::as_str)).map(|groups| format!(", in {groups}")).unwrap_or_default()
}

/// The earliest of these outages, with the others that overlap it.
fn first_outage(
    evidence: &Evidence,
    long: &[(&Streak, Range<u64>)],
    circumstance: impl Fn(&[&Streak]) -> String,
) -> Option<Slowness> {
    let time = long.iter().map(|(_, time)| time.clone()).min_by_key(|time| time.start)?;
    let together =
        Vec::from_iter(long.iter().filter(|(_, other)| other.start < time.end).map(|(streak, _)| *streak));
    let sentence = sentence(&together, &time, &circumstance(&together));
    Some(Slowness::new(KEY_OUTAGE, time, evidence.serve_within, sentence))
}

/// The streaks that the proof at the end does not judge.
fn of_the_load(evidence: &Evidence) -> impl Iterator<Item = &Streak> {
    let is_at_end = |streak: &Streak| {
        let mut unserved = evidence.record.ending.service.iter().flat_map(|proof| &proof.unserved);
        streak.ended_ns.is_none() && unserved.any(|one| (&one.f, &one.key) == (&streak.f, &streak.key))
    };
    // A key that has never worked may only be slower than the timeout of the load. The proof at the end waits longer.
    // In a cluster with many groups, most keys get their first request late.
    let has_worked =
        |streak: &Streak| streak.served_ns.is_some() || evidence.parts.is_some() && streak.ended_ns.is_some();
    evidence.record.streaks.iter().filter(move |streak| has_worked(streak) && !is_at_end(streak))
}

/// The first part of a streak that is a violation.
fn calm_part(evidence: &Evidence, streak: &Streak) -> Option<Range<u64>> {
    let limit_ns = evidence.serve_within.as_nanos() as u64;
    let is_active = |fault: &FaultSpan, time: &Range<u64>| {
        let end_ns =
            fault.undone_ns.unwrap_or(if fault.applied_ns.is_some() { u64::MAX } else { fault.planned_ns });
        fault.planned_ns > 0 && fault.planned_ns < time.end && time.start < end_ns
    };
    // After a long pause between two requests, nobody knows whether the key has worked meanwhile.
    let continues = |one: &Miss, next: &Miss| {
        next.time.start <= one.time.end + limit_ns / 3
            && !evidence.faults.iter().any(|fault| is_active(fault, &(one.time.start..next.time.end)))
    };
    streak.misses.chunk_by(continues).find_map(|misses| {
        let time = misses[0].time.start..misses[misses.len() - 1].time.end;
        let is_alone = misses.iter().filter(|miss| miss.is_alone).count() >= MISSES_MIN;
        (is_alone
            && time.end - time.start > limit_ns
            && excuses(evidence, time.end, streak.served_ns).is_empty())
        .then_some(time)
    })
}

/// Each node that need not serve at this time, with a sentence. A key that has got service at `served_ns` did not need a node that had
/// crashed by then.
pub(super) fn excuses(evidence: &Evidence, time_ns: u64, served_ns: Option<u64>) -> Vec<(String, String)> {
    let so_far = Vec::from_iter(evidence.faults.iter().filter(|fault| fault.planned_ns < time_ns).cloned());
    let why = |node: &String| {
        let mut crashes = evidence
            .record
            .downtime
            .disruptions()
            .filter(|down| down.affected.contains(node) && served_ns < Some(down.from_ns));
        if crashes.any(|down| down.from_ns < time_ns && down.undone_ns.is_none_or(|ns| ns >= time_ns)) {
            return Some(format!("{node} has crashed"));
        }
        excusing_fault(node, &so_far).map(|fault| format!("after `{}`, {node} need not serve", fault.label))
    };
    evidence.nodes.iter().filter_map(|node| Some((node.clone(), why(node)?))).collect()
}

/// The times in which writes of one key failed while other keys were written. `end_ns` is the end of the load.
pub(super) fn dead_times(streaks: &[Streak], end_ns: u64) -> Vec<Range<u64>> {
    let is_dead = |streak: &&Streak| {
        let alone = streak.misses.iter().filter(|miss| miss.is_alone && miss.time.start < end_ns);
        !streak.is_read && alone.count() >= MISSES_MIN
    };
    // A key that the workload has given up stays without service for ever, so only its requests count.
    streaks.iter().filter(is_dead).map(|streak| streak.time().start..streak.time().end.min(end_ns)).collect()
}

/// The first few of these names. `None` if there is none.
pub(super) fn listed<'n>(names: impl Iterator<Item = &'n str>) -> Option<String> {
    let mut all = Vec::from_iter(names.filter(|one| !one.is_empty()));
    all.sort_unstable();
    all.dedup();
    let more =
        if all.len() > NAMED_MAX { format!(" and {} more", all.len() - NAMED_MAX) } else { String::new() };
    all.first().map(|_| format!("`{}`{more}", all[..all.len().min(NAMED_MAX)].join("`, `")))
}

fn sentence(streaks: &[&Streak], time: &Range<u64>, circumstance: &str) -> String {
    let listed = |part: fn(&Streak) -> &str| listed(streaks.iter().map(|streak| part(streak)));
    let keys = listed(|streak| &streak.key).map(|keys| format!(" on {keys}")).unwrap_or_default();
    let others = streaks[0].other_answers(streaks).join("; ");
    let others = if others.is_empty() { others } else { format!("; other attempts: {others}") };
    format!(
        "{}{keys} got no service for {:.1} s, from {:.1} s on, {circumstance} (last attempt: {}{others})",
        listed(|streak| &streak.f).unwrap_or_default(),
        (time.end - time.start) as f64 / 1e9,
        time.start as f64 / 1e9,
        streaks[0].reason
    )
}

#[cfg(test)]
mod tests {
    use rafture_checker::verdict::Verdict;

    use super::super::tests::{SECOND, down, proof, set_faults, signatures, verdict};
    use super::*;
    use crate::run::starvation::tests::starving;
    use crate::run::traces::node_names;

    /// A request on `k1` fails in each of these seconds.
    fn streak(f: &str, seconds: impl Iterator<Item = u64>) -> Streak {
        let miss = |second| Miss { time: second * SECOND..second * SECOND + 1, is_alone: true };
        let (key, reason, misses) = ("k1".into(), "503".into(), seconds.map(miss).collect());
        Streak {
            f: f.into(),
            is_read: f == "read",
            key,
            misses,
            reason,
            served_ns: Some(3 * SECOND),
            ..Streak::default()
        }
    }

    fn fault(kind: &str, seconds: Range<u64>) -> FaultSpan {
        let (planned_ns, undone_ns) = (seconds.start * SECOND, Some(seconds.end * SECOND));
        let (kind, nodes) = (kind.into(), node_names(1));
        FaultSpan { kind, nodes, planned_ns, applied_ns: Some(planned_ns), undone_ns, ..FaultSpan::default() }
    }

    fn among_three(evidence: &mut Evidence, faults: Vec<FaultSpan>) {
        evidence.nodes = node_names(3);
        set_faults(evidence, faults);
    }

    #[test]
    fn what_gets_no_service_at_the_end_is_named_by_what_still_works() {
        for (f, served, fault_kind, expected) in [
            ("write", &["read", "write"][..], "kill", "liveness/key-outage"),
            ("write", &["read"], "kill", "liveness/write-outage"),
            ("read", &["write"], "kill", "liveness/read-outage"),
            ("read", &[], "kill", "liveness/no-recovery"),
            // The key may be only on the node with the broken disk. A majority is left for all others.
            ("write", &["read", "write"], "io-error", ""),
            ("write", &["read"], "io-error", "liveness/write-outage"),
        ] {
            let service = ServiceProof {
                unserved: vec![streak(f, 6..16)],
                time: 6 * SECOND..16 * SECOND,
                ..proof(served)
            };
            let found = signatures(|evidence| {
                evidence.record.ending.service = Some(service);
                among_three(evidence, vec![fault(fault_kind, 1..2)]);
            });
            assert_eq!(found, expected, "{f}, {served:?}, {fault_kind}");
        }
    }

    #[test]
    fn a_kind_that_has_failed_and_was_never_asked_again_is_not_proved() {
        let service = ServiceProof { failing: vec![("release".into(), "500".into())], ..proof(&["acquire"]) };
        let (found, reasons) = verdict(|evidence| evidence.record.ending.service = Some(service));
        assert!(
            found == Verdict::Vacuous && reasons[0].starts_with("no `release` got service"),
            "{reasons:?}"
        );
    }

    #[test]
    fn a_crash_excuses_only_a_key_that_has_not_worked_since() {
        for (crash_s, expected) in [(2, "liveness/key-outage"), (4, "")] {
            let (unserved, time) = (vec![streak("write", 6..16)], 6 * SECOND..16 * SECOND);
            let found = signatures(|evidence| {
                evidence.record.ending.service =
                    Some(ServiceProof { unserved, time, ..proof(&["read", "write"]) });
                evidence.record.downtime.crashes = vec![down(crash_s * SECOND)];
                among_three(evidence, Vec::new());
            });
            assert_eq!(found, expected);
        }
    }

    #[test]
    fn a_proof_that_has_hardly_asked_or_was_starved_accuses_nobody() {
        for (asked, starved, expected) in [
            (6..16, 0..0, Verdict::Invalid),
            (13..15, 0..0, Verdict::Vacuous),
            (6..16, 0..60, Verdict::Harness),
        ] {
            let unserved = vec![streak("write", asked)];
            let service = ServiceProof { unserved, time: 6 * SECOND..16 * SECOND, ..proof(&["read"]) };
            let (found, reasons) = verdict(|evidence| {
                evidence.record.ending.service = Some(service);
                evidence.record.machine = starving(starved);
            });
            assert!(
                found == expected && reasons[0].starts_with("`write` on `k1` got no service"),
                "{reasons:?}"
            );
        }
    }

    #[test]
    fn only_requests_that_keep_failing_without_a_fault_are_an_outage_of_a_key() {
        for (dead, faults, is_violation) in [
            (streak("read", 10..26), vec![], true),
            (streak("read", 10..19), vec![], false),
            (streak("read", (10..50).step_by(5)), vec![], false),
            (streak("read", 10..26), vec![fault("kill", 10..25)], false),
            (streak("read", 10..26), vec![fault("delay", 17..18)], false),
            (streak("read", 10..26), vec![fault("kill", 9..12)], true),
            (streak("read", 10..26), vec![fault("io-error", 2..3)], false),
            (streak("read", 10..26), vec![fault("io-error", 30..31)], true),
        ] {
            let context = format!("{:?}, {faults:?}", dead.time());
            let found = signatures(|evidence| {
                evidence.record.streaks = vec![dead];
                among_three(evidence, faults);
            });
            assert_eq!(found, if is_violation { "liveness/key-outage" } else { "" }, "{context}");
        }
    }
}
