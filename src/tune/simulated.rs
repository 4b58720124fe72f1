//! Trials in simulation: hundreds of thousands of leader failures, and the rate of false elections.
//!
//! Each trial has its own seed, so the results do not depend on the number of threads.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use rafture_reports::tune::statistics::{rate_interval, share_interval};
use rafture_reports::tune::{Failure, Source, Steady, Timing, Trial};
use rafture_sim::elections::closed_form::split_vote_share;
use rafture_sim::elections::{self, Delay, Settled, Setup};
use serde_json::{Value, json};

use super::network::Network;
use super::results::record;

/// Trials that a thread takes at a time.
const CHUNK: u64 = 2000;
/// With longer stalls, a rough rate is enough: there is one of them for this many trials.
const TRIALS_PER_LONGER_STALL: u64 = 5;
/// Simulated heartbeats for each trial, to find false elections that the network causes.
const HEARTBEATS_PER_TRIAL: u64 = 4;
/// The widths of the ranges for which split votes are counted, in delays of a message.
const WIDTHS: [f64; 12] = [1.0, 1.5, 2.0, 3.0, 4.0, 6.0, 8.0, 12.0, 16.0, 24.0, 32.0, 48.0];

/// What is the same for all settings.
#[derive(Debug, Clone)]
pub(super) struct Simulator {
    pub(super) network: Network,
    pub(super) sync: Delay,
    pub(super) stalls: Stalls,
    pub(super) pre_vote: bool,
    /// Leader failures of each kind for each setting.
    pub(super) trials: u64,
    /// Stalls for each setting.
    pub(super) steady_trials: u64,
    pub(super) seed: u64,
}

/// How often each process stalls, and how long on average. The duration has an exponential distribution.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Stalls {
    pub(super) per_hour: f64,
    pub(super) mean: Duration,
}

impl Stalls {
    /// Few operators know how long their processes stall, so the advice says what longer stalls would change.
    pub(super) fn longer(self) -> Stalls {
        Stalls { mean: 5 * self.mean, ..self }
    }

    pub(super) fn assumption(self) -> String {
        format!(
            "the simulation assumes that each process stalls {} times per hour for {} ms on average; false elections depend on it (`--stalls`, `--stall`)",
            self.per_hour,
            self.mean.as_secs_f64() * 1e3
        )
    }
}

impl Simulator {
    fn setup(&self, timing: &Timing) -> Setup {
        let ns = |ms: f64| (ms * 1e6) as u64;
        let [low, high] = timing.election_timeout_ms;
        let links = self.network.links();
        let uniform = Setup::uniform(links.len(), (ns(low), ns(high)), ns(timing.heartbeat_ms), links[0][1]);
        Setup { links, sync: self.sync, pre_vote: self.pre_vote, ..uniform }
    }

    /// Simulates leader failures. Returns fewer trials if leaders were replaced before they failed.
    pub(super) fn fail(&self, setting: usize, timing: &Timing, failure: Failure) -> Vec<Trial> {
        let kind = match failure {
            Failure::Kill => elections::Failure::Kill,
            Failure::Pause => elections::Failure::Pause,
            Failure::CutOff => elections::Failure::CutOff,
            Failure::Slow => elections::Failure::Slow((timing.election_timeout_ms[1] * 1e6) as u64),
        };
        let first_seed = seed(self.seed, setting, failure as u64);
        let trials = simulate(&self.setup(timing), kind, first_seed, self.trials);
        let record = |(number, trial)| Some(record(trial?, Source::Simulated, setting, failure, number));
        (0..).zip(trials).filter_map(record).collect()
    }

    /// The rate of false elections. Stalls and the network are simulated one after the other.
    pub(super) fn steady(&self, setting: usize, timing: &Timing) -> Vec<Steady> {
        let setup = self.setup(timing);
        let varies = self.network.jitter > Duration::ZERO || self.network.loss > 0.0;
        let has_stalls = self.stalls.per_hour > 0.0;
        let stalls = has_stalls.then(|| self.with_stalls(setting, &setup, (self.stalls, self.steady_trials)));
        // If every message takes the same time, only stalls can delay a heartbeat.
        let network = (varies || !has_stalls).then(|| self.with_network(setting, &setup));
        stalls.into_iter().chain(network).collect()
    }

    /// The rate of false elections because of longer stalls; `None` if there are no stalls.
    pub(super) fn longer_stalls(&self, setting: usize, timing: &Timing) -> Option<Steady> {
        let has_stalls = self.stalls.per_hour > 0.0;
        let count = self.steady_trials.div_ceil(TRIALS_PER_LONGER_STALL);
        has_stalls.then(|| self.with_stalls(setting, &self.setup(timing), (self.stalls.longer(), count)))
    }

