//! A trial is a short run without faults, in a temporary store. The first one proves that counts arrive and fit the sources.
//! All of them show which code needs no fault. Their counts are no part of a report.

use std::fs;
use std::path::Path;

use rafture_checker::verdict::Verdict;
use rafture_coverage::{RunCounts, Setup};

use crate::error::Error;
use crate::run::flags::{self, Flag};
use crate::run::process::RunProcess;
use crate::run::trial::fitting_flags;
use crate::run::{Arguments, RunPlan};

/// A trial takes these flags from the runs.
const TRIAL_FLAGS: &str = "system program option nodes workload network election-timeout heartbeat rate concurrency operation-timeout";
/// The temporary folder of a trial begins with this, and the id of its process.
const TRIAL_FOLDER: &str = "rafture-coverage-";
/// The hidden flag that gives a child process the set-up of its parent.
const SETUP_FLAG: &str = "coverage-setup";

pub(super) struct Trial {
    pub(super) counts: RunCounts,
    /// Why its cluster did not start.
    pub(super) failure: Option<String>,
}

pub(super) fn arguments(run: &[Flag]) -> Result<Arguments, Error> {
    flags::meaning(run).map_err(|error| Error::Argument(error.to_string().trim_end().into()))
}

/// The flags of the trial for runs with these flags.
fn own_flags(run: &[Flag]) -> Result<Vec<Flag>, Error> {
    let mut flags = Vec::from_iter(
        run.iter().filter(|flag| TRIAL_FLAGS.split(' ').any(|name| name == flag.name)).cloned(),
    );
    let fitting = fitting_flags(&*arguments(run)?.configured_system()?, None);
    flags.extend(fitting.into_iter().filter(|fitting| run.iter().all(|flag| flag.name != fitting.name)));
    let short = [
        ("faults", "none"),
        ("time-limit", "1s"),
        ("recovery-time", "1s"),
        ("fail-fast", "true"),
        ("keep", "results"),
    ];
    flags.extend(short.map(|(name, value)| Flag::new(name, value)));
    Ok(flags)
}

pub(super) fn make(run: &[Flag], setup: &Setup) -> Result<Trial, Error> {
    let mut flags = own_flags(run)?;
    tracing::info!("coverage: a short trial of {} without faults", arguments(&flags)?.workload);
    remove_old_trials();
    let folder =
        tempfile::Builder::new().prefix(&format!("{TRIAL_FOLDER}{}-", std::process::id())).tempdir()?;
    flags.push(Flag::new("store", folder.path().display()));
    let process = RunProcess {
        rafture: std::env::current_exe()?,
        subcommand: "run",
        arguments: [flags::words(&flags), vec![flag_for_children(setup, &folder.path().join("setup.json"))?]]
            .concat(),
        log: folder.path().join("trial.log"),
        is_disposable: true,
        is_drawn: false,
    };
    let results = process.run()?.0.map_err(|_| Error::MissingRequirement(process.last_message()))?;
    let counts = RunCounts::take(&folder.path().join(&results.name).join(&results.run)).unwrap_or_default();
    let has_failed = results.operations.is_empty() && results.verdict != Verdict::Valid;
    Ok(Trial { counts, failure: has_failed.then(|| results.reasons.join("; ")) })
}

/// Further trials, each with as many of these workloads as can share a run. Otherwise the code of a workload would seem to need faults.
pub(super) fn for_workloads(
    run: &[Flag],
    workloads: &[&str],
    setup: &Setup,
) -> Result<Vec<RunCounts>, Error> {
    let first = own_flags(run)?;
    let with = |group: &[&str]| {
        let others = first.iter().filter(|flag| flag.name != "workload").cloned();
        Vec::from_iter(others.chain([Flag::new("workload", group.join(","))]))
    };
    let is_possible = |group: &[&str]| arguments(&with(group)).is_ok_and(|run| RunPlan::new(&run).is_ok());
    let (tried, mut groups) = (arguments(&first)?.workload, Vec::<Vec<&str>>::new());
    for &workload in workloads.iter().filter(|&&workload| workload != tried && is_possible(&[workload])) {
        match groups.iter_mut().find(|group| is_possible(&[&group[..], &[workload]].concat())) {
            Some(group) => group.push(workload),
            None => groups.push(vec![workload]),
        }
    }
    // The night finds out by itself what does not work with this program.
    Ok(groups.iter().filter_map(|group| Some(make(&with(group), setup).ok()?.counts)).collect())
}

/// Ctrl-C during a trial leaves its folder.
fn remove_old_trials() {
    for entry in fs::read_dir(std::env::temp_dir()).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let process =
            name.strip_prefix(TRIAL_FOLDER).and_then(|rest| rest.split_once('-')?.0.parse::<u32>().ok());
        if process.is_some_and(|process| !Path::new(&format!("/proc/{process}")).exists()) {
            // It may belong to another user.
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

/// Stores the set-up in `file`, and returns the argument with which a run collects its counts and leaves them in its folder.
pub(crate) fn flag_for_children(setup: &Setup, file: &Path) -> Result<String, Error> {
    let written = serde_json::to_vec(setup)
        .map_err(Into::into)
        .and_then(|bytes| rafture_reports::store::replace(file, &bytes));
    written.map_err(|source| Error::UnwritableFile(file.to_owned(), source))?;
    Ok(format!("--{SETUP_FLAG}={}", file.display()))
}

/// The set-up that [`flag_for_children`] has stored.
pub(crate) fn read_setup(file: &Path) -> Result<Setup, Error> {
    let bytes = fs::read(file).map_err(|source| Error::UnreadableFile(file.to_owned(), source, ""))?;
    serde_json::from_slice(&bytes).map_err(|error| Error::invalid_json(file.to_owned(), &error))
}
