//! The process of a node. It is started on its host, and ends with this process at the latest. What is done to it is done to its whole
//! family: the program behind a start script, workers, and daemons.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sched::{CloneFlags, setns};
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::Signal;
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use nix::unistd::{Pid, getppid};

use crate::clocks::ProcessClocks;
use crate::controller::{CONTROLLER_VARIABLE, controller};
use crate::core_dumps::{self, CORE};
use crate::counters::Counters;
use crate::family::{Ancestry, Family, MARK_VARIABLE};
use crate::hosts::{RemoteShell, names, remote};
use crate::logs::last_words::{self, LastWords};
use crate::node_spec::END_OF_SETUP;
pub use crate::node_spec::{ASSERTIONS, DATA, NodeSpec, TRACE};
use crate::quota::{Quota, QuotaCounts};

/// How long processes may take to end after SIGKILL. One that waits for a disk ends only when the disk answers.
const KILL_TIMEOUT: Duration = Duration::from_secs(60);
/// How long all threads of a process may take to stop or continue after the signal.
const SIGNAL_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a process that has begun to end may take until its state shows that.
const EXIT_TIMEOUT: Duration = Duration::from_millis(500);

/// Programs with the SDK of Antithesis write their assertions to the file that this variable names.
const ASSERTIONS_VARIABLE: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";

