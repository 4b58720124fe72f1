//! Verdicts for evidence that is made by hand.

use std::path::Path;

use rafture_checker::history::{Event, EventKind, Process};
use rafture_reports::fault::FaultSpan;
use rafture_reports::measure::RunHistory;
use rafture_reports::results::figures::Down;
use rafture_workloads::load::{Durability, ServiceProof, Written};
use rafture_workloads::workload;
use serde_json::json;

use super::*;
use crate::error::Error;
use crate::run::Arguments;
use crate::run::own_checks::{CheckExit, Ended};
use crate::run::plan::Item;
use crate::run::record::Record;
use crate::run::starvation::tests::starving;
use crate::run::traces::node_names;

pub(super) const SECOND: u64 = 1_000_000_000;

/// A read and a write that succeed at once, at these milliseconds.
pub(super) fn history(times_ms: &[u64]) -> Vec<Event> {
    let event = |time_ms: u64, offset: u64, kind, f: &'static str| Event {
        index: 0,
        time: time_ms * 1_000_000 + offset,
        process: Process::Client(1),
        kind,
        f: f.into(),
        key: None,
        value: json!(1),
        node: None,
        error: None,
        is_final: false,
    };
    let both = |&time: &u64| {
        [
            event(time, 0, EventKind::Invoke, "write"),
            event(time, 1, EventKind::Ok, "write"),
            event(time, 2, EventKind::Invoke, "read"),
            event(time, 3, EventKind::Ok, "read"),
        ]
    };
    times_ms.iter().flat_map(both).collect()
}

/// Such operations, of which those fail that `is_refused` selects.
fn refusing(times_ms: impl Iterator<Item = u64>, is_refused: impl Fn(&Event) -> bool) -> RunHistory {
    let mut events = history(&Vec::from_iter(times_ms));
    let refused = events.iter_mut().filter(|event| event.kind == EventKind::Ok && is_refused(event));
    refused.for_each(|event| event.kind = EventKind::Fail);
    RunHistory::of(&events)
}

/// Replaces the file from which the checkers read the values of the history.
pub(super) fn write_history(evidence: &Evidence, events: &[Event]) {
    let line = |(index, event): (u64, &Event)| format!("{}\n", json!(Event { index, ..event.clone() }));
    let text = String::from_iter((0..).zip(events).map(line));
    std::fs::write(evidence.folder.join("history.jsonl"), text).expect("a history");
}

/// Adds the trace of a node, and has the traces judged.
fn add_trace(evidence: &mut Evidence, node: &str, lines: &str) {
    let folder = evidence.folder.join("nodes").join(node);
    std::fs::create_dir_all(&folder).expect("a folder");
    std::fs::write(folder.join("trace.jsonl"), lines).expect("a trace");
    (evidence.traces, evidence.reads_traces) = (traces::of_run(&evidence.folder, 2), true);
}

/// Replaces the faults. The run owes none of them.
pub(super) fn set_faults(evidence: &mut Evidence, faults: impl IntoIterator<Item = FaultSpan>) {
    (evidence.faults, evidence.fault_kinds) = (Vec::from_iter(faults), Vec::new());
}

/// A fault to which the cluster has responded with this refusal.
fn refused(refusal: &str) -> FaultSpan {
    let error = Some(format!("the cluster did not do it: {refusal}"));
    FaultSpan { planned_ns: 1, error, refusal: Some(refusal.into()), ..FaultSpan::default() }
}

/// `n1` has crashed at this time, and has stayed down.
pub(super) fn down(from_ns: u64) -> Down {
    Down { node: "n1".into(), from_ns, until_ns: None, at_restart: false }
}

/// A proof that these kinds got service on five keys, after all operations of the other evidence.
pub(super) fn proof(served: &[&str]) -> ServiceProof {
    let served = served.iter().map(|&f| (f.to_owned(), f == "read", 5)).collect();
    ServiceProof {
        served,
        keys: 5,
        unserved: Vec::new(),
        failing: Vec::new(),
        time: 99 * SECOND..99 * SECOND,
    }
}

