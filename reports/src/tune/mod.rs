//! The results of `rafture tune`: election timeouts, how long outages last with them, and how often healthy leaders are replaced.
//!
//! This file is the record. `statistics` computes percentiles and intervals, and `write` writes all files:
//! the page (`page`), its plots (`plot`), the short forms (`terminal`, `markdown`) and every trial (`trials`). `labels` holds the texts that
//! they share, and `section` further results. Nothing here measures, simulates or chooses.

mod labels;
mod markdown;
mod page;
mod plot;
mod section;
pub mod statistics;
mod terminal;
mod trials;
mod write;

#[cfg(test)]
mod sample;

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use crate::migrate::Format;

pub use labels::timing as timing_label;
pub(crate) use labels::{heartbeat, timeout};
pub use section::{DIAGNOSIS, Section};
pub use terminal::terminal;
pub use trials::csv as write_csv;
pub(crate) use write::RECORD;
pub use write::write;

pub use crate::wording::{duration, frequency};

/// The record of one `rafture tune`: `tune.json`, and the output of `--json`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Tuning {
    /// The format of the file.
    #[serde(skip_deserializing)]
    pub format: Format,
    /// The command line that repeats it.
    pub command: String,
    /// Seed of all random choices.
    pub seed: u64,
    /// Start, in UTC: `2026-11-26T09:30:00Z`.
    pub started: String,
    /// Duration in seconds.
    pub seconds: f64,
    /// The system that was measured.
    pub system: String,
    /// Number of nodes.
    pub nodes: usize,
    /// The network between the nodes.
    pub network: NetworkFacts,
    /// What the user asked for.
    pub target: Target,
    /// The recommended setting; `None` if no setting meets the target.
    pub recommendation: Option<Recommendation>,
    /// Why there is no recommendation, and which setting comes closest.
    pub unmet: Option<String>,
    /// Other things that the reader should know, one sentence each.
    pub warnings: Vec<String>,
    /// All settings that were tried, in the order of the arguments.
    #[serde(rename = "candidates")]
    pub settings: Vec<Setting>,
    /// Index in `settings` of the timing that the system has if nobody configures one.
    pub default: Option<usize>,
    /// The same for the timing with which the cluster runs. That is the default, unless the user has named another one.
    pub current: Option<usize>,
    /// Repeated measurements of the recommended setting.
    pub checks: Vec<Check>,
    /// How often no candidate wins the first election, for ranges of growing width.
    #[serde(default)]
    pub split_votes: Vec<Value>,
    /// Further results, each under a key of its own. They are not read back, because only the reports of a new tuning show them.
    #[serde(flatten, skip_deserializing, serialize_with = "section::by_key")]
    pub sections: Vec<Section>,
}

/// The network between the nodes, as given or measured.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct NetworkFacts {
    /// For people: `round trips of 1 ms, 0.2 ms of jitter, no loss`.
    #[serde(rename = "words")]
    pub description: String,
    /// Round trip between each two nodes in milliseconds, row by row.
    pub round_trip_ms: Vec<Vec<f64>>,
    /// Mean random delay of one way, in milliseconds.
    pub jitter_ms: f64,
    /// Share of packets that are lost.
    pub loss: f64,
}

/// What the election timeout must achieve.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Target {
    /// After 99 of 100 leader failures, writes succeed again within this many milliseconds.
    OutageMs(f64),
    /// At most this many false elections per hour.
    FalseElectionsPerHour(f64),
}

/// A heartbeat interval and a range of election timeouts.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Timing {
    /// Time between heartbeats, in milliseconds.
    pub heartbeat_ms: f64,
    /// Nodes choose their election timeouts from this range, in milliseconds.
    pub election_timeout_ms: [f64; 2],
}

