//! One attempt to find a bug in one version. Each has a folder in the store, so the benchmark goes on where it stopped.

use std::fs;
use std::path::{Path, PathBuf};

use regex::Regex;
use serde::{Deserialize, Serialize};

use super::bugs::Row;
use crate::batch::campaign::merge::ATTEMPTS;
use crate::batch::campaign::night_folder::{read_json, write};
use crate::error::Error;

/// The name of the benchmark in the store.
pub(super) const NAME: &str = "bugs";
const FILE: &str = "attempt.json";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    /// A search of the bad version, with its seed.
    Search(u64),
    /// The same search of the good version.
    GoodSearch,
    /// The written case or schedule on the bad version.
    Written,
    /// The case that was found or written, on the good version.
    GoodCase,
}

/// An attempt that may still be to make.
#[derive(Debug, Clone, Copy)]
pub(super) struct Task<'a> {
    pub(super) row: Row<'a>,
    pub(super) kind: Kind,
    pub(super) signature: &'a Regex,
    pub(super) version: &'a str,
    pub(super) store: &'a Path,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Attempt {
    /// All that decides it. One with another setup is out of date.
    setup: String,
    /// What it has used of its budget: processor time in the simulator, and the time on the clock with real processes.
    pub(super) seconds: f64,
    pub(super) processor_seconds: f64,
    /// The runs with real processes, and those among them that were valid or invalid.
    pub(super) runs: u64,
    pub(super) verdicts: u64,
    /// It ends when it has this.
    pub(super) find: Option<Find>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Find {
    pub(super) check: String,
    pub(super) sentence: String,
    pub(super) command: String,
    /// Its small case, below the store.
    pub(super) case: Option<PathBuf>,
}

impl<'a> Task<'a> {
    /// `None` if the bug has no such attempt.
    pub(super) fn new(row: Row<'a>, kind: Kind, store: &'a Path) -> Option<Task<'a>> {
        let bug = row.bug;
        let version = match kind {
            Kind::Written if bug.case.is_none() && bug.schedule.is_none() => return None,
            Kind::Search(_) | Kind::Written => &bug.bad,
            Kind::GoodSearch | Kind::GoodCase => bug.good.as_ref()?,
        };
        Some(Task { row, kind, signature: &bug.signature.as_ref()?.0, version, store })
    }

    pub(super) fn is_search(&self) -> bool {
        self.seed().is_some()
    }

    pub(super) fn seed(&self) -> Option<u64> {
        match self.kind {
            Kind::Search(seed) => Some(seed),
            Kind::GoodSearch => Some(1),
            Kind::Written | Kind::GoodCase => None,
        }
    }

    pub(super) fn folder(&self) -> PathBuf {
        let kind = match self.kind {
            Kind::Search(seed) => seed.to_string(),
            Kind::GoodSearch => "good".into(),
            Kind::Written => "written".into(),
            Kind::GoodCase => "good-case".into(),
        };
        self.store.join(NAME).join(ATTEMPTS).join(format!("{}.{kind}", self.row.bug.id))
    }

    /// The file for the messages of its process.
    pub(super) fn log(&self) -> Result<PathBuf, Error> {
        let folder = self.folder();
        fs::create_dir_all(&folder).map_err(|source| Error::UnwritableFile(folder.clone(), source))?;
        Ok(folder.join("log"))
    }

    fn setup(&self) -> String {
        let Task { row: Row { system, bug }, signature, version, .. } = self;
        let flags =
            if self.is_search() { Vec::from_iter(&system.runs) } else { Vec::from_iter(&bug.schedule) };
        let flags = flags.into_iter().chain([&system.flags]).map(ToString::to_string);
        let parts = [(*version).to_owned(), signature.to_string()].into_iter().chain(flags);
        parts.chain(bug.without.clone()).collect::<Vec<_>>().join(" | ")
    }

    /// What the store has of it.
    pub(super) fn stored(&self) -> Option<Attempt> {
        read_json::<Attempt>(&self.folder().join(FILE)).ok().filter(|attempt| attempt.setup == self.setup())
    }

    pub(super) fn save(&self, attempt: Attempt) -> Result<(), Error> {
        write(&self.log()?.with_file_name(FILE), &Attempt { setup: self.setup(), ..attempt })
    }

    /// Whether the store has it for this budget in seconds.
    pub(super) fn is_done(&self, budget: f64) -> bool {
        self.stored().is_some_and(|attempt| attempt.find.is_some() || attempt.seconds >= budget)
    }
}

impl Attempt {
    /// An attempt in the simulator.
    pub(super) fn simulated(processor_seconds: f64, find: Option<Find>) -> Attempt {
        Attempt { seconds: processor_seconds, processor_seconds, find, ..Attempt::default() }
    }

    /// Whether it says something about its version. Runs without a verdict do not.
    pub(super) fn counts(&self) -> bool {
        self.find.is_some() || 2 * self.verdicts >= self.runs
    }
}

/// The searches of the bad version that the store has.
pub(super) fn searches(row: Row<'_>, store: &Path) -> Vec<Attempt> {
    (1..).map_while(|seed| Task::new(row, Kind::Search(seed), store)?.stored()).collect()
}
