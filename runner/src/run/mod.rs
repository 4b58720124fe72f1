//! One test, from its plan to its verdict.
//!
//! | module | content |
//! |---|---|
//! | `flags` | what was typed, and the command that repeats a run |
//! | `arguments` | the flags of `rafture run`, each with its value |
//! | `system_name`, `fault_list` | the values of `--system` and `--faults` |
//! | `plan` | what the flags mean, checked before anything starts |
//! | `features` | what a run has, as words that a night can count |
//! | `plan_file` | the flags as keys of `plan.json` |
//! | `embedded` | a run inside of the tests of another project |
//! | `packages` | installs the versions that they name |
//! | `cluster` | the nodes, on top of the launcher |
//! | `program` | what `--program` replaces in their command |
//! | `maelstrom` | the flags that only programs for Maelstrom have |
//! | `execution` | the phases of the run itself: load, faults, recovery |
//! | `live` | what the phases share, and the tasks that watch the run |
//! | `record` | what is known when the cluster has stopped |
//! | `ending` | what follows the load: the proof of service, the last reads, the keys that were written once |
//! | `images`, `restart` | tests the crash images of the run; how the fork of one begins |
//! | `exact` | the same in an emulated machine, where it repeats exactly |
//! | `build` | which build of a server a run tests |
//! | `history` | reads the history back from its file |
//! | `own_checks`, `own_rules` | the programs of `--checks`; the rules of an own workload, while the run goes on |
//! | `cluster_admin` | what faults ask the system for: its leader, a membership change |
//! | `parts` | the same for a cluster with kinds of nodes or groups |
//! | `progress`, `fault_activity` | the progress line, and whether faults are active |
//! | `machine_monitor`, `starvation` | what the machine does to the run, and which slowness that explains |
//! | `patience` | how long a run waits for a stuck cluster on a busy machine |
//! | `recovery` | probe writes, and what else recovery times are made of |
//! | `roll_call` | whether each node is back in the end |
//! | `observation` | the observer, which asks each node for its state |
//! | `seen_leaders` | the leaders of a system without traces, for its reports |
//! | `trial` | a cluster without load and faults, for `rafture doctor FILE.toml` |
//! | `process` | a run as a process of its own |
//! | `deaths` | crashes, dead threads and fatal lines as violations |
//! | `sensitive` | keeps core dumps and passwords out of its folder |
//! | `retention` | which files of a valid run are kept |
//! | `verdict`, `traces` | the checkers, and the node traces that they need |
//! | `describe`, `write` | the results of a judged run, and their files |

mod arguments;
pub mod build;
pub mod cluster;
mod cluster_admin;
mod deaths;
mod describe;
mod embedded;
mod ending;
pub mod exact;
mod execution;
mod fault_activity;
mod fault_list;
pub mod features;
pub mod flags;
pub mod history;
pub mod images;
mod live;
mod machine_monitor;
mod maelstrom;
mod observation;
mod own_checks;
mod own_rules;
pub mod packages;
mod parts;
mod patience;
mod plan;
mod plan_file;
pub mod process;
pub mod program;
mod progress;
mod proofs;
mod record;
mod recovery;
mod restart;
pub mod retention;
mod roll_call;
pub mod seen_leaders;
mod sensitive;
mod starvation;
mod system_name;
pub mod traces;
pub mod trial;
mod verdict;
mod write;

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};

use rafture_checker::models::ModelKind;
use rafture_checker::verdict::Verdict;
use rafture_coverage::RunCollector;
use rafture_exact::machine::Booted;
use rafture_nemesis::fault::Available;
use rafture_nemesis::fixed_path::FixedPath;
use rafture_nemesis::hosts::Hosts;
use rafture_nemesis::machine::Reserve;
use rafture_reports::counted;
use rafture_reports::results::Results;
use rafture_reports::store::{RunFolder, Store};
use rafture_workloads::systems::described::groups::Outline;
use rafture_workloads::systems::{self, Launch, Layout, System, guarantees};
use tokio::sync::watch;

pub use arguments::pairs;
pub use arguments::{Arguments, Arguments as RunArguments, Keep, read_text};
pub use embedded::assert_valid;
pub use fault_list::{FaultList, ListedFault};
pub use flags::Switch;
pub use flags::{KEEP_GOING, OBSERVER, SELF_CHECKS, STORM};
pub use plan::RunPlan;
pub use plan::{SCHEDULE_FILE, SHRUNK_FILE};
pub use sensitive::clean_up;
pub use system_name::SystemName;
pub use verdict::IMAGES;