/// The verdict and the reasons after a change of valid evidence.
pub(super) fn verdict(change: impl FnOnce(&mut Evidence)) -> (Verdict, Vec<String>) {
    let checkers = checkers(change);
    (of(&checkers), reasons(&checkers))
}

/// The signatures of all violations after such a change.
pub(super) fn signatures(change: impl FnOnce(&mut Evidence)) -> String {
    let found = checkers(change).into_values().flat_map(|checker| checker.found);
    Vec::from_iter(found.map(|one| one.signature())).join(" ")
}

fn checkers(change: impl FnOnce(&mut Evidence)) -> StoredChecks {
    let folder = tempfile::tempdir().expect("a folder");
    let mut evidence = valid(folder.path());
    change(&mut evidence);
    // A default run only offers `snapshot`.
    let faults = evidence.fault_kinds.iter().filter(|kind| *kind != "snapshot").cloned().map(Item::Fault);
    let kinds = evidence.workloads.iter().flat_map(|one| one.operations());
    let owed = faults.chain(kinds.map(|f| Item::Operation(f.into()))).collect();
    judge(&owed, &evidence)
}

/// One node has served before and after a `kill`.
fn valid(folder: &Path) -> Evidence {
    let events = history(&[1, 5000]);
    let proven = FaultSpan {
        kind: "kill".into(),
        label: "kill@one".into(),
        planned_ns: 1,
        applied_ns: Some(2),
        proven_ns: Some(3),
        ..FaultSpan::default()
    };
    let mut record =
        Record { history: RunHistory::of(&events), healed_ns: Some(4 * SECOND), ..Record::new() };
    record.ending.service = Some(proof(&["read", "write"]));
    let evidence = Evidence {
        arguments: Arguments::default(),
        folder: folder.into(),
        record,
        faults: vec![proven],
        fault_kinds: vec!["kill".into()],
        nodes: node_names(1),
        parts: None,
        workloads: workload::named("register").expect("a workload"),
        planned: Duration::from_secs(4),
        is_built_in: false,
        has_self_checks: false,
        is_described: false,
        has_client_process: false,
        maelstrom: None,
        traces: BTreeMap::new(),
        reads_traces: false,
        traced_leaders: Vec::new(),
        leaders: Vec::new(),
        observed: observer::Observed::default(),
        serve_within: Duration::from_secs(10),
        usual_failover: None,
    };
    write_history(&evidence, &events);
    evidence
}

fn check(change: impl FnOnce(&mut Evidence), expected: Verdict, reason: &str) {
    let (found, reasons) = verdict(change);
    assert_eq!((found, reasons.join("; ")), (expected, reason.to_owned()));
}

#[test]
fn a_run_without_findings_is_valid() {
    check(|_| {}, Verdict::Valid, "");
}

#[test]
fn a_bad_line_in_a_trace_is_named_and_accuses_nobody() {
    let lines = "{\"time\": 1, \"event\": \"save\", \"term\": 1}\n{\"time\": 2}\n";
    let (found, reasons) = verdict(|evidence| add_trace(evidence, "n1", lines));
    assert!(found == Verdict::Harness && reasons[0].contains("trace.jsonl`: 2:"), "{found}: {reasons:?}");
}

#[test]
fn a_cluster_that_did_not_start_is_invalid_if_its_traces_show_a_bug() {
    for (leaders, expected) in [(1, Verdict::Harness), (2, Verdict::Invalid)] {
        let (found, reasons) = verdict(|evidence| {
            for node in node_names(leaders) {
                let line = json!({ "time": 1, "event": "role", "role": "leader", "term": 1, "leader": node });
                add_trace(evidence, &node, &format!("{line}\n"));
            }
            evidence.record.history = RunHistory::default();
            evidence.record.failure = Some(Error::Cluster("the cluster did not start".into()));
        });
        assert_eq!(found, expected, "{reasons:?}");
    }
}

#[test]
fn events_that_are_not_a_history_are_unknown() {
    let mut events = history(&[1, 5000]);
    // A process invokes an operation before its last one is complete.
    events.remove(1);
    let (found, reasons) = verdict(|evidence| write_history(evidence, &events));
    assert_eq!((found, reasons.len()), (Verdict::Unknown, 1), "{reasons:?}");
    assert!(reasons[0].starts_with("the recorded events are not a history: "), "{reasons:?}");
}

