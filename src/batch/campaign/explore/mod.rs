//! A night that chooses its own runs.
//!
//! | module | content |
//! |---|---|
//! | `space` | all runs that are possible, and fair to the system |
//! | `measure` | the first runs, which give the pace |
//! | `draw`, `sequence` | one run from a seed |
//! | `refusals` | settings and faults that the program lacks |
//! | `tally` | what the runs so far have shown |
//! | `agenda` | what comes next |
//! | `retry` | the second try of a starved run |
//! | `shrink` | what a failure needs |
//! | `gate` | how many clusters run at once |

mod agenda;
mod draw;
mod gate;
mod measure;
mod refusals;
mod retry;
mod sequence;
mod shrink;
mod space;
mod tally;

use std::collections::BTreeSet;
use std::fs;
use std::sync::{Mutex, MutexGuard};

use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::coverage::Coverage;
use rafture_reports::campaign::failures::{Accepted, Example};
use rafture_reports::campaign::signature::Symptom;
use rafture_reports::campaign::{Setup, StoredEntry};
use rafture_reports::{Results, RunFolder};

use super::campaign_file::Cell;
use super::night_folder::{self, TRIAL};
use super::{Night, features};
use crate::batch::journal::{Journal, read_json, unwritable, write_json};
use crate::batch::runner::Shard;
use crate::error::Error;
use crate::run::{flags, retention, seen_leaders, traces};
use crate::workers::{self, NO_PANIC};
use agenda::{Agenda, Task};
use gate::Gate;
use measure::Measured;
use space::{Settings, Space};
use tally::{EXAMPLES, Key, Tally};

/// The most clusters on one core.
pub(super) const JOBS_PER_CORE: usize = 8;
/// How often a night tries a failure of an earlier night.
const EARLIER_TRIES: usize = 3;
/// So many runs that prove nothing keep their reports.
const INCONCLUSIVE_KEPT: usize = 10;
/// So many starved runs get their second try after the end of the budget.
const LATE_RETRIES: usize = 3;
const MEASURED_FILE: &str = "measured.json";

struct Explorer<'a> {
    night: &'a Night<'a>,
    shard: Shard,
    space: Space,
    journal: &'a Journal<StoredEntry>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    measured: Measured,
    tally: Tally,
    agenda: Agenda,
    /// The failures that are shrunk, or wait for that.
    explained: BTreeSet<Key>,
    /// The kinds of faults that have had their trial on a healthy cluster.
    tried_alone: BTreeSet<String>,
    /// The processes of this shard so far.
    started: usize,
    inconclusive: usize,
    canary_obstacle: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// Each night has this run.
    Reference,
    Drawn,
    /// It answers a question of the night, and is deleted unless it comes to count.
    Trial,
}

/// A run that has ended, and does not count yet.
struct Made {
    stored: StoredEntry,
    results: Option<Results>,
}

