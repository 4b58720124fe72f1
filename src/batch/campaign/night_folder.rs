//! The folder of a night: which of its runs are complete, and how it continues after an interruption.
//!
//! ```text
//! runs/nightly/nights/20261126T020000/
//!   night.json            the campaign file, and how much time was spent
//!   cells/17.json         the result of one run
//!   canaries.json         planted bugs that had to be found
//!   measured.json         what a night that draws its runs has measured first
//!   attempts/             in a merged night: what each job has stored. Otherwise earlier attempts that did not work
//!   logs/17.log           messages of a run that was not valid
//!   coverage/             with `--coverage`: the counts of the lines, and their reports
//!   night.html summary.json summary.md junit.xml
//! ```
//!
//! Each run has its night and its cell as labels. So a complete run counts even if the campaign was killed before it wrote the
//! result down, and an incomplete run is deleted and made again.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use nix::fcntl::{Flock, FlockArg};
use rafture_checker::verdict::Verdict;
use rafture_nemesis::clean;
use rafture_reports::campaign::failures::Example;
use rafture_reports::campaign::{Canary, Entry, Night, Setup};
use rafture_reports::migrate::{self, refuse_later};
use rafture_reports::results::{INTERRUPTION, Results};
use rafture_reports::store::{RunFolder, StoreError, UtcTime, check_name, create_folders};
use serde::{Deserialize, Serialize};

use super::attempts::{self, Attempt};
use super::campaign_file::{Campaign, Cell, hash};
use crate::batch::journal::{Journal, Layout, names, read_json, unwritable, write, write_json};
use crate::batch::runner::Shard;
use crate::command_line::quoted;
use crate::error::{Error, require};
use crate::run::process::RunProcess;
use crate::run::{Arguments, RunPlan, features, flags};

/// Names of the labels of each run.
const CAMPAIGN: &str = "campaign";
const NIGHT: &str = "night";
const CELL: &str = "cell";
/// The value of the label `cell` for a run that looks for the canary.
pub(super) const CANARY: &str = "canary";
/// How that label begins for a run that only answers a question of the night.
pub(super) const TRIAL: &str = "trial-";
/// The same for a run with a fault that no system survives.
pub(super) const OWN_CANARY: &str = "canary-";
/// The folder of the attempts that a night keeps.
pub(super) const ATTEMPTS: &str = "attempts";

const SUMMARY: &str = "summary.json";
const OTHER_NIGHT: &str = "(hint: --night NAME starts another night)";
/// How long a run may take to end after its campaign was killed.
const END_TIMEOUT: Duration = Duration::from_secs(10);

/// The content of `night.json`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Record {
    /// Name of the campaign.
    pub(super) name: String,
    pub(super) night: String,
    /// The text of the campaign file at the start of the night.
    pub(super) file: String,
    /// Number of runs in the whole matrix.
    pub(super) cells: usize,
    pub(super) shards: Vec<Shard>,
    /// The checksum of the server that its runs have tested, if it is known.
    #[serde(default)]
    pub(super) build: Option<String>,
    /// Whether its results are computed from the attempts that it keeps.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_merged: bool,
    /// UTC.
    pub(super) started_at: String,
    /// Time that was spent on it so far.
    pub(super) spent_s: f64,
    /// Whether it is over. If not, the next start of the campaign continues it.
    pub(super) ended: bool,
    /// In a merged night: the shards that are not over.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) unfinished: Vec<Shard>,
    /// Why some runs were not made, if so.
    pub(super) stopped: Option<String>,
    #[serde(default)]
    pub(super) setup: Setup,
}

#[derive(Debug)]
pub(super) struct NightFolder {
    pub(super) path: PathBuf,
    pub(super) store: PathBuf,
    pub(super) record: Record,
    /// Keeps other campaigns from continuing the same night.
    _lock: Flock<File>,
}

/// The title of a drawn run names at most so many faults.
const NAMED_FAULTS_MAX: usize = 3;

impl Cell {
    /// The cell of a drawn run, without its arguments.
    pub(super) fn drawn(index: usize, run: &Arguments) -> Cell {
        let nodes = rafture_reports::counted(run.nodes as u64, "node");
        let faults = run.faults.iter().flat_map(|list| list.iter()).filter(|one| !one.spec.steers());
        let mut faults = Vec::from_iter(faults.map(|one| one.spec.to_string()));
        if faults.len() > NAMED_FAULTS_MAX {
            faults = vec![format!("{} kinds of faults", faults.len())];
        }
        let faults = if faults.is_empty() { "none".into() } else { faults.join(",") };
        let faults = if run.storm { format!("storm of {faults}") } else { faults };
        Cell {
            index,
            title: format!("{} · {nodes} · {faults}", run.workload),
            seed: run.seed,
            system: run.system.to_string(),
            ..Cell::default()
        }
    }

