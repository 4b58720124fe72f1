//! A night that chooses its own runs.
//!
//! | module | content |
//! |---|---|
//! | `settings` | what the night has chosen for one run |
//! | `space` | all runs that are possible, and fair to the system |
//! | `measure` | the first runs, which give the pace |
//! | `canary` | whether the set-up can see a lost write |
//! | `ending` | which runs count, and which of their files stay |
//! | `draw`, `tour`, `random_faults`, `restarts` | one run from a seed: it visits situations, has random faults, or feeds the crash images |
//! | `weights` | the random choices, each with its reason |
//! | `refusals` | settings and faults that the program lacks |
//! | `tally` | what the runs so far have shown |
//! | `agenda` | what comes next |
//! | `itinerary` | which situations come next, and what they cost on this system |
//! | `retry` | the second try of a starved run |
//! | `shrink` | what a failure needs |

mod agenda;
mod canary;
mod draw;
mod ending;
mod itinerary;
mod measure;
mod random_faults;
mod refusals;
mod restarts;
mod retry;
mod settings;
mod shrink;
mod space;
mod tally;
mod tour;
mod weights;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::failures::Accepted;
use rafture_reports::campaign::{Entry, Setup, Untested};
use rafture_reports::results::violations::Kind;
use rafture_reports::{Results, RunFolder, counted};

use super::campaign_file::Cell;
use super::night_folder::{self, OWN_CANARY, TRIAL};
use super::summary::untested::without_canary;
use super::{CampaignRun, until_interrupt};
use crate::batch::gate::Gate;
use crate::batch::journal::{Journal, read_json, write_json};
use crate::batch::runner::Shard;
use crate::batch::triage::{Triaged, set_violations};
use crate::error::Error;
use crate::run::features;
use crate::run::{KEEP_GOING, flags, quiet};
use crate::workers::{self, NO_PANIC};
use agenda::{Agenda, Retry, Task};
use canary::NoAnswer;
pub(super) use canary::own_canary;
use itinerary::Itinerary;
use measure::Measured;
pub(super) use refusals::started_before;
use settings::Settings;
use space::{CRASH_IMAGES, Space};
use tally::{Key, Tally};

/// The most clusters on one core.
pub(super) const JOBS_PER_CORE: usize = 8;
/// How often a night tries a failure of an earlier night,
const EARLIER_TRIES: u64 = 3;
/// and how often at most if more runs can show that it is gone.
const EARLIER_TRIES_MAX: u64 = 20;
/// A failure that needs more passed runs would be forgotten before it has them.
const PASSES_MAX: u64 = 150;
/// Stuck clusters may have the machine to themselves for about this share of a night.
const QUIET_SHARE: f64 = 0.2;
/// It does not change while drawn runs are made, so it also serves as the lock for a [`quiet`] machine.
const MEASURED_FILE: &str = "measured.json";
const NO_IMAGES: &str = "the campaign file, the system or this machine rules them out (see `rafture doctor`)";

/// What runs have in common that prove nothing.
type Obstacle = (Verdict, String);

struct Explorer<'a> {
    night: &'a CampaignRun<'a>,
    shard: Shard,
    space: Space,
    journal: &'a Journal<Entry>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    measured: Measured,
    tally: Tally,
    agenda: Agenda,
    /// The failures that are shrunk, or wait for that.
    explained: BTreeSet<Key>,
    /// The failures that have come first in a run.
    led: BTreeSet<Key>,
    /// The time limits that starved runs have missed.
    doubted: BTreeSet<Key>,
    /// The kinds of faults and the workloads that have had their trial on a healthy cluster.
    tried_alone: BTreeSet<String>,
    /// The processes of this shard so far.
    started: usize,
    /// Whether a drawn run has begun since the night was last started.
    has_drawn: bool,
    /// The runs that prove nothing, by their verdict and their label.
    obstacles: BTreeMap<Obstacle, usize>,
    /// The settings that have started in an earlier night, and have failed to start in this one.
    unstarted: BTreeSet<String>,
    /// About the time for which stuck clusters have kept other runs from starting.
    quiet_s: f64,
    untested: Vec<Untested>,
    /// The lowest number of clusters at once to which starved runs have brought the night.
    fewest_clusters: Option<usize>,
    canary_obstacle: Option<NoAnswer>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// Each night has this run.
    Reference,
    Drawn,
    /// It answers a question of the night, and is deleted unless it comes to count.
    Trial,
    /// A trial with a fault that no system survives.
    Canary,
    /// The second try of a starved run.
    Alone,
}

