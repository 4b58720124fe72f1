//! The first process of a machine. It prepares the machine, waits for a request, starts the program that carries it out, and hands over the
//! folder with the results.

use std::fs::{self, File, Permissions};
use std::io::{self, Cursor, ErrorKind, PipeReader, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::{sleep, yield_now};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::kmod::{ModuleInitFlags, finit_module};
use nix::libc;
use nix::mount::{MsFlags, mount};
use nix::pty::{Winsize, openpty};
use nix::sys::reboot::{RebootMode, reboot};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::time::{ClockId, clock_gettime};
use nix::unistd::Pid;

use crate::disturbance::Disturbance;
use crate::mailbox::{INPUT, Mailbox, Number, OUTPUT};

/// The file with the request.
pub const REQUEST: &str = "/run/request";
/// The folder that becomes the answer.
pub const ANSWER: &str = "/run/answer";
/// The folder of the kernel modules, in the order in which they are loaded.
pub(crate) const MODULES: &str = "/modules";

/// The device with the shared memory.
const MAILBOX: &str = "/sys/bus/pci/devices/0000:00:02.0/resource2";
/// What every Linux machine has: the kind of a file system, and where it is mounted.
const MOUNTS: [(&str, &str); 5] = [
    ("proc", "/proc"),
    ("sysfs", "/sys"),
    ("devtmpfs", "/dev"),
    ("devpts", "/dev/pts"),
    ("tmpfs", "/dev/shm"),
];
/// How often the machine looks for a request, and for the end of its program.
pub(crate) const INTERVAL: Duration = Duration::from_millis(10);
/// The shell for people who look into the machine, in a session with a terminal.
const SHELL: [&str; 5] = ["setsid", "--ctty", "--wait", "bash", "--norc"];
/// How long what the shell has printed may be on its way.
const LAST_OUTPUT: Duration = Duration::from_millis(100);
const SCREEN: Winsize = Winsize { ws_row: 50, ws_col: 160, ws_xpixel: 0, ws_ypixel: 0 };

/// Does the work of the first process, with `program` for the request. Then it switches the machine off.
///
/// # Errors
/// When the machine cannot be switched off.
pub fn serve(program: &mut Command) -> io::Result<()> {
    if let Err(error) = carry_out(program) {
        eprintln!("{error}");
    }
    reboot(RebootMode::RB_POWER_OFF).map(|_| ()).map_err(io::Error::from)
}

fn carry_out(program: &mut Command) -> io::Result<()> {
    for (kind, folder) in MOUNTS {
        fs::create_dir_all(folder)?;
        mount(Some(kind), folder, Some(kind), MsFlags::empty(), None::<&str>)?;
    }
    // Everything is in memory already, and programs of the user may be in these folders.
    ["/run", "/tmp"].iter().try_for_each(fs::create_dir_all)?;
    fs::set_permissions("/tmp", Permissions::from_mode(0o1777))?;
    load_modules()?;
    let mut mailbox = Mailbox::open(Path::new(MAILBOX))?;
    mailbox.set_number(Number::Ready, 1);
    // Here the state of the machine is saved. Every run continues from there.
    let request = loop {
        match mailbox.request() {
            Some(request) => break request,
            None => sleep(INTERVAL),
        }
    };
    // Other requests get other random numbers.
    File::options().write(true).open("/dev/urandom")?.write_all(&request)?;
    fs::write(REQUEST, &request)?;
    fs::create_dir(ANSWER)?;
    // Programs write other messages to a terminal, such as a progress bar.
    let (messages, output) = io::pipe()?;
    set_nonblocking(&messages)?;
    wake_without_preemption()?;
    let main = program.stdout(output.try_clone()?).stderr(output).spawn()?.id();
    if !wait_for(main, messages, &mut mailbox)? {
        return shell(&mut mailbox);
    }
    let length = pack(Path::new(ANSWER), mailbox.answer())?;
    mailbox.set_number(Number::AnswerBytes, length);
    Ok(())
}

/// A thread of this process, or of its children, that wakes up waits until the running thread has finished or used up its time. The emulator
/// loses what it knows about a process whenever another one continues, so each switch is expensive.
fn wake_without_preemption() -> io::Result<()> {
    let parameters = libc::sched_param { sched_priority: 0 };
    // SAFETY: the structure lives until the system call returns.
    Errno::result(unsafe { libc::sched_setscheduler(0, libc::SCHED_BATCH, &raw const parameters) })?;
    Ok(())
}

fn set_nonblocking(file: impl AsFd) -> io::Result<()> {
    fcntl(file, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
    Ok(())
}

fn load_modules() -> io::Result<()> {
    let mut modules: Vec<PathBuf> =
        fs::read_dir(MODULES)?.map(|entry| Ok(entry?.path())).collect::<io::Result<_>>()?;
    modules.sort();
    for module in modules {
        if let Err(error) = finit_module(File::open(&module)?, c"", ModuleInitFlags::empty()) {
            eprintln!("cannot load {}: {error}", module.display());
        }
    }
    Ok(())
}

/// Waits for the end of process `main`, and shows its messages. Returns false if a person wants a shell before that.
///
/// The first process also inherits those whose parents have ended, and must wait for them too.
fn wait_for(main: u32, mut messages: PipeReader, mailbox: &mut Mailbox) -> io::Result<bool> {
    let mut disturbance = Disturbance::default();
    loop {
        let now = clock_gettime(ClockId::CLOCK_MONOTONIC)?;
        mailbox.set_number(Number::Now, Duration::from(now).as_nanos() as u64);
        // An error says that there are no more messages yet.
        let _ = io::copy(&mut messages, &mut io::stdout());
        if mailbox.number(Number::Shell) != 0 {
            return Ok(false);
        }
        disturbance.continue_with(mailbox.number(Number::Disturbance));
        match waitpid(Pid::from_raw(-1), Some(WaitPidFlag::WNOHANG))? {
            WaitStatus::StillAlive => sleep(INTERVAL),
            status if status.pid() == Some(Pid::from_raw(main as i32)) => return Ok(true),
            _ => {}
        }
    }
}

/// Writes the folder into `place`, as a tar archive. Returns its length.
fn pack(folder: &Path, place: &mut [u8]) -> io::Result<u64> {
    let mut archive = tar::Builder::new(Cursor::new(place));
    archive.follow_symlinks(false);
    archive.append_dir_all("", folder)?;
    Ok(archive.into_inner()?.position())
}

/// Stops all other processes, and runs a shell until it ends.
fn shell(mailbox: &mut Mailbox) -> io::Result<()> {
    // To all processes but this one.
    kill(Pid::from_raw(-1), Signal::SIGSTOP)?;
    let terminal = openpty(&SCREEN, None)?;
    let mut near = File::from(terminal.master);
    set_nonblocking(&near)?;
    let far = File::from(terminal.slave);
    let [program, arguments @ ..] = SHELL;
    let mut command = Command::new(program);
    command.args(arguments).current_dir(ANSWER).env("PS1", "\\w# ").env("TERM", "xterm");
    let mut shell = command.stdin(far.try_clone()?).stdout(far.try_clone()?).stderr(far).spawn()?;
    drop(command);
    let mut printed = vec![0; 64 << 10];
    let mut ended: Option<Instant> = None;
    loop {
        if ended.is_none() && shell.try_wait()?.is_some() {
            ended = Some(Instant::now());
        }
        near.write_all(&mailbox.read(INPUT))?;
        match near.read(&mut printed) {
            Ok(length) => drop(mailbox.write(OUTPUT, &printed[..length])),
            // Idle time is skipped, so the clocks of the machine would go far ahead if everything slept. What the shell printed last
            // may still be on its way when it has ended.
            Err(error)
                if error.kind() == ErrorKind::WouldBlock
                    && ended.is_none_or(|ended| ended.elapsed() < LAST_OUTPUT) =>
            {
                yield_now();
            }
            // Nobody uses the terminal any more.
            Err(_) => return Ok(()),
        }
    }
}
