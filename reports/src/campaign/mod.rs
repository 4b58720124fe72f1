//! One night of a campaign as it is stored and shown: which runs it had, what failed and why, what is new, and how the figures changed.
//!
//! The program `rafture` decides what the runs mean, and stores the verdict with them. This module starts no run.
//!
//! | module | content |
//! |---|---|
//! | this file | `summary.json` |
//! | `entry`, `features` | one run, and its faults and settings |
//! | `failures`, `circumstances` | the runs with one signature, what they have in common, and the memory for the next night |
//! | `coverage`, `situations` | what all nights have reached |
//! | `names` | the signatures that can exist |
//! | `groups`, `overview` | what each summary lists |
//! | `text`, `terminal`, `page` | Markdown and JUnit; one screen; HTML |
//! | `links` | the stored page, and the runs that it links to |

pub mod circumstances;
pub mod coverage;
mod entry;
pub mod failures;
mod features;
mod groups;
mod links;
pub mod names;
mod overview;
mod page;
mod situations;
mod terminal;
mod text;

use std::collections::{BTreeMap, BTreeSet};

use rafture_checker::verdict::Verdict;
use serde::{Deserialize, Serialize};

use crate::line_coverage::LineCoverage;
use crate::measure;
use crate::migrate::Format;
use crate::recovery_time::{Summary, Time};
use crate::wording::{ended, shortened_prose};
use circumstances::SharedError;
use coverage::Coverage;
use failures::{Accepted, FailureGroup, Remembered, Shrunk};

pub use entry::{Entry, Facts};
pub use features::{Feature, Features, POWER_LOSS};
pub use links::unlink_deleted_runs;

/// The first screen of a page quotes this much of a reason.
const REASON_CHARACTERS: usize = 240;

/// The content of `summary.json`: one night of a campaign, or a shard of it, or several merged shards.
#[derive(Debug, Serialize, Deserialize)]
pub struct Night {
    #[serde(skip_deserializing)]
    pub format: Format,
    /// The name of the campaign.
    pub name: String,
    /// The name of the night. By default, its date.
    pub night: String,
    /// The verdict without the accepted failures.
    pub verdict: Verdict,
    /// In a night that draws its runs: `valid` if most of them were conclusive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conclusiveness: Option<Verdict>,
    /// The number of runs in the whole matrix.
    pub cells: usize,
    /// The number of runs that belong to these shards.
    pub share: usize,
    /// The runs, in order of the matrix, without their facts.
    pub entries: Vec<Entry>,
    /// The planted bugs that the night had to find.
    pub canaries: Vec<Canary>,
    /// Why some runs are missing, if so.
    pub stopped: Option<String>,
    /// The previous night, if there was one.
    pub before: Option<PreviousNight>,
    #[serde(default)]
    pub recovery_times: NightTimes,
    #[serde(default)]
    pub setup: Setup,
    #[serde(default, rename = "gaps")]
    pub untested: Vec<Untested>,
    #[serde(default)]
    pub failures: Vec<FailureGroup>,
    /// The lines of the known failures that match no violation of this night.
    #[serde(default)]
    pub unmatched: Vec<Accepted>,
    /// By cell: the runs that have another verdict without their accepted and refuted violations.
    pub remainders: BTreeMap<usize, Remainder>,
    #[serde(default)]
    pub remembered: Vec<Remembered>,
    /// Of this night and all earlier ones.
    #[serde(default)]
    pub coverage: Coverage,
    /// Of this night alone, if it has `--coverage`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line_coverage: Option<LineCoverage>,
    /// The errors that most of its runs have logged.
    #[serde(default)]
    pub frequent_errors: Vec<SharedError>,
    /// The runs that other nights do not have.
    #[serde(default)]
    pub drawn_cells: BTreeSet<usize>,
}

/// What a night was given, and what it has decided by itself.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Setup {
    /// Whether it draws its runs.
    pub is_exploring: bool,
    /// Whether it still runs, or was interrupted.
    pub is_unfinished: bool,
    pub accepted: Vec<Accepted>,
    /// The file with these lines, if the user has named one.
    pub known_file: Option<String>,
    /// What it has measured and left out, one sentence each.
    pub notes: Vec<String>,
    /// All that it can draw, with counts of zero.
    pub possible: Coverage,
    /// What it could not test, apart from what its runs show.
    #[serde(rename = "gaps")]
    pub untested: Vec<Untested>,
    pub planned_canaries: Vec<PlannedCanary>,
    /// In a merged night: the shards whose canary gave no answer. Each has a set-up of its own.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub shards_without_canary: Vec<String>,
    /// A checksum of the descriptions of its systems, if it is known.
    pub descriptions: Option<String>,
    /// The settings with which a cluster has served since these descriptions were written, such as `nodes=5`.
    pub started: Features,
}

/// A planted bug, or a fault that no system survives. A night must find it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Canary {
    /// The id of the planted bug, or the fault as `--faults` takes it.
    pub defect: String,
    /// Whether it was found.
    pub is_found: bool,
    /// The number of runs that searched for it.
    pub tries: usize,
    /// The verdict of the last of these runs, as a sentence.
    pub sentence: String,
    /// The command that repeats the last of these runs.
    pub command: String,
    /// The signatures by which a fault was found. A planted bug is in another program, so it has none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub signatures: Vec<String>,
}

/// A canary that a night must find.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PlannedCanary {
    /// Any of these may answer. See [`Canary::defect`].
    pub defects: Vec<String>,
    /// Why its last run could not tell.
    pub obstacle: Option<String>,
}

