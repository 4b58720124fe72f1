//! What was found for one setting, in real clusters and in simulation, and how it becomes part of the record.

use std::collections::BTreeMap;

use rafture_reports::tune::statistics::rate_interval;
use rafture_reports::tune::{Elections, FailureKind, Setting, Source, Steady, Timing, Trial, duration};
use rafture_simulated_node::elections;

use super::Measured;

/// A real outage can differ from the simulated one by this share (`benches/tuning-accuracy.md`).
pub(super) const MODEL_ERROR: f64 = 0.15;
/// Real processes also need CPU time. That matters for very short timeouts.
const PROCESSING_MS: f64 = 10.0;
/// The model has predicted up to so many times the false elections that nodes have counted.
const RATE_ERROR: f64 = 2.0;
/// With fewer heartbeats in the shortest timeout, one late heartbeat causes an election.
const HEARTBEATS_MIN: f64 = 3.0;

/// The results of one setting.
pub(super) struct Results {
    pub(super) timing: Timing,
    pub(super) measured: Measured,
    /// Whether real clusters were started for it.
    pub(super) is_measured: bool,
    pub(super) simulated: Simulated,
    pub(super) simulated_steady: Vec<Steady>,
}

/// Simulated failures of leaders, with their summaries.
#[derive(Default)]
pub(super) struct Simulated {
    pub(super) trials: Vec<Trial>,
    /// Trials in which the leader was replaced before it failed.
    unstable: u64,
    all: Option<Elections>,
    by_failure: BTreeMap<FailureKind, Elections>,
}

impl Simulated {
    pub(super) fn of(trials: Vec<Trial>, wanted: u64) -> Simulated {
        let (all, by_failure) = (together(&trials), by_failure(&trials));
        Simulated { unstable: wanted - trials.len() as u64, trials, all, by_failure }
    }
}

impl Results {
    pub(super) fn new(timing: Timing) -> Results {
        let (measured, is_measured, simulated, simulated_steady) = Default::default();
        Results { timing, measured, is_measured, simulated, simulated_steady }
    }

    /// Outages come from real processes if there are any. False elections are too rare for that, so they come from simulation if possible.
    pub(super) fn setting(&self, round_trip_ms: f64) -> Setting {
        let (real, simulated) = (together(&self.measured.trials), self.simulated.all.clone());
        let [outage_p50_interval_ms, outage_p99_interval_ms] = intervals(real.as_ref(), simulated.as_ref());
        let all = [(Source::Real, real), (Source::Simulated, simulated)].into_iter();
        let all_failures = BTreeMap::from_iter(all.filter_map(|(source, found)| Some((source, found?))));
        let source = all_failures.keys().next().copied().unwrap_or(Source::Simulated);
        let [outage_p50_ms, outage_p99_ms] = outage(all_failures.get(&source));
        let (false_elections_per_hour, false_elections_per_hour_interval) = self.false_elections();
        let mut warnings = warnings(&self.timing, round_trip_ms);
        warnings.extend(self.measured.warnings.iter().cloned());
        if let unstable @ 1.. = self.simulated.unstable {
            let all = unstable + self.simulated.trials.len() as u64;
            warnings.push(format!(
                "in {unstable} of {all} simulated trials the leader was replaced before it failed"
            ));
        }
        Setting {
            timing: self.timing,
            is_below_limit: false,
            outage_p50_ms,
            outage_p50_interval_ms,
            outage_p99_ms,
            outage_p99_interval_ms,
            false_elections_per_hour,
            false_elections_per_hour_interval,
            source,
            all_failures,
            real: by_failure(&self.measured.trials),
            simulated: self.simulated.by_failure.clone(),
            steady: self.measured.steady.iter().chain(&self.simulated_steady).cloned().collect(),
            warnings,
        }
    }

    /// False elections per hour, with their interval. In simulation, the rates of all causes are added.
    fn false_elections(&self) -> (f64, Option<[f64; 2]>) {
        if !self.simulated_steady.is_empty() {
            let sum = |figure: fn(&Steady) -> f64| self.simulated_steady.iter().map(figure).sum::<f64>();
            let interval =
                [sum(|one| one.per_hour_interval[0]) / RATE_ERROR, sum(|one| one.per_hour_interval[1])];
            return (sum(|one| one.per_hour), Some(interval));
        }
        let elections: u64 = self.measured.steady.iter().map(|steady| steady.elections).sum();
        let hours: f64 = self.measured.steady.iter().map(|steady| steady.hours).sum();
        match hours > 0.0 {
            true => (elections as f64 / hours, Some(rate_interval(elections, hours))),
            false => (0.0, None),
        }
    }
}

