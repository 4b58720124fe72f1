//! Machines that have booted. Each run continues from the same saved state, so it repeats, and no run waits for the boot.

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{BufWriter, Read, Write};
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use serde_json::json;

use crate::console::Console;
use crate::disk_image;
use crate::error::{MachineError, at};
use crate::files::FileSystem;
use crate::guest;
use crate::kernel::{self, Kernel};
use crate::mailbox::{Mailbox, Number};
use crate::qemu::{self, Qemu};
use crate::terminal;
use crate::work_folder::WorkFolder;

/// What the kernel is told. No address depends on chance, so processes of one program share what the emulator has translated.
const KERNEL_ARGUMENTS: &str = "console=ttyS0 quiet nokaslr norandmaps random.trust_cpu=off tsc=reliable clocksource=tsc \
    panic=-1 mitigations=off";
/// The state that every run begins with.
const START: &str = "start";
/// The state at a moment of a run.
const MOMENT: &str = "moment";
/// How long a machine may take to boot.
const BOOT_TIMEOUT: Duration = Duration::from_secs(300);
/// A machine whose own clock stands still for so long does not work.
const STILL_TIMEOUT: Duration = Duration::from_secs(60);
/// How many machines are kept that no run uses any more, and how long a run may use one.
const MACHINES_MAX: usize = 4;
const USE_MAX: Duration = Duration::from_secs(3600);
/// How often the host looks whether something has happened.
const INTERVAL: Duration = Duration::from_millis(20);

/// A machine that has booted and waits for a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Booted {
    /// The folder with its state.
    folder: PathBuf,
}

/// What a machine is asked to do. All of it together decides what happens.
#[derive(Debug, Clone, Copy)]
pub struct Task<'t> {
    /// The request for the program in the machine.
    pub request: &'t [u8],
    /// Disturbs the scheduler at random moments, if it is not 0: this is the seed. One processor explores fewer interleavings than several
    /// by itself.
    pub disturbance: u64,
    /// How long it may take, by the machine's own clock.
    pub limit: Duration,
}

/// Follows a running machine.
pub trait Observer {
    /// A program in the machine has printed this line.
    fn line(&mut self, line: &str);
    /// Whether the machine must be stopped now.
    fn is_stopped(&self) -> bool;
}

/// The moments of a recorded run: the machine's monotonic clock in nanoseconds, and the number of instructions until then.
type Moments = Vec<(u64, u64)>;

/// Boots a machine with these files. If `cache` has such a machine already, it is used again.
///
/// # Errors
/// When QEMU is missing, or the machine does not boot.
pub fn boot(files: &FileSystem, kernel: &Kernel, cache: &Path) -> Result<Booted, MachineError> {
    let version = qemu::version()?;
    let folder = WorkFolder::new(cache)?;
    let archive = folder.0.join("files");
    let mut out = BufWriter::new(File::create(&archive).map_err(at(&archive))?);
    files.write(&mut out).and_then(|()| out.flush()).map_err(at(&archive))?;
    let identity = identity(&[&archive, &kernel.image], &(version, KERNEL_ARGUMENTS, qemu::MACHINE))?;
    let booted = Booted { folder: cache.join(identity) };
    if booted.folder.is_dir() {
        // The machines that were used last are kept. It does not matter if the file belongs to another user.
        let _ = File::open(booted.states()).and_then(|states| states.set_modified(SystemTime::now()));
    } else {
        boot_in(&folder.0, kernel)?;
        remove_old(cache);
        let states = folder.0.join("machine/states");
        let moved = fs::create_dir(folder.0.join("machine"))
            .and_then(|()| fs::rename(folder.0.join("states"), &states));
        moved.map_err(at(&states))?;
        folder.publish("machine", &booted.folder)?;
    }
    Ok(booted)
}

