//! Trials in simulation: hundreds of thousands of leader failures, and the rate of false elections.
//!
//! Each trial has its own seed, so the results do not depend on the number of threads.

use std::ops::Range;
use std::thread;
use std::time::Duration;

use rafture_measured::{Measurements, Model, stretched};
use rafture_reports::tune::statistics::share_interval;
use rafture_reports::tune::{FailureKind, Source, Spread, Steady, Target, Timing, Trial};
use rafture_simulated_node::elections::closed_form::split_vote_share;
use rafture_simulated_node::elections::{self, Conditions, Distribution, Settled, Setup, Silence};
use serde_json::{Value, json};

use crate::error::Error;
use crate::library::HARMLESS_SHARE;
use crate::results::{record, steady};
use crate::vendor::Election;
use crate::work::Work;
use crate::{Plan, parallel};

/// Trials that a thread takes at a time.
const CHUNK: u64 = 2000;
/// With longer stalls, a rough rate is enough: there is one of them for this many trials.
const TRIALS_PER_LONGER_STALL: u64 = 5;
/// Simulated heartbeats for each trial, to find false elections that the network causes.
const HEARTBEATS_PER_TRIAL: u64 = 4;
/// For one setting. They take a few seconds, and prove the default target for heartbeats from 30 ms on.
const HEARTBEATS_MAX: u64 = 12_000_000;
/// Split votes are counted for ranges that begin at least here, so that only their width matters.
const SPLIT_VOTES_LOW_MS: f64 = 150.0;
/// The widths of the ranges for which split votes are counted, in delays of a message.
const WIDTHS: [f64; 12] = [1.0, 1.5, 2.0, 3.0, 4.0, 6.0, 8.0, 12.0, 16.0, 24.0, 32.0, 48.0];

/// Kills from which the median outage of another system is estimated.
const MEDIAN_TRIALS: u64 = 400;
/// This avoids an infinite duration; it is less than once in 100 billion years.
pub(super) const RAREST_PER_HOUR: f64 = 1e-15;

/// What false elections depend on.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Figure {
    Stalls,
    Syncs,
    RoundTrips,
}

/// Simulates one setting.
pub(super) struct Simulator<'a> {
    work: &'a Work<'a>,
    pub(super) setup: Setup,
    pub(super) conditions: Conditions,
    /// The index of the setting.
    setting: usize,
    base_seed: u64,
    /// This figure is twice as bad in the time without failures.
    doubled: Option<Figure>,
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

impl<'a> Simulator<'a> {
    /// `timing` is the one that the system really has, which may differ from the configured one.
    pub(super) fn new(work: &'a Work<'a>, timing: &Timing, setting: usize, base_seed: u64) -> Simulator<'a> {
        let (described, measurements) =
            (work.plan.system.profile().timing_limits, work.plan.measurements.as_ref());
        let ns = |ms: f64| (ms * 1e6) as u64;
        let [low, high] = timing.election_timeout_ms;
        let links = work.plan.network.links();
        let uniform = Setup::uniform(links.len(), (ns(low), ns(high)), ns(timing.heartbeat_ms), links[0][1]);
        let setup = Setup { links, sync: work.syncs.wanted, pre_vote: work.plan.pre_vote, ..uniform };