#[test]
fn missing_traces_are_unknown_only_if_the_system_writes_them() {
    assert_eq!(verdict(|evidence| evidence.reads_traces = true).0, Verdict::Unknown);
    check(|evidence| evidence.reads_traces = false, Verdict::Valid, "");
}

/// For 30 s, reads succeed. Writes succeed only in the first 5 s.
fn refuse_writes(evidence: &mut Evidence) {
    let is_refused = |event: &Event| event.f == "write" && event.time > 5 * SECOND;
    evidence.record.history = refusing((0..30_000).step_by(100), is_refused);
    evidence.record.healed_ns = Some(29 * SECOND);
}

#[test]
fn a_cluster_that_refuses_all_writes_does_not_serve() {
    let reason = "no `write` succeeded for 24.1 s, from 4.9 s on, although a majority was healthy: n1";
    check(refuse_writes, Verdict::Invalid, reason);
}

#[test]
fn writes_that_a_fault_has_stopped_do_not_excuse_a_later_outage_of_writes() {
    let pause = FaultSpan {
        kind: "pause".into(),
        planned_ns: 5 * SECOND,
        undone_ns: Some(12 * SECOND),
        affected: vec!["n1".into()],
        ..FaultSpan::default()
    };
    let (_, reasons) = verdict(|evidence| {
        refuse_writes(evidence);
        set_faults(evidence, [pause]);
    });
    assert!(reasons.join("").starts_with("no `write` succeeded for 17.0 s"), "{reasons:?}");
}

#[test]
fn an_outage_is_compared_with_the_time_before_the_faults() {
    let cases = [
        ("kill", 10, 300, Verdict::Invalid),
        // The cluster was slow before, or the machine was, or a slow leader explains the outage.
        ("kill", 300, 300, Verdict::Valid),
        ("kill", 10, 600, Verdict::Valid),
        ("slow-disk", 10, 300, Verdict::Valid),
    ];
    for (kind, gap_ms, failover_ms, expected) in cases {
        let times = (0..20_000).step_by(gap_ms).chain((20_000..30_000).step_by(100));
        let outage = 20 * SECOND..25 * SECOND;
        let fault = FaultSpan {
            kind: kind.into(),
            planned_ns: outage.start,
            undone_ns: Some(outage.end),
            affected: vec!["n1".into()],
            ..FaultSpan::default()
        };
        let (found, reasons) = verdict(|evidence| {
            evidence.record.history = refusing(times, |event| outage.contains(&event.time));
            evidence.record.healed_ns = Some(29 * SECOND);
            evidence.nodes = node_names(3);
            evidence.usual_failover = Some(Duration::from_millis(failover_ms));
            set_faults(evidence, [fault]);
        });
        assert_eq!(found, expected, "{kind}, {gap_ms} ms, {failover_ms} ms: {reasons:?}");
    }
}

/// In the outage, the clients try 15 reads and 15 writes.
#[test]
fn an_outage_counts_if_the_clients_have_tried_enough_operations_of_any_kind() {
    let outage = 20 * SECOND..25 * SECOND;
    let times = (0..20_000).step_by(10).chain((20_000..30_000).step_by(350));
    let kill = FaultSpan { kind: "kill".into(), planned_ns: outage.start, ..FaultSpan::default() };
    let (_, reasons) = verdict(|evidence| {
        evidence.record.history = refusing(times, |event| outage.contains(&event.time));
        evidence.nodes = node_names(3);
        evidence.usual_failover = Some(Duration::from_millis(300));
        set_faults(evidence, [kill]);
    });
    assert!(reasons.join("").starts_with("no operation succeeded for 5.3 s"), "{reasons:?}");
}

