//! `rafture campaign`: many runs, which a file lists or the night draws.
//!
//! A campaign usually starts once a day, and one such start is called a night. If it is interrupted, the next start continues it.
//!
//! | module | content |
//! |---|---|
//! | `campaign_file` | the file, and the matrix of its runs |
//! | `canary` | the run that must fail |
//! | `explore` | a night that chooses its own runs |
//! | `known` | which failures the user accepts |
//! | `lines` | the sum of the line coverage |
//! | `spelling` | names in the known failures that cannot exist |
//! | `night_folder` | what is stored of a night |
//! | `progress` | what the user sees meanwhile |
//! | `summary` | the failures and the verdict of a night |
//! | `searches` | runs that are searches in the simulator |
//! | `merge` | the stores of several machines in one |
//! | `attempts` | one night from all attempts of its shards |

mod attempts;
pub(crate) mod campaign_file;
mod canary;
mod explore;
pub(super) mod known;
mod lines;
mod merge;
mod night_folder;
mod progress;
mod searches;
mod spelling;
mod summary;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use nix::sys::signal::Signal;
use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::{Entry, Night};
use rafture_reports::{RunFolder, Store};
use serde_json::json;
use tokio::sync::watch;

use super::journal::Journal;
use super::runner::{Runner, Shard, child};
use super::triage::Triaged;
use crate::command_line::as_started;
use crate::coverage::CoverageFlags;
use crate::duration::{Span, time_limit};
use crate::error::{Error, require};
use crate::run::process::{RunProcess, end_with_parent};
use crate::run::{KEEP_GOING, hand_over, pairs};
use crate::workers::{self, NO_PANIC};
use campaign_file::{Campaign, Cell, Kind};
use lines::Lines;
use night_folder::{CANARY, NightFolder};
use progress::Progress;

pub(crate) use merge::MergeArguments;
pub(super) use night_folder::night_of;
pub use night_folder::runs_of_nights;

/// CPU cores that one cluster under faults uses.
const CORES_PER_JOB: usize = 2;
const JOBS_MAX: usize = 64;
/// The budget of a night that draws its runs, if nobody gives one.
const USUAL_BUDGET: Duration = Duration::from_secs(3600);
/// After a signal, a run has this long to end by itself. GitHub Actions kills a cancelled job after 10 s, and the check needs time too.
const CANCEL_TIME: Duration = Duration::from_secs(2);
/// Summaries take at most this share of the time, so those of a long night can lack its last valid runs.
const SUMMARY_SHARE: f64 = 0.02;
/// A summary that is quicker than this is written after each run.
const QUICK_SUMMARY: Duration = Duration::from_millis(20);

/// Search a system for bugs for a night, or make all runs of a campaign file
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct CampaignArguments {
    #[command(subcommand)]
    other: Option<Other>,
    /// Campaign file
    #[arg(required_unless_present = "system", value_name = "FILE.toml")]
    file: Option<PathBuf>,
    /// System to search without a file, such as `etcd@3.7.4` or `mine.toml`
    #[arg(long, value_name = "NAME", conflicts_with = "file")]
    system: Option<String>,
    /// The path of a different build of that system
    #[arg(long, value_name = "PATH", conflicts_with = "file")]
    program: Option<PathBuf>,
    /// Fix an option or a setting of that system for all runs; repeatable
    #[arg(long = "option", value_name = "NAME=VALUE", conflicts_with = "file")]
    options: Vec<String>,
    /// Start no run after this time [default: from the file; 1h with --system]
    #[arg(long, value_name = "DURATION", value_parser = time_limit)]
    time_budget: Option<Span>,
    /// File of the accepted failures [default: known-failures.txt, if it exists]
    #[arg(long, value_name = "FILE")]
    known: Option<PathBuf>,
    /// Make only a part of the runs: `1/4` is the first quarter
    #[arg(long, value_name = "I/N")]
    shard: Option<String>,
    /// Runs at the same time [default: from the file, or by the number of cores]
    #[arg(long, value_name = "COUNT")]
    jobs: Option<usize>,
    /// Folder of all runs
    #[arg(long, default_value = "runs", value_name = "FOLDER")]
    store: PathBuf,
    /// Night to continue or start [default: the last unfinished, or a new one]
    #[arg(long, value_name = "NAME")]
    night: Option<String>,
    /// Start no more runs after this number of failures [default: from the file]
    #[arg(long, value_name = "COUNT")]
    stop_after: Option<usize>,
    /// Label of every run, such as `commit=4f2a9c1`; repeatable
    #[arg(long = "label", value_name = "NAME=VALUE")]
    labels: Vec<String>,
    /// Print one JSON object on one line
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    coverage: CoverageFlags,
}

