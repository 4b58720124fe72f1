//! One attempt to find a bug in one version. Each has a folder in the store, so the benchmark goes on where it stopped.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use rafture::error::Error;
use rafture::for_xtask::{ATTEMPTS, Journal, Layout, unwritable};
use regex::Regex;
use serde::{Deserialize, Serialize};

use super::bugs::{Row, Words};

/// The name of the benchmark in the store.
pub(super) const NAME: &str = "bugs";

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
    /// A night on the bad version, with its number.
    Night(u64),
    /// A night on a server whose regressions are all off.
    GoodNight,
    /// Runs of such a server that count its marks.
    Marked(Marked),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Marked {
    /// The aimed run, which must reach the mark.
    Aimed,
    /// The same run without faults, which must not.
    Calm,
    /// A night, with its number.
    Night(u64),
}

/// An attempt that may still be to make.
#[derive(Clone, Copy)]
pub(super) struct Task<'a> {
    pub(super) row: Row<'a>,
    pub(super) kind: Kind,
    pub(super) signature: &'a Regex,
    pub(super) version: &'a str,
    pub(super) store: &'a Path,
    pub(super) attempts: &'a Attempts<'a>,
}

/// The attempts in a store.
pub(super) struct Attempts<'a> {
    store: &'a Path,
    journal: Journal<Attempt>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Attempt {
    /// All that decides it. One with another setup is out of date.
    pub(super) setup: String,
    /// What it has used of its budget: CPU time in the simulator, and the time on the clock with real processes.
    pub(super) seconds: f64,
    pub(super) processor_seconds: f64,
    /// The runs with real processes, and those among them that were valid or invalid.
    pub(super) runs: u64,
    pub(super) verdicts: u64,
    /// It ends when it has this.
    pub(super) find: Option<Find>,
    /// The run with its find ended after the budget of its night.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_late: bool,
    /// Of all failures of a night.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) signatures: BTreeSet<String>,
    /// How often the mark was reached, if it counts marks. `seconds` is then the time until the first one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) marks: Option<u64>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Find {
    pub(super) check: String,
    pub(super) sentence: String,
    pub(super) command: String,
    /// Its small case, below the store.
    pub(super) case: Option<PathBuf>,
}

impl<'a> Attempts<'a> {
    pub(super) fn open(store: &'a Path) -> Result<Attempts<'a>, Error> {
        Ok(Attempts { store, journal: Journal::open(store.join(NAME).join(ATTEMPTS), Layout::Attempts)? })
    }

    /// `None` if the bug has no such attempt.
    pub(super) fn task(&'a self, row: Row<'a>, kind: Kind) -> Option<Task<'a>> {
        let bug = row.bug;
        let version = match kind {
            Kind::Written if bug.case.is_none() && bug.schedule.is_none() => return None,
            Kind::Search(_) if bug.is_regression() => return None,
            Kind::Marked(_) if bug.marks.is_empty() => return None,
            Kind::Search(_) | Kind::Written | Kind::Night(_) | Kind::Marked(_) => &bug.bad,
            Kind::GoodCase | Kind::GoodNight if bug.is_regression() => &bug.bad,
            Kind::GoodNight => return None,
            Kind::GoodSearch | Kind::GoodCase => bug.good.as_ref()?,
        };
        let signature = &bug.signature.as_ref()?.0;
        Some(Task { row, kind, signature, version, store: self.store, attempts: self })
    }

    /// The searches or the nights of the bad version.
    pub(super) fn series(&'a self, row: Row<'a>, kind: fn(u64) -> Kind) -> Vec<Attempt> {
        (1..).map_while(|number| self.task(row, kind(number))?.stored()).collect()
    }
}