#[test]
fn a_member_that_cannot_join_a_healed_cluster_is_the_failure_of_the_system_unless_it_was_starved() {
    for (fault, starved, expected) in [
        (refused("too slow"), 0..0, Verdict::Invalid),
        (refused("too slow"), 0..60, Verdict::Harness),
        (FaultSpan { error: Some("cannot start n1".into()), ..FaultSpan::default() }, 0..0, Verdict::Harness),
    ] {
        let (found, reasons) = verdict(|evidence| {
            evidence.record.history = refusing((0..9000).step_by(10), |_| false);
            evidence.record.machine = starving(starved);
            evidence.faults =
                vec![FaultSpan { planned_ns: 2 * SECOND, applied_ns: Some(2 * SECOND), ..fault }];
        });
        assert_eq!(found, expected, "{reasons:?}");
    }
}

#[test]
fn a_member_that_cannot_join_is_explained_by_a_loss_of_synced_data() {
    let wipe = FaultSpan { label: "wipe@n1".into(), applied_ns: Some(2), ..refused("no node leads") };
    let amnesia = FaultSpan { nodes: vec!["n2".into()], loses_synced_data: true, ..FaultSpan::default() };
    check(
        |evidence| evidence.faults = vec![amnesia, wipe],
        Verdict::Harness,
        "the fault `wipe@n1` could not be undone: the cluster did not do it: no node leads; \
         faults took synced data from n2, so the cluster may lack a quorum",
    );
}

#[test]
fn a_run_that_proves_nothing_is_vacuous() {
    let with_cas = workload::named("cas-register").expect("a workload");
    check(|evidence| evidence.workloads = with_cas, Verdict::Vacuous, "no `cas` operation succeeded");
    check(|evidence| evidence.faults.clear(), Verdict::Vacuous, "`kill` never took effect");
}

#[test]
fn a_fault_that_cannot_be_applied_is_a_harness_failure() {
    let failed = FaultSpan {
        kind: "kill".into(),
        label: "kill@one".into(),
        planned_ns: 1,
        error: Some("not permitted".into()),
        ..FaultSpan::default()
    };
    let reason = "the fault `kill@one` could not be applied: not permitted";
    check(|evidence| evidence.faults = vec![failed], Verdict::Harness, reason);
}

#[test]
fn a_run_that_did_not_finish_is_a_harness_failure() {
    for history in [RunHistory::default(), RunHistory::of(&history(&[1, 5000]))] {
        let end = |evidence: &mut Evidence| {
            evidence.record.history = history;
            evidence.record.failure = Some(Error::Cluster("n1 ended".into()));
        };
        check(end, Verdict::Harness, "n1 ended");
    }
}

#[test]
fn checks_of_the_owner_can_fail_or_not_work() {
    let cases = [
        (CheckExit::Right, Verdict::Valid, ""),
        (
            CheckExit::Wrong("7 is not 8".into()),
            Verdict::Invalid,
            "`finally_sums` failed at 5.000 s: 7 is not 8",
        ),
        (
            CheckExit::Broken("no node".into()),
            Verdict::Harness,
            "the check `finally_sums` did not work: no node",
        ),
    ];
    for (finding, expected, reason) in cases {
        let ended = Ended { name: "finally_sums".into(), at_ns: 5 * SECOND, finding };
        check(|evidence| evidence.record.own_checks = vec![ended], expected, reason);
    }
}

#[test]
fn an_interrupted_run_is_never_valid() {
    let reason = "stopped after 3.0 s of 4.0 s";
    check(|evidence| evidence.record.stopped_ns = Some(3 * SECOND), Verdict::Unknown, reason);
}

#[test]
fn a_cluster_that_does_not_recover_is_invalid() {
    let healed_ns = Some(5_500_000_000);
    check(
        |evidence| evidence.record.healed_ns = healed_ns,
        Verdict::Invalid,
        "no operation succeeded in the 0.0 s after all faults were healed",
    );
    check(
        |Evidence { record, .. }| (record.healed_ns, record.machine) = (healed_ns, starving(0..60)),
        Verdict::Harness,
        "no operation succeeded in the 0.0 s after all faults were healed, but the machine was overloaded: \
         in 100 % of that time, the nodes had to wait for a CPU (hint: fewer clusters or programs at the same time)",
    );
    let early = "the run ended before the cluster had time to recover";
    check(|evidence| evidence.record.healed_ns = None, Verdict::Vacuous, early);
    let unproved = "the run ended before the proof of service";
    check(|evidence| evidence.record.ending.service = None, Verdict::Vacuous, unproved);
    let disturbed = "n1 was ended by another program";
    let failure = Some(Error::Cluster(disturbed.into()));
    check(
        |Evidence { record, .. }| (record.healed_ns, record.failure) = (healed_ns, failure),
        Verdict::Harness,
        disturbed,
    );
}

