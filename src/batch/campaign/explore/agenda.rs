//! What a night does next: its first runs and earlier failures, then new runs, and between them the trials that explain a failure.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use rafture_nemesis::fault::steering::{Proof, Situation};
use rafture_nemesis::fault::{FaultSpec, Strength};
use rafture_nemesis::schedule::steered::Tour;
use rafture_reports::campaign::coverage::Visits;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::draw::{self, Aim, time};
use super::measure::Step;
use super::settings::Settings;
use super::space::CRASH_IMAGES;
use super::tally::Key;
use super::{Explorer, Made, Purpose, State};
use crate::batch::triage::Triage;
use crate::error::Error;
use crate::run::{ListedFault, features};

/// The shares of the night for earlier failures, and for trials: second tries and shrinking.
const EARLIER_SHARE: f64 = 0.3;
const TRIAL_SHARE: f64 = 0.2;
/// A run is chosen by its worth among so many.
const CANDIDATES: usize = 4;
/// To fill a file of the log takes as much CPU time as several other situations, and slows those that follow. So it comes so much less often.
const FULL_LOG_COST: usize = 2;
/// The seed of a storm decides its sequences, so it is chosen among so many.
const SEEDS: usize = 200;
const DRAWS_MAX: usize = 300;
/// A shorter run is not worth its start.
const LENGTH_MIN_S: f64 = 3.0;
/// The limits of the time for the crash images of a run. Within them, the run's own CPU time decides.
const IMAGES_MIN_S: f64 = 2.0;
const IMAGES_MAX_S: f64 = 60.0;
/// A situation and its part of a phase take about this time, and so many failovers.
const VISIT_S: f64 = 1.0;
const VISIT_FAILOVERS: f64 = 6.0;
/// The writes that a follower misses before the other nodes restart, in the situations that need a snapshot. `None` leaves both to the seed.
const MISSED_WRITES: [Option<u64>; 4] = [None, None, None, Some(640)];
const MISSED_FOR_IMAGES: u64 = 160;

/// The number of a sequence, and whether it is played on a single node.
type Card = (usize, bool);

#[derive(Default)]
pub(super) struct Agenda {
    /// The measurements that have not begun.
    pub(super) steps: VecDeque<Step>,
    /// The cells of the runs that have missed a time limit while they were starved.
    pub(super) doubtful: VecDeque<usize>,
    /// Settings that have started in an earlier night, and have not started beside other runs.
    pub(super) starts: VecDeque<String>,
    pub(super) earlier: VecDeque<(Key, Settings)>,
    /// Each with the cost and the cell of its cheapest run.
    pub(super) unshrunk: BTreeMap<Key, (u64, usize)>,
    pub(super) shrinking: usize,
    pub(super) needs_canary: bool,
    /// How many runs were drawn.
    drawn: usize,
    /// The turns that come again, because their runs have missed their aim.
    lost_turns: Vec<usize>,
    /// The turns that have come again for their crash images.
    second_turns: BTreeSet<usize>,
    /// How many storms have got each sequence of a situation.
    dealt: BTreeMap<Card, usize>,
    /// What each storm has got, by its seed.
    hands: BTreeMap<u64, Vec<(&'static str, Card)>>,
    /// Why the runs can have no crash images, if one has found that.
    pub(super) image_obstacle: Option<String>,
    /// The durations of all trials, and of all processes.
    pub(super) trial_s: f64,
    pub(super) all_s: f64,
}

pub(super) enum Task {
    Measure(Step),
    /// A drawn run has its turn.
    Run(Settings, Option<usize>),
    SecondTry(usize),
    Start(String),
    Shrink(String, usize),
    Canary,
}

impl Agenda {
    /// A turn comes again if the program has refused a setting. It comes once more if the run has left no crash images to test, as
    /// after a crash of its own. Otherwise a frequent crash would hide what the images show.
    pub(super) fn end_turn(&mut self, turn: usize, is_refused: bool, lacks_images: bool) {
        if is_refused || lacks_images && self.second_turns.insert(turn) {
            self.lost_turns.push(turn);
        }
    }