#[derive(Debug, Subcommand)]
enum Other {
    Merge(MergeArguments),
    Accept(known::AcceptArguments),
}

/// A night whose runs are being made.
struct CampaignRun<'a> {
    campaign: &'a Campaign,
    folder: NightFolder,
    labels: BTreeMap<String, String>,
    runner: Runner,
    /// When a run has first noticed an interruption.
    cancelled: OnceLock<Instant>,
    /// Before this time, a valid run is no reason to write the summaries.
    next_summary: Mutex<Instant>,
    lines: Option<Lines>,
    progress: Progress,
}

/// Makes the runs of a night, or merges stores. Returns the worst verdict of all runs, or `vacuous` if the planted bug was not
/// found. `stop` makes the channel that says when no more runs may start.
pub fn campaign(
    arguments: &CampaignArguments,
    stop: impl FnOnce() -> Result<watch::Receiver<bool>, Error>,
) -> Result<Verdict, Error> {
    end_with_parent(Signal::SIGTERM);
    let campaign = match (&arguments.other, &arguments.system) {
        (Some(Other::Merge(arguments)), _) => return merge::merge(arguments),
        (Some(Other::Accept(arguments)), _) => return known::accept(arguments),
        (None, Some(system)) => {
            campaign_file::of_system(system, arguments.program.as_deref(), &arguments.options)?
        }
        (None, None) => campaign_file::read(arguments.file.as_deref().expect("clap requires the file"))?,
    };
    let message =
        "searches in the simulator have another kind of known findings (hint: the key `known` in [run])";
    require(campaign.kind == Kind::Runs || arguments.known.is_none(), message)?;
    let accepted = match known::read(arguments.known.as_deref()) {
        // The user has not named the file, so it may have another purpose.
        Err(error) if arguments.known.is_none() && !campaign.is_exploring => {
            tracing::warn!("warning: no failure is accepted: {error}");
            Vec::new()
        }
        read => read?,
    };
    let labels = pairs("label", &arguments.labels)?;
    let has_labels = !labels.is_empty() || !campaign.labels.is_empty();
    require(
        campaign.kind == Kind::Runs || !has_labels,
        "searches in the simulator have no labels (hint: leave them out)",
    )?;
    let shard = arguments.shard.as_deref().map(str::parse::<Shard>).transpose().map_err(Error::Argument)?;
    let shard = shard.unwrap_or(Shard::WHOLE);
    let cores = if campaign.kind == Kind::Runs { CORES_PER_JOB } else { 1 };
    let processors = workers::processors();
    let default_jobs =
        if campaign.is_exploring { processors * explore::JOBS_PER_CORE } else { processors / cores };
    let given_jobs = arguments.jobs.or(campaign.jobs);
    let jobs = given_jobs.unwrap_or(default_jobs.clamp(1, JOBS_MAX));
    let message = format!("cannot make {jobs} runs at the same time (hint: 1 to {JOBS_MAX})");
    require((1..=JOBS_MAX).contains(&jobs), &message)?;
    let prepare = || lines::prepare(&arguments.coverage, &campaign, &arguments.store);
    let prepared = arguments.coverage.is_on().then(prepare).transpose()?;
    let store = Store::open(&arguments.store)?;
    crate::run::clean_up(store.path())?;
    let mut folder = NightFolder::open(store.path(), &campaign, shard, arguments.night.as_deref())?;
    (folder.record.setup.is_exploring, folder.record.setup.accepted) = (campaign.is_exploring, accepted);
    folder.record.setup.known_file = arguments.known.as_ref().map(|file| file.display().to_string());
    let lines = prepared.map(|prepared| Lines::open(prepared, &folder, shard)).transpose()?;
    let budget = arguments.time_budget.map(|budget| budget.0).or(campaign.time_budget);
    let runner = Runner {
        interrupt: Some(stop()?),
        budget: budget.or(campaign.is_exploring.then_some(USUAL_BUDGET)),
        failures_max: arguments.stop_after.or(campaign.stop_after),
        spent_before: Duration::from_secs_f64(folder.record.spent_s),
        ..Runner::new(jobs)
    };
    (folder.record.ended, folder.record.stopped) = (false, None);
    let (cancelled, next_summary) = (OnceLock::new(), Mutex::new(Instant::now()));
    let progress = Progress::start(runner.spent_before, runner.budget);
    let mut night =
        CampaignRun { campaign: &campaign, folder, labels, runner, cancelled, next_summary, lines, progress };
    let stored = if campaign.is_exploring {
        night.explore(shard, given_jobs.is_some())?
    } else {
        night.make_runs(shard)?
    };
    drop(night.progress);
    let (verdict, folder) = (stored.verdict, &night.folder.path);
    hand_over(&store, folder);
    crate::run::warn(stored.failures.iter().filter_map(|failure| failure.warning.clone()));
    if arguments.json {
        println!(
            "{}",
            json!({ "verdict": verdict, "folder": folder, "failures": stored.failures, "unmatched": stored.unmatched, "night": stored })
        );
    } else {
        print_summary(folder, stored);
    }
    Ok(verdict)
}

