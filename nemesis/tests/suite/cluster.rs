//! Nodes as real processes: killed, paused, crashed and left behind. `sleep` and `sh` play the nodes.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use rafture_nemesis::clean::{clean, controller, is_alive};
use rafture_nemesis::clock::RunClock;
use rafture_nemesis::cluster::{Cluster, NodeState};
use rafture_nemesis::fault::parse;
use rafture_nemesis::hosts::{Hosts, NetworkChoice};
use rafture_nemesis::injector::Injector;
use rafture_nemesis::ledger::{Ledger, LedgerLine, State};
use rafture_nemesis::process::NodeSpec;
use rafture_nemesis::schedule::{PlannedFault, Schedule};
use tokio::sync::watch;

use crate::fixed_leader::FixedLeader;
use crate::scripted;

fn cluster(folder: &Path, scripts: &[&str]) -> Cluster {
    let hosts = Hosts::open(NetworkChoice::Proxy, scripts.len()).expect("proxies need nothing");
    let spec = |(number, script): (usize, &&str)| NodeSpec {
        name: format!("n{}", number + 1),
        program: "/bin/sh".into(),
        arguments: vec!["-c".into(), (*script).into()],
        joining: Vec::new(),
        environment: Vec::new(),
        folder: folder.join(format!("n{}", number + 1)),
        files: Vec::new(),
        setup: String::new(),
        runs_in_data: false,
    };
    Cluster::new(hosts, scripts.iter().enumerate().map(spec).collect()).expect("a cluster")
}

/// The state letter of a process, if it is there.
fn state(process: u32) -> Option<char> {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    stat.rsplit_once(") ")?.1.chars().next()
}

fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(10);
    while !holds() {
        assert!(Instant::now() < deadline, "timed out: {what}");
        std::thread::sleep(Duration::from_millis(1));
    }
}

#[test]
fn nodes_are_killed_paused_and_restarted() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut cluster = cluster(folder.path(), &["exec sleep 60"; 3]);
    (0..3).for_each(|node| cluster.start(node).expect("a start"));
    let paused = cluster.pause(&[0, 2]).expect("a pause");
    assert!(paused.iter().all(|&process| state(process) == Some('T')), "{paused:?}");
    let states = |cluster: &Cluster| [0, 1, 2].map(|node| cluster.state(node));
    assert_eq!(states(&cluster), [NodeState::Paused, NodeState::Up, NodeState::Paused]);
    let killed = cluster.kill(&[0, 1]).expect("a kill");
    assert!(killed.iter().all(|&process| state(process).is_none()), "{killed:?} are reaped");
    assert_eq!(states(&cluster), [NodeState::Down, NodeState::Down, NodeState::Paused]);
    cluster.resume(&[0, 1, 2]).expect("a resume");
    assert_ne!(state(paused[1]), Some('T'));
    cluster.start(0).expect("a restart");
    assert_eq!(states(&cluster), [NodeState::Up, NodeState::Down, NodeState::Up]);
    cluster.stop().expect("a stop");
    assert_eq!(states(&cluster), [NodeState::Down; 3]);
    assert!(cluster.crashes().is_empty());
}

#[test]
#[ignore = "second tier: a server in Python"]
fn a_node_is_paused_while_its_first_thread_cannot_take_a_signal() {
    // The child waits at the pipe before its `exec`, so the first thread stays in `vfork`.
    let script = r#"mkfifo pipe; exec python3 -c 'import os, threading, time
threading.Thread(target=time.sleep, args=[60]).start()
opened = [(os.POSIX_SPAWN_OPEN, 9, name, os.O_CREAT, 0o600) for name in ["waits", "pipe"]]
os.posix_spawn("/bin/true", ["true"], {}, file_actions=opened)'"#;
    let folder = tempfile::tempdir().expect("a folder");
    let mut cluster = cluster(folder.path(), &[script]);
    cluster.start(0).expect("a start");
    let deadline = Instant::now() + Duration::from_secs(30);
    while !cluster.folders()[0].join("waits").exists() {
        assert!(Instant::now() < deadline, "the child has not started");
        std::thread::sleep(Duration::from_millis(5));
    }
    assert_eq!(state(cluster.pause(&[0]).expect("a pause")[0]), Some('D'));
}