/// A run that has ended, and does not count yet.
struct Made {
    stored: Entry,
    results: Option<Results>,
}

/// Makes runs until the budget is spent. With `has_fixed_jobs`, the user has said how many run at once.
pub(super) fn explore(
    night: &CampaignRun<'_>,
    shard: Shard,
    journal: &Journal<Entry>,
    has_fixed_jobs: bool,
) -> Result<Setup, Error> {
    workers::share_malloc_arenas();
    let explorer =
        Explorer { night, shard, space: Space::new(night.campaign)?, journal, state: Mutex::default() };
    explorer.state().agenda.itinerary = Itinerary::new(explorer.space.situations());
    explorer.recall()?;
    until_interrupt(explorer.search(has_fixed_jobs))?;
    Ok(explorer.setup())
}

impl Made {
    /// Steps also fail on an idle machine. So most attempts must have failed, and the nodes must have waited for most of the time.
    fn lacked_cpu_for_situations(&self) -> bool {
        let visits = self.stored.facts.reached.situations.values();
        let (tried, worked) = visits.fold((0, 0), |sums, one| (sums.0 + one.tried, sums.1 + one.reached));
        let waited =
            self.results.as_ref().and_then(|results| results.figure(|figures| figures.node_cpu_wait));
        2 * worked < tried
            && self.stored.facts.violations.is_empty()
            && waited > Some(measure::BUSY_WAIT_SHARE)
    }

    fn has_not_started(&self) -> bool {
        self.results
            .as_ref()
            .is_some_and(|results| results.operations.is_empty() && results.verdict == Verdict::Harness)
    }
}