use crate::error::Error;
use crate::model_program::RunningModel;
use crate::own_checker::OwnChecker;
use cluster::TestCluster;
use cluster_admin::control_runtime;
use describe::{Origin, describe, version};
use execution::Imaging;
use images::Site;
use record::Record;
use verdict::Evidence;

/// How long a node may take to answer whether it leads.
const STATUS_TIMEOUT: Duration = Duration::from_millis(50);
/// Up to this rate, one thread serves all clients. Two would spend CPU time on waking each other.
const ONE_THREAD_RATE: f64 = 200.0;
/// The copy of the description in the folder of a run.
pub const DESCRIPTION_FILE: &str = "description.toml";

/// A run that has ended.
#[derive(Debug)]
pub struct Finished {
    /// The verdict and the figures.
    pub results: Results,
    /// The folder with all files of the run.
    pub folder: RunFolder,
}

impl Finished {
    /// The results, or the error that kept the suite from finishing the run: such a run says nothing about the system.
    pub fn into_results(self) -> Result<Results, Error> {
        match self.results.checkers.get(verdict::HARNESS) {
            Some(failure) => Err(Error::Cluster(failure.sentences().join("; "))),
            None => Ok(self.results),
        }
    }
}

/// Makes the run of `plan`. `rafture` is the program that is started for built-in nodes. When `stop` becomes true, the run
/// heals all faults and ends early; it is checked and reported like any other.
///
/// A cluster that does not start is a result too, with the verdict `harness`.
///
/// # Errors
/// When this machine does not have what the run needs, or the store cannot be written.
pub fn make(plan: &RunPlan, rafture: PathBuf, stop: watch::Receiver<bool>) -> Result<Finished, Error> {
    plan.arguments.install()?;
    // A thread of its own, because the hosts may move it to another network namespace.
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name("run".into());
        let running = thread.spawn_scoped(scope, || run_here(plan, rafture, stop))?;
        running.join().unwrap_or_else(|panic| resume_unwind(panic))
    })
}

/// Shows each warning once, also if this process makes many runs.
pub fn warn(warnings: impl IntoIterator<Item = String>) {
    static SHOWN: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let mut shown = SHOWN.lock().expect("no panic with the lock");
    for warning in warnings.into_iter().filter(|warning| shown.insert(warning.clone())) {
        tracing::warn!("warning: {warning}");
    }
}

/// A layout for questions to a system before its cluster exists. Nothing connects to its addresses.
fn preview_layout(nodes: usize) -> Arc<Layout> {
    let nowhere = ([127, 0, 0, 1], 1).into();
    Arc::new(cluster::layout(nodes, Path::new("/"), |_| (nowhere, nowhere, vec![nowhere; nodes])))
}

/// How the first node of `plan` that runs the program under test would be started.
pub fn preview_launch(plan: &RunPlan, system: &dyn System, rafture: &Path) -> Launch {
    let first = Outline::of(system, plan.arguments.nodes).tested.first().copied().unwrap_or(0);
    system.launch(first, &preview_layout(plan.arguments.nodes), &cluster::settings(plan, rafture))
}