#[test]
fn a_node_that_ends_by_itself_is_a_crash_and_its_children_are_killed() {
    let folder = tempfile::tempdir().expect("a folder");
    let script = "sleep 60 & echo $! > child; echo broken >&2; exit 3";
    let mut cluster = cluster(folder.path(), &[script]);
    cluster.start(0).expect("a start");
    wait_until("the node ends", || {
        cluster.notice_crashes();
        !cluster.crashes().is_empty()
    });
    assert_eq!(cluster.crashes(), ["n1 exited unexpectedly with exit code 3: broken"]);
    let child = fs::read_to_string(folder.path().join("n1/child")).expect("a child");
    let child: u32 = child.trim().parse().expect("a number");
    wait_until("the child goes", || !matches!(state(child), Some('R' | 'S')));
    let killed = cluster.kill(&[0]).expect("nothing to do");
    assert!(killed.is_empty(), "what has exited unexpectedly was not killed");
}

/// The second daemon has neither the parent nor the group of the node. The first one has no environment.
#[test]
fn faults_reach_processes_that_left_the_group_of_their_node() {
    let folder = tempfile::tempdir().expect("a folder");
    let daemon =
        |name: &str| format!("setsid sh -c 'echo $$ >new-{name}; mv new-{name} {name}; exec sleep 60'");
    let script = format!("env -i PATH=\"$PATH\" {} & ({} &); wait", daemon("one"), daemon("two"));
    let mut cluster = cluster(folder.path(), &[&script]);
    cluster.start(0).expect("a start");
    let daemons = ["one", "two"].map(|name| {
        let file = folder.path().join("n1").join(name);
        wait_until("the daemon runs", || file.exists());
        let daemon: u32 = fs::read_to_string(file).expect("a file").trim().parse().expect("a number");
        wait_until("it sleeps", || {
            fs::read(format!("/proc/{daemon}/comm")).is_ok_and(|name| name == b"sleep\n")
                && state(daemon) == Some('S')
        });
        daemon
    });
    cluster.pause(&[0]).expect("a pause");
    assert_eq!(daemons.map(state), [Some('T'); 2]);
    cluster.resume(&[0]).expect("a resume");
    let is_limited = |daemon| {
        let limits = fs::read_to_string(format!("/proc/{daemon}/limits")).expect("it runs");
        limits.lines().any(|line| line.starts_with("Max address space") && line.contains(" 0 "))
    };
    cluster.limit_memory(&[0]).expect("a limit");
    assert_eq!(daemons.map(is_limited), [true; 2]);
    cluster.free_memory(&[0]);
    assert_eq!(daemons.map(is_limited), [false; 2]);
    cluster.kill(&[0]).expect("a kill");
    assert!(daemons.iter().all(|&daemon| matches!(state(daemon), None | Some('Z' | 'X'))));
}

#[test]
fn a_quota_counts_the_time_of_a_process_that_starts_later() {
    let folder = tempfile::tempdir().expect("a folder");
    let script = "touch waits; read line <go; sh -c 'while :; do :; done'; exit 1";
    let mut cluster = cluster(folder.path(), &[&format!("mkfifo go; {script}")]);
    cluster.start(0).expect("a start");
    wait_until("the script waits", || folder.path().join("n1/waits").exists());
    cluster.set_quota(&[0], Some(0.05)).expect("a quota");
    fs::write(folder.path().join("n1/go"), "\n").expect("a pipe");
    wait_until("the quota stops it often", || cluster.quotas(&[0])[0].stopped >= 5);
}

#[test]
fn the_program_behind_a_start_script_gets_time_to_end() {
    let folder = tempfile::tempdir().expect("a folder");
    let program = "trap \"read line <go; exit\" TERM; touch runs; while :; do sleep 0.01; done";
    let mut cluster = cluster(folder.path(), &[&format!("mkfifo go; sh -c '{program}'; exit 1")]);
    cluster.start(0).expect("a start");
    wait_until("the program runs", || folder.path().join("n1/runs").exists());
    let script = cluster.ask_to_end(&[0]).expect("a signal")[0];
    wait_until("the script ends", || state(script) == Some('Z'));
    cluster.notice_crashes();
    assert_eq!(cluster.state(0), NodeState::Up);
    fs::write(folder.path().join("n1/go"), "\n").expect("a pipe");
    wait_until("the node ends", || {
        cluster.notice_crashes();
        cluster.state(0) == NodeState::Down
    });
    assert!(cluster.crashes().is_empty());
}

