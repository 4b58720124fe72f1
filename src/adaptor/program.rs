//! Starts an adaptor. The built-in node runs in this process, and any other adaptor is a program.

use std::cell::RefCell;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::rc::Rc;
use std::time::{Duration, Instant};

use nix::sched::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use nix::sys::prctl::set_child_subreaper;
use nix::sys::signal::Signal;
use nix::time::{ClockId, clock_getcpuclockid};
use nix::unistd::Pid;
use rafture_adaptor::host::{Host, Nodes};
use rafture_node::rules::{Defect, Rules};
use rafture_simulated_node::adaptor::{BuiltIn, NAME};
use rafture_simulator::{Remote, Subject};
use tempfile::TempDir;
use tokio::sync::watch;

use super::shipped;
use crate::command_line::quoted;
use crate::error::{Error, require};
use crate::interrupt;
use crate::line_program::{Pipes, Process};
use crate::run::process;

/// The longest time for a reply. For the first one, it begins again whenever the program writes to standard error.
const REPLY_TIME: Duration = Duration::from_secs(10);
const FIRST_REPLY_TIME: Duration = Duration::from_secs(20);
/// A thread and its program choose their processor again after this time.
const PIN_TIME: Duration = Duration::from_millis(500);
/// The environment variable with a folder for the files of the program.
const SCRATCH: &str = "RAFTURE_SCRATCH";
const SCRATCH_PREFIX: &str = "rafture-adaptor-";

/// What `--adaptor` names.
pub(crate) struct Adaptor {
    command: String,
    /// The folder of `--lab`.
    pub(super) lab: Option<String>,
    defect: Option<Defect>,
    /// Says when the user has pressed Ctrl-C.
    pub(crate) stop: watch::Receiver<bool>,
    /// Whether its runs go on after that. A search ends its runs, and prints what it has found.
    finishes_runs: bool,
}

/// A running adaptor. Its program and its files are gone when this is dropped.
pub(crate) struct Instance {
    pub(crate) nodes: Box<dyn Nodes>,
    program: Option<(Rc<RefCell<Program>>, TempDir, File)>,
}

/// The process of an adaptor. After it has died, the next run starts a new one.
struct Program {
    line: String,
    scratch: PathBuf,
    process: Process,
    pipes: Pipes,
    pin: Pin,
    /// The first request, which a new process gets too.
    greeting: Option<Vec<u8>>,
    has_died: bool,
    /// The CPU time of the processes that have died.
    earlier: Duration,
    finishes_runs: bool,
}

impl Program {
    fn start(line: String, scratch: PathBuf, finishes_runs: bool) -> io::Result<Program> {
        let mut command = Command::new("sh");
        // Otherwise the order of Python's sets of strings differs from process to process.
        command.args(["-c", &line]).env(SCRATCH, &scratch).env("PYTHONHASHSEED", "0");
        let (process, pipes) = Process::start(command)?;
        let (pin, earlier) = (Pin::new(process.id()), Duration::ZERO);
        Ok(Program {
            line,
            scratch,
            process,
            pipes,
            pin,
            greeting: None,
            has_died: false,
            earlier,
            finishes_runs,
        })
    }

    fn restart(&mut self) -> Result<(), String> {
        self.pin.release();
        let new = Program::start(self.line.clone(), self.scratch.clone(), self.finishes_runs);
        let new = new.map_err(|error| format!("cannot start again: {error}"))?;
        let mut old = std::mem::replace(self, new);
        (self.earlier, self.pipes.stop) = (old.cpu_time(), old.pipes.stop.take());
        self.exchange(&old.greeting.unwrap_or_default()).map(drop)
    }

    fn exchange(&mut self, request: &[u8]) -> Result<String, String> {
        let is_new_run = request.starts_with(br#"{"type":"reset""#);
        if is_new_run {
            if self.has_died {
                self.restart()?;
            }
            self.pipes.stop.take_if(|_| self.finishes_runs);
            self.pipes.forget_errors();
            self.pin.release_if_due();
        }
        let time = if self.greeting.is_some() { REPLY_TIME } else { FIRST_REPLY_TIME };
        self.greeting.get_or_insert_with(|| request.to_vec());
        let reply = self.pipes.ask(request, time).map_err(|(what, words)| what + &words);
        if is_new_run {
            self.pin.hold();
        }
        reply.inspect_err(|what| self.has_died = Remote::is_death(what))
    }

    /// Children that have ended, such as a compiler, do not count.
    fn cpu_time(&self) -> Duration {
        // Only the first thread of each process has a clock by its number.
        let clocks =
            threads(self.process.id()).into_iter().filter_map(|thread| clock_getcpuclockid(thread).ok());
        self.earlier + clocks.filter_map(|clock| clock.now().ok()).map(Duration::from).sum::<Duration>()
    }
}

impl Adaptor {
    pub(crate) fn new(command: &str, defect: Option<Defect>, finishes_runs: bool) -> Result<Adaptor, Error> {
        require(
            !command.trim().is_empty(),
            "`--adaptor` needs a command (hint: --adaptor \"python3 adaptor.py\")",
        )?;
        require(
            defect.is_none() || command == NAME,
            "`--defect` is for the built-in node (hint: leave `--adaptor` out)",
        )?;
        process::end_with_parent(Signal::SIGTERM);
        // Without it, `time` misses the programs that a shell has started.
        let _ = set_child_subreaper(true);
        let stop = interrupt::watch(if finishes_runs {
            "the findings so far are printed"
        } else {
            "the adaptor is stopped"
        })?;
        Ok(Adaptor { command: command.to_owned(), lab: None, defect, stop, finishes_runs })
    }