fn run_here(plan: &RunPlan, rafture: PathBuf, stop: watch::Receiver<bool>) -> Result<Finished, Error> {
    let began = Instant::now();
    let started = SystemTime::now();
    let system = plan.arguments.configured_system()?;
    warn(plan.warnings(&*system));
    if let Some(program) = plan.arguments.model.as_deref() {
        // A model that does not even start should not cost a whole run.
        RunningModel::start(program, plan.arguments.check_time_limit.0)?;
    } else {
        for own in plan.arguments.workloads()?.iter().filter_map(|workload| workload.as_own()) {
            OwnChecker::start(own, plan.arguments.check_time_limit.0)?;
        }
    }
    let place = match plan.arguments.exact {
        true => Place::Machine(exact::prepare(plan, &*system, &rafture)?),
        false => Place::Here(check_requirements(plan, &*system)?.into()),
    };
    plan.arguments.checks.as_deref().map(own_checks::warn_of_others).transpose()?;
    let owed = plan.owed(&*system)?;
    let fixed = plan
        .arguments
        .crash_images
        .map(|_| FixedPath::open(RandomState::new().hash_one(started)))
        .transpose()?;
    let store = Store::open(&plan.arguments.store)?;
    clean_up(store.path())?;
    let name = plan.arguments.run_name();
    let folder = store.create_run(&name, plan.arguments.seed, started)?;
    sensitive::hide(folder.path())?;
    let plan = &plan.in_folder(folder.path());
    write_plan(plan, &owed, &folder)?;
    // They stay empty if the cluster does not start.
    folder.write_atomic("history.jsonl", b"")?;
    folder.write_atomic("faults.jsonl", b"")?;

    let network = match &place {
        Place::Machine(_) => exact::NETWORK.to_owned(),
        Place::Here(hosts) => hosts.reason().to_owned(),
    };
    let Arguments { nodes, system: system_name, seed, .. } = &plan.arguments;
    let nodes = counted(*nodes as u64, "node");
    tracing::info!("{name}: {nodes} of {system_name} on {network}, seed {seed}");
    let collector =
        plan.coverage.clone().map(|setup| RunCollector::start(setup, folder.path())).transpose()?;
    let mut record = match place {
        Place::Machine(machine) => match exact::record(plan, &machine, folder.path(), &stop) {
            Err(Error::Interrupted) => return Err(Error::Interrupted),
            recorded => recorded.unwrap_or_else(|error| Record { failure: Some(error), ..Record::new() }),
        },
        Place::Here(hosts) => {
            let imaging = fixed.as_ref().map(|fixed| Imaging { fixed, start: None, takes_images: true });
            record(
                plan,
                folder.path(),
                (*hosts, imaging),
                system,
                (rafture.clone(), collector.as_ref()),
                stop.clone(),
            )?
        }
    };
    sensitive::remove(folder.path(), &mut record)?;
    let site = fixed.as_ref().map(|fixed| Site { plan, rafture: &rafture, fixed, stop: &stop });
    let results = conclude(plan, &owed, &folder, record, Origin { network, started, began }, site)?;
    // After the verdict, which it must neither change nor delay.
    warn(collector.and_then(|collector| collector.finish().err()));
    // Before files are deleted that a replay compares.
    if plan.arguments.pack && plan.arguments.exact {
        exact::pack(folder.path())?;
    } else if plan.arguments.pack
        && let Some(first) = images::replay::Stored::of(&folder)?.first()
    {
        first.pack(&folder.path().with_extension("tar.gz"))?;
    }
    if results.verdict == Verdict::Valid {
        retention::apply(&store, &folder, &name, plan.arguments.keep)?;
    }
    sensitive::hand_over_dumps(&store, folder.path());
    hand_over(&store, folder.path());
    if fixed.is_some() {
        hand_over(&store, &folder.path().with_file_name(images::MEMORY_FILE));
    }
    Ok(Finished { results, folder })
}

/// Writes what a run is, before it has a result.
fn write_plan(plan: &RunPlan, owed: &plan::Owed, folder: &RunFolder) -> Result<(), Error> {
    plan.write(folder, owed)?;
    folder.write_atomic(SCHEDULE_FILE, plan.recorded(folder.path()).as_bytes())?;
    // The user's file can change before anybody looks into the run.
    let description = description(&plan.arguments);
    Ok(description.map_or(Ok(()), |text| folder.write_atomic(DESCRIPTION_FILE, text.as_bytes()))?)
}

/// Judges the record and its crash images, describes the run, and writes its files.
fn conclude(
    plan: &RunPlan,
    owed: &plan::Owed,
    folder: &RunFolder,
    mut record: Record,
    origin: Origin,
    site: Option<Site<'_>>,
) -> Result<Results, Error> {
    let (system, taken) = (plan.arguments.configured_system()?, record.taken.take());
    let evidence = Evidence::gather(plan, &*system, folder, record)?;
    let mut checkers = verdict::judge(owed, &evidence);
    if let Some((site, taken)) = site.zip(taken).filter(|_| evidence.record.failure.is_none()) {
        sensitive::hide(folder.path())?;
        verdict::images::add(images::test(site, taken, &evidence, &checkers), &mut checkers);
        sensitive::reveal(folder.path())?;
    }
    let described = describe(plan, &*system, folder.name(), origin, &evidence, checkers)?;
    write::write(folder, &evidence, described).inspect(|_| write::list(folder))
}

/// The text that describes the system, if it is a description.
pub fn description(arguments: &Arguments) -> Option<String> {
    let name = arguments.system.is_description().then(|| arguments.system.without_version())?;
    let shipped = systems::described::Shipped::named(name).map(|shipped| shipped.text.to_owned());
    shipped.or_else(|| Path::new(name).is_file().then(|| read_text(Path::new(name), "").ok())?)
}

/// Whether the store has a run in which the same system has served, with the same description.
fn has_started_before(arguments: &Arguments) -> bool {
    let text = description(arguments);
    let has_served = |run: &RunFolder| {
        std::fs::read_to_string(run.path().join(DESCRIPTION_FILE)).ok() == text
            && run
                .results()
                .is_ok_and(|results| results.system == *arguments.system && results.throughput > 0.0)
    };
    Store::open(&arguments.store).is_ok_and(|store| {
        store.names().unwrap_or_default().iter().any(|name| store.runs_of(name).iter().rev().any(has_served))
    })
}

