//! Trials in simulation: hundreds of thousands of leader failures, and the rate of false elections.
//!
//! Each trial has its own seed, so the results do not depend on the number of threads.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use rafture_reports::tune::statistics::{rate_interval, share_interval};
use rafture_reports::tune::{Failure, Source, Steady, Timing, Trial};
use rafture_sim::elections::closed_form::split_vote_share;
use rafture_sim::elections::{self, Cause, Conditions, Delay, Settled, Setup};
use rafture_workloads::systems::timing::TimingLimits;
use serde_json::{Value, json};

use super::library::Library;
use super::measured::{Measurements, OPEN_FACTORS};
use super::network::Network;
use super::results::record;
use crate::error::Error;

/// Trials that a thread takes at a time.
const CHUNK: u64 = 2000;
/// With longer stalls, a rough rate is enough: there is one of them for this many trials.
const TRIALS_PER_LONGER_STALL: u64 = 5;
/// Simulated heartbeats for each trial, to find false elections that the network causes.
const HEARTBEATS_PER_TRIAL: u64 = 4;
/// The widths of the ranges for which split votes are counted, in delays of a message.
const WIDTHS: [f64; 12] = [1.0, 1.5, 2.0, 3.0, 4.0, 6.0, 8.0, 12.0, 16.0, 24.0, 32.0, 48.0];

/// What is the same for all settings.
#[derive(Clone)]
pub(super) struct Simulator<'a> {
    /// The Raft of the user, in place of our own.
    pub(super) library: Option<&'a RefCell<Library>>,
    pub(super) measurements: Option<&'a Measurements>,
    /// What a description says about the elections of its system.
    pub(super) described: Option<TimingLimits>,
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