/// Removes machines that were not used lately. They can boot again.
fn remove_old(cache: &Path) {
    let used = |folder: PathBuf| {
        let name = folder.file_name()?.to_str()?;
        let is_machine = name.len() == 16 && u64::from_str_radix(name, 16).is_ok();
        Some((folder.join("states").metadata().ok()?.modified().ok()?, folder)).filter(|_| is_machine)
    };
    let folders = fs::read_dir(cache).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut machines: Vec<_> = folders.filter_map(used).collect();
    machines.sort();
    for (used, folder) in machines.iter().rev().skip(MACHINES_MAX) {
        if used.elapsed().is_ok_and(|age| age > USE_MAX) {
            let _ = fs::remove_dir_all(folder);
        }
    }
}

/// A name for the content of `files` together with `settings`.
fn identity(files: &[&Path], settings: &impl Hash) -> Result<String, MachineError> {
    let mut hasher = DefaultHasher::new();
    settings.hash(&mut hasher);
    let mut piece = vec![0; 1 << 20];
    for path in files {
        let mut file = File::open(path).map_err(at(path))?;
        loop {
            match file.read(&mut piece).map_err(at(path))? {
                0 => break,
                length => hasher.write(&piece[..length]),
            }
        }
    }
    Ok(format!("{:016x}", hasher.finish()))
}

/// Boots a machine in `folder`, and saves its state.
fn boot_in(folder: &Path, kernel: &Kernel) -> Result<(), MachineError> {
    const BOOTED: &str = "booted";
    let states = folder.join("states");
    fs::write(&states, disk_image::empty()).map_err(at(&states))?;
    let image = kernel.image.canonicalize().map_err(at(&kernel.image))?.display().to_string();
    let arguments = ["-kernel", &image, "-initrd", "files", "-append", KERNEL_ARGUMENTS];
    let mut machine = Qemu::start(folder, "rr=record,rrfile=boot", &arguments)?;
    let mailbox = Mailbox::open(&folder.join("mailbox")).map_err(at(folder))?;
    machine.execute("cont", json!({}))?;
    let deadline = Instant::now() + BOOT_TIMEOUT;
    while mailbox.number(Number::Ready) == 0 {
        if machine.has_ended() || Instant::now() > deadline {
            let console = Console::open(folder)?.tail();
            return Err(MachineError::Emulator(format!("it did not boot; its console ends with: {console}")));
        }
        sleep(INTERVAL);
    }
    machine.execute("stop", json!({}))?;
    machine.change_states(&format!("savevm {BOOTED}"))?;
    machine.quit()?;
    // A state knows its place in the recording that it belongs to. Runs begin at the start of a recording, so their state must be saved there.
    let runs = folder.join("runs");
    fs::write(&runs, disk_image::empty()).map_err(at(&runs))?;
    let mut machine = Qemu::start(folder, "rr=record,rrfile=boot", &["-loadvm", BOOTED])?;
    machine.save_state(START, "runs")?;
    machine.quit()?;
    fs::rename(&runs, &states).map_err(at(&states))
}

impl Booted {
    /// The machine with this name in `cache`, if it is still there.
    pub fn open(cache: &Path, name: &str) -> Option<Booted> {
        let folder = cache.join(name);
        folder.join("states").is_file().then_some(Booted { folder })
    }