/// A running node process.
///
/// An error says that the kernel refused something, or that the process has ended.
#[derive(Debug)]
pub struct Process {
    child: Child,
    family: Family,
    /// The port on which the node serves clients, if that is known.
    pub(crate) port: Option<u16>,
    /// Its standard error and its standard output, each with its length when the process started.
    logs: [(PathBuf, u64); 2],
    /// It got SIGTERM. A start script ends at once then, and its program needs time.
    is_asked_to_end: bool,
    /// Its server goes into the background. So it runs as long as any process of its family does, and nobody learns its exit status.
    pub(crate) is_daemon: bool,
    /// Where it may leave a core dump.
    dump_folder: Option<PathBuf>,
    /// Its clocks, once a fault has used them.
    clocks: Option<ProcessClocks>,
    quota: Option<Quota>,
    /// It was stopped by a signal, and not continued since.
    is_paused: bool,
    /// The usual limit of its memory, while a fault has lowered it.
    memory_limit: Option<libc::rlimit64>,
    /// Set if the node runs on another machine. Then `child` is its connection.
    shell: Option<RemoteShell>,
    /// Set if line coverage is collected.
    pub(crate) counters: Option<Arc<dyn Counters>>,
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
        Spawner::start_with(|| ()).map(|(spawner, ())| spawner)
    }

    /// Starts the thread, which calls `prepare` first. Processes inherit what that does to the thread.
    pub(crate) fn start_with<T: Send + 'static>(prepare: fn() -> T) -> io::Result<(Spawner, T)> {
        let (commands, inbox) = channel::<(Command, Sender<io::Result<Child>>)>();
        let (prepared, result) = channel();
        std::thread::Builder::new().name("spawner".into()).spawn(move || {
            // The caller waits for it.
            let _ = prepared.send(prepare());
            for (mut command, reply) in inbox {
                // If the caller is gone, no other code knows the process.
                if let Err(std::sync::mpsc::SendError(Ok(mut child))) = reply.send(command.spawn()) {
                    let _ = child.kill().and_then(|()| child.wait());
                }
            }
        })?;
        Ok((Spawner { commands }, result.recv().map_err(io::Error::other)?))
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
        Process::start_on(spec, prefix, namespace, false, shell, spawner)
    }

    /// The same. With `is_named`, the node's name is its host name.
    pub(crate) fn start_on(
        spec: &NodeSpec,
        prefix: &str,
        namespace: Option<OwnedFd>,
        is_named: bool,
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
            Some(shell) => {
                // It takes the number, until the file from there is fetched.
                File::create(&assertions)?;
                let there = Path::new(shell.folder()).join(assertions.file_name().unwrap_or_default());
                shell.launch(spec, (ASSERTIONS_VARIABLE.into(), there.into()))
            }
            None => {
                let mut command = Command::new(&spec.program);
                command.args(&spec.arguments).env(ASSERTIONS_VARIABLE, assertions);
                command.envs(spec.environment.iter().cloned());
                command
            }
        };
        let host = is_named.then(|| names::host_named(&spec.name).map(Arc::new)).transpose()?;
        let mut ancestry = Ancestry::new();
        ancestry.host.clone_from(&host);
        // One dump is kept for each node. Only the programs of users run in their data.
        let may_dump = spec.runs_in_data
            && shell.is_none()
            && prefix.is_empty()
            && core_dumps::are_possible()
            && !spec.folder.join(CORE).exists()
            && !core_dumps::note(&spec.folder).exists();
        command
            .env(CONTROLLER_VARIABLE, controller())
            .env(MARK_VARIABLE, &ancestry.mark)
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
                if may_dump {
                    core_dumps::allow()?;
                }
                if let Some(host) = &host {
                    setns(host.as_fd(), CloneFlags::CLONE_NEWUTS)?;
                }
                match &namespace {
                    Some(namespace) => Ok(setns(namespace.as_fd(), CloneFlags::CLONE_NEWNET)?),
                    None => Ok(()),
                }
            });
        }
        let log = |name| fs::metadata(path(name)).map(|file| (path(name), file.len()));
        let logs = [log("stderr.log")?, log("stdout.log")?];
        let child = spawner.spawn(command)?;
        Ok(Process {
            family: Family::new(child.id(), ancestry),
            child,
            port: None,
            logs,
            is_asked_to_end: false,
            is_daemon: false,
            dump_folder: may_dump.then_some(place),
            clocks: None,
            quota: None,
            is_paused: false,
            memory_limit: None,
            shell: shell.cloned(),
            counters: None,
        })
    }

    /// Its process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// The process that stands for the node.
    pub(crate) fn main_id(&self) -> u32 {
        let mut others = self.family.members().into_iter().filter(|&id| self.is_daemon && id != self.id());
        others.next_back().unwrap_or(self.id())
    }

    /// Its family, as far as it is known.
    pub(crate) fn family(&self) -> &Family {
        &self.family
    }

    /// Its family and its counters, if it has any.
    pub(crate) fn with_counters(&self) -> Option<(&Family, &Arc<dyn Counters>)> {
        Some((&self.family, self.counters.as_ref()?))
    }

    /// Looks for new processes of its family.
    pub(crate) fn refresh(&mut self) {
        self.family.refresh();
    }

    /// The process that serves, and how many others run programs of the node.
    pub(crate) fn server(&mut self) -> (u32, usize) {
        self.family.refresh();
        (self.family.server(self.port).unwrap_or(self.id()), self.family.programs().len().saturating_sub(1))
    }

    /// Whether a process of its family listens for clients.
    pub(crate) fn listens(&mut self) -> bool {
        self.family.refresh();
        self.port.is_some_and(|port| self.family.listens(port))
    }

    /// The clocks of its family. Readings are those of the process that serves.
    pub fn clocks(&mut self) -> io::Result<&mut ProcessClocks> {
        let (server, _) = self.server();
        let mut programs = self.family.programs();
        programs.sort_by_key(|&process| process != server);
        let mut clocks = match self.clocks.take() {
            Some(clocks) => clocks,
            None => ProcessClocks::of(server)?,
        };
        clocks.follow(programs);
        Ok(self.clocks.insert(clocks))
    }

    /// Its clocks if [`Process::clocks`] was called before.
    pub(crate) fn used_clocks(&mut self) -> Option<&mut ProcessClocks> {
        self.clocks.as_mut()
    }

    /// Its clocks if they may be wrong, with the processes that its family has now.
    pub(crate) fn changed_clocks(&mut self) -> Option<&mut ProcessClocks> {
        let clocks = self.clocks.as_mut().filter(|clocks| clocks.is_changed())?;
        self.family.refresh();
        clocks.follow(self.family.programs());
        Some(clocks)
    }

    /// Whether the main thread of one of its processes has ended. A process stays until its other threads have left their system calls.
    pub(crate) fn is_ending(&self) -> bool {
        let has_ended = |process: u32| thread_states(process).contains(&'Z');
        has_ended(self.main_id())
            || self.is_daemon && thread_states(self.main_id()).is_empty()
            || self.family.members().into_iter().any(has_ended)
    }

    pub(crate) fn wants_cpu(&self) -> bool {
        self.family.members().into_iter().any(|process| thread_states(process).contains(&'R'))
    }

    /// Calls `act`. Returns `None` if the call fails and the process is ending. Another fault or a bug can end a process at any time.
    pub(crate) fn unless_ended<T>(
        &mut self,
        act: impl FnOnce(&mut Process) -> io::Result<T>,
    ) -> io::Result<Option<T>> {
        let error = match act(self) {
            Ok(result) => return Ok(Some(result)),
            Err(error) => error,
        };
        // The kernel takes the memory of a process before its state shows the end.
        let deadline = Instant::now() + EXIT_TIMEOUT;
        while !self.is_ending() {
            if Instant::now() > deadline {
                return Err(error);
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        Ok(None)
    }

    /// Whether it was stopped by a signal, and not continued since.
    pub fn is_paused(&self) -> bool {
        self.is_paused
    }

    /// Limits it to `share` of one processor, or removes the limit.
    pub fn set_quota(&mut self, share: Option<f64>) -> io::Result<()> {
        self.quota = None;
        self.quota = share.map(|share| Quota::of(self.family.clone(), share, self.is_paused)).transpose()?;
        Ok(())
    }

    /// How often the limit of its processor time has taken effect; `None` without a limit.
    pub(crate) fn quota_counts(&self) -> Option<QuotaCounts> {
        self.quota.as_ref().map(Quota::counts)
    }

    /// Suspends the limit of its processor time, or enforces it again unless the process is paused.
    pub(crate) fn suspend_quota(&mut self, is_suspended: bool) {
        if let Some(quota) = &self.quota {
            quota.suspend(is_suspended || self.is_paused);
        }
    }

    /// Sets `RLIMIT_AS` of its family, so that no process gets further memory. New processes inherit that. Returns the bytes of address
    /// space of the process that serves.
    pub fn limit_memory(&mut self) -> io::Result<u64> {
        let (server, _) = self.server();
        let process = procfs::process::Process::new(server.cast_signed());
        let size = process.and_then(|process| process.statm()).map_err(io::Error::other)?.size;
        self.memory_limit.get_or_insert(set_address_space(server, None)?);
        for process in self.family.programs() {
            // It keeps what it has.
            let limited = set_address_space(process, None).and_then(|before| {
                set_address_space(process, Some(libc::rlimit64 { rlim_cur: 0, ..before }))
            });
            // The others may have ended.
            if process == server {
                limited?;
            }
        }
        Ok(size * procfs::page_size())
    }

    /// Restores the usual limit of its memory.
    pub fn free_memory(&mut self) {
        let Some(usual) = self.memory_limit.take() else {
            return;
        };
        // Twice, because a process may start another one just before its own limit is restored.
        for _ in 0..2 {
            self.family.refresh();
            for process in self.family.members() {
                if let Ok(limit @ libc::rlimit64 { rlim_cur: 0, rlim_max }) = set_address_space(process, None)
                {
                    let rlim_cur = usual.rlim_cur.min(rlim_max);
                    // It may have ended.
                    let _ = set_address_space(process, Some(libc::rlimit64 { rlim_cur, ..limit }));
                }
            }
        }
    }

    /// Its exit status; `None` while it runs. When it has ended, this kills its family. After SIGTERM, it runs until they have ended.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.ended_unless(|_| false)
    }

    /// The same. If its first process has ended with success and others run on, `has_detached` says whether they are the server.
    pub(crate) fn ended_unless(
        &mut self,
        has_detached: impl FnOnce(&mut Process) -> bool,
    ) -> Option<ExitStatus> {
        if self.dump_folder.is_some() {
            core_dumps::await_written(self.family.members());
        }
        // Only look at first: once it is reaped, another process may get the id of its group.
        let look = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT;
        let is_success = match waitid(Id::Pid(Pid::from_raw(self.id().cast_signed())), look) {
            Ok(WaitStatus::StillAlive) | Err(_) => return None,
            Ok(status) => matches!(status, WaitStatus::Exited(_, 0)),
        };
        // A daemon forks twice, and a look at `/proc` can miss both the parent and the child.
        let has_survivors = (0..3).any(|_| self.family.refresh() || !self.family.members().is_empty());
        self.is_daemon =
            is_success && (self.is_daemon || has_survivors && !self.is_asked_to_end && has_detached(self));
        if has_survivors && (self.is_asked_to_end || self.is_daemon) {
            return None;
        }
        self.quota = None;
        // Errors are ignored: the node has ended in any case.
        let _ = self.signal(Signal::SIGKILL).and_then(|()| self.await_family_end());
        self.child.wait().ok()
    }

    /// Takes the core dumps of a process that has ended out of the node's data. One is kept for the node with this folder, if that is given.
    pub(crate) fn take_dumps(&self, mut node: Option<&Path>) {
        for dump in self.dump_folder.iter().flat_map(|folder| core_dumps::find(folder)) {
            // A fault of the disk can prevent both. The crash counts all the same.
            let _ = node.take().map(|node| core_dumps::keep(&dump, node));
            let _ = fs::remove_file(dump);
        }
    }

    /// Waits for the end of its family after SIGKILL.
    pub(crate) fn reap(&mut self) -> io::Result<()> {
        // Once it is reaped, another process may get the id of its group.
        self.quota = None;
        match self.shell {
            Some(_) => remote::reap(&mut self.child),
            None => self.await_family_end().and_then(|()| self.child.wait().map(drop)),
        }
    }

    /// Until then, a process may hold the port of the node, or write to its disk.
    fn await_family_end(&mut self) -> io::Result<()> {
        let deadline = Instant::now() + KILL_TIMEOUT;
        loop {
            if self.family.refresh() {
                self.family.signal(Signal::SIGKILL)?;
            }
            // The caller waits for the first process.
            let Some(left) = self.family.members().into_iter().find(|&process| process != self.id()) else {
                return Ok(());
            };
            if Instant::now() > deadline {
                return Err(io::Error::other(format!("process {left} does not end after SIGKILL")));
            }
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Sends a signal to it and its family. It does nothing if they have ended.
    pub fn signal(&mut self, signal: Signal) -> io::Result<()> {
        self.family.refresh();
        self.signal_known(signal)
    }

    /// Like [`Process::signal`], but faster, because it does not look for new processes first.
    pub(crate) fn signal_known(&mut self, signal: Signal) -> io::Result<()> {
        // Even after an error the signal may have been sent.
        match signal {
            Signal::SIGSTOP => self.is_paused = true,
            Signal::SIGCONT => self.is_paused = false,
            Signal::SIGTERM => self.is_asked_to_end = true,
            _ => {}
        }
        match &self.shell {
            Some(shell) => shell.signal(signal),
            None => self.family.signal(signal),
        }
    }

    /// Waits until all threads of its family have stopped after SIGSTOP, or continued after SIGCONT. It is an error if they do not.
    pub(crate) fn await_stopped(&self, is_stopped: bool) -> io::Result<()> {
        if let Some(shell) = &self.shell {
            return shell.await_stopped(is_stopped);
        }
        let signal = if is_stopped { Signal::SIGSTOP } else { Signal::SIGCONT };
        let (mut family, deadline) = (self.family.clone(), Instant::now() + SIGNAL_TIMEOUT);
        loop {
            // A process that has just continued may end. The cluster notices that later.
            let first = thread_states(self.main_id());
            if is_stopped && (first.is_empty() || first.iter().any(|state| matches!(state, 'Z' | 'X'))) {
                return Err(io::Error::other(format!("process {} has ended", self.id())));
            }
            // A thread that waits for a disk (`D`) runs no code of the program, and stops before it would.
            let is_done = |state: &char| {
                if is_stopped { matches!(state, 'T' | 'D' | 'Z' | 'X') } else { *state != 'T' }
            };
            let mut states = family.members().into_iter().map(|process| (process, thread_states(process)));
            match states.find(|(_, states)| !states.iter().all(is_done)) {
                // A process may have started another one just before it stopped.
                None if is_stopped && family.refresh() => family.signal(signal)?,
                None => return Ok(()),
                Some((id, states)) if Instant::now() > deadline => {
                    let states = String::from_iter(states);
                    return Err(io::Error::other(format!(
                        "process {id} does not react to {signal}: the states of its threads are {states}"
                    )));
                }
                Some((id, states)) => {
                    if is_stopped && states.contains(&'D') {
                        stop_each_thread(id);
                    }
                    std::thread::sleep(Duration::from_micros(200));
                }
            }
        }
    }

    /// The lines of its logs that tell why it ended, as one line: the message of a crash, or else the last lines.
    pub fn log_tail(&self) -> String {
        self.last_words().lines
    }

    /// Whether it is still the shell that takes the steps before the program.
    pub(crate) fn is_in_setup(&self) -> bool {
        let line = fs::read_to_string(format!("/proc/{}/cmdline", self.id())).unwrap_or_default();
        line.starts_with("sh\0") && line.contains(END_OF_SETUP)
    }

    pub(crate) fn last_words(&self) -> LastWords {
        match self.logs.each_ref().map(|(path, start)| last_words::tail(path, *start)) {
            [Ok(errors), output] => last_words::read(&errors, &output.unwrap_or_default()),
            [Err(error), _] => LastWords { lines: error.to_string(), ..LastWords::default() },
        }
    }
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

/// The kernel gives the signal of a process to one thread, which stops the others. A thread in `vfork` or in a slow sync cannot do that.
fn stop_each_thread(process: u32) {
    let tasks = procfs::process::Process::new(process.cast_signed()).and_then(|process| process.tasks());
    for task in tasks.into_iter().flatten().flatten() {
        // SAFETY: the call has no pointers. It fails without effect if the thread has ended.
        unsafe { libc::syscall(libc::SYS_tgkill, task.pid, task.tid, libc::SIGSTOP) };
    }
}

/// How a process ended, as text.
pub fn describe(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit code {code}"),
        (None, Some(signal)) => format!("signal {signal}"),
        (None, None) => status.to_string(),
    }
}
