//! Cleans up after a killed controller.
//!
//! Most things end with the controller: node processes, and then namespaces, packet filters and mounts. What may be left is a node process
//! that was not killed in time, a link to a deep folder, and a ledger with active faults.
//!
//! The environment of each node process names its controller. So only processes are killed that rafture has started, and whose controller
//! is dead.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use procfs::process::{Process, all_processes};
use serde_json::Value;

pub use crate::controller::{CONTROLLER_VARIABLE, controller, is_alive};
use crate::ledger::{LedgerLine, State};

/// How long a killed process may take to end.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// What was cleaned up.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Cleaned {
    /// Names and ids of the processes that were killed.
    pub processes: Vec<String>,
    /// Runs whose ledger was closed.
    pub ledgers: Vec<PathBuf>,
}

/// Kills node processes whose controller is dead, and closes the ledgers of unfinished runs in `store`.
///
/// # Errors
/// When a process does not end, or a ledger cannot be written.
pub fn clean(store: &Path) -> io::Result<Cleaned> {
    let orphans: Vec<Process> = all_processes()
        .map_err(io::Error::other)?
        .filter_map(|process| process.ok().filter(is_orphan))
        .collect();
    let mut cleaned = Cleaned::default();
    for process in &orphans {
        let name = process.stat().map(|stat| stat.comm).unwrap_or_default();
        cleaned.processes.push(format!("{name} ({})", process.pid));
        // It may have ended by itself meanwhile.
        let _ = kill(Pid::from_raw(process.pid), Signal::SIGKILL);
    }
    let deadline = Instant::now() + KILL_TIMEOUT;
    while let Some(process) = orphans.iter().find(|process| is_orphan(process)) {
        if Instant::now() > deadline {
            return Err(io::Error::other(format!("process {} does not end after SIGKILL", process.pid)));
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    crate::short_path::remove_orphans();
    crate::fixed_path::remove_orphans();
    for run in unfinished_runs(store) {
        if close_ledger(&run.join("faults.jsonl"))? {
            cleaned.ledgers.push(run);
        }
    }
    Ok(cleaned)
}

/// Whether a process is a node whose controller is dead.
fn is_orphan(process: &Process) -> bool {
    // Process ids are valid only within one pid namespace. A controller in a container cannot be found from outside.
    let namespace = |process: &str| fs::read_link(format!("/proc/{process}/ns/pid")).ok();
    if namespace(&process.pid.to_string()) != namespace("self") {
        return false;
    }
    // The environment of other users' processes is not readable, and that of dead processes is empty.
    let environment = process.environ().unwrap_or_default();
    let controller =
        environment.get(OsStr::new(CONTROLLER_VARIABLE)).and_then(|controller| controller.to_str());
    controller.is_some_and(|controller| !is_alive(controller))
}

/// Runs that did not finish, and whose controller is dead.
pub fn unfinished_runs(store: &Path) -> Vec<PathBuf> {
    let folders = |path: &Path| -> Vec<PathBuf> {
        let entries = fs::read_dir(path).into_iter().flatten().flatten();
        // Links such as `latest` lead to runs that are found anyway.
        entries
            .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
            .map(|entry| entry.path())
            .collect()
    };
    folders(store).iter().flat_map(|name| folders(name)).filter(|run| is_unfinished(run)).collect()
}

fn is_unfinished(run: &Path) -> bool {
    // This check is the fastest. A store may have thousands of runs, and nearly all are finished.
    if run.join("results.json").exists() {
        return false;
    }
    let plan = fs::read(run.join("plan.json")).unwrap_or_default();
    let plan: Value = serde_json::from_slice(&plan).unwrap_or_default();
    // Another program can have a `plan.json` too.
    plan["rafture"].is_string() && plan["controller"].as_str().is_some_and(|controller| !is_alive(controller))
}

/// Adds `undone` for every fault that is active according to the ledger, because it ended with its controller. Returns whether there was any.
fn close_ledger(path: &Path) -> io::Result<bool> {
    let Ok(text) = fs::read_to_string(path) else {
        return Ok(false);
    };
    let mut active: BTreeMap<u64, LedgerLine> = BTreeMap::new();
    let mut last_time = 0;
    for line in text.lines().filter_map(|line| serde_json::from_str::<LedgerLine>(line).ok()) {
        last_time = line.time;
        match line.state {
            State::Planned | State::Applied | State::Proven => drop(active.insert(line.id, line)),
            // A fault that could not be proven is active all the same.
            State::Failed => {}
            State::Undone | State::Declined | State::Skipped => drop(active.remove(&line.id)),
        }
    }
    if active.is_empty() {
        return Ok(false);
    }
    let mut file = fs::File::options().append(true).open(path)?;
    // Remove an incomplete last line, so that the next one starts a line of its own.
    file.set_len(text.rfind('\n').map_or(0, |end| end + 1) as u64)?;
    for line in active.into_values() {
        let evidence = Some("cleaned up after its controller died".to_owned());
        let line = LedgerLine { time: last_time, state: State::Undone, evidence, took_us: None, ..line };
        file.write_all(format!("{}\n", serde_json::to_string(&line)?).as_bytes())?;
    }
    Ok(true)
}
