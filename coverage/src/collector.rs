//! The counters of one run. When the run is over, they become one small file with the lines that ran, and are deleted.
//!
//! ```text
//! coverage/raw/0/       one folder for each program of the nodes; the fault `upgrade` adds a second one
//!   n1-….profraw        the counters of LLVM
//!   7/                  those of Go and the JVM, for the eighth start of a node
//! ```

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::os::fd::BorrowedFd;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rafture_nemesis::cluster::Cluster;
use rafture_nemesis::counters::{Collector, Counters};
use rafture_nemesis::process::NodeSpec;

use crate::counts::{Problem, RunCounts};
use crate::jvm::agent::{self, Probes};
use crate::life::{Life, Seen};
use crate::program::Program;
use crate::setup::Setup;
use crate::{FOLDER, go, llvm, locked, profile};

/// How often a node is looked at until its counters are found.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);
/// From then on it gets one of so many looks. A panic of Go loses the lines that first ran since the last one.
const THOROUGH_LOOKS: usize = 5;
const JVM_VARIABLE: &str = "JAVA_TOOL_OPTIONS";

/// Collects the counters of one run. Dropping it deletes them.
#[derive(Debug)]
pub struct RunCollector {
    shared: Arc<Shared>,
    run: PathBuf,
    /// The thread that looks at the nodes ends with it.
    _looking: Sender<()>,
}

#[derive(Debug)]
struct Shared {
    setup: Arc<Setup>,
    raw: PathBuf,
    stages: Mutex<Vec<Stage>>,
    problems: Mutex<BTreeSet<Problem>>,
}

/// The lives that began with the same program. The tools cannot read the counters of two builds at once.
#[derive(Debug)]
struct Stage {
    program: PathBuf,
    seen: Arc<Mutex<Seen>>,
    lives: Vec<Arc<Life>>,
}

impl RunCollector {
    /// For the run in the folder `run`.
    ///
    /// # Errors
    /// If no thread can be started.
    pub fn start(setup: Arc<Setup>, run: &Path) -> std::io::Result<RunCollector> {
        let raw = run.canonicalize()?.join(FOLDER).join("raw");
        let shared = Arc::new(Shared { setup, raw, stages: Mutex::default(), problems: Mutex::default() });
        let ((looking, ended), looker) = (channel(), Arc::clone(&shared));
        std::thread::Builder::new().name("coverage".into()).spawn(move || {
            for look in
                (0..).take_while(|_| ended.recv_timeout(LOOK_INTERVAL) == Err(RecvTimeoutError::Timeout))
            {
                let lives =
                    Vec::from_iter(locked(&looker.stages).iter().flat_map(|stage| stage.lives.clone()));
                lives.iter().for_each(|life| life.look(look % THOROUGH_LOOKS == 0));
            }
        })?;
        Ok(RunCollector { shared, run: run.to_owned(), _looking: looking })
    }

    /// Makes the nodes of a cluster run the programs with instruments, and give their counters to this.
    pub fn attach(&self, cluster: &mut Cluster) {
        for (plain, instrumented) in &self.shared.setup.replacements {
            let [old, new] = [plain, instrumented].map(|program| program.to_string_lossy());
            for node in 0..cluster.len() {
                let NodeSpec { program, arguments, joining, .. } = cluster.spec(node);
                if program == plain {
                    program.clone_from(instrumented);
                }
                // The command can be a script that names the program.
                for word in arguments.iter_mut().chain(joining) {
                    if let Some(text) = word.to_str() {
                        *word = text.replace(&*old, &new).into();
                    }
                }
            }
            cluster
                .upgrade
                .iter_mut()
                .filter(|program| *program == plain)
                .for_each(|program| program.clone_from(instrumented));
        }
        cluster.collector = Some(Arc::clone(&self.shared) as Arc<dyn Collector>);
    }

    /// Call it when all nodes have ended. It leaves the file for [`RunCounts::take`].
    ///
    /// # Errors
    /// If that file cannot be written.
    pub fn finish(self) -> Result<(), String> {
        let problems = std::mem::take(&mut *locked(&self.shared.problems));
        let mut counts = RunCounts { problems, ..RunCounts::default() };
        for (number, stage) in std::mem::take(&mut *locked(&self.shared.stages)).iter().enumerate() {
            if let Err(problem) = self.shared.read(number, stage, &mut counts) {
                counts.problems.insert(problem);
            }
        }
        counts.write(&self.run)
    }
}

impl Drop for RunCollector {
    fn drop(&mut self) {
        // There is no folder if no node was started.
        let _ = fs::remove_dir_all(&self.shared.raw);
    }
}