        let Model { syncs, round_trips, .. } =
            measurements.map(|all| all.models[0].clone()).unwrap_or_default();
        // A leader waits for the answer to a heartbeat before the next one, so a round trip of its lease is always used up.
        let lease_share = described.and_then(|system| system.lease_share);
        let lease_ns = lease_share.map(|share| ns(share * low - work.plan.network.round_trip_ms_max()));
        let elects_like_hashicorp = described.is_some_and(|system| system.elects_like_hashicorp);
        let conditions = Conditions { syncs, round_trips, lease_ns, elects_like_hashicorp };
        Simulator { work, setup, conditions, setting, base_seed, doubled: None }
    }

    pub(super) fn doubled(mut self, figure: Figure) -> Simulator<'a> {
        if figure == Figure::RoundTrips {
            for link in self.setup.links.iter_mut().flatten() {
                link.delay.base_ns *= 2;
                link.delay.tail_ns *= 2;
            }
            let round_trip_ns = (1e6 * self.work.plan.network.round_trip_ms_max()) as u64;
            self.conditions.lease_ns = self.conditions.lease_ns.map(|ns| ns.saturating_sub(round_trip_ns));
        }
        Simulator { doubled: Some(figure), ..self }
    }

    fn factor(&self, figure: Figure) -> f64 {
        if self.doubled == Some(figure) { 2.0 } else { 1.0 }
    }

    /// After a kill, in another system on the same network and disks.
    pub(super) fn median_outage_ms(mut self, election: Election) -> f64 {
        self.setup.pre_vote = election != Election::Plain;
        self.conditions.elects_like_hashicorp = election == Election::Hashicorp;
        let trials = fail(
            &Settled::with(&self.setup, &self.conditions),
            elections::LeaderFault::Kill,
            self.first_seed(16),
            MEDIAN_TRIALS,
        );
        let outages =
            trials.iter().flatten().map(|trial| trial.write_ns.map_or(f64::INFINITY, |ns| ns as f64 / 1e6));
        Spread::of(outages.collect()).map_or(f64::INFINITY, |spread| spread.p50)
    }

    /// Each kind of simulation has its own number as `purpose`, so that their trials are independent.
    pub(super) fn first_seed(&self, purpose: u64) -> u64 {
        seed(self.base_seed, self.setting, purpose)
    }

    /// Simulates leader failures. Returns fewer trials if leaders were replaced before they failed.
    pub(super) fn fail(&self, failure: FailureKind) -> Result<Vec<Trial>, Error> {
        let kind = match failure {
            FailureKind::Kill => elections::LeaderFault::Kill,
            FailureKind::Pause => elections::LeaderFault::Pause,
            FailureKind::CutOff => elections::LeaderFault::CutOff,
            FailureKind::Slow => elections::LeaderFault::Slow(self.setup.timeouts_ns[0].1),
        };
        let (first_seed, count) = (self.first_seed(failure as u64), self.work.plan.simulated_trials);
        let trials = match &self.work.library {
            Some(library) => library.borrow_mut().fail(&self.setup, failure, first_seed, count)?,
            None => fail(&Settled::with(&self.setup, &self.conditions), kind, first_seed, count),
        };
        let takeover_ns = self.work.plan.vendor.map_or(0, |vendor| (1e6 * vendor.takeover_ms) as u64);
        let served = |trial: elections::Failover| elections::Failover {
            write_ns: trial.write_ns.map(|ns| ns + takeover_ns),
            ..trial
        };
        let record = |(number, trial): (u64, Option<_>)| {
            Some(record(served(trial?), Source::Simulated, self.setting, failure, number))
        };
        Ok((0..).zip(trials).filter_map(record).collect())
    }

    /// The rate of false elections. Their causes are simulated one after the other.
    pub(super) fn steady(&self) -> Result<Vec<Steady>, Error> {
        let Plan { network, measurements, stalls, steady_trials, .. } = &self.work.plan;
        let mut all = self.with_process_stalls(*stalls, *steady_trials)?;
        all.extend(self.with_measured(0)?);
        let has_measured_jitter = measurements.as_ref().is_some_and(|all| all.round_trips.count() > 0.0);
        let varies = network.jitter > Duration::ZERO && !has_measured_jitter || network.loss > 0.0;
        // If every message takes the same time, only stalls can delay a heartbeat.
        if self.work.library.is_none() && (varies || all.is_empty()) {
            all.push(self.on_network());
        }
        Ok(all)
    }

    /// The false elections that the network causes. If the usual time has none, it simulates as long as a proof of the target needs.
    fn on_network(&self) -> Steady {
        let usual = HEARTBEATS_PER_TRIAL * self.work.plan.steady_trials;
        let first = without_stalls(&self.setup, usual, self.first_seed(11));
        let Target::FalseElectionsPerHour(target) = self.work.plan.target else { return first };
        // Half of the target is left for the other causes.
        let factor = first.per_hour_interval[1] / (target / 2.0);
        if first.elections > 0 || factor <= 1.0 || self.work.arguments.trials.is_some() {
            return first;
        }
        let heartbeats = (factor * usual as f64) as u64;
        without_stalls(&self.setup, heartbeats.min(HEARTBEATS_MAX), self.first_seed(11))
    }

    /// The rate of false elections because of longer stalls; none if there are no stalls.
    pub(super) fn longer_stalls(&self) -> Result<Vec<Steady>, Error> {
        let count = self.work.plan.steady_trials.div_ceil(TRIALS_PER_LONGER_STALL);
        self.with_process_stalls(self.work.plan.stalls.longer(), count)
    }

    /// The rate of false elections if the durations in the open buckets of the measurements are longer; none without such buckets.
    pub(super) fn longer_open(&self) -> Result<Vec<Steady>, Error> {
        let is_open = self.work.plan.measurements.as_ref().is_some_and(Measurements::has_open_bucket);
        if is_open { self.with_measured(1) } else { Ok(Vec::new()) }
    }

    fn with_process_stalls(&self, stalls: Stalls, count: u64) -> Result<Vec<Steady>, Error> {
        let cause = Silence::Process(self.factor(Figure::Stalls) * stalls.mean.as_nanos() as f64);
        let per_hour = self.setup.nodes() as f64 * stalls.per_hour;
        (per_hour > 0.0).then(|| self.with_stalls(cause, per_hour, count)).into_iter().collect()
    }

    /// `model` is an index in [`Measurements::models`].
    fn with_measured(&self, model: usize) -> Result<Vec<Steady>, Error> {
        let Some(measurements) = &self.work.plan.measurements else { return Ok(Vec::new()) };
        let Model { syncs, spikes, .. } = &measurements.models[model];
        let scaled = |all: &Option<Distribution>, figure| stretched(all.as_ref()?, 0.0, self.factor(figure));
        let round_trips = scaled(spikes, Figure::RoundTrips);
        let syncs = scaled(syncs, Figure::Syncs).filter(|_| measurements.stall_leader());
        let slow_syncs = syncs.as_ref().map(Silence::Sync).zip(measurements.syncs_per_hour);
        let late_packets = round_trips.as_ref().map(|all| (Silence::Network(all), self.setup.nodes() as f64));
        let simulate = |(cause, per_hour)| self.with_stalls(cause, per_hour, self.work.plan.steady_trials);
        slow_syncs.into_iter().chain(late_packets).map(simulate).collect()
    }

    /// `per_hour` counts all stalls of the cause. For the network it counts hours of nodes, because its distribution is one over time.
    fn with_stalls(&self, cause: Silence<'_>, per_hour: f64, count: u64) -> Result<Steady, Error> {
        // Late packets are the cause here, or another one. They must not count twice.
        let conditions = Conditions { round_trips: None, ..self.conditions.clone() };
        let settled = Settled::with(&self.setup, &conditions);
        let harmless_share = if self.work.library.is_some() { HARMLESS_SHARE } else { 1.0 };
        let harmless_ns = harmless_share * settled.harmless_ns();
        let (condition, purpose, per_hour) = match cause {
            Silence::Process(_) => ("stalls", 10, per_hour),
            Silence::Sync(_) => ("slow syncs", 13, per_hour),
            Silence::Network(_) => ("late packets", 14, per_hour * 3.6e12 / harmless_ns.max(1.0)),
        };
        let first_seed = self.first_seed(purpose);
        let found = match &self.work.library {
            Some(library) => {
                vec![library.borrow_mut().stalls(&self.setup, (cause, harmless_ns), first_seed, count)?]
            }
            None => on_all_cpus(count, |numbers| {
                settled.stalls(cause, numbers.end - numbers.start, first_seed.wrapping_add(numbers.start))
            }),
        };
        let elections = found.iter().map(|found| found.elections).sum();
        let per_hour = (per_hour * found[0].harmful_share).max(RAREST_PER_HOUR);
        let hours = count as f64 / per_hour;
        // The number of stalls is fixed, so the interval is that of a share and not that of a rate.
        let per_hour_interval = share_interval(elections, count).map(|share| share * per_hour);
        Ok(Steady { per_hour_interval, ..steady(Source::Simulated, condition, elections, hours) })
    }
}

