//! The server of `tests/server` misbehaves in many ways. No circumstance may give its night a green verdict, or hide the cause.
//! The test of `doctor` on an overloaded machine is here too, because it needs the same load.

mod properties;
mod shards;
mod switches;

use std::fs;
use std::panic::UnwindSafe;
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::command::{Load, at_once, has_python, need, reserve, wait_for};
use crate::descriptions::doctor;
use switches::{Server, Switch, named, words};

/// One switch for each way in which a run learns of a bug.
const KINDS: &str = "rust java python race sanitizer fatal lost-update stale foreign exit signal hang";

/// Only a missed time limit can be the fault of the machine. Then the night is `harness`, and still names the signature.
fn assert_red(server: &Server, code: Option<i32>, bug: &Switch, context: &str) {
    let is_excused =
        bug.is_outage() && code == Some(4) && server.night_file("night.html").contains("liveness/");
    assert!(code == Some(1) || is_excused, "{code:?}: {context}");
}

/// The names of nights and runs have their start time in whole seconds, so two starts in one second cannot be told apart.
fn wait_for_the_next_second() {
    let second = || std::time::UNIX_EPOCH.elapsed().expect("a time").as_secs();
    let before = second();
    wait_for("the next second", || (second() > before).then_some(()));
}

/// A night of one run must have an entry for each of these bugs. A cancelled one is stopped in the middle of that run.
fn check(bugs: &[Switch], accepted: &[Switch], is_cancelled: bool) {
    need!(has_python());
    // A lost update needs two clients that meet at one key, and the first one must wait for the second.
    let needs_pair = bugs.iter().any(|bug| bug.name == "lost-update");
    let timeout = if needs_pair { "operation-timeout = '5s'" } else { "" };
    let length = match (is_cancelled, needs_pair) {
        (true, _) => "time-limit = '5m'\nkeep-going = 'on'",
        (false, true) => "time-limit = '8s'",
        (false, false) => "",
    };
    let server = Server::new(bugs, accepted, &format!("{timeout}\n{length}"));
    let mut night = server.command("campaign night.toml --night a --time-budget 1s");
    let mut child = night.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("a night");
    if is_cancelled {
        wait_for("the bug", || server.join("began").exists().then_some(()));
        [Signal::SIGTERM; 2]
            .into_iter()
            .try_for_each(|signal| kill(Pid::from_raw(child.id().cast_signed()), signal))
            .expect("a process");
    }
    let code = child.wait().expect("an end").code();
    let context = format!("{}: {}", words(bugs, accepted), server.night_file("summary.md"));
    assert_eq!(
        server.new_failures().iter().filter(|one| one.starts_with("crash/")).count(),
        bugs.iter().filter(|bug| bug.signature.starts_with("crash/")).count(),
        "{context}"
    );
    for bug in bugs {
        assert_red(&server, code, bug, &context);
        let signature = if is_cancelled && bug.name == "hang" { "liveness/outage" } else { bug.signature };
        // A run that is stopped cannot wait for a missed write.
        let has = |file: &str| {
            let text = server.night_file(file);
            text.contains(signature)
                || is_cancelled && bug.explains(switches::DOUBTFUL) && text.contains(switches::DOUBTFUL)
        };
        assert!(has("night.html") && has("junit.xml"), "{signature}: {context}");
    }
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn nine_bugs_beside_accepted_ones_get_an_entry_each() {
    let bugs = named("rust java python go race sanitizer assertion fatal lost-update");
    check(&bugs, &named("metrics stale"), false);
}

#[test]
fn a_cancelled_night_reports_the_panic_of_its_current_run() {
    check(&named("rust"), &[], true);
}

#[test]
#[ignore = "second tier: 12 nights"]
fn no_bug_gives_a_green_night_that_is_cancelled() {
    at_once(&named(KINDS), |bug| check(&[*bug], &[], true));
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
    on_a_starved_machine(|| named(KINDS).iter().for_each(|bug| check(&[*bug], &[], false)));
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
        assert!(ended.code == 4 && ended.says("first of them, `start`"), "{ended}");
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
    need!(has_python());
    reserve(Load::Alone);
    let server = Server::new(&[], &[], "time-limit = '2s'");
    let next = |bugs: &str, budget: &str, code: i32, part: &str| {
        server.write("switches", bugs);
        wait_for_the_next_second();
        let ended = server.end(&format!("campaign night.toml --time-budget {budget} --stop-after 1"));
        assert!(ended.code == code && ended.says(part), "{bugs}: {ended}");
    };
    next("start-panic", "1m", 4, "no first entry");
    let logs = fs::read_to_string(server.join("runs/n/latest/nodes/n1/stderr.log"));
    assert!(logs.expect("a log").contains("AssertionError"));
    next("", "25s", 0, "@all` was found");
    next("cache", "2m", 1, "start/cache-on");
    next("start", "1m", 1, "start/cluster");
    next("start-panic", "1m", 1, "crash/assertionerror-no-first-entry");
}