    /// The name of its result and of its log, and the label of its run.
    pub(super) fn key(&self) -> String {
        self.index.to_string()
    }

    /// Its result, from the folder of its run.
    pub(super) fn entry(&self, folder: &RunFolder) -> Result<Entry, Error> {
        let (results, faults) = (folder.results()?, folder.faults()?);
        let arguments = RunPlan::read(folder)?.arguments;
        let mut stored = Entry::of(self.index, self.title.clone(), &results);
        let effective = features::effective(&faults, &results);
        let flags = flags::of(&arguments).into_iter().map(|flag| (flag.name, flag.value)).collect();
        stored.facts.example = Example { flags, features: features::of_run(&arguments, effective) };
        stored.read_errors(folder.path());
        Ok(stored)
    }

    /// Its result if its process ended without one.
    pub(super) fn broken(&self, process: &RunProcess, message: String, seconds: f64) -> Entry {
        let (title, command) = (self.title.clone(), process.command());
        let entry = Entry::broken(self.index, title, &self.system, message, command, seconds);
        Entry { seed: Some(self.seed), ..entry }
    }
}

impl NightFolder {
    /// Continues the last night of the campaign, or starts a new one if that has ended or has tested another build. `name` chooses a night.
    pub(super) fn open(
        store: &Path,
        campaign: &Campaign,
        shard: Shard,
        name: Option<&str>,
    ) -> Result<NightFolder, Error> {
        let nights = store.join(&campaign.name).join("nights");
        // The new night needs the memory of the latest one, and must not leave a folder if it cannot read that.
        if let Some(latest) = records(&nights).pop() {
            refuse_later(&nights.join(latest.night).join(SUMMARY))?;
        }
        let now = UtcTime::from(SystemTime::now());
        // Shards on several machines get the same name on the same day.
        let new = if shard == Shard::WHOLE { now.compact() } else { now.compact()[..8].to_owned() };
        let is_same = |record: &Record| record.file == campaign.text && record.shards == [shard];
        let (descriptions, build) = (campaign.descriptions(), campaign.build()?);
        let is_current = |record: &Record| {
            record.setup.descriptions.as_ref().is_none_or(|stored| *stored == descriptions)
                && record.build.as_ref().is_none_or(|stored| *stored == build)
        };
        let last = records(&nights).into_iter().rfind(|record| {
            let is_open = !record.ended && !record.is_merged && !is_memory(&nights.join(&record.night));
            is_open && is_same(record) && is_current(record)
        });
        let mut unused = [new.clone()].into_iter().chain((2..).map(|number| format!("{new}-{number}")));
        let is_free = |night: &String| {
            let path = nights.join(night);
            let has_this_build = |other: &Record| other.build.is_some() && is_current(other);
            record(&path)
                .ok()
                .is_none_or(|other| shard != Shard::WHOLE && (is_memory(&path) || has_this_build(&other)))
        };
        let night =
            name.map(str::to_owned).or(last.map(|record| record.night)).or_else(|| unused.find(is_free));
        let night = night.expect("there are enough numbers");
        check_name(&night)?;
        let path = nights.join(&night);
        require_night(&path)?;
        if is_memory(&path) {
            // A repeated CI job has restored the summary of its first attempt. That stays the memory, as the previous night.
            let mut unused = (1..).map(|number| nights.join(format!("{night}-before-{number}")));
            let aside = unused.find(|aside| !aside.exists()).expect("there are enough numbers");
            fs::rename(&path, aside).map_err(unwritable(&path))?;
        }
        let lock = lock(&path)?;
        create_folders(&path.join("logs")).map_err(unwritable(&path))?;
        let file = path.join("night.json");
        let mut record = Record {
            name: campaign.name.clone(),
            night,
            file: campaign.text.clone(),
            cells: campaign.cells(0).len(),
            shards: vec![shard],
            build: Some(build.clone()),
            is_merged: false,
            started_at: now.to_string(),
            spent_s: 0.0,
            ended: false,
            unfinished: Vec::new(),
            stopped: None,
            setup: Setup { descriptions: Some(descriptions.clone()), ..Setup::default() },
        };
        if file.exists() {
            let stored = Attempt::read(&path)?;
            let has = |what: &str| format!("the night `{}` has {what}", path.display());
            let merged = "been merged (hint: repeat a shard with another --store, and merge that too)";
            require(!stored.record.is_merged, &has(merged))?;
            require(is_same(&stored.record), &has(&format!("another campaign file or shard {OTHER_NIGHT}")))?;
            require(
                is_current(&stored.record),
                &has(&format!("tested another build of the server {OTHER_NIGHT}")),
            )?;
            if stored.record.ended && stored.summary(None).verdict == Verdict::Harness {
                tracing::info!("{}, so it starts again", has("ended as `harness`"));
                stored.keep_in(&path)?;
                remove_results(&path)?;
            } else {
                record = Record { build: record.build, ..stored.record };
            }
        }
        write_json(&file, &record)?;
        Ok(NightFolder { path, store: store.to_owned(), record, _lock: lock })
    }

