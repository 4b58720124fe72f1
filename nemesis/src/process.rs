//! One node process. It is started on its host, and ends with this process at the latest.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sched::{CloneFlags, setns};
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::{Signal, killpg};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use nix::unistd::{Pid, getppid};

use crate::clocks::ProcessClocks;
use crate::controller::{CONTROLLER_VARIABLE, controller};
use crate::hosts::{RemoteShell, remote};
pub use crate::node_spec::{DATA, NodeSpec};
use crate::quota::{Quota, QuotaCounts};

/// How many lines of a node's log an error message shows.
const TAIL_LINES: usize = 3;
const TAIL_BYTES: u64 = 1 << 20;
const LINE_CHARACTERS: usize = 300;
/// How long all threads of a process may take to stop or continue after the signal.
const SIGNAL_TIMEOUT: Duration = Duration::from_secs(1);

/// Programs with the SDK of Antithesis write their assertions to the file that this variable names.
const ASSERTIONS_VARIABLE: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";
/// What the names of such files begin with, in the folder of a node.
pub const ASSERTIONS: &str = "assertions-";

/// A running node process.
///
/// An error says that the kernel refused something, or that the process has ended.
#[derive(Debug)]
pub struct Process {
    child: Child,
    log: PathBuf,
    /// The length of the log when the process started.
    log_start: u64,
    /// Its clocks, once a fault has used them.
    clocks: Option<ProcessClocks>,
    quota: Option<Quota>,
    /// It was stopped by a signal, and not continued since.
    is_paused: bool,
    /// The usual limit of its memory, while a fault has lowered it.
    memory_limit: Option<libc::rlimit64>,
    /// Set if the node runs on another machine. Then `child` is its connection.
    shell: Option<RemoteShell>,
}

/// A thread that starts processes. The kernel sends a parent-death signal when the *thread* ends that started the process. So one thread
/// starts all of them, and lives as long as the cluster.
#[derive(Debug)]
pub struct Spawner {
    commands: Sender<(Command, Sender<io::Result<Child>>)>,
}

impl Spawner {
    /// Starts the thread.
    ///
    /// # Errors
    /// When no thread can be started.
    pub fn start() -> io::Result<Spawner> {
        let (commands, inbox) = channel::<(Command, Sender<io::Result<Child>>)>();
        std::thread::Builder::new().name("spawner".into()).spawn(move || {
            for (mut command, reply) in inbox {
                // If the caller is gone, no other code knows the process.
                if let Err(std::sync::mpsc::SendError(Ok(mut child))) = reply.send(command.spawn()) {
                    let _ = child.kill().and_then(|()| child.wait());
                }
            }
        })?;
        Ok(Spawner { commands })
    }

    fn spawn(&self, command: Command) -> io::Result<Child> {
        let (reply, result) = channel();
        let gone = || io::Error::other("the thread that starts processes has ended");
        self.commands.send((command, reply)).map_err(|_| gone())?;
        result.recv().map_err(|_| gone())?
    }
}

impl Process {
    /// Starts a node, in this network namespace or on this machine if there is one. The names of its logs begin with `prefix`.
    ///
    /// # Errors
    /// When its program, folder or namespace cannot be used.
    pub fn start(
        spec: &NodeSpec,
        prefix: &str,
        namespace: Option<OwnedFd>,
        shell: Option<&RemoteShell>,
        spawner: &Spawner,
    ) -> io::Result<Process> {
        let spec = &spec.with_setup();
        let place =
            if spec.runs_in_data && shell.is_none() { spec.folder.join(DATA) } else { spec.folder.clone() };
        fs::create_dir_all(&place)?;
        for (name, text) in &spec.files {
            if shell.is_none() && !place.join(name).exists() {
                fs::write(place.join(name), text)?;
            }
        }
        let path = |name: &str| spec.folder.join(format!("{prefix}{name}"));
        let output = |name| File::options().append(true).create(true).open(path(name));
        // The SDK empties the file when it starts, so each process needs its own.
        let assertions = (1..).map(|number| path(&format!("{ASSERTIONS}{number}.jsonl")));
        let assertions =
            assertions.into_iter().find(|file| !file.exists()).expect("there are enough numbers");
        let mut command = match shell {
            Some(shell) => shell.launch(spec),
            None => {
                let mut command = Command::new(&spec.program);
                command.args(&spec.arguments).env(ASSERTIONS_VARIABLE, assertions);
                command.envs(spec.environment.iter().cloned());
                command
            }
        };
        command
            .env(CONTROLLER_VARIABLE, controller())
            .current_dir(&place)
            .stdin(Stdio::null())
            .stdout(output("stdout.log")?)
            .stderr(output("stderr.log")?)
            .process_group(0);
        let parent = Pid::this();
        // SAFETY: between fork and exec only system calls are made, and nothing is allocated.
        unsafe {
            command.pre_exec(move || {
                set_pdeathsig(Signal::SIGKILL)?;
                // The parent may have died before the signal was set.
                if getppid() != parent {
                    return Err(io::Error::from_raw_os_error(libc::ESRCH));
                }
                match &namespace {
                    Some(namespace) => Ok(setns(namespace.as_fd(), CloneFlags::CLONE_NEWNET)?),
                    None => Ok(()),
                }
            });
        }
        let log = path("stderr.log");
        let log_start = fs::metadata(&log)?.len();
        let child = spawner.spawn(command)?;
        let (clocks, quota, memory_limit, shell) = (None, None, None, shell.cloned());
        Ok(Process { child, log, log_start, clocks, quota, is_paused: false, memory_limit, shell })
    }