#[test]
fn a_fault_that_the_system_always_refuses_is_left_out_only_if_it_is_not_owed() {
    let reason = "`transfer` never took effect: the cluster did not do it: unknown method";
    for (kind, expected, reason) in [("snapshot", Verdict::Valid, ""), ("transfer", Verdict::Vacuous, reason)]
    {
        let refuse = |evidence: &mut Evidence| {
            evidence.faults.push(FaultSpan {
                kind: kind.into(),
                is_declined: true,
                ..refused("unknown method")
            });
            evidence.fault_kinds.push(kind.into());
        };
        check(refuse, expected, reason);
    }
}

#[test]
fn the_time_before_the_first_write_is_no_outage_but_it_has_a_deadline() {
    let late = |has_waited: bool, waited_in_vain| {
        move |Evidence { record, .. }: &mut Evidence| {
            record.history = RunHistory::of(&history(&[12_000, 13_000, 15_000]));
            (record.healed_ns, record.waited_in_vain) = (Some(14 * SECOND), waited_in_vain);
            record.idle.extend(has_waited.then_some(0..12 * SECOND));
        }
    };
    assert_eq!(signatures(late(false, None)), "liveness/outage");
    check(late(true, None), Verdict::Valid, "");
    let (found, reasons) = verdict(late(true, Some(Duration::from_secs(12))));
    assert!(
        found == Verdict::Vacuous && reasons[0].starts_with("no write succeeded in the first 12 s"),
        "{reasons:?}"
    );
}

#[test]
fn an_outage_of_a_starved_cluster_accuses_nobody() {
    for (starved, expected) in
        [(0..0, Verdict::Invalid), (0..30, Verdict::Harness), (30..60, Verdict::Invalid)]
    {
        let (found, reasons) = verdict(|Evidence { record, nodes, .. }| {
            record.history = RunHistory::of(&history(&[1, 1000, 30_000, 31_000]));
            (record.healed_ns, record.machine) = (Some(30_500_000_000), starving(starved));
            *nodes = node_names(3);
        });
        assert_eq!(found, expected, "{reasons:?}");
    }
}

#[test]
fn a_longer_wait_on_a_busy_machine_decides_about_a_stuck_cluster_and_hides_no_late_recovery() {
    for (serves_again, starved, expected) in
        [(false, 0..60, Verdict::Harness), (false, 0..25, Verdict::Invalid), (true, 0..60, Verdict::Harness)]
    {
        let (found, reasons) = verdict(|Evidence { record, .. }| {
            record.history =
                refusing([1, 1000, 40_000].into_iter(), |event| !serves_again && event.time > 2 * SECOND);
            (record.healed_ns, record.machine) = (Some(2 * SECOND), starving(starved));
            record.machine.extended = Some(NO_RECOVERY);
        });
        assert_eq!(found, expected, "{reasons:?}");
    }
}

#[test]
fn a_starved_run_that_did_hardly_anything_is_not_valid() {
    check(|evidence| evidence.arguments.rate = Some(100.0), Verdict::Valid, "");
    let (found, reasons) = verdict(|evidence| {
        evidence.arguments.rate = Some(100.0);
        evidence.record.machine = starving(0..60);
    });
    let expected =
        "the run did far less than it planned: only 2 of 400 planned operations were carried out, but";
    assert!(found == Verdict::Harness && reasons[0].starts_with(expected), "{reasons:?}");
}