    /// The seed from which the seeds of this night's runs are made.
    pub(super) fn seed(&self, campaign: &Campaign) -> u64 {
        let text = format!("{} {}", self.record.name, self.record.night);
        campaign.seed.unwrap_or_else(|| hash(&text))
    }

    /// Writes the record, with the time that all starts of the night have taken.
    pub(super) fn save(&self, spent: Duration) -> Result<(), Error> {
        let record = Record { spent_s: spent.as_secs_f64(), ..self.record.clone() };
        write_json(&self.path.join("night.json"), &record)
    }

    /// The file for the messages of a run.
    pub(super) fn log(&self, cell: &str) -> PathBuf {
        self.path.join("logs").join(format!("{cell}.log"))
    }

    /// Whether this night has made a run.
    pub(super) fn has(&self, run: &RunFolder) -> bool {
        RunPlan::read(run).is_ok_and(|plan| plan.labels.get(NIGHT) == Some(&self.record.night))
    }

    /// Finds runs of this night whose results were not written down, because the campaign was killed. Complete runs count; others
    /// are deleted.
    pub(super) fn recover_runs(&self, cells: &[Cell], journal: &Journal<Entry>) -> Result<(), Error> {
        // Folders of runs begin with their time, so runs of earlier nights can be skipped.
        let began: String =
            self.record.started_at.chars().filter(|c| c.is_ascii_digit() || *c == 'T').collect();
        let runs = self.store.join(&self.record.name);
        // An earlier attempt can have made a run in the same second.
        let earlier = attempts::kept(&self.path)?.into_iter().flat_map(|attempt| attempt.runs);
        let earlier = BTreeSet::from_iter(earlier.filter_map(|run| run.run));
        let is_earlier = |name: &str| earlier.contains(&format!("{}/{name}", self.record.name));
        for name in names(&runs).into_iter().filter(|name| *name >= began && !is_earlier(name)) {
            let Ok(folder) = RunFolder::open(runs.join(&name)) else { continue };
            let Ok(plan) = RunPlan::read(&folder) else { continue };
            if plan.labels.get(NIGHT) != Some(&self.record.night) {
                continue;
            }
            // This process holds the lock, so the run belongs to a killed campaign and is about to end.
            wait_for_end(&plan.controller)?;
            let results =
                folder.path().join("results.json").exists().then(|| folder.results()).transpose()?;
            let results = results.filter(|results| !is_cut_short(results));
            let has_failed = results.as_ref().is_some_and(|results| results.verdict == Verdict::Invalid);
            let cell = plan.labels.get(CELL);
            // All tries for a canary are made again, unless its result was written down.
            let is_canary_try = cell.is_some_and(|cell| cell == CANARY) && canaries(&self.path).is_empty();
            let is_open = |prefix| {
                cell.and_then(|cell| cell.strip_prefix(prefix)).is_some_and(|key| journal.get(key).is_none())
            };
            if results.is_none() || is_canary_try || is_open(OWN_CANARY) || is_open(TRIAL) && !has_failed {
                fs::remove_dir_all(folder.path()).map_err(unwritable(folder.path()))?;
                continue;
            }
            let cell =
                cell.and_then(|cell| cell.trim_start_matches(TRIAL).parse().ok()).and_then(|index: usize| {
                    match self.record.setup.is_exploring {
                        true => Some(Cell::drawn(index, &plan.arguments)),
                        false => cells.get(index).cloned(),
                    }
                });
            if let Some(cell) = cell.filter(|cell| journal.get(&cell.key()).is_none()) {
                let mut stored = cell.entry(&folder)?;
                (stored.facts.after_s, stored.facts.is_drawn) =
                    (self.record.spent_s, self.record.setup.is_exploring);
                journal.put(cell.key(), stored)?;
                tracing::info!("{}: found the complete run of an interrupted campaign", cell.title);
            }
        }
        Ok(())
    }
}