/// One timing that was tried, with its results.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Setting {
    /// What was tried.
    #[serde(flatten)]
    pub timing: Timing,
    /// Whether its timeout is below the guidance of its vendor, or another lower limit.
    #[serde(default, rename = "below_limit")]
    pub is_below_limit: bool,
    /// Median outage over all kinds of leader failures, in milliseconds.
    #[serde(deserialize_with = "or_infinite")]
    pub outage_p50_ms: f64,
    /// Its 95 % confidence interval, widened by the known error of a simulation. An end is `None` if it is unknown.
    #[serde(default)]
    pub outage_p50_interval_ms: [Option<f64>; 2],
    /// 99th percentile of the outage.
    #[serde(deserialize_with = "or_infinite")]
    pub outage_p99_ms: f64,
    /// As for the median.
    #[serde(default)]
    pub outage_p99_interval_ms: [Option<f64>; 2],
    /// Elections per hour although the leader is healthy: the best estimate.
    pub false_elections_per_hour: f64,
    /// The interval of that rate, as for the outage; `None` if nothing was measured.
    pub false_elections_per_hour_interval: Option<[f64; 2]>,
    /// Whether the outages above were measured or simulated.
    pub source: Source,
    /// Elections after all leader failures, by source.
    #[serde(rename = "together")]
    pub all_failures: BTreeMap<Source, Elections>,
    /// Elections of real processes, by kind of failure.
    pub real: BTreeMap<FailureKind, Elections>,
    /// Simulated elections, by kind of failure.
    pub simulated: BTreeMap<FailureKind, Elections>,
    /// Time without failures.
    pub steady: Vec<Steady>,
    /// Problems of this setting, one sentence each.
    pub warnings: Vec<String>,
}

/// Where a result comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Source {
    /// Real processes.
    Real,
    /// The same Raft code on virtual time.
    Simulated,
}

/// How a leader fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FailureKind {
    /// Its process is killed.
    Kill,
    /// Its process is paused.
    Pause,
    /// It is partitioned from the other nodes.
    CutOff,
    /// Its links get slower by the longest election timeout.
    Slow,
}

/// One leader failure and the election after it. Times are in milliseconds since the failure.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Trial {
    /// Index of the setting in [`Tuning::settings`].
    pub setting: usize,
    /// Real or simulated.
    pub source: Source,
    /// How the leader failed.
    pub failure: FailureKind,
    /// Number among the trials of the same setting, source and failure.
    pub number: u64,
    /// When the first follower timed out. `None`: not observed.
    pub detected_ms: Option<f64>,
    /// When the first follower received a heartbeat of the new leader. `None`: not before the trial was stopped.
    pub heartbeat_ms: Option<f64>,
    /// When a write first succeeded. `None`: not before the trial was stopped.
    pub write_ms: Option<f64>,
    /// Terms in which a node was a candidate.
    pub elections: u32,
    /// Those of them that no candidate won.
    pub split_votes: u32,
}

/// Summary of many trials.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Elections {
    /// Number of trials.
    pub trials: u64,
    /// Trials that were stopped before a write succeeded.
    pub unfinished: u64,
    /// Time until the first follower timed out.
    pub detected: Option<Spread>,
    /// Time until a follower received a heartbeat of the new leader.
    pub heartbeat: Option<Spread>,
    /// Time until a write succeeded: the outage.
    pub write: Option<Spread>,
    /// Terms in which a node was a candidate, over all trials.
    pub elections: u64,
    /// Those of them that no candidate won.
    pub split_votes: u64,
}

/// Percentiles of durations in milliseconds. Trials that never ended count as longer than all others.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Spread {
    /// Median.
    #[serde(deserialize_with = "or_infinite")]
    pub p50: f64,
    /// Its 95 % confidence interval, as for the 99th percentile.
    #[serde(default)]
    pub p50_interval: [Option<f64>; 2],
    /// 99th percentile.
    #[serde(deserialize_with = "or_infinite")]
    pub p99: f64,
    /// 95 % confidence interval of the 99th percentile; a side is `None` if there are too few trials to know it.
    pub p99_interval: [Option<f64>; 2],
    /// Maximum.
    #[serde(deserialize_with = "or_infinite")]
    pub max: f64,
}

