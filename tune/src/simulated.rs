//! Trials in simulation: leader failures, and the rate of false elections.
//!
//! Each trial has its own seed, so the results do not depend on the number of threads.

use std::ops::Range;
use std::thread;
use std::time::Duration;

use rafture_measured::{Measurements, Model, stretched};
use rafture_reports::tune::statistics::share_interval;
use rafture_reports::tune::{FailureKind, Source, Spread, Steady, Timing};
use rafture_simulated_node::elections::closed_form::split_vote_share;
use rafture_simulated_node::elections::{self, Conditions, Distribution, Library, Settled, Setup, Silence};
use rafture_workloads::systems::timing::Election;
use serde_json::{Value, json};

use crate::error::Error;
use crate::library::HARMLESS_SHARE;
use crate::results::{Simulated, record, steady};
use crate::timing::milliseconds;
use crate::variations::{LONGER_STALLS, Variation};
use crate::vendor::Vendor;
use crate::work::Work;
use crate::{Plan, parallel};

/// Trials that a thread takes at a time.
const CHUNK: u64 = 250;
/// Simulated heartbeats for each trial, to find false elections that the network causes.
const HEARTBEATS_PER_TRIAL: u64 = 50;
/// The network is not simulated if it causes fewer false elections per hour: once in ten years.
const NEGLIGIBLE_PER_HOUR: f64 = 1.0 / 87_660.0;
/// Split votes are counted for ranges that begin at least here, so that only their width matters.
const SPLIT_VOTES_LOW_MS: f64 = 150.0;
/// The widths of the ranges for which split votes are counted, in delays of a message.
const WIDTHS: [f64; 12] = [1.0, 1.5, 2.0, 3.0, 4.0, 6.0, 8.0, 12.0, 16.0, 24.0, 32.0, 48.0];
/// Kills for the median outage of another system.
const ROUGH_TRIALS: u64 = 400;
/// This avoids an infinite duration; it is less than once in 100 billion years.
const RAREST_PER_HOUR: f64 = 1e-15;

/// What causes false elections.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Cause {
    Stalls,
    SlowSyncs,
    /// As the files have them.
    LatePackets,
    /// Jitter and loss.
    Network,
}

/// Simulates one setting. All settings have the same seeds, so that chance does not make one look better than its neighbour.
pub(super) struct Simulator<'a> {
    work: &'a Work<'a>,
    pub(super) setup: Setup,
    pub(super) conditions: Conditions,
    /// The least and the most time that a new leader needs before it serves clients.
    takeover_ms: [f64; 2],
    /// The measured durations that can cause an election.
    slow_syncs: Option<Distribution>,
    spikes: Option<Distribution>,
    stall_ns: f64,
    base_seed: u64,
}

/// How often each process stalls, and how long on average. The duration has an exponential distribution.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Stalls {
    pub(super) per_hour: f64,
    pub(super) mean: Duration,
}

impl Stalls {
    pub(super) fn assumption(self) -> String {
        format!(
            "the simulation assumes that each process stalls {} times per hour for {} ms on average; false elections depend on it (`--stalls`, `--stall`)",
            self.per_hour,
            self.mean.as_secs_f64() * 1e3
        )
    }
}

fn library(election: Election) -> Library {
    match election {
        Election::Hashicorp => Library::Hashicorp,
        Election::Etcd => Library::Etcd,
    }
}

fn ns(ms: f64) -> u64 {
    (ms * 1e6) as u64
}

impl<'a> Simulator<'a> {
    /// `timing` is the one that the system really has, which may differ from the configured one.
    pub(super) fn new(
        work: &'a Work<'a>,
        timing: &Timing,
        base_seed: u64,
        variation: Option<Variation>,
    ) -> Simulator<'a> {
        let (plan, network) = (&work.plan, work.plan.network.varied(variation));
        let (described, files) = (plan.system.profile().timing_limits, plan.measurements.as_ref());
        let [low, high] = timing.election_timeout_ms;
        let links = network.links();
        let uniform = Setup::uniform(links.len(), (ns(low), ns(high)), ns(timing.heartbeat_ms), links[0][1]);
        let setup = Setup { links, sync: work.syncs.wanted, pre_vote: plan.pre_vote, ..uniform };

