//! `rafture campaign`: many runs from one file.
//!
//! A campaign usually starts once a day, and one such start is called a night. If it is interrupted, the next start continues it.
//!
//! | module | content |
//! |---|---|
//! | `campaign_file` | the file, and the matrix of its runs |
//! | `night_folder` | what is stored of a night |
//! | `searches` | runs that are searches in the simulator |
//! | `merge` | the stores of several machines in one |

pub(crate) mod campaign_file;
pub(crate) mod merge;
pub(crate) mod night_folder;
mod searches;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, mpsc};
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use rafture_checker::verdict::Verdict;
use rafture_nemesis::clean;
use rafture_reports::campaign::{Canary, Entry, StoredNight};
use rafture_reports::{RunFolder, Store};
use serde_json::json;
use tokio::sync::watch;

use crate::command_line::as_started;
use crate::duration::Span;
use crate::error::{Error, require};
use crate::run::process::RunProcess;
use crate::run::{hand_over, pairs};
use crate::workers;
use campaign_file::{Campaign, Cell, Kind};
use night_folder::{NightFolder, Shard};

pub use merge::MergeArguments;

/// CPU cores that one cluster under faults uses.
const CORES_PER_JOB: usize = 2;
const JOBS_MAX: usize = 64;

/// Make all runs of a campaign file; start it again to continue after an interruption
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct CampaignArguments {
    #[command(subcommand)]
    other: Option<Other>,
    /// Campaign file (see docs/campaigns.md)
    #[arg(required = true, value_name = "FILE.toml")]
    file: Option<PathBuf>,
    /// Make only a part of the runs: `1/4` is the first quarter
    #[arg(long, value_name = "I/N")]
    shard: Option<String>,
    /// Runs at the same time [default: from the file, or cores / 2, or one search for each core]
    #[arg(long, value_name = "COUNT")]
    jobs: Option<usize>,
    /// Folder of all runs
    #[arg(long, default_value = "runs", value_name = "FOLDER")]
    store: PathBuf,
    /// Night to continue or start [default: the last unfinished, or a new one]
    #[arg(long, value_name = "NAME")]
    night: Option<String>,
    /// Start no more runs after so many failures [default: from the file]
    #[arg(long, value_name = "COUNT")]
    stop_after: Option<usize>,
    /// Label of every run, such as `commit=4f2a9c1`; repeatable
    #[arg(long = "label", value_name = "NAME=VALUE")]
    labels: Vec<String>,
    /// Print one JSON object on one line
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum Other {
    Merge(MergeArguments),
}

struct Progress<'a> {
    campaign: &'a Campaign,
    folder: NightFolder,
    labels: BTreeMap<String, String>,
    rafture: PathBuf,
    jobs: usize,
    stop_after: Option<usize>,
    stop: watch::Receiver<bool>,
    began: Instant,
}