impl Simulator<'_> {
    pub(super) fn setup(&self, timing: &Timing) -> Setup {
        let ns = |ms: f64| (ms * 1e6) as u64;
        let [low, high] = timing.election_timeout_ms;
        let links = self.network.links();
        let uniform = Setup::uniform(links.len(), (ns(low), ns(high)), ns(timing.heartbeat_ms), links[0][1]);
        Setup { links, sync: self.sync, pre_vote: self.pre_vote, ..uniform }
    }

    pub(super) fn conditions(&self, timing: &Timing) -> Conditions {
        let [syncs, round_trips] =
            self.measurements.map(|all| all.distributions(OPEN_FACTORS[0])).unwrap_or_default();
        let lease_ns = self
            .described
            .and_then(|system| system.lease_share)
            .map(|share| (share * timing.election_timeout_ms[0] * 1e6) as u64);
        let elects_like_hashicorp = self.described.is_some_and(|system| system.elects_like_hashicorp);
        Conditions { syncs, round_trips, lease_ns, elects_like_hashicorp }
    }

    /// Simulates leader failures. Returns fewer trials if leaders were replaced before they failed.
    pub(super) fn fail(
        &self,
        setting: usize,
        timing: &Timing,
        failure: Failure,
    ) -> Result<Vec<Trial>, Error> {
        let kind = match failure {
            Failure::Kill => elections::Failure::Kill,
            Failure::Pause => elections::Failure::Pause,
            Failure::CutOff => elections::Failure::CutOff,
            Failure::Slow => elections::Failure::Slow((timing.election_timeout_ms[1] * 1e6) as u64),
        };
        let (first_seed, setup) = (seed(self.seed, setting, failure as u64), self.setup(timing));
        let trials = match self.library {
            Some(library) => library.borrow_mut().fail(&setup, failure, first_seed, self.trials)?,
            None => fail(&Settled::with(&setup, &self.conditions(timing)), kind, first_seed, self.trials),
        };
        let record = |(number, trial)| Some(record(trial?, Source::Simulated, setting, failure, number));
        Ok((0..).zip(trials).filter_map(record).collect())
    }

    /// The rate of false elections. Their causes are simulated one after the other.
    pub(super) fn steady(&self, setting: usize, timing: &Timing) -> Result<Vec<Steady>, Error> {
        let mut all = self.with_process_stalls(setting, timing, self.stalls, self.steady_trials)?;
        all.extend(self.with_measured(setting, timing, OPEN_FACTORS[0], self.steady_trials)?);
        let has_measured_jitter = self.measurements.is_some_and(|all| all.round_trips.count() > 0.0);
        let varies = self.network.jitter > Duration::ZERO && !has_measured_jitter || self.network.loss > 0.0;
        // If every message takes the same time, only stalls can delay a heartbeat.
        if self.library.is_none() && (varies || all.is_empty()) {
            all.push(self.with_network(setting, &self.setup(timing)));
        }
        Ok(all)
    }

    /// The rate of false elections because of longer stalls; none if there are no stalls.
    pub(super) fn longer_stalls(&self, setting: usize, timing: &Timing) -> Result<Vec<Steady>, Error> {
        self.with_process_stalls(
            setting,
            timing,
            self.stalls.longer(),
            self.steady_trials.div_ceil(TRIALS_PER_LONGER_STALL),
        )
    }

    /// The rate of false elections if the durations in the open buckets of the measurements are longer; none without such buckets.
    pub(super) fn longer_open(&self, setting: usize, timing: &Timing) -> Result<Vec<Steady>, Error> {
        if !self.measurements.is_some_and(Measurements::has_open_bucket) {
            return Ok(Vec::new());
        }
        self.with_measured(setting, timing, OPEN_FACTORS[1], self.steady_trials)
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
        WIDTHS
            .into_iter()
            .enumerate()
            .filter(|_| latency_ms > 0.0 && self.library.is_none())
            .map(point)
            .collect()
    }

    fn with_process_stalls(
        &self,
        setting: usize,
        timing: &Timing,
        stalls: Stalls,
        count: u64,
    ) -> Result<Vec<Steady>, Error> {
        let (cause, per_hour) =
            (Cause::Process(stalls.mean.as_nanos() as f64), self.network.nodes() as f64 * stalls.per_hour);
        (per_hour > 0.0)
            .then(|| self.with_stalls(setting, timing, (cause, per_hour), count))
            .into_iter()
            .collect()
    }

    fn with_measured(
        &self,
        setting: usize,
        timing: &Timing,
        open_factor: f64,
        count: u64,
    ) -> Result<Vec<Steady>, Error> {
        let Some(measurements) = self.measurements else { return Ok(Vec::new()) };
        let [syncs, round_trips] = measurements.distributions(open_factor);
        let syncs = syncs
            .as_ref()
            .filter(|_| measurements.stall_leader())
            .map(Cause::Sync)
            .zip(measurements.syncs_per_hour());
        let late = round_trips
            .as_ref()
            .map(|round_trips| (Cause::Network(round_trips), self.network.nodes() as f64));
        syncs.into_iter().chain(late).map(|cause| self.with_stalls(setting, timing, cause, count)).collect()
    }

    /// `per_hour` counts all stalls of the cause. For the network it counts hours of nodes, because its distribution is one over time.
    fn with_stalls(
        &self,
        setting: usize,
        timing: &Timing,
        (cause, per_hour): (Cause<'_>, f64),
        count: u64,
    ) -> Result<Steady, Error> {
        let (setup, conditions) = (self.setup(timing), self.conditions(timing));
        // Late packets are the cause here, or another one. They must not count twice.
        let conditions = Conditions { round_trips: None, ..conditions };
        let settled = Settled::with(&setup, &conditions);
        let harmless_ns = if self.library.is_some() {
            Library::harmless_ns(settled.harmless_ns())
        } else {
            settled.harmless_ns()
        };
        let (condition, purpose, per_hour) = match cause {
            Cause::Process(_) => ("stalls", 10, per_hour),
            Cause::Sync(_) => ("slow syncs", 13, per_hour),
            Cause::Network(_) => ("late packets", 14, per_hour * 3.6e12 / harmless_ns.max(1.0)),
        };
        let first_seed = seed(self.seed, setting, purpose);
        let found = match self.library {
            Some(library) => {
                vec![library.borrow_mut().stalls(&setup, (cause, harmless_ns), first_seed, count)?]
            }
            None => on_all_processors(count, |numbers| {
                settled.stalls(cause, numbers.end - numbers.start, first_seed.wrapping_add(numbers.start))
            }),
        };
        let elections = found.iter().map(|found| found.elections).sum();
        // This avoids an infinite duration; it is less than once in 100 billion years.
        let per_hour = (per_hour * found[0].harmful_share).max(1e-15);
        let hours = count as f64 / per_hour;
        Ok(Steady {
            source: Source::Simulated,
            condition: condition.into(),
            hours,
            elections,
            per_hour: elections as f64 / hours,
            per_hour_interval: share_interval(elections, count).map(|share| share * per_hour),
        })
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
    fail(&Settled::new(setup), failure, first_seed, count)
}

fn fail(
    settled: &Settled<'_>,
    failure: elections::Failure,
    first_seed: u64,
    count: u64,
) -> Vec<Option<elections::Trial>> {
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