/// The intervals of the median outage and of its p99.
///
/// A confidence interval of a p99 needs about 600 trials, and real clusters rarely have that many. So the simulation gives that interval, and
/// the p99 of the real trials widens it. Where the trials are too few for an upper end, their longest outage counts.
fn intervals(real: Option<&Elections>, simulated: Option<&Elections>) -> [[Option<f64>; 2]; 2] {
    let sampled = |found: Option<&Elections>| {
        let write = found?.write.as_ref()?;
        Some([write.p50_interval, write.p99_interval].map(|[low, high]| [low, high.or(Some(write.max))]))
    };
    let with_error = |[low, high]: [Option<f64>; 2]| {
        [low.map(|ms| ms * (1.0 - MODEL_ERROR)), high.map(|ms| ms * (1.0 + MODEL_ERROR) + PROCESSING_MS)]
    };
    match (sampled(real), sampled(simulated).map(|both| both.map(with_error))) {
        (Some([median, _]), Some([_, [low, high]])) => {
            let [_, p99] = outage(real);
            [median, [low.map(|ms| ms.min(p99)), high.map(|ms| ms.max(p99))]]
        }
        (real, simulated) => real.or(simulated).unwrap_or_default(),
    }
}

/// Problems of a timing on a network with this longest round trip, one sentence each.
fn warnings(timing: &Timing, round_trip_ms: f64) -> Vec<String> {
    let [low, high] = timing.election_timeout_ms;
    let [heartbeat, round_trip, shortest, width] =
        [timing.heartbeat_ms, round_trip_ms, low, high - low].map(duration);
    let all = [
        (
            timing.heartbeat_ms * HEARTBEATS_MIN > low,
            format!(
                "the heartbeat of {heartbeat} is too long for a timeout of {shortest}: one late heartbeat causes a false election"
            ),
        ),
        (
            high - low < round_trip_ms,
            format!(
                "the range is {width} wide, less than a round trip of {round_trip}: several nodes time out together and split the vote"
            ),
        ),
        (
            low < round_trip_ms + timing.heartbeat_ms,
            format!(
                "the shortest timeout of {shortest} is less than a heartbeat plus a round trip of {round_trip}: healthy leaders are replaced"
            ),
        ),
    ];
    all.into_iter().filter_map(|(holds, warning)| holds.then_some(warning)).collect()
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

fn together(trials: &[Trial]) -> Option<Elections> {
    (!trials.is_empty()).then(|| Elections::of(trials))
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

#[cfg(test)]
mod tests {
    use rafture_reports::tune::Spread;

    use super::*;

    fn found(p99: f64, p99_interval: [Option<f64>; 2], max: f64) -> Elections {
        let write = Spread { p50: 200.0, p50_interval: [Some(190.0), Some(210.0)], p99, p99_interval, max };
        Elections { write: Some(write), ..Elections::of([]) }
    }

    #[test]
    fn the_p99_has_the_error_of_the_model_and_one_long_real_outage_does_not_move_it() {
        let simulated = found(390.0, [Some(380.0), Some(400.0)], 500.0);
        let upper =
            |real: Option<Elections>, simulated| intervals(real.as_ref(), simulated)[1][1].map(f64::round);
        assert_eq!(upper(None, Some(&simulated)), Some(470.0));
        assert_eq!(upper(Some(found(410.0, [None; 2], 900.0)), Some(&simulated)), Some(470.0));
        assert_eq!(upper(Some(found(600.0, [None; 2], 900.0)), Some(&simulated)), Some(600.0));
        assert_eq!(upper(Some(found(410.0, [None; 2], 900.0)), None), Some(900.0));
    }

    #[test]
    fn warnings_give_the_reason() {
        let timing = |heartbeat_ms, low, high| Timing { heartbeat_ms, election_timeout_ms: [low, high] };
        assert_eq!(warnings(&timing(30.0, 150.0, 300.0), 10.0), [""; 0]);
        assert!(warnings(&timing(60.0, 150.0, 300.0), 10.0)[0].contains("too long"));
        assert!(warnings(&timing(30.0, 150.0, 155.0), 10.0)[0].contains("less than a round trip"));
        assert_eq!(warnings(&timing(30.0, 100.0, 120.0), 80.0).len(), 2);
    }
}