    /// Its process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Its clocks.
    pub fn clocks(&mut self) -> io::Result<&mut ProcessClocks> {
        let clocks = match self.clocks.take() {
            Some(clocks) => clocks,
            None => ProcessClocks::of(self.id())?,
        };
        Ok(self.clocks.insert(clocks))
    }

    /// Its clocks if [`Process::clocks`] was called before.
    pub fn used_clocks(&mut self) -> Option<&mut ProcessClocks> {
        self.clocks.as_mut()
    }

    /// Whether its main thread has ended. The process stays until its other threads have left their system calls.
    pub(crate) fn is_ending(&self) -> bool {
        thread_states(self.id()).contains(&'Z')
    }

    /// Whether it was stopped by a signal, and not continued since.
    pub fn is_paused(&self) -> bool {
        self.is_paused
    }

    /// Limits it to `share` of one processor, or removes the limit.
    pub fn set_quota(&mut self, share: Option<f64>) -> io::Result<()> {
        self.quota = None;
        self.quota = share.map(|share| Quota::new(self.group(), share, self.is_paused)).transpose()?;
        Ok(())
    }

    /// How often the limit of its processor time has taken effect; `None` without a limit.
    pub fn quota_counts(&self) -> Option<QuotaCounts> {
        self.quota.as_ref().map(Quota::counts)
    }

    /// Suspends the limit of its processor time, or enforces it again unless the process is paused.
    pub fn suspend_quota(&mut self, is_suspended: bool) {
        if let Some(quota) = &self.quota {
            quota.suspend(is_suspended || self.is_paused);
        }
    }

    /// Makes the kernel refuse further memory to it. Returns the bytes of address space that it has.
    pub fn limit_memory(&mut self) -> io::Result<u64> {
        let process = procfs::process::Process::new(self.id().cast_signed());
        let size = process.and_then(|process| process.statm()).map_err(io::Error::other)?.size;
        let before = set_address_space(self.id(), None)?;
        // It keeps what it has.
        set_address_space(self.id(), Some(libc::rlimit64 { rlim_cur: 0, ..before }))?;
        self.memory_limit.get_or_insert(before);
        Ok(size * procfs::page_size())
    }

    /// Restores the usual limit of its memory.
    pub fn free_memory(&mut self) {
        if let Some(before) = self.memory_limit.take() {
            // It may have ended.
            let _ = set_address_space(self.id(), Some(before));
        }
    }

