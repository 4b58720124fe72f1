//! Verdicts for evidence that is made by hand.

use rafture_checker::history::{Event, EventKind, Process};
use rafture_nemesis::injector::DECLINED;
use rafture_workloads::workload;

use super::*;
use crate::run::own_checks::Finding;
use crate::run::starvation::tests::starving;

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

fn workloads(names: &str) -> Vec<Box<dyn Workload>> {
    workload::named(names).expect("workloads")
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
pub(super) fn verdict(change: impl for<'a> FnOnce(Evidence<'a>) -> Evidence<'a>) -> (Verdict, Vec<String>) {
    let checkers = checkers(change);
    (of(&checkers), reasons(&checkers))
}

/// The signatures of all violations after such a change.
pub(super) fn signatures(change: impl for<'a> FnOnce(Evidence<'a>) -> Evidence<'a>) -> String {
    let found = checkers(change).into_values().flat_map(|checker| checker.found());
    Vec::from_iter(found.map(|one| one.signature())).join(" ")
}

fn checkers(change: impl for<'a> FnOnce(Evidence<'a>) -> Evidence<'a>) -> Checkers {
    let events = history(&[1, 5000]);
    let kinds = ["kill".to_owned()];
    let proven = FaultSpan {
        kind: "kill".into(),
        label: "kill@one".into(),
        planned_ns: 1,
        applied_ns: Some(2),
        proven_ns: Some(3),
        ..FaultSpan::default()
    };
    let evidence = Evidence {
        history: &RunHistory::of(&events),
        read_values: &|_| History::of(&events),
        online: &Vec::new(),
        workloads: &workloads("register"),
        is_described: false,
        has_client_process: false,
        consistency_of: &Consistency::strongest,
        model_program: None,
        gaps: &Gaps::default(),
        streaks: &[],
        service: Some(&proof(&["read", "write"])),
        durability: None,
        planned: Duration::from_secs(4),
        maelstrom: None,
        own_checks: &[],
        assertions: &Assertions::default(),
        traces: None,
        is_built_in: false,
        observed: None,
        replicas: None,
        leaders: &[],
        faults: &[proven],
        fault_kinds: &kinds,
        visits: 0,
        assumptions: &[],
        deaths: &Deaths::default(),
        named_logs: 0,
        has_started_before: &|| false,
        downtime: &Downtime::default(),
        idle: &[],
        waited_in_vain: None,
        healed_ns: Some(4_000_000_000),
        clock_start_ns: 0,
        nodes: &["n1".into()],
        learners: Learners::NONE,
        parts: None,
        serve_within: Duration::from_secs(10),
        usual_failover: None,
        machine: &Machine::default(),
        absent: None,
        rate: None,
        time_limit: Duration::from_secs(10),
        interruption: None,
        failure: None,
    };
    let evidence = change(evidence);
    // A default run only offers `snapshot`.
    let faults = evidence.fault_kinds.iter().filter(|kind| *kind != "snapshot").cloned().map(Item::Fault);
    let kinds = evidence.workloads.iter().flat_map(|one| one.operations());
    let owed = faults.chain(kinds.map(|&f| Item::Operation(f.into()))).collect();
    stored(judge(&owed, &evidence))
}

fn check(change: impl for<'a> FnOnce(Evidence<'a>) -> Evidence<'a>, expected: Verdict, reason: &str) {
    let (found, reasons) = verdict(change);
    assert_eq!((found, reasons.join("; ")), (expected, reason.to_owned()));
}

#[test]
fn a_run_without_findings_is_valid() {
    check(|evidence| evidence, Verdict::Valid, "");
}

#[test]
fn a_bad_line_in_a_trace_is_named_and_accuses_nobody() {
    let run = tempfile::tempdir().expect("a folder");
    let folder = run.path().join("nodes/n1");
    std::fs::create_dir_all(&folder).expect("a folder");
    let lines = "{\"time\": 1, \"event\": \"save\", \"term\": 1}\n{\"time\": 2}\n";
    std::fs::write(folder.join("trace.jsonl"), lines).expect("a trace");
    let traces: &'static Traces = Box::leak(Box::new(crate::run::traces::of_run(run.path(), 1)));
    let (found, reasons) = verdict(|evidence| Evidence { traces: Some(traces), ..evidence });
    assert!(found == Verdict::Harness && reasons[0].contains("trace.jsonl`: 2:"), "{found}: {reasons:?}");
}

