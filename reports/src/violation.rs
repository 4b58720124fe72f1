//! When a violation happened on the time axis of a run, which node answered, and which nodes crashed.

use rafture_checker::counterexample::{Counterexample, ShownOperation};
use rafture_checker::verdict::Verdict;

use crate::fault::{FaultSpan, LeaderChange, restarts_nodes};
use crate::results::Results;
use crate::results::StoredCheck;
use crate::results::figures::Down;
use crate::wording::duration;

const CRASHES: &str = "crashes";
/// These partitions separate a node from the majority. With others, it still reaches some nodes.
const CUT_OFF: [&str; 2] = ["partition:halves", "partition:isolate"];
/// A node needs some time after a fault to find the new leader and the writes that it missed.
const RECENT_NS: u64 = 1_000_000_000;
/// After a partition, a node may hear nothing for this long, because TCP waits before it retransmits.
const RECONNECT_NS: u64 = 1_000_000_000;

/// The time of a violation, in nanoseconds since the start of the run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ViolationSpan {
    /// The start of the first operation of the counterexample, or the time of the first trace event that is involved.
    pub(crate) from_ns: i64,
    /// The end of the last operation, or the time of the last trace event.
    pub(crate) until_ns: i64,
    /// When the violation became visible: the end of the operation that no order explains.
    pub(crate) moment_ns: i64,
}

/// The first violation with a time. Violations in client histories come before those in traces.
pub(crate) fn span(results: &Results) -> Option<ViolationSpan> {
    of_history(results).or_else(|| of_rules(results))
}

pub(crate) fn crashed_nodes(results: &Results) -> Vec<String> {
    let crashes = results.checkers.get(CRASHES).filter(|checker| checker.verdict == Verdict::Invalid);
    crashes.into_iter().flat_map(|crashes| &crashes.found).filter_map(|crash| crash.node.clone()).collect()
}

/// When nodes were down after crashes.
pub(crate) fn downs(results: &Results) -> Vec<Down> {
    results.figures().flat_map(|figures| figures.down.clone()).collect()
}

/// What one power loss has taken from one node.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub struct LostFiles {
    pub node: String,
    /// Since the start of the run.
    pub time_ns: u64,
    /// The files with unsynced data, in the node's data folder.
    pub files: Vec<String>,
}

/// Which node answered the operation that no order explains, and what it was when the operation began:
/// `n3 answered; it had been partitioned for 900 ms, and n4 was leader of term 7`.
///
/// It also names the files in which a power loss may have taken the write. `None` if the history does not name the node.
pub fn answer(
    failure: &Counterexample,
    faults: &[FaultSpan],
    leaders: &[LeaderChange],
    losses: &[LostFiles],
) -> Option<String> {
    let culprit =
        failure.operations.iter().find(|operation| operation.culprit && operation.completed_ns.is_some())?;
    let (node, began_ns) = (culprit.node.as_ref()?, culprit.invoked_ns);
    let known = circumstances(node, began_ns, faults, leaders, ["it", "before the request"])
        .map(|known| format!("; {known}"));
    let sentence = format!("{node} answered{}", known.unwrap_or_default());
    Some(match restart_sentence(failure, culprit, faults, losses) {
        Some(restart) => format!("{sentence}. {restart}"),
        None => sentence,
    })
}

