//! A night that chooses its own runs.
//!
//! | module | content |
//! |---|---|
//! | `settings` | what the night has chosen for one run |
//! | `space` | all runs that are possible, and fair to the system |
//! | `measure` | the first runs, which give the pace |
//! | `canary` | whether the set-up can see a lost write |
//! | `ending` | which runs count, and which of their files stay |
//! | `draw` | one run from its turn and a seed |
//! | `refusals` | settings and faults that the program lacks |
//! | `tally` | what the runs so far have shown |
//! | `agenda` | what comes next |
//! | `shrink` | what a failure needs |

mod agenda;
mod canary;
mod draw;
mod ending;
mod measure;
mod refusals;
mod settings;
mod shrink;
mod space;
mod tally;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::{Mutex, MutexGuard, OnceLock};

use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::failures::Accepted;
use rafture_reports::campaign::{Entry, POWER_LOSS, Setup, Untested};
use rafture_reports::results::violations::Kind;
use rafture_reports::{Results, RunFolder, counted};

use super::campaign_file::Cell;
use super::night_folder::{self, OWN_CANARY, TRIAL};
use super::summary::untested::without_canary;
use super::{CampaignRun, until_interrupt};
use crate::batch::gate::{Gate, Permit};
use crate::batch::journal::{Journal, read_json};
use crate::batch::runner::Shard;
use crate::batch::triage::Triaged;
use crate::error::Error;
use crate::run::features;
use crate::run::{IMAGES, KEEP_GOING, flags};
use crate::workers::{self, NO_PANIC};
use agenda::{Agenda, Task};
use canary::NoAnswer;
pub(super) use canary::own_canary;
use measure::{Measured, Step};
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
/// So many clusters run on each core even if other programs keep the machine busy. Clusters that start slowly count twice.
const CLUSTERS_PER_CORE: f64 = 1.5;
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
    /// Whether the system works without faults, once a run has shown that.
    works: OnceLock<bool>,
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
    /// The runs that prove nothing, by their verdict and their label.
    obstacles: BTreeMap<Obstacle, usize>,
    /// The settings that have started in an earlier night, and have failed to start in this one.
    unstarted: BTreeSet<String>,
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
    let explorer = Explorer {
        night,
        shard,
        space: Space::new(night.campaign)?,
        journal,
        state: Mutex::default(),
        works: OnceLock::new(),
    };
    explorer.recall()?;
    until_interrupt(explorer.search(has_fixed_jobs))?;
    Ok(explorer.setup())
}

impl Made {
    fn has_not_started(&self) -> bool {
        self.results
            .as_ref()
            .is_some_and(|results| results.operations.is_empty() && results.verdict == Verdict::Harness)
    }
}

