//! A run as a process of its own. Commands that make many runs start them like this, so that a crash of one does not affect the others.
//!
//! A run ends when its parent is killed, see [`prepare_run`].

use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::time::Instant;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::prctl;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getppid};
use rafture_nemesis::hosts::{self, NetworkChoice};
use rafture_reports::Results;

use crate::command_line::quoted;

/// The environment variable with the process id of the parent.
const PARENT_VARIABLE: &str = "RAFTURE_PARENT";
/// It is set for a run that [`RunProcess::is_disposable`].
const DISPOSABLE_VARIABLE: &str = "RAFTURE_DISPOSABLE";
/// It is set for a run that [`RunProcess::is_drawn`].
const DRAWN_VARIABLE: &str = "RAFTURE_DRAWN";
/// How often the parent asks whether a run must stop.
const STOP_INTERVAL_MS: u16 = 100;

/// A subcommand of this program, ready to start.
#[derive(Debug, Clone)]
pub struct RunProcess {
    pub rafture: PathBuf,
    /// `run`, or `sim` for a search.
    pub subcommand: &'static str,
    pub arguments: Vec<String>,
    /// The file for its messages.
    pub log: PathBuf,
    /// The parent would delete the reports of a valid run, so the run need not draw them.
    pub is_disposable: bool,
    /// A night has chosen it, so its crash images get only a share of its CPU time, and are not owed.
    pub is_drawn: bool,
}

impl RunProcess {
    /// Makes the run. Returns its results and how many seconds it took. A run without results has a last message that says why.
    pub fn run(&self) -> io::Result<(Result<Box<Results>, String>, f64)> {
        self.run_until(&|| false)
    }

    /// The same, but the run gets SIGTERM as soon as it `must_stop`. Then it ends early, and is checked like any other.
    pub fn run_until(&self, must_stop: &dyn Fn() -> bool) -> io::Result<(Result<Box<Results>, String>, f64)> {
        let (began, child) = (Instant::now(), self.process()?.spawn()?);
        let mut has_output =
            [PollFd::new(child.stdout.as_ref().expect("it is a pipe").as_fd(), PollFlags::POLLIN)];
        // A run prints nothing before its end.
        while matches!(poll(&mut has_output, STOP_INTERVAL_MS), Ok(0) | Err(Errno::EINTR)) {
            if must_stop() {
                kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGTERM)?;
                break;
            }
        }
        let (ended, seconds) = (child.wait_with_output()?, began.elapsed().as_secs_f64());
        let results = serde_json::from_slice(&ended.stdout);
        Ok((results.map_err(|_| format!("{} ({})", self.last_message(), ended.status)), seconds))
    }

    /// Waits for the process. Returns its output and how many seconds it took.
    pub fn output(&self) -> io::Result<(Output, f64)> {
        let began = Instant::now();
        let ended = self.process()?.spawn()?.wait_with_output()?;
        Ok((ended, began.elapsed().as_secs_f64()))
    }

    /// The process, for a caller that changes its environment or waits for it in another way.
    pub fn process(&self) -> io::Result<Command> {
        let mut command = Command::new(&self.rafture);
        command
            .arg(self.subcommand)
            .arg("--json")
            .args(&self.arguments)
            .env(PARENT_VARIABLE, std::process::id().to_string())
            .envs(self.is_disposable.then_some((DISPOSABLE_VARIABLE, "1")))
            .envs(self.is_drawn.then_some((DRAWN_VARIABLE, "1")))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(File::create(&self.log)?)
            // Ctrl-C must reach the parent only, which waits for its runs.
            .process_group(0);
        Ok(command)
    }

    /// The command that makes the same run by hand.
    pub fn command(&self) -> String {
        let arguments = self
            .arguments
            .iter()
            .filter(|word| !["--label=", "--coverage-setup="].iter().any(|own| word.starts_with(own)));
        let words = [format!("rafture {}", self.subcommand)]
            .into_iter()
            .chain(arguments.map(|argument| quoted(argument)));
        words.collect::<Vec<String>>().join(" ")
    }

    /// The last line of its log that is not empty.
    pub fn last_message(&self) -> String {
        let text = fs::read(&self.log).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        // After a panic, the last lines only say how to see more.
        let mut lines = text.lines().rev().map(str::trim);
        let panic = lines.clone().find(|line| line.contains(" panicked at "));
        let last = panic.or_else(|| lines.find(|line| !line.is_empty())).unwrap_or("no message");
        last.strip_prefix("rafture: ").unwrap_or(last).chars().take(400).collect()
    }
}

/// Whether this process is a run that [`RunProcess::is_disposable`].
pub(super) fn is_disposable() -> bool {
    std::env::var_os(DISPOSABLE_VARIABLE).is_some()
}

/// Whether this process is a run that [`RunProcess::is_drawn`].
pub(super) fn is_drawn() -> bool {
    std::env::var_os(DRAWN_VARIABLE).is_some()
}

/// Prepares this process for a run: gets the privileges for network namespaces, and ends a [`RunProcess`] when its parent ends.
/// Must be called before the process starts threads.
pub fn prepare_run(choice: NetworkChoice) {
    // If it is not allowed, opening the hosts finds another way or reports it.
    let _ = hosts::seek_privilege(choice);
    // The kernel forgets the following request when the privileges change, so it comes second.
    end_with_parent(Signal::SIGKILL);
}

/// If this process is a [`RunProcess`], it gets this signal when its parent ends.
pub fn end_with_parent(signal: Signal) {
    let Some(parent) = std::env::var(PARENT_VARIABLE).ok().and_then(|parent| parent.parse::<i32>().ok())
    else {
        return;
    };
    let _ = prctl::set_pdeathsig(signal);
    // The parent may have ended before the request.
    if getppid().as_raw() != parent {
        std::process::exit(130);
    }
}