/// An interrupted night still gets its summaries.
fn until_interrupt(done: Result<(), Error>) -> Result<(), Error> {
    done.or_else(|error| if matches!(error, Error::Interrupted) { Ok(()) } else { Err(error) })
}

/// Prints the result of a night, with the commands that repeat its failures.
fn print_summary(folder: &Path, mut stored: Night) {
    let entries = stored.entries.iter_mut().map(|entry| &mut entry.command);
    let canaries = stored.canaries.iter_mut().map(|canary| &mut canary.command);
    let failures = stored.failures.iter_mut().map(|failure| &mut failure.command);
    let untested = stored.untested.iter_mut().map(|untested| &mut untested.command);
    entries
        .chain(canaries)
        .chain(failures)
        .chain(untested)
        .for_each(|command| *command = as_started(command));
    println!("page: {}", folder.join("night.html").display());
    if stored.line_coverage.is_some() {
        println!("coverage: {}", folder.join(rafture_reports::line_coverage::PAGE).display());
    }
    print!("{}", stored.terminal());
}

impl CampaignRun<'_> {
    /// Draws runs until the budget is spent, and writes the summaries.
    fn explore(&mut self, shard: Shard, has_fixed_jobs: bool) -> Result<Night, Error> {
        let journal = night_folder::journal(&self.folder.path)?;
        self.folder.recover_runs(&[], &journal)?;
        self.recall(&journal.all()?, None);
        let left = self.runner.budget.unwrap_or_default().saturating_sub(self.runner.spent_before);
        let (name, night) = (&self.folder.record.name, &self.folder.record.night);
        tracing::info!("{name} {night}: searching for {}", Span(Duration::from_secs(left.as_secs())));
        self.folder.record.setup.started = explore::started_before(&self.folder)?;
        self.plan_canaries();
        self.sum_up(true)?;
        until_interrupt(self.find_canary())?;
        self.folder.record.setup = explore::explore(self, shard, &journal, has_fixed_jobs)?;
        // The last run may have been a trial, so `latest` may lead nowhere.
        Store::open(&self.folder.store)?.delete_runs(&[])?;
        let is_complete = Some(self.runner.spent()) >= self.runner.budget;
        self.finish(is_complete)
    }

    /// Takes up the runs from before an interruption. `total` is the number of runs that a file lists.
    fn recall(&self, runs: &[Entry], total: Option<usize>) {
        runs.iter().for_each(|stored| self.runner.count(self.is_failure(stored)));
        self.progress.recall(runs, total);
    }

    /// Whether a run counts for `--stop-after`.
    fn is_failure(&self, stored: &Entry) -> bool {
        let verdict = Triaged::alone(stored, &self.folder.record.setup.accepted).verdict();
        verdict == Verdict::Invalid || verdict == Verdict::Harness && !self.campaign.is_exploring
    }

    /// Makes a run part of the night.
    fn count(&self, journal: &Journal<Entry>, stored: &Entry) -> Result<(), Error> {
        journal.put(stored.cell.to_string(), stored.clone())?;
        self.runner.count(self.is_failure(stored));
        self.progress.add(stored, &self.folder.record.setup.accepted);
        self.sum_up(stored.verdict != Verdict::Valid)
    }

    /// A killed night must have current summaries, and must not get its whole budget again.
    fn sum_up(&self, is_urgent: bool) -> Result<(), Error> {
        let (mut next, began) = (self.next_summary.lock().expect(NO_PANIC), Instant::now());
        self.folder.save(self.runner.spent())?;
        if is_urgent || *next <= began {
            night_folder::write_summaries(&self.folder.path)?;
            *next = began + began.elapsed().saturating_sub(QUICK_SUMMARY).div_f64(SUMMARY_SHARE);
        }
        Ok(())
    }

    /// Makes the missing runs of a shard, and writes the summaries.
    fn make_runs(&mut self, shard: Shard) -> Result<Night, Error> {
        let cells = self.campaign.cells(self.folder.seed(self.campaign));
        let journal = night_folder::journal(&self.folder.path)?;
        self.folder.recover_runs(&cells, &journal)?;
        let mut share = shard.select(&cells);
        self.recall(&journal.all()?, Some(share.len()));
        // Otherwise a time budget would leave out the same combinations every night.
        share.sort_by_key(|cell| cell.round);
        let missing = || share.iter().filter(|cell| journal.get(&cell.key()).is_none()).count();
        let (name, night) = (&self.folder.record.name, &self.folder.record.night);
        let (count, total, jobs) = (missing(), share.len(), self.runner.jobs);
        tracing::info!("{name} {night}: {count} of {total} runs to make, {jobs} at a time");
        // A shard without runs has nothing that a canary could vouch for.
        if total > 0 {
            self.plan_canaries();
        }
        self.sum_up(true)?;
        if total > 0 && self.runner.reason_to_stop().is_none() {
            // First, because without the canary the night proves nothing, and the user should know that soon.
            until_interrupt(self.find_canary())?;
        }
        let tasks = Vec::from_iter(share.iter().filter(|cell| journal.get(&cell.key()).is_none()));
        until_interrupt(self.runner.for_each(tasks.into_iter(), |cell| self.make_cell(cell, &journal)))?;

        let is_foreign = |cell: &Cell| cell.system != "rafture" && self.campaign.kind == Kind::Runs;
        let remark =
            "The canary is a bug in the built-in node. It does not test the set-up of another system.";
        self.folder.record.setup.notes = Vec::from_iter(
            (self.campaign.has_canary && cells.iter().any(is_foreign)).then(|| remark.to_owned()),
        );
        self.finish(missing() == 0)
    }

    fn finish(&mut self, is_complete: bool) -> Result<Night, Error> {
        self.folder.record.stopped = self.runner.reason_to_stop().filter(|_| !is_complete);
        // A night that has reached its own limits must not continue tomorrow.
        self.folder.record.ended = is_complete || !self.runner.is_interrupted();
        self.folder.save(self.runner.spent())?;
        lines::write_reports(&self.folder.path);
        night_folder::write_summaries(&self.folder.path)
    }

    fn make_cell(&self, cell: &Cell, journal: &Journal<Entry>) -> Result<(), Error> {
        let stored = self.run(cell, &cell.key())?;
        if stored.verdict == Verdict::Valid {
            let _ = std::fs::remove_file(self.folder.log(&cell.key()));
        }
        self.count(journal, &stored)
    }

    /// Makes one run or search. `key` is that of the cell, or [`CANARY`]. A run that an interruption has cut short is [`Error::Interrupted`].
    fn run(&self, cell: &Cell, key: &str) -> Result<Entry, Error> {
        let NightFolder { store, record, .. } = &self.folder;
        let mut arguments = vec![format!("--store={}", store.display()), format!("--name={}", record.name)];
        arguments.extend_from_slice(&cell.arguments);
        if self.campaign.kind == Kind::Searches {
            // One finding is enough for a canary.
            arguments.extend((key != CANARY).then(|| "--keep-going".to_owned()));
            let process = child("sim", arguments, self.folder.log(key))?;
            return searches::make(&process, cell, store);
        }
        arguments.extend(night_folder::labels(self.campaign, record, key, &self.labels));
        // A run that ends at an accepted failure would not test what comes after it.
        if !record.setup.accepted.is_empty()
            && key != CANARY
            && !arguments.iter().any(|word| word.contains(&format!("{KEEP_GOING}=")))
        {
            arguments.push(format!("--{KEEP_GOING}"));
        }
        // A canary is another program, or has a fault that no system survives.
        let lines = self.lines.as_ref().filter(|_| !key.starts_with(CANARY));
        arguments.extend(lines.map(|lines| lines.flag.clone()));
        let process = RunProcess {
            is_disposable: cell.is_disposable,
            is_drawn: self.campaign.is_exploring,
            ..child("run", arguments, self.folder.log(key))?
        };
        let must_stop = || {
            self.runner.is_interrupted() && self.cancelled.get_or_init(Instant::now).elapsed() > CANCEL_TIME
        };
        match process.run_until(&must_stop)? {
            (Ok(results), _) if self.runner.is_interrupted() && night_folder::is_cut_short(&results) => {
                Err(Error::Interrupted)
            }
            (Err(_), _) if self.runner.is_interrupted() => Err(Error::Interrupted),
            (Ok(results), _) => {
                let folder = RunFolder::open(store.join(&results.name).join(&results.run))?;
                lines.inspect(|lines| lines.add(&folder));
                let mut stored = cell.entry(&folder)?;
                stored.facts.after_s = (10.0 * self.runner.spent().as_secs_f64()).round() / 10.0;
                Ok(stored)
            }
            (Err(message), seconds) => Ok(cell.broken(&process, message, seconds)),
        }
    }
}