/// Something that a night was not able to test.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Untested {
    /// It is the same in each night, and names a test in `junit.xml`.
    pub name: String,
    /// What was not tested, and why.
    pub sentence: String,
    /// What the user can do.
    pub advice: String,
    /// The command that the advice means. It may be empty.
    pub command: String,
    /// The night is at best this.
    pub verdict: Verdict,
}

/// What a run is without its accepted and refuted violations.
#[derive(Debug, Serialize, Deserialize)]
pub struct Remainder {
    pub verdict: Verdict,
    /// Why it proves nothing, if so.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub sentence: String,
}

/// What a night needs to know about the previous one.
#[derive(Debug, Serialize, Deserialize)]
pub struct PreviousNight {
    night: String,
    /// The causes of its runs that were not valid, and had no signature.
    causes: BTreeSet<String>,
    /// By system.
    figures: BTreeMap<String, Figures>,
}

/// Figures of one system in one night: medians over the valid runs on a machine that was not overloaded.
#[derive(Debug, Serialize, Deserialize)]
struct Figures {
    runs: usize,
    /// Median over runs of the median outage.
    recovery_p50_ms: Option<f64>,
    /// Median over runs of the 99th percentile of outages.
    recovery_p99_ms: Option<f64>,
    /// Median over runs of successful operations per second.
    throughput: Option<f64>,
}

/// The recovery times of a night. Runs that have only outages are missing here.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct NightTimes {
    /// Of all gaps in the runs that count for figures. A single run has too few for a high quantile.
    by_system: BTreeMap<String, Summary>,
    /// The same of the previous night.
    before: BTreeMap<String, Summary>,
    by_cell: BTreeMap<usize, Summary>,
}

impl Night {
    /// What the next night needs to know about this one.
    pub fn as_previous(&self) -> PreviousNight {
        let causes = self.unsigned().filter(|entry| self.is_comparable(entry)).map(Entry::cause).collect();
        PreviousNight { night: self.night.clone(), causes, figures: self.figures() }
    }

    /// The smallest run that repeats this failure of this run. `run` is its folder in the store.
    pub fn shrunk(&self, signature: &str, run: &str) -> Option<Shrunk> {
        let cell = self.entries.iter().find(|entry| entry.run.as_deref() == Some(run))?.cell;
        let failure =
            self.failures.iter().find(|one| one.signature == signature && one.cells.contains(&cell))?;
        failure.shrunk.clone().filter(|shrunk| shrunk.failed > 0)
    }

    /// Whether each night has this run.
    fn is_comparable(&self, entry: &Entry) -> bool {
        !self.drawn_cells.contains(&entry.cell)
    }

    /// Whether clients have sent operations in real time. Searches in the simulator have no recovery and no throughput.
    fn has_load(&self) -> bool {
        self.entries.iter().any(|entry| entry.driven_s > 0.0)
    }

    fn figures(&self) -> BTreeMap<String, Figures> {
        let mut systems: BTreeMap<String, Vec<&Entry>> = BTreeMap::new();
        for entry in
            self.entries.iter().filter(|entry| entry.counts_for_figures() && self.is_comparable(entry))
        {
            systems.entry(entry.system.clone()).or_default().push(entry);
        }
        let median = |values: &mut dyn Iterator<Item = f64>| measure::median(&values.collect::<Vec<f64>>());
        let figures = |entries: Vec<&Entry>| Figures {
            runs: entries.len(),
            recovery_p50_ms: median(&mut entries.iter().filter_map(|entry| entry.recovery.p50_ms)),
            recovery_p99_ms: median(&mut entries.iter().filter_map(|entry| entry.recovery.p99_ms)),
            throughput: median(&mut entries.iter().map(|entry| entry.throughput)),
        };
        systems.into_iter().map(|(system, entries)| (system, figures(entries))).collect()
    }
}

impl NightTimes {
    /// The recovery times of these runs, beside those of the night before.
    pub fn of(entries: &[Entry], before: Option<&Night>) -> NightTimes {
        let (mut by_cell, mut pooled) = (BTreeMap::new(), BTreeMap::<String, Vec<Time>>::new());
        for entry in entries {
            let Some(times) = &entry.facts.recovery_times else { continue };
            by_cell.insert(entry.cell, Summary::of(times));
            if entry.counts_for_figures() && !entry.facts.is_drawn {
                pooled.entry(entry.system.clone()).or_default().extend(times);
            }
        }
        let by_system = pooled.into_iter().map(|(system, times)| (system, Summary::of(&times))).collect();
        let before = before.map(|before| before.recovery_times.by_system.clone()).unwrap_or_default();
        NightTimes { by_system, before, by_cell }
    }
}

impl PlannedCanary {
    /// One that has had no run yet.
    pub fn new(defects: &[&str]) -> PlannedCanary {
        PlannedCanary { defects: defects.iter().map(|name| (*name).to_owned()).collect(), obstacle: None }
    }

    /// Whether a run has found it or missed it.
    pub fn is_answered(&self, canaries: &[Canary]) -> bool {
        // A fault may have been limited to one kind of node.
        let is_planned = |defect: &str| self.defects.iter().any(|one| defect.split(':').next() == Some(one));
        canaries.iter().any(|canary| is_planned(&canary.defect))
    }
}

impl Untested {
    /// One without a command.
    pub fn new(name: &str, verdict: Verdict, sentence: String, advice: &str) -> Untested {
        Untested { name: name.into(), sentence, advice: advice.into(), command: String::new(), verdict }
    }
}

/// Whether a run with this verdict says something about the system.
pub fn is_conclusive(verdict: Verdict) -> bool {
    matches!(verdict, Verdict::Valid | Verdict::Invalid)
}

/// A reason as the first screen of a page has it.
pub fn brief(reason: &str) -> String {
    shortened_prose(&ended(reason), REASON_CHARACTERS)
}