/// The faults that affected a node at this time, and who led: `it had been partitioned for 900 ms, and n4 was leader of term 7`.
/// `words` are the name for the node, and what follows the time since the end of a fault.
pub(crate) fn circumstances(
    node: &str,
    time_ns: u64,
    faults: &[FaultSpan],
    leaders: &[LeaderChange],
    words: [&str; 2],
) -> Option<String> {
    let affected =
        faults.iter().filter(|fault| fault.proven() && fault.affected_nodes().iter().any(|one| one == node));
    let mut effects =
        Vec::from_iter(affected.filter_map(|fault| Some((&fault.kind, effect(fault, time_ns, words)?))));
    // Of several partitions in a row, the latest says enough.
    effects.reverse();
    effects.dedup_by_key(|(kind, _)| *kind);
    let effects = effects.into_iter().rev().map(|(_, effect)| effect);
    let earlier = leaders.iter().filter(|leader| leader.time_ns <= time_ns.cast_signed());
    let is_alive =
        |leader: &&LeaderChange| leader.killed_ns(faults).is_none_or(|killed_ns| killed_ns > time_ns);
    let leader =
        earlier.max_by_key(|leader| leader.term).filter(is_alive).map(|leader| match leader.node == node {
            true => format!("{} was leader of term {}", words[0], leader.term),
            false => format!("{} was leader of term {}", leader.node, leader.term),
        });
    let known: Vec<String> = effects.chain(leader).collect();
    match known.split_last()? {
        (only, []) => Some(only.clone()),
        (last, others) => Some(format!("{}, and {last}", others.join(", "))),
    }
}

/// Names the restart that has most probably taken the write which `culprit` misses.
fn restart_sentence(
    failure: &Counterexample,
    culprit: &ShownOperation,
    faults: &[FaultSpan],
    losses: &[LostFiles],
) -> Option<String> {
    let (node, between) = (culprit.node.as_ref()?, last_write_ns(failure)?..culprit.completed_ns?);
    let loss_in = |fault: &FaultSpan| {
        let time = fault.planned_ns..=fault.undone_ns.unwrap_or(u64::MAX);
        let during =
            losses.iter().filter(|lost| time.contains(&lost.time_ns) && fault.nodes.contains(&lost.node));
        // One fault can also have caused crashes before the write, or after the operation. What they took explains nothing.
        during
            .filter(|lost| !fault.kills_later() || between.contains(&lost.time_ns))
            .min_by_key(|lost| lost.node != *node)
    };
    // A fault that takes data comes before a kill. Among those, a fault at the node that has answered comes first.
    let rank = |fault: &&FaultSpan| (loss_in(fault).is_none(), !fault.nodes.contains(node), fault.planned_ns);
    let restart = restarts_before(failure, faults).into_iter().min_by_key(rank)?;
    let (label, targets, loss) = (&restart.label, restart.nodes.join(" "), loss_in(restart));
    let (nodes, stopped_ns) = match (restart.kills_later(), loss) {
        (false, _) => (&targets, restart.planned_ns),
        (true, Some(loss)) => (&loss.node, loss.time_ns),
        (true, None) => {
            return Some(format!(
                "Between the write and the end of this operation, `{label}` was active at {targets}"
            ));
        }
    };
    let when = match culprit.invoked_ns.checked_sub(stopped_ns) {
        Some(earlier_ns) => format!("{} before", duration(earlier_ns as f64 / 1e6)),
        None => "during".into(),
    };
    let files = loss.map(|LostFiles { node, files, .. }| {
        format!(" ({node} had not synced: `{}`)", files[..files.len().min(3)].join("` `"))
    });
    Some(format!(
        "After the write, and {when} this operation, `{label}` had stopped {nodes}{}",
        files.unwrap_or_default()
    ))
}

/// When the last acknowledged write of a counterexample began. If it has no such write, its first read counts.
/// Each operation but `read` counts as a write in this file, because the signatures of stored runs depend on that.
fn last_write_ns(failure: &Counterexample) -> Option<u64> {
    let others = || failure.operations.iter().filter(|one| !one.culprit && one.completed_ns.is_some());
    let last_write = others().filter(|one| one.f != "read").map(|one| one.invoked_ns).max();
    last_write.or_else(|| others().map(|one| one.invoked_ns).min())
}

