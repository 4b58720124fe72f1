//! The counters of one node from a start to its end. Its command may be any script, so its processes show what kind of server it is.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use nix::sys::signal::Signal;
use rafture_nemesis::counters::{Counters, Processes};

use crate::go::exit::Exit;
use crate::go::memory::{COUNTERS, GoProcess, META};
use crate::jvm::agent::{Agent, Probes};
use crate::program::{Program, mapped_files};
use crate::tool::entries;
use crate::{go, llvm, locked};

/// What the processes of some lives have run.
#[derive(Debug, Default)]
pub(crate) struct Seen {
    /// The headers of each executable and library. `None` for another file.
    pub(crate) programs: BTreeMap<PathBuf, Option<Program>>,
    pub(crate) executables: BTreeSet<PathBuf>,
    /// Those of Go that have counters.
    pub(crate) go: BTreeSet<PathBuf>,
    /// Those of Go that were started without [`go::VARIABLE`].
    pub(crate) go_without_variable: BTreeSet<PathBuf>,
    /// Those of LLVM whose counters are a mapped file.
    pub(crate) llvm: BTreeSet<PathBuf>,
    pub(crate) has_jvm: bool,
}

#[derive(Debug)]
pub(crate) struct Life {
    /// Go and the JVM write here.
    folder: PathBuf,
    environment: Vec<(OsString, OsString)>,
    seen: Arc<Mutex<Seen>>,
    /// It is not in `state`, because a reading of memory can hold that lock for as long as a disk hangs.
    has_agent: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// `None` before the start and after the end.
    processes: Option<Processes>,
    go: BTreeMap<u32, Go>,
    /// The JVMs, which need no further look.
    jvms: BTreeSet<u32>,
    has_llvm: bool,
    listener: Option<TcpListener>,
    agents: Vec<Arc<Agent>>,
    is_paused: bool,
    is_killed: bool,
}

#[derive(Debug)]
struct Go {
    process: Arc<GoProcess>,
    /// It was saved when it could no longer run.
    is_final: bool,
    exit: Option<Exit>,
}

/// What an ended life leaves beside its files.
pub(crate) struct Remains {
    pub(crate) probes: Option<Probes>,
    pub(crate) is_go: bool,
    pub(crate) is_complete: bool,
}

impl Life {
    pub(crate) fn new(
        folder: PathBuf,
        environment: Vec<(OsString, OsString)>,
        listener: Option<TcpListener>,
        seen: Arc<Mutex<Seen>>,
    ) -> Life {
        let state = Mutex::new(State { listener, ..State::default() });
        Life { folder, environment, seen, has_agent: false.into(), state }
    }

    /// Finds the processes with counters. A `thorough` look also finds further ones, and saves what a panic of Go would lose.
    pub(crate) fn look(&self, is_thorough: bool) {
        let state = &mut *locked(&self.state);
        let is_known = !state.go.is_empty() || !state.jvms.is_empty() || state.has_llvm;
        let processes = state.processes.as_mut().filter(|_| is_thorough || !is_known);
        let Some(living) = processes.map(Processes::living) else { return };
        self.examine(state, &living);
        state.go.values().for_each(|go| _ = go.process.save(&self.folder));
        if living.is_empty() {
            (state.processes, state.listener) = (None, None);
        }
    }