impl Explorer<'_> {
    fn search(&self, has_fixed_jobs: bool) -> Result<(), Error> {
        let file = self.night.folder.path.join(MEASURED_FILE);
        let measured = if file.exists() { Some(read_json(&file)?) } else { self.measure()? };
        let Some(measured) = measured else { return Ok(()) };
        if !self.night.runner.is_interrupted() {
            write_json(&file, &measured)?;
        }
        measured.notes.iter().for_each(|note| tracing::info!("{note}"));
        let cores = workers::processors() as f64;
        let mut gate = Gate::new(cores * if measured.starts_slowly() { 0.5 } else { 1.3 }, has_fixed_jobs);
        gate.quiet = Some(file);
        self.state().measured = measured.clone();
        self.try_options()?;
        self.try_add()?;

        let had_canary = !self.needs_own_canary();
        self.state().agenda.needs_canary = !had_canary;
        let mut random = self.random();
        let tasks = std::iter::from_fn(|| {
            let task = (!self.is_over()).then(|| self.next_task(&mut random))?;
            // Each trial of shrinking enters by itself. Otherwise the machine would stand idle for a retry until the last one.
            let whole = task.as_ref().ok().filter(|task| !matches!(task, Task::Shrink(..)));
            let permit = whole.map(|task| gate.enter(task.load(&measured)));
            Some((task, permit))
        });
        self.night.runner.run(tasks, |(task, _permit)| Ok(((), self.work(task?, &gate)?)))?;
        self.make_up_for_canary(had_canary, &gate)?;
        let waiting = self.state().agenda.waiting.take();
        let open = std::mem::take(&mut self.state().agenda.alone);
        for retry in waiting.iter().chain(&open).filter(|retry| self.has_time_for(retry.seconds)) {
            if retry.doubts.iter().any(|key| self.state().tally.runs_with(key) == 0) {
                tracing::info!("{}", self.retry(retry)?);
            }
        }
        Ok(())
    }

    /// The first runs of a short night can spend its budget. It would be in vain without its canary, or with nothing but that.
    fn make_up_for_canary(&self, had_canary: bool, gate: &Gate) -> Result<(), Error> {
        if std::mem::take(&mut self.state().agenda.needs_canary) {
            tracing::info!("{}", self.find_own_canary()?);
        }
        let has_answered = !had_canary && !self.needs_own_canary();
        let is_spent = self.left_s() <= 0.0 && !self.night.runner.is_interrupted();
        if has_answered && is_spent && !self.state().has_drawn {
            let mut random = self.random();
            let settings = self.draw(&mut self.state(), Duration::ZERO, &mut random)?;
            tracing::info!("{}", self.work(Task::Run(settings), gate)?);
        }
        Ok(())
    }

    /// What the summary must know beside the runs.
    fn setup(&self) -> Setup {
        let State {
            measured, mut untested, canary_obstacle, unstarted, tally, fewest_clusters, agenda, ..
        } = std::mem::take(&mut *self.state());
        let (Measured { mut notes, refused, .. }, mut setup) =
            (measured, self.night.folder.record.setup.clone());
        untested.append(&mut setup.untested);
        // The night's own canary is the last one.
        match canary_obstacle.filter(|_| self.needs_own_canary()) {
            Some(NoAnswer::Impossible(why)) => {
                untested.extend(setup.planned_canaries.pop().map(|_| without_canary(&why)));
            }
            Some(NoAnswer::Failed(why)) => {
                setup
                    .planned_canaries
                    .last_mut()
                    .into_iter()
                    .for_each(|own| own.obstacle = Some(why.clone()));
            }
            None => {}
        }
        let mut add = |name: &str, verdict, sentence, advice: &str| {
            untested.push(Untested::new(name, verdict, sentence, advice));
        };
        for feature in
            unstarted.iter().filter(|one| !tally.working.contains(*one) && !refused.contains_key(*one))
        {
            let sentence = format!(
                "A cluster with `{feature}` did not start, although one did in an earlier night. No time was left to try again."
            );
            add(feature, Verdict::Harness, sentence, "Repeat the run whose cluster did not start.");
        }
        if !refused.is_empty() {
            let all = Vec::from_iter(refused.into_keys()).join("`, `");
            let sentence = format!(
                "Left out, because they do not work with this program: `{all}`. `{MEASURED_FILE}` has the errors."
            );
            add("settings", Verdict::Valid, sentence, "");
        }
        notes.extend(agenda.itinerary.notes());
        let is_short_of_images = !self.space.has_images && !self.space.is_given(CRASH_IMAGES);
        let no_images = is_short_of_images.then(|| NO_IMAGES.into()).or(agenda.image_obstacle);
        notes.extend(no_images.map(|why| format!("The night has left out crash images: {why}.")));
        notes.extend(fewest_clusters.map(|count| {
            format!(
                "The machine was too busy for some runs, so at times the night ran only {} at once.",
                counted(count as u64, "cluster")
            )
        }));
        Setup { notes, untested, possible: self.space.possible(), ..setup }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect(NO_PANIC)
    }

    fn is_over(&self) -> bool {
        self.night.runner.reason_to_stop().is_some()
    }

    /// The rest of the budget. It is negative after its end.
    fn left_s(&self) -> f64 {
        let runner = &self.night.runner;
        runner.budget.unwrap_or_default().as_secs_f64() - runner.spent().as_secs_f64()
    }

    /// `None` if the run is conclusive.
    fn obstacle(&self, run: &Entry) -> Option<Obstacle> {
        (!self.triage(run).is_conclusive()).then(|| (self.triage(run).verdict(), run.label.clone()))
    }

    fn accepted(&self) -> &[Accepted] {
        &self.night.folder.record.setup.accepted
    }

    fn triage<'r>(&self, run: &'r Entry) -> Triaged<'r> {
        Triaged::alone(run, self.accepted())
    }

    fn key(&self, signature: &str, run: &Entry) -> Key {
        self.keys(run).into_iter().find(|key| key.0 == signature).unwrap_or_default()
    }

    fn keys(&self, run: &Entry) -> Vec<Key> {
        self.triage(run).failures().map(|(one, line)| (one.signature(), line)).collect()
    }

    /// Those that no other failure of the run leads.
    fn leading_keys(&self, run: &Entry) -> Vec<Key> {
        let run = self.triage(run);
        let leading = run.failures().filter(|(one, _)| run.cause_of(one).is_none());
        leading.map(|(one, line)| (one.signature(), line)).collect()
    }

    /// The failures that a run has if its machine was not the cause.
    fn doubts(&self, run: &Entry) -> Vec<Key> {
        self.triage(run).open_doubts().map(|one| (one.signature(), None)).collect()
    }

    /// Takes up the memory of the previous night, and the runs of this night before an interruption.
    fn recall(&self) -> Result<(), Error> {
        let (folder, runs, state) = (&self.night.folder, self.journal.all()?, &mut *self.state());
        if let Some(mut before) = night_folder::previous_night(&folder.path, &folder.record)? {
            state.tally.coverage = before.coverage;
            before.remembered.sort_by_key(|old| (old.line(self.accepted()).is_some(), old.nights_without));
            let tries = Vec::from_iter(before.remembered.iter().map(|old| {
                (old, old.passes_missing().filter(|runs| *runs <= PASSES_MAX).unwrap_or(0).max(EARLIER_TRIES))
            }));
            for (old, _) in
                (0..EARLIER_TRIES_MAX).flat_map(|round| tries.iter().filter(move |(_, tries)| round < *tries))
            {
                let key = (old.signature.clone(), old.line(self.accepted()));
                state
                    .explained
                    .extend(old.shrunk.as_ref().filter(|shrunk| shrunk.failed > 0).map(|_| key.clone()));
                let settings = self.space.settings_of(&old.example);
                let is_own = self.shard.has(settings.seed.unwrap_or(0) as usize);
                state.agenda.earlier.extend(is_own.then_some((key, settings)));
            }
        }
        for run in &runs {
            state.explained.extend(run.facts.shrunk.keys().map(|signature| self.key(signature, run)));
            while self.shard.index(state.started) <= run.cell {
                state.started += 1;
            }
        }
        runs.iter().for_each(|run| self.learn(state, run));
        Ok(())
    }

    fn learn(&self, state: &mut State, run: &Entry) {
        let keys = self.keys(run);
        state.tally.add(run, self.triage(run).verdict(), &keys);
        let leading = self.leading_keys(run);
        state.led.extend(leading.clone());
        self.obstacle(run)
            .into_iter()
            .for_each(|obstacle| *state.obstacles.entry(obstacle).or_default() += 1);
        state.agenda.longest_s = state.agenda.longest_s.max(run.seconds);
        let (doubts, settings) = (self.doubts(run), self.space.settings_of(&run.facts.example));
        let listed = Vec::from_iter(settings.faults().iter().map(|fault| fault.spec));
        state.agenda.itinerary.note(&listed, &run.facts.reached.situations);
        state.doubted.extend(doubts.clone());
        if !doubts.is_empty() && !run.facts.was_alone && self.space.plan(&settings).is_ok() {
            state.agenda.alone.push_back(Retry { cell: run.cell, settings, seconds: run.seconds, doubts });
        }
        // A start has nothing to leave out.
        if run.facts.violations.iter().any(|one| one.kind == Kind::Start) {
            return;
        }
        let example = (tally::cost(run), run.cell);
        for key in leading.into_iter().filter(|key| key.1.is_none()) {
            if state.explained.insert(key.clone()) || state.agenda.unshrunk.get(&key) > Some(&example) {
                state.agenda.unshrunk.insert(key, example);
            }
        }
    }

    /// Returns the line for the user.
    fn work(&self, task: Task, gate: &Gate) -> Result<String, Error> {
        let settings = match task {
            // A run that ends at a well-known violation would not test what comes after it.
            Task::Run(settings) if self.state().tally.should_keep_going() => settings.with(KEEP_GOING, true),
            Task::Run(settings) => settings,
            Task::Alone(retry) => {
                self.state().agenda.waiting.take_if(|other| other.cell == retry.cell);
                return self.retry(&retry);
            }
            Task::Start(feature) => return self.try_start(&feature),
            Task::Canary => return self.find_own_canary(),
            Task::Shrink(signature, cell) => {
                let run = self.stored(cell)?;
                let shrunk = self.shrink(&signature, &run, gate)?;
                let needs = shrunk
                    .as_ref()
                    .map_or_else(|| "no trial had a result".into(), |shrunk| shrunk.needs.join(" "));
                self.state().agenda.shrinking -= 1;
                // This example has failed by a rare chance. The next one may repeat better.
                if shrunk.as_ref().is_none_or(|shrunk| shrunk.failed == 0) {
                    self.state().explained.remove(&self.key(&signature, &run));
                }
                self.amend(cell, |facts| {
                    facts.shrunk.extend(shrunk.map(|shrunk| (signature.clone(), shrunk)));
                })?;
                return Ok(format!("shrunk {signature}: {needs}"));
            }
        };
        self.state().has_drawn = true;
        let made = self.make(&settings, Purpose::Drawn)?;
        let is_wasted = !self.triage(&made.stored).is_conclusive() || made.lacked_cpu_for_situations();
        if let Some(fewer) = gate.note(made.stored.is_overloaded && is_wasted) {
            let fewest = &mut self.state().fewest_clusters;
            *fewest = Some(fewest.map_or(fewer, |fewest| fewest.min(fewer)));
        }
        match self.find_refused(&made, &settings)? {
            Some(line) => self.end_trial(made).map(|()| line),
            None => self.announce(made),
        }
    }

    fn make(&self, settings: &Settings, purpose: Purpose) -> Result<Made, Error> {
        let (plan, flags) = self.space.plan(settings)?;
        let index = {
            let started = &mut self.state().started;
            self.shard.index(std::mem::replace(started, *started + 1))
        };
        let is_disposable = purpose != Purpose::Reference && !self.space.is_given("keep");
        let may_ask = matches!(purpose, Purpose::Drawn | Purpose::Trial)
            && self.state().quiet_s <= QUIET_SHARE * self.night.runner.spent().as_secs_f64();
        let quiet = may_ask.then(|| self.night.folder.path.join(MEASURED_FILE));
        let cell = Cell {
            arguments: flags::words(&flags),
            quiet,
            is_disposable,
            ..Cell::drawn(index, &plan.arguments)
        };
        let key = match purpose {
            Purpose::Trial => format!("{TRIAL}{index}"),
            Purpose::Canary => format!("{OWN_CANARY}{index}"),
            Purpose::Reference | Purpose::Drawn | Purpose::Alone => cell.key(),
        };
        let mut stored = self.night.run(&cell, &key)?;
        (stored.facts.is_drawn, stored.facts.was_alone) =
            (purpose != Purpose::Reference, purpose == Purpose::Alone);
        let had_company =
            self.night.runner.jobs > 1 && !matches!(purpose, Purpose::Reference | Purpose::Alone);
        let results = self.folder(&stored)?.map(|folder| folder.results()).transpose()?;
        self.state().quiet_s +=
            results.as_ref().and_then(quiet::outcome).map_or(0.0, |_| stored.seconds / 2.0);
        if let Some(results) = results.as_ref().filter(|_| had_company && stored.is_overloaded) {
            let mut violations = stored.facts.violations.clone();
            quiet::doubt_time_limits(results, &mut violations);
            set_violations(&mut stored, violations);
            if stored.verdict != results.verdict {
                stored.sentence.insert_str(0, "The clusters of this night had overloaded the machine. ");
            }
        }
        if !self.triage(&stored).is_conclusive() {
            // A fault that never took effect is not in the ledger, but it may be why the run proves nothing.
            stored.facts.example.features = features::of_plan(&plan);
        }
        if results.is_some() || key != cell.key() {
            let _ = fs::remove_file(self.night.folder.log(&key));
        }
        let images = results.as_ref().and_then(|results| results.figure(|figures| figures.images.as_ref()));
        let agenda = &mut self.state().agenda;
        agenda.image_obstacle =
            images.and_then(|images| images.obstacle.clone()).or(agenda.image_obstacle.take());
        agenda.all_s += stored.seconds;
        Ok(Made { stored, results })
    }

    fn folder(&self, run: &Entry) -> Result<Option<RunFolder>, Error> {
        Ok(run.run.as_ref().map(|name| RunFolder::open(self.night.folder.store.join(name))).transpose()?)
    }
}