#[test]
fn a_cluster_that_did_not_start_is_invalid_if_its_traces_show_a_bug() {
    let run = tempfile::tempdir().expect("a folder");
    for (node, expected) in [("n1", Verdict::Harness), ("n2", Verdict::Invalid)] {
        let folder = run.path().join("nodes").join(node);
        let line = json!({ "time": 1, "event": "role", "role": "leader", "term": 1, "leader": node });
        std::fs::create_dir_all(&folder).expect("a folder");
        std::fs::write(folder.join("trace.jsonl"), format!("{line}\n")).expect("a trace");
        let traces: &'static Traces = Box::leak(Box::new(crate::run::traces::of_run(run.path(), 2)));
        let history: &'static RunHistory = Box::leak(Box::default());
        let failure = Some("the cluster did not start".to_owned());
        let (found, reasons) =
            verdict(|evidence| Evidence { history, traces: Some(traces), failure, ..evidence });
        assert_eq!(found, expected, "{reasons:?}");
    }
}

#[test]
fn events_that_are_not_a_history_are_unknown() {
    let mut events = history(&[1, 5000]);
    // A process invokes an operation before its last one is complete.
    events.remove(1);
    let read_values: &'static (dyn Fn(Option<&str>) -> _ + Sync) =
        Box::leak(Box::new(move |_: Option<&str>| History::of(&events)));
    let (found, reasons) = verdict(move |evidence| Evidence { read_values, ..evidence });
    assert_eq!((found, reasons.len()), (Verdict::Unknown, 1), "{reasons:?}");
    assert!(reasons[0].starts_with("the recorded events are not a history: "), "{reasons:?}");
}

#[test]
fn missing_traces_are_unknown_only_if_the_system_writes_them() {
    let none: &'static BTreeMap<_, _> = Box::leak(Box::default());
    let (found, _) = verdict(move |evidence| Evidence { traces: Some(none), ..evidence });
    assert_eq!(found, Verdict::Unknown);
    check(|evidence| Evidence { traces: None, ..evidence }, Verdict::Valid, "");
}

#[test]
fn a_cluster_that_refuses_all_writes_does_not_serve() {
    let mut events = history(&(0..300).map(|number| 100 * number).collect::<Vec<u64>>());
    let refused =
        |event: &&mut Event| event.f == "write" && event.kind == EventKind::Ok && event.time > 5_000_000_000;
    events.iter_mut().filter(refused).for_each(|event| event.kind = EventKind::Fail);
    let run: &'static RunHistory = Box::leak(Box::new(RunHistory::of(&events)));
    let nodes: &'static [String] = Box::leak(Box::new(["n1".to_owned()]));
    check(
        |evidence| Evidence { history: run, nodes, healed_ns: Some(29_000_000_000), ..evidence },
        Verdict::Invalid,
        "no `write` succeeded for 24.1 s, from 4.9 s on, although a majority was healthy: n1",
    );
}

