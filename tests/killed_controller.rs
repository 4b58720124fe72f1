//! A run does not change the machine. A controller that is killed or interrupted at any time leaves no process, device or mount
//! behind, and its history so far can be checked.

#[expect(dead_code, unused_imports, unused_macros, reason = "the other tests use the rest")]
mod command;
mod machine;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use command::{at_once, end, rafture, skip};
use machine::Machine;
use nix::sys::signal::Signal;
use nix::unistd::Pid;
use rafture_checker::verdict::Verdict;
use rafture_nemesis::ledger::{LedgerLine, State};
use rafture_reports::results::Results;

const PROGRAM: &str = env!("CARGO_BIN_EXE_rafture");
const REPOSITORY: &str = env!("CARGO_MANIFEST_DIR");

/// How often a controller is killed. The environment variable `KILLS` replaces it.
const KILLS: u64 = 20;

/// Every kind of fault, with all shapes that must be undone in a different way.
const ALL: &str = "kill,kill:storm,kill:rolling,pause,partition,partition:clients,delay,loss,duplicate,reorder,corrupt,\
                   bandwidth,reset,clock,cpu,memory,twin,swap-addresses,power-loss,torn-write,slow-disk,io-error,disk-full,\
                   bit-flip,lost-write,misdirected-write,rollback,amnesia,membership,wipe,transfer,snapshot,\
                   crash-point,hold,slow-disk:rare";

/// Faults that need no privilege, and work with proxies.
const PLAIN: &str = "kill,pause,partition,cpu,memory";

/// [`ALL`] if this machine allows them, and otherwise [`PLAIN`].
fn possible_faults(store: &Path) -> &'static str {
    let found = end(rafture("doctor --store").arg(store)).out;
    let works = |name: &str| {
        found
            .lines()
            .find(|line| line.get(4..).is_some_and(|rest| rest.starts_with(name)))
            .expect(name)
            .starts_with("yes")
    };
    let needed = ["network namespaces", "FUSE", "packet path", "connection resets", "ptrace and vDSO"];
    let missing: Vec<&str> = needed.into_iter().filter(|name| !works(name)).collect();
    if missing.is_empty() {
        return ALL;
    }
    skip(&format!("only `{PLAIN}` are injected without {} (hint: see `rafture doctor`)", missing.join(", ")));
    PLAIN
}

/// The ledger of the latest run, as far as it is written.
fn ledger(store: &Path) -> Vec<LedgerLine> {
    let text = fs::read_to_string(store.join("latest/faults.jsonl")).unwrap_or_default();
    text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}

/// The last state of each fault in the ledger of the latest run.
fn states(store: &Path) -> Vec<State> {
    ledger(store)
        .into_iter()
        .map(|line| (line.id, line.state))
        .collect::<BTreeMap<_, _>>()
        .into_values()
        .collect()
}

/// Checks the verdict of the latest run, which has ended with `code`. It is one of `usual`, unless the faults explain another one.
///
/// Some faults take synced data, so the run can be invalid, and the cluster can lose its quorum for good. That outage has the verdict
/// `harness` if a member is still away, or if the machine is overloaded.
fn check_verdict(store: &Path, code: i32, usual: &[Verdict]) {
    let text = fs::read_to_string(store.join("latest/results.json")).expect("results");
    let Results { verdict, reasons, .. } = serde_json::from_str(&text).expect("results");
    assert_eq!(code, i32::from(verdict.exit_code()), "{reasons:?}");
    let is_outage = |reason: &String| {
        reason.contains("may lack a quorum") || reason.contains("the machine was overloaded")
    };
    let is_explained = match verdict {
        Verdict::Invalid => ledger(store).iter().any(|line| line.loses_synced_data),
        Verdict::Harness => reasons.iter().all(is_outage),
        _ => usual.contains(&verdict),
    };
    assert!(is_explained, "{verdict}: {reasons:?}");
}

/// Processes that this controller has started, by their environment.
fn children_of(controller: u32) -> Vec<String> {
    let marker = format!("RAFTURE_CONTROLLER={controller}:");
    let processes = fs::read_dir("/proc").expect("a proc").flatten();
    let is_child = |path: &Path| {
        let environment = fs::read(path.join("environ")).unwrap_or_default();
        environment.split(|&byte| byte == 0).any(|variable| variable.starts_with(marker.as_bytes()))
    };
    processes
        .map(|entry| entry.path())
        .filter(|path| is_child(path))
        .map(|path| path.display().to_string())
        .collect()
}