/// Makes runs until the budget is spent. With `has_fixed_jobs`, the user has said how many run at once.
pub(super) fn explore(
    night: &Night<'_>,
    shard: Shard,
    journal: &Journal<StoredEntry>,
    has_fixed_jobs: bool,
) -> Result<Setup, Error> {
    workers::share_malloc_arenas();
    let explorer =
        Explorer { night, shard, space: Space::new(night.campaign)?, journal, state: Mutex::default() };
    explorer.recall()?;
    let file = night.folder.path.join(MEASURED_FILE);
    let measured = if file.exists() { read_json(&file)? } else { explorer.measure()? };
    if !night.runner.is_interrupted() {
        write_json(&file, &measured)?;
    }
    measured.notes.iter().for_each(|note| tracing::info!("{note}"));
    let (cores, capacity) = (workers::processors() as f64, measured.capacity);
    // A cluster that starts slowly keeps several cores busy meanwhile.
    let gate = Gate::new(if measured.overhead_s < 4.0 { 1.3 * cores } else { 0.5 * cores }, has_fixed_jobs);
    explorer.state().measured = measured;
    explorer.try_options()?;

    explorer.state().agenda.needs_canary = !explorer.has_own_canary();
    let mut random = explorer.random();
    let tasks = std::iter::from_fn(|| {
        let task = (!explorer.is_over()).then(|| explorer.next_task(&mut random))?;
        // Each trial of shrinking enters by itself. Otherwise the machine would stand idle for a retry until the last one.
        let whole = task.as_ref().ok().filter(|task| !matches!(task, Task::Shrink(..)));
        let permit = whole.map(|task| gate.enter(task.load(capacity)));
        Some((task, permit))
    });
    night.runner.run(tasks, |(task, _permit)| Ok(((), explorer.work(task?, &gate)?)))?;
    // Without its second try, such a failure would neither count nor be excused.
    let Agenda { waiting, alone, .. } = std::mem::take(&mut explorer.state().agenda);
    let mut untried = usize::from(waiting.is_some()) + alone.len();
    for settings in
        waiting.into_iter().chain(alone).take(LATE_RETRIES).take_while(|_| !night.runner.is_interrupted())
    {
        tracing::info!("{}", explorer.retry(&settings)?);
        untried -= 1;
    }

    let Measured { mut notes, refused, .. } = explorer.state().measured.clone();
    if untried > 0 {
        let runs = rafture_reports::counted(untried as u64, "starved run");
        notes.push(format!("{runs} missed a time limit and got no second try, so a liveness bug may be hidden (hint: --jobs 1)."));
    }
    if !explorer.has_own_canary() {
        let why =
            explorer.state().canary_obstacle.take().unwrap_or_else(|| "the night has no room for one".into());
        notes.push(format!("No canary has tested this set-up: {why}."));
    }
    if !refused.is_empty() {
        let all = Vec::from_iter(refused.into_keys()).join("`, `");
        notes.push(format!(
            "Left out, because they do not work with this program: `{all}`. `{MEASURED_FILE}` has the errors."
        ));
    }
    Ok(Setup { notes, possible: explorer.space.possible(), ..night.folder.record.setup.clone() })
}

impl Made {
    fn has_not_started(&self) -> bool {
        self.results
            .as_ref()
            .is_some_and(|results| results.operations.is_empty() && results.verdict == Verdict::Harness)
    }

    /// Whether it has only missed a time limit, and the other runs may be the cause.
    fn is_doubtful(&self) -> bool {
        let mut checkers = self.results.iter().flat_map(|results| &results.checkers);
        let is_timed = |name: &str| ["liveness", "recovery", "nodes", "observer", "replicas"].contains(&name);
        match self.stored.entry.verdict {
            Verdict::Harness => {
                checkers.any(|(name, checker)| checker.verdict == Verdict::Harness && is_timed(name))
            }
            Verdict::Invalid => {
                self.stored.entry.is_overloaded
                    && self.stored.facts.symptoms.iter().all(Symptom::is_of_liveness)
            }
            _ => false,
        }
    }
}