/// Makes the runs of a night, or merges stores. Returns the worst verdict of all runs, or `vacuous` if the planted bug was not
/// found. `stop` makes the channel that says when no more runs may start.
pub fn campaign(
    arguments: &CampaignArguments,
    stop: impl FnOnce() -> Result<watch::Receiver<bool>, Error>,
) -> Result<Verdict, Error> {
    if let Some(Other::Merge(arguments)) = &arguments.other {
        return merge::merge(arguments);
    }
    let campaign = campaign_file::read(arguments.file.as_deref().expect("clap requires the file"))?;
    let labels = pairs("label", &arguments.labels)?;
    let has_labels = !labels.is_empty() || !campaign.labels.is_empty();
    require(
        campaign.kind == Kind::Runs || !has_labels,
        "searches in the simulator have no labels (hint: leave them out)",
    )?;
    let shard = arguments.shard.as_deref().map(str::parse::<Shard>).transpose().map_err(Error::Argument)?;
    let shard = shard.unwrap_or(Shard::WHOLE);
    let cores = if campaign.kind == Kind::Runs { CORES_PER_JOB } else { 1 };
    let default_jobs = (workers::processors() / cores).clamp(1, JOBS_MAX);
    let jobs = arguments.jobs.or(campaign.jobs).unwrap_or(default_jobs);
    let message = format!("cannot make {jobs} runs at the same time (hint: 1 to {JOBS_MAX})");
    require((1..=JOBS_MAX).contains(&jobs), &message)?;
    let store = Store::open(&arguments.store)?;
    clean::clean(store.path()).map_err(Error::CleanUp)?;
    let folder = NightFolder::open(store.path(), &campaign, shard, arguments.night.as_deref())?;
    let mut progress = Progress {
        campaign: &campaign,
        folder,
        labels,
        rafture: std::env::current_exe()?,
        jobs,
        stop_after: arguments.stop_after.or(campaign.stop_after),
        stop: stop()?,
        began: Instant::now(),
    };
    let stored = progress.make_runs(shard)?;
    let (verdict, folder) = (stored.night.verdict(), &progress.folder.path);
    hand_over(&store, folder);
    if arguments.json {
        println!("{}", json!({ "verdict": verdict, "folder": folder, "night": stored }));
    } else {
        print_summary(folder, stored);
    }
    Ok(verdict)
}

/// Prints the result of a night, with the commands that repeat its failures.
fn print_summary(folder: &Path, mut stored: StoredNight) {
    let night = &mut stored.night;
    let entries = night.entries.iter_mut().map(|entry| &mut entry.command);
    let canaries = night.canaries.iter_mut().map(|canary| &mut canary.command);
    entries.chain(canaries).for_each(|command| *command = as_started(command));
    println!("page: {}", folder.join("night.html").display());
    print!("{}", stored.terminal());
}