impl Task<'_> {
    pub(super) fn is_search(&self) -> bool {
        self.seed().is_some()
    }

    pub(super) fn seed(&self) -> Option<u64> {
        match self.kind {
            Kind::Search(seed) | Kind::Night(seed) | Kind::Marked(Marked::Night(seed)) => Some(seed),
            Kind::GoodSearch | Kind::GoodNight => Some(1),
            Kind::Written | Kind::GoodCase | Kind::Marked(_) => None,
        }
    }

    pub(super) fn is_night(&self) -> bool {
        matches!(self.kind, Kind::Night(_) | Kind::GoodNight | Kind::Marked(Marked::Night(_)))
    }

    /// The regression that is on.
    pub(super) fn switch(&self) -> Option<&str> {
        (self.row.bug.is_regression() && matches!(self.kind, Kind::Written | Kind::Night(_)))
            .then_some(&self.row.bug.id)
    }

    pub(super) fn key(&self) -> String {
        let kind = match self.kind {
            Kind::Search(seed) => seed.to_string(),
            Kind::GoodSearch => "good".into(),
            Kind::Written => "written".into(),
            Kind::GoodCase => "good-case".into(),
            Kind::Night(number) => format!("night-{number}"),
            Kind::Marked(Marked::Aimed) => "mark-aimed".into(),
            Kind::Marked(Marked::Calm) => "mark-calm".into(),
            Kind::Marked(Marked::Night(number)) => format!("mark-night-{number}"),
            // All regressions of a version share it.
            Kind::GoodNight => return format!("{}-{}.good-night", self.row.system.id, self.version),
        };
        format!("{}.{kind}", self.row.bug.id)
    }

    /// The file for the messages of its process.
    pub(super) fn log(&self) -> Result<PathBuf, Error> {
        let folder = self.store.join(NAME).join(ATTEMPTS).join(self.key());
        fs::create_dir_all(&folder).map_err(unwritable(&folder))?;
        Ok(folder.join("log"))
    }

    /// The flags of its runs with real processes, which take turns.
    pub(super) fn runs(&self) -> &[Words] {
        match self.row {
            Row { bug, .. } if !self.is_search() => bug.schedule.as_slice(),
            Row { system, bug } if bug.runs.is_empty() => &system.runs,
            Row { bug, .. } => &bug.runs,
        }
    }

    fn setup(&self) -> String {
        let Task { row: Row { system, bug }, signature, version, .. } = self;
        if self.kind == Kind::GoodNight {
            return (*version).to_owned();
        }
        let edits = bug.is_regression().then(|| format!("{:?}", bug.edits));
        let marks =
            matches!(self.kind, Kind::Marked(_)).then(|| format!("{:?}{:?}", system.notes, bug.marks));
        let night = self.is_night().then(|| format!("{:?}", bug.night));
        let flags = self.runs().iter().chain([&system.flags]).map(ToString::to_string);
        let parts = [(*version).to_owned(), signature.to_string()].into_iter().chain(flags);
        parts
            .chain(bug.without.clone())
            .chain(edits)
            .chain(marks)
            .chain(night)
            .collect::<Vec<_>>()
            .join(" | ")
    }

    /// What the store has of it, unless that is out of date.
    pub(super) fn stored(&self) -> Option<Attempt> {
        let attempt = self.attempts.journal.get(&self.key()).filter(|one| one.setup == self.setup())?;
        // The unchanged server can turn out to have the same failure. The night has ended at that failure, so it is not a miss either.
        let is_refuted = self.is_night()
            && self.switch().is_some()
            && attempt.find.as_ref().is_some_and(|find| !self.unchanged_server_lacks(&find.check));
        (!is_refuted).then_some(attempt)
    }

    /// Whether the server without regressions has had its night, and neither that night nor `known` has this signature.
    pub(super) fn unchanged_server_lacks(&self, signature: &str) -> bool {
        let control = self.attempts.task(self.row, Kind::GoodNight).and_then(|task| task.stored());
        self.row.system.known.iter().all(|known| known != signature)
            && control.is_some_and(|control| !control.signatures.contains(signature))
    }

    pub(super) fn save(&self, attempt: Attempt) -> Result<(), Error> {
        self.attempts.journal.put(self.key(), Attempt { setup: self.setup(), ..attempt })
    }

    /// Whether the store has it for this budget in seconds.
    pub(super) fn is_done(&self, budget: f64) -> bool {
        self.stored().is_some_and(|one| one.find.is_some() || one.marks.is_some() || one.seconds >= budget)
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::bugs::{rows, systems};

    #[test]
    fn a_stored_find_stops_counting_when_the_unchanged_server_has_its_signature() {
        let (store, mut systems) = (tempfile::tempdir().expect("a folder"), systems(&[]).expect("the bugs"));
        for (number, (known, in_control, nights)) in
            [("a/b", "a/b", 1), ("a/found", "a/b", 0), ("a/b", "a/found", 0), ("a/b", "a/b", 1)]
                .into_iter()
                .enumerate()
        {
            systems.iter_mut().for_each(|system| system.known = vec![known.into()]);
            let row = rows(&systems).into_iter().find(|row| row.bug.is_regression()).expect("a regression");
            let attempts = Attempts::open(store.path()).expect("a store");
            let save =
                |kind, attempt| attempts.task(row, kind).expect("a task").save(attempt).expect("a file");
            save(Kind::GoodNight, Attempt { signatures: [in_control.into()].into(), ..Attempt::default() });
            if number == 0 {
                let find = Find {
                    check: "a/found".into(),
                    sentence: String::new(),
                    command: String::new(),
                    case: None,
                };
                save(Kind::Night(1), Attempt { find: Some(find), ..Attempt::default() });
            }
            assert_eq!(attempts.series(row, Kind::Night).len(), nights, "{known}, {in_control}");
        }
    }
}