#[test]
fn traces_that_stop_early_have_not_passed() {
    for (last_ns, expected) in [(100_000_000, Verdict::Vacuous), (3_900_000_000, Verdict::Valid)] {
        let (found, reasons) = verdict(|evidence| {
            let start_ns = evidence.record.clock.start_ns();
            for (node, role) in [("n1", "leader"), ("n2", "follower")] {
                let role = json!({ "time": start_ns + 1, "event": "role", "role": role, "term": 1 });
                let apply = json!({ "time": start_ns + last_ns, "event": "apply", "first": 1, "entries": [[1, 0, 7]] });
                add_trace(evidence, node, &format!("{role}\n{apply}\n"));
            }
        });
        assert_eq!(found, expected, "{reasons:?}");
    }
}

#[test]
fn what_an_accepted_crash_has_outranked_shows() {
    // The only node serves until this millisecond of 4,000, and a fault may fail.
    for (crash_ms, error, expected) in [
        (3000, None, Verdict::Valid),
        (300, None, Verdict::Vacuous),
        (3000, Some("not permitted"), Verdict::Harness),
    ] {
        let failed =
            error.map(|error| FaultSpan { planned_ns: 1, error: Some(error.into()), ..FaultSpan::default() });
        let checkers = checkers(|evidence| {
            evidence.record.history = refusing((0..crash_ms).step_by(50), |_| false);
            evidence.record.deaths.found = vec![Violation::new(Kind::Crash, "panic", "n1 died")];
            evidence.record.downtime.crashes = vec![down(crash_ms * 1_000_000)];
            evidence.record.ending.service = None;
            set_faults(evidence, failed);
        });
        let accepted = summary(&checkers).verdict::<Violation>([]);
        assert_eq!((of(&checkers), accepted), (Verdict::Invalid, expected));
    }
}

#[test]
fn a_starved_machine_is_not_blamed_for_the_work_that_a_crash_has_prevented() {
    for (nodes, crashed, expected) in [
        (1, 1, Verdict::Vacuous),
        (3, 2, Verdict::Vacuous),
        (3, 3, Verdict::Vacuous),
        (3, 1, Verdict::Harness),
    ] {
        let checkers = checkers(|evidence| {
            (evidence.nodes, evidence.arguments.rate) = (node_names(nodes), Some(100.0));
            evidence.record.machine = starving(0..60);
            evidence.record.history = refusing((0..300).step_by(50), |_| false);
            evidence.record.deaths.found = vec![Violation::new(Kind::Crash, "panic", "n1 died")];
            let crashes = node_names(crashed).into_iter().map(|node| Down { node, ..down(300_000_000) });
            evidence.record.downtime.crashes = crashes.collect();
            evidence.record.ending.service = None;
        });
        assert_eq!(summary(&checkers).verdict::<Violation>([]), expected, "{crashed} of {nodes}");
    }
}

#[test]
fn a_key_that_was_written_once_must_be_read_at_the_end() {
    let (key, node) = ("k1000".to_owned(), "n1".to_owned());
    let write = vec![Written { key, value: 7, time_ns: SECOND, node, instead: Some(json!(null)) }];
    let phantom = vec![Written { instead: Some(json!(8)), ..write[0].clone() }];
    let kept = Durability { kept: 99, ..Durability::default() };
    for (keys, expected, start) in [
        (kept.clone(), Verdict::Valid, ""),
        (Durability { lost: write.clone(), ..kept.clone() }, Verdict::Invalid, "lost write: n1 acknowledged"),
        (Durability { late: write, ..kept.clone() }, Verdict::Invalid, "stale read: n1 acknowledged"),
        (Durability { late: phantom, ..kept.clone() }, Verdict::Invalid, "phantom read: n1 acknowledged"),
        (Durability { open: 1, ..kept }, Verdict::Vacuous, "1 of 100 keys that were written once could not"),
    ] {
        let (found, reasons) = verdict(|evidence| evidence.record.ending.durability = Some(keys));
        assert!(found == expected && reasons.concat().starts_with(start), "{found}: {reasons:?}");
    }
}

#[test]
fn a_system_that_takes_none_of_those_keys_gets_a_note_and_no_proof() {
    let checkers = checkers(|evidence| evidence.record.ending.durability = Some(Durability::default()));
    assert!(!checkers.contains_key(DURABILITY));
    assert!(checkers[OPERATIONS].remarks.concat().contains("`k1000`"));
}