    /// The flags that name it.
    pub(super) fn flags(&self) -> String {
        if let Some(folder) = &self.lab {
            return format!("--lab {}", quoted(folder));
        }
        let defect = self.defect.map(|defect| format!(" --defect {defect}")).unwrap_or_default();
        format!("--adaptor {}{defect}", quoted(&self.command))
    }

    /// Starts it for this thread. Only the first instance may need to build or install something, so only that one shows its progress.
    pub(crate) fn start(&self, is_first: bool) -> Result<Instance, Error> {
        if self.command == NAME {
            let rules = self.defect.map_or(Rules::ALL, |defect| defect.rules);
            return Ok(Instance { nodes: Box::new(Host::new(BuiltIn::new(rules))), program: None });
        }
        let scratch = scratch()?;
        let lock = File::open(scratch.path())?;
        lock.lock()?;
        let line = shipped::shell_line(&self.command)?;
        let mut program = Program::start(line, scratch.path().to_owned(), self.finishes_runs)?;
        if is_first {
            program.pipes.expect_progress();
        }
        program.pipes.stop = Some(self.stop.clone());
        let program = Rc::new(RefCell::new(program));
        let shared = Rc::clone(&program);
        let remote = Remote::new(Box::new(move |request| shared.borrow_mut().exchange(request)));
        Ok(Instance { nodes: Box::new(remote), program: Some((program, scratch, lock)) })
    }
}

/// A new folder for a program. A file system in memory makes its syncs free. Folders of killed processes are removed first.
fn scratch() -> io::Result<TempDir> {
    let within = |parent: &Path| {
        for entry in fs::read_dir(parent)?.flatten() {
            let name = entry.file_name();
            let owner = name
                .to_str()
                .and_then(|name| name.strip_prefix(SCRATCH_PREFIX)?.split_once('-')?.0.parse::<u32>().ok());
            // Each process keeps its folder locked. Its number alone says nothing in another container.
            let is_free = || File::open(entry.path()).is_ok_and(|folder| folder.try_lock().is_ok());
            if owner.is_some_and(|owner| !Path::new(&format!("/proc/{owner}")).exists()) && is_free() {
                let _ = fs::remove_dir_all(entry.path());
            }
        }
        tempfile::Builder::new()
            .prefix(&format!("{SCRATCH_PREFIX}{}-", std::process::id()))
            .tempdir_in(parent)
    };
    within(Path::new("/dev/shm")).or_else(|_| within(&std::env::temp_dir()))
}

impl Instance {
    pub(crate) fn subject(&mut self) -> Result<Subject, Error> {
        Subject::of(&mut *self.nodes).map_err(super::harness)
    }

    /// The CPU time of this thread and of the program so far.
    pub(super) fn cpu_time(&self) -> Duration {
        let own = ClockId::CLOCK_THREAD_CPUTIME_ID.now().map(Duration::from).unwrap_or_default();
        own + self.program.as_ref().map(|(program, ..)| program.borrow().cpu_time()).unwrap_or_default()
    }
}

/// Keeps a thread and its program on one processor. They never run at the same time, and waking another processor takes several times longer
/// than a step. Now and then the thread is free for one request, so that the kernel can move it to an idle processor.
struct Pin {
    program: Pid,
    allowed: Option<CpuSet>,
    held: Option<(usize, Instant)>,
    is_free: bool,
}

const THIS_THREAD: Pid = Pid::from_raw(0);

impl Pin {
    fn new(program: Pid) -> Pin {
        Pin { program, allowed: sched_getaffinity(THIS_THREAD).ok(), held: None, is_free: true }
    }

    fn release_if_due(&mut self) {
        if self.held.is_some_and(|(_, since)| since.elapsed() > PIN_TIME) {
            self.release();
        }
    }

    /// All of this only makes runs faster, so errors are ignored.
    fn release(&mut self) {
        self.is_free = true;
        self.allowed.iter().for_each(|allowed| _ = sched_setaffinity(THIS_THREAD, allowed));
    }

    fn hold(&mut self) {
        let Some(processor) = std::mem::take(&mut self.is_free).then(sched_getcpu).and_then(Result::ok)
        else {
            return;
        };
        let mut one = CpuSet::new();
        if one.set(processor).is_ok() {
            let has_moved =
                self.held.replace((processor, Instant::now())).is_none_or(|(before, _)| before != processor);
            let others = if has_moved { threads(self.program) } else { Vec::new() };
            others.into_iter().chain([THIS_THREAD]).for_each(|thread| _ = sched_setaffinity(thread, &one));
        }
    }
}

impl Drop for Pin {
    fn drop(&mut self) {
        self.release();
    }
}

/// The threads of a process and of all that descend from it.
fn threads(process: Pid) -> Vec<Pid> {
    let mut all = Vec::new();
    for task in fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten() {
        all.extend(task.file_name().to_string_lossy().parse().map(Pid::from_raw));
        let children = fs::read_to_string(task.path().join("children")).unwrap_or_default();
        all.extend(
            children
                .split_whitespace()
                .filter_map(|child| child.parse().ok())
                .map(Pid::from_raw)
                .flat_map(threads),
        );
    }
    all
}
