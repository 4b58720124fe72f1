//! What a night does next: earlier failures first, then new runs, and between them the trials that explain a failure.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::itinerary::Itinerary;
use super::measure::Measured;
use super::settings::Settings;
use super::space::CRASH_IMAGES;
use super::tally::Key;
use super::weights::{IMAGES_TURN, RESTARTS_NODES, RESTARTS_TURN};
use super::{Explorer, State, draw, random_faults, restarts, tour};
use crate::batch::gate::Gate;
use crate::error::Error;
use crate::run::features;

/// The shares of the night for earlier failures, for second tries, and for shrinking.
const EARLIER_SHARE: f64 = 0.3;
const ALONE_SHARE: f64 = 0.25;
const TRIAL_SHARE: f64 = 0.2;
/// Shrinking waits until each situation has had a visit, but not for more than this share of the night.
const FIRST_VISITS_SHARE: f64 = 0.4;
/// A run is chosen by its worth among so many.
const CANDIDATES: usize = 4;
const DRAWS_MAX: usize = 300;
/// After this many draws, a run with random faults takes the place of a tour.
const TOUR_DRAWS_MAX: usize = 20;
/// A run that would end more than this after the budget is drawn only if no shorter one is found.
const OVERTIME: Duration = Duration::from_secs(20);
/// The limits of the time for the crash images of a run. Within them, the run's own CPU time decides.
const IMAGES_MIN: Duration = Duration::from_secs(2);
const IMAGES_MAX: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct Agenda {
    /// Runs that have missed a time limit while they were starved.
    pub(super) alone: VecDeque<Retry>,
    /// The one that waits for the other runs to end. The budget may end first.
    pub(super) waiting: Option<Retry>,
    /// Settings that have started in an earlier night, and have not started beside other runs.
    pub(super) starts: VecDeque<String>,
    pub(super) earlier: VecDeque<(Key, Settings)>,
    /// Each with the cost and the cell of its cheapest run.
    pub(super) unshrunk: BTreeMap<Key, (u64, usize)>,
    pub(super) shrinking: usize,
    pub(super) needs_canary: bool,
    /// How many runs were drawn.
    drawn: usize,
    /// Why the runs can have no crash images, if one has found that.
    pub(super) image_obstacle: Option<String>,
    pub(super) itinerary: Itinerary,
    /// The time that second tries have taken, and how many of them had each kind of fault.
    pub(super) alone_s: f64,
    retried: BTreeMap<String, usize>,
    /// The durations of all trials of shrinking, and of all processes.
    pub(super) trial_s: f64,
    pub(super) all_s: f64,
    pub(super) longest_s: f64,
}

/// A run that needs a second try.
#[derive(Clone)]
pub(super) struct Retry {
    pub(super) cell: usize,
    pub(super) settings: Settings,
    pub(super) seconds: f64,
    /// The time limits that it has missed.
    pub(super) doubts: Vec<Key>,
}

pub(super) enum Task {
    Run(Settings),
    Alone(Retry),
    Start(String),
    Shrink(String, usize),
    Canary,
}

impl Agenda {
    /// One frequent failure may fill the queue, so the run with the least tried faults comes first.
    fn next_retry(&mut self) -> Option<Retry> {
        let kinds = |run: &Retry| {
            Vec::from_iter(run.settings.faults().iter().map(|fault| fault.spec.kind.to_string()))
        };
        let tries = |place: &usize| {
            kinds(&self.alone[*place]).iter().map(|kind| self.retried.get(kind).copied()).min()
        };
        let run = self.alone.remove((0..self.alone.len()).min_by_key(tries)?)?;
        kinds(&run).into_iter().for_each(|kind| *self.retried.entry(kind).or_default() += 1);
        self.waiting = Some(run.clone());
        Some(run)
    }
}

impl Task {
    /// See [`Gate`].
    pub(super) fn load(&self, measured: &Measured) -> f64 {
        let Task::Run(settings) = self else {
            return if matches!(self, Task::Alone(_) | Task::Start(_)) { Gate::ALONE } else { 1.0 };
        };
        let nodes = settings.nodes.unwrap_or(3) as f64;
        let capacity = measured.capacity * (3.0 / nodes).min(draw::SPEEDUP_MAX);
        let busy = settings.rate.map_or(1.0, |rate| (rate / capacity).min(1.0));
        // A slow start takes a whole core, even if the cluster has a single node.
        let has_slow_starts = measured.starts_slowly() && draw::restarts_nodes(settings.faults());
        0.2 * if has_slow_starts { nodes.max(3.0) } else { nodes } + 2.0 * busy
    }
}

