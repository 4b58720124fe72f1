//! The folder of a night: which of its runs are complete, and how it continues after an interruption.
//!
//! ```text
//! runs/nightly/nights/20261126T020000/
//!   night.json            the campaign file, and how much time was spent
//!   cells/17.json         the result of one run
//!   canaries.json         planted bugs that had to be found
//!   logs/17.log           messages of a run that was not valid
//!   night.html summary.json summary.md junit.xml
//! ```
//!
//! Each run has its night and its cell as labels. So a complete run counts even if the campaign was killed before it wrote the
//! result down, and an incomplete run is deleted and made again.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use nix::fcntl::{Flock, FlockArg};
use rafture_nemesis::clean;
use rafture_reports::Results;
use rafture_reports::campaign::{Canary, Entry, Night, StoredEntry, StoredNight};
use rafture_reports::store::{RunFolder, UtcTime, check_name, replace};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::campaign_file::{Campaign, Cell, mix_bits};
use crate::error::{Error, require};
use crate::run::Plan;

/// Names of the labels of each run.
const CAMPAIGN: &str = "campaign";
const NIGHT: &str = "night";
const CELL: &str = "cell";
/// The value of the label `cell` for a run that looks for the canary.
pub(super) const CANARY: &str = "canary";

/// How long a run may take to end after its campaign was killed.
const END_TIMEOUT: Duration = Duration::from_secs(10);

/// One part of a night, for one machine. The first part is number 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Shard {
    number: usize,
    of: usize,
}

/// The content of `night.json`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Record {
    /// Name of the campaign.
    pub(super) name: String,
    pub(super) night: String,
    /// The text of the campaign file at the start of the night.
    pub(super) file: String,
    /// Number of runs in the whole matrix.
    pub(super) cells: usize,
    pub(super) shards: Vec<Shard>,
    /// UTC.
    pub(super) started_at: String,
    /// Time that was spent on it so far.
    pub(super) spent_s: f64,
    /// Whether it is over. If not, the next start of the campaign continues it.
    pub(super) ended: bool,
    /// Why some runs were not made, if so.
    pub(super) stopped: Option<String>,
}

#[derive(Debug)]
pub(super) struct NightFolder {
    pub(super) path: PathBuf,
    pub(super) store: PathBuf,
    pub(super) record: Record,
    /// Keeps other campaigns from continuing the same night.
    _lock: Flock<File>,
}

impl Shard {
    pub(crate) const WHOLE: Shard = Shard { number: 1, of: 1 };

    /// Whether a run belongs to this part.
    pub(crate) fn has(self, cell: usize) -> bool {
        cell % self.of == self.number - 1
    }
}

impl std::str::FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Shard, String> {
        let parts =
            text.split_once('/').and_then(|(number, of)| Some((number.parse().ok()?, of.parse().ok()?)));
        parts
            .filter(|(number, of)| (1..=*of).contains(number))
            .map(|(number, of)| Shard { number, of })
            .ok_or_else(|| format!("invalid shard `{text}` (hint: `1/4` is the first of four)"))
    }
}

impl NightFolder {
    /// Continues the last night of the campaign, or starts a new one if that has ended. `name` chooses a night.
    pub(super) fn open(
        store: &Path,
        campaign: &Campaign,
        shard: Shard,
        name: Option<&str>,
    ) -> Result<NightFolder, Error> {
        let nights = store.join(&campaign.name).join("nights");
        let now = UtcTime::from(SystemTime::now());
        // Shards on several machines get the same name on the same day.
        let new = if shard == Shard::WHOLE { now.compact() } else { now.compact()[..8].to_owned() };
        let is_same = |record: &Record| record.file == campaign.text && record.shards == [shard];
        let last = records(&nights).into_iter().rfind(|record| !record.ended && is_same(record));
        let night = name.map(str::to_owned).or(last.map(|record| record.night)).unwrap_or(new);
        check_name(&night)?;
        let path = nights.join(&night);
        let unwritable = |source| Error::UnwritableFile(path.clone(), source);
        let folders = ["cells", "logs"].iter().try_for_each(|folder| fs::create_dir_all(path.join(folder)));
        let lock = folders.and_then(|()| File::create(path.join("lock"))).map_err(unwritable)?;
        let shown = path.display();
        let lock = Flock::lock(lock, FlockArg::LockExclusiveNonblock).map_err(|_| {
            let hint = "(hint: --night NAME starts another night)";
            Error::Argument(format!("another campaign is working on the night `{shown}` {hint}"))
        })?;
        let file = path.join("night.json");
        let record = if file.exists() {
            let record = read_json(&file)?;
            let hint = "(hint: --night NAME starts another night)";
            let message = format!("the night `{shown}` has another campaign file or shard {hint}");
            require(is_same(&record), &message)?;
            record
        } else {
            Record {
                name: campaign.name.clone(),
                night,
                file: campaign.text.clone(),
                cells: campaign.cells(0).len(),
                shards: vec![shard],
                started_at: now.to_string(),
                spent_s: 0.0,
                ended: false,
                stopped: None,
            }
        };
        let folder = NightFolder { path, store: store.to_owned(), record, _lock: lock };
        folder.save()?;
        Ok(folder)
    }

