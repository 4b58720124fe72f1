//! Runs in an emulated machine (`--exact`), which repeat exactly.
//!
//! The machine carries out the part of a run in which the cluster is up, and hands its folder over. Everything before and after it is the same
//! as for other runs: the plan, the checkers and the reports.

use std::env;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use rafture_exact::files::in_search_path;
use rafture_exact::machine::{self, Booted, Moment, Observer, Task};
use rafture_exact::{MachineError, guest, kernel};
use rafture_reports::results::Results;
use rafture_reports::store::{RunFolder, Store};
use rafture_workloads::systems::System;
use rafture_workloads::systems::package::{CACHE_VARIABLE, user_cache};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::arguments::Arguments;
use super::history::read_history;
use super::record::Record;
use super::{RunPlan, check_requirements, own_checks, preview_launch};
use crate::error::{Error, require};

/// Files of an exact run, in its folder.
const REQUEST_FILE: &str = "exact/request.json";
const RECORDING_FILE: &str = "exact/recording";
const MACHINE_FILE: &str = "exact/machine";
/// The folder of the machine itself in the folder `exact`, if it was packed.
const PACKED: &str = "packed";
/// What reports say about the network.
pub(super) const NETWORK: &str = "an emulated machine";
/// What the machine reports beside the files of the run.
const RECORD_FILE: &str = "record.json";
/// The folder in the store with machines that have booted.
const MACHINES: &str = ".machines";
/// What the kernel starts first.
const INIT: &str = "/init";
/// The search path for programs, as on the host.
const SEARCH_PATH_FILE: &str = "/etc/search-path";
/// The file in the machine that says where the packages of the user are.
const CACHE_FILE: &str = "/etc/user-cache";
/// How long a machine may need beyond the run itself: it starts the cluster, waits until it serves, and stops it.
const EXTRA_TIME: Duration = Duration::from_secs(120);
/// Programs for people who look into the machine. Programs under test may use them as well.
const TOOLS: [&str; 20] = [
    "sh", "bash", "setsid", "nsenter", "ls", "cat", "ps", "ss", "ip", "grep", "sed", "head", "tail", "less",
    "find", "env", "kill", "sleep", "cut", "sort",
];

/// What the machine gets.
#[derive(Debug, Serialize, Deserialize)]
struct Request {
    plan: RunPlan,
    /// The working directory.
    folder: PathBuf,
}

/// Writes everything that a replay needs into one file beside the folder of the run: also the machine with all programs.
pub fn pack(run: &Path) -> Result<(), Error> {
    let path = run.with_extension("tar.gz");
    let unwritable = |source| Error::UnwritableFile(path.clone(), source);
    let recorded = Recorded::open(run)?;
    let write = || {
        let mut archive = tar::Builder::new(GzEncoder::new(File::create_new(&path)?, Compression::fast()));
        // A link of a node can lead to any file of this machine.
        archive.follow_symlinks(false);
        archive.append_dir_all("run", run)?;
        archive.append_path_with_name(
            recorded.machine.states(),
            Path::new("run/exact").join(PACKED).join("states"),
        )?;
        archive.into_inner()?.finish().map(drop)
    };
    write().map_err(unwritable)?;
    tracing::info!("packed: {}", path.display());
    Ok(())
}

/// Unpacks such a file into `folder`. Returns the folder of the run.
pub fn unpack(file: &Path, folder: &Path) -> Result<PathBuf, Error> {
    let hint = " (hint: the folder of a run, or a file that `--pack` has written)";
    let unpacked =
        File::open(file).and_then(|packed| tar::Archive::new(GzDecoder::new(packed)).unpack(folder));
    unpacked.map_err(|source| Error::UnreadableFile(file.to_owned(), source, hint))?;
    Ok(folder.join("run"))
}

/// The machines of a store.
pub fn machines(store: &Path) -> PathBuf {
    store.join(MACHINES)
}

/// A machine that has booted, with all programs that the run needs.
pub fn prepare(plan: &RunPlan, system: &dyn System, rafture: &Path) -> Result<Booted, Error> {
    let Arguments { store, kernel, .. } = &plan.arguments;
    let cache = machines(store);
    rafture_reports::store::create_folders(&cache)
        .map_err(|source| Error::UnwritableFile(cache.clone(), source))?;
    let kernel = kernel::find(kernel.as_deref(), &cache)?;
    let mut files = machine::base_files(&kernel)?;
    files.add_stripped(rafture)?;
    files.link(INIT, rafture);
    files.write_file(SEARCH_PATH_FILE, env::var("PATH").unwrap_or_default());
    if !plan.arguments.packages()?.is_empty() {
        files.write_file(CACHE_FILE, user_cache().expect("the packages are there").display().to_string());
    }
    TOOLS.iter().filter_map(|tool| in_search_path(tool)).try_for_each(|tool| files.add_program(&tool))?;
    for program in programs(plan, system, rafture)? {
        files.add_program(&program)?;
    }
    for path in &plan.arguments.with {
        if path.is_dir() { files.add(path)? } else { files.add_program(path)? }
    }
    Ok(machine::boot(&files, &kernel, &cache)?)
}

