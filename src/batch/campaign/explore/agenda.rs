//! What a night does next: earlier failures first, then new runs, and between them the trials that explain a failure.

use std::collections::VecDeque;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::gate::Gate;
use super::space::Settings;
use super::tally::Key;
use super::{Explorer, State, draw};
use crate::batch::campaign::features;
use crate::error::Error;

/// The shares of the night for earlier failures, for shrinking, and for crash points that were never hit.
const EARLIER_SHARE: f64 = 0.3;
const TRIAL_SHARE: f64 = 0.25;
const CRASH_POINT_SHARE: f64 = 0.12;
/// A run is chosen by its worth among so many.
const CANDIDATES: usize = 4;
const DRAWS_MAX: usize = 300;

#[derive(Default)]
pub(super) struct Agenda {
    /// Runs that have missed a time limit while they were starved.
    pub(super) alone: VecDeque<Settings>,
    /// The one that waits for the other runs to end. The budget may end first.
    pub(super) waiting: Option<Settings>,
    pub(super) earlier: VecDeque<(Key, Settings)>,
    /// Signatures, each with the cell of its first run.
    pub(super) unshrunk: VecDeque<(String, usize)>,
    pub(super) shrinking: usize,
    /// The durations of all trials of shrinking, and of all processes.
    pub(super) trial_s: f64,
    pub(super) all_s: f64,
}

pub(super) enum Task {
    Run(Settings),
    Alone(Settings),
    Shrink(String, usize),
}

impl Task {
    /// See [`Gate`].
    pub(super) fn load(&self, capacity: f64) -> f64 {
        let Task::Run(settings) = self else {
            return if matches!(self, Task::Alone(_)) { Gate::ALONE } else { 1.0 };
        };
        let number = |name: &str| settings.get(name)?.parse::<f64>().ok();
        let busy = number("rate").map_or(1.0, |rate| (rate / capacity).min(1.0).sqrt());
        0.2 * number("nodes").unwrap_or(3.0) + 2.0 * busy
    }
}

impl Explorer<'_> {
    pub(super) fn next_task(&self, random: &mut ChaCha8Rng) -> Result<Task, Error> {
        let State { agenda, tally, measured, .. } = &mut *self.state();
        if let Some(settings) = agenda.alone.pop_front() {
            agenda.waiting = Some(settings.clone());
            return Ok(Task::Alone(settings));
        }
        let runner = &self.night.runner;
        let share = runner.spent().div_duration_f64(runner.budget.unwrap_or_default());
        // Each is tried once, even in a short night.
        while let Some((key, settings)) = agenda.earlier.pop_front() {
            if tally.runs_with(&key) == 0 && self.space.plan(&settings).is_ok() {
                agenda.earlier.retain(|(other, _)| share < EARLIER_SHARE || *other != key);
                return Ok(Task::Run(settings));
            }
        }
        if agenda.shrinking <= crate::workers::processors() / 4
            && agenda.trial_s <= TRIAL_SHARE * agenda.all_s
            && let Some((signature, cell)) = agenda.unshrunk.pop_front()
        {
            agenda.shrinking += 1;
            return Ok(Task::Shrink(signature, cell));
        }
        if random.random_bool(CRASH_POINT_SHARE)
            && let Some((file, example)) = tally.next_file()
        {
            // The same seed brings the same requests, and so the same files. The other faults bring the restarts and snapshots.
            let settings = self.space.settings_of(&example);
            let mut faults = settings.faults();
            let shape =
                if faults.iter().any(|fault| fault.starts_with("crash-point:kill")) { ":kill" } else { "" };
            let aimed = format!("crash-point{shape}={}@all", draw::time(4.0 * measured.failover_s));
            faults.retain(|fault| features::kind(fault) != "crash-point");
            faults.extend(
                [&*aimed].into_iter().chain(self.space.has_fault("kill").then_some("kill=100ms@one")),
            );
            faults.sort_unstable();
            faults.dedup();
            let settings = settings.clone().with_faults(&faults).with("files", file);
            if self.space.plan(&settings).is_ok() {
                return Ok(Task::Run(settings));
            }
        }
        let (mut candidates, mut refusal) = (Vec::new(), String::from("no cluster starts"));
        for _ in 0..DRAWS_MAX {
            let settings = draw::run(&self.space, measured, self.seed(random.random_range(1..=999_999_999)));
            match self.space.plan(&settings).map(|(plan, _)| features::of_plan(&plan)) {
                Ok(features) if features.iter().any(|one| measured.refused.contains_key(one)) => {}
                Ok(features) => candidates.push((settings, tally.worth(&features))),
                Err(error) => refusal = error.to_string(),
            }
            if candidates.len() == CANDIDATES {
                break;
            }
        }
        let chosen = candidates.choose_weighted(random, |(_, worth)| *worth);
        let (settings, _) =
            chosen.map_err(|_| Error::Argument(format!("the campaign leaves no run to draw: {refusal}")))?;
        Ok(Task::Run(settings.clone()))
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