    /// Its exit status; `None` while it runs. When it has ended, this kills its children.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        // Only look at first: once it is reaped, another process may get the id of its group.
        let look = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT;
        match waitid(Id::Pid(self.group()), look) {
            Ok(WaitStatus::StillAlive) | Err(_) => return None,
            Ok(_) => {}
        }
        self.quota = None;
        // Errors are ignored: all children may have ended.
        let _ = self.signal(Signal::SIGKILL);
        self.child.wait().ok()
    }

    /// Waits for its end after SIGKILL.
    pub fn reap(&mut self) -> io::Result<()> {
        // Once it is reaped, another process may get the id of its group.
        self.quota = None;
        match self.shell {
            Some(_) => remote::reap(&mut self.child),
            None => self.child.wait().map(drop),
        }
    }

    /// Sends a signal to it and its children. It does nothing if they have ended.
    pub fn signal(&mut self, signal: Signal) -> io::Result<()> {
        // Even after an error the signal may have been sent.
        match signal {
            Signal::SIGSTOP => self.is_paused = true,
            Signal::SIGCONT => self.is_paused = false,
            _ => {}
        }
        if let Some(shell) = &self.shell {
            return shell.signal(signal);
        }
        match killpg(self.group(), signal) {
            Err(Errno::ESRCH) => Ok(()),
            result => Ok(result?),
        }
    }

    /// Waits until all of its threads have stopped after SIGSTOP, or continued after SIGCONT. It is an error if they do not.
    pub fn await_stopped(&self, is_stopped: bool) -> io::Result<()> {
        if let Some(shell) = &self.shell {
            return shell.await_stopped(is_stopped);
        }
        let deadline = Instant::now() + SIGNAL_TIMEOUT;
        loop {
            let states = thread_states(self.id());
            if states.is_empty() || states.iter().any(|state| matches!(state, 'Z' | 'X')) {
                return Err(io::Error::other(format!("process {} has ended", self.id())));
            }
            // A thread that waits for a disk (`D`) runs no code of the program, and stops before it would.
            let is_done = |&state: &char| if is_stopped { matches!(state, 'T' | 'D') } else { state != 'T' };
            if states.iter().all(is_done) {
                return Ok(());
            }
            if Instant::now() > deadline {
                let signal = if is_stopped { "SIGSTOP" } else { "SIGCONT" };
                let (id, states) = (self.id(), String::from_iter(states));
                return Err(io::Error::other(format!(
                    "process {id} does not react to {signal}: the states of its threads are {states}"
                )));
            }
            std::thread::sleep(Duration::from_micros(200));
        }
    }

    fn group(&self) -> Pid {
        Pid::from_raw(self.child.id().cast_signed())
    }

    /// The end of its log, as one line for an error message.
    pub fn log_tail(&self) -> String {
        let mut text = Vec::new();
        let read = File::open(&self.log).and_then(|mut log| {
            let from = self.log_start.max(log.metadata()?.len().saturating_sub(TAIL_BYTES));
            log.seek(SeekFrom::Start(from))?;
            log.read_to_end(&mut text)
        });
        if let Err(error) = read {
            return error.to_string();
        }
        end_of_log(&String::from_utf8_lossy(&text))
    }
}

/// The lines that tell why a process ended, as one line: the message of a crash, or else the last lines.
fn end_of_log(log: &str) -> String {
    // The hint after a Rust panic does not help here.
    let is_useful =
        |line: &&str| !line.trim().is_empty() && !line.starts_with("note: run with `RUST_BACKTRACE");
    let lines: Vec<&str> = log.lines().filter(is_useful).collect();
    // Go programs write the stacks of all threads after the message.
    let crash =
        lines.iter().rposition(|line| line.starts_with("panic: ") || line.starts_with("fatal error: "));
    let shown = &lines[crash.unwrap_or(lines.len().saturating_sub(TAIL_LINES))..];
    let cut = |line: &&str| line.chars().take(LINE_CHARACTERS).collect::<String>();
    shown.iter().take(TAIL_LINES).map(cut).collect::<Vec<_>>().join(" / ")
}

/// Returns the limit of a process's address space, and changes it if `to` is given.
fn set_address_space(process: u32, to: Option<libc::rlimit64>) -> io::Result<libc::rlimit64> {
    let mut before = libc::rlimit64 { rlim_cur: 0, rlim_max: 0 };
    let to = to.as_ref().map_or(std::ptr::null(), std::ptr::from_ref);
    // SAFETY: both structures live as long as the call.
    Errno::result(unsafe { libc::prlimit64(process.cast_signed(), libc::RLIMIT_AS, to, &raw mut before) })?;
    Ok(before)
}

/// The states of all threads of a process, as in `/proc`: `R`, `S`, `T`, …
fn thread_states(process: u32) -> Vec<char> {
    let process = procfs::process::Process::new(process.cast_signed());
    let tasks = process.and_then(|process| process.tasks()).into_iter().flatten();
    tasks.filter_map(|task| Some(task.ok()?.stat().ok()?.state)).collect()
}

/// How a process ended, as text.
pub fn describe(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit code {code}"),
        (None, Some(signal)) => format!("signal {signal}"),
        (None, None) => status.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_log_is_the_message_of_a_crash_or_the_last_lines() {
        assert_eq!(end_of_log("one\ntwo\n\nthree\nfour\n"), "two / three / four");
        assert_eq!(end_of_log(""), "");
        let stacks = "goroutine 1 [running]:\nmain.main()\n\tmain.go:7 +0x1d\n".repeat(50);
        let log = format!("started\nfatal error: runtime: out of memory\n\nruntime stack:\n{stacks}");
        assert!(end_of_log(&log).starts_with("fatal error: runtime: out of memory / runtime stack: / "));
    }
}