/// The faults that have restarted nodes between the last acknowledged write of a counterexample and the operation that misses it.
pub(crate) fn restarts_before<'f>(failure: &Counterexample, faults: &'f [FaultSpan]) -> Vec<&'f FaultSpan> {
    let culprit = failure
        .operations
        .iter()
        .find(|operation| operation.culprit)
        .filter(|_| !was_cut_off(failure, faults));
    let Some((culprit, written_ns)) = culprit.zip(last_write_ns(failure)) else { return Vec::new() };
    let restarts = faults.iter().filter(|fault| {
        let last_kill_ns = if fault.kills_later() { fault.undone_ns } else { fault.applied_ns };
        fault.proven()
            && restarts_nodes(&fault.kind)
            && last_kill_ns > Some(written_ns)
            && Some(fault.planned_ns) < culprit.completed_ns
    });
    restarts.collect()
}

/// Whether a fault has come between the last acknowledged write of a counterexample and the operation that misses it.
pub fn may_have_taken_write(failure: &Counterexample, faults: &[FaultSpan]) -> bool {
    let read_ns = failure.operations.iter().find(|one| one.culprit).and_then(|culprit| culprit.completed_ns);
    let is_between =
        |fault: &FaultSpan| fault.applied_ns > last_write_ns(failure) && Some(fault.planned_ns) < read_ns;
    !restarts_before(failure, faults).is_empty()
        || !was_cut_off(failure, faults) && faults.iter().any(is_between)
}

/// Whether the node that has answered was partitioned or paused ever since another node got the last write. It never had that write, so it has not lost it.
pub(crate) fn was_cut_off(failure: &Counterexample, faults: &[FaultSpan]) -> bool {
    let completed = || failure.operations.iter().filter(|one| one.completed_ns.is_some());
    let write = completed().filter(|one| !one.culprit && one.f != "read").max_by_key(|one| one.invoked_ns);
    let Some((write, culprit)) = write.zip(completed().find(|one| one.culprit)) else { return false };
    let Some(node) = culprit.node.as_ref().filter(|_| write.node != culprit.node) else { return false };
    faults.iter().filter(|fault| fault.proven() && fault.affected_nodes().contains(node)).any(|fault| {
        (fault.kind == "pause" || CUT_OFF.iter().any(|shape| fault.label.starts_with(shape)))
            && fault.active(u64::MAX).is_some_and(|(from_ns, until_ns)| {
                from_ns < write.invoked_ns && culprit.invoked_ns < until_ns.saturating_add(RECONNECT_NS)
            })
    })
}

/// How long a fault had affected its nodes at this time. `None` if it began later or ended long before.
fn effect(fault: &FaultSpan, time_ns: u64, [it, before]: [&str; 2]) -> Option<String> {
    let (from_ns, until_ns) = fault.active(u64::MAX)?;
    let lasted_ns = until_ns.min(time_ns).checked_sub(from_ns)?;
    let ended_ns = time_ns.saturating_sub(until_ns);
    if ended_ns > RECENT_NS {
        return None;
    }
    let [lasted, ended] = [lasted_ns, ended_ns].map(|ns| duration(ns as f64 / 1e6));
    let until = if ended_ns > 0 { format!(" (this ended {ended} {before})") } else { String::new() };
    Some(match CUT_OFF.iter().any(|shape| fault.label.starts_with(shape)) {
        true => format!("{it} had been partitioned for {lasted}{until}"),
        false => format!("`{}` had affected {it} for {lasted}{until}", fault.label),
    })
}

fn of_history(results: &Results) -> Option<ViolationSpan> {
    let failures = results.failures();
    let (_, failure) = failures.first()?;
    let operations = &failure.operations;
    let culprit = operations.iter().find(|operation| operation.culprit).or(operations.last())?;
    let ends = operations.iter().map(|operation| operation.completed_ns.unwrap_or(operation.invoked_ns));
    Some(ViolationSpan {
        from_ns: operations.iter().map(|operation| operation.invoked_ns).min()?.cast_signed(),
        until_ns: ends.max()?.cast_signed(),
        moment_ns: culprit.completed_ns.unwrap_or(culprit.invoked_ns).cast_signed(),
    })
}