        let model = usize::from(variation == Some(Variation::OpenBucket));
        let Model { syncs, round_trips, spikes } =
            files.map(|all| all.models[model].clone()).unwrap_or_default();
        let varied = |all: Option<Distribution>, by| {
            stretched(&all?, 0.0, if variation == Some(by) { 2.0 } else { 1.0 })
        };
        let syncs = varied(syncs, Variation::Syncs);
        // A leader waits for the answer to a heartbeat before the next one, so a round trip of its lease is always used up.
        let lease_share = described.and_then(|system| system.lease_share);
        let election =
            described.and_then(|system| system.election).or(plan.vendor.and_then(|vendor| vendor.election));
        let takeover_ms = match plan.stood_for() {
            Some(_) => plan.vendor.map_or([0.0; 2], |vendor| vendor.takeover_ms),
            None => [described.map_or(0.0, |system| milliseconds(system.takeover)); 2],
        };
        let longer = if variation == Some(Variation::Stalls) { LONGER_STALLS } else { 1.0 };
        Simulator {
            work,
            setup,
            takeover_ms,
            slow_syncs: syncs.clone().filter(|_| files.is_some_and(Measurements::stall_leader)),
            spikes: varied(spikes, Variation::RoundTrips),
            conditions: Conditions {
                syncs,
                round_trips: varied(round_trips, Variation::RoundTrips),
                lease_ns: lease_share.map(|share| ns(share * low - network.round_trip_ms_max())),
                has_client: true,
                library: election.map(library),
            },
            stall_ns: longer * plan.stalls.mean.as_nanos() as f64,
            base_seed,
        }
    }

    /// After a kill, in the newest version of another system on the same network and disks.
    pub(super) fn median_outage_ms(mut self, vendor: &Vendor) -> f64 {
        self.setup.pre_vote = vendor.has_pre_vote("newest");
        (self.conditions.library, self.takeover_ms) = (vendor.election.map(library), vendor.takeover_ms);
        let settled = Settled::with(&self.setup, &self.conditions);
        let trials = fail(&settled, elections::LeaderFault::Kill, self.first_seed(16), ROUGH_TRIALS);
        let outage =
            |(number, trial)| self.served(trial, number).write_ns.map_or(f64::INFINITY, |ns| ns as f64 / 1e6);
        Spread::of((0..).zip(trials.into_iter().flatten()).map(outage).collect())
            .map_or(f64::INFINITY, |spread| spread.p50)
    }

    /// Adds the takeover to the trial with this number. A hundred trials in a row cover its range evenly.
    pub(super) fn served(&self, trial: elections::Failover, number: u64) -> elections::Failover {
        let [least, most] = self.takeover_ms;
        let takeover_ns = ns(least + (most - least) * (number * 61 % 100) as f64 / 99.0);
        elections::Failover { write_ns: trial.write_ns.map(|ns| ns + takeover_ns), ..trial }
    }

    /// Each kind of simulation has its own number as `purpose`, so that their trials are independent.
    pub(super) fn first_seed(&self, purpose: u64) -> u64 {
        seed(self.base_seed, 0, purpose)
    }

    /// Simulates `count` failures of each kind. A trial is missing if its leader was replaced before it failed.
    pub(super) fn fail_all(&self, count: u64) -> Result<Simulated, Error> {
        let (failures, mut all) = (&self.work.plan.failures, Vec::new());
        for &failure in failures {
            self.work.check_stop()?;
            let kind = match failure {
                FailureKind::Kill => elections::LeaderFault::Kill,
                FailureKind::Pause => elections::LeaderFault::Pause,
                FailureKind::CutOff => elections::LeaderFault::CutOff,
                FailureKind::Slow => elections::LeaderFault::Slow(self.setup.timeouts_ns[0].1),
            };
            let first_seed = self.first_seed(failure as u64);
            let trials = match &self.work.library {
                Some(library) => library.borrow_mut().fail(&self.setup, failure, first_seed, count)?,
                None => fail(&Settled::with(&self.setup, &self.conditions), kind, first_seed, count),
            };
            let record = |(number, trial): (u64, Option<_>)| {
                Some(record(self.served(trial?, number), Source::Simulated, 0, failure, number))
            };
            all.extend((0..).zip(trials).filter_map(record));
        }
        Ok(Simulated::of(all, count * failures.len() as u64))
    }

    /// The causes of false elections that this cluster has. There is at least one.
    pub(super) fn causes(&self) -> Vec<Cause> {
        let (plan, link) = (&self.work.plan, self.setup.links[0][1]);
        let syncs_per_hour = plan.measurements.as_ref().and_then(|files| files.syncs_per_hour);
        let varies = link.delay.tail_ns > 0 && self.spikes.is_none() || link.loss > 0.0;
        let all = [
            (plan.stalls.per_hour > 0.0, Cause::Stalls),
            (self.slow_syncs.is_some() && syncs_per_hour.is_some(), Cause::SlowSyncs),
            (self.spikes.is_some(), Cause::LatePackets),
            (varies && self.work.library.is_none(), Cause::Network),
        ];
        let found = Vec::from_iter(all.into_iter().filter_map(|(holds, cause)| holds.then_some(cause)));
        if found.is_empty() { vec![Cause::Network] } else { found }
    }

    /// The rate of false elections for each cause.
    pub(super) fn steady_all(&self) -> Result<Vec<Steady>, Error> {
        self.causes().into_iter().map(|cause| self.steady(cause, 1)).collect()
    }

    /// The rate for one cause, from `effort` times the usual trials.
    pub(super) fn steady(&self, cause: Cause, effort: u64) -> Result<Steady, Error> {
        self.work.check_stop()?;
        let (plan, nodes) = (&self.work.plan, self.setup.nodes() as f64);
        let syncs_per_hour = plan.measurements.as_ref().and_then(|files| files.syncs_per_hour).unwrap_or(0.0);
        let count = effort * plan.steady_trials;
        match (cause, &self.slow_syncs, &self.spikes) {
            (Cause::Stalls, ..) => {
                self.with_stalls(Silence::Process(self.stall_ns), nodes * plan.stalls.per_hour, count)
            }
            (Cause::SlowSyncs, Some(syncs), _) => {
                self.with_stalls(Silence::Sync(syncs), syncs_per_hour, count)
            }
            (Cause::LatePackets, _, Some(spikes)) => self.with_stalls(Silence::Network(spikes), nodes, count),
            _ => Ok(self.on_network(count)),
        }
    }

    fn on_network(&self, count: u64) -> Steady {
        let most = self.setup.network_elections_max().max(RAREST_PER_HOUR);
        if most < NEGLIGIBLE_PER_HOUR {
            // The time without an election that would prove as much.
            return steady(Source::Simulated, "network", 0, 3.0 / most);
        }
        let (setup, first_seed) = (&self.setup, self.first_seed(11));
        let parts = on_all_cpus(count, |numbers| {
            let heartbeats = HEARTBEATS_PER_TRIAL * (numbers.end - numbers.start);
            without_stalls(setup, heartbeats, first_seed.wrapping_add(numbers.start))
        });
        let (elections, hours) =
            (parts.iter().map(|part| part.elections).sum(), parts.iter().map(|part| part.hours).sum());
        let found = steady(Source::Simulated, "network", elections, hours);
        let [low, high] = found.per_hour_interval;
        Steady { per_hour_interval: [low, if elections == 0 { high.min(most) } else { high }], ..found }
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
    let Plan { network, simulated_trials, .. } = &work.plan;
    let (nodes, latency_ms) = (network.nodes() as u32, network.one_way_ms_mean());
    if work.arguments.real || work.library.is_some() || latency_ms == 0.0 {
        return Vec::new();
    }
    let low_ms = SPLIT_VOTES_LOW_MS.max(5.0 * network.round_trip_ms_max());
    // In a narrow range a trial has many elections, so it costs as much as dozens of others.
    let count = (simulated_trials / 10).max(20);
    let point = |width: f64| {
        let range_ms = width * latency_ms;
        let timing = Timing { heartbeat_ms: low_ms / 5.0, election_timeout_ms: [low_ms, low_ms + range_ms] };
        let simulator = Simulator::new(work, &timing, work.arguments.seed, None);
        let found = simulate(&simulator.setup, elections::LeaderFault::Kill, simulator.first_seed(12), count);
        json!({
            "range_ms": range_ms,
            "latency_ms": latency_ms,
            "trials": found.iter().flatten().count(),
            "split_votes": found.iter().flatten().filter(|trial| trial.split_votes > 0).count(),
            "closed_form": (width > 1.0).then(|| split_vote_share(nodes, nodes - 1, 1.0 / width)),
        })
    };
    WIDTHS.into_iter().map(point).collect()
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