impl Explorer<'_> {
    fn search(&self, has_fixed_jobs: bool) -> Result<(), Error> {
        let file = self.night.folder.path.join(MEASURED_FILE);
        let stated = self.space.system.election_timeout(self.space.usual.election_timeout.high);
        let fresh = Measured { missing: Step::ALL.into(), ..Measured::default() };
        let measured = Measured {
            election_s: stated.map_or(1.0, |longest| longest.as_secs_f64()),
            ..if file.exists() { read_json(&file)? } else { fresh }
        };
        if !measured.missing.contains(&Step::Plain) {
            let _ = self.works.set(true);
        }
        let (needs_canary, mut state) = (self.needs_own_canary(), self.state());
        (state.agenda.steps, state.agenda.needs_canary) = (measured.missing.clone().into(), needs_canary);
        state.measured = measured;
        drop(state);

        let gate = Gate::new(CLUSTERS_PER_CORE * workers::processors() as f64, has_fixed_jobs);
        let mut random = self.random();
        let tasks = std::iter::from_fn(|| {
            let is_early = self.state().agenda.steps.front().is_some_and(|step| step.comes_first());
            if !is_early && (self.is_over() || !*self.works.wait()) {
                return None;
            }
            // The task is chosen when there is room for it, so that it fits the rest of the budget.
            let load = if self.state().measured.starts_slowly() { 2.0 } else { 1.0 };
            let permit = gate.enter(load);
            Some((self.next_task(&mut random).transpose().filter(|_| !self.is_over())?, permit))
        });
        let work = |(task, permit): (Result<Task, Error>, Permit<'_>)| {
            let line = self.work(task?, permit, &gate)?;
            line.into_iter().for_each(|line| self.night.progress.note(&line));
            Ok(())
        };
        self.night.runner.for_each(tasks, work)
    }

    /// What the summary must know beside the runs.
    fn setup(&self) -> Setup {
        let State {
            measured, mut untested, canary_obstacle, unstarted, tally, fewest_clusters, agenda, ..
        } = std::mem::take(&mut *self.state());
        let (mut notes, refused) = (Vec::from_iter(measured.note()), measured.refused);
        let mut setup = self.night.folder.record.setup.clone();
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
        if !self.space.faults.has(POWER_LOSS) {
            notes.push("No run has a power loss: the file, the system or this machine rules it out (see `rafture doctor`).".into());
        }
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
        if self.triage(run).verdict() == Verdict::Valid {
            state
                .agenda
                .take_back(&self.space.settings_of(&run.facts.example), &run.facts.reached.situations);
        }
        let doubts = self.doubts(run);
        state.agenda.doubtful.extend((!doubts.is_empty()).then_some(run.cell));
        state.doubted.extend(doubts);
        // A start has nothing to leave out. A crash image is kept, and repeats its failure better than any run.
        let is_final = |key: &Key| {
            let mut found = run.facts.violations.iter();
            found.any(|one| one.kind == Kind::Start || one.check == IMAGES && one.signature() == key.0)
        };
        let example = (tally::cost(run), run.cell);
        for key in leading.into_iter().filter(|key| key.1.is_none() && !is_final(key)) {
            if state.explained.insert(key.clone()) || state.agenda.unshrunk.get(&key) > Some(&example) {
                state.agenda.unshrunk.insert(key, example);
            }
        }
    }

    /// Returns what the night has learned beside the verdict of a run.
    fn work(&self, task: Task, permit: Permit<'_>, gate: &Gate) -> Result<Option<String>, Error> {
        let (settings, turn) = match task {
            // A run that ends at a well-known violation would not test what comes after it.
            Task::Run(settings, turn) if self.state().tally.should_keep_going() => {
                (settings.with(KEEP_GOING, true), turn)
            }
            Task::Run(settings, turn) => (settings, turn),
            Task::Measure(step) => return self.measure(step).map(|()| None),
            Task::SecondTry(cell) => return self.try_again(cell).map(Some),
            Task::Start(feature) => {
                drop(permit);
                let _alone = gate.enter(Gate::ALONE);
                return self.try_start(&feature).map(Some);
            }
            Task::Canary => return self.find_own_canary().map(Some),
            Task::Shrink(signature, cell) => {
                let run = self.stored(cell)?;
                let shrunk = self.shrink(&signature, &run)?;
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
                return Ok(Some(format!("shrunk {signature}: {needs}")));
            }
        };
        let made = self.make(&settings, Purpose::Drawn)?;
        let is_wasted = !self.triage(&made.stored).is_conclusive();
        if let Some(fewer) = gate.note(made.stored.is_overloaded && is_wasted) {
            let fewest = &mut self.state().fewest_clusters;
            *fewest = Some(fewest.map_or(fewer, |fewest| fewest.min(fewer)));
        }
        let refused = self.find_refused(&made, &settings)?;
        let images = made.results.as_ref().and_then(|all| all.figure(|figures| figures.images.as_ref()));
        let lacks_images = images.is_some_and(|images| images.taken == 0 && images.obstacle.is_none());
        turn.into_iter().for_each(|turn| self.state().agenda.end_turn(turn, refused.is_some(), lacks_images));
        match refused {
            Some(line) => {
                self.state().agenda.take_back(&settings, &BTreeMap::new());
                self.end_trial(made).map(|()| Some(line))
            }
            None => self.count(made).map(|()| None),
        }
    }

    fn make(&self, settings: &Settings, purpose: Purpose) -> Result<Made, Error> {
        let (plan, flags) = self.space.plan(settings)?;
        let index = {
            let started = &mut self.state().started;
            self.shard.index(std::mem::replace(started, *started + 1))
        };
        let is_disposable = purpose != Purpose::Reference && !self.space.is_given("keep");
        let cell =
            Cell { arguments: flags::words(&flags), is_disposable, ..Cell::drawn(index, &plan.arguments) };
        let key = match purpose {
            Purpose::Trial => format!("{TRIAL}{index}"),
            Purpose::Canary => format!("{OWN_CANARY}{index}"),
            Purpose::Reference | Purpose::Drawn => cell.key(),
        };
        let mut stored = self.night.run(&cell, &key)?;
        stored.facts.is_drawn = purpose != Purpose::Reference;
        let results = self.folder(&stored)?.map(|folder| folder.results()).transpose()?;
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
