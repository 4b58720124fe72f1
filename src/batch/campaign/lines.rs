//! The line coverage of a night. Each run leaves its counts in its folder, and the night moves them into one sum.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Mutex;

use rafture_coverage::{RunCounts, Sum};
use rafture_reports::RunFolder;
use rafture_workloads::systems;

use super::campaign_file::{Campaign, Kind, meaning};
use super::night_folder::NightFolder;
use crate::batch::journal::names;
use crate::batch::runner::Shard;
use crate::coverage::{self, CoverageFlags, Prepared, only_warning};
use crate::error::{Error, require};
use crate::workers::NO_PANIC;

pub(super) struct Lines {
    /// The argument that makes a run collect its counts.
    pub(super) flag: String,
    sum: Mutex<Sum>,
}

/// Makes the trials. They come before the night has a folder, so that a refused night leaves nothing.
pub(super) fn prepare(flags: &CoverageFlags, campaign: &Campaign, store: &Path) -> Result<Prepared, Error> {
    require(
        campaign.kind == Kind::Runs,
        "searches in the simulator have no line coverage (hint: leave out --coverage)",
    )?;
    let (mut run, axes) = campaign.given_flags();
    let has_builds = axes
        .iter()
        .any(|axis| axis.len() > 1 && ["system", "program", "upgrade-to"].contains(&&*axis[0].name));
    require(
        !has_builds,
        "--coverage cannot add up the counts of several programs (hint: one campaign for each)",
    )?;
    run.extend(axes.iter().filter_map(|axis| axis.first().cloned()));
    let given = run.iter().chain(axes.iter().flatten()).filter(|flag| flag.name == "workload");
    let mut workloads = BTreeSet::from_iter(given.map(|flag| flag.value.clone()));
    if workloads.is_empty() && campaign.is_exploring {
        let system = meaning(&run).map_err(Error::Argument)?.configured_system()?;
        workloads.extend(systems::supported_workloads(&*system));
    }
    flags.prepare(&run, &Vec::from_iter(workloads.iter().map(String::as_str)), store)
}

impl Lines {
    /// Continues the sum of the night, if it has one of the same build.
    pub(super) fn open(prepared: Prepared, night: &NightFolder, shard: Shard) -> Result<Lines, Error> {
        let setup = prepared.setup.clone();
        let sum = Mutex::new(prepared.open(&night.path, &shard.to_string()).map_err(Error::Argument)?);
        let lines = Lines {
            flag: coverage::flag_for_children(&setup, &night.path.join("coverage/setup.json"))?,
            sum,
        };
        // A killed night has left the counts of its last runs.
        let runs = night.store.join(&night.record.name);
        let left = names(&runs).into_iter().map(|name| runs.join(name)).filter(|run| RunCounts::are_in(run));
        left.filter_map(|run| RunFolder::open(run).ok())
            .filter(|run| night.has(run))
            .for_each(|run| lines.add(&run));
        Ok(lines)
    }

    /// Moves the counts of a run into the sum.
    pub(super) fn add(&self, run: &RunFolder) {
        if let Some((counts, circumstances)) = coverage::take(run) {
            only_warning(self.sum.lock().expect(NO_PANIC).add(counts, &circumstances));
        }
    }
}

/// Writes the page and LCOV of the night in this folder, if it has counts.
pub(super) fn write_reports(night: &Path) {
    let name = |folder: Option<&Path>| {
        folder.and_then(Path::file_name).unwrap_or_default().to_string_lossy().into_owned()
    };
    only_warning(rafture_coverage::write_reports(
        night,
        &format!("{} · {}", name(night.ancestors().nth(2)), name(Some(night))),
    ));
}