impl Explorer<'_> {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect(NO_PANIC)
    }

    fn is_over(&self) -> bool {
        self.night.runner.reason_to_stop().is_some()
    }

    fn key(&self, signature: &str, example: &Example) -> Key {
        (
            signature.to_owned(),
            Accepted::find(&self.night.folder.record.setup.accepted, signature, &example.features),
        )
    }

    fn keys(&self, run: &StoredEntry) -> Vec<Key> {
        run.facts.symptoms.iter().map(|symptom| self.key(&symptom.signature, &run.facts.example)).collect()
    }

    fn has_news(&self, run: &StoredEntry) -> bool {
        self.keys(run).iter().any(|key| self.state().tally.runs_with(key) == 0)
    }

    /// Takes up the memory of the previous night, and the runs of this night before an interruption.
    fn recall(&self) -> Result<(), Error> {
        let (folder, runs, state) = (&self.night.folder, self.journal.all()?, &mut *self.state());
        if let Some(mut before) = night_folder::previous_night(&folder.path, &folder.record) {
            state.tally.coverage = before.coverage;
            before
                .remembered
                .sort_by_key(|old| (self.key(&old.signature, &old.example).1.is_some(), old.nights_without));
            for old in std::iter::repeat_n(&before.remembered, EARLIER_TRIES).flatten() {
                let key = self.key(&old.signature, &old.example);
                state
                    .explained
                    .extend(old.shrunk.as_ref().filter(|shrunk| shrunk.failed > 0).map(|_| key.clone()));
                let settings = self.space.settings_of(&old.example);
                let is_own =
                    self.shard.has(settings.get("seed").and_then(|seed| seed.parse().ok()).unwrap_or(0));
                state.agenda.earlier.extend(is_own.then_some((key, settings)));
            }
        }
        for run in &runs {
            state
                .explained
                .extend(run.facts.shrunk.keys().map(|signature| self.key(signature, &run.facts.example)));
            while self.shard.index(state.started) <= run.entry.cell {
                state.started += 1;
            }
        }
        runs.iter().for_each(|run| self.learn(state, run));
        Ok(())
    }

    fn learn(&self, state: &mut State, run: &StoredEntry) {
        let keys = self.keys(run);
        state.tally.add(run, &keys);
        state.inconclusive += usize::from(!run.entry.is_conclusive());
        let example = (tally::cost(run), run.entry.cell);
        for key in keys.into_iter().filter(|key| key.1.is_none()) {
            if state.explained.insert(key.clone()) || state.agenda.unshrunk.get(&key) > Some(&example) {
                state.agenda.unshrunk.insert(key, example);
            }
        }
    }

    /// Returns the line for the user.
    fn work(&self, task: Task, gate: &Gate) -> Result<String, Error> {
        let settings = match task {
            Task::Run(settings) => settings,
            Task::Alone(settings) => {
                self.state().agenda.waiting.take_if(|other| *other == settings);
                return self.retry(&settings);
            }
            Task::Canary => return self.find_own_canary(),
            Task::Shrink(signature, cell) => {
                let night = self.night.folder.path.display();
                let lost = || {
                    Error::Cluster(format!(
                        "cannot read `{night}/cells/{cell}.json` (hint: the same command continues the night)"
                    ))
                };
                let run = || self.journal.get(&cell.to_string()).ok_or_else(lost);
                let shrunk = self.shrink(&signature, &run()?, gate)?;
                let needs = shrunk.as_ref().map_or_else(|| "no time".into(), |shrunk| shrunk.needs.join(" "));
                // Under the lock, because another job may shrink another failure of the same run.
                let (mut state, mut run) = (self.state(), run()?);
                state.agenda.shrinking -= 1;
                // This example has failed by a rare chance. The next one may repeat better.
                if shrunk.as_ref().is_some_and(|shrunk| shrunk.failed == 0) {
                    state.explained.remove(&self.key(&signature, &run.facts.example));
                }
                run.facts.shrunk.extend(shrunk.map(|shrunk| (signature.clone(), shrunk)));
                return self
                    .journal
                    .put(cell.to_string(), run)
                    .map(|()| format!("shrunk {signature}: {needs}"));
            }
        };
        let mut made = self.make(&settings, Purpose::Drawn)?;
        if let Some(line) = self.find_refused(&made, &settings)? {
            return self.discard(&made).map(|()| line);
        }
        if self.night.runner.jobs > 1
            && made.is_doubtful()
            && (made.stored.facts.symptoms.is_empty() || self.has_news(&made.stored))
        {
            made.stored.facts.symptoms.clear();
            made.stored.entry.verdict = Verdict::Harness;
            let sentence = made.stored.entry.sentence.trim_end_matches('.');
            made.stored.entry.sentence =
                format!("{sentence}. The run was starved, so only a second try without other runs counts.");
            self.state().agenda.alone.push_back(settings);
        }
        self.announce(made)
    }

    /// Counts a run, and returns its line for the user.
    fn announce(&self, made: Made) -> Result<String, Error> {
        let line = super::progress_line(&made.stored);
        self.count(made).map(|()| format!("{:5.0} s  {line}", self.night.runner.spent().as_secs_f64()))
    }

    fn make(&self, settings: &Settings, purpose: Purpose) -> Result<Made, Error> {
        let (plan, flags) = self.space.plan(settings)?;
        let index = {
            let started = &mut self.state().started;
            self.shard.index(std::mem::replace(started, *started + 1))
        };
        let cell = Cell { arguments: flags::words(&flags), ..Cell::drawn(index, &plan.arguments) };
        let key = if purpose == Purpose::Trial { format!("{TRIAL}{index}") } else { cell.key() };
        let mut stored = self.night.run(&cell, &key)?;
        stored.facts.is_drawn = purpose != Purpose::Reference;
        if !stored.entry.is_conclusive() {
            // A fault that never took effect is not in the ledger, but it may be why the run proves nothing.
            stored.facts.example.features = features::of_plan(&plan);
        }
        let results = self.folder(&stored)?.map(|folder| folder.results()).transpose()?;
        if results.is_some() || purpose == Purpose::Trial {
            let _ = fs::remove_file(self.night.folder.log(&key));
        }
        self.state().agenda.all_s += stored.entry.seconds;
        Ok(Made { stored, results })
    }

    fn folder(&self, run: &StoredEntry) -> Result<Option<RunFolder>, Error> {
        Ok(run
            .entry
            .run
            .as_ref()
            .map(|name| RunFolder::open(self.night.folder.store.join(name)))
            .transpose()?)
    }

    /// Makes a run part of the night. Only the first examples of each outcome keep their large files.
    fn count(&self, Made { mut stored, results }: Made) -> Result<(), Error> {
        if let Some((folder, results)) = self.folder(&stored)?.zip(results) {
            let traced =
                traces::leader_changes(&traces::of_run(folder.path(), results.nodes), results.clock_start_ns);
            let leaders = seen_leaders::shown(folder.path(), traced);
            stored.facts.reached = Coverage::of(folder.path(), &results, &folder.faults()?, &leaders);
            let is_setting = |feature: &&String| {
                feature.contains('=') && !feature.starts_with("system=") && stored.entry.is_conclusive()
            };
            stored
                .facts
                .reached
                .settings
                .extend(stored.facts.example.features.iter().filter(is_setting).map(|one| (one.clone(), 1)));
            let state = self.state();
            stored.facts.reached.reduce(&state.tally.coverage);
            let examples = self.keys(&stored).iter().map(|key| state.tally.runs_with(key)).min();
            let is_shown = !stored.facts.is_drawn
                || !stored.entry.is_conclusive() && state.inconclusive < INCONCLUSIVE_KEPT;
            drop(state);
            match examples {
                _ if self.space.is_given("keep") => {}
                // The data of a node can be hundreds of megabytes, and tells most about a crash.
                Some(0) if stored.facts.symptoms.iter().any(Symptom::is_crash) => {
                    retention::make_sparse(&folder.path().join("nodes"));
                }
                Some(0..EXAMPLES) => retention::delete_node_data(&folder)?,
                // The history may hold a violation, which a check with higher limits can find.
                _ if is_shown && stored.entry.verdict == Verdict::Unknown => {
                    retention::delete_node_data(&folder)?;
                }
                _ if is_shown => retention::keep_reports(&folder)?,
                _ => {
                    retention::keep_results(&folder)?;
                    stored.entry.run = None;
                }
            }
        }
        self.journal.put(stored.entry.cell.to_string(), stored.clone())?;
        self.learn(&mut self.state(), &stored);
        self.night.count(&stored)
    }

    /// A trial counts only if it has found a failure that no run has.
    fn end_trial(&self, made: Made) -> Result<(), Error> {
        self.state().agenda.trial_s += made.stored.entry.seconds;
        if self.has_news(&made.stored) && !made.is_doubtful() {
            self.count(made)
        } else {
            self.discard(&made)
        }
    }

    fn discard(&self, made: &Made) -> Result<(), Error> {
        let remove = |folder: RunFolder| fs::remove_dir_all(folder.path()).map_err(unwritable(folder.path()));
        self.folder(&made.stored)?.map_or(Ok(()), remove)
    }
}