/// Where the cluster runs.
enum Place {
    Here(Box<Hosts>),
    Machine(Booted),
}

/// Runs the cluster on `hosts`, with load and faults. Its files go to `folder`.
fn record(
    plan: &RunPlan,
    folder: &Path,
    (hosts, imaging): (Hosts, Option<Imaging<'_>>),
    system: Box<dyn System>,
    (rafture, collector): (PathBuf, Option<&RunCollector>),
    stop: watch::Receiver<bool>,
) -> Result<Record, Error> {
    // An own workload must share the state of this system.
    let workloads = systems::workloads(&*system, &plan.arguments.workload).map_err(Error::Argument)?;
    let fixed = imaging.map(|imaging| imaging.fixed);
    if let Some(fixed) = fixed {
        // Before any thread of the run, because commands of a description need the path too.
        let nodes = folder.join("nodes");
        std::fs::create_dir_all(&nodes)
            .and_then(|()| fixed.show(&nodes))
            .map_err(|source| Error::UnwritableFile(nodes, source))?;
    }
    let control = control_runtime(&hosts)?;
    let cluster =
        TestCluster::new(plan, (folder, fixed), hosts, system.into(), rafture, control.handle().clone());
    let record = match cluster {
        Ok(mut cluster) => {
            collector.inspect(|collector| collector.attach(&mut cluster.cluster));
            let is_fork = imaging.is_some_and(|imaging| imaging.start.is_some());
            let threads = if is_fork || plan.arguments.rate.is_some_and(|rate| rate <= ONE_THREAD_RATE) {
                1
            } else {
                2
            };
            let runtime =
                tokio::runtime::Builder::new_multi_thread().worker_threads(threads).enable_all().build()?;
            let record =
                runtime.block_on(execution::execute(cluster, &workloads, plan, (folder, imaging), stop));
            runtime.shutdown_background();
            record
        }
        Err(error) => Record { failure: Some(error), ..Record::new() },
    };
    control.shutdown_background();
    Ok(record)
}

/// After `sudo rafture …`, gives the results to the user who called `sudo`.
pub fn hand_over(store: &Store, folder: &Path) {
    if let Err(error) = store.hand_over(folder) {
        tracing::warn!("cannot make the user of `sudo` the owner of `{}`: {error}", folder.display());
    }
}

/// Checks that this machine has everything that the run needs. Returns the hosts: only opening them shows whether network
/// namespaces work.
///
/// This comes before the run has a folder, so that a refused run does not replace the link to the latest run.
fn check_requirements(plan: &RunPlan, system: &dyn System) -> Result<Hosts, Error> {
    let missing = |what: String| Err(Error::MissingRequirement(what));
    // Other machines have programs of their own.
    if plan.arguments.program.is_none()
        && plan.arguments.hosts.is_none()
        && let Some(reason) = system.missing_requirement()
    {
        return missing(format!("`{}` cannot run here: {reason}", plan.arguments.system));
    }
    if plan.arguments.hosts.is_none()
        && plan.arguments.workloads()?.iter().any(|workload| workload.model() == ModelKind::Etcd)
        && let Some(reason) =
            version(plan, system).and_then(|version| guarantees::too_old(&version, &plan.arguments.workload))
    {
        return missing(reason);
    }
    let mut hosts = match plan.arguments.machines()? {
        Some(machines) => Hosts::remote(&machines)?,
        None => Hosts::open(plan.arguments.network.parse().map_err(Error::Argument)?, plan.arguments.nodes)?,
    };
    if plan.arguments.system.is_description()
        && let Err(error) = hosts.name_nodes()
    {
        tracing::info!(
            "the nodes have no host names here: {error} (hint: give them addresses, such as `{{peer}}`)"
        );
    }
    if !system.profile().supports_proxies
        && let Some(reason) = hosts.missing_namespaces()
    {
        return missing(format!("`{}` cannot run here: {reason}", plan.arguments.system));
    }
    if let Some((_, reason)) = plan.schedule.missing_requirement(&Available::Machine(&hosts)) {
        return missing(reason);
    }
    if let Some(reason) = plan
        .arguments
        .crash_images
        .and_then(|_| hosts.missing_namespaces().or_else(rafture_nemesis::disk::missing_requirement))
    {
        return missing(format!("`--crash-images` cannot work here: {reason}"));
    }
    let store = &plan.arguments.store;
    let folder = store.ancestors().find(|folder| folder.is_dir()).unwrap_or(Path::new("."));
    match Reserve::TO_START.shortage(folder) {
        Some(shortage) => missing(format!("{shortage} (hint: free some, or use another machine)")),
        None => Ok(hosts),
    }
}