#[test]
fn writes_that_a_fault_has_stopped_do_not_excuse_a_later_outage_of_writes() {
    let mut events = history(&(0..300).map(|number| 100 * number).collect::<Vec<u64>>());
    let refused =
        |event: &&mut Event| event.f == "write" && event.kind == EventKind::Ok && event.time > 5 * SECOND;
    events.iter_mut().filter(refused).for_each(|event| event.kind = EventKind::Fail);
    let pause = FaultSpan {
        kind: "pause".into(),
        planned_ns: 5 * SECOND,
        undone_ns: Some(12 * SECOND),
        affected: vec!["n1".into()],
        ..FaultSpan::default()
    };
    let (_, reasons) = verdict(|evidence| Evidence {
        history: Box::leak(Box::new(RunHistory::of(&events))),
        nodes: crate::run::traces::node_names(1).leak(),
        faults: vec![pause].leak(),
        fault_kinds: &[],
        healed_ns: Some(29 * SECOND),
        ..evidence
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
        let mut events =
            history(&(0..20_000).step_by(gap_ms).chain((20_000..30_000).step_by(100)).collect::<Vec<u64>>());
        let outage = 20_000_000_000..25_000_000_000;
        let refused = |event: &&mut Event| event.kind == EventKind::Ok && outage.contains(&event.time);
        events.iter_mut().filter(refused).for_each(|event| event.kind = EventKind::Fail);
        let fault = FaultSpan {
            kind: kind.into(),
            planned_ns: outage.start,
            undone_ns: Some(outage.end),
            affected: vec!["n1".into()],
            ..FaultSpan::default()
        };
        let (found, reasons) = verdict(|evidence| Evidence {
            history: Box::leak(Box::new(RunHistory::of(&events))),
            nodes: crate::run::traces::node_names(3).leak(),
            faults: vec![fault].leak(),
            fault_kinds: &[],
            healed_ns: Some(29 * SECOND),
            usual_failover: Some(Duration::from_millis(failover_ms)),
            ..evidence
        });
        assert_eq!(found, expected, "{kind}, {gap_ms} ms, {failover_ms} ms: {reasons:?}");
    }
}

/// In the outage, the clients try 15 reads and 15 writes.
#[test]
fn an_outage_counts_if_the_clients_have_tried_enough_operations_of_any_kind() {
    let outage = 20_000_000_000..25_000_000_000;
    let times = (0..20_000).step_by(10).chain((20_000..30_000).step_by(350));
    let mut events = history(&times.collect::<Vec<u64>>());
    let refused = |event: &&mut Event| event.kind == EventKind::Ok && outage.contains(&event.time);
    events.iter_mut().filter(refused).for_each(|event| event.kind = EventKind::Fail);
    let kill = FaultSpan { kind: "kill".into(), planned_ns: outage.start, ..FaultSpan::default() };
    let (_, reasons) = verdict(|evidence| Evidence {
        history: Box::leak(Box::new(RunHistory::of(&events))),
        nodes: crate::run::traces::node_names(3).leak(),
        faults: vec![kill].leak(),
        fault_kinds: &[],
        usual_failover: Some(Duration::from_millis(300)),
        ..evidence
    });
    assert!(reasons.join("").starts_with("no operation succeeded for 5.3 s"), "{reasons:?}");
}

#[test]
fn a_member_that_cannot_join_a_healed_cluster_is_the_failure_of_the_system_unless_it_was_starved() {
    let events = history(&(0..9000).step_by(10).collect::<Vec<u64>>());
    let declined = "the cluster did not do it: too slow";
    for (error, starved, expected) in [
        (declined, 0..0, Verdict::Invalid),
        (declined, 0..60, Verdict::Harness),
        ("cannot start n1", 0..0, Verdict::Harness),
    ] {
        let (planned_ns, error) = (2_000_000_000, Some(error.to_owned()));
        let fault = FaultSpan { planned_ns, applied_ns: Some(planned_ns), error, ..FaultSpan::default() };
        let (found, reasons) = verdict(|evidence| Evidence {
            history: Box::leak(Box::new(RunHistory::of(&events))),
            faults: vec![fault].leak(),
            machine: starving(starved),
            ..evidence
        });
        assert_eq!(found, expected, "{reasons:?}");
    }
}

#[test]
fn a_member_that_cannot_join_is_explained_by_a_loss_of_synced_data() {
    let (label, error) = ("wipe@n1".to_owned(), Some(format!("{DECLINED}no node leads")));
    let wipe = FaultSpan { label, planned_ns: 1, applied_ns: Some(2), error, ..FaultSpan::default() };
    let amnesia = FaultSpan { nodes: vec!["n2".into()], loses_synced_data: true, ..FaultSpan::default() };
    check(
        |evidence| Evidence { faults: vec![amnesia, wipe].leak(), ..evidence },
        Verdict::Harness,
        "the fault `wipe@n1` could not be undone: the cluster did not do it: no node leads; \
         faults took synced data from n2, so the cluster may lack a quorum",
    );
}

#[test]
fn a_run_that_proves_nothing_is_vacuous() {
    check(
        |evidence| Evidence { workloads: Box::leak(Box::new(workloads("cas-register"))), ..evidence },
        Verdict::Vacuous,
        "no `cas` operation succeeded",
    );
    check(|evidence| Evidence { faults: &[], ..evidence }, Verdict::Vacuous, "`kill` never took effect");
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
    let failed = [failed];
    let (found, reasons) = {
        let faults: &'static [FaultSpan] = Box::leak(Box::new(failed));
        verdict(move |evidence| Evidence { faults, ..evidence })
    };
    assert_eq!(found, Verdict::Harness);
    assert_eq!(reasons, ["the fault `kill@one` could not be applied: not permitted"]);
}

#[test]
fn a_run_that_did_not_finish_is_a_harness_failure() {
    let failure = || Some("n1 ended".to_owned());
    let none: &'static RunHistory = Box::leak(Box::default());
    check(
        |evidence| Evidence { history: none, failure: failure(), ..evidence },
        Verdict::Harness,
        "n1 ended",
    );
    check(|evidence| Evidence { failure: failure(), ..evidence }, Verdict::Harness, "n1 ended");
}

#[test]
fn checks_of_the_owner_can_fail_or_not_work() {
    let ended = |finding| {
        let ended = Ended { name: "finally_sums".into(), at_ns: 5_000_000_000, finding };
        Box::leak(Box::new([ended]))
    };
    let cases = [
        (Finding::Right, Verdict::Valid, ""),
        (
            Finding::Wrong("7 is not 8".into()),
            Verdict::Invalid,
            "`finally_sums` failed at 5.000 s: 7 is not 8",
        ),
        (
            Finding::Broken("no node".into()),
            Verdict::Harness,
            "the check `finally_sums` did not work: no node",
        ),
    ];
    for (finding, expected, reason) in cases {
        check(|evidence| Evidence { own_checks: ended(finding), ..evidence }, expected, reason);
    }
}

#[test]
fn an_interrupted_run_is_never_valid() {
    let stopped = || Some("stopped after 8.0 s of 60.0 s".to_owned());
    let reason = "stopped after 8.0 s of 60.0 s";
    check(|evidence| Evidence { interruption: stopped(), ..evidence }, Verdict::Unknown, reason);
}

#[test]
fn a_cluster_that_does_not_recover_is_invalid() {
    check(
        |evidence| Evidence { healed_ns: Some(5_500_000_000), ..evidence },
        Verdict::Invalid,
        "no operation succeeded in the 0.0 s after all faults were healed",
    );
    check(
        |evidence| Evidence { healed_ns: Some(5_500_000_000), machine: starving(0..60), ..evidence },
        Verdict::Harness,
        "no operation succeeded in the 0.0 s after all faults were healed, but the machine was overloaded: \
         in 100 % of that time, the nodes had to wait for a CPU (hint: fewer clusters or programs at the same time)",
    );
    let early = "the run ended before the cluster had time to recover";
    check(|evidence| Evidence { healed_ns: None, ..evidence }, Verdict::Vacuous, early);
    let unproved = "the run ended before the proof of service";
    check(|evidence| Evidence { service: None, ..evidence }, Verdict::Vacuous, unproved);
    let disturbed = "n1 was ended by another program";
    check(
        |evidence| Evidence { healed_ns: Some(5_500_000_000), failure: Some(disturbed.into()), ..evidence },
        Verdict::Harness,
        disturbed,
    );
}

#[test]
fn a_fault_that_the_system_always_refuses_is_left_out_only_if_it_is_not_owed() {
    let reason = "`transfer` never took effect: the cluster did not do it: unknown method";
    for (kind, expected, reason) in [("snapshot", Verdict::Valid, ""), ("transfer", Verdict::Vacuous, reason)]
    {
        let error = Some(format!("{DECLINED}unknown method"));
        let refused =
            FaultSpan { kind: kind.into(), planned_ns: 1, is_declined: true, error, ..FaultSpan::default() };
        let fault_kinds: &[_] = vec!["kill".into(), kind.to_owned()].leak();
        check(
            |evidence| Evidence {
                faults: [evidence.faults, &[refused]].concat().leak(),
                fault_kinds,
                ..evidence
            },
            expected,
            reason,
        );
    }
}

#[test]
fn the_time_before_the_first_write_is_no_outage_but_it_has_a_deadline() {
    let history: &RunHistory = Box::leak(Box::new(RunHistory::of(&history(&[12_000, 13_000, 15_000]))));
    let (healed_ns, idle): (_, &[_]) = (Some(14 * SECOND), Vec::from_iter(Some(0..12 * SECOND)).leak());
    assert_eq!(signatures(|evidence| Evidence { history, healed_ns, ..evidence }), "liveness/outage");
    check(|evidence| Evidence { history, healed_ns, idle, ..evidence }, Verdict::Valid, "");
    let waited_in_vain = Some(Duration::from_secs(12));
    let (found, reasons) =
        verdict(|evidence| Evidence { history, healed_ns, idle, waited_in_vain, ..evidence });
    assert!(
        found == Verdict::Vacuous && reasons[0].starts_with("no write succeeded in the first 12 s"),
        "{reasons:?}"
    );
}

#[test]
fn an_outage_of_a_starved_cluster_accuses_nobody() {
    let history: &RunHistory = Box::leak(Box::new(RunHistory::of(&history(&[1, 1000, 30_000, 31_000]))));
    let (nodes, healed_ns): (&[_], _) = (crate::run::traces::node_names(3).leak(), Some(30_500_000_000));
    for (starved, expected) in
        [(0..0, Verdict::Invalid), (0..30, Verdict::Harness), (30..60, Verdict::Invalid)]
    {
        let machine = starving(starved);
        let (found, reasons) =
            verdict(|evidence| Evidence { history, nodes, healed_ns, machine, ..evidence });
        assert_eq!(found, expected, "{reasons:?}");
    }
}

#[test]
fn the_wait_for_a_quiet_machine_decides_about_a_stuck_cluster_and_hides_no_late_recovery() {
    for (serves_again, confirmed, expected) in [
        (false, None, Verdict::Harness),
        (false, Some(NO_RECOVERY), Verdict::Invalid),
        (true, None, Verdict::Harness),
    ] {
        let mut events = history(&[1, 1000, 40_000]);
        let refused =
            |event: &&mut Event| !serves_again && event.kind == EventKind::Ok && event.time > 2_000_000_000;
        events.iter_mut().filter(refused).for_each(|event| event.kind = EventKind::Fail);
        let machine = Machine {
            readings: starving(0..60).readings.clone(),
            confirmed,
            extended: Some(NO_RECOVERY),
            ..Machine::default()
        };
        let (history, machine): (&_, &_) =
            (Box::leak(Box::new(RunHistory::of(&events))), Box::leak(Box::new(machine)));
        let (found, reasons) =
            verdict(|evidence| Evidence { history, healed_ns: Some(2_000_000_000), machine, ..evidence });
        assert_eq!(found, expected, "{reasons:?}");
    }
}

#[test]
fn a_starved_run_that_did_hardly_anything_is_not_valid() {
    check(|evidence| Evidence { rate: Some(100.0), ..evidence }, Verdict::Valid, "");
    let (found, reasons) =
        verdict(|evidence| Evidence { rate: Some(100.0), machine: starving(0..60), ..evidence });
    let expected =
        "the run did far less than it planned: only 2 of 400 planned operations were carried out, but";
    assert!(found == Verdict::Harness && reasons[0].starts_with(expected), "{reasons:?}");
}

#[test]
fn traces_that_stop_early_have_not_passed() {
    for (last_ns, expected) in [(100_000_000_u64, Verdict::Vacuous), (3_900_000_000, Verdict::Valid)] {
        let run = tempfile::tempdir().expect("a folder");
        for (node, role) in [("n1", "leader"), ("n2", "follower")] {
            let folder = run.path().join("nodes").join(node);
            let role = json!({ "time": 1, "event": "role", "role": role, "term": 1 });
            let apply = json!({ "time": last_ns, "event": "apply", "first": 1, "entries": [[1, 0, 7]] });
            std::fs::create_dir_all(&folder).expect("a folder");
            std::fs::write(folder.join("trace.jsonl"), format!("{role}\n{apply}\n")).expect("a trace");
        }
        let traces: &'static Traces = Box::leak(Box::new(crate::run::traces::of_run(run.path(), 2)));
        let (found, reasons) = verdict(|evidence| Evidence { traces: Some(traces), ..evidence });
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
        let down =
            json!({ "node": "n1", "from_ns": crash_ms * 1_000_000, "until_ns": null, "at_restart": false });
        let deaths =
            Deaths { found: vec![Violation::new(Kind::Crash, "panic", "n1 died")], ..Deaths::default() };
        let failed =
            error.map(|error| FaultSpan { planned_ns: 1, error: Some(error.into()), ..FaultSpan::default() });
        let checkers = checkers(|evidence| Evidence {
            history: Box::leak(Box::new(RunHistory::of(&history(&Vec::from_iter(
                (0..crash_ms).step_by(50),
            ))))),
            nodes: crate::run::traces::node_names(1).leak(),
            deaths: Box::leak(Box::new(deaths)),
            downtime: Box::leak(serde_json::from_value(json!({ "crashes": [down] })).expect("a downtime")),
            faults: Vec::from_iter(failed).leak(),
            fault_kinds: &[],
            service: None,
            ..evidence
        });
        assert_eq!((of(&checkers), Proof::of_checkers(&checkers).verdict([])), (Verdict::Invalid, expected));
    }
}

#[test]
fn a_key_that_was_written_once_must_be_read_at_the_end() {
    use rafture_workloads::load::Written;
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
        let (found, reasons) =
            verdict(|evidence| Evidence { durability: Some(Box::leak(Box::new(keys))), ..evidence });
        assert!(found == expected && reasons.concat().starts_with(start), "{found}: {reasons:?}");
    }
}

#[test]
fn a_system_that_takes_none_of_those_keys_gets_a_note_and_no_proof() {
    let none = Box::leak(Box::default());
    let checkers = checkers(|evidence| Evidence { durability: Some(none), ..evidence });
    assert!(!checkers.contains_key(DURABILITY));
    assert!(checkers[OPERATIONS].details["remarks"].to_string().contains("`k1000`"));
}