    /// A name that no other machine has: another program, kernel or emulator gives another name.
    pub fn name(&self) -> String {
        self.folder.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// The file with its state.
    pub fn states(&self) -> PathBuf {
        self.folder.join("states")
    }

    /// Carries out a task, and unpacks the answer into `answer`. What comes from the host is written to `recording`.
    ///
    /// # Errors
    /// When the machine fails, does not end in time, or is stopped.
    pub fn record(
        &self,
        task: &Task<'_>,
        recording: &Path,
        answer: &Path,
        observer: &mut dyn Observer,
    ) -> Result<(), MachineError> {
        let work = self.copy()?;
        let mut session = Session::start(&work.0, "rr=record,rrfile=recording", &["-loadvm", START])?;
        session.send(task);
        let moments = session.finish(task.limit, answer, observer)?;
        let own = work.0.join("recording");
        fs::rename(&own, recording).map_err(at(recording))?;
        let path = moments_file(recording);
        fs::write(&path, serde_json::to_vec(&moments).expect("they are numbers")).map_err(at(&path))
    }

    /// Repeats a recorded task.
    ///
    /// # Errors
    /// As [`Booted::record`].
    pub fn replay(
        &self,
        task: &Task<'_>,
        recording: &Path,
        answer: &Path,
        observer: &mut dyn Observer,
    ) -> Result<(), MachineError> {
        let work = self.copy()?;
        let mut session = replaying(&work, recording)?;
        session.send(task);
        session.finish(task.limit, answer, observer).map(drop)
    }

    /// Repeats a recorded task until just before its machine's monotonic clock shows `until_ns`.
    ///
    /// # Errors
    /// When the machine fails, or the recording does not fit.
    pub fn visit(&self, task: &Task<'_>, recording: &Path, until_ns: u64) -> Result<Moment, MachineError> {
        let path = moments_file(recording);
        let text = fs::read(&path).map_err(at(&path))?;
        let invalid = |error: serde_json::Error| MachineError::File(path.clone(), error.into());
        let moments: Moments = serde_json::from_slice(&text).map_err(invalid)?;
        // The first process notices only some time later that it should stop the others. That must not be after the moment.
        let last_ns = until_ns.saturating_sub(2 * guest::INTERVAL.as_nanos() as u64);
        let later = moments.partition_point(|&(now_ns, _)| now_ns <= last_ns);
        let Some(&(now_ns, instructions)) = later.checked_sub(1).and_then(|at| moments.get(at)) else {
            return Err(MachineError::Emulator("that moment is before the start of the run".into()));
        };
        let work = self.copy()?;
        let mut session = replaying(&work, recording)?;
        session.send(task);
        session.machine.execute("replay-break", json!({ "icount": instructions }))?;
        session.machine.execute("cont", json!({}))?;
        while session.machine.execute("query-status", json!({}))?["running"] == true {
            sleep(INTERVAL);
        }
        session.machine.change_states(&format!("savevm {MOMENT}"))?;
        session.machine.quit()?;
        Ok(Moment { work, now_ns })
    }

    /// A folder with a copy of the state.
    fn copy(&self) -> Result<WorkFolder, MachineError> {
        let work = WorkFolder::new(self.folder.parent().unwrap_or(&self.folder))?;
        fs::copy(self.states(), work.0.join("states")).map_err(at(&self.folder))?;
        Ok(work)
    }
}

fn moments_file(recording: &Path) -> PathBuf {
    recording.with_extension("moments")
}

fn replaying(work: &WorkFolder, recording: &Path) -> Result<Session, MachineError> {
    fs::copy(recording, work.0.join("recording")).map_err(at(recording))?;
    Session::start(&work.0, &format!("rr=replay,rrfile=recording,rrsnapshot={START}"), &[])
}

/// A moment of a run. The machine can go on from there, in different ways.
pub struct Moment {
    work: WorkFolder,
    /// The machine's monotonic clock.
    pub now_ns: u64,
}

impl Moment {
    /// Stops all processes of the machine, and connects this terminal to a shell there, until the shell ends.
    ///
    /// # Errors
    /// When the machine fails.
    pub fn shell(&self) -> Result<(), MachineError> {
        let Session { mut machine, mut mailbox, folder } = self.start("rr=record,rrfile=shell")?;
        mailbox.set_number(Number::Shell, 1);
        machine.execute("cont", json!({}))?;
        terminal::connect(&mut mailbox, || machine.has_ended()).map_err(at(&folder))?;
        match mailbox.number(Number::Printed) {
            0 => Err(MachineError::Emulator(format!("no shell: {}", Console::open(&folder)?.tail()))),
            _ => Ok(()),
        }
    }

    /// Goes on from here, with another disturbance. Unpacks the answer into `answer`.
    ///
    /// # Errors
    /// As [`Booted::record`].
    pub fn go_on(
        &self,
        disturbance: u64,
        limit: Duration,
        answer: &Path,
        observer: &mut dyn Observer,
    ) -> Result<(), MachineError> {
        let mut session = self.start("rr=record,rrfile=future")?;
        session.mailbox.set_number(Number::Disturbance, disturbance);
        session.finish(limit, answer, observer).map(drop)
    }

