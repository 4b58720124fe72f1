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
//! check itself did not work, and so does the report of a runtime about an uncaught error.

use std::cell::RefCell;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::LazyLock;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use rafture_nemesis::clean::{CONTROLLER_VARIABLE, controller};
use rafture_nemesis::clock::RunClock;
use rafture_workloads::systems::Layout;
use regex::Regex;
use serde::{Deserialize, Serialize};
use tokio::process::Command;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::error::Error;

const ANYTIME: &str = "anytime_";
/// What runs at the end, in this order.
const LAST: [&str; 2] = ["eventually_", "finally_"];
/// What checks call or import.
const HELPER: &str = "helper_";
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
    pub(super) finding: CheckExit,
}

/// What a check has found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum CheckExit {
    Right,
    /// Why the system is wrong.
    Wrong(String),
    /// Why the check did not work.
    Broken(String),
}

/// The checks in a folder, sorted by name. It is an error if the folder has a file that looks like a check, and would not run.
pub(super) fn programs(folder: &Path) -> Result<Vec<PathBuf>, Error> {
    let mut programs = Vec::new();
    for file in files(folder)? {
        let has_check =
            |folder| Ok::<_, Error>(files(folder)?.iter().any(|one| has_prefix(one) && is_program(one)));
        let hint = match (has_prefix(&file), is_program(&file)) {
            (true, true) => {
                programs.push(file);
                continue;
            }
            _ if file.is_dir() && !name(&file).starts_with(HELPER) && has_check(&file)? => {
                "move its checks into the folder of `--checks`"
            }
            (true, false) if !file.is_dir() => "`chmod +x` makes it executable",
            (false, true) if is_misspelled(&file) => {
                "begin its name with `anytime_`, `eventually_` or `finally_`"
            }
            _ => continue,
        };
        return Err(Error::Argument(format!("`{}` would not be run (hint: {hint})", file.display())));
    }
    match programs.is_empty() {
        false => Ok(programs),
        true => Err(Error::Argument(format!(
            "`{}` has no checks (hint: executables with names that begin with `anytime_`, `eventually_` or `finally_`)",
            folder.display()
        ))),
    }
}

/// Warns of the programs in a folder of checks that are not run, such as the drivers of Antithesis.
pub(super) fn warn_of_others(folder: &Path) -> Result<(), Error> {
    for file in files(folder)?
        .iter()
        .filter(|file| is_program(file) && !has_prefix(file) && !name(file).starts_with(HELPER))
    {
        tracing::warn!(
            "`{}` is not run (hint: only `anytime_*`, `eventually_*` and `finally_*` are)",
            file.display()
        );
    }
    Ok(())
}

fn files(folder: &Path) -> Result<Vec<PathBuf>, Error> {
    let unreadable = |source| Error::UnreadableFile(folder.to_owned(), source, " (hint: --checks FOLDER)");
    let entries = fs::read_dir(folder).map_err(unreadable)?;
    let mut files =
        entries.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>, _>>().map_err(unreadable)?;
    files.sort();
    Ok(files)
}

/// The line that says why a check has broken, if this standard error has one. Most runtimes exit with 1 after an uncaught error, just as a
/// check does that has found a violation. A failed assertion is such a finding.
fn breakdown(errors: &str) -> Option<&str> {
    static REPORT: LazyLock<Regex> = LazyLock::new(|| {
        let python = r#"^\s*File ".*", line \d+"#;
        let node_or_java = r"^\s+at \S.*(:\d+\)?|\))( \{)?$";
        let ruby = r":\d+:in [`']";
        let go = r"^goroutine \d+ \[";
        Regex::new(&format!("(?m){python}|{node_or_java}|{ruby}|{go}")).expect("a pattern")
    });
    static CAUSE: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"(?m)^(Exception in thread |panic: |[\w.]*(Error|Exception)\b).*|^.*\([\w:]+\)$")
            .expect("a pattern")
    });
    static NOT_STARTED: LazyLock<Regex> = LazyLock::new(|| {
        let shell = r"^\S+: (line )?\d+: .*: (command not found|not found|unbound variable)$";
        let java = r"^Error: (Could not find or load main class|Unable to access jarfile).*";
        let others = r"^\S+: No module named .*|^\S+\.go:\d+:\d+: .*";
        Regex::new(&format!("(?m){shell}|{java}|{others}")).expect("a pattern")
    });
    if REPORT.is_match(errors) {
        let is_assertion = errors.contains("AssertionError") || errors.contains("AssertionFailedError");
        let cause = CAUSE.find_iter(errors).last().map(|found| found.as_str());
        return cause.or(errors.trim_end().lines().last()).filter(|_| !is_assertion);
    }
    NOT_STARTED.find(errors).map(|found| found.as_str())
}

fn is_program(file: &Path) -> bool {
    file.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
}

fn has_prefix(file: &Path) -> bool {
    LAST.iter().chain([&ANYTIME]).any(|prefix| name(file).starts_with(prefix))
}