    /// Takes back the situations that a storm has not come to.
    pub(super) fn take_back(&mut self, storm: &Settings, tried: &BTreeMap<String, Visits>) {
        let hand = storm.seed.and_then(|seed| self.hands.remove(&seed));
        for (_, card) in hand.into_iter().flatten().filter(|(name, _)| !tried.contains_key(*name)) {
            self.dealt.entry(card).and_modify(|count| *count -= 1);
        }
    }
}

impl Explorer<'_> {
    /// `None` if the rest of the budget is too short for a run.
    pub(super) fn next_task(&self, random: &mut ChaCha8Rng) -> Result<Option<Task>, Error> {
        let state = &mut *self.state();
        let State { agenda, tally, .. } = state;
        if let Some(step) = agenda.steps.pop_front_if(|step| step.comes_first() || agenda.drawn > 0) {
            return Ok(Some(Task::Measure(step)));
        } else if std::mem::take(&mut agenda.needs_canary) {
            return Ok(Some(Task::Canary));
        } else if let Some(feature) = agenda.starts.pop_front() {
            return Ok(Some(Task::Start(feature)));
        }
        let runner = &self.night.runner;
        let share = runner.spent().div_duration_f64(runner.budget.unwrap_or_default());
        // Each is tried once, even in a short night.
        while let Some((key, settings)) = agenda.earlier.pop_front() {
            if tally.runs_with(&key) == 0 && self.space.plan(&settings).is_ok() {
                agenda.earlier.retain(|(other, _)| share < EARLIER_SHARE || *other != key);
                return Ok(Some(Task::Run(settings, None)));
            }
        }
        // A doubt that is open at the end costs the night its verdict, so it does not wait for its share.
        if let Some(cell) = agenda.doubtful.pop_front() {
            return Ok(Some(Task::SecondTry(cell)));
        } else if agenda.shrinking <= crate::workers::processors() / 4
            && agenda.trial_s <= TRIAL_SHARE * agenda.all_s
            && agenda.drawn > 0
            && let Some(key) = agenda.unshrunk.keys().min_by_key(|key| agenda.unshrunk[*key]).cloned()
            && let Some(((signature, _), (_, cell))) = agenda.unshrunk.remove_entry(&key)
        {
            agenda.shrinking += 1;
            return Ok(Some(Task::Shrink(signature, cell)));
        }
        self.draw(state, random)
    }

    /// Draws a few runs for the next turn, and takes one of them by its worth.
    fn draw(&self, state: &mut State, random: &mut ChaCha8Rng) -> Result<Option<Task>, Error> {
        let State { agenda, tally, measured, .. } = state;
        let room_s = self.left_s() - measured.overhead_s;
        let given_s = self
            .space
            .usual
            .time_limit
            .filter(|_| self.space.is_given("time-limit"))
            .map(|limit| limit.0.as_secs_f64());
        if agenda.drawn > 0 && room_s < given_s.unwrap_or(LENGTH_MIN_S.max(measured.pace_s())) {
            return Ok(None);
        }
        let (mut candidates, mut refusal) = (Vec::new(), String::from("no cluster starts"));
        let mut turn = 0;
        for number in 0..DRAWS_MAX {
            if number % CANDIDATES == 0 {
                if !candidates.is_empty() {
                    break;
                }
                // The size or the workload of a turn may be impossible. Then the next one follows.
                turn = agenda.lost_turns.pop().unwrap_or(agenda.drawn);
                agenda.drawn = agenda.drawn.max(turn + 1);
            }
            let (seed, aim) = (self.seed(random.random_range(1..=999_999_999)), draw::aim(turn));
            // The tests of the images need their part of the rest too.
            let room_s = if aim == Aim::Images && self.space.has_images { room_s / 2.0 } else { room_s };
            let length_s = draw::length_s(aim, measured, self.night.runner.spent())
                .min(room_s)
                .max(LENGTH_MIN_S)
                .floor();
            let length_s = length_s.max(
                self.space
                    .faults
                    .length_ms()
                    .map_or(0.0, |ms| ms as f64 / 1e3 + self.space.usual.interval.0.as_secs_f64())
                    .ceil(),
            );
            let settings = draw::run(&self.space, measured, seed, turn).with("time-limit", time(length_s));
            match self.space.plan(&settings).map(|(plan, _)| features::of_plan(&plan)) {
                Ok(features)
                    if features.iter().any(|one| measured.refused.contains_key(&one.to_string())) => {}
                Ok(features) => {
                    candidates.push(((settings, aim, given_s.unwrap_or(length_s)), tally.worth(&features)));
                }
                Err(error) => refusal = error.to_string(),
            }
        }
        let chosen = candidates.choose_weighted(random, |(_, worth)| *worth);
        let ((settings, aim, length_s), _) =
            chosen.map_err(|_| Error::Argument(format!("the campaign leaves no run to draw: {refusal}")))?;
        let count = (length_s / (VISIT_S + VISIT_FAILOVERS * measured.pace_s())).ceil() as usize;
        let steered = self.with_situations(settings, *aim, count, agenda, random);
        let settings = if self.space.plan(&steered).is_ok() { steered } else { settings.clone() };
        let with_images =
            settings.clone().with(CRASH_IMAGES, time((room_s - length_s).clamp(IMAGES_MIN_S, IMAGES_MAX_S)));
        let has_images = *aim == Aim::Images && self.space.has_images && agenda.image_obstacle.is_none();
        let has_images = has_images && self.space.plan(&with_images).is_ok();
        Ok(Some(Task::Run(if has_images { with_images } else { settings }, Some(turn))))
    }

