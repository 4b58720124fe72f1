//! `rafture_tune::measure` with a few real processes: their times are plausible, and nothing is left behind.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use rafture_nemesis::disk::{self, DiskCondition};
use rafture_nemesis::hosts::{Condition, Hosts, Link, NetworkChoice};
use rafture_reports::tune::{FailureKind, Timing};
use rafture_tune::{Measured, TrialPlan, measure};
use rafture_workloads::systems;
use tokio::sync::watch;

use crate::command::{Folder, Load, processes_with, reserve, skip};

const TIMING: Timing = Timing { heartbeat_ms: 50.0, election_timeout_ms: [150.0, 300.0] };
/// For syncs and for scheduling, on a machine that runs other tests but is not overloaded.
const SLACK_MS: f64 = 250.0;

fn nothing(_: u64, _: u64) {}

/// Why trials with this system are not possible here.
fn missing(system: &str) -> Option<String> {
    let on_own_thread =
        std::thread::spawn(|| Hosts::open(NetworkChoice::Netns, 1).err().map(|error| error.to_string()));
    let lack = on_own_thread.join().expect("it does not panic");
    lack.or_else(|| systems::named(system).expect("there is such a system").missing_requirement())
}

fn plan(system: &str, folder: &Path) -> TrialPlan {
    reserve(Load::Heavy);
    TrialPlan {
        system: system.into(),
        nodes: 3,
        timings: vec![TIMING],
        failures: FailureKind::ALL.to_vec(),
        trials: 2,
        steady: Duration::ZERO,
        seed: 1,
        disks: None,
        links: BTreeMap::new(),
        jobs: 1,
        folder: folder.to_owned(),
        program: env!("CARGO_BIN_EXE_rafture").into(),
        pre_vote: None,
        short_logs: 0,
        options: BTreeMap::new(),
        network: NetworkChoice::Auto,
        group: None,
    }
}

/// Measures in a temporary folder, in which nothing may be left.
fn measured(plan: impl Fn(&Path) -> TrialPlan) -> Vec<Measured> {
    let folder = Folder::new();
    let (_keep, stop) = watch::channel(false);
    let found = measure(&plan(folder.path()), &stop, &nothing).expect("it can be measured");
    check_nothing_is_left(folder.path());
    found
}

/// Neither a file nor a process may be left.
fn check_nothing_is_left(folder: &Path) {
    let left: Vec<_> = std::fs::read_dir(folder).expect("a folder").collect();
    assert!(left.is_empty(), "{left:?}");
    assert_eq!(Vec::from_iter(processes_with(folder)), [""; 0]);
}

