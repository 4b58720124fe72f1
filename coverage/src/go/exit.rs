//! Saves the counters of a Go process at its very end. Go writes none if a signal ends it, and many servers end their shutdown like that.
//!
//! With ptrace, a thread stops while it exits, and the memory of its process is still there. Only a node that gets SIGTERM is traced,
//! because the faults `pause` and `clock` do not work with a tracer.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use nix::sys::ptrace::{self, Event, Options};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

use super::memory::GoProcess;

const TIMEOUT: Duration = Duration::from_secs(1);

/// Its tracer sends one message when it has saved the counters.
#[derive(Debug)]
pub(crate) struct Exit(Receiver<()>);

impl Exit {
    /// From now on, the end of the process saves its counters in `folder`. `None` if it cannot be traced.
    pub(crate) fn follow(process: Arc<GoProcess>, folder: PathBuf) -> Option<Exit> {
        // The parent waits for the first thread. The second one is the monitor of Go's runtime: it never ends, and runs no code of the user.
        let second = fs::read_dir(format!("/proc/{}/task", process.id)).ok()?.nth(1)?.ok()?;
        let thread = Pid::from_raw(second.file_name().to_str()?.parse().ok()?);
        let (done, steps) = channel();
        // The kernel lets the thread go when its tracer ends.
        let tracer = move || {
            ptrace::seize(thread, Options::PTRACE_O_TRACEEXIT).ok()?;
            done.send(()).ok()?;
            await_exit(thread)?;
            process.save(&folder)?;
            done.send(()).ok()
        };
        std::thread::Builder::new().name("exit".into()).spawn(tracer).ok()?;
        steps.recv().ok().map(|()| Exit(steps))
    }

    /// Call it once, after the end of the process.
    pub(crate) fn is_saved(&self) -> bool {
        self.0.recv_timeout(TIMEOUT).is_ok()
    }
}

/// Lets a traced thread run until it stops at its exit.
fn await_exit(thread: Pid) -> Option<()> {
    loop {
        let signal = match waitpid(thread, Some(WaitPidFlag::__WALL)) {
            Ok(WaitStatus::PtraceEvent(_, _, event)) if event == Event::PTRACE_EVENT_EXIT as i32 => {
                return Some(());
            }
            Ok(WaitStatus::Stopped(_, signal)) => Some(signal),
            Ok(WaitStatus::PtraceEvent(..)) => None,
            _ => return None,
        };
        // It fails if the thread is being killed, which the next wait reports.
        let _ = ptrace::cont(thread, signal);
    }
}