#[test]
fn dropping_a_cluster_kills_its_nodes() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut cluster = cluster(folder.path(), &["trap '' TERM; sleep 60 & wait"]);
    cluster.start(0).expect("a start");
    let processes = cluster.pause(&[0]).expect("a pause");
    drop(cluster);
    assert_eq!(state(processes[0]), None);
}

/// The node always counts as answering. Its first process ends 0.3 s after the fault.
#[test]
fn a_node_that_answers_and_then_ends_just_after_a_lack_of_memory_has_not_crashed() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut cluster =
        cluster(folder.path(), &["[ -e started ] && exec sleep 60; : >started; exec sleep 1.8"]);
    cluster.start(0).expect("a start");
    let schedule = "[[fault]]\nfault = 'memory@n1'\nat = '500ms'\nfor = '1s'\n[end]\nat = '3s'\n";
    scripted::carry_out(&mut cluster, schedule, Duration::from_secs(3));
    assert_eq!((cluster.crashes(), cluster.state(0)), (&[][..], NodeState::Up));
}

/// Carries out `schedule` on `nodes` idle processes; returns the ledger and how many of them run in the end.
fn carry_out(
    nodes: usize,
    schedule: &Schedule,
    limit: Duration,
    leader: Option<usize>,
    mut is_end: impl FnMut(&LedgerLine) -> bool,
) -> (Vec<LedgerLine>, usize) {
    let folder = tempfile::tempdir().expect("a folder");
    let mut cluster = cluster(folder.path(), &vec!["exec sleep 60"; nodes]);
    (0..nodes).for_each(|node| cluster.start(node).expect("a start"));
    let path = folder.path().join("faults.jsonl");
    let ledger = Ledger::create(&path).expect("a ledger");
    let (stop, stopped) = watch::channel(false);
    let mut lines = Vec::new();
    let note = |line: &LedgerLine| {
        lines.push(line.clone());
        if is_end(line) {
            stop.send_replace(true);
        }
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let admin = FixedLeader(leader);
        let mut injector = Injector::new(&mut cluster, &admin, ledger, RunClock::start(), note);
        injector.run(schedule, limit, stopped).await.expect("all is healed");
    });
    let text = fs::read_to_string(&path).expect("a ledger");
    let written: Vec<LedgerLine> =
        text.lines().map(|line| serde_json::from_str(line).expect("a line")).collect();
    assert_eq!(written, lines, "the file has what was reported");
    (lines, (0..cluster.len()).filter(|&node| cluster.state(node) == NodeState::Up).count())
}

fn schedule(seed: u64, faults: &str, interval: Duration, limit: Duration, nodes: usize) -> Schedule {
    Schedule::random(seed, &parse(faults).expect("faults"), interval, limit, nodes).expect("a schedule")
}

#[test]
fn each_fault_is_planned_applied_proven_and_undone() {
    let limit = Duration::from_secs(4);
    let schedule = schedule(5, "kill,pause,partition", Duration::from_millis(500), limit, 5);
    let (lines, running) = carry_out(5, &schedule, limit, Some(3), |_| false);
    assert_eq!(running, 5);
    let with = |wanted: State| -> BTreeSet<u64> {
        lines.iter().filter(|line| line.state == wanted).map(|line| line.id).collect()
    };
    let not_injected = &with(State::Failed) | &with(State::Declined);
    let injected = &(0..schedule.faults.len() as u64).collect() - &not_injected;
    for wanted in [State::Planned, State::Applied, State::Proven, State::Undone] {
        assert_eq!(with(wanted), injected, "{wanted:?}: {lines:#?}");
    }
    assert!(injected.len() >= 3, "{lines:#?}");
    assert!(lines.windows(2).all(|pair| pair[0].time <= pair[1].time));
}

/// Otherwise no fault could hit a cluster in the middle of a transfer or a membership change.
#[test]
fn other_faults_go_on_while_the_cluster_executes_a_command() {
    let limit = Duration::from_secs(2);
    let planned = |id, at_ms, fault| {
        let first = schedule(1, fault, limit, limit, 3).faults.swap_remove(0);
        PlannedFault { id, at_ms, ..first }
    };
    let faults = vec![planned(0, 0, "transfer"), planned(1, 50, "pause=150ms@n2")];
    let schedule = Schedule { faults, end: None };
    let (lines, _) = carry_out(3, &schedule, limit, Some(0), |_| false);
    let states: Vec<(u64, State)> = lines.iter().map(|line| (line.id, line.state)).collect();
    let during = [State::Planned, State::Applied, State::Proven, State::Undone].map(|state| (1, state));
    let after = [State::Applied, State::Proven, State::Undone].map(|state| (0, state));
    assert_eq!(states, [&[(0, State::Planned)], &during[..], &after].concat(), "{lines:#?}");
}