    fn examine(&self, state: &mut State, processes: &[u32]) {
        while let Some(Ok((stream, _))) = state.listener.as_ref().map(TcpListener::accept) {
            state.agents.extend(Agent::start(stream));
            self.has_agent.store(true, Relaxed);
        }
        for &id in processes {
            if state.go.contains_key(&id) || state.jvms.contains(&id) {
                continue;
            }
            let Ok(executable) = fs::read_link(format!("/proc/{id}/exe")) else { continue };
            locked(&self.seen).executables.insert(executable.clone());
            if let Some(program) = self.program(&executable).filter(|program| program.go_variables.is_some())
            {
                if let Some(process) = GoProcess::find(id, &program, &self.folder) {
                    state.go.insert(id, Go { process: process.into(), is_final: false, exit: None });
                    locked(&self.seen).go.insert(executable);
                } else if lacks_variable(id, go::VARIABLE) {
                    locked(&self.seen).go_without_variable.insert(executable);
                }
                continue;
            }
            let files = Vec::from_iter(mapped_files(id).into_iter().map(|(_, file)| file));
            if files.iter().any(|file| file.ends_with("libjvm.so")) {
                state.jvms.insert(id);
                locked(&self.seen).has_jvm = true;
            } else if files.iter().any(|file| file.to_string_lossy().ends_with(llvm::ENDING)) {
                // Other mapped files can be on a disk that hangs.
                let is_code = |file: &PathBuf| *file == executable || file.to_string_lossy().contains(".so");
                let has_counters =
                    |file: &PathBuf| self.program(file).is_some_and(|one| one.has_llvm_counters);
                let found = Vec::from_iter(files.into_iter().filter(is_code).filter(has_counters));
                state.has_llvm = true;
                locked(&self.seen).llvm.extend(found);
            }
        }
    }

    fn program(&self, file: &Path) -> Option<Program> {
        locked(&self.seen).programs.entry(file.to_owned()).or_insert_with(|| Program::read(file)).clone()
    }

    /// Call it when all processes have ended.
    pub(crate) fn finish(&self) -> Remains {
        let state = &mut *locked(&self.state);
        self.examine(state, &[]);
        let has = |start| entries(&self.folder).iter().any(|(name, _)| name.starts_with(start));
        // A process can panic before the first look.
        let mut is_complete = (has(COUNTERS) || !has(META))
            && state.go.values().all(|go| {
                go.exit.as_ref().is_some_and(Exit::is_saved)
                    || go.is_final
                    || go.process.has_exited(&self.folder)
            });
        let mut probes = None::<Probes>;
        for (more, is_whole) in state.agents.iter().map(|agent| agent.finish()) {
            probes.get_or_insert_default().add(more);
            is_complete &= is_whole;
        }
        Remains { probes, is_go: has(META), is_complete }
    }
}

fn lacks_variable(process: u32, name: &str) -> bool {
    let is_it = |entry: &[u8]| entry.strip_prefix(name.as_bytes()).is_some_and(|rest| rest.starts_with(b"="));
    // A process that has just ended has an empty environment, and no executable.
    fs::read(format!("/proc/{process}/environ")).is_ok_and(|all| !all.split(|&byte| byte == 0).any(is_it))
        && fs::read_link(format!("/proc/{process}/exe")).is_ok()
}

impl Counters for Life {
    fn environment(&self) -> Vec<(OsString, OsString)> {
        self.environment.clone()
    }

    fn follow(&self, processes: Processes) {
        locked(&self.state).processes = Some(processes);
    }

    fn must_run(&self) -> bool {
        // An agent may be waiting to be accepted.
        self.has_agent.load(Relaxed) || self.state.try_lock().is_ok_and(|state| state.listener.is_some())
    }

    fn save(&self, processes: &[u32], signal: Signal) {
        let mut state = locked(&self.state);
        if state.is_killed {
            return;
        }
        let was_paused = state.is_paused;
        match signal {
            Signal::SIGKILL => state.is_killed = true,
            Signal::SIGSTOP => state.is_paused = true,
            Signal::SIGCONT => state.is_paused = false,
            _ => {}
        }
        self.examine(&mut state, processes);
        for Go { process, is_final, exit } in state.go.values_mut() {
            match signal {
                Signal::SIGKILL => *is_final = process.save(&self.folder).is_some(),
                Signal::SIGTERM if exit.is_none() => {
                    *exit = Exit::follow(Arc::clone(process), self.folder.clone());
                }
                _ => {}
            }
        }
        // An answer may take until the JVM continues, which needs the lock.
        let agents = state.agents.clone();
        drop(state);
        for agent in agents {
            // A paused JVM cannot answer, and was asked before its pause.
            if !was_paused && matches!(signal, Signal::SIGKILL | Signal::SIGSTOP) {
                agent.save();
            } else if signal == Signal::SIGCONT {
                agent.outdate();
            }
        }
    }
}
