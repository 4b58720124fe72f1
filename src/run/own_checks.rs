//! Checks that the owner of a system brings along: the programs in the folder of `--checks`. Their names say when they run, as in
//! Antithesis:
//!
//! | name | when |
//! |---|---|
//! | `anytime_*` | again and again, also while faults are active |
//! | `eventually_*` | once, when all faults are healed and the clients have stopped |
//! | `finally_*` | the same, after all others |
//!
//! A check ends with 0 if everything is right, and with 1 if not. The last line that it writes is the reason. Any other end says that the
//! check itself did not work.

use std::cell::RefCell;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use rafture_nemesis::clean::{CONTROLLER_VARIABLE, controller};
use rafture_nemesis::clock::RunClock;
use rafture_workloads::systems::Layout;
use serde::{Deserialize, Serialize};
use tokio::process::Command;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::error::Error;

const ANYTIME: &str = "anytime_";
/// What runs at the end, in this order.
const LAST: [&str; 2] = ["eventually_", "finally_"];
/// The time between two rounds of the checks that run at any time.
const INTERVAL: Duration = Duration::from_millis(500);
/// How long one check may take.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The addresses of the nodes, for the checks: `n1=10.0.0.1:2379,n2=…`.
const NODES_VARIABLE: &str = "RAFTURE_NODES";
/// Everything that the checks have written, in the folder of the run.
const LOG: &str = "checks.log";

/// The checks of a run.
#[derive(Debug)]
pub(super) struct OwnChecks {
    programs: Vec<PathBuf>,
    nodes: String,
    log: PathBuf,
    clock: RunClock,
    ended: RefCell<Vec<Ended>>,
}

/// A check that has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Ended {
    pub(super) name: String,
    pub(super) at_ns: u64,
    pub(super) finding: Finding,
}

/// What a check has found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Finding {
    Right,
    /// Why the system is wrong.
    Wrong(String),
    /// Why the check did not work.
    Broken(String),
}

/// The checks in a folder, sorted by name.
pub(super) fn programs(folder: &Path) -> Result<Vec<PathBuf>, Error> {
    let hint = " (hint: --checks FOLDER)";
    let entries = fs::read_dir(folder);
    let entries = entries.map_err(|source| Error::UnreadableFile(folder.to_owned(), source, hint))?;
    let is_check = |file: &PathBuf| is_program(file) && has_prefix(file);
    let mut programs: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).filter(is_check).collect();
    programs.sort();
    match programs.is_empty() {
        false => Ok(programs),
        true => Err(Error::Argument(format!(
            "`{}` has no checks (hint: executables with names that begin with `anytime_`, `eventually_` or `finally_`)",
            folder.display()
        ))),
    }
}

/// Warns of the files in a folder of checks that look like programs, and are not run. Antithesis does not run `helper_*` either.
pub(super) fn warn_of_others(folder: &Path) -> Result<(), Error> {
    let checks = programs(folder)?;
    let mut files: Vec<PathBuf> = fs::read_dir(folder)?.flatten().map(|entry| entry.path()).collect();
    files.sort();
    for file in files.iter().filter(|file| !checks.contains(file) && !name(file).starts_with("helper_")) {
        let hint = if is_program(file) {
            "only `anytime_*`, `eventually_*` and `finally_*` are"
        } else if has_prefix(file) {
            "make it executable"
        } else {
            continue;
        };
        tracing::warn!("`{}` is not run (hint: {hint})", file.display());
    }
    Ok(())
}

fn is_program(file: &Path) -> bool {
    file.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
}

fn has_prefix(file: &Path) -> bool {
    LAST.iter().chain([&ANYTIME]).any(|prefix| name(file).starts_with(prefix))
}