/// The programs and scripts that nodes, clients and checks run.
fn programs(plan: &RunPlan, system: &dyn System, rafture: &Path) -> Result<Vec<PathBuf>, Error> {
    let arguments = &plan.arguments;
    let launch = preview_launch(plan, system, rafture);
    let scripted = launch.setup.split_whitespace().map(str::to_owned);
    let words =
        launch.arguments.into_iter().chain(system.profile().client_command.iter().cloned()).chain(scripted);
    let mut programs: Vec<PathBuf> =
        words.map(PathBuf::from).chain([launch.program, arguments.system.without_version().into()]).collect();
    programs.extend(arguments.program.iter().cloned().chain(arguments.upgrade_program()?));
    if let Some(folder) = &arguments.checks {
        programs.extend(own_checks::programs(folder)?);
    }
    let found = |program: PathBuf| match program.is_file() {
        true => Some(program),
        false => program.to_str().filter(|name| !name.contains('/')).and_then(in_search_path),
    };
    Ok(programs.into_iter().filter_map(found).collect())
}

/// Makes the run of `plan` in the machine. Its files go to `folder`. When `stop` becomes true, the machine is switched off.
pub(super) fn record(
    plan: &RunPlan,
    machine: &Booted,
    folder: &Path,
    stop: &watch::Receiver<bool>,
) -> Result<Record, Error> {
    let arguments = Arguments { store: "runs".into(), name: None, ..plan.arguments.clone() };
    // What does not concern the machine must not change what happens there.
    let plan = RunPlan {
        command: String::new(),
        controller: String::new(),
        labels: Default::default(),
        arguments,
        ..plan.clone()
    };
    let request = Request { plan, folder: env::current_dir()? };
    let text = serde_json::to_vec(&request).expect("a plan is plain data");
    let write = |name: &str, bytes: &[u8]| {
        let file = folder.join(name);
        fs::write(&file, bytes).map_err(|source| Error::UnwritableFile(file, source))
    };
    fs::create_dir_all(folder.join("exact"))?;
    write(REQUEST_FILE, &text)?;
    write(MACHINE_FILE, machine.name().as_bytes())?;
    let recorded = Recorded::new(folder, machine.clone(), request.plan)?;
    match machine.record(&recorded.task(), &recorded.recording, folder, &mut Messages(stop)) {
        Err(MachineError::Stopped) => Err(Error::Interrupted),
        made => made.map_err(Error::from).and_then(|()| read_record(folder)),
    }
}

/// What a report says about repeating the run in `folder`. Only a recording repeats it.
pub(super) fn note(folder: &Path) -> String {
    let note = "times are those of an emulated machine, not of real hardware";
    match folder.join(RECORDING_FILE).exists() {
        true => format!("this run repeats exactly: rafture replay {} ({note})", folder.display()),
        false => note.to_owned(),
    }
}

/// Reads what the machine has put into `folder`.
fn read_record(folder: &Path) -> Result<Record, Error> {
    let file = folder.join(RECORD_FILE);
    let text = fs::read(&file).map_err(|source| Error::UnreadableFile(file.clone(), source, ""))?;
    let record: Record = serde_json::from_slice(&text).map_err(|error| Error::invalid_json(file, &error))?;
    Ok(Record { history: read_history(&folder.join("history.jsonl"))?, ..record })
}

/// Shows the messages of the machine as if they came from here.
struct Messages<'s>(&'s watch::Receiver<bool>);

impl Observer for Messages<'_> {
    fn line(&mut self, line: &str) {
        tracing::info!("{line}");
    }

    fn is_stopped(&self) -> bool {
        *self.0.borrow()
    }
}

/// An exact run that can be repeated.
pub struct Recorded {
    machine: Booted,
    request: Vec<u8>,
    recording: PathBuf,
    /// The plan of the run.
    pub plan: RunPlan,
}

