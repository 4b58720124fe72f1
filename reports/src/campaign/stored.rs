//! A night and its runs as their files have them: with recovery times, for which the released structs have no field.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Entry, Night};
use crate::recovery_time::{FaultTime, RecoveryTimes, Summary, Time};
use crate::results::Results;

/// The file of one run in the folder of a night.
#[doc(hidden)]
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct StoredEntry {
    #[serde(flatten)]
    pub entry: Entry,
    #[serde(skip_serializing_if = "Option::is_none")]
    recovery_times: Option<Vec<Time>>,
}

/// The content of `summary.json`.
#[doc(hidden)]
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct StoredNight {
    #[serde(flatten)]
    pub night: Night,
    #[serde(default)]
    pub(super) recovery_times: NightTimes,
}

/// Runs that have only outages are missing here.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct NightTimes {
    /// Of all gaps in the runs that count for figures. A single run has too few for a high quantile.
    pub(super) by_system: BTreeMap<String, Summary>,
    /// The same of the previous night.
    pub(super) before: BTreeMap<String, Summary>,
    pub(super) by_cell: BTreeMap<usize, Summary>,
}

impl StoredEntry {
    /// An entry, with the recovery times of its run if that has results.
    pub fn new(entry: Entry, results: Option<&Results>) -> StoredEntry {
        let times = results.and_then(RecoveryTimes::of);
        StoredEntry {
            entry,
            recovery_times: times.map(|times| times.counted().map(FaultTime::time).collect()),
        }
    }
}

impl StoredNight {
    /// A night with the recovery times of its `entries`, and with those of the night before.
    pub fn new(night: Night, entries: &[StoredEntry], before: Option<&StoredNight>) -> StoredNight {
        let (mut by_cell, mut pooled) = (BTreeMap::new(), BTreeMap::<String, Vec<Time>>::new());
        for StoredEntry { entry, recovery_times } in entries {
            let Some(times) = recovery_times else { continue };
            by_cell.insert(entry.cell, Summary::of(times));
            if entry.counts_for_figures() {
                pooled.entry(entry.system.clone()).or_default().extend(times);
            }
        }
        let by_system = pooled.into_iter().map(|(system, times)| (system, Summary::of(&times))).collect();
        let before = before.map(|before| before.recovery_times.by_system.clone()).unwrap_or_default();
        StoredNight { night, recovery_times: NightTimes { by_system, before, by_cell } }
    }

    /// The night as a page. `link` returns the address of a run's report.
    pub fn html(&self, link: &dyn Fn(&str) -> String) -> String {
        super::page::html_with(&self.night, &self.recovery_times, link)
    }

    /// The same without the frame of the page.
    pub(crate) fn content(&self, link: &dyn Fn(&str) -> String) -> maud::Markup {
        super::page::content(&self.night, &self.recovery_times, link)
    }

    /// The night as Markdown.
    pub fn markdown(&self) -> String {
        super::text::markdown_with(&self.night, &self.recovery_times)
    }

    /// The night for the terminal.
    pub fn terminal(&self) -> String {
        super::text::terminal_with(&self.night, &self.recovery_times)
    }
}
