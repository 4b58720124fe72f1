//! A small artificial run for tests, and for the example `sample_report`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use rafture_checker::history::{Event, EventKind, Process};
use rafture_checker::verdict::Verdict;
use serde_json::{Value, json};

use crate::fault::{FaultSpan, LeaderChange};
use crate::measure::{RunHistory, measure};
use crate::results::violations::{STALE_READ, Violation};
use crate::results::{Lateness, Results};

const MS: u64 = 1_000_000;

/// An event of client `process` at `time_ns`.
pub(crate) fn event(time_ns: u64, process: u64, kind: EventKind, f: &'static str) -> Event {
    Event {
        index: 0,
        time: time_ns,
        process: Process::Client(process),
        kind,
        f: f.into(),
        key: None,
        value: Value::Null,
        node: None,
        error: None,
        is_final: false,
    }
}

/// An event of the nemesis.
pub(crate) fn nemesis_event(time_ns: u64) -> Event {
    Event { process: Process::Nemesis, ..event(time_ns, 0, EventKind::Info, "kill") }
}

/// Operations during four seconds. None succeeds between 1000 and 1250 ms, and one there has an unknown outcome.
pub(crate) fn history() -> Vec<Event> {
    let mut events = Vec::new();
    for number in 0..2_000 {
        let invoked_ms = number * 2;
        let f = if number % 2 == 0 { "read" } else { "write" };
        let (process, is_outage) = (number, (1_000..1_250).contains(&invoked_ms));
        if is_outage && invoked_ms > 1_000 {
            continue;
        }
        let kind = if is_outage { EventKind::Info } else { EventKind::Ok };
        let latency_ms = if is_outage { 900 } else { 1 };
        events.push(event(invoked_ms * MS, process, EventKind::Invoke, f));
        events.push(event((invoked_ms + latency_ms) * MS, process, kind, f));
    }
    events.sort_by_key(|event| event.time);
    events
}

/// The fault that causes the outage.
pub(crate) fn faults() -> Vec<FaultSpan> {
    vec![FaultSpan {
        id: 0,
        kind: "kill".into(),
        label: "kill@leader".into(),
        nodes: vec!["n1".into()],
        detail: "SIGKILL to n1".into(),
        planned_ns: 999 * MS,
        applied_ns: Some(1_000 * MS),
        proven_ns: Some(1_003 * MS),
        undone_ns: Some(3_000 * MS),
        evidence: Some("the pid is gone".into()),
        took_us: Some(37),
        ..FaultSpan::default()
    }]
}

/// The leaders before and after the fault.
pub(crate) fn leaders() -> Vec<LeaderChange> {
    let leader = |time_ns, node: &str, term| LeaderChange { time_ns, node: node.into(), term };
    vec![leader(-7, "n1", 2), leader(1_180 * MS as i64, "n2", 3)]
}

/// The results of a correct system.
pub(crate) fn results() -> Results {
    // Some tests need the results thousands of times.
    static HISTORY: LazyLock<RunHistory> = LazyLock::new(|| RunHistory::of(&history()));
    let measures = measure(&HISTORY, &faults(), &leaders());
    let time = json!({"id": 0, "cause": "kill", "recovery_ms": 251.0});
    let times = json!({"count": 1, "max_ms": 251.0, "resolution_ms": 20.0, "each": [time]});
    let checkers = json!({
        "linearizability": {"verdict": "valid"},
        "recovery": {"verdict": "valid", "seen": "1.0 s after the healing", "times": times},
    });
    Results {
        format: crate::migrate::Format,
        verdict: Verdict::Valid,
        reasons: Vec::new(),
        name: "register".into(),
        run: "20260724T091502-7".into(),
        system: "rafture".into(),
        version: None,
        workload: "register".into(),
        nodes: 5,
        network: "netns: root".into(),
        seed: 7,
        command: "rafture run --workload register --faults kill --seed 7".into(),
        wall_start_ns: None,
        labels: BTreeMap::from([("commit".into(), "4f2a9c1".into())]),
        lateness: Some(Lateness { p99_ms: 0.4, max_ms: 3.1 }),
        answer: None,
        note: "the seed repeats the plan, not the interleaving".into(),
        started_at: "2026-07-24T09:15:02Z".into(),
        clock_start_ns: 0,
        time_limit_s: 4.0,
        seconds: 5.5,
        throughput: measures.throughput,
        checkers: serde_json::from_value(checkers).expect("results of checkers"),
        faults: measures.faults,
        recovery: measures.recovery,
        latency: measures.latency,
        operations: measures.operations,
    }
}

/// The same with a stale read.
pub(crate) fn invalid_results() -> Results {
    let failure = json!({
        "key": "x",
        "anomaly": "stale read",
        "sentence": "client 4 read x = 3 after 4 had been written",
        "operations": [
            {"process": 3, "f": "write", "label": "write 4", "invoked_ns": 2_000_000_000u64, "completed_ns": 2_010_000_000u64, "culprit": false, "order": 1},
            {"process": 5, "f": "write", "label": "write 5", "invoked_ns": 2_005_000_000u64, "completed_ns": null, "culprit": false, "order": null},
            {"process": 4, "f": "read", "label": "read → 3", "invoked_ns": 2_020_000_000u64, "completed_ns": 2_030_000_000u64, "culprit": true, "order": null},
        ],
    });
    let mut results = results();
    results.verdict = Verdict::Invalid;
    let found =
        Violation::of_failures(&[serde_json::from_value(failure.clone()).expect("a failure")], &[STALE_READ]);
    let checker = serde_json::from_value(json!({ "verdict": "invalid", "failure": failure, "found": found }));
    results.checkers.insert("linearizability".into(), checker.expect("a checker's result"));
    results
}