    /// The seed from which the seeds of this night's runs are made.
    pub(super) fn seed(&self, campaign: &Campaign) -> u64 {
        let text = format!("{} {}", self.record.name, self.record.night);
        campaign.seed.unwrap_or_else(|| text.bytes().fold(0, |hash, byte| mix_bits(hash ^ u64::from(byte))))
    }

    pub(super) fn save(&self) -> Result<(), Error> {
        write(&self.path.join("night.json"), &self.record)
    }

    /// The file for the messages of a run.
    pub(super) fn log(&self, cell: &str) -> PathBuf {
        self.path.join("logs").join(format!("{cell}.log"))
    }

    /// Writes the result of a run.
    pub(super) fn put(&self, entry: &Entry, results: Option<&Results>) -> Result<(), Error> {
        write(
            &self.path.join(format!("cells/{}.json", entry.cell)),
            &StoredEntry::new(entry.clone(), results),
        )
    }

    /// The planted bugs that were looked for. None at first.
    pub(super) fn canaries(&self) -> Vec<Canary> {
        read_json(&self.path.join("canaries.json")).unwrap_or_default()
    }

    pub(super) fn put_canary(&self, canary: Canary) -> Result<(), Error> {
        write(&self.path.join("canaries.json"), &[canary])
    }

    /// Finds runs of this night whose results were not written down, because the campaign was killed. Complete runs count; others
    /// are deleted. Returns how many counted.
    pub(super) fn recover_runs(&self, cells: &[Cell]) -> Result<usize, Error> {
        let done: Vec<usize> = entries(&self.path)?.iter().map(|entry| entry.cell).collect();
        let mut recovered = 0;
        // Folders of runs begin with their time, so runs of earlier nights can be skipped.
        let began: String =
            self.record.started_at.chars().filter(|c| c.is_ascii_digit() || *c == 'T').collect();
        let runs = self.store.join(&self.record.name);
        for name in names(&runs).into_iter().filter(|name| *name >= began) {
            let Ok(folder) = RunFolder::open(runs.join(&name)) else { continue };
            let Ok(plan) = Plan::read(&folder) else { continue };
            if plan.labels.get(NIGHT) != Some(&self.record.night) {
                continue;
            }
            // This process holds the lock, so the run belongs to a killed campaign and is about to end.
            wait_for_end(&plan.controller)?;
            let is_complete = folder.path().join("results.json").exists();
            let cell = plan.labels.get(CELL);
            // All tries for a canary are made again, unless its result was written down.
            let is_canary_try = cell.is_some_and(|cell| cell == CANARY) && self.canaries().is_empty();
            if !is_complete || is_canary_try {
                fs::remove_dir_all(folder.path())
                    .map_err(|source| Error::UnwritableFile(folder.path().to_owned(), source))?;
                continue;
            }
            let cell = cell.and_then(|cell| cells.get(cell.parse::<usize>().ok()?));
            if let Some(cell) = cell.filter(|cell| !done.contains(&cell.index)) {
                self.finish(cell, &folder)?;
                recovered += 1;
            }
        }
        Ok(recovered)
    }