    fn start(&self, counting: &str) -> Result<Session, MachineError> {
        Session::start(&self.work.0, counting, &["-loadvm", MOMENT])
    }
}

/// A machine in an emulator.
struct Session {
    machine: Qemu,
    mailbox: Mailbox,
    folder: PathBuf,
}

impl Session {
    fn start(folder: &Path, counting: &str, arguments: &[&str]) -> Result<Session, MachineError> {
        let machine = Qemu::start(folder, counting, arguments)?;
        let mailbox = Mailbox::open(&folder.join("mailbox")).map_err(at(folder))?;
        Ok(Session { machine, mailbox, folder: folder.to_owned() })
    }

    fn send(&mut self, task: &Task<'_>) {
        self.mailbox.set_number(Number::Disturbance, task.disturbance);
        self.mailbox.send(task.request);
    }

    /// Lets the machine run until it switches itself off, and unpacks its answer.
    fn finish(
        &mut self,
        limit: Duration,
        answer: &Path,
        observer: &mut dyn Observer,
    ) -> Result<Moments, MachineError> {
        self.machine.execute("cont", json!({}))?;
        let mut console = Console::open(&self.folder)?;
        let (mut moments, mut last_change) = (Moments::new(), Instant::now());
        while !self.machine.has_ended() {
            sleep(INTERVAL);
            console.new_lines()?.iter().for_each(|line| observer.line(line));
            let now_ns = self.mailbox.number(Number::Now);
            if now_ns != moments.last().map_or(0, |&(last_ns, _)| last_ns) {
                last_change = Instant::now();
                // The machine may end at any time.
                if let Ok(state) = self.machine.execute("query-replay", json!({})) {
                    moments.push((now_ns, state["icount"].as_u64().unwrap_or_default()));
                }
            }
            let ran_ns = now_ns - moments.first().map_or(now_ns, |&(first_ns, _)| first_ns);
            if ran_ns > limit.as_nanos() as u64 || last_change.elapsed() > STILL_TIMEOUT {
                return Err(MachineError::Hanging { seconds: now_ns as f64 / 1e9, console: console.tail() });
            }
            if observer.is_stopped() {
                return Err(MachineError::Stopped);
            }
        }
        console.new_lines()?.iter().for_each(|line| observer.line(line));
        let length = self.mailbox.number(Number::AnswerBytes) as usize;
        if length == 0 {
            let tail = console.tail();
            return Err(MachineError::Emulator(format!(
                "it ended without an answer; its console ends with: {tail}"
            )));
        }
        tar::Archive::new(&self.mailbox.answer()[..length]).unpack(answer).map_err(at(answer))?;
        Ok(moments)
    }
}

/// What [`boot`] would need here and does not find, or the version of QEMU.
///
/// # Errors
/// When something is missing, with a hint how to get it.
pub fn check(cache: &Path) -> Result<String, MachineError> {
    let version = qemu::version()?;
    match kernel::installed(cache) {
        Some(_) => Ok(version),
        None => Ok(format!("{version}; the kernel comes from {}", kernel::package()?)),
    }
}

/// The files of the machine that are not programs of its user: modules, and what every program expects.
///
/// # Errors
/// When a module cannot be read.
pub fn base_files(kernel: &Kernel) -> Result<FileSystem, MachineError> {
    let mut files = FileSystem::default();
    for (number, module) in kernel.needed_modules()?.into_iter().enumerate() {
        files.write_file(format!("{}/{number:02}-{}.ko", guest::MODULES, module.name), module.content);
    }
    files.write_file("/etc/passwd", "root:x:0:0:root:/root:/bin/sh\n");
    files.write_file("/etc/group", "root:x:0:\n");
    files.write_file("/etc/hosts", "127.0.0.1 localhost\n");
    files.write_file("/etc/nsswitch.conf", "hosts: files\n");
    Ok(files)
}