#[test]
fn the_ledger_has_what_reports_need_to_know_about_a_fault() {
    let second = Duration::from_secs(1);
    let schedule = schedule(1, "kill@n1", second, second, 2);
    let (lines, _) = carry_out(2, &schedule, second, None, |_| false);
    assert_eq!((lines[0].state, lines[0].color.as_deref()), (State::Planned, Some("#cc6677")));
    assert!(!lines[0].loses_synced_data && lines[1].color.is_none());
    assert_eq!((&lines[0].nodes, &lines[0].affected), (&vec!["n1".to_owned()], &vec!["n1".to_owned()]));
}

/// The controller may be unable to reach the leader, for example because another fault delays its answers.
#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_fault_that_is_aimed_at_the_leader_never_affects_another_node() {
    let (second, limit) = (Duration::from_secs(1), Duration::from_secs(2));
    let check = |faults: &str| {
        let schedule = schedule(1, faults, second, limit, 3);
        let (lines, _) = carry_out(3, &schedule, limit, None, |_| false);
        assert!(!lines.is_empty() && lines.iter().all(|line| line.state == State::Declined), "{lines:#?}");
        let (lines, _) = carry_out(3, &schedule, limit, Some(1), |line| line.state == State::Proven);
        assert!(lines[0].nodes.contains(&"n2".to_owned()), "{lines:#?}");
    };
    // Each waits a long time for a leader that never comes.
    std::thread::scope(|scope| {
        for faults in ["kill@leader", "pause@leader-and-minority", "partition:isolate@leader"] {
            scope.spawn(move || check(faults));
        }
    });
}

#[test]
fn a_run_that_is_stopped_is_healed_at_once() {
    let hour = Duration::from_secs(3600);
    let mut schedule = schedule(1, "kill@all", hour, hour, 2);
    schedule.faults[0].at_ms = 0;
    let (_, running) = carry_out(2, &schedule, hour, None, |line| line.state == State::Proven);
    assert_eq!(running, 2);
}

#[test]
fn only_what_a_killed_controller_left_is_cleaned() {
    let store = tempfile::tempdir().expect("a folder");
    let sleeper = |controller: &str| {
        let mut command = Command::new("sleep");
        command.arg("60").env("RAFTURE_CONTROLLER", controller).stdin(Stdio::null());
        command.spawn().expect("a process")
    };
    assert!(is_alive(&controller()) && !is_alive("1:0") && !is_alive("nonsense"));
    let (mut orphan, mut child) = (sleeper("1:0"), sleeper(&controller()));
    // The new program has its environment only after exec.
    let environment = |process: u32| fs::read(format!("/proc/{process}/environ")).unwrap_or_default();
    wait_until("the orphan is there", || environment(orphan.id()).windows(4).any(|word| word == b"=1:0"));

    let run = store.path().join("name/run");
    fs::create_dir_all(&run).expect("a folder");
    fs::write(run.join("plan.json"), r#"{"rafture":"0.1.0","controller":"1:0"}"#).expect("a plan");
    let line = r#"{"time":5,"id":0,"state":"applied","kind":"pause","target":"one"}"#;
    fs::write(run.join("faults.jsonl"), format!("{line}\n{}", &line[..20])).expect("a ledger");

    let cleaned = clean(store.path()).expect("a cleaning");
    assert!(cleaned.processes.contains(&format!("sleep ({})", orphan.id())), "{cleaned:?}");
    assert_eq!(cleaned.ledgers, std::slice::from_ref(&run));
    assert!(orphan.wait().is_ok_and(|status| !status.success()));
    assert!(child.try_wait().is_ok_and(|status| status.is_none()), "the child of a living controller lives");
    let ledger = fs::read_to_string(run.join("faults.jsonl")).expect("a ledger");
    assert!(ledger.lines().count() == 2 && ledger.contains("\"undone\""), "{ledger}");
    assert!(clean(store.path()).expect("a second cleaning").ledgers.is_empty());
    child.kill().and_then(|()| child.wait()).expect("it goes");
}