fn of_rules(results: &Results) -> Option<ViolationSpan> {
    let mut rules = results.checkers.values().flat_map(StoredCheck::broken_rules);
    let span =
        rules.find_map(|rule| rule.span_ns.clone().or(rule.time_ns.map(|time_ns| time_ns..time_ns)))?;
    let (from_ns, until_ns) = (span.start.cast_signed(), span.end.cast_signed());
    Some(ViolationSpan { from_ns, until_ns, moment_ns: until_ns })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::results::violations::{Kind, Violation};
    use crate::sample;

    const MS: i64 = 1_000_000;

    fn with_checker(name: &str, checker: Value) -> Results {
        let checker = serde_json::from_value(checker).expect("a checker's result");
        Results { checkers: [(name.to_owned(), checker)].into(), ..sample::results() }
    }

    #[test]
    fn a_violation_in_a_history_has_the_time_of_its_operations() {
        let span = span(&sample::invalid_results()).expect("a failure");
        assert_eq!((span.from_ns, span.until_ns, span.moment_ns), (2_000 * MS, 2_030 * MS, 2_030 * MS));
    }

    #[test]
    fn the_answer_names_the_node_its_faults_and_the_leader() {
        let mut failure = sample::invalid_results().failures()[0].1.clone();
        assert_eq!(answer(&failure, &[], &[], &[]), None, "the history does not name the node");
        failure.operations[2].node = Some("n3".into());
        let fault = |label: &str, from_ms: u64, undone_ms: Option<u64>| FaultSpan {
            label: label.into(),
            affected: vec!["n3".into()],
            applied_ns: Some(from_ms * MS as u64),
            proven_ns: Some(from_ms * MS as u64 + 1),
            undone_ns: undone_ms.map(|ms| ms * MS as u64),
            ..FaultSpan::default()
        };
        let leader =
            |time_ms: i64, node: &str, term| LeaderChange { time_ns: time_ms * MS, node: node.into(), term };
        let leaders = [leader(-5, "n3", 6), leader(1_500, "n4", 7), leader(2_025, "n5", 8)];
        let cut_off = fault("partition:halves@leader", 1_120, None);
        let said = |faults: &[FaultSpan], leaders: &[LeaderChange]| {
            answer(&failure, faults, leaders, &[]).unwrap_or_default()
        };
        assert_eq!(said(&[], &[]), "n3 answered");
        assert_eq!(said(&[], &leaders[..1]), "n3 answered; it was leader of term 6");
        assert_eq!(
            said(std::slice::from_ref(&cut_off), &leaders),
            "n3 answered; it had been partitioned for 900 ms, and n4 was leader of term 7"
        );
        let killed = FaultSpan {
            kind: "kill".into(),
            nodes: vec!["n4".into()],
            affected: Vec::new(),
            ..fault("kill@leader", 1_600, None)
        };
        assert_eq!(said(&[killed], &leaders), "n3 answered", "a dead node does not lead");
        let slow = fault("delay=50ms@n3", 2_000, Some(2_040));
        assert_eq!(said(&[slow], &[]), "n3 answered; `delay=50ms@n3` had affected it for 20.0 ms");
        let over = fault("partition:isolate@n3", 1_120, Some(2_000));
        assert_eq!(
            said(&[over], &[]),
            "n3 answered; it had been partitioned for 880 ms (this ended 20.0 ms before the request)"
        );
        // A fault without proof, one that ended long before and one that came later explain nothing.
        let unproven = FaultSpan { proven_ns: None, ..cut_off };
        let others = [unproven, fault("kill@n3", 100, Some(900)), fault("kill@n3", 2_025, None)];
        assert_eq!(said(&others, &[]), "n3 answered");
    }

    #[test]
    fn a_lost_write_is_explained_by_the_power_loss_of_the_node_that_answered() {
        let mut failure = sample::invalid_results().failures()[0].1.clone();
        failure.operations[2].node = Some("n2".into());
        let power_loss = |nodes: &[&str], time_ns| FaultSpan {
            kind: "power-loss".into(),
            nodes: nodes.iter().map(ToString::to_string).collect(),
            planned_ns: time_ns,
            applied_ns: Some(time_ns),
            proven_ns: Some(time_ns),
            ..FaultSpan::default()
        };
        let faults = [power_loss(&["n3"], 2_011_000_000), power_loss(&["n1", "n2"], 2_012_000_000)];
        let losses = [("n3", "log"), ("n1", "vote"), ("n2", "log")].map(|(node, file)| LostFiles {
            node: node.into(),
            time_ns: 2_013_000_000,
            files: vec![file.into()],
        });
        let sentence = answer(&failure, &faults, &[], &losses).expect("a node");
        assert!(sentence.ends_with("had stopped n1 n2 (n2 had not synced: `log`)"), "{sentence}");
        // A node that never had the write has not lost it.
        for (from_ns, is_lost) in [(1_900_000_000, false), (2_011_000_000, true)] {
            let (kind, label) = ("partition".into(), "partition:isolate@n2".into());
            let partition =
                FaultSpan { kind, label, affected: vec!["n2".into()], ..power_loss(&["n2"], from_ns) };
            assert_eq!(!restarts_before(&failure, &[faults[1].clone(), partition]).is_empty(), is_lost);
        }
    }

    /// The write begins at 2,000 ms, and the read takes from 2,020 to 2,030 ms.
    #[test]
    fn only_a_crash_between_the_write_and_the_read_explains_a_loss() {
        let mut failure = sample::invalid_results().failures()[0].1.clone();
        failure.operations[2].node = Some("n2".into());
        let ns = |ms: u64| ms * MS as u64;
        for (label, from_ms, losses_ms, end) in [
            ("crash-point", 1_000, &[1_500][..], "`crash-point` was active at n1 n2"),
            ("crash-point", 1_000, &[2_500], "`crash-point` was active at n1 n2"),
            ("kill:storm", 1_000, &[], "`kill:storm` was active at n1 n2"),
            (
                "crash-point",
                1_000,
                &[1_500, 2_010],
                " 10.0 ms before this operation, `crash-point` had stopped n2 (n2 had not synced: `2010`)",
            ),
            (
                "torn-write",
                1_000,
                &[2_025],
                " during this operation, `torn-write` had stopped n2 (n2 had not synced: `2025`)",
            ),
            ("kill", 2_010, &[], " 10.0 ms before this operation, `kill` had stopped n1 n2"),
            ("kill", 2_025, &[], " during this operation, `kill` had stopped n1 n2"),
        ] {
            let fault = FaultSpan {
                kind: label.trim_end_matches(":storm").into(),
                label: label.into(),
                nodes: vec!["n1".into(), "n2".into()],
                planned_ns: ns(from_ms),
                applied_ns: Some(ns(from_ms)),
                proven_ns: Some(ns(2_900)),
                undone_ns: Some(ns(3_000)),
                ..FaultSpan::default()
            };
            let loss =
                |&ms: &u64| LostFiles { node: "n2".into(), time_ns: ns(ms), files: vec![ms.to_string()] };
            let losses = Vec::from_iter(losses_ms.iter().map(loss));
            let sentence = answer(&failure, &[fault], &[], &losses).expect("a node");
            assert!(sentence.ends_with(end), "{sentence}");
        }
    }

    #[test]
    fn a_violation_in_traces_has_the_time_of_its_events() {
        let violation = Violation::of_rule("one-leader", "two in term 3").during([400, 300]);
        let results = with_checker("raft-invariants", json!({"verdict": "invalid", "found": [violation]}));
        assert_eq!(span(&results), Some(ViolationSpan { from_ns: 300, until_ns: 400, moment_ns: 400 }));
    }

    #[test]
    fn a_crash_names_the_node_and_has_no_time() {
        let crash = Violation::new(Kind::Crash, "out of memory", "n3 exited").at(Some("n3"), Some(7));
        let results = with_checker("crashes", json!({"verdict": "invalid", "found": [crash]}));
        assert_eq!((span(&results), crashed_nodes(&results)), (None, vec!["n3".to_owned()]));
        assert_eq!(crashed_nodes(&sample::results()), Vec::<String>::new());
    }
}