fn is_misspelled(file: &Path) -> bool {
    let name = name(file).to_lowercase();
    let is_near = |word: &str| {
        LAST.iter()
            .chain([&ANYTIME])
            .any(|prefix| strsim::levenshtein(word, prefix.trim_end_matches('_')) <= 2)
    };
    !name.starts_with(HELPER) && name.split(|letter: char| !letter.is_alphabetic()).any(is_near)
}

pub(super) fn name(file: &Path) -> String {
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
                if matches!(self.run(program).await, CheckExit::Wrong(_))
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
                let finding = CheckExit::Broken("it never came to an end".into());
                all.push(Ended { name, at_ns: self.clock.now(), finding });
            }
        }
        all
    }

    async fn run(&self, program: &Path) -> CheckExit {
        let finding = match timeout(TIMEOUT, self.start(program)).await {
            Ok(Ok(finding)) => finding,
            Ok(Err(error)) => CheckExit::Broken(error.to_string()),
            Err(_) => CheckExit::Broken(format!("it did not end within {TIMEOUT:?}")),
        };
        let ended = Ended { name: name(program), at_ns: self.clock.now(), finding: finding.clone() };
        self.ended.borrow_mut().push(ended);
        finding
    }

    async fn start(&self, program: &Path) -> std::io::Result<CheckExit> {
        let mut command = Command::new(program);
        command.env(NODES_VARIABLE, &self.nodes).env(CONTROLLER_VARIABLE, controller());
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let child = command.process_group(0).kill_on_drop(true).spawn()?;
        let _group = Group(child.id().map(|id| Pid::from_raw(id.cast_signed())));
        let output = child.wait_with_output().await?;
        let errors = String::from_utf8_lossy(&output.stderr);
        let text = format!("{}{errors}", String::from_utf8_lossy(&output.stdout));
        let mut log = File::options().create(true).append(true).open(&self.log)?;
        let seconds = self.clock.now() as f64 / 1e9;
        writeln!(log, "[{seconds:.3} s] {}: {}\n{}", name(program), output.status, text.trim_end())?;
        let last_line = text.lines().rev().find(|line| !line.trim().is_empty());
        let last_line = last_line.unwrap_or("it wrote no reason").trim();
        Ok(match (output.status.code(), breakdown(&errors)) {
            (Some(0), _) => CheckExit::Right,
            (Some(1), None) => CheckExit::Wrong(last_line.into()),
            (_, cause) => CheckExit::Broken(format!("{}: {}", output.status, cause.unwrap_or(last_line))),
        })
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_uncaught_error_is_no_finding_unless_it_is_an_assertion() {
        let python = "Traceback (most recent call last):\n  File \"c.py\", line 2, in <module>\n    a()\n";
        for (errors, cause) in [
            (format!("{python}ModuleNotFoundError: No module named 'a'\n"), Some("ModuleNotFoundError")),
            (format!("{python}urllib.error.URLError: <urlopen error>\n"), Some("urllib.error.URLError")),
            ("  File \"c.py\", line 1\n    if\nSyntaxError: invalid syntax\n".into(), Some("SyntaxError")),
            (
                "Error: Cannot find module 'pg'\n    at Module._load (node:a:9:1) {\n}\n\nNode.js v20\n"
                    .into(),
                Some("Error: Cannot"),
            ),
            (
                "Exception in thread \"main\" java.net.ConnectException\n\tat C.main(C.java:3)\n".into(),
                Some("Exception in"),
            ),
            ("c.rb:1:in `require': cannot load such file -- pg (LoadError)\n".into(), Some("c.rb:1")),
            ("./c.sh: line 3: jq: command not found\nthe sum is not 100\n".into(), Some("./c.sh: line 3")),
            (format!("{python}AssertionError: 7 is not 8\n"), None),
            ("Error: the key `a`: not found\n".into(), None),
            ("  at n1 the sum is 7\n".into(), None),
            (String::new(), None),
        ] {
            let found = breakdown(&errors);
            assert_eq!(found.map(|line| &line[..cause.map_or(0, str::len)]), cause, "{errors}");
        }
    }

    #[test]
    fn a_file_that_looks_like_a_check_runs_or_is_refused() {
        for (name, mode, expected) in [
            ("anytime_b", 0o755, Some(2)),
            ("helper_b", 0o755, Some(1)),
            ("parallel_driver_b", 0o755, Some(1)),
            ("README.md", 0o644, Some(1)),
            ("lib/b", 0o755, Some(1)),
            ("finally_b", 0o644, None),
            ("finaly_b", 0o755, None),
            ("01-Eventually-b.py", 0o755, None),
            ("common.sh", 0o755, Some(1)),
            ("more/finally_b", 0o755, None),
        ] {
            let folder = tempfile::tempdir().expect("a folder");
            for (file, mode) in [(folder.path().join("finally_a"), 0o755), (folder.path().join(name), mode)] {
                fs::create_dir_all(file.parent().expect("a folder")).expect("a folder");
                fs::write(&file, "").expect("a file");
                fs::set_permissions(&file, PermissionsExt::from_mode(mode)).expect("a mode");
            }
            assert_eq!(programs(folder.path()).ok().map(|all| all.len()), expected, "{name}");
        }
    }
}
