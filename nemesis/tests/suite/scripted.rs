//! A cluster whose nodes are shell scripts, and a way to carry out a schedule on it.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use rafture_nemesis::clock::RunClock;
use rafture_nemesis::cluster::Cluster;
use rafture_nemesis::disk::{Disks, missing_requirement};
use rafture_nemesis::hosts::{Hosts, NetworkChoice};
use rafture_nemesis::injector::Injector;
use rafture_nemesis::ledger::{Ledger, LedgerLine, State};
use rafture_nemesis::process::NodeSpec;
use rafture_nemesis::schedule::file::{Settings, read};
use skipped_tests::skip;
use tokio::sync::watch;

use crate::fixed_leader::FixedLeader;

/// Starts one node for each script. Each runs in its folder, which has the folder `data`.
pub(crate) fn start(folder: &Path, hosts: Hosts, disks: Option<Disks>, scripts: &[&str]) -> Cluster {
    let spec = |(number, script): (usize, &&str)| NodeSpec {
        name: format!("n{}", number + 1),
        program: "/bin/sh".into(),
        arguments: vec!["-c".into(), (*script).into()],
        folder: folder.join(format!("n{}", number + 1)),
        ..NodeSpec::default()
    };
    let mut cluster = Cluster::new(hosts, scripts.iter().enumerate().map(spec).collect()).expect("a cluster");
    cluster.disks = disks;
    (0..scripts.len()).for_each(|node| cluster.start(node).expect("a start"));
    cluster
}

/// Runs a test with one node on our file system, and with the folder of that node. It is skipped without FUSE.
pub(crate) fn with_disk(script: &str, test: impl FnOnce(&mut Cluster, &Path)) {
    if let Some(missing) = missing_requirement() {
        return skip(&missing);
    }
    let folder = tempfile::tempdir().expect("a folder");
    let node = folder.path().join("n1");
    let disks = Disks::open(std::slice::from_ref(&node)).expect("a disk");
    let hosts = Hosts::open(NetworkChoice::Proxy, 1).expect("proxies need nothing");
    let mut cluster = start(folder.path(), hosts, Some(disks), &[script]);
    // A fault counts only on a disk that the load has written to.
    cluster.starts().set_ready(0, Instant::now());
    let later = SystemTime::now() + Duration::from_secs(60);
    fs::File::create(node.join("data/load")).and_then(|file| file.set_modified(later)).expect("a file");
    test(&mut cluster, &node);
}

/// Carries out a schedule, which ends after `limit` unless it has an end. Returns the ledger.
pub(crate) fn carry_out(cluster: &mut Cluster, text: &str, limit: Duration) -> Vec<LedgerLine> {
    carry_out_until(cluster, text, limit, || false)
}

/// The same, but it also ends as soon as a fact holds.
pub(crate) fn carry_out_until(
    cluster: &mut Cluster,
    text: &str,
    limit: Duration,
    holds: impl Fn() -> bool,
) -> Vec<LedgerLine> {
    let script = read(text, Settings::new(cluster.len(), 1, Duration::from_secs(1))).expect("a schedule");
    let path = cluster.folders()[0].with_file_name("faults.jsonl");
    let ledger = Ledger::create(&path).expect("a ledger");
    let (stop, stopped) = watch::channel(false);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let admin = FixedLeader(None);
        let mut injector = Injector::new(cluster, &admin, ledger, RunClock::start(), |_| {});
        let watching = async {
            while !holds() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            stop.send_replace(true);
            std::future::pending::<()>().await;
        };
        tokio::select! {
            healed = injector.run(&script.schedule, limit, stopped) => healed.expect("all is healed"),
            () = watching => {}
        }
    });
    let text = fs::read_to_string(&path).expect("a ledger");
    text.lines().map(|line| serde_json::from_str(line).expect("a line")).collect()
}

/// The first line of a fault with this state.
pub(crate) fn line(lines: &[LedgerLine], id: u64, state: State) -> &LedgerLine {
    let found = lines.iter().find(|line| line.id == id && line.state == state);
    found.unwrap_or_else(|| panic!("{id} {state:?}: {lines:#?}"))
}

/// Waits for a fact.
pub(crate) fn await_fact(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(30);
    while !holds() {
        assert!(Instant::now() < deadline, "waited in vain: {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}
