//! A small server misbehaves in twelve ways. No circumstance may give its night a green verdict, or hide the cause.
//! The test of `doctor` on an overloaded machine is here too, because it needs the same load.

use std::fs;
use std::panic::UnwindSafe;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use tempfile::TempDir;

use crate::command::{Load, at_once, end, rafture, reserve};
use crate::descriptions::doctor;
use crate::node::wait_for;
use crate::own_system::has_python;

/// Each with its signature.
const BUGS: [(&str, &str); 12] = [
    ("rust", "crash/unexpected-message-node-rs"),
    ("java", "crash/illegalstateexception-no-term-node-java-run"),
    ("python", "crash/keyerror-no-snapshot-server-py-throw"),
    ("race", "crash/data-race-node-go-tick"),
    ("sanitizer", "crash/threadsanitizer-lock-order-inversion-node-cc-vote"),
    ("fatal", "crash/snapshot-checksum-mismatch"),
    ("cas", "history/lost-update"),
    ("stale", "history/stale-read"),
    ("foreign", "history/phantom-read"),
    ("exit", "crash/nothing-left-to-do"),
    ("signal", "crash/signal-8"),
    ("hang", "liveness/no-recovery"),
];
const KNOWN: &str = "crash/no-such-counter-metrics-rs";

#[derive(Debug, Clone, Copy, PartialEq)]
enum Circumstance {
    Quiet,
    BesideAccepted,
    Starved,
    Cancelled,
}

/// `keys` are those of `[run]`.
fn server(bugs: &str, keys: &str) -> TempDir {
    let folder = crate::night_cases::files("misbehaviour");
    let file = format!(
        "name = 'n'\nexplore = true\nseed = 1\njobs = 2\n[run]\nsystem = 'store.toml'\nfaults = 'none'\nrate = 100\n{keys}"
    );
    write(&folder, "night.toml", &file);
    write(&folder, "bugs", bugs);
    folder
}

fn write(folder: &TempDir, file: &str, text: &str) {
    fs::write(folder.path().join(file), text).expect("a file");
}

fn night(folder: impl AsRef<Path>, flags: &str) -> Command {
    let mut command = rafture(&format!("campaign night.toml {flags}"));
    command.current_dir(folder);
    command
}

fn check(bugs: &[(&str, &str)], circumstance: Circumstance) {
    if !has_python() {
        return;
    }
    let names = Vec::from_iter(bugs.iter().map(|(name, _)| *name)).join(" ");
    // A lost update needs two clients that meet at one key, and the first one must wait for the second.
    let needs_pair = bugs.iter().any(|(name, _)| *name == "cas");
    let timeout = if needs_pair { "operation-timeout = '5s'" } else { "" };
    let length = match circumstance {
        Circumstance::Cancelled => "time-limit = '5m'\nkeep-going = 'on'",
        _ if needs_pair => "time-limit = '8s'",
        _ => "",
    };
    let folder = server(&names, &format!("{timeout}\n{length}"));
    if circumstance == Circumstance::BesideAccepted {
        let (bug, line) =
            if names == "stale" { ("", "") } else { ("stale", "history/stale-read # documented") };
        write(&folder, "bugs", &format!("known {bug} {names}"));
        write(&folder, "known-failures.txt", &format!("{KNOWN} # issue 7\n{line}"));
    }
    let mut child = night(&folder, "--night a --time-budget 1s")
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("a night");
    if circumstance == Circumstance::Cancelled {
        wait_for("the bug", || folder.path().join("began").exists().then_some(()));
        [Signal::SIGTERM; 2]
            .into_iter()
            .try_for_each(|signal| kill(Pid::from_raw(child.id().cast_signed()), signal))
            .expect("a process");
    }
    let code = child.wait().expect("an end").code();
    let read = |file: &str| fs::read_to_string(folder.path().join("runs/n/nights/a").join(file)).expect(file);
    let context = format!("{names}, {circumstance:?}: {}", read("summary.md"));
    let summary: Value = serde_json::from_str(&read("summary.json")).expect("JSON");
    let entries = summary["failures"].as_array().expect("a list").iter().filter(|one| one["status"] == "new");
    let crashes = entries.filter_map(|one| one["signature"].as_str()).filter(|one| one.starts_with("crash/"));
    assert_eq!(
        crashes.count(),
        bugs.iter().filter(|(_, one)| one.starts_with("crash/")).count(),
        "{context}"
    );
    // Only a missed time limit can be the fault of the machine.
    assert!(code == Some(1) || names == "hang" && code == Some(4), "{code:?}: {context}");
    for (bug, signature) in bugs {
        let signature = if (*bug, circumstance) == ("hang", Circumstance::Cancelled) {
            "liveness/outage"
        } else {
            signature
        };
        assert!(
            read("night.html").contains(signature) && read("junit.xml").contains(signature),
            "{signature}: {context}"
        );
    }
}