fn check_trials(system: &str) {
    if let Some(missing) = missing(system) {
        return skip(&missing);
    }
    let found = measured(|folder| plan(system, folder));
    let trials = &found[0].trials;
    assert_eq!(trials.len(), 8, "{:?}", found[0].warnings);
    // The last heartbeat came at most one interval before the failure, and etcd counts in ticks of a heartbeat. One trial may follow a heartbeat
    // that was late.
    let least_ms = TIMING.election_timeout_ms[0] - 2.0 * TIMING.heartbeat_ms;
    let early = trials.iter().filter(|trial| trial.detected_ms.is_some_and(|detected| detected < least_ms));
    assert!(early.count() <= 1, "{trials:?}");
    for trial in trials {
        let [detected, heartbeat, write] =
            [trial.detected_ms, trial.heartbeat_ms, trial.write_ms].map(|time| time.expect("it finished"));
        let timeout_ms = TIMING.election_timeout_ms[1];
        assert!(detected < timeout_ms + SLACK_MS, "{trial:?}");
        // Each election begins within one timeout. Up to two rounds of PreVote can fail without a new term: the other follower
        // still trusts the old leader, or has the longer log.
        let elected_ms = f64::from(trial.elections + 2) * timeout_ms + SLACK_MS;
        assert!(detected <= heartbeat && heartbeat < elected_ms, "{trial:?}");
        // Times of a wall clock are up to a millisecond early. All connections may be busy with earlier writes, for up to 250 ms.
        assert!(write >= detected - 1.0 && write < heartbeat + 250.0 + SLACK_MS, "{trial:?}");
        assert!(trial.elections >= 1 && trial.split_votes < trial.elections, "{trial:?}");
    }
    let of = |failure| trials.iter().filter(move |trial| trial.failure == failure);
    for failure in FailureKind::ALL {
        assert_eq!(of(failure).map(|trial| trial.number).collect::<Vec<_>>(), [0, 1], "{failure:?}");
    }
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn times_are_plausible_for_every_failure_of_our_leader() {
    check_trials("rafture");
}

#[test]
#[ignore = "second tier: another system"]
fn times_are_plausible_for_every_failure_of_an_etcd_leader() {
    check_trials("etcd");
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn slow_disks_make_real_elections_longer() {
    if let Some(missing) = missing("rafture").or_else(disk::missing_requirement) {
        return skip(&missing);
    }
    let slow_sync = Duration::from_millis(20);
    let found = measured(|folder| TrialPlan {
        failures: vec![FailureKind::Kill],
        disks: Some(DiskCondition { slow_sync, ..DiskCondition::default() }),
        ..plan("rafture", folder)
    });
    assert_eq!(found[0].trials.len(), 2, "{:?}", found[0].warnings);
    for trial in &found[0].trials {
        // The candidate syncs its own vote before it asks, and a follower syncs its vote before it answers.
        let took =
            trial.heartbeat_ms.zip(trial.detected_ms).map(|(heartbeat, detected)| heartbeat - detected);
        assert!(took.is_some_and(|took| took >= 40.0), "{trial:?}");
    }
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn false_elections_are_counted_under_every_disturbance() {
    if let Some(missing) = missing("rafture").or_else(disk::missing_requirement) {
        return skip(&missing);
    }
    let found = measured(|folder| TrialPlan {
        timings: vec![Timing { heartbeat_ms: 50.0, election_timeout_ms: [400.0, 800.0] }],
        trials: 0,
        steady: Duration::from_millis(300),
        jobs: 2,
        ..plan("rafture", folder)
    });
    let mut conditions: Vec<&str> = found[0].steady.iter().map(|steady| steady.condition.as_str()).collect();
    conditions.sort_unstable();
    assert_eq!(conditions, ["idle", "jitter", "load", "slow disks"]);
    for steady in &found[0].steady {
        assert!(steady.hours >= 0.3 / 3600.0 && steady.per_hour_interval[1] > 0.0, "{steady:?}");
    }
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_leader_is_replaced_although_two_of_four_followers_have_short_logs() {
    if let Some(missing) = missing("rafture") {
        return skip(&missing);
    }
    let delay = Duration::from_millis(3);
    let found = measured(|folder| TrialPlan {
        nodes: 5,
        timings: vec![Timing { heartbeat_ms: 75.0, election_timeout_ms: [150.0, 300.0] }],
        failures: vec![FailureKind::Kill],
        links: Link::all(5).map(|link| (link, Condition { delay, ..Condition::default() })).collect(),
        pre_vote: Some(false),
        short_logs: 2,
        ..plan("rafture", folder)
    });
    assert_eq!(found[0].trials.len(), 2, "{:?}", found[0].warnings);
    for trial in &found[0].trials {
        // At least the shortest timeout less one heartbeat; then a vote request, its answer and the first heartbeat.
        assert!(trial.heartbeat_ms.is_some_and(|time| time > 75.0 + 9.0), "{trial:?}");
    }
}

#[test]
fn a_stopped_measurement_leaves_nothing_behind() {
    if let Some(missing) = missing("rafture") {
        return skip(&missing);
    }
    let folder = Folder::new();
    let (call, stop) = watch::channel(false);
    let plan = TrialPlan { trials: 1000, ..plan("rafture", folder.path()) };
    // Stops after the first trial, when nodes are running.
    let stop_it = |_, _| {
        call.send_replace(true);
    };
    let error = measure(&plan, &stop, &stop_it).expect_err("it was stopped");
    assert_eq!(error.to_string(), "stopped before it was finished");
    check_nothing_is_left(folder.path());
}

#[test]
fn impossible_plans_are_refused() {
    let folder = std::env::temp_dir();
    let (_keep, stop) = watch::channel(false);
    let refused =
        |plan: TrialPlan| measure(&plan, &stop, &nothing).expect_err("it is impossible").to_string();
    let good = || plan("rafture", &folder);
    assert!(refused(TrialPlan { nodes: 2, ..good() }).contains("--nodes 3"));
    assert!(refused(TrialPlan { jobs: 0, ..good() }).contains("--jobs"));
    assert!(refused(TrialPlan { system: "none".into(), ..good() }).contains("unknown system"));
    let timing = Timing { heartbeat_ms: 200.0, election_timeout_ms: [150.0, 300.0] };
    assert!(refused(TrialPlan { timings: vec![timing], ..good() }).contains("heartbeat"));
    assert!(refused(TrialPlan { folder: "/nowhere".into(), ..good() }).contains("/nowhere"));
}