impl Collector for Shared {
    fn prepare(&self, spec: &NodeSpec, namespace: Option<BorrowedFd<'_>>) -> Arc<dyn Counters> {
        let mut stages = locked(&self.stages);
        let number = stages.iter().position(|stage| stage.program == spec.program).unwrap_or_else(|| {
            stages.push(Stage { program: spec.program.clone(), seen: Arc::default(), lives: Vec::new() });
            stages.len() - 1
        });
        let (stage, place) = (&mut stages[number], self.raw.join(number.to_string()));
        let folder = place.join(stage.lives.len().to_string());
        let note = |error: std::io::Error| {
            locked(&self.problems)
                .insert(Problem::Unreadable(format!("cannot collect the counters of a node: {error}")));
        };
        // A server can change to another user.
        let share = |folder: &Path| fs::set_permissions(folder, fs::Permissions::from_mode(0o1777));
        fs::create_dir_all(&folder)
            .and_then(|()| share(&place))
            .and_then(|()| share(&folder))
            .unwrap_or_else(note);
        let mut environment =
            vec![(go::VARIABLE.into(), folder.clone().into()), llvm::variable(&place, &spec.name)];
        let listener = self.setup.jacoco.as_ref().and_then(|jacoco| {
            let listening =
                agent::listen(namespace).and_then(|listener| Ok((listener.local_addr()?, listener)));
            let (address, listener) = listening.map_err(note).ok()?;
            let own = spec
                .environment
                .iter()
                .rfind(|(name, _)| name == JVM_VARIABLE)
                .map(|(_, flags)| flags.clone());
            let flags = own.or_else(|| std::env::var_os(JVM_VARIABLE)).unwrap_or_default();
            let flags = [flags, OsString::from(jacoco.flag(address, &folder))].join(" ".as_ref());
            environment.push((JVM_VARIABLE.into(), flags));
            Some(listener)
        });
        let life = Arc::new(Life::new(folder, environment, listener, Arc::clone(&stage.seen)));
        stage.lives.push(Arc::clone(&life));
        life
    }
}

impl Shared {
    fn read(&self, number: usize, stage: &Stage, counts: &mut RunCounts) -> Result<(), Problem> {
        let (place, setup) = (self.raw.join(number.to_string()), &*self.setup);
        let names = Vec::from_iter((0..stage.lives.len()).map(|life| life.to_string()));
        let (mut probes, mut go_folders) = (None::<Probes>, Vec::new());
        for (name, remains) in names.iter().zip(stage.lives.iter().map(|life| life.finish())) {
            remains.probes.into_iter().for_each(|more| probes.get_or_insert_default().add(more));
            go_folders.extend(remains.is_go.then_some(name.as_str()));
            (counts.starts, counts.lost) = (counts.starts + 1, counts.lost + u64::from(!remains.is_complete));
        }
        let seen = locked(&stage.seen);
        let headers = |files: &BTreeSet<PathBuf>| {
            Vec::from_iter(files.iter().filter_map(|file| seen.programs.get(file)?.as_ref()))
        };
        let (of_go, of_llvm): (Vec<&Program>, _) = (headers(&seen.go), headers(&seen.llvm));
        let mut builds = Vec::from_iter(of_go.iter().chain(&of_llvm).map(|program| program.build()));
        let mut files = Vec::new();
        if !go_folders.is_empty() {
            files.extend(go::read(&place, &go_folders, &of_go, setup).map_err(Problem::Unreadable)?);
        }
        if !of_llvm.is_empty() {
            files.extend(llvm::read(&place, &of_llvm, setup).map_err(Problem::Unreadable)?);
            counts.has_differences = true;
        }
        if let Some((jacoco, probes)) = setup.jacoco.as_ref().zip(probes) {
            let folders = Vec::from_iter(names.iter().map(String::as_str));
            let (found, classes) =
                jacoco.read(&place, &folders, &probes, setup).map_err(Problem::Unreadable)?;
            if found.is_empty() {
                return Err(Problem::NoClasses);
            }
            files.extend(found);
            builds.extend(classes);
        }
        if files.is_empty() {
            return Err(without_counters(&seen, &stage.program));
        }
        let suffix = if number == 0 { "" } else { " after the upgrade" };
        counts.builds.extend(builds.into_iter().map(|(name, id)| (format!("`{name}`{suffix}"), id)));
        profile::add(files, counts);
        Ok(())
    }
}

/// Why the processes of a stage have given no counters.
fn without_counters(seen: &Seen, command: &Path) -> Problem {
    let programs = || seen.executables.iter().filter_map(|file| seen.programs.get(file)?.as_ref());
    let sentence = |program: &Path, lack: &str, hint: &str| {
        Problem::NoInstruments(format!("`{}` has no {lack} (hint: {hint})", program.display()))
    };
    if seen.has_jvm {
        Problem::NoAgent
    } else if let Some(program) = seen.go_without_variable.first() {
        sentence(
            program,
            &format!("variable {}", go::VARIABLE),
            "its start script must pass on this variable",
        )
    } else if let Some(program) = programs().find(|program| program.has_llvm_counters) {
        let hint = "also build it with LLVM's flag `-runtime-counter-relocation`, and let its script pass on \
                    LLVM_PROFILE_FILE; see `rafture doctor --coverage`";
        sentence(&program.path, "counters that survive a kill", hint)
    } else if let Some(program) = programs().find(|program| program.go_variables.is_some()) {
        sentence(&program.path, "instruments for coverage", &format!("build it with `{}`", go::BUILD))
    } else {
        let hint = "those of gcc cannot be read; `rafture doctor --coverage` says how to build it";
        sentence(command, "instruments of Go or LLVM", hint)
    }
}