/// Whether a run was interrupted before it found a violation, even one that an overload may explain. It is made again.
pub(super) fn is_cut_short(results: &Results) -> bool {
    results.verdict != Verdict::Invalid
        && results.found().is_empty()
        && results.checkers.contains_key(INTERRUPTION)
}

fn wait_for_end(controller: &str) -> Result<(), Error> {
    let deadline = Instant::now() + END_TIMEOUT;
    while clean::is_alive(controller) {
        if Instant::now() > deadline {
            let message =
                format!("process {controller} is still working on a run of this night (hint: kill it)");
            return Err(Error::Cluster(message));
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    Ok(())
}

/// Refuses a folder with files that no night of this format has written, because a night replaces and removes files in its folder.
pub(super) fn require_night(path: &Path) -> Result<(), Error> {
    refuse_later(&path.join(SUMMARY))?;
    // A night that was killed before its first record has left these, and nothing in them.
    let is_empty_part = |name: &String| {
        (["cells", "logs", "lock"].contains(&name.as_str()) || name.starts_with(".writing-"))
            && names(&path.join(name)).is_empty()
    };
    let message = format!("`{}` exists, and is not the folder of a night {OTHER_NIGHT}", path.display());
    require(path.join("night.json").exists() || names(path).iter().all(is_empty_part), &message)
}

/// Makes the folder of a night, and keeps other campaigns and merges out of it.
pub(super) fn lock(path: &Path) -> Result<Flock<File>, Error> {
    let file = create_folders(&path.join("cells")).and_then(|()| File::create(path.join("lock")));
    Flock::lock(file.map_err(unwritable(path))?, FlockArg::LockExclusiveNonblock).map_err(|_| {
        Error::Argument(format!(
            "another campaign is working on the night `{}` {OTHER_NIGHT}",
            path.display()
        ))
    })
}

/// Whether the folder has a summary without its runs. A CI job restores only that much of earlier nights.
pub(super) fn is_memory(path: &Path) -> bool {
    path.join(SUMMARY).exists() && ["cells", "lock", ATTEMPTS].iter().all(|name| !path.join(name).exists())
}

/// Removes what the night in this folder has found out. The folders of its runs stay.
pub(super) fn remove_results(path: &Path) -> Result<(), Error> {
    let is_cell =
        |name: &String| name.strip_suffix(".json").is_some_and(|cell| cell.parse::<usize>().is_ok());
    let cells = names(&path.join("cells")).into_iter().filter(is_cell).map(|name| format!("cells/{name}"));
    let files = cells.chain(["canaries.json", "measured.json"].map(Into::into)).map(|name| path.join(name));
    files.filter(|file| file.exists()).try_for_each(|file| fs::remove_file(&file).map_err(unwritable(&file)))
}

/// The results of the night in this folder.
pub(super) fn journal(path: &Path) -> Result<Journal<Entry>, Error> {
    Journal::open(path.join("cells"), Layout::Cells)
}

/// The finished runs of all nights in a store.
pub fn runs_of_nights(store: &Path) -> Result<Vec<Entry>, Error> {
    let mut runs = Vec::new();
    for nights in names(store).iter().map(|campaign| store.join(campaign).join("nights")) {
        for night in names(&nights) {
            runs.extend(journal(&nights.join(night))?.all()?);
        }
    }
    Ok(runs)
}

/// The night that has made the run in this folder, if the store still has it.
pub(crate) fn night_of(run: &Path, results: &Results) -> Option<Night> {
    migrate::File::Night
        .read(&run.parent()?.join("nights").join(results.labels.get(NIGHT)?).join(SUMMARY))
        .ok()
}

pub(super) fn record(path: &Path) -> Result<Record, Error> {
    read_json(&path.join("night.json"))
}

/// The planted bugs that were looked for. None at first.
pub(super) fn canaries(path: &Path) -> Vec<Canary> {
    read_json(&path.join("canaries.json")).unwrap_or_default()
}

pub(super) fn put_canaries(path: &Path, canaries: &[Canary]) -> Result<(), Error> {
    write_json(&path.join("canaries.json"), &canaries)
}

/// Sums up the night in this folder, and writes that in all formats.
pub(super) fn write_summaries(path: &Path) -> Result<Night, Error> {
    let present = Attempt::read(path)?;
    let mut stored = present.summary(previous_night(path, &present.record)?.as_ref());
    stored.line_coverage = rafture_coverage::stored_summary(path);
    add_comparisons(&mut stored, path.ancestors().nth(3).unwrap_or(path));
    write(&path.join("summary.md"), &stored.markdown())?;
    write(&path.join("junit.xml"), &stored.junit())?;
    stored.write_page(path)?;
    write_json(&path.join(SUMMARY), &stored)?;
    Ok(stored)
}

/// Gives each failure its command `rafture compare`.
fn add_comparisons(night: &mut Night, store: &Path) {
    let known =
        night.setup.known_file.as_ref().map(|file| format!(" --known {}", quoted(file))).unwrap_or_default();
    for failure in &mut night.failures {
        let example = night.entries.iter().find(|entry| failure.cells.first() == Some(&entry.cell));
        failure.compare = example.and_then(|entry| entry.run.as_deref()).map(|run| {
            let run = quoted(&store.join(run).to_string_lossy());
            format!("rafture compare {run}{known} --signature {} --new PROGRAM", failure.signature)
        });
    }
}

/// The last earlier night that has a readable summary. One of a later format is an error, because its failures would be forgotten.
pub(super) fn previous_night(path: &Path, record: &Record) -> Result<Option<Night>, Error> {
    let Some(nights) = path.parent() else { return Ok(None) };
    let earlier = records(nights).into_iter().rev().filter(|other| other.started_at < record.started_at);
    let mut summaries =
        earlier.map(|other| migrate::File::Night.read(&nights.join(other.night).join(SUMMARY)));
    Ok(summaries.find(|read| !matches!(read, Err(StoreError::Read(..)))).transpose()?)
}

/// All nights of a campaign, in the order of their start. Users can choose any name, so names do not show the order.
fn records(nights: &Path) -> Vec<Record> {
    let read = |night: String| record(&nights.join(&night)).ok().map(|record| Record { night, ..record });
    let mut records: Vec<Record> = names(nights).into_iter().filter_map(read).collect();
    records.sort_by(|a, b| a.started_at.cmp(&b.started_at).then_with(|| a.night.cmp(&b.night)));
    records
}

/// The label arguments of a run of this night. Labels in `more` come from the command line and replace those of the campaign file.
pub(super) fn labels(
    campaign: &Campaign,
    record: &Record,
    cell: &str,
    more: &BTreeMap<String, String>,
) -> Vec<String> {
    let own = [(CAMPAIGN, record.name.as_str()), (NIGHT, record.night.as_str()), (CELL, cell)];
    let own = own.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let all: BTreeMap<String, String> =
        campaign.labels.clone().into_iter().chain(more.clone()).chain(own).collect();
    all.into_iter().map(|(name, value)| format!("--label={name}={value}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::campaign::campaign_file;

    #[test]
    fn an_interrupted_night_continues_whatever_the_other_nights_are_called() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("night.toml");
        let campaign = |text: &str| {
            fs::write(&file, text).expect("a file");
            campaign_file::read(&file).expect("a campaign")
        };
        let first = campaign("name = \"n\"");
        let open = |campaign: &Campaign, asked: Option<&str>| {
            NightFolder::open(folder.path(), campaign, Shard::WHOLE, asked).expect("a night")
        };
        let mut named = open(&first, Some("zulu"));
        named.record.ended = true;
        named.save(Duration::ZERO).expect("a record");
        drop(named);
        let started = open(&first, None).record.night.clone();
        assert_ne!(started, "zulu", "zulu has ended");
        assert_eq!(open(&first, None).record.night, started);
        let held = open(&first, None);
        let error = NightFolder::open(folder.path(), &first, Shard::WHOLE, None).expect_err("it is locked");
        assert!(error.to_string().contains("another campaign is working on the night"), "{error}");
        drop(held);
        let other = campaign("name = \"n\"\nseed = 1");
        let error =
            NightFolder::open(folder.path(), &other, Shard::WHOLE, Some(&started)).expect_err("another file");
        assert!(error.to_string().contains("has another campaign file"), "{error}");
    }
}