impl Progress<'_> {
    fn make_runs(&mut self, shard: Shard) -> Result<StoredNight, Error> {
        let cells = self.campaign.cells(self.folder.seed(self.campaign));
        let recovered = self.folder.recover_runs(&cells)?;
        let mut done = night_folder::entries(&self.folder.path)?;
        let share: Vec<&Cell> = cells.iter().filter(|cell| shard.has(cell.index)).collect();
        let is_done = |cell: &&Cell| done.iter().any(|entry| entry.cell == cell.index);
        let mut open: Vec<&Cell> = share.iter().copied().filter(|cell| !is_done(cell)).collect();
        // Otherwise a time budget would leave out the same combinations every night.
        open.sort_by_key(|cell| cell.round);
        let (name, night) = (&self.folder.record.name, &self.folder.record.night);
        tracing::info!(
            "{name} {night}: {} of {} runs to make, {} at the same time",
            open.len(),
            share.len(),
            self.jobs
        );
        if recovered > 0 {
            tracing::info!("{name} {night}: found {recovered} complete runs of an interrupted campaign");
        }
        let mut stopped = self.reason_to_stop(&done);
        if !open.is_empty() && stopped.is_none() {
            // First, because without the canary the night proves nothing, and the user should know that soon.
            self.find_canary()?;
            stopped = self.reason_to_stop(&done);
        }
        if stopped.is_none() {
            stopped = self.make_open_runs(&open, &mut done)?;
        }
        self.finish(stopped, share.len())
    }

    /// Looks for the planted bug, unless that was done before an interruption.
    fn find_canary(&self) -> Result<(), Error> {
        let wanted = &self.campaign.canary;
        if self.folder.canaries().iter().any(|canary| canary.defect == wanted.defect) {
            return Ok(());
        }
        let mut canary = Canary { defect: wanted.defect.clone(), ..Canary::default() };
        let base = self.folder.seed(self.campaign);
        while !canary.is_found && canary.tries < wanted.tries && !*self.stop.borrow() {
            canary.tries += 1;
            let seed = 1 + campaign_file::mix_bits(base ^ canary.tries as u64) % 999_999_999;
            let kind = self.campaign.kind;
            let arguments = kind.words(&wanted.flags(kind, seed));
            let process = self.process(&arguments, night_folder::CANARY);
            canary.command = process.command();
            let entry = match kind {
                Kind::Runs => process.run()?.0.map(|results| Entry::of(0, String::new(), &results, &[])),
                Kind::Searches => {
                    let (title, system) = Default::default();
                    let cell = Cell { index: 0, round: canary.tries, title, seed, system, arguments };
                    Ok(searches::make(&process, &cell, &self.folder.store)?)
                }
            };
            match entry {
                Ok(entry) => {
                    canary.is_found = entry.verdict == Verdict::Invalid;
                    (canary.sentence, canary.command) = (entry.sentence, entry.command);
                    // Keep only runs that did not find the bug, because someone has to look into them. The command of a search needs its case.
                    if let Some(run) = entry.run.filter(|_| canary.is_found && kind == Kind::Runs) {
                        let path = self.folder.store.join(run);
                        std::fs::remove_dir_all(&path)
                            .map_err(|source| Error::UnwritableFile(path, source))?;
                    }
                }
                Err(message) => canary.sentence = message,
            }
            let found = if canary.is_found { "found" } else { "not found" };
            tracing::info!("canary {}: {found} in run {}", canary.defect, canary.tries);
        }
        if *self.stop.borrow() && !canary.is_found {
            return Ok(());
        }
        self.folder.put_canary(canary)
    }

    fn process(&self, flags: &[String], cell: &str) -> RunProcess {
        let record = &self.folder.record;
        let mut arguments =
            vec![format!("--store={}", self.folder.store.display()), format!("--name={}", record.name)];
        arguments.extend(flags.iter().cloned());
        let subcommand = if self.campaign.kind == Kind::Runs { "run" } else { "sim" };
        match self.campaign.kind {
            Kind::Runs => arguments.extend(night_folder::labels(self.campaign, record, cell, &self.labels)),
            Kind::Searches if cell != night_folder::CANARY => arguments.push("--keep-going".into()),
            Kind::Searches => {}
        }
        RunProcess { rafture: self.rafture.clone(), subcommand, arguments, log: self.folder.log(cell) }
    }

    /// Makes the open runs, several at the same time. Returns why some were not made, if so.
    fn make_open_runs(&self, open: &[&Cell], done: &mut Vec<Entry>) -> Result<Option<String>, Error> {
        let queue = Mutex::new(open.iter().copied());
        // A function, because a `while let` would hold the lock until the run is over.
        let next_cell = || queue.lock().expect("no thread panics with the lock").next();
        let is_halted = AtomicBool::new(false);
        let (sender, finished) = mpsc::channel();
        let (began, total) = (Instant::now(), open.len());
        let (mut count, mut saved, mut stopped) = (0, Instant::now(), None);
        std::thread::scope(|scope| -> Result<(), Error> {
            for _ in 0..self.jobs.min(total) {
                let (next_cell, is_halted, sender) = (&next_cell, &is_halted, sender.clone());
                scope.spawn(move || {
                    // The receiver sets `is_halted` only after this thread has taken its next cell.
                    while !is_halted.load(Ordering::Relaxed)
                        && self.reason_to_stop(&[]).is_none()
                        && let Some(cell) = next_cell()
                    {
                        let made = self.make_run(cell);
                        let has_failed = made.is_err();
                        // Without a receiver, another run has failed.
                        if sender.send((cell, made)).is_err() || has_failed {
                            return;
                        }
                    }
                });
            }
            drop(sender);
            let mut failed = None;
            for (cell, made) in finished {
                match made {
                    Ok(entry) => {
                        count += 1;
                        print_progress(count, total, began.elapsed(), cell, &entry);
                        done.push(entry);
                    }
                    Err(error) => failed = failed.or(Some(error)),
                }
                stopped = stopped.take().or_else(|| self.reason_to_stop(done));
                if stopped.is_some() || failed.is_some() {
                    is_halted.store(true, Ordering::Relaxed);
                }
                if saved.elapsed() > Duration::from_secs(1) {
                    saved = Instant::now();
                    let spent_s = self.spent().as_secs_f64();
                    let record = night_folder::Record { spent_s, ..self.folder.record.clone() };
                    night_folder::write(&self.folder.path.join("night.json"), &record)?;
                }
            }
            failed.map_or(Ok(()), Err)
        })?;
        Ok(stopped.or_else(|| self.reason_to_stop(done)).filter(|_| count < total))
    }

    /// Makes one run and writes its result down.
    fn make_run(&self, cell: &Cell) -> Result<Entry, Error> {
        let process = self.process(&cell.arguments, &cell.index.to_string());
        if self.campaign.kind == Kind::Searches {
            let entry = searches::make(&process, cell, &self.folder.store)?;
            if entry.verdict == Verdict::Valid {
                let _ = std::fs::remove_file(&process.log);
            }
            return self.folder.put(&entry, None).map(|()| entry);
        }
        let (results, seconds) = process.run()?;
        match results {
            Ok(results) => {
                let folder = RunFolder::open(self.folder.store.join(&results.name).join(&results.run))?;
                let entry = self.folder.finish(cell, &folder)?;
                if entry.verdict == Verdict::Valid {
                    let _ = std::fs::remove_file(&process.log);
                }
                Ok(entry)
            }
            Err(message) => {
                let (title, command) = (cell.title.clone(), process.command());
                let entry = Entry {
                    seed: Some(cell.seed),
                    ..Entry::broken(cell.index, title, &cell.system, message, command, seconds)
                };
                self.folder.put(&entry, None)?;
                Ok(entry)
            }
        }
    }

    /// Time that was spent on the night, with that before an interruption.
    fn spent(&self) -> Duration {
        Duration::from_secs_f64(self.folder.record.spent_s) + self.began.elapsed()
    }

    /// Why no more runs may start, if so.
    fn reason_to_stop(&self, done: &[Entry]) -> Option<String> {
        if *self.stop.borrow() {
            return Some("It was interrupted; the next start continues it".into());
        }
        if let Some(budget) = self.campaign.time_budget.filter(|budget| self.spent() >= *budget) {
            return Some(format!("The time budget of {} is used up", Span(budget)));
        }
        let failures = done.iter().filter(|entry| entry.is_failure()).count();
        let limit = self.stop_after.filter(|limit| failures >= *limit)?;
        Some(format!("{failures} runs have failed, and the limit is {limit}"))
    }

    /// Writes the summaries. The night can continue later only if it was interrupted.
    fn finish(&mut self, stopped: Option<String>, share: usize) -> Result<StoredNight, Error> {
        let is_complete = night_folder::entries(&self.folder.path)?.len() >= share;
        self.folder.record.stopped = stopped.filter(|_| !is_complete);
        self.folder.record.ended = is_complete || !*self.stop.borrow();
        self.folder.record.spent_s = self.spent().as_secs_f64();
        self.folder.save()?;
        let night = night_folder::night(&self.folder.path, &self.folder.record)?;
        night_folder::write_summaries(&self.folder.path, &night)?;
        Ok(night)
    }
}

fn print_progress(count: usize, total: usize, elapsed: Duration, cell: &Cell, entry: &Entry) {
    let left = (elapsed / count as u32) * (total - count) as u32;
    let left = Span(Duration::from_secs(left.as_secs()));
    let cause = entry.cause.as_ref().map(|cause| format!(": {cause}")).unwrap_or_default();
    let Entry { verdict, seconds, .. } = entry;
    tracing::info!("{count}/{total} {verdict} {} in {seconds:.1} s{cause}; {left} left", cell.title);
}
