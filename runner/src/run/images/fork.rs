//! The full test of an image: an ordinary run that starts from its files. `run/restart.rs` has the phase in which it differs.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use rafture_checker::verdict::Verdict;
use rafture_nemesis::fixed_path::FixedPath;
use rafture_nemesis::hosts::{Hosts, NetworkChoice};
use rafture_reports::results::violations::Violation;
use rafture_reports::results::{Results, StoredChecks};
use rafture_reports::store::RunFolder;
use tokio::sync::watch;
use tracing::subscriber::{NoSubscriber, with_default};

use super::Start;
use crate::error::Error;
use crate::run::describe::{Origin, describe};
use crate::run::execution::Imaging;
use crate::run::plan::{Item, Owed};
use crate::run::verdict::{self, Evidence, RECOVERY};
use crate::run::{RunPlan, record, sensitive, write, write_plan};

/// What all tests of the images of one run have in common.
#[derive(Clone, Copy)]
pub(in crate::run) struct Site<'a> {
    pub(in crate::run) plan: &'a RunPlan,
    /// The program of the built-in node.
    pub(in crate::run) rafture: &'a Path,
    pub(in crate::run) fixed: &'a FixedPath,
    pub(in crate::run) stop: &'a watch::Receiver<bool>,
}

/// A run that is judged, and has no reports yet.
pub(super) struct Fork {
    pub(super) evidence: Evidence,
    pub(super) checks: StoredChecks,
    origin: Origin,
    owed: Owed,
}

/// The folder of one test. It is removed when this is dropped, unless it is kept.
pub(super) struct Scratch(Option<PathBuf>);

impl Site<'_> {
    /// The time for all tests.
    pub(super) fn limit(&self) -> Duration {
        self.plan.arguments.crash_images.map_or(Duration::ZERO, |limit| limit.0)
    }

    /// Does `work` with new hosts, in a thread whose namespaces end with it. The messages of a run would only confuse there.
    pub(super) fn apart<T: Send>(
        &self,
        work: impl FnOnce(Hosts) -> Result<T, Error> + Send,
    ) -> Result<T, Error> {
        let arguments = &self.plan.arguments;
        let work = || {
            let mut hosts = Hosts::open(NetworkChoice::Netns, arguments.nodes)?;
            if arguments.system.is_description() {
                // The first run has said so if this is not possible.
                let _ = hosts.name_nodes();
            }
            with_default(NoSubscriber::new(), || work(hosts))
        };
        std::thread::scope(|scope| {
            let running = std::thread::Builder::new().name("image".into()).spawn_scoped(scope, work)?;
            running.join().unwrap_or_else(|panic| resume_unwind(panic))
        })
    }

    /// Makes the run in `folder`. With a `start`, that folder has the files of an image. With `takes_images`, the run takes its own.
    pub(super) fn run(
        &self,
        folder: &Path,
        start: Option<&Start>,
        takes_images: bool,
    ) -> Result<Fork, Error> {
        let (plan, started) = (self.plan, SystemTime::now());
        let elapsed = Duration::from_nanos(start.map_or(0, |start| start.clock.now()));
        let began = Instant::now().checked_sub(elapsed).unwrap_or_else(Instant::now);
        self.apart(|hosts| {
            let (network, system) = (hosts.reason().to_owned(), plan.arguments.configured_system()?);
            let mut owed = plan.owed(&*system)?;
            // What the history before the crash lacks is a matter of the first run.
            owed.retain(|item| start.is_none() || matches!(item, Item::Checker(_)));
            let imaging = Imaging { fixed: self.fixed, start, takes_images };
            let program = (self.rafture.to_owned(), None);
            let mut record =
                record(plan, folder, (hosts, Some(imaging)), system, program, self.stop.clone())?;
            sensitive::remove(folder, &mut record)?;
            let evidence = Evidence::gather(
                plan,
                &*plan.arguments.configured_system()?,
                &RunFolder::open(folder)?,
                record,
            )?;
            Ok(Fork {
                checks: verdict::judge(&owed, &evidence),
                evidence,
                origin: Origin { network, started, began },
                owed,
            })
        })
    }
}

impl Fork {
    /// The time since its start.
    pub(super) fn age(&self) -> Duration {
        self.origin.started.elapsed().unwrap_or_default()
    }

    /// Its certain violations, without those whose signatures are `known`.
    pub(super) fn violations(&self, known: &BTreeSet<String>) -> Vec<Violation> {
        let found = self.checks.values().flat_map(|check| &check.found);
        found.filter(|one| one.excuse.is_none() && !known.contains(&one.most_exact())).cloned().collect()
    }

    /// Whether its cluster has served again, and each checker has come to an end.
    pub(super) fn has_recovered(&self) -> bool {
        self.checks.get(RECOVERY).is_some_and(|check| check.verdict == Verdict::Valid)
            && self.checks.values().all(|check| !matches!(check.verdict, Verdict::Harness | Verdict::Unknown))
    }

    /// Writes all files of a run into its folder. `plan` has the command that repeats it.
    pub(super) fn store(self, plan: &RunPlan) -> Result<Results, Error> {
        let Fork { evidence, checks, origin, owed } = self;
        let (folder, system) = (RunFolder::open(&evidence.folder)?, plan.arguments.configured_system()?);
        write_plan(plan, &owed, &folder)?;
        write::write(&folder, &evidence, describe(plan, &*system, folder.name(), origin, &evidence, checks)?)
    }
}

impl Scratch {
    pub(super) fn create(path: PathBuf) -> io::Result<Scratch> {
        fs::create_dir_all(&path).map(|()| Scratch(Some(path)))
    }

    pub(super) fn path(&self) -> &Path {
        self.0.as_deref().expect("only `keep` takes it")
    }

    pub(super) fn keep(mut self) {
        self.0 = None;
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // If this fails, the folder goes with that of the run.
        let _ = self.0.as_ref().map(fs::remove_dir_all);
    }
}
