//! Checks a history of calls of etcd's API. `docs/etcd.md` has the format.
//!
//! Each response names a revision, and revisions give the order of all writes. So there is no search, and the time is nearly linear.
//! Each anomaly is certain. If a write with an unknown outcome stays unseen, the keys that it may have changed are checked only in part
//! until their next known change or read. The figures of the outcome say how often that happened.
//!
//! | file | content |
//! |---|---|
//! | `message`, `call`, `streams`, `sightings` | what the history says |
//! | `replay`, `store` | all responses fit one store |
//! | `real_time` | no request is behind an earlier response |
//! | `rejections` | errors, leases and permissions |
//! | `watches` | the guarantees of watches |
//! | `findings` | anomalies and their explanation |
//!
//! The reports of etcd's robustness tests have other operations, without versions and create revisions. `models/etcd` searches those.

mod call;
mod findings;
mod message;
mod real_time;
mod rejections;
mod replay;
mod sightings;
mod store;
mod streams;
mod watches;

use crate::anomaly::Anomaly;
use crate::consistency::Consistency;
use crate::history::History;
use crate::models::ModelKind;
use crate::question::{Examined, Limits, Outcome, ShapeError};
use crate::verdict::Verdict;
use call::{Call, METHODS, Method};
use findings::Findings;
use real_time::RealTime;
use replay::Replay;
use sightings::Sightings;
use streams::Coverage;

/// Whether the history has calls of etcd's API.
pub(crate) fn decides(history: &History) -> bool {
    history.names().any(|(_, f)| METHODS.iter().any(|(name, _)| *name == f))
}

pub(crate) fn examine(history: &History, limits: &Limits<'_>) -> Result<Examined, ShapeError> {
    if limits.witness {
        let message =
            "the revisions of etcd are the order, so there is no witness (hint: leave out --witness)".into();
        return Err(ShapeError { line: None, message });
    }
    if history.is_excerpt {
        return Ok((
            unknown(history, "the history does not begin with an empty etcd (hint: check all of it)"),
            Vec::new(),
        ));
    }
    let calls: Vec<Call<'_>> =
        history.operations.iter().map(|one| Call::of(history, one)).collect::<Result<_, _>>()?;
    let (sightings, real_time, watches) =
        (Sightings::of(&calls), RealTime::of(&calls), streams::watches(&calls));
    let judge = |coverage: &Coverage<'_>| {
        let Some(mut replay) = Replay::of(&calls, &sightings, &real_time, coverage, limits.out_of_time)
        else {
            return Ok((
                unknown(history, "the time limit was reached (hint: a higher `--time-limit`)"),
                Vec::new(),
            ));
        };
        let Replay { store, findings, .. } = &mut replay;
        // A store with anomalies does not say which events are right.
        let judged = if findings.total() == 0 { &watches[..] } else { &[] };
        let events: u64 = judged.iter().map(|watch| watches::check(watch, store, &real_time, findings)).sum();
        calls.iter().for_each(|call| real_time.check(call, findings));
        rejections::check(&calls, store, &real_time, findings)?;
        let hashes = calls.iter().map(|call| compare_hashes(call, findings)).sum();
        let successes = |method| {
            calls.iter().filter(|call| call.step.method == method && call.has_succeeded()).count() as u64
        };
        let figures = [
            ("responses", replay.checked),
            ("partly_checked_responses", replay.partly_checked),
            ("settled_writes", replay.settled.len() as u64),
            ("watches", watches.len() as u64),
            ("watch_events", events),
            ("compactions", successes(Method::Compact)),
            ("defragmentations", successes(Method::Defragment)),
            ("roles", successes(Method::UserGrantRole)),
            ("compared_hashes", hashes),
        ];
        let outcome = match replay.findings.failure(history) {
            failure @ Some(_) => Outcome {
                verdict: Verdict::Invalid,
                failure,
                anomalies: replay.findings.counts(),
                ..valid(history)
            },
            None if replay.checked <= replay.partly_checked => unknown(
                history,
                "at most half of the responses could be checked in full (hint: fewer unknown outcomes, or a watch on all keys)",
            ),
            None if events == 0 && !watches.is_empty() => {
                unknown(history, "no watch got an event (hint: a longer run)")
            }
            None => valid(history),
        };
        let figures = figures.map(|(name, count)| (name.to_owned(), count)).into();
        Ok((Outcome { keys: sightings.keys.len(), figures, ..outcome }, replay.findings.failures(history)))
    };
    let examined = judge(&Coverage::of(&watches, &sightings.keys))?;
    if examined.0.verdict != Verdict::Invalid {
        return Ok(examined);
    }
    // A watch that has lost an event makes correct responses look wrong. So an explanation that trusts no watch is better.
    let without_watches = judge(&Coverage::default())?;
    Ok(if without_watches.0.verdict == Verdict::Invalid { without_watches } else { examined })
}

fn valid(history: &History) -> Outcome {
    Outcome {
        engine: "revisions".into(),
        ..Outcome::valid(history, ModelKind::Etcd.to_string(), Consistency::Linearizable)
    }
}

fn unknown(history: &History, reason: &str) -> Outcome {
    Outcome { verdict: Verdict::Unknown, reason: Some(reason.into()), ..valid(history) }
}

/// Returns how many hashes were compared. A hash covers the revisions since the compaction, so that must be the same, too.
fn compare_hashes<'h>(call: &'h Call<'h>, findings: &mut Findings<'h>) -> u64 {
    let mut members = call.step.response.list("members");
    members.retain(|member| member.at("hash").exists());
    let mut compared = 0;
    for (place, member) in members.iter().enumerate() {
        let compacted = member.number("compact_revision");
        let Some(other) = members[..place].iter().find(|other| other.number("compact_revision") == compacted)
        else {
            continue;
        };
        compared += 1;
        if member.number("hash") != other.number("hash") {
            let [one, other] =
                [other, member].map(|one| format!("{} on {}", one.number("hash"), one.text("node")));
            let revision = call.step.response.number("revision");
            let text = format!(
                "returned {one} and {other}, both for revision {revision} and compact revision {compacted}"
            );
            findings.add(Anomaly::HashMismatch, call, text, &[]);
        }
    }
    compared
}