/// A time without failures, in which every election is a false one.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Steady {
    /// Real or simulated.
    pub source: Source,
    /// What the cluster had to cope with: `idle`, `load`, `jitter`, `slow disks`, `stalls`, `network`.
    pub condition: String,
    /// Duration in hours.
    pub hours: f64,
    /// Number of elections.
    pub elections: u64,
    /// Elections per hour.
    pub per_hour: f64,
    /// 95 % confidence interval of that rate.
    pub per_hour_interval: [f64; 2],
}

/// The recommended setting.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Recommendation {
    /// What to configure.
    #[serde(flatten)]
    pub timing: Timing,
    /// As in [`Setting`].
    #[serde(deserialize_with = "or_infinite")]
    pub outage_p50_ms: f64,
    /// As in [`Setting`].
    #[serde(deserialize_with = "or_infinite")]
    pub outage_p99_ms: f64,
    /// As in [`Setting`].
    pub false_elections_per_hour: f64,
    /// Its index in [`Tuning::settings`].
    #[serde(rename = "candidate")]
    pub setting: usize,
    /// Why this one, in a sentence or two.
    pub reason: String,
    /// What longer stalls would change; `None` if no stalls were simulated.
    pub longer_stalls: Option<LongerStalls>,
    /// What worse inputs would change. The one that matters most comes first.
    #[serde(default)]
    pub what_if: Vec<WhatIf>,
    /// How to configure it: in the tuned system, and in others if the user has named none.
    pub configuration: Vec<Configuration>,
}

/// What changes if one input is worse than assumed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct WhatIf {
    /// For people: `round trips take twice as long`.
    pub condition: String,
    /// The outage that the recommended setting then has.
    #[serde(deserialize_with = "or_infinite")]
    pub outage_p99_ms: f64,
    /// Its false elections.
    pub false_elections_per_hour: f64,
    /// What would then be recommended; `None` if no setting meets the target.
    pub timing: Option<Timing>,
}

/// What changes if processes stall for longer than assumed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct LongerStalls {
    /// How often each process stalls.
    pub per_hour: f64,
    /// Mean duration of a stall that the recommendation assumes, in milliseconds.
    pub assumed_ms: f64,
    /// The longer mean duration.
    pub longer_ms: f64,
    /// False elections of the recommended setting if stalls take longer.
    pub false_elections_per_hour: f64,
    /// What would then be recommended; `None` if no setting meets the target.
    pub timing: Option<Timing>,
}

/// How to configure the timing in one system.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Configuration {
    /// The system.
    pub system: String,
    /// Flags, or lines of a configuration file.
    pub lines: Vec<String>,
    /// In what way the system's real timing differs.
    pub note: Option<String>,
}

/// A repeated measurement of the recommended setting with another seed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Check {
    /// Its seed.
    pub seed: u64,
    /// Real or simulated.
    pub source: Source,
    /// The result, in the unit of the target.
    #[serde(deserialize_with = "or_infinite")]
    pub measured: f64,
    /// Whether it meets the target.
    pub met: bool,
}

/// A trial that never ended is infinitely long, and JSON can only write that as `null`.
fn or_infinite<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or(f64::INFINITY))
}

impl FailureKind {
    /// All kinds.
    pub const ALL: [FailureKind; 4] =
        [FailureKind::Kill, FailureKind::Pause, FailureKind::CutOff, FailureKind::Slow];

    /// The name in flags and files.
    pub fn name(self) -> &'static str {
        match self {
            FailureKind::Kill => "kill",
            FailureKind::Pause => "pause",
            FailureKind::CutOff => "cut-off",
            FailureKind::Slow => "slow",
        }
    }
}

impl Source {
    /// Both sources.
    pub const ALL: [Source; 2] = [Source::Real, Source::Simulated];

    /// The name in files and reports.
    pub fn name(self) -> &'static str {
        match self {
            Source::Real => "real",
            Source::Simulated => "simulated",
        }
    }
}