fn kill_at(store: &Path, moment: Duration, network: &str, faults: &str) {
    let arguments = "run --nodes 3 --time-limit 60s --interval 100ms --rate 500 --seed 9 --store";
    let mut command = rafture(arguments);
    command
        .arg(store)
        .args(["--network", network, "--faults", faults])
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    let mut child = command.spawn().expect("a run");
    let controller = child.id();
    // Kill at this time, whatever the run is doing.
    std::thread::sleep(moment);
    child.kill().and_then(|()| child.wait()).expect("it dies");

    let cleaned = end(rafture("clean --store").arg(store));
    assert_eq!(cleaned.code, 0, "killed at {moment:?}: {}", cleaned.err);
    let deadline = Instant::now() + Duration::from_secs(2);
    while !children_of(controller).is_empty() {
        assert!(Instant::now() < deadline, "killed at {moment:?}: {:?} still run", children_of(controller));
    }
    let history = store.join("latest/history.jsonl");
    // In the first 250 ms, the file of the history can be empty.
    if history.metadata().is_ok_and(|file| file.len() > 0) {
        let checked = end(rafture("check").arg(&history));
        // The faults begin at once, so the kill can come before the first success. Such a history is `vacuous`.
        let has_success = std::fs::read_to_string(&history).expect("a history").contains(r#""type":"ok""#);
        assert_eq!(
            checked.code,
            if has_success { 0 } else { 3 },
            "killed at {moment:?}: {}{}",
            checked.out,
            checked.err
        );
    }
    assert!(!store.join("latest/results.json").exists(), "an unfinished run has results");
}

#[test]
fn a_killed_controller_leaves_nothing_behind() {
    let seed = 20_261_123_u64;
    println!("seed {seed}");
    let store = tempfile::tempdir().expect("a folder");
    let possible = possible_faults(store.path());
    let before = Machine::now();
    let kills = std::env::var("KILLS").map_or(KILLS, |kills| kills.parse().expect("a number"));
    // Two series, each with a store of its own, take half the time.
    at_once(&[0..kills / 2, kills / 2..kills], |series| {
        let store = tempfile::tempdir().expect("a folder");
        for kill in series.clone() {
            // Times during the start, elections and faults. The golden ratio spreads them evenly.
            let share = (seed as f64 * 0.1 + kill as f64 * 0.618_034).fract();
            let network = if kill % 4 == 3 { "proxy" } else { "auto" };
            let faults = if network == "auto" { possible } else { PLAIN };
            kill_at(store.path(), Duration::from_millis((share * 3000.0) as u64), network, faults);
        }
    });
    before.check_unchanged();
}

/// A process that does not belong to a run, and must not be affected.
struct Bystander(std::process::Child);

impl Drop for Bystander {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).expect("it is there");
    }
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_run_with_all_faults_changes_nothing_of_the_machine() {
    let store = tempfile::tempdir().expect("a folder");
    let bystander = Bystander(std::process::Command::new("sleep").arg("600").spawn().expect("a bystander"));
    let before = Machine::now();
    let arguments = "run --nodes 5 --time-limit 18s --interval 300ms --recovery-time 500ms --rate 500 --self-checks on --seed 12 --json --faults";
    let ended = end(rafture(arguments).args([possible_faults(store.path()), "--store"]).arg(store.path()));
    // Among so many faults, one may find no node that it can affect.
    check_verdict(store.path(), ended.code, &[Verdict::Valid, Verdict::Vacuous]);
    before.check_unchanged();
    let status = fs::read_to_string(format!("/proc/{}/status", bystander.0.id())).expect("it is there");
    assert!(status.contains("State:\tS (sleeping)"), "{status}");
}

#[test]
fn an_interrupted_run_heals_all_faults() {
    let store = tempfile::tempdir().expect("a folder");
    let before = Machine::now();
    let mut command = rafture(
        "run --nodes 3 --time-limit 5m --interval 200ms --rate 500 --self-checks on --seed 13 --store",
    );
    command.arg(store.path()).args(["--faults", possible_faults(store.path())]);
    let mut child = command.stdout(Stdio::null()).spawn().expect("a run");
    let controller = Pid::from_raw(child.id().cast_signed());
    let deadline = Instant::now() + Duration::from_secs(120);
    let mut ended = || {
        std::thread::sleep(Duration::from_millis(5));
        if Instant::now() > deadline {
            child.kill().expect("it is there");
        }
        child.try_wait().expect("a child")
    };
    // The interrupt comes after many kinds of faults, and while the newest one is active.
    while !matches!(&states(store.path())[..], all @ [.., State::Proven] if all.len() >= 15) {
        assert_eq!(ended(), None, "the run has injected too few faults");
    }
    nix::sys::signal::kill(controller, Signal::SIGINT).expect("it is there");
    let status = std::iter::repeat_with(ended).flatten().next().expect("it ends");
    check_verdict(store.path(), status.code().expect("no signal has ended it"), &[Verdict::Unknown]);
    let states = states(store.path());
    let is_active = |state: &State| matches!(state, State::Planned | State::Applied | State::Proven);
    assert!(!states.iter().any(is_active), "{states:?}");
    before.check_unchanged();
    assert_eq!(children_of(controller.as_raw().cast_unsigned()), [""; 0]);
}

/// The run with all faults may be invalid, so it cannot show a false positive. This one can.
#[test]
#[ignore = "second tier: a long run"]
fn a_run_with_all_faults_that_keep_synced_data_is_valid() {
    let store = tempfile::tempdir().expect("a folder");
    let lossy = ["bit-flip", "lost-write", "misdirected-write", "rollback", "amnesia"];
    let faults =
        Vec::from_iter(possible_faults(store.path()).split(',').filter(|fault| !lossy.contains(fault)));
    let arguments = "--nodes 5 --time-limit 40s --interval 1s --seed 14 --faults";
    command::Run::plain(&format!("{arguments} {}", faults.join(","))).assert_ends(0, "");
}