#[test]
fn seven_bugs_beside_accepted_ones_get_an_entry_each() {
    check(&BUGS[..7], Circumstance::BesideAccepted);
}

#[test]
fn a_cancelled_night_reports_the_panic_of_its_current_run() {
    check(&BUGS[..1], Circumstance::Cancelled);
}

#[test]
#[ignore = "second tier: 36 nights"]
fn no_bug_gives_a_green_night() {
    for circumstance in [Circumstance::Quiet, Circumstance::BesideAccepted, Circumstance::Cancelled] {
        at_once(&BUGS, |bug| check(&[*bug], circumstance));
    }
}

/// Runs `check` beside four busy threads for each CPU.
fn on_a_starved_machine(check: impl FnOnce() + UnwindSafe) {
    reserve(Load::Alone);
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for _ in 0..4 * std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                while !is_over.load(Relaxed) {
                    std::hint::spin_loop();
                }
            });
        }
        let checked = std::panic::catch_unwind(check);
        is_over.store(true, Relaxed);
        assert!(checked.is_ok());
    });
}

#[test]
#[ignore = "second tier: 12 nights, and all CPUs"]
fn no_bug_gives_a_green_night_on_a_starved_machine() {
    on_a_starved_machine(|| BUGS.iter().for_each(|bug| check(&[*bug], Circumstance::Starved)));
}

#[test]
#[ignore = "second tier: all CPUs"]
fn the_doctor_names_a_starved_machine_but_does_not_excuse_nodes_that_spin() {
    // Its nodes always want a CPU, and never serve.
    const SPINS: &str = r#"
        client = "resp"
        node.command = ["sh", "-c", "while :; do :; done", "{client}", "{peer}", "{members}", "{folder}"]
        start.timeout = "4s"
    "#;
    let said = || {
        let ended = doctor(SPINS)?;
        assert!(
            ended.code == 4 && ended.out.contains("first of them, `start`"),
            "{}{}",
            ended.out,
            ended.err
        );
        Some(ended.out)
    };
    reserve(Load::Alone);
    let Some(alone) = said() else { return };
    assert!(!alone.contains("wait for a CPU"), "{alone}");
    on_a_starved_machine(|| {
        let starved = said().expect("it has run here before");
        assert!(starved.contains("the machine was overloaded"), "{starved}");
    });
}

#[test]
#[ignore = "second tier: several nights"]
fn a_start_that_has_worked_before_must_work_again() {
    if !has_python() {
        return;
    }
    reserve(Load::Alone);
    let folder = server("", "time-limit = '2s'");
    let next = |bugs: &str, budget: &str, code: i32, part: &str| {
        write(&folder, "bugs", bugs);
        // Nights are ordered by the second of their start.
        let second = || std::time::UNIX_EPOCH.elapsed().expect("a time").as_secs();
        let before = second();
        wait_for("the next second", || (second() > before).then_some(()));
        let ended = end(&mut night(&folder, &format!("--time-budget {budget} --stop-after 1")));
        assert!(ended.code == code && ended.out.contains(part), "{bugs}: {}{}", ended.err, ended.out);
    };
    next("start-panic", "1m", 4, "no first entry");
    let logs = fs::read_to_string(folder.path().join("runs/n/latest/nodes/n1/stderr.log"));
    assert!(logs.expect("a log").contains("AssertionError"));
    next("", "25s", 0, "@all` was found");
    next("cache", "2m", 1, "start/cache-on");
    next("start", "1m", 1, "start/cluster");
    next("start-panic", "1m", 1, "crash/assertionerror-no-first-entry");
}