fn name(file: &Path) -> String {
    file.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

impl OwnChecks {
    /// The checks in `folder`, if there is one, for a run in `run`.
    pub(super) fn new(
        folder: Option<&Path>,
        run: &Path,
        layout: &Layout,
        clock: RunClock,
    ) -> Result<OwnChecks, Error> {
        let mut programs = folder.map(programs).transpose()?.unwrap_or_default();
        for program in &mut programs {
            *program = rafture_workloads::systems::absolute(program)?;
        }
        let nodes = layout.nodes.iter().map(|node| format!("{}={}", node.name, node.client));
        let nodes = nodes.collect::<Vec<_>>().join(",");
        Ok(OwnChecks { programs, nodes, log: run.join(LOG), clock, ended: RefCell::default() })
    }

    fn named<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a Path> {
        self.programs.iter().map(PathBuf::as_path).filter(move |program| name(program).starts_with(prefix))
    }

    /// Runs the checks for any time again and again, until `halt` is true because one found something. Never ends.
    pub(super) async fn run_at_any_time(&self, halt: Option<&watch::Sender<bool>>) {
        while halt.is_none_or(|halt| !*halt.borrow()) && self.named(ANYTIME).next().is_some() {
            for program in self.named(ANYTIME) {
                if matches!(self.run(program).await, Finding::Wrong(_))
                    && let Some(halt) = halt
                {
                    halt.send_replace(true);
                }
            }
            sleep(INTERVAL).await;
        }
        std::future::pending::<()>().await;
    }

    /// Runs the checks for the end.
    pub(super) async fn run_last(&self) {
        for program in LAST.iter().flat_map(|prefix| self.named(prefix)) {
            self.run(program).await;
        }
    }

    /// All checks that have ended, and one entry for each that never did. In a run that was cut short, some had no chance to run.
    pub(super) fn ended(self, is_cut_short: bool) -> Vec<Ended> {
        let mut all = self.ended.into_inner();
        for program in self.programs.iter().filter(|_| !is_cut_short) {
            let name = name(program);
            if !all.iter().any(|ended| ended.name == name) {
                let finding = Finding::Broken("it never came to an end".into());
                all.push(Ended { name, at_ns: self.clock.now(), finding });
            }
        }
        all
    }

    async fn run(&self, program: &Path) -> Finding {
        let finding = match timeout(TIMEOUT, self.start(program)).await {
            Ok(Ok((status, last_line))) => match status.code() {
                Some(0) => Finding::Right,
                Some(1) => Finding::Wrong(last_line),
                _ => Finding::Broken(format!("{status}: {last_line}")),
            },
            Ok(Err(error)) => Finding::Broken(error.to_string()),
            Err(_) => Finding::Broken(format!("it did not end within {TIMEOUT:?}")),
        };
        let ended = Ended { name: name(program), at_ns: self.clock.now(), finding: finding.clone() };
        self.ended.borrow_mut().push(ended);
        finding
    }

    /// Returns how a check ended, and the last line that it wrote.
    async fn start(&self, program: &Path) -> std::io::Result<(ExitStatus, String)> {
        let mut command = Command::new(program);
        command.env(NODES_VARIABLE, &self.nodes).env(CONTROLLER_VARIABLE, controller());
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let child = command.process_group(0).kill_on_drop(true).spawn()?;
        let _group = Group(child.id().map(|id| Pid::from_raw(id.cast_signed())));
        let output = child.wait_with_output().await?;
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let mut log = File::options().create(true).append(true).open(&self.log)?;
        let seconds = self.clock.now() as f64 / 1e9;
        writeln!(log, "[{seconds:.3} s] {}: {}\n{}", name(program), output.status, text.trim_end())?;
        let last_line = text.lines().rev().find(|line| !line.trim().is_empty());
        Ok((output.status, last_line.unwrap_or("it wrote no reason").trim().to_owned()))
    }
}

/// The processes that a check has started. They are killed when it is over.
struct Group(Option<Pid>);

impl Drop for Group {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            // Most checks leave no process.
            let _ = killpg(group, Signal::SIGKILL);
        }
    }
}
