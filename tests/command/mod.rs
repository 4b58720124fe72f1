//! Runs the `rafture` binary as a user does.

mod slots;

use std::path::Path;
use std::process::{Command, Output};
use std::thread;

use serde_json::Value;
pub(crate) use skipped_tests::skip;
pub(crate) use slots::{Load, reserve};

/// `rafture` with these arguments, separated by spaces.
pub(crate) fn rafture(arguments: &str) -> Command {
    reserve(Load::Light);
    let mut command = Command::new(env!("CARGO_BIN_EXE_rafture"));
    command.args(arguments.split_whitespace());
    command
}

/// The exit code and the output of a command.
pub(crate) struct Ended {
    pub(crate) code: i32,
    pub(crate) out: String,
    pub(crate) err: String,
}

pub(crate) fn end(command: &mut Command) -> Ended {
    reserve(Load::of(command));
    let Output { status, stdout, stderr } = command.output().expect("the binary runs");
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("text");
    Ended { code: status.code().unwrap_or(-1), out: text(stdout), err: text(stderr) }
}

/// `rafture run` in `store`. If the test does not choose the load, it is low, so that several tests can run at the same time.
/// Built-in nodes have their self-checks, which `--rate` would turn off.
fn run_in(store: &Path, arguments: &[&str]) -> Ended {
    let chooses_load = arguments.iter().any(|argument| ["--rate", "--concurrency"].contains(argument));
    let load: &[&str] = if chooses_load { &[] } else { &["--rate", "200"] };
    let is_built_in = arguments.windows(2).all(|pair| pair[0] != "--system" || pair[1] == "rafture");
    let chooses_checks = arguments.iter().any(|argument| ["--self-checks", "--hosts"].contains(argument));
    let checks: &[&str] = if is_built_in && !chooses_checks { &["--self-checks", "on"] } else { &[] };
    end(rafture("run --json --store").arg(store).args(arguments).args(load).args(checks))
}

/// Makes a run in `store`. Returns its exit code and its results.
pub(crate) fn run(store: &Path, arguments: &str) -> (i32, Value) {
    results(&run_in(store, &arguments.split_whitespace().collect::<Vec<_>>()))
}

/// Like [`run`], or `None` if this machine does not have what the run needs.
pub(crate) fn run_if_possible(store: &Path, arguments: &[&str]) -> Option<(i32, Value)> {
    try_run(store, arguments).inspect_err(|lack| skip(lack)).ok()
}

/// Like [`run`], or what this machine lacks for the run.
pub(crate) fn try_run(store: &Path, arguments: &[&str]) -> Result<(i32, Value), String> {
    let ended = run_in(store, arguments);
    if ended.code == 4 && ended.err.contains("cannot run here") {
        return Err(ended.err);
    }
    Ok(results(&ended))
}

fn results(ended: &Ended) -> (i32, Value) {
    let results = serde_json::from_str(&ended.out);
    (ended.code, results.unwrap_or_else(|error| panic!("{error}: {}{}", ended.out, ended.err)))
}

/// Runs the task for all items at the same time, as far as there are free slots.
pub(crate) fn at_once<T: Sync>(items: &[T], task: impl Fn(&T) + Sync) {
    slots::release();
    // The list of skipped tests has the names of their threads.
    let named = || thread::Builder::new().name(thread::current().name().unwrap_or_default().into());
    // The scope panics if a task does.
    thread::scope(|scope| {
        for item in items {
            named().spawn_scoped(scope, || task(item)).expect("a thread");
        }
    });
}