/// How often no candidate wins the first election on this network, for ranges of growing width.
pub(super) fn split_votes(work: &Work<'_>) -> Vec<Value> {
    let Plan { network, timings, failures, simulated_trials, .. } = &work.plan;
    let (nodes, latency_ms) = (network.nodes() as u32, network.one_way_ms_mean());
    if work.arguments.real || work.library.is_some() || latency_ms == 0.0 {
        return Vec::new();
    }
    let lows_ms = timings.iter().map(|timing| timing.election_timeout_ms[0]);
    let low_ms = lows_ms.fold(SPLIT_VOTES_LOW_MS, f64::max);
    // In a narrow range a trial has many elections, so it costs as much as dozens of others.
    let count = (simulated_trials * failures.len() as u64 / 100).max(20);
    let point = |(number, width): (usize, f64)| {
        let range_ms = width * latency_ms;
        let timing = Timing { heartbeat_ms: low_ms / 5.0, election_timeout_ms: [low_ms, low_ms + range_ms] };
        let simulator = Simulator::new(work, &timing, 1000 + number, work.arguments.seed);
        let found = simulate(&simulator.setup, elections::LeaderFault::Kill, simulator.first_seed(12), count);
        json!({
            "range_ms": range_ms,
            "latency_ms": latency_ms,
            "trials": found.iter().flatten().count(),
            "split_votes": found.iter().flatten().filter(|trial| trial.split_votes > 0).count(),
            "closed_form": (width > 1.0).then(|| split_vote_share(nodes, nodes - 1, 1.0 / width)),
        })
    };
    WIDTHS.into_iter().enumerate().map(point).collect()
}

