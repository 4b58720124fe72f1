//! What was found for one setting, in real clusters and in simulation, and how it becomes part of the record.

use std::collections::BTreeMap;

use rafture_reports::tune::recommend;
use rafture_reports::tune::statistics::rate_interval;
use rafture_reports::tune::{Elections, FailureKind, Setting, Source, Steady, Timing, Trial};
use rafture_simulated_node::elections;

use super::Measured;

/// The results of one setting.
#[derive(Default)]
pub(super) struct Results {
    pub(super) measured: Measured,
    pub(super) simulated: Vec<Trial>,
    pub(super) simulated_steady: Vec<Steady>,
    /// The same time with longer stalls.
    pub(super) longer_stalls: Vec<Steady>,
    /// The same time with longer durations in the open buckets of the measurements.
    pub(super) longer_open: Vec<Steady>,
    /// Whether real clusters were started for it.
    pub(super) is_measured: bool,
    /// Simulated trials in which the leader was replaced before it failed.
    unstable: u64,
}

impl Results {
    /// Adds the trials of one kind of failure. `count` is how many were wanted.
    pub(super) fn add_simulated(&mut self, trials: Vec<Trial>, count: u64) {
        self.unstable += count - trials.len() as u64;
        self.simulated.extend(trials);
    }

    /// Outages come from real processes if there are any. False elections are too rare for that, so they come from simulation if possible.
    pub(super) fn setting(&self, timing: &Timing, round_trip_ms: f64) -> Setting {
        let all = [(Source::Real, &self.measured.trials), (Source::Simulated, &self.simulated)];
        let all = all.into_iter().filter(|(_, trials)| !trials.is_empty());
        let all_failures: BTreeMap<Source, Elections> =
            all.map(|(source, trials)| (source, Elections::of(trials))).collect();
        let source = all_failures.keys().next().copied().unwrap_or(Source::Simulated);
        let [outage_p50_ms, outage_p99_ms] = outage(all_failures.get(&source));
        let (false_elections_per_hour, false_elections_per_hour_interval) = self.false_elections();
        let mut warnings = recommend::warnings(timing, round_trip_ms);
        warnings.extend(self.measured.warnings.iter().cloned());
        if self.unstable > 0 {
            warnings.push(format!(
                "in {} of {} simulated trials the leader was replaced before it failed",
                self.unstable,
                self.unstable + self.simulated.len() as u64
            ));
        }
        Setting {
            timing: *timing,
            outage_p50_ms,
            outage_p99_ms,
            false_elections_per_hour,
            false_elections_per_hour_interval,
            source,
            all_failures,
            real: by_failure(&self.measured.trials),
            simulated: by_failure(&self.simulated),
            steady: self.measured.steady.iter().chain(&self.simulated_steady).cloned().collect(),
            warnings,
        }
    }

    /// The setting with other rates of false elections for some conditions; `None` without any.
    pub(super) fn with_other(&self, setting: &Setting, other: &[Steady]) -> Option<Setting> {
        let is_kept = |steady: &&Steady| other.iter().all(|other| other.condition != steady.condition);
        let (false_elections_per_hour, interval) =
            sum(self.simulated_steady.iter().filter(is_kept).chain(other));
        let false_elections_per_hour_interval = Some(interval);
        (!other.is_empty()).then(|| Setting {
            false_elections_per_hour,
            false_elections_per_hour_interval,
            ..setting.clone()
        })
    }

    /// False elections per hour, with the confidence interval.
    fn false_elections(&self) -> (f64, Option<[f64; 2]>) {
        if !self.simulated_steady.is_empty() {
            let (per_hour, interval) = sum(&self.simulated_steady);
            return (per_hour, Some(interval));
        }
        let elections: u64 = self.measured.steady.iter().map(|steady| steady.elections).sum();
        let hours: f64 = self.measured.steady.iter().map(|steady| steady.hours).sum();
        match hours > 0.0 {
            true => (elections as f64 / hours, Some(rate_interval(elections, hours))),
            false => (0.0, None),
        }
    }
}

/// In simulation, the rates of false elections because of stalls and because of the network are added.
fn sum<'a>(steady: impl IntoIterator<Item = &'a Steady>) -> (f64, [f64; 2]) {
    steady.into_iter().fold((0.0, [0.0; 2]), |(rate, [low, high]), steady| {
        let [more_low, more_high] = steady.per_hour_interval;
        (rate + steady.per_hour, [low + more_low, high + more_high])
    })
}

/// The record of `hours` without failures.
pub(super) fn steady(source: Source, condition: &str, elections: u64, hours: f64) -> Steady {
    let (per_hour, per_hour_interval) = (elections as f64 / hours, rate_interval(elections, hours));
    Steady { source, condition: condition.into(), hours, elections, per_hour, per_hour_interval }
}

/// The record of a trial.
pub fn record(
    trial: elections::Failover,
    source: Source,
    setting: usize,
    failure: FailureKind,
    number: u64,
) -> Trial {
    let ms = |ns: Option<u64>| ns.map(|ns| ns as f64 / 1e6);
    Trial {
        setting,
        source,
        failure,
        number,
        detected_ms: ms(trial.detected_ns),
        heartbeat_ms: ms(trial.heartbeat_ns),
        write_ms: ms(trial.write_ns),
        elections: trial.elections,
        split_votes: trial.split_votes,
    }
}

fn by_failure(trials: &[Trial]) -> BTreeMap<FailureKind, Elections> {
    let of = |failure: FailureKind| {
        let found: Vec<&Trial> = trials.iter().filter(|trial| trial.failure == failure).collect();
        (!found.is_empty()).then(|| (failure, Elections::of(found)))
    };
    FailureKind::ALL.into_iter().filter_map(of).collect()
}

/// Median and 99th percentile of the outage; infinite without any trial.
pub(super) fn outage(elections: Option<&Elections>) -> [f64; 2] {
    let write = elections.and_then(|elections| elections.write.as_ref());
    write.map_or([f64::INFINITY; 2], |write| [write.p50, write.p99])
}