impl Elections {
    /// Summarizes trials of one setting and source.
    pub fn of<'a>(trials: impl IntoIterator<Item = &'a Trial>) -> Elections {
        let trials: Vec<&Trial> = trials.into_iter().collect();
        let times = |time: fn(&Trial) -> Option<f64>| {
            Spread::of(trials.iter().map(|trial| time(trial).unwrap_or(f64::INFINITY)).collect())
        };
        Elections {
            trials: trials.len() as u64,
            unfinished: trials.iter().filter(|trial| trial.write_ms.is_none()).count() as u64,
            detected: Spread::of(trials.iter().filter_map(|trial| trial.detected_ms).collect()),
            heartbeat: times(|trial| trial.heartbeat_ms),
            write: times(|trial| trial.write_ms),
            elections: trials.iter().map(|trial| u64::from(trial.elections)).sum(),
            split_votes: trials.iter().map(|trial| u64::from(trial.split_votes)).sum(),
        }
    }

    /// The share of elections that no candidate won; `None` without any election.
    pub(crate) fn split_share(&self) -> Option<f64> {
        (self.elections > 0).then(|| self.split_votes as f64 / self.elections as f64)
    }
}

impl Setting {
    /// Elections of one source, by kind of failure.
    pub(crate) fn elections(&self, source: Source) -> &BTreeMap<FailureKind, Elections> {
        match source {
            Source::Real => &self.real,
            Source::Simulated => &self.simulated,
        }
    }

    /// The outage after all kinds of failures, of one source.
    pub(crate) fn outage(&self, source: Source) -> Option<&Spread> {
        self.all_failures.get(&source)?.write.as_ref()
    }

    /// The upper end of the interval of the figure that the target limits.
    pub fn bound(&self, target: Target) -> f64 {
        let high = match target {
            Target::OutageMs(_) => self.outage_p99_interval_ms[1],
            Target::FalseElectionsPerHour(_) => self.false_elections_per_hour_interval.map(|[_, high]| high),
        };
        high.unwrap_or(f64::INFINITY)
    }
}

impl Tuning {
    /// The sources that have results.
    pub(crate) fn sources(&self) -> Vec<Source> {
        let has_results =
            |source: &Source| self.settings.iter().any(|setting| !setting.elections(*source).is_empty());
        Source::ALL.into_iter().filter(has_results).collect()
    }

    pub(crate) fn recommended(&self) -> Option<usize> {
        let index = self.recommendation.as_ref()?.setting;
        (index < self.settings.len()).then_some(index)
    }

    /// The setting with which the cluster runs and its name, unless it is recommended.
    pub(crate) fn present(&self) -> Option<(&'static str, &Setting)> {
        let index = self.current.filter(|index| self.recommended() != Some(*index))?;
        Some((if self.current == self.default { "default" } else { "current" }, self.settings.get(index)?))
    }

    /// The indexes of the settings, from the shortest timeout on.
    pub(crate) fn ascending(&self) -> Vec<usize> {
        let low = |index: usize| self.settings[index].timing.election_timeout_ms[0];
        let mut all = Vec::from_iter(0..self.settings.len());
        all.sort_by(|one, other| low(*one).total_cmp(&low(*other)));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unfinished_trials_are_longer_than_all_others_and_survive_json() {
        let trial = |number: u64| Trial {
            setting: 0,
            source: Source::Real,
            failure: FailureKind::Kill,
            number,
            detected_ms: None,
            heartbeat_ms: Some(5.0),
            write_ms: (number < 6).then_some(7.0),
            elections: 1,
            split_votes: 0,
        };
        let trials: Vec<Trial> = (0..10).map(trial).collect();
        let elections = Elections::of(&trials);
        let write = elections.write.clone().expect("trials");
        assert_eq!((write.p50, write.p99, write.max), (7.0, f64::INFINITY, f64::INFINITY));
        assert_eq!((elections.unfinished, elections.detected.clone()), (4, None));
        let text = serde_json::to_string(&elections).expect("plain data");
        assert!(text.contains("\"p99\":null"), "{text}");
        let read: Elections = serde_json::from_str(&text).expect("JSON");
        assert_eq!(read.write.map(|write| write.p99), Some(f64::INFINITY));
    }
}