/// The false elections during this number of heartbeats, if no node fails or stalls.
pub fn without_stalls(setup: &Setup, heartbeats: u64, seed: u64) -> Steady {
    let duration_ns = heartbeats * setup.heartbeat_ns;
    let elections = Settled::new(setup).arena().quiet(duration_ns, seed);
    steady(Source::Simulated, "network", elections, duration_ns as f64 / 3.6e12)
}

/// Simulates `count` leader failures on all CPUs, with the seeds `first_seed`, `first_seed` + 1, and so on. A trial is `None` if the leader was
/// replaced before it failed.
pub fn simulate(
    setup: &Setup,
    failure: elections::LeaderFault,
    first_seed: u64,
    count: u64,
) -> Vec<Option<elections::Failover>> {
    fail(&Settled::new(setup), failure, first_seed, count)
}

fn fail(
    settled: &Settled<'_>,
    failure: elections::LeaderFault,
    first_seed: u64,
    count: u64,
) -> Vec<Option<elections::Failover>> {
    let trials = on_all_cpus(count, |numbers| {
        let mut arena = settled.arena();
        numbers.map(|number| arena.fail(failure, first_seed.wrapping_add(number))).collect::<Vec<_>>()
    });
    trials.concat()
}

/// Divides the trials with the numbers 0 to `count` among all CPUs. Returns the results of all parts in order.
fn on_all_cpus<T: Send>(count: u64, part: impl Fn(Range<u64>) -> T + Sync) -> Vec<T> {
    let starts: Vec<u64> = (0..count).step_by(CHUNK as usize).collect();
    let cpus = thread::available_parallelism().map_or(1, usize::from);
    parallel::map(&starts, cpus, |_| 1, |&start| part(start..count.min(start + CHUNK)))
}

/// The first seed for one purpose and setting, far away from those of others.
pub fn seed(seed: u64, setting: usize, purpose: u64) -> u64 {
    let mixed = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ (setting as u64) << 40 ^ purpose << 56;
    mixed.wrapping_mul(0xd134_2543_de82_ef95) >> 4
}
