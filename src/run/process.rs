//! A run as a process of its own. Commands that make many runs start them like this, so that a crash of one does not affect the others.
//!
//! A run ends when its parent is killed, see [`prepare_run`].

use std::fs::{self, File};
use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

use nix::sys::prctl;
use nix::sys::signal::Signal;
use nix::unistd::getppid;
use rafture_nemesis::hosts::{self, NetworkChoice};
use rafture_reports::Results;

use crate::command_line::quoted;

/// The environment variable with the process id of the parent.
const PARENT_VARIABLE: &str = "RAFTURE_PARENT";

#[derive(Debug, Clone)]
pub(crate) struct RunProcess {
    pub(crate) rafture: PathBuf,
    /// The arguments of `rafture run`.
    pub(crate) arguments: Vec<String>,
    /// The file for its messages.
    pub(crate) log: PathBuf,
}

impl RunProcess {
    /// Makes the run. Returns its results and how many seconds it took. A run without results has a last message that says why.
    pub(crate) fn run(&self) -> io::Result<(Result<Box<Results>, String>, f64)> {
        let began = Instant::now();
        let ended = Command::new(&self.rafture)
            .arg("run")
            .arg("--json")
            .args(&self.arguments)
            .env(PARENT_VARIABLE, std::process::id().to_string())
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(File::create(&self.log)?)
            // Ctrl-C must reach the parent only, which waits for its runs.
            .process_group(0)
            .spawn()?
            .wait_with_output()?;
        let results = serde_json::from_slice(&ended.stdout)
            .map_err(|_| format!("{} ({})", last_message(&self.log), ended.status));
        Ok((results, began.elapsed().as_secs_f64()))
    }

    /// The command that makes the same run by hand.
    pub(crate) fn command(&self) -> String {
        let arguments = self.arguments.iter().filter(|argument| !argument.starts_with("--label="));
        let words = ["rafture run".to_owned()].into_iter().chain(arguments.map(|argument| quoted(argument)));
        words.collect::<Vec<String>>().join(" ")
    }
}

/// The last line of a log that is not empty.
fn last_message(log: &Path) -> String {
    let text = fs::read(log).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    // After a panic, the last lines only say how to see more.
    let mut lines = text.lines().rev().map(str::trim);
    let panic = lines.clone().find(|line| line.contains(" panicked at "));
    let last = panic.or_else(|| lines.find(|line| !line.is_empty())).unwrap_or("no message");
    last.strip_prefix("rafture: ").unwrap_or(last).chars().take(400).collect()
}

/// Prepares this process for a run: gets the privileges for network namespaces, and ends a [`RunProcess`] when its parent ends.
/// Must be called before the process starts threads.
pub(crate) fn prepare_run(choice: NetworkChoice) {
    // If it is not allowed, opening the hosts finds another way or reports it.
    let _ = hosts::seek_privilege(choice);
    // The kernel forgets the following request when the privileges change, so it comes second.
    let Some(parent) = std::env::var(PARENT_VARIABLE).ok().and_then(|parent| parent.parse::<i32>().ok())
    else {
        return;
    };
    let _ = prctl::set_pdeathsig(Signal::SIGKILL);
    // The parent may have ended before the request.
    if getppid().as_raw() != parent {
        std::process::exit(130);
    }
}
