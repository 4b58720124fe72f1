//! A small tuning for tests, with results of every kind and without randomness.

use std::collections::BTreeMap;

use super::{
    Check, Configuration, Elections, FailureKind, NetworkFacts, Recommendation, Setting, Source, Steady,
    Target, Timing, Trial, Tuning, WhatIf, statistics,
};

const TRIALS: u64 = 200;
const FAILURES: [FailureKind; 2] = [FailureKind::Kill, FailureKind::Pause];

/// A setting with timeouts from `low` to twice `low`.
pub(super) fn setting(low: f64) -> Setting {
    let of =
        |source| FAILURES.map(|failure| (failure, Elections::of(&trials_of(0, low, source, failure)))).into();
    let all = |source| {
        let trials = FAILURES.map(|failure| trials_of(0, low, source, failure)).concat();
        (source, Elections::of(&trials))
    };
    let all_failures = BTreeMap::from(Source::ALL.map(all));
    let write = all_failures[&Source::Real].write.clone().expect("writes succeed");
    let per_hour = 300.0 / low;
    let elections = (per_hour * 2.0) as u64;
    let per_hour_interval = statistics::rate_interval(elections, 2.0);
    Setting {
        timing: Timing { heartbeat_ms: low / 3.0, election_timeout_ms: [low, 2.0 * low] },
        is_below_limit: false,
        outage_p50_ms: write.p50,
        outage_p50_interval_ms: write.p50_interval,
        outage_p99_ms: write.p99,
        outage_p99_interval_ms: [Some(0.98 * write.p99), Some(1.02 * write.p99)],
        false_elections_per_hour: per_hour,
        false_elections_per_hour_interval: Some(per_hour_interval),
        source: Source::Real,
        all_failures,
        real: of(Source::Real),
        simulated: of(Source::Simulated),
        steady: vec![Steady {
            source: Source::Real,
            condition: "load".into(),
            hours: 2.0,
            elections,
            per_hour,
            per_hour_interval,
        }],
        warnings: Vec::new(),
    }
}

/// Outages from `low` on, each a little longer than the one before. The last trial never ends.
fn trials_of(setting: usize, low: f64, source: Source, failure: FailureKind) -> Vec<Trial> {
    let extra = if failure == FailureKind::Kill { 0.0 } else { 9.0 };
    let trial = |number: u64| {
        let heartbeat = low + extra + number as f64 * low / 100.0;
        let split = u32::from(number % 5 == 4);
        Trial {
            setting,
            source,
            failure,
            number,
            detected_ms: Some(heartbeat - 5.0),
            heartbeat_ms: Some(heartbeat),
            write_ms: (number + 1 < TRIALS).then_some(heartbeat + 3.0),
            elections: 1 + split,
            split_votes: split,
        }
    };
    (0..TRIALS).map(trial).collect()
}

/// The trials of one source that belong to such a record.
pub(super) fn trials(tuning: &Tuning, source: Source) -> Vec<Trial> {
    let mut all = Vec::new();
    for (index, setting) in tuning.settings.iter().enumerate() {
        for failure in setting.elections(source).keys() {
            all.extend(trials_of(index, setting.timing.election_timeout_ms[0], source, *failure));
        }
    }
    all
}

/// A record without any setting.
pub(super) fn bare() -> Tuning {
    Tuning {
        format: Default::default(),
        command: "rafture tune --seed 7".into(),
        seed: 7,
        started: "2026-11-26T09:30:00Z".into(),
        seconds: 61.5,
        system: "rafture".into(),
        nodes: 3,
        network: NetworkFacts {
            description: "round trips of 1 ms".into(),
            round_trip_ms: vec![vec![0.0, 1.0, 1.0], vec![1.0, 0.0, 1.0], vec![1.0, 1.0, 0.0]],
            jitter_ms: 0.0,
            loss: 0.0,
        },
        target: Target::OutageMs(500.0),
        recommendation: None,
        unmet: None,
        warnings: Vec::new(),
        settings: Vec::new(),
        default: None,
        current: None,
        checks: Vec::new(),
        split_votes: Vec::new(),
        sections: Vec::new(),
    }
}

/// A record with `count` settings and a recommendation. The last setting is the system's default.
pub(super) fn tuning(count: usize) -> Tuning {
    let settings: Vec<Setting> = (0..count).map(|index| setting(150.0 + 50.0 * index as f64)).collect();
    let recommendation = settings.first().map(|first| Recommendation {
        timing: first.timing,
        outage_p50_ms: first.outage_p50_ms,
        outage_p99_ms: first.outage_p99_ms,
        false_elections_per_hour: first.false_elections_per_hour,
        setting: 0,
        reason: "It has the fewest false elections of those that meet the target.".into(),
        longer_stalls: None,
        what_if: vec![WhatIf {
            condition: "processes stall for 100 ms".into(),
            outage_p99_ms: first.outage_p99_ms,
            false_elections_per_hour: 12.0,
            timing: Some(Timing { heartbeat_ms: 200.0, election_timeout_ms: [1000.0, 2000.0] }),
        }],
        configuration: vec![Configuration {
            system: "etcd".into(),
            lines: vec!["--heartbeat-interval=50".into(), "--election-timeout=150".into()],
            note: Some("etcd chooses from one to two timeouts by itself".into()),
        }],
    });
    let checks = vec![Check { seed: 8, source: Source::Real, measured: 431.0, met: true }];
    Tuning {
        recommendation,
        default: count.checked_sub(1),
        current: count.checked_sub(1),
        settings,
        checks,
        ..bare()
    }
}