    /// How often no candidate wins the first election on this network, for ranges of growing width that begin at `low_ms`.
    pub(super) fn split_votes(&self, low_ms: f64, count: u64) -> Vec<Value> {
        let (nodes, latency_ms) = (self.network.nodes() as u32, self.network.one_way_ms_mean());
        let point = |(number, width): (usize, f64)| {
            let range_ms = width * latency_ms;
            let timing =
                Timing { heartbeat_ms: low_ms / 5.0, election_timeout_ms: [low_ms, low_ms + range_ms] };
            let found = simulate(
                &self.setup(&timing),
                elections::Failure::Kill,
                seed(self.seed, 1000 + number, 12),
                count,
            );
            json!({
                "range_ms": range_ms,
                "latency_ms": latency_ms,
                "trials": found.iter().flatten().count(),
                "split_votes": found.iter().flatten().filter(|trial| trial.split_votes > 0).count(),
                "closed_form": (width > 1.0).then(|| split_vote_share(nodes, nodes - 1, 1.0 / width)),
            })
        };
        WIDTHS.into_iter().enumerate().filter(|_| latency_ms > 0.0).map(point).collect()
    }

    fn with_stalls(&self, setting: usize, setup: &Setup, (stalls, count): (Stalls, u64)) -> Steady {
        let mean_ns = stalls.mean.as_nanos() as f64;
        let first_seed = seed(self.seed, setting, 10);
        let found = on_all_processors(count, |numbers| {
            let seed = first_seed.wrapping_add(numbers.start);
            elections::stalls(setup, mean_ns, numbers.end - numbers.start, seed)
        });
        let elections = found.iter().map(|found| found.elections).sum();
        let per_hour = setup.nodes() as f64 * stalls.per_hour * found[0].harmful_share;
        // This avoids an infinite duration; it is less than once in 100 billion years.
        let per_hour = per_hour.max(1e-15);
        let hours = count as f64 / per_hour;
        Steady {
            source: Source::Simulated,
            condition: "stalls".into(),
            hours,
            elections,
            per_hour: elections as f64 / hours,
            per_hour_interval: share_interval(elections, count).map(|share| share * per_hour),
        }
    }

    fn with_network(&self, setting: usize, setup: &Setup) -> Steady {
        let duration_ns = HEARTBEATS_PER_TRIAL * self.steady_trials * setup.heartbeat_ns;
        let elections = Settled::new(setup).arena().quiet(duration_ns, seed(self.seed, setting, 11));
        let hours = duration_ns as f64 / 3.6e12;
        Steady {
            source: Source::Simulated,
            condition: "network".into(),
            hours,
            elections,
            per_hour: elections as f64 / hours,
            per_hour_interval: rate_interval(elections, hours),
        }
    }
}

/// Simulates `count` leader failures on all processors, with the seeds `first_seed`, `first_seed` + 1, and so on. A trial is `None` if the leader was
/// replaced before it failed.
pub fn simulate(
    setup: &Setup,
    failure: elections::Failure,
    first_seed: u64,
    count: u64,
) -> Vec<Option<elections::Trial>> {
    let settled = Settled::new(setup);
    let trials = on_all_processors(count, |numbers| {
        let mut arena = settled.arena();
        numbers.map(|number| arena.fail(failure, first_seed.wrapping_add(number))).collect::<Vec<_>>()
    });
    trials.concat()
}

/// Divides the trials with the numbers 0 to `count` among all processors. Returns the results of all parts in order.
fn on_all_processors<T: Send>(count: u64, part: impl Fn(Range<u64>) -> T + Sync) -> Vec<T> {
    let next = AtomicU64::new(0);
    let work = || {
        let mut done = BTreeMap::new();
        loop {
            let start = next.fetch_add(CHUNK, Ordering::Relaxed);
            if start >= count {
                return done;
            }
            done.insert(start, part(start..(start + CHUNK).min(count)));
        }
    };
    let threads = thread::available_parallelism().map_or(1, usize::from);
    let done: BTreeMap<u64, T> = thread::scope(|scope| {
        let started: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        let ended = started.into_iter().map(thread::ScopedJoinHandle::join);
        ended.flat_map(|done| done.unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
    });
    done.into_values().collect()
}

/// The first seed for one purpose and setting, far away from those of others.
pub fn seed(seed: u64, setting: usize, purpose: u64) -> u64 {
    let mixed = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ (setting as u64) << 40 ^ purpose << 56;
    mixed.wrapping_mul(0xd134_2543_de82_ef95) >> 4
}