impl Explorer<'_> {
    pub(super) fn next_task(&self, random: &mut ChaCha8Rng) -> Result<Task, Error> {
        let state = &mut *self.state();
        let State { agenda, tally, .. } = state;
        if std::mem::take(&mut agenda.needs_canary) {
            return Ok(Task::Canary);
        }
        let runner = &self.night.runner;
        if let Some(feature) = agenda.starts.pop_front() {
            return Ok(Task::Start(feature));
        }
        agenda.alone.retain(|retry| retry.doubts.iter().any(|key| tally.runs_with(key) == 0));
        // A doubt that is open at the end costs the night its verdict.
        let needed_s = agenda.longest_s + agenda.alone.iter().map(|retry| 2.0 * retry.seconds).sum::<f64>();
        let left = runner.budget.unwrap_or_default().saturating_sub(runner.spent());
        let is_urgent = left.as_secs_f64() < needed_s;
        if (is_urgent || agenda.alone_s <= ALONE_SHARE * runner.spent().as_secs_f64())
            && let Some(retry) = agenda.next_retry()
        {
            return Ok(Task::Alone(retry));
        }
        let share = runner.spent().div_duration_f64(runner.budget.unwrap_or_default());
        // Each is tried once, even in a short night.
        while let Some((key, settings)) = agenda.earlier.pop_front() {
            if tally.runs_with(&key) == 0 && self.space.plan(&settings).is_ok() {
                agenda.earlier.retain(|(other, _)| share < EARLIER_SHARE || *other != key);
                return Ok(Task::Run(settings));
            }
        }
        if agenda.shrinking <= crate::workers::processors() / 4
            && (!agenda.itinerary.has_unvisited() || share > FIRST_VISITS_SHARE)
            && agenda.trial_s <= TRIAL_SHARE * agenda.all_s
            && let Some(key) = agenda.unshrunk.keys().min_by_key(|key| agenda.unshrunk[*key]).cloned()
            && let Some(((signature, _), (_, cell))) = agenda.unshrunk.remove_entry(&key)
        {
            agenda.shrinking += 1;
            return Ok(Task::Shrink(signature, cell));
        }
        self.draw(state, left, random).map(Task::Run)
    }

    /// Draws a few runs, and takes one of them by its worth. `left` is the rest of the budget.
    pub(super) fn draw(
        &self,
        state: &mut State,
        left: Duration,
        random: &mut ChaCha8Rng,
    ) -> Result<Settings, Error> {
        let State { agenda, tally, measured, .. } = state;
        let itinerary = &mut agenda.itinerary;
        let turn = agenda.drawn;
        let has_images =
            self.space.has_images && agenda.image_obstacle.is_none() && turn.is_multiple_of(IMAGES_TURN);
        agenda.drawn += 1;
        let restarted = (has_images && self.space.has_open("kill") && turn.is_multiple_of(RESTARTS_TURN))
            .then(|| RESTARTS_NODES[turn / RESTARTS_TURN % RESTARTS_NODES.len()]);
        let is_tour = restarted.is_none() && random.random_bool(itinerary.tour_share());
        let (mut candidates, mut refusal) = (Vec::new(), String::from("no cluster starts"));
        for number in 0..DRAWS_MAX {
            let seed = self.seed(random.random_range(1..=999_999_999));
            let tour = (is_tour && number < TOUR_DRAWS_MAX)
                .then(|| tour::run(&self.space, measured, seed, itinerary));
            let (settings, stops, usual) =
                match (tour.flatten(), restarted.filter(|_| number < TOUR_DRAWS_MAX)) {
                    (Some(tour), _) => (tour.settings, tour.stops, Some(tour.usual_length)),
                    (None, Some(nodes)) => {
                        (restarts::run(&self.space, measured, seed, nodes), Vec::new(), None)
                    }
                    (None, None) => (random_faults::run(&self.space, measured, seed), Vec::new(), None),
                };
            let planned = self.space.plan(&settings);
            match planned.map(|(plan, _)| (features::of_plan(&plan), usual.unwrap_or(plan.time_limit()))) {
                Ok((features, _))
                    if features.iter().any(|one| measured.refused.contains_key(&one.to_string())) => {}
                // At the end of the budget, a long run would only delay the verdict.
                Ok((_, length)) if length > left + OVERTIME && number < 2 * TOUR_DRAWS_MAX => {}
                Ok((features, length)) => {
                    candidates.push(((settings, stops, length), tally.worth(&features)));
                }
                Err(error) => refusal = error.to_string(),
            }
            if candidates.len() == CANDIDATES {
                break;
            }
        }
        let chosen = candidates.choose_weighted(random, |(_, worth)| *worth);
        let ((settings, stops, length), _) =
            chosen.map_err(|_| Error::Argument(format!("the campaign leaves no run to draw: {refusal}")))?;
        itinerary.plan(stops);
        let time_left = left.saturating_sub(*length).clamp(IMAGES_MIN, IMAGES_MAX);
        let with_images = settings.clone().with(CRASH_IMAGES, draw::time(time_left.as_secs_f64()));
        Ok(if has_images && self.space.plan(&with_images).is_ok() { with_images } else { settings.clone() })
    }

    /// Each seed belongs to one shard. Two runs with the same seed in the same second have one name, and could not be merged.
    pub(super) fn seed(&self, number: usize) -> u64 {
        self.shard.index(number) as u64
    }

    /// Each shard, and each start of a night, has other numbers.
    pub(super) fn random(&self) -> ChaCha8Rng {
        let mut random = ChaCha8Rng::seed_from_u64(self.night.folder.seed(self.night.campaign));
        random.set_stream(self.shard.index(self.state().started) as u64);
        random
    }
}
