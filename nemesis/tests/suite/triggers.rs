//! Faults with triggers. The nodes are shells that write traces and logs as real nodes do.

use std::path::Path;
use std::time::Duration;

use rafture_nemesis::clock::RunClock;
use rafture_nemesis::cluster::Cluster;
use rafture_nemesis::hosts::{Hosts, NetworkChoice};
use rafture_nemesis::injector::Injector;
use rafture_nemesis::ledger::{Ledger, LedgerLine, State};
use rafture_nemesis::process::NodeSpec;
use rafture_nemesis::schedule::file::{Settings, read};
use tokio::sync::watch;

use crate::fixed_leader::FixedLeader;
use crate::scripted::{self, line};

/// Two nodes: the first one reports again and again that it leads, the second one writes hello into its log.
const SCRIPTS: [&str; 2] = [
    "while sleep 0.1; do echo '{\"time\":7,\"event\":\"role\",\"role\":\"leader\",\"term\":2,\"leader\":\"n1\"}' >> trace.jsonl; done",
    "while sleep 0.1; do echo well, hello there >&2; done",
];

/// Carries out a schedule on these nodes; returns the ledger.
fn carry_out(folder: &Path, text: &str) -> Vec<LedgerLine> {
    carry_out_within(folder, text, Duration::ZERO)
}

fn carry_out_within(folder: &Path, text: &str, limit: Duration) -> Vec<LedgerLine> {
    let hosts = Hosts::open(NetworkChoice::Proxy, SCRIPTS.len()).expect("proxies need nothing");
    scripted::carry_out(&mut scripted::start(folder, hosts, None, &SCRIPTS), text, limit)
}

#[test]
fn a_fault_is_injected_when_and_where_its_event_is_reported() {
    let folder = tempfile::tempdir().expect("a folder");
    let text = r#"
        [[phase]]
        sequence = [
            { fault = "partition:isolate@there", when = "leader-elected", within = "5s", for = "100ms" },
            { fault = "kill@there", when = { log = "hel+o" }, within = "5s", for = "100ms" },
            { wait = "50ms" },
            { fault = "partition:isolate@n1", for = "50ms" },
        ]
    "#;
    let lines = carry_out(folder.path(), text);
    let first = line(&lines, 0, State::Planned);
    let seen = first.trigger.as_ref().expect("what it waited for");
    assert_eq!((&*seen.node, &*seen.text), ("n1", "leader-elected in term 2"));
    assert_eq!(first.nodes, ["n1"]);
    let second = line(&lines, 1, State::Planned);
    let seen = second.trigger.as_ref().expect("what it waited for");
    assert_eq!((&*seen.node, &*seen.text, seen.time), ("n2", "well, hello there", None));
    for id in 0..3 {
        line(&lines, id, State::Proven);
        line(&lines, id, State::Undone);
    }
    // Each counts from the end of the one before.
    let third = line(&lines, 2, State::Planned);
    let between = third.time - line(&lines, 1, State::Undone).time;
    assert!((45_000_000..1_000_000_000).contains(&between), "{between}");
    let lasted = line(&lines, 1, State::Undone).time - second.time;
    assert!(lasted >= 99_000_000, "{lasted}");
}

#[test]
fn a_fault_is_skipped_when_its_event_does_not_happen() {
    let folder = tempfile::tempdir().expect("a folder");
    let text = r#"
        [[phase]]
        sequence = [
            { fault = "kill@there", when = "snapshot-begun", within = "300ms", for = "10s" },
            { fault = "partition:isolate@n2", for = "50ms" },
        ]
    "#;
    let lines = carry_out(folder.path(), text);
    assert_eq!((lines[0].id, lines[0].state), (0, State::Skipped));
    assert_eq!(lines[0].error.as_deref(), Some("no snapshot-begun within 300ms"));
    line(&lines, 1, State::Undone);
}

#[test]
fn a_fault_that_still_waits_at_the_end_of_the_run_is_skipped() {
    let folder = tempfile::tempdir().expect("a folder");
    let text = r#"
        [[fault]]
        fault = "kill@there"
        when = "node-started"
        within = "60s"
        for = "10s"
    "#;
    let script = read(text, Settings::new(2, 1, Duration::from_secs(1))).expect("a schedule");
    let schedule = rafture_nemesis::schedule::Schedule { end: None, ..script.schedule };
    let hosts = Hosts::open(NetworkChoice::Proxy, 1).expect("proxies need nothing");
    let spec = NodeSpec {
        name: "n1".into(),
        program: "/bin/sleep".into(),
        arguments: vec!["60".into()],
        environment: Vec::new(),
        joining: Vec::new(),
        folder: folder.path().join("n1"),
        files: Vec::new(),
        setup: String::new(),
        runs_in_data: false,
    };
    let mut cluster = Cluster::new(hosts, vec![spec]).expect("a cluster");
    cluster.start(0).expect("a start");
    let ledger = Ledger::create(&folder.path().join("faults.jsonl")).expect("a ledger");
    let (_stop, stopped) = watch::channel(false);
    let mut lines = Vec::new();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let note = |line: &LedgerLine| lines.push((line.state, line.error.clone()));
        let admin = FixedLeader(None);
        let mut injector = Injector::new(&mut cluster, &admin, ledger, RunClock::start(), note);
        let limit = Duration::from_millis(200);
        injector.run(&schedule, limit, stopped).await.expect("all is healed");
    });
    assert_eq!(lines, [(State::Skipped, Some("the time of the run was over".into()))]);
}

/// These nodes have no leader, so they never recover.
#[test]
fn a_wait_for_the_recovery_postpones_later_faults_but_not_the_end() {
    let folder = tempfile::tempdir().expect("a folder");
    let text = r#"
        fault = [
            { fault = "pause@n1", for = "50ms", recovery = "400ms" },
            { fault = "pause@n2", for = "50ms", at = "200ms" },
            { fault = "pause@n1", for = "50ms", at = "300ms", recovery = "1m" },
        ]
    "#;
    let lines = carry_out_within(folder.path(), text, Duration::from_secs(3));
    assert!(line(&lines, 0, State::Planned).time >= 400_000_000);
    assert!(line(&lines, 1, State::Planned).time >= 600_000_000);
    assert!((3_000_000_000..30_000_000_000).contains(&line(&lines, 2, State::Skipped).time));
}

/// The time limit is zero, so the run is behind its schedule from the start.
#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_kind_that_a_late_run_skipped_is_injected_after_the_healing() {
    let folder = tempfile::tempdir().expect("a folder");
    let lines = carry_out(folder.path(), "[[fault]]\nfault = 'pause@n1'\nat = '1m'\nfor = '100ms'");
    assert!(line(&lines, 0, State::Skipped).time < line(&lines, 1, State::Proven).time);
    assert!(lines.iter().all(|line| line.id <= 1), "a proven fault is not repeated: {lines:#?}");
}
