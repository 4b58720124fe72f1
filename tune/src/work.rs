//! Carries out a plan: measures the disk, and then makes a recommendation.

use std::cell::RefCell;
use std::path::Path;
use std::time::Duration;

use rafture_nemesis::disk;
use rafture_reports::tune::{Timing, Trial, Tuning};
use tokio::sync::watch;

use crate::error::{Error, stopped};
use crate::sync::{self, Syncs};
use crate::vendor::Vendor;
use crate::{Library, Plan, TrialPlan, TuneArguments};

/// What all steps need.
pub(crate) struct Work<'a> {
    pub(crate) arguments: &'a TuneArguments,
    pub(crate) plan: Plan,
    /// The Raft that is simulated in place of our own.
    pub(crate) library: Option<RefCell<Library>>,
    /// The folder for temporary data of nodes.
    workplace: &'a Path,
    pub(crate) syncs: Syncs,
    pub(crate) stop: watch::Receiver<bool>,
}

/// Makes all trials, and returns them with their record. Nodes have their data in `workplace`. The caller adds the command line and its times to the result.
pub fn tune(
    arguments: &TuneArguments,
    mut plan: Plan,
    library: Option<Library>,
    workplace: &Path,
    stop: watch::Receiver<bool>,
) -> Result<(Tuning, Vec<Trial>), Error> {
    let mut syncs = Syncs::measure(workplace, [arguments.sync, arguments.sync_jitter])?;
    if let Some(measurements) = &plan.measurements
        && let Some(measured) = &measurements.models[0].syncs
    {
        syncs = syncs.like(measured, measurements.syncs_each());
    }
    let needs_fuse = !plan.is_simulated_only && syncs.disk_condition().is_some();
    if let Some(missing) = disk::missing_requirement().filter(|_| needs_fuse) {
        let message = format!("other disks are not possible here: {missing} (hint: --sim, or omit --sync)");
        return Err(Error::Cluster(message));
    }
    if let Some(library) = &library {
        plan.candidates
            .iter_mut()
            .chain(&mut plan.current)
            .for_each(|timing| *timing = library.scaled(timing));
        plan.default = Some(library.timing);
        plan.current = plan.current.or(plan.default);
        plan.system_name = library.name().to_owned();
        plan.vendor = Vendor::of("openraft").filter(|_| library.name().starts_with("openraft 0.9"));
        plan.floor.vendor = plan.vendor;
    }
    let work = Work { arguments, plan, library: library.map(RefCell::new), workplace, syncs, stop };
    let mut tuning = work.without_results();
    let trials = work.recommend(&mut tuning)?;
    Ok((tuning, trials))
}

impl Work<'_> {
    fn without_results(&self) -> Tuning {
        let mut network = self.plan.network.facts();
        let mut syncs = sync::description(self.syncs.wanted);
        if let Some(files) = &self.plan.measurements {
            // Next to measurements, an assumption must not look like one.
            if files.round_trips.count() == 0.0 && !self.arguments.gives_network() {
                network.description.insert_str(0, "assumed ");
            }
            if files.loss.is_none() {
                network.description = network.description.replace("no loss", "loss not measured");
            }
            syncs = if files.syncs.count() > 0.0 {
                "syncs as in the files".into()
            } else {
                format!("assumed {syncs}")
            };
        }
        network.description += &format!(", {syncs}");
        let slow_disk = self.syncs.warning().filter(|_| !self.plan.is_simulated_only);
        Tuning {
            format: Default::default(),
            command: String::new(),
            seed: self.arguments.seed,
            started: String::new(),
            seconds: 0.0,
            system: self.plan.stood_for().unwrap_or(&self.plan.system_name).to_owned(),
            nodes: self.plan.network.nodes(),
            network,
            target: self.plan.target,
            recommendation: None,
            unmet: None,
            warnings: Vec::from_iter(slow_disk),
            settings: Vec::new(),
            default: None,
            current: None,
            checks: Vec::new(),
            split_votes: Vec::new(),
            sections: Vec::new(),
        }
    }

    /// The timing that the system really has if it is configured with this one.
    pub(crate) fn real_timing(&self, timing: &Timing) -> Result<Timing, Error> {
        if self.library.is_some() {
            return Ok(*timing);
        }
        let config = self.plan.timing_config(timing).map_err(Error::Argument)?;
        Ok(crate::timing::reported_timing(&config.effective))
    }

    /// An error if the user has interrupted the command.
    pub(crate) fn check_stop(&self) -> Result<(), Error> {
        if *self.stop.borrow() { Err(stopped()) } else { Ok(()) }
    }

    /// Trials as the arguments describe them, without time in which nothing fails.
    pub(crate) fn trial_plan(&self, timings: &[Timing]) -> Result<TrialPlan, Error> {
        let group = self.plan.group.as_ref();
        let nodes = group.map_or(self.plan.network.nodes(), |group| group.nodes);
        Ok(TrialPlan {
            system: self.plan.system_name.clone(),
            nodes,
            timings: timings.to_vec(),
            failures: self.plan.failures.clone(),
            trials: self.plan.trials,
            steady: Duration::ZERO,
            seed: self.arguments.seed,
            disks: self.syncs.disk_condition(),
            links: self.plan.network.conditions(nodes),
            // Clusters that share a CPU lengthen the outages of each other (`benches/tuning-accuracy.md`).
            jobs: self
                .arguments
                .jobs
                .unwrap_or(std::thread::available_parallelism().map_or(1, |cpus| cpus.get().div_ceil(2))),
            folder: self.workplace.to_path_buf(),
            program: std::env::current_exe()?,
            pre_vote: self.arguments.pre_vote,
            short_logs: 0,
            options: self.plan.options.clone(),
            network: self.arguments.network,
            group: group.map(|group| group.table.clone()),
        })
    }
}