    /// Writes down the result of a run.
    pub(super) fn finish(&self, cell: &Cell, folder: &RunFolder) -> Result<Entry, Error> {
        let results = folder.results()?;
        let entry = Entry::of(cell.index, cell.title.clone(), &results, &folder.faults()?);
        self.put(&entry, Some(&results))?;
        Ok(entry)
    }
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

pub(super) fn night(path: &Path, record: &Record) -> Result<StoredNight, Error> {
    let share = (0..record.cells).filter(|cell| record.shards.iter().any(|shard| shard.has(*cell))).count();
    let (entries, before) = (stored_entries(path)?, previous_night(path, record));
    let night = Night {
        name: record.name.clone(),
        night: record.night.clone(),
        cells: record.cells,
        share,
        canaries: read_json(&path.join("canaries.json")).unwrap_or_default(),
        stopped: record.stopped.clone().filter(|_| entries.len() < share),
        before: before.as_ref().map(|before| before.night.as_previous()),
        entries: entries.iter().map(|stored| stored.entry.clone()).collect(),
    };
    Ok(StoredNight::new(night, &entries, before.as_ref()))
}

/// The last earlier night that has a summary.
fn previous_night(path: &Path, record: &Record) -> Option<StoredNight> {
    let nights = path.parent()?;
    let earlier = records(nights).into_iter().rev().filter(|other| other.started_at < record.started_at);
    let summary = |other: Record| read_json(&nights.join(other.night).join("summary.json")).ok();
    earlier.filter_map(summary).next()
}

/// All nights of a campaign, in the order of their start. Users can choose any name, so names do not show the order.
fn records(nights: &Path) -> Vec<Record> {
    let read = |name: String| read_json::<Record>(&nights.join(name).join("night.json")).ok();
    let mut records: Vec<Record> = names(nights).into_iter().filter_map(read).collect();
    records.sort_by(|a, b| a.started_at.cmp(&b.started_at).then_with(|| a.night.cmp(&b.night)));
    records
}

pub(super) fn write_summaries(path: &Path, stored: &StoredNight) -> Result<(), Error> {
    // The store is three folders above the folder of a night.
    let page = stored.html(&|run| format!("../../../{run}/report.html"));
    for (file, text) in [
        ("summary.md", stored.markdown()),
        ("junit.xml", rafture_reports::campaign::junit(&stored.night)),
        ("night.html", page),
    ] {
        let path = path.join(file);
        replace(&path, text.as_bytes()).map_err(|source| Error::UnwritableFile(path, source))?;
    }
    write(&path.join("summary.json"), stored)
}

/// The results in the folder of a night, in the order of the matrix.
pub(super) fn entries(path: &Path) -> Result<Vec<Entry>, Error> {
    Ok(stored_entries(path)?.into_iter().map(|stored| stored.entry).collect())
}

fn stored_entries(path: &Path) -> Result<Vec<StoredEntry>, Error> {
    let cells = path.join("cells");
    let files = names(&cells).into_iter().filter(|name| name.ends_with(".json"));
    let mut entries: Vec<StoredEntry> =
        files.map(|name| read_json(&cells.join(name))).collect::<Result<_, _>>()?;
    entries.sort_by_key(|stored| stored.entry.cell);
    Ok(entries)
}

/// Sorted names of the files in a folder, without the link `latest`. Empty if the folder does not exist.
pub(super) fn names(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut names: Vec<String> = entries
        .filter_map(|entry| entry.file_name().into_string().ok())
        .filter(|name| name != "latest")
        .collect();
    names.sort();
    names
}

pub(crate) fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T, Error> {
    let text = fs::read(path).map_err(|source| Error::UnreadableFile(path.to_owned(), source, ""))?;
    serde_json::from_slice(&text).map_err(|error| Error::invalid_json(path.to_owned(), &error))
}

pub(crate) fn write(path: &Path, value: &(impl Serialize + ?Sized)) -> Result<(), Error> {
    let mut text = serde_json::to_vec_pretty(value).expect("plain data");
    text.push(b'\n');
    replace(path, &text).map_err(|source| Error::UnwritableFile(path.to_owned(), source))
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
        named.save().expect("a record");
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