impl Recorded {
    /// The exact run in `run`. Its machine boots again if it is not in the store any more.
    ///
    /// # Errors
    /// When the run was not exact, or was made with another program, kernel or emulator.
    pub fn open(run: &Path) -> Result<Recorded, Error> {
        let (file, hint) = (run.join(MACHINE_FILE), " (hint: only runs with `--exact` can be repeated)");
        let name = fs::read_to_string(&file).map_err(|source| Error::UnreadableFile(file, source, hint))?;
        let plan = RunPlan::read(&RunFolder::open(run)?)?;
        let packed = Booted::open(&run.join("exact"), PACKED);
        let stored = || run.ancestors().nth(2).and_then(|store| Booted::open(&machines(store), &name));
        if let Some(machine) = packed.or_else(stored) {
            return Recorded::new(run, machine, plan);
        }
        plan.arguments.install()?;
        let machine = prepare(&plan, &*plan.arguments.configured_system()?, &env::current_exe()?)?;
        let message = "the run was made with another version of its programs, of the kernel or of QEMU (hint: use the same, or `--pack` the next run)";
        require(machine.name() == name, message)?;
        Recorded::new(run, machine, plan)
    }

    fn new(run: &Path, machine: Booted, plan: RunPlan) -> Result<Recorded, Error> {
        let file = run.join(REQUEST_FILE);
        let request = fs::read(&file).map_err(|source| Error::UnreadableFile(file, source, ""))?;
        Ok(Recorded { machine, request, recording: run.join(RECORDING_FILE), plan })
    }

    fn task(&self) -> Task<'_> {
        let Arguments { recovery_time, disturb, .. } = &self.plan.arguments;
        Task {
            request: &self.request,
            disturbance: disturb.unwrap_or(0),
            limit: self.plan.time_limit()
                + self
                    .plan
                    .arguments
                    .configured_system()
                    .map_or(Duration::ZERO, |one| one.profile().start_timeout)
                + recovery_time.0
                + self.plan.arguments.longest_outage()
                + EXTRA_TIME,
        }
    }

    /// Repeats the run. Its files go to `folder`.
    pub fn replay(&self, folder: &Path, stop: &watch::Receiver<bool>) -> Result<(), Error> {
        Ok(self.machine.replay(&self.task(), &self.recording, folder, &mut Messages(stop))?)
    }

    /// Repeats the run until the monotonic clock of its machine shows `until_ns`.
    pub fn visit(&self, until_ns: u64) -> Result<Moment, Error> {
        Ok(self.machine.visit(&self.task(), &self.recording, until_ns)?)
    }

    /// Goes on from a moment of the run with another disturbance. Stores and judges the result as a run of its own.
    pub fn go_on(
        &self,
        moment: &Moment,
        plan: &RunPlan,
        disturbance: u64,
        stop: &watch::Receiver<bool>,
    ) -> Result<Results, Error> {
        let (began, started) = (Instant::now(), SystemTime::now());
        let store = Store::open(&plan.arguments.store)?;
        let folder = store.create_run(&plan.arguments.run_name(), plan.arguments.seed, started)?;
        let owed = plan.owed(&*plan.arguments.configured_system()?)?;
        plan.write(&folder, &owed)?;
        moment.go_on(disturbance, self.task().limit, folder.path(), &mut Messages(stop))?;
        let record = read_record(folder.path())?;
        super::conclude(
            plan,
            &owed,
            &folder,
            record,
            super::Origin { network: NETWORK.into(), started, began },
            None,
        )
    }
}

/// Whether the kernel of a machine has started this process as its first. Its arguments are those of the kernel.
pub fn is_first_process() -> bool {
    std::process::id() == 1 && env::args_os().next().is_some_and(|name| name == INIT)
}

/// Does the work of the first process.
pub fn serve() -> io::Result<()> {
    let (program, path) = (fs::read_link(INIT)?, fs::read_to_string(SEARCH_PATH_FILE)?);
    let cache = fs::read_to_string(CACHE_FILE).map(|folder| (CACHE_VARIABLE, folder));
    guest::serve(Command::new(program).arg("in-machine").env("PATH", path).envs(cache))
}

/// Makes the run that the host has requested, inside of the machine.
pub fn run_request() -> Result<(), Error> {
    let request = fs::read(guest::REQUEST)?;
    let Request { plan, folder } = serde_json::from_slice(&request)
        .map_err(|error| Error::invalid_json(guest::REQUEST.into(), &error))?;
    fs::create_dir_all(&folder)?;
    env::set_current_dir(&folder)?;
    let answer = Path::new(guest::ANSWER);
    let system = plan.arguments.configured_system()?;
    let hosts = check_requirements(&plan, &*system)?;
    let (_stop, stopped) = watch::channel(false);
    let record = super::record(&plan, answer, (hosts, None), system, (env::current_exe()?, None), stopped)?;
    let file = File::create(answer.join(RECORD_FILE))?;
    serde_json::to_writer(file, &record).map_err(io::Error::from)?;
    Ok(())
}