    /// Adds the `count` situations that the night has dealt least, for the number of their sequences.
    /// The storm gets the seed with which they take the sequences that were dealt least.
    fn with_situations(
        &self,
        storm: &Settings,
        aim: Aim,
        count: usize,
        agenda: &mut Agenda,
        random: &mut ChaCha8Rng,
    ) -> Settings {
        let (mut possible, is_single) = (self.space.situations_for(storm), storm.nodes == Some(1));
        let dealt = |number: usize| agenda.dealt.get(&(number, is_single)).copied().unwrap_or(0);
        let fills_log = |one: &Situation| one.proof() == Some(Proof::NewLogFile);
        possible.sort_by_key(|(one, choices)| {
            let count = choices.iter().copied().map(dealt).sum::<usize>();
            (if fills_log(one) { FULL_LOG_COST * (count + 1) } else { count }) * 1000 / choices.len()
        });
        // A full log makes each image large. Elsewhere it waits until it is the first in turn.
        let is_due = aim != Aim::Images && possible.first().is_some_and(|(one, _)| fills_log(one));
        possible.retain(|(one, _)| is_due || !fills_log(one));
        // A snapshot from another node brings the rarest operations on a disk.
        let first = possible.iter().position(|(one, _)| aim == Aim::Images && one.needs_snapshot());
        first.into_iter().for_each(|place| possible[..=place].rotate_right(1));
        possible.truncate(count);
        let hand = |seed: u64| {
            let card = |(one, choices): &(Situation, Vec<usize>)| {
                Some((one.name, (Tour::first_choice(*one, choices, seed)?, is_single)))
            };
            Vec::from_iter(possible.iter().filter_map(card))
        };
        let seeds = (0..SEEDS).map(|_| self.seed(random.random_range(1..=999_999_999)));
        let seed = seeds.min_by_key(|seed| hand(*seed).iter().map(|(_, card)| dealt(card.0)).sum::<usize>());
        let seed = seed.expect("there are seeds");
        hand(seed).iter().for_each(|(_, card)| *agenda.dealt.entry(*card).or_default() += 1);
        agenda.hands.insert(seed, hand(seed));
        let entries = possible.iter().map(|(one, _)| {
            let writes = if aim == Aim::Images {
                Some(MISSED_FOR_IMAGES)
            } else {
                MISSED_WRITES.choose(random).copied().flatten()
            };
            ListedFault::from(FaultSpec {
                strength: writes.filter(|_| one.needs_snapshot()).map(Strength::Operations),
                ..one.spec()
            })
        });
        storm.clone().with_seed(seed).with_faults(entries.chain(storm.faults().iter().cloned()).collect())
    }

    /// Repeats a run that has missed a time limit while it was starved. Returns the line for the user.
    pub(super) fn try_again(&self, cell: usize) -> Result<String, Error> {
        let starved = self.stored(cell)?;
        let settings = self.space.settings_of(&starved.facts.example);
        let is_confirmed = || self.doubts(&starved).iter().all(|key| self.state().tally.runs_with(key) > 0);
        let refutes = |made: &Made| {
            let proof = made.stored.facts.proof.as_ref();
            proof.is_some_and(|proof| {
                self.triage(&starved).with(Triage::NeedsRetry).all(|doubt| proof.refutes(&doubt.check))
            })
        };
        // The second try can be starved too.
        for _ in (0..2).take_while(|_| !is_confirmed() && self.fits(&settings)) {
            let made = self.make(&settings, Purpose::Trial)?;
            if refutes(&made) {
                self.count(made)?;
                self.amend(cell, |facts| facts.is_refuted = true)?;
                return Ok("second try of a starved run: passed".into());
            }
            self.end_trial(made)?;
        }
        Ok(format!(
            "second try of a starved run: {}",
            if is_confirmed() { "failed again" } else { "undecided" }
        ))
    }

    /// Whether a run is possible, and its faults would end within the budget.
    pub(super) fn fits(&self, settings: &Settings) -> bool {
        let room_s = self.left_s() - self.state().measured.overhead_s;
        !self.is_over()
            && self.space.plan(settings).is_ok_and(|(plan, _)| plan.usual_length().as_secs_f64() <= room_s)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_turn_comes_again_after_each_refusal_and_once_for_its_images() {
        let mut agenda = Agenda::default();
        for _ in 0..3 {
            agenda.end_turn(0, false, true);
            agenda.end_turn(1, true, false);
            agenda.end_turn(2, false, false);
        }
        assert_eq!(agenda.lost_turns, [0, 1, 1, 1]);
    }
}
